/* SPDX-License-Identifier: Apache-2.0 */
/* What a core says of its own pods, and how slices travel (protocol.md 2.14). */
#include "lib/slices.h"

/* ---- own slices */

TEST(a_pod_leaves_in_its_step)
{
	begin_slices();
	set_own_pod(2, "shop/web-1", identity_of("web"));
	run_timers();
	CHECK_UINT(last_sent(link_a, MESSAGE_SLICES)->slices.n_identities, 1);
	set_own_pod(3, "shop/web\n2", identity_of("web"));
	run_timers();
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 2);
	CHECK_UINT(last_sent(link_b, MESSAGE_SLICES)->slices.n_identities, 0);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(3));
	CHECK_STR(last_slice(link_b)->entries[0].name, "shop/web?2");
	CHECK_UINT(slices_find(&harness.core->policy, "shop/web-1", 0),
		   ip_in(block_of(SELF, 0), 2));
	set_own_pod(2, "shop/web-1", identity_of("web"));
	run_timers();
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 2);
	end_slices();
}

/* Also after a burst that has used up this node's rate. */
TEST(ends_leave_together_within_a_second)
{
	begin_slices();
	for (uint32_t i = 0; i < 2 * SLICES_BURST; i++) {
		set_own_pod(2 + i % 3, "shop/job",
			    identity_sized(arena_printf(&scratch, "a%u", i), 3900));
		run_timers();
	}
	wire_log.n = 0;
	for (uint32_t offset = 2; offset <= 3; offset++) {
		set_own_pod(offset, NULL, NO_IDENTITY);
		run_timers();
	}
	CHECK_UINT(wire_log.n, 0);
	harness_wait(&harness, SLICES_END_MS);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 1);
	CHECK_UINT(last_slice(link_a)->head.used, offset_bit(4));
	end_slices();
}

TEST(an_empty_block_has_a_slice)
{
	begin_slices_alone();
	meet_neighbours(0);
	CHECK_UINT(last_slice(link_b)->head.block, block_of(SELF, 0));
	CHECK_UINT(last_slice(link_b)->head.used, 0);
	end_slices();
}

TEST(only_pods_from_before_are_pending)
{
	begin_slices();
	harness.core->policy.slices->begun = harness.core->policy.slices->complete = false;
	set_own_pod(2, "0123abcd", NO_IDENTITY);
	set_own_pod(3, "shop/web", identity_of("web"));
	run_timers();
	set_own_pod(4, "shop/late", NO_IDENTITY);
	run_timers();
	CHECK_UINT(last_slice(link_a)->head.pending, offset_bit(2));
	harness.core->policy.slices->complete = true;
	set_own_pod(2, "0123abcd", NO_IDENTITY);
	harness_wait(&harness, CONN_FLUSH_MS);
	CHECK_UINT(last_slice(link_a)->head.pending, 0);
	end_slices();
}

static bool is_told(const struct slice_entry *entry, struct bytes kind)
{
	return memcmp(entry->identity.b, id_of(kind).b, sizeof(entry->identity.b)) == 0;
}

TEST(the_heaviest_identities_are_left_out)
{
	const struct bytes unlabelled = { (const uint8_t *)"shop\0\xff\xff", 7 };
	const struct slice_update *slice;

	begin_slices();
	for (uint32_t i = 2; i < 40; i++)
		set_own_pod(i, "shop/fat", identity_sized(arena_printf(&scratch, "a%u", i), 3900));
	set_own_pod(40, "shop/web", identity_sized("web", 800));
	run_timers();
	slice = last_slice(link_a);
	REQUIRE(__builtin_popcountll(slice->given) == 39);
	CHECK(is_told(&slice->entries[8], unlabelled));
	CHECK(is_told(&slice->entries[38], identity_sized("web", 800)));
	CHECK_SCREEN(harness_log_about(&harness, " shop"));
	end_slices();
}

