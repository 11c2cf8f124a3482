/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/nft/batch.h"

#include <errno.h>
#include <libnftnl/udata.h>
#include <linux/netfilter.h>
#include <stdlib.h>

#include "io/netlink/attr.h"
#include "io/nft/names.h"

enum { LIST_BYTES = 60000 }; /* in one message: a list is an attribute, at most 64 KiB long */

static struct nlmsghdr *fill_header(struct nlmsghdr *message, uint8_t family, uint16_t resource)
{
	struct nfgenmsg *header = mnl_nlmsg_get_payload(message);

	header->nfgen_family = family;
	header->version = NFNETLINK_V0;
	header->res_id = htons(resource);
	return message;
}

struct nlmsghdr *nft_request(void *buffer, uint16_t what, uint8_t family)
{
	return fill_header(netlink_request(buffer, NFT_TYPE(what), sizeof(struct nfgenmsg)), family,
			   0);
}

/* ---- transactions */

static struct nlmsghdr *put_bracket(struct netlink_batch *batch, uint16_t type)
{
	return fill_header(netlink_batch_add(batch, type, 0, sizeof(struct nfgenmsg),
					     netlink_name_text, "the transaction"),
			   NFPROTO_UNSPEC, NFNL_SUBSYS_NFTABLES);
}

void nft_begin(struct netlink_batch *batch, struct netlink *nl)
{
	nft_begin_at(batch, nl, 0);
}

/* No generation has the number 0. */
void nft_begin_at(struct netlink_batch *batch, struct netlink *nl, uint32_t generation)
{
	struct nlmsghdr *message;

	netlink_batch_init(batch, nl);
	batch->whole = true;
	message = put_bracket(batch, NFNL_MSG_BATCH_BEGIN);
	if (generation != 0)
		attr_put_be32(message, NFNL_BATCH_GENID, generation);
}

int nft_commit(struct netlink_batch *batch, struct err *err)
{
	int result = 0;

	if (batch->n > 1) {
		put_bracket(batch, NFNL_MSG_BATCH_END);
		result = netlink_batch_run(batch, err);
	}
	netlink_batch_done(batch);
	return result;
}

/* The kernel undoes a transaction without an end. A harmless message takes the end's place. */
int nft_rehearse(struct netlink_batch *batch, struct err *err)
{
	int result;

	nft_put_table(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE);
	netlink_batch_forgive(batch, EOPNOTSUPP);
	result = netlink_batch_run(batch, err);
	netlink_batch_done(batch);
	return result;
}

/* ---- objects */

struct nlmsghdr *nft_put_message(struct netlink_batch *batch, uint16_t what, uint16_t flags,
				 uint8_t family, const char *name)
{
	return fill_header(netlink_batch_add(batch, NFT_TYPE(what), flags, sizeof(struct nfgenmsg),
					     netlink_name_text, name),
			   family, 0);
}

/* Fails if another program has made the object since we looked. */
static struct nlmsghdr *put_new(struct netlink_batch *batch, uint16_t what, const char *name)
{
	return nft_put_message(batch, what, NLM_F_CREATE | NLM_F_EXCL, NFPROTO_INET, name);
}

struct nlmsghdr *nft_put_removal(struct netlink_batch *batch, uint16_t what, uint16_t name_attr,
				 const char *name)
{
	struct nlmsghdr *message = nft_put_message(batch, what, 0, NFPROTO_INET, name);

	mnl_attr_put_strz(message, NFTA_TABLE_NAME, NFT_TABLE);
	mnl_attr_put_strz(message, name_attr, name);
	return message;
}

void nft_put_table(struct netlink_batch *batch, uint16_t what, uint16_t flags)
{
	mnl_attr_put_strz(nft_put_message(batch, what, flags, NFPROTO_INET, "the table"),
			  NFTA_TABLE_NAME, NFT_TABLE);
}

