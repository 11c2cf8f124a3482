/* SPDX-License-Identifier: Apache-2.0 */
/* When an agent stops trusting its blocks, and what becomes of their pods (protocol.md 3.5). */
#include "core/ipam/private.h"
#include "core/ledger/private.h"
#include "sessions.h"

static uint32_t ready_with_pod(struct cluster *cluster)
{
	uint32_t block = ready(cluster);

	CHECK_INT(door_ask(&cluster->door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	return block;
}

/* Network policy then forgets the pod: the next owner of its address must not get its rights. */
static bool is_isolated(const struct door *door)
{
	struct filter_pod pod;

	REQUIRE(door->pods.n_pods == 1);
	CHECK(!door->pods.pods[0].isolated ||
	      !door->filter.pod(door->filter.state, door->pods.pods[0].host_if, &pod));
	return door->pods.pods[0].isolated;
}

static void restart_after(struct door *door, int64_t ms)
{
	door->now = instant_add_ms(door->now, ms);
	door_again(door);
}

TEST(continuity_needs_a_mark_younger_than_eight_minutes)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block = ready(&cluster);

	door_wait(door, 600000);
	restart_after(door, 479000);
	CHECK_UINT(own_block(door), block);
	for (int life = 0; life < 2; life++) {
		restart_after(door, life ? 0 : 480000);
		CHECK_UINT(own_block(door), UINT32_MAX);
	}
	door_done(door);
}

TEST(a_restart_does_not_lift_the_isolation)
{
	for (int stopped = 0; stopped < 2; stopped++) {
		struct cluster cluster;
		struct door *door = &cluster.door;

		ready_with_pod(&cluster);
		forget_node(&door->ledger, DOOR_SELF);
		restart_after(door, stopped ? 480000 : 0);
		meet_leader(&cluster);
		CHECK(is_isolated(door));
		door_again(door);
		CHECK(is_isolated(door));
		door_done(door);
	}
}

TEST(the_node_address_goes_with_its_block)
{
	for (int stopped = 0; stopped < 2; stopped++) {
		struct cluster cluster;
		struct door *door = &cluster.door;

		ready(&cluster);
		forget_node(&door->ledger, DOOR_SELF);
		restart_after(door, stopped ? 480000 : 0);
		CHECK(!door->forward.node_ip_lost);
		meet_leader(&cluster);
		CHECK(door->forward.node_ip_lost);
		carry_out(&cluster);
		CHECK(door->forward.node_ip_lost);
		carry_out(&cluster);
		CHECK(door->forward.node_ip && !door->forward.node_ip_lost);
		door_done(door);
	}
}

TEST(a_view_from_before_the_grant_isolates_nothing)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct ledger before;

	cluster_init(&cluster);
	carry_out(&cluster);
	before = (struct ledger){ 0 };
	ledger_copy(&before, &door->ledger);
	carry_out(&cluster);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	for (size_t i = 0; i < door->n_saved; i++) /* as if /run were lost */
		if (door->saved[i].type == RECORD_VIEW)
			door->saved[i].view_version = 0;
	door->settings.boot = boot_of(77);
	door_again(door);
	ledger_done(&door->ledger);
	door->ledger = before;
	meet_leader(&cluster);
	REQUIRE(core_inspect_view(door->core)->version == before.version);
	CHECK(!is_isolated(door));
	CHECK_INT(commanded(&cluster).op, COMMAND_UNKNOWN);
	door_done(door);
}

TEST(an_interface_that_was_left_alone_is_isolated_and_held)
{
	struct host_veth end = { .host_if = "other", .container_id = "old", .ifname = "eth0" };
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block = ready(&cluster);

	end.ip = door->settings.range.ip + block * BLOCK_SIZE + 9;
	door_step(door, (struct event){ .type = EVENT_HOST_VETHS,
					.host_veths = { .n = 1, .ends = &end } });
	CHECK(!is_isolated(door));
	forget_node(&door->ledger, DOOR_SELF);
	show(&cluster);
	CHECK(is_isolated(door));
	carry_out(&cluster);
	CHECK(!is_isolated(door));
	door_done(door);
}

TEST(a_waiting_leave_does_not_wake_a_stopping_agent)
{
	struct request request = { .type = REQUEST_LEAVE, .client = 1 };
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	REQUIRE(commanded(&cluster).op == COMMAND_LEAVE);
	door->now = instant_add_ms(door->now, SESSION_LEAVE_WAIT_MS);
	door_step(door, (struct event){ .type = EVENT_STOP });
	CHECK(instant_after(core_deadline(door->core), door->now));
	door_done(door);
}

/* The store has lost our last `n_lost` commands, and has gone on. */
static void lose_commands(size_t n_lost)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct ledger before;
	uint32_t block;

	cluster_init(&cluster);
	before = (struct ledger){ 0 };
	for (size_t left = 2; left > 0; left--) {
		if (left == n_lost)
			ledger_copy(&before, &door->ledger);
		carry_out(&cluster);
	}
	block = own_block(door);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	ledger_done(&door->ledger);
	door->ledger = before;
	for (unsigned number = 6; number <= 8; number++)
		must(&door->ledger, attach_of(number, door_hello_of(door, number).name));
	door_again(door);
	meet_leader(&cluster);
	CHECK_UINT(own_block(door), UINT32_MAX);
	REQUIRE(commanded(&cluster).op == COMMAND_ATTACH);
	carry_out(&cluster);
	CHECK_UINT(own_block(door), block);
	CHECK(!is_isolated(door));
	door_done(door);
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
	carry_out(&cluster);
	command = commanded(&cluster);
	carry_out(&cluster);
	command.seq++;
	must(&cluster.door.ledger, command);
	show(&cluster);
	(void)door_ask(&cluster.door, REQUEST_LEAVE, "");
	CHECK_UINT(commanded(&cluster).seq, command.seq + 1);
	door_done(&cluster.door);
}

TEST(a_full_disk_does_not_keep_a_lost_block_serving)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block = ready(&cluster);

	door->refused_stores = 1 << STORE_NODE;
	door->settings.first_blocks = 2;
	door_again(door);
	meet_leader(&cluster);
	REQUIRE(door_said(door, "no space left") && own_block(door) == block);
	forget_node(&door->ledger, DOOR_SELF);
	show(&cluster);
	CHECK_UINT(own_block(door), UINT32_MAX);
	door_done(door);
}

static struct record_node *last_node_record(struct door *door)
{
	size_t at = door->n_saved;

	while (door->saved[--at].type != RECORD_NODE)
		REQUIRE(at > 0);
	return &door->saved[at].node;
}

TEST(an_older_node_log_isolates_no_pod_of_ours)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block = ready_with_pod(&cluster);

	last_node_record(door)->confirmed_in--;
	last_node_record(door)->blocks[0] ^= 1;
	door_again(door);
	CHECK(!is_isolated(door));
	CHECK_UINT(own_block(door), block);
	door_done(door);
}

TEST(a_pod_in_a_lost_block_fails_check)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready_with_pod(&cluster);
	CHECK_INT(door_ask(door, REQUEST_CHECK, "pod-a").code, ANSWER_OK);
	CHECK_INT(door_ask(door, REQUEST_CHECK, "pod-b").code, ANSWER_FAILED);
	forget_node(&door->ledger, DOOR_SELF);
	show(&cluster);
	CHECK(strstr(door_ask(door, REQUEST_CHECK, "pod-a").text, "lost the block") != NULL);
	door_done(door);
}
