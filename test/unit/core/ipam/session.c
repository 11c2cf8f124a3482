/* SPDX-License-Identifier: Apache-2.0 */
/* Our right to command, from ATTACH to LEAVE, seen through the door of a core that is number 5. The
 * leader is number 1, played here: it applies what it is sent and shows the ledger. */
#include "core/ipam/ipam.h"

#include "core/api/status.h"
#include "sessions.h"
#include "weft/host_veth.h"

enum {
	FIRST_EPOCH = 3, /* after the creation and the ATTACH of the leader */
	RETRY_MS = 5000,
	HUNGRY_PODS = 58, /* of a block: so few are left then that one more is asked for */
};

static void reply(struct cluster *cluster, struct command command, enum outcome outcome,
		  const char *text)
{
	struct message message = { .type = MESSAGE_REPLY,
				   .reply = { .outcome = outcome, .retry_ms = RETRY_MS } };

	message.reply.seq = command.seq;
	snprintf(message.reply.text, sizeof(message.reply.text), "%s", text);
	if (outcome == OUTCOME_REDIRECT) {
		message.reply.has_redirect = true;
		message.reply.redirect = uid_of(3);
	}
	door_hear(&cluster->door, cluster->leader, &message);
}

TEST(blocks_come_by_what_the_view_shows)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct command command;

	cluster_init(&cluster);
	command = commanded(&cluster);
	CHECK_INT(command.op, COMMAND_ATTACH);
	CHECK_STR(command.attach.name, "node-5");
	CHECK_UINT(core_inspect_epoch(door->core), 0);
	carry_out(&cluster);
	CHECK_UINT(core_inspect_epoch(door->core), FIRST_EPOCH);
	command = commanded(&cluster);
	CHECK_INT(command.op, COMMAND_ACQUIRE);
	CHECK_UINT(command.seq, 2);
	/* A reply confirms nothing: an ADD still waits. */
	reply(&cluster, command, OUTCOME_OK, "");
	(void)door_ask(door, REQUEST_ADD, "pod-a");
	CHECK_UINT(door->n_answers, 0);
	CHECK_UINT(own_block(door), UINT32_MAX);
	carry_out(&cluster);
	CHECK(own_block(door) != UINT32_MAX);
	CHECK_UINT(door->n_answers, 1);
	CHECK_INT(door->answer.code, ANSWER_OK);
	door_done(door);
}

TEST(a_command_is_said_again_until_it_shows)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_init(&cluster);
	carry_out(&cluster);
	door_wait(door, 2500);
	/* A version in which somebody else did something does not show it. */
	must(&door->ledger, attach_of(9, "node-9"));
	show(&cluster);
	door_wait(door, 1500);
	CHECK(door_count_sent(door, MESSAGE_COMMAND) >= 3);
	for (size_t i = 0; i < door->n_sent; i++)
		if (door->sent[i].message.type == MESSAGE_COMMAND) {
			CHECK_INT(door->sent[i].message.command.op, COMMAND_ACQUIRE);
			CHECK_UINT(door->sent[i].message.command.seq, 2);
		}
	carry_out(&cluster);
	door_wait(door, 8000);
	show(&cluster);
	door_wait(door, 3000);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	CHECK_UINT(owned_by(&door->ledger, DOOR_SELF), 1);
	door_done(door);
}

TEST(nothing_leaves_before_it_is_durable)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_create(&cluster);
	door->refused_stores = DOOR_ALL_STORES;
	door_start(door);
	meet_leader(&cluster);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	CHECK(door_said(door, "no space left -> no new blocks until it can be written"));
	door->refused_stores = 0;
	door_wait(door, 6000);
	CHECK_INT(commanded(&cluster).op, COMMAND_ATTACH);
	door->refused_stores = DOOR_ALL_STORES;
	carry_out(&cluster);
	CHECK_UINT(core_inspect_epoch(door->core), FIRST_EPOCH);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	door->refused_stores = 0;
	door_wait(door, 6000);
	CHECK_INT(commanded(&cluster).op, COMMAND_ACQUIRE);
	/* A grant serves at once: to forget it is safe. */
	door->refused_stores = DOOR_ALL_STORES;
	carry_out(&cluster);
	CHECK(own_block(door) != UINT32_MAX);
	door_done(door);
}

static void ask_for_many(struct door *door, enum request_type type)
{
	char id[20];

	for (unsigned i = 0; i < HUNGRY_PODS; i++) {
		snprintf(id, sizeof(id), "pod-%u", i);
		CHECK_INT(door_ask(door, type, id).code, ANSWER_OK);
	}
}

