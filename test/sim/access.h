/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * WireGuard clients, routes to a LAN and multicast in random worlds. access.c plays the operator
 * and the pods. check_access.c compares what each agent asks of its kernel with the promises in
 * docs/guides:
 *
 *   A1  no pod has the address of a client
 *   A2  a client stays connected until it is removed, even while its node's agent restarts
 *   A3  a node uses the first gateway that responds, and leaves a silent one within 5 s
 *   A4  after a healing, each kernel has exactly the clients, routes, users of routes and listeners
 *       that follow from the ledger and the running pods
 */
#include "node.h"
#include "plan.h"

enum { ACCESS_GROUPS = 3 };
#define ACCESS_FIRST_GROUP 0xef010100U /* 239.1.1.0 */

/* Verbs of a plan. The step's value chooses the name, prefix or group, and the scopes. Each of the
 * first four undoes what it finds already done. */
void access_toggle_client(struct world *world, struct node *node, const struct step *step);
void access_toggle_route(struct world *world, struct node *node, const struct step *step);
void access_toggle_multicast(struct world *world, struct node *node, const struct step *step);
void access_toggle_group(struct world *world, struct node *node, const struct step *step);
void access_request_client_address(struct world *world, struct node *node, const struct step *step);

/* Each second, after reach_poll(): sends the IGMP queries that are due, and checks A1 and A3. */
void access_poll(struct world *world);
/* The operator removes all entries, and no kernel may keep any. */
void access_remove_all(struct world *world);

/* ---- check_access.c */

void access_check_step(struct world *world, struct node *node); /* A2 */
void access_check_node(struct world *world, struct node *node); /* A1 and A3 */
void access_expect_settled(struct world *world);                /* A4 */
