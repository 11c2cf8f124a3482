/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects WireGuard clients, such as laptops, to the pod network. One WireGuard device, the hub,
 * serves all clients of this node. Each client also has a veth pair with both ends on the node.
 * Ingress rules pass packets between the hub and the veth's far end before the node's IP stack sees
 * them:
 *
 *   laptop == wf-clients-hub <-- by address --> wf-client00102 = wf0123456789ab -- the node
 *
 * A client's packets thus enter the node through a host veth, exactly like a pod's. A network
 * namespace would achieve the same, but creating one needs CAP_SYS_ADMIN.
 *
 * The far end is the one that would normally be inside the pod.
 */
#include "io/access/private.h"

#include <errno.h>

#include "weft/containers.h"

/* ---- the WireGuard device, with one peer for each client */

static int create_hub(struct access_pass *pass, struct rtnl_link *ret)
{
	struct netlink_batch batch = { .nl = pass->io->route };
	struct nlmsghdr *message =
		rtnl_put_link(&batch, RTM_NEWLINK, 0, WEFT_HUB_NAME, 0, 0, WEFT_HUB_NAME);
	struct nlattr *info;
	int result;

	mnl_attr_put_u32(message, IFLA_MTU, pass->want->hub.mtu);
	info = mnl_attr_nest_start(message, IFLA_LINKINFO);
	mnl_attr_put_strz(message, IFLA_INFO_KIND, "wireguard");
	mnl_attr_nest_end(message, info);
	result = netlink_batch_finish(&batch, &pass->err);
	if (result == -EOPNOTSUPP)
		return err_refuse(&pass->err, EOPNOTSUPP,
				  "the kernel has no WireGuard; try 'modprobe wireguard'");
	return result < 0 ? result : rtnl_get_link(pass->io->route, WEFT_HUB_NAME, ret, &pass->err);
}

struct wg_entries {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct wg_entry *items;
};

static void add_entry(void *arg, const struct wg_entry *entry)
{
	struct wg_entries *list = arg;

	*VEC_PUSH(list->items, list->n, list->cap) = *entry;
}

/* Finds the entry with the same public key and allowed IP as `like`. If `like` has no allowed IP,
 * any entry with that key matches. */
static const struct wg_entry *find_entry(const struct wg_entries *list, const struct wg_entry *like)
{
	for (size_t i = 0; i < list->n; i++)
		if (memcmp(&list->items[i].pk, &like->pk, sizeof(like->pk)) == 0 &&
		    (!like->allowed.ip.len || ip_prefix_eq(list->items[i].allowed, like->allowed)))
			return &list->items[i];
	return NULL;
}

static struct wg_entries list_wanted(const struct want_access *want)
{
	struct wg_entries wanted = { 0 };

	for (size_t i = 0; i < want->n_clients; i++)
		FOR_EACH_FAMILY (len, want) {
			struct ip ip = access_pod_address(want, want->clients[i].ip, len);

			add_entry(&wanted, &(struct wg_entry){ want->clients[i].key,
							       ip_prefix_of_host(ip) });
		}
	return wanted;
}

/* A peer with a wrong allowed IP is removed and then added again with the right ones. */
static void repair_peers(struct access_pass *pass, uint32_t hub, const struct wg_entries *have)
{
	struct wg_entries wanted = list_wanted(pass->want), changes = { 0 };

	for (size_t i = 0; i < have->n; i++)
		if (!find_entry(&wanted, &have->items[i]))
			add_entry(&changes,
				  &(struct wg_entry){ have->items[i].pk, .remove = true });
	for (size_t i = 0; i < wanted.n; i++)
		if (changes.n > 0 || !find_entry(have, &wanted.items[i]))
			add_entry(&changes, &wanted.items[i]);
	for (size_t done = 0, n; done < changes.n; done += n)
		(void)wg_write_peers(&pass->io->wg, hub, changes.n - done, changes.items + done, &n,
				     access_error(pass));
	free(wanted.items);
	free(changes.items);
}

