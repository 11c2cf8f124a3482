/* SPDX-License-Identifier: Apache-2.0 */
/* What a core says of its own pods, and how slices travel (protocol.md 2.14). */
#include "slices.h"

/* ---- own slices */

TEST(a_pod_leaves_in_its_step)
{
	begin();
	set_own(2, "shop/web-1", kind_of("web"));
	step();
	CHECK_UINT(last_heard(link_a, MESSAGE_SLICES)->slices.n_identities, 1);
	set_own(3, "shop/web\n2", kind_of("web"));
	step();
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 2);
	CHECK_UINT(last_heard(link_b, MESSAGE_SLICES)->slices.n_identities, 0);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(3));
	CHECK_STR(last_slice(link_b)->entries[0].name, "shop/web?2");
	CHECK_UINT(slices_find(&door.core->policy, "shop/web-1", 0),
		   ip_in(block_of(DOOR_SELF, 0), 2));
	set_own(2, "shop/web-1", kind_of("web"));
	step();
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 2);
	end();
}

/* Also after a burst that has used up this node's rate. */
TEST(ends_leave_together_within_a_second)
{
	begin();
	for (uint32_t i = 0; i < 2 * SLICES_BURST; i++) {
		set_own(2 + i % 3, "shop/job", kind_sized(arena_printf(&scratch, "a%u", i), 3900));
		step();
	}
	heard.n = 0;
	for (uint32_t offset = 2; offset <= 3; offset++) {
		set_own(offset, NULL, NO_KIND);
		step();
	}
	CHECK_UINT(heard.n, 0);
	door_wait(&door, SLICES_END_MS);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 1);
	CHECK_UINT(last_slice(link_a)->head.used, offset_bit(4));
	end();
}

TEST(an_empty_block_has_a_slice)
{
	begin_alone();
	meet_neighbours(0);
	CHECK_UINT(last_slice(link_b)->head.block, block_of(DOOR_SELF, 0));
	CHECK_UINT(last_slice(link_b)->head.used, 0);
	end();
}

TEST(only_pods_from_before_are_pending)
{
	begin();
	door.core->policy.slices->begun = door.core->policy.slices->complete = false;
	set_own(2, "0123abcd", NO_KIND);
	set_own(3, "shop/web", kind_of("web"));
	step();
	set_own(4, "shop/late", NO_KIND);
	step();
	CHECK_UINT(last_slice(link_a)->head.pending, offset_bit(2));
	door.core->policy.slices->complete = true;
	set_own(2, "0123abcd", NO_KIND);
	door_wait(&door, CONN_FLUSH_MS);
	CHECK_UINT(last_slice(link_a)->head.pending, 0);
	end();
}

static bool is_told(const struct slice_entry *entry, struct bytes kind)
{
	return memcmp(entry->identity.b, id_of(kind).b, sizeof(entry->identity.b)) == 0;
}

TEST(the_heaviest_kinds_are_left_out)
{
	const struct bytes unlabelled = { (const uint8_t *)"shop\0\xff\xff", 7 };
	const struct slice_update *slice;

	begin();
	for (uint32_t i = 2; i < 40; i++)
		set_own(i, "shop/fat", kind_sized(arena_printf(&scratch, "a%u", i), 3900));
	set_own(40, "shop/web", kind_sized("web", 800));
	step();
	slice = last_slice(link_a);
	REQUIRE(__builtin_popcountll(slice->given) == 39);
	CHECK(is_told(&slice->entries[8], unlabelled));
	CHECK(is_told(&slice->entries[38], kind_sized("web", 800)));
	CHECK(door_said(&door, "in shop; give these pods fewer labels"));
	end();
}

