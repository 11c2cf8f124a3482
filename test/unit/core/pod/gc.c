/* SPDX-License-Identifier: Apache-2.0 */
/* GC, orphans, and the capabilities that both depend on. test/system/pod/test_verbs.py has the real
 * kernel. */
#include "core/private.h"
#include "enforcers.h"

/* `id` begins with the pod's name, and is also its uid. */
static struct attach_pod add_to(struct door *door, const char *network, const char *id)
{
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s", id);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "default/%.1s", id);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", id);
	request.pod.wall_s = (uint64_t)door->now.ms / 1000;
	request.pod.caps = (struct pod_caps){ network, .mac = { { network ? 2 : 0 } } };
	ask(door, request);
	return door->wire;
}

static const struct pod *pod_of(const struct door *door, const char *id)
{
	return pods_find(&door->core->ipam.pods, id, "eth0");
}

static enum answer_code collect(struct door *door, struct gc_request gc)
{
	gc.network = "weft";
	if (gc.began.ms == 0)
		gc.began = door->now;
	ask(door, (struct request){ REQUEST_GC, .gc = &gc });
	CHECK_UINT(door->n_answers, 1);
	return door->answer.code;
}

TEST(gc_removes_only_what_its_list_can_know)
{
	struct attachment valid[] = { { "listed", "eth0" }, { "stale", "net1" } };
	struct instant began;
	struct door door;

	start_plain(&door);
	add_to(&door, "weft", "listed");
	add_to(&door, "weft", "stale");
	add_to(&door, "other", "foreign");
	add_to(&door, NULL, "plain");
	began = door.now;
	door_wait(&door, 1);
	add_to(&door, "weft", "young");
	CHECK_INT(collect(&door, (struct gc_request){ NULL, began, true, 2, valid }), ANSWER_OK);
	CHECK(!pod_of(&door, "stale"));
	CHECK_UINT(door.core->ipam.pods.n, 4);
	door_done(&door);
}

TEST(null_frees_only_records_without_a_host_end)
{
	struct attach_pod a, b;
	struct door door;

	start_plain(&door);
	a = add_to(&door, "weft", "a");
	b = add_to(&door, "weft", "b");
	add_to(&door, "weft", "c");
	find_ends(&door, a, b);
	CHECK_INT(collect(&door, (struct gc_request){ .has_list = false }), ANSWER_OK);
	CHECK(pod_of(&door, "a") && pod_of(&door, "b") && !pod_of(&door, "c"));
	door.refuse_unwires = true;
	CHECK_INT(collect(&door, (struct gc_request){ .has_list = true }), ANSWER_FAILED);
	CHECK(strstr(door.answer.text, "2 stale pods could not be removed"));
	door.refuse_unwires = false;
	CHECK_INT(collect(&door, (struct gc_request){ .has_list = true }), ANSWER_OK);
	CHECK_UINT(door.core->ipam.pods.n, 0);
	door_done(&door);
}

/* Such a record begins at the agent's start, which may be after the CNI program's. */
TEST(gc_removes_a_pod_of_an_earlier_agent)
{
	struct instant began;
	struct door door;

	start_plain(&door);
	add_to(&door, "weft", "a");
	began = door.now;
	door_wait(&door, 1);
	door_again(&door);
	REQUIRE(pod_of(&door, "a"));
	CHECK_INT(collect(&door, (struct gc_request){ NULL, began, true }), ANSWER_OK);
	CHECK(!pod_of(&door, "a"));
	door_done(&door);
}

static void finish(struct door *door, enum event_type type, const char *id)
{
	door->n_answers = 0;
	door_step(door, (struct event){ .type = type, .pod.job = pod_of(door, id)->job });
}

/* Returns its client. The kernel has not yet removed the pod `stale`. */
static uint32_t begin_slow_gc(struct door *door)
{
	struct gc_request gc;

	start_plain(door);
	add_to(door, "weft", "stale");
	door->slow_kernel = true;
	add_to(door, "weft", "coming");
	gc = (struct gc_request){ "weft", door->now, true };
	ask(door, (struct request){ REQUEST_GC, .gc = &gc });
	CHECK_UINT(door->n_answers, 0);
	return door->core->pod.pod_gc.client;
}

TEST(gc_waits_for_its_own_pods_and_runs_alone)
{
	struct door door;
	uint32_t client = begin_slow_gc(&door);

	CHECK_INT(pod_of(&door, "coming")->state, POD_ATTACHING);
	CHECK_INT(collect(&door, (struct gc_request){ .has_list = true }), ANSWER_TRY_LATER);
	finish(&door, EVENT_POD_DETACHED, "stale");
	CHECK(door.n_answers == 1 && door.answer.client == client && door.answer.code == ANSWER_OK);
	finish(&door, EVENT_POD_ATTACHED, "coming");
	door_step(&door, (struct event){ .type = EVENT_STOP });
	CHECK_INT(collect(&door, (struct gc_request){ .has_list = true }), ANSWER_TRY_LATER);
	CHECK_INT(pod_of(&door, "coming")->state, POD_UP);
	door_done(&door);
}

TEST(only_the_end_of_its_own_caller_leaves_gc_unanswered)
{
	for (uint32_t other = 0; other < 2; other++) {
		struct door door;
		uint32_t gone = begin_slow_gc(&door) + other * 1000;

		door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = gone });
		finish(&door, EVENT_POD_DETACHED, "stale");
		CHECK(!pod_of(&door, "stale"));
		CHECK_UINT(door.n_answers, other);
		door_done(&door);
	}
}

