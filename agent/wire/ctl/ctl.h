/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The agent's side of the local protocol (proto/local.proto). It decodes requests from the CNI
 * plugin, weftctl and weft-kube into a struct request, and encodes each struct answer. Any JSON in
 * a request, such as a CNI configuration, is parsed here too.
 *
 * This folder has the codecs for all clients on the agent's own machine. None of them does I/O.
 *
 *   local.c       decodes each request, and frames the answer that the core has filled in
 *   local_cni.c   decodes a CNI call
 *   local_kube.c  the messages of weft-kube, and the Kubernetes objects in any request
 *   json.c        turns messages into JSON, for weftctl and for the page
 *   metrics.c     the text of /metrics
 *   page_*.c      the HTTP requests and the JSON documents of the status page
 *   packet.c      the kernel's reports of packets that a policy has refused
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/event_ring.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/k8s_objects.h"
#include "core/api/metrics.h"
#include "core/api/overview.h"
#include "weft/limits.h"
#include "wire/cni/cni.h"

/* ---- local.c: requests and answers on the agent's Unix sockets */

enum {
	/* The largest request is a whole ledger, plus room for the other fields. */
	LOCAL_REQUEST_MAX = WEFT_LEDGER_MAX + 65536,
	/* The memory limit for decoding a request, as a multiple of the maximum request size. */
	LOCAL_DECODED_FACTOR = 8,
	LOCAL_STRING_MAX = 16384, /* the maximum string length; CNI_ARGS can be long */
	LOCAL_VERSION = WEFT_LOCAL_VERSION,
};

/* The arguments and variables that the agent was started with, which the daemon adds to the status
 * report. The strings are not copied. */
struct status_start {
	size_t n_arguments, n_variables;
	const char *const *arguments, *const *variables, *const *origins;
	struct hash join_terms; /* as in struct token */
};

/* Says who handles a request, and so which members of struct local_request are set. */
enum local_type {
	LOCAL_FOR_CORE, /* `request` */
	LOCAL_RELOAD,   /* `weftctl reload`, which the daemon handles itself */
	/* weft-kube's long poll, which the daemon answers when the core has an API call for it to
	 * make. */
	LOCAL_WAIT,
	LOCAL_CALLED, /* `called`: weft-kube reports the result of that call */
};

/* A client's request. The agent keeps it until it is answered, because the form of the answer
 * depends on it. */
struct local_request {
	enum local_type type;
	union {
		/* The daemon adds which client sent it, and anything else that takes I/O to find
		 * out. */
		struct request request;
		struct call_answer *called; /* allocated in the arena */
	};
	/* The client is a container runtime, which expects results and errors as CNI's JSON. */
	bool from_runtime;
	struct status_start start; /* set by the daemon if a status request asks for peers */
	char cni_version[CNI_VERSION_MAX + 1]; /* the CNI version to use in the result */
	char dns[CNI_DNS_MAX]; /* the DNS settings to return in the result of an ADD */
	/* For CHECK, the addresses that the runtime expects the pod to have. */
	struct cni_previous previous;
	/* For CHECK, whether a packet socket is open in the pod. gVisor takes the address off the
	 * interface and uses such a socket instead, so a missing address is then not a fault. */
	bool has_packet_socket;
	/* The cluster's key file as sent by weft-kube, or empty if it has not been read yet. The
	 * data is in the arena, and is neither validated nor NUL-terminated. It is kept out of
	 * `request` so that the core never sees it. */
	struct bytes secret;
};

/* The socket on which a request arrived. Updates from weft-kube are accepted only on kube.sock. */
enum local_socket {
	LOCAL_SOCKET_ROOT,
	/* The main socket on a Kubernetes node. Pod labels come from the API server there, so any
	 * labels in an ADD are ignored. */
	LOCAL_SOCKET_ROOT_IN_KUBE,
	LOCAL_SOCKET_KUBE,
	/* The socket for weft-etcd. It works like kube.sock, but Kubernetes data is ignored. */
	LOCAL_SOCKET_ETCD,
};

