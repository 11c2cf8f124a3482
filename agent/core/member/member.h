/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Membership: which agents exist, how to reach them, and which of them seem to be down (protocol.md
 * 2).
 *
 * An agent keeps only a few TCP connections, however large the cluster is. It dials its successor
 * in the ring and some random members (dial.c). It has a limited number of slots for incoming
 * connections, and is "full" when they are all taken (hello.c).
 *
 * Each agent signs one record about itself, with its addresses, MTU and keys. members.c stores the
 * newest record of each member, in the member's slot. gossip.c floods a new record. Pending updates
 * are sent in batches, called flushes. To recover missed updates by anti-entropy, neighbours
 * compare digests (sums of hashes) for each of 256 buckets of records, and fetch the differences
 * one page at a time. Endpoint slices spread in a similar way.
 *
 * failure_detector.c detects dead peers much as the SWIM protocol does. If a peer is silent, we ask
 * neighbours to try to reach it with an indirect ping. If they fail too, we flood a suspicion,
 * which the peer can refute with a newer record. A suspicion changes no route, because the peer's
 * kernel may still forward packets while its agent restarts.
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

/* ---- anti_entropy.c: finding and fetching the updates that gossip failed to deliver */

enum {
	ANTI_ENTROPY_FORCED_MS = 600000,
	/* How long to wait for a page of entries before asking another neighbour too. */
	ANTI_ENTROPY_PATIENCE_MS = 200,
	ANTI_ENTROPY_PAGES_PER_TICK = 8,
	/* A fetched page with more records than this means that we are catching up, and our other
	 * neighbours probably have those records already. Instead of flooding the new members'
	 * records, we send those neighbours a digest, so that they fetch only what they lack. */
	ANTI_ENTROPY_FLOOD_MAX = 16,
};

/* The tables of which every agent has a full copy, and which anti-entropy keeps in sync. */
enum gossip_table { TABLE_RECORDS, TABLE_SLICES, TABLE_COUNT };

/* The state of synchronising one table (member records or endpoint slices) with one neighbour. */
struct exchange {
	bool compared; /* the neighbour's first PING has arrived, with a digest to compare */
	bool digest_due;
	struct instant differ_since; /* when the digests began to differ; "never" if they agree */
	struct bucket_set differ;    /* these buckets differ, and are not being fetched yet */

	bool wants_page, awaits_page;
	/* When we last requested a page, and the earliest time for the next request. */
	struct instant asked_at, ask_at;

	/* The neighbour's pending request for a page, or NULL; owned. Its type depends on the
	 * table. */
	void *request;
	struct instant served_at;
};

/* The operations that differ between synchronising member records and synchronising endpoint
 * slices. Each receives the `owner` from struct anti_entropy. */
struct anti_entropy_ops {
	enum gossip_table table;
	int64_t serve_interval_ms; /* the minimum time between two pages to one neighbour */
	void (*send_digest)(void *owner, struct conn *conn);
	void (*send_request)(void *owner, struct conn *conn);
	void (*send_page)(void *owner, struct conn *conn, const void *request);
};

struct anti_entropy {
	const struct anti_entropy_ops *ops;
	void *owner;
	const struct member_ctx *member;
	/* The earliest time for sending a page to any neighbour. send_page() may set it to limit
	 * the overall rate. */
	struct instant serve_at;
};

/* Handles a neighbour's PING. `differ` is true if the table's digest in the PING differs from
 * ours. */
void anti_entropy_ping(const struct anti_entropy *engine, struct conn *conn,
		       const struct ping *ping, bool differ);
/* Compares the neighbour's checksum for each bucket of the table with ours. Adds to
 * exchange->differ the buckets in which the neighbour may have entries that we lack. */
void anti_entropy_compare(struct exchange *exchange, const struct digest *theirs,
			  const uint64_t ours[static MEMBER_BUCKETS]);
void anti_entropy_run(struct anti_entropy *engine);
struct instant anti_entropy_deadline(const struct anti_entropy *engine);

/* ---- records_sync.c: fetching the member records that gossip failed to deliver */

struct records_sync {
	struct anti_entropy engine;
	struct instant forced_at, tick_at;
	uint32_t n_pages; /* the number of pages sent since tick_at */
};

/* Our progress in fetching a neighbour's member records. */
struct conn_records {
	struct bucket_set buckets;
	struct uid cursor;
	bool got_bulk; /* we fetched many new members at once, and did not flood their records */
};

void records_sync_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping);
void records_sync_digest(struct member_ctx *ctx, struct conn *conn, const struct digest *digest);
void records_sync_request(struct conn *conn, const struct want_members *request);
/* Continues a fetch of records. Call it for each received DELTA (a message with member records),
 * after gossip_delta(). */
void records_sync_page(struct member_ctx *ctx, struct conn *conn, const struct delta *delta);

/* ---- conn.c: the table of connections to other agents, and their states */

enum conn_state { CONN_CONNECT, CONN_HANDSHAKE, CONN_HELLO, CONN_UP, CONN_DRAIN, CONN_STATE_COUNT };

