/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each part the pointer to its own state (AGENT_PART in daemon.h). */
#include "daemon/top.h"

#define SLOT(name, tag)                                              \
	struct tag **agent_##name##_slot(const struct agent *agent); \
	struct tag **agent_##name##_slot(const struct agent *agent)  \
	{                                                            \
		return &daemon_of(agent)->name;                      \
	}                                                            \
	struct tag

SLOT(events, agent_events);
SLOT(secret, agent_secret);
SLOT(seeds, agent_seeds);
SLOT(conns, agent_conns);
SLOT(ctl, agent_ctl);
SLOT(passes, agent_passes);
SLOT(purge, agent_purge);
SLOT(watch, agent_watch);
SLOT(probes, agent_probes);
SLOT(filter, agent_filter);
SLOT(fast, agent_fast);
SLOT(capture, agent_capture);
SLOT(cni, agent_cni);
SLOT(names, agent_names);
SLOT(wal, agent_wal);
SLOT(snapshot, agent_snapshot);
SLOT(reload, agent_reload);
SLOT(notify, agent_notify);
SLOT(metrics, metrics);
