/* SPDX-License-Identifier: Apache-2.0 */
#include "core/route/desired.h"

#include "core/node/node.h"
#include "core/node/underlay.h"
#include "weft/net.h"

/* ---- peers */

/* A member's word counts only for the routes to its own blocks, and only down to the floor. */
uint16_t forward_mtu_to(const struct core *core, const struct uid *uid)
{
	const struct member *member = members_by_uid(&core->members, uid);
	uint16_t learnt = paths_mtu(core, uid), told;

	if (!member || member->mtu == 0)
		return learnt;
	told = (uint16_t)core_lane_mtu(member->mtu, member->vtep_len, lanes_lane_to(core, uid));
	if (told < PATH_MTU_MIN)
		told = PATH_MTU_MIN;
	return learnt != 0 && learnt < told ? learnt : told;
}

/* Only attached nodes get an address: gossip from a stranger must not open the tunnel. */
static void follow_row(const struct core *core, struct ways *ways, const struct peer_row *row)
{
	bool reachable = row->status == PEER_ATTACHED && !uid_eq(&row->uid, &core->settings.uid);
	struct ip dst = members_underlay_ip(&core->members, &row->uid);
	const struct direct_peer *direct = direct_find(&core->direct, &row->uid);
	struct way_lane lane = pair_way(lanes_find(&core->lanes, &row->uid));

	if (lane.sealed)
		direct = NULL;
	ways->dst_len = core->underlay_len;
	ways_set_peer(ways, &row->uid, reachable ? dst : (struct ip){ 0 });
	ways_set_mtu(ways, &row->uid, reachable ? forward_mtu_to(core, &row->uid) : 0);
	ways_set_direct(ways, &row->uid, direct ? direct->card : (struct mac){ 0 },
			direct && direct->on && lane.lane == LANE_TUNNEL);
	ways_set_lane(ways, &row->uid, &lane);
}

void forward_member_changed(struct core *core, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(&core->view, uid);

	if (row)
		follow_row(core, &core->forwarding.ways, row);
}

/* A name went to another uid. The view does not say which uid had it. */
static void remove_rowless(struct core *core)
{
	struct ways *ways = &core->forwarding.ways;

	for (size_t i = 0; ways->n > core->view.n_peers; i++) {
		struct uid uid = ways->peers[i % ways->n].uid;

		if (ledger_peer_by_uid(&core->view, &uid))
			continue;
		ways_remove_peer(ways, &uid);
		core->forwarding.n_rowless++;
	}
}

static void follow_block(const struct ledger *view, struct ways *ways, uint32_t block)
{
	bool owned = block < view->n_blocks && view->blocks[block].state == BLOCK_OWNED;

	if (block < ways->n_blocks)
		ways_set_block(ways, block, owned ? &view->blocks[block].owner : NULL);
}

static void follow_all(const struct core *core, struct ways *ways)
{
	for (struct ledger_walk walk = ledger_walk_after(&core->view, 0);
	     ledger_walk_next(&core->view, &walk);)
		if (walk.peer)
			follow_row(core, ways, walk.peer);
	for (uint32_t block = 0; block < ways->n_blocks; block++)
		follow_block(&core->view, ways, block);
}

/* Peers come first: a block needs the way to its owner. */
static void follow_changes(const struct core *core, struct ways *ways, uint64_t after)
{
	const struct ledger *view = &core->view;
	struct ledger_walk peers = ledger_walk_after(view, after), blocks = peers;

	while (ledger_walk_next(view, &peers))
		if (peers.peer)
			follow_row(core, ways, peers.peer);
	while (ledger_walk_next(view, &blocks))
		if (!blocks.peer)
			follow_block(view, ways, blocks.block);
}

void forward_view_changed(struct core *core)
{
	struct forwarding *forwarding = &core->forwarding;

	if (forwarding->generation == core->view.generation)
		follow_changes(core, &forwarding->ways, forwarding->version);
	else
		follow_all(core, &forwarding->ways);
	remove_rowless(core);
	if (forwarding->version == 0)
		forward_node_changed(core); /* from now on io/ removes what is not wanted */
	forwarding->version = core->view.version;
	forwarding->generation = core->view.generation;
}

