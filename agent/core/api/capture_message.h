/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The part of message.h for `weftctl trace` (protocol.md 2.15). Its enums have the protocol's
 * numbers. */
#include "core/api/k8s_objects.h"

enum { CAPTURE_NAME_MAX = 64, CAPTURE_RULE_MAX = 120, CAPTURE_TEXT_MAX = 250 };

enum packet_verdict {
	PACKET_IS_UNSEEN,
	PACKET_IS_SEEN,  /* at the first hook, and at no last one so far */
	PACKET_IS_LEFT,  /* it has passed all rules on its way to a device */
	PACKET_IS_LOCAL, /* ... or to a socket of the node */
	PACKET_IS_DROPPED,
	PACKET_VERDICT_COUNT,
};

/* What one kernel did with one packet. The strings are untrusted: other programs and nodes set
 * them. */
struct packet_trace {
	enum packet_verdict verdict;
	struct flow first, last;     /* its header at these hooks; NAT makes them differ */
	char in[IFNAME_LEN_MAX + 1]; /* empty: the node sent it */
	char out[IFNAME_LEN_MAX + 1];
	/* DROPPED */
	char family[8], table[CAPTURE_NAME_MAX + 1], chain[CAPTURE_NAME_MAX + 1];
	uint64_t handle;                    /* of the rule; 0: the chain's policy */
	char comment[CAPTURE_TEXT_MAX + 1]; /* the rule's; or the policies, if `by_policy` */
	bool by_policy;
	/* The rule as text. "..." stands for expressions that Weft cannot print. */
	char rule[CAPTURE_RULE_MAX + 1];
	char base_chain[CAPTURE_NAME_MAX + 1]; /* the chain with a hook that has led to `chain` */
	bool met_ufw;                          /* ... by way of ufw's rules */
	bool rule_is_partial;                  /* `rule` leaves something out */
	bool tests_port;    /* the rule has a condition on the destination port */
	bool excludes_port; /* ... which is negated */
};

enum route_lookup_state {
	ROUTE_LOOKUP_NONE, /* the address is the node's own, or nothing is known */
	ROUTE_LOOKUP_REACHABLE,
	ROUTE_LOOKUP_NO_ROUTE,
	ROUTE_LOOKUP_REFUSED, /* there is a route, but not for packets of this sender */
	ROUTE_LOOKUP_DOWN,
	ROUTE_LOOKUP_NO_NEIGHBOUR,
	ROUTE_LOOKUP_NO_ENTRY,    /* the tunnel's forwarding entry */
	ROUTE_LOOKUP_NO_UNDERLAY, /* the route of the tunnel packet */
	ROUTE_LOOKUP_STATE_COUNT,
};

/* The result of looking up an address in one kernel's route, neighbour and FDB tables. */
struct route_lookup {
	enum route_lookup_state state;
	char device[IFNAME_LEN_MAX + 1];
	struct ip neighbour, remote; /* remote: the tunnel's other end */
	uint32_t mtu;
};

enum capture_step {
	CAPTURE_UNKNOWN,
	CAPTURE_ASK,
	CAPTURE_STOP,
	CAPTURE_RUNS,  /* the rules are installed; sent again for each new verdict */
	CAPTURE_ENDED, /* the answer to STOP */
	CAPTURE_REFUSED,
	CAPTURE_JUDGE, /* `weftctl policy explain` asks about `flow`; nothing is captured */
	CAPTURE_JUDGED,
	CAPTURE_STEP_COUNT,
};

struct peer_ruling {
	enum verdict verdict;
	enum ruling_reason reason;
	char text[CAPTURE_TEXT_MAX + 1];
	char pod[POD_NAME_MAX + 1]; /* at the end that this direction protects; or empty */
};

struct capture_message {
	uint32_t number; /* the asker's */
	enum capture_step step;
	struct flow flow;                   /* ASK; protocol 0: any */
	struct packet_trace packet, tunnel; /* one of the flow; a tunnel packet with one inside */
	bool legacy;                     /* iptables-legacy has tables, whose verdicts are unseen */
	bool lossy;                      /* some of the kernel's reports were lost */
	char text[CAPTURE_TEXT_MAX + 1]; /* REFUSED: one clause */
	struct route_lookup onward, back; /* to the flow's receiver, to its sender */
	bool yields;                      /* ASK: no operator waits for this capture */
	bool send;   /* ASK: the node that has the client's address sends packets */
	bool answer; /* ASK: `flow` leads back to the client, and its port is the source port */
	struct peer_ruling rulings[DIRECTIONS]; /* JUDGED */
};

/* Turns a flow into that of its answers, and back. */
static inline struct flow flow_turned_if(bool turn, struct flow flow)
{
	return turn ? (struct flow){ flow.to, flow.from, flow.protocol, flow.port } : flow;
}
