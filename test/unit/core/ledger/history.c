/* SPDX-License-Identifier: Apache-2.0 */
/* Random histories of the ledger, in which every command may come again at any time: after
 * each of them epochs have risen and blocks belong to who is attached, and each acts at most once.
 */
#include "lib/ledgers.h"

enum { COMMANDS = 3000, GATE_SEEDS = 1, CI_SEEDS = 3, LONG_SEEDS = 12 };

struct sent {
	struct command command;
};

struct watch { /* what was seen of a history so far */
	struct history history;
	size_t n;
	struct sent sent[COMMANDS];
	size_t n_joins;
	unsigned acted, repeated, refused;
};

/* While a node has a row, its numbers rise. Its epoch changes only when it joins. */
static void check_sender(struct watch *watch, const struct ledger *before,
			 const struct command *command)
{
	const struct ledger *after = &watch->history.ledger;
	const struct peer_row *now = ledger_peer_by_uid(after, &command->uid);
	const struct peer_row *was;

	REQUIRE(now);
	was = ledger_peer_by_uid(before, &now->uid);
	CHECK(!was || was->last_seq < now->last_seq);
	CHECK_UINT(now->last_seq, command->seq);
	if (was && was->status == PEER_ATTACHED) {
		CHECK_UINT(now->epoch, was->epoch);
		return;
	}
	CHECK(command->op == COMMAND_ATTACH && now->epoch == after->version);
	watch->n_joins++;
}

/* Only free blocks and the sender's own move, and they still name the sender. */
static bool is_legal_attach(const struct block_row *was, const struct block_row *now,
			    const struct command *command)
{
	if (!uid_eq(&now->owner, &command->uid) ||
	    (was->state != BLOCK_FREE && !uid_eq(&was->owner, &command->uid)))
		return false;
	return now->state == BLOCK_OWNED && command->attach.n_holds > 0;
}

/* FREE -> OWNED by the sender -> COOLING by its owner -> FREE by EXPIRE, and no other way. */
static bool is_legal_move(const struct block_row *was, const struct block_row *now,
			  const struct command *command)
{
	if (command->op == COMMAND_ATTACH)
		return is_legal_attach(was, now, command);
	switch (was->state) {
	case BLOCK_FREE:
		return now->state == BLOCK_OWNED && command->op == COMMAND_ACQUIRE &&
		       uid_eq(&now->owner, &command->uid);
	case BLOCK_OWNED:
		return now->state == BLOCK_COOLING && uid_eq(&was->owner, &command->uid) &&
		       (command->op == COMMAND_RELEASE || command->op == COMMAND_LEAVE);
	case BLOCK_COOLING:
		return now->state == BLOCK_FREE && command->op == COMMAND_EXPIRE;
	case BLOCK_HELD:
		break;
	}
	return false;
}

static void check_change(struct watch *watch, const struct ledger *before,
			 const struct command *command)
{
	const struct ledger *after = &watch->history.ledger;

	for (uint32_t i = 0; i < after->n_blocks; i++) {
		if (same_block(&before->blocks[i], &after->blocks[i]))
			continue;
		CHECK(is_legal_move(&before->blocks[i], &after->blocks[i], command));
		CHECK_UINT(after->blocks[i].changed, after->version);
	}
	for (size_t i = 0; i < after->n_peers; i++) {
		const struct peer_row *was = ledger_peer(before, after->peers[i].name);

		if (was && same_peer(was, &after->peers[i]))
			continue;
		CHECK(uid_eq(&after->peers[i].uid, &command->uid) ||
		      uid_eq(&after->peers[i].uid, &command->observed.silent) ||
		      (was && uid_eq(&was->uid, &command->uid) &&
		       after->peers[i].status == PEER_LEFT));
		CHECK_UINT(after->peers[i].changed, after->version);
	}
	if (command->op != COMMAND_EXPIRE)
		check_sender(watch, before, command);
}

static void send(struct watch *watch, const struct command *command)
{
	struct ledger before;
	struct reply reply;
	bool acted;

	before = (struct ledger){ 0 };
	ledger_copy(&before, &watch->history.ledger);
	acted = ledger_apply(&watch->history.ledger, command, &reply);
	if (acted) {
		watch->acted++;
		CHECK_UINT(watch->history.ledger.version, before.version + 1);
		check_change(watch, &before, command);
		check_ledger(&watch->history.ledger);
	} else {
		watch->refused++;
		CHECK(same_ledger(&before, &watch->history.ledger));
	}
	ledger_done(&before);
}

/* The network kept some command. */
static void send_again(struct watch *watch)
{
	struct command command =
		watch->sent[history_below(&watch->history, (unsigned)watch->n)].command;

	if (command.op == COMMAND_EXPIRE)
		return;
	watch->repeated++;
	send(watch, &command);
}

/* In a debugger no tier is set, and the test must reach whichever seed has failed. */
static uint64_t seeds_for_tier(const char *tier)
{
	if (!tier || strcmp(tier, "release") == 0)
		return LONG_SEEDS;
	return strcmp(tier, "ci") == 0 ? CI_SEEDS : GATE_SEEDS;
}

TEST(commands_act_once_in_any_order)
{
	static struct watch watch;
	uint64_t seeds = seeds_for_tier(getenv("WEFT_TIER"));

	for (uint64_t seed = 1; seed <= seeds; seed++) {
		memset(&watch, 0, sizeof(watch));
		history_init(&watch.history, seed, seed % 3 ? 22 : 20);
		while (watch.n < COMMANDS) {
			struct sent *sent = &watch.sent[watch.n++];

			sent->command = history_next(&watch.history);
			/* Some are late: they come first as a repeat, or never. */
			if (history_below(&watch.history, 10) > 0)
				send(&watch, &sent->command);
			for (unsigned i = history_below(&watch.history, 3); i > 0; i--)
				send_again(&watch);
		}
		/* A history in which nothing happens proves nothing. */
		printf("seed %" PRIu64 ": %u acted, %u refused, %u sent again, %zu joins\n", seed,
		       watch.acted, watch.refused, watch.repeated, watch.n_joins);
		CHECK(watch.acted > COMMANDS / 4 && watch.repeated > COMMANDS / 4);
		CHECK(watch.n_joins > 50);
		ledger_done(&watch.history.ledger);
	}
}
