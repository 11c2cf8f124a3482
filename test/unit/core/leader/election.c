/* SPDX-License-Identifier: Apache-2.0 */
/* Which later term a core follows, and when it begins one. test/sim/leaders.c has whole
 * clusters. */
#include "core/ledger/private.h"
#include "core/private.h"
#include "neighbours.h"

enum { LAST = 9, NEW_KEY = 77 };

static struct door door;
static struct ledger later;
static uint32_t conns[32]; /* by number; 0: none */
static const struct ledger *shows[32];

static const struct ledger *view(void)
{
	return core_inspect_view(door.core);
}

static void ping(unsigned number)
{
	struct message message = { .type = MESSAGE_PING,
				   .ping = { .ledger_version = shows[number]->version,
					     .ledger_digest = shows[number]->digest } };

	door_hear(&door, conns[number], &message);
}

static void send_rows(unsigned number, uint64_t after, size_t bytes)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(shows[number], after, 0, bytes, &arena, &message.feed);
	door_hear(&door, conns[number], &message);
	arena_done(&arena);
}

static void meet(unsigned number, const struct ledger *ledger)
{
	struct hello hello = door_hello_of(&door, number);

	hello.ledger_version = ledger->version;
	if (!conns[number])
		conns[number] = door_accept(&door, hello);
	shows[number] = ledger;
	ping(number);
}

static void part(unsigned number)
{
	door_close(&door, conns[number]);
	conns[number] = 0;
}

/* Each neighbour shows its ledger every two seconds. */
static uint64_t term_after(int seconds)
{
	for (;; seconds -= 2) {
		for (unsigned number = 0; number < 32; number++) {
			if (!conns[number])
				continue;
			ping(number);
			if (shows[number] != view())
				send_rows(number, 0, 16384);
		}
		if (seconds <= 0)
			return view()->config.term;
		door_forget(&door);
		door_wait(&door, 2000);
	}
}

static void make_term(unsigned leader, uint64_t term)
{
	struct sign_key key = sign_key_of(NEW_KEY + (unsigned)term);
	struct command command = { .uid = uid_of(leader), .op = COMMAND_LEADER };
	struct reply reply;

	ledger_copy(&later, &door.ledger);
	command.term = (struct term_change){ .term = term, .term_pk = key.pk };
	CHECK(ledger_apply(&later, &command, &reply));
	ledger_sign(&later, &key);
}

static void start_member(unsigned last)
{
	door_init(&door);
	door_was_member(&door);
	door_start(&door);
	meet(1, view());
	door_attach(&door, conns[1], 1, last);
	ping(1);
	make_term(2, 2);
}

/* With rows for 2 up to `last`, all linked. */
static void start_leader(unsigned last)
{
	door_init_alone(&door);
	door_start(&door);
	for (unsigned number = 2; number <= last; number++) {
		conns[number] = door_join(&door, number);
		meet(number, view());
	}
	ledger_copy(&door.ledger, view());
	make_term(2, 2);
}

static void end(void)
{
	memset(conns, 0, sizeof(conns));
	ledger_done(&later);
	door_done(&door);
}

/* ---- following */

TEST(a_version_must_be_of_its_term)
{
	struct sign_key key = sign_key_of(NEW_KEY + 2);

	start_member(LAST);
	later.version = UINT64_C(1) << 50;
	ledger_sign(&later, &key);
	meet(1, &later);
	CHECK_UINT(term_after(0), 1);
	end();
}

TEST(no_restart_leads_back_or_sideways)
{
	start_member(LAST);
	meet(1, &later);
	CHECK_UINT(term_after(0), 2);
	part(1);
	door.saved[door.n_saved++] = (struct record){ .type = RECORD_VIEW }; /* a reboot */
	memset(conns, 0, sizeof(conns));
	door_again(&door);
	meet(2, &door.ledger);
	meet(3, &door.ledger);
	CHECK_UINT(term_after(10), 0);
	CHECK_UINT(door.core->member.conns.n_bans, 0);
	end();
}

TEST(a_term_key_signs_no_other_term)
{
	struct ledger_config config;

	start_member(LAST);
	config = later.config;
	config.term_pk = view()->config.term_pk;
	ledger_put_config(&later, &config);
	ledger_rehash(&later);
	sign_as_leader(&later);
	part(1);
	door_again(&door); /* so that it accepts a full copy */
	meet(2, &later);
	CHECK(term_after(0) < 2);
	CHECK(door_said(&door, "node-2 sent a forged ledger"));
	end();
}

