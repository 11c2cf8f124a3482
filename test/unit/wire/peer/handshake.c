/* SPDX-License-Identifier: Apache-2.0 */
/* Connections with a secret, and what a host between two agents can do to them. */
#include "base/array.h"
#include "lib/check.h"
#include "lib/conn_pair.h"

enum { KEYS_AT = 16, KEY_LEN = 16 }; /* in the preamble */

static const struct message ping = { .type = MESSAGE_PING, .ping.seq = 7 };

static void meet(struct end ends[2])
{
	ends_begin(ends, KEY_A, KEY_A);
	ends_exchange(ends);
	REQUIRE(ends[0].secured && ends[1].secured);
}

static void check_choice(const char *diallers, const char *listeners, const char *chosen)
{
	struct end ends[2];
	struct keyring ring;

	REQUIRE(keyring_decode(bytes_of(chosen), "weft", &ring, NULL) == 0);
	ends_begin(ends, diallers, listeners);
	for (int i = 0; i < 2; i++) {
		ends_exchange(ends);
		CHECK_UINT(ends[i].conn.key_id, ring.ids.id[0]);
		end_send(&ends[i], &ping);
		ends_exchange(ends);
		CHECK_UINT(ends[!i].n_messages, 1);
	}
	ends_done(ends);
}

TEST(any_shared_key_serves)
{
	check_choice(KEY_A, KEY_A, KEY_A);
	check_choice(KEY_A KEY_B, KEY_B KEY_A, KEY_A);
	check_choice(KEY_A KEY_B, KEY_C KEY_B, KEY_B);
}

TEST(another_key_gets_the_preamble_alone)
{
	static const char *const pairs[][2] = {
		{ KEY_A, KEY_B },
		{ KEY_A, KEY_B KEY_C },
	};

	for (size_t p = 0; p < ARRAY_SIZE(pairs); p++) {
		struct end ends[2];

		ends_begin(ends, pairs[p][0], pairs[p][1]);
		ends_exchange(ends);
		for (int i = 0; i < 2; i++) {
			CHECK_INT(framing_fault(&ends[i].conn), CONN_FAULT_WRONG_KEY);
			CHECK_UINT(ends[i].n_sent, WIRE_PREAMBLE_LEN);
			CHECK_UINT(ends[i].conn.handshake.noise.curve_operations, 0);
		}
		ends_done(ends);
	}
}

static void check_refused_for_free(const struct end *listener)
{
	CHECK_INT(framing_fault(&listener->conn), CONN_FAULT_HANDSHAKE);
	CHECK_UINT(listener->conn.handshake.noise.curve_operations, 0);
	CHECK_UINT(listener->n_sent, WIRE_PREAMBLE_LEN);
	CHECK(!listener->conn.handshake.trusted);
}

TEST(a_copied_key_id_is_not_the_key)
{
	struct end ends[2];

	ends_begin(ends, KEY_A, KEY_A);
	ends[0].conn.handshake.keyring.keys[0].psk[0] ^= 1;
	ends_exchange(ends);
	check_refused_for_free(&ends[1]);
	ends_done(ends);
}

TEST(a_recording_is_refused)
{
	struct end ends[2], later;

	meet(ends);
	end_begin(&later, 4, KEY_A, "weft");
	end_receive(&later, ends[0].sent, ends[0].n_sent);
	check_refused_for_free(&later);
	framing_done(&later.conn);
	ends_done(ends);
}

/* The host between them strikes key A out of both preambles, so that both choose B. */
TEST(a_downgrade_is_refused)
{
	struct end ends[2];

	ends_begin(ends, KEY_A KEY_B, KEY_A KEY_B);
	for (int i = 0; i < 2; i++) {
		uint8_t *keys = ends[i].sent + KEYS_AT;

		memcpy(keys, keys + KEY_LEN, KEY_LEN);
		memcpy(keys + 2 * KEY_LEN, keys + KEY_LEN, KEY_LEN);
	}
	ends_exchange(ends);
	check_refused_for_free(&ends[1]);
	ends_done(ends);
}

