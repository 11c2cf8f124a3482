/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Sends one packet from an address of this node, for `weftctl trace --send`. */
#include "base/err.h"
#include "core/api/k8s_objects.h"

/* A SYN or an empty datagram; no answer is awaited. A rule that drops it is no error. */
int knock_send(const struct flow *flow, struct err *err);
