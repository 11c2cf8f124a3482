/* SPDX-License-Identifier: Apache-2.0 */
/* Sockets and handshake together: an agent without a core dials itself. */
#include "daemon/conns.h"

#include "lib/conn_pair.h"
#include "lib/io_fixture.h"

static struct world {
	struct agent agent;
	struct fixture fixture;
	struct log log;
	uint8_t frame[WIRE_ENCODED_MAX];
	enum event_type awaited; /* on an accepted link */
} world;

const char *agent_join_answer(struct agent *agent, const uint8_t *preamble, struct bytes request,
			      const struct endpoint *from, struct writer *to)
{
	(void)agent, (void)preamble, (void)request, (void)from, (void)to;
	return "not in this test";
}

bool core_has_member_at(const struct core *core, struct ip ip)
{
	(void)core, (void)ip;
	return false;
}

void agent_event(struct agent *agent, const struct event *event)
{
	if (event->type == EVENT_CONN_MESSAGE && event->conn.message->type == MESSAGE_BYE)
		agent_conns_hangup(agent, event->conn.conn, PATIENCE_MS, "refused");
	if (event->type != world.awaited || !(event->conn.conn & CONN_ACCEPTED_BIT))
		return;
	fixture_satisfy(&world.fixture);
}

static void on_turn(void *arg)
{
	tcp_turn(arg);
}

static struct agent *world_init(void)
{
	struct agent *agent = &world.agent;

	world = (struct world){ .agent = { .log = &world.log } };
	arena_init(&agent->parts, ARENA_UNLIMITED);
	log_init(&world.log, STDOUT_FILENO, LOG_INFO, LOG_PLAIN);
	fixture_init(&world.fixture);
	world.fixture.turn = on_turn;
	world.fixture.arg = &agent->tcp;
	identity_make(&agent->identity, (uint8_t[32]){ 0, 1 });
	REQUIRE(keyring_decode(bytes_of(KEY_A), "weft", &agent->keyring, NULL) == 0);
	tcp_init(&agent->tcp, &world.fixture.loop, (struct ip){ 0 }, &agent_conns_tcp_owner, agent);
	agent_conns_open(agent);
	REQUIRE(tcp_listen(&agent->tcp, 0, NULL) == 0);
	return agent;
}

static void world_done(void)
{
	tcp_done(&world.agent.tcp);
	fixture_done(&world.fixture);
	tcp_free(&world.agent.tcp);
	agent_conns_free(&world.agent);
	arena_done(&world.agent.parts);
}

static void await_event(enum event_type type)
{
	world.awaited = type;
	REQUIRE(fixture_wait(&world.fixture));
}

/* Returns the accepted end. */
static struct agent_conn *dial_self(struct agent *agent, uint32_t id)
{
	struct endpoint to = { .ip = { 127, 0, 0, 1 },
			       .ip_len = 4,
			       .port = port_of(agent->tcp.fd) };

	agent_conns_dial(agent, id, &to);
	await_event(EVENT_CONN_SECURED);
	return agent->conns->items[agent->conns->n - 1];
}

TEST(the_number_of_a_living_link_is_not_used_again)
{
	struct agent *agent = world_init();
	uint32_t first = dial_self(agent, 1)->id;

	agent->conns->next_conn += CONN_ACCEPTED_BIT - 1;
	CHECK(dial_self(agent, 2)->id != first);
	world_done();
}

TEST(each_connection_has_keys_of_its_own)
{
	struct agent *agent = world_init();
	const struct agent_conn *first = dial_self(agent, 1), *second = dial_self(agent, 2);

	CHECK(memcmp(first->wire.send.k, second->wire.send.k, sizeof(first->wire.send.k)) != 0);
	world_done();
}

TEST(the_backlog_learns_of_secret_and_greeting)
{
	struct agent *agent = world_init();
	struct message hello = {
		.type = MESSAGE_HELLO,
		.hello = { .name = "n1", .range = { 0x0a200000, 12 }, .block_len = BLOCK_LEN },
	};

	hello.hello.uid = dial_self(agent, 1)->wire.proven;
	CHECK(agent->tcp.backlog.n == 1 && agent->tcp.backlog.entries[0].trusted);
	agent_conns_send(agent, 1, &hello);
	await_event(EVENT_CONN_MESSAGE);
	CHECK_UINT(agent->tcp.backlog.n, 0);
	world_done();
}

TEST(a_link_that_we_close_holds_no_input)
{
	struct agent *agent = world_init();
	struct agent_conn *conn = dial_self(agent, 1);
	size_t len = framing_encode(&agent->conns->items[0]->wire,
				    &(struct message){ .type = MESSAGE_BYE }, world.frame,
				    sizeof(world.frame));

	agent_conns_tcp_owner.received(agent, conn->tcp, (struct bytes){ world.frame, len });
	CHECK(!tcp_is_open(conn->tcp));
	CHECK_UINT(conn->wire.arena.used, 0);
	conn = dial_self(agent, 2);
	agent_conns_tcp_owner.received(agent, conn->tcp, (struct bytes){ world.frame, len - 1 });
	agent_conns_hangup(agent, conn->id, PATIENCE_MS, "replaced");
	CHECK_INT(framing_fault(&conn->wire), CONN_FAULT_NONE);
	world_done();
}
