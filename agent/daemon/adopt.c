/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A node moves to another cluster (protocol.md 3.7). One synced file decides the move. The next
 * start removes the old cluster's files and then renames that file, so a kill only repeats a step.
 * The identity and the pods' records stay.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "io/os/files.h"

#define DECIDED "adopting"
#define DONE    "adopted"

void agent_adopt(struct agent *agent, uint32_t client, const struct uuid *cluster)
{
	struct bytes content = { cluster->b, sizeof(cluster->b) };
	struct answer answer = { .client = client };
	struct err err = { 0 };

	if (file_replace(&agent->claim.state, DECIDED, content, &err) == 0) {
		agent->starts_again = agent->end == AGENT_RUNNING;
		loop_soon(&agent->loop);
	} else {
		unlinkat(agent->claim.state.fd, DECIDED, 0);
		answer.code = ANSWER_IO;
		snprintf(answer.text, sizeof(answer.text), "%.*s", TEXT_LEN_MAX, ERR_TEXT(&err));
		strcpy(answer.details, "fix this and run the command again");
	}
	agent_answer(agent, &answer);
}

static int remove_old_cluster(const struct directory *dir, struct err *err)
{
	static const char *const names[] = { "node.log", "leader.log", "ledger-backup", "cache" };
	uint32_t removed;
	int result = sweep_directory(dir, sizeof(names) / sizeof(names[0]), names, &removed, err);

	if (result == 0)
		result = directory_sync(dir, err);
	if (result == 0)
		result = file_rename(dir, DECIDED, DONE, err);
	return result < 0 ? result : directory_sync(dir, err);
}

int agent_adopt_start(struct agent *agent, struct err *err)
{
	const struct directory *dir = &agent->claim.state;
	struct uuid *adopted = &agent->config.adopted;
	struct bytes content = { 0 };
	int result = faccessat(dir->fd, DECIDED, F_OK, 0) == 0 ? remove_old_cluster(dir, err) : 0;

	if (result < 0 || faccessat(dir->fd, DONE, F_OK, 0) < 0)
		return result;
	if (file_read(dir, DONE, sizeof(adopted->b), &content, NULL) == 0 &&
	    content.len == sizeof(adopted->b))
		memcpy(adopted->b, content.data, content.len);
	else
		result = err_refuse(err, EINVAL, "%s/" DONE " is damaged: remove it", dir->path);
	bytes_free(content);
	return result;
}
