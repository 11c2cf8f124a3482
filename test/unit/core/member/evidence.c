/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger's part of protocol.md 3.5: evidence, the rate of reclaims, and bans. */
#include "core/private.h"
#include "lib/neighbours.h"

static struct command reclaim_of(const struct ledger *ledger, unsigned number, struct reclaim how)
{
	struct command command = command_of(1, 0, COMMAND_RECLAIM);

	command.reclaim = how;
	command.reclaim.epoch = epoch_of(ledger, number);
	snprintf(command.reclaim.name, sizeof(how.name), "node-%u", number);
	return command;
}

static const struct reclaim by_operator, gone = { .node_gone = true };

static struct ledger with_owners(unsigned n)
{
	struct ledger ledger = ledger_of(15);
	char name[16];

	for (unsigned number = 1; number <= n; number++) {
		snprintf(name, sizeof(name), "node-%u", number);
		must_apply(&ledger, attach_of(number, name));
		must_apply(&ledger, acquire_of(number, 1, 2));
	}
	return ledger;
}

static uint32_t block_of(const struct ledger *ledger, unsigned number)
{
	struct uid uid = uid_of(number);

	for (uint32_t block = 0; block < ledger->n_blocks; block++)
		if (uid_eq(&ledger->blocks[block].owner, &uid))
			return block;
	abort();
}

TEST(a_block_says_since_when_and_why)
{
	struct ledger ledger = with_owners(3);
	uint32_t block = block_of(&ledger, 2);
	struct command command = reclaim_of(&ledger, 2, gone);

	CHECK(ledger.blocks[block].evidence == EVIDENCE_GRANTED);
	command.observed.minute = 77;
	must_apply(&ledger, command);
	CHECK_UINT(ledger.blocks[block].minute, 77);
	CHECK_UINT(ledger.blocks[block_of(&ledger, 3)].minute, 0);
	check_ledger(&ledger);
	must_apply(&ledger, expire_of(1, block));
	CHECK(ledger.blocks[block].evidence == EVIDENCE_NODE_GONE && ledger.blocks[block].weak);
	ledger_done(&ledger);
}

TEST(a_late_expire_ends_no_later_cooling)
{
	struct ledger ledger = with_owners(2);
	struct command expire = expire_of(1, block_of(&ledger, 2));

	expire.observed.cooled = ledger.version;
	must_apply(&ledger, reclaim_of(&ledger, 2, by_operator));
	apply_command(&ledger, expire, false);
	expire.observed.cooled++;
	must_apply(&ledger, expire);
	ledger_done(&ledger);
}

TEST(a_fifth_of_the_rows_cools_at_once)
{
	static const unsigned rows_and_most[][2] = { { 4, 1 }, { 15, 3 }, { 510, 100 } };

	for (size_t i = 0; i < 3; i++) {
		struct ledger ledger = with_owners(rows_and_most[i][0]);
		unsigned next = 3;

		while (next < 3 + rows_and_most[i][1])
			must_apply(&ledger, reclaim_of(&ledger, next++, gone));
		apply_command(&ledger, reclaim_of(&ledger, next, gone), false);
		must_apply(&ledger, reclaim_of(&ledger, 2, by_operator));
		for (unsigned number = 3; number < next; number++)
			for (size_t b = 0; b < 2; b++)
				must_apply(&ledger, expire_of(1, block_of(&ledger, number)));
		must_apply(&ledger, reclaim_of(&ledger, next, gone));
		ledger_done(&ledger);
	}
}

TEST(a_refusal_by_hearsay_changes_only_the_status)
{
	struct message bye = { .type = MESSAGE_BYE, .bye.reason = BYE_STRANGER };
	struct message ping = { .type = MESSAGE_PING };
	struct harness h;
	uint32_t conn;

	harness_init_alone(&h);
	harness_start(&h);
	conn = accept_peer(&h, 2);
	harness_receive(&h, conn, &ping);
	harness_receive(&h, accept_peer(&h, 3), &bye);
	CHECK(health_agent_state(&h.core->status) == AGENT_IS_READY);
	harness_receive(&h, conn, &bye);
	CHECK(health_agent_state(&h.core->status) == AGENT_IS_REFUSED);
	CHECK(core_ready(h.core));
	conn = accept_peer(&h, 4);
	harness_receive(&h, conn, &ping);
	harness_close(&h, conn);
	CHECK(health_agent_state(&h.core->status) == AGENT_IS_READY);
	harness_done(&h);
}