TEST(a_relay_may_change_its_term_in_a_transfer)
{
	start_member(LAST);
	meet(1, &later);
	send_rows(1, 0, 1);
	make_term(3, 3);
	CHECK_UINT(term_after(0), 3);
	end();
}

TEST(the_leader_gives_way_at_a_fork)
{
	const struct door_sent *sent;

	start_member(LAST);
	door_wait(&door, 100);
	door_forget(&door);
	door.ledger.digest++;
	meet(1, &door.ledger);
	sent = door_sent(&door, conns[1], MESSAGE_FEED);
	CHECK(!sent || !sent->message.feed.want);
	end();
}

/* ---- the leader */

TEST(a_leader_yields_to_a_higher_term)
{
	start_leader(3);
	part(3);
	meet(2, &later);
	CHECK_UINT(term_after(0), 2);
	CHECK(!ledger_writer_is_active(door.core->node.writer));
	CHECK_UINT(door.n_records[STORE_LEADER], 0);
	end();
}

TEST(without_its_last_link_the_leader_asks_again)
{
	start_leader(2);
	part(2);
	door_wait(&door, 60000);
	CHECK(warns(&door, "hears no other member"));
	meet(20, &later);
	meet(2, view());
	(void)door_join(&door, 7);
	door_wait(&door, CATCH_UP_LINKED_MS - 1);
	CHECK(!row_by_number(view(), 7));
	door_wait(&door, 1);
	CHECK(row_by_number(view(), 7));
	end();
}

TEST(a_witness_of_another_value_is_waited_for)
{
	start_leader(2);
	part(2);
	door.ledger.digest++;
	meet(2, &door.ledger);
	CHECK(!catch_up_is_done(&door.core->leader));
	meet(2, view());
	CHECK(catch_up_is_done(&door.core->leader));
	end();
}

TEST(a_returning_leader_waits_among_rivals)
{
	struct hello hello;

	start_leader(2);
	election_begin(&door.core->leader, view(), 0);
	door_step(
		&door,
		door_answer(&door,
			    &door.core->node.out.actions.items[door.core->node.out.actions.n - 1]));
	door_close(&door, door_join(&door, 7));
	CHECK(view()->version > later.version);
	part(2);
	meet(7, view());
	hello = door_hello_of(&door, 2);
	hello.term_pk = later.config.term_pk;
	hello.ledger_version = later.version;
	conns[2] = door_accept(&door, hello);
	meet(2, &later);
	CHECK(!catch_up_is_done(&door.core->leader));
	/* It ends the tie, but not again at once. */
	for (int i = 0; i < 20 && term_after(2) == 2; i++)
		continue;
	make_term(2, 3);
	CHECK_UINT(term_after(8), 3);
	CHECK_UINT(term_after(4), 4);
	end();
}

TEST(a_late_successor_asks_first)
{
	start_member(LAST);
	must(&door.ledger, (struct command){ .uid = uid_of(1),
					     .op = COMMAND_LEADER,
					     .term.leader = uid_of(DOOR_SELF) });
	door_show(&door, conns[1], 0);
	CHECK_UINT(term_after(8), 1);
	CHECK_UINT(term_after(4), 2);
	end();
}

static void write_elsewhere(unsigned number)
{
	must(&door.ledger, attach_of(number, door_hello_of(&door, number).name));
	sign_as_leader(&door.ledger);
}

TEST(a_leader_that_went_back_begins_on_the_newest)
{
	start_leader(3);
	write_elsewhere(7);
	meet(2, &door.ledger);
	send_rows(2, 0, 1);
	part(2);
	meet(2, &door.ledger);
	CHECK_UINT(term_after(4), 1);
	write_elsewhere(8);
	CHECK_UINT(term_after(10), 2);
	CHECK(row_by_number(view(), 8));
	make_term(DOOR_SELF, 3); /* a clone answers in kind */
	meet(2, &later);
	meet(3, &later);
	meet(7, &later);
	meet(8, &later);
	CHECK_UINT(term_after(2), 3);
	end();
}

