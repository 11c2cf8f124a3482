/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The whole agent. Only main.c, daemon.c and parts.c may include this header. */
#include "daemon/daemon.h"

struct daemon {
	struct agent agent; /* must be first, for daemon_of() */
	bool has_loop;
	struct loop_timer stop_timer;
	struct loop_watch claim_watch;

	struct agent_events *events;
	struct agent_secret *secret;
	struct agent_seeds *seeds;
	struct agent_conns *conns; /* agent.tcp is open if this is set */
	struct agent_ctl *ctl;
	struct agent_passes *passes;
	struct agent_purge *purge;
	struct agent_watch *watch;
	struct agent_probes *probes;
	struct agent_filter *filter;
	struct agent_fast *fast;
	struct agent_capture *capture;
	struct agent_cni *cni;
	struct agent_names *names;
	struct agent_wal *wal;
	struct agent_snapshot *snapshot;
	struct agent_reload *reload;
	struct agent_notify *notify;
	struct metrics *metrics;
};

/* Every struct agent is the beginning of a struct daemon. */
static inline struct daemon *daemon_of(const struct agent *agent)
{
	return (struct daemon *)(uintptr_t)agent;
}

/* Starts everything, up to serving clients and peers. On failure the caller must still call
 * agent_done(). */
int agent_start(struct daemon *whole, struct setup *setup, struct log *log, struct err *err);
/* Runs until SIGTERM, SIGINT or a fatal error of the core. Returns the exit code. */
int agent_run(struct agent *agent);
/* Leaves the data plane as it is. */
void agent_done(struct agent *agent);
