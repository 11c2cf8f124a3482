/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Turns the captures of two kernels into a list of hops, a verdict and a suggested command (for
 * trace.c). Another node may lie, so each hop is attributed to the node that reported it, and a
 * name goes into a command only if it contains no special characters.
 *
 * The result is the output of `weftctl trace`. A capture covers both the flow's own ("inner")
 * packet and the VXLAN or WireGuard "tunnel packet" that carries it.
 */
#include "core/diag/private.h"

#include "base/text.h"

struct hop_builder {
	struct diag_ctx *ctx;
	struct out *out;
	const struct trace_facts *facts;
	Weft__Local__Trace *report;
	const char *node;      /* the node whose hops are being added */
	bool silent;           /* no node has seen a packet so far */
	size_t which;          /* SENDER or RECEIVER */
	uint32_t mtu;          /* the smallest MTU seen so far, or 0 */
	const char *narrowest; /* the device with that MTU */
	bool refused;          /* a network policy refused the packet */
	bool met_closed_host;  /* the rules that close hosts to pods or to clients dropped it */
	bool is_confined;      /* those for pods with an exit did */
};

static bool is_final(const struct packet_trace *seen)
{
	return seen->verdict > PACKET_IS_SEEN;
}

static bool enters_tunnel(const struct packet_trace *seen)
{
	return seen->verdict == PACKET_IS_LEFT && trace_hint_device(seen->out);
}

static bool is_delivered(const struct packet_trace *seen)
{
	return seen->verdict == PACKET_IS_LOCAL ||
	       (seen->verdict == PACKET_IS_LEFT && strncmp(seen->out, "wf", 2) == 0);
}

static bool is_translated(const struct packet_trace *seen)
{
	bool is_same = ip_eq(&seen->first.from, &seen->last.from) &&
		       ip_eq(&seen->first.to, &seen->last.to);

	return is_final(seen) && seen->last.to.len > 0 && !is_same;
}

/* Whether the capture should also see a tunnel packet. It recognises one by the original inner
 * addresses, so it misses the tunnel packet if NAT has changed them. */
static bool awaits_tunnel(const struct packet_trace *seen)
{
	return enters_tunnel(seen) && !is_translated(seen);
}

bool trace_hops_are_complete(const struct capture_message *news)
{
	if (awaits_tunnel(&news->packet))
		return is_final(&news->tunnel);
	return is_final(&news->packet) || news->tunnel.verdict == PACKET_IS_DROPPED;
}

/* ---- helpers that add text, hops, notes and the verdict to the report */

static bool is_wireguard(const struct hop_builder *t, const struct packet_trace *outer)
{
	return trace_hint_port(t->ctx, outer) != t->ctx->settings->vxlan_port;
}

static const char *address_text(struct hop_builder *t, const struct ip *ip)
{
	return out_text(t->out, "%s", text_ip(TEXT_BUF(IP), ip->b, ip->len));
}

static const char *flow_text(struct hop_builder *t, const struct flow *flow)
{
	return out_text(t->out, "%s from %s to %s", acl_format_port(t->out, flow),
			address_text(t, &flow->from), address_text(t, &flow->to));
}

/* Formats a weftctl command for this flow. It uses addresses rather than names, because they mean
 * the same on every node and need no quoting. */
static const char *flow_command(struct hop_builder *t, const char *verb, struct flow flow)
{
	const char *port;

	if (t->facts->answer)
		flow = flow_turned_if(true, t->facts->flow);
	port = acl_format_port(t->out, &flow);
	return out_text(t->out, "weftctl %s %s %s%s", verb,
			address_text(t, t->facts->pod.len ? &t->facts->pod : &flow.from),
			address_text(t, &flow.to),
			strchr(port, ' ') ? "" : out_text(t->out, " %s", port));
}

static void add_hop(struct hop_builder *t, enum hop_result result, const char *text,
		    const char *detail)
{
	Weft__Local__Hop *hop = OUT_NEW(t->out, hop);

	assert(t->report->n_hops < TRACE_HOPS_MAX);
	hop->result = result;
	hop->node = t->node;
	hop->text = out_printable(t->out, text);
	hop->detail = out_printable(t->out, detail);
	t->report->hops[t->report->n_hops++] = hop;
}

static void add_note(struct hop_builder *t, const char *text)
{
	assert(t->report->n_notes < TRACE_NOTES_MAX);
	t->report->notes[t->report->n_notes++] = out_text(t->out, "%s", text);
}

/* Sets the trace's verdict, its summary and the command to run next. HOP_UNKNOWN never replaces an
 * earlier verdict, but a definite result does. */
static void conclude(struct hop_builder *t, enum hop_result verdict, const char *summary,
		     const char *next)
{
	if (verdict == HOP_UNKNOWN && *t->report->summary)
		return;
	t->report->verdict = verdict;
	t->report->summary = summary;
	t->report->next = next;
	t->report->next_node = *next ? t->node : "";
}

/* ---- packets dropped by a network policy or a firewall rule */

