/* SPDX-License-Identifier: Apache-2.0 */
/* What the agent, weft-fast and its eBPF programs share (docs/internals/decisions.md 2). */
#pragma once

#include <linux/types.h>

/* Of everything in this file. The agent rejects another. */
#define SHORTCUT_VERSION 1

enum {
	SHORTCUT_LEASE_S = 5,
	SHORTCUT_BUCKETS = 512, /* of flows; a power of two, like the next */
	SHORTCUT_CPUS = 1024,
};

enum shortcut_direction { SHORTCUT_IN, SHORTCUT_OUT, SHORTCUT_DIRECTIONS };

/* The agent maps this into its memory, so it needs no bpf() call and waits for no other process. */
struct shortcut_table {
	/* ---- written by the agent */
	__u64 lease_ns;   /* its end by CLOCK_MONOTONIC; without it the programs do nothing */
	__u32 generation; /* a change ends all shortcuts */
	__be32 range, range_mask;
	__be32 local_ip, vni; /* the second as in the header */
	__be16 port;

	/* ---- written by the programs */
	_Alignas(64) __u32 endings[SHORTCUT_BUCKETS]; /* counts SYN, FIN and RST */
	_Alignas(64) struct shortcut_counts {
		__u64 packets[SHORTCUT_DIRECTIONS];
		__u64 bytes[SHORTCUT_DIRECTIONS];
		__u64 unused[8 - 2 * SHORTCUT_DIRECTIONS]; /* one cache line for each CPU */
	} counts[SHORTCUT_CPUS];
};

/* The descriptors of an offer, in their order. */
enum shortcut_fd {
	SHORTCUT_FD_TABLE,
	SHORTCUT_FD_FROM_POD,
	SHORTCUT_FD_TO_POD,
	SHORTCUT_FD_FROM_UNDERLAY,
	SHORTCUT_FD_TO_UNDERLAY,
	SHORTCUT_FDS,
};

/* weft-fast's only message. The agent uses the programs for as long as the connection lasts. */
struct shortcut_offer {
	__u32 version;
	__u32 error; /* an errno; 0: the descriptors come with it */
};
