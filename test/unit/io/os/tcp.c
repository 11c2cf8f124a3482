/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/tcp.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/xalloc.h"
#include "lib/io_fixture.h"

/* One agent that listens and the sockets or conns of others, all in one loop. */
struct world {
	struct fixture fixture;
	struct tcp tcp;
	struct tcp_conn *server, *client; /* the last accepted, the last connected */
	struct endpoint from;             /* of the last accepted */
	unsigned accepted, connected, closed, displaced, writable;
	size_t received; /* bytes on the server's side */
	uint64_t sum;    /* of them, so that order and content count */
	size_t most;     /* in one turn */
	uint32_t turn;
	size_t in_turn;
	size_t wanted;
	bool costly; /* each read or accept takes its whole share of the turn */
	char reason[200];
	bool (*enough)(const struct world *w);
};

static void look(struct world *w)
{
	if (w->enough && w->enough(w))
		fixture_satisfy(&w->fixture);
}

static void count_work(struct world *w, size_t amount)
{
	for (struct instant until = instant_add_ms(loop_now(), TCP_TURN_MS);
	     w->costly && !instant_reached(loop_now(), until);)
		continue;
	if (w->turn != w->fixture.loop.turns)
		w->in_turn = 0;
	w->turn = w->fixture.loop.turns;
	w->in_turn += amount;
	w->most = w->in_turn > w->most ? w->in_turn : w->most;
}

static void on_accepted(void *arg, struct tcp_conn *conn, const struct endpoint *from)
{
	struct world *w = arg;

	w->accepted++;
	if (w->costly)
		count_work(w, 1);
	w->server = conn;
	w->from = *from;
	tcp_set_user(conn, w);
	look(w);
}

static void on_connected(void *arg, struct tcp_conn *conn)
{
	struct world *w = arg;

	w->connected++;
	w->client = conn;
	look(w);
}

static void on_received(void *arg, struct tcp_conn *conn, struct bytes bytes)
{
	struct world *w = arg;

	(void)conn;
	count_work(w, bytes.len);
	for (size_t i = 0; i < bytes.len; i++)
		w->sum = w->sum * 31 + bytes.data[i];
	w->received += bytes.len;
	look(w);
}

static void on_writable(void *arg, struct tcp_conn *conn)
{
	struct world *w = arg;

	(void)conn;
	w->writable++;
	look(w);
}

static void on_closed(void *arg, struct tcp_conn *conn, const char *reason)
{
	struct world *w = arg;

	w->closed++;
	if (conn == w->server)
		w->server = NULL;
	if (conn == w->client)
		w->client = NULL;
	snprintf(w->reason, sizeof(w->reason), "%s", reason);
	look(w);
}

static void on_displaced(void *arg, struct tcp_conn *conn)
{
	struct world *w = arg;

	(void)conn;
	w->displaced++;
}

static void on_turn(void *arg)
{
	struct world *w = arg;

	tcp_turn(&w->tcp);
}

static bool is_no_member(void *arg, const struct endpoint *from)
{
	(void)arg;
	(void)from;
	return false;
}

static void world_init(struct world *w)
{
	static const struct tcp_owner owner = {
		.accepted = on_accepted,
		.connected = on_connected,
		.received = on_received,
		.writable = on_writable,
		.closed = on_closed,
		.displaced = on_displaced,
		.is_member = is_no_member,
	};
	struct err err = { 0 };

	*w = (struct world){ 0 };
	fixture_init(&w->fixture);
	tcp_init(&w->tcp, &w->fixture.loop, (struct ip){ 0 }, &owner, w);
	REQUIRE(tcp_listen(&w->tcp, 0, &err) == 0);
	w->fixture.turn = on_turn;
	w->fixture.arg = w;
}

static void world_done(struct world *w)
{
	unsigned closed = w->closed;

	tcp_done(&w->tcp);
	fixture_done(&w->fixture);
	tcp_free(&w->tcp);
	CHECK_UINT(w->closed, closed); /* no callback after the end */
}

static struct endpoint here(const struct world *w)
{
	return (struct endpoint){ .ip = { 127, 0, 0, 1 }, .ip_len = 4, .port = port_of(w->tcp.fd) };
}

