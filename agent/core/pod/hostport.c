/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Assigns host ports to pods, and ensures that no two pods' ports overlap. The ports are part of a
 * pod's CNI capabilities. A pod that has lost its host veth keeps its ports in its record, but they
 * are no longer forwarded, and the next pod to request them gets them, because the DEL may never
 * come. io/dataplane/hostport.c installs the mappings.
 */
#include "core/pod/private.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"

static const char *format_port(struct pod_ctx *ctx, const struct host_port *port)
{
	return out_text(ctx->out, "host port %u/%s", port->port, protocol_name(port->protocol));
}

/* If weftd uses this port itself, returns the flag that configures it. Returns NULL otherwise. */
static const char *flag_of(const struct pod_ctx *ctx, const struct host_port *port)
{
	const struct config *settings = ctx->settings;

	if (port->protocol == PROTOCOL_TCP && port->port == settings->port)
		return "--port";
	if (port->protocol == PROTOCOL_TCP && port->port == settings->metrics_port)
		return "--metrics-address";
	if ((port->protocol == PROTOCOL_UDP && port->port == settings->vxlan_port) ||
	    port->port == settings->probe_port)
		return "--vxlan-port";
	if (port->protocol == PROTOCOL_UDP && ctx->route->wg.device.wanted &&
	    port->port == settings->wg_port)
		return "--wireguard-port";
	return NULL;
}

static void replace_ports(struct pod *pod, size_t n, const struct host_port *ports)
{
	struct host_port *copy = n > 0 ? xmemdup(ports, n * sizeof(*ports)) : NULL;

	free((void *)(uintptr_t)pod->caps.ports);
	pod->caps.ports = copy;
	pod->caps.n_ports = n;
}

/* ---- claiming host ports for a new pod */

const struct host_port *hostports_find_family(const struct pod_caps *caps, uint8_t ip_len)
{
	for (size_t i = 0; i < caps->n_ports; i++)
		if (caps->ports[i].host_ip.len == ip_len)
			return &caps->ports[i];
	return NULL;
}

static bool can_serve(struct pod_ctx *ctx, const struct pod_caps *caps, struct answer *ret_why)
{
	uint8_t lacking = ctx->settings->ipv6_only ? 4 : 16;
	const struct host_port *port = hostports_find_family(caps, lacking);

	for (size_t i = 0; i < caps->n_ports; i++) {
		const char *flag = flag_of(ctx, &caps->ports[i]);

		if (!flag)
			continue;
		answer_set(ret_why, ANSWER_BAD_CONFIG, "choose another host port",
			   "%s is used by Weft itself (weftd %s)",
			   format_port(ctx, &caps->ports[i]), flag);
		return false;
	}
	if (port && (lacking == 4 || prefix48_is_none(ipv6_for_new_pod(ctx->ipam))))
		answer_set(ret_why, ANSWER_BAD_CONFIG,
			   "remove that hostIP, or start weftd with --families v4,v6",
			   "%s has the hostIP %s, and pods on this node get no %s",
			   format_port(ctx, port), text_ip(TEXT_BUF(IP), port->host_ip.b, lacking),
			   ip_family_name(lacking));
	else if (caps->no_default_route)
		answer_set(ret_why, ANSWER_BAD_CONFIG, "map the port on the pod's first network",
			   "%s needs the default route for its replies, and defaultRoute is false",
			   format_port(ctx, caps->ports));
	else
		return true;
	return false;
}

static bool addresses_overlap(const struct ip *a, const struct ip *b)
{
	if (a->len == 0 || b->len == 0)
		return true; /* an empty hostIP means all addresses of both families */
	if (a->len != b->len)
		return false;
	return ip_is_any(a) || ip_is_any(b) || ip_eq(a, b);
}

/* Returns the first port in `held` that conflicts with one in `asked`, or NULL. */
static const struct host_port *find_overlap(const struct pod_caps *held,
					    const struct pod_caps *asked)
{
	for (size_t i = 0; i < held->n_ports; i++) {
		const struct host_port *port = &held->ports[i];
		size_t at = VEC_LOWER_BOUND(asked->n_ports, k,
					    host_port_cmp(&asked->ports[k], port) < 0);

		for (; at < asked->n_ports && host_port_cmp(&asked->ports[at], port) == 0; at++)
			if (addresses_overlap(&asked->ports[at].host_ip, &port->host_ip))
				return port;
	}
	return NULL;
}

/* Whether `holder` must give up its ports because it has terminated. That includes an older sandbox
 * of the same pod, because kubelet creates a new sandbox only after it has abandoned the old
 * one. */
static bool must_yield(const struct pod *holder, const struct pod_request *asked)
{
	bool has_ended = pod_lost_veth(holder) || holder->state == POD_DETACHING ||
			 holder->state == POD_FREEING;
	bool is_same_pod = holder->uid[0] && strcmp(holder->uid, asked->uid) == 0;

	return has_ended || (is_same_pod && strcmp(holder->container_id, asked->container_id) != 0);
}

