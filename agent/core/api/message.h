/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The messages between agents, in decoded form and host byte order. Each message travels in one
 * frame on a TCP connection. wire/ encodes and decodes them, and validates only their sizes, so
 * their content is still untrusted.
 *
 * The ledger's rows are defined here too, and so are the commands that change them.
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

/* The type byte of a frame. The values are part of the wire protocol, and must never be reused. */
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

/* ---- messages that open, keep alive, proxy and close connections */

/* Why the dialler wants a connection. */
enum conn_want {
	CONN_WANT_UNKNOWN,
	CONN_WANT_LOW,     /* for ordinary gossip */
	CONN_WANT_HIGH,    /* it has too few connections, or dials its successor in the ring */
	CONN_WANT_COMMAND, /* for a short exchange */
};

struct hello {
	struct uuid cluster;    /* zero if the sender has not joined a cluster yet */
	struct sign_pk term_pk; /* the signing key of the leader that the sender follows */
	struct uid uid;
	char name[NAME_LEN_MAX + 1];
	uint64_t incarnation;
	uint64_t nonce;
	struct endpoint listen; /* where others can dial the sender */
	struct ip seen; /* the receiver's address on this connection, as the sender sees it */
	bool behind_nat;
	uint16_t tunnel_port; /* the sender's VXLAN port; 0 if not given */
	struct prefix range;
	uint8_t block_len;
	enum conn_want want;
	char agent_version[AGENT_VERSION_MAX + 1];
	uint64_t ledger_version;
	struct endorsement ticket;
};

/* Why a connection is closed. The values are part of the wire protocol. This agent understands
 * BYE_SLOW, but never sends it. */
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
	BYE_STRANGER, /* the receiver is not a member according to the sender's ledger */
	BYE_REASON_COUNT,
};

struct bye {
	enum bye_reason reason;
	char text[TEXT_LEN_MAX + 1];
	size_t n_try_instead;
	struct endpoint try_instead[TRY_INSTEAD_MAX];
};

/* A node's position in the spanning tree along which endpoint slices are distributed (protocol.md
 * 2.14). */
struct tree_place {
	uint64_t root; /* the random id of the agent process at the root of the tree */
	uint8_t rank;  /* the distance to the root plus 1; 0 if the node is in no tree */
	/* The sender does not use this connection as a link of the tree: the receiver is in the
	 * same tree, but is not the sender's parent. If both ends set this flag, changed slices are
	 * not pushed over the connection. */
	bool lazy;
};

struct ping {
	uint32_t seq;
	uint64_t members_digest, slices_digest;
	/* Endpoint slices are distributed only while some node needs them, for example to enforce
	 * policies. Such a node announces a demand, and every PING passes on the demand's remaining
	 * time in this field. */
	uint32_t slices_demand_ms;
	struct tree_place tree;
	uint64_t ledger_version;
	uint64_t ledger_digest;
	/* The sender, which dialled this connection, no longer needs it to have high priority. The
	 * receiver may then close it to make room for another peer. */
	bool want_low;
	uint32_t wall_s; /* the sender's Unix time, for diagnostics only; 0 if not given */
};

/* An indirect ping, which asks a neighbour whether it can reach `target`; or the answer to one. */
struct helper {
	struct uid target;
	bool answer, reachable;
};

enum { STREAM_DATA_MAX = 8192 };

/* A chunk of data on a proxied connection: one that a neighbour forwards between two agents that
 * cannot connect directly (member/proxy.c). */
struct stream {
	struct uid peer;   /* the destination or, once forwarded, the source */
	uint32_t number;   /* identifies the connection; chosen by the dialling end */
	bool answer;       /* the data travels towards the dialling end */
	bool first;        /* this message opens the connection */
	bool passed;       /* set once the neighbour has forwarded the message */
	struct bytes data; /* the payload, borrowed; an empty payload closes the connection */
};

