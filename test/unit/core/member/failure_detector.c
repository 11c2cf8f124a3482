/* SPDX-License-Identifier: Apache-2.0 */
/* Doubts, help and suspicions of one core (protocol.md 2.6). */
#include "core/member/private.h"

#include "lib/harness.h"

/* The core has a link with X and with the members after it, and none with FAR. */
enum { X = 10, A, B, C, D, FAR };

static struct harness harness;
static unsigned n_linked, n_silent; /* both from X on */

static uint32_t link_of(unsigned number)
{
	return CONN_ACCEPTED_BIT | (number - X + 1);
}

/* The core's dials never end, so they open no checks. */
static void wait_s(int seconds)
{
	for (int i = 0; i < seconds; i++) {
		harness_wait(&harness, 1000);
		for (unsigned number = X + n_silent; number < X + n_linked; number++)
			harness_receive(&harness, link_of(number),
					&(struct message){ .type = MESSAGE_PING });
	}
}

static void start_among(unsigned conns, unsigned last, int seconds)
{
	n_linked = conns;
	n_silent = 0;
	harness_init(&harness);
	harness_start(&harness);
	for (unsigned number = X; number < X + conns; number++) {
		(void)harness_accept(&harness, harness_hello(&harness, number));
		if (number == X)
			harness_attach(&harness, link_of(X), X, last);
	}
	harness_attach(&harness, link_of(X), SELF, SELF);
	for (unsigned number = X; number < X + conns; number++)
		harness_receive_member(&harness, link_of(X), member_update_of(number, 1, 1));
	wait_s(seconds);
	harness_clear(&harness);
}

static Weft__Local__Peer shown(unsigned number)
{
	const Weft__Local__Status *report = harness_status(&harness);
	struct uid uid = uid_of(number);
	size_t i = 0;

	while (!uid_eq((const void *)report->peers[i]->uid.data, &uid))
		REQUIRE(++i < report->n_peers);
	return *report->peers[i];
}

static size_t n_helper_messages(void)
{
	return harness_count_sent(&harness, MESSAGE_HELPER);
}

static void hear_helper(uint32_t conn, unsigned target, bool answer, bool reachable)
{
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_HELPER,
					   .helper = { uid_of(target), answer, reachable } });
}

