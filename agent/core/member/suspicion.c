/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Accusations (protocol.md 2.6): failure_detector.c makes ours, gossip.c brings the others. One
 * belongs to the record that it accuses and ends with it. Only status and the choice of dials read
 * them.
 *
 *   ALIVE --accused--> SUSPECT --time--> DOWN
 *     ^-------------------+---------------+  a newer record, or the accuser's row ends
 */
#include "core/member/private.h"

#include "base/vec.h"
#include "core/api/ratelimit.h"

void accusations_statement(const struct member_update *accused, const struct uuid *cluster,
			   struct statement *ret)
{
	statement_begin(ret, "weft accusation 1", cluster);
	statement_add_bytes(ret, accused->uid.b, sizeof(accused->uid.b));
	statement_add_u64(ret, accused->incarnation);
	statement_add_u64(ret, accused->version);
	statement_add_bytes(ret, accused->accusation->accuser.b, sizeof(accused->uid.b));
}

static const struct peer_row *attached_row(const struct member_ctx *ctx, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(ctx->view, uid);

	return row && row->status == PEER_ATTACHED ? row : NULL;
}

/* NULL: the accusation is void. An honest relay with another ledger may know another key. */
static const struct peer_row *accuser_row(const struct member_ctx *ctx,
					  const struct accusation *accusation)
{
	const struct peer_row *row = attached_row(ctx, &accusation->accuser);

	return row && memcmp(&row->sign_pk, &accusation->key, sizeof(row->sign_pk)) == 0 ? row
											 : NULL;
}

static size_t accuser_position(const struct accusations *all, const struct uid *uid)
{
	return VEC_LOWER_BOUND(all->n, i, uid_cmp(&all->accusers[i].uid, uid) < 0);
}

static struct instant *accuser_pace(struct member_ctx *ctx, const struct peer_row *row)
{
	struct accusations *all = &ctx->accusations;
	size_t at = accuser_position(all, &row->uid);

	if (at == all->n || !uid_eq(&all->accusers[at].uid, &row->uid)) {
		*VEC_INSERT(all->accusers, all->n, all->cap, at) =
			(struct accuser){ row->uid, row->epoch, ctx->out->now };
	}
	return &all->accusers[at].paced;
}

bool accusations_make(struct member_ctx *ctx, uint32_t slot)
{
	const struct peer_row *row = attached_row(ctx, &ctx->settings->uid);
	struct accusation accusation = { .accuser = ctx->settings->uid };
	struct member_update accused;
	struct statement statement;

	if (!row || !pace_admit(accuser_pace(ctx, row), ACCUSATIONS_BURST, ctx->out->now))
		return false;
	members_update_of(ctx->members.slots[slot], &accused);
	accused.accusation = &accusation;
	accusations_statement(&accused, &ctx->node->cluster, &statement);
	accusation.key = row->sign_pk;
	accusation.signature = sign_statement(&ctx->settings->sign_key, &statement);
	members_accuse(&ctx->members, slot, &accusation, ctx->out->now);
	ctx->out->counters[METRIC_SUSPICIONS_MADE]++;
	out_event(ctx->out, TRACE_WARN,
		  "%s cannot be reached -> reported as suspect; its routes stay",
		  attached_row(ctx, &accused.uid)->name);
	return true;
}

enum accusation_result accusations_receive(struct member_ctx *ctx, struct link *link, uint32_t slot,
					   const struct member_update *update)
{
	const struct accusation *accusation = update->accusation;
	const struct peer_row *row = accusation ? accuser_row(ctx, accusation) : NULL;
	bool of_us = uid_eq(&update->uid, &ctx->settings->uid) &&
		     update->body.nonce == ctx->settings->nonce;
	struct statement statement;
	struct instant paced;

	if (!row || ctx->members.slots[slot]->accusation)
		return ACCUSATION_IGNORED;
	paced = *accuser_pace(ctx, row);
	if (!of_us && !pace_admit(&paced, ACCUSATIONS_BURST, ctx->out->now)) {
		/* the digests differ, so repair brings it again */
		ctx->out->counters[METRIC_SUSPICIONS_OVER_THE_RATE]++;
		return ACCUSATION_IGNORED;
	}
	accusations_statement(update, &ctx->node->cluster, &statement);
	if (!sign_verify(&row->sign_pk, &statement, &accusation->signature)) {
		link_shun(&ctx->links, link, "a forged accusation", ctx->out);
		return ACCUSATION_IGNORED;
	}
	if (of_us) {
		ctx->out->counters[METRIC_SUSPICIONS_ANSWERED]++;
		out_event(ctx->out, TRACE_WARN,
			  "%s reports this node as suspect -> answered with a newer record",
			  row->name);
		return ACCUSATION_OF_US;
	}
	*accuser_pace(ctx, row) = paced; /* a forger must not use up its turns */
	members_accuse(&ctx->members, slot, accusation, ctx->out->now);
	return ACCUSATION_KEPT;
}

/* True: its session has ended. */
static bool review_accuser(struct member_ctx *ctx, size_t at)
{
	struct accusations *all = &ctx->accusations;
	const struct peer_row *row = attached_row(ctx, &all->accusers[at].uid);

	if (row && row->epoch == all->accusers[at].epoch)
		return false;
	if (row)
		all->accusers[at].epoch = row->epoch;
	else
		VEC_REMOVE(all->accusers, all->n, at);
	return true;
}

void accusations_row_changed(struct member_ctx *ctx, const struct uid *uid)
{
	size_t n = ctx->accusations.n, from = uid ? accuser_position(&ctx->accusations, uid) : 0;
	const struct bitmap *accused = &ctx->members.accused;
	bool ended = false;

	for (size_t at = uid && from < n ? from + 1 : n; at-- > from;)
		ended |= review_accuser(ctx, at);
	for (size_t slot = 0; ended && (slot = bitmap_next(accused, slot)) != BITMAP_NONE; slot++)
		if (!accuser_row(ctx, ctx->members.slots[slot]->accusation))
			members_accuse(&ctx->members, (uint32_t)slot, NULL, ctx->out->now);
}

enum liveness accusations_liveness(const struct member_ctx *ctx, const struct member *member,
				   struct instant now)
{
	int64_t stands_ms = ACCUSATIONS_DIGIT_MS;

	if (!member->accusation)
		return LIVENESS_ALIVE;
	for (size_t others = ctx->view->n_attached - 1; others >= 10; others /= 10)
		stands_ms += ACCUSATIONS_DIGIT_MS;
	return instant_diff_ms(now, member->since) < stands_ms ? LIVENESS_SUSPECT : LIVENESS_DOWN;
}
