/* SPDX-License-Identifier: Apache-2.0 */
/* Many pods at once. */
#include "core/pod/pod.h"

#include "core/ipam/ipam.h"
#include "lib/harness.h"
#include "weft/host_veth.h"

/* Their quarantined addresses alone exceed LOG_SLACK, which once made the rewrites endless. */
enum { MANY = 1100 };

static struct host_veth end_of(unsigned number, uint32_t ip)
{
	struct host_veth end = { .ifname = "eth0", .ip = ip, .mtu = 1450 };

	snprintf(end.container_id, sizeof(end.container_id), "pod-%04u", number);
	host_veth_name(end.container_id, end.ifname, end.host_if);
	return end;
}

/* An earlier life recorded many pods; the host veths of the first `n_found` are there. */
static void start_with(struct harness *h, struct host_veth *ends, size_t n_found)
{
	struct start start = { .settings = &h->settings,
			       .host_veths = { .n = n_found, .ends = ends } };

	harness_init(h);
	for (unsigned i = 0; i < MANY; i++) {
		struct record record = { .type = RECORD_ALLOC };

		ends[i] = end_of(i, 0x0a200002 + i);
		memcpy(record.pod.container_id, ends[i].container_id,
		       sizeof(record.pod.container_id));
		memcpy(record.pod.ifname, ends[i].ifname, sizeof(record.pod.ifname));
		record.pod.ip = ends[i].ip;
		harness_step(h, (struct event){ .type = EVENT_SAVED, .saved = &record });
	}
	harness_step(h, (struct event){ .type = EVENT_START, .start = &start });
	CHECK_UINT(h->pods.n_pods, MANY);
}

static void start_with_many(struct harness *h, struct host_veth *ends)
{
	start_with(h, ends, MANY);
	harness_clear(h);
}

static void found(struct harness *h, size_t n, const struct host_veth *ends)
{
	harness_step(h, (struct event){ .type = EVENT_HOST_VETHS,
					.host_veths = { .n = n, .ends = ends } });
}

/* As when the runtime's directory of namespaces was emptied: no list of pods is made */
TEST(a_thousand_pods_vanish_at_once)
{
	static struct host_veth ends[MANY];
	struct inspect_pod left;
	struct harness h;

	start_with_many(&h, ends);
	found(&h, 0, NULL);
	harness_wait(&h, POD_NO_VETH_MS - 1);
	CHECK_UINT(h.n_unwires, 0); /* their DEL may yet come */
	CHECK_UINT(h.n_forwards, 0);
	harness_wait(&h, 1);
	CHECK_UINT(h.n_unwires, MANY);
	CHECK_UINT(h.n_forwards, 0);
	CHECK_UINT(h.pods.n_pods, 0);
	CHECK_UINT(core_inspect_pods(h.core, &left, 1), 0);
	harness_done(&h);
}

/* Detached while no agent ran. */
TEST(what_went_before_the_start_is_freed_soon)
{
	static struct host_veth ends[MANY];
	struct inspect_pod left[MANY];
	struct harness h;

	start_with(&h, ends, MANY - 10);
	harness_clear(&h);
	harness_wait(&h, POD_NO_VETH_EARLIER_MS);
	CHECK_UINT(h.n_unwires, 10);
	CHECK_UINT(core_inspect_pods(h.core, left, MANY), MANY - 10);
	CHECK_SCREEN(harness_log_about(&h, "pod-1099"));
	harness_done(&h);
}

/* A minute later most are there again: only the others are given up. */
TEST(a_pod_whose_veth_returns_stays)
{
	static struct host_veth ends[MANY];
	struct harness h;

	start_with_many(&h, ends);
	found(&h, 0, NULL);
	harness_wait(&h, 60000);
	found(&h, MANY - 10, ends);
	harness_wait(&h, POD_NO_VETH_MS);
	CHECK_UINT(h.n_unwires, 10);
	CHECK_UINT(h.pods.n_pods, MANY - 10);
	harness_done(&h);
}

/* Both what exists and what is recorded are true. */
TEST(host_ends_are_held_against_records)
{
	static struct host_veth ends[MANY];
	struct host_veth seen[4];
	struct harness h;

	start_with_many(&h, ends);
	memcpy(seen, ends, 2 * sizeof(seen[0]));
	seen[0].container_id[0] = '\0';     /* its alias was lost: it is ours by its name */
	seen[2] = end_of(5000, 0x0a200800); /* no record, and it says whose it is */
	seen[3] = end_of(5001, 0x0a200801);
	seen[3].container_id[0] = '\0'; /* no record, and it does not */
	found(&h, 4, seen);
	CHECK_SCREEN(harness_log_about(&h, seen[2].host_if));
	CHECK_SCREEN(harness_log_about(&h, seen[3].host_if));
	CHECK_UINT(h.n_unwires, 1);
	CHECK_UINT(h.pods.n_pods, MANY + 1);
	harness_done(&h);
}