static void report_refusal(struct hop_builder *t, const struct packet_trace *seen)
{
	bool is_apart = strcmp(seen->comment, DENY_LOG_APART) == 0;

	t->refused = true;
	add_hop(t, HOP_DROPPED, is_apart ? "refused" : "refused by network policy",
		out_text(t->out, "%s", seen->comment));
	if (is_apart)
		conclude(t, HOP_DROPPED, "refused, because " DENY_LOG_APART, "weftctl names");
	else
		conclude(t, HOP_DROPPED, out_text(t->out, "refused by a policy on %s", t->node),
			 seen->last.protocol == PROTOCOL_ICMP || seen->last.port
				 ? flow_command(t, "policy explain", seen->last)
				 : "weftctl policy");
}

/* Returns a firewall command that would let the dropped packet pass, or NULL if we cannot suggest
 * one. If the command has side effects or is only a partial fix, this also adds a note to the
 * report. */
static const char *find_hint(struct hop_builder *t, const struct packet_trace *seen)
{
	const struct trace_side *side = &t->facts->sides[t->which];
	const struct trace_side *other = &t->facts->sides[t->which == SENDER ? RECEIVER : SENDER];
	struct trace_hint *hint = out_alloc(t->out, sizeof(*hint));
	bool tunnel = seen == &side->news.tunnel;

	if (tunnel ? !trace_hint_tunnel(t->ctx, seen, &side->uid, &other->uid, hint)
		   : !trace_hint_packet(t->ctx, seen, hint))
		return NULL;
	if (tunnel)
		add_note(t, out_text(t->out,
				     "the command opens only the tunnel. Afterwards run "
				     "'weftctl doctor' on %s: the firewall may also "
				     "drop Weft's connections or probes",
				     t->node));
	if (hint->opens_range)
		add_note(t, "the command accepts the pods' whole range, on all ports, before this "
			    "firewall's other rules. If those rules are meant to apply to pods, "
			    "change only the one that drops this packet. Network policies still "
			    "apply");
	if (hint->partial)
		add_note(t, "some nodes are in other networks: repeat the command for them");
	if (hint->tool == HINT_NFT || hint->tool == HINT_IPTABLES)
		add_note(t,
			 "the command lasts until the firewall is reloaded: add its rules to the "
			 "firewall's configuration, too");
	return hint->command;
}

/* Whether to suggest deleting the rule that dropped the packet. We do so only for a plain nft rule
 * that blocks a specific port. A broader rule may be the machine's only protection, and a rule that
 * belongs to a tool such as ufw or kube-proxy would be restored by that tool. */
static bool may_be_deleted(const struct packet_trace *seen)
{
	bool is_for_one_port = seen->handle && seen->tests_port && !seen->excludes_port;

	if (!is_for_one_port || !*seen->base_chain)
		return false;
	return strcmp(seen->table, "kube-proxy") != 0 &&
	       firewall_hint_tool_of(seen->family, seen->table, seen->base_chain, seen->met_ufw) ==
		       HINT_NFT;
}

/* That a host is closed is not the news if the packet was meant for a pod, or if it only tests the
 * path between two nodes. */
static bool has_reached_host(const struct hop_builder *t, const struct packet_trace *seen)
{
	const struct flow *flow = &t->facts->flow;

	if (seen->verdict != PACKET_IS_DROPPED || strcmp(seen->chain, "overlay_to_host") != 0)
		return false;
	if (t->report->to->type == END_POD)
		return strcmp(seen->base_chain, "input") == 0 && !is_translated(seen);
	return t->report->from->type == END_NODE && flow->protocol == PROTOCOL_UDP &&
	       flow->port == DISCARD_PORT;
}

static void report_drop(struct hop_builder *t, const struct packet_trace *seen)
{
	const char *chain = out_text(t->out, "%s %s %s", seen->family, seen->table, seen->chain);
	bool ours = strcmp(seen->family, "inet") == 0 && strcmp(seen->table, "weft") == 0;
	bool plain = firewall_hint_is_plain(seen->family) && firewall_hint_is_plain(seen->table) &&
		     firewall_hint_is_plain(seen->chain);
	const char *list = plain ? out_text(t->out, "nft -a list chain %s", chain)
				 : "nft -a list ruleset";
	const char *rule = seen->handle ? out_text(t->out, "the rule with handle %llu in",
						   (unsigned long long)seen->handle)
					: "the policy of";
	const char *hint = ours ? NULL : find_hint(t, seen);
	bool is_rule_cut = seen->handle && (!*seen->rule || seen->rule_is_partial);
	bool has_no_advice = !hint && !ours;

	add_hop(t, HOP_DROPPED,
		out_text(t->out, "by %s chain %s (%s)", rule, chain,
			 ours ? "Weft's" : "not Weft's"),
		*seen->comment ? out_text(t->out, "%s%scomment \"%.120s\"", seen->rule,
					  *seen->rule ? " " : "", seen->comment)
			       : out_text(t->out, "%s", seen->rule));
	if (ours && begins_with(seen->chain, "outside_to_"))
		add_note(t, out_text(t->out,
				     "to let %s connect to pods, add its network to "
				     "WEFT_ALLOW_FROM on %s",
				     address_text(t, &seen->last.from), t->node));
	t->met_closed_host = ours && (strcmp(seen->chain, "overlay_to_host") == 0 ||
				      begins_with(seen->chain, "client_"));
	t->is_confined = ours && begins_with(seen->chain, "exit_");
	if (hint && is_rule_cut)
		add_note(t, out_text(t->out, "'%s' on %s shows the whole rule", list, t->node));
	if (has_no_advice && plain && may_be_deleted(seen))
		add_note(t,
			 out_text(t->out,
				  "if this rule is unintended, 'nft delete rule %s handle %llu' on "
				  "%s removes it",
				  chain, (unsigned long long)seen->handle, t->node));
	conclude(t, HOP_DROPPED, out_text(t->out, "dropped on %s", t->node), hint ? hint : list);
}

