/* SPDX-License-Identifier: Apache-2.0 */
/* Reports what diag/promises.c has found: a node that breaks a promise, and a remark about what
 * lies beyond Weft's last hop. */
#include "core/status/private.h"

void report_promises_set(struct status_ctx *ctx, const struct broken_promise *fault,
			 const struct broken_promise *remark)
{
	if (fault->code && fault->code != ctx->promise.code)
		out_log(ctx->out, TRACE_WARN, "on %s, %s -> run 'weftctl status'",
			node_name_of(ctx->node, &fault->node), fault->why);
	else if (!fault->code && ctx->promise.code)
		out_log(ctx->out, TRACE_INFO,
			"%s no longer stops connections -> its fault is withdrawn",
			node_name_of(ctx->node, &ctx->promise.node));
	ctx->promise = *fault;
	ctx->remark = *remark;
}

/* The doctor needs the client, which is here even if another node is to blame. */
static struct fault_draft draft_of(struct status_ctx *ctx, const struct broken_promise *found)
{
	const char *command = out_text(ctx->out, "%s", found->command);
	struct fault_draft fault = { found->code, node_name_of(ctx->node, &found->node),
				     .why = out_text(ctx->out, "%s", found->why),
				     .check = "run 'weftctl doctor'" };

	if (uid_eq(&found->node, &ctx->settings->uid))
		fault.command = command;
	else if (*command)
		fault.next = out_text(ctx->out, "on %s, run '%s'", fault.node, command);
	return fault;
}

Weft__Local__Fault *report_promises_fault(struct status_ctx *ctx,
					  const struct broken_promise *found)
{
	return fault_draft_complete(ctx, draft_of(ctx, found));
}

void report_promises(struct status_ctx *ctx, Weft__Local__Status *report)
{
	if (ctx->promise.code)
		report_add(ctx, report, draft_of(ctx, &ctx->promise));
	if (ctx->remark.code)
		report_add(ctx, report, draft_of(ctx, &ctx->remark));
}