void forward_range_changed(struct core *core)
{
	struct ways *ways = &core->forwarding.ways;

	ways_done(ways);
	ways_init(ways, &core->settings.uid, core->settings.range);
	follow_all(core, ways);
	forward_node_changed(core);
}

void forward_family_changed(struct core *core)
{
	follow_all(core, &core->forwarding.ways);
}

bool forward_is_sound(const struct core *core)
{
	struct ways fresh;
	bool sound;

	if (!core->forwarding.begun)
		return true;
	ways_init(&fresh, &core->settings.uid, core->settings.range);
	follow_all(core, &fresh);
	sound = ways_equal(&fresh, &core->forwarding.ways);
	ways_done(&fresh);
	return sound;
}

/* ---- this node */

static bool isolates(const struct core *core, uint32_t ip)
{
	return !core_may_own(core, ip) && !core->settings.keep_lost && !MUTANT(no_isolation);
}

static bool isolates_any(const struct core *core)
{
	bool any = false;

	for (size_t i = 0; i < core->pods.n; i++)
		any |= isolates(core, core->pods.items[i]->ip);
	for (size_t i = 0; i < core->pods.n_left; i++)
		any |= isolates(core, core->pods.left[i].end.ip);
	return any;
}

static void want_ports(struct core *core, const struct pod *pod, struct want_pod *want)
{
	if (pod->extras.n_ports == 0 || (pod->state == POD_UP && !pod->has_end))
		return;
	want->n_ports = pod->extras.n_ports;
	want->ports = arena_memdup(&core->out.arena, pod->extras.ports,
				   want->n_ports * sizeof(*want->ports));
}

static void add_pods(struct core *core, struct forward *forward)
{
	size_t n = core->pods.n + core->pods.n_left;
	struct want_pod *pods = out_alloc(&core->out, (n + 1) * sizeof(*pods));

	for (size_t i = 0; i < core->pods.n; i++) {
		const struct pod *pod = core->pods.items[i];
		struct want_pod *want = &pods[forward->n_pods];

		if (!pod_is_wanted(pod))
			continue;
		memcpy(want->host_if, pod->host_if, sizeof(want->host_if));
		want->ip = pod->ip;
		want->mtu = pod->mtu;
		want->isolated = isolates(core, pod->ip);
		want->ipv6 = pod_is_under(pod, core->ipv6.prefix);
		want->pod_mac = pod_mac(pod);
		pod_alias(pod, want->alias);
		want->ingress = pod->extras.ingress;
		want->egress = pod->extras.egress;
		want_ports(core, pod, want);
		forward->n_pods++;
	}
	/* Interfaces that we left alone keep their address, unless a pod of ours has it. */
	for (size_t i = 0; i < core->pods.n_left; i++) {
		const struct host_end *end = &core->pods.left[i].end;
		struct want_pod *want = &pods[forward->n_pods];

		if (core->pods.left[i].job || end->ip == 0 || pods_by_ip(&core->pods, end->ip))
			continue;
		*want = (struct want_pod){ .ip = end->ip, .pod_mac = pod_mac_of(end->ip) };
		want->isolated = isolates(core, end->ip);
		memcpy(want->host_if, end->host_if, sizeof(want->host_if));
		forward->n_pods++;
	}
	forward->pods = pods;
	core->forwarding.isolates = isolates_any(core);
}

static void want_tunnel(const struct core *core, struct forward *forward)
{
	const struct underlay *underlay = &core->underlay;

	forward->have_tunnel = underlay->have;
	forward->tunnel = (struct want_tunnel){
		.name = WEFT_TUNNEL_NAME,
		.vni = core->settings.vni,
		.port = core->settings.vxlan_port,
		.mac = core->settings.vtep_mac,
		.mtu = core_pod_mtu(underlay),
		.local_ip = underlay->ip,
		.dev_ifindex = underlay->ifindex,
	};
}

