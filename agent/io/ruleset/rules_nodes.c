/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that mark the packets for the addresses of Kubernetes Nodes behind NAT, so that the
 * routes of access/gateway.c send them into WireGuard. A route in the main table would also capture
 * the packets that the tunnel itself sends to such an address.
 *
 * Only a tracked flow's original direction is marked. That leaves out VXLAN and WireGuard, which
 * are not tracked, and a connection that has come from outside is answered the way it came. Chain
 * `postrouting` gives the host's own connections its overlay address as their source.
 */
#include "io/ruleset/rows.h"

static void all_nodes(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->nodes);
}

static const struct set_row sets[] = {
	{ "nodes_behind_nat", ALWAYS, all_nodes },
	{ 0 },
};

/* clang-format off */
static const struct row rows[] = {
	{ "nodes_from_pods", "a Node behind NAT", ALWAYS,
	  { { DADDR_IN, .name = "nodes_behind_nat" }, { CT_DIRECTION, IP_CT_DIR_ORIGINAL },
	    { MARK, MARK_NONE }, { SET_MARK, MARK_TO_NODE } } },

	{ "nodes_from_host", "agents do not depend on the tunnel", ALWAYS,
	  { { TCP_DPORT, AGENT }, { ACCEPT } } },
	{ "nodes_from_host", "nor does the kubelet", ALWAYS,
	  { { TCP_DPORT, KUBE_API }, { ACCEPT } } },
	{ "nodes_from_host", "a Node behind NAT", ALWAYS,
	  { { DADDR_IN, .name = "nodes_behind_nat" }, { CT_DIRECTION, IP_CT_DIR_ORIGINAL },
	    { MARK, MARK_NONE }, { SET_MARK, MARK_TO_NODE } } },

	/* They would take the default route while the path to the Node, or our ip rule, is
	 * missing. */
	{ "nodes_finish", "these packets leave only encrypted", ALWAYS,
	  { { MARK, MARK_TO_NODE }, { OIF, WIREGUARD, NOT }, { DROP } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_nodes = { "nodes_", "routes to Nodes", PART(CONNTRACK), rows, sets };
