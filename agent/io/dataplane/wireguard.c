/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the WireGuard device and its peers in sync with the desired state.
 *
 * An entry is a WireGuard peer or one of its allowed prefixes, and a candidate is an entry that may
 * need updating.
 *
 * After a restart, the agent may know a peer's blocks before it has received the peer's underlay
 * address. Until the address arrives, the peer's existing kernel entries are retained, so that
 * traffic keeps flowing.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/if_link.h>
#include <stdlib.h>

#include "base/vec.h"
#include "weft/net.h"

/* ---- synchronising the device's peers */

/*
 * Keeps the WireGuard device's peers and their allowed prefixes in sync with the nexthops.
 *
 * Candidates come from changed nexthops and, in an audit, from the kernel's dump and from every
 * nexthop. The same entry may be listed several times. Its earliest candidate records what the
 * kernel has, and the nexthops determine what it should have.
 *
 * The differences are queued, and each pass sends only one message, because adding 10,000 peers
 * takes a second and new pods should not have to wait. A route may therefore exist before its peer
 * does, in which case the device drops the packets.
 */

/* Keepalives hold a NAT mapping open, so the interval is below the UDP timeout of common NATs. */
enum { KEEPALIVE_S = 25 };

/* Before Linux 6.16, removing one allowed prefix means replacing all of the peer's prefixes, which
 * loses packets. Instead we move the prefix to this dummy peer, and then remove the dummy peer. */
static const struct wg_pk dummy_peer = { "weft: prefixes on their way out" };

struct dataplane_wg_candidate {
	struct wg_entry entry;
	uint32_t hop; /* the nexthop's gateway address, or 0 for an entry from the dump */
	uint32_t order;
	bool had;
};

static void add_candidate(struct dataplane_wg_device *device,
			  struct dataplane_wg_candidate candidate)
{
	candidate.order = (uint32_t)device->n_candidates;
	*VEC_PUSH(device->candidates, device->n_candidates, device->cap_candidates) = candidate;
}

static void forget_candidates(void *arg)
{
	struct dataplane_wg_device *device = arg;

	free(device->candidates);
	device->candidates = NULL;
	device->n_candidates = device->cap_candidates = 0;
}

static void forget_queue(struct dataplane_wg_device *device)
{
	free(device->queue);
	device->queue = NULL;
	device->n_queued = device->cap_queued = device->n_sent = 0;
}

void dataplane_wg_forget_peers(struct dataplane_wg_device *device)
{
	forget_candidates(device);
	forget_queue(device);
	device->refused_peers = false;
}

/* ---- the desired entries for a nexthop */

static bool is_peer(const struct want_nexthop *nexthop)
{
	return nexthop->dst.len && nexthop->wg.port;
}

static struct wg_entry peer_of(const struct want_nexthop *nexthop)
{
	const struct endpoint *at = &nexthop->via.wg;

	return (struct wg_entry){ .pk = nexthop->wg.pk,
				  .dst = at->ip_len ? endpoint_ip(at) : nexthop->dst,
				  .port = at->ip_len ? at->port : nexthop->wg.port,
				  .keepalive_s = nexthop->keepalive ? KEEPALIVE_S : 0 };
}

static struct ip_prefix prefix_of(const struct dataplane *dp, struct prefix run, bool six)
{
	return six ? ip6_of_blocks(dp->want.prefix6, dp->want.range, run) : ip_prefix_from4(run);
}

/* Finds the nexthop of the node that is the gateway to a LAN (`weftctl route add`). Returns false
 * unless the gateway is another node. */
static bool find_gateway(const struct dataplane *dp, const struct want_gateway *gateway,
			 struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &dp->want.nexthops;

	return gateway->state == GATEWAY_ELSEWHERE &&
	       nexthops->run_of(nexthops->nexthops, gateway->ip, ret);
}

