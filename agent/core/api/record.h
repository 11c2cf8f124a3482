/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The state that survives a restart of the agent. It is stored as records in seven append-only
 * files, called logs. wire/disk/records.c encodes each record with a length, a type and a CRC, and
 * io/os/wal.c does the file I/O. At startup, each record is replayed as an EVENT_SAVED, oldest
 * first.
 */
#include "base/instant.h"
#include "core/api/k8s_objects.h"
#include "core/api/message.h"

enum store_file {
	STORE_NODE,   /* our blocks and last command number; synced to disk before use */
	STORE_LEADER, /* the leader's ledger; synced to disk before a command is answered */
	/* The local pods, and a copy of STORE_NODE's state. Kept in /run, and never synced. */
	STORE_PODS,
	/* Namespaces and policies. They are written to disk in the background; only `weftctl policy
	 * apply` waits for the write to finish. */
	STORE_POLICY,
	STORE_WG,      /* the WireGuard key (route/wg_key.c); in /run, never synced */
	STORE_HOLDERS, /* which container last had each address (ipam/holders.c) */
	STORE_AGREED,  /* what root has agreed to, and the exit (access/agreements.c) */
	STORE_FILE_COUNT,
};

static inline const char *store_name(enum store_file file)
{
	static const char *const names[STORE_FILE_COUNT] = {
		[STORE_NODE] = "node.log",     [STORE_LEADER] = "leader.log",
		[STORE_PODS] = "pods.log",     [STORE_POLICY] = "policy.log",
		[STORE_WG] = "wg.log",         [STORE_HOLDERS] = "holders.log",
		[STORE_AGREED] = "agreed.log",
	};

	return names[file];
}

/* Pods and devices do not survive a reboot, so their records are kept in /run. */
static inline bool store_is_in_run(enum store_file file)
{
	return file == STORE_PODS || file == STORE_WG;
}

enum record_type {
	RECORD_NODE = 1,   /* the node's whole state; replaces any earlier record */
	RECORD_LEADER = 2, /* ledger rows, to be applied on top of a base version */
	RECORD_ALLOC = 3,
	RECORD_FREE = 4,
	RECORD_CHECKPOINT = 5, /* the copy of the node's state in /run; only the latest counts */
	RECORD_VIEW = 6,   /* the ledger version and IPv6 prefix in use; only the latest counts */
	RECORD_OBJECT = 7, /* a namespace or a policy, or its deletion */
	RECORD_POLICY = 8, /* the state of policy enforcement; only the latest one counts */
	RECORD_POLICY_MARK = 9, /* a copy of RECORD_POLICY in /run, in case the disk is full */
	RECORD_WG = 10,         /* the WireGuard key; only the latest one counts */
	RECORD_HOLDERS = 11,    /* all remembered addresses; only the latest one counts */
	RECORD_AGREED = 12,     /* all agreements; only the latest one counts */
};

/* Protects security settings from being rolled back. It holds the newest `encrypt` setting that
 * this node has seen, and the highest ledger versions in which an operator set encryption and the
 * policies. If a ledger restored from an old backup shows lower versions, the node keeps its newer
 * settings (protocol.md 3.14). */
struct floor {
	enum encrypt_rule encrypt;
	uint64_t encrypt_in, policies_in;
};

/* The addresses that this node had when it was last connected to another member. */
struct known_at {
	struct ip own;   /* the address that it advertised */
	struct ip outer; /* the public address of its one-to-one NAT, or empty */
};

struct record_node {
	struct uuid cluster;
	/* The signing key of the current leader, saved so that a restarted agent still knows whose
	 * ledger to trust (replica/trust.c). */
	struct sign_pk term_pk;
	uint64_t term;
	struct manager_keys managers;
	/* Identifies the run of `weftctl init`, `join` or `recover` that admitted this node, so
	 * that state left in /run by an earlier membership is recognised and ignored. */
	uint64_t admission;
	uint64_t state_stamp; /* config.state_stamp of the agent that wrote this record */
	bool is_restored;     /* see struct node_ctx */
	bool obeys_store;
	bool nat_seen; /* a trusted peer has reported that this node is behind NAT */
	struct known_at known_at;
	uint32_t tunnel_mtu; /* for pods that start after a reboot, before there is an underlay */
	struct floor floor;
	struct prefix range;
	uint8_t block_len;
	/* The number of our last command. It is stored before the command is sent, so that a
	 * restarted agent does not reuse a number, which the leader would ignore. */
	uint64_t seq;
	uint64_t confirmed_in; /* the ledger version that confirmed that we own `blocks`, or 0 */
	size_t n_blocks;
	/* Our blocks, in the order in which they were granted. The first contains the node's
	 * overlay address. */
	uint32_t blocks[OWN_BLOCKS_MAX];
	uint64_t for_clients; /* bit i: blocks[i] is reserved for WireGuard clients */
};

