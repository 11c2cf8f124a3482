/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * wire/util has the three formats that the other folders of wire/ build on: protobuf, JSON and
 * HTTP. Libraries allocate whatever their input asks for, so each module first checks the bounds.
 *
 * Untrusted protobuf -> generated struct. Before protobuf-c sees a byte, this module checks all
 * tags and lengths against limits: how often a field repeats, how deep messages nest, how long a
 * string is and which characters it has. So the limits bound the allocated memory, not the sender.
 * Every decoder in wire/ begins here; nothing else may call protobuf_c_message_unpack.
 */
#include <protobuf-c/protobuf-c.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/message.h"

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

/*
 * Single protobuf fields <-> the core's types, shared by the codecs. take_ reads a field from
 * the other side; false: it is out of bounds, and err names it. give_ borrows: its result lives as
 * long as its argument.
 */

/* For each number that core and protocol share. */
#define SAME_NUMBER(ours, theirs) \
	_Static_assert((int)(ours) == (int)(theirs), "numbers are the protocol")

static inline struct bytes pb_bytes_of(const ProtobufCBinaryData *from)
{
	return (struct bytes){ from->data, from->len };
}

/* 1..NAME_LEN_MAX printable characters, no blank: it is a key and stands in logs. */
bool take_name(const char *from, const char *field, char ret[static NAME_LEN_MAX + 1],
	       struct err *err);
/* At most max characters for people to read; what is not plain ASCII becomes '?'. */
bool take_text(const char *from, const char *field, char *ret, size_t max, struct err *err);

ProtobufCBinaryData give_bytes(const void *data, size_t len);
/* Nothing when all is zero. */
ProtobufCBinaryData encode_bytes_or_none(const void *data, size_t len);
/* Generated structs have no const; packing does not write. */
char *give_string(const char *text);
/* A sentence, cut to the length that a frame may carry; '?' replaces all but plain ASCII. */
char *encode_text(const char *text, struct arena *arena);
/* Arena memory whose size the caller has bounded: never NULL. */
void *encode_room(struct arena *arena, size_t count, size_t size);

enum { WIRE_STRING_MAX = 253 };
