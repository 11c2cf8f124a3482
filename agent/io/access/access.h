/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Configures the kernel for WireGuard clients, routes, exits, published ports and multicast, as the
 * core describes them in struct want_access (docs/internals/access.md). Their nftables rules are
 * part of io/ruleset. This folder has their links and routes, and puts the steps in order.
 *
 * A pass reads what the kernel has and corrects it, so the same code handles a change, a restart
 * and another program's interference. All of it goes on working without the agent.
 *
 *   access.c       runs a pass, and says when one is due
 *   hub.c          the clients' WireGuard device
 *   gateway.c      the routing table and the ip rules that lead to gateways
 *   copier.c       the VXLAN devices for multicast
 *   stale_flows.c  says which conntrack entries a change has made wrong
 */
#include "core/api/access.h"
#include "io/netlink/netlink.h"

struct access_io;
struct ruleset;

/* The caller keeps ownership of the socket and the ruleset. */
struct access_io *access_io_new(struct netlink *route, struct ruleset *ruleset);
void access_io_free(struct access_io *io);

/* Applies `want` at once. It must stay valid until the next call. */
void access_io_want(struct access_io *io, const struct want_access *want);
/* Call this at the end of each pass of the dataplane, which may have changed the path to a gateway.
 * It runs a whole pass if one is due. */
void access_io_follow(struct access_io *io);

/* These make a pass due if a feature is in use, and return true if they have. Call the first for
 * each rtnetlink notification, and the second for what sends none, such as sockets and WireGuard's
 * handshakes. */
bool access_io_notify(struct access_io *io, const struct nlmsghdr *message);
bool access_io_check(struct access_io *io);

/* Returns the result of the last pass once, or else NULL. It is valid until the next pass.
 * *ret_is_applied is false if that pass came too early to write any rule. */
const struct access_news *access_io_pop_news(struct access_io *io, bool *ret_is_applied);

/* Removes the links and routes of all these features. `weftd --reset` calls this. */
int access_io_reset(struct netlink *route, struct err *err);

/* ---- conntrack entries that the rules would now treat differently (stale_flows.c) */

struct stale_flows;

struct stale_flows *access_io_stale_flows(struct access_io *io);
bool stale_flows_are_due(const struct stale_flows *flows);
/* Between these two calls another thread may ask stale_flows_include() about entries. */
void stale_flows_begin(struct stale_flows *flows);
void stale_flows_end(struct stale_flows *flows);
bool stale_flows_include(void *flows, const struct conntrack_entry *entry);
