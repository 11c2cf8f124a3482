/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The events that the daemon passes to the core. Each call of core_step() takes one event and
 * returns actions (action.h). The event and everything it points to are valid only during that
 * step, so the core copies what it needs to keep.
 *
 * A comment that begins with a type, such as "STATUS: ...", describes a field that is used only
 * with that type of event, request or call.
 */
#include "base/bitmap.h"
#include "base/hint.h"
#include "core/api/action.h"
#include "core/api/message.h"
#include "core/api/record.h"
#include "weft/limits.h"

enum event_type {
	EVENT_SAVED, /* one record of saved state, read back before EVENT_START */
	EVENT_START, /* reports the machine's initial state; the core does nothing before this */
	/* Nothing has happened except that time has passed. This is usually sent when the time
	 * returned by core_deadline() is reached. */
	EVENT_TIME,
	EVENT_CONN_ACCEPTED,  /* a peer dialled us */
	EVENT_CONN_CONNECTED, /* an outgoing TCP connection was established */
	EVENT_CONN_SECURED,   /* the handshake is done; messages may flow */
	EVENT_CONN_MESSAGE,
	/* Follows an ACTION_SEND once the connection's send queue is below 64 KiB, so that the core
	 * can send more. */
	EVENT_CONN_WRITABLE,
	EVENT_CONN_CLOSED, /* closed for any reason; the connection's id is never reused */
	EVENT_STORED,      /* an ACTION_STORE finished writing to a state file */
	EVENT_SNAPSHOT,    /* the next part of the ledger copy that was saved on disk */
	/* The answer from etcd or Kubernetes to an ACTION_CALL. It may come late, twice or
	 * never. */
	EVENT_CALLED,
	EVENT_REQUEST,      /* a request from a local client */
	EVENT_REQUEST_GONE, /* a local client disconnected before it was answered */
	EVENT_POD_ATTACHED, /* an ACTION_ATTACH finished */
	EVENT_POD_DETACHED, /* an ACTION_DETACH finished, so the veth's name is free again */
	EVENT_PEERS,        /* the --peer addresses were resolved or reloaded */
	EVENT_KEYS,         /* the cluster secret has changed, or cannot be read */
	EVENT_HOST,         /* the result of the periodic checks of the host's configuration */
	EVENT_RUNTIME,      /* problems that may keep a container runtime from calling us */
	EVENT_UNDERLAY,     /* the underlay's address, device or MTU changed */
	EVENT_KERNEL,       /* the daemon has reconciled the kernel with the desired state */
	EVENT_HOST_VETHS,   /* a fresh list of the host veths that exist in the kernel */
	EVENT_ACCESS,       /* the result of applying struct want_access to the kernel */
	EVENT_MEMBERSHIP,   /* a pod has joined or left a multicast group */
	EVENT_FLOWS,        /* newly observed connections, for `weftctl flows` */
	EVENT_ATTEMPTS,     /* says whether some real connections and DNS queries were answered */
	EVENT_TRAFFIC,      /* lists the address blocks to which packets have just gone */
	EVENT_DATAGRAM,     /* a datagram arrived on the probe socket */
	EVENT_TCP_TESTED,   /* the result of a test TCP connection through the tunnel */
	EVENT_REFUSED,      /* a network policy dropped a packet; only some drops are reported */
	EVENT_CAPTURED,     /* a packet trace has started, failed, made progress or ended */
	EVENT_STOP,         /* SIGTERM: notify the peers, and leave the data plane in place */
	EVENT_TYPE_COUNT,
};

/* A host veth found in the kernel. */
struct host_veth {
	char host_if[IFNAME_LEN_MAX + 1];
	/* The container id and interface name come from the veth's alias, and are empty if it has
	 * none. */
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	uint32_t ip;             /* the destination of its IPv4 host route, or 0 */
	struct prefix48 prefix6; /* the /48 of its IPv6 host route, if it has one */
	bool ipv6_only; /* it has no IPv4 route; `ip` is the last 32 bits of its IPv6 address */
	uint32_t mtu;
	/* The host ports that the kernel forwards to this pod; filled in only at startup. */
	size_t n_ports;
	const struct host_port *ports;
};

struct host_veths {
	size_t n;
	const struct host_veth *ends;
};

