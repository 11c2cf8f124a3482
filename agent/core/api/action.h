/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The actions that the core can request from the daemon. The daemon carries out a step's actions in
 * order after core_step() has returned, so the core is never re-entered. Everything that an action
 * points to is valid until the next step.
 *
 * The want_* structs describe the desired state of the kernel.
 */
#include "core/api/config.h"
#include "core/api/message.h"
#include "core/api/record.h"
#include "core/api/filter.h"

enum action_type {
	ACTION_DIAL,
	ACTION_SEND,
	ACTION_DATAGRAM, /* send a UDP datagram to a peer; no event follows, even on failure */
	/* Test whether TCP works through the tunnel to a peer. EVENT_TCP_TESTED reports the result.
	 * No event follows if the test cannot start, for example because too many are running. */
	ACTION_TCP_TEST,
	ACTION_HANGUP, /* close a connection, after sending queued data for up to `drain_ms` */
	ACTION_STORE,
	ACTION_CALL,   /* read or write the ledger or its lease in the API server or etcd */
	ACTION_ATTACH, /* create a pod's veth, and maintain it from now on */
	ACTION_DETACH, /* remove a pod's veth */
	ACTION_PURGE,  /* delete the conntrack entries of a freed address; no event follows */
	ACTION_ANSWER,
	ACTION_FORWARD,
	/* Follows the step's other changes to the kernel, and precedes its answers, so that a new
	 * pod has its routes and its exit before its first packet. EVENT_ACCESS may follow. */
	ACTION_ACCESS,
	/* Update the policy rules. A new pod's rules are requested before its ACTION_ATTACH, so
	 * that the pod is never connected without them. No event follows. */
	ACTION_FILTER,
	/* Start or stop a packet trace, replacing the previous one. EVENT_CAPTURED follows in a
	 * later iteration of the event loop. */
	ACTION_CAPTURE,
	ACTION_TRACE,
	ACTION_DIE, /* print a fatal error and exit, leaving the data plane in place */
	/* Replace the node's identity key on disk, because the tunnel MAC address derived from it
	 * clashes with another node's. ACTION_DIE follows, and the agent uses the new key when it
	 * restarts. */
	ACTION_NEW_IDENTITY,
	ACTION_TYPE_COUNT,
};

/* ---- the shared store and its Lease (protocol.md 3.2) */

enum {
	CALL_TIMEOUT_MS = 5000, /* how long we wait for etcd or the API server to answer */
	LEASE_RENEW_MS = 5000,
	LEASE_DURATION_MS = 15000,
	/* The most bytes that the ledger may occupy in its ConfigMap or etcd key. */
	SHARED_BYTES_MAX = 1 << 20,
};

/* The API server's resourceVersion of an object. It may only be compared for equality. */
struct revision {
	char text[64]; /* empty: the object does not exist */
};

/* A summary that is stored beside the ledger, so that a node can find the leader and the current
 * version without reading the whole ledger. */
struct ledger_head {
	struct uuid cluster;
	struct uid leader;
	char node[NAME_LEN_MAX + 1]; /* the leader's node name */
	uint64_t term, version;
	struct sign_pk term_pk;
	struct hash root;
	/* The pod range. It is stored so that weft-kube can pass it to a new node; the core does
	 * not read it back. */
	struct prefix range;
	struct ip address; /* the leader's underlay address, if known */
};

enum call_type {
	CALL_READ_HEAD, /* read only the ledger_head; unlike other reads, this may use a cache */
	CALL_READ_LEDGER,
	CALL_WRITE_LEDGER,
	CALL_READ_LEASE,
	CALL_WRITE_LEASE, /* take or renew the leader's lease; always creates a new revision */
};

/* One request to the shared store. It is never retried. At most one request is outstanding for the
 * ledger and one for the lease, and a new request replaces the outstanding one. */