static void wait_until(struct world *w, bool (*enough)(const struct world *w))
{
	w->enough = enough;
	if (!enough(w))
		REQUIRE(fixture_wait(&w->fixture));
	w->enough = NULL;
}

static bool both_ends(const struct world *w)
{
	return w->accepted == 1 && w->connected == 1;
}

static bool all_received(const struct world *w)
{
	return w->received >= w->wanted;
}

static bool one_closed(const struct world *w)
{
	return w->closed >= 1;
}

static bool both_closed(const struct world *w)
{
	return w->closed >= 2;
}

static void meet(struct world *w)
{
	struct endpoint to = here(w);

	tcp_dial(&w->tcp, &to, w);
	wait_until(w, both_ends);
}

static void say(struct tcp_conn *conn, const char *text)
{
	tcp_send(conn, (struct bytes){ .data = (const uint8_t *)text, .len = strlen(text) });
}

TEST(bytes_arrive)
{
	struct world w;

	world_init(&w);
	meet(&w);
	CHECK_UINT(w.from.ip_len, 4); /* also when it came through a socket of both families */
	CHECK_UINT(w.from.ip[0], 127);
	CHECK(w.from.port != 0);
	w.wanted = 5;
	say(w.client, "hel");
	say(w.client, "lo");
	wait_until(&w, all_received);
	CHECK_UINT(w.received, 5);
	world_done(&w);
}

/* The last message arrives although its sender hangs up at once and has not read its own input. */
TEST(bytes_sent_before_a_hangup_arrive)
{
	struct world w;

	world_init(&w);
	meet(&w);
	w.wanted = 3;
	say(w.server, "never read by the other, which is hanging up");
	say(w.client, "bye");
	tcp_hangup(w.client, 5000, "we said goodbye");
	CHECK(!tcp_is_open(w.client));
	say(w.client, "too late to be said");
	wait_until(&w, one_closed);
	CHECK_UINT(w.received, 3);
	CHECK_SCREEN(w.reason);
	wait_until(&w, both_closed);
	CHECK_STR(w.reason, "we said goodbye");
	world_done(&w);
}

static bool is_connected(const struct world *w)
{
	return w->connected == 1;
}

static bool client_closed(const struct world *w)
{
	return !w->client;
}

/* The other side neither reads nor closes: the time for draining ends it. */
TEST(draining_ends)
{
	struct sockaddr_in address = { .sin_family = AF_INET };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	socklen_t len = sizeof(address);
	static uint8_t much[TCP_QUEUES_MAX];
	struct endpoint to;
	struct world w;

	world_init(&w);
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	REQUIRE(bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0 && listen(fd, 1) == 0);
	REQUIRE(getsockname(fd, (struct sockaddr *)&address, &len) == 0);
	to = here(&w);
	to.port = ntohs(address.sin_port);
	w.client = tcp_dial(&w.tcp, &to, &w);
	wait_until(&w, is_connected);
	tcp_send(w.client, (struct bytes){ .data = much, .len = sizeof(much) });
	REQUIRE(w.client && tcp_is_open(w.client));
	tcp_hangup(w.client, 50, "had enough");
	wait_until(&w, client_closed);
	CHECK_STR(w.reason, "had enough");
	close(fd);
	world_done(&w);
}

TEST(hangup_at_once)
{
	struct world w;

	world_init(&w);
	meet(&w);
	tcp_hangup(w.client, 0, "first reason");
	tcp_hangup(w.client, 0, "second reason");
	CHECK_UINT(w.closed, 0); /* never from within a call */
	wait_until(&w, one_closed);
	CHECK_STR(w.reason, "first reason");
	wait_until(&w, both_closed);
	world_done(&w);
}

TEST(nobody_there)
{
	struct world w, other;
	struct endpoint to;

	world_init(&w);
	world_init(&other);
	to = here(&other);
	world_done(&other);
	tcp_dial(&w.tcp, &to, &w);
	wait_until(&w, one_closed);
	CHECK_SCREEN(w.reason);
	CHECK_UINT(w.connected, 0);
	world_done(&w);
}

