/* SPDX-License-Identifier: Apache-2.0 */
/* The first sentence of `weftctl status`. The core is the leader, and 6 and 7 join it. */
#include "core/private.h"

#include "base/array.h"
#include "lib/neighbours.h"

static struct harness harness;
static uint32_t conns[2];

static void wait_s(int seconds)
{
	for (int i = 0; i < seconds; i++) {
		harness_wait(&harness, 1000);
		harness_receive(&harness, conns[0], &(struct message){ .type = MESSAGE_PING });
		harness_receive(&harness, conns[1], &(struct message){ .type = MESSAGE_PING });
	}
}

static void start_alone(void)
{
	harness_init_alone(&harness);
	harness_start(&harness);
	harness_wait(&harness, 10000);
}

static void start_three(void)
{
	start_alone();
	for (unsigned i = 0; i < 2; i++) {
		conns[i] = harness_join(&harness, 6 + i);
		harness_receive_member(&harness, conns[i], member_update_of(6 + i, 1, 1));
	}
}

static const Weft__Local__Status *status(void)
{
	return harness_status(&harness);
}

static void check_verdict(enum health_state health, enum fault_code code, const char *node)
{
	CHECK_INT(status()->health, health);
	CHECK_STR(fault_code_name(status()->verdict->code), fault_code_name(code));
	if (node)
		CHECK_STR(status()->verdict->node, node);
	CHECK_SCREEN(status()->verdict->what);
}

static void suspect(unsigned number)
{
	struct uid uid = uid_of(number);

	REQUIRE(suspicions_make(&harness.core->member,
				members_find(&harness.core->member.members, &uid)));
}

/* As if probes had found this. */
static struct path_verdict *set_path(unsigned number, enum path_state state, int64_t age_ms)
{
	struct uid uid = uid_of(number);
	struct peer *peer = peers_sample(&harness.core->route, &uid, 0);

	peer->verdict = (struct path_verdict){ state,
					       { harness.now.ms - age_ms },
					       .is_faulty = state == PATH_UNREACHABLE };
	peer->prober.due = instant_never();
	return &peer->verdict;
}

TEST(a_node_without_a_cluster_says_so_first)
{
	harness_init(&harness);
	harness_start(&harness);
	check_verdict(HEALTH_BROKEN, FAULT_NOT_READY, "node-5");
	CHECK(harness_message(&harness)->status->detail[0]);
	CHECK_STR(harness_message(&harness)->status->verdict->why,
		  harness_message(&harness)->status->detail);
	harness_done(&harness);
}

TEST(all_is_well_only_after_the_paths_are_measured)
{
	start_three();
	check_verdict(HEALTH_UNSURE, FAULT_MEASURING, NULL);
	(void)set_path(6, PATH_REACHABLE, 0);
	(void)set_path(7, PATH_UNKNOWN, 0);
	check_verdict(HEALTH_UNSURE, FAULT_MEASURING, NULL);
	wait_s(30);
	check_verdict(HEALTH_WELL, FAULT_NONE, NULL);
	(void)harness_join(&harness, 8);
	check_verdict(HEALTH_UNSURE, FAULT_UNHEARD, "node-8");
	harness_done(&harness);
}

TEST(a_node_that_is_down_is_named_with_its_time)
{
	uint64_t since_s;

	start_three();
	wait_s(120);
	since_s = (uint64_t)harness.core->node.out.minute * 60;
	suspect(7);
	check_verdict(HEALTH_UNSURE, FAULT_LATE, "node-7");
	CHECK_SCREEN(status()->verdict->next);
	CHECK_SCREEN(status()->verdict->check);
	wait_s(120);
	check_verdict(HEALTH_BROKEN, FAULT_DOWN, "node-7");
	CHECK(since_s > 0);
	CHECK_UINT(status()->verdict->since_s, since_s);
	CHECK(!strstr(status()->verdict->next, "forget"));
	CHECK_SCREEN(status()->verdict->check);
	suspect(6);
	wait_s(5);
	check_verdict(HEALTH_BROKEN, FAULT_ALONE, "node-5");
	harness_receive_member(&harness, conns[0], member_update_of(6, 1, 2));
	harness_receive_member(&harness, conns[1], member_update_of(7, 1, 2));
	CHECK_UINT(status()->n_faults, 0);
	harness_done(&harness);
}

