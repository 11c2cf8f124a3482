/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The core's report (core/api/status.h) -> local.proto's Status, for weftctl and the shim. */
#include "base/arena.h"
#include "core/api/status.h"
#include "proto/local.pb-c.h"

/* How the agent was started, which the core does not know. Borrowed. */
struct status_start {
	size_t n_arguments, n_variables;
	const char *const *arguments, *const *variables;
};

struct status_asked {
	bool peers, blocks, pods; /* long lists, encoded only on request */
	struct status_start start;
};

/* Borrows from the report and the arena. */
Weft__Local__Status *status_give(const struct status_report *report,
				 const struct status_asked *asked, struct arena *arena);
