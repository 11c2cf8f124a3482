/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of `weftctl doctor` for conflicts with kube-proxy and with other pod networks, such as
 * Weave Net.
 *
 * Each check adds findings to the doctor's report, and returns the text to show if it found
 * nothing.
 */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "doctor/private.h"
#include "io/netlink/netlink.h"
#include "io/os/cni_install.h"

/* Returns kube-proxy's rules, which are read only once because there may be 100,000 of them. If
 * they cannot be read, reports that the current check could not be run, and returns NULL. */
static const struct kube_proxy_rules *find_proxy_rules(struct doctor_ctx *ctx)
{
	struct err err = { 0 };

	if (!ctx->proxy) {
		ctx->proxy = arena_alloc(ctx->report.arena, sizeof(*ctx->proxy));
		ctx->proxy->range = ctx->range;
		ctx->proxy->error = ctx->why_no_rules;
		if (!ctx->why_no_rules &&
		    kube_proxy_read_rules(&ctx->netfilter, ctx->proxy, &err) < 0)
			ctx->proxy->error = FMT_ERR(&err);
	}
	if (!ctx->proxy->error)
		return ctx->proxy;
	doctor_unseen(ctx, ctx->proxy->error);
	return NULL;
}

/* ---- what other networks leave behind */

static void report_link(struct doctor_ctx *ctx, const struct rtnl_link *link, const char *owner)
{
	size_t ports = 0;

	/* That network is probably running, and the agent's reason for waiting says what to do. */
	if (!ctx->range.len) {
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = FMT("the interface %s belongs to %s", link->name, owner),
		};
		return;
	}
	for (size_t i = 0; i < ctx->links.n; i++)
		ports += ctx->links.items[i].master == link->ifindex;
	*doctor_add(ctx) = (struct finding){
		.level = ports ? FINDING_NOTE : FINDING_FAULT,
		.fact = FMT("the interface %s, created by %s, still exists", link->name, owner),
		.effect = "its routes may divert pod traffic",
		.advice = ports ? FMT("%zu interfaces are attached to it; unless you still need "
				      "that network, remove it and reboot this node, as in "
				      "docs/install/migrate.md",
				      ports)
				: "remove that network first, if it is still running",
		.command = ports ? NULL : FMT("ip link del %s", link->name),
	};
}

static void check_conflists(struct doctor_ctx *ctx)
{
	const char *dir = ctx->options.cni_conf_dir, *path;
	char other[CNI_NAME_MAX + 1];

	if (!*dir)
		return;
	if (access(dir, R_OK) < 0 && errno != ENOENT) {
		doctor_unseen(ctx, FMT("%s cannot be read (%s)", dir, strerror(errno)));
		return;
	}
	/* The agent also warns if another CNI configuration sorts before ours, but that file may
	 * have been removed since it last looked. Suppress its warning and check ourselves. */
	doctor_claim(ctx, FAULT_CNI_NOT_FIRST);
	if (!cni_install_is_shadowed(dir, CNI_CONF_NAME, other))
		return;
	path = FMT("%s/%s", dir, other);
	*doctor_add(ctx) = (struct finding){
		.fact = FMT("%s sorts before Weft's " CNI_CONF_NAME, path),
		.effect = "the container runtime attaches new pods to that network instead",
		.advice = "remove that file; if pods still use that network, follow "
			  "docs/install/migrate.md instead",
		.command = doctor_is_plain_path(path) ? FMT("mv %s %s.off", path, path) : NULL,
	};
}

const char *check_networks(struct doctor_ctx *ctx)
{
	check_conflists(ctx);
	for (size_t i = 0; i < ctx->links.n; i++) {
		const struct rtnl_link *link = &ctx->links.items[i];

		if (host_range_network_of(link))
			report_link(ctx, link, host_range_network_of(link));
	}
	return "no other pod network has left files or interfaces behind";
}

/* ---- overlaps between the pod range and routes or Services */

/* An existing cluster cannot move to another range, so the advice depends on whether this node has
 * already joined one. */
