/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Only one weftd at a time, agent or reset, may use a network namespace, --state and --run. Two
 * agents would each remove the other's tunnel, routes and pods as foreign.
 */
#include "config/config.h"
#include "io/os/files.h"
#include "log/log.h"

struct claim {
	int network; /* io/os/instance_lock.h; -1: not claimed */
	struct directory state, run;
};

#define CLAIM_NONE \
	((struct claim){ .network = -1, .state = DIRECTORY_CLOSED, .run = DIRECTORY_CLOSED })

/* -EWOULDBLOCK: another weftd has one of them; err names it and its pid. On failure the caller must
 * still call claim_release(). */
int claim_take(struct claim *claim, const struct options *options, struct log *log,
	       struct err *err);
void claim_release(struct claim *claim);
