/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/local_server.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/array.h"
#include "lib/unix_world.h"

enum { CROWD = LOCAL_CLIENTS_MAX + 5 };

static void world_init(struct world *w)
{
	unix_world_open(w, (struct local_address){ 0 });
}

static bool one_gone(const struct world *w)
{
	return w->gone >= 1;
}

static bool one_refused(const struct world *w)
{
	return w->refused >= 1;
}

static bool nobody_left(const struct world *w)
{
	return w->server.n_clients == 0;
}

static int dial(const struct world *w)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	strcpy(address.sun_path, w->path);
	REQUIRE(connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0);
	return fd;
}

static void send_with_fds(int fd, const void *data, size_t len, const int *fds, size_t n_fds)
{
	union {
		struct cmsghdr header;
		char room[CMSG_SPACE(8 * sizeof(int))];
	} control = { 0 };
	struct iovec iov = { .iov_base = (void *)(uintptr_t)data, .iov_len = len };
	struct msghdr message = { .msg_iov = &iov, .msg_iovlen = 1 };

	if (n_fds > 0) {
		message.msg_control = &control;
		message.msg_controllen = CMSG_SPACE(n_fds * sizeof(int));
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		control.header.cmsg_len = CMSG_LEN(n_fds * sizeof(int));
		memcpy(CMSG_DATA(&control.header), fds, n_fds * sizeof(int));
	}
	REQUIRE(sendmsg(fd, &message, MSG_NOSIGNAL) == (ssize_t)len);
}

static void ask(int fd, const char *text)
{
	uint8_t frame[100] = { 0 };
	size_t len = strlen(text);

	frame[3] = (uint8_t)len;
	memcpy(frame + 4, text, len);
	send_with_fds(fd, frame, len + 4, NULL, 0);
}

/* Reads until the server closes; buf gets the bytes. */
static size_t hear(struct world *w, int fd, char *buf, size_t size)
{
	size_t len = 0;

	wait_until(w, nobody_left);
	for (;;) {
		ssize_t n = recv(fd, buf + len, size - len, 0);

		if (n <= 0)
			return len;
		len += (size_t)n;
	}
}

TEST(question_and_answer)
{
	char answer[100];
	struct stat stat;
	struct world w;
	int fd;

	world_init(&w);
	REQUIRE(lstat(w.path, &stat) == 0);
	CHECK_UINT(stat.st_mode & 0777, 0600);
	fd = dial(&w);
	ask(fd, "who is there");
	wait_until(&w, one_asked);
	CHECK_UINT(w.question.len, 12);
	CHECK_MEM(w.question.data, "who is there", 12);
	local_server_answer(&w.server, w.client,
			    (struct bytes){ .data = (const uint8_t *)"nobody", .len = 6 });
	local_server_answer(&w.server, w.client, (struct bytes){ 0 }); /* gone: nothing happens */
	CHECK_UINT(hear(&w, fd, answer, sizeof(answer)), 6);
	CHECK_MEM(answer, "nobody", 6);
	CHECK_UINT(w.gone, 0);
	close(fd);
	unix_world_done(&w);
	CHECK(access(w.path, F_OK) < 0);
}

TEST(question_in_pieces)
{
	static const char text[] = "\0\0\0\5hello";
	char answer[100];
	struct world w;
	int fd;

	world_init(&w);
	w.answer_at_once = true;
	fd = dial(&w);
	for (size_t i = 0; i < 9; i++) {
		CHECK_UINT(w.asked, 0);
		REQUIRE(send(fd, text + i, 1, 0) == 1);
		run_what_is_ready(&w);
	}
	wait_until(&w, one_asked);
	CHECK_UINT(hear(&w, fd, answer, sizeof(answer)), 5);
	CHECK_MEM(answer, "hello", 5);
	close(fd);
	unix_world_done(&w);
}

struct speech {
	int fd;
	size_t len;
};

static void speak(void *arg)
{
	struct speech *speech = arg;
	uint8_t *data = xcalloc(1, speech->len + 4);

	data[1] = (uint8_t)(speech->len >> 16);
	data[2] = (uint8_t)(speech->len >> 8);
	data[3] = (uint8_t)speech->len;
	memset(data + 4, 'q', speech->len);
	for (size_t sent = 0; sent < speech->len + 4;) {
		ssize_t n = send(speech->fd, data + sent, speech->len + 4 - sent, MSG_NOSIGNAL);

		if (n <= 0)
			break;
		sent += (size_t)n;
	}
	free(data);
}

struct listening {
	int fd;
	size_t len;
};

static void listen_to_answer(void *arg)
{
	struct listening *listening = arg;
	char buf[5000];
	ssize_t n;

	while ((n = recv(listening->fd, buf, sizeof(buf), 0)) > 0)
		listening->len += (size_t)n;
}

static void nothing(void *arg)
{
	(void)arg;
}

