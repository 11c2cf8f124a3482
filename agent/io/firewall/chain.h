/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Other programs' nftables chains at a hook: finds them, reads their rules, and keeps our rules at
 * the end of those at the forward hook. firewall*.c and the doctor use this.
 */
#include "io/firewall/firewall.h"

enum {
	FIREWALL_NAME_MAX = 255,  /* the kernel's limit */
	FIREWALL_CHAINS_MAX = 64, /* more are ignored */
};

struct firewall_chain {
	uint8_t family; /* NFPROTO_IPV4, NFPROTO_IPV6 or NFPROTO_INET */
	char table[FIREWALL_NAME_MAX + 1], name[FIREWALL_NAME_MAX + 1];
	bool drops;   /* by its policy */
	bool dormant; /* its table sees no packets */
	bool owned;   /* only the program that made its table is to change it */
};

struct firewall_chains {
	uint32_t hook; /* NF_INET_...; the caller sets it before reading */
	size_t n, cap;
	struct firewall_chain *items;
};

/* Replaces the list. Reads the name of every chain, of which kube-proxy may have many thousands. */
int firewall_chains_read(struct netlink *nl, struct firewall_chains *chains, struct err *err);
/* False if the message, which is about a chain, is not about one that filters at this hook. */
bool firewall_chain_parse(const struct nlmsghdr *message, uint32_t hook,
			  struct firewall_chain *ret);

bool firewall_chain_sees(const struct firewall_chain *chain, size_t family);
/* "ip", "ip6" or "inet" */
const char *firewall_chain_family(const struct firewall_chain *chain);
/* iptables-nft reads this chain, and rejects its whole table for one rule that it cannot print. */
bool firewall_chain_is_iptables(const struct firewall_chain *chain);
/* "ip filter FORWARD" */
enum { FIREWALL_TITLE_MAX = 64 };
const char *firewall_chain_title(char text[static FIREWALL_TITLE_MAX],
				 const struct firewall_chain *chain);

/* Visits the rules of the chain `name` in the table that `base` is in, as netlink_dump() does. */
int firewall_rules_dump(struct netlink *nl, const struct firewall_chain *base, const char *name,
			netlink_visit visit, void (*restart)(void *arg), void *arg,
			struct err *err);

/* The kernel's messages about the rules of one chain. */
struct firewall_rules {
	size_t len, cap;
	uint8_t *data;
	bool cut; /* there were too many */
};

/* The caller frees ret->data in any case. */
int firewall_rules_read(struct netlink *nl, const struct firewall_chain *base, const char *name,
			struct firewall_rules *ret, struct err *err);
/* The first rule if `previous` is NULL; NULL after the last. */
const struct nlmsghdr *firewall_rules_next(const struct firewall_rules *rules,
					   const struct nlmsghdr *previous);

enum { FIREWALL_EXPR_ATTRS = 8 };

struct firewall_expr {
	const struct nlattr *item; /* NULL before the first */
	char name[16];
	const struct nlattr *at[FIREWALL_EXPR_ATTRS];
};

/* Steps through a rule's NFTA_RULE_EXPRESSIONS; false after the last. */
bool firewall_expr_next(const struct nlattr *list, struct firewall_expr *expr);

/* ---- allow.c */

struct firewall_opening {
	uint32_t had, wanted; /* rules of ours */
	uint32_t sent;        /* messages; 0: all was as wanted */
};

/* Makes our rules the last ones of the chain, or removes them if they are not needed. */
int firewall_open(struct netlink *nl, const struct firewall_chain *chain,
		  const struct firewall_want *want, struct firewall_opening *ret, struct err *err);
