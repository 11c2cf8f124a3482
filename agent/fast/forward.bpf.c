/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Three tc filters that forward TCP and UDP between pods by the agent's tables, from a flow's first
 * packet on (docs/internals/ebpf.md).
 *
 *   weft_from_pod       ingress of a host veth: to a local pod, or to the underlay
 *   weft_from_underlay  ingress of the underlay's device: to a local pod
 *   weft_from_kernel    egress of host veths and transports: notes what the kernel has forwarded
 *
 * They carry only flows that they have seen begin. Any other flow may be translated, so its packets
 * are left to the kernel, unchanged. So is each packet that fails a check: the kernel judges it.
 */
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>
#include <linux/udp.h>
#include <stdbool.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "weft/ebpf.h"
#include "weft/net.h"

#define INLINE      static __always_inline
#define FIELD(name) __builtin_offsetof(struct __sk_buff, name)

enum {
	TO_KERNEL = TC_ACT_UNSPEC,
	/* In skb->tc_index: the packet's flow is in our table. Qdiscs read the lowest four bits. */
	OURS = 0xd700,
	AF_INET = 2,
	OUTER_LEN = ETH_HLEN + WEFT_TUNNEL_OVERHEAD, /* all before the inner IP header */
	ICMP_LEN = 8,
	IP_WITHOUT_OPTIONS = 0x45, /* the first byte */
	IP_FRAGMENT = 0x3fff,
	VXLAN_FLAGS = 0x08000000, /* RFC 7348 section 5 */
};

enum { FIN = 0x01, SYN = 0x02, RST = 0x04, ACK = 0x10 };
enum { NOT_ECT, ECT1, ECT0, CE }; /* RFC 3168 section 5 */
/* How long an idle flow keeps its place. The last two are conntrack's defaults. TCP that one
 * side has closed counts as UDP, because the other pod may be gone. */
enum { ENDED_S = 2, UNANSWERED_S = 30, UDP_S = 120, TCP_S = 5 * 86400 };

struct ether {
	__be16 to[3], from[3], type;
};

struct outer {
	struct iphdr ip;
	struct udphdr udp;
	__be32 flags, vni;
	struct ether ether;
};

struct packet {
	union ebpf_key key; /* of an ICMP error: that of the quoted packet */
	__u32 from, to;
	__u32 size; /* from the IP header on; with GSO, of one segment */
	__u32 seq, ack;
	__u8 protocol, ttl, ecn, flags;
	bool ipv6, is_error;
	bool plain; /* it is no fragment, and has no options */
};

struct ebpf_tables tables;

INLINE void count(enum ebpf_counter counter, __u32 amount)
{
	tables.counts[bpf_get_smp_processor_id() % EBPF_CPUS][counter] += amount;
}

INLINE struct ebpf_block *block_of(__u32 ip)
{
	return &tables.blocks[ebpf_block_number(&tables, ip)];
}

/* ---- reading packets */

/* NULL: they are not in the packet's linear part. From plain C, clang would keep the addresses of
 * the two fields in registers, which the verifier rejects. */
INLINE void *bytes_at(const struct __sk_buff *skb, __u32 offset, __u32 len)
{
	void *data, *end;

	asm volatile("%0 = *(u32 *)(%2 + %3); %1 = *(u32 *)(%2 + %4)"
		     : "=&r"(data), "=r"(end)
		     : "r"(skb), "i"(FIELD(data)), "i"(FIELD(data_end)));
	if (data + offset + len > end)
		return NULL;
	__builtin_assume(data + offset != NULL); /* This spares each caller a second test. */
	return data + offset;
}

/* Some cards leave headers in pages. Earlier pointers into the packet become invalid. */
INLINE void *pull_bytes(struct __sk_buff *skb, __u32 offset, __u32 len)
{
	void *bytes = bytes_at(skb, offset, len);

	return bytes || bpf_skb_pull_data(skb, offset + len) ? bytes : bytes_at(skb, offset, len);
}

