/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Puts the eBPF programs of weft-fast on the underlay's device and the host veths, and says when
 * they may act (weft/shortcut.h). daemon/ebpf.c calls it. It needs CAP_NET_ADMIN and no bpf().
 *
 * Any subset of the filters is safe: a packet without a shortcut takes the flowtable. The filters
 * come last, so limits and other programs' filters act first. The qdisc clsact is never removed:
 * the device would drop packets for a moment, and other programs may use it.
 */
#include "core/api/action.h"
#include "io/netlink/netlink.h"
#include "weft/shortcut.h"

struct shortcuts;

/* Owns the descriptors, also after a failure. */
int shortcuts_new(struct netlink *route, const int fds[static SHORTCUT_FDS], struct shortcuts **ret,
		  struct err *err);
/* Removes the filters. */
void shortcuts_free(struct shortcuts *shortcuts);

/* Call both once a second: they take the time for granted. `tunnel` has an IPv4 address on an
 * Ethernet device; NULL: there is no such tunnel. The host veths' numbers ascend. */
int shortcuts_follow_tunnel(struct shortcuts *shortcuts, const struct want_tunnel *tunnel,
			    struct prefix range, struct err *err);
int shortcuts_follow_ends(struct shortcuts *shortcuts, size_t n, const uint32_t *ifindexes,
			  struct err *err);

/* Lets the programs act for the next SHORTCUT_LEASE_S. */
void shortcuts_allow(struct shortcuts *shortcuts);
/* From its return on, each packet takes the kernel's path. Shortcuts are then learned anew. */
void shortcuts_hold(struct shortcuts *shortcuts);

void shortcuts_add_counts(const struct shortcuts *shortcuts, struct shortcut_counts *sum);

/* Returns false if the programs could not tell the flowtable's packets from others. */
bool shortcuts_host_fits(void);

/* Removes the filters of any agent from all links. Returns their number, or a negative errno. */
int shortcuts_sweep(struct netlink *route, struct err *err);