/* The tenant's kinds are smaller than its neighbour's, and at first ordinary. */
TEST(a_heavy_namespace_hurts_only_itself)
{
	for (size_t size = 900; size < 3000; size += 1000) {
		const struct slice_update *slice;

		begin_slices();
		for (uint32_t i = 2; i < BLOCK_SIZE; i++)
			set_own_pod(i, "pod",
				    identity_in(i < 10 ? "shop" : "tenant",
						arena_printf(&scratch, "a%u", i),
						i < 10 ? 3900 : size));
		run_timers();
		slice = last_slice(link_a);
		for (uint32_t i = 2; i < 10; i++)
			CHECK(is_told(&slice->entries[i - 2],
				      identity_sized(arena_printf(&scratch, "a%u", i), 3900)));
		CHECK_SCREEN(harness_log_about(&harness, " tenant"));
		end_slices();
	}
}

TEST(many_namespaces_displace_no_ordinary_identity)
{
	const struct slice_update *slice;

	begin_slices();
	for (uint32_t i = 2; i < BLOCK_SIZE; i++) {
		const char *name = arena_printf(&scratch, "a%u", i);

		set_own_pod(i, "pod",
			    i < 32 ? identity_sized(name, 900) : identity_in(name, name, 3000));
	}
	run_timers();
	slice = last_slice(link_a);
	for (uint32_t i = 2; i < 32; i++)
		CHECK(is_told(&slice->entries[i - 2],
			      identity_sized(arena_printf(&scratch, "a%u", i), 900)));
	end_slices();
}

TEST(a_slice_from_a_later_disk_is_outbid)
{
	struct peer_slice peer;

	begin_slices();
	peer = peer_slice_of(SELF, block_of(SELF, 0));
	peer.head.incarnation = 9;
	write_pod(&peer, 2, "shop/admin", identity_of("admin"));
	receive_slice(link_a, signed_by(SELF, &peer, WHOLE), identity_of("admin"));
	harness_wait(&harness, CONN_FLUSH_MS);
	CHECK(slice_compare(&last_slice(link_a)->head, &peer.head) > 0);
	CHECK_UINT(last_slice(link_a)->head.used, 0);

	/* A living clone gets an answer in 5 s. */
	peer.head.version = 100;
	receive_slice(link_a, signed_by(SELF, &peer, WHOLE), NO_IDENTITY);
	harness_wait(&harness, GOSSIP_REFUTE_MS - 100);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 1);
	harness_wait(&harness, 200);
	CHECK(slice_compare(&last_slice(link_a)->head, &peer.head) > 0);
	end_slices();
}

/* ---- the flood */

TEST(only_the_news_is_passed_on)
{
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 3, "shop/web-2", identity_of("web"));
	update = signed_by(4, &peer, WHOLE);
	receive_slice(link_a, update, identity_of("web"));
	receive_slice(link_b, update, identity_of("web"));
	harness_wait(&harness, 100);
	CHECK_UINT(wire_log.n, 1);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(3));
	CHECK(wire_log.items[0].bytes < 200);
	end_slices();
}

TEST(a_slow_link_gets_all_news_in_one)
{
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	harness.slow = link_b;
	for (uint32_t i = 3; i <= 5; i++) {
		write_pod(&peer, i, "shop/more", identity_of("web"));
		receive_slice(link_a, signed_by(4, &peer, offset_bit(i)), NO_IDENTITY);
	}
	harness_step(&harness, (struct event){ .type = EVENT_CONN_WRITABLE, .conn.conn = link_b });
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 2);
	CHECK_UINT(last_slice(link_b)->given, offset_bit(4) | offset_bit(5));
	end_slices();
}

/* With all its blocks together. */
TEST(an_origin_is_paced)
{
	struct peer_slice theirs[2];
	size_t n;

	begin_slices();
	for (uint32_t i = 0; i < 200; i++) {
		struct peer_slice *peer = &theirs[i % 2];

		if (i < 2)
			*peer = peer_slice_of(2, block_of(2, i));
		write_pod(peer, 2, arena_printf(&scratch, "shop/job-%u", i), NO_IDENTITY);
		receive_slice(link_a, signed_by(2, peer, WHOLE), NO_IDENTITY);
	}
	n = count_sent(link_b, MESSAGE_SLICES);
	CHECK_UINT(n, SLICES_BURST);
	(void)with_web();
	harness_wait(&harness, SLICES_PACE_MS);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 1);
	harness_wait(&harness, SLICES_PACE_MS);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 2);
	CHECK_UINT(last_slice(link_b)->head.version, 100);
	end_slices();
}

