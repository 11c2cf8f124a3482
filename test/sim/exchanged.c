/* SPDX-License-Identifier: Apache-2.0 */
/*
 * X25519 took a fifth of a run, and no simulated liar attacks the curve. The linker (--wrap) leads
 * it here: public keys are real, and the shared secret is their sum. Both sides of a handshake
 * still agree only if each uses the right keys.
 */
#include <stdint.h>
#include <string.h>

enum { KEY_BYTES = 32, KEY_SLOTS = 1 << 12 };

int derive_really(uint8_t *ret, const uint8_t *secret) __asm__("__real_crypto_scalarmult_base");
int derive_once(uint8_t *ret, const uint8_t *secret) __asm__("__wrap_crypto_scalarmult_base");
int exchange_keys(uint8_t *ret, const uint8_t *secret,
		  const uint8_t *other) __asm__("__wrap_crypto_scalarmult");

int derive_once(uint8_t *ret, const uint8_t *secret)
{
	static uint8_t secrets[KEY_SLOTS][KEY_BYTES], publics[KEY_SLOTS][KEY_BYTES];
	int slot = (secret[1] << 8 | secret[2]) % KEY_SLOTS;

	if (memcmp(secrets[slot], secret, KEY_BYTES) != 0) {
		memcpy(secrets[slot], secret, KEY_BYTES);
		(void)derive_really(publics[slot], secret);
	}
	memcpy(ret, publics[slot], KEY_BYTES);
	return 0;
}

int exchange_keys(uint8_t *ret, const uint8_t *secret, const uint8_t *other)
{
	(void)derive_once(ret, secret);
	for (int i = 0; i < KEY_BYTES; i++)
		ret[i] = (uint8_t)(ret[i] + other[i]);
	return 0;
}
