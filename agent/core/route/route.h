/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides how packets reach the pods of each peer, and measures whether they do (protocol.md 3.10).
 *
 * The ledger says which peer owns a block, and the peer's record says where that peer is. desired.c
 * joins the two in a table of nexthops (nexthop.c), and emits the table at the end of a step.
 * Nothing here changes the kernel: io/dataplane compares the table with the kernel's routes, and
 * writes the difference.
 *
 * THE TRANSPORT. wg.c decides whether a pair of nodes uses VXLAN or WireGuard, and lan.c keeps
 * VXLAN closed on a foreign network. They follow rules, and no measurement overrides them.
 *
 * THE PATHS. A peer (peers.c) has a few paths for that transport (paths.c): native, direct to each
 * of its endpoints (nat.c), and through a relay. A probe can take any of them through the kernels,
 * while pods' packets stay where they are.
 *
 * THE PROBES. probe.c sends a probe along the route of pods about once a second. If that is in
 * trouble, it also probes the paths, and it goes on probing those that it would prefer. A probe is
 * lost only if the peer has answered a later one, so a stopped or starved agent moves nothing. The
 * route and each path have one history (history.c): loss, round-trip time and MTU.
 *
 * THE CHOICE. The node with the smaller uid chooses for the pair, with one pure function
 * (choice.c). It marks its probes on the chosen path, and the peer follows, as in ICE (RFC 8445).
 *
 *   trouble --> relay.c finds a relay --> all three kernels --> its probes --> the pair
 *                                         install it            beat the path  moves
 *
 * Only the route can show whether TCP (probe_tcp.c) and WireGuard pass. A path that fails there
 * gets a flaw, which raises its cost. A restarted agent reads each choice from the kernel.
 *
 * THE VERDICT. verdict.c names the state of the route for the status. direction_test.c tells a
 * silent agent from a broken link, and path_faults.c tells the other nodes.
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/sign.h"
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/route/history.h"

struct route_ctx;

/* ---- nexthop.c */

enum { NEXTHOPS_NO_BLOCK = UINT16_MAX, NEXTHOPS_CHANGES_MAX = 2048 };

/* As in struct want_nexthop. All zero for a peer in the tunnel. */
struct nexthop_transport {
	enum transport transport;
	bool sealed, standby;
	struct want_wg_peer wg;
	struct want_via via;
};

struct nexthop {
	struct uid uid;
	struct ip dst;   /* its underlay address; none: not known, the kernel may know more */
	bool native : 1; /* as in struct want_nexthop */
	bool has_transport : 1; /* in nexthops.transports */
	bool routed : 1;        /* the kernel has, or had, routes to it */
	struct mac nic;
	uint16_t hop;   /* the last 16 bits of its next hop, never 0 */
	uint16_t first; /* its lowest block */
	uint16_t mtu;   /* as in want_nexthop */
};

struct nexthops {
	struct uid self;
	struct prefix range;
	uint8_t dst_len; /* address length of the underlay; `changes` omits this */
	bool keepalive;  /* for all WireGuard peers; `changes` omits this too */
	size_t n, cap, cap_macs;
	struct nexthop *peers; /* owned; in order of hop */
	uint64_t *macs;        /* owned; a sorted index: each peer's MAC << 16 | hop */
	size_t n_transports, cap_transports;
	struct nexthops_transport {
		struct uid uid;
		struct nexthop_transport transport;
	} * transports; /* owned; in order of uid */
	uint32_t n_blocks;
	struct nexthops_block {
		uint16_t hop;           /* of its owner; 0: none */
		uint16_t next;          /* the next block of the same owner */
	} * blocks;                     /* owned */
	bool changed;                   /* since nexthops_export() */
	size_t n_changes, cap_changes;  /* 0 while `changed` is set: too many to list */
	struct nexthop_change *changes; /* owned */
};

void nexthops_init(struct nexthops *nexthops, const struct uid *self, struct prefix range);

