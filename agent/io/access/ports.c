/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens the published ports on a front node. All its chains are of the type nat, and so see only a
 * flow's first packet. A visitor's packet gets a target's address as its destination, keeps its
 * source, and is then routed like any other packet for a pod.
 */
#include "io/access/private.h"

#include "weft/containers.h"

enum {
	PRIORITY_OF_DNAT = NF_IP_PRI_NAT_DST + 15, /* a Service or a host port comes first */
	PRIORITY_OF_SNAT = NF_IP_PRI_NAT_SRC - 16, /* before front.c keeps the source */
};

enum { SPARED_MAX = 64, FIRST_CLIENT_PORT = 32768 };

static const char *protocol_of(struct port_range ports)
{
	return ports.protocol == PROTOCOL_UDP ? "udp" : "tcp";
}

static const char *chain_of(struct access_pass *pass, struct port_range ports)
{
	return arena_printf(pass->arena, "%s_%u_%u", protocol_of(ports), ports.first, ports.last);
}

/* ---- which ports may be opened */

static const char *chain_of_spared(struct access_pass *pass, struct port_range port)
{
	return arena_printf(pass->arena, "spared_%s", chain_of(pass, port));
}

static bool is_reserved(const struct want_front *front, struct port_range port)
{
	for (size_t i = 0; i < front->n_reserved; i++)
		if (port_range_has(port, front->reserved[i].protocol, front->reserved[i].port))
			return true;
	return false;
}

static void list_used(const struct want_front *front, uint8_t protocol, struct bitmap *ret)
{
	host_list_servers(protocol_of((struct port_range){ .protocol = protocol }), ret);
	for (size_t i = 0; i < front->n_reserved; i++)
		if (front->reserved[i].protocol == protocol)
			bitmap_set(ret, front->reserved[i].port);
}

/* Whoever comes first keeps a port, so that a local user cannot take a published one by listening
 * on it. The kernel's chains say who that was. Returns false if too many ports must be spared. */
static bool spare_used(struct access_pass *pass, struct port_range ports, const struct bitmap *used,
		       struct ports_report *report)
{
	struct access_table *table = &pass->io->ports_rules;
	struct open_ports *open = &pass->open_ports;

	for (size_t at = ports.first; (at = bitmap_next(used, at)) <= ports.last; at++) {
		struct port_range port = { .protocol = ports.protocol };
		bool is_spared;

		port.first = port.last = port.to = (uint16_t)at;
		is_spared = is_reserved(&pass->want->front, port) ||
			    !table_has_chain(pass, table, chain_of(pass, ports)) ||
			    table_has_chain(pass, table, chain_of_spared(pass, port));
		/* A UDP client's socket looks like a server's, but its answers arrive anyway. */
		if (!is_spared && port.protocol == PROTOCOL_UDP && at >= FIRST_CLIENT_PORT)
			continue;
		report->taken_protocol = port.protocol;
		report->taken_port = port.first;
		if (is_spared && open->n_spared == SPARED_MAX)
			return false;
		if (is_spared)
			open->spared[open->n_spared++] = port;
	}
	return true;
}

/* The report names the last port that is taken, because the newest ones come last. */
static void list_open(struct access_pass *pass, struct ports_report *report)
{
	const struct want_front *front = &pass->want->front;
	struct open_ports *open = &pass->open_ports;
	struct bitmap tcp = { 0 }, udp = { 0 };

	if (!front->is_listed || front->n_publications == 0)
		return;
	list_used(front, PROTOCOL_TCP, &tcp);
	list_used(front, PROTOCOL_UDP, &udp);
	open->spared = arena_array(pass->arena, SPARED_MAX, sizeof(*open->spared));
	open->items = arena_array(pass->arena, front->n_publications * PORT_RANGES_MAX,
				  sizeof(*open->items));
	for (size_t i = 0; i < front->n_publications; i++)
		for (size_t k = 0; k < front->publications[i].n_ports; k++) {
			struct port_range ports = front->publications[i].ports[k];

			if (spare_used(pass, ports, ports.protocol == PROTOCOL_UDP ? &udp : &tcp,
				       report))
				open->items[open->n++] =
					(struct open_port){ ports, &front->publications[i] };
		}
	bitmap_done(&tcp);
	bitmap_done(&udp);
}

/* ---- the rules */

/* Each target gets its share of what those before it have left. With `port` 0, the visitor's port
 * is kept. */