/* The core is a root here, and so is its neighbour. */
TEST(a_connection_to_another_tree_is_not_lazy)
{
	struct message ping = { .type = MESSAGE_PING };

	begin_slices();
	harness_wait(&harness, SLICES_GATHER_MS);
	ping.ping.tree = (struct tree_place){ harness.settings.nonce, 1, true };
	harness_receive(&harness, link_a, &ping);
	ping.ping.tree.root++;
	harness_receive(&harness, link_b, &ping);
	set_own_pod(2, "shop/web", identity_of("web"));
	run_timers();
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 0);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 1);
	end_slices();
}

TEST(the_last_part_of_a_demand_starts_nothing)
{
	struct message ping = { .type = MESSAGE_PING };

	begin_slices();
	harness.core->node.settings.names = false;
	harness.core->policy.slices->demand_until.ms = 0;
	run_timers();
	ping.ping.slices_demand_ms = SLICES_DEMAND_STEP_MS;
	harness_receive(&harness, link_a, &ping);
	CHECK(harness.core->policy.slices->state == SLICES_IDLE);
	ping.ping.slices_demand_ms = UINT32_MAX;
	harness_receive(&harness, link_a, &ping);
	CHECK(harness.core->policy.slices->state != SLICES_IDLE);
	harness_wait(&harness, SLICES_DEMAND_MS);
	CHECK(harness.core->policy.slices->state == SLICES_IDLE);
	end_slices();
}

/* ---- repair */

TEST(a_change_that_does_not_fit_is_fetched_whole)
{
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 2, "shop/other", identity_of("web"));
	write_pod(&peer, 3, "shop/web-2", identity_of("web"));
	receive_slice(link_a, signed_by(4, &peer, offset_bit(3)), NO_IDENTITY);
	CHECK(!is_shunned(link_a));
	CHECK_UINT(last_sent(link_a, MESSAGE_WANT_SLICES)->want_slices.blocks[0], peer.head.block);
	update = signed_by(4, &peer, WHOLE);
	receive_batch(link_a, (struct slice_batch){ 1, 0, &update, NULL, true, 1 });
	CHECK_STR(app_at(peer.head.block, 3), "web");
	CHECK_UINT(last_slice(link_b)->given, offset_bit(2) | offset_bit(3));
	end_slices();
}

TEST(a_withheld_identity_comes_from_another_neighbour)
{
	struct slice_update update;
	struct peer_slice peer;

	begin_slices();
	peer = with_web();
	write_pod(&peer, 3, "shop/db", identity_of("db"));
	update = signed_by(4, &peer, offset_bit(3));
	receive_slice(link_a, update, NO_IDENTITY);
	CHECK_UINT(last_sent(link_a, MESSAGE_WANT_SLICES)->want_slices.n_identities, 1);
	receive_slice(link_b, update, NO_IDENTITY);
	harness_wait(&harness, ANTI_ENTROPY_PATIENCE_MS);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 0);
	CHECK_UINT(last_sent(link_b, MESSAGE_WANT_SLICES)->want_slices.n_identities, 1);
	receive_identity_page(link_b, identity_of("db"));
	CHECK_STR(app_at(peer.head.block, 3), "db");
	receive_identity_page(link_a, NO_IDENTITY);
	harness_wait(&harness, 1000);
	CHECK_UINT(count_sent(link_a, MESSAGE_WANT_SLICES), 1);
	end_slices();
}

static void tell_digest(uint32_t conn)
{
	uint64_t sums[MEMBER_BUCKETS];

	memset(sums, 1, sizeof(sums));
	harness_receive(&harness, conn,
			&(struct message){ .type = MESSAGE_SLICE_DIGEST,
					   .digest = { MEMBER_BUCKETS, sums } });
}

