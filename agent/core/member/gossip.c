/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides which member records to keep, and floods them (protocol.md 2.5, 2.11). A record is kept
 * while the ledger lists its node, and is verified once with the key from the ledger.
 *
 * There are no send queues. Each connection has a dirty bit for each member, and when it is ready
 * to send, it sends the current records of the marked members. Receiving a newer record sets the
 * bit on all other connections. Receiving the record that we already have clears the bit on the
 * sender's connection, and receiving an older one sets it.
 */
#include "core/member/private.h"

void gossip_whole_body(const struct member_ctx *ctx, const struct member *member,
		       struct arena *arena, struct member_body *ret)
{
	uint8_t room[MEMBER_BODY_MAX];
	struct bytes raw = members_raw(&ctx->members, member, room);

	if (!ctx->settings->member_codec->decode(raw, arena, ret, NULL))
		*ret = (struct member_body){ 0 };
}

/* Decodes into a temporary arena, so that memory does not pile up when a status request decodes
 * every member's record. */
void gossip_body(const struct member_ctx *ctx, const struct member *member, struct member_body *ret)
{
	SCOPED_ARENA(arena);

	gossip_whole_body(ctx, member, &arena, ret);
	ret->n_faults = ret->n_relays = ret->n_unreached = ret->n_waiting = 0;
	ret->faults = NULL;
	ret->relays = NULL;
	ret->unreached = NULL;
	ret->waiting = NULL;
}

uint64_t gossip_epoch(const struct member_ctx *ctx, const struct member *member)
{
	struct member_body body;

	gossip_body(ctx, member, &body);
	return body.epoch;
}

/* ---- marking the records that each connection has to send */

static void mark(struct member_ctx *ctx, struct conn *conn, uint32_t slot)
{
	bitmap_set(&conn->dirty, slot);
	conn_touch(conn, ctx->out->now);
}

void gossip_spread(struct member_ctx *ctx, uint32_t slot, const struct conn *except)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (conn->state == CONN_UP && conn != except && !backpressure_is_quiet(ctx, conn))
			mark(ctx, conn, slot);
	}
}

/* Forwards at most one record per second for each member (protocol.md 2.4). If more arrive, only
 * the newest is sent later. */
static void spread_paced(struct member_ctx *ctx, uint32_t slot, const struct conn *except)
{
	struct member *member = ctx->members.slots[slot];
	struct instant now = ctx->out->now;
	struct instant due = ratelimit_next(&member->ratelimit, rate_per_second(1, GOSSIP_BURST));

	if (!ratelimit_admit(&member->ratelimit, rate_per_second(1, GOSSIP_BURST), now)) {
		bitmap_set(&ctx->gossip.held, slot);
		ctx->gossip.release_at = instant_min(ctx->gossip.release_at, due);
		return;
	}
	bitmap_clear(&ctx->gossip.held, slot);
	gossip_spread(ctx, slot, except);
}

static void release_held(struct member_ctx *ctx)
{
	struct gossip *gossip = &ctx->gossip;

	if (!instant_reached(ctx->out->now, gossip->release_at))
		return;
	gossip->release_at = instant_never();
	for (size_t slot = 0; (slot = bitmap_next(&gossip->held, slot)) != BITMAP_NONE; slot++)
		spread_paced(ctx, (uint32_t)slot, NULL);
}

static uint32_t keep_record(struct member_ctx *ctx, const struct member_update *update)
{
	uint32_t slot = members_put(&ctx->members, update, ctx->out->now);

	duplicate_id_mark_conns(ctx, &update->uid);
	ctx->hooks->record_changed(ctx->top, &update->uid, &update->body);
	return slot;
}

/* ---- our own record */

void gossip_own_body(const struct member_ctx *ctx, struct member_body *ret)
{
	const struct peer_row *row = node_own_row(ctx->node);

	*ret = (struct member_body){
		.epoch = row ? row->epoch : 0,
		.nonce = ctx->settings->nonce,
		.control = node_listen(ctx->node),
		.vtep_ip = node_underlay_ip(ctx->node),
		.other_ip = ctx->node->underlay.other_ip,
		.mtu = ctx->node->underlay.mtu,
		.keys = ctx->keys.ids,
		.facts = ctx->settings->facts,
		.answers_probes = ctx->settings->probe_port != 0,
		.reads_etcd = ctx->settings->etcd && ctx->node->k8s.head_read,
		.uses_relays = ctx->settings->uses_relays,
		.is_relay = ctx->settings->is_relay,
		.behind_nat = node_is_behind_nat(ctx->node),
		.outer = ctx->node->outer,
	};
	ctx->hooks->complete_record(ctx->top, ret);
}

