/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides by which lane each peer is reached (protocol.md 3.13). Both nodes of a pair derive the
 * wanted lane from their two records, open it, and probe it. A node answers only on the lane that
 * it wants, and keeps a lane open on which it has answered. So a move loses no packet:
 *
 *   on M --wants L--> opens L --an answer--> routes by L --an answer that names L--> closes M
 *
 *   wg.c  the table of pairs, and what other modules may ask; it calls none of these
 *   wg_peer.c  the rule, the peer's keys and the moves of one pair
 *   wg_keys.c   our own keys, their log, their rotation, and the devices
 *   wg.c       the start, the ledger's rows, the probes
 *
 * A pair in which neither node has a rule, and which uses only the tunnel, has no entry.
 */
#include "core/api/event.h"
#include "core/api/sign.h"
#include "core/route/nexthop.h"

enum pair_rule {
	PAIR_PLAIN,
	PAIR_MAY,  /* encrypted if both nodes can */
	PAIR_MUST, /* encrypted, or without a route */
};

/* Why a pair is not where its rule wants it. */
enum lane_hitch {
	HITCH_NONE,
	HITCH_MOVING,       /* for a few seconds */
	HITCH_NO_ANSWER,    /* on `wanted`: its agent is away, or that UDP port is blocked */
	HITCH_UNHEARD,      /* no record of the peer; its routes stay as they are */
	HITCH_OWN_TROUBLE,  /* lanes_no_wg() has the words */
	HITCH_OWN_KERNEL,   /* it refuses what was decided for the pair */
	HITCH_PEER_TROUBLE, /* see `trouble` */
	HITCH_NO_KEY,       /* its agent is away, or too old for encryption */
	HITCH_FALSE_KEY,    /* it has not proved that the key is its own */
};

/* One pair, for people. */
struct lane_facts {
	enum lane lane, wanted;
	bool sealed; /* only then is the pair encrypted in both directions, or cut */
	enum pair_rule rule;
	enum encrypt_rule by; /* the --encrypt that decides; OFF for a plain pair */
	bool by_peer;         /* it is the peer's, and ours asks for less */
	bool forsaken;        /* it has not shown that it knows our key */
	enum lane_hitch hitch;
	enum wg_trouble trouble; /* the peer's */
	struct wg_pk pk;         /* the peer's, on weft-wg; zero: none */
};

enum rotation {
	ROTATION_NONE,
	ROTATION_LEAVING,   /* the pairs move to the detour */
	ROTATION_RETURNING, /* weft-wg has its new key */
};

/* This node, for people. */
struct lane_self {
	bool takes_part; /* it wants weft-wg */
	struct wg_pk pk; /* of weft-wg; zero: its record has none */
	enum rotation rotation;
	uint32_t n_awaited; /* peers that the rotation waits for */
};

/* What a node's record says to the pair rule. */
struct stance {
	enum encrypt_rule rule;
	struct ip_prefix trusted; /* around its whole address; that alone if it trusts nobody */
};

struct pair_key {
	uint64_t claim;           /* a hash of the key and proof that were checked last; 0: none */
	struct want_wg_peer peer; /* port 0: no valid key */
};

struct pair {
	struct uid uid;
	enum pair_rule rule;
	enum encrypt_rule by;
	enum wg_trouble trouble;
	enum lane lane, wanted;
	unsigned used; /* a bit for each lane on which the peer may send */
	bool by_peer, heard, false_key, warned;
	bool was_on_wg;   /* since its routes last used the tunnel */
	bool rekeyed;     /* a MAY pair: the key of its lane is new, and has not answered */
	bool forsaken;    /* our key was replaced by force, and it has not answered since */
	bool has_rule;    /* the peer's --encrypt is not off */
	bool stale;       /* this node has changed since the pair was last followed */
	bool is_new;      /* only within one call */
	uint8_t n_probes; /* since the last progress */
	struct pair_key keys[WG_DEVICES];
	uint64_t last_keys[WG_DEVICES]; /* a hash of its last valid key there; 0: none yet */
	uint64_t nonce;                 /* of the peer's process */
	uint64_t token;                 /* of our probes; a new one with each wanted lane and key */
	uint64_t serial;                /* of the `struct forward` with its last change */
	uint64_t seal_serial;           /* of the one that sealed it; 0: it was found so */
	struct instant due;             /* of the next probe */
	struct instant closes;          /* the peer has left the other lanes: they close then */
	struct instant seals;           /* of a MUST pair that is still readable */
};

