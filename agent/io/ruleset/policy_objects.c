/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages the nftables objects that implement network policies: chains, sets and counters. Objects
 * are reference counted. A pod uses chains, and a chain uses sets, counters and other chains. An
 * object stays in the kernel for as long as it has a user.
 *
 * To review an object is to compare its contents with the compiled policy.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/private.h"

#include <assert.h>
#include <linux/netfilter.h>
#include <stdlib.h>
#include <string.h>

#include "base/siphash.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/nft/nft.h"
#include "io/ruleset/ruleset.h"

/* The kinds of object. ELEMENTS is a set of pod addresses, which is updated element by element. A
 * chain or a set of address ranges (RANGES) is rewritten as a whole if the hash of its contents
 * differs from the desired one. */
enum form { CHAIN, ELEMENTS, RANGES, COUNTER };

struct nft_object {
	struct ruleset_name name;
	char text[NFT_NAME_SIZE];
	uint32_t users;
	bool present, due;
	bool seen;    /* the current dump has found the object */
	bool review;  /* the contents must be compared with the compiled policy */
	bool damaged; /* another program has changed the object's rules or ranges */
	bool rewrite; /* the current transaction replaces the object's rules or ranges */
	uint64_t digest, wanted_digest;
	struct policy_object_list uses; /* the objects that this chain refers to */
	struct ruleset_set_kind set;
	struct elements elements;
};

static enum form form_of(enum ruleset_role role)
{
	if (role < NFT_ROLE_IP_BLOCKS)
		return role < NFT_ROLE_SELECTED_PODS ? CHAIN : ELEMENTS;
	return role < NFT_ROLE_ALLOWED ? RANGES : COUNTER;
}

static const struct {
	const char *word;
	enum ruleset_item_kind kind;
} forms[] = {
	[CHAIN] = { "chain", NFT_ITEM_CHAIN },
	[ELEMENTS] = { "set", NFT_ITEM_SET },
	[RANGES] = { "set", NFT_ITEM_SET },
	[COUNTER] = { "counter", NFT_ITEM_OBJECT },
};

/* ---- finding, creating and reference counting objects */

static size_t position_of(const struct policy_objects *objects, struct ruleset_name name)
{
	return VEC_LOWER_BOUND(objects->all.n, i,
			       ruleset_name_less(objects->all.items[i]->name, name));
}

static struct nft_object *find_object(const struct policy_objects *objects,
				      struct ruleset_name name)
{
	size_t at = position_of(objects, name);

	return at < objects->all.n && !ruleset_name_less(name, objects->all.items[at]->name)
		       ? objects->all.items[at]
		       : NULL;
}

static void make_due(struct policy_objects *objects, struct nft_object *object, bool review)
{
	if (!object->due)
		*VEC_PUSH(objects->due.items, objects->due.n, objects->due.cap) = object;
	object->due = true;
	if (review)
		object->review = true;
}

static struct nft_object *get_object(struct policy_objects *objects, struct ruleset_name name)
{
	struct policy_object_list *all = &objects->all;
	struct nft_object *object = find_object(objects, name);
	size_t at = position_of(objects, name);

	if (object)
		return object;
	object = xcalloc(1, sizeof(*object));
	object->name = name;
	object->set = ruleset_set_of_role(name.role);
	object->set.name = ruleset_name_text(object->text, name);
	if (form_of(name.role) == ELEMENTS)
		elements_init(&object->elements, &object->set);
	*VEC_INSERT(all->items, all->n, all->cap, at) = object;
	return object;
}

static void free_object(struct nft_object *object)
{
	elements_done(&object->elements);
	free(object->uses.items);
	free(object);
}

static void use_object(struct policy_objects *objects, struct nft_object *object)
{
	if (object->users++ == 0)
		make_due(objects, object, !object->present);
}

static void release_object(struct policy_objects *objects, struct nft_object *object)
{
	assert(object->users > 0);
	if (--object->users == 0)
		make_due(objects, object, !object->present);
}

static void drop_uses(struct policy_objects *objects, struct policy_object_list *uses)
{
	for (size_t i = 0; i < uses->n; i++)
		release_object(objects, uses->items[i]);
	free(uses->items);
	*uses = (struct policy_object_list){ 0 };
}