TEST(a_refusal_is_for_the_pod_that_waits)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct answer answer;

	cluster_init(&cluster);
	reply(&cluster, commanded(&cluster), OUTCOME_DENIED,
	      "the name node-5 is in use by the node at 192.0.2.77");
	answer = door_ask(door, REQUEST_ADD, "pod-a");
	CHECK_UINT(door->n_answers, 1);
	CHECK_INT(answer.code, ANSWER_TRY_LATER);
	CHECK(strstr(answer.text, "the name node-5 is in use by the node at 192.0.2.77") != NULL);
	door_forget(door);
	door_wait(door, RETRY_MS - 100);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	door_wait(door, 200);
	CHECK_INT(commanded(&cluster).op, COMMAND_ATTACH);
	door_done(door);
}

TEST(a_command_goes_where_it_is_sent_on)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct command command;
	uint32_t other;

	cluster_init(&cluster);
	command = commanded(&cluster);
	other = door_accept(door, door_hello_of(door, 3));
	reply(&cluster, command, OUTCOME_REDIRECT, "another node is the leader");
	CHECK(door_sent(door, other, MESSAGE_COMMAND) == NULL);
	door_wait(door, 500);
	REQUIRE(door_sent(door, other, MESSAGE_COMMAND) != NULL);
	CHECK_INT(door_sent(door, other, MESSAGE_COMMAND)->message.command.op, COMMAND_ATTACH);
	/* Replies of anybody who was not asked are nobody's business. */
	door_forget(door);
	reply(&cluster, command, OUTCOME_DENIED, "says an old leader");
	CHECK(!door_said(door, "says an old leader"));
	door_done(door);
}

TEST(the_same_boot_goes_on_and_asks_nobody)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block;

	block = ready(&cluster);
	door_again(door);
	CHECK_UINT(own_block(door), block);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	meet_leader(&cluster);
	door_wait(door, 3000);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	door_done(door);
}

/* Killed with a command under way: the next life does not know whether it acted, and never uses its
 * number again. */
TEST(a_command_of_the_last_life_is_not_said_again)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_init(&cluster);
	carry_out(&cluster);
	CHECK_UINT(commanded(&cluster).seq, 2);
	door_again(door);
	meet_leader(&cluster);
	CHECK_UINT(own_block(door), UINT32_MAX);
	CHECK_INT(commanded(&cluster).op, COMMAND_ACQUIRE);
	CHECK_UINT(commanded(&cluster).seq, 3);
	carry_out(&cluster);
	CHECK(own_block(door) != UINT32_MAX);
	door_done(door);
}

/* Killed a moment earlier, when node.log had the number and the token had not. */
TEST(a_token_behind_the_disk_is_ignored)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_init(&cluster);
	carry_out(&cluster);
	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type == RECORD_TOKEN)
			door->saved[i].token.node.seq = 1;
	door_again(door);
	meet_leader(&cluster);
	CHECK_UINT(commanded(&cluster).seq, 3);
	door_done(door);
}

static uint32_t addresses_quarantined(struct door *door)
{
	return door_ask(door, REQUEST_STATUS, "").status->addresses_quarantined;
}

TEST(an_address_rests_once_however_often_the_agent_starts)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	CHECK_INT(door_ask(door, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	door_wait(door, QUARANTINE_MS / 2);
	door_again(door);
	CHECK_UINT(addresses_quarantined(door), 1);
	door_wait(door, QUARANTINE_MS / 2);
	CHECK_UINT(addresses_quarantined(door), 0);
	door_again(door);
	CHECK_UINT(addresses_quarantined(door), 0);
	door_done(door);
}

/* A quarantined address is remembered until the ledger says again who owns its block. One pod is
 * detached before the agent dies, one before it serves again. */
TEST(an_address_rests_while_the_agent_asks)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t a, b, next;

	ready(&cluster);
	a = door_ask(door, REQUEST_ADD, "pod-a").ip;
	b = door_ask(door, REQUEST_ADD, "pod-b").ip;
	CHECK_INT(door_ask(door, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type == RECORD_TOKEN)
			door->saved[i].token.valid_until = door->now;
	door_again(door);
	CHECK_INT(door_ask(door, REQUEST_DEL, "pod-b").code, ANSWER_OK);
	meet_leader(&cluster);
	CHECK_UINT(addresses_quarantined(door), 2);
	next = door_ask(door, REQUEST_ADD, "pod-c").ip;
	CHECK(next != 0 && next != a && next != b);
	door_done(door);
}

TEST(a_refused_acquire_delays_no_attach)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_init(&cluster);
	carry_out(&cluster);
	reply(&cluster, commanded(&cluster), OUTCOME_DENIED, "the ledger does not know this node");
	door_forget(door);
	forget_node(&door->ledger, DOOR_SELF);
	show(&cluster);
	CHECK_INT(commanded(&cluster).op, COMMAND_ATTACH);
	door_done(door);
}

