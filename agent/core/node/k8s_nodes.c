/* SPDX-License-Identifier: Apache-2.0 */
#include "core/node/k8s_nodes.h"

#include <stdlib.h>

#include "base/siphash.h"
#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/node/node.h"

void platform_init(struct platform *platform)
{
	*platform = (struct platform){ 0 };
}

static void list_done(struct platform_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		free(list->nodes[i].name);
	free(list->nodes);
	*list = (struct platform_list){ 0 };
}

void platform_done(struct platform *platform)
{
	list_done(&platform->whole);
	list_done(&platform->arriving);
	platform_init(platform);
}

/* The names come from a program of ours, so nobody chooses them to collide. */
static uint64_t key_of(const char *name)
{
	static const uint8_t no_secret[16];

	return siphash24(no_secret, name, strlen(name));
}

/* ---- the list of nodes */

static struct platform_place *find_place(const struct platform_list *list, uint64_t key)
{
	for (size_t i = 0; i < list->n; i++)
		if (list->nodes[i].key == key)
			return &list->nodes[i];
	return NULL;
}

static void take_out(struct platform_list *list, struct platform_place *place)
{
	free(place->name);
	*place = list->nodes[--list->n];
}

/* A list that replaces another one makes no node new. */
static struct instant listed_since(const struct core *core, uint64_t key)
{
	const struct platform_place *place = find_place(&core->platform.whole, key);

	return place ? place->since : core->out.now;
}

static void leave_out(struct core *core, struct platform_list *list)
{
	if (!list->overfull && !core->platform.whole.overfull)
		out_trace(&core->out, TRACE_WARN,
			  "the API server lists more than %d other nodes -> the rest is ignored",
			  PLATFORM_NODES_MAX);
	list->overfull = true;
}

static void set_addresses(struct platform_place *place, const struct platform_node *node)
{
	place->ip = node->ip;
	memcpy(place->ip6, node->ip6, sizeof(place->ip6));
}

static void add_place(struct core *core, struct platform_list *list,
		      const struct platform_node *node)
{
	uint64_t key = key_of(node->name);

	VEC_RESERVE(list->nodes, list->cap, list->n + 1);
	list->nodes[list->n] = (struct platform_place){
		.key = key,
		.name = xstrdup(node->name),
		.since = listed_since(core, key),
	};
	set_addresses(&list->nodes[list->n++], node);
}

static void put_node(struct core *core, struct platform_list *list,
		     const struct platform_node *node)
{
	struct platform_place *place = find_place(list, key_of(node->name));

	if (place && node->gone)
		take_out(list, place);
	else if (place)
		set_addresses(place, node);
	else if (!node->gone && list->n == PLATFORM_NODES_MAX)
		leave_out(core, list);
	else if (!node->gone)
		add_place(core, list, node);
}

static bool is_this_node(const struct core *core, const struct platform_node *node)
{
	return strcmp(node->name, core->settings.name) == 0;
}

/* This node is not one of the others. */
static void learn_self(struct core *core, struct platform_list *list,
		       const struct platform_node *node)
{
	list->has_self = !node->gone;
	if (!node->gone)
		memcpy(core->platform.own_ref, node->ref, sizeof(node->ref));
}

static void complete_list(struct core *core)
{
	struct platform *platform = &core->platform;
	bool first = platform->whole.number == 0;

	list_done(&platform->whole);
	platform->whole = platform->arriving;
	platform->arriving = (struct platform_list){ 0 };
	if (first)
		platform->asking_since = core->out.now;
	if (first)
		out_trace(&core->out, TRACE_INFO, "the API server lists %zu other node%s%s",
			  platform->whole.n, platform->whole.n == 1 ? "" : "s",
			  core_in_cluster(core) ? "" : " -> asking them for a cluster");
}

