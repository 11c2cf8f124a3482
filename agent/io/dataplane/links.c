/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates and repairs the VXLAN device, repairs the host veths, and enables forwarding on the
 * host's interfaces.
 *
 * This code runs only in audits.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/if_link.h>
#include <string.h>

#include "base/text.h"
#include "base/vec.h"
#include "io/dataplane/dataplane.h"
#include "weft/net.h"

/* The tunnel uses loose reverse path filtering (rp_filter = 2). A packet needs some route back to
 * its source, which rules out pod addresses that no node owns. Strict mode (1) requires that route
 * to use the same device, and would drop packets whenever a peer switches between VXLAN and
 * WireGuard a moment before we do. Turning the filter off (0) can also result in strict mode,
 * because the kernel uses the larger of this value and conf.all.rp_filter. */
enum { TUNNEL_SETTINGS = 2 };
static const struct rtnl_setting tunnel_settings[TUNNEL_SETTINGS] = {
	{ IPV4_DEVCONF_FORWARDING, 1 },
	{ IPV4_DEVCONF_RP_FILTER, 2 },
};

bool dataplane_setting_differs(const struct dataplane *dp, uint32_t ifindex, uint32_t number,
			       uint32_t value)
{
	bool tunnel = ifindex == dp->tunnel ||
		      dataplane_transport_of(dp, ifindex) != TRANSPORT_TUNNEL;
	const struct rtnl_setting *settings = tunnel ? tunnel_settings : pods_settings;

	for (int i = 0; i < (tunnel ? TUNNEL_SETTINGS : PODS_SETTINGS); i++)
		if (settings[i].number == number)
			return settings[i].value != value;
	return false;
}

/* ---- the tunnel */

void dataplane_put_tunnel_settings(struct nlmsghdr *message, uint32_t mtu)
{
	rtnl_put_settings(message, TUNNEL_SETTINGS, tunnel_settings,
			  mtu >= IP6_MTU_MIN && host_has_ipv6());
}

static void put_vxlan(struct nlmsghdr *message, const struct want_tunnel *want, bool create)
{
	struct nlattr *info = mnl_attr_nest_start(message, IFLA_LINKINFO), *data;

	mnl_attr_put_strz(message, IFLA_INFO_KIND, "vxlan");
	data = mnl_attr_nest_start(message, IFLA_INFO_DATA);
	mnl_attr_put_u32(message, IFLA_VXLAN_ID, want->vni);
	if (want->local_ip.len > 0)
		attr_put_ip(message,
			    want->local_ip.len == 16 ? IFLA_VXLAN_LOCAL6 : IFLA_VXLAN_LOCAL,
			    &want->local_ip);
	mnl_attr_put_u32(message, IFLA_VXLAN_LINK, want->dev_ifindex);
	mnl_attr_put_u8(message, IFLA_VXLAN_LEARNING, 0);
	if (create)
		mnl_attr_put_u16(message, IFLA_VXLAN_PORT, htobe16(want->port));
	mnl_attr_nest_end(message, data);
	mnl_attr_nest_end(message, info);
}

/* The link is created in the down state. If it were up, it would get an automatic IPv6 address
 * before we could disable address generation. */
static void create_tunnel(struct dataplane_pass *pass)
{
	const struct want_tunnel *want = &pass->dp->want.tunnel;
	struct nlmsghdr *message =
		rtnl_put_link(&pass->batch, RTM_NEWLINK, 0, want->name, 0, 0, want->name);

	netlink_batch_explain(&pass->batch, EOPNOTSUPP,
			      "the kernel has no VXLAN; try 'modprobe vxlan'");
	mnl_attr_put(message, IFLA_ADDRESS, sizeof(want->mac.b), want->mac.b);
	mnl_attr_put_u32(message, IFLA_MTU, want->mtu);
	put_vxlan(message, want, true);
	message = rtnl_put_link(&pass->batch, RTM_SETLINK, 0, want->name, 0, 0, want->name);
	dataplane_put_tunnel_settings(message, want->mtu);
	rtnl_put_link(&pass->batch, RTM_SETLINK, 0, want->name, IFF_UP, IFF_UP, want->name);
}

