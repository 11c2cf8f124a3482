/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points through which core.c drives this folder: setup, teardown, and the work that
 * follows each event. */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/xalloc.h"

/* How often access_run() is called when no event arrives. Multicast memberships, silent gateways
 * and failed client attachments time out after seconds, so we check them on this tick instead of
 * computing each deadline. */
enum { TICK_MS = 1000 };

void access_init(struct access_ctx *ctx, struct policy_ctx *policy)
{
	ctx->node = policy->node;
	ctx->ipam = policy->ipam;
	ctx->route = policy->route;
	ctx->pod = policy->pod;
	ctx->policy = policy;
	ctx->out = policy->out;
	ctx->settings = policy->settings;
	ctx->view = policy->view;
	ctx->is_emitted = true;
	arena_init(&ctx->arena, ARENA_UNLIMITED);
	arena_init(&ctx->previous, ARENA_UNLIMITED);
}

void access_done(struct access_ctx *ctx)
{
	arena_done(&ctx->arena);
	arena_done(&ctx->previous);
	free(ctx->claims.open);
	free(ctx->agreements.clauses);
	free(ctx->sightings.items);
	free(ctx->unheard.items);
	free(ctx->report);
	free(ctx->gateways);
	free(ctx->nodes.routes);
	free(ctx->front.internet);
	free(ctx->front.watched);
}

void access_reported(struct access_ctx *ctx, const struct access_news *news)
{
	free(ctx->report);
	ctx->report = xmemdup(news->report, sizeof(*news->report));
	ctx->nodes.review_at = ctx->out->now;
	if (news->found.n > 0)
		listed_found(ctx, news->found);
	if (news->in_use)
		claims_decide(ctx, news->in_use);
}

/* We wait for the ledger, because it says what to configure. Even if it has no entries, we run once
 * (`is_idle` starts as false) to remove what the previous agent process left in the kernel. */
static bool may_work(const struct access_ctx *ctx)
{
	return ctx->route->forwarding.peers_known && !ctx->settings->gossip_only;
}

/* The routes to Nodes, which need no entry, depend on no pod. */
static bool follows_pods(const struct access_ctx *ctx)
{
	return ctx->view->config.n_access > 0 || *ctx->agreements.record.exit_scopes;
}

static bool has_work(const struct access_ctx *ctx)
{
	return may_work(ctx) && (follows_pods(ctx) || !ctx->is_idle);
}

static bool has_local_change(const struct access_ctx *ctx)
{
	return ctx->want.serial == 0 || ctx->config_version != ctx->view->config.changed ||
	       ctx->agreements.has_changed ||
	       (follows_pods(ctx) && ctx->local_version != names_local_version(ctx->policy));
}

static void list_gateways(struct access_ctx *ctx)
{
	struct want_access *want = &ctx->want;
	struct want_gateway *all = arena_array(
		&ctx->arena, want->n_routes + ctx->front.n + ctx->nodes.want.n, sizeof(*all));

	want->gateways = all;
	for (size_t i = 0; i < want->n_routes; i++)
		all[want->n_gateways++] = want->routes[i].gateway;
	for (size_t i = 0; i < ctx->front.n; i++)
		all[want->n_gateways++] = ctx->front.internet[i];
	want->nodes = ctx->nodes.want;
	want->nodes.items = all + want->n_gateways;
	for (size_t i = 0; i < want->nodes.n; i++)
		all[want->n_gateways++] = ctx->nodes.want.items[i];
}

static void swap_arenas(struct access_ctx *ctx)
{
	struct arena unused = ctx->previous;

	assert(ctx->is_emitted && "io/ may still use the previous state");
	ctx->is_emitted = false;
	ctx->previous = ctx->arena;
	ctx->arena = unused;
	arena_reset(&ctx->arena);
}

/* Until the ledger is known, only the pods with an exit need us. */
static void build_early_want(struct access_ctx *ctx)
{
	bool is_current = ctx->want.exit.is_used &&
			  ctx->local_version == names_local_version(ctx->policy);

	if (is_current || ctx->want.serial > 0 || ctx->settings->gossip_only ||
	    !*ctx->agreements.record.exit_scopes)
		return;
	swap_arenas(ctx);
	exit_want(ctx);
	ctx->local_version = names_local_version(ctx->policy);
}

