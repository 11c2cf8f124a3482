/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The interface of the core. The core works in steps: each step takes one event, and returns a list
 * of actions for the caller to carry out.
 *
 * The core has no clock, socket, file or log, so the same seed, settings and events always lead to
 * the same decisions. The agent's event loop (daemon/agent.c) drives one core; the simulator drives
 * many in one process.
 */
#include "core/api/event.h"
#include "core/api/metrics.h"

struct core;
struct ledger;

/* The codec is no setting, because the saved ledger is read before the settings arrive. */
struct core *core_new(const struct rows_codec *codec);
void core_free(struct core *core);
/* Returns the i-th heap block that holds private keys, or NULL after the last one. The daemon locks
 * these blocks in memory to keep the keys out of swap. */
void *core_key_block(struct core *core, size_t i);

/* Applies one event to the core's state. The caller must carry out the returned actions in order.
 * They are valid until the next call. */
const struct actions *core_step(struct core *core, const struct event *event);

/* Returns the time at which the caller must send EVENT_TIME if nothing else has happened. */
struct instant core_deadline(const struct core *core);

/* Returns true if a CNI ADD request for a new pod would succeed now. */
bool core_ready(const struct core *core);

/* Returns the cluster's UUID. It is zero until this node has joined a cluster, or has created one
 * and stored its first ledger. */
const struct uuid *core_cluster(const struct core *core);
/* Returns the pod address range. Once this node is in a cluster, the cluster's range overrides
 * --range. */
struct prefix core_range(const struct core *core);
/* Returns true if a member with this name appears to be running at an address other than `except`.
 * A machine that tries to join from `except` is then told that its name is in use. */
bool core_hears_name(const struct core *core, const char *name, const struct endpoint *except);
/* Whether the ledger or a member's own record gives this as the address of a member. */
bool core_has_member_at(const struct core *core, struct ip ip);

/* The daemon periodically checks the host's configuration for causes of network faults. This
 * collects the input for those checks: the pod range, the local pods' addresses, and the peers that
 * we have trouble reaching. The findings come back as EVENT_HOST. */
void core_host_view(const struct core *core, struct host_view *ret);

/* core_flows() returns the traffic that this node has recorded for `weftctl flows`, valid until the
 * next step. core_flows_version() increases with each new combination of source, destination and
 * port, which tells the daemon to save the recording soon. */
const struct recording *core_flows(struct core *core);
uint64_t core_flows_version(const struct core *core);

/* The name table is the file from which the node's DNS server resolves container names. Returns
 * true once a restarted agent has learnt those names again. Until then, the table that the previous
 * process wrote is more complete and should be kept. */
bool core_names_are_relearnt(const struct core *core);
/* core_names() passes each line of the DNS server's name table to `sink`, in no particular order.
 * Whenever the lines change, so does core_names_versions(), which tells the daemon to rewrite the
 * file. */
void core_names(const struct core *core, const struct name_sink *sink);
struct names_versions {
	uint64_t own_pods, pods, pods_and_nodes;
	size_t n_nodes;
} core_names_versions(const struct core *core);

/* Returns the addresses of recently connected peers. The caller may save them and pass them to
 * EVENT_START after a restart, to help the agent find the cluster again. */
const struct peer_cache *core_peer_cache(const struct core *core);

/* Returns this node's copy of the ledger. The caller saves it to disk soon after each change,
 * unless its version is 0. After a restart, the caller passes the file back as a series of
 * EVENT_SNAPSHOT events, directly after EVENT_START. */
const struct ledger *core_snapshot(const struct core *core);
