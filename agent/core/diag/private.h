/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of diag/, and what its files share. No other subsystem includes this. */
#include "core/diag/diag.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/policy/policy.h"
#include "core/route/route.h"
#include "core/status/status.h"

/* ---- capture.c */

enum {
	CAPTURE_MS = 15000, /* then it ends without a word; longer than any trace */
	CAPTURE_BURST = 32, /* for all members together */
	CAPTURE_PACE_S = 5, /* then one in this time */
};

struct capture {
	uint32_t serial; /* the number of the last ACTION_CAPTURE */
	bool wanted, begun, yields;
	struct uid asker;
	uint32_t number; /* the asker's */
	struct instant until;
	struct instant paced;
};

void capture_send(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *message);

/* A member's watch runs here. */
bool capture_is_lent(const struct diag_ctx *ctx);
void capture_begin_own(struct diag_ctx *ctx, const struct capture_message *ask, bool send);
void capture_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask);
void capture_stop(struct diag_ctx *ctx, const struct uid *asker, uint32_t number);
/* Passes the kernel's news on to a member. Returns them if they are for this agent; else NULL. */
const struct capture_message *capture_report(struct diag_ctx *ctx, const struct event *event);

/* ---- explain.c */

/* The flow that the request names. False: there is none, and the client has its answer. */
bool explain_find_flow(struct diag_ctx *ctx, const struct request *request, struct flow *ret);

/* ---- member_events.c */

struct member_events {
	uint64_t version; /* of the view that was read last */
	struct instant look_at;
	size_t n_down, cap_down;
	struct uid *down; /* owned; in order */
};

/* ---- query.c */

enum {
	QUERY_GRACE_MS = 1000,  /* after the spread, for the last answers */
	QUERY_DIRECT_MS = 3000, /* for a direct answer, with the dial */
	QUERY_DIRECT_MAX = 16,
	QUERY_ROUTES = 4,
	QUERY_ROUTINE_ROUTES = 2,
	QUERY_ROUTE_MS = 5000, /* after the spread */
	QUERY_ASKER_BURST = 3,
	QUERY_DIRECT_BURST = 16,
	QUERY_DIRECT_PER_SECOND = 4,
	QUERY_QUEUE_BYTES = 64 << 10, /* of one route */
	QUERY_BATCH_BYTES = 8 << 10,
	QUERY_PAGE_PAUSE_MS = 10000,
	QUERY_PAGE_KEEP_MS = 60000,
	QUERY_PAGE_ROWS_MAX = 1024,
	QUERY_PAIRS_MAX = 8,
	QUERY_PAIR_MS = 18000, /* a search for the size takes 8 s, a trial with its dial 12 s */
};

const struct overview *overview_gather(struct diag_ctx *ctx, const struct query_request *asked,
				       const struct query_report *query);

/* Stays while the asker has a row: without it, a recorded question could be flooded again. */
struct query_asker {
	struct uid uid;
	uint64_t nonce, number; /* of its last flood */
	struct instant floods_paced, directs_paced;
};

/* The way back to the asker of one flood. */
struct query_route {
	bool live;
	struct query_question question;
	uint32_t conn;
	struct instant answer_at;      /* ours; never: it is queued */
	struct instant spent_at;       /* the asker waits no longer: the place may be taken */
	struct instant until, send_at; /* of the route; of the next batch */
	struct bitmap answered;        /* slots of members */
	size_t n, cap, bytes;
	struct query_answer *queue; /* owned, with the bodies */
};

struct query_kept {
	struct uid uid;
	uint64_t number; /* of the question */
	struct instant at;
	struct bytes body; /* owned; verified, but not decoded yet */
};

struct query_store {
	size_t n, cap;
	struct query_kept *items; /* owned; in order of uid */
};

struct query_waiter {
	uint32_t client;
	enum query_topic topic;
};

struct query_pair {
	uint32_t client;
	struct uid peer;
	uint64_t number;
	struct instant until, ask_at, heard_at; /* heard_at: at first the beginning */
	int64_t pause_ms;
	bool heard, near_done, far_done;
	struct query_path near, far; /* as this node measures it, and as the peer does */
};

enum query_phase { QUERY_IDLE, QUERY_FLOOD, QUERY_DIRECT, QUERY_PHASES };

struct queries {
	uint64_t n_asked;
	enum query_phase phase;
	struct query_question question; /* ours, unless IDLE */
	struct instant until;           /* of the phase */
	struct instant flood_at;        /* no flood of ours before */
	size_t n_settled;               /* slots of members that need no waiting for */
	size_t n_silent;
	struct uid silent[QUERY_DIRECT_MAX]; /* to ask as soon as there is a connection */
	size_t n_waiters, cap_waiters;
	struct query_waiter *waiters; /* owned; in order of arrival */
	struct query_store states, events;

	bool page_wants, page_served;
	struct instant page_at;    /* the page causes no flood before */
	struct instant page_until; /* `states` is kept for it; never: no page is open */

	size_t n_askers, cap_askers;
	struct query_asker *askers; /* owned; in order of uid */
	struct query_route routes[QUERY_ROUTES];

	size_t n_pairs;
	struct query_pair *pairs; /* owned; QUERY_PAIRS_MAX, or NULL while there is none */
};

