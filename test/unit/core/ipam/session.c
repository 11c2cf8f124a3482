/* SPDX-License-Identifier: Apache-2.0 */
/* Our right to command, from ATTACH to LEAVE. The
 * leader is number 1, played here: it applies what it is sent and shows the ledger. */
#include "core/ipam/ipam.h"

#include "lib/cluster.h"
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
	harness_receive(&cluster->harness, cluster->leader, &message);
}

TEST(blocks_come_by_what_the_view_shows)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct command command;

	cluster_init(&cluster);
	command = cluster_last_command(&cluster);
	CHECK_INT(command.op, COMMAND_ATTACH);
	CHECK_STR(command.attach.name, "node-5");
	CHECK_UINT(core_inspect_epoch(h->core), 0);
	cluster_apply_command(&cluster);
	CHECK_UINT(core_inspect_epoch(h->core), FIRST_EPOCH);
	command = cluster_last_command(&cluster);
	CHECK_INT(command.op, COMMAND_ACQUIRE);
	CHECK_UINT(command.seq, 2);
	/* A reply confirms nothing: an ADD still waits. */
	reply(&cluster, command, OUTCOME_OK, "");
	(void)harness_request(h, REQUEST_ADD, "pod-a");
	CHECK_UINT(h->n_answers, 0);
	CHECK_UINT(own_block(h), UINT32_MAX);
	cluster_apply_command(&cluster);
	CHECK(own_block(h) != UINT32_MAX);
	CHECK_UINT(h->n_answers, 1);
	CHECK_INT(h->answer.code, ANSWER_OK);
	harness_done(h);
}

TEST(a_command_is_repeated_until_the_ledger_shows_it)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	harness_wait(h, 2500);
	/* A version in which somebody else did something does not show it. */
	must_apply(&h->ledger, attach_of(9, "node-9"));
	cluster_send_ledger(&cluster);
	harness_wait(h, 1500);
	CHECK(harness_count_sent(h, MESSAGE_COMMAND) >= 3);
	for (size_t i = 0; i < h->n_sent; i++)
		if (h->sent[i].message.type == MESSAGE_COMMAND) {
			CHECK_INT(h->sent[i].message.command.op, COMMAND_ACQUIRE);
			CHECK_UINT(h->sent[i].message.command.seq, 2);
		}
	cluster_apply_command(&cluster);
	harness_wait(h, 8000);
	cluster_send_ledger(&cluster);
	harness_wait(h, 3000);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	CHECK_UINT(owned_by(&h->ledger, SELF), 1);
	harness_done(h);
}

TEST(nothing_leaves_before_it_is_durable)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_create(&cluster);
	h->refused_stores = ALL_STORES;
	harness_start(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	CHECK_SCREEN(harness_log_about(h, "no space left"));
	h->refused_stores = 0;
	harness_wait(h, 6000);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_ATTACH);
	h->refused_stores = ALL_STORES;
	cluster_apply_command(&cluster);
	CHECK_UINT(core_inspect_epoch(h->core), FIRST_EPOCH);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	h->refused_stores = 0;
	harness_wait(h, 6000);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_ACQUIRE);
	/* A grant serves at once: to forget it is safe. */
	h->refused_stores = ALL_STORES;
	cluster_apply_command(&cluster);
	CHECK(own_block(h) != UINT32_MAX);
	harness_done(h);
}

static void ask_for_many(struct harness *h, enum request_type type)
{
	char id[20];

	for (unsigned i = 0; i < HUNGRY_PODS; i++) {
		snprintf(id, sizeof(id), "pod-%u", i);
		CHECK_INT(harness_request(h, type, id).code, ANSWER_OK);
	}
}

TEST(a_refusal_is_for_the_pod_that_waits)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct answer answer;

	cluster_init(&cluster);
	reply(&cluster, cluster_last_command(&cluster), OUTCOME_DENIED,
	      "the name node-5 is in use by the node at 192.0.2.77");
	answer = harness_request(h, REQUEST_ADD, "pod-a");
	CHECK_UINT(h->n_answers, 1);
	CHECK_INT(answer.code, ANSWER_TRY_LATER);
	CHECK(strstr(answer.text, "the name node-5 is in use by the node at 192.0.2.77") != NULL);
	harness_clear(h);
	harness_wait(h, RETRY_MS - 100);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	harness_wait(h, 200);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_ATTACH);
	harness_done(h);
}

