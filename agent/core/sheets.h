/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Tells every agent which pod has which address (protocol.md 2.14). The owner of a block signs one
 * sheet for it: the name and the kind of each pod there. Sheets spread like members' records, and
 * this module gives those of other nodes to core/policy.
 */
#include "core/policy.h"

struct core;

/* For core/labels. `name` is "namespace/name", or a container's id; NULL: the address is free. The
 * sheet leaves at the end of the step. */
void sheets_set_own(struct core *core, uint32_t ip, const char *name, const struct held_kind *kind);
/* The labels of this node's pods are known, as far as they ever will be. Until then its sheets say
 * that they are not complete. */
void sheets_own_complete(struct core *core);

/* The name of a member that is ALIVE, and of which a complete sheet is missing; or NULL. */
const char *sheets_missing(const struct core *core);
/* Of the pod at this address, on any node; in the step's arena, or NULL. */
const char *sheets_name_of(struct core *core, uint32_t ip);
/* 0: no pod has this name. Reads all sheets. */
uint32_t sheets_find(const struct core *core, const char *name);
