/* SPDX-License-Identifier: Apache-2.0 */
/* Whose slice counts, and what core/acl is told (protocol.md 2.14). */
#include "lib/slices.h"

#include "base/array.h"

TEST(a_slice_names_pods)
{
	struct peer_slice peer;
	uint32_t block;

	begin_slices();
	block = block_of(4, 0);
	CHECK(!block_is_known(block));
	peer = with_web();
	CHECK(block_is_known(block));
	write_pod(&peer, 9, "shop/web", NO_IDENTITY);
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK_STR(app_at(block, 9), "-");
	CHECK_STR(slices_name_of(&harness.core->policy, ip_in(block, 9)), "shop/web");
	CHECK(!slices_name_of(&harness.core->policy, ip_in(block, 3)) &&
	      !slices_name_of(&harness.core->policy, 1));
	CHECK_UINT(slices_find(&harness.core->policy, "shop/web", 0), ip_in(block, 2));
	CHECK_UINT(slices_find(&harness.core->policy, "shop/web", ip_in(block, 2)),
		   ip_in(block, 9));
	CHECK_UINT(slices_find(&harness.core->policy, "shop/web", ip_in(block, 9)), 0);
	peer.head.used = 0;
	receive_slice(link_a, signed_by(4, &peer, 0), NO_IDENTITY);
	CHECK_STR(app_at(block, 2), "-");
	CHECK(!holds_identity(identity_of("web")));
	end_slices();
}

TEST(nobody_speaks_for_a_foreign_block)
{
	struct peer_slice peer;

	begin_slices();
	peer = peer_slice_of(2, block_of(4, 0));
	write_pod(&peer, 2, "shop/admin", identity_of("admin"));
	receive_slice(link_a, signed_by(2, &peer, WHOLE), identity_of("admin"));
	CHECK_STR(app_at(peer.head.block, 2), "-");
	peer.head.block = BLOCKS_MAX - 1;
	receive_slice(link_a, signed_by(2, &peer, WHOLE), identity_of("admin"));
	CHECK(!holds_identity(identity_of("admin")));
	CHECK_UINT(wire_log.n, 0);
	end_slices();
}

TEST(a_forger_loses_its_link)
{
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 2, "shop/web", identity_of("admin"));
	receive_slice(link_a, signed_by(2, &peer, WHOLE), identity_of("admin"));
	CHECK(is_shunned(link_a));

	/* A true head over other entries. */
	update = signed_by(4, &peer, WHOLE);
	update.entries = &(struct slice_entry){ "shop/web", id_of(identity_of("root")) };
	receive_slice(link_b, update, identity_of("root"));
	CHECK(is_shunned(link_b));
	CHECK_STR(app_at(peer.head.block, 2), "web");
	end_slices();
}

TEST(a_guest_is_not_heard)
{
	struct peer_slice peer;

	begin_slices();
	peer = peer_slice_of(4, block_of(4, 0));
	receive_slice(harness_accept(&harness, harness_hello(&harness, 20)),
		      signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK(!block_is_known(peer.head.block));
	end_slices();
}

TEST(an_old_slice_is_answered_with_the_new_one)
{
	struct slice_update old;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	old = signed_by(4, &peer, WHOLE);
	peer.head.incarnation++;
	peer.head.version = 0;
	write_pod(&peer, 2, "shop/job", identity_of("job"));
	receive_slice(link_a, signed_by(4, &peer, WHOLE), identity_of("job"));
	wire_log.n = 0;
	receive_slice(link_b, old, identity_of("web"));
	harness_wait(&harness, CONN_FLUSH_MS);
	CHECK_STR(app_at(peer.head.block, 2), "job");
	CHECK_UINT(last_slice(link_b)->head.incarnation, 2);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 0);
	end_slices();
}

TEST(two_slices_of_one_version_end_as_one)
{
	const char *winner[2];

	for (int first = 0; first < 2; first++) {
		struct slice_update updates[2];
		const char *apps[] = { "web", "job" };

		begin_slices();
		for (int i = 0; i < 2; i++) {
			struct peer_slice peer = peer_slice_of(4, block_of(4, 0));

			write_pod(&peer, 2, "shop/pod", identity_of(apps[i]));
			updates[i] = signed_by(4, &peer, WHOLE);
		}
		receive_slice(link_a, updates[first], identity_of(apps[first]));
		receive_slice(link_b, updates[!first], identity_of(apps[!first]));
		winner[first] = apps[strcmp(app_at(block_of(4, 0), 2), "job") == 0];
		end_slices();
	}
	CHECK_STR(winner[0], winner[1]);
}

static void attach_again(unsigned number)
{
	must_apply(&harness.ledger,
		   reattach_of(&harness.ledger, number, harness_hello(&harness, number).name));
	receive_ledger_news();
}

