/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Address management on one node: which blocks it owns, and which pod has which address
 * (protocol.md 3).
 *
 * A node asks the leader for a block before it needs one, so a new pod normally gets its address
 * without any message to another node: blocks.c takes the next free address, and pods.c records it
 * in pods.log, a file in /run.
 *
 * A block is ours from the ledger version that grants it, until we release it or a later version
 * takes it away (session.c). client.c sends our commands to the leader. persist.c saves the list of
 * blocks on disk in node.log, so that a rebooted node can start pods without a leader.
 *
 * holders.c gives a returning container its old address.
 *
 * range.c tracks the range when it grows. ipv6.c chooses the prefix from which a pod's IPv6 address
 * is derived.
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

/* ---- blocks.c: allocating addresses from our blocks */

/* Returns the bit that represents the address at `offset` in a block's bit masks. */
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
	uint32_t base; /* the block's first address */
	/* The addresses that pods never get: offset 1, which is kept for the node, and the first
	 * and last address of the range. */
	uint64_t reserved;
	uint64_t used; /* the addresses assigned to pods; in each mask, bit i is address i */
	uint64_t quarantined;
	uint64_t remembered; /* the addresses that have a holder; see holders_alloc() */
	struct instant freed_at[BLOCK_SIZE];
	bool is_for_clients; /* the block is reserved for WireGuard clients */
	uint8_t next;        /* the offset at which the search for a free address starts */
	/* When the block became empty; "never" while any address is used or quarantined. */
	struct instant empty_since;
};

struct blocks {
	struct prefix range;
	size_t n;
	struct own_block *own[OWN_BLOCKS_MAX]; /* our blocks, oldest first; owned */
	bool paused; /* assign no addresses, because we are not sure that the blocks are ours */
	/* Start the search for free addresses at a random offset. This is set after a reboot, which
	 * loses the record of recently used addresses, to make their immediate reuse less
	 * likely. */
	bool start_random;
};

void blocks_init(struct blocks *blocks, struct prefix range, bool start_random);
bool blocks_is_reserved(struct prefix range, uint32_t ip);

struct own_block *blocks_find(const struct blocks *blocks, uint32_t index);
struct own_block *blocks_of_ip(const struct blocks *blocks, uint32_t ip);

/* Allocates an address from our blocks, passing over the free ones that are remembered. Returns
 * false if none is available. */
bool blocks_alloc(struct blocks *blocks, struct instant now, uint32_t *ret_ip);
bool blocks_alloc_exact(struct blocks *blocks, struct instant now, uint32_t ip);
/* Allocates an unused address even if it is in quarantine. */
bool blocks_alloc_again(struct blocks *blocks, uint32_t ip);
/* Marks an existing pod's address as used. An address outside our blocks is ignored. */
void blocks_use(struct blocks *blocks, uint32_t ip);
/* Frees a pod's address and begins its quarantine, the period in which it is not reused. */
void blocks_free(struct blocks *blocks, uint32_t ip, struct instant now);
/* Frees an address that no pod has actually used, and so skips the quarantine. */
void blocks_untake(struct blocks *blocks, uint32_t ip);
void blocks_end_quarantine(struct blocks *blocks, struct instant now);

struct blocks_counts {
	/* `confirmed` counts the blocks that are available for pods. The other fields count their
	 * addresses. */
	uint32_t confirmed, size, used, quarantined, free;
};
struct blocks_counts blocks_count(const struct blocks *blocks);

/* Returns the node's overlay address, which is offset 1 of our oldest block. Returns 0 if we have
 * no block. */
uint32_t blocks_overlay_ip(const struct blocks *blocks);
/* Returns the time at which the next address leaves quarantine. */
struct instant blocks_quarantine_deadline(const struct blocks *blocks);

/* ---- client.c: our commands to the leader */