/* NULL: an earlier process of ours got the beginning of this list. */
static struct platform_list *list_of(struct platform *platform, const struct platform_news *news)
{
	if (news->list && news->first) {
		list_done(&platform->arriving);
		platform->arriving.number = news->list;
	}
	return news->list == 0                           ? NULL
	       : news->list == platform->arriving.number ? &platform->arriving
	       : news->list == platform->whole.number    ? &platform->whole
							 : NULL;
}

static void take_nodes(struct core *core, const struct platform_news *news)
{
	struct platform_list *list = list_of(&core->platform, news);

	for (size_t i = 0; list && i < news->n; i++) {
		if (is_this_node(core, &news->nodes[i]))
			learn_self(core, list, &news->nodes[i]);
		else
			put_node(core, list, &news->nodes[i]);
	}
	if (list == &core->platform.arriving && news->last)
		complete_list(core);
}

/* ---- what is told, and what is answered */

static void take_trouble(struct core *core, const char trouble[static TEXT_LEN_MAX + 1])
{
	char *before = core->platform.trouble;

	if (strcmp(before, trouble) == 0)
		return;
	if (trouble[0])
		out_trace(&core->out, TRACE_WARN, "weft-kube: %s", trouble);
	else
		out_event(&core->out, TRACE_INFO,
			  "weft-kube: the problem is over -> node updates continue");
	memcpy(before, trouble, TEXT_LEN_MAX + 1);
}

void platform_told(struct core *core, const struct request *request)
{
	const struct platform_news *news = request->platform;
	struct platform *platform = &core->platform;

	platform->told = true;
	platform->told_at = core->out.now;
	platform->unguarded = news->unguarded;
	take_trouble(core, news->trouble);
	take_nodes(core, news);
	core->platform.has_store |= news->takes_calls;
}

int64_t platform_silent_ms(const struct core *core)
{
	const struct platform *platform = &core->platform;

	return instant_diff_ms(core->out.now,
			       platform->told ? platform->told_at : core->started_at);
}

/* weft-kube may bring a finding for our last process. */
uint64_t platform_question_id(struct core *core)
{
	return (core->settings.nonce >> 1) + ++core->platform.n_questions;
}

const char *platform_node_ref(const struct core *core)
{
	return core->settings.node_ref[0] ? core->settings.node_ref : core->platform.own_ref;
}

const struct uuid *platform_cluster(const struct core *core)
{
	return core->platform.head.term ? &core->platform.head.cluster : NULL;
}

bool platform_is_another(const struct core *core)
{
	const struct uuid *named = platform_cluster(core);

	return core_in_cluster(core) && named && !uuid_eq(named, &core->cluster);
}

struct instant platform_patience(const struct core *core)
{
	return instant_add_ms(core->platform.asking_since, PLATFORM_WAIT_MS);
}

size_t platform_nodes(const struct core *core)
{
	return core->platform.whole.n;
}

/* Of our underlay's family, if the node has one. */
static struct ip address_of(const struct core *core, const struct platform_place *place)
{
	struct ip six = { .len = 16 };

	memcpy(six.b, place->ip6, sizeof(six.b));
	if (ip_is_host(&six) && (core->underlay_len == 16 || place->ip == 0))
		return six;
	return ip_from4_or_none(place->ip);
}

struct ip platform_node_ip(const struct core *core, size_t i)
{
	struct ip ip = address_of(core, &core->platform.whole.nodes[i]);

	return core->underlay.have && ip_eq(&ip, &core->underlay.ip) ? (struct ip){ 0 } : ip;
}

bool platform_lists(const struct core *core, const char *node)
{
	return find_place(&core->platform.whole, key_of(node)) != NULL;
}

struct ip platform_ip_of(const struct core *core, const char *node)
{
	const struct platform_place *place = find_place(&core->platform.whole, key_of(node));

	return place ? address_of(core, place) : (struct ip){ 0 };
}

/* 0 makes weft-kube send the list again: there is room now for nodes that were left out. */
uint64_t platform_list_held(const struct core *core)
{
	const struct platform_list *whole = &core->platform.whole;

	return whole->overfull && whole->n < PLATFORM_NODES_MAX ? 0 : whole->number;
}
