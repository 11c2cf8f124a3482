/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The state and declarations shared by the files in status/, which build the report for `weftctl
 * status`. No other subsystem includes this header.
 *
 * A "hint" tells the user what to do next.
 */
#include "core/status/status.h"

/* ---- health.c: this node's own state and its main problem */

enum {
	HEALTH_LASTS_MS = 5000,
	HEALTH_ANNOUNCE_MS = 1500,
	/* How long a node must be unready before it tells the cluster. This is longer than a normal
	 * startup takes. */
	HEALTH_UNREADY_MS = 30000,
	HEALTH_AGAIN_MS = 30000, /* the minimum interval between log lines about poor health */
};

struct health {
	/* When the node became unhealthy, or instant_never() while it is healthy. */
	struct instant since;
	struct instant check_at, announce_at;
	uint8_t last_cause;
	uint64_t logged_hash; /* hash of the last logged message, so that it is not repeated */
};

enum agent_state health_agent_state(const struct status_ctx *ctx);
/* Returns why the node is not ready, or a note on a lesser problem, or "" if there is nothing to
 * report. The text is valid until the core handles its next event. */
const char *health_detail(struct status_ctx *ctx, enum fault_code *ret_code);
/* Publishes this node's most serious persistent fault in our member record. */
void health_announce(struct status_ctx *ctx);
/* Logs a problem once it has persisted for HEALTH_LASTS_MS. */
void health_log(struct status_ctx *ctx);
struct instant health_deadline(const struct status_ctx *ctx);

/* ---- fault_draft.c: building a fault's messages from templates */

/* The facts about a fault or warning, from which its message is built. Any string may be NULL. */
struct fault_draft {
	enum fault_code code;
	const char *node, *peer, *detail;
	const char *what, *next; /* override the description and hint in weft/faults.h */
	const char *effect;      /* overrides the effect on pods */
	const char *why;         /* the evidence, which may include pod names */
	const char *command;     /* a fix to run as root on this node; overrides the hint */
	bool harmless;           /* report this occurrence as a warning, not as a fault */
	const char *check;       /* commands for investigating further */
	/* The nodes between which packets are lost, sender first; NULL means any node. */
	const char *from, *to;
	const char *witness; /* the reporting node, if only one other node reports the fault */
	uint64_t since_s;    /* when the fault began, in Unix time to the minute; 0 if unknown */
};

/* Converts a draft into a Fault message, taking any missing description or hint from the templates
 * in weft/faults.h. No string in the result is NULL. */
Weft__Local__Fault *fault_draft_complete(struct status_ctx *ctx, struct fault_draft fault);

/* ---- report_text.c: addresses and keys as text */

/* These format a field in the step's arena. An unknown value becomes "". */
const char *report_text_ip4(struct status_ctx *ctx, uint32_t ip);
const char *report_text_ip(struct status_ctx *ctx, struct ip ip);
const char *report_text_prefix(struct status_ctx *ctx, struct prefix prefix);
const char *report_text_endpoint(struct status_ctx *ctx, const struct endpoint *endpoint);
const char *report_text_mac(struct status_ctx *ctx, struct mac mac);
const char *report_text_wg_key(struct status_ctx *ctx, const struct wg_pk *pk);

/* ---- report.c: adding faults and counters to the report */

enum { REPORT_MAX = 48 }; /* the limit on faults in a report, and also on warnings */

Weft__Local__Counter *report_new_counter(struct status_ctx *ctx, const char *name, uint32_t code,
					 uint64_t value);

/* Returns the pod address range from the ledger, or from the settings until the ledger arrives. */
struct prefix report_range(const struct status_ctx *ctx);

/* Adds `draft` to the report's faults, or to its warnings if it is marked harmless or weft/faults.h
 * classes it as a warning. Its strings are not copied, and must stay valid until the next step. */
void report_add(struct status_ctx *ctx, Weft__Local__Status *report, struct fault_draft draft);
/* Adds a warning with a more specific text than the one in weft/faults.h. Does nothing if `text` is
 * NULL or empty. */
void report_warn(struct status_ctx *ctx, Weft__Local__Status *report, enum fault_code code,
		 const char *text);

/* ---- the report_*.c files, each of which fills in one section of the report */

void report_causes(struct status_ctx *ctx, Weft__Local__Status *report);
/* Returns a message that counts the pods whose addresses this node no longer owns, or NULL if there
 * are none. */
const char *report_foreign_pods(struct status_ctx *ctx);
Weft__Local__Address *report_ipam_address(struct status_ctx *ctx,
					  const struct status_request *asked);
