/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * All traffic other than unicast between pods that Weft has to arrange: WireGuard clients, routes
 * to LANs, hosts and Kubernetes Nodes, exits, published ports, and multicast
 * (docs/internals/access.md). An operator enables each with an entry in the ledger, which lists the
 * scopes that may use it. Only routes to Nodes need no entry.
 *
 *   agreements.c what this node's own root has agreed to offer
 *   clients.c    a WireGuard client is a pod that the agent attaches by itself
 *   routes.c     chooses the gateway of each route, and lists the pods that may use it
 *   hosts.c      the routes that lead to a host itself
 *   nodes.c      the routes to the addresses of Kubernetes Nodes, where NAT is in between
 *   front.c      chooses the public node of exits and published ports, and lists an exit's pods
 *   exit.c       keeps the pods with an exit away from this host and its networks
 *   ports.c      finds the targets of published ports
 *   sightings.c  reports a target that appears on another node
 *   floods.c     shuts out a visitor who fills the conntrack table
 *   claims.c     decides which of those ports a front node opens
 *   multicast.c  follows which pods have joined which groups
 *   listed.c     keeps the pods of silent nodes in those lists after a restart
 *   scope.c      says whether a pod is in a network or a namespace
 *
 * Each file fills in its part of a struct want_access, which access.c rebuilds after any change and
 * hands to io/access by ACTION_ACCESS.
 */
#include "core/policy/policy.h"

struct node_routes {
	struct want_gateway *routes; /* a heap array, which `want` borrows */
	struct want_nodes want;
	struct instant review_at;
	/* Our part of the member record, as last announced. */
	size_t n_unreached;
	struct unreached unreached[UNREACHED_MAX];
};

/* The states of a gateway, a front node or a target's node, ordered from worst to best. */
enum node_health {
	NODE_HEALTH_DEAD,
	NODE_HEALTH_JUST_SILENT,
	NODE_HEALTH_UNTESTED,
	NODE_HEALTH_ANSWERS,
};

/* Its arrays are on the heap. */
struct front {
	struct want_gateway chosen;
	uint64_t version; /* of the ledger's configuration, when `internet` was built */
	size_t n, cap;
	struct want_gateway *internet;
	/* On a front node: the nodes of all targets, as they were when `want` was built. */
	size_t n_watched, cap_watched;
	struct watched_node {
		struct uid uid;
		enum node_health health;
	} * watched;
};

/* Which published ports this node has opened, and which it leaves to its own programs. */
struct claims {
	bool is_decided, has_changed;
	uint64_t version; /* of the ledger's configuration, when they were decided */
	size_t n_open, cap_open;
	struct port_range *open; /* on the heap */
	size_t n_spared;
	struct port_range spared[SPARED_PORTS_MAX];
	struct port_range
		taken; /* a published port that something else uses too, if `first` is set */
};

#define AGREEMENTS_TAG (UINT64_C(8) << 56)

struct agreements {
	struct record_agreed record; /* without its clauses, which follow */
	size_t n, cap;
	struct clause *clauses; /* on the heap, sorted */
	bool has_changed;       /* since `want` was built */
	bool is_unsaved, is_writing;
	struct instant save_at;
	uint32_t client; /* the weftctl that waits for the disk, or 0 */
	/* Our part of the member record. */
	size_t n_waiting;
	uint32_t waiting[WAITING_OFFERS_MAX];
};

struct floods {
	size_t n;
	struct flooder {
		struct ip_prefix source;
		struct instant until;
	} items[FLOODERS_MAX];
	bool has_changed; /* since `want` was built */
};

/* The nodes on which the targets of each publication were last seen. */
struct sightings {
	size_t n, cap;
	struct target_sighting {
		uint32_t publication;
		struct uid node;
	} * items; /* on the heap */
};

struct access_ctx {
	struct node_ctx *node;
	struct ipam_ctx *ipam;
	struct route_ctx *route;
	struct pod_ctx *pod;
	struct policy_ctx *policy;
	/* Shortcuts to members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	/* The ledger has no entry, no Node needs a route, and no client pods or multicast groups
	 * remain to be cleaned up. */
	bool is_idle;
	struct want_access want;
	bool is_emitted; /* `want` has been handed over */
	/* These hold the lists of `want`, and those of the one before it, which io/ may use until
	 * it has carried out the step. */
	struct arena arena, previous;
	uint64_t config_version; /* of the ledger's configuration, when `want` was built */
	/* Change counters as they were when `want` was last built. local_version covers this node's
	 * pods, and remote_version those of other nodes too. */
	uint64_t local_version, remote_version;
	struct instant built_at;
	/* The latest errors and client handshake times from io/access, which configures the kernel;
	 * NULL before its first report. It is freed with this struct. */
	struct access_report *report;

	/* The version of the ledger's configuration against which clients_run() last checked the
	 * clients' pods. */
	uint64_t clients_version;
	struct instant retry_clients_at;
	/* The gateway node chosen for each route, in the order in which the ledger lists the
	 * routes. The array is freed with this struct. */
	struct want_gateway *gateways;
	struct node_routes nodes;
	struct front front;
	struct claims claims;
	struct agreements agreements;
	struct floods floods;
	struct sightings sightings;
	/* What the previous agent listed, in blocks that we have not heard of. On the heap. */
	struct listed_pods unheard;
	bool has_found_pods;        /* `want` lacks them */
	struct instant announce_at; /* the earliest time to announce changed multicast groups */
	bool has_new_groups;
};

/* ---- access.c: the entry points for core.c */

void access_init(struct access_ctx *ctx, struct policy_ctx *policy);
void access_done(struct access_ctx *ctx);
void access_run(struct access_ctx *ctx);
struct instant access_deadline(const struct access_ctx *ctx);
/* Call this last in a step. */
void access_emit(struct access_ctx *ctx);
void access_reported(struct access_ctx *ctx, const struct access_news *news);

