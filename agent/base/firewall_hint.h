/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Builds a shell command that lets Weft's traffic through another program's firewall. `weftctl
 * status`, `trace` and `doctor` suggest it to the user, who will run it as root, so it may contain
 * only numbers, addresses and names without special characters.
 *
 * The command inserts a rule ahead of the firewall's other rules. With nft and iptables, the rule
 * lasts until the next reboot; ufw and firewalld save it permanently.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { HINT_MAX = 480 }; /* the buffer size for a command, including the NUL */

/* The program that manages a chain. Docker's chains count as iptables-nft or iptables-legacy. */
enum firewall_hint_tool {
	HINT_UNKNOWN,
	HINT_NFT,
	HINT_IPTABLES, /* iptables-nft */
	HINT_IPTABLES_LEGACY,
	HINT_UFW,
	HINT_FIREWALLD,
	HINT_TOOL_COUNT,
};

/* Identifies a base chain by family, table and name, such as "ip", "filter", "INPUT". All three are
 * ignored for ufw and firewalld, and the family is ignored for iptables. */
struct firewall_hint_chain {
	enum firewall_hint_tool tool;
	const char *family, *table, *name;
};

struct firewall_hint_net {
	uint8_t ip[16];       /* the address in network byte order; host bits are ignored */
	uint8_t ip_len, bits; /* the address length in bytes (4 or 16), and the prefix length */
};

struct firewall_hint_port {
	bool outbound;
	bool tcp, udp;
	uint16_t number;                /* the destination port */
	struct firewall_hint_net peers; /* the subnet of the remote hosts */
};

/* Guesses which firewall program manages an nftables chain. Set `met_ufw` if the chain jumps to
 * another chain whose name begins with "ufw". */
enum firewall_hint_tool firewall_hint_tool_of(const char *family, const char *table,
					      const char *name, bool met_ufw);

/* Returns true if this name of a table, chain or device is safe in a shell command. */
bool firewall_hint_is_plain(const char *name);

/* Widens the subnet just enough to include `ip`. A zeroed subnet becomes that single address.
 * Returns false and changes nothing if the family differs, or if the result would be wider than a
 * /16 (a /48 for IPv6). */
bool firewall_hint_net_widen(struct firewall_hint_net *net, const uint8_t *ip, size_t ip_len);

/* Builds a command that allows traffic between this host and `port->peers` on one port. This
 * function and the next three return false and store "" if they cannot build a safe command, for
 * example because the chain's name contains special characters. */
bool firewall_hint_open_port(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			     const struct firewall_hint_port *port);
/* Builds a command that allows forwarding of packets from the pod range, and of their replies.
 * Outside hosts still cannot connect to pods. */
bool firewall_hint_open_range(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			      const struct firewall_hint_net *range);
/* Builds a command that allows forwarding to the pod range from anywhere, for the visitors of
 * published ports. Weft's own table still drops those of other ports. */
bool firewall_hint_open_pods(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			     const struct firewall_hint_net *range);
/* Builds a command for a prerouting chain, which accepts packets from the pod range that arrive on
 * `device`. If `device` is NULL, it matches the veths of all pods. */
bool firewall_hint_open_device(char ret[static HINT_MAX], const struct firewall_hint_chain *chain,
			       const struct firewall_hint_net *range, const char *device);