static void want_wireguard(struct core *core, struct forward *forward)
{
	const struct underlay *underlay = &core->underlay;

	/* The side behind NAT keeps its mapping alive. */
	core->forwarding.ways.keepalive = underlay->advertised.len > 0 &&
					  !ip_eq(&underlay->advertised, &underlay->ip);
	for (size_t i = 0; i < WG_DEVICES; i++) {
		const struct lane_device *device = &core->lanes.devices[i];
		struct want_wg_device *want = &forward->wg[i];

		want->wanted = device->wanted;
		want->port = core->settings.wg_ports[i];
		want->mtu = lanes_device_mtu(core);
		if (device->wanted)
			memcpy(want->secret_key, device->secret_key, sizeof(want->secret_key));
	}
}

static void want_unreachable(const struct core *core, struct forward *forward)
{
	if (!core->settings.allow_overlap)
		forward->unreachable[forward->n_unreachable++] = core->settings.range;
	for (size_t i = 0; i < core->blocks.n; i++)
		forward->unreachable[forward->n_unreachable++] =
			(struct prefix){ core->blocks.own[i]->base, BLOCK_LEN };
}

/* The tunnel may still have an address of a block that another node can get (protocol.md 3.4). */
static bool is_node_ip_lost(const struct core *core)
{
	const struct record_node *node = &core->durable.node;
	enum session_state state = core->session.state;
	const struct peer_row *row;

	if (core->blocks.n > 0)
		return false;
	if (core->session.displaced || state == SESSION_ATTACHED || state == SESSION_LEFT)
		return true;
	if (node->n_blocks > 0)
		return core_lost_block(core, node->blocks[0]);
	/* Without node.log we do not know the block. It stays while the row is this kernel's. */
	row = ledger_peer(&core->view, core->settings.name);
	return state == SESSION_DENIED &&
	       !(row && row->status == PEER_ATTACHED && boot_eq(&row->boot, &core->settings.boot));
}

void forward_node_changed(struct core *core)
{
	core->forwarding.node_changed = true;
}

void forward_blocks_changed(struct core *core)
{
	core->forwarding.blocks_changed = true;
}

uint64_t forward_next_serial(struct core *core)
{
	core->forwarding.serial_awaited = true;
	return core->forwarding.serial + 1;
}

/* A further block is one more unreachable route, and mostly nothing else. */
static bool have_blocks_changed_more(const struct core *core)
{
	const struct forwarding *forwarding = &core->forwarding;

	return forwarding->blocks_changed &&
	       (forwarding->node_ip != blocks_node_ip(&core->blocks) || forwarding->isolates ||
		isolates_any(core));
}

/* The action says neither that the pod is isolated, nor that an interface loses its address. */
void forward_pod_wired(struct core *core, uint32_t ip)
{
	bool special = isolates(core, ip);

	for (size_t i = 0; i < core->pods.n_left; i++)
		special |= core->pods.left[i].end.ip == ip;
	if (special)
		forward_node_changed(core);
}

void forward_emit(struct core *core)
{
	struct forwarding *forwarding = &core->forwarding;
	bool lost = is_node_ip_lost(core);
	struct forward *forward;

	if (lost != forwarding->node_ip_lost || have_blocks_changed_more(core))
		forward_node_changed(core);
	forwarding->node_ip_lost = lost;
	if (!forwarding->node_changed && !forwarding->blocks_changed && !forwarding->ways.changed &&
	    !forwarding->serial_awaited)
		return;
	forward = out_alloc(&core->out, sizeof(*forward));
	forward->peers_only = !forwarding->node_changed;
	forward->peers_known = core->view.version > 0;
	forward->node_ip = forwarding->node_ip = blocks_node_ip(&core->blocks);
	forward->node_ip_lost = lost;
	forward->range = core->settings.range;
	forward->prefix6 = core->ipv6.prefix;
	forward->config = &core->settings;
	forward->accepts_direct = core->direct.accepts;
	forward->sends_direct = core->settings.direct;
	forward->port = core->settings.port;
	forward->serial = ++forwarding->serial;
	want_tunnel(core, forward);
	want_wireguard(core, forward);
	want_unreachable(core, forward);
	ways_lend(&forwarding->ways, forward);
	if (!forward->peers_only)
		add_pods(core, forward);
	forwarding->node_changed = forwarding->blocks_changed = forwarding->serial_awaited = false;
	forwarding->begun = true;
	out_add(&core->out, ACTION_FORWARD)->forward = forward;
}
