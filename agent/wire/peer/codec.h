/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/peer translates all that agents send to each other. Any peer may lie, so each length, count
 * and number is bounded here, and the core gets only valid messages. Nothing here has a socket or a
 * clock: the daemon, the simulator and the fuzzers all pass in bytes.
 *
 * A connection passes these modules, in this order:
 *
 *   handshake, noise   agree on the protocol version and a key, and prove both identities
 *   framing            cuts the stream into frames, and decrypts them
 *   codec, ledger      turn the body of a frame (proto/peer.proto) into a struct message
 *   fields             reads the tables of those two; a new field is one more row there
 *
 * identity, keyring and peers_file read the files that an agent needs before it can connect.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/message.h"
#include "core/api/query_result.h"

/* Returns true if this agent understands the type. */
bool peer_knows(uint8_t type);
/* Returns true if the type is sent with the critical flag, which makes a peer hang up if it does
 * not understand the type. */
bool peer_is_critical(enum message_type type);

/* `type` must be known. Returns false and sets err for an invalid body. *ret points into the
 * arena. */
bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err);
/* The packed body in the arena. */
struct bytes peer_encode(const struct message *message, struct arena *arena);

/* The core signs, keeps and relays these two kinds of bodies as bytes. So it calls their codecs
 * itself, and gets them in its settings. */
extern const struct member_codec member_codec;
extern const struct query_codec query_codec;

/* These are in ledger.c. wire/disk uses rows_table too. One message holds at most FEED_PEERS_MAX
 * peers and FEED_BLOCKS_MAX blocks. */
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

/*
 * The datagrams that measure paths (protocol.md 2.13), big-endian:
 *
 *   key u64 | type u8 | via u8 | size u16 | stamp u32 | token u64 | sender 16 bytes | 0 u32 | zeros
 *
 * The key comes first, so that the socket's filter finds it. Only a probe has the zeros.
 */

enum { DATAGRAM_HEAD_LEN = 44 };

/* Returns the length of the whole UDP payload. */
size_t datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN]);
/* `head` is the beginning of a payload of `len` bytes. Leaves the addresses and rtt_us at 0. */
bool datagram_decode(struct bytes head, size_t len, struct datagram *ret);
