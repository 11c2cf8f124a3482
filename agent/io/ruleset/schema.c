/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/schema.h"

#include <inttypes.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter_ipv4.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

/* Linux 5.10 keeps a flow's first route for as long as the flow sends: after a block has moved,
 * for ever. Later kernels call dst_check(); 5.14 is the oldest of them that a distribution has. */
bool nft_offload_is_safe(void)
{
	struct utsname system = { 0 };
	char *rest;
	long major;

	uname(&system);
	major = strtol(system.release, &rest, 10);
	return major > 5 || (major == 5 && *rest == '.' && strtol(rest + 1, NULL, 10) >= 14);
}

void nft_settings_fill(struct nft_settings *settings, const struct forward *forward)
{
	memcpy(settings->tunnel, forward->tunnel.name, sizeof(settings->tunnel));
	settings->port = forward->tunnel.port;
	settings->peer_port = forward->port;
	settings->local_ip = forward->tunnel.local_ip;
	settings->underlay = forward->tunnel.dev_ifindex;
	settings->node_ip = forward->node_ip;
	settings->range = ip_prefix_from4(forward->range);
	settings->range6 =
		prefix48_is_none(forward->prefix6)
			? (struct ip_prefix){ 0 }
			: ip6_of_blocks(forward->prefix6, forward->range, forward->range);
	settings->prefix6 = forward->prefix6;
	settings->node_ip6 = nft_twin(settings, forward->node_ip);
	settings->config = forward->config;
	settings->peers_known = forward->peers_known;
	settings->flowtable = forward->config->fast_path && nft_offload_is_safe();
	settings->card = forward->accepts_direct ? forward->tunnel.dev_ifindex : 0;
	settings->lanes = forward->wg[0].wanted;
	for (size_t which = 0; which < WG_DEVICES; which++)
		settings->wg_ports[which] = settings->lanes ? forward->wg[which].port : 0;
}

struct ip nft_twin(const struct nft_settings *settings, uint32_t ip)
{
	struct prefix range = { ip_to4(&settings->range.ip), settings->range.len };

	return ip6_of(settings->prefix6, range, ip);
}

bool nft_has_card(const struct nft_settings *settings)
{
	return settings->card != 0;
}

static bool has_lanes(const struct nft_settings *settings)
{
	return settings->lanes;
}

static bool has_lanes6(const struct nft_settings *settings)
{
	return settings->lanes && settings->range6.len > 0;
}

static bool is_filtering(const struct nft_settings *settings)
{
	return settings->filtering;
}

static bool needs_pods6(const struct nft_settings *settings)
{
	return (settings->filtering || settings->host_ports) && settings->range6.len > 0;
}

static bool has_host_ports(const struct nft_settings *settings)
{
	return settings->host_ports;
}

static bool has_host_ports6(const struct nft_settings *settings)
{
	return settings->host_ports && settings->range6.len > 0;
}

#define PORT_MAP(name, type, len, wanted)                                                     \
	{                                                                                     \
		name, ((type) << TYPE_BITS | TYPE_PROTO) << TYPE_BITS | TYPE_PORT, (len) + 8, \
			ORDER_NETWORK, NFT_EXTRA_REMOVED, wanted, 0, NFT_SET_MAP,             \
			(type) << TYPE_BITS | TYPE_PORT, (len) + 4                            \
	}

#define CHAIN_OF_END(name)                                                                         \
	{                                                                                          \
		name, TYPE_IFNAME, 16, ORDER_HOST, NFT_EXTRA_REMOVED, is_filtering, 0, NFT_SET_MAP \
	}

/* The kernel fills a set of fixed size without rehashing it again and again. It takes 256 KiB.
 * Each member may have an old address and a new one. */
enum { MEMBERS_ROOM = 2 * MEMBERS_MAX };

