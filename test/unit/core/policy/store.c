/* SPDX-License-Identifier: Apache-2.0 */
/* Where namespaces and policies come from, and when they are believed (policy.md 4). */
#include "core/policy/private.h"

#include "enforcers.h"

static uint32_t n_policies(struct door *door)
{
	return status_of(door)->enforcing.policies;
}

TEST(a_list_acts_when_it_is_whole)
{
	struct door door;

	start_kube_with(&door, OBJECTS(POLICY("old", "")));
	tell_list(&door, OBJECT_POLICY, 2, FIRST, OBJECTS(DENY_ALL, ALLOW_WEB));
	CHECK_UINT(door.k8s.object_lists[OBJECT_POLICY], 1);
	CHECK_UINT(n_policies(&door), 1);
	tell_list(&door, OBJECT_POLICY, 2, LAST, OBJECTS(POLICY("more", "")));
	CHECK_UINT(door.k8s.object_lists[OBJECT_POLICY], 2);
	CHECK_UINT(n_policies(&door), 3);
	tell_list(&door, OBJECT_POLICY, 7, LAST, OBJECTS("-" DENY_ALL)); /* without its beginning */
	CHECK_UINT(n_policies(&door), 3);
	tell_list(&door, OBJECT_POLICY, 2, 0, OBJECTS("-" DENY_ALL));
	CHECK_UINT(n_policies(&door), 2);
	restart_kube(&door);
	CHECK_UINT(n_policies(&door), 2);
	door_done(&door);
}

TEST(the_same_list_again_writes_nothing)
{
	struct door door;

	start_kube_with(&door, OBJECTS(DENY_ALL));
	door_forget(&door);
	tell_list(&door, OBJECT_POLICY, 2, WHOLE, OBJECTS(DENY_ALL));
	CHECK_UINT(door.n_stores, 0);
	door_done(&door);
}

TEST(no_pod_starts_before_the_policies)
{
	struct door door;

	start_kube(&door);
	tell_away(&door);
	CHECK(!door.k8s.ready && strstr(door.k8s.detail, "policies have not come"));
	add(&door, "a", "1", NULL);
	door_wait(&door, 5000);
	CHECK(door.n_wires == 0 && strstr(door.answer.text, "policies have not come"));
	add(&door, "a", "1", NULL);
	tell_list(&door, OBJECT_POD, 1, WHOLE, OBJECTS(POD("a", "1", "db")));
	tell_policies(&door, OBJECTS(DENY_ALL));
	CHECK(door.n_wires == 1 && !is_open(&door, door.wire));
	door_done(&door);
}

TEST(the_disk_counts_only_while_the_api_server_is_away)
{
	struct door door;

	start_kube_with(&door, OBJECTS(DENY_ALL));
	restart_kube(&door);
	add(&door, "a", "1", NULL);
	door_wait(&door, 2000);
	CHECK_UINT(door.n_wires, 0);
	tell_away(&door);
	CHECK(door.n_wires == 1 && !is_open(&door, door.wire));
	CHECK_UINT(status_of(&door)->enforcing.stale_ms, 5000);
	door_again(&door);
	door_wait(&door, K8S_SILENCE_MS); /* weft-kube is dead */
	CHECK(core_ready(door.core));
	door_done(&door);
}

TEST(a_full_disk_delays_nothing_and_is_not_believed)
{
	struct attach_pod pod;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	pod = add(&door, "a", "1", NULL);
	door.refused_stores = 1 << STORE_POLICY;
	tell_list(&door, OBJECT_POLICY, 1, 0, OBJECTS(DENY_ALL));
	CHECK(!is_open(&door, pod) && warns(&door, "a restart would lose"));
	restart_kube(&door);
	tell_away(&door);
	CHECK(!door.k8s.ready && filtered(&door, pod).held);
	tell_policies(&door, OBJECTS(DENY_ALL));
	CHECK(door.k8s.ready);
	door.refused_stores = 0;
	door_wait(&door, POLICY_STORE_RETRY_MS);
	CHECK(!warns(&door, "a restart would lose"));
	restart_kube(&door);
	tell_away(&door);
	CHECK(door.k8s.ready && n_policies(&door) == 1);
	door_done(&door);
}

TEST(a_load_is_all_or_nothing)
{
	struct door door;

	start_plain(&door);
	CHECK_UINT(door.n_records[STORE_POLICY], 0);
	begin_load(&door, OBJECTS(DENY_ALL, ALLOW_WEB));
	CHECK_UINT(door.n_answers, 0);
	kernel_passes(&door, (struct kernel_report){ 0 });
	CHECK(door.n_answers == 1 && door.answer.code == ANSWER_OK);
	CHECK_INT(load(&door, OBJECTS(POLICY("x", ""), POLICY("x", ""))), ANSWER_BAD_CONFIG);
	CHECK_STR(door.answer.text, "default/x is defined twice");
	CHECK_UINT(n_policies(&door), 2);
	CHECK_INT(load(&door, OBJECTS(ALLOW_WEB)), ANSWER_OK);
	door_again(&door);
	CHECK_UINT(n_policies(&door), 1);
	door_done(&door);
}

TEST(a_load_says_what_it_could_not_do)
{
	struct door door;

	start_plain(&door);
	begin_load(&door, OBJECTS(DENY_ALL));
	kernel_passes(&door, (struct kernel_report){ .no_table = "no memory" });
	CHECK_STR(door.answer.text, "the policies are stored, but not enforced: no memory");
	door.refused_stores = 1 << STORE_POLICY;
	CHECK_INT(load(&door, OBJECTS(ALLOW_WEB)), ANSWER_IO);
	door_done(&door);

	start_kube_with(&door, NO_OBJECTS);
	CHECK_INT(load(&door, OBJECTS(DENY_ALL)), ANSWER_FAILED);
	CHECK_UINT(n_policies(&door), 0);
	door_done(&door);
}

TEST(a_lost_log_is_not_an_empty_one)
{
	struct attach_pod pod;
	struct door door;

	start_plain(&door);
	load(&door, OBJECTS(DENY_ALL));
	pod = add(&door, "a", "", NULL);
	ledger_copy(&door.ledger, core_inspect_view(door.core));
	door_lose_policy_log(&door);
	door_again(&door);
	find_ends(&door, pod, pod);
	door_wait(&door, 2 * ENFORCE_SLICES_MS);
	CHECK(filtered(&door, pod).held && !core_ready(door.core));
	CHECK(warns(&door, "has lost its policies"));
	show_policies(&door, door_accept(&door, door_hello_of(&door, 2)), NO_OBJECTS);
	CHECK(is_open(&door, pod) && core_ready(door.core));
	door_done(&door);
}
