/* SPDX-License-Identifier: Apache-2.0 */
/* The same machine is proven, never claimed (protocol.md 2.1). */
#include <sodium/crypto_generichash.h>

#include "base/text.h"
#include "doors.h"

static void attach_with(struct ledger *ledger, unsigned number, const char *name,
			struct machine_proof proof)
{
	struct command command = attach_of(number, name, 0, 1, 1);

	command.attach.proof = proof;
	must(ledger, command);
}

/* A new identity asks for the name node-a, from the address of number `at`. */
static bool is_recognised(struct ledger *ledger, struct machine_proof proof, unsigned at)
{
	struct command command = attach_of(9, "node-a", ledger->version, 2, 1);
	struct reply reply;
	struct ledger copy = { 0 };

	command.attach.proof = proof;
	command.observed.found = at == 1 ? FOUND_ITSELF : FOUND_AWAY;
	ledger_copy(&copy, ledger);
	(void)ledger_apply(&copy, &command, &reply);
	ledger_done(&copy);
	return reply.outcome == OUTCOME_OK;
}

static void the_row_keeps_a_hash_which_is_no_proof(void)
{
	struct ledger ledger = ledger_of(20);
	struct machine_proof copied = { 0 };
	char hex[33];

	attach_with(&ledger, 1, "node-a", proof_of(1));
	memcpy(copied.b, row_by_number(&ledger, 1)->machine.b, sizeof(struct machine));
	text_hex(hex, copied.b, sizeof(struct machine));
	CHECK_STR(hex, "d45b2d383f0c68f7ada5512a48a7ac62"); /* by Python's hashlib */
	CHECK(!is_recognised(&ledger, copied, 1));
	ledger_done(&ledger);
}

static void a_proof_counts_until_two_rows_share_it(void)
{
	struct ledger ledger = ledger_of(20);

	attach_with(&ledger, 1, "node-a", proof_of(1));
	attach_with(&ledger, 2, "node-b", proof_of(2));
	CHECK(is_recognised(&ledger, proof_of(1), 1));
	CHECK(!is_recognised(&ledger, proof_of(2), 1));
	CHECK(!is_recognised(&ledger, proof_of(1), 9)); /* a clone */
	attach_with(&ledger, 3, "node-c", proof_of(1));
	CHECK(!is_recognised(&ledger, proof_of(1), 1));
	ledger_done(&ledger);
}

static void two_missing_proofs_do_not_match(void)
{
	struct ledger ledger = ledger_of(20);

	attach_with(&ledger, 1, "node-a", (struct machine_proof){ 0 });
	CHECK(!is_recognised(&ledger, (struct machine_proof){ 0 }, 1));
	ledger_done(&ledger);
}

static void an_attach_without_a_proof_keeps_the_machine(void)
{
	struct ledger ledger = ledger_of(20);
	struct command command;

	attach_with(&ledger, 1, "node-a", proof_of(1));
	command = attach_of(1, "node-a", ledger.version, 2, 1);
	command.attach.proof = (struct machine_proof){ 0 };
	must(&ledger, command);
	CHECK(is_recognised(&ledger, proof_of(1), 1));
	ledger_done(&ledger);
}

static struct machine_proof bound_to(const struct ledger_config *config,
				     struct machine_proof secret)
{
	struct machine_proof proof;
	uint8_t seed[32];

	(void)crypto_generichash(seed, 32, config->cluster.b, 16, secret.b, 32);
	memcpy(proof.b, sign_key_from_seed(seed).pk.b, 32);
	return proof;
}

static void expect_sent(uint64_t key_id, struct machine_proof secret, bool has_proof)
{
	struct machine_proof expected = { 0 };
	struct message hello = { .type = MESSAGE_HELLO };
	struct event event = {
		.type = EVENT_CONN_ACCEPTED,
		.conn = { .conn = CONN_ACCEPTED_BIT | 1, .from = endpoint_of(1), .key_id = key_id }
	};
	const struct door_sent *sent;
	struct door door;

	door_init(&door);
	door.settings.machine_proof = secret;
	if (has_proof)
		expected = bound_to(&door.ledger.config, secret);
	door.settings.keys = (struct key_ids){ 2, { 77, KEY_ID_NONE } };
	door_start(&door);
	door_step(&door, event);
	event.type = EVENT_CONN_SECURED;
	door_step(&door, event);
	hello.hello = door_hello_of(&door, 1);
	door_hear(&door, event.conn.conn, &hello);
	door_attach(&door, event.conn.conn, 1, 1);
	sent = door_sent(&door, event.conn.conn, MESSAGE_COMMAND);
	REQUIRE(sent);
	CHECK_MEM(&sent->message.command.attach.proof, &expected, sizeof(expected));
	door_done(&door);
}

static void only_an_encrypted_link_carries_the_proof(void)
{
	expect_sent(KEY_ID_NONE, proof_of(DOOR_SELF), false);
}

static void the_proof_is_bound_to_cluster_and_term_key(void)
{
	expect_sent(77, proof_of(DOOR_SELF), true);
	expect_sent(77, (struct machine_proof){ 0 }, false);
}

int main(void)
{
	RUN(the_row_keeps_a_hash_which_is_no_proof);
	RUN(a_proof_counts_until_two_rows_share_it);
	RUN(two_missing_proofs_do_not_match);
	RUN(only_an_encrypted_link_carries_the_proof);
	RUN(the_proof_is_bound_to_cluster_and_term_key);
	RUN(an_attach_without_a_proof_keeps_the_machine);
	return check_report();
}
