/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes protobuf messages according to the field tables described in pb.h. */
#include "wire/peer/pb.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/query_result.h"

/* The limit for each repeated field of peer.proto, as { message, field number, maximum items }. A
 * message is rejected if it uses a repeated field that is missing here, so even fields that this
 * agent does not read must be listed. */
static const struct protobuf_count counts[] = {
	{ &weft__peer__member_body__descriptor, 18, UNREACHED_MAX },
	{ &weft__peer__member_body__descriptor, 20, KEY_IDS_MAX },
	{ &weft__peer__member_body__descriptor, 22, WAITING_OFFERS_MAX },
	{ &weft__peer__member_body__descriptor, 26, RELAYED_PEERS_MAX },
	{ &weft__peer__member_body__descriptor, 27, RELAYED_PEERS_MAX },
	{ &weft__peer__member_body__descriptor, 28, RELAYED_PEERS_MAX },
	{ &weft__peer__member_body__descriptor, 31, PATH_FAULTS_MAX },
	{ &weft__peer__bye__descriptor, 3, TRY_INSTEAD_MAX },
	{ &weft__peer__delta__descriptor, 1, DELTA_MEMBERS_MAX },
	{ &weft__peer__digest__descriptor, 1, MEMBER_BUCKETS },
	{ &weft__peer__want_members__descriptor, 1, WANT_LEAVES_MAX },
	{ &weft__peer__slice__descriptor, 12, BLOCK_SIZE },
	{ &weft__peer__slices__descriptor, 1, FRAME_SLICES_MAX },
	{ &weft__peer__slices__descriptor, 2, FRAME_IDENTITIES_MAX },
	{ &weft__peer__want_slices__descriptor, 1, FRAME_SLICES_MAX },
	{ &weft__peer__want_slices__descriptor, 2, FRAME_SLICES_MAX },
	{ &weft__peer__want_slices__descriptor, 4, FRAME_IDENTITIES_MAX },
	{ &weft__peer__query_answers__descriptor, 4, QUERY_ANSWERS_MAX },
	{ &weft__peer__query_body__descriptor, 9, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 10, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 11, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 12, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 30, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 31, QUERY_PATHS_MAX },
	{ &weft__peer__query_body__descriptor, 13, EVENT_RING_LINES },
	{ &weft__peer__config__descriptor, 42, PROMOTIONS_MAX },
	{ &weft__peer__config__descriptor, 43, TOKENS_MAX },
	{ &weft__peer__config__descriptor, 44, ACCESS_ENTRIES_MAX },
	{ &weft__peer__access_entry__descriptor, 2, ACCESS_GATEWAYS_MAX },
	{ &weft__peer__host_entry__descriptor, 1, ACCESS_GUESTS_MAX },
	{ &weft__peer__ports_entry__descriptor, 2, PORT_RANGES_MAX },
	{ &weft__peer__query_body__descriptor, 19, ACCESS_ENTRIES_MAX },
	{ &weft__peer__admission__descriptor, 5, MANAGERS_MAX },
	{ &weft__peer__rows__descriptor, 2, FEED_PEERS_MAX },
	{ &weft__peer__block_rows__descriptor, 1, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 2, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 3, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 4, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 5, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 6, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 7, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 8, FEED_BLOCKS_MAX },
	{ &weft__peer__attach__descriptor, 10, OWN_BLOCKS_MAX },
	{ &weft__peer__blocks__descriptor, 1, COMMAND_BLOCKS_MAX },
	{ &weft__peer__reply__descriptor, 5, GRANT_BLOCKS_MAX },
};

const struct protobuf_limits peer_limits = {
	.nesting = 6,
	.string_len = WIRE_STRING_MAX,
	.unknown = 64,
	.n_counts = ARRAY_SIZE(counts),
	.counts = counts,
};

/* ---- generic access to numbers and pointers, using memcpy() to respect strict aliasing */

union number {
	uint8_t u8;
	uint16_t u16;
	uint32_t u32;
	uint64_t u64;
};

