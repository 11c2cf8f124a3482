/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/util/pb_fields.h"

#include <assert.h>
#include <errno.h>

#include "base/text.h"
#include "core/api/message.h"
#include "core/api/query_result.h"

SAME_NUMBER(OUTCOME_OK, WEFT__PEER__OUTCOME__OC_OK);
SAME_NUMBER(OUTCOME_DENIED, WEFT__PEER__OUTCOME__OC_DENIED);
SAME_NUMBER(OUTCOME_NO_SPACE, WEFT__PEER__OUTCOME__OC_NO_SPACE);
SAME_NUMBER(OUTCOME_FENCED, WEFT__PEER__OUTCOME__OC_FENCED);
SAME_NUMBER(OUTCOME_OLD, WEFT__PEER__OUTCOME__OC_OLD);
SAME_NUMBER(OUTCOME_REDIRECT, WEFT__PEER__OUTCOME__OC_REDIRECT);
SAME_NUMBER(OUTCOME_NO_KEEPER, WEFT__PEER__OUTCOME__OC_NO_KEEPER);
SAME_NUMBER(OUTCOME_BUSY, WEFT__PEER__OUTCOME__OC_BUSY);

/* Fields that this agent does not use yet are bounded all the same. */
static const struct unpack_count counts[] = {
	{ &weft__peer__member_body__descriptor, 20, KEY_IDS_MAX },
	{ &weft__peer__member_body__descriptor, 31, PATH_FAULTS_MAX },
	{ &weft__peer__bye__descriptor, 3, TRY_INSTEAD_MAX },
	{ &weft__peer__delta__descriptor, 1, DELTA_MEMBERS_MAX },
	{ &weft__peer__digest__descriptor, 1, MEMBER_BUCKETS },
	{ &weft__peer__want_members__descriptor, 1, WANT_LEAVES_MAX },
	{ &weft__peer__sheet__descriptor, 12, BLOCK_SIZE },
	{ &weft__peer__sheets__descriptor, 1, FRAME_SHEETS_MAX },
	{ &weft__peer__sheets__descriptor, 2, FRAME_KINDS_MAX },
	{ &weft__peer__want_sheets__descriptor, 1, FRAME_SHEETS_MAX },
	{ &weft__peer__want_sheets__descriptor, 2, FRAME_SHEETS_MAX },
	{ &weft__peer__survey_answers__descriptor, 4, SURVEY_ANSWERS_MAX },
	{ &weft__peer__survey_body__descriptor, 9, SURVEY_PATHS_MAX },
	{ &weft__peer__survey_body__descriptor, 10, SURVEY_PATHS_MAX },
	{ &weft__peer__survey_body__descriptor, 11, SURVEY_PATHS_MAX },
	{ &weft__peer__survey_body__descriptor, 12, SURVEY_PATHS_MAX },
	{ &weft__peer__survey_body__descriptor, 13, DIARY_LINES },
	{ &weft__peer__rows__descriptor, 2, FEED_PEERS_MAX },
	{ &weft__peer__block_rows__descriptor, 1, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 2, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 3, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 4, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 5, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 6, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 7, FEED_BLOCKS_MAX },
	{ &weft__peer__block_rows__descriptor, 8, FEED_BLOCKS_MAX },
	{ &weft__peer__acquire__descriptor, 4, COMMAND_BLOCKS_MAX },
	{ &weft__peer__attach__descriptor, 10, OWN_BLOCKS_MAX },
	{ &weft__peer__blocks__descriptor, 1, COMMAND_BLOCKS_MAX },
	{ &weft__peer__reply__descriptor, 5, GRANT_BLOCKS_MAX },
	{ &weft__peer__reply__descriptor, 6, GRANT_BLOCKS_MAX },
};

const struct unpack_limits peer_limits = {
	.nesting = 4,
	.string_len = WIRE_STRING_MAX,
	.unknown = 64,
	.n_counts = sizeof(counts) / sizeof(counts[0]),
	.counts = counts,
};

enum outcome peer_outcome(Weft__Peer__Outcome outcome)
{
	return (unsigned)outcome < OUTCOME_COUNT ? (enum outcome)outcome : OUTCOME_UNKNOWN;
}

static bool is_zero(const uint8_t *data, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (data[i])
			return false;
	return true;
}

/* ---- from the other side */

bool take_bytes(const ProtobufCBinaryData *from, const char *field, void *ret, size_t len,
		struct err *err)
{
	if (from->len != len) {
		err_refuse(err, EBADMSG, "%s has %zu bytes, expected %zu", field, from->len, len);
		return false;
	}
	memcpy(ret, from->data, len);
	return true;
}

bool take_bytes_or_none(const ProtobufCBinaryData *from, const char *field, void *ret, size_t len,
			struct err *err)
{
	if (from->len > 0)
		return take_bytes(from, field, ret, len, err);
	memset(ret, 0, len);
	return true;
}

bool take_uid(const ProtobufCBinaryData *from, const char *field, struct uid *ret, struct err *err)
{
	if (!take_bytes(from, field, ret->b, sizeof(ret->b), err))
		return false;
	if (!uid_is_zero(ret))
		return true;
	err_refuse(err, EBADMSG, "%s is all zeroes", field);
	return false;
}