static void type(struct leader_request typed)
{
	struct request request = { .type = REQUEST_LEADER, .client = 9, .leader = &typed };

	door_step(&door, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(only_the_node_that_was_asked_can_agree)
{
	struct message yes = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_OK };

	start_leader(3);
	type((struct leader_request){ .successor = "node-2" });
	REQUIRE(door_sent(&door, conns[2], MESSAGE_COMMAND));
	yes.reply.seq = door_sent(&door, conns[2], MESSAGE_COMMAND)->message.command.seq;
	door_hear(&door, conns[3], &yes);
	CHECK_UINT(term_after(26), 1);
	CHECK_STR(door.answer.text, "the ledger has not moved: no answer from node-2");
	door_hear(&door, conns[2], &yes);
	CHECK(ledger_writer_is_active(door.core->node.writer));
	end();
}

TEST(a_leader_leaves_only_to_a_willing_successor)
{
	struct message no = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_DENIED };
	struct message question = { .type = MESSAGE_COMMAND,
				    .command = { .uid = uid_of(2), .op = COMMAND_LEADER } };

	start_leader(2);
	(void)door_ask(&door, REQUEST_LEAVE, "");
	door_wait(&door, 1);
	REQUIRE(door_sent(&door, conns[2], MESSAGE_COMMAND));
	no.reply.seq = door_sent(&door, conns[2], MESSAGE_COMMAND)->message.command.seq;
	door_hear(&door, conns[2], &no);
	door_hear(&door, conns[2], &question);
	CHECK_STR(door_sent(&door, conns[2], MESSAGE_REPLY)->message.reply.text,
		  "it leaves the cluster");
	CHECK_UINT(term_after(12), 1);
	CHECK(ledger_writer_is_active(door.core->node.writer));
	CHECK_STR(door.answer.text,
		  "this node stays in the cluster: no other node has taken over the ledger yet");
	end();
}

TEST(an_interrupted_force_is_cancelled)
{
	start_member(LAST);
	part(1);
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(7), 1);
	door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = 9 });
	CHECK_UINT(term_after(20), 1);
	end();
}

TEST(a_forced_leader_begins_on_the_newest_version)
{
	start_member(LAST);
	part(1);
	type((struct leader_request){ .successor = "node-2", .force = true });
	CHECK_UINT(term_after(6), 1);
	CHECK_INT(door.answer.code, ANSWER_FAILED);
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(8), 1);
	write_elsewhere(20);
	meet(2, &door.ledger);
	CHECK_UINT(term_after(12), 2);
	CHECK(door.answer.code == ANSWER_OK && row_by_number(view(), 20));
	end();
}

TEST(a_force_that_failed_begins_no_term_later)
{
	start_member(LAST);
	part(1);
	door.refused_stores = 1u << STORE_LEADER;
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(17), 1);
	CHECK_STR(door.answer.text, "this node could not store the ledger");
	door.refused_stores = 0;
	CHECK_UINT(term_after(30), 1);
	end();
}

TEST(a_leader_waits_while_its_key_is_contested)
{
	start_leader(2);
	door_tell(&door, conns[2], door_member_of(2, 1, 1));
	CHECK_UINT(term_after(12), 1);
	door_tell(&door, conns[2], door_member_of(DOOR_SELF, 9, 1));
	(void)door_join(&door, 7);
	CHECK(!row_by_number(view(), 7));
	door_tell(&door, conns[2], door_member_of(DOOR_SELF, 9, 2));
	CHECK(!ledger_writer_is_active(door.core->node.writer));
	end();
}

TEST(a_node_without_connections_misses_its_leader)
{
	start_member(LAST);
	door_tell(&door, conns[1], door_member_of(1, 1, 1));
	part(1);
	door_wait(&door, 6000);
	CHECK(warns(&door, "the leader node-1 is missing"));
	end();
}

TEST(a_liar_cannot_use_up_the_terms_of_a_shared_store)
{
	start_leader(3);
	door.core->node.settings.k8s = door.core->replica.trust.obeys_store = true;
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_STR(door.answer.text, "the ledger is in a shared store");
	make_term(2, 1000);
	meet(2, &later);
	CHECK_UINT(term_after(40), 1);
	make_term(2, 5);
	CHECK_UINT(term_after(40), 6);
	end();
}

TEST(a_starting_leader_trusts_its_log_only_so_far)
{
	struct record seen = { .type = RECORD_NODE };

	for (int behind = 0; behind < 2; behind++) {
		door_init(&door);
		seen.node = (struct record_node){ .cluster = door.ledger.config.cluster,
						  .term_pk = door.ledger.config.term_pk,
						  .term = 1,
						  .range = door.settings.range,
						  .block_len = BLOCK_LEN,
						  .confirmed_in = behind ? 99 : 1 };
		door_step(&door, (struct event){ .type = EVENT_SAVED, .saved = &seen });
		start_as_leader(&door, config_of(20), 7);
		CHECK(ledger_writer_is_active(door.core->node.writer) == !behind);
		CHECK(behind || warns(&door, "hears no other member"));
		end();
	}
}
