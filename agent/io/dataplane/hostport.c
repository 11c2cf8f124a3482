/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Combines the pods' host ports with the node's addresses to produce the elements of the nftables
 * port maps. Every change rebuilds the whole list. None of this runs unless a pod has a host port.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "io/ruleset/ruleset.h"
#include "weft/containers.h"

enum { LOOPBACK = 0x7f000001 };

/* ---- the node's addresses */

static int read_addresses(struct dataplane *dp, struct err *err)
{
	/* The ifindex of kube-ipvs0. kube-proxy in IPVS mode assigns all Service addresses to this
	 * device. We skip them, or a host port would capture traffic meant for a Service. */
	uint32_t ipvs;
	struct dataplane_ports *ports = &dp->ports;
	struct rtnl_addresses all = { 0 };
	int result = rtnl_find_link(&dp->route, "kube-ipvs0", &ipvs, err);

	if (result < 0)
		return result;
	result = rtnl_list_addresses(&dp->route, &all, err);
	ports->n_ips = 0;
	for (size_t i = 0; i < all.n; i++)
		if (all.items[i].ifindex != ipvs && ip_is_host(&all.items[i].ip))
			*VEC_PUSH(ports->ips, ports->n_ips, ports->cap_ips) = all.items[i].ip;
	free(all.items);
	ports->knows_ips = result == 0;
	return result < 0 ? err_wrap(err, "read the node's addresses for host ports") : 0;
}

bool dataplane_ports_notify(struct dataplane *dp, const struct rtnl_address *address)
{
	if (!ip_is_host(&address->ip))
		return false;
	dp->ports.knows_ips = false;
	if (dp->pods.n_with_ports > 0)
		dataplane_schedule(dp, DATAPLANE_DUE_CHANGES);
	return dp->pods.n_with_ports > 0;
}

/* ---- building the list of port mappings */

static void add_mapping(struct port_mappings *mappings, const struct dataplane *dp,
			const struct want_pod *pod, const struct host_port *port, struct ip ip)
{
	const struct ip *named = &port->host_ip;
	struct port_mapping mapping = {
		.ip = ip,
		.pod_ip = ip.len == 4 ? ip_from4(pod->ip)
				      : ip6_of(dp->want.prefix6, dp->want.range, pod->ip),
		.protocol = port->protocol,
		.port = port->port,
		.pod_port = port->pod_port,
		.rank = (uint8_t)(ip_is_any(named) + (named->len == 0)),
	};

	if (ip.len == 0 || (ip.len == 4 ? pod->ipv6_only : !pod->ipv6 || mapping.pod_ip.len == 0))
		return;
	if (named->len == 0 || (named->len == ip.len && (ip_is_any(named) || ip_eq(named, &ip))))
		*VEC_PUSH(mappings->items, mappings->n, mappings->cap) = mapping;
}

/* Maps one host port on every address of the node. The tunnel's addresses are added explicitly: an
 * audit assigns them only after it has written the maps, so the kernel may not list them yet.
 * Within 127.0.0.0/8 we use only 127.0.0.1 or the port's hostIP, so as not to capture traffic for
 * programs such as systemd-resolved on 127.0.0.53. */
static void add_mappings(struct port_mappings *mappings, const struct dataplane *dp,
			 const struct want_pod *pod, const struct host_port *port)
{
	const struct forward *want = &dp->want;

	for (size_t i = 0; i < dp->ports.n_ips; i++)
		add_mapping(mappings, dp, pod, port, dp->ports.ips[i]);
	add_mapping(mappings, dp, pod, port, ip_from4_or_none(want->overlay_ip));
	add_mapping(mappings, dp, pod, port, ip6_of(want->prefix6, want->range, want->overlay_ip));
	add_mapping(mappings, dp, pod, port,
		    ip_is_loopback4(&port->host_ip) ? port->host_ip : ip_from4(LOOPBACK));
	if (port->host_ip.len == 0 && !want->config->k8s)
		add_mapping(mappings, dp, pod, port, ip_from4(WEFT_DOOR(pod->ip)));
}

/* Marks a new mapping for a conntrack purge. NAT is decided on a flow's first packet, so a UDP or
 * SCTP client that was already sending to the port would otherwise never reach the pod. TCP needs
 * no purge, because its clients reconnect and get a new conntrack entry. */
