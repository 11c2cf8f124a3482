/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* `weftctl policy`, `policy explain`, `trace` in local.proto <-> core/api/explanation.h. */
#include "base/arena.h"
#include "base/err.h"
#include "core/api/event.h"
#include "core/api/explanation.h"
#include "proto/local.pb-c.h"

/* In the arena. NULL: err says what is wrong. */
const struct explain_request *explanation_take_request(const Weft__Local__Explain *from,
						       struct arena *arena, struct err *err);
/* These borrow from their argument and the arena. */
Weft__Local__Explanation *explanation_give(const struct explanation *from, struct arena *arena);
Weft__Local__Trace *explanation_give_trace(const struct trace_report *from, struct arena *arena);
Weft__Local__Policies *explanation_give_policies(const struct policy_report *from,
						 struct arena *arena);
