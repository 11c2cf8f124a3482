/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts and stops captures for `weftctl trace`, and reports their results to the core. During a
 * capture, temporary nftables rules make the kernel report how it handles the packets of one flow.
 *
 * The work is done from a timer for two reasons. First, EVENT_CAPTURED cannot be queued while an
 * action is being executed. Second, a timer reads a bounded number of reports at a time, even if
 * another program's nftables trace causes a flood.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "io/trace/trace.h"
#include "wire/ctl/ctl.h"

enum { READ_MS = 20 };

struct agent_capture {
	struct want_capture want;
	struct capture_message news; /* the results of the latest capture */
	struct flow flow;            /* the flow that the latest capture followed */
	struct nftrace *kernel; /* the running nftables trace, or NULL; remove_capture() frees it */
	struct loop_timer timer;
	unsigned ticks;
};

static bool is_reset(const struct nftrace_header *header)
{
	enum { IP6_HEADER = 40, TCP_FLAGS = 13 };
	size_t at =
		(header->data[0] >> 4 == 4 ? 4u * (header->data[0] & 15) : IP6_HEADER) + TCP_FLAGS;

	return at < header->len && header->data[at] & TH_RST;
}

static struct packet_trace packet_trace_of(const struct nftrace_followed *followed)
{
	struct packet_trace seen = followed->packet_trace;

	(void)packet_flow((struct bytes){ followed->first.data, followed->first.len }, false,
			  &seen.first);
	(void)packet_flow((struct bytes){ followed->last.data, followed->last.len }, false,
			  &seen.last);
	seen.is_reset = seen.first.protocol == PROTOCOL_TCP && is_reset(&followed->first);
	return seen;
}

static void remove_capture(struct agent_capture *w)
{
	if (w->kernel)
		nftrace_close(w->kernel);
	free(w->kernel);
	w->kernel = NULL;
}

static void begin_capture(struct agent *agent)
{
	struct agent_capture *w = agent->capture;
	struct nftrace kernel;
	struct err err = { 0 };

	w->news = (struct capture_message){ w->want.number, CAPTURE_RUNS };
	w->flow = w->want.flow;
	if (agent->config.gossip_only)
		err_refuse(&err, EOPNOTSUPP, "it runs with --data-plane=off");
	else if (nftrace_open(&kernel, &w->want, &err) == 0)
		w->kernel = xmemdup(&kernel, sizeof(kernel));
	if (!w->kernel) {
		w->news.step = CAPTURE_REFUSED;
		snprintf(w->news.text, sizeof(w->news.text), "%.*s", CAPTURE_TEXT_MAX,
			 ERR_TEXT(&err));
	}
	agent_event(agent, &(struct event){ .type = EVENT_CAPTURED, .captured.news = &w->news });
}

static void read_capture(struct agent *agent, bool ends)
{
	struct agent_capture *w = agent->capture;
	struct nftrace *kernel = w->kernel;
	bool emptied = nftrace_read(kernel);
	struct event event = { .type = EVENT_CAPTURED,
			       .captured = { &w->news, kernel->packet.direction,
					     kernel->packet.chain } };

	if (!ends && kernel->packet.packet_trace.verdict == w->news.packet.verdict &&
	    kernel->tunnel.packet_trace.verdict == w->news.tunnel.verdict)
		return;
	w->news.step = ends ? CAPTURE_ENDED : CAPTURE_RUNS;
	w->news.packet = packet_trace_of(&kernel->packet);
	w->news.tunnel = packet_trace_of(&kernel->tunnel);
	w->news.legacy = kernel->legacy;
	w->news.lossy = kernel->lossy || (ends && !emptied);
	if (ends) {
		route_lookup_check(&w->flow, kernel->packet.mark, &w->news.onward, &w->news.back);
		w->news.onward.has_filter = ebpf_veth_has_foreign_filters(w->news.onward.device);
		w->news.back.has_filter = ebpf_veth_has_foreign_filters(w->news.back.device);
		remove_capture(w);
	}
	agent_event(agent, &event);
}

static void on_capture_timer(void *arg)
{
	struct agent *agent = arg;
	struct agent_capture *w = agent->capture;
	struct flow probe = flow_turned_if(w->want.answer, w->want.flow);

	if (w->kernel)
		read_capture(agent, w->want.number != w->news.number);
	if (!w->kernel && w->want.number != 0 && w->want.number != w->news.number)
		begin_capture(agent);
	/* Send the test packet repeatedly, because the other node may start its capture after ours
	 * and miss the first one. We ignore send errors here: read_capture() looks up the routes
	 * when the capture ends, and shows the user what is wrong with them. */
	if (w->kernel && w->want.send && w->ticks++ % (SEND_PROBE_MS / READ_MS) == 0)
		(void)send_probe(&probe, 0, NULL);
	if (w->kernel)
		loop_timer_start(&w->timer, READ_MS);
}

void agent_capture(struct agent *agent, const struct want_capture *want)
{
	agent->capture->want = *want;
	agent_ebpf_trace(agent, want);
	loop_timer_start(&agent->capture->timer, 0);
}

/* Removes any leftover trace table. Before Linux 5.12, the table remains if the agent is killed
 * during a capture. */
void agent_capture_open(struct agent *agent)
{
	struct netlink nl;

	agent->capture = arena_alloc(&agent->parts, sizeof(*agent->capture));
	loop_timer_init(&agent->loop, &agent->capture->timer, on_capture_timer, agent);
	if (agent->config.gossip_only ||
	    netlink_open(&nl, NETLINK_NETFILTER, &(struct err){ 0 }) < 0)
		return;
	nftrace_sweep(&nl);
	netlink_close(&nl);
}

void agent_capture_close(struct agent *agent)
{
	if (agent->capture)
		remove_capture(agent->capture);
}
