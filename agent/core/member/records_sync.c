/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches the member records that gossip failed to deliver (protocol.md 2.5).
 *
 * Records are grouped into buckets by the first byte of the node's uid. Neighbours exchange
 * digests, which contain the sum of the record hashes in each bucket. A request (WANT_MEMBERS)
 * specifies the buckets that differ and a range of uids. The reply (DELTA) has one page of records,
 * and the uid at which the next request should continue. anti_entropy.c decides when these messages
 * are sent.
 */
#include "core/member/private.h"

#include <stdlib.h>

#include "base/xalloc.h"

/* Scans the members in uid order from position `at`, and returns the position of the first that is
 * in one of these buckets, or members->n if there is none. */
static size_t next_in_buckets(const struct members *members, const struct bucket_set *set,
			      size_t at)
{
	while (at < members->n) {
		struct uid last = members->slots[members->ring[at]]->uid;

		if (bucket_set_has(set, last.b[0]))
			break;
		memset(last.b + 1, 0xff, sizeof(last.b) - 1);
		at = members_count_upto(members, &last);
	}
	return at;
}

/* ---- sending digests of our records */

/* Compares the checksum in a neighbour's heartbeat with ours. If we have no records yet, a new
 * neighbour gets no digest, because it could fetch nothing from us. */
void records_sync_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping)
{
	anti_entropy_ping(&ctx->sync.engine, conn, ping,
			  ping->members_digest != ctx->members.digest &&
				  (ctx->members.n > 0 || conn->exchanges[TABLE_RECORDS].compared));
}

static void send_digest(void *owner, struct conn *conn)
{
	struct member_ctx *ctx = owner;

	conn_send_new(conn, MESSAGE_DIGEST, ctx->out)->digest =
		(struct digest){ MEMBER_BUCKETS, ctx->members.buckets };
}

/* Heartbeats carry only the total of all bucket sums, in which two differences could cancel out. So
 * every ten minutes, this recomputes the sums and sends all of them to a random neighbour. */
static void force_digest(struct member_ctx *ctx)
{
	struct records_sync *sync = &ctx->sync;
	bool first = sync->forced_at.ms == 0;
	struct conn *chosen = NULL;

	if (!instant_reached(ctx->out->now, sync->forced_at))
		return;
	sync->forced_at = instant_add_ms(ctx->out->now, prng_jitter_ms(&ctx->node->prng,
								       ANTI_ENTROPY_FORCED_MS, 50));
	if (first)
		return;
	ctx->members.digest = members_recompute(&ctx->members, ctx->members.buckets);
	for (size_t i = 0, n_up = 0; i < ctx->conns.n; i++)
		if (ctx->conns.items[i]->state == CONN_UP &&
		    prng_below(&ctx->node->prng, ++n_up) == 0)
			chosen = ctx->conns.items[i];
	if (chosen)
		chosen->exchanges[TABLE_RECORDS].digest_due = true;
}

/* ---- fetching records from a neighbour */

static void begin_fetch(struct conn *conn)
{
	struct exchange *exchange = &conn->exchanges[TABLE_RECORDS];

	exchange->wants_page = bucket_set_any(&exchange->differ);
	conn->records.buckets = exchange->differ;
	conn->records.cursor = (struct uid){ 0 };
	exchange->differ = (struct bucket_set){ 0 };
}

void records_sync_digest(struct member_ctx *ctx, struct conn *conn, const struct digest *digest)
{
	struct exchange *exchange = &conn->exchanges[TABLE_RECORDS];

	exchange->differ = (struct bucket_set){ 0 };
	anti_entropy_compare(exchange, digest, ctx->members.buckets);
	if (!exchange->awaits_page && uid_is_zero(&conn->records.cursor))
		begin_fetch(conn);
}

void records_sync_page(struct member_ctx *ctx, struct conn *conn, const struct delta *delta)
{
	struct exchange *exchange = &conn->exchanges[TABLE_RECORDS];

	/* A new node discards records until it has a ledger to verify them with, so it must fetch
	 * all of them again later. */
	if (ctx->view->version == 0) {
		memset(&exchange->differ, 0xff, sizeof(exchange->differ));
		begin_fetch(conn);
	}
	if (!delta->page || !exchange->awaits_page)
		return;
	exchange->awaits_page = false;
	if (uid_cmp(&delta->cursor, &conn->records.cursor) > 0) {
		conn->records.cursor = delta->cursor;
		return;
	}
	for (size_t i = 0; conn->records.got_bulk && i < ctx->conns.n; i++)
		if (ctx->conns.items[i] != conn)
			ctx->conns.items[i]->exchanges[TABLE_RECORDS].digest_due = true;
	conn->records.got_bulk = false;
	begin_fetch(conn);
}

