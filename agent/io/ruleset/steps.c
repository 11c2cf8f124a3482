/* SPDX-License-Identifier: Apache-2.0 */
/* Translates the steps of a row into nftables expressions. */
#include "io/ruleset/rows.h"

#include <assert.h>
#include <linux/netfilter/nf_nat.h>
#include <net/ethernet.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <string.h>

#include "weft/containers.h"
#include "weft/multicast.h"
#include "weft/net.h"

enum { BUSY_MS = 2000 };
/* The large clouds allow a whole virtual machine about as many queries. The burst is what Docker's
 * resolver forwards at once, and must fit into weft-dns's queue (dns/main.c) several times. */
enum { DNS_PER_SECOND = 1000, DNS_AT_ONCE = 1024 };
enum { DNS_PACKET_MAX = 511 }; /* also a mask; a query with the longest name has under 400 bytes */

struct builder {
	struct nftnl_rule *rule;
	const struct ruleset_settings *settings;
	bool six;
	const struct instance *it;
	bool incomplete; /* an operand is not known yet, so the rule must be left out */
};

/* Returns the node's overlay address in the rule's family, or an empty address if it is unknown. */
static struct ip overlay_ip_of(const struct builder *b)
{
	uint32_t ip = b->settings->overlay_ip;

	return b->six ? ruleset_ip6_of(b->settings, ip) : ip_from4_or_none(ip);
}

static void match_network(struct builder *b, uint32_t field, const struct step *step)
{
	const struct ip_prefix networks[] = {
		[RANGE] = b->six ? b->settings->range6 : b->settings->range,
		[OVERLAY_IP] = ip_prefix_of_host(overlay_ip_of(b)),
		[UNDERLAY_IP] = ip_prefix_of_host(b->settings->local_ip),
		[PUBLIC_IP] = ip_prefix_of_host(b->settings->access->front.public_ip),
		[GROUPS] = { { { 224 }, 4 }, 4 },
		[ITS] = b->it->prefix,
		[ITS_GROUP] = ip_prefix_of_host(ip_from4(b->it->group)),
		[PODS_DNS] =
			ip_prefix_of_host(b->six ? overlay_ip_of(b) : ip_from4(WEFT_POD_GATEWAY)),
		[HOSTS_DNS] = ip_prefix_of_host(ip_from4(WEFT_DNS_HOST)),
		[VISITOR] = ip_prefix_of_host(access_visitor(b->six ? 16 : 4)),
		[LOOPBACK] = { ip_from4(0x7f000000), 8 },
		[POD_LINK_LOCAL] = { ip6_link_local(WEFT_POD_LINK_LOCAL), 128 },
		[LINK_LOCAL] = { ip6_link_local(0), 10 },
		[MULTICAST] = { { { 0xff }, 16 }, 8 },
	};

	if (networks[step->operand].ip.len == 0)
		b->incomplete = true;
	nft_match_prefix(b->rule, field, step->op, networks[step->operand]);
}

static const uint8_t block4[4] = { 255, 255, 255, 256 - BLOCK_SIZE };
static const uint8_t block6[16] = { 255, 255, 255, 255, 255, 255, 255, 255 };

/* Looks up the packet's source or destination address in a set. NFT_ENCRYPTED_BLOCKS holds only the
 * first address of each block, because a hash lookup is faster than matching ranges. For that set,
 * we first round the address down to the start of its block. */
static void match_set(struct builder *b, uint32_t field, const struct step *step)
{
	const struct ruleset_set_kind *set = &nft_sets[step->operand + b->six];
	char name[NFT_ITEM_NAME_SIZE];

	if (step->name) {
		nft_load_ip(b->rule, field, b->six ? 16 : 4);
		nft_look_up(b->rule, instance_name(name, step->name, b->it, b->six ? "6" : ""),
			    step->op == NOT);
		return;
	}
	nft_load_ip(b->rule, field, (uint8_t)set->key_len);
	if (step->operand == NFT_ENCRYPTED_BLOCKS)
		nft_mask(b->rule, NFT_REG_1, b->six ? block6 : block4, set->key_len);
	nft_look_up(b->rule, set->name, step->op == NOT);
}

/* Matches the source address inside a VXLAN packet: INNER_FOREIGN if it is outside the pod range,
 * and MEMBER_OWNS if it is in one of the sender's blocks. For IPv6, MEMBER_OWNS looks only at the
 * block's number, the 16 bits after the cluster's prefix. An address with another prefix may match
 * by accident, which is harmless, because the INNER_FOREIGN rule would accept it anyway. */
