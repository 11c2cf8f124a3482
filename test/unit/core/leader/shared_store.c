/* SPDX-License-Identifier: Apache-2.0 */
/* One leader over a shared store that fails at a chosen moment. test/sim/stores.c has clusters. */
#include "core/private.h"

#include "lib/fake_kube.h"

static struct command attach_command(const struct harness *h, unsigned number)
{
	return attach_of(number, harness_hello(h, number).name);
}

static void submit_attach(struct harness *h, unsigned number)
{
	struct command command = attach_command(h, number);

	CHECK(ledger_writer_submit(h->core->node.writer, 99, &command, &h->core->node.out));
	harness_wait(h, 0);
}

static bool shows_row(const struct harness *h, unsigned number)
{
	return ledger_peer(&h->core->node.view, harness_hello(h, number).name) != NULL;
}

static void deliver(struct harness *h, struct call_answer answer)
{
	harness_step(h, (struct event){ .type = EVENT_CALLED, .called = &answer });
}

TEST(a_failed_write_shows_nothing_and_keeps_the_term)
{
	struct harness h;

	fake_kube_start_alone(&h);
	api.failing = ~0u;
	submit_attach(&h, 20);
	harness_wait(&h, 60000);
	CHECK(!shows_row(&h, 20) && core_ready(h.core));
	CHECK_WARNING(&h, FAULT_K8S_STORE);
	api.failing = 0;
	harness_wait(&h, 10000);
	submit_attach(&h, 21);
	CHECK(!shows_row(&h, 20) && shows_row(&h, 21));
	CHECK_UINT(api.value.config.term, 1);
	CHECK(!harness_has_fault(&h, FAULT_K8S_STORE));
	harness_done(&h);
}

TEST(an_answer_counts_once_and_in_time)
{
	struct call_answer earlier;
	struct harness h;

	fake_kube_start_alone(&h);
	earlier = api.answers[0];
	api.silent = ~0u;
	submit_attach(&h, 20);
	deliver(&h, earlier);
	CHECK(!shows_row(&h, 20));
	h.now.ms += CALL_TIMEOUT_MS;
	deliver(&h, api.answers[0]);
	CHECK(!shows_row(&h, 20));
	api.silent = 0;
	harness_wait(&h, 20000);
	CHECK(shows_row(&h, 20)); /* the write had arrived */
	harness_done(&h);
}

TEST(a_holder_that_cannot_write_lets_the_lease_run_out)
{
	struct harness h;

	fake_kube_start_among(&h, 0);
	api.failing = 1 << CALL_WRITE_LEDGER;
	fake_kube_offer_store(&h);
	harness_wait(&h, 30000);
	api.n_calls[CALL_WRITE_LEASE] = 0;
	harness_wait(&h, 2 * LEASE_POOR_RENEW_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 2);
	api.failing = 0;
	harness_wait(&h, SHARED_STORE_RETRY_MAX_MS);
	CHECK(is_leader(&h));
	harness_done(&h);
}

TEST(a_full_object_warns_and_takes_no_new_name)
{
	struct command fresh, known;
	struct harness h;

	fake_kube_start_alone(&h);
	fresh = attach_command(&h, 20);
	known = attach_command(&h, SELF);
	for (unsigned percent = 89; percent < 100; percent++) {
		api.ledger.bytes = SHARED_BYTES_MAX / 100 * percent;
		submit_attach(&h, percent);
		CHECK(harness_has_fault(&h, FAULT_K8S_STORE) == (percent >= 90));
		CHECK(shared_store_reserve_room(&h.core->leader, &fresh) == (percent < 95));
		CHECK(shared_store_reserve_room(&h.core->leader,
						&(struct command){ .op = COMMAND_ACQUIRE }) ==
		      (percent < 99));
		CHECK(shared_store_reserve_room(&h.core->leader, &known));
	}
	harness_done(&h);
}

TEST(commands_that_wait_share_one_write)
{
	struct harness h;

	fake_kube_start_alone(&h);
	api.silent = 1 << CALL_WRITE_LEDGER;
	for (unsigned i = 0; i <= WRITER_WAITING_MAX; i++)
		submit_attach(&h, 20 + i);
	api.silent = api.n_calls[CALL_WRITE_LEDGER] = 0;
	deliver(&h, api.answers[0]);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEDGER], 1);
	CHECK_UINT(h.core->node.view.n_attached, WRITER_WAITING_MAX + 2);
	/* more rows than a frame has */
	CHECK(hash_eq(&api.value.root, &h.core->node.view.root));
	harness_done(&h);
}

