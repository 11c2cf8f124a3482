/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Home routers and their lines. They translate what leaves a home, and let in only what comes from
 * an endpoint to which that node has sent in the last 30 s. They have no hairpin. IPv6 passes the
 * same filter, but is not translated. */
#include "core/api/types.h"
#include "links.h"
#include "world.h"

enum { HOME_MAPPINGS = 32 };

struct home {
	uint8_t number;        /* 0: the node is public */
	bool has_random_ports; /* another one for each destination */
	/* The router does not filter its own input, so a stranger's packet takes the port. */
	bool tracks_strangers;
	bool has_carrier; /* a second NAT lies behind the router */
	bool has_ipv6;
	bool drops_fragments;
	uint16_t mtu; /* of the line; 0: that of Ethernet */
	struct line {
		uint16_t delay_ms, jitter_ms, loss_per_mille; /* each way */
	} line;                                               /* zeroed: HOME_LINE */
	uint8_t n_moves;
	uint64_t n_fragmented, n_bytes; /* on the line, of WireGuard's port alone */
	struct home_mapping {
		struct endpoint remote;
		int64_t until_ms, stranger_until_ms;
		bool is_displaced; /* it has another port than the usual one */
	} mappings[HOME_MAPPINGS];
};

/* Two of them together stay well below the 1.5% at which a named loss is withdrawn. */
#define HOME_LINE ((struct line){ 15, 6, 2 })

struct node;

/* Of the way between the two: the sum of the homes' lines that it crosses. */
struct line home_line_between(const struct node *a, const struct node *b);

/* Puts the last climate.homes nodes into two homes, in turn. Call it before any agent starts. */
void homes_begin(struct world *world);
/* Whether the host has a route of its own to the address. All routers use one subnet. */
#define HOME_LAN ((struct prefix){ 0xc0a80800, 24 }) /* 192.168.8.0 */
bool home_lan_has(const struct node *node, uint32_t address);
uint32_t home_address_seen_by(const struct node *node, const struct node *other);
struct ip home_ipv6(const struct node *node); /* empty if it has none */
bool home_hides(const struct node *node, const struct node *from);
/* Follows a packet from WireGuard's port. Returns the node whose port it is for, or NULL. */
struct node *home_pass(struct world *world, struct node *from, struct endpoint to,
		       const struct packet *packet, struct endpoint *ret_source);
/* The provider gives the home a new address and prefix. The router forgets all connections. */
void home_move(struct world *world, uint8_t number);
