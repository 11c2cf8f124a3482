/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A Namespace, NetworkPolicy or Pod in the API server's JSON -> struct object (policy.md 1). This
 * is the only decoder of them, whether they come from weft-kube, from a file or from our own disk.
 * It fills in the API server's defaults.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/k8s_objects.h"

/* The result lies in the arena, which must have no limit; only `source` may point into `json`.
 * `strict` is for files that people write: it rejects a pod, an unknown field or a bad value, and
 * names the path. Otherwise only a text without kind or name is refused. Of any other object, a
 * part that is not understood allows nothing, and `trouble` names the first such part. An object
 * above OBJECT_BYTES_MAX gets a short `source` that means the same. */
bool objects_decode(struct bytes json, bool strict, struct arena *arena, struct object *ret,
		    struct err *err);
