/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Everything that can happen to an agent. One event goes in (core.h: core_step), actions come out
 * (action.h). The event and all it points to are borrowed for the step: the core copies what it
 * keeps.
 *
 * docs/reference/glossary.md explains the words.
 */
#include "base/bitmap.h"
#include "base/hint.h"
#include "core/api/action.h"
#include "core/api/message.h"
#include "core/api/record.h"
#include "weft/limits.h"

enum event_type {
	EVENT_SAVED,          /* one record read back from a log, before START */
	EVENT_START,          /* the machine's initial state; the core acts only after it */
	EVENT_TIME,           /* the deadline has come, or nothing but time passed */
	EVENT_CONN_ACCEPTED,  /* a peer dialled us */
	EVENT_CONN_CONNECTED, /* our dial succeeded at TCP */
	EVENT_CONN_SECURED,   /* the handshake is done; messages may flow */
	EVENT_CONN_MESSAGE,
	EVENT_CONN_WRITABLE, /* after a SEND: less than 64 KiB are queued */
	EVENT_CONN_CLOSED,   /* gone, for whatever reason; the id is never used again */
	EVENT_STORED,        /* a STORE finished */
	EVENT_SNAPSHOT,      /* the next frame of the backup, while core_wants_snapshot() */
	EVENT_CALLED,        /* a CALL was answered: perhaps late, twice or never */
	EVENT_REQUEST,       /* a local client asks */
	EVENT_REQUEST_GONE,  /* ... and left before it was answered */
	EVENT_POD_ATTACHED,  /* an ACTION_ATTACH finished */
	EVENT_POD_DETACHED,  /* an ACTION_DETACH finished: the name is free again */
	EVENT_PEERS,         /* addresses of --peer became known */
	EVENT_KEYS,          /* the secret has other keys, or cannot be read */
	EVENT_HOST,          /* the faults that the checks of the host find */
	EVENT_RUNTIME,       /* what may keep a container runtime from calling us */
	EVENT_UNDERLAY,      /* the underlay's address, device or MTU changed */
	EVENT_KERNEL,        /* io/ has reconciled the kernel with the desired state */
	EVENT_HOST_VETHS,    /* host veths that exist now (after a dump) */
	EVENT_ACCESS,        /* io/ has served clients, routes and multicast, or has failed to */
	EVENT_MEMBERSHIP,    /* a pod has joined or left a multicast group */
	EVENT_FLOWS,         /* for the recording of who talks to whom */
	EVENT_TRAFFIC,       /* the result of ACTION_FIND_TRAFFIC */
	EVENT_DATAGRAM,      /* came to the probe socket */
	EVENT_TCP_TESTED,    /* the result of ACTION_TCP_TEST */
	EVENT_REFUSED,       /* the filter dropped a packet; only some are reported */
	EVENT_CAPTURED,      /* a capture has begun, failed, seen more or ended */
	EVENT_STOP,          /* SIGTERM: say goodbye, leave the data plane */
	EVENT_TYPE_COUNT,
};

/* A host veth found in the kernel. */
struct host_veth {
	char host_if[IFNAME_LEN_MAX + 1];
	char container_id[CONTAINER_ID_MAX + 1]; /* from its alias; empty: it has none */
	char ifname[IFNAME_LEN_MAX + 1];
	uint32_t ip;             /* of its host route; 0: none */
	struct prefix48 prefix6; /* of its IPv6 route, or none */
	bool ipv6_only;          /* it has no IPv4 route: `ip` is the end of its IPv6 address */
	uint32_t mtu;
	size_t n_ports; /* only at the start: those that lead to it in the kernel */
	const struct host_port *ports;
};

struct host_veths {
	size_t n;
	const struct host_veth *ends;
};

struct underlay {
	bool have; /* false: no usable address now; `text` says why */
	struct ip ip;
	struct ip advertised; /* --advertise, of the same family; none: other nodes use `ip` */
	uint32_t ifindex;
	char dev[IFNAME_LEN_MAX + 1];
	uint32_t mtu;
	struct mac nic;              /* of the device; zero: it has no Ethernet, or there is NAT */
	bool ethernet;               /* also behind NAT */
	uint8_t link_len;            /* of the prefix that `ip` has on it */
	char text[TEXT_LEN_MAX + 1]; /* why this address was chosen */
};

/* A route to a peer that the last process left. */
struct found_route {
	struct prefix dst;
	uint32_t hop; /* names the peer that it was made for */
	uint16_t mtu; /* or 0 */
	bool native;
	enum transport transport;
	bool sealed;              /* our table drops unencrypted packets from `dst` */
	bool wg;                  /* a WireGuard peer may send from `dst` */
	struct endpoint sends_to; /* by WireGuard or by the FDB, whichever the route uses */
};

