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
 * A block is ours from the ledger version that grants it, until we release it or a later version
 * takes it away (session.c). client.c sends our commands to the leader. persist.c keeps the list of
 * blocks on disk, so a rebooted node serves without a leader.
 *
 * range.c follows the range when it grows. ipv6.c chooses the prefix from which a pod's IPv6
 * address is derived.
 */
#include "base/arena.h"
#include "base/instant.h"
#include "base/prng.h"
#include "base/text.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/out.h"
#include "core/api/record.h"
#include "core/api/types.h"
#include "core/ledger/ledger.h"
#include "core/member/member.h"
#include "core/node/node.h"
#include "core/replica/replica.h"
#include "weft/containers.h"

struct ipam_ctx;
struct pod;

/* ---- blocks.c */

/* In a mask of a block, bit i stands for its address i. */
static inline uint64_t offset_bit(uint64_t offset)
{
	return UINT64_C(1) << offset;
}

enum {
	QUARANTINE_MS = 60000,
	QUARANTINE_MIN_MS = 5000,
	SURPLUS_MS = 600000,
};

struct own_block {
	uint32_t index;
	uint32_t base;     /* first address */
	uint64_t reserved; /* never given: offset 1, first and last of the range */
	uint64_t used;     /* by pods; in each map, bit i is address i */
	uint64_t quarantined;
	struct instant freed_at[BLOCK_SIZE];
	bool is_for_clients;        /* it gives no address to other pods */
	uint8_t next;               /* next-fit starts here */
	struct instant empty_since; /* never: some address is used or quarantined */
};

struct blocks {
	struct prefix range;
	size_t n;
	struct own_block *own[OWN_BLOCKS_MAX]; /* owned; in the order they were granted */
	bool paused;                           /* no new address is given: see session_obstacle() */
	bool start_random; /* after a reboot next-fit starts at a random place */
};

void blocks_init(struct blocks *blocks, struct prefix range, bool start_random);
bool blocks_is_reserved(struct prefix range, uint32_t ip);

struct own_block *blocks_find(const struct blocks *blocks, uint32_t index);
struct own_block *blocks_of_ip(const struct blocks *blocks, uint32_t ip);

/* Allocates an address from our blocks. Returns false if none is available. */
bool blocks_alloc(struct blocks *blocks, struct instant now, uint32_t *ret_ip);
bool blocks_alloc_exact(struct blocks *blocks, struct instant now, uint32_t ip);
/* Marks a recorded address as used. An address outside our blocks is ignored. */
void blocks_use(struct blocks *blocks, uint32_t ip);
/* Frees the address, and begins its quarantine. */
void blocks_free(struct blocks *blocks, uint32_t ip, struct instant now);
/* Returns an address that no pod has used, without a quarantine. */
void blocks_untake(struct blocks *blocks, uint32_t ip);
void blocks_end_quarantine(struct blocks *blocks, struct instant now);

struct blocks_counts {
	/* The number of blocks that serve, and of their addresses. */
	uint32_t confirmed, size, used, quarantined, free;
};
struct blocks_counts blocks_count(const struct blocks *blocks);

/* Returns the overlay address, which is offset 1 of our oldest block, or 0 without a block. */
uint32_t blocks_overlay_ip(const struct blocks *blocks);
/* When the next quarantine ends. */
struct instant blocks_quarantine_deadline(const struct blocks *blocks);

/* ---- client.c */

struct ledger_client {
	bool pending;
	struct command command;
	struct instant send_at;   /* when to send it again */
	struct instant attach_at; /* after a refusal, no ATTACH begins before this */
	struct endpoint told;     /* our address at the last ATTACH of this process */
	bool check_holds;         /* a block with pods may have become free */
	struct uid asked;         /* the leader that the command went to last */
	struct uid redirect;      /* the leader that a REDIRECT reply has named */
	bool has_redirect;
};

void client_reply(struct ipam_ctx *ctx, const struct uid *from, const struct reply *reply);
/* Sends the command at once if the connection was dialled for it, because the leader closes idle
 * connections. */
void client_conn_up(struct ipam_ctx *ctx, const struct conn *conn);
void client_leader_changed(struct ipam_ctx *ctx);
/* NULL while no command waits for a leader. */
const struct uid *client_leader_to_reach(const struct ipam_ctx *ctx);

/* ---- ipv6.c */

