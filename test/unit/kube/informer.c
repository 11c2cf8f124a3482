/* SPDX-License-Identifier: Apache-2.0 */
/* Following the nodes, on a clock of our own: pages, watches, and each way in which they end. */
#include "kube/informer.h"

#include <stdarg.h>

#include "base/array.h"
#include "lib/kube_world.h"

static struct world world;
static struct informer informer;

static void begin(void)
{
	kube_world_init(&world, 5);
	informer_init(&informer, KUBE_NODES, &world_context);
}

static void end(void)
{
	informer_done(&informer);
	kube_world_done(&world);
}

/* Something to ask now? */
static bool asks(void)
{
	return informer_request(&informer, world.now, &world.arena, &world.request);
}

/* Waits for the next request, which *world.request then has. Returns how long that took. */
static int64_t wait_for_request(void)
{
	struct instant from = world.now, due = informer_deadline(&informer);

	REQUIRE(!instant_is_never(due));
	if (instant_after(due, world.now)) {
		world.now = instant_add_ms(due, -1);
		CHECK(!asks());
		world.now = due;
	}
	REQUIRE(asks());
	CHECK_STR(world.request.method, "GET");
	return instant_diff_ms(world.now, from);
}

static bool asks_for(const char *part)
{
	bool found = strstr(world.request.path, part) != NULL;

	if (!CHECK(found))
		printf("  %s is not in %s\n", part, world.request.path);
	return found;
}

static void answer(unsigned code, const char *body)
{
	struct reply reply = kube_world_answer(code, body);

	informer_ended(&informer, world.now, &reply);
}

static void ends(enum reply_end how, unsigned code)
{
	struct reply reply = { .end = how, .code = code };

	informer_ended(&informer, world.now, &reply);
}

#define NODE(name, uid, version, ip)                                                    \
	"{\"kind\":\"Node\",\"metadata\":{\"name\":\"" name "\",\"uid\":\"" uid         \
	"\",\"resourceVersion\":\"" version "\"},\"status\":{\"addresses\":[{\"type\":" \
	"\"InternalIP\",\"address\":\"" ip "\"}]}}"
#define PAGE(version, next, items)                                            \
	"{\"kind\":\"NodeList\",\"metadata\":{\"resourceVersion\":\"" version \
	"\",\"continue\":\"" next "\"},\"items\":[" items "]}"
#define GONE                "{\"kind\":\"Status\",\"code\":410,\"message\":\"too old\"}"
#define EVENT(type, object) "{\"type\":\"" type "\",\"object\":" object "}\n"
#define BOOKMARK(version) \
	EVENT("BOOKMARK", "{\"kind\":\"Node\",\"metadata\":{\"resourceVersion\":\"" version "\"}}")

static bool piece(const char *text)
{
	return informer_piece(&informer, world.now,
			      (struct bytes){ (const uint8_t *)text, strlen(text) });
}

/* n1 and n2 are listed, and the watch on what changes has begun. */
static void begin_watching(void)
{
	begin();
	wait_for_request();
	answer(200,
	       PAGE("100", "", NODE("n1", "u1", "1", "10.0.0.1") "," NODE("n2", "u2", "2", "")));
	CHECK_INT(wait_for_request(), 0);
	asks_for("watch=1");
	informer_began(&informer, world.now);
}

TEST(lists_page_by_page)
{
	begin();
	CHECK_INT(wait_for_request(), 0);
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	CHECK(!world.request.stream);
	CHECK(!asks()); /* one at a time */
	CHECK(instant_is_never(informer_deadline(&informer)));
	answer(200, PAGE("100", "a/b=&c", NODE("n1", "u1", "1", "10.0.0.1")));
	CHECK_UINT(informer.list, 0);
	CHECK_INT(wait_for_request(), 0);
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100&continue=a%2fb%3d%26c");
	answer(200, PAGE("100", "", NODE("n2", "u2", "2", "10.0.0.2")));
	CHECK(informer.list != 0);
	CHECK_UINT(cache_count(&informer.held), 2);
	CHECK_UINT(cache_find(&informer.held, "n2")->address, 0x0a000002);
	end();
}

TEST(watches_from_the_list_on)
{
	int seconds;

	begin_watching();
	asks_for("/api/v1/nodes?");
	asks_for("allowWatchBookmarks=true");
	asks_for("&resourceVersion=100");
	CHECK(world.request.stream);
	CHECK_INT(sscanf(strstr(world.request.path, "timeoutSeconds="), "timeoutSeconds=%d",
			 &seconds),
		  1);
	CHECK(seconds >= 270 && seconds <= 330);
	CHECK(world.request.limit_ms >= (seconds + 30) * 1000);
	end();
}

