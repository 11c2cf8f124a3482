/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules for WireGuard clients: what each may reach, and the wiring that passes its packets
 * between the hub and its veth pair (access/hub.c). The policies then apply as to any pod.
 *
 * On a plain machine the rules check the destination before DNAT. Afterwards, a packet for a host
 * port would look like one for a pod, and could reach a container outside the client's networks.
 *
 * Unlike those networks, Kubernetes' namespaces are open to each other by default, so on a Node
 * each client has a set of the pods that it may talk to. There the rules run after kube-proxy's
 * DNAT. A Service is therefore open exactly if its pods are, and we need not know any Service.
 */
#include "io/ruleset/rows.h"

#include "weft/net.h"

/* ---- the lists */

static void each_client(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_clients; i++)
		instances_add_device(list, settings->access->clients[i].host_if)->pods =
			settings->access->clients[i].pods;
}

static void each_name_server(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_clients; i++) {
		const struct want_client *client = &settings->access->clients[i];

		instances_add_device(list, client->host_if)->prefix =
			ip_prefix_of_host(ip_from4(access_name_server(client->ip)));
	}
}

static void each_route(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_clients; i++) {
		const struct want_client *client = &settings->access->clients[i];

		for (size_t k = 0; k < client->n_routes; k++)
			instances_add_device(list, client->host_if)->prefix = client->routes[k];
	}
}

static void all_dns_pods(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_pods(list, settings->access->dns_pods);
}

void rules_each_hub(const struct ruleset_settings *settings, struct instances *list)
{
	if (rtnl_link_named(settings->links, WEFT_HUB_NAME))
		instances_add_device(list, WEFT_HUB_NAME);
}

static const struct rtnl_link *find_far_end(const struct ruleset_settings *settings, uint32_t ip)
{
	char name[IFNAME_LEN_MAX + 1];

	snprintf(name, sizeof(name), WEFT_CLIENT_LINK(ip));
	return rtnl_link_named(settings->links, name);
}

void rules_each_far_end(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->n_clients; i++) {
		const struct rtnl_link *far_end =
			find_far_end(settings, settings->access->clients[i].ip);

		if (far_end)
			instances_add_device(list, far_end->name);
	}
}

static void add_wires(const struct ruleset_settings *settings, bool to_hub, struct instances *list)
{
	const struct rtnl_link *hub = rtnl_link_named(settings->links, WEFT_HUB_NAME);

	for (size_t i = 0; hub && i < settings->access->n_clients; i++) {
		uint32_t ip = settings->access->clients[i].ip;
		const struct rtnl_link *far_end = find_far_end(settings, ip);

		if (!far_end)
			continue;
		FOR_EACH_FAMILY (len, settings) {
			struct instance *it =
				instances_add_device(list, to_hub ? far_end->name : hub->name);

			it->prefix = ip_prefix_of_host(ruleset_ip_of(settings, ip, len));
			it->to_ifindex = to_hub ? hub->ifindex : far_end->ifindex;
		}
	}
}

static void each_wire_from_hub(const struct ruleset_settings *settings, struct instances *list)
{
	add_wires(settings, false, list);
}

static void each_wire_to_hub(const struct ruleset_settings *settings, struct instances *list)
{
	add_wires(settings, true, list);
}

/* ---- the sets, chains and rules */

static const struct set_row sets[] = {
	{ "client_*_pods", KUBERNETES | DUAL, each_client },
	{ "client_dns_pods", KUBERNETES | DUAL, all_dns_pods },
	{ 0 },
};