static void repair_hub(struct access_pass *pass, uint32_t hub, struct wg_entries *ret_peers)
{
	struct wg_socket *wg = &pass->io->wg;
	struct wg_device device;

	if (wg_connect(wg, &pass->err) < 0 ||
	    wg_read(wg, hub, &device, add_entry, netlink_clear_list, ret_peers, &pass->err) < 0)
		return;
	if (!wg_device_is(&device, &pass->want->hub))
		(void)wg_write_device(wg, hub, &pass->want->hub, &pass->err);
	repair_peers(pass, hub, ret_peers);
}

/* ---- the destinations that a client may reach; Weft's main table then applies the policies */

/* Only a query with a conntrack entry is redirected to weft-dns. Any other would reach whatever
 * listens on the node's own port 53. */
static struct nftnl_rule *match_query(const struct table_draft *draft,
				      const struct want_client *client, uint8_t protocol)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ,
			 ip_prefix_of_host(ip_from4(access_name_server(client->ip))));
	nft_match_dport(rule, protocol, 53);
	nft_match_direction(rule, IP_CT_DIR_ORIGINAL);
	return rule;
}

static void allow_prefix(struct table_draft *draft, struct ip_prefix prefix, const char *comment)
{
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, prefix);
	table_add_verdict(draft, rule, NF_ACCEPT, comment);
}

static void add_destinations(struct table_draft *draft, const struct want_client *client)
{
	const struct want_access *want = draft->pass->want;
	struct nftnl_rule *rule;

	table_add_chain(draft, client->host_if);
	rule = table_new_rule(draft);
	nft_match_direction(rule, IP_CT_DIR_REPLY);
	table_add_verdict(draft, rule, NF_ACCEPT, "answers");
	table_add_verdict(draft, match_query(draft, client, IPPROTO_UDP), NF_ACCEPT, "DNS");
	table_add_verdict(draft, match_query(draft, client, IPPROTO_TCP), NF_ACCEPT, "DNS");
	front_let_client_out(draft, client);
	for (size_t i = 0; i < client->n_routes; i++)
		allow_prefix(draft, client->routes[i], "a route of its networks");
	FOR_EACH_FAMILY (len, want) {
		rule = table_new_rule(draft);
		table_match_node(rule, IP_DADDR, access_range(want, len));
		table_add_verdict(draft, rule, NF_DROP, "a client does not reach nodes");
		allow_prefix(draft, access_range(want, len), "pods");
	}
	table_add_verdict(draft, table_new_rule(draft), NF_DROP,
			  "a client reaches only its networks and their routes");
}

static void add_dns(struct table_draft *draft, const struct want_client *client, uint8_t protocol)
{
	struct nftnl_rule *rule = match_query(draft, client, protocol);

	nft_match_link(rule, NFT_META_IIFNAME, NFT_CMP_EQ, client->host_if);
	nft_translate_destination(rule, ip_from4(draft->pass->want->overlay_ip), WEFT_DNS_PORT);
	table_add_rule(draft, rule, "a client asks weft-dns");
}

/* Writes the rules that limit what each client can reach. They check the destination before DNAT.
 * Afterwards, a packet for a node's host port would look like one for a pod and be accepted,
 * which could let the client reach a container outside its own networks. */
void hub_add_rules(struct table_draft *draft)
{
	const struct want_access *want = draft->pass->want;

	for (size_t i = 0; i < want->n_clients; i++)
		add_destinations(draft, &want->clients[i]);
	table_add_hook(draft, "from_clients", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_MANGLE);
	for (size_t i = 0; i < want->n_clients; i++) {
		struct nftnl_rule *rule = table_new_rule(draft);

		nft_match_link(rule, NFT_META_IIFNAME, NFT_CMP_EQ, want->clients[i].host_if);
		nft_verdict(rule, NFT_GOTO, want->clients[i].host_if);
		table_add_rule(draft, rule, "a client");
	}
	table_add_hook(draft, "dns", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST - 10);
	for (size_t i = 0; i < want->n_clients; i++) {
		add_dns(draft, &want->clients[i], IPPROTO_UDP);
		add_dns(draft, &want->clients[i], IPPROTO_TCP);
	}
}

static void write_rules(struct access_pass *pass)
{
	struct table_draft draft = table_begin(pass, &pass->io->hub_rules);

	if (pass->want->is_kubernetes)
		hub_kube_add_rules(&draft);
	else
		hub_add_rules(&draft);
	table_commit(&draft);
}

/* ---- forwarding between the WireGuard device and the veths */

