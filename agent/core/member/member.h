/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Membership: which agents exist, how to reach them, and which of them seem to be down (protocol.md
 * 2).
 *
 * An agent keeps a few TCP connections, however large the cluster is. dial.c chooses the peers,
 * conn.c holds the state machine of a connection, and hello.c accepts or refuses the peer's first
 * message.
 *
 * Each agent signs one record about itself, with its addresses, MTU and keys. members.c stores the
 * newest record of each member. gossip.c floods a new record over all connections, and
 * anti_entropy.c compares digests to fetch what the flood has missed. A record counts only while
 * the ledger lists its node.
 *
 * A dead peer is noticed in failure_detector.c, much as in SWIM. If a peer is silent, we ask
 * neighbours to reach it (indirect_ping.c). If they fail too, we gossip a suspicion (suspicion.c),
 * which the peer can refute with a newer record. A suspicion changes no route: the peer's kernel
 * may still forward packets while its agent restarts.
 */
#include "base/bitmap.h"
#include "base/instant.h"
#include "base/ratelimit.h"
#include "core/api/event.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/out.h"
#include "core/api/sign.h"
#include "core/ledger/ledger.h"
#include "core/node/node.h"

struct core;
struct conn;
struct member_ctx;

/* ---- anti_entropy.c */

enum {
	ANTI_ENTROPY_FORCED_MS = 60000,
	ANTI_ENTROPY_PATIENCE_MS = 200, /* for a page; then another neighbour is asked, too */
	ANTI_ENTROPY_PAGES_PER_TICK = 8,
	ANTI_ENTROPY_FLOOD_MAX = 16, /* new members in a larger page are announced by a DIGEST */
};

/* The tables that every agent holds in full, and that anti-entropy keeps equal. */
enum gossip_table { TABLE_RECORDS, TABLE_SLICES, TABLE_COUNT };

/* The exchange of one table with one neighbour. */
struct exchange {
	bool compared; /* a PING has come */
	bool digest_due;
	struct instant differ_since; /* never: the digests agree */
	struct bucket_set differ;    /* these buckets differ, and are not being fetched yet */

	bool wants_page, awaits_page;
	struct instant asked_at, ask_at; /* the last request, and the earliest time for the next */

	void *request; /* owned; the neighbour's unanswered request, in the table's own type */
	struct instant served_at;
};

/* What differs between the tables. Each function gets the `owner` of struct anti_entropy. */
struct anti_entropy_ops {
	enum gossip_table table;
	int64_t serve_interval_ms; /* between two pages to one neighbour */
	void (*send_digest)(void *owner, struct conn *conn);
	void (*send_request)(void *owner, struct conn *conn);
	void (*send_page)(void *owner, struct conn *conn, const void *request);
};

struct anti_entropy {
	const struct anti_entropy_ops *ops;
	void *owner;
	const struct member_ctx *member;
	struct instant serve_at; /* send_page() may set this, to limit the rate of all pages */
};

/* `differ` says whether the digest in the PING differs from ours. */
void anti_entropy_ping(const struct anti_entropy *engine, struct conn *conn,
		       const struct ping *ping, bool differ);
/* Adds to exchange->differ the buckets in which the neighbour may have something that we lack. */
void anti_entropy_compare(struct exchange *exchange, const struct digest *theirs,
			  const uint64_t ours[static MEMBER_BUCKETS]);
void anti_entropy_run(struct anti_entropy *engine);
struct instant anti_entropy_deadline(const struct anti_entropy *engine);

/* ---- records_sync.c */

struct records_sync {
	struct anti_entropy engine;
	struct instant forced_at, tick_at;
	uint32_t n_pages; /* sent since tick_at */
};

/* Our position in the fetch of a neighbour's member records. */
struct conn_records {
	struct bucket_set buckets;
	struct uid cursor;
	bool got_bulk; /* new members came that were not flooded */
};

void records_sync_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping);
void records_sync_digest(struct member_ctx *ctx, struct conn *conn, const struct digest *digest);
void records_sync_request(struct conn *conn, const struct want_members *request);
/* Call this for each DELTA, after gossip_delta(). */
void records_sync_page(struct member_ctx *ctx, struct conn *conn, const struct delta *delta);

