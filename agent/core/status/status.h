/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The status: what this node knows about itself and the cluster, for people and for monitoring.
 *
 * This folder reads the state of all other folders, and decides nothing for them. Each report is
 * worked out when a client asks, so a fault or warning ends together with its cause. The report is
 * the message Status of local.proto, and lives in the step's arena. weftctl, the page, systemd and
 * other nodes' queries all get their facts from it.
 *
 * report.c fills the report in this order: the node's state (health.c), known causes
 * (report_causes.c), warnings, faults of paths and other nodes (report_faults.c), and the one
 * sentence that matters most (report_verdict.c). A fault means that pods lose packets or
 * protection. A warning needs attention, but may do no harm yet. Each has a row in weft/faults.h.
 * The other files report on one subject each.
 */
#include <assert.h>
#include <stdint.h>

#include "base/instant.h"
#include "core/access/access.h"
#include "core/api/metrics.h"
#include "core/api/status.h"
#include "core/ipam/ipam.h"
#include "core/leader/leader.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/pod/pod.h"
#include "core/policy/policy.h"
#include "core/replica/replica.h"
#include "core/route/route.h"
#include "weft/codes.h"

struct status_ctx;

/* ---- health.c */

void health_host_checked(struct status_ctx *ctx, size_t n, const struct host_fault *faults);

/* ---- report.c */

/* The report is allocated in the step's arena. */
const Weft__Local__Status *report_gather(struct status_ctx *ctx, const struct request *request);
void report_status(struct status_ctx *ctx, const struct request *request);
/* Answers with success, or with the error that an ADD would get now. */
void report_ready(struct status_ctx *ctx, uint32_t client);
/* Adds the core's samples. It changes nothing, so the daemon calls it between two steps. */
void report_metrics(struct status_ctx *ctx, struct scrape *scrape);
/* The answer to weft-kube. */
void report_to_kube(struct status_ctx *ctx, uint32_t client);
void report_causes_host_view(const struct status_ctx *ctx, struct host_view *ret);

/* ---- status.c */

void status_init(struct status_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct replica_ctx *replica, struct ipam_ctx *ipam, struct leader_ctx *leader,
		 struct route_ctx *route, struct pod_ctx *pod, struct policy_ctx *policy,
		 struct access_ctx *access);
void status_done(struct status_ctx *ctx);
void status_run(struct status_ctx *ctx);
struct instant status_deadline(const struct status_ctx *ctx);
