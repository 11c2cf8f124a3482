/* SPDX-License-Identifier: Apache-2.0 */
/* A recording that can be read also fits into the table of edges, and can be written again.
 *
 * Input: the recording before compression. */
#include "wire/peer/peer.h"

#include <stdlib.h>

#include "core/flows/flows.h"
#include "wire/util/compress.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct edges edges = { 0 };
	struct recording recording;
	SCOPED_ARENA(arena);

	if (!recording_decode(compress_bytes((struct bytes){ data, size }, &arena), &arena,
			      &recording))
		return 0;
	for (size_t i = 0; i < recording.n_edges; i++)
		edges_put(&edges, &recording.edges[i]);
	if (!recording_decode(recording_encode(edges_export(&edges), &arena), &arena, &recording))
		abort();
	edges_done(&edges);
	return 0;
}
