/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the expressions of nftables rules with libnftnl. */
#include "io/nft/nft.h"

#include <netinet/in.h> /* must precede the kernel's headers */
#include <libmnl/libmnl.h>
#include <libnftnl/udata.h>
#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/siphash.h"

enum { LOGS_PER_SECOND = 10, LOGS_AT_ONCE = 50, LOGGED_BYTES = 128 };

/* ---- creating rules and appending single expressions */

struct nftnl_rule *nft_new_rule(uint8_t family, const char *table, const char *chain)
{
	struct nftnl_rule *rule = nftnl_rule_alloc();

	if (!rule)
		abort();
	nftnl_rule_set_u32(rule, NFTNL_RULE_FAMILY, family);
	nftnl_rule_set_str(rule, NFTNL_RULE_TABLE, table);
	nftnl_rule_set_str(rule, NFTNL_RULE_CHAIN, chain);
	return rule;
}

void nft_set_comment(struct nftnl_rule *rule, const char *comment)
{
	struct nftnl_udata_buf *data = nftnl_udata_buf_alloc(NFT_USERDATA_MAXLEN);

	if (!data || !nftnl_udata_put_strz(data, NFTNL_UDATA_RULE_COMMENT, comment))
		abort();
	nftnl_rule_set_data(rule, NFTNL_RULE_USERDATA, nftnl_udata_buf_data(data),
			    nftnl_udata_buf_len(data));
	nftnl_udata_buf_free(data);
}

static const struct {
	const char *expression;
	enum nft_part part;
} uses[] = {
	{ "ct", NFT_PART_CONNTRACK }, { "notrack", NFT_PART_CONNTRACK }, { "masq", NFT_PART_NAT },
	{ "nat", NFT_PART_NAT },      { "nat", NFT_PART_ADDRESS_NAT },   { "fib", NFT_PART_FIB },
	{ "log", NFT_PART_LOG },      { "socket", NFT_PART_SOCKET },
};

static int check_expression(struct nftnl_expr *expr, void *arg)
{
	const char *name = nftnl_expr_get_str(expr, NFTNL_EXPR_NAME);
	const bool *lacks = *(const bool **)arg;

	if (lacks[NFT_PART_REWRITE] && strcmp(name, "payload") == 0 &&
	    nftnl_expr_is_set(expr, NFTNL_EXPR_PAYLOAD_SREG))
		return -1;
	if (lacks[NFT_PART_LOG] && strcmp(name, "dynset") == 0 &&
	    nftnl_expr_is_set(expr, NFTNL_EXPR_DYNSET_EXPR))
		return -1; /* it needs nft_limit, like logging */
	for (size_t i = 0; i < ARRAY_SIZE(uses); i++)
		if (lacks[uses[i].part] && strcmp(name, uses[i].expression) == 0)
			return -1;
	return 0;
}

static uint32_t hash_rule(struct nftnl_rule *rule)
{
	static const uint8_t key[] = "weft nft rules 1";
	uint8_t buffer[4096] = { 0 }; /* the longest rule needs about 512 bytes */
	struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
	struct bytes expressions;

	nftnl_rule_nlmsg_build_payload(message, rule);
	expressions = attr_bytes(netlink_attr_find(message, 0, NFTA_RULE_EXPRESSIONS));
	return (uint32_t)siphash24(key, expressions.data, expressions.len);
}

void nft_offer_rule(struct nftnl_rule *rule, const char *text, const bool lacks[NFT_PARTS],
		    nft_rule_visit visit, void *arg)
{
	char comment[NFT_COMMENT_MAX + 1];

	if (nftnl_expr_foreach(rule, check_expression, &lacks) != 0)
		return;
	snprintf(comment, sizeof(comment), "%s [%08x]", text, hash_rule(rule));
	nft_set_comment(rule, comment);
	visit(arg, &(struct nft_rule){ .chain = nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN),
				       .comment = comment,
				       .body = rule });
}

