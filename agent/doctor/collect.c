/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Gathers what many checks need: the settings, links, addresses and other nodes. If a part cannot
 * be read, the reason is recorded. This file also describes the host for a bug report.
 */
#include <netinet/in.h> /* must precede the linux/ headers */

#include <errno.h>
#include <linux/if.h>
#include <linux/netfilter.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "doctor/private.h"
#include "io/firewall/firewall.h"
#include "io/netlink/netlink.h"
#include "io/nft/nft.h"

/* ---- finding out the agent's settings */

static char **copy_argv(struct doctor_ctx *ctx, char *const *args, size_t n)
{
	char **copy = arena_array(ctx->report.arena, n + 1, sizeof(*copy));

	for (size_t i = 0; i < n; i++)
		copy[i] = args[i];
	return copy;
}

static bool parse_options(struct doctor_ctx *ctx, char *const *arguments, char *const *variables,
			  const char *conf, struct err *err)
{
	char hostname[NAME_LEN_MAX + 1] = "";
	struct options_sources sources = { .argv = arguments,
					   .environment = variables,
					   .hostname = hostname };

	(void)gethostname(hostname, sizeof(hostname) - 1);
	return options_gather(&ctx->options, &sources, bytes_of(conf ? conf : ""),
			      ctx->report.arena, err) == 0;
}

/* Guesses whether the agent was configured with command-line flags, in which case we cannot know
 * its settings. This is called when there is no configuration file. Outside a container, we then
 * assume flags if there is any sign that an agent has run here. */
static bool had_flags(const struct doctor_ctx *ctx)
{
	if (doctor_access_denied(ctx->agent))
		return true;
	if (ctx->in_container)
		return false;
	return ctx->status || access("/var/lib/weft/node.log", F_OK) == 0 || errno == EACCES;
}

/* Determines the agent's settings. We ask the running agent, or else read the configuration file.
 * Failing both, we use our own environment, which `kubectl exec` copies from the agent's
 * container. */
static void gather_options(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	char **bare = copy_argv(ctx, (char *[]){ FMT("weftd") }, 1);
	char **of_unit = copy_argv(ctx, (char *[]){ FMT("WEFT_CONF=" DOCTOR_CONF) }, 1);
	struct err ignored = { 0 };
	char *conf;

	if (status && status->n_arguments > 0 &&
	    parse_options(ctx, copy_argv(ctx, status->arguments, status->n_arguments),
			  copy_argv(ctx, status->variables, status->n_variables), NULL, &ignored))
		return;
	conf = doctor_read(ctx, DOCTOR_CONF);
	if (!conf && errno != ENOENT)
		ctx->why_no_options = FMT(DOCTOR_CONF " cannot be read (%s)", strerror(errno));
	else if (!conf && had_flags(ctx))
		ctx->why_no_options = "the agent's flags are not known";
	else if (parse_options(ctx, bare, conf ? of_unit : environ, conf, &ctx->options_error))
		return;
	else
		ctx->why_no_options = "the settings are not valid";
	parse_options(ctx, bare, copy_argv(ctx, (char *[]){ FMT("WEFT_NAME=node") }, 1), NULL,
		      &ignored);
	ctx->options.n_variables = 0;
}

/* ---- links, addresses and other nodes */

static void add_node(struct doctor_ctx *ctx, const char *address, const Weft__Local__Peer *peer)
{
	struct ip ip;

	if (ctx->n_nodes == DOCTOR_NODES_MAX || !doctor_parse_ip(address, &ip) ||
	    ip_eq(&ip, &ctx->options.advertise))
		return;
	for (size_t i = 0; i < ctx->addresses.n; i++)
		if (ip_eq(&ctx->addresses.items[i].ip, &ip))
			return;
	for (size_t i = 0; i < ctx->n_nodes; i++)
		if (ip_eq(&ctx->nodes[i].ip, &ip))
			return;
	ctx->nodes[ctx->n_nodes++] = (struct doctor_node){
		.ip = ip, .peer = peer, .pair = peer ? peer->encryption : PAIR_IS_NONE
	};
}

