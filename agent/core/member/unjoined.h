/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Agents that dial us and have no ATTACHED row (protocol.md 2.2). Every newcomer begins as one, and
 * an insider can invent any number of them. They get the ledger and the members, and only the
 * places that no member needs. hello.c asks here before it accepts a link.
 */
#include "core/member/conn.h"

enum { GUEST_STAY_MS = 5000 }; /* enough to attach; then the next from its address replaces it */

struct core;

/* False while we have no ledger: we cannot tell then. */
bool guests_include(const struct core *core, const struct link *link);
/* For a guest's new link. False: another guest from its address stays. */
bool guests_claim_address(struct core *core, const struct link *link);
/* For a member's new link: closes the oldest guest's in that kind of place, if guests hold more
 * than `excess` of these places. */
bool guests_make_room(struct core *core, const struct link *link, size_t excess);
