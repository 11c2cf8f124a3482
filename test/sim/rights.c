/* SPDX-License-Identifier: Apache-2.0 */
#include "rights.h"

#include <stdlib.h>

#include "api.h"
#include "base/array.h"
#include "base/xalloc.h"
#include "core/private.h"
#include "traits.h"
#include "watch.h"

/* ---- rights. Each byte has a bit for each scope: the first for use, the others for targets. */

/* No name is a part of another. */
static const char *const scopes[] = {
	WEFT_NETWORK, "shop", "blog", INTERNAL_NETWORK, "staging", "testing", "kube-system",
};

const char *const rights_targets[RIGHTS_TARGETS] = { "web", "app=web", "app=web,tier=front" };

static uint32_t scopes_in(const char *list)
{
	uint32_t bits = 0;

	for (size_t i = 0; i < ARRAY_SIZE(scopes); i++)
		bits |= strstr(list, scopes[i]) ? 1U << i : 0;
	return bits;
}

uint32_t rights_to_use(const struct access_entry *entry)
{
	return scopes_in(entry->scopes);
}

uint32_t rights_granted_by(const struct node *node, const struct access_entry *entry)
{
	bool is_asked = !node->core->node.settings.k8s && access_has_node(entry, &node->uid);

	return rights_to_use(entry) & ~(is_asked ? scopes_in(REFUSED_NETWORK) : 0);
}

uint32_t rights_to_be_visited(const struct access_entry *ports)
{
	for (size_t i = 0; i < RIGHTS_TARGETS; i++)
		if (strcmp(ports->ports.target, rights_targets[i]) == 0)
			return scopes_in(ports->scopes) << 8 * (i + 1);
	abort();
}

/* A container is in no namespace, and every other pod is on the default network. */
static uint32_t scopes_of(const struct traits *traits)
{
	return traits->network ? scopes_in(traits->network)
			       : scopes_in(traits->ns) | scopes_in(WEFT_NETWORK);
}

/* A container that is only on internal networks has no outside access. One whose default route is
 * a bridge's could not answer a visitor. */
static uint32_t rights_of(const struct traits *traits, uint32_t all_scopes, bool sends_here)
{
	bool is_app = traits->app && strcmp(traits->app, "web") == 0;
	const bool is_meant[RIGHTS_TARGETS] = { traits->is_web, is_app,
						is_app && strcmp(traits->tier, "front") == 0 };
	uint32_t rights = all_scopes;

	if (all_scopes == scopes_in(INTERNAL_NETWORK))
		return 0;
	for (size_t i = 0; i < RIGHTS_TARGETS; i++)
		if (is_meant[i] && sends_here && !traits->is_on_bridge)
			rights |= all_scopes << 8 * (i + 1);
	if (strcmp(traits->ns, "kube-system") == 0 && strcmp(traits->k8s_app, "kube-dns") == 0)
		rights |= RIGHT_TO_SERVE_DNS;
	return rights;
}

/* ---- who lives where */

static int compare_containers(const void *a, const void *b)
{
	return strncmp(((const struct resident *)a)->id, ((const struct resident *)b)->id,
		       TRAITS_SHARED);
}

static void grant_container(const struct world *world, struct resident *interfaces, size_t n)
{
	uint32_t all_scopes = 0, first = UINT32_MAX;
	bool is_doubtful = false;

	for (struct resident *it = interfaces; it < interfaces + n; it++) {
		struct traits traits = traits_of(world, it->id);

		it->own_scopes = scopes_of(&traits);
		all_scopes |= it->own_scopes;
		first = traits.order < first ? traits.order : first;
		is_doubtful |= it->is_doubtful;
	}
	for (struct resident *it = interfaces; it < interfaces + n; it++) {
		struct traits traits = traits_of(world, it->id);

		it->scopes = all_scopes;
		it->is_doubtful = is_doubtful;
		it->rights = rights_of(&traits, all_scopes, is_doubtful || traits.order == first);
	}
}

/* Gives their rights to the pods of one node, which begin at `from`. */
static void grant_pods(const struct world *world, struct census *census, size_t from)
{
	if (from < census->n)
		qsort(census->all + from, census->n - from, sizeof(*census->all),
		      compare_containers);
	for (size_t end = from; from < census->n; from = end) {
		while (end < census->n &&
		       compare_containers(&census->all[from], &census->all[end]) == 0)
			end++;
		grant_container(world, census->all + from, end - from);
	}
}

static void count_pods(struct world *world, struct node *node, struct census *census)
{
	const struct watch *watch = watch_of(world, node);
	size_t from = census->n;

	for (size_t i = 0; i < node->kernel.n_ends; i++) {
		const struct kernel_end *end = &node->kernel.ends[i];

		if (!end->is_client && !end->isolated && end->seen.ip)
			*VEC_PUSH(census->all, census->n, census->cap) = (struct resident){
				node,
				end->seen.ip,
				.is_doubtful = !kernel_has_labels(world, end),
				.is_ready = api_is_ready(world, node, end->seen.container_id),
				.groups = end->groups,
				.id = end->seen.container_id,
			};
	}
	for (const struct pod_key *key = watch->records; key < watch->records + watch->n_records;
	     key++)
		if (!kernel_find(node, key->container_id, key->ifname) &&
		    !begins_with(key->container_id, CLIENT_ID))
			*VEC_PUSH(census->all, census->n, census->cap) =
				(struct resident){ node, key->ip, .is_doubtful = true,
						   .id = key->container_id };
	grant_pods(world, census, from);
}

