/* SPDX-License-Identifier: Apache-2.0 */
/* Many pods at once, seen through the door of a core that is number 5. */
#include "core/pod/pod.h"

#include "core/ipam/ipam.h"
#include "doors.h"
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
static void start_with(struct door *door, struct host_veth *ends, size_t n_found)
{
	struct start start = { .settings = &door->settings,
			       .host_veths = { .n = n_found, .ends = ends } };

	door_init(door);
	for (unsigned i = 0; i < MANY; i++) {
		struct record record = { .type = RECORD_ALLOC };

		ends[i] = end_of(i, 0x0a200002 + i);
		memcpy(record.pod.container_id, ends[i].container_id,
		       sizeof(record.pod.container_id));
		memcpy(record.pod.ifname, ends[i].ifname, sizeof(record.pod.ifname));
		record.pod.ip = ends[i].ip;
		door_step(door, (struct event){ .type = EVENT_SAVED, .saved = &record });
	}
	door_step(door, (struct event){ .type = EVENT_START, .start = &start });
	CHECK_UINT(door->pods.n_pods, MANY);
}

static void start_with_many(struct door *door, struct host_veth *ends)
{
	start_with(door, ends, MANY);
	door_forget(door);
}

static void found(struct door *door, size_t n, const struct host_veth *ends)
{
	door_step(door, (struct event){ .type = EVENT_HOST_VETHS,
					.host_veths = { .n = n, .ends = ends } });
}

/* As when the runtime's directory of namespaces was emptied: no list of pods is made */
TEST(a_thousand_pods_vanish_at_once)
{
	static struct host_veth ends[MANY];
	struct inspect_pod left;
	struct door door;

	start_with_many(&door, ends);
	found(&door, 0, NULL);
	door_wait(&door, POD_NO_VETH_MS - 1);
	CHECK_UINT(door.n_unwires, 0); /* their DEL may yet come */
	CHECK_UINT(door.n_forwards, 0);
	door_wait(&door, 1);
	CHECK_UINT(door.n_unwires, MANY);
	CHECK_UINT(door.n_forwards, 0);
	CHECK_UINT(door.pods.n_pods, 0);
	CHECK_UINT(core_inspect_pods(door.core, &left, 1), 0);
	door_done(&door);
}

/* Detached while no agent ran. */
TEST(what_went_before_the_start_is_freed_soon)
{
	static struct host_veth ends[MANY];
	struct inspect_pod left[MANY];
	struct door door;

	start_with(&door, ends, MANY - 10);
	door_forget(&door);
	door_wait(&door, POD_NO_VETH_EARLIER_MS);
	CHECK_UINT(door.n_unwires, 10);
	CHECK_UINT(core_inspect_pods(door.core, left, MANY), MANY - 10);
	CHECK(door_said(&door, "ipalloc: 10.32.4.77 of pod-1099 freed"));
	door_done(&door);
}

/* A minute later most are there again: only the others are given up. */
TEST(who_comes_back_stays)
{
	static struct host_veth ends[MANY];
	struct door door;

	start_with_many(&door, ends);
	found(&door, 0, NULL);
	door_wait(&door, 60000);
	found(&door, MANY - 10, ends);
	door_wait(&door, POD_NO_VETH_MS);
	CHECK_UINT(door.n_unwires, 10);
	CHECK_UINT(door.pods.n_pods, MANY - 10);
	door_done(&door);
}

/* Both what exists and what is recorded are true. */
TEST(host_ends_are_held_against_records)
{
	static struct host_veth ends[MANY];
	struct host_veth seen[4];
	struct door door;

	start_with_many(&door, ends);
	memcpy(seen, ends, 2 * sizeof(seen[0]));
	seen[0].container_id[0] = '\0';     /* its alias was lost: it is ours by its name */
	seen[2] = end_of(5000, 0x0a200800); /* no record, and it says whose it is */
	seen[3] = end_of(5001, 0x0a200801);
	seen[3].container_id[0] = '\0'; /* no record, and it does not */
	found(&door, 4, seen);
	CHECK(door_said(&door, "pod pod-5000 on"));
	CHECK(door_said(&door, "has 10.32.8.0 but no record -> adopted"));
	CHECK(door_said(&door, "has no record and no alias that names its pod -> removed"));
	CHECK_UINT(door.n_unwires, 1);
	CHECK_UINT(door.pods.n_pods, MANY + 1);
	door_done(&door);
}

