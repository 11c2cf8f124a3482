/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The nodes that the API server knows, sorted by name, each with a mark until the agent has been
 * told of it. A deleted node stays until the agent has been told of that.
 */
#include "wire/kube_api.h"

struct node {
	char *name; /* owned */
	char uid[KUBE_UID_MAX + 1];
	uint32_t address;     /* 0: none yet */
	uint8_t address6[16]; /* all zero: none */
	bool network_up;      /* the Node's condition; the agent does not get this */
	bool gone;
	bool untold;
};

struct nodes {
	struct node *items; /* owned */
	size_t n, cap;
	size_t n_untold, n_gone;
};

enum nodes_change { NODES_SAME, NODES_NEW, NODES_CHANGED, NODES_TOO_MANY };

void nodes_init(struct nodes *nodes);
void nodes_done(struct nodes *nodes);

/* SAME: nothing changed that matters to the agent. TOO_MANY: the node was not added. Nodes that do
 * not run Linux are ignored, as if they did not exist. */
enum nodes_change nodes_put(struct nodes *nodes, const struct kube_node *from);
/* False: no node of this name and uid is known. */
bool nodes_remove(struct nodes *nodes, const char *name, const char *uid);
/* NULL: not known, or gone. Valid until the next change. */
const struct node *nodes_find(const struct nodes *nodes, const char *name);
/* Without the deleted ones. */
size_t nodes_count(const struct nodes *nodes);

/* Returns at most `max` nodes from *at on, and moves *at behind them. `untold`: those that the
 * agent must be told of, including deleted ones; else all that exist. Valid until the next
 * change. */
size_t nodes_next(const struct nodes *nodes, bool untold, size_t *at, const struct node **ret,
		  size_t max);
/* The agent has been told of all nodes before `at`. Removes the deleted ones among them. */
void nodes_told(struct nodes *nodes, size_t at);
