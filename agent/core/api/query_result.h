/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The requests and results of cluster-wide queries (protocol.md 2.16). In a query, one agent asks
 * all the others, for example for their health or recent events, and collects the answers into a
 * report with one row for each node. Each node reports only on itself. Its strings are plain ASCII,
 * and must not be trusted.
 *
 * A member record is the signed description of itself that each node sends to all the others. The
 * step's arena is memory that stays valid until the core handles its next event.
 */
#include "base/event_ring.h"
#include "core/api/flows.h"
#include "core/api/message.h"

enum {
	QUERY_PATHS_MAX = 128,
	QUERY_TEXT_MAX = 180,
	QUERY_RTT_MAX_US = 100000000,
};

_Static_assert((int)QUERY_PATH_UNREACHABLE_IN == UNREACHABLE_IN &&
		       (int)QUERY_PATH_UNREACHABLE_OUT == UNREACHABLE_OUT,
	       "a direction converts to a state");

struct query_path {
	/* The node at the other end of the path. Between agents it is identified by its address in
	 * the pod range, and in a query_report by its row index. */
	uint32_t peer;
	uint32_t rtt_us; /* the round-trip time; 0 if probes get no answer */
	uint16_t size;   /* the largest packet that reaches the peer; 0 if probes get no answer */
	enum query_path_state state;
	/* Packet loss. A bit field saves memory, because a report may hold 640,000 paths. */
	uint8_t loss_percent : 7;
	bool unsettled : 1; /* the path is being probed again, so `state` may soon change */
};

/* What one node reports about itself. The strings are never NULL. */
struct query_facts {
	enum agent_state state;
	const char *fault;   /* the first fault whose cause is on the node itself, or "" */
	const char *detail;  /* why the node is not ready, or ""; may include a pod's name */
	const char *warning; /* the node's first warning, or ""; may include a pod's name */
	uint32_t n_warnings, pods, blocks, addresses_free;
	size_t n_paths; /* paths are sorted worst first; unmeasured peers have no entry */
	struct query_path *paths;
	size_t n_events; /* events are sorted newest first */
	struct query_event *events;
	/* An answer has limited space, so older events may be left out. This is the age of the
	 * newest omitted event, or 0 if the list is complete. */
	uint64_t more_events_age_ms;
	/* The public key of the node's WireGuard interface for clients, such as laptops and
	 * phones. */
	struct wg_pk hub_key;
	struct endpoint hub;
	bool has_names; /* the node can answer its clients' DNS queries */
	size_t n_clients;
	const struct client_handshake *clients;
	struct recording_part flows;
};

struct query_event {
	uint64_t age_ms; /* the time since the event last occurred */
	uint32_t count;
	enum event_ring_level level;
	const char *text;
	struct instant at; /* when the event occurred; not sent to other nodes */
};

static inline struct query_facts query_no_facts(void)
{
	return (struct query_facts){ .fault = "", .detail = "", .warning = "" };
}

/* The encoder and decoder for answers, which wire/ supplies. The core needs them because it signs
 * and stores answers in encoded form. */
struct query_codec {
	struct bytes (*encode)(const struct query_facts *facts, struct arena *arena);
	bool (*decode)(struct bytes body, struct arena *arena, struct query_facts *ret,
		       struct err *err);
	struct bytes (*encode_recording)(const struct recording *recording, struct arena *arena);
};

/* ---- requests from weftctl and the status web page */

enum query_scope {
	QUERY_ALL, /* asks all nodes, and waits for them */
	/* For the web page: returns the cached state at once, and may start a query to refresh
	 * it. */
	QUERY_CACHED,
	QUERY_HERE, /* returns only this node's answer, without waiting */
};

struct query_request {
	enum query_topic topic;
	enum query_scope scope;
	/* The name of a node whose path should be probed now, or NULL. In a large cluster, only a
	 * sample of the paths is probed otherwise. */
	const char *measure;
	/* For QUERY_CACHED: the rows to return in full. The other rows contain only a name. If
	 * n_rows is 0, all rows are returned in full. */
	size_t first_row, n_rows;
	uint32_t offset; /* for QUERY_OF_FLOWS: the byte offset into the recorded flows */
};

struct query_row {
	const char *name; /* the node's name in the ledger */
	enum liveness liveness;
	uint64_t liveness_ms; /* how long ago this agent saw the node's `liveness` change */
	const char *version;  /* the agent version in the node's member record, or "" */
	struct ip underlay;   /* the underlay address in the node's member record, if known */
	/* The encryption setting in the node's member record; not set in our own row. */
	enum encrypt_rule encrypt;
	/* The node's answer. It is NULL if the node did not answer, which need not mean that it is
	 * unhealthy. */
	const struct query_facts *facts;
	uint64_t age_ms; /* how old `facts` is */
};

/* The result of a query, allocated in the step's arena. */
struct query_report {
	size_t n_rows; /* one row for this node, and one for each other member in the ledger */
	struct query_row *rows;
	/* The index of this node's row, which is 0. Its `facts` are gathered for each report, and
	 * never come from the cache. */
	size_t self;
	bool sampled;   /* each node measures only some of its paths (protocol.md 2.13) */
	bool pending;   /* QUERY_CACHED: the first query has not finished yet */
	bool too_large; /* QUERY_CACHED: the cluster is too large for the web page to query */
	bool isolated;  /* this node is not a member, or is not connected to one */
	const struct overview *overview; /* extra data for the web page; only with QUERY_CACHED */
};
