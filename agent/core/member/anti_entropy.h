/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Records that the flood did not bring (protocol.md 2.5). Each side of a link fetches for itself:
 *
 *   PING          -->  the digests differ
 *                 <--  DIGEST: 256 sums
 *   WANT_MEMBERS  -->  the buckets that differ, a range of uids, and the leaves that we have there
 *                 <--  DELTA: one page of other records, and a cursor for the next request
 *
 * A neighbour that lies or stalls gets no more than it asks for, and stops no other link's repair.
 */
#include "core/api/message.h"

enum {
	REPAIR_FORCED_MS = 60000,
	REPAIR_PATIENCE_MS = 200, /* for a page; then another neighbour is asked, too */
	REPAIR_PAGES_PER_TICK = 8,
	REPAIR_FLOOD_MAX = 16, /* new members in a larger page are announced by a DIGEST */
};

struct link_repair {
	bool compared; /* a PING has come */
	bool digest_due;
	struct instant differ_since; /* never: the digests agree */

	bool fetching, awaits_page, got_bulk;
	struct bucket_set buckets, later; /* being fetched; found different in the meantime */
	struct uid cursor;
	struct instant asked_at;

	struct want_members *request; /* the neighbour's, unanswered; owned with its leaves */
	struct instant served_at;
};

struct repair {
	struct instant forced_at, tick_at;
	uint32_t n_pages; /* sent since tick_at */
};

struct core;
struct link;

/* Repair is the last class of sending: all else has left, the ledger above all. */
bool repair_is_idle(const struct core *core, const struct link *link);
void repair_ping(struct core *core, struct link *link, const struct ping *ping);
void repair_digest(struct core *core, struct link *link, const struct digest *digest);
void repair_request(struct link *link, const struct want_members *request);
/* After gossip_delta(). */
void repair_page(struct core *core, struct link *link, const struct delta *delta);
/* The other neighbours probably have these records: they are not flooded. */
bool repair_is_bulk(const struct delta *delta);
void repair_run(struct core *core);
struct instant repair_deadline(const struct core *core);
