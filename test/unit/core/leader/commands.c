/* SPDX-License-Identifier: Apache-2.0 */
/* Which commands a leader accepts, and how many. */
#include "core/private.h"

#include "doors.h"

static uint64_t session_of(const struct door *door, unsigned number)
{
	return epoch_of(core_inspect_view(door->core), number);
}

static void found(struct door *door)
{
	door_init_alone(door);
	door_start(door);
	door_wait(door, 100);
}

/* Over a new link each time. */
static enum outcome send_after(struct door *door, struct hello hello, struct command command)
{
	const struct door_sent *reply;
	uint32_t conn;

	if (command.op == COMMAND_ATTACH && !command.attach.proof_signature.b[0]) {
		struct machine_proof secret = command.attach.proof;

		machine_prove(&secret, &door->settings.new_cluster, &command);
	}
	hello.uid = command.uid;
	conn = door_accept(door, hello);
	door_forget(door);
	door_hear(door, conn, &(struct message){ .type = MESSAGE_COMMAND, .command = command });
	door_close(door, conn);
	reply = door_sent(door, conn, MESSAGE_REPLY);
	REQUIRE(reply != NULL);
	return reply->message.reply.outcome;
}

/* From the address of number `from`. */
static enum outcome send_from(struct door *door, unsigned from, struct command command)
{
	return send_after(door, door_hello_of(door, from), command);
}

static enum outcome join_from(struct door *door, unsigned from, unsigned number)
{
	return send_from(door, from, attach_of(number, door_hello_of(door, number).name, 0, 1, 1));
}

static void eight_commands_then_one_a_second(void)
{
	struct door door;

	found(&door);
	CHECK_INT(join_from(&door, 2, 2), OUTCOME_OK);
	CHECK_INT(join_from(&door, 3, 3), OUTCOME_OK);
	for (unsigned seq = 1; seq <= 9; seq++)
		CHECK_INT(send_from(&door, 10 + seq, acquire_of(2, session_of(&door, 2), seq, 1)),
			  seq <= 8 ? OUTCOME_OK : OUTCOME_BUSY);
	CHECK_INT(send_from(&door, 3, acquire_of(3, session_of(&door, 3), 1, 1)), OUTCOME_OK);
	door_wait(&door, 1000);
	CHECK_INT(send_from(&door, 2, acquire_of(2, session_of(&door, 2), 9, 1)), OUTCOME_OK);
	CHECK_INT(send_from(&door, 2, acquire_of(2, session_of(&door, 2), 10, 1)), OUTCOME_BUSY);
	door_done(&door);
}

static void guests_of_one_address_share_a_quota_and_only_attach(void)
{
	struct door door;

	found(&door);
	for (unsigned i = 0; i < 9; i++)
		CHECK_INT(send_from(&door, 2, acquire_of(10 + i, 1, 1, 1)),
			  i < 8 ? OUTCOME_DENIED : OUTCOME_BUSY);
	door_done(&door);
}

static void an_address_gets_eight_names_then_one_an_hour(void)
{
	struct door door;

	found(&door);
	/* A name that is in use costs nothing. */
	CHECK_INT(send_from(&door, 2, attach_of(9, "node-5", session_of(&door, 5), 1, 1)),
		  OUTCOME_DENIED);
	for (unsigned number = 10; number < 18; number++) {
		CHECK_INT(join_from(&door, 2, number), OUTCOME_OK);
		CHECK_INT(
			send_from(&door, 2,
				  command_of(number, session_of(&door, number), 1, COMMAND_LEAVE)),
			OUTCOME_OK);
		door_wait(&door, 1000);
	}
	CHECK_INT(join_from(&door, 2, 20), OUTCOME_DENIED);
	CHECK_INT(send_from(&door, 2, attach_of(20, "node-10", session_of(&door, 10), 2, 1)),
		  OUTCOME_DENIED);
	CHECK_INT(send_from(&door, 2, attach_of(10, "node-10", session_of(&door, 10), 2, 1)),
		  OUTCOME_OK);
	CHECK_INT(join_from(&door, 3, 3), OUTCOME_OK);
	door.now = instant_add_ms(door.now, COMMANDS_NAME_INTERVAL_MS);
	CHECK_INT(join_from(&door, 2, 20), OUTCOME_OK);
	CHECK_INT(join_from(&door, 2, 21), OUTCOME_DENIED);
	door_done(&door);
}

static enum outcome join_from_lan(struct door *door, uint8_t high, uint8_t low, unsigned number)
{
	struct hello hello = door_hello_of(door, number);

