/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Parses and rewrites the headers of TCP and UDP packets, for the eBPF fast path programs.
 */
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/ipv6.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>
#include <linux/udp.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "weft/ebpf.h"
#include "weft/net.h"

#define INLINE      static __always_inline
#define NOINLINE    static __noinline

#define FIELD(name) __builtin_offsetof(struct __sk_buff, name)
#define WORDS(of)   (sizeof((of)->words) / sizeof(__u64))

enum { TO_KERNEL = TC_ACT_UNSPEC };
enum { IP_WITHOUT_OPTIONS = 0x45 /* version and header length */, IP_FRAGMENT = 0x3fff };
enum { FIN = 0x01, SYN = 0x02, RST = 0x04, ACK = 0x10 };
enum { NOT_ECT, ECT1, ECT0, CE };                     /* the ECN codepoints (RFC 3168 section 5) */
enum { VXLAN_LEN = ETH_HLEN + WEFT_TUNNEL_OVERHEAD }; /* the offset of the inner IP header */

struct ether {
	__be16 to[3], from[3], type;
};

/* The addresses, ports and protocol of a packet. In `ports`, `ips` and `heads`, index 0 is the
 * source and 1 the destination. */
union tuple {
	struct {
		__be16 ports[2];
		__u16 protocol, ipv6;
		__be32 ips[2];      /* the IPv4 addresses, or the last 32 bits of IPv6 ones */
		__be32 heads[2][3]; /* the first 96 bits of IPv6 addresses */
	};
	__u64 words[5];
};

/* All that routes and rules may ask about a packet that is in the middle of its flow. */
union key {
	struct {
		union tuple tuple;
		__u32 device; /* the ifindex on which it has arrived */
		/* On the underlay, `sender` holds the source MAC address of a packet that came by a
		 * native route, or else the outer addresses of VXLAN. */
		__u32 is_native;
		__u64 sender;
	};
	__u64 words[7];
};

struct packet {
	union key key;
	__u32 size; /* the length including the IP header; with GSO, that of one segment */
	__u16 hash; /* a part of skb->hash at ingress */
	__u8 at;    /* the offset of the IP header: 0, ETH_HLEN or VXLAN_LEN */
	__u8 flags; /* TCP flags; UDP gets ACK, so that it is treated like mid-connection TCP */
	__u8 ttl, dscp, ecn;
};

/* Returns a pointer to `len` bytes at `offset`, or NULL if they are not in the packet's linear
 * part. This uses assembly because clang would otherwise keep the addresses of skb->data and
 * skb->data_end in registers, which the verifier rejects. */
INLINE void *packet_bytes(const struct __sk_buff *skb, __u32 offset, __u32 len)
{
	void *data, *end;

	asm volatile("%0 = *(u32 *)(%2 + %3); %1 = *(u32 *)(%2 + %4)"
		     : "=&r"(data), "=r"(end)
		     : "r"(skb), "i"(FIELD(data)), "i"(FIELD(data_end)));
	if (data + offset + len > end)
		return NULL;
	__builtin_assume(data + offset != NULL); /* saves each caller a second NULL test */
	return data + offset;
}

/* Like packet_bytes(), but pulls the bytes into the linear part if necessary, since some NICs leave
 * headers in page fragments. This invalidates earlier pointers into the packet. */
INLINE void *packet_pull(struct __sk_buff *skb, __u32 offset, __u32 len)
{
	void *bytes = packet_bytes(skb, offset, len);

	if (bytes || bpf_skb_pull_data(skb, offset + len) != 0)
		return bytes;
	return packet_bytes(skb, offset, len);
}

INLINE bool same_48_bits(const __be16 *a, const __be16 *b)
{
	return a[0] == b[0] && a[1] == b[1] && a[2] == b[2];
}

INLINE bool same_words(const __u64 *a, const __u64 *b, int n)
{
	__u64 difference = 0;

#pragma unroll
	for (int i = 0; i < n; i++)
		difference |= a[i] ^ b[i];
	return difference == 0;
}

