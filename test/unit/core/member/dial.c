/* SPDX-License-Identifier: Apache-2.0 */
/* Whom a core dials and when, seen through its door. */
#include "core/member/private.h"

#include "core/api/status.h"
#include "doors.h"

static size_t dials_at(const struct door *door, struct endpoint to)
{
	size_t n = 0;

	for (size_t i = 0; i < door->n_dials; i++)
		n += endpoint_eq(&door->dials[i].to, &to);
	return n;
}

static size_t dials_to(const struct door *door, unsigned number)
{
	return dials_at(door, endpoint_of(number));
}

/* The network answers at once that nobody is there. */
static void refuse_all(struct door *door)
{
	for (size_t i = 0; i < door->n_dials; i++)
		door_close(door, door->dials[i].conn);
}

static void start_with_peer(struct door *door, unsigned number)
{
	struct endpoint peer = endpoint_of(number);

	door_init(door);
	door->settings.peers = &peer;
	door->settings.n_peers = 1;
	door_was_member(door);
	door_start(door);
}

TEST(waits_longer_each_time_and_never_long)
{
	struct door door;
	int64_t waited_ms = 0, least_ms = DIAL_BACKOFF_FIRST_MS / 2;
	int dials = 0;

	start_with_peer(&door, 1);
	CHECK_UINT(dials_to(&door, 1), 1);
	for (; dials < 20; dials++) {
		refuse_all(&door);
		door_forget(&door);
		for (waited_ms = 0; door.n_dials == 0 && waited_ms < 60000; waited_ms += 10)
			door_wait(&door, 10);
		CHECK_UINT(dials_to(&door, 1), 1);
		CHECK(waited_ms >= least_ms - 10);
		CHECK(waited_ms <= DIAL_BACKOFF_MAX_MS);
		least_ms = least_ms * 3 / 2 < DIAL_BACKOFF_MAX_MS / 2 ? least_ms * 3 / 2
								      : DIAL_BACKOFF_MAX_MS / 2;
	}
	CHECK(waited_ms >= DIAL_BACKOFF_MAX_MS / 2);
	door_done(&door);
}

