/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides how packets reach the pods of each peer, and measures whether they do (protocol.md 3.10).
 *
 * ACTION_FORWARD passes the desired kernel state to io/, and has a serial number by which we learn
 * when it has been applied. ACTION_ATTACH and ACTION_DETACH connect and disconnect a single pod.
 *
 * The ledger says which peer owns an address block, and the peer's member record gives its underlay
 * address. desired.c combines the two into a nexthop table (nexthop.c), and emits the table at the
 * end of a step. Nothing here changes the kernel: io/dataplane compares the table with the kernel's
 * routes and applies the difference.
 *
 * TRANSPORT. wg.c decides whether a pair of nodes uses VXLAN or WireGuard, and lan.c blocks VXLAN
 * while the node may be on an untrusted network. Both follow fixed rules, which no measurement
 * overrides.
 *
 * PATHS. Each peer (peers.c) has a few candidate paths (paths.c): native (without encapsulation),
 * direct to each of its endpoints (nat.c, punch.c), and through a relay. We can probe any of
 * them without moving pod traffic.
 *
 * PROBES. probe.c probes the route about once a second. If the route is in trouble, it probes the
 * individual paths as well, and it keeps probing any path that it would prefer. A probe counts as
 * lost only once the peer has answered a later one, so a stopped or overloaded agent never causes a
 * path change. The route and each path have their own history (history.c) of loss, round-trip time
 * and MTU. A pair without traffic rests (rest.c), and is then probed only every 20 seconds.
 *
 * PATH SELECTION. The node with the smaller uid chooses the path for the pair, using a pure
 * function (choice.c). It flags the probes that it sends on the chosen path, and the peer follows,
 * as in ICE (RFC 8445).
 *
 *   trouble --> relay.c finds a relay --> all three kernels --> its probes --> the pair
 *                                         install it            beat the path  moves
 *
 * TCP (probe_tcp.c) and WireGuard can only be tested on the route. If they fail there, the current
 * path is marked with a flaw, which raises its cost. A restarted agent recovers the chosen paths
 * from the kernel.
 *
 * VERDICT. verdict.c classifies the state of the route for the status report. direction_test.c
 * distinguishes a stopped agent from a broken link, and path_faults.c announces faults to the other
 * nodes.
 */
#include "base/ratelimit.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/sign.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/route/history.h"
#include "core/route/wg_state.h"

struct route_ctx;

/* ---- nexthop.c */

enum { NEXTHOPS_NO_BLOCK = UINT16_MAX, NEXTHOPS_CHANGES_MAX = 2048 };

/* How packets are carried to one peer. `sealed` forbids unencrypted packets. `standby` keeps extra
 * VXLAN routes, so that probes can test VXLAN before the pair leaves WireGuard. `wg` holds the
 * peer's WireGuard key and port, and `via` gives the relay or NAT endpoint. All are zero for a peer
 * that is reached directly over plain VXLAN. */
struct nexthop_transport {
	enum transport transport;
	bool sealed, standby;
	struct want_wg_peer wg;
	struct want_via via;
};

struct nexthop {
	struct uid uid;
	/* The peer's underlay address, or empty if we do not know it. The kernel may then still
	 * have the address from before the agent restarted. */
	struct ip dst;
	bool native : 1;        /* pod traffic to this peer bypasses the tunnel */
	bool has_transport : 1; /* the peer has an entry in nexthops.transports */
	bool routed : 1;        /* the kernel has, or once had, routes to this peer */
	struct mac nic;
	uint16_t hop;   /* the low 16 bits of the nexthop address; never 0 */
	uint16_t first; /* the lowest-numbered address block that the peer owns */
	uint16_t mtu;   /* the MTU of the routes to this peer; 0 if unknown */
};