/* Returns the peer's lowest block, or NEXTHOPS_NO_BLOCK. blocks[].next links the others. */
uint32_t nexthops_first_of(const struct nexthops *nexthops, const struct uid *uid);

/* ---- desired.c */

struct forwarding {
	struct nexthops nexthops;
	uint64_t version, generation;      /* of the view that the nexthops follow */
	uint64_t serial;                   /* of the last ACTION_FORWARD */
	uint64_t n_rowless;                /* nexthops that were removed with their rows */
	bool node_changed, blocks_changed; /* since the last ACTION_FORWARD */
	bool serial_awaited;               /* emit the action even if nothing has changed */
	bool begun;                        /* the first ACTION_FORWARD was emitted */
	uint32_t overlay_ip;               /* as in the last ACTION_FORWARD */
	bool overlay_ip_lost;
	size_t n_gateways;
	const struct want_gateway *gateways; /* core/access owns them */
	bool peers_known;                    /* from now on io/ removes what is not wanted */
	bool isolates;                       /* the last list of pods had an isolated one */
};

/* Call this when the underlay changes, or when pods change other than by ACTION_ATTACH and
 * ACTION_DETACH. It is expensive: all pods are listed, and io/ checks all its kernel objects. */
void route_node_changed(struct route_ctx *ctx);
void route_blocks_changed(struct route_ctx *ctx);
/* Call this with each ACTION_ATTACH. */
void route_pod_attached(struct route_ctx *ctx, uint32_t ip);
/* Call this after the member's record was added, changed or removed. */
void route_member_changed(struct route_ctx *ctx, const struct uid *uid);
/* Call this after our copy of the ledger got a new version or was replaced. `is_behind`: the last
 * process had a newer one, so the kernel may hold good routes that this copy lacks. */
void route_view_changed(struct route_ctx *ctx, bool is_behind);
void route_range_changed(struct route_ctx *ctx);
void route_underlay_changed(struct route_ctx *ctx);
/* Call this only at the end of a step, because the action points into the table of nexthops. */
void route_emit(struct route_ctx *ctx);

/* ---- lan.c */

void lan_start(struct route_ctx *ctx, const struct start *start);
void lan_address_lost(struct route_ctx *ctx);
void lan_heard(struct route_ctx *ctx, const struct conn *conn, const struct message *message);

/* ---- native_routing.c */

struct native_routing {
	bool accepts; /* peers may send over the link */
	/* After a restart with --native-routing=off, native packets are still accepted until this
	 * time. */
	struct instant closes;
};

/* The MAC for our record; zero: this node wants no native routes, or can have none. */
struct mac native_routing_own_nic(const struct route_ctx *ctx);

/* ---- path_ends.c */

struct path_ends {
	const struct member *member; /* the peer */
	uint32_t own_ip, peer_ip;
	uint64_t peer_nonce;
	uint64_t hash; /* equal on both nodes if each knows the other's process and address */
	bool has_mirror;
};

/* Returns false if the path cannot be probed: one of the two nodes has no overlay address or
 * answers no probes, or no transport connects them. */
bool path_ends_find(const struct route_ctx *ctx, const struct uid *uid, struct path_ends *ret);
/* Returns the owner of the block, or NULL. */
const struct member *path_ends_member_of(const struct route_ctx *ctx, uint16_t block);

/* ---- channel.c */

struct channels {
	struct instant dial_at;
	size_t n, cap;
	struct channel {
		struct uid uid;
		uint64_t nonce; /* of the peer's process */
		uint8_t send_key[16], receive_key[16];
		bool has_probe, has_request;
		uint32_t newest_probe,
			newest_request; /* their numbers; the second is for relay.c */
		uint32_t missing;       /* as in an answer to the newest probe */
	} * items;                      /* owned; in order of uid */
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
	uint32_t minute; /* the same by the wall clock */
	uint32_t rtt_us;
	uint16_t size; /* of the largest packet that reaches the peer */
	uint8_t loss_percent;
	uint8_t unreachable; /* enum unreachable */
	bool cut;            /* while unreachable: the agents cannot connect either */
	bool is_faulty;      /* this pair is to blame, and not one of a relay's links */
	bool announced;      /* its fault should be announced in our record */
};

