/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Evaluates nftables rules for a simulated packet. This is a small copy of the kernel's interpreter
 * (net/netfilter/nf_tables_core.c), in which a register's value may be unknown.
 *
 * Weft simulates a packet to find out whether another program's firewall would drop its traffic.
 * struct firewall_walk holds the packet and the state of the evaluation.
 */
#include "io/firewall/firewall.h"

#include <errno.h>
#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/vec.h"
#include "io/nft/nft.h"

/* To bound its run time, an evaluation gives up after a fixed number of rules. Each netlink request
 * counts as REQUEST_COST rules towards that limit. */
enum { REGISTER_BYTES = 80, REQUEST_COST = 20 };

/* The state while evaluating one rule. */
struct run {
	struct netlink *nl;
	const struct firewall_chain *base;
	struct firewall_walk *walk;
	uint8_t registers[REGISTER_BYTES];
	bool known[REGISTER_BYTES];
	enum firewall_match matched;
	int32_t verdict; /* the rule's verdict, or NFT_CONTINUE if it has none yet */
	char target[FIREWALL_NAME_MAX + 1];
};

static void narrow(struct run *run, enum firewall_match matched)
{
	run->matched = matched < run->matched ? matched : run->matched;
}

static void require(struct run *run, bool condition)
{
	narrow(run, condition ? FIREWALL_YES : FIREWALL_NO);
}

static bool spend(struct firewall_walk *walk, uint32_t cost)
{
	walk->rules_left -= cost < walk->rules_left ? cost : walk->rules_left;
	return walk->rules_left > 0;
}

/* ---- the simulated nftables registers */

static size_t register_at(const struct nlattr *attr)
{
	uint32_t reg = attr_be32(attr, UINT32_MAX);

	if (reg <= NFT_REG_4)
		return reg * NFT_REG_SIZE;
	return reg >= NFT_REG32_00 && reg <= NFT_REG32_15
		       ? NFT_REG_SIZE + (reg - NFT_REG32_00) * NFT_REG32_SIZE
		       : REGISTER_BYTES;
}

/* Stores a value in a register. NULL stands for an unknown value of unknown length, which makes all
 * following registers unknown too. */
static void store(struct run *run, const struct nlattr *reg, const void *value, size_t len)
{
	size_t at = register_at(reg), padded = (len + 3) / 4 * 4;

	if (!value || padded > REGISTER_BYTES - at) {
		memset(run->known + at, false, REGISTER_BYTES - at);
		return;
	}
	memset(run->registers + at, 0, padded);
	memcpy(run->registers + at, value, len);
	memset(run->known + at, true, padded);
}

/* Returns `len` bytes from a register, or NULL if the simulation does not know their value. */
static const uint8_t *fetch(const struct run *run, const struct nlattr *reg, size_t len)
{
	size_t at = register_at(reg);

	if (len == 0 || len > REGISTER_BYTES - at || memchr(run->known + at, false, len))
		return NULL;
	return run->registers + at;
}

static bool decode_verdict(struct run *run, const struct nlattr *nest)
{
	const struct nlattr *verdict = netlink_attr_in(nest, NFTA_DATA_VERDICT);

	if (!verdict)
		return false;
	run->verdict = (int32_t)attr_be32(netlink_attr_in(verdict, NFTA_VERDICT_CODE), NF_ACCEPT);
	attr_text(netlink_attr_in(verdict, NFTA_VERDICT_CHAIN), run->target, sizeof(run->target));
	return true;
}

/* ---- expressions that load a register */

static void run_meta(struct run *run, const struct nlattr *const *at)
{
	const struct firewall_walk *walk = run->walk;
	const struct nlattr *reg = at[NFTA_META_DREG];
	uint32_t key = attr_be32(at[NFTA_META_KEY], UINT32_MAX);
	uint16_t protocol = htons(walk->range.len == 4 ? ETH_P_IP : ETH_P_IPV6);

	/* This rule sets the packet mark. We do not simulate how that affects later rules, so we
	 * assume that the packet is accepted rather than risk a false alarm. */
	if (!reg && key == NFT_META_MARK)
		run->verdict = NF_ACCEPT;
	else if (key == NFT_META_IIFNAME || key == NFT_META_OIFNAME)
		store(run, reg, key == NFT_META_IIFNAME ? walk->in : walk->out, sizeof(walk->in));
	else if (key == NFT_META_NFPROTO)
		store(run, reg, &walk->range.nfproto, 1);
	else if (key == NFT_META_PROTOCOL)
		store(run, reg, &protocol, sizeof(protocol));
	else if (key == NFT_META_L4PROTO)
		store(run, reg, &walk->protocol, 1);
	else if (key == NFT_META_MARK)
		store(run, reg, &walk->mark, 4);
	else if (key == NFT_META_IIF || key == NFT_META_OIF)
		store(run, reg, key == NFT_META_IIF ? &walk->in_index : &walk->out_index, 4);
	else
		store(run, reg, NULL, 0);
}

