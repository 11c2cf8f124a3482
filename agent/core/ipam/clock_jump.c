/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/clock_jump.h"

#include "core/node/node.h"

/* A restored socket may hold old frames. Only a new handshake proves that a frame is recent. */
static void clock_jumped(struct core *core, int64_t offset_ms)
{
	struct clock *clock = &core->clock;

	out_trace(&core->out, TRACE_WARN,
		  "the clock jumped by %+lld s, as after a restored snapshot -> new pods wait "
		  "until another node confirms the ledger",
		  (long long)(offset_ms - clock->offset_ms) / 1000);
	clock->offset_ms = offset_ms;
	clock->n_jumps++;
	clock->holds = true;
	clock->known_version = core->trust.least_version;
	clock->awaited_version = 0;
	for (size_t i = 0; i < core->links.n; i++)
		link_bye(core->links.items[i], BYE_SUPERSEDED, "the clock jumped", &core->out);
	dial_at_once(core);
	core->ipam_hooks->clock_jumped(core->top);
}

void clock_read(struct core *core, int64_t offset_ms)
{
	if (!core_in_cluster(core))
		core->clock.offset_ms = core->clock.confirmed_offset_ms = offset_ms;
	else if (clock_differs(&core->clock, offset_ms))
		clock_jumped(core, offset_ms);
}

/* The lowest version counts: a liar can name one that never comes. */
void clock_ping(struct core *core, struct link *link, const struct ping *ping)
{
	struct clock *clock = &core->clock;
	uint64_t version = ping->ledger_version;

	link->clock_known = ping->wall_s != 0;
	link->clock_ahead_s = (int32_t)(ping->wall_s - core->out.wall_s);
	if (!clock->holds || !GUARD(clock_witness_recent, version >= clock->known_version) ||
	    !GUARD(clock_witness_member, gossip_row(core, &link->uid)))
		return;
	if (!clock->awaited_version || version < clock->awaited_version)
		clock->awaited_version = version;
}

static bool is_only_member(const struct core *core)
{
	for (size_t i = 0; i < core->view.n_peers; i++)
		if (core->view.peers[i].status == PEER_ATTACHED &&
		    !uid_eq(&core->view.peers[i].uid, &core->settings.uid))
			return false;
	return core->view.version > 0;
}

void clock_run(struct core *core)
{
	struct clock *clock = &core->clock;
	bool witnessed = clock->awaited_version &&
			 GUARD(clock_view_reached, core->view.version >= clock->awaited_version);

	if (!clock->holds || !(witnessed || is_only_member(core)))
		return;
	clock->holds = false;
	clock->confirmed_offset_ms = clock->offset_ms;
	durable_note_clock(core);
	out_event(&core->out, TRACE_INFO,
		  "ledger version %llu is confirmed after the clock's jump -> pods no longer wait",
		  (unsigned long long)core->view.version);
}