TEST(a_command_follows_a_redirect)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct command command;
	uint32_t other;

	cluster_init(&cluster);
	command = cluster_last_command(&cluster);
	other = harness_accept(h, harness_hello(h, 3));
	reply(&cluster, command, OUTCOME_REDIRECT, "another node is the leader");
	CHECK(harness_last_sent(h, other, MESSAGE_COMMAND) == NULL);
	harness_wait(h, 500);
	REQUIRE(harness_last_sent(h, other, MESSAGE_COMMAND) != NULL);
	CHECK_INT(harness_last_sent(h, other, MESSAGE_COMMAND)->message.command.op, COMMAND_ATTACH);
	/* Replies of anybody who was not asked are nobody's business. */
	harness_clear(h);
	reply(&cluster, command, OUTCOME_DENIED, "says an old leader");
	CHECK(!harness_logged(h, "says an old leader"));
	harness_done(h);
}

TEST(a_restart_without_a_reboot_needs_no_leader)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block;

	block = cluster_init_ready(&cluster);
	harness_restart(h);
	CHECK_UINT(own_block(h), block);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	cluster_connect_leader(&cluster);
	harness_wait(h, 3000);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	harness_done(h);
}

/* Killed with a command under way: the next life does not know whether it acted, and never uses its
 * number again. */
TEST(a_command_from_before_a_restart_is_not_repeated)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	CHECK_UINT(cluster_last_command(&cluster).seq, 2);
	harness_restart(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(own_block(h), UINT32_MAX);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_ACQUIRE);
	CHECK_UINT(cluster_last_command(&cluster).seq, 3);
	cluster_apply_command(&cluster);
	CHECK(own_block(h) != UINT32_MAX);
	harness_done(h);
}

/* Killed a moment earlier, when node.log had the number and the checkpoint had not. */
TEST(a_checkpoint_behind_the_disk_is_ignored)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type == RECORD_CHECKPOINT)
			h->saved[i].checkpoint.node.seq = 1;
	harness_restart(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(cluster_last_command(&cluster).seq, 3);
	harness_done(h);
}

static uint32_t addresses_quarantined(struct harness *h)
{
	return harness_status(h)->addresses_quarantined;
}

TEST(an_address_rests_once_however_often_the_agent_starts)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	CHECK_INT(harness_request(h, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	harness_wait(h, QUARANTINE_MS / 2);
	harness_restart(h);
	CHECK_UINT(addresses_quarantined(h), 1);
	harness_wait(h, QUARANTINE_MS / 2);
	CHECK_UINT(addresses_quarantined(h), 0);
	harness_restart(h);
	CHECK_UINT(addresses_quarantined(h), 0);
	harness_done(h);
}

/* A quarantined address is remembered until the ledger says again who owns its block. One pod is
 * detached before the agent dies, one before it serves again. */
TEST(an_address_rests_while_the_agent_asks)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t a, b, next;

	cluster_init_ready(&cluster);
	a = harness_request(h, REQUEST_ADD, "pod-a").pod.ip;
	b = harness_request(h, REQUEST_ADD, "pod-b").pod.ip;
	CHECK_INT(harness_request(h, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type == RECORD_CHECKPOINT)
			h->saved[i].checkpoint.valid_until = h->now;
	harness_restart(h);
	CHECK_INT(harness_request(h, REQUEST_DEL, "pod-b").code, ANSWER_OK);
	cluster_connect_leader(&cluster);
	CHECK_UINT(addresses_quarantined(h), 2);
	next = harness_request(h, REQUEST_ADD, "pod-c").pod.ip;
	CHECK(next != 0 && next != a && next != b);
	harness_done(h);
}

TEST(a_refused_acquire_delays_no_attach)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init(&cluster);
	cluster_apply_command(&cluster);
	reply(&cluster, cluster_last_command(&cluster), OUTCOME_DENIED,
	      "the ledger does not know this node");
	harness_clear(h);
	forget_node(&h->ledger, SELF);
	cluster_send_ledger(&cluster);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_ATTACH);
	harness_done(h);
}

