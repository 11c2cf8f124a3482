/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One core that creates a cluster alone. Many cores, time, faults and the network
 * are the simulator's (test/sim).
 */
#include "core/core.h"

#include "lib/harness.h"

static void created(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	REQUIRE(core_inspect_epoch(h->core) == 2);
	REQUIRE(core_inspect_view(h->core)->version > 0);
}

/* Its next life is not told to create a cluster. */
static void crash(struct harness *h)
{
	h->settings.init = false;
	harness_restart(h);
}

TEST(creates_and_serves)
{
	struct harness h;
	struct answer first, again, other;

	created(&h);
	first = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	CHECK_UINT(h.n_answers, 1);
	CHECK_INT(first.code, ANSWER_OK);
	CHECK(prefix_has(h.settings.range, first.pod.ip));
	CHECK_STR(h.wire.alias, "pod-a/eth0");
	CHECK_UINT(h.wire.ip, first.pod.ip);
	CHECK_UINT(h.wire.mtu, 1450);
	CHECK(h.wire.overlay_ip != 0 && h.wire.overlay_ip != first.pod.ip);
	again = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	CHECK_INT(again.code, ANSWER_OK);
	CHECK_UINT(again.pod.ip, first.pod.ip);
	CHECK_UINT(h.n_wires, 1);
	other = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 2);
	CHECK_INT(other.code, ANSWER_DUPLICATE);
	other = harness_request_numbered(&h, REQUEST_ADD, "pod-b", 3);
	CHECK(other.code == ANSWER_OK && other.pod.ip != first.pod.ip);
	harness_done(&h);
}

TEST(del_frees_and_repeats)
{
	struct harness h;
	struct answer added, gone;

	created(&h);
	added = harness_request(&h, REQUEST_ADD, "pod-a");
	for (int i = 0; i < 3; i++) {
		gone = harness_request(&h, REQUEST_DEL, "pod-a");
		CHECK_UINT(h.n_answers, 1);
		CHECK_INT(gone.code, ANSWER_OK);
	}
	CHECK_UINT(h.n_unwires, 1);
	CHECK(harness_request(&h, REQUEST_ADD, "pod-a").pod.ip != added.pod.ip);
	harness_done(&h);
}

TEST(a_full_run_directory_refuses)
{
	struct harness h;
	struct answer refused, added;

	created(&h);
	h.refused_stores = 1 << STORE_PODS;
	refused = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	CHECK_INT(refused.code, ANSWER_IO);
	CHECK(strstr(refused.text, "no space left") != NULL);
	CHECK_UINT(h.n_wires, 0);
	h.refused_stores = 0;
	added = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	CHECK_INT(added.code, ANSWER_OK);
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	harness_done(&h);
}

TEST(what_the_kernel_refuses_is_undone)
{
	struct harness h;
	struct answer refused;
	struct inspect_pod pods[4];

	created(&h);
	h.refuse_wires = true;
	refused = harness_request(&h, REQUEST_ADD, "pod-a");
	CHECK_INT(refused.code, ANSWER_FAILED);
	CHECK(strstr(refused.text, "eth0 exists") != NULL);
	CHECK_UINT(core_inspect_pods(h.core, pods, 4), 0);
	harness_done(&h);
}

/* Its disk knows the cluster with this range and these blocks. */
static void dies_of(struct prefix range, uint8_t block_len)
{
	struct harness h;
	struct record record = {
		.type = RECORD_NODE,
		.node = { .cluster = { { 0xc1 } }, .range = range, .block_len = block_len }
	};

	harness_init_alone(&h);
	harness_step(&h, (struct event){ .type = EVENT_SAVED, .saved = &record });
	harness_start(&h);
	CHECK(h.died);
	CHECK_SCREEN(harness_log_about(&h, "dies: "));
	harness_done(&h);
}

TEST(what_the_disk_knows_wins)
{
	dies_of((struct prefix){ 0x0a280000, 13 }, 26);
	dies_of((struct prefix){ 0x0a200000, 20 }, 25);
}

/* kill -9: the next life reads the same records, in the same boot, and needs nobody. */
TEST(goes_on_after_a_crash)
{
	struct harness h;
	struct answer added, again;

	created(&h);
	added = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	crash(&h);
	again = harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	CHECK_INT(again.code, ANSWER_OK);
	CHECK_UINT(again.pod.ip, added.pod.ip);
	CHECK(h.wire.replace);
	again = harness_request(&h, REQUEST_ADD, "pod-b");
	CHECK(again.code == ANSWER_OK && again.pod.ip != added.pod.ip);
	harness_done(&h);
}

/* The request of the crashed life comes again and the kernel refuses: what that life had made must
 * go too. */
