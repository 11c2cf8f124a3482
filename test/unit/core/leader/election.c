/* SPDX-License-Identifier: Apache-2.0 */
/* Which later term a core follows, and when it begins one. test/sim/leaders.c has whole
 * clusters. */
#include "core/ledger/private.h"
#include "core/private.h"
#include "lib/neighbours.h"

enum { LAST = 9, NEW_KEY = 77 };

static struct harness harness;
static struct ledger later;
static uint32_t conns[32]; /* by number; 0: none */
static const struct ledger *shows[32];

static const struct ledger *view(void)
{
	return core_inspect_view(harness.core);
}

static void ping(unsigned number)
{
	struct message message = { .type = MESSAGE_PING,
				   .ping = { .ledger_version = shows[number]->version,
					     .ledger_digest = shows[number]->digest } };

	harness_receive(&harness, conns[number], &message);
}

static void send_rows(unsigned number, uint64_t after, size_t bytes)
{
	struct message message = { .type = MESSAGE_FEED };
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	ledger_feed_next(shows[number], after, 0, bytes, &arena, &message.feed);
	harness_receive(&harness, conns[number], &message);
	arena_done(&arena);
}

static void meet(unsigned number, const struct ledger *ledger)
{
	struct hello hello = harness_hello(&harness, number);

	hello.ledger_version = ledger->version;
	if (!conns[number])
		conns[number] = harness_accept(&harness, hello);
	shows[number] = ledger;
	ping(number);
}

static void part(unsigned number)
{
	harness_close(&harness, conns[number]);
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
		harness_clear(&harness);
		harness_wait(&harness, 2000);
	}
}

static void make_term(unsigned leader, uint64_t term)
{
	struct sign_key key = sign_key_of(NEW_KEY + (unsigned)term);
	struct sign_key own = sign_key_of(leader);
	struct command command = { .uid = uid_of(leader),
				   .op = COMMAND_LEADER,
				   .observed.leader_key = &own };
	struct reply reply;

	ledger_copy(&later, &harness.ledger);
	command.term = (struct term_change){ .term = term, .term_pk = key.pk };
	CHECK(ledger_apply(&later, &command, &reply));
	ledger_sign(&later, &key);
}

static void start_member(unsigned last)
{
	harness_init(&harness);
	harness_was_member(&harness);
	harness_start(&harness);
	meet(1, view());
	harness_attach(&harness, conns[1], 1, last);
	ping(1);
	make_term(2, 2);
}

/* With rows for 2 up to `last`, all linked. */
static void start_leader(unsigned last)
{
	harness_init_alone(&harness);
	harness_start(&harness);
	for (unsigned number = 2; number <= last; number++) {
		conns[number] = harness_join(&harness, number);
		meet(number, view());
	}
	ledger_copy(&harness.ledger, view());
	make_term(2, 2);
}

static void end(void)
{
	memset(conns, 0, sizeof(conns));
	ledger_done(&later);
	harness_done(&harness);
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
	harness.saved[harness.n_saved++] = (struct record){ .type = RECORD_VIEW }; /* a reboot */
	memset(conns, 0, sizeof(conns));
	harness_restart(&harness);
	meet(2, &harness.ledger);
	meet(3, &harness.ledger);
	CHECK_UINT(term_after(10), 0);
	CHECK_UINT(harness.core->member.conns.n_bans, 0);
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
	harness_restart(&harness); /* so that it accepts a full copy */
	meet(2, &later);
	CHECK(term_after(0) < 2);
	CHECK(harness_bans(&harness, 2));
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
	const struct sent_message *sent;

	start_member(LAST);
	harness_wait(&harness, 100);
	harness_clear(&harness);
	harness.ledger.digest++;
	meet(1, &harness.ledger);
	sent = harness_last_sent(&harness, conns[1], MESSAGE_FEED);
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
	CHECK(!ledger_writer_is_active(harness.core->node.writer));
	CHECK_UINT(harness.n_records[STORE_LEADER], 0);
	end();
}

