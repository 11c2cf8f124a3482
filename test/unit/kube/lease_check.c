/* SPDX-License-Identifier: Apache-2.0 */
/* When the holder of the Lease tries the admission policy, and what each answer means. */
#include "kube/call.h"

#include "kube_world.h"

static struct world world;
static struct audit audit;

static bool asks_after(int64_t ms)
{
	world_wait(&world, ms);
	return audit_request(&audit, world.now, &world_context, &world.arena, &world.request);
}

static bool warns_after(unsigned code, const char *body)
{
	struct reply reply = world_answer(code, body);

	audit_ended(&audit, &reply);
	return audit_warns(&audit, world.now);
}

static void only_a_fresh_lease_is_tried_once_a_minute(void)
{
	CHECK(!asks_after(0));
	audit.renewed_at = world.now;
	CHECK(!asks_after(AUDIT_EARLIEST_MS - 1));
	REQUIRE(asks_after(1));
	CHECK_STR(world.request.path, "/api/v1/namespaces/weft/configmaps?dryRun=All");
	CHECK(!asks_after(1));
	CHECK(!asks_after(AUDIT_PAUSE_MS));
	audit.renewed_at = world.now;
	CHECK(asks_after(AUDIT_LATEST_MS));
}

static void only_a_verdict_changes_the_warning(void)
{
	audit = (struct audit){ .renewed_at = world.now };
	CHECK(!warns_after(500, ""));
	CHECK(warns_after(409, REFUSAL("AlreadyExists", KUBE_LEDGER)));
	CHECK(warns_after(403, "<html>"));
	CHECK(!warns_after(403, REFUSAL("Forbidden", KUBE_LEDGER)));
	CHECK(warns_after(201, "{}"));
	CHECK(!audit_warns(&audit, instant_add_ms(world.now, AUDIT_PAUSE_MS)));
}

int main(void)
{
	world_init(&world, 1);
	RUN(only_a_fresh_lease_is_tried_once_a_minute);
	RUN(only_a_verdict_changes_the_warning);
	world_done(&world);
	return check_report();
}