static void match_inner_source(struct builder *b, const struct step *step)
{
	static const uint8_t number6[4] = { 0, 0, 255, 255 };
	struct ip_prefix range = b->six ? b->settings->range6 : b->settings->range;
	uint32_t source = VXLAN_INNER_IP + (b->six ? IP6_SADDR : IP_SADDR);
	uint16_t type = htons(b->six ? ETHERTYPE_IPV6 : ETHERTYPE_IP);
	uint8_t outer_len = step->operand == NFT_VXLAN_SOURCES6 ? 16 : 4;
	uint32_t reg = NFT_REG32_00 + outer_len / 4;

	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, VXLAN_INNER_IP - 2, 2, NFT_REG_1);
	nft_compare(b->rule, IS, &type, sizeof(type));
	if (step->keyword == INNER_FOREIGN) {
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, source, range.ip.len,
				 NFT_REG_1);
		nft_compare_prefix(b->rule, NOT, range);
		return;
	}
	nft_load_ip(b->rule, IP_SADDR, outer_len);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, source + (b->six ? 4 : 0), 4, reg);
	nft_mask(b->rule, reg, b->six ? number6 : block4, 4);
	nft_look_up(b->rule, nft_sets[step->operand].name, false);
}

/* Matches if Weft enabled forwarding on the input device. If `name` is NFT_META_OIFNAME, the packet
 * must also leave through that same device. nftables cannot compare the input and output device
 * directly, so the set holds each name as a pair (eth0 . eth0), and we look up both devices
 * together. */
static void match_opened(struct builder *b, uint32_t name, uint32_t op)
{
	nft_load_meta(b->rule, NFT_META_IIFNAME, NFT_REG_1);
	nft_load_meta(b->rule, name, NFT_REG_2);
	nft_look_up(b->rule, nft_sets[NFT_FORWARDING_ENABLED].name, op == NOT);
}

static void match_device(struct builder *b, bool in, enum device device, uint32_t op)
{
	static const char *const names[] = { [WIREGUARD] = WEFT_WG_NAME,
					     [LO] = "lo",
					     [MIRROR] = WEFT_MIRROR_NAME,
					     [MIRROR_PEER] = WEFT_MIRROR_PEER_NAME };
	uint32_t name = in ? NFT_META_IIFNAME : NFT_META_OIFNAME;
	uint32_t ifindex = device == UNDERLAY ? b->settings->underlay : 0;

	if (device == UNDERLAY && ifindex == 0)
		b->incomplete = true;
	if (device == UNDERLAY || device == NO_DEVICE)
		nft_match_meta_u32(b->rule, in ? NFT_META_IIF : NFT_META_OIF, op, ifindex);
	else if (device == BRIDGE)
		nft_match_link(b->rule, in ? NFT_META_IIFKIND : NFT_META_OIFKIND, op, "bridge");
	else if (device == OPENED)
		match_opened(b, name, op);
	else if (device == ITS_DEVICE)
		nft_match_link(b->rule, name, op, b->it->name);
	else if (device == VETH)
		nft_match_links(b->rule, name, op, "wf");
	else if (names[device])
		nft_match_link(b->rule, name, op, names[device]);
	else if (b->settings->transports)
		nft_match_links(b->rule, name, op, "weft-");
	else
		nft_match_link(b->rule, name, op, b->settings->tunnel);
}

/* Matches if an address belongs to the pod behind the input or output device. The lookup key is the
 * device's name, which fills register 1, followed by the address in register 2. */
static void match_pod(struct builder *b, const struct step *step)
{
	if (step->keyword != SENDER_OWNS_FLOW)
		nft_match_meta_u8(b->rule, NFT_META_NFPROTO, IS,
				  b->six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_load_meta(b->rule, step->keyword == RECEIVER_OWNS ? NFT_META_OIFNAME : NFT_META_IIFNAME,
		      NFT_REG_1);
	if (step->keyword == SENDER_OWNS_FLOW)
		nftnl_expr_set_u8(nft_load_ct(b->rule, b->six ? NFT_CT_SRC_IP6 : NFT_CT_SRC_IP,
					      NFT_REG_2),
				  NFTNL_EXPR_CT_DIR, (uint8_t)step->operand);
	else
		nft_load_address(b->rule, step->operand, b->six ? 16 : 4, NFT_REG_2);
	nft_look_up(b->rule, nft_sets[b->six ? NFT_PODS6 : NFT_PODS].name, false);
}

static void match_first_destination(struct builder *b, struct ip_prefix network)
{
	nftnl_expr_set_u8(nft_load_ct(b->rule, b->six ? NFT_CT_DST_IP6 : NFT_CT_DST_IP, NFT_REG_1),
			  NFTNL_EXPR_CT_DIR, IP_CT_DIR_ORIGINAL);
	nft_compare_prefix(b->rule, IS, network);
}

/* Matches flows whose original destination is in the Service range. Many LANs lie inside kubeadm's
 * default range, 10.96.0.0/12. We leave the rule out on such a LAN: it could not tell a ClusterIP
 * from the address of a node or load balancer, and would block host ports and NodePorts too. */
static void match_cluster_ip(struct builder *b)
{
	struct ip_prefix range = b->six ? b->settings->services.v6 : b->settings->services.v4;

	if (range.ip.len == 0 || ip_prefix_has(range, &b->settings->local_ip))
		b->incomplete = true;
	match_first_destination(b, range);
}

/* This works for IPv6 too, because Weft's IPv6 addresses end with the IPv4 address. */
static void match_node_offset(struct builder *b, uint32_t field)
{
	uint8_t offset_bits[16] = { 0 }, of_node[16] = { 0 }, len = b->six ? 16 : 4;

	offset_bits[len - 1] = BLOCK_SIZE - 1;
	of_node[len - 1] = BLOCK_NODE_OFFSET;
	nft_load_ip(b->rule, field, len);
	nft_mask(b->rule, NFT_REG_1, offset_bits, len);
	nft_compare(b->rule, IS, of_node, len);
}

/* Loads the source address, and a field of the transport header, as a key of this set. */
static const char *load_source_and(struct builder *b, enum ruleset_set set, uint32_t field,
				   uint32_t len)
{
	uint32_t ip_len = nft_sets[set].key_len - 4;

	nft_load_ip(b->rule, IP_SADDR, (uint8_t)ip_len);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, len,
			 NFT_REG32_00 + ip_len / 4);
	return nft_sets[set].name;
}

