/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maintains the four nftables verdict maps that lead from each pod's host veth to its policy
 * chains: ingress and egress, each for a flow's original direction and for replies.
 *
 * After a restart, pods inherit the chains that the previous agent process left in the kernel. A
 * pod is held, and keeps those chains, for as long as the core lacks the data to compile its
 * policies.
 */
#include "io/ruleset/private.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/vec.h"

/* The name of a host veth, padded with zeroes as in the key of a map. */
struct veth_name {
	char text[IFNAME_LEN_MAX + 1];
};

struct nft_veth {
	struct veth_name name;
	/* The pod's chain id in each map. NFT_CHAIN_OPEN allows all traffic. NFT_CHAIN_NONE leaves
	 * the pod out of the map, which drops its traffic. */
	uint64_t chains[NFT_MAPS];
	bool found[NFT_MAPS]; /* the chain was inherited from the previous agent */
	bool held;
};

void ruleset_filter_init(struct ruleset_filter *filter, const struct ruleset_settings *settings,
			 struct elements *maps)
{
	*filter = (struct ruleset_filter){ .maps = maps };
	policy_objects_init(&filter->objects, settings);
}

void ruleset_filter_done(struct ruleset_filter *filter)
{
	policy_objects_done(&filter->objects);
	free(filter->veths);
}

/* ---- assigning policy chains to each host veth */

static struct nft_veth *find_veth(const struct ruleset_filter *filter, const char *host_if)
{
	return VEC_FIND(filter->veths, filter->n_veths, i,
			strcmp(filter->veths[i].name.text, host_if));
}

/* Finds or adds a host veth. A new one is not in any map yet. */
static struct nft_veth *get_veth(struct ruleset_filter *filter, const char *host_if)
{
	struct nft_veth *veth = find_veth(filter, host_if);
	size_t at = VEC_LOWER_BOUND(filter->n_veths, i,
				    strcmp(filter->veths[i].name.text, host_if) < 0);

	if (veth)
		return veth;
	veth = VEC_INSERT(filter->veths, filter->n_veths, filter->cap_veths, at);
	*veth = (struct nft_veth){ 0 };
	memcpy(veth->name.text, host_if, strnlen(host_if, IFNAME_LEN_MAX));
	for (size_t map = 0; map < NFT_MAPS; map++)
		veth->chains[map] = NFT_CHAIN_NONE;
	filter->n_closed += NFT_MAPS;
	return veth;
}

static void want_element(struct ruleset_filter *filter, const struct nft_veth *veth,
			 enum ruleset_role map, bool wanted)
{
	uint64_t chain = veth->chains[map];
	uint8_t key[NFT_KEY_MAX];

	memcpy(key, &veth->name, sizeof(veth->name));
	memcpy(key + sizeof(veth->name), &chain, sizeof(chain));
	elements_want(&filter->maps[map], key, wanted);
}

static void use_chain(struct ruleset_filter *filter, const struct nft_veth *veth,
		      enum ruleset_role map)
{
	uint64_t chain = veth->chains[map];

	if (chain != NFT_CHAIN_OPEN)
		filter->n_closed++;
	if (chain == NFT_CHAIN_NONE)
		return;
	want_element(filter, veth, map, true);
	if (chain != NFT_CHAIN_OPEN)
		policy_objects_use(&filter->objects, (struct ruleset_name){ map, chain });
}

static void release_chain(struct ruleset_filter *filter, const struct nft_veth *veth,
			  enum ruleset_role map)
{
	uint64_t chain = veth->chains[map];

	if (chain != NFT_CHAIN_OPEN) {
		assert(filter->n_closed > 0);
		filter->n_closed--;
	}
	if (chain == NFT_CHAIN_NONE)
		return;
	want_element(filter, veth, map, false);
	if (chain != NFT_CHAIN_OPEN)
		policy_objects_release(&filter->objects, (struct ruleset_name){ map, chain });
}

