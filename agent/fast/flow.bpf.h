/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Decides which packets take the fast path, and learns from the packets that the kernel forwards.
 * weft/ebpf.h has a diagram of the flow states, and docs/internals/ebpf.md explains them. A "way"
 * is one direction of a flow.
 *
 * Packets on the fast path bypass conntrack, which is allowed in two cases: for a young TCP
 * connection, for as long as it stays within the window of its handshake, and for a flow with a
 * lease.
 */
#include "fast/flow_table.bpf.h"

/* We ask the agent for a lease only after this many packets. Granting one costs about as much as
 * forwarding that many through the kernel, so it would not pay off for a shorter flow. */
enum { PACKETS_BEFORE_LEASE = 8 };
enum { CONNTRACK_MAX_RETRANS = 3 };

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, EBPF_RING_SIZE);
} requests SEC(".maps");

INLINE bool is_after(__u32 seq, __u32 other)
{
	return (__s32)(seq - other) > 0;
}

INLINE void ask_for_lease(__u32 index, __u32 now)
{
	struct ebpf_flow *flow = flow_at(index);

	if (flow->asked_s == now)
		return;
	flow->asked_s = now;
	bpf_ringbuf_output(&requests, &index, sizeof(index), 0);
}

INLINE __u32 doubt_of(__be32 ip)
{
	return tables.doubts[bpf_ntohl(ip) % EBPF_DOUBTS];
}

/* Returns true if the kernel's current rules, including anti-spoofing, have accepted this direction
 * of the flow from this device. We rely on the agent to tell us when the rules change. While it is
 * not running we return false, or the flow could bypass a newly added rule. */
INLINE bool flow_is_admitted(const struct found *found, __u32 device, __u32 now)
{
	const struct ebpf_way *way = way_of(found);

	return ebpf_state_of(found->status) != EBPF_FREE && way->from_device == device &&
	       now < tables.agent_until_s && way->generation >= doubt_of(way->tuple.ips[0]) &&
	       way->generation >= doubt_of(way_back(found)->tuple.ips[0]);
}

/* Returns true if the packet can take the fast path. *ret is then the addresses and ports that it
 * must have after NAT. */
GLOBAL int flow_claim(const struct found *found, const struct packet *packet, __u32 device,
		      union ebpf_tuple *ret)
{
	if (!found || !packet || !ret)
		return false;

	enum ebpf_state state = ebpf_state_of(found->status);
	struct ebpf_flow *flow = flow_at(found->index);
	struct ebpf_way *way = way_of(found);
	__u32 now = now_s();

	if ((state != EBPF_YOUNG && state != EBPF_LEASED) || packet->flags != ACK ||
	    packet->ttl <= 1 || flow->is_stalled || !flow_is_admitted(found, device, now))
		return false;
	tuple_reverse(&way_back(found)->tuple, ret);
	if (now >= flow->until_s || !leads_through(ret, way->to_device, packet->size))
		return false;
	if (state == EBPF_YOUNG && packet->end - way->seen > way->allowance)
		return false;
	if (state == EBPF_YOUNG && is_after(packet->end, way->sent))
		way->sent = packet->end;
	if (state == EBPF_LEASED && flow->until_s - now < EBPF_LEASE_S / 2)
		ask_for_lease(found->index, now);
	barrier();
	return READ_ONCE(flow->status) / EBPF_STATES == found->status / EBPF_STATES;
}

/* ---- at ingress: a packet enters the kernel's normal path */

INLINE bool ends_handshake(const struct found *found, const struct packet *packet)
{
	return found->side == 0 && packet->flags == ACK && packet->end == way_of(found)->seen &&
	       packet->ack == way_back(found)->seen;
}

INLINE void tell_agent_of_young(void)
{
	if (!tables.has_young)
		tables.has_young = true;
}

/* Updates the flow's state when a packet takes the kernel's normal path. Once conntrack has seen a
 * packet it must see the reply too, or it would soon expire the entry as unacknowledged. A single
 * packet therefore takes the whole flow off the fast path. */
