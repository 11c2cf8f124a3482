/* SPDX-License-Identifier: Apache-2.0 */
/* GC, orphans, and the capabilities that both depend on. test/system/pod/test_verbs.py has the real
 * kernel. */
#include "core/private.h"
#include "lib/enforcing.h"

/* `id` begins with the pod's name, and is also its uid. */
static struct attach_pod add_to(struct harness *h, const char *network, const char *id)
{
	struct request request = { REQUEST_ADD, .pod = { .ifname = "eth0" } };

	snprintf(request.pod.container_id, sizeof(request.pod.container_id), "%s", id);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "default/%.1s", id);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", id);
	request.pod.wall_s = (uint64_t)h->now.ms / 1000;
	request.pod.caps = (struct pod_caps){ network, .mac = { { network ? 2 : 0 } } };
	send_request(h, request);
	return h->wire;
}

static const struct pod *pod_of(const struct harness *h, const char *id)
{
	return pods_find(&h->core->ipam.pods, id, "eth0");
}

static enum answer_code collect(struct harness *h, struct gc_request gc)
{
	gc.network = "weft";
	if (gc.began.ms == 0)
		gc.began = h->now;
	send_request(h, (struct request){ REQUEST_GC, .gc = &gc });
	CHECK_UINT(h->n_answers, 1);
	return h->answer.code;
}

TEST(gc_removes_only_what_its_list_can_know)
{
	struct attachment valid[] = { { "listed", "eth0" }, { "stale", "net1" } };
	struct instant began;
	struct harness h;

	start_plain(&h);
	add_to(&h, "weft", "listed");
	add_to(&h, "weft", "stale");
	add_to(&h, "other", "foreign");
	add_to(&h, NULL, "plain");
	began = h.now;
	harness_wait(&h, 1);
	add_to(&h, "weft", "young");
	CHECK_INT(collect(&h, (struct gc_request){ NULL, began, true, 2, valid }), ANSWER_OK);
	CHECK(!pod_of(&h, "stale"));
	CHECK_UINT(h.core->ipam.pods.n, 4);
	harness_done(&h);
}

TEST(null_frees_only_records_without_a_host_end)
{
	struct attach_pod a, b;
	struct harness h;

	start_plain(&h);
	a = add_to(&h, "weft", "a");
	b = add_to(&h, "weft", "b");
	add_to(&h, "weft", "c");
	find_host_veths(&h, a, b);
	CHECK_INT(collect(&h, (struct gc_request){ .has_list = false }), ANSWER_OK);
	CHECK(pod_of(&h, "a") && pod_of(&h, "b") && !pod_of(&h, "c"));
	h.refuse_unwires = true;
	CHECK_INT(collect(&h, (struct gc_request){ .has_list = true }), ANSWER_FAILED);
	CHECK_SCREEN(h.answer.text);
	h.refuse_unwires = false;
	CHECK_INT(collect(&h, (struct gc_request){ .has_list = true }), ANSWER_OK);
	CHECK_UINT(h.core->ipam.pods.n, 0);
	harness_done(&h);
}

/* Such a record begins at the agent's start, which may be after the CNI program's. */
TEST(gc_removes_a_pod_of_an_earlier_agent)
{
	struct instant began;
	struct harness h;

	start_plain(&h);
	add_to(&h, "weft", "a");
	began = h.now;
	harness_wait(&h, 1);
	harness_restart(&h);
	REQUIRE(pod_of(&h, "a"));
	CHECK_INT(collect(&h, (struct gc_request){ NULL, began, true }), ANSWER_OK);
	CHECK(!pod_of(&h, "a"));
	harness_done(&h);
}

static void finish(struct harness *h, enum event_type type, const char *id)
{
	h->n_answers = 0;
	harness_step(h, (struct event){ .type = type, .pod.job = pod_of(h, id)->job });
}