/* The tenant's kinds are smaller than its neighbour's, and at first ordinary. */
TEST(a_heavy_namespace_hurts_only_itself)
{
	for (size_t size = 900; size < 3000; size += 1000) {
		const struct slice_update *slice;

		begin();
		for (uint32_t i = 2; i < BLOCK_SIZE; i++)
			set_own(i, "pod",
				kind_in(i < 10 ? "shop" : "tenant",
					arena_printf(&scratch, "a%u", i), i < 10 ? 3900 : size));
		step();
		slice = last_slice(link_a);
		for (uint32_t i = 2; i < 10; i++)
			CHECK(is_told(&slice->entries[i - 2],
				      kind_sized(arena_printf(&scratch, "a%u", i), 3900)));
		CHECK(door_said(&door, "pods in tenant;"));
		end();
	}
}

TEST(many_namespaces_displace_no_ordinary_kind)
{
	const struct slice_update *slice;

	begin();
	for (uint32_t i = 2; i < BLOCK_SIZE; i++) {
		const char *name = arena_printf(&scratch, "a%u", i);

		set_own(i, "pod", i < 32 ? kind_sized(name, 900) : kind_in(name, name, 3000));
	}
	step();
	slice = last_slice(link_a);
	for (uint32_t i = 2; i < 32; i++)
		CHECK(is_told(&slice->entries[i - 2],
			      kind_sized(arena_printf(&scratch, "a%u", i), 900)));
	end();
}

TEST(a_slice_from_a_later_disk_is_outbid)
{
	struct paper paper;

	begin();
	paper = paper_of(DOOR_SELF, block_of(DOOR_SELF, 0));
	paper.head.incarnation = 9;
	write_pod(&paper, 2, "shop/admin", kind_of("admin"));
	tell(link_a, signed_by(DOOR_SELF, &paper, WHOLE), kind_of("admin"));
	door_wait(&door, CONN_FLUSH_MS);
	CHECK(slice_compare(&last_slice(link_a)->head, &paper.head) > 0);
	CHECK_UINT(last_slice(link_a)->head.used, 0);

	/* A living clone gets an answer in 5 s. */
	paper.head.version = 100;
	tell(link_a, signed_by(DOOR_SELF, &paper, WHOLE), NO_KIND);
	door_wait(&door, GOSSIP_REFUTE_MS - 100);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 1);
	door_wait(&door, 200);
	CHECK(slice_compare(&last_slice(link_a)->head, &paper.head) > 0);
	end();
}

/* ---- the flood */

TEST(only_the_news_is_passed_on)
{
	struct slice_update update;
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 3, "shop/web-2", kind_of("web"));
	update = signed_by(4, &paper, WHOLE);
	tell(link_a, update, kind_of("web"));
	tell(link_b, update, kind_of("web"));
	door_wait(&door, 100);
	CHECK_UINT(heard.n, 1);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(3));
	CHECK(heard.items[0].bytes < 200);
	end();
}

TEST(a_slow_link_gets_all_news_in_one)
{
	struct paper paper;

	begin();
	paper = with_web();
	door.slow = link_b;
	for (uint32_t i = 3; i <= 5; i++) {
		write_pod(&paper, i, "shop/more", kind_of("web"));
		tell(link_a, signed_by(4, &paper, offset_bit(i)), NO_KIND);
	}
	door_step(&door, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = link_b });
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 2);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(4) | offset_bit(5));
	end();
}

/* With all its blocks together. */
TEST(an_origin_is_paced)
{
	struct paper papers[2];
	size_t n;

	begin();
	for (uint32_t i = 0; i < 200; i++) {
		struct paper *paper = &papers[i % 2];

		if (i < 2)
			*paper = paper_of(2, block_of(2, i));
		write_pod(paper, 2, arena_printf(&scratch, "shop/job-%u", i), NO_KIND);
		tell(link_a, signed_by(2, paper, WHOLE), NO_KIND);
	}
	n = count_heard(link_b, MESSAGE_SLICES);
	CHECK_UINT(n, SLICES_BURST);
	(void)with_web();
	door_wait(&door, SLICES_PACE_MS);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 1);
	door_wait(&door, SLICES_PACE_MS);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 2);
	CHECK_UINT(last_slice(link_b)->head.version, 100);
	end();
}

