/* SPDX-License-Identifier: Apache-2.0 */
/* Agents without a row. */
#include "core/member/private.h"

#include <malloc.h>

#include "lib/neighbours.h"

static bool gets_in(struct harness *h, unsigned number, unsigned address, enum conn_want want)
{
	struct hello hello = harness_hello(h, number);

	hello.listen = endpoint_of(address);
	hello.listen.ip[2] += (uint8_t)(address >> 8);
	hello.want = want;
	harness_clear(h);
	return harness_last_sent(h, harness_accept(h, hello), MESSAGE_BYE) == NULL;
}

TEST(an_address_has_one_guest)
{
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	CHECK(gets_in(&h, 100, 2, CONN_WANT_HIGH));
	CHECK(!gets_in(&h, 101, 2, CONN_WANT_HIGH));
	CHECK(!gets_in(&h, 102, 2, CONN_WANT_COMMAND));
	CHECK(gets_in(&h, 9, 2, CONN_WANT_LOW));
	harness_wait(&h, UNJOINED_STAY_MS);
	CHECK(gets_in(&h, 103, 2, CONN_WANT_HIGH));
	CHECK(h.n_hung_up == 1 && h.hung_up[0] == b + 1);
	harness_done(&h);
}

TEST(guests_displace_nobody_and_go_first)
{
	for (enum conn_want want = CONN_WANT_LOW; want <= CONN_WANT_COMMAND; want++) {
		unsigned places = want == CONN_WANT_COMMAND ? 256
				  : want == CONN_WANT_HIGH  ? 14
							    : 10;
		struct harness h;
		uint32_t a, b;

		start_between_two(&h, &a, &b);
		for (unsigned number = 100; number < 100 + places; number++)
			CHECK(gets_in(&h, number, number, want));
		CHECK(!gets_in(&h, 99, 99, want));
		CHECK_UINT(h.n_hung_up, 1);
		CHECK(gets_in(&h, 9, 9, want));
		CHECK(h.n_hung_up == 1 && h.hung_up[0] == b + 1);
		harness_done(&h);
	}
}

TEST(a_guest_listens_until_it_has_a_row)
{
	struct message digest = { .type = MESSAGE_DIGEST, .digest = { 1, (uint64_t[]){ 1 } } };
	struct harness h;
	uint32_t a, b, guest;

	start_between_two(&h, &a, &b);
	guest = accept_peer(&h, 100);
	harness_receive(&h, guest, &digest);
	harness_receive_member(&h, guest, member_update_of(9, 1, 1));
	harness_receive_member(&h, a, member_update_of(8, 1, 1));
	harness_wait(&h, 100);
	CHECK(sent_member(&h, guest, 8) != NULL);
	CHECK(sent_member(&h, a, 9) == NULL);
	CHECK_UINT(harness_count_sent(&h, MESSAGE_WANT_MEMBERS), 0);
	harness_attach(&h, a, 100, 100);
	harness_wait(&h, 100);
	CHECK(harness_last_sent(&h, guest, MESSAGE_WANT_MEMBERS) != NULL);
	harness_done(&h);
}

TEST(a_million_invented_identities_leave_nothing)
{
	static struct member_update updates[250];
	struct message message = { .type = MESSAGE_DELTA, .delta = { 250, updates } };
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	for (uint32_t i = 0; i < 1000000; i++) {
		memcpy(updates[i % 250].uid.b + 8, &i, sizeof(i));
		if (i % 250 == 249)
			harness_receive(&h, a, &message);
	}
	harness_wait(&h, 100);
	CHECK_UINT(h.n_sent, 0);
	CHECK_UINT(counter_value(&h, "records_verified"), 0);
	CHECK_UINT(harness_status(&h)->members, 1);
	harness_done(&h);
}

TEST(a_newcomer_finds_the_leader_by_its_row)
{
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	harness_attach(&h, accept_peer(&h, 2), 1, 2);
	REQUIRE(h.n_dials == 1);
	CHECK_UINT(h.dials[0].to.ip[3], 1);
	harness_done(&h);
}

