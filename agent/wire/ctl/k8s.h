/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* weft-kube's messages of the local protocol <-> the core's structs, for wire/ctl/ctl. Results are
 * in the arena. give_ also borrows from its argument; take_ does not, and false means refused. */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/event.h"
#include "proto/local.pb-c.h"

bool local_kube_take_news(const Weft__Local__Kube *from, struct arena *arena,
			  struct platform_news *ret, struct err *err);
bool local_kube_take_called(const Weft__Local__Called *from, struct arena *arena,
			    struct call_answer *ret, struct err *err);
Weft__Local__KubeAnswer *local_kube_give_answer(const struct platform_answer *from,
						struct arena *arena);
Weft__Local__Call *local_kube_give_call(const struct store_call *from, struct arena *arena);
