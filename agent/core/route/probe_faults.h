/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The faults in our record (protocol.md 2.13). Each new record is flooded, so a fault is left out
 * when one of its two nodes accuses itself, or when many records have faults already.
 */
#include "core/member/table.h"
#include "core/route/probe.h"

enum {
	PATH_FAULTS_PAUSE_MS = 3000,   /* between two records */
	PATH_FAULTS_KERNEL_MS = 3000,  /* a pass that has failed is retried twice by then */
	PATH_FAULTS_RECORDS_MAX = 256, /* with more, only an accusation of ourselves is added */
};

/* The directions of this path that no node's accusation of itself explains. */
uint8_t path_faults_unexplained(const struct core *core, const struct path *path);
/* The path has been measured again, or removed (NULL). */
void path_faults_measured(struct core *core, struct path *path);
/* The agent's sentence about this trouble, or "" if its kernel has none of the kind. */
const char *path_faults_kernel_text(const struct core *core, enum kernel_trouble trouble);
void path_faults_kernel_reported(struct core *core);
void path_faults_run(struct core *core);