/* More than a socket holds, both ways. */
TEST(large_ones)
{
	struct speech speech = { .len = QUESTION_MAX };
	struct listening listening = { 0 };
	struct world w;

	world_init(&w);
	w.answer_at_once = true;
	speech.fd = listening.fd = dial(&w);
	loop_work(&w.fixture.loop, speak, nothing, &speech);
	loop_work(&w.fixture.loop, listen_to_answer, nothing, &listening);
	wait_until(&w, one_asked);
	CHECK_UINT(w.question.len, QUESTION_MAX);
	while (loop_working(&w.fixture.loop) > 0)
		uv_run(&w.fixture.loop.uv, UV_RUN_ONCE);
	CHECK_UINT(listening.len, QUESTION_MAX);
	close(speech.fd);
	unix_world_done(&w);
}

TEST(descriptors_come_along)
{
	unsigned before = fixture_open_fds();
	int sent[2], got[LOCAL_FDS_MAX], fd;
	struct stat first, second, is;
	size_t n = 0;
	struct world w;

	world_init(&w);
	REQUIRE(pipe2(sent, O_CLOEXEC) == 0);
	fstat(sent[0], &first);
	fd = dial(&w);
	send_with_fds(fd, "\0\0\0\1", 4, sent, 1);
	send_with_fds(fd, "x", 1, sent + 1, 1);
	wait_until(&w, one_asked);
	CHECK(local_server_fds(&w.server, w.client, got, &n));
	CHECK_UINT(n, 2);
	CHECK(fstat(got[0], &is) == 0 && is.st_ino == first.st_ino);
	fstat(sent[1], &second);
	CHECK(fstat(got[1], &is) == 0 && is.st_ino == second.st_ino);
	CHECK(fcntl(got[0], F_GETFD) & FD_CLOEXEC);
	local_server_answer(&w.server, w.client,
			    (struct bytes){ .data = (uint8_t *)"a", .len = 1 });
	CHECK(!local_server_fds(&w.server, w.client, got, &n));
	close(sent[0]);
	close(sent[1]);
	close(fd);
	unix_world_done(&w);
	CHECK_UINT(fixture_open_fds(), before);
}

static void send_surplus(int fd, bool at_once)
{
	int fds[4] = { fd, fd, fd, fd };

	if (at_once) {
		send_with_fds(fd, "\0\0\0\1", 4, fds, 4);
		return;
	}
	send_with_fds(fd, "\0\0", 2, fds, 2);
	send_with_fds(fd, "\0\1x", 3, fds, 1);
}

TEST(surplus_descriptors_are_closed)
{
	unsigned before = fixture_open_fds();

	for (int at_once = 0; at_once < 2; at_once++) {
		struct world w;
		int fd;

		world_init(&w);
		fd = dial(&w);
		send_surplus(fd, at_once);
		wait_until(&w, one_refused);
		CHECK_SCREEN(w.why);
		CHECK_UINT(w.asked, 0);
		close(fd);
		unix_world_done(&w);
		CHECK_UINT(fixture_open_fds(), before);
	}
}

TEST(leaving_is_noticed)
{
	struct world w;
	int fd;

	world_init(&w);
	fd = dial(&w);
	ask(fd, "and away");
	wait_until(&w, one_asked);
	CHECK_UINT(w.gone, 0);
	close(fd);
	wait_until(&w, one_gone);
	CHECK_UINT(w.left, w.client);
	local_server_answer(&w.server, w.client, (struct bytes){ 0 });
	CHECK_UINT(w.refused, 0);
	unix_world_done(&w);
}

/* The server was stopped or busy meanwhile: the owner decides about complete requests. */
TEST(a_client_that_left_early_is_still_read)
{
	struct world w;
	int fds[LOCAL_FDS_MAX], fd;
	size_t n;

	world_init(&w);
	fd = dial(&w);
	ask(fd, "too late");
	close(fd);
	wait_until(&w, one_asked);
	CHECK_MEM(w.question.data, "too late", 8);
	CHECK(!local_server_fds(&w.server, w.client, fds, &n));
	wait_until(&w, one_gone);
	CHECK_UINT(w.left, w.client);
	CHECK_UINT(w.refused, 0);
	unix_world_done(&w);
}

/* At once, before the loop has heard of it. */
TEST(descriptors_of_a_client_that_left_are_unusable)
{
	int fds[LOCAL_FDS_MAX], fd;
	struct world w;
	size_t n;

	world_init(&w);
	fd = dial(&w);
	ask(fd, "wire me");
	wait_until(&w, one_asked);
	CHECK(local_server_fds(&w.server, w.client, fds, &n));
	close(fd);
	CHECK(!local_server_fds(&w.server, w.client, fds, &n));
	wait_until(&w, one_gone);
	unix_world_done(&w);
}

