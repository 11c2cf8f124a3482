/* SPDX-License-Identifier: Apache-2.0 */
/* The Noise handshake. Section numbers are those of the Noise specification. */
#include "wire/peer/peer.h"

#include <sodium.h>

enum {
	HASH_BLOCK_LEN = 128,
	TAG_LEN = crypto_aead_chacha20poly1305_ietf_ABYTES,
	NONCE_LEN = crypto_aead_chacha20poly1305_ietf_NPUBBYTES,
};

enum noise_step { STEP_END, STEP_PSK, STEP_E, STEP_S, STEP_EE, STEP_ES, STEP_SE };

static const char suite[] = "Noise_XXpsk0_25519_ChaChaPoly_BLAKE2b";

static const struct {
	enum noise_step steps[5];
	size_t overhead;
} pattern[NOISE_MESSAGES] = {
	{ { STEP_PSK, STEP_E }, NOISE_KEY_LEN + TAG_LEN },
	{ { STEP_E, STEP_EE, STEP_S, STEP_ES }, 2 * (NOISE_KEY_LEN + TAG_LEN) },
	{ { STEP_S, STEP_SE }, NOISE_KEY_LEN + 2 * TAG_LEN },
};

static struct bytes key_bytes(const uint8_t key[static NOISE_KEY_LEN])
{
	return (struct bytes){ key, NOISE_KEY_LEN };
}

/* ---- hash functions (4.3) */

static void hash_two(struct bytes a, struct bytes b, uint8_t ret[static NOISE_HASH_LEN])
{
	crypto_generichash_state state;

	(void)crypto_generichash_init(&state, NULL, 0, NOISE_HASH_LEN);
	(void)crypto_generichash_update(&state, a.data, a.len);
	(void)crypto_generichash_update(&state, b.data, b.len);
	(void)crypto_generichash_final(&state, ret, NOISE_HASH_LEN);
}

/* Computes HMAC-BLAKE2b (RFC 2104). Noise requires HMAC rather than BLAKE2b's own keyed mode, and
 * libsodium does not provide it for this hash. */
static void hmac(const uint8_t key[static NOISE_HASH_LEN], struct bytes data,
		 uint8_t ret[static NOISE_HASH_LEN])
{
	static const uint8_t pads[] = { 0x36, 0x5c };
	uint8_t block[HASH_BLOCK_LEN];

	for (size_t round = 0; round < sizeof(pads); round++) {
		memset(block, pads[round], sizeof(block));
		for (size_t i = 0; i < NOISE_HASH_LEN; i++)
			block[i] ^= key[i];
		hash_two((struct bytes){ block, sizeof(block) }, data, ret);
		data = (struct bytes){ ret, NOISE_HASH_LEN };
	}
	sodium_memzero(block, sizeof(block));
}

static void hkdf(const uint8_t chain[static NOISE_HASH_LEN], struct bytes input, uint8_t n,
		 uint8_t (*ret)[NOISE_HASH_LEN])
{
	uint8_t key[NOISE_HASH_LEN], text[NOISE_HASH_LEN + 1];

	hmac(chain, input, key);
	for (uint8_t i = 0; i < n; i++) {
		struct writer w = writer_to(text, sizeof(text));

		if (i > 0)
			writer_put(&w, ret[i - 1], NOISE_HASH_LEN);
		writer_u8(&w, (uint8_t)(i + 1));
		hmac(key, writer_bytes(&w), ret[i]);
	}
	sodium_memzero(key, sizeof(key));
	sodium_memzero(text, sizeof(text));
}

/* ---- the symmetric state (5.2) */

/* Our handshake begins by mixing in the pre-shared key, so we omit the specification's special
 * cases for when there is no encryption key yet. */

static void mix_hash(struct noise *noise, struct bytes data)
{
	hash_two((struct bytes){ noise->hash, NOISE_HASH_LEN }, data, noise->hash);
}

/* Implements the specification's MixKey(), or MixKeyAndHash() if `and_hash` is set. */
static void mix_key(struct noise *noise, const uint8_t input[static NOISE_KEY_LEN], bool and_hash)
{
	uint8_t outputs[3][NOISE_HASH_LEN], n = and_hash ? 3 : 2;

	hkdf(noise->chain, key_bytes(input), n, outputs);
	memcpy(noise->chain, outputs[0], NOISE_HASH_LEN);
	if (and_hash)
		mix_hash(noise, (struct bytes){ outputs[1], NOISE_HASH_LEN });
	memcpy(noise->key, outputs[n - 1], NOISE_KEY_LEN);
	noise->nonce = 0;
	sodium_memzero(outputs, sizeof(outputs));
}

static void next_nonce(struct noise *noise, uint8_t ret[static NONCE_LEN])
{
	struct writer w = writer_to(ret, NONCE_LEN);

	writer_le32(&w, 0);
	writer_le64(&w, noise->nonce++);
}

static void encrypt_and_hash(struct noise *noise, struct bytes plain, struct writer *to)
{
	uint8_t *sealed = writer_reserve(to, plain.len + TAG_LEN), nonce[NONCE_LEN];

	assert(sealed);
	next_nonce(noise, nonce);
	(void)crypto_aead_chacha20poly1305_ietf_encrypt(sealed, NULL, plain.data, plain.len,
							noise->hash, NOISE_HASH_LEN, NULL, nonce,
							noise->key);
	mix_hash(noise, (struct bytes){ sealed, plain.len + TAG_LEN });
}

