/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Examines this machine for `weftctl doctor`. It takes from the agent's status what the agent
 * knows, and reads the rest with the agent's own code in io/. It only reads, and prints nothing.
 *
 * collect.c first gathers what many checks need: the settings, the links and the other nodes.
 * doctor.c then runs its table of checks, each of which is a function in a file check_*.c. A check
 * adds findings: a fact, its effect, and if possible the command that repairs it.
 *
 * A check claims those faults and warnings of the agent that it explains, by their codes
 * (weft/codes.h). The last check reports all others in the agent's own words. So the doctor never
 * finds less than `weftctl status` does.
 */
#include <stdbool.h>

#include "base/arena.h"
#include "cni-shim/talk.h"

enum finding_level {
	FINDING_FAULT,
	FINDING_NOTE,   /* worth knowing; nothing is known to be broken */
	FINDING_UNSEEN, /* `fact` says why the check was impossible */
	FINDING_WELL,
};

/* Texts other than `check` and `fact` may be NULL. */
struct finding {
	enum finding_level level;
	const char *check;
	const char *fact, *effect;
	const char *quote;   /* of the settings, where anything may stand: not for a bundle */
	const char *advice;  /* to read before running the command */
	const char *command; /* for root, in any shell; made of numbers and plain names only */
	const char *where;   /* to run it; NULL: here */
};

/* How asking the agent ended. */
struct doctor_agent {
	enum talk_end end;
	int error;                         /* of TALK_UNREACHABLE */
	const Weft__Local__Status *status; /* with peers; NULL: there is none */
};

/* The agent may well run, but only root can ask it. */
bool doctor_agent_is_closed(const struct doctor_agent *agent);

/* One line about this host, for a bug report: no secret, no rule's comment, no link's alias. */
struct doctor_line {
	const char *topic, *text; /* lines of one topic follow each other */
};

/* Borrows from the agent's status. */
struct doctor_report {
	struct arena arena;
	size_t n_findings, cap_findings, n_lines, cap_lines;
	struct finding *findings; /* at least one for each check */
	struct doctor_line *lines;
};

void doctor_examine(const struct doctor_agent *agent, bool with_lines, struct doctor_report *ret);
void doctor_report_done(struct doctor_report *report);

/* What `weftctl migrate` needs to know of this node, beside the query. */
struct doctor_migration {
	const char *conf_dir; /* the container runtime's; or "" */
	const char *first;    /* the first file there, if no switch may replace it; or NULL */
	const char *conflist; /* the content of Weft's own file; or NULL */
	bool to_weft;         /* the first file is one of Weft's */
	bool kube;
	bool weave_runs, weave_encrypts;
	size_t weave_peers; /* hosts, with this one; 0: unknown */
	bool weave_has_conflist;
	bool weave_has_address; /* on its bridge: the node routes between the two networks */
	struct finding proxy;   /* without a command if kube-proxy's clusterCIDR holds both */
};

/* `report` only holds the texts. */
struct doctor_migration doctor_migration(const struct doctor_agent *agent,
					 struct doctor_report *report);
