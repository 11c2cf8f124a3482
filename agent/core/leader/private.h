/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The state of leader/, and what its files share. No other subsystem includes this. */
#include "core/ipam/ipam.h"
#include "core/leader/leader.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/replica/replica.h"

/* ---- admin.c */

struct admin {
	struct command command; /* op 0: none. Its policies are owned */
	uint32_t client;        /* 0: this agent raises the ledger's encryption */
	struct uid asked;       /* zero: the command has not left */
	uint64_t done_in;       /* the version that the leader has named; or 0 */
	struct instant send_at, heard_at, until;
	struct instant raise_at;
	char why[TEXT_LEN_MAX + 1]; /* it is not done yet */
};

bool admin_wants_lease(const struct leader_ctx *ctx);
void admin_not_allowed(struct leader_ctx *ctx, const char *why);

/* ---- bootstrap.c */

/* The ledger object does not exist. False: not yet, or never. */
bool bootstrap_try_shared(struct leader_ctx *ctx);

/* ---- catch_up.c */

enum { CATCH_UP_LINKED_MS = 10000, CATCH_UP_ALONE_MS = 30000 };

struct catch_up {
	bool asking;
	bool linked; /* with an agent of the cluster: since the question, or else now */
	struct instant since, until;
	uint64_t generation;  /* of the view, whose positions of rows follow */
	struct bitmap shown;  /* these know no more than we do */
	size_t n_done;        /* no row before this is waited for */
	struct instant early; /* see catch_up_backdate() */
	uint64_t stored;      /* 0: not backdated */
};

/* After catch_up_begin(), for a node that takes another's Lease: the store has this version, and was
 * not restored since then. That time counts, too, unless this node or a neighbour knows more. */
void catch_up_backdate(struct leader_ctx *ctx, struct instant since, uint64_t stored);
/* The asker knows by other means that no node has more. */
void catch_up_end(struct leader_ctx *ctx);
void catch_up_run(struct leader_ctx *ctx);

/* ---- commands.c */

enum { COMMANDS_INTERVAL_MS = 1000 };

/* Returns what is wrong with an operator's command, as far as this node can tell; or NULL. */
const char *commands_objection(struct leader_ctx *ctx, const struct command *command);
/* True: the writer has the command, and will reply. Otherwise *ret is the reply. */
bool commands_administer(struct leader_ctx *ctx, uint32_t conn, const struct command *command,
			 struct reply *ret);

/* ---- election.c */

enum {
	ELECTION_AGAIN_MS = 10000,         /* between two terms that this node begins by itself */
	ELECTION_SHARED_AGAIN_MS = 600000, /* the same where members are no administrators */
	ELECTION_TIE_MS = 5000,
	ELECTION_SUCCESSOR_MS = 10000,
	ELECTION_RIVAL_MS = 30000, /* a rival that is not ahead has given way by then */
	ELECTION_RIVAL_AHEAD = 64, /* terms; a liar must not use up the numbers */
};

/* With a fresh key, above `above` and all terms that this node has had. */
void election_begin(struct leader_ctx *ctx, const struct ledger *base, uint64_t above);

/* ---- force.c */

struct force {
	uint32_t client;   /* 0: no operator waits */
	bool begun;        /* the members were asked, and the new term is on its way to disk */
	uint64_t restored; /* the version of a saved ledger; 0: this is no restore */
	bool needs_all;    /* each member must answer */
	struct instant until;
};

const struct ledger *force_newest_value(const struct leader_ctx *ctx);

/* ---- shared_call.c */

struct shared_call {
	uint64_t id; /* 0: none is open */
	enum call_type type;
	struct instant until;
	char trouble[TEXT_LEN_MAX + 1]; /* why the last one failed; or empty */
	struct revision seen;           /* by the last call that succeeded */
	char refusal[TEXT_LEN_MAX + 1]; /* why a write of that revision failed; or empty */
};

/* The caller completes the result, which lives in the step's arena. */
struct store_call *shared_call_open(struct leader_ctx *ctx, struct shared_call *open,
				    enum call_type type);
/* What ends the call now; or NULL. `answer` may be another call's, or NULL. */
const struct call_answer *shared_call_close(const struct leader_ctx *ctx, struct shared_call *open,
					    const struct call_answer *answer);

static inline bool revision_eq(const struct revision *a, const struct revision *b)
{
	return strcmp(a->text, b->text) == 0;
}

