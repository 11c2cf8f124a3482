/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the address and the MTU of the underlay interface, which io/netlink/host.c chooses.
 *
 * A running pod keeps its MTU. With CAP_NET_ADMIN alone we cannot change an interface inside the
 * pod's namespace (decisions.md 2), and a veth whose ends have different MTUs drops packets
 * silently. So only the tunnel and the routes get a new MTU. The pod learns it through ICMP and MSS
 * clamping.
 */
#include "core/node/node.h"

void underlay_start(struct node_ctx *ctx, const struct underlay *underlay)
{
	ctx->underlay_len = 4;
	(void)underlay_update(ctx, underlay);
}

bool underlay_update(struct node_ctx *ctx, const struct underlay *underlay)
{
	bool moved = false;
	uint32_t mtu = node_pod_mtu(underlay);

	ctx->underlay = *underlay;
	if (!underlay->have) {
		out_log(&ctx->out, TRACE_WARN,
			"no underlay address: %s -> the tunnel stays as it is", underlay->text);
		return moved;
	}
	out_log(&ctx->out, TRACE_INFO, "underlay: %s -> pods get MTU %u", underlay->text, mtu);
	moved = ctx->last_ip.len > 0 && !ip_eq(&ctx->last_ip, &underlay->ip);
	ctx->out.counters[METRIC_MTU_CHANGES] += ctx->last_mtu != 0 && mtu != ctx->last_mtu;
	ctx->last_mtu = mtu;
	ctx->last_ip = underlay->ip;
	ctx->underlay_len = underlay->ip.len;
	return moved;
}
