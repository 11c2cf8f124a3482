/* SPDX-License-Identifier: Apache-2.0 */
/* Taking back the Node's condition: only if it is ours, and only from what was read. */
#include "kube/own_node.h"

#include "base/array.h"
#include "lib/kube_world.h"

#define NODE(conditions)                                                                          \
	"{\"kind\":\"Node\",\"metadata\":{\"name\":\"n1\",\"uid\":\"u\",\"resourceVersion\":"     \
	"\"71\"},\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}" conditions \
	"]}}"
#define NETWORK(status, reason) \
	",{\"type\":\"NetworkUnavailable\",\"status\":\"" status "\",\"reason\":\"" reason "\"}"

static struct world world;
static struct reset reset;

static void begin(void)
{
	kube_world_init(&world, 7);
	reset = (struct reset){ .context = &world_context };
}

static bool asks(void)
{
	return own_node_reset_request(&reset, world.now, &world.arena, &world.request);
}

static void must_ask(const char *method)
{
	if (!asks()) {
		world.now = reset.backoff.due;
		REQUIRE(asks());
	}
	CHECK_STR(world.request.method, method);
	CHECK(!asks()); /* one at a time */
}

static void answer(unsigned code, const char *body)
{
	struct reply reply = kube_world_answer(code, body);

	own_node_reset_ended(&reset, world.now, &reply);
}

/* Weft is gone, and the Node is asked for. */
static void begin_reading(void)
{
	begin();
	must_ask("GET");
	CHECK_STR(world.request.path,
		  "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/weft");
	answer(404, "{}");
	must_ask("GET");
	CHECK_STR(world.request.path, "/api/v1/nodes/n1");
}

static void must_be_over(void)
{
	CHECK_INT(reset.state, RESET_OVER);
	kube_world_wait(&world, 3600 * 1000);
	CHECK(!asks());
	kube_world_done(&world);
}

TEST(removes_ours)
{
	begin_reading();
	answer(200, NODE(NETWORK("False", "WeftIsUp")));
	must_ask("PATCH");
	CHECK_STR(world.request.path, "/api/v1/nodes/n1/status");
	CHECK_STR(world.request.type, "application/strategic-merge-patch+json");
	CHECK_STR(world.request.body, "{\"metadata\":{\"resourceVersion\":\"71\"},\"status\":{"
				      "\"conditions\":[{\"type\":\"NetworkUnavailable\",\"$patch\":"
				      "\"delete\"}]}}");
	answer(200, "{}");
	must_be_over();
}

TEST(leaves_what_is_not_ours)
{
	static const char *const bodies[] = { NODE(""), NODE(NETWORK("False", "OtherIsUp")),
					      NODE(NETWORK("True", "NoRouteCreated")) };

	for (size_t i = 0; i < ARRAY_SIZE(bodies); i++) {
		begin_reading();
		answer(200, bodies[i]);
		must_be_over();
	}
	begin_reading();
	answer(404, "{}");
	must_be_over();
}

/* Another network said so of itself between our question and our answer. */
TEST(reads_again_what_was_changed)
{
	begin_reading();
	answer(200, NODE(NETWORK("False", "WeftIsUp")));
	must_ask("PATCH");
	answer(409, "{\"kind\":\"Status\",\"code\":409}");
	CHECK(!asks()); /* at once: who changes it may do so again */
	must_ask("GET");
	answer(200, NODE(NETWORK("False", "OtherIsUp")));
	must_be_over();
}

TEST(tries_until_it_may)
{
	begin_reading();
	answer(403, "{\"kind\":\"Status\",\"code\":403,\"message\":\"nodes n1 is forbidden\"}");
	CHECK_INT(reset.failure.kind, FAILURE_FORBIDDEN);
	CHECK_SCREEN(reset.failure.text);
	must_ask("GET");
	answer(200, "no Node");
	CHECK_INT(reset.failure.kind, FAILURE_UNEXPECTED);
	must_ask("GET");
	answer(200, NODE(NETWORK("False", "WeftIsUp")));
	CHECK_INT(reset.failure.kind, FAILURE_NONE);
	must_ask("PATCH");
	answer(503, "{}");
	CHECK_INT(reset.failure.kind, FAILURE_BUSY);
	must_ask("PATCH");
	answer(404, "{}");
	must_be_over();
}

TEST(waits_until_weft_is_gone)
{
	begin();
	for (unsigned i = 0; i < 100; i++) {
		REQUIRE(asks());
		CHECK_STR(world.request.path,
			  "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/weft");
		answer(200, "{\"kind\":\"ClusterRoleBinding\"}");
		CHECK_INT(reset.failure.kind, FAILURE_NONE);
		CHECK(!asks());
		kube_world_wait(&world, RESET_POLL_MS);
	}
	REQUIRE(asks());
	answer(403, "{\"kind\":\"Status\",\"code\":403,\"message\":\"no\"}");
	CHECK_INT(reset.failure.kind, FAILURE_FORBIDDEN);
	CHECK_INT(reset.state, RESET_WAITING);
	must_ask("GET");
	answer(404, "{}");
	CHECK_INT(reset.failure.kind, FAILURE_NONE);
	CHECK_INT(reset.state, RESET_READING);
	kube_world_done(&world);
}
