/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the host veths in the kernel, so that the agent can tell which pods still exist. It does
 * this at startup, and after a host veth has vanished.
 */
#include "io/dataplane/private.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "io/dataplane/dataplane.h"

/* Splits a link alias of the form "container id/ifname". Leaves both fields empty if the alias has
 * another form. */
static void split_alias(const char *alias, struct host_veth *veth)
{
	const char *slash = strrchr(alias, '/');
	size_t id_len = slash ? (size_t)(slash - alias) : 0;

	if (id_len == 0 || id_len > CONTAINER_ID_MAX || strlen(slash + 1) == 0 ||
	    strlen(slash + 1) > IFNAME_LEN_MAX)
		return;
	memcpy(veth->container_id, alias, id_len);
	snprintf(veth->ifname, sizeof(veth->ifname), "%s", slash + 1);
}

struct listing {
	const struct dataplane_have *have;
	struct host_veth *ends; /* one entry for each ifindex in have->ours, in the same order */
};

static struct host_veth *veth_at(const struct listing *listing, uint32_t ifindex)
{
	const struct dataplane_have *have = listing->have;

	return &listing->ends[VEC_LOWER_BOUND(have->n_ours, i, have->ours[i] < ifindex)];
}

static void decode_pod_route(void *arg, const struct nlmsghdr *message)
{
	const struct listing *listing = arg;
	struct rtnl_route route;
	struct host_veth *veth;

	if (!rtnl_read_route(message, &route) || route.protocol != RTNL_PROTOCOL_WEFT ||
	    route.table != RT_TABLE_MAIN || route.dst.len != 8 * route.dst.ip.len ||
	    !dataplane_is_ours(listing->have, route.oif))
		return;
	veth = veth_at(listing, route.oif);
	if (route.dst.ip.len == 16)
		memcpy(&veth->prefix6, route.dst.ip.b, sizeof(veth->prefix6));
	if (route.dst.ip.len == 4 || veth->ip == 0) {
		veth->ip = ip_last4(&route.dst.ip);
		veth->ipv6_only = route.dst.ip.len == 16;
	}
}

static int compare_veths(const void *a, const void *b)
{
	return strcmp(((const struct host_veth *)a)->host_if,
		      ((const struct host_veth *)b)->host_if);
}

int veth_list_read(struct dataplane *dp, struct host_veths *ret, struct err *err)
{
	struct dataplane_have have = { 0 };
	struct listing listing = { &have, NULL };
	int result = dump_links(&dp->route, "", &have, err);

	free(dp->ends);
	dp->ends = listing.ends = xcalloc(have.n_ours + 1, sizeof(*listing.ends));
	for (size_t i = 0; result == 0 && i < have.links.n; i++) {
		const struct rtnl_link *link = &have.links.items[i];
		struct host_veth *veth = veth_at(&listing, link->ifindex);

		if (!rtnl_is_host_veth(link->name))
			continue;
		veth->mtu = link->mtu;
		memcpy(veth->host_if, link->name, sizeof(veth->host_if));
		split_alias(link->alias, veth);
	}
	if (result == 0)
		result = rtnl_dump(&dp->route, RTM_GETROUTE, AF_UNSPEC, RTNL_PROTOCOL_WEFT,
				   decode_pod_route, NULL, &listing, err);
	if (result == 0 && !dp->wanting)
		dataplane_ports_find(dp, have.n_ours, listing.ends);
	qsort(listing.ends, have.n_ours, sizeof(*listing.ends), compare_veths);
	*ret = (struct host_veths){ .n = have.n_ours, .ends = listing.ends };
	dataplane_have_done(&have);
	return result < 0 ? err_wrap(err, "read the pods' interfaces") : 0;
}

uint32_t veth_of(struct dataplane *dp, const char *host_if)
{
	const struct dataplane_pod *pod = pod_table_named(&dp->pods, host_if);

	if (pod && pod->ifindex != 0 && dp->due < DATAPLANE_DUE_AUDIT)
		return pod->ifindex;
	return veth_ifindex(&dp->route, host_if);
}
