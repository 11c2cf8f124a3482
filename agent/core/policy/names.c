/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the DNS names of all pods and nodes for weft-dns (weft/containers.h). Pod names come from
 * the endpoint slices. A container's aliases are carried in them as labels.
 */
#include "core/policy/private.h"

#include "base/text.h"

/* A node counts as down if the failure detector suspects it, or if it answers no probes through the
 * tunnel. The probes are needed because the failure detector is slow to react when we have lost our
 * only peer, and DNS would meanwhile treat that node's pods as reachable. */
static bool is_down(const struct policy_ctx *ctx, const struct uid *node)
{
	const struct member *member = members_by_uid(&ctx->member->members, node);
	const struct path_verdict *path = verdict_find(ctx->route, node);

	if (uid_eq(node, &ctx->settings->uid))
		return false;
	return !member || member->suspicion || (path && path->state == PATH_SILENT);
}

bool names_next_pod(const struct policy_ctx *ctx, struct named_pod *pod)
{
	const char *address;

	do {
		pod->ip = slices_find(ctx, NULL, pod->ip);
		if (!pod->ip)
			return false;
		pod->identity = acl_identity_at(ctx->policies, pod->ip);
		pod->node = flow_owner_of(ctx, pod->ip);
	} while (!pod->identity || !pod->node);
	pod->name = slices_name_at(ctx, pod->ip);
	if (strchr(pod->name, '/'))
		pod->name = strchr(pod->name, '/') + 1;
	else if (begins_with(pod->name, "plain-") && !identity_label(pod->identity, LABEL_NETWORK))
		pod->name += strlen("plain-"); /* `weftctl attach` adds this prefix */
	pod->network = identity_label(pod->identity, LABEL_NETWORK) ?: WEFT_NETWORK;
	pod->is_down = is_down(ctx, pod->node);
	address = identity_label(pod->identity, LABEL_ADDRESS);
	if (!address || text_parse_ip4(address, &pod->address, NULL) < 0)
		pod->address = pod->ip;
	return true;
}

const char **names_of(const struct named_pod *pod, struct arena *arena)
{
	const struct labels *labels = &identity_unpack(pod->identity, arena)->labels;
	const char **names = arena_array(arena, labels->n + 2, sizeof(*names));
	size_t n = 0;

	names[n++] = pod->name;
	for (size_t i = 0; i < labels->n; i++) {
		const char *key = labels->items[i].key;

		if (begins_with(key, LABEL_ALIAS) &&
		    strcmp(key + strlen(LABEL_ALIAS), pod->name) != 0)
			names[n++] = key + strlen(LABEL_ALIAS);
	}
	for (size_t i = 0; i < n && strcmp(pod->identity->ns, DEFAULT_NAMESPACE) != 0; i++)
		names[i] = arena_printf(arena, "%s.%s", names[i], pod->identity->ns);
	return names;
}

static bool is_container(const struct named_pod *pod)
{
	return identity_label(pod->identity, LABEL_NETWORK) != NULL;
}

/* Returns the scope in which a name resolves, normally the pod's network. Names of the form
 * POD.NAMESPACE get a separate scope, so that a pod "example" in the namespace "com" cannot hijack
 * example.com. */
static const char *scope_of(const struct named_pod *pod, const char *name)
{
	return strchr(name, '.') && !is_container(pod) ? SCOPE_PODS : pod->network;
}

static const char *full_name(const struct named_pod *pod, const char *name, struct arena *arena)
{
	if (!is_container(pod) || (strcmp(pod->network, WEFT_NETWORK) == 0 && !strchr(name, '.')))
		return arena_printf(arena, "%s.weft", name);
	return arena_printf(arena, "%s.%s.weft", name, pod->network);
}

/* ---- looking up a pod name given to weftctl */

static bool is_called(const struct named_pod *pod, const char *word)
{
	SCOPED_ARENA(arena);

	for (const char **name = names_of(pod, &arena); *name; name++) {
		if (!begins_with(word, *name))
			continue;
		if (strcmp(word, full_name(pod, *name, &arena)) == 0)
			return true;
		if (is_container(pod) &&
		    (strcmp(word, *name) == 0 ||
		     strcmp(word, arena_printf(&arena, "%s.%s", *name, pod->network)) == 0))
			return true;
	}
	return false;
}

