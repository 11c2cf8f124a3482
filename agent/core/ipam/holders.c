/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Remembers which container last had each address, so that the container gets it back when it
 * returns. Many programs, such as nginx, look a name up only once.
 *
 * A holder is a number that the plugin derives from a container's name and network. Each address
 * has at most one holder, who is always the last to have used it. The quarantine protects only
 * other workloads, so the holder need not wait for it.
 *
 * A holder that is not recognised in time, as in Docker after a reboot, gets a new address. A proxy
 * on another host may still send its visitors to the old one, so we keep that in the list too,
 * before the new one, and count it as used for as long as the holder runs. Still older addresses
 * stay in the list without a holder.
 *
 * Nothing is reserved. When all free addresses are remembered, a new pod takes the one that has
 * been unused for longest.
 */
#include "core/ipam/private.h"

#include <stdlib.h>

#include "base/vec.h"

void holders_done(struct holders *holders)
{
	free(holders->items);
	*holders = (struct holders){ 0 };
}

void holders_load_record(struct holders *holders, const struct record_holders *record)
{
	holders->n = 0;
	for (size_t i = 0; i < record->n; i++)
		*VEC_PUSH(holders->items, holders->n, holders->cap) = record->items[i];
}

uint64_t holders_at(const struct holders *holders, uint32_t ip)
{
	for (size_t i = 0; i < holders->n; i++)
		if (holders->items[i].ip == ip)
			return holders->items[i].holder;
	return 0;
}

uint32_t holders_address_of(const struct holders *holders, uint64_t holder)
{
	for (size_t i = holders->n; holder && i-- > 0;)
		if (holders->items[i].holder == holder)
			return holders->items[i].ip;
	return 0;
}

void holders_set(struct holders *holders, uint32_t ip, uint64_t holder)
{
	size_t n_older = 0;

	if (holder ? holders_address_of(holders, holder) == ip : !holders_at(holders, ip))
		return;
	for (size_t i = holders->n; i-- > 0;)
		if (holders->items[i].ip == ip)
			VEC_REMOVE(holders->items, holders->n, i);
		else if (holders->items[i].holder == holder && ++n_older > 1)
			holders->items[i].holder = 0;
	if (holder && holders->n == HOLDERS_MAX)
		VEC_REMOVE(holders->items, holders->n, 0);
	if (holder)
		*VEC_PUSH(holders->items, holders->n, holders->cap) =
			(struct held_address){ holder, ip };
	holders->unsaved = true;
}

/* ---- choosing an address */

bool holders_alloc_again(struct ipam_ctx *ctx, uint32_t ip)
{
	if (!blocks_alloc_again(&ctx->blocks, ip))
		return false;
	ctx->holders.unsaved = true; /* the order of last use has changed */
	return true;
}

static void mark_remembered(const struct holders *holders, struct blocks *blocks)
{
	for (size_t i = 0; i < blocks->n; i++)
		blocks->own[i]->remembered = 0;
	for (size_t i = 0; i < holders->n; i++) {
		struct own_block *block = blocks_of_ip(blocks, holders->items[i].ip);

		if (block)
			block->remembered |= offset_bit(holders->items[i].ip - block->base);
	}
}

bool holders_alloc(struct ipam_ctx *ctx, uint32_t *ret_ip)
{
	const struct holders *holders = &ctx->holders;

	mark_remembered(holders, &ctx->blocks);
	if (blocks_alloc_unremembered(&ctx->blocks, ret_ip))
		return true;
	for (size_t i = 0; i < holders->n; i++) {
		const struct own_block *block = blocks_of_ip(&ctx->blocks, holders->items[i].ip);

		*ret_ip = holders->items[i].ip;
		if (block && !(block->quarantined & offset_bit(*ret_ip - block->base)) &&
		    blocks_alloc_again(&ctx->blocks, *ret_ip))
			return true;
	}
	return blocks_alloc(&ctx->blocks, ctx->out->now, ret_ip);
}

/* ---- holders.log */

static bool is_used(const struct blocks *blocks, uint32_t ip)
{
	const struct own_block *block = blocks_of_ip(blocks, ip);

	return block && block->used & offset_bit(ip - block->base);
}

static bool is_among(uint64_t holder, const uint64_t *running, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (running[i] == holder)
			return true;
	return false;
}

/* The addresses of running holders move to the end of the list, which thus stays in the order of
 * last use. That order is also right after a power cut, when no address was freed. */
static void sort_by_use(struct holders *holders, const struct blocks *blocks, struct arena *arena)
{
	uint64_t *running = arena_array(arena, holders->n, sizeof(*running));
	size_t n_running = 0;

	for (size_t i = 0; i < holders->n; i++)
		if (holders->items[i].holder && is_used(blocks, holders->items[i].ip))
			running[n_running++] = holders->items[i].holder;
	for (size_t at = 0, left = holders->n; left > 0; left--) {
		struct held_address held = holders->items[at];

		if (!is_among(held.holder, running, n_running)) {
			at++;
			continue;
		}
		VEC_REMOVE(holders->items, holders->n, at);
		holders->items[holders->n++] = held;
	}
}

void holders_run(struct ipam_ctx *ctx)
{
	struct holders *holders = &ctx->holders;
	struct held_address *copy;

	if (!holders->unsaved || holders->writing)
		return;
	sort_by_use(holders, &ctx->blocks, &ctx->out->arena);
	copy = arena_memdup(&ctx->out->arena, holders->items, holders->n * sizeof(*copy));
	*out_store(ctx->out, STORE_HOLDERS, HOLDERS_TAG, true, 1) =
		(struct record){ .type = RECORD_HOLDERS, .holders = { holders->n, copy } };
	holders->unsaved = false;
	holders->writing = true;
}

/* Each write replaces the whole file, so the next change makes up for a failed one. */
void holders_stored(struct ipam_ctx *ctx, int error, const char *text)
{
	ctx->holders.writing = false;
	if (error)
		out_log(ctx->out, TRACE_WARN,
			"%s -> containers may get new addresses after a reboot", text);
}
