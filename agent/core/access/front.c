/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses the front node, through which published ports and exits meet the internet, and lists the
 * pods that use an exit (docs/internals/access.md).
 *
 * The front node's WireGuard peer gets only the internet as its allowed IPs, not 0.0.0.0/0. With
 * that it could also pose as a machine on our LAN, or as a pod that we reach without WireGuard.
 */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "core/api/mutants.h"

/* ---- what counts as the internet */

static const struct ip_prefix special[] = {
	{ { { 0 }, 4 }, 8 },         { { { 10 }, 4 }, 8 },        { { { 100, 64 }, 4 }, 10 },
	{ { { 127 }, 4 }, 8 },       { { { 169, 254 }, 4 }, 16 }, { { { 172, 16 }, 4 }, 12 },
	{ { { 192, 168 }, 4 }, 16 }, { { { 224 }, 4 }, 3 },       { { { 0 }, 16 }, 16 },
	{ { { 0xfc }, 16 }, 6 },
};

static void add_inside(struct prefix_list *list, struct ip_prefix *items, struct ip_prefix prefix)
{
	for (size_t i = 0; i < list->n; i++)
		if (items[i].len <= prefix.len && ip_prefix_has(items[i], &prefix.ip))
			return;
	items[list->n++] = prefix;
}

/* Lists all that is not the internet. */
static struct prefix_list list_inside(const struct access_ctx *ctx, struct arena *arena)
{
	const struct ledger_config *config = &ctx->view->config;
	struct ip_prefix *items =
		arena_array(arena, ARRAY_SIZE(special) + 2 + config->n_access, sizeof(*items));
	struct prefix_list list = { 0, items };
	struct prefix range = ctx->settings->range;

	for (size_t i = 0; i < ARRAY_SIZE(special); i++)
		STEP(special_is_inside, add_inside(&list, items, special[i]));
	STEP(range_is_inside, add_inside(&list, items, ip_prefix_from4(range)));
	if (!prefix48_is_none(ctx->ipam->ipv6.prefix))
		add_inside(&list, items, ip6_of_blocks(ctx->ipam->ipv6.prefix, range, range));
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE)
			STEP(routes_are_inside, add_inside(&list, items, entry->route.prefix));
	return list;
}

bool front_is_internet(const struct access_ctx *ctx, const struct ip *ip)
{
	SCOPED_ARENA(arena);
	struct prefix_list inside = list_inside(ctx, &arena);

	for (size_t i = 0; i < inside.n; i++)
		if (ip_prefix_has(inside.items[i], ip))
			return false;
	return true;
}

/* Adds the fewest prefixes that cover all of `part` but what is inside. */
static void add_internet(struct front *front, struct prefix_list inside, struct ip_prefix part)
{
	bool is_mixed = false;

	for (size_t i = 0; i < inside.n; i++) {
		if (inside.items[i].len <= part.len && ip_prefix_has(inside.items[i], &part.ip))
			return;
		is_mixed |= ip_prefix_has(part, &inside.items[i].ip);
	}
	if (!is_mixed) {
		*VEC_PUSH(front->internet, front->n, front->cap) =
			(struct want_gateway){ part, front->chosen.state, front->chosen.ip };
		return;
	}
	part.len++;
	add_internet(front, inside, part);
	part.ip.b[(part.len - 1) / 8] |= (uint8_t)(0x80 >> (part.len - 1) % 8);
	add_internet(front, inside, part);
}

/* ---- choosing the node */

/* A standby defers to the nodes before it, so that the answers of its own pods return the way that
 * their visitors came. If no node answers we keep the first, whose kernel may still be working. */
const struct uid *front_node(const struct access_ctx *ctx)
{
	const struct access_entry *entry = entries_front(&ctx->view->config);
	const struct uid *chosen = NULL;

	for (size_t i = 0; entry && i < entry->n_nodes; i++)
		if (ledger_member(ctx->view, &entry->nodes[i]) &&
		    (!chosen ||
		     routes_health_of(ctx, &entry->nodes[i]) > routes_health_of(ctx, chosen)))
			chosen = &entry->nodes[i];
	return chosen;
}