static void match_nic(struct nftnl_rule *rule)
{
	nft_load_meta(rule, NFT_META_IIFTYPE, NFT_REG_1);
	nft_compare(rule, IS, &(uint16_t){ ARPHRD_ETHER }, sizeof(uint16_t));
	nft_load_payload(rule, NFT_PAYLOAD_LL_HEADER, ETHER_SADDR, sizeof(struct mac), NFT_REG_1);
	nft_load_address(rule, IP_SADDR, 4, NFT_REG32_02);
	nft_mask(rule, NFT_REG32_02, block4, 4);
	nft_look_up(rule, nft_sets[NFT_NATIVE_SOURCES].name, false);
}

static void add_address_match(struct builder *b, const struct step *step)
{
	switch (step->keyword) {
	case SADDR:
	case DADDR:
		match_network(b, step->keyword == SADDR ? IP_SADDR : IP_DADDR, step);
		break;
	case SADDR_IN:
	case DADDR_IN:
		match_set(b, step->keyword == SADDR_IN ? IP_SADDR : IP_DADDR, step);
		break;
	case IIF:
	case OIF:
		match_device(b, step->keyword == IIF, step->operand, step->op);
		break;
	case NIC_OWNS:
		match_nic(b->rule);
		break;
	case MEMBER_OWNS:
	case INNER_FOREIGN:
		match_inner_source(b, step);
		break;
	case NOT_OUR_MAC:
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, VXLAN_MAC_END, 4,
				 NFT_REG_1);
		nft_compare(b->rule, NOT, b->settings->config->vtep_mac.b + 2, 4);
		break;
	case NOT_RELAYED:
		nft_look_up(b->rule, load_source_and(b, step->operand, VXLAN_MAC_END, 4), true);
		break;
	case SOURCE_IN:
		nft_look_up(b->rule, load_source_and(b, step->operand, SPORT, 2), false);
		break;
	case FROM_OVERLAY_IP:
	case TO_OVERLAY_IP:
		match_node_offset(b, step->keyword == FROM_OVERLAY_IP ? IP_SADDR : IP_DADDR);
		break;
	case SENDER_OWNS:
	case RECEIVER_OWNS:
	case SENDER_OWNS_FLOW:
		match_pod(b, step);
		break;
	case FIRST_DADDR:
		b->incomplete |= step->operand == OVERLAY_IP && b->settings->overlay_ip == 0;
		match_first_destination(b, step->operand == ITS
						   ? b->it->prefix
						   : ip_prefix_of_host(overlay_ip_of(b)));
		break;
	case TO_CLUSTER_IP:
		match_cluster_ip(b);
		break;
	case TO_DOOR:
		match_first_destination(b,
					(struct ip_prefix){ ip_from4(WEFT_DOORS), WEFT_DOORS_LEN });
		break;
	case TO_WILDCARD_SOCKET:
		nft_match_wildcard_socket(b->rule);
		break;
	case TO_THIS_HOST:
		nft_match_local_destination(b->rule);
		break;
	case REVERSE_PATH:
	case NO_REVERSE_PATH:
		nft_match_reverse_path(b->rule, step->keyword == REVERSE_PATH);
		break;
	default:
		assert(false && "not a match of an address");
	}
}

/* Loads the transport protocol and the destination port as parts of a set key. Each takes a 4-byte
 * register, starting at `reg`. */
static void load_protocol_and_port(struct nftnl_rule *rule, uint32_t field, uint32_t reg)
{
	nft_load_meta(rule, NFT_META_L4PROTO, reg);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, field, 2, reg + 1);
}

static void match_ports(struct nftnl_rule *rule, const struct step *step)
{
	bool is_other_source = step->keyword == FROM_OTHER_PORT;
	enum ruleset_set set = step->keyword == DPORT_IN ? step->operand : NFT_WEFT_PORTS;

	load_protocol_and_port(rule, is_other_source ? SPORT : DPORT, NFT_REG32_00);
	nft_look_up(rule, nft_sets[set].name, is_other_source);
}