struct nftnl_expr *nft_add_expr(struct nftnl_rule *rule, const char *name)
{
	struct nftnl_expr *expr = nftnl_expr_alloc(name);

	if (!expr)
		abort();
	nftnl_rule_add_expr(rule, expr);
	return expr;
}

void nft_load_meta(struct nftnl_rule *rule, uint32_t key, uint32_t reg)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "meta");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_KEY, key);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_DREG, reg);
}

void nft_load_payload(struct nftnl_rule *rule, uint32_t base, uint32_t offset, uint32_t len,
		      uint32_t reg)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "payload");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_BASE, base);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_OFFSET, offset);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_LEN, len);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_DREG, reg);
}

struct nftnl_expr *nft_load_ct(struct nftnl_rule *rule, uint32_t key, uint32_t reg)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "ct");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_KEY, key);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_DREG, reg);
	return expr;
}

void nft_load_address(struct nftnl_rule *rule, uint32_t field, uint8_t len, uint32_t reg)
{
	if (len == 16)
		field = field == IP_SADDR ? IP6_SADDR : IP6_DADDR;
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, field, len, reg);
}

void nft_compare(struct nftnl_rule *rule, uint32_t op, const void *data, uint32_t len)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "cmp");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_CMP_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CMP_OP, op);
	nftnl_expr_set(expr, NFTNL_EXPR_CMP_DATA, data, len);
}

struct nftnl_expr *nft_mask(struct nftnl_rule *rule, uint32_t reg, const void *bits, uint32_t len)
{
	static const uint8_t zero[16];
	struct nftnl_expr *expr = nft_add_expr(rule, "bitwise");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_BITWISE_SREG, reg);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BITWISE_DREG, reg);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BITWISE_LEN, len);
	nftnl_expr_set(expr, NFTNL_EXPR_BITWISE_MASK, bits, len);
	nftnl_expr_set(expr, NFTNL_EXPR_BITWISE_XOR, zero, len);
	return expr;
}

struct nftnl_expr *nft_look_up(struct nftnl_rule *rule, const char *set, bool inverted)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "lookup");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1);
	nftnl_expr_set_str(expr, NFTNL_EXPR_LOOKUP_SET, set);
	if (inverted)
		nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_FLAGS, NFT_LOOKUP_F_INV);
	return expr;
}

void nft_map(struct nftnl_rule *rule, const char *map, uint32_t to_reg)
{
	nftnl_expr_set_u32(nft_look_up(rule, map, false), NFTNL_EXPR_LOOKUP_DREG, to_reg);
}

struct nftnl_expr *nft_remember(struct nftnl_rule *rule, const char *set, uint64_t timeout_ms)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "dynset");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_DYNSET_OP, NFT_DYNSET_OP_UPDATE);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_DYNSET_SREG_KEY, NFT_REG_1);
	nftnl_expr_set_str(expr, NFTNL_EXPR_DYNSET_SET_NAME, set);
	nftnl_expr_set_u64(expr, NFTNL_EXPR_DYNSET_TIMEOUT, timeout_ms);
	return expr;
}

struct nftnl_expr *nft_nat(struct nftnl_rule *rule, uint32_t type, bool six)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "nat");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_TYPE, type);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_FAMILY, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_REG_ADDR_MIN, NFT_REG_1);
	return expr;
}

void nft_verdict(struct nftnl_rule *rule, int code, const char *chain)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "immediate");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_IMM_VERDICT, (uint32_t)code);
	if (chain)
		nftnl_expr_set_str(expr, NFTNL_EXPR_IMM_CHAIN, chain);
}

void nft_count(struct nftnl_rule *rule, const char *counter)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "objref");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_OBJREF_IMM_TYPE, NFT_OBJECT_COUNTER);
	nftnl_expr_set_str(expr, NFTNL_EXPR_OBJREF_IMM_NAME, counter);
}

static struct nftnl_expr *new_limit(uint64_t per_second, uint32_t burst)
{
	struct nftnl_expr *expr = nftnl_expr_alloc("limit");

