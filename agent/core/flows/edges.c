/* SPDX-License-Identifier: Apache-2.0 */
/* The size-limited table behind `weftctl flows`. An edge has "failed" if it was refused or got no
 * reply. A workload that creates too many edges evicts its own, not those of other workloads. */
#include "core/flows/flows.h"

#include <stdlib.h>

#include "base/xalloc.h"

/* ---- the table of workloads, each stored once and reference-counted by its edges */

struct held_workload {
	struct workload workload;
	uint32_t refs, n_owned, size;
	uint8_t data[];
};

static struct held_workload *held_of(struct workload *workload)
{
	return (struct held_workload *)workload;
}

static int compare_numbers(size_t a, size_t b)
{
	return (a > b) - (a < b);
}

/* Orders workloads for the sorted table. A node has several addresses, and a policy may allow one
 * but not another, so each address of a node counts as a separate workload. */
static int compare_workloads(const struct workload *a, const struct workload *b)
{
	int order = strcmp(a->name, b->name) ?: strcmp(a->scope, b->scope);

	order = order ?: compare_numbers(a->type, b->type);
	order = order ?: compare_numbers(a->ip.len, b->ip.len);
	order = order ?: compare_numbers(a->identity.len, b->identity.len);
	if (order == 0 && a->type == END_NODE)
		return memcmp(a->ip.b, b->ip.b, a->ip.len);
	if (order == 0 && a->identity.len > 0)
		return memcmp(a->identity.data, b->identity.data, a->identity.len);
	return order;
}

static size_t place_of_workload(const struct recording *all, const struct workload *like)
{
	return VEC_LOWER_BOUND(all->n_workloads, i, compare_workloads(all->workloads[i], like) < 0);
}

static struct workload *copy_workload(const struct workload *from)
{
	size_t scope_size = strlen(from->scope) + 1, name_size = strlen(from->name) + 1;
	size_t size = sizeof(struct held_workload) + scope_size + name_size + from->identity.len;
	struct held_workload *held = xcalloc(1, size);
	struct workload *copy = &held->workload;

	held->size = (uint32_t)size;
	*copy = *from;
	copy->scope = memcpy(held->data, from->scope, scope_size);
	copy->name = memcpy(held->data + scope_size, from->name, name_size);
	if (from->identity.len > 0)
		copy->identity.data = memcpy(held->data + scope_size + name_size,
					     from->identity.data, from->identity.len);
	return copy;
}

static struct workload *hold(struct edges *edges, const struct workload *like)
{
	struct recording *all = &edges->recording;
	size_t at = place_of_workload(all, like);

	if (at == all->n_workloads || compare_workloads(all->workloads[at], like) != 0) {
		*VEC_INSERT(all->workloads, all->n_workloads, edges->cap_workloads, at) =
			copy_workload(like);
		edges->workload_bytes += held_of(all->workloads[at])->size;
	}
	all->workloads[at]->ip = like->ip;
	all->workloads[at]->underlay = like->underlay;
	held_of(all->workloads[at])->refs++;
	return all->workloads[at];
}

static void release(struct edges *edges, struct workload *workload)
{
	struct recording *all = &edges->recording;
	size_t at = place_of_workload(all, workload);

	if (--held_of(workload)->refs > 0)
		return;
	VEC_REMOVE(all->workloads, all->n_workloads, at);
	edges->workload_bytes -= held_of(workload)->size;
	free(workload);
}

/* ---- evicting and merging edges to keep the table within its limits */

static bool is_inbound(const struct edge *edge)
{
	return edge->from->type != END_POD;
}

/* Returns the local workload against whose limits this edge counts: the source if that is a pod,
 * and otherwise the destination. */
static struct held_workload *owner_of(const struct edge *edge)
{
	return held_of(is_inbound(edge) ? edge->to : edge->from);
}

static bool have_same_owner(const struct edge *a, const struct edge *b)
{
	return owner_of(a) == owner_of(b) && is_inbound(a) == is_inbound(b);
}

static bool has_outside_end(const struct edge *edge)
{
	return edge->from->type == END_OUTSIDE || edge->to->type == END_OUTSIDE;
}

static void evict(struct edges *edges, struct edge *edge)
{
	struct recording *all = &edges->recording;
	size_t at = (size_t)(edge - all->edges);

	owner_of(edge)->n_owned--;
	release(edges, edge->from);
	release(edges, edge->to);
	free(edge->policy);
	VEC_REMOVE(all->edges, all->n_edges, at);
	all->missed++;
}

static void limit_failed(struct edges *edges, const struct edge *fresh)
{
	struct recording *all = &edges->recording;
	struct edge *oldest = NULL;
	size_t n = 0;

	for (size_t i = 0; owner_of(fresh)->n_owned >= EDGES_FAILED_MAX && i < all->n_edges; i++) {
		struct edge *edge = &all->edges[i];

		if (edge->state != EDGE_ANSWERED && have_same_owner(edge, fresh) &&
		    (n++ == 0 || edge->last_s < oldest->last_s))
			oldest = edge;
	}
	if (n >= EDGES_FAILED_MAX)
		evict(edges, oldest);
}

