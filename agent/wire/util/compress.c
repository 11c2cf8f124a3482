/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/util/compress.h"

#include <assert.h>
#include <zlib.h>

#include "base/xalloc.h"
#include "wire/util/protobuf.h"

struct bytes compress_bytes(struct bytes plain, struct arena *arena)
{
	uLongf len = compressBound(plain.len);
	uint8_t *packed = protobuf_encode_alloc(arena, len, 1);
	int result = compress(packed, &len, plain.data, plain.len);

	assert(result == Z_OK);
	return (struct bytes){ packed, len };
}

struct reader compress_undo(struct bytes packed, unsigned long max, struct arena *arena)
{
	_cleanup_(freep) uint8_t *plain = xmalloc(max);

	if (uncompress(plain, &max, packed.data, packed.len) != Z_OK)
		return (struct reader){ .broken = true };
	return reader_of((struct bytes){ arena_memdup(arena, plain, max), max });
}
