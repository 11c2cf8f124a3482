/* SPDX-License-Identifier: Apache-2.0 */
#include "wireguard.h"

#include <sodium/crypto_scalarmult.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "network.h"
#include "node.h"

enum { HEARD_MS = 10000 }; /* by then all nodes know a new rule */

void wireguard_begin(struct world *world)
{
	size_t n = world->n_nodes;

	world->climate.probes = 1;
	world->wireguard = xcalloc(1, sizeof(*world->wireguard));
	world->wireguard->hosts = xcalloc(n, sizeof(struct wg_host));
	world->wireguard->nexthops = xcalloc(n * n, sizeof(struct wg_way));
}

void wireguard_begin_for_all(struct world *world)
{
	wireguard_begin(world);
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->wireguard->hosts[i].rule = ENCRYPT_ALL;
}

void wireguard_free(struct wireguard *wireguard)
{
	if (!wireguard)
		return;
	free(wireguard->hosts);
	free(wireguard->nexthops);
	free(wireguard);
}

struct wg_host *wireguard_host(const struct world *world, const struct node *node)
{
	return &world->wireguard->hosts[node->index];
}

struct wg_way *wireguard_way(const struct world *world, const struct node *from,
			     const struct node *to)
{
	return &world->wireguard->nexthops[from->index * world->n_nodes + to->index];
}

void wireguard_agent_starts(struct world *world, const struct node *node, struct config *settings,
			    struct start *start)
{
	struct found_route *routes;
	struct wg_host *host;

	if (!world->wireguard)
		return;
	host = wireguard_host(world, node);
	if (host->running != host->rule)
		host->running_since_ms = world->now_ms;
	settings->encrypt = host->running = host->rule;
	settings->trusted.n = host->trusted.ip.len > 0;
	settings->trusted.items[0] = host->trusted;
	start->routes = routes = xcalloc(world->n_nodes, sizeof(*routes));
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		const struct wg_way *nexthop = wireguard_way(world, node, &world->nodes[i]);

		if (nexthop->routed)
			routes[start->n_routes++] =
				(struct found_route){ .dst = nexthop->run,
						      .hop = nexthop->hop,
						      .transport = nexthop->transport,
						      .sealed = nexthop->sealed,
						      .wg = nexthop->wg.port != 0 };
	}
}

void wireguard_host_died(struct world *world, const struct node *node)
{
	if (!world->wireguard)
		return;
	wireguard_host(world, node)->up = false;
	memset(wireguard_way(world, node, world->nodes), 0, world->n_nodes * sizeof(struct wg_way));
}

/* ---- packets */

static bool is_readable(const struct wg_way *nexthop)
{
	return nexthop->standby || (nexthop->routed && nexthop->transport == TRANSPORT_TUNNEL);
}

static bool knows_key(const struct world *world, const struct node *node, const struct node *of)
{
	const struct want_wg_peer *peer = &wireguard_way(world, node, of)->wg;
	const struct wg_host *host = wireguard_host(world, of);

	return host->up && !host->blocked && peer->port &&
	       memcmp(&peer->pk, &host->pk, sizeof(peer->pk)) == 0;
}

enum transport wireguard_carries(const struct world *world, const struct node *from,
				 const struct node *to, enum datagram_via leaves_by)
{
	const struct wg_way *nexthop;
	enum transport transport;

	if (!world->wireguard)
		return TRANSPORT_TUNNEL;
	nexthop = wireguard_way(world, from, to);
	if (leaves_by == VIA_ROUTE)
		transport = nexthop->routed    ? nexthop->transport
			    : nexthop->standby ? TRANSPORT_TUNNEL
					       : TRANSPORT_NONE;
	else
		transport = leaves_by == VIA_WG ? TRANSPORT_WG : TRANSPORT_TUNNEL;
	if (transport == TRANSPORT_TUNNEL)
		return is_readable(nexthop) && !nexthop->sealed &&
				       !wireguard_way(world, to, from)->sealed
			       ? transport
			       : TRANSPORT_NONE;
	return transport != TRANSPORT_NONE && knows_key(world, from, to) &&
			       knows_key(world, to, from)
		       ? transport
		       : TRANSPORT_NONE;
}

/* ---- a pass */