TEST(silence_that_lasts_is_a_fault)
{
	start_three();
	wait_s(60);
	(void)set_path(6, PATH_SILENT, 29000);
	check_verdict(HEALTH_UNSURE, FAULT_LATE, "node-6");
	(void)set_path(6, PATH_SILENT, 30000);
	check_verdict(HEALTH_BROKEN, FAULT_SILENT, "node-6");
	harness_done(&harness);
}

TEST(a_node_without_links_is_not_well_though_its_probes_pass)
{
	start_three();
	wait_s(60);
	harness_close(&harness, conns[0]);
	harness_close(&harness, conns[1]);
	check_verdict(HEALTH_UNSURE, FAULT_LATE, NULL);
	harness_wait(&harness, 9000);
	CHECK_INT(status()->health, HEALTH_UNSURE);
	harness_wait(&harness, 1000);
	check_verdict(HEALTH_BROKEN, FAULT_ALONE, "node-5");
	harness_done(&harness);
}

TEST(an_unreachable_path_comes_before_a_node_that_is_down)
{
	start_three();
	suspect(7);
	wait_s(60);
	set_path(6, PATH_UNREACHABLE, 0)->unreachable = UNREACHABLE_IN;
	check_verdict(HEALTH_BROKEN, FAULT_UNREACHABLE, "node-5");
	CHECK_SCREEN(status()->verdict->check);
	REQUIRE(status()->n_faults == 2);
	CHECK_STR(fault_code_name(status()->faults[1]->code), "down");
	harness_done(&harness);
}

static void report_path(unsigned from, unsigned to, struct path_fault fault)
{
	static uint64_t version = 1;
	struct member_update record = member_update_of(from, 1, ++version);

	fault.peer = uid_of(to);
	record.body.n_faults = 1;
	record.body.faults = &fault;
	harness_receive_member(&harness, conns[from - 6], record);
}

TEST(a_faulty_path_is_named_with_its_direction)
{
	start_three();
	wait_s(60);
	report_path(6, 7, (struct path_fault){ .unreachable = UNREACHABLE_OUT });
	check_verdict(HEALTH_BROKEN, FAULT_UNREACHABLE, NULL);
	report_path(6, 7, (struct path_fault){ .unreachable = UNREACHABLE_BOTH });
	check_verdict(HEALTH_BROKEN, FAULT_UNREACHABLE, NULL);
	report_path(6, 7, (struct path_fault){ .mtu = 1300 });
	check_verdict(HEALTH_BROKEN, FAULT_SMALL_PACKETS, NULL);
	report_path(6, 7, (struct path_fault){ .loss_percent = 30 });
	check_verdict(HEALTH_BROKEN, FAULT_PACKET_LOSS, NULL);
	report_path(7, 6, (struct path_fault){ .loss_percent = 30 });
	check_verdict(HEALTH_BROKEN, FAULT_PACKET_LOSS, NULL);
	harness_done(&harness);
}

TEST(a_wrong_secret_has_its_own_code)
{
	struct endpoint peer = endpoint_of(6);

	start_alone();
	dial_configured(&harness.core->member.dial, 1, &peer);
	harness_wait(&harness, 1000);
	REQUIRE(harness.n_dials > 0);
	harness_step(&harness,
		     (struct event){ .type = EVENT_CONN_CLOSED,
				     .conn = { .conn = harness.dials[harness.n_dials - 1].conn,
					       .reason = "any words",
					       .fault = CONN_FAULT_WRONG_KEY } });
	REQUIRE(status()->n_targets == 1);
	CHECK_INT(status()->targets[0]->state, TARGET_WRONG_SECRET);
	CHECK_INT(status()->verdict->code, FAULT_WRONG_SECRET);
	harness_done(&harness);
}