struct peer;

/* NULL: this peer is not probed now. */
const struct path_verdict *verdict_find(const struct route_ctx *ctx, const struct uid *uid);
/* Whether probes that are under way may soon change the verdict. */
bool verdict_is_unsettled(const struct route_ctx *ctx, const struct peer *peer);

/* The state as it is reported, which includes the direction of a fault. */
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
	enum direction_test_result result; /* VOID until the answer */
	bool heard;                        /* a beacon has arrived since our request */
	bool vouched;                      /* INDIRECT: a neighbour has reached the peer */
	uint64_t ends;                     /* the hash of the path's ends when the test began */
	struct instant at; /* NONE: the earliest start of a test; otherwise its timeout */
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
	} * responders; /* owned */
	struct instant due;
};

void direction_test_received(struct route_ctx *ctx, struct conn *conn,
			     const struct direction_test_message *direction_test);
void direction_test_indirect_reply(struct route_ctx *ctx, const struct conn *conn,
				   const struct helper *answer);

/* ---- path_faults.c */

struct path_faults {
	uint8_t unreachable_from_all; /* enum unreachable: this node blames itself */
	uint32_t unreachable_minute;
	struct path_fault cause; /* from status/report_causes.c */
	size_t n_announced;
	struct path_fault announced[PATH_FAULTS_MAX]; /* in our record */
	struct instant announce_at, announced_at;
};

/* Describes the worst fault of a peer whose verdict is faulty. */
struct path_fault path_fault_of(const struct peer *peer);
/* Puts this cause into our record. A zeroed one withdraws it. */
void path_faults_set_cause(struct route_ctx *ctx, struct path_fault cause);

/* ---- paths.c */

enum { PATH_MTU_MIN = 576 }; /* RFC 791 section 3.1 */

/* The places in a peer's list of paths. */
enum path_slot {
	SLOT_NONE,              /* always empty */
	SLOT_ROUTE = SLOT_NONE, /* of a probe that names no path */
	SLOT_NATIVE,
	SLOT_DIRECT, /* to the peer's own address */
	SLOT_OUTER,  /* to the outside of its NAT, as its record has it */
	SLOT_SEEN,   /* to where its probes come from */
	SLOT_RELAY,
	SLOT_OTHER_RELAY,
	SLOTS
};

/* What has failed on the route while it used a path whose own probes passed. */
enum path_flaw {
	FLAW_NONE,
	FLAW_NO_TCP,  /* until probe_tcp.c allows another try */
	FLAW_SILENT,  /* WireGuard; until it works on another path, since it may work on none */
	FLAW_BLOCKED, /* WireGuard, just after it has worked elsewhere; until there is news */
};

struct path {
	enum path_kind kind; /* none: the slot is empty */
	struct uid relay;
	struct ip vtep;     /* VXLAN takes this path if it is sent here; or none */
	struct endpoint wg; /* the same for WireGuard */
	struct path_history history;
	enum path_flaw flaw;
	uint8_t n_tcp_failures;
	struct instant tcp_failed_at;
	struct instant added_at, renew_at; /* of a relay */
};

struct want_via paths_via(const struct route_ctx *ctx, const struct uid *uid);

/* ---- move.c */

/* Call this before the new report replaces the old one. */
void move_kernel_reported(struct route_ctx *ctx, uint64_t serial);

/* ---- probe.c, probe_tcp.c */

struct prober {
	uint32_t number; /* of the next probe */
	size_t n, cap;
	struct sent_probe {
		struct history_probe probe;
		enum path_slot slot;
		bool is_lost;
		struct instant at;
		struct instant overtaken_at; /* by the answer to a later probe; or never */
	} * unanswered;                      /* owned; the oldest first */
	struct instant due, round_at;
	struct instant revived_at; /* the end of the last silence */
	struct instant hurries_until, compares_until;
	struct instant paid_at;    /* a leaky bucket: the hurried rounds so far are paid off then */
	uint8_t peer_loss_percent; /* as its last probe says */
	bool is_silent;            /* the route has not answered for seconds */
};

