/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftctl keeper take` (protocol.md 3.8): this node begins a term without the keeper's word.
 *
 *   NONE --typed--> ANNOUNCED --10 s, and still allowed--> BEGUN --the others know--> NONE
 *
 * Our record says so in both states: of two nodes that take at once, the smaller uid goes on.
 * The new keeper writes nothing until others follow it: till then the old one would win.
 */
#include "base/bitmap.h"
#include "core/api/event.h"

enum { TAKE_ANNOUNCE_MS = 10000, TAKE_STORE_MS = 15000, TAKE_SPREAD_MS = 60000 };
enum { TAKE_CALL_MS = 100, TAKE_ANSWER_VALID_MS = 120000 };

#define TAKE_ADVISE_LOG                                                                       \
	"start another node, which may have the ledger, or restore the file, or give up the " \
	"cluster with 'weftd --reset'"

enum take_state { TAKE_NONE, TAKE_ANNOUNCED, TAKE_BEGUN, TAKE_STATE_COUNT };

/* After a power cut no node has a session, and so no record. A refused take dials such nodes. */
struct roll_call {
	size_t n_left;          /* rows to dial */
	struct instant at;      /* of the last dial */
	uint64_t version;       /* of the view whose rows are meant; 0: no call */
	struct bitmap answered; /* by position */
};

struct take {
	enum take_state state;
	uint32_t client;
	bool advised;         /* the log has said that the keeper is lost */
	struct instant since; /* of the state */
	size_t n_without;
	struct uid without[KEEPER_WITHOUT_MAX];
	struct roll_call call;
};

struct core;

void take_requested(struct core *core, uint32_t client, const struct keeper_request *request);
void take_client_gone(struct core *core, uint32_t client);
/* This node began its term, and has no ledger now. */
bool take_lacks_log(const struct core *core);
void take_greeted(struct core *core, const struct hello *hello);
void take_run(struct core *core);
struct instant take_deadline(const struct take *take);
