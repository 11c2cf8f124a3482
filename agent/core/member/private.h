/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Declarations shared by the files of member/, which manages the connections between agents and
 * tracks the cluster's members. No other subsystem includes this.
 */
#include "core/member/member.h"

/* ---- conn.c: the table of connections to other agents */

/* Counts the connections that both sides intend to keep. This excludes command connections, and new
 * ones that the peer may still reject for lack of slots. */
size_t conns_count_lasting(const struct conns *conns);
/* Records that we are evicting another connection to make room for this peer. Returns false if the
 * eviction is not allowed, because this peer or too many others have caused one within
 * CONN_DISPLACE_MS. */
bool conns_add_displacer(struct conns *conns, const struct uid *uid, struct instant now);

bool conns_bans(const struct conns *conns, const struct uid *uid, struct instant now);
void conns_done(struct conns *conns);
/* Closes the connections that took too long to open or close, whose peer has stopped sending or
 * reading, or whose key has been removed from the cluster secret. */
void conns_expire(struct conns *conns, struct out *out);

/* ---- backpressure.c: limiting the load when many nodes join at once */

enum {
	BACKPRESSURE_ROWS = 32,
	/* How long a node that is joining a large cluster limits itself to one connection. */
	BACKPRESSURE_ADMISSION_MS = 60000,
	BACKPRESSURE_QUEUE_MS = 30000, /* how long to wait for a busy leader's HELLO */
	/* How long a new node delays its first record while it waits for a block. The record
	 * contains an address from that block, so an earlier record would have to be replaced. */
	BACKPRESSURE_BLOCK_WAIT_MS = 10000,
	BACKPRESSURE_LATE_MS = 10, /* sending this much later than planned indicates CPU overload */
	/* A leaky bucket measures how fast the ledger changes. Each new version adds this much time
	 * to the bucket, which drains in real time. */
	BACKPRESSURE_VERSION_MS = 500,
	/* The ledger counts as changing rapidly while the bucket holds more than this. */
	BACKPRESSURE_RUSH_MS = 8000,
	BACKPRESSURE_RUSH_MAX_MS = 30000,
	BACKPRESSURE_SLACK_PER_ROW_MS = 20,
	BACKPRESSURE_SLACK_MAX_MS = 5000,
};

bool backpressure_is_here(const struct member_ctx *ctx);
/* Returns true while this joining node has the one connection that it needs, and should dial nobody
 * but the leader. */
bool backpressure_awaits_admission(const struct member_ctx *ctx);
/* Returns true if this new node should delay its first record until it has a block. `row` is our
 * entry in the ledger. */
bool backpressure_awaits_block(struct member_ctx *ctx, const struct peer_row *row);
struct instant backpressure_deadline(const struct member_ctx *ctx);
/* In a large cluster, extends the handshake timeout of `conn`, our connection to the leader. Many
 * agents may be queuing for a handshake there, and redialling would put us at the back of the
 * queue. `conn` may be NULL. */
void backpressure_queue_at_leader(const struct member_ctx *ctx, struct conn *conn);

/* ---- members.c: the table of member records */

/* Adds the record to the table, replacing any earlier record of the same member. Returns its
 * slot. */
uint32_t members_put(struct members *members, const struct member_update *update,
		     struct instant now);
/* Attaches a copy of the suspicion to the member, or removes its suspicion if NULL is passed. */
void members_suspect(struct members *members, uint32_t slot, const struct suspicion *suspicion,
		     struct instant now);
/* Removes a member, and moves the member in the last slot into the gap. */
void members_remove(struct members *members, uint32_t slot);

/* Counts the members whose uid is less than or equal to `uid`. This is also the ring position of
 * the next member. */
size_t members_count_upto(const struct members *members, const struct uid *uid);

/* Decompresses the body of the member's record into `room`, which must hold member->raw_len bytes.
 * The result is byte for byte what we received. */
struct bytes members_raw(const struct members *members, const struct member *member, uint8_t *room);
/* Fills *ret from a stored record. ret->suspicion points into the table, and ret->raw and ret->body
 * are left empty. */
void members_update_of(const struct member *member, struct member_update *ret);
/* Builds the bytes that a member signs for its record (protocol.md 2.11). */
void members_statement(const struct member_update *update, const struct uuid *cluster,
		       struct statement *ret);
/* Returns a positive value if the update is newer than the stored record, 0 if they are identical,
 * and a negative value if it is older. */
int members_compare(const struct members *members, const struct member_update *update,
		    const struct member *member);
uint64_t members_leaf(const struct member *member);
/* Recomputes the checksums by which neighbours compare their member records. The records are
 * grouped by the first byte of the uid. Stores the sum of each group's hashes in `ret`, and returns
 * the total. */
