/* SPDX-License-Identifier: Apache-2.0 */
/* Any file gives one to four different keys, or a sentence. */
#include "wire/peer/peer.h"

#include <sodium.h>

/* Stands in for libsodium's: Argon2 would leave time for ten inputs a second. */
int crypto_pwhash(unsigned char *out, unsigned long long out_len, const char *password,
		  unsigned long long len, const unsigned char *salt, unsigned long long passes,
		  size_t bytes, int algorithm)
{
	(void)passes;
	(void)bytes;
	(void)algorithm;
	return crypto_generichash(out, out_len, (const uint8_t *)password, len, salt,
				  crypto_pwhash_SALTBYTES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct keyring ring = { 0 };
	struct err err = { 0 };
	bool good = keyring_decode((struct bytes){ data, size }, "weft", &ring, &err) == 0;

	if (good != (ring.ids.n > 0) || good == (err.text[0] != 0) || ring.ids.n > KEY_IDS_MAX)
		abort();
	for (size_t i = 0; i < ring.ids.n; i++)
		if (key_ids_find(&ring.ids, ring.ids.id[i]) != i)
			abort();
	if (key_ids_have(&ring.ids, KEY_ID_NONE) && !memmem(data, size, "none", 4))
		abort();
	return 0;
}
