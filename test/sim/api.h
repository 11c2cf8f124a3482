/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Kubernetes, in a world whose climate is `shared`: the API server with its Nodes, the ledger
 * object and the Lease, and the twin of each node's weft-kube. A call acts when it arrives, also if
 * its sender has died since. No admission policy helps: safety must not need one.
 */
#include "core/api/event.h"
#include "core/ledger/ledger.h"
#include "world.h"

#define API_CLIENT   UINT32_MAX /* weft-kube at the local socket */

#define API_SERVICES ((struct prefix){ 0x0a600000, 12 }) /* 10.96.0.0 */

enum { RESTORE_MS = 120000 }; /* the nodes search so long for what the store has lost */

struct api_ledger {
	uint64_t revision; /* 0: it does not exist */
	struct ledger_head head;
	struct ledger value;
};

struct api_lease {
	uint64_t revision; /* 0: it does not exist */
	char holder[NAME_LEN_MAX + 1];
};

struct api_node {
	bool deleted;                /* its Node */
	bool cut;                    /* from the API server */
	bool barred;                 /* the policy weft-leaders refuses it */
	bool list_is_stuck;          /* its watch brings nothing */
	bool flaky;                  /* calls and answers come late, never or twice */
	bool fooled;                 /* every answer says that it has the Lease */
	char name[NAME_LEN_MAX + 1]; /* as listed; empty: it is not */
	uint32_t ip, n_replaced;
	uint32_t own_ip; /* the address that its kubelet has chosen; 0: the underlay's */
	uint32_t phase;  /* see api_is_ready() */
	uint64_t list;   /* that its agent holds */
	size_t n_findings;
	struct k8s_result findings[QUESTIONS_MAX];
};

struct api {
	bool away;
	int64_t restoring_until_ms;
	bool refuses_writes; /* of the ledger, as a dead admission webhook does */
	int64_t write_ms;    /* of the ledger */
	uint64_t revision, list;
	struct api_ledger ledger, ledger_backup;
	struct api_lease lease, lease_backup;
	uint64_t n_calls[CALL_WRITE_LEASE + 1];
	struct api_node *nodes; /* owned */
	size_t n_flights, cap_flights;
	struct api_flight **flights; /* owned; NULL: a free place */
};

struct api *api_new(const struct world *world);
void api_free(struct api *api);

void api_agent_started(struct world *world, const struct node *node);
/* weft-kube has news, and does not wait for its tick. */
/* Tells each agent the labels of the pods that run on its node now. */
void api_list_pods(struct world *world);
/* One pod in four is not ready. The verb makes it another quarter of the node's pods. */
bool api_is_ready(const struct world *world, const struct node *node, const char *container_id);
void api_change_readiness(struct world *world, struct node *node, const struct step *step);
void api_tell_once(struct world *world, const struct node *node, int64_t ms);
void api_call(struct world *world, const struct node *node, const struct store_call *call);
void api_answered(struct world *world, const struct node *node,
		  const Weft__Local__KubeAnswer *answer);
void api_task(struct world *world, const struct task *task);

void api_backup(struct world *world);
/* Ledger and Lease go back. Without a backup both are deleted. */
void api_restore(struct world *world);
void api_delete_ledger(struct world *world);

/* False if the node has been reinstalled so often that the leader would rightly refuse it, until
 * its old keys are reclaimed (protocol.md 3.3). Always true outside Kubernetes. */
bool api_admits_new_key(const struct world *world, const struct node *node);
