/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes conntrack entries that have become stale because a pod's address was freed, a host port
 * was added, a published port or an exit has changed, or the route to another node was switched to
 * WireGuard. Finding them requires a dump of the whole conntrack table, which is slow. Requests are
 * therefore collected for a while, and a worker thread handles them together.
 */
#include "daemon/daemon.h"

#include <stdlib.h>

#include "base/vec.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/ruleset.h"

/* One dump serves all addresses that are freed within GATHER_MS. The delay is safe, because a freed
 * address is withheld from other pods for much longer. Pods on other nodes are deleted all the
 * time, so their addresses are collected for GATHER_REMOTE_MS. */
enum { GATHER_MS = 1000, GATHER_REMOTE_MS = 3000 };

struct agent_conntrack {
	struct agent_freed {
		size_t n, cap;
		struct conntrack_address *items; /* the addresses of deleted pods, sorted */
		struct prefix48 prefix6; /* the pods' IPv6 prefix, from the latest request */
	} waiting, running;
	/* Newly added host ports. The running dump removes older flows to these ports, which lack
	 * the DNAT that would take them to the pod. */
	struct port_mappings ports;
	/* Routes that have just switched to WireGuard. The running dump removes the flows on them
	 * that now need SNAT. */
	struct conntrack_moves moves;
	/* It is set while the dump also looks for the flows of published ports and exits. */
	struct conntrack_judge judge;
	/* The pod addresses that received connectionless flows, such as UDP, according to the last
	 * dump. Between dumps, nftables rules record further such addresses. If a deleted pod on
	 * another node is not among them, we can skip the dump. */
	struct conntrack_asked asked;
	struct instant asked_until;
	uint32_t asked_serial;
	struct loop_timer timer;
	struct instant due; /* when the timer fires; 0 if it is idle */
	struct err err;     /* the result of the dump, set by the worker thread */
	bool failing;       /* the last dump failed, which is logged only once */
};

static void dump_within(struct agent_conntrack *purge, uint32_t ms)
{
	if (purge->due.ms != 0 && instant_diff_ms(purge->due, loop_now()) <= ms)
		return;
	purge->due = instant_add_ms(loop_now(), ms);
	loop_timer_start(&purge->timer, ms);
}

static size_t place_of_address(const struct agent_freed *freed, uint32_t ip)
{
	return VEC_LOWER_BOUND(freed->n, i, freed->items[i].ip < ip);
}

/* Marks whether a new pod has taken a freed address. Returns false if the address is not listed. */
static bool set_reused(struct agent_freed *freed, uint32_t ip, bool reused)
{
	size_t at = place_of_address(freed, ip);

	if (at == freed->n || freed->items[at].ip != ip)
		return false;
	freed->items[at].reused = reused;
	return true;
}

static void purge_run(void *arg)
{
	struct agent *agent = arg;
	struct agent_conntrack *purge = agent->conntrack;

	(void)conntrack_purge(purge->running.n, purge->running.items, purge->running.prefix6,
			      &purge->ports, &purge->moves, purge->judge, &purge->asked,
			      &purge->err);
}

static void purge_done(void *arg)
{
	struct agent *agent = arg;
	struct agent_conntrack *purge = agent->conntrack;

	if (purge->err.code && !purge->failing)
		log_line(agent->log, LOG_WARN,
			 "stale conntrack entries cannot be removed: %s -> they stay "
			 "until they expire; try 'modprobe nf_conntrack_netlink'",
			 ERR_TEXT(&purge->err));
	purge->failing = purge->err.code != 0;
	for (size_t i = 0; i < purge->running.n; i++)
		ebpf_doubt_address(agent->ebpf_programs, purge->running.items[i].ip);
	if (purge->judge.is_stale)
		stale_flows_end(purge->judge.arg);
	purge->judge = (struct conntrack_judge){ 0 };
	port_mappings_done(&purge->ports);
	free(purge->moves.runs);
	purge->moves = (struct conntrack_moves){ 0 };
	free(purge->running.items);
	purge->running = (struct agent_freed){ 0 };
}

static bool has_work(const struct agent_conntrack *purge)
{
	return purge->running.n > 0 || purge->ports.n > 0 || purge->moves.n > 0 ||
	       purge->judge.is_stale;
}