static void add_targets(struct table_draft *draft, const struct open_port *open, uint16_t port)
{
	struct address_list targets = open->publication->chosen;

	FOR_EACH_FAMILY (len, draft->pass->want)
		for (size_t i = 0; i < targets.n; i++) {
			struct ip ip = access_pod_address(draft->pass->want, targets.items[i], len);
			struct nftnl_rule *rule = table_new_rule(draft);

			nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ,
					  len == 4 ? NFPROTO_IPV4 : NFPROTO_IPV6);
			if (port)
				nft_match_dport(rule, open->ports.protocol, port);
			if (i + 1 < targets.n)
				nft_match_one_in(rule, (uint32_t)(targets.n - i));
			nft_add_ct_label(rule, CT_LABEL_VISIT);
			if (port) {
				nft_translate_destination(
					rule, ip,
					(uint16_t)(open->ports.to + port - open->ports.first));
			} else {
				nft_load_constant(rule, ip.b, len);
				(void)nft_nat(rule, NFT_NAT_DNAT, len == 16);
			}
			table_add_rule(draft, rule, "to a target");
		}
}

/* nftables cannot add an offset to a port, so a shifted range has rules for each of its ports. */
static void add_range(struct table_draft *draft, const struct open_port *open)
{
	struct port_range ports = open->ports;
	struct nftnl_rule *rule;

	table_add_chain(draft, chain_of(draft->pass, ports));
	if (ports.to == ports.first)
		add_targets(draft, open, 0);
	for (uint32_t port = ports.first; ports.to != ports.first && port <= ports.last; port++)
		add_targets(draft, open, (uint16_t)port);
	rule = table_new_rule(draft);
	nft_reject(rule, ports.protocol);
	table_add_rule(draft, rule, "this port has no target");
}

/* Behind a cloud's one-to-one NAT, the public address is on none of our interfaces. */
void ports_add_own_addresses(struct table_draft *draft, const char *chain)
{
	struct ip public_ip = draft->pass->want->front.public_ip;
	struct nftnl_rule *rule = table_new_rule(draft);

	nft_match_local_destination(rule);
	table_add_goto(draft, rule, chain, "an address of this node");
	if (!public_ip.len)
		return;
	rule = table_new_rule(draft);
	nft_match_prefix(rule, IP_DADDR, NFT_CMP_EQ, ip_prefix_of_host(public_ip));
	table_add_goto(draft, rule, chain, "the public address of this node");
}

static void add_hook(struct table_draft *draft, const char *name, uint32_t hook)
{
	const struct want_access *want = draft->pass->want;
	const struct ip_prefix others[] = { { { { 127 }, 4 }, 8 },
					    { { { [15] = 1 }, 16 }, 128 },
					    access_range(want, 4),
					    access_range(want, 16) };

	table_add_hook(draft, name, "nat", hook, PRIORITY_OF_DNAT);
	table_add_prefixes(draft, IP_DADDR,
			   (struct prefix_list){ others[3].ip.len ? 4 : 3, others }, NF_ACCEPT,
			   "no visitor comes to this address");
	ports_add_own_addresses(draft, "ports");
}

/* A private address may be forged, and would mean another machine at the target. A pod would get
 * its answers past this node, and the target's own host would not accept its own address. */
static void add_disguise(struct table_draft *draft)
{
	const struct want_front *front = &draft->pass->want->front;
	struct nftnl_rule *rule;

	table_add_chain(draft, "disguise");
	FOR_EACH_FAMILY (len, draft->pass->want) {
		rule = table_new_rule(draft);
		nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ,
				  len == 4 ? NFPROTO_IPV4 : NFPROTO_IPV6);
		nft_translate_source(rule, access_visitor(len));
		table_add_rule(draft, rule, "a visitor without an address");
	}
	table_add_hook(draft, "sources", "nat", NF_INET_POST_ROUTING, PRIORITY_OF_SNAT);
	for (size_t i = 0; i < front->inside.n + front->hosts.n; i++) {
		rule = table_new_rule(draft);
		nft_match_ct_label(rule, CT_LABEL_VISIT);
		nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_DST_NAT, true);
		nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ,
				 i < front->inside.n ? front->inside.items[i]
						     : front->hosts.items[i - front->inside.n]);
		table_add_goto(draft, rule, "disguise", "not from the internet");
	}
}

void ports_add_spared(struct table_draft *draft, int verdict)
{
	const struct open_ports *open = &draft->pass->open_ports;

	for (size_t i = 0; i < open->n_spared; i++) {
		struct nftnl_rule *rule = table_new_rule(draft);

		nft_match_dport(rule, open->spared[i].protocol, open->spared[i].first);
		table_add_verdict(draft, rule, verdict, "a program of this host uses the port");
	}
}