/* Returns the number of one of Weft's ports. settings->wg_port is 0 on a node that does not
 * encrypt, yet such a node may relay other nodes' WireGuard packets. A relay therefore takes that
 * port from the configuration. */
static uint16_t port_of(struct builder *b, enum port which)
{
	const struct ruleset_settings *settings = b->settings;
	const uint16_t ports[] = {
		[WG] = settings->relaying ? settings->config->wg_port : settings->wg_port,
		[VXLAN] = settings->port,
		[PROBES] = settings->port,
		[AGENT] = settings->peer_port,
		[KUBE_API] = settings->access->api_port,
		[COPIES] = settings->port,
		[DNS_PORT] = 53,
		[DHCP_PORT] = 67,
	};
	uint16_t port = ports[which];

	if (port == 0)
		b->incomplete = true;
	if (which == COPIES)
		return multicast_port_beside(port);
	return which == PROBES ? probe_port_beside(port) : port;
}

static void match_icmp(struct builder *b, enum keyword keyword)
{
	enum { ECHO_REQUEST = 8, QUOTED_PACKET = 8 };
	struct ip_prefix range = b->six ? b->settings->range6 : b->settings->range;

	if (keyword == QUOTES_RANGE) {
		nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER,
				 QUOTED_PACKET + (b->six ? IP6_DADDR : IP_DADDR), range.ip.len,
				 NFT_REG_1);
		nft_compare_prefix(b->rule, IS, range);
		return;
	}
	if (keyword == PING)
		nft_match_meta_u8(b->rule, NFT_META_NFPROTO, IS,
				  b->six ? NFPROTO_IPV6 : NFPROTO_IPV4);
	nft_match_meta_u8(b->rule, NFT_META_L4PROTO, IS, b->six ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
	if (keyword != PING)
		return;
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, NFT_REG_1);
	nft_compare(b->rule, IS, &(uint8_t){ b->six ? ICMP6_ECHO_REQUEST : ECHO_REQUEST }, 1);
}

static void match_tcp_flags(struct nftnl_rule *rule, const struct step *step)
{
	if (step->keyword == TCP_SYN)
		nft_match_tcp_flags(rule, TH_SYN | TH_RST, IS, TH_SYN);
	else if (step->keyword == TCP_OPENS)
		nft_match_tcp_flags(rule, TH_SYN | TH_ACK, IS, TH_SYN);
	else
		nft_match_tcp_flags(rule, (uint8_t)step->operand, IS, (uint8_t)step->operand);
}

static void match_long_packet(struct nftnl_rule *rule)
{
	nft_load_meta(rule, NFT_META_LEN, NFT_REG_1);
	nft_mask(rule, NFT_REG_1, &(uint32_t){ ~(uint32_t)DNS_PACKET_MAX }, 4);
	nft_compare(rule, NOT, &(uint32_t){ 0 }, 4);
}

static void add_protocol_match(struct builder *b, const struct step *step)
{
	const struct ruleset_settings *settings = b->settings;
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case FAMILY:
		nft_match_family(rule, step->operand == NFPROTO_IPV6 ||
					       (step->operand == OF_RULE && b->six));
		break;
	case L4PROTO:
		nft_match_meta_u8(rule, NFT_META_L4PROTO, step->op, (uint8_t)step->operand);
		break;
	case ICMP:
	case PING:
	case QUOTES_RANGE:
		match_icmp(b, step->keyword);
		break;
	case TOO_BIG:
		nft_match_too_big(rule, b->six);
		break;
	case UNPRIVILEGED:
		nft_match_unprivileged(rule);
		break;
	case UDP_SPORT:
	case UDP_DPORT:
		nft_match_udp_port(rule, step->keyword == UDP_SPORT ? SPORT : DPORT,
				   port_of(b, step->operand));
		break;
	case TO_PORT_53:
	case TO_WEFT_DNS:
		nft_match_dport(rule, (uint8_t)step->operand,
				step->keyword == TO_PORT_53 ? 53 : WEFT_DNS_PORT);
		break;
	case ASKS_TOO_OFTEN:
		nft_load_meta(rule, NFT_META_IIFNAME, NFT_REG_1);
		nft_exceed_by_key(rule, nft_sets[NFT_DNS_RATES].name, DNS_PER_SECOND, DNS_AT_ONCE);
		break;
	case LONGER_THAN_A_QUERY:
		match_long_packet(rule);
		break;
	case BARE_PROBE:
		nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, UDP_PAYLOAD, 1, NFT_REG_1);
		nft_compare(rule, IS, &(uint8_t){ DATAGRAM_BARE_MARK }, 1);
		break;
	case TCP_DPORT:
		nft_match_dport(rule, IPPROTO_TCP, port_of(b, step->operand));
		break;
	case TO_WEFT_PORT:
	case FROM_OTHER_PORT:
	case DPORT_IN:
		match_ports(rule, step);
		break;
	case TCP_SYN ... TCP_WITH:
		match_tcp_flags(rule, step);
		break;
	case NEIGHBOUR_DISCOVERY:
		nft_match_icmp6(rule, ND_NEIGHBOR_SOLICIT, ND_NEIGHBOR_ADVERT);
		break;
	case ANY_DISCOVERY:
		nft_match_icmp6(rule, ND_ROUTER_SOLICIT, ND_REDIRECT);
		break;
	case UNFRAGMENTED:
		nft_match_unfragmented(rule, settings->local_ip.len);
		break;
	default:
		assert(false && "not a match of a protocol");
	}
}