TEST(takes_what_changes)
{
	begin_watching();
	cache_mark_sent(&informer.held, informer.held.n);
	CHECK(piece(EVENT("ADDED", NODE("n3", "u3", "101", "10.0.0.3"))
			    EVENT("MODIFIED", NODE("n1", "u1", "102", "10.0.0.11"))));
	CHECK_UINT(cache_count(&informer.held), 3);
	CHECK_UINT(cache_find(&informer.held, "n1")->address, 0x0a00000b);
	CHECK_STR(informer.version, "102");
	CHECK(piece(EVENT("DELETED", NODE("n2", "u2", "103", ""))));
	CHECK(!cache_find(&informer.held, "n2"));
	CHECK_UINT(informer.held.n_unsent, 3);
	CHECK(piece(BOOKMARK("150") "\n"));
	CHECK_STR(informer.version, "150");
	CHECK(piece("{\"type\":\"BOOKM"));
	CHECK_STR(informer.version, "150");
	end();
}

TEST(goes_on_where_a_watch_ended)
{
	static const struct {
		enum reply_end end;
		int64_t after_ms;
	} ways[] = {
		{ REPLY_ANSWERED, 300000 },
		{ REPLY_CUT, 20000 },
		{ REPLY_SILENT, 330000 },
		{ REPLY_STOPPED, 150000 },
	};

	begin_watching();
	for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
		CHECK(piece(i % 2 ? BOOKMARK("201") : BOOKMARK("200")));
		CHECK(piece("half a li"));
		kube_world_wait(&world, ways[i].after_ms);
		ends(ways[i].end, 200);
		CHECK(wait_for_request() <= 500);
		asks_for(i % 2 ? "resourceVersion=201" : "resourceVersion=200");
		CHECK_INT(informer.failure.kind, FAILURE_NONE);
		informer_began(&informer, world.now);
	}
	end();
}

TEST(notices_silence)
{
	begin_watching();
	/* nothing has happened yet, so there is nothing to say */
	CHECK(instant_is_never(informer_deadline(&informer)));
	kube_world_wait(&world, INFORMER_SILENCE_MS + 1);
	CHECK(!informer_is_silent(&informer, world.now));
	CHECK(piece(BOOKMARK("150")));
	kube_world_wait(&world, INFORMER_SILENCE_MS - 1);
	CHECK(!informer_is_silent(&informer, world.now));
	CHECK_INT(instant_diff_ms(informer_deadline(&informer), world.now), 1);
	kube_world_wait(&world, 1);
	CHECK(informer_is_silent(&informer, world.now));
	ends(REPLY_STOPPED, 200);
	/* of the next one nothing is known */
	wait_for_request();
	CHECK(instant_is_never(informer_deadline(&informer)));
	end();
}

TEST(begins_anew_when_a_list_is_forgotten)
{
	begin();
	wait_for_request();
	answer(200, PAGE("100", "next", NODE("n1", "u1", "1", "")));
	wait_for_request();
	asks_for("continue=next");
	answer(410, GONE);
	CHECK(wait_for_request() <= 500);
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	answer(200, PAGE("120", "", NODE("n2", "u2", "2", "")));
	CHECK(!cache_find(&informer.held, "n1"));
	CHECK_UINT(cache_count(&informer.held), 1);
	end();
}

TEST(asks_for_the_same_page_again)
{
	begin();
	wait_for_request();
	answer(200, PAGE("100", "next", NODE("n1", "u1", "1", "")));
	wait_for_request();
	answer(500, "{}");
	CHECK_INT(informer.failure.kind, FAILURE_BUSY);
	CHECK(wait_for_request() > 0);
	asks_for("continue=next");
	answer(200, PAGE("100", "", ""));
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	CHECK_UINT(cache_count(&informer.held), 1);
	end();
}

/* The old list stays in force until the new one is whole. */
static void lists_anew_when_the_past_is_forgotten(bool as_event)
{
	uint64_t before;

	begin_watching();
	before = informer.list;
	if (as_event) {
		CHECK(!piece(BOOKMARK("150") EVENT("ERROR", GONE) BOOKMARK("160")));
		ends(REPLY_STOPPED, 200);
	} else {
		answer(410, GONE);
	}
	CHECK(wait_for_request() <= 500);
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	answer(200, PAGE("200", "next", NODE("n3", "u3", "3", "")));
	CHECK_UINT(informer.list, before);
	CHECK_UINT(cache_count(&informer.held), 2);
	wait_for_request();
	answer(200, PAGE("200", "", ""));
	CHECK(informer.list != before);
	CHECK_UINT(cache_count(&informer.held), 1);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	wait_for_request();
	asks_for("resourceVersion=200");
	end();
}

TEST(lists_anew_after_410)
{
	lists_anew_when_the_past_is_forgotten(false);
	lists_anew_when_the_past_is_forgotten(true);
}

