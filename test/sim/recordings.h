/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftctl flows` in random worlds: the connections that pods open, the twin of daemon/flows.c, and
 * the promises of docs/guides/flows.md. Each connection has a port of its own, which identifies it
 * in the answer to a query.
 *
 *   F1  a query shows only connections that were opened since recording was last turned on
 *   F2  after a healing it shows, once and with the right workloads, each connection that was
 *       opened after that healing or an earlier one, despite all restarts and reboots in between
 */
#include "node.h"
#include "plan.h"

#define RECORDINGS_CLIENT (UINT32_MAX - 2) /* `weftctl flows` at the local socket */

/* Verbs of a plan. With the second, a pod connects to the step's other node, which is queried. */
void recordings_toggle(struct world *world, struct node *node, const struct step *step);
void recordings_connect(struct world *world, struct node *node, const struct step *step);

/* After each step of a core: saves its recording, or passes it the one that was saved. */
void recordings_follow(struct world *world, struct node *node);
void recordings_answered(struct world *world, const struct answer *answer);

/* A disk was put back, or the ledger may have forked. Either may take a recording with it. */
void recordings_excuse_loss(struct world *world);
/* A pod on each node opens a connection. Then a query must satisfy F2. */
void recordings_expect_complete(struct world *world);
