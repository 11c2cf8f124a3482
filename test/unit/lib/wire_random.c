/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/wire_random.h"

void random_bytes(struct prng *prng, void *to, size_t len)
{
	uint8_t *at = to;

	while (len-- > 0)
		*at++ = (uint8_t)prng_u64(prng);
}

uint64_t random_u64(struct prng *prng)
{
	return prng_u64(prng) >> prng_below(prng, 64) & (prng_below(prng, 8) ? UINT64_MAX : 0);
}

uint32_t random_u32(struct prng *prng)
{
	return (uint32_t)random_u64(prng);
}

bool random_bool(struct prng *prng)
{
	return prng_below(prng, 2);
}

void random_string(struct prng *prng, char *to, size_t min, size_t max, char first)
{
	size_t len = min + prng_below(prng, max - min + 1);

	for (size_t i = 0; i < len; i++)
		to[i] = (char)(first + (char)prng_below(prng, (uint64_t)('~' - first + 1)));
	to[len] = '\0';
}

void random_name(struct prng *prng, char *to)
{
	random_string(prng, to, 1, prng_below(prng, 4) ? 30 : NAME_LEN_MAX, '!');
	for (; *to; to++)
		if (!isalnum((unsigned char)*to))
			*to = '_';
}
