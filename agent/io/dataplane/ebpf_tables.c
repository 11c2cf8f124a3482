/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fills the tables that tell the eBPF fast path programs how to reach local pods and other nodes'
 * blocks. The programs remember which flows the firewall has accepted, so this file also
 * invalidates ("doubts") those verdicts when the rules change.
 */
#include "io/dataplane/private.h"

_Static_assert((int)EBPF_BLOCKS == BLOCKS_MAX && (int)EBPF_BLOCK_SIZE == BLOCK_SIZE, "one layout");

enum { ROUTES_PER_S = 32 };

/* ---- invalidating cached firewall verdicts */

void ebpf_doubt_address(struct ebpf *ebpf, uint32_t ip)
{
	if (ebpf)
		ebpf->tables->doubts[ip % EBPF_DOUBTS] = ++ebpf->tables->generation;
}

void ebpf_doubt_all(struct ebpf *ebpf)
{
	uint32_t generation = ebpf ? ++ebpf->tables->generation : 0;

	for (size_t i = 0; ebpf && i < EBPF_DOUBTS; i++)
		ebpf->tables->doubts[i] = generation;
}

static void follow_rules(struct ebpf *ebpf)
{
	struct ruleset_doubts doubts = ruleset_pop_doubts(ebpf->dp->ruleset);

	if (doubts.all)
		ebpf_doubt_all(ebpf);
	for (size_t i = 0; i < doubts.n; i++)
		ebpf_doubt_address(ebpf, doubts.ips[i]);
}

/* ---- copying the desired state into the eBPF tables */

void ebpf_clear(struct ebpf *ebpf)
{
	struct ebpf_tables *tables = ebpf->tables;

	memset(tables->pages, 0, sizeof(tables->pages));
	memset(tables->pods, 0, sizeof(tables->pods));
	memset(tables->blocks, 0, sizeof(tables->blocks));
	ebpf->last_page = 0;
	ebpf->serial = 0;
	ebpf_doubt_all(ebpf);
	ebpf_leases_settle_young(ebpf);
}

static uint32_t index_if_attached(const struct ebpf_link *link, uint32_t ifindex)
{
	return link->attached && link->ifindex == ifindex ? ifindex : 0;
}

static struct ebpf_node wanted_node(const struct ebpf *ebpf)
{
	const struct dataplane *dp = ebpf->dp;
	const struct forward *want = &dp->want;
	struct ebpf_node node = { 0 };

	if (!want->have_tunnel)
		return node;
	node.range = want->range.ip;
	node.range_size = UINT32_C(1) << (32 - want->range.len);
	node.tunnel = index_if_attached(&ebpf->tunnel, dp->tunnel);
	node.wireguard = index_if_attached(&ebpf->wireguard, dp->wg.device.ifindex);
	memcpy(node.prefix6, &want->prefix6, sizeof(node.prefix6));
	memcpy(node.mac, &want->tunnel.mac, sizeof(node.mac));
	if (want->tunnel.local_ip.len != 4)
		return node;
	node.underlay = index_if_attached(&ebpf->underlay, want->tunnel.dev_ifindex);
	node.local_ip = htobe32(ip_to4(&want->tunnel.local_ip));
	node.vni = htobe32(want->tunnel.vni << 8);
	node.port = htobe16(want->tunnel.port);
	node.has_native = node.underlay &&
			  index_if_attached(&ebpf->native, dataplane_native_nic(dp));
	node.may_wrap = node.underlay && node.tunnel && !ebpf->is_tunnel_shared;
	return node;
}

/* Returns the table entry that tells the programs how to reach the block at `ip`. For a relayed
 * peer, `node` stays 0, which leaves encapsulation to the VXLAN device. The programs would send
 * straight to the peer, whereas the device's forwarding database points to the relay. */
static struct ebpf_block wanted_block(const struct ebpf *ebpf, uint32_t ip)
{
	const struct want_nexthops *nexthops = &ebpf->dp->want.nexthops;
	const struct ebpf_node *node = &ebpf->tables->node;
	struct ebpf_block block = { 0 };
	struct want_nexthop hop;

	if (!nexthops->run_of(nexthops->nexthops, ip, &hop) || hop.dst.len == 0)
		return block;
	block.exit.mtu = (uint16_t)dataplane_path_mtu(ebpf->dp, &hop);
	if (hop.transport == TRANSPORT_WG)
		block.exit.device = node->wireguard;
	if (hop.transport != TRANSPORT_TUNNEL || hop.sealed)
		return block;
	block.exit.device = node->tunnel;
	memcpy(block.exit.mac, &hop.mac, sizeof(block.exit.mac));
	memcpy(block.nic, &hop.nic, sizeof(block.nic));
	block.has_nic = node->has_native && !mac_is_zero(&hop.nic);
	block.native = block.has_nic && hop.native ? htobe32(hop.hop) : 0;
	if (node->may_wrap && hop.dst.len == 4 && hop.via.relay.len == 0)
		block.node = htobe32(ip_to4(&hop.dst));
	return block;
}

