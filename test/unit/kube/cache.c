/* SPDX-License-Identifier: Apache-2.0 */
/* The items of a resource: sorted, and what the agent must still be told. */
#include "kube/cache.h"

#include "base/array.h"
#include "base/prng.h"

#include "lib/check.h"

static struct k8s_item made(const char *name, const char *uid, uint32_t address)
{
	struct k8s_item node = { .address = address };

	strcpy(node.name, name);
	strcpy(node.uid, uid);
	return node;
}

static enum cache_change put(struct cache *nodes, const char *name, const char *uid,
			     uint32_t address)
{
	struct k8s_item node = made(name, uid, address);

	return cache_put(nodes, &node);
}

/* All of one kind as text: "a1 b2-": name and address, a minus for what is gone. */
static const char *list(const struct cache *nodes, bool unsent)
{
	static char text[200];
	const struct cache_item *page[2];
	size_t at = 0, n;

	text[0] = '\0';
	while ((n = cache_next(nodes, unsent, &at, page, 2)) > 0)
		for (size_t i = 0; i < n; i++)
			snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%s%u%s",
				 *text ? " " : "", page[i]->name, page[i]->address,
				 page[i]->gone ? "-" : "");
	return text;
}

TEST(sends_what_changes)
{
	struct cache nodes;

	nodes = (struct cache){ 0 };
	CHECK_INT(put(&nodes, "b", "ub", 2), ITEMS_NEW);
	CHECK_INT(put(&nodes, "a", "ua", 1), ITEMS_NEW);
	CHECK_INT(put(&nodes, "c", "uc", 3), ITEMS_NEW);
	CHECK_STR(list(&nodes, false), "a1 b2 c3");
	CHECK_STR(list(&nodes, true), "a1 b2 c3");
	cache_mark_sent(&nodes, nodes.n);
	CHECK_STR(list(&nodes, true), "");
	CHECK_INT(put(&nodes, "b", "ub", 2), ITEMS_SAME);
	CHECK_STR(list(&nodes, true), "");
	CHECK_INT(put(&nodes, "b", "ub", 22), ITEMS_CHANGED);
	CHECK_STR(list(&nodes, true), "b22");
	CHECK_UINT(nodes.n_unsent, 1);
	CHECK(cache_remove(&nodes, "a", "ua"));
	CHECK_STR(list(&nodes, true), "a1- b22");
	CHECK_STR(list(&nodes, false), "b22 c3");
	CHECK_UINT(cache_count(&nodes), 2);
	cache_mark_sent(&nodes, nodes.n);
	CHECK_UINT(nodes.n, 2);
	CHECK_UINT(nodes.n_gone, 0);
	cache_done(&nodes);
}

TEST(removes_only_known_nodes)
{
	struct cache nodes;

	nodes = (struct cache){ 0 };
	CHECK(!cache_remove(&nodes, "a", "ua"));
	put(&nodes, "a", "ua", 1);
	CHECK(!cache_remove(&nodes, "a", "another"));
	CHECK(!cache_remove(&nodes, "b", "ua"));
	CHECK(cache_remove(&nodes, "a", "ua"));
	CHECK(!cache_remove(&nodes, "a", "ua"));
	CHECK(!cache_find(&nodes, "a"));
	CHECK_UINT(cache_count(&nodes), 0);
	cache_done(&nodes);
}

TEST(another_machine_under_the_same_name)
{
	struct cache nodes;

	nodes = (struct cache){ 0 };
	put(&nodes, "a", "first", 1);
	cache_mark_sent(&nodes, nodes.n);
	CHECK_INT(put(&nodes, "a", "second", 1), ITEMS_NEW);
	CHECK_STR(list(&nodes, true), "a1");
	CHECK_STR(cache_find(&nodes, "a")->uid, "second");
	cache_mark_sent(&nodes, nodes.n);
	/* deleted and back before anybody was told */
	CHECK(cache_remove(&nodes, "a", "second"));
	CHECK_INT(put(&nodes, "a", "second", 1), ITEMS_NEW);
	CHECK_STR(list(&nodes, true), "a1");
	CHECK_UINT(nodes.n_unsent, 1);
	CHECK_UINT(nodes.n_gone, 0);
	cache_done(&nodes);
}

TEST(does_not_send_the_condition)
{
	struct k8s_item node = made("a", "ua", 1);
	struct cache nodes;

	nodes = (struct cache){ 0 };
	cache_put(&nodes, &node);
	cache_mark_sent(&nodes, nodes.n);
	node.network_up = true;
	CHECK_INT(cache_put(&nodes, &node), ITEMS_SAME);
	CHECK(cache_find(&nodes, "a")->network_up);
	cache_done(&nodes);
}

TEST(sends_page_by_page)
{
	const struct cache_item *page[3];
	struct cache nodes;
	size_t at = 0;

	nodes = (struct cache){ 0 };
	for (char name[] = "a"; *name < 'f'; name[0]++)
		put(&nodes, name, "u", 1);
	cache_remove(&nodes, "b", "u");
	CHECK_UINT(cache_next(&nodes, true, &at, page, 3), 3);
	cache_mark_sent(&nodes, at);
	CHECK_STR(list(&nodes, true), "d1 e1");
	CHECK_STR(list(&nodes, false), "a1 c1 d1 e1");
	CHECK_UINT(nodes.n, 4);
	cache_done(&nodes);
}

