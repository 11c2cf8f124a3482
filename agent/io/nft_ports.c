/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/nft_ports.h"

#include <errno.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>

#include "io/nft_read.h"

/* ---- elements: address . protocol . port : address . port, each padded to 4 bytes */

static void put_port(uint8_t *at, uint16_t port)
{
	at[0] = (uint8_t)(port >> 8);
	at[1] = (uint8_t)port;
}

static uint16_t get_port(const uint8_t *at)
{
	return (uint16_t)(at[0] << 8 | at[1]);
}

void nft_ports_want(struct nft_elements *maps, const struct port_ways *ways)
{
	nft_elements_want_none(&maps[0]);
	nft_elements_want_none(&maps[1]);
	for (size_t i = 0; i < ways->n; i++) {
		const struct port_way *way = &ways->items[i];
		uint8_t key[NFT_KEY_MAX] = { 0 };
		size_t len = way->ip.len;

		memcpy(key, way->ip.b, len);
		key[len] = way->protocol;
		put_port(key + len + 4, way->port);
		memcpy(key + len + 8, way->pod_ip.b, len);
		put_port(key + 2 * len + 8, way->pod_port);
		nft_elements_want(&maps[len == 16], key, true);
	}
}

static void want_own(struct nft_elements *set, uint8_t protocol, uint16_t port)
{
	uint8_t key[8] = { protocol };

	put_port(key + 4, port);
	nft_elements_want(set, key, true);
}

void nft_ports_want_own(struct nft_elements *set, const struct nft_settings *settings)
{
	nft_elements_want_none(set);
	want_own(set, IPPROTO_TCP, settings->peer_port);
	want_own(set, IPPROTO_UDP, settings->port);
}

struct reading {
	struct port_ways *ways;
	uint8_t len;
};

static void take_element(void *arg, const uint8_t *key)
{
	const struct reading *reading = arg;
	struct port_way way = { .ip.len = reading->len, .pod_ip.len = reading->len };
	size_t len = reading->len;

	if (!key)
		return;
	memcpy(way.ip.b, key, len);
	way.protocol = key[len];
	way.port = get_port(key + len + 4);
	memcpy(way.pod_ip.b, key + len + 8, len);
	way.pod_port = get_port(key + 2 * len + 8);
	port_ways_add(reading->ways, &way);
}

int nft_ports_read(struct netlink *nl, struct port_ways *ret, struct err *err)
{
	int result = nft_read_elements(nl, &nft_sets[NFT_HOST_PORTS], take_element,
				       &(struct reading){ ret, 4 }, err);

	if (result == 0)
		result = nft_read_elements(nl, &nft_sets[NFT_HOST_PORTS6], take_element,
					   &(struct reading){ ret, 16 }, err);
	port_ways_sort(ret);
	return result;
}

/* ---- rules */

int nft_ports_check_parts(const struct nft_settings *settings, struct err *err)
{
	if (!settings->lacks[NFT_PART_NAT] && !settings->lacks[NFT_PART_ADDRESS_NAT])
		return 0;
	return err_refuse(err, EOPNOTSUPP,
			  "the pod has a hostPort, and the kernel lacks NAT: run 'modprobe -a "
			  "nf_conntrack nft_ct nft_chain_nat nft_masq nft_nat'");
}

static bool is_ipv6(const struct nft_settings *settings)
{
	return settings->range.ip.len == 16;
}

bool nft_ports_translate(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	bool six = is_ipv6(settings);
	uint32_t behind = six ? NFT_REG32_04 : NFT_REG32_01; /* the address in register 1 */
	struct nftnl_expr *expr;

	nft_load_ip(rule, IP_DADDR, settings->range.ip.len);
	nft_load_meta(rule, NFT_META_L4PROTO, behind);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, DPORT, 2, behind + 1);
	expr = nft_add_expr(rule, "lookup");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_LOOKUP_DREG, NFT_REG_1);
	nftnl_expr_set_str(expr, NFTNL_EXPR_LOOKUP_SET, nft_sets[NFT_HOST_PORTS + six].name);
	expr = nft_add_expr(rule, "nat");
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_TYPE, NFT_NAT_DNAT);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_FAMILY, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_REG_ADDR_MIN, NFT_REG_1);
	nftnl_expr_set_u32(expr, NFTNL_EXPR_NAT_REG_PROTO_MIN, behind);
	return true;
}

/* Not masquerading: a host end has no address, so the kernel would take that of any device. */
static bool come_from_node(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	struct ip source = is_ipv6(settings) ? settings->node_ip6 : ip_from4(settings->node_ip);

	if (!settings->host_ports || settings->node_ip == 0)
		return false;
	nft_translate_source(rule, source);
	return true;
}

/* A pod drops packets from its own address. */
bool nft_ports_from_itself(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	bool six = is_ipv6(settings);

	nft_match_translated(rule, NFT_CMP_NEQ, IPS_DST_NAT);
	nft_match_meta_u8(rule, NFT_META_NFPROTO, NFT_CMP_EQ, six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_load_meta(rule, NFT_META_OIFNAME, NFT_REG_1);
	nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, six ? IP6_SADDR : IP_SADDR,
			 settings->range.ip.len, NFT_REG_2);
	nft_look_up(rule, nft_sets[six ? NFT_PODS6 : NFT_PODS].name, false);
	return come_from_node(rule, settings);
}

bool nft_ports_from_loopback(struct nftnl_rule *rule, const struct nft_settings *settings)
{
	nft_match_prefix(rule, IP_SADDR, NFT_CMP_EQ, (struct ip_prefix){ ip_from4(0x7f000000), 8 });
	nft_match_host_end(rule, NFT_META_OIFNAME, NFT_CMP_EQ);
	return come_from_node(rule, settings);
}