TEST(waits_as_asked)
{
	struct reply reply = kube_world_answer(429, "{}");
	int64_t ms;

	begin();
	wait_for_request();
	reply.retry_after_ms = 40000;
	informer_ended(&informer, world.now, &reply);
	CHECK_INT(informer.failure.kind, FAILURE_BUSY);
	ms = wait_for_request();
	CHECK(ms >= 40000 && ms <= 50000);
	end();
}

/* A list is large: whoever answers each watch with nonsense, or ends it at once, must not get us to
 * list without a pause. */
static void does_not_list_without_end(const char *answered)
{
	int64_t ms = 0;

	begin();
	for (int i = 0; i < 12; i++) {
		ms = wait_for_request();
		answer(200, PAGE("100", "", NODE("n1", "u1", "1", "")));
		CHECK_INT(wait_for_request(), 0);
		if (!answered) {
			answer(410, GONE);
			continue;
		}
		informer_began(&informer, world.now);
		CHECK(!piece(BOOKMARK("101")) || !piece(answered));
		ends(REPLY_STOPPED, 200);
	}
	CHECK(ms >= BACKOFF_MAX_MS / 2);
	end();
}

TEST(does_not_list_without_a_pause)
{
	does_not_list_without_end(NULL);
	does_not_list_without_end("nonsense\n");
	does_not_list_without_end(EVENT("ERROR", GONE));
	does_not_list_without_end(EVENT("ERROR", "{\"kind\":\"Status\",\"code\":500}"));
}

TEST(does_not_watch_without_a_pause)
{
	int64_t ms = 0;

	begin_watching();
	for (int i = 0; i < 12; i++) {
		CHECK(piece(BOOKMARK("101")));
		ends(REPLY_ANSWERED, 200);
		ms = wait_for_request();
		asks_for("watch=1");
		informer_began(&informer, world.now);
	}
	CHECK(ms >= BACKOFF_MAX_MS / 2);
	/* one that lives makes up for it */
	kube_world_wait(&world, 10000);
	ends(REPLY_CUT, 200);
	CHECK(wait_for_request() <= 500);
	end();
}

static void nonsense(const char *text)
{
	begin_watching();
	CHECK(!piece(text));
	ends(REPLY_STOPPED, 200);
	CHECK_SCREEN(informer.failure.text);
	wait_for_request();
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	answer(200, PAGE("200", "", NODE("n1", "u1", "1", "")));
	/* a list is no proof that watches work */
	CHECK_SCREEN(informer.failure.text);
	wait_for_request();
	informer_began(&informer, world.now);
	CHECK_SCREEN(informer.failure.text);
	CHECK(piece(BOOKMARK("201")));
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	end();
}

TEST(lists_anew_after_nonsense)
{
	static char line[KUBE_ANSWER_MAX + 2];

	nonsense("nonsense\n");
	nonsense(EVENT("ADDED", "{}"));
	nonsense(EVENT("ERROR", "{\"kind\":\"Status\",\"code\":403,\"message\":\"no more\"}"));
	memset(line, 'x', sizeof(line) - 1);
	nonsense(line);
}

TEST(a_watch_that_is_refused)
{
	begin_watching();
	kube_world_wait(&world, 300000);
	ends(REPLY_ANSWERED, 200);
	wait_for_request();
	answer(403, "{\"kind\":\"Status\",\"message\":\"no watch\"}");
	CHECK_INT(informer.failure.kind, FAILURE_FORBIDDEN);
	CHECK_SCREEN(informer.failure.text);
	wait_for_request();
	asks_for("resourceVersion=100");
	informer_began(&informer, world.now);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	/* what no API server says of a watch: begin with a list */
	kube_world_wait(&world, 300000);
	ends(REPLY_ANSWERED, 200);
	wait_for_request();
	answer(400, "{}");
	wait_for_request();
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	end();
}

static void unavailable(enum reply_end how, enum failure_kind kind)
{
	int64_t ms = 0;

	begin_watching();
	ends(REPLY_CUT, 200);
	for (int i = 0; i < 12; i++) {
		ms = wait_for_request();
		asks_for("resourceVersion=100");
		ends(how, 0);
		CHECK_INT(informer.failure.kind, kind);
	}
	CHECK(ms >= BACKOFF_MAX_MS / 2 && ms <= BACKOFF_MAX_MS);
	wait_for_request();
	informer_began(&informer, world.now);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	CHECK_UINT(cache_count(&informer.held), 2);
	end();
}