static void add_mark_match(struct nftnl_rule *rule, const struct step *step)
{
	if (step->keyword == KUBE_MARK)
		nft_match_marked(rule);
	else if (step->keyword == FORWARDED_QUERY)
		nft_match_meta_u32(rule, NFT_META_PRIORITY, IS, WEFT_DNS_PRIORITY);
	else
		nft_match_mark(rule, step->operand);
}

static void add_conntrack_match(struct builder *b, const struct step *step)
{
	struct nftnl_rule *rule = b->rule;
	char name[NFT_ITEM_NAME_SIZE];
	uint32_t none = NF_CT_STATE_INVALID_BIT | NF_CT_STATE_UNTRACKED_BIT;

	switch (step->keyword) {
	case CT_STATUS:
		nft_match_ct_bits(rule, NFT_CT_STATUS, step->operand, step->op == IS);
		break;
	case CT_STATE:
		nft_match_ct_bits(rule, NFT_CT_STATE, (uint32_t)NF_CT_STATE_BIT(step->operand),
				  true);
		break;
	case CT_DIRECTION:
		nft_match_direction(rule, (uint8_t)step->operand);
		break;
	case CT_UNKNOWN:
		nft_match_ct_bits(rule, NFT_CT_STATE, none | NF_CT_STATE_BIT(IP_CT_NEW), true);
		break;
	case CT_UNTRACKED:
		nft_match_ct_bits(rule, NFT_CT_STATE, NF_CT_STATE_UNTRACKED_BIT, true);
		break;
	case CT_LABEL:
		nft_match_ct_label(rule, step->operand);
		break;
	case CLIENT_IN:
		nftnl_expr_set_u8(nft_load_ct(rule, b->six ? NFT_CT_SRC_IP6 : NFT_CT_SRC_IP,
					      NFT_REG_1),
				  NFTNL_EXPR_CT_DIR, IP_CT_DIR_ORIGINAL);
		nft_look_up(rule, instance_name(name, step->name, b->it, b->six ? "6" : ""), false);
		break;
	case ASKED_PORT_53:
		nft_match_meta_u8(rule, NFT_META_L4PROTO, IS, (uint8_t)step->operand);
		nftnl_expr_set_u8(nft_load_ct(rule, NFT_CT_PROTO_DST, NFT_REG_1), NFTNL_EXPR_CT_DIR,
				  IP_CT_DIR_ORIGINAL);
		nft_compare(rule, IS, &(uint16_t){ htons(53) }, sizeof(uint16_t));
		break;
	case CT_NONE:
		nft_match_ct_bits(rule, NFT_CT_STATE, none, true);
		break;
	case CT_NEEDS_EACH_ONE:
		nft_match_ct_bits(rule, NFT_CT_STATUS, IPS_HELPER | IPS_SEQ_ADJUST, true);
		break;
	default:
		assert(false && "not a match of conntrack");
	}
}

static void translate_host_port(struct nftnl_rule *rule, bool six)
{
	uint32_t behind = six ? NFT_REG32_04 : NFT_REG32_01; /* the register after the address */

	nft_load_ip(rule, IP_DADDR, six ? 16 : 4);
	load_protocol_and_port(rule, DPORT, behind);
	nft_map(rule, nft_sets[NFT_HOST_PORTS + six].name, NFT_REG_1);
	nftnl_expr_set_u32(nft_nat(rule, NFT_NAT_DNAT, six), NFTNL_EXPR_NAT_REG_PROTO_MIN, behind);
}

static void translate_to_weft_dns(struct builder *b, enum network at)
{
	struct ip ip = at == LOOPBACK ? ip_from4(INADDR_LOOPBACK) : overlay_ip_of(b);

	if (ip.len == 0)
		b->incomplete = true;
	nft_translate_destination(b->rule, ip, WEFT_DNS_PORT);
}

static void translate_to_node(struct builder *b)
{
	if (b->settings->overlay_ip == 0)
		b->incomplete = true;
	nft_load_constant(b->rule, overlay_ip_of(b).b, 4);
	(void)nft_nat(b->rule, NFT_NAT_DNAT, false);
}

/* Sends a TCP probe back to its sender by swapping the source and destination addresses and ports.
 * The destination is always the mirror (the first address of the pod range), so the new source is a
 * constant. Swapping fields does not change the checksums. */
