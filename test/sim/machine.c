/* SPDX-License-Identifier: Apache-2.0 */
/* The half of node.h that outlives a process: hosts that boot and crash, and whole disks. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "checker.h"
#include "network.h"
#include "node.h"
#include "reach.h"
#include "relays.h"
#include "wireguard.h"

/* ---- the host's life */

static void new_kernel(struct world *world, struct node *node)
{
	node->boot++;
	node->booted_ms = world->now_ms;
	world_random_bytes(world, RNG_IDS, &node->boot_id, sizeof(node->boot_id));
}

void node_new_identity(struct world *world, struct node *node)
{
	uint8_t random[32];

	world_random_bytes(world, RNG_IDS, random, sizeof(random));
	identity_make(&node->identity, random);
	node->uid = identity_uid(node->identity.public_key);
}

void node_set_secret(struct world *world, struct node *node, const char *file)
{
	if (keyring_decode(bytes_of(file), "sim", &node->keyring, NULL) < 0)
		abort();
	node_feed(world, node,
		  &(struct event){ .type = EVENT_KEYS, .keys = { &node->keyring.ids, "" } });
}

void nodes_init(struct world *world)
{
	world->nodes = xcalloc(world->n_nodes, sizeof(*world->nodes));
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		struct node *node = &world->nodes[i];

		node->index = i;
		snprintf(node->name, sizeof(node->name), "n%" PRIu32, i + 1);
		node_new_identity(world, node);
		node_set_secret(world, node, NODE_KEY_FIRST);
		new_kernel(world, node);
		node->host_up = true;
		node->ip = net_first_ip(i);
		node->mtu = 1500;
		node->armed = instant_never();
	}
}

void nodes_done(struct world *world)
{
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		struct node *node = &world->nodes[i];

		core_free(node->core);
		disk_done(&node->disk);
		disk_done(&node->snapshot.disk);
		disk_done(&node->fate.disk);
		kernel_done(&node->kernel);
		work_done(&node->runtime);
	}
	free(world->nodes);
}

/* The process has ended, however; its host goes on. */
static void process_gone(struct world *world, struct node *node)
{
	if (!node->core)
		return;
	core_free(node->core);
	node->core = NULL;
	node->access = NULL;
	kernel_process_died(world, node);
	disk_process_died(world, node);
	node->life++;
	node->stopped_ms = world->now_ms;
	node->price.named = node->price.heard = 0;
	node->kill_after = 0;
	node->dying = false;
	node->armed = instant_never();
}

static void supervise(struct world *world, struct node *node)
{
	uint64_t most_ms = world->quiet ? 500 : world_chance(world, RNG_HOST, 20) ? 40000 : 3000;

	if (!world->options.story)
		node_start_later(world, node, 20 + (int64_t)world_choose(world, RNG_HOST, most_ms));
}

void node_kill(struct world *world, struct node *node, const char *why)
{
	if (!node->core)
		return;
	world_say(world, node->index, "agent %s", why);
	net_process_died(world, node);
	process_gone(world, node);
	work_process_died(world, node);
	checker_use_changed(world, node);
	supervise(world, node);
}

void node_stop(struct world *world, struct node *node)
{
	struct event event = { .type = EVENT_STOP };

	if (!node->core || node->frozen_until_ms > world->now_ms)
		return;
	world_say(world, node->index, "agent gets SIGTERM");
	node_feed(world, node, &event);
	node_kill(world, node, "stopped");
}

void node_crash(struct world *world, struct node *node, bool keep_run)
{
	world_say(world, node->index,
		  keep_run ? "network namespace is recreated" : "host loses power");
	net_host_died(world, node);
	process_gone(world, node);
	if (!keep_run) {
		disk_host_died(world, node);
		disk_run_lost(node);
	}
	kernel_host_died(node);
	reach_host_died(world, node);
	wireguard_host_died(world, node);
	relays_host_died(world, node);
	work_host_died(node);
	new_kernel(world, node); /* what was meant for the old one is void from here on */
	node->host_up = false;
	checker_run_lost(world, node);
}

void node_boot(struct world *world, struct node *node)
{
	if (node->host_up)
		return;
	node->host_up = true;
	world_say(world, node->index, "host boots");
	new_kernel(world, node);
	work_begin(world, node);
	if (!world->options.story)
		node_start_later(world, node, (int64_t)world_choose(world, RNG_HOST, 2000));
}

void node_lose_run(struct world *world, struct node *node)
{
	node_kill(world, node, "killed with -9, and /run is emptied");
	disk_run_lost(node);
	kernel_run_lost(node);
	world_random_bytes(world, RNG_IDS, &node->boot_id, sizeof(node->boot_id));
	checker_run_lost(world, node);
}

void node_step_clock(struct world *world, struct node *node, int64_t by_ms)
{
	world_say(world, node->index, "its wall clock is set by %+" PRId64 " ms", by_ms);
	node->wall_offset_ms += by_ms;
}

void node_move(struct world *world, struct node *node, uint32_t ip)
{
	if (node->ip == ip)
		return;
	node->ip = ip;
	node->moved_ms = world->now_ms;
	world_say(world, node->index, "the underlay's address changes");
	for (uint32_t i = 0; i < world->n_nodes; i++)
		net_reset_between(world, node->index, i);
	node_underlay_changed(world, node);
}

/* ---- the disk as a whole */

void node_snapshot(struct world *world, struct node *node)
{
	world_say(world, node->index, "its disk is saved as a snapshot");
	node->snapshot.incarnation = node->incarnation;
	node->snapshot.at_ms = world->now_ms;
	disk_copy(&node->snapshot.disk, &node->disk);
}

void node_put_back(struct world *world, struct node *node)
{
	assert(!node->host_up && node->snapshot.incarnation);
	world_say(world, node->index, "its disk is restored from the snapshot");
	node->incarnation = node->snapshot.incarnation;
	disk_copy(&node->disk, &node->snapshot.disk);
}

void node_install_anew(struct world *world, struct node *node)
{
	static const struct disk empty;

	assert(!node->host_up);
	world_say(world, node->index, "it is reinstalled, with an empty disk");
	node_new_identity(world, node);
	node->incarnation = node->snapshot.incarnation = 0;
	disk_copy(&node->disk, &empty);
}

void node_copy_disk(struct world *world, struct node *node, const struct node *from)
{
	assert(!node->host_up);
	world_say(world, node->index, "its disk is a copy of %s's", from->name);
	node->uid = from->uid;
	node->identity = from->identity;
	node->incarnation = from->incarnation;
	disk_copy(&node->disk, &from->disk);
}
