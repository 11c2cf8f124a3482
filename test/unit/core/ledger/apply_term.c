/* SPDX-License-Identifier: Apache-2.0 */
/* The command LEADER. */
#include "lib/ledgers.h"

static struct command leader_command(unsigned sender, unsigned successor, uint64_t term)
{
	return (struct command){ .uid = uid_of(sender),
				 .op = COMMAND_LEADER,
				 .term = { .leader = uid_of(successor), .term = term } };
}

TEST(nothing_follows_the_end_but_a_term)
{
	struct ledger ledger = ledger_of(20);

	must_apply(&ledger, attach_of(2, "b"));
	must_apply(&ledger, attach_of(3, "c"));
	must_apply(&ledger, command_of(3, 1, COMMAND_LEAVE));
	CHECK_INT(apply_command(&ledger, leader_command(2, 2, 0), false).outcome, OUTCOME_DENIED);
	CHECK_INT(apply_command(&ledger, leader_command(1, 3, 0), false).outcome, OUTCOME_DENIED);
	CHECK_INT(apply_command(&ledger, leader_command(1, 4, 0), false).outcome, OUTCOME_DENIED);
	must_apply(&ledger, leader_command(1, 2, 0));
	CHECK_INT(apply_command(&ledger, leader_command(2, 2, 0), false).outcome, OUTCOME_BUSY);
	CHECK_INT(apply_command(&ledger, acquire_of(2, 1, 1), false).outcome, OUTCOME_BUSY);
	ledger_done(&ledger);
}

TEST(each_term_has_its_own_versions)
{
	struct ledger ledger = ledger_of(20);
	struct command third = leader_command(2, 2, 3);
	struct reply reply;

	CHECK(ledger_apply(&ledger, &third, &reply));
	CHECK_UINT(ledger.version, UINT64_C(0x200000001));
	CHECK_UINT(ledger_term_of(ledger.version), 3);
	CHECK_INT(apply_command(&ledger, third, false).outcome, OUTCOME_OLD);
	CHECK_INT(apply_command(&ledger, leader_command(2, 2, LEDGER_TERM_MAX + 1), false).outcome,
		  OUTCOME_OLD);
	ledger_done(&ledger);
}
