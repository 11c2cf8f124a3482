/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the objects that Weave Net creates on a node. The names come from Weave Net 2.8.1:
 * net/bridge.go, prog/weave-kube and the script `weave`. */
#include "io/weave/private.h"

#include <fnmatch.h>
#include <string.h>

#include "base/array.h"
#include "io/weave/weave.h"

static bool fits(const char *pattern, const char *name)
{
	return fnmatch(pattern, name, 0) == 0;
}

bool weave_list_has(const char *const patterns[], const char *name)
{
	while (*patterns && !fits(*patterns, name))
		patterns++;
	return *patterns != NULL;
}

/* ---- links */

#define HEX "[0-9a-f]"

static const struct {
	const char *name, *kind;
	enum weave_link role;
} links[] = {
	{ WEAVE_BRIDGE, "bridge", WEAVE_LINK_OWN },
	{ WEAVE_BRIDGE, "openvswitch", WEAVE_LINK_DATAPATH }, /* --no-bridged-fastdp */
	{ "datapath", "openvswitch", WEAVE_LINK_DATAPATH },
	{ "vxlan-6784", "vxlan", WEAVE_LINK_OWN },
	{ "vethwe-bridge", "veth", WEAVE_LINK_OWN },
	{ "vethwe-datapath", "veth", WEAVE_LINK_OWN },
	{ "vethwe-pcap", "veth", WEAVE_LINK_OWN },
	{ "vethwedu", "dummy", WEAVE_LINK_OWN },
	{ "vethwe[pb][lg]?*", "veth", WEAVE_LINK_POD }, /* b: `weave attach-bridge` */
	/* Its plugin for Docker adds nine digits of an endpoint's ID; older versions add five. */
	{ "vethw[lg]" HEX HEX HEX HEX HEX HEX HEX HEX HEX, "veth", WEAVE_LINK_POD },
	{ "vethw[lg]" HEX HEX HEX HEX HEX, "veth", WEAVE_LINK_POD },
};

enum weave_link weave_list_link(const struct rtnl_link *link)
{
	for (size_t i = 0; i < ARRAY_SIZE(links); i++)
		if (fits(links[i].name, link->name) && strcmp(links[i].kind, link->kind) == 0)
			return links[i].role;
	return WEAVE_LINK_NOT;
}

/* ---- files */

const struct weave_files weave_conflists = {
	.dirs = { "/etc/cni/net.d" },
	.names = { "10-weave.conflist", "10-weave.conf" },
};

const struct weave_files weave_programs = {
	.dirs = { "/opt/cni/bin", "/home/kubernetes/bin" },
	.names = { "weave-net", "weave-ipam", "weave-net.tmp", "weave-ipam.tmp", "weave-plugin-*" },
	.symlinks = true,
};

const struct weave_files weave_databases = {
	.dirs = { WEAVE_STATE_DIR },
	.names = { "weave-netdata.db", "weavedata.db" },
};
