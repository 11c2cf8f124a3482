/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the owner of each address for the policy compiler: a local pod, a remote pod or a node. If
 * several claim one address, they take precedence in that order. A change of owner immediately
 * updates the address sets that policy rules match against.
 */
#include "core/acl/private.h"

#include "base/xalloc.h"

struct policies *acl_new(void)
{
	struct policies *policies = xcalloc(1, sizeof(*policies));

	policies->too_many = true;
	policies->resume_at = instant_never();
	return policies;
}

void acl_free(struct policies *policies)
{
	if (!policies)
		return;
	for (size_t i = 0; i < policies->locals.n; i++)
		chains_drop(policies, policies->locals.at[i]);
	free(policies->chains.at);
	sets_remove_unused(policies); /* frees all sets, since no chain is left */
	free(policies->sets.at);
	acl_sorted_free(&policies->locals);
	free(policies->locals_by_ip.at);
	acl_sorted_free(&policies->remotes);
	for (size_t table = 0; table < NODE_TABLES; table++)
		free(policies->nodes[table].words);
	for (size_t type = 0; type < OBJECT_TYPES; type++)
		acl_sorted_free(&policies->objects[type]);
	identities_done(policies);
	bitmap_done(&policies->known);
	free(policies->changes);
	free(policies);
}

/* Finds a pod's position in its namespace's list, which is sorted by identity pointer and then by
 * address. Pointer order can vary between runs, but that does not affect the filter, because the
 * sets built from this list are sorted by address. */
static size_t ns_pod_index(const struct ns_state *space, const struct held_identity *identity,
			   uint32_t ip)
{
	const struct ns_pod *at = space->ns_pods;

	return VEC_LOWER_BOUND(space->n_ns_pods, i,
			       at[i].identity != identity
				       ? (uintptr_t)at[i].identity < (uintptr_t)identity
				       : at[i].ip < ip);
}

/* Updates the namespaces' pod lists and the address sets after the owner of `ip` has changed. This
 * reads the previous owner's identity, so the caller must not release it until afterwards. */
static void owner_changed(struct policies *policies, uint32_t ip, struct holder before)
{
	struct holder after = acl_holder_at(policies, ip);

	if (before.identity == after.identity && ip_eq(&before.node, &after.node))
		return;
	if (before.identity) {
		struct ns_state *space = before.identity->space;
		size_t i = ns_pod_index(space, before.identity, ip);

		VEC_REMOVE(space->ns_pods, space->n_ns_pods, i);
		policies->n_populated -= space->n_ns_pods == 0;
	}
	if (after.identity) {
		struct ns_state *space = after.identity->space;
		size_t i = ns_pod_index(space, after.identity, ip);

		*VEC_INSERT(space->ns_pods, space->n_ns_pods, space->cap_ns_pods, i) =
			(struct ns_pod){ .identity = after.identity,
					 .bloom = after.identity->bloom,
					 .ip = ip };
		policies->n_populated += space->n_ns_pods == 1;
	}
	sets_update(policies, ip, before, after);
}

void acl_set_standalone(struct policies *policies, bool is_standalone)
{
	policies->is_standalone = is_standalone;
}

bool acl_set_range(struct policies *policies, struct prefix range, struct prefix48 prefix6)
{
	if (prefix_eq(range, policies->range) && prefix48_eq(prefix6, policies->prefix6))
		return false;
	policies->range = range;
	policies->prefix6 = prefix6;
	sets_outdate(policies);
	return true;
}

