/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Every kind of access entry in random worlds, and the routes to Kubernetes Nodes. access.c plays
 * the operator and the pods. check_access.c compares what each agent asks of its kernel with the
 * promises in docs/guides, which rights.h has as a model:
 *
 *   A1  no pod has the address of a client
 *   A2  a client stays connected until it is removed, even while its node's agent restarts
 *   A3  a node uses the first gateway or front node that responds, and leaves a silent one in 5 s
 *   A4  after a healing, each kernel has exactly the clients, users, targets, listeners and routes
 *       to Nodes that follow from the ledger and the running pods
 *   A5  at each step, an agent opens only what its own copy of the ledger lists, only through the
 *       nodes that the entry names, and only to addresses whose pods have had the right. It knows
 *       what the internet is, and routes no address to two Nodes. It offers nothing to a network
 *       that its root has refused.
 */
#include "node.h"
#include "plan.h"

enum { ACCESS_GROUPS = 3 };
#define ACCESS_FIRST_GROUP 0xef010100U /* 239.1.1.0 */

/* Verbs of a plan. The step's value chooses the name, prefix or group, and the scopes. Each of the
 * toggles undoes what it finds already done. */
void access_toggle_client(struct world *world, struct node *node, const struct step *step);
void access_toggle_route(struct world *world, struct node *node, const struct step *step);
void access_toggle_host(struct world *world, struct node *node, const struct step *step);
void access_toggle_exit(struct world *world, struct node *node, const struct step *step);
void access_toggle_ports(struct world *world, struct node *node, const struct step *step);
void access_toggle_multicast(struct world *world, struct node *node, const struct step *step);
void access_toggle_group(struct world *world, struct node *node, const struct step *step);
void access_request_client_address(struct world *world, struct node *node, const struct step *step);
void access_change_node_address(struct world *world, struct node *node, const struct step *step);

/* The values of that last verb. */
enum node_address {
	ADDRESS_OF_UNDERLAY,
	ADDRESS_UNIQUE,
	ADDRESS_POPULAR, /* the same for all nodes */
	ADDRESS_OF_FIRST_NODE,
	ADDRESS_IN_ROUTE, /* the one of value 0 */
	ADDRESS_IN_HOME_LAN,
	ADDRESS_BESIDE_FIRST_NODE, /* in its /16 */
	ADDRESS_PUBLIC,
	ADDRESS_OF_POD,
	ADDRESS_OF_SERVICE,
	ADDRESS_COUNT
};

/* What the running agent asks of its kernel. */
const struct want_access *access_want(const struct node *node);

/* Each second, after reach_poll(): plays the daemon's timers, and checks A1 and A3. */
void access_poll(struct world *world);
/* The operator removes all entries, and no kernel may keep any. */
void access_remove_all(struct world *world);

/* ---- check_access.c */

void access_check_step(struct world *world, struct node *node); /* A2 and A5 */
void access_check_node(struct world *world, struct node *node); /* A1 and A3 */
void access_expect_settled(struct world *world);                /* A4 */

/* ---- check_internet.c and check_nodes.c: each returns what is wrong with the node, or NULL */

const char *access_judge_internet(const struct node *node, const struct ledger_config *config);
const char *access_judge_node_addresses(const struct world *world, const struct node *node,
					const struct ledger_config *config);
/* Only for a calm world. */
const char *access_judge_node_routes(struct world *world, const struct node *node,
				     const struct ledger_config *config);