/* Of one answer, and the time over which all are spread. Each node works them out by itself. */
size_t query_budget(const struct diag_ctx *ctx);
int64_t query_spread_ms(const struct diag_ctx *ctx);
/* Leaves out the paths and events that exceed the budget. */
void query_trim(struct query_facts *facts, size_t budget);
struct query_path query_path_to(const struct diag_ctx *ctx, const struct uid *peer);
/* Whole, in the step's arena. */
struct query_facts query_own_state(struct diag_ctx *ctx, const struct status_report *status);
struct query_facts query_own_events(struct diag_ctx *ctx, bool with_news);
/* Signed; the body is in the step's arena. False: no row, or the topic is from the future. */
bool query_own_answer(struct diag_ctx *ctx, const struct query_question *question,
		      struct query_answer *ret);
void query_question_statement(const struct query_question *question, const struct uuid *cluster,
			      struct statement *ret);
void query_answer_statement(const struct query_id *id, const struct query_answer *answer,
			    const struct uuid *cluster, struct statement *ret);
struct query_id query_own_id(const struct diag_ctx *ctx, uint64_t number);
bool query_id_eq(const struct query_id *a, const struct query_id *b);
void query_send_question(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_question *question);
/* Over all lasting connections with members but one, which may be NULL. Returns their number. */
size_t query_flood(struct diag_ctx *ctx, const struct query_question *question,
		   const struct conn *except);
/* False: ignore it. The connection is shunned only for what no honest relay sends. */
bool query_verify_answer(struct diag_ctx *ctx, struct conn *conn, const struct query_id *id,
			 const struct query_answer *answer);

void query_relay_question(struct diag_ctx *ctx, struct conn *conn,
			  const struct query_question *question);
void query_relay_answers(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_answers *answers);
void query_relay_run(struct diag_ctx *ctx);
struct instant query_relay_deadline(const struct diag_ctx *ctx);
void query_relay_done(struct queries *queries);

void query_pair_requested(struct diag_ctx *ctx, uint32_t client, const char *name);
void query_pair_client_gone(struct queries *queries, uint32_t client);
void query_pair_answers(struct diag_ctx *ctx, struct conn *conn,
			const struct query_answers *answers);
void query_pair_run(struct diag_ctx *ctx);
struct instant query_pair_deadline(const struct queries *queries);

/* NULL: there is none. */
struct query_kept *query_store_find(const struct query_store *store, const struct uid *uid);
void query_store_put(struct query_store *store, struct query_kept kept); /* copies the body */
void query_store_done(struct query_store *store);
/* Without facts. */
struct query_row query_row_of(struct diag_ctx *ctx, const struct uid *uid);
/* This node's row, and with a store one for each other member. It shows the answers to question
 * `number`; if that is 0, those of unsuspected members since `since`. */
struct query_report *query_rows(struct diag_ctx *ctx, const struct query_request *asked,
				const struct query_facts *own, const struct query_store *store,
				uint64_t number, struct instant since);

/* ---- trace.c */

enum {
	TRACE_ASK_MS = 3000,        /* for a node to begin, with the dial; and to end */
	TRACE_WAIT_MS = 5000,       /* for a packet */
	TRACE_PROBE_WAIT_MS = 7000, /* for a probe of an unreachable path */
	TRACE_PAUSE_MS = 300000,    /* between two attempts for the page */
	TRACE_FLIGHT_MS = 1000      /* for a packet that has left one node to reach the other */
};

/* ---- trace_hint.c */

struct trace_hint {
	enum hint_tool tool;
	bool partial; /* some nodes lie too far from the others to share the rule */
	bool whole;   /* it accepts the whole range, and not one port */
	char command[HINT_MAX];
};

/* Our port for what this outer packet is: the tunnel's, or one of WireGuard's. */
uint16_t trace_hint_port(const struct diag_ctx *ctx, const struct sighting *seen);
/* The name, if it is that of the tunnel or of a WireGuard device; else NULL. */
const char *trace_hint_device(const char *name);

/* `node` has dropped it, on its way to or from `other`, which may be zero. False: there is none. */
bool trace_hint_tunnel(const struct diag_ctx *ctx, const struct sighting *seen,
		       const struct uid *node, const struct uid *other, struct trace_hint *ret);
bool trace_hint_packet(struct diag_ctx *ctx, const struct sighting *seen, struct trace_hint *ret);

/* ---- trace_hops.c */

enum { SENDER, RECEIVER, TRACE_SIDES };

/* The node of one end. */
struct trace_side {
	struct uid uid; /* zero: the end is on no node, or both are on the other side's */
	char name[TEXT_LEN_MAX + 1];
	bool asked;
	struct capture_message news; /* its last; CAPTURE_UNKNOWN: none came */
};

struct trace_facts {
	struct flow flow;
	bool sent;     /* by this node, for --send */
	bool had_time; /* the receiver's node watched before and long after the tunnel packet */
	struct trace_side sides[TRACE_SIDES];
};

/* The node has no more to say about its packet. */
bool trace_hops_are_whole(const struct capture_message *news);
/* In the step's arena; it borrows nothing from the facts. */
const struct trace_report *trace_hops_report(struct diag_ctx *ctx, const struct trace_facts *facts);

struct diag_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct route_ctx *route;
	struct policy_ctx *policy;
	struct status_ctx *status;
	struct out *out;
	const struct config *settings;
	const struct ledger *view;
	const struct members *members;
	struct conns *conns;
	const struct clock *clock;
	const struct blocks *blocks;
	const struct ipv6 *ipv6;
	const struct pods *pods;
	const struct paths *paths;
	const struct transports *transports;
	struct policies *policies;

	struct member_events member_events;
	struct queries *queries;
	struct capture *watch;
	struct trace *trace;           /* NULL: none runs */
	struct trace_kept *trace_kept; /* NULL: the page has caused none of late */
};