INLINE bool same_48_bits(const __be16 *a, const __be16 *b)
{
	return a[0] == b[0] && a[1] == b[1] && a[2] == b[2];
}

INLINE bool is_plain_ip(const struct iphdr *ip)
{
	return *(const __u8 *)ip == IP_WITHOUT_OPTIONS && !(ip->frag_off & bpf_htons(IP_FRAGMENT));
}

/* The inverse of ip6_of(). Returns 0 for an address that no pod can have. */
INLINE __u32 ip4_of(const struct in6_addr *ip6)
{
	__u32 ip = bpf_ntohl(ip6->s6_addr32[3]);

	if (!same_48_bits(ip6->s6_addr16, tables.node.prefix6) || ip6->s6_addr32[2] != 0)
		return 0;
	return bpf_ntohs(ip6->s6_addr16[3]) == ebpf_block_number(&tables, ip) ? ip : 0;
}

/* Returns false unless the packet goes from one address of the range to another. */
INLINE bool read_ip(struct __sk_buff *skb, __u32 at, __be16 type, struct packet *ret)
{
	const struct ipv6hdr *ip6;
	const struct iphdr *ip;

	if (type == bpf_htons(ETH_P_IP) && (ip = pull_bytes(skb, at, sizeof(*ip)))) {
		ret->from = bpf_ntohl(ip->saddr);
		ret->to = bpf_ntohl(ip->daddr);
		ret->protocol = ip->protocol;
		ret->ttl = ip->ttl;
		ret->ecn = ip->tos & CE;
		ret->plain = is_plain_ip(ip);
	} else if (type == bpf_htons(ETH_P_IPV6) && (ip6 = pull_bytes(skb, at, sizeof(*ip6)))) {
		ret->from = ip4_of(&ip6->saddr);
		ret->to = ip4_of(&ip6->daddr);
		ret->protocol = ip6->nexthdr;
		ret->ttl = ip6->hop_limit;
		ret->ecn = ip6->flow_lbl[0] >> 4 & CE;
		ret->plain = ret->ipv6 = true;
	} else {
		return false;
	}
	return ret->to - tables.node.range < tables.node.range_size &&
	       ret->from - tables.node.range < tables.node.range_size && ret->from != ret->to;
}

INLINE __u32 ip_len(const struct packet *packet)
{
	return packet->ipv6 ? sizeof(struct ipv6hdr) : sizeof(struct iphdr);
}

/* In these three, `at` is the offset of the IP header. */
INLINE bool read_key(struct __sk_buff *skb, __u32 at, struct packet *packet)
{
	const __be16 *ports;

	if (!packet->plain || (packet->protocol != IPPROTO_TCP && packet->protocol != IPPROTO_UDP))
		return false;
	ports = pull_bytes(skb, at + ip_len(packet), sizeof(struct udphdr));
	if (!ports)
		return false;
	packet->key = ebpf_key_of(packet->from, packet->to, ports, packet->protocol, packet->ipv6);
	return true;
}

INLINE bool read_transport(struct __sk_buff *skb, __u32 at, struct packet *packet)
{
	const struct tcphdr *tcp;

	/* UDP with GSO gets a size that never fits: no helper could decapsulate it. */
	packet->size = skb->gso_size ? ~0u : skb->len - at;
	if (!read_key(skb, at, packet))
		return false;
	if (packet->protocol == IPPROTO_UDP)
		return true;
	tcp = pull_bytes(skb, at + ip_len(packet), sizeof(*tcp));
	if (!tcp)
		return false;
	packet->flags = ((const __u8 *)tcp)[13] & (FIN | SYN | RST | ACK);
	packet->seq = bpf_ntohl(tcp->seq);
	packet->ack = bpf_ntohl(tcp->ack_seq);
	if (skb->gso_size)
		packet->size = ip_len(packet) + tcp->doff * 4u + skb->gso_size;
	return true;
}

