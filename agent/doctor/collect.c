/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <linux/if.h>
#include <linux/netfilter.h>
#include <stdlib.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/vec.h"
#include "doctor/private.h"
#include "io/firewall/chain.h"
#include "io/netlink/host.h"
#include "io/nft/nft.h"

/* ---- settings */

static char **copy_words(struct doctor_ctx *ctx, char *const *words, size_t n)
{
	char **copy = arena_array(&ctx->report->arena, n + 1, sizeof(*copy));

	for (size_t i = 0; i < n; i++)
		copy[i] = words[i];
	return copy;
}

static bool take_options(struct doctor_ctx *ctx, char *const *arguments, char *const *variables,
			 const char *conf, struct err *err)
{
	char hostname[NAME_LEN_MAX + 1] = "";
	struct options_sources sources = { arguments, variables, hostname };

	(void)gethostname(hostname, sizeof(hostname) - 1);
	return options_gather(&ctx->options, &sources, bytes_of(conf ? conf : ""),
			      &ctx->report->arena, err) == 0;
}

/* Without a file and without a container, an agent that has run here was started with flags. */
static bool had_flags(const struct doctor_ctx *ctx)
{
	return doctor_agent_is_closed(ctx->agent) ||
	       (!ctx->in_container &&
		(ctx->status || access("/var/lib/weft/node.log", F_OK) == 0 || errno == EACCES));
}

/* Without a file, our environment is the agent's: `kubectl exec` passes it on. */
static void gather_options(struct doctor_ctx *ctx)
{
	const Weft__Local__Status *status = ctx->status;
	char **bare = copy_words(ctx, (char *[]){ SAY("weftd") }, 1);
	char **of_unit = copy_words(ctx, (char *[]){ SAY("WEFT_CONF=" DOCTOR_CONF) }, 1);
	struct err ignored = { 0 };
	char *conf;

	if (status && status->n_arguments > 0 &&
	    take_options(ctx, copy_words(ctx, status->arguments, status->n_arguments),
			 copy_words(ctx, status->variables, status->n_variables), NULL, &ignored))
		return;
	conf = doctor_read(ctx, DOCTOR_CONF);
	if (!conf && errno != ENOENT)
		ctx->options_blind = SAY(DOCTOR_CONF " cannot be read (%s)", strerror(errno));
	else if (!conf && had_flags(ctx))
		ctx->options_blind = "the agent's flags are not known";
	else if (take_options(ctx, bare, conf ? of_unit : environ, conf, &ctx->options_error))
		return;
	else
		ctx->options_blind = "the settings are not valid";
	take_options(ctx, bare, copy_words(ctx, (char *[]){ SAY("WEFT_NAME=node") }, 1), NULL,
		     &ignored);
	ctx->options.n_variables = 0;
}

/* ---- links, addresses and other nodes */

static void take_link(void *arg, const struct nlmsghdr *message)
{
	struct doctor_ctx *ctx = arg;

	VEC_RESERVE(ctx->links, ctx->cap_links, ctx->n_links + 1);
	ctx->n_links += rtnl_read_link(message, &ctx->links[ctx->n_links]);
}

static void forget_links(void *arg)
{
	((struct doctor_ctx *)arg)->n_links = 0;
}

static void take_address(void *arg, const struct nlmsghdr *message)
{
	struct doctor_ctx *ctx = arg;

	VEC_RESERVE(ctx->addresses, ctx->cap_addresses, ctx->n_addresses + 1);
	ctx->n_addresses += rtnl_read_address(message, &ctx->addresses[ctx->n_addresses]);
}

static void forget_addresses(void *arg)
{
	((struct doctor_ctx *)arg)->n_addresses = 0;
}

static void add_node(struct doctor_ctx *ctx, const char *address, const Weft__Local__Peer *peer)
{
	struct ip ip;

	if (ctx->n_nodes == DOCTOR_NODES_MAX || !doctor_parse_ip(address, &ip) ||
	    ip_eq(&ip, &ctx->options.advertise))
		return;
	for (size_t i = 0; i < ctx->n_addresses; i++)
		if (ip_eq(&ctx->addresses[i].ip, &ip))
			return;
	for (size_t i = 0; i < ctx->n_nodes; i++)
		if (ip_eq(&ctx->nodes[i].ip, &ip))
			return;
	ctx->nodes[ctx->n_nodes++] = (struct doctor_node){ ip, peer };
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
	struct host_wish wish = { .node_ip = node_ip,
				  .advertise = ctx->options.advertise,
				  .iface = iface,
				  .n_peers = ctx->n_nodes,
				  .peers = peers,
				  .range = ctx->range };
	struct underlay underlay;

	for (size_t i = 0; i < ctx->n_nodes; i++)
		peers[i] = endpoint_at(ctx->nodes[i].ip, ctx->options.config.port);
	if (ctx->status)
		doctor_parse_ip(ctx->status->underlay, &wish.present);
	wish.last_ip_len = wish.present.len;
	host_underlay(&ctx->route, &wish, &underlay);
	return underlay;
}

