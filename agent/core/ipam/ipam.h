/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Address management on one node: which blocks it owns, and which pod has which address
 * (protocol.md 3).
 *
 * The ledger divides the range into blocks of 64 addresses. A node asks the leader for a block
 * before it needs one, so a new pod normally gets its address without any message to another node:
 * blocks.c takes the next free address, and pods.c records it in /run.
 *
 * No address may be given twice, even after a crash or a partition. So a node uses a block only
 * after three steps. It has a session, which the ledger issues to one process at a time
 * (session.c). It has sent a command for the block (client.c), and its copy of the ledger shows the
 * result. And it has written that result to its disk (persist.c).
 *
 * range.c follows the range when it grows. ipv6.c chooses the prefix from which a pod's IPv6
 * address is derived.
 */
#include "base/arena.h"
#include "base/instant.h"
#include "base/prng.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/out.h"
#include "core/api/record.h"
#include "core/api/types.h"
#include "core/ledger/ledger.h"
#include "core/member/member.h"

struct ipam_ctx;
struct orders;
struct pod;

/* ---- blocks.c */

enum {
	REST_MS = 60000,
	REST_PRESSED_MS = 5000,
	SURPLUS_MS = 600000,
};

struct own_block {
	uint32_t index;
	uint32_t base; /* first address */
	bool confirmed;
	bool leaving;      /* "not mine any more": durable or about to be; nothing new */
	uint64_t reserved; /* never given: offset 1, first and last of the range */
	uint64_t used;     /* a record holds it */
	uint64_t quarantined;
	struct instant freed_at[BLOCK_SIZE];
	uint8_t next;               /* next-fit starts here */
	struct instant empty_since; /* no use, nothing rests; never: it has */
};

struct blocks {
	struct prefix range;
	size_t n;
	struct own_block *own[OWN_BLOCKS_MAX]; /* owned; in the order they were granted */
	bool start_random; /* after a reboot next-fit starts at a random place */
};

void blocks_init(struct blocks *blocks, struct prefix range, bool start_random);
void blocks_done(struct blocks *blocks);
bool blocks_is_reserved(struct prefix range, uint32_t ip);

struct own_block *blocks_find(const struct blocks *blocks, uint32_t index);
struct own_block *blocks_of_ip(const struct blocks *blocks, uint32_t ip);

/* A free address of a confirmed block, marked used. False: none (then blocks_counts says why). */
bool blocks_take(struct blocks *blocks, struct instant now, uint32_t *ret_ip);
bool blocks_take_exact(struct blocks *blocks, struct instant now, uint32_t ip);
void blocks_use(struct blocks *blocks,
		uint32_t ip); /* a record says so; an address outside our blocks is ignored */
void blocks_free(struct blocks *blocks, uint32_t ip, struct instant now); /* begins to rest */
void blocks_untake(struct blocks *blocks, uint32_t ip); /* taken and never used: need not rest */
void blocks_rested(struct blocks *blocks, struct instant now);

struct blocks_counts {
	uint32_t confirmed, size, used, quarantined,
		free; /* addresses, in confirmed blocks that are not leaving */
};
struct blocks_counts blocks_count(const struct blocks *blocks);

uint32_t blocks_node_ip(
	const struct blocks *blocks); /* offset 1 of the block granted earliest; 0: no block */
/* When the next address has rested. */
struct instant blocks_rest_deadline(const struct blocks *blocks);

/* ---- client.c */

enum client_state { CLIENT_NONE, CLIENT_SAVING, CLIENT_OUT, CLIENT_STATE_COUNT };

void client_init(struct orders *orders);
void client_reply(struct ipam_ctx *ctx, const struct uid *from, const struct reply *reply);
/* A connection that was dialled for a command carries it at once: the leader reclaims idle
 * places. */
void client_conn_up(struct ipam_ctx *ctx, const struct conn *conn);
void client_leader_changed(struct ipam_ctx *ctx);
/* NULL while no command waits for a leader. */
const struct uid *client_leader_to_reach(const struct ipam_ctx *ctx);

/* ---- clock_jump.c */

struct clock {
	int64_t offset_ms;           /* wall clock minus boot clock, since the last jump */
	int64_t confirmed_offset_ms; /* for the token: a restart must not end the hold */
	bool holds;                  /* no new address or block */
	uint64_t known_version;      /* of the ledger, at the jump */
	uint64_t awaited_version;    /* a neighbour has shown it since; 0: none has */
};

/* Before each event. */
void clock_read(struct ipam_ctx *ctx, int64_t offset_ms);
void clock_ping(struct ipam_ctx *ctx, struct conn *conn, const struct ping *ping);
void clock_run(struct ipam_ctx *ctx);