/* ---- lease.c */

enum {
	LEASE_READ_MS = 2000,
	LEASE_WATCHERS = 8,      /* about so many nodes read the Lease at a time */
	LEASE_MISSED_MS = 60000, /* the longest rest of a node that misses the leader */
	LEASE_HIDDEN_MS = 30000, /* no other node has dialled this one for so long */
	LEASE_POOR_RENEW_MS = 2 * LEASE_DURATION_MS, /* a better node takes it meanwhile ... */
	LEASE_POOR_TAKE_MS = 3 * LEASE_DURATION_MS,  /* ... and another poor one does not */
};

struct lease {
	struct shared_call call;
	bool held;    /* until another holder is read, however long the API server is away */
	bool current; /* the last call gave `revision` and `holder` */
	struct revision revision;
	char holder[NAME_LEN_MAX + 1];
	struct instant since;       /* that revision was first seen */
	bool taken;                 /* from another node, by the last write */
	struct instant quiet_since; /* ... whose last revision was first seen then */
	struct instant holder_since;
	struct instant answered_at;
	int64_t rest_ms;           /* from then until the next read */
	struct instant not_before; /* no attempt to take it */
	struct instant dialled_at; /* others could last reach this node */
};

void lease_run(struct leader_ctx *ctx);
void lease_answered(struct leader_ctx *ctx, const struct call_answer *answer);
/* Let it run out, and leave it to others for so long. */
void lease_give_up(struct leader_ctx *ctx, int64_t ms);
struct instant lease_deadline(const struct leader_ctx *ctx);

/* ---- shared_store.c */

enum {
	SHARED_STORE_RETRY_MS = 250, /* doubles with each call that leads nowhere, up to ... */
	SHARED_STORE_RETRY_MAX_MS = 2000,
	SHARED_STORE_HEAD_MS = 60000,  /* between two reads of a head that agrees with the view */
	SHARED_STORE_HEAD_NODES = 100, /* each so many nodes add one such pause */
	SHARED_STORE_GOSSIP_MS = 5000, /* a term has arrived by then, unless we are on an island */
	SHARED_STORE_MISSING_MS =
		60000, /* the search for a version that this node has once shown */
	SHARED_STORE_STRANDED_MS = 20000, /* a holder that knows our term has restored it by then */
	SHARED_STORE_HOLDS_MS = 30000, /* nodes with blocks of a lost term have attached by then */
	SHARED_STORE_UNFIT_MS = 60000,
	SHARED_STORE_FAILURES_MAX = 8,
	SHARED_STORE_WARN_PERCENT = 90,
	SHARED_STORE_NAMES_PERCENT = 95, /* the rest is for blocks, and for rows that end */
	SHARED_STORE_BLOCKS_PERCENT = 99,
};

enum shared_store_state {
	SHARED_STORE_FOLLOWING,
	SHARED_STORE_READING,
	SHARED_STORE_ASKING,
	SHARED_STORE_LEADING,
	SHARED_STORE_STATE_COUNT,
};

struct shared_store {
	enum shared_store_state state;
	struct instant since; /* of the state */
	struct shared_call call;
	struct shared_call check; /* of etcd, before transfer.c moves a file there */
	struct instant answered_at;
	uint32_t n_tries;             /* calls since the last progress */
	uint32_t n_failures;          /* of this holder, while its Lease works */
	struct instant head_since;    /* the head has named its key; 0: there never was one */
	struct instant behind_since;  /* shared_store_is_behind() */
	struct instant grants_at;     /* no new block before */
	uint64_t claimed;             /* the neighbours' highest term, at the last read */
	struct revision revision;     /* that the next write replaces */
	struct ledger value;          /* as read; only while ASKING */
	struct ledger_head written;   /* by the open call */
	uint32_t bytes;               /* of the value, with a guess for commands under way */
	char unfit[TEXT_LEN_MAX + 1]; /* why this node cannot use the object; or empty */
};

/* False: the object is too full for this command. */
bool shared_store_reserve_room(struct leader_ctx *ctx, const struct command *command);

