/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * A model of the transports in all kernels (protocol.md 3.13), for the worlds that ask for it. A
 * pass comes late, and installs the last want as a whole. A WireGuard packet passes if each device
 * has the other's present key. Handshakes, nftables and half a pass are not modelled: guests have
 * them.
 *
 * Three rules are checked after each pass:
 *   E1  a pair that must be encrypted gets no new readable route, and is not unsealed
 *   E2  while `lossless` is set, pods' packets pass between all nodes
 *   E3  while `all_sealed` is set, no node sends or accepts readable packets
 *
 * E1 is also broken if an agent dials an overlay address while its host has no device.
 */
#include "core/api/action.h"
#include "core/api/event.h"
#include "world.h"

/* What one kernel has for one peer. */
struct wg_way {
	bool routed, sealed, standby;
	enum transport transport;
	struct prefix run;
	struct want_wg_peer wg;
	uint32_t hop;
};

struct wg_host {
	enum encrypt_rule rule; /* of the next start */
	enum encrypt_rule running;
	int64_t running_since_ms; /* with this rule */
	struct ip_prefix trusted;
	bool no_module, blocked; /* by its firewall */
	bool up;
	struct wg_pk pk;
};

struct wireguard {
	bool lossless, all_sealed;
	uint32_t pass_ms;        /* at most, from a want to its pass */
	struct wg_host *hosts;   /* owned */
	struct wg_way *nexthops; /* owned; n_nodes squared, from * n + to */
};

struct node;

void wireguard_begin(struct world *world);
void wireguard_begin_for_all(struct world *world); /* with the rule `all` on each node */
void wireguard_free(struct wireguard *wireguard);
struct wg_host *wireguard_host(const struct world *world, const struct node *node);
struct wg_way *wireguard_way(const struct world *world, const struct node *from,
			     const struct node *to);

/* These do nothing in a world without the model. */
/* Fills in the flags, and the routes, which the caller frees. */
void wireguard_agent_starts(struct world *world, const struct node *node, struct config *settings,
			    struct start *start);
void wireguard_pass(struct world *world, const struct node *node, struct kernel_report *report);
void wireguard_dials(struct world *world, const struct node *node); /* an overlay address */
void wireguard_host_died(struct world *world, const struct node *node);
/* The transport on which this packet arrives; TRANSPORT_NONE: it is lost. */
enum transport wireguard_carries(const struct world *world, const struct node *from,
				 const struct node *to, enum datagram_via leaves_by);
