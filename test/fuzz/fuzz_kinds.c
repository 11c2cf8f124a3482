/* SPDX-License-Identifier: Apache-2.0 */
/* A pod's kind, as a peer sends it: what is accepted has no other form. */
#include "core/acl/private.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct policies *policies = acl_new();
	const struct held_identity *kind = identity_hold(policies, (struct bytes){ data, size });
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (kind &&
	    kind != (kind->unlabelled
			     ? identity_hold_unlabelled(policies, kind->ns)
			     : identity_hold(policies,
					     identity_pack(identity_unpack(kind, &arena), &arena))))
		abort();
	if (kind && !bytes_equal(identity_bytes(kind, &arena), (struct bytes){ data, size }))
		abort();
	arena_done(&arena);
	acl_free(policies);
	return 0;
}
