/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Suggests a firewall command when another program's chain has dropped a packet (for trace_hops.c).
 * There are hints only for traffic that Weft needs or carries: the tunnel, probes, forwarding and
 * names for pods, and one port of a host. The reporting node is not trusted, so addresses come from
 * our own tables, and its table and chain names are used only if they have no special characters.
 */
#include "core/diag/private.h"

#include "base/array.h"
#include "base/text.h"
#include "weft/containers.h"
#include "weft/net.h"

/* Identifies the chain that dropped the packet, and the tool that manages it. kube-proxy's chains
 * get no hint: kube-proxy drops on purpose, for example for a Service without pods, and would
 * overwrite our change. */
static struct firewall_hint_chain chain_of(const struct packet_trace *seen, struct trace_hint *hint)
{
	bool proxy = strncmp(seen->chain, "KUBE-", 5) == 0 ||
		     strcmp(seen->table, "kube-proxy") == 0;

	*hint = (struct trace_hint){ proxy ? HINT_UNKNOWN
					   : firewall_hint_tool_of(seen->family, seen->table,
								   seen->base_chain,
								   seen->met_ufw) };
	return (struct firewall_hint_chain){ .tool = hint->tool,
					     .family = seen->family,
					     .table = seen->table,
					     .name = seen->base_chain };
}

uint16_t trace_hint_port(const struct diag_ctx *ctx, const struct packet_trace *seen)
{
	const struct config *settings = ctx->settings;

	if (!seen->first.port || seen->first.port == settings->vxlan_port)
		return settings->vxlan_port;
	return settings->wg_port;
}

const char *trace_hint_device(const char *name)
{
	static const char *const devices[] = { WEFT_TUNNEL_NAME, WEFT_WG_NAME };

	for (size_t i = 0; i < ARRAY_SIZE(devices); i++)
		if (strcmp(name, devices[i]) == 0)
			return devices[i];
	return NULL;
}

bool trace_hint_tunnel(const struct diag_ctx *ctx, const struct packet_trace *seen,
		       const struct uid *node, const struct uid *other, struct trace_hint *ret)
{
	struct firewall_hint_chain chain = chain_of(seen, ret);
	struct firewall_hint_port port = { .outbound = !*seen->in,
					   .udp = true,
					   .number = trace_hint_port(ctx, seen) };
	struct ip first = members_underlay_ip(&ctx->member->members, other);

	(void)firewall_hint_net_widen(&port.peers, first.b, first.len);
	for (size_t i = 0; i < ctx->member->members.n; i++) {
		const struct member *member = ctx->member->members.slots[i];
		struct ip ip = members_vtep(member);

		if (ip.len > 0 && !uid_eq(&member->uid, node) &&
		    !firewall_hint_net_widen(&port.peers, ip.b, ip.len))
			ret->partial = true;
	}
	return firewall_hint_open_port(ret->command, &chain, &port);
}

/* Whether an incoming packet with no output interface was dropped in prerouting rather than in
 * input. The trace does not report the netfilter hook, so we infer it: a packet for a pod never
 * traverses an input chain, and iptables names its chains after their hooks. */
static bool is_dropped_before_routing(struct diag_ctx *ctx, const struct packet_trace *seen)
{
	return flow_end_at(ctx->policy, &seen->last.to).type != END_NODE ||
	       (strcmp(seen->base_chain, "PREROUTING") == 0 && !seen->tests_port);
}

bool trace_hint_packet(struct diag_ctx *ctx, const struct packet_trace *seen,
		       struct trace_hint *ret)
{
	const struct flow *flow = &seen->last;
	struct ip_prefix range = ip_prefix_from4(ctx->settings->range);
	struct firewall_hint_chain chain = chain_of(seen, ret);
	struct firewall_hint_port port = { .outbound = !*seen->in,
					   .udp = flow->protocol == PROTOCOL_UDP,
					   .number = flow->port };
	bool is_probe = port.udp && flow->port == ctx->settings->probe_port;
	bool is_query = port.udp && flow->port == WEFT_DNS_PORT && begins_with(seen->in, "wf");
	bool is_for_service = trace_hint_device(seen->in) && flow->port != 0 &&
			      (port.udp || flow->protocol == PROTOCOL_TCP);

	if (flow->from.len == 16 && !prefix48_is_none(ctx->ipam->ipv6.prefix))
		range = ip6_of_blocks(ctx->ipam->ipv6.prefix, ctx->settings->range,
				      ctx->settings->range);
	if (!ip_prefix_has(range, &flow->from))
		return false;
	port.peers = (struct firewall_hint_net){ .ip_len = range.ip.len, .bits = range.len };
	memcpy(port.peers.ip, range.ip.b, sizeof(port.peers.ip));
	/* The packet was being forwarded. Suggest accepting the pod range, unless an explicit rule
	 * (not the chain's policy) blocked an outside destination, which is probably intended. */
	if (*seen->in && *seen->out) {
		ret->opens_range = true;
		return (seen->handle == 0 || ip_prefix_has(range, &flow->to)) &&
		       firewall_hint_open_range(ret->command, &chain, &port.peers);
	}
	if (trace_hint_device(seen->in) && ip_prefix_has(range, &flow->to) &&
	    is_dropped_before_routing(ctx, seen)) {
		ret->opens_range = true;
		return firewall_hint_open_device(ret->command, &chain, &port.peers,
						 trace_hint_device(seen->in));
	}
	return (is_probe || is_query || is_for_service) && ip_prefix_has(range, &flow->to) &&
	       firewall_hint_open_port(ret->command, &chain, &port);
}
