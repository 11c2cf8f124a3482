/* SPDX-License-Identifier: Apache-2.0 */
/* When an agent stops trusting its blocks, and what becomes of their pods (protocol.md 3.5). */
#include "core/ipam/private.h"
#include "core/ledger/private.h"
#include "lib/cluster.h"

static uint32_t ready_with_pod(struct cluster *cluster)
{
	uint32_t block = cluster_init_ready(cluster);

	CHECK_INT(harness_request(&cluster->harness, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	return block;
}

/* Network policy then forgets the pod: the next owner of its address must not get its rights. */
static bool is_isolated(const struct harness *h)
{
	struct filter_pod pod;

	REQUIRE(h->pods.n_pods == 1);
	CHECK(!h->pods.pods[0].isolated ||
	      !h->filter.pod(h->filter.state, h->pods.pods[0].host_if, &pod));
	return h->pods.pods[0].isolated;
}

static void restart_after(struct harness *h, int64_t ms)
{
	h->now = instant_add_ms(h->now, ms);
	harness_restart(h);
}

TEST(continuity_needs_a_checkpoint_younger_than_eight_minutes)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block = cluster_init_ready(&cluster);

	harness_wait(h, 600000);
	restart_after(h, 479000);
	CHECK_UINT(own_block(h), block);
	for (int life = 0; life < 2; life++) {
		restart_after(h, life ? 0 : 480000);
		CHECK_UINT(own_block(h), UINT32_MAX);
	}
	harness_done(h);
}

TEST(a_restart_does_not_lift_the_isolation)
{
	for (int stopped = 0; stopped < 2; stopped++) {
		struct cluster cluster;
		struct harness *h = &cluster.harness;

		ready_with_pod(&cluster);
		forget_node(&h->ledger, SELF);
		restart_after(h, stopped ? 480000 : 0);
		cluster_connect_leader(&cluster);
		CHECK(is_isolated(h));
		harness_restart(h);
		CHECK(is_isolated(h));
		harness_done(h);
	}
}

TEST(the_node_address_goes_with_its_block)
{
	for (int stopped = 0; stopped < 2; stopped++) {
		struct cluster cluster;
		struct harness *h = &cluster.harness;

		cluster_init_ready(&cluster);
		forget_node(&h->ledger, SELF);
		restart_after(h, stopped ? 480000 : 0);
		CHECK(!h->forward.overlay_ip_lost);
		cluster_connect_leader(&cluster);
		CHECK(h->forward.overlay_ip_lost);
		cluster_apply_command(&cluster);
		CHECK(h->forward.overlay_ip_lost);
		cluster_apply_command(&cluster);
		CHECK(h->forward.overlay_ip && !h->forward.overlay_ip_lost);
		harness_done(h);
	}
}

TEST(a_view_from_before_the_grant_isolates_nothing)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct ledger before;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	before = (struct ledger){ 0 };
	ledger_copy(&before, &h->ledger);
	cluster_apply_command(&cluster);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	for (size_t i = 0; i < h->n_saved; i++) /* as if /run were lost */
		if (h->saved[i].type == RECORD_VIEW)
			h->saved[i].view_version = 0;
	h->settings.boot = boot_of(77);
	harness_restart(h);
	ledger_done(&h->ledger);
	h->ledger = before;
	cluster_connect_leader(&cluster);
	REQUIRE(core_inspect_view(h->core)->version == before.version);
	CHECK(!is_isolated(h));
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_UNKNOWN);
	harness_done(h);
}

TEST(an_interface_that_was_left_alone_is_isolated_and_held)
{
	struct host_veth end = { .host_if = "other", .container_id = "old", .ifname = "eth0" };
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block = cluster_init_ready(&cluster);

	end.ip = h->settings.range.ip + block * BLOCK_SIZE + 9;
	harness_step(h, (struct event){ .type = EVENT_HOST_VETHS,
					.host_veths = { .n = 1, .ends = &end } });
	CHECK(!is_isolated(h));
	forget_node(&h->ledger, SELF);
	cluster_send_ledger(&cluster);
	CHECK(is_isolated(h));
	cluster_apply_command(&cluster);
	CHECK(!is_isolated(h));
	harness_done(h);
}