TEST(a_failed_repeat_leaves_nothing)
{
	struct harness h;

	created(&h);
	(void)harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1);
	crash(&h);
	h.refuse_wires = true;
	CHECK_INT(harness_request_numbered(&h, REQUEST_ADD, "pod-a", 1).code, ANSWER_FAILED);
	CHECK_UINT(h.n_unwires, 1);
	harness_done(&h);
}

/* The same records in another boot: an ADD waits until the neighbours have had time to answer. */
TEST(a_reboot_asks_first)
{
	struct harness h;

	created(&h);
	h.settings.boot = boot_of(77);
	crash(&h);
	CHECK_UINT(core_inspect_epoch(h.core), 0);
	harness_request(&h, REQUEST_ADD, "pod-b");
	CHECK_UINT(h.n_answers, 0);
	harness_wait(&h, 9999);
	CHECK_UINT(h.n_answers, 0);
	harness_wait(&h, 1);
	CHECK_UINT(h.n_answers, 1);
	CHECK_INT(h.answer.code, ANSWER_OK);
	harness_done(&h);
}

static void underlay(struct harness *h, bool have)
{
	struct underlay underlay = { .have = have,
				     .ip = ip_from4(0xc0000200 + SELF),
				     .ifindex = 2,
				     .dev = "eth0",
				     .mtu = 1500,
				     .text = "eth0 has no address" };

	harness_step(h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* Its row says where it listens: with half an endpoint no other node could take the ledger. */
TEST(a_creator_waits_for_an_address)
{
	struct harness h;

	harness_init_alone(&h);
	h.no_address = true;
	harness_start(&h);
	harness_wait(&h, 5000);
	CHECK_UINT(core_inspect_epoch(h.core), 0);
	underlay(&h, true);
	harness_wait(&h, 1000);
	CHECK_UINT(core_inspect_epoch(h.core), 2);
	harness_done(&h);
}

/* Status and probes say what an ADD would meet. */
static void ready_is_what_an_add_meets(struct harness *h, bool ready, const char *why)
{
	const Weft__Local__Status *status = harness_status(h);
	struct answer add;
	static uint64_t number = 1000;
	char id[16];

	CHECK_UINT(h->n_answers, 1);
	CHECK((status->state == AGENT_IS_READY) == ready);
	snprintf(id, sizeof(id), "pod-%u", (unsigned)++number);
	add = harness_request_numbered(h, REQUEST_ADD, id, number);
	CHECK_UINT(h->n_answers, 1);
	CHECK_INT(add.code == ANSWER_OK, ready);
	CHECK(strstr(add.text, why) != NULL);
}

TEST(no_pod_before_the_first_underlay)
{
	struct harness h;

	harness_init_alone(&h);
	h.no_address = true;
	harness_start(&h);
	underlay(&h, false);
	ready_is_what_an_add_meets(&h, false, "eth0 has no address");
	harness_done(&h);
}

/* The node is not ready, so that a scheduler avoids it. Docker does not ask, and never retries. */
TEST(pods_start_while_the_underlay_is_away)
{
	struct harness h;

	created(&h);
	underlay(&h, false);
	CHECK_INT(harness_request(&h, REQUEST_READY, "").code, ANSWER_TRY_LATER);
	CHECK_INT(harness_status(&h)->verdict->code, FAULT_NO_UNDERLAY);
	CHECK_INT(harness_request(&h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	CHECK_UINT(h.wire.mtu, 1450);
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	underlay(&h, true);
	ready_is_what_an_add_meets(&h, true, "");
	harness_done(&h);
}

TEST(no_pod_without_its_record)
{
	struct harness h;

	created(&h);
	ready_is_what_an_add_meets(&h, true, "");
	h.refused_stores = 1 << STORE_PODS;
	CHECK_INT(harness_request(&h, REQUEST_ADD, "pod-x").code, ANSWER_IO);
	ready_is_what_an_add_meets(&h, false, "no space left");
	harness_done(&h);
}

/* Asking again and again for what is not there would make a version of the ledger each time. */
TEST(a_full_range_is_asked_once)
{
	struct harness h;
	uint64_t version;

	harness_init_alone(&h);
	h.settings.range.len = 24;
	h.settings.first_blocks = 16;
	harness_start(&h);
	harness_wait(&h, 20000);
	CHECK_UINT(core_inspect_view(h.core)->config.range.len, 24);
	version = core_inspect_view(h.core)->version;
	harness_wait(&h, 60000);
	CHECK_UINT(core_inspect_view(h.core)->version, version);
	CHECK_INT(harness_request(&h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	harness_done(&h);
}
