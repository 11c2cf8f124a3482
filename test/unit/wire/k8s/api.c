/* SPDX-License-Identifier: Apache-2.0 */
/* The API server's answers: Nodes as a kubelet writes them, and all that is not what it should
 * be. */
#include "wire/k8s/api.h"

#include <errno.h>
#include <stdarg.h>

#include "base/array.h"
#include "base/text.h"
#include "base/xalloc.h"

#include "lib/check.h"

/* A Node with all that a kubelet puts into one, much of it left out in the middle. */
static const char node_n1[] =
	"{\"kind\":\"Node\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"n1\",\"uid\":"
	"\"25b3a6a5-93a0-4c37-9d7c-ea0a5b8d3c11\",\"resourceVersion\":\"771\","
	"\"creationTimestamp\":\"2026-01-02T03:04:05Z\",\"labels\":{\"kubernetes.io/os\":"
	"\"linux\"},"
	"\"managedFields\":[{\"manager\":\"kubelet\",\"fieldsV1\":{\"f:status\":{\"f:conditions\":{"
	"\"k:{\\\"type\\\":\\\"Ready\\\"}\":{\".\":{},\"f:type\":{}}}}}}]},\"spec\":{},\"status\":{"
	"\"capacity\":{\"cpu\":\"2\"},\"conditions\":["
	"{\"type\":\"NetworkUnavailable\",\"status\":\"False\",\"reason\":\"WeftIsUp\"},"
	"{\"type\":\"Ready\",\"status\":\"True\"}],\"addresses\":["
	"{\"type\":\"InternalIP\",\"address\":\"fd00::1\"},"
	"{\"type\":\"ExternalIP\",\"address\":\"203.0.113.1\"},"
	"{\"type\":\"InternalIP\",\"address\":\"10.99.0.1\"},"
	"{\"type\":\"InternalIP\",\"address\":\"10.99.0.2\"},"
	"{\"type\":\"Hostname\",\"address\":\"n1\"}],\"images\":[]}}";

static const char node_n2[] =
	"{\"metadata\":{\"name\":\"n2\",\"uid\":\"u2\",\"resourceVersion\":\"772\"},\"status\":{"
	"\"conditions\":[{\"type\":\"NetworkUnavailable\",\"status\":\"True\"}]}}";

/* Exactly as many bytes, for the sanitizer. Freed by the next call. */
static struct bytes text(const char *format, ...) __attribute__((format(printf, 1, 2)));

static struct bytes text(const char *format, ...)
{
	static char *last;
	char *all = NULL;
	va_list args;
	int len;

	va_start(args, format);
	len = vasprintf(&all, format, args);
	va_end(args);
	REQUIRE(len >= 0);
	free(last);
	last = malloc((size_t)len + 1);
	memcpy(last, all, (size_t)len);
	free(all);
	last = realloc(last, len ? (size_t)len : 1);
	return (struct bytes){ (const uint8_t *)last, (size_t)len };
}

/* ---- pages */

static int page(struct bytes json, struct arena *arena, struct k8s_page *ret, struct err *err)
{
	arena_init(arena, ARENA_UNLIMITED);
	return k8s_page_decode(KUBE_NODES, json, arena, ret, err);
}

TEST(reads_a_page)
{
	struct k8s_page *ret = malloc(sizeof(*ret));
	struct err err = { 0 };
	struct arena arena;

	CHECK_INT(page(text("{\"kind\":\"NodeList\",\"apiVersion\":\"v1\",\"metadata\":{"
			    "\"resourceVersion\":\"900\",\"continue\":\"eyJ2Ijoi_-=\","
			    "\"remainingItemCount\":7},\"items\":[%s , %s]}\n",
			    node_n1, node_n2),
		       &arena, ret, &err),
		  0);
	CHECK_STR(ret->version, "900");
	CHECK_STR(ret->next, "eyJ2Ijoi_-=");
	REQUIRE(ret->n == 2);
	CHECK_STR(ret->items[0].name, "n1");
	CHECK_STR(ret->items[0].uid, "25b3a6a5-93a0-4c37-9d7c-ea0a5b8d3c11");
	CHECK_STR(ret->items[0].version, "771");
	CHECK_STR(text_ip4(TEXT_BUF(IP4), ret->items[0].address), "10.99.0.1");
	CHECK(ret->items[0].network_up);
	CHECK_STR(ret->items[1].name, "n2");
	CHECK_STR(text_ip(TEXT_BUF(IP), ret->items[0].address6, 16), "fd00::1");
	CHECK_UINT(ret->items[1].address, 0);
	CHECK(!ret->items[1].network_up);
	arena_done(&arena);
	free(ret);
}

