/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The language in which Weft's nftables rules are written. A rule is a row of steps, each a keyword
 * with an operand, and reads like nft's own syntax: matches from left to right, then a statement.
 * steps.c translates the keywords.
 *
 * A row that ends with a list, such as each_client, is repeated for each instance in that list. The
 * keywords and operands with IT in their names then refer to the instance. In the name of a chain
 * or set, * stands for the instance's name, and # for its number.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <netinet/tcp.h>
#include <stdlib.h>

#include "io/ruleset/ruleset.h"

/* ---- conditions: a set, chain or rule exists only while all of its conditions hold */

enum {
	ALWAYS = 0,
	/* The lowest bits stand for the subjects. An object's name says which one it needs. */
	HAS_EXIT = 1 << SUBJECT_EXIT,
	IPV6 = 1 << SUBJECTS, /* pods have IPv6; a rule with this flag uses IPv6 addresses */
	DUAL = IPV6 << 1,   /* the rule is generated for IPv4, and also for IPv6 if pods have it */
	WIRING = IPV6 << 2, /* the chain belongs to the table of the family netdev */
	HAS_UNDERLAY = IPV6 << 3,
	IPV4_UNDERLAY = IPV6 << 4,
	IPV6_UNDERLAY = IPV6 << 5,
	NATIVE_ROUTING = IPV6 << 6,
	ENCRYPTION = IPV6 << 7,
	PLAIN_MACHINE = IPV6 << 8, /* this host is not a Kubernetes Node */
	KUBERNETES = IPV6 << 9,
	POLICY = IPV6 << 10,
	HOST_PORTS = IPV6 << 11,
	NAMES = IPV6 << 12,
	NAT = IPV6 << 13,            /* the kernel supports NAT */
	NODES_SEE_PODS = IPV6 << 14, /* pods may reach a node without masquerading */
	OVERLAP = IPV6 << 15,      /* the pod range may overlap a host network (--allow-overlap) */
	NOT_A_ROUTER = IPV6 << 16, /* without Weft, this host would forward nothing */
	/* This node relays for others, or must drop WireGuard packets from an endpoint that a peer
	 * has moved away from. */
	RELAYING = IPV6 << 17,
	FAST_PATH = IPV6 << 18,
	STANDALONE = IPV6 << 19,    /* the cluster runs without Kubernetes */
	POD_SIDE = IPV6 << 20,      /* the ledger has an exit or published ports */
	INTERNET_SIDE = IPV6 << 21, /* exits may lead to the internet through this node */
};

/* Returns all conditions that hold. */
unsigned rows_conditions(const struct ruleset_settings *settings);

/* ---- the keywords and their operands */

/* A rule is left out while it refers to an address, device or port that is not known yet. */
enum network {
	RANGE,
	OVERLAY_IP,
	UNDERLAY_IP,
	LOOPBACK,
	POD_LINK_LOCAL,
	LINK_LOCAL,
	MULTICAST,
	PODS_DNS, /* the address to which pods send DNS queries */
	HOSTS_DNS,
	VISITOR,
	PUBLIC_IP, /* behind a cloud's one-to-one NAT, it is on none of our interfaces */
	GROUPS,    /* all IPv4 multicast groups */
	ITS,       /* the instance's prefix */
	ITS_GROUP,
};
enum device {
	VETH,
	OVERLAY, /* the tunnel or the WireGuard device */
	WIREGUARD,
	UNDERLAY,
	NO_DEVICE, /* the input device of locally generated packets */
	LO,
	BRIDGE,
	OPENED, /* the input device, if Weft enabled forwarding on it */
	MIRROR, /* this and MIRROR_PEER are the two ends of the mirror's veth pair */
	MIRROR_PEER,
	ITS_DEVICE,
};
/* COPIES is the port of multicast packets between nodes. */
enum port { WG, VXLAN, PROBES, AGENT, KUBE_API, COPIES, DNS_PORT, DHCP_PORT };
enum { OF_RULE = NFPROTO_UNSPEC }; /* for FAMILY: the one for which the rule is generated */

