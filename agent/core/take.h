/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftctl keeper take` (protocol.md 3.8): this node begins a term without the keeper's word.
 *
 *   NONE --typed--> ANNOUNCED --10 s, and still allowed--> BEGUN --the others know--> NONE
 *
 * Our record says so in both states: of two nodes that take at once, the smaller uid goes on.
 */
#include "core/event.h"

enum { TAKE_ANNOUNCE_MS = 10000, TAKE_STORE_MS = 15000, TAKE_SPREAD_MS = 60000 };

enum take_state { TAKE_NONE, TAKE_ANNOUNCED, TAKE_BEGUN, TAKE_STATE_COUNT };

struct take {
	enum take_state state;
	uint32_t client;
	bool advised;         /* the log has said that the keeper is lost */
	struct instant since; /* of the state */
	size_t n_without;
	struct uid without[KEEPER_WITHOUT_MAX];
};

struct core;

void take_requested(struct core *core, uint32_t client, const struct keeper_request *request);
void take_client_gone(struct take *take, uint32_t client);
void take_run(struct core *core);
struct instant take_deadline(const struct take *take);
