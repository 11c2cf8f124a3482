/* SPDX-License-Identifier: Apache-2.0 */
/* Checks untrusted protobuf against limits before protobuf-c unpacks it (protobuf.h). */
#include "base/text.h"
#include "wire/util/protobuf.h"

#include <assert.h>
#include <errno.h>

enum wire_type { VARINT = 0, FIXED64 = 1, DELIMITED = 2, FIXED32 = 5 };

enum { VARINT_BYTES_MAX = 10 };

struct scan {
	const struct protobuf_limits *limits;
	struct err *err;
	const ProtobufCMessageDescriptor *message; /* the type of the message being checked */
	unsigned depth;
	uint32_t n_unknown;
	/* How often each field has occurred, indexed by its position in the descriptor. */
	uint32_t counts[UNPACK_FIELDS_MAX];
};

static bool scan_message(const struct protobuf_limits *limits,
			 const ProtobufCMessageDescriptor *message, struct bytes body,
			 unsigned depth, struct err *err);

static bool read_varint(struct reader *r, uint64_t *ret)
{
	uint64_t value = 0;

	for (unsigned i = 0; i < VARINT_BYTES_MAX; i++) {
		uint8_t byte = reader_u8(r);

		if (r->broken || (i == VARINT_BYTES_MAX - 1 && byte > 1))
			return false;
		value |= (uint64_t)(byte & 0x7f) << (7 * i);
		if (!(byte & 0x80)) {
			*ret = value;
			return true;
		}
	}
	return false;
}

static bool refuse_field(const struct scan *scan, const ProtobufCFieldDescriptor *field,
			 const char *why)
{
	err_refuse(scan->err, EBADMSG, "%s%s%s %s", scan->message->short_name, field ? "." : "",
		   field ? field->name : "", why);
	return false;
}

static bool refuse_above_limit(const struct scan *scan, const ProtobufCFieldDescriptor *field,
			       const char *what, size_t limit)
{
	err_refuse(scan->err, EBADMSG, "%s.%s %s %zu", scan->message->short_name, field->name, what,
		   limit);
	return false;
}

/* The wire type of each field type. Those not listed default to 0, which is VARINT. MESSAGE has the
 * highest number, so every field type is a valid index. */
static const enum wire_type type_on_wire[] = {
	[PROTOBUF_C_TYPE_SFIXED32] = FIXED32,  [PROTOBUF_C_TYPE_FIXED32] = FIXED32,
	[PROTOBUF_C_TYPE_FLOAT] = FIXED32,     [PROTOBUF_C_TYPE_SFIXED64] = FIXED64,
	[PROTOBUF_C_TYPE_FIXED64] = FIXED64,   [PROTOBUF_C_TYPE_DOUBLE] = FIXED64,
	[PROTOBUF_C_TYPE_STRING] = DELIMITED,  [PROTOBUF_C_TYPE_BYTES] = DELIMITED,
	[PROTOBUF_C_TYPE_MESSAGE] = DELIMITED,
};

/* A varint can hold 64 bits even if the field has 32, and protobuf-c would silently read 2^32 as 0.
 * An enum is signed, so its values from 2^31 on are sent with all the upper bits set. */
static bool would_be_truncated(const ProtobufCFieldDescriptor *field, uint64_t value)
{
	if (field->type == PROTOBUF_C_TYPE_ENUM)
		return value > UINT32_MAX && value < (uint64_t)INT32_MIN;
	return field->type == PROTOBUF_C_TYPE_UINT32 && value > UINT32_MAX;
}

static bool scan_scalar(const struct scan *scan, const ProtobufCFieldDescriptor *field,
			enum wire_type type, struct reader *r)
{
	uint64_t value = 0;

	if (type != VARINT)
		reader_bytes(r, type == FIXED64 ? 8 : 4);
	if (r->broken || (type == VARINT && !read_varint(r, &value)))
		return refuse_field(scan, field, "ends inside a number");
	if (field && would_be_truncated(field, value))
		return refuse_above_limit(scan, field, "is above", UINT32_MAX);
	return true;
}

