/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/rules_dispatch.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>

enum match {
	ALL,
	ANSWER,
	ANSWER_TO_NODE,
	TCP,
	RELATED,
	FROM_POD,
	NOT_FROM_POD,
	TO_POD,
	DISCOVERY,
	/* Each of the following makes one rule for each family. */
	ITSELF,
	ERROR_FROM_ELSEWHERE,
	ERROR_OF_CLIENT,
	ERROR_OF_SERVER,
};

enum { BY_SENDER = 100, BY_RECEIVER }; /* beside the kernel's verdicts: that of a map */

static const struct row {
	const char *chain, *comment;
	enum match match;
	int verdict;
	const char *target;
	enum nft_set map;
} rows[] = {
	{ "judge_forward", "answers", ANSWER, NFT_GOTO, "answering" },
	{ "judge_forward", "all other packets", ALL, NFT_GOTO, "asking" },
	{ "judge_input", "only pods are judged", NOT_FROM_POD, NF_ACCEPT },
	{ "judge_input", "the node reaches its pods", ANSWER_TO_NODE, NF_ACCEPT },
	{ "judge_input", "a pod and its gateway find each other", DISCOVERY, NF_ACCEPT },
	{ "judge_input", "the node is a destination like others", ALL, NFT_GOTO, "asking_pod" },
	{ "asking", "the sender's egress", FROM_POD, NFT_JUMP, "asking_pod" },
	{ "asking", "the receiver's ingress", ALL, BY_RECEIVER, NULL, NFT_INGRESS },
	{ "asking", "an unknown pod is closed", TO_POD, NF_DROP },
	{ "asking_pod", "the sender's egress", ALL, BY_SENDER, NULL, NFT_EGRESS },
	{ "asking_pod", "an unknown pod is closed", ALL, NF_DROP },
	{ "answering", "TCP stalls without the client's packets", TCP, NF_ACCEPT },
	{ "answering", "any pod can write an ICMP error", RELATED, NFT_GOTO, "asking" },
	{ "answering", "the server's ingress", FROM_POD, NFT_JUMP, "answering_pod" },
	{ "answering", "the client's egress", ALL, BY_RECEIVER, NULL, NFT_EGRESS_BACK },
	{ "answering", "an unknown pod is closed", TO_POD, NF_DROP },
	{ "answering_pod", "the server's ingress", ALL, BY_SENDER, NULL, NFT_INGRESS_BACK },
	{ "answering_pod", "an unknown pod is closed", ALL, NF_DROP },
	{ "exempt", "a pod reaches itself through a Service", ITSELF, NF_ACCEPT },
	{ "exempt", "ICMP errors from elsewhere", ERROR_FROM_ELSEWHERE, NF_ACCEPT },
	{ "exempt", "a client's ICMP errors about its own flow", ERROR_OF_CLIENT, NF_ACCEPT },
	{ "exempt", "a server's ICMP errors about its own flow", ERROR_OF_SERVER, NF_ACCEPT },
};

static void match_error(struct nftnl_rule *rule, bool six)
{
	nft_match_related(rule);
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, six ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
}

/* The sending pod has the address in register 2. */
static void match_sender(struct nftnl_rule *rule, bool six)
{
	nft_look_up(rule, nft_sets[six ? NFT_PODS6 : NFT_PODS].name, false);
}

static void match_itself(struct nftnl_rule *rule, bool six)
{
	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_load_meta(rule, NFT_META_IIFNAME, NFT_REG_1);
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, six ? IP6_DADDR : IP_DADDR, six ? 16 : 4,
			 NFT_REG_2);
	match_sender(rule, six);
}

static void match_own_error(struct nftnl_rule *rule, bool six, uint8_t direction)
{
	struct nftnl_expr *expr;

	match_error(rule, six);
	nft_load_meta(rule, NFT_META_IIFNAME, NFT_REG_1);
	expr = nft_add_expr(rule, "ct");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_KEY, six ? NFT_CT_SRC_IP6 : NFT_CT_SRC_IP);
	nftnl_expr_set_u8(expr, NFTNL_EXPR_CT_DIR, direction);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_CT_DREG, NFT_REG_2);
	match_sender(rule, six);
}

static void add_match(struct nftnl_rule *rule, enum match match, bool six)
{
	switch (match) {
	case ALL:
		break;
	case ANSWER_TO_NODE:
		nft_match_established(rule);
		nft_match_direction(rule, IP_CT_DIR_REPLY);
		break;
	case ANSWER:
		nft_match_direction(rule, IP_CT_DIR_REPLY);
		break;
	case TCP:
		nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, IPPROTO_TCP);
		break;
	case RELATED:
		nft_match_related(rule);
		break;
	case FROM_POD:
		nft_match_host_end(rule, NFT_META_IIFNAME, NFT_CMP_EQ);
		break;
	case ERROR_FROM_ELSEWHERE:
		match_error(rule, six);
		nft_match_host_end(rule, NFT_META_IIFNAME, NFT_CMP_NEQ);
		break;
	case NOT_FROM_POD:
		nft_match_host_end(rule, NFT_META_IIFNAME, NFT_CMP_NEQ);
		break;
	case TO_POD:
		nft_match_host_end(rule, NFT_META_OIFNAME, NFT_CMP_EQ);
		break;
	case DISCOVERY:
		nft_match_icmp6(rule, ND_NEIGHBOR_SOLICIT, ND_NEIGHBOR_ADVERT);
		break;
	case ITSELF:
		match_itself(rule, six);
		break;
	case ERROR_OF_CLIENT:
		match_own_error(rule, six, IP_CT_DIR_ORIGINAL);
		break;
	case ERROR_OF_SERVER:
		match_own_error(rule, six, IP_CT_DIR_REPLY);
		break;
	}
}

static void add_verdict(struct nftnl_rule *rule, const struct row *row)
{
	struct nftnl_expr *expr;

	if (row->verdict != BY_SENDER && row->verdict != BY_RECEIVER) {
		nft_verdict(rule, row->verdict, row->target);
		return;
	}
	nft_load_meta(rule, row->verdict == BY_SENDER ? NFT_META_IIFNAME : NFT_META_OIFNAME,
		      NFT_REG_1);
	expr = nft_add_expr(rule, "lookup");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_DREG, NFT_REG_VERDICT);
	nftnl_expr_set_str(expr, NFTNL_EXPR_LOOKUP_SET, nft_sets[row->map].name);
}

/* An answer that passes unjudged would put its flow into the flowtable, refused or not. */
static bool has_place(const struct row *row, const struct nft_settings *settings, bool six)
{
	bool ipv6 = settings->range6.len > 0;

	if (six)
		return ipv6 && row->match >= ITSELF;
	if (row->match == TCP)
		return !nft_has_flowtable(settings);
	return row->match != DISCOVERY || ipv6;
}

void nft_judge_each(const struct nft_settings *settings, nft_rule_visit visit, void *arg)
{
	for (size_t i = 0; i < 2 * sizeof(rows) / sizeof(rows[0]); i++) {
		const struct row *row = &rows[i / 2];
		struct nftnl_rule *rule;
		bool six = i % 2;

		if (!has_place(row, settings, six))
			continue;
		rule = nft_new_rule(NFPROTO_INET, NFT_TABLE, row->chain);
		add_match(rule, row->match, six);
		add_verdict(rule, row);
		nft_offer_rule(rule, row->comment, settings->lacks, visit, arg);
		nftnl_rule_free(rule);
	}
}
