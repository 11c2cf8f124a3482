/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of diag/, and what its files share. No other subsystem includes this. */
#include "core/diag/diag.h"
#include "base/ratelimit.h"
#include "core/status/status.h"

/* ---- capture.c */

enum {
	CAPTURE_MS = 15000,         /* a capture ends by itself; longer than any trace */
	CAPTURE_BURST = 64,         /* requests, from all members together; a trace needs two */
	CAPTURE_INTERVAL_MS = 5000, /* after the burst, one request per interval */
};

struct capture {
	uint32_t serial; /* the number of the last ACTION_CAPTURE */
	bool wanted, begun, yields;
	struct uid asker;
	uint32_t number; /* the asker's number for its trace */
	struct instant until;
	struct ratelimit ratelimit;
};

void capture_copy_text(char to[static CAPTURE_TEXT_MAX + 1], const char *text);
/* True while a capture runs here for another node. */
bool capture_is_for_peer(const struct diag_ctx *ctx);
/* Returns the name of the destination's node, or of the gateway on the way there; or "". */
const char *capture_receiving_node(struct diag_ctx *ctx, const struct flow *flow);
void capture_begin(struct diag_ctx *ctx, const struct uid *asker,
		   const struct capture_message *ask);
void capture_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask);
void capture_stop(struct diag_ctx *ctx, const struct uid *asker, uint32_t number);
/* Handles a report of the kernel. Returns it if the capture is our own. Otherwise it is forwarded
 * to the asker, and the result is NULL. */
const struct capture_message *capture_report(struct diag_ctx *ctx, const struct event *event);
void capture_run(struct diag_ctx *ctx);
struct instant capture_deadline(const struct diag_ctx *ctx);

/* ---- explain.c */

enum { EXPLAIN_PER_SECOND = 50 }; /* questions, from all members together */

/* An explanation that waits for other nodes. */
struct explain_waiter {
	uint32_t client, number;
	struct flow flow;
	struct instant until;
	struct judge {
		struct uid uid; /* zero: no other node decides this direction */
		bool asked, awaited;
		struct peer_ruling ruling;
	} judges[DIRECTIONS];
};

void explain_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask);
void explain_answered(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *news);

/* Resolves the flow that the request names. On failure it answers the client and returns false. */
bool explain_find_flow(struct diag_ctx *ctx, const struct request *request, struct flow *ret);
/* Judges the flow by this node's facts. The result is in the step's arena. */
struct explanation *explain_flow(struct diag_ctx *ctx, const struct flow *flow);
void explain_run(struct diag_ctx *ctx);
struct instant explain_deadline(const struct diag_ctx *ctx);

/* ---- member_events.c */

struct member_events {
	uint64_t version; /* the last ledger version that was read */
	struct instant check_at;
	size_t n_down, cap_down;
	struct uid *down; /* owned; sorted */
};
void member_events_run(struct diag_ctx *ctx);
struct instant member_events_deadline(const struct diag_ctx *ctx);

/* ---- query.c */

enum {
	QUERY_GRACE_MS = 1000,   /* wait for late answers after query_spread_ms() */
	QUERY_UNICAST_MS = 3000, /* timeout of a unicast query, including the dial */
	QUERY_UNICAST_MAX = 16,
	QUERY_ROUTES = 4,
	QUERY_ROUTINE_ROUTES = 2,
	QUERY_ROUTE_MS = 5000, /* a route outlives query_spread_ms() by this */
	QUERY_ASKER_BURST = 3,
	QUERY_UNICAST_BURST = 16,
	QUERY_UNICAST_PER_SECOND = 4,
	QUERY_QUEUE_BYTES = 64 << 10, /* per route */
	QUERY_BATCH_BYTES = 8 << 10,
	QUERY_PAGE_PAUSE_MS = 10000,
	QUERY_PAGE_KEEP_MS = 60000,
	QUERY_PAGE_ROWS_MAX = 1024,
};

const struct overview *overview_gather(struct diag_ctx *ctx, const struct query_request *asked,
				       const struct query_report *query);

/* The replay protection and rate limits for one asker. They are kept while it is a member, because
 * otherwise a recorded query could be flooded again. */
struct query_asker {
	struct uid uid;
	uint64_t nonce, number; /* of its last flood */
	struct ratelimit floods_limit, unicasts_limit;
};

/* The reverse path of one flooded query, on which answers travel to the asker. */
struct query_route {
	bool live;
	struct query_question question;
	uint32_t conn;
	struct instant answer_at;      /* when to queue our own answer; never: done */
	struct instant spent_at;       /* from then on, another query may reuse this slot */
	struct instant until, send_at; /* expiry; time of the next batch */
	struct bitmap answered;        /* by member slot */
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
	uint32_t offset;
};

enum query_phase { QUERY_IDLE, QUERY_FLOOD, QUERY_UNICAST, QUERY_PHASES };

struct queries {
	uint64_t n_asked;
	enum query_phase phase;
	struct query_question question; /* our current query, unless IDLE */
	struct instant until;           /* the end of the phase */
	struct instant flood_at;        /* earliest time of our next flood */
	size_t n_settled;               /* no member below this slot is awaited */
	size_t n_silent;
	struct uid silent[QUERY_UNICAST_MAX]; /* to ask one by one, once connected */
	size_t n_waiters, cap_waiters;
	struct query_waiter *waiters; /* owned; in order of arrival */
	struct query_store states, events;

	bool page_wants, page_served;
	struct instant page_at;    /* earliest time of the next flood for the page */
	struct instant page_until; /* keep `states` until then; never: no page is open */

	size_t n_askers, cap_askers;
	struct query_asker *askers; /* owned; in order of uid */
	struct query_route routes[QUERY_ROUTES];
};

