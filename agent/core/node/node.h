/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This node's own state: its settings, its underlay address, its copy of the ledger, and the
 * actions of the current step. Every other subsystem reads struct node_ctx, and this subsystem
 * calls none of them.
 *
 * underlay.c follows the address and the MTU of the interface that carries the tunnel. k8s.c
 * keeps the list of Nodes that weft-kube reports. answer.c builds the answers to weftctl and to the
 * CNI program.
 */
#include "base/prng.h"
#include "core/acl/acl.h"
#include "core/api/action.h"
#include "core/api/event.h"
#include "core/api/message.h"
#include "core/api/mutants.h"
#include "core/api/out.h"
#include "core/api/quota.h"
#include "core/ledger/ledger.h"

struct node_ctx;

/* ---- k8s.c: the list of Kubernetes Nodes */

enum {
	K8S_NODES_MAX = 16384,
	K8S_ASK = 64, /* how many Nodes to ask for an existing cluster before creating one */
	/* How long to wait for Nodes that do not answer. Their agents may still be starting, and
	 * may have an existing cluster on disk. */
	K8S_WAIT_MS = 30000,
	/* How long weft-kube may be silent. It reports once a second, even if the API server is
	 * down. The timeout also allows for a crash, after which kubelet restarts it at once the
	 * first time, and after ten seconds the second time. */
	K8S_SILENCE_MS = 15000,
	/* How long a new Node may be without an agent before the status warns about it. Some delay
	 * is normal, because Kubernetes lists the Node before the agent's image has been pulled. */
	K8S_NEW_MS = 30000,
	K8S_NAMED = 5,           /* the most node names to list in one warning */
	K8S_QUESTION_MS = 10000, /* the timeout for a question to the API server */
};

/* The other Kubernetes Nodes, from one full listing by the API server and the changes since. */
struct k8s_list {
	uint64_t number; /* identifies the listing; 0 if there is none */
	bool has_self;   /* the listing also included this node */
	bool overfull;   /* nodes beyond K8S_NODES_MAX were dropped */
	size_t n, cap;
	struct k8s_entry {
		uint64_t key;         /* a hash of the node's name */
		char *name;           /* the Node's name, freed with the list */
		uint32_t ip;          /* 0 if the Node has no IPv4 address yet */
		uint8_t ip6[16];      /* all zero if it has no IPv6 address */
		struct instant since; /* when the node first appeared in any list */
	} * nodes;                    /* a heap array, freed with the list */
};

struct k8s {
	struct k8s_list whole, arriving;
	uint64_t n_questions;
	bool told;
	struct instant told_at;         /* when weft-kube last sent an update */
	struct instant asking_since;    /* when the first complete list of Nodes arrived */
	char own_ref[NODE_REF_MAX + 1]; /* this Node's UID; empty if unknown */
	/* weft-kube's error in talking to the API server, or empty. */
	char trouble[TEXT_LEN_MAX + 1];
	char no_range[TEXT_LEN_MAX + 1]; /* why no pod range could be chosen, or empty */
	enum node_role role;
	/* These are copied from weft-kube's last update. */
	char ignored_annotation[NAME_LEN_MAX + 1];
	bool is_misconfigured;
	struct service_ranges services;
	struct ip host_ip; /* the last address that this Node has had, if any */

	bool has_store; /* weft-kube can reach a ledger in the API server */
	bool head_read;
	/* The summary of the ledger in the shared store. Its `term` is 0 if the store has no
	 * ledger. */
	struct ledger_head head;
};

void k8s_done(struct k8s *k8s);

void k8s_update(struct node_ctx *ctx, const struct request *request);
/* Whether this node's role in Kubernetes allows it to lead. Outside Kubernetes it always does. */
bool k8s_may_lead(const struct node_ctx *ctx);
/* Whether Kubernetes is known to have control-plane Nodes, which alone may lead. */
bool k8s_has_control_plane(const struct node_ctx *ctx);
uint64_t k8s_question_id(struct node_ctx *ctx);
/* Returns this Node's UID, which goes into our ledger row to distinguish machines with the same
 * name. */
const char *k8s_node_ref(const struct node_ctx *ctx);
/* Returns true if `node` is the name of a Kubernetes Node other than our own. */
bool k8s_lists(const struct node_ctx *ctx, const char *node);
/* Whether the ledger still has this member, although its Node was deleted or reinstalled. */
bool k8s_lacks_member(const struct node_ctx *ctx, const struct uid *uid);
/* Returns the time since the last update from weft-kube or, if there was none, since the agent
 * started. */
