/* SPDX-License-Identifier: Apache-2.0 */
/* The core's metrics for /metrics. The number of series stays bounded as the cluster grows. */
#include "core/status/private.h"

#include <stdlib.h>

/* Returns a node's state for the metrics. `weftctl status` calls a long-absent node "off", but the
 * metrics have no such label. They count it as "down", or as "unheard" if gossip has told us
 * nothing about it. */
static enum liveness liveness_of(const struct status_ctx *ctx, const struct uid *uid)
{
	enum liveness liveness = suspicions_presence(ctx->member, uid);

	if (uid_eq(uid, &ctx->settings->uid))
		return LIVENESS_SELF;
	if (liveness != LIVENESS_OFF)
		return liveness;
	return members_by_uid(&ctx->member->members, uid) ? LIVENESS_DOWN : LIVENESS_UNHEARD;
}

static void add_peers(const struct status_ctx *ctx, struct scrape *scrape)
{
	uint32_t n[LIVENESS_UNHEARD + 1] = { 0 };
	struct instant now = ctx->out->now, down_since = now;

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct uid *uid = &ctx->view->peers[i].uid;
		enum liveness liveness = liveness_of(ctx, uid);

		if (ctx->view->peers[i].status != PEER_ATTACHED || liveness > LIVENESS_UNHEARD)
			continue;
		n[liveness]++;
		if (liveness == LIVENESS_DOWN)
			down_since = instant_min(down_since,
						 members_by_uid(&ctx->member->members, uid)->since);
	}
	metrics_add(scrape, METRIC_PEERS, "alive", n[LIVENESS_ALIVE]);
	metrics_add(scrape, METRIC_PEERS, "suspect", n[LIVENESS_SUSPECT]);
	metrics_add(scrape, METRIC_PEERS, "down", n[LIVENESS_DOWN]);
	metrics_add(scrape, METRIC_PEERS, "unheard", n[LIVENESS_UNHEARD]);
	metrics_add(scrape, METRIC_PEERS_LONGEST_DOWN_SECONDS, NULL,
		    (uint64_t)instant_diff_ms(now, down_since) / 1000);
}

static void add_connections(const struct status_ctx *ctx, struct scrape *scrape)
{
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "established",
		    conns_count_all(&ctx->member->conns, CONN_UP));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "pending",
		    conns_count_all(&ctx->member->conns, CONN_HANDSHAKE) +
			    conns_count_all(&ctx->member->conns, CONN_HELLO));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "connecting",
		    conns_count_all(&ctx->member->conns, CONN_CONNECT));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "failed", targets_count_missed(ctx));
}

/* Several path faults may have the same code and node. Only the first is exported, because each
 * series must be unique. */
static void add_faults(struct status_ctx *ctx, struct scrape *scrape)
{
	const Weft__Local__Status *report = report_gather(ctx, &(struct status_request){ 0 });

	for (size_t i = 0; i < report->n_faults; i++) {
		const Weft__Local__Fault *fault = report->faults[i];
		const struct fault_row *row = fault_row(fault->code);
		size_t first = 0;

		while (report->faults[first]->code != fault->code ||
		       strcmp(report->faults[first]->node, fault->node) != 0)
			first++;
		if (first == i)
			metrics_add_sample(scrape,
					   (struct metric_sample){
						   .id = METRIC_FAULT,
						   .labels = { row->name,
							       *fault->node ? fault->node : "all",
							       row->effect },
						   .value = i + 1 });
	}
	metrics_add(scrape, METRIC_VERDICT, fault_code_name(report->verdict->code), report->health);
}

static void add_paths(const struct status_ctx *ctx, struct scrape *scrape)
{
	static const char *const names[] = {
		[PATH_UNKNOWN] = "unknown",
		[PATH_REACHABLE] = "reachable",
		[PATH_LOSSY] = "lossy",
		[PATH_NO_TCP] = "no_tcp",
		[PATH_SMALL] = "small",
		[PATH_SILENT] = "silent",
		[PATH_UNREACHABLE] = "unreachable",
	};
	uint32_t n[PATH_UNREACHABLE + 1] = { 0 };

	for (size_t i = 0; i < ctx->route->peers.n; i++) {
		const struct path_verdict *path = &ctx->route->peers.items[i]->verdict;
		const struct peer_row *row =
			ledger_member(ctx->view, &ctx->route->peers.items[i]->uid);

		if (!row)
			continue;
		n[path->state]++;
		metrics_add_sample(
			scrape, (struct metric_sample){ .id = METRIC_PEER_PATH,
							.labels = { row->name, names[path->state] },
							.value = 1 });
		if (path_code(path) <= QUERY_PATH_SILENT)
			continue;
		metrics_add(scrape, METRIC_PEER_RTT_SECONDS, row->name, path->rtt_us);
		metrics_add(scrape, METRIC_PEER_LOSS_RATIO, row->name,
			    path->loss_percent * UINT64_C(10000));
	}
	for (size_t i = 0; i <= PATH_UNREACHABLE; i++)
		metrics_add(scrape, METRIC_PATHS, names[i], n[i]);
}

static void add_relays(const struct status_ctx *ctx, struct scrape *scrape)
{
	uint32_t n[2] = { 0 };

	for (size_t i = 0; i < ctx->member->members.n; i++) {
		const struct uid *uid = &ctx->member->members.slots[i]->uid;

		if (relay_name_to(ctx->route, uid))
			n[nat_separates(ctx->route, uid)]++;
	}
	metrics_add(scrape, METRIC_RELAYED_PEERS, "fault", n[false]);
	metrics_add(scrape, METRIC_RELAYED_PEERS, "nat", n[true]);
	if (ctx->node->kernel.wanted)
		metrics_add(scrape, METRIC_RELAYED_BYTES, NULL, ctx->node->kernel.relayed_bytes);
}

