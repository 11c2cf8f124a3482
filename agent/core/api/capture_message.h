/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The messages between peers for `weftctl trace` (protocol.md 2.15), included by message.h. The
 * enum values are part of the wire protocol.
 *
 * The requesting node starts a capture with CAPTURE_ASK and ends it with CAPTURE_STOP. A comment
 * such as "ASK: ..." applies only to messages with that `step`.
 */
#include "core/api/k8s_objects.h"

enum { CAPTURE_NAME_MAX = 64, CAPTURE_RULE_MAX = 120, CAPTURE_TEXT_MAX = 250 };

enum { DISCARD_PORT = 9 }; /* Weft's test packets go there, because no server listens on it */

enum packet_verdict {
	PACKET_IS_UNSEEN,
	PACKET_IS_SEEN,  /* the packet entered netfilter, but its fate is not known yet */
	PACKET_IS_LEFT,  /* passed all rules on its way to an outgoing device */
	PACKET_IS_LOCAL, /* passed all rules on its way to a local socket */
	PACKET_IS_DROPPED,
	PACKET_VERDICT_COUNT,
};

/* What one kernel did with one packet. The strings are untrusted, because they come from other
 * programs' firewall rules and may have been sent by another node. */
struct packet_trace {
	enum packet_verdict verdict;
	/* The packet's header at the first and last hook; NAT may change it. */
	struct flow first, last;
	char in[IFNAME_LEN_MAX + 1]; /* the incoming device; empty if this node sent the packet */
	char out[IFNAME_LEN_MAX + 1];
	bool is_reset; /* TCP's RST flag */
	/* The remaining fields identify the rule that dropped the packet. */
	char family[8], table[CAPTURE_NAME_MAX + 1], chain[CAPTURE_NAME_MAX + 1];
	uint64_t handle; /* the rule's handle; 0 if the chain's default policy dropped it */
	/* The rule's comment or, if `by_policy` is set, the names of the network policies. */
	char comment[CAPTURE_TEXT_MAX + 1];
	bool by_policy;
	/* The rule as text. "..." stands for expressions that Weft cannot print. */
	char rule[CAPTURE_RULE_MAX + 1];
	/* The base chain from which the packet reached `chain`. */
	char base_chain[CAPTURE_NAME_MAX + 1];
	bool met_ufw;         /* the packet passed through ufw's rules on the way */
	bool rule_is_partial; /* the text in `rule` does not show the whole rule */
	bool tests_port;      /* the rule has a condition on the destination port */
	bool excludes_port;   /* the port condition is negated */
	/* The rule, or a jump on the way to it, may have a condition on the source address. */
	bool tests_source;
};

enum route_lookup_state {
	ROUTE_LOOKUP_NONE, /* the address is the node's own, or the lookup could not be made */
	ROUTE_LOOKUP_REACHABLE,
	ROUTE_LOOKUP_NO_ROUTE,
	ROUTE_LOOKUP_REFUSED, /* a route exists, but not for packets from this source */
	ROUTE_LOOKUP_DOWN,    /* the link has no carrier */
	ROUTE_LOOKUP_NO_NEIGHBOUR,
	ROUTE_LOOKUP_NO_ENTRY,    /* the tunnel has no FDB entry for the peer */
	ROUTE_LOOKUP_NO_UNDERLAY, /* the encapsulated packet has no route */
	ROUTE_LOOKUP_STATE_COUNT,
};

/* The result of looking up an address in one kernel's route, neighbour and FDB tables. */
struct route_lookup {
	enum route_lookup_state state;
	char device[IFNAME_LEN_MAX + 1];
	struct ip neighbour, remote; /* the next hop, and the tunnel's remote end */
	uint32_t mtu;
	bool has_filter; /* the device is a pod's veth, with another program's tc filter */
};

enum capture_step {
	CAPTURE_UNKNOWN,
	CAPTURE_ASK,     /* asks the receiver to start a capture */
	CAPTURE_STOP,    /* asks the receiver to end it */
	CAPTURE_RUNS,    /* the capture has started; sent again whenever there is a new result */
	CAPTURE_ENDED,   /* the reply to CAPTURE_STOP */
	CAPTURE_REFUSED, /* the reply to CAPTURE_ASK if the capture cannot start */
	CAPTURE_JUDGE,   /* requests the policy verdicts for `flow`, without capturing anything */
	CAPTURE_JUDGED,  /* the reply to CAPTURE_JUDGE */
	CAPTURE_STEP_COUNT,
};

struct peer_ruling {
	enum verdict verdict;
	enum ruling_reason reason;
	char text[CAPTURE_TEXT_MAX + 1];
	char pod[POD_NAME_MAX + 1]; /* the pod whose policies apply in this direction, or empty */
};

struct capture_message {
	uint32_t number; /* identifies the capture; chosen by the requesting node */
	enum capture_step step;
	struct flow flow; /* ASK: the flow to trace; protocol 0 matches any */
	/* The trace of one packet of the flow, and of one tunnel packet that carries the flow. */
	struct packet_trace packet, tunnel;
	/* The node has iptables-legacy tables. Our trace does not cover them, so they could drop
	 * the packet unseen. */
	bool legacy;
	bool lossy;                       /* some of the kernel's trace messages were lost */
	char text[CAPTURE_TEXT_MAX + 1];  /* REFUSED: the reason */
	struct route_lookup onward, back; /* the routes to the flow's destination and source */
	/* ASK: an automatic capture, which gives way if an operator starts a trace. */
	bool yields;
	/* ASK: the node that initiates the traced connection should generate test packets. */
	bool send;
	/* ASK: trace the replies instead of the requests. `flow` then runs from the server to the
	 * initiator, and its port is the source port. */
	bool answer;
	struct peer_ruling rulings[DIRECTIONS]; /* JUDGED: the policy verdict in each direction */
};

/* If `turn` is set, swaps the flow's source and destination. */
static inline struct flow flow_turned_if(bool turn, struct flow flow)
{
	return turn ? (struct flow){ flow.to, flow.from, flow.protocol, flow.port } : flow;
}