void gossip_self_changed(struct member_ctx *ctx)
{
	ctx->gossip.must_announce = true;
}

void gossip_announce(struct member_ctx *ctx, bool has_block)
{
	struct gossip *gossip = &ctx->gossip;
	struct member_update update;
	struct statement statement;

	if (!gossip->must_announce || !node_own_row(ctx->node) ||
	    (!has_block && backpressure_awaits_block(ctx, node_own_row(ctx->node))))
		return;
	gossip->must_announce = false;
	update = (struct member_update){ .uid = ctx->settings->uid,
					 .incarnation = gossip->incarnation,
					 .version = ++gossip->version };
	gossip_own_body(ctx, &update.body);
	update.raw = ctx->settings->member_codec->encode(&update.body, &ctx->out->arena);
	members_statement(&update, &ctx->node->cluster, &statement);
	update.signature = sign_statement(&ctx->settings->sign_key, &statement);
	spread_paced(ctx, keep_record(ctx, &update), NULL);
}

/* ---- heartbeats and new connections */

static void send_ping(struct member_ctx *ctx, struct conn *conn)
{
	struct message *message = conn_send_new(conn, MESSAGE_PING, ctx->out);

	message->ping = (struct ping){
		.seq = ++conn->ping_seq,
		.members_digest = ctx->members.digest,
		.ledger_version = ctx->view->version,
		.ledger_digest = ctx->view->digest,
		.want_low = dial_wants_low(ctx, conn),
		.wall_s = ctx->out->wall_s,
	};
	ctx->hooks->complete_ping(ctx->top, conn, &message->ping);
	if (instant_reached(ctx->out->now, ctx->gossip.ping_at))
		ctx->gossip.ping_at = instant_add_ms(
			ctx->out->now, prng_jitter_ms(&ctx->node->prng, CONN_PING_MS, 10));
	conn->ping_at = ctx->gossip.ping_at;
}

void gossip_conn_up(struct member_ctx *ctx, struct conn *conn)
{
	conn->heard = ctx->out->now;
	conn_touch(conn, ctx->out->now);
	send_ping(ctx, conn);
}

/* ---- received records */

/* Handles a record that another process signed with our key: either this agent before a restart, or
 * a clone. Our next record must have a higher version to replace it. */
static void receive_own_record(struct member_ctx *ctx, const struct conn *conn, uint32_t slot,
			       const struct member_update *update)
{
	if (update->incarnation >= ctx->gossip.incarnation) {
		ctx->gossip.incarnation = update->incarnation;
		ctx->gossip.version = update->version;
	}
	if (duplicate_id_yields_to(ctx, &update->body))
		spread_paced(ctx, slot, conn);
	else
		gossip_self_changed(ctx);
}

/* Verifies a record's signature, and bans the sender if it is wrong. A member's key never changes,
 * so a different ledger version cannot explain the failure: an honest sender would have checked the
 * record with the same key, and not forwarded it. */
static bool verify_record(struct member_ctx *ctx, struct conn *conn, const struct peer_row *row,
			  const struct member_update *update)
{
	struct statement statement;

	ctx->out->counters[METRIC_RECORDS_VERIFIED]++;
	members_statement(update, &ctx->node->cluster, &statement);
	if (sign_verify(&row->sign_pk, &statement, &update->signature))
		return true;
	ctx->out->counters[METRIC_FALSE_RECORDS]++;
	conn_ban(&ctx->conns, conn, out_text(ctx->out, "a forged record of %s", row->name),
		 ctx->out);
	return false;
}

