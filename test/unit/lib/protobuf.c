/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/protobuf.h"

void pb_varint(struct writer *w, uint64_t value)
{
	while (value >= 0x80) {
		writer_u8(w, (uint8_t)(value | 0x80));
		value >>= 7;
	}
	writer_u8(w, (uint8_t)value);
}

void pb_tag(struct writer *w, uint32_t field, unsigned type)
{
	pb_varint(w, (uint64_t)field << 3 | type);
}

void pb_number(struct writer *w, uint32_t field, uint64_t value)
{
	pb_tag(w, field, 0);
	pb_varint(w, value);
}

void pb_fixed32(struct writer *w, uint32_t field, uint32_t value)
{
	pb_tag(w, field, 5);
	writer_le32(w, value);
}

void pb_fixed64(struct writer *w, uint32_t field, uint64_t value)
{
	pb_tag(w, field, 1);
	writer_le64(w, value);
}

void pb_bytes(struct writer *w, uint32_t field, const void *data, size_t len)
{
	pb_tag(w, field, 2);
	pb_varint(w, len);
	writer_put(w, data, len);
}

void pb_string(struct writer *w, uint32_t field, const char *text)
{
	pb_bytes(w, field, text, strlen(text));
}

void pb_message(struct writer *w, uint32_t field, const struct writer *inner)
{
	pb_bytes(w, field, inner->data, inner->len);
}