struct underlay {
	bool have; /* false if there is no usable address at present; `text` says why */
	struct ip ip;
	/* The --advertise address, of the same family as `ip`. If unset, other nodes use `ip`. */
	struct ip advertised;
	/* The device's public address of the other family, if it has one. Only WireGuard and the
	 * agents' connections use it. */
	struct ip other_ip;
	uint32_t ifindex;
	char dev[IFNAME_LEN_MAX + 1];
	uint32_t mtu;
	uint32_t carrier_changes; /* how often the device's carrier has come or gone */
	struct mac nic;   /* the device's MAC address; zero if it is not Ethernet, or behind NAT */
	bool ethernet;    /* the device is Ethernet, whether or not there is NAT */
	uint8_t link_len; /* the prefix length of `ip` on the device */
	char text[TEXT_LEN_MAX + 1]; /* why this address was chosen */
};

/* A route to a peer that the previous agent process left in the kernel. */
struct found_route {
	struct prefix dst;
	uint32_t hop; /* the route's gateway address, which identifies the peer */
	uint16_t mtu; /* the route's MTU, or 0 if it has none */
	bool native;
	enum transport transport;
	bool sealed; /* our nftables table drops unencrypted packets from `dst` */
	bool wg;     /* `dst` is among the allowed IPs of a WireGuard peer */
	/* The underlay destination, taken from WireGuard or from the FDB, whichever the route
	 * uses. */
	struct endpoint sends_to;
};

struct start {
	const struct config *settings;
	struct peer_cache cache;
	struct host_veths host_veths;
	struct underlay underlay;
	size_t n_routes;
	const struct found_route *routes;
	bool found_filter; /* the kernel has an earlier agent's policy chains */
	/* For each state file, true if it exists but cannot be read. */
	bool store_lost[STORE_FILE_COUNT];
};

/* Selects the member of the union in struct request. docs/internals/house.md shows how to add
 * one. */
enum request_type {
	REQUEST_ADD,
	/* Changes either the name and labels of a pod that is already attached, or its host
	 * ports. */
	REQUEST_UPDATE,
	REQUEST_DEL,
	REQUEST_CHECK,
	REQUEST_GC,
	REQUEST_STATUS,
	REQUEST_RANGE,
	REQUEST_SET,
	REQUEST_SAVE,
	REQUEST_RESTORE,
	REQUEST_LEAVE,
	REQUEST_LEADER,
	REQUEST_COMMAND,  /* an operator's command, for example about nodes, managers or tokens */
	REQUEST_AGREE,    /* root agrees to the offer in `command`, or withdraws from it */
	REQUEST_READY,    /* tests whether an ADD would succeed, and returns its error if not */
	REQUEST_K8S,      /* an update from weft-kube; the answer has this node's state */
	REQUEST_LOAD,     /* replaces all namespaces and policies */
	REQUEST_POLICIES, /* lists the policies */
	REQUEST_METRICS,
	REQUEST_OVERVIEW, /* the cluster's state for the web page, from the last query's answers */
	REQUEST_EXPLAIN,
	REQUEST_TRACE,
	REQUEST_ATTEMPT, /* has only `trace.flow` */
	REQUEST_QUERY,
	REQUEST_ROTATE, /* replaces the WireGuard key; answered once the peers have the new key */
};

struct pod_request {
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	char netns[NETNS_PATH_MAX + 1];
	char pod[POD_NAME_MAX + 1]; /* the pod's "namespace/name", or empty */
	/* A request id that the local client chooses. A retry carries the same id, so that we can
	 * tell it from a new request. */
	uint64_t number;
	uint32_t ip;               /* ADD: the address that the pod must get, or 0 for any */
	struct ip ip6;             /* ADD: a requested IPv6 address, whose last 32 bits are `ip` */
	uint64_t wall_s;           /* ADD: the Unix time of the request */
	char uid[POD_UID_MAX + 1]; /* the pod's Kubernetes UID (K8S_POD_UID), or empty */
	/* ADD: the pod's namespace, labels and named ports, or NULL. The data is freed after this
	 * step, so a request that is saved for later must not use this pointer. */
	const struct pod_identity *identity;
	/* ADD: the requested MAC address, host ports and bandwidth limits; valid only during this
	 * step. */
	struct pod_caps caps;
	/* ADD and UPDATE: who the container is (ipam/holders.c), or 0 if that is unknown. */
	uint64_t holder;
	bool labels_follow; /* ADD: a later update will supply the pod's labels */
};