struct nexthops {
	struct uid self;
	struct prefix range;
	/* The length of the tunnel's underlay addresses: 4 for IPv4, or 16 for IPv6. Changing this
	 * field or the next adds no entry to `changes`. */
	uint8_t dst_len;
	bool keepalive; /* send keepalives to all WireGuard peers, because we are behind NAT */
	size_t n, cap, cap_macs;
	struct nexthop *peers; /* one entry per peer, sorted by `hop` */
	/* An index for finding a peer by its tunnel MAC address: a sorted array of (MAC << 16 |
	 * hop). */
	uint64_t *macs;
	size_t n_transports, cap_transports;
	struct nexthops_transport {
		struct uid uid;
		struct nexthop_transport transport;
	} * transports; /* only for peers not reached directly over plain VXLAN; sorted by uid */
	uint32_t n_blocks;
	struct nexthops_block {
		uint16_t hop;  /* the owner's nexthop.hop; 0 if the block has no owner */
		uint16_t next; /* the next block of the same owner */
	} * blocks;            /* one entry per block of the range, indexed by block number */
	bool changed;          /* the table has changed since the last nexthops_export() */
	/* If `changed` is set but n_changes is 0, there were too many changes to list. */
	size_t n_changes, cap_changes;
	struct nexthop_change *changes; /* the changes since the last nexthops_export() */
};

void nexthops_init(struct nexthops *nexthops, const struct uid *self, struct prefix range);

/* Returns the lowest-numbered block that the peer owns, or NEXTHOPS_NO_BLOCK if it has none. Follow
 * blocks[].next to find its other blocks. */
uint32_t nexthops_first_of(const struct nexthops *nexthops, const struct uid *uid);

/* ---- desired.c */

struct forwarding {
	struct nexthops nexthops;
	uint64_t version, generation; /* the state of the ledger that the nexthops reflect */
	uint64_t serial;              /* the serial number of the last ACTION_FORWARD */
	/* Counts the peers removed because the ledger no longer lists them. When it changes, wg.c
	 * removes their encryption state too. */
	uint64_t n_rowless;
	/* Whether this node's configuration, or its set of blocks, has changed since the last
	 * ACTION_FORWARD. */
	bool node_changed, blocks_changed;
	/* A caller of route_next_serial() is waiting for the next ACTION_FORWARD to be applied, so
	 * one must be emitted even if nothing has changed. */
	bool serial_awaited;
	bool begun;          /* the first ACTION_FORWARD was emitted */
	uint32_t overlay_ip; /* the overlay address in the last ACTION_FORWARD */
	bool overlay_ip_lost;
	bool records_flows; /* as in the last ACTION_FORWARD */
	/* The peer list is complete, so io/ may remove kernel entries that are not in it. */
	bool peers_known;
	/* The last pod list that we passed to io/ included a pod that must be cut off from the
	 * network, because this node no longer owns the block that contains its address. */
	bool isolates;
};

/* Call this when the underlay changes, or when pods change other than by ACTION_ATTACH and
 * ACTION_DETACH. It is expensive: all pods are listed, and io/ checks all its kernel objects. */
void route_node_changed(struct route_ctx *ctx);
void route_blocks_changed(struct route_ctx *ctx);
/* Call this with each ACTION_ATTACH. That action alone cannot set up the pod's route correctly if
 * the pod must be isolated, or if a leftover veth still has its address. In those cases this
 * schedules a kernel update for all pods. */
void route_pod_attached(struct route_ctx *ctx, uint32_t ip);
/* Call this after the member's record was added, changed or removed. */
void route_member_changed(struct route_ctx *ctx, const struct uid *uid);
/* Call this after our copy of the ledger was updated or replaced. `is_behind` means that the
 * previous agent process had a newer version, so the kernel may hold valid routes that this copy
 * lacks. */
void route_view_changed(struct route_ctx *ctx, bool is_behind);
void route_range_changed(struct route_ctx *ctx);
void route_underlay_changed(struct route_ctx *ctx);
/* Emits ACTION_FORWARD if anything has changed. Call this only at the end of a step, because the
 * action points into the table of nexthops. */
void route_emit(struct route_ctx *ctx);

/* ---- lan.c */

void lan_start(struct route_ctx *ctx, const struct start *start);
void lan_address_lost(struct route_ctx *ctx);
void lan_heard(struct route_ctx *ctx, const struct conn *conn, const struct message *message);

/* ---- native_routing.c */

struct native_routing {
	bool accepts; /* we accept pod traffic from peers without encapsulation */
	/* After a restart with --native-routing=off, native packets are still accepted until this
	 * time. */
	struct instant closes;
	/* A front node sends only through the tunnel, because its peers accept no visitor of a
	 * published port from the underlay. */
	bool is_front;
};

