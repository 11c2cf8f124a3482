/* SPDX-License-Identifier: Apache-2.0 */
#include "core/ledger/apply_common.h"

#include <stdarg.h>
#include <stdio.h>

#include "core/ledger/rows.h"

void ledger_say(struct reply *reply, enum outcome outcome, const char *format, ...)
{
	va_list args;

	reply->outcome = outcome;
	va_start(args, format);
	(void)vsnprintf(reply->text, sizeof(reply->text), format, args);
	va_end(args);
}

void ledger_set_block(struct ledger *ledger, uint32_t block, enum block_state state,
		      const struct uid *owner, enum evidence evidence)
{
	struct block_row row = { .state = state, .evidence = evidence, .changed = ledger->version };

	if (owner)
		row.owner = *owner;
	else
		row.weak = ledger->blocks[block].weak;
	ledger_put_block(ledger, block, &row);
}

void ledger_reclaim_block(struct ledger *ledger, uint32_t block, enum evidence evidence)
{
	struct block_row row = { .owner = ledger->blocks[block].owner,
				 .state = BLOCK_COOLING,
				 .weak = true,
				 .evidence = evidence,
				 .changed = ledger->version };

	ledger_put_block(ledger, block, &row);
}