struct tcp_prober {
	struct instant due;
	uint32_t number;  /* of the running test; 0: none */
	uint8_t n_failed; /* in a row, while UDP passed */
	bool is_lost;
	bool is_wanted; /* an operator waits for the result */
};

void probe_tcp_ended(struct route_ctx *ctx, const struct tcp_test *test);

/* ---- peers.c */

enum {
	PEERS_ALL_MAX = 29, /* a peer costs 600 bytes a second; more peers are sampled */
	PEERS_SAMPLE = 16,
	PEERS_AWAKE_MAX = 128,
	PEERS_REVIEW_MS = 10000,
};

/* What a pair that has left a working path must still see on the route. */
enum peer_trial { TRIAL_NONE, TRIAL_AWAITS_ANSWER, TRIAL_AWAITS_TCP };

struct peer {
	struct uid uid;
	uint64_t nonce; /* of its process */
	uint16_t block; /* of its overlay address */
	struct mac nic; /* we accept its native packets from there; or zero */
	bool shares_home;

	struct path paths[SLOTS];
	enum path_slot chosen; /* none: two nodes behind NAT have found no path yet */
	bool has_moved;        /* else `chosen` follows the peer's record */
	bool disagrees;        /* the peer uses another path */
	enum peer_trial trial;
	uint64_t serial;             /* of the `struct forward` with the last move */
	struct instant flawed_at;    /* if the route stays silent while the chosen path answers */
	struct instant needed_until; /* another pair wants to be relayed over this link */
	enum relay_reason reason;    /* in our record */
	struct instant host_due,
		host_dial_at; /* relay.c tests whether the hosts reach each other */

	struct path_history route;
	struct prober prober;
	struct tcp_prober tcp;
	struct direction_test direction_test;
	struct path_verdict verdict;

	struct instant sampled_until;
	bool is_busy;    /* it is in the sample because it has traffic */
	bool is_resting; /* it is outside the sample, and stays only for its choice of path */
};

struct peers {
	size_t n, cap;
	struct peer **items; /* owned, like each; in order of uid */
	size_t n_resting, n_hurried;
	uint32_t n_probes, n_tests;            /* so far */
	struct instant due;                    /* the earliest of all */
	struct instant starved_until;          /* this process has lately been short of CPU time */
	uint64_t members_digest, view_version; /* when a review was last planned */
	struct instant review_at, reviewed_at;
};

/* NULL: this peer is not probed now. */
struct peer *peers_find(const struct peers *peers, const struct uid *uid);
bool peers_are_sampled(const struct route_ctx *ctx);
/* An operator asks: probes this peer at once, and gives its flawed paths another try. */
void peers_measure(struct route_ctx *ctx, const struct uid *uid);
/* Keeps probing this peer for a while, even outside the sample. */
void peers_watch(struct route_ctx *ctx, const struct uid *uid);
/* Adds the owners of these blocks to the sample. */
void peers_follow_traffic(struct route_ctx *ctx, const struct bitmap *blocks);
/* Call this when this node's own place in the network has changed. */
void peers_follow_all(struct route_ctx *ctx);

/* ---- relay.c, relay_carry.c */

struct relays {
	bool known, notes_flows; /* as in struct want_relays */
	size_t n_carried, cap_carried;
	struct carried_pair {
		uint16_t asker, other; /* blocks; in this order */
		struct instant until;  /* never: the asker's record lists it */
	} * carried;                   /* owned */
	struct instant sweep_at;
};

