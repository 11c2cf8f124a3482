/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files in route/. No other subsystem includes this header. route.h
 * gives an overview.
 *
 * Each peer has several candidate paths, each kept in a "slot". We probe these and the route in
 * rounds, and the verdict summarises the results. A large cluster probes only a sample of the
 * peers. The io/ layer applies our decisions to the kernel.
 */
#include "core/route/route.h"

/* ---- nexthop.c */

/* Sets a peer's underlay address, and adds the peer if it is new. If the tunnel cannot use the
 * address, the peer is not installed in the kernel. */
void nexthops_set_peer(struct nexthops *nexthops, const struct uid *uid, struct ip dst);
/* The next three functions need a peer that nexthops_set_peer() has added. */
void nexthops_set_mtu(struct nexthops *nexthops, const struct uid *uid, uint16_t mtu);
void nexthops_set_native(struct nexthops *nexthops, const struct uid *uid, struct mac nic,
			 bool native);
void nexthops_set_transport(struct nexthops *nexthops, const struct uid *uid,
			    const struct nexthop_transport *transport);
bool nexthop_transport_eq(const struct nexthop_transport *a, const struct nexthop_transport *b);
/* Records whether the kernel has had routes to this peer; setting its underlay address also marks
 * it as routed. Only a peer that was already routed may stay unencrypted while it switches to
 * WireGuard (wg_pair.c). */
void nexthops_note_routed(struct nexthops *nexthops, const struct uid *uid, bool routed);
bool nexthops_was_routed(const struct nexthops *nexthops, const struct uid *uid);
/* Removes a peer. This scans the whole table: nexthop addresses are hashes, and a peer that lost a
 * collision for the freed address must now move to it. */
void nexthops_remove_peer(struct nexthops *nexthops, const struct uid *uid);
/* Routes an address block to the peer that owns it. The block gets no route if `owner` is NULL or
 * is not in the nexthop table. */
void nexthops_set_block(struct nexthops *nexthops, uint32_t block, const struct uid *owner);

/* Returns the gateway address of the routes to this peer, or 0 if the peer is not in the nexthop
 * table. */
uint32_t nexthops_hop_of(const struct nexthops *nexthops, const struct uid *uid);
/* Returns true if two nexthop tables have the same peers, underlay addresses, nexthops and block
 * owners. Both tables must cover the same pod range. */
bool nexthops_equal(const struct nexthops *a, const struct nexthops *b);
/* Gives io/ access to the table through ret->nexthops, and lists the changes since the last call in
 * ret->changes. Both point into the table, and are valid only until it next changes. */
void nexthops_export(struct nexthops *nexthops, struct forward *ret);
void nexthops_done(struct nexthops *nexthops);

/* ---- desired.c */

/* Returns the MTU of the routes to this peer, from its member record and our probes, or 0 if
 * unknown. The result is not capped at our own MTU, because a change of our MTU would then change
 * every entry in the nexthop table. */
uint16_t route_mtu_to(const struct route_ctx *ctx, const struct uid *uid);

/* Ensures that a kernel update (ACTION_FORWARD) is emitted after the current event, and returns its
 * serial number. The caller can compare that with node->kernel.serial to learn when it has been
 * applied. */
uint64_t route_next_serial(struct route_ctx *ctx);
/* For the simulator: checks that the incrementally updated nexthop table equals one that is built
 * from scratch. */
bool route_is_sound(const struct route_ctx *ctx);

/* ---- lan.c */

bool lan_allows_clear_text(const struct route_ctx *ctx);

/* ---- route.c */

/* Recovers the peers' paths and encryption state from the routes that the previous agent left in
 * the kernel. Call this once the nexthops have been built from the first copy of the ledger, which
 * tells us whose routes they are. */
void route_resume(struct route_ctx *ctx);

static inline int64_t route_ms_since(const struct route_ctx *ctx, struct instant at)
{
	return instant_diff_ms(ctx->out->now, at);
}

static inline struct instant route_in_ms(const struct route_ctx *ctx, int64_t ms)
{
	return instant_add_ms(ctx->out->now, ms);
}

static inline bool route_is_past(const struct route_ctx *ctx, struct instant at)
{
	return instant_reached(ctx->out->now, at);
}

/* ---- native_routing.c */

void native_routing_start(struct route_ctx *ctx, const struct start *start);
/* Returns the source MAC address from which we accept this peer's unencapsulated pod traffic, or
 * zero if we accept none. */
