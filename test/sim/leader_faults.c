/* SPDX-License-Identifier: Apache-2.0 */
#include "leader_faults.h"

#include "checker.h"
#include "core/private.h"
#include "faults.h"
#include "script.h"
#include "wire/disk/disk.h"

struct node *leader_of(struct world *world)
{
	struct node *node =
		node_by_uid(world, &checker_chosen(world->checker)->value.config.leader);

	return node ? node : &world->nodes[0];
}

bool has_kept_ledger(const struct node *node)
{
	return node->disk.file[STORE_LEADER].len > WIRE_RECORDS_HEADER_LEN &&
	       !node->disk.backup.config.shared;
}

bool leader_is_lost(struct world *world)
{
	const struct chosen_value *value = &checker_chosen(world->checker)->value;
	size_t n_others = 0, n_gone = 0;

	if (world->climate.shared || value->version == 0)
		return false;
	for (size_t i = 0; i < value->n_peers; i++) {
		const struct peer_row *row = &value->peers[i];

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &value->config.leader))
			continue;
		n_others++;
		n_gone += !node_by_uid(world, &row->uid);
	}
	return !node_by_uid(world, &value->config.leader) || (n_gone > 0 && n_gone == n_others);
}

static void ignore_answer(const struct answer *answer, void *context)
{
	(void)answer, (void)context;
}

static void type_request(struct world *world, struct node *node, struct leader_request typed)
{
	struct request request = { .type = REQUEST_LEADER,
				   .client = STORY_CLIENT,
				   .leader = typed };

	world_say(world, node->index, "weftctl leader move %s",
		  typed.force ? "--force" : typed.successor);
	world->story_answered = ignore_answer;
	if (node->frozen_until_ms <= world->now_ms)
		node_feed(world, node,
			  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

void leader_move(struct world *world, const struct node *successor)
{
	type_request(world, leader_of(world),
		     (struct leader_request){ .successor = successor->name });
}

void leader_force(struct world *world, struct node *node)
{
	type_request(world, node, (struct leader_request){ .successor = "", .force = true });
}

/* Two times in three, one of the two is killed on the way. */
void fault_move_leader(struct world *world, struct node *node, const struct step *step)
{
	struct node *victim = step->at_ms % 3 == 1 ? node : leader_of(world);

	if (step->at_ms % 3 && victim->core)
		victim->kill_after = step->value;
	if (!world->climate.shared)
		leader_move(world, node);
}

void fault_force_leader(struct world *world, struct node *node, const struct step *step)
{
	(void)step;
	if (!world->climate.shared)
		price_may_fork(world);
	leader_force(world, node);
}

void fault_replace_lost_leader(struct world *world, struct node *node, const struct step *step)
{
	if (leader_is_lost(world))
		fault_force_leader(world, node, step);
}
