/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The peers that this node should be linked to and is not, each with the reason, from the records
 * of member/dial.c.
 */
#include "core/api/status.h"

struct core;

/* The most useful first: peers that refuse, names without address, peers that do not answer. The
 * array and its texts live until the next step. */
size_t targets_missed(struct core *core, const struct status_target **ret);
size_t targets_count_missed(const struct core *core);
/* While nobody is linked: how many --peer addresses refuse this node, and the first of them. */
size_t targets_refusing(struct core *core, struct status_target *ret_first);
/* Some are missed, and nobody at all is linked. */
bool targets_all_missed(const struct core *core);
