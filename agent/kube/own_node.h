/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Tells the Kubernetes scheduler whether pods on this node can get a network. The Node's
 * NetworkUnavailable condition is set to False when the agent is ready, and that False is changed
 * to True once the agent has been unready for a minute. False is written again whenever our cached
 * copy of the Node lacks it, for example after the Node was deleted and registered again.
 *
 * In the same way, a control-plane node maintains its weft/leaders annotation, which lists the
 * nodes that may become the leader. The weft-leaders admission policy reads that list.
 */
#include "base/instant.h"
#include "kube/cache.h"
#include "kube/request.h"

struct condition {
	/* Weft may yet be deleted without a reset, so the Node must get no first annotation. */
	bool may_be_trial;
	/* The last request: whether it is still running, whether it marks the network as up, and
	 * whether it writes the annotation instead of the condition. */
	bool in_flight, up, names_leaders;
	struct instant down_at; /* when to mark the network down, if the agent stays unready */
	/* The Node's NetworkUnavailable condition already had the wanted value when we last looked
	 * at our cached copy of the Node. */
	bool set;
	/* The uid that we last saw in our cached copy of the Node. It changes if the Node is
	 * deleted and registered again. */
	char uid[KUBE_UID_MAX + 1];
	struct backoff backoff;
	struct failure failure;
	const struct context *context;
};

/* If the Node's condition or annotation must be updated now, builds the request in *ret and returns
 * true. Its strings are allocated in the arena. `wall_s` is the Unix time for the condition's
 * timestamp. */
bool own_node_condition_request(struct condition *condition, struct instant now, int64_t wall_s,
				bool agent_ready, const struct cache *nodes, struct arena *arena,
				struct request *ret);
void own_node_condition_ended(struct condition *condition, struct instant now,
			      const struct reply *reply);

/*
 * Publishes a Kubernetes Event for this Node if it has pods in address blocks that it no longer
 * owns (protocol.md 3.5), or otherwise if the agent is not ready. Each node overwrites one Event
 * with a fixed name, so that the admission policy can bound their number. Failures are only logged,
 * since the agent's log and status have the same information.
 */

enum {
	/* How long the agent must be unready before we report it, so that a normal start causes no
	 * Event. */
	NOTICE_PATIENCE_MS = 15000,
	NOTICE_PAUSE_MS = 60000, /* the minimum interval between writes */
	/* How often to rewrite an unchanged Event, because the API server deletes it after an
	 * hour. */
	NOTICE_REFRESH_MS = 30 * 60000,
};

struct notice {
	const struct context *context;
	struct instant down_since; /* when the agent became unready, or 0 if it is ready */
	uint32_t text_crc;         /* checksum of the text last written */
	struct instant written_at; /* when the Event was last written, or 0 if never */
	bool failed;
};

/* Returns true if the request in *ret must be sent now to write the Event. `why_down` explains why
 * the agent is not ready, and `lost` describes pods in blocks that the node no longer owns; either
 * may be empty. `node` is NULL if Kubernetes does not list this Node. */
bool own_node_notice_request(struct notice *notice, struct instant now, int64_t wall_s,
			     const char *why_down, const char *lost, const struct cache_item *node,
			     struct arena *arena, struct request *ret);
void own_node_notice_ended(struct notice *notice, const struct reply *reply);

/*
 * Implements --reset, which removes the weft/leaders annotation from this Node, and the
 * NetworkUnavailable condition if Weft wrote it. The numbers are HTTP status codes:
 *
 *   WAITING --404--> READING --ours--> REMOVING --200--> OVER
 *    ^  |200            ^                |409              ^
 *    +--+               +----------------+                 |
 *                       +-----not ours, or no Node---------+
 *
 * It first waits for Weft's ClusterRoleBinding to be deleted, which shows that Weft has been
 * uninstalled. The next stage of a reset removes everything from the node, and must not run while
 * Weft is still in use. Without the binding, an agent that is shutting down also cannot set the
 * condition again. If the Node changes between our read and our write, perhaps because another
 * network plugin has set the condition, the write fails and we read the Node again.
 */

enum { RESET_POLL_MS = 2000 }; /* how often to check for the ClusterRoleBinding */

enum reset_state { RESET_WAITING, RESET_READING, RESET_REMOVING, RESET_OVER };

struct reset {
	enum reset_state state;
	bool logged;          /* we have logged that we are waiting for Weft to be uninstalled */
	struct instant again; /* when to check for the ClusterRoleBinding again */
	struct k8s_item node; /* this Node, as last read */
	bool in_flight;
	struct backoff backoff;
	struct failure failure;
	const struct context *context;
};

/* If the next request of the reset is due, builds it in *ret and returns true. Its strings are
 * allocated in the arena. */
bool own_node_reset_request(struct reset *reset, struct instant now, struct arena *arena,
			    struct request *ret);
void own_node_reset_ended(struct reset *reset, struct instant now, const struct reply *reply);
