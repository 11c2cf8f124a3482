/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Reads how far this node has moved from Weave Net, for the agent's surveys and for doctor/.
 * Nothing of it is stored: it follows from Weave's bridge and from the runtime's directory.
 */
#include "core/api/types.h"
#include "io/netlink/netlink.h"
#include "weft/migration.h"

#define MIGRATION_WEAVE_RANGE ((struct prefix){ 0x0a200000, 12 }) /* Weave's default */

struct migration {
	enum migration_stage stage;
	uint32_t pods;       /* on Weave's bridge */
	struct prefix range; /* Weave's, by the bridge's address; length 0: it has none */
};

/* `conf_dir` may be "". If it cannot be read, the stage is unknown, and that is no error. */
int migration_read(struct netlink *nl, const char *conf_dir, struct migration *ret,
		   struct err *err);
/* Is that the name of one of Weft's two CNI configurations? */
bool migration_is_wefts(const char *file);
/* A free range for Weft: the other half of the next wider prefix, so that kube-proxy's one
 * clusterCIDR can hold both. Length 0: that half is in use here, or too large. */
struct prefix migration_range_beside(struct netlink *nl, struct prefix weave);