/* ---- ipv6.c */

enum {
	IPV6_LOOK_MS = 2000, /* of a leader that waits to change the prefix */
	IPV6_WARNINGS_MAX = 3,
};

struct ipv6 {
	struct prefix48 prefix; /* that this node serves; or none */
	struct instant look_at;
	unsigned logged; /* a bit for each trouble */
};

/* Until there is a view, the prefix is that of pods.log, or of an adopted pod. */
void ipv6_start(struct ipam_ctx *ctx);
/* True: this node serves another prefix now, or none. */
bool ipv6_view_changed(struct ipam_ctx *ctx);
/* Logs new trouble. The leader writes its --v6-prefix into the ledger. */
void ipv6_run(struct ipam_ctx *ctx);
struct instant ipv6_deadline(const struct ipam_ctx *ctx);

/* None: it gets IPv4 alone. */
struct prefix48 ipv6_for_new_pod(const struct ipam_ctx *ctx);
/* The address that the pod was given, or none. */
struct ip ipv6_of_pod(const struct ipam_ctx *ctx, const struct pod *pod);
/* Why new pods get no IPv6 address despite --families, and what to do; else NULL. Lives until the
 * next step, like the warnings. */
const char *ipv6_trouble(struct ipam_ctx *ctx);
size_t ipv6_warnings(struct ipam_ctx *ctx, const char *ret[static IPV6_WARNINGS_MAX]);
/* The tunnel is too small for IPv6, so running pods are cut off, too. */
bool ipv6_exceeds_mtu(const struct ipam_ctx *ctx);

/* ---- persist.c */

enum persist_step {
	PERSIST_IDLE,
	PERSIST_END,
	PERSIST_ATTACH,
	PERSIST_SEQ,
	PERSIST_SEQ_TOKEN,
	PERSIST_BLOCKS,
	PERSIST_BLOCKS_TOKEN,
	PERSIST_STEP_COUNT,
};

struct durable {
	enum persist_step step; /* whose store is under way */
	uint64_t tag;           /* of that store */
	uint64_t n_stores;
	size_t n_records;        /* in node.log */
	bool rewrite;            /* node.log met an error: the next store replaces it */
	struct instant after;    /* a store failed: none before this */
	struct record_node node; /* the newest content of node.log */
	struct record_token token;
};

void persist_init(struct durable *durable);
/* A store has finished, perhaps not one of ours. */
void persist_stored(struct ipam_ctx *ctx, uint64_t tag, int error, const char *text);
/* Replaces node.log outside the chains; a failure leaves it as it was. False: not now. */
bool persist_rewrite(struct ipam_ctx *ctx, uint64_t tag);
/* These three write the token outside a chain, and nothing waits for them. */
void persist_note_ended(struct ipam_ctx *ctx);
void persist_note_clock(struct ipam_ctx *ctx);
void persist_run(struct ipam_ctx *ctx); /* renews its mark */
struct instant persist_deadline(const struct ipam_ctx *ctx);

#define PERSIST_TAG (UINT64_C(2) << 56)

/* ---- pods.c */

enum pod_state {
	POD_NONE, /* not in the table yet */
	POD_RECORDING,
	POD_ATTACHING,
	POD_UP,
	POD_DETACHING,
	POD_FREEING,
	POD_STATE_COUNT,
};

enum {
	POD_REWRITE_MS = 5000,
	POD_NO_END_MS = 300000, /* without a host veth it waits this long for its DEL */
	/* The same for a host veth that went while no agent ran: the CNI program then removed it
	 * itself and does not repeat its DEL (cni-shim/main.c). This is long enough for an ADD that
	 * had got no further than its record to be repeated, and to keep its address. */
	POD_NO_END_EARLIER_MS = 500,
};

/* Small: a node holds one for every pod, and its strings are as long as they are. */
struct pod {
	const char *container_id, *ifname; /* the key; these four are in `strings` */
	const char *name;                  /* "namespace/name", or empty */
	const char *netns;
	const struct held_identity *kind; /* held; NULL: not known */
	struct pod_caps caps;             /* owned */
	uint64_t number;                  /* of the request that made it */
	uint64_t made_at_s;               /* wall clock, for people only */
	uint32_t ip, mtu;
	struct prefix48 prefix6; /* of its IPv6 address, or none */
	enum pod_state state;
	bool has_end; /* its host veth exists, as far as we know */
	bool earlier; /* the record is from an earlier life of the agent: that ADD may never have
			    been answered */
	bool kept; /* as it was, until all facts of network policy are known (policy/enforce.c) */
	bool collected;       /* by the last GC */
	bool suspect, orphan; /* policy/orphans.c */
	uint32_t client;      /* whose ADD this is, 0: nobody waits */
	uint32_t job;         /* of the wiring or unwiring under way, 0: none */
	uint64_t tag;         /* of the store under way, 0: none */
	struct instant since; /* in this state */
	struct instant suspect_since;
	struct instant no_end_until; /* UP without a host veth: given up then */
	char *failure;               /* owned; being rolled back: what the ADD is told */
	struct pod *next_busy;
	char host_if[IFNAME_LEN_MAX + 1];
	char uid[POD_UID_MAX + 1]; /* in Kubernetes; or empty */
	char strings[];
};

