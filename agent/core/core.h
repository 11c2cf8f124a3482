/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The only way into the core. Given the same seed, settings and events, a core takes the same
 * decisions: it has no clock, socket, file or log. The agent's loop (daemon/agent.c) drives one
 * core; the simulator drives many in one process.
 */
#include "core/api/event.h"
#include "core/api/metrics.h"

struct core;
struct ledger;

struct core *core_new(void);
void core_free(struct core *core);
/* Returns the i-th heap block that holds private keys for the life of the core, or NULL. */
void *core_key_block(struct core *core, size_t i);

/* Fold one event into the state. The result is valid until the next call; the caller carries it out
 * in order. */
const struct actions *core_step(struct core *core, const struct event *event);

/* When to come back with EVENT_TIME even if nothing happens. */
struct instant core_deadline(const struct core *core);

/* Would an ADD of a new pod succeed now? */
bool core_ready(const struct core *core);

/* Zero until this node has joined, or its new cluster is durable. */
const struct uuid *core_cluster(const struct core *core);
/* The pods' range. It is the cluster's once this node has a cluster, whatever --range says. */
struct prefix core_range(const struct core *core);
/* Does a node of this name seem to run, at another address than `except`? */
bool core_hears_name(const struct core *core, const char *name, const struct endpoint *except);

/* Adds the samples for /metrics. It needs no step, and changes nothing. */
void core_metrics(struct core *core, struct scrape *scrape);
/* The input of the checks whose result is EVENT_HOST. */
void core_host_view(const struct core *core, struct host_view *ret);

/* What clients, routes and multicast need of the kernel. Any step may change it. */
const struct want_access *core_access(const struct core *core);

/* What this node has recorded, until the next step. The version rises with each new edge. */
const struct recording *core_flows(struct core *core);
uint64_t core_flows_version(const struct core *core);

/* Until a new agent has learnt the names again, the last agent's table is better. */
bool core_names_are_relearnt(const struct core *core);
/* Lists the lines of the table of names, in no order. The version changes with them. */
void core_names(const struct core *core, const struct name_sink *sink);
uint64_t core_names_version(const struct core *core);

/* For the next EVENT_START. The caller saves it when convenient, or never. */
const struct peer_cache *core_peer_cache(const struct core *core);

/* The caller saves this ledger soon after each change, unless its version is 0. Right after the
 * next EVENT_START it passes each saved frame as EVENT_SNAPSHOT. */
const struct ledger *core_snapshot(const struct core *core);
