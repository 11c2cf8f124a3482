/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the targets of each published port. A front node needs those of the whole cluster, to send
 * visitors there. Every node needs its own, to admit those visitors. */
#include "core/access/private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/text.h"
#include "core/api/mutants.h"
#include "core/api/query_result.h"

/* ---- which pods are targets */

static bool has_labels(const struct held_identity *identity, const char *selector)
{
	char term[NAME_LEN_MAX + 1];

	while (access_next_scope(&selector, term)) {
		char *value = term + strcspn(term, "=");
		const char *found;

		if (*value)
			*value++ = '\0';
		found = identity_label(identity, term);
		if (!found || strcmp(found, value) != 0)
			return false;
	}
	return true;
}

static bool has_name(const struct held_identity *identity, const struct access_entry *entry)
{
	char label[sizeof(LABEL_NAME) + NAME_LEN_MAX] = LABEL_NAME;

	memcpy(label + strlen(LABEL_NAME), entry->ports.target, sizeof(entry->ports.target));
	return identity_label(identity, label);
}

/* `bloom` is from bloom_of(), or 0. It rules out most pods without comparing their labels. */
static bool is_named(const struct access_entry *entry, const struct named_pod *pod, uint64_t bloom)
{
	const char *target = entry->ports.target;
	bool may_have_label = (bloom & ~pod->identity->bloom) == 0;

	if (strchr(target, '='))
		return may_have_label && has_labels(pod->identity, target);
	return strcmp(pod->name, target) == 0 || (may_have_label && has_name(pod->identity, entry));
}

/* A container is a target only at the interface from which it sends. */
static bool is_target(const struct access_entry *entry, const struct named_pod *pod, uint64_t bloom)
{
	return GUARD(target_has_labels, is_named(entry, pod, bloom)) &&
	       GUARD(target_sends_here, pod->address == pod->ip) &&
	       GUARD(target_in_scope, scope_has_container(entry->scopes, pod->identity));
}

/* The Bloom bits of a label that each target has, unless the pod itself is called so. */
static uint64_t bloom_of(const struct access_entry *entry)
{
	char term[sizeof(LABEL_NAME) + NAME_LEN_MAX] = LABEL_NAME, *value;
	const char *target = entry->ports.target;

	if (!strchr(target, '=')) {
		memcpy(term + strlen(LABEL_NAME), target, sizeof(entry->ports.target));
		return identity_label_bloom(term, "");
	}
	(void)access_next_scope(&target, term);
	value = term + strcspn(term, "=");
	if (*value)
		*value++ = '\0';
	return identity_label_bloom(term, value);
}

void ports_find_targets(const struct access_ctx *ctx, struct found_pods *ret)
{
	const struct ledger_config *config = &ctx->view->config;
	uint64_t blooms[ACCESS_ENTRIES_MAX];
	size_t places[ACCESS_ENTRIES_MAX], n = 0;

	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_PORTS) {
			blooms[n] = bloom_of(entry);
			places[n++] = (size_t)(entry - config->access);
		}
	for (struct named_pod pod = { 0 }; n > 0 && names_next_pod(ctx->policy, &pod);)
		for (size_t i = 0; i < n; i++) {
			const struct access_entry *entry = &config->access[places[i]];
			struct found_pods *found = &ret[places[i]];

			if (is_target(entry, &pod, blooms[i]))
				*VEC_PUSH(found->items, found->n, found->cap) = pod;
		}
}

static uint16_t find_public_port(const struct access_entry *entry, const struct flow *flow)
{
	for (size_t i = 0; i < entry->ports.n; i++) {
		struct port_range ports = entry->ports.ranges[i];
		uint16_t port = (uint16_t)(flow->port - ports.to + ports.first);

		if (port_range_has(ports, flow->protocol, port))
			return port;
	}
	return 0;
}

uint16_t ports_of_flow(const struct access_ctx *ctx, const struct flow *flow)
{
	struct ip to = flow_end_twin(ctx->policy, &flow->to, 4);
	struct named_pod pod = { ip_to4(&to) - 1 };

	if (!front_is_internet(ctx, &flow->from) ||
	    !prefix_has(ctx->settings->range, ip_to4(&to)) || !names_next_pod(ctx->policy, &pod) ||
	    pod.ip != ip_to4(&to))
		return 0;
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (entry->kind == ACCESS_PORTS && find_public_port(entry, flow) &&
		    is_target(entry, &pod, 0))
			return find_public_port(entry, flow);
	return 0;
}

/* A node that has not been probed yet is as good as any. */
static enum node_health health_of(const struct access_ctx *ctx, const struct uid *node)
{
	enum node_health health = routes_health_of(ctx, node);

	return health == NODE_HEALTH_UNTESTED ? NODE_HEALTH_ANSWERS : health;
}

bool ports_is_down(const struct access_ctx *ctx, const struct named_pod *pod)
{
	return health_of(ctx, pod->node) == NODE_HEALTH_DEAD;
}

/* ---- noticing that a target's node fails or returns */

static void watch_node(struct access_ctx *ctx, const struct uid *node)
{
	struct front *front = &ctx->front;

	for (size_t i = 0; i < front->n_watched; i++)
		if (uid_eq(&front->watched[i].uid, node))
			return;
	*VEC_PUSH(front->watched, front->n_watched, front->cap_watched) =
		(struct watched_node){ *node, health_of(ctx, node) };
}

bool ports_run(struct access_ctx *ctx)
{
	for (size_t i = 0; i < ctx->front.n_watched; i++)
		if (ctx->front.watched[i].health != health_of(ctx, &ctx->front.watched[i].uid))
			return true;
	return false;
}

/* ---- the desired state */

static void add_address(struct scope_addresses *list, uint32_t address)
{
	*VEC_PUSH(list->items, list->n, list->cap) = address;
}

