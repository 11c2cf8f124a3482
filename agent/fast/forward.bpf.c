/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The tc filters of the fast path. Once the kernel has accepted a TCP or UDP flow between pods,
 * they forward ("carry") its packets directly (docs/internals/ebpf.md).
 *
 *                   +------------------ carried -----------------+
 *                   |                                            v
 *   ingress: weft_from_* -- receipt --> routes, NAT, rules --> weft_to_*: egress
 *
 * A packet that we leave to the kernel gets a receipt, which records how it looked at ingress. If
 * the packet reaches an egress filter, the firewall has accepted it, and the receipt reveals any
 * NAT. We can then treat the flow's later packets in the same way.
 */
#include "fast/flow.bpf.h"
#include "fast/vxlan.bpf.h"

enum {
	/* A packet carries its receipt number through the kernel in skb->tc_index; 0 means none.
	 * The number is shifted past the low four bits, which some qdiscs use to classify
	 * packets. */
	RECEIPT_SHIFT = 4,
	/* Each CPU needs many receipts, because the kernel may run the ingress filter on a whole
	 * batch of packets before it routes any of them. */
	RECEIPTS_PER_CPU = 64,
};

/* ---- forwarding a packet, or watching the kernel forward it */

/* Forwards a packet on the fast path, rewriting its addresses and ports to `is`. The packet must
 * have an Ethernet header. Packets for a pod go through its host veth rather than straight into the
 * pod, so that other programs' qdiscs and filters there still apply. */
GLOBAL int carry(struct __sk_buff *skb, struct packet *packet, const union ebpf_tuple *is)
{
	if (!packet || !is)
		return TC_ACT_SHOT;

	_Alignas(2) __u8 host_mac[] = { WEFT_HOST_MAC };
	const struct ebpf_exit *pod = pod_of(is->ips[1]);
	const struct ebpf_block *block = block_of(is->ips[1]);
	int verdict;

	packet_set_ttl_and_ecn(skb, packet, packet->ttl - 1, packet->ecn);
	if (!tuple_eq(&packet->tuple, is))
		packet_translate(skb, packet, is);
	if (pod->device) {
		count(pod_of(packet->tuple.ips[0])->device ? EBPF_LOCAL : EBPF_IN, 1);
		if (!packet_set_macs(skb, (const __be16 *)host_mac, pod->mac))
			return TC_ACT_SHOT;
		return bpf_redirect(pod->device, 0);
	}
	count(EBPF_OUT, 1);
	if (block->native && !is->ipv6)
		return send_to_underlay(block->native);
	verdict = vxlan_send(skb, packet, block);
	if (verdict != TO_KERNEL)
		return verdict;
	if (!packet_set_macs(skb, tables.node.mac, block->exit.mac))
		return TC_ACT_SHOT;
	return bpf_redirect(block->exit.device, 0);
}

/* Records a packet in a receipt and leaves it to the kernel. `at` is the offset of the IP header,
 * here and below. */
GLOBAL int issue_receipt(struct __sk_buff *skb, __u32 at, const struct packet *packet,
			 const struct found *found)
{
	if (!packet || !found)
		return TO_KERNEL;

	__u32 number = bpf_get_smp_processor_id() * RECEIPTS_PER_CPU + 1 +
		       count(EBPF_RECEIPTS_ISSUED, 1) % (RECEIPTS_PER_CPU - 1);
	struct ebpf_receipt *receipt = &tables.receipts[number % EBPF_RECEIPTS];
	bool is_admitted = flow_is_admitted(found, skb->ifindex, now_s());
	__u32 seq = packet->seq, ack = packet->ack;

	if (flow_hide_carried_bytes(found, packet, &seq, &ack))
		packet_remove_sack(skb, at, packet);
	flow_enters_kernel(found, packet, is_admitted);
	receipt->tuple = packet->tuple;
	receipt->device = skb->ifindex;
	receipt->generation = tables.generation;
	receipt->seq = packet->seq;
	receipt->ack = packet->ack;
	receipt->shown_seq = seq;
	receipt->shown_ack = ack;
	receipt->was_admitted = is_admitted && !(packet->flags & SYN);
	packet_set_numbers(skb, at, packet, seq, ack);
	skb->tc_index = number % EBPF_RECEIPTS << RECEIPT_SHIFT;
	return TO_KERNEL;
}

/* Compares a packet that the kernel has forwarded with the receipt that it got at ingress. The
 * receipt must be validated first, because other filters also write tc_index, and the receipt may
 * have been reused while the packet was queued. */
INLINE int redeem_receipt(struct __sk_buff *skb, __u32 at)
{
	struct ebpf_receipt receipt =
		tables.receipts[(skb->tc_index >> RECEIPT_SHIFT) % EBPF_RECEIPTS];
	struct packet packet = { 0 };

	skb->tc_index = 0;
	if (!receipt.device || receipt.device != skb->ingress_ifindex ||
	    !packet_read(skb, at, skb->protocol, &packet) || packet.seq != receipt.shown_seq ||
	    packet.tuple.protocol != receipt.tuple.protocol ||
	    packet.tuple.ipv6 != receipt.tuple.ipv6)
		return TO_KERNEL;
	/* issue_receipt() may have lowered the TCP sequence and ACK numbers, to hide bytes that
	 * bypassed conntrack. Restore the real ones. For the ACK we add back the difference,
	 * because copying the original would undo any adjustment that a NAT helper has made. */
	packet_set_numbers(skb, at, &packet, receipt.seq,
			   packet.ack + (receipt.ack - receipt.shown_ack));
	if (!flow_leaves_kernel(&receipt, &packet, skb->ifindex))
		return TC_ACT_SHOT;
	if (at > 0 && receipt.was_admitted && skb->ifindex == tables.node.tunnel &&
	    is_in_range(&packet.tuple, 1))
		return vxlan_send(skb, &packet, block_of(packet.tuple.ips[1]));
	return TO_KERNEL;
}

