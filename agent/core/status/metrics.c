/* SPDX-License-Identifier: Apache-2.0 */
#include "core/status/metrics.h"

#include <stdlib.h>

#include "base/vec.h"
#include "core/node/node.h"
#include "core/policy/orphans.h"
#include "core/route/probe_faults.h"
#include "core/status/dial.h"
#include "core/status/report.h"
#include "core/status/wg.h"

_Static_assert((int)GAUGES_PATHS_MAX == (int)PATHS_MAX, "each path has a row");
_Static_assert((int)GAUGES_PATH_STATES == (int)PATH_TORN + 1, "each state has a row");

/* Peers that are down or not heard of. */
struct absentees {
	size_t n, cap;
	struct uid *uids; /* owned; in order */
};

/* False: it is an absentee. */
static bool count_peer(const struct core *core, const struct member *member,
		       struct gauges_peers *peers)
{
	enum liveness liveness;
	uint64_t ms;

	if (!member) {
		peers->unheard++;
		return false;
	}
	liveness = accusations_liveness(core, member, core->out.now);
	peers->alive += liveness == LIVENESS_ALIVE;
	peers->suspect += liveness == LIVENESS_SUSPECT;
	if (liveness != LIVENESS_DOWN)
		return true;
	peers->down++;
	ms = (uint64_t)instant_diff_ms(core->out.now, member->since);
	peers->longest_down_ms = ms > peers->longest_down_ms ? ms : peers->longest_down_ms;
	return false;
}

/* Walks rows and members side by side: at 10,000 nodes a search for each takes milliseconds. */
static struct gauges_peers count_peers(const struct core *core, struct absentees *absent)
{
	const struct members *members = &core->members;
	struct gauges_peers peers = { 0 };
	size_t at = 0;

	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[core->view.by_uid[i]];
		const struct member *member = NULL;

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &core->settings.uid))
			continue;
		while (at < members->n &&
		       uid_cmp(&members->slots[members->ring[at]]->uid, &row->uid) <= 0)
			member = members->slots[members->ring[at++]];
		if (count_peer(core, member && uid_eq(&member->uid, &row->uid) ? member : NULL,
			       &peers))
			continue;
		absent->uids =
			vec_reserve(absent->uids, &absent->cap, absent->n + 1, sizeof(struct uid));
		absent->uids[absent->n++] = row->uid;
	}
	return peers;
}

static uint32_t count_links_in(const struct core *core, enum link_state state)
{
	return (uint32_t)(links_count(&core->links, state, true) +
			  links_count(&core->links, state, false));
}

static struct gauges_links count_links(const struct core *core)
{
	return (struct gauges_links){
		.connecting = count_links_in(core, LINK_CONNECT),
		.greeting = count_links_in(core, LINK_HANDSHAKE) + count_links_in(core, LINK_HELLO),
		.up = count_links_in(core, LINK_UP),
		.missed = (uint32_t)targets_count_missed(core),
		.closed = core->links.closed,
	};
}

static void read_paths(const struct core *core, struct gauges *ret)
{
	static const char *const words[GAUGES_PATH_STATES] = {
		[PATH_UNKNOWN] = "unknown", [PATH_WHOLE] = "whole",   [PATH_SLOW] = "slow",
		[PATH_SMALL] = "small",     [PATH_SILENT] = "silent", [PATH_TORN] = "torn",
	};

	for (size_t i = 0; i < GAUGES_PATH_STATES; i++)
		ret->path_states[i].name = words[i];
	ret->torn = core->paths.torn_from_all;
	for (size_t i = 0; i < core->paths.n && i < GAUGES_PATHS_MAX; i++) {
		const struct path *path = &core->paths.items[i];
		const struct peer_row *row = ledger_member(&core->view, &path->uid);

		if (!row)
			continue;
		ret->path_states[path->state].n++;
		ret->torn |= path_faults_unexplained(core, path) != 0;
		ret->paths[ret->n_paths++] = (struct gauges_path){
			.peer = row->name,
			.state = words[path->state],
			.answers = path->state == PATH_WHOLE || path->state == PATH_SLOW ||
				   path->state == PATH_SMALL,
			.rtt_us = path->rtt_us,
		};
	}
}

static struct gauges_addresses count_addresses(const struct core *core)
{
	struct blocks_counts counts = blocks_count(&core->blocks);
	struct gauges_addresses addresses = { .used = counts.used,
					      .resting = counts.resting,
					      .free = counts.free,
					      .pods = (uint32_t)core->pods.n,
					      .orphans = orphans_count(core) };

	for (size_t i = 0; i < core->pod_requests.n_hungry; i++)
		if (core->pod_requests.hungry[i].request.pod.ip)
			addresses.awaited_exact++;
		else
			addresses.awaited++;
	return addresses;
}

static bool is_absent(const struct absentees *absent, const struct uid *uid)
{
	size_t at = VEC_LOWER_BOUND(absent->n, i, uid_cmp(&absent->uids[i], uid) < 0);

	return at < absent->n && uid_eq(&absent->uids[at], uid);
}

static struct gauges_blocks count_blocks(const struct core *core, const struct absentees *absent)
{
	struct gauges_blocks blocks = { .all = core->view.n_blocks };

	for (uint32_t i = 0; i < blocks.all; i++) {
		const struct block_row *row = &core->view.blocks[i];

		blocks.free += row->state == BLOCK_FREE;
		blocks.owned += row->state == BLOCK_OWNED;
		blocks.cooling += row->state == BLOCK_COOLING;
		blocks.held += row->state == BLOCK_HELD;
		blocks.unreachable += row->state == BLOCK_OWNED && is_absent(absent, &row->owner);
	}
	return blocks;
}

void gauges_read(const struct core *core, struct gauges *ret)
{
	struct absentees absent = { 0 };

	*ret = (struct gauges){
		.agent_version = core->settings.facts.agent_version,
		.ready = pod_requests_ready(core, &(struct answer){ 0 }),
		.peers = count_peers(core, &absent),
		.links = count_links(core),
		.firewall = *path_faults_kernel_text(core, KERNEL_FIREWALL),
		.kernel_wanted = core->kernel.wanted,
		.kernel_refused = core->kernel.failed,
		.addresses = count_addresses(core),
		.ledger_version = core->view.version,
		.keeper = leader_state_name(report_keeper_state(core)),
	};
	ret->blocks = count_blocks(core, &absent);
	free(absent.uids);
	memcpy(ret->repaired, core->kernel_repaired, sizeof(ret->repaired));
	memcpy(ret->dropped, core->kernel.dropped, sizeof(ret->dropped));
	ret->encrypts = report_pairs_count(core, &ret->pairs);
	read_paths(core, ret);
}
