/* SPDX-License-Identifier: Apache-2.0 */
/* Records the connections that the kernel has seen, for `weftctl flows`. Each becomes an edge in
 * this node's recording, which other nodes can fetch. */
#include "core/flows/flows.h"

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/xalloc.h"
#include "core/api/query_result.h"

enum {
	LABELS_MS = 4000, /* how long a flow waits for the labels of a new pod */
	WAITING_MAX = 1024,
	WAITING_OF_CLIENT_MAX = 64,
	FETCH_MS = 10000, /* how long the encoded recording is kept between two fetches of parts */
};

void flows_init(struct flows_ctx *ctx, struct policy_ctx *policy)
{
	*ctx = (struct flows_ctx){ .policy = policy, .out = policy->out, .view = policy->view };
}

void flows_done(struct flows_ctx *ctx)
{
	edges_done(&ctx->edges);
	free(ctx->waiting);
	bytes_free(ctx->encoded);
}

/* ---- turning one observed connection into an edge */

static struct ip underlay_of(const struct flows_ctx *ctx, const char *node)
{
	const struct peer_row *row = ledger_peer(ctx->view, node);
	const struct member *member = row ? members_by_uid(&ctx->policy->member->members, &row->uid)
					  : NULL;

	return member ? members_vtep(member) : node_underlay_ip(ctx->policy->node);
}

/* Returns the workload at an address. A pod whose labels have not arrived yet counts as unknown. */
static struct workload workload_at(struct flows_ctx *ctx, const struct ip *ip, bool *ret_is_here)
{
	bool is_loopback = ip->len == 4 && ip->b[0] == 127; /* a local client of a host port */
	struct ip own = node_underlay_ip(ctx->policy->node);
	struct flow_end end = flow_end_at(ctx->policy, is_loopback ? &own : ip);
	const struct pod_identity *identity = flow_end_identity(ctx->policy, &end);
	struct workload workload = { END_UNKNOWN, "", end.name };

	if (identity && !acl_identity_at(ctx->policy->policies, ip_last4(ip))->incomplete)
		workload = workload_of_pod(end.name, identity, &ctx->out->arena);
	else if (end.type == END_NODE)
		workload.underlay = underlay_of(ctx, end.name);
	else
		workload.name = out_text(ctx->out, "%s", text_ip(TEXT_BUF(IP), ip->b, ip->len));
	if (end.type == END_NODE || end.type == END_OUTSIDE)
		workload.type = end.type;
	workload.ip = *ip;
	*ret_is_here = strcmp(end.node, ctx->policy->settings->name) == 0;
	return workload;
}

char *flows_decider(const struct evaluation *evaluation, struct arena *arena)
{
	const struct ruling *out = &evaluation->sides[EGRESS], *in = &evaluation->sides[INGRESS];
	const struct ruling *side = !out->allowed || (in->allowed && !in->by) ? out : in;
	const struct object *by = side->by;

	if (side->reason == RULING_OTHER_NETWORK)
		return arena_strdup(arena, "the network");
	if (!by && side->n_isolating > 0)
		by = side->isolating[side->n_isolating - 1];
	return arena_printf(arena, "%.*s", EDGE_POLICY_MAX,
			    by ? arena_printf(arena, "%s/%s", policy_scope(by), by->name) : "");
}

static bool is_in_range(const struct workload *end)
{
	return end->type == END_POD || end->type == END_UNKNOWN;
}

/* Whether to leave the flow out of the recording because no policy would need to allow it. This
 * applies to a pod's flows to itself, the agents' probes, and DNS queries to or from weft-dns. */
static bool is_exempt(const struct flow *flow, const struct workload *from,
		      const struct workload *to)
{
	bool is_probe = to->type == END_UNKNOWN && from->type == END_NODE;

	return ip_eq(&flow->from, &flow->to) || is_probe ||
	       (to->type == END_NODE && flow->port == WEFT_DNS_PORT) ||
	       (from->type == END_NODE && flow->port == WEFT_DNS_DOCKER_PORT);
}

static void judge_and_put(struct flows_ctx *ctx, const struct sighting *seen, struct edge edge)
{
	struct evaluation verdict;

	acl_evaluate(ctx->policy->policies, &seen->flow, edge.is_from_own_node, &ctx->out->arena,
		     &verdict);
	/* Conntrack may still list a connection that a newer policy has blocked. Skip it, or it
	 * would be recorded as working traffic. */
	if (seen->kind == SEEN_IN_CONNTRACK && !verdict.allowed)
		return;
	if (seen->kind == SEEN_ASKING)
		edge.state = verdict.allowed ? EDGE_UNANSWERED : EDGE_REFUSED;
	else
		edge.state = EDGE_ANSWERED;
	edge.policy = flows_decider(&verdict, &ctx->out->arena);
	if (edge.state == EDGE_ANSWERED && !verdict.allowed)
		/* The current policies deny the flow, so it must have passed under other rules, and
		 * we cannot say which policy allowed it. */
		edge.policy[0] = '\0';
	edge.protocol = seen->flow.protocol;
	edge.port = seen->flow.port;
	edge.first_s = edge.last_s = (uint32_t)ctx->out->wall_s;
	edges_put(&ctx->edges, &edge);
}

