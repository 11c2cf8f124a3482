/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One host's kernel as far as an agent can tell: the pods' host veths, and what the last pass of
 * want against have left behind. Survives the agent, not the host.
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "sieve.h"
#include "lib/want_lists.h"
#include "world.h"

enum { KERNEL_CLIENTS_MAX = 3 };

struct kernel_end {
	struct host_veth seen; /* as a dump shows it */
	bool unreachable;      /* made, but its alias was not set any more */
	bool isolated;
	bool lost; /* the checker has allowed that */
	bool is_client;
	bool is_adopted; /* its record was lost with /run, and so were its name and labels */
	bool is_listed;  /* the API server has told the agent its labels */
	uint32_t groups; /* bits: the multicast groups that the pod has joined (access.h) */
};

struct kernel_op { /* a wiring or unwiring that the agent waits for */
	uint32_t id;
	uint32_t job;
	bool detach, done, isolated;
	int error;
	const char *text;
	struct attach_pod wire; /* of an unwiring: host_if alone */
};

struct dataplane {
	size_t n_ends, cap_ends;
	struct kernel_end *ends; /* owned */
	size_t n_ops, cap_ops;
	struct kernel_op *ops; /* owned */
	uint32_t next_op;
	size_t n_isolated; /* pods */
	struct sieve sieve;
	size_t n_clients;
	struct wg_pk clients[KERNEL_CLIENTS_MAX]; /* those that are connected */
	uint64_t shadowed; /* the sum of the Nodes' addresses that the agent was told of */
	bool pass_wanted, want_waits;
	bool agent_is_loading; /* weftd changes no route until it has read all of its files */
	bool has_want;         /* of the running process */
	struct forward want;   /* the last; its ways are the core's */

	/* as the passes so far have made it */
	uint32_t overlay_ip;
	size_t n_fdb, n_neigh, n_routes, n_members;
	struct want_fdb *fdb;        /* owned */
	struct want_neigh *neigh;    /* owned */
	struct want_route *routes;   /* owned */
	uint32_t *members;           /* owned */
	bool want_moved, want_whole; /* for the checker: told since it looked; it had a ledger */
};

struct node;

void kernel_done(struct dataplane *kernel);
void kernel_task(struct world *world, const struct task *task);
void kernel_wire(struct world *world, struct node *node, const struct attach_pod *wire);
void kernel_unwire(struct world *world, struct node *node, uint32_t job, const char *host_if);
void kernel_filter(struct world *world, struct node *node, const struct filter *filter);
void kernel_forward(struct world *world, struct node *node, const struct forward *forward);
void kernel_agent_loaded(struct world *world, struct node *node);
/* What a pass does with the last want, whose ways are this list. */
void kernel_install(struct world *world, struct node *node, const struct want_peers *list);
/* A pass of its own accord, every minute. */
void kernel_pass_later(struct world *world, struct node *node, int64_t delay_ms);
void kernel_process_died(struct world *world, struct node *node);
void kernel_host_died(struct node *node);
void kernel_run_lost(struct node *node);
/* Whether the pod's agent can know its labels. */
bool kernel_has_labels(const struct world *world, const struct kernel_end *end);
struct kernel_end *kernel_find(struct node *node, const char *container_id, const char *ifname);
/* A host veth, if there is one, is removed by another than the agent. */
void kernel_end_goes(struct world *world, struct node *node, const char *container_id,
		     const char *ifname, const char *why);
/* The host veths as a dump shows them; they are the caller's to free. */
struct host_veths kernel_dump(const struct node *node);
/* A packet to this pod address goes through the tunnel to that underlay address. */
bool kernel_leads_to(const struct dataplane *kernel, uint32_t ip, uint32_t underlay);
const struct mac *kernel_neighbour(const struct dataplane *kernel, uint32_t via); /* NULL: none */