static void run_payload(struct run *run, const struct nlattr *const *at)
{
	const struct firewall_range *range = &run->walk->range;
	const uint16_t ports[2] = { htons(FIREWALL_PORT), htons(run->walk->port) };
	uint32_t base = attr_be32(at[NFTA_PAYLOAD_BASE], UINT32_MAX);
	uint64_t offset = attr_be32(at[NFTA_PAYLOAD_OFFSET], 0);
	uint32_t len = attr_be32(at[NFTA_PAYLOAD_LEN], 0);
	const uint8_t *value = NULL;

	if (base == NFT_PAYLOAD_TRANSPORT_HEADER && offset + len <= sizeof(ports))
		value = (const uint8_t *)ports + offset;
	else if (base == NFT_PAYLOAD_NETWORK_HEADER && offset >= range->source_at &&
		 offset + len <= range->source_at + 2 * range->len)
		value = run->walk->addresses + (offset - range->source_at);
	else if (base == NFT_PAYLOAD_NETWORK_HEADER && offset == (range->len == 4 ? 9 : 6) &&
		 len == 1)
		value = &run->walk->protocol;
	store(run, at[NFTA_PAYLOAD_DREG], value, len);
}

static void run_ct(struct run *run, const struct nlattr *const *at)
{
	uint32_t key = attr_be32(at[NFTA_CT_KEY], UINT32_MAX);
	uint32_t state = run->walk->untracked ? NF_CT_STATE_UNTRACKED_BIT
					      : NF_CT_STATE_BIT(IP_CT_NEW);
	uint32_t value = key == NFT_CT_STATE ? state : 0;

	store(run, at[NFTA_CT_DREG], key == NFT_CT_STATE || key == NFT_CT_STATUS ? &value : NULL,
	      4);
}

static void run_immediate(struct run *run, const struct nlattr *const *at)
{
	struct bytes value = nft_value(at[NFTA_IMMEDIATE_DATA]);

	if (!decode_verdict(run, at[NFTA_IMMEDIATE_DATA]))
		store(run, at[NFTA_IMMEDIATE_DREG], value.data, value.len);
}

static void run_bitwise(struct run *run, const struct nlattr *const *at)
{
	struct bytes mask = nft_value(at[NFTA_BITWISE_MASK]);
	struct bytes flip = nft_value(at[NFTA_BITWISE_XOR]);
	const uint8_t *value = fetch(run, at[NFTA_BITWISE_SREG], mask.len);
	bool known = value && mask.len == flip.len;
	uint8_t result[REGISTER_BYTES];

	for (size_t i = 0; known && i < mask.len; i++)
		result[i] = (value[i] & mask.data[i]) ^ flip.data[i];
	store(run, at[NFTA_BITWISE_DREG], known ? result : NULL, mask.len);
}

/* ---- expressions that test a condition */

/* Compares a register with a constant. Returns false if the register's value is unknown. */
static bool order_of(struct run *run, const struct nlattr *reg, const struct nlattr *nest, int *ret)
{
	struct bytes constant = nft_value(nest);
	const uint8_t *value = fetch(run, reg, constant.len);

	if (value)
		*ret = memcmp(value, constant.data, constant.len);
	else
		narrow(run, FIREWALL_MAYBE);
	return value;
}

static void run_cmp(struct run *run, const struct nlattr *const *at)
{
	uint32_t op = attr_be32(at[NFTA_CMP_OP], NFT_CMP_EQ);
	int order;

	if (!order_of(run, at[NFTA_CMP_SREG], at[NFTA_CMP_DATA], &order))
		return;
	if (order == 0)
		require(run, op == NFT_CMP_EQ || op == NFT_CMP_LTE || op == NFT_CMP_GTE);
	else if (order < 0)
		require(run, op == NFT_CMP_NEQ || op == NFT_CMP_LTE || op == NFT_CMP_LT);
	else
		require(run, op == NFT_CMP_NEQ || op == NFT_CMP_GTE || op == NFT_CMP_GT);
}