/* Returns the name of the node through which our packets reach this peer, or NULL. */
const char *relay_name_to(const struct route_ctx *ctx, const struct uid *uid);
/* Returns false unless the record of `origin` names a relay for this peer; NULL: for any. */
bool relay_find_entry(const struct route_ctx *ctx, const struct uid *origin, const struct uid *peer,
		      struct relay_entry *ret);
struct bytes relay_own_entries(const struct route_ctx *ctx); /* in the step's arena */
/* Call this for each message of a peer. */
void relay_heard(struct route_ctx *ctx, const struct conn *conn);

/* ---- nat.c */

struct nat {
	bool is_behind; /* as the nexthops have it */
	struct instant observe_at;
	struct uid asked; /* where it sees us */
};

/* Whether this node or the peer is behind NAT. */
bool nat_separates(const struct route_ctx *ctx, const struct uid *peer);

/* ---- wg.c */

enum pair_rule {
	PAIR_PLAIN,
	PAIR_MAY,  /* encrypted if both nodes can */
	PAIR_MUST, /* encrypted, or without a route */
};

/* Why a pair does not use the transport that its rule demands. */
enum wg_blocker {
	BLOCKER_NONE,
	BLOCKER_MOVING,     /* for a few seconds */
	BLOCKER_NO_ANSWER,  /* on `wanted`: its agent is away, or that UDP port is blocked */
	BLOCKER_UNHEARD,    /* no record of the peer; its routes stay as they are */
	BLOCKER_OWN_ERROR,  /* wg_trouble_text() has the message */
	BLOCKER_OWN_KERNEL, /* our kernel rejects the pair's configuration */
	BLOCKER_PEER_ERROR, /* see `trouble` */
	BLOCKER_NO_KEY,     /* its agent is away, or too old for encryption */
	BLOCKER_FALSE_KEY,  /* it has not proved that the key is its own */
};

/* The state of one pair, as the status shows it. */
struct wg_facts {
	enum transport transport, wanted;
	bool sealed; /* unencrypted packets are neither sent nor accepted */
	enum pair_rule rule;
	enum encrypt_rule by; /* the --encrypt that decides; AUTO for a plain pair */
	bool by_peer;         /* `by` is the peer's setting, and ours demands less */
	bool key_unacked;     /* the peer has not shown that it knows our new key */
	enum wg_blocker blocker;
	enum wg_trouble trouble; /* the peer's */
	struct wg_pk pk;         /* the peer's; zero: none */
};

/* A node's encryption settings, from which the rule of each of its pairs follows. */
struct wg_policy {
	enum encrypt_rule rule;
	/* The node's address, with the length of the widest trusted network around it. */
	struct ip_prefix trusted;
};

struct wg_pair_key {
	uint64_t claim;           /* a hash of the key and proof that were checked last; 0: none */
	struct want_wg_peer peer; /* port 0: no valid key */
};

struct wg_pair {
	struct uid uid;
	enum pair_rule rule;
	enum encrypt_rule by;
	enum wg_trouble trouble;
	enum transport transport, wanted;
	unsigned used; /* a bit for each transport on which the peer may send */
	bool by_peer, heard, false_key, warned;
	bool was_on_wg;   /* since its routes last used the tunnel */
	bool rebooted;    /* a MAY pair: the peer has a new series of keys, and has not answered */
	bool key_unacked; /* our key was replaced, and it has not answered since */
	bool has_rule;    /* the peer's rule is not AUTO */
	bool is_public;   /* one of the two has a public address */
	bool stale;       /* this node has changed since the pair was last followed */
	bool is_new;      /* only within one call */
	uint8_t n_probes; /* since the last progress */
	struct wg_pair_key key;
	uint64_t key_series;   /* of its last valid key; 0: none yet */
	uint64_t nonce;        /* of the peer's process */
	uint64_t token;        /* of our probes; a new one with each wanted transport and key */
	uint64_t serial;       /* of the `struct forward` with its last change */
	uint64_t seal_serial;  /* of the one that sealed it; 0: sealed before our start */
	struct instant due;    /* of the next probe */
	struct instant closes; /* the peer has left the other transports: they close then */
	struct instant seals;  /* a MUST pair stops using the tunnel then at the latest */
};

