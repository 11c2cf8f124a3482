/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "inspect.h"
#include "watch.h"

/* The rule "ways" is held against the node's own view: it must act on what it knows. A want
 * without a ledger removes nothing, so it is not judged. */

/* A MAC ends with the first five bytes of its uid. */
static const struct peer_row *attached_with(const struct ledger *view, const struct mac *mac)
{
	size_t at = VEC_LOWER_BOUND(view->n_peers, i,
				    memcmp(view->peers[view->by_uid[i]].uid.b, mac->b + 1, 5) < 0);

	for (; at < view->n_peers; at++) {
		const struct peer_row *row = &view->peers[view->by_uid[at]];
		struct mac theirs = uid_mac(&row->uid);

		if (row->status == PEER_ATTACHED && memcmp(theirs.b, mac->b, sizeof(mac->b)) == 0)
			return row;
	}
	return NULL;
}

/* For each address in the filter: an FDB entry leads there. The caller frees it. */
static bool *tunnel_ends(const struct dataplane *kernel)
{
	bool *ends = xcalloc(kernel->n_members + 1, sizeof(bool));

	for (size_t f = 0; f < kernel->n_fdb; f++) {
		uint32_t dst = kernel->fdb[f].dst;
		size_t at = VEC_LOWER_BOUND(kernel->n_members, i, kernel->members[i] < dst);

		while (at < kernel->n_members && kernel->members[at] == dst)
			ends[at++] = true;
	}
	return ends;
}

/* A record that names our own address, as that of a copy on this machine does, tells us none. */
static bool knows_address(const struct node *node, const struct peer_row *peer)
{
	struct ip ip = members_underlay_ip(core_inspect_members(node->core), &peer->uid);

	return ip.len > 0 && ip_to4(&ip) != node->ip;
}

static void check_route(struct world *world, const struct node *node,
			const struct want_route *route)
{
	const struct ledger *view = core_inspect_view(node->core);
	const struct mac *mac = kernel_neighbour(&node->kernel, route->via);
	const struct peer_row *peer = mac ? attached_with(view, mac) : NULL;
	uint32_t first = (route->dst.ip - world->range.ip) / BLOCK_ADDRESSES;
	uint32_t n = UINT32_C(1) << (26 - route->dst.len);
	char ip[16];

	/* Without the peer's address a route cannot be split, so it stays for its other blocks. */
	if (peer && !knows_address(node, peer))
		for (uint32_t i = first; i < first + n; i++)
			if (ledger_owns(view, &peer->uid, i))
				return;
	for (uint32_t i = first; i < first + n; i++)
		if (!peer || i >= view->n_blocks || view->blocks[i].state != BLOCK_OWNED ||
		    !uid_eq(&view->blocks[i].owner, &peer->uid))
			world_violation(world, "ways",
					"n%u wants a route to %s/%u, and in version %" PRIu64
					" block %u does not belong to the node behind it",
					node->index + 1, watch_dotted(route->dst.ip, ip),
					route->dst.len, view->version, i);
}

void ways_check(struct world *world, struct node *node)
{
	const struct ledger *view = core_inspect_view(node->core);
	struct dataplane *kernel = &node->kernel;
	bool *ends;
	char ip[16];

	if (!kernel->want_moved)
		return;
	kernel->want_moved = false;
	ends = tunnel_ends(kernel);
	for (size_t i = 0; kernel->want_whole && i < kernel->n_fdb; i++)
		if (!attached_with(view, &kernel->fdb[i].mac))
			world_violation(world, "ways",
					"n%u wants the tunnel to lead to %s, where no node is "
					"attached in version %" PRIu64,
					node->index + 1, watch_dotted(kernel->fdb[i].dst, ip),
					view->version);
	for (size_t i = 0; kernel->want_whole && i < kernel->n_members; i++)
		if (!ends[i])
			world_violation(world, "ways",
					"n%u accepts tunnel packets from %s, where no node is "
					"attached in version %" PRIu64,
					node->index + 1, watch_dotted(kernel->members[i], ip),
					view->version);
	for (size_t i = 0; kernel->want_whole && i < kernel->n_routes; i++)
		if (kernel->routes[i].via)
			check_route(world, node, &kernel->routes[i]);
	free(ends);
}
