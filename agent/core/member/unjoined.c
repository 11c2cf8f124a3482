/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/unjoined.h"

#include "core/node/node.h"

bool guests_include(const struct core *core, const struct link *link)
{
	return !link->dialled && core->view.version > 0 && !ledger_member(&core->view, &link->uid);
}

bool guests_claim_address(struct core *core, const struct link *link)
{
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *other = core->links.items[i];

		if (other->state != LINK_UP || !endpoint_eq(&other->listens, &link->listens) ||
		    uid_eq(&other->uid, &link->uid) || !guests_include(core, other))
			continue;
		if (instant_diff_ms(core->out.now, other->since) < GUEST_STAY_MS)
			return false;
		link_bye(other, BYE_REBALANCE, "another new agent dials from the same address",
			 &core->out);
	}
	return true;
}

bool guests_make_room(struct core *core, const struct link *link, size_t excess)
{
	struct link *oldest = NULL;
	size_t n = 0;

	for (size_t i = 0; i < core->links.n; i++) {
		struct link *other = core->links.items[i];

		if (other->state == LINK_UP &&
		    (other->want == LINK_WANT_COMMAND) == (link->want == LINK_WANT_COMMAND) &&
		    guests_include(core, other) && n++ == 0)
			oldest = other;
	}
	if (!oldest || n <= excess)
		return false;
	link_bye(oldest, BYE_REBALANCE, "it needs the place for a member", &core->out);
	return true;
}
