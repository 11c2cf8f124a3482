/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ipam/ipv6.h"

#include "base/text.h"
#include "core/node/node.h"

static const char *prefix_text(struct core *core, struct prefix48 prefix)
{
	struct ip_prefix whole = prefix48_whole(prefix);

	return out_text(&core->out, "%s/%u", text_ip(TEXT_BUF(IP), whole.ip.b, whole.ip.len),
			whole.len);
}

/* ---- the prefix */

static bool flags_allow(const struct core *core, struct prefix48 prefix)
{
	struct prefix48 flag = core->settings.v6_prefix;

	return core->settings.ipv6 && (prefix48_is_none(flag) || prefix48_eq(flag, prefix));
}

static bool serve_prefix(struct core *core, struct prefix48 prefix)
{
	if (!flags_allow(core, prefix))
		prefix = (struct prefix48){ 0 };
	if (prefix48_eq(prefix, core->ipv6.prefix))
		return false;
	core->ipv6.prefix = prefix;
	if (!prefix48_is_none(prefix))
		out_trace(&core->out, TRACE_INFO, "ipalloc: pods also get IPv6 addresses from %s",
			  prefix_text(core, prefix));
	return true;
}

void ipv6_start(struct core *core)
{
	struct prefix48 saved = core->ipv6.prefix;

	for (size_t i = 0; i < core->pods.n && prefix48_is_none(saved); i++)
		saved = core->pods.items[i]->prefix6;
	core->ipv6 = (struct ipv6){ .look_at = core->out.now };
	(void)serve_prefix(core, saved);
}

bool ipv6_view_changed(struct core *core)
{
	return serve_prefix(core, ledger_prefix6(&core->view));
}

static bool flag_differs(const struct core *core)
{
	return core->settings.ipv6 && core->view.version > 0 &&
	       !flags_allow(core, ledger_prefix6(&core->view));
}

static bool mtu_fits(const struct core *core)
{
	return core_pod_mtu(&core->underlay) >= IP6_MTU_MIN;
}

bool ipv6_exceeds_mtu(const struct core *core)
{
	return core->underlay.have && !mtu_fits(core);
}

/* ---- the other nodes */

struct others {
	unsigned n;
	const char *name; /* of one of them */
};

static void count_other(struct others *others, const char *name)
{
	if (others->n++ == 0)
		others->name = name;
}

struct census {
	struct others with, without, unheard;
};

static struct census take_census(const struct core *core)
{
	struct census census = { 0 };

	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[i];
		const struct member *member = members_by_uid(&core->members, &row->uid);

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &core->settings.uid))
			continue;
		if (!member)
			count_other(&census.unheard, row->name);
		else
			count_other(member->ipv6 ? &census.with : &census.without, row->name);
	}
	return census;
}

/* A node whose pods may use the ledger's prefix, or NULL. One keeper with a wrong flag must not
 * take their addresses away. */
static const char *find_prefix_user(const struct core *core)
{
	struct census census = take_census(core);

	return census.with.n > 0 ? census.with.name : census.unheard.name;
}

/* ---- each step */

static void log_trouble(struct core *core)
{
	unsigned troubles = (flag_differs(core) ? 1U : 0) | (core->kernel.no_ipv6[0] ? 2U : 0) |
			    (ipv6_exceeds_mtu(core) ? 4U : 0);

	if (!core->settings.ipv6 || troubles == core->ipv6.logged)
		return;
	core->ipv6.logged = troubles;
	if (troubles)
		out_trace(&core->out, TRACE_WARN,
			  "no IPv6 on this node: %s -> new pods get IPv4 alone%s",
			  ipv6_trouble(core),
			  ipv6_exceeds_mtu(core) ? ", and running pods lose IPv6 to other nodes"
						 : "");
	else
		out_event(&core->out, TRACE_INFO, "IPv6 can work on this node -> new pods get it");
}

struct instant ipv6_deadline(const struct core *core)
{
	return flag_differs(core) && keeper_is_active(core->keeper) ? core->ipv6.look_at
								    : instant_never();
}

