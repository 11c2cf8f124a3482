/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Definitions shared by the eBPF fast path's programs, their loader weft-fast, and the agent.
 * docs/internals/ebpf.md explains the design.
 *
 * The programs observe how the kernel filters and translates the first packets of a flow, and then
 * forward the rest in the same way themselves. What they learn is stamped with a generation. A new
 * ("young") TCP connection may bypass the kernel for part of its initial window. Any other flow
 * needs a "lease": the agent's time-limited permission, for which it first adjusts the flow's
 * conntrack entry.
 *
 * Pods are looked up by their IPv4 address in host byte order, even for IPv6 traffic. Times are in
 * seconds of CLOCK_MONOTONIC.
 */
#pragma once

#include <linux/types.h>
#include <stdbool.h>

/* The version of the layouts in this file. The agent rejects programs with a different version. */
#define EBPF_VERSION 3

/* Table sizes. All must be powers of two. */
enum {
	EBPF_BLOCKS = 16384,
	EBPF_BLOCK_SIZE = 64,
	/* The number of rows in the pod table. Each row, or "page", covers one local address block,
	 * and page 0 stays empty. */
	EBPF_PAGES = 128,
	EBPF_FLOWS = 16384,
	EBPF_ALIASES = 65536,
	EBPF_DOUBTS = 4096,
	EBPF_RECEIPTS = 4096,
	EBPF_CPUS = 1024,
	/* The size in bytes of the ring buffer for lease requests. The kernel requires a multiple
	 * of the memory page size, which is 64 KiB on some architectures. */
	EBPF_RING_SIZE = 65536,
};

enum {
	EBPF_LEASE_S = 10,
	/* The agent tests whether VXLAN packets built by the eBPF programs get through the network
	 * (daemon/ebpf_check.c). It sets this SO_PRIORITY on its test sockets, which tells the
	 * programs to encapsulate those packets instead of leaving them to the kernel. */
	EBPF_TEST_PRIORITY = 0x77650000,
};

/* ---- forwarding tables, written by the agent */

struct ebpf_node {
	__u32 range, range_size;
	/* The ifindexes of the underlay, VXLAN and WireGuard interfaces. Each is 0 if our eBPF
	 * programs are not attached to that interface. */
	__u32 underlay, tunnel, wireguard;
	/* This node's underlay address, and the VXLAN network ID as it appears in the header. */
	__be32 local_ip, vni;
	__be16 port, prefix6[3];
	__be16 mac[3]; /* the tunnel device's MAC address */
	__u8 has_native;
	__u8 may_wrap; /* the programs may add VXLAN headers, bypassing the tunnel device */
};

struct ebpf_exit {
	/* The ifindex of the interface through which packets for this destination leave: a pod's
	 * veth, the VXLAN tunnel or WireGuard. If it is 0, the packets are left to the kernel. */
	__u32 device;
	__u16 mtu;
	__be16 mac[3]; /* the MAC address of the pod, or of the peer's tunnel device */
};

/* How to reach an address block that another node owns. */
struct ebpf_block {
	struct ebpf_exit exit;
	/* The owner's underlay address, or 0 if VXLAN encapsulation for that node must be left to
	 * the kernel. */
	__be32 node;
	__be32 native; /* the next hop for reaching the block without a tunnel, or 0 */
	/* The MAC address of the owner's underlay interface, if `has_nic` is set. Packets that
	 * arrive from this block without a tunnel take the fast path only if they have this source
	 * MAC. */
	__be16 nic[3];
	__u8 has_nic;
	__u8 is_on_link; /* `node` is on the local link, so no route lookup is needed */
};

/* ---- flows, written by the eBPF programs */

/* The addresses, ports and protocol that identify a flow. In `ports`, `ips` and `heads`, index 0 is
 * the source and 1 the destination. `words` overlays the same bytes, and an IPv4 tuple occupies
 * only its first two elements. */
union ebpf_tuple {
	struct {
		__be16 ports[2];
		__u16 protocol, ipv6;
		__be32 ips[2];      /* the IPv4 addresses, or the last 32 bits of IPv6 ones */
		__be32 heads[2][3]; /* the first 96 bits of IPv6 addresses */
	};
	__u64 words[5];
};

