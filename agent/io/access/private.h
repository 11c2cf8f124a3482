/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files of io/access share. */
#include <netinet/in.h> /* before the kernel's own */

#include <linux/if.h>
#include <linux/if_ether.h>
#include <linux/if_link.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter_ipv4.h>
#include <stdlib.h>

#include "base/siphash.h"
#include "base/text.h"
#include "base/vec.h"
#include "io/access/access.h"
#include "io/nft/nft.h"
#include "weft/net.h"

/* One of our tables, as we have last written it. */
struct access_table {
	uint8_t family;
	const char *name;
	uint64_t digest;
	uint32_t generation; /* of the whole ruleset, when this table was last found intact */
	bool was_refused;    /* so the next attempt replaces the whole table */
};

struct access_io {
	struct netlink *route, *filter;
	struct wg_socket wg;
	uint32_t table_flags;
	bool is_active[ACCESS_MULTICAST + 1]; /* the kernel may have something of this kind */
	struct access_table hub_wiring, hub_rules, gateway_rules, copier_wiring, copier_rules;
};

/* One feature's share of a pass. It goes on after a failure, and keeps the first error. */
struct access_pass {
	struct access_io *io;
	const struct want_access *want;
	struct rtnl_links links; /* not read for routes */
	struct arena *arena;
	struct err err;
};

void hub_pass(struct access_pass *pass, struct access_report *report);
void gateway_pass(struct access_pass *pass);
void gateway_follow_paths(struct access_pass *pass);
void copier_pass(struct access_pass *pass);

/* ---- access.c */

/* Returns where the next call shall put its error. */
struct err *access_error(struct access_pass *pass);
/* These two have no address if that family is IPv6, and pods lack it. */
struct ip access_pod_address(const struct want_access *want, uint32_t ip, uint8_t len);
struct ip_prefix access_range(const struct want_access *want, uint8_t len);
/* Runs with the length of an IPv4 address, and again with that of IPv6 if pods have it. */
#define FOR_EACH_FAMILY(len, want) \
	for (uint8_t len = 4; len <= (prefix48_is_none((want)->prefix6) ? 4 : 16); len += 12)
/* Brings a link up, without addresses or forwarding of its own. */
void access_raise_link(struct access_pass *pass, const struct rtnl_link *link);
void access_remove_link(struct access_pass *pass, const struct rtnl_link *link);

/* ---- table.c */

/* A table that is being described: chains and sets first, and then the rules that use them. */
struct table_draft {
	struct access_pass *pass;
	struct access_table *table;
	struct netlink_batch batch;
	struct siphash digest;
	bool is_update; /* of the table that the kernel has */
	size_t n_rules;
	struct table_object *objects; /* its chains and sets */
	const char *chain;            /* the last one, which gets the rules */
};

struct table_draft table_begin(struct access_pass *pass, struct access_table *table);
/* Names must live until table_commit(). */
void table_add_chain(struct table_draft *draft, const char *name);
void table_add_hook(struct table_draft *draft, const char *name, const char *type, uint32_t hook,
		    int32_t priority);
void table_add_ingress(struct table_draft *draft, const struct rtnl_link *link);
void table_add_set(struct table_draft *draft, const char *name, struct address_list pods,
		   uint8_t len);
/* The second function takes the rule that the first has made. */
struct nftnl_rule *table_new_rule(const struct table_draft *draft);
void table_add_rule(struct table_draft *draft, struct nftnl_rule *rule, const char *comment);
/* The same, after appending a verdict. */
void table_add_verdict(struct table_draft *draft, struct nftnl_rule *rule, int verdict,
		       const char *comment);
/* Updates the kernel's table in one transaction, unless it is already the same. */
void table_commit(struct table_draft *draft);
void table_remove(struct access_pass *pass, struct access_table *table);

/* Matches the address of any node in the range. */
void table_match_node(struct nftnl_rule *rule, uint32_t field, struct ip_prefix range);
/* The family netdev tells IPv4 from IPv6 by the frame's type. */
void table_match_frame(struct nftnl_rule *rule, uint8_t len);
void table_match_address(struct nftnl_rule *rule, uint32_t field, uint32_t op, struct ip ip);