static void add_routes_of(struct dataplane *dp, struct dataplane_wg_candidate peer)
{
	struct want_nexthop gateway;

	for (size_t i = 0; i < dp->access->n_gateways; i++) {
		const struct want_gateway *route = &dp->access->gateways[i];

		peer.entry.allowed = route->prefix;
		if (find_gateway(dp, route, &gateway) && gateway.hop == peer.hop)
			add_candidate(&dp->wg.device, peer);
	}
}

static void add_candidates_of(struct dataplane *dp, const struct want_nexthop *nexthop, bool had)
{
	struct dataplane_wg_device *device = &dp->wg.device;
	struct dataplane_wg_candidate candidate = { .entry = peer_of(nexthop),
						    .hop = nexthop->hop,
						    .had = had };

	if (!is_peer(nexthop))
		return;
	if (nexthop->run.len)
		candidate.entry.allowed = prefix_of(dp, nexthop->run, false);
	else
		add_routes_of(dp, candidate);
	add_candidate(device, candidate);
	if (!nexthop->run.len || !dataplane_wants_ipv6(dp))
		return;
	candidate.entry.allowed = prefix_of(dp, nexthop->run, true);
	add_candidate(device, candidate);
}

void dataplane_wg_note_nexthops(struct dataplane *dp, size_t n,
				const struct nexthop_change *changes)
{
	for (size_t i = 0; i < n && dp->wg.device.up; i++)
		add_candidates_of(dp, &changes[i].nexthop, changes[i].before);
}

/* ---- comparing the kernel's entries with the desired ones */

struct comparison {
	struct dataplane_pass *pass;
	/* Everything was in sync before this audit, so any difference is reported as a change by
	 * another program. */
	bool reports_drift;
	/* Start a handshake with each peer that we add. The other node may still be sending with a
	 * session that our device has lost, and we cannot decrypt its packets until there is a new
	 * one. */
	bool handshakes;
	uint32_t drifted;
	size_t n_removals, cap_removals;
	struct wg_entry *removals;
	bool uses_dummy_peer;
};

static int compare_prefixes(const struct ip_prefix *a, const struct ip_prefix *b)
{
	return a->len != b->len         ? a->len - b->len
	       : a->ip.len != b->ip.len ? a->ip.len - b->ip.len
					: ip_cmp(&a->ip, &b->ip);
}

static bool has_key(const struct wg_entry *entry, const struct wg_pk *pk)
{
	return memcmp(&entry->pk, pk, sizeof(*pk)) == 0;
}

/* Sorts by public key, with each peer before its allowed prefixes. */
static int compare_candidates(const void *a, const void *b)
{
	const struct dataplane_wg_candidate *x = a, *y = b;
	int result = memcmp(&x->entry.pk, &y->entry.pk, sizeof(x->entry.pk));

	if (result == 0)
		result = compare_prefixes(&x->entry.allowed, &y->entry.allowed);
	return result ? result : (int)x->order - (int)y->order;
}

static void queue_entry(struct comparison *c, struct wg_entry entry)
{
	struct dataplane_wg_device *device = &c->pass->dp->wg.device;

	*VEC_PUSH(device->queue, device->n_queued, device->cap_queued) = entry;
}

static void add_removal(struct comparison *c, struct wg_entry entry)
{
	*VEC_PUSH(c->removals, c->n_removals, c->cap_removals) = entry;
}

enum claim { UNCLAIMED, CLAIMED, CLAIMED_BY_OTHER, RETAINED };

static enum claim claim_of_route(const struct dataplane *dp, const struct want_gateway *gateway,
				 const struct wg_entry *entry)
{
	struct want_nexthop nexthop;

	if (gateway->state == GATEWAY_UNDECIDED)
		/* The agent has just started and does not know this LAN's gateway yet. This result
		 * leaves the prefix with whichever peer has it in the kernel. */
		return CLAIMED_BY_OTHER;
	if (!find_gateway(dp, gateway, &nexthop) || !is_peer(&nexthop))
		return UNCLAIMED;
	return has_key(entry, &nexthop.wg.pk) ? CLAIMED : CLAIMED_BY_OTHER;
}

