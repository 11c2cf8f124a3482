/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Pods whose DEL was lost while something still holds their network namespace. Their host end
 * lives, so the kernel shows nothing wrong. But Kubernetes no longer lists such a pod, or the
 * runtime has attached a younger sandbox under its name. They are counted and named, and not freed:
 * a static pod runs without being listed. core.c calls this module after each list of the host
 * ends, which comes at least once a minute.
 */
#include <stdint.h>

enum { ORPHAN_AFTER_MS = 110000 }; /* two audits: a DEL may simply be slow */

struct core;

void orphans_look(struct core *core);
uint32_t orphans_count(const struct core *core);
/* For the status; or NULL. */
const char *orphans_warning(struct core *core);