static uint64_t load_number(const void *at, size_t size)
{
	union number n = { .u64 = 0 };

	assert(size <= sizeof(n));
	memcpy(&n, at, size);
	return size == 1 ? n.u8 : size == 2 ? n.u16 : size == 4 ? n.u32 : n.u64;
}

static void store_number(void *at, size_t size, uint64_t value)
{
	union number n = { .u64 = value };

	assert(size <= sizeof(n));
	if (size == 1)
		n.u8 = (uint8_t)value;
	else if (size == 2)
		n.u16 = (uint16_t)value;
	else if (size == 4)
		n.u32 = (uint32_t)value;
	memcpy(at, &n, size);
}

static void *load_pointer(const void *at)
{
	void *pointer;

	memcpy(&pointer, at, sizeof(pointer));
	return pointer;
}

static void *store_pointer(void *at, void *pointer)
{
	memcpy(at, &pointer, sizeof(pointer));
	return pointer;
}

/* ---- decoding: from protobuf-c's generated structs to ours */

bool pb_refuse(struct pb_decoder *d, const char *format, ...)
{
	char why[160];
	va_list args;

	va_start(args, format);
	vsnprintf(why, sizeof(why), format, args);
	va_end(args);
	err_refuse(d->err, EBADMSG, "%s", why);
	return false;
}

#define REFUSE_FIELD(d, why, ...) pb_refuse(d, "%s.%s" why, (d)->message, (d)->field, ##__VA_ARGS__)

void *pb_alloc(struct pb_decoder *d, size_t count, size_t size)
{
	void *memory = arena_array(d->arena, count, size);

	if (!memory)
		pb_refuse(d, "the frame does not fit into %zu bytes of memory", d->arena->limit);
	return memory;
}

bool pb_check_range(struct pb_decoder *d, const char *field, struct prefix range)
{
	if (range.len <= 32 && (range.ip & ~prefix_mask(range.len)) == 0)
		return true;
	return pb_refuse(d, "%s is not a valid prefix: length %u, address 0x%x", field, range.len,
			 range.ip);
}

static bool decode_number(struct pb_decoder *d, const struct pb_field *field, const void *from,
			  void *ret)
{
	uint64_t value = load_number(from, field->at.pb_size);
	uint64_t max = field->max ? field->max : UINT64_MAX >> (64 - 8 * field->at.size);

	if (value > max && field->type != PB_LENIENT)
		return REFUSE_FIELD(d, " is %" PRIu64 ", at most %" PRIu64 " is allowed", value,
				    max);
	store_number(ret, field->at.size, value > max ? field->fallback : value);
	return true;
}

static bool decode_bytes(struct pb_decoder *d, const ProtobufCBinaryData *from, void *ret,
			 size_t len)
{
	if (from->len != len)
		return REFUSE_FIELD(d, " has %zu bytes, expected %zu", from->len, len);
	memcpy(ret, from->data, len);
	return true;
}

static bool decode_ip(struct pb_decoder *d, const ProtobufCBinaryData *from, struct ip *ret)
{
	ret->len = from->len == 4 ? 4 : 16;
	return decode_bytes(d, from, ret->b, ret->len);
}

static bool check_length(struct pb_decoder *d, size_t len, size_t max)
{
	return len <= max || REFUSE_FIELD(d, " has %zu bytes, at most %zu are allowed", len, max);
}

static bool decode_text(struct pb_decoder *d, const struct pb_field *field, struct bytes text,
			char *ret)
{
	if (!check_length(d, text.len, field->at.pointer ? field->max : field->at.size - 1))
		return false;
	if (field->at.pointer)
		ret = store_pointer(ret, pb_alloc(d, text.len + 1, 1));
	if (ret)
		text_copy_printable(ret, (const char *)text.data, text.len);
	return ret != NULL;
}

static bool decode_endpoint(struct pb_decoder *d, const Weft__Peer__Endpoint *from,
			    struct endpoint *ret)
{
	if (!from)
		return true;
	if (from->ip.len != 4 && from->ip.len != 16)
		return REFUSE_FIELD(d, ".ip has %zu bytes, expected 4 or 16", from->ip.len);
	if (from->port == 0 || from->port > UINT16_MAX)
		return REFUSE_FIELD(d, ".port is %u, expected 1 to 65535", from->port);
	memcpy(ret->ip, from->ip.data, from->ip.len);
	ret->ip_len = (uint8_t)from->ip.len;
	ret->port = (uint16_t)from->port;
	return true;
}