static void add_peers(struct doctor_ctx *ctx, bool unreachable)
{
	for (size_t i = 0; ctx->status && i < ctx->status->n_peers; i++) {
		const Weft__Local__Peer *peer = ctx->status->peers[i];

		if (query_path_is_unreachable(peer->path) == unreachable &&
		    peer->connection != PEER_CONN_SELF)
			add_node(ctx, peer->underlay, peer);
	}
}

static void gather_nodes(struct doctor_ctx *ctx)
{
	add_peers(ctx, true);
	add_peers(ctx, false);
	for (size_t i = 0; ctx->status && i < ctx->status->n_targets; i++)
		add_node(ctx, ctx->status->targets[i]->target, NULL);
	for (size_t i = 0; i < ctx->options.n_peers; i++)
		add_node(ctx, ctx->options.peers[i].host, NULL);
}

struct underlay collect_underlay(struct doctor_ctx *ctx, struct ip node_ip, const char *iface)
{
	struct endpoint peers[DOCTOR_NODES_MAX];
	struct underlay_config wanted = { .node_ip = node_ip,
					  .advertise = ctx->options.advertise,
					  .iface = iface,
					  .n_peers = ctx->n_nodes,
					  .peers = peers,
					  .range = ctx->range };
	struct underlay underlay;

	for (size_t i = 0; i < ctx->n_nodes; i++)
		peers[i] = endpoint_at(ctx->nodes[i].ip, ctx->options.config.port);
	if (ctx->status)
		doctor_parse_ip(ctx->status->underlay, &wanted.present);
	if (ctx->options.config.k8s)
		wanted.of_node = wanted.present;
	wanted.last_ip_len = wanted.present.len;
	host_underlay(&ctx->route, &wanted, &underlay);
	return underlay;
}

static void gather_links(struct doctor_ctx *ctx)
{
	const char *iface = ctx->options.iface;
	struct err err = { 0 };

	if (netlink_open(&ctx->route, NETLINK_ROUTE, &err) < 0 ||
	    rtnl_list_links(&ctx->route, &ctx->links, &err) < 0 ||
	    rtnl_list_addresses(&ctx->route, &ctx->addresses, &err) < 0) {
		ctx->why_no_links = FMT("the network interfaces cannot be read: %s", FMT_ERR(&err));
		return;
	}
	gather_nodes(ctx);
	if (ctx->status && *ctx->status->underlay_dev)
		iface = ctx->status->underlay_dev;
	ctx->underlay = collect_underlay(ctx, ctx->options.node_ip, iface);
}

static void open_rules(struct doctor_ctx *ctx)
{
	struct err err = { 0 };
	uint32_t generation;

	if (netlink_open(&ctx->netfilter, NETLINK_NETFILTER, &err) == 0 &&
	    nft_read_generation(&ctx->netfilter, &generation, &err) == 0)
		return;
	ctx->why_no_rules = err.code == EPERM
				    ? "only root can read the firewall: use sudo"
				    : FMT("the firewall cannot be read: %s", FMT_ERR(&err));
}

void collect_gather(struct doctor_ctx *ctx, const struct doctor_agent *agent, struct arena *arena)
{
	*ctx = (struct doctor_ctx){ .report.arena = arena,
				    .agent = agent,
				    .status = agent->status };
	ctx->route = ctx->netfilter = NETLINK_CLOSED;
	/* Weft's container image can be recognised by its lack of os-release. We do not test for
	 * /.dockerenv, because kind (Kubernetes in Docker) runs whole nodes as containers, and
	 * those must be treated as hosts. */
	ctx->in_container =
		getenv("KUBERNETES_SERVICE_HOST") ||
		(access("/etc/os-release", F_OK) < 0 && access("/usr/lib/os-release", F_OK) < 0);
	(void)uname(&ctx->host); /* fails only for an invalid pointer */
	gather_options(ctx);
	if (ctx->status)
		text_parse_prefix(ctx->status->range, &ctx->range.ip, &ctx->range.len, NULL);
	else if (!ctx->options.config.range_is_auto)
		ctx->range = ctx->options.config.range;
	gather_links(ctx);
	open_rules(ctx);
}

void collect_done(struct doctor_ctx *ctx)
{
	netlink_close(&ctx->route);
	netlink_close(&ctx->netfilter);
	options_done(&ctx->options);
	free(ctx->links.items);
	free(ctx->addresses.items);
}

