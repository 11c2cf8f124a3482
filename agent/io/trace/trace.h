/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder is the kernel's side of `weftctl trace`. It finds out what happens to a real packet
 * on this node. A temporary nftables table marks a few packets of one flow, and the kernel then
 * reports each rule that they match, in the tables of all programs. A route lookup shows where they
 * go next. daemon/capture.c passes the results to the core, which compares those of both nodes.
 */
#include "base/bytes.h"
#include "base/err.h"
#include "core/api/action.h"
#include "core/api/k8s_objects.h"
#include "core/api/message.h"
#include "io/netlink/netlink.h"

/* ---- following a packet (nftrace.c) */

/*
 * Follows one packet of a flow through all nftables chains of this node, and does the same for one
 * tunnel packet that encapsulates the flow. We set the nftrace flag on these packets, which makes
 * the kernel report each rule that they match. Reports about packets that other programs are
 * tracing are ignored.
 */

struct nftrace_header {
	size_t len;
	uint8_t data[64]; /* the packet's IP and transport headers; untrusted */
};

struct nftrace_followed {
	uint32_t id; /* the kernel's trace ID for the packet, or 0 if we are not following one */
	/* What happened to the packet. The caller fills in the addresses and ports from `first` and
	 * `last`, the packet's headers when it was first and last seen. */
	struct packet_trace packet_trace;
	struct nftrace_header first, last;
	/* The packet's output device at the last netfilter hook where it was seen. */
	char out[IFNAME_LEN_MAX + 1];
	uint32_t mark;  /* the firewall mark with which the kernel has routed the packet */
	uint64_t chain; /* the ID of the network policy chain that dropped the packet, or 0 */
	enum direction direction;
};

struct nftrace {
	struct netlink nl, reports;
	struct nftrace_followed packet, tunnel;
	bool legacy, lossy; /* whether iptables-legacy is in use; whether reports were lost */
};

/* Starts tracing the flow in `want`. If this fails, there is no need to call nftrace_close(). */
int nftrace_open(struct nftrace *capture, const struct want_capture *want, struct err *err);
/* Processes the kernel's trace reports without blocking. Returns false if more remain to be
 * read. */
bool nftrace_read(struct nftrace *capture);
void nftrace_close(struct nftrace *capture);

/* Removes the temporary table (inet weft_trace) if an earlier capture has left it behind. */
void nftrace_sweep(struct netlink *nl);

/* ---- a rule as text (print.c) */

/*
 * Formats another program's rule much as nft would, so that `weftctl trace` can show it.
 * libnftables is too large for the agent, so we handle only what firewalls commonly test: devices,
 * addresses, protocols, ports and states. Anything else is shown as "...". Since the text may be
 * incomplete, it is for display only, and must never be used in a command.
 */

/* Writes the rule's text to seen->rule, and records in `seen` whether the text is incomplete and
 * whether the rule tests a port. `expressions` is the rule's NFTA_RULE_EXPRESSIONS, or NULL. `six`
 * is true if the traced packet was IPv6. */
void trace_print_rule(struct packet_trace *seen, const struct nlattr *expressions, bool six);

/* ---- the route of a flow (route_lookup.c) */

/*
 * Asks the kernel how it would forward a flow, without sending a packet. This checks the route, the
 * output device and the neighbour entry. If the route leads into the tunnel, it also checks the FDB
 * entry and the underlay route.
 */

/* Checks the paths towards flow->to, for a packet with this firewall mark, and towards flow->from.
 * If the kernel cannot be queried about a path, its state is ROUTE_LOOKUP_NONE. */
void route_lookup_check(const struct flow *flow, uint32_t mark, struct route_lookup *ret_onward,
			struct route_lookup *ret_back);

/* ---- a test packet (send_probe.c) */

enum { SEND_PROBE_MS = 100 }; /* the interval between test packets */

/* Sends a TCP SYN, a UDP datagram or an echo request with `len` bytes of data. A SYN carries as
 * much of the data as fits (RFC 7413). Returns 0 or a negative errno, which is -EADDRNOTAVAIL if
 * flow->from is not a local address. If `ret_fd` is not NULL, it receives the socket (or -1), which
 * the caller must close even after a failure. */
int send_probe(const struct flow *flow, uint16_t len, int *ret_fd);
