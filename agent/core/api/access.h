/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for WireGuard clients, routes through a node, and multicast, which all layers share.
 * core/access/access.h explains the three features.
 */
#include "core/api/transport.h"

enum {
	ACCESS_ENTRIES_MAX = 128,
	ACCESS_NAME_MAX = 63,
	ACCESS_GATEWAYS_MAX = 4,
	POD_GROUPS_MAX = 32,
	CLIENT_MTU = IP6_MTU_MIN, /* fits any network that a laptop may visit */
};

/* A packet has one of these marks only while it is routed and filtered. They avoid the bits of
 * kube-proxy, portmap, Calico, Cilium and Tailscale. */
enum { MARK_TO_GATEWAY = 0x57, MARK_AT_GATEWAY = 0x58 };

/* ---- in the ledger */

/* The protocol's numbers. */
enum access_kind { ACCESS_CLIENT, ACCESS_ROUTE, ACCESS_MULTICAST };

/* A scope is a set of pods. It is the name of a network, or this prefix and a namespace. */
#define SCOPE_NAMESPACE "namespace/"

/* A client is identified by its name, a route by its prefix, and multicast by its one scope. */
struct access_entry {
	enum access_kind kind;
	char scopes[NAME_LEN_MAX + 1]; /* with commas */
	size_t n_nodes;
	struct uid nodes[ACCESS_GATEWAYS_MAX]; /* a client's node, or a route's gateways */
	char name[ACCESS_NAME_MAX + 1];        /* of a client */
	struct wg_pk key;                      /* of a client */
	uint32_t address;                      /* of a client; the leader chooses it */
	struct ip_prefix prefix;               /* of a route */
	uint16_t vni;                          /* of multicast; the leader chooses it */
};

struct access_change {
	struct access_entry entry;
	bool removes;
};

/* Copies the next scope of a list, and moves *list behind it. Returns false at the end. */
static inline bool access_next_scope(const char **list, char ret[static NAME_LEN_MAX + 1])
{
	size_t len = strcspn(*list, ",");

	memcpy(ret, *list, len);
	ret[len] = '\0';
	*list += len + ((*list)[len] == ',');
	return len > 0;
}

static inline bool access_has_node(const struct access_entry *entry, const struct uid *uid)
{
	for (size_t i = 0; i < entry->n_nodes; i++)
		if (uid_eq(&entry->nodes[i], uid))
			return true;
	return false;
}

/* A client sends its DNS queries to the one address of its block that no client gets. */
static inline uint32_t access_name_server(uint32_t client_address)
{
	return client_address / BLOCK_SIZE * BLOCK_SIZE + 1;
}

/* ---- what this node's kernel should do */

struct address_list {
	size_t n;
	const uint32_t *items; /* ascending */
};

struct want_client {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	struct wg_pk key;
	size_t n_routes;
	const struct ip_prefix *routes; /* that it may use */
};

enum gateway_state {
	GATEWAY_UNDECIDED, /* the agent has just started, so the kernel's route stays */
	GATEWAY_HERE,
	GATEWAY_ELSEWHERE,
	GATEWAY_NONE,
};

/* The data plane's share of a route: forwarding at the gateway, and WireGuard's allowed IPs. */
struct want_gateway {
	struct ip_prefix prefix;
	enum gateway_state state;
	uint32_t ip; /* ELSEWHERE: the gateway's overlay address */
};

struct want_access_route {
	struct want_gateway gateway;
	/* The pods that may use it: at the gateway all, elsewhere the local ones. */
	struct address_list pods;
};

struct want_listener {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip, mtu;
	struct address_list groups;
};

#define GROUP_ALL_HOSTS 0xe0000001U /* 224.0.0.1 */

/* A group's packets go to the node with this overlay address. */
struct want_copy {
	uint32_t group, node;
};

struct want_multicast {
	uint16_t vni;
	uint16_t mtu; /* the smallest of the local pods that have joined a group */
	size_t n_pods, n_copies;
	const struct want_listener *pods; /* all local ones of the scope */
	/* Each other node that has a pod of the scope is listed with GROUP_ALL_HOSTS. */
	const struct want_copy *copies;
};

struct want_access {
	uint64_t serial; /* rises with each change; 0: the ledger is not known yet */
	/* False just after a start, while other nodes' pods may be missing from the lists. */
	bool is_complete;
	struct prefix range;
	struct prefix48 prefix6;
	uint32_t overlay_ip;
	struct want_wg_device hub; /* the clients' device */
	uint16_t multicast_port;
	size_t n_clients, n_routes, n_multicasts;
	const struct want_client *clients;
	struct address_list client_addresses;
	const struct want_access_route *routes;
	const struct want_multicast *multicasts;
};

/* ---- what the kernel reports */

struct client_handshake {
	uint32_t ip;
	uint32_t at_s; /* Unix time; 0: none since the node's boot */
};

struct access_report {
	char error[ACCESS_MULTICAST + 1][TEXT_LEN_MAX + 1]; /* by kind; or empty */
	size_t n_handshakes;                                /* one for each client that is served */
	struct client_handshake handshakes[ACCESS_ENTRIES_MAX];
};

/* One record of a pod's IGMP report. */
struct membership {
	uint32_t pod, group;
	bool has_left;
};
