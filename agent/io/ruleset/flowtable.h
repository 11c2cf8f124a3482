/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads and changes the list of devices of flowtable `fast`, for dataplane/flowtable.c. ruleset.c
 * makes the flowtable, without devices: one device that has just gone would make the kernel reject
 * the whole table.
 */
#include "base/err.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"

/* The kernel dumps a flowtable as one message of at most 32 KiB. It silently omits a longer one,
 * also from `nft list ruleset`. */
enum { NFT_FLOW_DEVICES_MAX = 1500 };

struct nft_devices {
	size_t n, cap;
	char (*names)[IFNAME_LEN_MAX + 1]; /* owned */
};

void nft_devices_add(struct nft_devices *devices, const char *name);
void nft_devices_done(struct nft_devices *devices);

/* Fills an empty list, sorted by name. The caller frees it after a failure, too. */
int nft_flow_read(struct netlink *nl, struct nft_devices *ret, struct err *err);

/* One transaction, or none for two empty lists. Adding a listed device is no error. -ENOENT: the
 * flowtable or one of the devices is gone. */
int nft_flow_change(struct netlink *nl, const struct nft_devices *added,
		    const struct nft_devices *removed, struct err *err);
