/* SPDX-License-Identifier: Apache-2.0 */
/* `weftctl trace` among members that are silent, greedy or false. test/rig has the kernel. */
#include "base/text.h"
#include "core/explanation.h"
#include "core/state.h"
#include "core/trace.h"
#include "core/watch.h"
#include "neighbours.h"

enum { CLIENT = 77 };

static struct door door;
static uint32_t link_a, link_b;

static struct ip underlay_of(unsigned number)
{
	return door_member_of(number, 1, 1).body.vtep_ip;
}

static void begin(void)
{
	between_two(&door, &link_a, &link_b);
	for (unsigned i = 2; i <= 4; i++)
		door_tell(&door, link_a, door_member_of(i, 1, 1));
	door_forget(&door);
}

static void request_trace(uint32_t client, struct ip from, struct ip to)
{
	struct explain_request asked = { text_ip(TEXT_BUF(IP), from.b, from.len),
					 text_ip(TEXT_BUF(IP), to.b, to.len), 0, 0, "" };
	struct request request = { REQUEST_TRACE, client, .explain = &asked };

	door.n_answers = 0;
	door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

/* The last one over this link. */
static struct watch_message sent(uint32_t link)
{
	const struct door_sent *last = door_sent(&door, link, MESSAGE_WATCH);

	return last ? last->message.watch : (struct watch_message){ 0 };
}

static void hear(uint32_t link, struct watch_message watch)
{
	door_hear(&door, link, &(struct message){ .type = MESSAGE_WATCH, .watch = watch });
}

/* The report lives until the next step. */
static const struct trace_report *await_report(void)
{
	while (door.n_answers == 0) {
		door.now = instant_add_ms(door.now, 100);
		door_step(&door, (struct event){ .type = EVENT_TIME });
	}
	REQUIRE(door.answer.trace);
	return door.answer.trace;
}

static struct watch_message left_by_tunnel(uint32_t number, enum watch_step step)
{
	return (struct watch_message){ number, step, .packet = { FATE_LEFT, .out = "weft-vx" },
				       .tunnel = { FATE_LEFT, .out = "eth0" } };
}

static void a_silent_node_is_not_blamed(void)
{
	const struct trace_report *report;
	uint32_t number;

	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	number = sent(link_b).number;
	CHECK(sent(link_b).step == WATCH_ASK && sent(link_a).step == WATCH_UNKNOWN);
	door_wait(&door, TRACE_ASK_MS);
	hear(link_a, left_by_tunnel(number, WATCH_RUNS));
	hear(link_a, left_by_tunnel(number, WATCH_ENDED));
	report = await_report();
	CHECK(report->verdict == HOP_UNKNOWN && strstr(report->summary, "was not watched"));
	CHECK(strstr(report->next, "weftctl trace"));
	CHECK_UINT(links_find(&door.core->links, link_b)->state, LINK_UP);
	door_done(&door);
}

static enum hop_result verdict_of_no_arrival(int64_t late_ms, bool lossy)
{
	enum hop_result verdict;
	uint32_t number;

	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	number = sent(link_b).number;
	door_wait(&door, late_ms);
	hear(link_b, (struct watch_message){ number, WATCH_RUNS });
	hear(link_a, left_by_tunnel(number, WATCH_RUNS));
	door_wait(&door, TRACE_FLIGHT_MS);
	CHECK_UINT(sent(link_b).step, WATCH_STOP);
	hear(link_a, left_by_tunnel(number, WATCH_ENDED));
	hear(link_b, (struct watch_message){ number, WATCH_ENDED, .lossy = lossy });
	verdict = await_report()->verdict;
	door_done(&door);
	return verdict;
}

static void only_an_unbroken_watch_proves_a_loss(void)
{
	CHECK_UINT(verdict_of_no_arrival(0, false), HOP_DROPPED);
	CHECK_UINT(verdict_of_no_arrival(0, true), HOP_UNKNOWN);
	CHECK_UINT(verdict_of_no_arrival(TRACE_ASK_MS, false), HOP_UNKNOWN);
}

/* Only its tunnel packets pass a hook. */
static void a_flow_on_the_fast_path_has_no_verdict(void)
{
	struct watch_message news = { .step = WATCH_ENDED, .tunnel = { FATE_LOCAL, .in = "eth0" } };
	const struct trace_report *report;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	news.number = sent(link_b).number;
	hear(link_b, news);
	report = await_report();
	CHECK(report->verdict == HOP_UNKNOWN && strstr(report->hops[2].detail, "fast path"));
	door_done(&door);
}

static void a_liar_speaks_only_for_itself(void)
{
	struct watch_message lie = { .step = WATCH_ENDED,
				     .packet = { FATE_DROPPED, .family = "ip", .table = "a; reboot",
						 .chain = "b" } };
	const struct trace_report *report;

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	lie.number = sent(link_b).number;
	hear(link_a, lie);
	CHECK_UINT(door.n_answers, 0);
	hear(link_b, lie);
	report = await_report();
	CHECK(strcmp(report->next, "nft -a list ruleset") == 0);
	CHECK(strcmp(report->next_node, door_hello_of(&door, 3).name) == 0);
	door_done(&door);
}

static void a_refusal_is_shown_with_its_reason(void)
{
	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(3));
	hear(link_b, (struct watch_message){ sent(link_b).number, WATCH_REFUSED, .text = "no" });
	CHECK(strcmp(await_report()->hops[0].detail, "no") == 0);
	door_done(&door);
}

