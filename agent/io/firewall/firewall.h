/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder deals with other programs' firewalls. Docker and ufw set the forward policy to drop,
 * and an accept in Weft's table cannot override a drop in theirs. The agent therefore appends rules
 * for pods to such chains (--open-forward), and reports any chain that still drops pod traffic.
 *
 *   chain.c     finds the chains at a hook, and reads their rules
 *   allow.c     keeps our rules at the end of a forward chain
 *   eval.c      follows a simulated packet, with eval_nft.c and eval_legacy.c for the two formats
 *   ports.c     does that for packets to Weft's own ports, for `weftctl doctor`
 *   firewall.c  runs a pass, and describes a drop together with the command that fixes it
 *
 * ruleset/ runs the passes. trace/ uses this folder to read rules.
 *
 * A pass, firewall_pass(), checks the rules that we have appended and repairs them.
 */
#include <netinet/in.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/firewall_hint.h"
#include "core/api/config.h"
#include "io/netlink/netlink.h"

/* ---- watching other programs' forward chains (firewall.c) */

struct firewall;
struct log;

enum { FIREWALL_V4, FIREWALL_V6, FIREWALL_FAMILIES };

struct firewall_want {
	bool open;        /* add our rules to chains that drop by default; if false, remove them */
	bool conntrack;   /* the kernel has conntrack */
	bool is_gateway;  /* this node is the gateway of a route to an outside network */
	bool has_targets; /* a local pod is the target of a published port */
	char tunnel[IFNAME_LEN_MAX + 1];
	bool transports; /* pod traffic may use the WireGuard device as well as `tunnel` */
	struct ip_prefix ranges[FIREWALL_FAMILIES]; /* the pod ranges; length 0 if unused */
	/* The outside networks that may connect to pods (--allow-from). The list is not copied, and
	 * is needed only if `open` is set. */
	const struct networks *allowed;
};

struct firewall_report {
	uint32_t sent; /* the number of changes sent to the kernel */
	/* The number of chains in which our rules were missing or no longer last. */
	uint32_t repaired;
};

/* The caller keeps ownership of the log and the socket. */
struct firewall *firewall_new(struct log *log, struct netlink *nl);
void firewall_free(struct firewall *firewall);

void firewall_want(struct firewall *firewall, const struct firewall_want *want);

/* Handles a notification about another program's table. Returns true if a pass is needed. */
bool firewall_notify(struct firewall *firewall, const struct nlmsghdr *message);
/* Schedules a full check. Call this when nftables notifications may have been lost. */
void firewall_invalidate(struct firewall *firewall);
/* Runs the periodic checks. These cover iptables-legacy, which sends no notifications, and nftables
 * tables that change too often to be evaluated after every change. Returns true if firewall_pass()
 * is needed. Sets *legacy_changed if the size of the iptables-legacy filter tables has changed. */
bool firewall_tick(struct firewall *firewall, bool *legacy_changed);

/* Updates our rules in other programs' chains, or does nothing if there has been no change. A
 * failure is logged, and retried after the next tick. */
void firewall_pass(struct firewall *firewall, struct firewall_report *ret);

/* Describes the chain that drops pod traffic, and the command that fixes it. The result is empty if
 * no chain does. */
const struct hint *firewall_error(const struct firewall *firewall);

/* Finds a chain that drops pod traffic, like firewall_error(), but needs no running agent and
 * changes nothing. A chain's default policy of drop is not reported if the agent would override it
 * by appending its own accept rules. */
int firewall_inspect(struct netlink *nl, const struct firewall_want *want, struct hint *ret,
		     struct err *err);

/* Removes our rules from all chains, for `weftd --reset`. Returns 1 if there were any. */
int firewall_reset(struct log *log, struct netlink *nl, struct err *err);

/* ---- reading chains and rules (chain.c) */

/*
 * Finds other programs' nftables chains at a given hook, and reads their rules. Used by the rest of
 * this folder and by `weftctl doctor`.
 */

enum {
	FIREWALL_NAME_MAX = 255,  /* the kernel's limit for table and chain names */
	FIREWALL_CHAINS_MAX = 64, /* the most chains that we examine at one hook */
};

struct firewall_chain {
	uint8_t family; /* NFPROTO_IPV4, NFPROTO_IPV6 or NFPROTO_INET */
	char table[FIREWALL_NAME_MAX + 1], name[FIREWALL_NAME_MAX + 1];
	bool drops;   /* the chain's policy is drop */
	bool dormant; /* the table is dormant, so it sees no packets */
	bool owned;   /* only the program that created its table may change it */
};

