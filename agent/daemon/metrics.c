/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathers the numbers of /metrics: the core's, the tunnel's, the log's and those of this process.
 * Anybody who reaches the port may ask, so a scrape causes no pass: the table's drop counters are
 * those of the last one, at most a minute ago.
 */
#include "daemon/daemon.h"

#include "io/netlink/host.h"
#include "io/netlink/rtnl.h"

_Static_assert((int)LOG_LEVEL_COUNT <= (int)METRICS_LEVELS_MAX, "each level has a row");

void agent_metrics_count(struct agent *agent, const struct agent_client *client, bool succeeded)
{
	if (client->asked_ns)
		metrics_count_request(&agent->metrics, client->request.request.type, succeeded,
				      (uv_hrtime() - client->asked_ns) / 1000);
}

const char *agent_metrics_text(struct agent *agent, const struct answer *policies,
			       struct arena *arena)
{
	struct kernel *kernel = agent->kernel.kernel;
	uint32_t tunnel = kernel_lane_index(kernel, LANE_TUNNEL);
	uint32_t wg = kernel_lane_index(kernel, LANE_WG);
	struct host_usage usage = host_usage();
	struct shortcut_counts ebpf = agent_fast_counts(agent);
	struct metrics_scrape scrape = {
		.policies = policies->policies,
		.each_path = agent->options->path_metrics,
		.has_ebpf = agent->options->ebpf,
		.ebpf_received = ebpf.packets[SHORTCUT_IN],
		.ebpf_sent = ebpf.packets[SHORTCUT_OUT],
		.cpu_us = usage.cpu_us,
		.resident_bytes = usage.resident_bytes,
		.n_levels = LOG_LEVEL_COUNT,
	};

	gauges_read(agent->core, &scrape.gauges);
	scrape.has_tunnel = tunnel && rtnl_count_bytes(kernel_route_socket(kernel), tunnel,
						       &scrape.received_bytes, &scrape.sent_bytes);
	scrape.has_wg = wg && rtnl_count_bytes(kernel_route_socket(kernel), wg,
					       &scrape.wg_received_bytes, &scrape.wg_sent_bytes);
	scrape.received_bytes += ebpf.bytes[SHORTCUT_IN];
	scrape.sent_bytes += ebpf.bytes[SHORTCUT_OUT];
	for (enum log_level level = 0; level < LOG_LEVEL_COUNT; level++)
		scrape.levels[level] =
			(struct metrics_level){ log_level_name(level), agent->log->lines[level] };
	return metrics_encode(&agent->metrics, &scrape, arena);
}
