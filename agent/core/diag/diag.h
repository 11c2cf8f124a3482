/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * On-demand diagnostics, often with the help of other nodes (protocol.md 2.15 and 2.16).
 *
 * query.c sends a query to all members, as Serf does. Each node forwards it (query_relay.c) and
 * signs its own answer (query_own.c). `weftctl status --all`, `weftctl events` and the web page
 * use queries.
 *
 * trace.c follows a real packet. It asks the kernels at both ends to report on one flow
 * (capture.c), turns the reports into a list of hops (trace_hops.c), and suggests a command that
 * would let the packet through (trace_hint.c). explain.c works without sending a packet: it reports
 * which policy allows or denies a flow.
 */
#include "base/firewall_hint.h"
#include "base/instant.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/query_result.h"
#include "core/api/types.h"
#include "core/flows/flows.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/policy/policy.h"
#include "core/route/route.h"
#include "core/status/status.h"

struct diag_ctx;

/* ---- explain.c: `weftctl policy explain` */

void explain_requested(struct diag_ctx *ctx, const struct request *request);
void explain_client_gone(struct diag_ctx *ctx, uint32_t client);

/* ---- promises.c: noticing that real connections fail */

void promises_sampled(struct diag_ctx *ctx, size_t n, const struct attempt *attempts);
void promises_requested(struct diag_ctx *ctx, const struct request *request);

/* ---- query.c: questions to all nodes */

void query_requested(struct diag_ctx *ctx, const struct request *request);
/* Answers the web page at once from cached answers, and may start a query to refresh them. */
void query_overview_requested(struct diag_ctx *ctx, const struct request *request);
void query_client_gone(struct diag_ctx *ctx, uint32_t client);
/* Handles MESSAGE_QUERY and MESSAGE_QUERY_ANSWERS. */
void query_message(struct diag_ctx *ctx, struct conn *conn, const struct message *message);

/* ---- trace.c: `weftctl trace` */

enum { TRACE_HOPS_MAX = 20, TRACE_NOTES_MAX = 12 };

void trace_requested(struct diag_ctx *ctx, const struct request *request);
void trace_client_gone(struct diag_ctx *ctx, uint32_t client);
/* These handle a peer's capture message and a report from our kernel, both for our own trace and
 * for a capture that we run for another node (capture.c). */
void trace_message(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *message);
void trace_captured(struct diag_ctx *ctx, const struct event *event);

/*
 * Returns the latest automatic trace for the status web page, and its age. Returns NULL if no trace
 * has finished yet, or if the traced path has recovered. As a side effect, this starts a new trace
 * of the worst unreachable path when one is due.
 *
 * The report omits the text of firewall rules, because any local user can read the page. It is
 * valid until the core handles its next event.
 */
const Weft__Local__Trace *trace_kept(struct diag_ctx *ctx, int64_t *ret_age_ms);

/* ---- diag.c: setup, teardown and the work after each event */

void diag_init(struct diag_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
	       struct ipam_ctx *ipam, struct route_ctx *route, struct policy_ctx *policy,
	       struct access_ctx *access, struct flows_ctx *flows, struct status_ctx *status);
void diag_done(struct diag_ctx *ctx);
void diag_run(struct diag_ctx *ctx);
/* Sends queries and their answers. Call this after member_flush(), so that gossip goes first on a
 * congested connection. */
void diag_flush(struct diag_ctx *ctx);
struct instant diag_deadline(const struct diag_ctx *ctx);