static void send_request(void *owner, struct conn *conn)
{
	struct member_ctx *ctx = owner;
	const struct members *members = &ctx->members;
	uint64_t *leaves = out_alloc(ctx->out, WANT_LEAVES_MAX * sizeof(*leaves));
	struct want_members *want =
		&conn_send_new(conn, MESSAGE_WANT_MEMBERS, ctx->out)->want_members;
	size_t at = members_count_upto(members, &conn->records.cursor);

	*want = (struct want_members){ .buckets = conn->records.buckets,
				       .after = conn->records.cursor,
				       .leaves = leaves };
	while ((at = next_in_buckets(members, &want->buckets, at)) < members->n) {
		const struct member *member = members->slots[members->ring[at++]];

		leaves[want->n_leaves++] = members_leaf(member);
		if (want->n_leaves == WANT_LEAVES_MAX) {
			want->up_to = member->uid;
			break;
		}
	}
	conn->exchanges[TABLE_RECORDS].ask_at = instant_add_ms(ctx->out->now, CONN_FLUSH_MS);
}

/* ---- answering a neighbour's requests for records */

void records_sync_request(struct conn *conn, const struct want_members *request)
{
	struct want_members *copy =
		xcalloc(1, sizeof(*copy) + request->n_leaves * sizeof(uint64_t));
	uint64_t *leaves = (uint64_t *)(copy + 1);

	for (size_t i = 0; i < request->n_leaves; i++)
		leaves[i] = request->leaves[i];
	*copy = *request;
	copy->leaves = leaves;
	free(conn->exchanges[TABLE_RECORDS].request);
	conn->exchanges[TABLE_RECORDS].request = copy;
}

static bool lists_leaf(const struct want_members *want, uint64_t leaf)
{
	for (size_t i = 0; i < want->n_leaves; i++)
		if (want->leaves[i] == leaf)
			return true;
	return false;
}

static void send_page(void *owner, struct conn *conn, const void *request)
{
	struct member_ctx *ctx = owner;
	const struct members *members = &ctx->members;
	const struct want_members *want = request;
	size_t at = members_count_upto(members, &want->after);
	size_t end = uid_is_zero(&want->up_to) ? members->n
					       : members_count_upto(members, &want->up_to);
	struct gossip_batch batch = { 0 };
	struct uid cursor = want->up_to;
	struct message *message;

	while ((at = next_in_buckets(members, &want->buckets, at)) < end) {
		uint32_t slot = members->ring[at++];

		if (!lists_leaf(want, members_leaf(members->slots[slot])) &&
		    !gossip_batch_add(ctx, &batch, slot)) {
			cursor = members->slots[slot]->uid;
			break;
		}
	}
	message = gossip_batch_message(ctx, conn, &batch);
	message->delta.page = true;
	message->delta.cursor = cursor;
	conn_send(conn, message, ctx->out);
	if (instant_diff_ms(ctx->out->now, ctx->sync.tick_at) >= CONN_FLUSH_MS) {
		ctx->sync.tick_at = ctx->out->now;
		ctx->sync.n_pages = 0;
	}
	if (++ctx->sync.n_pages == ANTI_ENTROPY_PAGES_PER_TICK)
		ctx->sync.engine.serve_at = instant_add_ms(ctx->sync.tick_at, CONN_FLUSH_MS);
}

void records_sync_init(struct member_ctx *ctx)
{
	static const struct anti_entropy_ops ops = { TABLE_RECORDS, CONN_FLUSH_MS, send_digest,
						     send_request, send_page };

	ctx->sync.engine = (struct anti_entropy){ .ops = &ops, .owner = ctx, .member = ctx };
}

void records_sync_run(struct member_ctx *ctx)
{
	force_digest(ctx);
	anti_entropy_run(&ctx->sync.engine);
}

struct instant records_sync_deadline(const struct member_ctx *ctx)
{
	struct instant at = anti_entropy_deadline(&ctx->sync.engine);

	if (ctx->conns.n > 0)
		at = instant_min(at, out_lazy_deadline(ctx->out, ctx->sync.forced_at));
	return at;
}
