/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Asks the kernel how it would pass a flow on, for daemon/capture.c: route, link, neighbour and, on
 * the tunnel, the forwarding entry and the route of the tunnel packet. It sends nothing.
 */
#include "core/api/message.h"

/* Towards flow->to and towards flow->from. Whatever cannot be read stays PASSAGE_NONE. */
void passage_check(const struct flow *flow, struct passage *ret_onward, struct passage *ret_back);
