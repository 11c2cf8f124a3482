/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the suspicions against members (protocol.md 2.6). failure_detector.c raises our own, and
 * gossip.c delivers those of other nodes. A suspicion applies to one record of the member, and
 * lapses when that record is replaced. It never changes a route.
 *
 *   ALIVE --suspected--> SUSPECT --time--> DOWN
 *     ^-------------------+---------------+  a newer record, or the reporter leaves
 *
 * The reporter is the node that raised the suspicion.
 */
#include "core/member/private.h"

#include "base/vec.h"

void suspicions_statement(const struct member_update *suspected, const struct uuid *cluster,
			  struct statement *ret)
{
	sign_statement_begin(ret, "weft suspicion 1", cluster);
	sign_statement_add_bytes(ret, suspected->uid.b, sizeof(suspected->uid.b));
	sign_statement_add_u64(ret, suspected->incarnation);
	sign_statement_add_u64(ret, suspected->version);
	sign_statement_add_u64(ret, suspected->suspicion->minute);
	sign_statement_add_bytes(ret, suspected->suspicion->reporter.b, sizeof(suspected->uid.b));
}

/* Returns the reporter's row, or NULL if our ledger does not list it with this key. That does not
 * imply a forgery, because an honest sender may have a different version of the ledger. */
static const struct peer_row *reporter_row(const struct member_ctx *ctx,
					   const struct suspicion *suspicion)
{
	const struct peer_row *row = ledger_member(ctx->view, &suspicion->reporter);

	return row && memcmp(&row->sign_pk, &suspicion->key, sizeof(row->sign_pk)) == 0 ? row
											: NULL;
}

static size_t reporter_position(const struct suspicions *all, const struct uid *uid)
{
	return VEC_LOWER_BOUND(all->n, i, uid_cmp(&all->reporters[i].uid, uid) < 0);
}

static struct ratelimit *reporter_ratelimit(struct member_ctx *ctx, const struct peer_row *row)
{
	struct suspicions *all = &ctx->suspicions;
	size_t at = reporter_position(all, &row->uid);

	if (at == all->n || !uid_eq(&all->reporters[at].uid, &row->uid))
		*VEC_INSERT(all->reporters, all->n, all->cap, at) =
			(struct reporter){ .uid = row->uid, .epoch = row->epoch };
	return &all->reporters[at].ratelimit;
}

static bool sign_suspicion(struct member_ctx *ctx, uint32_t slot)
{
	const struct peer_row *row = ledger_member(ctx->view, &ctx->settings->uid);
	struct suspicion suspicion = { .reporter = ctx->settings->uid, .minute = ctx->out->minute };
	struct member_update suspected;
	struct statement statement;

	if (!row || !ratelimit_admit(reporter_ratelimit(ctx, row),
				     rate_per_second(1, SUSPICIONS_BURST), ctx->out->now))
		return false;
	members_update_of(ctx->members.slots[slot], &suspected);
	suspected.suspicion = &suspicion;
	suspicions_statement(&suspected, &ctx->node->cluster, &statement);
	suspicion.key = row->sign_pk;
	suspicion.signature = sign_statement(&ctx->settings->sign_key, &statement);
	members_suspect(&ctx->members, slot, &suspicion, ctx->out->now);
	return true;
}

bool suspicions_make(struct member_ctx *ctx, uint32_t slot)
{
	if (!sign_suspicion(ctx, slot))
		return false;
	ctx->out->counters[METRIC_SUSPICIONS_MADE]++;
	out_event(ctx->out, TRACE_WARN,
		  "%s cannot be reached -> reported as suspect; its routes stay",
		  node_name_of(ctx->node, &ctx->members.slots[slot]->uid));
	return true;
}

int64_t suspicions_challenge(struct member_ctx *ctx, const struct uid *uid)
{
	uint32_t slot = members_find(&ctx->members, uid);

	if (slot == MEMBER_NONE)
		return INT64_MAX;
	if (ctx->members.slots[slot]->suspicion)
		return instant_diff_ms(ctx->out->now, ctx->members.slots[slot]->since);
	if (sign_suspicion(ctx, slot))
		gossip_spread(ctx, slot, NULL);
	return 0;
}