/* Records the objects that a rule uses. The rule's comment lists their names (private.h). */
static void add_uses(struct policy_objects *objects, struct nft_object *chain, const char *comment)
{
	char copy[NFT_COMMENT_MAX + 1], *rest = copy;
	struct ruleset_name name;

	snprintf(copy, sizeof(copy), "%s", comment);
	while (rest)
		if (ruleset_name_parse(strsep(&rest, " "), &name) &&
		    ruleset_role_rank(name.role) > ruleset_role_rank(chain->name.role)) {
			struct nft_object *used = get_object(objects, name);

			*VEC_PUSH(chain->uses.items, chain->uses.n, chain->uses.cap) = used;
			use_object(objects, used);
		}
}

static uint64_t mix_digest(uint64_t digest, const void *data, size_t len)
{
	uint8_t key[16] = { 0 };

	memcpy(key, &digest, sizeof(digest));
	return siphash24(key, data, len);
}

void policy_objects_init(struct policy_objects *objects, const struct ruleset_settings *settings)
{
	*objects = (struct policy_objects){ .settings = settings };
	ruleset_keys_init(&objects->unknown, sizeof(uint32_t));
}

void policy_objects_done(struct policy_objects *objects)
{
	for (size_t i = 0; i < objects->all.n; i++)
		free_object(objects->all.items[i]);
	free(objects->all.items);
	free(objects->due.items);
	ruleset_keys_done(&objects->unknown);
}

void policy_objects_use(struct policy_objects *objects, struct ruleset_name name)
{
	use_object(objects, get_object(objects, name));
}

void policy_objects_release(struct policy_objects *objects, struct ruleset_name name)
{
	release_object(objects, get_object(objects, name));
}

bool policy_objects_intact(const struct policy_objects *objects, struct ruleset_name chain)
{
	const struct nft_object *object = find_object(objects, chain);

	for (size_t i = 0; object && i < object->uses.n; i++)
		if (ruleset_role_rank(object->uses.items[i]->name.role) == 1 &&
		    !policy_objects_intact(objects, object->uses.items[i]->name))
			return false;
	return object && object->present && !object->damaged;
}

void policy_objects_review(struct policy_objects *objects)
{
	for (size_t i = 0; i < objects->all.n; i++)
		make_due(objects, objects->all.items[i], true);
}

void policy_objects_note_touched(struct policy_objects *objects, const char *chain)
{
	struct ruleset_name name;
	struct nft_object *object = ruleset_name_parse(chain, &name) ? find_object(objects, name)
								     : NULL;

	if (object)
		object->damaged = true;
}

static void note_absent(struct nft_object *object)
{
	object->present = false;
	if (form_of(object->name.role) == ELEMENTS)
		elements_note_empty(&object->elements, false);
}

void policy_objects_note_empty(struct policy_objects *objects)
{
	for (size_t i = 0; i < objects->all.n; i++)
		note_absent(objects->all.items[i]);
}

/* ---- keeping the pod addresses in policy sets up to date */

static size_t address_len(const struct nft_object *set)
{
	return set->set.key_len < 16 ? 4 : 16;
}

/* Builds an element's key. Returns false if the set is for IPv6 and pods have no IPv6. */
static bool make_key(const struct policy_objects *objects, const struct nft_object *set,
		     struct filter_element element, uint8_t key[static NFT_KEY_MAX])
{
	struct ip ip = address_len(set) == 4 ? ip_from4(element.ip)
					     : ruleset_ip6_of(objects->settings, element.ip);

	memset(key, 0, NFT_KEY_MAX);
	memcpy(key, ip.b, ip.len);
	key[ip.len] = (uint8_t)(element.port >> 8);
	key[ip.len + 1] = (uint8_t)element.port;
	return ip.len > 0;
}

/* Returns true if an address must stay in its sets although the compiled policy omits it. Until we
 * receive the list of pods in its block, as after a restart, the pod may well still exist, and
 * removing it could cut its connections. The block is recorded, so that the sets can be reviewed
 * when the list arrives. */
static bool must_stay(struct policy_objects *objects, uint32_t ip)
{
	uint32_t block = ip & prefix_mask(BLOCK_LEN);

	if (objects->filter.knows(objects->filter.state, ip))
		return false;
	ruleset_keys_set(&objects->unknown, &block, NFT_KEY_WANTED);
	return true;
}

static void follow_element(struct policy_objects *objects, struct nft_object *set,
			   struct filter_element element)
{
	const struct filter *filter = &objects->filter;
	bool wanted = filter->has(filter->state, set->name.id, element);
	uint8_t key[NFT_KEY_MAX];

