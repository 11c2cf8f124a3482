/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Looks up pods and blocks in the tables that the agent fills. */
#include "fast/packet.bpf.h"

struct ebpf_tables tables;

INLINE __u64 count(enum ebpf_counter counter, __u32 amount)
{
	return tables.counts[bpf_get_smp_processor_id() % EBPF_CPUS][counter] += amount;
}

INLINE __u32 now_s(void)
{
	return bpf_ktime_get_coarse_ns() / 1000000000;
}

INLINE struct ebpf_block *block_of(__be32 ip)
{
	return &tables.blocks[ebpf_block_number(&tables, bpf_ntohl(ip))];
}

INLINE struct ebpf_exit *pod_of(__be32 ip)
{
	return ebpf_pod_of(&tables, bpf_ntohl(ip));
}

/* An IPv6 address must be as ip6_of() makes it. */
INLINE bool is_in_range(const union ebpf_tuple *tuple, int end)
{
	const __be16 *head = (const __be16 *)tuple->heads[end];
	__u32 ip = bpf_ntohl(tuple->ips[end]);

	if (tuple->ipv6 && (!same_48_bits(head, tables.node.prefix6) || tuple->heads[end][2] != 0 ||
			    bpf_ntohs(head[3]) != ebpf_block_number(&tables, ip)))
		return false;
	return ip - tables.node.range < tables.node.range_size;
}

/* Whether the tables send a packet of this size through that device. We carry a flow only while
 * they agree with the kernel, so a move to WireGuard or a foreign route returns it. */
INLINE bool leads_through(const union ebpf_tuple *tuple, __u32 device, __u32 size)
{
	const struct ebpf_exit *pod = pod_of(tuple->ips[1]);
	const struct ebpf_block *block = block_of(tuple->ips[1]);

	if (pod->device)
		return device == pod->device && size <= pod->mtu;
	if (block->native && !tuple->ipv6)
		return device == tables.node.underlay && size <= block->exit.mtu;
	return device == block->exit.device && size <= block->exit.mtu;
}