static void receive_record(struct member_ctx *ctx, struct conn *conn,
			   const struct member_update *update, bool bulk)
{
	const struct peer_row *row = ledger_member(ctx->view, &update->uid);
	uint32_t slot = members_find(&ctx->members, &update->uid);
	enum suspicion_result suspected;
	int order;

	if (!row || row->epoch != update->body.epoch)
		return;
	order = slot == MEMBER_NONE
			? 1
			: members_compare(&ctx->members, update, ctx->members.slots[slot]);
	if (order < 0 ||
	    (order == 0 && ctx->members.slots[slot]->suspicion && !update->suspicion)) {
		if (!bitmap_test(&ctx->gossip.held, slot))
			mark(ctx, conn, slot);
		return;
	}
	if (order > 0) {
		if (!verify_record(ctx, conn, row, update))
			return;
		bulk = bulk && slot == MEMBER_NONE;
		slot = keep_record(ctx, update);
		if (uid_eq(&update->uid, &ctx->settings->uid))
			receive_own_record(ctx, conn, slot, update);
		else if (bulk)
			conn->records.got_bulk = true;
		else
			spread_paced(ctx, slot, conn);
	}
	bitmap_clear(&conn->dirty, slot);
	suspected = suspicions_receive(ctx, conn, slot, update);
	if (suspected == SUSPICION_KEPT)
		gossip_spread(ctx, slot, conn);
	else if (suspected == SUSPICION_OF_US)
		gossip_self_changed(ctx);
}

void gossip_delta(struct member_ctx *ctx, struct conn *conn, const struct delta *delta)
{
	/* If we fetched many records at once, our other neighbours probably have them already. We
	 * then send them only checksums to compare, instead of flooding each record. */
	bool bulk = delta->page && delta->n_members > ANTI_ENTROPY_FLOOD_MAX;

	for (size_t i = 0; i < delta->n_members && conn->state == CONN_UP; i++)
		receive_record(ctx, conn, &delta->members[i], bulk);
}

void gossip_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	ctx->conns.called_stranger = false;
	conn->placed = true;
	conn->members_digest = ping->members_digest;
	conn->clock_known = ping->wall_s != 0;
	conn->clock_ahead_s = (int32_t)(ping->wall_s - ctx->out->wall_s);
	if (ping->want_low && !conn->dialled && conn->want == CONN_WANT_HIGH)
		conn->want = CONN_WANT_LOW;
}

/* ---- removing the records of nodes that have left */

static void move_mark(struct bitmap *marks, size_t from, size_t to)
{
	bitmap_assign(marks, to, bitmap_test(marks, from));
	bitmap_clear(marks, from);
}

static void remove_if_ended(struct member_ctx *ctx, struct uid uid)
{
	const struct peer_row *row = ledger_member(ctx->view, &uid);
	uint32_t slot = members_find(&ctx->members, &uid);

	if (slot == MEMBER_NONE ||
	    (row && row->epoch == gossip_epoch(ctx, ctx->members.slots[slot])))
		return;
	members_remove(&ctx->members, slot);
	move_mark(&ctx->gossip.held, ctx->members.n, slot);
	FOR_EACH_CONN (conn, &ctx->conns)
		move_mark(&conn->dirty, ctx->members.n, slot);
	duplicate_id_mark_conns(ctx, &uid);
	ctx->hooks->record_removed(ctx->top, &uid);
}

void gossip_view_changed(struct member_ctx *ctx)
{
	struct gossip *gossip = &ctx->gossip;
	bool any_left = gossip->view_generation != ctx->view->generation;

	if (any_left) {
		for (size_t slot = ctx->members.n; slot-- > 0;)
			remove_if_ended(ctx, ctx->members.slots[slot]->uid);
		suspicions_row_changed(ctx, NULL);
	} else {
		struct ledger_walk walk = ledger_walk_after(ctx->view, gossip->view_version);

		while (ledger_walk_next(ctx->view, &walk))
			if (walk.peer) {
				remove_if_ended(ctx, walk.peer->uid);
				suspicions_row_changed(ctx, &walk.peer->uid);
				if (walk.peer->status != PEER_ATTACHED)
					any_left = true;
			}
	}
	if (any_left)
		failure_detector_note_leave(ctx);
	if (instant_diff_ms(ctx->out->now, ctx->node->started_at) < 60000)
		ctx->suspicions.old_version = ctx->view->version;
	gossip->view_version = ctx->view->version;
	gossip->view_generation = ctx->view->generation;
	if (!members_by_uid(&ctx->members, &ctx->settings->uid))
		gossip_self_changed(ctx);
}