/* Returns true if an earlier pass installed the tunnel with the settings that we want now. Any
 * difference must then be the work of another program. */
static bool is_tunnel_settled(const struct dataplane *dp)
{
	const struct want_tunnel *want = &dp->want.tunnel, *settled = &dp->settled_tunnel;

	return strcmp(want->name, settled->name) == 0 && want->vni == settled->vni &&
	       want->port == settled->port && want->mtu == settled->mtu &&
	       mac_eq(&want->mac, &settled->mac) && ip_eq(&want->local_ip, &settled->local_ip) &&
	       want->dev_ifindex == settled->dev_ifindex;
}

/* Returns true if the installed tunnel must move to another underlay interface or address. */
static bool has_underlay_moved(const struct dataplane *dp)
{
	const struct want_tunnel *want = &dp->want.tunnel, *settled = &dp->settled_tunnel;

	return settled->name[0] && (!ip_eq(&want->local_ip, &settled->local_ip) ||
				    want->dev_ifindex != settled->dev_ifindex);
}

/* Begins a message that changes one property of the tunnel, and counts the change. */
static struct nlmsghdr *put_change(struct dataplane_pass *pass, const struct rtnl_link *have,
				   uint32_t flags, enum drift_kind kind, const char *what)
{
	struct nlmsghdr *message = rtnl_put_link(&pass->batch, RTM_NEWLINK, have->ifindex, NULL,
						 flags, flags, pass->dp->want.tunnel.name);

	if (is_tunnel_settled(pass->dp))
		dataplane_note_repair(pass, kind, "%s of %s changed by another program -> restored",
				      what, have->name);
	else
		pass->changed++;
	return message;
}

static bool settings_differ(const struct rtnl_link *link, size_t n,
			    const struct rtnl_setting *settings)
{
	for (size_t i = 0; i < n; i++)
		if (link->inet[settings[i].number] != settings[i].value)
			return true;
	return link->has_inet6 && link->addr_gen_mode != IN6_ADDR_GEN_MODE_NONE;
}

bool dataplane_tunnel_settings_differ(const struct rtnl_link *link)
{
	return settings_differ(link, TUNNEL_SETTINGS, tunnel_settings);
}

static bool underlay_differs(const struct rtnl_link *have, const struct want_tunnel *want)
{
	return !ip_eq(&have->vxlan.local, &want->local_ip) ||
	       have->vxlan.link != want->dev_ifindex || have->vxlan.learning;
}

/* When the MTU rises to 1280, the minimum for IPv6, the kernel enables IPv6 on the link with the
 * host's default settings. We then apply our settings again, to turn off automatic IPv6
 * addresses. */
static void change_mtu(struct dataplane_pass *pass, const struct rtnl_link *have)
{
	const struct want_tunnel *want = &pass->dp->want.tunnel;

	mnl_attr_put_u32(put_change(pass, have, 0, DRIFT_TUNNEL, "MTU"), IFLA_MTU, want->mtu);
	if (have->mtu < IP6_MTU_MIN && want->mtu >= IP6_MTU_MIN && host_has_ipv6())
		rtnl_put_settings(rtnl_put_link(&pass->batch, RTM_SETLINK, have->ifindex, NULL, 0,
						0, want->name),
				  TUNNEL_SETTINGS, tunnel_settings, true);
}

/* Corrects the properties of the existing tunnel. The underlay device is changed first, because the
 * kernel rejects an MTU that is too large for that device. Restoring the name or MAC makes the
 * kernel flush the tunnel's neighbour entries, so we clear reports_drift to avoid logging them as
 * deleted by another program. */