/* A node that Kubernetes lists. */
struct k8s_node {
	char name[NAME_LEN_MAX + 1];
	/* The Node's UID, which distinguishes machines with the same name. */
	char ref[NODE_REF_MAX + 1];
	uint32_t ip;     /* 0 if the Node has no IPv4 address yet */
	uint8_t ip6[16]; /* all zero if it has no IPv6 address */
	bool gone;
	bool advertised; /* the Node's agent should advertise `ip` to its peers */
};

enum finding_result {
	FINDING_FAILED, /* the API server gave no clear answer */
	FINDING_YES, /* the service account token belongs to an agent's pod, or the Node exists */
	FINDING_NO,
};

struct k8s_result {
	uint64_t id; /* the id of the Question (local.proto) that this answers */
	enum finding_result result;
	char node[NAME_LEN_MAX + 1]; /* for a valid token: the Node on which its pod runs */
	char ref[NODE_REF_MAX + 1];  /* the UID of `node`, or empty */
};

enum call_result {
	CALL_FAILED,     /* the outcome is unknown: a write may have been applied, or may yet be */
	CALL_DONE,       /* success, which includes reading an object that does not exist */
	CALL_CHANGED,    /* a write failed because the object has changed since we read it */
	CALL_UNREADABLE, /* a read: the object exists at `revision`, but cannot be decoded */
};

struct call_answer {
	uint64_t id;
	enum call_result result;
	struct revision revision;      /* the revision that was read or written */
	struct ledger_head head;       /* the result of READ_HEAD and READ_LEDGER */
	struct rows rows;              /* the result of READ_LEDGER */
	uint32_t bytes;                /* WRITE_LEDGER: the size of the stored ledger */
	char holder[NAME_LEN_MAX + 1]; /* READ_LEASE: the node that holds the lease, or empty */
	char text[TEXT_LEN_MAX + 1];   /* FAILED, UNREADABLE: the reason */
};

/* Part of a full listing of one type of Kubernetes object, or changes since that listing. `list` is
 * the listing's number, and `first` and `last` mark the parts that start and complete it. */
struct object_list {
	enum object_type type;
	uint64_t list;
	bool first, last;
	size_t n;
	const struct object *objects;
};

struct k8s_news {
	bool takes_calls; /* weft-kube can read and write the ledger in the API server for us */
	/* weft-kube numbers each full listing of the cluster's Nodes. This is the number of the
	 * listing that `nodes` is part of or updates; 0 if this update has no Nodes. */
	uint64_t list;
	/* A full listing of Nodes may span several updates, and these flags mark its first and last
	 * part. An update that reports later changes has neither flag. */
	bool first, last;
	size_t n;
	const struct k8s_node *nodes;
	/* Why weft-kube gets no updates from the API server; empty if it does. */
	char trouble[TEXT_LEN_MAX + 1];
	enum node_role role;
	struct bytes jwt;  /* this pod's secret service account token; empty until it is read */
	size_t n_findings; /* the number of answers to our API queries; at most QUESTIONS_MAX */
	const struct k8s_result *findings;
	size_t n_lists;
	const struct object_list *lists;
	uint64_t stale_ms; /* how long the API watches have been broken; 0 if they work */
	struct service_ranges services;
	uint16_t api_port;  /* the API server's own port, not its Service's; 0 if unknown */
	struct ip host_ip;  /* this Node's address, if known */
	bool lacks_network; /* the kubelet says that its runtime has no CNI configuration */
	/* An annotation of this Node that is unknown or has an unusable value; otherwise empty. */
	char ignored_annotation[NAME_LEN_MAX + 1];
	bool is_misconfigured; /* weft-kube does nothing, because `trouble` is about its settings */
	bool ranges_unknown;
	/* The pod range in the ledger that the API server stores, and Kubernetes' own pod CIDR.
	 * Each has a prefix length of 0 if it does not exist. */
	struct prefix ledger_range, pod_cidr;
	struct prefix range;  /* the pod range that the daemon has chosen, if any */
	const char *no_range; /* why the daemon could not choose a range, or NULL */
};

