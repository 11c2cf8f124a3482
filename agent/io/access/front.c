/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for traffic between pods and the internet by way of the front node. They are part of
 * gateway.c's table, whose marks they use. Two conntrack labels say how a flow came about:
 *
 *   CT_LABEL_VISIT  a visitor has come to a published port, so its answers go to the front node
 *   CT_LABEL_EXIT   a pod has left by its exit, so answers may come from the front node
 *
 * WireGuard accepts any address of the internet from the front node, and these are the only two
 * reasons for which such a packet gets any further.
 */
#include "io/access/private.h"

#include "base/array.h"

enum {
	PRIORITY_OF_LEAVING = NF_IP_PRI_MANGLE - 1,   /* before DNAT, and before hub.c */
	PRIORITY_OF_MARKING = NF_IP_PRI_FILTER + 11,  /* after the routes to LANs */
	PRIORITY_OF_KEEPING = NF_IP_PRI_NAT_SRC - 15, /* before anybody masquerades */
};

static const char *set_of(const struct table_draft *draft, const char *stem, uint8_t len)
{
	return arena_printf(draft->pass->arena, "%s%s", stem, len == 4 ? "" : "6");
}

static void add_sets(struct table_draft *draft, const char *stem, struct address_list pods)
{
	FOR_EACH_FAMILY (len, draft->pass->want)
		table_add_set(draft, set_of(draft, stem, len), pods, len);
}

static struct nftnl_rule *match_set(const struct table_draft *draft, uint32_t field,
				    const char *stem, uint8_t len)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_load_ip(rule, field, len);
	nft_look_up(rule, set_of(draft, stem, len), false);
	return rule;
}

static struct nftnl_rule *match_label(const struct table_draft *draft, unsigned label)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_ct_label(rule, label);
	return rule;
}

static struct nftnl_rule *match_links(const struct table_draft *draft, const char *beginning)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_links(rule, NFT_META_IIFNAME, NFT_CMP_EQ, beginning);
	return rule;
}

static void accept_answers(struct table_draft *draft)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_direction(rule, IP_CT_DIR_REPLY);
	table_add_verdict(draft, rule, NF_ACCEPT, "other answers go back as they came");
}

/* Hosts on an IPv6 LAN have public addresses, but rely on their router's firewall. */
static struct prefix_list list_lans(struct table_draft *draft, const struct rtnl_addresses *own)
{
	struct ip_prefix *items = arena_array(draft->pass->arena, own->n, sizeof(*items));
	struct prefix_list list = { 0, items };

	for (size_t i = 0; i < own->n; i++) {
		struct ip_prefix lan = { own->items[i].ip, own->items[i].len };

		lan.ip = ip_prefix_first(lan);
		if (lan.ip.len == 16 && ip_is_public(&lan.ip) &&
		    (list.n == 0 || !ip_prefix_eq(items[list.n - 1], lan)))
			items[list.n++] = lan;
	}
	return list;
}

/* ---- on a pod's node: packets to the internet */

static void add_exit(struct table_draft *draft, struct prefix_list lans)
{
	struct nftnl_rule *rule;

	table_add_chain(draft, "exit");
	table_add_prefixes(draft, IP_DADDR, draft->pass->want->front.inside, NF_ACCEPT,
			   "not the internet");
	table_add_prefixes(draft, IP_DADDR, lans, NF_ACCEPT, "this node's own LAN");
	rule = table_new_rule(draft);
	nft_match_local_destination(rule);
	table_add_verdict(draft, rule, NF_ACCEPT, "this node itself");
	if (draft->pass->want->api_port) {
		rule = table_new_rule(draft);
		nft_match_dport(rule, IPPROTO_TCP, draft->pass->want->api_port);
		nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, true);
		table_add_verdict(draft, rule, NF_ACCEPT, "the Service of Kubernetes' API");
	}
	/* A rule of its own, because it fails for a packet that conntrack calls invalid. */
	rule = table_new_rule(draft);
	nft_add_ct_label(rule, CT_LABEL_EXIT);
	table_add_rule(draft, rule, "its answers will come from the front node");
	rule = table_new_rule(draft);
	nft_set_mark(rule, MARK_TO_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "this pod leaves by the exit");
}

static void add_from_pods(struct table_draft *draft)
{
	struct nftnl_rule *rule;

	add_sets(draft, "senders", draft->pass->want->front.senders);
	table_add_chain(draft, "to_front");
	rule = match_label(draft, CT_LABEL_VISIT);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, false);
	nft_set_mark(rule, MARK_TO_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "a visitor is answered through the front node");
	accept_answers(draft);
	rule = table_new_rule(draft);
	nft_match_mark(rule, MARK_AT_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "a client leaves here");
	FOR_EACH_FAMILY (len, draft->pass->want)
		table_add_goto(draft, match_set(draft, IP_SADDR, "senders", len), "exit",
			       "this pod has an exit");
}

/* ---- on a pod's node: packets from the internet */