INLINE bool is_icmp(const struct packet *packet)
{
	return packet->protocol == (packet->ipv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
}

/* Conntrack would call an ICMP error about one of our flows invalid, so we carry it too. A pod may
 * report only about packets to itself. Another node has checked that for its own pods. */
INLINE bool read_error(struct __sk_buff *skb, __u32 at, struct packet *packet, bool from_pod)
{
	const __u8 *type = pull_bytes(skb, at + ip_len(packet), ICMP_LEN);
	struct packet quoted = { 0 };

	at += ip_len(packet) + ICMP_LEN;
	if (!type || !packet->plain || !is_icmp(packet) ||
	    !(packet->ipv6 ? *type <= 4 : *type == 3 || *type == 11 || *type == 12) ||
	    !read_ip(skb, at, bpf_htons(packet->ipv6 ? ETH_P_IPV6 : ETH_P_IP), &quoted) ||
	    !read_key(skb, at, &quoted))
		return false;
	packet->key = quoted.key;
	packet->is_error = true;
	return quoted.from == packet->to && (!from_pod || quoted.to == packet->from);
}

/* ---- flows */

INLINE __u32 now_s(void)
{
	return bpf_ktime_get_coarse_ns() / 1000000000;
}

INLINE struct ebpf_flow *bucket_of(const union ebpf_key *key)
{
	return &tables.flows[ebpf_hash(key) % EBPF_FLOWS / EBPF_WAYS * EBPF_WAYS];
}

INLINE struct ebpf_flow *find_flow(const union ebpf_key *key)
{
	struct ebpf_flow *flow = bucket_of(key);

	for (int i = 0; i < EBPF_WAYS; i++, flow++)
		if (flow->key.words[1] == key->words[1] && flow->key.words[0] == key->words[0])
			return flow;
	return NULL;
}

INLINE bool has_ended(const struct ebpf_flow *flow)
{
	return flow->ended[0] && flow->ended[1];
}

INLINE void forget_flow(struct ebpf_flow *flow)
{
	flow->key.protocol = 0;
	flow->until_s = 0;
}

INLINE __u32 *stamp_of(const union ebpf_key *key)
{
	return &tables.stamps[ebpf_hash(key) % EBPF_STAMPS];
}

/* This stamp stands for all flows of two addresses whose ports we could not read. */
INLINE __u32 *stamp_of_pair(const struct packet *packet)
{
	union ebpf_key key = ebpf_key_of(packet->from, packet->to, (__be16[2]){ 0 }, 0, 0);

	return &tables.pair_stamps[ebpf_hash(&key) % EBPF_PAIRS];
}

INLINE void note_unreadable(const struct packet *packet)
{
	if (packet->protocol != IPPROTO_TCP && !is_icmp(packet))
		*stamp_of_pair(packet) = now_s() + tables.stamp_s;
}

/* UDP never ends a flow, so a DNS server would leave no room for TCP. It gets half of the
 * places. */
INLINE bool begin_flow(const struct packet *packet, __u32 now)
{
	for (int i = packet->protocol == IPPROTO_UDP ? EBPF_WAYS / 2 : 0; i < EBPF_WAYS; i++) {
		struct ebpf_flow *flow = bucket_of(&packet->key) + i;
		__u32 was_s = flow->until_s, until_s = now + UNANSWERED_S;

		if (was_s > now || !__sync_bool_compare_and_swap(&flow->until_s, was_s, until_s))
			continue;
		*flow = (struct ebpf_flow){ packet->key, until_s, packet->seq,
					    .client = packet->from > packet->to };
		return true;
	}
	return false;
}

/* Returns false if the packet may belong to a translated connection with the same ports. */
INLINE bool follow_flow(struct ebpf_flow *flow, const struct packet *packet, __u32 now)
{
	bool side = packet->from > packet->to, tcp = packet->protocol == IPPROTO_TCP;
	/* A SYN may have data (TCP Fast Open). */
	bool acks_syn = (packet->flags & ACK) && packet->ack - flow->syn - 1 <= 0xffff;
	__u32 idle_s;

	if (packet->flags == (SYN | ACK) && !acks_syn) {
		forget_flow(flow);
		return false;
	}
	if (!flow->answered) {
		flow->answered = side != flow->client &&
				 (!tcp || (acks_syn && (packet->flags & (SYN | RST))));
		if (tcp && !flow->answered)
			return false;
	}
	if (packet->flags == SYN)
		flow->syn = packet->seq;
	for (int i = 0; i < 2; i++)
		if (packet->flags & (i == side ? RST | FIN : RST))
			flow->ended[i] = true;
	idle_s = tcp && !flow->ended[0] && !flow->ended[1] ? TCP_S : UDP_S;
	now += has_ended(flow) ? ENDED_S : !flow->answered ? UNANSWERED_S : idle_s;
	flow->until_s = now;
	return true;
}

/*
 * Decides whether we carry the packet. `fits` says that it has passed all checks, and `open` that
 * both ends take new flows. If a packet of our flow does not fit, the kernel forwards or refuses
 * that one alone: conntrack checks no window in a connection whose beginning it has missed.
 *
 * The verifier checks a global function only once, and demands that it tests its pointers.
 */
__noinline int claim_packet(struct __sk_buff *skb, const struct packet *packet, bool fits,
			    bool open)
{
	if (!packet)
		return false;

	struct ebpf_flow *flow = find_flow(&packet->key);
	bool udp = packet->protocol == IPPROTO_UDP, begins = packet->flags == SYN;
	__u32 now = now_s();

	if (packet->is_error)
		return flow && fits;
	/* The kernel gets a repeated SYN, since the answer may come a way that we do not see. */
	if (flow && begins && !flow->answered) {
		block_of(packet->to)->silent = true;
		open = false;
	}
	if (flow && (udp ? flow->until_s <= now : begins && (!flow->answered || has_ended(flow)))) {
		forget_flow(flow);
		flow = NULL;
	}
	if (flow && follow_flow(flow, packet, now)) {
		if (fits)
			return true;
		skb->tc_index = OURS;
	} else if (udp) {
		begins = *stamp_of(&packet->key) <= now && *stamp_of_pair(packet) <= now;
	}
	begins = begins && fits && open;
	if (begins && begin_flow(packet, now))
		return true;
	if (udp && !flow) /* An answer also keeps the kernel's flow alive. */
		*stamp_of(&packet->key) = now + tables.stamp_s;
	count(begins ? EBPF_FULL : EBPF_UNSURE, 1);
	return false;
}

/* Most packets need no claim_packet(): an earlier one has renewed their flow in this second. */
INLINE bool is_renewed(const struct packet *packet)
{
	const struct ebpf_flow *flow = packet->flags & ~ACK ? NULL : find_flow(&packet->key);

	return flow && flow->until_s == now_s() + (packet->protocol == IPPROTO_UDP ? UDP_S : TCP_S);
}

INLINE bool read_flow(struct __sk_buff *skb, __u32 at, struct packet *packet, bool from_pod)
{
	if (read_transport(skb, at, packet) || read_error(skb, at, packet, from_pod))
		return true;
	note_unreadable(packet);
	return false;
}

INLINE bool is_open(const struct ebpf_pod *pod)
{
	return pod->open && pod->since <= tables.seeded;
}

INLINE bool fits_pod(const struct packet *packet, const struct ebpf_pod *pod)
{
	return packet->ttl > 1 && packet->size <= pod->mtu && pod->families >> packet->ipv6 & 1;
}

/* ---- changing packets */

INLINE __sum16 fold_sum(__u32 sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	return (__sum16) ~(sum + (sum >> 16));
}

/* Also sets the ECN field. IPv4's checksum follows by RFC 1624, so a wrong one stays wrong. */
INLINE void lower_ttl(struct __sk_buff *skb, __u32 at, const struct packet *packet, __u8 ecn)
{
	struct iphdr *ip = bytes_at(skb, at, sizeof(*ip));
	struct ipv6hdr ip6;

	if (ip && packet->ipv6) {
		__builtin_memcpy(&ip6, ip, 8);
		ip6.hop_limit--;
		ip6.flow_lbl[0] ^= (packet->ecn ^ ecn) << 4;
		bpf_skb_store_bytes(skb, at, &ip6, 8, BPF_F_RECOMPUTE_CSUM);
	} else if (ip) {
		ip->ttl--;
		ip->tos ^= packet->ecn ^ ecn;
		ip->check = fold_sum((__u16)~ip->check + bpf_htons(0xfeff - packet->ecn + ecn));
	}
}

INLINE int deliver(struct __sk_buff *skb, const struct ebpf_pod *pod)
{
	struct ether *ether = bytes_at(skb, 0, ETH_HLEN);

	if (!ether)
		return TC_ACT_SHOT;
	__builtin_memcpy(ether->to, pod->mac, ETH_ALEN);
	__builtin_memcpy(ether->from, (__u8[]){ WEFT_HOST_MAC }, ETH_ALEN);
	ether->type = skb->protocol;
	if (!tables.node.by_veth)
		return bpf_redirect_peer(pod->ifindex, 0);
	skb->tc_index = OURS;
	return bpf_redirect(pod->ifindex, 0);
}

/* The kernel's own neighbours and routes give the MAC, so it stays right without an agent. */
INLINE int send_to_underlay(__be32 neighbour)
{
	struct bpf_redir_neigh hop = { AF_INET, .ipv4_nh = neighbour };

	count(EBPF_OUT, 1);
	if (!neighbour)
		return bpf_redirect_neigh(tables.node.underlay, NULL, 0, 0);
	return bpf_redirect_neigh(tables.node.underlay, &hop, sizeof(hop), 0);
}

#define ENCAPSULATE                                                                              \
	(BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP | \
	 BPF_F_ADJ_ROOM_ENCAP_L2_ETH | BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN))
