/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Cuts a namespace, a policy or a pod down to what network policy needs (policy.md 4), for
 * wire/k8s/api. The parts are copied unread: only the agent judges them (wire/k8s/objects.h). An
 * object that does not fit is marked as shortened, and the agent closes it.
 */
#include "wire/k8s/api.h"

/* These fields of an object, each empty if it is missing. */
struct kube_parts {
	struct bytes metadata, spec, status;
};

/* Sets `json`, `brief` and `ignored`. The texts are in the arena, which has no limit. */
void kube_cut(enum kube_resource resource, const struct kube_parts *parts, struct arena *arena,
	      struct kube_item *ret);
