/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Internal helpers that local.c uses to decode requests from the programs on this node, and to
 * encode the agent's answers.
 */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/event.h"
#include "proto/local.pb-c.h"
#include "wire/ctl/ctl.h"
#include "wire/util/protobuf.h"

/* Casts const away from an array of strings, because protobuf-c's generated structs have no const
 * members. This is safe, because serialising a message never modifies it. */
static inline char **protobuf_borrow_strings(const char *const *texts)
{
	return (char **)(uintptr_t)texts;
}

/* ---- local_kube.c: weft-kube's messages and Kubernetes objects */

/* These translate between weft-kube's protobuf messages and the agent's own structs, and allocate
 * their results in the arena. An encoder's result also points into `from`, which must therefore
 * outlive it. A decoder copies all that it needs, and returns false for bad input. */

bool local_kube_decode_update(const Weft__Local__Kube *from, struct arena *arena,
			      struct k8s_news *ret, struct err *err);
bool local_kube_decode_called(const Weft__Local__Called *from, struct arena *arena,
			      struct call_answer *ret, struct err *err);
Weft__Local__Call *local_kube_encode_call(const struct store_call *from, struct arena *arena);

/* These decode the Kubernetes objects in local requests (policy.md 4) into the arena. They remove
 * the arena's size limit, because objects_decode() does not handle failed allocations. Memory use
 * is still bounded, because the size of the request itself is limited. */

enum { LOCAL_LISTS_MAX = 6, LOCAL_LIST_OBJECTS_MAX = 256 };

bool local_kube_decode_load(const Weft__Local__Load *from, struct arena *arena,
			    struct load_request *ret, struct err *err);
/* Decodes a pod's Kubernetes namespace, labels and named ports from `args.cni` in its CNI
 * configuration. If the pod's name, `pod`, has the form "namespace/name", it supplies the default
 * namespace. *ret is NULL if no namespace, labels or ports are given. */
bool local_kube_decode_identity(struct bytes config, const char *pod, struct arena *arena,
				const struct pod_identity **ret, struct err *err);

/* ---- local_cni.c: requests from the CNI plugin */

/* Decodes a CNI request into *ret, which points into the arena. If `labels` is set, the pod's
 * labels in an ADD are decoded too. A DEL must succeed even if its container ID is too long to
 * store, so such an ID is decoded as "". After a failure, *ret still contains enough of the request
 * for the caller to encode an error reply. */
bool local_cni_decode(const Weft__Local__Cni *cni, bool labels, struct arena *arena,
		      struct local_request *ret, struct cni_problem *ret_problem);
