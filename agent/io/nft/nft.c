/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds nftables netlink requests and transactions, and decodes the fields that are common to all
 * nftables messages.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include <errno.h>
#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "io/nft/nft.h"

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

/* Returns the attribute that holds the object's name. It is attribute 2 in every message except
 * those about chains. */
static uint16_t name_attr_of(const struct nlmsghdr *message)
{
	uint16_t what = NFNL_MSG_TYPE(message->nlmsg_type);

	return what >= NFT_MSG_NEWCHAIN && what <= NFT_MSG_DELCHAIN ? (int)NFTA_CHAIN_NAME
								    : NFTA_SET_NAME;
}

struct nlmsghdr *nft_put_names(struct nlmsghdr *message, const char *table, const char *name)
{
	mnl_attr_put_strz(message, NFTA_TABLE_NAME, table);
	if (name)
		mnl_attr_put_strz(message, name_attr_of(message), name);
	return message;
}

struct nlmsghdr *nft_request_in(void *buffer, uint16_t what, uint8_t family, const char *table,
				const char *name)
{
	return nft_put_names(nft_request(buffer, what, family), table, name);
}

struct nlmsghdr *nft_request_ours(void *buffer, uint16_t what, const char *name)
{
	return nft_request_in(buffer, what, NFPROTO_INET, NFT_TABLE, name);
}

/* ---- transactions */

static struct nlmsghdr *put_bracket(struct netlink_batch *batch, uint16_t type)
{
	return fill_header(netlink_batch_add(batch, type, 0, sizeof(struct nfgenmsg),
					     netlink_name_text, "the transaction"),
			   NFPROTO_UNSPEC, NFNL_SUBSYS_NFTABLES);
}

struct netlink_batch nft_begin(struct netlink *nl, uint32_t generation)
{
	struct netlink_batch batch = { .nl = nl, .whole = true };
	struct nlmsghdr *message = put_bracket(&batch, NFNL_MSG_BATCH_BEGIN);

	if (generation != NFT_ANY_GENERATION)
		attr_put_be32(message, NFNL_BATCH_GENID, generation);
	return batch;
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

/* ---- messages that change tables, rules and other objects */

struct nlmsghdr *nft_put_message(struct netlink_batch *batch, uint16_t what, uint16_t flags,
				 uint8_t family, const char *name)
{
	return fill_header(netlink_batch_add(batch, NFT_TYPE(what), flags, sizeof(struct nfgenmsg),
					     netlink_name_text, name),
			   family, 0);
}

struct nlmsghdr *nft_put_in(struct netlink_batch *batch, uint16_t what, uint16_t flags,
			    uint8_t family, const char *name)
{
	return nft_put_names(nft_put_message(batch, what, flags, family, name ?: "the table"),
			     NFT_TABLE, name);
}

struct nlmsghdr *nft_put_ours(struct netlink_batch *batch, uint16_t what, uint16_t flags,
			      const char *name)
{
	return nft_put_in(batch, what, flags, NFPROTO_INET, name);
}

void nft_put_value(struct nlmsghdr *message, uint16_t type, const void *data, size_t len)
{
	struct nlattr *nest = mnl_attr_nest_start(message, type);

	mnl_attr_put(message, NFTA_DATA_VALUE, len, data);
	mnl_attr_nest_end(message, nest);
}

struct nlmsghdr *nft_put_table(struct netlink_batch *batch, uint16_t what, uint16_t flags)
{
	return nft_put_in(batch, what, flags, NFPROTO_INET, NULL);
}

void nft_put_rule(struct netlink_batch *batch, const struct nftnl_rule *rule, const char *name)
{
	struct nlmsghdr *message =
		nft_put_message(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND,
				(uint8_t)nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY), name);

	/* libnftnl does not modify the rule, although its prototype lacks const. */
	nftnl_rule_nlmsg_build_payload(message, (struct nftnl_rule *)(uintptr_t)rule);
}

/* ---- reading dumps and decoding replies */

int nft_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
	     void (*restart)(void *arg), void *arg, struct err *err)
{
	struct err refused = { 0 };
	int result = netlink_dump(nl, request, visit, restart, arg, &refused);

	/* -ENOENT means that the table or set does not exist, which we treat as empty. -EAGAIN
	 * means that the ruleset changed during every attempt, and we accept the last one
	 * (nft.h). */
	if (result == 0 || result == -EAGAIN || result == -ENOENT)
		return 0;
	return err_set(err, -result, "read nftables: %s", refused.text);
}

int nft_read_generation(struct netlink *nl, uint32_t *ret, struct err *err)
{
	char buffer[64];
	uint32_t id = 0;

	if (netlink_ask_attr(nl, nft_request(buffer, NFT_MSG_GETGEN, NFPROTO_UNSPEC),
			     sizeof(struct nfgenmsg), NFTA_GEN_ID, &id, sizeof(id), err) < 0)
		return err_wrap(err, "query nftables");
	*ret = ntohl(id);
	return 0;
}

uint8_t nft_family(const struct nlmsghdr *message)
{
	const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);

	return mnl_nlmsg_get_payload_len(message) < sizeof(*header) ? NFPROTO_UNSPEC
								    : header->nfgen_family;
}

/* This works for messages about chains, rules and sets too, because they all carry their table's
 * name under the same attribute number as NFTA_TABLE_NAME. */
bool nft_is_in(const struct nlmsghdr *message, uint8_t family)
{
	char name[16];

	attr_text(nft_attr(message, NFTA_TABLE_NAME), name, sizeof(name));
	return nft_family(message) == family && strcmp(name, NFT_TABLE) == 0;
}

bool nft_is_ours(const struct nlmsghdr *message)
{
	return nft_is_in(message, NFPROTO_INET);
}

/* A rule's user data is a list of type-length-value records, with one byte each for the type and
 * length. The comment has type 0, and is the first record. */
void nft_read_comment(const struct nlattr *userdata, char *out, size_t size)
{
	const uint8_t *data = userdata ? mnl_attr_get_payload(userdata) : NULL;
	size_t len = userdata ? mnl_attr_get_payload_len(userdata) : 0;

	out[0] = 0;
	if (len > 2 && data[0] == 0 && data[1] <= len - 2)
		snprintf(out, size, "%.*s", data[1], (const char *)data + 2);
}

const struct nlattr *nft_attr(const struct nlmsghdr *message, uint16_t type)
{
	return netlink_attr_find(message, sizeof(struct nfgenmsg), type);
}

void nft_read_name(const struct nlmsghdr *message, char *out, size_t size)
{
	attr_text(nft_attr(message, name_attr_of(message)), out, size);
}

struct bytes nft_value(const struct nlattr *nest)
{
	return attr_bytes(netlink_attr_in(nest, NFTA_DATA_VALUE));
}
