/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the published ports with their targets, and the containers that a published port or an
 * exit cannot serve. */
#include "core/status/private.h"

#include <stdlib.h>

enum { NAMED_MAX = 8 };

struct names {
	size_t n;
	const char *text;
};

static void add_name(struct status_ctx *ctx, struct names *names, const char *name)
{
	if (names->n < NAMED_MAX)
		names->text = out_text(ctx->out, "%s%s%s", names->n ? names->text : "",
				       names->n ? ", " : "", name);
	names->n++;
}

static const char *names_text(struct status_ctx *ctx, const struct names *names)
{
	if (names->n <= NAMED_MAX)
		return names->n ? names->text : "";
	return out_text(ctx->out, "%s and %zu more", names->text, names->n - NAMED_MAX);
}

static const char *pod_text(struct status_ctx *ctx, const struct named_pod *pod)
{
	return out_text(ctx->out, "%s on %s", pod->name, node_name_of(ctx->node, pod->node));
}

static void name_targets(struct status_ctx *ctx, const struct access_entry *entry,
			 const struct found_pods *found, Weft__Local__Publication *ret)
{
	struct names up = { 0 }, down = { 0 }, unready = { 0 }, unrouted = { 0 };
	const struct uid *unheard = listed_unheard_node(ctx->access, entry);

	if (unheard)
		add_name(ctx, &down,
			 out_text(ctx->out, "a target on %s (down)",
				  node_name_of(ctx->node, unheard)));
	for (size_t i = 0; i < found->n; i++) {
		struct named_pod pod = found->items[i];

		if (front_lacks_route(pod.identity))
			add_name(ctx, &unrouted, pod_text(ctx, &pod));
		else if (identity_label(pod.identity, LABEL_UNREADY))
			add_name(ctx, &unready, pod_text(ctx, &pod));
		else if (ports_is_down(ctx->access, &pod))
			add_name(ctx, &down, out_text(ctx->out, "%s (down)", pod_text(ctx, &pod)));
		else
			add_name(ctx, &up, pod_text(ctx, &pod));
	}
	ret->targets = names_text(ctx, up.n > 0 ? &up : &down);
	ret->matches_nothing = found->n == 0 && !unheard && ctx->access->want.is_complete;
	ret->down = up.n == 0 && down.n > 0;
	ret->unrouted = names_text(ctx, &unrouted);
	if (*ret->targets)
		return;
	if (unrouted.n > 0)
		ret->why = out_text(ctx->out, "%s: no default route through Weft", ret->unrouted);
	else if (unready.n > 0)
		ret->why = out_text(ctx->out, "%s: not ready", names_text(ctx, &unready));
	else
		ret->why = out_text(ctx->out, "nothing %s %s runs in %s",
				    strchr(entry->ports.target, '=') ? "with" : "called",
				    entry->ports.target, entry->scopes);
}

static Weft__Local__Publication *publication_of(struct status_ctx *ctx,
						const struct access_entry *entry,
						const struct found_pods *found)
{
	Weft__Local__Publication *ret = OUT_NEW(ctx->out, publication);

	for (size_t i = 0; i < entry->ports.n; i++)
		ret->ports = out_text(ctx->out, "%s%s%s", ret->ports, i ? "," : "",
				      entries_port_text(TEXT_BUF(ENTRY), entry->ports.ranges[i]));
	ret->target = out_text(ctx->out, "%s", entry->ports.target);
	ret->route = report_access_route(ctx, entry);
	name_targets(ctx, entry, found, ret);
	return ret;
}

static const char *find_unrouted_senders(struct status_ctx *ctx)
{
	const struct access_entry *exit = front_exit(ctx->access);
	struct names names = { 0 };

	for (struct named_pod pod = { 0 }; exit && names_next_pod(ctx->policy, &pod);)
		if (pod.address == pod.ip && scope_has_container(exit->scopes, pod.identity) &&
		    front_lacks_route(pod.identity))
			add_name(ctx, &names, pod_text(ctx, &pod));
	return names_text(ctx, &names);
}

static void add_warning(struct status_ctx *ctx, Weft__Local__Status *report,
			const Weft__Local__Publication *publication)
{
	if (*publication->unrouted)
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_UNROUTED, .detail = publication->unrouted });
	else if (*publication->why)
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_NO_TARGET, .detail = publication->ports,
						 .why = publication->why });
}

const char *report_ports_source(struct status_ctx *ctx, struct ip_prefix source)
{
	const char *address = report_text_ip(ctx, source.ip);

	return source.ip.len == 4 ? address : out_text(ctx->out, "%s/%u", address, source.len);
}

static void add_floods(struct status_ctx *ctx, Weft__Local__Status *report)
{
	const struct floods *floods = &ctx->access->floods;
	struct names sources = { 0 };

	for (size_t i = 0; i < floods->n; i++)
		add_name(ctx, &sources, report_ports_source(ctx, floods->items[i].source));
	if (sources.n > 0)
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_FLOOD, ctx->settings->name,
						 .detail = names_text(ctx, &sources) });
}

void report_ports(struct status_ctx *ctx, Weft__Local__Status *report)
{
	struct port_range taken = ctx->access->claims.taken;
	bool is_known = ctx->access->want.is_complete;
	struct found_pods found[ACCESS_ENTRIES_MAX] = { 0 };

	report->publications = out_list(ctx->out, ctx->view->config.n_access);
	ports_find_targets(ctx->access, found);
	FOR_EACH_ENTRY (entry, &ctx->view->config) {
		struct found_pods *own = &found[entry - ctx->view->config.access];

		if (entry->kind == ACCESS_PORTS)
			report->publications[report->n_publications++] =
				publication_of(ctx, entry, own);
		free(own->items);
	}
	for (size_t i = 0; is_known && i < report->n_publications; i++)
		add_warning(ctx, report, report->publications[i]);
	report->unrouted = find_unrouted_senders(ctx);
	if (*report->unrouted)
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_UNROUTED, .detail = report->unrouted });
	add_floods(ctx, report);
	if (taken.first)
		report_add(ctx, report,
			   (struct fault_draft){ FAULT_PUBLISHED_TAKEN, ctx->settings->name,
						 .detail =
							 out_text(ctx->out, "%u/%s", taken.first,
								  protocol_name(taken.protocol)) });
}
