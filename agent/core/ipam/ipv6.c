/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether this node's pods get IPv6 addresses, and from which prefix (protocol.md 3.9).
 * IPv6 addresses and routes need no state of their own, because they are derived from the IPv4 ones
 * and this prefix (api/types.h).
 *
 * IPv6 problems never affect IPv4. While IPv6 cannot work, new pods get only IPv4, and `weftctl
 * status` explains why. With --families v6 they are refused instead (pod/requests.c).
 */
#include "core/ipam/private.h"

#include "base/text.h"

static const char *prefix_text(struct ipam_ctx *ctx, struct prefix48 prefix)
{
	struct ip_prefix whole = prefix48_whole(prefix);

	return out_text(ctx->out, "%s/%u", text_ip(TEXT_BUF(IP), whole.ip.b, whole.ip.len),
			whole.len);
}

/* ---- choosing the IPv6 prefix for this node's pods */

static bool flags_allow(const struct ipam_ctx *ctx, struct prefix48 prefix)
{
	struct prefix48 flag = ctx->settings->v6_prefix;

	return ctx->settings->ipv6 && (prefix48_is_none(flag) || prefix48_eq(flag, prefix));
}

static bool serve_prefix(struct ipam_ctx *ctx, struct prefix48 prefix)
{
	if (!flags_allow(ctx, prefix))
		prefix = (struct prefix48){ 0 };
	if (prefix48_eq(prefix, ctx->ipv6.prefix))
		return false;
	ctx->ipv6.prefix = prefix;
	if (!prefix48_is_none(prefix))
		out_log(ctx->out, TRACE_INFO, "ipalloc: pods %s IPv6 addresses from %s",
			ctx->settings->ipv6_only ? "get only" : "also get",
			prefix_text(ctx, prefix));
	return true;
}

void ipv6_start(struct ipam_ctx *ctx)
{
	struct prefix48 saved = ctx->ipv6.prefix;

	for (size_t i = 0; i < ctx->pods.n && prefix48_is_none(saved); i++)
		saved = ctx->pods.items[i]->prefix6;
	ctx->ipv6 = (struct ipv6){ .look_at = ctx->out->now };
	(void)serve_prefix(ctx, saved);
}

bool ipv6_view_changed(struct ipam_ctx *ctx)
{
	return serve_prefix(ctx, ledger_prefix6(ctx->view));
}

static bool flag_differs(const struct ipam_ctx *ctx)
{
	return ctx->settings->ipv6 && ctx->view->version > 0 &&
	       !flags_allow(ctx, ledger_prefix6(ctx->view));
}

static bool mtu_fits(const struct ipam_ctx *ctx)
{
	return ctx->node->last_mtu >= IP6_MTU_MIN;
}

bool ipv6_exceeds_mtu(const struct ipam_ctx *ctx)
{
	return ctx->node->underlay.have && !mtu_fits(ctx);
}

/* ---- finding out which other nodes use IPv6 */

struct others {
	unsigned n;
	const char *name; /* the name of one of the `n` nodes, for use in messages */
};

/* Whether another node uses IPv6. This is unknown until we have received its announcement. */
enum ipv6_use { IPV6_UNKNOWN, IPV6_USED, IPV6_UNUSED };

static struct others find_others(const struct ipam_ctx *ctx, enum ipv6_use wanted)
{
	struct others others = { 0 };

	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];
		const struct member *member = members_by_uid(&ctx->member->members, &row->uid);
		enum ipv6_use use = !member ? IPV6_UNKNOWN : member->ipv6 ? IPV6_USED : IPV6_UNUSED;

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid))
			continue;
		if (use == wanted && others.n++ == 0)
			others.name = row->name;
	}
	return others;
}

/* Returns the name of a node whose pods may be using the ledger's prefix, or NULL. The leader does
 * not change the prefix while there is such a node, so that a wrong --v6-prefix cannot break
 * running pods. */
static const char *find_prefix_user(const struct ipam_ctx *ctx)
{
	const char *user = find_others(ctx, IPV6_USED).name;

	return user ? user : find_others(ctx, IPV6_UNKNOWN).name;
}

/* ---- after each event: logging IPv6 errors, and applying --v6-prefix on the leader */

static void log_errors(struct ipam_ctx *ctx)
{
	unsigned errors = (flag_differs(ctx) ? 1U : 0) |
			  (ctx->node->kernel.no_ipv6.text[0] ? 2U : 0) |
			  (ipv6_exceeds_mtu(ctx) ? 4U : 0);

	if (!ctx->settings->ipv6 || errors == ctx->ipv6.logged)
		return;
	ctx->ipv6.logged = errors;
	if (errors)
		out_log(ctx->out, TRACE_WARN, "no IPv6 on this node: %s -> new pods %s%s",
			ipv6_trouble(ctx),
			ctx->settings->ipv6_only ? "are refused" : "get only IPv4",
			ipv6_exceeds_mtu(ctx) ? ", and running pods lose IPv6 to other nodes" : "");
	else
		out_event(ctx->out, TRACE_INFO, "IPv6 can work on this node -> new pods get it");
}

struct instant ipv6_deadline(const struct ipam_ctx *ctx)
{
	return flag_differs(ctx) && ledger_writer_is_active(ctx->node->writer) ? ctx->ipv6.look_at
									       : instant_never();
}

