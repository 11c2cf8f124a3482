/* SPDX-License-Identifier: Apache-2.0 */
/* Reports that a published port's target has appeared on another node. Any node's root can give a
 * container the target's name, and so take a share of its visitors. */
#include "core/access/private.h"

#include <stdlib.h>

/* With no `node`, any will do. */
static bool has_sighting(const struct sightings *all, uint32_t publication, const struct uid *node)
{
	for (size_t i = 0; i < all->n; i++)
		if (all->items[i].publication == publication &&
		    (!node || uid_eq(&all->items[i].node, node)))
			return true;
	return false;
}

void sightings_note(struct sightings *now, uint32_t publication, const struct uid *node)
{
	if (!has_sighting(now, publication, node))
		*VEC_PUSH(now->items, now->n, now->cap) =
			(struct target_sighting){ publication, *node };
}

/* While a publication has no target we remember where it was, so that a move is seen too. */
static void compare_entry(struct access_ctx *ctx, const struct access_entry *entry,
			  struct sightings *now)
{
	const struct sightings *old = &ctx->sightings;
	uint32_t id = listed_id(entry);
	bool has_target = has_sighting(now, id, NULL);

	for (size_t i = 0; i < now->n && has_sighting(old, id, NULL); i++)
		if (now->items[i].publication == id && !has_sighting(old, id, &now->items[i].node))
			out_event(ctx->out, TRACE_DEBUG,
				  "a target of the %s has appeared on %s -> it gets visitors",
				  entries_title(TEXT_BUF(ENTRY), entry),
				  node_name_of(ctx->node, &now->items[i].node));
	for (size_t i = 0; !has_target && i < old->n; i++)
		if (old->items[i].publication == id)
			sightings_note(now, id, &old->items[i].node);
}

/* Just after a restart, the targets come in one by one. */
void sightings_compare(struct access_ctx *ctx, struct sightings now)
{
	if (!ctx->want.is_complete)
		now.n = 0;
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (entry->kind == ACCESS_PORTS)
			compare_entry(ctx, entry, &now);
	free(ctx->sightings.items);
	ctx->sightings = now;
}
