/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Appends rules that accept pod traffic to another program's forward chain. Being last, they
 * override the chain's drop policy but none of its rules.
 *
 * One rule would do if Weft's main table (inet weft) marked the packets to accept, but no bit of
 * the packet mark is free on every host. Accepting everything for the pod range would expose pods
 * to networks that the drop policy was keeping out. We therefore add a rule for each kind of
 * traffic.
 *
 * Each rule has a comment that marks it as ours and lists all its parameters, so we can check the
 * rules by comparing their comments.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/firewall/firewall.h"

#include <assert.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/x_tables.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_mark.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/nft/nft.h"

#define MARK "weftd --open-forward: "

/* Before version 28, Docker relies on the forward chain's drop policy to protect its containers.
 * Accepting all traffic from pods would expose all their ports, so we first jump to this chain of
 * Docker's, which drops everything bound for a Docker bridge. Host ports and replies still work,
 * because Docker's earlier rules have accepted them. */
#define DOCKER_ISOLATION "DOCKER-ISOLATION-STAGE-2"

/* The kinds of rule that we append. The first two cover both address families at once, and the last
 * two need conntrack. */
enum row {
	DOCKERS_BRIDGES,
	FROM_PODS,
	BETWEEN_PODS,
	ROUTES,
	VISITORS,
	ALLOWED,
	ANSWERS,
	SERVICES,
	ROWS
};

static const char *const row_names[ROWS] = {
	[DOCKERS_BRIDGES] = "not to the bridges of Docker",
	/* Accepts everything from a pod's veth. Our own table checks the source address. */
	[FROM_PODS] = "from pods",
	/* Accepts traffic within the pod range. Our own table drops forged pod addresses. */
	[BETWEEN_PODS] = "inside",
	[ROUTES] = "routes from",
	[VISITORS] = "visitors to",
	[ALLOWED] = "from",
	[ANSWERS] = "answers to",
	/* Accepts both directions of a connection that was DNATed to a pod, as for a Service. */
	[SERVICES] = "DNAT to",
};

struct line {
	enum row row;
	size_t family;
	const struct ip_prefix *source; /* the --allow-from network of an ALLOWED rule */
	char comment[NFT_COMMENT_MAX + 1];
};

struct opening {
	const struct firewall_chain *chain;
	const struct firewall_want *want;
	size_t n_lines;
	struct line lines[ROWS * FIREWALL_FAMILIES + NETWORKS_MAX];
	/* The nftables handles of our existing rules in the chain, needed to delete them. */
	size_t n_handles, cap_handles;
	uint64_t *handles;
	bool differs;
};

static void add_line(struct opening *opening, enum row row, size_t family,
		     const struct ip_prefix *network)
{
	struct line *line = &opening->lines[opening->n_lines++];
	char source[TEXT_IP_MAX + sizeof(" /128 to")] = "", range[FIREWALL_RANGE_MAX] = "";

	*line = (struct line){ .row = row, .family = family, .source = network };
	if (network)
		snprintf(source, sizeof(source), " %s/%u to",
			 text_ip(TEXT_BUF(IP), network->ip.b, network->ip.len), network->len);
	if (row > FROM_PODS)
		firewall_range_text(range, opening->want, family);
	if (snprintf(line->comment, sizeof(line->comment), MARK "%s%s%s%s", row_names[row], source,
		     range[0] ? " " : "", range) > NFT_COMMENT_MAX)
		assert(false && "the comment must name all parameters");
}

static bool has_dockers_isolation(struct netlink *nl, const struct firewall_chain *chain)
{
	char buffer[2 * FIREWALL_NAME_MAX + 128];
	struct nlmsghdr *request = nft_request_in(buffer, NFT_MSG_GETCHAIN, chain->family,
						  chain->table, DOCKER_ISOLATION);

	return netlink_ask(nl, request, NULL, NULL, &(struct err){ 0 }) == 0;
}

