/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Sheets and requests for them <-> peer.proto, for the peers' codec. A signature covers the names,
 * so a bad one is refused and never repaired. Results borrow from the argument and the arena.
 */
#include "wire/util/pb_fields.h"

bool sheets_take(const Weft__Peer__Sheets *from, struct arena *arena, struct sheet_batch *ret,
		 struct err *err);
Weft__Peer__Sheets *sheets_give(const struct sheet_batch *batch, struct arena *arena);

bool want_sheets_take(const Weft__Peer__WantSheets *from, struct arena *arena,
		      struct want_sheets *ret, struct err *err);
Weft__Peer__WantSheets *want_sheets_give(const struct want_sheets *want, struct arena *arena);
