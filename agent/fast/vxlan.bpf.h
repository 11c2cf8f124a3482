/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Encapsulates and decapsulates VXLAN without the VXLAN device, for IPv4 underlays on Ethernet.
 *
 * This is part of the eBPF fast path. The verdict TO_KERNEL leaves a packet to the kernel's normal
 * path.
 */
#include "fast/shared.bpf.h"

enum { VXLAN_FLAGS = 0x08000000 }; /* the "VNI is valid" flag (RFC 7348 section 5) */

#define WRAP                                                                                     \
	(BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP | \
	 BPF_F_ADJ_ROOM_ENCAP_L2_ETH | BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN))
#define UNWRAP (BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET)

struct vxlan {
	struct iphdr ip;
	struct udphdr udp;
	__be32 flags, vni;
	struct ether ether;
};

_Static_assert(sizeof(struct ebpf_head) == VXLAN_LEN, "all that precedes the inner IP header");

/* Returns the outer headers of a packet of Weft's tunnel, or NULL for any other packet. */
INLINE const struct vxlan *vxlan_of(struct __sk_buff *skb)
{
	const struct vxlan *outer;

	if (skb->protocol != bpf_htons(ETH_P_IP) || !shared.node.may_wrap)
		return NULL;
	outer = packet_pull(skb, ETH_HLEN, offsetof(struct vxlan, flags));
	if (!outer || outer->udp.dest != shared.node.port || outer->ip.protocol != IPPROTO_UDP ||
	    !is_plain_ip(&outer->ip))
		return NULL;
	outer = packet_pull(skb, ETH_HLEN, WEFT_TUNNEL_OVERHEAD);
	if (!outer || outer->flags != bpf_htonl(VXLAN_FLAGS) || outer->vni != shared.node.vni)
		return NULL;
	return outer;
}

/* Parses the inner packet of a VXLAN packet for this node, and not for one that we relay for. The
 * outer addresses become part of its key, because the kernel's rules check who may send from a
 * pod's address. ECN follows RFC 6040 section 4.2. */
INLINE bool vxlan_read(struct __sk_buff *skb, const struct vxlan *outer, struct packet *ret)
{
	__u8 ecn = outer->ip.tos & CE;

	ret->key.sender = (__u64)outer->ip.saddr << 32 | outer->ip.daddr;
	if (!same_48_bits(outer->ether.to, shared.node.mac) ||
	    !packet_read(skb, VXLAN_LEN, outer->ether.type, ret) ||
	    (ecn == CE && ret->ecn == NOT_ECT))
		return false;
	if (ecn == CE || (ecn == ECT1 && ret->ecn == ECT0))
		ret->ecn = ecn;
	return true;
}

/* Strips the outer headers. For an inner IPv6 packet we first convert the outer header to IPv6,
 * because before Linux 6.3 that is the only way to update skb->protocol. */
INLINE bool vxlan_unwrap(struct __sk_buff *skb, const struct packet *packet)
{
	int len = WEFT_TUNNEL_OVERHEAD + packet_ip_len(packet) - sizeof(struct iphdr);

	if ((packet->key.tuple.ipv6 && bpf_skb_change_proto(skb, bpf_htons(ETH_P_IPV6), 0)) ||
	    bpf_skb_adjust_room(skb, -len, BPF_ADJ_ROOM_MAC, UNWRAP))
		return false;
	/* The kernel counts how many of the packet's nested checksums the NIC has verified. We have
	 * removed the outer one, so lower the count, or an unchecked inner checksum would be
	 * trusted. */
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC);
	shared_count(EBPF_BYTES_IN, skb->len);
	return true;
}

/* Encapsulates a packet with the headers that the kernel gave to an earlier one, and sends it out
 * of the underlay interface. The outer UDP checksum is zero, which IPv4 allows, and ECN follows RFC
 * 6040 section 4.1. If this returns TO_KERNEL, the packet is unchanged. */
INLINE int vxlan_send(struct __sk_buff *skb, const struct packet *packet,
		      const struct ebpf_head *head, __u32 underlay)
{
	__u32 len = skb->len + WEFT_TUNNEL_OVERHEAD - ETH_HLEN, sum = 0;
	struct ebpf_head *room;
	struct vxlan *outer;

	if (len > 0xffff || (skb->gso_size && packet->key.tuple.protocol != IPPROTO_TCP) ||
	    bpf_skb_adjust_room(skb, WEFT_TUNNEL_OVERHEAD, BPF_ADJ_ROOM_MAC, WRAP) != 0)
		return TO_KERNEL;
	room = packet_bytes(skb, 0, VXLAN_LEN);
	if (!room)
		return TC_ACT_SHOT;
	*room = *head;
	outer = (void *)room + ETH_HLEN;
	outer->ip.tos = (outer->ip.tos & ~CE) | (packet->ecn == CE ? ECT0 : packet->ecn);
	outer->ip.tot_len = bpf_htons(len);
	outer->ip.id = (__be16)bpf_get_prandom_u32(); /* needed if a router fragments the packet */
	outer->ip.check = 0;
	for (unsigned i = 0; i < sizeof(outer->ip) / 2; i++)
		sum += ((const __u16 *)outer)[i];
	outer->ip.check = fold_sum(sum);
	outer->udp.len = bpf_htons(len - sizeof(outer->ip));
	outer->udp.check = 0;
	shared_count(EBPF_BYTES_OUT, skb->len - WEFT_TUNNEL_OVERHEAD);
	return bpf_redirect(underlay, 0);
}