static void claim_address(struct harness *h, unsigned liar, unsigned address)
{
	struct hello hello = harness_hello(h, liar);
	uint32_t conn = CONN_ACCEPTED_BIT | ++h->accepted;

	harness_step(h, (struct event){ .type = EVENT_CONN_ACCEPTED,
					.conn = { .conn = conn, .from = hello.listen } });
	hello.listen = endpoint_of(address);
	harness_handshake(h, conn, hello);
}

TEST(a_claimed_address_does_not_hide_a_peer)
{
	struct endpoint peer = endpoint_of(1);
	struct harness h;

	harness_init(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	harness_was_member(&h);
	harness_start(&h);
	harness_close(&h, h.dials[0].conn);
	claim_address(&h, 100, 1);
	harness_clear(&h);
	harness_wait(&h, 10000);
	CHECK(h.n_dials > 0 && endpoint_eq(&h.dials[0].to, &peer));
	harness_done(&h);
}

/* The liar's record leads our dial to the leader, so that the address counts as taken over. */
TEST(a_claimed_address_does_not_hide_the_leader)
{
	struct member_update lie = member_update_of(9, 1, 1);
	struct harness h;
	uint32_t a, b;

	start_between_two(&h, &a, &b);
	lie.body.control = endpoint_of(1);
	harness_receive_member(&h, a, lie);
	REQUIRE(h.n_dials == 1);
	harness_connect(&h, h.dials[0].conn, harness_hello(&h, 1));
	harness_close(&h, h.dials[0].conn);
	claim_address(&h, 9, 1);
	harness_clear(&h);
	harness_attach(&h, a, 1, 1);
	harness_wait(&h, 10000);
	CHECK(h.n_dials > 0 && endpoint_eq(&h.dials[0].to, &lie.body.control));
	harness_done(&h);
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
static struct cost receive_guests(struct harness *h, uint32_t member)
{
	struct message message = { .type = MESSAGE_COMMAND, .command = acquire_of(100, 1, 1) };
	struct cost cost = { 0 };

	harness_receive(h, member, &(struct message){ .type = MESSAGE_PING });
	for (unsigned i = 0; i < ROUND_GUESTS; i++) {
		struct hello hello = harness_hello(h, 100 + i % GUEST_ADDRESSES);
		uint32_t conn;

		memcpy(hello.uid.b + 1, &h->accepted, sizeof(h->accepted));
		hello.uid.b[0] = 1;
		snprintf(hello.name, sizeof(hello.name), "guest-%u", h->accepted);
		message.command.uid = hello.uid;
		message.command.seq = h->accepted;
		harness_clear(h);
		h->now = instant_add_ms(h->now, 1);
		conn = harness_accept(h, hello);
		harness_receive(h, conn, &message);
		REQUIRE(harness_last_sent(h, conn, MESSAGE_REPLY) != NULL);
		harness_close(h, conn);
		for (size_t d = 0; d < h->n_dials; d++)
			harness_close(h, h->dials[d].conn);
		for (size_t m = 0; m < h->n_sent; m++)
			++*(h->sent[m].conn == member ? &cost.to_member : &cost.to_guests);
		for (size_t s = 0; s < h->n_stores; s++)
			++*(h->stores[s] == STORE_PODS ? &cost.marks : &cost.syncs);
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
	struct harness h;
	uint32_t member;

	harness_init_alone(&h);
	harness_start(&h);
	harness_wait(&h, 100);
	member = harness_join(&h, 2);
	first = receive_guests(&h, member);
	for (unsigned i = ROUND_GUESTS; i < n; i += ROUND_GUESTS) {
		later = receive_guests(&h, member);
		CHECK(later.heap <= first.heap + 4096);
		CHECK(later.to_member >= 1 && later.to_member <= 4); /* PINGs and digests */
		CHECK(later.to_guests <= 4 * ROUND_GUESTS + 1);      /* HELLO, PING, FEED, REPLY */
		CHECK_UINT(later.syncs, 0);
		marks += later.marks;
	}
	CHECK(marks <= n / 60000); /* the checkpoint, once a minute (protocol.md 3.6) */
	printf("%u guests: the heap has %zu bytes after the first round, %zu after the last\n", n,
	       first.heap, later.heap);
	CHECK_UINT(core_inspect_view(h.core)->n_peers, 2);
	harness_done(&h);
}
