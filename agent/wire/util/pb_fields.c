/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/util/pb_fields.h"

#include <assert.h>
#include <errno.h>

#include "base/text.h"

static bool is_zero(const uint8_t *data, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (data[i])
			return false;
	return true;
}

/* ---- from the other side */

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

void copy_printable(char *to, const char *from, size_t len)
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

void *give_room(struct arena *arena, size_t count, size_t size)
{
	void *room = arena_array(arena, count, size);

	assert(room);
	return room;
}