/* Returns the MAC address to publish in our member record, or zero if native routing is disabled or
 * impossible on this node. */
struct mac native_routing_own_nic(const struct route_ctx *ctx);

/* ---- path_ends.c */

struct path_ends {
	const struct member *member; /* the peer */
	uint32_t own_ip, peer_ip;
	uint64_t peer_nonce;
	/* A hash of both nodes' overlay addresses and nonces (random numbers that identify the
	 * agent processes). The two nodes compare it to check that each has current information
	 * about the other. */
	uint64_t hash;
	bool has_mirror;
};

/* Returns false if the path cannot be probed: one of the two nodes has no overlay address or
 * answers no probes, or no transport connects them. */
bool path_ends_find(const struct route_ctx *ctx, const struct uid *uid, struct path_ends *ret);
/* Returns the node that owns this address block, or NULL if the block has no owner or we have no
 * member record for the owner. */
const struct member *path_ends_member_of(const struct route_ctx *ctx, uint16_t block);

/* ---- channel.c */

struct channels {
	struct instant dial_at;
	size_t n, cap;
	struct channel {
		struct uid uid;
		uint64_t nonce; /* identifies the peer's current agent process */
		uint8_t send_key[16], receive_key[16];
		bool has_probe, has_request;
		/* The highest sequence numbers received in probes and in relay requests. */
		uint32_t newest_probe, newest_request;
		uint32_t missing; /* bit i is set if probe newest_probe - i has not arrived */
	} * items; /* the datagram keys and replay state for each peer, sorted by uid */
};

/* ---- verdict.c */

enum path_state {
	PATH_UNKNOWN,
	PATH_REACHABLE,
	PATH_LOSSY,
	PATH_NO_TCP,
	PATH_SMALL,
	PATH_SILENT,
	PATH_UNREACHABLE
};

struct path_verdict {
	enum path_state state;
	struct instant since;
	uint32_t minute; /* `since` as wall-clock time, in minutes */
	uint32_t rtt_us;
	uint16_t size; /* the size of the largest packet that reaches the peer */
	uint8_t loss_percent;
	uint8_t unreachable; /* the directions in which no packets pass (enum unreachable) */
	bool cut;            /* if unreachable: the agents' direct TCP connection fails too */
	bool is_lossy;       /* the route is lossy, or was when it went silent */
	/* Whether this pair has a fault to report. Loss or a low MTU on a relayed path does not
	 * count, because the fault is on a link to the relay, and the two nodes at the ends of that
	 * link already report it. */
	bool is_faulty;
	bool announced; /* the fault should be announced in our member record */
};

struct peer;

/* Returns NULL if this peer is not currently being probed. */
const struct path_verdict *verdict_find(const struct route_ctx *ctx, const struct uid *uid);
/* Whether the probes in progress may soon change the verdict. */
bool verdict_is_unsettled(const struct route_ctx *ctx, const struct peer *peer);

/* Returns the path's state for status output, including the direction of a fault. */
static inline enum query_path_state path_code(const struct path_verdict *path)
{
	static const enum query_path_state states[] = {
		[PATH_UNKNOWN] = QUERY_PATH_UNKNOWN,
		[PATH_REACHABLE] = QUERY_PATH_REACHABLE,
		[PATH_LOSSY] = QUERY_PATH_LOSSY,
		[PATH_NO_TCP] = QUERY_PATH_NO_TCP,
		[PATH_SMALL] = QUERY_PATH_SMALL,
		[PATH_SILENT] = QUERY_PATH_SILENT,
		[PATH_UNREACHABLE] = QUERY_PATH_UNREACHABLE,
	};

	return path->unreachable ? (enum query_path_state)path->unreachable : states[path->state];
}

/* ---- direction_test.c */

struct direction_test {
	enum {
		DIRECTION_TEST_NONE,
		DIRECTION_TEST_DIALLING,
		DIRECTION_TEST_ASKED,
		DIRECTION_TEST_INDIRECT
	} state;
	uint32_t number;
	enum direction_test_result result; /* NO_RESULT until the peer answers */
	bool heard;    /* a datagram from the peer has arrived since we requested the test */
	bool vouched;  /* in state INDIRECT: a third node has reached the peer's agent for us */
	uint64_t ends; /* the value of path_ends.hash when the test began */
	/* In state NONE, the earliest time for the next test. Otherwise, when the current state
	 * times out. */
	struct instant at;
};

