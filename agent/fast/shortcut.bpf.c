/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Four tc filters that carry packets between a pod's host veth and the underlay's device. They
 * decide nothing: for 100 ms they repeat what the flowtable did with one packet of the same flow.
 *
 *   from_pod      --tag-->  flowtable, weft-vx  -->  to_underlay   learns the outer headers
 *   from_underlay --tag-->  weft-vx, flowtable  -->  to_pod        learns the veth and the MACs
 *
 * The tag is in skb->priority. ip_forward() overwrites that, so only a packet that took the
 * flowtable arrives with it. Conntrack does not check the TCP window of such a flow. A packet that
 * was dropped, translated, encrypted, fragmented or routed elsewhere teaches nothing.
 *
 * TC_ACT_UNSPEC leaves a packet to later filters and to the kernel.
 */
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/pkt_cls.h>
#include <linux/udp.h>
#include <stdbool.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

#include "weft/net.h"
#include "weft/shortcut.h"

#define SECOND_NS 1000000000ull
#define REPEAT_NS (SECOND_NS / 10)

/*
 * A slot is armed before any verdict, also by a stranger. So a packet names the slot that it armed
 * in skb->priority, and the turn in skb->tc_index, and it can open no other. Qdiscs with bands read
 * the lowest four bits of both, which stay 0.
 */
#define TAG       0xd7000000u
#define TAG_SLOT  0x00fffff0u
#define TAG_STEP  0x10u
#define LAST_TURN 0xfff0u

_Static_assert(TAG_SLOT / TAG_STEP + 1 == SHORTCUT_CPUS * SHORTCUT_BUCKETS * SHORTCUT_DIRECTIONS,
	       "each slot has a tag of its own");

enum {
	OUTER_LEN = ETH_HLEN + WEFT_TUNNEL_OVERHEAD, /* all before the inner IP header */
	TCP_LEN = 20,
	TCP_ENDING = 0x07, /* FIN, SYN, RST */
	IP_FRAGMENT = 0x3fff,
	VXLAN_FLAGS = 0x08000000, /* RFC 7348 section 5 */
	ECN_ECT0 = 2,             /* RFC 3168 section 5 */
	ECN_CE = 3,
};

struct outer {
	struct iphdr ip;
	struct udphdr udp;
	__be32 flags, vni;
	__u8 inner_macs[2 * ETH_ALEN];
	__be16 inner_type;
};

struct flow {
	__be32 from, to, ports;
	__u32 protocol;
};

struct packet {
	struct flow flow;
	__u32 size; /* from the IP header on; with GSO, of one segment */
	bool ends;
};

/* One direction of a flow. Each processor has its own slots, so they need no lock. */
struct slot {
	__u64 headers[OUTER_LEN / 8]; /* to a pod: Ethernet only */
	__u64 until_ns;               /* 0: the tagged packet has not come out */
	struct flow flow;
	__u32 sender; /* the host veth's number, or the outer source address */
	__u32 size;   /* the kernel has passed a packet of this size */
	__u32 generation, endings, turn;
	__u32 ifindex;
};

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, SHORTCUT_BUCKETS *SHORTCUT_DIRECTIONS);
	__type(key, __u32);
	__type(value, struct slot);
} weft_slots SEC(".maps");

volatile struct shortcut_table table;

/* ---- reading packets */

/* NULL: they are not in the packet's linear part. */
static __always_inline void *bytes_at(const struct __sk_buff *skb, __u32 offset, __u32 len)
{
	void *begin = (void *)(long)skb->data + offset;

	return begin + len <= (void *)(long)skb->data_end ? begin : NULL;
}

static __always_inline bool is_plain_ip(const struct iphdr *ip)
{
	return *(const __u8 *)ip == 0x45 && !(ip->frag_off & bpf_htons(IP_FRAGMENT));
}

/* False for all but TCP and UDP over IPv4. The kernel cannot decapsulate UDP with GSO for us. */
static __always_inline bool read_packet(const struct __sk_buff *skb, __u32 offset,
					struct packet *ret)
{
	const struct iphdr *ip = bytes_at(skb, offset, sizeof(*ip) + sizeof(struct udphdr));
	const __u8 *tcp;