/* For people. */
static inline const char *pod_title(const struct pod *pod)
{
	return pod->name[0] ? pod->name : pod->container_id;
}

static inline bool pod_lost_veth(const struct pod *pod)
{
	return pod->state == POD_UP && !pod->has_end;
}

/* It has an IPv6 address with this prefix. */
static inline bool pod_is_under(const struct pod *pod, struct prefix48 prefix)
{
	return !prefix48_is_none(prefix) && prefix48_eq(pod->prefix6, prefix);
}

struct freed_address {
	uint32_t ip;
	struct instant at;
};

/* A host veth that says whose it is, of a pod that cannot be in the table: its address is of
 * another range, or it is another agent's. It stays until its DEL. */
struct left_end {
	struct host_veth end;
	uint32_t job;    /* of its removal; 0: nobody has asked for that */
	uint32_t client; /* who has */
};

struct pods {
	struct policies *policies; /* the core's, which has the pods' kinds */
	size_t n, cap;
	struct pod **items; /* owned; in order of (container id, interface) */
	struct pod *busy;   /* those that are not UP: only they have a client, a job or a tag */
	struct instant no_end_until; /* no pod's is earlier */
	uint32_t next_job;
	uint64_t next_tag;
	struct instant rewrite_at; /* a record could not be written: the whole log then */
	uint64_t log_records;      /* in pods.log since it was last rewritten */
	bool has_idle_ports;       /* a pod with hostPorts had no host veth at the last look */
	size_t n_freed, cap_freed;
	struct freed_address *freed; /* owned; they rest, in blocks not known to be ours (yet) */
	size_t n_left;
	struct left_end *left; /* owned */
};

void pods_init(struct pods *pods);
void pods_done(struct pods *pods);

/* The table. A pod that is removed is freed. */
struct pod *pods_insert(struct pods *pods, const struct record_pod *record, enum pod_state first,
			struct instant now);
void pods_remove(struct pods *pods, struct pod *pod);
struct pod *pods_find(const struct pods *pods, const char *container_id, const char *ifname);
/* The place in `items` where this container's interfaces begin, if it has any. */
size_t pods_first_of(const struct pods *pods, const char *container_id);
struct pod *pods_by_ip(const struct pods *pods, uint32_t ip);
struct pod *pods_by_job(const struct pods *pods, uint32_t job);
struct pod *pods_by_host_if(const struct pods *pods, const char *host_if);
struct left_end *pods_find_left(const struct pods *pods, const char *host_if);

void pod_alias(const struct pod *pod, char ret[static 256]);
struct mac pod_mac_of(uint32_t ip); /* unless its runtime names another */
struct mac pod_mac(const struct pod *pod);
struct mac pod_host_mac(void);
enum pod_status pod_status_of(const struct pod *pod);
/* The only way into a state; whatever was under way is not any more. */
void pod_become(struct pods *pods, struct pod *pod, enum pod_state next, struct instant now);
/* A pod without a host veth is given up then. */
void pod_give_up_at(struct pods *pods, struct pod *pod, struct instant at);

/* At start: records read back, oldest first; then, for each block that is known to be ours, what
 * they say of the addresses in it. */
void pods_saved(struct pods *pods, const struct record *record, struct instant now);

/* A freed address begins to rest, whether or not its block is known to be ours. */
void pods_rest_address(struct pods *pods, struct blocks *blocks, uint32_t ip, struct instant at);

/* A request borrows its capabilities, and a pod owns a copy on the heap. caps_free empties them. */
struct pod_caps caps_copy(const struct pod_caps *caps);
struct pod_caps caps_copy_into(struct arena *arena, const struct pod_caps *caps);
void caps_free(struct pod_caps *caps);

