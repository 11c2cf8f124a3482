/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* What ctl.c needs from the other files of this folder. */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/event.h"
#include "core/api/explanation.h"
#include "core/api/query_result.h"
#include "core/api/status.h"
#include "proto/local.pb-c.h"
#include "wire/ctl/ctl.h"
#include "wire/util/protobuf.h"

static inline void *new_message(const ProtobufCMessageDescriptor *type, struct arena *arena)
{
	void *message = encode_room(arena, 1, type->sizeof_message);

	protobuf_c_message_init(type, message);
	return message;
}

/* An empty message of local.proto in the arena. */
#define NEW(type, arena) new_message(&weft__local__##type##__descriptor, arena)

/* Fills a repeated field with the messages that `give_item` makes of n items. */
#define ENCODE_LIST(to, field, items, n, give_item, arena)                \
	do {                                                              \
		(to)->n_##field = (n);                                    \
		(to)->field = encode_room(arena, (n), sizeof(void *));    \
		for (size_t i_ = 0; i_ < (n); i_++)                       \
			(to)->field[i_] = give_item(&(items)[i_], arena); \
	} while (0)

/* ---- status.c */

/* Borrows from the report and the arena. */
Weft__Local__Status *status_give(const struct status_report *report,
				 const struct status_asked *asked, struct arena *arena);

/* These borrow from their argument and the arena. */
Weft__Local__Explanation *explanation_give(const struct explanation *from, struct arena *arena);
Weft__Local__Trace *explanation_give_trace(const struct trace_report *from, struct arena *arena);
Weft__Local__Policies *explanation_give_policies(const struct policy_report *from,
						 struct arena *arena);

Weft__Local__Query *local_query_give(const struct query_report *report, struct arena *arena);

/* ---- k8s.c */

/* weft-kube's messages of the local protocol <-> the core's structs, for wire/ctl/ctl. Results are
 * in the arena. give_ also borrows from its argument; take_ does not, and false means refused. */

bool local_kube_take_news(const Weft__Local__Kube *from, struct arena *arena,
			  struct platform_news *ret, struct err *err);
bool local_kube_take_called(const Weft__Local__Called *from, struct arena *arena,
			    struct call_answer *ret, struct err *err);
Weft__Local__KubeAnswer *local_kube_give_answer(const struct platform_answer *from,
						struct arena *arena);
Weft__Local__Call *local_kube_give_call(const struct store_call *from, struct arena *arena);

/*
 * The objects in local requests (policy.md 4): weft-kube's lists, the file of `weftctl policy
 * load`, the labels of an ADD. The results lie in the
 * arena. These functions lift its limit, as wire/k8s/objects demands: the frame's length bounds
 * them.
 */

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

/* ---- cni.c */

/* A call of the CNI program, or of `weftctl attach` and `detach` -> struct local_request. ctl.c
 * calls this module. */

/* `labels`: those of an ADD count. What the request borrows is in the arena. The container id of a
 * DEL stays empty if no pod can have it. On failure, *ret has what the error's form depends on. */
bool local_cni_take(const Weft__Local__Cni *cni, bool labels, struct arena *arena,
		    struct local_request *ret, struct cni_problem *ret_problem);
