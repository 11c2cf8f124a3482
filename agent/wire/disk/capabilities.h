/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The end of a record in extras.log: all of struct pod_extras but the network's name. records.c
 * calls this module. Bytes after the known ones are skipped, so that a later version may add more
 * without losing the file at a downgrade.
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "core/api/types.h"

void extras_encode(struct writer *w, const struct pod_extras *extras);
/* False: the content is invalid. The ports are in the arena. */
bool extras_decode(struct reader *r, struct arena *arena, struct pod_extras *ret);
