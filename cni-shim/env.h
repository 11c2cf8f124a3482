/* SPDX-License-Identifier: Apache-2.0 */
/* The environment that a container runtime gives a CNI plugin, and its rules that can be checked
 * without an agent (CNI specification, "Parameters"). */
#pragma once

#include <stdbool.h>

struct problem;

struct env { /* An unset or empty variable is NULL. */
	const char *command;
	const char *container_id;
	const char *netns;
	const char *ifname;
	const char *args;
	bool netns_override; /* CNI_NETNS may be this process's own namespace */
};

enum env_needs {
	ENV_CONTAINER_ID = 1 << 0,
	ENV_NETNS = 1 << 1,
	ENV_IFNAME = 1 << 2,
};

void env_read(struct env *ret);

/* Checks the variables that `needs` names. On failure, fills *ret_problem and returns false. */
bool env_check(const struct env *env, unsigned needs, struct problem *ret_problem);