/* Returns how many bytes that side sent. */
static size_t check_flip(int side, size_t at, uint8_t flip)
{
	struct end ends[2];

	ends_begin(ends, KEY_A, KEY_A);
	ends[side].flip_at = at;
	ends[side].flip = flip;
	ends_exchange(ends);
	end_send(&ends[side], &ping);
	ends_exchange(ends);
	CHECK_UINT(ends[!side].n_messages, !flip);
	CHECK((framing_fault(&ends[0].conn) || framing_fault(&ends[1].conn)) == (flip != 0));
	ends_done(ends);
	return ends[side].n_sent;
}

TEST(every_byte_is_protected)
{
	for (int side = 0; side < 2; side++)
		for (size_t at = check_flip(side, 0, 0); at-- > 0;)
			(void)check_flip(side, at, (uint8_t)(1 << at % 8));
}

TEST(frames_count_once_in_order_and_whole)
{
	enum { TWICE, SKIPPED, REFLECTED, CUT, HUGE, N_WAYS };
	static const enum conn_fault faults[N_WAYS] = {
		CONN_FAULT_FORGED,    CONN_FAULT_FORGED, CONN_FAULT_FORGED,
		CONN_FAULT_TRUNCATED, CONN_FAULT_LENGTH,
	};

	for (int way = 0; way < N_WAYS; way++) {
		struct end ends[2], *victim = &ends[way != REFLECTED];
		uint8_t frame[64];
		size_t len;

		meet(ends);
		if (way == SKIPPED)
			end_send(&ends[0], &ping);
		len = framing_encode(&ends[0].conn, &ping, frame, sizeof(frame));
		frame[1] |= way == HUGE;
		for (int i = 0; i <= (way == TWICE); i++)
			end_receive(victim, frame, len - (way == CUT));
		CHECK_UINT(victim->n_messages, way == TWICE);
		CHECK_INT(framing_fault(&victim->conn), faults[way]);
		ends_done(ends);
	}
}

TEST(hello_names_the_proven_uid)
{
	struct message hello = {
		.type = MESSAGE_HELLO,
		.hello = { .name = "planted", .range = { 0x0a200000, 12 }, .block_len = BLOCK_LEN },
	};

	for (int lies = 0; lies < 2; lies++) {
		struct end ends[2];

		meet(ends);
		hello.hello.uid = ends[lies].uid;
		end_send(&ends[0], &hello);
		ends_exchange(ends);
		CHECK_UINT(ends[1].n_messages, !lies);
		CHECK_INT(framing_fault(&ends[1].conn), lies ? CONN_FAULT_FORGED : CONN_FAULT_NONE);
		CHECK(!memmem(ends[0].sent, ends[0].n_sent, "planted", 7));
		ends_done(ends);
	}
}

TEST(old_keys_are_forgotten)
{
	struct end ends[2];
	uint8_t key[32], frame[64];

	meet(ends);
	CHECK(sodium_is_zero((const uint8_t *)&ends[0].conn.handshake, sizeof(struct handshake)));
	memcpy(key, ends[0].conn.send.k, sizeof(key));
	for (int i = 0; i <= WIRE_REKEY_FRAMES; i++)
		end_receive(&ends[1], frame,
			    framing_encode(&ends[0].conn, &ping, frame, sizeof(frame)));
	CHECK_UINT(ends[1].n_messages, WIRE_REKEY_FRAMES + 1);
	CHECK(memcmp(key, ends[0].conn.send.k, sizeof(key)) != 0);
	ends_done(ends);
}

TEST(frames_are_small_until_hello)
{
	struct message hello = {
		.type = MESSAGE_HELLO,
		.hello = { .name = "n1", .range = { 0x0a200000, 12 }, .block_len = BLOCK_LEN },
	};

	for (int greets = 0; greets < 2; greets++) {
		struct end ends[2];

		meet(ends);
		hello.hello.uid = ends[0].uid;
		end_send(&ends[0], greets ? &hello : &ping);
		ends_exchange(ends);
		end_receive(&ends[1], (uint8_t[]){ 0, 0, 4096 >> 8, WIRE_SEAL_LEN + 1 }, 4);
		CHECK_INT(ends[1].conn.fault, greets ? CONN_FAULT_NONE : CONN_FAULT_LENGTH);
		ends_done(ends);
	}
}

