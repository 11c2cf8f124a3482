/* SPDX-License-Identifier: Apache-2.0 */
#include "fates.h"

#include "checker.h"
#include "core/private.h"
#include "leader_faults.h"
#include "network.h"
#include "script.h"

enum {
	IDENTITIES_MAX = 3, /* the leader limits the new names of one address */
	PATIENCE_S = 75,    /* of the operator */
	SETTLE_S = 180,
};

/* False: the node is spared. */
static bool strike_node(struct world *world, struct node *node)
{
	const struct peer_row *row = chosen_peer(checker_chosen(world->checker), node->name);

	if (world->hands_over || has_kept_ledger(world, node) || !node->host_up || !row ||
	    !uid_eq(&row->uid, &node->uid) || node->verdict.copied)
		return false;
	node->verdict.struck = true;
	return true;
}

bool fates_admit_hand_over(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if (nth(world, n)->verdict.struck || nth(world, n)->liar.was_shown_term)
			return false;
	world->hands_over = true;
	return true;
}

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
	if (node->presumed_dead || node->verdict.run_lost || !strike_node(world, node))
		return;
	node_kill(world, node, "killed with -9, and the end of its node.log is damaged");
	node->verdict.log_rotted = true;
	if (file->synced_len > 0 && file->synced_len == file->len)
		file->data[file->len - 1] ^= 1;
}

void fate_reboot_elsewhere(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	if (!strike_node(world, node))
		return;
	node_crash(world, node, false);
	node_move(world, node, net_first_ip(node->index) + 256);
}

static bool empty_disk(struct world *world, struct node *node)
{
	if (node->verdict.n_identities == IDENTITIES_MAX || !strike_node(world, node))
		return false;
	node->verdict.n_identities++;
	node->verdict.needs_forget = !world->climate.shared; /* a machine proof needs its address */
	node->snapshot.incarnation = 0;
	node_crash(world, node, false);
	node_install_anew(world, node);
	return true;
}

void fate_lose_disk(struct world *world, struct node *node, const struct step *step)
{
	struct machine_proof proof = node->proof;

	(void)step;
	if (empty_disk(world, node))
		node->proof = proof;
}

void fate_install_anew(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	(void)empty_disk(world, node);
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
	if (!strike_node(world, node))
		return;
	node_crash(world, node, false);
	forget_node(world, node);
}

void fate_forget_living(struct world *world, struct node *node, const struct step *step)
{
	struct node *both[] = { node, &world->nodes[step->other] };

	for (size_t i = 0; i < 2; i++) {
		if (world->climate.shared || !strike_node(world, both[i]))
			continue;
		both[i]->presumed_dead = true;
		forget_node(world, both[i]);
	}
}

void fate_begin_copy(struct world *world, struct node *node, const struct step *step)
{
	struct node *original = &world->nodes[step->other];
	struct node_fate *own = &node->verdict;

	if (world->climate.shared || original == node || !strike_node(world, node) ||
	    !strike_node(world, original))
		return;
	node_crash(world, node, false);
	own->is_copy = true;
	own->identity = node->identity;
	own->incarnation = node->incarnation;
	memcpy(own->name, node->name, sizeof(own->name));
	disk_copy(&own->disk, &node->disk);
	node_copy_disk(world, node, original);
	memcpy(node->name, original->name, sizeof(node->name));
	original->verdict.copied = original->verdict.had_rival = true;
	original->presumed_dead = node->presumed_dead = true; /* each may displace the other */
	node_boot(world, node);
}

void fate_end_copy(struct world *world, struct node *node)
{
	struct node_fate *own = &node->verdict;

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

/* The operator does what the node's status advises. True: the node is well. */
static bool tend_node(struct world *world, struct node *node, int waited_s)
{
	struct core *core = node->core;

	if (!core)
		return false;
	if (node->verdict.copied && duplicate_id_alarm(&core->node)) {
		node_stop(world, node);
		return false;
	}
	if ((node->verdict.needs_forget || node->verdict.had_rival) &&
	    core->ipam.session.state != SESSION_ATTACHED && waited_s >= PATIENCE_S)
		forget_node(world, node);
	return core->ipam.session.state == SESSION_ATTACHED && node->kernel.n_isolated == 0 &&
	       core->node.view.version == checker_chosen(world->checker)->value.version;
}

static const struct node *tend_nodes(struct world *world, int waited_s)
{
	const struct node *unwell = NULL;

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if ((nth(world, n)->verdict.struck || nth(world, n)->verdict.had_rival) &&
		    !tend_node(world, nth(world, n), waited_s))
			unwell = nth(world, n);
	return unwell;
}

void fates_settle(struct world *world)
{
	const struct node *unwell;
	int most_s = SETTLE_S;

	for (int s = 0; !world->failed && (unwell = tend_nodes(world, s)); s++) {
		if (s == SETTLE_S && a_node_lacks_a_second_voice(world))
			most_s += TRUST_LOST_MS / 1000;
		if (s == most_s)
			world_violation(world, "L1", "%s has no session, or isolates a pod",
					unwell->name);
		pass(world, 1000);
	}
}

void fates_end(struct world *world)
{
	world->hands_over = false;
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		struct node *node = nth(world, n);

		node->presumed_dead &= !node->verdict.struck;
		node->verdict.struck = node->verdict.needs_forget = node->verdict.copied = false;
		node->verdict.log_rotted = node->verdict.run_lost = false;
	}
}