/* ---- conn.c */

enum conn_state { CONN_CONNECT, CONN_HANDSHAKE, CONN_HELLO, CONN_UP, CONN_DRAIN, CONN_STATE_COUNT };

enum {
	CONN_CONNECT_MS = 2000,
	CONN_GREET_MS = 5000,
	CONN_DRAIN_MS = 2000,
	CONN_PING_MS = 3000,
	CONN_FLAP_MS = 20000,
	CONN_DEAD_MS = 12000,
	CONN_SLOW_MS = 15000,
	CONN_FLUSH_MS = 20,
	CONN_DIFFER_MS = 2000,
	CONN_DIALLED_WANTED = 3, /* one successor, two at random */
	CONN_ENOUGH = 3,         /* an agent with so many does not redial a full peer */
	CONN_ACCEPTED_SOFT = 12,
	CONN_ACCEPTED_HARD = 16,
	CONN_ACCEPTED_NAT = 128,   /* nodes behind NAT may have nobody else to dial */
	CONN_DISPLACE_MS = 600000, /* between two displacements for one uid */
	CONN_DISPLACERS_MAX = 64,  /* uids that may displace a connection in that time */
	CONN_BAN_MS = 600000,
	CONN_BANS_MAX = 64,           /* beyond this, the oldest entry is overwritten */
	CONN_COMMAND_PLACES = 256,    /* a leader accepts so many connections for commands */
	CONN_COMMAND_IDLE_MS = 10000, /* then the dialler closes one */
	CONN_COMMAND_GRACE_MS = 500,  /* the next command may be on its way for so long */
};

/* The state of the ledger's replication over one connection (replica/sync.c). */
struct conn_feed {
	uint64_t cursor; /* the neighbour has every row up to here, or was sent it */
	bool asked;      /* it wants all frames up to our version */
	bool paused;     /* it was offered the first of several frames, and has not asked */
	bool offer;      /* it may not know our term: the next frame has the config */
	struct ratelimit rewinds_limit;

	struct ledger_receiver receiver;
	struct sign_pk shows;   /* the term key that the neighbour follows; zero: none */
	struct instant ask_at;  /* we need its rows from then on; never: we do not */
	struct instant copy_at; /* no full copy is requested before */
	uint8_t n_copies, n_turns_lost;
};

/* The term of a neighbour that shows another key than ours (replica/trust.c). */
struct conn_term {
	uint64_t number; /* 0: its config has not come */
	struct uid leader;
	struct instant since;
	bool endorsed;      /* a manager has begun it */
	bool once_endorsed; /* or a key that is one in another branch of the ledger */
};

/* Our position in the fetch of a neighbour's endpoint slices (policy/slices_sync.c). */
struct conn_slices {
	struct bitmap wanted; /* the blocks that we still have to ask for */
	size_t n_asked;
	uint16_t asked[FRAME_SLICES_MAX]; /* the blocks of the unanswered request */
	struct tree_place ours, theirs;   /* policy/slices_demand.c */
};

/* What our ledger says about the peer's key (strangers.c). */
enum conn_standing {
	STANDING_ADMITTED,
	STANDING_INVITED,  /* it has the ticket of a valid token */
	STANDING_REMOVED,  /* it has just lost one of the above */
	STANDING_STRANGER, /* it may only deliver a newer ledger */
};

struct conn {
	uint32_t id;
	enum conn_state state;
	bool dialled;
	bool greeted; /* the other side's HELLO was good: uid and the like are known */
	bool refused; /* we have refused its HELLO */
	bool was_up;
	bool proxied;        /* it runs through a neighbour, so `remote` says nothing of the peer */
	size_t n_passed;     /* bytes that we have queued on it as a proxy */
	bool placed;         /* a PING came: the other side has a place for this connection */
	enum conn_want want; /* how much the side that dialled needs this connection */
	struct endpoint remote;
	struct ip local;
	struct ip seen;  /* our address, as its HELLO says */
	bool translated; /* we have dialled, and the peer sees another address than `local` */
	bool bypasses;   /* it tests whether a trusted peer is reached without translation too */
	bool is_direct;  /* the peer sees `local`, and no neighbour is in between */
	struct endpoint listens;  /* where the other side can be dialled, once greeted */
	struct endpoint declares; /* the same as its HELLO says; NAT makes a difference */
	uint32_t dialled_for; /* the connection that has asked for this test of its port; or 0 */
	bool is_copy; /* its node's record names another address, so no lookup by uid finds it */
	struct instant copy_since;
	struct uid meant; /* the member that we dialled; zero: any agent at that address */
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	uint64_t incarnation; /* as its HELLO said */
	struct instant since, heard, deadline, ping_at;
	uint64_t key_id;          /* of the handshake */
	struct instant retire_at; /* that key was removed: the connection ends then */
	enum conn_fault fault;    /* why it was closed */