/* ---- tests and faults of the network paths between nodes (protocol.md 2.13) */

enum { PATH_FAULTS_MAX = 16 }; /* the most faults that one member record lists */

enum direction_test_result {
	DIRECTION_TEST_NO_RESULT, /* the test was inconclusive */
	DIRECTION_TEST_HEARD,     /* probes arrived */
	DIRECTION_TEST_NOT_HEARD, /* no probe arrived */
};                                /* these values are part of the wire protocol */

/* When probes go unanswered, this message finds out which direction is broken. It asks the peer
 * over TCP whether our probes reach it during the next few seconds, or answers that question. */
struct direction_test_message {
	uint32_t number;
	bool answer;
	enum direction_test_result result;
	/* A hash of both agents' random process ids and overlay addresses, as the requester knows
	 * them. If the peer computes a different hash, one side has outdated information, for
	 * example after a restart. Probes would then fail even over a working path, so the peer
	 * declines the test. */
	uint64_t ends;
};

/* Bit flags for the directions in which a path fails. They are part of the wire protocol. */
enum unreachable {
	UNREACHABLE_NONE = 0,
	UNREACHABLE_IN = 1,  /* packets from the peer do not reach the reporting node */
	UNREACHABLE_OUT = 2, /* packets from the reporting node do not reach the peer */
	UNREACHABLE_BOTH = 3,
};

/* A fault on the network path to a peer. The node that has measured it announces it in its member
 * record. */
struct path_fault {
	struct uid peer; /* zero if the fault affects the paths to all peers */
	uint32_t minute; /* when the fault began, in minutes since 1970; for display only */
	uint16_t mtu; /* the largest packet that reaches the peer; 0 if size is not the problem */
	uint8_t unreachable;
	/* An enum fault_code, or 0. If set, the entry reports a diagnosed cause instead of a path
	 * measurement. The cause is on `peer`, or on the member itself if `peer` is zero. */
	uint8_t cause;
	uint8_t loss_percent; /* packet loss towards the peer */
	/* TCP fails inside the tunnel or, if `unreachable` is set, between the two agents. */
	bool no_tcp;
};

/* ---- member records, and the messages that spread and compare them */

/* A signed report that a member seems to be down. It is attached to one version of the member's
 * record, so the member can refute it by publishing a newer version. */
struct suspicion {
	struct uid reporter;
	/* The reporter's long-term public key, which must match the key in its ledger row. */
	struct sign_pk key;
	struct signature signature;
	uint32_t minute; /* minutes since 1970 on the reporter's clock; for display only */
};

/* Descriptive strings about a node. The core copies them from its settings into its member record,
 * so that `weftctl peers` shows them on every node. To add one, see "What an ordinary change
 * touches" in docs/internals/house.md. */
struct facts {
	char agent_version[AGENT_VERSION_MAX + 1];
	char kernel_version[65]; /* as printed by `uname -r` */
};

/* Why a Kubernetes Node's own address gets no route. The values are part of the wire protocol. */
enum node_obstacle {
	NODE_IS_TWIN,    /* another node has the same address */
	NODE_IN_ROUTE,   /* the address belongs to a route through other gateways */
	NODE_IN_OWN_LAN, /* it lies in a network that the sender reaches without Weft */
};

enum { WAITING_OFFERS_MAX = 32 }; /* the most entries that one member record lists as waiting */
enum { UNREACHED_MAX = 8 };       /* the most such Nodes that one member record lists */

struct unreached {
	uint32_t overlay_ip; /* identifies the Node */
	enum node_obstacle obstacle;
};

/* The content of a member record: what a node announces about itself. Its name and signing key are
 * in its ledger row instead, and its tunnel MAC address comes from uid_mac(). */