struct firewall_chains {
	size_t n, cap; /* netlink_clear_list() requires `n` to be the first member */
	struct firewall_chain *items;
	uint32_t hook; /* the netfilter hook (NF_INET_...), which the caller sets before reading */
};

/* Fills the list with the chains at chains->hook. This can be slow, because it dumps every chain,
 * and kube-proxy may have many thousands. */
int firewall_chains_read(struct netlink *nl, struct firewall_chains *chains, struct err *err);
/* Decodes a message about a chain. Returns false unless the chain is another program's, and filters
 * at this hook. */
bool firewall_chain_parse(const struct nlmsghdr *message, uint32_t hook,
			  struct firewall_chain *ret);

bool firewall_chain_sees(const struct firewall_chain *chain, size_t family);
/* Returns "ip", "ip6" or "inet". */
const char *firewall_chain_family(const struct firewall_chain *chain);
/* Returns true if iptables-nft manages this chain. Our rules must then use its encoding, because
 * iptables refuses to work with a table that has a rule it cannot print. */
bool firewall_chain_is_iptables(const struct firewall_chain *chain);
/* Formats the chain's full name, such as "ip filter FORWARD". */
enum { FIREWALL_TITLE_MAX = 64 };
const char *firewall_chain_title(char text[static FIREWALL_TITLE_MAX],
				 const struct firewall_chain *chain);

/* Calls `visit` for each rule of the chain `name`, which is in the same table as the chain `base`.
 * If the dump has to be repeated, `restart` is called first to discard partial results. */
int firewall_rules_dump(struct netlink *nl, const struct firewall_chain *base, const char *name,
			netlink_visit visit, void (*restart)(void *arg), void *arg,
			struct err *err);

enum { FIREWALL_EXPR_ATTRS = 8 };

struct firewall_expr {
	const struct nlattr *item; /* the current expression; NULL to start iterating */
	char name[16];
	const struct nlattr *at[FIREWALL_EXPR_ATTRS];
};

/* Advances to the next expression in a rule's NFTA_RULE_EXPRESSIONS. Returns false at the end. */
bool firewall_expr_next(const struct nlattr *list, struct firewall_expr *expr);
/* Reads a rule's comment, which nft keeps as user data and iptables-nft as a match. */
void firewall_rule_comment(const struct nlmsghdr *rule, char *text, size_t size);

/* An iptables match or target. `info` points into the data that it was decoded from. */
struct xt_extension {
	char name[32];
	uint32_t revision;
	struct bytes info;
};

/* Decodes a "match" or "target" expression written by iptables-nft. */
struct xt_extension firewall_xt_extension_of(const struct nlattr *const *at);
/* Decodes the match or target at offset `at` in an iptables-legacy table, and returns the offset
 * that follows it. If it does not fit before `end`, returns 0 and sets its name to "?". */
size_t firewall_xt_extension_at(const void *entries, size_t at, size_t end,
				struct xt_extension *ret);

/* ---- appending rules that accept pod traffic (allow.c) */

struct firewall_opening {
	uint32_t had, wanted; /* how many of our rules the chain had, and should have */
	uint32_t sent;        /* the number of messages sent; 0 if nothing had to change */
};

/* Ensures that another program's chain ends with our rules that accept pod traffic. If the chain
 * does not drop by default, or want->open is false, removes those rules instead. */
int firewall_open(struct netlink *nl, const struct firewall_chain *chain,
		  const struct firewall_want *want, struct firewall_opening *ret, struct err *err);

/* ---- simulating a packet (eval.c) */

/*
 * Runs a simulated packet through another program's rules. The packet either opens a TCP connection
 * between pods on two nodes, or goes to one of Weft's ports (ports.c). We simulate because counters
 * would reveal a fault only when there is traffic, and would slow down every packet.
 *
 * The evaluator understands the rules that Docker, ufw, firewalld and kube-proxy write, but not
 * every possible rule. Unknown conditions are resolved in the packet's favour, so a reported drop
 * is certain.
 */

/* The pod range of one address family, in network byte order. */
struct firewall_range {
	uint8_t nfproto;
	uint32_t len;       /* the address length in bytes */
	uint32_t source_at; /* offset of the source in the IP header; the destination follows */
	uint8_t first[16], mask[16];
};

enum { FIREWALL_RANGE_MAX = INET6_ADDRSTRLEN + 4 };

struct firewall_range firewall_range_of(const struct firewall_want *want, size_t family);
void firewall_range_text(char text[static FIREWALL_RANGE_MAX], const struct firewall_want *want,
			 size_t family);

/* The simulated packet's source port, and its default destination port. No known service uses it,
 * so rules for particular services do not match. */
