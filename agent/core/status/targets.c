/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the addresses that this node has failed to connect to, each with the reason. */
#include "core/status/private.h"

#include "base/text.h"

static bool is_alone(const struct status_ctx *ctx)
{
	return conns_count_all(&ctx->member->conns, CONN_UP) == 0;
}

static bool refuses(const struct dial_target *target)
{
	return target->state != TARGET_NO_ANSWER;
}

static bool is_missed(const struct status_ctx *ctx, const struct dial_target *target)
{
	if (target->is_self || !target->why || dial_is_reached(ctx->member, target))
		return false;
	/* Once this node has joined and has a connection, report failures only for the addresses
	 * given with --peer. */
	return target->configured || !node_in_cluster(ctx->node) || is_alone(ctx);
}

/* Formats the address as --peer would take it, without the default port. */
static const char *target_name(struct status_ctx *ctx, const struct endpoint *endpoint)
{
	char text[TEXT_ENDPOINT_MAX];

	if (endpoint->port == ctx->settings->port)
		text_ip(text, endpoint->ip, endpoint->ip_len);
	else
		text_endpoint(text, endpoint->ip, endpoint->ip_len, endpoint->port);
	return out_text(ctx->out, "%s", text);
}

size_t targets_count_missed(const struct status_ctx *ctx)
{
	size_t n = ctx->member->dial.n_missing;

	for (size_t i = 0; i < ctx->member->dial.n; i++)
		n += is_missed(ctx, &ctx->member->dial.targets[i]);
	return n;
}

bool targets_all_missed(const struct status_ctx *ctx)
{
	return is_alone(ctx) && targets_count_missed(ctx) > 0;
}

static Weft__Local__Target *describe_target(struct status_ctx *ctx,
					    const struct dial_target *target)
{
	Weft__Local__Target *ret = OUT_NEW(ctx->out, target);

	ret->target = target_name(ctx, &target->endpoint);
	ret->state = target->state;
	ret->since_ms = (uint64_t)instant_diff_ms(ctx->out->now, target->since);
	if (refuses(target))
		ret->why = out_text(ctx->out, "refuses: %s", target->why);
	else
		ret->why = out_text(ctx->out,
				    "%s on TCP %u: is weftd running there, and is the port open?",
				    target->why, target->endpoint.port);
	return ret;
}

static size_t add_targets(struct status_ctx *ctx, Weft__Local__Target **all, size_t n, bool refused)
{
	for (size_t i = 0; i < ctx->member->dial.n; i++) {
		const struct dial_target *target = &ctx->member->dial.targets[i];

		if (refuses(target) == refused && is_missed(ctx, target))
			all[n++] = describe_target(ctx, target);
	}
	return n;
}

size_t targets_missed(struct status_ctx *ctx, Weft__Local__Target ***ret)
{
	const struct dial *dial = &ctx->member->dial;
	Weft__Local__Target **all = out_list(ctx->out, dial->n + dial->n_missing);
	size_t n = add_targets(ctx, all, 0, true);

	for (size_t i = 0; i < dial->n_missing; i++) {
		Weft__Local__Target *name = all[n++] = OUT_NEW(ctx->out, target);

		name->target = out_text(ctx->out, "%s", dial->missing[i]);
		name->state = TARGET_NO_ADDRESS;
		name->why = "has no address now; looked up again every few seconds";
	}
	*ret = all;
	return add_targets(ctx, all, n, false);
}

size_t targets_refusing(struct status_ctx *ctx, const Weft__Local__Target **ret_first)
{
	size_t n = 0;

	if (!is_alone(ctx))
		return 0;
	for (size_t i = 0; i < ctx->member->dial.n; i++) {
		const struct dial_target *target = &ctx->member->dial.targets[i];

		if (!target->configured || !refuses(target) || !is_missed(ctx, target))
			continue;
		if (n++ == 0)
			*ret_first = describe_target(ctx, target);
	}
	return n;
}

static const char *node_at(const struct status_ctx *ctx, const struct dial_target *target)
{
	if (target->known && ledger_member(ctx->view, &target->uid))
		return node_name_of(ctx->node, &target->uid);
	for (size_t i = 0; i < ctx->view->n_peers; i++)
		if (endpoint_eq(&ctx->view->peers[i].endpoint, &target->endpoint))
			return ctx->view->peers[i].name;
	return "";
}

const char *targets_moved_on(const struct status_ctx *ctx)
{
	for (size_t i = 0; i < ctx->member->dial.n; i++) {
		const struct dial_target *target = &ctx->member->dial.targets[i];

		if (target->why && strcmp(target->why, HELLO_OTHER_CLUSTER) == 0 &&
		    *node_at(ctx, target) && !dial_is_reached(ctx->member, target))
			return node_at(ctx, target);
	}
	return NULL;
}

/* A peer that refuses this node as a stranger greets it too, so we wait for the peer's PING. */
static bool is_accepted_at(const struct status_ctx *ctx, const struct dial_target *target)
{
	const struct conn *conn = conns_up_with(&ctx->member->conns, &target->uid);

	return target->is_self || (target->known && conn && conn->placed);
}

size_t targets_seeds(struct status_ctx *ctx, Weft__Local__Seed ***ret)
{
	const struct dial *dial = &ctx->member->dial;
	size_t n = 0;

	*ret = out_list(ctx->out, dial->n);
	for (size_t i = 0; i < dial->n; i++) {
		const struct dial_target *target = &dial->targets[i];
		Weft__Local__Seed *seed;

		if (!target->configured)
			continue;
		seed = (*ret)[n++] = OUT_NEW(ctx->out, seed);
		seed->address = target_name(ctx, &target->endpoint);
		seed->node = out_text(ctx->out, "%s", node_at(ctx, target));
		seed->reached = is_accepted_at(ctx, target);
	}
	return n;
}
