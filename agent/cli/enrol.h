/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Prepares the files that this machine's agent needs, for `weftctl init`, `join` and `recover`.
 * They are the settings, the cluster's secret, the node's identity key, and the admission file,
 * which holds the node's credentials for joining and the managers to trust.
 *
 * Changes are collected in memory until enrol_commit() writes them. On failure, the functions print
 * an error and exit.
 */
#include "cli/cli.h"
#include "config/config.h"
#include "wire/peer/peer.h"

struct enrolment {
	const struct call *call;
	struct arena *arena; /* owns the strings below */
	const char *conf_path;
	/* The content of the settings file before and after our changes. old_conf is NULL if the
	 * file did not exist. */
	const char *old_conf, *conf;
	struct options options; /* the settings parsed from `conf`; the caller frees them */
	const char *new_secret; /* the cluster secret to write, or NULL to keep the existing one */
	/* The address and port at which other nodes can reach this machine. enrol_check_host() sets
	 * it, unless the machine is already a node. */
	const char *address;
	struct identity identity;
	bool had_key, is_written;
	bool has_new_peer;    /* only WEFT_PEER was written, which needs no restart */
	bool changes_cluster; /* the machine is leaving another cluster for this one */
	struct admission admission;
};

/* Reads the settings. Returns true if the machine already has an identity key, and otherwise
 * generates one in memory. */
bool enrol_begin(const struct call *call, struct enrolment *ret, struct arena *arena);
/* Appends VARIABLE=value to the settings, unless the variable already has that value. */
void enrol_set(struct enrolment *e, const char *variable, const char *value);
/* Discards the changes that enrol_set() has made. */
void enrol_revert(struct enrolment *e);
/* Configures the node to use this local address on the underlay. */
void enrol_set_address(struct enrolment *e, const char *address);
/* Reads the keys of the cluster's secret from this machine's secret file. Returns false if that
 * file does not exist yet. */
bool enrol_keyring(const struct enrolment *e, struct keyring *ret);
/* Checks that an agent could work on this host. `member` is the address of the node that we join
 * through, or NULL when creating a cluster. */
void enrol_check_host(struct enrolment *e, const struct endpoint *member);
/* Writes the secret, the settings, the admission file and any new identity key. On failure it rolls
 * the changes back. */
void enrol_commit(struct enrolment *e);
/* Checks the host and writes the files for the first node of a new cluster. */
void enrol_create(struct enrolment *e);
/* Returns the `terms` of a token for the cluster that enrol_create() will create. */
struct hash enrol_terms(struct enrolment *e);
/* Replaces a file atomically. An existing file keeps its mode, and symbolic links are followed. */
int enrol_write_file(struct arena *arena, const char *path, struct bytes content, unsigned mode,
		     struct err *err);

/* ---- join.c: joining a cluster and starting the agent */

/* Starts the agent, or restarts it if files were written. Then prints the summary of its status, or
 * adds it to `json`. */
enum exit_status join_start_node(struct call *call, struct enrolment *e, cJSON *json);
/* Joins the cluster of the node at call->arg, even if this machine was in another cluster. */
enum exit_status join_cluster(const struct call *call, struct enrolment *e,
			      struct join_token token);

/* ---- join_again.c: `weftctl join` on a machine that is a node already */

/* Stores `member`, which e->conf has just added to WEFT_PEER, and makes the agent use it. Fails
 * unless the agent finds its cluster there, or `is_vouched_for` says that a token has proved so. */
void join_again_at(const struct call *call, struct enrolment *e, const struct peer_name *member,
		   bool is_vouched_for);

/* ---- token.c: creating, reading and printing join tokens */

/* Reads a join token. `word` is the token itself, the name of a file that contains it, or "-" for
 * standard input. */
struct join_token token_read(const struct call *call, const char *word);
struct join_token token_draw(void);
/* Builds the ledger entry for a join token from the options --ttl, --uses and --manager. */
struct token token_row(const struct call *call, const struct join_token *token);
/* Generates a join token, and asks the leader to record it in the ledger. */
struct join_token token_make(const struct call *call);
/* Chooses the node address to print in a suggested `weftctl join ADDRESS TOKEN` command. `status`
 * must have been fetched with WITH_PEERS. */
const char *token_address(const Weft__Local__Status *status);
void token_print(const char *verb, const char *address, const struct join_token *token,
		 cJSON *json);
