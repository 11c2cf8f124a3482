/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* A core that is number 5, and its leader, number 1, which the test plays. */
#include "doors.h"

struct cluster {
	struct door door;
	uint32_t leader; /* the link */
};

static inline void show(struct cluster *cluster)
{
	door_show(&cluster->door, cluster->leader, 0);
}

/* The leader dials, and shows its ledger and its records. */
static inline void meet_leader(struct cluster *cluster)
{
	cluster->leader = door_accept(&cluster->door, door_hello_of(&cluster->door, 1));
	show(cluster);
	door_agree(&cluster->door, cluster->leader);
}

/* There is a leader, and this core has not started. */
static inline void cluster_create(struct cluster *cluster)
{
	door_init(&cluster->door);
	must(&cluster->door.ledger, attach_of(1, "node-1"));
}

static inline void cluster_init(struct cluster *cluster)
{
	cluster_create(cluster);
	door_start(&cluster->door);
	meet_leader(cluster);
}

/* The last command since door_forget(), stamped; op COMMAND_UNKNOWN: none. */
static inline struct command commanded(const struct cluster *cluster)
{
	const struct door_sent *sent = door_sent(&cluster->door, cluster->leader, MESSAGE_COMMAND);
	struct command command = { .op = COMMAND_UNKNOWN };

	if (sent)
		command = sent->message.command;
	command.observed = (struct observed){ .endpoint = endpoint_of(DOOR_SELF), .members = 2 };
	return command;
}

/* The leader carries out what was asked last, and shows it. */
static inline void carry_out(struct cluster *cluster)
{
	struct command command = commanded(cluster);

	REQUIRE(command.op != COMMAND_UNKNOWN);
	door_forget(&cluster->door);
	must(&cluster->door.ledger, command);
	show(cluster);
}

static inline uint32_t own_block(const struct door *door)
{
	struct inspect_block block;

	for (uint32_t i = 0; i < door->ledger.n_blocks; i++)
		if (core_inspect_block(door->core, i, &block) && block.confirmed)
			return i;
	return UINT32_MAX;
}

/* Attached, with a block: this one. */
static inline uint32_t ready(struct cluster *cluster)
{
	cluster_init(cluster);
	carry_out(cluster);
	carry_out(cluster);
	REQUIRE(owned_by(&cluster->door.ledger, DOOR_SELF) == 1);
	return own_block(&cluster->door);
}

/* A new boot: only node.log is left. */
static inline void reboot(struct door *door)
{
	size_t n = 0;

	for (size_t i = 0; i < door->n_saved; i++)
		if (door->saved[i].type == RECORD_NODE)
			door->saved[n++] = door->saved[i];
	door->n_saved = n;
	door->settings.boot.b[2]++;
	door_again(door);
}
