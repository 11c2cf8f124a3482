/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads the flow from the first bytes of a refused packet, for the log. Any pod or host may have
 * written them.
 */
#include "base/bytes.h"
#include "core/api/k8s_objects.h"

/* `answer`: the packet goes to the side that began the flow. False: it has no whole IP header. The
 * port is 0 if the protocol has none, or if these bytes do not show it. */
bool packet_flow(struct bytes packet, bool answer, struct flow *ret);
