/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A keeper with a file hands the ledger over, because it leaves or is told to (protocol.md 3.2).
 *
 *   NONE --move, leave--> ASKING --the heir agrees--> ENDING --a later term shows--> NONE
 *                         ASKING <--the last entry is refused-- ENDING      timed out: NONE
 *
 * Nothing here is durable. Once the last entry is stored, gossip carries it, and the heir begins
 * its term when it sees the entry (election.h), whichever of the two is killed meanwhile.
 */
#include "core/api/event.h"
#include "core/member/conn.h"

enum { HANDOVER_ASK_MS = 500, HANDOVER_WAIT_MS = 25000 /* less than weftctl waits */ };

enum handover_state { HANDOVER_NONE, HANDOVER_ASKING, HANDOVER_ENDING, HANDOVER_STATE_COUNT };

struct handover {
	enum handover_state state;
	uint32_t client;
	uint64_t term;     /* that shall end */
	struct uid wanted; /* zero: any member */
	uint64_t seq;      /* of the question; random, so only those that were asked know it */
	struct instant ask_at, until;
	char why[TEXT_LEN_MAX + 1]; /* it has not happened yet */
};

struct core;

void handover_requested(struct core *core, uint32_t client, const char *heir);
/* NULL, or why this node will not be the heir. */
const char *handover_objection(const struct core *core);
/* The heir's answer, or any other reply. */
void handover_reply(struct core *core, const struct link *link, const struct reply *reply);
/* Our keeper's answer to the last entry. */
void handover_stored(struct core *core, const struct reply *reply);
void handover_client_gone(struct handover *handover, uint32_t client);
void handover_run(struct core *core);
struct instant handover_deadline(const struct handover *handover);