struct mac native_routing_nic_of(const struct route_ctx *ctx, const struct uid *uid,
				 const struct member_body *body);
void native_routing_run(struct route_ctx *ctx);
void native_routing_view_changed(struct route_ctx *ctx);

/* ---- path_ends.c */

uint16_t path_ends_block_of(const struct route_ctx *ctx, uint32_t overlay_ip);
uint32_t path_ends_address_of(const struct route_ctx *ctx, uint16_t block);

/* ---- channel.c: authenticating the datagrams that agents exchange */

/* Returns the authentication keys and replay state for datagrams exchanged with this peer, creating
 * them if the peer is new or has restarted. The pointer is valid until the next call to a
 * channel_*() function. */
struct channel *channel_to(struct route_ctx *ctx, const struct path_ends *ends);
/* Sends a datagram to the peer, after filling in its addresses, its sender and the key that
 * authenticates it. */
void channel_send(struct route_ctx *ctx, const struct path_ends *ends, struct datagram datagram);
/* Authenticates a datagram. Returns true only if it was sent by a member, and neither agent has
 * restarted since. */
bool channel_accept(struct route_ctx *ctx, const struct datagram *datagram, struct path_ends *ret);

/* ---- peers.c */

/* Adds the peer, for a while, to the sample of peers that we probe. A newly added peer is first
 * probed after `wait_ms`. Returns NULL if the peer has no entry yet and the sample is full. */
struct peer *peers_sample(struct route_ctx *ctx, const struct uid *uid, int64_t wait_ms);
void peers_wake_for(struct route_ctx *ctx, const struct uid *uid, int64_t ms);
/* Updates a peer's paths after its member record has changed. `body` is NULL if the record was
 * removed. Call this before route_member_changed(), which copies the result into the nexthop
 * table. */
void peers_follow_record(struct route_ctx *ctx, const struct uid *uid,
			 const struct member_body *body);
void peers_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route);
void peers_done(struct peers *peers);
void peers_run(struct route_ctx *ctx);

/* Returns true if this node chooses the path for the pair, which the node with the smaller uid
 * does. */
static inline bool peer_follows_us(const struct route_ctx *ctx, const struct peer *peer)
{
	return uid_cmp(&ctx->settings->uid, &peer->uid) < 0;
}

static inline bool peer_is_relayed(const struct peer *peer)
{
	return peer && peer->paths[peer->chosen].kind == PATH_KIND_RELAYED;
}

static inline bool peer_is_direct(const struct peer *peer)
{
	return peer->chosen != SLOT_NONE && !peer_is_relayed(peer);
}

/* ---- paths.c */

/* Rebuilds the peer's list of paths. Falls back to the default path if the chosen one no longer
 * exists. */
void paths_refresh(struct route_ctx *ctx, struct peer *peer);
/* Refreshes the peers that have a path through `relay`. Call this when that node may no longer be
 * usable as a relay. */
void paths_refresh_through(struct route_ctx *ctx, const struct uid *relay);
void paths_clear(struct peer *peer, enum path_slot slot);
/* Returns the slot for the spare relay, that is, a relay that the pair is not currently using. */
enum path_slot paths_spare_slot(const struct peer *peer);
struct path_name paths_name(const struct route_ctx *ctx, const struct path *path);
/* These find the slot of the path through `relay`, or of the path called `name`. They return
 * SLOT_NONE if the peer has no such path. */
enum path_slot paths_find_relay(const struct peer *peer, const struct uid *relay);
enum path_slot paths_find(const struct route_ctx *ctx, const struct peer *peer,
			  struct path_name name);
/* Returns the direct path to an endpoint at which we have seen the peer. A new one is added if NAT
 * explains it; otherwise the result is SLOT_NONE. */
enum path_slot paths_learn_endpoint(struct route_ctx *ctx, struct peer *peer, struct endpoint at);
/* Whether the packets for this peer may pass lines whose MTU neither node knows. */
bool paths_cross_internet(const struct route_ctx *ctx, const struct uid *uid);
/* Converts `mtu`, the MTU that the nodes' interfaces allow, into the MTU of a path of this kind.
 * That is lower across the internet, and for relayed WireGuard traffic. */
uint32_t paths_mtu(const struct route_ctx *ctx, const struct uid *uid, enum path_kind kind,
		   uint32_t mtu);
/* Returns the largest pod packet that this path should carry, given both nodes' interface MTUs. */
uint16_t paths_full_size(const struct route_ctx *ctx, const struct member *peer,
			 const struct path *path);

