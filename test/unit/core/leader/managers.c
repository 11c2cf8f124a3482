/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a thief can do with the key of an ordinary node or of a former manager, and what a token
 * admits. Number 1 has created the cluster. Number 2 is an honest node, and 3 is stolen.
 */
#include "core/private.h"

#include "base/array.h"
#include "lib/neighbours.h"

enum { THIEF = 3, NEW_KEY = TERM_KEY + 1 };

static struct harness h;

static const struct ledger *view(void)
{
	return core_inspect_view(h.core);
}

static bool is_manager(const struct ledger *ledger, unsigned number)
{
	struct uid uid = uid_of(number);

	return managers_include(&ledger->config, &uid);
}

static enum outcome apply_as(unsigned leader, struct ledger *ledger, struct command command)
{
	struct sign_key key = sign_key_of(leader);
	struct reply reply;

	command.observed.leader_key = &key;
	command.observed.operator_node = uid_of(leader);
	(void)ledger_apply(ledger, &command, &reply);
	return reply.outcome;
}

static struct command role_of(unsigned number, bool manager)
{
	struct command command = { .op = COMMAND_ROLE, .role.manager = manager };

	snprintf(command.role.name, sizeof(command.role.name), "node-%u", number);
	return command;
}

static void set_role(unsigned leader, struct ledger *ledger, unsigned number, bool manager)
{
	CHECK_INT(apply_as(leader, ledger, role_of(number, manager)), OUTCOME_OK);
}

static enum outcome begin_term(struct ledger *ledger, unsigned number, uint64_t term)
{
	struct command command = command_of(number, 0, COMMAND_LEADER);

	command.term = (struct term_change){ .term = term, .term_pk = sign_key_of(NEW_KEY).pk };
	return apply_as(number, ledger, command);
}

static enum outcome join(unsigned number, unsigned token, uint32_t wall_s)
{
	struct command command = attach_of(number, harness_hello(&h, number).name);

	command.seq = h.ledger.version;
	command.observed.token = sign_key_of(token).pk;
	command.observed.wall_s = wall_s;
	return apply_as(1, &h.ledger, command);
}

static void create_ledger(void)
{
	struct promotion first = { .uid = uid_of(1), .key = sign_key_of(1).pk, .since = 1 };
	struct token token = { .key = sign_key_of(TOKEN_KEY).pk };
	struct ledger_config config;

	harness_init(&h);
	config = h.ledger.config;
	config.promotions = &first;
	config.tokens = &token;
	config.n_promotions = config.n_tokens = 1;
	ledger_done(&h.ledger);
	ledger_create(&h.ledger, &config);
	for (unsigned number = 1; number <= 9; number++)
		CHECK_INT(join(number, TOKEN_KEY, 0), OUTCOME_OK);
}

/* Returns the connection with the leader. */
static uint32_t start_member(void)
{
	uint32_t conn;

	harness_start(&h);
	conn = accept_peer(&h, 1);
	harness_receive_ledger(&h, conn, 0);
	REQUIRE(view()->version == h.ledger.version);
	return conn;
}

/* Shows the core a ledger of a new term, and frees it. Returns true if the core follows. */
static bool follows(struct ledger *later, unsigned from)
{
	struct hello hello = harness_hello(&h, from);
	struct message message = { .type = MESSAGE_FEED };
	struct sign_key key = sign_key_of(NEW_KEY);
	SCOPED_ARENA(arena);

	hello.cluster = later->config.cluster;
	hello.term_pk = key.pk;
	hello.ledger_version = later->version;
	ledger_sign(later, &key);
	ledger_feed_next(later, 0, 0, 16384, &arena, &message.feed);
	harness_receive(&h, harness_accept(&h, hello), &message);
	ledger_done(later);
	return sign_pk_eq(&view()->config.term_pk, &key.pk);
}

static struct ledger copy_of(const struct ledger *ledger)
{
	struct ledger copy = { 0 };

	ledger_copy(&copy, ledger);
	return copy;
}

static struct ledger forge_term(const struct ledger *base, uint64_t term)
{
	struct ledger forged = copy_of(base);

	set_role(THIEF, &forged, THIEF, true);
	CHECK_INT(begin_term(&forged, THIEF, term), OUTCOME_OK);
	return forged;
}

/* ---- terms */

TEST(an_ordinary_node_cannot_invent_a_term)
{
	struct ledger forged;

	create_ledger();
	start_member();
	forged = forge_term(&h.ledger, LEDGER_TERM_MAX);
	CHECK(!follows(&forged, THIEF));
	CHECK_WARNING(&h, FAULT_LEADER);
	harness_restart(&h);
	forged = forge_term(&h.ledger, 2);
	CHECK(!follows(&forged, THIEF));
	harness_done(&h);
}

