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
	HEALTH_AGAIN_MS = 30000, /* trouble that comes and goes is logged at most this often */
};

struct health {
	struct instant since; /* not well since then, for whatever reason; never: it is well */
	struct instant look_at;
	uint64_t said; /* hash of the last line, as long as it is not well */
};

enum agent_state health_agent_state(const struct status_ctx *ctx);
/* Why it is not "ready", or what else to know; empty: nothing. Lives until the next step. */
const char *health_detail(struct status_ctx *ctx, enum warning_code *ret_code);
/* NULL, or a warning: this node seems to be the leader's machine, installed anew. */
const char *health_lost_leader(struct status_ctx *ctx);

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

/* For report_status(), once the report has its peers and blocks. */
struct status_address report_address(struct status_ctx *ctx, const struct status_report *report,
				     uint32_t ip);
void report_leader(struct status_ctx *ctx, struct status_report *report);
enum leader_state report_leader_state(const struct status_ctx *ctx);
void report_enforce(struct status_ctx *ctx, struct status_report *report);
void report_k8s(struct status_ctx *ctx, struct status_report *report);
void report_peers(struct status_ctx *ctx, struct status_report *report);
void report_blocks(struct status_ctx *ctx, struct status_report *report);
/* The IPv4 address that `weftctl who` means; 0 for an IPv6 address that is none of ours. */
uint32_t report_address_asked(const struct status_ctx *ctx, const struct request *request);
/* faults.c; once the report has this node's facts */
void report_faults(struct status_ctx *ctx, struct status_report *report);
/* summary.c; once the report has its state, warnings and faults */
void report_verdict(struct status_ctx *ctx, struct status_report *report);

/*
 * The peers that this node should be connected to and is not, each with the reason, from the
 * records of member/dial.c.
 */

/* The most useful first: peers that refuse, names without address, peers that do not answer. The
 * array and its texts live until the next step. */
size_t targets_missed(struct status_ctx *ctx, const struct status_target **ret);
size_t targets_count_missed(const struct status_ctx *ctx);
/* While nobody is connected: how many --peer addresses refuse this node, and the first of them. */
size_t targets_refusing(struct status_ctx *ctx, struct status_target *ret_first);
/* Some are missed, and nobody at all is connected. */
bool targets_all_missed(const struct status_ctx *ctx);

/*
 * Words what route/wg.c knows of each pair, for status, peers and /metrics: one state, and if that
 * is not the wanted one, the reason and the hint. A pair counts as encrypted only if neither node
 * can send to the other in clear.
 */

/* Changes nothing. False: no node asks this one for encryption, and all counts are 0. */
bool report_pairs_count(const struct status_ctx *ctx, struct status_pairs *ret);
void report_pairs(struct status_ctx *ctx, struct status_report *report);
void report_pair(struct status_ctx *ctx, struct status_peer *peer);
/* The UDP ports of pods' packets between this node and others, for advice. */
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
	const struct clock *clock;
	const struct blocks *blocks;
	const struct ipv6 *ipv6;
	const struct pods *pods;
	const struct terms *terms;
	const struct paths *paths;
	const struct direct *direct;
	const struct transports *transports;
	const struct pod_requests *pod_requests;
	struct policies *policies;
	const struct catalog *catalog;
	const struct labelling *labelling;
	const struct enforcing *enforcing;

	struct health health;
};
