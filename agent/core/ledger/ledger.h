/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger: one value that says who is in the cluster and who owns which block.
 * Pure value: every change is ledger_apply(), every copy is brought up to date by the change feed,
 * and both give the same rows and the same root on every agent. Who may change it is the keeper's
 * business (writer.h); what we do about it is ipam/blocks.h's.
 *
 *   ledger.c         the value: rows and their indexes
 *   merkle.c    its hash tree and its signature
 *   apply.c   the law: what each command does
 *   apply_attach.c  ... and ATTACH
 *   apply.c    ... and KEEPER, with the signatures that tie terms together
 *   allocate.c  which blocks an ACQUIRE gets
 *   delta_send.c    rows in order of change, out of one copy
 *   delta_receive.c  ... and into another
 */
#include "base/arena.h"
#include "core/api/message.h"

enum {
	LEDGER_DENIED_RETRY_MS = 30000,
	LEDGER_NO_SPACE_RETRY_MS = 5000,
	LEDGER_ROW_AGE = 8192,     /* versions, for which a row outlives its session */
	LEDGER_ROW_BATCH = 256,    /* ... and up to so many more: readers start anew when rows go */
	LEDGER_RECLAIMS_MAX = 100, /* of deleted Nodes, in 10 min */
};

struct ledger {
	uint64_t version; /* 0: nothing known, everything below is empty */
	struct hash root;
	uint64_t digest;            /* the start of the root, for PINGs */
	struct signature signature; /* valid once the keeper has stored this version */
	/* Rises when a walk cannot tell what changed: the whole value was replaced, or a uid lost
	 * its row. A reader then starts anew. Not part of the value. */
	uint64_t generation;
	struct ledger_config config;
	struct uid *banned; /* owned; BANNED_MAX from the first ban on, so it never moves */
	size_t n_peers, cap_peers, n_attached;
	struct peer_row *peers;     /* owned, with their texts; in no order */
	uint16_t *by_name, *by_uid; /* owned; n_peers positions in `peers` each */
	size_t n_changes, cap_changes;
	uint16_t *by_change; /* owned; blocks, and BLOCKS_MAX + positions, in order of `changed` */
	struct ledger_tree *tree; /* owned; NULL until there is a config */
	uint32_t n_blocks;
	uint32_t n_taken;         /* of them are not FREE */
	struct block_row *blocks; /* owned; n_blocks of them, dense; NULL until there is a config */
	struct ledger_undo *undo; /* owned; NULL between the core's steps (rows.h) */
};

void ledger_init(struct ledger *ledger);
void ledger_done(struct ledger *ledger);
/* `to` is initialised; its content is replaced. */
void ledger_copy(struct ledger *to, const struct ledger *from);
/* The same if `to` is empty or an earlier version of `from`, at the cost of the difference. */
void ledger_catch_up(struct ledger *to, const struct ledger *from);
const struct ledger_config *ledger_config_copy(const struct ledger_config *config,
					       struct arena *arena);
struct peer_row ledger_row_copy(const struct peer_row *row, struct arena *arena);

void ledger_sign(struct ledger *ledger, const struct sign_key *term_key);
/* The keeper of this config has signed the version and root that the frame names. */
bool ledger_verify(const struct ledger_config *config, const struct feed *feed);

/* The versions of term t begin at ((t - 1) << 32) + 1, above all that an earlier keeper can
 * make. */
#define LEDGER_TERM_MAX (UINT64_C(1) << 24)

static inline uint64_t ledger_term_of(uint64_t version)
{
	return (version >> 32) + 1;
}

struct signature ledger_sign_claim(const struct uuid *cluster, uint64_t term,
				   const struct sign_pk *term_pk, const struct sign_key *node_key);
bool ledger_verify_claim(const struct ledger_config *config);
struct signature ledger_sign_mandate(const struct uuid *cluster, const struct sign_pk *heir,
				     const struct sign_key *term_key);
/* This term key has handed over to the node that made the proof. */
bool ledger_verify_mandate(const struct uuid *cluster, const struct term_proof *proof,
			   const struct sign_pk *term_pk);

/* The first value: version 1, one keeper, everything FREE. The ledger is empty before. */
void ledger_found(struct ledger *ledger, const struct ledger_config *config);

/* The law. Reads the ledger and the command with its stamp, nothing else. True: a new version
 * exists. *reply is always filled; reply->text says in a sentence why not. A reply to ATTACH names
 * the sender's blocks, but only the view confirms them. */
bool ledger_apply(struct ledger *ledger, const struct command *command, struct reply *reply);
/* The row whose session the keeper must look for before it stamps this ATTACH; or NULL. If another
 * session begins before the ATTACH is applied, the ATTACH is OLD. */
const struct peer_row *ledger_contested_row(const struct ledger *ledger,
					    const struct command *command);