/* The core is a root here, and so is its neighbour. */
TEST(a_connection_to_another_tree_is_not_lazy)
{
	struct message ping = { .type = MESSAGE_PING };

	begin();
	door_wait(&door, SLICES_GATHER_MS);
	ping.ping.tree = (struct tree_place){ door.settings.nonce, 1, true };
	door_hear(&door, link_a, &ping);
	ping.ping.tree.root++;
	door_hear(&door, link_b, &ping);
	set_own(2, "shop/web", kind_of("web"));
	step();
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 0);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 1);
	end();
}

TEST(the_last_part_of_a_lease_starts_nothing)
{
	struct message ping = { .type = MESSAGE_PING };

	begin();
	door.core->node.settings.names = false;
	door.core->policy.slices->lease_until.ms = 0;
	step();
	ping.ping.slices_lease_ms = SLICES_LEASE_STEP_MS;
	door_hear(&door, link_a, &ping);
	CHECK(!door.core->policy.slices->spreading);
	ping.ping.slices_lease_ms = UINT32_MAX;
	door_hear(&door, link_a, &ping);
	CHECK(door.core->policy.slices->spreading);
	door_wait(&door, SLICES_LEASE_MS);
	CHECK(!door.core->policy.slices->spreading);
	end();
}

/* ---- repair */

TEST(a_change_that_does_not_fit_is_fetched_whole)
{
	struct slice_update update;
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 2, "shop/other", kind_of("web"));
	write_pod(&paper, 3, "shop/web-2", kind_of("web"));
	tell(link_a, signed_by(4, &paper, offset_bit(3)), NO_KIND);
	CHECK(!is_shunned(link_a));
	CHECK_UINT(last_heard(link_a, MESSAGE_WANT_SLICES)->want_slices.blocks[0],
		   paper.head.block);
	update = signed_by(4, &paper, WHOLE);
	tell_batch(link_a, (struct slice_batch){ 1, 0, &update, NULL, true, 1 });
	CHECK_STR(app_at(paper.head.block, 3), "web");
	CHECK_UINT(last_slice(link_b)->given, offset_bit(2) | offset_bit(3));
	end();
}

TEST(a_withheld_kind_comes_from_another_neighbour)
{
	struct slice_update update;
	struct paper paper;

	begin();
	paper = with_web();
	write_pod(&paper, 3, "shop/db", kind_of("db"));
	update = signed_by(4, &paper, offset_bit(3));
	tell(link_a, update, NO_KIND);
	CHECK_UINT(last_heard(link_a, MESSAGE_WANT_SLICES)->want_slices.n_identities, 1);
	tell(link_b, update, NO_KIND);
	door_wait(&door, ANTI_ENTROPY_PATIENCE_MS);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 0);
	CHECK_UINT(last_heard(link_b, MESSAGE_WANT_SLICES)->want_slices.n_identities, 1);
	tell_page_of_kind(link_b, kind_of("db"));
	CHECK_STR(app_at(paper.head.block, 3), "db");
	tell_page_of_kind(link_a, NO_KIND);
	door_wait(&door, 1000);
	CHECK_UINT(count_heard(link_a, MESSAGE_WANT_SLICES), 1);
	end();
}

static void tell_digest(uint32_t conn)
{
	uint64_t sums[MEMBER_BUCKETS];

	memset(sums, 1, sizeof(sums));
	door_hear(&door, conn,
		  &(struct message){ .type = MESSAGE_SLICE_DIGEST,
				     .digest = { MEMBER_BUCKETS, sums } });
}