#define DECAPSULATE (BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET)

/* As the tunnel does, but without a UDP checksum, which IPv4 allows. ECN: RFC 6040 section 4.1. */
INLINE int encapsulate(struct __sk_buff *skb, const struct packet *packet,
		       const struct ebpf_block *block)
{
	__u32 len = skb->len + WEFT_TUNNEL_OVERHEAD - ETH_HLEN, sum = 0;
	__u32 hash = skb->hash ?: bpf_get_hash_recalc(skb);
	__be16 type = skb->protocol;
	struct outer *outer;

	if (len > 0xffff ||
	    bpf_skb_adjust_room(skb, WEFT_TUNNEL_OVERHEAD, BPF_ADJ_ROOM_MAC, ENCAPSULATE)) {
		skb->tc_index = OURS;
		return TO_KERNEL;
	}
	lower_ttl(skb, OUTER_LEN, packet, packet->ecn);
	outer = bytes_at(skb, ETH_HLEN, WEFT_TUNNEL_OVERHEAD);
	if (!outer)
		return TC_ACT_SHOT;
	*(__u8 *)&outer->ip = IP_WITHOUT_OPTIONS; /* The new room is zeroed. */
	outer->ip.ttl = 64;
	outer->ip.protocol = IPPROTO_UDP;
	outer->ip.tos = packet->ecn == CE ? ECT0 : packet->ecn;
	outer->ip.tot_len = bpf_htons(len);
	outer->ip.id = (__be16)bpf_get_prandom_u32(); /* Routers may fragment it. */
	outer->ip.saddr = tables.node.local_ip;
	outer->ip.daddr = block->node;
	for (unsigned i = 0; i < sizeof(outer->ip) / 2; i++)
		sum += ((const __u16 *)outer)[i];
	outer->ip.check = fold_sum(sum);
	outer->udp = (struct udphdr){ bpf_htons(0x8000 | hash >> 18), tables.node.port,
				      .len = bpf_htons(len - sizeof(outer->ip)) };
	outer->flags = bpf_htonl(VXLAN_FLAGS);
	outer->vni = tables.node.vni;
	__builtin_memcpy(outer->ether.to, block->mac, ETH_ALEN);
	__builtin_memcpy(outer->ether.from, tables.node.mac, ETH_ALEN);
	outer->ether.type = type;
	count(EBPF_BYTES_OUT, skb->len - WEFT_TUNNEL_OVERHEAD);
	return send_to_underlay(block->neighbour);
}