/* Decodes one request, given without its length prefix. Returns 0 if the daemon should handle it as
 * ret->type says. Otherwise the caller sends *ret_answer, a complete reply frame, straight to the
 * client. That reply is normally an error, which `err` also describes. The exception is a DEL for a
 * pod that cannot exist: the reply then reports success, and err->code is 0. The reply and the
 * request's data are allocated in the arena. */
int local_request_decode(enum local_socket listener, struct bytes frame, struct arena *arena,
			 struct local_request *ret, struct bytes *ret_answer, struct err *err);

/* Encodes an answer with its length prefix. The result is allocated in the arena. */
struct bytes local_answer_encode(const struct local_request *request, const struct answer *answer,
				 struct arena *arena);
/* Encodes a request to read or write the ledger or the leader's lease. It is sent as the answer to
 * the long poll that weft-kube keeps open. */
struct bytes local_call_encode(const struct store_call *call, struct arena *arena);

/* ---- metrics.c: Prometheus metrics */

/*
 * Formats /metrics in the Prometheus text format 0.0.4. daemon/metrics.c collects the values, and
 * core/api/metrics.h defines the metric families. This module stores only the histograms of CNI
 * request durations and round-trip times.
 */

enum { METRICS_BUCKETS = 10, METRICS_CNI_COMMANDS = 3 };

struct metrics_histogram {
	/* The number of observations in each bucket (not cumulative). The last bucket is +Inf. */
	uint64_t counts[METRICS_BUCKETS + 1];
	uint64_t sum_us;
};

/* The histograms, which accumulate across scrapes. Initialise the struct with zeroes. */
struct metrics {
	/* Durations of CNI requests, indexed by command and then by success. */
	struct metrics_histogram cni[METRICS_CNI_COMMANDS][2];
	struct metrics_histogram rtt;
};

/* Records the duration of an ADD, DEL or CHECK request. Other request types are ignored. */
void metrics_count_request(struct metrics *metrics, enum request_type type, bool succeeded,
			   uint64_t took_us);
/* Formats the samples in `scrape` as the body of /metrics. It also adds each peer's current
 * round-trip time to the histogram metrics->rtt. The text has no final newline, because
 * http_encode() adds one. Failed allocations are not handled, so the arena must be unlimited. */
const char *metrics_encode(struct metrics *metrics, const struct scrape *scrape, bool per_peer,
			   struct arena *arena);

/* ---- page_http.c: HTTP for the agent's web page */

/*
 * Decodes which file or JSON document of the web page a browser requests, decides whether the
 * browser may have it, and builds the response.
 *
 * Any website open in the operator's browser can send requests to 127.0.0.1, and we must reject
 * them. A site that points its own DNS name at that address (DNS rebinding) gives itself away in
 * the Host header. A site that uses the address directly cannot read the response, but could still
 * make the agent query the cluster continually. We recognise its requests by the Sec-Fetch-Site
 * header (W3C Fetch Metadata).
 */

struct page_file {
	const char *path, *type;
	struct bytes gzipped;
	uint32_t tag;
};

/* The web page's static files; the last entry has a NULL path. agent/page/embed.py generates this
 * array, which is linked only into weftd. */
extern const struct page_file page_files[];

enum page_asked {
	PAGE_NOTHING, /* the URL does not belong to the web page */
	PAGE_FILE,
	PAGE_STATUS,
	PAGE_NODES,
	PAGE_ACCESS,
	PAGE_FLOWS,
	PAGE_CONTAINERS,
	PAGE_EVENTS,
	PAGE_FOREIGN, /* the request comes from another host or another website */
	PAGE_BAD_QUERY,
	PAGE_BUSY,
};