	hello.listen = endpoint_at((struct ip){ { 0xfd, [11] = high, [15] = low }, 16 }, 6785);
	door_wait(door, 1000);
	return send_after(door, hello, attach_of(number, hello.name, 0, 1, 1));
}

static void found_on_ipv6(struct door *door)
{
	struct underlay underlay = { .have = true, .ip = { { 0xfd, 1 }, 16 }, .mtu = 1500 };

	found(door);
	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* Its port is open to IPv6 too, and each host has all of fe80::/64. */
static void a_cluster_on_ipv4_counts_a_lan_of_ipv6_as_one_address(void)
{
	struct door door;

	found(&door);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&door, 0, i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_DENIED);
	door_done(&door);
}

static void a_lan_of_ipv6_gets_256_names_then_one_an_hour(void)
{
	struct door door;

	found_on_ipv6(&door);
	/* The refusals among these must not count. */
	for (unsigned i = 0; i < 2 * QUOTA_BURST; i++)
		(void)join_from_lan(&door, 0, 0, 1000 + i);
	for (unsigned i = QUOTA_BURST; i < 256; i++)
		CHECK_INT(join_from_lan(&door, 0, (uint8_t)i, 100 + i), OUTCOME_OK);
	CHECK_INT(join_from_lan(&door, 0, 1, 2000), OUTCOME_DENIED);
	CHECK_INT(join_from_lan(&door, 0, 1, 2000), OUTCOME_DENIED);
	door_wait(&door, COMMANDS_NAME_INTERVAL_MS);
	CHECK_INT(join_from_lan(&door, 0, 1, 2000), OUTCOME_OK);
	CHECK_INT(join_from_lan(&door, 0, 2, 2001), OUTCOME_DENIED);
	door_done(&door);
}

static void a_lan_of_ipv6_has_many_nodes_but_not_endless_names(void)
{
	struct door door;

	found_on_ipv6(&door);
	for (uint8_t i = 10; i < 30; i++)
		CHECK_INT(join_from_lan(&door, i, 0, i), OUTCOME_OK);
	for (uint8_t i = 0; i <= QUOTA_BURST; i++)
		CHECK_INT(join_from_lan(&door, i, 100 - i, 40u + i),
			  i < QUOTA_BURST ? OUTCOME_OK : OUTCOME_DENIED);
	door_done(&door);
}

/* ---- the search for the session that an ATTACH would end; test/sim/lives.c has the table */

static struct command reboot_of_2(struct door *door, unsigned number)
{
	struct command command = attach_of(number, "node-2", session_of(door, 2), 7 + number, 7);

	command.attach.proof = proof_of(2);
	return command;
}

/* How often the agent asks from address 9 until the leader decides. Its own stamp is a lie. */
static unsigned count_attaches(int64_t pause_ms, bool original_greets, enum outcome expected)
{
	enum outcome outcome = OUTCOME_BUSY;
	struct hello hello;
	struct door door;
	unsigned n = 0;

	found(&door);
	CHECK_INT(join_from(&door, 2, 2), OUTCOME_OK);
	hello = door_hello_of(&door, 2);
	hello.boot = boot_of(1);
	for (; outcome == OUTCOME_BUSY && n < 30; n++) {
		outcome = send_from(&door, 9, reboot_of_2(&door, 2));
		if (original_greets)
			door_close(&door, door_accept(&door, hello));
		door_wait(&door, pause_ms);
	}
	CHECK_INT(outcome, expected);
	door_done(&door);
	return n;
}

static void silence_counts_only_while_the_leader_listens(void)
{
	CHECK_UINT(count_attaches(1000, false, OUTCOME_OK), 16);
	CHECK_UINT(count_attaches(9000, false, OUTCOME_OK), 9);
	CHECK_UINT(count_attaches(20000, false, OUTCOME_BUSY), 30);
	CHECK_UINT(count_attaches(1000, true, OUTCOME_DENIED), 2);
}

static void the_leader_dials_the_old_address(void)
{
	struct hello hello;
	struct door door;

	found(&door);
	hello = door_hello_of(&door, 2);
	CHECK_INT(join_from(&door, 2, 2), OUTCOME_OK);
	REQUIRE(door.n_dials == 1); /* from the cache; its back-off keeps ordinary dials away */
	door_close(&door, door.dials[0].conn);
	CHECK_INT(send_from(&door, 9, reboot_of_2(&door, 2)), OUTCOME_BUSY);
	CHECK(door.n_dials > 0 && endpoint_eq(&door.dials[0].to, &hello.listen));
	door_done(&door);
}

