/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that confine the pods with an exit. They let a packet pass only if it is for another
 * pod, or if rules_routes.c or rules_front.c has marked it. Whenever those subjects are missing, as
 * on a host that has booted without a ledger, such a pod therefore reaches nothing outside.
 */
#include "io/ruleset/rows.h"

static void all_pods(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->exit.pods);
}

static void all_nodes(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->exit.nodes);
}

static const struct set_row sets[] = {
	{ "exit_pods", DUAL, all_pods },
	{ "exit_nodes", ALWAYS, all_nodes },
	{ 0 },
};

static const struct chain_row chains[] = {
	{ { "exit_from_pods" }, ALWAYS },
	{ { "exit_to_host" }, ALWAYS },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "exit_confine", "this pod has an exit", DUAL,
	  { { SADDR_IN, .name = "exit_pods" }, { IIF, VETH },
	    { GOTO, .name = "exit_from_pods" } } },

	{ "exit_from_pods", "answers, also those of a host port", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "exit_from_pods", "through the front node, or a gateway", ALWAYS,
	  { { MARK, MARK_TO_GATEWAY }, { ACCEPT } } },
	{ "exit_from_pods", "this node's root has agreed", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { ACCEPT } } },
	{ "exit_from_pods", "its host", DUAL,
	  { { DADDR, OVERLAY_IP }, { GOTO, .name = "exit_to_host" } } },
	{ "exit_from_pods", "a host port or a Service", ALWAYS,
	  { { CT_STATUS, IPS_DST_NAT }, { GOTO, .name = "exit_to_host" } } },
	{ "exit_from_pods", "other pods", DUAL,
	  { { DADDR, RANGE }, { ACCEPT } } },
	{ "exit_from_pods", "a pod and its gateway find each other", IPV6,
	  { { NEIGHBOUR_DISCOVERY }, { ACCEPT } } },
	{ "exit_from_pods", "a Kubernetes Node", ALWAYS,
	  { { DADDR_IN, .name = "exit_nodes" }, { ACCEPT } } },
	{ "exit_from_pods", "a Kubernetes Node", KUBERNETES | IPV6,
	  { { DADDR_IN, NFT_MEMBERS }, { ACCEPT } } },
	{ "exit_from_pods", "a Kubernetes Node", KUBERNETES | IPV6 | ENCRYPTION,
	  { { DADDR_IN, NFT_ENCRYPTED_NODES }, { ACCEPT } } },
	{ "exit_from_pods", "this Node", KUBERNETES,
	  { { TO_THIS_HOST }, { ACCEPT } } },
	{ "exit_from_pods", "a pod with an exit needs a route for this", ALWAYS,
	  { { DROP } } },

	{ "exit_to_host", "Services and Nodes stay open", KUBERNETES,
	  { { ACCEPT } } },
	{ "exit_to_host", "names", NAMES | DUAL,
	  { { TO_WEFT_DNS, IPPROTO_UDP }, { DADDR, OVERLAY_IP }, { ACCEPT } } },
	{ "exit_to_host", "names", NAMES | DUAL,
	  { { TO_WEFT_DNS, IPPROTO_TCP }, { DADDR, OVERLAY_IP }, { ACCEPT } } },
	{ "exit_to_host", "ping", DUAL,
	  { { PING }, { DADDR, OVERLAY_IP }, { ACCEPT } } },
	{ "exit_to_host", "a pod with an exit needs a route for this", ALWAYS,
	  { { DROP } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_exit = { "exit_", "exits", PART(CONNTRACK), rows, sets, chains };