static void set_chain(struct ruleset_filter *filter, struct nft_veth *veth, enum ruleset_role map,
		      uint64_t chain)
{
	if (veth->chains[map] == chain)
		return;
	if (veth->chains[map] != NFT_CHAIN_NONE && chain != NFT_CHAIN_NONE)
		filter->narrowed = true;
	release_chain(filter, veth, map);
	veth->chains[map] = chain;
	use_chain(filter, veth, map);
}

static bool keeps_chain(const struct ruleset_filter *filter, const struct nft_veth *veth,
			enum ruleset_role map)
{
	struct ruleset_name chain = { map, veth->chains[map] };

	return veth->found[map] &&
	       (chain.id == NFT_CHAIN_OPEN || policy_objects_intact(&filter->objects, chain));
}

/* Until the core sends its first compiled policy, a host veth keeps the chains inherited from the
 * previous agent. If one of them is lost or damaged, the pod's traffic is dropped. */
static void keep_veth(struct ruleset_filter *filter, struct nft_veth *veth)
{
	for (enum ruleset_role map = 0; map < (enum ruleset_role)NFT_MAPS; map++) {
		veth->found[map] = keeps_chain(filter, veth, map);
		if (!veth->found[map] && veth->chains[map] != NFT_CHAIN_OPEN)
			set_chain(filter, veth, map, NFT_CHAIN_NONE);
	}
}

static void follow_pod(struct ruleset_filter *filter, const char *host_if)
{
	const struct filter *want = &filter->objects.filter;
	struct filter_pod pod;
	bool exists = want->pod(want->state, host_if, &pod);
	struct nft_veth *veth = get_veth(filter, host_if);

	/* While the pod was held, its flows on the fast path were not checked against policy
	 * changes, so they must be checked now. */
	if (veth->held && exists && !pod.held)
		filter->narrowed = true;
	veth->held = exists && pod.held;
	for (enum ruleset_role map = 0; map < (enum ruleset_role)NFT_MAPS; map++) {
		veth->found[map] = veth->held && keeps_chain(filter, veth, map);
		if (!veth->found[map])
			set_chain(filter, veth, map,
				  exists ? pod.chains[(size_t)map % DIRECTIONS] : NFT_CHAIN_NONE);
	}
	if (exists)
		return;
	VEC_REMOVE(filter->veths, filter->n_veths, (size_t)(veth - filter->veths));
	filter->n_closed -= NFT_MAPS;
}

bool ruleset_filter_isolates(const struct ruleset_filter *filter, const char *host_if)
{
	const struct nft_veth *veth = find_veth(filter, host_if);

	return veth &&
	       (veth->chains[INGRESS] != NFT_CHAIN_OPEN || veth->chains[EGRESS] != NFT_CHAIN_OPEN);
}

bool ruleset_filter_holds(const struct ruleset_filter *filter)
{
	for (size_t i = 0; i < filter->n_veths; i++)
		for (size_t d = 0; d < DIRECTIONS; d++)
			if (filter->veths[i].found[d] &&
			    filter->veths[i].chains[d] != NFT_CHAIN_OPEN)
				return true;
	return false;
}

/* ---- following the compiled policy, and inheriting chains after a restart */

bool ruleset_filter_want(struct ruleset_filter *filter, const struct filter *want)
{
	struct policy_objects *objects = &filter->objects;
	bool pods = false;

	if (want->too_many || !filter->adopted || !objects->filter.state)
		filter->review = true;
	objects->filter = *want;
	objects->filter.changes = NULL;
	objects->filter.n_changes = 0;
	if (policy_objects_learnt(objects))
		filter->review = true;
	if (filter->review)
		filter->narrowed = true; /* the new filter may refuse more flows */
	for (size_t i = 0; i < want->n_changes && !filter->review; i++) {
		const struct filter_change *change = &want->changes[i];

		if (change->what == FILTER_POD)
			pods = true;
		if (change->what == FILTER_POD)
			follow_pod(filter, change->host_if);
		else if (change->what != FILTER_CHAIN)
			policy_objects_follow(objects, change);
	}
	if (!objects->settings->filtering && !want->needed)
		return false;
	return filter->review || filter->narrowed || pods || objects->due.n > 0;
}

