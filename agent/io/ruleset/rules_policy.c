/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a chain of the compiled policy into nftables rules. */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/private.h"

#include <assert.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

/* The state for translating one rule of the compiled policy, for one address family. */
struct making {
	const struct ruleset_settings *settings;
	nft_rule_visit visit;
	void *arg;
	/* The name of the pod's main chain. It is also used for the log prefix and drop counter of
	 * the chains that it leads to. */
	struct ruleset_name chain;
	char chain_text[NFT_NAME_SIZE]; /* the chain that gets the rules */
	bool reply;
	const struct filter_rule *rule;
	char set[NFT_NAME_SIZE]; /* the set of peer addresses to match; empty matches any */
	bool six, named;
	/* We are building the part of a boundary rule that matches addresses outside the pod
	 * range. */
	bool outside;
};

enum ruleset_role rules_policy_role(enum filter_set_type type)
{
	if (type == FILTER_RANGES)
		return NFT_ROLE_IP_BLOCKS;
	return type == FILTER_NAMED_PORT ? NFT_ROLE_NAMED_PORTS : NFT_ROLE_SELECTED_PODS;
}

static void load_port(struct nftnl_rule *rule, const struct making *m, uint32_t reg)
{
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, m->reply ? SPORT : DPORT, 2, reg);
}

/* Matches the peers that a boundary rule denies: those outside m->set, which holds the pods that
 * share a network with ours. The peer's address is already in register 1. Where nodes are
 * exempt, we recognise their addresses by their fixed offset within a block. That
 * also works for IPv6, because Weft's IPv6 addresses end with the IPv4 address. */
static void match_beyond_boundary(struct nftnl_rule *rule, const struct making *m, uint32_t field)
{
	struct ip_prefix range = m->six ? m->settings->range6 : m->settings->range;
	uint8_t offset_bits[16] = { 0 }, of_node[16] = { 0 }, len = range.ip.len;

	if (m->outside) {
		nft_compare_prefix(rule, NFT_CMP_NEQ, range);
		return;
	}
	offset_bits[len - 1] = BLOCK_SIZE - 1;
	of_node[len - 1] = BLOCK_NODE_OFFSET;
	nft_look_up(rule, m->set, true);
	if (m->rule->boundary == BOUNDARY_ALL)
		return;
	nft_load_address(rule, field, len, NFT_REG_1);
	nft_compare_prefix(rule, NFT_CMP_EQ, range);
	if (m->rule->boundary == BOUNDARY_RANGE)
		return;
	nft_load_address(rule, field, len, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, offset_bits, len);
	nft_compare(rule, NFT_CMP_NEQ, of_node, len);
}

/* Starts a rule with its matches, the cheapest first. */
static struct nftnl_rule *begin_rule(const struct making *m)
{
	struct nftnl_rule *rule = nft_new_rule(NFPROTO_INET, NFT_TABLE, m->chain_text);
	bool by_source = m->chain.role == NFT_ROLE_INGRESS ||
			 m->chain.role == NFT_ROLE_EGRESS_REPLY;
	uint16_t first = htons(m->rule->first), last = htons(m->rule->last);

	if (m->rule->protocol != 0)
		nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, m->rule->protocol);
	if (m->rule->protocol != 0 && (first != 0 || last != UINT16_MAX)) {
		load_port(rule, m, NFT_REG_1);
		nft_compare(rule, first == last ? NFT_CMP_EQ : NFT_CMP_GTE, &first, sizeof(first));
		if (first != last)
			nft_compare(rule, NFT_CMP_LTE, &last, sizeof(last));
	}
	if (!m->set[0])
		return rule;
	nft_load_ip(rule, by_source ? IP_SADDR : IP_DADDR, m->six ? 16 : 4);
	if (m->rule->boundary != BOUNDARY_NONE) {
		match_beyond_boundary(rule, m, by_source ? IP_SADDR : IP_DADDR);
		return rule;
	}
	if (m->named)
		load_port(rule, m, m->six ? NFT_REG_2 : NFT_REG32_01);
	nft_look_up(rule, m->set, false);
	return rule;
}

/* The rule's comment starts with the policy's name, for the operator, followed by the objects that
 * the rule uses. policy_objects.c parses the latter, so only the policy's name may be truncated. */
static void end_rule(const struct making *m, struct nftnl_rule *rule, const char *text)
{
	const char *policy = m->rule->policy_name ?: "no policy allows it";
	char comment[NFT_COMMENT_MAX + 1];
	size_t room = NFT_COMMENT_MAX - strlen(":   [12345678]") - strlen(m->set) - strlen(text);
	int len = snprintf(comment, sizeof(comment), "%.*s: %s%s%s", (int)room, policy, m->set,
			   m->set[0] ? " " : "", text);

	assert(len < NFT_COMMENT_MAX);
	nft_offer_rule(rule, comment, m->settings->lacks, m->visit, m->arg);
	nftnl_rule_free(rule);
}

/* Builds a rule that allows a packet. The verdict is `return`, because an `accept` in the sending
 * pod's egress chain would skip the receiving pod's ingress chain. */