static bool decrypt_and_hash(struct noise *noise, struct bytes sealed, uint8_t *ret)
{
	uint8_t nonce[NONCE_LEN];

	assert(sealed.data);
	next_nonce(noise, nonce);
	if (crypto_aead_chacha20poly1305_ietf_decrypt(ret, NULL, NULL, sealed.data, sealed.len,
						      noise->hash, NOISE_HASH_LEN, nonce,
						      noise->key) != 0)
		return false;
	mix_hash(noise, sealed);
	return true;
}

/* ---- the steps of a handshake pattern, which Noise calls tokens (5.3, 9.2) */

static void mix_ephemeral(struct noise *noise, const uint8_t public[static NOISE_KEY_LEN])
{
	mix_hash(noise, key_bytes(public));
	mix_key(noise, public, false);
}

/* Handles the steps psk, ee, es and se, which mix a secret into the state but add no bytes to the
 * message. In "es" and "se", the first letter refers to the initiator's key. */
static bool mix_secret(struct noise *noise, enum noise_step step)
{
	bool own_static = step == (noise->initiator ? STEP_SE : STEP_ES);
	bool their_static = step == (noise->initiator ? STEP_ES : STEP_SE);
	uint8_t shared[NOISE_KEY_LEN];

	if (step == STEP_PSK) {
		mix_key(noise, noise->own.psk, true);
		return true;
	}
	noise->curve_operations++;
	if (crypto_scalarmult(shared, own_static ? noise->own.secret : noise->own.ephemeral,
			      their_static ? noise->their_static : noise->their_ephemeral) != 0)
		return false;
	mix_key(noise, shared, false);
	sodium_memzero(shared, sizeof(shared));
	return true;
}

static bool write_step(struct noise *noise, enum noise_step step, struct writer *to)
{
	uint8_t public[NOISE_KEY_LEN];

	if (step == STEP_S) {
		encrypt_and_hash(noise, key_bytes(noise->own.public), to);
		return true;
	}
	if (step != STEP_E)
		return mix_secret(noise, step);
	noise->curve_operations++;
	(void)crypto_scalarmult_base(public, noise->own.ephemeral);
	writer_put(to, public, sizeof(public));
	mix_ephemeral(noise, public);
	return true;
}

static bool read_step(struct noise *noise, enum noise_step step, struct reader *from)
{
	if (step == STEP_S)
		return decrypt_and_hash(noise, reader_bytes(from, NOISE_KEY_LEN + TAG_LEN),
					noise->their_static);
	if (step != STEP_E)
		return mix_secret(noise, step);
	reader_copy(from, noise->their_ephemeral, NOISE_KEY_LEN);
	mix_ephemeral(noise, noise->their_ephemeral);
	return true;
}

/* ---- writing and reading handshake messages */

void noise_init(struct noise *noise, bool initiator, const struct noise_keys *own,
		struct bytes prologue)
{
	*noise = (struct noise){ .initiator = initiator, .own = *own };
	memcpy(noise->hash, suite, sizeof(suite) - 1);
	memcpy(noise->chain, noise->hash, NOISE_HASH_LEN);
	mix_hash(noise, prologue);
}

size_t noise_overhead(const struct noise *noise)
{
	assert(noise->n_messages < NOISE_MESSAGES);
	return pattern[noise->n_messages].overhead;
}

static const enum noise_step *next_steps(struct noise *noise, bool writes)
{
	assert(noise->n_messages < NOISE_MESSAGES);
	assert(writes == (noise->initiator == (noise->n_messages % 2 == 0)));
	return pattern[noise->n_messages++].steps;
}

bool noise_write(struct noise *noise, struct bytes payload, struct writer *to)
{
	for (const enum noise_step *step = next_steps(noise, true); *step; step++)
		if (!write_step(noise, *step, to))
			return false;
	encrypt_and_hash(noise, payload, to);
	return true;
}

bool noise_read(struct noise *noise, struct bytes message, struct writer *payload)
{
	struct reader r = reader_of(message);
	uint8_t *plain = NULL;

	if (message.len < noise_overhead(noise))
		return false;
	if (message.len > noise_overhead(noise))
		plain = writer_reserve(payload, message.len - noise_overhead(noise));
	if (payload->broken)
		return false;
	for (const enum noise_step *step = next_steps(noise, false); *step; step++)
		if (!read_step(noise, *step, &r))
			return false;
	return decrypt_and_hash(noise, reader_bytes(&r, r.left), plain);
}

void noise_split(const struct noise *noise, uint8_t ret_send[static NOISE_KEY_LEN],
		 uint8_t ret_receive[static NOISE_KEY_LEN])
{
	uint8_t keys[2][NOISE_HASH_LEN];

	assert(noise->n_messages == NOISE_MESSAGES);
	hkdf(noise->chain, (struct bytes){ 0 }, 2, keys);
	memcpy(ret_send, keys[!noise->initiator], NOISE_KEY_LEN);
	memcpy(ret_receive, keys[noise->initiator], NOISE_KEY_LEN);
	sodium_memzero(keys, sizeof(keys));
}
