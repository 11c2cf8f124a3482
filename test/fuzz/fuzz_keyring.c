/* SPDX-License-Identifier: Apache-2.0 */
/* Any file gives one to four different keys, or a sentence. */
#include "wire/peer/peer.h"

#include <stdlib.h>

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
	return 0;
}
