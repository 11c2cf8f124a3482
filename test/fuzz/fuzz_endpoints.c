/* SPDX-License-Identifier: Apache-2.0 */
/* Any file gives a sentence, or addresses that survive being written and read again. */
#include "wire/peer/peer.h"

enum { MAX = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct endpoint first[MAX], again[MAX];
	char text[MAX * TEXT_ENDPOINT_MAX];
	struct err err = { 0 };
	int n = peer_cache_decode((struct bytes){ data, size }, 6785, first, MAX, &err);

	if ((n < 0) != (err.text[0] != 0))
		abort();
	if (n >= 0 &&
	    peer_cache_decode(peer_cache_encode(first, (size_t)n, text), 1, again, MAX, &err) != n)
		abort();
	for (int i = 0; i < n; i++)
		if (first[i].ip_len == 0 || !endpoint_eq(&first[i], &again[i]))
			abort();
	return 0;
}
