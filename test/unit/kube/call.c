/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's calls as requests, and what each answer of the API server may mean. */
#include "kube/call.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/array.h"
#include "lib/kube_world.h"

#define TYPE(name)   WEFT__LOCAL__CALL__TYPE__##name
#define RESULT(name) WEFT__LOCAL__CALLED__RESULT__##name
#define MAPS         "/api/v1/namespaces/weft/configmaps"
#define LEASES       "/apis/coordination.k8s.io/v1/namespaces/weft/leases"

static struct world world;
static struct kube_call call;

static const char *ask(Weft__Local__Call__Type type, const char *replaces)
{
	Weft__Local__Call from = { .id = 9,
				   .type = type,
				   .replaces = (char *)replaces,
				   .head = (char *)"a=b",
				   .value = { 4, (uint8_t *)"rows" } };

	REQUIRE(call_request(&call, &from, &world_context, (struct timespec){ 1, 2000 },
			     &world.arena, &world.request));
	return arena_printf(&world.arena, "%s %s", world.request.method, world.request.path);
}

static const Weft__Local__Called *answer(Weft__Local__Call__Type type, unsigned code,
					 const char *body)
{
	struct reply reply = kube_world_answer(code, body);

	ask(type, "7");
	return call_ended(&call, &reply, &world_context, &world.arena);
}

TEST(only_the_head_may_come_from_a_cache)
{
	kube_world_init(&world, 1);
	CHECK_STR(ask(TYPE(READ_HEAD), ""), "GET " MAPS "/weft-ledger?resourceVersion=0");
	CHECK(world.request.metadata_only);
	CHECK_STR(ask(TYPE(READ_LEDGER), ""), "GET " MAPS "/weft-ledger");
	CHECK_STR(ask(TYPE(READ_LEASE), ""), "GET " LEASES "/weft-leader");
	kube_world_done(&world);
}

TEST(a_write_names_what_it_replaces)
{
	const Weft__Local__Called *read;

	kube_world_init(&world, 1);
	CHECK_STR(ask(TYPE(WRITE_LEDGER), ""), "POST " MAPS);
	CHECK_STR(ask(TYPE(WRITE_LEDGER), "41"), "PUT " MAPS "/weft-ledger");
	read = answer(TYPE(READ_LEDGER), 200, world.request.body);
	CHECK(read->id == 9 && read->result == RESULT(DONE));
	CHECK_STR(read->revision, "41");
	CHECK_STR(read->head, "a=b");
	CHECK(bytes_are((struct bytes){ read->value.data, read->value.len }, "rows"));
	CHECK_STR(ask(TYPE(WRITE_LEASE), ""), "POST " LEASES);
	CHECK_STR(ask(TYPE(WRITE_LEASE), "42"), "PUT " LEASES "/weft-leader");
	CHECK(strstr(world.request.body, "\"1970-01-01T00:00:01.000002Z\""));
	read = answer(TYPE(READ_LEASE), 200, world.request.body);
	CHECK_STR(read->revision, "42");
	CHECK_STR(read->holder, "n1");
	kube_world_done(&world);
}

TEST(only_the_api_server_says_absent_or_changed)
{
	static const struct {
		unsigned code;
		const char *body;
		Weft__Local__Called__Result of_read, of_write;
	} rows[] = {
		{ 404, REFUSAL("NotFound", KUBE_LEDGER), RESULT(DONE), RESULT(CHANGED) },
		{ 409, REFUSAL("Conflict", KUBE_LEDGER), RESULT(FAILED), RESULT(CHANGED) },
		{ 409, REFUSAL("AlreadyExists", KUBE_LEDGER), RESULT(FAILED), RESULT(CHANGED) },
		{ 404, "<html>", RESULT(FAILED), RESULT(FAILED) },
		{ 404, REFUSAL("NotFound", "weft"), RESULT(FAILED), RESULT(FAILED) },
		{ 403, REFUSAL("Forbidden", KUBE_LEDGER), RESULT(FAILED), RESULT(FAILED) },
		{ 200, "{}", RESULT(FAILED), RESULT(FAILED) },
	};

	kube_world_init(&world, 1);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		CHECK_INT(answer(TYPE(READ_LEDGER), rows[i].code, rows[i].body)->result,
			  rows[i].of_read);
		CHECK_INT(answer(TYPE(WRITE_LEDGER), rows[i].code, rows[i].body)->result,
			  rows[i].of_write);
	}
	CHECK_SCREEN(answer(TYPE(WRITE_LEASE), 403,
			    "{\"kind\":\"Status\",\"message\":\"policy denied request: no\"}")
			     ->text);
	kube_world_done(&world);
}

/* Of so many zeroes, stored without the last `cut` bytes. */
static size_t length_read(uInt len, size_t cut)
{
	static uint8_t zeroes[WEFT_LEDGER_MAX + 1], packed[1 << 16];
	z_stream z = {
		.next_in = zeroes, .avail_in = len, .next_out = packed, .avail_out = sizeof(packed)
	};
	struct bytes value = { packed };
	const Weft__Local__Called *read;

	REQUIRE(deflateInit2(&z, 1, Z_DEFLATED, 31, 8, 0) == Z_OK);
	REQUIRE(deflate(&z, Z_FINISH) == Z_STREAM_END);
	deflateEnd(&z);
	value.len = z.total_out - cut;
	read = answer(TYPE(READ_LEDGER), 200,
		      k8s_ledger_encode("weft", "7", "", value, &world.arena));
	CHECK_STR(read->revision, "7");
	return read->value.len;
}

TEST(an_oversized_or_damaged_value_is_empty)
{
	kube_world_init(&world, 1);
	CHECK_UINT(length_read(WEFT_LEDGER_MAX, 0), WEFT_LEDGER_MAX);
	CHECK_UINT(length_read(WEFT_LEDGER_MAX + 1, 0), 0);
	CHECK_UINT(length_read(100, 1), 0);
	kube_world_done(&world);
}