static bool decode_nested(struct pb_decoder *d, const struct pb_field *field, const void *pb,
			  void *ret)
{
	if (!pb || (field->table->is_unknown && field->table->is_unknown(pb)))
		return true;
	if (field->at.pointer && !field->at.repeated)
		ret = store_pointer(ret, pb_alloc(d, 1, field->at.size));
	return ret && pb_read(d, field->table, pb, ret);
}

static bool decode_value(struct pb_decoder *d, const struct pb_field *field, const void *from,
			 void *ret)
{
	switch (field->type) {
	case PB_BOOL:
		*(bool *)ret = *(const protobuf_c_boolean *)from;
		return true;
	case PB_NUMBER:
	case PB_LENIENT:
		return decode_number(d, field, from, ret);
	case PB_BYTES:
		return decode_bytes(d, from, ret, field->at.size);
	case PB_BYTES_OR_NONE:
		return pb_bytes_of(from).len == 0 || decode_bytes(d, from, ret, field->at.size);
	case PB_UID:
		return decode_bytes(d, from, ret, field->at.size) &&
		       (!uid_is_zero(ret) || REFUSE_FIELD(d, " is all zeroes"));
	case PB_IP:
		return pb_bytes_of(from).len == 0 || decode_ip(d, from, ret);
	case PB_BLOB:
		*(struct bytes *)ret = pb_bytes_of(from);
		return check_length(d, pb_bytes_of(from).len, field->max);
	case PB_NAME:
		if (!text_is_node_name(load_pointer(from), NAME_LEN_MAX))
			return REFUSE_FIELD(d, " is not " TEXT_NODE_NAME);
		return decode_text(d, field, bytes_of(load_pointer(from)), ret);
	case PB_TEXT:
		return decode_text(d, field, bytes_of(load_pointer(from)), ret);
	case PB_TEXT_BYTES:
		return decode_text(d, field, pb_bytes_of(from), ret);
	case PB_ENDPOINT:
		return decode_endpoint(d, load_pointer(from), ret);
	case PB_MESSAGE:
		return decode_nested(d, field, load_pointer(from), ret);
	}
	return false;
}

static bool decode_field(struct pb_decoder *d, const struct pb_field *field, const char *pb,
			 char *ours)
{
	const struct pb_place *at = &field->at;
	const char *from = pb + at->pb_offset;
	char *to = ours + at->offset;
	size_t n = 1;

	if (at->repeated) {
		n = load_number(pb + at->pb_count_offset, sizeof(n));
		store_number(ours + at->count_offset, sizeof(n), n);
		from = load_pointer(from);
		if (at->pointer)
			to = store_pointer(to, pb_alloc(d, n, at->size));
		/* protobuf_unpack() has already enforced the limit in counts[]. This check prevents
		 * an overflow in case that limit is larger than our array. */
		else if (n * at->size > at->array_size)
			return REFUSE_FIELD(d, " occurs too often");
	}
	for (size_t i = 0; to && i < n; i++)
		if (!decode_value(d, field, from + i * at->pb_size, to + i * at->size))
			return false;
	return to != NULL;
}

bool pb_read(struct pb_decoder *d, const struct pb_table *table, const void *pb, void *ret)
{
	assert(((const ProtobufCMessage *)pb)->descriptor == table->descriptor);
	for (size_t i = 0; i < table->n_fields; i++) {
		d->message = table->descriptor->short_name;
		d->field = table->fields[i].at.name;
		if (!decode_field(d, &table->fields[i], pb, ret))
			return false;
	}
	return !table->decode || table->decode(d, pb, ret);
}

bool pb_decode(const struct pb_table *table, struct bytes packed, struct arena *arena, void *ret,
	       struct err *err)
{
	const void *pb = protobuf_unpack(table->descriptor, &peer_limits, packed, arena, err);

