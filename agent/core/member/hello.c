/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a HELLO is worth: the same cluster or none yet, not ourselves, one
 * link per pair, room at the table. Says ours, judges theirs, founds the cluster when every --peer
 * says that there is none.
 */
#include "core/member/private.h"

#include "base/text.h"

void greet_secured(struct member_ctx *ctx, struct link *link, const struct sign_pk *term_pk,
		   uint64_t epoch)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	struct hello *hello = &message->hello;

	message->type = MESSAGE_HELLO;
	hello->cluster = adopt_is_pending(ctx) ? ctx->settings->adopted : ctx->node->cluster;
	hello->term_pk = *term_pk;
	hello->uid = ctx->settings->uid;
	memcpy(hello->name, ctx->settings->name, sizeof(hello->name));
	hello->boot = ctx->settings->boot;
	hello->incarnation = ctx->gossip.incarnation;
	hello->nonce = ctx->settings->nonce;
	hello->epoch = epoch;
	hello->will_found = ctx->settings->init && !core_in_cluster(ctx->node);
	hello->listen = core_listen(ctx->node);
	hello->tunnel_port = ctx->settings->vxlan_port;
	hello->range = ctx->settings->range;
	hello->block_len = ctx->settings->block_len;
	hello->want = link->dialled ? link->want : LINK_WANT_UNKNOWN;
	memcpy(hello->agent_version, ctx->settings->facts.agent_version,
	       sizeof(hello->agent_version));
	hello->ledger_version = ctx->view->version;
	link_move(link, LINK_HELLO, ctx->out->now);
	link_send(link, message, ctx->out);
}

/* NULL, or which port differs. A node keeps its pods away from others' ports by knowing its own,
 * and a tunnel sends to the port that it listens at. */
static const char *other_port(struct member_ctx *ctx, const struct hello *hello)
{
	const struct config *own = ctx->settings;
	bool tunnel = hello->listen.port == 0 || hello->listen.port == own->port;
	uint16_t theirs = tunnel ? hello->tunnel_port : hello->listen.port;
	uint16_t ours = tunnel ? own->vxlan_port : own->port;

	if (theirs == 0 || theirs == ours)
		return NULL;
	return out_text(ctx->out, "its %s is %u, ours %u: start both with the same",
			tunnel ? "--vxlan-port" : "--port", theirs, ours);
}

static const char banned[] = "its identity was reported stolen: run 'weftd --reset' there";

void greet_view_changed(struct member_ctx *ctx)
{
	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *link = ctx->links.items[i];

		if (link->state == LINK_UP &&
		    !GUARD(link_not_banned, !ledger_bans(ctx->view, &link->uid)))
			link_bye(link, BYE_BANNED, banned, ctx->out);
	}
}

/* NULL, or why the two of us cannot be in one cluster. */
static const char *mismatch(struct member_ctx *ctx, const struct link *link,
			    const struct hello *hello)
{
	char ours[TEXT_PREFIX_MAX], theirs[TEXT_PREFIX_MAX];
	const struct uuid *meant = platform_cluster(ctx->node);
	const char *port = other_port(ctx, hello);

	if (!core_in_cluster(ctx->node) && meant && !uuid_is_zero(&hello->cluster) &&
	    !uuid_eq(&hello->cluster, meant))
		return "it belongs to another cluster than the ConfigMap names";
	if (!GUARD(hello_not_banned, !ledger_bans(ctx->view, &hello->uid)))
		return banned;
	if (port)
		return port;
	if (hello->range.ip == ctx->settings->range.ip &&
	    hello->block_len == ctx->settings->block_len)
		return adopt_mismatch(ctx, &hello->cluster, link->dialled);
	text_prefix(ours, ctx->settings->range.ip, ctx->settings->range.len);
	text_prefix(theirs, hello->range.ip, hello->range.len);
	return out_text(ctx->out,
			"its --range is %s in /%u blocks, ours is %s in /%u: start both with the "
			"same --range",
			theirs, hello->block_len, ours, ctx->settings->block_len);
}

static bool are_two_machines(const struct link *a, const struct link *b)
{
	return !boot_eq(&a->boot, &b->boot) && !endpoint_eq(&a->listens, &b->listens);
}

/* Of two links with one peer the one dialled by the smaller uid stays; both sides
 * decide alike. When both were dialled by the same side, or an older life of the peer holds the
 * first, the newer one stays (protocol.md 2.2). */
