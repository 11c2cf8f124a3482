/* SPDX-License-Identifier: Apache-2.0 */
#include "traffic.h"

#include "datagrams.h"
#include "node.h"

enum { REPORT_MS = 1000, WATCH_MS = 10000 };

void traffic_note(struct world *world, const struct node *from, const struct node *to)
{
	struct bitmap *busy = &world->datagrams->busy_blocks[from->index];

	if (!to->kernel.overlay_ip)
		return;
	if (!bitmap_any(busy))
		world_push(world, REPORT_MS - (world->now_ms - from->started_ms) % REPORT_MS,
			   (struct task){ .kind = TASK_TRAFFIC, .node = from->index });
	bitmap_set(busy, (to->kernel.overlay_ip - world->range.ip) / BLOCK_SIZE);
}

void traffic_watch_all(struct world *world, bool watches)
{
	world->datagrams->is_watched = watches;
	for (uint32_t i = 0; watches && i < world->n_nodes; i++)
		world_push(world, 0, (struct task){ .kind = TASK_WATCH, .node = i });
}

void traffic_ask_status(struct world *world, struct node *node)
{
	struct request status = { REQUEST_STATUS, TRAFFIC_CLIENT, .status.by_operator = true };

	node_feed(world, node, &(struct event){ EVENT_REQUEST, .request = &status });
}

void traffic_task(struct world *world, const struct task *task)
{
	struct bitmap *busy = &world->datagrams->busy_blocks[task->node];
	struct node *node = &world->nodes[task->node];

	if (task->kind == TASK_TRAFFIC) {
		node_feed(world, node, &(struct event){ EVENT_TRAFFIC, .busy_blocks = busy });
		bitmap_done(busy);
	} else if (world->datagrams->is_watched) {
		traffic_ask_status(world, node);
		world_push(world, WATCH_MS, *task);
	}
}