uint32_t names_find(const struct policy_ctx *ctx, const char *word, uint32_t *ret_other)
{
	uint32_t live = 0, dead = 0;

	for (struct named_pod pod = { 0 }; names_next_pod(ctx, &pod);) {
		if (!is_called(&pod, word))
			continue;
		if (pod.is_down)
			dead = pod.address;
		else if (!live)
			live = pod.address;
		else if (live != pod.address)
			*ret_other = pod.address;
	}
	return live ?: dead;
}

/* ---- the table for weft-dns */

struct listing {
	const struct policy_ctx *ctx;
	const struct name_sink *sink;
	struct arena *arena;
	uint8_t ip_len; /* the address length of the family being listed: 4 or 16 */
};

/* Whether this is a valid DNS name. Other nodes can announce any text as a name, so we check it
 * before writing it into weft-dns's table. */
static bool is_host_name(const char *name)
{
	for (const char *at = name;; at++) {
		size_t len = strspn(at, TEXT_ALNUM "-_");

		at += len;
		if (len == 0 || len > 63 || at - name > NAME_LEN_MAX)
			return false;
		if (*at != '.')
			return !*at;
	}
}

static const char *address_text(const struct listing *to, const char *mark, uint32_t ip4)
{
	struct ip twin = ip_from4(ip4), ip = flow_end_twin(to->ctx, &twin, to->ip_len);

	return arena_printf(to->arena, "%s%s", mark,
			    ip.len ? text_ip(TEXT_BUF(IP), ip.b, ip.len) : "-");
}

static void add_line(const struct listing *to, const char *key, const char *scope,
		     const char *value)
{
	to->sink->add(to->sink->arg, key, scope, value);
}

static void list_pod(const struct listing *to, const struct named_pod *pod)
{
	const char *address = address_text(to, pod->is_down ? "~" : "", pod->address);
	const char **names = names_of(pod, to->arena);

	if (!is_host_name(pod->network))
		return;
	for (const char **name = names; *name; name++)
		if (is_host_name(*name))
			add_line(to, *name, scope_of(pod, *name), address);
	if (!is_host_name(names[0]))
		return;
	add_line(to, address_text(to, "=", pod->ip), pod->network,
		 full_name(pod, names[0], to->arena));
	if (pod->address != pod->ip)
		add_line(to, address_text(to, "=", pod->address), pod->network,
			 full_name(pod, names[0], to->arena));
}

static void list_node(const struct listing *to, const struct peer_row *row)
{
	uint32_t ip = flow_node_address(to->ctx, &row->uid);

	if (row->status != PEER_ATTACHED || !ip || !is_host_name(row->name))
		return;
	add_line(to, row->name, SCOPE_NODES, address_text(to, "", ip));
	add_line(to, address_text(to, "=", ip), SCOPE_NODES,
		 arena_printf(to->arena, "%s.node.weft", row->name));
}

/* Tells weft-dns where to forward this pod's queries for external names. Queries can be used to
 * smuggle data out, so a pod that may not send traffic out of the cluster gets no upstream
 * resolver. A container that is also on a Docker bridge can bypass Weft anyway, so its queries are
 * left to Docker's resolver. */
static void list_upstreams(const struct listing *to, const char *key, const struct pod *pod,
			   bool has_bridge)
{
	const char *resolver = identity_label(pod->identity, LABEL_RESOLVER) ?: "";
	bool docker_knows_more = has_bridge || *resolver || pod->identity->incomplete;

	if (!acl_may_send_out(to->ctx->policies, pod->ip)) {
		if (has_bridge || pod->identity->incomplete)
			add_line(to, key, "ask", has_bridge ? "docker" : "later");
	} else if (strcmp(resolver, RESOLVER_CUSTOM) == 0) {
		add_line(to, key, "ask", "docker");
	} else {
		/* Docker does not use the host's servers for a container to which it has given no
		 * gateway. */
		add_line(to, key, "ask", docker_knows_more ? "both" : "host");
	}
}