	if (!make_key(objects, set, element, key) || (!wanted && must_stay(objects, element.ip)) ||
	    !elements_want(&set->elements, key, wanted))
		return;
	ruleset_doubts_add(&objects->changed, element.ip);
	make_due(objects, set, false);
}

void policy_objects_follow(struct policy_objects *objects, const struct filter_change *change)
{
	struct filter_set wanted;

	if (!objects->filter.set(objects->filter.state, change->id, &wanted) ||
	    wanted.type == FILTER_RANGES)
		return;
	for (unsigned six = 0; six < 2; six++) {
		struct ruleset_name name = { rules_policy_role(wanted.type) + six, change->id };
		struct nft_object *set = find_object(objects, name);

		if (set && change->what == FILTER_SET)
			make_due(objects, set, true);
		else if (set)
			follow_element(objects, set, change->element);
	}
}

static uint8_t forget_if_known(void *arg, const uint8_t *key, uint8_t state)
{
	const struct filter *filter = arg;
	uint32_t block;

	memcpy(&block, key, sizeof(block));
	return filter->knows(filter->state, block) ? 0 : state;
}

bool policy_objects_learnt(struct policy_objects *objects)
{
	size_t before = objects->unknown.n;

	ruleset_keys_map(&objects->unknown, forget_if_known, &objects->filter);
	return objects->unknown.n < before;
}

struct reviewing {
	struct policy_objects *objects;
	const struct nft_object *set;
	/* If not 0, review only this address, and allow its removal even if we do not know the pods
	 * in its block yet. */
	uint32_t only;
};

static uint8_t review_key(void *arg, const uint8_t *key, uint8_t state)
{
	const struct reviewing *r = arg;
	const struct filter *filter = &r->objects->filter;
	size_t len = address_len(r->set);
	struct filter_element element = { 0 };
	uint8_t now[NFT_KEY_MAX];
	bool key_is_current;

	memcpy(&element.ip, key + len - 4, 4);
	element.ip = ntohl(element.ip);
	if (len < r->set->set.key_len)
		element.port = (uint16_t)(key[len] << 8 | key[len + 1]);
	if (!(state & NFT_KEY_WANTED) || (r->only && element.ip != r->only))
		return state;
	key_is_current = make_key(r->objects, r->set, element, now) &&
			 memcmp(now, key, r->set->set.key_len) == 0;
	if (key_is_current && filter->has(filter->state, r->set->name.id, element))
		return state;
	if (key_is_current && !r->only && must_stay(r->objects, element.ip))
		return state;
	ruleset_doubts_add(&r->objects->changed, element.ip);
	return state & (uint8_t)~NFT_KEY_WANTED;
}

void policy_objects_forget(struct policy_objects *objects, uint32_t ip)
{
	for (size_t i = 0; i < objects->all.n; i++) {
		struct nft_object *set = objects->all.items[i];

		if (form_of(set->name.role) != ELEMENTS)
			continue;
		ruleset_keys_map(&set->elements.keys, review_key,
				 &(struct reviewing){ .objects = objects, .set = set, .only = ip });
		elements_review(&set->elements);
		make_due(objects, set, false);
	}
}

static void review_elements(struct policy_objects *objects, struct nft_object *set)
{
	const struct filter *filter = &objects->filter;
	struct filter_element element;
	uint8_t key[NFT_KEY_MAX];

	elements_review(&set->elements);
	ruleset_keys_map(&set->elements.keys, review_key,
			 &(struct reviewing){ .objects = objects, .set = set, .only = 0 });
	for (size_t cursor = 0;
	     filter->next_element(filter->state, set->name.id, &cursor, &element);)
		if (make_key(objects, set, element, key) &&
		    elements_want(&set->elements, key, true))
			ruleset_doubts_add(&objects->changed, element.ip);
}

static bool find_set(const struct policy_objects *objects, const struct nft_object *set,
		     struct filter_set *ret)
{
	return objects->filter.state &&
	       objects->filter.set(objects->filter.state, set->name.id, ret);
}

/* ---- reading policy objects from the kernel */

static void report_object(const struct ruleset_reading *reading, const struct nft_object *object,
			  const char *change)
{
	char fact[NFT_NAME_SIZE + 32];

	snprintf(fact, sizeof(fact), "%s %s %s", forms[form_of(object->name.role)].word,
		 object->text, change);
	reading->report(reading->arg, fact, object->users > 0 ? "restored" : "removed");
}