static void change_tunnel(struct dataplane_pass *pass, const struct rtnl_link *have)
{
	const struct want_tunnel *want = &pass->dp->want.tunnel;
	struct nlmsghdr *message;

	if (have->renamed) {
		/* Kernels before 6.2 cannot rename a link that is up. */
		rtnl_put_link(&pass->batch, RTM_SETLINK, have->ifindex, NULL, 0, IFF_UP,
			      want->name);
		message = put_change(pass, have, 0, DRIFT_TUNNEL, "name");
		mnl_attr_put_strz(message, IFLA_IFNAME, want->name);
		pass->reports_drift = false;
	}
	if (underlay_differs(have, want))
		put_vxlan(put_change(pass, have, 0, DRIFT_TUNNEL, "underlay"), want, false);
	if (!mac_eq(&have->mac, &want->mac)) {
		message = put_change(pass, have, 0, DRIFT_TUNNEL, "MAC");
		mnl_attr_put(message, IFLA_ADDRESS, sizeof(want->mac.b), want->mac.b);
		pass->reports_drift = false;
	}
	if (have->master != 0)
		mnl_attr_put_u32(put_change(pass, have, 0, DRIFT_TUNNEL, "master"), IFLA_MASTER, 0);
	if (have->mtu != want->mtu)
		change_mtu(pass, have);
	if (dataplane_tunnel_settings_differ(have))
		rtnl_put_settings(put_change(pass, have, 0, DRIFT_SYSCTL,
					     "forwarding or source check"),
				  TUNNEL_SETTINGS, tunnel_settings, have->has_inet6);
	if (have->renamed)
		rtnl_put_link(&pass->batch, RTM_SETLINK, have->ifindex, NULL, IFF_UP, IFF_UP,
			      want->name);
	else if (!(have->flags & IFF_UP))
		put_change(pass, have, IFF_UP, DRIFT_TUNNEL, "state 'up'");
}

static bool must_be_another(const struct rtnl_link *have, const struct want_tunnel *want)
{
	return have->vxlan.vni != want->vni || have->vxlan.port != want->port ||
	       have->vxlan.foreign || (have->vxlan.local.len == 16) != (want->local_ip.len == 16);
}

/* The kernel lets us change these in place, but each FDB entry would go on using the source address
 * and the device that it has cached, until some route of the host happens to change. */
static bool sends_from_elsewhere(const struct rtnl_link *have, const struct want_tunnel *want)
{
	return have->vxlan.local.len > 0 && (!ip_eq(&have->vxlan.local, &want->local_ip) ||
					     have->vxlan.link != want->dev_ifindex);
}

bool dataplane_tunnel_differs(const struct dataplane *dp, const struct rtnl_link *link)
{
	const struct want_tunnel *want = &dp->want.tunnel;
	bool link_differs;

	if (!dp->want.have_tunnel)
		return false;
	link_differs = link->mtu != want->mtu || link->master != 0 ||
		       strcmp(link->name, want->name) != 0 || !mac_eq(&link->mac, &want->mac);
	return link_differs || underlay_differs(link, want) || must_be_another(link, want);
}

static void renew_tunnel(struct dataplane_pass *pass, const struct rtnl_link *have)
{
	struct dataplane *dp = pass->dp;
	const struct want_tunnel *want = &dp->want.tunnel;

	if (have && must_be_another(have, want))
		log_line(dp->log, LOG_WARN,
			 "tunnel %s has VNI %u and port %u, not VNI %u and port %u, or a family or "
			 "modes that Weft does not use -> recreated",
			 want->name, have->vxlan.vni, have->vxlan.port, want->vni, want->port);
	if (have) {
		rtnl_put_link(&pass->batch, RTM_DELLINK, have->ifindex, NULL, 0, 0, want->name);
	} else if (!dp->settled_tunnel.name[0] && dp->failed == 0) {
		log_line(dp->log, LOG_INFO,
			 "tunnel %s does not exist -> created: VNI %u, UDP port %u, from %s",
			 want->name, want->vni, want->port,
			 text_ip(TEXT_BUF(IP), want->local_ip.b, want->local_ip.len));
	}
	create_tunnel(pass);
	if (is_tunnel_settled(dp))
		dataplane_note_repair(pass, DRIFT_TUNNEL,
				      "tunnel %s %s by another program -> recreated", want->name,
				      have ? "changed" : "deleted");
	else if (have)
		pass->changed++;
	else
		pass->added++;
}

