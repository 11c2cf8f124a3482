/* SPDX-License-Identifier: Apache-2.0 */
/* Where namespaces and policies come from, and when they are believed (policy.md 4). */
#include "core/policy/private.h"

#include "lib/enforcing.h"

static uint32_t n_policies(struct harness *h)
{
	return status_of(h)->enforcing->policies;
}

TEST(a_list_acts_when_it_is_whole)
{
	struct harness h;

	start_kube_with(&h, OBJECTS(POLICY("old", "")));
	fake_kube_send_list(&h, OBJECT_POLICY, 2, FIRST, OBJECTS(DENY_ALL, ALLOW_WEB));
	CHECK_UINT(h.k8s->policies, 1);
	CHECK_UINT(n_policies(&h), 1);
	fake_kube_send_list(&h, OBJECT_POLICY, 2, LAST, OBJECTS(POLICY("more", "")));
	CHECK_UINT(h.k8s->policies, 2);
	CHECK_UINT(n_policies(&h), 3);
	fake_kube_send_list(&h, OBJECT_POLICY, 7, LAST,
			    OBJECTS("-" DENY_ALL)); /* without its beginning */
	CHECK_UINT(n_policies(&h), 3);
	fake_kube_send_list(&h, OBJECT_POLICY, 2, 0, OBJECTS("-" DENY_ALL));
	CHECK_UINT(n_policies(&h), 2);
	restart_kube(&h);
	CHECK_UINT(n_policies(&h), 2);
	harness_done(&h);
}

TEST(the_same_list_again_writes_nothing)
{
	struct harness h;

	start_kube_with(&h, OBJECTS(DENY_ALL));
	harness_clear(&h);
	fake_kube_send_list(&h, OBJECT_POLICY, 2, WHOLE, OBJECTS(DENY_ALL));
	CHECK_UINT(h.n_stores, 0);
	harness_done(&h);
}

TEST(no_pod_starts_before_the_policies)
{
	struct harness h;

	start_kube(&h);
	fake_kube_send_stale(&h);
	CHECK(!h.k8s->ready);
	CHECK_SCREEN(h.k8s->detail);
	add_pod(&h, "a", "1", NULL);
	harness_wait(&h, 5000);
	CHECK(h.n_wires == 0);
	CHECK_SCREEN(h.answer.text);
	add_pod(&h, "a", "1", NULL);
	fake_kube_send_list(&h, OBJECT_POD, 1, WHOLE, OBJECTS(POD("a", "1", "db")));
	fake_kube_send_policies(&h, OBJECTS(DENY_ALL));
	CHECK(h.n_wires == 1 && !pod_is_open(&h, h.wire));
	harness_done(&h);
}

TEST(the_disk_counts_only_while_the_api_server_is_away)
{
	struct harness h;

	start_kube_with(&h, OBJECTS(DENY_ALL));
	restart_kube(&h);
	add_pod(&h, "a", "1", NULL);
	harness_wait(&h, 2000);
	CHECK_UINT(h.n_wires, 0);
	fake_kube_send_stale(&h);
	CHECK(h.n_wires == 1 && !pod_is_open(&h, h.wire));
	CHECK_UINT(status_of(&h)->enforcing->stale_ms, 5000);
	harness_restart(&h);
	harness_wait(&h, K8S_SILENCE_MS); /* weft-kube is dead */
	CHECK(core_ready(h.core));
	harness_done(&h);
}

TEST(a_full_disk_delays_nothing_and_is_not_believed)
{
	struct attach_pod pod;
	struct harness h;

	start_kube_with(&h, NO_OBJECTS);
	pod = add_pod(&h, "a", "1", NULL);
	h.refused_stores = 1 << STORE_POLICY;
	fake_kube_send_list(&h, OBJECT_POLICY, 1, 0, OBJECTS(DENY_ALL));
	CHECK(!pod_is_open(&h, pod));
	CHECK_WARNING(&h, FAULT_POLICY);
	restart_kube(&h);
	fake_kube_send_stale(&h);
	CHECK(!h.k8s->ready && filter_of_pod(&h, pod).held);
	fake_kube_send_policies(&h, OBJECTS(DENY_ALL));
	CHECK(h.k8s->ready);
	h.refused_stores = 0;
	harness_wait(&h, POLICY_STORE_RETRY_MS);
	CHECK(!strstr(harness_warnings(&h, FAULT_POLICY), "no space left"));
	restart_kube(&h);
	fake_kube_send_stale(&h);
	CHECK(h.k8s->ready && n_policies(&h) == 1);
	harness_done(&h);
}

TEST(a_load_is_all_or_nothing)
{
	struct harness h;

	start_plain(&h);
	CHECK_UINT(h.n_records[STORE_POLICY], 0);
	begin_load(&h, OBJECTS(DENY_ALL, ALLOW_WEB));
	CHECK_UINT(h.n_answers, 0);
	kernel_passes(&h, (struct kernel_report){ 0 });
	CHECK(h.n_answers == 1 && h.answer.code == ANSWER_OK);
	CHECK_INT(load_objects(&h, OBJECTS(POLICY("x", ""), POLICY("x", ""))), ANSWER_BAD_CONFIG);
	CHECK_SCREEN(h.answer.text);
	CHECK_UINT(n_policies(&h), 2);
	CHECK_INT(load_objects(&h, OBJECTS(ALLOW_WEB)), ANSWER_OK);
	harness_restart(&h);
	CHECK_UINT(n_policies(&h), 1);
	harness_done(&h);
}

TEST(a_load_says_what_it_could_not_do)
{
	struct harness h;

	start_plain(&h);
	begin_load(&h, OBJECTS(DENY_ALL));
	kernel_passes(&h, (struct kernel_report){ .no_table = "no memory" });
	CHECK_SCREEN(h.answer.text);
	h.refused_stores = 1 << STORE_POLICY;
	CHECK_INT(load_objects(&h, OBJECTS(ALLOW_WEB)), ANSWER_IO);
	harness_done(&h);

	start_kube_with(&h, NO_OBJECTS);
	CHECK_INT(load_objects(&h, OBJECTS(DENY_ALL)), ANSWER_FAILED);
	CHECK_UINT(n_policies(&h), 0);
	harness_done(&h);
}

TEST(a_lost_log_is_not_an_empty_one)
{
	struct attach_pod pod;
	struct harness h;

	start_plain(&h);
	load_objects(&h, OBJECTS(DENY_ALL));
	pod = add_pod(&h, "a", "", NULL);
	ledger_copy(&h.ledger, core_inspect_view(h.core));
	empty_policy_log(&h);
	harness_restart(&h);
	find_host_veths(&h, pod, pod);
	harness_wait(&h, 2 * ENFORCE_SLICES_MS);
	CHECK(filter_of_pod(&h, pod).held && !core_ready(h.core));
	CHECK_WARNING(&h, FAULT_POLICY);
	receive_policies(&h, harness_accept(&h, harness_hello(&h, 2)), NO_OBJECTS);
	CHECK(pod_is_open(&h, pod) && core_ready(h.core));
	harness_done(&h);
}
