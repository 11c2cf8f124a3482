/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What the files of member/ share. No other subsystem includes this. */
#include "core/member/member.h"

/* ---- conn.c */

/* Connections that both sides mean to keep: no command connections, and none that may still get
 * BYE(FULL). */
size_t conns_count_lasting(const struct conns *conns);
/* Records that this peer displaces a connection now. False: it may not. */
bool conns_add_displacer(struct conns *conns, const struct uid *uid, struct instant now);

bool conns_bans(const struct conns *conns, const struct uid *uid, struct instant now);
void conns_done(struct conns *conns);
/* Closes the connections whose time limit has passed. */
void conns_expire(struct conns *conns, struct out *out);

/* ---- backpressure.c */

enum {
	BACKPRESSURE_ROWS = 32,
	/* a newcomer relies on its first connection for so long */
	BACKPRESSURE_ADMISSION_MS = 60000,
	BACKPRESSURE_QUEUE_MS = 30000,      /* for the leader's greeting */
	BACKPRESSURE_BLOCK_WAIT_MS = 10000, /* of a first record, for the overlay address */
	BACKPRESSURE_LATE_MS = 10,          /* a frame that leaves later shows a lack of CPU */
	BACKPRESSURE_VERSION_MS = 500,      /* each ledger version puts calm_at off by so much */
	BACKPRESSURE_RUSH_MS = 8000,        /* a rush: calm_at is further away */
	BACKPRESSURE_RUSH_MAX_MS = 30000,
	BACKPRESSURE_SLACK_PER_ROW_MS = 20,
	BACKPRESSURE_SLACK_MAX_MS = 5000,
};

bool backpressure_is_here(const struct member_ctx *ctx);
/* This newcomer has the one connection that it needs, and dials only the leader. */
bool backpressure_awaits_admission(const struct member_ctx *ctx);
/* True if our first record should wait for our first block. `row` is ours. */
bool backpressure_awaits_block(struct member_ctx *ctx, const struct peer_row *row);
struct instant backpressure_deadline(const struct member_ctx *ctx);
/* `conn` (may be NULL) is our dial of the leader's address, and we have a command for it. */
void backpressure_queue_at_leader(const struct member_ctx *ctx, struct conn *conn);

/* ---- members.c */

/* Adds the record, or replaces the one of its uid. Returns the slot. */
uint32_t members_put(struct members *members, const struct member_update *update,
		     struct instant now);
/* Copies the suspicion; NULL removes it. */
void members_suspect(struct members *members, uint32_t slot, const struct suspicion *suspicion,
		     struct instant now);
/* The member of the last slot moves into this one. */
void members_remove(struct members *members, uint32_t slot);

/* How many uids are not above this one: the ring position of the next. */
size_t members_count_upto(const struct members *members, const struct uid *uid);

/* The body as it was received, in `room` of at least raw_len bytes. */
struct bytes members_raw(const struct members *members, const struct member *member, uint8_t *room);
/* Borrows the suspicion, and leaves ret->raw and ret->body empty. */
void members_update_of(const struct member *member, struct member_update *ret);
/* The string that the origin signs (protocol.md 2.11). */
void members_statement(const struct member_update *update, const struct uuid *cluster,
		       struct statement *ret);
/* Above 0: the update beats the record that we hold; 0: it is that record. */
int members_compare(const struct members *members, const struct member_update *update,
		    const struct member *member);
uint64_t members_leaf(const struct member *member);
/* Fills the sums of the buckets from scratch, and returns the digest. */
uint64_t members_recompute(const struct members *members, uint64_t ret[static MEMBER_BUCKETS]);
void members_done(struct members *members);

/* ---- dial.c */

enum {
	DIAL_IN_FLIGHT_MAX = 4,
	DIAL_BACKOFF_FIRST_MS = 1000,
	/* Halves of a cluster find each other within seconds of healing. */
	DIAL_BACKOFF_MAX_MS = 10000,
	DIAL_REVIEW_MS = 1000,   /* a step after so long chooses anew, whatever has changed */
	DIAL_MESH_BELOW = 8,     /* members: they keep all their connections */
	DIAL_SETTLED_MS = 20000, /* a connection of this age may replace another */
	DIAL_SKIP_MS = 60000,
	DIAL_MISMATCH_MS = 300000,
	DIAL_FORGET_MS = 300000, /* an address that nobody configured, after it became due */
	DIAL_LEARNT_MAX = 512,   /* such addresses; the one longest due makes room */
};

/* Notes which agent is at which address. A HELLO may claim any address, so we believe that a --peer
 * has no cluster only if we have dialled it ourselves. */
void dial_greeted(struct member_ctx *ctx, const struct conn *conn, const struct hello *hello);
void dial_mismatched(struct member_ctx *ctx, const struct endpoint *endpoint, const char *why);
/* The agent that we expected behind this closed connection and have no connection with; or NULL. */
const struct uid *dial_missed(const struct member_ctx *ctx, const struct conn *conn);
/* We dialled this connection as HIGH, and no longer depend on it. */
bool dial_wants_low(const struct member_ctx *ctx, const struct conn *conn);
bool dial_gets_no_answer(const struct member_ctx *ctx, const struct member *member);
void dial_is_self(struct member_ctx *ctx, const struct endpoint *endpoint);
/* The agent there has refused or displaced our connection for lack of room, or we gave its place
 * back. */
