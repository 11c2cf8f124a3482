/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-kube's side of the local protocol (proto/local.proto). It encodes what we have learnt from
 * Kubernetes as a Request, and decodes the agent's state from the Answer. Each complete list of a
 * resource type has a random ID, by which the agent tells us which list it has.
 */
#include "base/arena.h"
#include "kube/cache.h"
#include "proto/local.pb-c.h"
#include "weft/codes.h"

enum { MESSAGE_ITEMS_MAX = 256 };

/* One update for the agent. All pointers are borrowed. */
struct message {
	enum k8s_resource resource;
	uint64_t list; /* the ID of the list that the items belong to, or 0 if there are none */
	bool first, last;
	size_t n;
	const struct cache_item **items;
	struct bytes secret; /* the cluster's key file, or empty if it has not been read */
	/* The pod range of the stored ledger, or "" if there is no ledger. An agent that has not
	 * joined a cluster needs this to choose its range. NULL tells it not to choose, because we
	 * have yet to read the ledger and the Nodes, or because it has already joined. */
	const char *ledger_range;
	struct k8s_host host; /* this Node's host IP and pod CIDR */
	const char *services, *failure, *jwt;
	uint16_t api_port;     /* 0 if unknown */
	bool is_misconfigured; /* `failure` is about a setting, and we do nothing else */
	uint64_t stale_ms; /* how long we have been unable to watch namespaces, policies or pods */
	enum node_role role;
	size_t n_findings;
	Weft__Local__Finding **findings;
};

/* The agent's state, as reported in its reply to our last update. */
struct agent_info {
	uint8_t uid[16];
	char name[KUBE_NAME_MAX + 1]; /* the agent's --name */
	bool has_cluster;
	uint8_t cluster[16];
	uint64_t lists[KUBE_RESOURCES]; /* the ID of each list that the agent has, or 0 */
	bool ready, lacks_range;
	char detail[KUBE_TEXT_MAX + 1]; /* why the agent is not ready */
	/* A warning about pods whose address blocks this node no longer owns, or an empty
	 * string. */
	char lost[KUBE_TEXT_MAX + 1];
};

/* Encodes an update for the agent as a Request, which points into `message` and the arena. */
Weft__Local__Request *message_encode(const struct message *message, struct arena *arena);
/* Extracts the agent's state from its reply to an update. Returns false, and leaves *ret unchanged,
 * if that state is missing or malformed. */
bool message_decode(const Weft__Local__Answer *answer, struct agent_info *ret);