struct member_body {
	/* The ledger version in which the node joined. It must match the node's ledger row, so the
	 * record becomes invalid when the node leaves. */
	uint64_t epoch;
	uint64_t nonce;
	struct endpoint control; /* the TCP address on which the agent listens */
	struct ip vtep_ip;       /* the underlay address of its tunnel; empty if not known yet */
	struct ip other_ip;      /* its public address of the other family, if any */
	uint32_t overlay_ip;     /* its overlay address; 0 if it has none yet */
	uint32_t mtu;            /* its underlay MTU; 0 if not known yet */
	struct key_ids keys;     /* the ids of the keys in the node's cluster secret */
	/* The Unix time at which the node's oldest running pod started; 0 if it has no pods. If a
	 * machine is cloned, two agents claim the same uid, and the agent with the oldest pod keeps
	 * it (protocol.md 2.7). */
	uint32_t oldest_pod_s;
	/* The MAC address to which peers on the same link may route pod traffic without a tunnel;
	 * zero if the node does not want that. */
	struct mac nic;
	bool ipv6; /* the node uses the cluster's IPv6 prefix for its pods */
	bool answers_probes;
	/* Peers test TCP through the tunnel with packets that a special veth on the node, the
	 * mirror, reflects back to them. This node has no working mirror, so peers must skip that
	 * test. */
	bool lacks_mirror;
	/* The node has had no pods so far, and has not published empty endpoint slices. Peers
	 * should treat its blocks as empty instead of waiting for those slices. */
	bool no_pods_yet;
	bool reads_etcd; /* this agent has read from etcd successfully since it started */
	bool uses_relays, is_relay, behind_nat;
	struct endpoint outer; /* its WireGuard endpoint as seen from outside its NAT, if known */
	/* A Kubernetes Node's own address, if that is private and differs from `vtep_ip`. */
	struct ip node_ip;
	struct member_wg wg;
	struct facts facts;
	/* After decoding, the four lists point into the decoder's arena. */
	size_t n_faults, n_relays, n_unreached, n_waiting;
	const struct path_fault *faults;   /* the faults that the node has measured */
	const struct relay_entry *relays;  /* the relays that it uses */
	const struct unreached *unreached; /* the Nodes that it does not reach at their addresses */
	/* A clause of each entry that waits for the node's root, as clause_id() has it. */
	const uint32_t *waiting;
};

/* The encoder and decoder for member records, which wire/ supplies. The core needs them because it
 * signs and stores a record's body in encoded form. */
struct member_codec {
	struct bytes (*encode)(const struct member_body *body, struct arena *arena);
	bool (*decode)(struct bytes raw, struct arena *arena, struct member_body *ret,
		       struct err *err);
};

/* A member record as it is sent. Of two records from the same node, the newer has the higher
 * `incarnation` or, if those are equal, the higher `version`. */
struct member_update {
	struct uid uid;
	uint64_t incarnation;
	uint64_t version;
	/* The signed encoding of the body. It is forwarded byte for byte, because encoding it again
	 * would drop any fields added by a later release and so break the signature. */
	struct bytes raw;
	struct signature signature;
	struct member_body body;           /* `raw` in decoded form, filled in on receipt */
	const struct suspicion *suspicion; /* NULL unless the member is suspected to be down */
};

struct delta {
	size_t n_members;
	const struct member_update *members;
	bool page; /* this message answers a WANT_MEMBERS request */
	/* A long answer to WANT_MEMBERS is fetched in pages. If `page` is set, this is the uid
	 * after which the next request should continue, or zero on the last page. */
	struct uid cursor;
};