struct ledger_client {
	bool pending;
	struct command command;
	struct instant send_at;   /* when to send or resend the command */
	struct instant attach_at; /* the earliest time to retry an ATTACH that was refused */
	struct endpoint told; /* our listening address, as last sent to the leader in an ATTACH */
	/* The ledger has changed, so check whether we can regain any block that we lost while we
	 * still had pods in it. */
	bool check_holds;
	struct uid asked;    /* the node to which we last sent the command */
	struct uid redirect; /* the actual leader, according to a node that redirected us */
	bool has_redirect;
};

void client_reply(struct ipam_ctx *ctx, const struct uid *from, const struct reply *reply);
/* Call this when a connection is established. If we dialled it for a command, the command is sent
 * at once, because the leader closes idle connections. */
void client_conn_up(struct ipam_ctx *ctx, const struct conn *conn);
void client_leader_changed(struct ipam_ctx *ctx);
/* Returns the leader that we need a connection to, or NULL if no command is waiting. */
const struct uid *client_leader_to_reach(const struct ipam_ctx *ctx);

/* ---- holders.c: which container last had each address */

struct holders {
	size_t n, cap;
	struct held_address *items; /* owned; the address that has been unused longest is first */
	bool unsaved, writing;
};

/* These return 0 if nothing is remembered. */
uint64_t holders_at(const struct holders *holders, uint32_t ip);
uint32_t holders_address_of(const struct holders *holders, uint64_t holder);
/* Call this whenever a pod gets an address. `holder` is 0 if the pod has none, or none yet. */
void holders_set(struct holders *holders, uint32_t ip, uint64_t holder);
/* Allocates an address for its returning holder, even if it is in quarantine. */
bool holders_alloc_again(struct ipam_ctx *ctx, uint32_t ip);
/* Allocates an address, if possible one that no container may come back for. */
bool holders_alloc(struct ipam_ctx *ctx, uint32_t *ret_ip);
void holders_load_record(struct holders *holders, const struct record_holders *record);
void holders_stored(struct ipam_ctx *ctx, int error, const char *text);

#define HOLDERS_TAG (UINT64_C(7) << 56)

/* ---- ipv6.c: the pods' IPv6 prefix */

enum {
	IPV6_LOOK_MS = 2000, /* how often the leader retries setting the ledger's IPv6 prefix */
	IPV6_WARNINGS_MAX = 3,
};

struct ipv6 {
	struct prefix48 prefix; /* the prefix that this node uses; empty without IPv6 */
	struct instant look_at;
	unsigned logged; /* a bit for each error that has been logged, to avoid repeating it */
};

/* Chooses the pods' IPv6 prefix for the time between startup and the arrival of the ledger. It uses
 * the prefix saved in pods.log, or else the prefix of an existing pod. */
void ipv6_start(struct ipam_ctx *ctx);
/* Call this when our copy of the ledger has changed. Returns true if that has changed or removed
 * the IPv6 prefix that this node uses. */
bool ipv6_view_changed(struct ipam_ctx *ctx);

/* Returns the IPv6 prefix for a new pod, which is empty if the pod gets only IPv4. */
struct prefix48 ipv6_for_new_pod(const struct ipam_ctx *ctx);
/* Returns the pod's IPv6 address, which is empty if it has none. */
struct ip ipv6_of_pod(const struct ipam_ctx *ctx, const struct pod *pod);
/* Formats the pod's IPv4 address, or its IPv6 address if it has only that. The string is valid
 * during this step. */
const char *ipv6_pod_address_text(struct ipam_ctx *ctx, const struct pod *pod);
/* If --families includes IPv6 but new pods get no IPv6 address, returns the reason and a remedy;
 * otherwise NULL. This text and those from ipv6_warnings() are valid until the next step. */
const char *ipv6_trouble(struct ipam_ctx *ctx);
size_t ipv6_warnings(struct ipam_ctx *ctx, const char *ret[static IPV6_WARNINGS_MAX]);
/* Returns true if the tunnel's MTU is below IPv6's minimum of 1,280 bytes. That breaks IPv6 for
 * running pods as well as new ones. */
