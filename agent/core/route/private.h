/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of route/, and what its files share. No other subsystem includes this. */
#include "core/ipam/ipam.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/route/route.h"

/* ---- nexthop.c */

/* Adds the peer if it is new. io/ sees no peer whose address the tunnel cannot use. */
void nexthops_set_peer(struct nexthops *nexthops, const struct uid *uid, struct ip dst);
/* Of a peer that was added. */
void nexthops_set_mtu(struct nexthops *nexthops, const struct uid *uid, uint16_t mtu);
void nexthops_set_direct(struct nexthops *nexthops, const struct uid *uid, struct mac card,
			 bool direct);
void nexthops_set_transport(struct nexthops *nexthops, const struct uid *uid,
			    const struct nexthop_transport *transport);
bool nexthop_transport_eq(const struct nexthop_transport *a, const struct nexthop_transport *b);
/* An address implies it. Only a peer that was routed may stay readable for a while (wg.c). */
void nexthops_note_routed(struct nexthops *nexthops, const struct uid *uid);
bool nexthops_was_routed(const struct nexthops *nexthops, const struct uid *uid);
/* Reads all peers: one of them may have wanted the next hop that becomes free. */
void nexthops_remove_peer(struct nexthops *nexthops, const struct uid *uid);
/* An owner that is NULL, or no peer, is none. */
void nexthops_set_block(struct nexthops *nexthops, uint32_t block, const struct uid *owner);

/* As in `struct want_nexthop`; 0: it is no peer. */
uint32_t nexthops_hop_of(const struct nexthops *nexthops, const struct uid *uid);
/* Of one range: the same peers, with the same addresses, next hops and blocks. */
bool nexthops_equal(const struct nexthops *a, const struct nexthops *b);
/* Sets ret->nexthops, and ret->changes, which are valid until the next change. */
void nexthops_lend(struct nexthops *nexthops, struct forward *ret);

/* ---- desired.c */

/* The largest packet for this peer, by its record and by our probes; 0: not known. It does not
 * depend on our own MTU, so no way changes with that. */
uint16_t forward_mtu_to(const struct route_ctx *ctx, const struct uid *uid);

/* Of the ACTION_FORWARD that now ends this step. */
uint64_t forward_next_serial(struct route_ctx *ctx);
/* The nexthops equal those built from scratch. False only if this program is broken. */
bool forward_is_sound(const struct route_ctx *ctx);

/* ---- direct.c */

enum {
	DIRECT_PEERS_MAX = 1024, /* the others stay in the tunnel */
	DIRECT_ROUNDS = 3,
	DIRECT_ROUND_MS = 1000,
	DIRECT_PERIOD_MS = 10000, /* or 100 ms for each peer, if that is longer */
	DIRECT_CLOSING_MS = 30000,
};

/* ---- probe.c */

/* probe.c. forward_member_changed() is called when a path's state or MTU changes. */
/* The largest packet that reaches this peer, PATH_MTU_MIN at least. 0: no limit was found. */
uint16_t paths_mtu(const struct route_ctx *ctx, const struct uid *uid);
struct path *paths_add(struct paths *paths, const struct uid *uid);

/* ---- probe_packet.c */

uint64_t path_ends_token(const struct route_ctx *ctx, const struct uid *uid);
/* Fills in addresses, sender and key. */
void path_ends_send(struct route_ctx *ctx, const struct path_ends *ends, struct datagram datagram);
void path_send_probe(struct route_ctx *ctx, const struct path_ends *ends, enum datagram_via via,
		     uint16_t size);

/* The three receivers of route_datagram(). The first returns false to leave it to the others. */
bool transports_datagram(struct route_ctx *ctx, const struct path_ends *ends,
			 const struct datagram *datagram);
void paths_datagram(struct route_ctx *ctx, const struct path_ends *ends,
		    const struct datagram *datagram);
void direct_datagram(struct route_ctx *ctx, const struct path_ends *ends,
		     const struct datagram *datagram);

/* ---- probe_direction.c */

enum {
	TRIAL_BEACONS = 3,
	TRIAL_PATIENCE_MS = 8000, /* for the link, and again for the answer */
	TRIAL_DIALS_MAX = 4,
	TRIAL_AGAIN_MS = 10000,         /* over a link that exists, and after a void trial */
	TRIAL_AGAIN_DIALLED_MS = 60000, /* else */
};