/* ---- route lookups on one node */

static const char *route_command(struct hop_builder *t, const struct ip *to)
{
	return out_text(t->out, "ip route get %s", address_text(t, to));
}

/* Routes into the tunnel use made-up gateways in 0.0.0.0/8 (core/route/nexthop.c). No host has such
 * an address, so showing it would only confuse the user. */
static bool is_internal_nexthop(const struct ip *ip)
{
	return ip->len == 4 && ip->b[0] == 0;
}

static const char *route_lookup_text(struct hop_builder *t, const struct route_lookup *lookup,
				     const struct ip *to)
{
	const char *text = out_text(t->out, "%s by %s", address_text(t, to), lookup->device);

	if (!*lookup->device)
		return address_text(t, to);
	if (lookup->neighbour.len > 0 && !ip_eq(&lookup->neighbour, to) &&
	    !is_internal_nexthop(&lookup->neighbour))
		text = out_text(t->out, "%s, neighbour %s", text,
				address_text(t, &lookup->neighbour));
	if (lookup->remote.len > 0)
		text = out_text(t->out, "%s, tunnel to %s", text, address_text(t, &lookup->remote));
	return out_text(t->out, "%s, MTU %u", text, lookup->mtu);
}

/* Adds a hop for one route lookup. If the route is broken, returns the command that the user should
 * run next. Returns NULL otherwise. */
static const char *report_route_lookup(struct hop_builder *t, bool onward,
				       enum hop_result if_broken)
{
	static const char *const faults[ROUTE_LOOKUP_STATE_COUNT] = {
		[ROUTE_LOOKUP_NO_ROUTE] = "there is none, or it is a black hole",
		[ROUTE_LOOKUP_REFUSED] =
			"not for this sender: forwarding is off, or rp_filter or an "
			"'ip rule' forbids it",
		[ROUTE_LOOKUP_DOWN] = "the link is down, here or at its other end",
		[ROUTE_LOOKUP_NO_NEIGHBOUR] = "the neighbour is unknown, or does not answer",
		[ROUTE_LOOKUP_NO_ENTRY] = "the tunnel has no forwarding entry for the neighbour",
		[ROUTE_LOOKUP_NO_UNDERLAY] = "the tunnel's other end has no route",
	};
	const struct capture_message *news = &t->facts->sides[t->which].news;
	const struct route_lookup *lookup = onward ? &news->onward : &news->back;
	const struct ip *to = onward ? &t->facts->flow.to : &t->facts->flow.from;
	const char *fault = faults[lookup->state];
	bool limits_size = !fault && (onward || t->which == SENDER);

	if (lookup->state == ROUTE_LOOKUP_NONE)
		return NULL;
	add_hop(t, fault ? if_broken : HOP_OK,
		out_text(t->out, "route %sto %s", onward ? "" : "back ",
			 route_lookup_text(t, lookup, to)),
		fault ? fault : "");
	if (limits_size && (!t->mtu || lookup->mtu < t->mtu)) {
		t->mtu = lookup->mtu;
		t->narrowest = out_text(t->out, "%s on %s", lookup->device, t->node);
	}
	if (lookup->state == ROUTE_LOOKUP_NO_UNDERLAY && lookup->remote.len > 0)
		return route_command(t, &lookup->remote);
	if (lookup->state == ROUTE_LOOKUP_DOWN && firewall_hint_is_plain(lookup->device))
		return out_text(t->out, "ip link show dev %s", lookup->device);
	return fault ? "weftctl doctor" : NULL;
}

/* Adds the hop for the route to the destination, and returns false if a broken route dropped the
 * packet. The lookup was made after the packet passed, and for its address before any DNAT, so it
 * may not show the route that the packet took. It is left out if the capture contradicts it. */
static bool report_onward(struct hop_builder *t, const struct capture_message *news)
{
	const struct packet_trace *seen = &news->packet;
	bool diverted = seen->last.to.len > 0 && !ip_eq(&seen->last.to, &t->facts->flow.to);
	bool went_on = t->which == SENDER && news->tunnel.verdict != PACKET_IS_UNSEEN;
	bool passed_broken_route = went_on && news->onward.state != ROUTE_LOOKUP_REACHABLE;
	bool left_elsewhere = seen->verdict == PACKET_IS_LEFT &&
			      strcmp(seen->out, news->onward.device) != 0;
	bool tables_disagree = passed_broken_route || left_elsewhere;
	enum hop_result result = seen->verdict == PACKET_IS_UNSEEN ? HOP_UNKNOWN : HOP_DROPPED;
	const char *next;

	if (diverted || seen->verdict == PACKET_IS_LOCAL || tables_disagree)
		return true;
	next = report_route_lookup(t, true, result);
	if (next)
		conclude(t, result, out_text(t->out, "%s cannot forward it", t->node), next);
	return !next || result == HOP_UNKNOWN;
}