struct direction_tests {
	/* Our side of the tests that peers have requested. */
	size_t n, cap;
	struct test_responder {
		struct uid uid;
		uint32_t conn, number;
		uint8_t n_beacons;
		bool heard;
		struct instant due;
	} * responders; /* one entry per test in progress */
	struct instant due;
};

void direction_test_received(struct route_ctx *ctx, struct conn *conn,
			     const struct direction_test_message *direction_test);
void direction_test_indirect_reply(struct route_ctx *ctx, const struct conn *conn,
				   const struct helper *answer);

/* ---- path_faults.c */

struct path_faults {
	/* The directions (enum unreachable) in which all paths fail, which suggests that this node
	 * is at fault. */
	uint8_t unreachable_from_all;
	uint32_t unreachable_minute;
	struct path_fault cause; /* the root cause that status/report_causes.c has found */
	size_t n_announced;
	struct path_fault announced[PATH_FAULTS_MAX]; /* the faults that our member record lists */
	struct instant announce_at, announced_at;
};

/* Describes the worst fault of a peer whose verdict is faulty. */
struct path_fault path_fault_of(const struct peer *peer);
/* Publishes the root cause of this node's network faults in our member record, where other nodes
 * can see it. Pass a zeroed struct to withdraw it. */
void path_faults_set_cause(struct route_ctx *ctx, struct path_fault cause);

/* ---- paths.c */

enum {
	PATH_MTU_MIN = 576, /* the size that every host must accept (RFC 791 section 3.1) */
	/* Routers fragment WireGuard's packets silently, so no probe finds the MTU of a home's
	 * line. With WireGuard's headers, this size fits DS-Lite inside PPPoE (1452 bytes) over
	 * IPv4, and PPPoE (1492) over IPv6. */
	PATH_MTU_INTERNET = 1392,
};

/* Indexes into a peer's array of paths. */
enum path_slot {
	SLOT_NONE,              /* stands for "no path"; this slot is always empty */
	SLOT_ROUTE = SLOT_NONE, /* for probes that follow the route, not a specific path */
	SLOT_NATIVE,
	SLOT_DIRECT,       /* the path to the peer's own address */
	SLOT_OTHER_FAMILY, /* the path to its public address of the other family, usually IPv6 */
	SLOT_OUTER,        /* the path to the external NAT address in the peer's member record */
	SLOT_SEEN,         /* the path to the source address that we see on the peer's probes */
	SLOT_RELAY,
	SLOT_OTHER_RELAY,
	SLOTS
};

/* Marks a path whose own probes pass, but on which TCP or WireGuard failed while the route was
 * using it. */
enum path_flaw {
	FLAW_NONE,
	FLAW_NO_TCP, /* TCP failed; cleared when probe_tcp.c allows a retry */
	/* WireGuard got no answer. The path may not be to blame, so the flaw is cleared as soon as
	 * WireGuard works on any path. */
	FLAW_SILENT,
	/* WireGuard failed here just after working on another path. The flaw stays until there is a
	 * sign of repair or an operator asks for a new measurement. */
	FLAW_BLOCKED,
};

struct path {
	enum path_kind kind; /* PATH_KIND_NONE if the slot is empty */
	struct uid relay;
	struct ip vtep;     /* where to send VXLAN packets to use this path; may be empty */
	struct endpoint wg; /* where to send WireGuard packets to use this path */
	struct path_history history;
	enum path_flaw flaw;
	uint8_t n_tcp_failures;
	struct instant tcp_failed_at;
	/* For a relayed path: when it was added, and when we must next ask the relay to keep
	 * forwarding. */
	struct instant added_at, renew_at;
};

struct want_via paths_via(const struct route_ctx *ctx, const struct uid *uid);

/* Whether it is no fault if the two nodes cannot reach each other directly, because NAT separates
 * them or their underlays are of different families. */
bool paths_are_apart(const struct route_ctx *ctx, const struct uid *uid);
/* Whether the peer's underlay is of the other address family, and no path bridges the gap. */
bool paths_lack_family(const struct route_ctx *ctx, const struct member *member);