static void reflect_probe(struct builder *b)
{
	nft_load_address(b->rule, IP_SADDR, 4, NFT_REG_1);
	nft_rewrite(b->rule, IP_DADDR, false);
	nft_load_constant(b->rule, b->settings->range.ip.b, 4);
	nft_rewrite(b->rule, IP_SADDR, false);
	nft_load_payload(b->rule, NFT_PAYLOAD_TRANSPORT_HEADER, SPORT, 2, NFT_REG_1);
	nft_rewrite(b->rule, DPORT, false);
	nft_load_constant(b->rule, &(uint16_t){ htons(port_of(b, PROBES)) }, 2);
	nft_rewrite(b->rule, SPORT, false);
}

static void add_mark_statement(struct nftnl_rule *rule, const struct step *step)
{
	switch (step->keyword) {
	case MISLEAD:
		nft_flip_tcp_numbers(rule);
		break;
	case ADD_LABEL:
		nft_add_ct_label(rule, step->operand);
		break;
	case SET_MARK:
		nft_set_mark(rule, step->operand);
		break;
	case KEEP_SLOW:
		nft_match_mark(rule, step->operand);
		nft_set_mark(rule, MARK_KEEP_SLOW);
		break;
	default:
		assert(false && "not a statement for marks");
	}
}

static void add_verdict(struct builder *b, const struct step *step)
{
	struct nftnl_rule *rule = b->rule;
	char name[NFT_ITEM_NAME_SIZE];

	switch (step->keyword) {
	case ACCEPT:
	case DROP:
		nft_verdict(rule, step->keyword == ACCEPT ? NF_ACCEPT : NF_DROP, NULL);
		break;
	case RETURN:
		nft_verdict(rule, NFT_RETURN, NULL);
		break;
	case COUNT:
	case COUNT_DROP:
		nft_count(rule, nft_counters[step->operand]);
		if (step->keyword == COUNT_DROP)
			nft_verdict(rule, NF_DROP, NULL);
		break;
	case GOTO:
	case JUMP:
		nft_verdict(rule, step->keyword == GOTO ? NFT_GOTO : NFT_JUMP,
			    instance_name(name, step->name, b->it, ""));
		break;
	case IIF_VMAP:
	case OIF_VMAP:
		nft_load_meta(rule, step->keyword == IIF_VMAP ? NFT_META_IIFNAME : NFT_META_OIFNAME,
			      NFT_REG_1);
		nft_map(rule, nft_sets[step->operand].name, NFT_REG_VERDICT);
		break;
	default:
		assert(false && "not a verdict");
	}
}

static void add_statement(struct builder *b, const struct step *step)
{
	const struct ruleset_settings *settings = b->settings;
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case NOTRACK:
		nft_add_expr(rule, "notrack");
		break;
	case SET_PRIVILEGED:
		nft_set_privileged(rule);
		break;
	case CLAMP_MSS:
		nft_clamp_mss(rule);
		break;
	case MASQUERADE:
		nftnl_expr_set_u32(nft_add_expr(rule, "masq"), NFTNL_EXPR_MASQ_FLAGS,
				   NF_NAT_RANGE_PROTO_RANDOM_FULLY);
		break;
	case MASQUERADE_STABLY:
		nft_add_expr(rule, "masq");
		break;
	case SNAT_TO_NODE:
		if (settings->overlay_ip == 0)
			b->incomplete = true;
		nft_translate_source(rule, overlay_ip_of(b));
		break;
	case SNAT_TO_VISITOR:
		nft_translate_source(rule, access_visitor(b->six ? 16 : 4));
		break;
	case KEEP_SOURCE:
		nft_load_address(rule, IP_SADDR, b->six ? 16 : 4, NFT_REG_1);
		(void)nft_nat(rule, NFT_NAT_SNAT, b->six);
		break;
	case DNAT_TO_WEFT_DNS:
		translate_to_weft_dns(b, step->operand);
		break;
	case DNAT_TO_NODE:
		translate_to_node(b);
		break;
	case DNAT_HOST_PORT:
		translate_host_port(rule, b->six);
		break;
	default:
		assert(false && "not a statement");
	}
}

/* Records that a remote pod was sent non-TCP traffic, so that its conntrack entries are purged when
 * it is deleted. Only the low bits of its address are stored, so that an address scan cannot fill
 * the set. */
static void note_asked(struct builder *b)
{
	static const uint8_t mask[16] = { [14] = (ASKED_ADDRESSES - 1) >> 8, [15] = 255 };
	uint8_t len = b->six ? 16 : 4;

	nft_load_address(b->rule, IP_DADDR, len, NFT_REG_1);
	nft_mask(b->rule, NFT_REG_1, mask + sizeof(mask) - len, len);
	nft_remember(b->rule, nft_sets[NFT_ASKED_PODS + b->six].name, NFT_ASKED_MS);
}