struct digest {
	/* To find out where their member records or endpoint slices differ, neighbours group them
	 * into buckets and exchange the sum of the hashes in each bucket. This is the number of
	 * sums; any further buckets are empty. */
	size_t n;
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

/* Requests the member records with after < uid <= up_to, limited to the uids whose first byte is in
 * `buckets`. `leaves` lists the hashes of the records that the requester already has, so that the
 * reply can omit them. */
struct want_members {
	struct bucket_set buckets;
	struct uid after, up_to; /* zero means no limit at that end */
	size_t n_leaves;
	const uint64_t *leaves;
};

/* ---- endpoint slices (protocol.md 2.14). In each mask, bit i stands for address i of the
 * block. */

/* The most slices and pod identities that one message may contain or request. */
enum { FRAME_SLICES_MAX = 64, FRAME_IDENTITIES_MAX = 128 };

/* The signed header of an endpoint slice. The block's owner signs it. Of two slices for the same
 * block, the newer has the higher `incarnation` or, if those are equal, the higher `version`. */
struct slice_head {
	uint32_t block;
	struct uid owner;
	uint64_t granted; /* the ledger version that granted the block to its owner */
	uint64_t incarnation, version;
	uint64_t used; /* a mask of the addresses that pods use */
	/* A mask of the running pods whose labels the owner has not learnt again since its agent
	 * restarted. Other nodes keep using the labels that they already have for these pods. */
	uint64_t pending;
	struct hash hash; /* the hash of all entries in the slice */
	struct signature signature;
};

struct slice_entry {
	const char *name;
	struct identity_id identity;
};

struct slice_update {
	struct slice_head head;
	/* An update may carry only the entries that have changed. This mask says which entries are
	 * included, and the receiver keeps its copy of the others. */
	uint64_t given;
	const struct slice_entry *entries; /* one entry for each bit set in `given`, in order */
};

struct slice_batch {
	size_t n_slices, n_identities;
	const struct slice_update *slices;
	const struct bytes *identities; /* the pods' encoded labels and ports, not validated yet */
	bool page;                      /* this message answers a WANT_SLICES request */
	uint32_t n_done; /* if `page` is set, how many of the requested blocks are answered */
};

/* Requests slices and pod identities. leaves[i] is the hash of the requester's slice for blocks[i],
 * and a slice is sent only if its hash is different. */
struct want_slices {
	size_t n_blocks, n_identities;
	uint32_t blocks[FRAME_SLICES_MAX];
	uint64_t leaves[FRAME_SLICES_MAX];
	struct identity_id identities[FRAME_IDENTITIES_MAX];
};

/* ---- the ledger's rows */

/* The config row, which holds the cluster-wide state. The leader's signature covers a hash of every
 * field, so an agent that discards a field cannot verify the ledger. */
struct ledger_config {
	/* Has no effect on the agent, but must be preserved because the ledger's hash covers it. */
	uint32_t number;
	struct uuid cluster;
	struct uid leader;
	uint64_t term;
	struct sign_pk term_pk;          /* the key that signs every ledger version of this term */
	struct endorsement term_sponsor; /* the signature of the manager that began this term */
	bool shared; /* the ledger is stored in the API server or etcd, rather than in a file */
	bool ended;  /* the term ends with this ledger version, and `leader` is the successor */
	struct prefix range;
	uint8_t block_len;
	uint8_t ula48[6];  /* the pods' IPv6 /48; if zero, it is derived from the cluster's UUID */
	uint32_t flows;    /* 1 if flow recording is enabled on all nodes */
	uint64_t flows_in; /* the ledger version in which `flows` last changed */
	uint32_t max_blocks; /* the max-blocks setting: how many blocks one node may own */
	/* With etcd, a node that has been down for this long is removed. 0 disables this. */
	uint32_t reclaim_after_s;
	/* 1 if the blocks of a deleted Kubernetes Node are not freed automatically. */
	uint32_t reclaim_manual;
	uint32_t encrypt; /* which pairs of nodes encrypt, as an enum encrypt_rule */
	/* The encoded network policies (wire/disk/disk.h). The bytes are freed with the ledger or
	 * arena that holds this struct. */
	struct bytes policies;
	/* The ledger versions in which an operator last set `encrypt` and `policies`; 0 if never.
	 * They let a node notice that a ledger restored from a backup has outdated settings. */
	uint64_t encrypt_in, policies_in;
	/* The lengths of the three arrays below, which are freed with the ledger or arena that
	 * holds this struct. */
	size_t n_promotions, n_tokens, n_access;
	const struct promotion *promotions; /* the promotions to manager, oldest first */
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

/* A node's row in the ledger. Its strings belong to the ledger or arena that holds the row, so use
 * ledger_row_copy() to keep a row for longer. */
struct peer_row {
	struct uid uid;
	const char *name; /* the primary key: there is one row for each name */
	uint64_t epoch;   /* the ledger version in which the node joined */
	struct sign_pk sign_pk;
	const char *node_ref;
	uint64_t last_seq;
	uint64_t changed;
	struct endpoint endpoint;
	enum peer_status status;
	uint32_t token; /* the id of the join token that admitted the node, or 0 */
};

/* A block's row in the ledger. It is packed to save memory, because every agent holds a row for
 * each of up to 16,384 blocks. */
struct __attribute__((packed)) block_row {
	/* The block's owner or, while it is COOLING with `weak` set, the node from which it was
	 * taken. Otherwise zero. */
	struct uid owner;
	enum block_state state;
	/* The block was reclaimed without its owner's consent, so pods may still be using it. It
	 * cools for longer, and other free blocks are granted before it. */
	bool weak : 1;
	enum evidence evidence : 7;
	uint32_t minute;  /* when the row changed, in minutes since 1970 on the leader's clock */
	uint64_t changed; /* the ledger version that last changed the row; 0 if none has */
};

struct block_change {
	uint32_t block; /* the block's index in the range */
	struct block_row row;
};

struct rows {
	const struct ledger_config *config; /* NULL if the config row is not included */
	size_t n_peers, n_blocks;
	const struct peer_row *peers;
	const struct block_change *blocks;
};

/* The encoder for rows, which wire/ supplies. The core needs it because the leader's signature
 * covers the rows in the form in which they are sent. */
struct rows_codec {
	struct bytes (*encode)(const struct rows *rows, struct arena *arena);
};

/* An update to the ledger: the rows that have changed since version `after`, oldest change first.
 * If `want` is set, the message requests such an update instead. */
struct feed {
	uint64_t after;
	uint64_t up_to; /* the sender's current ledger version */
	/* A large update spans several messages. With this message, all rows that last changed in
	 * version `cursor` or earlier have been sent. */
	uint64_t cursor;
	struct rows rows;
	bool complete;
	bool want;
	struct hash root; /* the root hash of the ledger at version `up_to` */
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
	/* The leader applies this command to the ledger to end or begin a term. Before a handover,
	 * it also sends the command to its intended successor, where it only asks whether that node
	 * can take over. */
	COMMAND_LEADER,
	COMMAND_PREFIX, /* sets the IPv6 prefix; issued by the leader itself, never sent */
	COMMAND_RANGE,
	COMMAND_RECLAIM,
	COMMAND_SET,
	COMMAND_POLICIES,
	COMMAND_ROLE,
	COMMAND_TOKEN,
	COMMAND_REVOKE,
	COMMAND_ACCESS,
	COMMAND_MOVE, /* starts a handover to another leader; never applied to the ledger */
};

/* The cluster-wide settings. The values are part of the wire protocol. */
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
	/* The request comes from an agent, not an operator, and may only make encryption
	 * stricter. */
	bool raise;
	/* With `raise`: the ledger version in which, as far as the sender knows, an operator last
	 * changed the encryption setting. If the ledger has a later change, the request is ignored,
	 * so that an agent cannot undo an operator's newer decision. */
	uint64_t seen;
};

struct set_policies {
	struct bytes packed; /* the encoded policies; borrowed */
	/* `packed` was made by merging new policies into those of ledger version `based_on`. If
	 * somebody has changed the policies since, the command must fail, or it would overwrite
	 * that change. */
	bool merges;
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
	/* The new leader's name, or the name of the store (etcd or Kubernetes) to which the ledger
	 * should move. */
	char name[NAME_LEN_MAX + 1];
	bool force; /* the --force flag; used locally, and not sent to the leader */
};

struct attach {
	char name[NAME_LEN_MAX + 1];
	struct sign_pk sign_pk;
	char node_ref[NODE_REF_MAX + 1];
	/* The service account token of the agent's pod, which proves its identity in Kubernetes;
	 * borrowed. It is secret, so the leader removes it before queuing the command. */
	struct bytes jwt;
	size_t n_holds;
	/* Blocks that the sender has lost, and wants back because it still has pods in them. */
	uint32_t holds[OWN_BLOCKS_MAX];
};

struct acquire {
	uint32_t count;
	bool exact; /* grant only the block with index `block`, or nothing if that is taken */
	uint32_t block;
};

struct reclaim {
	char name[NAME_LEN_MAX + 1];
	/* If set, identifies the node to remove, instead of `name` and `epoch`. A compromised node
	 * could otherwise escape removal by renaming itself or rejoining. */
	struct uid uid;
	/* The ledger version in which the node joined. If its row shows another version, the node
	 * has rejoined in the meantime and is not removed. */
	uint64_t epoch;
	/* True if the node is being removed automatically, for example because its Kubernetes Node
	 * was deleted; false if an operator asked. */
	bool node_gone;
};

/* The arguments of COMMAND_LEADER, which either ends the current term with `leader` as the
 * successor, or begins a term led by the sender. */
struct term_change {
	struct uid leader;
	uint64_t term;      /* the number of the term to begin; 0 to end the current one */
	bool shared;        /* when ending a term: the ledger moves to etcd or Kubernetes */
	bool to_kubernetes; /* with `shared`: the store is the API server, not etcd */
	struct sign_pk term_pk;
};

struct block_list {
	size_t n;
	uint32_t block[COMMAND_BLOCKS_MAX];
};

/* What the leader itself knows about a command, such as the sender's address and the time. The
 * leader overwrites anything that the sender put here. These fields let ledger_apply() work from
 * the command and the ledger alone, without a clock or a connection. */
struct observed {
	/* For ATTACH: if the joining node's name belongs to a member that no longer responds, this
	 * is that member's uid, and the joining node may take the name. Otherwise zero. */
	struct uid silent;
	struct endpoint endpoint; /* the sender's source address, with the port from its HELLO */
	uint32_t members;
	/* For EXPIRE, which makes freed blocks available again after their waiting (cooling)
	 * period: the ledger version at which that period ran out. A block that changed after this
	 * version may have begun a new waiting period, so EXPIRE skips it. */
	uint64_t cooled;
	uint32_t minute, wall_s;
	bool is_node;             /* ATTACH: Kubernetes has confirmed the sender's identity */
	struct sign_pk token;     /* ATTACH: the public key of the sender's join token, or zero */
	struct uid operator_node; /* for an operator's command: the node on which weftctl ran */
	/* The leader's long-term key, with which it signs new terms and promotions to manager. */
	const struct sign_key *leader_key;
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
		struct block_list blocks; /* the blocks to RELEASE or EXPIRE */
	};
	struct observed observed;
};

struct reply {
	uint64_t seq; /* the sequence number of the command being answered */
	enum outcome outcome;
	uint64_t ledger_version;
	size_t n_blocks;
	uint32_t blocks[GRANT_BLOCKS_MAX];
	bool has_redirect;
	struct uid redirect;
	char text[TEXT_LEN_MAX + 1];
	uint32_t retry_ms;
	bool name_in_use; /* the command was denied because another node has the sender's name */
	/* The id of the join token that an ATTACH used; only for the leader's log. */
	uint32_t token;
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
		struct digest digest; /* for both DIGEST and SLICE_DIGEST */
		struct want_members want_members;
		struct slice_batch slices;
		struct want_slices want_slices;
		struct feed feed;
		struct command command;
		struct reply reply;
	};
};