	if (!expr)
		abort();
	nftnl_expr_set_u64(expr, NFTNL_EXPR_LIMIT_RATE, per_second);
	nftnl_expr_set_u64(expr, NFTNL_EXPR_LIMIT_UNIT, 1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LIMIT_BURST, burst);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LIMIT_TYPE, NFT_LIMIT_PKTS);
	return expr;
}

void nft_limit(struct nftnl_rule *rule, uint64_t per_second, uint32_t burst)
{
	nftnl_rule_add_expr(rule, new_limit(per_second, burst));
}

/* Each key in the set has its own token bucket. An idle key expires after the time that its bucket
 * needs to refill completely, because by then it is no different from a new one. */
static struct nftnl_expr *add_keyed_limit(struct nftnl_rule *rule, const char *set,
					  uint64_t per_second, uint32_t burst)
{
	struct nftnl_expr *limit = new_limit(per_second, burst);

	nftnl_expr_set(nft_remember(rule, set, UINT64_C(1000) * burst / per_second),
		       NFTNL_EXPR_DYNSET_EXPR, limit, 0);
	return limit;
}

void nft_limit_by_key(struct nftnl_rule *rule, const char *set, uint64_t per_second, uint32_t burst)
{
	(void)add_keyed_limit(rule, set, per_second, burst);
}

void nft_exceed_by_key(struct nftnl_rule *rule, const char *set, uint64_t per_second,
		       uint32_t burst)
{
	nftnl_expr_set_u32(add_keyed_limit(rule, set, per_second, burst), NFTNL_EXPR_LIMIT_FLAGS,
			   NFT_LIMIT_F_INV);
}

struct nftnl_expr *nft_log_to(struct nftnl_rule *rule, uint16_t group, const char *prefix)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "log");

	nftnl_expr_set_str(expr, NFTNL_EXPR_LOG_PREFIX, prefix);
	nftnl_expr_set_u16(expr, NFTNL_EXPR_LOG_GROUP, group);
	/* Deliver each packet at once. By default the kernel collects packets for up to a
	 * second. */
	nftnl_expr_set_u16(expr, NFTNL_EXPR_LOG_QTHRESHOLD, 1);
	return expr;
}

void nft_log(struct nftnl_rule *rule, const char *prefix)
{
	nft_limit(rule, LOGS_PER_SECOND, LOGS_AT_ONCE);
	nftnl_expr_set_u32(nft_log_to(rule, NFT_LOG_GROUP, prefix), NFTNL_EXPR_LOG_SNAPLEN,
			   LOGGED_BYTES);
}

/* ---- matches and statements made of several expressions */

void nft_match_meta_u8(struct nftnl_rule *rule, uint32_t key, uint32_t op, uint8_t value)
{
	nft_load_meta(rule, key, NFT_REG_1);
	nft_compare(rule, op, &value, sizeof(value));
}

void nft_match_links(struct nftnl_rule *rule, uint32_t key, uint32_t op, const char *beginning)
{
	nft_load_meta(rule, key, NFT_REG_1);
	nft_compare(rule, op, beginning, (uint32_t)strlen(beginning));
}

void nft_match_link(struct nftnl_rule *rule, uint32_t key, uint32_t op, const char *name)
{
	char whole[IFNAME_LEN_MAX + 1] = { 0 };

	snprintf(whole, sizeof(whole), "%s", name);
	nft_load_meta(rule, key, NFT_REG_1);
	nft_compare(rule, op, whole, sizeof(whole));
}

void nft_match_reverse_path(struct nftnl_rule *rule, bool exists)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "fib");
	uint32_t none = 0;

	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_DREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_RESULT, NFT_FIB_RESULT_OIF);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_FLAGS, NFTA_FIB_F_SADDR | NFTA_FIB_F_IIF);
	nft_compare(rule, exists ? NFT_CMP_NEQ : NFT_CMP_EQ, &none, sizeof(none));
}