/* Finds out which peer an allowed prefix should belong to. If we have not learnt that peer's
 * address yet, the prefix is kept for as long as the peer's routes are. */
static enum claim claim_on(const struct comparison *c, const struct wg_entry *entry)
{
	const struct dataplane *dp = c->pass->dp;
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	struct prefix blocks = dataplane_dst4(dp, &(struct rtnl_route){ .dst = entry->allowed });
	struct ip_prefix wanted;
	struct want_nexthop nexthop;

	for (size_t i = 0; i < dp->access->n_gateways; i++)
		if (ip_prefix_eq(dp->access->gateways[i].prefix, entry->allowed))
			return claim_of_route(dp, &dp->access->gateways[i], entry);
	if (blocks.len == 32 && !prefix_has(dp->want.range, blocks.ip) &&
	    dp->access->nodes.is_partial)
		return CLAIMED_BY_OTHER; /* it may be the address of a Node that we will hear of */
	if (!blocks.len || !nexthops->run_of(nexthops->nexthops, blocks.ip, &nexthop))
		return UNCLAIMED;
	if (!nexthop.dst.len)
		return blocks.len >= nexthop.run.len &&
				       bitmap_test(&dp->retained, nexthop.hop & UINT16_MAX)
			       ? RETAINED
			       : UNCLAIMED;
	wanted = prefix_of(dp, nexthop.run, entry->allowed.ip.len == 16);
	if (!is_peer(&nexthop) || compare_prefixes(&wanted, &entry->allowed) != 0)
		return UNCLAIMED;
	return has_key(entry, &nexthop.wg.pk) ? CLAIMED : CLAIMED_BY_OTHER;
}

/* Finds the nexthop whose peer has the public key of these candidates. */
static bool find_owner(const struct comparison *c, size_t n,
		       const struct dataplane_wg_candidate *of_key, struct want_nexthop *ret)
{
	const struct want_nexthops *nexthops = &c->pass->dp->want.nexthops;

	for (size_t i = 0; i < n; i++)
		if (nexthops->by_hop(nexthops->nexthops, of_key[i].hop, ret) && is_peer(ret) &&
		    has_key(&of_key->entry, &ret->wg.pk))
			return true;
	return false;
}

/* Queues an update of the peer if it needs one. Returns true if anything but the endpoint differs.
 * A changed endpoint is normal: WireGuard follows a peer to whatever address and port it sends
 * from, which peers behind NAT depend on. */
static bool compare_peer(struct comparison *c, const struct dataplane_wg_candidate *first,
			 const struct want_nexthop *nexthop)
{
	const struct wg_entry *have = &first->entry;
	struct wg_entry want = peer_of(nexthop);
	bool differs = !first->had || have->preshared || have->keepalive_s != want.keepalive_s;
	bool moved = !ip_eq(&have->dst, &want.dst) || have->port != want.port;
	bool has_relay = prefix_has(c->pass->dp->want.range, ip_to4(&want.dst)) ||
			 prefix_has(c->pass->dp->want.range, ip_to4(&have->dst));
	bool roams = (first->hop == 0 && nexthop->via.roams) ||
		     (c->reports_drift && nexthop->keepalive);

	want.handshake = !first->had && c->handshakes && nexthop->transport == TRANSPORT_WG;
	if (differs || (moved && (has_relay || !roams)))
		queue_entry(c, want);
	return differs;
}

/* Compares the candidates that share one public key with the desired state, and queues the changes.
 * Returns true if the kernel's state differs. */
