/* SPDX-License-Identifier: Apache-2.0 */
#include "liar.h"

#include "net_conn.h"
#include "node.h"

void liar_rewrite(struct node *liar, liar_rewrite_fn *rewrite, void *context)
{
	liar->liar = (struct liar){ .lies = true, .rewrite = rewrite, .context = context };
}

uint32_t liar_send(struct world *world, struct node *liar, const struct node *to,
		   const struct message *message)
{
	uint32_t n = 0;

	liar->liar.lies = true;
	for (size_t i = 0; i < world->net->hosts[liar->index].n; i++) {
		struct net_conn *conn = world->net->hosts[liar->index].conns[i];

		for (int side = 0; side < 2; side++) {
			const struct net_end *end = &conn->end[side];

			if (end->node != liar->index || end->state != END_OPEN || !end->greeted ||
			    (to && conn->end[!side].node != to->index))
				continue;
			flow_send(world, conn, side, message);
			n++;
		}
	}
	return n;
}