TEST(a_node_leaves_without_pods_and_blocks)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct answer answer;

	cluster_init_ready(&cluster);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	answer = harness_request(h, REQUEST_LEAVE, "");
	CHECK_INT(answer.code, ANSWER_FAILED);
	CHECK_SCREEN(answer.text);
	CHECK_INT(harness_request(h, REQUEST_DEL, "pod-a").code, ANSWER_OK);
	(void)harness_request(h, REQUEST_LEAVE, "");
	CHECK_UINT(h->n_answers, 0);
	CHECK_INT(cluster_last_command(&cluster).op, COMMAND_LEAVE);
	/* On its way out already. */
	CHECK_UINT(own_block(h), UINT32_MAX);
	harness_wait(h, 10000);
	CHECK(h->n_answers == 1 && h->answer.code != ANSWER_OK);
	CHECK_SCREEN(h->answer.text);
	(void)harness_request(h, REQUEST_LEAVE, "");
	cluster_apply_command(&cluster);
	CHECK(h->n_answers == 1 && h->answer.code == ANSWER_OK);
	CHECK_INT(harness_request(h, REQUEST_LEAVE, "").code, ANSWER_OK);
	CHECK_INT(harness_status(h)->state, AGENT_IS_LEFT);
	CHECK_UINT(core_inspect_epoch(h->core), 0);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-b").code, ANSWER_TRY_LATER);
	harness_wait(h, 5000);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	harness_done(h);
}

static const Weft__Local__Peer *peer_named(struct harness *h, const char *name)
{
	const Weft__Local__Status *status = harness_status(h);

	for (size_t i = 0; i < status->n_peers; i++)
		if (strcmp(status->peers[i]->name, name) == 0)
			return status->peers[i];
	return NULL;
}

/* It is down since before this agent started: the ledger alone tells of it. */
TEST(a_node_that_is_down_is_listed)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	const Weft__Local__Peer *peer;

	harness_init(h);
	CHECK_UINT(harness_status(h)->blocks_total, 0);
	harness_done(h);
	cluster_init(&cluster);
	must_apply(&h->ledger, attach_of(9, "node-9"));
	must_apply(&h->ledger, acquire_of(9, 1, 1));
	cluster_send_ledger(&cluster);
	peer = peer_named(h, "node-9");
	REQUIRE(peer != NULL);
	CHECK_INT(peer->state, LIVENESS_UNHEARD);
	CHECK_UINT(peer->blocks, 1);
	harness_receive_member(h, cluster.leader, member_update_of(9, 1, 1));
	peer = peer_named(h, "node-9");
	REQUIRE(peer != NULL);
	CHECK_INT(peer->state, LIVENESS_ALIVE);
	CHECK_UINT(peer->blocks, 1);
	harness_done(h);
}

/* The records outlived the identity: whoever is node 5 now has another block. */
TEST(pods_in_foreign_blocks_are_reported)
{
	struct record record = {
		.type = RECORD_ALLOC,
		.pod = { .container_id = "old", .ifname = "eth0", .ip = 0x0a200342 },
	};
	struct host_veth end = { .container_id = "old", .ifname = "eth0", .ip = 0x0a200342 };
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	struct start start = {
		.settings = &h->settings,
		.underlay = { .have = true,
			      .ip = ip_from4(0xc0000205),
			      .dev = "eth0",
			      .mtu = 1500 },
		.host_veths = { .n = 1, .ends = &end },
	};
	const Weft__Local__Status *status;
	struct command rival = attach_of(8, "node-8");
	struct request news = { .type = REQUEST_K8S, .client = 99, .k8s = &(struct k8s_news){ 0 } };

	host_veth_name("old", "eth0", end.host_if);
	cluster_create(&cluster);
	rival.attach.holds[rival.attach.n_holds++] = 0x342 / BLOCK_SIZE;
	must_apply(&h->ledger, rival);
	harness_step(h, (struct event){ .type = EVENT_SAVED, .saved = &record });
	harness_step(h, (struct event){ .type = EVENT_START, .start = &start });
	status = harness_status(h);
	/* it may be ours: the view will show */
	CHECK_INT(status->pods[0]->state, POD_IS_UP);
	CHECK_UINT(status->n_faults, 0);
	cluster_connect_leader(&cluster);
	CHECK_SCREEN(harness_log_about(h, "10.32.3.66"));
	cluster_apply_command(&cluster);
	cluster_apply_command(&cluster);
	CHECK_INT(harness_request(h, REQUEST_ADD, "new").code, ANSWER_OK);
	status = harness_status(h);
	REQUIRE(status->n_pods == 2);
	CHECK_INT(status->pods[0]->state, POD_IS_UP);
	CHECK_INT(status->pods[1]->state, POD_IS_FOREIGN);
	REQUIRE(status->verdict->code == FAULT_FOREIGN_PODS);
	CHECK_SCREEN(status->verdict->why);
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &news });
	CHECK_SCREEN(h->k8s->lost);
	harness_done(h);
}

