/* SPDX-License-Identifier: Apache-2.0 */
/* The range grows (protocol.md 3.4): the command, the feed, and agents that knew another length. */
#include "base/array.h"
#include "lib/cluster.h"
#include "weft/host_veth.h"

enum { FIRST_IP = 0x0a200000 };

static struct command range_of(unsigned number, uint32_t ip, uint8_t len)
{
	struct command command = command_of(number, 0, COMMAND_RANGE);

	command.range = (struct prefix){ ip, len };
	return command;
}

static void attach_holding(struct ledger *ledger, unsigned number, uint32_t block)
{
	struct command command = attach_of(number, "");

	snprintf(command.attach.name, sizeof(command.attach.name), "node-%u", number);
	command.attach.holds[command.attach.n_holds++] = block;
	must_apply(ledger, command);
}

TEST(only_the_leader_and_only_larger)
{
	const struct command denied[] = { range_of(2, FIRST_IP, 19), range_of(1, FIRST_IP, 21),
					  range_of(1, FIRST_IP, 11) };
	struct ledger ledger = ledger_of(20);
	struct reply reply;

	for (size_t i = 0; i < ARRAY_SIZE(denied); i++)
		CHECK_INT(apply_command(&ledger, denied[i], false).outcome, OUTCOME_DENIED);
	must_apply(&ledger, range_of(1, FIRST_IP, 16));
	CHECK_INT(apply_command(&ledger, range_of(1, FIRST_IP, 16), false).outcome, OUTCOME_OK);
	check_ledger(&ledger);
	reply = apply_command(&ledger, range_of(1, FIRST_IP, 17), false);
	CHECK_SCREEN(reply.text);
	ledger.config.range.ip += 65536;
	reply = apply_command(&ledger, range_of(1, FIRST_IP, 15), false);
	CHECK_SCREEN(reply.text);
	apply_command(&ledger, range_of(1, FIRST_IP + 65536, 15), false);
	ledger_done(&ledger);
}

/* The lie, if any, replaces the config in each frame. */
static enum receiver_result transfer(struct ledger *to, const struct ledger *from, size_t max_bytes,
				     const struct ledger_config *lie)
{
	struct feed feed = { .cursor = to->version };
	enum receiver_result result = RECEIVER_MORE;
	struct ledger_receiver receiver;
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	receiver = (struct ledger_receiver){ 0 };
	while (result == RECEIVER_MORE) {
		ledger_feed_next(from, 0, feed.cursor, max_bytes, &arena, &feed);
		if (lie)
			feed.rows.config = lie;
		result = receiver_feed(&receiver, to, &feed);
	}
	receiver_done(&receiver);
	arena_done(&arena);
	return result;
}

TEST(a_feed_carries_the_range_and_a_liar_changes_nothing)
{
	struct ledger ledger = ledger_of(20), view = { 0 }, before = { 0 };
	struct ledger_config lie = config_of(24);

	attach_holding(&ledger, 2, 63);
	ledger_copy(&view, &ledger);
	ledger_copy(&before, &ledger);
	must_apply(&ledger, range_of(1, FIRST_IP, 18));
	lie.changed = ledger.version;
	CHECK_INT(transfer(&view, &ledger, 9999, &lie), RECEIVER_WRONG_ROOT);
	for (unsigned number = 3; number < 8; number++)
		attach_holding(&ledger, number, 200 + number);
	lie.range.len = 12;
	CHECK_INT(transfer(&view, &ledger, 9999, &lie), RECEIVER_WRONG_ROOT);
	CHECK(same_ledger(&view, &before));
	CHECK_INT(transfer(&view, &ledger, 1, NULL), RECEIVER_APPLIED);
	CHECK(same_ledger(&view, &ledger));
	check_ledger(&view);
	ledger_done(&before);
	ledger_done(&view);
	ledger_done(&ledger);
}

TEST(the_ledger_and_then_the_disk_beat_the_flag)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	cluster_create(&cluster);
	h->settings.range.len = 12;
	harness_start(h);
	cluster_connect_leader(&cluster);
	CHECK_UINT(h->forward.range.len, 20);
	cluster_apply_command(&cluster);
	cluster_apply_command(&cluster);
	must_apply(&h->ledger, range_of(1, FIRST_IP, 18));
	cluster_send_ledger(&cluster);
	CHECK_UINT(h->forward.range.len, 18);
	harness_restart(h);
	CHECK_UINT(h->forward.range.len, 18);
	harness_done(h);
}

/* The agent has the old --range and no files, and a pod lives in the new part. */
static uint32_t start_under_a_far_pod(struct cluster *cluster)
{
	struct host_veth end = { .container_id = "old",
				 .ifname = "eth0",
				 .ip = FIRST_IP + 200 * BLOCK_SIZE + 2 };
	struct harness *h = &cluster->harness;

	cluster_create(cluster);
	must_apply(&h->ledger, range_of(1, FIRST_IP, 18));
	harness_start(h);
	host_veth_name(end.container_id, end.ifname, end.host_if);
	harness_step(h, (struct event){ .type = EVENT_HOST_VETHS, .host_veths = { 1, &end } });
	cluster_connect_leader(cluster);
	cluster_apply_command(cluster);
	return end.ip;
}

TEST(a_pod_beyond_the_flag_keeps_its_address)
{
	struct cluster cluster;
	uint32_t ip = start_under_a_far_pod(&cluster);

	CHECK_UINT(harness_request(&cluster.harness, REQUEST_ADD, "new").pod.ip, ip + 1);
	harness_done(&cluster.harness);
}

TEST(a_pod_beyond_a_range_that_went_back_is_isolated)
{
	struct cluster cluster;
	struct harness *h = &cluster.harness;

	start_under_a_far_pod(&cluster);
	ledger_done(&h->ledger);
	h->ledger = ledger_of(20);
	h->ledger.version = 100;
	attach_holding(&h->ledger, 1, 0);
	attach_holding(&h->ledger, SELF, 1);
	harness_restart(h);
	cluster_connect_leader(&cluster);
	cluster_apply_command(&cluster);
	REQUIRE(h->pods.n_pods == 1);
	CHECK(h->pods.pods[0].isolated);
	CHECK_INT(harness_request(h, REQUEST_STATUS, "").code, ANSWER_OK);
	harness_done(h);
}

TEST(a_range_must_not_cover_a_node)
{
	struct request request = { .type = REQUEST_RANGE, .client = 1, .range = { FIRST_IP, 16 } };
	struct underlay underlay = { .have = true, .ip = ip_from4(FIRST_IP + 40000), .mtu = 1500 };
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	harness_wait(&h, 2000);
	harness_step(&h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	CHECK_SCREEN(h.answer.text);
	request.range.len = 17;
	harness_step(&h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	CHECK_INT(h.answer.code, ANSWER_OK);
	CHECK_UINT(h.forward.range.len, 17);
	harness_done(&h);
}

TEST(the_limit_binds_a_liar_and_takes_no_block)
{
	struct command limit = command_of(1, 0, COMMAND_SET);
	struct ledger ledger = ledger_of(20);

	attach_holding(&ledger, 2, 0);
	limit.set = (struct set_setting){ SETTING_MAX_BLOCKS, 3 };
	for (uint64_t seq = 1; seq <= 2; seq++, limit.set.value--) {
		must_apply(&ledger, limit);
		apply_command(&ledger, limit, false);
		must_apply(&ledger, acquire_of(2, seq, 9));
		CHECK_UINT(owned_by(&ledger, 2), 3);
	}
	ledger_done(&ledger);
}
