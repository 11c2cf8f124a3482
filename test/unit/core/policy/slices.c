/* SPDX-License-Identifier: Apache-2.0 */
/* Whose slice counts, and what core/acl is told (protocol.md 2.14). */
#include "slices.h"

#include "base/array.h"

TEST(a_slice_names_pods)
{
	struct paper paper;
	uint32_t block;

	begin();
	block = block_of(4, 0);
	CHECK(!knows(block));
	paper = with_web();
	CHECK(knows(block));
	write_pod(&paper, 9, "shop/web", NO_KIND);
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK_STR(app_at(block, 9), "-");
	CHECK_STR(slices_name_of(&door.core->policy, ip_in(block, 9)), "shop/web");
	CHECK(!slices_name_of(&door.core->policy, ip_in(block, 3)) &&
	      !slices_name_of(&door.core->policy, 1));
	CHECK_UINT(slices_find(&door.core->policy, "shop/web", 0), ip_in(block, 2));
	CHECK_UINT(slices_find(&door.core->policy, "shop/web", ip_in(block, 2)), ip_in(block, 9));
	CHECK_UINT(slices_find(&door.core->policy, "shop/web", ip_in(block, 9)), 0);
	paper.head.used = 0;
	tell(link_a, signed_by(4, &paper, 0), NO_KIND);
	CHECK_STR(app_at(block, 2), "-");
	CHECK(!holds_kind(kind_of("web")));
	end();
}

TEST(nobody_speaks_for_a_foreign_block)
{
	struct paper paper;

	begin();
	paper = paper_of(2, block_of(4, 0));
	write_pod(&paper, 2, "shop/admin", kind_of("admin"));
	tell(link_a, signed_by(2, &paper, WHOLE), kind_of("admin"));
	CHECK_STR(app_at(paper.head.block, 2), "-");
	paper.head.block = BLOCKS_MAX - 1;
	tell(link_a, signed_by(2, &paper, WHOLE), kind_of("admin"));
	CHECK(!holds_kind(kind_of("admin")));
	CHECK_UINT(heard.n, 0);
	end();
}

TEST(a_forger_loses_its_link)
{
	struct slice_update update;
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 2, "shop/web", kind_of("admin"));
	tell(link_a, signed_by(2, &paper, WHOLE), kind_of("admin"));
	CHECK(is_shunned(link_a));

	/* A true head over other entries. */
	update = signed_by(4, &paper, WHOLE);
	update.entries = &(struct slice_entry){ "shop/web", id_of(kind_of("root")) };
	tell(link_b, update, kind_of("root"));
	CHECK(is_shunned(link_b));
	CHECK_STR(app_at(paper.head.block, 2), "web");
	end();
}

TEST(a_guest_is_not_heard)
{
	struct paper paper;

	begin();
	paper = paper_of(4, block_of(4, 0));
	tell(door_accept(&door, door_hello_of(&door, 20)), signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK(!knows(paper.head.block));
	end();
}

TEST(an_old_slice_is_answered_with_the_new_one)
{
	struct slice_update old;
	struct paper paper;

	begin();
	paper = with_web();
	old = signed_by(4, &paper, WHOLE);
	paper.head.incarnation++;
	paper.head.version = 0;
	write_pod(&paper, 2, "shop/job", kind_of("job"));
	tell(link_a, signed_by(4, &paper, WHOLE), kind_of("job"));
	heard.n = 0;
	tell(link_b, old, kind_of("web"));
	door_wait(&door, CONN_FLUSH_MS);
	CHECK_STR(app_at(paper.head.block, 2), "job");
	CHECK_UINT(last_slice(link_b)->head.incarnation, 2);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 0);
	end();
}

TEST(two_slices_of_one_version_end_as_one)
{
	const char *winner[2];

	for (int first = 0; first < 2; first++) {
		struct slice_update updates[2];
		const char *apps[] = { "web", "job" };

		begin();
		for (int i = 0; i < 2; i++) {
			struct paper paper = paper_of(4, block_of(4, 0));

			write_pod(&paper, 2, "shop/pod", kind_of(apps[i]));
			updates[i] = signed_by(4, &paper, WHOLE);
		}
		tell(link_a, updates[first], kind_of(apps[first]));
		tell(link_b, updates[!first], kind_of(apps[!first]));
		winner[first] = apps[strcmp(app_at(block_of(4, 0), 2), "job") == 0];
		end();
	}
	CHECK_STR(winner[0], winner[1]);
}

static void attach_again(unsigned number)
{
	must(&door.ledger, reattach_of(&door.ledger, number, door_hello_of(&door, number).name));
	show_news();
}

