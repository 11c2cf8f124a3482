/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fills the sets of Weft's nftables table (ruleset/ruleset.h) from the desired nexthops and pods,
 * and writes the table as part of each pass.
 *
 * After a restart, the agent may know a peer's blocks before it has received the peer's underlay
 * address. Until the address arrives, the peer's existing kernel entries are retained, so that
 * traffic keeps flowing.
 */
#include "io/dataplane/private.h"

#include "base/vec.h"

/* Updates the nftables sets of underlay addresses when a peer changes. Peers can share an address,
 * so an old address stays in the `members` set while another peer uses it. A peer whose address we
 * have not received yet may be using it too, and removing it would cut that peer off. In that case
 * we leave the decision to an audit, which reads such peers' addresses from the kernel. */
static void note_address(struct dataplane *dp, const struct nexthop_change *change)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	const struct want_nexthop *nexthop = &change->nexthop;
	enum dst_use use = DST_PLAIN;
	struct want_nexthop now;

	if (change->before && nexthops->by_hop(nexthops->nexthops, nexthop->hop, &now) &&
	    ip_eq(&now.dst, &nexthop->dst))
		/* The peer still has this address, so leave it to the change that describes the
		 * peer's new state. */
		return;
	if (change->before || nexthop->sealed)
		use = nexthops->dst_use(nexthops->nexthops, &nexthop->dst);
	if (use == DST_UNUSED && bitmap_any(&dp->retained))
		dataplane_schedule_audit(dp);
	else
		ruleset_want_member(dp->ruleset, NFT_MEMBERS, nexthop->dst, use != DST_UNUSED);
	ruleset_want_member(dp->ruleset, NFT_ENCRYPTED_NODES, nexthop->dst, use == DST_SEALED);
}

void dataplane_ruleset_note_nexthops(struct dataplane *dp, size_t n,
				     const struct nexthop_change *changes)
{
	for (size_t i = 0; i < n && dp->due < DATAPLANE_DUE_AUDIT; i++) {
		const struct want_nexthop *nexthop = &changes[i].nexthop;

		if (nexthop->sealed && !dp->wg.in_use)
			dataplane_schedule_audit(dp);
		if (nexthop->run.len)
			ruleset_want_run(dp->ruleset, nexthop, !changes[i].before);
		else if (nexthop->dst.len)
			note_address(dp, &changes[i]);
	}
}

/* Passes the node-wide settings to the nftables code. We ask for the WireGuard rules even if the
 * device is not wanted, as long as it still exists or a peer requires encryption. Otherwise the
 * device's traffic would go unchecked, or that peer's unencrypted packets would be let through. */
static void want_settings(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	struct forward want = dp->want;
	struct want_nexthop nexthop;
	bool in_use = want.wg.wanted || dp->wg.device.ifindex != 0;

	for (size_t cursor = 0;
	     !in_use && nexthops->next(nexthops->nexthops, &cursor, &nexthop) && !nexthop.run.len;)
		in_use = nexthop.sealed;
	dp->wg.in_use = want.wg.wanted = in_use;
	/* The rules that guard the node's address must stay for as long as the kernel has it. */
	want.overlay_ip = want.overlay_ip ?: pass->have.overlay_ip;
	ruleset_want(dp->ruleset, &want);
}

/* Iterates over the nexthops. If we have not learnt a peer's addresses yet, it fills in those found
 * in the kernel. */
static bool next_nexthop(const struct dataplane_pass *pass, size_t *cursor,
			 struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &pass->dp->want.nexthops;
	const struct dataplane_retained *all = pass->have.retained, *found;

	if (!nexthops->next(nexthops->nexthops, cursor, ret))
		return false;
	found = VEC_FIND(all, pass->have.n_retained, i, (int64_t)all[i].hop - ret->hop);
	if (found) {
		ret->dst = found->dst;
		ret->nic = found->nic;
	}
	return true;
}

/* Fills the set of underlay addresses from which we refuse unencrypted VXLAN. Call this first with
 * `sealed`, to add the peers that require encryption, and then without, to remove all other peers.
 * An address shared by both kinds of peer then stays out of the set, so that the unencrypted peer
 * is not cut off. */
static void want_encrypted_nodes(struct dataplane_pass *pass, bool sealed)
{
	struct want_nexthop nexthop;

	for (size_t cursor = 0; next_nexthop(pass, &cursor, &nexthop) && !nexthop.run.len;)
		if (nexthop.sealed == sealed)
			ruleset_want_member(pass->dp->ruleset, NFT_ENCRYPTED_NODES, nexthop.dst,
					    sealed);
}

void dataplane_ruleset_want_all(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct want_nexthop nexthop;

	want_settings(pass);
	ruleset_forget_peers_and_pods(dp->ruleset);
	for (size_t cursor = 0; next_nexthop(pass, &cursor, &nexthop);)
		if (nexthop.run.len)
			ruleset_want_run(dp->ruleset, &nexthop, true);
		else
			ruleset_want_member(dp->ruleset, NFT_MEMBERS, nexthop.dst, true);
	if (dp->wg.in_use) {
		want_encrypted_nodes(pass, true);
		want_encrypted_nodes(pass, false);
	}
	dp->ports.knows_ips = false;
	for (size_t i = 0; i < dp->pods.n; i++) {
		const struct want_pod *pod = &dp->pods.by[POD_TABLE_BY_NAME].items[i]->want;

		ruleset_want_pod(dp->ruleset, pod->host_if, pod->ip, true);
	}
}

void dataplane_ruleset_pass(struct dataplane_pass *pass)
{
	struct err err = { 0 };

	if (dataplane_ports_follow(pass->dp, &err) < 0)
		dataplane_fail(pass, &err);
	pass->table.code = 0;
	(void)ruleset_pass(pass->dp->ruleset, &pass->ruleset, &pass->table);
	dataplane_ports_note_pass(pass);
	pass->dp->sent += pass->ruleset.sent;
	pass->repaired[DRIFT_TABLE] += pass->ruleset.repaired;
	pass->repaired[DRIFT_FIREWALL] += pass->ruleset.reopened;
	pass->added += pass->ruleset.added;
}

static void note_element(void *arg, const uint8_t *key)
{
	bool *found = arg;

	(void)key;
	*found = true;
}

/* Returns true if the previous agent process was enforcing network policies. The ingress policy map
 * shows this, because it exists only while a policy applies to some pod. Errors are ignored,
 * because on a kernel without nftables the agent must still start in order to report the
 * problem. */
bool dataplane_found_filter(struct dataplane *dp)
{
	bool found = false;

	(void)ruleset_read_elements(&dp->filter, &nft_sets[NFT_INGRESS_POLICY], note_element,
				    &found, &(struct err){ 0 });
	return found;
}
