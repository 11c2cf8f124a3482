/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the pairs whose packets this node carries as a relay. The record of either node is enough
 * for both directions, so one of them may restart. The receiver decides whether to believe us.
 */
#include "core/route/private.h"

#include "base/vec.h"

enum { CARRIED_MAX = 8192 };

void relay_carry_follow_record(struct route_ctx *ctx, const struct uid *uid,
			       const struct member_body *body)
{
	struct relays *relays = &ctx->relays;
	uint16_t origin = relay_block_of(ctx, body->overlay_ip);
	struct relay_entry entry;

	relays->changed |= relays->n_carried > 0;
	for (size_t i = relays->n_carried; i-- > 0;)
		if (uid_eq(&relays->carried[i].uid, uid))
			relays->carried[i] = relays->carried[--relays->n_carried];
	if (!ctx->settings->is_relay || !node_owns_address(ctx->node, uid, body->overlay_ip))
		return;
	for (struct reader r = reader_of(body->relays); relay_entry_read(&r, &entry);)
		if (relay_is_own_block(ctx, entry.relay) && relays->n_carried < CARRIED_MAX)
			*VEC_PUSH(relays->carried, relays->n_carried, relays->cap_carried) =
				(struct carried_pair){ *uid, { origin, entry.peer } };
	relays->changed |= relays->n_carried > 0;
}

/* We carry packets only to a node that we reach directly. So no packet passes two relays. */
static bool describe_direction(const struct route_ctx *ctx, uint16_t from, uint16_t to,
			       struct want_carried *ret)
{
	const struct member *sender = relay_member_of(ctx, from),
			    *target = relay_member_of(ctx, to);

	if (!sender || !target || relay_is_own_block(ctx, from) || relay_is_own_block(ctx, to) ||
	    !GUARD(relay_has_one_hop, relay_is_direct(ctx, &target->uid)))
		return false;
	*ret = (struct want_carried){ .from_ip = relay_address_of(ctx, from),
				      .to_ip = relay_address_of(ctx, to),
				      .from_port = relay_port_of(from),
				      .to_port = relay_port_of(to),
				      .to_mac = uid_mac(&target->uid) };
	if (wg_transport_to(ctx, &sender->uid) == TRANSPORT_TUNNEL &&
	    wg_transport_to(ctx, &target->uid) == TRANSPORT_TUNNEL)
		ret->from_underlay = members_vtep(sender);
	return true;
}

void relay_carry_export(const struct route_ctx *ctx, struct want_relays *ret)
{
	size_t n = 2 * ctx->relays.n_carried;
	struct want_carried *carried = out_alloc(ctx->out, (n + 1) * sizeof(*carried));

	for (size_t i = 0; i < n; i++) {
		const uint16_t *blocks = ctx->relays.carried[i / 2].blocks;

		ret->n_carried += describe_direction(ctx, blocks[i % 2], blocks[1 - i % 2],
						     &carried[ret->n_carried]);
	}
	ret->carried = carried;
}
