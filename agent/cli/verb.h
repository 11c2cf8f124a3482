/* SPDX-License-Identifier: Apache-2.0 */
/* One command of weftctl. Each has its own file; main.c has the table. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "weft/codes.h"

enum exit_status {
	EXIT_OK = 0,
	EXIT_FAILED = 1,
	EXIT_USAGE = 2,
	EXIT_NOT_READY = 3,
	EXIT_REFUSED = 3,
};

enum verb_option {
	VERB_ID = 1 << 0,
	VERB_IFNAME = 1 << 1,
	VERB_YES = 1 << 2,
	VERB_STOLEN = 1 << 3,
	VERB_WITHOUT = 1 << 4,
	VERB_IP = 1 << 5,
	VERB_NAMESPACE = 1 << 6,
	VERB_LABEL = 1 << 7,
	VERB_PORT = 1 << 8,
	VERB_SEND = 1 << 9,
	VERB_ALL = 1 << 10,
	VERB_WAIT = 1 << 11,
	VERB_SINCE = 1 << 12,
	VERB_PODS = 1 << 13,
	VERB_BUNDLE = 1 << 14,
	VERB_VERBOSE = 1 << 15,
	VERB_FORCE = 1 << 16,
	VERB_POD_NAMES = 1 << 20,
};

/* The values of an option that may be given several times. */
struct values {
	size_t n;
	const char *items[128];
};

/* The command line, read. Borrowed from argv and the environment. */
struct call {
	const char *socket;
	const char *arg;    /* NULL: the verb takes none */
	char *const *args;  /* all of them, if it takes several; then NULL */
	const char *ns;     /* NULL: not given */
	const char *ip;     /* NULL: not given */
	const char *id;     /* NULL: not given */
	const char *ifname; /* NULL: not given */
	const char *bundle; /* NULL: not given */
	unsigned given;     /* enum verb_option, or-ed */
	unsigned wait_s, since_s;
	bool help, version, json, yes, stolen, send, all, pods, verbose, pod_names, force;
	int reach_ms; /* how long to wait for an agent that restarts */
	struct values without, labels, ports;
};

struct verb {
	const char *name;
	const char *arg;     /* a word for each argument, [so] if optional; NULL: none */
	const char *summary; /* one line for the list of verbs; NULL: it is not listed */
	const char *help;    /* some lines that end with a newline */
	unsigned options;    /* enum verb_option, or-ed; all verbs have -o and --socket */
	/* Prints the result, or one error on stderr. */
	enum exit_status (*run)(const struct call *call);
};

extern const struct verb verb_status;
extern const struct verb verb_events, verb_ping, verb_test;
extern const struct verb verb_peers;
extern const struct verb verb_ipam;
extern const struct verb verb_range, verb_reload;
extern const struct verb verb_who;
extern const struct verb verb_trace;
extern const struct verb verb_doctor;
extern const struct verb verb_pods;
extern const struct verb verb_attach;
extern const struct verb verb_detach;
extern const struct verb verb_leave;
extern const struct verb verb_forget;
extern const struct verb verb_keeper, verb_keeper_move, verb_keeper_take;
extern const struct verb verb_policy, verb_policy_list, verb_policy_load, verb_policy_explain;
extern const struct verb verb_secret, verb_rotate_key, verb_weave;
extern const struct verb verb_cluster_adopt;
extern const struct verb verb_migrate, verb_migrate_switch, verb_migrate_back;
