/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Faults of a plan that strike a node's key, disk or membership. They spare no node. */

#include "disk.h"
#include "plan.h"
#include "wire/peer/peer.h"

struct node_fate {
	bool is_copy; /* the machine runs another's disk; the rest is its own */
	char name[32];
	struct identity identity;
	uint64_t incarnation;
	struct disk disk;
};

void fate_jump_clock(struct world *world, struct node *node, const struct step *step);
void fate_rot_log(struct world *world, struct node *node, const struct step *step);
void fate_reboot_elsewhere(struct world *world, struct node *node, const struct step *step);
void fate_rename(struct world *world, struct node *node, const struct step *step);
void fate_lose_disk(struct world *world, struct node *node, const struct step *step);
void fate_lose_leader_log(struct world *world, struct node *node, const struct step *step);
/* Takes a snapshot of the disk the first time, and goes back to it later. */
void fate_put_back(struct world *world, struct node *node, const struct step *step);
void fate_forget_dead(struct world *world, struct node *node, const struct step *step);
/* Two operators forget the step's two nodes at once, and both nodes run. */
void fate_forget_living(struct world *world, struct node *node, const struct step *step);
/* The machine boots from a copy of the disk of the step's second node. */
void fate_begin_copy(struct world *world, struct node *node, const struct step *step);
void fate_end_copy(struct world *world, struct node *node);