	if (!ip || !is_plain_ip(ip) || skb->vlan_present)
		return false;
	*ret = (struct packet){ { ip->saddr, ip->daddr, *(const __be32 *)(ip + 1), ip->protocol },
				.size = bpf_ntohs(ip->tot_len) };
	if (ret->size + offset != skb->len)
		return false;
	if (ip->protocol != IPPROTO_TCP)
		return ip->protocol == IPPROTO_UDP && skb->gso_size == 0;
	tcp = bytes_at(skb, offset + sizeof(*ip), TCP_LEN);
	if (!tcp)
		return false;
	ret->ends = tcp[13] & TCP_ENDING;
	if (skb->gso_size != 0)
		ret->size = sizeof(*ip) + (tcp[12] >> 4) * 4u + skb->gso_size;
	return true;
}

/* NULL: this is no packet of our tunnel. The part from VXLAN on may not be linear yet. */
static __always_inline struct outer *outer_begin(const struct __sk_buff *skb)
{
	struct outer *outer = bytes_at(skb, ETH_HLEN, sizeof(outer->ip) + sizeof(outer->udp));

	if (!outer || outer->udp.dest != table.port || outer->ip.protocol != IPPROTO_UDP ||
	    !is_plain_ip(&outer->ip))
		return NULL;
	return outer;
}

static __always_inline struct outer *outer_whole(const struct __sk_buff *skb)
{
	struct outer *outer = bytes_at(skb, ETH_HLEN, WEFT_TUNNEL_OVERHEAD);

	if (!outer || outer->flags != bpf_htonl(VXLAN_FLAGS) || outer->vni != table.vni ||
	    outer->inner_type != bpf_htons(ETH_P_IP))
		return NULL;
	return outer;
}

/* ---- slots */

/* The same for both directions. */
static __always_inline __u32 bucket_of(const struct flow *flow)
{
	__u32 ports = (flow->ports >> 16) + (flow->ports & 0xffff);
	__u32 sum = bpf_ntohl(flow->from) + bpf_ntohl(flow->to) + (ports << 8);

	return sum * 0x9e3779b1u / (0xffffffffu / SHORTCUT_BUCKETS + 1);
}

static __always_inline struct slot *slot_of(__u32 bucket, enum shortcut_direction direction)
{
	__u32 index = bucket * SHORTCUT_DIRECTIONS + direction;

	return bpf_map_lookup_elem(&weft_slots, &index);
}

static __always_inline __u32 tag_of(__u32 bucket, enum shortcut_direction direction)
{
	__u32 cpu = bpf_get_smp_processor_id() % SHORTCUT_CPUS;

	return TAG |
	       ((cpu * SHORTCUT_BUCKETS + bucket) * SHORTCUT_DIRECTIONS + direction) * TAG_STEP;
}

static __always_inline bool is_same_flow(const struct flow *a, const struct flow *b)
{
	return a->from == b->from && a->to == b->to && a->ports == b->ports &&
	       a->protocol == b->protocol;
}

/* The kernel lets it in by a policy of IPsec, which a shortcut would not apply to a forgery. */
static __always_inline bool was_decrypted(struct __sk_buff *skb)
{
	struct bpf_xfrm_state state;

	return bpf_skb_get_xfrm_state(skb, 0, &state, sizeof(state), 0) == 0;
}

/*
 * Returns the slot if the packet may take its shortcut. Else it tags the packet, unless another
 * flow is using the slot. Each packet gets a new turn: a shortcut opens only when the last one has
 * come out, so that no packet overtakes another. After a FIN, conntrack sees both directions again.
 */
static __always_inline struct slot *find_shortcut(struct __sk_buff *skb,
						  const struct packet *packet,
						  enum shortcut_direction direction, __u32 sender)
{
	__u64 now_ns = bpf_ktime_get_coarse_ns();
	__u32 bucket = bucket_of(&packet->flow);
	struct slot *slot = slot_of(bucket, direction);
	__u32 generation, endings;

