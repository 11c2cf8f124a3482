/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Examines this machine for `weftctl doctor`. It takes what the agent knows from the agent's
 * status, and reads the rest with the agent's own code in io/. It changes nothing and prints
 * nothing.
 *
 * collect.c first gathers what many checks need: the settings, the links and the other nodes.
 * doctor.c then runs its table of checks, each of which is a function in one of the check_*.c
 * files. A check adds findings: a fact, its effect, and if possible the command that repairs it.
 *
 * When a check explains a fault or warning that the agent also reports, it "claims" that code
 * (weft/faults.h) to avoid a duplicate. The last check reports everything unclaimed in the agent's
 * own words, so the doctor never finds less than `weftctl status` does.
 */
#include <cJSON.h>
#include <stdbool.h>

#include "base/arena.h"
#include "cni-shim/talk.h"
#include "weft/faults.h"

enum finding_level {
	FINDING_FAULT,
	FINDING_NOTE,   /* something worth knowing, but not known to be a fault */
	FINDING_UNSEEN, /* the check could not be run, and `fact` says why */
	FINDING_WELL,
};

/* One result of a check. All strings except `check` and `fact` may be NULL. */
struct finding {
	enum finding_level level;
	/* The fault's code, if weftd also reports this fault. If `effect` is NULL, the standard
	 * text for this code is used. */
	enum fault_code code;
	const char *check;
	const char *fact, *effect;
	/* Text to show verbatim, such as a pod's name. It could disclose the value of any setting,
	 * so it is left out of bug reports. */
	const char *quote;
	const char *advice; /* what the user should read before running the command */
	/* The repair, for root to run in any shell. Only numbers and names without shell
	 * metacharacters are inserted into it. */
	const char *command;
	/* The repair command that came with weftd's status, if any. If `command` is this text,
	 * `weftctl doctor --fix` does not run it. weftctl runs as root, so a compromised agent
	 * could otherwise use it to gain root privileges. */
	const char *of_agent;
	const char *where; /* where to run the command, or NULL for this machine */
};

/* The result of asking the agent for its status. */
struct doctor_agent {
	enum talk_end end;
	int error;                         /* the errno, if the agent could not be reached */
	const Weft__Local__Status *status; /* the status and peer list; NULL if none arrived */
	const char *obstacle;              /* the reason why the agent cannot start, or NULL */
};

/* True if we lack permission to open the agent's socket. The agent may still be running. */
bool doctor_access_denied(const struct doctor_agent *agent);

/* The findings of all checks. Their strings are in the arena, or point into the agent's status. */
struct doctor_report {
	struct arena *arena;
	size_t n_findings, cap_findings;
	struct finding *findings; /* at least one for each check; the caller frees the array */
};

/* Runs all checks. Unless `host` is NULL, lists of lines that describe the host are added to it for
 * a bug report. The lines never contain a secret, a rule comment or a link alias. */
struct doctor_report doctor_run(const struct doctor_agent *agent, cJSON *host, struct arena *arena);

/* The next two functions are also used by `weftctl trace` and `weftctl test`. */
struct ip;
bool doctor_parse_ip(const char *text, struct ip *ret);
/* Returns an O_PATH descriptor for a pod's network namespace. Returns -1 if `path` cannot be
 * opened, or is not in one of the usual places for namespaces, such as /run/netns or
 * /proc/PID/ns/net. */
int doctor_find_netns(const char *path);

static inline const char *pod_address(const Weft__Local__Pod *pod)
{
	return *pod->ip ? pod->ip : pod->ip6;
}

/* ---- check_containers.c */

#define DOCTOR_IS_NEW       "this machine is not in a cluster yet"
#define DOCTOR_INIT_OR_JOIN "run 'weftctl init' to create one, or 'weftctl join' to join one"

/* Returns true if Weft is installed as a service, but this machine is not in a cluster yet. */
bool doctor_machine_is_new(void);
/* Creates the network "weft" in podman, and has weft-docker create it in Docker, if they are
 * installed. Failures are ignored here; `weftctl doctor` reports the missing network later. */
void doctor_create_networks(void);