static void add_relay_statement(struct builder *b, const struct step *step)
{
	struct nftnl_rule *rule = b->rule;

	switch (step->keyword) {
	case DNAT_TO_MIRROR:
		nft_translate_destination(rule, b->settings->range.ip, port_of(b, PROBES));
		break;
	case REFLECT:
		reflect_probe(b);
		break;
	case NOTE_BUSY:
		nft_load_address(rule, IP_DADDR, b->six ? 16 : 4, NFT_REG_1);
		nft_mask(rule, NFT_REG_1, b->six ? block6 : block4, b->six ? 16 : 4);
		nft_remember(rule, nft_sets[NFT_BUSY_BLOCKS + b->six].name, BUSY_MS);
		break;
	case NOTE_ASKED:
		note_asked(b);
		break;
	/* Probes and multicast copies have varying source ports, which we reset so that conntrack
	 * sees a single flow. They have no UDP checksum to update. */
	case RESTORE_SPORT:
		nft_load_constant(rule, &(uint16_t){ htons(port_of(b, step->operand)) }, 2);
		nft_rewrite(rule, SPORT, false);
		break;
	case SET_SPORT:
	case SET_DPORT:
		nft_load_constant(rule, &(uint16_t){ htons(port_of(b, step->operand)) }, 2);
		nft_rewrite(rule, step->keyword == SET_SPORT ? SPORT : DPORT, true);
		break;
	case SET_SADDR:
		b->incomplete |= step->operand == OVERLAY_IP && b->settings->overlay_ip == 0;
		nft_load_constant(
			rule, (step->operand == VISITOR ? access_visitor(4) : overlay_ip_of(b)).b,
			4);
		nft_rewrite(rule, IP_SADDR, true);
		break;
	case SET_RELAY_TARGET:
		nft_map(rule, load_source_and(b, NFT_RELAY_WG_TARGETS, DPORT, 2), NFT_REG_1);
		nft_rewrite(rule, IP_DADDR, true);
		nft_load_address(rule, IP_SADDR, 4, NFT_REG_1);
		nft_map(rule, nft_sets[NFT_RELAY_WG_PORTS].name, NFT_REG_1);
		nft_rewrite(rule, SPORT, true);
		break;
	default:
		assert(false && "not a statement for relays");
	}
}

/* ---- steps that take their values from the instance */

static void translate_to_instance(struct nftnl_rule *rule, const struct instance *it)
{
	if (it->ports.to != it->ports.first) {
		nft_translate_destination(rule, it->prefix.ip, it->ports.to);
		return;
	}
	nft_load_constant(rule, it->prefix.ip.b, it->prefix.ip.len);
	(void)nft_nat(rule, NFT_NAT_DNAT, it->prefix.ip.len == 16);
}

/* Rewrites the MACs of a copy to work around a kernel problem. The nftables `dup` statement
 * restores the Ethernet header without adding it to the packet's running checksum
 * (CHECKSUM_COMPLETE), but the veth still subtracts it. The pod would drop the packet as corrupt.
 * We therefore choose a source MAC that makes the header sum to zero. */
static void set_neutral_macs(struct nftnl_rule *rule, uint32_t group)
{
	uint8_t macs[2 * ETH_ALEN] = { MULTICAST_MAC(group), WEFT_MAC_BEGIN };
	uint16_t rest = multicast_checksum(macs, sizeof(macs), ETH_P_IP);

	macs[10] = (uint8_t)(rest >> 8);
	macs[11] = (uint8_t)rest;
	nft_set_mac(rule, 0, macs);
	nft_set_mac(rule, ETHER_SADDR, macs + ETH_ALEN);
}

static void add_instance_step(struct builder *b, const struct step *step)
{
	enum { IP_LENGTH = 2 };
	const struct instance *it = b->it;
	struct nftnl_rule *rule = b->rule;
	char name[NFT_ITEM_NAME_SIZE];

	switch (step->keyword) {
	case ITS_PORTS:
		nft_match_dports(rule, it->ports.protocol, it->ports.first, it->ports.last);
		break;
	case ITS_SHARE:
		if (it->number > 1)
			nft_match_one_in(rule, it->number);
		break;
	case FITS_ITS_MTU:
		nft_match_family(rule, false);
		nft_load_payload(rule, NFT_PAYLOAD_NETWORK_HEADER, IP_LENGTH, 2, NFT_REG_1);
		nft_compare(rule, NFT_CMP_LTE, &(uint16_t){ htons((uint16_t)it->mtu) }, 2);
		break;
	case DNAT_TO_IT:
		translate_to_instance(rule, it);
		break;
	case REJECT:
		nft_reject(rule, it->ports.protocol);
		break;
	case FORWARD_TO_IT:
		nft_forward(rule, it->to_ifindex, step->operand, it->prefix.ip.len);
		break;
	case COPY_TO_IT:
		nft_copy(rule, it->to_ifindex);
		break;
	case COPY_TO_AGENT:
		nft_limit(rule, step->operand, step->operand);
		nft_log_to(rule, COPIER_LOG_GROUP, instance_name(name, "#", it, ""));
		break;
	case SET_MACS:
		set_neutral_macs(rule, it->group);
		break;
	default:
		assert(false && "not a step for an instance");
	}
}