TEST(goes_on_when_the_api_server_was_away)
{
	unavailable(REPLY_UNREACHABLE, FAILURE_UNAVAILABLE);
	unavailable(REPLY_SILENT, FAILURE_UNAVAILABLE);
	unavailable(REPLY_UNTRUSTED, FAILURE_IDENTITY);
	unavailable(REPLY_NO_JWT, FAILURE_JWT);
	unavailable(REPLY_NO_CA, FAILURE_IDENTITY);
}

/* The API server has often forgotten the changes meanwhile: then we list at once. */
TEST(lists_at_once_when_it_was_away_for_long)
{
	begin_watching();
	kube_world_wait(&world, 60000);
	ends(REPLY_CUT, 200);
	for (int i = 0; i < 12; i++) {
		wait_for_request();
		ends(REPLY_UNREACHABLE, 0);
	}
	wait_for_request();
	answer(410, GONE);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	CHECK(wait_for_request() <= 1000);
	CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	end();
}

static void list_fails(enum reply_end how, unsigned code, const char *body, enum failure_kind kind)
{
	struct reply reply = kube_world_answer(code, body);

	begin();
	wait_for_request();
	answer(200, PAGE("100", "next", NODE("n1", "u1", "1", "")));
	wait_for_request();
	reply.end = how;
	informer_ended(&informer, world.now, &reply);
	CHECK_INT(informer.failure.kind, kind);
	CHECK(wait_for_request() >= 250);
	/* nonsense: with the page, all before it */
	if (code == 200 && how == REPLY_ANSWERED)
		CHECK_STR(world.request.path, "/api/v1/nodes?limit=100");
	else
		asks_for("continue=next");
	CHECK_UINT(informer.list, 0);
	end();
}

TEST(each_way_a_list_fails)
{
	list_fails(REPLY_ANSWERED, 200, "{}", FAILURE_UNEXPECTED);
	list_fails(REPLY_ANSWERED, 200, PAGE("1", "", "{}"), FAILURE_UNEXPECTED);
	list_fails(REPLY_ANSWERED, 401, "{}", FAILURE_JWT);
	list_fails(REPLY_ANSWERED, 403, "{}", FAILURE_FORBIDDEN);
	list_fails(REPLY_ANSWERED, 503, "{}", FAILURE_BUSY);
	list_fails(REPLY_ANSWERED, 302, "", FAILURE_UNEXPECTED);
	list_fails(REPLY_CUT, 200, "", FAILURE_UNAVAILABLE);
	list_fails(REPLY_SILENT, 200, "", FAILURE_UNAVAILABLE);
	list_fails(REPLY_UNREACHABLE, 0, "", FAILURE_UNAVAILABLE);
}

/* Nodes so large that a page of the usual number is too much: not one of them is left out. */
TEST(asks_for_fewer_when_they_are_large)
{
	static const char *const limits[] = { "limit=100&", "limit=50&", "limit=25&", "limit=12&",
					      "limit=6&",   "limit=3&",  "limit=1&" };
	enum { N = ARRAY_SIZE(limits) };

	begin();
	wait_for_request();
	answer(200, PAGE("1", "second", NODE("n1", "u1", "1", "")));
	for (size_t i = 0; i < N; i++) {
		wait_for_request();
		asks_for(limits[i]);
		asks_for("continue=second");
		CHECK_INT(informer.failure.kind, FAILURE_NONE);
		ends(REPLY_TOO_LONG, 200);
	}
	CHECK_INT(informer.failure.kind, FAILURE_UNEXPECTED);
	wait_for_request();
	answer(200, PAGE("1", "", NODE("n2", "u2", "2", "")));
	CHECK_UINT(cache_count(&informer.held), 2);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	end();
}

/* As many in one page as there may be, in the second one more. */
TEST(takes_no_more_nodes_than_it_may)
{
	size_t room = 100 * (KUBE_LIST_MAX + 1);
	char *body = malloc(room);
	size_t len = 0;

	begin();
	wait_for_request();
	len += (size_t)sprintf(body, "{\"kind\":\"NodeList\",\"metadata\":{\"resourceVersion\":"
				     "\"1\",\"continue\":\"next\"},\"items\":[");
	for (size_t i = 0; i < KUBE_LIST_MAX; i++)
		len += (size_t)sprintf(body + len,
				       "{\"metadata\":{\"name\":\"n%zu\",\"uid\":\"u\","
				       "\"resourceVersion\":\"1\"}},",
				       i);
	sprintf(body + len - 1, "]}");
	answer(200, body);
	CHECK_INT(informer.failure.kind, FAILURE_NONE);
	wait_for_request();
	answer(200, PAGE("1", "", NODE("more", "u", "1", "")));
	CHECK_INT(informer.failure.kind, FAILURE_UNEXPECTED);
	CHECK_SCREEN(informer.failure.text);
	CHECK_UINT(informer.list, 0);
	end();
	free(body);
}
