/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The configuration of one agent. The table in config/options.c writes the operator's settings
 * straight into this struct, and the daemon adds what it detects on the machine. EVENT_START passes
 * the struct to the core, and each ACTION_FORWARD passes it on to the code that configures the
 * kernel.
 *
 * A new setting needs a field here, a row in that table, and the code that reads it.
 */
#include "core/api/message.h"
#include "core/api/record.h"

struct load_request;

/* All clusters use the same VXLAN network identifier. Two clusters that share an underlay are kept
 * apart by giving them different UDP ports. */
enum { TUNNEL_VNI = 6785 };

/* The ranges of Kubernetes' ClusterIP Services. An unknown range has an empty address. */
struct service_ranges {
	struct ip_prefix v4, v6;
};

/* The value of a setting that is a list of IP prefixes. */
struct networks {
	size_t n;
	struct ip_prefix items[NETWORKS_MAX];
};

static inline bool networks_have(const struct networks *networks, const struct ip *ip)
{
	for (size_t i = 0; i < networks->n; i++)
		if (ip_prefix_has(networks->items[i], ip))
			return true;
	return false;
}

struct config {
	/* Settings that the operator chooses. */
	char name[NAME_LEN_MAX + 1];
	char cluster_name[64]; /* must be the same on all peers (wire/peer/peer.h) */
	/* Weft's Kubernetes namespace, for the commands that error messages suggest. */
	char k8s_namespace[64];
	struct prefix range;
	/* --native-routing=auto: bypass the tunnel for peers on the same Ethernet link. */
	bool native_routing;
	bool ipv6; /* --families includes v6 */
	/* Whether pods get IPv6 as their primary address, or as their only one. ipv6_only implies
	 * ipv6_first. */
	bool ipv6_first, ipv6_only;
	struct prefix48 v6_prefix; /* the pods' IPv6 prefix; if unset, the cluster's is used */
	uint16_t port;             /* the TCP port for connections between agents */
	uint16_t vxlan_port;
	/* The operator set no range, so Kubernetes' pod CIDR may replace `range`. */
	bool range_is_auto;
	/* `range` is still provisional: this Kubernetes node has no saved range, and is waiting for
	 * information from weft-kube to choose or confirm one. */
	bool range_is_open;
	/* How many address blocks this node requests when it joins. If 0, the number depends on the
	 * size of the pod range. */
	uint32_t first_blocks;
	bool k8s;         /* the agent runs in Kubernetes, with weft-kube */
	bool etcd;        /* --store is set, so the agent uses etcd through the weft-etcd helper */
	bool gossip_only; /* --data-plane=off: the agent has no pods, and sets up no routes */
	bool plain_nodes; /* hosts that Kubernetes does not list may join */
	bool pod_annotations; /* pods may choose their addresses, with weft/ip and weft/mac */
	struct networks unmasqueraded;
	struct networks allowed; /* --allow-from: outside hosts that may connect to pods */
	/* If another program's forward chain drops packets by default, add rules to it that accept
	 * pod traffic. */
	bool open_forward;
	/* Lock our nftables table once it enforces a network policy, so that another program cannot
	 * remove the protection, for example with `nft flush ruleset`. */
	bool lock_table;
	bool uses_relays, is_relay;
	enum encrypt_rule encrypt;
	uint16_t wg_port; /* WireGuard's UDP port */
	struct networks trusted;
	/* --names=on: resolve container names, which requires every node's list of pods. */
	bool names;
	bool policy_off; /* --policy=off: network policies are not enforced */
	/* The host has routes of its own that overlap the pod range. Weft normally installs an
	 * "unreachable" route for the whole range, which could override them. With this setting, it
	 * does so only for this node's own blocks. */
	bool allow_overlap;

	/* Values that the agent detects or generates at startup. Lists are valid only during
	 * EVENT_START. */
	struct uid uid;
	/* The encoder and decoder for a node's announcement of itself; in static storage. */
	const struct member_codec *member_codec;
	/* The encoder and decoder for answers to cluster-wide queries; in static storage. */
	const struct query_codec *query_codec;
	bool (*unpack_policies)(struct bytes packed, struct arena *arena, struct load_request *ret);
	/* The buffer of recent events that `weftctl events` shows, or NULL. The pointer stays valid
	 * after startup, and the core only reads from it. */
	const struct event_ring *event_ring;
	struct sign_key sign_key;
	uint64_t incarnation;
	uint64_t nonce;          /* a random number that identifies this process */
	uint64_t seed;           /* seeds the random choices that need not be secret */
	bool init;               /* create a cluster now, unless this node has one */
	struct uuid new_cluster; /* a random UUID, used if this agent creates a cluster */
	struct uuid adopted;     /* if set, the only cluster that this node may join */
	struct admission admission;
	/* When `weftctl recover` creates the cluster, the decoded ledger of the old cluster;
	 * otherwise NULL. */
	const struct rows *predecessor;
	/* A random secret from which this agent, when it leads, derives the keys that sign the
	 * ledger. */
	uint8_t term_seed[32];
	uint8_t wg_seed[32]; /* the secret seed for WireGuard keys; never written to disk */
	struct boot_id boot;
	/* Identifies the state directory, and differs in a copy of it. It is 0 if unknown. */
	uint64_t state_stamp;
	struct mac vtep_mac;
	struct facts facts;
	uint8_t block_len;
	uint32_t pid; /* the agent's process id, for display only */
	/* The UDP port for path probes; 0 if there is no probe socket, in which case no path is
	 * measured. */
	uint16_t probe_port;
	/* The API server's port, as weft-kube last reported it, also to an earlier agent; or 0. */
	uint16_t api_port;
	uint16_t metrics_port; /* the TCP port for /metrics, or 0 */
	/* The ids of the cluster secret's keys at startup; empty if weft-kube has not delivered the
	 * secret yet. */
	struct key_ids keys;
	const char *unconfined; /* describes a sandboxing step that failed, or NULL */
	size_t n_peers, n_missing;
	const struct endpoint *peers; /* the --peer addresses that were resolved at startup */
	const char *const *missing;   /* the --peer names that have not been resolved yet */
};

/* Whether this machine has joined a cluster without Kubernetes, in which it trusts neither the
 * other nodes nor the managers with its host. The ledger cannot decide this, because a stolen
 * manager could write anything. A Kubernetes cluster admits machines without naming managers. */
static inline bool config_is_standalone(const struct config *config)
{
	return !config->k8s && (config->admission.id == 0 || config->admission.managers.n > 0);
}
