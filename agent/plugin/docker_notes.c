/* SPDX-License-Identifier: Apache-2.0 */
/* Saves what one of Docker's calls reveals for the calls that follow. A note is a short string. It
 * is stored as the target of a symbolic link, because creating a link is atomic. */
#include "plugin/docker.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/text.h"

/* The endpoints' notes are all in one directory, with a suffix for each kind. */
static const char *const suffixes[NOTE_KINDS] = {
	[NOTE_SANDBOX] = "",
	[NOTE_OWN_DNS] = ".dns",
	[NOTE_PORTS] = ".ports",
	[NOTE_PORTS_PID] = ".pid",
};

const char *docker_notes_path(const struct docker_id *id, enum note_kind kind,
			      char ret[static NOTE_SIZE])
{
	snprintf(ret, NOTE_SIZE, DOCKER_ENDPOINT_NOTES "/%s%s", id->endpoint, suffixes[kind]);
	return ret;
}

static bool read_link(int directory, const char *name, char ret[static NOTE_SIZE])
{
	ssize_t len = readlinkat(directory, name, ret, NOTE_SIZE - 1);

	ret[len > 0 ? len : 0] = '\0';
	return len > 0;
}

void docker_notes_write(const struct docker_id *id, enum note_kind kind, const char *text)
{
	(void)!symlink(text, docker_notes_path(id, kind, (char[NOTE_SIZE]){ 0 }));
}

bool docker_notes_read(const struct docker_id *id, enum note_kind kind, char ret[static NOTE_SIZE])
{
	return read_link(AT_FDCWD, docker_notes_path(id, kind, (char[NOTE_SIZE]){ 0 }), ret);
}

void docker_notes_remove(const struct docker_id *id, enum note_kind kind)
{
	(void)unlink(docker_notes_path(id, kind, (char[NOTE_SIZE]){ 0 }));
}

size_t docker_notes_count_endpoints(const char *sandbox)
{
	DIR *notes = opendir(DOCKER_ENDPOINT_NOTES);
	char note[NOTE_SIZE];
	size_t n = 0;

	if (!notes)
		return 0;
	for (const struct dirent *entry; (entry = readdir(notes));)
		n += read_link(dirfd(notes), entry->d_name, note) && strcmp(note, sandbox) == 0;
	closedir(notes);
	return n;
}

int docker_notes_lock(void)
{
	int directory = open(DOCKER_ENDPOINT_NOTES, O_DIRECTORY | O_CLOEXEC);

	(void)flock(directory, LOCK_EX);
	return directory;
}

/* Closing would not be enough, because a child may have inherited the descriptor. */
void docker_notes_unlock(int lock)
{
	(void)flock(lock, LOCK_UN);
	close(lock);
}

/* ---- networks */

struct docker_network docker_notes_network(const struct docker_id *id, const cJSON *json)
{
	int directory = open(DOCKER_NETWORK_NOTES, O_DIRECTORY | O_CLOEXEC);
	struct docker_network network;
	char note[NOTE_SIZE], *name;

	if (json) {
		snprintf(note, sizeof(note), "%s %s",
			 cJSON_IsTrue(json_member(json, "Internal")) ? "internal" : "open",
			 json_text_of(json, "Name"));
		if (symlinkat(note, directory, id->network) == 0)
			(void)fsync(directory);
	} else {
		(void)read_link(directory, id->network, note);
	}
	close(directory);
	name = strchr(note, ' ');
	snprintf(network.name, sizeof(network.name), "%s", name ? name + 1 : id->network);
	network.is_internal = !begins_with(note, "open ");
	return network;
}

void docker_notes_remove_network(const struct docker_id *id)
{
	char path[NOTE_SIZE];

	snprintf(path, sizeof(path), DOCKER_NETWORK_NOTES "/%s", id->network);
	(void)unlink(path);
}