void ipv6_run(struct core *core)
{
	struct command command;

	log_trouble(core);
	if (!instant_reached(core->out.now, ipv6_deadline(core)))
		return;
	core->ipv6.look_at = instant_add_ms(core->out.now, IPV6_LOOK_MS);
	if (!GUARD(prefix_unused, !find_prefix_user(core)))
		return;
	command = (struct command){ .uid = core->settings.uid,
				    .op = COMMAND_PREFIX,
				    .prefix6 = core->settings.v6_prefix };
	(void)keeper_submit(core->keeper, 0, &command, &core->out); /* the next look retries */
}

/* ---- pods */

struct prefix48 ipv6_for_new_pod(const struct core *core)
{
	return mtu_fits(core) && !core->kernel.no_ipv6[0] ? core->ipv6.prefix
							  : (struct prefix48){ 0 };
}

struct ip ipv6_of_pod(const struct core *core, const struct pod *pod)
{
	return ip6_of(pod->prefix6, core->settings.range, pod->ip);
}

/* ---- status */

static const char *say_flag_differs(struct core *core)
{
	const char *user = find_prefix_user(core);

	return out_text(
		&core->out,
		"--v6-prefix is %s, but the cluster has %s: remove the flag here; to change "
		"the cluster's prefix, set the flag on %s",
		prefix_text(core, core->settings.v6_prefix),
		prefix_text(core, ledger_prefix6(&core->view)),
		user ? out_text(&core->out, "all nodes (%.64s may still use the old one)", user)
		     : "the keeper");
}

const char *ipv6_trouble(struct core *core)
{
	if (!core->settings.ipv6)
		return NULL;
	if (flag_differs(core))
		return say_flag_differs(core);
	if (ipv6_exceeds_mtu(core))
		return out_text(&core->out,
				"pods have MTU %u, and IPv6 needs %u: raise the MTU of %s by %u",
				core_pod_mtu(&core->underlay), IP6_MTU_MIN, core->underlay.dev,
				IP6_MTU_MIN - core_pod_mtu(&core->underlay));
	if (core->kernel.no_ipv6[0])
		return core->kernel.no_ipv6;
	return prefix48_is_none(core->ipv6.prefix) ? "the cluster's prefix is not known yet" : NULL;
}

static const char *warn_of_others(struct core *core)
{
	struct census census = take_census(core);
	bool serves = !prefix48_is_none(core->ipv6.prefix);
	struct others differ = serves ? census.without : census.with;

	if (differ.n == 0 || serves != core->settings.ipv6)
		return NULL;
	return out_text(
		&core->out,
		"%s%s %s IPv6, unlike this node, so only IPv4 works between them: give all "
		"nodes the same --families and --v6-prefix",
		differ.name, differ.n > 1 ? out_text(&core->out, " and %u more", differ.n - 1) : "",
		serves ? (differ.n > 1 ? "have no" : "has no") : (differ.n > 1 ? "have" : "has"));
}

static const char *warn_of_pods(struct core *core, unsigned n, const char *what)
{
	return out_text(&core->out,
			"%u pod%s here with %s: recreate %s ('weftctl pods' says which)", n,
			n == 1 ? "" : "s", what, n == 1 ? "it" : "them");
}

size_t ipv6_warnings(struct core *core, const char *ret[static IPV6_WARNINGS_MAX])
{
	const char *others = warn_of_others(core);
	unsigned without = 0, dead = 0;
	size_t n = 0;

	for (size_t i = 0; i < core->pods.n; i++) {
		const struct pod *pod = core->pods.items[i];

		if (prefix48_is_none(pod->prefix6))
			without++;
		else if (!pod_is_under(pod, core->ipv6.prefix))
			dead++;
	}
	if (others)
		ret[n++] = others;
	if (dead > 0)
		ret[n++] = warn_of_pods(core, dead, "an IPv6 address that is no longer routed");
	if (without > 0 && core->settings.ipv6 && !ipv6_trouble(core))
		ret[n++] = warn_of_pods(core, without, "no IPv6 address");
	return n;
}
