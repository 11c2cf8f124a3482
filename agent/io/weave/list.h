/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Says by name and shape which objects are Weave Net's. For weave*.c, which find them. */
#include "io/netlink/rtnl.h"
#include "io/weave/xt_rule.h"

#define WEAVE_XFRM_MARK 0x20000u /* and its mask */

/* Each list ends with NULL. */
extern const char *const weave_tables[];
extern const char *const weave_chains[];
extern const char *const weave_homes[]; /* the built-in chains in which Weave's rules stand */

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
bool weave_list_has_chain(const char *name);
bool weave_list_has_home(const char *chain);
/* For a rule in one of weave_homes. */
bool weave_list_has_rule(const char *table, const char *chain, const struct xt_rule *rule);
bool weave_list_has_set(const char *name);
bool weave_list_has_file(const struct weave_files *files, const char *name);