	return pb && pb_read(&(struct pb_decoder){ arena, err }, table, pb, ret);
}

/* ---- encoding: from our structs to protobuf-c's generated ones */

static Weft__Peer__Endpoint *encode_endpoint(const struct endpoint *endpoint, struct arena *arena)
{
	Weft__Peer__Endpoint to = WEFT__PEER__ENDPOINT__INIT;

	to.ip = protobuf_borrow_bytes(endpoint->ip, endpoint->ip_len);
	to.port = endpoint->port;
	return endpoint->ip_len ? arena_memdup(arena, &to, sizeof(to)) : NULL;
}

/* Copies one value into the generated protobuf struct. Returns false if the value is an empty
 * endpoint or an empty nested message, which is not sent. */
static bool encode_value(const struct pb_field *field, const void *from, void *to,
			 struct arena *arena)
{
	switch (field->type) {
	case PB_BOOL:
	case PB_NUMBER:
	case PB_LENIENT:
		store_number(to, field->at.pb_size, load_number(from, field->at.size));
		return true;
	case PB_BYTES:
	case PB_UID:
		*(ProtobufCBinaryData *)to = protobuf_borrow_bytes(from, field->at.size);
		return true;
	case PB_BYTES_OR_NONE:
		*(ProtobufCBinaryData *)to = protobuf_encode_bytes_or_none(from, field->at.size);
		return true;
	case PB_IP:
		*(ProtobufCBinaryData *)to = protobuf_borrow_bytes(((const struct ip *)from)->b,
								   ((const struct ip *)from)->len);
		return true;
	case PB_BLOB:
		*(ProtobufCBinaryData *)to = protobuf_borrow_bytes(
			((const struct bytes *)from)->data, ((const struct bytes *)from)->len);
		return true;
	case PB_TEXT_BYTES:
		*(ProtobufCBinaryData *)to = protobuf_borrow_bytes(from, strlen(from));
		return true;
	case PB_NAME:
		return store_pointer(to, protobuf_borrow_string(from));
	case PB_TEXT:
		return store_pointer(to, protobuf_encode_text(from, arena));
	case PB_ENDPOINT:
		return store_pointer(to, encode_endpoint(from, arena));
	case PB_MESSAGE:
		if (field->table->is_empty && field->table->is_empty(from))
			return false;
		return store_pointer(to, pb_build(field->table, from, arena));
	}
	return false;
}

static void encode_field(const struct pb_field *field, const char *ours, char *pb,
			 struct arena *arena)
{
	const struct pb_place *at = &field->at;
	const char *from = at->pointer ? load_pointer(ours + at->offset) : ours + at->offset;
	char *to = pb + at->pb_offset;
	size_t n = 1, n_sent = 0;

	if (!from)
		return;
	if (at->repeated) {
		n = load_number(ours + at->count_offset, sizeof(n));
		assert(at->pointer || n * at->size <= at->array_size);
		to = store_pointer(to, protobuf_encode_alloc(arena, n, at->pb_size));
	}
	for (size_t i = 0; i < n; i++)
		n_sent +=
			encode_value(field, from + i * at->size, to + n_sent * at->pb_size, arena);
	if (at->repeated)
		store_number(pb + at->pb_count_offset, sizeof(n_sent), n_sent);
}

void *pb_build(const struct pb_table *table, const void *ours, struct arena *arena)
{
	void *pb = protobuf_encode_alloc(arena, 1, table->descriptor->sizeof_message);

	protobuf_c_message_init(table->descriptor, pb);
	for (size_t i = 0; i < table->n_fields; i++)
		encode_field(&table->fields[i], ours, pb, arena);
	if (table->encode)
		table->encode(ours, pb, arena);
	return pb;
}

struct bytes pb_encode(const struct pb_table *table, const void *ours, struct arena *arena)
{
	const ProtobufCMessage *pb = pb_build(table, ours, arena);
	uint8_t *packed = protobuf_encode_alloc(arena, protobuf_c_message_get_packed_size(pb), 1);

	return (struct bytes){ packed, protobuf_c_message_pack(pb, packed) };
}
