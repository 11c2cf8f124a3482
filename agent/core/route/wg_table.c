/* SPDX-License-Identifier: Apache-2.0 */
/* The table of pairs. It changes nothing, so every module may ask it. */
#include "base/vec.h"
#include "core/node/node.h"
#include "core/route/wg.h"

enum { PROBES_UNANSWERED = 6 }; /* they outlast one lost handshake, which costs 5 s */

size_t lanes_place_of(const struct lanes *lanes, const struct uid *uid)
{
	return VEC_LOWER_BOUND(lanes->n, i, uid_cmp(&lanes->pairs[i].uid, uid) < 0);
}

struct pair *lanes_find(const struct lanes *lanes, const struct uid *uid)
{
	size_t at = lanes_place_of(lanes, uid);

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

bool pair_is_encrypted(const struct pair *pair)
{
	return lane_is_wg(pair->lane) && !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL));
}

bool pair_is_installed(const struct core *core, const struct pair *pair)
{
	const uint32_t *refused = core->kernel.refused_hops;

	for (size_t i = 0; i < REFUSED_HOPS_MAX && refused[i]; i++)
		if (refused[i] == ways_hop_of(&core->forwarding.ways, &pair->uid))
			return false;
	return core->kernel.serial >= pair->serial;
}

struct way_lane pair_way(const struct pair *pair)
{
	struct way_lane way = { 0 };

	if (!pair)
		return way;
	way.lane = pair->lane;
	way.sealed = !(pair_open_lanes(pair) & lane_bit(LANE_TUNNEL));
	way.standby = pair->wanted == LANE_TUNNEL && pair->lane != LANE_TUNNEL;
	for (size_t i = 0; i < WG_DEVICES; i++)
		if (pair_open_lanes(pair) & lane_bit(lane_of_device(i)))
			way.wg[i] = pair->keys[i].peer;
	return way;
}

struct instant pair_deadline(const struct pair *pair)
{
	return instant_min(pair->due, instant_min(pair->closes, pair->seals));
}

int64_t lanes_patience_ms(const struct core *core)
{
	return 30000 + 10 * (int64_t)core->view.n_peers;
}

uint32_t lanes_device_mtu(const struct core *core)
{
	const struct underlay *underlay = &core->underlay;
	uint32_t mtu = core_lane_mtu(underlay->mtu, underlay->ip.len, LANE_WG);
	bool has_ipv6 = core->settings.ipv6 && core_pod_mtu(underlay) >= IP6_MTU_MIN;

	/* Below its minimum a link loses IPv6. Rather the outer packets are fragmented. */
	return has_ipv6 && mtu < IP6_MTU_MIN ? IP6_MTU_MIN : mtu;
}

uint32_t lanes_pod_mtu(const struct core *core)
{
	return core->lanes.devices[0].wanted ? lanes_device_mtu(core)
					     : core_pod_mtu(&core->underlay);
}

const char *lanes_no_wg(const struct core *core)
{
	return core->lanes.trouble && uid_is_zero(&core->lanes.keys.uid)
		       ? "WireGuard's keys cannot be stored in /run/weft: make room in /run"
		       : core->kernel.no_wg;
}

bool lanes_cut_off(const struct lanes *lanes)
{
	return !lanes->shown && lanes->stance.rule == ENCRYPT_ALL;
}

struct member_wg lanes_own_part(const struct lanes *lanes)
{
	struct member_wg part = { .rule = lanes->stance.rule,
				  .trouble = lanes->trouble,
				  .detour = lanes->shown && lanes->keys.leaving };

	if (part.rule == ENCRYPT_UNTRUSTED)
		part.trusted_len = lanes->stance.trusted.len;
	for (size_t i = 0; lanes->shown && i < WG_DEVICES; i++)
		part.keys[i] = lanes->devices[i].claim;
	return part;
}

/* It names no cluster: a newcomer has its keys before it has one. */
void lanes_key_statement(const struct uid *uid, struct statement *ret)
{
	statement_begin(ret, "weft wireguard 1", &(struct uuid){ 0 });
	statement_add_bytes(ret, uid->b, sizeof(uid->b));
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
	if (pair->forsaken)
		return HITCH_NO_ANSWER;
	if (pair_open_lanes(pair) == lane_bit(pair->wanted) && !pair->rekeyed)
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
		.forsaken = pair->forsaken,
		.hitch = hitch_of(lanes, pair),
		.trouble = pair->trouble,
		.pk = pair->keys[0].peer.pk,
	};
}

void lanes_facts(const struct core *core, const struct uid *uid, struct lane_facts *ret)
{
	const struct pair *pair = lanes_find(&core->lanes, uid);

	*ret = pair ? facts_of(&core->lanes, pair) : (struct lane_facts){ 0 };
	if (!pair || pair_is_installed(core, pair))
		return;
	/* The seal is in the table. */
	if (core->kernel.no_table[0] && core->kernel.serial < pair->seal_serial)
		ret->sealed = false;
	if ((core->kernel.no_table[0] || core->kernel.failed) &&
	    (ret->hitch == HITCH_MOVING || ret->hitch == HITCH_NO_ANSWER ||
	     (ret->hitch == HITCH_NONE && ret->sealed != pair_way(pair).sealed)))
		ret->hitch = HITCH_OWN_KERNEL;
}

void lanes_self(const struct core *core, struct lane_self *ret)
{
	const struct lanes *lanes = &core->lanes;

	*ret = (struct lane_self){ .takes_part = lanes->devices[0].wanted };
	if (lanes->shown)
		ret->pk = lanes->devices[0].pk;
	if (lanes->keys.leaving || lanes->keys.returning)
		ret->rotation = lanes->keys.leaving ? ROTATION_LEAVING : ROTATION_RETURNING;
	for (size_t i = 0; ret->rotation && i < lanes->n; i++)
		ret->n_awaited += lanes_rotation_awaits(lanes, &lanes->pairs[i]);
}
