/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The types for WireGuard clients, routes, exits, published ports and multicast, which
 * core/access/access.h explains: the ledger's entries, the desired state of this node's kernel (the
 * want_* structs), and what the kernel reports.
 */
#include "base/bitmap.h"
#include "base/bytes.h"
#include "base/vec.h"
#include "core/api/transport.h"
#include "weft/containers.h"

enum {
	ACCESS_ENTRIES_MAX = 128,
	ACCESS_NAME_MAX = 63,
	ACCESS_GATEWAYS_MAX = 4,
	ACCESS_GUESTS_MAX = 16,
	FLOODERS_MAX = 16,
	NODE_ROUTES_MAX = 256,
	PORT_RANGES_MAX = 32,    /* for one target */
	SHIFTED_PORTS_MAX = 100, /* in a range that leads to other ports */
	SPARED_PORTS_MAX = 64,   /* that programs of the front node had first */
	TARGETS_MAX = 32,        /* that share a port's visitors */
	POD_GROUPS_MAX = 32,
	/* 1280 bytes, the minimum for IPv6. We cannot know the MTU of the networks that a laptop
	 * will visit, so we use the smallest value possible. */
	CLIENT_MTU = IP6_MTU_MIN,
};

/* ---- the entries that the ledger stores */

/* The feature that a ledger entry configures. */
enum access_kind {
	ACCESS_CLIENT,
	ACCESS_ROUTE,
	ACCESS_MULTICAST,
	ACCESS_HOST,
	ACCESS_EXIT,
	ACCESS_PORTS,
};

/* Published ports. `first` leads to the target's port `to`, and the others follow in order. */
struct port_range {
	uint8_t protocol;
	uint16_t first, last, to;
};

static inline bool port_range_has(struct port_range ports, uint8_t protocol, uint16_t port)
{
	return ports.protocol == protocol && ports.first <= port && port <= ports.last;
}

static inline bool port_ranges_overlap(struct port_range a, struct port_range b)
{
	return a.protocol == b.protocol && a.first <= b.last && b.first <= a.last;
}

/* A scope is a set of pods. It is written either as the name of a network, or as this prefix
 * followed by the name of a namespace. */
#define SCOPE_NAMESPACE "namespace/"

/* Published ports lead to the pods with the target's name, or with its KEY=VALUE labels. */
struct access_ports {
	char target[NAME_LEN_MAX + 1];
	size_t n;
	struct port_range ranges[PORT_RANGES_MAX];
};

struct access_client {
	char name[ACCESS_NAME_MAX + 1];
	struct wg_pk key;
	uint32_t address; /* chosen by the leader */
	bool has_exit;    /* it may reach the internet through its node */
};

struct access_route {
	struct ip_prefix prefix;
};

/* The guests are the nodes whose own programs may connect to the open host. */
struct access_host {
	size_t n_guests;
	struct uid guests[ACCESS_GUESTS_MAX];
};

struct access_multicast {
	uint16_t vni; /* the VXLAN id, chosen by the leader */
};

/* One entry. core/ledger/entries_kinds.c has the rules for each kind. */
struct access_entry {
	enum access_kind kind;
	char scopes[NAME_LEN_MAX + 1]; /* a comma-separated list of scopes */
	size_t n_nodes;
	struct uid nodes[ACCESS_GATEWAYS_MAX]; /* a client's node, gateways, or the open host */
	/* Test `kind` before you read a member. An exit has none. The largest comes first,
	 * because an initialiser that names none is only sure to zero that one. */
	union {
		struct access_ports ports;
		struct access_client client;
		struct access_route route;
		struct access_host host;
		struct access_multicast multicast;
	};
};

/* The hash of one thing to which a node's root can agree, such as that the network shop reaches
 * 192.168.1.0/24 through this node (core/ledger/entries_offers.c). */
struct clause {
	uint8_t b[16];
};

/* The most that one entry has: each scope takes a character and a comma. */
enum { ENTRY_CLAUSES_MAX = (NAME_LEN_MAX + 1) / 2 + ACCESS_GUESTS_MAX };

/* The number by which member records and the status name a clause. */
static inline uint32_t clause_id(const struct clause *clause)
{
	struct reader first = reader_of((struct bytes){ clause->b, sizeof(clause->b) });

	return reader_be32(&first);
}

struct access_change {
	struct access_entry entry;
	bool removes;
};

/* Copies the next scope of a comma-separated list into `ret`, and advances *list past it. Returns
 * false at the end of the list. */
static inline bool access_next_scope(const char **list, char ret[static NAME_LEN_MAX + 1])
{
	size_t len = strcspn(*list, ",");

	memcpy(ret, *list, len);
	ret[len] = '\0';
	*list += len + ((*list)[len] == ',');
	return len > 0;
}

/* A client's scopes are either all namespaces or all networks. */
static inline bool access_is_of_namespaces(const struct access_entry *client)
{
	return strncmp(client->scopes, SCOPE_NAMESPACE, strlen(SCOPE_NAMESPACE)) == 0;
}