TEST(broken_questions_are_refused)
{
	static const struct {
		const char *bytes;
		size_t len;
	} rows[] = {
		{ "\xff\xff\xff\xff", 4 },
		{ "\0\0\0\0", 4 },
		{ "\0\0\0\1ab", 6 },
	};
	struct world w;

	world_init(&w);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int fd = dial(&w);

		w.refused = 0;
		send_with_fds(fd, rows[i].bytes, rows[i].len, NULL, 0);
		wait_until(&w, one_refused);
		CHECK_SCREEN(w.why);
		close(fd);
	}
	CHECK_UINT(w.asked, 0);
	unix_world_done(&w);
}

TEST(silent_ones_are_closed)
{
	char buf[10];
	struct world w;
	int fd;

	world_init(&w);
	w.server.timeout_ms = 10;
	fd = dial(&w);
	REQUIRE(send(fd, "\0\0", 2, 0) == 2);
	wait_until(&w, one_refused);
	CHECK_SCREEN(w.why);
	CHECK_INT(recv(fd, buf, sizeof(buf), 0), 0);
	close(fd);
	unix_world_done(&w);
}

/* A client that never reads its answer. */
TEST(answers_are_not_kept_for_ever)
{
	static uint8_t answer[4 << 20];
	struct world w;
	int fd;

	world_init(&w);
	w.server.timeout_ms = 10;
	fd = dial(&w);
	ask(fd, "tell me all");
	wait_until(&w, one_asked);
	local_server_answer(&w.server, w.client,
			    (struct bytes){ .data = answer, .len = sizeof(answer) });
	wait_until(&w, one_refused);
	CHECK_SCREEN(w.why);
	CHECK_UINT(w.gone, 0);
	close(fd);
	unix_world_done(&w);
}

static bool all_places_taken(const struct world *w)
{
	return w->asked == LOCAL_CLIENTS_MAX;
}

static bool all_asked(const struct world *w)
{
	return w->asked == CROWD;
}

/* A client that comes when all places are taken waits, and is served when one is free. */
TEST(crowd_waits)
{
	int fds[CROWD];
	struct world w;

	world_init(&w);
	for (int i = 0; i < CROWD; i++) {
		fds[i] = dial(&w);
		ask(fds[i], "me");
	}
	wait_until(&w, all_places_taken);
	run_what_is_ready(&w);
	CHECK_UINT(w.asked, LOCAL_CLIENTS_MAX);
	CHECK_UINT(w.server.n_clients, LOCAL_CLIENTS_MAX);
	for (int i = 0; i < CROWD - LOCAL_CLIENTS_MAX; i++)
		close(fds[i]);
	wait_until(&w, all_asked);
	CHECK_UINT(w.gone, CROWD - LOCAL_CLIENTS_MAX);
	for (int i = CROWD - LOCAL_CLIENTS_MAX; i < CROWD; i++)
		close(fds[i]);
	unix_world_done(&w);
}

/* Any process on the host may open connections over HTTP, and a probe must still get its answer. */
TEST(silence_keeps_no_place)
{
	static const char head[] = "GET /healthz HTTP/1.1\r\n\r\n";
	int fds[CROWD], fd;
	struct world w;
	char byte;

	world_init(&w);
	w.server.timeout_ms = 1000000;
	w.server.http = true;
	for (int i = 0; i < CROWD; i++)
		fds[i] = dial(&w);
	fd = dial(&w);
	REQUIRE(send(fd, head, strlen(head), 0) == (ssize_t)strlen(head));
	wait_until(&w, one_asked);
	CHECK_UINT(w.refused, CROWD + 1 - LOCAL_CLIENTS_MAX);
	CHECK_SCREEN(w.why);
	CHECK_INT(recv(fds[0], &byte, 1, MSG_DONTWAIT), 0); /* first come, first gone */
	CHECK_INT(recv(fds[CROWD - 1], &byte, 1, MSG_DONTWAIT), -1);
	for (int i = 0; i < CROWD; i++)
		close(fds[i]);
	close(fd);
	unix_world_done(&w);
}

/* A name that an agent left when it was killed is taken over; anything else stays. */
TEST(stale_socket_is_replaced)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int stale = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct local_address place = { .path = address.sun_path };
	struct local_server other, third;
	struct err err = { 0 };
	struct world w;
	int fd;

	world_init(&w);
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/stale", w.directory);
	REQUIRE(bind(stale, (struct sockaddr *)&address, sizeof(address)) == 0);
	close(stale);
	CHECK_INT(local_server_open(&other, &w.fixture.loop, &place, QUESTION_MAX, &owner, &w,
				    &err),
		  0);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	CHECK_INT(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	close(fd);
	local_server_done(&other);
	fd = open(address.sun_path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	REQUIRE(fd >= 0);
	close(fd);
	CHECK_INT(local_server_open(&third, &w.fixture.loop, &place, QUESTION_MAX, &owner, &w,
				    &err),
		  -EEXIST);
	CHECK(strstr(err.text, address.sun_path) != NULL);
	CHECK(access(address.sun_path, F_OK) == 0);
	unix_world_done(&w);
}
