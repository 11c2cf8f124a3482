/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Everything the core can ask for. Actions are carried out in order, after the step, never while
 * the core is on the stack; whatever they point to lives in the step's arena until the next step.
 */
#include "core/api/config.h"
#include "core/api/message.h"
#include "core/api/record.h"
#include "core/api/filter.h"

enum action_type {
	ACTION_DIAL,
	ACTION_SEND,
	ACTION_DATAGRAM,     /* from the probe socket; no event follows, also if it fails */
	ACTION_TCP_TEST,     /* ends with EVENT_TCP_TESTED, or may be ignored */
	ACTION_FIND_TRAFFIC, /* list the blocks with which this node has flows; may be ignored */
	ACTION_HANGUP,       /* flush what is queued for at most `drain_ms`, then close */
	ACTION_STORE,
	ACTION_CALL,   /* a request for the ledger or the Lease in the API server */
	ACTION_ATTACH, /* create a pod's veth, and maintain it from now on */
	ACTION_DETACH, /* remove a pod's veth */
	ACTION_PURGE,  /* the conntrack entries of a freed address; no event follows */
	ACTION_ANSWER,
	ACTION_FORWARD,
	ACTION_FILTER,  /* precedes the ATTACH of a pod that it names; no event follows */
	ACTION_CAPTURE, /* replaces the last one; EVENT_CAPTURED follows, in a later turn */
	ACTION_TRACE,
	ACTION_DIE,          /* cannot go on: print, exit non-zero; the data plane stays */
	ACTION_NEW_IDENTITY, /* replace the identity on disk; ACTION_DIE follows */
	ACTION_TYPE_COUNT,
};

/* ---- the shared store and its Lease (protocol.md 3.2) */

enum {
	CALL_TIMEOUT_MS = 5000, /* then a call counts as unanswered */
	LEASE_RENEW_MS = 5000,
	LEASE_DURATION_MS = 15000,
	SHARED_BYTES_MAX = 1 << 20, /* of the value, as the store counts them */
};

/* The API server's resourceVersion of an object. It may only be compared for equality. */
struct revision {
	char text[64]; /* empty: the object does not exist */
};

/* A summary that is stored beside the ledger, so that a member need not read the rows. */
struct ledger_head {
	struct uuid cluster;
	struct uid leader;
	char node[NAME_LEN_MAX + 1]; /* the leader's */
	uint64_t term, version;
	struct sign_pk term_pk;
	struct hash root;
	struct prefix range; /* only written: weft-kube reads it for a new node */
	struct ip address;   /* the leader's; or none */
};

enum call_type {
	CALL_READ_HEAD, /* a cache may answer; the other reads are consistent */
	CALL_READ_LEDGER,
	CALL_WRITE_LEDGER,
	CALL_READ_LEASE,
	CALL_WRITE_LEASE, /* takes or renews it for this node; always makes a new revision */
};

/* One request to the API server, which is never retried. At most one is open for the ledger, and
 * one for the Lease. A new request replaces the open one. */
struct store_call {
	uint64_t id; /* differs between processes, too */
	enum call_type type;
	struct revision replaces; /* writes */
	struct ledger_head head;  /* WRITE_LEDGER */
	struct rows rows;         /* WRITE_LEDGER: all, in order of `changed` */
};

/* ---- attaching pods */

struct attach_pod {
	uint32_t job;
	uint32_t client; /* the client that passed the pod's file descriptors */
	char host_if[IFNAME_LEN_MAX + 1];
	char pod_if[IFNAME_LEN_MAX + 1];
	char alias[256]; /* "container id/ifname" in full */
	uint32_t ip;
	uint32_t overlay_ip; /* preferred source of the host's route to the pod; 0: none */
	uint32_t mtu;
	struct mac host_mac, pod_mac;
	struct ip ip6, overlay_ip6; /* or none */
	struct ip_prefix range6;    /* with ip6: of all pods */
	bool ipv6_only;             /* the pod does not get `ip` */
	bool is_client;             /* a WireGuard client: both ends of its veth are on the node */
	bool replace;               /* an interrupted ADD may have left a veth: remove it first */
	struct pod_caps caps;
};

/* ---- answers to local clients */

struct Weft__Local__Status; /* status.h */
struct policy_report;
struct explanation;
struct trace_report;
struct query_report;

/* Why a request failed, in CNI's numbers where CNI has them. */
enum answer_code {
	ANSWER_OK = 0,
	ANSWER_BAD_ENV = 4,
	ANSWER_IO = 5,
	ANSWER_BAD_CONFIG = 7,
	ANSWER_TRY_LATER = 11,
	ANSWER_NOT_READY = 50,
	ANSWER_FAILED = 100,
	ANSWER_DUPLICATE = 101,
	ANSWER_AGAIN = 102, /* only for weftctl, which repeats the request */
};