enum {
	CONN_CONNECT_MS = 2000,
	CONN_PATIENCE_MAX_MS = 6000,
	CONN_GREET_MS = 10000, /* three round trips, on a line with a long queue */
	CONN_DRAIN_MS = 2000,
	CONN_PING_MS = 3000,
	CONN_FLAP_MS = 20000,
	CONN_DEAD_MS = 12000,
	CONN_SLOW_MS = 15000,
	CONN_FLUSH_MS = 20,
	CONN_DIFFER_MS = 2000,
	CONN_DIALLED_WANTED = 3, /* we dial our successor in the ring, and two random members */
	/* Once we have this many long-lived connections, we do not redial a peer that turned us
	 * away for lack of connection slots. */
	CONN_ENOUGH = 3,
	CONN_ACCEPTED_SOFT = 12,
	CONN_ACCEPTED_HARD = 16,
	/* How many connections we accept from peers behind NAT. The limit is high because such
	 * peers cannot be dialled from outside, and may have no other node to dial. */
	CONN_ACCEPTED_NAT = 128,
	/* When all our slots are taken, a peer's high-priority connection may evict another peer's
	 * low-priority one. Each peer may cause only one eviction in this time. */
	CONN_DISPLACE_MS = 600000,
	/* How many peers may evict a connection within CONN_DISPLACE_MS. */
	CONN_DISPLACERS_MAX = 64,
	CONN_BAN_MS = 600000,
	/* The most banned peers that we remember; the oldest is dropped first. */
	CONN_BANS_MAX = 64,
	CONN_COMMAND_PLACES = 256, /* connection slots reserved for commands */
	/* The dialler closes a command connection that is idle for this long. */
	CONN_COMMAND_IDLE_MS = 10000,
	/* When all command slots are taken, an idle command connection is evicted only if it has
	 * been idle for this long. Until then, its next command may be on the way to us. */
	CONN_COMMAND_GRACE_MS = 500,
};

/* The state of ledger replication over one connection (replica/sync.c). */
struct conn_feed {
	/* The neighbour has, or has been sent, all ledger rows up to this version. */
	uint64_t cursor;
	bool asked;  /* the neighbour asked for all missing rows, so send them without pausing */
	bool paused; /* we sent the first of many missing rows, and await a request for the rest */
	/* The neighbour may not know our leader, so next send it the ledger's config row, which
	 * identifies the leader and term. */
	bool offer;
	struct ratelimit rewinds_limit;

	struct ledger_receiver receiver;
	/* The public key with which the neighbour verifies the leader's signature on the ledger;
	 * zero if it has none. */
	struct sign_pk shows;
	/* When to request rows from the neighbour; "never" if we need none. */
	struct instant ask_at;
	struct instant copy_at; /* the earliest time to request the whole ledger again */
	uint8_t n_copies, n_turns_lost;
};

/* What we know about the term of a neighbour's ledger. It matters when the neighbour follows a
 * different leader from ours (replica/trust.c). */
struct conn_term {
	uint64_t number; /* the term's number; 0 until the neighbour has reported it */
	struct uid leader;
	struct instant since;
	bool endorsed; /* the term was begun by a manager that we trust */
	/* Like `endorsed`, but also true if the term was begun by a former manager, or by one whose
	 * promotion our copy of the ledger has missed. A leader responds to such a rival by
	 * beginning a higher term, and ignores rivals that were never managers. */
	bool once_endorsed;
};

/* Our progress in fetching a neighbour's endpoint slices (policy/slices_sync.c). */
struct conn_slices {
	struct bitmap wanted; /* the blocks that we still have to ask for */
	size_t n_asked;
	uint16_t asked[FRAME_SLICES_MAX]; /* the blocks in our outstanding request */
	/* Our position and the neighbour's in the spanning tree along which slices are distributed
	 * (policy/slices_demand.c). */
	struct tree_place ours, theirs;
};

/* Whether our ledger allows the peer to be connected (strangers.c). */
enum conn_standing {
	STANDING_ADMITTED,
	STANDING_INVITED,  /* not a member yet, but has a signature from a valid join token */
	STANDING_REMOVED,  /* has just lost its membership or token, and will be disconnected */
	STANDING_STRANGER, /* unknown to us; allowed only to send us a newer ledger */
};

struct conn {
	uint32_t id;
	enum conn_state state;
	bool dialled;
	/* We have accepted the peer's HELLO, so the fields that come from it, such as `uid` and
	 * `name`, are valid. */
	bool greeted;
	bool refused; /* we have rejected the peer's HELLO */
	bool was_up;
	bool proxied;   /* a neighbour forwards this connection, so `remote` is not the peer */
	bool in_tunnel; /* the connection is between the two nodes' overlay addresses */
	/* The number of bytes that we have forwarded to this peer on behalf of other agents since
	 * its send queue was last empty. proxy.c stops forwarding at a limit, so that the queue
	 * cannot grow without bound. */
	size_t n_passed;
	/* The peer has sent a PING. It does so only after accepting the connection, so we know that
	 * it will not reject us for lack of slots. */
	bool placed;
	enum conn_want want; /* the dialler's purpose: low- or high-priority gossip, or a command */
	struct endpoint remote;
	struct ip local;
	struct ip seen;  /* our address as the peer sees it, from its HELLO */
	bool translated; /* we dialled, and the peer sees an address other than `local` (NAT) */
	/* We first reached this peer through what may be a load balancer, which makes us appear to
	 * be behind NAT. This connection goes to the peer's own address, to find out whether we
	 * really are (hello.c). */
	bool bypasses;
	/* It runs outside the tunnel, with neither NAT on our side nor a proxy in between. */
	bool is_direct;
	/* Where the peer can be dialled: this connection's remote address, with the listening port
	 * from the peer's HELLO. */
	struct endpoint listens;
	/* Where the peer says that it listens. Behind NAT, this differs from `listens`. */
	struct endpoint declares;
	/* A peer may ask us to dial it back, to test whether its port is open. If this is such a
	 * test, the id of the connection on which the peer asked; otherwise 0. */
	uint32_t dialled_for;
	/* The peer may be a cloned machine: it has our own uid, or its address differs from the one
	 * in the member record for its uid. Lookups by uid skip this connection, so that messages
	 * for the real member do not go to the clone. */
	bool is_copy;
	struct instant copy_since;
	struct uid meant; /* the member that we meant to reach; zero if any agent will do */
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	uint64_t incarnation; /* the peer's restart counter, from its HELLO */
	struct instant since, heard, deadline, ping_at;
	uint64_t key_id; /* the key of the cluster secret that the handshake used */
	/* When to close the connection because the key that authenticated it has been removed from
	 * the cluster secret. */
	struct instant retire_at;
	enum conn_fault fault; /* why the connection was closed */

