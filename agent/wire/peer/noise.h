/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The handshake Noise_XXpsk0_25519_ChaChaPoly_BLAKE2b (Noise Protocol Framework, revision 34), on
 * libsodium's primitives. wire/peer/handshake calls it. Pure: the ephemeral key comes from the
 * caller.
 *
 *   -> psk, e          the responder checks this by hashing alone
 *   <- e, ee, s, es
 *   -> s, se
 *
 * The sides write and read in turn. After a call that returned false the state is of no use. The
 * state holds secrets: its owner wipes it.
 */
#include "base/bytes.h"

enum { NOISE_KEY_LEN = 32, NOISE_HASH_LEN = 64, NOISE_MESSAGES = 3, NOISE_OVERHEAD_MAX = 96 };

struct noise_keys {
	uint8_t psk[NOISE_KEY_LEN];
	uint8_t secret[NOISE_KEY_LEN], public[NOISE_KEY_LEN]; /* the static pair */
	uint8_t ephemeral[NOISE_KEY_LEN];                     /* random, for one handshake */
};

struct noise {
	bool initiator;
	uint8_t n_messages; /* written or read so far */
	uint8_t curve_operations;
	struct noise_keys own;
	uint8_t their_ephemeral[NOISE_KEY_LEN], their_static[NOISE_KEY_LEN];
	uint8_t chain[NOISE_HASH_LEN], hash[NOISE_HASH_LEN], key[NOISE_KEY_LEN]; /* ck, h, k */
	uint64_t nonce;
};

void noise_init(struct noise *noise, bool initiator, const struct noise_keys *own,
		struct bytes prologue);
/* The length of the next message without its payload. */
size_t noise_overhead(const struct noise *noise);
/* `to` must be large enough. Returns false if the peer's key is a point of low order. */
bool noise_write(struct noise *noise, struct bytes payload, struct writer *to);
/* Returns false if the message is not authentic, or its payload does not fit. */
bool noise_read(struct noise *noise, struct bytes message, struct writer *payload);
/* After the last message: one key for each direction. */
void noise_split(const struct noise *noise, uint8_t ret_send[static NOISE_KEY_LEN],
		 uint8_t ret_receive[static NOISE_KEY_LEN]);