static void add_admission(struct table_draft *draft)
{
	struct nftnl_rule *rule;

	table_add_chain(draft, "admit");
	rule = match_label(draft, CT_LABEL_VISIT);
	nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_ESTABLISHED), true);
	table_add_verdict(draft, rule, NF_ACCEPT, "a known visitor");
	table_add_prefixes(draft, IP_SADDR, draft->pass->want->front.inside, NFT_RETURN,
			   "not the internet");
	rule = table_new_rule(draft);
	nft_match_direction(rule, IP_CT_DIR_ORIGINAL);
	nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, false);
	nft_add_ct_label(rule, CT_LABEL_VISIT);
	nft_set_mark(rule, MARK_AT_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "a new visitor");
}

/* The set keeps its name for as long as the target does, and so outlives a restart. */
static void add_publication(struct table_draft *draft, const struct want_publication *publication)
{
	const char *targets = arena_printf(draft->pass->arena, "for_%08x_", publication->id);

	add_sets(draft, targets, publication->local);
	FOR_EACH_FAMILY (len, draft->pass->want)
		for (size_t i = 0; i < publication->n_ports; i++) {
			struct port_range ports = publication->ports[i];
			struct nftnl_rule *rule = table_new_rule(draft);

			nft_match_dports(rule, ports.protocol, ports.to,
					 (uint16_t)(ports.to + ports.last - ports.first));
			nft_load_ip(rule, IP_DADDR, len);
			nft_look_up(rule, set_of(draft, targets, len), false);
			nft_verdict(rule, NFT_JUMP, "admit");
			table_add_rule(draft, rule, "a published port");
		}
}

/* Without WireGuard, any member may send from outside the range, as Services need. */
static void add_from_tunnel(struct table_draft *draft)
{
	const struct want_access *want = draft->pass->want;
	struct nftnl_rule *rule;

	table_add_chain(draft, "from_front");
	FOR_EACH_FAMILY (len, want) {
		rule = table_new_rule(draft);
		nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, access_range(want, len));
		table_add_verdict(draft, rule, NF_ACCEPT, "a pod");
	}
	rule = match_label(draft, CT_LABEL_EXIT);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	table_add_verdict(draft, rule, NF_ACCEPT, "an answer through the exit");
	for (size_t i = 0; i < want->front.n_publications; i++)
		add_publication(draft, &want->front.publications[i]);
	rule = match_label(draft, CT_LABEL_VISIT);
	nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_BIT(IP_CT_RELATED), true);
	table_add_verdict(draft, rule, NF_ACCEPT, "an error about an answer to a visitor");
	rule = table_new_rule(draft);
	nft_match_link(rule, NFT_META_IIFNAME, NFT_CMP_NEQ, WEFT_WG_NAME);
	table_add_verdict(draft, rule, NF_ACCEPT, "not from WireGuard");
	table_add_prefixes(draft, IP_SADDR, want->front.inside, NF_ACCEPT, "not the internet");
	table_add_verdict(draft, table_new_rule(draft), NF_DROP,
			  "the internet reaches only published ports");
}

static void add_keeping(struct table_draft *draft)
{
	static const unsigned labels[] = { CT_LABEL_VISIT, CT_LABEL_EXIT };

	table_add_hook(draft, "keep_source", "nat", NF_INET_POST_ROUTING, PRIORITY_OF_KEEPING);
	FOR_EACH_FAMILY (len, draft->pass->want)
		for (size_t i = 0; i < ARRAY_SIZE(labels); i++) {
			struct nftnl_rule *rule = match_label(draft, labels[i]);

			nft_load_ip(rule, IP_SADDR, len);
			(void)nft_nat(rule, NFT_NAT_SNAT, len == 16);
			table_add_rule(draft, rule, "some hosts masquerade all that they forward");
		}
}

/* This host would send its own errors by its own line, and so tell a visitor its address. */
static void add_discretion(struct table_draft *draft)
{
	struct nftnl_rule *rule;

	table_add_hook(draft, "discretion", "filter", NF_INET_LOCAL_OUT, NF_IP_PRI_FILTER);
	rule = match_label(draft, CT_LABEL_VISIT);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, false);
	table_add_verdict(draft, rule, NF_DROP, "a visitor hears only from the front node");
}

static void add_pod_side(struct table_draft *draft, struct prefix_list lans)
{
	add_exit(draft, lans);
	add_from_pods(draft);
	add_admission(draft);
	add_from_tunnel(draft);
	table_add_hook(draft, "front", "filter", NF_INET_PRE_ROUTING, PRIORITY_OF_MARKING);
	table_add_goto(draft, match_links(draft, "wf"), "to_front", "from a pod");
	table_add_goto(draft, match_links(draft, "weft-"), "from_front", "from another node");
	add_keeping(draft);
	add_discretion(draft);
}

/* ---- where packets leave for the internet */

