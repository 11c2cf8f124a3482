/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tc filters of the fast path. They remember what the kernel did with a TCP or UDP packet
 * between pods, and forward ("carry") the next ones in the same way (docs/internals/ebpf.md).
 *
 *                   +------------------ carried -----------------+
 *                   |                                            v
 *   ingress: weft_from_* -- receipt --> routes, NAT, rules --> weft_to_*: egress
 *                   ^                                            |
 *                   +------------------- cache <-----------------+
 *
 * A packet that we do not carry removes its entry from the cache. If the kernel forwards it, it
 * writes a new one. The two directions of a flow have separate entries.
 */
#include "fast/cache.bpf.h"
#include "fast/receipt.bpf.h"
#include "fast/vxlan.bpf.h"
#include "weft/marks.h"

/* How long an entry lasts. That is also how long a change that the agent does not report takes to
 * reach a flow. UDP gets less, because kube-proxy moves a UDP flow to a new backend by deleting its
 * conntrack entry. */
enum { TCP_MS = 9900, UDP_MS = 990 };
enum { FITS_ANY_ROUTE = 576 }; /* the lowest MTU that the agent gives to a route */

/* ---- at ingress: carrying a packet */

INLINE bool is_fresh(const union fate *fate)
{
	__u64 age = (__u32)(bpf_jiffies64() - fate->learnt_at);

	return age * 1000 < (fate->tuple.protocol == IPPROTO_TCP ? TCP_MS : UDP_MS) * shared.hertz;
}

/*
 * The kernel flags a packet that it has merged on arrival (GRO) as a tunnel packet, and no eBPF
 * helper clears that flag. It does no harm in a socket, but a pod could not forward the packet.
 *
 * VXLAN's source port follows from the packet's hash, which TCP changes after a timeout in order to
 * get around a dead link of a bundle.
 */
INLINE bool may_carry(const struct __sk_buff *skb, const struct packet *packet,
		      const union fate *fate)
{
	return packet->size <= fate->size && packet->dscp == fate->dscp && is_fresh(fate) &&
	       !shared_doubts(packet->key.tuple.ips[0], fate->generation) &&
	       !shared_doubts(fate->tuple.ips[1], fate->generation) &&
	       (packet->at != VXLAN_LEN || !skb->gso_size || fate->ends_in_socket) &&
	       (!fate->is_wrapped || packet->hash == fate->hash);
}

NOINLINE int carry(struct __sk_buff *skb, const struct packet *packet, const union fate *fate)
{
	if ((packet->at == VXLAN_LEN && !vxlan_unwrap(skb, packet)) ||
	    (packet->at == 0 && bpf_skb_change_head(skb, ETH_HLEN, 0) != 0))
		return TC_ACT_SHOT;

	const struct ether *ether = (const void *)&fate->head;
	__u32 device = fate->device;

	packet_set_ttl_and_ecn(skb, packet, packet->ttl - 1);
	if (!same_words(packet->key.tuple.words, fate->tuple.words, WORDS(&fate->tuple)))
		packet_translate(skb, &packet->key.tuple, &fate->tuple);
	skb->priority = fate->priority;
	shared_count(fate->counter, 1);
	if (fate->is_wrapped) {
		int verdict = vxlan_send(skb, packet, &fate->head, device);

		if (verdict != TO_KERNEL)
			return verdict;
		ether = (const void *)&fate->head + WEFT_TUNNEL_OVERHEAD;
		device = shared.node.tunnel;
	}
	if (!packet_set_macs(skb, ether))
		return TC_ACT_SHOT;
	if (shared.skippable[device % EBPF_VETHS] == device)
		return bpf_redirect_peer(device, 0);
	return bpf_redirect(device, 0);
}

/* Conntrack must see each SYN, FIN and RST. Since they remove the entry, it also sees the ACKs that
 * end a handshake and a connection. */
