/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The part of table inet weft that maps hostPorts: one map for each family, which the rules
 * in rules.c use. All of it exists only while a pod has a port. A connection's first packet pays
 * one lookup.
 *
 * A key names an address, so a port without hostIP has an element for each address of the node.
 * `fib daddr type local` would be shorter, but with IPVS every Service is local.
 */
#include "io/netlink/hostport.h"
#include "io/netlink/netlink.h"
#include "io/ruleset/elements.h"

/* `maps` points to NFT_HOST_PORTS, which NFT_HOST_PORTS6 follows. */
void nft_ports_want(struct nft_elements *maps, const struct port_mappings *mappings);
/* Fills NFT_PORTS with the ports of agents and tunnels. That set always exists. */
void nft_ports_want_own(struct nft_elements *set, const struct nft_settings *settings);
/* The kernel's elements, sorted. The caller frees them, after a failure too. */
int nft_ports_read(struct netlink *nl, struct port_mappings *ret, struct err *err);
