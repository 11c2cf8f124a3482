/* SPDX-License-Identifier: Apache-2.0 */
/* What weftd and weftctl share about the move from Weave Net (docs/migrate/weave.md). */
#pragma once

/* The protocol's numbers. */
enum migration_stage {
	MIGRATION_UNKNOWN,  /* the agent cannot read its links or files */
	MIGRATION_NONE,     /* the node has neither Weave's bridge nor its configuration in use */
	MIGRATION_WEAVE,    /* new pods go to Weave */
	MIGRATION_SWITCHED, /* new pods go to Weft, and Weave's bridge is still there */
	MIGRATION_BLOCKED,  /* the bridge is there; the first file is neither Weave's nor Weft's */
	MIGRATION_STAGES,
};

/*
 * While this file is in the runtime's directory, the node is switched. Weave's own file must stay:
 * its pod would write it again at each start. This name sorts before Weave's, and behind Multus'.
 *
 * It has Weft's plugins under the name of Weave's network. containerd deletes a pod with the
 * configuration of that moment, and portmap finds a pod's rules by the network's name. With another
 * name the old rules would stay, and send the hostPort to an address that is gone.
 */
#define MIGRATION_CONF_NAME "00-switch-to-weft.conflist"
#define MIGRATION_NETWORK   "weave"
