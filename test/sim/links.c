/* SPDX-License-Identifier: Apache-2.0 */
#include "links.h"

#include "datagrams.h"
#include "net_conn.h"
#include "node.h"

struct link *link_of(const struct world *world, uint32_t from, uint32_t to)
{
	return &world->datagrams->links[from * world->n_nodes + to];
}

static bool is_filtered(const struct link *link, const struct packet *packet)
{
	if (link->too_large && packet->size >= link->too_large)
		return true;
	if (packet->flow < link->dead_flows)
		return true;
	return packet->is_wireguard ? link->drops_wireguard : packet->is_tcp && link->drops_tcp;
}

static bool is_unlucky(struct world *world, const struct node *from, const struct node *to,
		       const struct packet *packet)
{
	bool is_large = packet->size > LINK_LARGE;
	const struct link *link = link_of(world, from->index, to->index);
	struct loss loss = world->datagrams->loss;
	uint32_t per_mille = 10 * (world->datagrams->loss_percent + link->loss_percent);

	if (!packet->is_resent)
		per_mille += home_line_between(from, to).loss_per_mille;
	if (is_large)
		per_mille += 10U * link->large_loss_percent;
	if ((is_large || !loss.only_large) && datagrams_loss_applies(loss, from, to))
		per_mille += loss.per_mille;
	return per_mille > 0 && world_choose(world, RNG_NET, 1000) < per_mille;
}

bool link_carries(struct world *world, const struct node *from, const struct node *to,
		  struct packet *packet)
{
	const struct link *link = link_of(world, from->index, to->index);
	struct line line = home_line_between(from, to);

	if (!net_passes(world, from->index, to->index) || is_filtered(link, packet) ||
	    is_unlucky(world, from, to, packet))
		return false;
	packet->age_ms += world->net->latency_ms[from->index * world->n_nodes + to->index];
	packet->age_ms += link->delay_ms + line.delay_ms;
	if (link->jitter_ms + line.jitter_ms)
		packet->age_ms +=
			(int64_t)world_choose(world, RNG_NET, link->jitter_ms + line.jitter_ms);
	return true;
}
