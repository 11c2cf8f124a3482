/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Prepares this machine's files for its first agent, for the verbs in join.c. Changes are collected
 * in memory, and enrol_commit() writes them. Each function exits with one sentence if it fails.
 */
#include "cli/cli.h"
#include "config/config.h"
#include "wire/peer/peer.h"

struct enrolment {
	const struct call *call;
	struct arena *arena; /* owns the texts */
	const char *conf_path;
	const char *old_conf, *conf; /* its content; the first is NULL if there is no file */
	struct options options;      /* as weftd will read them; the caller frees them */
	const char *new_secret;      /* NULL: the machine has one */
	struct identity identity;
};

/* Reads the settings. Returns true if the machine has a key already, which is then in *ret. */
bool enrol_begin(const struct call *call, struct enrolment *ret, struct arena *arena);
/* Adds a line to the settings, unless the variable has that value. */
void enrol_set(struct enrolment *e, const char *variable, const char *value);
/* Makes the node use this address of the machine. */
void enrol_set_address(struct enrolment *e, const char *address);
/* Returns false if the machine has no secret yet. */
bool enrol_keyring(const struct enrolment *e, struct keyring *ret);
/* Checks that an agent could work here. `member` is NULL in `weftctl init`. */
void enrol_check_host(const struct enrolment *e, const struct endpoint *member);
/* Writes secret, settings and a new key, or nothing. `cluster` is NULL in `weftctl init`. */
void enrol_commit(struct enrolment *e, const struct uuid *cluster);
/* Replaces a file whole. One that exists keeps its mode, and a symbolic link stays. */
int enrol_write_file(struct arena *arena, const char *path, struct bytes content, unsigned mode,
		     struct err *err);

/* join.c: makes this machine a node of a saved ledger's cluster, and starts its agent. */
void join_saved_cluster(struct call *call, const struct ledger_config *config);
