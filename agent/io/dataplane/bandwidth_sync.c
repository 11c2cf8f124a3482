/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Restores the bandwidth limits of pods, and removes ifb devices that belong to no pod. This is
 * part of an audit. An ifb is a helper device through which a pod's outgoing packets are
 * redirected, so that a qdisc can limit their rate.
 *
 * Limits that are not in the desired state are left alone, because the agent may have lost its
 * record of the pod, or another CNI plugin may have set them.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if.h>

#include "io/dataplane/dataplane.h"

/* The most ifb devices that one audit removes. Each removal blocks the event loop for about 20
 * ms. */
enum { REMOVALS_MAX = 8 };

uint32_t bandwidth_ifb_of(struct dataplane *dp, const char *host_if)
{
	const struct dataplane_pod *pod = pod_table_named(&dp->pods, host_if);

	if (pod && dp->audited && pod->want.egress.bits_per_s == 0 && !pod->had_ifb)
		return 0;
	return bandwidth_find_ifb(&dp->route, host_if);
}

void bandwidth_notify_ifb(struct dataplane *dp, const struct rtnl_link *link, bool gone)
{
	char host_if[IFNAME_LEN_MAX + 1];
	struct dataplane_pod *pod;

	if (bandwidth_is_ifb(link, host_if) && (gone || !(link->flags & IFF_UP)) &&
	    (pod = pod_table_named(&dp->pods, host_if)))
		pod_table_suspect(&dp->pods, pod, true);
}

static void repair_limits(struct dataplane_pass *pass, const struct dataplane_pod *pod)
{
	struct netlink *route = &pass->dp->route;
	struct err difference = { 0 }, err = { 0 };
	int result = bandwidth_check(route, &pod->want, pod->ifindex, &difference);

	if (result == 0)
		return;
	result = bandwidth_install(route, &pod->want, pod->ifindex, &err);
	pass->dp->sent++;
	/* A missing limit is normally logged as another program's interference. The first audit
	 * after startup skips that warning, because the agent may have crashed while it was
	 * attaching this pod, before it had set the limit. */
	if (result == 0 && !pass->dp->audited)
		pass->changed++;
	else if (result == 0 && dataplane_count_repair(pass, DRIFT_HOST_VETH))
		log_line(pass->dp->log, LOG_WARN, "%s -> bandwidth limit restored",
			 difference.text);
	else if (result < 0 && result != -ENODEV) /* -ENODEV: the pod was just deleted */
		dataplane_fail(pass, &err);
}

void bandwidth_repair(struct dataplane_pass *pass)
{
	const struct pod_table *pods = &pass->dp->pods;

	for (size_t i = 0; i < pods->n; i++)
		if (pods->by[POD_TABLE_BY_NAME].items[i]->ifindex != 0)
			repair_limits(pass, pods->by[POD_TABLE_BY_NAME].items[i]);
}

/* Removes ifb devices that belong to no pod. The ifb of a known pod is removed by a worker thread
 * instead, when the pod is deleted or the agent's record of it expires. */
void bandwidth_remove_stray_ifbs(struct dataplane_pass *pass)
{
	size_t removals = 0;

	for (size_t i = 0; i < pass->have.links.n; i++) {
		const struct rtnl_link *link = &pass->have.links.items[i];
		char host_if[IFNAME_LEN_MAX + 1];
		struct dataplane_pod *pod;

		if (!bandwidth_is_ifb(link, host_if))
			continue;
		pod = pod_table_named(&pass->dp->pods, host_if);
		if (pod)
			pod->had_ifb = true;
		if (pod || dataplane_link_named(&pass->have, host_if) || ++removals > REMOVALS_MAX)
			continue;
		log_line(pass->dp->log, LOG_INFO, "ifb %s has no pod -> removing it", link->name);
		dataplane_send_if_full(pass);
		rtnl_put_link(&pass->batch, RTM_DELLINK, link->ifindex, NULL, 0, 0, link->name);
		netlink_batch_tolerate(&pass->batch, ENODEV);
		pass->removed++;
	}
	if (removals > REMOVALS_MAX)
		pass->again = true;
}
