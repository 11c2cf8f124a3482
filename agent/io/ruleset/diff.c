/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/diff.h"

#include <linux/netfilter.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/vec.h"
#include "io/netlink/attr.h"
#include "io/nft/batch.h"

static const struct {
	const char *word;
	uint16_t removal, name_attr; /* the table's name is attribute 1 of each */
} kinds[NFT_ITEM_KINDS] = {
	[NFT_ITEM_SET] = { "set", NFT_MSG_DELSET, NFTA_SET_NAME },
	[NFT_ITEM_CHAIN] = { "chain", NFT_MSG_DELCHAIN, NFTA_CHAIN_NAME },
	[NFT_ITEM_FLOWTABLE] = { "flowtable", NFT_MSG_DELFLOWTABLE, NFTA_FLOWTABLE_NAME },
	[NFT_ITEM_OBJECT] = { "object", NFT_MSG_DELOBJ, NFTA_OBJ_NAME },
	[NFT_ITEM_TABLE] = { "table", 0, 0 },
};

/* ---- the list */

static struct nft_item *add_item(struct nft_items *items, enum nft_item_kind kind, const char *name,
				 const char *format, ...) __attribute__((format(printf, 4, 5)));

static struct nft_item *add_item(struct nft_items *items, enum nft_item_kind kind, const char *name,
				 const char *format, ...)
{
	struct nft_item *item;
	va_list args;

	items->items = vec_reserve(items->items, &items->cap, items->n + 1, sizeof(*item));
	item = &items->items[items->n++];
	*item = (struct nft_item){ .kind = kind };
	memcpy(item->name, name, strnlen(name, sizeof(item->name) - 1));
	va_start(args, format);
	vsnprintf(item->shape, sizeof(item->shape), format, args);
	va_end(args);
	return item;
}

void nft_items_add_table(struct nft_items *items, uint32_t flags)
{
	add_item(items, NFT_ITEM_TABLE, NFT_TABLE, "flags %u", flags);
}

void nft_items_add_object(struct nft_items *items, const char *name, uint32_t type)
{
	add_item(items, NFT_ITEM_OBJECT, name, "type %u", type)->object_type = type;
}

void nft_items_add_set(struct nft_items *items, const struct nft_set_kind *set)
{
	add_item(items, NFT_ITEM_SET, set->name, "type %u of %u bytes, size %u, flags %u",
		 set->key_type, set->key_len + set->data_len, set->size, set->flags);
}

void nft_items_add_chain(struct nft_items *items, const struct nft_chain_kind *chain,
			 uint32_t policy)
{
	if (chain->type)
		add_item(items, NFT_ITEM_CHAIN, chain->name,
			 "type %s, hook %u, priority %d, policy %s", chain->type, chain->hook,
			 chain->priority, policy == NF_ACCEPT ? "accept" : "drop");
	else
		add_item(items, NFT_ITEM_CHAIN, chain->name, "no hook");
}

void nft_items_add_rule(struct nft_items *items, const char *chain, const char *comment)
{
	struct nft_item *rule = add_item(items, NFT_ITEM_CHAIN, chain, "%s", comment);

	rule->place = (uint32_t)items->n;
}

void nft_items_add_flowtable(struct nft_items *items, const char *name, uint32_t priority,
			     uint32_t flags)
{
	add_item(items, NFT_ITEM_FLOWTABLE, name, "priority %d, flags %u", (int32_t)priority,
		 flags);
}

static int compare_name(const struct nft_item *item, enum nft_item_kind kind, const char *name)
{
	return item->kind != kind ? (int)item->kind - (int)kind : strcmp(item->name, name);
}

