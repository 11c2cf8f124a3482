/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects WireGuard clients, such as laptops, to the pod network. One WireGuard device, the hub,
 * serves all clients of this node. Each client also has a veth pair with both ends on the node.
 * Ingress rules (ruleset/rules_clients.c) pass packets between the hub and the veth's far end
 * before the node's IP stack sees them:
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

/* ---- bringing the kernel in line with the list of clients */

static const struct rtnl_link *far_end_of(struct access_pass *pass,
					  const struct want_client *client)
{
	return rtnl_link_named(pass->links,
			       arena_printf(pass->arena, WEFT_CLIENT_LINK(client->ip)));
}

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

/* A removed client loses access here, even if a later step fails. */
void hub_prepare(struct access_pass *pass, struct access_report *report)
{
	const struct rtnl_link *found = rtnl_link_named(pass->links, WEFT_HUB_NAME);
	struct rtnl_link hub = found ? *found : (struct rtnl_link){ 0 };
	struct wg_entries peers = { 0 };

	if (pass->want->n_clients == 0 && found)
		access_remove_link(pass, found);
	if (pass->want->n_clients == 0 || (!found && create_hub(pass, &hub) < 0))
		return;
	repair_hub(pass, hub.ifindex, &peers);
	report_handshakes(pass, &peers, report);
	free(peers.items);
}

void hub_open(struct access_pass *pass)
{
	const struct rtnl_link *hub = rtnl_link_named(pass->links, WEFT_HUB_NAME), *far_end;

	if (!hub || pass->err.code ||
	    features_check(ruleset_settings(pass->io->ruleset), SUBJECT_CLIENTS, &pass->err) < 0)
		return;
	for (size_t i = 0; i < pass->want->n_clients; i++)
		if ((far_end = far_end_of(pass, &pass->want->clients[i])))
			access_raise_link(pass, far_end);
	access_raise_link(pass, hub);
	if (pass->err.code == EADDRINUSE)
		host_port_taken("udp", pass->want->hub.port, &pass->err);
}