static void note_new(struct dataplane_ports *ports, struct port_mapping *mapping)
{
	mapping->is_new = mapping->protocol != PROTOCOL_TCP;
	if (mapping->is_new)
		ports->has_new = true;
}

static void replace_mappings(struct dataplane *dp, struct port_mappings mappings)
{
	struct dataplane_ports *ports = &dp->ports;
	bool changed = mappings.n != ports->mappings.n;

	for (size_t i = 0; i < mappings.n; i++) {
		const struct port_mapping *old =
			port_mappings_find_same(&ports->mappings, &mappings.items[i]);

		if (!old)
			changed = true;
		if (!old || old->is_new)
			note_new(ports, &mappings.items[i]);
	}
	port_mappings_done(&ports->mappings);
	ports->mappings = mappings;
	if (changed)
		ruleset_want_ports(dp->ruleset, &mappings);
}

int dataplane_ports_follow(struct dataplane *dp, struct err *err)
{
	struct pod_table *pods = &dp->pods;
	bool reading = pods->n_with_ports > 0 && !dp->ports.knows_ips;
	struct port_mappings mappings = { 0 };

	if (!pods->ports_changed && !reading)
		return 0;
	if (reading && read_addresses(dp, err) < 0)
		return -err->code;
	pods->ports_changed = false;
	for (size_t i = 0; i < pods->n; i++) {
		const struct want_pod *pod = &pods->by[POD_TABLE_BY_NAME].items[i]->want;

		/* Skip a pod that Weft has cut off (isolated). Its address may now belong to a pod
		 * on another node, which would then receive the host port's traffic. */
		for (size_t k = 0; k < pod->n_ports && !pod->isolated; k++)
			add_mappings(&mappings, dp, pod, &pod->ports[k]);
	}
	port_mappings_sort(&mappings);
	replace_mappings(dp, mappings);
	return 0;
}

/* ---- reaching host ports through 127.0.0.1 */

static bool serves_loopback(const struct want_pod *pod)
{
	for (size_t i = 0; i < pod->n_ports; i++) {
		const struct ip *named = &pod->ports[i].host_ip;

		if (!pod->ipv6_only && named->len != 16 &&
		    (ip_is_any(named) || ip_is_loopback4(named)))
			return true;
	}
	return false;
}

/* Enables route_localnet, without which packets from 127.0.0.1 cannot leave through the host veth.
 * Our nftables table must be installed first, because it is then all that keeps the pod from
 * reaching the node's loopback services (CVE-2020-8558). */
static void put_localnet(struct netlink_batch *batch, const char *host_if)
{
	static const struct rtnl_setting on = { IPV4_DEVCONF_ROUTE_LOCALNET, 1 };

	rtnl_put_settings(rtnl_put_link(batch, RTM_SETLINK, 0, host_if, 0, 0, host_if), 1, &on,
			  false);
	netlink_batch_tolerate(batch, ENODEV); /* the pod may just have been deleted */
}

void dataplane_ports_repair_veths(struct dataplane_pass *pass)
{
	const struct pod_table *pods = &pass->dp->pods;

	for (size_t i = 0; pods->n_with_ports > 0 && pass->table.code == 0 && i < pods->n; i++) {
		const struct want_pod *pod = &pods->by[POD_TABLE_BY_NAME].items[i]->want;
		const struct rtnl_link *veth = dataplane_link_named(&pass->have, pod->host_if);

		if (!veth || veth->inet[IPV4_DEVCONF_ROUTE_LOCALNET] || !serves_loopback(pod))
			continue;
		dataplane_send_if_full(pass);
		put_localnet(&pass->batch, pod->host_if);
		if (pass->dp->audited)
			dataplane_note_repair(pass, DRIFT_SYSCTL,
					      "host veth %s: route_localnet changed by another "
					      "program -> restored",
					      pod->host_if);
	}
}

/* ---- the CNI commands ADD and CHECK */

/* Warns if a host port asks for a hostIP that the node does not have. This is not an error, because
 * a virtual address may move to this node later. */
static void warn_of_absent_ip(struct dataplane *dp, const struct want_pod *pod)
{
	for (size_t i = 0; i < pod->n_ports; i++) {
		const struct host_port *port = &pod->ports[i];
		struct port_mapping key = { .ip = port->host_ip,
					    .protocol = port->protocol,
					    .port = port->port };

		if (ip_is_any(&key.ip) || port_mappings_find(&dp->ports.mappings, &key))
			continue;
		log_line(dp->log, LOG_WARN,
			 "hostIP %s of the pod on %s is not an address of this node -> its "
			 "host port will work once the node has that address",
			 text_ip(TEXT_BUF(IP), key.ip.b, key.ip.len), pod->host_if);
		return;
	}
}

