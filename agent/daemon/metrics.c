/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathers the values for /metrics: the agent's state, traffic counters, log counts and resource
 * usage. Scrapes are not authenticated, so they must not make the agent reconfigure the kernel. The
 * nftables drop counters are read only during such an update, and can be up to a minute old.
 */
#include "daemon/daemon.h"

#include "io/netlink/netlink.h"
#include "wire/ctl/ctl.h"

void agent_metrics_open(struct agent *agent)
{
	agent->metrics = arena_alloc(&agent->parts, sizeof(*agent->metrics));
}

void agent_metrics_count(struct agent *agent, const struct agent_client *client, bool succeeded)
{
	if (client->asked_ns)
		metrics_count_request(agent->metrics, client->request.request.type, succeeded,
				      (uv_hrtime() - client->asked_ns) / 1000);
}

static void add_traffic(struct agent *agent, struct scrape *scrape)
{
	struct dataplane *kernel = agent->kernel;
	uint32_t tunnel = dataplane_transport_index(kernel, TRANSPORT_TUNNEL);
	uint32_t wg = dataplane_transport_index(kernel, TRANSPORT_WG);
	static const char *const labels[] = { "in", "out", "local" };
	uint64_t in, out;

	if (wg && rtnl_count_bytes(dataplane_route_socket(kernel), wg, &in, &out)) {
		metrics_add(scrape, METRIC_WIREGUARD_BYTES, "in", in);
		metrics_add(scrape, METRIC_WIREGUARD_BYTES, "out", out);
	}
	if (!tunnel || !rtnl_count_bytes(dataplane_route_socket(kernel), tunnel, &in, &out))
		return;
	metrics_add(scrape, METRIC_TUNNEL_BYTES, "in", in + agent_ebpf_count(agent, EBPF_BYTES_IN));
	metrics_add(scrape, METRIC_TUNNEL_BYTES, "out",
		    out + agent_ebpf_count(agent, EBPF_BYTES_OUT));
	for (enum ebpf_counter i = 0; agent->options->ebpf && i <= EBPF_LOCAL; i++)
		metrics_add(scrape, METRIC_EBPF_PACKETS, labels[i], agent_ebpf_count(agent, i));
}

const char *agent_metrics_text(struct agent *agent, const struct scrape *of_core,
			       struct arena *arena)
{
	struct host_usage usage = host_usage();
	struct scrape scrape = { 0 };
	const char *text;

	for (size_t i = 0; i < of_core->n; i++)
		metrics_add_sample(&scrape, of_core->items[i]);
	add_traffic(agent, &scrape);
	metrics_add(&scrape, METRIC_CPU_SECONDS, NULL, usage.cpu_us);
	if (usage.resident_bytes)
		metrics_add(&scrape, METRIC_RESIDENT_MEMORY_BYTES, NULL, usage.resident_bytes);
	for (enum log_level i = 0; i < LOG_LEVEL_COUNT; i++)
		metrics_add(&scrape, METRIC_LOG_LINES, log_level_name(i), agent->log->lines[i]);
	text = metrics_encode(agent->metrics, &scrape, agent->options->path_metrics, arena);
	free(scrape.items);
	return text;
}
