/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a pod belongs to a network or a namespace. A Docker or podman container is in no
 * namespace, and every other pod is on the network "weft". */
#include "core/access/private.h"

#include <stdlib.h>

#include "core/api/mutants.h"

bool scope_has_interface(const char *scope, const struct held_identity *identity)
{
	const char *network = identity_label(identity, LABEL_NETWORK);

	/* Containers are recorded under the namespace "default", and only their network label
	 * distinguishes them from its real pods. If the labels are unknown, we cannot tell which
	 * this is, so we put it in no scope rather than grant it the wrong access. */
	if (identity->unlabelled && strcmp(identity->ns, DEFAULT_NAMESPACE) == 0)
		return false;
	if (begins_with(scope, SCOPE_NAMESPACE))
		return !network && strcmp(identity->ns, scope + strlen(SCOPE_NAMESPACE)) == 0;
	return strcmp(network ?: WEFT_NETWORK, scope) == 0;
}

bool scope_has_container(const char *scopes, const struct held_identity *identity)
{
	char label[sizeof(LABEL_MEMBER) + NAME_LEN_MAX] = LABEL_MEMBER;
	char *scope = label + strlen(LABEL_MEMBER);

	while (access_next_scope(&scopes, scope))
		if (identity_label(identity, label) || scope_has_interface(scope, identity))
			return true;
	return false;
}

/* A client's labels have only the first of its namespaces, so we ask its entry. */
static bool pod_may_use(const struct access_ctx *ctx, const struct access_entry *route, uint32_t ip,
			const struct held_identity *identity)
{
	const struct access_entry *client;

	if (!identity || RULE(internal_stays_inside, identity_label(identity, LABEL_INTERNAL)))
		return false;
	if (!identity_label(identity, LABEL_CLIENT))
		return GUARD(user_in_scope, scope_has_container(route->scopes, identity));
	client = entries_client_at(&ctx->view->config, ip);
	return client && GUARD(client_in_scope, entries_share_scope(route, client));
}

bool scope_may_use(const struct access_ctx *ctx, const struct access_entry *route, uint32_t ip)
{
	return pod_may_use(ctx, route, ip, acl_identity_at(ctx->policy->policies, ip));
}

struct address_list scope_list_local(struct access_ctx *ctx, const struct access_entry *route)
{
	const struct pods *local = &ctx->ipam->pods;
	struct scope_addresses found = { 0 };

	for (size_t i = 0; i < local->n; i++)
		if (pod_may_use(ctx, route, local->items[i]->ip,
				scope_identity_of(ctx, local->items[i])))
			*VEC_PUSH(found.items, found.n, found.cap) = local->items[i]->ip;
	return scope_finish_list(&found, &ctx->arena);
}

struct address_list scope_list_cluster(struct access_ctx *ctx, const struct access_entry *route)
{
	struct scope_addresses found = { 0 };
	uint32_t id = listed_id(route);

	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);)
		if (pod_may_use(ctx, route, pod.ip, pod.identity))
			*VEC_PUSH(found.items, found.n, found.cap) = pod.ip;
	listed_add_unheard(ctx, id, &found);
	for (size_t i = 0; i < found.n; i++)
		listed_note(ctx, id, found.items[i]);
	return scope_finish_list(&found, &ctx->arena);
}

const struct held_identity *scope_identity_of(const struct access_ctx *ctx, const struct pod *pod)
{
	bool has_veth = pod->state == POD_ATTACHING || (pod->state == POD_UP && pod->has_veth);

	return has_veth && ipam_may_own(ctx->ipam, pod->ip)
		       ? acl_any_identity_at(ctx->policy->policies, pod->ip)
		       : NULL;
}

static int compare_addresses(const void *left, const void *right)
{
	uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;

	return (a > b) - (a < b);
}

struct address_list scope_finish_list(struct scope_addresses *addresses, struct arena *arena)
{
	struct address_list list = { addresses->n };

	if (list.n > 0) {
		qsort(addresses->items, list.n, sizeof(uint32_t), compare_addresses);
		list.items = arena_memdup(arena, addresses->items, list.n * sizeof(uint32_t));
	}
	free(addresses->items);
	return list;
}
