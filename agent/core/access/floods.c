/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shuts out a visitor who fills this node's conntrack table. Half a handshake is enough for an
 * entry that lasts five days, and a full table refuses everybody, also the owner's SSH.
 *
 * A limit for each source would hurt a CDN, and the kernel's `ct count` costs more with each
 * connection. So nothing is counted until the host checks find the table nearly full
 * (doctor/check_kernel.c). They name the source, and io/ deletes its entries.
 */
#include "core/access/private.h"

#include "base/text.h"

enum { SHUT_OUT_MS = 600000 };

static bool is_shut_out(const struct floods *floods, struct ip_prefix source)
{
	for (size_t i = 0; i < floods->n; i++)
		if (ip_prefix_eq(floods->items[i].source, source))
			return true;
	return false;
}

void floods_host_checked(struct access_ctx *ctx, size_t n, const struct host_fault *faults)
{
	struct floods *floods = &ctx->floods;

	for (size_t i = 0; i < n; i++) {
		struct ip_prefix source = faults[i].visitor.source;

		if (faults[i].code != FAULT_FLOOD || is_shut_out(floods, source))
			continue;
		if (floods->n == FLOODERS_MAX)
			VEC_REMOVE(floods->items, floods->n, 0);
		floods->items[floods->n++] =
			(struct flooder){ source, instant_add_ms(ctx->out->now, SHUT_OUT_MS) };
		floods->has_changed = true;
		out_event(ctx->out, TRACE_WARN,
			  "%s/%u has %u entries in the conntrack table of %s -> shut out",
			  text_ip(TEXT_BUF(IP), source.ip.b, source.ip.len), source.len,
			  faults[i].visitor.entries, ctx->settings->name);
	}
}

bool floods_run(struct access_ctx *ctx)
{
	struct floods *floods = &ctx->floods;

	while (floods->n > 0 && instant_reached(ctx->out->now, floods->items[0].until)) {
		VEC_REMOVE(floods->items, floods->n, 0);
		floods->has_changed = true;
	}
	return floods->has_changed;
}

void floods_want(struct access_ctx *ctx)
{
	struct floods *floods = &ctx->floods;
	struct ip_prefix *sources = arena_array(&ctx->arena, floods->n, sizeof(*sources));

	if (ctx->want.front.n_publications == 0)
		floods->n = 0;
	for (size_t i = 0; i < floods->n; i++)
		sources[i] = floods->items[i].source;
	ctx->want.front.flooders = (struct prefix_list){ floods->n, sources };
	floods->has_changed = false;
}