struct wg_own_device {
	bool wanted;
	uint32_t n_open;      /* pairs */
	struct instant until; /* when an unneeded device is, or was, removed */
	uint32_t linger_ms;
	uint64_t serial; /* of the `struct forward` with its last change */
	uint8_t secret_key[32];
	struct wg_pk pk;
	struct wg_claim claim;
};

struct wg {
	size_t n, cap;
	struct wg_pair *pairs; /* owned; in order of uid */
	size_t cursor;         /* the next tick begins here */
	struct instant due;    /* the earliest of all pairs */
	struct instant next_tick;
	uint32_t n_asking;  /* pairs that are not PLAIN */
	uint32_t n_unacked; /* pairs with key_unacked */
	size_t n_keys, cap_keys;
	uint64_t *key_sums; /* owned; ascending: a secret hash of each valid key of a peer */
	uint64_t n_tokens;
	uint64_t view_version, view_generation, n_rowless;
	struct wg_policy policy; /* ours; its address stays while there is no underlay */
	bool ignores_rules;      /* the peers' --encrypt settings have no effect here */

	struct record_wg key;     /* as in wg.log; uid zero: none yet */
	struct record_wg storing; /* uid zero: no write is under way */
	bool store_failed;
	struct wg_own_device device;
	bool shown;              /* our record has the key */
	enum wg_trouble trouble; /* in our record */
	struct instant grace_until, store_at, key_due;

	uint32_t client;          /* waits until the peers have our new key; 0: none */
	struct instant answer_at; /* it is answered then at the latest */
};

void wg_start(struct route_ctx *ctx, const struct start *start);
/* Call this when the node has another address, or has noticed a NAT. */
void wg_address_changed(struct route_ctx *ctx);
/* Whether packets to this address of a node may cross a network that others can read. */
bool wg_is_public(const struct config *settings, struct ip address);
/* Whether this node must encrypt only because it, or a peer, has a public address. */
bool wg_is_needed_by_default(const struct route_ctx *ctx);

/* These functions change nothing and decode no record. */
void wg_facts(const struct route_ctx *ctx, const struct uid *uid, struct wg_facts *ret);
enum transport wg_transport_to(const struct route_ctx *ctx, const struct uid *uid);
/* The MTU for a new pod. It allows for WireGuard's headers while this node wants that device. */
uint32_t wg_pod_mtu(const struct route_ctx *ctx);
/* Returns why this node has no WireGuard device, and how to fix that, or an empty string. */
const char *wg_trouble_text(const struct route_ctx *ctx);
/* This node must encrypt with every peer, and has no device, or none yet. */
bool wg_cut_off(const struct wg *wg);
/* Returns the WireGuard part of our member record. */
struct member_wg wg_own_part(const struct wg *wg);

/* ---- wg_key.c */

#define WG_KEY_TAG (UINT64_C(6) << 56)

void wg_key_stored(struct route_ctx *ctx, int error, const char *text);
void wg_key_rotate(struct route_ctx *ctx, const struct request *request);
void wg_key_client_gone(struct route_ctx *ctx, uint32_t client);

/* ---- wg_pair.c */

/* Evaluates the pair again, and adds or removes its entry as needed. `body` is NULL if the peer has
 * no record. Call this before route_member_changed(). */
void wg_pairs_follow(struct route_ctx *ctx, const struct uid *uid, const struct member_body *body);

/* ---- route.c */

struct route_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	size_t n_found;
	struct found_route *found; /* owned; until the first view */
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
/* `body` is NULL if the record is gone. */
void route_record_changed(struct route_ctx *ctx, const struct uid *uid,
			  const struct member_body *body);
void route_datagram(struct route_ctx *ctx, const struct datagram *datagram);
void route_done(struct route_ctx *ctx);
void route_run(struct route_ctx *ctx);
struct instant route_deadline(const struct route_ctx *ctx);
