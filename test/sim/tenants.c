/* SPDX-License-Identifier: Apache-2.0 */
#include "tenants.h"

#include <stdio.h>

#include "api.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "node.h"
#include "wire/k8s/objects.h"

enum { TELL_MS = 200 }; /* from the API server to an agent, at most */

struct tenants *tenants_begin(struct world *world)
{
	assert(world->n_nodes <= WORLD_SMALL);
	world->climate.shared = true;
	world->tenants = xcalloc(1, sizeof(*world->tenants));
	world->tenants->n_states = 1;
	for (uint32_t i = 0; i < WORLD_SMALL; i++)
		world->tenants->nodes[i].heard = 1;
	for (uint32_t i = 0; i < TENANT_SPACES; i++)
		world->tenants->states[0].teams[i] = 1 + i;
	return world->tenants;
}

static void tell_soon(struct world *world, const struct node *node)
{
	api_tell_once(world, node, 1 + (int64_t)world_choose(world, RNG_API, TELL_MS));
}

static void note_change(struct world *world)
{
	world->tenants->n_changes++;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		tell_soon(world, &world->nodes[i]);
}

struct tenant_state *tenants_change(struct world *world)
{
	struct tenants *tenants = world->tenants;
	struct tenant_state *state = &tenants->states[tenants->n_states++];

	assert(tenants->n_states <= TENANT_STATES_MAX);
	*state = state[-1];
	note_change(world);
	return state;
}

struct tenant_pod *tenants_add_pod(struct world *world, uint32_t node, uint32_t ns, uint32_t app)
{
	struct tenants *tenants = world->tenants;
	struct tenant_pod *pod = &tenants->pods[tenants->n_pods++];

	assert(tenants->n_pods <= TENANT_PODS_MAX);
	*pod = (struct tenant_pod){ .node = node, .ns = ns };
	snprintf(pod->name, sizeof(pod->name), "p%u", (unsigned)++tenants->n_named);
	tenants_relabel(world, pod, app);
	return pod;
}

void tenants_relabel(struct world *world, struct tenant_pod *pod, uint32_t app)
{
	world_say(world, pod->node, "pod ns%u/%s has app=%u", pod->ns, pod->name, app);
	pod->app = app;
	note_change(world);
}

void tenants_delete_pod(struct world *world, struct tenant_pod *pod)
{
	world_say(world, pod->node, "pod ns%u/%s is deleted", pod->ns, pod->name);
	pod->deleted = true;
	note_change(world);
}

void tenants_rest(struct tenants *tenants)
{
	bool has_policies = false;
	size_t n = 0;

	tenants->states[0] = tenants->states[tenants->n_states - 1];
	for (size_t i = 0; i < TENANT_POLICIES; i++)
		has_policies |= tenants->states[0].policies[i].exists;
	tenants->n_states = 1;
	for (size_t i = 0; i < WORLD_SMALL; i++) {
		tenants->nodes[i].telling = 0;
		tenants->nodes[i].latest = tenants->nodes[i].heard = 1;
	}
	for (size_t i = 0; i < tenants->n_pods; i++) {
		struct tenant_pod pod = tenants->pods[i];

		/* Without a policy nobody asks for slices, so a node's last one may be old. */
		if (has_policies)
			pod.former = 0;
		pod.states = 1;
		pod.rested = true;
		pod.run_lost = false;
		if (!pod.deleted)
			tenants->pods[n++] = pod;
	}
	tenants->n_pods = n;
}

/* ---- as objects */

static struct object decode_quoted(char *json, struct arena *arena)
{
	struct object object;
	struct err err;

	for (char *at = json; *at; at++)
		*at = *at == '\'' ? '"' : *at;
	if (!objects_decode(bytes_of(json), false, arena, &object, &err) || object.trouble[0])
		abort();
	return object;
}

static const char *labels_text(const char *key, uint32_t value, struct arena *arena)
{
	return value ? arena_printf(arena, "{'%s':'%u'}", key, value) : "{}";
}

struct object tenants_namespace(const struct tenant_state *state, uint32_t i, struct arena *arena)
{
	return decode_quoted(
		arena_printf(arena, "{'kind':'Namespace','metadata':{'name':'ns%u','labels':%s}}",
			     i, labels_text("team", state->teams[i], arena)),
		arena);
}

struct object tenants_policy(const struct tenant_state *state, uint32_t i, struct arena *arena)
{
	const struct tenant_policy *it = &state->policies[i];
	const char *spaces = arena_printf(arena, ",'namespaceSelector':{'matchLabels':%s}",
					  labels_text("team", it->team, arena));
	struct object object = decode_quoted(
		arena_printf(
			arena,
			"{'kind':'NetworkPolicy','metadata':{'namespace':'ns%u','name':'np%u'},"
			"'spec':{'podSelector':{'matchLabels':%s},'policyTypes':%s:"
			"[{'podSelector':{'matchLabels':%s}%s}],'ports':[%s]}]}}",
			i % TENANT_SPACES, i, labels_text("app", it->subject, arena),
			it->direction == INGRESS ? "['Ingress'],'ingress':[{'from'"
						 : "['Egress'],'egress':[{'to'",
			labels_text("app", it->app, arena), it->own_namespace ? "" : spaces,
			it->port ? arena_printf(arena, "{'port':%u}", it->port) : ""),
		arena);

