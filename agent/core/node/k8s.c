/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the list of Kubernetes Nodes that weft-kube reports. The list mainly supplies addresses at
 * which to dial other agents. A node that has its blocks works without it, so an error here is only
 * a warning.
 *
 * weft-kube sends a numbered full listing, possibly in several parts, and then the changes to that
 * listing.
 */
#include "core/node/node.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"

static void list_done(struct k8s_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		free(list->nodes[i].name);
	free(list->nodes);
	*list = (struct k8s_list){ 0 };
}

void k8s_done(struct k8s *k8s)
{
	list_done(&k8s->whole);
	list_done(&k8s->arriving);
}

/* Hashes a Node's name for lookups. A secret hash key would guard against deliberate collisions,
 * but the names come from weft-kube, which we trust. */
static uint64_t key_of(const char *name)
{
	static const uint8_t no_secret[16];

	return siphash24(no_secret, name, strlen(name));
}

/* ---- the list of nodes */

static struct k8s_entry *find_listed(const struct k8s_list *list, uint64_t key)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->nodes[i].key == key)
			return &list->nodes[i];
	return NULL;
}

/* Adds a Node, or returns NULL if the list is full. A Node that was in the previous list keeps the
 * time at which it was first seen. */
static struct k8s_entry *add_listed(struct node_ctx *ctx, struct k8s_list *list, const char *name)
{
	const struct k8s_entry *known = find_listed(&ctx->k8s.whole, key_of(name));
	struct k8s_entry place = { key_of(name), .since = known ? known->since : ctx->out.now };

	if (list->n == K8S_NODES_MAX) {
		if (!list->overfull && !ctx->k8s.whole.overfull)
			out_log(&ctx->out, TRACE_WARN,
				"the API server lists more than %d "
				"other nodes -> the rest are ignored",
				K8S_NODES_MAX);
		list->overfull = true;
		return NULL;
	}
	place.name = xstrdup(name);
	*VEC_PUSH(list->nodes, list->n, list->cap) = place;
	return &list->nodes[list->n - 1];
}

static void put_node(struct node_ctx *ctx, struct k8s_list *list, const struct k8s_node *node)
{
	struct k8s_entry *place = find_listed(list, key_of(node->name));

	if (strcmp(node->name, ctx->settings.name) == 0) {
		list->has_self = !node->gone;
		if (!node->gone)
			memcpy(ctx->k8s.own_ref, node->ref, sizeof(node->ref));
		return;
	}
	if (!place && !node->gone)
		place = add_listed(ctx, list, node->name);
	if (place && node->gone) {
		free(place->name);
		*place = list->nodes[--list->n];
	} else if (place) {
		place->ip = node->ip;
		memcpy(place->ip6, node->ip6, sizeof(place->ip6));
	}
}

static void complete_list(struct node_ctx *ctx)
{
	struct k8s *k8s = &ctx->k8s;
	bool first = k8s->whole.number == 0;

	list_done(&k8s->whole);
	k8s->whole = k8s->arriving;
	k8s->arriving = (struct k8s_list){ 0 };
	if (first)
		k8s->asking_since = ctx->out.now;
	if (first)
		out_log(&ctx->out, TRACE_INFO, "the API server lists %zu other node%s%s",
			k8s->whole.n, k8s->whole.n == 1 ? "" : "s",
			node_in_cluster(ctx) ? "" : " -> asking them for a cluster");
}

/* Returns the list that this update belongs to. Returns NULL if the update has no nodes, or if its
 * list began before this process started. */
static struct k8s_list *list_of(struct k8s *k8s, const struct k8s_news *news)
{
	if (news->list && news->first) {
		list_done(&k8s->arriving);
		k8s->arriving.number = news->list;
	}
	return news->list == 0                      ? NULL
	       : news->list == k8s->arriving.number ? &k8s->arriving
	       : news->list == k8s->whole.number    ? &k8s->whole
						    : NULL;
}

/* ---- updates from weft-kube, and lookups */

static void update_error(struct node_ctx *ctx, const char trouble[static TEXT_LEN_MAX + 1])
{
	char *before = ctx->k8s.trouble;

	if (strcmp(before, trouble) == 0)
		return;
	if (trouble[0])
		out_log(&ctx->out, TRACE_WARN, "weft-kube: %s", trouble);
	else
		out_event(&ctx->out, TRACE_INFO,
			  "weft-kube: the problem is resolved -> node updates continue");
	memcpy(before, trouble, TEXT_LEN_MAX + 1);
}

bool k8s_may_lead(const struct node_ctx *ctx)
{
	switch (ctx->k8s.role) {
	case ROLE_UNKNOWN:
	case ROLE_ANY:
	case ROLE_CONTROL_PLANE:
		return true;
	case ROLE_WORKER:
		break;
	}
	return false;
}

