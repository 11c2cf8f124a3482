/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The namespaces, policies and pods in the API server of a world that has tenants, and how
 * weft-kube tells them. Each state since the last rest is kept, for these rules (check_flows.c):
 *
 *   P1  no kernel passes a flow that none of these states allows. A pod is judged by states that
 *       its node had heard at its ADD, or later ones
 *   P2  no kernel refuses a flow between pods from before the last rest that all of them allow,
 *       unless it had no chains to hold at its agent's start, or a pod's node has lost /run
 *   P3  at rest each kernel judges each flow as policies_judge() does on the true facts
 *
 * Policies, namespaces and pods' labels reach a node by ways of their own, so a state is any
 * combination of their values. Another node may also take an address for its former pod's.
 */
#include "core/event.h"
#include "core/policy.h"
#include "world.h"

enum {
	TENANT_SPACES = 2,
	TENANT_POLICIES = 5,
	TENANT_VALUES = 3, /* of a label: 1 to 3. In a selector 0 means any */
	TENANT_PORTS = 2,  /* likewise */
	TENANT_PODS_MAX = 64,
	TENANT_STATES_MAX = 64,
};

struct tenant_policy {
	bool exists;
	uint32_t subject; /* policy i is in namespace i % TENANT_SPACES */
	enum direction direction;
	bool own_namespace; /* else those of `team` */
	uint32_t team, app, port;
};

struct tenant_state {
	uint32_t teams[TENANT_SPACES];
	struct tenant_policy policies[TENANT_POLICIES];
};

struct tenant_pod {
	char name[16]; /* also its uid and its container's id */
	uint32_t node, ns, app;
	uint32_t apps; /* bits: its values since the last rest */
	uint32_t ip;   /* 0: it was never wired */
	size_t floor;  /* the oldest state that may judge it */
	bool rested, deleted;
};

struct tenants {
	size_t n_states, n_pods;
	struct tenant_state states[TENANT_STATES_MAX]; /* the last one holds now */
	struct tenant_pod pods[TENANT_PODS_MAX];
	uint64_t n_lists, n_changes, n_named;
	struct tenant_node {
		uint64_t list, n_changes; /* that its agent was told; list 0: none */
		bool half;                /* the list's second half is still to come */
		size_t telling, heard;    /* states */
	} nodes[WORLD_SMALL];
};

struct node;

/* Before any agent starts. The world frees it. */
struct tenants *tenants_begin(struct world *world);
/* The next state, for the caller to change; it is a copy of the last one. */
struct tenant_state *tenants_change(struct world *world);
struct tenant_pod *tenants_add_pod(struct world *world, uint32_t node, uint32_t ns, uint32_t app);
void tenants_relabel(struct world *world, struct tenant_pod *pod, uint32_t app);
void tenants_delete_pod(struct world *world, struct tenant_pod *pod);
/* Forgets all but the present. */
void tenants_rest(struct tenants *tenants);

/* The objects, as wire/objects decodes them. */
struct object tenants_namespace(const struct tenant_state *state, uint32_t i, struct arena *arena);
struct object tenants_policy(const struct tenant_state *state, uint32_t i, struct arena *arena);
struct object tenants_pod(const struct tenant_pod *pod, struct arena *arena);

/* From the twins, in a world with tenants. */
void tenants_tell(struct world *world, const struct node *node, struct arena *arena,
		  struct platform_news *news);
void tenants_name_pod(const struct tenants *tenants, struct pod_request *request);

/* check_flows.c */
void flows_check(struct world *world);         /* P1 and P2; a host end or a filter has changed */
void flows_check_at_rest(struct world *world); /* P3 */