static void run_range(struct run *run, const struct nlattr *const *at)
{
	int from, to;

	if (order_of(run, at[NFTA_RANGE_SREG], at[NFTA_RANGE_FROM_DATA], &from) &&
	    order_of(run, at[NFTA_RANGE_SREG], at[NFTA_RANGE_TO_DATA], &to))
		require(run, (from >= 0 && to <= 0) ==
				     (attr_be32(at[NFTA_RANGE_OP], NFT_RANGE_EQ) == NFT_RANGE_EQ));
}

static void decode_element(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *list = nft_attr(message, NFTA_SET_ELEM_LIST_ELEMENTS);

	decode_verdict(arg,
		       netlink_attr_in(netlink_attr_in(list, NFTA_LIST_ELEM), NFTA_SET_ELEM_DATA));
}

/* Asks the kernel whether the set contains `key`, which saves us from reading the set and matching
 * its intervals ourselves. A NULL key asks for the catch-all element `*`. */
static int ask_for_element(struct run *run, const char *set, const uint8_t *key, size_t len)
{
	char buffer[2 * FIREWALL_NAME_MAX + 256];
	struct nlmsghdr *request = nft_request_in(buffer, NFT_MSG_GETSETELEM, run->base->family,
						  run->base->table, set);
	struct nlattr *list = mnl_attr_nest_start(request, NFTA_SET_ELEM_LIST_ELEMENTS);
	struct nlattr *element = mnl_attr_nest_start(request, NFTA_LIST_ELEM);

	if (key)
		nft_put_value(request, NFTA_SET_ELEM_KEY, key, len);
	else /* 2 is NFT_SET_ELEM_CATCHALL, since Linux 5.13 */
		attr_put_be32(request, NFTA_SET_ELEM_FLAGS, 2);
	mnl_attr_nest_end(request, element);
	mnl_attr_nest_end(request, list);
	return netlink_ask(run->nl, request, decode_element, run, NULL);
}

static void run_lookup(struct run *run, const struct nlattr *const *at)
{
	bool inverted = attr_be32(at[NFTA_LOOKUP_FLAGS], 0) & NFT_LOOKUP_F_INV;
	char set[FIREWALL_NAME_MAX + 1], buffer[2 * FIREWALL_NAME_MAX + 128];
	const uint8_t *key = NULL;
	struct nlmsghdr *request;
	uint32_t len = 0;
	int result;

	attr_text(at[NFTA_LOOKUP_SET], set, sizeof(set));
	request = nft_request_in(buffer, NFT_MSG_GETSET, run->base->family, run->base->table, set);
	if (spend(run->walk, REQUEST_COST) &&
	    netlink_ask_attr(run->nl, request, sizeof(struct nfgenmsg), NFTA_SET_KEY_LEN, &len,
			     sizeof(len), NULL) == 0)
		key = fetch(run, at[NFTA_LOOKUP_SREG], ntohl(len));
	result = key ? ask_for_element(run, set, key, ntohl(len)) : -EINVAL;
	if (result == -ENOENT && ask_for_element(run, set, NULL, 0) == 0)
		result = 0;
	if (result == 0 || result == -ENOENT)
		require(run, (result == 0) != inverted);
	else if (attr_be32(at[NFTA_LOOKUP_DREG], UINT32_MAX) == NFT_REG_VERDICT)
		run->verdict = NF_ACCEPT;
	else
		narrow(run, FIREWALL_MAYBE);
	store(run, at[NFTA_LOOKUP_DREG], NULL, 0);
}

static void run_match(struct run *run, const struct nlattr *const *at)
{
	struct xt_extension match = firewall_xt_extension_of(at);

	narrow(run, firewall_xt_match(run->walk, &match));
}

/* ---- running an expression and recording its verdict */

static void run_target(struct run *run, const struct nlattr *const *at)
{
	struct xt_extension target = firewall_xt_extension_of(at);
	enum firewall_verdict outcome = firewall_xt_target(target.name);

	if (outcome != FIREWALL_NEXT)
		run->verdict = outcome == FIREWALL_DROP ? NF_DROP : NF_ACCEPT;
}

