/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Definitions shared by the eBPF fast path's programs, their loader weft-fast, and the agent.
 * docs/internals/ebpf.md explains the design.
 *
 * The programs keep a cache of what the kernel did with the last packet of each flow, and do the
 * same with the following ones for a few seconds. The agent never sees the cache. It only describes
 * the node, and "doubts" addresses when rules or routes change, which ends their entries early.
 */
#pragma once

#include <linux/types.h>
#include <stdbool.h>

/* The version of the layouts in this file. The agent rejects programs with a different version. */
#define EBPF_VERSION 6

enum { EBPF_DOUBTS = 4096, EBPF_VETHS = 4096, EBPF_CPUS = 1024 }; /* all must be powers of two */

/* The agent tests whether VXLAN packets built by the programs get through the network
 * (daemon/ebpf_check.c). It sets these values of SO_PRIORITY on its test sockets. */
enum {
	EBPF_WATCH_PRIORITY = 0x77640000, /* remember how the kernel encapsulates this packet */
	EBPF_TEST_PRIORITY = 0x77650000,  /* encapsulate this packet in the same way */
};

struct ebpf_node {
	__u32 range, range_size; /* the pod range, in host byte order */
	__u32 tunnel;            /* the ifindex of the VXLAN device */
	__be32 vni;              /* as it appears in the VXLAN header */
	__be16 port, prefix6[3];
	__be16 mac[3];   /* the VXLAN device's MAC address */
	bool has_native; /* the programs may forward packets that arrive on a native route */
	bool may_wrap;   /* they may add and remove VXLAN headers, bypassing the VXLAN device */
};

/* The bytes that the kernel put before a packet's IP header: an Ethernet header, and in a tunnel
 * also the outer IPv4, UDP and VXLAN headers and a second Ethernet header. */
struct ebpf_head {
	__u64 words[8];
};

enum ebpf_counter {
	/* EBPF_IN, EBPF_OUT and EBPF_LOCAL count the packets that eBPF forwarded from other nodes,
	 * to other nodes, and between this node's pods. */
	EBPF_IN,
	EBPF_OUT,
	EBPF_LOCAL,
	EBPF_BYTES_IN, /* bytes that bypassed the tunnel device */
	EBPF_BYTES_OUT,
	EBPF_COUNTERS = 8, /* rounded up so that each CPU's counters fill a cache line */
};

/* The agent maps this struct into its memory, so it can access it without calling bpf() or waiting
 * for another process. */
struct ebpf_shared {
	struct ebpf_node node;
	/* An odd random number for hashing. Entries written under another secret are not found. */
	__u64 secret;
	__u32 hertz; /* the kernel's jiffies per second */
	/* Each entry records the generation in which its packet entered the kernel. It is valid
	 * only while that is at least the `doubts` of both of its pods, indexed by their IPv4
	 * addresses modulo the array's size. */
	__u32 generation;
	__u32 doubts[EBPF_DOUBTS];
	/* The ifindexes of the host veths that packets for their pods may skip, each at its own
	 * value modulo the array's size. */
	__u32 skippable[EBPF_VETHS];
	/* How the last packet with EBPF_WATCH_PRIORITY has left in VXLAN. The agent clears
	 * `test_device`, an ifindex, before each test. */
	__u32 test_device;
	struct ebpf_head test_head;
	_Alignas(64) __u64 counts[EBPF_CPUS][EBPF_COUNTERS];
};

/* ---- conntrack's settings */

/* Conntrack sees only a few packets of each TCP connection, and these sysctls make it tolerate
 * that. weft-fast raises each to at least its value, and `weftd --reset` restores them. */
enum { EBPF_SYSCTLS = 2 };
static const struct ebpf_sysctl {
	char name[40];
	__u32 by_default, value;
} ebpf_sysctls[EBPF_SYSCTLS] = {
	{ "nf_conntrack_tcp_be_liberal", 0, 1 },
	{ "nf_conntrack_tcp_timeout_max_retrans", 300, 5 * 86400 },
};

/* ---- how weft-fast hands the loaded programs to the agent */

/* The file descriptors that accompany a struct ebpf_offer, in order. */
enum ebpf_fd {
	EBPF_SHARED,
	EBPF_FROM_LINK,
	EBPF_FROM_WIREGUARD,
	EBPF_FROM_UNDERLAY,
	EBPF_TO_LINK,
	EBPF_TO_WIREGUARD,
	EBPF_TO_UNDERLAY,
	EBPF_FDS
};

/* The message with which weft-fast hands the loaded programs to the agent. The agent uses them for
 * as long as weft-fast stays connected. */
struct ebpf_offer {
	__u32 version;
	__u32 error; /* an errno, or 0 if the descriptors are attached */
};

#define EBPF_IPSEC      EKEYREJECTED
#define EBPF_NO_SYSCTLS EROFS