static void add_own_ports(struct table_draft *draft)
{
	const struct open_ports *open = &draft->pass->open_ports;
	struct nftnl_rule *rule;

	table_add_chain(draft, "leave_to_self");
	rule = table_new_rule(draft);
	nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_INVALID_BIT | NF_CT_STATE_UNTRACKED_BIT,
			  true);
	table_add_verdict(draft, rule, NF_DROP, "it would miss DNAT, and reach this host");
	ports_add_spared(draft, NF_DROP);
	for (size_t i = 0; i < open->n; i++) {
		struct port_range ports = open->items[i].ports;

		rule = table_new_rule(draft);
		nft_match_dports(rule, ports.protocol, ports.first, ports.last);
		nft_set_mark(rule, MARK_AT_GATEWAY);
		table_add_verdict(draft, rule, NF_ACCEPT, "a published port");
	}
	table_add_verdict(draft, table_new_rule(draft), NF_DROP,
			  "an exit reaches its gateway only at published ports");
}

/* What gets no mark here is dropped by table inet weft, or by a client's table. */
static void add_leaving(struct table_draft *draft, struct prefix_list lans)
{
	/* Azure and Oracle serve their machines at addresses that look public. */
	static const struct ip_prefix metadata[] = { { { { 168, 63, 129, 16 }, 4 }, 32 },
						     { { { 192, 0, 0 }, 4 }, 24 } };
	const struct want_front *front = &draft->pass->want->front;
	struct nftnl_rule *rule;

	table_add_chain(draft, "leave");
	table_add_prefixes(draft, IP_DADDR, front->inside, NF_ACCEPT, "not the internet");
	table_add_prefixes(draft, IP_DADDR, (struct prefix_list){ ARRAY_SIZE(metadata), metadata },
			   NF_DROP, "a cloud's metadata service");
	ports_add_own_addresses(draft, "leave_to_self");
	table_add_prefixes(draft, IP_DADDR, lans, NF_DROP, "the gateway's own LAN");
	rule = table_new_rule(draft);
	nft_set_mark(rule, MARK_AT_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "to the internet");
}

static void add_gateway_side(struct table_draft *draft, struct prefix_list lans)
{
	const struct want_access *want = draft->pass->want;
	struct nftnl_rule *rule;

	add_own_ports(draft);
	add_leaving(draft, lans);
	add_sets(draft, "leavers", want->front.leavers);
	table_add_hook(draft, "let_out", "filter", NF_INET_PRE_ROUTING, PRIORITY_OF_LEAVING);
	accept_answers(draft);
	FOR_EACH_FAMILY (len, want) {
		rule = match_set(draft, IP_SADDR, "leavers", len);
		nft_match_links(rule, NFT_META_IIFNAME, NFT_CMP_EQ, "weft-");
		table_add_goto(draft, rule, "leave", "this pod has an exit");
	}
	for (size_t i = 0; i < want->n_clients; i++) {
		if (!want->clients[i].has_exit)
			continue;
		rule = table_new_rule(draft);
		nft_match_link(rule, NFT_META_IIFNAME, NFT_CMP_EQ, want->clients[i].host_if);
		table_add_goto(draft, rule, "leave", "this client has an exit");
	}
}

void front_add_rules(struct table_draft *draft, const struct rtnl_addresses *own)
{
	const struct want_access *want = draft->pass->want;
	struct prefix_list lans = list_lans(draft, own);

	if (want->front.has_entries)
		add_pod_side(draft, lans);
	if (want->front.is_listed || want->n_clients > 0)
		add_gateway_side(draft, lans);
}

void front_let_client_out(struct table_draft *draft, const struct want_client *client)
{
	struct nftnl_rule *rule;

	if (!client->has_exit)
		return;
	rule = table_new_rule(draft);
	nft_match_mark(rule, MARK_AT_GATEWAY);
	table_add_verdict(draft, rule, NF_ACCEPT, "its exit");
}

/* ---- flows whose pod has gained or lost its exit */

static bool is_inside(const struct want_front *front, const struct ip *ip)
{
	for (size_t i = 0; i < front->inside.n; i++)
		if (ip_prefix_has(front->inside.items[i], ip))
			return true;
	return false;
}

/* A flow keeps the source that its first packet got, which is wrong on the other way. A UDP client
 * that goes on sending would never be answered again. */
static bool is_stale(void *arg, const struct conntrack_entry *entry)
{
	const struct want_access *want = arg;
	const struct ip *source = &entry->client.ip;

	if (!ip_prefix_has(access_range(want, source->len), source) ||
	    !address_list_has(want->front.senders, ip_last4(source)))
		return entry->is_exit;
	if (ip_eq(&entry->server.to_ip, source))
		return false;
	return entry->is_exit || (entry->client.protocol == PROTOCOL_UDP &&
				  !is_inside(&want->front, &entry->server.ip));
}

void front_end_stale_flows(struct access_pass *pass, bool had_exit)
{
	struct address_list senders = pass->want->front.senders;
	struct siphash hash;
	uint64_t digest;

	if (!pass->want->is_complete || (!had_exit && senders.n == 0))
		return;
	siphash_init(&hash, (const uint8_t[16]){ 0 });
	for (size_t i = 0; i < senders.n; i++)
		siphash_u64(&hash, senders.items[i]);
	digest = siphash_final(&hash);
	if (digest != pass->io->reviewed_senders &&
	    conntrack_delete(is_stale, (void *)pass->want, access_error(pass)) == 0)
		pass->io->reviewed_senders = digest;
}
