/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The recorded flows of the whole cluster, for `weftctl flows`, `policy learn` and `policy try`.
 *
 * A party is either end of a flow: a workload, a node or an external address.
 */
#include "cli/cli.h"
#include "core/flows/flows.h"

struct flow_party {
	const struct workload *workload;
	const char *title; /* the display name: "shop/web", "node n1" or an address */
	const struct held_identity *identity; /* the pod's identity; NULL for other parties */
	const struct labels *labels;          /* the pod's labels; NULL for other parties */
};

struct flow_row {
	const struct flow_party *from, *to;
	struct edge edge;
};

/* The flows of all nodes. The list points into call->arena, and is freed by flows_fetch_done(). */
struct flow_list {
	size_t n, cap;
	struct flow_row *rows; /* the flows, sorted by source, destination and port */
	/* A private instance of the agent's policy engine, which stores the parties' identities. It
	 * has no policies until `policy try` loads some to evaluate the flows against. */
	struct policies *policies;
	struct prefix range;
	struct prefix48 prefix6;
	size_t n_nodes, n_silent;
	char **silent;       /* the names of the nodes that did not send us their flows */
	const char *trouble; /* why one of the nodes is not recording, or NULL if all are */
	uint64_t missed;
	uint32_t watched_s; /* the shortest recording time of any node */
};

/* ---- flows_fetch.c: collecting the flows from all nodes */

/* Downloads the recorded flows from all nodes. Exits if flow recording is off. */
struct flow_list flows_fetch(const struct call *call);
void flows_fetch_done(struct flow_list *list);
/* Merges rows that differ only in which replica, node or IP family was involved. */
void flows_fetch_merge(struct flow_list *list);

/* ---- flows.c: filtering and printing flows */

/* Returns true if `scope` is the name of the party's namespace, of a container network that it is
 * on, or of the Docker Compose project to which such a network belongs. */
bool flows_is_in_scope(const struct flow_party *party, const char *scope);
bool flows_is_network_of(const struct label *label, const char *scope);
/* Describes whether the flow was allowed or refused, for example "refused by shop/db". */
const char *flows_format_verdict(struct arena *arena, const struct edge *edge);
/* Describes how long the nodes have been recording, and any gaps in the recording. */
const char *flows_format_coverage(struct arena *arena, const struct flow_list *list);
/* Prints the flows as a table or as JSON, and says how complete the recording is. */
void flows_print(const struct call *call, const struct flow_list *list);