void nft_match_local_destination(struct nftnl_rule *rule)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "fib");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_DREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FIB_FLAGS, NFTA_FIB_F_DADDR);
	nft_compare(rule, NFT_CMP_EQ, &(uint32_t){ RTN_LOCAL }, sizeof(uint32_t));
}

void nft_match_dports(struct nftnl_rule *rule, uint8_t protocol, uint16_t first, uint16_t last)
{
	if (first == last)
		return nft_match_dport(rule, protocol, first);
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, protocol);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, sizeof(first), NFT_REG_1);
	nft_compare(rule, NFT_CMP_GTE, &(uint16_t){ htons(first) }, sizeof(first));
	nft_compare(rule, NFT_CMP_LTE, &(uint16_t){ htons(last) }, sizeof(last));
}

void nft_match_one_in(struct nftnl_rule *rule, uint32_t n)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "numgen");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_NG_DREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NG_MODULUS, n);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NG_TYPE, NFT_NG_RANDOM);
	nft_compare(rule, NFT_CMP_EQ, &(uint32_t){ 0 }, sizeof(uint32_t));
}

void nft_reject(struct nftnl_rule *rule, uint8_t protocol)
{
	bool is_tcp = protocol == IPPROTO_TCP;
	struct nftnl_expr *expr;

	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, protocol);
	expr = nft_add_expr(rule, "reject");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_REJECT_TYPE,
			   is_tcp ? NFT_REJECT_TCP_RST : NFT_REJECT_ICMPX_UNREACH);
	nftnl_expr_set_u8(expr, NFTNL_EXPR_REJECT_CODE, is_tcp ? 0 : NFT_REJECT_ICMPX_PORT_UNREACH);
}

void nft_match_icmp6(struct nftnl_rule *rule, uint8_t first, uint8_t last)
{
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_ICMPV6);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, NFT_REG_1);
	nft_compare(rule, NFT_CMP_GTE, &first, 1);
	nft_compare(rule, NFT_CMP_LTE, &last, 1);
}

/* Matches "packet too big" errors: ICMP type 3 with code 4 (RFC 1191), or ICMPv6 type 2 with any
 * code (RFC 4443 3.2). */
void nft_match_too_big(struct nftnl_rule *rule, bool six)
{
	const uint8_t head[] = { six ? 2 : 3, 4 };

	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, six ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, 0, six ? 1 : 2, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, head, six ? 1 : 2);
}

/* The test "uid != -1" selects packets that a local program has sent. It is true for every socket
 * in this namespace, because no user has uid -1. For any other packet the kernel cannot load a uid,
 * and the rule does not match. */
void nft_match_unprivileged(struct nftnl_rule *rule)
{
	nft_match_meta_u32(rule, NFT_META_SKUID, NFT_CMP_NEQ, UINT32_MAX);
	nft_load_meta(rule, NFT_META_PRIORITY, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &(uint32_t){ ~7u }, 4);
	nft_compare(rule, NFT_CMP_EQ, &(uint32_t){ 0 }, 4);
}

/* Exempts a packet from rules that use nft_match_unprivileged(), by raising its priority above what
 * an unprivileged program can set. Setting bit 4 does not affect queueing, because priority qdiscs
 * read only the lowest four bits. */
void nft_set_privileged(struct nftnl_rule *rule)
{
	const uint32_t bit = 0x10, others = ~bit;
	struct nftnl_expr *expr;

	nft_load_meta(rule, NFT_META_PRIORITY, NFT_REG_1);
	nftnl_expr_set_u32(nft_mask(rule, NFT_REG_1, &others, 4), NFTNL_EXPR_BITWISE_XOR, bit);
	expr = nft_add_expr(rule, "meta");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_KEY, NFT_META_PRIORITY);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_SREG, NFT_REG_1);
}