	enum conn_standing standing;
	struct instant expel_at; /* when to disconnect a REMOVED or STRANGER peer */
	struct endorsement ticket;
	bool ticket_is_verified;

	bool clock_known;      /* the peer's last PING included its time */
	int32_t clock_ahead_s; /* how far the peer's wall clock is ahead of ours */

	/* The state for failure detection. */
	/* We opened this connection only to test whether the peer is reachable, or through a proxy.
	 * It does not count towards the limit on simultaneous dials. */
	bool probe;
	bool lost;    /* we closed it because the peer was silent or did not read */
	bool checked; /* the failure detector has already handled the peer's silence */
	struct ratelimit questions_limit;

	/* The state for gossip. */
	struct bitmap dirty; /* a bit for each member slot whose record the neighbour may lack */
	size_t dirty_from;   /* the position in `dirty` at which the next flush continues */
	struct instant flush_at;  /* when to send pending updates; "never" if there are none */
	struct instant next_tick; /* the earliest time for the next flush */
	/* When data began waiting in the send queue; "never" while the connection is writable. */
	struct instant blocked_since;
	uint64_t has_version; /* the peer's ledger version, as far as we know */
	struct conn_feed feed;
	struct conn_term term;
	/* When we first saw that the peer's ledger is newer than ours; "never" if it is not. */
	struct instant ledger_behind_since;
	struct instant commanded_at; /* when the connection was last used for a command */
	uint32_t n_unanswered;       /* commands from the peer that still await a reply */
	uint32_t ping_seq;
	uint64_t members_digest; /* the digest of the peer's member records, from its last PING */
	struct exchange exchanges[TABLE_COUNT];
	struct conn_records records;
	struct bitmap dirty_slices; /* blocks whose newest slice the neighbour may lack */
	size_t dirty_slices_from;
	struct conn_slices slices;
};

/* A peer for which we evicted another peer's connection. It may not cause another eviction for a
 * while. */
struct displacer {
	struct uid uid;
	struct instant until; /* when this entry expires */
};

struct conns {
	size_t n, cap;
	struct conn **items; /* the connections, oldest first; owned */
	uint32_t last_id;
	/* A dial gets this much on top of CONN_CONNECT_MS, because our line seems to be slow. */
	int64_t patience_ms;
	/* A peer has rejected us as a non-member, and no peer has shown since, by sending a PING,
	 * that it accepts us. */
	bool called_stranger;
	struct instant closed_at; /* when the last established connection ended */
	/* Counts consecutive connections to one peer that were established and then fell silent.
	 * After three, the status reports that the link is flapping. */
	struct conn_flaps {
		uint32_t n;
		struct uid peer;
		struct instant at;
	} flaps;
	struct wrong_key {
		struct ip ip;
		struct instant at;
	} wrong_key; /* the last host that used a different cluster secret */
	struct displacer displacers[CONN_DISPLACERS_MAX];
	uint64_t n_bans; /* the number of bans since startup; `bans` is a ring buffer */
	struct {
		struct uid uid;
		struct instant until;
	} bans[CONN_BANS_MAX];
};

/* Loops over all connections with a new variable `item`. The body may close a connection, but must
 * not add one. */
