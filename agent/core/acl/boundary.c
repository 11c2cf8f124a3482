/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Isolates container networks from each other (networks.md). The boundary is the first rule in a
 * container's chains and can only deny traffic, so no policy can override it.
 */
#include "core/acl/private.h"

#include "base/text.h"

/* Only the network weft is open to the programs of other hosts. */
static bool admits_nodes(const struct policies *policies, const struct held_identity *identity)
{
	return !policies->is_standalone || identity_label(identity, LABEL_MEMBER WEFT_NETWORK);
}

enum filter_boundary boundary_of(const struct policies *policies,
				 const struct held_identity *identity, enum direction direction)
{
	bool is_internal;

	if (!identity || !identity_label(identity, LABEL_NETWORK))
		return BOUNDARY_NONE;
	is_internal = identity_label(identity, LABEL_INTERNAL);
	if (direction == EGRESS)
		return is_internal ? BOUNDARY_ALL : BOUNDARY_PODS;
	if (admits_nodes(policies, identity))
		return is_internal ? BOUNDARY_ALL_BUT_NODES : BOUNDARY_PODS;
	return is_internal ? BOUNDARY_ALL : BOUNDARY_RANGE;
}

bool boundary_is_label(const char *key)
{
	return begins_with(key, LABEL_MEMBER) || strcmp(key, LABEL_NETWORK) == 0;
}

static struct policy_peer pods_with(struct arena *arena, const char *key, enum selector_op op)
{
	struct requirement requirement = { .key = key, .op = op };

	return (struct policy_peer){
		.type = PEER_PODS,
		.pods = { 1, arena_memdup(arena, &requirement, sizeof(requirement)) },
	};
}

struct set_spec boundary_members(const struct held_identity *identity, struct arena *arena)
{
	const struct labels *labels = &identity_unpack(identity, arena)->labels;
	struct policy_peer *peers = arena_array(arena, labels->n + 1, sizeof(*peers));
	size_t n = 0;

	for (size_t i = 0; i < labels->n; i++)
		if (begins_with(labels->items[i].key, LABEL_MEMBER))
			peers[n++] = pods_with(arena, labels->items[i].key, SELECT_EXISTS);
	if (identity_label(identity, LABEL_MEMBER WEFT_NETWORK))
		peers[n++] = pods_with(arena, LABEL_NETWORK, SELECT_DOES_NOT_EXIST);
	return (struct set_spec){ FILTER_ADDRESSES, .n_peers = n, .peers = peers, .port.name = "" };
}

bool boundary_concerns(const struct policies *policies, enum filter_boundary boundary,
		       const struct ip *other)
{
	uint32_t ip = acl_ip4(policies, other);

	if (boundary == BOUNDARY_ALL)
		return true;
	if (!ip || !prefix_has(policies->range, ip))
		return boundary == BOUNDARY_ALL_BUT_NODES;
	return boundary == BOUNDARY_RANGE ||
	       (boundary != BOUNDARY_NONE && ip % BLOCK_SIZE != BLOCK_NODE_OFFSET);
}

bool boundary_refuses(const struct policies *policies, const struct held_identity *identity,
		      enum direction direction, const struct ip *other)
{
	const struct held_identity *peer = acl_identity_at(policies, acl_ip4(policies, other));
	struct set_spec members;
	SCOPED_ARENA(arena);

	if (!boundary_concerns(policies, boundary_of(policies, identity, direction), other))
		return false;
	members = boundary_members(identity, &arena);
	for (size_t i = 0; peer && i < members.n_peers; i++)
		if (match_peer_identity(policies, &members.peers[i], NULL, peer))
			return false;
	return true;
}
