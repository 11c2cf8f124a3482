/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One pair (wg.h): its rule, the peer's keys, and its moves. Every change of an entry is made
 * here, and reaches the ways at once. member/gossip.c calls it for each record, wg.c for the rest.
 */
#include "core/route/wg.h"

/* The same on both nodes. */
enum pair_rule pair_rule_of(const struct stance *a, const struct stance *b);

/* Before forward_member_changed(). `body` is NULL if the peer has no record. The peer gets an
 * entry if it needs one, and loses it if not. */
void pairs_follow(struct core *core, const struct uid *uid, const struct member_body *body);
/* The last process has left this route into the peer's blocks. */
void pairs_resume(struct core *core, const struct uid *uid, const struct found_route *route);
/* A probe has come on the wanted lane, and gets an answer. */
void pair_probed(struct core *core, struct pair *pair);
/* Ours was answered. `theirs` is the lane of the peer's routes to us; NONE: it does not
 * want the lane of the probe. */
void pair_answered(struct core *core, struct pair *pair, enum lane theirs);
/* Only an answer can settle this pair. */
bool pair_needs_answer(const struct pair *pair);
/* After a change of this node. The next ticks follow all pairs. */
void pairs_review(struct core *core);
/* weft-wg has a new key: a pair that still uses it is cut off until the peer answers. */
void pairs_forsake(struct lanes *lanes);
