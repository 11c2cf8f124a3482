/* SPDX-License-Identifier: Apache-2.0 */
/* Formats iptables rules as text, so that list.c can recognise those of Weave Net. */
#include <netinet/in.h> /* before the kernel's own */

#include "io/weave/private.h"

#include <net/if.h> /* before the kernel's own */
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/xt_NFLOG.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_mark.h>
#include <linux/netfilter/xt_policy.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <stdarg.h>
#include <stdio.h>

#include "io/firewall/firewall.h"
#include "io/nft/nft.h"

enum { PROTOCOL_AT = 9 }; /* in the IPv4 header */

static bool is_named(const char *name, const char *word)
{
	return strcmp(name, word) == 0;
}

/* ---- formatting */

static void format_condition(struct xt_rule *rule, bool inverted, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void format_condition(struct xt_rule *rule, bool inverted, const char *format, ...)
{
	size_t len = strlen(rule->conditions);
	char text[64];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	snprintf(rule->conditions + len, sizeof(rule->conditions) - len, "%s %s",
		 inverted ? " !" : "", text);
}

static void format_unknown(struct xt_rule *rule)
{
	size_t len = strlen(rule->conditions);

	if (len == 0 || rule->conditions[len - 1] != '.')
		format_condition(rule, false, "...");
}

/* The name is a prefix unless the comparison covers its end. */
static void format_device(struct xt_rule *rule, bool inverted, char flag, const char *name,
			  bool whole)
{
	format_condition(rule, inverted, "-%c %.*s%s", flag, IFNAMSIZ, name, whole ? "" : "+");
}

static void format_protocol(struct xt_rule *rule, bool inverted, unsigned protocol)
{
	const char *name = protocol == IPPROTO_TCP   ? "tcp"
			   : protocol == IPPROTO_UDP ? "udp"
			   : protocol == IPPROTO_ESP ? "esp"
						     : "...";

	format_condition(rule, inverted, "-p %s", name);
}

/* Puts the destination at the front of the text, because the versions of iptables-nft test it at
 * different positions in the rule. */
static void format_destination(struct xt_rule *rule, bool inverted, uint32_t mask)
{
	char others[sizeof(rule->conditions)];
	size_t len;

	memcpy(others, rule->conditions, sizeof(others));
	rule->conditions[0] = '\0';
	format_condition(rule, inverted, "-d %s", mask == UINT32_MAX ? "ADDRESS" : "NETWORK");
	len = strlen(rule->conditions);
	memcpy(rule->conditions + len, others, sizeof(others) - len - 1);
}

const char *xt_rule_text(char text[static XT_RULE_TEXT_MAX], const char *chain,
			 const struct xt_rule *rule)
{
	snprintf(text, XT_RULE_TEXT_MAX, "-A %.*s%s%s%s%s -j %s", XT_NAME_MAX, chain,
		 rule->conditions, rule->comment[0] ? " --comment \"" : "", rule->comment,
		 rule->comment[0] ? "\"" : "", rule->target);
	return text;
}

/* ---- iptables' extensions */

static bool protobuf_unpack(const struct xt_extension *extension, const char *name,
			    uint32_t revision, void *out, size_t size)
{
	if (!is_named(extension->name, name) || extension->revision != revision ||
	    extension->info.len < size)
		return false;
	memcpy(out, extension->info.data, size);
	return true;
}

static bool format_port(struct xt_rule *rule, const uint16_t from[2], const uint16_t to[2])
{
	if (from[0] != 0 || from[1] != UINT16_MAX || to[0] != to[1])
		return false;
	format_condition(rule, false, "--dport %u", to[0]);
	return true;
}

/* `-m state` is an alias of `-m conntrack`, so this handles both. */
static bool format_states(struct xt_rule *rule, const struct xt_conntrack_mtinfo3 *info)
{
	const char *states = info->state_mask == XT_CONNTRACK_STATE_BIT(IP_CT_NEW) ? "NEW" : NULL;

	if (info->state_mask ==
	    (XT_CONNTRACK_STATE_BIT(IP_CT_RELATED) | XT_CONNTRACK_STATE_BIT(IP_CT_ESTABLISHED)))
		states = "RELATED,ESTABLISHED";
	if (!states || (info->match_flags & ~XT_CONNTRACK_STATE_ALIAS) != XT_CONNTRACK_STATE)
		return false;
	format_condition(rule, info->invert_flags & XT_CONNTRACK_STATE, "--ctstate %s", states);
	return true;
}

static void read_match(struct xt_rule *rule, const struct xt_extension *match)
{
	struct xt_conntrack_mtinfo3 conntrack;
	struct xt_policy_info policy;
	struct xt_mark_mtinfo1 mark;
	struct xt_tcp tcp;
	struct xt_udp udp;
	bool known = true;

	if (protobuf_unpack(match, "comment", 0, rule->comment, sizeof(rule->comment)))
		rule->comment[sizeof(rule->comment) - 1] = '\0';
	else if (protobuf_unpack(match, "conntrack", 3, &conntrack, sizeof(conntrack)))
		known = format_states(rule, &conntrack);
	else if (protobuf_unpack(match, "tcp", 0, &tcp, sizeof(tcp)))
		known = !(tcp.option | tcp.flg_mask | tcp.invflags) &&
			format_port(rule, tcp.spts, tcp.dpts);
	else if (protobuf_unpack(match, "udp", 0, &udp, sizeof(udp)))
		known = !udp.invflags && format_port(rule, udp.spts, udp.dpts);
	else if (protobuf_unpack(match, "mark", 1, &mark, sizeof(mark)))
		format_condition(rule, mark.invert, "--mark 0x%x/0x%x", mark.mark, mark.mask);
	else if (protobuf_unpack(match, "policy", 0, &policy, sizeof(policy)) &&
		 policy.flags == (XT_POLICY_MATCH_OUT | XT_POLICY_MATCH_NONE))
		format_condition(rule, false, "--dir out --pol none");
	else
		known = false;
	if (!known)
		format_unknown(rule);
}

static void format_log(struct xt_rule *rule, unsigned group, bool has_prefix)
{
	format_condition(rule, false, "--nflog-group %u", group);
	if (has_prefix)
		format_unknown(rule);
	strcpy(rule->target, "NFLOG");
}

static void read_target(struct xt_rule *rule, const struct xt_extension *target)
{
	struct xt_nflog_info log;

	if (protobuf_unpack(target, "NFLOG", 0, &log, sizeof(log)))
		format_log(rule, log.group, log.prefix[0] != '\0');
	else
		snprintf(rule->target, sizeof(rule->target), "%s", target->name);
}

static void format_verdict(struct xt_rule *rule, int verdict)
{
	strcpy(rule->target, verdict == NF_DROP ? "DROP" : verdict == NF_ACCEPT ? "ACCEPT" : "...");
}

/* ---- iptables-legacy */

static void read_head(struct xt_rule *rule, const struct ipt_ip *ip)
{
	if (ip->iniface[0])
		format_device(rule, ip->invflags & IPT_INV_VIA_IN, 'i', ip->iniface,
			      ip->iniface_mask[strnlen(ip->iniface, IFNAMSIZ - 1)]);
	if (ip->outiface[0])
		format_device(rule, ip->invflags & IPT_INV_VIA_OUT, 'o', ip->outiface,
			      ip->outiface_mask[strnlen(ip->outiface, IFNAMSIZ - 1)]);
	if (ip->proto)
		format_protocol(rule, ip->invflags & XT_INV_PROTO, ip->proto);
	if (ip->smsk.s_addr || (ip->flags & IPT_F_FRAG))
		format_unknown(rule);
	if (ip->dmsk.s_addr)
		format_destination(rule, ip->invflags & IPT_INV_DSTIP, ip->dmsk.s_addr);
}

void xt_rule_read_legacy(const struct ipt_entry *entry, struct xt_rule *ret)
{
	struct xt_extension extension;
	int32_t verdict;

	*ret = (struct xt_rule){ 0 };
	read_head(ret, &entry->ip);
	for (size_t at = sizeof(*entry); at != 0 && at < entry->target_offset;) {
		at = firewall_xt_extension_at(entry, at, entry->target_offset, &extension);
		read_match(ret, &extension);
	}
	firewall_xt_extension_at(entry, entry->target_offset, entry->next_offset, &extension);
	if (!protobuf_unpack(&extension, XT_STANDARD_TARGET, 0, &verdict, sizeof(verdict)))
		read_target(ret, &extension);
	else if (verdict < 0)
		format_verdict(ret, -(verdict + 1));
}

/* ---- iptables-nft */

static uint32_t read_word(const struct nlattr *nest)
{
	char value[sizeof(uint32_t) + 1];
	uint32_t word;

	attr_text(netlink_attr_in(nest, NFTA_DATA_VALUE), value, sizeof(value));
	memcpy(&word, value, sizeof(word));
	return word;
}

static bool loads_meta(const struct firewall_expr *load, uint32_t key)
{
	return is_named(load->name, "meta") && attr_be32(load->at[NFTA_META_KEY], 0) == key;
}

static bool loads_field(const struct firewall_expr *load, uint32_t base, uint32_t at, uint32_t len)
{
	return is_named(load->name, "payload") &&
	       attr_be32(load->at[NFTA_PAYLOAD_BASE], 0) == base &&
	       attr_be32(load->at[NFTA_PAYLOAD_OFFSET], 0) == at &&
	       attr_be32(load->at[NFTA_PAYLOAD_LEN], 0) == len;
}

/* `load` and `mask` are what has filled the register that `cmp` tests. */
static void read_comparison(struct xt_rule *rule, const struct firewall_expr *load, uint32_t mask,
			    const struct firewall_expr *cmp)
{
	const struct nlattr *data = cmp->at[NFTA_CMP_DATA];
	bool inverted = attr_be32(cmp->at[NFTA_CMP_OP], 0) == NFT_CMP_NEQ;
	char value[IFNAMSIZ + 1];

	attr_text(netlink_attr_in(data, NFTA_DATA_VALUE), value, sizeof(value));
	if (loads_meta(load, NFT_META_IIFNAME))
		format_device(rule, inverted, 'i', value, strlen(value) < nft_value(data).len);
	else if (loads_meta(load, NFT_META_OIFNAME))
		format_device(rule, inverted, 'o', value, strlen(value) < nft_value(data).len);
	else if (loads_meta(load, NFT_META_L4PROTO) ||
		 loads_field(load, NFT_PAYLOAD_NETWORK_HEADER, PROTOCOL_AT, 1))
		format_protocol(rule, inverted, (uint8_t)value[0]);
	else if (loads_field(load, NFT_PAYLOAD_NETWORK_HEADER, IP_DADDR, 4))
		format_destination(rule, inverted, mask);
	else if (loads_field(load, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, 2))
		format_condition(rule, inverted, "--dport %d",
				 (uint8_t)value[0] << 8 | (uint8_t)value[1]);
	else if (loads_meta(load, NFT_META_MARK))
		format_condition(rule, inverted, "--mark 0x%x/0x%x", read_word(data), mask);
	else
		format_unknown(rule);
}

static void read_immediate(struct xt_rule *rule, const struct firewall_expr *expr)
{
	const struct nlattr *verdict =
		netlink_attr_in(expr->at[NFTA_IMMEDIATE_DATA], NFTA_DATA_VERDICT);

	if (netlink_attr_in(verdict, NFTA_VERDICT_CHAIN))
		attr_text(netlink_attr_in(verdict, NFTA_VERDICT_CHAIN), rule->target,
			  sizeof(rule->target));
	else if (netlink_attr_in(verdict, NFTA_VERDICT_CODE))
		format_verdict(rule,
			       (int)attr_be32(netlink_attr_in(verdict, NFTA_VERDICT_CODE), 0));
	else
		format_unknown(rule);
}

void xt_rule_read_nft(const struct nlmsghdr *message, struct xt_rule *ret)
{
	struct firewall_expr expr = { 0 }, load = { 0 };
	uint32_t mask = UINT32_MAX;

	*ret = (struct xt_rule){ 0 };
	nft_read_comment(nft_attr(message, NFTA_RULE_USERDATA), ret->comment, sizeof(ret->comment));
	while (firewall_expr_next(nft_attr(message, NFTA_RULE_EXPRESSIONS), &expr)) {
		struct xt_extension extension = firewall_xt_extension_of(expr.at);

		if ((is_named(expr.name, "meta") && expr.at[NFTA_META_DREG]) ||
		    (is_named(expr.name, "payload") && expr.at[NFTA_PAYLOAD_DREG])) {
			load = expr;
			mask = UINT32_MAX;
		} else if (is_named(expr.name, "bitwise") &&
			   (loads_meta(&load, NFT_META_MARK) ||
			    loads_field(&load, NFT_PAYLOAD_NETWORK_HEADER, IP_DADDR, 4))) {
			mask = read_word(expr.at[NFTA_BITWISE_MASK]);
		} else if (is_named(expr.name, "cmp") &&
			   attr_be32(expr.at[NFTA_CMP_OP], 0) <= NFT_CMP_NEQ) {
			read_comparison(ret, &load, mask, &expr);
		} else if (is_named(expr.name, "immediate")) {
			read_immediate(ret, &expr);
		} else if (is_named(expr.name, "match")) {
			read_match(ret, &extension);
		} else if (is_named(expr.name, "target")) {
			read_target(ret, &extension);
		} else if (is_named(expr.name, "log") && expr.at[NFTA_LOG_GROUP]) {
			format_log(ret, attr_be16(expr.at[NFTA_LOG_GROUP], 0),
				   expr.at[NFTA_LOG_PREFIX]);
		} else if (!is_named(expr.name, "counter")) {
			format_unknown(ret);
		}
	}
}