/* ---- move.c */

/* Call this when io/ reports that it has applied the ACTION_FORWARD with this serial, to probe the
 * peers whose path it changed. It finds them by comparing with the previous serial, so call it
 * before storing the report in node->kernel. */
void move_kernel_reported(struct route_ctx *ctx, uint64_t serial);

/* ---- probe.c, probe_tcp.c */

struct prober {
	uint32_t number; /* the sequence number of the next probe */
	size_t n, cap;
	struct sent_probe {
		struct history_probe probe;
		enum path_slot slot;
		bool is_lost;
		struct instant at;
		/* When a later probe was first answered; "never" until then. */
		struct instant overtaken_at;
	} * unanswered; /* the probes that await an answer, oldest first */
	struct instant due, round_at;
	/* When the route's probes were last answered again after an outage. */
	struct instant revived_at;
	struct instant hurries_until, compares_until;
	/* Limits prolonged fast probing. Each fast round moves this time further into the future,
	 * and the rounds slow down once it is about 90 s ahead. */
	struct instant paid_at;
	struct instant doubts_paid_at; /* the same for the budget of doubt.c */
	struct ratelimit shared_doubts;
	uint8_t peer_loss_percent; /* the loss that the peer reported in its last probe */
	bool is_silent;            /* the route's probes have gone unanswered for several seconds */
};

struct tcp_prober {
	struct instant due;
	uint32_t number;  /* identifies the running test; 0 if there is none */
	uint8_t n_failed; /* the number of consecutive tests that failed while UDP probes passed */
	bool is_lost;
	bool is_wanted; /* an operator is waiting for the result */
};

void probe_tcp_ended(struct route_ctx *ctx, const struct tcp_test *test);

/* ---- punch.c */

struct punch {
	struct instant began; /* when the last attempt began; "never" if the first one is due */
	int64_t pause_ms;     /* from then until the next one */
};

/* ---- peers.c */

enum {
	/* With up to this many peers, we probe all of them, at a cost of 600 bytes a second for
	 * each that is awake. In a larger cluster we probe only a sample. */
	PEERS_ALL_MAX = 29,
	PEERS_SAMPLE = 16,
	PEERS_SAMPLE_MAX = 128,
	/* How long a pair stays awake after its last packet. The fast path shows the kernel only
	 * one packet of a flow every ten seconds. */
	PEERS_AWAKE_MS = 40000,
	PEERS_REVIEW_MS = 10000,
};

/* After a pair leaves a working path, the new path is on trial until first a probe and then a TCP
 * test have passed over the route. A failure during the trial marks the path as flawed quickly, so
 * that the pair can move back. */
enum peer_trial { TRIAL_NONE, TRIAL_AWAITS_ANSWER, TRIAL_AWAITS_TCP };

struct peer {
	struct uid uid;
	uint64_t nonce; /* identifies the peer's current agent process */
	uint16_t block; /* the block that contains the peer's overlay address */
	struct mac nic; /* the source MAC of the peer's native packets; zero if we accept none */
	bool shares_home;

	struct path paths[SLOTS];
	/* The path that pod traffic takes. SLOT_NONE if both nodes are behind NAT and have not
	 * found a path yet. */
	enum path_slot chosen;
	bool has_moved; /* `chosen` differs from the default path to this peer */
	bool disagrees; /* the peer is using a different path from ours */
	enum peer_trial trial;
	uint64_t serial; /* the serial of the ACTION_FORWARD with the last path change */
	/* When to conclude that the chosen path blocks WireGuard, if its own probes keep passing
	 * while those sent through WireGuard go unanswered. */
	struct instant flawed_at;
	/* Until this time, another pair needs our direct link to this peer as part of its relayed
	 * path. Meanwhile we probe faster, and return from our own relay to the direct path sooner
	 * than usual. */
	struct instant needed_until;
	enum relay_reason reason; /* why the pair is relayed; published in our member record */
	size_t relay_cursor;      /* where in the member list the search for a relay continues */
	/* While a node behind NAT is the relay: the earliest time to try a public one again. */
	struct instant public_relay_at;
	/* Timers with which relay.c tests whether the two hosts can still connect directly. */
	struct instant host_due, host_dial_at;

