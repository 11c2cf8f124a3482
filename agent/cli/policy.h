/* SPDX-License-Identifier: Apache-2.0 */
/* What the verbs of network policy share, also with `trace`. */
#pragma once

#include <stdint.h>

#include <cJSON.h>

#include "cli/verb.h"
#include "proto/local.pb-c.h"

struct port {
	uint8_t protocol;          /* IANA's number; 0: a name came without one */
	const char *protocol_name; /* as Kubernetes writes it */
	uint16_t number;           /* 0: a name, or ICMP */
	char name[16];
};

/* 80, udp/53 or 53/udp, icmp, http, udp/dns. */
bool policy_parse_port(const char *text, struct port *ret);

/* FROM TO [PORT]; *ret borrows from the call and *port. False: the mistake has been printed. */
bool policy_read_flow(const struct call *call, struct port *port, Weft__Local__Explain *ret);
const char *policy_end_name(const Weft__Local__FlowEnd *end);

/* Asks the agent whether its kernel follows the policies. Adds "enforcement" to the object and
 * prints it; without an object, prints a note unless all is well. */
void policy_end_output(const struct call *call, cJSON *json);