	enum conn_standing standing;
	struct instant expel_at; /* if it is REMOVED or a STRANGER */
	struct endorsement ticket;
	bool ticket_is_verified;

	bool clock_known;      /* by its last PING */
	int32_t clock_ahead_s; /* of our wall clock */

	/* failure detection */
	bool probe;   /* we dialled it for an indirect ping */
	bool lost;    /* we closed it because the peer was silent or did not read */
	bool checked; /* the failure detector has noticed its silence */
	struct ratelimit questions_limit;

	/* spreading */
	struct bitmap dirty;          /* member slots whose newest record the neighbour may lack */
	size_t dirty_from;            /* the next frame begins at this slot */
	struct instant flush_at;      /* when dirty things go out; never: nothing to say */
	struct instant next_tick;     /* a tick after the last flush */
	struct instant blocked_since; /* a SEND is not written out yet; never: writable */
	uint64_t has_version;         /* of the ledger, as far as we know */
	struct conn_feed feed;
	struct conn_term term;
	struct instant ledger_behind_since; /* never: they agree */
	struct instant commanded_at;        /* COMMAND connections: last use */
	uint32_t n_unanswered;              /* commands received here */
	uint32_t ping_seq;
	uint64_t members_digest; /* by its last PING */
	struct exchange exchanges[TABLE_COUNT];
	struct conn_records records;
	struct bitmap dirty_slices; /* blocks whose newest slice the neighbour may lack */
	size_t dirty_slices_from;
	struct conn_slices slices;
};

/* A peer for which we have closed another peer's connection. It may not cause that again soon. */
struct displacer {
	struct uid uid;
	struct instant until; /* then the entry is free */
};

struct conns {
	size_t n, cap;
	struct conn **items; /* owned; in order of creation */
	uint32_t last_id;
	bool called_stranger;     /* a peer has said so of our key, and no PING has come since */
	struct instant closed_at; /* when the last established connection ended */
	/* Connections that came up, and then fell silent, one after another. */
	struct conn_flaps {
		uint32_t n;
		struct uid peer;
		struct instant at;
	} flaps;
	struct wrong_key {
		struct ip ip;
		struct instant at;
	} wrong_key; /* the last host with another secret */
	struct displacer displacers[CONN_DISPLACERS_MAX];
	uint64_t n_bans; /* ever */
	struct {
		struct uid uid;
		struct instant until;
	} bans[CONN_BANS_MAX];
};

