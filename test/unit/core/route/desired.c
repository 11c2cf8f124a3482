/* SPDX-License-Identifier: Apache-2.0 */
/* The kernel state that is wanted. */
#include "core/route/route.h"

#include "core/private.h"
#include "lib/harness.h"

enum { PEER_A = 10, PEER_B = 11, PEER_GONE = 12 };

static const struct want_fdb *fdb_of(const struct harness *h, unsigned number)
{
	for (size_t i = 0; i < h->listed.n_fdb; i++)
		if (h->listed.fdb[i].dst == 0xc0000200 + number)
			return &h->listed.fdb[i];
	return NULL;
}

static bool tunnel_takes_from(const struct harness *h, unsigned number)
{
	for (size_t i = 0; i < h->listed.n_members; i++)
		if (h->listed.members[i] == 0xc0000200 + number)
			return true;
	return false;
}

static uint32_t first_block_of(const struct harness *h, unsigned number)
{
	struct uid uid = uid_of(number);
	uint32_t block = 0;

	/* Its owner is zero unless it is owned. */
	while (block < h->ledger.n_blocks && !uid_eq(&h->ledger.blocks[block].owner, &uid))
		block++;
	REQUIRE(block < h->ledger.n_blocks);
	return block;
}

/* The route that a packet to this block takes: the longest prefix, the smallest metric. */
static const struct want_route *route_to(const struct harness *h, uint32_t block)
{
	const struct want_route *best = NULL;
	uint32_t ip = 0x0a200000 + 64 * block + 9;

	for (size_t i = 0; i < h->listed.n_routes; i++) {
		const struct want_route *route = &h->listed.routes[i];

		if (prefix_has(route->dst, ip) &&
		    (!best || route->dst.len > best->dst.len ||
		     (route->dst.len == best->dst.len && route->metric < best->metric)))
			best = route;
	}
	return best;
}

static const struct want_neigh *neigh_of(const struct harness *h, uint32_t ip)
{
	for (size_t i = 0; i < h->listed.n_neigh; i++)
		if (h->listed.neigh[i].ip == ip)
			return &h->listed.neigh[i];
	return NULL;
}

/* A packet to this peer's block goes over the tunnel to where the peer is. */
static void check_way_to(const struct harness *h, unsigned number)
{
	const struct want_route *route = route_to(h, first_block_of(h, number));
	const struct want_fdb *fdb = fdb_of(h, number);
	const struct want_neigh *neigh = route ? neigh_of(h, route->via) : NULL;

	REQUIRE(route && fdb && neigh);
	CHECK(route->via >> 16 == 87);
	CHECK_MEM(neigh->mac.b, fdb->mac.b, 6);
	CHECK(tunnel_takes_from(h, number));
}

static void join(struct harness *h, unsigned number, uint32_t blocks)
{
	char name[16];

	snprintf(name, sizeof(name), "node-%u", number);
	must_apply(&h->ledger, attach_of(number, name));
	must_apply(&h->ledger, acquire_of(number, 1, blocks));
}

/* Number 1 keeps the ledger; A and B own blocks; all have been heard of. Returns the link. */
static uint32_t start_among(struct harness *h)
{
	uint32_t conn;

	harness_init(h);
	must_apply(&h->ledger, attach_of(1, "node-1"));
	join(h, PEER_A, 3);
	join(h, PEER_B, 1);
	join(h, PEER_GONE, 2);
	harness_start(h);
	conn = harness_accept(h, harness_hello(h, 1));
	harness_receive_ledger(h, conn, 0);
	for (unsigned number = PEER_A; number <= PEER_GONE; number++)
		harness_receive_member(h, conn, member_update_of(number, 1, 1));
	return conn;
}

TEST(each_peer_has_a_route)
{
	struct harness h;

	(void)start_among(&h);
	for (unsigned number = PEER_A; number <= PEER_GONE; number++)
		check_way_to(&h, number);
	CHECK_UINT(h.listed.n_fdb, 3);
	CHECK(h.forward.peers_known);
	CHECK(fdb_of(&h, SELF) == NULL);
	/* A block without an owner leads nowhere, and not out of the node. */
	for (uint32_t i = 0; i < h.ledger.n_blocks; i++)
		if (h.ledger.blocks[i].state == BLOCK_FREE)
			CHECK(route_to(&h, i) && route_to(&h, i)->via == 0);
	harness_done(&h);
}

