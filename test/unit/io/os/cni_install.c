/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/cni_install.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "lib/io_fixture.h"

static void put(const char *dir, const char *name, const char *text)
{
	char path[400];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	file = fopen(path, "we");
	REQUIRE(file != NULL);
	REQUIRE(fputs(text, file) >= 0);
	REQUIRE(fclose(file) == 0);
}

static void holds(const char *path, const char *text, unsigned mode)
{
	char got[100] = "";
	struct stat stat;
	FILE *file = fopen(path, "re");

	REQUIRE(file != NULL);
	REQUIRE(fread(got, 1, sizeof(got) - 1, file) > 0);
	fclose(file);
	CHECK_STR(got, text);
	REQUIRE(lstat(path, &stat) == 0);
	CHECK_UINT(stat.st_mode & 07777, mode);
}

static size_t files_in(const char *path)
{
	DIR *dir = opendir(path);
	size_t n = 0;

	REQUIRE(dir != NULL);
	while (readdir(dir))
		n++;
	closedir(dir);
	return n - 2; /* . and .. */
}

/* New parent directories of the plugins belong to the host, so all users may enter them. */
static void everybody_may_pass(const char *dir)
{
	static const char *const made[] = { "opt", "opt/cni", "opt/cni/bin" };
	char path[400];
	struct stat stat;

	for (size_t i = 0; i < ARRAY_SIZE(made); i++) {
		snprintf(path, sizeof(path), "%s/%s", dir, made[i]);
		REQUIRE(lstat(path, &stat) == 0);
		CHECK_UINT(stat.st_mode & 07777, 0755);
	}
}

TEST(program_is_copied_once)
{
	char *dir = fixture_directory(), from[300], bin[300], weft[400];
	struct err err = { 0 };

	umask(077); /* as weftd's */
	snprintf(from, sizeof(from), "%s/shim", dir);
	snprintf(bin, sizeof(bin), "%s/opt/cni/bin", dir);
	snprintf(weft, sizeof(weft), "%s/weft", bin);
	put(dir, "shim", "first");
	CHECK_INT(cni_install_program(from, bin, "weft", &err), 1);
	holds(weft, "first", 0755);
	CHECK_INT(cni_install_program(from, bin, "weft", &err), 0);
	put(dir, "shim", "other");
	CHECK_INT(cni_install_program(from, bin, "weft", &err), 1);
	holds(weft, "other", 0755);
	REQUIRE(chmod(weft, 0600) == 0);
	CHECK_INT(cni_install_program(from, bin, "weft", &err), 1);
	holds(weft, "other", 0755);
	CHECK_UINT(files_in(bin), 1);
	everybody_may_pass(dir);
	CHECK(cni_install_has_plugin(bin, "weft", false));
	CHECK(!cni_install_has_plugin(bin, "portmap", true));
	snprintf(from, sizeof(from), "%s/opt/cni/bin/portmap", dir);
	REQUIRE(symlink("/only/the/host/has/this", from) == 0);
	CHECK(cni_install_has_plugin(bin, "portmap", true));
	CHECK(!cni_install_has_plugin(bin, "portmap", false));
	snprintf(from, sizeof(from), "%s/absent", dir);
	CHECK_INT(cni_install_program(from, bin, "weft", &err), -ENOENT);
	CHECK(strstr(err.text, "absent") != NULL);
	holds(weft, "other", 0755);
	fixture_remove(dir);
}

TEST(configuration_is_put_there)
{
	char *dir = fixture_directory(), path[400], other[CNI_NAME_MAX + 1];
	struct bytes text = { (const uint8_t *)"{}", 2 };
	struct err err = { 0 };

	snprintf(path, sizeof(path), "%s/10-weft.conflist", dir);
	CHECK_INT(cni_install_configure(dir, "10-weft.conflist", text, &err), 1);
	holds(path, "{}", 0644);
	CHECK_INT(cni_install_configure(dir, "10-weft.conflist", text, &err), 0);
	CHECK(!cni_install_is_shadowed(dir, "10-weft.conflist", other));
	put(dir, "99-loopback.conf", "{}");
	put(dir, "05-notes.txt", "hello");
	CHECK(!cni_install_is_shadowed(dir, "10-weft.conflist", other));
	put(dir, "10-flannel.conflist", "{}");
	put(dir, "10-calico.conflist", "{}");
	CHECK(cni_install_is_shadowed(dir, "10-weft.conflist", other));
	CHECK_STR(other, "10-calico.conflist");
	CHECK(!cni_install_is_shadowed("/nonexistent", "10-weft.conflist", other));
	fixture_remove(dir);
}

/* A failed write leaves the old file as it was, and no partial one. */
/* The watched directory has seen one rename within it, from a name that no runtime loads. */
static void check_renamed_to(int watch, const char *name)
{
	_Alignas(struct inotify_event) char events[1000];
	const struct inotify_event *from = (const void *)events, *to;
	ssize_t n = read(watch, events, sizeof(events));
	const char *ending;

	REQUIRE(n > 0 && (size_t)n > sizeof(*from) + from->len);
	to = (const void *)(from->name + from->len);
	ending = strrchr(from->name, '.');
	CHECK_UINT(from->mask, IN_MOVED_FROM);
	CHECK(!ending || (strcmp(ending, ".conflist") != 0 && strcmp(ending, ".conf") != 0 &&
			  strcmp(ending, ".json") != 0));
	CHECK_UINT(to->mask, IN_MOVED_TO);
	CHECK_STR(to->name, name);
}

/* A program that is being written cannot be executed, and containerd does not notice a
 * configuration that comes from another directory. */
TEST(files_come_by_rename)
{
	char *dir = fixture_directory(), from[300];
	int watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	struct bytes text = { (const uint8_t *)"{}", 2 };
	struct err err = { 0 };

	snprintf(from, sizeof(from), "%s/shim", dir);
	put(dir, "shim", "new");
	put(dir, "weft", "old");
	REQUIRE(inotify_add_watch(watch, dir, IN_MOVE) >= 0);
	CHECK_INT(cni_install_program(from, dir, "weft", &err), 1);
	check_renamed_to(watch, "weft");
	CHECK_INT(cni_install_configure(dir, "10-weft.conflist", text, &err), 1);
	check_renamed_to(watch, "10-weft.conflist");
	close(watch);
	fixture_remove(dir);
}

TEST(failing_leaves_the_old)
{
	char *dir = fixture_directory(), path[400];
	struct err err = { 0 };

	put(dir, "net", "a file where a directory is wanted");
	snprintf(path, sizeof(path), "%s/net", dir);
	CHECK(cni_install_configure(path, "10-weft.conflist", (struct bytes){ 0 }, &err) < 0);
	CHECK(strstr(err.text, path) != NULL);
	CHECK_UINT(files_in(dir), 1);
	fixture_remove(dir);
}