NOINLINE int arrive(struct __sk_buff *skb, struct packet *packet, bool is_from_pod)
{
	if (skb->pkt_type != PACKET_HOST || skb->vlan_present ||
	    !shared_in_range(&packet->key.tuple, 0))
		return TO_KERNEL;
	packet->key.device = skb->ifindex;
	packet->hash = skb->hash;

	struct cache_place place = cache_find(&packet->key);
	union fate fate;

	if (packet->flags == ACK && packet->ttl > 1 && cache_read(&place, &packet->key, &fate) &&
	    may_carry(skb, packet, &fate))
		return carry(skb, packet, &fate);
	cache_forget(&place);
	return receipt_issue(skb, packet, is_from_pod);
}

/* ---- at egress: learning from a packet that the kernel has forwarded */

/* Returns true if carry() would have done the same to the packet as the kernel, and if the packet
 * can speak for those that follow. A mark may steer a packet in ways that we cannot repeat, and
 * Weft's own rules mark the packets that conntrack has rejected, or must see all of. Learning from
 * the SYN-ACK spares the server's first reply the kernel's path. */
INLINE bool is_example(const struct __sk_buff *skb, const struct packet *was,
		       const struct packet *is)
{
	return (is->flags == ACK || is->flags == (SYN | ACK)) && !skb->mark &&
	       is->ttl == was->ttl - 1 && is->dscp == was->dscp && is->size == was->size &&
	       is->key.tuple.protocol == was->key.tuple.protocol &&
	       is->key.tuple.ipv6 == was->key.tuple.ipv6 && shared_in_range(&is->key.tuple, 1);
}

/* The opposite direction tells whether a socket of the pod receives the flow. */
INLINE bool ends_in_socket(const struct __sk_buff *skb, const struct packet *packet)
{
	union key back = { .device = skb->ifindex };
	const struct cache_entry *entry;
	struct cache_place place;

	tuple_reverse(&packet->key.tuple, &back.tuple);
	place = cache_find(&back);
	entry = cache_peek(&place);
	return entry && entry->fate.began_in_socket;
}

INLINE int learn(struct __sk_buff *skb, struct receipt *receipt, const struct packet *packet,
		 bool is_for_pod)
{
	union fate fate = { 0 };

	receipt->skb = NULL;
	if (receipt->had_mark || !is_example(skb, &receipt->packet, packet)) {
		/* An older packet of the same batch may have written an entry meanwhile. */
		struct cache_place place = cache_find(&receipt->packet.key);

		cache_forget(&place);
		return TO_KERNEL;
	}
	fate.tuple = packet->key.tuple;
	fate.learnt_at = bpf_jiffies64();
	fate.priority = skb->priority;
	fate.generation = receipt->generation;
	fate.device = skb->ifindex;
	fate.size = packet->size > FITS_ANY_ROUTE ? packet->size : FITS_ANY_ROUTE;
	fate.hash = receipt->packet.hash;
	fate.dscp = packet->dscp;
	fate.counter = !is_for_pod ? EBPF_OUT : receipt->is_from_pod ? EBPF_LOCAL : EBPF_IN;
	fate.is_wrapped = packet->at == VXLAN_LEN;
	fate.began_in_socket = receipt->began_in_socket;
	fate.ends_in_socket = is_for_pod && receipt->packet.at == VXLAN_LEN &&
			      ends_in_socket(skb, packet);
	if (packet_copy_head(skb, packet, &fate.head))
		cache_write(&receipt->packet.key, &fate);
	return TO_KERNEL;
}

/* ---- the entry points of the tc filters */

/* While we may wrap, the filters on the underlay look after the tunnel's packets, and receipts must
 * pass the VXLAN device untouched. */
INLINE bool is_left_to_underlay(const struct __sk_buff *skb)
{
	return skb->ifindex == shared.node.tunnel && shared.node.may_wrap;
}

INLINE int arrive_plain(struct __sk_buff *skb, __u32 at, __u64 sender, bool is_from_pod)
{
	struct packet packet = { .key.sender = sender };

	skb->tc_index = 0;
	return packet_read(skb, at, skb->protocol, &packet) ? arrive(skb, &packet, is_from_pod)
							    : TO_KERNEL;
}