bool k8s_has_control_plane(const struct node_ctx *ctx)
{
	switch (ctx->k8s.role) {
	case ROLE_UNKNOWN:
	case ROLE_ANY:
		return false;
	case ROLE_CONTROL_PLANE:
	case ROLE_WORKER:
		break;
	}
	return true;
}

void k8s_update(struct node_ctx *ctx, const struct request *request)
{
	const struct k8s_news *news = request->k8s;
	struct k8s *k8s = &ctx->k8s;
	struct k8s_list *list = list_of(k8s, news);

	k8s->told = true;
	k8s->told_at = ctx->out.now;
	if (news->role != ROLE_UNKNOWN)
		k8s->role = news->role;
	update_error(ctx, news->trouble);
	memcpy(k8s->ignored_annotation, news->ignored_annotation, sizeof(k8s->ignored_annotation));
	k8s->is_misconfigured = news->is_misconfigured;
	k8s->services = news->services;
	if (news->api_port)
		ctx->settings.api_port = news->api_port;
	if (news->host_ip.len)
		k8s->host_ip = news->host_ip;
	for (size_t i = 0; list && i < news->n; i++)
		put_node(ctx, list, &news->nodes[i]);
	if (list == &k8s->arriving && news->last)
		complete_list(ctx);
	if (news->takes_calls)
		ctx->k8s.has_store = true;
}

int64_t k8s_silent_ms(const struct node_ctx *ctx)
{
	const struct k8s *k8s = &ctx->k8s;

	return instant_diff_ms(ctx->out.now, k8s->told ? k8s->told_at : ctx->started_at);
}

/* Returns a new id for a query to the API server. weft-kube may still deliver answers that were
 * meant for the previous agent process. Ids start at a random value, so that we do not mistake
 * those for answers to our own queries. */
uint64_t k8s_question_id(struct node_ctx *ctx)
{
	return (ctx->settings.nonce >> 1) + ++ctx->k8s.n_questions;
}

const char *k8s_node_ref(const struct node_ctx *ctx)
{
	return ctx->k8s.own_ref;
}

const struct uuid *k8s_cluster(const struct node_ctx *ctx)
{
	return ctx->k8s.head.term ? &ctx->k8s.head.cluster : NULL;
}

bool k8s_is_another(const struct node_ctx *ctx)
{
	const struct uuid *named = k8s_cluster(ctx);

	/* etcd is configured, but our ledger has not been moved there yet. A different ledger in it
	 * then means only that the operator has chosen another cluster's etcd. The move will be
	 * refused, so do not report a conflict, which would stop new pods on this node. */
	if (ctx->settings.etcd && !ctx->view.config.shared)
		return false;
	return node_in_cluster(ctx) && named && !uuid_eq(named, &ctx->cluster);
}

const char *k8s_ledger_name(const struct node_ctx *ctx)
{
	return ctx->settings.etcd ? "the ledger in etcd" : "the ConfigMap weft-ledger";
}

struct instant k8s_wait_until(const struct node_ctx *ctx)
{
	return instant_add_ms(ctx->k8s.asking_since, K8S_WAIT_MS);
}

size_t k8s_nodes(const struct node_ctx *ctx)
{
	return ctx->k8s.whole.n;
}

/* Prefers the node's address of the same family as our underlay. */
static struct ip address_of(const struct node_ctx *ctx, const struct k8s_entry *place)
{
	struct ip six = { .len = 16 };

	memcpy(six.b, place->ip6, sizeof(six.b));
	if (ip_is_host(&six) && (ctx->underlay_len == 16 || place->ip == 0))
		return six;
	return ip_from4_or_none(place->ip);
}

struct ip k8s_node_ip(const struct node_ctx *ctx, size_t i)
{
	struct ip ip = address_of(ctx, &ctx->k8s.whole.nodes[i]);

	return ctx->underlay.have && ip_eq(&ip, &ctx->underlay.ip) ? (struct ip){ 0 } : ip;
}

bool k8s_lists(const struct node_ctx *ctx, const char *node)
{
	return find_listed(&ctx->k8s.whole, key_of(node)) != NULL;
}

bool k8s_lacks_member(const struct node_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_member(&ctx->view, uid);

	return row && row->node_ref[0] && !uid_eq(uid, &ctx->settings.uid) && k8s_list_held(ctx) &&
	       !k8s_lists(ctx, row->name);
}

struct ip k8s_ip_of(const struct node_ctx *ctx, const char *node)
{
	const struct k8s_entry *place = find_listed(&ctx->k8s.whole, key_of(node));

	return place ? address_of(ctx, place) : (struct ip){ 0 };
}

/* Returns the number of the listing that we hold. If we dropped Nodes because the list was full,
 * and there is room again, it returns 0. weft-kube then sends a full listing, which restores
 * them. */
uint64_t k8s_list_held(const struct node_ctx *ctx)
{
	const struct k8s_list *whole = &ctx->k8s.whole;

	return whole->overfull && whole->n < K8S_NODES_MAX ? 0 : whole->number;
}
