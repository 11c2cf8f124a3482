/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows a simulated packet through another program's rules: the first of a TCP connection between
 * pods of two nodes, or one to a port of Weft (ports.c). Counters would need traffic to
 * show a fault and its hint, and would cost every packet some time.
 *
 * We understand what Docker, ufw, firewalld and kube-proxy write, and not everything. A condition
 * that we do not understand counts in the packet's favour, so that a drop is certain.
 */
#include <netinet/in.h>

#include "base/firewall_hint.h"
#include "io/firewall/chain.h"

/* A range of pods, in network order. */
struct firewall_range {
	uint8_t nfproto;
	uint32_t len;       /* of an address */
	uint32_t source_at; /* in the IP header; the destination follows */
	uint8_t first[16], mask[16];
};

enum { FIREWALL_RANGE_MAX = INET6_ADDRSTRLEN + 4 };

struct firewall_range firewall_range_of(const struct firewall_want *want, size_t family);
void firewall_range_text(char text[static FIREWALL_RANGE_MAX], const struct firewall_want *want,
			 size_t family);

enum { FIREWALL_PORT = 47111 }; /* an arbitrary port that no known service uses */

struct firewall_walk {
	struct firewall_range range;
	char in[IFNAME_LEN_MAX + 1], out[IFNAME_LEN_MAX + 1];
	uint32_t in_index, out_index;
	uint8_t protocol;
	bool untracked; /* conntrack ignores the packet; otherwise its state is new */
	uint16_t port;  /* the destination port */
	uint16_t source_type, destination_type; /* XT_ADDRTYPE_...; 0: not known */
	uint8_t addresses[32];                  /* source, then destination */
	uint32_t rules_left;                    /* the evaluation gives up at 0 */
	bool met_ufw;
};

/* With `leaving`, the packet goes from a pod into the tunnel; otherwise from the tunnel to a
 * pod. */
void firewall_walk_init(struct firewall_walk *walk, const struct firewall_want *want, size_t family,
			bool leaving);

enum {
	FIREWALL_DEPTH_MAX = 16, /* of jumps, as in nftables */
	FIREWALL_RULES_MAX = 10000,
};

enum firewall_match { FIREWALL_NO, FIREWALL_MAYBE, FIREWALL_YES };
enum firewall_verdict { FIREWALL_NEXT, FIREWALL_RETURN, FIREWALL_PASS, FIREWALL_DROP };

/* Returns the effect of a rule. If the rule only may match, it never drops the packet. */
enum firewall_verdict firewall_apply(enum firewall_match matched, enum firewall_verdict verdict);

/* These evaluate the extensions that iptables-legacy and iptables-nft share. */
enum firewall_match firewall_xt_match(const struct firewall_walk *walk,
				      const struct xt_extension *match);
enum firewall_verdict firewall_xt_target(const char *name);

/* ---- eval_nft.c */

bool firewall_nft_drops(struct netlink *nl, const struct firewall_chain *chain,
			struct firewall_walk *walk);

/* ---- eval_legacy.c */

/* A table of iptables-legacy, as the kernel gives it. */
struct firewall_legacy {
	size_t size;
	uint8_t *entries;       /* the caller frees them; NULL: no table */
	uint32_t first, policy; /* offsets of the chain at one hook */
};

/* Does a table exist whose name begins with `prefix`? */
bool firewall_legacy_has(size_t family, const char *prefix);
/* Neither loads a module nor creates the table. */
void firewall_legacy_read(size_t family, const char *name, unsigned hook,
			  struct firewall_legacy *ret);
/* Reads a table of at most `max` bytes through an IP socket. The caller frees *ret, also after a
 * failure. -EAGAIN means that another program has replaced the table meanwhile. */
struct ipt_getinfo;
int xt_table_read(int fd, int level, const char *name, size_t max, struct ipt_getinfo *info,
		  uint8_t **ret, struct err *err);
bool firewall_legacy_drops(const struct firewall_legacy *table, struct firewall_walk *walk);

/* ---- packets between agents (ports.c) */

/*
 * Finds the chain of another program that drops packets between agents, for `weftctl doctor`. It
 * reads the rules, so it needs neither traffic nor an agent.
 */

/* The first packet of a connection between this host and another. */
struct firewall_packet {
	bool outbound;
	bool forwarded;   /* inbound to the pod `here`; only prerouting is evaluated */
	bool untracked;   /* our table hides the tunnel's packets from conntrack */
	uint8_t protocol; /* IPPROTO_TCP or IPPROTO_UDP */
	uint16_t port;    /* the destination port */
	struct ip here, there;
	uint32_t ifindex;
	char dev[IFNAME_LEN_MAX + 1];

	/* The result is a chain that is certain to drop the packet. */
	enum hint_tool tool; /* HINT_UNKNOWN: there is none */
	struct firewall_chain chain;
};

int firewall_ports_check(struct netlink *nl, struct firewall_packet *packets, size_t n,
			 struct err *err);