static bool compare_key(struct comparison *c, size_t n, const struct dataplane_wg_candidate *of_key)
{
	bool may_remove = c->pass->dp->want.peers_known, differs = false, retained = false;
	struct want_nexthop nexthop;
	bool wanted = find_owner(c, n, of_key, &nexthop);

	for (size_t i = 0; !wanted && i < n; i++)
		if (of_key[i].hop == 0 && claim_on(c, &of_key[i].entry) == RETAINED)
			retained = true;
	if (!wanted && !retained) {
		if (may_remove && of_key->had)
			add_removal(c, (struct wg_entry){ .pk = of_key->entry.pk, .remove = true });
		return may_remove;
	}
	if (wanted && !of_key->entry.allowed.ip.len)
		differs = compare_peer(c, of_key, &nexthop);
	for (size_t i = 1; i < n; i++) {
		const struct wg_entry *entry = &of_key[i].entry;
		enum claim claim;
		bool is_stale;

		if (compare_prefixes(&entry->allowed, &of_key[i - 1].entry.allowed) == 0)
			continue;
		claim = claim_on(c, entry);
		is_stale = claim == UNCLAIMED || (claim == RETAINED && wanted);
		if (!of_key[i].had && claim == CLAIMED) {
			queue_entry(c, *entry);
			differs = true;
		} else if (of_key[i].had && may_remove && is_stale) {
			add_removal(c, (struct wg_entry){ dummy_peer, entry->allowed });
			differs = c->uses_dummy_peer = true;
		}
	}
	return differs;
}

/* Compares all candidates with the desired state, and queues the changes. Removals go last. If a
 * prefix moves between peers, removing the old peer first would leave it without one for a while,
 * and its packets would be dropped. */
static void diff_candidates(struct comparison *c)
{
	struct dataplane_wg_device *device = &c->pass->dp->wg.device;
	const struct dataplane_wg_candidate *all = device->candidates;

	if (device->n_candidates == 0)
		return;
	qsort(device->candidates, device->n_candidates, sizeof(*all), compare_candidates);
	for (size_t from = 0, to = 0; from < device->n_candidates; from = to) {
		while (to < device->n_candidates && has_key(&all[to].entry, &all[from].entry.pk))
			to++;
		c->drifted += compare_key(c, to - from, &all[from]);
	}
	if (c->uses_dummy_peer)
		add_removal(c, (struct wg_entry){ .pk = dummy_peer, .remove = true });
	for (size_t i = 0; i < c->n_removals; i++)
		queue_entry(c, c->removals[i]);
	free(c->removals);
	forget_candidates(device);
}

/* ---- reading and updating the peers during a pass */

static void add_dumped_entry(void *device, const struct wg_entry *entry)
{
	add_candidate(device, (struct dataplane_wg_candidate){ .entry = *entry, .had = true });
}

static int read_device(struct dataplane *dp, struct wg_device *ret, struct err *err)
{
	struct dataplane_wg_device *device = &dp->wg.device;

	device->was_settled = device->up && dp->is_known && dp->failed == 0 &&
			      !dp->retained_changed && device->n_candidates == 0 &&
			      device->n_queued == 0;
	dataplane_wg_forget_peers(device);
	return wg_read(&dp->wg.socket, device->ifindex, ret, add_dumped_entry, forget_candidates,
		       device, err);
}

void dataplane_wg_audit_peers(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	const struct want_nexthops *nexthops = &dp->want.nexthops;
	const struct dataplane_wg_device *device = &dp->wg.device;
	struct comparison c = { .pass = pass,
				.reports_drift = device->was_settled && !device->is_new,
				.handshakes = device->was_settled || device->is_new };
	struct want_nexthop nexthop;

	if (!device->up)
		return;
	for (size_t cursor = 0; nexthops->next(nexthops->nexthops, &cursor, &nexthop);)
		add_candidates_of(dp, &nexthop, false);
	diff_candidates(&c);
	if (!c.reports_drift || c.drifted == 0)
		return;
	pass->repaired[DRIFT_TUNNEL] += c.drifted;
	log_line(dp->log, LOG_WARN,
		 "%u peer%s of " WEFT_WG_NAME " changed by another program -> restored", c.drifted,
		 c.drifted == 1 ? "" : "s");
}

/* Queues the removal of all peers of an unwanted device, because a device without peers is much
 * faster to delete. Returns false if there are no peers left, in which case the device can be
 * deleted. */