TEST(a_peer_that_left_has_no_route)
{
	struct harness h;
	uint32_t conn = start_among(&h), block = first_block_of(&h, PEER_GONE);

	harness_clear(&h);
	must_apply(&h.ledger, command_of(PEER_GONE, 2, COMMAND_LEAVE));
	harness_receive_ledger(&h, conn, 0);
	CHECK(h.n_forwards > 0);
	CHECK(fdb_of(&h, PEER_GONE) == NULL);
	CHECK(!tunnel_takes_from(&h, PEER_GONE));
	CHECK(route_to(&h, block) && route_to(&h, block)->via == 0);
	CHECK_UINT(h.listed.n_fdb, 2);
	CHECK_UINT(h.listed.n_neigh, 2);
	check_way_to(&h, PEER_A);
	check_way_to(&h, PEER_B);
	/* It may say that it lives as often as it likes. */
	harness_receive_member(&h, conn, member_update_of(PEER_GONE, 1, 2));
	CHECK(fdb_of(&h, PEER_GONE) == NULL);
	harness_done(&h);
}

/* A member without a row opens no way into the tunnel, whatever it says of itself. */
TEST(strangers_have_no_route)
{
	struct harness h;
	uint32_t conn = start_among(&h);

	harness_receive_member(&h, conn, member_update_of(77, 1, 1));
	CHECK(fdb_of(&h, 77) == NULL);
	CHECK(!tunnel_takes_from(&h, 77));
	CHECK_UINT(h.listed.n_fdb, 3);
	harness_done(&h);
}

static bool keeps_way_to(const struct harness *h, unsigned number)
{
	uint32_t ip = 0x0a200000 + 64 * first_block_of(h, number);

	for (size_t i = 0; i < h->listed.n_keep; i++)
		if (prefix_has(h->listed.keep[i].dst, ip))
			return true;
	return false;
}

/* Just started: of who owns blocks and was not heard of yet the kernel may know more than we do.
 * That goes for them alone: one node that is dead for ever keeps nobody else's ways. */
TEST(an_unheard_peer_keeps_its_route)
{
	struct harness h;
	uint32_t conn, via;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	join(&h, PEER_A, 1);
	join(&h, PEER_B, 4);
	harness_start(&h);
	CHECK(!h.forward.peers_known);
	conn = harness_accept(&h, harness_hello(&h, 1));
	harness_receive_ledger(&h, conn, 0);
	harness_receive_member(&h, conn, member_update_of(PEER_A, 1, 1));
	CHECK(h.forward.peers_known);
	check_way_to(&h, PEER_A);
	CHECK(!keeps_way_to(&h, PEER_A));
	CHECK(keeps_way_to(&h, PEER_B));
	CHECK(route_to(&h, first_block_of(&h, PEER_B))->via == 0);
	CHECK_UINT(h.listed.n_fdb, 1);
	for (size_t i = 1; i < h.listed.n_keep; i++)
		CHECK(h.listed.keep[i - 1].dst.ip < h.listed.keep[i].dst.ip);
	via = h.listed.keep[0].via;
	harness_receive_member(&h, conn, member_update_of(PEER_B, 1, 1));
	CHECK_UINT(h.listed.n_keep, 0);
	check_way_to(&h, PEER_B);
	CHECK_UINT(route_to(&h, first_block_of(&h, PEER_B))->via, via);
	harness_done(&h);
}

/* The dead one's blocks are given up in the ledger: what is there of them goes. */
TEST(an_unheard_peer_that_left_keeps_nothing)
{
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	join(&h, PEER_A, 1);
	join(&h, PEER_GONE, 1);
	harness_start(&h);
	conn = harness_accept(&h, harness_hello(&h, 1));
	harness_receive_ledger(&h, conn, 0);
	CHECK(keeps_way_to(&h, PEER_A));
	CHECK(keeps_way_to(&h, PEER_GONE));
	must_apply(&h.ledger, command_of(PEER_GONE, 2, COMMAND_LEAVE));
	harness_receive_ledger(&h, conn, 0);
	CHECK_UINT(h.listed.n_keep, 1);
	CHECK(keeps_way_to(&h, PEER_A));
	CHECK(h.forward.peers_known);
	harness_done(&h);
}

TEST(a_change_that_does_not_affect_the_kernel_causes_no_pass)
{
	struct harness h;
	uint32_t conn = start_among(&h);

	harness_clear(&h);
	harness_receive_member(&h, conn, member_update_of(PEER_A, 2, 1));
	must_apply(&h.ledger, attach_of(20, "node-20"));
	harness_receive_ledger(&h, conn, h.ledger.version - 1);
	CHECK_UINT(core_inspect_view(h.core)->version, h.ledger.version);
	CHECK_UINT(h.n_forwards, 0);
	must_apply(&h.ledger, acquire_of(PEER_B, 2, 1));
	harness_receive_ledger(&h, conn, h.ledger.version - 1);
	CHECK_UINT(h.n_forwards, 1);
	CHECK(h.forward.peers_only);
	harness_done(&h);
}