bool shared_store_may_lead(const struct leader_ctx *ctx);
/* This holder's reads, writes or disk fail, and another node's may work. */
bool shared_store_is_failing(const struct leader_ctx *ctx);
/* The store named this node's term once, and now names none that the node can follow. */
bool shared_store_is_behind(const struct leader_ctx *ctx);
/* ... and the holder of the Lease does not repair that, so this node must. */
bool shared_store_is_stranded(const struct leader_ctx *ctx);
/* The value that was read has a change which this node's later ledger cannot descend from. */
bool shared_store_has_forked(const struct leader_ctx *ctx);
/* A node rests up to so long between two watches of the Lease. */
int64_t shared_store_jitter_ms(const struct leader_ctx *ctx);
size_t shared_store_other_nodes(const struct leader_ctx *ctx);

/* ---- node_gc.c */

/* A member whose Node is not listed. */
struct unlisted {
	struct uid uid;
	uint64_t epoch;
	uint64_t incarnation, version; /* of its record; 0: none */
	bool was_down;                 /* with that record */
	struct instant since;          /* these three are so */
	uint64_t question;             /* of the last look; 0: none */
};

struct node_gc {
	size_t n;
	struct unlisted *items; /* owned; in order of uid */
	struct instant looked_at;
};

/* ---- restore.c */

enum { RESTORE_WAIT_MS = 120000 }; /* for a Lease to run out, and for the members */

/* Returns a sentence if this node knows of a later version, and otherwise NULL. */
const char *restore_why_older(struct leader_ctx *ctx, uint64_t version);

/* ---- token_review.c */

enum {
	TOKEN_REVIEW_MAX = 1024,
	TOKEN_REVIEW_OPEN_MAX = 256,     /* without a result */
	TOKEN_REVIEW_IDENTITIES_MAX = 8, /* of one Node at a time */
	REVIEW_INTERVAL_MS = 10000,      /* for each source address, after a burst */
	REVIEW_VALID_MS = 30000,         /* a result */
	REVIEW_RETRY_MS = 2000,
};

enum token_review_state {
	REVIEW_WAITING,
	REVIEW_ASKED,
	REVIEW_PROVEN,
	REVIEW_REJECTED,
	REVIEW_FAILED
};

struct token_review {
	struct hash key; /* of uid, name and token */
	struct hash name;
	enum token_review_state state;
	struct instant until;
	uint64_t question;
	uint8_t *token; /* owned; while WAITING */
	size_t token_len;
	char ref[NODE_REF_MAX + 1];
};

struct token_reviews {
	size_t n, cap;
	struct token_review *items; /* owned; the oldest first */
	struct quota quota;
	uint8_t *own_token; /* owned */
	size_t own_len;
};

/* Stamps an ATTACH from this source address, and removes its token. Unless OK, *ret_why is set. */
enum outcome token_review_stamp(struct leader_ctx *ctx, const struct uid *source,
				struct command *command, const char **ret_why);
/* False: this RELEASE or LEAVE must wait. */
bool token_review_admit_return(struct leader_ctx *ctx, const struct command *command);

/* ---- transfer.c */

enum { TRANSFER_ASK_MS = 500, TRANSFER_WAIT_MS = 25000 /* less than weftctl waits */ };

/* The view shows that this node or store has the ledger. */
bool transfer_is_done(const struct leader_ctx *ctx, const char *name);
/* Returns why the ledger cannot move there, or NULL. */
const char *transfer_why_not(struct leader_ctx *ctx, const char *name);
/* Begins the move when no other runs, or says how it stands when the MOVE is repeated. */
void transfer_requested(struct leader_ctx *ctx, const struct command *command, struct reply *ret);
/* NULL, or why this node will not be the successor. */
const char *transfer_objection(const struct leader_ctx *ctx);
/* Our leader's answer to the last entry. */
void transfer_stored(struct leader_ctx *ctx, const struct reply *reply);
void transfer_etcd_answered(struct leader_ctx *ctx, const struct call_answer *answer);
bool transfer_can_use_etcd(const struct leader_ctx *ctx, const struct uid *uid);

struct leader_ctx {
	/* These belong to the folders below. core_connect() sets them. */
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	struct ipam_ctx *ipam;
	struct out *out;
	const struct config *settings;
	struct ledger *view;
	const struct members *members;
	struct conns *conns;
	const struct keys *keys;
	struct dial *dial;
	struct trust *trust;
	const struct session *session;
	const struct persist *persist;

	struct lease lease;
	struct shared_store store;
	struct election election;
	struct transfer transfer;
	struct force force;
	struct catch_up catch_up;
	struct quota command_quota; /* the leader's (leader/commands.c) */
	struct token_reviews reviews;
	struct node_gc node_gc;
	struct admin admin;
};