	struct path_history route;
	struct prober prober;
	struct tcp_prober tcp;
	struct punch punch;
	struct direction_test direction_test;
	struct path_verdict verdict;

	/* In a large cluster, an entry outside the sample is kept only to remember the chosen path.
	 * In a small one, the sample contains all peers. */
	bool is_sampled;
	struct instant sampled_until;
	struct instant busy_until; /* until then, traffic keeps the pair awake */
};

struct peers {
	size_t n, cap;
	struct peer **items; /* one separately allocated entry per peer, sorted by uid */
	size_t n_sampled, n_hurried;
	uint32_t n_probes, n_tests; /* running totals, used for sequence numbers */
	struct instant due;         /* when the next probe round or `review_at` is due */
	/* After a sign of CPU starvation, extra probes, relay searches and direction tests are
	 * suspended until this time. */
	struct instant starved_until;
	/* No pair of the sample rests before `roused_until`. Before `asked_until`, an operator is
	 * looking at this node's status, and our probes rouse the peers too. */
	struct instant roused_until, asked_until;
	/* The state of the member list and of the ledger when we last checked. If either changes,
	 * we review which peers to probe. */
	uint64_t members_digest, view_version;
	struct instant review_at, reviewed_at;
};

/* Returns the paths and probe state of this peer, or NULL if it has no entry. */
struct peer *peers_find(const struct peers *peers, const struct uid *uid);
bool peers_are_sampled(const struct route_ctx *ctx);
/* Probes this peer immediately at an operator's request, and retries the paths on which TCP or
 * WireGuard has failed before. */
void peers_measure(struct route_ctx *ctx, const struct uid *uid);
/* Keeps the pair awake for a while, and in the sample, because there is traffic for this peer. */
void peers_wake(struct route_ctx *ctx, const struct uid *uid);
/* Wakes the pairs with the owners of these blocks, to which this node has just sent packets. */
void peers_follow_traffic(struct route_ctx *ctx, const struct bitmap *blocks);
/* Re-evaluates the paths to all peers. Call this when our own network situation changes, for
 * example when we detect a NAT. */
void peers_follow_all(struct route_ctx *ctx);

/* ---- rest.c */

/* Call this when a person asks about the network. The status describes the whole cluster, so this
 * wakes the pairs of the other nodes as well as ours. */
void rest_operator_asks(struct route_ctx *ctx);

/* ---- relay.c, relay_carry.c */

struct relays {
	/* `known` is set once the member records have told us which pairs we relay for. Until then,
	 * the previous agent's relay entries stay in the kernel, so that a restart does not
	 * interrupt those pairs. */
	bool known;
	size_t n_carried, cap_carried;
	struct carried_pair {
		/* The node that asked us to relay, and its peer. Each is identified by the number
		 * of a block that it owns. */
		uint16_t asker, other;
		/* When we stop relaying. This is "never" while the requesting node's record lists
		 * us as the relay. */
		struct instant until;
	} * carried; /* the pairs that we relay for, sorted by (asker, other) */
	struct instant sweep_at;
};

/* Returns the name of the node that relays our packets to this peer, or NULL if they are not
 * relayed. */
const char *relay_name_to(const struct route_ctx *ctx, const struct uid *uid);
/* Finds the relay that `origin` uses for `peer`, according to its member record. A NULL `peer`
 * matches any peer. Returns false if there is no such relay. */
bool relay_find_entry(const struct route_ctx *ctx, const struct uid *origin, const struct uid *peer,
		      struct relay_entry *ret);
/* Lists our relayed peers in our member record. The list is valid until the end of the step. */
void relay_complete_record(const struct route_ctx *ctx, struct member_body *body);
/* Call this for each message received from a peer. A message on a direct connection shows that the
 * two hosts can reach each other, which helps to explain why a pair is relayed. */
void relay_heard(struct route_ctx *ctx, const struct conn *conn);

/* ---- nat.c */

struct nat {
	bool is_behind; /* this node is behind NAT, and the nexthops reflect that */
	struct instant observe_at;
	struct endpoint observed; /* the last answer */
	struct uid asked; /* the node that we have asked for our address and port outside the NAT */
	/* The node in our own home to which the router forwards Weft's ports, or zero. */
	struct uid public_node;
};

