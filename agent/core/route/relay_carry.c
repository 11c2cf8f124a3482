/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes this node act as a relay for other pairs; relay.c is the requesting side. We forward a
 * pair's traffic for 15 seconds (RELAY_CARRY_MS) after each INSTALL datagram, by which one of its
 * nodes requests relaying. We also do so for as long as either node lists us as its relay in its
 * member record. Relaying therefore continues if the two agents stop, or if their records no longer
 * reach us.
 */
#include "core/route/private.h"

#include "base/vec.h"

enum {
	CARRIED_MAX = 16384,
	NEEDED_MS = 2000,
	ARP_MS = 1200,
	RESTART_MS = 10000, /* time for a restarted agent to receive the member records */
};

static bool is_own_block(const struct route_ctx *ctx, uint16_t block)
{
	return node_owns_address(ctx->node, &ctx->settings->uid, path_ends_address_of(ctx, block));
}

static uint32_t key_of(struct carried_pair pair)
{
	return (uint32_t)pair.asker << 16 | pair.other;
}

static void carry_pair(struct route_ctx *ctx, struct carried_pair pair)
{
	struct relays *relays = &ctx->relays;
	size_t at =
		VEC_LOWER_BOUND(relays->n_carried, i, key_of(relays->carried[i]) < key_of(pair));

	if (at < relays->n_carried && key_of(relays->carried[at]) == key_of(pair)) {
		relays->carried[at].until = instant_max(relays->carried[at].until, pair.until);
	} else if (relays->n_carried < CARRIED_MAX) {
		*VEC_INSERT(relays->carried, relays->n_carried, relays->cap_carried, at) = pair;
		(void)route_next_serial(ctx);
	}
	relays->sweep_at = instant_min(relays->sweep_at, pair.until);
}

/* Updates the relayed pairs from a node's new record. A pair that is no longer listed is relayed
 * for another 15 seconds (RELAY_CARRY_MS), so that packets in flight still arrive. */
void relay_carry_follow_record(struct route_ctx *ctx, const struct uid *uid,
			       const struct member_body *body)
{
	struct relays *relays = &ctx->relays;
	struct instant until = route_in_ms(ctx, RELAY_CARRY_MS);

	for (size_t i = 0; i < relays->n_carried; i++) {
		const struct member *asker = path_ends_member_of(ctx, relays->carried[i].asker);

		if (!asker || uid_eq(&asker->uid, uid))
			relays->carried[i].until = instant_min(relays->carried[i].until, until);
		relays->sweep_at = instant_min(relays->sweep_at, relays->carried[i].until);
		(void)route_next_serial(ctx);
	}
	if (!body || !ctx->settings->is_relay ||
	    !node_owns_address(ctx->node, uid, body->overlay_ip))
		return;
	for (size_t i = 0; i < body->n_relays; i++)
		if (is_own_block(ctx, body->relays[i].relay))
			carry_pair(ctx,
				   (struct carried_pair){ path_ends_block_of(ctx, body->overlay_ip),
							  body->relays[i].peer, instant_never() });
}

/* ---- forwarding the datagrams that set up relaying */

/* Returns true if our link to this peer has been up for long enough that other nodes have retried
 * ARP too. After a node's cable is plugged back in, its links return one by one as ARP resolves
 * each address. If ours returns first, offering to relay at once would divert a pair whose direct
 * link is about to recover. */
static bool is_up(const struct route_ctx *ctx, const struct peer *leg)
{
	return !leg->prober.is_silent && route_ms_since(ctx, leg->prober.revived_at) >= ARP_MS;
}

/* Whether our links ("legs") to the two nodes are good enough for relaying. A leg that we do not
 * probe is assumed to work. If the requesting pair has no path at all, a leg that is itself relayed
 * is told to return to its direct path without the usual wait. */
static bool can_help(struct route_ctx *ctx, struct peer *legs[static 2], uint8_t loss_percent)
{
	bool is_dead = loss_percent == 100;
	unsigned loss = 0;

	for (int i = 0; i < 2; i++) {
		if (legs[i] && (legs[i]->tcp.is_lost || !is_up(ctx, legs[i])))
			return false;
		loss += legs[i] ? history_loss(&legs[i]->route).measured : 0;
	}
	for (int i = 0; i < 2 && is_dead; i++)
		if (peer_is_relayed(legs[i])) {
			legs[i]->needed_until = route_in_ms(ctx, NEEDED_MS);
			probe_stir(ctx, legs[i]);
		}
	return !peer_is_relayed(legs[0]) && !peer_is_relayed(legs[1]) &&
	       (is_dead || 2 * loss < 10U * loss_percent);
}