static bool newcomer_stays(const struct member_ctx *ctx, const struct link *old,
			   const struct link *link)
{
	bool ours_is_smaller = uid_cmp(&ctx->settings->uid, &link->uid) < 0;
	const struct peer_row *row = gossip_row(ctx, &link->uid);

	/* Two machines with one uid: a copy must not cut off its original (protocol.md 2.7). But an
	 * agent whose session has ended gives addresses until it gets the ledger. */
	if (are_two_machines(old, link))
		return row && (boot_eq(&row->boot, &link->boot) ||
			       (link->epoch && link->epoch < row->epoch));
	if (old->incarnation != link->incarnation)
		return link->incarnation > old->incarnation;
	if (old->dialled == link->dialled)
		return true;
	return link->dialled == ours_is_smaller;
}

/* Another link with the same peer; there is one at most. */
static struct link *twin_of(const struct member_ctx *ctx, const struct link *link)
{
	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *old = ctx->links.items[i];

		if (old != link && old->greeted && old->state != LINK_DRAIN &&
		    uid_eq(&old->uid, &link->uid))
			return old;
	}
	return NULL;
}

/* Places at the table that are taken, but for this link's. */
static size_t accepted(const struct links *links, bool for_commands, const struct link *except)
{
	size_t n = 0;

	for (size_t i = 0; i < links->n; i++) {
		const struct link *link = links->items[i];

		n += link != except && !link->dialled && link->state == LINK_UP &&
		     (link->want == LINK_WANT_COMMAND) == for_commands;
	}
	return n;
}

/* Neighbours in the ring, from a random place on. Uids are hashes, so these members have nothing
 * else in common. */
static void draw_alternatives(struct member_ctx *ctx, const struct link *link, struct bye *bye)
{
	const struct members *members = &ctx->members;
	size_t start = members->n ? (size_t)prng_below(&ctx->node->prng, members->n) : 0;

	for (size_t i = 0; i < members->n && bye->n_try_instead < TRY_INSTEAD_MAX; i++) {
		const struct member *member =
			members->slots[members->ring[(start + i) % members->n]];

		if (dial_is_candidate(ctx, member) && member->control_ip_len &&
		    !uid_eq(&member->uid, &link->uid))
			bye->try_instead[bye->n_try_instead++] = members_control(member);
	}
}

static void say_full(struct member_ctx *ctx, struct link *link)
{
	struct message *message = out_alloc(ctx->out, sizeof(*message));
	struct bye *bye = &message->bye;

	message->type = MESSAGE_BYE;
	bye->reason = BYE_FULL;
	memcpy(bye->text, "no room for another link", sizeof("no room for another link"));
	draw_alternatives(ctx, link, bye);
	link_send(link, message, ctx->out);
	ctx->out->counters[METRIC_CONNS_REFUSED]++;
	link_drain(link, "no room for another link", ctx->out);
}

static struct link *random_link(struct member_ctx *ctx, const struct link *except)
{
	size_t start = (size_t)prng_below(&ctx->node->prng, ctx->links.n);

	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *link = ctx->links.items[(start + i) % ctx->links.n];

		if (link != except && !link->dialled && link->state == LINK_UP &&
		    link->want == LINK_WANT_LOW)
			return link;
	}
	return NULL;
}

static bool displace_link(struct member_ctx *ctx, const struct uid *newcomer,
			  const struct link *except)
{
	struct link *displaced = random_link(ctx, except);

	if (!displaced || !links_add_displacer(&ctx->links, newcomer, ctx->out->now))
		return false;
	link_bye(displaced, BYE_REBALANCE, "it needs the place for a peer with fewer links",
		 ctx->out);
	return true;
}

/* Without the grace a crowd of agents would close each other's links before any command came. */
static bool is_idle_command_link(const struct link *link, struct instant now)
{
	return !link->dialled && link->state == LINK_UP && link->want == LINK_WANT_COMMAND &&
	       link->n_unanswered == 0 &&
	       instant_reached(now, instant_add_ms(link->commanded_at, LINK_COMMAND_GRACE_MS));
}