TEST(who_leaves_has_no_pods_and_no_blocks)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct answer answer;

	ready(&cluster);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	answer = door_ask(door, REQUEST_LEAVE, "");
	CHECK_INT(answer.code, ANSWER_FAILED);
	CHECK(strstr(answer.text, "1 pod is still attached here") != NULL);
	CHECK_INT(door_ask(door, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	(void)door_ask(door, REQUEST_LEAVE, "");
	CHECK_UINT(door->n_answers, 0);
	CHECK_INT(commanded(&cluster).op, COMMAND_LEAVE);
	/* On its way out already. */
	CHECK_UINT(own_block(door), UINT32_MAX);
	door_wait(door, 10000);
	CHECK(door->n_answers == 1 && strstr(door->answer.text, "has not left yet"));
	(void)door_ask(door, REQUEST_LEAVE, "");
	carry_out(&cluster);
	CHECK(door->n_answers == 1 && door->answer.code == ANSWER_OK);
	CHECK_INT(door_ask(door, REQUEST_LEAVE, "").code, ANSWER_OK);
	CHECK(door_said(door, "left the cluster -> its blocks cool and become free"));
	CHECK_UINT(core_inspect_epoch(door->core), 0);
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-b").code, ANSWER_TRY_LATER);
	door_wait(door, 5000);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	door_done(door);
}

static const struct status_peer *peer_named(struct door *door, const char *name)
{
	const struct status_report *status = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < status->n_peers; i++)
		if (strcmp(status->peers[i].name, name) == 0)
			return &status->peers[i];
	return NULL;
}

/* It is down since before this agent started: the ledger alone tells of it. */
TEST(who_is_down_is_listed)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	const struct status_peer *peer;

	door_init(door);
	CHECK_UINT(door_ask(door, REQUEST_STATUS, "").status->blocks_total, 0);
	door_done(door);
	cluster_init(&cluster);
	must(&door->ledger, attach_of(9, "node-9"));
	must(&door->ledger, acquire_of(9, 1, 1));
	show(&cluster);
	peer = peer_named(door, "node-9");
	REQUIRE(peer != NULL);
	CHECK_STR(liveness_name(peer->state), "not heard of");
	CHECK_UINT(peer->n_blocks, 1);
	door_tell(door, cluster.leader, door_member_of(9, 1, 1));
	peer = peer_named(door, "node-9");
	REQUIRE(peer != NULL);
	CHECK_STR(liveness_name(peer->state), "alive");
	CHECK_UINT(peer->n_blocks, 1);
	door_done(door);
}

/* The records outlived the identity: whoever is node 5 now has another block. */
TEST(pods_in_foreign_blocks_are_told_of)
{
	struct record record = {
		.type = RECORD_ALLOC,
		.pod = { .container_id = "old", .ifname = "eth0", .ip = 0x0a200342 },
	};
	struct host_veth end = { .container_id = "old", .ifname = "eth0", .ip = 0x0a200342 };
	struct cluster cluster;
	struct door *door = &cluster.door;
	struct start start = {
		.settings = &door->settings,
		.underlay = { .have = true,
			      .ip = ip_from4(0xc0000205),
			      .dev = "eth0",
			      .mtu = 1500 },
		.host_veths = { .n = 1, .ends = &end },
	};
	const struct status_report *status;
	struct command rival = attach_of(8, "node-8");
	struct request news = { .type = REQUEST_K8S, .client = 99, .k8s = &(struct k8s_news){ 0 } };

	host_veth_name("old", "eth0", end.host_if);
	cluster_create(&cluster);
	rival.attach.holds[rival.attach.n_holds++] = 0x342 / BLOCK_SIZE;
	must(&door->ledger, rival);
	door_step(door, (struct event){ .type = EVENT_SAVED, .saved = &record });
	door_step(door, (struct event){ .type = EVENT_START, .start = &start });
	status = door_ask(door, REQUEST_STATUS, "").status;
	/* it may be ours: the view will show */
	CHECK_STR(pod_status_name(status->pods[0].state), "up");
	CHECK_UINT(status->n_faults, 0);
	meet_leader(&cluster);
	CHECK(door_said(door, "pod old has 10.32.3.66, which is outside this node's blocks"));
	carry_out(&cluster);
	carry_out(&cluster);
	CHECK_INT(door_ask(door, REQUEST_ADD, "new").code, ANSWER_OK);
	status = door_ask(door, REQUEST_STATUS, "").status;
	REQUIRE(status->n_pods == 2);
	CHECK_STR(pod_status_name(status->pods[0].state), "up");
	CHECK_STR(pod_status_name(status->pods[1].state), "foreign block");
	REQUIRE(status->verdict.kind == FAULT_FOREIGN_PODS);
	CHECK(strstr(status->verdict.why,
		     "1 pod here with an address outside this node's blocks") != NULL);
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &news });
	CHECK(strstr(door->k8s.lost, "recreate 1 pod ") && strstr(door->k8s.lost, ": old"));
	door_done(door);
}