void relay_carry_pass_on(struct route_ctx *ctx, const struct path_ends *from,
			 const struct path_ends *to, struct datagram_relay message)
{
	const struct uid *ends[] = { &from->member->uid, &to->member->uid };
	struct peer *legs[2];

	if (!ctx->settings->is_relay)
		return;
	for (int i = 0; i < 2; i++) {
		uint16_t mtu;

		if (message.step == RELAY_INSTALL)
			peers_wake_for(ctx, ends[i], RELAY_CARRY_MS);
		legs[i] = peers_find(&ctx->peers, ends[i]);
		mtu = legs[i] ? legs[i]->verdict.size : 0;
		if (mtu && (!message.mtu || mtu < message.mtu))
			message.mtu = mtu;
	}
	if (message.step == RELAY_ASK && !can_help(ctx, legs, message.loss_percent))
		return;
	message.is_passed = true;
	message.far_end = path_ends_block_of(ctx, from->peer_ip);
	if (message.step == RELAY_INSTALL)
		carry_pair(ctx, (struct carried_pair){ message.far_end,
						       path_ends_block_of(ctx, to->peer_ip),
						       route_in_ms(ctx, RELAY_CARRY_MS) });
	channel_send(ctx, to, (struct datagram){ DATAGRAM_RELAY, .relay = message });
}

/* ---- the forwarding entries for the kernel */

/* We relay only to nodes that we reach directly, so no packet passes through two relays. */
static bool describe_direction(const struct route_ctx *ctx, uint16_t from, uint16_t to,
			       struct want_carried *ret)
{
	const struct member *sender = path_ends_member_of(ctx, from),
			    *target = path_ends_member_of(ctx, to);

	if (!sender || !target || is_own_block(ctx, from) || is_own_block(ctx, to) ||
	    RULE(relay_has_one_hop, peer_is_relayed(peers_find(&ctx->peers, &target->uid))))
		return false;
	*ret = (struct want_carried){ .from_ip = path_ends_address_of(ctx, from),
				      .to_ip = path_ends_address_of(ctx, to),
				      .from_port = relay_port_of(from),
				      .to_port = relay_port_of(to),
				      .to_mac = uid_mac(&target->uid) };
	if (!wg_is_used(ctx, &sender->uid) && !wg_is_used(ctx, &target->uid))
		ret->from_underlay = members_vtep(sender);
	return true;
}

void relay_carry_export(const struct route_ctx *ctx, struct want_relays *ret)
{
	const struct relays *relays = &ctx->relays;
	struct want_carried *carried =
		out_alloc(ctx->out, (2 * relays->n_carried + 1) * sizeof(*carried));

	*ret = (struct want_relays){ relays->known, .carried = carried };
	for (size_t i = 0; i < relays->n_carried; i++) {
		struct carried_pair pair = relays->carried[i];

		ret->n_carried +=
			describe_direction(ctx, pair.asker, pair.other, &carried[ret->n_carried]);
		ret->n_carried +=
			describe_direction(ctx, pair.other, pair.asker, &carried[ret->n_carried]);
	}
}

static bool has_records(const struct route_ctx *ctx)
{
	if (ctx->member->members.n > 1 && route_ms_since(ctx, ctx->node->started_at) >= RESTART_MS)
		return true;
	return ctx->view->version > 0 && ctx->member->members.n >= ctx->view->n_attached;
}

void relay_carry_run(struct route_ctx *ctx)
{
	struct relays *relays = &ctx->relays, was = *relays;

	relays->known = was.known || has_records(ctx);
	if (route_is_past(ctx, relays->sweep_at)) {
		relays->sweep_at = instant_never();
		for (size_t i = relays->n_carried; i-- > 0;)
			if (route_is_past(ctx, relays->carried[i].until))
				VEC_REMOVE(relays->carried, relays->n_carried, i);
			else
				relays->sweep_at =
					instant_min(relays->sweep_at, relays->carried[i].until);
	}
	if (relays->known != was.known || relays->n_carried != was.n_carried)
		(void)route_next_serial(ctx);
}