static void sync_blocks(struct ebpf *ebpf)
{
	const struct ebpf_node *node = &ebpf->tables->node;

	for (uint32_t i = 0; i < node->range_size / BLOCK_SIZE; i++) {
		struct ebpf_block *have = &ebpf->tables->blocks[i];
		struct ebpf_block want = wanted_block(ebpf, node->range + i * BLOCK_SIZE);

		want.is_on_link = have->is_on_link && have->node == want.node;
		if (memcmp(have, &want, sizeof(want)) != 0)
			*have = want;
	}
}

/* Returns true if the pod may use the fast path. That excludes pods with bandwidth limits, and pods
 * that Weft has isolated by removing their route. */
bool ebpf_wants_pod(const struct ebpf *ebpf, const struct dataplane_pod *pod)
{
	const struct want_pod *want = &pod->want;

	return !want->isolated && !want->ingress.bits_per_s && !want->egress.bits_per_s &&
	       prefix_has(ebpf->dp->want.range, want->ip);
}

static bool carries_pod(const struct ebpf *ebpf, const struct dataplane_pod *pod)
{
	return pod && index_if_attached(&pod->filters, pod->ifindex) && ebpf_wants_pod(ebpf, pod) &&
	       pod->want.ip != ebpf->traced[0] && pod->want.ip != ebpf->traced[1];
}

static void close_pods(struct ebpf *ebpf)
{
	for (uint32_t i = 0; i < (ebpf->last_page + 1u) * BLOCK_SIZE; i++) {
		struct ebpf_exit *have = &ebpf->tables->pods[i / BLOCK_SIZE][i % BLOCK_SIZE];

		if (!have->device || carries_pod(ebpf, pod_table_on(&ebpf->dp->pods, have->device)))
			continue;
		have->device = 0;
		ebpf_doubt_address(ebpf, ebpf->page_ips[i / BLOCK_SIZE] + i % BLOCK_SIZE);
	}
}

static void open_pod(struct ebpf *ebpf, const struct dataplane_pod *pod)
{
	uint8_t *page = &ebpf->tables->pages[ebpf_block_number(ebpf->tables, pod->want.ip)];
	struct ebpf_exit *have;

	if (*page == 0) {
		*page = ++ebpf->last_page;
		ebpf->page_ips[ebpf->last_page] = pod->want.ip & prefix_mask(BLOCK_LEN);
	}
	have = ebpf_pod_of(ebpf->tables, pod->want.ip);
	memcpy(have->mac, &pod->mac, sizeof(have->mac));
	have->mtu = (uint16_t)pod->want.mtu;
	__atomic_store_n(&have->device, pod->ifindex, __ATOMIC_RELEASE);
}

/* Brings the tables up to date. The pod table is divided into pages, each holding the pods of one
 * local block. A node rarely releases a block, so we do not free individual pages, but clear the
 * whole table when they run out. */
void ebpf_sync(struct ebpf *ebpf)
{
	const struct dataplane *dp = ebpf ? ebpf->dp : NULL;
	struct ebpf_node node;

	if (!ebpf)
		return;
	ebpf_follow_transports(ebpf);
	node = wanted_node(ebpf);
	if (memcmp(&node, &ebpf->tables->node, sizeof(node)) || ebpf->last_page == EBPF_PAGES - 1) {
		ebpf_clear(ebpf);
		ebpf->tables->node = node;
	}
	follow_rules(ebpf);
	if (!node.tunnel)
		return;
	close_pods(ebpf);
	if (ebpf->serial != dp->want.serial)
		sync_blocks(ebpf);
	ebpf->serial = dp->want.serial;
	for (size_t i = 0; i < dp->pods.n && ebpf->last_page < EBPF_PAGES - 1; i++)
		if (carries_pod(ebpf, dp->pods.by[POD_TABLE_BY_IP].items[i]))
			open_pod(ebpf, dp->pods.by[POD_TABLE_BY_IP].items[i]);
}

void ebpf_find_neighbours(struct ebpf *ebpf)
{
	for (size_t i = 0, asked = 0; i < EBPF_BLOCKS && asked < ROUTES_PER_S; i++) {
		struct ebpf_block *block = &ebpf->tables->blocks[ebpf->cursor++ % EBPF_BLOCKS];
		struct rtnl_route route = { 0 };

		if (!block->node)
			continue;
		asked++;
		(void)rtnl_find_route(&ebpf->dp->route, ip_from4(be32toh(block->node)), &route,
				      NULL);
		block->is_on_link = route.oif == ebpf->underlay.ifindex && !route.via.len &&
				    !route.more;
	}
}

/* ---- queries and counters */

bool ebpf_wraps_for(const struct ebpf *ebpf, uint32_t ip)
{
	return ebpf->tables->blocks[ebpf_block_number(ebpf->tables, ip)].node != 0;
}

uint64_t ebpf_count(const struct ebpf *ebpf, enum ebpf_counter counter)
{
	uint64_t sum = 0;

	for (size_t cpu = 0; ebpf && cpu < EBPF_CPUS; cpu++)
		sum += ebpf->tables->counts[cpu][counter];
	return sum;
}
