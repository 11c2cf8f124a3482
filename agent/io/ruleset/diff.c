/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the chains, sets and counters of one of Weft's nftables tables, and writes those that
 * differ from the desired state.
 *
 * Both the kernel's table and the desired one are represented as sorted lists of items, with one
 * item for each object and each rule. Rules are compared by their comments, which end with a hash
 * of their expressions.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "base/array.h"
#include "io/ruleset/ruleset.h"

#include <linux/netfilter.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <libnftnl/udata.h>
#include <linux/netfilter/nfnetlink.h>
#include <errno.h>

#include "base/vec.h"
#include "io/nft/nft.h"

static const struct {
	const char *word;
	uint16_t removal;
} kinds[NFT_ITEM_KINDS] = {
	[NFT_ITEM_SET] = { "set", NFT_MSG_DELSET },
	[NFT_ITEM_CHAIN] = { "chain", NFT_MSG_DELCHAIN },
	[NFT_ITEM_OBJECT] = { "object", NFT_MSG_DELOBJ },
	[NFT_ITEM_TABLE] = { "table", 0 },
};

/* ---- building and searching a list of items */

static struct ruleset_item *add_item(struct ruleset_items *items, enum ruleset_item_kind kind,
				     const char *name, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

static struct ruleset_item *add_item(struct ruleset_items *items, enum ruleset_item_kind kind,
				     const char *name, const char *format, ...)
{
	struct ruleset_item *item = VEC_PUSH(items->items, items->n, items->cap);
	va_list args;

	*item = (struct ruleset_item){ .kind = kind };
	memcpy(item->name, name, strnlen(name, sizeof(item->name) - 1));
	va_start(args, format);
	vsnprintf(item->shape, sizeof(item->shape), format, args);
	va_end(args);
	return item;
}

static void nft_items_add_table(struct ruleset_items *items, uint32_t flags)
{
	/* A locked table is persistent and owned by the agent's socket. It loses the owner flag
	 * when the agent exits, but we still treat it as locked, because we can become its owner
	 * again. */
	add_item(items, NFT_ITEM_TABLE, NFT_TABLE, "flags %u",
		 flags == TABLE_PERSISTS ? TABLE_LOCKED : flags)
		->object_type = flags;
}

void ruleset_items_add_object(struct ruleset_items *items, const char *name, uint32_t type)
{
	add_item(items, NFT_ITEM_OBJECT, name, "type %u", type)->object_type = type;
}

void ruleset_items_add_set(struct ruleset_items *items, const struct ruleset_set_kind *set)
{
	/* The kernel chooses this size as soon as a rule fills the set. */
	uint32_t size = !set->size && set->flags & NFT_SET_EVAL ? UINT16_MAX : set->size;

	add_item(items, NFT_ITEM_SET, set->name, "type %u of %u bytes, size %u, flags %u",
		 set->key_type, set->key_len + set->data_len, size, set->flags);
}

void ruleset_items_add_chain(struct ruleset_items *items, const struct ruleset_chain_kind *chain,
			     uint32_t policy)
{
	if (chain->type)
		add_item(items, NFT_ITEM_CHAIN, chain->name,
			 "type %s, hook %u, priority %d, policy %s%s%s", chain->type, chain->hook,
			 chain->priority, policy == NF_ACCEPT ? "accept" : "drop",
			 chain->device ? ", device " : "", chain->device ?: "");
	else
		add_item(items, NFT_ITEM_CHAIN, chain->name, "no hook");
}

static void nft_items_add_rule(struct ruleset_items *items, const char *chain, const char *comment)
{
	struct ruleset_item *rule = add_item(items, NFT_ITEM_CHAIN, chain, "%s", comment);

	rule->place = (uint32_t)items->n;
}

static int compare_name(const struct ruleset_item *item, enum ruleset_item_kind kind,
			const char *name)
{
	return item->kind != kind ? (int)item->kind - (int)kind : strcmp(item->name, name);
}

static int compare_items(const void *a, const void *b)
{
	const struct ruleset_item *x = a, *y = b;
	int order = compare_name(x, y->kind, y->name);

	return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

static void nft_items_sort(struct ruleset_items *items)
{
	if (items->n > 0)
		qsort(items->items, items->n, sizeof(*items->items), compare_items);
}

void ruleset_items_copy(struct ruleset_items *to, const struct ruleset_items *from)
{
	VEC_RESERVE(to->items, to->cap, from->n + 1);
	to->n = from->n;
	if (from->n > 0)
		memcpy(to->items, from->items, from->n * sizeof(*to->items));
}

void ruleset_items_done(struct ruleset_items *items)
{
	free(items->items);
	*items = (struct ruleset_items){ 0 };
}

struct ruleset_item *ruleset_items_find(const struct ruleset_items *items,
					enum ruleset_item_kind kind, const char *name)
{
	struct ruleset_item *item =
		VEC_FIND(items->items, items->n, i, compare_name(&items->items[i], kind, name));

	return item && item->place == 0 ? item : NULL;
}

/* ---- reading the kernel's table into a list of items */

static void decode_set(struct ruleset_items *items, const char *name,
		       const struct nlmsghdr *message)
{
	const struct nlattr *limits = nft_attr(message, NFTA_SET_DESC);
	struct ruleset_set_kind set = { .name = name };

	set.flags = attr_be32(nft_attr(message, NFTA_SET_FLAGS), 0);
	set.key_type = attr_be32(nft_attr(message, NFTA_SET_KEY_TYPE), 0);
	set.key_len = attr_be32(nft_attr(message, NFTA_SET_KEY_LEN), 0);
	if (attr_be32(nft_attr(message, NFTA_SET_DATA_TYPE), 0) != NFT_DATA_VERDICT)
		set.data_len = attr_be32(nft_attr(message, NFTA_SET_DATA_LEN), 0);
	set.size = attr_be32(netlink_attr_in(limits, NFTA_SET_DESC_SIZE), 0);
	if (!(set.flags & NFT_SET_ANONYMOUS)) /* an anonymous set is part of its rule */
		ruleset_items_add_set(items, &set);
}

static void decode_chain(struct ruleset_items *items, const char *name,
			 const struct nlmsghdr *message)
{
	const struct nlattr *hook = nft_attr(message, NFTA_CHAIN_HOOK);
	char type[16], device[IFNAME_LEN_MAX + 1];
	struct ruleset_chain_kind chain = { .name = name };

	attr_text(nft_attr(message, NFTA_CHAIN_TYPE), type, sizeof(type));
	attr_text(netlink_attr_in(hook, NFTA_HOOK_DEV), device, sizeof(device));
	chain.type = hook ? type : NULL;
	chain.device = *device ? device : NULL;
	chain.hook = attr_be32(netlink_attr_in(hook, NFTA_HOOK_HOOKNUM), 0);
	chain.priority = (int32_t)attr_be32(netlink_attr_in(hook, NFTA_HOOK_PRIORITY), 0);
	ruleset_items_add_chain(items, &chain, attr_be32(nft_attr(message, NFTA_CHAIN_POLICY), 0));
}

struct reading_items {
	struct ruleset_items *items;
	size_t before;
	uint8_t family;
};

static void visit_item(void *arg, const struct nlmsghdr *message)
{
	struct ruleset_items *items = ((struct reading_items *)arg)->items;
	uint16_t what = NFNL_MSG_TYPE(message->nlmsg_type);
	char name[64], comment[NFT_COMMENT_MAX + 1];

	if (!nft_is_in(message, ((struct reading_items *)arg)->family))
		return;
	nft_read_name(message, name, sizeof(name));
	if (what == NFT_MSG_NEWTABLE) {
		nft_items_add_table(items, attr_be32(nft_attr(message, NFTA_TABLE_FLAGS), 0));
	} else if (what == NFT_MSG_NEWOBJ) {
		ruleset_items_add_object(items, name,
					 attr_be32(nft_attr(message, NFTA_OBJ_TYPE), 0));
	} else if (what == NFT_MSG_NEWSET) {
		decode_set(items, name, message);
	} else if (what == NFT_MSG_NEWCHAIN) {
		decode_chain(items, name, message);
	} else if (what == NFT_MSG_NEWRULE) {
		nft_read_comment(nft_attr(message, NFTA_RULE_USERDATA), comment, sizeof(comment));
		nft_items_add_rule(items, name, comment);
	}
}

static void forget_items(void *arg)
{
	struct reading_items *reading = arg;

	reading->items->n = reading->before;
}

int ruleset_read_items(struct netlink *nl, uint8_t family, struct ruleset_items *items,
		       struct err *err)
{
	static const uint16_t dumps[] = { NFT_MSG_GETTABLE, NFT_MSG_GETOBJ, NFT_MSG_GETSET,
					  NFT_MSG_GETCHAIN, NFT_MSG_GETRULE };
	int result = 0;

	for (size_t i = 0; i < ARRAY_SIZE(dumps); i++) {
		struct reading_items reading = { items, items->n, family };
		char buffer[128];

		result = nft_dump(nl, nft_request_in(buffer, dumps[i], family, NFT_TABLE, NULL),
				  visit_item, forget_items, &reading, err);
		if (result < 0 || items->n == 0)
			break;
	}
	nft_items_sort(items);
	return result;
}

/* ---- reading counters */

/* Writes the name of the nftables object in `message` to `name`, and returns the attribute with its
 * packet and byte counts. Returns NULL if the object is not a counter in Weft's table. */
static const struct nlattr *read_counter(const struct nlmsghdr *message, char *name, size_t size)
{
	bool is_counter = attr_be32(nft_attr(message, NFTA_OBJ_TYPE), 0) == NFT_OBJECT_COUNTER;

	nft_read_name(message, name, size);
	return is_counter && nft_is_ours(message) ? nft_attr(message, NFTA_OBJ_DATA) : NULL;
}

static void decode_counter(void *arg, const struct nlmsghdr *message)
{
	struct ruleset_counts *counts = arg;
	char name[64];
	const struct nlattr *data = read_counter(message, name, sizeof(name));

	for (size_t i = 0; data && i < NFT_COUNTERS; i++)
		if (strcmp(nft_counters[i], name) == 0) {
			counts->packets[i] =
				attr_be64(netlink_attr_in(data, NFTA_COUNTER_PACKETS), 0);
			counts->bytes[i] = attr_be64(netlink_attr_in(data, NFTA_COUNTER_BYTES), 0);
		}
}

int ruleset_read_counters(struct netlink *nl, bool among_many, struct ruleset_counts *counts,
			  struct err *err)
{
	char buffer[128];

	if (!among_many)
		return nft_dump(nl, nft_request_ours(buffer, NFT_MSG_GETOBJ, NULL), decode_counter,
				NULL, counts, err);
	for (size_t i = 0; i < NFT_COUNTERS; i++) {
		struct nlmsghdr *request =
			nft_request_ours(buffer, NFT_MSG_GETOBJ, nft_counters[i]);
		struct err refused = { 0 };
		int result;

		attr_put_be32(request, NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
		result = netlink_ask(nl, request, decode_counter, counts, &refused);
		if (result < 0 && result != -ENOENT)
			return err_set(err, -result, "read nftables: %s", refused.text);
	}
	return 0;
}

struct counters {
	/* `n` must come first, because netlink_clear_list() resets it through a pointer to the
	 * struct. */
	size_t n, cap;
	struct ruleset_policy_counter *items;
};

static void add_policy_counter(void *arg, const struct nlmsghdr *message)
{
	struct counters *counters = arg;
	char text[64];
	const struct nlattr *data = read_counter(message, text, sizeof(text));
	struct ruleset_name name;

	if (!data || !ruleset_name_parse(text, &name) || name.role < NFT_ROLE_ALLOWED)
		return;
	*VEC_PUSH(counters->items, counters->n, counters->cap) = (struct ruleset_policy_counter){
		.refused = name.role == NFT_ROLE_REFUSED,
		.id = name.id,
		.packets = attr_be64(netlink_attr_in(data, NFTA_COUNTER_PACKETS), 0),
		.bytes = attr_be64(netlink_attr_in(data, NFTA_COUNTER_BYTES), 0)
	};
}

int ruleset_read_policy_counters(struct netlink *nl, struct ruleset_policy_counter **ret,
				 size_t *ret_n, struct err *err)
{
	struct counters counters = { 0 };
	char buffer[128];
	int result = nft_dump(nl, nft_request_ours(buffer, NFT_MSG_GETOBJ, NULL),
			      add_policy_counter, netlink_clear_list, &counters, err);

	*ret = counters.items;
	*ret_n = counters.n;
	return result;
}

/* ---- listing the items that the table should have */

static void want_rule(void *items, const struct nft_rule *rule)
{
	nft_items_add_rule(items, rule->chain, rule->comment);
}

static void want_chain(void *items, const struct ruleset_chain_kind *chain)
{
	ruleset_items_add_chain(items, chain, NF_ACCEPT);
}

static void want_set(void *items, const struct ruleset_set_kind *set,
		     const struct address_list *pods)
{
	(void)pods;
	ruleset_items_add_set(items, set);
}

void ruleset_items_want(struct ruleset_items *items, const struct ruleset_settings *settings)
{
	items->n = 0;
	rows_each_chain(settings, want_chain, items);
	if (items->n == 0)
		return;
	rows_each(settings, want_rule, items);
	rows_each_set(settings, want_set, items);
	nft_items_add_table(items, settings->table_flags);
	for (size_t i = 0; ruleset_family_of(settings) == NFPROTO_INET && i < NFT_COUNTERS; i++)
		ruleset_items_add_object(items, nft_counters[i], NFT_OBJECT_COUNTER);
	nft_items_sort(items);
}

unsigned ruleset_items_subjects(const struct ruleset_items *items)
{
	unsigned found = 0;

	for (size_t i = 0; i < items->n; i++)
		if (items->items[i].place == 0)
			found |= 1u << subject_of_name(items->items[i].name);
	return found;
}

void ruleset_items_remove(struct ruleset_items *items, unsigned subjects)
{
	size_t n = 0;

	for (size_t i = 0; i < items->n; i++)
		if (!(subjects & 1u << subject_of_name(items->items[i].name)))
			items->items[n++] = items->items[i];
	items->n = n;
}

/* ---- comparing two lists of items */

bool ruleset_items_equal(const struct ruleset_items *a, const struct ruleset_items *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++)
		if (compare_name(&a->items[i], b->items[i].kind, b->items[i].name) != 0 ||
		    strcmp(a->items[i].shape, b->items[i].shape) != 0)
			return false;
	return a->n == b->n;
}

bool ruleset_items_agree(const struct ruleset_items *a, const struct ruleset_items *b,
			 enum ruleset_item_kind kind, const char *name)
{
	const struct ruleset_item *x = ruleset_items_find(a, kind, name),
				  *y = ruleset_items_find(b, kind, name);

	return x && y && strcmp(x->shape, y->shape) == 0;
}

/* Returns the rule that follows `item` (a chain or rule) in the same chain, or NULL. */
static const struct ruleset_item *next_rule(const struct ruleset_items *items,
					    const struct ruleset_item *item)
{
	const struct ruleset_item *next = item + 1;

	return next < items->items + items->n && next->place != 0 &&
			       strcmp(next->name, item->name) == 0
		       ? next
		       : NULL;
}

/* Returns true if both lists have this chain, with the same definition and the same rules. */
static bool chains_agree(const struct ruleset_items *a, const struct ruleset_items *b,
			 const char *name)
{
	const struct ruleset_item *x = ruleset_items_find(a, NFT_ITEM_CHAIN, name);
	const struct ruleset_item *y = ruleset_items_find(b, NFT_ITEM_CHAIN, name);

	if (!x || !y || x->touched || y->touched)
		return false;
	while (x && y && strcmp(x->shape, y->shape) == 0) {
		x = next_rule(a, x);
		y = next_rule(b, y);
	}
	return !x && !y;
}

/* Returns the first rule that chain `name` has in `a` but not in `b`, or NULL. */
static const struct ruleset_item *only_in(const struct ruleset_items *a,
					  const struct ruleset_items *b, const char *name)
{
	const struct ruleset_item *x = ruleset_items_find(a, NFT_ITEM_CHAIN, name);

	while (x && (x = next_rule(a, x)) != NULL) {
		const struct ruleset_item *y = ruleset_items_find(b, NFT_ITEM_CHAIN, name);

		while (y && (y->place == 0 || strcmp(x->shape, y->shape) != 0))
			y = next_rule(b, y);
		if (!y)
			return x;
	}
	return NULL;
}

enum { FACT_MAX = 400 };

static void compare_rules(const struct ruleset_items *was, const struct ruleset_items *is,
			  const struct ruleset_item *chain, nft_items_report report, void *arg)
{
	const struct ruleset_item *lost = only_in(was, is, chain->name);
	const struct ruleset_item *rule = lost ? lost : only_in(is, was, chain->name);
	char fact[FACT_MAX];

	if (rule)
		snprintf(fact, sizeof(fact), "rule '%s' of chain %s %s", rule->shape, chain->name,
			 lost ? "changed or deleted" : "added");
	else
		snprintf(fact, sizeof(fact), "rules of chain %s rewritten", chain->name);
	report(arg, fact, rule && !lost ? "removed" : "restored");
}

void ruleset_items_compare(const struct ruleset_items *was, const struct ruleset_items *is,
			   const struct ruleset_items *want, nft_items_report report, void *arg)
{
	char fact[FACT_MAX];

	for (size_t i = 0; i < was->n; i++) {
		const struct ruleset_item *item = &was->items[i];
		const struct ruleset_item *now = ruleset_items_find(is, item->kind, item->name);

		if (item->place != 0 || !ruleset_items_find(want, item->kind, item->name))
			continue;
		if (!now || (strcmp(now->shape, item->shape) != 0 &&
			     !ruleset_items_agree(is, want, item->kind, item->name))) {
			snprintf(fact, sizeof(fact), "%s %s %s%s", kinds[item->kind].word,
				 item->name, now ? "changed to " : "deleted",
				 now ? now->shape : "");
			report(arg, fact, "restored");
		} else if (item->kind == NFT_ITEM_CHAIN && !chains_agree(was, is, item->name) &&
			   !chains_agree(is, want, item->name)) {
			compare_rules(was, is, item, report, arg);
		}
	}
	for (size_t i = 0; i < is->n; i++) {
		const struct ruleset_item *item = &is->items[i];

		if (item->place != 0 || ruleset_items_find(was, item->kind, item->name) ||
		    ruleset_items_find(want, item->kind, item->name))
			continue;
		snprintf(fact, sizeof(fact), "%s %s added", kinds[item->kind].word, item->name);
		report(arg, fact, "removed");
	}
}

/* ---- messages that add or remove one object */

/* With these flags a message fails if another program has created the object since our dump. */
enum { CREATE = NLM_F_CREATE | NLM_F_EXCL };

void ruleset_put_removal(struct netlink_batch *batch, uint8_t family, enum ruleset_item_kind kind,
			 const char *name, uint32_t object_type)
{
	struct nlmsghdr *message = nft_put_in(batch, kinds[kind].removal, 0, family, name);

	if (kind == NFT_ITEM_OBJECT)
		attr_put_be32(message, NFTA_OBJ_TYPE, object_type);
}

void ruleset_put_counter(struct netlink_batch *batch, const char *name, uint64_t packets,
			 uint64_t bytes)
{
	struct nlmsghdr *message = nft_put_ours(batch, NFT_MSG_NEWOBJ, CREATE, name);
	struct nlattr *data;

	attr_put_be32(message, NFTA_OBJ_TYPE, NFT_OBJECT_COUNTER);
	data = mnl_attr_nest_start(message, NFTA_OBJ_DATA);
	attr_put_be64(message, NFTA_COUNTER_BYTES, bytes);
	attr_put_be64(message, NFTA_COUNTER_PACKETS, packets);
	mnl_attr_nest_end(message, data);
}

/* Adds one field of a concatenated key to a set's user data, in the format that the nft program
 * uses for `typeof` (expr_ops.build_udata in its source). */
static void put_payload_type(struct nftnl_udata_buf *notes, uint8_t place, const uint32_t *fields,
			     uint8_t n)
{
	enum { EXPR_PAYLOAD = 7 };
	struct nftnl_udata *part = nftnl_udata_nest_start(notes, place), *data;

	nftnl_udata_put_u32(notes, NFTNL_UDATA_SET_TYPEOF_EXPR, EXPR_PAYLOAD);
	data = nftnl_udata_nest_start(notes, NFTNL_UDATA_SET_TYPEOF_DATA);
	for (uint8_t i = 0; i < n; i++)
		nftnl_udata_put_u32(notes, i, fields[i]);
	nftnl_udata_nest_end(notes, data);
	nftnl_udata_nest_end(notes, part);
}

/* Describes the key of a set of VXLAN senders, so that nft prints its type as "typeof ip saddr .
 * @th,336,32". nft has no type name for raw packet bytes, so without this it could not load a
 * ruleset that it has listed. */
static void put_senders_type(struct nftnl_udata_buf *notes, bool six)
{
	enum { EXPR_CONCAT = 13, TRANSPORT_HEADER = 3 };
	/* The nft program's protocol and field numbers for `ip saddr` and `ip6 saddr`. */
	const uint32_t saddr[2][2] = { { 12, 11 }, { 13, 8 } };
	const uint32_t raw[] = { 0, 0, TRANSPORT_HEADER, 8 * (VXLAN_INNER_IP + IP_SADDR), 32 };
	struct nftnl_udata *key = nftnl_udata_nest_start(notes, NFTNL_UDATA_SET_KEY_TYPEOF), *parts;

	nftnl_udata_put_u32(notes, NFTNL_UDATA_SET_TYPEOF_EXPR, EXPR_CONCAT);
	parts = nftnl_udata_nest_start(notes, NFTNL_UDATA_SET_TYPEOF_DATA);
	put_payload_type(notes, 0, saddr[six], 2);
	put_payload_type(notes, 1, raw, 5);
	nftnl_udata_nest_end(notes, parts);
	nftnl_udata_nest_end(notes, key);
}

void ruleset_put_set(struct netlink_batch *batch, const struct ruleset_set_kind *set)
{
	struct nlmsghdr *message = nft_put_ours(batch, NFT_MSG_NEWSET, CREATE, set->name);
	struct nftnl_udata_buf *notes = nftnl_udata_buf_alloc(NFT_USERDATA_MAXLEN);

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
	if (!notes || !nftnl_udata_put_u32(notes, NFTNL_UDATA_SET_KEYBYTEORDER, set->key_order))
		abort();
	if (set->key_type % (1 << TYPE_BITS) == TYPE_INTEGER)
		put_senders_type(notes, set->key_type >> TYPE_BITS == TYPE_IP6ADDR);
	mnl_attr_put(message, NFTA_SET_USERDATA, nftnl_udata_buf_len(notes),
		     nftnl_udata_buf_data(notes));
	nftnl_udata_buf_free(notes);
}

void ruleset_put_chain(struct netlink_batch *batch, uint8_t family, const char *table,
		       const struct ruleset_chain_kind *chain)
{
	struct nlmsghdr *message =
		nft_put_message(batch, NFT_MSG_NEWCHAIN, CREATE, family, chain->name);
	struct nlattr *hook;

	nft_put_names(message, table, chain->name);
	if (!chain->type)
		return;
	mnl_attr_put_strz(message, NFTA_CHAIN_TYPE, chain->type);
	attr_put_be32(message, NFTA_CHAIN_POLICY, NF_ACCEPT);
	hook = mnl_attr_nest_start(message, NFTA_CHAIN_HOOK);
	attr_put_be32(message, NFTA_HOOK_HOOKNUM, chain->hook);
	attr_put_be32(message, NFTA_HOOK_PRIORITY, (uint32_t)chain->priority);
	if (chain->device)
		mnl_attr_put_strz(message, NFTA_HOOK_DEV, chain->device);
	mnl_attr_nest_end(message, hook);
}

/* ---- writing the difference */

struct change {
	struct netlink_batch *batch;
	const struct ruleset_items *have, *want;
	/* A set or counter is being recreated. The kernel cannot delete it while a rule uses it,
	 * and we do not track which rules do, so all rules must be rewritten. */
	bool all_rules;
	uint8_t family;
	/* The chain of the previous rule, and whether its rules stay. A chain may be long. */
	char last_chain[NFT_ITEM_NAME_SIZE];
	bool last_stays;
};

static bool stays(const struct change *change, enum ruleset_item_kind kind, const char *name)
{
	return ruleset_items_agree(change->have, change->want, kind, name);
}

static bool rules_stay(const struct change *change, const char *chain)
{
	return !change->all_rules && chains_agree(change->have, change->want, chain);
}

/* Rules are removed first, because the kernel cannot delete an object that a rule uses. */
static void put_removals(struct change *change)
{
	const struct ruleset_item *items = change->have->items;
	size_t n = change->have->n;

	for (size_t i = 0; i < n; i++)
		if (items[i].kind != NFT_ITEM_CHAIN &&
		    !stays(change, items[i].kind, items[i].name) &&
		    ruleset_items_find(change->want, items[i].kind, items[i].name))
			change->all_rules = true;
	for (size_t i = 0; i < n; i++)
		if (items[i].kind == NFT_ITEM_CHAIN && items[i].place == 0 &&
		    !rules_stay(change, items[i].name))
			nft_put_in(change->batch, NFT_MSG_DELRULE, 0, change->family,
				   items[i].name);
	for (size_t i = 0; i < n; i++)
		if (items[i].place == 0 && items[i].kind != NFT_ITEM_TABLE &&
		    !stays(change, items[i].kind, items[i].name))
			ruleset_put_removal(change->batch, change->family, items[i].kind,
					    items[i].name, items[i].object_type);
}

/* Returns NULL unless the object must be created. Otherwise returns a copy of its name that lives
 * as long as the batch, whose error texts refer to it. */
static const char *due_name(const struct change *change, enum ruleset_item_kind kind,
			    const char *name)
{
	const struct ruleset_item *item = ruleset_items_find(change->want, kind, name);

	return item && !stays(change, kind, name) ? item->name : NULL;
}

static void put_set_if_due(void *arg, const struct ruleset_set_kind *set,
			   const struct address_list *pods)
{
	const struct change *change = arg;
	struct ruleset_set_kind copy = *set;

	(void)pods;
	if ((copy.name = due_name(change, NFT_ITEM_SET, set->name)))
		ruleset_put_set(change->batch, &copy);
}

static void put_chain_if_due(void *arg, const struct ruleset_chain_kind *chain)
{
	const struct change *change = arg;
	struct ruleset_chain_kind copy = *chain;

	if ((copy.name = due_name(change, NFT_ITEM_CHAIN, chain->name)))
		ruleset_put_chain(change->batch, change->family, NFT_TABLE, &copy);
}

static void put_rule_if_due(void *arg, const struct nft_rule *rule)
{
	struct change *change = arg;

	if (strcmp(change->last_chain, rule->chain) != 0) {
		snprintf(change->last_chain, sizeof(change->last_chain), "%s", rule->chain);
		change->last_stays = rules_stay(change, rule->chain);
	}
	if (!change->last_stays)
		nft_put_rule(change->batch, rule->body, "a rule");
}

void ruleset_items_put(struct netlink_batch *batch, const struct ruleset_items *have,
		       const struct ruleset_items *want, const struct ruleset_settings *settings,
		       const struct ruleset_counts *counts)
{
	struct change change = { batch, have, want, .family = ruleset_family_of(settings) };

	put_removals(&change);
	if (due_name(&change, NFT_ITEM_TABLE, NFT_TABLE))
		attr_put_be32(nft_put_in(batch, NFT_MSG_NEWTABLE, CREATE, change.family, NULL),
			      NFTA_TABLE_FLAGS, settings->table_flags);
	for (size_t i = 0; i < NFT_COUNTERS; i++)
		if (due_name(&change, NFT_ITEM_OBJECT, nft_counters[i]))
			ruleset_put_counter(batch, nft_counters[i], counts->packets[i],
					    counts->bytes[i]);
	rows_each_set(settings, put_set_if_due, &change);
	rows_each_chain(settings, put_chain_if_due, &change);
	rows_each(settings, put_rule_if_due, &change);
}