void dataplane_repair_tunnel(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	const struct want_tunnel *want = &dp->want.tunnel;
	const struct rtnl_link *have = dataplane_link_named(&pass->have, want->name);

	if (!dp->want.have_tunnel) {
		/* The tunnel holds the node's overlay address, at which local pods reach weft-dns.
		 * They need it even while the tunnel leads nowhere. */
		if (!have && dp->want.overlay_ip && want->mtu) {
			create_tunnel(pass);
			pass->added++;
		}
		return;
	}
	pass->wanted++;
	if (have && strcmp(have->kind, "vxlan") != 0) {
		struct err err = { 0 };

		err_set(&err, EEXIST,
			"link %s exists, but is not a VXLAN tunnel (its kind is '%s'): rename "
			"or remove it",
			want->name, have->kind);
		dataplane_fail(pass, &err);
		return;
	}
	if (have && !must_be_another(have, want) && !sends_from_elsewhere(have, want))
		change_tunnel(pass, have);
	else
		renew_tunnel(pass, have);
	if (pass->batch.n > 0 && has_underlay_moved(dp))
		dataplane_note_repair(
			pass, DRIFT_UNDERLAY,
			"the underlay interface or address has changed -> %s now sends from %s",
			want->name, text_ip(TEXT_BUF(IP), want->local_ip.b, want->local_ip.len));
}

static const struct rtnl_link *find_other_vxlan(const struct dataplane_have *have, uint16_t port)
{
	const struct rtnl_link *found = NULL;

	for (size_t i = 0; i < have->links.n; i++)
		if (have->links.items[i].vxlan.port == port &&
		    have->links.items[i].ifindex != have->tunnel &&
		    (!found || (have->links.items[i].flags & IFF_UP)))
			found = &have->links.items[i];
	return found;
}

/* Reports a conflict over the tunnel's UDP port. The kernel rejects a second VXLAN device with the
 * same VNI. It also rejects a port that is used by a socket, or by a VXLAN device with different
 * options. A device with another VNI can share the port, but our nftables rules then drop its
 * packets from hosts outside the cluster. */
void dataplane_check_port(struct dataplane_pass *pass)
{
	const struct want_tunnel *want = &pass->dp->want.tunnel;
	const struct rtnl_link *other = find_other_vxlan(&pass->have, want->port);
	int code = pass->failed > 0 ? pass->first.code : 0;
	bool up = other && (other->flags & IFF_UP);

	if (!pass->dp->want.have_tunnel)
		return;
	if ((other && code == EEXIST) || (up && code == EADDRINUSE))
		err_refuse(&pass->first, code,
			   "tunnel %s cannot use UDP port %u, because the VXLAN device %s uses "
			   "it: remove that device, or set a different --vxlan-port on all nodes",
			   want->name, want->port, other->name);
	else if (code == EADDRINUSE)
		host_port_taken("udp", want->port, &pass->first);
	else if (up && pass->failed++ == 0)
		err_refuse(&pass->first, EADDRINUSE,
			   "the VXLAN device %s shares UDP port %u with %s, so it can only "
			   "receive from Weft's nodes: move it to another port, or set a "
			   "different --vxlan-port on all nodes",
			   other->name, want->port, want->name);
}

/* ---- host veths */

static const struct mac host_mac = { { WEFT_HOST_MAC } };