/* One direction of a flow. To apply NAT, its packets are rewritten to the opposite direction's
 * tuple, with source and destination swapped. */
struct ebpf_way {
	union ebpf_tuple tuple; /* the addresses and ports on arrival, before NAT */
	/* The input and output interfaces of the last packet that the kernel forwarded in this
	 * direction, and the generation at that time. */
	__u32 from_device, to_device, generation;
	/* While eBPF forwards a young connection, conntrack misses its packets and falls behind.
	 * `seen` is the next TCP sequence number that conntrack expects, and `sent` is the one that
	 * the sender has really reached. */
	__u32 seen, sent;
	__u16 allowance; /* how many bytes `sent` may be ahead of `seen` */
	bool has_finished;
	/* Set once generic receive offload (GRO) has merged VXLAN packets in this direction of the
	 * flow. eBPF cannot decapsulate merged packets, so it leaves them to the kernel's VXLAN
	 * device. From then on it does the same with unmerged packets, which would otherwise
	 * overtake the merged ones. */
	bool is_bulky;
};

/*
 * The states of a flow. Only the agent moves a flow to LEASED.
 *
 *   SYN -> OPENING -> ANSWERED -> YOUNG -> RETURNED <-> CLOSED
 *                                   |         |
 *                                   v         v   (the agent)
 *   other packets -> WATCHED <-----> LEASED <-+
 */
enum ebpf_state {
	EBPF_FREE,
	EBPF_FILLING, /* a CPU is still writing the entry */
	EBPF_OPENING,
	EBPF_ANSWERED,
	EBPF_YOUNG, /* eBPF forwards the flow, within the initial TCP window */
	/* eBPF forwarded the start of this connection, but has handed it back to the kernel.
	 * Conntrack is catching up on the sequence numbers that it missed. */
	EBPF_RETURNED,
	EBPF_CLOSED, /* like RETURNED, but the entry may be reused for another flow */
	/* The kernel forwards the flow. After a few packets, the programs ask the agent for a
	 * lease. */
	EBPF_WATCHED,
	EBPF_LEASED, /* the agent has allowed eBPF to forward the flow until `until_s` */
	EBPF_STATES = 16,
};

/* Extracts the state from the low bits of a flow's `status`. The other bits count how often the
 * table entry has been reused, so that ebpf_move() fails if it now holds a different flow. */
static inline enum ebpf_state ebpf_state_of(__u32 status)
{
	return status % EBPF_STATES;
}

struct ebpf_flow {
	__u32 status;
	__u32 until_s;   /* when the state EBPF_YOUNG or EBPF_LEASED expires */
	__u32 used_s;    /* when the kernel last forwarded a packet */
	__u32 asked_s;   /* when we last asked the agent for a lease */
	__u32 n_packets; /* packets forwarded by the kernel since eBPF last forwarded one */
	/* A hash of the last packet's TCP sequence and acknowledgement numbers, for counting
	 * retransmissions in `n_repeats`. */
	__u32 last_numbers;
	__u16 n_repeats;
	bool is_stalled;
	struct ebpf_way ways[2];
};

/* Moves a flow to `state` atomically. `was` is the status that the caller last read. Returns false
 * if another CPU or the agent has changed it since. */
static inline bool ebpf_move(struct ebpf_flow *flow, __u32 was, enum ebpf_state state)
{
	return __sync_bool_compare_and_swap(&flow->status, was, was - ebpf_state_of(was) + state);
}

/* Returns true in the states where eBPF may have forwarded TCP data that conntrack has not seen,
 * although conntrack still checks the flow's sequence numbers. Conntrack could then find the next
 * packet outside the window that it expects, and treat it as invalid. */
static inline bool ebpf_is_ahead(enum ebpf_state state)
{
	return state == EBPF_YOUNG || state == EBPF_RETURNED;
}

/* A copy of a packet's header fields, taken before it enters the kernel's network stack. The egress
 * program compares the packet with this copy to see what NAT the kernel has applied. */