struct leader_request {        /* `weftctl leader move` */
	const char *successor; /* the new leader's name; empty for this node */
	bool force;            /* the operator confirms that the old leader is down */
};

struct load_request { /* `weftctl policy apply` */
	size_t n;
	const struct object *objects; /* namespaces and policies */
	struct bytes packed;          /* the same objects, encoded for the ledger */
	/* weftctl built `objects` by merging the user's changes into the policies of ledger version
	 * `based_on`. If somebody has changed the policies since then, the request must fail, or it
	 * would undo their change. */
	bool merges;
	uint64_t based_on;
};

/* A flow as the user has named it. */
struct flow_request {
	const char *from, *to; /* each is a pod's name or an address */
	uint8_t protocol;
	uint16_t port;
	/* A named port, or empty. It replaces `port`, and also `protocol` if that is 0. */
	const char *port_name;
};

struct explain_request { /* `weftctl policy explain` */
	struct flow_request flow;
	/* Instead of `to` itself, use a pod on the same node as `to`. `weftctl test --pods` finds
	 * its targets in this way. */
	bool any_pod;
	bool ask_nodes; /* ask the nodes at both ends for their verdicts */
};

struct trace_request { /* `weftctl trace` */
	struct flow_request flow;
	bool send;   /* the node that hosts `from` sends test packets on its behalf */
	bool answer; /* follow the replies instead of the requests */
};

struct status_request {
	bool by_operator; /* from weftctl, and not from one of Weft's programs */
	/* Which of the long lists to include. */
	bool with_peers, with_blocks, with_pods, with_holders, with_containers;
	bool with_objects; /* the namespaces and policies */
	/* The cluster's pods are returned in pages, ordered by address block. `first_block` is the
	 * block at which the requested page starts. */
	bool all_pods;
	uint32_t first_block;
	uint32_t address;   /* look up the owner of this IPv4 pod address */
	struct ip address6; /* the address to look up, if it was given as IPv6 */
};

struct restore_request {          /* `weftctl ledger restore` */
	const struct feed *saved; /* the complete ledger */
	bool force;               /* continue even if some peers do not answer */
};

enum query_scope {
	QUERY_ALL,  /* asks all nodes, and waits for them */
	QUERY_HERE, /* returns only this node's answer, without waiting */
};

struct query_request {
	enum query_topic topic;
	enum query_scope scope;
	/* The name of a node whose path should be probed now, or NULL. In a large cluster, only a
	 * sample of the paths is probed otherwise. */
	const char *measure;
	uint32_t offset; /* for QUERY_OF_FLOWS: the byte offset into the recorded flows */
};

struct attachment {
	const char *container_id, *ifname;
};

struct gc_request {
	const char *network;
	/* When the CNI program was started. Pods attached after this time cannot be in the
	 * runtime's list, and must not be removed. */
	struct instant began;
	/* Whether the runtime sent `valid`, its list of the pods that are still in use. Without the
	 * list, we remove only pods whose host veth has disappeared. */
	bool has_list;
	size_t n;
	const struct attachment *valid;
};

/* The kernel's counts of the packets that network policies have allowed or refused. A counter
 * exists only while an nftables chain refers to it. */
struct filter_counts {
	size_t n;
	const struct filter_count {
		bool refused;
		/* If `refused` is set, the id of the chain that dropped the packets. Otherwise, the
		 * id of the policy that allowed them. */
		uint64_t id;
		uint64_t packets;
	} * items;
};

struct overview_request {
	size_t first_row, n_rows; /* the part of the list of nodes; at most OVERVIEW_ROWS */
	size_t workloads_max;
};

struct request {
	enum request_type type;
	/* Identifies the local client's connection. Each request gets exactly one answer, unless
	 * the client disconnects first. */
	uint32_t client;
	/* A request that has no arguments has no member here. */
	union {
		struct pod_request pod; /* for ADD, UPDATE, DEL and CHECK */
		const struct gc_request *gc;
		struct status_request status;
		struct prefix range;
		struct set_setting set;
		struct restore_request restore;
		struct leader_request leader;
		const struct command *command;
		const struct k8s_news *k8s;
		const struct load_request *load;
		/* POLICIES, METRICS: the kernel's packet counts, or NULL if they were not read. */
		const struct filter_counts *counts;
		struct overview_request overview;
		struct explain_request explain;
		struct trace_request trace;
		struct query_request query;
		uint8_t random[32]; /* ROTATE: secret random bytes for the new WireGuard key */
	};
};

