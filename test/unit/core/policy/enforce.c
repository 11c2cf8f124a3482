/* SPDX-License-Identifier: Apache-2.0 */
/* When policies act on pods that ran before a restart (policy.md 5). */
#include "core/policy/private.h"

#include "lib/enforcing.h"

TEST(old_pods_are_held_until_slices_come)
{
	struct attach_pod old, new;
	struct harness h;

	start_plain(&h);
	load_objects(&h, OBJECTS(DENY_ALL));
	old = add_pod(&h, "old", "", NULL);
	harness_restart(&h); /* without a ledger */
	find_host_veths(&h, old, old);
	new = add_pod(&h, "new", "", NULL);
	harness_wait(&h, ENFORCE_SLICES_MS - 1);
	CHECK(filter_of_pod(&h, old).held && !filter_of_pod(&h, new).held && !pod_is_open(&h, new));
	CHECK_INT(status_of(&h)->enforcing->state, POLICY_IS_HOLDING);
	harness_wait(&h, 1);
	CHECK(!filter_of_pod(&h, old).held && filter_refuses(&h, new, old));
	CHECK_SCREEN(harness_log_about(&h, "60 s"));
	harness_done(&h);
}

TEST(the_disk_ends_no_hold)
{
	struct attach_pod known, unknown;
	struct harness h;

	start_kube_with(&h, OBJECTS(DENY_ALL));
	export_pod(&h, POD("a", "1", "web"));
	known = add_pod(&h, "a", "1", NULL);
	fake_kube_send_stale(&h);
	unknown = add_pod(&h, "b", "2", NULL);
	restart_kube(&h);
	find_host_veths(&h, known, unknown);
	harness_wait(&h, 3 * ENFORCE_SLICES_MS);
	CHECK(filter_of_pod(&h, known).held);
	CHECK_WARNING(&h, FAULT_POLICY);
	fake_kube_send_policies(&h, OBJECTS(DENY_ALL));
	CHECK(!filter_of_pod(&h, known).held && filter_of_pod(&h, unknown).held);
	fake_kube_send_list(&h, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
	harness_wait(&h, 1);
	CHECK(!filter_of_pod(&h, unknown).held);
	harness_done(&h);
}

TEST(without_policies_nothing_is_held)
{
	struct attach_pod pod;
	struct harness h;

	start_plain(&h);
	pod = add_pod(&h, "a", "", NULL);
	load_objects(&h, OBJECTS(DENY_ALL));
	load_objects(&h, NO_OBJECTS);
	harness_restart(&h);
	CHECK(pod_is_open(&h, pod) && !h.filter.needed);
	CHECK_INT(status_of(&h)->enforcing->state, POLICY_IS_ENFORCING);
	harness_done(&h);
}

TEST(the_first_enforcement_waits_for_all_facts)
{
	struct attach_pod web, db;
	struct harness h;

	fake_kube_start(&h, 0);
	h.settings.policy_off = true;
	restart_kube(&h);
	web = add_pod(&h, "web", "1", NULL);
	db = add_pod(&h, "db", "2", NULL);
	h.settings.policy_off = false;
	restart_kube(&h);
	find_host_veths(&h, web, db);
	fake_kube_send_policies(&h, OBJECTS(ALLOW_WEB));
	fake_kube_send_list(&h, OBJECT_POD, 1, FIRST, OBJECTS(POD("db", "2", "db")));
	REQUIRE(status_of(&h)->n_faults == 1);
	CHECK_SCREEN(status_of(&h)->faults[0]->why);
	harness_wait(&h, 3 * ENFORCE_SLICES_MS);
	CHECK(!filter_of_pod(&h, web).chains[INGRESS] && !filter_of_pod(&h, db).chains[INGRESS]);
	fake_kube_send_list(&h, OBJECT_POD, 1, LAST, OBJECTS(POD("web", "1", "web")));
	CHECK(!filter_refuses(&h, web, db) && filter_refuses(&h, db, web));
	restart_kube(&h);
	CHECK(filter_of_pod(&h, db).held && status_of(&h)->enforcing->unknown_pods == 0);
	harness_done(&h);
}

/* The list of pods does not come, so the node has not begun. */
TEST(a_restart_opens_no_new_pod)
{
	struct attach_pod old, new;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	old = add_pod(&h, "old", "1", NULL);
	restart_kube(&h);
	find_host_veths(&h, old, old);
	fake_kube_send_policies(&h, OBJECTS(DENY_ALL));
	fake_kube_send_stale(&h);
	new = add_pod(&h, "new", "2", NULL);
	CHECK(!filter_of_pod(&h, old).chains[INGRESS] && filter_of_pod(&h, new).chains[INGRESS]);
	restart_kube(&h);
	CHECK(filter_of_pod(&h, new).held);
	harness_done(&h);
}

TEST(a_repeated_add_is_not_held)
{
	struct request request = { REQUEST_ADD, .client = 1, .pod = { "a", "eth0", .number = 7 } };
	struct event event = { .type = EVENT_REQUEST, .request = &request };
	struct harness h;

	start_plain(&h);
	load_objects(&h, OBJECTS(DENY_ALL));
	harness_step(&h, event);
	harness_restart(&h); /* without its host veth */
	CHECK(filter_of_pod(&h, h.wire).held);
	harness_step(&h, event);
	CHECK(!filter_of_pod(&h, h.wire).held && !pod_is_open(&h, h.wire));
	harness_done(&h);
}

TEST(it_can_be_switched_off)
{
	struct attach_pod pod;
	struct harness h;

	start_kube_with(&h, OBJECTS(DENY_ALL));
	export_pod(&h, POD("a", "1", "web"));
	pod = add_pod(&h, "a", "1", NULL);
	h.settings.policy_off = true;
	restart_kube(&h);
	CHECK(pod_is_open(&h, pod) && !h.filter.needed && h.k8s->ready);
	CHECK(strstr(harness_warnings(&h, FAULT_POLICY), "--policy=off"));
	h.settings.policy_off = false;
	restart_kube(&h);
	CHECK(!filter_of_pod(&h, pod).chains[INGRESS]);
	fake_kube_send_policies(&h, OBJECTS(DENY_ALL));
	fake_kube_send_list(&h, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
	CHECK(!pod_is_open(&h, pod));
	harness_done(&h);
}

TEST(status_says_what_weakens_policies)
{
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	kernel_passes(&h, (struct kernel_report){ .ipvs = true });
	CHECK(!harness_has_fault(&h, FAULT_POLICY));
	fake_kube_send_policies(
		&h, OBJECTS(POLICY("odd", "'ingress':[{'ports':[{'protocol':'QUIC'}]}]")));
	kernel_passes(&h, (struct kernel_report){ .ipvs = true });

	CHECK_WARNING(&h, FAULT_POLICY);
	harness_done(&h);
}

TEST(a_second_change_at_the_same_time_is_told_to_try_again)
{
	struct harness h;

	start_plain(&h);
	begin_load(&h, OBJECTS(DENY_ALL));
	REQUIRE(h.n_answers == 0);
	begin_load(&h, OBJECTS(ALLOW_WEB));
	CHECK(h.n_answers == 1 && h.answer.code == ANSWER_TRY_LATER);
	harness_done(&h);
}
