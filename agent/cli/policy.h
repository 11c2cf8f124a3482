/* SPDX-License-Identifier: Apache-2.0 */
/* What the verbs of network policy share. */
#pragma once

#include <stdint.h>

#include <cJSON.h>

#include "cli/verb.h"

struct port {
	uint8_t protocol;          /* IANA's number; 0: a name came without one */
	const char *protocol_name; /* as Kubernetes writes it */
	uint16_t number;           /* 0: a name, or ICMP */
	char name[16];
};

/* 80, udp/53 or 53/udp, icmp, http, udp/dns. */
bool policy_parse_port(const char *text, struct port *ret);

/* Asks the agent whether its kernel follows the policies. Adds "enforcement" to the object and
 * prints it; without an object, prints a note unless all is well. */
void policy_end_output(const struct call *call, cJSON *json);
