/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Passes the filter to nftables, and reports denied packets, which arrive over NFLOG, to the core.
 */
#include "daemon/daemon.h"

#include <errno.h>

#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"
#include "wire/ctl/ctl.h"

enum { REFUSALS_PER_SECOND = 200 }; /* the limit on denied packets reported, across all chains */

struct agent_filter {
	bool is_needed;     /* policies must be enforced on this node */
	struct netlink log; /* the NFLOG socket */
	struct loop_watch watch;
	bool listens, failed;  /* whether the NFLOG socket is open, or failed to open */
	struct instant second; /* the end of the second in which `refusals` were counted */
	uint32_t refusals;
};

/* ---- reporting packets that a policy has denied */

static void report_denial(void *arg, const struct nflog_refusal *refusal)
{
	struct agent *agent = arg;
	struct agent_filter *f = agent->filter;
	struct event event = { .type = EVENT_REFUSED };

	if (instant_diff_ms(loop_now(), f->second) >= 0) {
		f->second = instant_add_ms(loop_now(), 1000);
		f->refusals = 0;
	}
	event.refused.direction = refusal->direction;
	event.refused.chain = refusal->chain;
	if (agent->end == AGENT_RUNNING && f->refusals++ < REFUSALS_PER_SECOND &&
	    packet_flow(refusal->packet, refusal->answer, &event.refused.flow))
		agent_event(agent, &event);
}

static void on_refusals(void *arg)
{
	struct agent *agent = arg;

	nflog_receive(&agent->filter->log, report_denial, arg);
}

/* Opens the NFLOG socket on which the kernel reports denied packets. A failure due to a missing
 * kernel module is not logged here, because io/ruleset reports it. */
static void listen_to_refusals(struct agent *agent)
{
	struct agent_filter *f = agent->filter;
	struct err err = { 0 };

	f->listens =
		nflog_open(&f->log, NFT_LOG_GROUP, &err) == 0 &&
		loop_watch_init(&agent->loop, &f->watch, f->log.fd, on_refusals, agent, &err) == 0;
	if (!f->listens)
		netlink_close(&f->log);
	if (err.code == EPERM && !f->failed)
		log_line(agent->log, LOG_WARN,
			 "%s -> refused flows are not logged while another program uses this "
			 "NFLOG group",
			 ERR_TEXT(&err));
	f->failed = !f->listens;
}

void agent_filter_tick(struct agent *agent)
{
	if (agent->filter->failed && agent->filter->is_needed)
		listen_to_refusals(agent);
}

/* ---- receiving a new filter from the core */

void agent_filter(struct agent *agent, const struct filter *filter)
{
	struct agent_filter *f = agent->filter;

	if (agent->config.gossip_only)
		return;
	f->is_needed = filter->needed;
	if (filter->needed && !f->listens && !f->failed)
		listen_to_refusals(agent);
	ruleset_want_filter(dataplane_ruleset(agent->kernel), filter);
	if (ruleset_filter_is_due(dataplane_ruleset(agent->kernel)))
		loop_soon(&agent->loop);
}

void agent_filter_open(struct agent *agent)
{
	agent->filter = arena_alloc(&agent->parts, sizeof(*agent->filter));
}

void agent_filter_close(struct agent *agent)
{
	if (agent->filter && agent->filter->listens)
		netlink_close(&agent->filter->log);
}