static void report_back(struct hop_builder *t)
{
	const char *next = report_route_lookup(t, false, HOP_UNKNOWN);

	if (next)
		add_note(t, out_text(t->out, "%s cannot forward replies: run '%s' there", t->node,
				     next));
}

/* ---- one packet's way through netfilter */

static void report_vanishing(struct hop_builder *t, const struct packet_trace *seen)
{
	bool legacy = t->facts->sides[t->which].news.legacy,
	     plain = firewall_hint_is_plain(seen->in);

	if (routes_of_flow(t->ctx->access, &seen->first) &&
	    !*capture_receiving_node(t->ctx, &seen->first)) {
		add_hop(t, HOP_DROPPED, "its route has no gateway", "");
		conclude(t, HOP_DROPPED, out_text(t->out, "dropped on %s", t->node),
			 "weftctl route list");
		return;
	}
	add_hop(t, HOP_UNKNOWN, "no nftables rule drops it, but it goes no further",
		out_text(t->out, "possible causes: %sits size, its TTL, rp_filter, IPVS, a queue",
			 legacy ? "iptables-legacy, " : ""));
	conclude(t, HOP_UNKNOWN, out_text(t->out, "last seen on %s", t->node),
		 legacy ? "weftctl doctor"
			: out_text(t->out, "%s from %s%s%s", route_command(t, &seen->first.to),
				   address_text(t, &seen->first.from), plain ? " iif " : "",
				   plain ? seen->in : ""));
}

/* Adds the hops of an inner or tunnel packet on the current node. Returns false if the packet was
 * dropped. */
static bool report_packet(struct hop_builder *t, const struct packet_trace *seen)
{
	const struct capture_message *news = &t->facts->sides[t->which].news;
	bool inner = seen == &news->packet;
	const char *as = is_translated(seen)
				 ? out_text(t->out, "translated to %s", flow_text(t, &seen->last))
				 : "";
	const char *outer = is_wireguard(t, seen) ? "WireGuard packet " : "tunnel packet ";

	if (seen->verdict != PACKET_IS_UNSEEN) {
		t->silent = t->silent && !inner && is_wireguard(t, seen);
		add_hop(t, HOP_OK,
			out_text(t->out, "%s%s %s%s", inner ? "" : outer,
				 flow_text(t, &seen->first),
				 *seen->in ? "enters by " : "is sent by the node", seen->in),
			"");
	}
	if (seen->verdict == PACKET_IS_DROPPED && !has_reached_host(t, seen)) {
		(seen->by_policy ? report_refusal : report_drop)(t, seen);
		return false;
	}
	if (inner && !report_onward(t, news))
		return false;
	if (seen->verdict == PACKET_IS_SEEN)
		report_vanishing(t, seen);
	else if (seen->verdict == PACKET_IS_LOCAL)
		add_hop(t, HOP_OK, "passes all rules, and is handed to the node", as);
	else if (has_reached_host(t, seen))
		add_hop(t, HOP_OK, "reaches the node, whose services are closed to other nodes",
			as);
	else if (seen->verdict == PACKET_IS_LEFT)
		add_hop(t, HOP_OK,
			out_text(t->out, "passes all rules, and leaves by %s", seen->out), as);
	return true;
}

/* ---- interpreting one node's whole capture */

static bool saw_packet(const struct capture_message *news)
{
	return news->packet.verdict != PACKET_IS_UNSEEN || news->tunnel.verdict != PACKET_IS_UNSEEN;
}

/* Whether the node's report is usable. A report without packets counts only if the node confirmed
 * the end of its capture; otherwise it may have seen a packet and failed to tell us. */
static bool has_captured(const struct trace_side *side)
{
	const struct capture_message *news = &side->news;

	return news->step == CAPTURE_ENDED || (news->step == CAPTURE_RUNS && saw_packet(news));
}

static void report_absence(struct hop_builder *t, const struct trace_side *side)
{
	const char *why = out_text(t->out,
				   "its agent %s, or behind a firewall. Run 'weftctl doctor' there",
				   side->asked ? "does not answer: it may be stopped"
					       : "cannot be reached: it may be stopped");

	if (side->news.step == CAPTURE_REFUSED)
		why = out_text(t->out, "it says: %s", side->news.text);
	add_hop(t, HOP_UNKNOWN, "this node was not watched", why);
	conclude(t, HOP_UNKNOWN, out_text(t->out, "%s was not watched", t->node),
		 flow_command(t, "trace", t->facts->flow));
}