/* ---- agreements.c: what this node's root has agreed to */

void agreements_load_record(struct access_ctx *ctx, const struct record_agreed *record);
void agreements_requested(struct access_ctx *ctx, const struct request *request);
void agreements_stored(struct access_ctx *ctx, int error, const char *text);
void agreements_client_gone(struct access_ctx *ctx, uint32_t client);
/* Whether that node has announced that the entry waits for its root. `ret_clause` may be NULL. */
bool agreements_are_awaited(const struct access_ctx *ctx, const struct access_entry *entry,
			    const struct uid *node, uint32_t *ret_clause);

/* ---- exit.c: what a pod with an exit cannot reach */

/* If the flow comes from a pod with an exit, and leads to that pod's host or to an address that is
 * neither a pod nor the internet, and no route opens it, returns the pod's node. */
const struct peer_row *exit_confines(struct access_ctx *ctx, const struct flow *flow);

/* ---- floods.c: visitors that are shut out */

void floods_host_checked(struct access_ctx *ctx, size_t n, const struct host_fault *faults);

/* ---- clients.c: WireGuard clients */

/* Reserves the blocks that hold client addresses. The leader assigns those addresses without
 * knowing which ones this node has given to pods, so the two could collide in a shared block. Call
 * this for each new ledger version, before a pod can get an address from a new block. */
void clients_reserve_blocks(struct access_ctx *ctx);
/* Answers a cluster-wide query about clients, with our WireGuard endpoint and each client's last
 * handshake. */
struct query_facts;
void clients_describe(struct access_ctx *ctx, struct query_facts *ret);
/* Returns true if the flow comes from a client and is forbidden. A client may reach only pods, and
 * the routes and open hosts with which it shares a scope. */
bool clients_refuse(struct access_ctx *ctx, const struct flow *flow);
/* Returns true if the flow leads to a client of namespaces, and comes from outside them. */
bool clients_refuse_inbound(struct access_ctx *ctx, const struct flow *flow);

/* ---- routes.c: routes to external networks */

bool routes_gateway_is_down(const struct access_ctx *ctx, const struct uid *gateway);
/* Returns the gateway node that we expect the pods on node `from` to use for this route. That is
 * `from` itself if it is one of the route's gateways, and otherwise the healthiest gateway as seen
 * from here. Returns NULL if all the gateways are down. */
const struct uid *routes_gateway(const struct access_ctx *ctx, const struct access_entry *route,
				 const struct uid *from);
/* Returns an external route that covers the flow's destination and that its sender may use, or NULL
 * if no route meets both conditions. */
const struct access_entry *routes_of_flow(const struct access_ctx *ctx, const struct flow *flow);

/* ---- hosts.c: routes to the hosts' own services */

/* Returns the entry that opens this host, or NULL. */
const struct access_entry *hosts_entry(const struct access_ctx *ctx, const struct uid *node);
/* If the flow leads from a pod or a node to a host that refuses it, returns that host. */
const struct peer_row *hosts_closed_to(struct access_ctx *ctx, const struct flow *flow);

/* ---- nodes.c: routes to the addresses of Kubernetes Nodes */

void nodes_complete_record(const struct access_ctx *ctx, struct member_body *body);

/* One Node that another does not reach at its own address. */
struct unreached_node {
	const struct member *from, *to;
	uint32_t address;
	enum node_obstacle obstacle;
};

/* Lists what all nodes have announced, up to `max` pairs. Returns how many there are in all. */
size_t nodes_list_unreached(struct access_ctx *ctx, struct unreached_node *ret, size_t max);

/* ---- front.c: the node that lends its address */

/* These two return NULL if there is none. */
const struct uid *front_node(const struct access_ctx *ctx);
const struct access_entry *front_exit(const struct access_ctx *ctx);
bool front_is_internet(const struct access_ctx *ctx, const struct ip *ip);
/* Whether the container's packets for the internet do not pass Weft, if it can send any. */
bool front_lacks_route(const struct held_identity *identity);

/* ---- ports.c: the targets of published ports */

struct found_pods {
	size_t n, cap;
	struct named_pod *items; /* on the heap */
};

/* Walks the cluster's pods once for all published ports. `ret` has a zeroed item for each entry of
 * the ledger. */
void ports_find_targets(const struct access_ctx *ctx, struct found_pods *ret);
bool ports_is_down(const struct access_ctx *ctx, const struct named_pod *pod);
/* If the flow comes from the internet and leads to a target's published port, returns the port
 * that the visitor has dialled. Otherwise returns 0. */
uint16_t ports_of_flow(const struct access_ctx *ctx, const struct flow *flow);
/* Answers a cluster-wide query with the ports that this node has opened. */
void ports_describe(struct access_ctx *ctx, struct query_facts *ret);

/* ---- listed.c: other nodes' pods across a restart */

/* Returns a node that had a pod of this entry before this agent started, and has not been heard of
 * since. Returns NULL if there is none. */
const struct uid *listed_unheard_node(const struct access_ctx *ctx,
				      const struct access_entry *entry);

/* ---- scope.c: which pods belong to a scope */

/* Whether the pod's container belongs to any of the networks or namespaces in the comma-separated
 * list `scopes`. */
bool scope_has_container(const char *scopes, const struct held_identity *identity);

/* ---- multicast.c: group membership */

void multicast_heard(struct access_ctx *ctx, struct membership membership);
/* Returns the sorted addresses of the multicast groups that the pods in a network or namespace have
 * joined, on any node that is up. A group appears once for each pod that has joined it. */
struct address_list multicast_joins(const struct access_ctx *ctx, const struct access_entry *scope,
				    struct arena *arena);