struct store_call {
	uint64_t id; /* matches the answer to the call; unique across restarts too */
	enum call_type type;
	struct revision replaces; /* a write succeeds only if this revision is still current */
	struct ledger_head head;  /* WRITE_LEDGER: the summary to store */
	/* For CALL_WRITE_LEDGER: all entries of the ledger, sorted by the version in which they
	 * last changed. */
	struct rows rows;
};

/* ---- attaching pods */

struct attach_pod {
	uint32_t job;
	uint32_t client; /* the local client whose ADD passed us the pod's network namespace */
	char host_if[IFNAME_LEN_MAX + 1];
	char pod_if[IFNAME_LEN_MAX + 1];
	char alias[256]; /* the host veth's alias, "container id/ifname" */
	uint32_t ip;
	uint32_t overlay_ip; /* the source address for the host's route to the pod, or 0 */
	uint32_t mtu;
	struct mac host_mac, pod_mac;
	struct ip ip6, overlay_ip6; /* the IPv6 counterparts of ip and overlay_ip, if any */
	struct ip_prefix range6;    /* the cluster's IPv6 pod range, if ip6 is set */
	bool ipv6_only;             /* do not configure the IPv4 address `ip` in the pod */
	bool is_client;             /* a WireGuard client: both ends of its veth are on the node */
	bool replace;               /* an interrupted ADD may have left a veth: remove it first */
	struct pod_caps caps;
};

/* ---- answers to local clients */

struct Weft__Local__Answer; /* generated from proto/local.proto */
struct overview;
struct scrape;

/* Why a request failed. Where the CNI specification defines an error code, we use it. */
enum answer_code {
	ANSWER_OK = 0,
	ANSWER_BAD_ENV = 4,
	ANSWER_IO = 5,
	ANSWER_BAD_CONFIG = 7,
	ANSWER_TRY_LATER = 11,
	ANSWER_NOT_READY = 50,
	ANSWER_FAILED = 100,
	ANSWER_DUPLICATE = 101,
	/* The agent is still collecting other nodes' pod lists, so weftctl should repeat the
	 * request. This code is not used for CNI. */
	ANSWER_AGAIN = 102,
};

/* A pod's interface after a successful ADD. */
struct added_pod {
	char host_if[IFNAME_LEN_MAX + 1];
	struct ip ip6; /* empty if the pod has no IPv6 address */
	uint32_t ip;   /* 0 if the pod has no IPv4 address */
	bool ipv6_first;
	struct ip name_server; /* the pod's DNS server, if Weft provides one */
	uint32_t mtu;
	struct mac host_mac, pod_mac;
	/* The cluster's IPv4 and IPv6 pod ranges. A pod that gets no default route from Weft gets
	 * routes to these instead. */
	struct ip_prefix range, range6;
};

/* Selects the member of the union in struct answer. A result for weftctl or weft-kube is a protobuf
 * message, which the core fills in itself, so a new command needs nothing here. The types after
 * ANSWER_WITH_MESSAGE are for results that leave the agent in some other format. */
enum answer_type {
	ANSWER_WITH_NOTHING, /* any error, or a success without a result */
	ANSWER_WITH_MESSAGE,
	ANSWER_WITH_POD,      /* becomes a CNI result */
	ANSWER_WITH_CHECK,    /* becomes a success or an error, once the kernel has been read */
	ANSWER_WITH_LEDGER,   /* becomes a backup file */
	ANSWER_WITH_METRICS,  /* becomes the text of /metrics */
	ANSWER_WITH_OVERVIEW, /* becomes the JSON of the web page */
};

struct answer {
	enum answer_type type;
	uint32_t client;
	enum answer_code code;
	enum fault_code cause;          /* the fault behind an error, for `weftctl status` */
	char text[TEXT_LEN_MAX + 1];    /* the message for the user */
	char details[TEXT_LEN_MAX + 1]; /* what to do about an error */
	/* If the request must be made on another Kubernetes node, that node's name; otherwise
	 * NULL. */
	const char *run_on;
	union {
		const struct Weft__Local__Answer *message;
		struct added_pod pod;
		/* The core has found nothing wrong with this pod. It cannot read the kernel, so the
		 * daemon must still verify that the pod's veth has these settings. */
		const struct attach_pod *check;
		const struct feed *ledger;
		const struct scrape *metrics;
		const struct overview *overview;
	};
};