TEST(reads_an_empty_page)
{
	static const char *const items[] = { "[]", "null", " [ ] " };

	for (size_t i = 0; i < 3; i++) {
		struct k8s_page *ret = malloc(sizeof(*ret));
		struct err err = { 0 };
		struct arena arena;

		CHECK_INT(page(text("{\"items\":%s,\"metadata\":{\"resourceVersion\":\"1\","
				    "\"continue\":\"\"},\"kind\":\"NodeList\"}",
				    items[i]),
			       &arena, ret, &err),
			  0);
		CHECK_UINT(ret->n, 0);
		CHECK_STR(ret->next, "");
		arena_done(&arena);
		free(ret);
	}
}

static void no_page(struct bytes json)
{
	struct k8s_page *ret = malloc(sizeof(*ret));
	struct err err = { 0 };
	struct arena arena;

	CHECK_INT(page(json, &arena, ret, &err), -EBADMSG);
	CHECK_SCREEN(err.text);
	arena_done(&arena);
	free(ret);
}

#define HEAD "{\"kind\":\"NodeList\",\"metadata\":{\"resourceVersion\":\"1\"},"

TEST(refuses_pages)
{
	no_page(text("%s", ""));
	no_page(text("[]"));
	no_page(text("{}"));
	no_page(text("{\"kind\":\"PodList\"}"));
	no_page(text("{\"kind\":\"NodeList\"}"));
	no_page(text("{\"kind\":\"NodeList\",\"metadata\":{}}"));
	no_page(text("{\"kind\":\"NodeList\",\"metadata\":{\"resourceVersion\":\"1\","
		     "\"continue\":7},\"items\":[]}"));
	no_page(text(HEAD "\"items\":{}}"));
	no_page(text(HEAD "\"a\":1}"));
	no_page(text(HEAD "\"items\":[1,]}"));
	no_page(text(HEAD "\"items\":[%s]", node_n1));
	no_page(text(HEAD "\"items\":[%s,{\"metadata\":{\"name\":\"a\"}}]}", node_n1));
	no_page(text(HEAD "\"items\":[{]]}"));
	no_page(text(HEAD "\"items\":[7]}"));
	no_page(text(HEAD "\"items\":[{\"metadata\":7}]}"));
}

static char *repeat(const char *one, size_t n)
{
	size_t len = strlen(one);
	char *all = malloc(n * len + 1);

	for (size_t i = 0; i < n; i++)
		memcpy(all + i * len, one, len);
	all[n * len] = '\0';
	return all;
}

TEST(bounds_pages)
{
	char *many = repeat("{},", KUBE_LIST_MAX), *blanks = repeat(" ", KUBE_ANSWER_MAX);

	no_page(text(HEAD "\"items\":[%s{}]}", many));
	no_page(text("%s{}", blanks));
	free(many);
	many = repeat("[", 200);
	no_page(text(HEAD "\"items\":[%s]}", many));
	free(many);
	free(blanks);
}

/* A thousand nodes of 16 KB: 16 MB that never become one tree. */
TEST(reads_a_large_page)
{
	struct k8s_page *ret = malloc(sizeof(*ret));
	char *images = repeat("{\"names\":[\"registry.test/a@sha256:00\"],\"sizeBytes\":1},", 280);
	struct err err = { 0 };
	struct arena arena;
	char *one, *all;

	REQUIRE(asprintf(&one,
			 "{\"metadata\":{\"name\":\"n\",\"uid\":\"u\",\"resourceVersion\":\"1\"},"
			 "\"status\":{\"images\":[%s{}]}},",
			 images) > 15000);
	all = repeat(one, 1000);
	all[strlen(all) - 1] = '\0';
	CHECK_INT(page(text(HEAD "\"items\":[%s]}", all), &arena, ret, &err), 0);
	CHECK_UINT(ret->n, 1000);
	arena_done(&arena);
	free(all);
	free(one);
	free(images);
	free(ret);
}

/* ---- single fields of a Node */

static int event(struct bytes line, struct k8s_event *ret, struct err *err)
{
	memset(ret, 0xa5, sizeof(*ret));
	*err = (struct err){ 0 };
	return k8s_event_decode(KUBE_NODES, line, NULL, ret, err);
}

static void name_is(const char *name, bool good)
{
	struct k8s_event ret;
	struct err err;
	int result = event(text("{\"type\":\"ADDED\",\"object\":{\"kind\":\"Node\",\"metadata\":{"
				"\"name\":\"%s\",\"uid\":\"u\",\"resourceVersion\":\"1\"}}}",
				name),
			   &ret, &err);

	CHECK_INT(result, good ? 0 : -EBADMSG);
	if (good)
		CHECK_STR(ret.item.name, name);
}

