/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Finds the chain of another program that drops packets between agents, for `weftctl doctor`. It
 * reads the rules (eval.h), so it needs neither traffic nor an agent.
 */
#include "base/firewall_hint.h"
#include "io/firewall/chain.h"

/* The first packet of a connection between this host and another. */
struct firewall_packet {
	bool outbound;
	bool forwarded;   /* inbound, and `here` is a pod: only chains before routing judge it */
	bool untracked;   /* our table hides the tunnel's packets from conntrack */
	uint8_t protocol; /* IPPROTO_TCP or IPPROTO_UDP */
	uint16_t port;    /* at the receiver */
	struct ip here, there;
	uint32_t ifindex;
	char dev[IFNAME_LEN_MAX + 1];

	/* The answer: a chain that is certain to drop it. */
	enum cure_tool tool; /* CURE_UNKNOWN: there is none */
	struct firewall_chain chain;
};

int firewall_ports_judge(struct netlink *nl, struct firewall_packet *packets, size_t n,
			 struct err *err);
