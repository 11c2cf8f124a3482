/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Deals with other programs' chains at the forward hook. An accept in our table cannot overrule a
 * drop in theirs, and Docker and ufw set the policy to drop. ruleset/ruleset.c calls this.
 *
 * allow.c appends rules for pods to such chains (--open-forward). eval.h finds out
 * whether pods' packets are dropped all the same, which becomes a sentence with the hint.
 */
#include "base/err.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"

struct firewall;
struct log;

enum { FIREWALL_V4, FIREWALL_V6, FIREWALL_FAMILIES };

struct firewall_want {
	bool open;      /* false: remove our rules */
	bool conntrack; /* the kernel has conntrack */
	char tunnel[IFNAME_LEN_MAX + 1];
	bool transports;                            /* pods' packets take weft-wg too */
	struct ip_prefix ranges[FIREWALL_FAMILIES]; /* of pods; length 0: not this family */
};

struct firewall_report {
	uint32_t sent;     /* messages that changed something */
	uint32_t repaired; /* chains in which our rules were missing or no longer last */
};

/* Borrows the log and the socket. */
struct firewall *firewall_new(struct log *log, struct netlink *nl);
void firewall_free(struct firewall *firewall);

void firewall_want(struct firewall *firewall, const struct firewall_want *want);

/* Handles a notification about another program's table. Returns true if a pass is needed. */
bool firewall_notify(struct firewall *firewall, const struct nlmsghdr *message);
/* Call it when notifications may have been lost. */
void firewall_invalidate(struct firewall *firewall);
/* Checks iptables-legacy, which sends no notifications, and tables that send too many to check
 * after each. Returns true if a pass is needed. */
bool firewall_tick(struct firewall *firewall);

/* Costs nothing if nothing has changed. A failure is logged, and retried after the next tick. */
void firewall_pass(struct firewall *firewall, struct firewall_report *ret);

/* Returns a sentence that names the chain that drops pods' packets and how to open it, or "". */
const char *firewall_error(const struct firewall *firewall);

/* Finds that sentence without an agent, and changes nothing. It ignores a drop policy that the
 * agent would overrule with its own rules. */
int firewall_inspect(struct netlink *nl, const struct firewall_want *want,
		     char ret[static TEXT_LEN_MAX + 1], struct err *err);

/* Removes our rules from all chains, for a reset. Returns 1 if there were any. */
int firewall_reset(struct log *log, struct netlink *nl, struct err *err);