static void list_lines(struct opening *opening, bool has_docker)
{
	const struct firewall_want *want = opening->want;

	for (size_t family = 0; family < FIREWALL_FAMILIES; family++) {
		if (want->ranges[family].len == 0 || !firewall_chain_sees(opening->chain, family))
			continue;
		if (opening->n_lines == 0) {
			if (has_docker)
				add_line(opening, DOCKERS_BRIDGES, family, NULL);
			add_line(opening, FROM_PODS, family, NULL);
		}
		add_line(opening, BETWEEN_PODS, family, NULL);
		if (want->is_gateway) {
			add_line(opening, ROUTES, family, NULL);
			add_line(opening, VISITORS, family, NULL);
		}
		for (size_t i = 0; i < want->allowed->n; i++)
			if (want->allowed->items[i].ip.len == want->ranges[family].ip.len)
				add_line(opening, ALLOWED, family, &want->allowed->items[i]);
		if (want->conntrack) {
			add_line(opening, ANSWERS, family, NULL);
			add_line(opening, SERVICES, family, NULL);
		}
	}
}

/* ---- building our accept rules */

static void compare_range(struct nftnl_rule *rule, const struct firewall_range *range)
{
	nft_mask(rule, NFT_REG_1, range->mask, range->len);
	nft_compare(rule, NFT_CMP_EQ, range->first, range->len);
}

static void match_range(struct nftnl_rule *rule, const struct firewall_range *range, uint32_t field)
{
	nft_load_address(rule, field, (uint8_t)range->len, NFT_REG_1);
	compare_range(rule, range);
}

/* Writes the match as `iptables -m conntrack` does, so that iptables can still list the chain. */
static void match_as_iptables(struct nftnl_rule *rule, enum row row,
			      const struct firewall_range *range)
{
	uint32_t size = XT_ALIGN(sizeof(struct xt_conntrack_mtinfo3));
	struct xt_conntrack_mtinfo3 *info = xcalloc(1, size); /* libnftnl frees this */
	struct nftnl_expr *expr = nft_add_expr(rule, "match");

	info->match_flags = XT_CONNTRACK_STATE;
	info->state_mask = NF_CT_STATE_BIT(IP_CT_ESTABLISHED) | NF_CT_STATE_BIT(IP_CT_RELATED);
	if (row == SERVICES) {
		info->match_flags |= XT_CONNTRACK_REPLSRC;
		info->state_mask = XT_CONNTRACK_STATE_DNAT;
		memcpy(&info->replsrc_addr, range->first, range->len);
		memcpy(&info->replsrc_mask, range->mask, range->len);
	}
	nftnl_expr_set_str(expr, NFTNL_EXPR_MT_NAME, "conntrack");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_MT_REV, 3);
	nftnl_expr_set(expr, NFTNL_EXPR_MT_INFO, info, size);
}

static void match_mark_as_iptables(struct nftnl_rule *rule, uint32_t mark)
{
	uint32_t size = XT_ALIGN(sizeof(struct xt_mark_mtinfo1));
	struct xt_mark_mtinfo1 *info = xcalloc(1, size);
	struct nftnl_expr *expr = nft_add_expr(rule, "match");

	info->mark = mark;
	info->mask = MARK_FIELD;
	nftnl_expr_set_str(expr, NFTNL_EXPR_MT_NAME, "mark");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_MT_REV, 1);
	nftnl_expr_set(expr, NFTNL_EXPR_MT_INFO, info, size);
}

static void match_as_nft(struct nftnl_rule *rule, enum row row, const struct firewall_range *range)
{
	uint32_t known = NF_CT_STATE_BIT(IP_CT_ESTABLISHED) | NF_CT_STATE_BIT(IP_CT_RELATED);
	uint32_t source = range->len == 4 ? NFT_CT_SRC_IP : NFT_CT_SRC_IP6;

	if (row != SERVICES) {
		nft_match_ct_bits(rule, NFT_CT_STATE, known, true);
		return;
	}
	nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, true);
	nftnl_expr_set_u8(nft_load_ct(rule, source, NFT_REG_1), NFTNL_EXPR_CT_DIR, IP_CT_DIR_REPLY);
	compare_range(rule, range);
}