	/* A lease too far ahead is by the clock of another time namespace. */
	if (!slot || table.lease_ns - now_ns > 2 * SHORTCUT_LEASE_S * SECOND_NS)
		return NULL;
	if (packet->ends) {
		table.endings[bucket]++;
		return NULL;
	}
	generation = table.generation;
	endings = table.endings[bucket];
	if (now_ns < slot->until_ns && slot->generation == generation && slot->endings == endings) {
		if (!is_same_flow(&slot->flow, &packet->flow) || slot->sender != sender)
			return NULL;
		if (packet->size <= slot->size)
			return slot;
	}
	if (skb->priority != 0 || skb->tc_index != 0 || was_decrypted(skb))
		return NULL;
	slot->until_ns = 0;
	slot->flow = packet->flow;
	slot->sender = sender;
	slot->size = packet->size;
	slot->generation = generation;
	slot->endings = endings;
	slot->turn = slot->turn % LAST_TURN + TAG_STEP;
	skb->tc_index = slot->turn;
	skb->priority = tag_of(bucket, direction);
	return NULL;
}

struct tag {
	__u32 slot, turn;
};

/* Removes it from the packet. False: there is none. */
static __always_inline bool take_tag(struct __sk_buff *skb, struct tag *ret)
{
	*ret = (struct tag){ skb->priority, skb->tc_index };
	if ((ret->slot & ~TAG_SLOT) != TAG)
		return false;
	skb->priority = 0;
	skb->tc_index = 0;
	return true;
}

/* Opens the shortcut if its slot waits for this packet, whose first bytes it will repeat. */
static __always_inline void learn_way(struct __sk_buff *skb, struct tag tag, __u32 headers_len,
				      enum shortcut_direction direction)
{
	struct packet packet;
	struct slot *slot;
	__u32 bucket;

	if (!read_packet(skb, headers_len, &packet))
		return;
	bucket = bucket_of(&packet.flow);
	slot = slot_of(bucket, direction);
	if (!slot || tag.slot != tag_of(bucket, direction) || tag.turn != slot->turn ||
	    slot->until_ns != 0 || !is_same_flow(&slot->flow, &packet.flow))
		return;
	/* The short last segment of a packet with GSO says nothing about the full ones. */
	if (packet.size < slot->size || bpf_skb_load_bytes(skb, 0, slot->headers, headers_len) != 0)
		return;
	slot->ifindex = skb->ifindex;
	slot->until_ns = bpf_ktime_get_coarse_ns() + REPEAT_NS;
}

/* ---- changing packets */

static __always_inline __sum16 fold_sum(__u32 sum)
{
	sum = (sum & 0xffff) + (sum >> 16);
	return (__sum16) ~(sum + (sum >> 16));
}

/* Also adds `ecn` to that field. The checksum follows by RFC 1624: a wrong one stays wrong. */
static __always_inline void lower_ttl(struct iphdr *ip, __u8 ecn)
{
	ip->ttl--;
	ip->tos += ecn;
	ip->check = fold_sum((__u16)~ip->check + bpf_htons(0xfeff) + bpf_htons(ecn));
}

/* As the tunnel's, but without a UDP checksum, which IPv4 allows. ECN: RFC 6040 section 4.1. */
static __always_inline void finish_outer(struct outer *outer, __u32 len, __u8 inner_tos)
{
	const __u16 *words = (const __u16 *)&outer->ip;
	__u8 ecn = inner_tos & ECN_CE;
	__u32 sum = 0;

	outer->ip.tos = (outer->ip.tos & ~ECN_CE) | (ecn == ECN_CE ? ECN_ECT0 : ecn);
	outer->ip.id = (__be16)bpf_get_prandom_u32(); /* routers may fragment it */
	outer->ip.tot_len = bpf_htons(len);
	outer->ip.check = 0;
	for (unsigned i = 0; i < sizeof(outer->ip) / 2; i++)
		sum += words[i];
	outer->ip.check = fold_sum(sum);
	outer->udp.len = bpf_htons(len - sizeof(outer->ip));
	outer->udp.check = 0;
}

static __always_inline void count_packet(enum shortcut_direction direction, __u32 len)
{
	volatile struct shortcut_counts *counts =
		&table.counts[bpf_get_smp_processor_id() % SHORTCUT_CPUS];

	counts->packets[direction]++;
	counts->bytes[direction] += len;
}

/* ---- from a pod to another node */

#define ENCAPSULATE                                                                              \
	(BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP | \
	 BPF_F_ADJ_ROOM_ENCAP_L2_ETH | BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN))

