/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/cluster.h"

void cluster_send_ledger(struct cluster *cluster)
{
	harness_receive_ledger(&cluster->harness, cluster->leader, 0);
}

void cluster_connect_leader(struct cluster *cluster)
{
	cluster->leader = harness_accept(&cluster->harness, harness_hello(&cluster->harness, 1));
	cluster_send_ledger(cluster);
	harness_receive_ping(&cluster->harness, cluster->leader);
}

void cluster_create(struct cluster *cluster)
{
	harness_init(&cluster->harness);
	must_apply(&cluster->harness.ledger, attach_of(1, "node-1"));
}

void cluster_init(struct cluster *cluster)
{
	cluster_create(cluster);
	harness_start(&cluster->harness);
	cluster_connect_leader(cluster);
}

struct command cluster_last_command(const struct cluster *cluster)
{
	const struct sent_message *sent =
		harness_last_sent(&cluster->harness, cluster->leader, MESSAGE_COMMAND);
	struct command command = { .op = COMMAND_UNKNOWN };

	if (sent)
		command = sent->message.command;
	command.observed = (struct observed){ .endpoint = endpoint_of(SELF), .members = 2 };
	return command;
}

void cluster_apply_command(struct cluster *cluster)
{
	struct command command = cluster_last_command(cluster);

	REQUIRE(command.op != COMMAND_UNKNOWN);
	harness_clear(&cluster->harness);
	must_apply(&cluster->harness.ledger, command);
	cluster_send_ledger(cluster);
}

uint32_t own_block(const struct harness *h)
{
	struct inspect_block block;

	for (uint32_t i = 0; i < h->ledger.n_blocks; i++)
		if (core_inspect_block(h->core, i, &block) && block.confirmed)
			return i;
	return UINT32_MAX;
}

uint32_t cluster_init_ready(struct cluster *cluster)
{
	cluster_init(cluster);
	cluster_apply_command(cluster);
	cluster_apply_command(cluster);
	REQUIRE(owned_by(&cluster->harness.ledger, SELF) == 1);
	return own_block(&cluster->harness);
}

void harness_reboot(struct harness *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_saved; i++)
		if (h->saved[i].type == RECORD_NODE)
			h->saved[n++] = h->saved[i];
	h->n_saved = n;
	h->settings.boot.b[2]++;
	harness_restart(h);
}