/* A question that weft-kube passes to the API server. It is sent once, and the core asks a new one
 * if no result arrives. */
struct k8s_question {
	uint64_t id;
	struct bytes token; /* secret. Not empty: on which node does this token's pod run? */
	const char *node;   /* without a token: does this Node exist, by a new consistent read? */
};

/* The answer to weft-kube. */
struct k8s_answer {
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	struct uuid cluster;                 /* zero: none yet */
	uint64_t list;                       /* the last complete list of Nodes; 0: none */
	uint64_t object_lists[OBJECT_TYPES]; /* the same, of each type */
	bool ready;
	char detail[TEXT_LEN_MAX + 1]; /* why not ready */
	char lost[TEXT_LEN_MAX + 1];   /* names the pods in lost blocks; or empty */
	size_t n_questions;            /* at most QUESTIONS_MAX */
	const struct k8s_question *questions;
};

struct answer {
	uint32_t client;
	enum answer_code code;
	enum fault_code cause;          /* of a refusal, for the status */
	char text[TEXT_LEN_MAX + 1];    /* what and where */
	char details[TEXT_LEN_MAX + 1]; /* what to do */
	const char *run_on;             /* the Kubernetes node that would not refuse; or NULL */
	/* The result of a successful ADD. */
	char host_if[IFNAME_LEN_MAX + 1];
	struct ip ip6; /* or none */
	uint32_t ip;   /* or 0 */
	bool ipv6_first;
	struct ip name_server; /* or none */
	uint32_t mtu;
	struct mac host_mac, pod_mac;
	/* The only destinations of a pod that gets no default route. */
	struct ip_prefix range, range6;
	/* CHECK: the record is good, and the kernel must have this */
	const struct attach_pod *check;
	const struct Weft__Local__Status *status; /* STATUS */
	const struct feed *ledger;                /* SAVE */
	const struct k8s_answer *k8s;             /* PLATFORM */
	const struct policy_report *policies;     /* POLICIES */
	const struct explanation *explanation;    /* EXPLAIN */
	const struct trace_report *trace;         /* TRACE */
	const struct query_report *query;         /* QUERY; for the page with `status` */
};

/* ---- the kernel state we want */

enum { NEXTHOP_METRIC_STEP = 32 }; /* a run's metric is a multiple of this, plus its length */

/* A peer, or one aligned run of its blocks. */
struct want_nexthop {
	uint32_t number; /* a small index, unique until the nexthops change */
	uint32_t hop;    /* the gateway address of the peer's routes */
	struct mac mac;  /* of its tunnel */
	/* The peer's underlay address. It is empty if we have had no record of the peer since our
	 * start. The kernel's routes to its blocks then stay, with the entries that they need. */
	struct ip dst;
	uint16_t mtu;             /* no larger packet reaches it; 0: not known */
	struct mac nic;           /* of its NIC on our Ethernet; zero: only the tunnel reaches it */
	bool native;              /* pod traffic goes to that NIC; false: only probes do */
	struct prefix run;        /* length 0: this is the peer itself */
	uint32_t metric;          /* of the run's route */
	enum transport transport; /* of its routes */
	bool sealed;              /* no unencrypted packet may go to it, or come from it */
	bool standby;             /* keep extra routes into the tunnel, for probes */
	bool keepalive;           /* one of the two is behind NAT */
	struct want_via via;
	/* A nexthop without `dst` keeps the entries that the kernel has for its runs. */
	struct want_wg_peer wg;
};

/* The address to which the tunnel sends this peer's packets. */
static inline struct ip nexthop_vtep(const struct want_nexthop *nexthop)
{
	return nexthop->via.relay.len ? nexthop->via.relay : nexthop->dst;
}

/* Peers may share an underlay address. It is DST_SEALED if all of them are sealed. */
enum dst_use { DST_UNUSED, DST_PLAIN, DST_SEALED };

/* Read access to the core's nexthops, because a copy for 10,000 peers would take half a megabyte.
 * They change only in a step that ends with ACTION_FORWARD. Each function returns false if there is
 * no such nexthop. */
struct want_nexthops {
	const void *nexthops;
	/* All peers, then all runs in order of address. *cursor begins at 0. */
	bool (*next)(const void *nexthops, size_t *cursor, struct want_nexthop *ret);
	bool (*by_hop)(const void *nexthops, uint32_t hop, struct want_nexthop *ret);
	/* Only a broken leader gives two peers one MAC. One of the two is found then. */
	bool (*by_mac)(const void *nexthops, const struct mac *mac, struct want_nexthop *ret);
	bool (*run_of)(const void *nexthops, uint32_t ip, struct want_nexthop *ret);
	/* Reads all peers. An index would cost more than it saves: peers seldom leave or move. */
	enum dst_use (*dst_use)(const void *nexthops, const struct ip *dst);
};