static void build_want(struct access_ctx *ctx, bool is_complete)
{
	swap_arenas(ctx);
	agreements_follow(ctx);
	ctx->config_version = ctx->view->config.changed;
	ctx->want = (struct want_access){
		.serial = ctx->want.serial + 1,
		.is_complete = is_complete,
		.range = ctx->settings->range,
		.prefix6 = ctx->ipam->ipv6.prefix,
		.overlay_ip = blocks_overlay_ip(&ctx->ipam->blocks),
		.agent_port = ctx->settings->port,
		.api_port = ctx->settings->api_port,
	};
	listed_begin(ctx);
	clients_want(ctx);
	routes_want(ctx);
	hosts_want(ctx);
	multicast_want(ctx);
	front_want(ctx);
	ports_want(ctx);
	claims_want(ctx);
	floods_want(ctx);
	exit_want(ctx);
	listed_end(ctx);
	list_gateways(ctx);
	ctx->local_version = names_local_version(ctx->policy);
	ctx->remote_version = names_version(ctx->policy);
	ctx->built_at = ctx->out->now;
}

/* A pass looks at every pod of the cluster, so a larger cluster gets fewer of them. Even
 * in the largest cluster, a target that is gone must soon lose its visitors. */
static int64_t pause_ms(const struct access_ctx *ctx)
{
	enum { PER_NODE_MS = 3, LONGEST_MS = 600 };
	int64_t ms = PER_NODE_MS * (int64_t)ctx->view->n_attached;

	return ms < ACCESS_PAUSE_MS ? ACCESS_PAUSE_MS : ms < LONGEST_MS ? ms : LONGEST_MS;
}

static struct instant remote_change_due(const struct access_ctx *ctx)
{
	return !follows_pods(ctx) || ctx->remote_version == names_version(ctx->policy)
		       ? instant_never()
		       : instant_add_ms(ctx->built_at, pause_ms(ctx));
}

/* Rebuilds ctx->want, the desired kernel configuration, if its inputs have changed. A change to the
 * ledger or to a local pod is applied at once, so that a new pod has its routes before its first
 * packet. Changes to other nodes' pods are batched. */
static void follow_inputs(struct access_ctx *ctx)
{
	const struct pods *pods = &ctx->ipam->pods;
	const struct want_nodes *nodes = &ctx->nodes.want;
	bool has_new_nodes = nodes_run(ctx), has_new_front, is_complete;

	if (!has_work(ctx) && !has_new_nodes)
		return;
	if (ctx->view->config.n_access > 0)
		(void)slices_demand(ctx->policy, 0);
	is_complete = ctx->want.is_complete ||
		      (names_are_relearnt(ctx->policy) && !nodes->is_partial);
	clients_run(ctx);
	multicast_run(ctx);
	has_new_front = front_run(ctx);
	if (routes_run(ctx) || has_new_nodes || has_new_front || ports_run(ctx) ||
	    floods_run(ctx) || ctx->claims.has_changed || ctx->has_found_pods ||
	    has_local_change(ctx) || is_complete != ctx->want.is_complete ||
	    ctx->want.api_port != ctx->settings->api_port ||
	    instant_reached(ctx->out->now, remote_change_due(ctx)))
		build_want(ctx, is_complete);
	ctx->is_idle = ctx->view->config.n_access == 0 && !ctx->has_new_groups &&
		       !pods_have_clients(pods) && nodes->n == 0 && !nodes->is_partial;
}

void access_run(struct access_ctx *ctx)
{
	if (may_work(ctx))
		follow_inputs(ctx);
	else
		build_early_want(ctx);
	agreements_save(ctx);
}

/* A container may already be sending when its veth comes, so an exit must confine it before. */
void access_emit(struct access_ctx *ctx)
{
	if (ctx->is_emitted)
		return;
	ctx->is_emitted = true;
	out_add(ctx->out, ACTION_ACCESS)->access =
		arena_memdup(&ctx->arena, &ctx->want, sizeof(ctx->want));
	if (ctx->want.exit.pods.n > 0)
		out_advance_before_attach(ctx->out);
	out_postpone_answers(ctx->out);
}

struct instant access_deadline(const struct access_ctx *ctx)
{
	struct instant at = agreements_deadline(ctx);

	if (!has_work(ctx))
		return at;
	at = instant_min(at, instant_add_ms(ctx->out->now, TICK_MS));
	if (ctx->has_new_groups)
		at = instant_min(at, ctx->announce_at);
	return instant_min(at,
			   instant_max(remote_change_due(ctx), instant_add_ms(ctx->out->now, 1)));
}
