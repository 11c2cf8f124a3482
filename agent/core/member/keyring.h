/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The keys of this node's secret, by their public ids alone (protocol.md 2.3). This module ends the
 * links of a key that was removed, and counts for status which members have which key.
 */
#include "core/api/status.h"
#include "core/member/conn.h"

/* Links of a removed key end at random within this time, so that a node never loses all at once. */
enum { KEYS_RETIRE_MS = 10000 };

struct keys {
	struct key_ids ids;             /* none: this node neither dials nor founds a cluster */
	char trouble[TEXT_LEN_MAX + 1]; /* the secret cannot be read; or empty */
};

struct core;

void keys_changed(struct core *core, const struct key_ids *ids, const char *trouble);
/* A handshake is done. False: its key was removed meanwhile, and the link is closed. */
bool keys_admit(struct core *core, struct link *link, uint64_t key_id);
/* This node's keys, then some that only others have; in the step's arena. */
size_t keys_report(struct core *core, const struct status_key **ret);