static bool reclaim_command_place(struct member_ctx *ctx)
{
	struct link *longest = NULL;

	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *link = ctx->links.items[i];

		if (is_idle_command_link(link, ctx->out->now) &&
		    (!longest || instant_after(longest->commanded_at, link->commanded_at)))
			longest = link;
	}
	if (!longest)
		return false;
	link_bye(longest, BYE_REBALANCE, "it needs the place for another node's command", ctx->out);
	return true;
}

/* Room for this accepted link at the table, once `old` (may be NULL) is closed? Makes some for a
 * peer that has nowhere else to go. */
static bool find_place(struct member_ctx *ctx, const struct link *link, const struct link *old)
{
	size_t taken = accepted(&ctx->links, link->want == LINK_WANT_COMMAND, old);
	size_t places = link->want == LINK_WANT_COMMAND ? LINK_COMMAND_PLACES
			: link->want == LINK_WANT_HIGH  ? LINK_ACCEPTED_HARD
							: LINK_ACCEPTED_SOFT;
	bool guest = guests_include(ctx, link);

	if (guest && !guests_claim_address(ctx, link))
		return false;
	if (taken < places || (link->want == LINK_WANT_COMMAND && reclaim_command_place(ctx)))
		return true;
	if (guest)
		return false;
	return guests_make_room(ctx, link, taken - places) ||
	       (link->want == LINK_WANT_HIGH && displace_link(ctx, &link->uid, old));
}

static bool seat(struct member_ctx *ctx, struct link *link, const struct link *old)
{
	if (link->dialled || find_place(ctx, link, old))
		return true;
	say_full(ctx, link);
	return false;
}

/* One link with each peer. The old one goes when the new one has its place, not before: else both
 * could be lost. Returns false when `link` itself had to go. */
static bool keep_one(struct member_ctx *ctx, struct link *link)
{
	struct link *old = twin_of(ctx, link);
	enum bye_reason reason;

	if (!old)
		return seat(ctx, link, NULL);
	reason = old->dialled == link->dialled || old->incarnation != link->incarnation
			 ? BYE_SUPERSEDED
			 : BYE_DUPLICATE;
	if (are_two_machines(old, link))
		reason = BYE_TWIN;
	if (!newcomer_stays(ctx, old, link)) {
		ctx->hooks->refused_twin(ctx->top, link);
		link_bye(link, reason, "there is another link already", ctx->out);
		return false;
	}
	if (!seat(ctx, link, old))
		return false;
	link_bye(old, reason, "a newer link replaces it", ctx->out);
	return true;
}

/* The address as we see it: what the sender believes of itself may be behind a NAT. */
static struct endpoint where_it_listens(const struct member_ctx *ctx, const struct link *link,
					const struct hello *hello)
{
	struct endpoint at = link->remote;

	/* Without an address of its own yet it cannot say; one number is open everywhere
	 * (decisions.md 1). */
	at.port = hello->listen.port ? hello->listen.port : ctx->settings->port;
	return at;
}

static void learn(struct member_ctx *ctx, struct link *link, const struct hello *hello)
{
	link->uid = hello->uid;
	memcpy(link->name, hello->name, sizeof(link->name));
	link->boot = hello->boot;
	link->epoch = hello->epoch;
	link->incarnation = hello->incarnation;
	link->listens = where_it_listens(ctx, link, hello);
	link->from_listener = endpoint_eq(&link->listens, &hello->listen);
	link->has_version = hello->ledger_version;
	if (!link->dialled)
		link->want = hello->want;
}

static void refuse(struct member_ctx *ctx, struct link *link, const struct hello *hello,
		   const char *why)
{
	struct endpoint at = link->dialled ? link->remote : where_it_listens(ctx, link, hello);

	/* Who dialled us is of interest for as long as we might found a cluster beside its own. */
	if (link->dialled || !core_in_cluster(ctx->node))
		dial_mismatched(ctx, &at, !uuid_is_zero(&hello->cluster), why);
	link->refused = true;
	out_trace(ctx->out, TRACE_ERR, "%s: %s -> not linked, retrying in 5 min", hello->name, why);
	link_bye(link, ledger_bans(ctx->view, &hello->uid) ? BYE_BANNED : BYE_CLUSTER_MISMATCH, why,
		 ctx->out);
}

/* Of two that were both told to found a cluster the one with the smaller uid does; the other waits
 * to join it. */
static bool yields_to(const struct member_ctx *ctx, const struct hello *hello)
{
	return ctx->settings->init && hello->will_found &&
	       uid_cmp(&hello->uid, &ctx->settings->uid) < 0;
}