static void install_device(struct wg_host *host, const struct forward *want)
{
	if (!want->wg.wanted) {
		host->up &= !want->peers_known;
		return;
	}
	host->up = !host->no_module;
	if (crypto_scalarmult_base(host->pk.b, want->wg.secret_key) != 0)
		abort();
}

static bool find_run(const struct forward *want, const struct node *peer, struct want_nexthop *ret)
{
	struct mac mac = uid_mac(&peer->uid);

	for (size_t cursor = 0; want->nexthops.next(want->nexthops.nexthops, &cursor, ret);)
		if (ret->run.len && mac_eq(&ret->mac, &mac))
			return true;
	return false;
}

static void install_way(struct wg_way *nexthop, const struct wg_host *host,
			const struct forward *want, const struct node *peer)
{
	struct want_nexthop run;

	if (!find_run(want, peer, &run)) {
		if (want->peers_known)
			*nexthop = (struct wg_way){ 0 };
	} else if (run.dst.len) {
		*nexthop = (struct wg_way){ run.transport != TRANSPORT_NONE,
					    run.sealed,
					    run.standby,
					    run.transport,
					    run.run,
					    run.wg,
					    run.hop };
	} else {
		nexthop->sealed = run.sealed;
		nexthop->standby &= !run.sealed;
		nexthop->routed &= !run.sealed || nexthop->transport != TRANSPORT_TUNNEL;
	}
	if (!host->up) {
		nexthop->wg = (struct want_wg_peer){ 0 };
		nexthop->routed &= nexthop->transport != TRANSPORT_WG;
		nexthop->standby &= nexthop->transport != TRANSPORT_WG;
	}
}

static void check_sealing(struct world *world, const struct node *node, const struct node *peer,
			  const struct wg_way *was)
{
	const struct wg_way *nexthop = wireguard_way(world, node, peer);
	const struct wg_host *theirs = wireguard_host(world, peer);
	bool must = wireguard_host(world, node)->running == ENCRYPT_ALL ||
		    (theirs->running == ENCRYPT_ALL &&
		     world->now_ms - theirs->running_since_ms > HEARD_MS);

	if (world->wireguard->all_sealed && (is_readable(nexthop) || !nexthop->sealed))
		world_violation(world, "E3", "n%u talks to n%u in clear", node->index + 1,
				peer->index + 1);
	if (must && is_readable(nexthop) && !is_readable(was))
		world_violation(world, "E1", "n%u gets a readable route to n%u", node->index + 1,
				peer->index + 1);
	if (must && was->sealed && !nexthop->sealed && nexthop->routed)
		world_violation(world, "E1", "n%u accepts readable packets of n%u again",
				node->index + 1, peer->index + 1);
}

static void check_route_lookup(struct world *world, const struct node *from, const struct node *to)
{
	if (world->wireguard->lossless &&
	    wireguard_carries(world, from, to, VIA_ROUTE) == TRANSPORT_NONE)
		world_violation(world, "E2", "packets from n%u to n%u are lost on transport %d",
				from->index + 1, to->index + 1,
				wireguard_way(world, from, to)->transport);
}

void wireguard_dials(struct world *world, const struct node *node)
{
	if (world->wireguard && !wireguard_host(world, node)->up)
		world_violation(world, "E1", "n%u dials an overlay address without WireGuard",
				node->index + 1);
}

void wireguard_pass(struct world *world, const struct node *node, struct kernel_report *report)
{
	const struct forward *want = &node->kernel.want;
	struct wg_host *host;

	if (!world->wireguard || !node->kernel.has_want)
		return;
	host = wireguard_host(world, node);
	install_device(host, want);
	for (const struct node *peer = world->nodes; peer < world->nodes + world->n_nodes; peer++) {
		struct wg_way *nexthop = wireguard_way(world, node, peer), was = *nexthop;

		if (peer == node)
			continue;
		install_way(nexthop, host, want, peer);
		check_sealing(world, node, peer, &was);
		check_route_lookup(world, node, peer);
		check_route_lookup(world, peer, node);
	}
	report->serial = want->serial;
	report->wg_up = host->up && want->wg.wanted;
	if (want->wg.wanted && host->no_module) {
		report->wg_trouble = WG_NO_MODULE;
		snprintf(report->no_wg.text, sizeof(report->no_wg.text),
			 "the kernel has no WireGuard");
	}
}
