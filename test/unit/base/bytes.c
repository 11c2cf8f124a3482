/* SPDX-License-Identifier: Apache-2.0 */
#include "base/array.h"
#include "base/bytes.h"
#include "lib/check.h"

static const uint8_t eight[8] = { 1, 2, 3, 4, 5, 6, 7, 8 };

static struct reader read_first(size_t len)
{
	return reader_of((struct bytes){ .data = eight, .len = len });
}

TEST(reads_both_orders)
{
	struct reader r = read_first(8);

	CHECK_UINT(reader_be64(&r), 0x0102030405060708);
	CHECK(reader_done(&r));
	r = read_first(8);
	CHECK_UINT(reader_be64(&r), 0x0102030405060708);
	r = read_first(7);
	CHECK_UINT(reader_u8(&r), 1);
	CHECK_UINT(reader_be16(&r), 0x0203);
	CHECK_UINT(reader_be32(&r), 0x04050607);
	CHECK(reader_done(&r));
	r = read_first(6);
	CHECK_UINT(reader_be16(&r), 0x0102);
	CHECK_UINT(reader_be32(&r), 0x03040506);
	CHECK(reader_done(&r));
}

TEST(a_broken_reader_stays_broken)
{
	struct reader r = read_first(3);

	CHECK_UINT(reader_be32(&r), 0);
	CHECK(r.broken);
	CHECK_UINT(reader_u8(&r), 0);
	CHECK(reader_bytes(&r, 0).data == NULL);
	CHECK(!reader_done(&r));
}

TEST(what_is_left_over_is_not_done)
{
	struct reader r = read_first(3);

	CHECK_UINT(reader_be16(&r), 0x0102);
	CHECK(!reader_done(&r));
	CHECK(!r.broken);
}

TEST(hands_out_bytes)
{
	struct reader r = read_first(8);
	uint8_t out[4] = { 9, 9, 9, 9 };

	CHECK(reader_bytes(&r, 3).data == eight);
	reader_copy(&r, out, 4);
	CHECK_MEM(out, eight + 3, 4);
	reader_copy(&r, out, 4);
	CHECK_MEM(out, "\0\0\0\0", 4);
	CHECK(r.broken);

	r = reader_of((struct bytes){ 0 });
	CHECK_UINT(reader_bytes(&r, 0).len, 0);
	CHECK(reader_done(&r));
	r = read_first(8);
	CHECK_UINT(reader_bytes(&r, SIZE_MAX).len, 0);
	CHECK(r.broken);
}

TEST(writes_what_is_read)
{
	uint8_t buffer[32];
	struct writer w = writer_to(buffer, sizeof(buffer));
	struct reader r;

	writer_u8(&w, 0x11);
	writer_be16(&w, 0x2233);
	writer_be32(&w, 0x44556677);
	writer_be64(&w, 0x8899aabbccddeeff);
	writer_le(&w, 0x2233, 2);
	writer_le32(&w, 0x44556677);
	writer_le64(&w, 0x8899aabbccddeeff);
	writer_put(&w, "abc", 3);
	CHECK(!w.broken);
	CHECK_UINT(w.len, 32);
	CHECK_MEM(buffer, "\x11\x22\x33\x44", 4);

	r = reader_of(writer_bytes(&w));
	CHECK_UINT(reader_u8(&r), 0x11);
	CHECK_UINT(reader_be16(&r), 0x2233);
	CHECK_UINT(reader_be32(&r), 0x44556677);
	CHECK_UINT(reader_be64(&r), 0x8899aabbccddeeff);
	CHECK_UINT(reader_be16(&r), 0x3322);
	CHECK_UINT(reader_be32(&r), 0x77665544);
	CHECK_UINT(reader_be64(&r), 0xffeeddccbbaa9988);
	CHECK_MEM(reader_bytes(&r, 3).data, "abc", 3);
	CHECK(reader_done(&r));
}

TEST(a_full_writer_writes_nothing_more)
{
	uint8_t buffer[8] = { 0 };
	struct writer w = writer_to(buffer, 4);

	writer_be16(&w, 0x0102);
	writer_be32(&w, 0x03040506);
	CHECK(w.broken);
	writer_u8(&w, 9);
	CHECK_UINT(w.len, 2);
	CHECK_MEM(buffer, "\1\2\0\0\0\0\0\0", 8);
	CHECK(writer_reserve(&w, 0) == NULL);

	w = writer_to(buffer, 4);
	CHECK(writer_reserve(&w, SIZE_MAX) == NULL);
}

TEST(equality)
{
	struct bytes none = { 0 };

	CHECK(bytes_equal(none, (struct bytes){ .data = eight }));
	CHECK(!bytes_equal(none, (struct bytes){ .data = eight, .len = 1 }));
	CHECK(bytes_equal((struct bytes){ (const uint8_t *)"ab", 2 },
			  (struct bytes){ (const uint8_t *)"abc", 2 }));
	CHECK(!bytes_equal((struct bytes){ (const uint8_t *)"ab", 2 },
			   (struct bytes){ (const uint8_t *)"ac", 2 }));
}

TEST(reads_lines)
{
	static const char *const lines[] = { "a # b", "", "", "last", "" };
	struct reader r = reader_of(bytes_of(" \ta # b \r\n\n \nlast"));

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
		CHECK(bytes_are(reader_trimmed(&r, '\n'), lines[i]));
	CHECK(reader_done(&r));
}
