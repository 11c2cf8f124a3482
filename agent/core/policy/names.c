/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the DNS names of all pods from the endpoint slices, for daemon/names.c. A pod is NAME.weft
 * in the namespace "default", and NAME.NAMESPACE.weft elsewhere. Its aliases travel as labels.
 */
#include "core/policy/private.h"

#include "base/text.h"

/* Other nodes choose these texts, and dnsmasq reads them. */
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

static void list_name(const struct policy_ctx *ctx, const struct name_sink *sink, uint32_t ip4,
		      const char *name)
{
	struct ip ip = ip_from4(ip4), ip6 = flow_end_twin(ctx, &ip, 16);

	if (!is_host_name(name))
		return;
	if (!ctx->settings->ipv6_only)
		sink->add(sink->arg, &ip, name);
	if (ip6.len)
		sink->add(sink->arg, &ip6, name);
}

static void list_pod(const struct policy_ctx *ctx, const struct name_sink *sink, uint32_t ip)
{
	const struct held_identity *identity = acl_identity_at(ctx->policies, ip);
	const char *name = slices_name_at(ctx, ip);
	const struct labels *labels;
	const char *domain = "weft";
	SCOPED_ARENA(arena);

	if (!identity)
		return;
	if (strcmp(identity->ns, DEFAULT_NAMESPACE) != 0)
		domain = arena_printf(&arena, "%s.weft", identity->ns);
	if (strchr(name, '/'))
		name = strchr(name, '/') + 1;
	list_name(ctx, sink, ip, arena_printf(&arena, "%s.%s", name, domain));
	labels = &identity_unpack(identity, &arena)->labels;
	for (size_t i = 0; i < labels->n; i++) {
		const char *key = labels->items[i].key;

		if (begins_with(key, ALIAS_LABEL) && strcmp(key += strlen(ALIAS_LABEL), name) != 0)
			list_name(ctx, sink, ip, arena_printf(&arena, "%s.%s", key, domain));
	}
}

void names_list(const struct policy_ctx *ctx, const struct name_sink *sink)
{
	for (uint32_t ip = 0; (ip = slices_find(ctx, NULL, ip));)
		list_pod(ctx, sink, ip);
}

uint64_t names_version(const struct policy_ctx *ctx)
{
	enum { RELEARN_MS = 10000 };

	if (instant_diff_ms(ctx->out->now, ctx->node->started_at) < RELEARN_MS &&
	    slices_missing(ctx))
		return 0;
	return ctx->slices->digest + ctx->slices->n_local_changes;
}
