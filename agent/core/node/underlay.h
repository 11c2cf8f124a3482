/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows the underlay that io/netlink/host chose. core.c reports changes, and status/report.c asks
 * for warnings.
 *
 * A running pod keeps the MTU of its interface. CAP_NET_ADMIN reaches into its namespace only to
 * read and to delete (decisions.md 2), and a veth whose ends differ drops packets silently. So the
 * tunnel and the routes get the MTU, and the kernel tells the pod by ICMP and by the MSS clamp.
 */
#include "core/api/event.h"

struct core;

void underlay_start(struct core *core, const struct underlay *underlay);
void underlay_changed(struct core *core, const struct underlay *underlay);

/* Each returns a sentence in the step's arena, or NULL. */
const char *underlay_warn_of_family(struct core *core);
const char *underlay_warn_of_pods(struct core *core);
