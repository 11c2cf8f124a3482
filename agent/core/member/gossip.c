/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/gossip.h"

#include "core/api/ratelimit.h"
#include "core/node/node.h"

const struct peer_row *gossip_row(const struct core *core, const struct uid *uid)
{
	return ledger_member(&core->view, uid);
}

void gossip_whole_body(const struct core *core, const struct member *member, struct arena *arena,
		       struct member_body *ret)
{
	uint8_t room[MEMBER_BODY_MAX];
	struct bytes raw = members_raw(&core->members, member, room);

	if (!core->settings.member_codec->decode(raw, arena, ret, NULL))
		*ret = (struct member_body){ 0 };
}

/* Not in the step's arena: status decodes all members. */
void gossip_body(const struct core *core, const struct member *member, struct member_body *ret)
{
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	gossip_whole_body(core, member, &arena, ret);
	arena_done(&arena);
	ret->n_faults = 0;
	ret->faults = NULL;
}

uint64_t gossip_epoch(const struct core *core, const struct member *member)
{
	struct member_body body;

	gossip_body(core, member, &body);
	return body.epoch;
}

/* ---- marks */

static void mark(struct core *core, struct link *link, uint32_t slot)
{
	bitmap_set(&link->dirty, slot);
	link_touch(link, core->out.now);
}

void gossip_spread(struct core *core, uint32_t slot, const struct link *except)
{
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->state == LINK_UP && link != except && !crowd_is_quiet(core, link))
			mark(core, link, slot);
	}
}

/* One statement a second of each origin (protocol.md 2.4). A held record is sent as it is then. */
static void spread_paced(struct core *core, uint32_t slot, const struct link *except)
{
	struct member *member = core->members.slots[slot];
	struct instant now = core->out.now;
	struct instant due = pace_due(member->paced, GOSSIP_BURST);

	if (!pace_admit(&member->paced, GOSSIP_BURST, now)) {
		bitmap_set(&core->gossip.held, slot);
		core->gossip.release_at = instant_min(core->gossip.release_at, due);
		return;
	}
	bitmap_clear(&core->gossip.held, slot);
	gossip_spread(core, slot, except);
}

static void release_held(struct core *core)
{
	struct gossip *gossip = &core->gossip;

	if (!instant_reached(core->out.now, gossip->release_at))
		return;
	gossip->release_at = instant_never();
	for (size_t slot = 0; (slot = bitmap_next(&gossip->held, slot)) != BITMAP_NONE; slot++)
		spread_paced(core, (uint32_t)slot, NULL);
}

static uint32_t keep_record(struct core *core, const struct member_update *update)
{
	uint32_t slot = members_put(&core->members, update, core->out.now);

	core->member_hooks->record_changed(core->top, &update->uid, &update->body);
	return slot;
}

/* ---- our own record */

void gossip_own_body(const struct core *core, struct member_body *ret)
{
	const struct peer_row *row = core_own_row(core);

	*ret = (struct member_body){
		.epoch = row ? row->epoch : 0,
		.nonce = core->settings.nonce,
		.control = core_listen(core),
		.vtep_ip = core_address(core),
		.mtu = core->underlay.mtu,
		.keys = core->keys.ids,
		.facts = core->settings.facts,
		.answers_probes = core->settings.probe_port != 0,
	};
	core->member_hooks->complete_record(core->top, ret);
}

void gossip_self_changed(struct core *core)
{
	core->gossip.say_again = true;
}

void gossip_say(struct core *core, bool has_block)
{
	struct gossip *gossip = &core->gossip;
	struct member_update update;
	struct statement statement;

	if (gossip->outdone && instant_reached(core->out.now, gossip->outdo_at)) {
		gossip->outdone = false;
		gossip->outdo_at = instant_add_ms(core->out.now, GOSSIP_OUTDO_MS);
		gossip->say_again = true;
	}
	if (!gossip->say_again || !core_own_row(core) ||
	    (!has_block && crowd_awaits_block(core, core_own_row(core))))
		return;
	gossip->say_again = false;
	update = (struct member_update){ .uid = core->settings.uid,
					 .incarnation = gossip->incarnation,
					 .version = ++gossip->version };
	gossip_own_body(core, &update.body);
	update.raw = core->settings.member_codec->encode(&update.body, &core->out.arena);
	members_statement(&update, &core->cluster, &statement);
	update.signature = sign_statement(&core->settings.sign_key, &statement);
	spread_paced(core, keep_record(core, &update), NULL);
}

/* ---- links */

