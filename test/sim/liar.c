/* SPDX-License-Identifier: Apache-2.0 */
#include "liar.h"

#include "core/member/private.h"
#include "inspect.h"
#include "net_conn.h"
#include "node.h"
#include "wire/peer/peer.h"

void liar_rewrite(struct node *liar, liar_rewrite_fn *rewrite, void *context)
{
	liar->liar.lies = true;
	liar->liar.rewrite = rewrite;
	liar->liar.context = context;
}

bool liar_withhold_records(struct world *world, struct node *liar, const struct node *to,
			   struct message *message, void *context)
{
	(void)world;
	(void)liar;
	(void)to;
	(void)context;
	return message->type != MESSAGE_DELTA;
}

uint32_t liar_send(struct world *world, struct node *liar, const struct node *to,
		   const struct message *message)
{
	uint32_t n = 0;

	liar->liar.lies = true;
	for (size_t i = 0; i < world->net->hosts[liar->index].n; i++) {
		struct net_conn *conn = world->net->hosts[liar->index].conns[i];

		for (int side = 0; side < 2; side++) {
			const struct net_end *end = &conn->end[side];

			if (end->node != liar->index || end->state != END_OPEN || !end->greeted ||
			    (to && conn->end[!side].node != to->index))
				continue;
			flow_send(world, conn, side, message);
			n++;
		}
	}
	return n;
}

uint32_t liar_send_record(struct world *world, struct node *liar, const struct node *to,
			  struct member_update update)
{
	struct message message = { .type = MESSAGE_DELTA, .delta = { 1, &update } };
	struct sign_key key = identity_sign_key(&liar->identity);
	struct statement statement;
	struct arena arena;
	uint32_t n;

	arena_init(&arena, ARENA_UNLIMITED);
	update.raw = member_codec.encode(&update.body, &arena);
	members_statement(&update, &core_inspect_view(liar->core)->config.cluster, &statement);
	update.signature = sign_statement(&key, &statement);
	n = liar_send(world, liar, to, &message);
	arena_done(&arena);
	return n;
}

void liar_suspect(struct world *world, struct node *liar, const struct node *target)
{
	const struct member *record = core_inspect_record(liar->core, &target->uid);
	struct sign_key key = identity_sign_key(&liar->identity);
	struct suspicion suspicion = { .reporter = liar->uid, .key = key.pk };
	struct member_update update;
	struct statement statement;
	uint8_t room[MEMBER_BODY_MAX];

	if (!record)
		return;
	members_update_of(record, &update);
	update.raw = members_raw(core_inspect_members(liar->core), record, room);
	update.suspicion = &suspicion;
	suspicions_statement(&update, &core_inspect_view(liar->core)->config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	liar_send(world, liar, NULL,
		  &(struct message){ .type = MESSAGE_DELTA, .delta = { 1, &update } });
}
