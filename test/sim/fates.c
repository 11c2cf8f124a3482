/* SPDX-License-Identifier: Apache-2.0 */
#include "fates.h"

#include "api.h"
#include "checker.h"
#include "core/private.h"
#include "leader_faults.h"
#include "network.h"
#include "script.h"
#include "watch.h"

void fate_jump_clock(struct world *world, struct node *node, const struct step *step)
{
	node_step_clock(world, node,
			step->value % 2 ? (int64_t)step->value : -(int64_t)step->value);
}

/* One bit of the last record, which was synced. The next process reads it as a partial tail. */
void fate_rot_log(struct world *world, struct node *node, const struct step *step)
{
	struct disk_file *file = &node->disk.file[STORE_NODE];

	(void)step;
	node_kill(world, node, "killed with -9, and the end of its node.log is damaged");
	price_old_disk(world, node);
	if (file->synced_len > 0 && file->synced_len == file->len)
		file->data[file->len - 1] ^= 1;
}

void fate_reboot_elsewhere(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	node_crash(world, node, false);
	node_move(world, node, net_first_ip(node->index) + 256);
}

/* In Kubernetes another name is another node (api_faults.c). */
void fate_rename(struct world *world, struct node *node, const struct step *step)
{
	if (world->climate.shared)
		return;
	node_kill(world, node, "killed with -9, and its host gets another name");
	snprintf(node->name, sizeof(node->name), "n%u-%u", node->index + 1,
		 (unsigned)(step->at_ms % 3));
}

void fate_lose_disk(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	if (!api_admits_new_key(world, node))
		return;
	node_crash(world, node, false);
	if (has_kept_ledger(node))
		price_may_fork(world);
	node_install_anew(world, node);
}

void fate_lose_leader_log(struct world *world, struct node *node, const struct step *step)
{
	static const struct disk empty;

	(void)step;
	node = leader_of(world);
	node_kill(world, node, "killed with -9, and its leader.log is lost");
	if (has_kept_ledger(node))
		price_may_fork(world);
	disk_copy_file(&node->disk, &empty, STORE_LEADER);
}

void fate_put_back(struct world *world, struct node *node, const struct step *step)
{
	struct price *price = &world->checker->price;

	(void)step;
	if (!node->snapshot.incarnation) {
		node_snapshot(world, node);
		return;
	}
	node_crash(world, node, false);
	node_put_back(world, node);
	price_old_disk(world, node);
	if (node->snapshot.at_ms >= price->merged_ms)
		return;
	/* The disk may bring back a branch of the ledger that has lost. */
	price->forked = true;
	for (uint32_t i = 0; i < node->disk.backup.n_blocks; i++)
		bitmap_set(&price->contested, i);
}

static void forget_node(struct world *world, const struct node *node)
{
	const struct node *leader = leader_of(world);

	if (leader->core && leader->frozen_until_ms <= world->now_ms)
		forget(world, node->index + 1);
}

void fate_forget_dead(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	node_crash(world, node, false);
	forget_node(world, node);
}

void fate_forget_living(struct world *world, struct node *node, const struct step *step)
{
	forget_node(world, node);
	forget_node(world, &world->nodes[step->other]);
}

void fate_begin_copy(struct world *world, struct node *node, const struct step *step)
{
	struct node *original = &world->nodes[step->other];
	struct node_fate *own = &node->fate;

	/* In Kubernetes the agent makes a new key under another Node's name. */
	if (world->climate.shared || original == node)
		return;
	node_crash(world, node, false);
	own->is_copy = true;
	own->identity = node->identity;
	own->incarnation = node->incarnation;
	memcpy(own->name, node->name, sizeof(own->name));
	disk_copy(&own->disk, &node->disk);
	node_copy_disk(world, node, original);
	memcpy(node->name, original->name, sizeof(node->name));
	price_copy(node, original);
	node_boot(world, node);
}

void fate_end_copy(struct world *world, struct node *node)
{
	struct node_fate *own = &node->fate;

	if (!own->is_copy)
		return;
	node_crash(world, node, false);
	own->is_copy = false;
	node->identity = own->identity;
	node->uid = identity_uid(own->identity.public_key);
	node->incarnation = own->incarnation;
	memcpy(node->name, own->name, sizeof(node->name));
	disk_copy(&node->disk, &own->disk);
	node_boot(world, node);
}