uint64_t members_recompute(const struct members *members, uint64_t ret[static MEMBER_BUCKETS]);
void members_done(struct members *members);

/* ---- dial.c: choosing which agents to connect to */

enum {
	DIAL_IN_FLIGHT_MAX = 4,
	DIAL_BACKOFF_FIRST_MS = 1000,
	/* The longest pause between two dials of an address. It is short, so that a partitioned
	 * cluster reconnects within seconds of the network's recovery. */
	DIAL_BACKOFF_MAX_MS = 10000,
	/* We reconsider whom to dial at this interval, even if nothing has changed. */
	DIAL_REVIEW_MS = 1000,
	DIAL_MESH_BELOW = 8, /* with fewer members than this, surplus connections are not closed */
	/* When deciding whether we have too many connections, count only those that are at least
	 * this old. */
	DIAL_SETTLED_MS = 20000,
	DIAL_SKIP_MS = 60000,
	DIAL_MISMATCH_MS = 300000,
	/* An unused address is forgotten this long after its back-off ends, unless it was
	 * configured with --peer. */
	DIAL_FORGET_MS = 300000,
	/* The most addresses that we track besides those from --peer. At the limit, the one with
	 * the earliest retry time is evicted. */
	DIAL_LEARNT_MAX = 512,
};

/* Records which agent is at which address, after its HELLO. The HELLO also says whether the agent
 * is in a cluster. An incoming connection could claim any address, so we believe that the agent at
 * a --peer address is in no cluster only if we dialled it ourselves. */
void dial_greeted(struct member_ctx *ctx, const struct conn *conn, const struct hello *hello);
void dial_mismatched(struct member_ctx *ctx, const struct endpoint *endpoint, const char *why);
/* For a closed outgoing connection, returns the member that we failed to reach. Returns NULL if we
 * reached it, or have another connection to it. */
const struct uid *dial_missed(const struct member_ctx *ctx, const struct conn *conn);
/* Returns true if we opened this connection with high priority, but now have enough others, and the
 * peer is not our successor in the ring. Our PING then tells the peer that it may evict this
 * connection when it needs the slot. */
bool dial_wants_low(const struct member_ctx *ctx, const struct conn *conn);
bool dial_gets_no_answer(const struct member_ctx *ctx, const struct member *member);
void dial_is_self(struct member_ctx *ctx, const struct endpoint *endpoint);
/* Marks the agent at this address as full: it rejected or evicted our connection for lack of slots,
 * or we gave up the slot ourselves. */
void dial_full(struct member_ctx *ctx, const struct endpoint *endpoint);
/* Records that the agent which answered is not the member we dialled, so that we stop dialling that
 * member at this address. Call it after dial_greeted(), which stores the uid of the agent that
 * answered. */
void dial_taken_over(struct member_ctx *ctx, const struct endpoint *endpoint);
/* Adds an address that a peer without free slots has suggested as an alternative. */
void dial_offered(struct member_ctx *ctx, const struct endpoint *endpoint);
void dial_done(struct dial *dial);
/* Starts the dials that are due. */
void dial_run(struct member_ctx *ctx, const struct dial_needs *needs);
struct instant dial_deadline(const struct member_ctx *ctx);

/* ---- failure_detector.c: detecting peers that seem to be down */

/* Call this when a node may have left in the current ledger version. It remembers when that version
 * arrived, from which failure_detector_left_at() estimates the time of departure. */
void failure_detector_note_leave(struct member_ctx *ctx);
/* Call this before expiring connections and sending PINGs, because it uses overdue PINGs to detect
 * that our own event loop is lagging. */
void failure_detector_run(struct member_ctx *ctx);
struct instant failure_detector_deadline(const struct member_ctx *ctx);

/* ---- gossip.c: flooding member records */

/* The member records to be sent in one message. */
struct gossip_batch {
	size_t n, bytes;
	uint32_t slots[DELTA_MEMBERS_MAX];
};

/* Adds a record to the batch. Returns false if the batch is full afterwards. */
bool gossip_batch_add(const struct member_ctx *ctx, struct gossip_batch *batch, uint32_t slot);
/* Builds the message for a batch, and marks its records as sent on this connection. The message
 * points into the member table, which must not change until the core has finished handling the
 * current event. */
struct message *gossip_batch_message(struct member_ctx *ctx, struct conn *conn,
				     const struct gossip_batch *batch);

uint64_t gossip_epoch(const struct member_ctx *ctx, const struct member *member);
/* Signs and floods our own record if it has changed. */
void gossip_announce(struct member_ctx *ctx, bool has_block);
/* Sends the pending updates that are due, on each connection that is writable. */
void gossip_flush(struct member_ctx *ctx);
struct instant gossip_deadline(const struct member_ctx *ctx);

/* ---- known_at.c: the address at which the other members know this node */

void known_at_run(struct member_ctx *ctx);

