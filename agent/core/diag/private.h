/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The state and declarations shared by the diagnostics in diag/. No other subsystem includes this
 * header.
 *
 * A "trace" follows a packet for `weftctl trace`, using a capture at each end.
 *
 * The asker floods a query, and the answers return the same way. Each node answers at a random time
 * within query_spread_ms(). A node that does not answer may then get a direct ("unicast") query.
 */
#include "core/diag/diag.h"
#include "base/ratelimit.h"
#include "core/status/status.h"

/* ---- capture.c: watching one flow in this node's kernel */

enum {
	CAPTURE_MS = 15000, /* the timeout of a capture; longer than any trace takes */
	/* How many capture requests we accept in a burst, from all members together. One `weftctl
	 * trace` needs two: one for the packet, and one for its reply. */
	CAPTURE_BURST = 64,
	CAPTURE_INTERVAL_MS = 5000, /* after the burst, one request per interval */
};

struct capture {
	/* Numbers our captures, so that a late kernel report from an earlier one is ignored. */
	uint32_t serial;
	bool wanted, begun, yields;
	struct uid asker;
	uint32_t number; /* the requesting node's ID for its trace */
	struct instant until;
	struct ratelimit ratelimit;
};

void capture_copy_text(char to[static CAPTURE_TEXT_MAX + 1], const char *text);
/* True while a capture runs here for another node. */
bool capture_is_for_peer(const struct diag_ctx *ctx);
/* Returns the name of the node that receives the flow: the destination's own node or, for a routed
 * subnet, its gateway. Returns "" if there is no such node. */
const char *capture_receiving_node(struct diag_ctx *ctx, const struct flow *flow);
/* Likewise for the source. A visitor of a published port begins at the front node. */
const char *capture_sending_node(struct diag_ctx *ctx, const struct flow *flow);
/* `public_port` is the one that a visitor has dialled, or 0 for the first that leads there. */
void capture_begin(struct diag_ctx *ctx, const struct uid *asker, const struct capture_message *ask,
		   uint16_t public_port);
void capture_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask);
void capture_stop(struct diag_ctx *ctx, const struct uid *asker, uint32_t number);
/* Handles a capture report from the kernel. Returns the report if this node requested the capture.
 * Otherwise forwards it to the requesting node and returns NULL. */
const struct capture_message *capture_report(struct diag_ctx *ctx, const struct event *event);
void capture_run(struct diag_ctx *ctx);
struct instant capture_deadline(const struct diag_ctx *ctx);

/* ---- explain.c: `weftctl policy explain` */

/* Other nodes ask us for our policy verdict on a flow when they run `weftctl policy explain`. This
 * is how many such requests we evaluate per second, from all nodes together. */
enum { EXPLAIN_PER_SECOND = 50 };

/* A `weftctl policy explain` request that is waiting for answers from other nodes. */
struct explain_waiter {
	uint32_t client, number;
	struct flow flow;
	struct instant until;
	struct judge {
		/* The remote node that enforces the policies for this direction: the source's node
		 * for egress, and the destination's for ingress. Zero if no other node needs to be
		 * asked. */
		struct uid uid;
		bool asked, awaited;
		struct peer_ruling ruling;
	} judges[DIRECTIONS];
};

void explain_asked(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *ask);
void explain_answered(struct diag_ctx *ctx, struct conn *conn, const struct capture_message *news);

/* Resolves the source and destination that the user has named to the addresses of a flow. If that
 * fails, it sends the client an error and returns false. */
bool explain_find_flow(struct diag_ctx *ctx, uint32_t client, const struct flow_request *asked,
		       struct flow *ret);
/* Works out which policies allow or deny the flow, without asking other nodes. The result is in the
 * step's arena. */
Weft__Local__Explanation *explain_flow(struct diag_ctx *ctx, const struct flow *flow);
Weft__Local__FlowEnd *explain_describe_end(struct diag_ctx *ctx, const struct ip *ip);
void explain_run(struct diag_ctx *ctx);
struct instant explain_deadline(const struct diag_ctx *ctx);

