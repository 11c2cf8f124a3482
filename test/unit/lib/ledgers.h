/* SPDX-License-Identifier: Apache-2.0 */
/* Ledgers for tests: people and commands by number, what must hold of every ledger, and random
 * histories. Included by the tests of the ledger and of the leader. */
#pragma once

#include "base/prng.h"
#include "lib/check.h"
#include "core/api/sign.h"
#include "core/ledger/ledger.h"
#include "wire/peer/peer.h"

struct uid uid_of(unsigned number);
struct sign_key sign_key_of(unsigned number);
struct endpoint endpoint_of(unsigned number);
struct boot_id boot_of(unsigned number);

enum { TERM_KEY = 60001 }; /* for sign_key_of() */

void sign_as_leader(struct ledger *ledger);
uint64_t digest_from_scratch(const struct ledger *ledger);

/* 10.32.0.0/len in /26, kept by number 1. */
struct ledger_config config_of(uint8_t len);
struct ledger ledger_of(uint8_t len);

/* Number `number` runs at endpoint_of(number). Its next command may have the number 1. */
struct command attach_of(unsigned number, const char *name);
struct command command_of(unsigned number, uint64_t seq, enum command_op op);
struct command acquire_of(unsigned number, uint64_t seq, uint32_t count);
struct command release_of(unsigned number, uint64_t seq, uint32_t block);
struct command expire_of(unsigned number, uint32_t block);
const struct peer_row *row_by_number(const struct ledger *ledger, unsigned number);
uint64_t epoch_of(const struct ledger *ledger, unsigned number);

/* The next ATTACH of a node that has a row. */
struct command reattach_of(const struct ledger *ledger, unsigned number, const char *name);
struct reply apply_command(struct ledger *ledger, struct command command, bool changes);
struct reply must_apply(struct ledger *ledger, struct command command);
void forget_node(struct ledger *ledger, unsigned number);

/* ---- equality, field by field: the digest is one of the things under test */

bool same_peer(const struct peer_row *a, const struct peer_row *b);
bool same_block(const struct block_row *a, const struct block_row *b);
bool same_ledger(const struct ledger *a, const struct ledger *b);

/* ---- what holds of every ledger: V8, V9 and what the code promises about its own copies */

void check_ledger(const struct ledger *ledger);
uint32_t owned_by(const struct ledger *ledger, unsigned number);

/* ---- random histories: peers that mostly do what they should, and sometimes do not */

enum { HISTORY_PEERS = 12 };

struct history {
	struct prng prng;
	struct ledger ledger;
	uint64_t seq[HISTORY_PEERS + 1]; /* the last that this uid sent */
};

void history_init(struct history *history, uint64_t seed, uint8_t range_len);
unsigned history_below(struct history *history, unsigned n);

/* The next command of somebody; apply it to history->ledger to go on. */
struct command history_next(struct history *history);
void history_run(struct history *history, unsigned n_versions);

/* The number of the join token's key. It signs each ticket. */
enum { TOKEN_KEY = TERM_KEY + 100 };
struct endorsement ticket_of(struct uid uid);
