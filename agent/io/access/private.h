/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Internal declarations for the files in this folder (access.h). */
#include <netinet/in.h> /* must precede the kernel's headers */

#include <linux/if.h>
#include <linux/if_link.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "io/access/access.h"
#include "io/ruleset/ruleset.h"
#include "weft/net.h"

struct access_io {
	struct netlink *route;
	struct ruleset *ruleset;
	struct wg_socket wg;
	const struct want_access *want; /* NULL until the ledger is known */
	bool is_active[ACCESS_PARTS];   /* the part may have objects in the kernel */
	bool is_due;
	struct stale_flows *stale_flows;
	/* The result of the last pass. */
	bool has_news, is_applied;
	bool has_told; /* the core has had the first one */
	struct access_news news;
	struct access_report report;
	struct ports_in_use in_use;
	struct ruleset_claims found_open, found_spared;
};

/* The state of a pass for one part. The pass continues after a failure, and keeps the first
 * error. */
struct access_pass {
	struct access_io *io;
	const struct want_access *want;
	struct rtnl_links *links; /* the host's links; read only for clients and multicast */
	struct arena *arena;
	struct err err;
};

/* The first of each pair runs before the rules are written. It takes away what they will no longer
 * guard, and creates the links that they need. The second runs afterwards, and brings those up. */
void hub_prepare(struct access_pass *pass, struct access_report *report);
void hub_open(struct access_pass *pass);
void copier_prepare(struct access_pass *pass);
void copier_open(struct access_pass *pass);

void gateway_follow_paths(struct access_pass *pass);
/* Whether this host has a route of its own to a Node's address, other than a default route. */
bool gateway_is_shadowed(struct access_pass *pass, const struct want_gateway *node);
bool gateway_owns_route(const struct nlmsghdr *message);

struct stale_flows *stale_flows_new(void);
void stale_flows_free(struct stale_flows *flows);
/* Call these before and after the rules for `want` are written. `own` has the host's addresses. */
void stale_flows_follow(struct stale_flows *flows, const struct want_access *want,
			const struct rtnl_addresses *own);
void stale_flows_note_written(struct stale_flows *flows, const struct ruleset *ruleset);
void stale_flows_note_repairs(struct stale_flows *flows, const struct ruleset *ruleset);

/* ---- access.c */

/* Returns where to store an error: &pass->err, or a scratch struct if the pass has already failed,
 * so that its first error is not overwritten. */
struct err *access_error(struct access_pass *pass);
/* These return a pod's address and the pod range, for IPv4 if `len` is 4 and for IPv6 if it is 16.
 * The IPv6 result is empty if pods have no IPv6. */
struct ip access_pod_address(const struct want_access *want, uint32_t ip, uint8_t len);
struct ip_prefix access_range(const struct want_access *want, uint8_t len);
/* Runs the loop body with `len` 4, and again with 16 if pods have IPv6. */
#define FOR_EACH_FAMILY(len, want) \
	for (uint8_t len = 4; len <= (prefix48_is_none((want)->prefix6) ? 4 : 16); len += 12)
/* Brings a link up, with ARP, forwarding and automatic IPv6 addresses disabled. */
void access_raise_link(struct access_pass *pass, const struct rtnl_link *link);
void access_remove_link(struct access_pass *pass, const struct rtnl_link *link);
