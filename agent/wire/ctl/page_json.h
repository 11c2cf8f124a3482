/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The three documents that the page reads; agent/page/ is their only reader. Every local user may
 * ask for them, so they name no pod. They hold no age and no counter: a document stays the same
 * while the cluster does, and the browser need not load it again.
 *
 * Each is written into a buffer of PAGE_JSON_MAX. Lists end with the last item that fits.
 */
#include "base/bytes.h"
#include "base/event_ring.h"
#include "core/api/action.h"

enum { PAGE_JSON_MAX = 64 << 10, PAGE_EVENTS_MAX = 40 };

/* `answer` must be the answer to a QUERY_CACHED request. */
void page_json_status(struct writer *json, const struct answer *answer);
/* Above OVERVIEW_ROWS nodes, `outline` selects a short form for the page's top level: all faults, a
 * sample of the reachable paths, and the blocks of the fullest nodes. */
void page_json_nodes(struct writer *json, const struct answer *answer, bool outline);
/* `event_ring` may be NULL. `offset_ms` turns its instants into Unix time. */
void page_json_events(struct writer *json, const struct event_ring *event_ring, int64_t offset_ms);