/* Returns true if the host veth's MAC must be restored. A pod sends all its frames to host_mac, so
 * any other MAC would cut it off. We skip a link without an alias: Weft stores the container's id
 * there, so such a link may not belong to a pod at all. */
static bool has_other_mac(const struct want_pod *pod, const struct rtnl_link *veth)
{
	return pod->alias[0] && !mac_eq(&veth->mac, &host_mac);
}

static bool has_other_alias(const struct want_pod *pod, const struct rtnl_link *veth)
{
	return pod->alias[0] && strcmp(pod->alias, veth->alias) != 0;
}

static bool has_other_mtu(const struct want_pod *pod, const struct rtnl_link *veth)
{
	return pod->mtu != 0 && pod->mtu != veth->mtu;
}

const char *dataplane_veth_difference(const struct want_pod *pod, const struct rtnl_link *veth)
{
	return veth->renamed                ? "name"
	       : !(veth->flags & IFF_UP)    ? "state 'up'"
	       : has_other_mac(pod, veth)   ? "MAC"
	       : has_other_mtu(pod, veth)   ? "MTU"
	       : veth->master != 0          ? "master"
	       : has_other_alias(pod, veth) ? "alias"
					    : NULL;
}

static void repair_veth(struct dataplane_pass *pass, const struct want_pod *pod,
			const struct rtnl_link *veth)
{
	const char *difference = dataplane_veth_difference(pod, veth);
	bool settings = settings_differ(veth, PODS_SETTINGS, pods_settings);
	bool down = veth->renamed || !(veth->flags & IFF_UP);
	struct nlmsghdr *message;

	pass->wanted++;
	if (!difference && !settings)
		return;
	dataplane_send_if_full(pass);
	if (veth->renamed) {
		/* Kernels before 6.2 cannot rename a link that is up. Setting it down also removes
		 * its routes, which we must not log as deleted by another program. */
		rtnl_put_link(&pass->batch, RTM_SETLINK, veth->ifindex, NULL, 0, IFF_UP,
			      pod->host_if);
		netlink_batch_tolerate(&pass->batch, ENODEV);
		pass->reports_drift = false;
	}
	message = rtnl_put_link(&pass->batch, RTM_SETLINK, veth->ifindex, NULL, down ? IFF_UP : 0,
				down ? IFF_UP : 0, pod->host_if);
	netlink_batch_tolerate(&pass->batch, ENODEV); /* the pod may just have been deleted */
	if (pass->dp->audited)
		dataplane_note_repair(
			pass, settings && !down ? DRIFT_SYSCTL : DRIFT_HOST_VETH,
			"host veth %s: %s changed by another program -> restored", veth->name,
			settings && !down ? "forwarding, source check or ARP" : difference);
	else /* an older Weft version may have created the link with other settings */
		pass->changed++;
	if (veth->renamed)
		mnl_attr_put_strz(message, IFLA_IFNAME, veth->name);
	if (has_other_mac(pod, veth))
		mnl_attr_put(message, IFLA_ADDRESS, sizeof(host_mac.b), host_mac.b);
	if (has_other_mtu(pod, veth))
		mnl_attr_put_u32(message, IFLA_MTU, pod->mtu);
	if (veth->master != 0)
		mnl_attr_put_u32(message, IFLA_MASTER, 0);
	if (has_other_alias(pod, veth))
		mnl_attr_put_strz(message, IFLA_IFALIAS, pod->alias);
	if (settings)
		rtnl_put_settings(message, PODS_SETTINGS, pods_settings, veth->has_inet6);
}

void dataplane_repair_veths(struct dataplane_pass *pass)
{
	const struct pod_table *pods = &pass->dp->pods;

	for (size_t i = 0; i < pods->n; i++) {
		const struct want_pod *pod = &pods->by[POD_TABLE_BY_NAME].items[i]->want;
		const struct rtnl_link *veth = dataplane_link_named(&pass->have, pod->host_if);

		if (veth && strcmp(veth->kind, "veth") == 0)
			repair_veth(pass, pod, veth);
	}
}