/* A new uid on the machine of node-2 asks until the leader decides, and answers its dials. */
static enum outcome take_over(struct door *door, unsigned number, uint32_t living_link)
{
	uint64_t seen = core_inspect_view(door->core)->version;
	struct command command = attach_of(number, "node-2", seen, number, 7);
	struct hello hello = door_hello_of(door, 2);
	enum outcome outcome = OUTCOME_BUSY;

	hello.uid = uid_of(number);
	command.attach.proof = proof_of(2);
	for (int second = 0; outcome == OUTCOME_BUSY && second < 30; second++) {
		outcome = send_from(door, 2, command);
		door_wait(door, 1000);
		for (size_t i = 0; i < door->n_dials; i++) {
			door_reach(door, door->dials[i].conn, hello);
			door_close(door, door->dials[i].conn);
		}
		if (living_link && second == 8)
			door_hear(door, living_link, &(struct message){ .type = MESSAGE_PING });
	}
	return outcome;
}

static void found_with_2(struct door *door)
{
	found(door);
	CHECK_INT(join_from(door, 2, 2), OUTCOME_OK);
	door_close(door, door->dials[0].conn);
}

static void a_living_link_wins_against_the_dial(void)
{
	struct hello hello;
	struct door door;

	found_with_2(&door);
	hello = door_hello_of(&door, 2);
	hello.boot = boot_of(1);
	CHECK_INT(take_over(&door, 10, door_accept(&door, hello)), OUTCOME_DENIED);
	door_done(&door);
}

static void a_new_uid_costs_a_name(void)
{
	struct door door;

	found_with_2(&door);
	for (unsigned n = 2; n <= 9; n++)
		CHECK_INT(take_over(&door, 10 + n, 0), n <= 8 ? OUTCOME_OK : OUTCOME_DENIED);
	door_done(&door);
}

/* Each leader has seen the proof. */
static void a_proof_counts_for_its_own_uid_alone(void)
{
	struct command seen = attach_of(2, "node-2", 0, 1, 1), thief;
	struct machine_proof secret = seen.attach.proof;
	struct door door;

	found_with_2(&door);
	machine_prove(&secret, &door.settings.new_cluster, &seen);
	thief = attach_of(10, "node-2", session_of(&door, 2), 1, 2);
	thief.attach.proof = seen.attach.proof;
	thief.attach.proof_signature = seen.attach.proof_signature;
	CHECK_INT(send_from(&door, 2, thief), OUTCOME_DENIED);
	machine_prove(&secret, &door.settings.new_cluster, &thief);
	CHECK_INT(send_from(&door, 2, thief), OUTCOME_BUSY);
	door_done(&door);
}

static void an_interrupted_command_is_dropped(void)
{
	struct reclaim forget = { .name = "node-2", .epoch = 99 };
	struct request requests[] = {
		{ .type = REQUEST_FORGET, .client = 1, .forget = &forget },
		{ .type = REQUEST_RANGE, .client = 2, .range = { 0x0a200000, 16 } },
	};

	for (uint32_t gone = 1; gone <= 2; gone++) {
		const struct ledger *view;
		struct door door;

		door_init_alone(&door);
		door_start(&door);
		(void)door_join(&door, 2);
		catch_up_ask(&door.core->leader); /* the leader waits for node-2 */
		for (size_t i = 0; i < 2; i++)
			door_step(&door,
				  (struct event){ .type = EVENT_REQUEST, .request = &requests[i] });
		door_step(&door, (struct event){ .type = EVENT_REQUEST_GONE, .client = gone });
		door_wait(&door, 60000);
		view = core_inspect_view(door.core);
		CHECK((ledger_peer(view, "node-2")->status == PEER_ATTACHED) == (gone == 1));
		CHECK((view->config.range.len == 16) == (gone == 1));
		door_done(&door);
	}
}

int main(void)
{
	RUN(a_cluster_on_ipv4_counts_a_lan_of_ipv6_as_one_address);
	RUN(a_lan_of_ipv6_gets_256_names_then_one_an_hour);
	RUN(a_lan_of_ipv6_has_many_nodes_but_not_endless_names);
	RUN(eight_commands_then_one_a_second);
	RUN(guests_of_one_address_share_a_quota_and_only_attach);
	RUN(an_address_gets_eight_names_then_one_an_hour);
	RUN(silence_counts_only_while_the_leader_listens);
	RUN(the_leader_dials_the_old_address);
	RUN(a_living_link_wins_against_the_dial);
	RUN(a_new_uid_costs_a_name);
	RUN(a_proof_counts_for_its_own_uid_alone);
	RUN(an_interrupted_command_is_dropped);
	return check_report();
}