struct census rights_census(struct world *world, const struct ledger_config *config)
{
	struct census census = { 0 };

	for (uint32_t i = 0; config->n_access > 0 && i < world->n_nodes; i++)
		count_pods(world, &world->nodes[i], &census);
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_CLIENT && node_by_uid(world, &entry->nodes[0]))
			*VEC_PUSH(census.all, census.n, census.cap) =
				(struct resident){ node_by_uid(world, &entry->nodes[0]),
						   entry->client.address, rights_to_use(entry) };
	return census;
}

struct census rights_local_census(const struct world *world, const struct node *node)
{
	const struct pods *pods = &node->core->ipam.pods;
	struct census census = { 0 };

	for (size_t i = 0; i < pods->n; i++)
		if (!pod_is_client(pods->items[i]))
			*VEC_PUSH(census.all, census.n, census.cap) =
				(struct resident){ node, pods->items[i]->ip, .is_doubtful = true,
						   .id = pods->items[i]->container_id };
	grant_pods(world, &census, 0);
	/* A client's pod outlives its entry by a moment. */
	for (size_t i = 0; i < pods->n; i++)
		if (pod_is_client(pods->items[i]))
			*VEC_PUSH(census.all, census.n, census.cap) =
				(struct resident){ node, pods->items[i]->ip,
						   rights_ever_at(world, pods->items[i]->ip),
						   .is_doubtful = true };
	return census;
}

const struct resident *rights_resident_at(const struct census *census, uint32_t ip)
{
	FOR_EACH_RESIDENT (it, census) {
		if (it->ip == ip)
			return it;
	}
	return NULL;
}

/* ---- the past */

static void remember_at(struct world *world, uint32_t ip, uint32_t rights)
{
	struct checker *checker = world->checker;

	if (!checker->rights_ever)
		checker->rights_ever =
			xcalloc((size_t)checker->n_blocks * BLOCK_ADDRESSES, sizeof(uint32_t));
	if (prefix_has(world->range, ip))
		checker->rights_ever[ip - world->range.ip] |= rights;
}

void rights_remember(struct world *world, const struct node *node)
{
	uint64_t pods = (uint64_t)node->life << 32 | names_local_version(&node->core->policy);
	struct watch *watch = watch_of(world, node);
	struct census census;

	if (!world->climate.labels)
		return;
	FOR_EACH_ENTRY (entry, &node->core->node.view.config)
		if (entry->kind == ACCESS_CLIENT)
			remember_at(world, entry->client.address, rights_to_use(entry));
	if (watch->remembered == pods)
		return;
	watch->remembered = pods;
	census = rights_local_census(world, node);
	FOR_EACH_RESIDENT (it, &census) {
		remember_at(world, it->ip, it->rights);
	}
	free(census.all);
}

uint32_t rights_ever_at(const struct world *world, uint32_t ip)
{
	if (!world->climate.labels)
		return UINT32_MAX;
	return world->checker->rights_ever && prefix_has(world->range, ip)
		       ? world->checker->rights_ever[ip - world->range.ip]
		       : 0;
}

/* ---- addresses (RFC 6890) */

static const struct span private_spans[] = {
	{ 0x0a000000, 0x0affffff },
	{ 0xac100000, 0xac1fffff },
	{ 0xc0a80000, 0xc0a8ffff },
};

static const struct span special_spans[] = {
	{ 0x00000000, 0x00ffffff }, /* this network */
	{ 0x64400000, 0x647fffff }, /* carriers' NAT, and Tailscale */
	{ 0x7f000000, 0x7fffffff }, /* loopback */
	{ 0xa9fe0000, 0xa9feffff }, /* link-local, with the clouds' metadata service */
	{ 0xe0000000, 0xffffffff }, /* multicast, reserved and broadcast */
};

bool rights_is_private(uint32_t ip)
{
	for (size_t i = 0; i < ARRAY_SIZE(private_spans); i++)
		if (private_spans[i].first <= ip && ip <= private_spans[i].last)
			return true;
	return false;
}

static struct span span_of(struct prefix prefix)
{
	return (struct span){ prefix.ip, prefix_last(prefix) };
}

/* A route's prefix is not the internet even for the pods that may not use the route. */
size_t rights_not_internet(const struct ledger_config *config,
			   struct span ret[static RIGHTS_SPANS_MAX])
{
	size_t n = 0;

	for (size_t i = 0; i < ARRAY_SIZE(private_spans); i++)
		ret[n++] = private_spans[i];
	for (size_t i = 0; i < ARRAY_SIZE(special_spans); i++)
		ret[n++] = special_spans[i];
	ret[n++] = span_of(config->range);
	FOR_EACH_ENTRY (entry, config)
		if (entry->kind == ACCESS_ROUTE)
			ret[n++] = span_of((struct prefix){ ip_to4(&entry->route.prefix.ip),
							    entry->route.prefix.len });
	return n;
}
