/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Sends packets that the receiver's kernel answers by itself, so that `weftctl test --pods` needs
 * no server. To test TCP, we send SYN segments filled with data to port 9 (discard), which is
 * normally closed. The receiver verifies the checksum before it answers with a reset, so a reset
 * proves that the data arrived intact.
 */
#include "core/api/k8s_objects.h"

enum { ECHO_PINGS = 10, ECHO_SEGMENTS = 50 };

struct echo {
	struct ip from, to;
	uint16_t len; /* the payload size of a ping */
	bool only_pings;
	/* How many packets of each kind were answered without being retransmitted. */
	unsigned pings, segments, datagrams;
};

/* Sends the packets for all n targets, and fills in their counts. Returns 0, or a negative errno if
 * a socket cannot be opened. */
int echo_all(struct echo *echoes, size_t n);