void report_leader(struct status_ctx *ctx, Weft__Local__Status *report);
enum leader_state report_leader_state(const struct status_ctx *ctx);
void report_policy(struct status_ctx *ctx, Weft__Local__Status *report);
void report_k8s(struct status_ctx *ctx, Weft__Local__Status *report);
void report_peers(struct status_ctx *ctx, Weft__Local__Status *report);
void report_ipam_blocks(struct status_ctx *ctx, Weft__Local__Status *report);
void report_ipam_all_pods(struct status_ctx *ctx, Weft__Local__Status *report, uint32_t block);
/* Adds the faults of paths and of other nodes. Call this after this node's own details and warnings
 * are filled in. */
void report_faults(struct status_ctx *ctx, Weft__Local__Status *report);
void report_access(struct status_ctx *ctx, Weft__Local__Status *report);
Weft__Local__Route *report_access_route(struct status_ctx *ctx, const struct access_entry *entry);
void report_folding(struct status_ctx *ctx, Weft__Local__Status *report);
void report_promises(struct status_ctx *ctx, Weft__Local__Status *report);
void report_ports(struct status_ctx *ctx, Weft__Local__Status *report);
/* Formats a visitor's address, or its IPv6 prefix. */
const char *report_ports_source(struct status_ctx *ctx, struct ip_prefix source);
void report_access_metrics(struct status_ctx *ctx, struct scrape *scrape);
void report_relays(struct status_ctx *ctx, Weft__Local__Status *report);
/* Chooses the one-sentence summary from the faults already in the report, so it must be called
 * after report_faults(). */
void report_verdict(struct status_ctx *ctx, Weft__Local__Status *report);
/* True if this node has had no connection for longer than a restart or a new dial takes. */
bool report_is_long_disconnected(const struct status_ctx *ctx);

/* ---- report_moved.c: a node that the others may no longer find */

void report_moved(struct status_ctx *ctx, Weft__Local__Status *report);
/* Extends the verdict's advice, so it must be called after report_verdict(). */
void report_moved_unseen(struct status_ctx *ctx, Weft__Local__Status *report);

/* ---- targets.c: peer addresses that we cannot connect to */

/* Lists the addresses that we have failed to connect to: first peers that refuse us, then names
 * that do not resolve, then peers that do not answer. The result is in the step's arena. */
size_t targets_missed(struct status_ctx *ctx, Weft__Local__Target ***ret);
size_t targets_count_missed(const struct status_ctx *ctx);
/* Lists all --peer addresses, from which `weftctl join` learns whether a new one works. */
size_t targets_seeds(struct status_ctx *ctx, Weft__Local__Seed ***ret);
/* Counts the --peer addresses that refuse this node. Returns 0 while any peer is connected. */
size_t targets_refusing(struct status_ctx *ctx, const Weft__Local__Target **ret_first);
/* Returns the name of a member at whose address a node of another cluster answers, or NULL. */
const char *targets_moved_on(const struct status_ctx *ctx);
/* True if a connection attempt has failed and no peer is connected. */
bool targets_all_missed(const struct status_ctx *ctx);

/* ---- report_pairs.c: encryption between this node and each peer */

struct pair_counts {
	uint32_t in_state[PAIR_STATES];
	uint32_t n_unable; /* peers that report that they cannot set up WireGuard */
};

/* Counts our peers by encryption state. Returns false, with all counts 0, if no pair needs
 * encryption. */
bool report_pairs_count(const struct status_ctx *ctx, struct pair_counts *ret);
void report_pairs(struct status_ctx *ctx, Weft__Local__Status *report);
void report_pairs_of_peer(struct status_ctx *ctx, const struct uid *uid, Weft__Local__Peer *peer);
/* Formats the UDP ports that carry pods' packets to and from this node, for use in a hint. */
const char *report_pairs_ports(struct status_ctx *ctx);

struct status_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	struct ipam_ctx *ipam;
	struct leader_ctx *leader;
	struct route_ctx *route;
	struct pod_ctx *pod;
	struct policy_ctx *policy;
	struct access_ctx *access;
	/* Shortcuts to members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	struct health health;
	size_t n_host_faults;
	/* The latest findings of the checks on this host's configuration, in a copy that we
	 * free. */
	struct host_fault *host_faults;
	struct broken_promise promise, remark;
};

/* ---- report_containers.c: the named containers on all nodes */

void report_containers(struct status_ctx *ctx, Weft__Local__Status *report);
/* Lists the containers of a node that is down, as in "web, db and 2 more ran there". If `node` is
 * NULL, it covers all nodes that are down. Returns NULL if there are no such containers, or if
 * container names are disabled. */
const char *report_containers_lost(struct status_ctx *ctx, const char *node);