static void send_ping(struct core *core, struct link *link)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	message->type = MESSAGE_PING;
	message->ping = (struct ping){
		.seq = ++link->ping_seq,
		.members_digest = core->members.digest,
		.sheets_digest = core->member_hooks->endpoints_digest(core->top),
		.ledger_version = core->view.version,
		.ledger_digest = core->view.digest,
		.want_low = dial_wants_low(core, link),
		.wall_s = core->out.wall_s,
	};
	link_send(link, message, &core->out);
	if (instant_reached(core->out.now, core->gossip.ping_at))
		core->gossip.ping_at = instant_add_ms(
			core->out.now, prng_jitter_ms(&core->prng, LINK_PING_MS, 10));
	link->ping_at = core->gossip.ping_at;
}

void gossip_link_up(struct core *core, struct link *link)
{
	link->heard = core->out.now;
	link_touch(link, core->out.now);
	send_ping(core, link);
}

/* ---- records of others */

/* Our key has signed a newer record than we made: an earlier process whose disk was rolled back, or
 * a clone. A still newer one ends it. A living clone answers in kind, and that is an alarm. */
static void outdo(struct core *core, const struct link *link, const struct member_update *update)
{
	core->gossip.incarnation = update->incarnation;
	core->gossip.version = update->version;
	core->gossip.outdone = true;
	clone_met(core, update->body.nonce);
	out_trace(&core->out, TRACE_WARN,
		  "%s has a newer record of this node than the node itself -> sent again with a "
		  "higher version (a restored or cloned disk?)",
		  link->name);
}

/* A session has one key. So an honest relay has checked with this key, whichever ledger it has. */
static bool verify_record(struct core *core, struct link *link, const struct peer_row *row,
			  const struct member_update *update)
{
	struct statement statement;

	core->out.counters[METRIC_RECORDS_VERIFIED]++;
	members_statement(update, &core->cluster, &statement);
	if (sign_verify(&row->sign_pk, &statement, &update->signature))
		return true;
	core->out.counters[METRIC_FALSE_RECORDS]++;
	link_shun(&core->links, link, out_text(&core->out, "a forged record of %s", row->name),
		  &core->out);
	return false;
}

static void receive_record(struct core *core, struct link *link, const struct member_update *update,
			   bool bulk)
{
	const struct peer_row *row = gossip_row(core, &update->uid);
	uint32_t slot = members_find(&core->members, &update->uid);
	enum accusation_result accused;
	int order;

	if (!row || row->epoch != update->body.epoch)
		return;
	order = slot == MEMBER_NONE
			? 1
			: members_compare(&core->members, update, core->members.slots[slot]);
	if (order < 0 ||
	    (order == 0 && core->members.slots[slot]->accusation && !update->accusation)) {
		if (!bitmap_test(&core->gossip.held, slot))
			mark(core, link, slot);
		return;
	}
	if (order > 0) {
		if (!verify_record(core, link, row, update))
			return;
		bulk = bulk && slot == MEMBER_NONE;
		slot = keep_record(core, update);
		if (uid_eq(&update->uid, &core->settings.uid) && core_own_row(core))
			outdo(core, link, update);
		else if (bulk)
			link->repair.got_bulk = true;
		else
			spread_paced(core, slot, link);
	}
	bitmap_clear(&link->dirty, slot);
	accused = accusations_receive(core, link, slot, update);
	if (accused == ACCUSATION_KEPT)
		gossip_spread(core, slot, link);
	else if (accused == ACCUSATION_OF_US)
		gossip_self_changed(core);
}

void gossip_delta(struct core *core, struct link *link, const struct delta *delta, bool bulk)
{
	for (size_t i = 0; i < delta->n_members && link->state == LINK_UP; i++)
		receive_record(core, link, &delta->members[i], bulk);
}

void gossip_ping(struct core *core, struct link *link, const struct ping *ping)
{
	core->links.called_stolen = false;
	link->placed = true;
	if (ping->want_low && !link->dialled && link->want == LINK_WANT_HIGH)
		link->want = LINK_WANT_LOW;
}

/* ---- a record ends with its session */

static void move_mark(struct bitmap *marks, size_t from, size_t to)
{
	if (bitmap_test(marks, from))
		bitmap_set(marks, to);
	else
		bitmap_clear(marks, to);
	bitmap_clear(marks, from);
}

static void remove_if_ended(struct core *core, struct uid uid)
{
	const struct peer_row *row = gossip_row(core, &uid);
	uint32_t slot = members_find(&core->members, &uid);

	if (slot == MEMBER_NONE ||
	    (row && row->epoch == gossip_epoch(core, core->members.slots[slot])))
		return;
	members_remove(&core->members, slot);
	move_mark(&core->gossip.held, core->members.n, slot);
	for (size_t i = 0; i < core->links.n; i++)
		move_mark(&core->links.items[i]->dirty, core->members.n, slot);
	core->member_hooks->record_removed(core->top, &uid);
}

