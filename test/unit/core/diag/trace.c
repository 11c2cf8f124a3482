/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl trace` among members that are silent, greedy or false. test/system/diag has the tests
 * with a kernel. */
#include "base/firewall_hint.h"
#include "base/text.h"
#include "core/private.h"
#include "lib/neighbours.h"

enum { CLIENT = 77 };

static struct harness harness;
static uint32_t link_a, link_b;

static struct ip underlay_of(unsigned number)
{
	return member_update_of(number, 1, 1).body.vtep_ip;
}

static void begin(void)
{
	start_between_two(&harness, &link_a, &link_b);
	for (unsigned i = 2; i <= 4; i++)
		harness_receive_member(&harness, link_a, member_update_of(i, 1, 1));
	harness_clear(&harness);
}

static void request_trace(uint32_t client, struct ip from, struct ip to)
{
	struct flow_request asked = { text_ip(TEXT_BUF(IP), from.b, from.len),
				      text_ip(TEXT_BUF(IP), to.b, to.len), 0, 0, "" };
	struct request request = { REQUEST_TRACE, client, .trace.flow = asked };

	harness.n_answers = 0;
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

/* The last one over this link. */
static struct capture_message sent(uint32_t conn)
{
	const struct sent_message *last = harness_last_sent(&harness, conn, MESSAGE_CAPTURE);

	return last ? last->message.capture : (struct capture_message){ 0 };
}

static void hear(uint32_t conn, struct capture_message watch)
{
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_CAPTURE, .capture = watch });
}

/* The report lives until the next step. */
static const Weft__Local__Trace *await_report(void)
{
	while (harness.n_answers == 0) {
		harness.now = instant_add_ms(harness.now, 100);
		harness_step(&harness, (struct event){ .type = EVENT_TIME });
	}
	REQUIRE(harness_message(&harness)->trace);
	return harness_message(&harness)->trace;
}

static struct capture_message left_by_tunnel(uint32_t number, enum capture_step step)
{
	return (struct capture_message){ number, step,
					 .packet = { PACKET_IS_LEFT, .out = "weft-vx" },
					 .tunnel = { PACKET_IS_LEFT, .out = "eth0" } };
}

TEST(a_silent_node_is_not_blamed)
{
	const Weft__Local__Trace *report;
	uint32_t number;

	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	number = sent(link_b).number;
	CHECK(sent(link_b).step == CAPTURE_ASK && sent(link_a).step == CAPTURE_UNKNOWN);
	harness_wait(&harness, TRACE_ASK_MS);
	hear(link_a, left_by_tunnel(number, CAPTURE_RUNS));
	hear(link_a, left_by_tunnel(number, CAPTURE_ENDED));
	report = await_report();
	CHECK(report->verdict == HOP_UNKNOWN);
	CHECK_SCREEN(report->summary);
	CHECK(strstr(report->next, "weftctl trace"));
	CHECK_SCREEN(report->hops[report->n_hops - 1]->detail);
	CHECK_UINT(conns_find(&harness.core->member.conns, link_b)->state, CONN_UP);
	harness_done(&harness);
}

static enum hop_result verdict_of_no_arrival(int64_t late_ms, bool lossy)
{
	enum hop_result verdict;
	uint32_t number;

	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	number = sent(link_b).number;
	harness_wait(&harness, late_ms);
	hear(link_b, (struct capture_message){ number, CAPTURE_RUNS });
	hear(link_a, left_by_tunnel(number, CAPTURE_RUNS));
	harness_wait(&harness, TRACE_FLIGHT_MS);
	CHECK_UINT(sent(link_b).step, CAPTURE_STOP);
	hear(link_a, left_by_tunnel(number, CAPTURE_ENDED));
	hear(link_b, (struct capture_message){ number, CAPTURE_ENDED, .lossy = lossy });
	verdict = await_report()->verdict;
	harness_done(&harness);
	return verdict;
}

TEST(only_an_unbroken_watch_proves_a_loss)
{
	CHECK_UINT(verdict_of_no_arrival(0, false), HOP_DROPPED);
	CHECK_UINT(verdict_of_no_arrival(0, true), HOP_UNKNOWN);
	CHECK_UINT(verdict_of_no_arrival(TRACE_ASK_MS, false), HOP_UNKNOWN);
}

/* Only its tunnel packets pass a hook. */
TEST(a_flow_that_bypasses_the_rules_has_no_verdict)
{
	struct capture_message news = { .step = CAPTURE_ENDED,
					.tunnel = { PACKET_IS_LOCAL, .in = "eth0" } };
	const Weft__Local__Trace *report;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	news.number = sent(link_b).number;
	hear(link_b, news);
	report = await_report();
	CHECK(report->verdict == HOP_UNKNOWN);
	CHECK_SCREEN(report->hops[2]->detail);
	harness_done(&harness);
}

TEST(a_liar_speaks_only_for_itself)
{
	struct capture_message lie = { .step = CAPTURE_ENDED,
				       .packet = { PACKET_IS_DROPPED, .family = "ip",
						   .table = "a; reboot", .chain = "b" } };
	const Weft__Local__Trace *report;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	lie.number = sent(link_b).number;
	hear(link_a, lie);
	CHECK_UINT(harness.n_answers, 0);
	hear(link_b, lie);
	report = await_report();
	CHECK(strcmp(report->next, "nft -a list ruleset") == 0);
	CHECK(strcmp(report->next_node, harness_hello(&harness, 3).name) == 0);
	harness_done(&harness);
}

TEST(a_refusal_is_shown_with_its_reason)
{
	struct message refusal = { .type = MESSAGE_CAPTURE,
				   .capture = { 0, CAPTURE_REFUSED, .text = "no" } };
	const struct actions *actions;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	refusal.capture.number = sent(link_b).number;
	/* harness_step() would go on with further steps, which free the report. */
	actions =
		core_step(harness.core, &(struct event){ EVENT_CONN_MESSAGE, harness.now,
							 .conn = { link_b, .message = &refusal } });
	for (size_t i = 0; i < actions->n; i++)
		record_action(&harness, &actions->items[i]);
	CHECK_SCREEN(await_report()->hops[0]->detail);
	harness_done(&harness);
}

TEST(a_node_without_a_link_is_dialled)
{
	struct endpoint control = endpoint_of(4);

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(9));
	CHECK_UINT(harness.answer.code, ANSWER_FAILED);
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(4));
	CHECK(conns_to(&harness.core->member.conns, &control));
	CHECK_SCREEN(await_report()->hops[0]->detail);
	harness_done(&harness);
}

TEST(one_trace_runs_until_its_client_leaves)
{
	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	request_trace(CLIENT + 1, underlay_of(2), underlay_of(3));
	CHECK_UINT(harness.answer.code, ANSWER_TRY_LATER);
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST_GONE, .client = CLIENT });
	CHECK(sent(link_b).step == CAPTURE_STOP && !harness.core->diag.trace);
	harness_done(&harness);
}

TEST(members_get_few_watches)
{
	struct capture_message ask = { 1, CAPTURE_ASK };

	begin();
	ask.flow = (struct flow){ underlay_of(2), underlay_of(3) };
	hear(link_a, ask);
	CHECK_SCREEN(sent(link_a).text);
	ask.flow.to = node_underlay_ip(&harness.core->node);
	for (int i = 0; i < 2 * CAPTURE_BURST; i++)
		hear(link_a, ask);
	CHECK_UINT(harness.core->diag.capture->serial, CAPTURE_BURST - 1);
	hear(link_b, ask);
	CHECK_SCREEN(sent(link_b).text);
	hear(link_b, (struct capture_message){ 1, CAPTURE_STOP });
	CHECK(harness.core->diag.capture->wanted);
	request_trace(CLIENT, ask.flow.from, ask.flow.to);
	CHECK_SCREEN(sent(link_a).text);
	CHECK_UINT(harness.core->diag.capture->serial, CAPTURE_BURST);
	harness_done(&harness);
}

TEST(a_member_has_us_send_only_within_the_cluster)
{
	struct capture_message ask = { 1, CAPTURE_ASK, .send = true };

	for (int answer = 0; answer < 2; answer++) {
		struct flow flow = { .to = ip_from4(0xcb007109) };

		begin();
		flow.from = node_underlay_ip(&harness.core->node);
		ask.answer = answer;
		ask.flow = flow_turned_if(answer, flow);
		hear(link_a, ask);
		CHECK(!harness.core->diag.capture->wanted);
		flow.to = underlay_of(3);
		ask.flow = flow_turned_if(answer, flow);
		hear(link_a, ask);
		CHECK(harness.core->diag.capture->wanted);
		harness_done(&harness);
	}
}

TEST(a_watch_ends_with_its_link)
{
	begin();
	hear(link_a,
	     (struct capture_message){
		     1, CAPTURE_ASK, { underlay_of(2), node_underlay_ip(&harness.core->node) } });
	CHECK(harness.core->diag.capture->wanted);
	harness_close(&harness, link_a);
	CHECK(!harness.core->diag.capture->wanted);
	harness_done(&harness);
}

/* harness_step() would follow with further steps, and they end the report's life. */
static const Weft__Local__Trace *report_of(struct capture_message news)
{
	struct message message = { .type = MESSAGE_CAPTURE, .capture = news };
	struct event event = { .type = EVENT_CONN_MESSAGE };
	const struct actions *actions;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	message.capture.number = sent(link_b).number;
	message.capture.step = CAPTURE_ENDED;
	event.now = harness.now;
	event.conn.conn = link_b;
	event.conn.message = &message;
	actions = core_step(harness.core, &event);
	for (size_t i = 0; i < actions->n; i++)
		record_action(&harness, &actions->items[i]);
	return await_report();
}

static const Weft__Local__Trace *report_after(struct packet_trace packet,
					      struct packet_trace tunnel)
{
	return report_of((struct capture_message){ .packet = packet, .tunnel = tunnel });
}

static bool next_names_device(const char *device, enum route_lookup_state onward)
{
	struct capture_message news = { .packet = { PACKET_IS_SEEN }, .onward = { onward } };
	bool named;

	news.packet.first = (struct flow){ ip_from4(0xcb007109), ip_from4(0xcb00710a) };
	strcpy(news.packet.in, device);
	strcpy(news.onward.device, device);
	named = strstr(report_of(news)->next, device) != NULL;
	harness_done(&harness);
	return named;
}

/* Another node chooses the name, and root pastes the command. */
TEST(only_a_plain_device_gets_into_a_command)
{
	CHECK(next_names_device("eth7", ROUTE_LOOKUP_DOWN));
	CHECK(!next_names_device("e;reboot", ROUTE_LOOKUP_DOWN));
	CHECK(next_names_device("eth7", ROUTE_LOOKUP_REACHABLE));
	CHECK(!next_names_device("e;reboot", ROUTE_LOOKUP_REACHABLE));
}

static const char *next_after(struct packet_trace packet, struct packet_trace tunnel)
{
	static char next[HINT_MAX];

	strcpy(next, report_after(packet, tunnel)->next);
	harness_done(&harness);
	return next;
}

TEST(only_what_weft_needs_has_a_hint)
{
	struct packet_trace none = { 0 },
			    drop = { PACKET_IS_DROPPED, .in = "eth0", .family = "ip",
				     .table = "t",      .chain = "c", .base_chain = "b" };
	struct ip pod, outside = ip_from4(0xcb007109);

	begin();
	pod = ip_from4(harness.core->node.settings.range.ip + 2);
	harness_done(&harness);
	drop.last = (struct flow){ outside, outside, PROTOCOL_UDP, 22 };
	CHECK(strstr(next_after(none, drop), "insert") && !strstr(next_after(none, drop), "203.") &&
	      !strstr(next_after(none, drop), "dport 22"));
	drop.last = (struct flow){ pod, pod, PROTOCOL_UDP, 22 };
	CHECK_STR(next_after(drop, none), "nft -a list chain ip t c"); /* at the input hook */
	strcpy(drop.out, "weft-vx");
	CHECK(strstr(next_after(drop, none), "nft insert rule ip t b"));
	drop.last.to = outside;
	CHECK(strstr(next_after(drop, none), "nft insert rule ip t b"));
	drop.handle = 7;
	CHECK_STR(next_after(drop, none), "nft -a list chain ip t c");
	drop.last = (struct flow){ outside, pod };
	CHECK_STR(next_after(drop, none), "nft -a list chain ip t c");
	drop.last.from = pod;
	strcpy(drop.base_chain, "b; reboot");
	CHECK_STR(next_after(drop, none), "nft -a list chain ip t c");
	strcpy(drop.base_chain, "b");
	strcpy(drop.chain, "KUBE-SERVICES");
	CHECK_STR(next_after(drop, none), "nft -a list chain ip t KUBE-SERVICES");
}

enum ports { ANY_PORT, ONE_PORT, OTHER_PORTS };

static bool advises_deletion(const char *table, const char *base_chain, enum ports ports)
{
	struct packet_trace drop = { PACKET_IS_DROPPED, .in = "eth0", .family = "ip", .chain = "c",
				     .handle = 7 };
	const Weft__Local__Trace *report;
	bool advised = false;

	strcpy(drop.table, table);
	strcpy(drop.base_chain, base_chain);
	drop.tests_port = ports != ANY_PORT;
	drop.excludes_port = ports == OTHER_PORTS;
	drop.last = (struct flow){ ip_from4(0xcb007109), ip_from4(0xcb007109), PROTOCOL_UDP, 22 };
	report = report_after(drop, (struct packet_trace){ 0 });
	for (size_t i = 0; i < report->n_notes; i++)
		advised |= strstr(report->notes[i], "nft delete rule") != NULL;
	harness_done(&harness);
	return advised;
}

TEST(only_nfts_rule_for_a_port_is_to_be_deleted)
{
	CHECK(advises_deletion("t", "b", ONE_PORT));
	CHECK(!advises_deletion("t", "b", ANY_PORT));
	CHECK(!advises_deletion("t", "b", OTHER_PORTS));
	CHECK(!advises_deletion("t; reboot", "b", ONE_PORT));
	CHECK(!advises_deletion("filter", "INPUT", ONE_PORT));
	CHECK(!advises_deletion("kube-proxy", "b", ONE_PORT));
}

/* Of a pod's packet to another pod. */
static struct packet_trace drop_in(const char *table, const char *chain, const char *in,
				   const char *out)
{
	struct packet_trace drop = { PACKET_IS_DROPPED, .family = "ip", .handle = 2,
				     .rule = "drop" };
	struct ip pod;

	begin();
	pod = ip_from4(harness.core->node.settings.range.ip + 2);
	harness_done(&harness);
	drop.last = (struct flow){ pod, pod, PROTOCOL_TCP, 5432 };
	strcpy(drop.table, table);
	strcpy(drop.chain, chain);
	strcpy(drop.base_chain, chain);
	strcpy(drop.in, in);
	strcpy(drop.out, out);
	return drop;
}

TEST(a_drop_before_routing_has_a_hint)
{
	struct packet_trace none = { 0 }, drop = drop_in("raw", "PREROUTING", "weft-vx", "");

	CHECK_STR(next_after(drop, none),
		  "iptables-nft -t raw -I PREROUTING -i weft-vx -s 10.32.0.0/20 -j ACCEPT");
	CHECK_STR(next_after(drop_in("t", "c", "weft-vx", ""), none),
		  "nft insert rule ip t c ip saddr 10.32.0.0/20 iifname weft-vx accept");
	drop.last.to = ip_from4(0xcb007109);
	CHECK_STR(next_after(drop, none), "nft -a list chain ip raw PREROUTING");
}

/* It ends the report's life. */
static void check_notes(const char *situation, const Weft__Local__Trace *report)
{
	CHECK_SCREEN_FOR(situation, report->n_notes ? report->notes[0] : NULL);
	for (size_t i = 1; i < report->n_notes; i++)
		CHECK_SCREEN(report->notes[i]);
	harness_done(&harness);
}

TEST(the_tunnels_hint_leads_to_doctor)
{
	struct packet_trace none = { 0 }, drop = drop_in("filter", "INPUT", "eth0", "");

	check_notes("dropped at the peer", report_after(none, drop));
}

/* Without the core's part of a trace: node-2 and node-3 have watched. */
static const Weft__Local__Trace *report_between(struct ip from, struct capture_message sender)
{
	struct trace_facts facts = {
		.flow = { from, underlay_of(3) },
		.sides = { { uid_of(2), "node-2", true, sender },
			   { uid_of(3), "node-3", true, { .step = CAPTURE_ENDED } } }
	};

	return trace_hops_report(&harness.core->diag, &facts);
}

TEST(the_size_is_called_untested)
{
	struct capture_message news = { .step = CAPTURE_ENDED,
					.onward = { ROUTE_LOOKUP_REACHABLE, .mtu = 1450 } };

	begin();
	check_notes("between two nodes", report_between(underlay_of(2), news));
}

TEST(a_hint_for_the_whole_range_says_so)
{
	struct packet_trace none = { 0 }, drop = drop_in("filter", "FORWARD", "weft-vx", "wf1");

	check_notes("dropped here", report_after(drop, none));
	check_notes("dropped before routing",
		    report_after(drop_in("raw", "PREROUTING", "weft-vx", ""), none));
	check_notes("dropped at the peer", report_after(none, drop));
}

/* ---- for the page */

static uint32_t join_with_probes(unsigned number)
{
	struct member_update update = member_update_of(number, 1, 1);
	const struct ledger *view = &harness.core->node.view;
	uint32_t conn = harness_join(&harness, number), block = 0;
	struct arena arena;

	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_COMMAND,
					   .command = acquire_of(number, 1, 1) });
	while (!uid_eq(&view->blocks[block].owner, &update.uid))
		block++;
	update.body.overlay_ip = view->config.range.ip + block * BLOCK_SIZE + 1;
	update.body.answers_probes = true;
	arena_init(&arena, ARENA_UNLIMITED);
	harness_sign(&harness, &update, &arena);
	harness_receive_member(&harness, conn, decode_member(update));
	arena_done(&arena);
	return conn;
}

/* It stays so: no round ends. */
static void set_path(unsigned number, uint8_t unreachable)
{
	struct uid uid = uid_of(number);
	struct peer *peer = peers_find(&harness.core->route.peers, &uid);

	REQUIRE(peer);
	peer->prober.due = instant_never();
	peer->verdict = (struct path_verdict){ unreachable ? PATH_UNREACHABLE : PATH_REACHABLE,
					       harness.now, .unreachable = unreachable };
}

static void begin_unreachable(void)
{
	harness_init_alone(&harness);
	harness.settings.probe_port = 6787;
	harness_start(&harness);
	harness_wait(&harness, 100);
	link_a = join_with_probes(2);
	link_b = join_with_probes(3);
	harness_wait(&harness, 1000);
	set_path(2, UNREACHABLE_IN);
	set_path(3, UNREACHABLE_BOTH);
}

/* True: a trace runs after somebody has looked. */
static bool look(void)
{
	harness_clear(&harness);
	(void)trace_kept(&harness.core->diag, &(int64_t){ 0 });
	harness_step(&harness, (struct event){ .type = EVENT_TIME });
	return harness.core->diag.trace;
}

/* Without the links' timers. */
static void pass_pause(void)
{
	harness.core->node.out.now = instant_add_ms(harness.now, TRACE_PAUSE_MS);
	(void)trace_kept(&harness.core->diag, &(int64_t){ 0 });
}

static const Weft__Local__Trace *kept_after(enum capture_step step)
{
	hear(link_b,
	     (struct capture_message){ sent(link_b).number, step,
				       .tunnel = { PACKET_IS_DROPPED, .handle = 1,
						   .rule = "private", .comment = "private" } });
	harness_wait(&harness, TRACE_ASK_MS + TRACE_PROBE_WAIT_MS);
	return trace_kept(&harness.core->diag, &(int64_t){ 0 });
}

TEST(the_page_traces_the_worst_path_after_each_pause)
{
	const Weft__Local__Trace *report;

	begin_unreachable();
	CHECK(!harness.core->diag.trace && look());
	CHECK(sent(link_b).yields && sent(link_b).flow.port == 6787);
	report = kept_after(CAPTURE_ENDED);
	REQUIRE(report && report->verdict == HOP_DROPPED);
	CHECK_STR(report->hops[report->n_hops - 1]->detail, "");
	CHECK(!look() && trace_kept(&harness.core->diag, &(int64_t){ 0 }));
	pass_pause();
	CHECK(harness.core->diag.trace);
	harness_done(&harness);
}

TEST(a_hint_is_not_shown_after_it_has_worked)
{
	struct uid uid = uid_of(3);

	begin_unreachable();
	CHECK(look() && kept_after(CAPTURE_ENDED));
	peers_find(&harness.core->route.peers, &uid)->verdict.unreachable = UNREACHABLE_IN;
	CHECK(!trace_kept(&harness.core->diag, &(int64_t){ 0 }));
	harness_done(&harness);
}

TEST(another_fault_waits_for_the_pause)
{
	begin_unreachable();
	CHECK(look() && kept_after(CAPTURE_ENDED));
	set_path(3, UNREACHABLE_OUT);
	CHECK(!look() && !trace_kept(&harness.core->diag, &(int64_t){ 0 }));
	pass_pause();
	CHECK(harness.core->diag.trace);
	harness_done(&harness);
}

TEST(a_refused_attempt_is_repeated_after_the_pause)
{
	begin_unreachable();
	CHECK(look() && kept_after(CAPTURE_REFUSED));
	CHECK(!look());
	pass_pause();
	CHECK(harness.core->diag.trace);
	harness_done(&harness);
}

TEST(the_page_yields_to_operators)
{
	struct capture_message ask = { 1, CAPTURE_ASK };

	begin_unreachable();
	ask.flow = (struct flow){ underlay_of(2), node_underlay_ip(&harness.core->node) };
	hear(link_a, ask);
	CHECK(!look());
	hear(link_a, (struct capture_message){ 1, CAPTURE_STOP });
	CHECK(look());
	hear(link_a, ask);
	CHECK(!harness.core->diag.trace && sent(link_b).step == CAPTURE_STOP &&
	      capture_is_for_peer(&harness.core->diag));
	hear(link_a, (struct capture_message){ 1, CAPTURE_STOP });
	CHECK(!look());
	harness_done(&harness);

	begin_unreachable();
	/* The first request is put off, because the other nodes' pods may still come. */
	request_trace(CLIENT, underlay_of(3), underlay_of(2));
	CHECK(!harness.core->diag.trace && harness.n_answers == 1);
	harness_wait(&harness, SLICES_GATHER_MS);
	CHECK(look());
	request_trace(CLIENT, underlay_of(3), underlay_of(2));
	CHECK(sent(link_b).step == CAPTURE_STOP && sent(link_a).step == CAPTURE_ASK);
	CHECK(!sent(link_a).yields && harness.n_answers == 0);
	harness_done(&harness);
}

TEST(the_pages_of_members_yield_too)
{
	struct capture_message page = { 1, CAPTURE_ASK, .yields = true }, ask;

	begin();
	page.flow = (struct flow){ underlay_of(2), node_underlay_ip(&harness.core->node) };
	ask = (struct capture_message){ 2, CAPTURE_ASK, page.flow };
	for (int i = 0; i < CAPTURE_BURST; i++)
		hear(link_a, page);
	CHECK_UINT(harness.core->diag.capture->serial, CAPTURE_BURST / 2);
	hear(link_b, ask);
	CHECK_SCREEN(sent(link_a).text);
	CHECK(harness.core->diag.capture->number == 2);
	hear(link_a, page);
	CHECK_SCREEN(sent(link_a).text);
	harness_done(&harness);
}
