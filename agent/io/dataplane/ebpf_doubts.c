/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ends entries of the eBPF fast path's cache early. The programs repeat what the kernel did with an
 * earlier packet, so when a rule, a route or a neighbour changes, we "doubt" the addresses that it
 * concerns. The next packet of each of their flows then takes the kernel's normal path.
 */
#include "io/dataplane/private.h"

#include "base/array.h"

static void doubt_all_before(struct ebpf *ebpf, uint32_t generation)
{
	for (size_t i = 0; i < EBPF_DOUBTS; i++)
		ebpf->shared->doubts[i] = generation;
}

void ebpf_doubt_address(struct ebpf *ebpf, uint32_t ip)
{
	if (ebpf)
		ebpf->shared->doubts[ip % EBPF_DOUBTS] = ++ebpf->shared->generation;
}

void ebpf_doubt_all(struct ebpf *ebpf)
{
	if (ebpf)
		doubt_all_before(ebpf, ++ebpf->shared->generation);
}

void ebpf_doubt_rules(struct ebpf *ebpf)
{
	struct ruleset_doubts doubts = ruleset_pop_doubts(ebpf->dp->ruleset);

	if (doubts.all)
		ebpf_doubt_all(ebpf);
	for (size_t i = 0; i < doubts.n; i++)
		ebpf_doubt_address(ebpf, doubts.ips[i]);
}

/* The kernel announces each change of a neighbour's state, and does not say whether the MAC is new,
 * so we remember it. A neighbour that is unknown or shares its slot causes a needless doubt. */
void ebpf_doubt_neighbour(struct ebpf *ebpf, const struct rtnl_neigh *neigh)
{
	struct mac *known;

	if (!ebpf || neigh->ifindex != ebpf->underlay.ifindex || neigh->ip.len != 4 ||
	    mac_is_zero(&neigh->mac))
		return;
	known = &ebpf->neighbours[ip_to4(&neigh->ip) % ARRAY_SIZE(ebpf->neighbours)];
	if (!mac_eq(known, &neigh->mac))
		ebpf_doubt_all(ebpf);
	*known = neigh->mac;
}

/* Nothing is carried while a pass changes the paths to other nodes. A doubt before the pass would
 * let the programs learn the old path again, and one after it would come too late: a packet could
 * leave in clear although its route already leads into WireGuard. */
void ebpf_before_pass(struct ebpf *ebpf)
{
	if (ebpf && ebpf->serial != ebpf->dp->want.serial)
		doubt_all_before(ebpf, UINT32_MAX);
}

/* An audit may have repaired anything. */
void ebpf_after_pass(struct ebpf *ebpf, bool audited)
{
	if (!ebpf)
		return;
	if (audited || ebpf->dp->sent > 0 || ebpf->serial != ebpf->dp->want.serial)
		ebpf_doubt_all(ebpf);
	ebpf->serial = ebpf->dp->want.serial;
	ebpf_sync(ebpf);
}