struct ebpf_receipt {
	union ebpf_tuple tuple;
	__u32 device, generation;
	__u32 seq, ack, shown_seq, shown_ack;
	/* The firewall has already accepted an earlier packet in this direction, so the egress
	 * program may add the VXLAN header itself. */
	bool was_admitted;
};

enum ebpf_counter {
	/* EBPF_IN, EBPF_OUT and EBPF_LOCAL count the packets that eBPF forwarded from other nodes,
	 * to other nodes, and between this node's pods. */
	EBPF_IN,
	EBPF_OUT,
	EBPF_LOCAL,
	EBPF_FULL,     /* packets whose flow did not fit into the table */
	EBPF_BYTES_IN, /* bytes that bypassed the tunnel device */
	EBPF_BYTES_OUT,
	EBPF_RECEIPTS_ISSUED,
	EBPF_COUNTERS = 8, /* rounded up so that each CPU's counters fill a cache line */
};

/* All the tables of the fast path. The agent maps this struct into its memory, so it can access
 * them without calling bpf() or waiting for another process. */
struct ebpf_tables {
	struct ebpf_node node;
	/* The programs stop forwarding at this time, which a running agent keeps postponing. If the
	 * agent dies, nothing tells the programs about changes to the rules, so all flows must
	 * return to the kernel. */
	__u32 agent_until_s;
	__u32 generation;
	/* Set when a flow becomes EBPF_YOUNG. The agent scans `flows` for young connections that
	 * need a lease only if this is set. */
	bool has_young;
	__be16 test_port;
	/* The oldest valid generation for each IP address, indexed by the address modulo the array
	 * size. When a policy change concerns only one address, the agent raises its entry. Flows
	 * of that address that were learnt earlier must then pass through the kernel's firewall
	 * again, while other flows stay on the fast path. */
	__u32 doubts[EBPF_DOUBTS];
	__u8 pages[EBPF_BLOCKS];
	struct ebpf_exit pods[EBPF_PAGES][EBPF_BLOCK_SIZE];
	struct ebpf_block blocks[EBPF_BLOCKS];
	/* For looking up flows: hashes[i] is the hash of flows[i].ways[0].tuple. */
	_Alignas(64) __u32 hashes[EBPF_FLOWS];
	/* An index for finding a NATed flow by the hash of its reply direction, ways[1]. */
	__u16 aliases[EBPF_ALIASES];
	struct ebpf_flow flows[EBPF_FLOWS];
	struct ebpf_receipt receipts[EBPF_RECEIPTS];
	__u64 counts[EBPF_CPUS][EBPF_COUNTERS];
};

static inline __u32 ebpf_block_number(const struct ebpf_tables *tables, __u32 ip)
{
	return (ip - tables->node.range) / EBPF_BLOCK_SIZE % EBPF_BLOCKS;
}

static inline struct ebpf_exit *ebpf_pod_of(struct ebpf_tables *tables, __u32 ip)
{
	__u32 page = tables->pages[ebpf_block_number(tables, ip)] % EBPF_PAGES;

	return &tables->pods[page][ip % EBPF_BLOCK_SIZE];
}

/* ---- how weft-fast hands the loaded programs to the agent */

/* The file descriptors that accompany a struct ebpf_offer, in order. */
enum ebpf_fd {
	EBPF_TABLES,
	EBPF_REQUESTS, /* a ring buffer with the indexes of flows that need a lease */
	EBPF_FROM_LINK,
	EBPF_FROM_WIREGUARD,
	EBPF_FROM_UNDERLAY,
	EBPF_TO_LINK,
	EBPF_TO_WIREGUARD,
	EBPF_FDS
};

/* The message with which weft-fast hands the loaded programs to the agent. The agent uses them for
 * as long as weft-fast stays connected. */
struct ebpf_offer {
	__u32 version;
	__u32 error; /* why loading failed (an errno), or 0 if the descriptors are attached */
};

#define EBPF_IPSEC       EKEYREJECTED
#define EBPF_UNSUPPORTED ENOSYS
