/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger as a ConfigMap of Kubernetes holds it (protocol.md 3.2). wire/ctl/ctl calls this.
 *
 *   head    one line of NAME=VALUE words. A later version may append words, or raise `format`.
 *   value   u32 peers | u32 blocks | pieces, each u32 length | Rows of peer.proto
 *
 * Any node may have written either, so both are bounded here. The core checks the rows against
 * the head's root.
 */
#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"

/* Both results are in the arena. */
char *configmap_head_encode(const struct ledger_head *head, struct arena *arena);
struct bytes configmap_value_encode(const struct rows *rows, struct arena *arena);

int configmap_head_decode(const char *text, struct ledger_head *ret, struct err *err);
/* The rows are in the arena, in the order in which they were given. */
int configmap_value_decode(struct bytes value, struct arena *arena, struct rows *ret,
			   struct err *err);