TEST(a_new_node_trusts_only_the_managers_of_its_token)
{
	struct ledger later;

	create_ledger();
	h.settings.admission.managers = managers_in_version(&h.ledger.config, 1);
	harness_start(&h);
	later = forge_term(&h.ledger, 2);
	CHECK(!follows(&later, THIEF));
	later = copy_of(&h.ledger);
	CHECK_INT(begin_term(&later, 1, 2), OUTCOME_OK);
	CHECK(follows(&later, 2));
	harness_done(&h);
}

TEST(a_demoted_manager_cannot_replay_its_promotion)
{
	struct ledger kept;

	create_ledger();
	set_role(1, &h.ledger, THIEF, true);
	kept = copy_of(&h.ledger);
	set_role(1, &h.ledger, THIEF, false);
	start_member();
	CHECK_INT(begin_term(&kept, THIEF, 2), OUTCOME_OK);
	CHECK(!follows(&kept, THIEF));
	harness_done(&h);
}

TEST(a_node_that_was_off_follows_managers_that_it_never_knew)
{
	struct ledger later;

	create_ledger();
	start_member();
	CHECK_INT(join(20, TOKEN_KEY, 0), OUTCOME_OK);
	later = copy_of(&h.ledger);
	set_role(1, &later, 2, true);
	CHECK_INT(begin_term(&later, 2, 2), OUTCOME_OK);
	set_role(2, &later, 1, false);
	set_role(2, &later, 20, true);
	CHECK_INT(begin_term(&later, 20, 3), OUTCOME_OK);
	set_role(20, &later, 2, false);
	CHECK(follows(&later, 20));
	harness_done(&h);
}

TEST(a_node_that_was_off_follows_the_ledger_into_kubernetes)
{
	struct command end = command_of(1, 0, COMMAND_LEADER);
	struct ledger later;

	create_ledger();
	start_member();
	later = copy_of(&h.ledger);
	end.term =
		(struct term_change){ .leader = uid_of(1), .shared = true, .to_kubernetes = true };
	CHECK(later.config.n_tokens > 0);
	CHECK_INT(apply_as(1, &later, end), OUTCOME_OK);
	CHECK_UINT(later.config.n_tokens, 0); /* their makers are no longer managers */
	CHECK_INT(begin_term(&later, 2, 2), OUTCOME_OK);
	CHECK(follows(&later, 2));
	harness_done(&h);
}

TEST(not_even_a_manager_can_date_policies_into_the_future)
{
	struct ledger later;

	create_ledger();
	start_member();
	later = copy_of(&h.ledger);
	later.config.policies_in = UINT64_MAX;
	CHECK_INT(begin_term(&later, 1, 2), OUTCOME_OK);
	CHECK(!follows(&later, 2));
	harness_done(&h);
}

/* ---- the core as the leader */

static uint32_t start_leader(void)
{
	harness_init_alone(&h);
	h.settings.admission.first_token.makes_manager = false;
	harness_start(&h);
	(void)harness_join(&h, 2);
	return harness_join(&h, THIEF);
}

TEST(an_invented_term_does_not_make_the_leader_begin_one)
{
	struct ledger forged;

	start_leader();
	forged = forge_term(view(), 5);
	CHECK(!follows(&forged, THIEF));
	harness_wait(&h, 11000);
	CHECK_UINT(view()->config.term, 1);
	harness_done(&h);
}

