/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds the simulated packet, and evaluates the iptables extensions that eval_nft.c and
 * eval_legacy.c both need.
 *
 * Weft simulates a packet to find out whether another program's firewall would drop its traffic.
 * struct firewall_walk holds the packet and the state of the evaluation.
 */
#include "io/firewall/firewall.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/xt_addrtype.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_mark.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_state.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <stdio.h>
#include <string.h>

#include "core/api/access.h"
#include "weft/marks.h"

struct firewall_range firewall_range_of(const struct firewall_want *want, size_t family)
{
	const struct ip_prefix *prefix = &want->ranges[family];
	struct firewall_range range = { .nfproto = NFPROTO_IPV6, .len = 16, .source_at = 8 };

	if (family == FIREWALL_V4)
		range = (struct firewall_range){ .nfproto = NFPROTO_IPV4,
						 .len = 4,
						 .source_at = 12 };
	memcpy(range.first, prefix->ip.b, range.len);
	for (uint32_t bit = 0; bit < prefix->len && bit < range.len * 8; bit++)
		range.mask[bit / 8] |= (uint8_t)(0x80 >> bit % 8);
	return range;
}

void firewall_range_text(char text[static FIREWALL_RANGE_MAX], const struct firewall_want *want,
			 size_t family)
{
	char first[INET6_ADDRSTRLEN] = "";

	inet_ntop(family == FIREWALL_V4 ? AF_INET : AF_INET6, want->ranges[family].ip.b, first,
		  sizeof(first));
	snprintf(text, FIREWALL_RANGE_MAX, "%s/%u", first, want->ranges[family].len);
}

/* The simulated packet's source and destination are near the end of the pod range, where they are
 * unlikely to match a rule meant for one pod or for part of the range. */
void firewall_walk_init(struct firewall_walk *walk, const struct firewall_want *want, size_t family,
			bool leaving)
{
	const struct firewall_range *range = &walk->range;

	*walk = (struct firewall_walk){ .range = firewall_range_of(want, family),
					/* No rule mentions this ifindex, as with a new pod's
					 * veth. */
					.in_index = INT32_MAX,
					.out_index = INT32_MAX,
					.protocol = IPPROTO_TCP,
					.port = FIREWALL_PORT,
					.rules_left = FIREWALL_RULES_MAX };
	snprintf(leaving ? walk->in : walk->out, sizeof(walk->in), "wf000000000000");
	snprintf(leaving ? walk->out : walk->in, sizeof(walk->in), "%s", want->tunnel);
	for (size_t i = 0; i < range->len; i++)
		walk->addresses[i] = walk->addresses[range->len + i] = range->first[i] |
								       (uint8_t)~range->mask[i];
	walk->addresses[range->len - 1] -= 1;
	walk->addresses[2 * range->len - 1] -= 2;
}

void firewall_walk_as_visitor(struct firewall_walk *walk)
{
	struct ip source = access_visitor(walk->range.len == 4 ? 4 : 16);

	memcpy(walk->addresses, source.b, source.len);
	walk->mark = MARK_AT_GATEWAY;
}

enum firewall_verdict firewall_apply(enum firewall_match matched, enum firewall_verdict verdict)
{
	if (matched == FIREWALL_YES)
		return verdict;
	if (matched == FIREWALL_NO || verdict == FIREWALL_DROP)
		return FIREWALL_NEXT;
	return verdict == FIREWALL_RETURN ? FIREWALL_PASS : verdict;
}

/* ---- evaluating iptables matches and targets */

static enum firewall_match match_if(bool value)
{
	return value ? FIREWALL_YES : FIREWALL_NO;
}

static enum firewall_match match_conntrack(const struct firewall_walk *walk,
					   const struct xt_conntrack_mtinfo2 *info)
{
	bool listed = info->state_mask &
		      (walk->untracked ? XT_CONNTRACK_STATE_UNTRACKED : NF_CT_STATE_BIT(IP_CT_NEW));

	if ((info->match_flags & XT_CONNTRACK_STATE) &&
	    listed == !!(info->invert_flags & XT_CONNTRACK_STATE))
		return FIREWALL_NO;
	return info->match_flags & ~(XT_CONNTRACK_STATE | XT_CONNTRACK_STATE_ALIAS) ? FIREWALL_MAYBE
										    : FIREWALL_YES;
}

static bool has_port(uint16_t port, const uint16_t range[2], bool inverted)
{
	return (range[0] <= port && port <= range[1]) != inverted;
}

