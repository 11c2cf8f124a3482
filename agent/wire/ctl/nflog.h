/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads the flow from the first bytes of a refused packet, for the log. Any pod or host may have
 * written them.
 */
#include "base/bytes.h"
#include "core/api/k8s_objects.h"

/* Set `answer` for a reply packet: its addresses are then swapped. Returns false if the IP header
 * is incomplete. The port is 0 if the protocol has none, or if these bytes do not include it. */
bool packet_flow(struct bytes packet, bool answer, struct flow *ret);
