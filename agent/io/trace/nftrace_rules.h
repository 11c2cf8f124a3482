/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Writes table inet weft_trace, which sets nftrace on a few packets of one flow. nftrace.c
 * installs it. It has no chain at the forward hook, so firewall/firewall.c has nothing to look at.
 *
 * The kernel removes it with the socket that made it, also after kill -9. Before Linux 5.12 a table
 * has no owner: there it stays until the next start, and its rules end by a timeout.
 */
#include "core/api/action.h"
#include "io/netlink/netlink.h"

#define NFT_WATCH_TABLE "weft_trace"

/* A rule of the first two kinds of chains marks a packet. The others are empty, and come last. */
enum nft_watch_role {
	NFT_WATCH_PACKET,
	NFT_WATCH_TUNNEL,
	NFT_WATCH_LEFT,
	NFT_WATCH_LOCAL,
	NFT_WATCH_NONE,
};

enum nft_watch_role nft_watch_role_of(const char *chain);

int nft_watch_install(struct netlink *nl, const struct want_watch *want, struct err *err);
/* Removes the table, if there is one that this socket may remove. */
void nft_watch_sweep(struct netlink *nl);
