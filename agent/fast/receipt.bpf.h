/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows a packet through the kernel. An ingress filter notes in a "receipt" how the packet
 * arrived, and the egress filter that finds the receipt again sees what the kernel has changed.
 *
 * The packet carries the receipt's number in skb->tc_index. That alone proves nothing: other
 * filters and pods also write this field, and the receipt may have been reused while the packet was
 * queued. With another flow's receipt, a pod could have that flow's packets sent to itself. A
 * receipt therefore holds the packet's address in memory, which no other packet has while this one
 * lives.
 */
#include "fast/shared.bpf.h"

/* The kernel may run the ingress filter on a whole batch of packets before it routes any of them,
 * so each CPU needs many receipts. Number 0 is not used. */
enum { RECEIPTS = 128, RECEIPT_CPU_BITS = 9 };

struct receipt {
	const struct __sk_buff *skb;
	struct packet packet;
	__u32 generation;
	bool is_from_pod, began_in_socket, had_mark;
};

struct receipts {
	__u32 n_issued;
	struct receipt all[RECEIPTS];
};

/* A packet that moves to another CPU within the kernel loses its receipt, and teaches us
 * nothing. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct receipts);
} receipts SEC(".maps");

/* The value of tc_index names the CPU too, since another CPU's receipt of that number may be left
 * from a dropped packet with the same address. Some qdiscs classify packets by the low four bits,
 * which stay zero on the first 32 CPUs. */
INLINE __u32 receipt_index(__u32 number)
{
	__u32 cpu = bpf_get_smp_processor_id();

	return number << RECEIPT_CPU_BITS | cpu % 32 << 4 | cpu / 32 % 16;
}

/* A datagram has no room for a tunnel's headers. For IPv6 the kernel makes that room in a copy of
 * the packet, which has another address. Growing and shrinking the packet makes it in place. */
INLINE bool receipt_make_room(struct __sk_buff *skb)
{
	enum { ROOM = 128, FLAGS = BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET };

	return bpf_skb_adjust_room(skb, ROOM, BPF_ADJ_ROOM_MAC, FLAGS) != 0 ||
	       bpf_skb_adjust_room(skb, -ROOM, BPF_ADJ_ROOM_MAC, FLAGS) == 0;
}

/* Returns the filter's verdict. */
INLINE int receipt_issue(struct __sk_buff *skb, const struct packet *packet, bool is_from_pod)
{
	const union tuple *tuple = &packet->key.tuple;
	struct receipts *ours = bpf_map_lookup_elem(&receipts, &(__u32){ 0 });
	const struct bpf_sock *sock = skb->sk;
	__u32 number;

	if (!ours)
		return TO_KERNEL;
	number = ours->n_issued++ % (RECEIPTS - 1) + 1;
	barrier_var(number); /* keeps clang from optimising away a bound that the verifier needs */
	number %= RECEIPTS;
	/* A packet from a tun or tap device has a socket too, but one without a family. */
	ours->all[number] = (struct receipt){
		skb, *packet, shared.generation, is_from_pod, sock && sock->family != 0, false
	};
	skb->tc_index = receipt_index(number);
	if (is_from_pod && tuple->ipv6 && tuple->protocol == IPPROTO_UDP && !receipt_make_room(skb))
		return TC_ACT_SHOT;
	return TO_KERNEL;
}

/* Returns the packet's own receipt, or NULL. */
INLINE struct receipt *receipt_of(const struct __sk_buff *skb)
{
	struct receipts *ours = bpf_map_lookup_elem(&receipts, &(__u32){ 0 });
	__u32 number = (skb->tc_index >> RECEIPT_CPU_BITS) % RECEIPTS;

	if (!ours || skb->tc_index != receipt_index(number) || ours->all[number].skb != skb)
		return NULL;
	return &ours->all[number];
}

/* Returns true if the packet has arrived where its receipt says. The address alone is not enough,
 * because the kernel reuses the memory of packets that never reached an egress filter, and a pod
 * without our ingress filter can choose its tc_index. */
INLINE bool receipt_has_come_by(const struct receipt *receipt, const struct __sk_buff *skb)
{
	return receipt && skb->ingress_ifindex == (receipt->packet.at == VXLAN_LEN
							   ? shared.node.tunnel
							   : receipt->packet.key.device);
}