struct lane_device {
	bool wanted;
	uint32_t n_open;      /* pairs */
	struct instant until; /* unneeded, it stays until then; or it went then */
	uint32_t linger_ms;
	uint64_t serial; /* of the `struct forward` with its last change */
	uint8_t secret_key[32];
	struct wg_pk pk;
	struct wg_claim claim;
};

struct lanes {
	size_t n, cap;
	struct pair *pairs; /* owned; in order of uid */
	size_t cursor;      /* the next tick begins here */
	struct instant due; /* the earliest of all pairs */
	struct instant rests_until;
	uint32_t n_asking; /* pairs that are not PLAIN */
	size_t n_keys, cap_keys;
	uint64_t *key_sums; /* owned; ascending: a secret hash of each valid key of a peer */
	uint64_t n_tokens;
	uint64_t view_version, view_generation, n_rowless;
	size_t n_found;
	struct found_route *found; /* owned; until the first view */
	struct stance stance;      /* ours; its address stays while there is no underlay */
	bool deaf;                 /* to the rules of peers */

	struct record_wg keys;    /* as in wg.log; uid zero: none yet */
	struct record_wg storing; /* uid zero: no write is under way */
	bool store_failed;
	uint64_t n_seeds;
	uint8_t stirred[32]; /* the randomness of the last request for a rotation */
	struct lane_device devices[WG_DEVICES];
	bool shown;              /* our record has the keys */
	enum wg_trouble trouble; /* in our record */
	struct instant troubled_until, store_at, keys_due;

	uint32_t client; /* waits for the rotation; 0: none */
	bool asked, force, has_patience;
	struct instant patience;
	char left_behind[TEXT_LEN_MAX + 1]; /* by --force: names */
};

struct core;

void lanes_done(struct lanes *lanes);
void lanes_start(struct core *core, const struct start *start);
/* After forward_view_changed(). */
void lanes_view_changed(struct core *core);
/* False: the datagram is for probe.c or direct.c. */
bool lanes_datagram(struct core *core, const struct datagram *datagram);
void lanes_run(struct core *core);
struct instant lanes_deadline(const struct lanes *lanes);

/* wg.c: questions. None decodes a record; only lanes_self() reads all pairs. */
void lanes_facts(const struct core *core, const struct uid *uid, struct lane_facts *ret);
void lanes_self(const struct core *core, struct lane_self *ret);
enum lane lanes_lane_to(const struct core *core, const struct uid *uid);
/* NULL: it has no entry. The pointer lasts until the table changes. */
struct pair *lanes_find(const struct lanes *lanes, const struct uid *uid);
size_t lanes_place_of(const struct lanes *lanes, const struct uid *uid);
/* For a move of all pairs: 30 s, and more in a large cluster. */
int64_t lanes_patience_ms(const struct core *core);
uint32_t lanes_device_mtu(const struct core *core);
/* Of a new pod: WireGuard's while this node takes part. */
uint32_t lanes_pod_mtu(const struct core *core);
/* Why this node has no device, with the cure; or empty. */
const char *lanes_no_wg(const struct core *core);
/* This node must encrypt with every peer, and has no device, or none yet. */
bool lanes_cut_off(const struct lanes *lanes);
/* For our record. */
struct member_wg lanes_own_part(const struct lanes *lanes);
/* The string that a key signs (protocol.md 3.13). */
void lanes_key_statement(const struct uid *uid, struct statement *ret);
/* Of a pair, or of NULL. */
struct way_lane pair_way(const struct pair *pair);
struct instant pair_deadline(const struct pair *pair);
bool pair_is_encrypted(const struct pair *pair); /* in both directions */
/* The kernel has all that was decided for it. */
bool pair_is_installed(const struct core *core, const struct pair *pair);
/* A bit for each lane that accepts the peer's packets. */
unsigned pair_open_lanes(const struct pair *pair);
/* The rotation cannot take its next step because of this pair. */
bool lanes_rotation_awaits(const struct lanes *lanes, const struct pair *pair);

static inline unsigned lane_bit(enum lane lane)
{
	return lane == LANE_NONE ? 0 : 1U << lane;
}

static inline enum lane lane_of_device(size_t index)
{
	return index == 0 ? LANE_WG : LANE_DETOUR;
}

static inline bool lane_is_wg(enum lane lane)
{
	return lane == LANE_WG || lane == LANE_DETOUR;
}
