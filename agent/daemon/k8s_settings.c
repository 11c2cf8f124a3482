/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the settings that come from Kubernetes: the Service ranges, the API server's port, and
 * this node's own and advertised addresses unless they are configured explicitly. */
#include "daemon/daemon.h"

#include "io/ruleset/ruleset.h"

#define ADVERTISED "advertised"
#define API_PORT   "api-port"
#define HOST_IP    "host-ip"
#define SERVICES   "services"

/* ---- saving the settings, so that our address and rules stay the same across a restart */

static void read_saved(struct agent *agent, const char *file, void *to, size_t len)
{
	struct bytes saved = { 0 };

	(void)file_read(&agent->claim.state, file, len, &saved, &(struct err){ 0 });
	if (saved.len == len)
		memcpy(to, saved.data, len);
	bytes_free(saved);
}

static void save(struct agent *agent, const char *file, const void *from, size_t len)
{
	agent_save(agent, (struct saved_file){ &agent->claim.state, file, file_replace },
		   (struct bytes){ from, len });
}

static bool is_range_of(struct ip_prefix range, uint8_t ip_len)
{
	return range.ip.len == 0 || (range.ip.len == ip_len && range.len <= 8 * ip_len);
}

void agent_k8s_settings_read_saved(struct agent *agent)
{
	struct service_ranges services = { 0 };

	read_saved(agent, ADVERTISED, &agent->advertised, sizeof(agent->advertised));
	read_saved(agent, HOST_IP, &agent->host_ip, sizeof(agent->host_ip));
	if (agent->host_ip.len != 4 && agent->host_ip.len != 16)
		agent->host_ip = (struct ip){ 0 };
	if (agent->config.k8s)
		read_saved(agent, API_PORT, &agent->config.api_port,
			   sizeof(agent->config.api_port));
	read_saved(agent, SERVICES, &services, sizeof(services));
	if (is_range_of(services.v4, 4) && is_range_of(services.v6, 16))
		(void)ruleset_want_services(dataplane_ruleset(agent->kernel), &services);
}

static void follow_own_node(struct agent *agent, const struct k8s_node *node)
{
	uint32_t ip = node->advertised ? node->ip : 0;

	if (node->gone || ip == agent->advertised)
		return;
	agent->advertised = ip;
	save(agent, ADVERTISED, &ip, sizeof(ip));
	agent_dataplane_check_underlay(agent);
}

/* Ignores an empty address. A Node briefly has none when it registers again, and that must not
 * change the tunnel's source address. */
static void follow_host_ip(struct agent *agent, struct ip ip)
{
	if (ip.len == 0 || ip_eq(&ip, &agent->host_ip))
		return;
	agent->host_ip = ip;
	save(agent, HOST_IP, &ip, sizeof(ip));
	agent_dataplane_check_underlay(agent);
}

static void follow_services(struct agent *agent, const struct service_ranges *services)
{
	bool are_known = services->v4.ip.len > 0 || services->v6.ip.len > 0;

	if (!are_known || !ruleset_want_services(dataplane_ruleset(agent->kernel), services))
		return;
	save(agent, SERVICES, services, sizeof(*services));
	agent_dataplane_audit(agent);
}

static void follow_api_port(struct agent *agent, uint16_t port)
{
	if (!port || port == agent->config.api_port)
		return;
	agent->config.api_port = port;
	save(agent, API_PORT, &port, sizeof(port));
}

const struct k8s_news *agent_k8s_settings(struct agent *agent, const struct k8s_news *from,
					  struct arena *arena)
{
	struct k8s_news *news = arena_memdup(arena, from, sizeof(*from));

	follow_host_ip(agent, news->host_ip);
	if (agent->config.range_is_open && !news->ranges_unknown)
		agent_k8s_range_offer(agent, news, arena);
	for (size_t i = 0; i < news->n; i++)
		if (strcmp(news->nodes[i].name, agent->config.name) == 0)
			follow_own_node(agent, &news->nodes[i]);
	follow_services(agent, &news->services);
	follow_api_port(agent, news->api_port);
	return news;
}
