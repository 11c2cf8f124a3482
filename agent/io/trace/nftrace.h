/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Follows one packet of a flow, and one tunnel packet that carries such a packet, through all
 * nftables chains of this node, for daemon/capture.c. The kernel reports each rule that a marked
 * packet matches (nftrace_rules.h). Packets that other programs have marked are ignored.
 */
#include "base/bytes.h"
#include "core/api/action.h"
#include "io/netlink/netlink.h"

struct nft_watch_header {
	size_t len;
	uint8_t data[64]; /* untrusted; from the IP header on */
};

struct nft_followed {
	uint32_t id;              /* the kernel's, for this packet; 0: none */
	struct sighting sighting; /* without its flows, which are in these: */
	struct nft_watch_header first, last;
	char out[IFNAME_LEN_MAX + 1]; /* at the last hook so far */
	uint64_t chain;               /* of the filter, if one has dropped it; else 0 */
	enum direction direction;
};

struct nft_watch {
	struct netlink nl, reports;
	struct nft_followed packet, tunnel;
	bool legacy, lossy; /* as in struct watch_message */
};

/* After a failure there is nothing to close. */
int nft_watch_open(struct nft_watch *watch, const struct want_watch *want, struct err *err);
/* Reads without waiting. False: more reports are left. */
bool nft_watch_read(struct nft_watch *watch);
void nft_watch_close(struct nft_watch *watch);
