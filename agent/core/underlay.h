/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows the underlay that io/host chose, and says what fits through the tunnel to each peer.
 * core.c reports changes, forward.c asks for MTUs, and report.c for warnings.
 *
 * A running pod keeps the MTU of its interface. CAP_NET_ADMIN reaches into its namespace only to
 * read and to delete (decisions.md 2), and a veth whose ends differ drops packets silently. So the
 * tunnel and the routes get the MTU, and the kernel tells the pod by ICMP and by the MSS clamp.
 */
#include "core/event.h"

struct core;

void underlay_start(struct core *core, const struct underlay *underlay);
void underlay_changed(struct core *core, const struct underlay *underlay);

/* The largest packet for this peer, by its record and by our probes; 0: not known. It does not
 * depend on our own MTU, so no way changes with that. */
uint16_t underlay_mtu_to(const struct core *core, const struct uid *uid);

/* Each returns a sentence in the step's arena, or NULL. */
const char *underlay_warn_of_family(struct core *core);
const char *underlay_warn_of_pods(struct core *core);