bool ipv6_exceeds_mtu(const struct ipam_ctx *ctx);

/* ---- persist.c: saving the node's state in node.log */

struct persist {
	struct record_node node; /* the newest content of node.log */
	struct record_checkpoint checkpoint;
	bool changed; /* our blocks or command number have changed since `node` was built */
	bool unsaved, writing;
	uint64_t writing_seq, saved_seq;
	size_t n_records;     /* the number of records in node.log */
	bool rewrite;         /* a write to node.log failed, so the next one replaces the file */
	struct instant after; /* after a failed write, the time of the retry */
};

/* Loads the node's state from node.log, or from its copy in /run if that is up to date. Returns
 * true if the previous agent process ran so recently that the leader cannot have given our blocks
 * to another node. This process can then assign addresses at once. */
bool persist_start(struct ipam_ctx *ctx);
void persist_stored(struct ipam_ctx *ctx, int error, const char *text);
/* Rewrites node.log to test whether the disk is writable, before this node agrees to become the
 * leader. Returns false if another write is pending. */
bool persist_rewrite(struct ipam_ctx *ctx, uint64_t tag);

#define PERSIST_TAG (UINT64_C(2) << 56)

/* ---- pods.c: the table of local pods, and pods.log */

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
	POD_NO_VETH_MS = 300000, /* how long to wait for a DEL after a pod's host veth disappears */
	/* The shorter wait that applies if the host veth disappeared while no agent was running. In
	 * that case the CNI plugin has removed it, and no DEL will follow (cni-shim/main.c).
	 * Waiting briefly lets an interrupted ADD be retried with the same address. */
	POD_NO_VETH_EARLIER_MS = 500,
};

/* One interface of a local pod. To save memory, its strings are stored directly after the struct
 * instead of in fixed-size arrays. */
struct pod {
	/* Together these identify the pod. Like `name` and `netns`, they point into `strings`. */
	const char *container_id, *ifname;
	const char *name; /* the pod's "namespace/name", or empty */
	const char *netns;
	/* The pod's namespace, labels and named ports, which are shared and reference-counted; NULL
	 * if unknown. */
	const struct held_identity *identity;
	struct pod_caps caps; /* the requested MAC, host ports and bandwidth limits; owned */
	/* The id of the ADD request that created the pod, by which a retry is recognised. */
	uint64_t number;
	uint64_t made_at_s; /* the creation time, in Unix time */
	uint32_t ip, mtu;
	struct prefix48 prefix6; /* the /48 of the pod's IPv6 address, if it has one */
	bool ipv6_only; /* the pod has no IPv4 address; `ip` only reserves its slot in the block */
	enum pod_state state;
	bool has_veth; /* its host veth exists, as far as we know */
	/* A previous agent process created the pod, and may have died while attaching it. If its
	 * ADD is retried, the pod is therefore attached again. */
	bool earlier;
	/* The pod keeps the firewall rules from before the agent's restart until all policy data is
	 * known (policy/enforce.c). */
	bool kept;
	bool collected; /* the last CNI GC request selected the pod for removal */
	/* `suspect` means that the pod may no longer exist in Kubernetes, and `orphan` that this is
	 * confirmed (policy/orphans.c). */
	bool suspect, orphan;
	uint32_t client;      /* the local client that is waiting for the ADD or DEL, or 0 */
	uint32_t job;         /* the id of the ACTION_ATTACH or ACTION_DETACH in progress, or 0 */
	uint64_t tag;         /* identifies the write to pods.log that is in progress, or 0 */
	struct instant since; /* when the pod entered its current state */
	struct instant suspect_since;
	struct instant no_veth_until; /* when a pod that has lost its host veth is freed */
	char *failure; /* the error to report once a failed ADD has been rolled back; owned */
	/* Holds `name` and `netns` after a rename, since `strings` cannot grow; owned, or NULL. */
	char *renamed;
	size_t n_groups, cap_groups;
	struct pod_group {
		uint32_t address;
		struct instant heard_at;
	} * groups;          /* the multicast groups that the pod has joined, sorted; owned */
	bool groups_changed; /* `groups` has changed since it was last stored and announced */
	struct pod *next_busy;
	char host_if[IFNAME_LEN_MAX + 1];
	char uid[POD_UID_MAX + 1]; /* the Kubernetes pod UID, or empty */
	char strings[];
};