SEC("tc") int weft_from_pod(struct __sk_buff *skb)
{
	struct iphdr *ip = bytes_at(skb, ETH_HLEN, sizeof(*ip));
	__u32 len = skb->len;
	struct packet packet;
	struct slot *slot;
	__u64 *head;

	if (!ip || (ip->daddr & table.range_mask) != table.range || ip->ttl <= 1 ||
	    len + WEFT_TUNNEL_OVERHEAD > 0xffff || !read_packet(skb, ETH_HLEN, &packet))
		return TC_ACT_UNSPEC;
	slot = find_shortcut(skb, &packet, SHORTCUT_OUT, skb->ifindex);
	if (!slot || bpf_skb_adjust_room(skb, WEFT_TUNNEL_OVERHEAD, BPF_ADJ_ROOM_MAC, ENCAPSULATE))
		return TC_ACT_UNSPEC;
	head = bytes_at(skb, 0, OUTER_LEN + sizeof(*ip));
	if (!head)
		return TC_ACT_SHOT;
	__builtin_memcpy(head, slot->headers, OUTER_LEN);
	ip = (void *)head + OUTER_LEN;
	lower_ttl(ip, 0);
	finish_outer((void *)head + ETH_HLEN, len - ETH_HLEN + WEFT_TUNNEL_OVERHEAD, ip->tos);
	count_packet(SHORTCUT_OUT, len);
	return bpf_redirect(slot->ifindex, 0);
}

SEC("tc") int weft_to_underlay(struct __sk_buff *skb)
{
	struct tag tag;

	if (take_tag(skb, &tag) && outer_begin(skb) && outer_whole(skb))
		learn_way(skb, tag, OUTER_LEN, SHORTCUT_OUT);
	return TC_ACT_UNSPEC;
}

/* ---- from another node to a pod */

/* Some cards leave all but the outer headers in pages. */
static __always_inline void pull_headers(struct __sk_buff *skb)
{
	const __u32 len = OUTER_LEN + sizeof(struct iphdr) + TCP_LEN;

	if (!bytes_at(skb, 0, len))
		bpf_skb_pull_data(skb, skb->len < len ? skb->len : len);
}

#define DECAPSULATE (BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_NO_CSUM_RESET)

/* It sends by the host veth, not straight into the pod: limits, counters and tcpdump are there. */
SEC("tc") int weft_from_underlay(struct __sk_buff *skb)
{
	struct outer *outer = outer_begin(skb);
	struct packet packet;
	struct slot *slot;
	struct iphdr *ip;
	__u8 to_ce = 0;
	__u16 *head;

	if (!outer || outer->ip.daddr != table.local_ip || skb->pkt_type != PACKET_HOST)
		return TC_ACT_UNSPEC;
	pull_headers(skb);
	outer = outer_whole(skb);
	ip = bytes_at(skb, OUTER_LEN, sizeof(*ip));
	if (!outer || !ip || ip->ttl <= 1 || !read_packet(skb, OUTER_LEN, &packet))
		return TC_ACT_UNSPEC;
	if ((outer->ip.tos & ECN_CE) == ECN_CE) /* RFC 6040 section 4.2 */
		to_ce = ECN_CE - (ip->tos & ECN_CE);
	if (to_ce == ECN_CE)
		return TC_ACT_UNSPEC; /* the pod would not understand it: the tunnel drops it */
	slot = find_shortcut(skb, &packet, SHORTCUT_IN, outer->ip.saddr);
	if (!slot || bpf_skb_adjust_room(skb, -WEFT_TUNNEL_OVERHEAD, BPF_ADJ_ROOM_MAC, DECAPSULATE))
		return TC_ACT_UNSPEC;
	bpf_csum_level(skb, BPF_CSUM_LEVEL_DEC); /* the card has vouched for the outer one first */
	head = bytes_at(skb, 0, ETH_HLEN + sizeof(*ip));
	if (!head)
		return TC_ACT_SHOT;
	__builtin_memcpy(head, slot->headers, ETH_HLEN);
	lower_ttl((void *)head + ETH_HLEN, to_ce);
	count_packet(SHORTCUT_IN, skb->len);
	return bpf_redirect(slot->ifindex, 0);
}

SEC("tc") int weft_to_pod(struct __sk_buff *skb)
{
	struct tag tag;

	if (take_tag(skb, &tag))
		learn_way(skb, tag, ETH_HLEN, SHORTCUT_IN);
	return TC_ACT_UNSPEC;
}

/* They call no helper that the kernel keeps for the GPL. */
const char licence[] SEC("license") = "Apache-2.0";