/* ---- the kernel state we want */

/* A route to a peer's blocks has the metric (number of its first block + 1) * this constant + its
 * prefix length. This gives every prefix its own metric, because the kernel takes quadratic time to
 * insert many routes with equal metrics. */
enum { NEXTHOP_METRIC_STEP = 32 };

/* Describes either a peer, or one aligned run of the peer's blocks. */
struct want_nexthop {
	/* A small index, unique among all peers and runs, from which the data plane numbers this
	 * entry's kernel objects. It may differ after the nexthops have changed. */
	uint32_t number;
	uint32_t hop;   /* the gateway address of the peer's routes */
	struct mac mac; /* the MAC address of the peer's tunnel device */
	/* The peer's underlay address, or empty if the peer has not announced it since this agent
	 * started. We cannot build routes without it, but those left by the previous agent process
	 * may still work, so they are kept, along with their neighbour and FDB entries. */
	struct ip dst;
	uint16_t mtu; /* the largest packet that reaches the peer; 0 if unknown */
	/* The MAC address of the peer's NIC if it is on our Ethernet segment; zero if only the
	 * tunnel reaches the peer. */
	struct mac nic;
	/* Pod traffic is routed straight to `nic`, bypassing the tunnel. If false, only the probes
	 * that test this direct path are sent that way. */
	bool native;
	struct prefix run; /* the run's prefix; its length is 0 in the entry for the peer itself */
	uint32_t metric;   /* the metric of the run's route */
	enum transport transport; /* the device that the routes to the peer use */
	bool sealed;              /* unencrypted packets to and from the peer are forbidden */
	/* Pod traffic to the peer uses WireGuard, but extra routes into the VXLAN tunnel are kept
	 * so that VXLAN can be tested before switching to it. */
	bool standby;
	bool keepalive; /* send WireGuard keepalives, because one end is behind NAT */
	struct want_via via;
	bool is_other_family; /* VXLAN cannot reach `dst`, so the peer has only WireGuard */
	/* The peer's WireGuard settings. While its address (`dst`) is unknown, we keep whichever
	 * WireGuard peer the kernel already has for its blocks. */
	struct want_wg_peer wg;
};

/* Returns the address to which the VXLAN tunnel sends this peer's packets: the relay's if one is in
 * use, and otherwise the peer's underlay address. */
static inline struct ip nexthop_vtep(const struct want_nexthop *nexthop)
{
	return nexthop->via.relay.len ? nexthop->via.relay : nexthop->dst;
}

/* Whether any peer has a given underlay address, and whether unencrypted tunnel traffic is
 * permitted for it (DST_PLAIN) or forbidden (DST_SEALED). If several peers share the address, it is
 * DST_SEALED only if all of them require encryption. */
enum dst_use { DST_UNUSED, DST_PLAIN, DST_SEALED };

/* Callbacks through which the daemon reads the core's nexthops in place, because a copy for 10,000
 * peers would take half a megabyte. The nexthops change only in a step that ends with
 * ACTION_FORWARD. Each function that returns bool returns false if there is no such nexthop. */
struct want_nexthops {
	const void *nexthops;
	/* Iterates over all peers, and then over all runs in address order. Start with *cursor set
	 * to 0. */
	bool (*next)(const void *nexthops, size_t *cursor, struct want_nexthop *ret);
	bool (*by_hop)(const void *nexthops, uint32_t hop, struct want_nexthop *ret);
	/* Finds a peer by its tunnel MAC address. The leader should never admit two nodes with the
	 * same address, but if it has, this returns either of them. */
	bool (*by_mac)(const void *nexthops, const struct mac *mac, struct want_nexthop *ret);
	bool (*run_of)(const void *nexthops, uint32_t ip, struct want_nexthop *ret);
	/* Reports how the peers use an underlay address. This scans all peers. It is needed mainly
	 * when a peer leaves or changes its address, which is too rare to justify an index. */
	enum dst_use (*dst_use)(const void *nexthops, const struct ip *dst);
};

