/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Confines the WireGuard clients of a Kubernetes Node to their namespaces. Unlike container
 * networks, namespaces are open to each other by default, so each client has a set of the pods that
 * it may talk to. Weft's main table then applies the policies, as it does for any pod.
 *
 * The rules run after kube-proxy's DNAT. A Service is therefore open exactly if its pods are, and
 * we need not know any Service.
 */
#include "io/access/private.h"

enum { DNS_PORT = 53 };
static const uint8_t dns_protocols[] = { IPPROTO_UDP, IPPROTO_TCP };

static const char *set_name(struct table_draft *draft, const char *owner, uint8_t len)
{
	return arena_printf(draft->pass->arena, "pods%s_of_%s", len == 4 ? "" : "6", owner);
}

static void add_sets(struct table_draft *draft, const char *owner, struct address_list pods)
{
	FOR_EACH_FAMILY (len, draft->pass->want)
		table_add_set(draft, set_name(draft, owner, len), pods, len);
}

static struct nftnl_rule *match_link(const struct table_draft *draft, uint32_t key,
				     const struct want_client *client)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_link(rule, key, NFT_CMP_EQ, client->host_if);
	return rule;
}

static void match_pods(struct table_draft *draft, struct nftnl_rule *rule, uint32_t field,
		       const char *owner, uint8_t len)
{
	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ,
			  len == 4 ? NFPROTO_IPV4 : NFPROTO_IPV6);
	nft_load_address(rule, field, len, NFT_REG_1);
	nft_look_up(rule, set_name(draft, owner, len), false);
}

/* We take the port from before DNAT, since some DNS servers listen on another. */
static void allow_dns(struct table_draft *draft, uint8_t len, uint8_t protocol)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	match_pods(draft, rule, IP_DADDR, "dns", len);
	nft_match_meta_u8(rule, NFT_META_L4PROTO, NFT_CMP_EQ, protocol);
	nftnl_expr_set_u8(nft_load_ct(rule, NFT_CT_PROTO_DST, NFT_REG_1), NFTNL_EXPR_CT_DIR,
			  IP_CT_DIR_ORIGINAL);
	nft_compare(rule, NFT_CMP_EQ, &(uint16_t){ htons(DNS_PORT) }, sizeof(uint16_t));
	table_add_verdict(draft, rule, NF_ACCEPT, "the cluster's DNS");
}

static void add_destinations(struct table_draft *draft, const struct want_client *client)
{
	struct nftnl_rule *rule;

	add_sets(draft, client->host_if, client->pods);
	table_add_chain(draft, client->host_if);
	FOR_EACH_FAMILY (len, draft->pass->want) {
		rule = table_new_rule(draft);
		match_pods(draft, rule, IP_DADDR, client->host_if, len);
		table_add_verdict(draft, rule, NFT_RETURN, "the pods of its namespaces");
		for (size_t i = 0; i < sizeof(dns_protocols); i++)
			allow_dns(draft, len, dns_protocols[i]);
	}
	front_let_client_out(draft, client);
	for (size_t i = 0; i < client->n_routes; i++) {
		rule = table_new_rule(draft);
		nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, client->routes[i]);
		table_add_verdict(draft, rule, NF_ACCEPT, "a route of its namespace");
	}
	table_add_verdict(draft, table_new_rule(draft), NF_DROP,
			  "a client reaches only its namespaces and their routes");
}

static void add_forwarding(struct table_draft *draft, const struct want_client *client)
{
	struct nftnl_rule *rule = match_link(draft, NFT_META_IIFNAME, client);

	nft_verdict(rule, NFT_JUMP, client->host_if);
	table_add_rule(draft, rule, "from a client");
}

static void add_sources(struct table_draft *draft, const struct want_client *client)
{
	FOR_EACH_FAMILY (len, draft->pass->want) {
		struct nftnl_rule *rule = match_link(draft, NFT_META_OIFNAME, client);

		match_pods(draft, rule, IP_SADDR, client->host_if, len);
		table_add_verdict(draft, rule, NF_ACCEPT, "the pods of its namespaces");
	}
	table_add_verdict(draft, match_link(draft, NFT_META_OIFNAME, client), NF_DROP,
			  "only the pods of its namespaces reach a client");
}

/* NodeLocal DNS takes over the DNS Service's address, and turns conntrack off for it. */
static void add_host(struct table_draft *draft, const struct want_client *client)
{
	for (size_t i = 0; i < sizeof(dns_protocols); i++) {
		struct nftnl_rule *rule = match_link(draft, NFT_META_IIFNAME, client);

		nft_match_dport(rule, dns_protocols[i], DNS_PORT);
		nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_UNTRACKED_BIT, true);
		table_add_verdict(draft, rule, NF_ACCEPT, "NodeLocal DNS");
	}
	table_add_verdict(draft, match_link(draft, NFT_META_IIFNAME, client), NF_DROP,
			  "a client does not reach nodes");
}

static void add_hook(struct table_draft *draft, const char *name, uint32_t hook)
{
	struct nftnl_rule *rule;

	table_add_hook(draft, name, "filter", hook, NF_IP_PRI_FILTER - 1);
	rule = table_new_rule(draft);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	table_add_verdict(draft, rule, NF_ACCEPT, "answers");
}

/* Between two clients, both the sender's and the receiver's namespaces must agree. */
void hub_kube_add_rules(struct table_draft *draft)
{
	const struct want_access *want = draft->pass->want;

	add_sets(draft, "dns", want->dns_pods);
	for (size_t i = 0; i < want->n_clients; i++)
		add_destinations(draft, &want->clients[i]);
	add_hook(draft, "forward", NF_INET_FORWARD);
	for (size_t i = 0; i < want->n_clients; i++)
		add_forwarding(draft, &want->clients[i]);
	for (size_t i = 0; i < want->n_clients; i++)
		add_sources(draft, &want->clients[i]);
	add_hook(draft, "input", NF_INET_LOCAL_IN);
	for (size_t i = 0; i < want->n_clients; i++)
		add_host(draft, &want->clients[i]);
}
