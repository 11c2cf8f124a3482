/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Founding the cluster: with --init, once every --peer says that there is none; in Kubernetes on
 * the holder of the Lease, once the listed nodes say so. It is tried at the end of every step.
 */
#include "core/api/types.h"

struct core;

void founding_try(struct core *core);
/* The ledger object does not exist. False: not yet, or never. */
bool founding_try_shared(struct core *core);
/* A sentence on why no cluster is founded or joined yet; empty: it is. */
void founding_waiting_for(const struct core *core, char text[static TEXT_LEN_MAX + 1]);