TEST(a_node_that_its_peers_refuse_is_not_well)
{
	struct endpoint peers[] = { endpoint_of(6), endpoint_of(7) }, stranger = endpoint_of(8);

	start_alone();
	dial_configured(&harness.core->member.dial, 2, peers);
	dial_mismatched(&harness.core->member, &stranger, "its --range differs");
	CHECK_INT(status()->health, HEALTH_WELL);
	dial_mismatched(&harness.core->member, &peers[0], "its secret differs");
	check_verdict(HEALTH_BROKEN, FAULT_REFUSED, "node-5");
	CHECK_SCREEN(status()->verdict->why);
	CHECK_SCREEN(status()->verdict->check);
	dial_mismatched(&harness.core->member, &peers[1], "its secret differs");
	check_verdict(HEALTH_BROKEN, FAULT_REFUSED, "node-5");
	(void)harness_join(&harness, 9);
	CHECK_UINT(status()->n_faults, 0);
	harness_done(&harness);
}

TEST(a_node_that_is_off_for_long_is_a_warning)
{
	start_three();
	wait_s(60);
	suspect(7);
	wait_s(899);
	check_verdict(HEALTH_BROKEN, FAULT_DOWN, "node-7");
	wait_s(1);
	CHECK_INT(status()->health, HEALTH_WELL);
	CHECK_INT(status()->verdict->code, FAULT_OFF);
	harness_done(&harness);
}

TEST(a_cause_comes_before_its_symptom_and_is_announced)
{
	struct host_fault rule = { FAULT_IP_RULE, .fact = "rule 5",
				   .command = "ip rule del pref 5" };

	start_three();
	wait_s(60);
	set_path(6, PATH_UNREACHABLE, 0)->unreachable = UNREACHABLE_IN;
	CHECK_SCREEN(status()->verdict->next);
	harness_step(&harness, (struct event){ .type = EVENT_HOST, .host = { 1, &rule } });
	CHECK_STR(status()->verdict->next, "run 'ip rule del pref 5'");
	wait_s(5);
	CHECK_UINT(harness.core->route.faults.announced[0].cause, FAULT_IP_RULE);
	harness_step(&harness, (struct event){ .type = EVENT_HOST });
	wait_s(3);
	CHECK_UINT(harness.core->route.faults.cause.cause, FAULT_NONE);
	harness_done(&harness);
}

TEST(a_stranger_with_another_secret_breaks_nothing)
{
	struct event event = { EVENT_CONN_ACCEPTED,
			       .conn = { CONN_ACCEPTED_BIT | 999, endpoint_of(99), .reason = "" } };

	start_three();
	wait_s(60);
	harness_step(&harness, event);
	event.type = EVENT_CONN_CLOSED;
	event.conn.fault = CONN_FAULT_WRONG_KEY;
	harness_step(&harness, event);
	CHECK_INT(status()->verdict->code, FAULT_WRONG_SECRET);
	CHECK_INT(status()->health, HEALTH_WELL);
	wait_s(30);
	CHECK_INT(status()->verdict->code, FAULT_NONE);
	harness_done(&harness);
}

TEST(each_hint_fits_the_place_where_it_is_read)
{
	static const char *const of_linux[] = { "systemctl",      "weftd --",    "restart weftd",
						"weftctl forget", "leader move", "policy apply",
						"/etc/weft" };

	for (uint32_t code = 0; code < FAULT_CODES; code++) {
		const struct fault_row *row = fault_row(code);

		CHECK(!strstr(row->hint, "kubectl"));
		for (size_t i = 0; i < ARRAY_SIZE(of_linux); i++)
			CHECK(!strstr(row->k8s_hint ?: row->hint, of_linux[i]));
	}
}

TEST(the_old_key_of_a_reinstalled_machine_is_no_fault)
{
	struct message message = { .type = MESSAGE_COMMAND, .command = attach_of(8, "node-7") };
	struct hello hello;

	start_three();
	harness_close(&harness, conns[1]);
	suspect(7);
	wait_s(20);
	check_verdict(HEALTH_BROKEN, FAULT_DOWN, "node-7");
	hello = harness_hello(&harness, 8);
	strcpy(hello.name, "node-7");
	harness_receive(&harness, harness_accept(&harness, hello), &message);
	CHECK_UINT(status()->n_faults, 0);
	CHECK(harness_has_fault(&harness, FAULT_OFF));
	harness_done(&harness);
}
