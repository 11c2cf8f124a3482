/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A host and the twin of daemon/agent.c in it: feeds one core what its world reports, carries out
 * what the core asks for, in order, and can be killed between any two of these actions. The host
 * outlives the process, the disk outlives the host.
 */
#include "core/core.h"
#include "disk.h"
#include "fates.h"
#include "homes.h"
#include "kernel.h"
#include "liar.h"
#include "price.h"
#include "wire/peer/peer.h"
#include "work.h"
#include "world.h"

#define NODE_KEY_FIRST "1111111111111111111111111111111111111111111111111111111111111111\n"

struct node {
	uint32_t index;
	char name[32];

	/* the host */
	bool host_up;
	bool away;     /* its operator switched it off: nobody starts the agent */
	uint32_t boot; /* counts lives of the kernel */
	struct boot_id boot_id;
	int64_t booted_ms;       /* the agent's clock counts from here */
	int64_t wall_offset_ms;  /* as in struct event */
	int64_t frozen_until_ms; /* SIGSTOP */
	struct dataplane kernel;
	struct runtime runtime;
	uint32_t ip;                /* of the underlay */
	uint32_t source_ip;         /* its dials seem to come from here; 0: from `ip` */
	uint32_t false_peer_ip;     /* see node_resolve */
	uint32_t corrected_peer_ip; /* see node_correct_peer */
	int64_t slow_until_ms;      /* its uplink */
	struct home home;
	bool no_underlay;
	uint32_t mtu;
	/* since the last healing; 0: no record with another address is on its way */
	int64_t moved_ms;
	struct node_price price;
	struct liar liar;
	struct node_fate fate;

	/* the disk */
	struct uid uid;
	struct identity identity; /* its keys */
	/* Handshakes count as proof of `uid`, although it is not the hash of the key. Two keys with
	 * one MAC would take minutes to find. */
	bool has_made_up_uid;
	struct keyring keyring;
	uint32_t n_upgrades; /* that have reached this node */
	uint32_t key_stage;  /* of rotations (faults.c) */
	uint64_t incarnation;
	struct disk disk;
	uint32_t n_restores; /* from a backup of its files, which the agent notices */

	struct { /* a copy of it; incarnation 0: none */
		uint64_t incarnation;
		int64_t at_ms;
		struct disk disk;
	} snapshot;

	/* the process */
	struct core *core;                /* owned; NULL: not running */
	const struct want_access *access; /* of that core's last ACTION_ACCESS, or NULL */
	uint32_t life; /* counts processes: what was meant for an earlier one is dropped */
	uint64_t nonce;
	int64_t started_ms, stopped_ms;
	uint32_t accepted;    /* links accepted so far */
	uint32_t kill_after;  /* kill -9 after so many more actions; 0: not planned */
	bool dying;           /* the core asked for its end */
	struct instant armed; /* when the one alarm that counts will ring */
	uint64_t alarms;      /* set so far: only the last one counts */
	uint32_t spins;       /* deadlines without time passing */
	bool wants_leave, left;
	uint64_t flows_in;    /* the ledger's flows_in, as recordings_follow() last saw it */
	uint64_t flows_saved; /* the version of the recording that is on the disk */
};

void nodes_init(struct world *world);
void nodes_done(struct world *world);
void node_task(struct world *world, const struct task *task);
/* A stopped process runs no task: put it back for later. */
bool node_postpones(struct world *world, const struct task *task);

/* Its agent runs, and is not frozen. */
bool node_is_awake(const struct world *world, const struct node *node);

void node_start(struct world *world, struct node *node);
void node_start_later(struct world *world, struct node *node, int64_t delay_ms);
/* One event through the core. The node may be dead afterwards. */
void node_feed(struct world *world, struct node *node, struct event *event);
/* kill -9, or its own end. */
void node_kill(struct world *world, struct node *node, const char *why);
void node_stop(struct world *world, struct node *node); /* SIGTERM */
/* Power off; keep_run: only the network namespace was made anew, with the agent in it. */
void node_crash(struct world *world, struct node *node, bool keep_run);
void node_boot(struct world *world, struct node *node);
/* Its underlay is as ip, no_underlay and mtu say now. */
void node_underlay_changed(struct world *world, struct node *node);
/* Another address, or the first one again; what was connected is not any more. */
void node_move(struct world *world, struct node *node, uint32_t ip);
/* The names of --peer lead to this address and to one without a host; 0: to the true ones. */
void node_resolve(struct world *world, struct node *node, uint32_t false_ip);
/* If all members have changed their addresses, they may be able to find each other only through
 * --peer. If this node's setting no longer names any member, the operator replaces it. */
void node_correct_peer(struct world *world, struct node *node);
/* The operator writes this secret file; a running agent reads it at once. */
void node_set_secret(struct world *world, struct node *node, const char *file);
/* The wall clock is set. The agent notices at its next event. */
void node_step_clock(struct world *world, struct node *node, int64_t by_ms);
/* /run is emptied under living pods, and the agent starts anew. */
void node_lose_run(struct world *world, struct node *node);

/* Disks of hosts that are down, but for the first: they go on. */
void node_snapshot(struct world *world, struct node *node);
void node_put_back(struct world *world, struct node *node);
void node_new_identity(struct world *world, struct node *node);
void node_install_anew(struct world *world, struct node *node);
void node_copy_disk(struct world *world, struct node *node, const struct node *from);
struct instant node_now(const struct world *world, const struct node *node);
struct node *node_by_uid(struct world *world, const struct uid *uid);