/* Declares `item`, and visits each connection. The body may close one, but must not add one. */
#define FOR_EACH_CONN(item, conns)                                                              \
	for (struct conn **item##_at = (conns)->items, *item;                                   \
	     item##_at && item##_at < (conns)->items + (conns)->n && (item = *item##_at, true); \
	     item##_at++)

struct conn *conns_add(struct conns *conns, uint32_t id, bool dialled,
		       const struct endpoint *remote, struct instant now);
struct conn *conns_find(const struct conns *conns, uint32_t id);
void conns_remove(struct conns *conns, struct conn *conn); /* frees it */

/* The UP connection with this peer, or NULL. */
struct conn *conns_up_with(const struct conns *conns, const struct uid *uid);
/* Any connection with it that is greeted and not draining. */
struct conn *conns_with(const struct conns *conns, const struct uid *uid);
struct conn *conns_to(const struct conns *conns,
		      const struct endpoint *remote); /* dialled, not draining */
size_t conns_count(const struct conns *conns, enum conn_state state, bool dialled);
/* Counts both dialled and accepted connections. */
size_t conns_count_all(const struct conns *conns, enum conn_state state);
/* Whether the peer has declared another address than this one. Unknown addresses do not differ. */
bool conn_is_elsewhere(const struct conn *conn, const struct endpoint *at);
bool conn_is_lasting(const struct conn *conn);

void conn_move(struct conn *conn, enum conn_state next, struct instant now);
const char *conn_label(const struct conn *conn,
		       struct out *out); /* the peer's name, or its address */

/* Sends a BYE if the handshake is done, and closes the connection when all is written. The
 * connection is freed at EVENT_CONN_CLOSED. Returns the BYE, or NULL if none was sent. */
struct bye *conn_bye(struct conn *conn, enum bye_reason reason, const char *text, struct out *out);
/* The peer sent what no honest relay sends (protocol.md 2.11): BYE, and no connection with its uid
 * for ten minutes. `what` continues "NAME sent ...". */
void conn_ban(struct conns *conns, struct conn *conn, const char *what, struct out *out);
/* Closes the connection at once, without a BYE. */
void conn_close(struct conn *conn, const char *reason, struct out *out);
/* Send one message; the pointer must live in the step's arena. */
void conn_send(struct conn *conn, const struct message *message, struct out *out);
/* Sends an empty message, which the caller fills. Nothing is encoded before the step ends. */
struct message *conn_send_new(struct conn *conn, enum message_type type, struct out *out);
/* Something waits to be sent: schedules the next flush. */
void conn_touch(struct conn *conn, struct instant now);
/* True once `differ` has lasted long enough; the flood is usually on its way, so repair waits. */
bool conn_differed(struct instant *since, bool differ, struct instant now, int64_t slack_ms);

struct instant conns_deadline(const struct conns *conns);

/* ---- backpressure.c */

struct backpressure {
	int64_t slack_ms; /* is added to the flush tick */
	struct instant calm_at;
	uint64_t version;           /* the last that calm_at counts */
	struct instant block_until; /* our first record waits until then; 0: it has not waited */
};

/* True if nothing should be flooded over this connection. */
bool backpressure_is_quiet(const struct member_ctx *ctx, const struct conn *conn);
/* Call this first in each step. */
void backpressure_adapt_tick(struct member_ctx *ctx);

/* ---- members.c */

enum { MEMBER_PATTERNS = 64 };

/* One agent's newest record. Its pointer and its slot are valid only until the table changes, so
 * keep the uid instead. */
struct member {
	struct uid uid;
	uint64_t incarnation, version;
	struct signature signature;
	struct suspicion *suspicion; /* owned; NULL: none */
	struct instant since;        /* when it last started, or became or ceased to be suspect */
	struct ratelimit ratelimit;  /* of its statements that we pass on */
	uint16_t mtu; /* of the body, like the addresses; gossip_body() has the rest */
	uint16_t raw_len, control_port;
	uint16_t control_ip_len : 5, vtep_at : 5, vtep_len : 5;
	bool ipv6 : 1, has_faults : 1, has_relays : 1;
	bool uses_relays : 1, is_relay : 1, behind_nat : 1;
	bool has_our_keys : 1;            /* keys.c has found that; false: not known */
	uint8_t unreachable_from_all : 2; /* enum unreachable: the fault whose peer is zero */
	/* The control address, and the tunnel's at `vtep_at`: 0 if they are the same. Then, for
	 * each 8 bytes of the body, a mask and those that differ. */
	uint8_t packed[];
};

struct members {
	size_t n, cap, ring_cap;
	size_t n_with_faults;
	struct member **slots;            /* owned, like each; dirty marks name a slot */
	uint32_t *ring;                   /* owned; slots in order of uid */
	struct bitmap suspected;          /* slots */
	uint64_t digest;                  /* the sum of all leaves */
	uint64_t buckets[MEMBER_BUCKETS]; /* the same by the first byte of the uid */

	uint8_t *patterns[MEMBER_PATTERNS]; /* owned; by the remainder of the length */
};

#define MEMBER_NONE UINT32_MAX

uint32_t members_find(const struct members *members, const struct uid *uid);
const struct member *members_by_uid(const struct members *members, const struct uid *uid);
/* Where its agent listens. */
struct endpoint members_control(const struct member *member);
/* Where its tunnel is; or none. */
struct ip members_vtep(const struct member *member);
/* The same by uid. None: not known, and the kernel's entries should stay. */
struct ip members_underlay_ip(const struct members *members, const struct uid *uid);
/* The ring position of the next member after this uid; the first follows the last. Returns
 * MEMBER_NONE if the table is empty. */
size_t members_ring_after(const struct members *members, const struct uid *uid);

/* ---- dial.c */

struct dial_target {
	struct endpoint endpoint;
	bool configured; /* from --peer */
	bool offered;    /* by a peer that was full; to be dialled once */
	bool is_self;    /* our last dial there came back to us */
	bool answered;   /* it greeted over a dial of ours */
	bool says_none;  /* ... and said: "no cluster here" */
	bool ended;      /* a dial of ours was answered or failed since this agent started */
	enum target_state state; /* the code of `why` */
	bool known;              /* an agent answered at this address, or dialled from it: uid */
	struct uid uid;
	struct instant next_at;
	bool full;          /* it had no place for our last connection */
	bool dialled_since; /* ... and we have dialled it again */
	struct instant full_at;
	bool taken_over; /* another agent answered than the member that we dialled */
	struct instant taken_over_until;
	int64_t backoff_ms;
	char *why;            /* owned; why no connection came of it the last time; NULL: one did */
	struct instant since; /* dials have failed since this time */
};

/* The choice of peers is repeated when one of these numbers changes. */
struct dial_inputs {
	size_t up, lasting, in_flight, members, rows;
};

/* Whom the other subsystems need to reach. The pointers are valid for one step. */
struct dial_needs {
	const struct uid *leader;       /* a command must go to it now; or NULL */
	bool has_command;               /* connections for commands must stay open */
	const char *leader_node;        /* gossip does not bring the term of this Node; or NULL */
	const struct sign_pk *store_pk; /* the term key that the API server names */
	bool searches; /* this node asks the listed nodes whether they have a ledger */
};

struct dial {
	struct dial_needs needs;
	bool changed;              /* a target or the platform's list, since the last choice */
	struct dial_inputs inputs; /* of the last choice */
	struct instant chosen_at;
	struct instant due_at;        /* the next back-off ends */
	struct instant evicted_until; /* ... and that of the last address that made room */
	size_t n, cap, cap_by_endpoint;
	struct dial_target *targets; /* owned; in order of coming */
	uint32_t *by_endpoint;       /* owned; their positions, in order of endpoint */
	struct uid supplanted;       /* another agent has this member's address; or zero */
	struct peer_cache cache;
	size_t cache_next; /* they are dialled in turn */
	size_t n_missing;
	char **missing; /* owned, like each: names among --peer that have no address now */
};

struct dial_target *dial_target(struct dial *dial,
				const struct endpoint *endpoint); /* found or added */
/* Replaces the list of configured addresses. */
void dial_configured(struct dial *dial, size_t n, const struct endpoint *peers);
void dial_missing(struct dial *dial, size_t n, const char *const *names);
/* This connection, which we dialled, is over. */
void dial_ended(struct member_ctx *ctx, const struct conn *conn, const char *reason);
/* An agent that we are connected to is known to answer there. */
bool dial_is_reached(const struct member_ctx *ctx, const struct dial_target *target);
/* Another agent that may be dialled at the address in its record. */
bool dial_is_candidate(const struct member_ctx *ctx, const struct member *member);
/* Dials the member for an indirect ping, and ignores the back-off. Returns false if no new dial is
 * needed or possible. */
bool dial_probe(struct member_ctx *ctx, const struct member *member);
/* The same for a question. If the member does not answer, a neighbour is tried as a proxy. */
void dial_somehow(struct member_ctx *ctx, const struct member *member);
/* The same for any agent at this endpoint. NULL: no new dial. */
struct conn *dial_probe_at(struct member_ctx *ctx, const struct endpoint *endpoint);
/* Of the platform's node i; NULL: it was not dialled. */
const struct dial_target *dial_k8s_target(const struct member_ctx *ctx, size_t i);
/* Enough of the platform's nodes were asked, and the dials that began are over. */
bool dial_k8s_asked(const struct member_ctx *ctx);
/* Resets every back-off, because a dial that has failed may succeed now. */
void dial_at_once(struct member_ctx *ctx);
/* This node is a newcomer, and a neighbour is in a cluster. */
bool member_is_offered_cluster(const struct member_ctx *ctx);

/* ---- dial_back.c */

struct dial_back {
	struct instant due;
	uint32_t asked; /* the connection whose answer is awaited; or 0 */
	uint32_t turn, failures;
};

/* The failures so far have another cause than a closed port. */
void dial_back_excuse(struct member_ctx *ctx);
/* True if the neighbours have tried to dial this node, and failed. */
bool dial_back_fails(const struct member_ctx *ctx);
/* Call this when a connection with `dialled_for` opens or fails. */
void dial_back_end(struct member_ctx *ctx, struct conn *conn, bool reached);

/* ---- duplicate_id.c */

struct duplicate_id {
	bool asking, can_ask;
	struct instant asking_since;
	enum id_state contest; /* ID_OURS: no other agent's record stands in our way */
	struct endpoint rival;
	struct instant challenge_at; /* of our next suspicion, or of the one that stands */
	struct instant warn_until;
};

/* `continues`: an agent has served on this kernel a moment ago, so there is nothing to ask. */
void duplicate_id_start(struct member_ctx *ctx, bool continues);
const char *duplicate_id_warning(struct member_ctx *ctx); /* or NULL */

/* ---- failure_detector.c */

enum {
	DETECTOR_SILENT_MS = 9000,
	DETECTOR_RESTART_MS = 2000, /* an agent that restarts is back by then */
	DETECTOR_ASK_MS = 3000,     /* a helper's 2 s, and the way there and back */
	DETECTOR_PATH_FAULT_MS = 30000,
	DETECTOR_MUTE_MS = 60000,
	DETECTOR_LAG_MS = 500,
	DETECTOR_HEALTH_MS = 10000, /* losses count together for so long; health falls by one */
	DETECTOR_HEALTH_MAX = 8,
	DETECTOR_HELPERS = 3,
	DETECTOR_BURST = 4,     /* questions; below the limits of helpers and relays */
	DETECTOR_ALONE_MAX = 8, /* rows, up to which an agent suspects without a helper */
	DETECTOR_CHECKS_MAX = 32,
	DETECTOR_LEAVES_MAX = 64,
};

enum check_state { CHECK_WAITING, CHECK_ASKING, CHECK_PATH_FAULT, CHECK_STATE_COUNT };

struct peer_check {
	struct uid uid;
	uint64_t incarnation, version; /* of its record when the check began */
	enum check_state state;
	struct instant until;
	uint32_t helpers[DETECTOR_HELPERS]; /* connections that owe an answer; else 0 */
	uint32_t n_asked, n_no;
	struct uid reached_by; /* the helper that said yes last; zero: none did */
};

struct failure_detector {
	size_t n;
	struct peer_check checks[DETECTOR_CHECKS_MAX];
	struct ratelimit ratelimit;
	struct instant mute_until;
	int64_t health; /* 0 is best */
	struct instant health_at;
	size_t conns_before; /* how many we had before the recent losses */
	struct instant losses_until;
	size_t n_leaves; /* since the start; `leaves` is a ring */
	struct {         /* the last versions that ended a row, and when we showed them */
		uint64_t version;
		struct instant at;
	} leaves[DETECTOR_LEAVES_MAX];
};

void failure_detector_start(struct member_ctx *ctx);
/* Any message on a greeted connection, after its own handler. */
void failure_detector_message(struct member_ctx *ctx, struct conn *conn,
			      const struct message *message);
void failure_detector_conn_closed(struct member_ctx *ctx, struct conn *conn);

/* We cannot reach this member, but the returned one can. NULL: no such fault is known. */
const struct peer_row *failure_detector_path_fault(const struct member_ctx *ctx,
						   const struct uid *uid);
/* Asks neighbours whether they reach this member, and suspects nobody. False: try again later. */
bool failure_detector_ask_about(struct member_ctx *ctx, const struct uid *uid);
/* This row has not been ATTACHED since then, or longer. */
struct instant failure_detector_left_at(const struct member_ctx *ctx, const struct peer_row *row);

/* ---- gossip.c */

enum {
	GOSSIP_TURN_BYTES = 16384,
	GOSSIP_BURST = 8, /* statements of one origin (base/ratelimit.h) */
	GOSSIP_REFUTE_MS = 5000,
};

struct gossip {
	uint64_t incarnation, version;          /* of our own record, as said last */
	bool must_announce;                     /* our record has changed */
	uint64_t view_version, view_generation; /* the members fit this view */
	struct bitmap held;                     /* slots whose origin speaks too often */
	struct instant release_at;              /* of the first of them */
	struct instant ping_at;                 /* of all connections: one wake-up */
};

/* What this folder tells the subsystems above it, or asks of them. See core/hooks.c. */
struct member_hooks {
	void (*record_changed)(struct core *top, const struct uid *uid,
			       const struct member_body *body);
	void (*record_removed)(struct core *top, const struct uid *uid);
	/* Adds what the other subsystems announce in this node's record. */
	void (*complete_record)(const struct core *top, struct member_body *body);

	/* A connection sends the ledger first, then member records, then endpoints. */
	void (*send_ledger)(struct core *top, struct conn *conn);
	void (*send_endpoints)(struct core *top, struct conn *conn);
	void (*complete_ping)(const struct core *top, const struct conn *conn, struct ping *ping);

	void (*id_state_changed)(struct core *top);
};

/* Marks the record on all connections but one, which may be NULL. */
void gossip_spread(struct member_ctx *ctx, uint32_t slot, const struct conn *except);

void gossip_whole_body(const struct member_ctx *ctx, const struct member *member,
		       struct arena *arena, struct member_body *ret);
/* Like gossip_whole_body(), but without the list of faults, which needs an arena. */
void gossip_body(const struct member_ctx *ctx, const struct member *member,
		 struct member_body *ret);
void gossip_own_body(const struct member_ctx *ctx, struct member_body *ret);

/* Our record is signed and sent again at the end of this step. */
void gossip_self_changed(struct member_ctx *ctx);
void gossip_conn_up(struct member_ctx *ctx, struct conn *conn);
void gossip_delta(struct member_ctx *ctx, struct conn *conn, const struct delta *delta);
void gossip_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping);
void gossip_view_changed(struct member_ctx *ctx);     /* removes the records of former members */
int64_t gossip_tick_ms(const struct member_ctx *ctx); /* between two frames that can wait */
bool gossip_feeds_pending(const struct member_ctx *ctx, const struct conn *conn);