/*
 * Records the chains that the previous agent left in one verdict map, whose elements are `keys`.
 *
 * If it left no map entries at all, the caller sets `open` and passes the set of attached pods
 * (NFT_PODS), and we record these pods as unrestricted. None of them can have been waiting for its
 * chains, because a pod enters that set in the same transaction that installs them.
 */
static void adopt_keys(struct ruleset_filter *filter, size_t map, const struct ruleset_keys *keys,
		       bool open)
{
	for (size_t slot = 0; slot < keys->cap; slot++) {
		const uint8_t *key = keys->keys + slot * keys->key_len;
		struct veth_name name = { 0 };
		struct nft_veth *veth;

		if (keys->states[slot] == 0 || (open && !(keys->states[slot] & NFT_KEY_PRESENT)))
			continue;
		memcpy(name.text, key, IFNAME_LEN_MAX);
		veth = get_veth(filter, name.text);
		if (open)
			veth->chains[map] = NFT_CHAIN_OPEN;
		else
			memcpy(&veth->chains[map], key + sizeof(name), sizeof(*veth->chains));
		veth->found[map] = true;
	}
}

void ruleset_filter_note_read(struct ruleset_filter *filter, struct elements *pods)
{
	filter->review = true;
	if (filter->adopted)
		return;
	filter->adopted = true;
	for (size_t map = 0; map < NFT_MAPS; map++)
		adopt_keys(filter, map, &filter->maps[map].keys, false);
	if (filter->n_veths == 0)
		for (size_t map = 0; map < NFT_MAPS; map++)
			adopt_keys(filter, map, &pods->keys, true);
	filter->n_closed = 0;
	for (size_t i = 0; i < filter->n_veths * NFT_MAPS; i++)
		use_chain(filter, &filter->veths[i / NFT_MAPS], (enum ruleset_role)(i % NFT_MAPS));
}

static void review_all(struct ruleset_filter *filter)
{
	const struct filter *want = &filter->objects.filter;
	struct filter_pod pod;

	for (size_t i = filter->n_veths; i-- > 0;) {
		struct veth_name name = filter->veths[i].name;

		if (want->state)
			follow_pod(filter, name.text);
		else
			keep_veth(filter, &filter->veths[i]);
	}
	for (size_t cursor = 0; want->state && want->next_pod(want->state, &cursor, &pod);)
		follow_pod(filter, pod.host_if);
	policy_objects_review(&filter->objects);
}

void ruleset_filter_note_add(struct ruleset_filter *filter, const char *host_if)
{
	const struct filter *want = &filter->objects.filter;
	struct filter_pod pod;

	if (want->state && want->pod(want->state, host_if, &pod) && !pod.held)
		filter->new_ip = pod.ip;
}

/* A new pod may reuse the address of a deleted pod. That address can still be in sets that we are
 * not updating, because they are inherited or we do not know the pods in its block yet. Remove it,
 * or the new pod would get the old pod's permissions. */
static void forget_former_pod(struct ruleset_filter *filter)
{
	const struct filter *want = &filter->objects.filter;

	if (filter->new_ip &&
	    (!want->knows(want->state, filter->new_ip) || ruleset_filter_holds(filter)))
		policy_objects_forget(&filter->objects, filter->new_ip);
	filter->new_ip = 0;
}

bool ruleset_filter_plan(struct ruleset_filter *filter)
{
	if (filter->review)
		review_all(filter);
	filter->review = false;
	forget_former_pod(filter);
	policy_objects_plan(&filter->objects);
	return filter->n_closed > 0 ||
	       (filter->objects.settings->filtering && filter->objects.filter.needed);
}