enum suspicion_result suspicions_receive(struct member_ctx *ctx, struct conn *conn, uint32_t slot,
					 const struct member_update *update)
{
	const struct suspicion *suspicion = update->suspicion;
	const struct peer_row *row = suspicion ? reporter_row(ctx, suspicion) : NULL;
	bool of_us = uid_eq(&update->uid, &ctx->settings->uid) &&
		     update->body.nonce == ctx->settings->nonce && node_own_row(ctx->node);
	struct statement statement;
	struct ratelimit ratelimit;

	if (!row || ctx->members.slots[slot]->suspicion)
		return SUSPICION_IGNORED;
	ratelimit = *reporter_ratelimit(ctx, row);
	if (!of_us &&
	    !ratelimit_admit(&ratelimit, rate_per_second(1, SUSPICIONS_BURST), ctx->out->now)) {
		/* The reporter has exceeded its rate limit, so drop the suspicion. It is not lost:
		 * our member table now differs from the sender's, and the periodic comparison of
		 * tables (records_sync.c) will fetch it again. */
		ctx->out->counters[METRIC_SUSPICIONS_OVER_THE_RATE]++;
		return SUSPICION_IGNORED;
	}
	suspicions_statement(update, &ctx->node->cluster, &statement);
	if (!sign_verify(&row->sign_pk, &statement, &suspicion->signature)) {
		conn_ban(&ctx->conns, conn, "a forged suspicion", ctx->out);
		return SUSPICION_IGNORED;
	}
	if (of_us && uid_eq(&row->uid, &update->uid)) {
		duplicate_id_challenged(ctx);
		return SUSPICION_OF_US;
	}
	if (of_us) {
		ctx->out->counters[METRIC_SUSPICIONS_ANSWERED]++;
		out_event(ctx->out, TRACE_WARN,
			  "%s reports this node as suspect -> answered with a newer record",
			  row->name);
		return SUSPICION_OF_US;
	}
	/* Charge the rate limit only after verifying, so that a forger cannot use up the reporter's
	 * allowance. */
	*reporter_ratelimit(ctx, row) = ratelimit;
	members_suspect(&ctx->members, slot, suspicion, ctx->out->now);
	return SUSPICION_KEPT;
}

/* Returns true if the reporter has left the cluster, even if it has rejoined since. */
static bool review_reporter(struct member_ctx *ctx, size_t at)
{
	struct suspicions *all = &ctx->suspicions;
	const struct peer_row *row = ledger_member(ctx->view, &all->reporters[at].uid);

	if (row && row->epoch == all->reporters[at].epoch)
		return false;
	if (row)
		all->reporters[at].epoch = row->epoch;
	else
		VEC_REMOVE(all->reporters, all->n, at);
	return true;
}

void suspicions_row_changed(struct member_ctx *ctx, const struct uid *uid)
{
	size_t n = ctx->suspicions.n, from = uid ? reporter_position(&ctx->suspicions, uid) : 0;
	const struct bitmap *suspected = &ctx->members.suspected;
	bool ended = false;

	for (size_t at = uid && from < n ? from + 1 : n; at-- > from;)
		if (review_reporter(ctx, at))
			ended = true;
	for (size_t slot = 0; ended && (slot = bitmap_next(suspected, slot)) != BITMAP_NONE; slot++)
		if (!reporter_row(ctx, ctx->members.slots[slot]->suspicion))
			members_suspect(&ctx->members, (uint32_t)slot, NULL, ctx->out->now);
}

enum liveness suspicions_liveness(const struct member_ctx *ctx, const struct member *member,
				  struct instant now)
{
	int64_t stands_ms = SUSPICIONS_DIGIT_MS;

	if (!member->suspicion)
		return LIVENESS_ALIVE;
	for (size_t others = ctx->view->n_attached - 1; others >= 10; others /= 10)
		stands_ms += SUSPICIONS_DIGIT_MS;
	return instant_diff_ms(now, member->since) < stands_ms ? LIVENESS_SUSPECT : LIVENESS_DOWN;
}

/* Returns when the member became suspect, which is normally when we received the suspicion. One
 * that arrived just after our startup may be much older, so we then use the reporter's wall-clock
 * timestamp. Otherwise every restart would make a long outage look new. */
struct instant suspicions_since(const struct member_ctx *ctx, const struct member *member)
{
	enum { STARTUP_MS = 10000 };
	int64_t minutes = (int64_t)ctx->out->minute - member->suspicion->minute;

	if (minutes <= 1 || instant_diff_ms(member->since, ctx->node->started_at) >= STARTUP_MS)
		return member->since;
	return instant_add_ms(ctx->out->now, -minutes * 60000);
}

enum liveness suspicions_presence(const struct member_ctx *ctx, const struct uid *uid)
{
	enum { OFF_MS = 15 * 60000 };
	const struct member *member = members_by_uid(&ctx->members, uid);
	const struct peer_row *row = ledger_member(ctx->view, uid);
	bool replaced = row && strstr(row->name, LEDGER_REPLACED_MARK) &&
			!conns_up_with(&ctx->conns, uid);

	if (member && !member->suspicion && !replaced)
		return LIVENESS_ALIVE;
	if (k8s_lacks_member(ctx->node, uid))
		return LIVENESS_REMOVED;
	if (replaced)
		return LIVENESS_OFF;
	/* The node has joined recently, so its record is probably still on its way. */
	if (!member && row && row->changed > ctx->suspicions.old_version)
		return LIVENESS_UNHEARD;
	if (instant_diff_ms(ctx->out->now, member ? suspicions_since(ctx, member)
						  : ctx->node->started_at) >= OFF_MS)
		return LIVENESS_OFF;
	return member ? suspicions_liveness(ctx, member, ctx->out->now) : LIVENESS_UNHEARD;
}
