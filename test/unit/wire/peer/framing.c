/* SPDX-License-Identifier: Apache-2.0 */
/* One connection as bytes: preambles, frames in any pieces, and every way to be turned away. */
#include "wire/peer/peer.h"

#include "lib/check.h"
#include "lib/conn_pair.h"
#include "lib/wire_messages.h"

static const uint64_t seed = 424242;

static void begin(struct framing *conn)
{
	conn_begin(conn, "weft");
}

static enum framing_result feed_all(struct framing *conn, const void *data, size_t len)
{
	struct message message;
	size_t taken = framing_feed(conn, (struct bytes){ data, len });

	CHECK(taken == len);
	return framing_next(conn, &message);
}

/* The result is valid until the next call. */
static struct bytes sealed(struct framing *conn, const void *frame, size_t len)
{
	static uint8_t buf[WIRE_ENCODED_MAX];
	struct writer w = writer_to(buf, sizeof(buf));

	conn_seal(conn, (struct bytes){ frame, len }, &w);
	return writer_bytes(&w);
}

static void broken(struct framing *conn, const void *data, size_t len)
{
	struct message message;
	struct framing good;
	struct err first;

	CHECK_INT(feed_all(conn, data, len), FRAMING_BROKEN);
	first = conn->err;
	CHECK_SCREEN(first.text);
	/* and it stays so, though all that comes is in order */
	begin(&good);
	CHECK_INT(feed_all(conn, conn_preamble(&good).data, WIRE_PREAMBLE_LEN), FRAMING_BROKEN);
	framing_done(&good);
	CHECK_INT(feed_all(conn, "\0\0\0\2\3\0", 6), FRAMING_BROKEN);
	CHECK_INT(framing_next(conn, &message), FRAMING_BROKEN);
	CHECK_STR(conn->err.text, first.text);
	CHECK_UINT(conn->in_len, 0);
	framing_done(conn);
}

TEST(preamble_is_the_protocol)
{
	static const uint8_t head[] = {
		0x8b, 'w', 'e', 'f', 't', 13, 10, 0, 0, 0, 0, 2, 0, 0, 0, 2
	};
	/* The id and the cluster tag of KEY_A, by Python's hashlib. */
	static const uint8_t key[16] = { 0x61, 0x4f, 0xda, 0x3d, 0xec, 0x4d, 0x0f, 0x1e,
					 0xe5, 0x63, 0x17, 0x8f, 0x2e, 0x19, 0x38, 0x5e };
	static const uint8_t random[16] = { 1, 2, 3 };
	struct framing conn;
	struct bytes preamble;

	begin(&conn);
	preamble = conn_preamble(&conn);
	CHECK_UINT(preamble.len, 96);
	CHECK_MEM(preamble.data, head, 16);
	for (size_t i = 1; i <= 4; i++)
		CHECK_MEM(preamble.data + 16 * i, key, 16);
	CHECK_MEM(preamble.data + 80, random, 16);
	framing_done(&conn);
}

TEST(preamble_byte_by_byte)
{
	struct framing conn, other;
	struct message message;

	begin(&conn);
	begin(&other);
	for (size_t i = 0; i < WIRE_PREAMBLE_LEN; i++) {
		CHECK(!conn.handshake.agreed);
		CHECK_INT(feed_all(&conn, conn_preamble(&other).data + i, 1), FRAMING_MORE);
	}
	CHECK(conn.handshake.agreed && framing_output(&conn).len > 0);
	CHECK_INT(framing_next(&conn, &message), FRAMING_MORE);
	framing_done(&conn);
	framing_done(&other);
}

TEST(strangers_are_turned_away)
{
	struct framing conn;
	uint8_t zero[64] = { 0 };

	begin(&conn);
	broken(&conn, "G", 1);
	begin(&conn);
	broken(&conn, "GET / HTTP/1.1\r\n\r\n", 18);
	begin(&conn);
	/* Weave's handshake says its name first */
	broken(&conn, "\0\0\0\5weave", 9);
	begin(&conn);
	broken(&conn, "\x16\x03\x01\x02\x00\x01", 6);
	begin(&conn);
	broken(&conn, "\x8bwefu", 5);
	begin(&conn);
	broken(&conn, zero, 48);
}

static void good_preamble(uint8_t ret[static WIRE_PREAMBLE_LEN])
{
	struct framing other;

	begin(&other);
	memcpy(ret, conn_preamble(&other).data, WIRE_PREAMBLE_LEN);
	framing_done(&other);
}

static void refuse_versions(uint8_t lowest, uint8_t highest)
{
	uint8_t preamble[WIRE_PREAMBLE_LEN];
	struct framing conn;

	begin(&conn);
	good_preamble(preamble);
	preamble[11] = lowest;
	preamble[15] = highest;
	broken(&conn, preamble, 16);
}

TEST(versions_must_meet)
{
	refuse_versions(3, 4);
	refuse_versions(1, 1);
	refuse_versions(2, 1);
	refuse_versions(3, 2);
}

TEST(other_settings_are_reported)
{
	struct framing conn, other;

	begin(&conn);
	conn_begin(&other, "other");
	broken(&conn, conn_preamble(&other).data, WIRE_PREAMBLE_LEN);
	framing_done(&other);
}