/* Records the flow if this node is responsible for it: either the source is a local pod, or the
 * destination is a local pod and the source is not a pod at all. Returns false if the caller should
 * retry once the labels of both ends are known. */
static bool record(struct flows_ctx *ctx, const struct sighting *seen, bool may_wait)
{
	bool from_here, to_here;
	struct workload from = workload_at(ctx, &seen->flow.from, &from_here);
	struct workload to = workload_at(ctx, &seen->flow.to, &to_here);
	bool is_ours = is_in_range(&from) ? from_here : to_here && is_in_range(&to);
	bool is_known = from.type != END_UNKNOWN && to.type != END_UNKNOWN;
	struct edge edge = { &from, &to, .is_from_own_node = from.type == END_NODE && from_here };

	if (!is_ours || is_exempt(&seen->flow, &from, &to) ||
	    (!is_known && seen->kind == SEEN_IN_CONNTRACK))
		return true;
	if (!is_known && may_wait)
		return false;
	if (is_known || (from.type == END_POD && seen->kind == SEEN_ASKING))
		judge_and_put(ctx, seen, edge);
	else
		ctx->edges.recording.missed++;
	return true;
}

static bool has_room_to_wait(const struct flows_ctx *ctx, const struct ip *client)
{
	size_t n = 0;

	for (size_t i = 0; i < ctx->n_waiting; i++)
		n += ip_eq(&ctx->waiting[i].sighting.flow.from, client);
	return n < WAITING_OF_CLIENT_MAX && ctx->n_waiting < WAITING_MAX;
}

/* ---- entry points */

/* The daemon reports flows every second, and each report leads to a call of flows_run(), so waiting
 * flows need no timer of their own. */

void flows_run(struct flows_ctx *ctx)
{
	bool has_new_names;
	size_t n = 0;

	if (ctx->edges.recording.begun_in != ctx->view->config.flows_in) {
		flows_done(ctx);
		flows_init(ctx, ctx->policy);
		ctx->edges.recording.begun_in = ctx->view->config.flows_in;
	}
	if (!ctx->view->config.flows)
		return;
	(void)slices_demand(ctx->policy, 0);
	has_new_names = ctx->names_version != names_version(ctx->policy);
	ctx->names_version = names_version(ctx->policy);
	for (size_t i = 0; i < ctx->n_waiting; i++) {
		struct waiting_flow waiting = ctx->waiting[i];
		bool may_wait = !instant_reached(ctx->out->now, waiting.until);

		if ((may_wait && !has_new_names) || !record(ctx, &waiting.sighting, may_wait))
			ctx->waiting[n++] = waiting;
	}
	ctx->n_waiting = n;
}

static void restore(struct flows_ctx *ctx, const struct recording *saved)
{
	ctx->edges.recording.missed = saved->missed;
	ctx->edges.recording.watched_s = saved->watched_s;
	for (size_t i = 0; i < saved->n_edges; i++)
		edges_put(&ctx->edges, &saved->edges[i]);
}

void flows_receive(struct flows_ctx *ctx, const struct flow_news *news)
{
	struct recording *recording = &ctx->edges.recording;

	if (!ctx->view->config.flows)
		return;
	if (news->saved && news->saved->begun_in == recording->begun_in)
		restore(ctx, news->saved);
	if (news->trouble)
		text_line(recording->trouble, "%s", news->trouble);
	recording->missed += news->missed;
	recording->watched_s += news->watched_s;
	for (size_t i = 0; i < news->n; i++) {
		const struct sighting *seen = &news->sightings[i];

		if (!record(ctx, seen, has_room_to_wait(ctx, &seen->flow.from)))
			*VEC_PUSH(ctx->waiting, ctx->n_waiting, ctx->cap_waiting) =
				(struct waiting_flow){ *seen,
						       instant_add_ms(ctx->out->now, LABELS_MS) };
	}
}

/* A recording is fetched in parts, which would not fit together if edges were added in between. We
 * therefore encode it once, and serve that snapshot until the last part has been fetched or ten
 * seconds (FETCH_MS) pass without a request. */
struct recording_part flows_read(struct flows_ctx *ctx, uint32_t offset, size_t max)
{
	bool is_renewed = offset == 0 && instant_reached(ctx->out->now, ctx->encoded_until);
	struct recording_part part = { 0 };

	if (is_renewed) {
		SCOPED_ARENA(arena);
		struct bytes fresh = ctx->policy->settings->query_codec->encode_recording(
			edges_export(&ctx->edges), &arena);

		bytes_free(ctx->encoded);
		ctx->encoded = (struct bytes){ xmemdup(fresh.data, fresh.len), fresh.len };
	}
	if (offset >= ctx->encoded.len)
		return part;
	part.total = (uint32_t)ctx->encoded.len;
	part.checksum = crc32c(0, ctx->encoded.data, ctx->encoded.len);
	part.bytes.len = part.total - offset < max ? part.total - offset : max;
	part.bytes.data =
		arena_memdup(&ctx->out->arena, ctx->encoded.data + offset, part.bytes.len);
	if (offset + part.bytes.len == part.total)
		ctx->encoded_until = ctx->out->now;
	else if (is_renewed || offset > 0)
		ctx->encoded_until = instant_add_ms(ctx->out->now, FETCH_MS);
	return part;
}