TEST(the_checkpoint_of_another_uid_continues_nothing)
{
	struct cluster cluster;

	cluster_init_ready(&cluster);
	cluster.harness.settings.uid = uid_of(6);
	harness_restart(&cluster.harness);
	CHECK_UINT(own_block(&cluster.harness), UINT32_MAX);
	harness_done(&cluster.harness);
}

TEST(without_the_leader_a_node_stays)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	harness_close(h, cluster.leader);
	(void)harness_request(h, REQUEST_LEAVE, "");
	CHECK_SCREEN(harness_request(h, REQUEST_ADD, "pod-a").text);
	harness_wait(h, 11000);
	CHECK_SCREEN(h->answer.text);
	CHECK_INT(harness_request(h, REQUEST_ADD, "pod-a").code, ANSWER_OK);
	harness_restart(h);
	CHECK(own_block(h) != UINT32_MAX);
	harness_done(h);
}

TEST(a_rebooted_node_asks_for_ten_seconds_and_then_serves)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;
	uint32_t block = cluster_init_ready(&cluster);

	h->settings.boot = boot_of(77);
	harness_restart(h);
	harness_wait(h, 9999);
	CHECK_UINT(own_block(h), UINT32_MAX);
	harness_wait(h, 1);
	CHECK_UINT(own_block(h), block);
	harness_reboot(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(own_block(h), block);
	CHECK_UINT(harness_count_sent(h, MESSAGE_COMMAND), 0);
	harness_done(h);
}

TEST(a_released_block_returns_only_after_a_later_command)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	(void)harness_request(h, REQUEST_LEAVE, "");
	harness_reboot(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(own_block(h), UINT32_MAX);
	CHECK(cluster_last_command(&cluster).op == COMMAND_RELEASE &&
	      cluster_last_command(&cluster).blocks.n == 0);
	cluster_apply_command(&cluster);
	CHECK(own_block(h) != UINT32_MAX);
	harness_done(h);
}

TEST(a_member_whose_new_name_is_refused_still_gets_blocks)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	h->settings.name[0] = 'm';
	harness_restart(h);
	cluster_connect_leader(&cluster);
	CHECK_STR(cluster_last_command(&cluster).attach.name, "mode-5");
	reply(&cluster, cluster_last_command(&cluster), OUTCOME_DENIED, "in use");
	ask_for_many(h, REQUEST_ADD);
	cluster_apply_command(&cluster);
	CHECK_UINT(owned_by(&h->ledger, SELF), 2);
	harness_done(h);
}

TEST(a_node_asks_for_no_more_than_its_share)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_create(&cluster);
	h->settings.first_blocks = 16;
	harness_start(h);
	cluster_connect_leader(&cluster);
	harness_attach(h, cluster.leader, 11, 18);
	cluster_apply_command(&cluster);
	CHECK_UINT(cluster_last_command(&cluster).acquire.count, 4);
	harness_done(h);
}

TEST(a_rebooted_node_waits_for_a_shared_store)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_init_ready(&cluster);
	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type == RECORD_NODE)
			h->saved[i].node.obeys_store = true;
	h->settings.k8s = true;
	harness_reboot(h);
	cluster_connect_leader(&cluster);
	harness_wait(h, 20000);
	CHECK_UINT(own_block(h), UINT32_MAX);
	harness_done(h);
}