/* After each lost round of a silent or unreachable path. Sets path->unreachable. */
void path_trials_advance(struct route_ctx *ctx, struct path *path, const struct path_ends *ends);
void path_trials_void(struct route_ctx *ctx, struct path *path);

void path_trials_probed(struct route_ctx *ctx, const struct datagram *probe);
void path_trials_watch(struct route_ctx *ctx);

/* ---- probe_faults.c */

enum {
	PATH_FAULTS_PAUSE_MS = 3000,   /* between two records */
	PATH_FAULTS_KERNEL_MS = 3000,  /* a pass that has failed is retried twice by then */
	PATH_FAULTS_RECORDS_MAX = 256, /* with more, only a suspicion of ourselves is added */
};

/* The path has been measured again, or removed (NULL). */
void path_faults_measured(struct route_ctx *ctx, struct path *path);
void path_faults_run(struct route_ctx *ctx);

/* ---- wg.c */

/* NULL: it has no entry. The pointer lasts until the table changes. */
struct pair *transports_find(const struct transports *transports, const struct uid *uid);
/* For a move of all pairs: 30 s, and more in a large cluster. */
int64_t transports_patience_ms(const struct route_ctx *ctx);
uint32_t transports_device_mtu(const struct route_ctx *ctx);
/* The string that a key signs (protocol.md 3.13). */
void transports_key_statement(const struct uid *uid, struct statement *ret);
/* Of a pair, or of NULL. */
struct nexthop_transport pair_nexthop(const struct pair *pair);
struct instant pair_deadline(const struct pair *pair);
/* The kernel has all that was decided for it. */
bool pair_is_installed(const struct route_ctx *ctx, const struct pair *pair);
/* A bit for each transport that accepts the peer's packets. */
unsigned pair_open_transports(const struct pair *pair);
/* The rotation cannot take its next step because of this pair. */
bool transports_rotation_awaits(const struct transports *transports, const struct pair *pair);

static inline unsigned transport_bit(enum transport transport)
{
	return transport == TRANSPORT_NONE ? 0 : 1U << transport;
}

static inline enum transport transport_of_device(size_t index)
{
	return index == 0 ? TRANSPORT_WG : TRANSPORT_DETOUR;
}

/* ---- wg_keys.c */

/* `in_use`: the kernel has WireGuard routes or peers of the last process. */
void transport_keys_start(struct route_ctx *ctx, bool in_use);
void transport_keys_run(struct route_ctx *ctx);
/* The key of this transport is about to change, or the kernel does not have it yet. */
bool transport_keys_unsettled(const struct route_ctx *ctx, enum transport transport);

/* ---- wg_peer.c */

/* The same on both nodes. */
enum pair_rule pair_rule_of(const struct stance *a, const struct stance *b);

/* The last process has left this route into the peer's blocks. */
void pairs_resume(struct route_ctx *ctx, const struct uid *uid, const struct found_route *route);
/* A probe has come on the wanted transport, and gets an answer. */
void pair_probed(struct route_ctx *ctx, struct pair *pair);
/* Ours was answered. `theirs` is the transport of the peer's routes to us; NONE: it does not
 * want the transport of the probe. */
void pair_answered(struct route_ctx *ctx, struct pair *pair, enum transport theirs);
/* Only an answer can settle this pair. */
bool pair_needs_answer(const struct pair *pair);
/* After a change of this node. The next ticks follow all pairs. */
void pairs_review(struct route_ctx *ctx);
/* weft-wg has a new key: a pair that still uses it is cut off until the peer answers. */
void pairs_forsake(struct transports *transports);

struct route_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct ipam_ctx *ipam;
	struct out *out;
	const struct config *settings;
	const struct ledger *view;
	const struct members *members;
	struct conns *conns;
	const struct keys *keys;
	const struct session *session;
	const struct durable *durable;
	const struct blocks *blocks;
	const struct ipv6 *ipv6;
	const struct pods *pods;

	struct paths paths;
	struct direct direct;
	struct transports transports;
	struct forwarding forwarding;
};
