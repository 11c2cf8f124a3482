/* SPDX-License-Identifier: Apache-2.0 */
/* Who may change the ledger, and what may lower encryption. test/system/admin has real clusters. */
#include "tokens.h"

static struct command set_of(unsigned number, struct set_setting set)
{
	return (struct command){ .uid = uid_of(number), .seq = 1, .op = COMMAND_SET, .set = set };
}

TEST(a_raise_undoes_no_verb_and_lowers_nothing)
{
	struct ledger ledger = ledger_of(20);
	struct command raise =
		set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_ALL, true });

	must(&ledger, set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_OFF }));
	apply(&ledger, raise, false);
	raise.set.seen = UINT64_MAX;
	apply(&ledger, raise, false);
	raise.set.seen = ledger.version;
	must(&ledger, raise);
	raise.set.value = ENCRYPT_PREFER;
	apply(&ledger, raise, false);
	apply(&ledger, set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_ALL + 1 }), false);
	CHECK_INT(apply(&ledger, set_of(1, (struct set_setting){ SETTING_COUNT }), false).outcome,
		  OUTCOME_DENIED);
	apply(&ledger, set_of(1, (struct set_setting){ SETTING_MAX_BLOCKS, 0 }), false);
	apply(&ledger,
	      set_of(1, (struct set_setting){ SETTING_MAX_BLOCKS, ledger_max_blocks(&ledger) }),
	      false);
	CHECK_INT(ledger.config.encrypt, ENCRYPT_ALL);
	ledger_done(&ledger);
}

TEST(only_a_member_outside_kubernetes_sends_commands)
{
	struct command set = set_of(11, (struct set_setting){ SETTING_MAX_BLOCKS, 3 });
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	CHECK_INT(command_from(&door, 11, set), OUTCOME_DENIED);
	door_done(&door);
	start_leader(&door, false, false);
	join_proven(&door, 11);
	CHECK_INT(command_from(&door, 11, set), OUTCOME_FENCED);
	door_done(&door);
}

/* Node 11 holds the Lease, and renews it. */
static void set_beside_a_holder(struct door *door)
{
	door_set(door, SETTING_MAX_BLOCKS, 3);
	for (int s = 0; s < 27 && door->n_answers == 0; s++) {
		if (strcmp(api.lease.holder, "node-11") == 0)
			api_touch(&api.lease);
		door_wait(door, 1000);
	}
	CHECK_UINT(door->n_answers, 1);
}

TEST(in_kubernetes_the_lease_decides)
{
	struct door door;

	start_leader(&door, false, false);
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.lease);
	door_wait(&door, 10000);
	CHECK(!ledger_writer_is_active(door.core->node.writer));
	api.failing = 1 << CALL_WRITE_LEASE;
	set_beside_a_holder(&door);
	CHECK(door.answer.run_on && api.value.config.max_blocks == 0);
	api.failing = 0;
	set_beside_a_holder(&door);
	CHECK(door.answer.code == ANSWER_OK && api.value.config.max_blocks == 3);
	door_done(&door);
}

static void restart_with(struct door *door, enum encrypt_rule rule)
{
	door->settings.encrypt = rule;
	door_again(door);
	tell_nodes(door, 5, 11, 0);
	offer_store(door);
	for (int s = 0; s < 70; s++)
		wait(door, 1000);
}

TEST(a_manifest_raises_nothing_while_a_node_lacks_it)
{
	struct door door;

	start_leader(&door, false, false);
	join_proven(&door, 11);
	door.settings.encrypt = ENCRYPT_ALL;
	door_again(&door);
	tell_nodes(&door, 5, 11, 1);
	offer_store(&door);
	for (int s = 0; s < 70; s++)
		wait(&door, 1000);
	CHECK(ledger_writer_is_active(door.core->node.writer));
	CHECK_INT(api.value.config.encrypt, ENCRYPT_OFF);
	door_done(&door);
}

TEST(a_manifest_raises_the_rule_and_only_the_verb_lowers_it)
{
	struct store_call backup = { .type = CALL_WRITE_LEDGER };
	struct door door;

	start_alone(&door);
	backup.head = api.ledger.head;
	ledger_all_rows(&api.value, &door.saved_arena, &backup.rows);
	restart_with(&door, ENCRYPT_ALL);
	CHECK_INT(door_set(&door, SETTING_ENCRYPT, ENCRYPT_OFF), ANSWER_FAILED);
	CHECK_INT(api.value.config.encrypt, ENCRYPT_ALL);
	backup.replaces = api.ledger.revision;
	CHECK_INT(api_write(&api.ledger, &backup), CALL_DONE);
	restart_with(&door, ENCRYPT_OFF);
	CHECK(!door_said(&door, "rule is 'off'"));
	CHECK_INT(api.value.config.encrypt, ENCRYPT_ALL);
	CHECK_INT(door_set(&door, SETTING_ENCRYPT, ENCRYPT_OFF), ANSWER_OK);
	restart_with(&door, ENCRYPT_OFF);
	CHECK_INT(door.core->route.transports.wg_policy.rule, ENCRYPT_OFF);
	door_done(&door);
}

static enum answer_code restore(struct door *door, const struct feed *saved, bool force)
{
	struct request request = { REQUEST_RESTORE, .client = 1, .saved = saved, .force = force };

	door->n_answers = 0;
	door_step(door, (struct event){ .type = EVENT_REQUEST, .request = &request });
	door_wait(door, 11000);
	CHECK_UINT(door->n_answers, 1);
	return door->answer.code;
}

TEST(a_restore_needs_a_true_and_newest_ledger)
{
	struct feed saved;
	struct door door;

	door_init(&door);
	door_start(&door);
	must(&door.ledger, attach_of(1, "node-1"));
	sign_as_leader(&door.ledger);
	ledger_feed_next(&door.ledger, 0, 0, SIZE_MAX, &door.saved_arena, &saved);
	saved.signature.b[0] ^= 1;
	CHECK_INT(restore(&door, &saved, true), ANSWER_FAILED);
	saved.signature.b[0] ^= 1;
	CHECK_INT(restore(&door, &saved, false), ANSWER_FAILED);
	CHECK_INT(restore(&door, &saved, true), ANSWER_OK);
	CHECK_INT(restore(&door, &saved, true), ANSWER_FAILED);
	door_done(&door);
}

TEST(older_policies_replace_none)
{
	struct door door;

	door_init_alone(&door);
	door_start(&door);
	door.core->node.floor.policies_in = 99;
	door_set(&door, SETTING_MAX_BLOCKS, 3);
	CHECK(door.core->policy.store.followed < door.core->node.view.config.changed);
	door_done(&door);
}