/* ---- hello.c */

void hello_secured(struct member_ctx *ctx, struct conn *conn, const struct sign_pk *term_pk);
void hello_bye(struct member_ctx *ctx, struct conn *conn, const struct bye *bye);
/* Believes a new leader about NAT. */
void hello_view_changed(struct member_ctx *ctx);
/* Does the peer belong in this cluster? If not, it gets a BYE. */
bool hello_check(struct member_ctx *ctx, struct conn *conn, const struct hello *hello);
/* Brings a checked connection up, unless it is a duplicate or there is no place for it. */
bool hello_accept(struct member_ctx *ctx, struct conn *conn, const struct hello *hello);

/* ---- keys.c */

struct keys {
	struct key_ids ids;             /* none: this node neither dials nor creates a cluster */
	char trouble[TEXT_LEN_MAX + 1]; /* the secret cannot be read; or empty */
};

void keys_changed(struct member_ctx *ctx, const struct key_ids *ids, const char *trouble);
/* A handshake is done. False: its key was removed meanwhile, and the connection is closed. */
bool keys_admit(struct member_ctx *ctx, struct conn *conn, uint64_t key_id);
/* How far a key of the secret has spread. */
struct status_key {
	uint64_t id;
	bool here;
	uint32_t nodes_with, nodes_without;
	const char *differs_on; /* one node where it is not as here; NULL: there is none */
};

