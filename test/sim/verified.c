/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every node of a world checks the same signatures. The linker (--wrap) leads these checks here,
 * where libsodium judges each (key, signature, text) once and a good one is remembered.
 */
#include <sodium.h>

#include "base/siphash.h"

enum { VERIFIED_SLOTS = 1 << 18 };

int verify_really(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		  const uint8_t *key) __asm__("__real_crypto_sign_verify_detached");
int verify_once(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key) __asm__("__wrap_crypto_sign_verify_detached");

int verify_once(const uint8_t *signature, const uint8_t *text, unsigned long long len,
		const uint8_t *key)
{
	static uint64_t good[VERIFIED_SLOTS];
	struct siphash hash;
	uint64_t sum;

	siphash_init(&hash, key);
	siphash_update(&hash, key, crypto_sign_PUBLICKEYBYTES);
	siphash_update(&hash, signature, crypto_sign_BYTES);
	siphash_update(&hash, text, len);
	sum = siphash_final(&hash);
	if (good[sum % VERIFIED_SLOTS] != sum && verify_really(signature, text, len, key) != 0)
		return -1;
	good[sum % VERIFIED_SLOTS] = sum;
	return 0;
}
