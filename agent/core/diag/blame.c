/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the trace of an attempt that has failed, and says whether a node is to blame
 * (docs/internals/promises.md). trace_hops.c describes what happened to any packet. Here we know
 * what should have happened, so a packet that goes elsewhere is as bad as one that is dropped.
 */
#include "core/diag/private.h"

#include "base/text.h"
#include "weft/net.h"

#define REDIRECTED      "gets another destination from a NAT rule"
#define STUCK_IN_TUNNEL "enters the tunnel, but no tunnel packet leaves"

struct reading {
	struct diag_ctx *ctx;
	const struct trace_facts *facts;
	const struct journey *journey;
	size_t which; /* SENDER or RECEIVER */
	struct blame *ret;
};

/* Always returns true, for "the packet ends here". */
static bool conclude(struct reading *q, enum blame_kind kind, const char *why)
{
	q->ret->kind = kind;
	q->ret->node = q->facts->sides[q->which].uid;
	text_line(q->ret->why, "%s", out_printable(q->ctx->out, why));
	return true;
}

/* The chains of kube-proxy, and of the policy controllers that run beside a pod network. */
static bool is_policy(const struct packet_trace *seen)
{
	return seen->by_policy || begins_with(seen->chain, "KUBE-") ||
	       begins_with(seen->chain, "cali-") || begins_with(seen->table, "kube-");
}

/* These chains of ours refuse a sender of too many queries or connections. */
static bool is_flood(const struct packet_trace *seen)
{
	return strcmp(seen->table, "weft") == 0 &&
	       (strcmp(seen->chain, "input") == 0 || strcmp(seen->chain, "front_choose") == 0 ||
		strcmp(seen->chain, "front_admit") == 0);
}

/* Any local user may read the status, so the rule's text stays out of it. */
static bool blame_drop(struct reading *q, const struct packet_trace *seen)
{
	struct out *out = q->ctx->out;
	const char *rule = seen->handle ? out_text(out, "the rule with handle %llu in",
						   (unsigned long long)seen->handle)
					: "the policy of";
	bool is_ours = strcmp(seen->table, "weft") == 0;
	bool may_be_ban = q->journey->is_of_stranger && seen->handle && seen->tests_source;

	/* Our own rules close up against a node that is absent. */
	if (is_policy(seen) || is_flood(seen) || (is_ours ? q->journey->lacks_peer : may_be_ban))
		return conclude(q, BLAME_NOBODY, "");
	q->ret->is_by_rule = !is_ours;
	return conclude(q, BLAME_NODE,
			out_text(out, "is dropped by %s chain %s %s %s", rule, seen->family,
				 seen->table, seen->chain));
}

static bool blame_vanishing(struct reading *q, const struct capture_message *news)
{
	if (news->onward.state == ROUTE_LOOKUP_NO_ROUTE)
		return conclude(q, BLAME_NODE, "has no route, or an 'ip rule' forbids it");
	if (news->onward.state == ROUTE_LOOKUP_REFUSED)
		return conclude(q, BLAME_NODE,
				"is not forwarded: look at forwarding, rp_filter and 'ip rule'");
	return conclude(q, BLAME_NODE,
			news->legacy ? "vanishes, perhaps in a rule of iptables-legacy"
				     : "vanishes, although no firewall rule drops it");
}

/* The receiver has not seen the packet that the sender has put into the tunnel. */
static bool blame_gap(struct reading *q)
{
	const struct capture_message *sent = &q->facts->sides[SENDER].news;

	if (sent->tunnel.verdict != PACKET_IS_LEFT && trace_hint_device(sent->packet.out)) {
		q->which = SENDER;
		return conclude(q, BLAME_NODE, STUCK_IN_TUNNEL);
	}
	if (!q->facts->had_time)
		return conclude(q, BLAME_UNKNOWN, "");
	return conclude(q, BLAME_NODE,
			out_text(q->ctx->out, "leaves %s, but does not come out of the tunnel",
				 q->facts->sides[SENDER].name));
}

static bool blame_absence(struct reading *q, const struct capture_message *news)
{
	if (news->lossy || (q->which == RECEIVER && q->journey->lacks_peer))
		return conclude(q, BLAME_UNKNOWN, "");
	if (q->which == RECEIVER)
		return blame_gap(q);
	/* weft-dns may ignore or forward a container's query, but not the doctor's. */
	if (q->journey->starts_at_dns && q->facts->is_urged)
		return conclude(q, BLAME_NODE, "never comes: restart weft-dns");
	/* A real client may have given up, but a server answers and the doctor keeps on. */
	if (q->journey->starts_at_pod && news->back.has_filter &&
	    (q->facts->answer || q->facts->is_urged))
		return conclude(q, BLAME_NODE,
				out_text(q->ctx->out, "never comes, and %s has a tc filter",
					 news->back.device));
	return conclude(q, q->facts->answer ? BLAME_SILENCE : BLAME_UNKNOWN, "");
}

