/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Agents that dial us and have no ATTACHED row (protocol.md 2.2). Every newcomer begins as one, and
 * an insider can invent any number of them. They get the ledger and the members, and only the
 * places that no member needs. hello.c asks here before it accepts a link.
 */
#include "core/member/private.h"

bool guests_include(const struct member_ctx *ctx, const struct link *link)
{
	return !link->dialled && ctx->view->version > 0 && !ledger_member(ctx->view, &link->uid);
}

bool guests_claim_address(struct member_ctx *ctx, const struct link *link)
{
	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *other = ctx->links.items[i];

		if (other->state != LINK_UP || !endpoint_eq(&other->listens, &link->listens) ||
		    uid_eq(&other->uid, &link->uid) || !guests_include(ctx, other))
			continue;
		if (instant_diff_ms(ctx->out->now, other->since) < GUEST_STAY_MS)
			return false;
		link_bye(other, BYE_REBALANCE, "another new agent dials from the same address",
			 ctx->out);
	}
	return true;
}

bool guests_make_room(struct member_ctx *ctx, const struct link *link, size_t excess)
{
	struct link *oldest = NULL;
	size_t n = 0;

	for (size_t i = 0; i < ctx->links.n; i++) {
		struct link *other = ctx->links.items[i];

		if (other->state == LINK_UP &&
		    (other->want == LINK_WANT_COMMAND) == (link->want == LINK_WANT_COMMAND) &&
		    guests_include(ctx, other) && n++ == 0)
			oldest = other;
	}
	if (!oldest || n <= excess)
		return false;
	link_bye(oldest, BYE_REBALANCE, "it needs the place for a member", ctx->out);
	return true;
}