/* Before Linux 6.3, only a change of the outer header's family tells the kernel the inner one. */
INLINE bool decapsulate(struct __sk_buff *skb, const struct packet *packet)
{
	int len = WEFT_TUNNEL_OVERHEAD + ip_len(packet) - sizeof(struct iphdr);

	if ((packet->ipv6 && bpf_skb_change_proto(skb, bpf_htons(ETH_P_IPV6), 0)) ||
	    bpf_skb_adjust_room(skb, -len, BPF_ADJ_ROOM_MAC, DECAPSULATE))
		return false;
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC); /* The card has vouched for the outer one first. */
	count(EBPF_BYTES_IN, skb->len);
	return true;
}

/* ---- the programs */

INLINE int send(struct __sk_buff *skb, __be16 type)
{
	struct packet packet = { 0 };
	struct ebpf_pod *from, *to;
	struct ebpf_block *block;
	bool local, fits;

	if (!read_ip(skb, ETH_HLEN, type, &packet))
		return TO_KERNEL;
	from = ebpf_pod_of(&tables, packet.from);
	to = ebpf_pod_of(&tables, packet.to);
	block = block_of(packet.to);
	local = to->ifindex != 0;
	if (from->ifindex != skb->ifindex || !(local || block->node) || skb->vlan_present ||
	    skb->pkt_type != PACKET_HOST || !read_flow(skb, ETH_HLEN, &packet, true))
		return TO_KERNEL;
	fits = fits_pod(&packet, from) && (!local || fits_pod(&packet, to));
	if (!(fits && is_renewed(&packet)) &&
	    !claim_packet(skb, &packet, fits,
			  is_open(from) && (local ? is_open(to) : block->open && !block->silent)))
		return TO_KERNEL;
	if (!block->busy)
		block->busy = true;
	if (!local && (packet.ipv6 || !block->native))
		return encapsulate(skb, &packet, block);
	lower_ttl(skb, ETH_HLEN, &packet, packet.ecn);
	if (local) {
		count(EBPF_LOCAL, 1);
		return deliver(skb, to);
	}
	skb->tc_index = OURS;
	return send_to_underlay(block->native);
}

