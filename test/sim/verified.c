/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ed25519 would take most of a world's time. The linker (--wrap) leads it here, where a signature
 * is a hash of the public key and the text. A liar signs with its own key, so its forgeries still
 * fail.
 */
#include <sodium.h>
#include <string.h>

#include "base/siphash.h"

int verify_hash(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key) __asm__("__wrap_crypto_sign_verify_detached");
int sign_hash(uint8_t *ret, unsigned long long *ret_len, const uint8_t *text,
	      unsigned long long len, const uint8_t *pair) __asm__("__wrap_crypto_sign_detached");

static void hash_text(const uint8_t *key, const uint8_t *text, size_t len, uint8_t *ret)
{
	struct siphash hash;
	uint64_t sum;

	siphash_init(&hash, key);
	siphash_update(&hash, key, crypto_sign_PUBLICKEYBYTES);
	siphash_update(&hash, text, len);
	sum = siphash_final(&hash);
	for (size_t i = 0; i < crypto_sign_BYTES; i++)
		ret[i] = (uint8_t)(sum >> i % 8 * 8);
}

int verify_hash(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key)
{
	uint8_t expected[crypto_sign_BYTES];

	hash_text(key, text, len, expected);
	return memcmp(signature, expected, sizeof(expected)) == 0 ? 0 : -1;
}

int sign_hash(uint8_t *ret, unsigned long long *ret_len, const uint8_t *text,
	      unsigned long long len, const uint8_t *pair)
{
	hash_text(pair + crypto_sign_SEEDBYTES, text, len, ret);
	if (ret_len)
		*ret_len = crypto_sign_BYTES;
	return 0;
}