/* ---- move.c */

void move_to_slot(struct route_ctx *ctx, struct peer *peer, enum path_slot slot);
/* Call this after each answer to a probe. It may switch the pair to another path. */
void move_after_answer(struct route_ctx *ctx, struct peer *peer, enum path_slot answered);
bool move_is_installed(const struct route_ctx *ctx, const struct peer *peer);
/* Returns the packet loss that pod traffic currently sees, per mille. */
unsigned move_route_loss(const struct route_ctx *ctx, const struct peer *peer);

/* ---- probe.c, probe_tcp.c */

enum {
	PROBE_FIRST_MS = 2000, /* the first probe waits until both kernels have routes */
	PROBE_LATE_MS = 500,   /* a timer this late means that our process has stalled */
	PROBE_TROUBLE = 80,    /* the loss, per mille, at which we start trying other paths */
};

/* Sends the next round of probes. Call this when peer->prober.due is reached. */
void probe_run(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends);
void probe_received(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *probe);
void probe_answered(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *answer);
bool probe_is_hurried(const struct route_ctx *ctx, const struct peer *peer);
/* The agent is "starved" for a few seconds after any sign that it is short of CPU time. Missing
 * datagrams then prove nothing, because they may be waiting in its own socket. */
void probe_note_starved(struct route_ctx *ctx);
bool probe_is_starved(const struct route_ctx *ctx);
/* Probes in quick bursts for at least `ms` milliseconds. */
void probe_hurry(struct route_ctx *ctx, struct peer *peer, int64_t ms);
void probe_now(struct route_ctx *ctx, struct peer *peer);
/* Brings the next round forward if the pair has just stopped resting. */
void probe_stir(struct route_ctx *ctx, struct peer *peer);
/* Probes all of the peer's paths for a few seconds, to compare them. A relayed path that is not in
 * use is kept set up during that time. */
void probe_compare(struct route_ctx *ctx, struct peer *peer);
/* Discards the outstanding probes of this path (or of the route), so that they count neither as
 * answered nor as lost. */
void probe_forget(struct peer *peer, enum path_slot slot);

void probe_tcp_run(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends);
bool probe_tcp_may_retry(const struct route_ctx *ctx, const struct peer *peer,
			 const struct path *path);
void probe_tcp_restart(struct route_ctx *ctx, struct peer *peer);

/* ---- punch.c */

/* Call this at the start of each round of probes. */
void punch_advance(struct route_ctx *ctx, struct peer *peer);
/* Makes the next round begin an attempt, because earlier failures no longer count. */
void punch_anew(struct peer *peer);
/* Call this for a probe which says that the peer is making an attempt. */
void punch_join(struct route_ctx *ctx, struct peer *peer);
bool punch_is_running(const struct route_ctx *ctx, const struct peer *peer);
/* Whether nothing may be sent on this path until the next attempt. */
bool punch_pauses(const struct route_ctx *ctx, const struct peer *peer, enum path_slot slot);
/* Whether this round only serves an attempt, and need not probe the route. */
bool punch_spares_route(const struct route_ctx *ctx, const struct peer *peer);
/* Returns the TTL of the packet that takes the place of this path's probes, or 0 to probe it. */
uint8_t punch_opening_ttl(const struct route_ctx *ctx, const struct peer *peer,
			  enum path_slot slot);

/* ---- doubt.c */

bool doubt_is_pursued(const struct route_ctx *ctx, const struct peer *peer);
/* Whether to hurry for a moment because the peer has a doubt. */
bool doubt_share(struct route_ctx *ctx, struct peer *peer);
void doubt_refund(struct route_ctx *ctx, struct peer *peer);
void doubt_pay_round(struct route_ctx *ctx, struct peer *peer);

/* ---- rest.c */

/* Whether the pair has traffic, or an operator is interested in it. */
bool rest_is_in_use(const struct route_ctx *ctx, const struct peer *peer);
/* The round-trip loss, per mille, from which the pair tries other paths. */
unsigned rest_bearable_loss(const struct route_ctx *ctx, const struct peer *peer);
bool rest_applies(const struct route_ctx *ctx, const struct peer *peer);
/* Call this at startup, so that every path gets a thorough test before it rests. */
void rest_begin_awake(struct route_ctx *ctx);
/* Call this for a probe from a node whose status an operator is looking at. */
void rest_peer_is_asked(struct route_ctx *ctx);

/* ---- verdict.c */

/* Recomputes the verdict. Call this when there are new results from the route's probes or from a
 * direction test. */
