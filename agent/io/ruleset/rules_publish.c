/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rules that open the published ports on a front node. Most of their base chains are of the
 * type nat, and so see only a flow's first packet. A visitor's packet gets a target's address as
 * its destination, keeps its source, and is then routed like any other packet for a pod.
 */
#include "io/ruleset/rows.h"

/* ---- the lists */

static struct instance *add_range(struct instances *list, struct port_range ports)
{
	struct instance *it = instances_add(list, (struct instance){ .ports = ports });

	snprintf(it->name, sizeof(it->name), "%s_%u_%u",
		 ports.protocol == PROTOCOL_UDP ? "udp" : "tcp", ports.first, ports.last);
	return it;
}

void rules_each_open_range(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.n_open; i++)
		add_range(list, settings->access->front.open[i].ports);
}

static void each_tcp_range(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.n_open; i++)
		if (settings->access->front.open[i].ports.protocol == PROTOCOL_TCP)
			add_range(list, settings->access->front.open[i].ports);
}

/* Each target gets its share of what those before it have left. */
static void add_targets(const struct ruleset_settings *settings, const struct want_open_ports *open,
			struct port_range ports, struct instances *list)
{
	struct address_list targets = open->publication->chosen;

	FOR_EACH_FAMILY (len, settings)
		for (size_t i = 0; i < targets.n; i++) {
			struct instance *it = add_range(list, open->ports);

			it->prefix =
				ip_prefix_of_host(ruleset_ip_of(settings, targets.items[i], len));
			it->ports = ports;
			it->number = (uint32_t)(targets.n - i);
		}
}

/* nftables cannot add an offset to a port, so a shifted range has rules for each of its ports. */
static void each_target(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.n_open; i++) {
		const struct want_open_ports *open = &settings->access->front.open[i];
		struct port_range all = open->ports;

		if (all.to == all.first)
			add_targets(settings, open, all, list);
		for (uint32_t port = all.first; all.to != all.first && port <= all.last; port++)
			add_targets(settings, open,
				    (struct port_range){ all.protocol, (uint16_t)port,
							 (uint16_t)port,
							 (uint16_t)(all.to + port - all.first) },
				    list);
	}
}

static void each_unvisited(const struct ruleset_settings *settings, struct instances *list)
{
	instances_add_prefix(list, (struct ip_prefix){ { { 127 }, 4 }, 8 });
	instances_add_prefix(list, (struct ip_prefix){ { { [15] = 1 }, 16 }, 128 });
	FOR_EACH_FAMILY (len, settings)
		instances_add_prefix(list, ruleset_range_of(settings, len));
}

static void each_host_of_targets(const struct ruleset_settings *settings, struct instances *list)
{
	for (size_t i = 0; i < settings->access->front.hosts.n; i++)
		instances_add_prefix(list, settings->access->front.hosts.items[i]);
}

/* ---- the chains and rules */

static const struct chain_row chains[] = {
	{ { "publish_sample_ports" }, ALWAYS }, { { "publish_addresses" }, ALWAYS },
	{ { "publish_ports" }, ALWAYS },        { { "publish_*" }, ALWAYS, rules_each_open_range },
	{ { "publish_disguise" }, ALWAYS },     { { 0 } },
};

/* clang-format off */
static const struct row rows[] = {
	{ "publish_sample", "a new connection", ALWAYS,
	  { { TCP_OPENS }, { GOTO, .name = "publish_sample_ports" } } },
	{ "publish_sample_ports", "the agent checks that visitors are answered", ALWAYS,
	  { { ITS_PORTS }, { TO_THIS_HOST }, { SAMPLE, NFT_VISITS } }, each_tcp_range },

	{ "publish_prerouting", "from other machines, and from pods", ALWAYS,
	  { { GOTO, .name = "publish_addresses" } } },
	{ "publish_output", "from this host's programs", ALWAYS,
	  { { GOTO, .name = "publish_addresses" } } },

	{ "publish_addresses", "no visitor comes to this address", ALWAYS,
	  { { DADDR, ITS }, { ACCEPT } }, each_unvisited },
	{ "publish_addresses", "an address of this node", ALWAYS,
	  { { TO_THIS_HOST }, { GOTO, .name = "publish_ports" } } },
	{ "publish_addresses", "the public address of this node", ALWAYS,
	  { { DADDR, PUBLIC_IP }, { GOTO, .name = "publish_ports" } } },

	{ "publish_ports", "a program of this host uses the port", ALWAYS,
	  { { DPORT_IN, NFT_SPARED_PORTS }, { ACCEPT } } },
	{ "publish_ports", "a published port", ALWAYS,
	  { { ITS_PORTS }, { GOTO, .name = "publish_*" } }, rules_each_open_range },

	{ "publish_*", "to a target", ALWAYS,
	  { { FAMILY, OF_RULE }, { ITS_PORTS }, { ITS_SHARE }, { ADD_LABEL, CT_LABEL_VISIT },
	    { DNAT_TO_IT } }, each_target },
	{ "publish_*", "this port has no target", ALWAYS,
	  { { REJECT } }, rules_each_open_range },

	/* A private address may be forged, and would mean another machine at the target. A pod
	 * would get its answers past this node. */
	{ "publish_sources", "not from the internet", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_STATUS, IPS_DST_NAT }, { SADDR, ITS },
	    { GOTO, .name = "publish_disguise" } }, rules_each_inside },
	{ "publish_sources", "a target's host would not accept its own address", ALWAYS,
	  { { CT_LABEL, CT_LABEL_VISIT }, { CT_STATUS, IPS_DST_NAT }, { SADDR, ITS },
	    { GOTO, .name = "publish_disguise" } }, each_host_of_targets },
	{ "publish_disguise", "a visitor without an address", DUAL,
	  { { FAMILY, OF_RULE }, { SNAT_TO_VISITOR } } },
	{ 0 },
};
/* clang-format on */

const struct subject rules_publish = {
	"publish_", "published ports", FRONT_PARTS | PART(REJECT) | PART(RANDOM),
	rows,       .chains = chains,
};
