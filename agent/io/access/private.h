/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Internal declarations for this folder, whose files access.h lists.
 *
 * A pass reads the kernel's current state and corrects whatever differs from the desired state.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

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

/* What we remember about one of our nftables tables since we last wrote it. */
struct access_table {
	uint8_t family;
	const char *name;
	uint64_t digest;
	uint32_t generation; /* the nftables generation ID when we last checked this table */
	bool was_refused;    /* the last commit failed, so the next one replaces the whole table */
};

struct access_io {
	struct netlink *route, *filter;
	struct wg_socket wg;
	uint32_t table_flags;
	bool is_active[ACCESS_PARTS]; /* the part may have objects in the kernel */
	struct access_table hub_wiring, hub_rules, gateway_rules, nodes_rules, ports_rules,
		copier_wiring, copier_rules;
	uint64_t reviewed_ports; /* a digest of the ports and targets that conntrack agrees with */
	uint64_t reviewed_senders; /* likewise for the pods that have an exit */
};

/* The published ports that nothing else on this node uses. */
struct open_ports {
	size_t n;
	struct open_port {
		struct port_range ports;
		const struct want_publication *publication;
	} * items;
	/* Single ports within those ranges that stay closed, because the host had them first. */
	size_t n_spared;
	struct port_range *spared;
};

/* The state of a pass for one feature. The pass continues after a failure, and keeps the first
 * error. */
struct access_pass {
	struct access_io *io;
	const struct want_access *want;
	struct rtnl_links links;      /* the host's links; read only for clients and multicast */
	struct open_ports open_ports; /* set by ports_pass(), for gateway_pass() */
	struct arena *arena;
	struct err err;
};

void hub_pass(struct access_pass *pass, struct access_report *report);
void ports_pass(struct access_pass *pass, struct ports_report *report);
void gateway_pass(struct access_pass *pass);
void gateway_follow_paths(struct access_pass *pass);
void nodes_pass(struct access_pass *pass, struct access_report *report);
/* Whether this host has a route of its own to a Node's address, other than a default route. */
bool nodes_is_shadowed(struct access_pass *pass, const struct want_gateway *node);
void copier_pass(struct access_pass *pass);

/* ---- access.c */

/* Returns where to store an error: &pass->err, or a scratch struct if the pass has already failed,
 * so that its first error is not overwritten. */
struct err *access_error(struct access_pass *pass);
/* These return a pod's address and the pod range, for IPv4 if `len` is 4 and for IPv6 if it is 16.
 * The IPv6 result is empty if pods have no IPv6. */
struct ip access_pod_address(const struct want_access *want, uint32_t ip, uint8_t len);
struct ip_prefix access_range(const struct want_access *want, uint8_t len);
/* Runs the loop body with `len` 4, and again with 16 if pods have IPv6. */
#define FOR_EACH_FAMILY(len, want) \
	for (uint8_t len = 4; len <= (prefix48_is_none((want)->prefix6) ? 4 : 16); len += 12)
/* Brings a link up, with ARP, forwarding and automatic IPv6 addresses disabled. */
void access_raise_link(struct access_pass *pass, const struct rtnl_link *link);
void access_remove_link(struct access_pass *pass, const struct rtnl_link *link);

/* ---- table.c */

/* A table under construction. Add chains and sets before the rules that use them. */
struct table_draft {
	struct access_pass *pass;
	struct access_table *table;
	struct netlink_batch batch;
	struct siphash digest;
	bool is_update; /* we are updating the existing table rather than replacing it */
	size_t n_rules;
	struct table_object *objects; /* the chains and sets added so far */
	const char *chain; /* the chain that new rules go into, by default the last one added */
};

struct table_draft table_begin(struct access_pass *pass, struct access_table *table);
/* These add a chain or a set to the draft. `name` must remain valid until table_commit(). */
void table_add_chain(struct table_draft *draft, const char *name);
void table_add_hook(struct table_draft *draft, const char *name, const char *type, uint32_t hook,
		    int32_t priority);
void table_add_ingress(struct table_draft *draft, const struct rtnl_link *link);
void table_add_set(struct table_draft *draft, const char *name, struct address_list pods,
		   uint8_t len);
/* table_add_rule() appends and frees a rule that table_new_rule() has created. */
struct nftnl_rule *table_new_rule(const struct table_draft *draft);
void table_add_rule(struct table_draft *draft, struct nftnl_rule *rule, const char *comment);
/* Like table_add_rule(), but first ends the rule with a verdict. */
void table_add_verdict(struct table_draft *draft, struct nftnl_rule *rule, int verdict,
		       const char *comment);
void table_add_goto(struct table_draft *draft, struct nftnl_rule *rule, const char *chain,
		    const char *comment);
/* Adds a rule with this verdict for each prefix. */
void table_add_prefixes(struct table_draft *draft, uint32_t field, struct prefix_list prefixes,
			int verdict, const char *comment);
/* Writes the draft to the kernel in one nftables transaction, unless the kernel's table already
 * matches it. */
void table_commit(struct table_draft *draft);
bool table_has_chain(struct access_pass *pass, const struct access_table *table, const char *name);
void table_remove(struct access_pass *pass, struct access_table *table);

/* These fill the draft of a feature's table in the family inet. They do no I/O. */
void hub_add_rules(struct table_draft *draft);
void hub_kube_add_rules(struct table_draft *draft);
void gateway_add_rules(struct table_draft *draft, const struct rtnl_addresses *own);
void nodes_add_rules(struct table_draft *draft, struct address_list addresses);
void copier_add_guards(struct table_draft *draft);
/* Adds a rule with this verdict for each published port that is left to the host. */
void ports_add_spared(struct table_draft *draft, int verdict);
void ports_add_rules(struct table_draft *draft);
/* These add to such a draft: the chains for exits and visitors, a rule that accepts what a client
 * sends to the internet, and rules that go to `chain` if a packet is for this node. */
void front_add_rules(struct table_draft *draft, const struct rtnl_addresses *own);
void front_let_client_out(struct table_draft *draft, const struct want_client *client);
void ports_add_own_addresses(struct table_draft *draft, const char *chain);
/* `had_exit` says whether the rules before this pass could serve an exit. */
void front_end_stale_flows(struct access_pass *pass, bool had_exit);

/* Matches if the address in `field` is one that a node uses for itself in the pod range. */
void table_match_node(struct nftnl_rule *rule, uint32_t field, struct ip_prefix range);
/* Matches IPv4 (`len` 4) or IPv6 (`len` 16) by EtherType, as tables of family netdev must. */
void table_match_frame(struct nftnl_rule *rule, uint8_t len);
void table_match_address(struct nftnl_rule *rule, uint32_t field, uint32_t op, struct ip ip);
