/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the admission file, in which weftctl stores what this node needs to join a cluster: the
 * keys of the managers to trust initially, and a ticket.
 *
 * When a node rejoins or is recovered, weftctl writes a new file while the agent is running. That
 * file has a different name until the next start, at which the agent discards everything that it
 * learnt from the old ledger. The node keeps its key, its pods and their policies.
 */
#include "daemon/daemon.h"

#include <errno.h>

#include "wire/disk/disk.h"

enum { ADMISSION_MAX = WEFT_LEDGER_MAX + 4096 };

bool agent_admission_is_new(const struct agent *agent)
{
	return file_exists(agent->claim.state.path, ADMISSION_NEXT_FILE);
}

static int decode_admission(struct agent *agent, struct bytes file, struct err *err)
{
	struct admission *admission = &agent->config.admission;
	struct feed *saved = arena_alloc(&agent->parts, sizeof(*saved));

	if (!join_admission_decode(file, &agent->parts, admission))
		return err_refuse(err, EBADMSG, "it is damaged: delete it");
	if (agent_admission_is_new(agent)) {
		agent->identity.creates = admission->predecessor.len > 0;
		agent->identity.cluster = agent->identity.creates ? (struct uuid){ 0 }
								  : admission->cluster;
	}
	if (!agent->identity.creates || admission->predecessor.len == 0)
		return 0;
	if (!packed_ledger_decode(admission->predecessor, &agent->parts, saved))
		return err_refuse(err, EBADMSG, "its ledger is damaged: delete it");
	agent->config.predecessor = &saved->rows;
	return 0;
}

/* A missing file is not an error, because a node that has already joined needs no ticket. */
int agent_admission_read(struct agent *agent, struct err *err)
{
	const char *name = agent_admission_is_new(agent) ? ADMISSION_NEXT_FILE : ADMISSION_FILE;
	struct bytes file;
	int result;

	if (!file_exists(agent->claim.state.path, name))
		return 0;
	result = file_read(&agent->claim.state, name, ADMISSION_MAX, &file, err);
	if (result < 0)
		return result;
	result = decode_admission(agent, file, err);
	bytes_free(file);
	return result < 0 ? err_wrap(err, "%s/%s", agent->claim.state.path, name) : 0;
}

int agent_admission_accept(struct agent *agent, struct err *err)
{
	int result = file_rename(&agent->claim.state, ADMISSION_NEXT_FILE, ADMISSION_FILE, err);

	return result < 0 ? result : directory_sync(&agent->claim.state, err);
}