/* ---- lines for a bug report */

static void add_line(struct doctor_ctx *ctx, const char *topic, const char *text)
{
	cJSON *list = cJSON_GetObjectItem(ctx->lines, topic);

	cJSON_AddItemToArray(list ? list : cJSON_AddArrayToObject(ctx->lines, topic),
			     cJSON_CreateString(text));
}

static const char *name_of_link(const struct doctor_ctx *ctx, uint32_t ifindex)
{
	const struct rtnl_link *link = rtnl_link_at(&ctx->links, ifindex);

	return link ? link->name : "-";
}

static void describe_route(void *arg, const struct nlmsghdr *message)
{
	struct doctor_ctx *ctx = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route))
		add_line(ctx, "routes",
			 FMT("%s/%u via %s dev %s table %u type %u proto %u metric %u mtu %u",
			     FMT_IP(route.dst.ip), route.dst.len, FMT_IP(route.via),
			     name_of_link(ctx, route.oif), route.table, route.type, route.protocol,
			     route.metric, route.mtu));
}

static void describe_network(struct doctor_ctx *ctx)
{
	struct err err = { 0 };

	for (const struct rtnl_link *l = ctx->links.items; l != ctx->links.items + ctx->links.n;
	     l++)
		add_line(ctx, "links",
			 FMT("%s kind %s %s mtu %u master %s forwarding %u rp_filter %u", l->name,
			     *l->kind ? l->kind : "-", l->flags & IFF_UP ? "up" : "down", l->mtu,
			     name_of_link(ctx, l->master), l->inet[IPV4_DEVCONF_FORWARDING],
			     l->inet[IPV4_DEVCONF_RP_FILTER]));
	for (size_t i = 0; i < ctx->addresses.n; i++)
		add_line(ctx, "addresses",
			 FMT("%s/%u dev %s", FMT_IP(ctx->addresses.items[i].ip),
			     ctx->addresses.items[i].len,
			     name_of_link(ctx, ctx->addresses.items[i].ifindex)));
	rtnl_dump(&ctx->route, RTM_GETROUTE, AF_INET, 0, describe_route, NULL, ctx, &err);
	rtnl_dump(&ctx->route, RTM_GETROUTE, AF_INET6, 0, describe_route, NULL, ctx, &err);
}

/* Lists the firewall's base chains, meaning those attached to a hook. Other chains are left out of
 * the bug report, because kube-proxy's chain names would disclose the user's Services. */
static void describe_chains(struct doctor_ctx *ctx)
{
	static const char *const hooks[NF_INET_NUMHOOKS] = { "prerouting", "input", "forward",
							     "output", "postrouting" };
	struct firewall_chains chains = { 0 };
	char title[FIREWALL_TITLE_MAX];
	struct err err = { 0 };

	for (; chains.hook < NF_INET_NUMHOOKS; chains.hook++) {
		firewall_chains_read(&ctx->netfilter, &chains, &err);
		for (size_t i = 0; i < chains.n; i++)
			add_line(ctx, "other_chains",
				 FMT("%s hook %s policy %s",
				     firewall_chain_title(title, &chains.items[i]),
				     hooks[chains.hook],
				     chains.items[i].drops ? "drop" : "accept"));
	}
	free(chains.items);
}

void collect_describe(struct doctor_ctx *ctx, cJSON *lines)
{
	char *release = doctor_read(ctx, "/etc/os-release"), *line;

	ctx->lines = lines;
	add_line(ctx, "system", FMT("Linux %s %s", ctx->host.release, ctx->host.machine));
	while ((line = doctor_next_line(&release)))
		if (begins_with(line, "PRETTY_NAME="))
			add_line(ctx, "system", line);
	if (ctx->in_container)
		add_line(ctx, "system", "seen from a container");
	for (size_t i = 0; i < ctx->options.n_variables; i++)
		add_line(ctx, "settings", FMT("%s", ctx->options.variables[i]));
	if (!ctx->why_no_links)
		describe_network(ctx);
	if (!ctx->why_no_rules)
		describe_chains(ctx);
}
