/* SPDX-License-Identifier: Apache-2.0 */
/* The entry points through which core.c drives the diagnostics: setup, teardown, and the work that
 * follows each event. */
#include "core/diag/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

void diag_init(struct diag_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
	       struct ipam_ctx *ipam, struct route_ctx *route, struct policy_ctx *policy,
	       struct access_ctx *access, struct flows_ctx *flows, struct status_ctx *status)
{
	ctx->node = node;
	ctx->member = member;
	ctx->ipam = ipam;
	ctx->route = route;
	ctx->policy = policy;
	ctx->access = access;
	ctx->flows = flows;
	ctx->status = status;
	ctx->out = &node->out;
	ctx->settings = &node->settings;
	ctx->view = &node->view;
	ctx->capture = xcalloc(1, sizeof(*ctx->capture));
	ctx->queries = queries_new();
	ctx->suspects = promises_new();
}

void diag_done(struct diag_ctx *ctx)
{
	queries_free(ctx->queries);
	free(ctx->member_events.down);
	free(ctx->capture);
	free(ctx->explains);
	free(ctx->trace);
	free(ctx->trace_kept);
	free(ctx->suspects);
}

void diag_run(struct diag_ctx *ctx)
{
	explain_run(ctx);
	trace_run(ctx);
	promises_run(ctx);
	capture_run(ctx);
	member_events_run(ctx);
}

void diag_flush(struct diag_ctx *ctx)
{
	query_run(ctx);
}

struct instant diag_deadline(const struct diag_ctx *ctx)
{
	struct instant at = explain_deadline(ctx);

	at = instant_min(at, trace_deadline(ctx));
	at = instant_min(at, capture_deadline(ctx));
	at = instant_min(at, member_events_deadline(ctx));
	return instant_min(at, query_deadline(ctx));
}