/* Returns its client. The kernel has not yet removed the pod `stale`. */
static uint32_t begin_slow_gc(struct harness *h)
{
	struct gc_request gc;

	start_plain(h);
	add_to(h, "weft", "stale");
	h->slow_kernel = true;
	add_to(h, "weft", "coming");
	gc = (struct gc_request){ "weft", h->now, true };
	send_request(h, (struct request){ REQUEST_GC, .gc = &gc });
	CHECK_UINT(h->n_answers, 0);
	return h->core->pod.pod_gc.client;
}

TEST(gc_waits_for_its_own_pods_and_runs_alone)
{
	struct harness h;
	uint32_t client = begin_slow_gc(&h);

	CHECK_INT(pod_of(&h, "coming")->state, POD_ATTACHING);
	CHECK_INT(collect(&h, (struct gc_request){ .has_list = true }), ANSWER_TRY_LATER);
	finish(&h, EVENT_POD_DETACHED, "stale");
	CHECK(h.n_answers == 1 && h.answer.client == client && h.answer.code == ANSWER_OK);
	finish(&h, EVENT_POD_ATTACHED, "coming");
	harness_step(&h, (struct event){ .type = EVENT_STOP });
	CHECK_INT(collect(&h, (struct gc_request){ .has_list = true }), ANSWER_TRY_LATER);
	CHECK_INT(pod_of(&h, "coming")->state, POD_UP);
	harness_done(&h);
}

TEST(only_the_end_of_its_own_caller_leaves_gc_unanswered)
{
	for (uint32_t other = 0; other < 2; other++) {
		struct harness h;
		uint32_t gone = begin_slow_gc(&h) + other * 1000;

		harness_step(&h, (struct event){ .type = EVENT_REQUEST_GONE, .client = gone });
		finish(&h, EVENT_POD_DETACHED, "stale");
		CHECK(!pod_of(&h, "stale"));
		CHECK_UINT(h.n_answers, other);
		harness_done(&h);
	}
}

TEST(caps_are_stored_first_and_outlive_the_agent)
{
	struct harness h;

	start_plain(&h);
	h.refused_stores = 1u << STORE_PODS;
	h.n_wires = 0;
	add_to(&h, "weft", "a");
	CHECK(h.answer.code == ANSWER_IO && h.n_wires == 0);
	harness_wait(&h, POD_REWRITE_MS);
	CHECK_INT(harness_request(&h, REQUEST_READY, "").code, ANSWER_IO);
	h.refused_stores = 0;
	CHECK_UINT(add_to(&h, "weft", "b").pod_mac.b[0], 2);
	add_to(&h, "weft", "c");
	harness_request(&h, REQUEST_DEL, "c");
	add_to(&h, NULL, "c"); /* as `weftctl attach` would */
	harness_restart(&h);
	REQUIRE(!pod_of(&h, "a") && pod_of(&h, "b") && pod_of(&h, "c"));
	CHECK_UINT(pod_mac(pod_of(&h, "b")).b[0], 2);
	CHECK(!pod_of(&h, "c")->caps.network);
	harness_done(&h);
}

TEST(the_log_does_not_grow)
{
	struct harness h;

	start_plain(&h);
	for (int i = 0; i < 1100; i++) {
		add_to(&h, "weft", "a");
		harness_request(&h, REQUEST_DEL, "a");
		harness_wait(&h, 5000);
	}
	CHECK(h.core->node.out.counters[METRIC_PODS_ATTACHED] == 1100 &&
	      h.n_records[STORE_PODS] < 1100);
	harness_done(&h);
}

/* Two audits pass, while weft-kube keeps reporting. */
static void audit_twice(struct harness *h, struct attach_pod a, struct attach_pod b)
{
	find_host_veths(h, a, b);
	CHECK(!harness_has_fault(h, FAULT_ORPHANS));
	harness_wait(h, ORPHAN_AFTER_MS);
	fake_kube_send(h, &(struct k8s_news){ 0 });
	harness_clear(h);
	find_host_veths(h, a, b);
}