struct start {
	const struct config *settings;
	struct peer_cache cache;
	struct host_veths host_veths;
	struct underlay underlay;
	size_t n_routes;
	const struct found_route *routes;
	bool found_filter;                 /* the kernel has an earlier agent's policy chains */
	bool store_lost[STORE_FILE_COUNT]; /* the log exists, but cannot be read */
};

enum request_type {
	REQUEST_ADD,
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
	REQUEST_COMMAND,  /* about nodes, managers or tokens */
	REQUEST_READY,    /* would an ADD succeed? Answered with its refusal if not */
	REQUEST_K8S,      /* an update from weft-kube; the answer has this node's state */
	REQUEST_LOAD,     /* replaces all namespaces and policies */
	REQUEST_POLICIES, /* lists them */
	REQUEST_EXPLAIN,
	REQUEST_TRACE,
	REQUEST_QUERY,
	REQUEST_ROTATE, /* a new WireGuard key; answered when the peers have it, with a sentence */
};

struct pod_request {
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	char netns[NETNS_PATH_MAX + 1];
	char pod[POD_NAME_MAX + 1]; /* "namespace/name", or empty */
	uint64_t number;            /* a retry of a request has the same number */
	uint32_t ip;                /* of an ADD: the required address; 0: any */
	struct ip ip6;              /* of an ADD: ends in `ip`; or none */
	uint64_t wall_s;            /* for people */
	char uid[POD_UID_MAX + 1];  /* K8S_POD_UID, or empty */
	/* of an ADD, or NULL; borrowed for the step, also in a copy */
	const struct pod_identity *identity;
	struct pod_caps caps; /* of an ADD; borrowed for the step */
	bool declares_ports;  /* of an ADD: its configuration gives portMappings to Weft */
	bool labels_follow;   /* of an ADD: an update will bring them */
	bool update; /* of an ADD: an attached pod gets this name and identity, or else ports */
};

/* A node that Kubernetes lists. */
struct k8s_node {
	char name[NAME_LEN_MAX + 1];
	char ref[NODE_REF_MAX + 1]; /* tells machines of one name apart */
	uint32_t ip;                /* 0: none yet */
	uint8_t ip6[16];            /* all zero: none */
	bool gone;
	bool advertised; /* `ip` is what its agent shall advertise */
};

enum finding_result {
	FINDING_FAILED, /* the API server gave no clear answer */
	FINDING_YES,    /* the token is that of an agent's pod; the Node exists */
	FINDING_NO,
};

struct k8s_result {
	uint64_t id; /* of the question */
	enum finding_result result;
	char node[NAME_LEN_MAX + 1]; /* YES to a token: where its pod runs */
	char ref[NODE_REF_MAX + 1];  /* ... and that Node's UID, or empty */
};

enum call_result {
	CALL_FAILED,     /* nothing is known: a write may have arrived, or may still */
	CALL_DONE,       /* read, also if the object does not exist; or stored */
	CALL_CHANGED,    /* a write: the object is not at `replaces` */
	CALL_UNREADABLE, /* a read: the object exists at `revision`, but cannot be decoded */
};

struct call_answer {
	uint64_t id;
	enum call_result result;
	struct revision revision;      /* as read, or as written */
	struct ledger_head head;       /* READ_HEAD, READ_LEDGER */
	struct rows rows;              /* READ_LEDGER */
	uint32_t bytes;                /* WRITE_LEDGER: the size of the value */
	char holder[NAME_LEN_MAX + 1]; /* READ_LEASE: a node; or empty */
	char text[TEXT_LEN_MAX + 1];   /* FAILED, UNREADABLE: one clause */
};

/* A part of the list of one type of object, or changes to it. Nodes are listed in the same way. */
struct object_list {
	enum object_type type;
	uint64_t list;
	bool first, last;
	size_t n;
	const struct object *objects;
};

struct k8s_news {
	bool takes_calls; /* weft-kube carries out ACTION_CALL */
	uint64_t list;    /* the nodes are of this list; 0: nothing about nodes */
	bool first, last; /* these nodes begin or complete the list; neither: changes */
	size_t n;
	const struct k8s_node *nodes;
	char trouble[TEXT_LEN_MAX + 1]; /* why weft-kube gets no updates; or empty */
	enum node_role role;
	struct bytes token; /* secret: this pod's; empty: not read yet */
	size_t n_findings;  /* at most QUESTIONS_MAX */
	const struct k8s_result *findings;
	size_t n_lists;
	const struct object_list *lists;
	uint64_t stale_ms; /* how long the watches have been broken; 0: they work */
	struct service_ranges services;
	struct ip host_ip; /* this Node's address; or none */
	bool ranges_unknown;
	struct prefix ledger_range, pod_cidr; /* without a length: none */
	struct prefix range;                  /* the daemon's choice; or none */
	const char *no_range;                 /* why it has found none; or NULL */
};

