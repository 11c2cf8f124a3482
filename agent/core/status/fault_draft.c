/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a fault's messages from its templates in weft/faults.h. */
#include "core/status/private.h"

#include "base/text.h"

static const char *value_of(struct status_ctx *ctx, const struct fault_draft *fault,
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

/* Docker's users have no pods. This takes only our own sentences, since a name may be "pod" too. */
static const char *in_users_words(struct status_ctx *ctx, const char *text)
{
	const char *done = "", *rest = text;

	for (const char *at = text; ctx->settings->names && (at = strstr(at, "pod")); at += 3) {
		const char *end = at + 3 + (at[3] == 's');

		if ((at > text && at[-1] != ' ') || (*end && !strchr(" ,.;", *end)) ||
		    begins_with(end, " range"))
			continue;
		done = out_text(ctx->out, "%s%.*scontainer", done, (int)(at - rest), rest);
		rest = at + 3;
	}
	return *done ? out_text(ctx->out, "%s%s", done, rest) : text;
}

static const char *expand(struct status_ctx *ctx, const struct fault_draft *fault, const char *text)
{
	const char *done = "", *rest = in_users_words(ctx, text);

	for (const char *word; (word = strchr(rest, '{')); rest = word + strcspn(word, "}") + 1)
		done = out_text(ctx->out, "%s%.*s%s", done, (int)(word - rest), rest,
				value_of(ctx, fault, word));
	return out_text(ctx->out, "%s%s", done, rest);
}

Weft__Local__Fault *fault_draft_complete(struct status_ctx *ctx, struct fault_draft fault)
{
	const struct fault_row *row = fault_row(fault.code);
	Weft__Local__Fault *ret = OUT_NEW(ctx->out, fault);
	bool k8s = ctx->settings->k8s;

	if (!fault.what)
		fault.what = expand(ctx, &fault, row->fact);
	/* In Kubernetes, the user runs weftctl inside Weft's container, which has no other tools.
	 * The suggested command would not be found there, so the hint says to run it on the
	 * node. */
	if (fault.command && *fault.command)
		fault.next = out_text(ctx->out, "run '%s'%s", fault.command,
				      k8s && !begins_with(fault.command, "kubectl")
					      ? " on the node, outside the container"
					      : "");
	if (!fault.next)
		fault.next = expand(ctx, &fault, k8s && row->k8s_hint ? row->k8s_hint : row->hint);
	ret->code = fault.code;
	ret->what = fault.what;
	ret->effect = fault.effect ?: in_users_words(ctx, row->effect ?: "");
	ret->next = fault.next;
	ret->since_s = fault.since_s;
	ret->node = fault.node ?: "";
	ret->detail = fault.detail ?: "";
	ret->why = fault.why ?: "";
	ret->command = fault.command ?: "";
	ret->check = fault.check ?: "";
	ret->from = fault.from ?: "";
	ret->to = fault.to ?: "";
	ret->witness = fault.witness ?: "";
	return ret;
}