INLINE int leave_plain(struct __sk_buff *skb, __u32 at, bool is_for_pod)
{
	struct receipt *receipt = receipt_of(skb);
	struct packet packet = { 0 };

	skb->tc_index = 0;
	if (!receipt_has_come_by(receipt, skb) || !packet_read(skb, at, skb->protocol, &packet))
		return TO_KERNEL;
	return learn(skb, receipt, &packet, is_for_pod);
}

/* The ingress filter for host veths and the tunnel. */
SEC("tc") int weft_from_link(struct __sk_buff *skb)
{
	if (is_left_to_underlay(skb))
		return TO_KERNEL;
	return arrive_plain(skb, ETH_HLEN, 0, skb->ifindex != shared.node.tunnel);
}

SEC("tc") int weft_from_wireguard(struct __sk_buff *skb)
{
	return arrive_plain(skb, 0, 0, false);
}

/* On a native route, the kernel's rules tell the sending node by its MAC address. */
SEC("tc") int weft_from_underlay(struct __sk_buff *skb)
{
	const struct vxlan *outer = vxlan_of(skb);
	struct packet packet = { 0 };
	const struct ether *ether;

	skb->tc_index = 0;
	if (outer)
		return vxlan_read(skb, outer, &packet) ? arrive(skb, &packet, false) : TO_KERNEL;
	if (!shared.node.has_native || !(ether = packet_bytes(skb, 0, ETH_HLEN)))
		return TO_KERNEL;
	packet.key.sender = (__u64)ether->from[0] << 32 | (__u64)ether->from[1] << 16 |
			    ether->from[2];
	packet.key.is_native = true;
	return packet_read(skb, ETH_HLEN, skb->protocol, &packet) ? arrive(skb, &packet, false)
								  : TO_KERNEL;
}

/* The VXLAN device routes by the mark, and a host's routing rule might take ours for its own. */
INLINE void remove_our_mark(struct __sk_buff *skb)
{
	struct receipt *receipt = receipt_of(skb);

	skb->mark &= ~MARK_FIELD;
	if (receipt)
		receipt->had_mark = true;
}

/* The egress filter for host veths and the tunnel. */
SEC("tc") int weft_to_link(struct __sk_buff *skb)
{
	struct packet test = { 0 };

	if ((skb->mark & MARK_FIELD) == MARK_KEEP_SLOW)
		remove_our_mark(skb);
	if (!is_left_to_underlay(skb))
		return skb->tc_index
			       ? leave_plain(skb, ETH_HLEN, skb->ifindex != shared.node.tunnel)
			       : TO_KERNEL;
	/* The VXLAN device erases where the packet came from, so check its receipt now. */
	if (skb->tc_index && !receipt_has_come_by(receipt_of(skb), skb))
		skb->tc_index = 0;
	if (skb->priority != EBPF_TEST_PRIORITY || !shared.test_device ||
	    !packet_read(skb, ETH_HLEN, skb->protocol, &test))
		return TO_KERNEL;
	return vxlan_send(skb, &test, &shared.test_head, shared.test_device);
}

SEC("tc") int weft_to_wireguard(struct __sk_buff *skb)
{
	return skb->tc_index ? leave_plain(skb, 0, false) : TO_KERNEL;
}

SEC("tc") int weft_to_underlay(struct __sk_buff *skb)
{
	struct packet packet = { 0 };
	const struct vxlan *outer;
	struct receipt *receipt;

	if (!skb->tc_index && skb->priority != EBPF_WATCH_PRIORITY)
		return TO_KERNEL;
	if (skb->ingress_ifindex)
		return leave_plain(skb, ETH_HLEN, false);
	receipt = skb->tc_index ? receipt_of(skb) : NULL;
	skb->tc_index = 0;
	if (!(outer = vxlan_of(skb)) || !packet_read(skb, VXLAN_LEN, outer->ether.type, &packet))
		return TO_KERNEL;
	if (receipt)
		return learn(skb, receipt, &packet, false);
	if (skb->priority == EBPF_WATCH_PRIORITY &&
	    packet_copy_head(skb, &packet, &shared.test_head))
		shared.test_device = skb->ifindex;
	return TO_KERNEL;
}

/* The programs call no GPL-only helpers, so the kernel accepts this licence. */
const char licence[] SEC("license") = "Apache-2.0";