int64_t k8s_silent_ms(const struct node_ctx *ctx);
/* Returns the number that identifies our last complete Node listing. A result of 0 makes weft-kube
 * send a new listing. */
uint64_t k8s_list_held(const struct node_ctx *ctx);
/* Returns the time until which we wait for unresponsive Nodes before creating a cluster. */
struct instant k8s_wait_until(const struct node_ctx *ctx);
/* These return the number of other Nodes, and their addresses. An unknown address is returned as
 * empty. k8s_node_ip() also returns an empty address in place of our own. */
size_t k8s_nodes(const struct node_ctx *ctx);
struct ip k8s_node_ip(const struct node_ctx *ctx, size_t i);
struct ip k8s_ip_of(const struct node_ctx *ctx, const char *node);
/* Returns the UUID of the cluster whose ledger is in the shared store, or NULL if we have seen no
 * ledger there. */
const struct uuid *k8s_cluster(const struct node_ctx *ctx);
/* Returns true if the ledger in the shared store belongs to a different cluster from this node. Two
 * clusters then share the range, and may assign the same addresses. */
bool k8s_is_another(const struct node_ctx *ctx);
/* Returns the name of the stored ledger for use in messages, such as "the ledger in etcd". */
const char *k8s_ledger_name(const struct node_ctx *ctx);

/* ---- node.c: the state that all subsystems share */

/* Whether this agent may use its node identity, which a cloned machine would share.
 * member/duplicate_id.c decides. */
enum id_state {
	ID_OURS,
	ID_TENTATIVE, /* still checking whether another agent has our node key */
	ID_UNCHECKED, /* that check must wait for an underlay address, but new pods need not */
	ID_DUPLICATE, /* another agent has our node key, and takes precedence */
};

/* The state of this node that every subsystem may read. */
struct node_ctx {
	struct out out;
	bool started, stopping;
	struct instant started_at;
	/* The agent's configuration, copied from EVENT_START without the list of peers.
	 * ipam/range.c updates the pod range in it. */
	struct config settings;
	struct prng prng;
	struct underlay underlay;
	struct ip last_ip;    /* the last underlay address, kept while the node has none */
	uint8_t underlay_len; /* the length of `last_ip`, which gives the tunnel's address family */
	/* The tunnel's last MTU, from which new pods get theirs. It is kept while there is no
	 * underlay, even across a reboot, and is 0 if this node has never had one. */
	uint32_t last_mtu;

	/* A trusted peer has seen our connection come from a translated address. With IPv6, a
	 * firewall that refuses connections counts as NAT (member/dial_back.c). */
	bool nat_seen;
	/* We have had a connection to a member without NAT, which shows that we are on the
	 * cluster's private network (route/lan.c). */
	bool lan_proven;
	struct endpoint outer; /* our WireGuard endpoint as seen from outside a NAT, if known */

	struct known_at known_at; /* member/known_at.c keeps this up to date */

	struct k8s k8s;

	struct ledger view;  /* our current copy of the ledger */
	struct uuid cluster; /* read from disk or from the ledger; zero until we have joined */
	bool started_in_cluster, creating;
	/* A state file was unreadable. This node may already belong to a cluster, so it must not
	 * create a second one. */
	bool logs_lost;
	/* This node may be the leader, but its state comes from a backup. Until leader/catch_up.c
	 * has heard from every member, it neither changes the ledger nor assigns addresses. */
	bool is_restored;
	struct ledger_writer *writer;
	struct floor floor;

	struct kernel_report kernel;
	uint64_t kernel_passes, kernel_repaired[DRIFT_KINDS];
	enum id_state id_state;
	enum store_file failed_store;
	/* Why the list of peers could not be reloaded, or empty. */
	char peers_error[TEXT_LEN_MAX + 1];
	char runtime_error[TEXT_LEN_MAX + 1]; /* why no CNI request can reach us, or empty */
	/* Why the container runtime might not be using Weft, or empty. */
	char runtime_warning[TEXT_LEN_MAX + 1];
	enum fault_code runtime_warning_code;
	/* The error of a failed disk write, which the status shows until a write succeeds. */
	char trouble[TEXT_LEN_MAX + 1];
};

