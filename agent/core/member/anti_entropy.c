/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/anti_entropy.h"

#include <stdlib.h>

#include "base/xalloc.h"
#include "core/member/unjoined.h"
#include "core/node/node.h"

static struct instant later_of(struct instant a, struct instant b)
{
	return instant_after(a, b) ? a : b;
}

/* The first ring position from `at` on whose member is in one of these buckets, or members->n. */
static size_t next_in_buckets(const struct members *members, const struct bucket_set *set,
			      size_t at)
{
	while (at < members->n) {
		struct uid last = members->slots[members->ring[at]]->uid;

		if (set->b[last.b[0] / 8] & (1 << last.b[0] % 8))
			break;
		memset(last.b + 1, 0xff, sizeof(last.b) - 1);
		at = members_count_upto(members, &last);
	}
	return at;
}

bool repair_is_idle(const struct core *core, const struct link *link)
{
	return link->state == LINK_UP && instant_is_never(link->blocked_since) &&
	       !feeds_pending(core, link) && !link->feed.paused;
}

/* ---- digests */

void repair_ping(struct core *core, struct link *link, const struct ping *ping)
{
	struct link_repair *repair = &link->repair;
	bool differ = ping->members_digest != core->members.digest;

	if (!repair->compared) {
		repair->compared = true;
		repair->digest_due = differ && core->members.n > 0;
	} else if (ping->ledger_version == core->view.version &&
		   link_differed(&repair->differ_since, differ, core->out.now,
				 core->crowd.slack_ms)) {
		repair->differ_since = core->out.now;
		repair->digest_due = true;
	}
}

static void send_digest(struct core *core, struct link *link)
{
	struct message *message = out_alloc(&core->out, sizeof(*message));

	link->repair.digest_due = false;
	message->type = MESSAGE_DIGEST;
	message->digest = (struct digest){ MEMBER_BUCKETS, core->members.buckets };
	link_send(link, message, &core->out);
}

/* Needs no deadline: the PINGs of our links wake us. */
static void force_digest(struct core *core)
{
	struct repair *repair = &core->repair;
	bool first = repair->forced_at.ms == 0;
	struct link *chosen = NULL;

	if (!instant_reached(core->out.now, repair->forced_at))
		return;
	repair->forced_at =
		instant_add_ms(core->out.now, prng_jitter_ms(&core->prng, REPAIR_FORCED_MS, 50));
	if (first)
		return;
	core->members.digest = members_recompute(&core->members, core->members.buckets);
	for (size_t i = 0, n_up = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP && prng_below(&core->prng, ++n_up) == 0)
			chosen = core->links.items[i];
	if (chosen)
		chosen->repair.digest_due = true;
}

/* ---- fetching */

static void begin_fetch(struct link_repair *repair)
{
	static const struct bucket_set none;

	repair->fetching = memcmp(&repair->later, &none, sizeof(none)) != 0;
	repair->buckets = repair->later;
	repair->later = none;
	repair->cursor = (struct uid){ 0 };
}

void repair_digest(struct core *core, struct link *link, const struct digest *digest)
{
	struct link_repair *repair = &link->repair;

	repair->later = (struct bucket_set){ 0 };
	for (size_t i = 0; i < digest->n; i++)
		if (digest->sums[i] != 0 && digest->sums[i] != core->members.buckets[i])
			repair->later.b[i / 8] |= (uint8_t)(1 << i % 8);
	if (!repair->awaits_page && uid_is_zero(&repair->cursor))
		begin_fetch(repair);
}

bool repair_is_bulk(const struct delta *delta)
{
	return delta->page && delta->n_members > REPAIR_FLOOD_MAX;
}

void repair_page(struct core *core, struct link *link, const struct delta *delta)
{
	struct link_repair *repair = &link->repair;

	/* A newcomer ignores records until it trusts a ledger, and must fetch them then. */
	if (core->view.version == 0) {
		memset(&repair->later, 0xff, sizeof(repair->later));
		begin_fetch(repair);
	}
	if (!delta->page || !repair->awaits_page)
		return;
	repair->awaits_page = false;
	if (uid_cmp(&delta->cursor, &repair->cursor) > 0) {
		repair->cursor = delta->cursor;
		return;
	}
	for (size_t i = 0; repair->got_bulk && i < core->links.n; i++)
		core->links.items[i]->repair.digest_due |= core->links.items[i] != link;
	repair->got_bulk = false;
	begin_fetch(repair);
}

/* Neighbours take turns, and each request lists what the others have brought. NULL: none. */
static struct link *next_to_ask(const struct core *core, struct instant *ret_at)
{
	struct instant patience = { 0 };
	struct link *next = NULL;

