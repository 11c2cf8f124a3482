/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Commits a transaction of ruleset.c. While anybody listens, the kernel makes a notification of 4
 * KiB for each element, which costs four times as much as the element. So for a large transaction
 * our monitor stops listening. The ruleset's generation shows whether another program acted
 * meanwhile.
 */
#include "io/netlink/netlink.h"

/* Like nft_commit(). `monitor` may be NULL. Sets *missed if it may have lost a notification. */
int nft_quiet_commit(struct netlink_batch *batch, struct netlink *monitor, bool *missed,
		     struct err *err);
