/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads and writes the memory that the eBPF programs share with the agent.
 */
#include "fast/packet.bpf.h"

struct ebpf_shared shared;

INLINE void shared_count(enum ebpf_counter counter, __u32 amount)
{
	shared.counts[bpf_get_smp_processor_id() % EBPF_CPUS][counter % EBPF_COUNTERS] += amount;
}

/* Returns true if the source (`end` 0) or destination (`end` 1) is in the pod range. */
INLINE bool shared_in_range(const union tuple *tuple, int end)
{
	if (tuple->ipv6)
		return shared.node.range_size > 0 &&
		       same_48_bits((const __be16 *)tuple->heads[end], shared.node.prefix6);
	return bpf_ntohl(tuple->ips[end]) - shared.node.range < shared.node.range_size;
}

/* Returns true if the agent has doubted this address since `generation`. A pod's IPv6 address ends
 * with its IPv4 address. */
INLINE bool shared_doubts(__be32 ip, __u32 generation)
{
	return generation < shared.doubts[bpf_ntohl(ip) % EBPF_DOUBTS];
}
