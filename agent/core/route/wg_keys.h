/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This node's two WireGuard keys and devices (wg.h). A key is in wg.log before it is used, so a
 * restart finds the keys that the kernel has. The log is in /run: a key lasts one boot at most.
 * `weftctl rotate-key` replaces each key while no pair uses it:
 *
 *   NONE --asked--> LEAVING --no pair on weft-wg, or --force: new first key--> RETURNING
 *     ^----patience is over--+                                                     |
 *     ^-----------------------------------no pair on the detour: new second key----+
 */
#include "core/route/wg.h"

#define LANE_KEYS_TAG (UINT64_C(6) << 56)

/* `in_use`: the kernel has WireGuard routes or peers of the last process. */
void lane_keys_start(struct core *core, bool in_use);
void lane_keys_stored(struct core *core, int error, const char *text);
void lane_keys_rotate(struct core *core, const struct request *request);
void lane_keys_client_gone(struct core *core, uint32_t client);
void lane_keys_run(struct core *core);
/* The key of this lane is about to change, or the kernel does not have it yet. */
bool lane_keys_unsettled(const struct core *core, enum lane lane);
