/* SPDX-License-Identifier: Apache-2.0 */
/* The table of pairs. It calls no other module, so every module may ask it. */
#include "base/vec.h"
#include "core/lanes.h"
#include "core/state.h"

enum { PROBES_UNANSWERED = 6 }; /* they outlast one lost handshake, which costs 5 s */

static size_t place_of_pair(const struct lanes *lanes, const struct uid *uid)
{
	return VEC_LOWER_BOUND(lanes->n, i, uid_cmp(&lanes->pairs[i].uid, uid) < 0);
}

struct pair *lanes_find(const struct lanes *lanes, const struct uid *uid)
{
	size_t at = place_of_pair(lanes, uid);

	return at < lanes->n && uid_eq(&lanes->pairs[at].uid, uid) ? &lanes->pairs[at] : NULL;
}

enum lane lanes_lane_to(const struct core *core, const struct uid *uid)
{
	const struct pair *pair = lanes_find(&core->lanes, uid);

	return pair ? pair->lane : LANE_TUNNEL;
}

unsigned pair_open_lanes(const struct pair *pair)
{
	return pair->used | lane_bit(pair->lane) | lane_bit(pair->wanted);
}

bool lanes_rotation_awaits(const struct lanes *lanes, const struct pair *pair)
{
	if (lanes->keys.leaving)
		return pair_open_lanes(pair) & lane_bit(LANE_WG);
	return lanes->keys.returning && pair_open_lanes(pair) & lane_bit(LANE_DETOUR);
}

/* ---- for people */

static enum lane_hitch hitch_of(const struct lanes *lanes, const struct pair *pair)
{
	if (!pair->heard)
		return HITCH_UNHEARD;
	if (pair->rule != PAIR_PLAIN && !lane_is_wg(pair->wanted)) {
		if (lanes->trouble)
			return HITCH_OWN_TROUBLE;
		if (pair->trouble)
			return HITCH_PEER_TROUBLE;
		if (pair->false_key)
			return HITCH_FALSE_KEY;
		return lanes->shown ? HITCH_NO_KEY : HITCH_MOVING;
	}
	if (pair_open_lanes(pair) == lane_bit(pair->wanted))
		return HITCH_NONE;
	return pair->n_probes > PROBES_UNANSWERED ? HITCH_NO_ANSWER : HITCH_MOVING;
}

static struct lane_facts facts_of(const struct lanes *lanes, const struct pair *pair)
{
	return (struct lane_facts){
		.lane = pair->lane,
		.wanted = pair->wanted,
		.sealed = !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL)),
		.rule = pair->rule,
		.by = pair->by,
		.by_peer = pair->by_peer,
		.hitch = hitch_of(lanes, pair),
		.trouble = pair->trouble,
		.pk = pair->keys[0].peer.pk,
	};
}

void lanes_facts(const struct core *core, const struct uid *uid, struct lane_facts *ret)
{
	const struct pair *pair = lanes_find(&core->lanes, uid);

	*ret = pair ? facts_of(&core->lanes, pair) : (struct lane_facts){ 0 };
}

void lanes_totals(const struct core *core, struct lane_totals *ret)
{
	*ret = (struct lane_totals){ 0 };
	for (size_t i = 0; i < core->lanes.n; i++) {
		struct lane_facts facts = facts_of(&core->lanes, &core->lanes.pairs[i]);
		bool encrypted = facts.sealed && lane_is_wg(facts.lane);

		ret->encrypted += encrypted;
		ret->encrypted_by[facts.by] += encrypted;
		ret->readable += facts.rule != PAIR_PLAIN && !facts.sealed;
		ret->cut += facts.rule == PAIR_MUST && facts.lane == LANE_NONE;
		ret->hitches[facts.hitch]++;
	}
}

void lanes_self(const struct core *core, struct lane_self *ret)
{
	const struct lanes *lanes = &core->lanes;

	*ret = (struct lane_self){ .takes_part = lanes->devices[0].wanted };
	if (lanes->shown)
		ret->pk = lanes->pk;
	if (lanes->keys.leaving || lanes->keys.returning)
		ret->rotation = lanes->keys.leaving ? ROTATION_LEAVING : ROTATION_RETURNING;
	for (size_t i = 0; ret->rotation && i < lanes->n; i++)
		ret->n_awaited += lanes_rotation_awaits(lanes, &lanes->pairs[i]);
}
