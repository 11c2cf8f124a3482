/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The files of this folder share this header. Other folders use weave.h. */
#include <stdbool.h>

#include "io/netlink/netlink.h"
#include "io/weave/weave.h"

/* ---- the names and shapes of Weave Net's objects (list.c) */

struct weave_files {
	const char *dirs[3], *names[6]; /* a name may be a pattern */
	bool symlinks;                  /* Weave makes some of them as symbolic links */
};

extern const struct weave_files weave_conflists, weave_programs, weave_databases;

enum weave_link {
	WEAVE_LINK_NOT,
	WEAVE_LINK_OWN,
	WEAVE_LINK_POD,
	WEAVE_LINK_DATAPATH, /* if Open vSwitch knows it as a datapath, and not as a port */
};

enum weave_link weave_list_link(const struct rtnl_link *link);
bool weave_list_has(const char *const patterns[], const char *name);

/* ---- one pass over a node, which counts these objects or removes them (pass.c) */

struct weave_sweep {
	const struct weave_paths *places;
	bool removes;
	bool force;      /* remove the links of pods too */
	struct log *log; /* needed only with `removes` */
	enum weave_part part;
	struct weave_inventory *inventory;
};

/* Counts an object, and logs it if the sweep has removed it. */
void weave_sweep_note(struct weave_sweep *sweep, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* `hint` says what to do before the next run, and may be NULL. */
void weave_sweep_fail(struct weave_sweep *sweep, const struct err *err, const char *hint);

void weave_sweep_conflists(struct weave_sweep *sweep);
void weave_sweep_links(struct weave_sweep *sweep);
void weave_masquerade_sweep(struct weave_sweep *sweep);
void weave_sweep_files(struct weave_sweep *sweep);

bool weave_database_is_locked(const struct weave_paths *places);