static bool has_our_shape(const struct nft_object *object, const struct ruleset_item *item)
{
	struct ruleset_items ours = { 0 };
	bool same;

	if (item->kind == NFT_ITEM_CHAIN)
		ruleset_items_add_chain(&ours, &(struct ruleset_chain_kind){ .name = object->text },
					0);
	else if (item->kind == NFT_ITEM_SET)
		ruleset_items_add_set(&ours, &object->set);
	else
		ruleset_items_add_object(&ours, object->text, NFT_OBJECT_COUNTER);
	same = strcmp(ours.items[0].shape, item->shape) == 0;
	ruleset_items_done(&ours);
	return same;
}

/* Records an object that was found in the kernel, and reports any change by another program.
 * items[0] is the object, followed by its rules if it is a chain. Returns 1 if the table must be
 * recreated. */
static int read_object(struct policy_objects *objects, struct nft_object *object, size_t n,
		       const struct ruleset_item *items, const struct ruleset_reading *reading,
		       struct err *err)
{
	enum form form = form_of(object->name.role);
	int result = !has_our_shape(object, items);
	uint64_t digest = 0;

	for (size_t i = 1; i < n; i++) {
		digest = mix_digest(digest, items[i].shape, strlen(items[i].shape));
		if (reading->first)
			add_uses(objects, object, items[i].shape);
	}
	object->set.extra = reading->first ? NFT_EXTRA_ADOPTED : NFT_EXTRA_REMOVED;
	if (form == ELEMENTS && result == 0)
		result = elements_read(&object->elements, reading->nl, reading->report,
				       reading->arg, err);
	if (form == RANGES && result == 0)
		result = ruleset_ranges_read(reading->nl, &object->set, &digest, err);
	if (result < 0)
		return result;
	if (object->present && digest != object->digest)
		object->damaged = true;
	if (object->present ? object->damaged || result > 0 : object->users == 0)
		report_object(reading, object, object->present ? "changed" : "added");
	object->digest = digest;
	object->present = object->seen = true;
	return result;
}

int policy_objects_read(struct policy_objects *objects, struct ruleset_items *items,
			const struct ruleset_reading *reading, struct err *err)
{
	size_t left = 0, end;
	int result = 0, recreate = 0;

	for (size_t i = 0; i < items->n && result >= 0; i = end) {
		struct ruleset_item *item = &items->items[i];
		struct ruleset_name name;

		end = i + 1;
		if (item->place != 0 || !ruleset_name_parse(item->name, &name) ||
		    forms[form_of(name.role)].kind != item->kind) {
			items->items[left++] = *item;
			continue;
		}
		while (end < items->n && items->items[end].place != 0)
			end++;
		result = read_object(objects, get_object(objects, name), end - i, item, reading,
				     err);
		if (result > 0)
			recreate = true;
	}
	items->n = left;
	for (size_t i = 0; i < objects->all.n; i++) {
		struct nft_object *object = objects->all.items[i];

		if (object->present && !object->seen && result >= 0) {
			/* If no other items are left either, the whole table was deleted. ruleset.c
			 * logs that once, so we do not report each object. */
			if (left > 0 && object->users > 0)
				report_object(reading, object, "deleted");
			note_absent(object);
		}
		object->seen = false;
	}
	return result < 0 ? result : recreate;
}

/* ---- planning and writing the changes to policy objects */

struct planning {
	struct policy_objects *objects;
	struct nft_object *chain;
};

static void plan_rule(void *arg, const struct nft_rule *rule)
{
	const struct planning *p = arg;
	const char *comment = rule->comment;

	p->chain->wanted_digest = mix_digest(p->chain->wanted_digest, comment, strlen(comment));
	add_uses(p->objects, p->chain, comment);
}

/* Computes an object's desired contents. Returns true if it has set object->wanted_digest, which
 * the caller compares to decide whether to rewrite the object. */
