/* SPDX-License-Identifier: Apache-2.0 */
/* The items of a resource: sorted, and what the agent must still be told. */
#include "kube/cache.h"

#include "base/array.h"
#include "base/prng.h"

#include "check.h"

static struct kube_item made(const char *name, const char *uid, uint32_t address)
{
	struct kube_item node = { .address = address };

	strcpy(node.name, name);
	strcpy(node.uid, uid);
	return node;
}

static enum items_change put(struct items *nodes, const char *name, const char *uid,
			     uint32_t address)
{
	struct kube_item node = made(name, uid, address);

	return items_put(nodes, &node);
}

/* All of one kind as text: "a1 b2-": name and address, a minus for what is gone. */
static const char *list(const struct items *nodes, bool unsent)
{
	static char text[200];
	const struct item *page[2];
	size_t at = 0, n;

	text[0] = '\0';
	while ((n = items_next(nodes, unsent, &at, page, 2)) > 0)
		for (size_t i = 0; i < n; i++)
			snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%s%u%s",
				 *text ? " " : "", page[i]->name, page[i]->address,
				 page[i]->gone ? "-" : "");
	return text;
}

TEST(tells_what_changes)
{
	struct items nodes;

	nodes = (struct items){ 0 };
	CHECK_INT(put(&nodes, "b", "ub", 2), ITEMS_NEW);
	CHECK_INT(put(&nodes, "a", "ua", 1), ITEMS_NEW);
	CHECK_INT(put(&nodes, "c", "uc", 3), ITEMS_NEW);
	CHECK_STR(list(&nodes, false), "a1 b2 c3");
	CHECK_STR(list(&nodes, true), "a1 b2 c3");
	items_mark_sent(&nodes, nodes.n);
	CHECK_STR(list(&nodes, true), "");
	CHECK_INT(put(&nodes, "b", "ub", 2), ITEMS_SAME);
	CHECK_STR(list(&nodes, true), "");
	CHECK_INT(put(&nodes, "b", "ub", 22), ITEMS_CHANGED);
	CHECK_STR(list(&nodes, true), "b22");
	CHECK_UINT(nodes.n_unsent, 1);
	CHECK(items_remove(&nodes, "a", "ua"));
	CHECK_STR(list(&nodes, true), "a1- b22");
	CHECK_STR(list(&nodes, false), "b22 c3");
	CHECK_UINT(items_count(&nodes), 2);
	items_mark_sent(&nodes, nodes.n);
	CHECK_UINT(nodes.n, 2);
	CHECK_UINT(nodes.n_gone, 0);
	items_done(&nodes);
}

TEST(removes_only_whom_it_knows)
{
	struct items nodes;

	nodes = (struct items){ 0 };
	CHECK(!items_remove(&nodes, "a", "ua"));
	put(&nodes, "a", "ua", 1);
	CHECK(!items_remove(&nodes, "a", "another"));
	CHECK(!items_remove(&nodes, "b", "ua"));
	CHECK(items_remove(&nodes, "a", "ua"));
	CHECK(!items_remove(&nodes, "a", "ua"));
	CHECK(!items_find(&nodes, "a"));
	CHECK_UINT(items_count(&nodes), 0);
	items_done(&nodes);
}

TEST(another_machine_under_the_same_name)
{
	struct items nodes;

	nodes = (struct items){ 0 };
	put(&nodes, "a", "first", 1);
	items_mark_sent(&nodes, nodes.n);
	CHECK_INT(put(&nodes, "a", "second", 1), ITEMS_NEW);
	CHECK_STR(list(&nodes, true), "a1");
	CHECK_STR(items_find(&nodes, "a")->uid, "second");
	items_mark_sent(&nodes, nodes.n);
	/* deleted and back before anybody was told */
	CHECK(items_remove(&nodes, "a", "second"));
	CHECK_INT(put(&nodes, "a", "second", 1), ITEMS_NEW);
	CHECK_STR(list(&nodes, true), "a1");
	CHECK_UINT(nodes.n_unsent, 1);
	CHECK_UINT(nodes.n_gone, 0);
	items_done(&nodes);
}

TEST(keeps_the_condition_to_itself)
{
	struct kube_item node = made("a", "ua", 1);
	struct items nodes;

	nodes = (struct items){ 0 };
	items_put(&nodes, &node);
	items_mark_sent(&nodes, nodes.n);
	node.network_up = true;
	CHECK_INT(items_put(&nodes, &node), ITEMS_SAME);
	CHECK(items_find(&nodes, "a")->network_up);
	items_done(&nodes);
}

TEST(tells_page_by_page)
{
	const struct item *page[3];
	struct items nodes;
	size_t at = 0;

	nodes = (struct items){ 0 };
	for (char name[] = "a"; *name < 'f'; name[0]++)
		put(&nodes, name, "u", 1);
	items_remove(&nodes, "b", "u");
	CHECK_UINT(items_next(&nodes, true, &at, page, 3), 3);
	items_mark_sent(&nodes, at);
	CHECK_STR(list(&nodes, true), "d1 e1");
	CHECK_STR(list(&nodes, false), "a1 c1 d1 e1");
	CHECK_UINT(nodes.n, 4);
	items_done(&nodes);
}