INLINE void tuple_reverse(const union tuple *tuple, union tuple *ret)
{
	ret->words[0] = tuple->words[0];
	for (int end = 0; end < 2; end++) {
		ret->ports[end] = tuple->ports[!end];
		ret->ips[end] = tuple->ips[!end];
		__builtin_memcpy(ret->heads[end], tuple->heads[!end], sizeof(ret->heads[end]));
	}
}

INLINE bool is_plain_ip(const struct iphdr *ip)
{
	return *(const __u8 *)ip == IP_WITHOUT_OPTIONS && !(ip->frag_off & bpf_htons(IP_FRAGMENT));
}

INLINE __u32 packet_ip_len(const struct packet *packet)
{
	return packet->key.tuple.ipv6 ? sizeof(struct ipv6hdr) : sizeof(struct iphdr);
}

/* ---- parsing headers */

/* ret->size comes in as the length that the IP header claims. The kernel would drop a shorter
 * packet and trim a longer one, so we accept only the padding of a minimal Ethernet frame. */
INLINE bool packet_read_transport(struct __sk_buff *skb, __u32 at, __u32 ip_len, struct packet *ret)
{
	union tuple *tuple = &ret->key.tuple;
	__u32 len = skb->len - at, headers = ip_len;
	const struct tcphdr *tcp;
	const struct udphdr *udp;

	if (tuple->protocol == IPPROTO_TCP && (tcp = packet_pull(skb, at + ip_len, sizeof(*tcp)))) {
		*(__be32 *)tuple->ports = *(const __be32 *)tcp;
		headers += tcp->doff * 4u;
		ret->flags = ((const __u8 *)tcp)[13] & (FIN | SYN | RST | ACK);
	} else if (tuple->protocol == IPPROTO_UDP &&
		   (udp = packet_pull(skb, at + ip_len, sizeof(*udp)))) {
		*(__be32 *)tuple->ports = *(const __be32 *)udp;
		headers += sizeof(*udp);
		ret->flags = ACK;
	} else {
		return false;
	}
	if (!skb->gso_size)
		return headers <= ret->size && ret->size <= len &&
		       (len == ret->size || len <= ETH_ZLEN - ETH_HLEN);
	ret->size = headers + skb->gso_size;
	return headers <= len;
}

/* Parses the headers at offset `at` into *ret, whose tuple must be zeroed. Returns false for
 * protocols other than TCP and UDP, for fragments, and for packets with IP options. */
INLINE bool packet_read(struct __sk_buff *skb, __u32 at, __be16 type, struct packet *ret)
{
	union tuple *tuple = &ret->key.tuple;
	const struct ipv6hdr *ip6;
	const struct iphdr *ip;

	ret->at = at;
	if (type == bpf_htons(ETH_P_IP) && (ip = packet_pull(skb, at, sizeof(*ip)))) {
		tuple->ips[0] = ip->saddr;
		tuple->ips[1] = ip->daddr;
		tuple->protocol = ip->protocol;
		ret->size = bpf_ntohs(ip->tot_len);
		ret->ttl = ip->ttl;
		ret->dscp = ip->tos >> 2;
		ret->ecn = ip->tos & CE;
		return is_plain_ip(ip) && packet_read_transport(skb, at, sizeof(*ip), ret);
	}
	if (type != bpf_htons(ETH_P_IPV6) || !(ip6 = packet_pull(skb, at, sizeof(*ip6))))
		return false;
	__builtin_memcpy(tuple->heads[0], &ip6->saddr, sizeof(tuple->heads[0]));
	__builtin_memcpy(tuple->heads[1], &ip6->daddr, sizeof(tuple->heads[1]));
	tuple->ips[0] = ip6->saddr.s6_addr32[3];
	tuple->ips[1] = ip6->daddr.s6_addr32[3];
	tuple->protocol = ip6->nexthdr;
	tuple->ipv6 = true;
	ret->size = sizeof(*ip6) + bpf_ntohs(ip6->payload_len);
	ret->ttl = ip6->hop_limit;
	ret->dscp = ip6->priority << 2 | ip6->flow_lbl[0] >> 6;
	ret->ecn = ip6->flow_lbl[0] >> 4 & CE;
	return packet_read_transport(skb, at, sizeof(*ip6), ret);
}

