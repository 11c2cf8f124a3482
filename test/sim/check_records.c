/* SPDX-License-Identifier: Apache-2.0 */
/* V13 for members. The keys are those of the node's view, which V6 holds against the store. */
#include "core/private.h"
#include "inspect.h"
#include "watch.h"

static void check_record(struct world *world, const struct node *node, const struct member *member)
{
	const struct ledger *view = core_inspect_view(node->core);
	const struct peer_row *row = ledger_peer_by_uid(view, &member->uid);
	struct member_update update;
	struct statement statement;
	uint8_t room[MEMBER_BODY_MAX];

	members_update_of(member, &update);
	update.raw = members_raw(core_inspect_members(node->core), member, room);
	members_statement(&update, &view->config.cluster, &statement);
	if (!row || row->status != PEER_ATTACHED ||
	    row->epoch != gossip_epoch(&node->core->member, member))
		world_violation(world, "V13", "%s keeps a record without a session", node->name);
	else if (!sign_verify(&row->sign_pk, &statement, &update.signature))
		world_violation(world, "V13", "%s keeps a record that %s has not signed",
				node->name, row->name);
}

/* Each record when it enters, and some other one at each PING. */
void checker_received(struct world *world, struct node *node, const struct message *message)
{
	const struct members *members = core_inspect_members(node->core);

	if (message->type == MESSAGE_PING && members->n > 0)
		check_record(world, node, members->slots[world->counters.events % members->n]);
	for (size_t i = 0; message->type == MESSAGE_DELTA && i < message->delta.n_members; i++) {
		const struct member *member =
			members_by_uid(members, &message->delta.members[i].uid);

		if (member)
			check_record(world, node, member);
	}
}
