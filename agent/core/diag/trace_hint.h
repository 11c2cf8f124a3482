/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Chooses what to open after another program's chain has dropped a packet, for trace_hops.c. Only
 * traffic that Weft needs has a cure: the tunnel, probes, and forwarding for pods. Addresses and
 * ports come from this node's own tables; the reporting node contributes only plain names.
 */
#include "base/firewall_hint.h"
#include "core/api/message.h"

struct trace_cure {
	enum cure_tool tool;
	bool partial; /* some nodes lie too far from the others to share the rule */
	bool whole;   /* it accepts the whole range, and not one port */
	char command[CURE_MAX];
};

struct core;

/* Our port for what this outer packet is: the tunnel's, or one of WireGuard's. */
uint16_t trace_cure_port(const struct core *core, const struct sighting *seen);
/* The name, if it is that of the tunnel or of a WireGuard device; else NULL. */
const char *trace_cure_device(const char *name);

/* `node` has dropped it, on its way to or from `other`, which may be zero. False: there is none. */
bool trace_cure_tunnel(const struct core *core, const struct sighting *seen, const struct uid *node,
		       const struct uid *other, struct trace_cure *ret);
bool trace_cure_packet(struct core *core, const struct sighting *seen, struct trace_cure *ret);
