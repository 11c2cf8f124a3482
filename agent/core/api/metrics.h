/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The table of all metrics. /metrics, the counters of `weftctl status` and the manual's reference
 * are all made from it. A new metric needs a row here, and one line that gives it a value:
 *
 * - A row with a `key` counts events. The code increments `out.counters[ID]` where the event
 *   happens, and the status shows the sum. If the row has a name, /metrics shows it too.
 * - Any other row is measured for each scrape, by a call of metrics_add() in
 *   status/report_metrics.c or daemon/metrics.c. Add no sample for an unknown number: a 0 would
 *   look like a counter's reset.
 *
 * The metrics whose names begin with "weave_" have the same meaning as in Weave Net, so that
 * existing dashboards keep working.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { METRIC_LABELS_MAX = 3 };

struct metric {
	const char *name, *type, *help; /* NULL if the metric is not exported to Prometheus */
	const char *labels[METRIC_LABELS_MAX];
	const char *key; /* the counter's name in the status, or NULL */
	bool millionths; /* samples are in millionths, because the core has no floating point */
	bool per_peer;   /* has a series for each peer, and is shown only with --path-metrics */
};

/* clang-format off */
#define METRIC_LIST(X) \
	X(METRIC_BUILD_INFO, "weft_build_info", "gauge", \
	  "Always 1. The label gives the agent's version.", { "version" }) \
	X(METRIC_READY, "weft_ready", "gauge", \
	  "1 if this node can attach a new pod now, otherwise 0.") \
	X(METRIC_LOG_LINES, "weft_log_lines_total", "counter", \
	  "Lines that the agent has logged, by level.", { "level" }) \
	X(METRIC_CPU_SECONDS, "process_cpu_seconds_total", "counter", \
	  "User and system CPU time that the agent has used, in seconds.", .millionths = true) \
	X(METRIC_RESIDENT_MEMORY_BYTES, "process_resident_memory_bytes", "gauge", \
	  "The agent's resident memory, in bytes.") \
	X(METRIC_PEERS, "weft_peers", "gauge", \
	  "Number of other nodes in the cluster, by the state that 'weftctl peers' shows.", \
	  { "state" }) \
	X(METRIC_PEERS_LONGEST_DOWN_SECONDS, "weft_peers_longest_down_seconds", "gauge", \
	  "The longest current outage of any other node, in seconds, or 0 if none is down.") \
	X(METRIC_FAULT, "weft_fault", "gauge", \
	  "One series for each fault that 'weftctl status' lists. The value is the fault's " \
	  "position in that list, so 1 marks the most likely root cause.", \
	  { "code", "culprit", "effect" }) \
	X(METRIC_VERDICT, "weft_verdict", "gauge", \
	  "Overall health as reported by 'weftctl status': 0 if all is well, 1 if it is too " \
	  "early to tell, and 2 if something is broken.", { "code" }) \
	X(METRIC_PATHS, "weft_paths", "gauge", \
	  "Number of paths to other nodes, by probe result. In a cluster of more than 30 nodes, " \
	  "only a sample is probed.", { "state" }) \
	X(METRIC_PATH_RTT_SECONDS, "weft_path_rtt_seconds", "histogram", \
	  "Round-trip times to other nodes. Each scrape adds the latest measurement of each " \
	  "path.") \
	X(METRIC_PEER_PATH, "weft_peer_path", "gauge", \
	  "Always 1. The label gives the state of the path to the peer. Needs " \
	  "WEFT_PATH_METRICS=on.", { "peer", "state" }, .per_peer = true) \
	X(METRIC_PEER_RTT_SECONDS, "weft_peer_rtt_seconds", "gauge", \
	  "The latest round-trip time to the peer. Needs WEFT_PATH_METRICS=on.", { "peer" }, \
	  .millionths = true, .per_peer = true) \
	X(METRIC_PEER_LOSS_RATIO, "weft_peer_loss_ratio", "gauge", \
	  "The share of recent probes that did not reach the peer, from 0 to 1. Needs " \
	  "WEFT_PATH_METRICS=on.", { "peer" }, .millionths = true, .per_peer = true) \
	X(METRIC_KERNEL_WANTED, "weft_kernel_wanted", "gauge", \
	  "Number of routes and other kernel objects that the agent manages.") \
	X(METRIC_KERNEL_REFUSED, "weft_kernel_refused", "gauge", \
	  "Number of changes that the kernel rejected when the agent last checked its network " \
	  "configuration.") \
	X(METRIC_REPAIRS, "weft_repairs_total", "counter", \
	  "Kernel objects that the agent has restored after another program changed them.", \
	  { "object" }) \
	X(METRIC_RELAYED_BYTES, "weft_relayed_bytes_total", "counter", \
	  "Bytes that this node has relayed between other nodes.") \
	X(METRIC_RELAYED_PEERS, "weft_relayed_peers", "gauge", \
	  "Number of peers that this node reaches through a relay, because of a fault or " \
	  "because of NAT.", { "cause" }) \
	X(METRIC_DROPPED_PACKETS, "weft_dropped_packets_total", "counter", \
	  "Packets dropped by Weft's protective rules, for example for a spoofed source " \
	  "address. 'weftctl status -v' explains each reason that has occurred.", { "reason" }) \
	X(METRIC_TUNNEL_BYTES, "weft_tunnel_bytes_total", "counter", \
	  "Bytes sent and received through the VXLAN tunnel.", { "direction" }) \
	X(METRIC_EBPF_PACKETS, "weft_ebpf_packets_total", "counter", \
	  "Packets forwarded by the eBPF fast path.", { "direction" }) \
	X(METRIC_ENCRYPTION_PAIRS, "weft_encryption_pairs", "gauge", \
	  "Number of other nodes, by the encryption state of this node's traffic with them. " \
	  "'weftctl help peers' explains the states.", { "state" }) \
	X(METRIC_WIREGUARD_BYTES, "weft_wireguard_bytes_total", "counter", \
	  "Bytes sent and received through the WireGuard interface weft-wg.", { "direction" }) \
	X(METRIC_ADDRESSES, "weft_addresses", "gauge", \
	  "Number of pod addresses in this node's blocks. Quarantined addresses were released " \
	  "recently and cannot be reused yet.", { "state" }) \
	X(METRIC_ORPHANS, "weft_orphans", "gauge", \
	  "Number of pods that are still attached here but no longer exist in Kubernetes.") \
	X(METRIC_LEDGER_VERSION, "weft_ledger_version", "gauge", \
	  "The version of this node's copy of the ledger, or 0 if it has none yet.") \
	X(METRIC_LEADER, "weft_leader", "gauge", \
	  "Always 1. The label gives the leader's state as seen from this node.", { "state" }) \
	X(METRIC_BLOCKS, "weft_blocks", "gauge", \
	  "Number of 64-address blocks in the cluster's pod range, by state.", { "state" }) \
	X(METRIC_CNI_SECONDS, "weft_cni_seconds", "histogram", \
	  "The time that the agent takes to answer a CNI request.", { "command", "result" }) \
	X(METRIC_POLICIES, "weft_policies", "gauge", \
	  "Number of network policies that this node knows.") \
	X(METRIC_POLICY_PACKETS, "weft_policy_packets_total", "counter", \
	  "Packets allowed or refused by each network policy. A refused packet is counted for " \
	  "every policy that isolates the pod.", { "namespace", "policy", "verdict" }) \
	X(METRIC_WEAVE_CONNECTIONS, "weave_connections", "gauge", \
	  "Number of connections to other agents, by state.", { "state" }) \
	X(METRIC_CLIENT_HANDSHAKE, "weft_client_last_handshake_seconds", "gauge", \
	  "The Unix time of the last handshake with each WireGuard client of this node, or 0 if " \
	  "there has been none.", { "client" }) \
	X(METRIC_GATEWAY_UP, "weft_route_gateway_up", "gauge", \
	  "1 if the route's gateway is available, or 0 if it is down or has left the cluster.", \
	  { "prefix", "gateway" }) \
	X(METRIC_GROUP_LISTENERS, "weft_multicast_listeners", "gauge", \
	  "Number of pods across the cluster that have joined the multicast group.", \
	  { "scope", "group" }) \
	X(METRIC_WEAVE_IPS, "weave_ips", "gauge", \
	  "Number of addresses in use by pods on this node.", { "state" }) \
	X(METRIC_WEAVE_PENDING_ALLOCATES, "weave_ipam_pending_allocates", "gauge", \
	  "Number of new pods that are waiting for an address.") \
	X(METRIC_WEAVE_PENDING_CLAIMS, "weave_ipam_pending_claims", "gauge", \
	  "Number of new pods that are waiting for a specific address that they requested.") \
	X(METRIC_WEAVE_MAX_IPS, "weave_max_ips", "gauge", \
	  "Total number of addresses in the pod range.") \
	X(METRIC_WEAVE_UNREACHABLE_PERCENTAGE, "weave_ipam_unreachable_percentage", "gauge", \
	  "The percentage of the pod range owned by nodes that are down or have not been seen.", \
	  .millionths = true) \
	X(METRIC_PODS_ATTACHED, .key = "pods_attached") \
	X(METRIC_NFT_TABLE_READS, .key = "nft_table_reads") \
	X(METRIC_PODS_DETACHED, .key = "pods_detached") \
	X(METRIC_REQUESTS_REFUSED, .key = "requests_refused") \
	X(METRIC_MTU_CHANGES, .key = "mtu_changes") \
	X(METRIC_CONNS_OPENED, .key = "connections_opened") \
	X(METRIC_CONNS_CLOSED, "weave_connection_terminations_total", "counter", \
	  "Connections to other agents that have been closed.", .key = "connections_closed") \
	X(METRIC_CONNS_REFUSED, .key = "connections_refused") \
	X(METRIC_FOREIGN_CONNECTIONS, .key = "foreign_connections") \
	X(METRIC_WRONG_SECRETS, .key = "wrong_secrets") \
	X(METRIC_FALSE_HANDSHAKES, .key = "false_handshakes") \
	X(METRIC_FALSE_FRAMES, .key = "false_frames") \
	X(METRIC_WRONG_FRAME_LENGTHS, .key = "wrong_frame_lengths") \
	X(METRIC_MALFORMED_FRAMES, .key = "malformed_frames") \
	X(METRIC_TRUNCATED_CONNECTIONS, .key = "truncated_connections") \
	X(METRIC_SLOW_GREETINGS, .key = "slow_greetings") \
	X(METRIC_DISPLACED_CONNECTIONS, .key = "displaced_connections") \
	X(METRIC_CURVE_OPERATIONS_WASTED, .key = "curve_operations_wasted") \
	X(METRIC_SUSPICIONS_MADE, .key = "suspicions_made") \
	X(METRIC_SUSPICIONS_ANSWERED, .key = "suspicions_answered") \
	X(METRIC_SUSPICIONS_OVER_THE_RATE, .key = "suspicions_over_the_rate") \
	X(METRIC_MESSAGES_RECEIVED, .key = "messages_received") \
	X(METRIC_NEWS_SENT, .key = "news_sent") \
	X(METRIC_DISK_SYNCS, .key = "disk_syncs") \
	X(METRIC_RECORDS_VERIFIED, .key = "records_verified") \
	X(METRIC_FALSE_RECORDS, .key = "false_records") \
	X(METRIC_FALSE_LEDGER_COPIES, .key = "false_ledger_copies") \
	X(METRIC_LEDGER_ROWS_REFUSED, .key = "ledger_rows_refused") \
	X(METRIC_DUPLICATE_IDENTITIES, .key = "agents_with_this_identity_met")

#define METRIC_ID(id, ...) id,
enum metric_id { METRIC_LIST(METRIC_ID) METRIC_COUNT };
/* clang-format on */

extern const struct metric metric_table[METRIC_COUNT];

struct metric_sample {
	enum metric_id id;
	const char *labels[METRIC_LABELS_MAX]; /* label values; valid until the next core_step() */
	uint64_t value;
};

/* The samples for one request to /metrics, in any order. The caller starts with a zeroed struct,
 * and frees `items` afterwards. */
struct scrape {
	size_t n, cap;
	struct metric_sample *items;
};

void metrics_add_sample(struct scrape *scrape, struct metric_sample sample);
/* Shorthand for a sample with one label, or with none if `label` is NULL. */
void metrics_add(struct scrape *scrape, enum metric_id id, const char *label, uint64_t value);
