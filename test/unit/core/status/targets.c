/* SPDX-License-Identifier: Apache-2.0 */
/* The status of a core without links: which peers it misses, why, and what to do. */
#include "core/member/private.h"
#include "core/status/private.h"
#include "lib/harness.h"

static const Weft__Local__Status *ask(struct harness *h)
{
	return harness_status(h);
}

static void start(struct harness *h, size_t n, const struct endpoint *peers)
{
	harness_init(h);
	h->settings.peers = peers;
	h->settings.n_peers = n;
	harness_start(h);
}

/* The peer at this address answers with that. */
static void answer(struct harness *h, unsigned number, struct hello hello)
{
	struct endpoint peer = endpoint_of(number);
	uint32_t conn = 0;

	for (size_t i = 0; i < h->n_dials; i++)
		if (endpoint_eq(&h->dials[i].to, &peer))
			conn = h->dials[i].conn;
	REQUIRE(conn != 0);
	harness_connect(h, conn, hello);
}

/* No peer that the core has dialled answers. */
static void stay_silent(struct harness *h)
{
	for (size_t i = 0; i < h->n_hung_up; i++)
		harness_step(h, (struct event){
					.type = EVENT_CONN_CLOSED,
					.conn = { .conn = h->hung_up[i], .reason = "no answer" } });
	h->n_hung_up = h->n_dials = 0;
}

TEST(each_is_listed_with_its_reason)
{
	struct endpoint peers[] = { endpoint_of(7), endpoint_of(8), endpoint_of(9) };
	const char *missing[] = { "n3.example" };
	const Weft__Local__Status *report;
	struct harness h;
	struct hello hello;

	harness_init(&h);
	h.settings.missing = missing;
	h.settings.n_missing = 1;
	h.settings.peers = peers;
	h.settings.n_peers = 3;
	peers[1].port = 7000;
	harness_start(&h);
	report = ask(&h);
	CHECK_UINT(report->n_targets, 1); /* the others are being asked */
	hello = harness_hello(&h, 9);
	hello.range = (struct prefix){ 0x0a400000, 12 };
	answer(&h, 9, hello);
	harness_close(&h, h.dials[0].conn);
	harness_wait(&h, CONN_CONNECT_MS);
	stay_silent(&h);
	harness_wait(&h, 12);
	report = ask(&h);
	CHECK_INT(report->state, AGENT_IS_SEARCHING);
	CHECK_SCREEN(report->detail);
	CHECK_SCREEN(harness_request(&h, REQUEST_READY, "").text);
	report = ask(&h);
	REQUIRE(report->n_targets == 4);
	CHECK_STR(report->targets[0]->target, "192.0.2.9");
	CHECK_INT(report->targets[0]->state, TARGET_REFUSES);
	CHECK_SCREEN(report->targets[0]->why);
	CHECK_UINT(report->targets[0]->since_ms, CONN_CONNECT_MS + 12);
	CHECK_STR(report->targets[1]->target, "n3.example");
	CHECK_INT(report->targets[1]->state, TARGET_NO_ADDRESS);
	CHECK_STR(report->targets[2]->target, "192.0.2.7");
	CHECK_SCREEN(report->targets[2]->why);
	CHECK_STR(report->targets[3]->target, "192.0.2.8:7000");
	CHECK_INT(report->targets[3]->state, TARGET_NO_ANSWER);
	harness_done(&h);
}

/* The only peer accepts our TCP connection, which then ends during the handshake. */
static void check_failed_handshake(enum conn_fault fault, enum target_state expected)
{
	struct endpoint peer = endpoint_of(7);
	struct harness h;
	uint32_t conn;

	start(&h, 1, &peer);
	conn = h.dials[0].conn;
	harness_step(&h, (struct event){ .type = EVENT_CONN_CONNECTED, .conn.conn = conn });
	harness_step(&h,
		     (struct event){ .type = EVENT_CONN_CLOSED,
				     .conn = { .conn = conn, .fault = fault, .reason = "ended" } });
	REQUIRE(ask(&h)->n_targets == 1);
	CHECK_INT(ask(&h)->targets[0]->state, expected);
	harness_done(&h);
}

TEST(an_interrupted_handshake_is_not_a_refusal)
{
	check_failed_handshake(CONN_FAULT_NONE, TARGET_NO_ANSWER);
	check_failed_handshake(CONN_FAULT_TRUNCATED, TARGET_NO_ANSWER);
	check_failed_handshake(CONN_FAULT_FOREIGN, TARGET_REFUSES);
	check_failed_handshake(CONN_FAULT_WRONG_KEY, TARGET_WRONG_SECRET);
}

static unsigned times_logged(const struct harness *h, const char *value)
{
	unsigned n = 0;

	for (const char *at = h->log; (at = strstr(at, value)); at++)
		n++;
	return n;
}

static void refuse_all(struct harness *h)
{
	for (size_t i = 0; i < h->n_dials; i++)
		harness_close(h, h->dials[i].conn);
	h->n_dials = 0;
}

TEST(a_lasting_failure_is_logged_once)
{
	struct endpoint peer = endpoint_of(7);
	struct harness h;

	start(&h, 1, &peer);
	harness_wait(&h, HEALTH_LASTS_MS - 1);
	CHECK_UINT(times_logged(&h, "192.0.2.7"), 0);
	for (int i = 0; i < 600; i++) {
		harness_wait(&h, 1000);
		stay_silent(&h);
	}
	CHECK_UINT(times_logged(&h, "192.0.2.7"), 1);
	CHECK_SCREEN(harness_log_about(&h, "192.0.2.7"));
	/* It comes and goes. */
	for (int i = 0; i < 600; i++) {
		harness_wait(&h, 1000);
		if (i % 20 < 10)
			stay_silent(&h);
		else
			refuse_all(&h);
	}
	CHECK(times_logged(&h, "WEFT_PEER") > 3);
	CHECK(times_logged(&h, "WEFT_PEER") <= 1 + 20); /* in ten minutes */
	harness_done(&h);
}

/* Its link works, and the tunnel to it leads nowhere. */
TEST(a_peer_with_our_own_address_is_named)
{
	struct member_update peer = member_update_of(9, 1, 1);
	struct harness h;
	uint32_t conn;

	harness_init_alone(&h);
	harness_start(&h);
	conn = harness_join(&h, 9);
	harness_receive_member(&h, conn, peer);
	CHECK_UINT(ask(&h)->n_faults, 0);
	peer.version++;
	peer.body.vtep_ip = ip_from4(0xc0000200 + SELF);
	harness_receive_member(&h, conn, peer);
	REQUIRE(ask(&h)->n_faults == 1);
	CHECK_SCREEN(ask(&h)->verdict->why);
	harness_close(&h, conn);
	CHECK_UINT(ask(&h)->n_faults, 0);
	harness_done(&h);
}

TEST(a_late_failure_does_not_hide_our_own_address)
{
	struct endpoint peer = endpoint_of(SELF);
	struct hello own;
	struct harness h;

	harness_init(&h);
	h.settings.peers = &peer;
	h.settings.n_peers = 1;
	harness_start(&h);
	own = harness_hello(&h, SELF);
	own.nonce = h.settings.nonce;
	while (h.n_dials < 2) /* the first dial times out, and is not closed yet */
		harness_wait(&h, 100);
	harness_connect(&h, h.dials[1].conn, own);
	harness_close(&h, h.dials[1].conn);
	harness_close(&h, h.dials[0].conn);
	harness_wait(&h, 5000);
	CHECK(h.n_dials > 2);
	harness_done(&h);
}
