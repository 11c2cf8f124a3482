/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder finds and removes what Weave Net leaves on a node. `weftctl doctor` counts those
 * objects with the same code that removes them for `weftctl migrate clean`.
 *
 *   links.c       the bridge, its ports and the Open vSwitch datapath
 *   masquerade.c  the one iptables rule that must be switched off
 *   files.c       the CNI configuration, the CNI programs and the database
 *   sweep.c       runs those three in order, to count or to remove
 *   clean.c       `weftctl migrate clean`: refuses while Weave is in use, or else runs a sweep
 *   router.c      asks a running Weave for its status
 *   migration.c   how far this node has moved to Weft
 *
 * Each step looks for what is left to do, and takes an object that another process has just removed
 * as done. So a cleaning may be killed and repeated, or run twice at once. Nothing here touches an
 * object of Weft's, and a running agent need not know of it.
 *
 * Weave's iptables rules, ipsets and IPsec policies stay until the next reboot. They match only
 * packets of Weave's bridge or ports, with one exception (masquerade.c).
 *
 * Works in the current network namespace. Removing needs CAP_NET_ADMIN; counting does not.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "core/api/types.h"
#include "io/netlink/netlink.h"
#include "weft/migration.h"

struct log;

#define WEAVE_BRIDGE    "weave"
#define WEAVE_STATE_DIR "/var/lib/weave"

/* Borrowed, and none is NULL. */
struct weave_paths {
	const char *root; /* a prefix for Weave's usual paths; "" on the host itself */
	/* Searched besides the usual ones; "": none. */
	const char *cni_conf_dir;
	const char *cni_bin_dirs; /* DIR or DIR,DIR, as in WEFT_CNI_BIN_DIR */
};

/* In the order of removal. */
enum weave_part {
	WEAVE_CONF,
	WEAVE_LINKS,
	WEAVE_MASQUERADE,
	WEAVE_FILES, /* CNI programs and database */
	WEAVE_PARTS,
};

struct weave_inventory {
	uint32_t n[WEAVE_PARTS], total;
	uint32_t pods;       /* links of pods, and any other port of the bridge */
	char pod[16];        /* the name of one of those links */
	bool pods_unknown;   /* the links cannot be read */
	bool may_masquerade; /* a removal could not switch off Weave's nat chain */
	struct err unseen;   /* the first failure; code 0: none */
};

/* ---- router.c */

/* Does a weaver answer on 127.0.0.1:6784, hang there, or hold its database? Takes 2 s at most. */
bool weave_router_runs(const struct weave_paths *places);
/* Returns true if Weave's router has a password, or does not answer within 2 s. */
bool weave_router_may_encrypt(void);
/* Returns the number of hosts in Weave's network, or 0 if it is not known. Takes 2 s at most. */
size_t weave_router_count_peers(void);

/* ---- sweep.c */

/* Changes nothing, and leaves out WEAVE_MASQUERADE. */
void weave_sweep_count(const struct weave_paths *places, struct weave_inventory *ret);

/* Logs each object that it has removed, and each failure. Goes on after a failure, but then keeps
 * WEAVE_FILES, so that weave_sweep_count() does not take the node for clean. The caller has checked
 * that Weave does not run. Without `force` it stops before the links if a pod may need them. */
void weave_sweep_remove(const struct weave_paths *places, bool force, struct log *log,
			struct weave_inventory *ret);

/* ---- migration.c */

/*
 * Reads how far this node has moved from Weave Net, for the agent's queries and for doctor/.
 * Nothing of it is stored: it follows from Weave's bridge and from the runtime's directory.
 */

#define MIGRATION_WEAVE_RANGE ((struct prefix){ 0x0a200000, 12 }) /* Weave's default */

struct migration {
	enum migration_stage stage;
	uint32_t pods;       /* on Weave's bridge */
	struct prefix range; /* Weave's, by the bridge's address; length 0: it has none */
};

/* `first` comes from cni_install_first(). If it is NULL, the stage is unknown; that is no error. */
int migration_read(struct netlink *nl, const char *first, struct migration *ret, struct err *err);
/* Is that the name of one of Weft's two CNI configurations? */
bool migration_is_wefts(const char *file);
/* A free range for Weft: the other half of the next wider prefix, so that kube-proxy's one
 * clusterCIDR can hold both. Length 0: that half is in use here, or too large. */
struct prefix migration_range_beside(struct netlink *nl, struct prefix weave);