struct leader_request {        /* `weftctl leader move` */
	const char *successor; /* a name; empty: this node */
	bool force;            /* the operator says that the old leader is off */
};

struct load_request { /* `weftctl policy apply` */
	size_t n;
	const struct object *objects; /* namespaces and policies */
	struct bytes packed;          /* the same, for the ledger */
	bool merges;                  /* as in struct set_policies */
	uint64_t based_on;
};

struct explain_request {       /* `weftctl policy explain`, `weftctl trace` */
	const char *from, *to; /* a pod's name, or an address */
	uint8_t protocol;
	uint16_t port;
	const char *port_name; /* instead of `port`, and of a protocol that is 0; or empty */
	bool send;             /* TRACE: the node of `from` sends packets in its place */
	bool answer;           /* TRACE: follow the answers to these packets */
	bool any_pod;          /* EXPLAIN: a pod on the node of `to` replaces it, if one is known */
	bool ask_nodes;        /* EXPLAIN: the nodes of both ends judge the flow */
};

struct attachment {
	const char *container_id, *ifname;
};

struct gc_request {
	const char *network;
	struct instant began; /* the CNI program was started then */
	bool has_list;        /* false: it is null, and only records without a host veth go */
	size_t n;
	const struct attachment *valid;
};

struct filter_counts;
struct query_request;

struct request {
	enum request_type type;
	/* Identifies the connection. Each request gets exactly one answer, unless its client
	 * leaves. */
	uint32_t client;
	struct pod_request pod; /* ADD, DEL, CHECK */
	uint32_t address;       /* STATUS: the one to explain */
	struct ip address6;     /* STATUS: the same, if it was given as IPv6 */
	uint32_t first_block;   /* STATUS: where the list of all_pods begins */
	bool all_pods;
	bool with_peers, with_blocks, with_pods, with_containers; /* STATUS: the long lists */
	bool with_objects;                                        /* likewise */
	bool brief;         /* POLICIES: only those that have a counter */
	bool force;         /* RESTORE: also if some peers do not answer */
	uint8_t random[32]; /* ROTATE: secret, and drawn for this request */
	struct prefix range;
	struct set_setting set;
	const struct feed *saved;              /* RESTORE: a whole ledger, borrowed for the step */
	const struct gc_request *gc;           /* borrowed for the step */
	const struct command *command;         /* borrowed for the step */
	const struct leader_request *leader;   /* borrowed for the step */
	const struct k8s_news *k8s;            /* borrowed for the step */
	const struct load_request *load;       /* borrowed for the step */
	const struct explain_request *explain; /* borrowed for the step */
	const struct query_request *query;     /* borrowed for the step */
	const struct filter_counts *counts;    /* POLICIES: the kernel's, borrowed; or NULL */
};

/* Reasons to drop packets that mean an attack or a misconfigured network. */
enum drop_reason {
	DROP_SPOOFED,   /* a pod sent from an address that is not its own */
	DROP_FORGED,    /* from outside, with an address of the range */
	DROP_NOT_NODE,  /* for an agent or a tunnel, from a pod, container, program or Service */
	DROP_STRANGER,  /* for our tunnel, from an address that is no member's */
	DROP_LOOPBACK,  /* from outside, for 127.0.0.0/8 */
	DROP_NOT_OWNER, /* through the tunnel, with a source in a block that its sender lacks */
	DROP_OUTSIDER,  /* to a pod, from a network that --allow-from does not list */
	DROP_TRANSIT,   /* from a neighbour or the overlay, and neither to this node nor its pods */
	DROP_REASONS,
};

struct kernel_report {
	uint32_t wanted, failed;
	uint32_t repaired[DRIFT_KINDS];
	enum fast_path fast_path;
	bool lacks_mirror;
	uint64_t dropped[DROP_REASONS];  /* packets */
	uint64_t relayed_bytes;          /* for other nodes */
	char text[TEXT_LEN_MAX + 1];     /* the first failure, or empty */
	enum fault_code cause;           /* of that failure */
	struct hint conflict;            /* its parts, if that is FAULT_ROUTE_CONFLICT */
	char no_table[TEXT_LEN_MAX + 1]; /* why the nftables table is not as wanted, or empty */
	struct hint no_ipv6;             /* why the wanted IPv6 cannot work, and a hint */
	struct hint firewall;            /* which chain drops pods' packets, and the hint */
	struct hint lacks;               /* which modules the kernel lacks, and the hint */
	uint32_t table_reads;            /* of our nftables table, since the start */
	bool no_tunnel;                  /* the tunnel is not up, and `text` says why */
	bool ipvs;                       /* kube-proxy's device kube-ipvs0 exists */
	uint64_t serial;                 /* of the last `struct forward` that the kernel has, */
	uint32_t refused_hops[REFUSED_HOPS_MAX]; /* except for these peers; padded with 0 */
	bool wg_up;                              /* as wanted, with its key */
	enum wg_trouble wg_trouble;
	struct hint no_wg; /* the same as a message, with a hint */
};

