/* SPDX-License-Identifier: Apache-2.0 */
/* Who may change the ledger, and what may lower encryption. test/system/admin has real clusters. */
#include "core/private.h"
#include "lib/jwts.h"

static struct command set_of(unsigned number, struct set_setting set)
{
	return (struct command){ .uid = uid_of(number), .seq = 1, .op = COMMAND_SET, .set = set };
}

TEST(a_raise_undoes_no_verb_and_lowers_nothing)
{
	struct ledger ledger = ledger_of(20);
	struct command raise =
		set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_ALL, true });

	must_apply(&ledger, set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_AUTO }));
	apply_command(&ledger, raise, false);
	raise.set.seen = UINT64_MAX;
	apply_command(&ledger, raise, false);
	raise.set.seen = ledger.version;
	must_apply(&ledger, raise);
	raise.set.value = ENCRYPT_AUTO;
	apply_command(&ledger, raise, false);
	apply_command(&ledger, set_of(1, (struct set_setting){ SETTING_ENCRYPT, ENCRYPT_ALL + 1 }),
		      false);
	CHECK_INT(apply_command(&ledger, set_of(1, (struct set_setting){ SETTING_COUNT }), false)
			  .outcome,
		  OUTCOME_DENIED);
	apply_command(&ledger, set_of(1, (struct set_setting){ SETTING_MAX_BLOCKS, 0 }), false);
	apply_command(
		&ledger,
		set_of(1, (struct set_setting){ SETTING_MAX_BLOCKS, ledger_max_blocks(&ledger) }),
		false);
	CHECK_INT(ledger.config.encrypt, ENCRYPT_ALL);
	ledger_done(&ledger);
}

TEST(only_a_member_outside_kubernetes_sends_commands)
{
	struct command set = set_of(11, (struct set_setting){ SETTING_MAX_BLOCKS, 3 });
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	CHECK_INT(command_from(&h, 11, set), OUTCOME_DENIED);
	harness_done(&h);
	start_leader(&h, false, false);
	join_proven(&h, 11);
	CHECK_INT(command_from(&h, 11, set), OUTCOME_FENCED);
	harness_done(&h);
}

/* Node 11 holds the Lease, and renews it. */
static void set_beside_a_holder(struct harness *h)
{
	harness_set(h, SETTING_MAX_BLOCKS, 3);
	for (int s = 0; s < 27 && h->n_answers == 0; s++) {
		if (strcmp(api.lease.holder, "node-11") == 0)
			api_touch(&api.lease);
		harness_wait(h, 1000);
	}
	CHECK_UINT(h->n_answers, 1);
}

TEST(in_kubernetes_the_lease_decides)
{
	struct harness h;

	start_leader(&h, false, false);
	snprintf(api.lease.holder, sizeof(api.lease.holder), "node-11");
	api_touch(&api.lease);
	harness_wait(&h, 10000);
	CHECK(!ledger_writer_is_active(h.core->node.writer));
	api.failing = 1 << CALL_WRITE_LEASE;
	set_beside_a_holder(&h);
	CHECK(h.answer.run_on && api.value.config.max_blocks == 0);
	api.failing = 0;
	set_beside_a_holder(&h);
	CHECK(h.answer.code == ANSWER_OK && api.value.config.max_blocks == 3);
	harness_done(&h);
}

static void restart_with(struct harness *h, enum encrypt_rule rule)
{
	h->settings.encrypt = rule;
	harness_restart(h);
	fake_kube_send_nodes(h, 5, 11, 0);
	fake_kube_offer_store(h);
	for (int s = 0; s < 70; s++)
		fake_kube_wait(h, 1000);
}