void verdict_update(struct route_ctx *ctx, struct peer *peer, const struct member *member);

/*
 * ---- direction_test.c
 *
 * When probes go unanswered, a direction test finds out in which direction packets are lost. We ask
 * the peer over TCP whether our probes arrive, and it sends us datagrams called beacons.
 */

enum {
	DIRECTION_TEST_BEACONS = 3,
	/* How long a direction test waits for its TCP connection, and then for the peer's
	 * answer. */
	DIRECTION_TEST_TIMEOUT_MS = 8000,
	/* Each beacon is repeated, so that heavy loss is not mistaken for a total outage. */
	DIRECTION_TEST_BEACON_REPEATS = 9,
	DIRECTION_TEST_DIALS_MAX = 4,
	/* The pause between tests if we have a long-lived connection to the peer, or if the last
	 * test had no result. */
	DIRECTION_TEST_AGAIN_MS = 10000,
	/* The pause between tests if the next one has to open a new connection to the peer. */
	DIRECTION_TEST_AGAIN_DIALLED_MS = 60000,
};

/* Call this in each probe round while the route's probes go unanswered. Stores the result in
 * peer->verdict.unreachable. */
void direction_test_advance(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends);
void direction_test_abort(struct route_ctx *ctx, struct peer *peer);
/* Call this for each probe or beacon that the peer has sent over its route to us. */
void direction_test_heard(struct route_ctx *ctx, const struct uid *uid);
void direction_test_respond(struct route_ctx *ctx);

/* ---- path_faults.c */

enum {
	/* The minimum interval between changes to the faults listed in our member record. */
	PATH_FAULTS_PAUSE_MS = 3000,
	/* Once this many members report faults, we limit gossip: the only new fault that we
	 * announce is the failure of all our paths. */
	PATH_FAULTS_RECORDS_MAX = 256,
};

/* Returns the directions in which the route to this peer is broken. A direction is omitted if a
 * wider fault explains it, that is, if either node reports that it fails with all peers. */
uint8_t path_faults_unexplained(const struct route_ctx *ctx, const struct peer *peer);
/* Decides which path faults to announce to the cluster. Call this after updating a peer's verdict,
 * or with NULL after removing a peer. */
void path_faults_measured(struct route_ctx *ctx, struct peer *peer);
void path_faults_run(struct route_ctx *ctx);

/* ---- relay.c, relay_carry.c */

enum { RELAY_CARRY_MS = 15000 };

/* Whether this node may reach `peer` through `relay`. A relay whose member record has not arrived
 * yet is assumed to be willing. */
bool relay_fits(const struct route_ctx *ctx, const struct uid *peer, const struct uid *relay);
/* Whether this path leads through a relay that is behind NAT. */
bool relay_is_at_home(const struct route_ctx *ctx, const struct path *path);
/* Returns true if TCP fails on our own link to the relay. */
bool relay_loses_tcp(const struct route_ctx *ctx, const struct uid *relay);
/* Call this in each probe round. It searches for a relay if the pair needs one. */
void relay_advance(struct route_ctx *ctx, struct peer *peer, const struct path_ends *ends);
void relay_update_reason(struct route_ctx *ctx, struct peer *peer);
void relay_received(struct route_ctx *ctx, const struct path_ends *from,
		    struct datagram_relay message);

void relay_carry_pass_on(struct route_ctx *ctx, const struct path_ends *from,
			 const struct path_ends *to, struct datagram_relay message);
void relay_carry_follow_record(struct route_ctx *ctx, const struct uid *uid,
			       const struct member_body *body);
void relay_carry_export(const struct route_ctx *ctx, struct want_relays *ret);
void relay_carry_run(struct route_ctx *ctx);

/* ---- nat.c */

/* Whether both nodes are behind NAT, so that neither can be expected to reach the other. */
bool nat_hides_both(const struct route_ctx *ctx, const struct uid *peer);
/* Returns the path that traffic to this peer takes until probes find a better one. */
enum path_slot nat_first_slot(const struct route_ctx *ctx, const struct member_body *peer);
struct endpoint nat_outer_endpoint(const struct member_body *peer);
/* Returns the peer's WireGuard endpoint in its other address family, if we can send there. */
struct endpoint nat_other_endpoint(const struct route_ctx *ctx, const struct member_body *peer);
/* Returns the peer's default WireGuard endpoint, for use while the peer is not being probed. */
struct endpoint nat_first_endpoint(const struct route_ctx *ctx, const struct member *peer);
/* Call this when a member record has changed. `body` is NULL if the record was removed. */
void nat_follow_record(struct route_ctx *ctx, const struct uid *uid,
		       const struct member_body *body);