/* ---- duplicate_id.c: detecting cloned machines, which share one identity */

/* Call this when the newest record for our uid was signed by another process, such as a clone of
 * this machine. Returns true if we yield the identity to it, and false if we must replace its
 * record. */
bool duplicate_id_yields_to(struct member_ctx *ctx, const struct member_body *theirs);
/* Call this when a suspicion against us is signed with our own node key. It comes from a clone that
 * is testing whether we are still running, so the status warns about the clone for a while. */
void duplicate_id_challenged(struct member_ctx *ctx);
/* Marks the connections with this uid that may lead to a clone, because the peer's address differs
 * from that in the member's record. Call it when the record or the connections have changed. */
void duplicate_id_mark_conns(struct member_ctx *ctx, const struct uid *uid);
void duplicate_id_run(struct member_ctx *ctx);
struct instant duplicate_id_deadline(const struct member_ctx *ctx);

/* ---- indirect_ping.c: trying to reach a node on a neighbour's behalf */

enum {
	PROBE_ANSWER_MS = 2000,
	PROBE_REDIAL_MS = 10000,
	/* How many indirect ping requests we accept from one connection in a burst, before limiting
	 * it to one a second. */
	PROBE_BURST = 8,
};

void indirect_ping_send(struct member_ctx *ctx, struct conn *conn, struct helper helper);
void indirect_ping_asked(struct member_ctx *ctx, struct conn *conn, const struct uid *target);
void indirect_ping_heard(struct member_ctx *ctx, const struct uid *uid);
void indirect_ping_run(struct member_ctx *ctx);
struct instant indirect_ping_deadline(const struct probes *probes);

/* ---- dial_back.c: testing whether other nodes can connect to this one */

void dial_back_run(struct member_ctx *ctx);
struct instant dial_back_deadline(const struct member_ctx *ctx);
void dial_back_answered(struct member_ctx *ctx, const struct conn *conn, bool reached);
void dial_back_start(struct member_ctx *ctx, const struct conn *asker, const struct member *member);

/* ---- keys.c: the keys of the cluster's shared secret */

/* When a key is removed from the cluster's shared secret, each connection that it authenticated is
 * closed at a random point within this time, so that a node does not lose all of them at once. */
enum { KEYS_RETIRE_MS = 10000 };

/* ---- suspicion.c: signed reports that a member seems to be down */

enum { SUSPICIONS_BURST = 8, SUSPICIONS_DIGIT_MS = 5000 };

enum suspicion_result { SUSPICION_IGNORED, SUSPICION_KEPT, SUSPICION_OF_US };

/* Builds the bytes that a node signs to raise a suspicion. `suspected` is the target's record with
 * the suspicion attached, which need not be signed yet. */
void suspicions_statement(const struct member_update *suspected, const struct uuid *cluster,
			  struct statement *ret);
/* Handles the suspicion attached to the received member record `update`. A suspicion applies to one
 * version of a record, so `update` must be the version that is stored in `slot`. */
enum suspicion_result suspicions_receive(struct member_ctx *ctx, struct conn *conn, uint32_t slot,
					 const struct member_update *update);
/* Call this when a node's ledger entry changes. If the node is no longer a member, the suspicions
 * that it raised are dropped. Pass NULL to check all nodes. */
void suspicions_row_changed(struct member_ctx *ctx, const struct uid *uid);

/* ---- unjoined.c: limiting connections from agents that have not joined yet */

/* Only one unjoined agent per address may be connected. It keeps its slot for at least this long,
 * which is enough to join. After that, another new agent at the same address may evict it. */
enum { UNJOINED_STAY_MS = 5000 };

/* Allows only one unjoined agent per address. Returns false if another one keeps the slot, so that
 * `conn` must be rejected. */
bool unjoined_claim_address(struct member_ctx *ctx, const struct conn *conn);
/* Makes room for a member's connection by closing the oldest connection of the same kind (command
 * or gossip) from an unjoined agent. `excess` is the number of connections by which we already
 * exceed the limit. If unjoined agents hold no more than that, members alone fill the slots, so
 * this closes nothing and returns false. */
bool unjoined_make_room(struct member_ctx *ctx, const struct conn *conn, size_t excess);

/* ---- proxy.c: reaching an agent through a neighbour */

/* Tries for some seconds to reach this member through a neighbour, unless a dial succeeds. */
void proxy_want(struct member_ctx *ctx, const struct uid *uid);
void proxy_run(struct member_ctx *ctx);
struct instant proxy_deadline(const struct proxy *proxy);

/* ---- records_sync.c: fetching the member records that gossip failed to deliver */

void records_sync_init(struct member_ctx *ctx);
void records_sync_run(struct member_ctx *ctx);
struct instant records_sync_deadline(const struct member_ctx *ctx);
