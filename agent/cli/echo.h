/* SPDX-License-Identifier: Apache-2.0 */
/* Sends ICMP echoes to many addresses at once. It needs CAP_NET_RAW, or a group in
 * net.ipv4.ping_group_range; container runtimes grant one of them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { ECHO_SMALL = 84, ECHO_SECONDS = 5 };

struct echo {
	uint8_t ip[16];
	bool six;
	uint16_t size; /* of the IP packet; ECHO_SMALL at least */
	bool answered;
};

/* Repeats each echo until it is answered, in rounds of 0.5 s. Like TCP segments, the packets
 * have DF set until a router reports a smaller MTU. Returns 0, or a negative errno if no socket can
 * be opened. */
int echo_all(struct echo *echoes, size_t n, int rounds);
