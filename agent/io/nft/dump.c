/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/nft/dump.h"

#include <errno.h>
#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "base/vec.h"
#include "io/netlink/attr.h"
#include "io/nft/batch.h"
#include "io/nft/names.h"
#include "io/ruleset/ruleset.h"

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

/* ---- items */

static void take_table(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_TABLE_FLAGS + 1];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_TABLE_FLAGS + 1);
	nft_items_add_table(items, attr_be32(at[NFTA_TABLE_FLAGS], 0));
}

static void take_object(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_OBJ_TYPE + 1];
	char name[64];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_OBJ_TYPE + 1);
	attr_text(at[NFTA_OBJ_NAME], name, sizeof(name));
	nft_items_add_object(items, name, attr_be32(at[NFTA_OBJ_TYPE], 0));
}

static void take_set(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_SET_DESC + 1], *limits[NFTA_SET_DESC_SIZE + 1];
	char name[64];
	struct nft_set_kind set = { .name = name };

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_SET_DESC + 1);
	attr_nested(at[NFTA_SET_DESC], limits, NFTA_SET_DESC_SIZE + 1);
	attr_text(at[NFTA_SET_NAME], name, sizeof(name));
	set.flags = attr_be32(at[NFTA_SET_FLAGS], 0);
	set.key_type = attr_be32(at[NFTA_SET_KEY_TYPE], 0);
	set.key_len = attr_be32(at[NFTA_SET_KEY_LEN], 0);
	if (attr_be32(at[NFTA_SET_DATA_TYPE], 0) != NFT_DATA_VERDICT)
		set.data_len = attr_be32(at[NFTA_SET_DATA_LEN], 0);
	set.size = attr_be32(limits[NFTA_SET_DESC_SIZE], 0);
	if (!(set.flags & NFT_SET_ANONYMOUS)) /* which is part of a rule */
		nft_items_add_set(items, &set);
}

static void take_chain(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_CHAIN_TYPE + 1], *hook[NFTA_HOOK_PRIORITY + 1];
	char name[64], type[16];
	struct nft_chain_kind chain = { .name = name };

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_CHAIN_TYPE + 1);
	attr_nested(at[NFTA_CHAIN_HOOK], hook, NFTA_HOOK_PRIORITY + 1);
	attr_text(at[NFTA_CHAIN_NAME], name, sizeof(name));
	attr_text(at[NFTA_CHAIN_TYPE], type, sizeof(type));
	chain.type = at[NFTA_CHAIN_HOOK] ? type : NULL;
	chain.hook = attr_be32(hook[NFTA_HOOK_HOOKNUM], 0);
	chain.priority = (int32_t)attr_be32(hook[NFTA_HOOK_PRIORITY], 0);
	nft_items_add_chain(items, &chain, attr_be32(at[NFTA_CHAIN_POLICY], 0));
}

static void take_flowtable(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_FLOWTABLE_FLAGS + 1], *hook[NFTA_FLOWTABLE_HOOK_PRIORITY + 1];
	char name[64];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_FLOWTABLE_FLAGS + 1);
	attr_nested(at[NFTA_FLOWTABLE_HOOK], hook, NFTA_FLOWTABLE_HOOK_PRIORITY + 1);
	attr_text(at[NFTA_FLOWTABLE_NAME], name, sizeof(name));
	nft_items_add_flowtable(items, name, attr_be32(hook[NFTA_FLOWTABLE_HOOK_PRIORITY], 0),
				attr_be32(at[NFTA_FLOWTABLE_FLAGS], 0));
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

static void take_rule(struct nft_items *items, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_RULE_USERDATA + 1];
	char chain[64], comment[NFT_COMMENT_MAX + 1];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_RULE_USERDATA + 1);
	attr_text(at[NFTA_RULE_CHAIN], chain, sizeof(chain));
	nft_read_comment(at[NFTA_RULE_USERDATA], comment, sizeof(comment));
	nft_items_add_rule(items, chain, comment);
}

struct reading_items {
	struct nft_items *items;
	size_t before;
	void (*take)(struct nft_items *items, const struct nlmsghdr *message);
};

static void visit_item(void *arg, const struct nlmsghdr *message)
{
	struct reading_items *reading = arg;

	if (nft_is_ours(message))
		reading->take(reading->items, message);
}

