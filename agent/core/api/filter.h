/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types that describe the filter (policy.md 3). The core passes the filter with ACTION_FILTER,
 * and io/ updates the kernel to match.
 *
 *   pod (host veth) --per direction--> chain --rule--> set of addresses
 *
 * Sets and chains are shared between pods, and are named by a hash of their definition. A restarted
 * agent therefore arrives at the same names as are in the kernel, and a named object never changes,
 * except for the elements of a set. Pod addresses are IPv4; io/ derives the matching IPv6
 * addresses.
 */
#include "core/api/k8s_objects.h"

enum filter_set_type {
	FILTER_ADDRESSES,  /* pod-range addresses of pods and nodes; these change over time */
	FILTER_NAMED_PORT, /* pod addresses, each paired with the pod's number for a named port */
	FILTER_RANGES,     /* constant address ranges of one family */
};

struct filter_range {
	struct ip first, last;
};

struct filter_set {
	uint64_t id; /* a hash of the set's definition; never 0 */
	enum filter_set_type type;
	/* The address length (4 or 16) of the only family to match; 0 matches both. */
	uint8_t family;
	size_t n_ranges;
	const struct filter_range *ranges; /* sorted, and neither overlapping nor adjacent */
};

struct filter_element {
	uint32_t ip;
	uint16_t port; /* 0 unless the set is a FILTER_NAMED_PORT */
};

/* The offset within each block that is reserved for the node itself. */
enum { BLOCK_NODE_OFFSET = 1 };

/* A boundary rule separates Docker or podman networks: it denies traffic whose remote address is
 * not in the rule's set. The nodes' own addresses in the pod range are exempt, except with
 * BOUNDARY_RANGE and BOUNDARY_ALL. A node's packets for its own pods pass no such rule. */
enum filter_boundary {
	BOUNDARY_NONE,
	/* For an ordinary network. Only remote addresses in the pod range are denied. Connections
	 * that were DNATed, such as those to a host port, are exempt. */
	BOUNDARY_PODS,
	BOUNDARY_RANGE,         /* the same for traffic into such a network, without Kubernetes */
	BOUNDARY_ALL_BUT_NODES, /* for traffic into a network that was created with --internal */
	/* For traffic out of an --internal network. The nodes' addresses are denied too, or a
	 * container could reach other networks by connecting to a host port of a node. Without
	 * Kubernetes it is also for traffic into such a network. */
	BOUNDARY_ALL,
};

struct filter_rule {
	enum rule_action action; /* RULE_PASS skips to the first rule of a later tier */
	enum tier tier;
	uint64_t set; /* the set that must contain the remote address; 0 matches any */
	enum filter_boundary boundary;
	uint8_t protocol;     /* 0 matches any protocol */
	uint16_t first, last; /* the port range; 0 to 65535 matches any port */
	/* The id of the policy whose counter this rule increments. It is 0 for the default rule,
	 * which denies whatever no policy allows. */
	uint64_t policy;
	/* The policy's name, such as "shop/db"; NULL for the default rule. */
	const char *policy_name;
};

/* The first matching rule decides. A flow that matches no rule is allowed. */
struct filter_chain {
	uint64_t id; /* a hash of the chain's definition; never 0 */
	enum direction direction;
	size_t n_rules;
	const struct filter_rule *rules;
};

struct filter_pod {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	uint64_t chains[DIRECTIONS]; /* the chain for each direction; 0 allows everything */
	/* The agent has restarted, and lacks the policies or labels to compute this pod's chains.
	 * The chains that the kernel already has for the pod must be kept (policy.md 5). */
	bool held;
};

/* Identifies an object that may have changed. The same object may be listed more than once. Its new
 * state is read from struct filter. */
struct filter_change {
	enum { FILTER_SET, FILTER_ELEMENT, FILTER_CHAIN, FILTER_POD } what;
	/* The id of the set or chain. The initial elements of a new set are not listed as separate
	 * changes. */
	uint64_t id;
	struct filter_element element;
	char host_if[IFNAME_LEN_MAX + 1];
};

/* Read access to the filter, which changes only in a step that emits ACTION_FILTER. Results are
 * valid until the next step. Each function returns false if there is no such object. To iterate,
 * start with *cursor set to 0. */
struct filter {
	const void *state;
	/* True if policies must be enforced on this node, because some pod has a chain, keeps its
	 * rules from before a restart (`held`), or has lost its address. Traffic on a host veth
	 * that belongs to no known pod is then blocked. */
	bool needed;
	bool (*set)(const void *state, uint64_t id, struct filter_set *ret);
	bool (*chain)(const void *state, uint64_t id, struct filter_chain *ret);
	bool (*pod)(const void *state, const char *host_if, struct filter_pod *ret);
	bool (*has)(const void *state, uint64_t set, struct filter_element element);
	bool (*next_set)(const void *state, size_t *cursor, struct filter_set *ret);
	bool (*next_chain)(const void *state, size_t *cursor, struct filter_chain *ret);
	bool (*next_pod)(const void *state, size_t *cursor, struct filter_pod *ret);
	bool (*next_element)(const void *state, uint64_t set, size_t *cursor,
			     struct filter_element *ret);
	/* Returns false if we do not know the pods in this address's block yet, as after a restart.
	 * The kernel's set elements for that block must then be kept, or the rules would stop
	 * matching pods that are still running. */
	bool (*knows)(const void *state, uint32_t ip);

	size_t n_changes; /* the number of changes since the last ACTION_FILTER */
	const struct filter_change *changes;
	bool too_many; /* there were too many changes to list, so anything may have changed */
};