TEST(a_joiner_asks_one_neighbour_at_a_time)
{
	struct slice_update updates[OWN_BLOCKS_USUAL];
	const struct want_slices *want;
	struct message ping = { .type = MESSAGE_PING };
	size_t n_listed = 0;

	begin();
	ping.ping.slices_digest = door.core->policy.slices->digest;
	door_hear(&door, link_b, &ping);
	tell_digest(link_a);
	tell_digest(link_b);
	CHECK_UINT(heard.n, 1);
	for (unsigned i = 0; i < OWN_BLOCKS_USUAL; i++) {
		struct paper paper = paper_of(2, block_of(2, i));

		updates[i] = signed_by(2, &paper, WHOLE);
	}
	tell_batch(link_a, (struct slice_batch){ OWN_BLOCKS_USUAL, 0, updates, NULL, true, 64 });
	want = &last_heard(link_b, MESSAGE_WANT_SLICES)->want_slices;
	for (size_t i = 0; i < want->n_blocks; i++)
		n_listed += want->leaves[i] != 0;
	CHECK_UINT(n_listed, OWN_BLOCKS_USUAL + 1);
	tell_batch(link_b, (struct slice_batch){ .page = true, .n_done = 64 });
	door_wait(&door, 100);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICES), 0);
	CHECK_UINT(count_heard(link_b, MESSAGE_SLICE_DIGEST), 1);
	end();
}

TEST(pages_fit_a_frame_and_are_paced)
{
	char *name = memset(calloc(1, POD_NAME_MAX + 1), 'n', POD_NAME_MAX);
	struct message request = { .type = MESSAGE_WANT_SLICES,
				   .want_slices = { OWN_BLOCKS_USUAL } };
	uint32_t *blocks = request.want_slices.blocks;
	uint64_t *leaves = request.want_slices.leaves;

	begin();
	for (unsigned i = 0; i < OWN_BLOCKS_USUAL; i++) {
		struct paper paper = paper_of(2, blocks[i] = block_of(2, i));

		for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
			write_pod(&paper, offset, name, NO_KIND);
		tell(link_a, signed_by(2, &paper, WHOLE), NO_KIND);
		leaves[i] = i == 0 ? slice_leaf(&paper.head) : 0;
	}
	heard.n = 0;
	for (int i = 0; i < 10; i++)
		door_hear(&door, link_a, &request);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 1);
	CHECK_UINT(last_heard(link_a, MESSAGE_SLICES)->slices.n_slices, 2);
	CHECK_UINT(last_heard(link_a, MESSAGE_SLICES)->slices.n_done, 3);
	door_wait(&door, 100);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICES), 2);
	free(name);
	end();
}

TEST(digests_that_stay_apart_are_compared)
{
	struct message ping = { .type = MESSAGE_PING };

	begin();
	ping.ping.ledger_version = door.ledger.version;
	ping.ping.ledger_digest = door.ledger.digest;
	ping.ping.slices_digest = door.core->policy.slices->digest;
	door_hear(&door, link_a, &ping);
	(void)with_web();
	door_hear(&door, link_a, &ping);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICE_DIGEST), 0);
	door_wait(&door, CONN_PING_MS);
	door_hear(&door, link_a, &ping);
	CHECK_UINT(count_heard(link_a, MESSAGE_SLICE_DIGEST), 1);
	end();
}

TEST(the_slice_of_a_silent_rival_is_replaced)
{
	struct member_update rival = door_member_of(DOOR_SELF, 9, 1);
	struct paper paper;

	begin();
	rival.body.control = endpoint_of(77);
	door_tell(&door, link_a, rival);
	paper = paper_of(DOOR_SELF, block_of(DOOR_SELF, 0));
	paper.head.incarnation = 9;
	write_pod(&paper, 2, "shop/admin", kind_of("admin"));
	tell(link_a, signed_by(DOOR_SELF, &paper, WHOLE), kind_of("admin"));
	door_wait(&door, SUSPICIONS_REFUTE_MS + CONN_FLUSH_MS);
	CHECK_UINT(last_slice(link_b)->head.used, 0);
	end();
}
