/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Translates between a message of peer.proto and a struct of the core, by a table. Each row names
 * a field on both sides, its type and its bound, and serves both directions. Untrusted bytes pass
 * three checks, in this order:
 *
 *   1. protobuf_unpack() checks lengths, nesting and the number of items (peer_limits), before
 *      any memory is allocated;
 *   2. each row checks its field and copies it;
 *   3. the table's own function checks the rules that concern several fields.
 */
#include "base/array.h"
#include "core/api/message.h"
#include "proto/peer.pb-c.h"
#include "wire/util/protobuf.h"

enum pb_type {
	PB_BOOL,
	PB_NUMBER,  /* refused above `max`, or if it does not fit into our field */
	PB_LENIENT, /* a number that a later version may raise: above `max` it is `fallback` */
	PB_BYTES,   /* exactly as many as our field has */
	PB_BYTES_OR_NONE, /* the same, or none, which stands for all zeroes */
	PB_UID,           /* refused if it is all zeroes */
	PB_IP,            /* struct ip: 4 or 16 bytes, or none */
	PB_BLOB,          /* struct bytes, at most `max` of them; not copied */
	PB_NAME,          /* of a node */
	PB_TEXT,          /* for people; each byte that is not printable ASCII becomes '?' */
	PB_TEXT_BYTES,    /* the same, in a field of the type `bytes` */
	PB_ENDPOINT,
	PB_MESSAGE, /* by `table`; an absent one leaves zeroes, or a NULL pointer */
};

/* Where a field lies in the generated struct and in ours. The macros below fill this. */
struct pb_place {
	const char *name;
	size_t pb_offset, offset;
	size_t pb_size, size; /* of one item */
	bool pointer;         /* our field points to its value, which lives in the arena */
	bool repeated;
	size_t pb_count_offset, count_offset;
	size_t array_size; /* in bytes, if the items lie in our struct itself */
};

struct pb_field {
	struct pb_place at;
	enum pb_type type;
	uint64_t max; /* 0: the size of our field is the bound */
	uint64_t fallback;
	const struct pb_table *table;
};

struct pb_decoder {
	struct arena *arena;
	struct err *err;
	const char *message, *field; /* for the error */
};

#define FIELDS(fields) fields, ARRAY_SIZE(fields)

/* Each of the functions may be NULL. */
struct pb_table {
	const ProtobufCMessageDescriptor *descriptor;
	const struct pb_field *fields;
	size_t n_fields;
	/* These two run after the rows, for fields and checks that a row cannot describe. */
	bool (*decode)(struct pb_decoder *d, const void *pb, void *ours);
	void (*encode)(const void *ours, void *pb, struct arena *arena);
	/* Inside another message, an empty one is not sent, and an unknown one is not read. */
	bool (*is_empty)(const void *ours);
	bool (*is_unknown)(const void *pb);
};

/*
 * The first argument is a macro that names both structs. Then come the field's name in peer.proto,
 * its name in our struct, and for a repeated field the name of our size_t that counts the items.
 *
 *             our field is the value   our field points to it
 *   single    FIELD                    POINTER
 *   repeated  ARRAY                    LIST
 */
/* clang-format off */
#define FIELD(types, pb, ours)    { PB_PLACE(types, pb, ours, , ) }
#define POINTER(types, pb, ours)  { PB_PLACE(types, pb, ours, , [0]), .pointer = true }
#define ARRAY(types, pb, ours, n) { PB_ITEMS(types, pb, ours, n), PB_CAPACITY(types, ours) }
#define LIST(types, pb, ours, n)  { PB_ITEMS(types, pb, ours, n), .pointer = true }

#define PB_SIZE(type, member) sizeof(__typeof__(((type *)NULL)->member))
#define PB_PLACE(Pb, Ours, pb, ours, pb_item, item) \
	.name = #pb, .pb_offset = offsetof(Pb, pb), .offset = offsetof(Ours, ours), \
	.pb_size = PB_SIZE(Pb, pb pb_item), .size = PB_SIZE(Ours, ours item)
#define PB_ITEMS(Pb, Ours, pb, ours, n) \
	PB_PLACE(Pb, Ours, pb, ours, [0], [0]), .repeated = true, \
	.pb_count_offset = offsetof(Pb, n_##pb), .count_offset = offsetof(Ours, n)
#define PB_CAPACITY(Pb, Ours, ours) .array_size = PB_SIZE(Ours, ours)
/* clang-format on */

extern const struct protobuf_limits peer_limits;

/* `ret` must be zeroed, and borrows from the arena. False: err names the field and its bound. */
bool pb_decode(const struct pb_table *table, struct bytes packed, struct arena *arena, void *ret,
	       struct err *err);
struct bytes pb_encode(const struct pb_table *table, const void *ours, struct arena *arena);

/* ---- for the functions of a table */

/* Like pb_decode() and pb_encode(), but for a generated struct in place of bytes. The result of
 * pb_build() points into `ours`. */
bool pb_read(struct pb_decoder *d, const struct pb_table *table, const void *pb, void *ret);
void *pb_build(const struct pb_table *table, const void *ours, struct arena *arena);
/* Sets the error, and returns false. */
bool pb_refuse(struct pb_decoder *d, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* NULL, with the error set, if the arena is full. */
void *pb_alloc(struct pb_decoder *d, size_t count, size_t size);
bool pb_check_range(struct pb_decoder *d, const char *field, struct prefix range);