int dataplane_open_ports(struct dataplane *dp, const struct attach_pod *pod, struct err *err)
{
	struct want_pod want = attach_pod_want(pod);
	struct netlink_batch batch = { .nl = &dp->route };
	int result;

	pod_table_put(&dp->pods, &want); /* the ports may have changed since the pod was attached */
	result = dataplane_ports_follow(dp, err);
	if (result == 0)
		result = ruleset_open_ports(dp->ruleset, want.host_if, err);
	if (result < 0)
		return result;
	warn_of_absent_ip(dp, &want);
	if (!serves_loopback(&want))
		return 0;
	put_localnet(&batch, want.host_if);
	result = netlink_batch_finish(&batch, err);
	return result < 0 ? err_wrap(err, "open the pod's host ports on 127.0.0.1") : 0;
}

int dataplane_check_ports(struct dataplane *dp, const char *host_if, struct err *err)
{
	const struct dataplane_pod *pod = pod_table_named(&dp->pods, host_if);
	struct port_mappings have = { 0 };
	int result;

	if (!pod || pod->want.n_ports == 0)
		return 0;
	result = ruleset_ports_read(&dp->filter, &have, err);
	for (size_t i = 0; result == 0 && i < dp->ports.mappings.n; i++) {
		const struct port_mapping *mapping = &dp->ports.mappings.items[i];

		if (ip_last4(&mapping->pod_ip) == pod->want.ip &&
		    !port_mappings_find_same(&have, mapping))
			result = err_refuse(err, ENOENT,
					    "host port %u/%s at %s is missing in table inet weft",
					    mapping->port, protocol_name(mapping->protocol),
					    text_ip(TEXT_BUF(IP), mapping->ip.b, mapping->ip.len));
	}
	port_mappings_done(&have);
	return result;
}

/* ---- tracking the host ports whose old conntrack entries must be purged */

void dataplane_ports_note_pass(const struct dataplane_pass *pass)
{
	struct dataplane_ports *ports = &pass->dp->ports;

	ports->failing = pass->table.code != 0;
	for (size_t i = 0; (ports->failing || pass->ruleset.repaired > 0) && i < ports->mappings.n;
	     i++)
		note_new(ports, &ports->mappings.items[i]);
}

bool dataplane_has_new_ports(const struct dataplane *dp)
{
	return dp->ports.has_new && !dp->ports.failing && !ruleset_filter_is_due(dp->ruleset);
}

void dataplane_pop_new_ports(struct dataplane *dp, struct port_mappings *ret)
{
	struct dataplane_ports *ports = &dp->ports;

	if (!dataplane_has_new_ports(dp))
		return;
	ports->has_new = false;
	for (size_t i = 0; i < ports->mappings.n; i++) {
		if (ports->mappings.items[i].is_new)
			*VEC_PUSH(ret->items, ret->n, ret->cap) = ports->mappings.items[i];
		ports->mappings.items[i].is_new = false;
	}
}

/* ---- recovering the pods' host ports from the kernel at startup */

void dataplane_ports_find(struct dataplane *dp, size_t n, struct host_veth *ends)
{
	struct port_mappings have = { 0 };
	struct host_port *next, *last;

	/* A failure is ignored here, because the first pass will report it. */
	(void)ruleset_ports_read(&dp->filter, &have, &(struct err){ 0 });
	next = xcalloc(have.n + 1, sizeof(*next));
	last = next + have.n;
	free(dp->ports.found);
	dp->ports.found = next;
	for (struct host_veth *veth = ends; veth < ends + n; veth++) {
		veth->ports = next;
		for (size_t i = 0; i < have.n && next < last; i++) {
			const struct port_mapping *mapping = &have.items[i];

			if (ip_last4(&mapping->pod_ip) == veth->ip &&
			    protocol_name(mapping->protocol))
				*next++ = (struct host_port){ .host_ip = mapping->ip,
							      .protocol = mapping->protocol,
							      .port = mapping->port,
							      .pod_port = mapping->pod_port };
		}
		veth->n_ports = (size_t)(next - veth->ports);
	}
	port_mappings_done(&have);
}