/* Whether this node or the peer is behind NAT. */
bool nat_separates(const struct route_ctx *ctx, const struct uid *peer);

/* ---- wg.c */

/* Why a pair of nodes does not use the transport that its encryption rule demands. */
enum wg_blocker {
	BLOCKER_NONE,
	BLOCKER_MOVING, /* the switch is in progress, which takes a few seconds */
	/* No answer on the wanted transport: the peer's agent is down, or the UDP port is
	 * blocked. */
	BLOCKER_NO_ANSWER,
	BLOCKER_UNHEARD,    /* we lack the peer's member record, so its routes stay unchanged */
	BLOCKER_OWN_ERROR,  /* this node cannot use WireGuard; wg_trouble_text() says why */
	BLOCKER_OWN_KERNEL, /* our kernel rejects the pair's configuration */
	BLOCKER_PEER_ERROR, /* the peer cannot use WireGuard; wg_facts.trouble says why */
	/* The peer publishes no WireGuard key: its agent is down, or too old to support
	 * encryption. */
	BLOCKER_NO_KEY,
	BLOCKER_FALSE_KEY, /* the peer has not proved that it owns its published WireGuard key */
};

/* The encryption state between this node and one peer, as shown in the status report. */
struct wg_facts {
	enum transport transport, wanted;
	bool sealed;       /* unencrypted packets are neither sent nor accepted */
	bool must_encrypt; /* the rule of either node is "all" */
	bool key_unacked;  /* the peer has not shown that it knows our new WireGuard key */
	enum wg_blocker blocker;
	enum wg_trouble trouble; /* why the peer cannot use WireGuard */
	struct wg_pk pk;         /* the peer's WireGuard public key; zero if it has none */
};

struct wg_pair_key {
	/* A hash of the peer's WireGuard key and proof of ownership when we last checked them, or
	 * 0. */
	uint64_t claim;
	/* The peer's verified WireGuard key and UDP port. The port is 0 if it has no valid key. */
	struct want_wg_peer peer;
	bool is_false; /* the peer publishes a key, but the key is not its own */
};

/* What the peer's member record says. */
struct wg_pair_peer {
	bool heard; /* we have a record with an address; if not, `rule` is the last one known */
	bool is_public;
	enum encrypt_rule rule;
	enum wg_trouble trouble;
	uint64_t nonce; /* identifies the peer's current agent process */
};

struct wg_pair {
	struct uid uid;
	/* Determines where we send the pair's packets and where we accept them. */
	enum wg_state state;
	struct instant timeout; /* when ON_TIMEOUT happens */
	struct wg_pair_peer peer;
	struct wg_pair_key key;
	bool warned; /* we have logged that the peer's key is false */
	/* The pair must be evaluated again, because our underlay address, WireGuard key or
	 * encryption settings have changed. */
	bool stale;
	uint8_t n_probes;   /* the number of probes sent since the pair last made progress */
	struct instant due; /* when to send the next probe */
	/* A value that our probes carry and the answers echo. It changes whenever the wanted
	 * transport or a WireGuard key does, so that a late answer to an older probe is not taken
	 * as proof that the new configuration works. */
	uint64_t attempt_id;
	uint64_t serial; /* the serial of the ACTION_FORWARD with the pair's last change */
	/* The serial of the ACTION_FORWARD that blocked unencrypted traffic; 0 if it was already
	 * blocked when the agent started. */
	uint64_t seal_serial;
};

struct wg_own_device {
	bool wanted;
	/* The number of pairs that use WireGuard, or are switching to or from it. */
	uint32_t n_open;
	struct instant until; /* when the WireGuard device is, or was, removed for lack of use */
	uint32_t linger_ms;
	uint64_t serial; /* the serial of the ACTION_FORWARD with the device's last change */
	uint8_t secret_key[32];
	struct wg_pk pk;
	struct wg_claim claim;
};

