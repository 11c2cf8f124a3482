/* SPDX-License-Identifier: Apache-2.0 */
#include "script.h"

#include <stdio.h>

#include "inspect.h"
#include "leader_faults.h"

struct node *nth(struct world *world, uint32_t n)
{
	return &world->nodes[n - 1];
}

void pass(struct world *world, int64_t ms)
{
	world_run_until(world, world->now_ms + ms);
}

void start(struct world *world, uint32_t n)
{
	node_start(world, nth(world, n));
}

void start_all(struct world *world)
{
	start(world, 1);
	pass(world, 1000);
	for (uint32_t n = 2; n <= world->n_nodes; n++)
		start(world, n);
	pass(world, 4000);
}

void add(struct world *world, uint32_t n, const char *pod)
{
	world_say(world, n - 1, "ADD of %s", pod);
	work_add(world, nth(world, n), pod);
}

void add_many(struct world *world, uint32_t n, int count)
{
	for (int i = 0; i < count; i++) {
		char pod[32];

		snprintf(pod, sizeof(pod), "p%d", i);
		add(world, n, pod);
		pass(world, 100);
	}
}

void del(struct world *world, uint32_t n, const char *pod)
{
	world_say(world, n - 1, "DEL of %s", pod);
	work_del(world, nth(world, n), pod);
}

void forget(struct world *world, uint32_t n)
{
	struct reclaim reclaim = { .epoch = core_inspect_view(leader_of(world)->core)->version };
	struct request request = { .type = REQUEST_FORGET, .forget = &reclaim };

	snprintf(reclaim.name, sizeof(reclaim.name), "%s", nth(world, n)->name);
	node_feed(world, leader_of(world),
		  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

void expect(struct world *world, bool holds, const char *otherwise)
{
	if (!holds)
		world_violation(world, "story", "%s", otherwise);
}

void expect_up(struct world *world, uint32_t n, const char *pod, bool up)
{
	const struct sandbox *sandbox = work_find(nth(world, n), pod);
	bool is_up = sandbox && sandbox->state == SANDBOX_UP;

	if (is_up != up)
		world_violation(world, "story", "pod %s on n%u is %s", pod, n,
				is_up ? "up" : "not up");
	else
		world_say(world, n - 1, "%s is %s", pod, up ? "up" : "not up");
}

void expect_joined(struct world *world, uint32_t n)
{
	const struct node *node = nth(world, n);
	char pod[32];

	for (int i = 0; i < 60 && !world->failed && !core_inspect_epoch(node->core); i++)
		pass(world, 1000);
	if (!world->failed && !core_inspect_epoch(node->core))
		world_violation(world, "L1", "n%u has no session after a minute", n);
	if (world->failed)
		return;
	snprintf(pod, sizeof(pod), "joined-%lld", (long long)world->now_ms);
	add(world, n, pod);
	pass(world, 1000);
	expect_up(world, n, pod, true);
}