TEST(without_its_last_link_the_leader_asks_again)
{
	start_leader(2);
	part(2);
	harness_wait(&harness, 60000);
	CHECK_WARNING(&harness, FAULT_LEADER);
	meet(20, &later);
	meet(2, view());
	(void)harness_join(&harness, 7);
	harness_wait(&harness, CATCH_UP_LINKED_MS - 1);
	CHECK(!row_by_number(view(), 7));
	harness_wait(&harness, 1);
	CHECK(row_by_number(view(), 7));
	end();
}

TEST(a_witness_of_another_value_is_waited_for)
{
	start_leader(2);
	part(2);
	harness.ledger.digest++;
	meet(2, &harness.ledger);
	CHECK(!catch_up_is_done(&harness.core->leader));
	meet(2, view());
	CHECK(catch_up_is_done(&harness.core->leader));
	end();
}

TEST(a_returning_leader_waits_among_rivals)
{
	struct hello hello;

	start_leader(2);
	election_begin(&harness.core->leader, view(), 0);
	harness_step(&harness,
		     answer_to(&harness, &harness.core->node.out.actions
						  .items[harness.core->node.out.actions.n - 1]));
	harness_close(&harness, harness_join(&harness, 7));
	CHECK(view()->version > later.version);
	part(2);
	meet(7, view());
	hello = harness_hello(&harness, 2);
	hello.term_pk = later.config.term_pk;
	hello.ledger_version = later.version;
	conns[2] = harness_accept(&harness, hello);
	meet(2, &later);
	CHECK(!catch_up_is_done(&harness.core->leader));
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
	must_apply(&harness.ledger, (struct command){ .uid = uid_of(1),
						      .op = COMMAND_LEADER,
						      .term.leader = uid_of(SELF) });
	harness_receive_ledger(&harness, conns[1], 0);
	CHECK_UINT(term_after(8), 1);
	CHECK_UINT(term_after(4), 2);
	end();
}

static void write_elsewhere(unsigned number)
{
	struct command attach = attach_of(number, harness_hello(&harness, number).name);

	attach.observed.is_node = true; /* so it needs no token */
	must_apply(&harness.ledger, attach);
	sign_as_leader(&harness.ledger);
}

TEST(a_leader_that_went_back_begins_on_the_newest)
{
	start_leader(3);
	write_elsewhere(7);
	meet(2, &harness.ledger);
	send_rows(2, 0, 1);
	part(2);
	meet(2, &harness.ledger);
	CHECK_UINT(term_after(4), 1);
	write_elsewhere(8);
	CHECK_UINT(term_after(10), 2);
	CHECK(row_by_number(view(), 8));
	make_term(SELF, 3); /* a clone answers in kind */
	meet(2, &later);
	meet(3, &later);
	meet(7, &later);
	meet(8, &later);
	CHECK_UINT(term_after(2), 3);
	end();
}

static void type(struct leader_request typed)
{
	struct request request = { .type = REQUEST_LEADER, .client = 9, .leader = typed };

	harness_step(&harness, (struct event){ .type = EVENT_REQUEST, .request = &request });
}

TEST(only_the_node_that_was_asked_can_agree)
{
	struct message yes = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_OK };

	start_leader(3);
	type((struct leader_request){ .successor = "node-2" });
	REQUIRE(harness_last_sent(&harness, conns[2], MESSAGE_COMMAND));
	yes.reply.seq = harness_last_sent(&harness, conns[2], MESSAGE_COMMAND)->message.command.seq;
	harness_receive(&harness, conns[3], &yes);
	CHECK_UINT(term_after(26), 1);
	CHECK_SCREEN(harness.answer.text);
	harness_receive(&harness, conns[2], &yes);
	CHECK(ledger_writer_is_active(harness.core->node.writer));
	end();
}