void nft_match_ct_bits(struct nftnl_rule *rule, uint32_t key, uint32_t bits, bool any)
{
	nft_load_ct(rule, key, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &bits, sizeof(bits));
	nft_compare(rule, any ? NFT_CMP_NEQ : NFT_CMP_EQ, &(uint32_t){ 0 }, sizeof(bits));
}

void nft_match_direction(struct nftnl_rule *rule, uint8_t direction)
{
	nft_load_ct(rule, NFT_CT_DIRECTION, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &direction, sizeof(direction));
}

void nft_match_udp_port(struct nftnl_rule *rule, uint32_t field, uint16_t port)
{
	uint16_t be = htons(port);

	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_UDP);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, sizeof(be), NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &be, sizeof(be));
}

void nft_compare_prefix(struct nftnl_rule *rule, uint32_t op, struct ip_prefix prefix)
{
	uint8_t bits[sizeof(prefix.ip.b)] = { 0 };

	for (unsigned i = 0; i < prefix.len; i++)
		bits[i / 8] |= (uint8_t)(0x80 >> i % 8);
	if (prefix.len < 8 * prefix.ip.len)
		nft_mask(rule, NFT_REG_1, bits, prefix.ip.len);
	nft_compare(rule, op, prefix.ip.b, prefix.ip.len);
}

void nft_match_prefix(struct nftnl_rule *rule, uint32_t field, uint32_t op, struct ip_prefix prefix)
{
	nft_load_ip(rule, field, prefix.ip.len);
	nft_compare_prefix(rule, op, prefix);
}

/* A table of the family netdev sees frames, and must go by their EtherType. */
void nft_match_family(struct nftnl_rule *rule, bool six)
{
	if (nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY) != NFPROTO_NETDEV) {
		nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ,
				  six ? NFPROTO_IPV6 : NFPROTO_IPV4);
		return;
	}
	nft_load_meta(rule, NFT_META_PROTOCOL, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &(uint16_t){ htons(six ? ETH_P_IPV6 : ETH_P_IP) }, 2);
}

void nft_load_ip(struct nftnl_rule *rule, uint32_t field, uint8_t len)
{
	nft_match_family(rule, len == 16);
	nft_load_address(rule, field, len, NFT_REG_1);
}

void nft_match_unfragmented(struct nftnl_rule *rule, uint8_t len)
{
	enum { IP_FRAGMENT = 6, MORE_AND_OFFSET = 0x3fff };
	uint16_t bits = htons(MORE_AND_OFFSET), none = 0;
	struct nftnl_expr *expr;

	if (len == 4) {
		nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, IP_FRAGMENT, 2, NFT_REG_1);
		nft_mask(rule, NFT_REG_1, &bits, 2);
		nft_compare(rule, NFT_CMP_EQ, &none, 2);
		return;
	}
	expr = nft_add_expr(rule, "exthdr");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_DREG, NFT_REG_1);
	nftnl_expr_set_u8(expr, NFTNL_EXPR_EXTHDR_TYPE, IPPROTO_FRAGMENT);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_OFFSET, 0);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_LEN, 1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_FLAGS, NFT_EXTHDR_F_PRESENT);
	nft_compare(rule, NFT_CMP_EQ, &none, 1);
}

void nft_match_meta_u32(struct nftnl_rule *rule, uint32_t key, uint32_t op, uint32_t value)
{
	nft_load_meta(rule, key, NFT_REG_1);
	nft_compare(rule, op, &value, sizeof(value));
}

void nft_match_wildcard_socket(struct nftnl_rule *rule)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "socket");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_SOCKET_KEY, NFT_SOCKET_WILDCARD);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_SOCKET_DREG, NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &(uint8_t){ 1 }, 1);
}

static void match_mark_bits(struct nftnl_rule *rule, uint32_t bits, uint32_t value)
{
	nft_load_meta(rule, NFT_META_MARK, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &bits, sizeof(bits));
	nft_compare(rule, NFT_CMP_EQ, &value, sizeof(value));
}