void acl_set_remote(struct policies *policies, uint32_t ip, const struct held_identity *identity)
{
	uint32_t offset = ip % BLOCK_SIZE, base = ip - offset;
	size_t i = acl_remote_index(policies, base);
	struct remote_block *block = sorted_at(&policies->remotes, i);
	struct holder before = acl_holder_at(policies, ip);
	const struct held_identity *old;

	if (!block || block->base != base) {
		if (!identity)
			return;
		block = xcalloc(1, sizeof(*block));
		block->base = base;
		acl_sorted_insert(&policies->remotes, i, block);
	}
	old = block->identities[offset];
	block->identities[offset] = identity_share(identity);
	block->n_pods = block->n_pods + (identity != NULL) - (old != NULL);
	owner_changed(policies, ip, before);
	identity_release(policies, old);
	if (block->n_pods == 0) {
		acl_sorted_remove(&policies->remotes, i);
		free(block);
	}
}

void acl_set_node(struct policies *policies, uint32_t ip, struct ip outside)
{
	struct holder before = acl_holder_at(policies, ip);

	if (outside.len > 0 && ip_eq(&before.node, &outside))
		return;
	node_table_put(policies, ip, outside);
	owner_changed(policies, ip, before);
}

static struct local *add_local(struct policies *policies, const char *host_if, uint32_t ip)
{
	struct local *local = xcalloc(1, sizeof(*local));

	assert(strlen(host_if) <= IFNAME_LEN_MAX);
	memcpy(local->pod.host_if, host_if, strlen(host_if));
	local->pod.ip = ip;
	local->outdated = true;
	if (!policies->new_local)
		policies->new_local = local;
	acl_sorted_insert(&policies->locals, acl_local_index(policies, host_if), local);
	acl_sorted_insert(&policies->locals_by_ip, acl_local_index_by_ip(policies, ip, host_if),
			  local);
	return local;
}

void acl_set_local(struct policies *policies, const struct local_pod *pod)
{
	const struct held_identity *old,
		*identity = pod->identity ? identity_share(pod->identity)
					  : identity_hold_unlabelled(policies, pod->ns);
	struct local *local = acl_local_named(policies, pod->host_if);
	struct holder before;

	if (local && local->pod.ip != pod->ip) {
		acl_remove_local(policies, pod->host_if);
		local = NULL;
	}
	before = acl_holder_at(policies, pod->ip);
	if (!local)
		local = add_local(policies, pod->host_if, pod->ip);
	if (local->pod.held != pod->held)
		acl_filter_note_pod(policies, local);
	/* After an expensive change, budget.c postpones recompiling a namespace. Cancel that delay
	 * if this pod is new (not yet `lent` to the filter), or if the way it is enforced has
	 * changed. Otherwise it would run with missing or outdated chains. */
	if (identity &&
	    (!local->lent || local->pod.held != pod->held || local->open != pod->open)) {
		identity->space->paid_at = policies->now;
		if (!instant_is_never(policies->resume_at))
			policies->outdated = true;
	}
	old = local->identity;
	if (old != identity || local->open != pod->open)
		local->outdated = true;
	if (local->outdated && local != policies->new_local)
		policies->outdated = true;
	local->identity = identity;
	local->open = pod->open;
	local->pod.held = pod->held;
	owner_changed(policies, pod->ip, before);
	identity_release(policies, old);
}

void acl_remove_local(struct policies *policies, const char *host_if)
{
	struct local *local = acl_local_named(policies, host_if);
	struct holder before;

	if (!local)
		return;
	before = acl_holder_at(policies, local->pod.ip);
	acl_sorted_remove(&policies->locals, acl_local_index(policies, host_if));
	acl_sorted_remove(&policies->locals_by_ip,
			  acl_local_index_by_ip(policies, local->pod.ip, host_if));
	acl_filter_note_pod(policies, local);
	if (local->chains[INGRESS] || local->chains[EGRESS])
		/* The removed pod's rules no longer count towards its namespace's limit, so pods
		 * that were blocked for exceeding the limit may now fit. */
		policies->outdated = true;
	chains_drop(policies, local);
	owner_changed(policies, local->pod.ip, before);
	identity_release(policies, local->identity);
	if (policies->new_local == local)
		policies->new_local = NULL;
	free(local);
}