TEST(another_underlay_begins_anew)
{
	struct underlay underlay = { .have = true, .ip = ip_from4(0xc0000232), .mtu = 1500 };
	struct door door;

	start_with_peer(&door, 1);
	for (int i = 0; i < 6; i++) {
		refuse_all(&door);
		door_forget(&door);
		door_wait(&door, 8000);
	}
	refuse_all(&door);
	door_forget(&door);
	door_step(&door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	CHECK_UINT(dials_to(&door, 1), 1);
	door_done(&door);
}

/* Members and their rows, told over one link that is then lost: from here on only dials help. */
static void know_members(struct door *door, unsigned from, unsigned to)
{
	uint32_t conn;

	for (unsigned number = from; number <= to; number++) {
		char name[16];

		if (number == DOOR_SELF)
			continue;
		snprintf(name, sizeof(name), "node-%u", number);
		must(&door->ledger, attach_of(number, name));
	}
	conn = door_accept(door, door_hello_of(door, from));
	door_show(door, conn, 0);
	for (unsigned number = from; number <= to; number++)
		if (number != DOOR_SELF)
			door_tell(door, conn, door_member_of(number, 1, 1));
	door_close(door, conn);
}

static int after_self(const void *a, const void *b)
{
	struct uid self = uid_of(DOOR_SELF), left = uid_of(*(const unsigned *)a),
		   right = uid_of(*(const unsigned *)b);
	bool left_wraps = uid_cmp(&left, &self) < 0, right_wraps = uid_cmp(&right, &self) < 0;

	return left_wraps != right_wraps ? left_wraps - right_wraps : uid_cmp(&left, &right);
}

/* Nobody is being dialled, and everybody may be at once. */
static void may_dial_all(struct door *door)
{
	struct underlay underlay = { .have = true, .ip = ip_from4(0xc0000205), .mtu = 1500 };

	refuse_all(door);
	door_forget(door);
	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

TEST(the_successor_comes_first)
{
	unsigned ring[20];
	struct door door;
	size_t at = 1;

	for (unsigned i = 0; i < 20; i++)
		ring[i] = 10 + i;
	qsort(ring, 20, sizeof(ring[0]), after_self);
	door_init(&door);
	door_start(&door);
	know_members(&door, 10, 29);
	may_dial_all(&door);
	CHECK_UINT(door.n_dials, CONN_DIALLED_WANTED);
	CHECK_UINT(dials_to(&door, ring[0]), 1);
	CHECK_UINT(door.dials[0].to.ip[3], ring[0]);
	/* It is dead: the next one after it that is not being dialled already. */
	while (dials_to(&door, ring[at]))
		at++;
	door_close(&door, door.dials[0].conn);
	CHECK_UINT(door.n_dials, CONN_DIALLED_WANTED + 1);
	CHECK_UINT(door.dials[CONN_DIALLED_WANTED].to.ip[3], ring[at]);
	door_done(&door);
}

/* Where somebody claims to listen is no reason to connect there: without a row, nobody is dialled.
 */
TEST(strangers_are_not_dialled)
{
	struct door door;
	uint32_t conn;

	door_init(&door);
	door_start(&door);
	know_members(&door, 10, 11);
	conn = door_accept(&door, door_hello_of(&door, 10));
	door_tell(&door, conn, door_member_of(77, 1, 1));
	may_dial_all(&door);
	door_wait(&door, 20000);
	CHECK(dials_to(&door, 11) > 0);
	CHECK_UINT(dials_to(&door, 77), 0);
	CHECK_UINT(dials_to(&door, DOOR_SELF), 0);
	door_done(&door);
}

TEST(few_at_a_time_while_nobody_answers)
{
	struct door door;

	door_init(&door);
	door_start(&door);
	know_members(&door, 10, 29);
	may_dial_all(&door);
	door_wait(&door, CONN_CONNECT_MS - 1);
	CHECK(door.n_dials >= CONN_DIALLED_WANTED && door.n_dials <= DIAL_IN_FLIGHT_MAX);
	CHECK_UINT(door.n_hung_up, 0);
	door_wait(&door, 2);
	CHECK(door.n_hung_up >= CONN_DIALLED_WANTED);
	door_done(&door);
}

static struct endpoint offered_as(unsigned number)
{
	struct endpoint endpoint = endpoint_of(9);

	endpoint.ip[0] = 77;
	endpoint.ip[1] = (uint8_t)(number >> 8);
	endpoint.ip[2] = (uint8_t)number;
	return endpoint;
}

/* Whoever is dialled has no room and names so many others, from number `first` on. */
static void all_are_full(struct door *door, unsigned first, size_t n)
{
	struct message full = { .type = MESSAGE_BYE,
				.bye = { .reason = BYE_FULL, .n_try_instead = n } };
	size_t dials = door->n_dials;

	for (size_t i = 0; i < n; i++)
		full.bye.try_instead[i] = offered_as(first + (unsigned)i);
	door->n_dials = 0;
	for (size_t i = 0; i < dials; i++) {
		uint32_t conn = door->dials[i].conn;

		door_step(door, (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = conn });
		door_step(door, (struct event){ .type = EVENT_CONN_SECURED, .conn.conn = conn });
		door_hear(door, conn, &full);
		door_close(door, conn);
	}
}

static size_t dials_to_offered(const struct door *door, unsigned number)
{
	return dials_at(door, offered_as(number));
}

TEST(whom_a_full_peer_names_is_dialled_once)
{
	struct door door;

	start_with_peer(&door, 1);
	REQUIRE(door.n_dials == 1);
	all_are_full(&door, 0, 2);
	CHECK_UINT(dials_to_offered(&door, 0), 1);
	CHECK_UINT(dials_to_offered(&door, 1), 1);
	for (int i = 0; i < DIAL_FORGET_MS / 1000; i++) {
		refuse_all(&door);
		door_forget(&door);
		door_wait(&door, 1500);
		CHECK_UINT(dials_to_offered(&door, 0) + dials_to_offered(&door, 1), 0);
	}
	/* Forgotten by now: named again, it is news. */
	refuse_all(&door);
	door_forget(&door);
	for (int i = 0; door.n_dials == 0 && i < DIAL_BACKOFF_MAX_MS * 2; i++)
		door_wait(&door, 1);
	all_are_full(&door, 0, 1);
	CHECK_UINT(dials_to_offered(&door, 0), 1);
	door_done(&door);
}

TEST(what_peers_name_is_bounded)
{
	struct dial dial;
	struct endpoint peer = endpoint_of(1);

	dial = (struct dial){ 0 };
	dial_configured(&dial, 1, &peer);
	for (unsigned i = 0; i < 3 * DIAL_LEARNT_MAX; i++) {
		struct endpoint endpoint = offered_as(i);

		dial_target(&dial, &endpoint)->next_at.ms = i;
		CHECK(dial_target(&dial, &endpoint)->next_at.ms == i); /* found again */
	}
	CHECK_UINT(dial.n, DIAL_LEARNT_MAX + 1);
	CHECK(dial_target(&dial, &peer)->configured);
	CHECK_UINT(dial.n, DIAL_LEARNT_MAX + 1);
	for (size_t i = 1; i < dial.n; i++)
		CHECK(dial.targets[i].next_at.ms >= 2 * DIAL_LEARNT_MAX);
	dial_done(&dial);
}

static uint64_t count(struct door *door, const char *name)
{
	const struct status_report *report = door_ask(door, REQUEST_STATUS, "").status;

	for (size_t i = 0; i < report->n_counters; i++)
		if (strcmp(report->counters[i].name, name) == 0)
			return report->counters[i].value;
	REQUIRE(false);
	return 0;
}

/* Who was never linked is not lost. */
TEST(only_links_that_were_opened_are_closed)
{
	struct door door;

	start_with_peer(&door, 1);
	refuse_all(&door);
	door_forget(&door);
	door_wait(&door, 2000);
	REQUIRE(door.n_dials == 1);
	door_reach(&door, door.dials[0].conn, door_hello_of(&door, 1));
	CHECK_UINT(count(&door, "connections_opened"), 1);
	CHECK_UINT(count(&door, "connections_closed"), 0);
	door_close(&door, door.dials[0].conn);
	CHECK_UINT(count(&door, "connections_closed"), 1);
	door_done(&door);
}

static uint32_t last_dial_to(const struct door *door, unsigned number)
{
	for (size_t i = door->n_dials; i-- > 0;)
		if (door->dials[i].to.ip[3] == number)
			return door->dials[i].conn;
	REQUIRE(false);
	return 0;
}

TEST(a_command_link_is_used_at_once)
{
	struct door door;
	uint32_t conn;

	door_init(&door);
	door_start(&door);
	know_members(&door, 1, 1);
	may_dial_all(&door);
	conn = last_dial_to(&door, 1);
	door_reach(&door, conn, door_hello_of(&door, 1));
	CHECK(door_sent(&door, conn, MESSAGE_COMMAND) != NULL);
	door_done(&door);
}

static void hear_ping(struct door *door, uint32_t conn)
{
	door_hear(door, conn, &(struct message){ .type = MESSAGE_PING });
}

/* All links that peers dialled stay alive meanwhile. */
static void wait_linked(struct door *door, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		for (uint32_t conn = 1; conn <= door->accepted; conn++)
			hear_ping(door, CONN_ACCEPTED_BIT | conn);
		door_wait(door, 1000);
	}
}

/* Without an address a node sends no ATTACH. */
static void set_address(struct door *door, bool have)
{
	struct underlay underlay = { .have = have,
				     .ip = ip_from4(0xc0000200 + DOOR_SELF),
				     .mtu = 1500 };

	door_step(door, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* We have three links, and our --peer, number 1, closes a fourth. Returns one of the three. */
static uint32_t start_refused(struct door *door, enum bye_reason reason, bool is_member)
{
	uint32_t conn = 0, dialled;

	start_with_peer(door, 1);
	dialled = last_dial_to(door, 1);
	for (unsigned number = 100; number < 103; number++) {
		conn = door_accept(door, door_hello_of(door, number));
		hear_ping(door, conn);
	}
	if (is_member) {
		set_address(door, false);
		door_attach(door, conn, 1, 1);
		door_attach(door, conn, 100, 102);
		door_tell(door, conn, door_member_of(102, 1, 1));
		door_tell(door, conn, door_member_of(1, 1, 1));
	}
	door_reach(door, dialled, door_hello_of(door, 1));
	door_hear(door, dialled, &(struct message){ .type = MESSAGE_BYE, .bye.reason = reason });
	door_close(door, dialled);
	door_forget(door);
	return conn;
}

TEST(a_full_member_is_skipped_for_a_minute)
{
	for (int displaced = 0; displaced < 2; displaced++) {
		struct door door;

		(void)start_refused(&door, displaced ? BYE_REBALANCE : BYE_FULL, true);
		wait_linked(&door, 59);
		CHECK_UINT(dials_to(&door, 1), 0);
		CHECK_UINT(door_ask(&door, REQUEST_STATUS, "").status->n_targets, 0);
		wait_linked(&door, 2);
		CHECK_UINT(dials_to(&door, 1), 1);
		door_done(&door);
	}
}

TEST(an_agent_with_two_links_skips_no_address)
{
	struct door door;
	uint32_t conn = start_refused(&door, BYE_FULL, true);

	wait_linked(&door, 2);
	door_close(&door, conn);
	CHECK_UINT(dials_to(&door, 1), 1);
	door_done(&door);
}

static enum conn_want want_of_dial(struct door *door, unsigned number)
{
	uint32_t conn = last_dial_to(door, number);
	const struct door_sent *hello;

	door_reach(door, conn, door_hello_of(door, number));
	hello = door_sent(door, conn, MESSAGE_HELLO);
	REQUIRE(hello != NULL);
	return hello->message.hello.want;
}

TEST(an_island_keeps_dialling_its_full_peer)
{
	struct door door;

	(void)start_refused(&door, BYE_FULL, false);
	wait_linked(&door, 2);
	CHECK_INT(want_of_dial(&door, 1), CONN_WANT_HIGH);
	door_done(&door);
}

TEST(a_full_leader_is_dialled_for_a_command)
{
	struct door door;

	(void)start_refused(&door, BYE_FULL, true);
	wait_linked(&door, 2);
	set_address(&door, true);
	wait_linked(&door, 3);
	door_agree(&door, CONN_ACCEPTED_BIT | 1);
	CHECK_UINT(dials_to(&door, 1), 1);
	door_done(&door);
}

static bool says_low(const struct door *door, size_t dial)
{
	const struct door_sent *ping = door_sent(door, door->dials[dial].conn, MESSAGE_PING);

	REQUIRE(ping != NULL);
	return ping->message.ping.want_low;
}

TEST(with_three_links_only_the_successor_stays_high)
{
	struct door door;

	door_init(&door);
	door_start(&door);
	know_members(&door, 10, 12);
	may_dial_all(&door);
	REQUIRE(door.n_dials == 3);
	for (size_t i = 0; i < 3; i++)
		door_reach(&door, door.dials[i].conn, door_hello_of(&door, door.dials[i].to.ip[3]));
	for (size_t i = 0; i < 3; i++) {
		CHECK(!says_low(&door, 1) && !says_low(&door, 2));
		hear_ping(&door, door.dials[i].conn);
		door_wait(&door, CONN_PING_MS + 400);
	}
	CHECK(!says_low(&door, 0) && says_low(&door, 1) && says_low(&door, 2));
	door_done(&door);
}

/* Number 10 is a member, and number 77 answers at its address. Returns the greeting of 77. */
static struct hello meet_reinstalled(struct door *door)
{
	struct hello hello = door_hello_of(door, 77);
	uint32_t conn;

	hello.listen = endpoint_of(10);
	know_members(door, 10, 10);
	may_dial_all(door);
	conn = last_dial_to(door, 10);
	door_reach(door, conn, hello);
	CHECK_STR(door_bye_text(door, conn), "the dial was meant for another agent");
	CHECK(door_sent(door, conn, MESSAGE_PING) == NULL);
	door_close(door, conn);
	door_forget(door);
	return hello;
}

TEST(a_member_is_not_sought_where_another_answers)
{
	for (unsigned linked = 0; linked < 2; linked++) {
		struct door door;
		struct hello hello;

		door_init(&door);
		door_start(&door);
		hello = meet_reinstalled(&door);
		if (linked)
			CHECK(door_sent(&door, door_accept(&door, hello), MESSAGE_PING) != NULL);
		wait_linked(&door, 59);
		CHECK_UINT(dials_to(&door, 10), 0);
		wait_linked(&door, 2);
		CHECK_UINT(dials_to(&door, 10), 1 - linked);
		door_done(&door);
	}
}

TEST(a_reinstalled_peer_is_linked)
{
	struct door door;
	struct hello hello;

	start_with_peer(&door, 10);
	hello = meet_reinstalled(&door);
	door_wait(&door, 2000);
	door_reach(&door, last_dial_to(&door, 10), hello);
	CHECK(door_said(&door, "connection to node-77 up"));
	door_done(&door);
}

TEST(a_peer_that_led_back_to_us_is_retried)
{
	struct door door;
	struct hello own;

	start_with_peer(&door, 1);
	own = door_hello_of(&door, DOOR_SELF);
	own.nonce = door.settings.nonce;
	door_reach(&door, last_dial_to(&door, 1), own);
	refuse_all(&door);
	door_wait(&door, DIAL_MISMATCH_MS - 1);
	CHECK_UINT(dials_to(&door, 1), 1);
	CHECK_UINT(door_ask(&door, REQUEST_STATUS, "").status->n_targets, 0);
	door_wait(&door, 1);
	CHECK_UINT(dials_to(&door, 1), 2);
	refuse_all(&door);
	CHECK_UINT(door_ask(&door, REQUEST_STATUS, "").status->n_targets, 1);
	door_done(&door);
}

TEST(the_cache_has_the_last_64_once_each)
{
	const struct peer_cache *cache;
	struct door door;

	door_init(&door);
	door_start(&door);
	for (unsigned number = 10; number <= 100; number++)
		door_close(&door, door_accept(&door, door_hello_of(&door, number)));
	(void)door_accept(&door, door_hello_of(&door, 90));
	cache = core_peer_cache(door.core);
	CHECK_UINT(cache->n, 64);
	CHECK_UINT(cache->at[0].ip[3], 90);
	CHECK_UINT(cache->at[1].ip[3], 100);
	CHECK_UINT(cache->at[63].ip[3], 37);
	door_done(&door);
}

TEST(a_stale_cache_goes_first_and_delays_no_peer)
{
	struct door door;
	struct start start = { .settings = &door.settings };
	struct endpoint peer = endpoint_of(1);

	door_init(&door);
	door_was_member(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	for (unsigned i = 0; i < PEER_CACHE_MAX; i++)
		start.cache.at[start.cache.n++] = endpoint_of(100 + i);
	door_step(&door, (struct event){ .type = EVENT_START, .start = &start });
	CHECK_UINT(door.dials[0].to.ip[3], 100);
	CHECK_UINT(door.dials[2].to.ip[3], 1);
	door_done(&door);
}
