/* SPDX-License-Identifier: Apache-2.0 */
/* Guards that another guard usually hides: in each case here, one of them decides alone. */
#include "core/ledger/private.h"
#include "core/private.h"
#include "leaders.h"

/* Number 2 is node-b, epoch 2, nonce 12. Returns its block; the version is 3. */
static uint32_t attach_b(struct ledger *ledger)
{
	must(ledger, attach_of(2, "node-b", 0, 12, 1));
	return must(ledger, acquire_of(2, 2, 1, 1)).blocks[0];
}

static struct command holding(struct command attach, uint32_t block)
{
	attach.attach.holds[attach.attach.n_holds++] = block;
	return attach;
}

static void a_nonce_alone_is_no_repetition(void)
{
	struct ledger ledger = ledger_of(20);

	attach_b(&ledger);
	CHECK_INT(apply(&ledger, attach_of(3, "node-b", 0, 12, 1), false).outcome, OUTCOME_OLD);
	CHECK_UINT(must(&ledger, attach_of(2, "node-b", 3, 12, 1)).epoch, 4);
	ledger_done(&ledger);
}

static void a_session_gets_its_own_blocks_once(void)
{
	struct ledger ledger = ledger_of(20);
	uint32_t block = attach_b(&ledger);
	struct command successor = attach_of(3, "node-b", 4, 14, 2);

	CHECK_UINT(must(&ledger, holding(attach_of(2, "node-b", 3, 13, 1), block)).n_blocks, 1);
	successor.attach.proof = proof_of(2);
	must(&ledger, successor);
	CHECK_UINT(owned_by(&ledger, 3), 1);
	ledger_done(&ledger);
}

static void a_cooling_block_is_not_held_or_expired_on_old_news(void)
{
	struct ledger ledger = ledger_of(20);
	uint32_t block = attach_b(&ledger);
	struct command copy = holding(attach_of(2, "node-b", 2, 13, 2), block);
	struct command expire = expire_of(1, block);

	copy.observed.found = FOUND_AWAY;
	CHECK_UINT(must(&ledger, copy).n_blocks, 0);
	CHECK_UINT(must(&ledger, holding(attach_of(3, "node-c", 4, 14, 1), block)).n_blocks, 0);
	expire.observed.cooled = 3;
	apply(&ledger, expire, false);
	CHECK_INT(ledger.blocks[block].state, BLOCK_COOLING);
	ledger_done(&ledger);
}

static void a_proof_names_one_row(void)
{
	static const struct {
		unsigned row, other_row, asker; /* machines; 0: no proof */
	} cases[] = { { 0, 3, 0 }, { 2, 3, 3 }, { 2, 2, 2 } };

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		unsigned machines[] = { cases[i].row, cases[i].other_row, cases[i].asker };
		struct ledger ledger = ledger_of(20);

		for (unsigned n = 0; n < 3; n++) {
			struct command command = attach_of(2 + n, n == 1 ? "node-c" : "node-b",
							   ledger.version, n, n);

			command.attach.proof = machines[n] ? proof_of(machines[n])
							   : (struct machine_proof){ 0 };
			apply(&ledger, command, n < 2);
		}
		ledger_done(&ledger);
	}
}

static void a_log_only_goes_forward(void)
{
	struct ledger ledger = ledger_of(20);
	struct rows rows = { .config = &ledger.config };
	const struct record_leader good = {
		.write = 1, .whole = true, .last = true, .version = 5, .rows = rows
	};
	const struct record_leader bad[] = {
		{ .write = 2, .last = true, .version = 5, .rows = rows }, /* as the first record */
		{ .write = 2, .whole = true, .last = true, .version = 4, .rows = rows },
		{ .write = 2, .last = true, .base_version = 5, .version = 5 },
	};

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		struct leader_log log;

		leader_log_init(&log);
		CHECK(i == 0 || leader_log_read(&log, &good));
		CHECK(!leader_log_read(&log, &bad[i]));
		leader_log_done(&log);
	}
	ledger_done(&ledger);
}

static void an_unfit_log_is_named(void)
{
	static const char *const reasons[] = { "no complete ledger", "blocks of another size",
					       "lacks the key" };
	static struct disk disk = { .n = 1 };

	for (size_t i = 0; i < 3; i++) {
		struct ledger_config config = config_of(20);
		struct desk *desk = desk_new(&disk);

		config.changed = 1;
		config.block_len = i == 1 ? 25 : 26;
		disk.records[0] = (struct record_leader){ .write = 1,
							  .whole = true,
							  .last = i != 0,
							  .version = 1,
							  .rows.config = &config };
		memcpy(disk.records[0].term_seed, sign_key_of(i == 2 ? 7 : TERM_KEY).seed, 32);
		CHECK(!desk_start(desk, 1));
		CHECK(desk_said(desk, reasons[i]));
		desk_free(desk);
	}
}

static void a_late_answer_of_the_store_is_none(void)
{
	struct leader_ctx leader = { .out = &(struct out){ .now.ms = 5000 } };
	struct open_call open = { .id = 7, .until.ms = 5000 };
	struct call_answer answer = { .id = 7, .result = CALL_DONE };

	CHECK_INT(k8s_call_close(&leader, &open, &answer)->result, CALL_FAILED);
}

static void the_first_term_has_one_key(void)
{
	static struct core core;
	struct conn conn = { .feed.shows = sign_key_of(7).pk };
	struct ledger_config config = config_of(20);

	core_connect(&core);
	CHECK(!trust_offered(&core.replica, &conn, &config));
	config.term_pk = conn.feed.shows;
	CHECK(trust_offered(&core.replica, &conn, &config));
}

int main(void)
{
	RUN(a_nonce_alone_is_no_repetition);
	RUN(a_session_gets_its_own_blocks_once);
	RUN(a_cooling_block_is_not_held_or_expired_on_old_news);
	RUN(a_proof_names_one_row);
	RUN(a_log_only_goes_forward);
	RUN(an_unfit_log_is_named);
	RUN(a_late_answer_of_the_store_is_none);
	RUN(the_first_term_has_one_key);
	return check_report();
}
