/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The objects in local requests (policy.md 4): weft-kube's lists, the file of `weftctl policy
 * load`, the labels of an ADD. ctl.c and k8s.c call this module. The results lie in the
 * arena. These functions lift its limit, as wire/k8s/objects demands: the frame's length bounds
 * them.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/event.h"
#include "proto/local.pb-c.h"

enum { LOCAL_LISTS_MAX = 6, LOCAL_LIST_OBJECTS_MAX = 256 };

/* A list of an unknown type is left out, and so is an object without type or name. */
void local_take_lists(const Weft__Local__Kube *from, struct arena *arena,
		      struct platform_news *ret);
bool local_take_load(const Weft__Local__Load *from, struct arena *arena, struct load_request *ret,
		     struct err *err);
/* From `args.cni` of a CNI configuration. `pod` is "namespace/name", or has no slash. *ret is NULL
 * if the configuration says nothing of labels. */
bool local_take_kind(struct bytes config, const char *pod, struct arena *arena,
		     const struct kind **ret, struct err *err);
