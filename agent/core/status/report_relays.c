/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about pairs of nodes whose traffic goes through a relay. Each node announces its relayed
 * pairs by gossip. Relaying because of NAT is expected, and causes no warning. */
#include "core/status/private.h"

enum { RELAYS_SHOWN = 3 };

static const char *name_of(const struct status_ctx *ctx, const struct member *member)
{
	return node_name_of(ctx->node, &member->uid);
}

static void explain_relay(struct status_ctx *ctx, struct fault_draft *fault,
			  enum relay_reason reason)
{
	static const char *const lost[RELAY_REASONS] = {
		[RELAY_REASON_CUT] = "the",
		[RELAY_REASON_HOSTS_APART] = "all",
		[RELAY_REASON_LOSS] = "many",
		[RELAY_REASON_NO_TCP] = "the tunnel's TCP",
		[RELAY_REASON_NO_WIREGUARD] = "WireGuard's",
	};

	fault->why = out_text(ctx->out, "%s, because %s packets %s are lost", fault->what,
			      lost[reason], fault->detail);
	if (reason == RELAY_REASON_HOSTS_APART) {
		fault->what = out_text(ctx->out,
				       "%s, but only its pods: the hosts do not reach each other",
				       fault->what);
		fault->why =
			out_text(ctx->out, "%s; only pods are relayed, not the hosts", fault->why);
	} else if (reason == RELAY_REASON_LOSS) {
		fault->next = "check the cables, switches and NICs between them";
	} else if (reason != RELAY_REASON_CUT) {
		fault->next = out_text(ctx->out,
				       "look for a firewall between them that inspects packets; "
				       "then run 'weftctl test %s' on %s",
				       fault->peer, fault->node);
	}
}

/* Adds the warning for one relayed pair. Both nodes announce the pair, but only the one that chose
 * the relay includes a reason. Skipping entries without a reason therefore shows each pair once. */
static bool add_entry(struct status_ctx *ctx, Weft__Local__Status *report,
		      const struct member *member, struct relay_entry entry)
{
	const struct member *peer = path_ends_member_of(ctx->route, entry.peer);
	const struct member *relay = path_ends_member_of(ctx->route, entry.relay);
	struct fault_draft fault = { FAULT_RELAYED, name_of(ctx, member) };

	if (!entry.reason || !peer || !relay || peer->suspicion)
		return false;
	fault.peer = name_of(ctx, peer);
	fault.detail = out_text(ctx->out, "between %s and %s", fault.node, fault.peer);
	fault.what = out_text(ctx->out, "%s reaches %s through %s", fault.node, fault.peer,
			      name_of(ctx, relay));
	explain_relay(ctx, &fault, entry.reason);
	report_add(ctx, report, fault);
	return true;
}

void report_relays(struct status_ctx *ctx, Weft__Local__Status *report)
{
	size_t n = 0;

	for (size_t i = 0; i < ctx->member->members.n && n < RELAYS_SHOWN; i++) {
		const struct member *member =
			ctx->member->members.slots[ctx->member->members.ring[i]];
		struct member_body body;

		if (!member->has_relays || member->behind_nat || member->suspicion)
			continue;
		gossip_whole_body(ctx->member, member, &ctx->out->arena, &body);
		for (size_t k = 0; k < body.n_relays && n < RELAYS_SHOWN; k++)
			n += add_entry(ctx, report, member, body.relays[k]);
	}
}
