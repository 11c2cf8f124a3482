/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Marks the packets for the addresses of Kubernetes Nodes behind NAT, so that the routes of
 * gateway.c send them into WireGuard. A route in the main table would also capture the packets that
 * the tunnel itself sends to such an address.
 *
 * Only a tracked flow's original direction is marked. That leaves out VXLAN and WireGuard, which
 * are not tracked, and a connection that has come from outside is answered the way it came. Table
 * inet weft gives the host's own connections its overlay address as their source.
 */
#include "io/access/private.h"

#define NODES_SET "nodes"

enum {
	/* A VPN replaces the default route by two routes of length 1. */
	NETWORK_LEN_MIN = 2,
	/* After DNAT, so that a Service leads to a Node too, and after the marks of gateway.c. */
	PRIORITY_OF_MARKING = NF_IP_PRI_FILTER + 20,
};

bool nodes_is_shadowed(struct access_pass *pass, const struct want_gateway *node)
{
	struct rtnl_route route;

	return rtnl_match_route(pass->io->route, node->prefix.ip, &route, NULL) == 0 &&
	       route.dst.len >= NETWORK_LEN_MIN;
}

static void exempt_port(struct table_draft *draft, uint16_t port, const char *comment)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_dport(rule, IPPROTO_TCP, port);
	table_add_verdict(draft, rule, NF_ACCEPT, comment);
}

static void add_marking(struct table_draft *draft)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, NFPROTO_IPV4);
	nft_load_address(rule, IP_DADDR, 4, NFT_REG_1);
	nft_look_up(rule, NODES_SET, false);
	nft_match_direction(rule, IP_CT_DIR_ORIGINAL);
	nft_match_mark(rule, MARK_NONE);
	nft_set_mark(rule, MARK_TO_NODE);
	table_add_rule(draft, rule, "a Node behind NAT");
}

/* The last chain keeps the packets from leaving unencrypted through the default route while the
 * path to the Node, or our ip rule, is missing. */
void nodes_add_rules(struct table_draft *draft, struct address_list addresses)
{
	struct nftnl_rule *rule;

	table_add_set(draft, NODES_SET, addresses, 4);
	table_add_hook(draft, "from_pods", "filter", NF_INET_PRE_ROUTING, PRIORITY_OF_MARKING);
	add_marking(draft);
	table_add_hook(draft, "from_host", "route", NF_INET_LOCAL_OUT, PRIORITY_OF_MARKING);
	exempt_port(draft, draft->pass->want->agent_port, "agents do not depend on the tunnel");
	if (draft->pass->want->api_port)
		exempt_port(draft, draft->pass->want->api_port, "nor does the kubelet");
	add_marking(draft);
	table_add_hook(draft, "finish", "filter", NF_INET_POST_ROUTING, NF_IP_PRI_FILTER);
	rule = table_new_rule(draft);
	nft_match_mark(rule, MARK_TO_NODE);
	nft_match_link(rule, NFT_META_OIFNAME, NFT_CMP_NEQ, WEFT_WG_NAME);
	table_add_verdict(draft, rule, NF_DROP, "these packets leave only encrypted");
}

void nodes_pass(struct access_pass *pass, struct access_report *report)
{
	const struct want_nodes *nodes = &pass->want->nodes;
	uint32_t *addresses = arena_array(pass->arena, nodes->n, sizeof(*addresses));
	struct table_draft draft;
	size_t n = 0;

	for (size_t i = 0; i < nodes->n; i++)
		if (nodes_is_shadowed(pass, &nodes->items[i]))
			report->shadowed[report->n_shadowed++] = ip_to4(&nodes->items[i].prefix.ip);
		else
			addresses[n++] = ip_to4(&nodes->items[i].prefix.ip);
	if (n == 0 && !nodes->is_partial)
		table_remove(pass, &pass->io->nodes_rules);
	if (n == 0)
		return;
	draft = table_begin(pass, &pass->io->nodes_rules);
	nodes_add_rules(&draft, (struct address_list){ n, addresses });
	table_commit(&draft);
}
