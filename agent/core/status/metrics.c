/* SPDX-License-Identifier: Apache-2.0 */
/* The core's numbers for /metrics. Their count does not grow with the cluster. */
#include "core/status/private.h"

#include <stdlib.h>

#include "base/vec.h"

/* Peers that are down or not heard of. */
struct absent_peers {
	size_t n, cap;
	struct uid *uids; /* owned; sorted */
};

/* Merges the sorted ledger rows and members in one pass. At 10,000 nodes, a lookup for each row
 * would take milliseconds. */
static void add_peers(const struct status_ctx *ctx, struct scrape *scrape,
		      struct absent_peers *absent)
{
	const struct members *members = ctx->members;
	uint32_t n[LIVENESS_UNHEARD + 1] = { 0 };
	struct instant now = ctx->out->now, down_since = now;
	size_t at = 0;

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[ctx->view->by_uid[i]];
		const struct member *member = NULL;
		enum liveness liveness = LIVENESS_UNHEARD;

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		while (at < members->n &&
		       uid_cmp(&members->slots[members->ring[at]]->uid, &row->uid) <= 0)
			member = members->slots[members->ring[at++]];
		if (member && uid_eq(&member->uid, &row->uid))
			liveness = suspicions_liveness(ctx->member, member, now);
		if (liveness != LIVENESS_ALIVE &&
		    suspicions_presence(ctx->member, &row->uid) == LIVENESS_REMOVED)
			continue;
		n[liveness]++;
		if (liveness == LIVENESS_DOWN)
			down_since = instant_min(down_since, member->since);
		else if (liveness != LIVENESS_UNHEARD)
			continue;
		*VEC_PUSH(absent->uids, absent->n, absent->cap) = row->uid;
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
		    conns_count_all(ctx->conns, CONN_UP));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "pending",
		    conns_count_all(ctx->conns, CONN_HANDSHAKE) +
			    conns_count_all(ctx->conns, CONN_HELLO));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "connecting",
		    conns_count_all(ctx->conns, CONN_CONNECT));
	metrics_add(scrape, METRIC_WEAVE_CONNECTIONS, "failed", targets_count_missed(ctx));
}

/* Several faults of paths may have one code and node, but a series must be unique. */
static void add_faults(struct status_ctx *ctx, struct scrape *scrape)
{
	const struct status_report *report = report_gather(ctx, &(struct request){ .brief = true });

	for (size_t i = 0; i < report->n_faults; i++) {
		const struct status_fault *fault = &report->faults[i], *first = report->faults;
		const struct fault_row *row = fault_row(fault->kind);

		while (first->kind != fault->kind || first->node != fault->node)
			first++;
		if (first == fault)
			metrics_add_sample(scrape,
					   (struct metric_sample){
						   METRIC_FAULT,
						   { row->name, fault->node ?: "all", row->effect },
						   i + 1 });
	}
	metrics_add(scrape, METRIC_VERDICT, fault_code_name(report->verdict.kind), report->health);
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

	for (size_t i = 0; i < ctx->paths->n; i++) {
		const struct path *path = &ctx->paths->items[i];
		const struct peer_row *row = ledger_member(ctx->view, &path->uid);

		if (!row)
			continue;
		n[path->state]++;
		metrics_add_sample(
			scrape, (struct metric_sample){
					METRIC_PEER_PATH, { row->name, names[path->state] }, 1 });
		if (path_code(path) <= QUERY_PATH_SILENT)
			continue;
		metrics_add(scrape, METRIC_PEER_RTT_SECONDS, row->name, path->rtt_us);
		metrics_add(scrape, METRIC_PEER_LOSS_RATIO, row->name,
			    path_loss_percent(&path->loss) * UINT64_C(10000));
	}
	for (size_t i = 0; i <= PATH_UNREACHABLE; i++)
		metrics_add(scrape, METRIC_PATHS, names[i], n[i]);
}