/* Whether the packet was lost between the nodes: the receiver captured long enough, lost no kernel
 * reports, and saw not even a tunnel packet. A missing inner packet alone proves nothing, because
 * another program's flowtable may let it bypass the netfilter hooks that the capture uses. */
static bool is_lost_between(const struct trace_facts *facts)
{
	const struct capture_message *receiver = &facts->sides[RECEIVER].news;
	bool missed_nothing = facts->had_time && receiver->step == CAPTURE_ENDED &&
			      !receiver->lossy;

	return missed_nothing && !saw_packet(receiver);
}

static void report_loss(struct hop_builder *t)
{
	const struct trace_side *sender = &t->facts->sides[SENDER];
	const struct flow *outer = &sender->news.tunnel.last;
	bool wg = is_wireguard(t, &sender->news.tunnel);
	unsigned port = wg ? outer->port : t->ctx->settings->vxlan_port;

	add_hop(t, HOP_DROPPED, "the tunnel packet does not reach this node's rules",
		out_text(t->out,
			 "allow UDP %u from %s to %s in the security groups, ACLs and firewalls "
			 "between the machines",
			 port, address_text(t, &outer->from), address_text(t, &outer->to)));
	add_note(t,
		 out_text(t->out,
			  "if that port cannot be opened, give all nodes another --%s-port. If the "
			  "next command shows packets, a filter at the node's interface (tc, XDP, "
			  "netdev) drops them",
			  wg ? "wireguard" : "vxlan"));
	conclude(t, HOP_DROPPED, out_text(t->out, "lost between %s and %s", sender->name, t->node),
		 out_text(t->out, "tcpdump -ni any udp port %u and src host %s", port,
			  address_text(t, &outer->from)));
}

static void report_no_packet(struct hop_builder *t, const struct capture_message *news,
			     size_t which)
{
	if (news->tunnel.verdict == PACKET_IS_UNSEEN || is_wireguard(t, &news->tunnel))
		add_hop(t, HOP_UNKNOWN, "no such packet was seen", "");
	else if (news->tunnel.verdict != PACKET_IS_SEEN)
		add_hop(t, HOP_UNKNOWN,
			which == SENDER ? "the packet in the next tunnel packet passed no rule"
					: "the packet inside passed no rule",
			"another program may let established connections bypass the rules; "
			"open a new one");
}

static void report_no_tunnel_packet(struct hop_builder *t)
{
	add_hop(t, HOP_UNKNOWN, "no tunnel packet follows",
		"possible causes: the tunnel has no entry for the peer, or the underlay "
		"has no route to it");
	conclude(t, HOP_UNKNOWN, out_text(t->out, "last seen on %s", t->node), "weftctl peers");
}

/* Whether a second node should see the packet. For a route to an external network, that node is the
 * gateway, unless the sender's node reaches the address on its own LAN. */
static bool has_receiver(const struct hop_builder *t)
{
	const struct packet_trace *sent = &t->facts->sides[SENDER].news.packet;

	if (routes_of_flow(t->ctx->access, &t->facts->flow) && is_final(sent) &&
	    !enters_tunnel(sent))
		return false;
	return !uid_is_zero(&t->facts->sides[RECEIVER].uid);
}

/* Sets the verdict from where the packet ended up on this node. The sender's node can report an
 * arrival only if there is no other node to receive the packet. */
static void report_end(struct hop_builder *t, const struct packet_trace *seen, size_t which)
{
	bool last = which == RECEIVER || !has_receiver(t);
	bool diverted = t->report->to->type != END_OUTSIDE && is_translated(seen) &&
			!ip_eq(&seen->last.to, &t->facts->flow.to);
	bool is_visit = !diverted && ports_of_flow(t->ctx->access, &t->facts->flow);

	if (!t->facts->flow.protocol && seen->first.protocol)
		t->report->port = acl_format_port(t->out, &seen->first);
	if ((seen->verdict == PACKET_IS_LOCAL || has_reached_host(t, seen)) &&
	    t->report->to->type == END_POD && !diverted)
		conclude(t, HOP_DROPPED,
			 out_text(t->out, "is delivered to the host %s, not to the pod", t->node),
			 "ip rule");
	else if (last && (is_delivered(seen) || has_reached_host(t, seen)) && !diverted)
		conclude(t, HOP_OK, "arrives", "");
	else if (is_translated(seen) && !is_visit &&
		 *flow_end_at(t->ctx->policy, &seen->last.to).node)
		conclude(t, HOP_UNKNOWN, out_text(t->out, "%s changes its addresses", t->node),
			 flow_command(t, "trace", seen->last));
	else if (last && seen->verdict == PACKET_IS_LEFT)
		conclude(t, HOP_UNKNOWN,
			 out_text(t->out, "leaves %s, and Weft sees no further", t->node), "");
}

static void report_relay(struct hop_builder *t)
{
	const struct trace_side *sides = t->facts->sides;
	struct relay_entry entry;

	if (!relay_find_entry(t->ctx->route, &sides[SENDER].uid, &sides[RECEIVER].uid, &entry))
		return;
	t->node = out_text(t->out, "%s",
			   node_name_of(t->ctx->node,
					&path_ends_member_of(t->ctx->route, entry.relay)->uid));
	add_hop(t, is_lost_between(t->facts) ? HOP_UNKNOWN : HOP_OK,
		out_text(t->out, "goes through the relay %s, which was not watched", t->node), "");
}

