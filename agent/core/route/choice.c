/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses which of the candidate paths between two nodes should carry their pod traffic.
 *
 * A path's cost is its loss, per mille, plus penalties in the same unit. A pair switches to another
 * working path in two cases:
 *
 * 1. The new path is cheaper even if we assume the upper bound of its loss, and the lower bound for
 * the current path.
 *
 * 2. The new path is of a preferred kind, is stable, and is cheaper by its measured loss.
 *
 * The gap between these two conditions is the only hysteresis, and it never keeps a pair on a dead
 * path.
 *
 * The kinds of path, in order of preference, are native (without encapsulation), a direct tunnel, a
 * tunnel to the external address of the peer's NAT, a public relay, and a relay in somebody's home.
 * The bounds on a path's loss are those of the confidence interval from history.c.
 */
#include "core/route/choice.h"

enum {
	COST_TUNNEL = 30,
	COST_OUTER = 10,
	COST_RELAY = 50,
	/* On top of COST_RELAY, because a home's upload is thin, and not ours to use. */
	COST_HOME_RELAY = 40,
	/* The penalties for latency and for a reduced MTU only break ties. Together they are below
	 * COST_RELAY, so a healthy direct link always beats a relay. */
	COST_RTT_MAX = 20,
	COST_SMALL_MTU = 10,
	RTT_US_PER_COST = 10000,
	COST_NO_TCP = 750,
	COST_NO_WIREGUARD = HISTORY_ALL,
	/* When we consider returning to a preferred path, loss is multiplied by this factor, so
	 * that a few lucky probes are not mistaken for a repair. */
	RETURN_WEIGHT = 3,
	/* We ask for extra probes if another path seems cheaper by more than this. A smaller
	 * difference would stay within the statistical error, so the probes would be wasted. */
	PROVABLE_GAP = 80,
};

static unsigned cost_of_kind(const struct choice_path *path)
{
	if (path->kind == PATH_KIND_NATIVE)
		return 0;
	if (path->kind == PATH_KIND_RELAYED)
		return COST_TUNNEL + COST_RELAY + (path->is_through_home ? COST_HOME_RELAY : 0);
	return path->is_outer ? COST_TUNNEL + COST_OUTER : COST_TUNNEL;
}

static unsigned cost_of(const struct choice_path *path, unsigned loss)
{
	unsigned cost = loss + cost_of_kind(path), of_rtt = path->rtt_us / RTT_US_PER_COST;

	if (path->kind == PATH_KIND_NONE)
		return HISTORY_ALL;
	cost += of_rtt < COST_RTT_MAX ? of_rtt : COST_RTT_MAX;
	if (path->mtu)
		cost += COST_SMALL_MTU;
	if (path->loses_tcp)
		cost += COST_NO_TCP;
	if (path->loses_wireguard)
		cost += COST_NO_WIREGUARD;
	return cost;
}

static unsigned measured_cost(const struct choice_path *path)
{
	return cost_of(path, path->loss.measured);
}

static bool is_preferred(const struct choice_path *path, const struct choice_path *present)
{
	return cost_of_kind(path) < cost_of_kind(present);
}

static bool wins(const struct choice_path *path, const struct choice_path *present)
{
	if (cost_of(path, path->loss.most) < cost_of(present, present->loss.least))
		return true;
	return is_preferred(path, present) && path->is_stable &&
	       cost_of(path, RETURN_WEIGHT * path->loss.measured) <
		       cost_of(present, RETURN_WEIGHT * present->loss.measured);
}

static bool may_win(const struct choice_path *path, const struct choice_path *present)
{
	if (measured_cost(path) + PROVABLE_GAP < measured_cost(present))
		return true;
	return is_preferred(path, present) && path->works &&
	       cost_of(path, 0) < measured_cost(present);
}

struct choice choice_make(size_t n, const struct choice_path *paths, size_t current)
{
	struct choice choice = { current };

	for (size_t i = 0; i < n; i++) {
		const struct choice_path *path = &paths[i];

		if (i == current || path->kind == PATH_KIND_NONE)
			continue;
		if (may_win(path, &paths[current]))
			choice.needs_probes = true;
		if (path->works && wins(path, &paths[current]) &&
		    measured_cost(path) < measured_cost(&paths[choice.path]))
			choice.path = i;
	}
	return choice;
}