TEST(a_pod_that_kubernetes_does_not_list_is_an_orphan)
{
	struct attach_pod a, b;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	export_pod(&h, POD("a", "mirror", "x")); /* a static pod has another uid there */
	a = add_to(&h, "weft", "a1");
	b = add_to(&h, "weft", "b1");
	audit_twice(&h, a, b);
	CHECK_SCREEN(harness_log_about(&h, "default/b"));
	CHECK_WARNING(&h, FAULT_ORPHANS);
	CHECK_INT(pod_status_of(pod_of(&h, "b1")), POD_IS_ORPHAN);
	fake_kube_send_stale(&h);
	find_host_veths(&h, a, b);
	CHECK(!harness_has_fault(&h, FAULT_ORPHANS) && h.core->ipam.pods.n == 2);
	harness_done(&h);
}

TEST(the_older_sandbox_of_a_pod_is_an_orphan)
{
	struct attach_pod old, young;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	export_pod(&h, POD("a", "a2", "x"));
	old = add_to(&h, "weft", "a1");
	harness_wait(&h, 2000);
	young = add_to(&h, "weft", "a2");
	audit_twice(&h, old, young);
	CHECK_SCREEN(harness_log_about(&h, "default/a"));
	CHECK_UINT(orphans_count(&h.core->policy), 1);
	harness_done(&h);
}

TEST(suspicion_must_last_and_is_logged_once)
{
	struct attach_pod a, b;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	a = add_to(&h, "weft", "a1");
	b = add_to(&h, "weft", "b1");
	find_host_veths(&h, a, b);
	fake_kube_send_stale(&h);
	find_host_veths(&h, a, b);
	fake_kube_wait(&h, 1000);
	find_host_veths(&h, a, b);
	fake_kube_wait(&h, ORPHAN_AFTER_MS - 1);
	find_host_veths(&h, a, b);
	CHECK_UINT(orphans_count(&h.core->policy), 0);
	fake_kube_wait(&h, 1);
	find_host_veths(&h, a, b);
	CHECK_WARNING(&h, FAULT_ORPHANS);
	harness_clear(&h);
	find_host_veths(&h, a, b);
	CHECK(!harness_logged(&h, "default/"));

	h.slow_kernel = true;
	harness_request(&h, REQUEST_DEL, "a1");
	find_host_veths(&h, a, a); /* a is leaving, and b has lost its link */
	CHECK_UINT(orphans_count(&h.core->policy), 0);
	harness_done(&h);
}

/* Adds an interface `seconds` after that of the listed pod default/a. */
static void must_be_no_orphans(const char *ifname, const char *name, const char *uid, int seconds)
{
	struct request request = { REQUEST_ADD, .pod = { .container_id = "other" } };
	struct attach_pod a;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	export_pod(&h, POD("a", "a1", "x"));
	export_pod(&h, POD("b", "b1", "x"));
	a = add_to(&h, "weft", "a1");
	snprintf(request.pod.ifname, sizeof(request.pod.ifname), "%s", ifname);
	snprintf(request.pod.pod, sizeof(request.pod.pod), "%s", name);
	snprintf(request.pod.uid, sizeof(request.pod.uid), "%s", uid);
	request.pod.wall_s = (uint64_t)(h.now.ms / 1000 + seconds);
	send_request(&h, request);
	fake_kube_wait(&h, 5000);
	audit_twice(&h, a, h.wire);
	REQUIRE(pods_find(&h.core->ipam.pods, "other", ifname));
	CHECK_INT(pods_find(&h.core->ipam.pods, "other", ifname)->state, POD_UP);
	CHECK_UINT(orphans_count(&h.core->policy), 0);
	harness_done(&h);
}

TEST(pods_that_are_not_orphans)
{
	must_be_no_orphans("net1", "default/a", "a1", 1); /* a second network */
	must_be_no_orphans("eth0", "default/b", "b1", 1); /* a younger pod */
	must_be_no_orphans("eth0", "default/a", "a1", 0); /* which is the younger sandbox? */
	must_be_no_orphans("eth0", "default/own", "", 1); /* podman's */
	must_be_no_orphans("eth0", "", "nameless", 1);
}