/* Adds the hops of one node. Returns false if the packet was dropped there. */
static bool report_side(struct hop_builder *t, size_t which)
{
	const struct trace_side *side = &t->facts->sides[which];
	const struct capture_message *news = &side->news;

	if (which == RECEIVER)
		report_relay(t);
	t->node = out_text(t->out, "%s", side->name);
	t->which = which;
	if (!has_captured(side)) {
		report_absence(t, side);
		return true;
	}
	if (news->legacy)
		add_note(t, out_text(t->out,
				     "%s has iptables-legacy, whose rules are not seen: "
				     "read 'iptables-legacy-save -c' there",
				     t->node));
	if (news->lossy)
		add_note(t, out_text(t->out, "%s has lost some of its kernel's reports", t->node));
	if (which == RECEIVER && is_lost_between(t->facts)) {
		report_loss(t);
		return false;
	}
	if (which == RECEIVER && !report_packet(t, &news->tunnel))
		return false;
	if (which == SENDER)
		report_back(t);
	if (news->packet.verdict == PACKET_IS_UNSEEN)
		report_no_packet(t, news, which);
	if (!report_packet(t, &news->packet) ||
	    (which == SENDER && !report_packet(t, &news->tunnel)))
		return false;
	if (which == SENDER && awaits_tunnel(&news->packet) &&
	    news->tunnel.verdict == PACKET_IS_UNSEEN)
		report_no_tunnel_packet(t);
	if (which == RECEIVER)
		report_back(t);
	report_end(t, &news->packet, which);
	return true;
}

/* ---- the complete report */

static void report_silence(struct hop_builder *t)
{
	t->node = *t->report->from->node ? t->report->from->node : t->ctx->settings->name;
	if (t->report->from->type == END_POD)
		add_note(t,
			 "the fault may be inside the pod: its link, its routes or its firewall");
	conclude(t, HOP_UNKNOWN, t->facts->answer ? "not seen" : "no packet was seen",
		 "weftctl doctor");
}

static const char *describe_refusal(struct hop_builder *t, const Weft__Local__Explanation *all)
{
	const char *pod = *all->from->name ? all->from->name : all->from->address;
	const Weft__Local__Ruling *side = all->ingress->verdict == VERDICT_REFUSED ? all->ingress
										   : all->egress;

	if (side->n_policies == 0)
		return out_text(t->out, "arrives, but %s would be refused: %s", pod, side->text);
	return out_text(t->out, "arrives, but the policy %s refuses %s", side->policies[0], pod);
}

/* Adds a note that the node sent the packet on the pod's behalf. If policies refuse the pod but not
 * the node, or the reverse, the result says nothing about the pod and the verdict becomes
 * unknown. */
static void report_stand_in(struct hop_builder *t)
{
	struct flow flow = t->facts->flow;
	const Weft__Local__Explanation *all;
	bool refused;

	flow.from = t->facts->pod;
	all = explain_flow(t->ctx, &flow);
	refused = all->verdict == VERDICT_REFUSED;
	add_note(t,
		 out_text(t->out,
			  "%s sent in place of the pod. This skips the pod's link and the node's "
			  "forward rules, and policies saw the node as the sender. To send as the "
			  "pod, run this as root on that host; or add --watch while the pod "
			  "connects",
			  t->report->from->node));
	if (refused ? t->report->verdict != HOP_OK : !t->refused)
		return;
	t->report->summary = "";
	conclude(t, HOP_UNKNOWN,
		 refused ? describe_refusal(t, all) : "policies refuse the node, but not the pod",
		 flow_command(t, "policy explain", flow));
}

/* Reports a packet that should have entered the tunnel, but was diverted by another program's route
 * or rule. */
static void report_stray(struct hop_builder *t)
{
	const struct trace_side *from = &t->facts->sides[SENDER];
	const struct packet_trace *seen = &from->news.packet;
	const struct ip *to = &t->facts->flow.to;
	bool is_in_range = to->len == 4 && prefix_has(t->ctx->settings->range, ip_last4(to));
	bool needs_tunnel = !t->ctx->settings->native_routing &&
			    (t->report->to->type == END_POD || is_in_range);
	bool bypassed_tunnel = seen->verdict == PACKET_IS_LEFT && !enters_tunnel(seen) &&
			       !is_delivered(seen);

	if (!needs_tunnel || !bypassed_tunnel)
		return;
	t->node = out_text(t->out, "%s", from->name);
	conclude(t, HOP_UNKNOWN,
		 out_text(t->out, "leaves %s by %s, not by the tunnel", t->node, seen->out),
		 "weftctl doctor");
}

/* Reports that the receiver saw a WireGuard packet but no inner packet. What it saw may be a
 * handshake whose reply is being lost, since the sender's WireGuard holds back all data until its
 * handshake is answered. */