void node_init(struct node_ctx *ctx, const struct rows_codec *codec);
void node_done(struct node_ctx *ctx);

/* Clears the error recorded for this state file, after a successful write to it. */
void node_clear_store_error(struct node_ctx *ctx, enum store_file file);
/* Updates ctx->floor, which remembers the newest encryption setting and policy version seen in any
 * ledger, so that restoring an old backup cannot weaken them. Returns true if it has changed. */
bool node_update_floor(struct node_ctx *ctx);
/* Returns the name of the command or manifest that removes Weft from this node, for use in error
 * messages. */
const char *node_reset_name(const struct node_ctx *ctx);
bool node_in_cluster(const struct node_ctx *ctx);
bool node_is_only_manager(const struct node_ctx *ctx);
/* Returns advice on replacing a leader that is permanently down, in a cluster without etcd or
 * Kubernetes. */
const char *node_leader_advice(struct node_ctx *ctx);
/* Returns true if a trusted peer has seen our connection come from a translated address. Always
 * returns false with --advertise, because the operator has then made the node reachable through its
 * NAT. */
bool node_is_behind_nat(const struct node_ctx *ctx);
/* Returns true if this node's address has changed, and it has not been connected to another member
 * since. */
bool node_has_moved(const struct node_ctx *ctx);
struct endpoint node_listen(const struct node_ctx *ctx);
/* Returns the underlay address that this node advertises to others; empty if it has none. */
struct ip node_underlay_ip(const struct node_ctx *ctx);
/* Returns the address from which this node sends to addresses of this length; empty if it has none
 * of that family. */
struct ip node_source_ip(const struct node_ctx *ctx, uint8_t ip_len);
/* Returns the largest pod packet that VXLAN or WireGuard can carry over an underlay with this MTU
 * and address family, or 0 if the headers leave no room. */
uint32_t node_transport_mtu(uint32_t underlay_mtu, uint8_t ip_len, enum transport transport);
/* The MTU of the tunnel and of pods, or 0 if the underlay's MTU is too small. */
uint32_t node_pod_mtu(const struct underlay *underlay);
/* Returns our ledger row. Returns NULL if we have none, or if a cloned machine may be using our
 * identity, so that only one of two agents with the same uid acts as the node (protocol.md 2.7). */
const struct peer_row *node_own_row(const struct node_ctx *ctx);
/* Returns the name of node `uid`, even if it has left the cluster, or "(unknown)" if the ledger has
 * no row for it. */
const char *node_name_of(const struct node_ctx *ctx, const struct uid *uid);
/* Returns true if the address is in a block that node `uid` owns. We check this when a node
 * announces its overlay address, so that it cannot claim an address that belongs to another node
 * (protocol.md 2.7). */
bool node_owns_address(const struct node_ctx *ctx, const struct uid *uid, uint32_t ip);

/* ---- answer.c: answers to weftctl and the CNI program */

/* Queues a successful answer to a local program's request. The caller fills in the results. */
struct answer *answer_new(struct node_ctx *ctx, uint32_t client, enum answer_type type);
/* Queues a successful answer to weftctl or weft-kube, and returns the protobuf message, in which
 * the caller sets the field for its result. */
Weft__Local__Answer *answer_message(struct node_ctx *ctx, uint32_t client);
/* These three functions do nothing if `client` is 0, which means that nobody is waiting. */
void answer_done(struct node_ctx *ctx, uint32_t client);
void answer_refuse_as(struct node_ctx *ctx, uint32_t client, const struct answer *why);
void answer_refuse(struct node_ctx *ctx, uint32_t client, enum answer_code code,
		   const char *details, const char *fmt, ...) __attribute__((format(printf, 5, 6)));
/* Fills *ret with an error without sending it. `details` tells the user what to do. */
void answer_set(struct answer *ret, enum answer_code code, const char *details, const char *fmt,
		...) __attribute__((format(printf, 4, 5)));

/* Writes the message for a node that has reached its limit of blocks, including what to do. Returns
 * `text`. */
const char *answer_format_block_limit(const struct node_ctx *ctx,
				      char text[static TEXT_LEN_MAX + 1]);

/* ---- underlay.c: the address and MTU of the underlay interface */

void underlay_start(struct node_ctx *ctx, const struct underlay *underlay);
/* Records the underlay interface's current address and MTU. Returns true if the address has
 * changed. */
bool underlay_update(struct node_ctx *ctx, const struct underlay *underlay);
