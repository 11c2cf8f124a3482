/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/io_fixture.h"

static void fixture_turn(void *arg)
{
	struct fixture *fixture = arg;

	if (fixture->turn)
		fixture->turn(fixture->arg);
}

static void fixture_nothing(void *arg)
{
	(void)arg;
}

static void fixture_signalled(void *arg, const char *signal)
{
	(void)arg;
	(void)signal;
}

static void fixture_too_late(void *arg)
{
	struct fixture *fixture = arg;

	loop_stop(&fixture->loop);
}

void fixture_init(struct fixture *fixture)
{
	static const struct loop_owner owner = {
		.turn = fixture_turn,
		.due = fixture_nothing,
		.stop = fixture_signalled,
	};
	struct err err = { 0 };

	*fixture = (struct fixture){ 0 };
	REQUIRE(loop_init(&fixture->loop, &owner, fixture, &err) == 0);
	loop_timer_init(&fixture->loop, &fixture->patience, fixture_too_late, fixture);
}

void fixture_satisfy(struct fixture *fixture)
{
	fixture->satisfied = true;
	loop_stop(&fixture->loop);
}

bool fixture_wait(struct fixture *fixture)
{
	fixture->satisfied = false;
	loop_timer_start(&fixture->patience, PATIENCE_MS);
	loop_run(&fixture->loop);
	uv_timer_stop(&fixture->patience.uv);
	return fixture->satisfied;
}

void fixture_done(struct fixture *fixture)
{
	loop_done(&fixture->loop);
}

char *fixture_directory(void)
{
	const char *where = getenv("TMPDIR");
	char path[200];

	snprintf(path, sizeof(path), "%s/weft-unit-XXXXXX", where ? where : "/tmp");
	REQUIRE(mkdtemp(path) != NULL);
	return strdup(path);
}

static int fixture_remove_one(const char *path, const struct stat *stat, int type,
			      struct FTW *where)
{
	(void)stat;
	(void)type;
	(void)where;
	return remove(path);
}

void fixture_remove(char *path)
{
	nftw(path, fixture_remove_one, 8, FTW_DEPTH | FTW_PHYS);
	free(path);
}

unsigned fixture_open_fds(void)
{
	unsigned n = 0;
	uv_loop_t first;
	DIR *dir;

	/* With its first loop, libuv opens a pipe that it keeps until the process ends. */
	REQUIRE(uv_loop_init(&first) == 0 && uv_loop_close(&first) == 0);
	dir = opendir("/proc/self/fd");
	REQUIRE(dir != NULL);
	while (readdir(dir))
		n++;
	closedir(dir);
	return n;
}

uint16_t port_of(int fd)
{
	struct sockaddr_in6 address = { 0 }; /* IPv4 has its port in the same place */

	REQUIRE(getsockname(fd, (struct sockaddr *)&address, &(socklen_t){ sizeof(address) }) == 0);
	return ntohs(address.sin6_port);
}