static void hear_suspicion(unsigned from, unsigned target, uint64_t version, unsigned reporter,
			   unsigned signer)
{
	struct member_update update = member_update_of(target, 1, version);
	struct suspicion suspicion = { uid_of(reporter),
				       row_by_number(&harness.ledger, reporter)->sign_pk,
				       { { 0 } } };
	struct sign_key key = sign_key_of(signer);
	struct statement statement;

	update.suspicion = &suspicion;
	suspicions_statement(&update, &harness.ledger.config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	harness_receive_member(&harness, link_of(from), update);
}

static void lose_x(void)
{
	harness_close(&harness, link_of(X));
	wait_s(2);
}

/* In the first minute, when the lost link raises no check. No dial can fail afterwards. */
TEST(a_member_whose_address_is_taken_goes_down)
{
	struct endpoint peer = endpoint_of(X);
	uint32_t conn;

	start_among(1, X, 5);
	harness_step(&harness,
		     (struct event){ .type = EVENT_PEERS,
				     .peers = { .n = 1, .peers = &peer, .trouble = "" } });
	harness_close(&harness, link_of(X));
	REQUIRE(harness.n_dials == 1);
	harness_connect(&harness, harness.dials[0].conn, harness_hello(&harness, FAR));
	harness_close(&harness, harness.dials[0].conn);
	while (harness.n_dials == 1)
		harness_wait(&harness, 100);
	conn = harness.dials[1].conn;
	harness_connect(&harness, conn, harness_hello(&harness, FAR));
	for (int i = 0; i < 75; i++) {
		harness_receive(&harness, conn, &(struct message){ .type = MESSAGE_PING });
		harness_wait(&harness, 1000);
	}
	CHECK_INT(shown(X).state, LIVENESS_DOWN);
	harness_done(&harness);
}

/* This machine was reinstalled under another name, and X is its former agent. */
TEST(a_member_at_our_own_address_goes_down)
{
	struct member_update former = member_update_of(X, 1, 2);

	start_among(1, X, 5);
	former.body.control = endpoint_of(SELF);
	harness_receive_member(&harness, link_of(X), former);
	harness_close(&harness, link_of(X));
	for (int i = 0; i < 75; i++) {
		harness_wait(&harness, 1000);
		if (harness.n_dials) /* it reaches ourselves */
			harness_connect(&harness, harness.dials[0].conn,
					harness_hello(&harness, SELF));
		harness_clear(&harness);
	}
	CHECK_INT(shown(X).state, LIVENESS_DOWN);
	harness_done(&harness);
}

TEST(silence_becomes_suspect_then_down)
{
	start_among(5, D, 60);
	n_silent = 1;
	wait_s(8);
	CHECK_UINT(n_helper_messages(), 0);
	wait_s(1);
	CHECK_UINT(n_helper_messages(), 3);
	for (unsigned number = A; number <= D; number++) /* the fourth has no say */
		if (!harness_last_sent(&harness, link_of(number), MESSAGE_HELPER))
			hear_helper(link_of(number), X, true, true);
	for (unsigned number = A; number <= D; number++)
		hear_helper(link_of(number), X, true, false);
	wait_s(4);
	CHECK_INT(shown(X).state, LIVENESS_SUSPECT);
	wait_s(1);
	CHECK_INT(shown(X).state, LIVENESS_DOWN);
	CHECK_UINT(shown(X).since_ms, 5000);
	CHECK_UINT(harness.n_forwards, 0);
	harness_done(&harness);
}

TEST(one_yes_is_a_path_fault)
{
	start_among(4, C, 60);
	lose_x();
	for (int i = 0; i < 3; i++)
		hear_helper(link_of(A), X, true, false);
	hear_helper(link_of(B), X, true, true);
	for (int second = 1; second < 30; second++) {
		wait_s(1);
		for (size_t i = 0; i < harness.n_dials; i++)
			harness_close(&harness, harness.dials[i].conn);
	}
	CHECK_UINT(n_helper_messages(), 3);
	CHECK_INT(shown(X).state, LIVENESS_ALIVE);
	CHECK_SCREEN(shown(X).why);
	(void)harness_accept(&harness, harness_hello(&harness, X));
	CHECK_STR(shown(X).why, "");
	harness_done(&harness);
}

TEST(silent_helpers_prove_nothing)
{
	for (int says_no = 0; says_no < 2; says_no++) {
		start_among(4, C, 60);
		lose_x();
		if (says_no)
			hear_helper(link_of(A), X, true, false);
		wait_s(3);
		CHECK_STR(liveness_name(shown(X).state), says_no ? "suspect" : "alive");
		harness_done(&harness);
	}
}

TEST(one_helper_suffices_in_a_large_cluster)
{
	start_among(2, X + DETECTOR_ALONE_MAX, 60);
	lose_x();
	hear_helper(link_of(A), X, true, false);
	wait_s(1);
	CHECK_INT(shown(X).state, LIVENESS_SUSPECT);
	harness_done(&harness);
}

TEST(a_newer_record_ends_the_check)
{
	start_among(2, A, 60);
	lose_x();
	harness_receive_member(&harness, link_of(A), member_update_of(X, 2, 1));
	hear_helper(link_of(A), X, true, false);
	CHECK_INT(shown(X).state, LIVENESS_ALIVE);
	harness_done(&harness);
}

TEST(one_reporter_suffices_only_in_a_small_cluster_after_a_minute)
{
	static const struct {
		unsigned last;
		int seconds;
		const char *state;
	} cases[] = { { X, 60, "suspect" }, { X, 50, "alive" }, { X + 7, 60, "alive" } };

	for (size_t i = 0; i < 3; i++) {
		start_among(1, cases[i].last, cases[i].seconds);
		harness_receive(&harness, link_of(X),
				&(struct message){ .type = MESSAGE_BYE,
						   .bye.reason = BYE_LEAVING });
		lose_x();
		wait_s(3);
		CHECK_STR(liveness_name(shown(X).state), cases[i].state);
		harness_done(&harness);
	}
}

TEST(the_loss_of_most_links_mutes)
{
	for (unsigned lost = 2; lost <= 3; lost++) {
		start_among(4, C, 60);
		n_silent = lost;
		wait_s(10);
		CHECK_UINT(n_helper_messages(), lost == 2 ? 4 : 0);
		harness_done(&harness);
	}
}

TEST(a_lagging_loop_waits_longer_for_a_while)
{
	for (int rested = 0; rested < 2; rested++) {
		start_among(4, C, 60);
		harness.now.ms += 4000;
		wait_s(rested ? 11 : 1);
		lose_x();
		CHECK_UINT(n_helper_messages(), rested ? 3 : 0);
		wait_s(2);
		CHECK_UINT(n_helper_messages(), 3);
		harness_done(&harness);
	}
}

TEST(a_helper_needs_fresh_evidence)
{
	start_among(2, A, 1);
	for (int speaks = 0; speaks < 2; speaks++) {
		hear_helper(link_of(A), X, false, false);
		CHECK(harness_last_sent(&harness, link_of(X), MESSAGE_HELPER));
		if (speaks)
			hear_helper(link_of(X), X, true, true);
		harness_wait(&harness, 2000);
		REQUIRE(n_helper_messages() == 2);
		CHECK_INT(harness_last_sent(&harness, link_of(A), MESSAGE_HELPER)
				  ->message.helper.reachable,
			  speaks);
		harness_clear(&harness);
	}
	hear_helper(link_of(A), SELF, false, false);
	CHECK_UINT(n_helper_messages(), 1);
	harness_done(&harness);
}

TEST(a_helper_dials_once_in_ten_seconds)
{
	start_among(5, FAR, 1);
	hear_suspicion(A, FAR, 1, A, A); /* so that the core does not dial it for itself */
	harness_clear(&harness);
	for (unsigned second = 0; second <= 10; second++) {
		hear_helper(link_of(X + second % 5), FAR, false, false);
		CHECK_UINT(harness.n_dials, second < 10 ? 1 : 2);
		wait_s(1);
	}
	harness_connect(&harness, harness.dials[1].conn, harness_hello(&harness, FAR));
	CHECK(harness_last_sent(&harness, link_of(X), MESSAGE_HELPER)->message.helper.reachable);
	harness_done(&harness);
}

TEST(questions_are_limited)
{
	start_among(2, A, 1);
	hear_helper(harness_accept(&harness, harness_hello(&harness, 99)), X, false, false);
	CHECK_UINT(n_helper_messages(), 0);
	wait_s(8);
	for (int i = 0; i < 100; i++)
		hear_helper(link_of(A), X, false, false);
	CHECK_UINT(n_helper_messages(), 8);
	harness_done(&harness);
}

TEST(only_the_target_withdraws)
{
	start_among(3, B, 1);
	hear_suspicion(A, X, 1, A, A);
	hear_suspicion(B, X, 1, B, B);
	harness_wait(&harness, 100);
	CHECK(harness_last_sent(&harness, link_of(X), MESSAGE_DELTA));
	harness_clear(&harness);
	harness_receive_member(&harness, link_of(A), member_update_of(X, 1, 1));
	CHECK(harness_last_sent(&harness, link_of(A), MESSAGE_DELTA));
	CHECK_SCREEN(shown(X).why);
	harness_receive_member(&harness, link_of(X), member_update_of(X, 1, 2));
	hear_suspicion(A, X, 1, A, A);
	CHECK_INT(shown(X).state, LIVENESS_ALIVE);
	CHECK_UINT(shown(X).since_ms, 0);
	hear_suspicion(B, X, 2, A, B);
	CHECK_INT(shown(X).state, LIVENESS_ALIVE);
	CHECK_SCREEN(harness_bye(&harness, link_of(B))->text);
	harness_done(&harness);
}

TEST(one_suspicion_a_second)
{
	start_among(2, 40, 1);
	for (unsigned last = 27; last < 30; last++) {
		for (unsigned number = 20; number <= 40; number++)
			hear_suspicion(X, number, 1, A, A);
		hear_suspicion(X, 40, 1, A, X); /* not even verified */
		CHECK(!harness_last_sent(&harness, link_of(X), MESSAGE_BYE));
		CHECK_INT(shown(last).state, LIVENESS_SUSPECT);
		CHECK_INT(shown(last + 1).state, LIVENESS_ALIVE);
		wait_s(1);
	}
	wait_s(6);
	CHECK_INT(shown(20).state, LIVENESS_SUSPECT); /* two digits: 10 s */
	wait_s(1);
	CHECK_INT(shown(20).state, LIVENESS_DOWN);
	harness_done(&harness);
}

TEST(a_suspicion_ends_with_its_reporters_row)
{
	uint64_t before;

	start_among(3, B, 1);
	before = harness.ledger.version;
	hear_suspicion(X, B, 1, A, A);
	must_apply(&harness.ledger, command_of(A, 1, COMMAND_LEAVE));
	harness_receive_ledger(&harness, link_of(X), before);
	hear_suspicion(X, B, 1, A, A);
	wait_s(2);
	CHECK_INT(shown(B).state, LIVENESS_ALIVE);
	CHECK(!harness_last_sent(&harness, link_of(X), MESSAGE_BYE));
	CHECK_INT(shown(A).state, LIVENESS_LEFT);
	CHECK_UINT(shown(A).since_ms, 2000);
	harness_done(&harness);
}

TEST(checks_are_paced)
{
	start_among(12, X + 11, 60);
	n_silent = 6;
	wait_s(9);
	CHECK_UINT(n_helper_messages(), 4 * 3);
	wait_s(1);
	CHECK_UINT(n_helper_messages(), 5 * 3);
	harness_done(&harness);
}

TEST(a_relay_that_knows_another_key_is_no_forger)
{
	struct suspicion suspicion = { .reporter = uid_of(A) };
	struct member_update update = member_update_of(X, 1, 1);

	start_among(3, B, 1);
	update.suspicion = &suspicion;
	harness_receive_member(&harness, link_of(B), update);
	CHECK_INT(shown(X).state, LIVENESS_ALIVE);
	CHECK(!harness_last_sent(&harness, link_of(B), MESSAGE_BYE));
	harness_done(&harness);
}

TEST(the_digest_covers_suspicions)
{
	uint64_t before;

	start_among(2, A, 1);
	wait_s(4);
	before = harness_last_sent(&harness, link_of(A), MESSAGE_PING)->message.ping.members_digest;
	hear_suspicion(A, X, 1, A, A);
	wait_s(4);
	CHECK(harness_last_sent(&harness, link_of(A), MESSAGE_PING)->message.ping.members_digest !=
	      before);
	harness_done(&harness);
}

/* The liar repeats the numbers and the signature of our record, with another nonce in the body. */
TEST(a_false_body_does_not_make_us_keep_our_own_suspicion)
{
	struct member_update own;
	struct message message = { .type = MESSAGE_DELTA, .delta = { 1, &own } };
	struct sign_key key = sign_key_of(A);
	struct suspicion suspicion = { .reporter = uid_of(A), .key = key.pk };
	const struct sent_message *answer;
	struct statement statement;
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	start_among(3, B, 1);
	harness_receive_member(&harness, link_of(A), member_update_of(SELF, 1, 1));
	own = harness_last_sent(&harness, link_of(A), MESSAGE_DELTA)->members[0];
	own.suspicion = &suspicion;
	suspicions_statement(&own, &harness.ledger.config.cluster, &statement);
	suspicion.signature = sign_statement(&key, &statement);
	own.body.nonce++;
	own.raw = member_codec.encode(&own.body, &arena);
	harness_receive(&harness, link_of(A), &message);
	CHECK(harness_bans(&harness, A));
	own.body.nonce--; /* as an honest relay brings it */
	own.raw = member_codec.encode(&own.body, &arena);
	harness_receive(&harness, link_of(B), &message);
	wait_s(30);
	answer = harness_last_sent(&harness, link_of(X), MESSAGE_DELTA);
	REQUIRE(answer != NULL);
	CHECK_UINT(answer->members[0].version, own.version + 1);
	CHECK(answer->members[0].suspicion == NULL);
	arena_done(&arena);
	harness_done(&harness);
}

TEST(dials_for_others_leave_us_our_own)
{
	start_among(5, FAR + 3, 1);
	for (unsigned number = FAR; number <= FAR + 3; number++) {
		hear_suspicion(A, number, 1, A, A);
		hear_helper(link_of(A), number, false, false);
	}
	CHECK_UINT(harness.n_dials, 4);
	harness_clear(&harness);
	harness_attach(&harness, link_of(A), 1, 1); /* the leader, for which a command waits */
	CHECK(harness.n_dials == 1 && harness.dials[0].to.ip[3] == 1);
	harness_done(&harness);
}

TEST(a_beaten_record_does_not_return)
{
	start_among(2, A, 1);
	for (uint64_t i = 1; i <= 3; i++) {
		harness_receive_member(&harness, link_of(X),
				       member_update_of(X, 1, 1 + i % 3 * (UINT64_MAX / 3)));
		wait_s(1);
	}
	CHECK(harness_last_sent(&harness, link_of(A), MESSAGE_DELTA)->members[0].version != 1);
	harness_done(&harness);
}

TEST(links_of_one_address_do_not_mute_us)
{
	uint32_t conns[5];

	start_among(4, 30, 60);
	for (unsigned i = 0; i < 5; i++) {
		struct hello hello = harness_hello(&harness, 20 + i);

		hello.listen = endpoint_of(20);
		conns[i] = harness_accept(&harness, hello);
	}
	for (unsigned i = 0; i < 5; i++)
		harness_close(&harness, conns[i]);
	wait_s(20);
	lose_x();
	wait_s(20);
	CHECK(n_helper_messages() > 0);
	harness_done(&harness);
}