/* ---- sending pending updates to neighbours */

bool gossip_batch_add(const struct member_ctx *ctx, struct gossip_batch *batch, uint32_t slot)
{
	enum { AROUND_BODY = 112 }; /* bytes for the uid, counters, signature and protobuf tags */

	batch->slots[batch->n++] = slot;
	batch->bytes += (size_t)AROUND_BODY + ctx->members.slots[slot]->raw_len;
	if (ctx->members.slots[slot]->suspicion)
		batch->bytes += sizeof(struct suspicion);
	return batch->n < DELTA_MEMBERS_MAX && batch->bytes < GOSSIP_TURN_BYTES;
}

struct message *gossip_batch_message(struct member_ctx *ctx, struct conn *conn,
				     const struct gossip_batch *batch)
{
	struct member_update *updates = out_alloc(ctx->out, batch->n * sizeof(*updates));
	struct message *message = out_alloc(ctx->out, sizeof(*message));

	for (size_t i = 0; i < batch->n; i++) {
		const struct member *member = ctx->members.slots[batch->slots[i]];

		members_update_of(member, &updates[i]);
		updates[i].raw =
			members_raw(&ctx->members, member, out_alloc(ctx->out, member->raw_len));
		bitmap_clear(&conn->dirty, batch->slots[i]);
	}
	message->type = MESSAGE_DELTA;
	message->delta = (struct delta){ .n_members = batch->n, .members = updates };
	return message;
}

/* Sends one batch of dirty records. It continues where the last batch ended, so that frequently
 * changing members at the start of the table cannot starve the rest. */
static void send_dirty(struct member_ctx *ctx, struct conn *conn)
{
	struct gossip_batch batch = { 0 };
	size_t slot = bitmap_next(&conn->dirty, conn->dirty_from);

	if (slot == BITMAP_NONE)
		slot = bitmap_next(&conn->dirty, 0);
	while (slot != BITMAP_NONE && gossip_batch_add(ctx, &batch, (uint32_t)slot))
		slot = bitmap_next(&conn->dirty, slot + 1);
	conn->dirty_from = slot == BITMAP_NONE ? 0 : slot + 1;
	if (batch.n)
		conn_send(conn, gossip_batch_message(ctx, conn, &batch), ctx->out);
}

static bool has_more(const struct member_ctx *ctx, const struct conn *conn)
{
	return gossip_feeds_pending(ctx, conn) ||
	       (!conn->feed.paused &&
		(bitmap_any(&conn->dirty) || bitmap_any(&conn->dirty_slices)));
}

int64_t gossip_tick_ms(const struct member_ctx *ctx)
{
	return CONN_FLUSH_MS + ctx->backpressure.slack_ms;
}

static void flush(struct member_ctx *ctx, struct conn *conn)
{
	conn->flush_at = instant_never();
	conn->next_tick = instant_add_ms(ctx->out->now, gossip_tick_ms(ctx));
	ctx->hooks->send_ledger(ctx->top, conn);
	/* Send the ledger first, because the neighbour ignores records and pod lists from nodes
	 * that its ledger does not list. */
	if (!gossip_feeds_pending(ctx, conn) && !conn->feed.paused) {
		send_dirty(ctx, conn);
		ctx->hooks->send_endpoints(ctx->top, conn);
	}
	if (has_more(ctx, conn))
		conn->flush_at = ctx->out->now;
}

void gossip_flush(struct member_ctx *ctx)
{
	release_held(ctx);
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (conn->state != CONN_UP)
			continue;
		if (instant_reached(ctx->out->now, conn->ping_at))
			send_ping(ctx, conn);
		if (instant_is_never(conn->blocked_since) &&
		    instant_reached(ctx->out->now, conn->flush_at))
			flush(ctx, conn);
	}
}

struct instant gossip_deadline(const struct member_ctx *ctx)
{
	return instant_min(ctx->gossip.release_at, backpressure_deadline(ctx));
}

bool gossip_feeds_pending(const struct member_ctx *ctx, const struct conn *conn)
{
	if (RULE(no_ledger_for_stranger, conn->standing == STANDING_STRANGER))
		return false;
	if (conn->feed.offer)
		return ctx->view->version > 0;
	return !conn->feed.paused && conn->feed.cursor < ctx->view->version;
}