INLINE void flow_enters_kernel(const struct found *found, const struct packet *packet,
			       bool is_admitted)
{
	enum ebpf_state state = ebpf_state_of(found->status);
	struct ebpf_flow *flow = flow_at(found->index);

	if (state == EBPF_ANSWERED && is_admitted && ends_handshake(found, packet)) {
		flow->until_s = tables.agent_until_s;
		flow_move(found, EBPF_YOUNG);
		tell_agent_of_young();
	} else if (state == EBPF_YOUNG) {
		flow_move(found, EBPF_RETURNED);
	} else if (state == EBPF_ANSWERED || state == EBPF_LEASED) {
		flow->n_packets = 0;
		flow_move(found, EBPF_WATCHED);
	}
}

/*
 * Adjusts *seq and *ack to hide from conntrack that some bytes have bypassed it on the fast path.
 * Conntrack accepts a gap in sequence numbers, but treats a packet as invalid if it acknowledges
 * bytes that conntrack never saw. We therefore show it an older acknowledgement number, until a
 * packet from the other side has brought it up to date. A RST likewise gets the sequence number
 * that conntrack expects. Returns true while conntrack is behind on the other side's bytes.
 */
INLINE bool flow_hide_carried_bytes(const struct found *found, const struct packet *packet,
				    __u32 *seq, __u32 *ack)
{
	const struct ebpf_way *way = way_of(found), *back = way_back(found);
	enum ebpf_state state = ebpf_state_of(found->status);

	if ((!ebpf_is_ahead(state) && state != EBPF_CLOSED) || (packet->flags & SYN))
		return false;
	if (is_after(*ack, back->seen) && !is_after(*ack, back->sent))
		*ack = back->seen;
	if ((packet->flags & RST) && *seq == way->sent)
		*seq = way->seen;
	return back->sent != back->seen;
}

/* ---- at egress: the kernel has accepted and routed a packet */

INLINE void follow_handshake(const struct found *found, const struct packet *packet)
{
	struct ebpf_way *way = way_of(found), *back = way_back(found);

	way->seen = way->sent = packet->end;
	/* Limit how many bytes the other side may send on the fast path. When the flow returns to
	 * the kernel, conntrack accepts its packets only within the receive window that it knows.
	 * We allow only half of that, because the next advertised window may be rounded down. */
	back->allowance = packet->window / 2;
	if (found->side == 1 && packet->flags == (SYN | ACK) && packet->ack == back->seen)
		flow_move(found, EBPF_ANSWERED);
	else if (found->side == 1 || packet->flags != SYN)
		flow_move(found, EBPF_WATCHED);
}

/* Records how far conntrack has caught up with a connection that has left the fast path, and marks
 * the flow as closed after a RST or both FINs. The connection may survive a forged RST, so a later
 * packet reopens the flow, which protects its table entry from reuse. */
INLINE void follow_return(const struct found *found, const struct packet *packet)
{
	struct ebpf_way *way = way_of(found);

	if (!(packet->flags & (SYN | RST)) && is_after(packet->end, way->seen))
		way->seen = packet->end;
	if (is_after(way->seen, way->sent))
		way->sent = way->seen;
	if (packet->flags & FIN)
		way->has_finished = true;
	if ((packet->flags & RST) || (way->has_finished && way_back(found)->has_finished)) {
		flow_move(found, EBPF_CLOSED);
	} else if (ebpf_state_of(found->status) == EBPF_CLOSED) {
		flow_move(found, EBPF_RETURNED);
		tell_agent_of_young();
	}
}

/* Marks a TCP flow as stalled, which keeps it off the fast path, after repeated retransmissions or
 * a zero window. Conntrack then uses a short timeout until it has checked a normal packet, and the
 * agent cannot undo that. If the following packets bypassed conntrack, the entry of a live
 * connection could expire. */