enum keyword {
	END,
	/* Address and device matches. The first six can be negated with NOT, as can CT_STATUS.
	 * Where a comment mentions an enum, that is the type of the operand. */
	SADDR, /* takes an enum network, as does DADDR */
	DADDR,
	SADDR_IN, /* takes an enum ruleset_set or a name; an IPv6 rule uses the IPv6 version */
	DADDR_IN,
	IIF, /* takes an enum device, as does OIF */
	OIF,
	NIC_OWNS, /* the source MAC belongs to the node that owns the source IP address */
	/* According to the given set, the VXLAN sender owns the inner source address. */
	MEMBER_OWNS,
	INNER_FOREIGN, /* VXLAN's inner source is outside the range */
	NOT_OUR_MAC,   /* VXLAN's inner destination is another node */
	/* The VXLAN sender and destination are not in the given set of relayed pairs. */
	NOT_RELAYED,
	SOURCE_IN,       /* the source address and port are in the given set */
	FROM_OVERLAY_IP, /* the source is the address that each block reserves for its node */
	TO_OVERLAY_IP,
	/* The given address field (IP_SADDR or IP_DADDR) holds the sending pod's own address. */
	SENDER_OWNS,
	RECEIVER_OWNS,
	/* The sending pod is the flow's client (with IP_CT_DIR_ORIGINAL) or its server (with
	 * IP_CT_DIR_REPLY), according to conntrack. */
	SENDER_OWNS_FLOW,
	REVERSE_PATH, /* the route to the source uses the input device */
	NO_REVERSE_PATH,
	FIRST_DADDR,   /* the destination before DNAT; takes OVERLAY_IP or ITS */
	TO_CLUSTER_IP, /* the destination was a ClusterIP before kube-proxy translated it */
	TO_DOOR,       /* the destination was a container's door (weft/containers.h) */
	TO_WILDCARD_SOCKET,
	TO_THIS_HOST,
	/* Protocol matches. */
	FAMILY,
	L4PROTO, /* the transport protocol; can be negated */
	ICMP,
	TOO_BIG, /* the ICMP error that lowers a path MTU */
	PING,
	/* Follows ICMP: the message quotes a packet that was addressed to the pod range. */
	QUOTES_RANGE,
	/* A local program sent the packet, with an SO_PRIORITY that any user may set. The agent's
	 * probes use a higher priority, and do not match. */
	UNPRIVILEGED,
	UDP_SPORT, /* takes an enum port, as does UDP_DPORT */
	UDP_DPORT,
	TO_PORT_53, /* takes IPPROTO_UDP or IPPROTO_TCP */
	TO_WEFT_DNS,
	ASKS_TOO_OFTEN, /* the sending pod exceeds DNS_PER_SECOND */
	LONGER_THAN_A_QUERY,
	BARE_PROBE,
	TCP_DPORT,
	/* The destination is one of Weft's ports; this match is slow, so put it last. */
	TO_WEFT_PORT,
	FROM_OTHER_PORT, /* the source port is not one of Weft's; as slow as TO_WEFT_PORT */
	DPORT_IN,        /* the protocol and the destination port are in the given set */
	TCP_SYN,
	TCP_OPENS, /* a SYN without ACK */
	TCP_WITH,  /* TCP with all of the given flags */
	NEIGHBOUR_DISCOVERY,
	ANY_DISCOVERY, /* neighbour discovery, router discovery or a redirect */
	/* The packet is not a fragment. This must follow a match of UNDERLAY_IP, which checks the
	 * address family. */
	UNFRAGMENTED,
	/* Packet mark matches. */
	KUBE_MARK,       /* kube-proxy will masquerade the packet */
	MARK,            /* takes an enum packet_mark, as does SET_MARK */
	FORWARDED_QUERY, /* has the SO_PRIORITY with which weft-dns asks other servers */
	/* Conntrack matches. A sender can choose to have no conntrack entry, by making its packet
	 * invalid, and then only CT_UNKNOWN and CT_NONE match, whatever NOT says. So never make a
	 * drop depend on these: exempt in one rule, and drop in the next
	 * (test/unit/io/ruleset/drops.c). */
	CT_STATUS,
	CT_STATE,
	CT_DIRECTION,
	CT_UNKNOWN, /* the packet's conntrack state is neither established nor related */
	CT_UNTRACKED,
	CT_NONE,           /* the packet is invalid or untracked */
	CT_NEEDS_EACH_ONE, /* a helper or a SYN proxy must see every packet of the flow */
	CT_LABEL,
	CLIENT_IN,     /* the flow's first source, before SNAT, is in the set with this name */
	ASKED_PORT_53, /* like TO_PORT_53, but before DNAT */
	/* Verdicts and counters. */
	ACCEPT,
	RETURN,
	DROP,
	COUNT,
	COUNT_DROP, /* drops the packet and counts it under an enum drop_reason */
	GOTO,
	JUMP,
	IIF_VMAP, /* looks up the input device in the given verdict map */
	OIF_VMAP,
	/* Other statements. */
	NOTRACK,
	SET_PRIVILEGED,
	CLAMP_MSS,
	MASQUERADE, /* with a random source port for each flow */
	/* Keeps the source port, unless another flow to the same peer has it. */
	MASQUERADE_STABLY,
	SNAT_TO_NODE, /* SNAT to the node's overlay address */
	SNAT_TO_VISITOR,
	KEEP_SOURCE, /* SNAT to the packet's own source, so that no later rule can change it */
	DNAT_HOST_PORT,
	DNAT_TO_NODE,     /* DNAT to the node's overlay address */
	DNAT_TO_WEFT_DNS, /* takes OVERLAY_IP or LOOPBACK as the new destination */
	/* Statements for marks, labels and the fast path. */
	KEEP_SLOW, /* sets MARK_KEEP_SLOW, unless Weft's mark is another than the operand */
	MISLEAD,   /* moves TCP's numbers by 2 GiB; doing it twice restores them */
	ADD_LABEL,
	SET_MARK,
	/* Statements for relays and probes. REFLECT, RESTORE_SPORT and SET_... edit each
	 * packet's header directly. Unlike NAT, they keep no state in conntrack. */
	NOTE_BUSY,
	NOTE_ASKED,
	DNAT_TO_MIRROR,
	REFLECT,
	SET_SPORT, /* takes an enum port, as does SET_DPORT */
	SET_DPORT,
	RESTORE_SPORT,
	SET_SADDR,        /* takes OVERLAY_IP or VISITOR */
	SET_RELAY_TARGET, /* readdresses a relayed WireGuard packet to its target node */
	/* Matches and statements that take their values from the instance. */
	ITS_PORTS,
	ITS_SHARE, /* matches one in `number` packets, at random */
	FITS_ITS_MTU,
	DNAT_TO_IT,
	REJECT,
	FORWARD_TO_IT, /* takes IP_SADDR or IP_DADDR, whichever has the instance's address */
	COPY_TO_IT,
	COPY_TO_AGENT, /* takes the most packets per second; the others do not match */
	SET_MACS,      /* prepares a copy for the instance's group */
	/* Matches and statements for recording flows. Each takes an enum ruleset_set. */
	FLOW_IN,
	LIMIT_BY_SADDR,
	LIMIT_BY_DADDR,
	REPORT_FLOW,
	SAMPLE,
};