static void forget_items(void *arg)
{
	struct reading_items *reading = arg;

	reading->items->n = reading->before;
}

static struct nlmsghdr *request_ours(void *buffer, uint16_t what)
{
	struct nlmsghdr *request = nft_request(buffer, what, NFPROTO_INET);

	mnl_attr_put_strz(request, NFTA_TABLE_NAME, NFT_TABLE);
	return request;
}

int nft_read_items(struct netlink *nl, struct nft_items *items, struct err *err)
{
	static const struct {
		uint16_t what;
		void (*take)(struct nft_items *items, const struct nlmsghdr *message);
	} dumps[] = {
		{ NFT_MSG_GETTABLE, take_table }, { NFT_MSG_GETOBJ, take_object },
		{ NFT_MSG_GETSET, take_set },     { NFT_MSG_GETFLOWTABLE, take_flowtable },
		{ NFT_MSG_GETCHAIN, take_chain }, { NFT_MSG_GETRULE, take_rule },
	};
	int result = 0;

	for (size_t i = 0; i < sizeof(dumps) / sizeof(dumps[0]); i++) {
		struct reading_items reading = { items, items->n, dumps[i].take };
		char buffer[128];

		result = nft_dump(nl, request_ours(buffer, dumps[i].what), visit_item, forget_items,
				  &reading, err);
		if (result < 0 || items->n == 0)
			break;
	}
	nft_items_sort(items);
	return result;
}

/* ---- elements and counters */

struct reading_set {
	const struct nft_set_kind *set;
	nft_key_visit visit;
	void *arg;
};

static uint64_t chain_of_verdict(const struct nft_set_kind *map, const struct nlattr *attr)
{
	const struct nlattr *data[NFTA_DATA_VERDICT + 1], *verdict[NFTA_VERDICT_CHAIN + 1];
	struct nft_name name;
	char text[64];
	int32_t code;

	attr_nested(attr, data, NFTA_DATA_VERDICT + 1);
	attr_nested(data[NFTA_DATA_VERDICT], verdict, NFTA_VERDICT_CHAIN + 1);
	attr_text(verdict[NFTA_VERDICT_CHAIN], text, sizeof(text));
	code = (int32_t)attr_be32(verdict[NFTA_VERDICT_CODE], 0);
	if (code == NFT_GOTO && nft_name_parse(text, &name) && name.role == nft_role_of_map(map))
		return name.id;
	return code == NFT_RETURN ? NFT_CHAIN_OPEN : NFT_CHAIN_NONE;
}

static void take_element(const struct reading_set *reading, const struct nlattr *item)
{
	const struct nlattr *element[NFTA_SET_ELEM_FLAGS + 1], *key[NFTA_DATA_VALUE + 1];
	const struct nft_set_kind *set = reading->set;
	const struct nlattr *data[NFTA_DATA_VALUE + 1];
	uint8_t value[NFT_KEY_MAX] = { 0 };
	uint64_t chain;

	attr_nested(item, element, NFTA_SET_ELEM_FLAGS + 1);
	attr_nested(element[NFTA_SET_ELEM_KEY], key, NFTA_DATA_VALUE + 1);
	if (set->flags & NFT_SET_INTERVAL)
		value[set->key_len] = attr_be32(element[NFTA_SET_ELEM_FLAGS], 0) &
				      NFT_SET_ELEM_INTERVAL_END;
	if (set->data_len > 0) {
		attr_nested(element[NFTA_SET_ELEM_DATA], data, NFTA_DATA_VALUE + 1);
		(void)attr_copy(data[NFTA_DATA_VALUE], value + set->key_len, set->data_len);
	} else if (set->flags & NFT_SET_MAP) {
		chain = chain_of_verdict(set, element[NFTA_SET_ELEM_DATA]);
		memcpy(value + set->key_len, &chain, sizeof(chain));
	}
	reading->visit(reading->arg,
		       attr_copy(key[NFTA_DATA_VALUE], value, set->key_len) ? value : NULL);
}

