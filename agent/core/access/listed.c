/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries other nodes' pods across a restart of this agent. A node whose agent is stopped tells us
 * nothing about its pods, but its kernel still serves them. We therefore note in our own kernel
 * which pods we have listed for each entry, and the next agent goes on listing them until it hears
 * of their block.
 */
#include "core/access/private.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/xalloc.h"

/* If the entry's scopes, target or guests have since changed, its old pods are not found. */
uint32_t listed_id(const struct access_entry *entry)
{
	struct siphash hash;

	siphash_init(&hash, (const uint8_t[16]){ 0 });
	siphash_update(&hash, entry->scopes, strlen(entry->scopes) + 1);
	if (entry->kind == ACCESS_PORTS)
		siphash_update(&hash, entry->ports.target, strlen(entry->ports.target));
	if (entry->kind == ACCESS_HOST)
		siphash_update(&hash, entry->host.guests,
			       entry->host.n_guests * sizeof(struct uid));
	return (uint32_t)siphash_final(&hash);
}

void listed_found(struct access_ctx *ctx, struct listed_pods found)
{
	free(ctx->unheard.items);
	ctx->unheard = found;
	ctx->unheard.items = xmemdup(found.items, found.n * sizeof(*found.items));
	ctx->has_found_pods = true;
}

void listed_begin(struct access_ctx *ctx)
{
	struct listed_pods *unheard = &ctx->unheard;
	size_t n = 0;

	for (size_t i = 0; i < unheard->n; i++) {
		const struct uid *owner = flow_owner_of(ctx->policy, unheard->items[i].ip);

		if (owner && !uid_eq(owner, &ctx->settings->uid) &&
		    !acl_know(ctx->policy->policies, unheard->items[i].ip))
			unheard->items[n++] = unheard->items[i];
	}
	unheard->n = n;
	ctx->has_found_pods = false;
}

void listed_add_unheard(const struct access_ctx *ctx, uint32_t id, struct scope_addresses *list)
{
	for (size_t i = 0; i < ctx->unheard.n; i++)
		if (ctx->unheard.items[i].entry == id)
			*VEC_PUSH(list->items, list->n, list->cap) = ctx->unheard.items[i].ip;
}

const struct uid *listed_unheard_node(const struct access_ctx *ctx,
				      const struct access_entry *entry)
{
	for (size_t i = 0; i < ctx->unheard.n; i++)
		if (ctx->unheard.items[i].entry == listed_id(entry))
			return flow_owner_of(ctx->policy, ctx->unheard.items[i].ip);
	return NULL;
}

void listed_note(struct access_ctx *ctx, uint32_t id, uint32_t ip)
{
	struct listed_pods *listed = &ctx->want.listed;

	if (!blocks_of_ip(&ctx->ipam->blocks, ip))
		*VEC_PUSH(listed->items, listed->n, listed->cap) = (struct listed_pod){ id, ip };
}

void listed_end(struct access_ctx *ctx)
{
	struct listed_pods *listed = &ctx->want.listed;
	struct listed_pod *heap = listed->items;

	listed->items = arena_memdup(&ctx->arena, heap, listed->n * sizeof(*heap));
	free(heap);
}
