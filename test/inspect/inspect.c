/* SPDX-License-Identifier: Apache-2.0 */
#include "inspect.h"

#include "core/private.h"

const struct ledger *core_inspect_view(const struct core *core)
{
	return &core->node.view;
}

const struct members *core_inspect_members(const struct core *core)
{
	return &core->member.members;
}

uint64_t core_inspect_epoch(const struct core *core)
{
	const struct peer_row *row = node_own_row(&core->node);

	return row && core->ipam.session.state == SESSION_ATTACHED ? row->epoch : 0;
}

size_t core_inspect_pods(const struct core *core, struct inspect_pod *out, size_t cap)
{
	size_t n = 0;

	for (size_t i = 0; i < core->ipam.pods.n && n < cap; i++) {
		const struct pod *pod = core->ipam.pods.items[i];

		out[n++] = (struct inspect_pod){ .ip = pod->ip,
						 .container_id = pod->container_id,
						 .ifname = pod->ifname,
						 .state = pod_status_name(pod_status_of(pod)) };
	}
	return n;
}

size_t core_inspect_blocks(const struct core *core, uint32_t out[OWN_BLOCKS_MAX])
{
	for (size_t i = 0; i < core->ipam.blocks.n; i++)
		out[i] = core->ipam.blocks.own[i]->index;
	return core->ipam.blocks.n;
}

bool core_inspect_block(const struct core *core, uint32_t block, struct inspect_block *out)
{
	const struct own_block *own = blocks_find(&core->ipam.blocks, block);

	*out = (struct inspect_block){ 0 };
	if (!own)
		return false;
	*out = (struct inspect_block){
		.own = true,
		.confirmed = !core->ipam.blocks.paused,
		.used = own->used,
		.quarantined = own->quarantined,
	};
	return true;
}

bool core_inspect_agree(const struct core *core, const struct core *other, const struct uid *uid)
{
	const struct member *a = members_by_uid(&core->member.members, uid);
	const struct member *b = members_by_uid(&other->member.members, uid);

	return a && b && a->incarnation == b->incarnation && a->version == b->version;
}

const struct member *core_inspect_record(const struct core *core, const struct uid *uid)
{
	return members_by_uid(&core->member.members, uid);
}

enum liveness core_inspect_liveness(const struct core *core, const struct uid *uid,
				    struct instant now)
{
	const struct member *member = core_inspect_record(core, uid);

	return member ? suspicions_liveness(&core->member, member, now) : LIVENESS_ALIVE;
}

static bool unsound(char text[256], const char *what)
{
	text_line(text, "%s", what);
	return false;
}

static bool slices_are_sound(const struct policy_ctx *ctx)
{
	uint64_t sums[MEMBER_BUCKETS] = { 0 }, digest = 0;

	for (size_t i = 0; i < ctx->slices->n; i++) {
		const struct slice *slice = ctx->slices->items[i];
		uint64_t leaf = slice->lacking ? 0 : slice_leaf(&slice->head);

		if (ctx->slices->state == SLICES_IDLE || !slices_signer(ctx, &slice->head))
			return false;
		sums[slices_bucket(slice->head.block)] += leaf;
		digest += leaf;
	}
	return digest == ctx->slices->digest && memcmp(sums, ctx->slices->sums, sizeof(sums)) == 0;
}

bool core_inspect_sound(const struct core *core, char text[256])
{
	uint64_t used[OWN_BLOCKS_MAX] = { 0 }, buckets[MEMBER_BUCKETS];

	if (members_recompute(&core->member.members, buckets) != core->member.members.digest ||
	    memcmp(buckets, core->member.members.buckets, sizeof(buckets)) != 0)
		return unsound(text, "the digest of the members is not the sum of their hashes");
	if (!slices_are_sound(&core->policy))
		return unsound(text,
			       "the slices missed a change of the view, or their digest is off");
	if (!route_is_sound(&core->route))
		return unsound(text, "the ways to peers missed a change of the view or a member");
	for (size_t i = 0; i < core->ipam.pods.n; i++) {
		const struct own_block *own =
			blocks_of_ip(&core->ipam.blocks, core->ipam.pods.items[i]->ip);

		if (pods_by_ip(&core->ipam.pods, core->ipam.pods.items[i]->ip) !=
		    core->ipam.pods.items[i])
			return unsound(text, "V10: two pods have one address");
		for (size_t b = 0; own && b < core->ipam.blocks.n; b++)
			if (core->ipam.blocks.own[b] == own)
				used[b] |= UINT64_C(1)
					   << (core->ipam.pods.items[i]->ip - own->base);
	}
	for (size_t b = 0; b < core->ipam.blocks.n; b++) {
		if (used[b] != core->ipam.blocks.own[b]->used)
			return unsound(text, "V10: the map of a block is not what the records say");
		if (core->ipam.blocks.own[b]->used & core->ipam.blocks.own[b]->quarantined)
			return unsound(text, "V10: an address rests and is in use");
	}
	return true;
}