bool take_name(const char *from, const char *field, char ret[static NAME_LEN_MAX + 1],
	       struct err *err)
{
	if (!text_is_name(from, NAME_LEN_MAX)) {
		err_refuse(err, EBADMSG, "%s is not 1 to %d printable characters without a blank",
			   field, NAME_LEN_MAX);
		return false;
	}
	memcpy(ret, from, strlen(from) + 1);
	return true;
}

static void copy_printable(char *to, const char *from, size_t len)
{
	for (size_t i = 0; i < len; i++)
		to[i] = from[i] >= ' ' && from[i] <= '~' ? from[i] : '?';
	to[len] = '\0';
}

bool take_text(const char *from, const char *field, char *ret, size_t max, struct err *err)
{
	size_t len = strlen(from);

	if (len > max) {
		err_refuse(err, EBADMSG, "%s has %zu characters, at most %zu are allowed", field,
			   len, max);
		return false;
	}
	copy_printable(ret, from, len);
	return true;
}

bool take_reference(const ProtobufCBinaryData *from, const char *field,
		    char ret[static NODE_REF_MAX + 1], struct err *err)
{
	if (from->len > NODE_REF_MAX) {
		err_refuse(err, EBADMSG, "%s has %zu bytes, at most %d are allowed", field,
			   from->len, NODE_REF_MAX);
		return false;
	}
	copy_printable(ret, (const char *)from->data, from->len);
	return true;
}

bool take_endpoint(const Weft__Peer__Endpoint *from, const char *field, struct endpoint *ret,
		   struct err *err)
{
	*ret = (struct endpoint){ 0 };
	if (!from)
		return true;
	if (from->ip.len != 4 && from->ip.len != 16) {
		err_refuse(err, EBADMSG, "%s.ip has %zu bytes, expected 4 or 16", field,
			   from->ip.len);
		return false;
	}
	if (from->port == 0 || from->port > UINT16_MAX) {
		err_refuse(err, EBADMSG, "%s.port is %u, expected 1 to 65535", field, from->port);
		return false;
	}
	memcpy(ret->ip, from->ip.data, from->ip.len);
	ret->ip_len = (uint8_t)from->ip.len;
	ret->port = (uint16_t)from->port;
	return true;
}

bool take_prefix(uint32_t ip, uint32_t len, const char *field, struct prefix *ret, struct err *err)
{
	if (len > 32 || (ip & ~prefix_mask((uint8_t)len)) != 0) {
		err_refuse(err, EBADMSG,
			   "%s is not a range: its length is %u, its last bits are 0x%x", field,
			   len, ip);
		return false;
	}
	*ret = (struct prefix){ .ip = ip, .len = (uint8_t)len };
	return true;
}

bool take_port(uint32_t port, const char *field, uint16_t *ret, struct err *err)
{
	if (port > UINT16_MAX) {
		err_refuse(err, EBADMSG, "%s is %u, at most 65535 is allowed", field, port);
		return false;
	}
	*ret = (uint16_t)port;
	return true;
}

bool take_block_len(uint32_t len, const char *field, uint8_t *ret, struct err *err)
{
	if (len > 32) {
		err_refuse(err, EBADMSG, "%s is %u, at most 32 is allowed", field, len);
		return false;
	}
	*ret = (uint8_t)len;
	return true;
}

bool take_blocks(const uint32_t *from, size_t count, const char *field, uint32_t *ret,
		 struct err *err)
{
	for (size_t i = 0; i < count; i++) {
		if (from[i] >= BLOCKS_MAX) {
			err_refuse(err, EBADMSG, "%s is %u, expected below %d", field, from[i],
				   BLOCKS_MAX);
			return false;
		}
		ret[i] = from[i];
	}
	return true;
}

bool take_room(struct arena *arena, size_t count, size_t size, void *ret_pointer, struct err *err)
{
	void *room = arena_array(arena, count, size);

	if (!room) {
		err_refuse(err, EBADMSG, "the frame does not fit into %zu bytes of memory",
			   arena->limit);
		return false;
	}
	memcpy(ret_pointer, &room, sizeof(room));
	return true;
}

/* ---- to the other side */

ProtobufCBinaryData give_bytes(const void *data, size_t len)
{
	return (ProtobufCBinaryData){ .data = (uint8_t *)(uintptr_t)data, .len = len };
}

ProtobufCBinaryData give_bytes_or_none(const void *data, size_t len)
{
	return give_bytes(data, is_zero(data, len) ? 0 : len);
}

char *give_string(const char *text)
{
	return (char *)(uintptr_t)text;
}

char *give_text(const char *text, struct arena *arena)
{
	size_t len = strnlen(text, WIRE_STRING_MAX);
	char *copy = give_room(arena, len + 1, 1);

	copy_printable(copy, text, len);
	return copy;
}

Weft__Peer__Endpoint *give_endpoint(const struct endpoint *endpoint, Weft__Peer__Endpoint *room)
{
	if (endpoint->ip_len == 0)
		return NULL;
	weft__peer__endpoint__init(room);
	room->ip = give_bytes(endpoint->ip, endpoint->ip_len);
	room->port = endpoint->port;
	return room;
}

void *give_room(struct arena *arena, size_t count, size_t size)
{
	void *room = arena_array(arena, count, size);

	assert(room);
	return room;
}