static bool scan_string(const struct scan *scan, const ProtobufCFieldDescriptor *field,
			struct bytes text)
{
	if (text.len > scan->limits->string_len)
		return refuse_above_limit(scan, field, "is longer than", scan->limits->string_len);
	for (size_t i = 0; i < text.len; i++) {
		uint8_t c = text.data[i];

		if (c == 0 || (!scan->limits->controls && (c < 0x20 || c == 0x7f)))
			return refuse_field(scan, field, "has a control character");
	}
	return true;
}

static uint32_t count_max(const struct scan *scan, const ProtobufCFieldDescriptor *field)
{
	const struct protobuf_limits *limits = scan->limits;

	if (field->label != PROTOBUF_C_LABEL_REPEATED)
		return 1;
	for (size_t i = 0; i < limits->n_counts; i++)
		if (limits->counts[i].message == scan->message &&
		    limits->counts[i].field == field->id)
			return limits->counts[i].max;
	return 0;
}

static bool count(struct scan *scan, const ProtobufCFieldDescriptor *field, uint32_t more)
{
	uint32_t *n = &scan->counts[field - scan->message->fields];

	/* The count cannot overflow: each item takes at least a byte, and messages are far smaller
	 * than 2 GiB. */
	*n += more;
	if (*n <= count_max(scan, field))
		return true;
	return refuse_above_limit(scan, field, "occurs more often than", count_max(scan, field));
}

static bool scan_packed(struct scan *scan, const ProtobufCFieldDescriptor *field, struct bytes body)
{
	uint32_t n = 0;

	for (struct reader r = reader_of(body); r.left > 0; n++)
		if (!scan_scalar(scan, field, type_on_wire[field->type], &r))
			return false;
	return count(scan, field, n);
}

static bool scan_delimited(struct scan *scan, const ProtobufCFieldDescriptor *field,
			   struct bytes content)
{
	if (type_on_wire[field->type] != DELIMITED) /* a packed array of numbers */
		return scan_packed(scan, field, content);
	if (!count(scan, field, 1))
		return false;
	if (field->type == PROTOBUF_C_TYPE_STRING)
		return scan_string(scan, field, content);
	if (field->type == PROTOBUF_C_TYPE_MESSAGE)
		return scan_message(scan->limits, field->descriptor, content, scan->depth + 1,
				    scan->err);
	return true;
}

/* Reads a length-prefixed value. If the length exceeds the remaining input, this returns an empty
 * result and sets the reader's `broken` flag. */
static struct bytes read_delimited(struct reader *r)
{
	uint64_t len;

	if (!read_varint(r, &len) || len > r->left)
		len = SIZE_MAX;
	return reader_bytes(r, (size_t)len);
}

static bool scan_known(struct scan *scan, const ProtobufCFieldDescriptor *field,
		       enum wire_type type, struct reader *r)
{
	enum wire_type expected = type_on_wire[field->type];

	if (type == DELIMITED &&
	    (expected == DELIMITED || field->label == PROTOBUF_C_LABEL_REPEATED)) {
		struct bytes content = read_delimited(r);

		if (r->broken)
			return refuse_field(scan, field, "reaches beyond the end");
		return scan_delimited(scan, field, content);
	}
	if (type != expected)
		return refuse_field(scan, field, "has the wrong type");
	return scan_scalar(scan, field, type, r) && count(scan, field, 1);
}

static bool scan_unknown(struct scan *scan, enum wire_type type, struct reader *r)
{
	if (++scan->n_unknown > scan->limits->unknown)
		return refuse_field(scan, NULL, "has too many unknown fields");
	if (type != DELIMITED)
		return scan_scalar(scan, NULL, type, r);
	read_delimited(r);
	return !r->broken ||
	       refuse_field(scan, NULL, "has an unknown field that reaches beyond the end");
}