TEST(a_manifest_raises_nothing_while_a_node_lacks_it)
{
	struct harness h;

	start_leader(&h, false, false);
	join_proven(&h, 11);
	h.settings.encrypt = ENCRYPT_ALL;
	harness_restart(&h);
	fake_kube_send_nodes(&h, 5, 11, 1);
	fake_kube_offer_store(&h);
	for (int s = 0; s < 70; s++)
		fake_kube_wait(&h, 1000);
	CHECK(ledger_writer_is_active(h.core->node.writer));
	CHECK_INT(api.value.config.encrypt, ENCRYPT_AUTO);
	harness_done(&h);
}

TEST(a_manifest_raises_the_rule_and_only_the_verb_lowers_it)
{
	struct store_call backup = { .type = CALL_WRITE_LEDGER };
	struct harness h;

	fake_kube_start_alone(&h);
	backup.head = api.ledger.head;
	ledger_all_rows(&api.value, &h.saved_arena, &backup.rows);
	restart_with(&h, ENCRYPT_ALL);
	CHECK_INT(harness_set(&h, SETTING_ENCRYPT, ENCRYPT_AUTO), ANSWER_FAILED);
	CHECK_INT(api.value.config.encrypt, ENCRYPT_ALL);
	backup.replaces = api.ledger.revision;
	CHECK_INT(api_write(&api.ledger, &backup), CALL_DONE);
	restart_with(&h, ENCRYPT_AUTO);
	CHECK(!harness_logged(&h, "'off'"));
	CHECK_INT(api.value.config.encrypt, ENCRYPT_ALL);
	CHECK_INT(harness_set(&h, SETTING_ENCRYPT, ENCRYPT_AUTO), ANSWER_OK);
	restart_with(&h, ENCRYPT_AUTO);
	CHECK_INT(h.core->route.wg.rule, ENCRYPT_AUTO);
	harness_done(&h);
}

static enum answer_code restore(struct harness *h, const struct feed *saved, bool force)
{
	struct request request = { REQUEST_RESTORE, .client = 1, .restore = { saved, force } };

	h->n_answers = 0;
	harness_step(h, (struct event){ .type = EVENT_REQUEST, .request = &request });
	harness_wait(h, 11000);
	CHECK_UINT(h->n_answers, 1);
	return h->answer.code;
}

TEST(a_restore_needs_a_true_and_newest_ledger)
{
	struct feed saved;
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	sign_as_leader(&h.ledger);
	ledger_feed_next(&h.ledger, 0, 0, SIZE_MAX, &h.saved_arena, &saved);
	saved.signature.b[0] ^= 1;
	CHECK_INT(restore(&h, &saved, true), ANSWER_FAILED);
	saved.signature.b[0] ^= 1;
	CHECK_INT(restore(&h, &saved, false), ANSWER_FAILED);
	CHECK_INT(restore(&h, &saved, true), ANSWER_OK);
	CHECK_INT(restore(&h, &saved, true), ANSWER_FAILED);
	harness_done(&h);
}

TEST(a_refused_restore_does_not_take_effect_later)
{
	struct feed saved;
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	harness_join(&h, 6);
	ledger_copy(&h.ledger, core_inspect_view(h.core));
	ledger_feed_next(&h.ledger, 0, 0, SIZE_MAX, &h.saved_arena, &saved);
	h.settings.init = false;
	harness_restart(&h);
	CHECK_INT(restore(&h, &saved, false), ANSWER_FAILED);
	harness_wait(&h, 60000);
	CHECK(!ledger_writer_is_active(h.core->node.writer));
	CHECK_INT(restore(&h, &saved, true), ANSWER_OK);
	harness_wait(&h, 1000);
	CHECK_INT(harness_set(&h, SETTING_MAX_BLOCKS, 3), ANSWER_OK);
	harness_done(&h);
}

TEST(older_policies_replace_none)
{
	struct harness h;

	harness_init_alone(&h);
	harness_start(&h);
	h.core->node.floor.policies_in = 99;
	harness_set(&h, SETTING_MAX_BLOCKS, 3);
	CHECK(h.core->policy.store.followed < h.core->node.view.config.changed);
	harness_done(&h);
}
