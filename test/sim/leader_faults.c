/* SPDX-License-Identifier: Apache-2.0 */
#include "leader_faults.h"

#include "checker.h"
#include "core/private.h"
#include "faults.h"
#include "script.h"
#include "wire/disk/disk.h"

enum { NODES_MAX = 20 }; /* for the faults that take minutes */

struct node *leader_of(struct world *world)
{
	struct node *node =
		node_by_uid(world, &checker_chosen(world->checker)->value.config.leader);

	return node ? node : &world->nodes[0];
}

bool has_kept_ledger(struct world *world, const struct node *node)
{
	return node->index == 0 || node == leader_of(world) ||
	       node->disk.file[STORE_LEADER].len > WIRE_RECORDS_HEADER_LEN;
}

static void type_request(struct world *world, struct node *node, struct leader_request typed)
{
	struct request request = { .type = REQUEST_LEADER, .leader = &typed };

	world_say(world, node->index, "weftctl leader %s%s", typed.take ? "take" : "move ",
		  typed.take ? "" : typed.successor);
	if (node->frozen_until_ms <= world->now_ms)
		node_feed(world, node,
			  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

void leader_move(struct world *world, const struct node *successor)
{
	type_request(world, leader_of(world),
		     (struct leader_request){ .successor = successor->name });
}

void leader_take(struct world *world, struct node *node, const char *without)
{
	type_request(world, node,
		     (struct leader_request){
			     .take = true, .n_without = without != NULL, .without = &without });
}

/* Two times in three, one of the two is killed on the way. */
void fault_move_leader(struct world *world, struct node *node, const struct step *step)
{
	struct node *victim = step->at_ms % 3 == 1 ? node : leader_of(world);

	if (!fates_admit_hand_over(world))
		return;
	if (step->at_ms % 3 && victim->core)
		victim->kill_after = step->value;
	if (!world->climate.shared)
		leader_move(world, node);
}

/* Under other faults these two may lose a version for good (protocol.md 3.2). So those end first;
 * the climate and the pods' coming and going stay. NULL: not in this world. */
static struct node *calm_down(struct world *world, bool *done)
{
	if (*done || world->climate.shared || world->n_nodes < 2 || world->n_nodes > NODES_MAX)
		return NULL;
	*done = true;
	faults_end(world);
	fates_settle(world);
	pass(world, 60000);
	world->quiet = false;
	return world->failed ? NULL : leader_of(world);
}

/* A quiet second first: the last version must have left the leader. */
static void switch_off(struct world *world, struct node *leader)
{
	const struct chosen *chosen = checker_chosen(world->checker);

	for (uint64_t before = 0; before != chosen->shown && !world->failed; pass(world, 1000))
		before = chosen->shown;
	node_crash(world, leader, false);
}

static void switch_on(struct world *world, struct node *leader)
{
	node_boot(world, leader);
	pass(world, 40000);
}

void fault_lose_leader(struct world *world, struct node *node, const struct step *step)
{
	struct node *leader = calm_down(world, &world->lost_leader);

	if (!leader)
		return;
	switch_off(world, leader);
	pass(world, 680000);
	leader_take(world, node, NULL);
	pass(world, 3 * (int64_t)step->value);
	leader_take(world, &world->nodes[step->other], NULL);
	pass(world, 30000);
	switch_on(world, leader);
}

/* At another address than its row's it may be a copy, and waits for the operator (3.2). */
static void confirm_original(struct world *world, struct node *leader)
{
	const struct core *core = leader->core;
	const struct peer_row *row = core ? ledger_member(&core->node.view, &leader->uid) : NULL;
	struct endpoint here;

	if (!row || leader != leader_of(world) || leader_is_active(core->node.leader))
		return;
	here = node_listen(&core->node);
	if (endpoint_eq(&row->endpoint, &here))
		return;
	leader_take(world, leader, NULL);
	pass(world, 30000);
}

void fault_put_leader_back(struct world *world, struct node *node, const struct step *step)
{
	struct node *leader = calm_down(world, &world->put_leader_back);

	if (!leader)
		return;
	node_snapshot(world, leader);
	if (step->at_ms % 2)
		leader_move(world, node);
	else
		node_lose_run(world, node);
	pass(world, 60000);
	switch_off(world, leader);
	node_put_back(world, leader);
	leader->snapshot.incarnation = 0;
	switch_on(world, leader);
	confirm_original(world, leader);
}

bool a_node_lacks_a_second_voice(const struct world *world)
{
	for (uint32_t i = 0; i < world->n_nodes && !world->climate.shared; i++) {
		const struct core *core = world->nodes[i].core;
		const struct conn *rival = core ? trust_rival(&core->replica) : NULL;
		size_t n = 0;

		if (!rival || rival->term.vouched || core->node.view.version > 0)
			continue;
		for (size_t at = 0; at < core->member.conns.n; at++)
			n += sign_pk_eq(&core->member.conns.items[at]->feed.shows,
					&rival->feed.shows);
		if (n == 1)
			return true;
	}
	return false;
}