/* Copies the bytes that precede the IP header. */
INLINE bool packet_copy_head(struct __sk_buff *skb, const struct packet *packet,
			     struct ebpf_head *ret)
{
	if (packet->at == VXLAN_LEN)
		return bpf_skb_load_bytes(skb, 0, ret, VXLAN_LEN) == 0;
	return packet->at == 0 || bpf_skb_load_bytes(skb, 0, ret, ETH_HLEN) == 0;
}

/* ---- rewriting headers; checksums are adjusted (RFC 1624), so corruption stays detectable */

INLINE __sum16 fold_sum(__u32 sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	return (__sum16) ~(sum + (sum >> 16));
}

/* This function and those below require the IP header to follow an Ethernet header. */
INLINE void packet_set_ttl_and_ecn(struct __sk_buff *skb, const struct packet *packet, __u8 ttl)
{
	struct iphdr *ip = packet_bytes(skb, ETH_HLEN, sizeof(*ip));
	struct ipv6hdr ip6;

	if (ip && packet->key.tuple.ipv6) {
		__builtin_memcpy(&ip6, ip, 8);
		ip6.hop_limit = ttl;
		ip6.flow_lbl[0] = (ip6.flow_lbl[0] & ~(CE << 4)) | packet->ecn << 4;
		bpf_skb_store_bytes(skb, ETH_HLEN, &ip6, 8, BPF_F_RECOMPUTE_CSUM);
	} else if (ip) {
		__u16 was = ip->ttl << 8 | (ip->tos & CE), is = ttl << 8 | packet->ecn;

		ip->ttl = ttl;
		ip->tos = (ip->tos & ~CE) | packet->ecn;
		ip->check = fold_sum((__u16)~ip->check + bpf_htons(~was) + bpf_htons(is));
	}
}

/* Changes 32 bits of the addresses or ports. `field` counts from the start of the IP header. */
INLINE void packet_set_word(struct __sk_buff *skb, const union tuple *tuple, __u32 field,
			    __be32 was, __be32 is)
{
	__u32 ip_len = tuple->ipv6 ? sizeof(struct ipv6hdr) : sizeof(struct iphdr);
	bool is_tcp = tuple->protocol == IPPROTO_TCP, is_address = field < ip_len;
	__u32 check = is_tcp ? offsetof(struct tcphdr, check) : offsetof(struct udphdr, check);

	if (was == is)
		return;
	bpf_skb_store_bytes(skb, ETH_HLEN + field, &is, 4,
			    is_address && tuple->ipv6 ? BPF_F_RECOMPUTE_CSUM : 0);
	if (is_address && !tuple->ipv6)
		bpf_l3_csum_replace(skb, ETH_HLEN + offsetof(struct iphdr, check), was, is, 4);
	bpf_l4_csum_replace(skb, ETH_HLEN + ip_len + check, was, is,
			    4 | (is_address ? BPF_F_PSEUDO_HDR : 0) |
				    (is_tcp ? 0 : BPF_F_MARK_MANGLED_0));
}

/* Applies NAT by rewriting the packet's addresses and ports from `was` to `is`. */
NOINLINE void packet_translate(struct __sk_buff *skb, const union tuple *was, const union tuple *is)
{
#pragma unroll
	for (int end = 0; end < 2; end++) {
		__u32 field = offsetof(struct ipv6hdr, saddr) + 16 * end;

		if (!was->ipv6) {
			packet_set_word(skb, was, offsetof(struct iphdr, saddr) + 4 * end,
					was->ips[end], is->ips[end]);
			continue;
		}
#pragma unroll
		for (int i = 0; i < 3; i++)
			packet_set_word(skb, was, field + 4 * i, was->heads[end][i],
					is->heads[end][i]);
		packet_set_word(skb, was, field + 12, was->ips[end], is->ips[end]);
	}
	packet_set_word(skb, was, was->ipv6 ? sizeof(struct ipv6hdr) : sizeof(struct iphdr),
			*(const __be32 *)was->ports, *(const __be32 *)is->ports);
}

INLINE bool packet_set_macs(struct __sk_buff *skb, const struct ether *like)
{
	struct ether *ether = packet_bytes(skb, 0, ETH_HLEN);

	if (ether) {
		*ether = *like;
		ether->type = skb->protocol;
	}
	return ether != NULL;
}