struct page_request {
	enum page_asked asked;
	const struct page_file *file; /* the requested static file, if `asked` is PAGE_FILE */
	/* Where to resume a paginated document: a row for PAGE_NODES, or a byte offset for
	 * PAGE_FLOWS. */
	uint32_t first_row;
	bool outline; /* for PAGE_NODES, send the abridged node list meant for large clusters */
	bool has_tag; /* the browser has a cached copy, and `tag` is its ETag (If-None-Match) */
	uint32_t tag;
};

/* Works out what a GET or HEAD request asks for, and whether the client may have it. `head` holds
 * the request line and headers. `loopback` is true for a client on this host. */
struct page_request page_http_decode(struct bytes head, bool loopback,
				     const struct page_file *files);
/* Whether the client gets an error in place of a file or a document. */
bool page_http_is_refused(enum page_asked asked);
/* Builds the response in the arena. `json` is the content if a document was requested. `body` is
 * false for HEAD. */
struct bytes page_http_encode(const struct page_request *request, struct bytes json, bool body,
			      struct arena *arena);

/* ---- page_json.c: the data that the web page displays */

/*
 * The JSON documents for the web page; agent/page/ is their only reader. Any local user can fetch
 * them, so the status, nodes and events documents contain no pod names. They also avoid ages and
 * traffic counters, so that a document changes only when the cluster does and the browser can cache
 * it.
 *
 * Each is returned as text in the arena, which must be unlimited because failed allocations are not
 * handled. Long lists are truncated.
 */

enum { PAGE_EVENTS_MAX = 40 };

const char *page_json_status(const struct overview *overview, struct arena *arena);
/* Builds the list of nodes with their probe results. In a cluster of more than OVERVIEW_ROWS nodes,
 * `outline` selects an abridged form, which has all faulty paths, a sample of the healthy ones, and
 * the blocks of only the fullest nodes. */
const char *page_json_nodes(const struct overview *overview, bool outline, struct arena *arena);
/* Lists the workloads, each with the number of its pods or containers, and their first nodes. */
const char *page_json_containers(const struct overview *overview, struct arena *arena);
const char *page_json_access(const struct overview *overview, struct arena *arena);
const char *page_json_flows(const Weft__Local__Query *query, struct arena *arena);
/* Builds /events.json from the agent's buffer of recent events, which may be NULL. `offset_ms` is
 * added to their monotonic timestamps to obtain Unix time. */
const char *page_json_events(const struct event_ring *event_ring, int64_t offset_ms,
			     struct arena *arena);

/* ---- packet.c: packets that a network policy has rejected */

/*
 * Extracts the addresses, protocol and port from a packet that a policy has rejected, so that they
 * can be logged. The packet is untrusted, since any pod or host may have sent it.
 */

/* Set `answer` if the packet is a reply. Its source and destination are then swapped, so that *ret
 * describes the connection from the side that opened it. Returns false if the IP header is
 * incomplete. The port is 0 if the protocol has none, or if these bytes do not include it. */
bool packet_flow(struct bytes packet, bool answer, struct flow *ret);

/* ---- igmp.c: IGMP and multicast packets. Input is untrusted, and starts at the IPv4 header. */

enum { IGMP_RECORDS_MAX = 2 * POD_GROUPS_MAX, IGMP_DATAGRAM_MAX = 22 + IP6_MTU_MIN };

/* Decodes the group joins and leaves in an IGMP report, and returns their number. Returns 0 for any
 * other kind of packet. */
size_t igmp_read_report(struct bytes packet, struct membership ret[static IGMP_RECORDS_MAX]);
/* Writes an IGMP general query. `vni` is the VXLAN ID of the network or namespace whose pods should
 * receive it. */
void igmp_write_query(struct writer *w, uint16_t vni, uint32_t from);
/* Splits a multicast UDP packet into IP fragments that fit scope->mtu, and writes fragment number
 * `index`, counting from 0. Returns false after the last fragment, if the packet is not valid UDP,
 * or if `w` is full. */
bool igmp_write_fragment(struct writer *w, const struct want_multicast *scope, struct bytes packet,
			 size_t index);