/* A changed nexthop is listed twice: first in its old state (`before` is set), and then in its new
 * state. To learn what was previously requested for a route or other kernel object, the daemon can
 * therefore look at the first entry in the list that mentions the object. */
struct nexthop_change {
	bool before;
	struct want_nexthop nexthop;
};

struct want_pod {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	/* This node no longer owns the pod's address, which another node may assign again, so give
	 * the pod no route. Nothing can then reach it, and the anti-spoofing check drops what it
	 * sends. */
	bool isolated;
	bool ipv6;      /* the pod has an IPv6 address in forward.prefix6 */
	bool ipv6_only; /* the pod has no IPv4, so `ip` gets no route */
	uint32_t mtu;   /* the MTU of both ends of the veth; 0 if unknown */
	struct mac pod_mac;
	char alias[256];
	/* Bandwidth limits. If they are unset, any limits in the kernel are left unchanged. */
	struct rate_limit ingress, egress;
	size_t n_ports;
	const struct host_port *ports;
};

/* Returns the pod's primary address: IPv4, unless the pod has only IPv6. */
static inline struct ip attach_pod_ip(const struct attach_pod *pod)
{
	return pod->ipv6_only ? pod->ip6 : ip_from4(pod->ip);
}

static inline struct want_pod attach_pod_want(const struct attach_pod *pod)
{
	struct want_pod want = {
		.ip = pod->ip, .ipv6 = pod->ip6.len > 0, .mtu = pod->mtu, .pod_mac = pod->pod_mac
	};

	memcpy(want.host_if, pod->host_if, sizeof(want.host_if));
	memcpy(want.alias, pod->alias, sizeof(want.alias));
	want.ipv6_only = pod->ipv6_only;
	want.ingress = pod->caps.ingress;
	want.egress = pod->caps.egress;
	want.n_ports = pod->caps.n_ports;
	want.ports = pod->caps.ports;
	return want;
}

struct want_tunnel {
	char name[IFNAME_LEN_MAX + 1];
	uint32_t vni;
	uint16_t port;
	struct mac mac;
	uint32_t mtu;
	struct ip local_ip;   /* this node's underlay address */
	uint32_t dev_ifindex; /* the index of the underlay interface */
};

struct forward {
	bool peers_only; /* only nexthops and `unreachable` have changed; `pods` is not set */
	/* False until the ledger has arrived. The list of peers is incomplete until then, so
	 * removing the kernel's routes and other entries for unlisted peers would cut working
	 * connections. */
	bool peers_known;
	bool have_tunnel; /* if false, there is no underlay yet, so leave the tunnel unchanged */
	struct want_tunnel tunnel;
	/* Increases with each ACTION_FORWARD. The daemon echoes it in struct kernel_report, to show
	 * which request it has applied. */
	uint64_t serial;
	/* The WireGuard device. If it is not wanted, an existing device is still kept until
	 * `peers_known` is set, because it may be carrying traffic to peers that we have not learnt
	 * about yet. */
	struct want_wg_device wg;
	/* The /32 address of the tunnel device. If 0, it is not known yet, and any existing address
	 * is kept. */
	uint32_t overlay_ip;
	bool overlay_ip_lost; /* this node has no overlay address: remove any existing one */
	struct prefix range;
	/* The cluster's IPv6 pod prefix. If it is set, each IPv4 address and route also gets an
	 * IPv6 counterpart under this prefix. */
	struct prefix48 prefix6;
	/* The agent's settings. The pointer stays valid after the step, and only `range` ever
	 * changes. */
	const struct config *config;
	/* Whether pod traffic may arrive and leave directly on the underlay device, without the
	 * tunnel. */
	bool accepts_native, sends_native;
	uint16_t port; /* the TCP port for peer connections */
	size_t n_unreachable;
	struct prefix unreachable[OWN_BLOCKS_MAX + 1];
	size_t n_pods;
	/* The local pods. Each pod whose host veth exists gets a route, a neighbour entry, sysctls
	 * and an anti-spoofing check. */
	const struct want_pod *pods;
	struct want_nexthops nexthops;
	struct want_relays relays;
	bool records_flows;
	size_t n_changes; /* the number of nexthop changes since the last ACTION_FORWARD */
	const struct nexthop_change *changes;
	bool too_many; /* there were too many changes to list, so any nexthop may have changed */
};

