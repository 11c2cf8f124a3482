/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What a query asks and finds (protocol.md 2.16). wire/ translates these structs for other agents
 * and for weftctl. A node speaks only for itself: its texts are plain ASCII, and may be lies.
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
	uint32_t peer;   /* between agents its overlay address; in a report the index of its row */
	uint32_t rtt_us; /* 0 unless the path answers */
	uint16_t size;   /* the largest packet that reaches the peer; 0 likewise */
	enum query_path_state state;
	uint8_t loss_percent : 7; /* bits, because a report may hold 640,000 paths */
	bool unsettled : 1; /* the node is probing it again, and the state may change in seconds */
};

/* What one node says of itself. Texts are never NULL. */
struct query_facts {
	enum agent_state state;
	const char *fault;   /* its first fault that lies with the node itself; or "" */
	const char *detail;  /* why it is not ready; or "". May name a pod */
	const char *warning; /* its first; or "". May name a pod */
	uint32_t n_warnings, pods, blocks, addresses_free;
	uint32_t weave_stage, weave_pods; /* weft/migration.h; the stage may be any number */
	size_t n_paths; /* the worst first; a peer without an entry is not measured */
	struct query_path *paths;
	size_t n_events; /* the newest first */
	struct query_event *events;
	uint64_t more_events_age_ms; /* of the newest that did not fit; 0: all did */
	struct wg_pk hub_key;        /* what its WireGuard clients connect to */
	struct endpoint hub;
	bool has_names; /* it can answer their DNS queries */
	size_t n_clients;
	const struct client_handshake *clients;
	struct recording_part flows;
};

struct query_event {
	uint64_t age_ms; /* since its last occurrence */
	uint32_t count;
	enum event_ring_level level;
	const char *text;
	struct instant at; /* not sent to other nodes */
};

static inline struct query_facts query_no_facts(void)
{
	return (struct query_facts){ .fault = "", .detail = "", .warning = "" };
}

/* Pure functions of wire/: the core signs and keeps an answer's body as bytes. */
struct query_codec {
	struct bytes (*encode)(const struct query_facts *facts, struct arena *arena);
	bool (*decode)(struct bytes body, struct arena *arena, struct query_facts *ret,
		       struct err *err);
	struct bytes (*encode_recording)(const struct recording *recording, struct arena *arena);
};

/* ---- local clients */

enum query_scope {
	QUERY_ALL,    /* asks all nodes, and waits for them */
	QUERY_CACHED, /* STATE, for the page: answered at once; a query may follow */
	QUERY_HERE,   /* this node alone, at once */
};

struct query_request {
	enum query_topic topic;
	enum query_scope scope;
	const char *measure; /* a node whose path is probed now, even outside the sample; or NULL */
	/* CACHED: rows outside this window have only a name. With n_rows 0, all rows are
	 * complete. */
	size_t first_row, n_rows;
	uint32_t offset; /* FLOWS */
};

struct query_row {
	const char *name; /* from the ledger */
	enum liveness liveness;
	uint64_t liveness_ms;            /* for so long this agent has known that */
	const char *version;             /* from its record; or "" */
	struct ip underlay;              /* the same; or none */
	enum encrypt_rule encrypt;       /* the same; not of this node */
	const struct query_facts *facts; /* NULL: it did not answer, which proves nothing */
	uint64_t age_ms;                 /* of the facts */
};

/* In the step's arena. */
struct query_report {
	size_t n_rows; /* each ATTACHED row of the ledger and this node */
	struct query_row *rows;
	size_t self;    /* 0: this node's row is the first, and always has current facts */
	bool sampled;   /* each node measures only some of its paths (2.13) */
	bool pending;   /* CACHED: the first query is not over yet */
	bool too_large; /* CACHED: the page causes no query of so many nodes */
	bool isolated;  /* this node is no member, or has no connection with one */
	const struct overview *overview; /* CACHED */
};
