/* SPDX-License-Identifier: Apache-2.0 */
/* The status of a core without links: which peers it misses, why, and what to do. */
#include "core/member/private.h"
#include "core/status/private.h"
#include "doors.h"

static const struct status_report *ask(struct door *door)
{
	return door_ask(door, REQUEST_STATUS, "").status;
}

static void start(struct door *door, size_t n, const struct endpoint *peers)
{
	door_init(door);
	door->settings.peers = peers;
	door->settings.n_peers = n;
	door_start(door);
}

/* The peer at this address answers with that. */
static void answer(struct door *door, unsigned number, struct hello hello)
{
	struct endpoint peer = endpoint_of(number);
	uint32_t conn = 0;

	for (size_t i = 0; i < door->n_dials; i++)
		if (endpoint_eq(&door->dials[i].to, &peer))
			conn = door->dials[i].conn;
	REQUIRE(conn != 0);
	door_reach(door, conn, hello);
}

/* No peer that the core has dialled answers. */
static void stay_silent(struct door *door)
{
	for (size_t i = 0; i < door->n_hung_up; i++)
		door_step(door, (struct event){ .type = EVENT_CONN_CLOSED,
						.conn = { .conn = door->hung_up[i],
							  .reason = "no answer" } });
	door->n_hung_up = door->n_dials = 0;
}

TEST(each_is_listed_with_its_reason)
{
	struct endpoint peers[] = { endpoint_of(7), endpoint_of(8), endpoint_of(9) };
	const char *missing[] = { "n3.example" };
	const struct status_report *report;
	struct door door;
	struct hello hello;

	door_init(&door);
	door.settings.missing = missing;
	door.settings.n_missing = 1;
	door.settings.peers = peers;
	door.settings.n_peers = 3;
	peers[1].port = 7000;
	door_start(&door);
	report = ask(&door);
	CHECK_UINT(report->n_targets, 1); /* the others are being asked */
	hello = door_hello_of(&door, 9);
	hello.range = (struct prefix){ 0x0a400000, 12 };
	answer(&door, 9, hello);
	door_close(&door, door.dials[0].conn);
	door_wait(&door, CONN_CONNECT_MS);
	stay_silent(&door);
	door_wait(&door, 12);
	report = ask(&door);
	CHECK_STR(agent_state_name(report->state), "searching");
	CHECK_STR(report->detail, "no cluster found yet: WEFT_PEER must name one of its nodes; if "
				  "none is left, run 'weftd --reset'");
	CHECK_STR(door_ask(&door, REQUEST_READY, "").text,
		  "this node has no block of addresses yet: no cluster found yet");
	report = ask(&door);
	REQUIRE(report->n_targets == 4);
	CHECK_STR(report->targets[0].target, "192.0.2.9");
	CHECK_STR(target_state_name(report->targets[0].state), "refuses");
	CHECK_STR(report->targets[0].why,
		  "refuses: its --range is 10.64.0.0/12 in /26 blocks, ours is 10.32.0.0/20 in "
		  "/26: start both with the same --range");
	CHECK_UINT(report->targets[0].since_ms, CONN_CONNECT_MS + 12);
	CHECK_STR(report->targets[1].target, "n3.example");
	CHECK_STR(target_state_name(report->targets[1].state), "no address");
	CHECK_STR(report->targets[2].target, "192.0.2.7");
	CHECK_STR(report->targets[2].why,
		  "reset on TCP 6785: does weftd run there, and is the port open?");
	CHECK_STR(report->targets[3].target, "192.0.2.8:7000");
	CHECK_STR(target_state_name(report->targets[3].state), "no answer");
	door_done(&door);
}

static unsigned times_said(const struct door *door, const char *words)
{
	unsigned n = 0;

	for (const char *at = door->said; (at = strstr(at, words)); at++)
		n++;
	return n;
}

static void refuse_all(struct door *door)
{
	for (size_t i = 0; i < door->n_dials; i++)
		door_close(door, door->dials[i].conn);
	door->n_dials = 0;
}

TEST(what_lasts_is_said_once)
{
	static const char words[] = "no connection to 192.0.2.7: no answer on TCP 6785";
	struct endpoint peer = endpoint_of(7);
	struct door door;

	start(&door, 1, &peer);
	door_wait(&door, HEALTH_LASTS_MS - 1);
	CHECK_UINT(times_said(&door, words), 0);
	for (int i = 0; i < 600; i++) {
		door_wait(&door, 1000);
		stay_silent(&door);
	}
	CHECK_UINT(times_said(&door, words), 1);
	/* It comes and goes. */
	for (int i = 0; i < 600; i++) {
		door_wait(&door, 1000);
		if (i % 20 < 10)
			stay_silent(&door);
		else
			refuse_all(&door);
	}
	CHECK(times_said(&door, "no connection to 192.0.2.7") > 3);
	CHECK(times_said(&door, "no connection to 192.0.2.7") <= 1 + 20); /* in ten minutes */
	door_done(&door);
}

/* Its link works, and the tunnel to it leads nowhere. */
TEST(a_peer_with_our_own_address_is_named)
{
	struct member_update peer = door_member_of(9, 1, 1);
	struct door door;
	uint32_t conn;

	door_init_alone(&door);
	door_start(&door);
	conn = door_join(&door, 9);
	door_tell(&door, conn, peer);
	CHECK_UINT(ask(&door)->n_faults, 0);
	peer.version++;
	peer.body.vtep_ip = ip_from4(0xc0000200 + DOOR_SELF);
	door_tell(&door, conn, peer);
	REQUIRE(ask(&door)->n_faults == 1);
	CHECK(strstr(ask(&door)->verdict.why, "has this node's own address 192.0.2.5"));
	door_close(&door, conn);
	CHECK_UINT(ask(&door)->n_faults, 0);
	door_done(&door);
}

TEST(a_late_failure_does_not_hide_our_own_address)
{
	struct endpoint peer = endpoint_of(DOOR_SELF);
	struct hello own;
	struct door door;

	door_init(&door);
	door.settings.peers = &peer;
	door.settings.n_peers = 1;
	door_start(&door);
	own = door_hello_of(&door, DOOR_SELF);
	own.nonce = door.settings.nonce;
	while (door.n_dials < 2) /* the first dial times out, and is not closed yet */
		door_wait(&door, 100);
	door_reach(&door, door.dials[1].conn, own);
	door_close(&door, door.dials[1].conn);
	door_close(&door, door.dials[0].conn);
	door_wait(&door, 5000);
	CHECK(door.n_dials > 2);
	door_done(&door);
}
