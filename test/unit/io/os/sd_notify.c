/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/sd_notify.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "lib/io_fixture.h"

/* Listens as a service manager does; '@' stands for the abstract namespace. */
static int listen_at(const char *name)
{
	struct sockaddr_un at = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	REQUIRE(fd >= 0 && strlen(name) < sizeof(at.sun_path));
	memcpy(at.sun_path, name, strlen(name));
	if (name[0] == '@')
		at.sun_path[0] = '\0';
	REQUIRE(bind(fd, (struct sockaddr *)&at,
		     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name))) == 0);
	return fd;
}

static void hears(const char *name)
{
	int fd = listen_at(name);
	char got[20] = "";

	CHECK_INT(sd_notify_send(name, "READY=1", NULL, NULL), 0);
	CHECK_INT(recv(fd, got, sizeof(got) - 1, 0), 7);
	CHECK_STR(got, "READY=1");
	close(fd);
}

TEST(the_manager_is_notified)
{
	char *dir = fixture_directory(), path[90], abstract[100];

	snprintf(path, sizeof(path), "%s/notify", dir);
	hears(path);
	snprintf(abstract, sizeof(abstract), "@%s", path);
	hears(abstract);
	fixture_remove(dir);
}

TEST(the_manager_may_be_absent)
{
	struct err err = { 0 };
	char name[200];

	CHECK_INT(sd_notify_send(NULL, "READY=1", NULL, &err), 0);
	CHECK_INT(sd_notify_send("/nowhere/notify", "READY=1", NULL, &err), -ENOENT);
	memset(name, 'x', sizeof(name));
	name[sizeof(name) - 1] = '\0';
	CHECK_INT(sd_notify_send(name, "READY=1", NULL, &err), -ENAMETOOLONG);
}

TEST(a_status_is_one_line_and_never_waits)
{
	char *dir = fixture_directory(), path[90], got[100] = "";
	int fd;

	snprintf(path, sizeof(path), "%s/notify", dir);
	fd = listen_at(path);
	for (int i = 0; i < 2000; i++) /* more than the socket holds */
		sd_notify_try_send(path, "WATCHDOG=1", "n\xff\nMAINPID=1");
	CHECK(recv(fd, got, sizeof(got) - 1, 0) > 0);
	CHECK_STR(got, "WATCHDOG=1\nSTATUS=n??MAINPID=1");
	close(fd);
	fixture_remove(dir);
}

TEST(the_watchdog_may_be_meant_for_another)
{
	CHECK_UINT(sd_notify_watchdog_ms("60000000", "7", 7), 60000);
	CHECK_UINT(sd_notify_watchdog_ms("1", NULL, 7), 1);
	CHECK_UINT(sd_notify_watchdog_ms("60000000", "8", 7), 0);
	CHECK_UINT(sd_notify_watchdog_ms("soon", "7", 7), 0);
	CHECK_UINT(sd_notify_watchdog_ms(NULL, NULL, 7), 0);
}
