/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a fault the sentences of its row in weft/faults.h, and its place in the report. */
#include "core/status/private.h"

#include "base/text.h"

static const char *value_of(struct status_ctx *ctx, const struct status_fault *fault,
			    const char *word)
{
	const char *node = fault->node ?: ctx->settings->name;

	if (begins_with(word, "{node}"))
		return node;
	if (begins_with(word, "{peer}"))
		return fault->peer ?: "another node";
	if (begins_with(word, "{ns}"))
		return ctx->settings->k8s_namespace;
	if (begins_with(word, "{tcp}"))
		return out_text(ctx->out, "%u", ctx->settings->port);
	if (begins_with(word, "{probe}"))
		return out_text(ctx->out, "%u", probe_port_beside(ctx->settings->vxlan_port));
	if (begins_with(word, "{udp}"))
		return report_pairs_ports(ctx);
	return fault->detail ? out_text(ctx->out, word[1] == ':' ? ": %s" : "%s", fault->detail)
			     : "";
}

static const char *expand(struct status_ctx *ctx, const struct status_fault *fault,
			  const char *rest)
{
	const char *done = "";

	for (const char *word; (word = strchr(rest, '{')); rest = word + strcspn(word, "}") + 1)
		done = out_text(ctx->out, "%s%.*s%s", done, (int)(word - rest), rest,
				value_of(ctx, fault, word));
	return out_text(ctx->out, "%s%s", done, rest);
}

struct status_fault fault_complete(struct status_ctx *ctx, struct status_fault fault)
{
	const struct fault_row *row = fault_row(fault.kind);
	bool k8s = ctx->settings->k8s;

	if (!fault.what)
		fault.what = expand(ctx, &fault, row->fact);
	/* In Kubernetes the reader is in our container, which has no other programs. */
	if (fault.command && *fault.command)
		fault.next = out_text(ctx->out, "run '%s'%s", fault.command,
				      k8s && !begins_with(fault.command, "kubectl")
					      ? " on the node, outside the container"
					      : "");
	if (!fault.next)
		fault.next = expand(ctx, &fault, k8s && row->k8s_hint ? row->k8s_hint : row->hint);
	return fault;
}

static void add_warning(struct status_ctx *ctx, struct status_report *report,
			const struct status_fault *fault, const char *text)
{
	if (!report->warnings)
		report->warnings = out_alloc(ctx->out, REPORT_MAX * sizeof(*report->warnings));
	if (report->n_warnings < REPORT_MAX)
		report->warnings[report->n_warnings++] =
			(struct status_warning){ fault->kind, text, fault->what };
}

void report_warn(struct status_ctx *ctx, struct status_report *report, enum fault_code code,
		 const char *text)
{
	struct status_fault fault = { .kind = code };

	if (!text || !*text)
		return;
	fault = fault_complete(ctx, fault);
	add_warning(ctx, report, &fault, text);
}

void report_add(struct status_ctx *ctx, struct status_report *report, struct status_fault fault)
{
	const struct fault_row *row = fault_row(fault.kind);
	size_t at = report->n_faults;

	fault = fault_complete(ctx, fault);
	if (!fault.since_s && fault.kind == ctx->paths->cause.cause)
		fault.since_s = (uint64_t)ctx->paths->cause.minute * 60;
	if (fault.harmless || row->level >= IS_WARNING) {
		add_warning(ctx, report, &fault,
			    out_text(ctx->out, "%s: %s; %s", fault.why ?: fault.what, row->effect,
				     fault.next));
		return;
	}
	if (!report->faults)
		report->faults = out_alloc(ctx->out, REPORT_MAX * sizeof(*report->faults));
	for (size_t i = 0; i < at && row->level != IS_PATH; i++)
		if (report->faults[i].kind == fault.kind &&
		    strcmp(report->faults[i].node, fault.node) == 0)
			return;
	if (at == REPORT_MAX)
		return;
	for (; at > 0 && fault_row(report->faults[at - 1].kind)->level > row->level; at--)
		report->faults[at] = report->faults[at - 1];
	report->faults[at] = fault;
	report->n_faults++;
}