/* The log. Each returns or takes the tag under which EVENT_STORED will come. */
uint64_t pods_log(struct ipam_ctx *ctx, enum record_type type, const struct pod *pod);
/* Appends a record for the caller to fill. Pass the tag 0 if nothing waits for the result. */
struct record *pods_log_append(struct ipam_ctx *ctx, enum record_type type, uint64_t tag);
void pods_log_view(struct ipam_ctx *ctx); /* nothing waits for this one */
void pods_run(struct ipam_ctx *ctx);      /* write the log anew when it is time */

#define PODS_TAG       (UINT64_C(3) << 56)
#define TAG_OWNER(tag) ((tag) & (UINT64_C(0xff) << 56))

/* The pod at this address is gone, here or on another node: delete its conntrack entries. */
void pods_purge_address(struct ipam_ctx *ctx, uint32_t ip, bool remote);

/* ---- range.c */

/* NULL, or why this agent cannot run on its disk. */
const char *range_start(struct ipam_ctx *ctx);
/* True: the range is another one now. */
bool range_view_changed(struct ipam_ctx *ctx);
/* `weftctl range`; leader/commands.c brings the leader's reply to the client. */
void range_request(struct ipam_ctx *ctx, uint32_t client, struct prefix range);
void range_client_gone(struct ipam_ctx *ctx, uint32_t client);
/* The leader writes its --max-blocks into the ledger, so that no agent asks in vain. */
void range_publish_limit(struct ipam_ctx *ctx);

/* ---- session.c */

enum session_state {
	SESSION_NONE,
	SESSION_PREPARING,
	SESSION_ATTACHING,
	SESSION_ATTACHED,
	SESSION_DENIED,
	SESSION_LEFT,
	SESSION_STATE_COUNT
};

struct session {
	enum session_state state;
	uint64_t epoch;
	uint64_t seq;       /* the last one sent, or about to be and durable */
	uint64_t shown_seq; /* the highest that a view has shown in this session */
	uint64_t nonce;     /* of the ATTACH under way or the one that began this session */
	bool continued; /* began by continuity in this process: the row's nonce is an earlier life's
			 */
	bool look_again; /* the view changed while a store was under way */
	bool displaced;  /* another machine took our row, or it was fenced; until we are attached */
	bool leave_wanted;
	bool leave_begun;      /* a LEAVE may be on its way */
	uint32_t leave_client; /* waits until the view shows LEFT; 0: none */
	struct instant leave_until;
	char why[TEXT_LEN_MAX + 1]; /* what the leader said last, or what we wait for */
	bool name_in_use;           /* as the leader's last reply says */
};

/* What this folder tells the subsystems above it, or asks of them. See core/hooks.c. */
struct ipam_hooks {
	void (*blocks_changed)(struct core *top);
	/* ipam_may_own() may give another answer now. */
	void (*ownership_changed)(struct core *top);
	/* Steps through our blocks in the ledger by the routes' index. Begin with UINT32_MAX. */
	bool (*next_own_block)(const struct core *top, uint32_t *block);
	size_t (*waiting_adds)(const struct core *top);
	/* A waiting ADD names an address in this free block. */
	bool (*wanted_block)(const struct core *top, uint32_t *ret);
	/* Fills the record that network policy keeps in pods.log. Returns 1, or 0 for none. */
	size_t (*policy_mark)(const struct core *top, struct record *ret);

	/* The leader may run on this node. submit() is false while it is busy. */
	bool (*submit)(struct core *top, struct command *command);
	bool (*leader_may_be_copy)(const struct core *top);
	bool (*leader_catches_up)(const struct core *top);
	void (*clock_jumped)(struct core *top);
	/* In Kubernetes an ATTACH carries the token of our pod. False: it has not come yet. */
	bool (*own_token)(struct core *top, const struct uid *to, struct bytes *ret);
};

/* Decide from the records that were read back whether the last session continues. */
void session_start(struct ipam_ctx *ctx);
void session_run(struct ipam_ctx *ctx); /* what is due: attach, ask for blocks, give back */
void session_view_changed(struct ipam_ctx *ctx);
/* Leave the cluster for good. The client is answered when the view shows it, or told why not. */
void session_leave(struct ipam_ctx *ctx, uint32_t client);
void session_client_gone(struct session *session, uint32_t client);
struct instant session_deadline(const struct ipam_ctx *ctx);

/* The view shows this session, with every command that we sent. */
bool session_is_shown(const struct ipam_ctx *ctx);
/* It does not, and is not older than our blocks: a liar can show any old version. */
bool ipam_lost_block(const struct ipam_ctx *ctx, uint32_t index);
/* False: the block of this address is lost, and a pod there is isolated (protocol.md 3.5). */
bool ipam_may_own(const struct ipam_ctx *ctx, uint32_t ip);