/* Returns the name to use for the pod in messages. */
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

/* A host veth whose pod cannot be added to our table, because its address is in another range or it
 * belongs to another agent. The veth is left in place until a DEL arrives for it. */
struct foreign_veth {
	struct host_veth end;
	uint32_t job;    /* the id of the ACTION_DETACH that is removing the veth, or 0 */
	uint32_t client; /* the local client that is waiting for the removal */
};

struct pods {
	struct policies *policies; /* stores the pods' shared label sets; not owned */
	size_t n, cap;
	struct pod **items; /* the pods, sorted by container id and interface; owned */
	/* A linked list of the pods that are being attached or detached. Only these can have a
	 * waiting client or an operation in progress. */
	struct pod *busy;
	/* No pod that has lost its host veth is due to be freed before this time. It is a lower
	 * bound on every pod's `no_veth_until`. */
	struct instant no_veth_until;
	uint32_t next_job;
	uint64_t next_tag;
	struct instant rewrite_at; /* when to rewrite pods.log after a failed write */
	uint64_t log_records;      /* the number of records in pods.log */
	/* When hostports_review() last ran, after a listing of the kernel's veths, a pod with
	 * host ports had lost its host veth. The next run must then update the port forwarding
	 * rules, in case the veth is back. */
	bool has_idle_ports;
	size_t n_freed, cap_freed;
	/* Recently freed addresses whose block is not known to be ours, for example while pods.log
	 * is replayed at startup. If we gain the block, they go into quarantine so that they are
	 * not reused too soon. The array is owned. */
	struct freed_address *freed;
	size_t n_left;
	struct foreign_veth *left; /* the veths whose pods are not in `items`; owned */
};

/* Operations on the table of pods. pods_remove() also frees the pod. */
struct pod *pods_insert(struct pods *pods, const struct record_pod *record, enum pod_state first,
			struct instant now);
void pods_rename(struct pods *pods, struct pod *pod, const char *name, const char *netns,
		 struct bytes identity);
void pods_remove(struct pods *pods, struct pod *pod);
struct pod *pods_find(const struct pods *pods, const char *container_id, const char *ifname);
/* Returns the index in pods->items of this container's first interface. If the container has none,
 * returns the index at which one would be inserted. */
size_t pods_first_of(const struct pods *pods, const char *container_id);
/* Returns the Unix time at which the oldest running pod started, or 0 if no pod is running. */
uint32_t pods_oldest_s(const struct pods *pods);
bool pods_have_clients(const struct pods *pods);
struct pod *pods_by_ip(const struct pods *pods, uint32_t ip);
struct pod *pods_by_job(const struct pods *pods, uint32_t job);
struct pod *pods_by_host_if(const struct pods *pods, const char *host_if);
struct foreign_veth *pods_find_foreign(const struct pods *pods, const char *host_if);

void pod_alias(const struct pod *pod, char ret[static 256]);
struct mac pod_mac_of(uint32_t ip); /* the default MAC for a pod with this address */
struct mac pod_mac(const struct pod *pod);
struct mac pod_host_mac(void);
enum pod_status pod_status_of(const struct pod *pod);
/* Changes the pod's state, and clears the ids of its pending operations. All state changes must use
 * this function. */
void pod_become(struct pods *pods, struct pod *pod, enum pod_state next, struct instant now);
/* Sets the time at which a pod without a host veth is freed. */
void pod_give_up_at(struct pods *pods, struct pod *pod, struct instant at);