TEST(a_slice_outlasts_an_attach_but_no_reclaim)
{
	struct paper paper;

	begin();
	paper = with_web();
	attach_again(4);
	CHECK_STR(app_at(paper.head.block, 2), "web");
	forget_node(&door.ledger, 4);
	show_news();
	CHECK_STR(app_at(paper.head.block, 2), "-");
	CHECK(knows(paper.head.block)); /* so the kernel forgets the pod, too */
	tell(link_b, signed_by(4, &paper, WHOLE), kind_of("web"));
	CHECK_STR(app_at(paper.head.block, 2), "-");
	end();
}

TEST(an_empty_slice_is_passed_on_as_signed_until_its_grant_ends)
{
	const uint64_t versions[] = { 0, UINT32_MAX - 1, UINT32_MAX };

	for (size_t i = 0; i < ARRAY_SIZE(versions); i++) {
		struct statement got;
		struct paper paper;
		uint64_t digest;

		begin();
		digest = door.core->policy.slices->digest;
		paper = paper_of(4, block_of(4, 0));
		paper.head.version = versions[i];
		tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
		door_wait(&door, CONN_FLUSH_MS);
		slice_statement(&last_slice(link_b)->head, &door.ledger.config.cluster, &got);
		CHECK(sign_verify(&row_by_number(&door.ledger, 4)->sign_pk, &got,
				  &last_slice(link_b)->head.signature));
		attach_again(4);
		CHECK_UINT(door.core->policy.slices->digest, digest + slice_leaf(&paper.head));
		forget_node(&door.ledger, 4);
		show_news();
		CHECK_UINT(door.core->policy.slices->digest, digest);
		CHECK(knows(paper.head.block));
		end();
	}
}

TEST(a_slice_ends_with_its_grant)
{
	struct command again;
	struct paper paper;

	begin();
	paper = with_web();
	must(&door.ledger, release_of(4, 2, paper.head.block));
	must(&door.ledger, expire_of(1, paper.head.block));
	again = acquire_of(4, 3, 1);
	again.acquire = (struct acquire){ 1, true, paper.head.block };
	must(&door.ledger, again);
	show_news();
	CHECK_UINT(block_of(4, 0), paper.head.block);
	CHECK_STR(app_at(paper.head.block, 2), "-");
	tell(link_b, signed_by(4, &paper, WHOLE), kind_of("web"));
	CHECK_STR(app_at(paper.head.block, 2), "-");
	end();
}

TEST(the_last_kind_stands_in_for_a_while)
{
	struct paper paper;
	uint32_t block;

	begin();
	paper = with_web();
	block = paper.head.block;
	write_pod(&paper, 3, "shop/old", kind_of("web"));
	write_pod(&paper, 4, "shop/gone", kind_of("web"));
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	write_pod(&paper, 2, "shop/web", kind_of("db"));
	write_pod(&paper, 3, "shop/new", kind_of("db"));
	paper.head.used &= ~offset_bit(4);
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK_STR(app_at(block, 2), "web");
	CHECK_STR(app_at(block, 3), "-");
	CHECK_STR(app_at(block, 4), "-");
	CHECK(knows(block));
	door_wait(&door, SLICES_STAND_IN_MS);
	CHECK_STR(app_at(block, 2), "-");
	tell_page_of_kind(link_a, kind_of("db"));
	CHECK_STR(app_at(block, 2), "db");
	CHECK_STR(app_at(block, 3), "db");
	end();
}

TEST(a_slice_that_nobody_completes_gives_way)
{
	struct slice_update older;
	struct paper paper, next;

	begin();
	paper = with_web();
	older = signed_by(4, &paper, WHOLE);
	next = paper;
	write_pod(&next, 3, "shop/db", kind_of("db"));
	tell(link_a, signed_by(4, &next, WHOLE), NO_KIND);
	for (int late = 0; late < 2; late++) {
		tell_batch(link_b,
			   (struct slice_batch){ .page = true, .n_slices = 1, .slices = &older });
		CHECK((slices_find(&door.core->policy, "shop/db", 0) == 0) == late);
		door_wait(&door, SLICES_STAND_IN_MS);
	}
	end();
}

TEST(a_pending_pod_keeps_its_kind)
{
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 2, "shop/web", NO_KIND);
	paper.head.pending = offset_bit(2);
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	door_wait(&door, SLICES_STAND_IN_MS);
	CHECK_STR(app_at(paper.head.block, 2), "web");
	paper.head.pending = 0;
	tell(link_a, signed_by(4, &paper, 0), NO_KIND);
	CHECK_STR(app_at(paper.head.block, 2), "-");
	end();
}

TEST(a_pending_pod_inherits_nothing_of_another)
{
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 2, "0123abcd", NO_KIND);
	paper.head.pending = offset_bit(2);
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK_STR(app_at(paper.head.block, 2), "-");
	end();
}

static void tell_empty_slices(unsigned number, unsigned n)
{
	while (n-- > 0) {
		struct paper paper = paper_of(number, block_of(number, n));

		tell(link_a, signed_by(number, &paper, WHOLE), NO_KIND);
	}
}