/* More than sockets hold, in small pieces, then a hang-up: all arrives, in order. */
TEST(much_at_once)
{
	size_t len = TCP_QUEUES_MAX;
	uint8_t *data = xmalloc(len);
	uint64_t sum = 0;
	struct world w;

	for (size_t i = 0; i < len; i++) {
		data[i] = (uint8_t)(i * 2654435761U >> 13);
		sum = sum * 31 + data[i];
	}
	world_init(&w);
	meet(&w);
	w.wanted = len;
	for (size_t at = 0; at < len; at += 256)
		tcp_send(w.client, (struct bytes){ .data = data + at, .len = 256 });
	CHECK(w.tcp.queued > 0);
	tcp_hangup(w.client, PATIENCE_MS, "done");
	CHECK_UINT(w.writable, 0);
	wait_until(&w, all_received);
	CHECK_UINT(w.received, len);
	CHECK_UINT(w.sum, sum);
	free(data);
	world_done(&w);
}

static bool both_are_through(const struct world *w)
{
	return all_received(w) && w->writable == 2;
}

/* If a conn with a long queue were not read, each side would wait for the other. */
TEST(both_send_much)
{
	static const uint8_t much[TCP_QUEUES_MAX / 2];
	struct world w;

	world_init(&w);
	meet(&w);
	w.wanted = 2 * sizeof(much);
	tcp_send(w.client, (struct bytes){ much, sizeof(much) });
	tcp_send(w.server, (struct bytes){ much, sizeof(much) });
	CHECK(w.tcp.queued > 2 * TCP_UNSENT_MAX);
	wait_until(&w, both_are_through);
	CHECK_UINT(w.tcp.queued, 0);
	world_done(&w);
}

TEST(costly_bytes_end_the_turn)
{
	static const uint8_t some[8 * TCP_READ_MAX];
	struct world w;

	world_init(&w);
	meet(&w);
	w.costly = true;
	w.wanted = sizeof(some);
	tcp_send(w.client, (struct bytes){ some, sizeof(some) });
	wait_until(&w, all_received);
	CHECK_UINT(w.most, TCP_READ_MAX);
	world_done(&w);
}

static bool is_writable(const struct world *w)
{
	return w->writable >= 1;
}

TEST(writable_once_per_turn)
{
	struct world w;

	world_init(&w);
	meet(&w);
	say(w.client, "a");
	say(w.client, "b");
	CHECK_UINT(w.writable, 0);
	wait_until(&w, is_writable);
	CHECK_UINT(w.writable, 1);
	w.wanted = 2;
	wait_until(&w, all_received);
	CHECK_UINT(w.writable, 1);
	world_done(&w);
}

/* A peer that never reads costs a bounded amount of memory, then its connection is closed. */
TEST(slow_reader_is_given_up)
{
	static uint8_t data[1 << 20];
	struct world w;

	world_init(&w);
	meet(&w);
	for (int i = 0; i < 64 && tcp_is_open(w.client); i++)
		tcp_send(w.client, (struct bytes){ .data = data, .len = sizeof(data) });
	CHECK(!tcp_is_open(w.client) && tcp_is_open(w.server));
	CHECK_UINT(w.tcp.queued, 0);
	wait_until(&w, one_closed);
	world_done(&w);
}

static int connect_to(const struct world *w)
{
	struct sockaddr_in address = { .sin_family = AF_INET,
				       .sin_port = htons(port_of(w->tcp.fd)) };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	REQUIRE(connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0);
	return fd;
}

enum { CROWD = BACKLOG_MAX + 10 };

static bool crowd_is_seen(const struct world *w)
{
	return w->accepted == w->wanted;
}

TEST(half_open_are_limited)
{
	unsigned before = fixture_open_fds();
	int fds[CROWD];
	struct world w;

	world_init(&w);
	for (int i = 0; i < CROWD; i++)
		fds[i] = connect_to(&w);
	w.wanted = CROWD;
	wait_until(&w, crowd_is_seen);
	CHECK_UINT(w.displaced, 10);
	tcp_identified(w.server);
	tcp_identified(w.server); /* counts once */
	w.wanted += 2;
	int more[2] = { connect_to(&w), connect_to(&w) };
	wait_until(&w, crowd_is_seen);
	CHECK_UINT(w.displaced, 11);
	CHECK_UINT(w.tcp.n_accepted, BACKLOG_MAX + 1);
	tcp_hangup(w.server, 0, "too slow");
	CHECK_UINT(w.tcp.backlog.n, BACKLOG_MAX - 1);
	for (int i = 0; i < CROWD; i++)
		close(fds[i]);
	close(more[0]);
	close(more[1]);
	world_done(&w);
	CHECK_UINT(fixture_open_fds(), before);
}

