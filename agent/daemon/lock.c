/* SPDX-License-Identifier: Apache-2.0 */
#include "daemon/lock.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "io/os/instance_lock.h"

/* Another user may hold the name. This must not keep the agent from starting. */
static int claim_network(struct claim *claim, struct log *log, struct err *err)
{
	struct ucred holder;
	char who[64] = "in another container";
	int result = alone_take(&claim->network, &holder, err);

	if (result <= 0)
		return result;
	if (holder.pid != 0)
		snprintf(who, sizeof(who), "pid %d", holder.pid);
	if (holder.uid == 0 || holder.uid == geteuid())
		return err_refuse(err, EWOULDBLOCK, "another weftd (%s) runs in this network", who);
	if (holder.uid == ALONE_NOBODY)
		log_line(log, LOG_WARN,
			 "another program holds weftd's name in this network ('ss -xlp' shows "
			 "which) -> started anyway; do not start a second weftd here");
	else
		log_line(log, LOG_WARN,
			 "a program of user %u (%s) holds weftd's name in this network -> started "
			 "anyway; do not start a second weftd here",
			 holder.uid, who);
	return 0;
}

static int claim_directory(struct directory *dir, const char *path, struct err *err)
{
	int result = directory_open(dir, path, err);

	return result < 0 ? result : directory_lock(dir, err);
}

/* Claim the network first: a refused start must leave no directories. */
int claim_take(struct claim *claim, const struct options *options, struct log *log, struct err *err)
{
	int result = options->gossip_only && !options->reset ? 0 : claim_network(claim, log, err);

	if (result == 0)
		result = claim_directory(&claim->state, options->state, err);
	if (result == 0)
		result = claim_directory(&claim->run, options->run, err);
	return result;
}

void claim_release(struct claim *claim)
{
	directory_close(&claim->run);
	directory_close(&claim->state);
	if (claim->network >= 0)
		close(claim->network);
	claim->network = -1;
}
