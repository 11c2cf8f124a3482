/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the nftables sets (ruleset/ruleset.h) from the nexthops and pods, and runs the nftables
 * part of a pass. */
#include "io/dataplane/private.h"

#include "base/vec.h"

/* A peer's old address stays a member if another peer has it too. A peer without a record might
 * have it, which only an audit can find out. */
static void note_address(struct kernel *kernel, const struct nexthop_change *change)
{
	const struct want_nexthops *nexthops = &kernel->want.nexthops;
	const struct want_nexthop *nexthop = &change->nexthop;
	enum dst_use use = DST_PLAIN;
	struct want_nexthop now;

	if (change->before && nexthops->by_hop(nexthops->nexthops, nexthop->hop, &now) &&
	    ip_eq(&now.dst, &nexthop->dst))
		return; /* a later change in the list handles this address */
	if (change->before || nexthop->sealed)
		use = nexthops->dst_use(nexthops->nexthops, &nexthop->dst);
	if (use == DST_UNUSED && bitmap_any(&kernel->retained))
		kernel_schedule_audit(kernel);
	else
		nft_want_member(kernel->nft, NFT_MEMBERS, nexthop->dst, use != DST_UNUSED);
	nft_want_member(kernel->nft, NFT_ENCRYPTED_NODES, nexthop->dst, use == DST_SEALED);
}

void kernel_table_note_nexthops(struct kernel *kernel, size_t n,
				const struct nexthop_change *changes)
{
	for (size_t i = 0; i < n && kernel->due < KERNEL_DUE_AUDIT; i++) {
		const struct want_nexthop *nexthop = &changes[i].nexthop;

		if (nexthop->sealed && !kernel->wg.in_use)
			kernel_schedule_audit(kernel);
		if (nexthop->run.len)
			nft_want_run(kernel->nft, nexthop, !changes[i].before);
		else if (nexthop->dst.len)
			note_address(kernel, &changes[i]);
	}
}

/* The table guards the WireGuard device for as long as it exists. */
static void want_settings(struct kernel *kernel)
{
	const struct want_nexthops *nexthops = &kernel->want.nexthops;
	struct forward want = kernel->want;
	struct want_nexthop nexthop;
	bool in_use = want.wg.wanted || kernel->wg.device.ifindex != 0;

	for (size_t cursor = 0;
	     !in_use && nexthops->next(nexthops->nexthops, &cursor, &nexthop) && !nexthop.run.len;)
		in_use = nexthop.sealed;
	kernel->wg.in_use = want.wg.wanted = in_use;
	nft_want(kernel->nft, &want);
}

/* A peer without a record gets the addresses that the kernel has for it. */
static bool next_nexthop(const struct kernel_pass *pass, size_t *cursor, struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &pass->kernel->want.nexthops;
	const struct kernel_retained *all = pass->have.retained, *found;

	if (!nexthops->next(nexthops->nexthops, cursor, ret))
		return false;
	found = VEC_FIND(all, pass->have.n_retained, i, (int64_t)all[i].hop - ret->hop);
	if (found) {
		ret->dst = found->dst;
		ret->nic = found->nic;
	}
	return true;
}

/* Call this first for the peers that require encryption, and then for the others. If two peers
 * share an address, the one that needs the plain tunnel wins. */
static void want_encrypted_nodes(struct kernel_pass *pass, bool sealed)
{
	struct want_nexthop nexthop;

	for (size_t cursor = 0; next_nexthop(pass, &cursor, &nexthop) && !nexthop.run.len;)
		if (nexthop.sealed == sealed)
			nft_want_member(pass->kernel->nft, NFT_ENCRYPTED_NODES, nexthop.dst,
					sealed);
}

void kernel_table_want_all(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	struct want_nexthop nexthop;

	want_settings(kernel);
	nft_forget_peers_and_pods(kernel->nft);
	for (size_t cursor = 0; next_nexthop(pass, &cursor, &nexthop);)
		if (nexthop.run.len)
			nft_want_run(kernel->nft, &nexthop, true);
		else
			nft_want_member(kernel->nft, NFT_MEMBERS, nexthop.dst, true);
	if (kernel->wg.in_use) {
		want_encrypted_nodes(pass, true);
		want_encrypted_nodes(pass, false);
	}
	kernel->ports.knows_ips = false;
	for (size_t i = 0; i < kernel->pods.n; i++) {
		const struct want_pod *pod = &kernel->pods.by[KERNEL_BY_NAME].items[i]->want;

		nft_want_pod(kernel->nft, pod->host_if, pod->ip, true);
	}
}

void kernel_table_pass(struct kernel_pass *pass)
{
	struct err err = { 0 };

	if (kernel_ports_follow(pass->kernel, &err) < 0)
		kernel_fail(pass, &err);
	pass->table.code = 0;
	(void)nft_pass(pass->kernel->nft, &pass->nft, &pass->table);
	kernel_ports_note_pass(pass);
	pass->kernel->sent += pass->nft.sent;
	pass->repaired[DRIFT_TABLE] += pass->nft.repaired;
	pass->repaired[DRIFT_FIREWALL] += pass->nft.reopened;
	pass->added += pass->nft.added;
}

static void note_element(void *arg, const uint8_t *key)
{
	bool *found = arg;

	(void)key;
	*found = true;
}

/* The map exists only while some pod is isolated, and then it lists all pods. An error is ignored,
 * because the agent must start on a kernel without nftables to report that. */
bool kernel_found_filter(struct kernel *kernel)
{
	bool found = false;

	(void)nft_read_elements(&kernel->filter, &nft_sets[NFT_INGRESS_POLICY], note_element,
				&found, &(struct err){ 0 });
	return found;
}
