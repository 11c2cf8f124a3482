/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Accusations (protocol.md 2.6): failure_detector.c makes ours, gossip.c brings the others. One
 * belongs to the record that it accuses and ends with it. Only status and the choice of dials read
 * them.
 *
 *   ALIVE --accused--> SUSPECT --time--> DOWN
 *     ^-------------------+---------------+  a newer record, or the accuser's row ends
 */
#include "core/member/conn.h"
#include "core/member/table.h"

enum { ACCUSATIONS_BURST = 8, ACCUSATIONS_DIGIT_MS = 5000 };

enum accusation_result { ACCUSATION_IGNORED, ACCUSATION_KEPT, ACCUSATION_OF_US };

struct accuser {
	struct uid uid;
	uint64_t epoch; /* of its row, when its accusations were last checked */
	struct instant paced;
};

struct accusations {
	size_t n, cap;
	struct accuser *accusers; /* owned; in order of uid; each has a row */
};

struct core;

/* `accused` names the target's record and has the accusation, which need not be signed yet. */
void accusations_statement(const struct member_update *accused, const struct uuid *cluster,
			   struct statement *ret);
/* True: the caller spreads the record. */
bool accusations_make(struct core *core, uint32_t slot);
/* The update is the record that we hold in this slot. */
enum accusation_result accusations_receive(struct core *core, struct link *link, uint32_t slot,
					   const struct member_update *update);
/* uid NULL: any row may have changed. */
void accusations_row_changed(struct core *core, const struct uid *uid);
enum liveness accusations_liveness(const struct core *core, const struct member *member,
				   struct instant now);
