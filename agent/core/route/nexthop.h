/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ways to all peers (protocol.md 3.10): next hop, address and blocks of each. desired.c sets
 * one peer or one block at a time, and io/ looks them up one at a time. The result depends on what
 * was set, never on the order: a restarted agent wants what the kernel has.
 */
#include "core/api/action.h"

enum { WAYS_NO_BLOCK = UINT16_MAX, WAYS_CHANGES_MAX = 2048 };

/* As in struct want_way. All zero for a peer in the tunnel. */
struct way_lane {
	enum lane lane;
	bool sealed, standby;
	struct want_wg_peer wg[WG_DEVICES];
};

struct way {
	struct uid uid;
	struct ip dst;     /* its underlay address; none: not known, the kernel may know more */
	bool direct : 1;   /* as in struct want_way, like `card` */
	bool has_lane : 1; /* in ways.lanes */
	bool routed : 1;   /* the kernel has, or had, routes to it */
	struct mac card;
	uint16_t hop;   /* the last 16 bits of its next hop, never 0 */
	uint16_t first; /* of its blocks, the lowest */
	uint16_t mtu;   /* as in want_way */
};

struct ways {
	struct uid self;
	struct prefix range;
	uint8_t dst_len; /* of the tunnel's family, 4 at first. Its change is not listed. */
	bool keepalive;  /* for all WireGuard peers. Its change is not listed either. */
	size_t n, cap, cap_macs;
	struct way *peers; /* owned; in order of hop */
	uint64_t *macs;    /* owned; ascending: of each peer its MAC, then 16 bits of hop */
	size_t n_lanes, cap_lanes;
	struct ways_lane {
		struct uid uid;
		struct way_lane lane;
	} * lanes; /* owned; in order of uid */
	uint32_t n_blocks;
	struct ways_block {
		uint16_t hop;          /* of its owner; 0: none */
		uint16_t next;         /* block of that owner */
	} * blocks;                    /* owned */
	bool changed;                  /* since ways_lend() */
	size_t n_changes, cap_changes; /* 0 though changed: there were too many */
	struct way_change *changes;    /* owned */
};

void ways_init(struct ways *ways, const struct uid *self, struct prefix range);
void ways_done(struct ways *ways);

/* Adds the peer if it is new. io/ sees no peer whose address the tunnel cannot use. */
void ways_set_peer(struct ways *ways, const struct uid *uid, struct ip dst);
/* Of a peer that was added. */
void ways_set_mtu(struct ways *ways, const struct uid *uid, uint16_t mtu);
void ways_set_direct(struct ways *ways, const struct uid *uid, struct mac card, bool direct);
void ways_set_lane(struct ways *ways, const struct uid *uid, const struct way_lane *lane);
bool way_lane_eq(const struct way_lane *a, const struct way_lane *b);
/* An address implies it. Only a peer that was routed may stay readable for a while (wg.h). */
void ways_note_routed(struct ways *ways, const struct uid *uid);
bool ways_was_routed(const struct ways *ways, const struct uid *uid);
/* Reads all peers: one of them may have wanted the next hop that becomes free. */
void ways_remove_peer(struct ways *ways, const struct uid *uid);
/* An owner that is NULL, or no peer, is none. */
void ways_set_block(struct ways *ways, uint32_t block, const struct uid *owner);

/* As in `struct want_way`; 0: it is no peer. */
uint32_t ways_hop_of(const struct ways *ways, const struct uid *uid);
/* Its lowest block, or WAYS_NO_BLOCK; blocks[].next leads to the others. */
uint32_t ways_first_of(const struct ways *ways, const struct uid *uid);
/* Of one range: the same peers, with the same addresses, next hops and blocks. */
bool ways_equal(const struct ways *a, const struct ways *b);
/* Sets ret->ways, and ret->changes, which are valid until the next change. */
void ways_lend(struct ways *ways, struct forward *ret);
