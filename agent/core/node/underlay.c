/* SPDX-License-Identifier: Apache-2.0 */
#include "core/node/underlay.h"

#include "core/node/node.h"

static void say_underlay(struct core *core)
{
	const struct underlay *underlay = &core->underlay;

	if (underlay->have)
		out_trace(&core->out, TRACE_INFO, "underlay: %s -> pods get MTU %u", underlay->text,
			  core_pod_mtu(underlay));
	else
		out_trace(&core->out, TRACE_WARN,
			  "no underlay address: %s -> the tunnel stays as it is", underlay->text);
}

void underlay_start(struct core *core, const struct underlay *underlay)
{
	core->underlay = *underlay;
	core->underlay_len = underlay->have ? underlay->ip.len : 4;
	core->last_mtu = core_pod_mtu(underlay);
	core->last_ip = underlay->have ? underlay->ip : (struct ip){ 0 };
	say_underlay(core);
}

/* Links from the old address would be silent until TCP gives up, and no peer would learn the new
 * one meanwhile. */
static void close_old_links(struct core *core, const struct ip *ip)
{
	bool moved = core->last_ip.len > 0 && !ip_eq(&core->last_ip, ip);

	core->last_ip = *ip;
	for (size_t i = 0; moved && i < core->links.n; i++)
		if (core->links.items[i]->state != LINK_DRAIN)
			link_close(core->links.items[i], "this node has another address",
				   &core->out);
}

void underlay_changed(struct core *core, const struct underlay *underlay)
{
	uint32_t mtu = core_pod_mtu(underlay);

	core->underlay = *underlay;
	say_underlay(core);
	if (underlay->have) {
		core->mtu_changes += core->last_mtu != 0 && mtu != core->last_mtu;
		core->last_mtu = mtu;
		close_old_links(core, &underlay->ip);
	}
	if (underlay->have && underlay->ip.len != core->underlay_len) {
		core->underlay_len = underlay->ip.len;
		forward_family_changed(core);
	}
	direct_underlay_changed(core);
	dial_at_once(core);
	gossip_self_changed(core);
	forward_node_changed(core);
}

const char *underlay_warn_of_family(struct core *core)
{
	const struct member *first = NULL;
	unsigned n = 0;

	for (size_t i = 0; core->underlay.have && i < core->members.n; i++) {
		const struct member *member = core->members.slots[core->members.ring[i]];

		if (member->vtep_len > 0 && member->vtep_len != core->underlay_len && n++ == 0)
			first = member;
	}
	if (!first)
		return NULL;
	return out_text(&core->out,
			"%.64s%s an %s underlay and this node has %s, so their pods do not reach "
			"each other: give all nodes a --node-ip of one family",
			gossip_row(core, &first->uid)->name, n > 1 ? " and others have" : " has",
			ip_family_name(first->vtep_len), ip_family_name(core->underlay_len));
}

const char *underlay_warn_of_pods(struct core *core)
{
	unsigned n = 0;

	for (size_t i = 0; core->last_mtu != 0 && i < core->pods.n; i++)
		n += core->pods.items[i]->mtu > core->last_mtu;
	if (n == 0)
		return NULL;
	return out_text(&core->out,
			"%u pod%s here with an MTU above the tunnel's %u: ICMP tells a pod, at the "
			"price of a large packet now and then; recreate pods that ignore ICMP",
			n, n == 1 ? "" : "s", core->last_mtu);
}
