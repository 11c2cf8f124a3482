/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftd --clean=weave` removes what Weave Net has left on this node, by the list in
 * io/weave/list.c. It needs nothing of Weft's, neither state nor lock, and so runs beside an agent.
 */
#include "config/config.h"
#include "log/log.h"

/* Returns the exit code. CLEAN_WATCH removes nothing: it waits for a signal, and fails as soon as
 * Weave's bridge exists again. */
int agent_clean(const struct options *options, struct log *log);