static void put_line(struct netlink_batch *batch, const struct opening *opening,
		     const struct line *line)
{
	const struct firewall_chain *chain = opening->chain;
	struct firewall_range range = firewall_range_of(opening->want, line->family);
	struct nftnl_rule *rule = nft_new_rule(chain->family, chain->table, chain->name);
	bool is_by_mark = line->row == ROUTES || line->row == VISITORS;

	if (line->row <= FROM_PODS)
		nft_match_links(rule, NFT_META_IIFNAME, NFT_CMP_EQ, "wf");
	else if (chain->family == NFPROTO_INET)
		nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, range.nfproto);
	if (line->row == BETWEEN_PODS || line->row == ROUTES)
		match_range(rule, &range, IP_SADDR);
	if (is_by_mark && firewall_chain_is_iptables(chain))
		match_mark_as_iptables(rule, MARK_AT_GATEWAY);
	else if (is_by_mark)
		nft_match_mark(rule, MARK_AT_GATEWAY);
	if (line->row == ALLOWED && line->source->len > 0) {
		nft_load_address(rule, IP_SADDR, line->source->ip.len, NFT_REG_1);
		nft_compare_prefix(rule, NFT_CMP_EQ, *line->source);
	}
	if (line->row == BETWEEN_PODS || (line->row >= VISITORS && line->row <= ANSWERS))
		match_range(rule, &range, IP_DADDR);
	if (line->row >= ANSWERS && firewall_chain_is_iptables(chain))
		match_as_iptables(rule, line->row, &range);
	else if (line->row >= ANSWERS)
		match_as_nft(rule, line->row, &range);
	nft_add_expr(rule, "counter");
	if (line->row == DOCKERS_BRIDGES)
		nft_verdict(rule, NFT_JUMP, DOCKER_ISOLATION);
	else
		nft_verdict(rule, NF_ACCEPT, NULL);
	nft_set_comment(rule, line->comment);
	nft_put_rule(batch, rule, "a rule");
	nftnl_rule_free(rule);
}

/* ---- checking and replacing our rules in a chain */

static void decode_rule(void *arg, const struct nlmsghdr *message)
{
	struct opening *opening = arg;
	char comment[NFT_COMMENT_MAX + 1];
	size_t n = opening->n_handles;

	firewall_rule_comment(message, comment, sizeof(comment));
	if (strncmp(comment, MARK, strlen(MARK)) != 0) {
		opening->differs = opening->differs || n > 0;
		return;
	}
	if (n >= opening->n_lines || strcmp(comment, opening->lines[n].comment) != 0)
		opening->differs = true;
	VEC_RESERVE(opening->handles, opening->cap_handles, n + 1);
	opening->handles[opening->n_handles++] = attr_be64(nft_attr(message, NFTA_RULE_HANDLE), 0);
}

static void forget_rules(void *arg)
{
	struct opening *opening = arg;

	opening->n_handles = 0;
	opening->differs = false;
}

static void put_removal(struct netlink_batch *batch, const struct firewall_chain *chain,
			uint64_t handle)
{
	struct nlmsghdr *message =
		nft_put_message(batch, NFT_MSG_DELRULE, 0, chain->family, "a rule");

	nft_put_names(message, chain->table, chain->name);
	attr_put_be64(message, NFTA_RULE_HANDLE, handle);
}

int firewall_open(struct netlink *nl, const struct firewall_chain *chain,
		  const struct firewall_want *want, struct firewall_opening *ret, struct err *err)
{
	struct opening opening = { .chain = chain, .want = want };
	int result;

	*ret = (struct firewall_opening){ 0 };
	if (chain->owned)
		return 0;
	if (want->open && chain->drops)
		list_lines(&opening, has_dockers_isolation(nl, chain));
	result = firewall_rules_dump(nl, chain, chain->name, decode_rule, forget_rules, &opening,
				     err);
	ret->had = (uint32_t)opening.n_handles;
	ret->wanted = (uint32_t)opening.n_lines;
	if (result == 0 && (opening.differs || ret->had != ret->wanted)) {
		struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);

		for (size_t i = 0; i < opening.n_handles; i++)
			put_removal(&batch, chain, opening.handles[i]);
		for (size_t i = 0; i < opening.n_lines; i++)
			put_line(&batch, &opening, &opening.lines[i]);
		result = nft_commit(&batch, err);
		ret->sent = result == 0 ? ret->had + ret->wanted : 0;
	}
	free(opening.handles);
	return result;
}