/* The source address that a target sees if its visitor has none that it could use. The one of IPv6
 * is from the prefix of RFC 9780, which is never routed. */
static inline struct ip access_visitor(uint8_t len)
{
	return len == 4 ? ip_from4(WEFT_VISITOR) : (struct ip){ { 1, [7] = 1, [15] = 1 }, 16 };
}

static inline bool access_has_node(const struct access_entry *entry, const struct uid *uid)
{
	for (size_t i = 0; i < entry->n_nodes; i++)
		if (uid_eq(&entry->nodes[i], uid))
			return true;
	return false;
}

/* Returns the address to which a client sends DNS queries, and which its node redirects to
 * weft-dns. It is at offset 1 in the client's address block, and is never assigned to a client. */
static inline uint32_t access_name_server(uint32_t client_address)
{
	return client_address / BLOCK_SIZE * BLOCK_SIZE + 1;
}

/* ---- what this node's kernel should do */

struct address_list {
	size_t n;
	const uint32_t *items; /* IPv4 addresses in ascending order */
};

static inline bool address_list_has(struct address_list list, uint32_t address)
{
	size_t at = VEC_LOWER_BOUND(list.n, i, list.items[i] < address);

	return at < list.n && list.items[at] == address;
}

/* Says that another node's pod was listed for a ledger entry, as its user or its target. */
struct listed_pod {
	uint32_t entry; /* derived from what decides about the entry's pods */
	uint32_t ip;
};

struct listed_pods {
	size_t n, cap;
	struct listed_pod *items;
};

struct prefix_list {
	size_t n;
	const struct ip_prefix *items;
};

struct want_client {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	struct wg_pk key;
	size_t n_routes;
	const struct ip_prefix *routes; /* the subnets and open hosts that this client may reach */
	struct address_list pods;       /* on a Kubernetes Node: the pods of its namespaces */
	bool has_exit;
};

enum gateway_state {
	/* The agent has just started and does not know yet which gateway answers probes, so the
	 * kernel's existing route must be kept. */
	GATEWAY_UNDECIDED,
	GATEWAY_HERE,
	GATEWAY_ELSEWHERE,
	GATEWAY_NONE,
};

/* The gateway that this node has chosen for a route. The data plane needs it to enable forwarding
 * if we are the gateway, and otherwise to add the prefix to the gateway's allowed IPs in
 * WireGuard. */
struct want_gateway {
	struct ip_prefix prefix;
	enum gateway_state state;
	uint32_t ip; /* with GATEWAY_ELSEWHERE: the gateway's overlay address */
};

/* The Kubernetes Nodes whose own addresses we reach through the tunnel. Each is the gateway to its
 * address, or has GATEWAY_NONE if this host uses that address in another way. */
struct want_nodes {
	size_t n;
	const struct want_gateway *items; /* sorted by address */
	/* The agent has just started and may not know all Nodes, so nothing must be removed. */
	bool is_partial;
};

struct want_access_route {
	struct want_gateway gateway;
	/* The pods that may use this route. A gateway checks the source of every packet that it
	 * forwards, so it lists the pods of all nodes. Other nodes list only their own. */
	struct address_list pods;
};

struct want_publication {
	uint32_t id; /* derived from the target and its scope */
	size_t n_ports;
	struct port_range ports[PORT_RANGES_MAX];
	struct address_list local; /* the targets on this node */
	/* On a front node: the targets of new flows, and those that keep the flows they have. */
	struct address_list chosen, kept;
	bool is_offered[PORT_RANGES_MAX]; /* this is a front node, whose root has agreed to it */
};

/* A range of published ports that this node has opened. */
struct want_open_ports {
	struct port_range ports;
	const struct want_publication *publication;
};

struct port_list {
	size_t n;
	const struct port_range *items;
};

/* The local pods that have an exit, and so must not use this host or its networks. */
struct want_exit {
	bool is_used; /* some network or namespace has an exit */
	struct address_list pods;
	struct address_list nodes; /* the addresses of Kubernetes Nodes, which stay open to them */
};

/* Exits and published ports. */
struct want_front {
	bool has_entries;            /* the ledger has an exit or published ports */
	bool is_used;                /* it has, or a client of this node has an exit */
	bool is_listed;              /* this is the front node, or a standby */
	bool has_exit;               /* the ledger has an exit */
	uint64_t version;            /* of the configuration that `open` follows */
	struct want_gateway node;    /* the front node that we use; it has no prefix */
	struct prefix_list inside;   /* all that is not the internet */
	struct ip public_ip;         /* this node's, if a cloud translates it */
	struct address_list senders; /* the local pods that have an exit on another node */
	size_t n_publications;
	const struct want_publication *publications;
	struct prefix_list flooders; /* visitors that are shut out */
	/* The rest is set only if `is_listed`. */
	bool opens_ports;            /* root has agreed to some published port */
	struct address_list leavers; /* the pods of all nodes that may leave by this one */
	struct prefix_list hosts;    /* the public addresses of the targets' own nodes */
	/* The core waits for a struct ports_in_use, and knows neither list below until then. */
	bool is_undecided;
	size_t n_open;
	const struct want_open_ports *open;
	struct port_list spared; /* single ports within `open` that the host had first */
};