struct targets {
	struct scope_addresses chosen, up, all;
	enum node_health best;
};

/* New visitors go to the healthiest targets that are ready. That may be one on a silent node, whose
 * kernel forwards packets while its agent is stopped. */
static void add_target(struct access_ctx *ctx, struct targets *targets, uint32_t ip, bool is_ready)
{
	const struct uid *node = flow_owner_of(ctx->policy, ip);
	enum node_health health = health_of(ctx, node);

	watch_node(ctx, node);
	add_address(&targets->all, ip);
	if (health > NODE_HEALTH_DEAD)
		add_address(&targets->up, ip);
	if (RULE(target_is_ready, !is_ready))
		return;
	if (health > targets->best) {
		targets->best = health;
		targets->chosen.n = 0;
	}
	if (health == targets->best && targets->chosen.n < TARGETS_MAX)
		add_address(&targets->chosen, ip);
}

/* Visitors who are connected keep their target unless its node is silent and a better one
 * exists. */
static void list_targets(struct access_ctx *ctx, const struct found_pods *found,
			 struct want_publication *want, struct sightings *seen)
{
	struct scope_addresses local = { 0 }, unheard = { 0 };
	struct targets targets = { .best = NODE_HEALTH_DEAD };
	bool has_better;

	for (size_t i = 0; i < found->n; i++) {
		const struct named_pod *pod = &found->items[i];
		bool is_ready = !identity_label(pod->identity, LABEL_UNREADY);

		if (RULE(target_can_answer, front_lacks_route(pod->identity)))
			continue;
		sightings_note(seen, want->id, pod->node);
		if (GUARD(admits_own_targets, uid_eq(pod->node, &ctx->settings->uid)))
			add_address(&local, pod->ip);
		if (RULE(only_front_forwards, !ctx->want.front.is_listed))
			continue;
		add_target(ctx, &targets, pod->ip, is_ready);
		if (is_ready)
			listed_note(ctx, want->id, pod->ip);
	}
	if (ctx->want.front.is_listed)
		listed_add_unheard(ctx, want->id, &unheard);
	for (size_t i = 0; i < unheard.n; i++) {
		add_target(ctx, &targets, unheard.items[i], true);
		listed_note(ctx, want->id, unheard.items[i]);
	}
	has_better = targets.best > NODE_HEALTH_DEAD;
	want->local = scope_finish_list(&local, &ctx->arena);
	want->chosen = scope_finish_list(&targets.chosen, &ctx->arena);
	want->kept = scope_finish_list(has_better ? &targets.up : &targets.all, &ctx->arena);
	free(has_better ? targets.all.items : targets.up.items);
	free(unheard.items);
}

static void list_hosts(struct access_ctx *ctx, struct want_front *want)
{
	struct ip_prefix *all = arena_array(&ctx->arena, 2 * ctx->front.n_watched, sizeof(*all));

	want->hosts.items = all;
	for (size_t i = 0; i < ctx->front.n_watched; i++) {
		const struct member *member =
			members_by_uid(&ctx->route->member->members, &ctx->front.watched[i].uid);
		struct member_body body;

		if (!member || uid_eq(&member->uid, &ctx->settings->uid))
			continue;
		gossip_body(ctx->route->member, member, &body);
		if (ip_is_public(&body.vtep_ip))
			all[want->hosts.n++] = ip_prefix_of_host(body.vtep_ip);
		if (ip_is_public(&body.other_ip))
			all[want->hosts.n++] = ip_prefix_of_host(body.other_ip);
	}
}

static void mark_offered(struct access_ctx *ctx, const struct access_entry *entry,
			 struct want_publication *want)
{
	struct access_entry agreed = agreements_narrow(ctx, entry);

	for (size_t i = 0, k = 0; i < want->n_ports && k < agreed.ports.n; i++)
		if (port_range_has(want->ports[i], agreed.ports.ranges[k].protocol,
				   agreed.ports.ranges[k].first)) {
			want->is_offered[i] = ctx->want.front.opens_ports = true;
			k++;
		}
}

void ports_want(struct access_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct want_front *front = &ctx->want.front;
	struct want_publication *all = arena_array(&ctx->arena, config->n_access, sizeof(*all));
	struct found_pods found[ACCESS_ENTRIES_MAX] = { 0 };
	struct sightings seen = { 0 };

	ctx->front.n_watched = 0;
	front->publications = all;
	ports_find_targets(ctx, found);
	FOR_EACH_ENTRY (entry, config) {
		struct want_publication *want = &all[front->n_publications];

		if (entry->kind != ACCESS_PORTS)
			continue;
		front->n_publications++;
		want->id = listed_id(entry);
		want->n_ports = entry->ports.n;
		memcpy(want->ports, entry->ports.ranges, sizeof(want->ports));
		if (front->is_listed)
			mark_offered(ctx, entry, want);
		list_targets(ctx, &found[entry - config->access], want, &seen);
		free(found[entry - config->access].items);
		/* Or the front node would cut each new connection as soon as it was made. */
		for (size_t i = 0; i < want->chosen.n; i++)
			assert(address_list_has(want->kept, want->chosen.items[i]));
	}
	if (front->is_listed)
		list_hosts(ctx, front);
	sightings_compare(ctx, seen);
}

/* ---- answering weftctl */

void ports_describe(struct access_ctx *ctx, struct query_facts *ret)
{
	const struct access_report *report = ctx->report;

	if (!report)
		return;
	ret->ports = (struct ports_report){ report->ports_version, ctx->claims.taken.protocol,
					    ctx->claims.taken.first };
	ret->detail =
		out_text(ctx->out, "%.*s", QUERY_TEXT_MAX, report->error[ACCESS_PART_ROUTING]);
}