TEST(takes_no_more_than_it_may)
{
	struct cache nodes;
	char name[16];

	nodes = (struct cache){ 0 };
	for (unsigned i = 0; i < KUBE_LIST_MAX; i++) {
		snprintf(name, sizeof(name), "n%u", i);
		put(&nodes, name, "u", i);
	}
	CHECK_UINT(cache_count(&nodes), KUBE_LIST_MAX);
	CHECK_INT(put(&nodes, "one more", "u", 1), ITEMS_TOO_MANY);
	CHECK_INT(put(&nodes, "n7", "u", 1), ITEMS_CHANGED);
	CHECK_UINT(cache_count(&nodes), KUBE_LIST_MAX);
	cache_done(&nodes);
}

/* Held against a model that is too simple to be wrong. */
TEST(does_what_a_simple_table_does)
{
	struct {
		uint32_t address; /* 0: not there */
	} model[20] = { 0 };
	struct cache nodes;
	struct prng prng;

	nodes = (struct cache){ 0 };
	prng_seed(&prng, 11);
	for (int step = 0; step < 20000; step++) {
		uint32_t i = (uint32_t)prng_below(&prng, 20);
		uint32_t address = (uint32_t)prng_below(&prng, 3) + 1;
		const struct cache_item *found;
		char name[8];

		snprintf(name, sizeof(name), "n%02u", i);
		switch (prng_below(&prng, 4)) {
		case 0:
			CHECK(cache_remove(&nodes, name, "u") == (model[i].address != 0));
			model[i].address = 0;
			break;
		case 1:
			cache_mark_sent(&nodes, prng_below(&prng, nodes.n + 1));
			break;
		default:
			CHECK(put(&nodes, name, "u", address) != ITEMS_TOO_MANY);
			model[i].address = address;
		}
		found = cache_find(&nodes, name);
		CHECK_UINT(found ? found->address : 0, model[i].address);
	}
	cache_done(&nodes);
}

TEST(leaves_out_what_is_no_linux)
{
	struct k8s_item node = { .name = "w", .uid = "u", .ignored = true };
	struct cache nodes;

	nodes = (struct cache){ 0 };
	CHECK_INT(cache_put(&nodes, &node), ITEMS_SAME);
	CHECK_UINT(nodes.n, 0);
	node.ignored = false; /* its label comes later */
	CHECK_INT(cache_put(&nodes, &node), ITEMS_NEW);
	cache_mark_sent(&nodes, nodes.n);
	node.ignored = true;
	CHECK_INT(cache_put(&nodes, &node), ITEMS_SAME);
	CHECK_UINT(cache_count(&nodes), 0);
	CHECK_UINT(nodes.n_unsent, 1);
	cache_done(&nodes);
}

static struct bytes json_of(size_t len)
{
	static const uint8_t filler[WEFT_OBJECTS_BYTES_MAX / 2];

	return (struct bytes){ filler, len };
}

static enum cache_change put_json(struct cache *items, const char *ns, size_t number, size_t len)
{
	struct k8s_item item = { .uid = "u", .json = json_of(len) };

	item.brief = json_of(len <= KUBE_BRIEF_MAX ? len : 100);
	snprintf(item.name, sizeof(item.name), "%s/%05zu", ns, number);
	return cache_put(items, &item);
}

enum { LARGE = WEFT_OBJECTS_BYTES_MAX / 2 }; /* 128 of them fill the budget */

TEST(drops_the_largest_in_any_order)
{
	static const size_t sizes[] = { 30, 31, 28, 32, 29, 27, 1 };
	enum { N = ARRAY_SIZE(sizes) };
	SCOPED_ARENA(arena);

	for (size_t shift = 0; shift < N; shift++) {
		struct cache items = { 0 };

		for (size_t n = 0; n < N; n++)
			for (size_t i = 0; i < sizes[(n + shift) % N]; i++) {
				put_json(&items, arena_printf(&arena, "%zu", n), i, LARGE);
				cache_drop_largest(&items, KUBE_POLICIES, true, &arena);
			}
		cache_drop_largest(&items, KUBE_POLICIES, false, &arena);
		for (size_t n = 0; n < N; n++)
			CHECK(!cache_find(&items, arena_printf(&arena, "%zu/" KUBE_CLOSING, n)) ==
			      (sizes[(n + shift) % N] < 31));
		CHECK_UINT(items.n, 30 + 28 + 29 + 27 + 1 + 2);
		cache_done(&items);
	}
}

TEST(bounds_each_namespace)
{
	SCOPED_ARENA(arena);

	for (enum k8s_resource type = KUBE_POLICIES; type <= KUBE_PODS; type++) {
		struct cache items = { 0 };

		put(&items, "hog/" KUBE_CLOSING, "u", 0);
		put_json(&items, "hogs", 0, 10);
		for (size_t i = 1; i < 4096; i++)
			CHECK_INT(put_json(&items, "hog", i, 10), ITEMS_NEW);
		CHECK(!cache_drop_largest(&items, type, false, &arena));
		put_json(&items, "hog", 0, 10);
		CHECK_STR(cache_drop_largest(&items, type, false, &arena), "hog");
		CHECK(!cache_remove(&items, "hog/" KUBE_CLOSING, "u"));
		CHECK_UINT(items.n, type == KUBE_PODS ? 1 : 2);
		CHECK_INT(put_json(&items, "hog", 0, 10),
			  type == KUBE_PODS ? ITEMS_NEW : ITEMS_SAME);
		cache_done(&items);
	}
}

TEST(bounds_an_update_and_unsent_deletions)
{
	const struct cache_item *page[10];
	struct cache items = { 0 };
	size_t at = 0, n = 0;

	for (; n < 999 && put_json(&items, "hog", n, LARGE) == ITEMS_NEW; n++)
		cache_remove(&items, items.all[n].name, "u");
	CHECK(n < 999);
	CHECK_UINT(cache_next(&items, true, &at, page, 10), 2);
	cache_done(&items);
}
