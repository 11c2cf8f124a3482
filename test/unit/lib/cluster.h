/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A core that is number 5, and its leader, number 1, which the test plays. */
#include "lib/harness.h"

struct cluster {
	struct harness harness;
	uint32_t leader; /* the link */
};

void cluster_send_ledger(struct cluster *cluster);

/* The leader dials, and shows its ledger and its records. */
void cluster_connect_leader(struct cluster *cluster);

/* There is a leader, and this core has not started. */
void cluster_create(struct cluster *cluster);
void cluster_init(struct cluster *cluster);

/* The last command since harness_clear(), stamped; op COMMAND_UNKNOWN: none. */
struct command cluster_last_command(const struct cluster *cluster);

/* The leader carries out what was asked last, and shows it. */
void cluster_apply_command(struct cluster *cluster);
uint32_t own_block(const struct harness *h);

/* Attached, with a block: this one. */
uint32_t cluster_init_ready(struct cluster *cluster);

/* A new boot: only node.log is left. */
void harness_reboot(struct harness *h);
