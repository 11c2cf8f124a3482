/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A trial tells a torn path from a silent agent, and finds the direction (protocol.md 2.13). The
 * asker goes on probing. Its peer sends a beacon each second, and after three it answers over the
 * link whether a probe came. A trial is void if either process stalls, or if the two do not know
 * each other's newest record.
 *
 *   NONE --a link exists------------> ASKED --answer, stall or time-out--> NONE
 *     +--none--> DIALLING --link up----^
 */
#include "core/route/probe.h"
#include "core/route/probe_packet.h"

enum {
	TRIAL_BEACONS = 3,
	TRIAL_PATIENCE_MS = 8000, /* for the link, and again for the answer */
	TRIAL_DIALS_MAX = 4,
	TRIAL_AGAIN_MS = 10000,         /* over a link that exists, and after a void trial */
	TRIAL_AGAIN_DIALLED_MS = 60000, /* else */
};

/* After each lost round of a silent or torn path. Sets path->torn. */
void path_trials_advance(struct core *core, struct path *path, const struct path_ends *ends);
void path_trials_void(struct core *core, struct path *path);
/* It counts when the round has ended on time: until then beacons may wait in the socket. */
void path_trials_answered(struct core *core, struct path *path, const struct trial_message *answer);

/* The other side. */
void path_trials_asked(struct core *core, struct link *link, const struct trial_message *question);
void path_trials_probed(struct core *core, const struct datagram *probe);
void path_trials_watch(struct core *core);