/* This node's keys, then some that only others have; in the step's arena. */
size_t keys_report(struct member_ctx *ctx, const struct status_key **ret);

/* ---- proxy.c */

enum { PROXY_TARGETS_MAX = 4 };

struct proxy {
	size_t turn; /* the position of the neighbour that was tried last */
	struct proxy_target {
		struct uid uid; /* zero: a free slot */
		struct instant try_at, until;
		uint32_t n_tries, conn;
	} targets[PROXY_TARGETS_MAX];
};

void proxy_pass(struct member_ctx *ctx, struct conn *from, const struct stream *stream);

/* ---- suspicion.c */

struct reporter {
	struct uid uid;
	uint64_t epoch; /* of its row, when its suspicions were last checked */
	struct ratelimit ratelimit;
};

struct suspicions {
	uint64_t old_version; /* of the ledger, a minute after our start */
	size_t n, cap;
	struct reporter *reporters; /* owned; in order of uid; each has a row */
};

enum { SUSPICIONS_REFUTE_MS = 4000 }; /* a running agent has refuted a suspicion by then */

/* Suspects the member to learn whether it runs. Returns for how many milliseconds a suspicion has
 * stood, or INT64_MAX if the member has no record. */
int64_t suspicions_challenge(struct member_ctx *ctx, const struct uid *uid);
/* Signs a suspicion of this member. If it returns true, the caller floods the record. */
bool suspicions_make(struct member_ctx *ctx, uint32_t slot);
enum liveness suspicions_liveness(const struct member_ctx *ctx, const struct member *member,
				  struct instant now);