static void gather_links(struct doctor_ctx *ctx)
{
	const char *iface = ctx->options.iface;
	struct err err = { 0 };

	if (netlink_open(&ctx->route, NETLINK_ROUTE, &err) < 0 ||
	    rtnl_dump_links(&ctx->route, take_link, forget_links, ctx, &err) < 0 ||
	    rtnl_dump_addresses(&ctx->route, AF_UNSPEC, take_address, forget_addresses, ctx, &err) <
		    0) {
		ctx->links_blind = SAY("the links cannot be read: %s", SAY_ERR(&err));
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
	ctx->rules_blind = err.code == EPERM
				   ? "only root may read the firewall: use sudo"
				   : SAY("the firewall cannot be read: %s", SAY_ERR(&err));
}

void collect_gather(struct doctor_ctx *ctx)
{
	ctx->route = ctx->netfilter = NETLINK_CLOSED;
	/* Not by /.dockerenv: a node of kind has it. Weft's image has no os-release. */
	ctx->in_container =
		getenv("KUBERNETES_SERVICE_HOST") ||
		(access("/etc/os-release", F_OK) < 0 && access("/usr/lib/os-release", F_OK) < 0);
	gather_options(ctx);
	ctx->range = ctx->options.config.range;
	if (ctx->status)
		text_parse_prefix(ctx->status->range, &ctx->range.ip, &ctx->range.len, NULL);
	gather_links(ctx);
	open_rules(ctx);
}

void collect_done(struct doctor_ctx *ctx)
{
	netlink_close(&ctx->route);
	netlink_close(&ctx->netfilter);
	options_done(&ctx->options);
	free(ctx->links);
	free(ctx->addresses);
}

/* ---- lines for a bug report */

static void add_line(struct doctor_ctx *ctx, const char *topic, const char *text)
{
	struct doctor_report *report = ctx->report;

	*VEC_PUSH(report->lines, report->n_lines, report->cap_lines) =
		(struct doctor_line){ topic, text };
}

static const char *name_of_link(const struct doctor_ctx *ctx, uint32_t ifindex)
{
	for (size_t i = 0; i < ctx->n_links; i++)
		if (ctx->links[i].ifindex == ifindex)
			return ctx->links[i].name;
	return "-";
}

static void describe_route(void *arg, const struct nlmsghdr *message)
{
	struct doctor_ctx *ctx = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route))
		add_line(ctx, "routes",
			 SAY("%s/%u via %s dev %s table %u type %u proto %u metric %u mtu %u",
			     SAY_IP(route.dst.ip), route.dst.len, SAY_IP(route.via),
			     name_of_link(ctx, route.oif), route.table, route.type, route.protocol,
			     route.metric, route.mtu));
}

static void describe_network(struct doctor_ctx *ctx)
{
	struct err err = { 0 };

	for (const struct rtnl_link *l = ctx->links; l != ctx->links + ctx->n_links; l++)
		add_line(ctx, "links",
			 SAY("%s kind %s %s mtu %u master %s forwarding %u rp_filter %u", l->name,
			     *l->kind ? l->kind : "-", l->flags & IFF_UP ? "up" : "down", l->mtu,
			     name_of_link(ctx, l->master), l->inet[IPV4_DEVCONF_FORWARDING],
			     l->inet[IPV4_DEVCONF_RP_FILTER]));
	for (size_t i = 0; i < ctx->n_addresses; i++)
		add_line(ctx, "addresses",
			 SAY("%s/%u dev %s", SAY_IP(ctx->addresses[i].ip), ctx->addresses[i].len,
			     name_of_link(ctx, ctx->addresses[i].ifindex)));
	rtnl_dump_routes(&ctx->route, AF_INET, 0, describe_route, NULL, ctx, &err);
	rtnl_dump_routes(&ctx->route, AF_INET6, 0, describe_route, NULL, ctx, &err);
}

/* Only chains with a hook: kube-proxy names its others after Services. */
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
				 SAY("%s hook %s policy %s",
				     firewall_chain_title(title, &chains.items[i]),
				     hooks[chains.hook],
				     chains.items[i].drops ? "drop" : "accept"));
	}
	free(chains.items);
}

void collect_describe(struct doctor_ctx *ctx)
{
	char *release = doctor_read(ctx, "/etc/os-release"), *line;
	struct utsname host;

	if (uname(&host) == 0)
		add_line(ctx, "system", SAY("Linux %s %s", host.release, host.machine));
	while ((line = doctor_next_line(&release)))
		if (begins_with(line, "PRETTY_NAME="))
			add_line(ctx, "system", line);
	if (ctx->in_container)
		add_line(ctx, "system", "seen from a container");
	for (size_t i = 0; i < ctx->options.n_variables; i++)
		add_line(ctx, "settings", SAY("%s", ctx->options.variables[i]));
	if (!ctx->links_blind)
		describe_network(ctx);
	if (!ctx->rules_blind)
		describe_chains(ctx);
}
