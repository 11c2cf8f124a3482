/* SPDX-License-Identifier: Apache-2.0 */
/* NetworkUnavailable=False: when it is set, and how often. */
#include "kube/own_node.h"

#include "lib/kube_world.h"

static struct world world;
static struct condition condition;
static struct cache nodes;
static bool ready;

static void put(const char *uid, bool network_up)
{
	struct k8s_item node = { .name = "n1", .network_up = network_up };

	strcpy(node.uid, uid);
	cache_put(&nodes, &node);
}

static void begin(void)
{
	kube_world_init(&world, 3);
	nodes = (struct cache){ 0 };
	condition = (struct condition){ .context = &world_context };
	ready = true;
}

static void end(void)
{
	cache_done(&nodes);
	kube_world_done(&world);
}

static bool asks(void)
{
	return own_node_condition_request(&condition, world.now, 1767323045, ready, &nodes,
					  &world.arena, &world.request);
}

static void answer(unsigned code)
{
	struct reply reply = kube_world_answer(code, "{}");

	own_node_condition_ended(&condition, world.now, &reply);
}

static void sets_it(const char *uid, unsigned code)
{
	put(uid, false);
	CHECK(asks());
	answer(code);
}

TEST(sets_it_when_the_agent_is_ready)
{
	begin();
	ready = false;
	CHECK(!asks());
	put("u", false);
	CHECK(!asks());
	ready = true;
	REQUIRE(asks());
	CHECK_STR(world.request.method, "PATCH");
	CHECK_STR(world.request.path, "/api/v1/nodes/n1/status");
	CHECK_STR(world.request.type, "application/strategic-merge-patch+json");
	CHECK(strstr(world.request.body, "\"lastTransitionTime\":\"2026-01-02T03:04:05Z\""));
	CHECK(!asks()); /* one at a time */
	answer(200);
	put("u", true);
	kube_world_wait(&world, 1000000);
	CHECK(!asks());
	end();
}

TEST(a_minute_without_the_agent_makes_it_true)
{
	begin();
	cache_put(&nodes,
		  &(struct k8s_item){
			  .name = "n1", .uid = "u", .network_up = true, .network_ours = true });
	CHECK(!asks());
	ready = false;
	kube_world_wait(&world, 59000);
	CHECK(!asks());
	kube_world_wait(&world, 1000);
	REQUIRE(asks());
	CHECK(strstr(world.request.body, "\"True\""));
	answer(200);
	cache_put(&nodes, &(struct k8s_item){ .name = "n1", .uid = "u", .network_ours = true });
	kube_world_wait(&world, 100000);
	CHECK(!asks());
	ready = true;
	REQUIRE(asks());
	CHECK(strstr(world.request.body, "\"False\""));
	end();
}

/* The Node has no condition, or another network's. The taint of True would outlast Weft. */
TEST(only_its_own_false_becomes_true)
{
	for (int other_is_up = 0; other_is_up <= 1; other_is_up++) {
		begin();
		ready = false;
		put("u", other_is_up);
		CHECK(!asks());
		kube_world_wait(&world, 1000000);
		CHECK(!asks());
		end();
	}
}

TEST(leaves_it_alone_when_it_is_there)
{
	begin();
	CHECK(!asks()); /* nobody knows this node */
	put("u", true);
	CHECK(!asks());
	end();
}

TEST(sets_it_again_when_it_is_lost)
{
	begin();
	sets_it("u", 200);
	put("u", true);
	CHECK(!asks());
	sets_it("u", 200);
	end();
}

/* The node was deleted and registered again: at once, whatever was before. */
TEST(sets_it_for_another_node_of_the_name)
{
	begin();
	sets_it("u", 403);
	CHECK(!asks());
	cache_remove(&nodes, "n1", "u");
	CHECK(!asks());
	CHECK_INT(condition.failure.kind, FAILURE_NONE);
	sets_it("u2", 200);
	end();
}

/* A success that nobody sees, and a failure: both again, and less and less often. */
static void waits_longer_each_time(unsigned code)
{
	int64_t ms = 0;

	begin();
	put("u", false);
	for (int i = 0; i < 12; i++) {
		for (ms = 0; !asks(); ms += 50) {
			REQUIRE(ms <= BACKOFF_MAX_MS);
			kube_world_wait(&world, 50);
		}
		answer(code);
		CHECK_INT(condition.failure.kind, code == 200 ? FAILURE_NONE : FAILURE_FORBIDDEN);
	}
	CHECK(ms >= BACKOFF_MAX_MS / 2 && ms <= BACKOFF_MAX_MS + 50);
	/* once seen, all is forgotten */
	put("u", true);
	CHECK(!asks());
	CHECK_INT(condition.failure.kind, FAILURE_NONE);
	sets_it("u", 200);
	end();
}

TEST(does_not_insist)
{
	waits_longer_each_time(200);
	waits_longer_each_time(403);
}