enum {
	IPV6_LOOK_MS = 2000, /* a leader retries a change of the prefix so often */
	IPV6_WARNINGS_MAX = 3,
};

struct ipv6 {
	struct prefix48 prefix; /* that this node serves; or none */
	struct instant look_at;
	unsigned logged; /* a bit for each error that was logged */
};

/* Until the ledger arrives, the prefix comes from pods.log, or from an adopted pod. */
void ipv6_start(struct ipam_ctx *ctx);
/* True: this node serves another prefix now, or none. */
bool ipv6_view_changed(struct ipam_ctx *ctx);

/* Returns an empty prefix if a new pod gets only IPv4. */
struct prefix48 ipv6_for_new_pod(const struct ipam_ctx *ctx);
/* The address that the pod was given, or none. */
struct ip ipv6_of_pod(const struct ipam_ctx *ctx, const struct pod *pod);
/* Its IPv4 address if it has one, else its IPv6 address. The text lives for this step. */
const char *ipv6_pod_address_text(struct ipam_ctx *ctx, const struct pod *pod);
/* Returns why new pods get no IPv6 address despite --families, and what to do, or NULL. This text
 * and the warnings are valid until the next step. */
const char *ipv6_trouble(struct ipam_ctx *ctx);
size_t ipv6_warnings(struct ipam_ctx *ctx, const char *ret[static IPV6_WARNINGS_MAX]);
/* The tunnel is too small for IPv6, so running pods are cut off, too. */
bool ipv6_exceeds_mtu(const struct ipam_ctx *ctx);

/* ---- persist.c */

struct persist {
	struct record_node node; /* the newest content of node.log */
	struct record_token token;
	bool changed; /* `node` lacks a change of our blocks or of our sequence number */
	bool unsaved, writing;
	uint64_t writing_seq, saved_seq;
	size_t n_records;     /* in node.log */
	bool rewrite;         /* node.log met an error: the next write replaces it */
	struct instant after; /* after a failed write, the time of the retry */
};

/* Chooses between node.log and its copy in /run. True: an agent has served here a moment ago. */
bool persist_start(struct ipam_ctx *ctx);
void persist_stored(struct ipam_ctx *ctx, int error, const char *text);
/* Replaces node.log to test the disk. Returns false if the write cannot begin now. */
bool persist_rewrite(struct ipam_ctx *ctx, uint64_t tag);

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
	POD_NO_VETH_MS = 300000, /* a pod without a host veth waits so long for its DEL */
	/* The same, if the host veth disappeared while no agent ran. The CNI program has then
	 * removed it, and no DEL will follow (cni-shim/main.c). The short wait lets an interrupted
	 * ADD be retried with the same address. */
	POD_NO_VETH_EARLIER_MS = 500,
};

/* One interface of a local pod. Its strings follow the struct at their real length, to save
 * memory. */
struct pod {
	const char *container_id, *ifname; /* the key; these four are in `strings` */
	const char *name;                  /* "namespace/name", or empty */
	const char *netns;
	const struct held_identity *identity; /* held; NULL: not known */
	struct pod_caps caps;                 /* owned */
	uint64_t number;                      /* of the request that made it */
	uint64_t made_at_s;                   /* wall clock */
	uint32_t ip, mtu;
	struct prefix48 prefix6; /* of its IPv6 address, or none */
	bool ipv6_only;          /* `ip` is only its key in the block */
	enum pod_state state;
	bool has_veth; /* its host veth exists, as far as we know */
	bool earlier;  /* an earlier process recorded it, and may not have answered the ADD */
	bool kept; /* it keeps its old rules until all policy data is known (policy/enforce.c) */
	bool collected;       /* the last GC chose it for removal */
	bool suspect, orphan; /* policy/orphans.c */
	uint32_t client;      /* waits for the ADD or DEL; 0: none */
	uint32_t job;         /* of the running ATTACH or DETACH; 0: none */
	uint64_t tag;         /* of the store under way, 0: none */
	struct instant since; /* in this state */
	struct instant suspect_since;
	struct instant no_veth_until; /* when a pod that has lost its host veth is freed */
	char *failure;                /* owned; the error for an ADD that is being rolled back */
	char *renamed;                /* owned, or NULL; holds a later `name` and `netns` */
	size_t n_groups, cap_groups;
	struct pod_group {
		uint32_t address;
		struct instant heard_at;
	} * groups;          /* owned; the multicast groups that it has joined, ascending */
	bool groups_changed; /* since they were recorded and announced */
	struct pod *next_busy;
	char host_if[IFNAME_LEN_MAX + 1];
	char uid[POD_UID_MAX + 1]; /* in Kubernetes; or empty */
	char strings[];
};