void ports_add_rules(struct table_draft *draft)
{
	const struct open_ports *open = &draft->pass->open_ports;

	for (size_t i = 0; i < open->n; i++)
		add_range(draft, &open->items[i]);
	for (size_t i = 0; i < open->n_spared; i++)
		table_add_chain(draft, chain_of_spared(draft->pass, open->spared[i]));
	table_add_chain(draft, "ports");
	ports_add_spared(draft, NF_ACCEPT);
	for (size_t i = 0; i < open->n; i++) {
		struct port_range ports = open->items[i].ports;
		struct nftnl_rule *rule = table_new_rule(draft);

		nft_match_dports(rule, ports.protocol, ports.first, ports.last);
		table_add_goto(draft, rule, chain_of(draft->pass, ports), "a published port");
	}
	add_hook(draft, "arriving", NF_INET_PRE_ROUTING);
	add_hook(draft, "from_host", NF_INET_LOCAL_OUT);
	add_disguise(draft);
}

/* ---- flows that the rules would now treat differently */

struct review {
	struct access_pass *pass;
	struct rtnl_addresses own;
};

static bool is_own(const struct review *review, const struct ip *ip)
{
	for (size_t i = 0; i < review->own.n; i++)
		if (ip_eq(&review->own.items[i].ip, ip))
			return ip_is_host(ip);
	return false;
}

static bool leads_to_target(const struct open_port *open, const struct conntrack_entry *entry)
{
	return address_list_has(open->publication->kept, ip_last4(&entry->server.ip)) &&
	       entry->server.port == open->ports.to + entry->client.to_port - open->ports.first;
}

/* A UDP client that goes on sending would keep its entry for ever, and with it a target that has
 * gone, or the closed port from before. */
static bool is_stale(void *arg, const struct conntrack_entry *entry)
{
	const struct review *review = arg;
	const struct open_ports *open = &review->pass->open_ports;
	bool is_translated = !ip_eq(&entry->server.ip, &entry->client.to_ip);

	for (size_t i = 0; i < open->n_spared; i++)
		if (port_range_has(open->spared[i], entry->client.protocol, entry->client.to_port))
			return is_translated && entry->is_visit;
	for (size_t i = 0; i < open->n; i++) {
		if (!port_range_has(open->items[i].ports, entry->client.protocol,
				    entry->client.to_port))
			continue;
		if (is_translated)
			return entry->is_visit && !leads_to_target(&open->items[i], entry);
		return entry->client.protocol == PROTOCOL_UDP &&
		       is_own(review, &entry->client.to_ip) && !is_own(review, &entry->client.ip);
	}
	return is_translated && entry->is_visit;
}

static void end_stale_flows(struct access_pass *pass)
{
	const struct open_ports *open = &pass->open_ports;
	struct review review = { pass };
	struct siphash hash;
	uint64_t digest;

	siphash_init(&hash, (const uint8_t[16]){ 0 });
	for (size_t i = 0; i < open->n; i++) {
		struct port_range ports = open->items[i].ports;
		struct address_list kept = open->items[i].publication->kept;

		siphash_u64(&hash, (uint64_t)ports.protocol << 48 | (uint64_t)ports.to << 32 |
					   (uint64_t)ports.first << 16 | ports.last);
		for (size_t k = 0; k < kept.n; k++)
			siphash_u64(&hash, kept.items[k]);
	}
	for (size_t i = 0; i < open->n_spared; i++)
		siphash_u64(&hash, open->spared[i].first);
	digest = siphash_final(&hash);
	if (digest != pass->io->reviewed_ports &&
	    rtnl_list_addresses(pass->io->route, &review.own, access_error(pass)) == 0 &&
	    conntrack_delete(is_stale, &review, access_error(pass)) == 0)
		pass->io->reviewed_ports = digest;
	free(review.own.items);
}

/* Just after a restart we may not have heard of all targets, so the old rules stay. */
void ports_pass(struct access_pass *pass, struct ports_report *report)
{
	struct access_table *table = &pass->io->ports_rules;
	bool exists = table_has_chain(pass, table, "ports");

	list_open(pass, report);
	if (exists && pass->open_ports.n > 0 && !pass->want->is_complete)
		return;
	report->version = pass->want->front.version;
	if (pass->open_ports.n > 0) {
		struct table_draft draft = table_begin(pass, table);

		ports_add_rules(&draft);
		table_commit(&draft);
	} else {
		table_remove(pass, table);
	}
	if (exists || pass->open_ports.n > 0)
		end_stale_flows(pass);
}
