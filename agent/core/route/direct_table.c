/* SPDX-License-Identifier: Apache-2.0 */
/* The peers that share our link and want direct routes. */
#include "base/vec.h"
#include "core/node/node.h"
#include "core/route/direct.h"

static size_t place_of_peer(const struct direct *direct, const struct uid *uid)
{
	return VEC_LOWER_BOUND(direct->n, i, uid_cmp(&direct->peers[i].uid, uid) < 0);
}

struct direct_peer *direct_find(const struct direct *direct, const struct uid *uid)
{
	size_t at = place_of_peer(direct, uid);

	return at < direct->n && uid_eq(&direct->peers[at].uid, uid) ? &direct->peers[at] : NULL;
}

struct mac direct_own_card(const struct core *core)
{
	return core->settings.direct ? core->underlay.card : (struct mac){ 0 };
}

static bool shares_link(const struct underlay *underlay, const struct member_body *body)
{
	return !mac_is_zero(&underlay->card) && !mac_is_zero(&body->card) &&
	       ip_prefix_has((struct ip_prefix){ underlay->ip, underlay->link_len },
			     &body->vtep_ip);
}

/* Else a member could name another's MAC, withdraw it, and so close the link to that one. */
static bool is_card_taken(const struct core *core, const struct mac *card)
{
	for (size_t i = 0; i < core->direct.n; i++) {
		const struct direct_peer *peer = &core->direct.peers[i];

		if (mac_eq(&peer->card, card) && members_by_uid(&core->members, &peer->uid))
			return true;
	}
	return false;
}

/* A restart must not move traffic: each move resets masqueraded connections. */
static bool was_direct(struct core *core, const struct uid *uid)
{
	struct direct *direct = &core->direct;
	bool was = false;

	for (size_t i = direct->n_found; i-- > 0;)
		if (core_owns_address(core, uid, direct->found[i])) {
			direct->found[i] = direct->found[--direct->n_found];
			was = true;
		}
	return was && core->settings.direct;
}

void direct_follow_record(struct core *core, const struct uid *uid, const struct member_body *body)
{
	struct direct *direct = &core->direct;
	struct direct_peer *peer = direct_find(direct, uid);
	size_t at = place_of_peer(direct, uid);
	bool shares = shares_link(&core->underlay, body);

	if (!direct->accepts || !core->underlay.have || uid_eq(uid, &core->settings.uid) ||
	    (peer && shares && mac_eq(&peer->card, &body->card)))
		return;
	if (!shares || is_card_taken(core, &body->card)) {
		if (peer)
			vec_close_gap(direct->peers, direct->n--, at, sizeof(*peer));
	} else if (peer) {
		peer->card = body->card;
	} else if (direct->n < DIRECT_PEERS_MAX) {
		direct->peers =
			vec_open_gap(direct->peers, &direct->cap, direct->n++, at, sizeof(*peer));
		direct->peers[at] = (struct direct_peer){
			.uid = *uid,
			.card = body->card,
			.on = was_direct(core, uid),
			.due = instant_add_ms(core->out.now, DIRECT_ROUND_MS),
		};
		direct->due = instant_min(direct->due, direct->peers[at].due);
	}
}