/* Each nexthop that changes is listed as it was and as it is. The first entry that mentions a
 * kernel object says whether the object was wanted before, and how. */
struct nexthop_change {
	bool before;
	struct want_nexthop nexthop;
};

struct want_pod {
	char host_if[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	bool isolated;  /* no route: nothing reaches it, and the source check drops what it sends */
	bool ipv6;      /* it has an address under forward.prefix6 */
	bool ipv6_only; /* `ip` gets no route */
	uint32_t mtu;   /* of both ends; 0: not known */
	struct mac pod_mac;
	char alias[256];
	struct rate_limit ingress, egress; /* none: the kernel's limits stay as they are */
	size_t n_ports;
	const struct host_port *ports;
};

/* The address that the pod cannot do without. */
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
	struct ip local_ip;   /* underlay address */
	uint32_t dev_ifindex; /* underlay device */
};

struct forward {
	bool peers_only;  /* only nexthops and `unreachable` have changed; `pods` is not set */
	bool peers_known; /* false (no ledger yet): remove nothing of what peers need */
	bool have_tunnel; /* false: no underlay yet, leave the tunnel as it is */
	struct want_tunnel tunnel;
	/* Increases with each ACTION_FORWARD. The kernel_report repeats it. */
	uint64_t serial;
	/* Before `peers_known`, a device that is not wanted stays. */
	struct want_wg_device wg;
	uint32_t overlay_ip;  /* /32 on the tunnel; 0: not known yet, leave what is there */
	bool overlay_ip_lost; /* there is none: remove what is there */
	struct prefix range;
	struct prefix48 prefix6;           /* every address and route has an IPv6 twin; or none */
	const struct config *config;       /* stays valid; only its `range` ever changes */
	bool accepts_native, sends_native; /* over the underlay's device */
	uint16_t port;                     /* the TCP port for peer connections */
	size_t n_unreachable;
	struct prefix unreachable[OWN_BLOCKS_MAX + 1];
	size_t n_pods;
	/* Each pod whose host veth exists gets a route, a neighbour, sysctls and a source check. */
	const struct want_pod *pods;
	struct want_nexthops nexthops;
	struct want_relays relays;
	size_t n_gateways;
	const struct want_gateway *gateways; /* valid until the next ACTION_FORWARD */
	size_t n_changes;                    /* since the last ACTION_FORWARD */
	const struct nexthop_change *changes;
	bool too_many; /* the changes are not listed: any nexthop may have changed */
};

/* The packets that the kernel should report on. */
struct want_capture {
	uint32_t number;  /* a new number begins a new capture; 0: none */
	struct flow flow; /* protocol 0: any */
	uint16_t tunnel_port;
	bool send, answer; /* as in struct capture_message */
	/* WireGuard hides the flow, so any of its packets to or from that node stands for it. */
	uint16_t wg_port; /* ours; 0: the pair is not encrypted */
	struct ip wg_peer;
	bool wg_sends; /* this node has the flow's sender */
};

/* TRACE_AUDIT is information about who may do what, which no rate limit may hide. */
enum trace_level { TRACE_DEBUG, TRACE_INFO, TRACE_AUDIT, TRACE_WARN, TRACE_ERR, TRACE_PEER };

struct action {
	enum action_type type;
	union {
		struct {
			uint32_t conn; /* chosen by the core, below CONN_ACCEPTED_BIT */
			struct endpoint to;
			uint32_t through; /* instead, the connection with a proxy; or 0 */
			struct uid uid;   /* whom the proxy must reach */
		} dial;
		struct {
			uint32_t conn;
			const struct message *message;
		} send;
		struct {
			uint32_t conn;
			uint32_t drain_ms; /* 0: at once */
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
		struct prefix traffic_range;
		const struct attach_pod *wire;
		struct {
			uint32_t job;
			char host_if[IFNAME_LEN_MAX + 1];
		} detach;
		struct {
			uint32_t purge_ip;
			struct prefix48 purge_prefix6; /* of its twin, or none */
			bool purge_remote;             /* as in struct conntrack_address */
		};
		const struct answer *answer;
		const struct forward *forward;
		const struct filter *filter;
		struct want_capture capture;
		struct {
			enum trace_level level;
			const char *text; /* "fact -> decision" */
			bool of_nodes;    /* see out_event() */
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
