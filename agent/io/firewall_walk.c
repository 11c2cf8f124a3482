/* SPDX-License-Identifier: Apache-2.0 */
#include "io/firewall_walk.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_mark.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <stdio.h>
#include <string.h>

enum { RULES_MAX = 10000 };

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

/* The last addresses of the range: a rule for part of it, or against one pod, is not about all. */
void firewall_walk_init(struct firewall_walk *walk, const struct firewall_want *want, size_t family,
			bool leaving)
{
	const struct firewall_range *range = &walk->range;

	*walk = (struct firewall_walk){ .range = firewall_range_of(want, family),
					.rules_left = RULES_MAX };
	snprintf(leaving ? walk->in : walk->out, sizeof(walk->in), "wf000000000000");
	snprintf(leaving ? walk->out : walk->in, sizeof(walk->in), "%s", want->tunnel);
	for (size_t i = 0; i < range->len; i++)
		walk->addresses[i] = walk->addresses[range->len + i] = range->first[i] |
								       (uint8_t)~range->mask[i];
	walk->addresses[range->len - 1] -= 1;
	walk->addresses[2 * range->len - 1] -= 2;
}

enum firewall_fate firewall_weigh(enum firewall_truth truth, enum firewall_fate verdict)
{
	if (truth == FIREWALL_YES)
		return verdict;
	if (truth == FIREWALL_NO || verdict == FIREWALL_DROP)
		return FIREWALL_NEXT;
	return verdict == FIREWALL_RETURN ? FIREWALL_PASS : verdict;
}

/* ---- iptables' extensions */

static enum firewall_truth truth_of(bool value)
{
	return value ? FIREWALL_YES : FIREWALL_NO;
}

static enum firewall_truth match_conntrack(const struct xt_conntrack_mtinfo2 *info)
{
	bool listed = info->state_mask & NF_CT_STATE_BIT(IP_CT_NEW);

	if ((info->match_flags & XT_CONNTRACK_STATE) &&
	    listed == !!(info->invert_flags & XT_CONNTRACK_STATE))
		return FIREWALL_NO;
	return info->match_flags & ~(XT_CONNTRACK_STATE | XT_CONNTRACK_STATE_ALIAS) ? FIREWALL_MAYBE
										    : FIREWALL_YES;
}

static bool has_port(const uint16_t range[2], bool inverted)
{
	return (range[0] <= FIREWALL_PORT && FIREWALL_PORT <= range[1]) != inverted;
}

static enum firewall_truth match_tcp(const struct xt_tcp *info)
{
	if (!has_port(info->spts, info->invflags & XT_TCP_INV_SRCPT) ||
	    !has_port(info->dpts, info->invflags & XT_TCP_INV_DSTPT))
		return FIREWALL_NO;
	return info->flg_mask || info->option ? FIREWALL_MAYBE : FIREWALL_YES;
}

static enum firewall_truth match_ports(const struct xt_multiport_v1 *info)
{
	bool listed = false;

	for (size_t i = 0; i < info->count && i < XT_MULTI_PORTS; i++) {
		bool span = info->pflags[i] && i + 1 < XT_MULTI_PORTS;

		listed = listed ||
			 has_port((uint16_t[]){ info->ports[i], info->ports[i + span] }, false);
		i += span;
	}
	return truth_of(listed != !!info->invert);
}

enum firewall_truth firewall_xt_match(const char *name, uint32_t revision, const void *info,
				      size_t len)
{
	union {
		struct xt_conntrack_mtinfo2 conntrack; /* revision 3 only appends to it */
		struct xt_mark_mtinfo1 mark;
		struct xt_multiport_v1 ports;
		struct xt_tcp tcp;
		uint32_t states;
	} as;

	memset(&as, 0, sizeof(as));
	if (len > 0)
		memcpy(&as, info, len < sizeof(as) ? len : sizeof(as));
	if (strcmp(name, "comment") == 0)
		return FIREWALL_YES;
	if (strcmp(name, "conntrack") == 0 && (revision == 2 || revision == 3))
		return match_conntrack(&as.conntrack);
	if (strcmp(name, "state") == 0)
		return truth_of(as.states & NF_CT_STATE_BIT(IP_CT_NEW));
	if (strcmp(name, "mark") == 0 && revision == 1)
		return truth_of((as.mark.mark == 0) != !!as.mark.invert);
	if (strcmp(name, "tcp") == 0)
		return match_tcp(&as.tcp);
	if (strcmp(name, "multiport") == 0 && revision == 1)
		return match_ports(&as.ports);
	return FIREWALL_MAYBE;
}

enum firewall_fate firewall_xt_target(const char *name)
{
	if (strcmp(name, "REJECT") == 0)
		return FIREWALL_DROP;
	/* After these we cannot tell. Others, such as LOG, let the packet go on. */
	return strcmp(name, "NFQUEUE") == 0 || strcmp(name, "MARK") == 0 ? FIREWALL_PASS
									 : FIREWALL_NEXT;
}