enum { IS = NFT_CMP_EQ, NOT = NFT_CMP_NEQ, STEPS_MAX = 7 };

struct step {
	uint8_t keyword;
	uint32_t operand;
	uint8_t op; /* IS (the default) or NOT, which negates a match */
	unsigned when;
	const char *name; /* of a chain or set */
};

/* ---- the lists for which rows are repeated */

/* Each list fills in what its rows use. */
struct instance {
	struct ip_prefix prefix;  /* if it is set, it also decides the family of a rule or set */
	char name[NFT_NAME_SIZE]; /* for ITS_DEVICE and an ingress chain, that of the device */
	uint32_t number, group, mtu, to_ifindex;
	struct port_range ports;
	struct address_list pods; /* the elements of a set */
};

struct instances {
	size_t n, cap;
	struct instance *items;
};

typedef void (*row_list)(const struct ruleset_settings *settings, struct instances *list);

/* These return the new instance, which is valid until the next one is added. */
struct instance *instances_add(struct instances *list, struct instance instance);
struct instance *instances_add_prefix(struct instances *list, struct ip_prefix prefix);
struct instance *instances_add_pods(struct instances *list, struct address_list pods);
struct instance *instances_add_device(struct instances *list, const char *device);
/* Fills in a pattern's * or #, and appends `ending`. */
const char *instance_name(char ret[static NFT_ITEM_NAME_SIZE], const char *pattern,
			  const struct instance *it, const char *ending);

/* The lists that more than one file uses. */
void rules_each_inside(const struct ruleset_settings *settings, struct instances *list);
void rules_each_client_with_exit(const struct ruleset_settings *settings, struct instances *list);
void rules_each_open_range(const struct ruleset_settings *settings, struct instances *list);
void rules_each_hub(const struct ruleset_settings *settings, struct instances *list);
void rules_each_far_end(const struct ruleset_settings *settings, struct instances *list);
void rules_each_scope(const struct ruleset_settings *settings, struct instances *list);
void rules_each_sender(const struct ruleset_settings *settings, struct instances *list);

/* Runs the loop body with `len` 4, and again with 16 if pods have IPv6. */
#define FOR_EACH_FAMILY(len, settings) \
	for (uint8_t len = 4; len <= ((settings)->range6.len > 0 ? 16 : 4); len += 12)

/* ---- subjects; each of their arrays ends with an empty row */

struct row {
	const char *chain, *comment;
	unsigned when;
	struct step steps[STEPS_MAX];
	row_list each;
};

struct chain_row {
	struct ruleset_chain_kind kind;
	unsigned when; /* these conditions apply to the chain's rules too */
	row_list each;
};

/* A set of pods' addresses. The name of its IPv6 version ends in 6. */
struct set_row {
	const char *name;
	unsigned when;
	row_list each;
};

#define PART(name)  (1u << NFT_PART_##name)
#define NAT_PARTS   (PART(CONNTRACK) | PART(NAT) | PART(ADDRESS_NAT))
#define FRONT_PARTS (NAT_PARTS | PART(CT_LABEL) | PART(FIB))

struct subject {
	const char *prefix; /* the names of all its chains and sets begin with this */
	const char *title;
	/* A kernel that lacks one of these parts gets none of the subject's rules, because half of
	 * them might let through what the others refuse. */
	unsigned needs;
	const struct row *rows;
	const struct set_row *sets;
	const struct chain_row *chains; /* those without a hook */
};

extern const struct subject rules_pods, rules_routes, rules_nodes, rules_front, rules_exit,
	rules_publish, rules_clients, rules_multicast, rules_flows;
extern const struct subject *const subjects[SUBJECTS];
extern const struct chain_row base_chains[];

/* Translates a row for one instance and one address length, and visits the rule. */
void steps_visit_rule(const struct row *row, const struct instance *it, uint8_t len,
		      const struct ruleset_settings *settings, nft_rule_visit visit, void *arg);
