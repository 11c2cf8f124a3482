/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster's Secret as the minutes pass: changed, deleted, damaged. */
#include "kube/secret.h"

#include "lib/kube_world.h"

#define SECRET(base64) "{\"kind\":\"Secret\",\"data\":{\"secret\":\"" base64 "\"}}"
#define ONE            SECRET("b25lCg==")
#define TWO            SECRET("dHdvCg==")

static const uint8_t fresh[SECRET_RANDOM_BYTES] = { 0xab, [31] = 0xcd };

static struct world world;
static struct secret secret;

static bool asks(void)
{
	return secret_request(&secret, world.now, fresh, &world.arena, &world.request);
}

static void exchange(const char *method, unsigned code, const char *body)
{
	struct reply reply = kube_world_answer(code, body);

	REQUIRE(asks());
	CHECK_STR(world.request.method, method);
	secret_ended(&secret, world.now, &reply);
}

static bool holds(const char *file)
{
	return bytes_are(secret_file(&secret), file);
}

static void begin(void)
{
	kube_world_init(&world, 3);
	secret = (struct secret){ .context = &world_context };
	CHECK(holds(""));
	exchange("GET", 200, ONE);
	CHECK(holds("one\n"));
}

static void next_minute(unsigned code, const char *body)
{
	CHECK(!asks());
	kube_world_wait(&world, SECRET_AGAIN_MS * 11 / 10);
	exchange("GET", code, body);
}

TEST(follows_a_change)
{
	begin();
	next_minute(200, TWO);
	CHECK(holds("two\n"));
	kube_world_done(&world);
}

TEST(replaces_a_deleted_one)
{
	begin();
	next_minute(404, "{}");
	exchange("POST", 201, TWO);
	CHECK(holds("one\n"));
	exchange("GET", 200, world.request.body);
	CHECK(holds("ab000000000000000000000000000000000000000000000000000000000000cd\n"));
	kube_world_done(&world);
}

TEST(keeps_the_last_good_file)
{
	begin();
	next_minute(200, SECRET("dHdv!"));
	CHECK_SCREEN(secret.failure.text);
	CHECK(holds("one\n"));
	next_minute(403, "{}");
	CHECK_INT(secret.failure.kind, FAILURE_FORBIDDEN);
	CHECK(holds("one\n"));
	next_minute(200, ONE);
	CHECK_INT(secret.failure.kind, FAILURE_NONE);
	kube_world_done(&world);
}

/* A quota; or somebody deletes it again and again. */
TEST(does_not_create_without_a_pause)
{
	struct instant began;

	begin();
	next_minute(404, "{}");
	exchange("POST", 409, REFUSAL("Conflict", "quota"));
	CHECK(secret.failure.kind != FAILURE_NONE);
	began = world.now;
	for (unsigned i = 0; i < 20; i++) {
		CHECK(!asks());
		world.now = secret.backoff.due;
		exchange("POST", i % 2 ? 201 : 409, REFUSAL("AlreadyExists", "weft"));
		CHECK_INT(secret.failure.kind, FAILURE_NONE);
		exchange("GET", 404, "{}");
	}
	CHECK(instant_diff_ms(world.now, began) > 15 * 10000);
	kube_world_done(&world);
}

TEST(never_creates_an_own_one)
{
	begin();
	secret.existing = "ours";
	next_minute(404, "{}");
	CHECK_STR(world.request.path, "/api/v1/namespaces/weft/secrets/ours");
	CHECK_INT(secret.failure.kind, FAILURE_CONTENT);
	CHECK(holds("one\n"));
	next_minute(200, TWO);
	CHECK_INT(secret.failure.kind, FAILURE_NONE);
	CHECK(holds("two\n"));
	kube_world_done(&world);
}