INLINE void note_stall(struct ebpf_flow *flow, const struct packet *packet)
{
	__u32 numbers = packet->end * 31 + packet->ack;

	flow->n_repeats = numbers == flow->last_numbers ? flow->n_repeats + 1 : 0;
	flow->last_numbers = numbers;
	flow->is_stalled = packet->window == 0 || flow->n_repeats >= CONNTRACK_MAX_RETRANS;
}

GLOBAL int flow_follow(const struct found *found, const struct packet *packet)
{
	if (!found || !packet)
		return 0;

	enum ebpf_state state = ebpf_state_of(found->status);
	struct ebpf_flow *flow = flow_at(found->index);

	if (packet->tuple.protocol == IPPROTO_TCP)
		note_stall(flow, packet);
	if (state == EBPF_OPENING)
		follow_handshake(found, packet);
	else if (state == EBPF_RETURNED || state == EBPF_CLOSED)
		follow_return(found, packet);
	else if (packet->flags & (FIN | RST))
		flow_move(found, EBPF_FREE);
	if ((state == EBPF_WATCHED || state == EBPF_RETURNED) && packet->flags == ACK) {
		flow->used_s = now_s();
		if (++flow->n_packets >= PACKETS_BEFORE_LEASE && !flow->is_stalled)
			ask_for_lease(found->index, flow->used_s);
	}
	return 0;
}

/* Returns true if the flow is eligible for the fast path. UDP flows with NAT are not. When a
 * Service's backend goes away, kube-proxy redirects them by deleting their conntrack entries, and
 * we would keep sending to the old backend for several seconds. */
INLINE bool is_for_us(const struct ebpf_receipt *receipt, const struct packet *packet, __u32 device)
{
	const union ebpf_tuple *was = &receipt->tuple, *is = &packet->tuple;

	return is_in_range(was, 0) && is_in_range(is, 1) && leads_through(is, device, 0) &&
	       (pod_of(was->ips[0])->device || block_of(was->ips[0])->exit.device) &&
	       (is->protocol == IPPROTO_TCP || tuple_eq(was, is));
}

/* Learns from a packet that has passed all of the kernel's rules. The receipt holds its original
 * addresses and ports, so any difference is due to NAT. Returns false if the packet must be
 * dropped. */
GLOBAL int flow_leaves_kernel(const struct ebpf_receipt *receipt, const struct packet *packet,
			      __u32 device)
{
	if (!receipt || !packet)
		return true;

	bool is_wanted = is_for_us(receipt, packet, device), opens = packet->flags == SYN;
	struct found found = { 0 };
	bool is_known = flow_table_find(&receipt->tuple, &found);
	bool is_ahead = ebpf_is_ahead(ebpf_state_of(found.status)), differs;
	union ebpf_tuple back = { 0 };

	tuple_reverse(&packet->tuple, &back);
	differs = is_known && !tuple_eq(&back, &way_back(&found)->tuple);
	/* The packet was not translated like the rest of its flow, because conntrack, having missed
	 * packets, found it invalid and skipped NAT. Drop it: the receiving pod would not recognise
	 * the addresses, and its RST could break the connection. */
	if (differs && is_ahead && !(packet->flags & SYN))
		return false;
	if (differs || (is_known && opens && !is_ahead)) {
		flow_move(&found, EBPF_FREE);
		is_known = false;
	}
	if (!is_known &&
	    (!is_wanted || (!opens && packet->flags != ACK) ||
	     !flow_table_add(&receipt->tuple, &back, opens ? EBPF_OPENING : EBPF_WATCHED, &found)))
		return true;
	/* Record that the current rules accept this direction of the flow. After the handshake,
	 * only a packet without SYN, FIN or RST counts as proof, since a firewall may let those
	 * flags through while it blocks the flow's data. */
	if (is_wanted && (packet->flags == ACK || ebpf_state_of(found.status) == EBPF_OPENING)) {
		struct ebpf_way *way = way_of(&found);

		way->from_device = receipt->device;
		way->to_device = device;
		way->generation = receipt->generation;
	}
	flow_follow(&found, packet);
	return true;
}
