/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger's policies and a saved ledger are read or refused. Input: either, before its
 * compression, because a fuzzer does not guess checksums. */
#include <zlib.h>

#include "core/ledger/ledger.h"
#include "wire/disk/disk.h"
#include "wire/peer/peer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	SCOPED_ARENA(arena);
	uLongf len = compressBound(size);
	uint8_t *packed = arena_alloc(&arena, len);
	struct ledger_receiver receiver = { 0 };
	struct ledger ledger = { &rows_codec };
	struct load_request load;
	struct feed whole;

	if (compress2(packed, &len, data, size, 0) != Z_OK)
		abort();
	if (packed_policies_decode((struct bytes){ packed, len }, &arena, &load) &&
	    !packed_policies_decode(packed_policies_encode(&load, &arena), &arena, &load))
		abort();
	if (packed_ledger_decode((struct bytes){ packed, len }, &arena, &whole))
		(void)receiver_feed(&receiver, &ledger, &whole);
	receiver_done(&receiver);
	ledger_done(&ledger);
	return 0;
}
