/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The ledger's rows <-> peer.proto's Rows: in feeds and in records of keeper.log. This module
 * checks bounds; core/ledger decides whether rows fit together. It refuses rows with an unknown
 * status or state instead of passing them on: the ledger is one value, and an agent that does not
 * understand a part of it cannot hold it.
 */
#include "core/api/message.h"
#include "wire/util/pb_fields.h"

/* Borrows from rows and arena. At most FEED_PEERS_MAX and FEED_BLOCKS_MAX rows. */
Weft__Peer__Rows *rows_give(const struct rows *rows, struct arena *arena);
/* from may be NULL: no rows. Arrays live in the arena. */
bool rows_take(const Weft__Peer__Rows *from, struct arena *arena, struct rows *ret,
	       struct err *err);
