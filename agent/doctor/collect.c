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

static char **copy_words(struct exam *exam, char *const *words, size_t n)
{
	char **copy = arena_array(&exam->report->arena, n + 1, sizeof(*copy));

	for (size_t i = 0; i < n; i++)
		copy[i] = words[i];
	return copy;
}

static bool take_options(struct exam *exam, char *const *arguments, char *const *variables,
			 const char *conf, struct err *err)
{
	char hostname[NAME_LEN_MAX + 1] = "";
	struct options_sources sources = { arguments, variables, hostname };

	(void)gethostname(hostname, sizeof(hostname) - 1);
	return options_gather(&exam->options, &sources, bytes_of(conf ? conf : ""),
			      &exam->report->arena, err) == 0;
}

/* Without a file and without a container, an agent that has run here was started with flags. */
static bool had_flags(const struct exam *exam)
{
	return doctor_agent_is_closed(exam->agent) ||
	       (!exam->in_container &&
		(exam->status || access("/var/lib/weft/node.log", F_OK) == 0 || errno == EACCES));
}

/* Without a file, our environment is the agent's: `kubectl exec` passes it on. */
static void gather_options(struct exam *exam)
{
	const Weft__Local__Status *status = exam->status;
	char **bare = copy_words(exam, (char *[]){ SAY("weftd") }, 1);
	char **of_unit = copy_words(exam, (char *[]){ SAY("WEFT_CONF=" EXAM_CONF) }, 1);
	struct err ignored = { 0 };
	char *conf;

	if (status && status->n_arguments > 0 &&
	    take_options(exam, copy_words(exam, status->arguments, status->n_arguments),
			 copy_words(exam, status->variables, status->n_variables), NULL, &ignored))
		return;
	conf = exam_read(exam, EXAM_CONF);
	if (!conf && errno != ENOENT)
		exam->options_blind = SAY(EXAM_CONF " cannot be read (%s)", strerror(errno));
	else if (!conf && had_flags(exam))
		exam->options_blind = "the agent's flags are not known";
	else if (take_options(exam, bare, conf ? of_unit : environ, conf, &exam->options_error))
		return;
	else
		exam->options_blind = "the settings are not valid";
	take_options(exam, bare, copy_words(exam, (char *[]){ SAY("WEFT_NAME=node") }, 1), NULL,
		     &ignored);
	exam->options.n_variables = 0;
}

/* ---- links, addresses and other nodes */

static void take_link(void *arg, const struct nlmsghdr *message)
{
	struct exam *exam = arg;

	VEC_RESERVE(exam->links, exam->cap_links, exam->n_links + 1);
	exam->n_links += rtnl_read_link(message, &exam->links[exam->n_links]);
}

static void forget_links(void *arg)
{
	((struct exam *)arg)->n_links = 0;
}

static void take_address(void *arg, const struct nlmsghdr *message)
{
	struct exam *exam = arg;

	VEC_RESERVE(exam->addresses, exam->cap_addresses, exam->n_addresses + 1);
	exam->n_addresses += rtnl_read_address(message, &exam->addresses[exam->n_addresses]);
}

static void forget_addresses(void *arg)
{
	((struct exam *)arg)->n_addresses = 0;
}

static void add_node(struct exam *exam, const char *address, const Weft__Local__Peer *peer)
{
	struct ip ip;

	if (exam->n_nodes == EXAM_NODES_MAX || !exam_parse_ip(address, &ip) ||
	    ip_eq(&ip, &exam->options.advertise))
		return;
	for (size_t i = 0; i < exam->n_addresses; i++)
		if (ip_eq(&exam->addresses[i].ip, &ip))
			return;
	for (size_t i = 0; i < exam->n_nodes; i++)
		if (ip_eq(&exam->nodes[i].ip, &ip))
			return;
	exam->nodes[exam->n_nodes++] = (struct exam_node){ ip, peer };
}

static void add_peers(struct exam *exam, bool torn)
{
	for (size_t i = 0; exam->status && i < exam->status->n_peers; i++) {
		const Weft__Local__Peer *peer = exam->status->peers[i];

		if (survey_path_is_torn(peer->path) == torn && peer->link != PEER_CONN_SELF)
			add_node(exam, peer->underlay, peer);
	}
}

static void gather_nodes(struct exam *exam)
{
	add_peers(exam, true);
	add_peers(exam, false);
	for (size_t i = 0; exam->status && i < exam->status->n_targets; i++)
		add_node(exam, exam->status->targets[i]->target, NULL);
	for (size_t i = 0; i < exam->options.n_peers; i++)
		add_node(exam, exam->options.peers[i].host, NULL);
}

struct underlay sight_underlay(struct exam *exam, struct ip node_ip, const char *iface)
{
	struct endpoint peers[EXAM_NODES_MAX];
	struct host_wish wish = { .node_ip = node_ip,
				  .advertise = exam->options.advertise,
				  .iface = iface,
				  .n_peers = exam->n_nodes,
				  .peers = peers,
				  .range = exam->range };
	struct underlay underlay;

	for (size_t i = 0; i < exam->n_nodes; i++)
		peers[i] = endpoint_at(exam->nodes[i].ip, exam->options.config.port);
	if (exam->status)
		exam_parse_ip(exam->status->underlay, &wish.present);
	wish.last_ip_len = wish.present.len;
	host_underlay(&exam->route, &wish, &underlay);
	return underlay;
}