/* Returns true if the dump can be skipped. The deletion of a pod on another node requires one only
 * if the pod received connectionless flows. That is rare, because most pods serve only TCP. */
static bool is_dump_needless(struct agent_conntrack *purge, struct ruleset *ruleset)
{
	if (purge->ports.n > 0 || purge->moves.n > 0 || purge->judge.is_stale || purge->failing ||
	    instant_reached(loop_now(), purge->asked_until) ||
	    purge->asked_serial != ruleset_asked_serial(ruleset) ||
	    !ruleset_read_asked(ruleset, &purge->asked))
		return false;
	for (size_t i = 0; i < purge->running.n; i++) {
		const struct conntrack_address *address = &purge->running.items[i];

		if (!address->remote || purge->asked.by_address[address->ip % ASKED_ADDRESSES])
			return false;
	}
	return true;
}

static struct stale_flows *stale_flows_of(struct agent *agent)
{
	return access_io_stale_flows(dataplane_access_io(agent->kernel));
}

static void on_purge_timer(void *arg)
{
	struct agent *agent = arg;
	struct agent_conntrack *purge = agent->conntrack;
	struct ruleset *ruleset = dataplane_ruleset(agent->kernel);
	int64_t trust_ms;

	if (has_work(purge)) {
		loop_timer_start(&purge->timer, GATHER_MS);
		return;
	}
	purge->due.ms = 0;
	purge->running = purge->waiting;
	purge->waiting = (struct agent_freed){ 0 };
	dataplane_pop_new_ports(agent->kernel, &purge->ports);
	dataplane_pop_moves(agent->kernel, &purge->moves);
	if (stale_flows_are_due(stale_flows_of(agent))) {
		purge->judge =
			(struct conntrack_judge){ stale_flows_include, stale_flows_of(agent) };
		stale_flows_begin(purge->judge.arg);
	}
	if (!has_work(purge))
		return;
	if (is_dump_needless(purge, ruleset)) {
		purge_done(agent);
		return;
	}
	/* This dump also rebuilds `asked`, which lets us skip later dumps. The pods' IPv6 prefix
	 * reaches us only together with freed addresses. Without any, the dump would overlook IPv6
	 * flows, so we do not trust its `asked` at all. */
	trust_ms = purge->running.n > 0 ? NFT_ASKED_MS - GATHER_REMOTE_MS : 0;
	purge->asked_until = instant_add_ms(loop_now(), trust_ms);
	purge->asked = (struct conntrack_asked){ agent->range };
	purge->asked_serial = ruleset_asked_serial(ruleset);
	loop_work(&agent->loop, purge_run, purge_done, agent);
}

void agent_conntrack_open(struct agent *agent)
{
	agent->conntrack = arena_alloc(&agent->parts, sizeof(*agent->conntrack));
	loop_timer_init(&agent->loop, &agent->conntrack->timer, on_purge_timer, agent);
}

void agent_conntrack_purge(struct agent *agent, uint32_t ip, struct prefix48 prefix6, bool remote)
{
	struct agent_freed *waiting = &agent->conntrack->waiting;
	size_t at = place_of_address(waiting, ip);

	if (!prefix48_is_none(prefix6))
		waiting->prefix6 = prefix6;
	dump_within(agent->conntrack, remote ? GATHER_REMOTE_MS : GATHER_MS);
	if (!set_reused(waiting, ip, false)) {
		(void)VEC_INSERT(waiting->items, waiting->n, waiting->cap, at);
		waiting->items[at].ip = ip;
		waiting->items[at].reused = false;
	}
	waiting->items[at].remote = remote;
}

void agent_conntrack_after_pass(struct agent *agent)
{
	if (dataplane_has_new_ports(agent->kernel) || dataplane_has_moves(agent->kernel))
		dump_within(agent->conntrack, GATHER_MS);
	if (stale_flows_are_due(stale_flows_of(agent)) && !has_work(agent->conntrack))
		dump_within(agent->conntrack, 0);
}

void agent_conntrack_cancel_purge(struct agent *agent, uint32_t ip)
{
	(void)set_reused(&agent->conntrack->waiting, ip, true);
	(void)set_reused(&agent->conntrack->running, ip, true);
}

void agent_conntrack_close(struct agent *agent)
{
	if (agent->conntrack)
		free(agent->conntrack->waiting.items);
}
