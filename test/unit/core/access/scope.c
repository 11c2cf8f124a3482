/* SPDX-License-Identifier: Apache-2.0 */
/* The scopes of a pod whose labels are not known. */
#include "core/access/access.h"
#include "lib/slices.h"

static bool is_in(const char *scope, const char *ns)
{
	struct policies *policies = harness.core->policy.policies;
	const struct held_identity *identity = identity_hold_unlabelled(policies, ns);
	bool result = scope_has_container(scope, identity);

	identity_release(policies, identity);
	return result;
}

/* In the namespace "default" it may be a container of any network. */
TEST(only_its_namespace_can_speak_for_it)
{
	begin_slices();
	CHECK(is_in("namespace/shop", "shop"));
	CHECK(!is_in("namespace/default", DEFAULT_NAMESPACE));
	CHECK(!is_in(WEFT_NETWORK, DEFAULT_NAMESPACE));
	end_slices();
}