/* ---- the entry points of the tc filters */

INLINE bool is_for_host(const struct __sk_buff *skb)
{
	return skb->pkt_type == PACKET_HOST && !skb->vlan_present;
}

INLINE int receive(struct __sk_buff *skb, __u32 at)
{
	struct packet packet = { 0 };
	union ebpf_tuple is = { 0 };
	struct found found = { 0 };

	skb->tc_index = 0;
	if (!is_for_host(skb) || !packet_read(skb, at, skb->protocol, &packet))
		return TO_KERNEL;
	if (!flow_table_find(&packet.tuple, &found) ||
	    !flow_claim(&found, &packet, skb->ifindex, &is))
		return issue_receipt(skb, at, &packet, &found);
	if (at == 0 && bpf_skb_change_head(skb, ETH_HLEN, 0) != 0)
		return TC_ACT_SHOT;
	return carry(skb, &packet, &is);
}

/* The ingress filter for host veths and the tunnel. */
SEC("tc") int weft_from_link(struct __sk_buff *skb)
{
	return receive(skb, ETH_HLEN);
}

SEC("tc") int weft_from_wireguard(struct __sk_buff *skb)
{
	return receive(skb, 0);
}

/* The agent tests these programs by sending a TCP packet that another node reflects
 * (daemon/ebpf_check.c). Returns true for the reflected packet. */
INLINE bool is_test(const union ebpf_tuple *tuple)
{
	return tables.test_port && tuple->ports[1] == tables.test_port &&
	       tuple->protocol == IPPROTO_TCP && is_in_range(tuple, 0);
}

/* Handles a packet for this node's underlay address, which may be VXLAN. If the kernel's rules have
 * already accepted the inner flow, we strip the outer headers ourselves. The inner packet then
 * takes the fast path or, if conntrack must see it, enters the kernel as though the VXLAN device
 * had received it. */
INLINE int receive_vxlan(struct __sk_buff *skb)
{
	struct packet packet = { 0 };
	union ebpf_tuple is = { 0 };
	struct found found = { 0 };
	bool is_local;
	__u8 ecn;

	if (!vxlan_read(skb, &packet, &ecn))
		return TO_KERNEL;
	is_local = flow_table_find(&packet.tuple, &found) &&
		   pod_of(way_back(&found)->tuple.ips[0])->device;
	/* Leave packets merged by GRO to the VXLAN device: no BPF helper clears their tunnel
	 * offload flags, so a pod could not forward them. The flow's small packets must then take
	 * the same path, or they would overtake the large ones. */
	if (is_local && skb->gso_size)
		way_of(&found)->is_bulky = true;
	if (skb->gso_size || (is_local && way_of(&found)->is_bulky))
		return TO_KERNEL;
	if (is_local && flow_claim(&found, &packet, tables.node.tunnel, &is))
		return vxlan_unwrap(skb, &packet, ecn) ? carry(skb, &packet, &is) : TC_ACT_SHOT;
	if (!(is_local && !(packet.flags & SYN) &&
	      flow_is_admitted(&found, tables.node.tunnel, now_s())) &&
	    !is_test(&packet.tuple))
		return TO_KERNEL;
	if (!vxlan_unwrap(skb, &packet, ecn) ||
	    !packet_set_macs(skb, block_of(packet.tuple.ips[0])->exit.mac, tables.node.mac))
		return TC_ACT_SHOT;
	return bpf_redirect(tables.node.tunnel, BPF_F_INGRESS);
}

SEC("tc") int weft_from_underlay(struct __sk_buff *skb)
{
	const struct ebpf_block *block;
	const struct ether *ether;
	const struct iphdr *ip;

	if (skb->protocol != bpf_htons(ETH_P_IP) || !is_for_host(skb) ||
	    !(ether = packet_pull(skb, 0, ETH_HLEN + sizeof(*ip))))
		return TO_KERNEL;
	ip = (const void *)(ether + 1);
	if (ip->daddr == tables.node.local_ip)
		return receive_vxlan(skb);
	block = block_of(ip->saddr);
	if (block->has_nic && same_48_bits(ether->from, block->nic))
		return receive(skb, ETH_HLEN);
	return TO_KERNEL;
}

/* The egress filter for host veths, the tunnel, and an underlay with native routes. */
SEC("tc") int weft_to_link(struct __sk_buff *skb)
{
	if (skb->tc_index)
		return redeem_receipt(skb, ETH_HLEN);
	if (skb->priority != EBPF_TEST_PRIORITY || skb->ifindex != tables.node.tunnel)
		return TO_KERNEL;

	struct packet test = { 0 };

	if (!packet_read(skb, ETH_HLEN, skb->protocol, &test))
		return TO_KERNEL;
	tables.test_port = test.tuple.ports[0];
	return vxlan_send(skb, &test, block_of(test.tuple.ips[1]));
}

SEC("tc") int weft_to_wireguard(struct __sk_buff *skb)
{
	return skb->tc_index ? redeem_receipt(skb, 0) : TO_KERNEL;
}

/* The programs call no GPL-only helpers, so the kernel accepts this licence. */
const char licence[] SEC("license") = "Apache-2.0";