/* The name of the pod in messages. */
static inline const char *pod_title(const struct pod *pod)
{
	return pod->name[0] ? pod->name : pod->container_id;
}

static inline bool pod_is_client(const struct pod *pod)
{
	return begins_with(pod->container_id, CLIENT_ID);
}

static inline bool pod_lost_veth(const struct pod *pod)
{
	return pod->state == POD_UP && !pod->has_veth;
}

/* Whether the pod has an IPv6 address with this prefix. */
static inline bool pod_is_under(const struct pod *pod, struct prefix48 prefix)
{
	return !prefix48_is_none(prefix) && prefix48_eq(pod->prefix6, prefix);
}

struct freed_address {
	uint32_t ip;
	struct instant at;
};

/* A foreign veth. Its alias names a pod that cannot be in our table, because the address is in
 * another range, or the pod belongs to another agent. The veth stays until its DEL. */
struct foreign_veth {
	struct host_veth end;
	uint32_t job;    /* of its removal; 0: nobody has asked for that */
	uint32_t client; /* waits for the removal */
};

struct pods {
	struct policies *policies; /* borrowed; holds the pods' identities */
	size_t n, cap;
	struct pod **items; /* owned; in order of (container id, interface) */
	struct pod *busy;   /* those that are not UP: only they have a client, a job or a tag */
	struct instant no_veth_until; /* no pod's timeout is earlier */
	uint32_t next_job;
	uint64_t next_tag;
	struct instant rewrite_at; /* when to rewrite pods.log after a failed write */
	uint64_t log_records;      /* in pods.log since it was last rewritten */
	bool has_idle_ports;       /* a pod with hostPorts had no host veth at the last look */
	size_t n_freed, cap_freed;
	struct freed_address *freed; /* owned; quarantined addresses outside our known blocks */
	size_t n_left;
	struct foreign_veth *left; /* owned */
};

/* The table. A pod that is removed is freed. */
struct pod *pods_insert(struct pods *pods, const struct record_pod *record, enum pod_state first,
			struct instant now);
void pods_rename(struct pods *pods, struct pod *pod, const char *name, const char *netns,
		 struct bytes identity);
void pods_remove(struct pods *pods, struct pod *pod);
struct pod *pods_find(const struct pods *pods, const char *container_id, const char *ifname);
/* The place in `items` where this container's interfaces begin, if it has any. */
size_t pods_first_of(const struct pods *pods, const char *container_id);
/* When the oldest running pod began, in Unix time; 0: none runs. */
uint32_t pods_oldest_s(const struct pods *pods);
bool pods_have_clients(const struct pods *pods);
struct pod *pods_by_ip(const struct pods *pods, uint32_t ip);
struct pod *pods_by_job(const struct pods *pods, uint32_t job);
struct pod *pods_by_host_if(const struct pods *pods, const char *host_if);
struct foreign_veth *pods_find_foreign(const struct pods *pods, const char *host_if);

void pod_alias(const struct pod *pod, char ret[static 256]);
struct mac pod_mac_of(uint32_t ip); /* unless its runtime names another */
struct mac pod_mac(const struct pod *pod);
struct mac pod_host_mac(void);
enum pod_status pod_status_of(const struct pod *pod);
/* Every change of state goes through here. It clears the pod's job and tag. */
void pod_become(struct pods *pods, struct pod *pod, enum pod_state next, struct instant now);
/* Sets the time at which a pod without a host veth is freed. */
void pod_give_up_at(struct pods *pods, struct pod *pod, struct instant at);

/* Replays one record of pods.log at the start. Records arrive oldest first. */
void pods_load_record(struct pods *pods, const struct record *record, struct instant now);

/* Begins the quarantine of a freed address, even if its block is not known to be ours. */
void pods_quarantine(struct pods *pods, struct blocks *blocks, uint32_t ip, struct instant at);

/* A request borrows its capabilities, and a pod owns a copy on the heap. pod_caps_free empties
 * them. */
