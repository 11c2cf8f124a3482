/* SPDX-License-Identifier: Apache-2.0 */
/* Whom a core dials and when. */
#include "core/member/private.h"

#include "lib/harness.h"

static size_t dials_at(const struct harness *h, struct endpoint to)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_dials; i++)
		n += endpoint_eq(&h->dials[i].to, &to);
	return n;
}

static size_t dials_to(const struct harness *h, unsigned number)
{
	return dials_at(h, endpoint_of(number));
}

/* The network answers at once that nobody is there. */
static void refuse_all(struct harness *h)
{
	for (size_t i = 0; i < h->n_dials; i++)
		harness_close(h, h->dials[i].conn);
}

static void start_with_peer(struct harness *h, unsigned number)
{
	struct endpoint peer = endpoint_of(number);

	harness_init(h);
	h->settings.peers = &peer;
	h->settings.n_peers = 1;
	harness_was_member(h);
	harness_start(h);
}

TEST(waits_longer_each_time_and_never_long)
{
	struct harness h;
	int64_t waited_ms = 0, least_ms = DIAL_BACKOFF_FIRST_MS / 2;
	int dials = 0;

	start_with_peer(&h, 1);
	CHECK_UINT(dials_to(&h, 1), 1);
	for (; dials < 20; dials++) {
		refuse_all(&h);
		harness_clear(&h);
		for (waited_ms = 0; h.n_dials == 0 && waited_ms < 60000; waited_ms += 10)
			harness_wait(&h, 10);
		CHECK_UINT(dials_to(&h, 1), 1);
		CHECK(waited_ms >= least_ms - 10);
		CHECK(waited_ms <= DIAL_BACKOFF_MAX_MS);
		least_ms = least_ms * 3 / 2 < DIAL_BACKOFF_MAX_MS / 2 ? least_ms * 3 / 2
								      : DIAL_BACKOFF_MAX_MS / 2;
	}
	CHECK(waited_ms >= DIAL_BACKOFF_MAX_MS / 2);
	harness_done(&h);
}