static void add_kernel(const struct status_ctx *ctx, struct scrape *scrape)
{
	static const char *const reasons[DROP_REASONS] = {
		[DROP_SPOOFED] = "spoofed",   [DROP_FORGED] = "forged",
		[DROP_NOT_NODE] = "not_node", [DROP_STRANGER] = "stranger",
		[DROP_LOOPBACK] = "loopback",
	};

	metrics_add(scrape, METRIC_KERNEL_WANTED, NULL, ctx->node->kernel.wanted);
	metrics_add(scrape, METRIC_KERNEL_REFUSED, NULL, ctx->node->kernel.failed);
	for (enum drift_kind i = 0; i < DRIFT_KINDS; i++)
		metrics_add(scrape, METRIC_REPAIRS, drift_kind_name(i),
			    ctx->node->kernel_repaired[i]);
	/* The kernel's counters are not known before the first pass. */
	for (size_t i = 0; i < DROP_REASONS && ctx->node->kernel.wanted; i++)
		metrics_add(scrape, METRIC_DROPPED_PACKETS, reasons[i],
			    ctx->node->kernel.dropped[i]);
}

static void add_addresses(const struct status_ctx *ctx, struct scrape *scrape)
{
	struct blocks_counts counts = blocks_count(ctx->blocks);
	size_t waiting = ctx->pod_requests->n_pending_adds, exact = 0;

	for (size_t i = 0; i < waiting; i++)
		exact += ctx->pod_requests->pending_add[i].request.pod.ip != 0;
	metrics_add(scrape, METRIC_ADDRESSES, "used", counts.used);
	metrics_add(scrape, METRIC_ADDRESSES, "quarantined", counts.quarantined);
	metrics_add(scrape, METRIC_ADDRESSES, "free", counts.free);
	metrics_add(scrape, METRIC_ORPHANS, NULL, orphans_count(ctx->policy));
	metrics_add(scrape, METRIC_WEAVE_IPS, "local-used", ctx->pods->n);
	metrics_add(scrape, METRIC_WEAVE_PENDING_ALLOCATES, NULL, waiting - exact);
	metrics_add(scrape, METRIC_WEAVE_PENDING_CLAIMS, NULL, exact);
}

static void add_blocks(const struct status_ctx *ctx, struct scrape *scrape,
		       const struct absent_peers *absent)
{
	uint64_t n[BLOCK_HELD + 1] = { 0 }, all = ctx->view->n_blocks, unreachable = 0;

	if (all == 0)
		return;
	for (size_t i = 0; i < all; i++) {
		const struct block_row *row = &ctx->view->blocks[i];

		n[row->state]++;
		unreachable += row->state == BLOCK_OWNED &&
			       VEC_FIND(absent->uids, absent->n, k,
					uid_cmp(&absent->uids[k], &row->owner));
	}
	for (uint32_t state = 0; state <= BLOCK_HELD; state++)
		metrics_add(scrape, METRIC_BLOCKS, block_state_name(state), n[state]);
	metrics_add(scrape, METRIC_WEAVE_MAX_IPS, NULL, all * BLOCK_SIZE);
	metrics_add(scrape, METRIC_WEAVE_UNREACHABLE_PERCENTAGE, NULL,
		    unreachable * 100 * 1000000 / all);
}

void report_metrics(struct status_ctx *ctx, struct scrape *scrape)
{
	struct absent_peers absent = { 0 };
	struct status_pairs pairs;

	metrics_add(scrape, METRIC_BUILD_INFO, ctx->settings->facts.agent_version, 1);
	metrics_add(scrape, METRIC_READY, NULL,
		    pod_requests_ready(ctx->pod, &(struct answer){ 0 }));
	metrics_add(scrape, METRIC_LEDGER_VERSION, NULL, ctx->view->version);
	metrics_add(scrape, METRIC_LEADER, leader_state_name(report_leader_state(ctx)), 1);
	add_peers(ctx, scrape, &absent);
	add_blocks(ctx, scrape, &absent);
	free(absent.uids);
	add_connections(ctx, scrape);
	add_faults(ctx, scrape);
	add_paths(ctx, scrape);
	add_kernel(ctx, scrape);
	add_addresses(ctx, scrape);
	if (report_pairs_count(ctx, &pairs))
		for (enum pair_state i = PAIR_IS_PLAIN; i < PAIR_STATES; i++)
			metrics_add(scrape, METRIC_ENCRYPTION_PAIRS, pair_state_name(i),
				    pairs.in_state[i]);
	for (enum metric_id id = 0; id < METRIC_COUNT; id++)
		if (metric_table[id].key)
			metrics_add(scrape, id, NULL, ctx->out->counters[id]);
}