TEST(the_token_of_another_uid_continues_nothing)
{
	struct cluster cluster;

	ready(&cluster);
	cluster.door.settings.uid = uid_of(6);
	door_again(&cluster.door);
	CHECK_UINT(own_block(&cluster.door), UINT32_MAX);
	door_done(&cluster.door);
}

TEST(without_the_leader_a_node_stays)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	door_close(door, cluster.leader);
	(void)door_ask(door, REQUEST_LEAVE, "");
	CHECK_STR(door_ask(door, REQUEST_ADD, "pod-a").text,
		  "this node is leaving the cluster, and accepts no new pods");
	door_wait(door, 11000);
	CHECK(strstr(door->answer.text, "stays in the cluster: no connection to the leader"));
	CHECK_INT(door_ask(door, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	door_again(door);
	CHECK(own_block(door) != UINT32_MAX);
	door_done(door);
}

TEST(a_rebooted_node_asks_for_ten_seconds_and_then_serves)
{
	struct cluster cluster;
	struct door *door = &cluster.door;
	uint32_t block = ready(&cluster);

	door->settings.boot = boot_of(77);
	door_again(door);
	door_wait(door, 9999);
	CHECK_UINT(own_block(door), UINT32_MAX);
	door_wait(door, 1);
	CHECK_UINT(own_block(door), block);
	reboot(door);
	meet_leader(&cluster);
	CHECK_UINT(own_block(door), block);
	CHECK_UINT(door_count_sent(door, MESSAGE_COMMAND), 0);
	door_done(door);
}

TEST(a_released_block_returns_only_after_a_later_command)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	(void)door_ask(door, REQUEST_LEAVE, "");
	reboot(door);
	meet_leader(&cluster);
	CHECK_UINT(own_block(door), UINT32_MAX);
	CHECK(commanded(&cluster).op == COMMAND_RELEASE && commanded(&cluster).blocks.n == 0);
	carry_out(&cluster);
	CHECK(own_block(door) != UINT32_MAX);
	door_done(door);
}

TEST(a_member_whose_new_name_is_refused_still_gets_blocks)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	door->settings.name[0] = 'm';
	door_again(door);
	meet_leader(&cluster);
	CHECK_STR(commanded(&cluster).attach.name, "mode-5");
	reply(&cluster, commanded(&cluster), OUTCOME_DENIED, "in use");
	ask_for_many(door, REQUEST_ADD);
	carry_out(&cluster);
	CHECK_UINT(owned_by(&door->ledger, DOOR_SELF), 2);
	door_done(door);
}

TEST(a_node_asks_for_no_more_than_its_share)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	cluster_create(&cluster);
	door->settings.first_blocks = 16;
	door_start(door);
	meet_leader(&cluster);
	door_attach(door, cluster.leader, 11, 18);
	carry_out(&cluster);
	CHECK_UINT(commanded(&cluster).acquire.count, 4);
	door_done(door);
}

TEST(a_rebooted_node_waits_for_a_shared_store)
{
	struct cluster cluster;
	struct door *door = &cluster.door;

	ready(&cluster);
	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type == RECORD_NODE)
			door->saved[i].node.obeys_store = true;
	door->settings.k8s = true;
	reboot(door);
	meet_leader(&cluster);
	door_wait(door, 20000);
	CHECK_UINT(own_block(door), UINT32_MAX);
	door_done(door);
}