static void report_no_session(struct hop_builder *t)
{
	const struct trace_side *from = &t->facts->sides[SENDER], *to = &t->facts->sides[RECEIVER];

	if (!enters_tunnel(&from->news.packet) || !is_wireguard(t, &to->news.tunnel) ||
	    to->news.packet.verdict != PACKET_IS_UNSEEN)
		return;
	t->node = out_text(t->out, "%s", from->name);
	add_note(t, "the answer to WireGuard's handshake may be lost: trace the other direction");
	conclude(t, HOP_UNKNOWN, out_text(t->out, "WireGuard does not deliver it on %s", to->name),
		 "weftctl doctor");
}

/* Adds a note about the routes' MTU. The traced packet is usually small, so its arrival does not
 * prove that full-sized packets get through. */
static void report_size(struct hop_builder *t)
{
	const struct trace_side *from = &t->facts->sides[SENDER], *to = &t->facts->sides[RECEIVER];
	const char *test = "";

	if (!uid_is_zero(&from->uid) && !uid_is_zero(&to->uid))
		test = out_text(t->out, ". 'weftctl test %s' on %s tests the path", to->name,
				from->name);
	add_note(t, out_text(t->out,
			     "the routes allow packets of up to %u bytes (%s sets the limit), "
			     "but that size was not tested%s",
			     t->mtu, t->narrowest, test));
}

static void report_closed_route(struct hop_builder *t)
{
	const struct flow *flow = &t->facts->flow;
	const struct access_entry *route =
		entries_route_into(&t->ctx->view->config, ip_prefix_of_host(flow->to));

	if (route && !routes_of_flow(t->ctx->access, flow) && t->report->n_notes < TRACE_NOTES_MAX)
		add_note(t, out_text(t->out, "the %s is not open to this sender, only to %s",
				     entries_title(TEXT_BUF(ENTRY), route), route->scopes));
}

/* Returns the options of `weftctl route add` for a list of scopes. */
static const char *scope_options(struct hop_builder *t, const char *list)
{
	const char *networks = "", *namespaces = "";
	char scope[NAME_LEN_MAX + 1];

	while (access_next_scope(&list, scope))
		if (begins_with(scope, SCOPE_NAMESPACE))
			namespaces = out_text(t->out, "%s%s%s", namespaces,
					      *namespaces ? "," : " --namespace ",
					      scope + strlen(SCOPE_NAMESPACE));
		else
			networks = out_text(t->out, "%s%s%s", networks,
					    *networks ? "," : " --network ", scope);
	return out_text(t->out, "%s%s", networks, namespaces);
}

static const char *guest_options(struct hop_builder *t, const struct access_entry *host,
				 const char *added)
{
	const char *list = added;

	for (size_t i = 0; host && i < host->host.n_guests; i++) {
		const struct peer_row *guest = ledger_member(t->ctx->view, &host->host.guests[i]);

		if (guest && firewall_hint_is_plain(guest->name))
			list = out_text(t->out, "%s%s%s", list, *list ? "," : "", guest->name);
	}
	return *list ? out_text(t->out, " --node %s", list) : "";
}

/* A command repeats the scopes of the entry that it replaces. */
static const char *widened_options(struct hop_builder *t, const struct access_entry *old,
				   const char *scope)
{
	return scope_options(t, out_text(t->out, "%s%s%s", scope, *scope ? "," : "",
					 old ? old->scopes : ""));
}

/* Returns NULL if the sender is no pod, or if its scope's name is not fit for a command. */
static const char *scope_of_sender(struct hop_builder *t, const struct flow *flow)
{
	const struct held_identity *sender =
		acl_identity_at(t->ctx->policy->policies, ip_last4(&flow->from));
	const char *network = sender ? identity_label(sender, LABEL_NETWORK) : NULL;

	if (sender && !network && t->ctx->settings->k8s)
		return text_is_node_name(sender->ns, ACCESS_NAME_MAX)
			       ? out_text(t->out, SCOPE_NAMESPACE "%s", sender->ns)
			       : NULL;
	return sender && text_is_node_name(network ?: WEFT_NETWORK, ACCESS_NAME_MAX)
		       ? network ?: WEFT_NETWORK
		       : NULL;
}

static void advise_manager(struct hop_builder *t, const char *summary, const char *command)
{
	t->node = out_text(t->out, "%s", node_name_of(t->ctx->node, &t->ctx->view->config.leader));
	conclude(t, HOP_DROPPED, summary, command);
}

static void advise_host_route(struct hop_builder *t, const struct peer_row *host, const char *scope,
			      const char *guest)
{
	const struct access_entry *entry = hosts_entry(t->ctx->access, &host->uid);

	if (firewall_hint_is_plain(host->name))
		advise_manager(
			t,
			out_text(t->out, "the host %s is closed to %s%s", host->name, scope, guest),
			out_text(t->out, "weftctl route add %s%s%s", host->name,
				 widened_options(t, entry, scope), guest_options(t, entry, guest)));
}

/* The flow as the pod would have sent it. */
static struct flow flow_of_sender(const struct hop_builder *t)
{
	struct flow flow = t->facts->flow;