/* What the doctor's regular checks of the host (doctor/watch.c) need to know, and what they
 * find. */
enum { HOST_PEERS_MAX = 32, HOST_PODS_MAX = 256, HOST_TEXT_SIZE = 400, CONNTRACK_USERS = 3 };

struct host_view {
	struct prefix range;
	struct prefix48 prefix6;
	bool tcp_fails;
	size_t n_pods;
	uint32_t pods[HOST_PODS_MAX];
	size_t n_peers; /* 0 while all paths and connections work */
	struct host_peer {
		struct uid uid;
		struct ip ip;
		bool encrypted, path_fails;
	} peers[HOST_PEERS_MAX];
};

/* Receives the lines of the table in weft/containers.h. The words are valid during the call. */
struct name_sink {
	void (*add)(void *arg, const char *key, const char *scope, const char *value);
	void *arg;
};

struct host_fault {
	enum fault_code code;
	struct uid peer;      /* zero: the fault is this node's */
	struct prefix covers; /* the addresses that an ip rule takes */
	char fact[HOST_TEXT_SIZE], command[HOST_TEXT_SIZE];
	struct conntrack_user {
		uint32_t ip, entries;
	} users[CONNTRACK_USERS];
};

struct event {
	enum event_type type;
	struct instant now;     /* CLOCK_BOOTTIME */
	int64_t wall_offset_ms; /* CLOCK_REALTIME minus that */
	union {
		const struct record *saved;
		const struct feed *backup; /* NULL: there is no more */
		const struct start *start;
		struct {
			uint32_t conn;
			struct endpoint from; /* ACCEPTED: the other side's address */
			bool proxied;         /* ACCEPTED: `from` is only the proxy */
			struct ip local;      /* SECURED: our own address on it; or none */
			const struct message *message;
			const char *reason;        /* CLOSED: one clause, never NULL */
			enum conn_fault fault;     /* CLOSED */
			uint32_t curve_operations; /* CLOSED: of an unfinished handshake */
			uint64_t key_id;           /* SECURED */
		} conn;
		struct {
			const struct key_ids *ids; /* in use now */
			const char *trouble;       /* why they are not those of the secret; or "" */
		} keys;
		struct {
			uint64_t tag;
			int error;        /* 0 or errno */
			const char *text; /* on error: one clause naming the file */
		} stored;
		const struct call_answer *called;
		const struct request *request;
		uint32_t client; /* REQUEST_GONE */
		struct {
			uint32_t job;     /* of the ACTION_ATTACH or ACTION_DETACH */
			bool ipv4_only;   /* ATTACHED: IPv6 is disabled at one end */
			int error;        /* 0 or errno */
			const char *text; /* on error: what the kernel refused */
		} pod;
		struct {
			size_t n, n_missing;
			const struct endpoint *peers; /* all that are known */
			const char *const *missing;   /* names that have no address now */
			const char *trouble;          /* why a reload failed; or "" */
		} peers;
		/* One sentence each, or "": why no ADD can arrive; another warning. */
		struct {
			const char *trouble, *warning;
			enum fault_code warning_code;
			uint32_t weave_stage, weave_pods; /* for queries */
		} runtime;
		struct {
			size_t n;
			const struct host_fault *faults;
			uint16_t probe_port; /* as in the settings; it may be opened late */
		} host;
		const struct underlay *underlay;
		const struct kernel_report *kernel;
		const struct access_report *access;
		struct membership membership;
		const struct flow_news *flows;
		const struct datagram *datagram;
		struct tcp_test tcp_test;
		const struct bitmap *busy_blocks;
		struct {
			struct flow flow;
			enum direction direction;
			uint64_t chain; /* that refused it; 0: not known */
		} refused;
		struct {
			/* with the number of the ACTION_CAPTURE */
			const struct capture_message *news;
			enum direction direction;
			uint64_t chain; /* of the filter, if one has dropped the packet; else 0 */
		} captured;
		struct host_veths host_veths;
	};
};