/* These return the size limit of one answer, and the time over which nodes spread their answers.
 * Each node computes both from the size of the cluster. */
size_t query_budget(const struct diag_ctx *ctx);
int64_t query_spread_ms(const struct diag_ctx *ctx);
/* Leaves out the paths and events that exceed the budget. */
void query_trim(struct query_facts *facts, size_t budget);
/* These return this node's facts, not yet trimmed, in the step's arena. */
struct query_facts query_own_state(struct diag_ctx *ctx, const Weft__Local__Status *status);
struct query_facts query_own_flows(struct diag_ctx *ctx, uint32_t offset);
struct query_facts query_own_events(struct diag_ctx *ctx, bool with_news);
/* Builds our signed answer in the step's arena. Returns false if this node is not a member, or does
 * not know the topic. */
bool query_own_answer(struct diag_ctx *ctx, const struct query_question *question,
		      struct query_answer *ret);
void query_question_statement(const struct query_question *question, const struct uuid *cluster,
			      struct statement *ret);
void query_answer_statement(const struct query_id *id, const struct query_answer *answer,
			    const struct uuid *cluster, struct statement *ret);
bool query_id_eq(const struct query_id *a, const struct query_id *b);
void query_send_question(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_question *question);
/* Sends the query to all members with a lasting connection, but not to its asker or on `except`,
 * which may be NULL. Returns the number of messages sent. */
size_t query_flood(struct diag_ctx *ctx, const struct query_question *question,
		   const struct conn *except);
/* Returns false if the answer must be ignored. Only a bad signature also bans the sender for a
 * while, because no honest relay forwards one. */
bool query_verify_answer(struct diag_ctx *ctx, struct conn *conn, const struct query_id *id,
			 const struct query_answer *answer);

void query_relay_question(struct diag_ctx *ctx, struct conn *conn,
			  const struct query_question *question);
void query_relay_answers(struct diag_ctx *ctx, struct conn *conn,
			 const struct query_answers *answers);
void query_relay_run(struct diag_ctx *ctx);
struct instant query_relay_deadline(const struct diag_ctx *ctx);
void query_relay_done(struct queries *queries);
struct queries *queries_new(void);
void queries_free(struct queries *queries);
void query_run(struct diag_ctx *ctx);
struct instant query_deadline(const struct diag_ctx *ctx);

/* ---- trace.c */

enum {
	TRACE_ASK_MS = 3000,        /* for a node to start or stop, including the dial */
	TRACE_WAIT_MS = 5000,       /* for a packet */
	TRACE_ANSWER_MS = 2000,     /* for an answer */
	TRACE_PROBE_WAIT_MS = 7000, /* for a probe of an unreachable path */
	TRACE_PAUSE_MS = 300000,    /* between two attempts for the page */
	TRACE_FLIGHT_MS = 1000      /* for a packet that has left one node to reach the other */
};

/* Dials the member, unless there is a connection. */
void diag_dial(struct diag_ctx *ctx, const struct uid *uid);
void trace_run(struct diag_ctx *ctx);
struct instant trace_deadline(const struct diag_ctx *ctx);

/* ---- trace_hint.c */

struct trace_hint {
	enum firewall_hint_tool tool;
	bool partial;     /* some nodes are outside the subnet of the rule */
	bool opens_range; /* the rule accepts the whole range, not one port */
	char command[HINT_MAX];
};

/* Returns our configured port for this outer packet: that of VXLAN, or one of WireGuard's. */
uint16_t trace_hint_port(const struct diag_ctx *ctx, const struct packet_trace *seen);
/* Returns the name if it is that of the tunnel or of a WireGuard device, and otherwise NULL. */
const char *trace_hint_device(const char *name);

/* These find the command that lets a dropped packet pass, or return false. `node` dropped the outer
 * packet on its way to or from `other`, which may be zero. */
bool trace_hint_tunnel(const struct diag_ctx *ctx, const struct packet_trace *seen,
		       const struct uid *node, const struct uid *other, struct trace_hint *ret);
bool trace_hint_packet(struct diag_ctx *ctx, const struct packet_trace *seen,
		       struct trace_hint *ret);

/* ---- trace_hops.c */

enum { SENDER, RECEIVER, TRACE_SIDES };

/* The node at one end of the traced flow. */
struct trace_side {
	struct uid uid; /* zero if the end has no node, or the same one as the sender */
	char name[TEXT_LEN_MAX + 1];
	bool asked;
	struct capture_message news; /* the last report; CAPTURE_UNKNOWN if none */
};

struct trace_facts {
	struct flow flow;
	bool sent;     /* a node sends the packets */
	bool answer;   /* `flow` is that of the answers */
	struct ip pod; /* the node sends in place of this address; or none */
	bool had_time; /* the receiver captured long enough to see the tunnel packet */
	struct trace_side sides[TRACE_SIDES];
};

/* True if the node has seen the packet's whole way through its kernel. */
bool trace_hops_are_complete(const struct capture_message *news);
/* The report is in the step's arena, and borrows nothing from the facts. */
const struct trace_report *trace_hops_report(struct diag_ctx *ctx, const struct trace_facts *facts);

struct diag_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct policy_ctx *policy;
	struct access_ctx *access;
	struct flows_ctx *flows;
	struct status_ctx *status;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	struct member_events member_events;
	struct queries *queries;
	size_t n_explains, cap_explains;
	struct explain_waiter *explains; /* owned; at most one for each client */
	struct ratelimit explain_limit;
	struct capture *capture;
	struct trace *trace;           /* NULL: none runs */
	struct trace_kept *trace_kept; /* the page's last trace, or NULL */
};