TEST(a_leader_leaves_only_to_a_willing_successor)
{
	struct message no = { .type = MESSAGE_REPLY, .reply.outcome = OUTCOME_DENIED };
	struct message question = { .type = MESSAGE_COMMAND,
				    .command = { .uid = uid_of(2), .op = COMMAND_LEADER } };

	start_leader(2);
	(void)harness_request(&harness, REQUEST_LEAVE, "");
	harness_wait(&harness, 1);
	REQUIRE(harness_last_sent(&harness, conns[2], MESSAGE_COMMAND));
	no.reply.seq = harness_last_sent(&harness, conns[2], MESSAGE_COMMAND)->message.command.seq;
	harness_receive(&harness, conns[2], &no);
	harness_receive(&harness, conns[2], &question);
	CHECK_SCREEN(harness_last_sent(&harness, conns[2], MESSAGE_REPLY)->message.reply.text);
	CHECK_UINT(term_after(12), 1);
	CHECK(ledger_writer_is_active(harness.core->node.writer));
	CHECK_SCREEN(harness.answer.text);
	end();
}

TEST(an_interrupted_force_is_cancelled)
{
	start_member(LAST);
	part(1);
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(7), 1);
	harness_step(&harness, (struct event){ .type = EVENT_REQUEST_GONE, .client = 9 });
	CHECK_UINT(term_after(20), 1);
	end();
}

TEST(a_forced_leader_begins_on_the_newest_version)
{
	start_member(LAST);
	part(1);
	type((struct leader_request){ .successor = "node-2", .force = true });
	CHECK_UINT(term_after(6), 1);
	CHECK_INT(harness.answer.code, ANSWER_FAILED);
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(8), 1);
	write_elsewhere(20);
	meet(2, &harness.ledger);
	CHECK_UINT(term_after(12), 2);
	CHECK(harness.answer.code == ANSWER_OK && row_by_number(view(), 20));
	end();
}

TEST(a_force_that_failed_begins_no_term_later)
{
	start_member(LAST);
	part(1);
	harness.refused_stores = 1u << STORE_LEADER;
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_UINT(term_after(17), 1);
	CHECK_SCREEN(harness.answer.text);
	harness.refused_stores = 0;
	CHECK_UINT(term_after(30), 1);
	end();
}

TEST(a_leader_waits_while_its_key_is_contested)
{
	start_leader(2);
	harness_receive_member(&harness, conns[2], member_update_of(2, 1, 1));
	CHECK_UINT(term_after(12), 1);
	harness_receive_member(&harness, conns[2], member_update_of(SELF, 9, 1));
	(void)harness_join(&harness, 7);
	CHECK(!row_by_number(view(), 7));
	harness_receive_member(&harness, conns[2], member_update_of(SELF, 9, 2));
	CHECK(!ledger_writer_is_active(harness.core->node.writer));
	end();
}

TEST(a_node_without_connections_misses_its_leader)
{
	start_member(LAST);
	harness_receive_member(&harness, conns[1], member_update_of(1, 1, 1));
	part(1);
	harness_wait(&harness, 6000);
	CHECK(harness_has_fault(&harness, FAULT_LEADER_MISSING));
	end();
}

TEST(a_liar_cannot_use_up_the_terms_of_a_shared_store)
{
	start_leader(3);
	harness.core->node.settings.k8s = harness.core->replica.trust.obeys_store = true;
	type((struct leader_request){ .successor = "", .force = true });
	CHECK_SCREEN(harness.answer.text);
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
		harness_init(&harness);
		seen.node = (struct record_node){ .cluster = harness.ledger.config.cluster,
						  .term_pk = harness.ledger.config.term_pk,
						  .term = 1,
						  .range = harness.settings.range,
						  .block_len = BLOCK_LEN,
						  .confirmed_in = behind ? 99 : 1 };
		harness_step(&harness, (struct event){ .type = EVENT_SAVED, .saved = &seen });
		start_as_leader(&harness, config_of(20), 7);
		CHECK(ledger_writer_is_active(harness.core->node.writer) == !behind);
		if (!behind)
			CHECK_WARNING(&harness, FAULT_LEADER);
		end();
	}
}