/* Reasons for dropping a packet that indicate an attack or a misconfigured network. */
enum drop_reason {
	DROP_SPOOFED, /* a pod sent from an address that is not its own */
	DROP_FORGED,  /* came from outside, but has a source address in the pod range */
	/* Sent to an agent's or tunnel's port by a pod, container, program or Service, rather than
	 * by a node. */
	DROP_NOT_NODE,
	DROP_STRANGER, /* sent to our tunnel from an address that belongs to no member */
	DROP_LOOPBACK, /* came from outside, and is addressed to 127.0.0.0/8 */
	/* Came through the tunnel from a node that does not own the source address. */
	DROP_NOT_OWNER,
	DROP_OUTSIDER, /* sent to a pod from a network that --allow-from does not list */
	/* Came from a host on the local link or through the tunnel, but is addressed neither to
	 * this node nor to its pods. */
	DROP_TRANSIT,
	DROP_HOST_CLOSED, /* sent to this host by another node's pod that has no route to it */
	DROP_DNS_FLOOD,   /* a pod sent more DNS queries than its share */
	DROP_REASONS,
};

struct kernel_report {
	uint32_t wanted, failed;
	uint32_t repaired[DRIFT_KINDS];
	enum fast_path fast_path;
	bool lacks_mirror;
	uint64_t dropped[DROP_REASONS];  /* the number of packets dropped for each reason */
	uint64_t relayed_bytes;          /* bytes forwarded as a relay for other nodes */
	char text[TEXT_LEN_MAX + 1];     /* the first error message, or empty */
	enum fault_code cause;           /* the fault code for `text` */
	struct hint conflict;            /* the details, if `cause` is FAULT_ROUTE_CONFLICT */
	struct hint overlap;             /* which other network lies inside the pod range */
	char no_table[TEXT_LEN_MAX + 1]; /* why the nftables table could not be set up, or empty */
	struct hint no_ipv6;             /* why IPv6 cannot work, and how to fix it */
	struct hint firewall;            /* which chain drops pod traffic, and how to fix it */
	struct hint lacks;               /* which kernel modules are missing, and what to do */
	uint32_t table_reads;            /* how often our nftables table was read since startup */
	bool no_tunnel;                  /* the tunnel is not up, and `text` says why */
	bool ipvs;                       /* kube-proxy's device kube-ipvs0 exists */
	uint64_t serial; /* the serial number of the last ACTION_FORWARD that was applied */
	/* The peers whose routes or other entries the kernel refused to update, each identified by
	 * its routes' gateway address (want_nexthop.hop). Unused elements are 0. */
	uint32_t refused_hops[REFUSED_HOPS_MAX];
	bool wg_up; /* the WireGuard device is set up as requested, with its key */
	enum wg_trouble wg_trouble;
	struct hint no_wg; /* `wg_trouble` as a message, with a hint */
};

/* The input and the results of the periodic checks of the host's configuration (doctor/watch.c). */
enum { HOST_PEERS_MAX = 32, HOST_PODS_MAX = 256, HOST_TEXT_SIZE = 400, CONNTRACK_USERS = 3 };

struct host_view {
	struct prefix range; /* its length is 0 until the range is chosen */
	struct prefix48 prefix6;
	bool tcp_fails;
	bool has_visitors; /* the cluster has published ports */
	size_t n_pods;
	uint32_t pods[HOST_PODS_MAX];
	/* The number of entries in `peers`, which lists the nodes that we have trouble reaching, so
	 * that the checks can look for a cause on this host. */
	size_t n_peers;
	struct host_peer {
		struct uid uid;
		struct ip ip;
		bool encrypted, path_fails;
	} peers[HOST_PEERS_MAX];
};

/* A callback through which the core outputs the table that Weft's DNS server uses to resolve
 * container names. add() is called once for each line (see weft/containers.h for the format), and
 * its strings are valid only during the call. */
struct name_sink {
	void (*add)(void *arg, const char *key, const char *scope, const char *value);
	void *arg;
};

