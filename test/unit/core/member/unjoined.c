/* SPDX-License-Identifier: Apache-2.0 */
/* Agents without a row, seen through the door of a core that is number 5. */
#include "core/member/private.h"

#include <malloc.h>

#include "neighbours.h"

static bool gets_in(struct door *door, unsigned number, unsigned address, enum conn_want want)
{
	struct hello hello = door_hello_of(door, number);

	hello.listen = endpoint_of(address);
	hello.listen.ip[2] += (uint8_t)(address >> 8);
	hello.want = want;
	door_forget(door);
	return door_sent(door, door_accept(door, hello), MESSAGE_BYE) == NULL;
}

TEST(an_address_has_one_guest)
{
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	CHECK(gets_in(&door, 100, 2, CONN_WANT_HIGH));
	CHECK(!gets_in(&door, 101, 2, CONN_WANT_HIGH));
	CHECK(!gets_in(&door, 102, 2, CONN_WANT_COMMAND));
	CHECK(gets_in(&door, 9, 2, CONN_WANT_LOW));
	door_wait(&door, UNJOINED_STAY_MS);
	CHECK(gets_in(&door, 103, 2, CONN_WANT_HIGH));
	CHECK(door.n_hung_up == 1 && door.hung_up[0] == b + 1);
	door_done(&door);
}

TEST(guests_displace_nobody_and_go_first)
{
	for (enum conn_want want = CONN_WANT_LOW; want <= CONN_WANT_COMMAND; want++) {
		unsigned places = want == CONN_WANT_COMMAND ? 256
				  : want == CONN_WANT_HIGH  ? 14
							    : 10;
		struct door door;
		uint32_t a, b;

		between_two(&door, &a, &b);
		for (unsigned number = 100; number < 100 + places; number++)
			CHECK(gets_in(&door, number, number, want));
		CHECK(!gets_in(&door, 99, 99, want));
		CHECK_UINT(door.n_hung_up, 1);
		CHECK(gets_in(&door, 9, 9, want));
		CHECK(door.n_hung_up == 1 && door.hung_up[0] == b + 1);
		door_done(&door);
	}
}

TEST(a_guest_listens_until_it_has_a_row)
{
	struct message digest = { .type = MESSAGE_DIGEST, .digest = { 1, (uint64_t[]){ 1 } } };
	struct door door;
	uint32_t a, b, guest;

	between_two(&door, &a, &b);
	guest = linked(&door, 100);
	door_hear(&door, guest, &digest);
	door_tell(&door, guest, door_member_of(9, 1, 1));
	door_tell(&door, a, door_member_of(8, 1, 1));
	door_wait(&door, 100);
	CHECK(said_of(&door, guest, 8) != NULL);
	CHECK(said_of(&door, a, 9) == NULL);
	CHECK_UINT(door_count_sent(&door, MESSAGE_WANT_MEMBERS), 0);
	door_attach(&door, a, 100, 100);
	door_wait(&door, 100);
	CHECK(door_sent(&door, guest, MESSAGE_WANT_MEMBERS) != NULL);
	door_done(&door);
}

TEST(a_million_invented_identities_leave_nothing)
{
	static struct member_update updates[250];
	struct message message = { .type = MESSAGE_DELTA, .delta = { 250, updates } };
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	for (uint32_t i = 0; i < 1000000; i++) {
		memcpy(updates[i % 250].uid.b + 8, &i, sizeof(i));
		if (i % 250 == 249)
			door_hear(&door, a, &message);
	}
	door_wait(&door, 100);
	CHECK_UINT(door.n_sent, 0);
	CHECK_UINT(counter(&door, "records_verified"), 0);
	CHECK_UINT(door_ask(&door, REQUEST_STATUS, "").status->members, 1);
	door_done(&door);
}

TEST(a_newcomer_finds_the_leader_by_its_row)
{
	struct door door;

	door_init(&door);
	door_start(&door);
	door_attach(&door, linked(&door, 2), 1, 2);
	REQUIRE(door.n_dials == 1);
	CHECK_UINT(door.dials[0].to.ip[3], 1);
	door_done(&door);
}

static void claim_address(struct door *door, unsigned liar, unsigned address)
{
	struct hello hello = door_hello_of(door, liar);
	uint32_t conn = CONN_ACCEPTED_BIT | ++door->accepted;

	door_step(door, (struct event){ .type = EVENT_CONN_ACCEPTED,
					.conn = { .conn = conn, .from = hello.listen } });
	hello.listen = endpoint_of(address);
	door_greet(door, conn, hello);
}

