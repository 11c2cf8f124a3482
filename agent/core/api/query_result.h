/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The results of cluster-wide queries (protocol.md 2.16). Each node reports only on itself. Its
 * strings are plain ASCII, and must not be trusted.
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
	uint32_t peer;   /* the node at the other end, by its address in the pod range */
	uint32_t rtt_us; /* the round-trip time; 0 if probes get no answer */
	uint16_t size;   /* the largest packet that reaches the peer; 0 if probes get no answer */
	enum query_path_state state;
	uint8_t loss_percent;
	bool unsettled; /* the path is being probed again, so `state` may soon change */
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
	struct ports_report ports;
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