static struct want_gateway choose_node(const struct access_ctx *ctx,
				       const struct access_entry *entry)
{
	const struct uid *node = front_node(ctx);
	struct want_gateway want = { .state = GATEWAY_NONE };

	if (node && routes_is_too_early(ctx, entry) && !uid_eq(entry->nodes, &ctx->settings->uid))
		want.state = GATEWAY_UNDECIDED;
	else if (node && uid_eq(node, &ctx->settings->uid))
		want.state = GATEWAY_HERE;
	else if (node && (want.ip = flow_node_address(ctx->policy, node)))
		want.state = GATEWAY_ELSEWHERE;
	else if (node && !members_by_uid(&ctx->route->member->members, node))
		want.state = GATEWAY_UNDECIDED; /* not heard of since we started */
	return want;
}

/* Traffic from the front node wakes its pair. Only a failover needs probes without any. */
static void watch_standbys(struct access_ctx *ctx, const struct access_entry *entry)
{
	bool is_used = ctx->want.front.senders.n > 0;

	for (size_t i = 0; i < ctx->want.front.n_publications; i++)
		is_used |= ctx->want.front.publications[i].local.n > 0;
	for (size_t i = 0; is_used && entry->n_nodes > 1 && i < entry->n_nodes; i++)
		peers_wake(ctx->route, &entry->nodes[i]);
}

bool front_run(struct access_ctx *ctx)
{
	const struct access_entry *entry = entries_front(&ctx->view->config);
	struct want_gateway chosen = entry ? choose_node(ctx, entry) : (struct want_gateway){ 0 };
	struct front *front = &ctx->front;
	bool has_moved = chosen.state != front->chosen.state || chosen.ip != front->chosen.ip;
	SCOPED_ARENA(arena);

	if (entry)
		watch_standbys(ctx, entry);
	if (entry ? !has_moved && front->version == ctx->view->config.changed : front->n == 0)
		return false;
	if (has_moved && (chosen.ip || chosen.state == GATEWAY_HERE))
		out_log(ctx->out, TRACE_INFO, "exits and published ports -> through %s",
			node_name_of(ctx->node, front_node(ctx)));
	front->chosen = chosen;
	front->version = ctx->view->config.changed;
	front->n = 0;
	for (uint8_t len = 4; entry && len <= 16; len += 12)
		if (len == 4 || !prefix48_is_none(ledger_prefix6(ctx->view)))
			add_internet(front, list_inside(ctx, &arena),
				     (struct ip_prefix){ .ip.len = len });
	return true;
}

/* ---- who uses an exit */

const struct access_entry *front_exit(const struct access_ctx *ctx)
{
	return entries_find(&ctx->view->config, &(struct access_entry){ ACCESS_EXIT });
}

bool front_lacks_route(const struct held_identity *identity)
{
	return identity_label(identity, LABEL_INTERNAL) || identity_label(identity, LABEL_GATEWAY);
}

static bool has_client_with_exit(const struct access_ctx *ctx)
{
	for (size_t i = 0; i < ctx->want.n_clients; i++)
		if (ctx->want.clients[i].has_exit)
			return true;
	return false;
}

void front_want(struct access_ctx *ctx)
{
	const struct access_entry *entry = entries_front(&ctx->view->config),
				  *exit = front_exit(ctx);
	struct want_front *want = &ctx->want.front;

	want->has_entries = entry != NULL;
	want->is_used = entry || has_client_with_exit(ctx);
	if (!want->is_used)
		return;
	want->has_exit = exit != NULL;
	want->is_listed = entry && access_has_node(entry, &ctx->settings->uid);
	want->node = ctx->front.chosen;
	assert(want->node.state != GATEWAY_HERE || want->is_listed);
	/* WireGuard and the rules must mean the same by the internet. */
	assert(!entry || ctx->front.version == ctx->view->config.changed);
	want->inside = list_inside(ctx, &ctx->arena);
	if (!node_is_behind_nat(ctx->node))
		want->public_ip = ctx->node->underlay.advertised.len
					  ? ctx->node->underlay.advertised
					  : ctx->node->known_at.outer;
	if (exit && want->node.state != GATEWAY_HERE)
		want->senders = scope_list_local(ctx, exit);
	if (exit && GUARD(only_front_lets_out, want->is_listed)) {
		struct access_entry agreed = agreements_narrow(ctx, exit);

		want->leavers = scope_list_cluster(ctx, &agreed);
	}
}