/* ---- member_events.c: the history of nodes joining, leaving and failing */

struct member_events {
	uint64_t version; /* the last ledger version that was checked for joins and departures */
	struct instant check_at;
	size_t n_down, cap_down;
	struct uid *down; /* the nodes that we have reported as down; owned and sorted */
};
void member_events_run(struct diag_ctx *ctx);
struct instant member_events_deadline(const struct diag_ctx *ctx);

/* ---- query.c: questions to all nodes */

enum {
	/* How long to wait for answers after the last one is due to be sent. */
	QUERY_GRACE_MS = 1000,
	/* The timeout of a unicast query, including the time to connect. */
	QUERY_UNICAST_MS = 3000,
	QUERY_UNICAST_MAX = 16,
	QUERY_ROUTES = 4,
	QUERY_ROUTINE_ROUTES = 2,
	/* How long we remember the way back to a query's asker, counted from the end of the period
	 * in which nodes send their answers (query_spread_ms()). */
	QUERY_ROUTE_MS = 5000,
	QUERY_ASKER_BURST = 3,
	QUERY_UNICAST_BURST = 16,
	QUERY_UNICAST_PER_SECOND = 4,
	QUERY_QUEUE_BYTES = 64 << 10, /* the most answer bytes queued for forwarding, per query */
	QUERY_BATCH_BYTES = 8 << 10,
	QUERY_PAGE_PAUSE_MS = 10000,
	QUERY_PAGE_KEEP_MS = 60000,
	QUERY_PAGE_ROWS_MAX = 1024,
};

/* Whether a report lists this node after our own row. The rows are in the order of their names. */
bool query_has_row_for(const struct diag_ctx *ctx, const struct peer_row *peer);
/* Completes an overview whose status and progress are set. `query` needs only the nodes in the part
 * that was asked for. */
void overview_gather(struct diag_ctx *ctx, const struct overview_request *asked,
		     const Weft__Local__Query *query, struct overview *ret);

/* Replay protection and rate limits for one node that sends queries. The entry is kept as long as
 * that node is a member. If we forgot its last query number, another node could resend its old
 * signed queries and have them flooded again. */
struct query_asker {
	struct uid uid;
	uint64_t nonce, number; /* from the query_id of the last query that this node flooded */
	struct ratelimit floods_limit, unicasts_limit;
};

/* The reverse path of one flooded query, on which answers travel to the asker. */
struct query_route {
	bool live;
	struct query_question question;
	uint32_t conn;
	/* When to queue our own answer, or instant_never() once we have done so. */
	struct instant answer_at;
	/* When all answers are overdue, so another query may take this entry. */
	struct instant spent_at;
	/* When this entry expires, and when the next batch of answers may be sent. */
	struct instant until, send_at;
	struct bitmap answered; /* whose answers we have queued, by member slot */
	size_t n, cap, bytes;
	struct query_answer *queue; /* answers to forward; owned, as are their bodies */
};

struct query_kept {
	struct uid uid;
	uint64_t number; /* the number of the query that this answers */
	struct instant at;
	struct bytes body; /* the encoded answer, whose signature has been verified; owned */
};

struct query_store {
	size_t n, cap;
	struct query_kept *items; /* the latest answer from each node, sorted by uid; owned */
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
	struct instant until;           /* when the current phase times out */
	struct instant flood_at;        /* the earliest time at which we may flood our next query */
	/* A query ends early once no member's answer is outstanding. To avoid scanning the whole
	 * member table at each check, the scan resumes at this slot. */
	size_t n_settled;
	size_t n_silent;
	/* Members that have not answered. Each is queried directly once it is connected. */
	struct uid silent[QUERY_UNICAST_MAX];
	size_t n_waiters, cap_waiters;
	/* The weftctl requests that await a query, oldest first; owned. */
	struct query_waiter *waiters;
	struct query_store states, events;

