/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the agent, weft-fast and its eBPF programs share (docs/internals/ebpf.md). A pod's address
 * of either family is its IPv4 address here, in host order. Times are by CLOCK_MONOTONIC.
 */
#pragma once

#include <linux/types.h>

/* Of everything in this file. The agent rejects another. */
#define EBPF_VERSION 2

/* All are powers of two. */
enum {
	EBPF_BLOCKS = 16384,
	EBPF_BLOCK_SIZE = 64,
	EBPF_PAGES = 128, /* a page holds the pods of one block; page 0 stays empty */
	EBPF_FLOWS = 1 << 17,
	EBPF_WAYS = 4, /* the places that a flow may have */
	EBPF_STAMPS = 1 << 18,
	EBPF_PAIRS = 4096,
	EBPF_CPUS = 1024,
};

struct ebpf_node {
	__u32 range, range_size;
	__u32 underlay, tunnel; /* ifindexes; 0: the programs carry nothing */
	__be32 local_ip, vni;   /* the second as in the header */
	__be16 port, prefix6[3];
	__be16 mac[3]; /* of the tunnel */
	__u8 has_native;
	__u8 by_veth; /* before Linux 6.7, a pod's counters would miss bpf_redirect_peer() */
};

struct ebpf_pod {
	__u32 ifindex; /* of its host veth; 0: the programs leave it alone */
	__u32 since;   /* flows may begin once `seeded` has reached this */
	__u32 mtu;
	__be16 mac[3];
	__u8 families; /* 1: IPv4, 2: IPv6, 3: both */
	__u8 open;     /* 0: no flow begins, and the running ones are about to be handed over */
};

/* A block of another node. */
struct ebpf_block {
	__be32 node;           /* as in the FDB; 0: the programs leave it alone */
	__be32 neighbour;      /* the node again, if it is on our link; 0: look the route up */
	__be32 native;         /* the gateway of the native route; 0: use the tunnel */
	__be16 mac[3], nic[3]; /* of its tunnel; and of its NIC, if it may send directly */
	__u8 has_nic, open;
	/* The programs set these two. */
	__u8 busy;
	__u8 silent; /* a SYN got no answer that we could carry, and nothing has come since */
};

/* It is the same for both directions: side 0 has the lower address. */
union ebpf_key {
	struct {
		__u32 ips[2];
		__be16 ports[2];
		__u16 protocol, ipv6; /* protocol 0: no flow */
	};
	__u64 words[2];
};

/* A flow that has begun in the programs. Conntrack does not know it. */
struct ebpf_flow {
	union ebpf_key key;
	__u32 until_s; /* then another flow may take its place */
	__u32 syn;     /* the client's first sequence number */
	__u8 client;   /* a side */
	__u8 answered, ended[2];
	__u8 contested; /* NAT wants its ports for another connection */
};

enum ebpf_counter {
	EBPF_IN, /* packets that were carried */
	EBPF_OUT,
	EBPF_LOCAL,
	EBPF_FULL, /* packets that were left to the kernel */
	EBPF_UNSURE,
	EBPF_BYTES_IN, /* of the tunnel */
	EBPF_BYTES_OUT,
	EBPF_COUNTERS = 8, /* they fill a cache line */
};

/* The agent maps this into its memory, so it needs no bpf() call and waits for no other process. */
struct ebpf_tables {
	struct ebpf_node node;
	__u32 seeded;    /* the number of the last dump of conntrack that `stamps` reflects; or 0 */
	__u32 stamp_s;   /* longer than the kernel remembers an idle UDP flow */
	__u32 contested; /* some flow is */
	__u8 pages[EBPF_BLOCKS];
	struct ebpf_pod pods[EBPF_PAGES][EBPF_BLOCK_SIZE];
	struct ebpf_block blocks[EBPF_BLOCKS];
	/* Until then, the kernel may have a UDP flow with this hash. */
	__u32 stamps[EBPF_STAMPS], pair_stamps[EBPF_PAIRS];
	_Alignas(64) struct ebpf_flow flows[EBPF_FLOWS];
	__u64 counts[EBPF_CPUS][EBPF_COUNTERS];
};

static inline union ebpf_key ebpf_key_of(__u32 from, __u32 to, const __be16 ports[2],
					 __u16 protocol, __u16 ipv6)
{
	if (from < to)
		return (union ebpf_key){ { { from, to }, { ports[0], ports[1] }, protocol, ipv6 } };
	return (union ebpf_key){ { { to, from }, { ports[1], ports[0] }, protocol, ipv6 } };
}

/* Fibonacci hashing. Only the upper bits of the product depend on all of the key. */
static inline __u32 ebpf_hash(const union ebpf_key *key)
{
	const __u64 golden = 0x9e3779b97f4a7c15;

	return (__u32)((key->words[0] * golden + key->words[1]) * golden >> 46);
}

static inline __u32 ebpf_block_number(const struct ebpf_tables *tables, __u32 ip)
{
	return (ip - tables->node.range) / EBPF_BLOCK_SIZE % EBPF_BLOCKS;
}

static inline struct ebpf_pod *ebpf_pod_of(struct ebpf_tables *tables, __u32 ip)
{
	__u32 page = tables->pages[ebpf_block_number(tables, ip)] % EBPF_PAGES;

	return &tables->pods[page][ip % EBPF_BLOCK_SIZE];
}

/* The descriptors of an offer, in their order. */
enum ebpf_fd { EBPF_TABLES, EBPF_FROM_POD, EBPF_FROM_UNDERLAY, EBPF_FROM_KERNEL, EBPF_FDS };

/* weft-fast's only message. The agent uses the programs for as long as the connection lasts. */
struct ebpf_offer {
	__u32 version;
	__u32 error; /* an errno, or EBPF_IPSEC; 0: the descriptors come with it */
};

#define EBPF_IPSEC EKEYREJECTED