struct host_fault {
	enum fault_code code;
	struct uid peer;      /* the peer concerned; zero if the fault is local to this node */
	struct prefix covers; /* the addresses that a conflicting ip rule matches */
	char fact[HOST_TEXT_SIZE], command[HOST_TEXT_SIZE];
	struct conntrack_user {
		uint32_t ip, entries;
	} users[CONNTRACK_USERS];
	/* The address, or IPv6 /64, whose visits to published ports have the most entries. */
	struct conntrack_visitor {
		struct ip_prefix source;
		uint32_t entries;
	} visitor;
};

/* A TCP SYN or a DNS query, with the addresses that it had when it entered this node's rules. */
struct attempt {
	struct flow flow;
	bool is_visit; /* it came to a published port; otherwise from a pod or from weft-dns */
	bool is_answered;
};

struct event {
	enum event_type type;
	struct instant now;     /* the current time on CLOCK_BOOTTIME */
	int64_t wall_offset_ms; /* CLOCK_REALTIME minus CLOCK_BOOTTIME */
	union {
		const struct record *saved;
		const struct feed *backup; /* SNAPSHOT: part of the saved ledger; NULL at the end */
		const struct start *start;
		struct {
			uint32_t conn;
			struct endpoint from; /* ACCEPTED: the other side's address */
			bool proxied;    /* ACCEPTED: `from` is a proxy's address, not the peer's */
			struct ip local; /* SECURED: the local address, if known */
			const struct message *message;
			const char *reason;    /* CLOSED: a short explanation, never NULL */
			enum conn_fault fault; /* CLOSED: the peer's error, if any */
			/* CLOSED: the number of elliptic-curve operations spent on a handshake that
			 * never finished, for the metric of wasted work. */
			uint32_t curve_operations;
			/* SECURED: the id of the key in the cluster secret that authenticated this
			 * connection. */
			uint64_t key_id;
		} conn;
		struct {
			const struct key_ids *ids; /* the ids of the cluster secret's keys */
			const char *trouble;       /* why the secret could not be loaded, or "" */
		} keys;
		struct {
			uint64_t tag;
			int error;        /* 0 on success, or an errno value */
			const char *text; /* on error: a message that includes the file's name */
		} stored;
		const struct call_answer *called;
		const struct request *request;
		uint32_t client; /* REQUEST_GONE: the client that disconnected */
		struct {
			uint32_t job;     /* as given in the ACTION_ATTACH or ACTION_DETACH */
			bool ipv4_only;   /* ATTACHED: IPv6 is disabled on one end of the veth */
			int error;        /* 0 on success, or an errno value */
			const char *text; /* on error: what the kernel refused */
		} pod;
		struct {
			size_t n, n_missing;
			const struct endpoint *peers; /* all resolved --peer addresses */
			const char *const *missing;   /* names that do not resolve at present */
			const char *trouble; /* why the peer list could not be reloaded, or "" */
		} peers;
		/* RUNTIME: `trouble` explains why the container runtime's CNI requests cannot reach
		 * us, and `warning` reports a lesser problem. Each is one sentence, or "" if there
		 * is no such problem. */
		struct {
			const char *trouble, *warning;
			enum fault_code warning_code;
			/* Where Weft's CNI files are, or NULL until they are all written. */
			const char *directories;
		} runtime;
		struct {
			size_t n;
			const struct host_fault *faults;
			/* The UDP port for path probes. The probe socket may be opened after
			 * startup, too late for EVENT_START to tell the core its port. */
			uint16_t probe_port;
		} host;
		const struct underlay *underlay;
		const struct kernel_report *kernel;
		const struct access_news *access;
		struct membership membership;
		const struct flow_news *flows;
		const struct datagram *datagram;
		struct tcp_test tcp_test;
		const struct bitmap *busy_blocks;
		struct {
			size_t n;
			const struct attempt *items;
		} attempts;
		struct {
			struct flow flow;
			enum direction direction;
			uint64_t chain; /* the chain that dropped the packet; 0 if unknown */
		} refused;
		struct {
			/* The trace's results so far, with the `number` that ACTION_CAPTURE
			 * specified. */
			const struct capture_message *news;
			enum direction direction;
			uint64_t chain; /* the policy chain that dropped the packet, or 0 */
		} captured;
		struct host_veths host_veths;
	};
};
