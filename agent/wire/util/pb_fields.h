/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Single protobuf fields <-> the core's types, shared by the codecs. take_ reads a field from
 * the other side; false: it is out of bounds, and err names it. give_ borrows: its result lives as
 * long as its argument.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/message.h"
#include "wire/util/pb_check.h"

/* For each number that core and protocol share. */
#define SAME_NUMBER(ours, theirs) \
	_Static_assert((int)(ours) == (int)(theirs), "numbers are the protocol")

static inline struct bytes pb_bytes_of(const ProtobufCBinaryData *from)
{
	return (struct bytes){ from->data, from->len };
}

/* Replaces each byte that is not printable ASCII by '?', and appends a 0. */
void copy_printable(char *to, const char *from, size_t len);
/* 1..NAME_LEN_MAX printable characters, no blank: it is a key and stands in logs. */
bool take_name(const char *from, const char *field, char ret[static NAME_LEN_MAX + 1],
	       struct err *err);
/* At most max characters for people to read; what is not plain ASCII becomes '?'. */
bool take_text(const char *from, const char *field, char *ret, size_t max, struct err *err);

ProtobufCBinaryData give_bytes(const void *data, size_t len);
/* Nothing when all is zero. */
ProtobufCBinaryData give_bytes_or_none(const void *data, size_t len);
/* Generated structs have no const; packing does not write. */
char *give_string(const char *text);
/* A sentence, cut to the length that a frame may carry; '?' replaces all but plain ASCII. */
char *give_text(const char *text, struct arena *arena);
/* Arena memory whose size the caller has bounded: never NULL. */
void *give_room(struct arena *arena, size_t count, size_t size);

enum { WIRE_STRING_MAX = 253 };
