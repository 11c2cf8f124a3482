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
#include "proto/peer.pb-c.h"
#include "wire/util/pb_fields.h"

/* A type that this agent understands. */
bool peer_knows(uint8_t type);
/* True: send it with the critical flag, because a peer that does not understand it must hang up. */
bool peer_is_critical(enum message_type type);

/* `type` is known. False with err when the body breaks a rule. *ret borrows from the arena. */
bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err);
/* The packed body in the arena. */
struct bytes peer_encode(const struct message *message, struct arena *arena);