/* Replays one record of pods.log at startup. Records arrive oldest first. */
void pods_load_record(struct pods *pods, const struct record *record, struct instant now);

/* Keeps an address that was freed at time `at` from being reused too soon. If its block is not
 * known to be ours, the address is remembered in pods->freed, and is quarantined if we gain the
 * block. */
void pods_quarantine(struct pods *pods, struct blocks *blocks, uint32_t ip, struct instant at);

/* These copy a pod's requested options (MAC address, host ports and bandwidth limits) to the heap
 * or into an arena. A copy is needed because the CNI request that carries them is valid for only
 * one step. pod_caps_free() frees a heap copy and zeroes the struct. */
struct pod_caps pod_caps_copy(const struct pod_caps *caps);
struct pod_caps pod_caps_copy_into(struct arena *arena, const struct pod_caps *caps);
void pod_caps_free(struct pod_caps *caps);

/* Records in pods.log that the pod's address was allocated or freed. Returns the tag by which
 * EVENT_STORED will identify the completed write. */
uint64_t pods_log(struct ipam_ctx *ctx, enum record_type type, const struct pod *pod);
/* Appends a record to pods.log, and returns it for the caller to fill in. EVENT_STORED will
 * identify the completed write by `tag`; pass 0 if nothing waits for it. */
struct record *pods_log_append(struct ipam_ctx *ctx, enum record_type type, uint64_t tag);
/* Saves the ledger version and the IPv6 prefix that are in use to pods.log. */
void pods_log_view(struct ipam_ctx *ctx);

#define PODS_TAG       (UINT64_C(3) << 56)
#define TAG_OWNER(tag) ((tag) & (UINT64_C(0xff) << 56))

/* Deletes the conntrack entries of a pod that is gone, here or on another node, so that the next
 * pod with its address does not inherit its connections. */
void pods_purge_address(struct ipam_ctx *ctx, uint32_t ip, bool remote);

/* ---- range.c: the cluster's pod range */

/* Sets the range at startup. Returns an error message if the range in node.log contradicts the
 * command line, and NULL otherwise. */
const char *range_start(struct ipam_ctx *ctx);
/* Updates the range from a new version of the ledger. Returns true if it has changed. */
bool range_view_changed(struct ipam_ctx *ctx);
/* Adopts the range that was chosen from Kubernetes' settings, unless this node is already in a
 * cluster. Returns true if the range has changed. */
bool range_chosen(struct ipam_ctx *ctx, const struct k8s_news *news);
/* Returns why the cluster's range cannot be extended to `range`, or NULL if it can. */
const char *range_objection(struct ipam_ctx *ctx, struct prefix range);

/* ---- session.c: this node's membership, and which blocks it may use */

enum session_state { SESSION_NONE, SESSION_ATTACHED, SESSION_DENIED, SESSION_LEFT };

struct session {
	enum session_state state;
	uint64_t seq; /* the sequence number of our last command; it never decreases */
	/* The ledger version that last changed our row or blocks. Older ledgers are ignored,
	 * because they could still assign us a block that we have lost. */
	uint64_t version;
	/* Our list of blocks was taken over from the previous process or confirmed by a ledger. A
	 * list that was only read from disk may be incomplete, so until this is set, no pod is cut
	 * off for having an address outside our blocks. */
	bool is_current;
	/* We need not wait for the shared store before assigning addresses: either we have checked
	 * there that our blocks were not taken away while we were down, or no check is needed. */
	bool store_read;
	bool leave_wanted;
	bool leave_begun;      /* a LEAVE command may already have been sent */
	uint32_t leave_client; /* the local client (`weftctl leave`) that awaits the result, or 0 */
	struct instant leave_until;
	/* For error messages: the leader's last reply, or what our command is waiting for. */
	char why[TEXT_LEN_MAX + 1];
	bool name_in_use; /* the leader's last reply said that another node has our name */
};