/* Returns true if the container is on a bridge too. */
static bool list_bridges(const struct listing *to, const char *key, const struct pod *pod)
{
	const struct labels *labels = &identity_unpack(pod->identity, to->arena)->labels;
	bool has_bridge = false;

	for (const struct label *label = labels->items; label < labels->items + labels->n;
	     label++) {
		const char *id;

		if (!begins_with(label->key, LABEL_BRIDGE))
			continue;
		id = label->key + strlen(LABEL_BRIDGE);
		has_bridge = true;
		add_line(to, key, "bridge", id);
		if (*label->value)
			add_line(to, key, arena_printf(to->arena, "+%s", id), label->value);
	}
	return has_bridge;
}

static void list_client(const struct listing *to, const struct pod *pod)
{
	const struct held_identity *identity = acl_identity_at(to->ctx->policies, pod->ip);
	const char *key = address_text(to, "@", pod->ip);
	const struct labels *labels;

	if (!identity || !pod->identity)
		return;
	labels = &identity_unpack(identity, to->arena)->labels;
	if (!containers_include(pod))
		add_line(to, key, "network", WEFT_NETWORK);
	for (size_t i = 0; i < labels->n; i++)
		if (begins_with(labels->items[i].key, LABEL_MEMBER))
			add_line(to, key, "network", labels->items[i].key + strlen(LABEL_MEMBER));
	list_upstreams(to, key, pod, list_bridges(to, key, pod));
}

static void list_family(const struct policy_ctx *ctx, const struct name_sink *sink,
			struct ip_prefix range)
{
	SCOPED_ARENA(arena);
	struct listing to = { ctx, sink, &arena, range.ip.len };

	add_line(&to, "@", "range",
		 arena_printf(&arena, "%s/%u", text_ip(TEXT_BUF(IP), range.ip.b, range.ip.len),
			      range.len));
	for (size_t i = 0; i < ctx->view->n_peers; i++, arena_reset(&arena))
		list_node(&to, &ctx->view->peers[i]);
	for (size_t i = 0; i < ctx->ipam->pods.n; i++, arena_reset(&arena))
		list_client(&to, ctx->ipam->pods.items[i]);
	for (struct named_pod pod = { 0 }; names_next_pod(ctx, &pod); arena_reset(&arena))
		list_pod(&to, &pod);
}

void names_list(const struct policy_ctx *ctx, const struct name_sink *sink)
{
	struct prefix range = ctx->settings->range;

	if (!ctx->settings->ipv6_only)
		list_family(ctx, sink, ip_prefix_from4(range));
	if (!prefix48_is_none(ctx->ipam->ipv6.prefix))
		list_family(ctx, sink, ip6_of_blocks(ctx->ipam->ipv6.prefix, range, range));
}

bool names_are_relearnt(const struct policy_ctx *ctx)
{
	enum { RELEARN_MS = 10000 };

	return instant_diff_ms(ctx->out->now, ctx->node->started_at) >= RELEARN_MS ||
	       !slices_missing(ctx);
}

uint64_t names_local_version(const struct policy_ctx *ctx)
{
	return ctx->slices->n_local_changes;
}

uint64_t names_pods_version(const struct policy_ctx *ctx)
{
	const struct members *members = &ctx->member->members;
	uint64_t sum =
		ctx->slices->digest + ctx->slices->n_local_changes + ctx->enforcing.n_filters;

	if (ctx->slices->n == 0)
		return sum;
	for (size_t slot = 0; (slot = bitmap_next(&members->suspected, slot)) != BITMAP_NONE;
	     slot++)
		sum += (uint64_t)(slot + 1) << 32;
	for (size_t i = 0; i < ctx->route->peers.n; i++)
		if (ctx->route->peers.items[i]->verdict.state == PATH_SILENT)
			sum += (uint64_t)(i + 1) << 48;
	return sum;
}

uint64_t names_version(const struct policy_ctx *ctx)
{
	return names_pods_version(ctx) + ctx->member->members.digest + ctx->view->version;
}
