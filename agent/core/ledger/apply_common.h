/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Shared by apply.c and apply_attach.c. Blocks change in the ledger's current version. */
#include "core/ledger/ledger.h"

enum { NAME_SHOWN = 64 };

void ledger_say(struct reply *reply, enum outcome outcome, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void ledger_set_block(struct ledger *ledger, uint32_t block, enum block_state state,
		      const struct uid *owner, enum evidence evidence);
/* Without its owner's word, so pods may live there: the block cools long, and names that owner. */
void ledger_reclaim_block(struct ledger *ledger, uint32_t block, enum evidence evidence);

/* apply_attach.c */
bool ledger_attach(struct ledger *ledger, const struct command *command, struct reply *reply);

/* apply.c */
bool ledger_change_term(struct ledger *ledger, const struct command *command, struct reply *reply);
/* False: the command must wait for the next keeper. It has used no seq. */
bool ledger_term_admits(const struct ledger *ledger, const struct command *command,
			struct reply *reply);

/* apply.c */
bool ledger_grow_range(struct ledger *ledger, const struct command *command, struct reply *reply);
bool ledger_set_limit(struct ledger *ledger, const struct command *command, struct reply *reply);
bool ledger_set_prefix6(struct ledger *ledger, const struct command *command, struct reply *reply);
