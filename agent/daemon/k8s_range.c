/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the pods' range for a new Kubernetes node, from the first available source:
 *
 *   1. the ledger's range, if a cluster exists
 *   2. WEFT_RANGE
 *   3. kube-proxy's clusterCIDR, from its rules in the kernel
 *   4. Weft's default
 *
 * A cluster keeps its range permanently. If the selected range is unusable, the node does not try
 * the next source, but waits and reports why.
 */
#include "daemon/daemon.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/text.h"
#include "doctor/kube_proxy.h"
#include "io/os/helper.h"

#define RANGE_TEXT(range) text_prefix(TEXT_BUF(PREFIX), (range).ip, (range).len)

enum { RETRY_MS = 2000 }; /* the pause between attempts, as reading kube-proxy's rules is costly */

static const char *api_service(void)
{
	return getenv("KUBERNETES_SERVICE_HOST") ?: "";
}

/* Sets ret->len to 0 if kube-proxy has no clusterCIDR. */
static int read_cluster_cidr(struct prefix *ret, struct err *err)
{
	bool has_ipv4_services = strchr(api_service(), '.');
	struct kube_proxy_rules proxy = { 0 };
	struct netlink netfilter;
	int result = netlink_open(&netfilter, NETLINK_NETFILTER, err);

	if (result < 0)
		return result;
	result = kube_proxy_read_rules(&netfilter, &proxy, err);
	netlink_close(&netfilter);
	*ret = proxy.cluster_cidr;
	if (result < 0)
		return err_wrap(err, "WEFT_RANGE is not set, and kube-proxy's clusterCIDR cannot "
				     "be read");
	if (has_ipv4_services && !proxy.has_services)
		return err_refuse(err, EAGAIN,
				  "waiting for kube-proxy, whose rules show the pod range; "
				  "without kube-proxy, set WEFT_RANGE");
	return 0;
}

/* Derives the pod range from kube-proxy's rules. If they do not reveal it, *range keeps the default
 * that the caller has stored there. */
static int discover_range(struct prefix pod_cidr, struct prefix *range, struct err *err)
{
	struct prefix of_proxy = { 0 };

	if (read_cluster_cidr(&of_proxy, err) < 0)
		return -err->code;
	/* If kube-proxy runs with --detect-local-mode=NodeCIDR, its rules contain this Node's
	 * podCIDR instead of the whole cluster's range. Ignore the prefix in that case. */
	if (of_proxy.len && !prefix_eq(of_proxy, pod_cidr))
		*range = of_proxy;
	if (pod_cidr.len && !prefix_has(*range, pod_cidr.ip))
		return err_refuse(err, EINVAL,
				  "kube-proxy has no range that contains this Node's podCIDR %s: "
				  "set WEFT_RANGE to the controller manager's --cluster-cidr",
				  RANGE_TEXT(pod_cidr));
	if (range->len > RANGE_LEN_MAX)
		return err_refuse(err, EINVAL,
				  "kube-proxy's clusterCIDR %s is too small: set WEFT_RANGE",
				  RANGE_TEXT(*range));
	range->len = MAX(range->len, RANGE_LEN_MIN);
	return 0;
}

/* Whether the pod range overlaps the Service range `known`. Kubernetes publishes that range only
 * since 1.33. Without it, we test the one Service address that every pod finds in its environment:
 * the API server's. */
static bool overlaps_services(struct prefix range, struct ip_prefix known)
{
	struct prefix services = { ip_to4(&known.ip), known.len };

	if (!services.len && text_parse_ip4(api_service(), &services.ip, NULL) == 0)
		services.len = 32;
	return services.len && (prefix_has(services, range.ip) || prefix_has(range, services.ip));
}

/* Neither another range nor --allow-overlap would help, because the runtime would go on using that
 * network. The agent cannot tell k3s from other clusters, so it gives the advice for both. */
static int check_no_rival(struct agent *agent, struct prefix range, struct err *err)
{
	const char *rival = host_range_find_rival(dataplane_route_socket(agent->kernel), range);

	if (!rival)
		return 0;
	return err_refuse(err, EEXIST,
			  "%s is using the range %s on this node. On k3s, set "
			  "flannel-backend=none and disable-network-policy, and reboot the "
			  "machine, as in docs/install/k3s.md. Otherwise follow "
			  "docs/install/migrate.md",
			  rival, RANGE_TEXT(range));
}

/* A range that Weft has found by itself probably belongs to the network that serves this node, if
 * there is one. Just after a boot, that network has no routes yet, so we look for its CNI file. */
static int check_no_other_network(const struct agent *agent, struct prefix range, struct err *err)
{
	struct helper_reply other;

	if (helper_ask(HELPER_IS_SHADOWED, &other) <= 0)
		return 0;
	return err_refuse(err, EEXIST,
			  "the pod network in %.80s/%.80s may be using the range %s: remove that "
			  "file if the network is gone, or follow docs/install/migrate.md",
			  agent->options->cni_conf_dir, other.name, RANGE_TEXT(range));
}

static int choose_range(struct agent *agent, const struct k8s_news *news, struct prefix *ret,
			struct err *err)
{
	struct prefix of_ledger = news->ledger_range;
	bool is_auto = agent->config.range_is_auto;

	*ret = agent->config.range;
	if (of_ledger.len >= RANGE_LEN_MIN && of_ledger.len <= RANGE_LEN_MAX) {
		if (!is_auto && ret->ip != of_ledger.ip)
			return err_refuse(err, EINVAL,
					  "the cluster has the range %s, and cannot move to %s: "
					  "remove WEFT_RANGE",
					  RANGE_TEXT(of_ledger), RANGE_TEXT(*ret));
		*ret = of_ledger;
	} else if (is_auto && discover_range(news->pod_cidr, ret, err) < 0) {
		return -err->code;
	} else if (overlaps_services(*ret, news->services.v4)) {
		return err_refuse(
			err, EEXIST,
			"the range %s overlaps the Services: set WEFT_RANGE to a free one",
			RANGE_TEXT(*ret));
	}
	if (check_no_rival(agent, *ret, err) < 0 || agent_host_check_range(agent, *ret, err) < 0)
		return -err->code;
	return is_auto && !of_ledger.len ? check_no_other_network(agent, *ret, err) : 0;
}

/* Adds the chosen range to `news`, an update from Kubernetes on its way to the core. The core
 * ignores the range while it is trying to create a cluster, and would miss a range that was sent
 * only once. We therefore repeat it in every update. */
void agent_k8s_range_offer(struct agent *agent, struct k8s_news *news, struct arena *arena)
{
	struct prefix *chosen = &agent->chosen_range;
	bool is_outdated = news->ledger_range.len && news->ledger_range.ip != chosen->ip;
	struct err err = { 0 };

	if ((agent->awaits_range || is_outdated) &&
	    instant_reached(loop_now(), agent->choose_range_at)) {
		agent->choose_range_at = instant_add_ms(loop_now(), RETRY_MS);
		if (choose_range(agent, news, chosen, &err) < 0) {
			*chosen = (struct prefix){ 0 };
			news->no_range = options_name_chart_value(ERR_TEXT(&err), arena);
		}
	}
	news->range = *chosen;
}