static void yield_ports(struct pod_ctx *ctx, struct pod *holder, const struct host_port *port)
{
	out_log(ctx->out, TRACE_INFO,
		"a new pod asks for %s of %s, which has ended -> that pod loses its host ports",
		format_port(ctx, port), pod_title(holder));
	replace_ports(holder, 0, NULL);
	if (ipam_may_own(ctx->ipam, holder->ip))
		pods_purge_address(ctx->ipam, holder->ip, false);
	/* Save the change, unless pods.log already says that the pod is freed. A new ALLOC record
	 * would then revive the pod when the agent restarts. */
	if (holder->caps.network && holder->state != POD_FREEING)
		(void)pods_log(ctx->ipam, RECORD_ALLOC, holder);
	route_node_changed(ctx->route);
}

bool hostports_claim(struct pod_ctx *ctx, const struct pod_request *asked, struct answer *ret_why)
{
	size_t n_ports = asked->caps.n_ports;
	const struct host_port *port;

	if (n_ports == 0)
		return true;
	if (!can_serve(ctx, &asked->caps, ret_why))
		return false;
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		const struct pod *holder = ctx->ipam->pods.items[i];

		n_ports += holder->caps.n_ports;
		port = find_overlap(&holder->caps, &asked->caps);
		if (!port || must_yield(holder, asked))
			continue;
		answer_set(ret_why, ANSWER_TRY_LATER,
			   "delete that pod, or choose another host port", "%s is in use by %s",
			   format_port(ctx, port), pod_title(holder));
		return false;
	}
	if (n_ports > PORTS_MAX) {
		answer_set(ret_why, ANSWER_TRY_LATER, "use another node, or hostNetwork",
			   "this node would have more than %d host ports", PORTS_MAX);
		return false;
	}
	for (size_t i = 0; i < ctx->ipam->pods.n; i++)
		if ((port = find_overlap(&ctx->ipam->pods.items[i]->caps, &asked->caps)))
			yield_ports(ctx, ctx->ipam->pods.items[i], port);
	return true;
}

/* ---- changing and recovering the host ports of existing pods */

bool hostports_change(struct pod_ctx *ctx, struct pod *pod, const struct pod_request *asked,
		      struct answer *ret_why)
{
	size_t n_before = pod->caps.n_ports;

	pod->caps.n_ports = 0; /* so that the pod does not conflict with itself */
	if (!hostports_claim(ctx, asked, ret_why)) {
		pod->caps.n_ports = n_before;
		return false;
	}
	replace_ports(pod, asked->caps.n_ports, asked->caps.ports);
	route_node_changed(ctx->route);
	return true;
}

/* Restores from the kernel the host ports of a pod whose record was lost. They cannot be written to
 * pods.log, because that requires the name of the pod's CNI network, which is unknown. */
static void recover_ports(struct pod_ctx *ctx, const struct host_veth *end)
{
	struct pod *pod = pods_by_host_if(&ctx->ipam->pods, end->host_if);

	if (!pod || pod->caps.network)
		return;
	replace_ports(pod, end->n_ports, end->ports);
	out_log(ctx->out, TRACE_WARN,
		"%s has host ports but no record of them -> kept at the node's present addresses",
		pod_title(pod));
}

/* Drops the host ports that weftd now uses itself, so that the agent's traffic is not forwarded to
 * the pod. The pod can have such a port if weftd was restarted with different port settings. */
static void drop_own_ports(struct pod_ctx *ctx, struct pod *pod)
{
	struct host_port *kept = out_alloc(ctx->out, pod->caps.n_ports * sizeof(*kept));
	size_t n = 0;

	for (size_t i = 0; i < pod->caps.n_ports; i++) {
		const struct host_port *port = &pod->caps.ports[i];
		const char *flag = flag_of(ctx, port);

		if (flag)
			out_log(ctx->out, TRACE_WARN,
				"%s of %s is now used by Weft itself (%s) -> no longer mapped",
				format_port(ctx, port), pod_title(pod), flag);
		else
			kept[n++] = *port;
	}
	replace_ports(pod, n, kept);
}

void hostports_review(struct pod_ctx *ctx, const struct host_veths *found)
{
	bool idle = false;

	for (size_t i = 0; i < found->n; i++)
		if (found->ends[i].n_ports > 0)
			recover_ports(ctx, &found->ends[i]);
	for (size_t i = 0; i < ctx->ipam->pods.n; i++) {
		struct pod *pod = ctx->ipam->pods.items[i];

		if (pod->caps.n_ports == 0)
			continue;
		drop_own_ports(ctx, pod);
		if (pod_lost_veth(pod))
			idle = true;
	}
	if (idle || ctx->ipam->pods.has_idle_ports)
		route_node_changed(ctx->route);
	ctx->ipam->pods.has_idle_ports = idle;
}