/* A range of versions that meets ours. */
TEST(newer_versions_may_reach_down)
{
	uint8_t preamble[WIRE_PREAMBLE_LEN];
	struct framing conn;

	begin(&conn);
	good_preamble(preamble);
	preamble[15] = 9;
	CHECK_INT(feed_all(&conn, preamble, sizeof(preamble)), FRAMING_MORE);
	CHECK(conn.handshake.agreed);
	framing_done(&conn);
}

TEST(bad_lengths_break)
{
	struct framing conn;

	conn_begin_open(&conn);
	broken(&conn, "\0\0\0\x12", 4);
	conn_begin_open(&conn);
	broken(&conn, "\0\1\0\x12", 4);
	conn_begin_open(&conn);
	broken(&conn, "\xff\xff\xff\xff", 4);
}

TEST(only_critical_unknown_frames_end_the_connection)
{
	struct framing conn;
	struct bytes frame;

	conn_begin_open(&conn);
	frame = sealed(&conn, "\xc8\0\1\2\3", 5);
	CHECK_INT(feed_all(&conn, frame.data, frame.len), FRAMING_MORE);
	frame = sealed(&conn, "\0\xfe", 2);
	CHECK_INT(feed_all(&conn, frame.data, frame.len), FRAMING_MORE);
	CHECK_UINT(conn.in_len, 0);
	frame = sealed(&conn, "\xc8\1", 2);
	broken(&conn, frame.data, frame.len);
}

TEST(bad_bodies_break)
{
	struct framing conn;
	struct bytes frame;

	conn_begin_open(&conn);
	frame = sealed(&conn, "\1\1\x1a\x05", 4);
	broken(&conn, frame.data, frame.len);
}

/* A length alone costs no memory; a frame's memory goes when it is done. */
TEST(memory_follows_bytes)
{
	static const uint8_t unknown[WIRE_FRAME_MAX] = { 200 };
	struct framing conn;
	struct message message;
	struct reader r;

	conn_begin_open(&conn);
	r = reader_of(sealed(&conn, unknown, sizeof(unknown)));
	CHECK_INT(feed_all(&conn, reader_bytes(&r, 6).data, 6), FRAMING_MORE);
	CHECK(conn.in_cap < 128);
	while (r.left > 0) {
		struct bytes piece = reader_bytes(&r, r.left < 1024 ? r.left : 1024);

		CHECK_INT(feed_all(&conn, piece.data, piece.len), FRAMING_MORE);
		CHECK(conn.in_cap <= 2 * WIRE_ENCODED_MAX);
	}
	CHECK_INT(framing_next(&conn, &message), FRAMING_MORE);
	CHECK_UINT(conn.in_cap, 0);
	framing_done(&conn);
}

/* Messages of all kinds, in pieces of any size. */
TEST(any_segmentation)
{
	enum { N = 60, STREAM = 2 << 20 };
	static const struct uid peer = { { 1 } };
	struct message *sent = calloc(N, sizeof(*sent)), message;
	uint8_t *stream = malloc(STREAM);
	struct framing conn, other;
	struct arena arena;
	struct prng prng;
	size_t len = 0;

	prng_seed(&prng, seed);
	arena_init(&arena, ARENA_UNLIMITED);
	conn_begin_open(&other);
	for (size_t i = 0; i < N; i++) {
		random_message(&prng, &arena, all_types[prng_below(&prng, N_TYPES)], &sent[i]);
		if (sent[i].type == MESSAGE_HELLO)
			sent[i].hello.uid = peer;
		REQUIRE(len + WIRE_ENCODED_MAX < STREAM);
		len += framing_encode(&other, &sent[i], stream + len, WIRE_ENCODED_MAX);
	}
	framing_done(&other);
	printf("seed %" PRIu64 ", %zu bytes\n", seed, len);
	for (int run = 0; run < 40; run++) {
		size_t at = 0, got = 0, piece_max = (size_t)1 << prng_below(&prng, 18);

		conn_begin_open(&conn);
		conn.proven = peer;
		while (at < len) {
			size_t piece = run == 0 ? 1 : 1 + prng_below(&prng, piece_max);
			enum framing_result result;

			if (piece > len - at)
				piece = len - at;
			at += framing_feed(&conn, (struct bytes){ stream + at, piece });
			while ((result = framing_next(&conn, &message)) != FRAMING_MORE) {
				REQUIRE(result == FRAMING_MESSAGE);
				REQUIRE(got < N);
				CHECK(same_message(&sent[got++], &message));
			}
		}
		CHECK_UINT(got, N);
		framing_done(&conn);
	}
	arena_done(&arena);
	free(stream);
	free(sent);
}

TEST(member_bodies_are_what_a_delta_carries)
{
	struct message message = { .type = MESSAGE_DELTA }, back;
	struct member_update update = { .uid.b = { 1 } };
	uint8_t frame[WIRE_ENCODED_MAX];
	struct framing conn;
	struct arena arena;
	struct prng prng;
	size_t len;

	prng_seed(&prng, seed);
	random_member_body(&prng, &update.body);
	arena_init(&arena, ARENA_UNLIMITED);
	update.raw = member_codec.encode(&update.body, &arena);
	message.delta = (struct delta){ 1, &update };
	conn_begin_open(&conn);
	len = framing_encode(&conn, &message, frame, sizeof(frame));
	CHECK_UINT(framing_feed(&conn, (struct bytes){ frame, len }), len);
	REQUIRE(framing_next(&conn, &back) == FRAMING_MESSAGE);
	CHECK(same_message(&message, &back));
	framing_done(&conn);
	arena_done(&arena);
}