static const struct chain_row chains[] = {
	{ { "client_*" }, ALWAYS, each_client },
	{ { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "client_prerouting", "a client", ALWAYS,
	  { { IIF, ITS_DEVICE }, { GOTO, .name = "client_*" } }, each_client },

	{ "client_*", "answers", PLAIN_MACHINE,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } }, each_client },
	/* Only a query with a conntrack entry is redirected to weft-dns. Any other would reach
	 * whatever listens on the node's own port 53. */
	{ "client_*", "DNS", PLAIN_MACHINE,
	  { { DADDR, ITS }, { TO_PORT_53, IPPROTO_UDP }, { CT_DIRECTION, IP_CT_DIR_ORIGINAL },
	    { ACCEPT } }, each_name_server },
	{ "client_*", "DNS", PLAIN_MACHINE,
	  { { DADDR, ITS }, { TO_PORT_53, IPPROTO_TCP }, { CT_DIRECTION, IP_CT_DIR_ORIGINAL },
	    { ACCEPT } }, each_name_server },
	/* Between two clients, both the sender's and the receiver's namespaces must agree. */
	{ "client_*", "the pods of its namespaces", KUBERNETES | DUAL,
	  { { DADDR_IN, .name = "client_*_pods" }, { RETURN } }, each_client },
	{ "client_*", "the cluster's DNS", KUBERNETES | DUAL,
	  { { DADDR_IN, .name = "client_dns_pods" }, { ASKED_PORT_53, IPPROTO_UDP }, { ACCEPT } },
	  each_client },
	{ "client_*", "the cluster's DNS", KUBERNETES | DUAL,
	  { { DADDR_IN, .name = "client_dns_pods" }, { ASKED_PORT_53, IPPROTO_TCP }, { ACCEPT } },
	  each_client },
	{ "client_*", "its exit", ALWAYS,
	  { { MARK, MARK_AT_GATEWAY }, { ACCEPT } }, rules_each_client_with_exit },
	{ "client_*", "one of its routes", ALWAYS,
	  { { DADDR, ITS }, { ACCEPT } }, each_route },
	{ "client_*", "a client does not reach nodes", PLAIN_MACHINE | DUAL,
	  { { DADDR, RANGE }, { TO_OVERLAY_IP }, { DROP } }, each_client },
	{ "client_*", "pods", PLAIN_MACHINE | DUAL,
	  { { DADDR, RANGE }, { ACCEPT } }, each_client },
	{ "client_*", "a client reaches only its networks and their routes", PLAIN_MACHINE,
	  { { DROP } }, each_client },
	{ "client_*", "a client reaches only its namespaces and their routes", KUBERNETES,
	  { { DROP } }, each_client },

	{ "client_dns", "a client asks weft-dns", ALWAYS,
	  { { DADDR, ITS }, { TO_PORT_53, IPPROTO_UDP }, { IIF, ITS_DEVICE },
	    { DNAT_TO_WEFT_DNS, OVERLAY_IP } }, each_name_server },
	{ "client_dns", "a client asks weft-dns", ALWAYS,
	  { { DADDR, ITS }, { TO_PORT_53, IPPROTO_TCP }, { IIF, ITS_DEVICE },
	    { DNAT_TO_WEFT_DNS, OVERLAY_IP } }, each_name_server },

	{ "client_forward", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	{ "client_forward", "from a client", ALWAYS,
	  { { IIF, ITS_DEVICE }, { JUMP, .name = "client_*" } }, each_client },
	{ "client_forward", "the pods of its namespaces", DUAL,
	  { { OIF, ITS_DEVICE }, { SADDR_IN, .name = "client_*_pods" }, { ACCEPT } }, each_client },
	{ "client_forward", "only the pods of its namespaces reach a client", ALWAYS,
	  { { OIF, ITS_DEVICE }, { DROP } }, each_client },

	{ "client_input", "answers", ALWAYS,
	  { { CT_DIRECTION, IP_CT_DIR_REPLY }, { ACCEPT } } },
	/* NodeLocal DNS takes over the DNS Service's address, and turns conntrack off for it. */
	{ "client_input", "NodeLocal DNS", ALWAYS,
	  { { IIF, ITS_DEVICE }, { TO_PORT_53, IPPROTO_UDP }, { CT_UNTRACKED }, { ACCEPT } },
	  each_client },
	{ "client_input", "NodeLocal DNS", ALWAYS,
	  { { IIF, ITS_DEVICE }, { TO_PORT_53, IPPROTO_TCP }, { CT_UNTRACKED }, { ACCEPT } },
	  each_client },
	{ "client_input", "a client does not reach nodes", ALWAYS,
	  { { IIF, ITS_DEVICE }, { DROP } }, each_client },

	{ "client_from_*", "from a client", ALWAYS,
	  { { SADDR, ITS }, { FORWARD_TO_IT, IP_SADDR } }, each_wire_from_hub },
	{ "client_from_*", "nothing else", ALWAYS,
	  { { DROP } }, rules_each_hub },
	{ "client_to_*", "to a client", ALWAYS,
	  { { DADDR, ITS }, { FORWARD_TO_IT, IP_DADDR } }, each_wire_to_hub },
	{ "client_to_*", "nothing else", ALWAYS,
	  { { DROP } }, rules_each_far_end },
	{ 0 },
};
/* clang-format on */

const struct subject rules_clients = {
	"client_", "WireGuard clients", NAT_PARTS | PART(FORWARD), rows, sets, chains,
};
