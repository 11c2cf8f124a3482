/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * State that survives a restart, as records of five append-only logs. wire/disk/records.c turns
 * them into bytes with a length, a type and a CRC, and back; io/os/wal.c appends, syncs and
 * replaces whole files. At start every record read back becomes one EVENT_SAVED, oldest first,
 * before EVENT_START.
 */
#include "base/instant.h"
#include "core/api/k8s_objects.h"
#include "core/api/message.h"

enum store_file {
	STORE_NODE,   /* disk, synced before use: our blocks and last command */
	STORE_LEADER, /* disk, synced before the answer: the ledger */
	STORE_PODS,   /* /run, never synced: pod records and the continuity token */
	STORE_POLICY, /* disk; only `policy apply` waits for it: namespaces and policies */
	STORE_WG,     /* /run, never synced: the WireGuard key (route/wg_key.c) */
	STORE_FILE_COUNT,
};

static inline const char *store_name(enum store_file file)
{
	static const char *const names[STORE_FILE_COUNT] = {
		[STORE_NODE] = "node.log", [STORE_LEADER] = "leader.log",
		[STORE_PODS] = "pods.log", [STORE_POLICY] = "policy.log",
		[STORE_WG] = "wg.log",
	};

	return names[file];
}

/* Pods and devices vanish with the kernel, and so must their records. */
static inline bool store_is_in_run(enum store_file file)
{
	return file == STORE_PODS || file == STORE_WG;
}

enum record_type {
	RECORD_NODE = 1,   /* whole state: the last one counts */
	RECORD_LEADER = 2, /* the ledger, as rows on its base */
	RECORD_ALLOC = 3,
	RECORD_FREE = 4,
	RECORD_TOKEN = 5,       /* the last one counts */
	RECORD_VIEW = 6,        /* the last one counts */
	RECORD_OBJECT = 7,      /* a namespace or a policy, or its end */
	RECORD_POLICY = 8,      /* the last one counts */
	RECORD_POLICY_MARK = 9, /* the same in /run, where a full disk does not stop it */
	RECORD_WG = 10,         /* the last one counts */
};

/* The newest of these that any ledger has shown here. One that went back does not lower them. */
struct floor {
	enum encrypt_rule encrypt;
	uint64_t encrypt_in, policies_in;
};

struct record_node {
	struct uuid cluster;
	struct sign_pk term_pk; /* a restarted agent is no newcomer (replica/trust.c) */
	uint64_t term;
	struct manager_keys managers;
	uint64_t admission; /* its id */
	bool obeys_store;
	bool nat_seen; /* as in struct node_ctx */
	struct floor floor;
	struct prefix range;
	uint8_t block_len;
	uint64_t seq;          /* the last I sent, durable before it is sent */
	uint64_t confirmed_in; /* the ledger version that showed the blocks; 0: none */
	size_t n_blocks;
	uint32_t blocks[OWN_BLOCKS_MAX]; /* in the order they were granted: the first holds the node
					    address */
};

struct record_leader {
	uint64_t write;        /* numbers the writes, so that an interrupted one is recognised */
	uint8_t term_seed[32]; /* secret; with a whole value only */
	bool whole;            /* rows are the whole value, not a change to the one before */
	bool last;             /* a value may span records; nothing counts before its last */
	uint64_t base_version, version;
	struct rows rows;
};

struct record_pod {
	char container_id[CONTAINER_ID_MAX + 1];
	char ifname[IFNAME_LEN_MAX + 1];
	uint32_t ip;
	struct prefix48 prefix6; /* of its IPv6 address, or none */
	bool ipv6_only;          /* `ip` is only its key in the block */
	uint64_t number;         /* of the request that made it */
	char pod[POD_NAME_MAX + 1];
	char netns[NETNS_PATH_MAX + 1];
	uint32_t mtu;
	uint64_t made_at_s;        /* wall clock */
	struct instant freed_at;   /* of a FREE */
	char uid[POD_UID_MAX + 1]; /* or empty */
	struct bytes identity;     /* packed, borrowed; empty: not known */
	struct pod_caps caps;      /* borrowed */
	size_t n_groups;
	uint32_t groups[POD_GROUPS_MAX]; /* of multicast */
};

/* Lets the next process of this boot go on where this one ends (ipam/persist.c). */
struct record_token {
	struct boot_id boot;
	struct uid uid;
	struct instant valid_until; /* a process that starts later asks its neighbours first */
	struct record_node node;
};

struct record_policy {
	bool enforces; /* this node has begun to enforce policies */
	bool complete; /* the log has all namespaces and policies */
};

struct record_wg {
	struct boot_id boot;
	struct uid uid;
	uint64_t series;  /* as in struct member_wg */
	uint8_t seed[32]; /* secret */
};

struct record {
	enum record_type type;
	union {
		struct record_node node;
		struct record_leader leader;
		struct record_pod pod; /* ALLOC; FREE uses container_id, ifname, ip and freed_at */
		struct record_token token;
		struct record_wg wg;
		const struct object *object; /* borrowed */
		struct record_policy policy;
		struct {
			uint64_t view_version;        /* that the kernel's routes follow */
			struct prefix48 view_prefix6; /* that this node serves, or none */
		};
	};
};