void dial_full(struct member_ctx *ctx, const struct endpoint *endpoint);
/* After dial_greeted(): the agent there is not the member that we dialled. */
void dial_taken_over(struct member_ctx *ctx, const struct endpoint *endpoint);
/* A peer without room for us names another that may have some. */
void dial_offered(struct member_ctx *ctx, const struct endpoint *endpoint);
void dial_done(struct dial *dial);
/* Start what is due. */
void dial_run(struct member_ctx *ctx, const struct dial_needs *needs);
struct instant dial_deadline(const struct member_ctx *ctx);

/* ---- failure_detector.c */

/* The current version of the ledger may have ended a row. failure_detector_left_at() needs the
 * time. */
void failure_detector_note_leave(struct member_ctx *ctx);
/* Before connections expire and PINGs leave: an overdue PING shows that the loop lags. */
void failure_detector_run(struct member_ctx *ctx);
struct instant failure_detector_deadline(const struct member_ctx *ctx);

/* ---- gossip.c */

/* The records of one frame. */
struct gossip_batch {
	size_t n, bytes;
	uint32_t slots[DELTA_MEMBERS_MAX];
};

/* False: the batch is full now. */
bool gossip_batch_add(const struct member_ctx *ctx, struct gossip_batch *batch, uint32_t slot);
/* Clears the connection's marks of these records. The table must not change in the rest of the
 * step. */
struct message *gossip_batch_message(struct member_ctx *ctx, struct conn *conn,
				     const struct gossip_batch *batch);

uint64_t gossip_epoch(const struct member_ctx *ctx, const struct member *member);
void gossip_announce(struct member_ctx *ctx, bool has_block); /* our own record, if it changed */
void gossip_flush(struct member_ctx *ctx); /* what is due on writable connections */
struct instant gossip_deadline(const struct member_ctx *ctx);

/* ---- duplicate_id.c */

/* Another process has signed the newest record of this node. False: we must replace it. */
bool duplicate_id_yields_to(struct member_ctx *ctx, const struct member_body *theirs);
/* Another agent with our key has suspected us. */
void duplicate_id_challenged(struct member_ctx *ctx);
/* Call this when the node's record or its connections have changed. */
void duplicate_id_mark_conns(struct member_ctx *ctx, const struct uid *uid);
void duplicate_id_run(struct member_ctx *ctx);
struct instant duplicate_id_deadline(const struct member_ctx *ctx);

/* ---- indirect_ping.c */

enum {
	PROBE_ANSWER_MS = 2000,
	PROBE_REDIAL_MS = 10000,
	PROBE_BURST = 8, /* questions of one connection */
};

void indirect_ping_send(struct member_ctx *ctx, struct conn *conn, struct helper helper);
void indirect_ping_asked(struct member_ctx *ctx, struct conn *conn, const struct uid *target);
void indirect_ping_heard(struct member_ctx *ctx, const struct uid *uid);
void indirect_ping_run(struct member_ctx *ctx);
struct instant indirect_ping_deadline(const struct probes *probes);

/* ---- dial_back.c */

void dial_back_run(struct member_ctx *ctx);
struct instant dial_back_deadline(const struct member_ctx *ctx);
void dial_back_answered(struct member_ctx *ctx, const struct conn *conn, bool reached);
void dial_back_start(struct member_ctx *ctx, const struct conn *asker, const struct member *member);

/* ---- keys.c */

/* Connections of a removed key end at random within this time, so that a node never loses all at
 * once. */
enum { KEYS_RETIRE_MS = 10000 };

/* ---- suspicion.c */

enum { SUSPICIONS_BURST = 8, SUSPICIONS_DIGIT_MS = 5000 };

enum suspicion_result { SUSPICION_IGNORED, SUSPICION_KEPT, SUSPICION_OF_US };

/* `suspected` names the target's record and has the suspicion, which need not be signed yet. */
void suspicions_statement(const struct member_update *suspected, const struct uuid *cluster,
			  struct statement *ret);
/* The update is the record that we hold in this slot. */
enum suspicion_result suspicions_receive(struct member_ctx *ctx, struct conn *conn, uint32_t slot,
					 const struct member_update *update);
/* uid NULL: any row may have changed. */
void suspicions_row_changed(struct member_ctx *ctx, const struct uid *uid);

/* ---- unjoined.c */

enum { UNJOINED_STAY_MS = 5000 }; /* enough to attach; then the next from its address replaces it */

/* For a guest's new connection. False: another guest from its address stays. */
bool unjoined_claim_address(struct member_ctx *ctx, const struct conn *conn);
/* For a member's new connection: closes the oldest guest's in that kind of place, if guests hold
 * more than `excess` of these places. */
bool unjoined_make_room(struct member_ctx *ctx, const struct conn *conn, size_t excess);

/* ---- proxy.c */

/* Tries for some seconds to reach this member through a neighbour, unless a dial succeeds. */
void proxy_want(struct member_ctx *ctx, const struct uid *uid);
void proxy_run(struct member_ctx *ctx);
struct instant proxy_deadline(const struct proxy *proxy);

/* ---- records_sync.c */

void records_sync_init(struct member_ctx *ctx);
void records_sync_run(struct member_ctx *ctx);
struct instant records_sync_deadline(const struct member_ctx *ctx);