static const struct rtnl_link *far_end_of(struct access_pass *pass,
					  const struct want_client *client)
{
	return rtnl_link_named(&pass->links,
			       arena_printf(pass->arena, WEFT_CLIENT_LINK(client->ip)));
}

/* Giving `fwd` a next-hop address makes it use the neighbour layer, which adds or removes the
 * Ethernet header as needed. Neither link uses ARP, so the address itself does not matter. */
static void add_forwarding(struct table_draft *draft, const struct want_client *client,
			   uint32_t field, const struct rtnl_link *to)
{
	FOR_EACH_FAMILY (len, draft->pass->want) {
		struct ip ip = access_pod_address(draft->pass->want, client->ip, len);
		struct nftnl_rule *rule = table_new_rule(draft);
		struct nftnl_expr *expr;

		table_match_frame(rule, len);
		table_match_address(rule, field, NFT_CMP_EQ, ip);
		nft_load_constant(rule, &to->ifindex, sizeof(to->ifindex));
		nft_load_address(rule, field, len, NFT_REG_2);
		expr = nft_add_expr(rule, "fwd");
		nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_SREG_DEV, NFT_REG_1);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_SREG_ADDR, NFT_REG_2);
		nftnl_expr_set_u32(expr, NFTNL_EXPR_FWD_NFPROTO,
				   len == 4 ? NFPROTO_IPV4 : NFPROTO_IPV6);
		table_add_rule(draft, rule, field == IP_SADDR ? "from a client" : "to a client");
	}
}

static void write_wiring(struct access_pass *pass, const struct rtnl_link *hub)
{
	struct table_draft draft = table_begin(pass, &pass->io->hub_wiring);

	table_add_ingress(&draft, hub);
	for (size_t i = 0; i < pass->want->n_clients; i++) {
		const struct want_client *client = &pass->want->clients[i];
		const struct rtnl_link *far_end = far_end_of(pass, client);

		if (!far_end)
			continue;
		access_raise_link(pass, far_end);
		draft.chain = hub->name;
		add_forwarding(&draft, client, IP_SADDR, far_end);
		table_add_ingress(&draft, far_end);
		add_forwarding(&draft, client, IP_DADDR, hub);
		table_add_verdict(&draft, table_new_rule(&draft), NF_DROP, "nothing else");
	}
	draft.chain = hub->name;
	table_add_verdict(&draft, table_new_rule(&draft), NF_DROP, "nothing else");
	table_commit(&draft);
}

/* ---- bringing the kernel in line with the list of clients */

static void report_handshakes(struct access_pass *pass, const struct wg_entries *peers,
			      struct access_report *report)
{
	for (size_t i = 0; i < pass->want->n_clients; i++) {
		const struct want_client *client = &pass->want->clients[i];
		const struct wg_entry *peer = find_entry(peers, &(struct wg_entry){ client->key });

		if (far_end_of(pass, client))
			report->handshakes[report->n_handshakes++] =
				(struct client_handshake){ client->ip,
							   peer ? peer->handshake_s : 0 };
	}
}

/* WireGuard peers are updated first, so that a removed client loses access even if a later step
 * fails. A new client's packets are forwarded only once its restrictions are in place. */
void hub_pass(struct access_pass *pass, struct access_report *report)
{
	const struct rtnl_link *found = rtnl_link_named(&pass->links, WEFT_HUB_NAME);
	struct rtnl_link hub = found ? *found : (struct rtnl_link){ 0 };
	struct wg_entries peers = { 0 };

	if (pass->want->n_clients == 0) {
		table_remove(pass, &pass->io->hub_wiring);
		if (found)
			access_remove_link(pass, found);
		table_remove(pass, &pass->io->hub_rules);
		return;
	}
	if (!found && create_hub(pass, &hub) < 0)
		return;
	repair_hub(pass, hub.ifindex, &peers);
	write_rules(pass);
	if (pass->err.code == 0)
		write_wiring(pass, &hub);
	if (pass->err.code == 0)
		access_raise_link(pass, &hub);
	if (pass->err.code == EADDRINUSE)
		host_port_taken("udp", pass->want->hub.port, &pass->err);
	if (pass->err.code == 0)
		report_handshakes(pass, &peers, report);
	free(peers.items);
}
