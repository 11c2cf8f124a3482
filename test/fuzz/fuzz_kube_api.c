/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever the API server, or who stands in its place, says: read, or refused with a reason. Input:
 * one text, which each decoder gets. */
#include "wire/k8s/api.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/url_list.h"
#include "wire/k8s/etcd.h"
#include "wire/util/json.h"

static void must(bool held)
{
	if (!held)
		abort();
}

static void check_item(enum k8s_resource resource, const struct k8s_item *item)
{
	must(text_is_name(item->name, resource == KUBE_NODES ? KUBE_NAME_MAX : sizeof(item->name)));
	must(text_is_name(item->uid, KUBE_UID_MAX));
	must(text_is_name(item->version, KUBE_VERSION_MAX));
	if (resource == KUBE_NODES)
		return;
	must(item->json.len > 0 && item->json.len <= WEFT_OBJECTS_BYTES_MAX);
	must(item->brief.len > 0 && item->brief.len <= KUBE_BRIEF_MAX);
	must(json_cut_field(item->json, "metadata").len > 0);
	must(json_cut_field(item->brief, "metadata").len > 0);
}

static void try_page(enum k8s_resource resource, struct bytes json)
{
	struct k8s_page *page = malloc(sizeof(*page));
	struct err err = { 0 };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (k8s_page_decode(resource, json, &arena, page, &err) < 0) {
		must(*err.text);
	} else {
		must(text_is_name(page->version, KUBE_VERSION_MAX));
		must(!*page->next || text_is_name(page->next, KUBE_NEXT_MAX));
		for (size_t i = 0; i < page->n; i++)
			check_item(resource, &page->items[i]);
	}
	arena_done(&arena);
	free(page);
}

static void try_event(enum k8s_resource resource, struct bytes line)
{
	struct k8s_event event;
	struct err err = { 0 };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (k8s_event_decode(resource, line, &arena, &event, &err) < 0)
		must(*err.text);
	else if (event.type == KUBE_EVENT_THERE || event.type == KUBE_EVENT_DELETED)
		check_item(resource, &event.item);
	else if (event.type == KUBE_EVENT_BOOKMARK)
		must(text_is_name(event.item.version, KUBE_VERSION_MAX));
	arena_done(&arena);
}

/* What was read can be written, and is then the same. */
static void try_stored(struct bytes json)
{
	struct k8s_stored stored, again;
	struct err err = { 0 };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (k8s_stored_decode(json, &arena, &stored, &err) < 0) {
		must(*err.text);
	} else {
		json = bytes_of(k8s_ledger_encode("weft", stored.version, stored.head, stored.value,
						  &arena));
		must(k8s_stored_decode(json, &arena, &again, &err) == 0);
		must(strcmp(stored.version, again.version) == 0);
		must(strcmp(stored.head, again.head) == 0 &&
		     bytes_equal(stored.value, again.value));
	}
	arena_done(&arena);
}

static void try_review(struct bytes json)
{
	struct k8s_review review;
	struct err err = { 0 };

	if (k8s_review_decode(json, &review, &err) < 0)
		must(*err.text);
	else
		must(!*review.node || text_is_name(review.node, KUBE_NAME_MAX));
}

static void try_secret(struct bytes json)
{
	struct k8s_secret secret, again;
	struct err err = { 0 };
	struct arena arena;
	const char *text;

	if (k8s_secret_decode(json, &secret, &err) < 0) {
		must(*err.text);
		return;
	}
	must(secret.len > 0 && secret.len <= WEFT_SECRET_FILE_MAX);
	arena_init(&arena, ARENA_UNLIMITED);
	text = k8s_secret_encode("weft", "weft", &secret, &arena);
	must(k8s_secret_decode((struct bytes){ (const uint8_t *)text, strlen(text) }, &again,
			       &err) == 0);
	must(again.len == secret.len && memcmp(again.data, secret.data, secret.len) == 0);
	arena_done(&arena);
}

static void try_status(struct bytes json)
{
	struct k8s_status status;
	struct err err = { 0 };

	if (k8s_status_decode(json, &status, &err) < 0)
		must(*err.text);
	else
		must(strlen(status.message) <= KUBE_TEXT_MAX);
}

static void try_etcd(struct bytes json)
{
	char words[KUBE_TEXT_MAX + 1];
	SCOPED_ARENA(arena);

	for (size_t n = 1; n <= ETCD_KEY_COUNT; n++) {
		struct k8s_stored stored;
		struct err err = { 0 };

		if (etcd_stored_decode(json, n, &arena, &stored, &err) < 0)
			must(*err.text);
		else
			must(strlen(stored.version) <= KUBE_VERSION_MAX &&
			     !strchr(stored.holder, '\n'));
	}
	etcd_error_decode(json, words);
	must(!strchr(words, '\n'));
}

static void try_urls(struct bytes input)
{
	SCOPED_ARENA(arena);
	char *text = arena_alloc(&arena, input.len + 1);
	struct url_list list;

	if (input.len > 0)
		memcpy(text, input.data, input.len);
	if (url_list_parse(text, &list, NULL) < 0)
		return;
	for (size_t i = 0; i < list.n; i++)
		must(begins_with(list.urls[i], "https://") == list.tls &&
		     !strchr(list.urls[i], '@'));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes text = { data, size };

	for (enum k8s_resource resource = 0; resource < KUBE_RESOURCES; resource++) {
		try_page(resource, text);
		try_event(resource, text);
	}
	k8s_services_decode(text, (char[KUBE_SERVICES_SIZE]){ 0 });
	(void)k8s_api_port_decode(text);
	k8s_range_decode(text, (char[KUBE_RANGE_SIZE]){ 0 });
	try_stored(text);
	try_review(text);
	try_secret(text);
	try_status(text);
	try_etcd(text);
	try_urls(text);
	return 0;
}