static bool drain_device(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wg_device *device = &dp->wg.device;
	struct err err = { 0 };

	if (wg_connect(&dp->wg.socket, &err) == 0)
		(void)read_device(dp, &(struct wg_device){ 0 }, &err);
	for (size_t i = 0; i < device->n_candidates; i++) {
		const struct wg_entry *entry = &device->candidates[i].entry;

		if (!entry->allowed.ip.len)
			queue_entry(&(struct comparison){ pass },
				    (struct wg_entry){ .pk = entry->pk, .remove = true });
	}
	forget_candidates(device);
	return device->n_queued > 0;
}

void dataplane_wg_send_peers(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wg_device *device = &dp->wg.device;
	struct err err = { 0 };
	size_t n;

	diff_candidates(&(struct comparison){ pass });
	if (device->n_queued == 0)
		return;
	dp->sent++;
	if (wg_write_peers(&dp->wg.socket, device->ifindex, device->n_queued - device->n_sent,
			   device->queue + device->n_sent, &n, &err) < 0) {
		device->refused_peers = true;
		err_wrap(&err, "%s", WEFT_WG_NAME);
		dataplane_fail(pass, &err);
	}
	device->n_sent += n;
	if (device->n_sent < device->n_queued && err.code == 0)
		return;
	forget_queue(device);
	if (!device->up)
		/* The unwanted device now has no peers, so the next audit can delete it. */
		pass->again = true;
}

bool dataplane_wg_is_behind(const struct dataplane *dp)
{
	return dp->wg.device.n_queued > 0;
}

/* ---- managing the WireGuard device itself */

/*
 * Creates, repairs and removes the WireGuard device during audits. Failing to create the device
 * does not fail the pass. Instead we report the cause and a hint, and the core decides what that
 * means for each peer. A node without encryption never opens the socket or loads the kernel module.
 */

static const struct rtnl_link *find_device(const struct dataplane_have *have)
{
	const struct rtnl_link *link = dataplane_link_named(have, WEFT_WG_NAME);

	return link && rtnl_transport_of(link) != TRANSPORT_TUNNEL ? link : NULL;
}

void dataplane_wg_find(struct dataplane_pass *pass)
{
	struct dataplane_wg_device *device = &pass->dp->wg.device;
	const struct rtnl_link *link = find_device(&pass->have);
	bool has_ipv6 = link && link->ipv6_is_on;

	/* The kernel removes routes when their device goes down, is deleted or loses IPv6. This
	 * pass will then find the routes missing, and must not report each of them as deleted by
	 * another program. */
	if (device->up && (!link || !(link->flags & IFF_UP) || has_ipv6 != device->has_ipv6))
		pass->reports_drift = false;
	if (device->ifindex != 0 && !link)
		device->lost = device->ifindex;
	device->ifindex = link ? link->ifindex : 0;
	device->has_ipv6 = has_ipv6;
}

static bool is_same_want(const struct want_wg_device *a, const struct want_wg_device *b)
{
	if (!a->wanted || !b->wanted)
		return a->wanted == b->wanted;
	return a->port == b->port && a->mtu == b->mtu &&
	       memcmp(a->secret_key, b->secret_key, sizeof(a->secret_key)) == 0;
}

void dataplane_wg_note_want(struct dataplane *dp, const struct forward *forward)
{
	if (!is_same_want(&dp->want.wg, &forward->wg)) {
		dp->wg.device.want_changed = true;
		dp->is_known = false;
		dataplane_schedule(dp, DATAPLANE_DUE_NODE);
	}
	/* The core waits for dataplane_wg_confirm() before it considers a change of encryption or
	 * path complete. That takes a pass, so run one even if the device is unchanged. */
	if (dp->wg.in_use)
		dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
}

void dataplane_wg_note_move(struct dataplane *dp, struct prefix run)
{
	struct conntrack_moves *moves = &dp->wg.moves;

	*VEC_PUSH(moves->runs, moves->n, moves->cap) = run;
}

