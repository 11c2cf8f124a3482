/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * CNI's GC: removes the pods of one network that the runtime no longer has. They are chosen once,
 * go the way of a DEL, and the answer follows the last one. Only pods whose network is recorded can
 * be chosen, so those of `weftctl attach` and adopted ones stay. core.c calls this module.
 */
#include "core/api/event.h"

struct pod_gc {
	bool runs;
	uint32_t client; /* 0: it has left */
};

struct core;

void pod_gc_requested(struct core *core, const struct request *request);
void pod_gc_client_gone(struct core *core, uint32_t client);
void pod_gc_run(struct core *core);
