/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Sheets and kinds that the flood did not bring (protocol.md 2.14). Each side of a link fetches
 * for itself, from one neighbour at a time, so nothing comes twice:
 *
 *   PING         -->  the digests differ
 *                <--  SHEET_DIGEST: 256 sums
 *   WANT_SHEETS  -->  blocks of the buckets that differ, with our leaves; ids of lacking kinds
 *                <--  SHEETS: one page
 *
 * A change that does not fit our sheet, or names a kind that we lack, begins at the third line.
 */
#include "base/bitmap.h"
#include "core/api/message.h"

struct core;
struct link;

void sheets_repair_ping(struct core *core, struct link *link, const struct ping *ping);
void sheets_repair_digest(struct core *core, struct link *link, const struct digest *digest);
void sheets_repair_request(struct core *core, struct link *link, const struct want_sheets *request);
void sheets_repair_run(struct core *core);
struct instant sheets_repair_deadline(const struct core *core);