TEST(a_claimed_address_does_not_hide_a_peer)
{
	struct endpoint peer = endpoint_of(1);
	struct door door;

	door_init(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	door_was_member(&door);
	door_start(&door);
	door_close(&door, door.dials[0].conn);
	claim_address(&door, 100, 1);
	door_forget(&door);
	door_wait(&door, 10000);
	CHECK(door.n_dials > 0 && endpoint_eq(&door.dials[0].to, &peer));
	door_done(&door);
}

/* The liar's record leads our dial to the leader, so that the address counts as taken over. */
TEST(a_claimed_address_does_not_hide_the_leader)
{
	struct member_update lie = door_member_of(9, 1, 1);
	struct door door;
	uint32_t a, b;

	between_two(&door, &a, &b);
	lie.body.control = endpoint_of(1);
	door_tell(&door, a, lie);
	REQUIRE(door.n_dials == 1);
	door_reach(&door, door.dials[0].conn, door_hello_of(&door, 1));
	door_close(&door, door.dials[0].conn);
	claim_address(&door, 9, 1);
	door_forget(&door);
	door_attach(&door, a, 1, 1);
	door_wait(&door, 10000);
	CHECK(door.n_dials > 0 && endpoint_eq(&door.dials[0].to, &lie.body.control));
	door_done(&door);
}

/* Linked in the sanitized build, whose heap glibc does not see. */
size_t sanitizer_heap_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes")
	__attribute__((weak));

static size_t heap_bytes(void)
{
	return sanitizer_heap_bytes ? sanitizer_heap_bytes()
				    : mallinfo2().uordblks + mallinfo2().hblkhd;
}

struct cost {
	size_t heap, to_member, to_guests, syncs, marks;
};

enum { ROUND_GUESTS = 5000, GUEST_ADDRESSES = 4 };

/* Each has a new uid and name; it links, greets, sends a command and hangs up. 1,000 a second. */
static struct cost receive_guests(struct door *door, uint32_t member)
{
	struct message message = { .type = MESSAGE_COMMAND, .command = acquire_of(100, 1, 1) };
	struct cost cost = { 0 };

	door_hear(door, member, &(struct message){ .type = MESSAGE_PING });
	for (unsigned i = 0; i < ROUND_GUESTS; i++) {
		struct hello hello = door_hello_of(door, 100 + i % GUEST_ADDRESSES);
		uint32_t conn;

		memcpy(hello.uid.b + 1, &door->accepted, sizeof(door->accepted));
		hello.uid.b[0] = 1;
		snprintf(hello.name, sizeof(hello.name), "guest-%u", door->accepted);
		message.command.uid = hello.uid;
		message.command.seq = door->accepted;
		door_forget(door);
		door->now = instant_add_ms(door->now, 1);
		conn = door_accept(door, hello);
		door_hear(door, conn, &message);
		REQUIRE(door_sent(door, conn, MESSAGE_REPLY) != NULL);
		door_close(door, conn);
		for (size_t d = 0; d < door->n_dials; d++)
			door_close(door, door->dials[d].conn);
		for (size_t m = 0; m < door->n_sent; m++)
			++*(door->sent[m].conn == member ? &cost.to_member : &cost.to_guests);
		for (size_t s = 0; s < door->n_stores; s++)
			++*(door->stores[s] == STORE_PODS ? &cost.marks : &cost.syncs);
	}
	cost.heap = heap_bytes();
	return cost;
}

/* At the leader; all of them in test_million.sh. One round gives each address its eight names. */
TEST(a_million_guests_leave_nothing)
{
	unsigned n = getenv("WEFT_MILLION") ? 1000000 : 3 * ROUND_GUESTS;
	struct cost first, later = { 0 };
	size_t marks = 0;
	struct door door;
	uint32_t member;

	door_init_alone(&door);
	door_start(&door);
	door_wait(&door, 100);
	member = door_join(&door, 2);
	first = receive_guests(&door, member);
	for (unsigned i = ROUND_GUESTS; i < n; i += ROUND_GUESTS) {
		later = receive_guests(&door, member);
		CHECK(later.heap <= first.heap + 4096);
		CHECK(later.to_member >= 1 && later.to_member <= 4); /* PINGs and digests */
		CHECK(later.to_guests <= 4 * ROUND_GUESTS + 1);      /* HELLO, PING, FEED, REPLY */
		CHECK_UINT(later.syncs, 0);
		marks += later.marks;
	}
	CHECK(marks <= n / 60000); /* the token in /run, once a minute (protocol.md 3.6) */
	printf("%u guests: the heap has %zu bytes after the first round, %zu after the last\n", n,
	       first.heap, later.heap);
	CHECK_UINT(core_inspect_view(door.core)->n_peers, 2);
	door_done(&door);
}
