/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of status/, and what its files share. No other subsystem includes this. */
#include "core/ipam/ipam.h"
#include "core/leader/leader.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/pod/pod.h"
#include "core/policy/policy.h"
#include "core/replica/replica.h"
#include "core/route/route.h"
#include "core/status/status.h"

/* ---- health.c */

enum {
	HEALTH_LASTS_MS = 5000,
	HEALTH_AGAIN_MS = 30000, /* the shortest interval between two log lines */
};

struct health {
	struct instant since; /* when the node became unhealthy; never: it is healthy */
	struct instant check_at;
	uint64_t logged_hash; /* avoids logging the same line twice */
};

enum agent_state health_agent_state(const struct status_ctx *ctx);
/* Returns why the node is not ready, another remark, or "". The text lives until the next step. */
const char *health_detail(struct status_ctx *ctx, enum warning_code *ret_code);

/* ---- report.c */

enum { WARNINGS_MAX = 51 }; /* more than can apply at once */

/* Adds a warning, unless the text is NULL or empty. The text must live until the next step. */
static inline void report_warn(struct status_report *report, enum warning_code code,
			       const char *text)
{
	assert(report->n_warnings < WARNINGS_MAX);
	if (text && *text)
		report->warnings[report->n_warnings++] = (struct status_warning){ code, text };
}

/* Call this only after report_peers() and report_blocks(). */
struct status_address report_address(struct status_ctx *ctx, const struct status_report *report,
				     const struct request *request);
void report_leader(struct status_ctx *ctx, struct status_report *report);
enum leader_state report_leader_state(const struct status_ctx *ctx);
void report_enforce(struct status_ctx *ctx, struct status_report *report);
void report_k8s(struct status_ctx *ctx, struct status_report *report);
void report_peers(struct status_ctx *ctx, struct status_report *report);
void report_blocks(struct status_ctx *ctx, struct status_report *report);
/* Call this after the node's facts and warnings are filled in. */
void report_faults(struct status_ctx *ctx, struct status_report *report);
/* Call this after report_faults(). */
void report_verdict(struct status_ctx *ctx, struct status_report *report);

/* ---- dial.c */

/* Lists the failed dial targets: first peers that refuse, then names that do not resolve, then
 * peers that do not answer. The array and its texts live until the next step. */
size_t targets_missed(struct status_ctx *ctx, const struct status_target **ret);
size_t targets_count_missed(const struct status_ctx *ctx);
/* Counts the --peer addresses that refuse this node. Returns 0 while any peer is connected. */
size_t targets_refusing(struct status_ctx *ctx, struct status_target *ret_first);
/* True if some dial has failed and no peer is connected. */
bool targets_all_missed(const struct status_ctx *ctx);

/* ---- wg.c */

/* Counts the pairs by state. Returns false, with all counts 0, if no pair asks for encryption. */
bool report_pairs_count(const struct status_ctx *ctx, struct status_pairs *ret);
void report_pairs(struct status_ctx *ctx, struct status_report *report);
void report_pair(struct status_ctx *ctx, struct status_peer *peer);
/* Formats the UDP ports that carry pods' packets to and from this node, for use in a hint. */
const char *report_pairs_ports(struct status_ctx *ctx);

struct status_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	struct ipam_ctx *ipam;
	struct leader_ctx *leader;
	struct route_ctx *route;
	struct pod_ctx *pod;
	struct policy_ctx *policy;
	struct out *out;
	const struct config *settings;
	const struct ledger *view;
	const struct members *members;
	const struct gossip *gossip;
	const struct conns *conns;
	const struct keys *keys;
	const struct dial *dial;
	const struct trust *trust;
	const struct session *session;
	const struct blocks *blocks;
	const struct ipv6 *ipv6;
	const struct pods *pods;
	const struct terms *terms;
	const struct paths *paths;
	const struct direct *direct;
	const struct transports *transports;
	const struct pod_requests *pod_requests;
	struct policies *policies;
	const struct policy_store *store;
	const struct labelling *labelling;
	const struct enforcing *enforcing;

	struct health health;
};