/* Selects the packets that the kernel should trace for `weftctl trace`. */
struct want_capture {
	uint32_t number;  /* a new number starts a new trace, and 0 stops tracing */
	struct flow flow; /* protocol 0 matches any protocol */
	uint16_t tunnel_port;
	uint16_t public_port; /* on a front node: the flow arrives at this port of ours; or 0 */
	/* `send` asks for test packets to be generated. `answer` means that the replies are traced
	 * instead of the requests. */
	bool send, answer;
	/* Follow only a sound attempt, or what answers it. An old connection may work while new
	 * ones fail. */
	bool only_openings;
	bool is_masqueraded; /* the answer arrives at an address of this node */
	/* The flow cannot be identified inside encrypted packets, so any WireGuard packet to or
	 * from `wg_peer` is taken to belong to it. */
	uint16_t wg_port; /* our WireGuard port; 0 if traffic to the peer is not encrypted */
	struct ip wg_peer;
	bool wg_sends; /* the flow's source is on this node */
};

/* Log levels. TRACE_AUDIT is for changes to access rights, which must never be suppressed by rate
 * limiting. */
enum trace_level { TRACE_DEBUG, TRACE_INFO, TRACE_AUDIT, TRACE_WARN, TRACE_ERR, TRACE_PEER };

struct action {
	enum action_type type;
	union {
		struct {
			uint32_t conn; /* the new connection's id, below CONN_ACCEPTED_BIT */
			struct endpoint to;
			/* If not 0, we do not dial `to`. Instead, the peer on the existing
			 * connection with this id acts as a proxy between us and node `uid`. */
			uint32_t through;
			struct uid uid; /* with `through`: the node that we want to reach */
		} dial;
		struct {
			uint32_t conn;
			const struct message *message;
		} send;
		struct {
			uint32_t conn;
			uint32_t drain_ms; /* how long to flush; 0 closes at once */
			const char *reason;
		} hangup;
		struct {
			enum store_file file;
			uint64_t tag;
			bool replace; /* these records become the whole file, atomically */
			size_t n;
			const struct record *records;
		} store;
		const struct store_call *call;
		const struct datagram *datagram;
		struct tcp_test tcp_test;
		const struct attach_pod *wire;
		struct {
			uint32_t job;
			char host_if[IFNAME_LEN_MAX + 1];
		} detach;
		struct {
			uint32_t purge_ip;
			/* If set, also delete the conntrack entries of the pod's IPv6 address,
			 * which is formed from this prefix and `purge_ip`. */
			struct prefix48 purge_prefix6;
			bool purge_remote; /* the address belonged to a pod on another node */
		};
		const struct answer *answer;
		const struct forward *forward;
		const struct want_access *access;
		const struct filter *filter;
		struct want_capture capture;
		struct {
			enum trace_level level;
			const char *text; /* a log line in the form "fact -> decision" */
			/* The line is only about nodes, and reveals nothing about pods or rules.
			 * Only such lines are shown on the status web page. */
			bool of_nodes;
		} trace;
		const char *die;
	};
};

/* The daemon numbers accepted connections with this bit set. The core numbers the connections that
 * it dials without the bit, so the two never collide. */
#define CONN_ACCEPTED_BIT UINT32_C(0x80000000)

struct actions {
	size_t n, cap;
	struct action *items;
};