static void run_expression(struct run *run, const struct firewall_expr *expr)
{
	static const struct {
		const char *name;
		void (*run)(struct run *run, const struct nlattr *const *at);
		int32_t verdict;
	} kinds[] = {
		{ "meta", run_meta, 0 },
		{ "payload", run_payload, 0 },
		{ "ct", run_ct, 0 },
		{ "immediate", run_immediate, 0 },
		{ "bitwise", run_bitwise, 0 },
		{ "cmp", run_cmp, 0 },
		{ "range", run_range, 0 },
		{ "lookup", run_lookup, 0 },
		{ "match", run_match, 0 },
		{ "target", run_target, 0 },
		{ "reject", NULL, NF_DROP },
		{ "queue", NULL, NF_ACCEPT },
		{ "counter", NULL, NFT_CONTINUE },
		{ "log", NULL, NFT_CONTINUE },
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		if (strcmp(expr->name, kinds[i].name) != 0)
			continue;
		if (kinds[i].run)
			kinds[i].run(run, expr->at);
		else
			run->verdict = kinds[i].verdict;
		return;
	}
	narrow(run, FIREWALL_MAYBE);
	memset(run->known, false, sizeof(run->known));
}

/* ---- following the packet through chains */

enum { RULES_BYTES_MAX = 512 * 1024 }; /* enough for about 1,500 rules */

/* A copy of a chain's rules. We cannot evaluate them during the dump, because jumps and set lookups
 * need further requests on the same socket. */
struct rules {
	size_t len, cap;
	uint8_t *data;
	bool cut; /* the copy is incomplete, because the chain is too large */
};

static void copy_rule(void *arg, const struct nlmsghdr *message)
{
	struct rules *rules = arg;
	size_t end = rules->len + NLMSG_ALIGN(message->nlmsg_len);

	rules->cut = rules->cut || end > RULES_BYTES_MAX;
	if (rules->cut)
		return;
	VEC_RESERVE(rules->data, rules->cap, end);
	memcpy(rules->data + rules->len, message, message->nlmsg_len);
	rules->len = end;
}

static void forget_rules(void *arg)
{
	struct rules *rules = arg;

	rules->len = 0;
	rules->cut = false;
}

static enum firewall_verdict walk_chain(struct netlink *nl, const struct firewall_chain *base,
					struct firewall_walk *walk, const char *name, int depth);

static enum firewall_verdict run_rule(struct run *run, const struct nlmsghdr *rule, int depth)
{
	struct firewall_expr expr = { 0 };
	enum firewall_verdict outcome;

	while (run->matched != FIREWALL_NO && run->verdict == NFT_CONTINUE &&
	       firewall_expr_next(nft_attr(rule, NFTA_RULE_EXPRESSIONS), &expr))
		run_expression(run, &expr);
	if (run->matched == FIREWALL_NO || run->verdict == NFT_CONTINUE)
		return FIREWALL_NEXT;
	if (run->verdict == NFT_RETURN)
		return FIREWALL_RETURN;
	if (run->verdict != NFT_JUMP && run->verdict != NFT_GOTO)
		return run->verdict == NF_DROP ? FIREWALL_DROP : FIREWALL_PASS;
	outcome = walk_chain(run->nl, run->base, run->walk, run->target, depth + 1);
	return outcome == FIREWALL_RETURN && run->verdict == NFT_JUMP ? FIREWALL_NEXT : outcome;
}

static enum firewall_verdict walk_chain(struct netlink *nl, const struct firewall_chain *base,
					struct firewall_walk *walk, const char *name, int depth)
{
	enum firewall_verdict outcome = FIREWALL_NEXT;
	struct rules rules = { 0 };

	walk->met_ufw = walk->met_ufw || strncmp(name, "ufw", 3) == 0;
	if (depth > FIREWALL_DEPTH_MAX || !spend(walk, REQUEST_COST) ||
	    firewall_rules_dump(nl, base, name, copy_rule, forget_rules, &rules, NULL) < 0)
		outcome = FIREWALL_PASS;
	for (size_t at = 0; outcome == FIREWALL_NEXT && at < rules.len;) {
		const struct nlmsghdr *rule = (const void *)(rules.data + at);
		struct run run = { .nl = nl,
				   .base = base,
				   .walk = walk,
				   .matched = FIREWALL_YES,
				   .verdict = NFT_CONTINUE };

		outcome = spend(walk, 1) ? run_rule(&run, rule, depth) : FIREWALL_PASS;
		outcome = firewall_apply(run.matched, outcome);
		at += NLMSG_ALIGN(rule->nlmsg_len);
	}
	free(rules.data);
	if (outcome == FIREWALL_NEXT)
		return rules.cut ? FIREWALL_PASS : FIREWALL_RETURN;
	return outcome;
}

bool firewall_nft_drops(struct netlink *nl, const struct firewall_chain *chain,
			struct firewall_walk *walk)
{
	enum firewall_verdict outcome = walk_chain(nl, chain, walk, chain->name, 0);

	return outcome == FIREWALL_DROP || (outcome == FIREWALL_RETURN && chain->drops);
}