/* Its address is of another range: it goes on as it is until its DEL, and is said once. */
TEST(who_is_another_agents_is_left)
{
	static struct host_veth ends[MANY];
	struct host_veth foreign = end_of(5000, 0x0a630002), nowhere = end_of(5001, 0);
	struct host_veth seen[] = { foreign, nowhere };
	struct door door;

	start_with_many(&door, ends);
	found(&door, 2, seen);
	CHECK(door_said(&door, "of container pod-5000 (10.99.0.2) belongs to another range"));
	CHECK(door_said(&door, "of container pod-5001 (no address) belongs to another range"));
	CHECK_UINT(door.pods.n_pods, MANY + 1);
	door_forget(&door);
	found(&door, 2, seen);
	CHECK_STR(door.said, "");
	CHECK_UINT(door.n_forwards, 0);
	door.refuse_unwires = true;
	CHECK_INT(door_ask(&door, REQUEST_DEL, "pod-5000").code, ANSWER_FAILED);
	CHECK_UINT(door.pods.n_pods, MANY + 1);
	door.refuse_unwires = false;
	door_forget(&door);
	CHECK_INT(door_ask(&door, REQUEST_DEL, "pod-5000").code, ANSWER_OK);
	CHECK_UINT(door.n_unwires, 1);
	CHECK_UINT(door.pods.n_pods, MANY);
	CHECK_INT(door_ask(&door, REQUEST_DEL, "pod-5000").code, ANSWER_OK);
	CHECK_UINT(door.n_unwires, 1);
	door_done(&door);
}

/* One host veth can be found again and again: nothing that is wanted changes. */
TEST(what_is_found_again_changes_nothing)
{
	static struct host_veth ends[MANY];
	struct door door;

	start_with_many(&door, ends);
	for (int i = 0; i < 10; i++)
		found(&door, MANY, ends);
	CHECK_UINT(door.n_forwards, 0);
	CHECK_UINT(door.n_stores, 0);
	door_done(&door);
}

static uint32_t start_alone_with_a_pod(struct door *door)
{
	door_init_alone(door);
	door_start(door);
	door_wait(door, 1000);
	REQUIRE(door_ask(door, REQUEST_ADD, "first").code == ANSWER_OK && door->n_answers == 1);
	door_forget(door);
	return door->answer.ip;
}

TEST(an_adopted_address_is_not_given)
{
	struct door door;
	struct host_veth end = end_of(1, start_alone_with_a_pod(&door) + 1);

	found(&door, 1, &end);
	CHECK_UINT(door_ask(&door, REQUEST_ADD, "next").ip, end.ip + 1);
	door_done(&door);
}

/* Client 9999 asks for the pod "slow". Returns the event that ends the store of its record. */
static struct event add_slowly(struct door *door)
{
	struct request request = {
		.type = REQUEST_ADD,
		.client = 9999,
		.pod = { .container_id = "slow", .ifname = "eth0", .number = 1 }
	};
	struct event event = { .type = EVENT_REQUEST, .now = door->now, .request = &request };
	const struct actions *actions = core_step(door->core, &event);

	REQUIRE(actions->n == 1 && actions->items[0].type == ACTION_STORE);
	return door_answer(door, &actions->items[0]);
}

TEST(an_add_whose_client_left_is_undone)
{
	struct inspect_pod pods[2];
	struct event stored;
	struct door door;

	start_alone_with_a_pod(&door);
	stored = add_slowly(&door);
	door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = 9999 });
	door_step(&door, stored);
	CHECK_UINT(door.n_unwires, door.n_wires);
	CHECK_UINT(core_inspect_pods(door.core, pods, 2), 1);
	door_done(&door);
}

TEST(a_rewritten_log_keeps_a_pod_that_is_being_recorded)
{
	struct door door;
	size_t n = 0;

	start_alone_with_a_pod(&door);
	door.refused_stores = DOOR_ALL_STORES; /* after a failed store the log is rewritten */
	CHECK_INT(door_ask(&door, REQUEST_ADD, "refused").code, ANSWER_IO);
	door.refused_stores = 0;
	(void)add_slowly(&door);
	door.n_saved = 0;
	door_wait(&door, POD_REWRITE_MS);
	for (size_t i = 0; i < door.n_saved; i++)
		n += door.saved[i].type == RECORD_ALLOC &&
		     strcmp(door.saved[i].pod.container_id, "slow") == 0;
	CHECK_UINT(n, 1);
	door_done(&door);
}