/* Its address is of another range: it goes on as it is until its DEL, and is said once. */
TEST(another_agents_pod_is_left_alone)
{
	static struct host_veth ends[MANY];
	struct host_veth foreign = end_of(5000, 0x0a630002), nowhere = end_of(5001, 0);
	struct host_veth seen[] = { foreign, nowhere };
	struct harness h;

	start_with_many(&h, ends);
	found(&h, 2, seen);
	CHECK_SCREEN(harness_log_about(&h, "pod-500"));
	CHECK_UINT(h.pods.n_pods, MANY + 1);
	harness_clear(&h);
	found(&h, 2, seen);
	CHECK_STR(h.log, "");
	CHECK_UINT(h.n_forwards, 0);
	h.refuse_unwires = true;
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-5000").code, ANSWER_FAILED);
	CHECK_UINT(h.pods.n_pods, MANY + 1);
	h.refuse_unwires = false;
	harness_clear(&h);
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-5000").code, ANSWER_OK);
	CHECK_UINT(h.n_unwires, 1);
	CHECK_UINT(h.pods.n_pods, MANY);
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-5000").code, ANSWER_OK);
	CHECK_UINT(h.n_unwires, 1);
	harness_done(&h);
}

/* One host veth can be found again and again: nothing that is wanted changes. */
TEST(what_is_found_again_changes_nothing)
{
	static struct host_veth ends[MANY];
	struct harness h;

	start_with_many(&h, ends);
	for (int i = 0; i < 10; i++)
		found(&h, MANY, ends);
	CHECK_UINT(h.n_forwards, 0);
	CHECK_UINT(h.n_stores, 0);
	harness_done(&h);
}

static uint32_t start_alone_with_a_pod(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	harness_wait(h, 1000);
	REQUIRE(harness_request(h, REQUEST_ADD, "first").code == ANSWER_OK && h->n_answers == 1);
	harness_clear(h);
	return h->answer.pod.ip;
}

TEST(an_adopted_address_is_not_given)
{
	struct harness h;
	struct host_veth end = end_of(1, start_alone_with_a_pod(&h) + 1);

	found(&h, 1, &end);
	CHECK_UINT(harness_request(&h, REQUEST_ADD, "next").pod.ip, end.ip + 1);
	harness_done(&h);
}

/* Client 9999 asks for the pod "slow". Returns the event that ends the store of its record. */
static struct event add_slowly(struct harness *h)
{
	struct request request = {
		.type = REQUEST_ADD,
		.client = 9999,
		.pod = { .container_id = "slow", .ifname = "eth0", .number = 1 }
	};
	struct event event = { .type = EVENT_REQUEST, .now = h->now, .request = &request };
	const struct actions *actions = core_step(h->core, &event);

	REQUIRE(actions->n == 1 && actions->items[0].type == ACTION_STORE);
	return answer_to(h, &actions->items[0]);
}

TEST(an_add_whose_client_left_is_undone)
{
	struct inspect_pod pods[2];
	struct event stored;
	struct harness h;

	start_alone_with_a_pod(&h);
	stored = add_slowly(&h);
	harness_step(&h, (struct event){ .type = EVENT_REQUEST_GONE, .client = 9999 });
	harness_step(&h, stored);
	CHECK_UINT(h.n_unwires, h.n_wires);
	CHECK_UINT(core_inspect_pods(h.core, pods, 2), 1);
	harness_done(&h);
}

TEST(a_rewritten_log_keeps_a_pod_that_is_being_recorded)
{
	struct harness h;
	size_t n = 0;

	start_alone_with_a_pod(&h);
	h.refused_stores = ALL_STORES; /* after a failed store the log is rewritten */
	CHECK_INT(harness_request(&h, REQUEST_ADD, "refused").code, ANSWER_IO);
	h.refused_stores = 0;
	(void)add_slowly(&h);
	h.n_saved = 0;
	harness_wait(&h, POD_REWRITE_MS);
	for (size_t i = 0; i < h.n_saved; i++)
		n += h.saved[i].type == RECORD_ALLOC &&
		     strcmp(h.saved[i].pod.container_id, "slow") == 0;
	CHECK_UINT(n, 1);
	harness_done(&h);
}

/* The last page of a full /run may have room for a short record, but not for a new pod's. */
TEST(a_short_record_does_not_end_a_full_disk)
{
	struct harness h;

	start_alone_with_a_pod(&h);
	CHECK_INT(harness_request(&h, REQUEST_ADD, "leaving").code, ANSWER_OK);
	h.refused_stores = 1u << STORE_PODS;
	CHECK_INT(harness_request(&h, REQUEST_ADD, "refused").code, ANSWER_IO);
	h.refused_stores = 0;
	CHECK_INT(harness_request(&h, REQUEST_DEL, "leaving").code, ANSWER_OK);
	CHECK_INT(harness_request(&h, REQUEST_READY, "").code, ANSWER_IO);
	harness_wait(&h, POD_REWRITE_MS);
	CHECK_INT(harness_request(&h, REQUEST_READY, "").code, ANSWER_OK);
	harness_done(&h);
}
