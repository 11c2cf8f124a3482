/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The facts that `weftctl` shows: the core puts them into the step's arena, wire/ctl/status.c turns
 * them into local.proto. Pointers live until the next step.
 */
#include "core/api/event.h"

struct status_counter {
	const char *name; /* a key for programs */
	uint64_t value;
	uint32_t code; /* that the name stands for, in a list of counts by state or kind */
};

struct status_pairs {
	uint32_t in_state[PAIR_STATES];
	uint32_t encrypted_by[ENCRYPT_ALL + 1];
};

struct status_peer {
	struct uid uid;
	const char *name, *why;
	enum liveness state;
	enum peer_conn conn;
	bool tcp_blocked; /* another node reaches its agent, and this one does not */
	struct facts facts;
	struct endpoint endpoint;
	struct ip vtep_ip;
	uint32_t node_ip, mtu, n_blocks;
	bool ipv6, native;
	bool behind_nat;
	const char *relay; /* through which our packets reach it; or NULL */
	uint64_t epoch;
	struct mac vtep_mac;
	uint64_t since_ms, incarnation;
	enum query_path_state path;
	uint64_t path_since_ms;
	uint32_t rtt_us, path_mtu, loss_percent;
	bool clock_known;
	int32_t clock_ahead_s;
	enum pair_state pair;
	const char *pair_why; /* or NULL */
	struct wg_pk wg_pk;
};

struct status_warning {
	enum fault_code code;
	const char *text;
	const char *what; /* the short fact of the table, which names no pod */
};

/* Each text may be NULL. fault_complete() fills `what` and `next` from weft/faults.h. */
struct status_fault {
	enum fault_code kind;
	const char *node, *peer, *detail;
	const char *what, *next;
	const char *why;       /* the evidence; it may name pods */
	const char *command;   /* for root on this node; it replaces the table's hint */
	bool harmless;         /* in this case it is only a warning */
	const char *check;     /* the commands that show more; or NULL */
	const char *from, *to; /* packets between them are lost; one NULL: any other node */
	const char *witness;   /* the one other node that says so; or NULL */
	uint64_t since_s;      /* Unix time, to the minute; 0: not known */
};

/* A peer that this node should be linked to, and is not. */
struct status_target {
	enum target_state state;
	const char *target, *why;
	uint64_t since_ms;
};

struct status_key {
	uint64_t id;
	bool here;
	uint32_t nodes_with, nodes_without;
	const char *differs_on; /* one node where it is not as here; NULL: there is none */
};

struct status_block { /* a run of blocks alike */
	struct prefix prefix;
	enum block_state state;
	const char *owner;
	bool own, confirmed;
	uint32_t used, quarantined, free, count;
};

struct status_address {
	enum address_state state;
	const char *owner;
	struct prefix block;
	uint64_t since_version, since_s;
	enum evidence evidence;
	const char *pod; /* on any node; or NULL */
};

struct status_pod {
	const char *container_id, *ifname, *pod, *netns;
	enum pod_status state;
	char host_if[IFNAME_LEN_MAX + 1];
	struct ip ip6; /* or none */
	bool no_default_route;
	bool ip6_dead; /* it is not routed any more */
	uint32_t ip, mtu;
	struct mac mac;
	uint64_t ingress_bits_per_s, egress_bits_per_s; /* 0: no limit */
	uint64_t since_ms;
	size_t n_ports;
	const struct host_port *ports;
};

struct status_cluster_pod {
	struct ip ip; /* none: the pods of one block of that node are not known */
	const char *pod, *node;
};

struct status_leader {
	enum leader_state state;
	enum ledger_store store;
	uint64_t term, missing_ms;
	bool any_may_lead;
	const char *advice; /* NULL: nothing is to be done */
};

struct status_enforcing {
	enum policy_state state;
	uint32_t policies, unknown_pods;
	uint64_t stale_ms;
};

struct status_encryption {
	enum encrypt_rule rule;
	struct status_pairs pairs;
	uint16_t port;
	struct wg_pk pk; /* zero: none */
	enum wg_trouble trouble;
	const char *no_wg;
	const char *no_wg_command;
};

struct status_report {
	const char *agent_version, *name, *cluster_name, *detail, *underlay_dev, *underlay_reason,
		*leader_path;
	enum agent_state state;
	enum fault_code detail_code;
	struct uid uid;
	bool auth_none, is_leader, names, ipv6_only;
	uint32_t pid;
	uint16_t port; /* TCP, of the peers' links */
	struct uuid cluster;
	uint64_t uptime_ms;
	struct prefix range;
	struct prefix48 prefix6; /* that this node serves, or none */
	uint8_t block_len;
	uint64_t epoch;
	struct ip underlay_ip;
	uint32_t node_ip, mtu;
	uint64_t ledger_version;
	size_t n_warnings, n_counters, n_keys, n_targets, n_peers, n_blocks, n_pods;
	const char *leader; /* its name; NULL: not known yet */
	struct status_warning *warnings;
	size_t n_faults;
	struct status_fault *faults;
	bool more_faults;
	enum health_state health;
	struct status_fault verdict; /* the sentence that matters most, also if all is well */
	const struct status_counter *counters;
	const struct status_key *keys;
	const struct status_target *targets;
	const struct status_peer *peers;
	const struct status_block *blocks;
	const struct status_pod *pods;
	struct status_cluster_pod *all_pods;
	uint32_t n_all_pods, next_block;
	struct status_address address;
	struct status_leader election;
	struct status_enforcing enforcing;
	struct status_encryption encryption;
	uint32_t members, connections_up, pods_up, blocks_own, addresses_free,
		addresses_quarantined, blocks_free, blocks_total;
	uint64_t kernel_passes, kernel_repaired[DRIFT_KINDS];
	struct kernel_report kernel; /* of the last pass */
};
