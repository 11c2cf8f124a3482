/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Our right to command: the session (uid, epoch) that the ledger issues at ATTACH, and what the
 * view says of us: attached, lost, left, which blocks are ours and when each is confirmed. client.h
 * sends the commands, persist.h stores what must be on disk first. Promises: the last seq is
 * durable before its command is sent; the continuity token is gone before an ATTACH is sent; a
 * reply alone confirms nothing.
 *
 *   NONE ------> PREPARING ------> ATTACHING ------> ATTACHED ------> LEFT
 *    |  view       |  token gone,     |   |  row shows   |  LEAVE shown
 *    |  known      |  node.log synced |   |  my nonce    |
 *    |             +-> NONE (no disk) |   +-> NONE (row moved: read it again)
 *    |                                +-> DENIED --(wait)--> NONE
 *    +--- start with continuity ------------------> ATTACHED --(row is another's)--> NONE
 */
#include "core/ipam/persist.h"
#include "core/ledger/ledger.h"

enum { SESSION_LEAVE_WAIT_MS = 10000 };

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
	char why[TEXT_LEN_MAX + 1]; /* what the keeper said last, or what we wait for */
	bool name_in_use;           /* as the leader's last reply says */
};

struct core;

/* What this folder tells the subsystems above it, or asks of them. See core/hooks.c. */
struct ipam_hooks {
	void (*blocks_changed)(struct core *top);
	/* core_may_own() may give another answer now. */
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
void session_start(struct core *core);
void session_run(struct core *core); /* what is due: attach, ask for blocks, give back */
void session_view_changed(struct core *core);
void session_durable(struct core *core, enum durable_step done);
void session_not_durable(struct core *core);
/* Leave the cluster for good. The client is answered when the view shows it, or told why not. */
void session_leave(struct core *core, uint32_t client);
void session_stay(struct core *core, const char *why); /* gives up leaving */
void session_client_gone(struct session *session, uint32_t client);
struct instant session_deadline(const struct core *core);

/* For client.c. */
void session_become(struct session *session, enum session_state next);
const struct peer_row *session_my_row(const struct core *core);
/* The view shows this session, with every command that we sent. */
bool session_is_shown(const struct core *core);
/* Fills in `holds`. */
void session_prepare_attach(struct core *core, struct attach *attach);
/* Without a session: the view shows that no other machine has got this block since we had it. */
bool core_kept_block(const struct core *core, uint32_t index);
/* It does not, and is not older than our blocks: a liar can show any old version. */
bool core_lost_block(const struct core *core, uint32_t index);
/* False: the block of this address is lost, and a pod there is isolated (protocol.md 3.5). */
bool core_may_own(const struct core *core, uint32_t ip);