enum { FIREWALL_PORT = 47111 };

struct firewall_walk {
	struct firewall_range range;
	char in[IFNAME_LEN_MAX + 1], out[IFNAME_LEN_MAX + 1];
	uint32_t in_index, out_index;
	uint32_t mark;
	uint8_t protocol;
	bool untracked; /* conntrack ignores the packet; otherwise its state is new */
	uint16_t port;  /* the destination port */
	/* The address types for `iptables -m addrtype` (XT_ADDRTYPE_...), or 0 if unknown. */
	uint16_t source_type, destination_type;
	uint8_t addresses[32]; /* the source address, directly followed by the destination */
	uint32_t rules_left;   /* how many more rules we evaluate before giving up */
	bool met_ufw;
};

/* Sets up a simulated TCP packet between two pods. With `leaving`, it goes from a local pod into
 * the tunnel; otherwise from the tunnel to a local pod. */
void firewall_walk_init(struct firewall_walk *walk, const struct firewall_want *want, size_t family,
			bool leaving);
/* Makes that packet a visitor's, which comes from the internet through the front node. */
void firewall_walk_as_visitor(struct firewall_walk *walk);

enum {
	FIREWALL_DEPTH_MAX = 16, /* the deepest nesting of jumps, as in nftables */
	FIREWALL_RULES_MAX = 10000,
};

enum firewall_match { FIREWALL_NO, FIREWALL_MAYBE, FIREWALL_YES };
enum firewall_verdict { FIREWALL_NEXT, FIREWALL_RETURN, FIREWALL_PASS, FIREWALL_DROP };

/* Returns the effect of a rule with this verdict on the simulated packet. If we cannot tell whether
 * the rule matches (FIREWALL_MAYBE), it never drops the packet, so that we raise no false alarm. */
enum firewall_verdict firewall_apply(enum firewall_match matched, enum firewall_verdict verdict);

/* These apply an iptables match (-m) or target (-j) to the simulated packet. They serve both
 * iptables-legacy and iptables-nft, which use the same format for these extensions. */
enum firewall_match firewall_xt_match(const struct firewall_walk *walk,
				      const struct xt_extension *match);
enum firewall_verdict firewall_xt_target(const char *name);

/* ---- evaluating nftables rules (eval_nft.c) */

bool firewall_nft_drops(struct netlink *nl, const struct firewall_chain *chain,
			struct firewall_walk *walk);

/* ---- evaluating iptables-legacy rules (eval_legacy.c) */

/* An iptables-legacy table, in the kernel's binary format. */
struct firewall_legacy {
	size_t size;
	uint8_t *entries; /* the rules, which the caller frees; NULL if there is no table */
	/* The byte offsets in `entries` of the built-in chain's first rule, and of the final entry
	 * that holds its default policy. */
	uint32_t first, policy;
};

/* Returns true if there is an iptables-legacy table whose name begins with `prefix`. */
bool firewall_legacy_has(size_t family, const char *prefix);
/* Reads the iptables-legacy table `name`, and locates its built-in chain for `hook`. We first check
 * that the table exists, because requesting a missing one would make the kernel load its module and
 * create it. ret->entries is NULL if the table is missing or cannot be read. */
void firewall_legacy_read(size_t family, const char *name, unsigned hook,
			  struct firewall_legacy *ret);
bool firewall_legacy_drops(const struct firewall_legacy *table, struct firewall_walk *walk);

/* ---- packets between agents (ports.c) */

/*
 * Finds the chain of another program that drops packets between agents, for `weftctl doctor`. It
 * reads the rules, so it needs neither traffic nor an agent.
 */

/* The first packet of a connection between this host and another. */
struct firewall_packet {
	bool outbound;
	/* The packet arrives for a pod whose address is `here`. Only prerouting chains are
	 * evaluated. */
	bool forwarded;
	/* The packet comes from a pod whose address is `there`, and leaves through `dev`. Only
	 * forward chains are evaluated. */
	bool from_pod;
	bool untracked;   /* the packet bypasses conntrack, as Weft's tunnel packets do */
	uint8_t protocol; /* IPPROTO_TCP or IPPROTO_UDP */
	uint16_t port;    /* the destination port */
	struct ip here, there;
	uint32_t ifindex;
	char dev[IFNAME_LEN_MAX + 1];

	/* The remaining fields are the result: a chain that is certain to drop the packet. */
	/* The program that manages the chain, or HINT_UNKNOWN if no chain drops the packet. */
	enum firewall_hint_tool tool;
	struct firewall_chain chain;
};

int firewall_ports_check(struct netlink *nl, struct firewall_packet *packets, size_t n,
			 struct err *err);
