/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the agent, weft-fast and its eBPF programs share. docs/internals/ebpf.md explains the
 * design. A pod's address of either family is its IPv4 address here, in host order. Times are
 * seconds of CLOCK_MONOTONIC.
 */
#pragma once

#include <linux/types.h>
#include <stdbool.h>

/* Of everything in this file. The agent rejects another. */
#define EBPF_VERSION 3

/* All are powers of two. */
enum {
	EBPF_BLOCKS = 16384,
	EBPF_BLOCK_SIZE = 64,
	EBPF_PAGES = 128, /* a page holds the pods of one block; page 0 stays empty */
	EBPF_FLOWS = 16384,
	EBPF_ALIASES = 65536,
	EBPF_DOUBTS = 4096,
	EBPF_TICKETS = 4096,
	EBPF_CPUS = 1024,
	EBPF_RING_SIZE = 65536, /* a multiple of every page size */
};

enum {
	EBPF_LEASE_S = 10,
	/* The programs wrap and unwrap the packets of a socket that has this SO_PRIORITY. */
	EBPF_TEST_PRIORITY = 0x77650000,
};

/* ---- where packets go. The agent writes these. */

struct ebpf_node {
	__u32 range, range_size;
	__u32 underlay, tunnel, wireguard; /* ifindexes; 0: it has no filters */
	__be32 local_ip, vni;              /* the second as in the header */
	__be16 port, prefix6[3];
	__be16 mac[3]; /* of the tunnel */
	__u8 has_native;
	__u8 may_wrap; /* packets may bypass the tunnel's device */
};

struct ebpf_exit {
	__u32 device; /* a host veth, the tunnel or WireGuard; 0: the programs leave it alone */
	__u16 mtu;
	__be16 mac[3]; /* of the pod, or of the peer's tunnel */
};

/* A block of another node. */
struct ebpf_block {
	struct ebpf_exit exit;
	__be32 node;   /* its underlay address, if the programs may wrap and unwrap its VXLAN */
	__be32 native; /* the gateway of the native route; 0: there is none */
	__be16 nic[3]; /* of its NIC, if it may send without the tunnel */
	__u8 has_nic;
	__u8 is_on_link; /* `node` needs no route lookup */
};

/* ---- flows. The programs write these. */

/* Index 0 is the source. IPv4 uses only the first two words. */
union ebpf_tuple {
	struct {
		__be16 ports[2];
		__u16 protocol, ipv6;
		__be32 ips[2];      /* the last 32 bits */
		__be32 heads[2][3]; /* the first 96 bits of IPv6 */
	};
	__u64 words[5];
};

/* One direction of a flow. Its packets leave with the other direction's tuple, reversed. */
struct ebpf_way {
	union ebpf_tuple tuple; /* as its packets arrive */
	/* The kernel last let it pass between these devices, in this epoch. */
	__u32 from_device, to_device, epoch;
	/* For a young connection: the next sequence number, as conntrack and the sender know it. */
	__u32 seen, sent;
	__u16 allowance; /* so far may `sent` run ahead */
	bool has_finished;
	bool is_bulky; /* the card has joined some of its VXLAN packets */
};

/*
 *   SYN -> OPENING -> ANSWERED -> YOUNG -> RETURNED <-> CLOSED
 *                                   |         |
 *                                   v         v   (the agent)
 *   other packets -> WATCHED <-----> LEASED <-+
 */
enum ebpf_state {
	EBPF_FREE,
	EBPF_FILLING, /* a processor writes the entry */
	EBPF_OPENING,
	EBPF_ANSWERED,
	EBPF_YOUNG,    /* carried within the window that conntrack knows from the handshake */
	EBPF_RETURNED, /* the kernel has it again, and conntrack catches up */
	EBPF_CLOSED,   /* like RETURNED, but another flow may take its place */
	EBPF_WATCHED,  /* the kernel has it; after some packets we ask for a lease */
	EBPF_LEASED,   /* carried until `until_s`; the agent has prepared conntrack's entry */
	EBPF_STATES = 16,
};

/* The rest of a status counts the flows that an entry has held. */
static inline enum ebpf_state ebpf_state_of(__u32 status)
{
	return status % EBPF_STATES;
}

struct ebpf_flow {
	__u32 status;
	__u32 until_s;      /* of its youth or its lease */
	__u32 used_s;       /* when the kernel last forwarded a packet */
	__u32 asked_s;      /* when we last asked the agent about it */
	__u32 n_packets;    /* that the kernel has forwarded since we last carried one */
	__u32 last_numbers; /* a digest of the last one's sequence numbers */
	__u16 n_repeats;
	bool is_stalled;
	struct ebpf_way ways[2];
};

/* Fails if the flow no longer has the status `was`. */
static inline bool ebpf_move(struct ebpf_flow *flow, __u32 was, enum ebpf_state state)
{
	return __sync_bool_compare_and_swap(&flow->status, was, was - ebpf_state_of(was) + state);
}

/* Conntrack checks the window of such a connection, and has missed some of its packets. */
static inline bool ebpf_is_ahead(enum ebpf_state state)
{
	return state == EBPF_YOUNG || state == EBPF_RETURNED;
}

/* What a packet looked like before the kernel took it. */
struct ebpf_ticket {
	union ebpf_tuple tuple;
	__u32 device, epoch;
	__u32 seq, ack, shown_seq, shown_ack;
	bool was_admitted; /* an earlier packet of its way has passed the same rules */
};

enum ebpf_counter {
	EBPF_IN, /* packets that were carried */
	EBPF_OUT,
	EBPF_LOCAL,
	EBPF_FULL,     /* packets whose flow found no room */
	EBPF_BYTES_IN, /* that bypassed the tunnel's device */
	EBPF_BYTES_OUT,
	EBPF_TICKETS_ISSUED,
	EBPF_COUNTERS = 8, /* they fill a cache line */
};

/* The agent maps this into its memory, so it needs no bpf() call and waits for no other process. */
struct ebpf_tables {
	struct ebpf_node node;
	__u32 agent_until_s; /* nothing is carried beyond this; the agent keeps raising it */
	__u32 epoch;
	bool has_young; /* since the agent last looked */
	__be16 test_port;
	/* By address: the kernel's verdicts from before this epoch no longer count. */
	__u32 doubts[EBPF_DOUBTS];
	__u8 pages[EBPF_BLOCKS];
	struct ebpf_exit pods[EBPF_PAGES][EBPF_BLOCK_SIZE];
	struct ebpf_block blocks[EBPF_BLOCKS];
	_Alignas(64) __u32 hashes[EBPF_FLOWS]; /* of each flow's first way */
	__u16 aliases[EBPF_ALIASES];           /* translated flows, by their second way */
	struct ebpf_flow flows[EBPF_FLOWS];
	struct ebpf_ticket tickets[EBPF_TICKETS];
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

/* ---- from weft-fast to the agent */

/* The descriptors of an offer, in their order. */
enum ebpf_fd {
	EBPF_TABLES,
	EBPF_REQUESTS, /* a ring with the index of each flow that asks for a lease */
	EBPF_FROM_LINK,
	EBPF_FROM_WIREGUARD,
	EBPF_FROM_UNDERLAY,
	EBPF_TO_LINK,
	EBPF_TO_WIREGUARD,
	EBPF_FDS
};

/* weft-fast's only message. The agent uses the programs for as long as the connection lasts. */
struct ebpf_offer {
	__u32 version;
	__u32 error; /* an errno; 0: the descriptors come with it */
};

#define EBPF_IPSEC       EKEYREJECTED
#define EBPF_UNSUPPORTED ENOSYS