void ipv6_run(struct ipam_ctx *ctx)
{
	struct command command;

	log_errors(ctx);
	if (!instant_reached(ctx->out->now, ipv6_deadline(ctx)))
		return;
	ctx->ipv6.look_at = instant_add_ms(ctx->out->now, IPV6_LOOK_MS);
	if (RULE(prefix_unused, find_prefix_user(ctx)))
		return;
	command = (struct command){ .uid = ctx->settings->uid,
				    .op = COMMAND_PREFIX,
				    .prefix6 = ctx->settings->v6_prefix };
	(void)ledger_writer_submit(ctx->node->writer, 0, &command,
				   ctx->out); /* if this fails, it is retried at look_at */
}

/* ---- the IPv6 addresses of individual pods */

struct prefix48 ipv6_for_new_pod(const struct ipam_ctx *ctx)
{
	return mtu_fits(ctx) && !ctx->node->kernel.no_ipv6.text[0] ? ctx->ipv6.prefix
								   : (struct prefix48){ 0 };
}

struct ip ipv6_of_pod(const struct ipam_ctx *ctx, const struct pod *pod)
{
	return ip6_of(pod->prefix6, ctx->settings->range, pod->ip);
}

const char *ipv6_pod_address_text(struct ipam_ctx *ctx, const struct pod *pod)
{
	struct ip ip = pod->ipv6_only ? ipv6_of_pod(ctx, pod) : ip_from4(pod->ip);

	return out_text(ctx->out, "%s", text_ip(TEXT_BUF(IP), ip.b, ip.len));
}

/* ---- IPv6 errors and warnings for `weftctl status` */

static const char *format_prefix_mismatch(struct ipam_ctx *ctx)
{
	const char *user = find_prefix_user(ctx);

	return out_text(
		ctx->out,
		"--v6-prefix is %s, but the cluster has %s: remove the flag here; to change "
		"the cluster's prefix, set the flag on %s",
		prefix_text(ctx, ctx->settings->v6_prefix),
		prefix_text(ctx, ledger_prefix6(ctx->view)),
		user ? out_text(ctx->out, "all nodes (%.64s may still use the old one)", user)
		     : "the leader");
}

const char *ipv6_trouble(struct ipam_ctx *ctx)
{
	if (!ctx->settings->ipv6)
		return NULL;
	if (flag_differs(ctx))
		return format_prefix_mismatch(ctx);
	if (ipv6_exceeds_mtu(ctx))
		return out_text(ctx->out,
				"pods have MTU %u, and IPv6 needs %u: raise the MTU of %s by %u",
				node_pod_mtu(&ctx->node->underlay), IP6_MTU_MIN,
				ctx->node->underlay.dev,
				IP6_MTU_MIN - node_pod_mtu(&ctx->node->underlay));
	if (ctx->node->kernel.no_ipv6.text[0])
		return ctx->node->kernel.no_ipv6.text;
	return prefix48_is_none(ctx->ipv6.prefix) ? "the cluster's prefix is not known yet" : NULL;
}

static const char *warn_of_others(struct ipam_ctx *ctx)
{
	bool serves = !prefix48_is_none(ctx->ipv6.prefix);
	struct others differ = find_others(ctx, serves ? IPV6_UNUSED : IPV6_USED);

	if (differ.n == 0 || serves != ctx->settings->ipv6)
		return NULL;
	return out_text(
		ctx->out,
		"%s%s %s IPv6, unlike this node, so only IPv4 works between them: give all "
		"nodes the same --families and --v6-prefix",
		differ.name, differ.n > 1 ? out_text(ctx->out, " and %u more", differ.n - 1) : "",
		serves ? (differ.n > 1 ? "have no" : "has no") : (differ.n > 1 ? "have" : "has"));
}

static const char *warn_of_pods(struct ipam_ctx *ctx, unsigned n, const char *what)
{
	return out_text(ctx->out, "%u pod%s here with %s: recreate %s ('weftctl pods' says which)",
			n, plural(n), what, n == 1 ? "it" : "them");
}

size_t ipv6_warnings(struct ipam_ctx *ctx, const char *ret[static IPV6_WARNINGS_MAX])
{
	const char *others = warn_of_others(ctx);
	unsigned without = 0, without4 = 0, dead = 0;
	size_t n = 0;

	for (size_t i = 0; i < ctx->pods.n; i++) {
		const struct pod *pod = ctx->pods.items[i];

		if (prefix48_is_none(pod->prefix6))
			without++;
		else if (!pod_is_under(pod, ctx->ipv6.prefix))
			dead++;
		else if (pod->ipv6_only && !ctx->settings->ipv6_only)
			without4++;
	}
	if (others)
		ret[n++] = others;
	if (dead > 0)
		ret[n++] = warn_of_pods(ctx, dead, "an IPv6 address that is no longer routed");
	if (without > 0 && ctx->settings->ipv6 && !ipv6_trouble(ctx))
		ret[n++] = warn_of_pods(ctx, without, "no IPv6 address");
	else if (without4 > 0)
		ret[n++] = warn_of_pods(ctx, without4, "no IPv4 address");
	return n;
}