/* Callbacks from ipam/ into the subsystems above it. core/hooks.c implements them. */
struct ipam_hooks {
	void (*blocks_changed)(struct core *top);
	/* Iterates over the blocks that the ledger assigns to us. Start with *block set to
	 * UINT32_MAX. */
	bool (*next_own_block)(const struct core *top, uint32_t *block);
	size_t (*waiting_adds)(const struct core *top);
	/* A pod may request a fixed address. If such an ADD is waiting and no node owns the
	 * address's block, sets *ret to that block and returns true. */
	bool (*wanted_block)(const struct core *top, uint32_t *ret);
	/* Fills in the record that saves the state of policy enforcement in pods.log. Returns the
	 * number of records filled in, which is 0 or 1. */
	size_t (*policy_mark)(const struct core *top, struct record *ret);

	/* These two are used when this node is itself the leader. submit() hands our command
	 * directly to the leader's code, and returns false if it must be retried later.
	 * leader_obstacle() returns why commands cannot be accepted yet, or NULL. */
	bool (*submit)(struct core *top, struct command *command);
	const char *(*leader_obstacle)(const struct core *top);
	/* Gets the service account token of the agent's own pod, with which an ATTACH proves this
	 * node's identity in Kubernetes. Returns false if the token is not available yet. */
	bool (*own_jwt)(struct core *top, const struct uid *to, struct bytes *ret);
};

void session_start(struct ipam_ctx *ctx, bool continues);
/* Returns true if our copy of the ledger is recent enough to say which blocks are ours. A version
 * from before our last grant is not, since it would make us drop the granted blocks. */
bool session_has_ledger(const struct ipam_ctx *ctx);
/* Returns why this node cannot assign pod addresses at present, or NULL if it can. */
const char *session_obstacle(const struct ipam_ctx *ctx);
/* Whether the checks of our identity and blocks after a boot are over. A node without an underlay
 * address assigns pod addresses before then, but must do nothing that affects other nodes. */
bool session_is_confirmed(const struct ipam_ctx *ctx);
void session_view_changed(struct ipam_ctx *ctx);
/* Handles the first ledger that we read from etcd or Kubernetes after startup, and drops any blocks
 * that it shows were taken from us. The stored ledger lacks the leader's signature, so it does not
 * replace our own copy. */
void session_store_read(struct ipam_ctx *ctx, const struct ledger *stored);
/* Leaves the cluster permanently. The local client is answered once the ledger confirms this, or is
 * told why it failed. */
void session_leave(struct ipam_ctx *ctx, uint32_t client);
void session_client_gone(struct session *session, uint32_t client);

/* Returns false if this node has lost the block that contains this address. A pod that uses the
 * address must then be cut off from the network (protocol.md 3.5). */
bool ipam_may_own(const struct ipam_ctx *ctx, uint32_t ip);

/* ---- ipam.c: setup, teardown and the work after each event */

struct ipam_ctx {
	struct node_ctx *node;
	struct member_ctx *member;
	struct replica_ctx *replica;
	/* Shortcuts to the fields of the same names in `node`. */
	struct out *out;
	struct config *settings;
	const struct ledger *view;

	const struct ipam_hooks *hooks;
	struct core *top; /* the first argument of each hook */

	struct session session;
	struct ledger_client commands;
	struct persist persist;
	struct blocks blocks;
	struct holders holders;
	struct ipv6 ipv6;
	struct pods pods;
};

void ipam_init(struct ipam_ctx *ctx, struct node_ctx *node, struct member_ctx *member,
	       struct replica_ctx *replica, struct policies *policies,
	       const struct ipam_hooks *hooks, struct core *top);
void ipam_done(struct ipam_ctx *ctx);
void ipam_run(struct ipam_ctx *ctx);
struct instant ipam_deadline(const struct ipam_ctx *ctx);
