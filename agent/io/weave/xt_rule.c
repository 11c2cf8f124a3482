/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/weave/private.h"

#include <net/if.h> /* before the kernel's own */
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/xt_NFLOG.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_mark.h>
#include <linux/netfilter/xt_policy.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <stdarg.h>
#include <stdio.h>

#include "io/firewall/chain.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"

enum { PROTOCOL_AT = 9, DESTINATION_AT = 16, PORT_AT = 2 }; /* in their headers */

static bool is_named(const char *name, const char *word)
{
	return strcmp(name, word) == 0;
}

/* ---- words */

static void say(struct xt_rule *rule, bool inverted, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void say(struct xt_rule *rule, bool inverted, const char *format, ...)
{
	size_t len = strlen(rule->conditions);
	char words[64];
	va_list args;

	va_start(args, format);
	vsnprintf(words, sizeof(words), format, args);
	va_end(args);
	snprintf(rule->conditions + len, sizeof(rule->conditions) - len, "%s %s",
		 inverted ? " !" : "", words);
}

static void say_unknown(struct xt_rule *rule)
{
	size_t len = strlen(rule->conditions);

	if (len == 0 || rule->conditions[len - 1] != '.')
		say(rule, false, "...");
}

/* The name is a prefix unless the comparison covers its end. */
static void say_device(struct xt_rule *rule, bool inverted, char way, const char *name, bool whole)
{
	say(rule, inverted, "-%c %.*s%s", way, IFNAMSIZ, name, whole ? "" : "+");
}

static void say_protocol(struct xt_rule *rule, bool inverted, unsigned protocol)
{
	const char *name = protocol == IPPROTO_TCP   ? "tcp"
			   : protocol == IPPROTO_UDP ? "udp"
			   : protocol == IPPROTO_ESP ? "esp"
						     : "...";

	say(rule, inverted, "-p %s", name);
}

/* It always comes first, because the versions of iptables-nft compare it at different places. */
static void say_destination(struct xt_rule *rule, bool inverted, uint32_t mask)
{
	char others[sizeof(rule->conditions)];
	size_t len;

	memcpy(others, rule->conditions, sizeof(others));
	rule->conditions[0] = '\0';
	say(rule, inverted, "-d %s", mask == UINT32_MAX ? "ADDRESS" : "NETWORK");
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

struct extension {
	char name[XT_EXTENSION_MAXNAMELEN];
	uint32_t revision;
	const void *info;
	size_t len;
};

static bool unpack(const struct extension *extension, const char *name, uint32_t revision,
		   void *out, size_t size)
{
	if (!is_named(extension->name, name) || extension->revision != revision ||
	    extension->len < size)
		return false;
	memcpy(out, extension->info, size);
	return true;
}

static bool say_port(struct xt_rule *rule, const uint16_t from[2], const uint16_t to[2])
{
	if (from[0] != 0 || from[1] != UINT16_MAX || to[0] != to[1])
		return false;
	say(rule, false, "--dport %u", to[0]);
	return true;
}

/* `-m state` is another name for it. */
static bool say_states(struct xt_rule *rule, const struct xt_conntrack_mtinfo3 *info)
{
	const char *states = info->state_mask == XT_CONNTRACK_STATE_BIT(IP_CT_NEW) ? "NEW" : NULL;

	if (info->state_mask ==
	    (XT_CONNTRACK_STATE_BIT(IP_CT_RELATED) | XT_CONNTRACK_STATE_BIT(IP_CT_ESTABLISHED)))
		states = "RELATED,ESTABLISHED";
	if (!states || (info->match_flags & ~XT_CONNTRACK_STATE_ALIAS) != XT_CONNTRACK_STATE)
		return false;
	say(rule, info->invert_flags & XT_CONNTRACK_STATE, "--ctstate %s", states);
	return true;
}

static void read_match(struct xt_rule *rule, const struct extension *match)
{
	struct xt_conntrack_mtinfo3 conntrack;
	struct xt_policy_info policy;
	struct xt_mark_mtinfo1 mark;
	struct xt_tcp tcp;
	struct xt_udp udp;
	bool known = true;

	if (unpack(match, "comment", 0, rule->comment, sizeof(rule->comment)))
		rule->comment[sizeof(rule->comment) - 1] = '\0';
	else if (unpack(match, "conntrack", 3, &conntrack, sizeof(conntrack)))
		known = say_states(rule, &conntrack);
	else if (unpack(match, "tcp", 0, &tcp, sizeof(tcp)))
		known = !(tcp.option | tcp.flg_mask | tcp.invflags) &&
			say_port(rule, tcp.spts, tcp.dpts);
	else if (unpack(match, "udp", 0, &udp, sizeof(udp)))
		known = !udp.invflags && say_port(rule, udp.spts, udp.dpts);
	else if (unpack(match, "mark", 1, &mark, sizeof(mark)))
		say(rule, mark.invert, "--mark 0x%x/0x%x", mark.mark, mark.mask);
	else if (unpack(match, "policy", 0, &policy, sizeof(policy)) &&
		 policy.flags == (XT_POLICY_MATCH_OUT | XT_POLICY_MATCH_NONE))
		say(rule, false, "--dir out --pol none");
	else
		known = false;
	if (!known)
		say_unknown(rule);
}

static void say_log(struct xt_rule *rule, unsigned group, bool has_prefix)
{
	say(rule, false, "--nflog-group %u", group);
	if (has_prefix)
		say_unknown(rule);
	strcpy(rule->target, "NFLOG");
}

static void read_target(struct xt_rule *rule, const struct extension *target)
{
	struct xt_nflog_info log;

	if (unpack(target, "NFLOG", 0, &log, sizeof(log)))
		say_log(rule, log.group, log.prefix[0] != '\0');
	else
		snprintf(rule->target, sizeof(rule->target), "%s", target->name);
}

static void say_verdict(struct xt_rule *rule, int verdict)
{
	strcpy(rule->target, verdict == NF_DROP ? "DROP" : verdict == NF_ACCEPT ? "ACCEPT" : "...");
}

/* ---- iptables-legacy */

static void read_head(struct xt_rule *rule, const struct ipt_ip *ip)
{
	if (ip->iniface[0])
		say_device(rule, ip->invflags & IPT_INV_VIA_IN, 'i', ip->iniface,
			   ip->iniface_mask[strnlen(ip->iniface, IFNAMSIZ - 1)]);
	if (ip->outiface[0])
		say_device(rule, ip->invflags & IPT_INV_VIA_OUT, 'o', ip->outiface,
			   ip->outiface_mask[strnlen(ip->outiface, IFNAMSIZ - 1)]);
	if (ip->proto)
		say_protocol(rule, ip->invflags & XT_INV_PROTO, ip->proto);
	if (ip->smsk.s_addr || (ip->flags & IPT_F_FRAG))
		say_unknown(rule);
	if (ip->dmsk.s_addr)
		say_destination(rule, ip->invflags & IPT_INV_DSTIP, ip->dmsk.s_addr);
}

/* A match or a target. Returns where the next begins. */
static size_t read_extension(const struct ipt_entry *entry, size_t at, size_t end,
			     struct extension *ret)
{
	const uint8_t *bytes = (const uint8_t *)entry + at;
	struct xt_entry_match head;

	*ret = (struct extension){ .name = "?" };
	if (at + sizeof(head) > end)
		return end;
	memcpy(&head, bytes, sizeof(head));
	if (head.u.match_size < sizeof(head) || at + head.u.match_size > end)
		return end;
	memcpy(ret->name, head.u.user.name, sizeof(ret->name) - 1);
	ret->revision = head.u.user.revision;
	ret->info = bytes + sizeof(head);
	ret->len = head.u.match_size - sizeof(head);
	return at + head.u.match_size;
}

void xt_rule_read_legacy(const struct ipt_entry *entry, struct xt_rule *ret)
{
	struct extension extension;
	int32_t verdict;

	*ret = (struct xt_rule){ 0 };
	read_head(ret, &entry->ip);
	for (size_t at = sizeof(*entry); at < entry->target_offset;) {
		at = read_extension(entry, at, entry->target_offset, &extension);
		read_match(ret, &extension);
	}
	read_extension(entry, entry->target_offset, entry->next_offset, &extension);
	if (!unpack(&extension, XT_STANDARD_TARGET, 0, &verdict, sizeof(verdict)))
		read_target(ret, &extension);
	else if (verdict < 0)
		say_verdict(ret, -(verdict + 1));
}

/* ---- iptables-nft */

enum field {
	LOADED_OTHER,
	LOADED_IN,
	LOADED_OUT,
	LOADED_PROTOCOL,
	LOADED_TO,
	LOADED_PORT,
	LOADED_MARK
};

/* What the register holds. */
struct loaded {
	enum field what;
	uint32_t mask;
};

/* Returns the length. The value ends with a zero byte in any case. */
static size_t read_constant(const struct nlattr *nest, char value[static IFNAMSIZ + 1])
{
	const struct nlattr *at[NFTA_DATA_VALUE + 1];

	attr_nested(nest, at, NFTA_DATA_VALUE + 1);
	attr_text(at[NFTA_DATA_VALUE], value, IFNAMSIZ + 1);
	return at[NFTA_DATA_VALUE] ? mnl_attr_get_payload_len(at[NFTA_DATA_VALUE]) : 0;
}

static uint32_t read_word(const struct nlattr *nest)
{
	char value[IFNAMSIZ + 1];
	uint32_t word;

	read_constant(nest, value);
	memcpy(&word, value, sizeof(word));
	return word;
}

static struct loaded load_meta(const struct firewall_expr *expr)
{
	uint32_t key = attr_be32(expr->at[NFTA_META_KEY], 0);

	return (struct loaded){ key == NFT_META_IIFNAME   ? LOADED_IN
				: key == NFT_META_OIFNAME ? LOADED_OUT
				: key == NFT_META_L4PROTO ? LOADED_PROTOCOL
				: key == NFT_META_MARK    ? LOADED_MARK
							  : LOADED_OTHER,
				UINT32_MAX };
}

static struct loaded load_payload(const struct firewall_expr *expr)
{
	uint32_t base = attr_be32(expr->at[NFTA_PAYLOAD_BASE], 0);
	uint32_t at = attr_be32(expr->at[NFTA_PAYLOAD_OFFSET], 0);
	uint32_t len = attr_be32(expr->at[NFTA_PAYLOAD_LEN], 0);
	struct loaded loaded = { LOADED_OTHER, UINT32_MAX };

	if (base == NFT_PAYLOAD_NETWORK_HEADER && at == PROTOCOL_AT && len == 1)
		loaded.what = LOADED_PROTOCOL;
	if (base == NFT_PAYLOAD_NETWORK_HEADER && at == DESTINATION_AT && len == 4)
		loaded.what = LOADED_TO;
	if (base == NFT_PAYLOAD_TRANSPORT_HEADER && at == PORT_AT && len == 2)
		loaded.what = LOADED_PORT;
	return loaded;
}

static void read_comparison(struct xt_rule *rule, struct loaded loaded,
			    const struct firewall_expr *expr)
{
	uint32_t op = attr_be32(expr->at[NFTA_CMP_OP], 0);
	bool inverted = op == NFT_CMP_NEQ;
	char value[IFNAMSIZ + 1];
	size_t len = read_constant(expr->at[NFTA_CMP_DATA], value);

	switch (op == NFT_CMP_EQ || inverted ? loaded.what : LOADED_OTHER) {
	case LOADED_IN:
	case LOADED_OUT:
		say_device(rule, inverted, loaded.what == LOADED_IN ? 'i' : 'o', value,
			   strlen(value) < len);
		break;
	case LOADED_PROTOCOL:
		say_protocol(rule, inverted, (uint8_t)value[0]);
		break;
	case LOADED_TO:
		say_destination(rule, inverted, loaded.mask);
		break;
	case LOADED_PORT:
		say(rule, inverted, "--dport %d", (uint8_t)value[0] << 8 | (uint8_t)value[1]);
		break;
	case LOADED_MARK:
		say(rule, inverted, "--mark 0x%x/0x%x", read_word(expr->at[NFTA_CMP_DATA]),
		    loaded.mask);
		break;
	default:
		say_unknown(rule);
	}
}

static void read_immediate(struct xt_rule *rule, const struct firewall_expr *expr)
{
	const struct nlattr *data[NFTA_DATA_VERDICT + 1], *verdict[NFTA_VERDICT_CHAIN + 1];

	attr_nested(expr->at[NFTA_IMMEDIATE_DATA], data, NFTA_DATA_VERDICT + 1);
	attr_nested(data[NFTA_DATA_VERDICT], verdict, NFTA_VERDICT_CHAIN + 1);
	if (verdict[NFTA_VERDICT_CHAIN])
		attr_text(verdict[NFTA_VERDICT_CHAIN], rule->target, sizeof(rule->target));
	else if (verdict[NFTA_VERDICT_CODE])
		say_verdict(rule, (int)attr_be32(verdict[NFTA_VERDICT_CODE], 0));
	else
		say_unknown(rule);
}

/* A match and a target have the same attributes. */
static void read_compat(struct xt_rule *rule, const struct firewall_expr *expr)
{
	const struct nlattr *info = expr->at[NFTA_MATCH_INFO];
	struct extension extension = { .revision = attr_be32(expr->at[NFTA_MATCH_REV], 0),
				       .info = info ? mnl_attr_get_payload(info) : NULL,
				       .len = info ? mnl_attr_get_payload_len(info) : 0 };

	attr_text(expr->at[NFTA_MATCH_NAME], extension.name, sizeof(extension.name));
	if (is_named(expr->name, "match"))
		read_match(rule, &extension);
	else
		read_target(rule, &extension);
}

void xt_rule_read_nft(const struct nlmsghdr *message, struct xt_rule *ret)
{
	const struct nlattr *at[NFTA_RULE_USERDATA + 1];
	struct firewall_expr expr = { 0 };
	struct loaded loaded = { 0 };

	*ret = (struct xt_rule){ 0 };
	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_RULE_USERDATA + 1);
	nft_read_comment(at[NFTA_RULE_USERDATA], ret->comment, sizeof(ret->comment));
	while (firewall_expr_next(at[NFTA_RULE_EXPRESSIONS], &expr)) {
		if (is_named(expr.name, "meta") && expr.at[NFTA_META_DREG])
			loaded = load_meta(&expr);
		else if (is_named(expr.name, "payload") && expr.at[NFTA_PAYLOAD_DREG])
			loaded = load_payload(&expr);
		else if (is_named(expr.name, "bitwise") &&
			 (loaded.what == LOADED_TO || loaded.what == LOADED_MARK))
			loaded.mask = read_word(expr.at[NFTA_BITWISE_MASK]);
		else if (is_named(expr.name, "cmp"))
			read_comparison(ret, loaded, &expr);
		else if (is_named(expr.name, "immediate"))
			read_immediate(ret, &expr);
		else if (is_named(expr.name, "match") || is_named(expr.name, "target"))
			read_compat(ret, &expr);
		else if (is_named(expr.name, "log") && expr.at[NFTA_LOG_GROUP])
			say_log(ret, attr_be16(expr.at[NFTA_LOG_GROUP], 0),
				expr.at[NFTA_LOG_PREFIX]);
		else if (!is_named(expr.name, "counter"))
			say_unknown(ret);
	}
}
