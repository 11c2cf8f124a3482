/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Faults of a plan that end a node's session (protocol.md 3.3, 3.5), and the operator who cleans up
 * after them. They are for plain Linux, and spare the leader and the node with --init.
 */
#include "disk.h"
#include "plan.h"
#include "wire/peer/peer.h"

struct node_fate {
	bool log_rotted, run_lost; /* with both, a node cannot know its newest block */
	bool struck;               /* in this round: a denied ATTACH waits 30 s, longer than L1 */
	bool needs_forget;         /* the leader may deny it for good */
	bool copied;               /* in this round */
	bool had_rival;            /* ever: the leader remembers a copy for the whole session */
	uint32_t n_identities;
	bool is_copy; /* the machine runs another's disk; the rest is its own */
	char name[32];
	struct identity identity;
	uint64_t incarnation;
	struct disk disk;
};

void fate_jump_clock(struct world *world, struct node *node, const struct step *step);
void fate_rot_log(struct world *world, struct node *node, const struct step *step);
void fate_reboot_elsewhere(struct world *world, struct node *node, const struct step *step);
void fate_lose_disk(struct world *world, struct node *node, const struct step *step);
void fate_install_anew(struct world *world, struct node *node, const struct step *step);
void fate_forget_dead(struct world *world, struct node *node, const struct step *step);
/* Two operators forget the step's two nodes at once, and both nodes run. */
void fate_forget_living(struct world *world, struct node *node, const struct step *step);
/* The machine boots from a copy of the disk of the step's second node. */
void fate_begin_copy(struct world *world, struct node *node, const struct step *step);
void fate_end_copy(struct world *world, struct node *node);
/* A round has these faults or hand-overs: a successor that loses its disk is a lost leader. */
bool fates_admit_hand_over(struct world *world);
/* After the last fault: each struck node must attach, and get its pods' blocks back. */
void fates_settle(struct world *world);
/* All is well again: no node is excused any longer. */
void fates_end(struct world *world);