void nft_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
		     uint64_t bytes)
{
	struct nlmsghdr *message = put_new(batch, NFT_MSG_NEWOBJ, name);
	struct nlattr *data;

	mnl_attr_put_strz(message, NFTA_OBJ_TABLE, NFT_TABLE);
	mnl_attr_put_strz(message, NFTA_OBJ_NAME, name);
	attr_put_be32(message, NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
	data = mnl_attr_nest_start(message, NFTA_OBJ_DATA);
	attr_put_be64(message, NFTA_COUNTER_BYTES, bytes);
	attr_put_be64(message, NFTA_COUNTER_PACKETS, packets);
	mnl_attr_nest_end(message, data);
}

void nft_put_set(struct netlink_batch *batch, const struct nft_set_kind *set)
{
	struct nlmsghdr *message = put_new(batch, NFT_MSG_NEWSET, set->name);
	struct nftnl_udata_buf *order = nftnl_udata_buf_alloc(NFT_USERDATA_MAXLEN);

	mnl_attr_put_strz(message, NFTA_SET_TABLE, NFT_TABLE);
	mnl_attr_put_strz(message, NFTA_SET_NAME, set->name);
	attr_put_be32(message, NFTA_SET_FLAGS, set->flags);
	attr_put_be32(message, NFTA_SET_KEY_TYPE, set->key_type);
	attr_put_be32(message, NFTA_SET_KEY_LEN, set->key_len);
	attr_put_be32(message, NFTA_SET_ID, (uint32_t)batch->n);
	if (set->flags & NFT_SET_MAP)
		attr_put_be32(message, NFTA_SET_DATA_TYPE,
			      set->data_len > 0 ? set->data_type : NFT_DATA_VERDICT);
	if (set->data_len > 0)
		attr_put_be32(message, NFTA_SET_DATA_LEN, set->data_len);
	if (set->size > 0) {
		struct nlattr *limits = mnl_attr_nest_start(message, NFTA_SET_DESC);

		attr_put_be32(message, NFTA_SET_DESC_SIZE, set->size);
		mnl_attr_nest_end(message, limits);
	}
	if (!order || !nftnl_udata_put_u32(order, NFTNL_UDATA_SET_KEYBYTEORDER, set->key_order))
		abort();
	mnl_attr_put(message, NFTA_SET_USERDATA, nftnl_udata_buf_len(order),
		     nftnl_udata_buf_data(order));
	nftnl_udata_buf_free(order);
}

void nft_put_chain(struct netlink_batch *batch, const struct nft_chain_kind *chain)
{
	struct nlmsghdr *message = put_new(batch, NFT_MSG_NEWCHAIN, chain->name);
	struct nlattr *hook;

	mnl_attr_put_strz(message, NFTA_CHAIN_TABLE, NFT_TABLE);
	mnl_attr_put_strz(message, NFTA_CHAIN_NAME, chain->name);
	if (!chain->type)
		return;
	mnl_attr_put_strz(message, NFTA_CHAIN_TYPE, chain->type);
	attr_put_be32(message, NFTA_CHAIN_POLICY, NF_ACCEPT);
	hook = mnl_attr_nest_start(message, NFTA_CHAIN_HOOK);
	attr_put_be32(message, NFTA_HOOK_HOOKNUM, chain->hook);
	attr_put_be32(message, NFTA_HOOK_PRIORITY, (uint32_t)chain->priority);
	mnl_attr_nest_end(message, hook);
}

void nft_put_flowtable(struct netlink_batch *batch)
{
	struct nlmsghdr *message = put_new(batch, NFT_MSG_NEWFLOWTABLE, "flowtable " NFT_FLOWTABLE);
	struct nlattr *hook;

	mnl_attr_put_strz(message, NFTA_FLOWTABLE_TABLE, NFT_TABLE);
	mnl_attr_put_strz(message, NFTA_FLOWTABLE_NAME, NFT_FLOWTABLE);
	/* Offloaded packets count in conntrack's accounting, where a host has switched it on. */
	attr_put_be32(message, NFTA_FLOWTABLE_FLAGS, NFT_FLOWTABLE_COUNTER);
	hook = mnl_attr_nest_start(message, NFTA_FLOWTABLE_HOOK);
	attr_put_be32(message, NFTA_FLOWTABLE_HOOK_NUM, NF_NETDEV_INGRESS);
	attr_put_be32(message, NFTA_FLOWTABLE_HOOK_PRIORITY, 0);
	mnl_attr_nest_end(message, hook);
}

void nft_put_rule(struct netlink_batch *batch, const struct nftnl_rule *rule, const char *name)
{
	struct nlmsghdr *message =
		nft_put_message(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND,
				(uint8_t)nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY), name);

	/* libnftnl only reads it here, whatever its prototype says. */
	nftnl_rule_nlmsg_build_payload(message, (struct nftnl_rule *)(uintptr_t)rule);
}

static void put_verdict(struct nlmsghdr *message, const struct nft_set_kind *map, uint64_t chain)
{
	struct nlattr *data = mnl_attr_nest_start(message, NFTA_SET_ELEM_DATA);
	struct nlattr *verdict = mnl_attr_nest_start(message, NFTA_DATA_VERDICT);
	char name[NFT_NAME_SIZE];

	attr_put_be32(message, NFTA_VERDICT_CODE,
		      (uint32_t)(chain == NFT_CHAIN_OPEN ? NFT_RETURN : NFT_GOTO));
	if (chain != NFT_CHAIN_OPEN)
		mnl_attr_put_strz(message, NFTA_VERDICT_CHAIN,
				  nft_name_text(name,
						(struct nft_name){ nft_role_of_map(map), chain }));
	mnl_attr_nest_end(message, verdict);
	mnl_attr_nest_end(message, data);
}

void nft_put_element(struct nft_list *list, const uint8_t *key)
{
	const struct nft_set_kind *set = list->set;
	struct nlattr *element, *data;
	uint64_t chain;

	if (!list->message || list->message->nlmsg_len > LIST_BYTES) {
		list->message = nft_put_message(list->batch, list->what,
						list->what == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0,
						NFPROTO_INET, set->name);
		mnl_attr_put_strz(list->message, NFTA_SET_ELEM_LIST_TABLE, NFT_TABLE);
		mnl_attr_put_strz(list->message, NFTA_SET_ELEM_LIST_SET, set->name);
		list->nest = mnl_attr_nest_start(list->message, NFTA_SET_ELEM_LIST_ELEMENTS);
	}
	element = mnl_attr_nest_start(list->message, NFTA_LIST_ELEM);
	data = mnl_attr_nest_start(list->message, NFTA_SET_ELEM_KEY);
	mnl_attr_put(list->message, NFTA_DATA_VALUE, set->key_len, key);
	mnl_attr_nest_end(list->message, data);
	if ((set->flags & NFT_SET_INTERVAL) && key[set->key_len])
		attr_put_be32(list->message, NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_INTERVAL_END);
	if (set->data_len > 0 && list->what == NFT_MSG_NEWSETELEM) {
		data = mnl_attr_nest_start(list->message, NFTA_SET_ELEM_DATA);
		mnl_attr_put(list->message, NFTA_DATA_VALUE, set->data_len, key + set->key_len);
		mnl_attr_nest_end(list->message, data);
	} else if ((set->flags & NFT_SET_MAP) && list->what == NFT_MSG_NEWSETELEM) {
		memcpy(&chain, key + set->key_len, sizeof(chain));
		put_verdict(list->message, set, chain);
	}
	mnl_attr_nest_end(list->message, element);
	mnl_attr_nest_end(list->message, list->nest);
}