struct record_leader {
	/* A sequence number that all records of one write share. It keeps the remains of an
	 * interrupted write from being read as part of the next. */
	uint64_t write;
	/* The secret seed of the key with which the leader signs the ledger. It is present only in
	 * a full snapshot (`whole`). */
	uint8_t term_seed[32];
	bool whole; /* the rows are a full snapshot, not changes to the last ledger version */
	/* Marks the last record of a write. A write may span several records, and is ignored if
	 * this one is missing. */
	bool last;
	uint64_t base_version, version;
	struct rows rows;
};

struct record_pod {
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	struct prefix48 prefix6; /* the /48 of the pod's IPv6 address, if it has one */
	bool ipv6_only; /* the pod has no IPv4 address; `ip` only reserves its slot in the block */
	/* The id of the CNI ADD request that created the pod, by which a retry is recognised. */
	uint64_t number;
	char pod[POD_NAME_MAX + 1];
	char netns[NETNS_PATH_MAX + 1];
	uint32_t mtu;
	uint64_t made_at_s;        /* the creation time, in Unix time */
	struct instant freed_at;   /* RECORD_FREE: when the address was freed */
	char uid[POD_UID_MAX + 1]; /* the Kubernetes pod UID, or empty */
	/* The pod's encoded namespace, labels and named ports; borrowed, and empty if unknown. */
	struct bytes identity;
	struct pod_caps caps; /* the pod's MAC, host ports and bandwidth limits; borrowed */
	size_t n_groups;
	uint32_t groups[POD_GROUPS_MAX]; /* the multicast groups that the pod has joined */
};

/* If the agent restarts without a reboot, the checkpoint lets the new process resume at once
 * (ipam/persist.c). */
struct record_checkpoint {
	struct boot_id boot;
	struct uid uid;
	/* An agent that starts after this time must check with other nodes that it still owns its
	 * blocks before it assigns addresses. The node has then been silent for so long that the
	 * leader could have given the blocks to another node. */
	struct instant valid_until;
	struct record_node node;
};

struct record_policy {
	bool enforces; /* this node has begun to enforce policies */
	bool complete; /* policy.log contains all of the cluster's namespaces and policies */
};

struct record_wg {
	struct boot_id boot;
	struct uid uid;
	uint8_t seed[32]; /* the secret from which the WireGuard key is derived */
};

enum { HOLDERS_MAX = OWN_BLOCKS_MAX * BLOCK_SIZE };

struct held_address {
	uint64_t holder; /* 0 if its last holder has had two other addresses since */
	uint32_t ip;
};

struct record_holders {
	size_t n;
	const struct held_address *items; /* borrowed */
};

/* The ledger's entries have no room for more. */
enum { AGREED_MAX = ACCESS_ENTRIES_MAX * ENTRY_CLAUSES_MAX };

struct record_agreed {
	/* The configuration that the rest follows. An older one must not undo it. */
	struct uuid cluster;
	uint64_t version;
	char exit_scopes[NAME_LEN_MAX + 1];
	size_t n;
	const struct clause *clauses; /* borrowed */
};

struct record {
	enum record_type type;
	union {
		struct record_node node;
		struct record_leader leader;
		/* For RECORD_ALLOC and RECORD_FREE. The latter uses only container_id, ifname, ip
		 * and freed_at. */
		struct record_pod pod;
		struct record_checkpoint checkpoint;
		struct record_wg wg;
		struct record_holders holders;
		struct record_agreed agreed;
		const struct object *object; /* for RECORD_OBJECT; borrowed */
		struct record_policy policy;
		struct {
			/* For RECORD_VIEW: the ledger version from which the kernel's routes were
			 * built. A restarted agent removes no routes until it has this version,
			 * because an older ledger would make valid routes look obsolete. */
			uint64_t view_version;
			/* The IPv6 prefix that this node uses, if any. */
			struct prefix48 view_prefix6;
		};
	};
};