static bool plan_content(struct policy_objects *objects, struct nft_object *object)
{
	enum form form = form_of(object->name.role);
	struct policy_object_list used = object->uses;
	struct filter_set set;

	object->wanted_digest = 0;
	if (form == CHAIN) {
		object->uses = (struct policy_object_list){ 0 };
		if (!rules_policy_each(&objects->filter, object->name, objects->settings, plan_rule,
				       &(struct planning){ objects, object })) {
			object->uses = used;
			return false;
		}
		drop_uses(objects, &used);
	} else if (form == COUNTER || !find_set(objects, object, &set)) {
		return false;
	} else if (form == ELEMENTS) {
		review_elements(objects, object);
	} else {
		object->wanted_digest = ruleset_ranges_digest(&object->set, &set);
	}
	return form != ELEMENTS;
}

/* Decides what the next transaction must change. Chains are handled first, because their rules
 * determine which other objects are in use. */
void policy_objects_plan(struct policy_objects *objects)
{
	for (unsigned rank = 0; rank < NFT_RANKS; rank++)
		for (size_t i = 0; i < objects->due.n; i++) {
			struct nft_object *object = objects->due.items[i];

			if (ruleset_role_rank(object->name.role) != rank)
				continue;
			if (object->users == 0)
				drop_uses(objects, &object->uses);
			object->rewrite = false;
			if (object->users > 0 && object->review && plan_content(objects, object))
				object->rewrite = !object->present || object->damaged ||
						  object->digest != object->wanted_digest;
		}
}

static void put_removal(struct nft_object *object, struct netlink_batch *batch)
{
	enum form form = form_of(object->name.role);

	if (object->users == 0)
		ruleset_put_removal(batch, NFPROTO_INET, forms[form].kind, object->text,
				    NFT_OBJECT_COUNTER);
	else if (form == ELEMENTS)
		elements_put(&object->elements, batch, NFT_MSG_DELSETELEM);
	else if (object->rewrite) /* a deletion that names no rule or element deletes them all */
		nft_put_ours(batch, form == CHAIN ? NFT_MSG_DELRULE : NFT_MSG_DELSETELEM, 0,
			     object->text);
}

void policy_objects_put_removals(struct policy_objects *objects, struct netlink_batch *batch)
{
	for (unsigned rank = 0; rank < NFT_RANKS; rank++)
		for (size_t i = 0; i < objects->due.n; i++) {
			struct nft_object *object = objects->due.items[i];

			if (object->present && ruleset_role_rank(object->name.role) == rank)
				put_removal(object, batch);
		}
}

static void put_rule(void *batch, const struct nft_rule *rule)
{
	nft_put_rule(batch, rule->body, "a rule of a policy");
}

static void put_object(struct policy_objects *objects, struct nft_object *object,
		       struct netlink_batch *batch)
{
	enum form form = form_of(object->name.role);
	struct filter_set set;

	if (!object->present && form == CHAIN)
		ruleset_put_chain(batch, NFPROTO_INET, NFT_TABLE,
				  &(struct ruleset_chain_kind){ .name = object->text });
	else if (!object->present && form == COUNTER)
		ruleset_put_counter(batch, object->text, 0, 0);
	else if (!object->present)
		ruleset_put_set(batch, &object->set);
	if (form == ELEMENTS)
		elements_put(&object->elements, batch, NFT_MSG_NEWSETELEM);
	else if (object->rewrite && form == CHAIN)
		rules_policy_each(&objects->filter, object->name, objects->settings, put_rule,
				  batch);
	else if (object->rewrite && find_set(objects, object, &set))
		ruleset_ranges_put(batch, &object->set, &set);
}

void policy_objects_put_new(struct policy_objects *objects, struct netlink_batch *batch)
{
	for (unsigned rank = NFT_RANKS; rank-- > 0;)
		for (size_t i = 0; i < objects->due.n; i++) {
			struct nft_object *object = objects->due.items[i];

			if (object->users > 0 && ruleset_role_rank(object->name.role) == rank)
				put_object(objects, object, batch);
		}
}

void policy_objects_settle(struct policy_objects *objects, bool committed)
{
	for (size_t i = 0; i < objects->due.n; i++) {
		struct nft_object *object = objects->due.items[i];

		if (form_of(object->name.role) == ELEMENTS)
			elements_settle(&object->elements, committed);
		if (!committed)
			continue;
		object->digest = object->rewrite ? object->wanted_digest : object->digest;
		object->present = true;
		object->due = object->review = object->damaged = false;
		if (object->users > 0)
			continue;
		VEC_REMOVE(objects->all.items, objects->all.n, position_of(objects, object->name));
		free_object(object);
	}
	if (committed)
		objects->due.n = 0;
}
