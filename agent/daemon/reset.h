/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * `weftd --reset` restores this node to its state before Weft. Nothing else removes what Weft made:
 * an agent that stops leaves everything in place.
 *
 * It removes the network's configuration first, so that the runtime starts no new pods there, then
 * the kernel objects, then files, and the locks last. Each step looks for what is left to do: after
 * a kill the same command completes the reset, and another run finds nothing.
 */
#include "config/config.h"
#include "log/log.h"

/* Returns the exit code. RESET_WATCH removes nothing: it waits for a signal, and fails as soon as
 * the node has an identity of Weft's again. */
int agent_reset(const struct options *options, struct log *log);