TEST(caps_are_stored_first_and_outlive_the_agent)
{
	struct door door;

	start_plain(&door);
	door.refused_stores = 1u << STORE_PODS;
	door.n_wires = 0;
	add_to(&door, "weft", "a");
	CHECK(door.answer.code == ANSWER_IO && door.n_wires == 0);
	door_wait(&door, POD_REWRITE_MS);
	CHECK_INT(door_ask(&door, REQUEST_READY, "").code, ANSWER_IO);
	door.refused_stores = 0;
	CHECK_UINT(add_to(&door, "weft", "b").pod_mac.b[0], 2);
	add_to(&door, "weft", "c");
	door_ask(&door, REQUEST_DEL, "c");
	add_to(&door, NULL, "c"); /* as `weftctl attach` would */
	door_again(&door);
	REQUIRE(!pod_of(&door, "a") && pod_of(&door, "b") && pod_of(&door, "c"));
	CHECK_UINT(pod_mac(pod_of(&door, "b")).b[0], 2);
	CHECK(!pod_of(&door, "c")->caps.network);
	door_done(&door);
}

TEST(the_log_does_not_grow)
{
	struct door door;

	start_plain(&door);
	for (int i = 0; i < 1100; i++) {
		add_to(&door, "weft", "a");
		door_ask(&door, REQUEST_DEL, "a");
		door_wait(&door, 5000);
	}
	CHECK(door.core->node.out.counters[METRIC_PODS_ATTACHED] == 1100 &&
	      door.n_records[STORE_PODS] < 1100);
	door_done(&door);
}

/* Two audits pass, while weft-kube keeps reporting. */
static void audit_twice(struct door *door, struct attach_pod a, struct attach_pod b)
{
	find_ends(door, a, b);
	CHECK(!warns(door, "orphan"));
	door_wait(door, ORPHAN_AFTER_MS);
	tell(door, &(struct k8s_news){ 0 });
	door_forget(door);
	find_ends(door, a, b);
}

TEST(a_pod_that_kubernetes_does_not_list_is_an_orphan)
{
	struct attach_pod a, b;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	export_pod(&door, POD("a", "mirror", "x")); /* a static pod has another uid there */
	a = add_to(&door, "weft", "a1");
	b = add_to(&door, "weft", "b1");
	audit_twice(&door, a, b);
	CHECK(door_said(&door, "default/b is still attached, but Kubernetes does not list it"));
	CHECK(warns(&door, "1 orphan: "));
	CHECK_STR(pod_status_name(pod_status_of(pod_of(&door, "b1"))), "orphan");
	tell_away(&door);
	find_ends(&door, a, b);
	CHECK(!warns(&door, "orphan") && door.core->ipam.pods.n == 2);
	door_done(&door);
}

TEST(so_is_the_older_sandbox_of_a_pod)
{
	struct attach_pod old, young;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	export_pod(&door, POD("a", "a2", "x"));
	old = add_to(&door, "weft", "a1");
	door_wait(&door, 2000);
	young = add_to(&door, "weft", "a2");
	audit_twice(&door, old, young);
	CHECK(door_said(&door, "younger sandbox -> kept") && door_said(&door, "detach a1 "));
	CHECK_UINT(orphans_count(&door.core->policy), 1);
	door_done(&door);
}

TEST(suspicion_must_last_and_is_logged_once)
{
	struct attach_pod a, b;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	a = add_to(&door, "weft", "a1");
	b = add_to(&door, "weft", "b1");
	find_ends(&door, a, b);
	tell_away(&door);
	find_ends(&door, a, b);
	wait(&door, 1000);
	find_ends(&door, a, b);
	wait(&door, ORPHAN_AFTER_MS - 1);
	find_ends(&door, a, b);
	CHECK_UINT(orphans_count(&door.core->policy), 0);
	wait(&door, 1);
	find_ends(&door, a, b);
	CHECK(warns(&door, "2 orphans: "));
	door_forget(&door);
	find_ends(&door, a, b);
	CHECK(!door_said(&door, "still attached"));

	door.slow_kernel = true;
	door_ask(&door, REQUEST_DEL, "a1");
	find_ends(&door, a, a); /* a is leaving, and b has lost its link */
	CHECK_UINT(orphans_count(&door.core->policy), 0);
	door_done(&door);
}

/* Adds an interface `seconds` after that of the listed pod default/a. */
static void must_be_no_orphans(const char *ifname, const char *name, const char *uid, int seconds)
{
	struct request request = { REQUEST_ADD, .pod = { .container_id = "other" } };
	struct attach_pod a;
	struct door door;

	start_kube_with(&door, NO_OBJECTS);
	export_pod(&door, POD("a", "a1", "x"));
	export_pod(&door, POD("b", "b1", "x"));
	a = add_to(&door, "weft", "a1");
	snprintf(request.pod.ifname, sizeof(request.pod.ifname), "%s", ifname);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "%s", name);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", uid);
	request.pod.wall_s = (uint64_t)(door.now.ms / 1000 + seconds);
	ask(&door, request);
	wait(&door, 5000);
	audit_twice(&door, a, door.wire);
	REQUIRE(pods_find(&door.core->ipam.pods, "other", ifname));
	CHECK_INT(pods_find(&door.core->ipam.pods, "other", ifname)->state, POD_UP);
	CHECK_UINT(orphans_count(&door.core->policy), 0);
	door_done(&door);
}

TEST(these_are_no_orphans)
{
	must_be_no_orphans("net1", "default/a", "a1", 1); /* a second network */
	must_be_no_orphans("eth0", "default/b", "b1", 1); /* a younger pod */
	must_be_no_orphans("eth0", "default/a", "a1", 0); /* which is the younger sandbox? */
	must_be_no_orphans("eth0", "default/own", "", 1); /* podman's */
	must_be_no_orphans("eth0", "", "nameless", 1);
}
