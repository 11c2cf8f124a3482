/* SPDX-License-Identifier: Apache-2.0 */
/* A policy that is too large to read is a warning, and a fault if its pods are unknown too. */
#include "lib/enforcing.h"

#define SHORTENED(spec)                                                                   \
	"{'kind':'ClusterNetworkPolicy','weftShortened':true,'metadata':{'name':'huge'}," \
	"'spec':{'tier':'Admin','priority':1" spec "}}"

TEST(a_policy_whose_pods_are_unknown_is_a_fault)
{
	struct harness h;

	start_kube_with(&h, OBJECTS(SHORTENED(",'subject':{'namespaces':{}}")));
	CHECK(!harness_has_fault(&h, FAULT_POLICY_UNREAD));
	fake_kube_send_policies(&h, OBJECTS(SHORTENED("")));
	CHECK(harness_has_fault(&h, FAULT_POLICY_UNREAD));
	fake_kube_send_policies(&h, NO_OBJECTS);
	CHECK(!harness_has_fault(&h, FAULT_POLICY_UNREAD));
	harness_done(&h);
}
