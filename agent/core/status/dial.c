/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the addresses that this node dials without success, each with the reason. */
#include "core/status/private.h"

#include "base/text.h"

static bool is_alone(const struct status_ctx *ctx)
{
	return conns_count_all(ctx->conns, CONN_UP) == 0;
}

static bool refuses(const struct dial_target *target)
{
	return target->state != TARGET_NO_ANSWER;
}

static bool is_missed(const struct status_ctx *ctx, const struct dial_target *target)
{
	if (target->is_self || !target->why || dial_is_reached(ctx->member, target))
		return false;
	/* A node with a connection needs no others, except those to its --peer addresses. */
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
	size_t n = ctx->dial->n_missing;

	for (size_t i = 0; i < ctx->dial->n; i++)
		n += is_missed(ctx, &ctx->dial->targets[i]);
	return n;
}

bool targets_all_missed(const struct status_ctx *ctx)
{
	return is_alone(ctx) && targets_count_missed(ctx) > 0;
}

static struct status_target describe_target(struct status_ctx *ctx,
					    const struct dial_target *target)
{
	return (struct status_target){
		.target = target_name(ctx, &target->endpoint),
		.state = target->state,
		.why = refuses(target)
			       ? out_text(ctx->out, "refuses: %s", target->why)
			       : out_text(ctx->out,
					  "%s on TCP %u: does weftd run there, and is the port "
					  "open?",
					  target->why, target->endpoint.port),
		.since_ms = (uint64_t)instant_diff_ms(ctx->out->now, target->since),
	};
}

static size_t add_targets(struct status_ctx *ctx, struct status_target *all, size_t n, bool refused)
{
	for (size_t i = 0; i < ctx->dial->n; i++) {
		const struct dial_target *target = &ctx->dial->targets[i];

		if (refuses(target) == refused && is_missed(ctx, target))
			all[n++] = describe_target(ctx, target);
	}
	return n;
}

size_t targets_missed(struct status_ctx *ctx, const struct status_target **ret)
{
	const struct dial *dial = ctx->dial;
	struct status_target *all =
		out_alloc(ctx->out, (dial->n + dial->n_missing + 1) * sizeof(*all));
	size_t n = add_targets(ctx, all, 0, true);

	for (size_t i = 0; i < dial->n_missing; i++)
		all[n++] = (struct status_target){
			.target = out_text(ctx->out, "%s", dial->missing[i]),
			.state = TARGET_NO_ADDRESS,
			.why = "has no address now; looked up again every few seconds",
		};
	*ret = all;
	return add_targets(ctx, all, n, false);
}

size_t targets_refusing(struct status_ctx *ctx, struct status_target *ret_first)
{
	size_t n = 0;

	if (!is_alone(ctx))
		return 0;
	for (size_t i = 0; i < ctx->dial->n; i++) {
		const struct dial_target *target = &ctx->dial->targets[i];

		if (target->configured && refuses(target) && is_missed(ctx, target) && n++ == 0)
			*ret_first = describe_target(ctx, target);
	}
	return n;
}