static void gather_links(struct exam *exam)
{
	const char *iface = exam->options.iface;
	struct err err = { 0 };

	if (netlink_open(&exam->route, NETLINK_ROUTE, &err) < 0 ||
	    rtnl_dump_links(&exam->route, take_link, forget_links, exam, &err) < 0 ||
	    rtnl_dump_addresses(&exam->route, AF_UNSPEC, take_address, forget_addresses, exam,
				&err) < 0) {
		exam->links_blind = SAY("the links cannot be read: %s", SAY_ERR(&err));
		return;
	}
	gather_nodes(exam);
	if (exam->status && *exam->status->underlay_dev)
		iface = exam->status->underlay_dev;
	exam->underlay = sight_underlay(exam, exam->options.node_ip, iface);
}

static void open_rules(struct exam *exam)
{
	struct err err = { 0 };
	uint32_t generation;

	if (netlink_open(&exam->netfilter, NETLINK_NETFILTER, &err) == 0 &&
	    nft_read_generation(&exam->netfilter, &generation, &err) == 0)
		return;
	exam->rules_blind = err.code == EPERM
				    ? "only root may read the firewall: use sudo"
				    : SAY("the firewall cannot be read: %s", SAY_ERR(&err));
}

void sight_gather(struct exam *exam)
{
	exam->route = exam->netfilter = NETLINK_CLOSED;
	/* Not by /.dockerenv: a node of kind has it. Weft's image has no os-release. */
	exam->in_container =
		getenv("KUBERNETES_SERVICE_HOST") ||
		(access("/etc/os-release", F_OK) < 0 && access("/usr/lib/os-release", F_OK) < 0);
	gather_options(exam);
	exam->range = exam->options.config.range;
	if (exam->status)
		text_parse_prefix(exam->status->range, &exam->range.ip, &exam->range.len, NULL);
	gather_links(exam);
	open_rules(exam);
}

void sight_done(struct exam *exam)
{
	netlink_close(&exam->route);
	netlink_close(&exam->netfilter);
	options_done(&exam->options);
	free(exam->links);
	free(exam->addresses);
}

/* ---- lines for a bug report */

static void add_line(struct exam *exam, const char *topic, const char *text)
{
	struct doctor_report *report = exam->report;

	*VEC_PUSH(report->lines, report->n_lines, report->cap_lines) =
		(struct doctor_line){ topic, text };
}

static const char *name_of_link(const struct exam *exam, uint32_t ifindex)
{
	for (size_t i = 0; i < exam->n_links; i++)
		if (exam->links[i].ifindex == ifindex)
			return exam->links[i].name;
	return "-";
}

static void describe_route(void *arg, const struct nlmsghdr *message)
{
	struct exam *exam = arg;
	struct rtnl_route route;

	if (rtnl_read_route(message, &route))
		add_line(exam, "routes",
			 SAY("%s/%u via %s dev %s table %u type %u proto %u metric %u mtu %u",
			     SAY_IP(route.dst.ip), route.dst.len, SAY_IP(route.via),
			     name_of_link(exam, route.oif), route.table, route.type, route.protocol,
			     route.metric, route.mtu));
}

static void describe_network(struct exam *exam)
{
	struct err err = { 0 };

	for (const struct rtnl_link *l = exam->links; l != exam->links + exam->n_links; l++)
		add_line(exam, "links",
			 SAY("%s kind %s %s mtu %u master %s forwarding %u rp_filter %u", l->name,
			     *l->kind ? l->kind : "-", l->flags & IFF_UP ? "up" : "down", l->mtu,
			     name_of_link(exam, l->master), l->inet[IPV4_DEVCONF_FORWARDING],
			     l->inet[IPV4_DEVCONF_RP_FILTER]));
	for (size_t i = 0; i < exam->n_addresses; i++)
		add_line(exam, "addresses",
			 SAY("%s/%u dev %s", SAY_IP(exam->addresses[i].ip), exam->addresses[i].len,
			     name_of_link(exam, exam->addresses[i].ifindex)));
	rtnl_dump_routes(&exam->route, AF_INET, 0, describe_route, NULL, exam, &err);
	rtnl_dump_routes(&exam->route, AF_INET6, 0, describe_route, NULL, exam, &err);
}

/* Only chains with a hook: kube-proxy names its others after Services. */
static void describe_chains(struct exam *exam)
{
	static const char *const hooks[NF_INET_NUMHOOKS] = { "prerouting", "input", "forward",
							     "output", "postrouting" };
	struct firewall_chains chains = { 0 };
	char title[FIREWALL_TITLE_MAX];
	struct err err = { 0 };

	for (; chains.hook < NF_INET_NUMHOOKS; chains.hook++) {
		firewall_chains_read(&exam->netfilter, &chains, &err);
		for (size_t i = 0; i < chains.n; i++)
			add_line(exam, "other_chains",
				 SAY("%s hook %s policy %s",
				     firewall_chain_title(title, &chains.items[i]),
				     hooks[chains.hook],
				     chains.items[i].drops ? "drop" : "accept"));
	}
	free(chains.items);
}

void sight_describe(struct exam *exam)
{
	char *release = exam_read(exam, "/etc/os-release"), *line;
	struct utsname host;

	if (uname(&host) == 0)
		add_line(exam, "system", SAY("Linux %s %s", host.release, host.machine));
	while ((line = exam_next_line(&release)))
		if (begins_with(line, "PRETTY_NAME="))
			add_line(exam, "system", line);
	if (exam->in_container)
		add_line(exam, "system", "seen from a container");
	for (size_t i = 0; i < exam->options.n_variables; i++)
		add_line(exam, "settings", SAY("%s", exam->options.variables[i]));
	if (!exam->links_blind)
		describe_network(exam);
	if (!exam->rules_blind)
		describe_chains(exam);
}