TEST(a_crowd_is_gathered_for_a_moment)
{
	struct harness h;

	fake_kube_start_alone(&h);
	api.silent = 1 << CALL_WRITE_LEDGER;
	for (unsigned i = 0; i < WRITER_GATHER_MIN; i++)
		submit_attach(&h, 20 + i);
	api.silent = 0;
	deliver(&h, api.answers[0]);
	CHECK(shows_row(&h, 20) && !shows_row(&h, 21));
	submit_attach(&h, 100);
	CHECK(shows_row(&h, 21) && shows_row(&h, 100));
	submit_attach(&h, 101);
	CHECK(!shows_row(&h, 101));
	harness_wait(&h, WRITER_GATHER_MS);
	CHECK(shows_row(&h, 101));
	harness_done(&h);
}

TEST(one_of_many_rests_between_watches)
{
	struct harness h;

	fake_kube_start_among(&h, 39);
	fake_kube_offer_used_store(&h, kube_cluster);
	for (int i = 0; i < 60; i++) {
		harness_wait(&h, LEASE_RENEW_MS);
		api_touch(&api.lease);
	}
	CHECK(api.n_calls[CALL_READ_LEASE] < 60);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE] + api.n_calls[CALL_READ_LEDGER], 0);
	harness_done(&h);
}

TEST(a_frozen_node_watches_the_lease_anew)
{
	struct harness h;

	fake_kube_start_among(&h, 2);
	fake_kube_offer_used_store(&h, kube_cluster);
	harness_wait(&h, LEASE_READ_MS);
	h.now.ms += LEASE_DURATION_MS;
	harness_wait(&h, LEASE_RENEW_MS);
	CHECK_UINT(api.n_calls[CALL_WRITE_LEASE], 0);
	harness_done(&h);
}

/* In term 3, where the store has term 2. Each has given block 0 away. */
TEST(a_fork_shows_under_a_later_change_of_the_block)
{
	const uint64_t second = UINT64_C(1) << 32, third = 2 * second;
	struct ledger *stored, *view;
	struct harness h;

	fake_kube_start_alone(&h);
	(void)harness_accept(&h, harness_hello(&h, 20));
	stored = &h.core->leader.store.value;
	view = &h.core->node.view;
	ledger_copy(stored, view);
	stored->version = second + 9;
	view->version = third + 9;
	stored->blocks[0] = (struct block_row){ .owner = uid_of(SELF), .changed = second + 2 };
	view->blocks[0] = (struct block_row){ .changed = third + 2, .minute = 50 };
	CHECK(!shared_store_has_forked(&h.core->leader));
	stored->peers[0].changed = second + 2;
	CHECK(shared_store_has_forked(&h.core->leader));
	must_apply(stored, attach_of(20, "node-20"));
	for (uint32_t i = 1; i < stored->n_blocks; i++)
		stored->blocks[i] = view->blocks[i];
	stored->blocks[0].owner = uid_of(20);
	stored->blocks[0].minute = 50;
	CHECK(!shared_store_has_forked(&h.core->leader));
	stored->blocks[0].minute = 51;
	CHECK(shared_store_has_forked(&h.core->leader));
	h.core->member.conns.items[0]->uid = uid_of(21);
	CHECK(!shared_store_has_forked(&h.core->leader));
	harness_done(&h);
}

/* Else the write's answer makes the leader read the value, and wait for the rival's term. */
TEST(a_rival_interrupts_no_write)
{
	struct conn *rival;
	struct harness h;

	fake_kube_start_alone(&h);
	rival = conns_find(&h.core->member.conns, harness_accept(&h, harness_hello(&h, 20)));
	api.silent = 1 << CALL_WRITE_LEDGER;
	submit_attach(&h, 21);
	rival->feed.shows = (struct sign_pk){ { 1 } };
	rival->term = (struct conn_term){ .number = 2,
					  .since = instant_add_ms(h.now, -ELECTION_RIVAL_MS) };
	rival->has_version = UINT64_MAX;
	fake_kube_wait(&h, 0);
	api.silent = 0;
	deliver(&h, api.answers[0]);
	harness_wait(&h, 1000);
	CHECK(h.core->leader.store.state == SHARED_STORE_LEADING);
	CHECK_UINT(api.value.config.term, 3);
	harness_done(&h);
}
