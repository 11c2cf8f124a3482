/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Removes everything of Weft from the kernel, for `weftd --reset`, while no agent runs. It
 * recognises Weft's objects by the kernel's state alone (names and kinds of links, aliases of host
 * ends, protocol 87, table inet weft). So an interrupted reset can be repeated, and a node without
 * its files can be reset.
 *
 * Host ends go first, because no pod may send without the table's checks. The table goes last,
 * after its work is done: only the table lists the devices whose forwarding Weft switched on.
 *
 * Works in the current network namespace and needs CAP_NET_ADMIN there.
 */
#include <stdbool.h>
#include <stdint.h>

struct log;

struct kernel_reset {
	bool found;    /* at least one object of Weft existed */
	bool failed;   /* at least one of them could not be removed */
	uint32_t pods; /* that lost their interface */
};

/* Logs what it removed, and what it could not remove. */
void kernel_reset(struct log *log, struct kernel_reset *ret);