static void make_allowing(const struct making *m)
{
	struct nftnl_rule *rule = begin_rule(m);
	char counter[NFT_NAME_SIZE] = "answers";

	if (!m->reply)
		nft_count(rule,
			  ruleset_name_text(counter, (struct ruleset_name){ NFT_ROLE_ALLOWED,
									    m->rule->policy }));
	nft_verdict(rule, NFT_RETURN, NULL);
	end_rule(m, rule, counter);
}

/* Builds three rules that deny a packet: one checks for exceptions, one logs, and one drops.
 * Logging needs its own rule, because the kernel may not support it, and packets above the log's
 * rate limit must still be dropped. */
static void make_refusing(const struct making *m)
{
	struct nftnl_rule *rule = begin_rule(m);
	char counter[NFT_NAME_SIZE], prefix[NFT_NAME_SIZE];

	nft_verdict(rule, NFT_JUMP, "policy_exceptions");
	end_rule(m, rule, "exceptions");
	rule = begin_rule(m);
	nft_log(rule, ruleset_name_text(prefix, m->chain));
	end_rule(m, rule, "for the agent's log");
	rule = begin_rule(m);
	nft_count(rule, ruleset_name_text(counter,
					  (struct ruleset_name){ NFT_ROLE_REFUSED, m->chain.id }));
	nft_verdict(rule, NF_DROP, NULL);
	end_rule(m, rule, counter);
}

/* Builds a Pass rule. nftables cannot skip ahead within a chain, so the rule goes to a second chain
 * that repeats the later tiers. A Pass in the last tier allows the packet. */
static void make_passing(const struct making *m)
{
	struct nftnl_rule *rule = begin_rule(m);
	struct ruleset_name passed = { NFT_ROLE_AFTER_PASS + m->chain.role, m->chain.id };
	char target[NFT_NAME_SIZE] = "passed";

	if (m->rule->tier == TIER_ADMIN)
		nft_verdict(rule, NFT_GOTO, ruleset_name_text(target, passed));
	else
		nft_verdict(rule, NFT_RETURN, NULL);
	end_rule(m, rule, target);
}

/* Builds a rule that sends packets from beyond the boundary to a chain of their own. */
static void make_boundary_jump(const struct making *m)
{
	struct nftnl_rule *rule = begin_rule(m);
	struct ruleset_name beyond = { NFT_ROLE_BOUNDARY + m->chain.role, m->chain.id };
	char target[NFT_NAME_SIZE];

	nft_verdict(rule, NFT_JUMP, ruleset_name_text(target, beyond));
	end_rule(m, rule, target);
}

/* Builds that chain. Flows with DNAT are exempted in a rule of their own, because adding `ct status
 * ! dnat` to the drop would let every packet pass that has no conntrack entry. */
static void make_boundary_chain(const struct making *m)
{
	if (m->rule->boundary == BOUNDARY_PODS || m->rule->boundary == BOUNDARY_RANGE) {
		struct nftnl_rule *rule = begin_rule(m);

		nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, true);
		nft_verdict(rule, NFT_RETURN, NULL);
		end_rule(m, rule, "a host port or a published port");
	}
	make_refusing(m);
}

static void make_rules(const struct making *m)
{
	if (m->rule->boundary != BOUNDARY_NONE)
		make_boundary_jump(m);
	else if (m->rule->action == RULE_ALLOW)
		make_allowing(m);
	else if (m->rule->action == RULE_PASS)
		make_passing(m);
	else
		make_refusing(m);
}

static void make_for_set(struct making *m, const struct filter_set *set)
{
	m->named = set->type == FILTER_NAMED_PORT;
	for (unsigned six = 0; six < (m->settings->range6.len > 0 ? 2 : 1); six++) {
		if (set->family == (six ? 4 : 16))
			continue;
		m->six = six;
		ruleset_name_text(m->set, (struct ruleset_name){ rules_policy_role(set->type) + six,
								 set->id });
		m->outside = false;
		make_rules(m);
		m->outside = m->rule->boundary == BOUNDARY_ALL_BUT_NODES;
		if (m->outside)
			make_rules(m);
	}
}

bool rules_policy_each(const struct filter *filter, struct ruleset_name name,
		       const struct ruleset_settings *settings, nft_rule_visit visit, void *arg)
{
	struct making m = { .settings = settings, .visit = visit, .arg = arg, .chain = name };
	struct filter_chain chain;
	struct filter_set set;

	if (!filter->state || !filter->chain(filter->state, name.id, &chain))
		return false;
	ruleset_name_text(m.chain_text, name);
	m.chain.role %= NFT_ROLE_AFTER_PASS;
	m.reply = m.chain.role >= NFT_ROLE_INGRESS_REPLY;
	if (name.role >= NFT_ROLE_BOUNDARY) {
		m.rule = &chain.rules[0];
		assert(chain.n_rules > 0 && m.rule->boundary != BOUNDARY_NONE);
		make_boundary_chain(&m);
		return true;
	}
	for (size_t i = 0; i < chain.n_rules; i++) {
		m.rule = &chain.rules[i];
		m.set[0] = '\0';
		if (name.role >= NFT_ROLE_AFTER_PASS && m.rule->tier == TIER_ADMIN)
			continue;
		if (m.rule->set == 0)
			make_rules(&m);
		else if (filter->set(filter->state, m.rule->set, &set))
			make_for_set(&m, &set);
	}
	return true;
}