static int compare_items(const void *a, const void *b)
{
	const struct nft_item *x = a, *y = b;
	int order = compare_name(x, y->kind, y->name);

	return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

void nft_items_sort(struct nft_items *items)
{
	if (items->n > 0)
		qsort(items->items, items->n, sizeof(*items->items), compare_items);
}

void nft_items_copy(struct nft_items *to, const struct nft_items *from)
{
	to->items = vec_reserve(to->items, &to->cap, from->n + 1, sizeof(*to->items));
	to->n = from->n;
	if (from->n > 0)
		memcpy(to->items, from->items, from->n * sizeof(*to->items));
}

void nft_items_done(struct nft_items *items)
{
	free(items->items);
	*items = (struct nft_items){ 0 };
}

struct nft_item *nft_items_find(const struct nft_items *items, enum nft_item_kind kind,
				const char *name)
{
	size_t at = VEC_LOWER_BOUND(items->n, i, compare_name(&items->items[i], kind, name) < 0);

	if (at == items->n || compare_name(&items->items[at], kind, name) != 0 ||
	    items->items[at].place != 0)
		return NULL;
	return &items->items[at];
}

/* ---- the want */

struct wanting {
	struct nft_items *items;
	struct nft_items chains; /* sorted */
};

static void want_rule(void *arg, const char *chain, const char *comment,
		      const struct nftnl_rule *rule)
{
	struct wanting *wanting = arg;

	(void)rule;
	if (nft_items_find(&wanting->chains, NFT_ITEM_CHAIN, chain))
		nft_items_add_rule(wanting->items, chain, comment);
}

void nft_items_want(struct nft_items *items, const struct nft_settings *settings)
{
	struct wanting wanting = { .items = items };

	for (const struct nft_chain_kind *chain = nft_chains; chain->name; chain++)
		if (!chain->wanted || chain->wanted(settings))
			nft_items_add_chain(&wanting.chains, chain, NF_ACCEPT);
	nft_items_sort(&wanting.chains);
	nft_items_copy(items, &wanting.chains);
	nft_rules_each(settings, want_rule, &wanting);
	nft_items_done(&wanting.chains);
	nft_items_add_table(items, 0);
	for (size_t i = 0; i < DROP_REASONS; i++)
		nft_items_add_object(items, nft_counters[i], NFT_OBJECT_COUNTER);
	for (const struct nft_set_kind *set = nft_sets; set < nft_sets + NFT_SETS; set++)
		if (!set->wanted || set->wanted(settings))
			nft_items_add_set(items, set);
	if (nft_has_flowtable(settings))
		nft_items_add_flowtable(items, NFT_FLOWTABLE, 0, NFT_FLOWTABLE_COUNTER);
	nft_items_sort(items);
}

/* ---- comparing */

bool nft_items_agree(const struct nft_items *a, const struct nft_items *b, enum nft_item_kind kind,
		     const char *name)
{
	const struct nft_item *x = nft_items_find(a, kind, name),
			      *y = nft_items_find(b, kind, name);

	return x && y && strcmp(x->shape, y->shape) == 0;
}

/* The rule after a chain or rule, or NULL. */
static const struct nft_item *next_rule(const struct nft_items *items, const struct nft_item *item)
{
	const struct nft_item *next = item + 1;

	return next < items->items + items->n && next->place != 0 &&
			       strcmp(next->name, item->name) == 0
		       ? next
		       : NULL;
}

/* Have both lists this chain, with one shape and the same rules? */
static bool chains_agree(const struct nft_items *a, const struct nft_items *b, const char *name)
{
	const struct nft_item *x = nft_items_find(a, NFT_ITEM_CHAIN, name);
	const struct nft_item *y = nft_items_find(b, NFT_ITEM_CHAIN, name);

	if (!x || !y || x->touched || y->touched)
		return false;
	while (x && y && strcmp(x->shape, y->shape) == 0) {
		x = next_rule(a, x);
		y = next_rule(b, y);
	}
	return !x && !y;
}

/* The first rule of a chain in `a` that the same chain in `b` lacks. */
static const struct nft_item *only_in(const struct nft_items *a, const struct nft_items *b,
				      const char *name)
{
	const struct nft_item *x = nft_items_find(a, NFT_ITEM_CHAIN, name);

	while (x && (x = next_rule(a, x)) != NULL) {
		const struct nft_item *y = nft_items_find(b, NFT_ITEM_CHAIN, name);

		while (y && (y->place == 0 || strcmp(x->shape, y->shape) != 0))
			y = next_rule(b, y);
		if (!y)
			return x;
	}
	return NULL;
}

enum { FACT_MAX = 400 };

static void compare_rules(const struct nft_items *was, const struct nft_items *is,
			  const struct nft_item *chain, nft_items_report report, void *arg)
{
	const struct nft_item *lost = only_in(was, is, chain->name);
	const struct nft_item *rule = lost ? lost : only_in(is, was, chain->name);
	char fact[FACT_MAX];

	if (rule)
		snprintf(fact, sizeof(fact), "rule '%s' of chain %s %s", rule->shape, chain->name,
			 lost ? "changed or deleted" : "added");
	else
		snprintf(fact, sizeof(fact), "rules of chain %s rewritten", chain->name);
	report(arg, fact, rule && !lost ? "removed" : "restored");
}

void nft_items_compare(const struct nft_items *was, const struct nft_items *is,
		       const struct nft_items *want, nft_items_report report, void *arg)
{
	char fact[FACT_MAX];

	for (size_t i = 0; i < was->n; i++) {
		const struct nft_item *item = &was->items[i];
		const struct nft_item *now = nft_items_find(is, item->kind, item->name);

		if (item->place != 0 || !nft_items_find(want, item->kind, item->name))
			continue;
		if (!now || (strcmp(now->shape, item->shape) != 0 &&
			     !nft_items_agree(is, want, item->kind, item->name))) {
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
		const struct nft_item *item = &is->items[i];

		if (item->place != 0 || nft_items_find(was, item->kind, item->name) ||
		    nft_items_find(want, item->kind, item->name))
			continue;
		snprintf(fact, sizeof(fact), "%s %s added", kinds[item->kind].word, item->name);
		report(arg, fact, "removed");
	}
}

/* ---- changing */

struct change {
	struct netlink_batch *batch;
	const struct nft_items *have, *want;
	bool all_rules; /* an object that rules may name is made anew */
};

static bool stays(const struct change *change, enum nft_item_kind kind, const char *name)
{
	return nft_items_agree(change->have, change->want, kind, name);
}

static bool rules_stay(const struct change *change, const char *chain)
{
	return !change->all_rules && chains_agree(change->have, change->want, chain);
}

/* Rules go first, because they hold what they name. */
static void put_removals(struct change *change)
{
	const struct nft_item *items = change->have->items;
	size_t n = change->have->n;

	for (size_t i = 0; i < n; i++)
		if (items[i].kind != NFT_ITEM_CHAIN &&
		    !stays(change, items[i].kind, items[i].name) &&
		    nft_items_find(change->want, items[i].kind, items[i].name))
			change->all_rules = true;
	for (size_t i = 0; i < n; i++)
		if (items[i].kind == NFT_ITEM_CHAIN && items[i].place == 0 &&
		    !rules_stay(change, items[i].name))
			nft_put_removal(change->batch, NFT_MSG_DELRULE, NFTA_RULE_CHAIN,
					items[i].name);
	for (size_t i = 0; i < n; i++) {
		enum nft_item_kind kind = items[i].kind;
		struct nlmsghdr *message;

		if (items[i].place != 0 || kind == NFT_ITEM_TABLE ||
		    stays(change, kind, items[i].name))
			continue;
		message = nft_put_removal(change->batch, kinds[kind].removal, kinds[kind].name_attr,
					  items[i].name);
		if (kind == NFT_ITEM_OBJECT)
			attr_put_be32(message, NFTA_OBJ_TYPE, items[i].object_type);
	}
}

static bool is_due(const struct change *change, enum nft_item_kind kind, const char *name)
{
	return nft_items_find(change->want, kind, name) && !stays(change, kind, name);
}

static void put_rule_if_due(void *arg, const char *chain, const char *comment,
			    const struct nftnl_rule *rule)
{
	const struct change *change = arg;

	(void)comment;
	if (nft_items_find(change->want, NFT_ITEM_CHAIN, chain) && !rules_stay(change, chain))
		nft_put_rule(change->batch, rule, "a rule");
}

void nft_items_put(struct netlink_batch *batch, const struct nft_items *have,
		   const struct nft_items *want, const struct nft_settings *settings,
		   const struct nft_counts *counts)
{
	struct change change = { .batch = batch, .have = have, .want = want };

	put_removals(&change);
	if (is_due(&change, NFT_ITEM_TABLE, NFT_TABLE))
		nft_put_table(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE | NLM_F_EXCL);
	for (size_t i = 0; i < DROP_REASONS; i++)
		if (is_due(&change, NFT_ITEM_OBJECT, nft_counters[i]))
			nft_put_counter(batch, nft_counters[i], counts->packets[i],
					counts->bytes[i]);
	for (enum nft_set set = 0; set < NFT_SETS; set++)
		if (is_due(&change, NFT_ITEM_SET, nft_sets[set].name))
			nft_put_set(batch, &nft_sets[set]);
	if (is_due(&change, NFT_ITEM_FLOWTABLE, NFT_FLOWTABLE))
		nft_put_flowtable(batch);
	for (const struct nft_chain_kind *chain = nft_chains; chain->name; chain++)
		if (is_due(&change, NFT_ITEM_CHAIN, chain->name))
			nft_put_chain(batch, chain);
	nft_rules_each(settings, put_rule_if_due, &change);
}