	bool page_wants, page_served;
	/* The earliest time of the next query that refreshes the web page. */
	struct instant page_at;
	/* When to discard the cached answers in `states`, or instant_never() if no web page is
	 * open. */
	struct instant page_until;

	size_t n_askers, cap_askers;
	struct query_asker *askers; /* the nodes that have sent us queries, sorted by uid; owned */
	struct query_route routes[QUERY_ROUTES];
};

/* query_budget() returns the size limit of one answer in bytes, and query_spread_ms() the period
 * over which nodes spread their answers. Both depend on the number of nodes, so that the answers of
 * a large cluster do not overwhelm the asker. */
size_t query_budget(const struct diag_ctx *ctx);
int64_t query_spread_ms(const struct diag_ctx *ctx);
/* Shortens an answer to `budget` bytes by dropping path measurements and events. */
void query_trim(struct query_facts *facts, size_t budget);
/* These return the contents of this node's answer on each topic, before query_trim(). The results
 * are in the step's arena. */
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
/* Sends the query over all long-lived connections to members, but not to its asker or on `except`,
 * which may be NULL. Returns the number of messages sent. */
size_t query_flood(struct diag_ctx *ctx, const struct query_question *question,
		   const struct conn *except);
/* Checks a node's answer to a query. Returns false if `conn` is not established, or if the answer
 * is too long, is not from a current member or has a bad signature. A bad signature also gets the
 * peer on `conn` banned for a while, because honest nodes verify answers before they forward
 * them. */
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

/* ---- trace.c: coordinating the captures at both ends */

enum {
	/* The timeout for starting or stopping a capture, including the time to connect. */
	TRACE_ASK_MS = 3000,
	TRACE_WAIT_MS = 5000,       /* how long to wait for a matching packet */
	TRACE_ANSWER_MS = 2000,     /* how long to wait for a reply packet */
	TRACE_PROBE_WAIT_MS = 7000, /* how long an automatic trace waits for a packet */
	TRACE_PAUSE_MS = 300000,    /* the interval between automatic traces for the web page */
	TRACE_FLIGHT_MS = 1000      /* the time allowed for a packet to travel between the nodes */
};

/* Opens a connection to the agent with this uid, unless we already have one. */
void diag_dial(struct diag_ctx *ctx, const struct uid *uid);
void trace_run(struct diag_ctx *ctx);
struct instant trace_deadline(const struct diag_ctx *ctx);

/* ---- trace_hint.c: suggested firewall commands */

struct trace_hint {
	enum firewall_hint_tool tool;
	bool partial;     /* the suggested rule's subnet does not cover all nodes */
	bool opens_range; /* the rule accepts the whole pod range, not just one port */
	char command[HINT_MAX];
};

/* Returns our configured VXLAN or WireGuard port, depending on which kind of tunnel packet `seen`
 * describes. */
uint16_t trace_hint_port(const struct diag_ctx *ctx, const struct packet_trace *seen);
/* If `name` is Weft's VXLAN interface or its WireGuard interface between nodes, returns that name
 * as a constant string. Returns NULL for any other interface. */
const char *trace_hint_device(const char *name);

/*
 * These suggest a firewall command that would let a dropped packet pass. They return false if we
 * know no command for the chain that dropped it, or if it is not traffic that Weft needs.
 *
 * trace_hint_tunnel() is for a tunnel packet that `node` dropped on its way to or from the node
 * `other`, which may be zero. trace_hint_packet() is for an unencapsulated packet.
 */
bool trace_hint_tunnel(const struct diag_ctx *ctx, const struct packet_trace *seen,
		       const struct uid *node, const struct uid *other, struct trace_hint *ret);
bool trace_hint_packet(struct diag_ctx *ctx, const struct packet_trace *seen,
		       struct trace_hint *ret);

/* ---- trace_hops.c: turning the captures into a report */

enum { SENDER, RECEIVER, TRACE_SIDES };

