/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks which pods have joined which multicast groups. Local pods report this by IGMP. Their
 * groups are saved in /run, to survive an agent restart. They are also published with the pod's
 * labels, so that other nodes know which groups' packets to copy to this node.
 */
#include "core/access/private.h"

#include <stdlib.h>

#include "core/api/mutants.h"

/* A pod's IGMP leave message may be lost, so a membership also expires if the pod misses three of
 * the IGMP queries that we send every 10 s. */
enum { MEMBERSHIP_MS = 35000 };

/*
 * Finds the scope (network or namespace) in which the pod sends and receives multicast. Returns
 * NULL if none of its scopes has multicast, if its identity is unknown, or if it is a WireGuard
 * client. A Kubernetes pod is both in a namespace and on the network "weft". If both have
 * multicast, we choose the network, which includes the namespace.
 *
 * A container has one interface per network, and each counts as a pod. Most programs use only the
 * first interface for multicast. If an interface's own network has no multicast, we therefore use
 * another of the container's networks that does.
 */
static const struct access_entry *scope_of(const struct access_ctx *ctx,
					   const struct held_identity *identity)
{
	const struct access_entry *found = NULL;

	if (!identity || RULE(clients_hear_no_groups, identity_label(identity, LABEL_CLIENT)))
		return NULL;
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (entry->kind == ACCESS_MULTICAST &&
		    scope_has_interface(entry->scopes, identity) &&
		    !(found && begins_with(entry->scopes, SCOPE_NAMESPACE)))
			found = entry;
	FOR_EACH_ENTRY (entry, &ctx->view->config)
		if (!found && entry->kind == ACCESS_MULTICAST &&
		    scope_has_container(entry->scopes, identity))
			found = entry;
	return found;
}

/* Whether this is a multicast address that pods may join. Network policies do not apply to
 * multicast, and every host listens to 224.0.0.1 without joining. That group is excluded, because
 * it would let anyone reach a pod that has not asked for multicast. */
static bool is_group(uint32_t address)
{
	return address >> 28 == GROUP_ALL_HOSTS >> 28 && address != GROUP_ALL_HOSTS;
}

/* ---- tracking the groups that local pods join and leave */

void multicast_heard(struct access_ctx *ctx, struct membership news)
{
	struct pod *pod = pods_by_ip(&ctx->ipam->pods, news.pod);
	bool is_known;
	size_t at;

	if (!pod || !is_group(news.group) || !scope_of(ctx, scope_identity_of(ctx, pod)))
		return;
	at = VEC_LOWER_BOUND(pod->n_groups, i, pod->groups[i].address < news.group);
	is_known = at < pod->n_groups && pod->groups[at].address == news.group;
	if (is_known)
		pod->groups[at].heard_at = ctx->out->now;
	if (is_known && news.has_left)
		VEC_REMOVE(pod->groups, pod->n_groups, at);
	else if (!is_known && !news.has_left && pod->n_groups < POD_GROUPS_MAX)
		*VEC_INSERT(pod->groups, pod->n_groups, pod->cap_groups, at) =
			(struct pod_group){ news.group, ctx->out->now };
	else
		return;
	pod->groups_changed = ctx->has_new_groups = true;
}

static void expire_groups(struct access_ctx *ctx, struct pod *pod)
{
	for (size_t i = pod->n_groups; i-- > 0;)
		if (ctx->view->config.n_access == 0 ||
		    instant_diff_ms(ctx->out->now, pod->groups[i].heard_at) > MEMBERSHIP_MS) {
			VEC_REMOVE(pod->groups, pod->n_groups, i);
			pod->groups_changed = ctx->has_new_groups = true;
		}
}

void multicast_run(struct access_ctx *ctx)
{
	const struct pods *pods = &ctx->ipam->pods;

	for (size_t i = 0; i < pods->n; i++)
		expire_groups(ctx, pods->items[i]);
	if (!ctx->has_new_groups || !instant_reached(ctx->out->now, ctx->announce_at))
		return;
	for (size_t i = 0; i < pods->n; i++) {
		struct pod *pod = pods->items[i];

		if (pod->groups_changed && pod->state == POD_UP) {
			enforce_pod(ctx->policy, pod);
			(void)pods_log(ctx->ipam, RECORD_ALLOC, pod);
		}
		pod->groups_changed = false;
	}
	ctx->has_new_groups = false;
	ctx->announce_at = instant_add_ms(ctx->out->now, ACCESS_PAUSE_MS);
}

