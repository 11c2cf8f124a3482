/* SPDX-License-Identifier: Apache-2.0 */
/* When policies act on pods that ran before a restart (policy.md 5). */
#include "core/policy/private.h"

#include "enforcers.h"

TEST(old_pods_are_held_until_slices_come)
{
	struct attach_pod old, new;
	struct door door;

	start_plain(&door);
	load(&door, OBJECTS(DENY_ALL));
	old = add(&door, "old", "", NULL);
	door_again(&door); /* without a ledger */
	find_ends(&door, old, old);
	new = add(&door, "new", "", NULL);
	door_wait(&door, ENFORCE_SLICES_MS - 1);
	CHECK(filtered(&door, old).held && !filtered(&door, new).held && !is_open(&door, new));
	CHECK_STR(policy_state_name(status_of(&door)->enforcing.state), "holding");
	door_wait(&door, 1);
	CHECK(!filtered(&door, old).held && refuses(&door, new, old));
	CHECK(door_said(&door, "are not known after 60 s"));
	door_done(&door);
}

TEST(the_disk_ends_no_hold)
{
	struct attach_pod known, unknown;
	struct door door;

	start_kube_with(&door, OBJECTS(DENY_ALL));
	export_pod(&door, POD("a", "1", "web"));
	known = add(&door, "a", "1", NULL);
	tell_away(&door);
	unknown = add(&door, "b", "2", NULL);
	restart_kube(&door);
	find_ends(&door, known, unknown);
	door_wait(&door, 3 * ENFORCE_SLICES_MS);
	CHECK(filtered(&door, known).held && warns(&door, "started 3 min ago: policies and"));
	tell_policies(&door, OBJECTS(DENY_ALL));
	CHECK(!filtered(&door, known).held && filtered(&door, unknown).held);
	tell_list(&door, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
	door_wait(&door, 1);
	CHECK(!filtered(&door, unknown).held);
	door_done(&door);
}

TEST(without_policies_nothing_is_held)
{
	struct attach_pod pod;
	struct door door;

	start_plain(&door);
	pod = add(&door, "a", "", NULL);
	load(&door, OBJECTS(DENY_ALL));
	load(&door, NO_OBJECTS);
	door_again(&door);
	CHECK(is_open(&door, pod) && !door.filter.needed);
	CHECK_STR(policy_state_name(status_of(&door)->enforcing.state), "enforcing");
	door_done(&door);
}

TEST(the_first_enforcement_waits_for_all_facts)
{
	struct attach_pod web, db;
	struct door door;

	start(&door, 0);
	door.settings.policy_off = true;
	restart_kube(&door);
	web = add(&door, "web", "1", NULL);
	db = add(&door, "db", "2", NULL);
	door.settings.policy_off = false;
	restart_kube(&door);
	find_ends(&door, web, db);
	tell_policies(&door, OBJECTS(ALLOW_WEB));
	tell_list(&door, OBJECT_POD, 1, FIRST, OBJECTS(POD("db", "2", "db")));
	REQUIRE(status_of(&door)->n_faults == 1);
	CHECK(strstr(status_of(&door)->faults[0].why, "pods have not come"));
	door_wait(&door, 3 * ENFORCE_SLICES_MS);
	CHECK(!filtered(&door, web).chains[INGRESS] && !filtered(&door, db).chains[INGRESS]);
	tell_list(&door, OBJECT_POD, 1, LAST, OBJECTS(POD("web", "1", "web")));
	CHECK(!refuses(&door, web, db) && refuses(&door, db, web));
	restart_kube(&door);
	CHECK(filtered(&door, db).held && status_of(&door)->enforcing.unknown_pods == 0);
	door_done(&door);
}

/* The list of pods does not come, so the node has not begun. */
TEST(a_restart_opens_no_new_pod)
{
	struct attach_pod old, new;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	old = add(&door, "old", "1", NULL);
	restart_kube(&door);
	find_ends(&door, old, old);
	tell_policies(&door, OBJECTS(DENY_ALL));
	tell_away(&door);
	new = add(&door, "new", "2", NULL);
	CHECK(!filtered(&door, old).chains[INGRESS] && filtered(&door, new).chains[INGRESS]);
	restart_kube(&door);
	CHECK(filtered(&door, new).held);
	door_done(&door);
}

TEST(a_repeated_add_is_not_held)
{
	struct request request = { REQUEST_ADD, .client = 1, .pod = { "a", "eth0", .number = 7 } };
	struct event event = { .type = EVENT_REQUEST, .request = &request };
	struct door door;

	start_plain(&door);
	load(&door, OBJECTS(DENY_ALL));
	door_step(&door, event);
	door_again(&door); /* without its host veth */
	CHECK(filtered(&door, door.wire).held);
	door_step(&door, event);
	CHECK(!filtered(&door, door.wire).held && !is_open(&door, door.wire));
	door_done(&door);
}

TEST(it_can_be_switched_off)
{
	struct attach_pod pod;
	struct door door;

	start_kube_with(&door, OBJECTS(DENY_ALL));
	export_pod(&door, POD("a", "1", "web"));
	pod = add(&door, "a", "1", NULL);
	door.settings.policy_off = true;
	restart_kube(&door);
	CHECK(is_open(&door, pod) && !door.filter.needed && door.k8s.ready);
	CHECK(warns(&door, "--policy=off"));
	door.settings.policy_off = false;
	restart_kube(&door);
	CHECK(!filtered(&door, pod).chains[INGRESS]);
	tell_policies(&door, OBJECTS(DENY_ALL));
	tell_list(&door, OBJECT_POD, 1, WHOLE, NO_OBJECTS);
	CHECK(!is_open(&door, pod));
	door_done(&door);
}

TEST(status_says_what_weakens_policies)
{
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	kernel_passes(&door, (struct kernel_report){ .ipvs = true });
	CHECK(!warns(&door, "can pose as any pod") && !warns(&door, "IPVS"));
	tell_policies(&door, OBJECTS(POLICY("odd", "'ingress':[{'ports':[{'protocol':'QUIC'}]}]")));
	kernel_passes(&door, (struct kernel_report){ .ipvs = true });
	CHECK(warns(&door, "can pose as any pod") && warns(&door, "IPVS"));
	CHECK(warns(&door, "default/odd: spec.ingress[0].ports[0].protocol"));
	door_done(&door);
}
