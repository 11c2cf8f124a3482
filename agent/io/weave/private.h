/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The files of this folder share this header. Other folders use weave.h. */
#include <stdbool.h>

#include "io/netlink/netlink.h"
#include "io/weave/weave.h"

/* ---- rules of iptables as text (xt_rule.c) */

/*
 * Formats an IPv4 rule of iptables. The text is the same for iptables-legacy and for each
 * version of iptables-nft, so that a rule can be compared with a known one. It knows the few
 * conditions that list.c needs. Any other reads " ...", and so equals no known rule.
 */

struct ipt_entry;
struct nlmsghdr;

enum { XT_NAME_MAX = 31, XT_RULE_TEXT_MAX = 480 };

struct xt_rule {
	char conditions[128]; /* " -i weave ! -o weave"; one host's address reads "ADDRESS" */
	char comment[256];
	char target[XT_NAME_MAX + 1]; /* "DROP", "NFLOG" or a chain */
};

/* From the kernel's message about a rule. */
void xt_rule_read_nft(const struct nlmsghdr *message, struct xt_rule *ret);
/* The caller has checked the entry's offsets, and names the chain if the rule jumps. */
void xt_rule_read_legacy(const struct ipt_entry *entry, struct xt_rule *ret);

/* "-A FORWARD -o weave -j DROP" */
const char *xt_rule_text(char text[static XT_RULE_TEXT_MAX], const char *chain,
			 const struct xt_rule *rule);

/* ---- the names and shapes of Weave Net's objects (list.c) */

#define WEAVE_XFRM_MARK 0x20000u /* both the value and the mask */

/* Each list ends with NULL. */
extern const char *const weave_tables[];
extern const char *const weave_chains[];
/* the built-in chains in which Weave's rules stand */
extern const char *const weave_builtin_chains[];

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
/* For a rule in one of weave_builtin_chains. */
bool weave_list_has_rule(const char *table, const char *chain, const struct xt_rule *rule);
bool weave_list_has_set(const char *name);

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
/* A step is tried up to WEAVE_TRIES times, with this pause in between. */
enum { WEAVE_TRIES = 100 };
void weave_sweep_pause(void);

void weave_sweep_conflists(struct weave_sweep *sweep);
void weave_sweep_links(struct weave_sweep *sweep);
void weave_sweep_xfrm(struct weave_sweep *sweep);
void weave_sweep_nft(struct weave_sweep *sweep);
void weave_sweep_legacy(struct weave_sweep *sweep);
void weave_sweep_sets(struct weave_sweep *sweep);
void weave_sweep_files(struct weave_sweep *sweep);

bool weave_database_is_locked(const struct weave_paths *places);
