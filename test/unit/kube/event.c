/* SPDX-License-Identifier: Apache-2.0 */
/* How often the Event about lost pods is written. system/kube reads a real one. */
#include "kube/own_node.h"

#include "lib/kube_world.h"

static struct world world;
static const char *why_down = "";
static struct notice notice = { .context = &world_context };

static bool writes_after(int64_t ms, const char *text, unsigned code)
{
	struct cache_item node = { .name = (char *)"n1", .uid = "u1" };
	struct reply reply = kube_world_answer(code, "{}");

	kube_world_wait(&world, ms);
	if (!own_node_notice_request(&notice, world.now, 0, why_down, text, &node, &world.arena,
				     &world.request))
		return false;
	own_node_notice_ended(&notice, &reply);
	return true;
}

TEST(one_event_is_written_once_a_minute_at_most)
{
	kube_world_init(&world, 1);
	CHECK(!own_node_notice_request(&notice, world.now, 0, "", "a", NULL, &world.arena,
				       &world.request));
	CHECK(!writes_after(0, "", 201));
	REQUIRE(writes_after(0, "a", 201));
	CHECK_STR(world.request.path, "/api/v1/namespaces/default/events/n1.weft");
	CHECK(!writes_after(NOTICE_PAUSE_MS - 1, "b", 200));
	CHECK(writes_after(1, "b", 403));
	CHECK(!writes_after(NOTICE_PAUSE_MS - 1, "b", 200));
	CHECK(writes_after(1, "b", 200));
	CHECK(!writes_after(NOTICE_REFRESH_MS - 1, "b", 200));
	CHECK(writes_after(1, "b", 200));
	CHECK(!writes_after(NOTICE_REFRESH_MS, "", 200));

	why_down = "no range";
	CHECK(!writes_after(0, "", 200));
	CHECK(!writes_after(NOTICE_PATIENCE_MS - 1, "", 200));
	CHECK(writes_after(1, "", 200));
	kube_world_done(&world);
}
