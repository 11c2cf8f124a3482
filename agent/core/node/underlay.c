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

struct underlay_change underlay_update(struct core *core, const struct underlay *underlay)
{
	struct underlay_change change = { 0 };
	uint32_t mtu = core_pod_mtu(underlay);

	core->underlay = *underlay;
	say_underlay(core);
	if (!underlay->have)
		return change;
	change.address = core->last_ip.len > 0 && !ip_eq(&core->last_ip, &underlay->ip);
	change.family = underlay->ip.len != core->underlay_len;
	core->out.counters[METRIC_MTU_CHANGES] += core->last_mtu != 0 && mtu != core->last_mtu;
	core->last_mtu = mtu;
	core->last_ip = underlay->ip;
	core->underlay_len = underlay->ip.len;
	return change;
}