/* With a constant type, the compiler makes shorter code for IPv4. */
SEC("tc") int weft_from_pod(struct __sk_buff *skb)
{
	if (skb->protocol == bpf_htons(ETH_P_IP))
		return send(skb, bpf_htons(ETH_P_IP));
	return send(skb, skb->protocol);
}

/* `outer` is a copy of the tunnel's IP header, or NULL on a native route. The sender must own the
 * inner source's block. ECN: RFC 6040 section 4.2. */
INLINE int receive(struct __sk_buff *skb, __be16 type, const struct iphdr *outer)
{
	__u32 at = outer ? OUTER_LEN : ETH_HLEN;
	__u8 ecn = outer ? outer->tos & CE : NOT_ECT;
	struct packet packet = { 0 };
	struct ebpf_block *block;
	const __be16 *nic;
	struct ebpf_pod *to;
	bool fits;

	if (!read_ip(skb, at, type, &packet) || !(nic = bytes_at(skb, ETH_ALEN, ETH_ALEN)))
		return TO_KERNEL;
	to = ebpf_pod_of(&tables, packet.to);
	block = block_of(packet.from);
	if (!block->node || !to->ifindex ||
	    !(outer ? outer->saddr == block->node
		    : block->has_nic && same_48_bits(nic, block->nic)))
		return TO_KERNEL;
	if (block->silent)
		block->silent = false;
	if (!read_flow(skb, at, &packet, false))
		return TO_KERNEL;
	fits = fits_pod(&packet, to) && !(ecn == CE && packet.ecn == NOT_ECT);
	if (!(fits && is_renewed(&packet)) &&
	    !claim_packet(skb, &packet, fits, is_open(to) && block->open))
		return TO_KERNEL;
	if (outer && !decapsulate(skb, &packet))
		return TC_ACT_SHOT;
	if (ecn != CE && !(ecn == ECT1 && packet.ecn == ECT0))
		ecn = packet.ecn;
	lower_ttl(skb, ETH_HLEN, &packet, ecn);
	count(EBPF_IN, 1);
	return deliver(skb, to);
}

