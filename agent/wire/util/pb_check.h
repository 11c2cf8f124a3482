/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Untrusted protobuf -> generated struct. Before protobuf-c sees a byte, this module checks all
 * tags and lengths against limits: how often a field repeats, how deep messages nest, how long a
 * string is and which characters it has. So the limits bound the allocated memory, not the sender.
 * Every decoder in wire/ begins here; nothing else may call protobuf_c_message_unpack.
 */
#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"

/* How often a repeated field may occur, packed or not. Fields without an entry may not occur. */
struct unpack_count {
	const ProtobufCMessageDescriptor *message;
	uint32_t field;
	uint32_t max;
};

struct unpack_limits {
	unsigned nesting; /* messages inside each other, the outermost counted */
	size_t string_len;
	bool controls;    /* control characters may stand in strings (never a 0) */
	uint32_t unknown; /* fields that a newer sender may have added, per message */
	size_t n_counts;
	const struct unpack_count *counts;
};

enum { UNPACK_FIELDS_MAX = 32 }; /* fields of one message type */

/* The message, completely in the arena, with copies of all strings. NULL: err names field and
 * limit. A field that is not `repeated` may occur once. */
void *unpack(const ProtobufCMessageDescriptor *message, const struct unpack_limits *limits,
	     struct bytes body, struct arena *arena, struct err *err);