static enum firewall_match match_tcp(const struct firewall_walk *walk, const struct xt_tcp *info)
{
	if (!has_port(FIREWALL_PORT, info->spts, info->invflags & XT_TCP_INV_SRCPT) ||
	    !has_port(walk->port, info->dpts, info->invflags & XT_TCP_INV_DSTPT))
		return FIREWALL_NO;
	return info->flg_mask || info->option ? FIREWALL_MAYBE : FIREWALL_YES;
}

static enum firewall_match match_udp(const struct firewall_walk *walk, const struct xt_udp *info)
{
	return match_if(has_port(FIREWALL_PORT, info->spts, info->invflags & XT_UDP_INV_SRCPT) &&
			has_port(walk->port, info->dpts, info->invflags & XT_UDP_INV_DSTPT));
}

/* Evaluates `-m addrtype`, which ufw uses to return early for packets addressed to this host. */
static enum firewall_match match_types(const struct firewall_walk *walk,
				       const struct xt_addrtype_info_v1 *info)
{
	bool source = info->source & walk->source_type;
	bool destination = info->dest & walk->destination_type;

	if (!walk->source_type ||
	    info->flags > (XT_ADDRTYPE_INVERT_SOURCE | XT_ADDRTYPE_INVERT_DEST))
		return FIREWALL_MAYBE;
	return match_if((!info->source || source != !!(info->flags & XT_ADDRTYPE_INVERT_SOURCE)) &&
			(!info->dest || destination != !!(info->flags & XT_ADDRTYPE_INVERT_DEST)));
}

static enum firewall_match match_ports(const struct firewall_walk *walk,
				       const struct xt_multiport_v1 *info)
{
	bool listed = false;

	for (size_t i = 0; i < info->count && i < XT_MULTI_PORTS; i++) {
		bool span = info->pflags[i] && i + 1 < XT_MULTI_PORTS;
		const uint16_t range[2] = { info->ports[i], info->ports[i + span] };

		if (info->flags != XT_MULTIPORT_DESTINATION &&
		    has_port(FIREWALL_PORT, range, false))
			listed = true;
		if (info->flags != XT_MULTIPORT_SOURCE && has_port(walk->port, range, false))
			listed = true;
		i += span;
	}
	return match_if(listed != !!info->invert);
}

enum firewall_match firewall_xt_match(const struct firewall_walk *walk,
				      const struct xt_extension *match)
{
	const char *name = match->name;
	size_t len = match->info.len;
	union {
		struct xt_conntrack_mtinfo2 conntrack; /* revision 3 starts with the same fields */
		struct xt_mark_mtinfo1 mark;
		struct xt_multiport_v1 ports;
		struct xt_addrtype_info_v1 types;
		struct xt_tcp tcp;
		struct xt_udp udp;
		uint32_t states;
	} as;

	memset(&as, 0, sizeof(as));
	if (len > 0)
		memcpy(&as, match->info.data, len < sizeof(as) ? len : sizeof(as));
	if (strcmp(name, "comment") == 0)
		return FIREWALL_YES;
	if (strcmp(name, "conntrack") == 0 && (match->revision == 2 || match->revision == 3))
		return match_conntrack(walk, &as.conntrack);
	if (strcmp(name, "state") == 0)
		return match_if(as.states & (walk->untracked ? XT_STATE_UNTRACKED
							     : NF_CT_STATE_BIT(IP_CT_NEW)));
	if (strcmp(name, "mark") == 0 && match->revision == 1)
		return match_if(((walk->mark & as.mark.mask) == as.mark.mark) != !!as.mark.invert);
	if (strcmp(name, "tcp") == 0)
		return match_tcp(walk, &as.tcp);
	if (strcmp(name, "udp") == 0)
		return match_udp(walk, &as.udp);
	if (strcmp(name, "addrtype") == 0 && match->revision == 1)
		return match_types(walk, &as.types);
	if (strcmp(name, "multiport") == 0 && match->revision == 1)
		return match_ports(walk, &as.ports);
	return FIREWALL_MAYBE;
}

enum firewall_verdict firewall_xt_target(const char *name)
{
	if (strcmp(name, "REJECT") == 0)
		return FIREWALL_DROP;
	/* NFQUEUE leaves the verdict to a program, and MARK affects later rules in ways that we do
	 * not simulate. We report only certain drops, so both count as passing the packet. Other
	 * targets, such as LOG, continue with the next rule. */
	return strcmp(name, "NFQUEUE") == 0 || strcmp(name, "MARK") == 0 ? FIREWALL_PASS
									 : FIREWALL_NEXT;
}