#define FOR_EACH_CONN(item, conns)                                                              \
	for (struct conn **item##_at = (conns)->items, *item;                                   \
	     item##_at && item##_at < (conns)->items + (conns)->n && (item = *item##_at, true); \
	     item##_at++)

struct conn *conns_add(struct conns *conns, uint32_t id, bool dialled,
		       const struct endpoint *remote, struct instant now);
struct conn *conns_find(const struct conns *conns, uint32_t id);
void conns_remove(struct conns *conns, struct conn *conn); /* also frees `conn` */

/* Returns the established connection with this peer, or NULL if there is none. */
struct conn *conns_up_with(const struct conns *conns, const struct uid *uid);
/* Like conns_up_with(), but also finds a connection that is not established yet, provided that we
 * have accepted the peer's HELLO and the connection is not closing. */
struct conn *conns_with(const struct conns *conns, const struct uid *uid);
/* Returns our outgoing connection to this address, or NULL if there is none or it is closing. */
struct conn *conns_to(const struct conns *conns, const struct endpoint *remote);
/* Call this when a dial has connected, before it leaves that state. */
void conns_note_connected(struct conns *conns, const struct conn *conn, struct instant now);
size_t conns_count(const struct conns *conns, enum conn_state state, bool dialled);
/* Counts the connections in this state, both outgoing and incoming. */
size_t conns_count_all(const struct conns *conns, enum conn_state state);
/* Returns true if the peer's HELLO declares an address other than `at`, and false if either address
 * is unknown. */
bool conn_is_elsewhere(const struct conn *conn, const struct endpoint *at);
bool conn_is_lasting(const struct conn *conn);

void conn_move(struct conn *conn, enum conn_state next, struct instant now);
/* Returns the peer's name for use in messages, or its address if the name is not known yet. */
const char *conn_label(const struct conn *conn, struct out *out);

/* Sends a BYE if the handshake is done, and closes the connection when all is written. The
 * connection is freed at EVENT_CONN_CLOSED. Returns the BYE, or NULL if none was sent. */
struct bye *conn_bye(struct conn *conn, enum bye_reason reason, const char *text, struct out *out);
/* Disconnects a peer that sent forged data, which an honest node would never forward (protocol.md
 * 2.11), and rejects its uid for ten minutes. `what` completes the log line "NAME sent ...". */
void conn_ban(struct conns *conns, struct conn *conn, const char *what, struct out *out);
/* Closes the connection at once, without a BYE. */
void conn_close(struct conn *conn, const char *reason, struct out *out);
/* Queues a message for the peer. The message is not copied, and is encoded only after the current
 * step, so it must stay valid until the next step begins. */
void conn_send(struct conn *conn, const struct message *message, struct out *out);
/* Queues a zeroed message and returns it for the caller to fill in. This is safe because messages
 * are encoded only after the step ends. */
struct message *conn_send_new(struct conn *conn, enum message_type type, struct out *out);
/* Schedules a flush, because the connection has something new to send. */
void conn_touch(struct conn *conn, struct instant now);
/* Call this after comparing replicated data, such as the member records, with a neighbour's copy.
 * *since tracks when the copies began to differ. Returns true once they have differed for long
 * enough to resynchronise; a brief difference usually means that an update is still in flight. */
bool conn_differed(struct instant *since, bool differ, struct instant now, int64_t slack_ms);

struct instant conns_deadline(const struct conns *conns);

/* ---- backpressure.c: limiting the load when many nodes join at once */

struct backpressure {
	int64_t slack_ms; /* extra delay between two flushes while the agent is overloaded */
	struct instant calm_at;
	/* Each new ledger version moves calm_at further into the future, so a distant calm_at means
	 * that the ledger is changing fast. This is the last version that has moved it. */
	uint64_t version;
	/* In a large cluster, a new node delays its first record until it has a block, because the
	 * record contains an address from that block and would otherwise be sent twice. This is the
	 * deadline for that wait, or 0 if the wait has not begun. */
	struct instant block_until;
};

/* Returns true if updates should not be flooded over this connection. That applies to proxied
 * connections. In a large cluster it also applies to command connections, of which the leader may
 * have hundreds, unless we have no gossip connection. */
bool backpressure_is_quiet(const struct member_ctx *ctx, const struct conn *conn);
/* Adapts the flush interval to the load. Call this at the start of each step. */
void backpressure_adapt_tick(struct member_ctx *ctx);

/* ---- members.c: the table of member records */

enum { MEMBER_PATTERNS = 64 };

/* One member's newest record. Pointers to it and its slot number are valid only until the table
 * changes, so remember a member by its uid. */
struct member {
	struct uid uid;
	uint64_t incarnation, version;
	struct signature signature;
	struct suspicion *suspicion; /* owned; NULL unless the member is suspected to be down */
	struct instant since; /* when the member last restarted, or a suspicion began or ended */
	struct ratelimit ratelimit; /* limits how often we forward this member's records */
	/* The MTU, addresses and flags are cached from the record's body. gossip_body() decodes the
	 * rest. */
	uint16_t mtu;
	uint16_t raw_len, control_port;
	uint16_t control_ip_len : 5, vtep_at : 5, vtep_len : 5;
	bool ipv6 : 1, has_faults : 1, has_relays : 1;
	bool uses_relays : 1, is_relay : 1, behind_nat : 1;
	/* True if the member is known to have the same cluster secret as we do. keys.c caches the
	 * result here. */
	bool has_our_keys : 1;
	/* Whether the member reports that it cannot send to, or cannot receive from, any of its
	 * peers (enum unreachable). */
	uint8_t unreachable_from_all : 2;
	/* Variable-length data. The address on which the agent listens comes first. The tunnel
	 * address is at offset `vtep_at`, which is 0 if the two are equal. The record's body
	 * follows, compressed against a sample body: for every 8 bytes, a mask and then the bytes
	 * that differ (members.c). */
	uint8_t packed[];
};

struct members {
	size_t n, cap, ring_cap;
	size_t n_with_faults;
	struct member **slots;   /* the members, indexed by slot; array and members are owned */
	uint32_t *ring;          /* the slot numbers, sorted by uid; owned */
	struct bitmap suspected; /* the slots of the members that have a suspicion */
	uint64_t digest;         /* the sum of the hashes of all records */
	uint64_t buckets[MEMBER_BUCKETS]; /* partial sums, by the first byte of the uid */

	/* The sample bodies against which records are compressed, indexed by body length modulo
	 * MEMBER_PATTERNS; owned. */
	uint8_t *patterns[MEMBER_PATTERNS];
};

#define MEMBER_NONE UINT32_MAX

uint32_t members_find(const struct members *members, const struct uid *uid);
const struct member *members_by_uid(const struct members *members, const struct uid *uid);
/* Returns the address on which the member's agent listens. */
struct endpoint members_control(const struct member *member);
/* Returns the underlay address of the member's tunnel, or an empty address if its record has
 * none. */
struct ip members_vtep(const struct member *member);
/* Like members_vtep(), but by uid. The result is empty if we have no record of the member, as
 * happens just after a restart. That does not mean that the peer is gone, so the caller should not
 * remove the kernel's forwarding entries for it. */
struct ip members_underlay_ip(const struct members *members, const struct uid *uid);
/* Returns the index in members->ring of the member with the next higher uid, wrapping around at the
 * end. Returns MEMBER_NONE if there are no members. */
size_t members_ring_after(const struct members *members, const struct uid *uid);

/* ---- dial.c: choosing which agents to connect to */

struct dial_target {
	struct endpoint endpoint;
	bool configured;         /* the address was configured with --peer */
	bool offered;            /* suggested by a peer that had no free slot; dialled only once */
	bool is_self;            /* our last dial of this address reached this agent itself */
	bool answered;           /* we have dialled this address and received a HELLO */
	bool says_none;          /* the agent at this address reported that it is in no cluster */
	bool ended;              /* at least one dial has succeeded or failed since startup */
	enum target_state state; /* classifies the failure in `why` */
	bool known; /* `uid` is valid: that agent answered at this address, or dialled from it */
	struct uid uid;
	struct instant next_at;
	bool full;          /* the peer had no free slot for our last connection */
	bool dialled_since; /* we have dialled again since the peer was full */
	struct instant full_at;
	bool taken_over; /* we dialled a particular member, but a different agent answered */
	struct instant taken_over_until;
	int64_t backoff_ms;
	char *why;            /* owned; why the last dial failed, or NULL if it succeeded */
	struct instant since; /* when dials to this address began to fail */
};

/* A target's `why`, if a node of another cluster has answered there. */
#define HELLO_OTHER_CLUSTER "it belongs to another cluster: two clusters never merge"

/* Counts of connections and members. When any of them changes, we reconsider whom to dial. */
struct dial_inputs {
	size_t up, lasting, in_flight, members, rows;
};

/* The nodes that other subsystems need a connection to. The pointers are valid for one step. */
struct dial_needs {
	/* The leader's uid if we have a command to send to it; otherwise NULL. */
	const struct uid *leader;
	bool has_command; /* connections for commands must stay open */
	/* The leader's Kubernetes Node name if we must dial it to get the ledger, because no
	 * neighbour has delivered it. Otherwise NULL. */
	const char *leader_node;
	/* The public key with which the current leader signs the ledger, according to etcd or
	 * Kubernetes. */
	const struct sign_pk *store_pk;
	bool searches; /* we are asking the Kubernetes Nodes whether any of them has a ledger */
};

struct dial {
	struct dial_needs needs;
	bool changed; /* `targets` or the Node list has changed since we last chose whom to dial */
	struct dial_inputs inputs; /* the counts when we last chose whom to dial */
	struct instant chosen_at;
	struct instant due_at; /* when the next back-off ends */
	/* When `targets` is full, we evict an address and so forget its back-off. This is when that
	 * back-off would have ended. We dial no members until then, or we could redial the evicted
	 * address at once. */
	struct instant evicted_until;
	size_t n, cap, cap_by_endpoint;
	struct dial_target *targets; /* the known addresses, in insertion order; owned */
	uint32_t *by_endpoint;       /* owned; indexes into `targets`, sorted by endpoint */
	/* A member that we cannot dial because another agent now has its address, or zero. The
	 * failure detector reads this and checks whether the member is down. */
	struct uid supplanted;
	struct peer_cache cache;
	size_t cache_next; /* the next cache entry to dial, in round-robin order */
	size_t n_missing;
	char **missing; /* the --peer names that do not resolve; array and strings are owned */
};

/* Returns the dial state for this address, creating it if the address is new. */
struct dial_target *dial_target(struct dial *dial, const struct endpoint *endpoint);
/* Replaces the list of peer addresses that were configured with --peer. */
void dial_configured(struct dial *dial, size_t n, const struct endpoint *peers);
void dial_missing(struct dial *dial, size_t n, const char *const *names);
/* Records the outcome of an outgoing connection that has closed. */
void dial_ended(struct member_ctx *ctx, const struct conn *conn, const char *reason);
/* Returns true if we are already connected to the agent at this address. */
bool dial_is_reached(const struct member_ctx *ctx, const struct dial_target *target);
/* Returns true if we may dial this member: it is neither this node nor banned. */
bool dial_is_candidate(const struct member_ctx *ctx, const struct member *member);
/* Dials the member to test whether it is reachable, even if its address is in back-off after failed
 * dials. Returns false if we know no address for it, or already have an outgoing connection to that
 * address. */
bool dial_probe(struct member_ctx *ctx, const struct member *member);
/* Whether the member's host has accepted a direct TCP connection from us. Its agent need not have
 * answered yet. */
bool dial_is_accepted(const struct member_ctx *ctx, const struct member *member);
/* Like dial_probe(), but if the member does not answer, also tries to reach it through a
 * neighbour. */
void dial_somehow(struct member_ctx *ctx, const struct member *member);
/* Like dial_probe(), but for whichever agent is at this endpoint. Returns the new connection, or
 * NULL if the endpoint is empty or we already have an outgoing connection to it. */
struct conn *dial_probe_at(struct member_ctx *ctx, const struct endpoint *endpoint);
/* Returns the dial state of the i-th Kubernetes Node, or NULL if it has not been dialled. */
const struct dial_target *dial_k8s_target(const struct member_ctx *ctx, size_t i);
/* Before creating a cluster, a node asks up to K8S_ASK other Kubernetes Nodes whether they already
 * belong to one. Returns true once they have all said no, or have been dialled and had time to
 * answer. */
bool dial_k8s_asked(const struct member_ctx *ctx);
/* Resets every back-off. Call it when the cause of failed dials may have gone, for example after a
 * key was added to the cluster secret. */
void dial_at_once(struct member_ctx *ctx);
/* Returns true if this node is not in a cluster yet, but a neighbour is. */
bool member_is_offered_cluster(const struct member_ctx *ctx);

/* ---- dial_back.c: testing whether other nodes can connect to this one */

struct dial_back {
	struct instant due;
	uint32_t asked; /* the id of the connection on which we asked to be dialled back, or 0 */
	uint32_t turn, failures;
};

/* Resets the count of neighbours' failed attempts to dial us back. Call it when another fault, such
 * as a full conntrack table, explains the failures. The status would otherwise wrongly report that
 * our port is blocked. */
void dial_back_excuse(struct member_ctx *ctx);
/* True if the neighbours have tried to dial this node, and failed. */
bool dial_back_fails(const struct member_ctx *ctx);
/* Reports the result to a peer that asked us to dial it back. Call it when the test connection
 * opens or fails. */
void dial_back_end(struct member_ctx *ctx, struct conn *conn, bool reached);

/* ---- duplicate_id.c: detecting cloned machines, which share one identity */

enum {
	/* After a boot, the longest time for which new pods wait for an underlay address, without
	 * which we cannot ask the neighbours. */
	DUPLICATE_ID_ADDRESS_MS = 5000,
	DUPLICATE_ID_ASK_MS = 10000, /* the longest wait for neighbours to confirm our identity */
};

struct duplicate_id {
	bool asking, can_ask;
	struct instant asking_since;
	/* The state of a conflict with a cloned machine. It is ID_OURS unless another agent has
	 * published a member record signed with our node key. */
	enum id_state contest;
	struct endpoint rival;
	/* We test whether the clone is still running by raising a suspicion, which it would refute.
	 * This is the time of the next test, or the start of the current one. */
	struct instant challenge_at;
	struct instant warn_until;
};

/* Starts checking whether another machine has our identity. `continues` means that the agent has
 * restarted without a reboot. A machine with a cloned disk has to boot first, so the check is then
 * skipped. */
void duplicate_id_start(struct member_ctx *ctx, bool continues);
/* Returns the status warning about another machine that has this node's identity, or NULL if there
 * is no such machine. */
const char *duplicate_id_warning(struct member_ctx *ctx);

/* ---- failure_detector.c: detecting peers that seem to be down */

enum {
	DETECTOR_SILENT_MS = 9000,
	DETECTOR_RESTART_MS = 2000, /* the time that a peer's agent is given to restart */
	DETECTOR_ASK_MS = 3000,     /* an indirect ping takes up to 2 s, plus the round trip */
	DETECTOR_PATH_FAULT_MS = 30000,
	DETECTOR_MUTE_MS = 60000,
	DETECTOR_LAG_MS = 500,
	/* Connections that are lost within this time count as one incident. It is also the time in
	 * which failure_detector.health improves by one point. */
	DETECTOR_HEALTH_MS = 10000,
	DETECTOR_HEALTH_MAX = 8,
	DETECTOR_HELPERS = 3,
	/* The most indirect pings that we start in a burst. It must stay below PROBE_BURST, beyond
	 * which a neighbour ignores our requests. */
	DETECTOR_BURST = 4,
	/* In a cluster up to this size, we may suspect a peer even if we have no neighbour to
	 * confirm the failure. In a larger one, a node with an unplugged cable could suspect
	 * thousands of healthy peers that way. */
	DETECTOR_ALONE_MAX = 8,
	DETECTOR_CHECKS_MAX = 32,
	DETECTOR_LEAVES_MAX = 64,
};

enum check_state { CHECK_WAITING, CHECK_ASKING, CHECK_PATH_FAULT, CHECK_STATE_COUNT };

struct peer_check {
	struct uid uid;
	/* The version of the peer's record when we began checking on it. A newer record proves that
	 * the peer is alive. */
	uint64_t incarnation, version;
	enum check_state state;
	struct instant until;
	/* The ids of the connections on which an indirect ping is still unanswered; other entries
	 * are 0. */
	uint32_t helpers[DETECTOR_HELPERS];
	uint32_t n_asked, n_no;
	struct uid reached_by; /* the last neighbour that could reach the peer, or zero */
};

struct failure_detector {
	size_t n;
	struct peer_check checks[DETECTOR_CHECKS_MAX];
	struct ratelimit ratelimit;
	struct instant mute_until;
	/* A score for this node's own health, where 0 is best. It rises when our event loop lags or
	 * our connectivity is poor, and lengthens the timeouts so that we do not blame healthy
	 * peers. */
	int64_t health;
	struct instant health_at;
	size_t conns_before; /* how many connections we had before we began losing them */
	struct instant losses_until;
	size_t n_leaves; /* the number of departures since startup; `leaves` is a ring buffer */
	struct {         /* recent ledger versions in which a node left, and when we got them */
		uint64_t version;
		struct instant at;
	} leaves[DETECTOR_LEAVES_MAX];
};

void failure_detector_start(struct member_ctx *ctx);
/* Call this for every message after the HELLO was accepted, following the message's own handler. */
void failure_detector_message(struct member_ctx *ctx, struct conn *conn,
			      const struct message *message);
void failure_detector_conn_closed(struct member_ctx *ctx, struct conn *conn);

/* If we cannot reach this member but a neighbour can, returns that neighbour's ledger row.
 * Otherwise returns NULL. */
const struct peer_row *failure_detector_path_fault(const struct member_ctx *ctx,
						   const struct uid *uid);
/* Asks neighbours whether they can reach this member, without raising a suspicion. Returns false if
 * we have sent too many such requests recently, in which case the caller should try again later. */
bool failure_detector_ask_about(struct member_ctx *ctx, const struct uid *uid);
/* Returns the time at which we learnt that the node in `row` had left the cluster. It may have left
 * earlier. */
struct instant failure_detector_left_at(const struct member_ctx *ctx, const struct peer_row *row);

/* ---- gossip.c: accepting and flooding member records */

enum {
	GOSSIP_TURN_BYTES = 16384,
	/* How many records of one member we forward in a burst, before slowing to one a second. */
	GOSSIP_BURST = 8,
	GOSSIP_REFUTE_MS = 5000,
};

struct gossip {
	uint64_t incarnation, version; /* our restart count, and the version of our last record */
	bool must_announce; /* our record has changed, and must be signed and sent again */
	/* The ledger's version and generation when we last removed the records of former members.
	 * While the generation stays the same, only rows newer than this version need checking. */
	uint64_t view_version, view_generation;
	struct bitmap held;        /* the slots whose records are delayed by the rate limit */
	struct instant release_at; /* when the first delayed record may be sent */
	struct instant ping_at;    /* the next PING; shared by all connections to save wake-ups */
};

/* Callbacks from member/ into the subsystems above it. core/hooks.c implements them. */
struct member_hooks {
	void (*record_changed)(struct core *top, const struct uid *uid,
			       const struct member_body *body);
	void (*record_removed)(struct core *top, const struct uid *uid);
	/* Adds what the other subsystems announce in this node's record. */
	void (*complete_record)(const struct core *top, struct member_body *body);

	/* These send a neighbour its pending ledger rows and endpoint slices. The ledger goes
	 * first, because the neighbour ignores data from nodes that its ledger does not list. */
	void (*send_ledger)(struct core *top, struct conn *conn);
	void (*send_endpoints)(struct core *top, struct conn *conn);
	void (*complete_ping)(const struct core *top, const struct conn *conn, struct ping *ping);

	void (*id_state_changed)(struct core *top);
};

/* Schedules the member record in `slot` to be sent on all connections other than `except`, which
 * may be NULL. */
void gossip_spread(struct member_ctx *ctx, uint32_t slot, const struct conn *except);

void gossip_whole_body(const struct member_ctx *ctx, const struct member *member,
		       struct arena *arena, struct member_body *ret);
/* Decodes the member's record into *ret. Unlike gossip_whole_body(), it omits the lists, such as
 * that of faults, and so needs no arena to allocate them from. */
void gossip_body(const struct member_ctx *ctx, const struct member *member,
		 struct member_body *ret);
void gossip_own_body(const struct member_ctx *ctx, struct member_body *ret);

/* Marks our record as changed, so that it is signed and sent again at the end of this step. */
void gossip_self_changed(struct member_ctx *ctx);
void gossip_conn_up(struct member_ctx *ctx, struct conn *conn);
void gossip_delta(struct member_ctx *ctx, struct conn *conn, const struct delta *delta);
void gossip_ping(struct member_ctx *ctx, struct conn *conn, const struct ping *ping);
void gossip_view_changed(struct member_ctx *ctx); /* removes the records of former members */
/* Returns the minimum interval between two flushes on a connection. */
int64_t gossip_tick_ms(const struct member_ctx *ctx);
bool gossip_feeds_pending(const struct member_ctx *ctx, const struct conn *conn);

/* ---- hello.c: accepting or rejecting a new connection */

void hello_secured(struct member_ctx *ctx, struct conn *conn, const struct sign_pk *term_pk);
void hello_bye(struct member_ctx *ctx, struct conn *conn, const struct bye *bye);
/* Call this when the ledger changes. Only the leader and --peer nodes are trusted to tell us that
 * we are behind NAT, so a report that we ignored takes effect if the new ledger shows that it came
 * from the leader. */
void hello_view_changed(struct member_ctx *ctx);
/* Checks that the peer belongs in this cluster. If not, sends it a BYE and returns false. */
bool hello_check(struct member_ctx *ctx, struct conn *conn, const struct hello *hello);
/* Establishes a connection that has passed hello_check(). Returns false if it duplicates another
 * connection, or if there is no free slot. */
bool hello_accept(struct member_ctx *ctx, struct conn *conn, const struct hello *hello);

/* ---- keys.c: the keys of the cluster secret */

struct keys {
	/* The keys in the cluster secret. While there are none, the node neither dials nor creates
	 * a cluster. */
	struct key_ids ids;
	char trouble[TEXT_LEN_MAX + 1]; /* why the secret cannot be read, or empty */
};

void keys_changed(struct member_ctx *ctx, const struct key_ids *ids, const char *trouble);
/* Call this after a handshake, with the id of the cluster secret's key that authenticated it. If
 * that key was removed from the secret during the handshake, closes the connection and returns
 * false. */
bool keys_admit(struct member_ctx *ctx, struct conn *conn, uint64_t key_id);
/* How many nodes have a given key of the cluster secret. */
struct status_key {
	uint64_t id;
	bool here;
	uint32_t nodes_with, nodes_without;
	/* The name of a node that lacks the key if we have it, or has it if we lack it. NULL if all
	 * nodes agree. */
	const char *differs_on;
};

/* Lists the keys in this node's cluster secret, followed by keys that only other nodes have, as far
 * as there is room. Returns the length of the list, which is valid until the next step. */
size_t keys_report(struct member_ctx *ctx, const struct status_key **ret);

/* ---- proxy.c: reaching an agent through a neighbour */

enum { PROXY_TARGETS_MAX = 4 };

struct proxy {
	size_t turn; /* the index of the connection that we last tried as a proxy */
	struct proxy_target {
		struct uid uid; /* the member to reach; zero if the entry is unused */
		struct instant try_at, until;
		uint32_t n_tries, conn;
	} targets[PROXY_TARGETS_MAX];
};

void proxy_pass(struct member_ctx *ctx, struct conn *from, const struct stream *stream);

/* ---- suspicion.c: signed reports that a member seems to be down */

struct reporter {
	struct uid uid;
	/* The ledger version in which the reporting node joined. If it changes, the node has left
	 * and rejoined. */
	uint64_t epoch;
	struct ratelimit ratelimit;
};

struct suspicions {
	/* Our ledger version one minute after startup. A node whose ledger row is newer counts as
	 * having joined recently. If we lack its member record, that is probably still on its way,
	 * so the status shows the node as not yet heard from rather than as long gone. */
	uint64_t old_version;
	size_t n, cap;
	struct reporter *reporters; /* the members that raised suspicions, by uid; owned */
};

enum { SUSPICIONS_REFUTE_MS = 4000 }; /* a running agent refutes a suspicion within this time */

/* Tests whether a member is running by raising a suspicion, which it would refute. Returns how many
 * milliseconds the suspicion has gone unrefuted, or INT64_MAX if the member has no record. */
int64_t suspicions_challenge(struct member_ctx *ctx, const struct uid *uid);
/* Raises and signs a suspicion against the member in `slot`. The caller must then flood that
 * member's record, which carries the suspicion. Returns false, and does nothing, if we are not a
 * member ourselves or have raised too many suspicions recently. */
bool suspicions_make(struct member_ctx *ctx, uint32_t slot);
enum liveness suspicions_liveness(const struct member_ctx *ctx, const struct member *member,
				  struct instant now);
/* Like suspicions_liveness(), with more detail for display: an absent member may also be UNHEARD
 * (no record yet), OFF (long gone) or REMOVED (its Node was deleted). */
enum liveness suspicions_presence(const struct member_ctx *ctx, const struct uid *uid);
/* Returns when the suspicion was raised, even if that was before this agent started. */
struct instant suspicions_since(const struct member_ctx *ctx, const struct member *member);

/* ---- strangers.c: rejecting peers that are neither members nor invited */

bool strangers_may_exchange(enum message_type type);
/* Returns true if the other nodes appear to reject this node as a non-member. */
bool strangers_include_self(const struct member_ctx *ctx);
/* Returns the join token with which the peer has signed its uid. Returns NULL if the peer has
 * presented no correct signature, or if the token is unknown, expired or used up. */
const struct token *strangers_token_of(const struct member_ctx *ctx, struct conn *conn);
/* Checks whether a peer that has sent its HELLO may stay connected. If not, closes the connection
 * and returns false. */
bool strangers_check(struct member_ctx *ctx, struct conn *conn);
void strangers_view_changed(struct member_ctx *ctx);
void strangers_run(struct member_ctx *ctx);

/* ---- unjoined.c: limiting connections from agents that have not joined yet */

/* True if the peer has dialled us and is not in the ledger. Without a ledger we cannot tell, and
 * the result is false. */
bool unjoined_include(const struct member_ctx *ctx, const struct conn *conn);

/* ---- indirect_ping.c: trying to reach a node on a neighbour's behalf */

enum { INDIRECT_PING_MAX = 64 };

struct probe {
	struct uid target;
	uint32_t asker; /* the connection that requested the ping; 0 once it is answered */
	struct instant asked_at;
	/* We have dialled the target. For PROBE_REDIAL_MS, further requests about it reuse the
	 * result instead of causing another dial. */
	bool dialled;
	bool reached;
};

struct probes {
	size_t n;
	struct probe items[INDIRECT_PING_MAX];
};

/* ---- member.c: the subsystem's state and entry points */

struct member_ctx {
	struct node_ctx *node;
	/* Shortcuts to the fields of the same names in `node`. */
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
/* Starts the dials that are due, and sends the updates that this step has produced. The messages
 * point into the tables of records and endpoint slices, so neither table may change during the rest
 * of the step. */
void member_flush(struct member_ctx *ctx, const struct dial_needs *needs, bool has_block);
struct instant member_deadline(const struct member_ctx *ctx);