/* Returns false when the link had to go. */
static bool keep_if_meant(struct member_ctx *ctx, struct link *link)
{
	if (uid_is_zero(&link->meant) || uid_eq(&link->meant, &link->uid))
		return true;
	dial_taken_over(ctx, &link->remote);
	out_trace(ctx->out, TRACE_DEBUG,
		  "%s answers at the address of another member -> link closed", link->name);
	link_bye(link, BYE_SUPERSEDED, "the dial was meant for another agent", ctx->out);
	return false;
}

bool greet_check(struct member_ctx *ctx, struct link *link, const struct hello *hello)
{
	const char *why;

	if (link->state != LINK_HELLO || link->greeted) {
		link_bye(link, BYE_PROTOCOL, "an unexpected greeting", ctx->out);
		return false;
	}
	if (uid_eq(&hello->uid, &ctx->settings->uid)) {
		ctx->hooks->met_own_uid(ctx->top, link, hello);
		if (hello->nonce != ctx->settings->nonce)
			clone_met(ctx->node, hello->nonce);
		else if (link->dialled)
			dial_is_self(ctx, &link->remote);
		link->refused = hello->nonce == ctx->settings->nonce;
		link_bye(link, BYE_SELF,
			 link->refused ? "the agent dialled itself" : "a copy of this node answers",
			 ctx->out);
		return false;
	}
	if (links_shuns(&ctx->links, &hello->uid, ctx->out->now)) {
		link_bye(link, BYE_PROTOCOL, "a forgery less than 10 min ago", ctx->out);
		return false;
	}
	why = mismatch(ctx, link, hello);
	if (why) {
		refuse(ctx, link, hello, why);
		return false;
	}
	learn(ctx, link, hello);
	return true;
}

bool greet_accept(struct member_ctx *ctx, struct link *link, const struct hello *hello)
{
	link->greeted = true;
	dial_greeted(ctx, link, hello, uuid_is_zero(&hello->cluster) && !yields_to(ctx, hello));
	if (!keep_if_meant(ctx, link) || !keep_one(ctx, link))
		return false;
	link_move(link, LINK_UP, ctx->out->now);
	ctx->out->counters[METRIC_CONNS_OPENED]++;
	(link->want == LINK_WANT_COMMAND ? out_trace : out_event)(
		ctx->out, TRACE_INFO, "link to %s up (%s)", link->name,
		link->dialled ? "we dialled" : "it dialled");
	return true;
}

void greet_bye(struct member_ctx *ctx, struct link *link, const struct bye *bye)
{
	static const enum trace_level level[BYE_REASON_COUNT] = {
		[BYE_CLUSTER_MISMATCH] = TRACE_ERR,
		[BYE_BANNED] = TRACE_ERR,
		[BYE_PROTOCOL] = TRACE_PEER,
		[BYE_LEAVING] = TRACE_INFO,
		[BYE_SLOW] = TRACE_WARN,
	};

	/* Who does not fit is refused by both, and the other's "its" would be ours. */
	if (link->refused)
		return;
	out_trace(ctx->out, bye->reason < BYE_REASON_COUNT ? level[bye->reason] : TRACE_DEBUG,
		  "%s closed the link: %s", link_label(link, ctx->out),
		  bye->text[0] ? bye->text : "no reason given");
	ctx->links.called_stolen |= bye->reason == BYE_BANNED;
	if (bye->reason == BYE_TWIN)
		ctx->hooks->refused_as_twin(ctx->top, link);
	if ((bye->reason == BYE_CLUSTER_MISMATCH || bye->reason == BYE_BANNED) && link->dialled)
		dial_mismatched(ctx, &link->remote, true,
				out_text(ctx->out, "it says of this node: %s", bye->text));
	if (link->dialled && link->want != LINK_WANT_COMMAND &&
	    (bye->reason == BYE_FULL || bye->reason == BYE_REBALANCE))
		dial_full(ctx, &link->remote);
	for (size_t i = 0; link->dialled && bye->reason == BYE_FULL && i < bye->n_try_instead; i++)
		dial_offered(ctx, &bye->try_instead[i]);
	if (link->state == LINK_DRAIN)
		return;
	link_close(link, out_text(ctx->out, "it closed the link: %s", bye->text), ctx->out);
}