/* After both preambles; the dialler has written its first message. */
static void exchange_preambles(struct end ends[2])
{
	ends_begin(ends, KEY_A, KEY_A);
	end_carry(&ends[0], &ends[1]);
	end_carry(&ends[1], &ends[0]);
}

TEST(the_ephemeral_key_is_the_random_one)
{
	uint8_t random[NOISE_KEY_LEN], public[NOISE_KEY_LEN];
	struct end ends[2];

	exchange_preambles(ends);
	memset(random, 1, sizeof(random));
	REQUIRE(crypto_scalarmult_base(public, random) == 0);
	CHECK_MEM(ends[0].sent + WIRE_PREAMBLE_LEN, public, sizeof(public));
	end_carry(&ends[0], &ends[1]);
	CHECK(ends[1].conn.handshake.trusted);
	ends_done(ends);
	CHECK(sodium_is_zero((const uint8_t *)&ends[0].conn, sizeof(ends[0].conn)));
}

/* A holder of the psk sends the point 0. A copy of the listener's state seals that message. */
TEST(a_point_of_low_order_gets_no_answer)
{
	uint8_t message[NOISE_KEY_LEN + 16] = { 0 }, nonce[12] = { 0 };
	struct end ends[2];
	struct noise copy;

	exchange_preambles(ends);
	copy = ends[1].conn.handshake.noise;
	CHECK(!noise_read(&copy, (struct bytes){ message, sizeof(message) },
			  &(struct writer){ 0 }));
	(void)crypto_aead_chacha20poly1305_ietf_encrypt(message + NOISE_KEY_LEN, NULL, nonce, 0,
							copy.hash, NOISE_HASH_LEN, NULL, nonce,
							copy.key);
	end_receive(&ends[1], message, sizeof(message));
	CHECK(ends[1].conn.handshake.trusted);
	CHECK_INT(ends[1].conn.fault, CONN_FAULT_HANDSHAKE);
	CHECK_UINT(ends[1].n_sent, WIRE_PREAMBLE_LEN);
	ends_done(ends);
}

/* Two ends that err alike would agree, so the test opens a frame by itself. */
TEST(frames_are_sealed_as_the_protocol_says)
{
	crypto_secretstream_xchacha20poly1305_state stream;
	uint8_t keys[2][NOISE_KEY_LEN], frame[128], plain[128];
	struct end ends[2];
	struct noise listener;
	size_t len;

	exchange_preambles(ends);
	end_carry(&ends[0], &ends[1]);
	end_carry(&ends[1], &ends[0]);
	listener = ends[1].conn.handshake.noise;
	REQUIRE(noise_read(&listener, (struct bytes){ ends[0].sent + ends[0].n_carried, 64 },
			   &(struct writer){ 0 }));
	noise_split(&listener, keys[0], keys[1]);
	(void)crypto_secretstream_xchacha20poly1305_init_pull(&stream, listener.hash, keys[1]);
	len = framing_encode(&ends[0].conn, &(struct message){ .type = MESSAGE_HELLO }, frame,
			     sizeof(frame));
	REQUIRE(crypto_secretstream_xchacha20poly1305_pull(&stream, plain, NULL, NULL, frame + 4,
							   len - 4, frame, 4) == 0);
	CHECK_UINT(plain[0], MESSAGE_HELLO);
	CHECK_UINT(plain[1], 1); /* critical */
	ends_done(ends);
}

TEST(sealed_frames_are_bounded)
{
	static const uint32_t lengths[] = { 18, 19, 65536 + 17, 65536 + 18 };

	for (size_t i = 0; i < 4; i++) {
		struct writer w = writer_to((uint8_t[4]){ 0 }, 4);
		struct end ends[2];

		meet(ends);
		ends[1].conn.greeted = true;
		writer_be32(&w, lengths[i]);
		end_receive(&ends[1], w.data, w.len);
		CHECK_INT(ends[1].conn.fault,
			  i == 1 || i == 2 ? CONN_FAULT_NONE : CONN_FAULT_LENGTH);
		CHECK(!arena_alloc(&ends[1].conn.arena, (1 << 20) + 1));
		ends_done(ends);
	}
}
