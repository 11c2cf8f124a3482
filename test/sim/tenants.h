/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The namespaces, policies and pods in the API server of a world that has tenants, and how
 * weft-kube tells them. check_flows.c holds each kernel to these rules, after each change:
 *
 *   P1  it passes a flow only if the newest facts that its node has been told allow that
 *   P2  it refuses a flow between pods from before the last rest only if these facts do
 *   P3  at rest it judges each flow as acl_evaluate() does on the true facts
 *
 * The newest facts are one state of policies, namespaces and own pods' labels, and each other pod
 * as on the last complete slice. They bind from the end of the step that brought them. For a held
 * pod, each fact may have any value that was the newest since its last agent's last step; a label
 * any since its pod's ADD or the last rest. Until weft-kube speaks, a new pod may be judged by any
 * state that its node was told since the last rest, as policy.log may have it.
 *
 * That is less than "one true state since the pods' ADD allows the flow", in the ways that
 * policy.md 5.1 lists with their reasons. P2 has one exception: other nodes may refuse the pods of
 * a node that has lost /run.
 */
#include "core/acl/acl.h"
#include "core/api/event.h"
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
	uint32_t ip;         /* 0: it was never wired */
	uint32_t told;       /* the last value of `app` that its node was told; 0: none */
	uint32_t former;     /* bits: those before it, since its ADD or the last rest */
	uint32_t seen_at;    /* bits: nodes whose agent has heard of it at its address */
	uint32_t current_at; /* bits: nodes whose agent has `told` */
	uint64_t states;     /* bits: those that may judge it */
	bool held;           /* it is older than its agent or the first policy, and not released */
	bool rested, deleted;
	bool run_lost; /* on its node, since the last rest */
};

struct tenants {
	size_t n_states, n_pods;
	struct tenant_state states[TENANT_STATES_MAX]; /* the last one holds now */
	struct tenant_pod pods[TENANT_PODS_MAX];
	uint64_t n_lists, n_changes, n_named;
	struct tenant_node {
		uint64_t list, n_changes; /* that its agent was told; list 0: none */
		bool half;                /* the list's second half is still to come */
		size_t telling;           /* a state */
		uint64_t latest;          /* its bit, once this agent has all of it; else 0 */
		uint64_t heard;           /* bits: all states that any agent here was told */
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

/* The objects, as wire/k8s/objects decodes them. */
struct object tenants_namespace(const struct tenant_state *state, uint32_t i, struct arena *arena);
struct object tenants_policy(const struct tenant_state *state, uint32_t i, struct arena *arena);
struct object tenants_pod(const struct tenant_pod *pod, struct arena *arena);

/* From the twins, in a world with tenants. */
void tenants_agent_started(struct tenants *tenants, const struct node *node);
void tenants_tell(struct world *world, const struct node *node, struct arena *arena,
		  struct k8s_news *news);
void tenants_name_pod(const struct tenants *tenants, struct pod_request *request);

/* check_flows.c */
void flows_check(struct world *world);         /* P1 and P2; a host veth or a filter has changed */
void flows_check_at_rest(struct world *world); /* P3 */
/* The agent has carried out a whole step, so its kernel must follow all that it has heard. */
void flows_check_step(struct world *world, const struct node *node);