/* Whether packets from our WireGuard port to this endpoint could take the mapping that belongs to
 * the forwarded port of another node in our home. */
bool nat_is_reserved(const struct route_ctx *ctx, const struct endpoint *to);
void nat_received(struct route_ctx *ctx, const struct path_ends *ends,
		  const struct datagram *datagram);
void nat_run(struct route_ctx *ctx);
struct instant nat_deadline(const struct route_ctx *ctx);

/* ---- wg.c */

/* Returns the encryption state for this peer, or NULL if it has none because it uses plain VXLAN.
 * The pointer is valid until a pair is added or removed. */
struct wg_pair *wg_find_pair(const struct wg *wg, const struct uid *uid);
/* Returns the time allowed for a pair to switch between VXLAN and WireGuard: 30 s, or more in a
 * large cluster. */
int64_t wg_timeout_ms(const struct route_ctx *ctx);
uint32_t wg_device_mtu(const struct route_ctx *ctx);

static inline bool wg_is_used(const struct route_ctx *ctx, const struct uid *uid)
{
	return wg_transport_to(ctx, uid) != TRANSPORT_TUNNEL;
}

void wg_view_changed(struct route_ctx *ctx);
void wg_received(struct route_ctx *ctx, const struct path_ends *ends,
		 const struct datagram *datagram);
void wg_done(struct wg *wg);
void wg_run(struct route_ctx *ctx);
struct instant wg_deadline(const struct wg *wg);

/* ---- wg_key.c */

/* Builds the data that node `uid` signs with its WireGuard key to prove that it owns the key
 * (protocol.md 3.13). */
void wg_key_statement(const struct uid *uid, struct statement *ret);
/* Resumes using our stored WireGuard key at startup, unless it belongs to another boot or node ID.
 * `in_use` means that the previous agent process left WireGuard routes or peers in the kernel. */
void wg_key_start(struct route_ctx *ctx, bool in_use);
void wg_key_run(struct route_ctx *ctx);
/* Whether the kernel has the current configuration of our WireGuard device, including the newest
 * key. */
bool wg_key_installed(const struct route_ctx *ctx);

/* ---- wg_pair.c */

static inline const struct wg_conduct *wg_pair_conduct(const struct wg_pair *pair)
{
	return wg_state_conduct(pair->state);
}

/* Returns the kernel configuration for this pair. A NULL pair means a peer that uses plain
 * VXLAN. */
struct nexthop_transport wg_pair_nexthop(const struct wg_pair *pair);
struct instant wg_pair_deadline(const struct wg_pair *pair);
/* Whether the kernel has applied the pair's latest configuration. */
bool wg_pair_is_installed(const struct route_ctx *ctx, const struct wg_pair *pair);
bool wg_pair_must_encrypt(const struct route_ctx *ctx, const struct wg_pair *pair);
/* Whether at least one of the two nodes has a public address. */
bool wg_pair_is_public(const struct route_ctx *ctx, const struct wg_pair *pair);
/* Whether we send on WireGuard and are waiting for an answer. After we have replaced our key, only
 * that answer shows that traffic flows again. */
bool wg_pair_may_lack_our_key(const struct wg_pair *pair);

/* Restores the pair's state from a route that the previous process left in the kernel. */
void wg_pairs_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route);
/* Call this after answering a probe that arrived on the transport that the pair should use. It
 * records that the peer may now send pod traffic on that transport. */
void wg_pair_probed(struct route_ctx *ctx, struct wg_pair *pair);
/* Handles the answer to our probe. `theirs` is the transport of the peer's routes to us. */
void wg_pair_answered(struct route_ctx *ctx, struct wg_pair *pair, enum transport theirs);
/* Returns true if the pair cannot complete a change of transport or of WireGuard key until the peer
 * answers a probe. */
bool wg_pair_needs_answer(const struct wg_pair *pair);
/* Schedules the encryption of all pairs to be evaluated again, after this node's underlay address,
 * WireGuard key or encryption settings have changed. */
void wg_pairs_review(struct route_ctx *ctx);
/* Call this when our WireGuard key was replaced. Each peer that we reach over WireGuard must then
 * answer a probe, which shows that it has learnt the new key. */
void wg_pairs_key_replaced(struct route_ctx *ctx);