/* Ranks an edge for eviction; lower ranks go first. Workloads with more than EDGES_SHARE edges lose
 * theirs before any other workload does, so that a port scanner cannot displace everybody's
 * history. Within each group, failed edges go before answered ones. */
static int rank_of(const struct edge *edge)
{
	return 2 * (owner_of(edge)->n_owned <= EDGES_SHARE) + (edge->state == EDGE_ANSWERED);
}

static bool goes_before(const struct edge *a, const struct edge *b)
{
	return rank_of(a) != rank_of(b) ? rank_of(a) < rank_of(b) : a->last_s < b->last_s;
}

static void limit_all(struct edges *edges)
{
	struct recording *all = &edges->recording;

	while (all->n_edges > EDGES_MAX || edges->workload_bytes > EDGES_WORKLOAD_BYTES_MAX) {
		struct edge *victim = all->edges;

		for (size_t i = 1; i < all->n_edges; i++)
			if (goes_before(&all->edges[i], victim))
				victim = &all->edges[i];
		evict(edges, victim);
	}
}

/* Whether the new edge's workload already has the maximum number of external addresses on this
 * port, so that further ones are merged into MANY_ADDRESSES. Only edges that got at least as far as
 * the new one count (refused, then unanswered, then answered), so that failed attempts cannot hide
 * the addresses of real connections. */
static bool has_many_addresses(const struct recording *all, const struct edge *fresh)
{
	size_t n = 0;

	for (size_t i = 0; has_outside_end(fresh) && i < all->n_edges; i++) {
		const struct edge *edge = &all->edges[i];

		n += edge->port == fresh->port && edge->protocol == fresh->protocol &&
		     edge->state >= fresh->state && has_outside_end(edge) &&
		     have_same_owner(edge, fresh);
	}
	return n >= EDGES_OUTSIDE_MAX;
}

static void generalise(struct edges *edges, struct workload **end)
{
	struct workload *many = hold(edges, &(struct workload){ END_OUTSIDE, "", MANY_ADDRESSES,
								.ip = (*end)->ip });

	release(edges, *end);
	*end = many;
}

/* ---- adding, updating and exporting edges */

static int compare_edges(const struct edge *a, const struct edge *b)
{
	int order = compare_workloads(a->from, b->from) ?: compare_workloads(a->to, b->to);

	order = order ?: compare_numbers(a->protocol, b->protocol);
	order = order ?: compare_numbers(a->port, b->port);
	return order ?: compare_numbers(a->state == EDGE_REFUSED, b->state == EDGE_REFUSED);
}

static struct edge *find_edge(const struct recording *all, const struct edge *like)
{
	return VEC_FIND(all->edges, all->n_edges, i, compare_edges(&all->edges[i], like));
}

static void insert(struct edges *edges, struct edge fresh)
{
	struct recording *all = &edges->recording;
	size_t at;

	if (fresh.state != EDGE_ANSWERED)
		limit_failed(edges, &fresh);
	at = VEC_LOWER_BOUND(all->n_edges, i, compare_edges(&all->edges[i], &fresh) < 0);
	*VEC_INSERT(all->edges, all->n_edges, edges->cap_edges, at) = fresh;
	owner_of(&fresh)->n_owned++;
	edges->version++;
	limit_all(edges);
}

void edges_put(struct edges *edges, const struct edge *edge)
{
	struct edge fresh = *edge, *old;

	fresh.from = hold(edges, edge->from);
	fresh.to = hold(edges, edge->to);
	fresh.policy = xmemdup(edge->policy, strlen(edge->policy) + 1);
	if (!find_edge(&edges->recording, &fresh) && has_many_addresses(&edges->recording, &fresh))
		generalise(edges, is_inbound(&fresh) ? &fresh.from : &fresh.to);
	old = find_edge(&edges->recording, &fresh);
	if (!old) {
		insert(edges, fresh);
		return;
	}
	if (fresh.state > old->state) {
		old->state = fresh.state;
		edges->version++;
	}
	free(old->policy);
	old->policy = fresh.policy;
	old->last_s = fresh.last_s;
	release(edges, fresh.from);
	release(edges, fresh.to);
}

const struct recording *edges_export(struct edges *edges)
{
	for (uint32_t i = 0; i < edges->recording.n_workloads; i++)
		edges->recording.workloads[i]->number = i;
	return &edges->recording;
}

void edges_done(struct edges *edges)
{
	struct recording *all = &edges->recording;

	for (size_t i = 0; i < all->n_edges; i++)
		free(all->edges[i].policy);
	for (size_t i = 0; i < all->n_workloads; i++)
		free(all->workloads[i]);
	free(all->edges);
	free(all->workloads);
	*edges = (struct edges){ 0 };
}