/* ---- the host's own interfaces */

static bool was_opened(struct dataplane *dp, uint32_t ifindex)
{
	for (size_t i = 0; i < dp->n_opened; i++)
		if (dp->opened[i] == ifindex)
			return true;
	return false;
}

/* Enables forwarding on a host interface where replies to pods arrive. Linux checks the setting of
 * the incoming interface only, so the host's other interfaces can stay as they are. */
static void repair_device(struct dataplane_pass *pass, uint32_t ifindex)
{
	struct dataplane *dp = pass->dp;
	const struct rtnl_link *link = rtnl_link_at(&pass->have.links, ifindex);
	static const struct rtnl_setting on = { IPV4_DEVCONF_FORWARDING, 1 };
	struct nlmsghdr *message;

	if (!link || !link->has_inet || (link->flags & IFF_LOOPBACK) ||
	    dataplane_is_ours(&pass->have, ifindex))
		return;
	pass->wanted++;
	if (!link->inet[IPV4_DEVCONF_FORWARDING]) {
		ruleset_remember_opened(dp->ruleset, link->name);
		message = rtnl_put_link(&pass->batch, RTM_SETLINK, ifindex, NULL, 0, 0, link->name);
		rtnl_put_settings(message, 1, &on, false);
		/* Update our cached copy of the link. This function may be called for it again in
		 * the same pass, and would then conclude that another program had switched
		 * forwarding off. */
		pass->have.links.items[link - pass->have.links.items].inet[on.number] = on.value;
		if (was_opened(dp, ifindex)) {
			dataplane_note_repair(
				pass, DRIFT_SYSCTL,
				"forwarding of %s switched off by another program -> switched on "
				"again",
				link->name);
		} else {
			log_line(dp->log, LOG_INFO,
				 "forwarding of %s is off, but replies to pods arrive there -> "
				 "switched on",
				 link->name);
			pass->changed++;
		}
	}
	if (!was_opened(dp, ifindex))
		*VEC_PUSH(dp->opened, dp->n_opened, dp->cap_opened) = ifindex;
}

struct route_devices {
	struct dataplane_pass *pass;
	struct ip_prefix prefix;
};

static void repair_device_of(void *arg, const struct nlmsghdr *message)
{
	const struct route_devices *search = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route) && route.table == RT_TABLE_MAIN && route.dst.len > 0 &&
	    ip_prefix_overlaps(route.dst, search->prefix))
		repair_device(search->pass, route.oif);
}

/* Enables forwarding on every interface that leads into a prefix added with `weftctl route add`.
 * The prefix may span several LANs, either on its gateway node or on a node that reaches them
 * directly. */
static void repair_devices_of_route(struct dataplane_pass *pass, struct ip_prefix prefix)
{
	if (prefix.ip.len == 4)
		(void)rtnl_dump(&pass->dp->route, RTM_GETROUTE, AF_INET, 0, repair_device_of, NULL,
				&(struct route_devices){ pass, prefix }, &(struct err){ 0 });
}

void dataplane_repair_devices(struct dataplane_pass *pass)
{
	struct dataplane *dp = pass->dp;
	uint32_t underlay = dp->want.have_tunnel ? dp->want.tunnel.dev_ifindex : 0;
	uint32_t default_oif = pass->have.default_oif;
	uint32_t ip_forward = 0;
	struct err err = { 0 };

	if (host_read_ip_forward(&dp->route, &ip_forward, &err) < 0)
		dataplane_fail(pass, &err);
	else
		ruleset_want_router(dp->ruleset, ip_forward);
	if (underlay != 0)
		repair_device(pass, underlay);
	if (default_oif != 0 && default_oif != underlay)
		repair_device(pass, default_oif);
	for (size_t i = 0; i < dp->access->n_routes; i++)
		repair_devices_of_route(pass, dp->access->routes[i].gateway.prefix);
}