TEST(port_is_taken)
{
	static const struct tcp_owner nobody = { 0 };
	struct err err = { 0 };
	struct world w;
	struct tcp second;

	world_init(&w);
	tcp_init(&second, &w.fixture.loop, (struct ip){ 0 }, &nobody, NULL);
	CHECK_INT(tcp_listen(&second, port_of(w.tcp.fd), &err), -EADDRINUSE);
	tcp_free(&second);
	CHECK(strstr(err.text, "TCP") != NULL);
	world_done(&w);
}

static int accept_one(struct world *w)
{
	int fd = connect_to(w);

	w->wanted++;
	wait_until(w, crowd_is_seen);
	return fd;
}

TEST(draining_conns_keep_no_newcomer_out)
{
	enum { N = 4 };
	int fds[N + 1];
	struct world w;

	world_init(&w);
	w.tcp.n_accepted =
		TCP_ACCEPTED_MAX - N / 2; /* both ends of all would need 1,152 descriptors */
	for (int i = 0; i < N; i++) {
		fds[i] = accept_one(&w);
		REQUIRE(w.displaced == 0);
		tcp_identified(w.server);
		if (i < N / 2)
			tcp_hangup(w.server, PATIENCE_MS, i ? "younger" : "older");
	}
	wait_until(&w, both_closed);
	CHECK_STR(w.reason, "younger");
	fds[N] = accept_one(&w);
	CHECK_UINT(w.displaced, 1);
	for (int i = 0; i <= N; i++)
		close(fds[i]);
	world_done(&w);
}

TEST(costly_newcomers_end_the_turn)
{
	struct world w;
	int fds[8];

	world_init(&w);
	w.costly = true;
	for (; w.wanted < 8; w.wanted++)
		fds[w.wanted] = connect_to(&w);
	wait_until(&w, crowd_is_seen);
	CHECK(w.most <= 2); /* one in its share, and the one that libuv held */
	for (int i = 0; i < 8; i++)
		close(fds[i]);
	world_done(&w);
}

TEST(the_longest_queue_pays_for_all)
{
	static const uint8_t some[1024];
	static const size_t tenths[] = { 2, 7, 10 }; /* queued in all, after each conn */
	struct tcp_conn *conns[3];
	struct world w;
	int fds[3];

	world_init(&w);
	for (int i = 0; i < 3; i++) {
		fds[i] = accept_one(&w);
		conns[i] = w.server;
	}
	for (int i = 0; i < 3; i++)
		while (w.tcp.queued <= TCP_QUEUES_MAX * tenths[i] / 10 && w.tcp.n_accepted == 3)
			tcp_send(conns[i], (struct bytes){ some, sizeof(some) });
	for (int i = 0; i < 3; i++) {
		CHECK(tcp_is_open(conns[i]) == (i != 1));
		close(fds[i]);
	}
	world_done(&w);
}

static int tcp_option(const uv_handle_t *handle, int name)
{
	int fd, value = 0;

	if (uv_fileno(handle, &fd) == 0)
		(void)getsockopt(fd, IPPROTO_TCP, name, &value, &(socklen_t){ sizeof(value) });
	return value;
}

static void count_if_tuned(uv_handle_t *handle, void *n)
{
	*(int *)n += tcp_option(handle, TCP_NODELAY) &&
		     tcp_option(handle, TCP_USER_TIMEOUT) == 10000;
}

TEST(both_ends_have_their_options)
{
	struct world w;
	int n = 0;

	world_init(&w);
	meet(&w);
	uv_walk(&w.fixture.loop.uv, count_if_tuned, &n);
	CHECK_INT(n, 2);
	world_done(&w);
}