/* ---- steps for recording flows */

/* Loads the client's address, the server's, the protocol and the server's port as a set's key. */
static void load_flow(struct nftnl_rule *rule, bool is_answer, uint8_t len)
{
	uint32_t words = len / NFT_REG32_SIZE;

	nft_load_ip(rule, is_answer ? IP_DADDR : IP_SADDR, len);
	nft_load_address(rule, is_answer ? IP_SADDR : IP_DADDR, len, NFT_REG32_00 + words);
	load_protocol_and_port(rule, is_answer ? SPORT : DPORT, NFT_REG32_00 + 2 * words);
}

/* The first attempt stays until it expires, so that the agent can see what became of it. Each
 * answer renews its sample, which therefore outlasts that of its query. */
static void add_sample(struct nftnl_rule *rule, const char *map, bool is_answer)
{
	struct nftnl_expr *dynset;

	load_flow(rule, is_answer, 4);
	nft_load_payload(rule, NFT_PAYLOAD_TRANSPORT_HEADER, is_answer ? DPORT : SPORT, 2,
			 NFT_REG_2);
	dynset = nft_remember(rule, map, SAMPLE_MS);
	if (!is_answer)
		nftnl_expr_set_u32(dynset, NFTNL_EXPR_DYNSET_OP, NFT_DYNSET_OP_ADD);
	nftnl_expr_set_u32(dynset, NFTNL_EXPR_DYNSET_SREG_DATA, NFT_REG_2);
}

static void add_flows_step(struct builder *b, const struct step *step)
{
	enum {
		REMEMBER_MS = 20000,
		REPORTS_PER_S = 50,
		REPORTS_AT_ONCE = 500,
		REPORTED_BYTES = 128
	};
	const char *set = nft_sets[step->operand + b->six].name;
	bool is_answer = step->operand == NFT_ANSWERED_FLOWS;
	uint8_t len = b->six ? 16 : 4;

	switch (step->keyword) {
	case FLOW_IN:
		load_flow(b->rule, is_answer, len);
		nft_look_up(b->rule, set, false);
		break;
	case LIMIT_BY_SADDR:
	case LIMIT_BY_DADDR:
		nft_load_address(b->rule, step->keyword == LIMIT_BY_SADDR ? IP_SADDR : IP_DADDR,
				 len, NFT_REG_1);
		nft_limit_by_key(b->rule, set, REPORTS_PER_S, REPORTS_AT_ONCE);
		break;
	case REPORT_FLOW:
		nftnl_expr_set_u32(nft_log_to(b->rule, FLOWS_LOG_GROUP,
					      is_answer ? FLOWS_ANSWER : "asked"),
				   NFTNL_EXPR_LOG_SNAPLEN, REPORTED_BYTES);
		load_flow(b->rule, is_answer, len);
		nft_remember(b->rule, set, REMEMBER_MS);
		break;
	case SAMPLE:
		add_sample(b->rule, set, step->operand == NFT_ANSWERS);
		break;
	default:
		assert(false && "not a step for flows");
	}
}

/* ---- a whole row */

static void add_step(struct builder *b, const struct step *step)
{
	if (step->keyword < FAMILY)
		add_address_match(b, step);
	else if (step->keyword < KUBE_MARK)
		add_protocol_match(b, step);
	else if (step->keyword < CT_STATUS)
		add_mark_match(b->rule, step);
	else if (step->keyword < ACCEPT)
		add_conntrack_match(b, step);
	else if (step->keyword < NOTRACK)
		add_verdict(b, step);
	else if (step->keyword < KEEP_SLOW)
		add_statement(b, step);
	else if (step->keyword < NOTE_BUSY)
		add_mark_statement(b->rule, step);
	else if (step->keyword < ITS_PORTS)
		add_relay_statement(b, step);
	else if (step->keyword < FLOW_IN)
		add_instance_step(b, step);
	else
		add_flows_step(b, step);
}

void steps_visit_rule(const struct row *row, const struct instance *it, uint8_t len,
		      const struct ruleset_settings *settings, nft_rule_visit visit, void *arg)
{
	char chain[NFT_ITEM_NAME_SIZE];
	struct builder b = {
		.rule = nft_new_rule(ruleset_family_of(settings), NFT_TABLE,
				     instance_name(chain, row->chain, it, "")),
		.settings = settings,
		.six = len == 16,
		.it = it,
	};

	for (const struct step *step = row->steps; step < row->steps + STEPS_MAX; step++)
		if (step->keyword != END && (!step->when || ruleset_holds(settings, step->when)))
			add_step(&b, step);
	if (!b.incomplete)
		nft_offer_rule(b.rule, row->comment, settings->lacks, visit, arg);
	nftnl_rule_free(b.rule);
}