static bool is_veth(const char *device)
{
	return begins_with(device, "wf");
}

/* Returns false if the packet has got where it should on this node. */
static bool blame_straying(struct reading *q, const struct packet_trace *seen, bool is_last)
{
	const struct journey *journey = q->journey;
	bool is_local = seen->verdict == PACKET_IS_LOCAL, is_tunnel = trace_hint_device(seen->out);
	bool keeps_source = !is_last || (journey->ends_at_pod && !q->facts->answer);
	bool is_on_course = !is_last ? is_tunnel || q->ctx->settings->native_routing
				     : !is_tunnel && is_veth(seen->out) == journey->ends_at_pod;
	struct out *out = q->ctx->out;

	if (is_local && !(is_last && journey->may_end_at_host))
		return conclude(q, BLAME_NODE, "is delivered to the host itself");
	if (!ip_eq(&seen->last.to, &journey->to) &&
	    flow_end_at(q->ctx->policy, &seen->last.to).type == END_POD && journey->may_be_anothers)
		return conclude(q, BLAME_UNKNOWN, "");
	if (!ip_eq(&seen->last.to, &journey->to))
		return conclude(q, BLAME_NODE, REDIRECTED);
	if (keeps_source && !ip_eq(&seen->last.from, &seen->first.from))
		return conclude(q, BLAME_NODE, "gets another source from a NAT rule");
	if (is_last && journey->is_masqueraded && is_on_course &&
	    ip_eq(&seen->last.from, &seen->first.from))
		return conclude(q, BLAME_NODE,
				"misses its NAT rule: look for a foreign mark or 'notrack'");
	if (!is_local && !is_on_course)
		return conclude(q, BLAME_NODE,
				out_text(out, "is routed to the wrong interface, %s", seen->out));
	return false;
}

/* WireGuard sends nothing without its peer, but VXLAN does. A capture knows the tunnel packet by
 * the addresses with which the inner one came. */
static bool should_see_tunnel(const struct capture_message *news)
{
	const struct packet_trace *seen = &news->packet;

	return strcmp(seen->out, WEFT_TUNNEL_NAME) == 0 && news->onward.remote.len > 0 &&
	       ip_eq(&seen->first.from, &seen->last.from) && ip_eq(&seen->first.to, &seen->last.to);
}

/* Returns false if the packet has passed this node. */
static bool blame_side(struct reading *q, bool is_last)
{
	const struct capture_message *news = &q->facts->sides[q->which].news;
	const struct packet_trace *seen = &news->packet;

	if (news->step == CAPTURE_UNKNOWN && q->journey->lacks_peer)
		return false; /* the cause may be on our side all the same */
	if (news->step != CAPTURE_ENDED)
		return conclude(q, BLAME_UNKNOWN, "");
	if (seen->is_reset && q->which == SENDER && *seen->in)
		return conclude(q, BLAME_CLOSED_PORT, "");
	/* Our own rules refuse what another program has sent astray. */
	if (seen->verdict == PACKET_IS_DROPPED && strcmp(seen->table, "weft") == 0 &&
	    !seen->by_policy && !ip_eq(&seen->last.to, &seen->first.to) &&
	    !ip_eq(&seen->last.to, &q->journey->to))
		return conclude(q, BLAME_NODE, REDIRECTED);
	if (seen->verdict == PACKET_IS_DROPPED)
		return blame_drop(q, seen);
	if (news->tunnel.verdict == PACKET_IS_DROPPED)
		return blame_drop(q, &news->tunnel);
	if (seen->verdict == PACKET_IS_UNSEEN)
		return blame_absence(q, news);
	if (seen->verdict == PACKET_IS_SEEN)
		return blame_vanishing(q, news);
	if (blame_straying(q, seen, is_last))
		return true;
	if (!is_last && q->journey->lacks_peer && should_see_tunnel(news) &&
	    news->tunnel.verdict != PACKET_IS_LEFT)
		return conclude(q, BLAME_NODE, STUCK_IN_TUNNEL);
	if (is_last && q->facts->answer && news->onward.has_filter)
		return conclude(q, BLAME_NODE,
				out_text(q->ctx->out, "gets as far as %s, which has a tc filter",
					 seen->out));
	return false;
}

struct blame blame_of(struct diag_ctx *ctx, const struct trace_facts *facts,
		      const struct journey *journey)
{
	struct blame blame = { BLAME_ARRIVES };
	struct reading q = { ctx, facts, journey, SENDER, &blame };
	bool has_receiver = !uid_is_zero(&facts->sides[RECEIVER].uid);

	if (blame_side(&q, !has_receiver) || !has_receiver)
		return blame;
	q.which = RECEIVER;
	(void)blame_side(&q, true);
	return blame;
}
