/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Writes nftables transactions. Objects are those of table inet weft, unless a table is named.
 */
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "io/netlink/netlink.h"
#include "io/ruleset/schema.h"

#define NFT_TYPE(what) ((uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | (what)))

/* A request in the caller's buffer, outside a transaction. */
struct nlmsghdr *nft_request(void *buffer, uint16_t what, uint8_t family);

void nft_begin(struct netlink_batch *batch, struct netlink *nl);
/* The transaction fails with -ERESTART if the ruleset is no longer of this generation. */
void nft_begin_at(struct netlink_batch *batch, struct netlink *nl, uint32_t generation);
/* Sends the messages, if any, and frees the batch. The kernel takes all of them or none. */
int nft_commit(struct netlink_batch *batch, struct err *err);
/* Likewise, but the kernel only checks them. This takes it an RCU grace period, some 10 ms. */
int nft_rehearse(struct netlink_batch *batch, struct err *err);

/* `name` is borrowed, and names the message if the kernel rejects it. */
struct nlmsghdr *nft_put_message(struct netlink_batch *batch, uint16_t what, uint16_t flags,
				 uint8_t family, const char *name);

/* `name_attr` holds the object's name. */
struct nlmsghdr *nft_put_removal(struct netlink_batch *batch, uint16_t what, uint16_t name_attr,
				 const char *name);
void nft_put_table(struct netlink_batch *batch, uint16_t what, uint16_t flags);
void nft_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
		     uint64_t bytes);
void nft_put_set(struct netlink_batch *batch, const struct nft_set_kind *set);
void nft_put_chain(struct netlink_batch *batch, const struct nft_chain_kind *chain);
/* Without devices. */
void nft_put_flowtable(struct netlink_batch *batch);
/* At the end of the chain that the rule names, in any table. */
void nft_put_rule(struct netlink_batch *batch, const struct nftnl_rule *rule, const char *name);

/* Elements on their way into a batch, with no other message in between. */
struct nft_list {
	struct netlink_batch *batch;
	uint16_t what; /* NFT_MSG_NEWSETELEM or NFT_MSG_DELSETELEM */
	const struct nft_set_kind *set;
	struct nlmsghdr *message;
	struct nlattr *nest;
};

/* Takes the key as names.h describes it. */
void nft_put_element(struct nft_list *list, const uint8_t *key);
