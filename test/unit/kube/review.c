/* SPDX-License-Identifier: Apache-2.0 */
/* Which answers of the API server prove a node, and which prove that a Node is gone. */
#include "kube/call.h"

#include "lib/kube_world.h"

#define RESULT(name) WEFT__LOCAL__FINDING__RESULT__##name

static struct world world;
static struct question question;
static struct failure failure;

static bool asks(const char *jwt, const char *node)
{
	Weft__Local__Question from = { .jwt = { strlen(jwt), (uint8_t *)jwt },
				       .node = (char *)node };

	return call_question_request(&question, &from, &world.arena, &world.request);
}

static Weft__Local__Finding__Result finding(const char *jwt, unsigned code, const char *body)
{
	struct reply reply = kube_world_answer(code, body);

	REQUIRE(asks(jwt, "n2"));
	call_question_ended(&question, &reply, &world_context, &failure);
	CHECK_INT(question.state, QUESTION_ANSWERED);
	return question.finding.result;
}

static Weft__Local__Finding__Result review(const char *valid, const char *audience,
					   const char *account, const char *node)
{
	return finding("a.b.c", 201,
		       arena_printf(&world.arena,
				    "{\"kind\":\"TokenReview\",\"status\":{\"authenticated\":%s,"
				    "\"audiences\":[\"%s\"],\"user\":{\"username\":"
				    "\"system:serviceaccount:%s\",\"extra\":{"
				    "\"authentication.kubernetes.io/node-name\":[\"%s\"],"
				    "\"authentication.kubernetes.io/node-uid\":[\"u\"]}}}}",
				    valid, audience, account, node));
}

TEST(only_an_agents_pod_proves_its_node)
{
	kube_world_init(&world, 1);
	CHECK_INT(review("true", "weft", "weft:weft", "n3"), RESULT(YES));
	CHECK(strstr(world.request.body, "{\"audiences\":[\"weft\"],\"token\":\"a.b.c\"}"));
	CHECK_STR(question.finding.node, "n3");
	CHECK_STR(question.finding.node_uid, "u");
	CHECK_INT(review("false", "weft", "weft:weft", "n3"), RESULT(NO));
	CHECK_INT(review("true", "api", "weft:weft", "n3"), RESULT(NO));
	CHECK_INT(review("true", "weft", "tenant:weft", "n3"), RESULT(NO));
	CHECK_INT(review("true", "weft", "weft:weft2", "n3"), RESULT(NO));
	CHECK_INT(review("true", "weft", "weft:weft", ""), RESULT(NO));
	CHECK_INT(finding("a.b.c", 200, "{}"), RESULT(FAILED));
	CHECK_INT(finding("a.b.c", 500, "{\"kind\":\"Status\",\"message\":\"a.b.c\"}"),
		  RESULT(FAILED));
	CHECK(*failure.text && !strstr(failure.text, "a.b.c"));
	kube_world_done(&world);
}

TEST(only_the_api_server_says_gone)
{
	kube_world_init(&world, 1);
	CHECK_INT(finding("", 200, "{}"), RESULT(YES));
	CHECK_STR(world.request.path, "/api/v1/nodes/n2");
	CHECK_INT(finding("", 404, REFUSAL("NotFound", "n2")), RESULT(NO));
	CHECK_INT(finding("", 404, REFUSAL("NotFound", "")), RESULT(FAILED));
	CHECK_INT(finding("", 404, "<html>"), RESULT(FAILED));
	CHECK_INT(finding("", 403, REFUSAL("Forbidden", "n2")), RESULT(FAILED));
	kube_world_done(&world);
}

TEST(a_liar_does_not_choose_the_request)
{
	kube_world_init(&world, 1);
	CHECK(!asks("", "n1/proxy") && !asks("", "..") && !asks("", "n?watch=1") && !asks("", ""));
	CHECK(!asks("a\nb", ""));
	CHECK_INT(question.state, QUESTION_ANSWERED);
	kube_world_done(&world);
}
