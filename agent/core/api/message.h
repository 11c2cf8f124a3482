/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Messages between peers as the core sees them: decoded, bounded, in host order. wire/ fills them
 * from untrusted bytes (arrays then live in the frame's arena) and encodes them again; nothing here
 * is trusted beyond its bounds. The ledger's rows are here too, because they are sent unchanged.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/access.h"
#include "core/api/admission.h"
#include "core/api/capture_message.h"
#include "core/api/k8s_objects.h"
#include "core/api/query_message.h"
#include "core/api/relay.h"
#include "core/api/datagram.h"
#include "core/api/transport.h"
#include "core/api/types.h"

/* The u8 stream type of the frame. Numbers are the protocol: never reused. */
enum message_type {
	MESSAGE_HELLO = 1,
	MESSAGE_BYE = 2,
	MESSAGE_PING = 3,
	MESSAGE_HELPER = 4,
	MESSAGE_DELTA = 5,
	MESSAGE_DIGEST = 6,
	MESSAGE_WANT_MEMBERS = 8,
	MESSAGE_FEED = 9,
	MESSAGE_COMMAND = 10,
	MESSAGE_REPLY = 11,
	MESSAGE_DIRECTION_TEST = 12,
	MESSAGE_SLICES = 13,
	MESSAGE_SLICE_DIGEST = 14,
	MESSAGE_WANT_SLICES = 15,
	MESSAGE_CAPTURE = 16,
	MESSAGE_QUERY = 17,
	MESSAGE_QUERY_ANSWERS = 18,
	MESSAGE_STREAM = 19,
};

/* ---- connections */

enum conn_want { CONN_WANT_UNKNOWN, CONN_WANT_LOW, CONN_WANT_HIGH, CONN_WANT_COMMAND };

struct hello {
	struct uuid cluster;    /* zero: belongs to none yet */
	struct sign_pk term_pk; /* of that cluster's leader */
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	uint64_t incarnation;
	uint64_t nonce;
	struct endpoint listen; /* where others can dial the sender */
	struct ip seen; /* the receiver's address on this connection, as the sender sees it */
	bool behind_nat;
	uint16_t tunnel_port; /* 0: it does not say */
	struct prefix range;
	uint8_t block_len;
	enum conn_want want;
	char agent_version[AGENT_VERSION_MAX + 1];
	uint64_t ledger_version;
	struct endorsement ticket;
};

/* The numbers are the protocol's. SLOW is only received: this agent does not send it yet. */
enum bye_reason {
	BYE_UNKNOWN,
	BYE_LEAVING,
	BYE_FULL,
	BYE_DUPLICATE,
	BYE_REBALANCE,
	BYE_CLUSTER_MISMATCH,
	BYE_SELF,
	BYE_PROTOCOL,
	BYE_SLOW,
	BYE_SUPERSEDED,
	BYE_STRANGER, /* the sender's ledger has not admitted the receiver's key */
	BYE_REASON_COUNT,
};

struct bye {
	enum bye_reason reason;
	char text[TEXT_LEN_MAX + 1];
	size_t n_try_instead;
	struct endpoint try_instead[TRY_INSTEAD_MAX];
};

/* A node's place in the tree along which slices travel (protocol.md 2.14). */
struct tree_place {
	uint64_t root; /* its nonce */
	uint8_t rank;  /* 1 + the hops to the root; 0: it is in no tree */
	bool lazy;     /* it does not need this connection for the tree */
};

struct ping {
	uint32_t seq;
	uint64_t members_digest, slices_digest;
	uint32_t slices_lease_ms; /* for so long some node needs all slices */
	struct tree_place tree;
	uint64_t ledger_version;
	uint64_t ledger_digest;
	bool want_low;   /* from the dialler: this connection may be displaced */
	uint32_t wall_s; /* the sender's Unix time, for people only; 0: it does not say */
};

/* "Can you reach the target?", and its answer. */
struct helper {
	struct uid target;
	bool answer, reachable;
};

enum { STREAM_DATA_MAX = 8192 };

/* Bytes of a connection that runs through a neighbour (member/proxy.c). */
struct stream {
	struct uid peer;   /* the end to which it goes; once passed, the end from which it comes */
	uint32_t number;   /* chosen by the end that has dialled */
	bool answer;       /* it goes to that end */
	bool first;        /* it opens the connection */
	bool passed;       /* the neighbour sends it */
	struct bytes data; /* borrowed; empty: the connection is closed */
};

/* ---- paths (protocol.md 2.13) */

enum { PATH_FAULTS_MAX = 16 }; /* in one record */

enum direction_test_result {
	DIRECTION_TEST_NO_RESULT,
	DIRECTION_TEST_HEARD,
	DIRECTION_TEST_NOT_HEARD
}; /* the protocol's numbers */

/* "Do my probes reach you in the next seconds?", and its answer. */
struct direction_test_message {
	uint32_t number;
	bool answer;
	enum direction_test_result result;
	uint64_t ends; /* a hash of both processes and overlay addresses, as the asker knows them */
};

/* bits; the protocol's numbers */
enum unreachable { UNREACHABLE_IN = 1, UNREACHABLE_OUT = 2, UNREACHABLE_BOTH = 3 };

/* A fault that a member has measured, and announces in its record. */
struct path_fault {
	struct uid peer; /* zero: all peers */
	uint32_t minute; /* of its beginning, since 1970; for people only */
	uint16_t mtu;    /* no larger packet reaches the peer; 0: another fault */
	uint8_t unreachable;
	uint8_t cause; /* enum fault_code, of `peer` or else of the member; then no path is meant */
	uint8_t loss_percent; /* on the way to the peer */
	bool no_tcp;          /* inside the tunnel; with `unreachable`, between the agents */
};

/* ---- members */

/* A signed report that a member seems to be down. It applies only to the record that it is sent
 * with. */
struct suspicion {
	struct uid reporter;
	struct sign_pk key; /* counts only if the reporter's row has it */
	struct signature signature;
	uint32_t minute; /* since 1970, by the reporter's clock; for people only */
};

/* Texts about a node for people. The core carries them from its settings to every `weftctl peers`.
 * A new one: docs/internals/house.md, "What an ordinary change touches". */
struct facts {
	char agent_version[AGENT_VERSION_MAX + 1];
	char kernel_version[65]; /* uname -r */
};

/* Name and signing key stand in the ledger's row. The tunnel's MAC is uid_mac(). */
struct member_body {
	uint64_t epoch; /* of the row: the record ends when the node leaves */
	uint64_t nonce;
	struct endpoint control; /* TCP, where it listens */
	struct ip vtep_ip;       /* where its tunnel is reached; or none yet */
	uint32_t overlay_ip;     /* its overlay address in the range; 0: none yet */
	uint32_t mtu;            /* of its underlay; 0: none yet */
	struct key_ids keys;     /* of its secret */
	uint32_t oldest_pod_s;   /* when its oldest running pod began, in Unix time; 0: no pod */
	struct mac nic;          /* it wants native routes to this MAC; zero: none */
	bool ipv6;               /* it serves the ledger's IPv6 prefix */
	bool answers_probes;
	bool lacks_mirror; /* so it cannot return TCP probes */
	bool no_pods_yet;  /* a block of this node that has no slice is empty */
	bool reads_etcd;   /* etcd has answered this process */
	bool uses_relays, is_relay, behind_nat;
	struct endpoint outer; /* of its WireGuard, on the far side of a NAT; or none */
	struct bytes relays;   /* for relay_entry_read(); borrowed like `faults` */
	struct member_wg wg;
	struct facts facts;
	size_t n_faults;
	const struct path_fault *faults; /* borrowed; of a decoded body: in that arena */
};

/* Pure functions of wire/: the core signs and keeps a body as bytes. */
struct member_codec {
	struct bytes (*encode)(const struct member_body *body, struct arena *arena);
	bool (*decode)(struct bytes raw, struct arena *arena, struct member_body *ret,
		       struct err *err);
};

/* One origin's statement about itself. (incarnation, version) orders statements of one origin. */
struct member_update {
	struct uid uid;
	uint64_t incarnation;
	uint64_t version;
	struct bytes raw; /* the body as signed: relays pass it on, so unknown fields survive */
	struct signature signature;
	struct member_body body;           /* of a received update: `raw`, decoded */
	const struct suspicion *suspicion; /* NULL: none */
};

struct delta {
	size_t n_members;
	const struct member_update *members;
	bool page;         /* the answer to WANT_MEMBERS */
	struct uid cursor; /* of a page: ask again after this uid; zero: it is the last */
};

struct digest {
	size_t n; /* the buckets beyond are empty */
	const uint64_t *sums;
};

struct bucket_set {
	uint8_t b[MEMBER_BUCKETS / 8];
};

static inline bool bucket_set_has(const struct bucket_set *set, size_t bucket)
{
	return set->b[bucket / 8] & 1 << bucket % 8;
}

static inline void bucket_set_add(struct bucket_set *set, size_t bucket)
{
	set->b[bucket / 8] |= (uint8_t)(1 << bucket % 8);
}

static inline bool bucket_set_any(const struct bucket_set *set)
{
	return memcmp(set, &(struct bucket_set){ 0 }, sizeof(*set)) != 0;
}

/* Asks for the records of these buckets with after < uid <= up_to whose leaves are not listed. */
struct want_members {
	struct bucket_set buckets;
	struct uid after, up_to; /* zero: no limit */
	size_t n_leaves;
	const uint64_t *leaves;
};

/* ---- slices (protocol.md 2.14). Bit i of a mask is address i of the block. */

enum { FRAME_SLICES_MAX = 64, FRAME_IDENTITIES_MAX = 128 }; /* also in one request */

/* What the owner of a block signs. (incarnation, version) orders the slices of one block. */
struct slice_head {
	uint32_t block;
	struct uid owner;
	uint64_t granted; /* `changed` of the block's row */
	uint64_t incarnation, version;
	uint64_t used;    /* by pods */
	uint64_t pending; /* pods from before the agent's start, whose labels are still to come */
	struct hash hash; /* of all entries */
	struct signature signature;
};

struct slice_entry {
	const char *name;
	struct identity_id identity;
};

struct slice_update {
	struct slice_head head;
	uint64_t given;                    /* the other entries are as in the receiver's slice */
	const struct slice_entry *entries; /* one for each bit of `given`, ascending */
};

struct slice_batch {
	size_t n_slices, n_identities;
	const struct slice_update *slices;
	const struct bytes *identities; /* encoded identities, not validated yet */
	bool page;                      /* the answer to WANT_SLICES */
	uint32_t n_done;                /* so many of the blocks in that request are answered */
};

/* Requests these identities, and the slice of each block whose hash differs from the given leaf. */
struct want_slices {
	size_t n_blocks, n_identities;
	uint32_t blocks[FRAME_SLICES_MAX];
	uint64_t leaves[FRAME_SLICES_MAX];
	struct identity_id identities[FRAME_IDENTITIES_MAX];
};

/* ---- the ledger's rows */

/* The ledger's root hash covers every field, so an agent that drops one cannot verify the
 * ledger. */
struct ledger_config {
	uint32_t number; /* for people */
	struct uuid cluster;
	struct uid leader;
	uint64_t term;
	struct sign_pk term_pk;          /* signs every version of this term */
	struct endorsement term_sponsor; /* the manager that has begun the term */
	bool shared;                     /* the store is the API server, not a file */
	bool ended; /* the last version of its term: `leader` begins the next */
	struct prefix range;
	uint8_t block_len;
	uint8_t ula48[6];    /* see ledger_prefix6() */
	uint32_t flows;      /* 1: all nodes record flows */
	uint64_t flows_in;   /* the version in which that last changed */
	uint32_t max_blocks; /* that ACQUIRE gives one node: see ledger_max_blocks() */
	/* with etcd: a node that is down so long is forgotten; 0: never */
	uint32_t reclaim_after_s;
	uint32_t reclaim_manual; /* 1: a deleted Node keeps its blocks */
	uint32_t encrypt;        /* enum encrypt_rule */
	struct bytes policies;   /* packed (wire/disk/disk.h); owned like `tokens` */
	/* The versions in which an operator last set these two; 0: never. */
	uint64_t encrypt_in, policies_in;
	/* These belong to the ledger or arena that holds the config. */
	size_t n_promotions, n_tokens, n_access;
	const struct promotion *promotions; /* oldest first */
	const struct token *tokens;
	const struct access_entry *access;
	uint64_t changed;
};

enum peer_status { PEER_STATUS_UNKNOWN, PEER_ATTACHED, PEER_LEFT, PEER_FENCED };

enum outcome {
	OUTCOME_UNKNOWN,
	OUTCOME_OK,
	OUTCOME_DENIED,
	OUTCOME_NO_SPACE,
	OUTCOME_FENCED,
	OUTCOME_OLD,
	OUTCOME_REDIRECT,
	OUTCOME_NO_LEADER,
	OUTCOME_BUSY,
	OUTCOME_COUNT,
};

/* The texts belong to the ledger or arena that holds the row: see ledger_row_copy(). */
struct peer_row {
	struct uid uid;
	const char *name; /* the key: one row per name */
	uint64_t epoch;   /* the version in which the node joined */
	struct sign_pk sign_pk;
	const char *node_ref;
	uint64_t last_seq;
	uint64_t changed;
	struct endpoint endpoint;
	enum peer_status status;
	uint32_t token; /* the id of the one that has admitted it; 0: none */
};

/* Packed: each agent holds one for every block of the range. */
struct __attribute__((packed)) block_row {
	struct uid owner; /* zero unless OWNED, or COOLING and weak */
	enum block_state state;
	bool weak : 1; /* reclaimed without its owner's consent: long hold-down, granted last */
	enum evidence evidence : 7;
	uint32_t minute;  /* of the change, since 1970 by the leader's clock; for people only */
	uint64_t changed; /* ledger version that last changed it; 0: never touched */
};

struct block_change {
	uint32_t block; /* index in the range */
	struct block_row row;
};

struct rows {
	const struct ledger_config *config; /* NULL: not among these */
	size_t n_peers, n_blocks;
	const struct peer_row *peers;
	const struct block_change *blocks;
};

/* A delta of the ledger: the rows with changed > after, in ascending order of `changed`. With
 * `want`, the message requests such a delta. */
struct feed {
	uint64_t after;
	uint64_t up_to;  /* the version that the sender shows */
	uint64_t cursor; /* every row with changed <= cursor has now been sent in this transfer */
	struct rows rows;
	bool complete;
	bool want;
	struct hash root; /* of the ledger at `up_to` */
	struct signature signature;
};

/* ---- commands to a leader */

enum command_op {
	COMMAND_UNKNOWN,
	COMMAND_ATTACH,
	COMMAND_ACQUIRE,
	COMMAND_RELEASE,
	COMMAND_LEAVE,
	COMMAND_EXPIRE,
	COMMAND_LEADER, /* on the wire only a question: can you become the leader? */
	COMMAND_PREFIX, /* never on the wire */
	COMMAND_RANGE,  /* this one and the rest come from operators */
	COMMAND_RECLAIM,
	COMMAND_SET,
	COMMAND_POLICIES,
	COMMAND_ROLE,
	COMMAND_TOKEN,
	COMMAND_REVOKE,
	COMMAND_ACCESS,
	COMMAND_MOVE, /* begins a hand-over, and never reaches the ledger */
};

/* The protocol's numbers. */
enum setting_id {
	SETTING_ENCRYPT,
	SETTING_MAX_BLOCKS,
	SETTING_RECLAIM,
	SETTING_RECLAIM_AFTER,
	SETTING_FLOWS,
	SETTING_COUNT,
};

struct set_setting {
	uint32_t setting, value;
	bool raise;    /* an agent asks for stricter encryption, and no operator */
	uint64_t seen; /* with `raise`: the last `encrypt_in` that it knows */
};

struct set_policies {
	struct bytes packed; /* borrowed */
	bool merges; /* they include those of the version `based_on`, and must replace no others */
	uint64_t based_on;
};

struct role_change {
	char name[NAME_LEN_MAX + 1];
	bool manager;
};

struct revoke {
	uint32_t token;
};

struct move_leader {
	char name[NAME_LEN_MAX + 1]; /* of a node or a store */
	bool force;                  /* not sent */
};

struct attach {
	char name[NAME_LEN_MAX + 1];
	struct sign_pk sign_pk;
	char node_ref[NODE_REF_MAX + 1];
	struct bytes token; /* secret, borrowed; the leader removes it when it stamps */
	size_t n_holds;
	uint32_t holds[OWN_BLOCKS_MAX]; /* blocks in which pods of the sender live */
};

struct acquire {
	uint32_t count;
	bool exact; /* this block or none */
	uint32_t block;
};

struct reclaim {
	char name[NAME_LEN_MAX + 1];
	struct uid uid; /* if set, it counts in place of name and epoch, which a thief can change */
	uint64_t epoch; /* a node that has joined after this version stays */
	bool node_gone; /* the Node was deleted; false: the operator has asked */
};

/* LEADER ends a term in favour of `leader`, or begins the sender's. */
struct term_change {
	struct uid leader;
	uint64_t term;      /* that begins; 0: the ledger's ends */
	bool shared;        /* at the end: the next term is in the shared store */
	bool to_kubernetes; /* and that store is the API server */
	struct sign_pk term_pk;
};

struct block_list {
	size_t n;
	uint32_t block[COMMAND_BLOCKS_MAX];
};

/* What the leader has observed about a command. It overwrites what the sender put here. The effect
 * of a command depends on nothing but the command, the ledger and this. */
struct observed {
	struct uid silent;        /* ATTACH: this node has the name, and is not heard; or zero */
	struct endpoint endpoint; /* the sender's address as seen, the port of its HELLO */
	uint32_t members;
	uint64_t cooled; /* EXPIRE: the version in which the leader saw these blocks cooled */
	uint32_t minute, wall_s;
	bool is_node;         /* ATTACH: Kubernetes vouches for the sender */
	struct sign_pk token; /* ATTACH: the key that has signed the sender's ticket; or zero */
	const struct sign_key *leader_key; /* the node's own, which signs terms and promotions */
};

struct command {
	struct uid uid;
	uint64_t seq;
	enum command_op op;
	union {
		struct attach attach;
		struct acquire acquire;
		struct prefix range;
		struct prefix48 prefix6;
		struct set_setting set;
		struct set_policies policies;
		struct role_change role;
		struct token token;
		struct revoke revoke;
		struct access_change access;
		struct move_leader move;
		struct term_change term;
		struct reclaim reclaim;
		struct block_list blocks; /* RELEASE, EXPIRE */
	};
	struct observed observed;
};

struct reply {
	uint64_t seq; /* of the command */
	enum outcome outcome;
	uint64_t ledger_version;
	size_t n_blocks;
	uint32_t blocks[GRANT_BLOCKS_MAX];
	bool has_redirect;
	struct uid redirect;
	char text[TEXT_LEN_MAX + 1];
	uint32_t retry_ms;
	bool name_in_use; /* DENIED, because another machine has the name */
	uint32_t token;   /* this ATTACH has used it; not sent */
};

struct message {
	enum message_type type;
	union {
		struct hello hello;
		struct bye bye;
		struct ping ping;
		struct helper helper;
		struct stream stream;
		struct direction_test_message direction_test;
		struct capture_message capture;
		struct query_question query;
		struct query_answers query_answers;
		struct delta delta;
		struct digest digest; /* also of SLICE_DIGEST */
		struct want_members want_members;
		struct slice_batch slices;
		struct want_slices want_slices;
		struct feed feed;
		struct command command;
		struct reply reply;
	};
};