TEST(a_joiner_asks_one_neighbour_at_a_time)
{
	struct slice_update updates[OWN_BLOCKS_USUAL];
	const struct want_slices *want;
	struct message ping = { .type = MESSAGE_PING };
	size_t n_listed = 0;

	begin_slices();
	ping.ping.slices_digest = harness.core->policy.slices->digest;
	harness_receive(&harness, link_b, &ping);
	tell_digest(link_a);
	tell_digest(link_b);
	CHECK_UINT(wire_log.n, 1);
	for (unsigned i = 0; i < OWN_BLOCKS_USUAL; i++) {
		struct peer_slice peer = peer_slice_of(2, block_of(2, i));

		updates[i] = signed_by(2, &peer, WHOLE);
	}
	receive_batch(link_a, (struct slice_batch){ OWN_BLOCKS_USUAL, 0, updates, NULL, true, 64 });
	want = &last_sent(link_b, MESSAGE_WANT_SLICES)->want_slices;
	for (size_t i = 0; i < want->n_blocks; i++)
		n_listed += want->leaves[i] != 0;
	CHECK_UINT(n_listed, OWN_BLOCKS_USUAL + 1);
	receive_batch(link_b, (struct slice_batch){ .page = true, .n_done = 64 });
	harness_wait(&harness, 100);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICES), 0);
	CHECK_UINT(count_sent(link_b, MESSAGE_SLICE_DIGEST), 1);
	end_slices();
}

TEST(pages_fit_a_frame_and_are_paced)
{
	char *name = memset(calloc(1, POD_NAME_MAX + 1), 'n', POD_NAME_MAX);
	struct message request = { .type = MESSAGE_WANT_SLICES,
				   .want_slices = { OWN_BLOCKS_USUAL } };
	uint32_t *blocks = request.want_slices.blocks;
	uint64_t *leaves = request.want_slices.leaves;

	begin_slices();
	for (unsigned i = 0; i < OWN_BLOCKS_USUAL; i++) {
		struct peer_slice peer = peer_slice_of(2, blocks[i] = block_of(2, i));

		for (uint32_t offset = 0; offset < BLOCK_SIZE; offset++)
			write_pod(&peer, offset, name, NO_IDENTITY);
		receive_slice(link_a, signed_by(2, &peer, WHOLE), NO_IDENTITY);
		leaves[i] = i == 0 ? slice_leaf(&peer.head) : 0;
	}
	wire_log.n = 0;
	for (int i = 0; i < 10; i++)
		harness_receive(&harness, link_a, &request);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 1);
	CHECK_UINT(last_sent(link_a, MESSAGE_SLICES)->slices.n_slices, 2);
	CHECK_UINT(last_sent(link_a, MESSAGE_SLICES)->slices.n_done, 3);
	harness_wait(&harness, 100);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICES), 2);
	free(name);
	end_slices();
}

TEST(digests_that_stay_apart_are_compared)
{
	struct message ping = { .type = MESSAGE_PING };

	begin_slices();
	ping.ping.ledger_version = harness.ledger.version;
	ping.ping.ledger_digest = harness.ledger.digest;
	ping.ping.slices_digest = harness.core->policy.slices->digest;
	harness_receive(&harness, link_a, &ping);
	(void)with_web();
	harness_receive(&harness, link_a, &ping);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICE_DIGEST), 0);
	harness_wait(&harness, CONN_PING_MS);
	harness_receive(&harness, link_a, &ping);
	CHECK_UINT(count_sent(link_a, MESSAGE_SLICE_DIGEST), 1);
	end_slices();
}

TEST(the_slice_of_a_silent_rival_is_replaced)
{
	struct member_update rival = member_update_of(SELF, 9, 1);
	struct peer_slice peer;

	begin_slices();
	rival.body.control = endpoint_of(77);
	harness_receive_member(&harness, link_a, rival);
	peer = peer_slice_of(SELF, block_of(SELF, 0));
	peer.head.incarnation = 9;
	write_pod(&peer, 2, "shop/admin", identity_of("admin"));
	receive_slice(link_a, signed_by(SELF, &peer, WHOLE), identity_of("admin"));
	harness_wait(&harness, SUSPICIONS_REFUTE_MS + CONN_FLUSH_MS);
	CHECK_UINT(last_slice(link_b)->head.used, 0);
	end_slices();
}
