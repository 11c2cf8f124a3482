/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reports what this node knows about itself and the cluster, for users and for monitoring.
 *
 * This folder reads the state of all other subsystems, but makes no decisions for them. Each report
 * is computed on request, so a fault or warning disappears as soon as its cause does. The report is
 * the Status message of local.proto, allocated in the step's arena. It is the source of information
 * for weftctl, the web page, systemd and queries from other nodes.
 *
 * report.c fills in the report in this order: the node's state (health.c), known root causes
 * (report_causes.c), warnings, faults of paths and other nodes (report_faults.c), and a
 * one-sentence summary (report_verdict.c). Faults and warnings are defined in the table in
 * weft/faults.h. The other files each report on one subject.
 */
#include <assert.h>
#include <stdint.h>

#include "base/firewall_hint.h"
#include "base/instant.h"
#include "core/access/access.h"
#include "core/api/metrics.h"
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

/* ---- health.c: receiving the findings of the periodic host checks */

void health_host_checked(struct status_ctx *ctx, size_t n, const struct host_fault *faults);

/* ---- report_promises.c: receiving what diag/ has found out about real connections */

struct broken_promise {
	enum fault_code code; /* FAULT_NONE if there is nothing to report */
	struct uid node;
	char why[TEXT_LEN_MAX + 1];
	char command[HINT_MAX]; /* to run on that node; may be empty */
};

void report_promises_set(struct status_ctx *ctx, const struct broken_promise *fault,
			 const struct broken_promise *remark);
Weft__Local__Fault *report_promises_fault(struct status_ctx *ctx,
					  const struct broken_promise *found);

/* ---- report*.c: answering status, readiness and metrics requests */

/* Builds the status report, with the optional sections that `asked` names. The result is valid
 * until the next step. */
Weft__Local__Status *report_gather(struct status_ctx *ctx, const struct status_request *asked);
void report_status(struct status_ctx *ctx, const struct request *request);
/* Answers a readiness check with success, or with the error that an attempt to attach a pod would
 * get now. */
void report_ready(struct status_ctx *ctx, uint32_t client);
/* Answers a request for /metrics with the core's samples, to which the daemon adds its own. */
void report_metrics(struct status_ctx *ctx, uint32_t client);
/* Answers weft-kube with this node's readiness, and with the lookups that the agent wants it to
 * make in the API server. */
void report_to_kube(struct status_ctx *ctx, uint32_t client);
void report_causes_host_view(const struct status_ctx *ctx, struct host_view *ret);

/* ---- status.c: setup, teardown and the work after each event */

void status_init(struct status_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		 struct replica_ctx *replica, struct ipam_ctx *ipam, struct leader_ctx *leader,
		 struct route_ctx *route, struct pod_ctx *pod, struct policy_ctx *policy,
		 struct access_ctx *access);
void status_done(struct status_ctx *ctx);
void status_run(struct status_ctx *ctx);
struct instant status_deadline(const struct status_ctx *ctx);
