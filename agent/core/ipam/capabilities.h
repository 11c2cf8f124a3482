/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * What a runtime asks for a pod besides an address: struct pod_extras (api/types.h). A request
 * borrows its extras, a pod owns a copy, and extras.log in /run has them before the pod's record is
 * written. They have a file of their own, because one record that an older agent cannot read makes
 * it discard all of pods.log. Records there that belong to no pod mean nothing.
 */
#include "base/arena.h"
#include "core/api/record.h"

struct core;
struct pod;

/* A copy on the heap, for extras_free. */
struct pod_extras extras_copy(const struct pod_extras *extras);
struct pod_extras extras_copy_into(struct arena *arena, const struct pod_extras *extras);
/* They are empty afterwards. */
void extras_free(struct pod_extras *extras);

/* Appends the pod's record. EVENT_STORED comes with this tag. */
void extras_log(struct core *core, const struct pod *pod, uint64_t tag);
/* Replaces the file with the records of all pods that have extras. */
void extras_rewrite(struct core *core, uint64_t tag);
/* At start, after pods.log. `pod` has the record's key, or is NULL. */
void extras_saved(struct core *core, struct pod *pod, const struct record_pod *record);