TEST(the_leader_takes_no_order_from_an_ordinary_node)
{
	uint32_t conn = start_leader();
	uint64_t version = view()->version;
	const struct command orders[] = {
		role_of(THIEF, true),
		{ .op = COMMAND_TOKEN },
		{ .op = COMMAND_POLICIES },
		{ .op = COMMAND_RECLAIM, .reclaim = { "node-2", uid_of(2) } },
		{ .op = COMMAND_SET, .set = { SETTING_ENCRYPT, ENCRYPT_ALL, .raise = true } },
		{ .op = COMMAND_MOVE, .move.name = "node-3" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(orders); i++) {
		struct message message = { .type = MESSAGE_COMMAND, .command = orders[i] };

		message.command.uid = uid_of(THIEF);
		harness_clear(&h);
		harness_receive(&h, conn, &message);
		CHECK_INT(harness_last_sent(&h, conn, MESSAGE_REPLY)->message.reply.outcome,
			  OUTCOME_DENIED);
	}
	CHECK_UINT(view()->version, version);
	harness_done(&h);
}

/* ---- connections */

static uint32_t knock(unsigned number, struct endorsement ticket, uint64_t version)
{
	struct hello hello = harness_hello(&h, number);

	hello.ticket = ticket;
	hello.ledger_version = version;
	harness_clear(&h);
	return harness_accept(&h, hello);
}

TEST(a_machine_that_has_not_joined_is_told_so)
{
	struct message order = { .type = MESSAGE_COMMAND,
				 .command = command_of(20, 0, COMMAND_TOKEN) };
	uint32_t conn;

	start_leader();
	conn = knock(20, ticket_of(uid_of(20)), 0);
	harness_receive(&h, conn, &order);
	CHECK(strstr(harness_last_sent(&h, conn, MESSAGE_REPLY)->message.reply.text,
		     "does not list"));
	harness_done(&h);
}

TEST(a_ticket_admits_only_its_own_key)
{
	uint32_t conn;

	create_ledger();
	start_member();
	CHECK_INT(harness_bye(&h, knock(20, ticket_of(uid_of(THIEF)), 0))->reason, BYE_STRANGER);
	conn = knock(20, ticket_of(uid_of(20)), 0);
	CHECK(harness_last_sent(&h, conn, MESSAGE_FEED));
	harness_done(&h);
}

TEST(a_stranger_that_claims_a_newer_ledger_learns_nothing)
{
	uint32_t conn;

	create_ledger();
	start_member();
	conn = knock(20, (struct endorsement){ 0 }, UINT32_MAX);
	for (int second = 0; second < 24; second++) {
		harness_receive(&h, conn,
				&(struct message){ .type = MESSAGE_FEED, .feed.want = true });
		harness_receive(&h, conn, &(struct message){ .type = MESSAGE_WANT_MEMBERS });
		harness_wait(&h, 1000);
	}
	CHECK(!harness_last_sent(&h, conn, MESSAGE_FEED) &&
	      !harness_last_sent(&h, conn, MESSAGE_DELTA));
	CHECK_INT(harness_bye(&h, conn)->reason, BYE_STRANGER);
	harness_done(&h);
}

TEST(a_forgotten_node_loses_its_connection_and_its_ticket)
{
	uint32_t leader, conn;

	create_ledger();
	leader = start_member();
	conn = knock(THIEF, ticket_of(uid_of(THIEF)), h.ledger.version);
	forget_node(&h.ledger, THIEF);
	harness_receive_ledger(&h, leader, view()->version);
	harness_wait(&h, 6000);
	CHECK_INT(harness_bye(&h, conn)->reason, BYE_STRANGER);
	CHECK_INT(harness_bye(&h, knock(THIEF, ticket_of(uid_of(THIEF)), 0))->reason, BYE_STRANGER);
	CHECK_INT(join(THIEF, TOKEN_KEY, 0), OUTCOME_DENIED);
	harness_done(&h);
}

/* ---- the ledger's rules */

TEST(a_token_has_a_time_and_a_number_of_uses)
{
	struct token token = { .key = sign_key_of(NEW_KEY).pk,
			       .expires_s = 100,
			       .max_uses = 1,
			       .makes_manager = true };

	create_ledger();
	apply_as(1, &h.ledger, (struct command){ .op = COMMAND_TOKEN, .token = token });
	CHECK_INT(join(20, NEW_KEY, 100), OUTCOME_DENIED);
	CHECK_INT(join(20, NEW_KEY, 99), OUTCOME_OK);
	CHECK_INT(join(21, NEW_KEY, 99), OUTCOME_DENIED);
	CHECK_INT(join(20, NEW_KEY, 100), OUTCOME_OK); /* a member needs none */
	CHECK(is_manager(&h.ledger, 20) && !is_manager(&h.ledger, 2));
	forget_node(&h.ledger, 20);
	CHECK(!is_manager(&h.ledger, 20));
	harness_done(&h);
}

static enum outcome make_token(unsigned manager, unsigned key)
{
	return apply_as(manager, &h.ledger,
			(struct command){ .op = COMMAND_TOKEN, .token.key = sign_key_of(key).pk });
}

TEST(tokens_end_with_the_role_of_their_maker)
{
	for (int is_forgotten = 0; is_forgotten < 2; is_forgotten++) {
		create_ledger();
		set_role(1, &h.ledger, THIEF, true);
		CHECK_INT(make_token(THIEF, NEW_KEY), OUTCOME_OK);
		CHECK_INT(make_token(1, NEW_KEY + 1), OUTCOME_OK);
		CHECK_INT(join(20, NEW_KEY, 0), OUTCOME_OK);
		if (is_forgotten)
			forget_node(&h.ledger, THIEF);
		else
			set_role(1, &h.ledger, THIEF, false);
		CHECK_INT(join(21, NEW_KEY, 0), OUTCOME_DENIED);
		CHECK_INT(make_token(THIEF, NEW_KEY), OUTCOME_DENIED);
		CHECK_INT(join(21, NEW_KEY + 1, 0), OUTCOME_OK);
		harness_done(&h);
	}
}

TEST(a_node_that_has_left_needs_a_later_token)
{
	create_ledger();
	must_apply(&h.ledger, command_of(THIEF, h.ledger.version, COMMAND_LEAVE));
	CHECK_INT(join(THIEF, TOKEN_KEY, 0), OUTCOME_DENIED);
	CHECK_INT(make_token(1, NEW_KEY), OUTCOME_OK);
	CHECK_INT(join(THIEF, NEW_KEY, 0), OUTCOME_OK);
	harness_done(&h);
}

TEST(a_node_that_leaves_or_ages_out_revokes_nothing)
{
	struct command aged = command_of(1, 0, COMMAND_RECLAIM);

	create_ledger();
	aged.reclaim = (struct reclaim){ "node-2", uid_of(2), .node_gone = true };
	must_apply(&h.ledger, aged);
	must_apply(&h.ledger, command_of(THIEF, h.ledger.version, COMMAND_LEAVE));
	CHECK_INT(join(2, TOKEN_KEY, 0), OUTCOME_OK);
	forget_node(&h.ledger, THIEF);
	CHECK_INT(join(THIEF, TOKEN_KEY, 0), OUTCOME_DENIED);
	harness_done(&h);
}

TEST(a_thief_neither_takes_a_name_nor_hides_behind_a_new_one)
{
	struct command rename, forget = command_of(1, 0, COMMAND_RECLAIM);

	create_ledger();
	rename = reattach_of(&h.ledger, THIEF, "node-2");
	rename.observed.silent = uid_of(2);
	apply_command(&h.ledger, rename, false);
	must_apply(&h.ledger, reattach_of(&h.ledger, THIEF, "other"));
	forget.reclaim = (struct reclaim){ "node-3", ledger_peer(&h.ledger, "node-3")->uid };
	CHECK_INT(apply_as(1, &h.ledger, forget), OUTCOME_DENIED);
	forget.reclaim.uid = uid_of(THIEF);
	must_apply(&h.ledger, forget);
	harness_done(&h);
}

TEST(a_role_or_a_revocation_needs_its_subject)
{
	create_ledger();
	forget_node(&h.ledger, THIEF);
	CHECK_INT(apply_as(1, &h.ledger, role_of(THIEF, true)), OUTCOME_DENIED);
	CHECK_INT(apply_as(1, &h.ledger, (struct command){ .op = COMMAND_REVOKE }), OUTCOME_DENIED);
	harness_done(&h);
}

TEST(a_ledger_in_kubernetes_has_no_roles)
{
	harness_init(&h);
	must_apply(&h.ledger, attach_of(2, "node-2"));
	CHECK_INT(apply_as(1, &h.ledger, role_of(2, false)), OUTCOME_DENIED);
	harness_done(&h);
}

TEST(only_a_manager_leads)
{
	struct command end = command_of(1, 0, COMMAND_LEADER);

	create_ledger();
	end.term.leader = uid_of(2);
	CHECK_INT(apply_as(1, &h.ledger, end), OUTCOME_DENIED);
	CHECK_INT(begin_term(&h.ledger, 2, 2), OUTCOME_DENIED);
	set_role(1, &h.ledger, 2, true);
	CHECK_INT(apply_as(1, &h.ledger, role_of(1, false)), OUTCOME_DENIED);
	harness_done(&h);
}

TEST(a_token_whose_maker_was_demoted_meanwhile_is_not_stored)
{
	struct command add = { .op = COMMAND_TOKEN, .token.key = sign_key_of(100).pk };

	create_ledger();
	set_role(1, &h.ledger, 2, true);
	set_role(1, &h.ledger, 2, false);
	CHECK_INT(apply_as(2, &h.ledger, add), OUTCOME_DENIED);
	harness_done(&h);
}

TEST(the_lists_are_bounded)
{
	create_ledger();
	for (int i = 0; i < 4 * PROMOTIONS_MAX; i++)
		set_role(1, &h.ledger, 2, i % 2 == 0);
	for (unsigned number = 2; number <= MANAGERS_MAX; number++)
		set_role(1, &h.ledger, number, true);
	CHECK_INT(apply_as(1, &h.ledger, role_of(9, true)), OUTCOME_DENIED);
	CHECK(is_manager(&h.ledger, 1));
	for (unsigned i = 1; i <= TOKENS_MAX; i++) {
		struct command add = { .op = COMMAND_TOKEN, .token.key = sign_key_of(100 + i).pk };

		CHECK_INT(apply_as(1, &h.ledger, add),
			  i < TOKENS_MAX ? OUTCOME_OK : OUTCOME_DENIED);
	}
	harness_done(&h);
}