static void take_elements(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[NFTA_SET_ELEM_LIST_ELEMENTS + 1], *item = NULL;

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_SET_ELEM_LIST_ELEMENTS + 1);
	if (!at[NFTA_SET_ELEM_LIST_ELEMENTS])
		return;
	while ((item = attr_next(at[NFTA_SET_ELEM_LIST_ELEMENTS], item)) != NULL)
		take_element(arg, item);
}

int nft_read_elements(struct netlink *nl, const struct nft_set_kind *set, nft_key_visit visit,
		      void *arg, struct err *err)
{
	struct reading_set reading = { set, visit, arg };
	char buffer[128];
	struct nlmsghdr *request = request_ours(buffer, NFT_MSG_GETSETELEM);

	mnl_attr_put_strz(request, NFTA_SET_ELEM_LIST_SET, set->name);
	return nft_dump(nl, request, take_elements, NULL, &reading, err);
}

struct counter {
	char name[64];
	uint64_t packets, bytes;
};

static bool read_counter(const struct nlmsghdr *message, struct counter *ret)
{
	const struct nlattr *at[NFTA_OBJ_DATA + 1], *data[NFTA_COUNTER_PACKETS + 1];

	attr_table(message, sizeof(struct nfgenmsg), at, NFTA_OBJ_DATA + 1);
	attr_nested(at[NFTA_OBJ_DATA], data, NFTA_COUNTER_PACKETS + 1);
	attr_text(at[NFTA_OBJ_NAME], ret->name, sizeof(ret->name));
	ret->packets = attr_be64(data[NFTA_COUNTER_PACKETS], 0);
	ret->bytes = attr_be64(data[NFTA_COUNTER_BYTES], 0);
	return nft_is_ours(message) && attr_be32(at[NFTA_OBJ_TYPE], 0) == NFT_OBJECT_COUNTER;
}

static void take_counter(void *arg, const struct nlmsghdr *message)
{
	struct nft_counts *counts = arg;
	struct counter counter;

	if (!read_counter(message, &counter))
		return;
	for (size_t i = 0; i < DROP_REASONS; i++)
		if (strcmp(nft_counters[i], counter.name) == 0) {
			counts->packets[i] = counter.packets;
			counts->bytes[i] = counter.bytes;
		}
}

int nft_read_counters(struct netlink *nl, bool among_many, struct nft_counts *counts,
		      struct err *err)
{
	char buffer[128];

	if (!among_many)
		return nft_dump(nl, request_ours(buffer, NFT_MSG_GETOBJ), take_counter, NULL,
				counts, err);
	for (size_t i = 0; i < DROP_REASONS; i++) {
		struct nlmsghdr *request = request_ours(buffer, NFT_MSG_GETOBJ);
		struct err refused = { 0 };
		int result;

		mnl_attr_put_strz(request, NFTA_OBJ_NAME, nft_counters[i]);
		attr_put_be32(request, NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
		result = netlink_ask(nl, request, take_counter, counts, &refused);
		if (result < 0 && result != -ENOENT)
			return err_set(err, -result, "read nftables: %s", refused.text);
	}
	return 0;
}

struct tallies {
	size_t n, cap;
	struct nft_tally *items;
};

static void take_tally(void *arg, const struct nlmsghdr *message)
{
	struct tallies *tallies = arg;
	struct counter counter;
	struct nft_name name;

	if (!read_counter(message, &counter) || !nft_name_parse(counter.name, &name) ||
	    name.role < NFT_ROLE_ALLOWED)
		return;
	tallies->items =
		vec_reserve(tallies->items, &tallies->cap, tallies->n + 1, sizeof(*tallies->items));
	tallies->items[tallies->n++] = (struct nft_tally){ name.role == NFT_ROLE_REFUSED, name.id,
							   counter.packets, counter.bytes };
}

static void forget_tallies(void *arg)
{
	((struct tallies *)arg)->n = 0;
}

int nft_read_tallies(struct netlink *nl, struct nft_tally **ret, size_t *ret_n, struct err *err)
{
	struct tallies tallies = { 0 };
	char buffer[128];
	int result = nft_dump(nl, request_ours(buffer, NFT_MSG_GETOBJ), take_tally, forget_tallies,
			      &tallies, err);

	*ret = tallies.items;
	*ret_n = tallies.n;
	return result;
}