TEST(checks_names)
{
	char *longest = repeat("n", KUBE_NAME_MAX), *longer = repeat("n", KUBE_NAME_MAX + 1);

	name_is("n1.example.test", true);
	name_is(longest, true);
	name_is(longer, false);
	name_is("", false);
	name_is("a b", false);
	name_is("a\\nb", false);
	name_is("\xc3\xa9", false);
	free(longest);
	free(longer);
}

static void address_is(const char *addresses, const char *expected)
{
	struct k8s_event ret;
	struct err err;

	CHECK_INT(event(text("{\"type\":\"MODIFIED\",\"object\":{\"kind\":\"Node\",\"metadata\":{"
			     "\"name\":\"n\",\"uid\":\"u\",\"resourceVersion\":\"1\"},"
			     "\"status\":{\"addresses\":%s}}}",
			     addresses),
			&ret, &err),
		  0);
	CHECK_STR(text_ip4(TEXT_BUF(IP4), ret.item.address), expected);
}

/* A Node that has none yet is a Node. */
TEST(finds_the_address)
{
	address_is("null", "0.0.0.0");
	address_is("7", "0.0.0.0");
	address_is("[]", "0.0.0.0");
	address_is("[7,{\"type\":\"InternalIP\"},{\"type\":\"InternalIP\",\"address\":7}]",
		   "0.0.0.0");
	address_is("[{\"type\":\"InternalIP\",\"address\":\"fd00::1\"}]", "0.0.0.0");
	address_is("[{\"type\":\"ExternalIP\",\"address\":\"192.0.2.1\"}]", "192.0.2.1");
	address_is("[{\"type\":\"InternalIP\",\"address\":\"192.0.2.1\"}]", "192.0.2.1");
	address_is("[{\"type\":\"InternalIP\",\"address\":\"192.0.2.256\"},"
		   "{\"address\":\"192.0.2.2\",\"type\":\"InternalIP\"}]",
		   "192.0.2.2");
}

/* ---- watches */

TEST(reads_events)
{
	static const struct {
		const char *type;
		enum k8s_event_type expected;
	} types[] = {
		{ "ADDED", KUBE_EVENT_THERE },
		{ "MODIFIED", KUBE_EVENT_THERE },
		{ "DELETED", KUBE_EVENT_DELETED },
	};
	struct k8s_event ret;
	struct err err;

	for (size_t i = 0; i < 3; i++) {
		CHECK_INT(event(text("{\"type\":\"%s\",\"object\":%s}", types[i].type, node_n1),
				&ret, &err),
			  0);
		CHECK_UINT(ret.type, types[i].expected);
		CHECK_STR(ret.item.name, "n1");
		CHECK_STR(ret.item.version, "771");
	}
}

TEST(reads_bookmarks)
{
	struct k8s_event ret;
	struct err err;

	CHECK_INT(event(text("{\"type\":\"BOOKMARK\",\"object\":{\"kind\":\"Node\",\"apiVersion\":"
			     "\"v1\",\"metadata\":{\"resourceVersion\":\"12746\","
			     "\"creationTimestamp\":null},\"spec\":{},\"status\":{}}}"),
			&ret, &err),
		  0);
	CHECK_UINT(ret.type, KUBE_EVENT_BOOKMARK);
	CHECK_STR(ret.item.version, "12746");
}

TEST(reads_errors)
{
	struct k8s_event ret;
	struct err err;

	CHECK_INT(event(text("{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"apiVersion\":"
			     "\"v1\",\"metadata\":{},\"status\":\"Failure\",\"message\":\"too old "
			     "resource version: 1 (2)\",\"reason\":\"Expired\",\"code\":410}}"),
			&ret, &err),
		  0);
	CHECK_UINT(ret.type, KUBE_EVENT_ERROR);
	CHECK_UINT(ret.status.code, 410);
	CHECK_STR(ret.status.reason, "Expired");
	CHECK_STR(ret.status.message, "too old resource version: 1 (2)");
}

static void no_event(struct bytes line)
{
	struct k8s_event ret;
	struct err err;

	CHECK_INT(event(line, &ret, &err), -EBADMSG);
	CHECK_SCREEN(err.text);
}

TEST(refuses_events)
{
	no_event(text("%s", ""));
	no_event(text("{}"));
	no_event(text("{\"type\":\"ADDED\",\"object\":{\"kind\":\"Pod\"}}"));
	no_event(text("{\"type\":\"GROWN\",\"object\":%s}", node_n1));
	no_event(text("{\"type\":\"ERROR\",\"object\":%s}", node_n1));
	no_event(text("{\"type\":\"BOOKMARK\",\"object\":{\"kind\":\"Node\"}}"));
	no_event(text("{\"type\":\"ADDED\",\"object\":%s", node_n1));
}