SEC("tc") int weft_from_underlay(struct __sk_buff *skb)
{
	const struct outer *outer;
	struct iphdr ip;

	if (skb->protocol != bpf_htons(ETH_P_IP) || skb->pkt_type != PACKET_HOST ||
	    skb->vlan_present ||
	    !(outer = pull_bytes(skb, ETH_HLEN, offsetof(struct outer, flags))))
		return TO_KERNEL;
	ip = outer->ip;
	if (ip.daddr != tables.node.local_ip)
		return receive(skb, bpf_htons(ETH_P_IP), NULL);
	if (outer->udp.dest != tables.node.port || ip.protocol != IPPROTO_UDP || !is_plain_ip(&ip))
		return TO_KERNEL;
	outer = pull_bytes(skb, ETH_HLEN, WEFT_TUNNEL_OVERHEAD);
	if (!outer || outer->flags != bpf_htonl(VXLAN_FLAGS) || outer->vni != tables.node.vni ||
	    !same_48_bits(outer->ether.to, tables.node.mac))
		return TO_KERNEL;
	if (outer->ether.type == bpf_htons(ETH_P_IP))
		return receive(skb, bpf_htons(ETH_P_IP), &ip);
	return receive(skb, outer->ether.type, &ip);
}

/*
 * The kernel may have translated this packet, so its answers must go back there. NAT does not know
 * our connections, and may choose the ports of one. That SYN is dropped, and the agent hands our
 * connection over. The next SYN then gets another port.
 */
SEC("tc") int weft_from_kernel(struct __sk_buff *skb)
{
	struct packet packet = { 0 };
	struct ebpf_flow *flow;

	if (skb->tc_index == OURS) {
		skb->tc_index = 0;
		return TO_KERNEL;
	}
	if (!read_ip(skb, ETH_HLEN, skb->protocol, &packet))
		return TO_KERNEL;
	if (!read_transport(skb, ETH_HLEN, &packet))
		note_unreadable(&packet);
	else if (packet.protocol == IPPROTO_UDP)
		*stamp_of(&packet.key) = now_s() + tables.stamp_s;
	if ((packet.key.protocol != IPPROTO_UDP && packet.flags != SYN) ||
	    !(flow = find_flow(&packet.key)))
		return TO_KERNEL;
	if (packet.flags == SYN && flow->answered && !has_ended(flow)) {
		tables.contested = flow->contested = true;
		return TC_ACT_SHOT;
	}
	forget_flow(flow);
	return TO_KERNEL;
}

/* They call no helper that the kernel keeps for the GPL. */
const char licence[] SEC("license") = "Apache-2.0";