void dataplane_wg_note_route(struct dataplane *dp, const struct rtnl_route *route)
{
	if (route->oif != 0 && route->dst.ip.len == 4 &&
	    route->oif == dataplane_transport_index(dp, TRANSPORT_WG))
		dataplane_wg_note_move(dp,
				       (struct prefix){ ip_to4(&route->dst.ip), route->dst.len });
}

bool dataplane_has_moves(const struct dataplane *dp)
{
	return dp->wg.moves.n > 0;
}

static int compare_runs(const void *left, const void *right)
{
	const struct prefix *a = left, *b = right;

	return a->ip != b->ip ? (a->ip > b->ip) - (a->ip < b->ip) : a->len - b->len;
}

void dataplane_pop_moves(struct dataplane *dp, struct conntrack_moves *ret)
{
	size_t kept = 0;

	*ret = dp->wg.moves;
	dp->wg.moves = (struct conntrack_moves){ 0 };
	if (ret->n == 0)
		return;
	ret->range = dp->want.range;
	ret->prefix6 = dp->want.prefix6;
	qsort(ret->runs, ret->n, sizeof(*ret->runs), compare_runs);
	/* Drop every prefix that lies within another, because the conntrack code does a binary
	 * search that needs them disjoint. They can overlap if they come from different passes. */
	for (size_t i = 1; i < ret->n; i++)
		if (!prefix_has(ret->runs[kept], ret->runs[i].ip))
			ret->runs[++kept] = ret->runs[i];
	ret->n = kept + 1;
}

/* The desired MTU is derived from the underlay interface, and is unknown while the node has no
 * underlay address. The device then keeps its current MTU, as the VXLAN tunnel does. */
static uint32_t wanted_mtu(const struct dataplane *dp, const struct rtnl_link *link)
{
	return dp->want.have_tunnel ? dp->want.wg.mtu : link->mtu;
}

bool dataplane_wg_is_drift(const struct dataplane *dp, const struct rtnl_link *link, bool gone)
{
	const struct dataplane_wg_device *device = &dp->wg.device;
	bool has_name = strcmp(link->name, WEFT_WG_NAME) == 0;
	bool has_index = link->ifindex == device->ifindex;
	bool is_up = link->flags & IFF_UP;

	if (!dp->want.wg.wanted || (!has_name && !has_index))
		return false;
	if (gone || !has_name || !has_index)
		return true;
	return link->master != 0 || link->mtu != wanted_mtu(dp, link) || is_up != device->up;
}

/* ---- repairing the device, one request at a time because each depends on the last */

struct repair {
	struct dataplane_pass *pass;
	const struct want_wg_device *want;
	struct dataplane_wg_device *device;
	struct netlink_batch batch;
	const char *changed; /* the name of the first property that differed, or NULL */
	struct err err;
};

static struct nlmsghdr *put_link(struct repair *r, uint16_t type, uint32_t ifindex, uint32_t up)
{
	return rtnl_put_link(&r->batch, type, ifindex, WEFT_WG_NAME, up, up, WEFT_WG_NAME);
}

static int send_change(struct repair *r, const char *what)
{
	r->pass->dp->sent++;
	r->changed = r->changed ? r->changed : what;
	return r->batch.n > 0 ? netlink_batch_run(&r->batch, &r->err) : 0;
}

/* Creates the WireGuard link, and leaves it down until it is configured. If it came up now, it
 * would listen on a random port and get an automatic IPv6 address. */
static int create_link(struct repair *r, struct rtnl_link *ret)
{
	const struct rtnl_link *renamed = rtnl_link_at(&r->pass->have.links, r->device->lost);
	struct nlmsghdr *message;
	struct nlattr *info;

	/* If another program has renamed our previous device, that device still holds our key and
	 * UDP port. Delete it, or the new one could not listen on the port. */
	if (renamed && strcmp(renamed->kind, "wireguard") == 0)
		put_link(r, RTM_DELLINK, renamed->ifindex, 0);
	message = put_link(r, RTM_NEWLINK, 0, 0);
	netlink_batch_explain(&r->batch, EEXIST, "a link of another kind has this name");
	info = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, "wireguard");
	mnl_attr_nest_end(message, info);
	if (send_change(r, "link") < 0)
		return -r->err.code;
	r->device->is_new = true;
	return rtnl_get_link(r->batch.nl, WEFT_WG_NAME, ret, &r->err);
}