TEST(a_waiting_leave_does_not_wake_a_stopping_agent)
{
	struct request request = { .type = REQUEST_LEAVE, .client = 1 };
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	REQUIRE(cluster_last_command(&cluster).op == COMMAND_LEAVE);
	h->now = instant_add_ms(h->now, SESSION_LEAVE_WAIT_MS);
	harness_step(h, (struct event){ .type = EVENT_STOP });
	CHECK(instant_after(core_deadline(h->core), h->now));
	harness_done(h);
}

/* The store has lost our last `n_lost` commands, and has gone on. */
static void lose_commands(size_t n_lost)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct ledger before;
	uint32_t block;

	cluster_init(&cluster);
	before = (struct ledger){ 0 };
	for (size_t left = 2; left > 0; left--) {
		if (left == n_lost)
			ledger_copy(&before, &h->ledger);
		cluster_apply_command(&cluster);
	}
	block = own_block(h);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	ledger_done(&h->ledger);
	h->ledger = before;
	for (unsigned number = 6; number <= 8; number++)
		must_apply(&h->ledger, attach_of(number, harness_hello(h, number).name));
	harness_restart(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(own_block(h), UINT32_MAX);
	REQUIRE(cluster_last_command(&cluster).op == COMMAND_ATTACH);
	cluster_apply_command(&cluster);
	CHECK_UINT(own_block(h), block);
	CHECK(!is_isolated(h));
	harness_done(h);
}

TEST(a_lost_grant_or_row_comes_back_with_holds)
{
	lose_commands(1);
	lose_commands(2);
}

TEST(a_command_that_we_never_sent_raises_our_number)
{
	struct cluster cluster;
	struct command command;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	command = cluster_last_command(&cluster);
	cluster_apply_command(&cluster);
	command.seq++;
	must_apply(&cluster.harness.ledger, command);
	cluster_send_ledger(&cluster);
	(void)harness_request(&cluster.harness, REQUEST_LEAVE, "");
	CHECK_UINT(cluster_last_command(&cluster).seq, command.seq + 1);
	harness_done(&cluster.harness);
}

TEST(a_full_disk_does_not_keep_a_lost_block_serving)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block = cluster_init_ready(&cluster);

	h->refused_stores = 1 << STORE_NODE;
	h->settings.first_blocks = 2;
	harness_restart(h);
	cluster_connect_leader(&cluster);
	REQUIRE(harness_logged(h, "no space left") && own_block(h) == block);
	forget_node(&h->ledger, SELF);
	cluster_send_ledger(&cluster);
	CHECK_UINT(own_block(h), UINT32_MAX);
	harness_done(h);
}

static struct record_node *last_node_record(struct harness *h)
{
	size_t at = h->n_saved;

	while (h->saved[--at].type != RECORD_NODE)
		REQUIRE(at > 0);
	return &h->saved[at].node;
}

TEST(an_older_node_log_isolates_no_pod_of_ours)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block = ready_with_pod(&cluster);

	last_node_record(h)->confirmed_in--;
	last_node_record(h)->blocks[0] ^= 1;
	harness_restart(h);
	CHECK(!is_isolated(h));
	CHECK_UINT(own_block(h), block);
	harness_done(h);
}

TEST(a_pod_in_a_lost_block_fails_check)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	ready_with_pod(&cluster);
	CHECK_INT(harness_request(h, REQUEST_CHECK, "pod-a").code, ANSWER_OK);
	CHECK_INT(harness_request(h, REQUEST_CHECK, "pod-b").code, ANSWER_FAILED);
	forget_node(&h->ledger, SELF);
	cluster_send_ledger(&cluster);
	CHECK_SCREEN(harness_request(h, REQUEST_CHECK, "pod-a").text);
	harness_done(h);
}