TEST(another_underlay_begins_anew)
{
	struct underlay underlay = { .have = true, .ip = ip_from4(0xc0000232), .mtu = 1500 };
	struct harness h;

	start_with_peer(&h, 1);
	for (int i = 0; i < 6; i++) {
		refuse_all(&h);
		harness_clear(&h);
		harness_wait(&h, 8000);
	}
	refuse_all(&h);
	harness_clear(&h);
	harness_step(&h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
	CHECK_UINT(dials_to(&h, 1), 1);
	harness_done(&h);
}

/* Members and their rows, told over one link that is then lost: from here on only dials help. */
static void know_members(struct harness *h, unsigned from, unsigned to)
{
	uint32_t conn;

	for (unsigned number = from; number <= to; number++) {
		char name[16];

		if (number == SELF)
			continue;
		snprintf(name, sizeof(name), "node-%u", number);
		must_apply(&h->ledger, attach_of(number, name));
	}
	conn = harness_accept(h, harness_hello(h, from));
	harness_receive_ledger(h, conn, 0);
	for (unsigned number = from; number <= to; number++)
		if (number != SELF)
			harness_receive_member(h, conn, member_update_of(number, 1, 1));
	harness_close(h, conn);
}

static int after_self(const void *a, const void *b)
{
	struct uid self = uid_of(SELF), left = uid_of(*(const unsigned *)a),
		   right = uid_of(*(const unsigned *)b);
	bool left_wraps = uid_cmp(&left, &self) < 0, right_wraps = uid_cmp(&right, &self) < 0;

	return left_wraps != right_wraps ? left_wraps - right_wraps : uid_cmp(&left, &right);
}

/* Nobody is being dialled, and everybody may be at once. */
static void may_dial_all(struct harness *h)
{
	struct underlay underlay = { .have = true, .ip = ip_from4(0xc0000205), .mtu = 1500 };

	refuse_all(h);
	harness_clear(h);
	harness_step(h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

TEST(the_successor_comes_first)
{
	unsigned ring[20];
	struct harness h;
	size_t at = 1;

	for (unsigned i = 0; i < 20; i++)
		ring[i] = 10 + i;
	qsort(ring, 20, sizeof(ring[0]), after_self);
	harness_init(&h);
	harness_start(&h);
	know_members(&h, 10, 29);
	may_dial_all(&h);
	CHECK_UINT(h.n_dials, CONN_DIALLED_WANTED);
	CHECK_UINT(dials_to(&h, ring[0]), 1);
	CHECK_UINT(h.dials[0].to.ip[3], ring[0]);
	/* It is dead: the next one after it that is not being dialled already. */
	while (dials_to(&h, ring[at]))
		at++;
	harness_close(&h, h.dials[0].conn);
	CHECK_UINT(h.n_dials, CONN_DIALLED_WANTED + 1);
	CHECK_UINT(h.dials[CONN_DIALLED_WANTED].to.ip[3], ring[at]);
	harness_done(&h);
}

/* Where somebody claims to listen is no reason to connect there: without a row, nobody is dialled.
 */
TEST(strangers_are_not_dialled)
{
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	harness_start(&h);
	know_members(&h, 10, 11);
	conn = harness_accept(&h, harness_hello(&h, 10));
	harness_receive_member(&h, conn, member_update_of(77, 1, 1));
	may_dial_all(&h);
	harness_wait(&h, 20000);
	CHECK(dials_to(&h, 11) > 0);
	CHECK_UINT(dials_to(&h, 77), 0);
	CHECK_UINT(dials_to(&h, SELF), 0);
	harness_done(&h);
}

TEST(few_at_a_time_while_nobody_answers)
{
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	know_members(&h, 10, 29);
	may_dial_all(&h);
	harness_wait(&h, CONN_CONNECT_MS - 1);
	CHECK(h.n_dials >= CONN_DIALLED_WANTED && h.n_dials <= DIAL_IN_FLIGHT_MAX);
	CHECK_UINT(h.n_hung_up, 0);
	harness_wait(&h, 2);
	CHECK(h.n_hung_up >= CONN_DIALLED_WANTED);
	harness_done(&h);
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
static void all_are_full(struct harness *h, unsigned first, size_t n)
{
	struct message full = { .type = MESSAGE_BYE,
				.bye = { .reason = BYE_FULL, .n_try_instead = n } };
	size_t dials = h->n_dials;

	for (size_t i = 0; i < n; i++)
		full.bye.try_instead[i] = offered_as(first + (unsigned)i);
	h->n_dials = 0;
	for (size_t i = 0; i < dials; i++) {
		uint32_t conn = h->dials[i].conn;

		harness_step(h, (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = conn });
		harness_step(h, (struct event){ .type = EVENT_CONN_SECURED, .conn.conn = conn });
		harness_receive(h, conn, &full);
		harness_close(h, conn);
	}
}

static size_t dials_to_offered(const struct harness *h, unsigned number)
{
	return dials_at(h, offered_as(number));
}

TEST(an_alternative_of_a_full_peer_is_dialled_once)
{
	struct harness h;

	start_with_peer(&h, 1);
	REQUIRE(h.n_dials == 1);
	all_are_full(&h, 0, 2);
	CHECK_UINT(dials_to_offered(&h, 0), 1);
	CHECK_UINT(dials_to_offered(&h, 1), 1);
	for (int i = 0; i < DIAL_FORGET_MS / 1000; i++) {
		refuse_all(&h);
		harness_clear(&h);
		harness_wait(&h, 1500);
		CHECK_UINT(dials_to_offered(&h, 0) + dials_to_offered(&h, 1), 0);
	}
	/* Forgotten by now: named again, it is news. */
	refuse_all(&h);
	harness_clear(&h);
	for (int i = 0; h.n_dials == 0 && i < DIAL_BACKOFF_MAX_MS * 2; i++)
		harness_wait(&h, 1);
	all_are_full(&h, 0, 1);
	CHECK_UINT(dials_to_offered(&h, 0), 1);
	harness_done(&h);
}

TEST(alternatives_are_bounded)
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

static uint64_t count(struct harness *h, const char *name)
{
	const Weft__Local__Status *report = harness_status(h);

	for (size_t i = 0; i < report->n_counters; i++)
		if (strcmp(report->counters[i]->name, name) == 0)
			return report->counters[i]->value;
	REQUIRE(false);
	return 0;
}

/* Who was never linked is not lost. */
TEST(only_links_that_were_opened_are_closed)
{
	struct harness h;

	start_with_peer(&h, 1);
	refuse_all(&h);
	harness_clear(&h);
	harness_wait(&h, 2000);
	REQUIRE(h.n_dials == 1);
	harness_connect(&h, h.dials[0].conn, harness_hello(&h, 1));
	CHECK_UINT(count(&h, "connections_opened"), 1);
	CHECK_UINT(count(&h, "connections_closed"), 0);
	harness_close(&h, h.dials[0].conn);
	CHECK_UINT(count(&h, "connections_closed"), 1);
	harness_done(&h);
}

static uint32_t last_dial_to(const struct harness *h, unsigned number)
{
	for (size_t i = h->n_dials; i-- > 0;)
		if (h->dials[i].to.ip[3] == number)
			return h->dials[i].conn;
	REQUIRE(false);
	return 0;
}

TEST(a_command_link_is_used_at_once)
{
	struct harness h;
	uint32_t conn;

	harness_init(&h);
	harness_start(&h);
	know_members(&h, 1, 1);
	may_dial_all(&h);
	conn = last_dial_to(&h, 1);
	harness_connect(&h, conn, harness_hello(&h, 1));
	CHECK(harness_last_sent(&h, conn, MESSAGE_COMMAND) != NULL);
	harness_done(&h);
}

static void hear_ping(struct harness *h, uint32_t conn)
{
	harness_receive(h, conn, &(struct message){ .type = MESSAGE_PING });
}

/* All links that peers dialled stay alive meanwhile. */
static void wait_linked(struct harness *h, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		for (uint32_t conn = 1; conn <= h->accepted; conn++)
			hear_ping(h, CONN_ACCEPTED_BIT | conn);
		harness_wait(h, 1000);
	}
}

/* Without an address a node sends no ATTACH. */
static void set_address(struct harness *h, bool have)
{
	struct underlay underlay = { .have = have, .ip = ip_from4(0xc0000200 + SELF), .mtu = 1500 };

	harness_step(h, (struct event){ .type = EVENT_UNDERLAY, .underlay = &underlay });
}

/* We have three links, and our --peer, number 1, closes a fourth. Returns one of the three. */
static uint32_t start_refused(struct harness *h, enum bye_reason reason, bool is_member)
{
	uint32_t conn = 0, dialled;

	start_with_peer(h, 1);
	dialled = last_dial_to(h, 1);
	for (unsigned number = 100; number < 103; number++) {
		conn = harness_accept(h, harness_hello(h, number));
		hear_ping(h, conn);
	}
	if (is_member) {
		set_address(h, false);
		harness_attach(h, conn, 1, 1);
		harness_attach(h, conn, 100, 102);
		harness_receive_member(h, conn, member_update_of(102, 1, 1));
		harness_receive_member(h, conn, member_update_of(1, 1, 1));
	}
	harness_connect(h, dialled, harness_hello(h, 1));
	harness_receive(h, dialled, &(struct message){ .type = MESSAGE_BYE, .bye.reason = reason });
	harness_close(h, dialled);
	harness_clear(h);
	return conn;
}

TEST(a_full_member_is_skipped_for_a_minute)
{
	for (int displaced = 0; displaced < 2; displaced++) {
		struct harness h;

		(void)start_refused(&h, displaced ? BYE_REBALANCE : BYE_FULL, true);
		wait_linked(&h, 59);
		CHECK_UINT(dials_to(&h, 1), 0);
		CHECK_UINT(harness_status(&h)->n_targets, 0);
		wait_linked(&h, 2);
		CHECK_UINT(dials_to(&h, 1), 1);
		harness_done(&h);
	}
}

TEST(an_agent_with_two_links_skips_no_address)
{
	struct harness h;
	uint32_t conn = start_refused(&h, BYE_FULL, true);

	wait_linked(&h, 2);
	harness_close(&h, conn);
	CHECK_UINT(dials_to(&h, 1), 1);
	harness_done(&h);
}

static enum conn_want want_of_dial(struct harness *h, unsigned number)
{
	uint32_t conn = last_dial_to(h, number);
	const struct sent_message *hello;

	harness_connect(h, conn, harness_hello(h, number));
	hello = harness_last_sent(h, conn, MESSAGE_HELLO);
	REQUIRE(hello != NULL);
	return hello->message.hello.want;
}

TEST(an_island_keeps_dialling_its_full_peer)
{
	struct harness h;

	(void)start_refused(&h, BYE_FULL, false);
	wait_linked(&h, 2);
	CHECK_INT(want_of_dial(&h, 1), CONN_WANT_HIGH);
	harness_done(&h);
}

TEST(a_full_leader_is_dialled_for_a_command)
{
	struct harness h;

	(void)start_refused(&h, BYE_FULL, true);
	wait_linked(&h, 2);
	set_address(&h, true);
	wait_linked(&h, 3);
	harness_receive_ping(&h, CONN_ACCEPTED_BIT | 1);
	CHECK_UINT(dials_to(&h, 1), 1);
	harness_done(&h);
}

static bool says_low(const struct harness *h, size_t dial)
{
	const struct sent_message *ping = harness_last_sent(h, h->dials[dial].conn, MESSAGE_PING);

	REQUIRE(ping != NULL);
	return ping->message.ping.want_low;
}

TEST(with_three_links_only_the_successor_stays_high)
{
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	know_members(&h, 10, 12);
	may_dial_all(&h);
	REQUIRE(h.n_dials == 3);
	for (size_t i = 0; i < 3; i++)
		harness_connect(&h, h.dials[i].conn, harness_hello(&h, h.dials[i].to.ip[3]));
	for (size_t i = 0; i < 3; i++) {
		CHECK(!says_low(&h, 1) && !says_low(&h, 2));
		hear_ping(&h, h.dials[i].conn);
		harness_wait(&h, CONN_PING_MS + 400);
	}
	CHECK(!says_low(&h, 0) && says_low(&h, 1) && says_low(&h, 2));
	harness_done(&h);
}

/* Number 10 is a member, and number 77 answers at its address. Returns the greeting of 77. */
static struct hello meet_reinstalled(struct harness *h)
{
	struct hello hello = harness_hello(h, 77);
	uint32_t conn;

	hello.listen = endpoint_of(10);
	know_members(h, 10, 10);
	may_dial_all(h);
	conn = last_dial_to(h, 10);
	harness_connect(h, conn, hello);
	CHECK_SCREEN(harness_bye(h, conn)->text);
	CHECK(harness_last_sent(h, conn, MESSAGE_PING) == NULL);
	harness_close(h, conn);
	harness_clear(h);
	return hello;
}

TEST(a_member_is_not_sought_where_another_answers)
{
	for (unsigned linked = 0; linked < 2; linked++) {
		struct harness h;
		struct hello hello;

		harness_init(&h);
		harness_start(&h);
		hello = meet_reinstalled(&h);
		if (linked)
			CHECK(harness_last_sent(&h, harness_accept(&h, hello), MESSAGE_PING) !=
			      NULL);
		wait_linked(&h, 59);
		CHECK_UINT(dials_to(&h, 10), 0);
		wait_linked(&h, 2);
		CHECK_UINT(dials_to(&h, 10), 1 - linked);
		harness_done(&h);
	}
}

TEST(a_reinstalled_peer_is_linked)
{
	struct harness h;
	struct hello hello;

	start_with_peer(&h, 10);
	hello = meet_reinstalled(&h);
	harness_wait(&h, 2000);
	harness_connect(&h, last_dial_to(&h, 10), hello);
	CHECK_SCREEN(harness_log_about(&h, "node-77"));
	harness_done(&h);
}

TEST(a_peer_that_led_back_to_us_is_retried)
{
	struct harness h;
	struct hello own;

	start_with_peer(&h, 1);
	own = harness_hello(&h, SELF);
	own.nonce = h.settings.nonce;
	harness_connect(&h, last_dial_to(&h, 1), own);
	refuse_all(&h);
	harness_wait(&h, DIAL_MISMATCH_MS - 1);
	CHECK_UINT(dials_to(&h, 1), 1);
	CHECK_UINT(harness_status(&h)->n_targets, 0);
	harness_wait(&h, 1);
	CHECK_UINT(dials_to(&h, 1), 2);
	refuse_all(&h);
	CHECK_UINT(harness_status(&h)->n_targets, 1);
	harness_done(&h);
}

TEST(the_cache_has_the_last_64_once_each)
{
	const struct peer_cache *cache;
	struct harness h;

	harness_init(&h);
	harness_start(&h);
	for (unsigned number = 10; number <= 100; number++)
		harness_close(&h, harness_accept(&h, harness_hello(&h, number)));
	(void)harness_accept(&h, harness_hello(&h, 90));
	cache = core_peer_cache(h.core);
	CHECK_UINT(cache->n, 64);
	CHECK_UINT(cache->at[0].ip[3], 90);
	CHECK_UINT(cache->at[1].ip[3], 100);
	CHECK_UINT(cache->at[63].ip[3], 37);
	harness_done(&h);
}

TEST(a_stale_cache_goes_first_and_delays_no_peer)
{
	struct harness h;
	struct start start = { .settings = &h.settings };
	struct endpoint peer = endpoint_of(1);

	harness_init(&h);
	harness_was_member(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	for (unsigned i = 0; i < PEER_CACHE_MAX; i++)
		start.cache.at[start.cache.n++] = endpoint_of(100 + i);
	harness_step(&h, (struct event){ .type = EVENT_START, .start = &start });
	CHECK_UINT(h.dials[0].to.ip[3], 100);
	CHECK_UINT(h.dials[2].to.ip[3], 1);
	harness_done(&h);
}
