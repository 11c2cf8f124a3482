/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* One pass over a node, which counts Weave's objects or removes them. For weave*.c. */
#include "io/weave/list.h"
#include "io/weave/weave.h"

struct weave_sweep {
	const struct weave_places *places;
	bool removes;
	bool force;      /* also the links of pods */
	struct log *log; /* if it removes */
	enum weave_part part;
	struct weave_census *census;
};

/* For an object that was found, or removed if the sweep removes. */
void weave_sweep_note(struct weave_sweep *sweep, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* cure: what to do before the next run; NULL: nothing is known. */
void weave_sweep_fail(struct weave_sweep *sweep, const struct err *err, const char *cure);
/* Between two tries, of which a step has WEAVE_TRIES. */
enum { WEAVE_TRIES = 100 };
void weave_sweep_pause(void);

void weave_sweep_conflists(struct weave_sweep *sweep);
void weave_sweep_links(struct weave_sweep *sweep);
void weave_sweep_xfrm(struct weave_sweep *sweep);
void weave_sweep_nft(struct weave_sweep *sweep);
void weave_sweep_legacy(struct weave_sweep *sweep);
void weave_sweep_sets(struct weave_sweep *sweep);
void weave_sweep_files(struct weave_sweep *sweep);

bool weave_database_is_locked(const struct weave_places *places);