const struct nft_set_kind nft_sets[NFT_SETS] = {
	[NFT_MEMBERS] = { "members", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_WAITS, NULL,
			  MEMBERS_ROOM },
	[NFT_MEMBERS6] = { "members6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_WAITS, NULL },
	[NFT_MUTED] = { "muted", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_WAITS, has_lanes },
	[NFT_MUTED6] = { "muted6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_WAITS, has_lanes },
	[NFT_CARDS] = { "cards", TYPE_ETHER, 6, ORDER_NETWORK, NFT_EXTRA_WAITS, nft_has_card },
	[NFT_SEALED] = { "sealed", TYPE_IPADDR, 4, ORDER_NETWORK, NFT_EXTRA_WAITS, has_lanes },
	[NFT_SEALED6] = { "sealed6", TYPE_IP6ADDR, 16, ORDER_NETWORK, NFT_EXTRA_WAITS, has_lanes6 },
	[NFT_PODS] = { "pods", TYPE_IFNAME << TYPE_BITS | TYPE_IPADDR, 20, ORDER_MIXED,
		       NFT_EXTRA_REMOVED, NULL },
	[NFT_OPENED] = { "opened", TYPE_IFNAME, 16, ORDER_HOST, NFT_EXTRA_ADOPTED, NULL },
	[NFT_PORTS] = { "ports", TYPE_PROTO << TYPE_BITS | TYPE_PORT, 8, ORDER_NETWORK,
			NFT_EXTRA_REMOVED, NULL },
	[NFT_HOST_PORTS] = PORT_MAP("host_ports", TYPE_IPADDR, 4, has_host_ports),
	[NFT_HOST_PORTS6] = PORT_MAP("host_ports6", TYPE_IP6ADDR, 16, has_host_ports6),
	[NFT_PODS6] = { "pods6", TYPE_IFNAME << TYPE_BITS | TYPE_IP6ADDR, 32, ORDER_MIXED,
			NFT_EXTRA_REMOVED, needs_pods6 },
	[NFT_INGRESS] = CHAIN_OF_END("ingress_of"),
	[NFT_EGRESS] = CHAIN_OF_END("egress_of"),
	[NFT_INGRESS_BACK] = CHAIN_OF_END("ingress_back_of"),
	[NFT_EGRESS_BACK] = CHAIN_OF_END("egress_back_of"),
};

const char *const nft_counters[DROP_REASONS] = {
	[DROP_SPOOFED] = "spoofed",
	[DROP_FORGED] = "pod_from_outside",
	[DROP_NOT_NODE] = "port_not_node",
	[DROP_STRANGER] = "vxlan_not_member",
	[DROP_LOOPBACK] = "loopback_from_outside",
};

static bool has_nat(const struct nft_settings *settings)
{
	return !settings->lacks[NFT_PART_NAT];
}

static bool has_direct_nat(const struct nft_settings *settings)
{
	return nft_has_card(settings) && has_nat(settings);
}

static bool has_lane_nat(const struct nft_settings *settings)
{
	return settings->lanes && has_nat(settings);
}

static bool has_port_nat(const struct nft_settings *settings)
{
	return settings->host_ports && has_nat(settings);
}

bool nft_has_flowtable(const struct nft_settings *settings)
{
	return settings->flowtable && !settings->lacks[NFT_PART_FLOWTABLE];
}

/*
 * Priorities:
 *   -450           before reassembly, which would join a forged fragment to another pod's, or quote
 *                  it in an error to the forged source
 *   raw (-300)     before conntrack and everybody's DNAT: what is dropped or untracked up to here
 *                  costs no entry, and a pod's source is looked at as the pod wrote it
 *   dstnat + 10    after kube-proxy: a Service at an address of the node wins against a hostPort
 *   filter (0)     behind everybody's DNAT
 *   filter + 1000  behind everybody's verdict (firewalld has filter + 10)
 *   srcnat - 10    before kube-proxy
 *   srcnat + 10    after kube-proxy and whoever else has a reason of his own: the first to
 *                  decide about a connection's source wins
 *   srcnat + 20    when the source is decided
 *
 * A packet pays for each chain with a hook that it passes, and for each rule up to the first test
 * that fails. In instructions of Linux 6.12: a chain 220, a number 80, an address or conntrack's
 * status 160, a device's name 210, a set 300 to 600, the way back 630. So a rule begins with the
 * test that most packets fail, and rare packets go to a chain of their own.
 */
const struct nft_chain_kind nft_chains[] = {
	{ "from_pods", NULL, 0, 0, NULL },
	{ "translated", NULL, 0, 0, NULL },
	{ "input6", NULL, 0, 0, NULL },
	{ "asking", NULL, 0, 0, is_filtering },
	{ "asking_pod", NULL, 0, 0, is_filtering },
	{ "answering", NULL, 0, 0, is_filtering },
	{ "answering_pod", NULL, 0, 0, is_filtering },
	{ "exempt", NULL, 0, 0, is_filtering },
	{ "judge_forward", "filter", NF_INET_FORWARD, NF_IP_PRI_FILTER, is_filtering },
	{ "judge_input", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER + 1, is_filtering },
	{ "prerouting", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_RAW_BEFORE_DEFRAG, NULL },
	{ "to_ports", "nat", NF_INET_PRE_ROUTING, NF_IP_PRI_NAT_DST + 10, has_port_nat },
	{ "node_to_ports", "nat", NF_INET_LOCAL_OUT, NF_IP_PRI_NAT_DST + 10, has_port_nat },
	{ "arriving", "filter", NF_INET_PRE_ROUTING, NF_IP_PRI_FILTER, NULL },
	{ "output", "filter", NF_INET_LOCAL_OUT, NF_IP_PRI_RAW, NULL },
	{ "input", "filter", NF_INET_LOCAL_IN, NF_IP_PRI_FILTER, NULL },
	{ "forward", "filter", NF_INET_FORWARD, NF_IP_PRI_FILTER + 1000, nft_has_flowtable },
	{ "direct", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10, has_direct_nat },
	{ "lanes", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC - 10, has_lane_nat },
	{ "postrouting", "nat", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC + 10, has_nat },
	{ "leaving", "filter", NF_INET_POST_ROUTING, NF_IP_PRI_NAT_SRC + 20, NULL },
	{ 0 },
};

/* ---- names and keys */

static const char *const words[NFT_ROLES] = {
	[NFT_ROLE_INGRESS] = "ingress",
	[NFT_ROLE_EGRESS] = "egress",
	[NFT_ROLE_INGRESS_BACK] = "ingress_back",
	[NFT_ROLE_EGRESS_BACK] = "egress_back",
	[NFT_ROLE_PASSED + NFT_ROLE_INGRESS] = "pass_in",
	[NFT_ROLE_PASSED + NFT_ROLE_EGRESS] = "pass_out",
	[NFT_ROLE_PASSED + NFT_ROLE_INGRESS_BACK] = "pass_in_back",
	[NFT_ROLE_PASSED + NFT_ROLE_EGRESS_BACK] = "pass_out_back",
	[NFT_ROLE_PEERS] = "peers",
	[NFT_ROLE_PEERS6] = "peers6",
	[NFT_ROLE_NAMED] = "named",
	[NFT_ROLE_NAMED6] = "named6",
	[NFT_ROLE_RANGES] = "ranges",
	[NFT_ROLE_RANGES6] = "ranges6",
	[NFT_ROLE_ALLOWED] = "allowed",
	[NFT_ROLE_REFUSED] = "refused",
};

const char *nft_name_text(char text[static NFT_NAME_SIZE], struct nft_name name)
{
	snprintf(text, NFT_NAME_SIZE, "%.13s_%016" PRIx64, words[name.role], name.id);
	return text;
}

bool nft_name_parse(const char *text, struct nft_name *ret)
{
	const char *mark = strrchr(text, '_');
	size_t len = mark ? (size_t)(mark - text) : 0;

	if (!mark || strspn(mark + 1, "0123456789abcdef") != 16 || mark[17] != '\0')
		return false;
	for (enum nft_role role = 0; role < NFT_ROLES; role++)
		if (strlen(words[role]) == len && memcmp(words[role], text, len) == 0) {
			*ret = (struct nft_name){ role, strtoull(mark + 1, NULL, 16) };
			return true;
		}
	return false;
}

bool nft_name_less(struct nft_name a, struct nft_name b)
{
	return a.role != b.role ? a.role < b.role : a.id < b.id;
}

unsigned nft_role_rank(enum nft_role role)
{
	return role < NFT_ROLE_PASSED ? 0 : role < NFT_ROLE_PEERS ? 1 : 2;
}

enum nft_role nft_role_of_map(const struct nft_set_kind *map)
{
	return (enum nft_role)(map - &nft_sets[NFT_INGRESS]);
}

struct nft_set_kind nft_set_of_role(enum nft_role role)
{
	bool six = (role - NFT_ROLE_PEERS) % 2;
	struct nft_set_kind set = { .key_type = six ? TYPE_IP6ADDR : TYPE_IPADDR,
				    .key_len = six ? 16 : 4,
				    .key_order = ORDER_NETWORK };

	if (role == NFT_ROLE_NAMED || role == NFT_ROLE_NAMED6) {
		set.key_type = set.key_type << TYPE_BITS | TYPE_PORT;
		set.key_len += 4;
	}
	if (role == NFT_ROLE_RANGES || role == NFT_ROLE_RANGES6)
		set.flags = NFT_SET_INTERVAL;
	return set;
}

size_t nft_key_len(const struct nft_set_kind *set)
{
	if (set->data_len > 0)
		return set->key_len + set->data_len;
	return set->key_len + (set->flags & NFT_SET_MAP ? sizeof(uint64_t) : 0) +
	       (set->flags & NFT_SET_INTERVAL ? 1 : 0);
}

void nft_key_of_link(uint8_t key[static NFT_KEY_MAX], const char *name)
{
	memset(key, 0, NFT_KEY_MAX);
	memcpy(key, name, strnlen(name, IFNAME_LEN_MAX));
}

void nft_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip)
{
	nft_key_of_link(key, host_if);
	memcpy(key + IFNAME_LEN_MAX + 1, ip.b, ip.len);
}