TEST(takes_no_more_than_it_may)
{
	struct items nodes;
	char name[16];

	nodes = (struct items){ 0 };
	for (unsigned i = 0; i < KUBE_LIST_MAX; i++) {
		snprintf(name, sizeof(name), "n%u", i);
		put(&nodes, name, "u", i);
	}
	CHECK_UINT(items_count(&nodes), KUBE_LIST_MAX);
	CHECK_INT(put(&nodes, "one more", "u", 1), ITEMS_TOO_MANY);
	CHECK_INT(put(&nodes, "n7", "u", 1), ITEMS_CHANGED);
	CHECK_UINT(items_count(&nodes), KUBE_LIST_MAX);
	items_done(&nodes);
}

/* Held against a model that is too simple to be wrong. */
TEST(does_what_a_simple_table_does)
{
	struct {
		uint32_t address; /* 0: not there */
	} model[20] = { 0 };
	struct items nodes;
	struct prng prng;

	nodes = (struct items){ 0 };
	prng_seed(&prng, 11);
	for (int step = 0; step < 20000; step++) {
		uint32_t i = (uint32_t)prng_below(&prng, 20);
		uint32_t address = (uint32_t)prng_below(&prng, 3) + 1;
		const struct item *found;
		char name[8];

		snprintf(name, sizeof(name), "n%02u", i);
		switch (prng_below(&prng, 4)) {
		case 0:
			CHECK(items_remove(&nodes, name, "u") == (model[i].address != 0));
			model[i].address = 0;
			break;
		case 1:
			items_mark_sent(&nodes, prng_below(&prng, nodes.n + 1));
			break;
		default:
			CHECK(put(&nodes, name, "u", address) != ITEMS_TOO_MANY);
			model[i].address = address;
		}
		found = items_find(&nodes, name);
		CHECK_UINT(found ? found->address : 0, model[i].address);
	}
	items_done(&nodes);
}

TEST(leaves_out_what_is_no_linux)
{
	struct kube_item node = { .name = "w", .uid = "u", .ignored = true };
	struct items nodes;

	nodes = (struct items){ 0 };
	CHECK_INT(items_put(&nodes, &node), ITEMS_SAME);
	CHECK_UINT(nodes.n, 0);
	node.ignored = false; /* its label comes later */
	CHECK_INT(items_put(&nodes, &node), ITEMS_NEW);
	items_mark_sent(&nodes, nodes.n);
	node.ignored = true;
	CHECK_INT(items_put(&nodes, &node), ITEMS_SAME);
	CHECK_UINT(items_count(&nodes), 0);
	CHECK_UINT(nodes.n_unsent, 1);
	items_done(&nodes);
}

static struct bytes json_of(size_t len)
{
	static const uint8_t filler[WEFT_OBJECTS_BYTES_MAX / 2];

	return (struct bytes){ filler, len };
}

static enum items_change put_json(struct items *items, const char *ns, size_t number, size_t len)
{
	struct kube_item item = { .uid = "u", .json = json_of(len) };

	item.brief = json_of(len <= KUBE_BRIEF_MAX ? len : 100);
	snprintf(item.name, sizeof(item.name), "%s/%05zu", ns, number);
	return items_put(items, &item);
}

enum { LARGE = WEFT_OBJECTS_BYTES_MAX / 2 }; /* 128 of them fill the budget */

TEST(drops_the_largest_in_any_order)
{
	static const size_t sizes[] = { 30, 31, 28, 32, 29, 27, 1 };
	enum { N = ARRAY_SIZE(sizes) };
	SCOPED_ARENA(arena);

	for (size_t shift = 0; shift < N; shift++) {
		struct items items = { 0 };

		for (size_t n = 0; n < N; n++)
			for (size_t i = 0; i < sizes[(n + shift) % N]; i++) {
				put_json(&items, arena_printf(&arena, "%zu", n), i, LARGE);
				items_drop_largest(&items, KUBE_POLICIES, true, &arena);
			}
		items_drop_largest(&items, KUBE_POLICIES, false, &arena);
		for (size_t n = 0; n < N; n++)
			CHECK(!items_find(&items, arena_printf(&arena, "%zu/" KUBE_CLOSING, n)) ==
			      (sizes[(n + shift) % N] < 31));
		CHECK_UINT(items.n, 30 + 28 + 29 + 27 + 1 + 2);
		items_done(&items);
	}
}

TEST(bounds_each_namespace)
{
	SCOPED_ARENA(arena);

	for (enum kube_resource type = KUBE_POLICIES; type <= KUBE_PODS; type++) {
		struct items items = { 0 };

		put(&items, "hog/" KUBE_CLOSING, "u", 0);
		put_json(&items, "hogs", 0, 10);
		for (size_t i = 1; i < 4096; i++)
			CHECK_INT(put_json(&items, "hog", i, 10), ITEMS_NEW);
		CHECK(!items_drop_largest(&items, type, false, &arena));
		put_json(&items, "hog", 0, 10);
		CHECK_STR(items_drop_largest(&items, type, false, &arena), "hog");
		CHECK(!items_remove(&items, "hog/" KUBE_CLOSING, "u"));
		CHECK_UINT(items.n, type == KUBE_PODS ? 1 : 2);
		CHECK_INT(put_json(&items, "hog", 0, 10),
			  type == KUBE_PODS ? ITEMS_NEW : ITEMS_SAME);
		items_done(&items);
	}
}

TEST(bounds_an_update_and_unsent_deletions)
{
	const struct item *page[10];
	struct items items = { 0 };
	size_t at = 0, n = 0;

	for (; n < 999 && put_json(&items, "hog", n, LARGE) == ITEMS_NEW; n++)
		items_remove(&items, items.all[n].name, "u");
	CHECK(n < 999);
	CHECK_UINT(items_next(&items, true, &at, page, 10), 2);
	items_done(&items);
}