struct pod_caps pod_caps_copy(const struct pod_caps *caps);
struct pod_caps pod_caps_copy_into(struct arena *arena, const struct pod_caps *caps);
void pod_caps_free(struct pod_caps *caps);

/* Appends the pod's ALLOC or FREE to pods.log. Returns the tag that EVENT_STORED will carry. */
uint64_t pods_log(struct ipam_ctx *ctx, enum record_type type, const struct pod *pod);
/* Appends a record for the caller to fill. Pass the tag 0 if nothing waits for the result. */
struct record *pods_log_append(struct ipam_ctx *ctx, enum record_type type, uint64_t tag);
void pods_log_view(struct ipam_ctx *ctx); /* records the ledger version and the IPv6 prefix */

#define PODS_TAG       (UINT64_C(3) << 56)
#define TAG_OWNER(tag) ((tag) & (UINT64_C(0xff) << 56))

/* The pod at this address is gone, here or on another node: delete its conntrack entries. */
void pods_purge_address(struct ipam_ctx *ctx, uint32_t ip, bool remote);

/* ---- range.c */

/* Returns an error message if node.log contradicts the flags, and NULL otherwise. */
const char *range_start(struct ipam_ctx *ctx);
/* Returns true if the range has changed. */
bool range_view_changed(struct ipam_ctx *ctx);
/* Likewise for the range from Kubernetes, which counts until this node has a cluster. */
bool range_chosen(struct ipam_ctx *ctx, const struct k8s_news *news);
/* Returns why the range must not grow to this one, or NULL. */
const char *range_objection(struct ipam_ctx *ctx, struct prefix range);

/* ---- session.c */

enum session_state { SESSION_NONE, SESSION_ATTACHED, SESSION_DENIED, SESSION_LEFT };

struct session {
	enum session_state state;
	uint64_t seq;     /* of our last command; it never falls */
	uint64_t version; /* of our last change in the ledger; older ones are ignored */
	/* our blocks come from the last process or from a ledger, not only from disk */
	bool is_current;
	bool store_read; /* the shared store has confirmed them, or need not */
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
	/* Iterates over our blocks in the ledger, using route/'s index. Begin with UINT32_MAX. */
	bool (*next_own_block)(const struct core *top, uint32_t *block);
	size_t (*waiting_adds)(const struct core *top);
	/* A waiting ADD names an address in this free block. */
	bool (*wanted_block)(const struct core *top, uint32_t *ret);
	/* Fills the record that network policy keeps in pods.log. Returns 1, or 0 for none. */
	size_t (*policy_mark)(const struct core *top, struct record *ret);

	/* The leader may run on this node. submit() is false while it is busy. */
	bool (*submit)(struct core *top, struct command *command);
	const char *(*leader_obstacle)(const struct core *top);
	/* In Kubernetes an ATTACH carries the token of our pod. False: it has not come yet. */
	bool (*own_token)(struct core *top, const struct uid *to, struct bytes *ret);
};

void session_start(struct ipam_ctx *ctx, bool continues);
/* Returns why our blocks give no addresses now, or NULL. */
const char *session_obstacle(const struct ipam_ctx *ctx);
void session_view_changed(struct ipam_ctx *ctx);
/* The shared store's value has no signature and cannot be our view. But it confirms our blocks. */
void session_store_read(struct ipam_ctx *ctx, const struct ledger *stored);
/* Leave the cluster for good. The client is answered when the view shows it, or told why not. */
void session_leave(struct ipam_ctx *ctx, uint32_t client);
void session_client_gone(struct session *session, uint32_t client);

/* False: the block of this address is lost, and a pod there is isolated (protocol.md 3.5). */
bool ipam_may_own(const struct ipam_ctx *ctx, uint32_t ip);

/* ---- ipam.c */

struct ipam_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	/* Short for these members of `node`. */
	struct out *out;
	struct config *settings;
	const struct ledger *view;

	const struct ipam_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct session session;
	struct ledger_client commands;
	struct persist persist;
	struct blocks blocks;
	struct ipv6 ipv6;
	struct pods pods;
};

void ipam_init(struct ipam_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
	       struct replica_ctx *replica, struct policies *policies,
	       const struct ipam_hooks *hooks, struct core *top);
void ipam_done(struct ipam_ctx *ctx);
void ipam_run(struct ipam_ctx *ctx);
struct instant ipam_deadline(const struct ipam_ctx *ctx);