static void no_linux_is(const char *labels, bool expected)
{
	struct k8s_event ret;
	struct err err;

	CHECK_INT(event(text("{\"type\":\"ADDED\",\"object\":{\"kind\":\"Node\",\"metadata\":{"
			     "\"name\":\"n\",\"uid\":\"u\",\"resourceVersion\":\"1\",\"labels\":"
			     "%s}}}",
			     labels),
			&ret, &err),
		  0);
	CHECK_INT(ret.item.ignored, expected);
}

TEST(finds_the_system)
{
	no_linux_is("null", false);
	no_linux_is("{}", false);
	no_linux_is("{\"a\":\"b\",\"kubernetes.io/os\":\"linux\"}", false);
	no_linux_is("{\"kubernetes.io/os\":\"windows\"}", true);
}

/* Text that an API server accepts and that Weft does not need, anywhere in a Node:
 * what no C string can hold, values without number, levels without end, more than a megabyte. */
TEST(passes_over_what_it_does_not_need)
{
	char *many = repeat("1,", 40000), *deep = repeat("[", 1000), *ends = repeat("]", 1000),
	     *longer = repeat("x", 2 << 20);
	const struct {
		const char *before, *text, *after;
	} cases[] = {
		{ "\"", "a\\u0000b", "\"" },
		{ "\"", "a\\ud800b", "\"" },
		{ "\"", longer, "\"" },
		{ "[", many, "1]" },
		{ deep, "", ends },
		{ "", "1e999", "" },
		{ "{\"metadata\":", "7", "}" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct k8s_event ret;
		struct err err;
		char *odd;

		REQUIRE(asprintf(&odd, "%s%s%s", cases[i].before, cases[i].text, cases[i].after) >
			0);
		CHECK_INT(event(text("{\"type\":\"ADDED\",\"odd\":%s,\"object\":{\"kind\":\"Node\","
				     "\"metadata\":{\"annotations\":{\"odd\":%s},\"name\":\"n\","
				     "\"uid\":\"u\",\"resourceVersion\":\"1\"},\"status\":{"
				     "\"addresses\":[%s,{\"type\":\"InternalIP\",\"address\":"
				     "\"192.0.2.1\",\"odd\":%s}],\"conditions\":[{\"type\":"
				     "\"NetworkUnavailable\",\"status\":\"False\",\"message\":%s}],"
				     "\"odd\":%s}}}",
				     odd, odd, odd, odd, odd, odd),
				&ret, &err),
			  0);
		CHECK_STR(ret.item.name, "n");
		CHECK_STR(text_ip4(TEXT_BUF(IP4), ret.item.address), "192.0.2.1");
		CHECK(ret.item.network_up);
		free(odd);
	}
	free(many);
	free(deep);
	free(ends);
	free(longer);
}

/* ---- Status */

TEST(reads_a_status)
{
	struct k8s_status ret;
	struct err err = { 0 };
	char *longer = repeat("m", 300);

	CHECK_INT(k8s_status_decode(text("{\"kind\":\"Status\",\"code\":403,\"message\":"
					 "\"a\\u001b[2J\\u00e9\"}"),
				    &ret, &err),
		  0);
	CHECK_UINT(ret.code, 403);
	CHECK_STR(ret.message, "a?[2J??");
	CHECK_STR(ret.reason, "");
	CHECK_INT(k8s_status_decode(text("{\"kind\":\"Status\",\"code\":1e9,\"message\":\"%s\"}",
					 longer),
				    &ret, &err),
		  0);
	CHECK_UINT(ret.code, 0);
	CHECK_UINT(strlen(ret.message), KUBE_TEXT_MAX);
	CHECK_INT(k8s_status_decode(text("{\"kind\":\"Node\"}"), &ret, &err), -EBADMSG);
	CHECK_INT(k8s_status_decode(text("no"), &ret, &err), -EBADMSG);
	free(longer);
}

TEST(writes_the_condition)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	CHECK_SCREEN(k8s_network_encode(true, "2026-01-02T03:04:05Z", &arena));
	arena_done(&arena);
}

static uint16_t port_of(const char *address)
{
	return k8s_api_port_decode(
		text("{\"serverAddressByClientCIDRs\":[{\"serverAddress\":\"%s\"},"
		     "{\"serverAddress\":\"10.96.0.1:443\"}]}",
		     address));
}

TEST(the_servers_port_is_that_of_its_first_address)
{
	CHECK_UINT(port_of("192.0.2.1:16443"), 16443);
	CHECK_UINT(port_of("[fd00::1]:8443"), 8443);
	CHECK_UINT(port_of("api.example.com:443"), 443);
	CHECK_UINT(port_of("[fd00::1]"), 0);
	CHECK_UINT(port_of("192.0.2.1:70000"), 0);
	CHECK_UINT(k8s_api_port_decode(text("{\"kind\":\"Status\",\"code\":403}")), 0);
}
