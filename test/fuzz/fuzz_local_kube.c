/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever comes on weft-kube's socket, with a stored ledger that any node may have written. A
 * ledger that was read can be written, and is then the same.
 *
 * Input: one framed request without its length. */
#include "wire/ctl/ctl.h"
#include "wire/disk/disk.h"

#include "lib/wire_messages.h"

static void write_again(const struct call_answer *called, struct arena *arena)
{
	struct bytes value = configmap_value_encode(&called->rows, arena);
	struct ledger_head head;
	struct rows rows;

	if (configmap_head_decode(configmap_head_encode(&called->head, arena), &head, NULL) < 0 ||
	    configmap_value_decode(value, arena, &rows, NULL) < 0 ||
	    !same_rows(&rows, &called->rows))
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct local_request request;
	struct bytes answer = { 0 };
	struct arena arena;
	struct err err;

	arena_init(&arena, ARENA_UNLIMITED);
	if (local_request_decode(LOCAL_SOCKET_KUBE, (struct bytes){ data, size }, &arena, &request,
				 &answer, &err) < 0) {
		if (answer.len == 0)
			abort();
	} else if (request.type == LOCAL_CALLED && request.called->result == CALL_DONE &&
		   request.called->rows.config) {
		write_again(request.called, &arena);
	}
	arena_done(&arena);
	return 0;
}