/* The same for people. An absent member may also be UNHEARD, OFF for long, or REMOVED. */
enum liveness suspicions_presence(const struct member_ctx *ctx, const struct uid *uid);
/* When the suspicion began, also if that was before our start. */
struct instant suspicions_since(const struct member_ctx *ctx, const struct member *member);

/* ---- strangers.c */

bool strangers_may_exchange(enum message_type type);
/* Whether the other nodes seem to refuse this one. */
bool strangers_include_self(const struct member_ctx *ctx);
/* Returns the valid token that has signed the peer's ticket, or NULL. */
const struct token *strangers_token_of(const struct member_ctx *ctx, struct conn *conn);
/* Judges a peer that has sent its HELLO. Returns false if it has closed the connection. */
bool strangers_check(struct member_ctx *ctx, struct conn *conn);
void strangers_view_changed(struct member_ctx *ctx);
void strangers_run(struct member_ctx *ctx);

/* ---- unjoined.c */

/* True if the peer has dialled us and is not in the ledger. Without a ledger we cannot tell, and
 * the result is false. */
bool unjoined_include(const struct member_ctx *ctx, const struct conn *conn);

/* ---- indirect_ping.c */

enum { INDIRECT_PING_MAX = 64 };

struct probe {
	struct uid target;
	uint32_t asker; /* its connection; 0: answered */
	struct instant asked_at;
	bool dialled; /* then it stays for PROBE_REDIAL_MS */
	bool reached;
};

struct probes {
	size_t n;
	struct probe items[INDIRECT_PING_MAX];
};

/* ---- member.c */

struct member_ctx {
	struct node_ctx *node;
	/* Short for these members of `node`. */
	struct out *out;
	const struct config *settings;
	const struct ledger *view;

	const struct member_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct members members;
	struct backpressure backpressure;
	struct gossip gossip;
	struct duplicate_id duplicate_id;
	struct records_sync sync;
	struct conns conns;
	struct keys keys;
	struct dial dial;
	struct proxy proxy;
	struct failure_detector detector;
	struct dial_back dial_back;
	struct probes probes;
	struct suspicions suspicions;
};

void member_init(struct member_ctx *ctx, struct node_ctx *node, const struct member_hooks *hooks,
		 struct core *top);
void member_done(struct member_ctx *ctx);
void member_run(struct member_ctx *ctx);
/* Dials, and sends what the step has produced. The messages borrow from the tables of records and
 * of endpoint slices, so neither may change in the rest of the step. */
void member_flush(struct member_ctx *ctx, const struct dial_needs *needs, bool has_block);
struct instant member_deadline(const struct member_ctx *ctx);
