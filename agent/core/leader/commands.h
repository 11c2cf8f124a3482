/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Commands that peers send to this agent: a keeper stamps and submits them, any other agent
 * redirects them. */
#include "core/ledger/writer.h"
#include "core/member/conn.h"

enum {
	COMMANDS_INTERVAL_MS = 1000,
	COMMANDS_NAME_INTERVAL_MS = 3600000,
	COMMANDS_LAN_NAMES = 256, /* at once from one /64: as many nodes as a /24 holds */
};

struct core;

void commands_take(struct core *core, struct link *link, const struct command *command);
/* `weftctl forget`: answered when the RECLAIM is stored. */
void commands_forget(struct core *core, uint32_t client, const struct reclaim *reclaim);
void commands_client_gone(struct core *core, uint32_t client);
void commands_reply(struct core *core, const struct keeper_chosen *chosen);
/* The write by which an heir tests its disk has finished. */
void commands_heir_stored(struct core *core, int error, const char *text);

#define HEIR_TAG (UINT64_C(4) << 56)