static bool scan_field(struct scan *scan, struct reader *r)
{
	const ProtobufCFieldDescriptor *field;
	uint64_t tag;
	enum wire_type type;

	if (!read_varint(r, &tag) || tag > UINT32_MAX || tag >> 3 == 0)
		return refuse_field(scan, NULL, "has a broken field number");
	type = tag & 7;
	if (type != VARINT && type != FIXED64 && type != DELIMITED && type != FIXED32)
		return refuse_field(scan, NULL, "has a field of an unknown type");
	field = protobuf_c_message_descriptor_get_field(scan->message, (unsigned)(tag >> 3));
	return field ? scan_known(scan, field, type, r) : scan_unknown(scan, type, r);
}

static bool scan_message(const struct protobuf_limits *limits,
			 const ProtobufCMessageDescriptor *message, struct bytes body,
			 unsigned depth, struct err *err)
{
	struct scan scan = { .limits = limits, .err = err, .message = message, .depth = depth };
	struct reader r = reader_of(body);

	assert(message->n_fields <= UNPACK_FIELDS_MAX);
	if (depth > limits->nesting)
		return refuse_field(&scan, NULL, "is nested too deeply");
	while (r.left > 0)
		if (!scan_field(&scan, &r))
			return false;
	return true;
}

static void *allocate(void *arena, size_t size)
{
	return arena_alloc(arena, size);
}

static void free_nothing(void *arena, void *memory)
{
	(void)arena;
	(void)memory;
}

void *protobuf_unpack(const ProtobufCMessageDescriptor *message,
		      const struct protobuf_limits *limits, struct bytes body, struct arena *arena,
		      struct err *err)
{
	ProtobufCAllocator allocator = {
		.alloc = allocate,
		.free = free_nothing,
		.allocator_data = arena,
	};
	void *unpacked;

	if (!scan_message(limits, message, body, 1, err))
		return NULL;
	unpacked = protobuf_c_message_unpack(message, &allocator, body.len, body.data);
	if (!unpacked)
		err_refuse(err, EBADMSG, "%s does not fit into %zu bytes of memory",
			   message->short_name, arena->limit);
	return unpacked;
}

/* ---- helpers for individual protobuf fields */

static bool is_zero(const uint8_t *data, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (data[i])
			return false;
	return true;
}

/* ---- validating and copying received strings */

bool protobuf_decode_name(const char *from, const char *field, char ret[static NAME_LEN_MAX + 1],
			  struct err *err)
{
	if (!text_is_node_name(from, NAME_LEN_MAX)) {
		err_refuse(err, EBADMSG, "%s is not " TEXT_NODE_NAME, field);
		return false;
	}
	memcpy(ret, from, strlen(from) + 1);
	return true;
}

bool protobuf_decode_text(const char *from, const char *field, char *ret, size_t max,
			  struct err *err)
{
	size_t len = strlen(from);

	if (len > max) {
		err_refuse(err, EBADMSG, "%s has %zu characters, at most %zu are allowed", field,
			   len, max);
		return false;
	}
	text_copy_printable(ret, from, len);
	return true;
}

/* ---- filling in the fields of a message to send */

ProtobufCBinaryData protobuf_borrow_bytes(const void *data, size_t len)
{
	return (ProtobufCBinaryData){ .data = (uint8_t *)(uintptr_t)data, .len = len };
}

ProtobufCBinaryData protobuf_encode_bytes_or_none(const void *data, size_t len)
{
	return protobuf_borrow_bytes(data, is_zero(data, len) ? 0 : len);
}

char *protobuf_borrow_string(const char *text)
{
	return (char *)(uintptr_t)text;
}

char *protobuf_encode_text(const char *text, struct arena *arena)
{
	size_t len = strnlen(text, WIRE_STRING_MAX);
	char *copy = protobuf_encode_alloc(arena, len + 1, 1);

	text_copy_printable(copy, text, len);
	return copy;
}

void *protobuf_encode_alloc(struct arena *arena, size_t count, size_t size)
{
	void *room = arena_array(arena, count, size);

	assert(room);
	return room;
}
