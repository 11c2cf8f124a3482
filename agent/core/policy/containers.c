/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gives all interfaces of a container the same rights (networks.md).
 *
 * Weft represents a container as one pod for each of its networks. All networks share one address
 * range, so the container's kernel cannot choose an interface by destination, and sends everything
 * from the first. Each of these pods therefore carries the networks, names and labels of all of
 * them. Pods belong to the same container if they share a network namespace.
 *
 * Network memberships and names are stored in a pod's identity as reserved labels.
 */
#include "core/policy/private.h"

#include <stdlib.h>

#include "base/text.h"

enum { PORTS_LEN_MAX = 63 };
enum { CONTAINER_NETWORKS_MAX = 48 }; /* this many network labels always fit into an identity */

bool containers_include(const struct pod *pod)
{
	return pod->identity && identity_label(pod->identity, LABEL_NETWORK);
}

bool containers_are_same(const struct pod *pod, const struct pod *other)
{
	bool is_attached = other->state == POD_ATTACHING || other->state == POD_UP;

	return is_attached && !pod_lost_veth(other) && *pod->netns &&
	       strcmp(pod->netns, other->netns) == 0 && containers_include(other);
}

bool containers_own_label(const char *key)
{
	return begins_with(key, LABEL_OWN) || begins_with(key, LABEL_MEMBER) ||
	       begins_with(key, LABEL_NAME);
}

int containers_one_off_len(const char *name)
{
	enum { ID_LEN = 12 };
	size_t len = strlen(name), tail = strlen("-run-") + ID_LEN;

	if (len <= tail || !begins_with(name + len - tail, "-run-") ||
	    strspn(name + len - ID_LEN, "0123456789abcdef") != ID_LEN)
		return 0;
	return (int)len - ID_LEN - 1;
}

struct draft {
	struct arena *arena;
	size_t n, cap;
	struct label *labels; /* a heap array, freed once the identity is built */
};

/* Adds a label whose key is `prefix` followed by `name`, unless the draft already has that key. */
static void add_label(struct draft *draft, const char *prefix, const char *name, const char *value)
{
	const char *key = arena_printf(draft->arena, "%s%s", prefix, name);

	for (size_t i = 0; i < draft->n; i++)
		if (strcmp(draft->labels[i].key, key) == 0)
			return;
	*VEC_PUSH(draft->labels, draft->n, draft->cap) = (struct label){ key, value };
}

static uint64_t order_of(const struct pod *pod)
{
	uint64_t order = 0;

	(void)text_parse_number(identity_label(pod->identity, LABEL_ORDER) ?: "", 0, UINT64_MAX,
				&order, NULL);
	return order;
}

struct container {
	size_t n, cap;
	const struct pod **pods; /* a heap array, sorted by the pods' LABEL_ORDER */
};

static struct container container_of(const struct policy_ctx *ctx, const struct pod *pod)
{
	struct container found = { 0 };

	for (size_t p = 0; p < ctx->ipam->pods.n; p++) {
		const struct pod *other = ctx->ipam->pods.items[p];
		size_t at;

		if (other != pod && !containers_are_same(pod, other))
			continue;
		at = VEC_LOWER_BOUND(found.n, i, order_of(found.pods[i]) <= order_of(other));
		*VEC_INSERT(found.pods, found.n, found.cap, at) = other;
	}
	return found;
}

static void add_networks(struct draft *draft, const struct container *container)
{
	bool is_internal = true;

	for (size_t i = 0; i < container->n && i < CONTAINER_NETWORKS_MAX; i++) {
		const struct held_identity *identity = container->pods[i]->identity;

		add_label(draft, LABEL_MEMBER, identity_label(identity, LABEL_NETWORK), "");
		if (!identity_label(identity, LABEL_INTERNAL))
			is_internal = false;
		if (identity_label(identity, LABEL_GATEWAY))
			add_label(draft, LABEL_GATEWAY, "", "");
	}
	if (is_internal)
		add_label(draft, LABEL_INTERNAL, "", "");
}

