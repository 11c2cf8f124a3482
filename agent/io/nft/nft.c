/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <linux/netfilter.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "io/netlink/netlink.h"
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

	*batch = (struct netlink_batch){ .nl = nl };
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

void nft_put_table(struct netlink_batch *batch, uint16_t what, uint16_t flags)
{
	mnl_attr_put_strz(nft_put_message(batch, what, flags, NFPROTO_INET, "the table"),
			  NFTA_TABLE_NAME, NFT_TABLE);
}

void nft_put_rule(struct netlink_batch *batch, const struct nftnl_rule *rule, const char *name)
{
	struct nlmsghdr *message =
		nft_put_message(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND,
				(uint8_t)nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY), name);

	/* libnftnl only reads it here, whatever its prototype says. */
	nftnl_rule_nlmsg_build_payload(message, (struct nftnl_rule *)(uintptr_t)rule);
}

/* ---- reading */

int nft_dump(struct netlink *nl, struct nlmsghdr *request, netlink_visit visit,
	     void (*restart)(void *arg), void *arg, struct err *err)
{
	struct err refused = { 0 };
	int result = netlink_dump(nl, request, visit, restart, arg, &refused);

	/* -ENOENT: the table or set does not exist */
	if (result == 0 || result == -EAGAIN || result == -ENOENT)
		return 0;
	return err_set(err, -result, "read nftables: %s", refused.text);
}

static void take_generation(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_GEN_ID + 1];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_GEN_ID + 1);
	*(uint32_t *)arg = attr_be32(at[NFTA_GEN_ID], 0);
}

int nft_read_generation(struct netlink *nl, uint32_t *ret, struct err *err)
{
	char buffer[64];
	int result = netlink_ask(nl, nft_request(buffer, NFT_MSG_GETGEN, NFPROTO_UNSPEC),
				 take_generation, ret, err);

	return result < 0 ? err_wrap(err, "ask nftables") : 0;
}

uint8_t nft_family(const struct nlmsghdr *message)
{
	const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);

	return mnl_nlmsg_get_payload_len(message) < sizeof(*header) ? NFPROTO_UNSPEC
								    : header->nfgen_family;
}

/* The table's name is the first attribute of each kind of object. */
bool nft_is_ours(const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_TABLE_NAME + 1];
	char name[16];

	if (nft_family(message) != NFPROTO_INET)
		return false;
	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_TABLE_NAME + 1);
	attr_text(at[NFTA_TABLE_NAME], name, sizeof(name));
	return strcmp(name, NFT_TABLE) == 0;
}

/* Records of type, length and value; the comment has type 0 and comes first. */
void nft_read_comment(const struct nlattr *userdata, char *out, size_t size)
{
	const uint8_t *data = userdata ? mnl_attr_get_payload(userdata) : NULL;
	size_t len = userdata ? mnl_attr_get_payload_len(userdata) : 0;

	out[0] = 0;
	if (len > 2 && data[0] == 0 && data[1] <= len - 2)
		snprintf(out, size, "%.*s", data[1], (const char *)data + 2);
}

struct nlmsghdr *nft_request_ours(void *buffer, uint16_t what)
{
	struct nlmsghdr *request = nft_request(buffer, what, NFPROTO_INET);

	mnl_attr_put_strz(request, NFTA_TABLE_NAME, NFT_TABLE);
	return request;
}