	flow.from = t->facts->pod.len ? t->facts->pod : flow.from;
	return flow;
}

static void report_closed_host(struct hop_builder *t)
{
	/* A node that sends in place of its pod may get through where the pod would not. */
	bool may_be_closed = t->met_closed_host ||
			     (t->facts->pod.len && t->report->verdict == HOP_OK);
	struct flow flow = flow_of_sender(t);
	struct flow_end from = flow_end_at(t->ctx->policy, &flow.from);
	const struct peer_row *host =
		!t->facts->answer && may_be_closed ? hosts_closed_to(t->ctx->access, &flow) : NULL;

	if (host && from.type == END_NODE && firewall_hint_is_plain(from.name))
		advise_host_route(t, host, "", from.name);
	else if (host && scope_of_sender(t, &flow))
		advise_host_route(t, host, scope_of_sender(t, &flow), "");
}

static const char *gateways_text(struct hop_builder *t, const struct access_entry *route,
				 const struct peer_row *home)
{
	const char *list = "";

	for (size_t i = 0; route && i < route->n_nodes; i++) {
		const struct peer_row *gateway = ledger_member(t->ctx->view, &route->nodes[i]);

		if (gateway && firewall_hint_is_plain(gateway->name))
			list = out_text(t->out, "%s%s%s", list, *list ? "," : "", gateway->name);
	}
	return *list ? list : home->name;
}

/* Suggests the narrowest route, or the one that other networks already have. */
static void report_confinement(struct hop_builder *t)
{
	struct flow flow = flow_of_sender(t);
	struct flow_end to = flow_end_at(t->ctx->policy, &flow.to);
	const struct access_entry *route =
		entries_route_into(&t->ctx->view->config, ip_prefix_of_host(flow.to));
	struct ip_prefix prefix = route ? route->route.prefix : ip_prefix_of_host(flow.to);
	const struct peer_row *home = !t->facts->answer && (t->is_confined || t->facts->pod.len)
					      ? exit_confines(t->ctx->access, &flow)
					      : NULL;
	const char *scope = home ? scope_of_sender(t, &flow) : NULL;

	if (!scope || !firewall_hint_is_plain(home->name))
		return;
	if (to.type == END_NODE && strcmp(to.node, home->name) == 0)
		return advise_host_route(t, home, scope, "");
	advise_manager(t, out_text(t->out, "%s has an exit, and no route to this address", scope),
		       out_text(t->out, "weftctl route add %s/%u via %s%s",
				address_text(t, &prefix.ip), prefix.len,
				gateways_text(t, route, home), widened_options(t, route, scope)));
}

/* An entry that waits looks like any other to the sender's node. */
static void report_waiting(struct hop_builder *t)
{
	struct flow flow = flow_of_sender(t);
	const struct access_entry *entry = routes_of_flow(t->ctx->access, &flow);
	const struct peer_row *node = ledger_peer(t->ctx->view, t->node);

	if (!entry && node && t->report->to->type == END_NODE)
		entry = hosts_entry(t->ctx->access, &node->uid);
	if (t->report->verdict == HOP_DROPPED && !t->refused && entry && node &&
	    agreements_are_awaited(t->ctx->access, entry, &node->uid, NULL))
		conclude(t, HOP_DROPPED,
			 out_text(t->out, "the root of %s has not agreed to the route", t->node),
			 "weftctl agree");
}

Weft__Local__Trace *trace_hops_report(struct diag_ctx *ctx, const struct trace_facts *facts)
{
	Weft__Local__Trace *report = OUT_NEW(ctx->out, trace);
	struct hop_builder t = { .ctx = ctx,
				 .out = ctx->out,
				 .facts = facts,
				 .report = report,
				 .node = "",
				 .silent = true };

	report->hops = out_list(ctx->out, TRACE_HOPS_MAX);
	report->notes = out_list(ctx->out, TRACE_NOTES_MAX);
	report->from = explain_describe_end(ctx, &facts->flow.from);
	report->to = explain_describe_end(ctx, &facts->flow.to);
	report->port = facts->flow.protocol ? acl_format_port(t.out, &facts->flow) : "any port";
	if ((uid_is_zero(&facts->sides[SENDER].uid) || report_side(&t, SENDER)) && has_receiver(&t))
		(void)report_side(&t, RECEIVER);
	if (t.silent && !*report->summary)
		report_silence(&t);
	report_stray(&t);
	if (!*report->summary)
		report_no_session(&t);
	conclude(&t, HOP_UNKNOWN, "the outcome is unknown", "");
	if (t.mtu && !facts->answer && report->verdict != HOP_DROPPED)
		report_size(&t);
	report->is_reset = facts->answer && (facts->sides[SENDER].news.packet.is_reset ||
					     facts->sides[RECEIVER].news.packet.is_reset);
	report->was_sent = facts->sides[SENDER].news.packet.verdict == PACKET_IS_LEFT;
	report_waiting(&t);
	report_closed_host(&t);
	report_confinement(&t);
	if (facts->pod.len)
		report_stand_in(&t);
	report_closed_route(&t);
	return report;
}