/* No entry changes, but the kernel may have those of peers that left while no agent ran. */
TEST(the_first_ledger_allows_removals)
{
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	harness_receive_ledger(&h, harness_accept(&h, harness_hello(&h, 1)), 0);
	CHECK(h.forward.peers_known);
	harness_done(&h);
}

/* The feed brings the new row alone: this node never sees the old one leave. */
TEST(a_name_that_changes_its_uid_leaves_no_route)
{
	struct harness h;
	uint32_t conn = start_among(&h);

	must_apply(&h.ledger, command_of(PEER_GONE, 2, COMMAND_LEAVE));
	must_apply(&h.ledger, attach_of(13, "node-12"));
	harness_receive_ledger(&h, conn, h.ledger.version - 2);
	CHECK(!fdb_of(&h, PEER_GONE) && !tunnel_takes_from(&h, PEER_GONE));
	check_way_to(&h, PEER_A);
	harness_done(&h);
}

TEST(a_peer_that_moves_is_followed)
{
	struct harness h;
	uint32_t conn = start_among(&h);
	struct member_update moved = member_update_of(PEER_A, 1, 2);
	uint32_t via = route_to(&h, first_block_of(&h, PEER_A))->via;

	moved.body.vtep_ip = ip_from4(0xc6336401);
	harness_receive_member(&h, conn, moved);
	CHECK(fdb_of(&h, PEER_A) == NULL);
	CHECK_UINT(h.listed.n_fdb, 3);
	/* The next hop stands for the peer, not for where it is. */
	CHECK_UINT(route_to(&h, first_block_of(&h, PEER_A))->via, via);
	harness_done(&h);
}

/* 192.0.2.5 creates a cluster and has a block. */
static void start_alone(struct harness *h)
{
	harness_init_alone(h);
	harness_start(h);
	REQUIRE(core_inspect_epoch(h->core) == 2);
	harness_clear(h);
}

TEST(a_pod_causes_no_list_of_pods)
{
	static const char *const ids[] = { "pod-c", "pod-a", "pod-e", "pod-b", "pod-d" };
	struct harness h;

	start_alone(&h);
	for (size_t i = 0; i < 5; i++) {
		harness_clear(&h);
		CHECK_INT(harness_request(&h, REQUEST_ADD, ids[i]).code, ANSWER_OK);
		CHECK_UINT(h.n_forwards, 0);
		CHECK_UINT(h.pods.n_pods, i + 1);
	}
	harness_clear(&h);
	CHECK_INT(harness_request(&h, REQUEST_DEL, "pod-e").code, ANSWER_OK);
	CHECK_UINT(h.n_forwards, 0);
	CHECK_UINT(h.pods.n_pods, 4);
	for (size_t i = 0; i < 4; i++)
		CHECK(strcmp(h.pods.pods[i].alias, "pod-e/eth0") != 0);
	harness_done(&h);
}

TEST(a_further_block_causes_no_list_of_pods)
{
	struct harness h;
	size_t before;
	char id[16];

	start_alone(&h);
	before = h.forward.n_unreachable;
	for (int i = 0; h.n_forwards == 0; i++) {
		snprintf(id, sizeof(id), "pod-%d", i);
		REQUIRE(harness_request(&h, REQUEST_ADD, id).code == ANSWER_OK);
	}
	CHECK(h.forward.peers_only && !h.forward.too_many);
	CHECK(h.forward.n_unreachable > before);
	harness_done(&h);
}

/* In Kubernetes, the Node's address may arrive after the first peer has connected. */
TEST(a_connection_older_than_our_ipv6_address_proves_the_lan)
{
	struct underlay underlay = {
		.have = true, .ip = { { 0xfd, [15] = SELF }, 16 }, .ifindex = 2, .mtu = 1500
	};
	struct harness h;
	struct hello hello;
	uint32_t conn;

	harness_init(&h);
	must_apply(&h.ledger, attach_of(1, "node-1"));
	h.no_address = true;
	harness_start(&h);
	hello = harness_hello(&h, 1);
	hello.listen = (struct endpoint){ .ip = { 0xfd, [15] = 1 }, .ip_len = 16, .port = 6785 };
	conn = harness_accept(&h, hello);
	CHECK(!h.core->node.lan_proven);
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	harness_receive_ledger(&h, conn, 0);
	harness_receive_member(&h, conn, member_update_of(1, 1, 1));
	harness_receive_ping(&h, conn);
	CHECK(h.core->node.lan_proven);
	harness_done(&h);
}