TEST(a_slice_outlasts_an_attach_but_no_reclaim)
{
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	attach_again(4);
	CHECK_STR(app_at(peer.head.block, 2), "web");
	forget_node(&harness.ledger, 4);
	receive_ledger_news();
	CHECK_STR(app_at(peer.head.block, 2), "-");
	CHECK(block_is_known(peer.head.block)); /* so the kernel forgets the pod, too */
	receive_slice(link_b, signed_by(4, &peer, WHOLE), identity_of("web"));
	CHECK_STR(app_at(peer.head.block, 2), "-");
	end_slices();
}

TEST(an_empty_slice_is_passed_on_as_signed_until_its_grant_ends)
{
	const uint64_t versions[] = { 0, UINT32_MAX - 1, UINT32_MAX };

	for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
		struct statement got;
		struct peer_slice peer;
		uint64_t digest;

		begin_slices();
		digest = harness.core->policy.slices->digest;
		peer = peer_slice_of(4, block_of(4, 0));
		peer.head.version = versions[i];
		receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
		harness_wait(&harness, CONN_FLUSH_MS);
		slice_statement(&last_slice(link_b)->head, &harness.ledger.config.cluster, &got);
		CHECK(sign_verify(&row_by_number(&harness.ledger, 4)->sign_pk, &got,
				  &last_slice(link_b)->head.signature));
		attach_again(4);
		CHECK_UINT(harness.core->policy.slices->digest, digest + slice_leaf(&peer.head));
		forget_node(&harness.ledger, 4);
		receive_ledger_news();
		CHECK_UINT(harness.core->policy.slices->digest, digest);
		CHECK(block_is_known(peer.head.block));
		end_slices();
	}
}

TEST(a_slice_ends_with_its_grant)
{
	struct command again;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	must_apply(&harness.ledger, release_of(4, 2, peer.head.block));
	must_apply(&harness.ledger, expire_of(1, peer.head.block));
	again = acquire_of(4, 3, 1);
	again.acquire = (struct acquire){ 1, true, peer.head.block };
	must_apply(&harness.ledger, again);
	receive_ledger_news();
	CHECK_UINT(block_of(4, 0), peer.head.block);
	CHECK_STR(app_at(peer.head.block, 2), "-");
	receive_slice(link_b, signed_by(4, &peer, WHOLE), identity_of("web"));
	CHECK_STR(app_at(peer.head.block, 2), "-");
	end_slices();
}

TEST(the_last_identity_stands_in_for_a_while)
{
	struct peer_slice peer;
	uint32_t block;

	begin_slices();
	peer = with_web();
	block = peer.head.block;
	write_pod(&peer, 3, "shop/old", identity_of("web"));
	write_pod(&peer, 4, "shop/gone", identity_of("web"));
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	write_pod(&peer, 2, "shop/web", identity_of("db"));
	write_pod(&peer, 3, "shop/new", identity_of("db"));
	peer.head.used &= ~offset_bit(4);
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK_STR(app_at(block, 2), "web");
	CHECK_STR(app_at(block, 3), "-");
	CHECK_STR(app_at(block, 4), "-");
	CHECK(block_is_known(block));
	harness_wait(&harness, SLICES_STAND_IN_MS);
	CHECK_STR(app_at(block, 2), "-");
	receive_identity_page(link_a, identity_of("db"));
	CHECK_STR(app_at(block, 2), "db");
	CHECK_STR(app_at(block, 3), "db");
	end_slices();
}

TEST(a_slice_that_nobody_completes_gives_way)
{
	struct slice_update older;
	struct peer_slice peer, next;

	begin_slices();
	peer = with_web();
	older = signed_by(4, &peer, WHOLE);
	next = peer;
	write_pod(&next, 3, "shop/db", identity_of("db"));
	receive_slice(link_a, signed_by(4, &next, WHOLE), NO_IDENTITY);
	for (int late = 0; late < 2; late++) {
		receive_batch(link_b, (struct slice_batch){
					      .page = true, .n_slices = 1, .slices = &older });
		CHECK((slices_find(&harness.core->policy, "shop/db", 0) == 0) == late);
		harness_wait(&harness, SLICES_STAND_IN_MS);
	}
	end_slices();
}

TEST(a_pending_pod_keeps_its_identity)
{
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 2, "shop/web", NO_IDENTITY);
	peer.head.pending = offset_bit(2);
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	harness_wait(&harness, SLICES_STAND_IN_MS);
	CHECK_STR(app_at(peer.head.block, 2), "web");
	peer.head.pending = 0;
	receive_slice(link_a, signed_by(4, &peer, 0), NO_IDENTITY);
	CHECK_STR(app_at(peer.head.block, 2), "-");
	end_slices();
}

TEST(a_pending_pod_inherits_nothing_of_another)
{
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 2, "0123abcd", NO_IDENTITY);
	peer.head.pending = offset_bit(2);
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK_STR(app_at(peer.head.block, 2), "-");
	end_slices();
}

static void tell_empty_slices(unsigned number, unsigned n)
{
	while (n-- > 0) {
		struct peer_slice peer = peer_slice_of(number, block_of(number, n));

		receive_slice(link_a, signed_by(number, &peer, WHOLE), NO_IDENTITY);
	}
}