static int repair_link(struct repair *r, const struct rtnl_link *link)
{
	uint32_t mtu = wanted_mtu(r->pass->dp, link);

	if (link->mtu != mtu || link->master != 0) {
		struct nlmsghdr *message = put_link(r, RTM_SETLINK, link->ifindex, 0);

		mnl_attr_put_u32(message, IFLA_MTU, mtu);
		mnl_attr_put_u32(message, IFLA_MASTER, 0);
		if (send_change(r, link->master ? "master" : "MTU") < 0)
			return -r->err.code;
	} else if (!dataplane_tunnel_settings_differ(link)) {
		return 0;
	}
	dataplane_put_tunnel_settings(put_link(r, RTM_SETLINK, link->ifindex, 0), mtu);
	return send_change(r, "forwarding or source check");
}

/* Creates the device if necessary, corrects its settings, and brings it up. This must happen before
 * peers are added, because setting the private key makes the kernel recompute the shared secret of
 * every existing peer. */
static int repair_device(struct repair *r)
{
	struct dataplane *dp = r->pass->dp;
	const struct rtnl_link *found = find_device(&r->pass->have);
	struct rtnl_link link = found ? *found : (struct rtnl_link){ 0 };
	struct wg_device have;

	if (!found && create_link(r, &link) < 0)
		return -r->err.code;
	r->device->ifindex = link.ifindex;
	if (repair_link(r, &link) < 0 || wg_connect(&dp->wg.socket, &r->err) < 0 ||
	    read_device(dp, &have, &r->err) < 0)
		return -r->err.code;
	if (!wg_device_is(&have, r->want)) {
		(void)send_change(r, "key or port");
		if (wg_write_device(&dp->wg.socket, link.ifindex, r->want, &r->err) < 0)
			return -r->err.code;
	}
	if (link.flags & IFF_UP)
		return 0;
	put_link(r, RTM_SETLINK, link.ifindex, IFF_UP);
	return send_change(r, "state 'up'");
}

static void describe_error(const struct repair *r)
{
	struct dataplane_wg *wg = &r->pass->dp->wg;
	char reason[LOG_ERROR_TEXT_MAX];

	if (r->err.code == EOPNOTSUPP && r->device->ifindex == 0) {
		wg->error = WG_NO_MODULE;
		hint_set(&wg->no_wg, "modprobe wireguard", "the kernel has no WireGuard");
	} else if (r->err.code == EADDRINUSE) {
		struct err taken;

		wg->error = WG_PORT_TAKEN;
		host_port_taken("udp", r->want->port, &taken);
		hint_set(&wg->no_wg, "", "%.150s", taken.text);
	} else {
		wg->error = WG_REFUSED;
		hint_set(&wg->no_wg, "ip link del " WEFT_WG_NAME, "%.150s",
			 log_error_text(reason, &r->err));
	}
}

static void report_change(const struct repair *r)
{
	struct dataplane_pass *pass = r->pass;
	struct log *log = pass->dp->log;

	pass->reports_drift = false;
	if (!r->device->up || r->device->want_changed) {
		if (!r->device->up)
			log_line(log, LOG_INFO,
				 "WireGuard device %s is needed -> listening on UDP port %u",
				 WEFT_WG_NAME, r->want->port);
		*(r->device->is_new ? &pass->added : &pass->changed) += 1;
		return;
	}
	pass->repaired[DRIFT_TUNNEL]++;
	if (r->device->is_new)
		log_line(log, LOG_WARN, "%s deleted by another program -> recreated", WEFT_WG_NAME);
	else
		log_line(log, LOG_WARN, "%s of %s changed by another program -> restored",
			 r->changed, WEFT_WG_NAME);
}