	object.gone = !it->exists;
	return object;
}

struct object tenants_pod(const struct tenant_pod *pod, struct arena *arena)
{
	struct object object = decode_quoted(
		arena_printf(arena,
			     "{'kind':'Pod','metadata':{'namespace':'ns%u','name':'%s','uid':'%s',"
			     "'labels':%s}}",
			     pod->ns, pod->name, pod->name, labels_text("app", pod->app, arena)),
		arena);

	object.pod.ip = pod->ip;
	object.gone = pod->deleted;
	return object;
}

/* ---- weft-kube. After a start it tells lists in two halves; then changes. */

static struct object_list make_list(const struct tenants *tenants, const struct node *node,
				    enum object_type type, bool first, bool last,
				    struct arena *arena)
{
	const struct tenant_node *own = &tenants->nodes[node->index];
	const struct tenant_state *state = &tenants->states[own->telling];
	struct object *objects = arena_array(arena, TENANT_PODS_MAX, sizeof(*objects));
	struct object_list list = { type, own->list, first, last, 0, objects };
	size_t n = type == OBJECT_POD      ? tenants->n_pods
		   : type == OBJECT_POLICY ? TENANT_POLICIES
					   : TENANT_SPACES;

	for (uint32_t i = last ? (uint32_t)n / 2 : 0; i < (first ? n / 2 : n); i++) {
		if (type == OBJECT_NAMESPACE)
			objects[list.n++] = tenants_namespace(state, i, arena);
		else if (type == OBJECT_POLICY)
			objects[list.n++] = tenants_policy(state, i, arena);
		else if (tenants->pods[i].node == node->index)
			objects[list.n++] = tenants_pod(&tenants->pods[i], arena);
	}
	return list;
}

static void note_told(struct tenants *tenants, const struct node *node)
{
	struct tenant_node *own = &tenants->nodes[node->index];
	bool is_first = !enforce_has_work(&node->core->policy) &&
			slices_missing(&node->core->policy);

	own->latest = UINT64_C(1) << own->telling;
	own->heard |= own->latest;
	for (struct tenant_pod *pod = tenants->pods; pod < tenants->pods + tenants->n_pods; pod++) {
		if (pod->node != node->index)
			continue;
		pod->states |= own->latest;
		pod->held |= pod->ip && is_first;
		if (pod->deleted || pod->told == pod->app)
			continue;
		pod->former |= 1U << pod->told;
		pod->told = pod->app;
		pod->current_at = 0;
	}
}

void tenants_agent_started(struct tenants *tenants, const struct node *node)
{
	struct tenant_node *own = &tenants->nodes[node->index];

	*own = (struct tenant_node){ .heard = own->heard };
	for (struct tenant_pod *pod = tenants->pods; pod < tenants->pods + tenants->n_pods; pod++) {
		pod->held |= pod->node == node->index && pod->ip;
		pod->seen_at &= ~(1U << node->index);
		pod->current_at &= ~(1U << node->index);
	}
}

void tenants_tell(struct world *world, const struct node *node, struct arena *arena,
		  struct k8s_news *news)
{
	struct tenants *tenants = world->tenants;
	struct tenant_node *own = &tenants->nodes[node->index];
	struct object_list *lists = arena_array(arena, OBJECT_TYPES, sizeof(*lists));
	bool first = own->list == 0, last = own->half;

	if (!first && !last && own->n_changes == tenants->n_changes)
		return;
	if (!last) {
		own->telling = tenants->n_states - 1;
		own->n_changes = tenants->n_changes;
	}
	if (first)
		own->list = ++tenants->n_lists;
	else
		note_told(tenants, node);
	own->half = first;
	for (enum object_type type = 0; type < OBJECT_TYPES; type++)
		lists[type] = make_list(tenants, node, type, first, last, arena);
	/* Pods come and go between the halves, so theirs is all in the second one. */
	if (first || last) {
		lists[OBJECT_POD] = make_list(tenants, node, OBJECT_POD, false, false, arena);
		lists[OBJECT_POD].first = lists[OBJECT_POD].last = true;
		tell_soon(world, node);
	}
	news->lists = lists;
	news->n_lists = first ? OBJECT_POD : OBJECT_TYPES;
}

void tenants_name_pod(const struct tenants *tenants, struct pod_request *request)
{
	for (const struct tenant_pod *pod = tenants->pods; pod < tenants->pods + tenants->n_pods;
	     pod++)
		if (strcmp(pod->name, request->container_id) == 0) {
			snprintf(request->pod, sizeof(request->pod), "ns%u/%.15s", pod->ns,
				 pod->name);
			snprintf(request->uid, sizeof(request->uid), "%.15s", pod->name);
		}
}
