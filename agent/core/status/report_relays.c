/* SPDX-License-Identifier: Apache-2.0 */
/* Warns of the relayed pairs that the members' records name. NAT explains a relay, and is none. */
#include "core/status/private.h"

enum { RELAYS_SHOWN = 3 };

static const char *name_of(const struct status_ctx *ctx, const struct member *member)
{
	return node_name_of(ctx->node, &member->uid);
}

/* A pair that relays both directions is shown once. */
static bool add_entry(struct status_ctx *ctx, Weft__Local__Status *report,
		      const struct member *member, struct relay_entry entry)
{
	const struct member *peer = relay_member_of(ctx->route, entry.peer);
	const struct member *relay = relay_member_of(ctx->route, entry.relay);
	struct fault_draft fault = { FAULT_RELAYED, name_of(ctx, member) };
	struct relay_entry back;
	bool peer_agrees, is_shown_for_peer;

	if (!entry.in_use || !peer || !relay)
		return false;
	if (peer->behind_nat || peer->suspicion)
		return false;
	peer_agrees = relay_find_entry(ctx->route, &peer->uid, &member->uid, &back) &&
		      back.relay == entry.relay;
	is_shown_for_peer = peer_agrees && back.in_use &&
			    strcmp(fault.node, name_of(ctx, peer)) > 0;
	if (!peer_agrees || is_shown_for_peer)
		return false;
	fault.peer = name_of(ctx, peer);
	fault.detail = out_text(ctx->out, back.in_use ? "between %s and %s" : "from %s to %s",
				fault.node, fault.peer);
	fault.what = out_text(ctx->out, "%s reaches %s through %s", fault.node, fault.peer,
			      name_of(ctx, relay));
	fault.why = out_text(ctx->out, "%s, because %s packets %s are lost", fault.what,
			     entry.lossy || back.lossy ? "many" : "the", fault.detail);
	if (entry.lossy || back.lossy)
		fault.next = "check the cables, switches and NICs between them";
	report_add(ctx, report, fault);
	return true;
}

void report_relays(struct status_ctx *ctx, Weft__Local__Status *report)
{
	size_t n = 0;

	for (size_t i = 0; i < ctx->member->members.n && n < RELAYS_SHOWN; i++) {
		const struct member *member =
			ctx->member->members.slots[ctx->member->members.ring[i]];
		struct relay_entry entry;
		struct member_body body;

		if (!member->has_relays || member->behind_nat || member->suspicion)
			continue;
		gossip_whole_body(ctx->member, member, &ctx->out->arena, &body);
		for (struct reader r = reader_of(body.relays);
		     n < RELAYS_SHOWN && relay_entry_read(&r, &entry);)
			n += add_entry(ctx, report, member, entry);
	}
}