bool dataplane_wg_repair(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wg_device *device = &dp->wg.device;
	struct repair r = {
		.pass = pass, .want = &dp->want.wg, .device = device, .batch.nl = &dp->route
	};
	bool wanted = r.want->wanted && (dp->want.have_tunnel || device->ifindex != 0);
	bool was_up = device->up;
	char was[sizeof(dp->wg.no_wg.text)];

	memcpy(was, dp->wg.no_wg.text, sizeof(was));
	dp->wg.error = WG_NO_TROUBLE;
	dp->wg.no_wg = (struct hint){ 0 };
	device->is_new = false;
	if (wanted && repair_device(&r) < 0)
		describe_error(&r);
	else if (r.changed)
		report_change(&r);
	netlink_batch_done(&r.batch);
	pass->wanted += wanted;
	device->up = wanted && r.err.code == 0;
	device->want_changed = false;
	if (!device->up)
		dataplane_wg_forget_peers(device);
	if (dp->wg.error && strcmp(was, dp->wg.no_wg.text) != 0)
		log_line(dp->log, LOG_WARN, "%s -> retrying at each check", dp->wg.no_wg.text);
	return device->up != was_up || (r.changed && device->ifindex != 0);
}

void dataplane_wg_remove_unwanted(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wg_device *device = &dp->wg.device;

	if (dp->want.wg.wanted || device->ifindex == 0 || !dp->want.peers_known ||
	    pass->have.retains_wg || drain_device(pass))
		return;
	log_line(dp->log, LOG_INFO, "WireGuard device " WEFT_WG_NAME " is not needed -> removed");
	dataplane_send_if_full(pass);
	rtnl_put_link(&pass->batch, RTM_DELLINK, device->ifindex, NULL, 0, 0, WEFT_WG_NAME);
	netlink_batch_tolerate(&pass->batch, ENODEV);
	device->ifindex = 0;
	pass->removed++;
	pass->again = true; /* another audit must remove the device's nftables rules */
}

/* Lists the peers for which the kernel has rejected a route, neighbour or FDB entry. Returns false
 * if they do not fit in `ret`. */
static bool list_refused(const struct dataplane *dp, uint32_t ret[static REFUSED_HOPS_MAX])
{
	struct want_nexthop nexthop;

	for (size_t i = 0; i < dp->refused.n; i++) {
		size_t at = 0;

		if (!dataplane_nexthop_of(dp, &dp->refused.items[i], &nexthop))
			continue;
		while (at < REFUSED_HOPS_MAX && ret[at] != 0 && ret[at] != nexthop.hop)
			at++;
		if (at == REFUSED_HOPS_MAX)
			return false;
		ret[at] = nexthop.hop;
	}
	return true;
}

/* Records that the desired state has been applied, except for a list of peers whose routes or
 * neighbour entries the kernel rejected. The core waits for this confirmation before it considers a
 * change of a peer's encryption or path complete. A failure of nftables or of a WireGuard message
 * cannot be attributed to a single peer, so it delays the confirmation for all peers. */
void dataplane_wg_confirm(const struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	struct dataplane_wg *wg = &dp->wg;
	uint32_t hops[REFUSED_HOPS_MAX] = { 0 };

	if (!dp->is_known || dataplane_wg_is_behind(dp) || pass->table.code != 0 ||
	    wg->device.refused_peers || !list_refused(dp, hops))
		return;
	wg->serial = dp->want.serial;
	memcpy(wg->refused_hops, hops, sizeof(hops));
}

void dataplane_wg_report(const struct dataplane *dp, struct kernel_report *ret)
{
	ret->wg_up = dp->wg.device.up;
	ret->serial = dp->wg.serial;
	memcpy(ret->refused_hops, dp->wg.refused_hops, sizeof(ret->refused_hops));
	ret->wg_trouble = dp->wg.error;
	ret->no_wg = dp->wg.no_wg;
}
