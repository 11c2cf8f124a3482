/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/firewall/chain.h"

#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "base/firewall_hint.h"
#include "base/vec.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"

enum {
	RULES_BYTES_MAX = 512 * 1024, /* of one chain: some 1,500 rules */
	TABLE_OWNED = 2,              /* NFT_TABLE_F_OWNER, since Linux 5.12 */
};

bool firewall_chain_parse(const struct nlmsghdr *message, uint32_t hook, struct firewall_chain *ret)
{
	const struct nlattr *at[NFTA_CHAIN_TYPE + 1], *place[NFTA_HOOK_HOOKNUM + 1];
	uint8_t family = nft_family(message);
	char type[8];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_CHAIN_TYPE + 1);
	attr_nested(at[NFTA_CHAIN_HOOK], place, NFTA_HOOK_HOOKNUM + 1);
	attr_text(at[NFTA_CHAIN_TYPE], type, sizeof(type));
	if (attr_be32(place[NFTA_HOOK_HOOKNUM], NF_INET_NUMHOOKS) != hook ||
	    strcmp(type, "nat") == 0 ||
	    (family != NFPROTO_IPV4 && family != NFPROTO_IPV6 && family != NFPROTO_INET) ||
	    nft_is_ours(message))
		return false;
	*ret = (struct firewall_chain){
		.family = family,
		.drops = attr_be32(at[NFTA_CHAIN_POLICY], NF_ACCEPT) == NF_DROP,
	};
	attr_text(at[NFTA_CHAIN_TABLE], ret->table, sizeof(ret->table));
	attr_text(at[NFTA_CHAIN_NAME], ret->name, sizeof(ret->name));
	return true;
}

static void take_chain(void *arg, const struct nlmsghdr *message)
{
	struct firewall_chains *chains = arg;
	struct firewall_chain chain;

	if (chains->n == FIREWALL_CHAINS_MAX ||
	    !firewall_chain_parse(message, chains->hook, &chain))
		return;
	*VEC_PUSH(chains->items, chains->n, chains->cap) = chain;
}

static void forget_chains(void *arg)
{
	((struct firewall_chains *)arg)->n = 0;
}

static void take_table(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_TABLE_FLAGS + 1];
	struct firewall_chains *chains = arg;
	char name[FIREWALL_NAME_MAX + 1];
	uint32_t flags;

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_TABLE_FLAGS + 1);
	attr_text(at[NFTA_TABLE_NAME], name, sizeof(name));
	flags = attr_be32(at[NFTA_TABLE_FLAGS], 0);
	for (size_t i = 0; i < chains->n; i++) {
		struct firewall_chain *chain = &chains->items[i];

		if (chain->family != nft_family(message) || strcmp(chain->table, name) != 0)
			continue;
		chain->dormant = flags & NFT_TABLE_F_DORMANT;
		/* firewalld makes a table with policy drop to stop everything while it reloads. */
		chain->owned = (flags & TABLE_OWNED) || strncmp(name, "firewalld", 9) == 0;
	}
}

int firewall_chains_read(struct netlink *nl, struct firewall_chains *chains, struct err *err)
{
	char buffer[64];
	int result;

	chains->n = 0;
	result = nft_dump(nl, nft_request(buffer, NFT_MSG_GETCHAIN, NFPROTO_UNSPEC), take_chain,
			  forget_chains, chains, err);
	if (result < 0 || chains->n == 0)
		return result;
	return nft_dump(nl, nft_request(buffer, NFT_MSG_GETTABLE, NFPROTO_UNSPEC), take_table, NULL,
			chains, err);
}

bool firewall_chain_sees(const struct firewall_chain *chain, size_t family)
{
	return !chain->dormant &&
	       chain->family != (family == FIREWALL_V4 ? NFPROTO_IPV6 : NFPROTO_IPV4);
}

const char *firewall_chain_family(const struct firewall_chain *chain)
{
	return chain->family == NFPROTO_INET   ? "inet"
	       : chain->family == NFPROTO_IPV4 ? "ip"
					       : "ip6";
}

bool firewall_chain_is_iptables(const struct firewall_chain *chain)
{
	return hint_tool_of(firewall_chain_family(chain), chain->table, chain->name, false) ==
	       HINT_IPTABLES;
}

const char *firewall_chain_title(char text[static FIREWALL_TITLE_MAX],
				 const struct firewall_chain *chain)
{
	snprintf(text, FIREWALL_TITLE_MAX, "%s %.28s %.28s", firewall_chain_family(chain),
		 chain->table, chain->name);
	for (char *c = text; *c; c++)
		if (*c < ' ' || *c > '~' || strchr("'\"`$;&|<>()\\", *c))
			*c = '?'; /* it stands beside a command for root */
	return text;
}

/* ---- rules */

static void take_rule(void *arg, const struct nlmsghdr *message)
{
	struct firewall_rules *rules = arg;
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
	struct firewall_rules *rules = arg;

	rules->len = 0;
	rules->cut = false;
}

int firewall_rules_dump(struct netlink *nl, const struct firewall_chain *base, const char *name,
			netlink_visit visit, void (*restart)(void *arg), void *arg, struct err *err)
{
	char buffer[2 * FIREWALL_NAME_MAX + 128];
	struct nlmsghdr *request = nft_request(buffer, NFT_MSG_GETRULE, base->family);

	mnl_attr_put_strz(request, NFTA_RULE_TABLE, base->table);
	mnl_attr_put_strz(request, NFTA_RULE_CHAIN, name);
	return nft_dump(nl, request, visit, restart, arg, err);
}

int firewall_rules_read(struct netlink *nl, const struct firewall_chain *base, const char *name,
			struct firewall_rules *ret, struct err *err)
{
	*ret = (struct firewall_rules){ 0 };
	return firewall_rules_dump(nl, base, name, take_rule, forget_rules, ret, err);
}

const struct nlmsghdr *firewall_rules_next(const struct firewall_rules *rules,
					   const struct nlmsghdr *previous)
{
	size_t at = previous ? (size_t)((const uint8_t *)previous - rules->data) +
				       NLMSG_ALIGN(previous->nlmsg_len)
			     : 0;

	return at < rules->len ? (const void *)(rules->data + at) : NULL;
}

/* ---- expressions */

bool firewall_expr_next(const struct nlattr *list, struct firewall_expr *expr)
{
	const struct nlattr *at[NFTA_EXPR_DATA + 1];

	expr->item = list ? attr_next(list, expr->item) : NULL;
	attr_nested(expr->item, at, NFTA_EXPR_DATA + 1);
	attr_text(at[NFTA_EXPR_NAME], expr->name, sizeof(expr->name));
	attr_nested(at[NFTA_EXPR_DATA], expr->at, FIREWALL_EXPR_ATTRS);
	return expr->item != NULL;
}
