/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The peers' protocol: the body of a frame (peer.proto) <-> struct message. framing.c makes the
 * frames. Refuses everything out of bounds, with one clause that names field and limit, so the core
 * gets only valid messages.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/message.h"
#include "core/api/query_result.h"

/* A type that this agent understands. */
bool peer_knows(uint8_t type);
/* True: send it with the critical flag, because a peer that does not understand it must hang up. */
bool peer_is_critical(enum message_type type);

/* `type` is known. False with err when the body breaks a rule. *ret borrows from the arena. */
bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err);
/* The packed body in the arena. */
struct bytes peer_encode(const struct message *message, struct arena *arena);

/* The core signs, keeps and relays these two kinds of bodies as bytes. So it calls their codecs
 * itself, and gets them in its settings. */
extern const struct member_codec member_codec;
extern const struct survey_codec survey_codec;

/* ledger.c. The files on disk use the rows too; at most FEED_PEERS_MAX and FEED_BLOCKS_MAX. */
extern const struct pb_table rows_table, feed_table, command_table, reply_table;

/* One field of struct facts. It has the same name in MemberBody and in weftctl's JSON. */
struct fact_field {
	const char *name;
	size_t offset, size, wire_offset;
};

extern const struct fact_field fact_fields[];
extern const size_t n_fact_fields;

enum { WG_PART_MAX = 4 + WG_DEVICES * (32 + 64 + 2) };

/* The part of a member's record for encryption (protocol.md 3.13). Returns the length, which is 0
 * if all is zero. A part is never refused, because the member's rule would be lost with it. */
size_t wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX]);
struct member_wg wg_part_decode(struct bytes bytes);