/* This ATTACH can never begin a session: its sender must read the ledger again. */
bool ledger_attach_is_old(const struct ledger *ledger, const struct command *command);
/* This version lacks the rows whose sessions ended before the returned one (protocol.md 3.1). */
uint64_t ledger_horizon(uint64_t version);
/* How many rows may be reclaimed now because their Nodes are gone (protocol.md 3.5). */
size_t ledger_reclaim_room(const struct ledger *ledger);

bool ledger_bans(const struct ledger *ledger, const struct uid *uid);
const struct peer_row *ledger_peer(const struct ledger *ledger, const char *name);
const struct peer_row *ledger_peer_by_uid(const struct ledger *ledger, const struct uid *uid);
/* The same if the row is ATTACHED; else NULL. */
const struct peer_row *ledger_member(const struct ledger *ledger, const struct uid *uid);
/* The row of another uid with the same tunnel MAC; or NULL. */
const struct peer_row *ledger_mac_rival(const struct ledger *ledger, const struct uid *uid);
const struct uid *ledger_keeper(const struct ledger *ledger); /* zero in an empty ledger */
bool ledger_is_keeper(const struct ledger *ledger, const struct uid *uid);
struct prefix ledger_block_prefix(const struct ledger *ledger, uint32_t block);
bool ledger_is_full(const struct ledger *ledger); /* no block is FREE: pressure */
/* The most that ACQUIRE gives one name: the keeper's --max-blocks, up to OWN_BLOCKS_MAX. */
uint32_t ledger_max_blocks(const struct ledger *ledger);
/* The IPv6 prefix of pods: the one that was set, else a ULA made of the cluster's uuid. */
struct prefix48 ledger_prefix6(const struct ledger *ledger);
uint32_t ledger_block_count(const struct ledger_config *config);

/* The rows changed since a version, each once, in their newest form, oldest change first. */
struct ledger_walk {
	const struct peer_row *peer; /* NULL: the row is a block's */
	uint32_t block;
	uint64_t changed;
	size_t next;
};

struct ledger_walk ledger_walk_after(const struct ledger *ledger, uint64_t version);
bool ledger_walk_next(const struct ledger *ledger, struct ledger_walk *walk); /* false: the end */

/* ---- the change feed */

/* The next frame for a neighbour that has every row with changed <= max(after, cursor): a frame
 * stands for itself and brings exactly the rows with ret->after < changed <= ret->cursor, as they
 * are in version ret->upto. About max_bytes on the wire, but always the whole of one version's
 * changes. Complete when it reaches ledger->version; continue from ret->cursor otherwise. Rows
 * live in the arena. */
void ledger_feed_next(const struct ledger *ledger, uint64_t after, uint64_t cursor,
		      size_t max_bytes, struct arena *arena, struct feed *ret);

/* The whole value, for a store that is replaced whole; ledger_overlay() reads it back. */
void ledger_all_rows(const struct ledger *ledger, struct arena *arena, struct rows *ret);

/* Rows arriving over one link, held back until complete: a view never shows half a version. */
struct ledger_intake {
	bool full;       /* a copy from 0: replaces the view instead of adding to it */
	uint64_t cursor; /* every row with changed <= cursor is in the view or held here */
	uint64_t upto;   /* the newest version that rows held here come from */
	uint64_t oldest; /* ... and the oldest; 0: none is held */
	struct ledger held;
};

enum intake_result {
	INTAKE_MORE,    /* kept; not complete yet */
	INTAKE_SHOWN,   /* the ledger is now at feed->upto */
	INTAKE_OLD,     /* nothing newer than what we show */
	INTAKE_GAP,     /* does not continue what we have: ask again from intake_wants() */
	INTAKE_FALSE,   /* the view and these rows do not give the root: ask for a full copy */
	INTAKE_BEHIND,  /* rows may have gone unseen: ask for a full copy, and blame nobody */
	INTAKE_REFUSED, /* breaks a rule (order, another cluster or range): blame the peer */
	INTAKE_FORGED,  /* a wrong signature, or a full copy that does not give its root */
};

void intake_init(struct ledger_intake *intake);
void intake_done(struct ledger_intake *intake);
/* Forget what is held. after: the version that the ledger shows, never intake_wants(), which counts
 * what is forgotten here; or 0: a full copy is wanted, to replace what the ledger shows. */
void intake_restart(struct ledger_intake *intake, uint64_t after);
/* From where to ask for rows: what is held already need not come again. */
uint64_t intake_wants(const struct ledger_intake *intake, const struct ledger *ledger);
/* Take a frame, in whatever order, however often, from whomever. The ledger never goes back.
 * A full copy into an empty ledger, or of a later term, may have any key: the caller checks it. */
enum intake_result intake_feed(struct ledger_intake *intake, struct ledger *ledger,
			       const struct feed *feed);

/* Rows of a trusted log (keeper.log) with after < changed <= version, where everything up to
 * `after` is there already: the feed's law of order, no root; the ledger is then at `version`.
 * False: they break the law, and nothing was taken. */
bool ledger_overlay(struct ledger *ledger, uint64_t after, uint64_t version,
		    const struct rows *rows);