TEST(knowledge_needs_ledger_record_labels_and_kinds)
{
	struct paper paper;
	uint32_t block, free_block = 0;

	begin_alone();
	CHECK(slices_missing(&door.core->policy) && !knows(0));
	meet_neighbours(3);
	while (door.ledger.blocks[free_block].state != BLOCK_FREE)
		free_block++;
	CHECK(knows(free_block) && knows(block_of(DOOR_SELF, 0)));
	tell_empty_slices(2, OWN_BLOCKS_USUAL);
	tell_empty_slices(3, 1);
	CHECK(knows(block_of(2, 0)) && !knows(block_of(3, 0)));
	door_tell(&door, link_a, door_member_of(3, 1, 1));
	CHECK(knows(block_of(3, 0)));

	paper = paper_of(4, block = block_of(4, 0));
	write_pod(&paper, 2, "shop/web", NO_KIND);
	paper.head.pending = offset_bit(2);
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK(!knows(block));
	write_pod(&paper, 2, "shop/web", kind_of("web"));
	paper.head.pending = 0;
	tell(link_a, signed_by(4, &paper, WHOLE), NO_KIND);
	CHECK(!knows(block));
	CHECK_STR(slices_missing(&door.core->policy), "node-4");
	tell_page_of_kind(link_a, kind_of("web"));
	CHECK(knows(block) && !slices_missing(&door.core->policy));
	end();
}

TEST(only_a_member_that_is_long_down_is_excused)
{
	struct uid uid = uid_of(4);

	begin();
	tell_empty_slices(2, OWN_BLOCKS_USUAL);
	tell_empty_slices(3, 1);
	members_suspect(&door.core->member.members, members_find(&door.core->member.members, &uid),
			&(struct suspicion){ uid_of(2), sign_key_of(2).pk, { { 0 } } }, door.now);
	CHECK_STR(slices_missing(&door.core->policy), "node-4");
	door_wait(&door, SUSPICIONS_DIGIT_MS);
	CHECK_STR(slices_missing(&door.core->policy), "node-4");
	door_wait(&door, ENFORCE_SLICES_MS - SUSPICIONS_DIGIT_MS);
	CHECK(!slices_missing(&door.core->policy) && !knows(block_of(4, 0)));
	CHECK_STR(slices_unknown(&door.core->policy), "node-4");
	end();
}

static size_t count_held(const struct bytes *kinds, size_t n)
{
	size_t held = 0;

	while (n-- > 0)
		held += holds_kind(kinds[n]);
	return held;
}

/* The liar fills its block with large kinds, then calls those pods pending and adds more. */
TEST(a_liars_kinds_are_bounded)
{
	enum { FIT = SLICE_WEIGHT_MAX / 4000 };
	struct bytes kinds[BLOCK_SIZE];
	struct slice_update update;
	struct paper paper;

	begin();
	paper = paper_of(2, block_of(2, 0));
	for (uint32_t i = 0; i < BLOCK_SIZE; i++)
		kinds[i] = kind_sized(arena_printf(&scratch, "a%u", i), 3950);
	tell_batch(link_a, (struct slice_batch){ .n_identities = BLOCK_SIZE, .identities = kinds });
	CHECK_UINT(count_held(kinds, BLOCK_SIZE), 0);
	for (uint32_t i = 0; i < BLOCK_SIZE; i++)
		write_pod(&paper, i, "shop/fat", kinds[i]);
	for (uint32_t n = 0; n < BLOCK_SIZE; n += FIT) {
		paper.head.pending = offset_bit(n) - 1;
		update = signed_by(2, &paper, WHOLE);
		tell_batch(link_a, (struct slice_batch){ 1, BLOCK_SIZE, &update, kinds, false, 0 });
		CHECK_UINT(count_held(kinds, BLOCK_SIZE), n == 0 ? FIT : 2 * FIT);
		if (n == 0)
			CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 0);
	}
	end();
}

/* test_policy.py has the node with an isolated pod. */
TEST(an_end_purges_nothing_without_an_isolated_pod)
{
	struct message message = { .type = MESSAGE_SLICES };
	const struct actions *actions;
	struct slice_update update;
	struct paper paper;

	begin();
	paper = with_web();
	paper.head.used = 0;
	update = signed_by(4, &paper, WHOLE);
	message.slices = (struct slice_batch){ 1, 0, &update };
	actions = core_step(door.core,
			    &(struct event){ .type = EVENT_CONN_MESSAGE,
					     .now = door.core->node.out.now,
					     .conn = { .conn = link_a, .message = &message } });
	CHECK_STR(app_at(paper.head.block, 2), "-");
	for (size_t i = 0; i < actions->n; i++)
		CHECK(actions->items[i].type != ACTION_PURGE);
	end();
}