struct wg {
	size_t n, cap;
	struct wg_pair *pairs; /* the encryption state for each peer that has any, sorted by uid */
	size_t cursor; /* pairs are processed in batches; the next batch starts at this index */
	struct instant due; /* the earliest deadline of any pair */
	struct instant next_tick;
	uint32_t n_asking;  /* the number of pairs that do not want VXLAN */
	uint32_t n_unacked; /* the number of pairs for which wg_pair_may_lack_our_key() holds */
	size_t n_keys, cap_keys;
	/* Sorted hashes of the peers' valid WireGuard public keys, used to reject a key that
	 * another peer already has. */
	uint64_t *key_sums;
	uint64_t n_attempts;
	uint64_t view_version, view_generation, n_rowless;
	enum encrypt_rule rule; /* the rule that this node publishes; see strictest_rule() */
	struct ip address;      /* our underlay address, or the last known one if we have none */

	/* Our WireGuard key, as stored in the file wg.log. Its uid is zero if there is no key
	 * yet. */
	struct record_wg key;
	/* A new WireGuard key that is being written to wg.log. Its uid is zero if there is none. */
	struct record_wg storing;
	bool store_failed;
	struct wg_own_device device;
	bool shown;              /* our member record publishes our WireGuard public key */
	enum wg_trouble trouble; /* why we cannot use WireGuard; published in our member record */
	struct instant grace_until, store_at, key_due;

	uint32_t client; /* the weftctl client waiting for a WireGuard key rotation, or 0 */
	struct instant answer_at; /* the deadline for answering `client` */
};

void wg_start(struct route_ctx *ctx, const struct start *start);
/* Call this when the node's underlay address changes or it detects a NAT, since either can change
 * which pairs must be encrypted. */
void wg_address_changed(struct route_ctx *ctx);
/* Whether packets to this address of a node may cross a network that others can read. */
bool wg_is_public(const struct config *settings, struct ip address);
/* Whether this node must encrypt only because it, or a peer, has a public address. */
bool wg_is_needed_by_default(const struct route_ctx *ctx);

/* The following lookups have no side effects and do not decode member records. */
void wg_facts(const struct route_ctx *ctx, const struct uid *uid, struct wg_facts *ret);
enum transport wg_transport_to(const struct route_ctx *ctx, const struct uid *uid);
/* Returns the MTU for a new pod. It leaves room for WireGuard's headers if this node needs a
 * WireGuard device. */
uint32_t wg_pod_mtu(const struct route_ctx *ctx);
/* Returns why this node cannot set up its WireGuard device, and how to fix that. Returns an empty
 * string if nothing has failed. */
const char *wg_trouble_text(const struct route_ctx *ctx);
/* Whether this node must encrypt to every peer but has no working WireGuard device. */
bool wg_cut_off(const struct wg *wg);
/* Returns the WireGuard part of our member record. */
struct member_wg wg_own_part(const struct wg *wg);

/* ---- wg_key.c */

#define WG_KEY_TAG (UINT64_C(6) << 56)

void wg_key_stored(struct route_ctx *ctx, int error, const char *text);
void wg_key_rotate(struct route_ctx *ctx, const struct request *request);
void wg_key_client_gone(struct route_ctx *ctx, uint32_t client);

/* ---- wg_pair.c */

/* Decides again whether traffic to this peer is encrypted, and adds or removes its struct wg_pair
 * as needed. `body` is the peer's member record, or NULL if it has none. Call this before
 * route_member_changed(), which copies the result into the nexthop table. */
void wg_pairs_follow(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body);

/* ---- route.c */

struct route_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	/* Shortcuts to members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	size_t n_found;
	/* A copy of the routes found in the kernel at startup. Once the ledger is available,
	 * route_resume() recovers the peers' paths from them and frees the copy. */
	struct found_route *found;
	struct peers peers;
	struct channels channels;
	struct path_faults faults;
	struct direction_tests direction_tests;
	struct nat nat;
	struct native_routing native_routing;
	struct relays relays;
	struct wg wg;
	struct forwarding forwarding;
};

void route_init(struct route_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
		struct ipam_ctx *ipam);
void route_start(struct route_ctx *ctx, const struct start *start);
/* Call this when a member record has changed. `body` is NULL if the record was removed. */
void route_record_changed(struct route_ctx *ctx, const struct uid *uid,
			  const struct member_body *body);
void route_datagram(struct route_ctx *ctx, const struct datagram *datagram);
void route_done(struct route_ctx *ctx);
void route_run(struct route_ctx *ctx);
struct instant route_deadline(const struct route_ctx *ctx);