static bool is_for_host_only(const struct host_port *port)
{
	return ip_is_loopback4(&port->host_ip) &&
	       !prefix_has((struct prefix){ WEFT_DOORS, WEFT_DOORS_LEN }, ip_to4(&port->host_ip));
}

/* A host port that is open on several addresses is listed once. */
static const char *format_ports(struct arena *arena, const struct pod_caps *caps)
{
	const char *text = "", *last = "";

	for (size_t i = 0; i < caps->n_ports; i++) {
		const struct host_port *port = &caps->ports[i];
		const char *item = arena_printf(arena, "%s%u:%u/%s",
						is_for_host_only(port) ? "localhost:" : "",
						port->port, port->pod_port,
						protocol_name(port->protocol));
		const char *longer = arena_printf(arena, "%s%s%s", text, i ? "," : "", item);

		if (strcmp(item, last) == 0)
			continue;
		if (strlen(longer) > PORTS_LEN_MAX - strlen(",..."))
			return arena_printf(arena, "%s,...", text);
		text = longer;
		last = item;
	}
	return text;
}

/* Adds the names, ports and labels of one of the container's pods to the draft. `is_own` means that
 * the draft is for this same pod. An alias must resolve in DNS only on its own network, so it is
 * copied as an alias only in that case. It is always added as a name, so that policies can match it
 * on all of the container's networks. */
static void add_details(struct draft *draft, const struct pod *pod, bool is_own)
{
	const struct labels *labels = &identity_unpack(pod->identity, draft->arena)->labels;
	int one_off_len = containers_one_off_len(pod->name);

	if (*pod->name && !pod->identity->incomplete)
		add_label(draft, LABEL_NAME, pod->name, "");
	if (one_off_len > 0 && !pod->identity->incomplete)
		add_label(draft, LABEL_NAME,
			  arena_printf(draft->arena, "%.*s", one_off_len, pod->name), "");
	if (pod->caps.n_ports > 0)
		add_label(draft, LABEL_PORTS, "", format_ports(draft->arena, &pod->caps));
	for (size_t i = 0; i < labels->n; i++) {
		const struct label *label = &labels->items[i];
		bool is_alias = begins_with(label->key, LABEL_ALIAS);

		if (is_alias)
			add_label(draft, LABEL_NAME, label->key + strlen(LABEL_ALIAS), "");
		if (is_alias ? is_own : !containers_own_label(label->key))
			add_label(draft, label->key, "", label->value);
	}
}

static const struct held_identity *hold_draft(struct policy_ctx *ctx, const struct draft *draft,
					      const struct pod *pod)
{
	struct pod_identity identity = *identity_unpack(pod->identity, draft->arena);

	identity.labels = (struct labels){ draft->n, draft->labels };
	return identity_hold(ctx->policies, identity_pack(&identity, draft->arena));
}

const struct held_identity *containers_hold_identity(struct policy_ctx *ctx, const struct pod *pod)
{
	struct container container = container_of(ctx, pod);
	const struct held_identity *identity;
	SCOPED_ARENA(arena);
	struct draft draft = { &arena };
	char first[TEXT_IP4_MAX];
	size_t n_essential;

	add_label(&draft, LABEL_NETWORK, "", identity_label(pod->identity, LABEL_NETWORK));
	add_networks(&draft, &container);
	if (container.n > 0 && container.pods[0] != pod)
		add_label(&draft, LABEL_ADDRESS, "", text_ip4(first, container.pods[0]->ip));
	n_essential = draft.n;
	if (pod->identity->incomplete)
		add_label(&draft, LABEL_INCOMPLETE, "", "");
	for (size_t i = 0; i < container.n; i++)
		add_details(&draft, container.pods[i], container.pods[i] == pod);
	/* If the identity is too large, retry with only the essential labels, such as the network
	 * memberships, so that the container stays isolated from other networks. */
	identity = hold_draft(ctx, &draft, pod);
	if (!identity) {
		draft.n = n_essential;
		add_label(&draft, LABEL_INCOMPLETE, "", "");
		identity = hold_draft(ctx, &draft, pod);
	}
	free(draft.labels);
	free(container.pods);
	return identity;
}