static void a_node_without_a_link_is_dialled(void)
{
	struct endpoint control = endpoint_of(4);

	begin();
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(9));
	CHECK_UINT(door.answer.code, ANSWER_FAILED);
	request_trace(CLIENT, ip_from4(0xcb007109), underlay_of(4));
	CHECK(links_to(&door.core->links, &control));
	CHECK(strstr(await_report()->hops[0].detail, "cannot be reached"));
	door_done(&door);
}

static void one_trace_runs_until_its_client_leaves(void)
{
	begin();
	request_trace(CLIENT, underlay_of(2), underlay_of(3));
	request_trace(CLIENT + 1, underlay_of(2), underlay_of(3));
	CHECK_UINT(door.answer.code, ANSWER_TRY_LATER);
	door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = CLIENT });
	CHECK(sent(link_b).step == WATCH_STOP && !door.core->trace);
	door_done(&door);
}

static void members_get_few_watches(void)
{
	struct watch_message ask = { 1, WATCH_ASK };

	begin();
	ask.flow = (struct flow){ underlay_of(2), underlay_of(3) };
	hear(link_a, ask);
	CHECK(strstr(sent(link_a).text, "neither"));
	ask.flow.to = core_address(door.core);
	for (int i = 0; i < 2 * WATCH_BURST; i++)
		hear(link_a, ask);
	CHECK_UINT(door.core->watch->serial, WATCH_BURST - 1);
	hear(link_b, ask);
	CHECK(strstr(sent(link_b).text, "another trace"));
	hear(link_b, (struct watch_message){ 1, WATCH_STOP });
	CHECK(door.core->watch->wanted);
	request_trace(CLIENT, ask.flow.from, ask.flow.to);
	CHECK(strstr(sent(link_a).text, "of its own"));
	CHECK_UINT(door.core->watch->serial, WATCH_BURST);
	door_done(&door);
}

static void a_watch_ends_with_its_link(void)
{
	begin();
	hear(link_a,
	     (struct watch_message){ 1, WATCH_ASK, { underlay_of(2), core_address(door.core) } });
	CHECK(door.core->watch->wanted);
	door_close(&door, link_a);
	CHECK(!door.core->watch->wanted);
	door_done(&door);
}

int main(void)
{
	RUN(a_silent_node_is_not_blamed);
	RUN(only_an_unbroken_watch_proves_a_loss);
	RUN(a_flow_on_the_fast_path_has_no_verdict);
	RUN(a_liar_speaks_only_for_itself);
	RUN(a_refusal_is_shown_with_its_reason);
	RUN(a_node_without_a_link_is_dialled);
	RUN(one_trace_runs_until_its_client_leaves);
	RUN(members_get_few_watches);
	RUN(a_watch_ends_with_its_link);
	return check_report();
}