struct want_listener {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip, mtu;
	struct address_list groups;
};

#define GROUP_ALL_HOSTS 0xe0000001U /* 224.0.0.1 */

/* Requests that a copy of each packet for `group` is sent to the node whose overlay address is
 * `node`. */
struct want_copy {
	uint32_t group, node;
};

struct want_multicast {
	uint16_t vni;
	uint16_t mtu; /* the smallest MTU among the local pods that have joined a group */
	size_t n_pods, n_copies;
	const struct want_listener *pods; /* all local pods in this scope */
	/* The nodes that get copies of each group's packets. Every other node with a pod in this
	 * scope is also listed for GROUP_ALL_HOSTS, and so gets our periodic IGMP queries. This
	 * outgoing traffic makes a stateful firewall here accept those nodes' packets as
	 * replies. */
	const struct want_copy *copies;
};

/* ACTION_ACCESS hands this over once the ledger is known, and again after each change. It stays
 * valid until the next one has been carried out. A node that remembers an exit hands it over even
 * before that, with nothing but `exit`. */
struct want_access {
	uint64_t serial; /* increases with each change; 0 until the ledger is known */
	/* False just after the agent starts, when the address lists may still lack other nodes'
	 * pods. Addresses are then only added to the kernel, because removing the unlisted ones
	 * would cut off those pods. */
	bool is_complete;
	struct prefix range;
	struct prefix48 prefix6;
	uint32_t overlay_ip;
	struct want_wg_device hub; /* the WireGuard device to which clients connect */
	uint16_t multicast_port;
	size_t n_clients, n_routes, n_multicasts;
	const struct want_client *clients;
	/* This is a Kubernetes Node, whose clients may send DNS queries to `dns_pods`. */
	bool is_kubernetes;
	struct address_list dns_pods;
	const struct want_access_route *routes;
	const struct want_multicast *multicasts;
	struct want_nodes nodes;
	struct want_front front;
	struct want_exit exit;
	/* The clients and the pods with an exit. Unlike other pods, they are not on our LANs. */
	struct address_list off_lan;
	/* All prefixes that lie behind a node: the routes, the internet, and the Nodes. */
	size_t n_gateways;
	const struct want_gateway *gateways;
	uint16_t agent_port;
	uint16_t api_port; /* the port of Kubernetes' API server; 0 if none is known */
	/* A manager has opened this host, and `open_to` lists the pods and nodes that may connect
	 * to it. */
	bool is_host_open;
	struct address_list open_to;
	struct listed_pods listed; /* for the next agent to find */
};

/* ---- what the kernel reports */

struct client_handshake {
	uint32_t ip;
	uint32_t at_s; /* Unix time of the last handshake; 0 if none since the node booted */
};

struct ports_report {
	uint64_t version; /* of the want_front that is in the kernel */
	/* A published port that something else on this node uses too, or 0. */
	uint8_t taken_protocol;
	uint16_t taken_port;
};

/* What a front node's programs listen on. */
struct ports_in_use {
	uint64_t serial; /* of the want_access for which the sockets were read */
	struct bitmap tcp, udp;
	/* While the front is undecided: what the previous agent has left in the kernel. */
	struct port_list open, spared;
};

/* The parts of the kernel's state that io/access writes, each of which can fail on its own. */
enum access_part {
	ACCESS_PART_CLIENTS,
	ACCESS_PART_ROUTING, /* routes to LANs, hosts and Nodes; exits and published ports */
	ACCESS_PART_MULTICAST,
	ACCESS_PARTS
};

struct access_report {
	char error[ACCESS_PARTS][TEXT_LEN_MAX + 1]; /* empty if that part works */
	size_t n_handshakes; /* there is one entry for each client of this node */
	struct client_handshake handshakes[ACCESS_ENTRIES_MAX];
	/* The addresses of want_nodes that lie in one of this host's own networks. */
	size_t n_shadowed;
	uint32_t shadowed[NODE_ROUTES_MAX];
	uint64_t ports_version; /* of the want_front that is in the kernel */
};

/* The contents of EVENT_ACCESS. `in_use` is NULL unless this node is to open published ports. */
struct access_news {
	const struct access_report *report;
	const struct ports_in_use *in_use;
	struct listed_pods found; /* in the first event: those of the previous agent */
};

/* Says that a pod has joined or left a multicast group, as read from its IGMP report. `pod` and
 * `group` are IPv4 addresses. */
struct membership {
	uint32_t pod, group;
	bool has_left;
};