static void add_kernel(const struct status_ctx *ctx, struct scrape *scrape)
{
	static const char *const reasons[DROP_REASONS] = {
		[DROP_SPOOFED] = "spoofed",         [DROP_FORGED] = "forged",
		[DROP_NOT_NODE] = "not_node",       [DROP_STRANGER] = "stranger",
		[DROP_LOOPBACK] = "loopback",       [DROP_NOT_OWNER] = "not_owner",
		[DROP_OUTSIDER] = "outsider",       [DROP_TRANSIT] = "transit",
		[DROP_HOST_CLOSED] = "host_closed", [DROP_DNS_FLOOD] = "dns_flood",
	};

	metrics_add(scrape, METRIC_KERNEL_WANTED, NULL, ctx->node->kernel.wanted);
	metrics_add(scrape, METRIC_KERNEL_REFUSED, NULL, ctx->node->kernel.failed);
	for (enum drift_kind i = 0; i < DRIFT_KINDS; i++)
		metrics_add(scrape, METRIC_REPAIRS, drift_kind_name(i),
			    ctx->node->kernel_repaired[i]);
	/* `kernel.wanted` is 0 until io/dataplane has first reported on the kernel. We do not know
	 * the drop counters before then, so we omit them rather than export false zeros. */
	for (size_t i = 0; i < DROP_REASONS && ctx->node->kernel.wanted; i++)
		metrics_add(scrape, METRIC_DROPPED_PACKETS, reasons[i],
			    ctx->node->kernel.dropped[i]);
}

static void add_addresses(const struct status_ctx *ctx, struct scrape *scrape)
{
	struct blocks_counts counts = blocks_count(&ctx->ipam->blocks);
	size_t waiting = ctx->pod->pod_requests.n_pending_adds, exact = 0;

	for (size_t i = 0; i < waiting; i++)
		exact += ctx->pod->pod_requests.pending_add[i].request.pod.ip != 0;
	metrics_add(scrape, METRIC_ADDRESSES, "used", counts.used);
	metrics_add(scrape, METRIC_ADDRESSES, "quarantined", counts.quarantined);
	metrics_add(scrape, METRIC_ADDRESSES, "free", counts.free);
	metrics_add(scrape, METRIC_ORPHANS, NULL, orphans_count(ctx->policy));
	metrics_add(scrape, METRIC_WEAVE_IPS, "local-used", ctx->ipam->pods.n);
	metrics_add(scrape, METRIC_WEAVE_PENDING_ALLOCATES, NULL, waiting - exact);
	metrics_add(scrape, METRIC_WEAVE_PENDING_CLAIMS, NULL, exact);
}

static void add_blocks(const struct status_ctx *ctx, struct scrape *scrape)
{
	uint64_t n[BLOCK_HELD + 1] = { 0 }, all = ctx->view->n_blocks, unreachable = 0;

	if (all == 0)
		return;
	for (size_t i = 0; i < all; i++) {
		const struct block_row *row = &ctx->view->blocks[i];
		enum liveness owner = row->state == BLOCK_OWNED ? liveness_of(ctx, &row->owner)
								: LIVENESS_LEFT;

		n[row->state]++;
		unreachable += owner == LIVENESS_DOWN || owner == LIVENESS_UNHEARD;
	}
	for (uint32_t state = 0; state <= BLOCK_HELD; state++)
		metrics_add(scrape, METRIC_BLOCKS, block_state_name(state), n[state]);
	metrics_add(scrape, METRIC_WEAVE_MAX_IPS, NULL, all * BLOCK_SIZE);
	metrics_add(scrape, METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL,
		    unreachable * 100 * 1000000 / all);
}

static void add_samples(struct status_ctx *ctx, struct scrape *scrape)
{
	struct pair_counts pairs;

	metrics_add(scrape, METRIC_BUILD_INFO, ctx->settings->facts.agent_version, 1);
	metrics_add(scrape, METRIC_READY, NULL,
		    pod_requests_ready(ctx->pod, &(struct answer){ 0 }));
	metrics_add(scrape, METRIC_LEDGER_VERSION, NULL, ctx->view->version);
	metrics_add(scrape, METRIC_LEADER, leader_state_name(report_leader_state(ctx)), 1);
	add_peers(ctx, scrape);
	add_blocks(ctx, scrape);
	add_connections(ctx, scrape);
	add_faults(ctx, scrape);
	add_paths(ctx, scrape);
	add_kernel(ctx, scrape);
	add_relays(ctx, scrape);
	report_access_metrics(ctx, scrape);
	add_addresses(ctx, scrape);
	if (report_pairs_count(ctx, &pairs))
		for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++)
			metrics_add(scrape, METRIC_ENCRYPTION_PAIRS, pair_state_name(i),
				    pairs.in_state[i]);
	for (enum metric_id id = 0; id < METRIC_COUNT; id++)
		if (metric_table[id].key)
			metrics_add(scrape, id, NULL, ctx->out->counters[id]);
	counters_add_metrics(ctx->policy, scrape);
}

void report_metrics(struct status_ctx *ctx, uint32_t client)
{
	struct scrape *kept = out_alloc(ctx->out, sizeof(*kept)), scrape = { 0 };
	size_t size;

	add_samples(ctx, &scrape);
	size = scrape.n * sizeof(*scrape.items);
	kept->n = scrape.n;
	kept->items = memcpy(out_alloc(ctx->out, size), scrape.items, size);
	free(scrape.items);
	answer_new(ctx->node, client, ANSWER_WITH_METRICS)->metrics = kept;
}