static void propose_range(struct doctor_ctx *ctx, const char *fact, const char *effect,
			  bool may_share)
{
	struct finding finding = { .fact = fact, .effect = effect };
	struct prefix unused = host_range_find_free(&ctx->route, ctx->range);
	const char *range = unused.len ? doctor_prefix(ctx, unused) : NULL;
	bool member = ctx->status ? ctx->status->ledger_version > 0
				  : access(FMT("%s/node.log", ctx->options.state), F_OK) == 0 ||
					    errno != ENOENT;

	if (!range) {
		finding.advice = "choose a --range that no host and no Service uses";
	} else if (member && may_share && !ctx->options.config.native_routing) {
		finding.advice = FMT(
			"remove that route if it is not needed, or run the command to accept the "
			"overlap, which lets those hosts spoof pod addresses. A new cluster "
			"could use %s",
			range);
		finding.command = doctor_set_command(ctx, "WEFT_ALLOW_OVERLAP", "on");
	} else if (member) {
		finding.advice =
			FMT("a cluster cannot change its range: remove Weft from all nodes "
			    "(weftd --reset, or reset.yaml), and install it with --range %s",
			    range);
	} else {
		finding.command = doctor_set_command(ctx, "WEFT_RANGE", range);
		finding.where = "every node";
	}
	*doctor_add(ctx) = finding;
}

/* Returns a Service address that lies inside the pod range, or 0. The API server's Service is in
 * every pod's environment, and the others are found in kube-proxy's rules. */
static uint32_t find_service_in_range(struct doctor_ctx *ctx)
{
	const char *variable = getenv("KUBERNETES_SERVICE_HOST");
	const struct kube_proxy_rules *proxy;
	uint32_t ip;

	if (variable && text_parse_ip4(variable, &ip, NULL) == 0 && prefix_has(ctx->range, ip))
		return ip;
	proxy = ctx->options.config.k8s ? find_proxy_rules(ctx) : NULL;
	return proxy ? proxy->service_in_range : 0;
}

const char *check_overlap(struct doctor_ctx *ctx)
{
	const char *range = doctor_prefix(ctx, ctx->range);
	uint32_t service = find_service_in_range(ctx);
	struct err err = { 0 };
	int result = host_range_overlap(&ctx->route, ip_prefix_from4(ctx->range), &err);

	doctor_claim(ctx, FAULT_OVERLAP);
	if (service)
		propose_range(ctx,
			      FMT("the Service address %s is in the pods' range %s",
				  FMT_IP(ip_from4(service)), range),
			      "a pod that gets a Service's address cannot be reached", false);
	/* The agent reports a conflict if another program's route takes precedence over one of
	 * Weft's. Show that fault rather than the advice below to set --allow-overlap, which would
	 * leave pod traffic on the wrong route. */
	if (!ctx->options.config.allow_overlap && doctor_add_own(ctx, FAULT_ROUTE_CONFLICT))
		return NULL;
	if (result < 0 && result != -EEXIST)
		return doctor_unseen(ctx, FMT_ERR(&err));
	if (result < 0 && ctx->options.config.allow_overlap)
		return FMT("%s, which --allow-overlap=on accepts", err.text);
	if (result < 0)
		propose_range(ctx, FMT("%s", err.text),
			      "pods and those hosts may get the same addresses, and weftd "
			      "refuses to start on a new node",
			      true);
	return FMT("no route or Service overlaps %s", range);
}

/* ---- kube-proxy */

static bool holds(struct prefix cidr, struct prefix range)
{
	return !cidr.len || !range.len || (cidr.len <= range.len && prefix_has(cidr, range.ip));
}

const char *check_kube_proxy(struct doctor_ctx *ctx)
{
	const struct kube_proxy_rules *proxy = find_proxy_rules(ctx);
	const char *theirs, *ours = doctor_prefix(ctx, ctx->range);
	struct prefix cidr;

	if (!proxy)
		return NULL;
	if (!proxy->has_services && !ctx->options.config.k8s)
		return "this is not a Kubernetes node";
	if (!proxy->has_services)
		*doctor_add(ctx) = (struct finding){
			.fact = "this node has no kube-proxy rules",
			.effect = "pods on this node cannot reach any Service, including DNS",
			.advice = "the command shows whether kube-proxy runs here",
			.command = "kubectl -n kube-system get pods -o wide "
				   "-l k8s-app=kube-proxy",
		};
	cidr = proxy->cluster_cidr;
	theirs = doctor_prefix(ctx, cidr);
	if (!holds(cidr, ctx->range))
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("kube-proxy's clusterCIDR is %s, but pods are in %s", theirs,
				    ours),
			.code = FAULT_CLUSTER_CIDR,
			.advice = "the command is for kubeadm; on k3s, set --cluster-cidr instead",
			.command = FMT("kubectl -n kube-system get configmap kube-proxy -o "
				       "yaml | sed 's,%s,%s,' | kubectl replace -f - && kubectl "
				       "-n kube-system rollout restart daemonset/kube-proxy",
				       theirs, ours),
		};
	return "kube-proxy's rules are present, and preserve pods' source addresses";
}
