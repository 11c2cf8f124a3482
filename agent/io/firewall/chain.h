/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Other programs' nftables chains at a hook: finds them, reads their rules, and keeps our rules at
 * the end of those at the forward hook. firewall*.c and the doctor use this.
 */
#include "base/bytes.h"
#include "io/firewall/firewall.h"

enum {
	FIREWALL_NAME_MAX = 255,  /* the kernel's limit */
	FIREWALL_CHAINS_MAX = 64, /* more are ignored */
};

struct firewall_chain {
	uint8_t family; /* NFPROTO_IPV4, NFPROTO_IPV6 or NFPROTO_INET */
	char table[FIREWALL_NAME_MAX + 1], name[FIREWALL_NAME_MAX + 1];
	bool drops;   /* its policy is drop */
	bool dormant; /* its table sees no packets */
	bool owned;   /* only the program that created its table may change it */
};

struct firewall_chains {
	size_t n, cap; /* `n` comes first, for netlink_clear_list() */
	struct firewall_chain *items;
	uint32_t hook; /* NF_INET_...; the caller sets it before reading */
};

/* Replaces the list. Reads the name of every chain, of which kube-proxy may have many thousands. */
int firewall_chains_read(struct netlink *nl, struct firewall_chains *chains, struct err *err);
/* Decodes a message about a chain. Returns false unless the chain is another program's, and filters
 * at this hook. */
bool firewall_chain_parse(const struct nlmsghdr *message, uint32_t hook,
			  struct firewall_chain *ret);

bool firewall_chain_sees(const struct firewall_chain *chain, size_t family);
/* "ip", "ip6" or "inet" */
const char *firewall_chain_family(const struct firewall_chain *chain);
/* Does iptables-nft manage this chain? It rejects the whole table if it cannot print one rule. */
bool firewall_chain_is_iptables(const struct firewall_chain *chain);
/* "ip filter FORWARD" */
enum { FIREWALL_TITLE_MAX = 64 };
const char *firewall_chain_title(char text[static FIREWALL_TITLE_MAX],
				 const struct firewall_chain *chain);

/* Visits the rules of the chain `name` in the table that `base` is in, as netlink_dump() does. */
int firewall_rules_dump(struct netlink *nl, const struct firewall_chain *base, const char *name,
			netlink_visit visit, void (*restart)(void *arg), void *arg,
			struct err *err);

enum { FIREWALL_EXPR_ATTRS = 8 };

struct firewall_expr {
	const struct nlattr *item; /* NULL before the first */
	char name[16];
	const struct nlattr *at[FIREWALL_EXPR_ATTRS];
};

/* Steps through a rule's NFTA_RULE_EXPRESSIONS; false after the last. */
bool firewall_expr_next(const struct nlattr *list, struct firewall_expr *expr);
/* Reads a rule's comment, which nft keeps as user data and iptables-nft as a match. */
void firewall_rule_comment(const struct nlmsghdr *rule, char *text, size_t size);

/* A match or a target of iptables. Its data is borrowed. */
struct xt_extension {
	char name[32];
	uint32_t revision;
	struct bytes info;
};

/* Decodes an expression "match" or "target" of iptables-nft. */
struct xt_extension xt_extension_of(const struct nlattr *const *at);
/* Decodes the extension at an offset of iptables-legacy's `entries`, and returns the offset behind
 * it. Returns 0, and names the extension "?", if it does not fit before `end`. */
size_t xt_extension_at(const void *entries, size_t at, size_t end, struct xt_extension *ret);

/* ---- allow.c */

struct firewall_opening {
	uint32_t had, wanted; /* rules of ours */
	uint32_t sent;        /* messages; 0: all was as wanted */
};

/* Makes our rules the last ones of the chain, or removes them if they are not needed. */
int firewall_open(struct netlink *nl, const struct firewall_chain *chain,
		  const struct firewall_want *want, struct firewall_opening *ret, struct err *err);
