/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every node of a world checks the same signatures. The linker (--wrap) leads these checks here,
 * where libsodium judges each (key, signature, text) once and a good one is remembered. One that
 * it has just made is good.
 */
#include <sodium.h>

#include "base/siphash.h"

enum { VERIFIED_SLOTS = 1 << 18 };

int verify_really(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		  const uint8_t *key) __asm__("__real_crypto_sign_verify_detached");
int verify_once(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key) __asm__("__wrap_crypto_sign_verify_detached");
int sign_really(uint8_t *ret, unsigned long long *ret_len, const uint8_t *text,
		unsigned long long len, const uint8_t *pair) __asm__("__real_crypto_sign_detached");
int sign_noted(uint8_t *ret, unsigned long long *ret_len, const uint8_t *text,
	       unsigned long long len, const uint8_t *pair) __asm__("__wrap_crypto_sign_detached");

static uint64_t good[VERIFIED_SLOTS];

static uint64_t sum_of(const uint8_t *signature, const uint8_t *text, size_t len,
		       const uint8_t *key)
{
	struct siphash hash;

	siphash_init(&hash, key);
	siphash_update(&hash, key, crypto_sign_PUBLICKEYBYTES);
	siphash_update(&hash, signature, crypto_sign_BYTES);
	siphash_update(&hash, text, len);
	return siphash_final(&hash);
}

int verify_once(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key)
{
	uint64_t sum = sum_of(signature, text, len, key);

	if (good[sum % VERIFIED_SLOTS] != sum && verify_really(signature, text, len, key) != 0)
		return -1;
	good[sum % VERIFIED_SLOTS] = sum;
	return 0;
}

/* The halves of a pair may not belong together, so its first signature is verified. */
int sign_noted(uint8_t *ret, unsigned long long *ret_len, const uint8_t *text,
	       unsigned long long len, const uint8_t *pair)
{
	const uint8_t *key = pair + crypto_sign_SEEDBYTES;
	int result = sign_really(ret, ret_len, text, len, pair);
	uint64_t of_pair = sum_of(pair, text, 0, key), sum = sum_of(ret, text, len, key);

	if (good[of_pair % VERIFIED_SLOTS] == of_pair || verify_really(ret, text, len, key) == 0) {
		good[of_pair % VERIFIED_SLOTS] = of_pair;
		good[sum % VERIFIED_SLOTS] = sum;
	}
	return result;
}
