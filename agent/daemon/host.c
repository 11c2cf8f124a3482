/* SPDX-License-Identifier: Apache-2.0 */
/* Inspects the host at startup: checks that nothing else uses the pod range, and finds the underlay
 * interface and address. */
#include "daemon/daemon.h"

#include <errno.h>
#include <net/if.h>

#include "base/text.h"
#include "io/netlink/netlink.h"

/* A Kubernetes node chooses its range after startup, when it has already created its log. */
static bool is_new_node(const struct agent *agent)
{
	return agent->awaits_range || !file_exists(agent->options->state, "node.log");
}

/* Stops a new node from starting if the range overlaps the host's routes, or contains a host that
 * it depends on, such as its DNS server. A member cannot choose another range, and its pods need
 * the agent, so it starts in any case. Its audits report an overlap (io/dataplane/dump.c). */
int agent_host_check_range(struct agent *agent, struct prefix range, struct err *err)
{
	struct netlink *nl = dataplane_route_socket(agent->kernel);
	struct err overlap = { 0 };
	int result = is_new_node(agent) ? host_range_check(nl, range, &overlap) : 0;

	if (result == 0)
		return 0;
	if (result == -EEXIST && !agent->config.allow_overlap)
		return err_refuse(err, EEXIST,
				  "%s: remove the conflict, use another WEFT_RANGE for a new "
				  "cluster, or set WEFT_ALLOW_OVERLAP=on",
				  overlap.text);
	if (result != -EEXIST) {
		*err = overlap;
		return result;
	}
	log_line(agent->log, LOG_WARN, "%s -> overlap accepted", overlap.text);
	return 0;
}

/* Rejects an IPv6 pod prefix that overlaps one of the host's networks. Our nftables rules would
 * treat the machines on that network as pods, and close Weft's ports to them. */
static int check_overlap6(struct agent *agent, struct err *err)
{
	struct err overlap = { 0 };

	if (prefix48_is_none(agent->config.v6_prefix) ||
	    host_range_overlap(dataplane_route_socket(agent->kernel),
			       ip6_of_blocks(agent->config.v6_prefix, agent->config.range,
					     agent->config.range),
			       &overlap) != -EEXIST)
		return 0;
	return err_refuse(err, EEXIST,
			  "%s: set --v6-prefix to a /48 that only pods use, or remove the flag",
			  overlap.text);
}

int agent_host_inspect(struct agent *agent, struct err *err)
{
	struct underlay_config wish;
	int result = 0;

	/* An address inside the pod range is never chosen as the underlay. While the range is
	 * undecided, use the placeholder 0.0.0.0/32, because the default range might contain the
	 * node's real address and rule it out. */
	agent->range = agent->config.range_is_open ? (struct prefix){ 0, 32 } : agent->config.range;
	agent->awaits_range = agent->config.range_is_open;
	agent_k8s_settings_read_saved(agent);
	agent_seeds_read(agent);
	if (!agent->config.range_is_open)
		result = agent_host_check_range(agent, agent->range, err);
	if (result == 0)
		result = check_overlap6(agent, err);
	if (result < 0)
		return result;
	/* We can wait for an interface to get an address, but an interface that does not exist is a
	 * configuration error. */
	if (agent->options->iface[0] && if_nametoindex(agent->options->iface) == 0)
		return err_refuse(err, EINVAL, "--iface: there is no network interface '%s'",
				  agent->options->iface);
	wish = agent_dataplane_underlay_hints(agent);
	host_underlay(dataplane_route_socket(agent->kernel), &wish, &agent->underlay);
	return 0;
}