/* The node at one end of the traced flow. */
struct trace_side {
	/* The node's uid. It is zero if this end is outside the cluster, and for a receiver that is
	 * on the sender's node. */
	struct uid uid;
	char name[TEXT_LEN_MAX + 1];
	bool asked;
	/* The node's latest capture report. Its `step` is CAPTURE_UNKNOWN until one arrives. */
	struct capture_message news;
};

struct trace_facts {
	struct flow flow;
	bool sent;            /* an agent generates the packets, rather than only watching */
	bool answer;          /* `flow` is reversed, to trace the reply packets */
	bool is_urged;        /* the doctor keeps sending such packets, and waits for the result */
	uint16_t public_port; /* the one that a visitor has dialled, if that is known */
	/* If the trace's test packets are sent from a node's address in place of one of its pods,
	 * this is the address of that pod. Otherwise it is empty. */
	struct ip pod;
	/* The receiver was capturing from before the tunnel packet left the sender until
	 * TRACE_FLIGHT_MS afterwards. Only then may we conclude that a packet that it did not see
	 * was lost between the nodes. */
	bool had_time;
	struct trace_side sides[TRACE_SIDES];
};

/* Whether the node has followed the packet all the way through its kernel. */
bool trace_hops_are_complete(const struct capture_message *news);
/* Builds the result of a trace from both nodes' captures. The report is in the step's arena, and
 * stays valid when `facts` is freed. */
Weft__Local__Trace *trace_hops_report(struct diag_ctx *ctx, const struct trace_facts *facts);

bool trace_is_idle(const struct diag_ctx *ctx);
/* Watches real packets on these nodes, which may be the same. Calls promises_traced() at the end,
 * unless an operator's trace comes between. */
void trace_attempt(struct diag_ctx *ctx, const struct trace_facts *facts, const struct uid *sender,
		   const struct uid *receiver);

/* ---- blame.c: what a trace says about an attempt that has failed */

/* What should happen to the traced packet. */
struct journey {
	struct ip to; /* its destination after all translations */
	bool starts_at_pod, starts_at_dns, ends_at_pod, may_end_at_host;
	bool is_of_stranger, is_masqueraded;
	bool may_be_anothers; /* the capture cannot tell it from packets for other pods */
	bool lacks_peer;      /* the other node does not answer, so only our half can be watched */
};

enum blame_kind {
	BLAME_UNKNOWN, /* the trace saw too little */
	BLAME_ARRIVES,
	BLAME_NOBODY,  /* it was refused on purpose */
	BLAME_SILENCE, /* no answer comes from beyond Weft's last hop */
	BLAME_CLOSED_PORT,
	BLAME_NODE,
};

struct blame {
	enum blame_kind kind;
	struct uid node;
	bool is_of_answer, is_by_rule;
	char why[TEXT_LEN_MAX + 1]; /* for BLAME_NODE: a predicate, whose subject is the packet */
};

struct blame blame_of(struct diag_ctx *ctx, const struct trace_facts *facts,
		      const struct journey *journey);

/* ---- promises.c: tracing what keeps failing */

enum promise {
	PROMISE_NAMES,
	PROMISE_OUTSIDE_NAMES,
	PROMISE_PODS,
	PROMISE_ROUTE,
	PROMISE_EXIT,
	PROMISE_PORT,
};

struct suspects *promises_new(void);
void promises_traced(struct diag_ctx *ctx, const struct trace_facts *facts);
void promises_run(struct diag_ctx *ctx);

struct diag_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct policy_ctx *policy;
	struct access_ctx *access;
	struct flows_ctx *flows;
	struct status_ctx *status;
	/* Shortcuts to the fields of the same names in `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	struct member_events member_events;
	struct queries *queries;
	size_t n_explains, cap_explains;
	/* The waiting `weftctl policy explain` requests, at most one for each client; owned. */
	struct explain_waiter *explains;
	struct ratelimit explain_limit;
	struct capture *capture;
	struct trace *trace;           /* the running trace, or NULL */
	struct trace_kept *trace_kept; /* the last trace for the web page, or NULL */
	struct suspects *suspects;
};