/* ---- finding each group's listeners on all nodes */

static void add_local_groups(const struct pod *pod, struct scope_addresses *to)
{
	for (size_t i = 0; pod && i < pod->n_groups; i++)
		*VEC_PUSH(to->items, to->n, to->cap) = pod->groups[i].address;
}

static void add_remote_groups(const struct named_pod *pod, struct scope_addresses *to)
{
	SCOPED_ARENA(arena);
	const struct labels *labels = &identity_unpack(pod->identity, &arena)->labels;
	uint32_t group;

	for (size_t i = 0; i < labels->n; i++)
		if (begins_with(labels->items[i].key, LABEL_GROUP) &&
		    text_parse_ip4(labels->items[i].key + strlen(LABEL_GROUP), &group, NULL) == 0 &&
		    is_group(group))
			*VEC_PUSH(to->items, to->n, to->cap) = group;
}

struct address_list multicast_joins(const struct access_ctx *ctx, const struct access_entry *scope,
				    struct arena *arena)
{
	struct scope_addresses joins = { 0 };

	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod);) {
		if (pod.is_down || scope_of(ctx, pod.identity) != scope)
			continue;
		if (uid_eq(pod.node, &ctx->settings->uid))
			add_local_groups(pods_by_ip(&ctx->ipam->pods, pod.ip), &joins);
		else
			add_remote_groups(&pod, &joins);
	}
	return scope_finish_list(&joins, arena);
}

static void want_listeners(struct access_ctx *ctx, const struct access_entry *scope,
			   struct want_multicast *want)
{
	const struct pods *pods = &ctx->ipam->pods;
	struct want_listener *all = arena_array(&ctx->arena, pods->n, sizeof(*all));

	for (size_t i = 0; i < pods->n; i++) {
		const struct pod *pod = pods->items[i];
		struct scope_addresses groups = { 0 };
		struct want_listener *listener;

		if (pod->ipv6_only || scope_of(ctx, scope_identity_of(ctx, pod)) != scope)
			continue;
		listener = &all[want->n_pods++];
		memcpy(listener->host_if, pod->host_if, sizeof(listener->host_if));
		listener->ip = pod->ip;
		listener->mtu = pod->mtu;
		if (pod->n_groups > 0 && pod->mtu < want->mtu)
			want->mtu = (uint16_t)pod->mtu;
		add_local_groups(pod, &groups);
		listener->groups = scope_finish_list(&groups, &ctx->arena);
	}
	want->pods = all;
}

static void want_copies(struct access_ctx *ctx, const struct access_entry *scope,
			struct want_multicast *want)
{
	struct scope_addresses groups = { 0 };
	struct want_copy *copies = NULL;
	size_t cap = 0;

	for (struct named_pod pod = { 0 }; names_next_pod(ctx->policy, &pod); groups.n = 0) {
		uint32_t node;

		if (uid_eq(pod.node, &ctx->settings->uid) || scope_of(ctx, pod.identity) != scope)
			continue;
		node = flow_node_address(ctx->policy, pod.node);
		*VEC_PUSH(groups.items, groups.n, groups.cap) = GROUP_ALL_HOSTS;
		add_remote_groups(&pod, &groups);
		for (size_t i = 0; node && i < groups.n; i++)
			*VEC_PUSH(copies, want->n_copies, cap) =
				(struct want_copy){ groups.items[i], node };
	}
	if (copies)
		want->copies = arena_memdup(&ctx->arena, copies, want->n_copies * sizeof(*copies));
	free(copies);
	free(groups.items);
}

void multicast_want(struct access_ctx *ctx)
{
	const struct ledger_config *config = &ctx->view->config;
	struct want_multicast *all = arena_array(&ctx->arena, config->n_access, sizeof(*all));

	ctx->want.multicasts = all;
	ctx->want.multicast_port = multicast_port_beside(ctx->settings->vxlan_port);
	FOR_EACH_ENTRY (entry, config) {
		struct want_multicast *want;

		if (entry->kind != ACCESS_MULTICAST)
			continue;
		want = &all[ctx->want.n_multicasts++];
		want->vni = entry->multicast.vni;
		want->mtu = UINT16_MAX;
		want_listeners(ctx, entry, want);
		if (want->n_pods > 0)
			want_copies(ctx, entry, want);
	}
}