void nft_match_mark(struct nftnl_rule *rule, enum packet_mark mark)
{
	match_mark_bits(rule, MARK_FIELD, mark);
}

void nft_set_mark(struct nftnl_rule *rule, enum packet_mark mark)
{
	struct nftnl_expr *expr;

	nft_load_meta(rule, NFT_META_MARK, NFT_REG_1);
	nftnl_expr_set_u32(nft_mask(rule, NFT_REG_1, &(uint32_t){ ~MARK_FIELD }, 4),
			   NFTNL_EXPR_BITWISE_XOR, mark);
	expr = nft_add_expr(rule, "meta");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_KEY, NFT_META_MARK);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_META_SREG, NFT_REG_1);
}

/* The kernel keeps a connection's 128 labels as a bitmap in its own byte order. */
struct ct_labels {
	unsigned long words[128 / (8 * sizeof(long))];
};

static struct ct_labels only_label(enum ct_label label)
{
	struct ct_labels labels = { 0 };

	labels.words[label / (8 * sizeof(long))] = 1ul << label % (8 * sizeof(long));
	return labels;
}

void nft_match_ct_label(struct nftnl_rule *rule, enum ct_label label)
{
	struct ct_labels labels = only_label(label);

	nft_load_ct(rule, NFT_CT_LABELS, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &labels, sizeof(labels));
	nft_compare(rule, NFT_CMP_NEQ, &(struct ct_labels){ 0 }, sizeof(labels));
}

void nft_add_ct_label(struct nftnl_rule *rule, enum ct_label label)
{
	struct ct_labels labels = only_label(label);
	struct nftnl_expr *expr;

	nft_load_constant(rule, &labels, sizeof(labels));
	expr = nft_add_expr(rule, "ct");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_KEY, NFT_CT_LABELS);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_SREG, NFT_REG_1);
}

void nft_flip_tcp_numbers(struct nftnl_rule *rule)
{
	enum { SEQ = 4, ACK = 8, TCP_CHECKSUM = 16 };
	const uint32_t all = UINT32_MAX, highest = htonl(UINT32_C(1) << 31);

	for (uint32_t field = SEQ; field <= ACK; field += ACK - SEQ) {
		struct nftnl_expr *expr;

		nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, 4, NFT_REG_1);
		nftnl_expr_set_u32(nft_mask(rule, NFT_REG_1, &all, 4), NFTNL_EXPR_BITWISE_XOR,
				   highest);
		expr = nft_add_expr(rule, "payload");
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_BASE, NFT_PAYLOAD_TRANSPORT_HEADER);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_OFFSET, field);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_LEN, 4);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_CSUM_OFFSET, TCP_CHECKSUM);
	}
}

void nft_match_marked(struct nftnl_rule *rule)
{
	match_mark_bits(rule, MARK_BIT_OF_KUBE_PROXY, MARK_BIT_OF_KUBE_PROXY);
}

void nft_match_tcp_flags(struct nftnl_rule *rule, uint8_t mask, uint32_t op, uint8_t flags)
{
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_TCP);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS, 1, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &mask, 1);
	nft_compare(rule, op, &flags, 1);
}

void nft_clamp_mss(struct nftnl_rule *rule)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "rt");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_RT_KEY, NFT_RT_TCPMSS);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_RT_DREG, NFT_REG_1);
	expr = nft_add_expr(rule, "byteorder");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BYTEORDER_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BYTEORDER_DREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BYTEORDER_OP, NFT_BYTEORDER_HTON);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BYTEORDER_LEN, 2);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_BYTEORDER_SIZE, 2);
	expr = nft_add_expr(rule, "exthdr");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_SREG, NFT_REG_1);
	nftnl_expr_set_u8(expr, NFTNL_EXPR_EXTHDR_TYPE, 2); /* maximum segment size, RFC 9293 3.2 */
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_OFFSET, 2);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_LEN, 2);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT);
}