	for (size_t i = 0; i < core->links.n && core->view.version > 0; i++) {
		struct link *link = core->links.items[i];
		const struct link_repair *repair = &link->repair;

		if (repair->awaits_page)
			patience = later_of(patience,
					    instant_add_ms(repair->asked_at, REPAIR_PATIENCE_MS));
		else if (repair->fetching && repair_is_idle(core, link) &&
			 !guests_include(core, link) && !crowd_is_quiet(core, link) &&
			 (!next || instant_after(next->repair.asked_at, repair->asked_at)))
			next = link;
	}
	*ret_at = next ? later_of(patience, instant_add_ms(next->repair.asked_at, LINK_FLUSH_MS))
		       : instant_never();
	return next;
}

static void ask_for_page(struct core *core, struct link *link)
{
	const struct members *members = &core->members;
	struct link_repair *repair = &link->repair;
	struct message *message = out_alloc(&core->out, sizeof(*message));
	uint64_t *leaves = out_alloc(&core->out, WANT_LEAVES_MAX * sizeof(*leaves));
	struct want_members *want = &message->want_members;
	size_t at = members_count_upto(members, &repair->cursor);

	message->type = MESSAGE_WANT_MEMBERS;
	*want = (struct want_members){ .buckets = repair->buckets,
				       .after = repair->cursor,
				       .leaves = leaves };
	while ((at = next_in_buckets(members, &want->buckets, at)) < members->n) {
		const struct member *member = members->slots[members->ring[at++]];

		leaves[want->n_leaves++] = members_leaf(member);
		if (want->n_leaves == WANT_LEAVES_MAX) {
			want->upto = member->uid;
			break;
		}
	}
	repair->awaits_page = true;
	repair->asked_at = core->out.now;
	link_send(link, message, &core->out);
}

/* ---- serving */

void repair_request(struct link *link, const struct want_members *request)
{
	struct want_members *copy =
		xcalloc(1, sizeof(*copy) + request->n_leaves * sizeof(uint64_t));
	uint64_t *leaves = (uint64_t *)(copy + 1);

	for (size_t i = 0; i < request->n_leaves; i++)
		leaves[i] = request->leaves[i];
	*copy = *request;
	copy->leaves = leaves;
	free(link->repair.request);
	link->repair.request = copy;
}

static struct link *next_to_serve(const struct core *core, struct instant *ret_at)
{
	struct link *next = NULL;

	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->repair.request && repair_is_idle(core, link) &&
		    (!next || instant_after(next->repair.served_at, link->repair.served_at)))
			next = link;
	}
	*ret_at = next ? instant_add_ms(next->repair.served_at, LINK_FLUSH_MS) : instant_never();
	if (core->repair.n_pages == REPAIR_PAGES_PER_TICK)
		*ret_at = later_of(*ret_at, instant_add_ms(core->repair.tick_at, LINK_FLUSH_MS));
	return next;
}

static bool lists_leaf(const struct want_members *want, uint64_t leaf)
{
	for (size_t i = 0; i < want->n_leaves; i++)
		if (want->leaves[i] == leaf)
			return true;
	return false;
}

static void serve_page(struct core *core, struct link *link)
{
	const struct members *members = &core->members;
	const struct want_members *want = link->repair.request;
	size_t at = members_count_upto(members, &want->after);
	size_t end = uid_is_zero(&want->upto) ? members->n
					      : members_count_upto(members, &want->upto);
	struct gossip_batch batch = { 0 };
	struct uid cursor = want->upto;
	struct message *message;

	while ((at = next_in_buckets(members, &want->buckets, at)) < end) {
		uint32_t slot = members->ring[at++];

		if (!lists_leaf(want, members_leaf(members->slots[slot])) &&
		    !gossip_batch_add(core, &batch, slot)) {
			cursor = members->slots[slot]->uid;
			break;
		}
	}
	message = gossip_batch_message(core, link, &batch);
	message->delta.page = true;
	message->delta.cursor = cursor;
	link_send(link, message, &core->out);
	free(link->repair.request);
	link->repair.request = NULL;
	link->repair.served_at = core->out.now;
	if (instant_diff_ms(core->out.now, core->repair.tick_at) >= LINK_FLUSH_MS) {
		core->repair.tick_at = core->out.now;
		core->repair.n_pages = 0;
	}
	core->repair.n_pages++;
}

void repair_run(struct core *core)
{
	struct instant at;
	struct link *link;

	force_digest(core);
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->repair.digest_due &&
		    repair_is_idle(core, core->links.items[i]))
			send_digest(core, core->links.items[i]);
	if ((link = next_to_ask(core, &at)) && instant_reached(core->out.now, at))
		ask_for_page(core, link);
	while ((link = next_to_serve(core, &at)) && instant_reached(core->out.now, at))
		serve_page(core, link);
}

struct instant repair_deadline(const struct core *core)
{
	struct instant ask_at, serve_at;

	(void)next_to_ask(core, &ask_at);
	(void)next_to_serve(core, &serve_at);
	return instant_min(ask_at, serve_at);
}