TEST(knowledge_needs_ledger_record_labels_and_identities)
{
	struct peer_slice peer;
	uint32_t block, free_block = 0;

	begin_slices_alone();
	CHECK(slices_missing(&harness.core->policy) && !block_is_known(0));
	meet_neighbours(3);
	while (harness.ledger.blocks[free_block].state != BLOCK_FREE)
		free_block++;
	CHECK(block_is_known(free_block) && block_is_known(block_of(SELF, 0)));
	tell_empty_slices(2, OWN_BLOCKS_USUAL);
	tell_empty_slices(3, 1);
	CHECK(block_is_known(block_of(2, 0)) && !block_is_known(block_of(3, 0)));
	harness_receive_member(&harness, link_a, member_update_of(3, 1, 1));
	CHECK(block_is_known(block_of(3, 0)));

	peer = peer_slice_of(4, block = block_of(4, 0));
	write_pod(&peer, 2, "shop/web", NO_IDENTITY);
	peer.head.pending = offset_bit(2);
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK(!block_is_known(block));
	write_pod(&peer, 2, "shop/web", identity_of("web"));
	peer.head.pending = 0;
	receive_slice(link_a, signed_by(4, &peer, WHOLE), NO_IDENTITY);
	CHECK(!block_is_known(block));
	CHECK_STR(slices_missing(&harness.core->policy), "node-4");
	receive_identity_page(link_a, identity_of("web"));
	CHECK(block_is_known(block) && !slices_missing(&harness.core->policy));
	end_slices();
}

TEST(only_a_member_that_is_long_down_is_excused)
{
	struct uid uid = uid_of(4);

	begin_slices();
	tell_empty_slices(2, OWN_BLOCKS_USUAL);
	tell_empty_slices(3, 1);
	members_suspect(&harness.core->member.members,
			members_find(&harness.core->member.members, &uid),
			&(struct suspicion){ uid_of(2), sign_key_of(2).pk, { { 0 } } },
			harness.now);
	CHECK_STR(slices_missing(&harness.core->policy), "node-4");
	harness_wait(&harness, SUSPICIONS_DIGIT_MS);
	CHECK_STR(slices_missing(&harness.core->policy), "node-4");
	harness_wait(&harness, ENFORCE_SLICES_MS - SUSPICIONS_DIGIT_MS);
	CHECK(!slices_missing(&harness.core->policy) && !block_is_known(block_of(4, 0)));
	CHECK_STR(slices_unknown(&harness.core->policy), "node-4");
	end_slices();
}

static size_t count_held(const struct bytes *kinds, size_t n)
{
	size_t held = 0;

	while (n-- > 0)
		held += holds_identity(kinds[n]);
	return held;
}

/* The liar fills its block with large kinds, then calls those pods pending and adds more. */
TEST(a_liars_identities_are_bounded)
{
	enum { FIT = SLICE_WEIGHT_MAX / 4000 };
	struct bytes kinds[BLOCK_SIZE];
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = peer_slice_of(2, block_of(2, 0));
	for (uint32_t i = 0; i < BLOCK_SIZE; i++)
		kinds[i] = identity_sized(arena_printf(&scratch, "a%u", i), 3950);
	receive_batch(link_a,
		      (struct slice_batch){ .n_identities = BLOCK_SIZE, .identities = kinds });
	CHECK_UINT(count_held(kinds, BLOCK_SIZE), 0);
	for (uint32_t i = 0; i < BLOCK_SIZE; i++)
		write_pod(&peer, i, "shop/fat", kinds[i]);
	for (uint32_t n = 0; n < BLOCK_SIZE; n += FIT) {
		peer.head.pending = offset_bit(n) - 1;
		update = signed_by(2, &peer, WHOLE);
		receive_batch(link_a,
			      (struct slice_batch){ 1, BLOCK_SIZE, &update, kinds, false, 0 });
		CHECK_UINT(count_held(kinds, BLOCK_SIZE), n == 0 ? FIT : 2 * FIT);
		if (n == 0)
			CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 0);
	}
	end_slices();
}

/* test_policy.py has the node with an isolated pod. */
TEST(an_end_purges_nothing_without_an_isolated_pod)
{
	struct message message = { .type = MESSAGE_SLICES };
	const struct actions *actions;
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	peer.head.used = 0;
	update = signed_by(4, &peer, WHOLE);
	message.slices = (struct slice_batch){ 1, 0, &update };
	actions = core_step(harness.core,
			    &(struct event){ .type = EVENT_CONN_MESSAGE,
					     .now = harness.core->node.out.now,
					     .conn = { .conn = link_a, .message = &message } });
	CHECK_STR(app_at(peer.head.block, 2), "-");
	for (size_t i = 0; i < actions->n; i++)
		CHECK(actions->items[i].type != ACTION_PURGE);
	end_slices();
}
