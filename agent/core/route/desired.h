/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The kernel state we want, from what the core knows: one FDB entry and one neighbour per peer, one
 * route per aligned run of its blocks, unreachable routes under the range and our own blocks, the
 * node address, and what each pod needs. io/dataplane/dataplane compares it with what the kernel
 * has. A module that changes any of it says so here. A change that makes no difference for peers'
 * entries causes no action.
 */
#include "core/route/nexthop.h"

struct forwarding {
	struct ways ways;
	uint64_t version, generation;      /* of the view that the ways follow */
	uint64_t serial;                   /* of the last ACTION_FORWARD */
	uint64_t n_rowless;                /* ways that were removed with their rows */
	bool node_changed, blocks_changed; /* since the last ACTION_FORWARD */
	bool serial_awaited;               /* the next one is due even if io/ sees no change */
	bool begun;                        /* there was one: it had everything */
	uint32_t node_ip;                  /* as it said */
	bool node_ip_lost;
	bool isolates; /* the last list of pods had an isolated one */
};

struct core;

/* The largest packet for this peer, by its record and by our probes; 0: not known. It does not
 * depend on our own MTU, so no way changes with that. */
uint16_t forward_mtu_to(const struct core *core, const struct uid *uid);

/* After a change of our underlay, or of pods other than by WIRE and UNWIRE. It costs a list of all
 * pods, and an audit of the kernel. */
void forward_node_changed(struct core *core);
void forward_blocks_changed(struct core *core);
/* Of the ACTION_FORWARD that now ends this step. */
uint64_t forward_next_serial(struct core *core);
/* With each ACTION_WIRE. */
void forward_pod_wired(struct core *core, uint32_t ip);
/* After the record of this member came, changed or went. */
void forward_member_changed(struct core *core, const struct uid *uid);
/* After the view got a new version or was replaced. */
void forward_view_changed(struct core *core);
void forward_range_changed(struct core *core);
/* After the underlay went from IPv4 to IPv6, or back. */
void forward_family_changed(struct core *core);
/* The ways equal those built from scratch. False only if this program is broken. */
bool forward_is_sound(const struct core *core);
/* At the end of a step and never earlier: the action lends the ways as they are then. */
void forward_emit(struct core *core);
