/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * How the ledger's own files put rows in: no law is asked here, but the indexes are kept.
 * The root is valid again after ledger_rehash(). For ledger*.c and writer.c alone.
 */
#include "core/ledger/ledger.h"

/* Block numbers stay. The range may shrink only by blocks that were never touched. */
void ledger_put_config(struct ledger *ledger, const struct ledger_config *config);
void ledger_put_block(struct ledger *ledger, uint32_t block, const struct block_row *row);
void ledger_put_peer(struct ledger *ledger, const struct peer_row *row);
/* Drops the rows that go between these versions. */
void ledger_expire_rows(struct ledger *ledger, uint64_t from, uint64_t to);
/* Another row has this row's uid. */
bool ledger_has_twin(const struct ledger *ledger, const struct peer_row *row);

/* As ledger_copy(), but `from` is left empty. */
void ledger_move(struct ledger *to, struct ledger *from);
/* The config, version and root of `from`, with only the rows changed after a version within the
 * horizon. That is enough for ledger_catch_up() and ledger_rows_after() from that version. */
void ledger_copy_changes(struct ledger *to, const struct ledger *from, uint64_t after);

/* A transaction, at the cost of what it changes. After a rollback the texts of all rows are where
 * they were, but the rows themselves may have moved. */
void ledger_begin(struct ledger *ledger);
void ledger_commit(struct ledger *ledger);
void ledger_roll_back(struct ledger *ledger);

/* merkle.c */
struct ledger_tree *ledger_tree_new(void);
void ledger_tree_free(struct ledger_tree *tree);
void ledger_tree_mark_block(struct ledger *ledger, uint32_t block);   /* block 0: the config too */
void ledger_tree_mark_peer(struct ledger *ledger, uint16_t position); /* changed, or new */
void ledger_tree_drop_peer(struct ledger *ledger, uint16_t position);
void ledger_rehash(struct ledger *ledger);

static inline bool ledger_block_is_of(const struct block_row *row, const struct uid *uid)
{
	return row->state == BLOCK_OWNED && uid_eq(&row->owner, uid);
}

/* Rows changed after `after`, whole versions only, about max_bytes of them but at least one
 * version's. Returns the version up to which nothing is missing. Rows live in the arena. */
uint64_t ledger_rows_after(const struct ledger *ledger, uint64_t after, size_t max_bytes,
			   struct arena *arena, struct rows *ret);
/* What they take on the wire or in a log, estimated from above. */
size_t ledger_rows_bytes(const struct rows *rows);