void nft_translate_source(struct nftnl_rule *rule, struct ip ip)
{
	struct nftnl_expr *expr;

	nft_load_constant(rule, ip.b, ip.len);
	expr = nft_nat(rule, NFT_NAT_SNAT, ip.len != 4);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_FLAGS, NF_NAT_RANGE_PROTO_RANDOM_FULLY);
}

void nft_load_constant(struct nftnl_rule *rule, const void *data, uint32_t len)
{
	struct nftnl_expr *expr = nft_add_expr(rule, "immediate");

	nftnl_expr_set_u32(expr, NFTNL_EXPR_IMM_DREG, NFT_REG_1);
	nftnl_expr_set(expr, NFTNL_EXPR_IMM_DATA, data, len);
}

void nft_rewrite(struct nftnl_rule *rule, uint32_t field, bool fixes_checksums)
{
	enum { UDP_CHECKSUM = 6, IP_CHECKSUM_AT = 10 };
	struct nftnl_expr *expr = nft_add_expr(rule, "payload");
	bool is_port = field <= DPORT;

	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_BASE,
			   is_port ? NFT_PAYLOAD_TRANSPORT_HEADER : NFT_PAYLOAD_NETWORK_HEADER);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_OFFSET, field);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_LEN, is_port ? 2 : 4);
	if (!fixes_checksums)
		return;
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_CSUM_OFFSET,
			   is_port ? UDP_CHECKSUM : IP_CHECKSUM_AT);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_FLAGS,
			   is_port ? 0 : NFT_PAYLOAD_L4CSUM_PSEUDOHDR);
}

void nft_match_dport(struct nftnl_rule *rule, uint8_t protocol, uint16_t port)
{
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, protocol);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, sizeof(port), NFT_REG_1);
	nft_compare(rule, NFT_CMP_EQ, &(uint16_t){ htons(port) }, sizeof(port));
}

void nft_translate_destination(struct nftnl_rule *rule, struct ip ip, uint16_t port)
{
	struct nftnl_expr *load_port;

	nft_load_constant(rule, ip.b, ip.len);
	load_port = nft_add_expr(rule, "immediate");
	nftnl_expr_set_u32(load_port, NFTNL_EXPR_IMM_DREG, NFT_REG_2);
	nftnl_expr_set(load_port, NFTNL_EXPR_IMM_DATA, &(uint16_t){ htons(port) }, sizeof(port));
	nftnl_expr_set_u32(nft_nat(rule, NFT_NAT_DNAT, ip.len == 16), NFTNL_EXPR_NAT_REG_PROTO_MIN,
			   NFT_REG_2);
}

/* ---- statements for tables of the family netdev */

/* Giving `fwd` a next-hop address makes it use the neighbour layer, which adds or removes the
 * Ethernet header as needed. */
void nft_forward(struct nftnl_rule *rule, uint32_t ifindex, uint32_t field, uint8_t len)
{
	struct nftnl_expr *expr;

	nft_load_constant(rule, &ifindex, sizeof(ifindex));
	nft_load_address(rule, field, len, NFT_REG_2);
	expr = nft_add_expr(rule, "fwd");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_SREG_DEV, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_SREG_ADDR, NFT_REG_2);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_NFPROTO, len == 4 ? NFPROTO_IPV4 : NFPROTO_IPV6);
}

void nft_copy(struct nftnl_rule *rule, uint32_t ifindex)
{
	nft_load_constant(rule, &ifindex, sizeof(ifindex));
	nftnl_expr_set_u32(nft_add_expr(rule, "dup"), NFTNL_EXPR_DUP_SREG_DEV, NFT_REG_1);
}

void nft_set_mac(struct nftnl_rule *rule, uint32_t field, const uint8_t *mac)
{
	struct nftnl_expr *expr;

	nft_load_constant(rule, mac, ETH_ALEN);
	expr = nft_add_expr(rule, "payload");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_BASE, NFT_PAYLOAD_LL_HEADER);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_OFFSET, field);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_PAYLOAD_LEN, ETH_ALEN);
}