void gossip_view_changed(struct core *core)
{
	struct gossip *gossip = &core->gossip;

	if (gossip->view_generation != core->view.generation) {
		for (size_t slot = core->members.n; slot-- > 0;)
			remove_if_ended(core, core->members.slots[slot]->uid);
	} else {
		struct ledger_walk walk = ledger_walk_after(&core->view, gossip->view_version);

		while (ledger_walk_next(&core->view, &walk))
			if (walk.peer)
				remove_if_ended(core, walk.peer->uid);
	}
	gossip->view_version = core->view.version;
	gossip->view_generation = core->view.generation;
	if (!members_by_uid(&core->members, &core->settings.uid))
		gossip_self_changed(core);
}

/* ---- sending */

bool gossip_batch_add(const struct core *core, struct gossip_batch *batch, uint32_t slot)
{
	enum { AROUND_BODY = 112 }; /* uid, numbers, signature and their tags */

	batch->slots[batch->n++] = slot;
	batch->bytes += (size_t)AROUND_BODY + core->members.slots[slot]->raw_len;
	if (core->members.slots[slot]->accusation)
		batch->bytes += sizeof(struct accusation);
	return batch->n < DELTA_MEMBERS_MAX && batch->bytes < GOSSIP_TURN_BYTES;
}

struct message *gossip_batch_message(struct core *core, struct link *link,
				     const struct gossip_batch *batch)
{
	struct member_update *updates = out_alloc(&core->out, batch->n * sizeof(*updates));
	struct message *message = out_alloc(&core->out, sizeof(*message));

	for (size_t i = 0; i < batch->n; i++) {
		const struct member *member = core->members.slots[batch->slots[i]];

		members_update_of(member, &updates[i]);
		updates[i].raw =
			members_raw(&core->members, member, out_alloc(&core->out, member->raw_len));
		bitmap_clear(&link->dirty, batch->slots[i]);
	}
	message->type = MESSAGE_DELTA;
	message->delta = (struct delta){ .n_members = batch->n, .members = updates };
	return message;
}

/* Continues after the slot sent last, so that busy low slots starve no others. */
static void send_dirty(struct core *core, struct link *link)
{
	struct gossip_batch batch = { 0 };
	size_t slot = bitmap_next(&link->dirty, link->dirty_from);

	if (slot == BITMAP_NONE)
		slot = bitmap_next(&link->dirty, 0);
	while (slot != BITMAP_NONE && gossip_batch_add(core, &batch, (uint32_t)slot))
		slot = bitmap_next(&link->dirty, slot + 1);
	link->dirty_from = slot == BITMAP_NONE ? 0 : slot + 1;
	if (batch.n)
		link_send(link, gossip_batch_message(core, link, &batch), &core->out);
}

static bool has_more(const struct core *core, const struct link *link)
{
	return feeds_pending(core, link) ||
	       (!link->feed.paused &&
		(bitmap_any(&link->dirty) || bitmap_any(&link->dirty_sheets)));
}

static void flush(struct core *core, struct link *link)
{
	link->flush_at = instant_never();
	link->rests_until = instant_add_ms(core->out.now, LINK_FLUSH_MS + core->crowd.slack_ms);
	core->member_hooks->send_ledger(core->top, link);
	/* The neighbour ignores a record or a sheet whose row it lacks. */
	if (!feeds_pending(core, link) && !link->feed.paused) {
		send_dirty(core, link);
		core->member_hooks->send_endpoints(core->top, link);
	}
	if (has_more(core, link))
		link->flush_at = core->out.now;
}

void gossip_flush(struct core *core)
{
	release_held(core);
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->state != LINK_UP)
			continue;
		if (instant_reached(core->out.now, link->ping_at))
			send_ping(core, link);
		if (instant_is_never(link->blocked_since) &&
		    instant_reached(core->out.now, link->flush_at))
			flush(core, link);
	}
}

struct instant gossip_deadline(const struct core *core)
{
	const struct gossip *gossip = &core->gossip;

	return instant_min(gossip->release_at,
			   gossip->outdone ? gossip->outdo_at : instant_never());
}

bool feeds_pending(const struct core *core, const struct link *link)
{
	if (link->feed.offer)
		return core->view.version > 0;
	return !link->feed.paused && link->feed.cursor < core->view.version;
}
