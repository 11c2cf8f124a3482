/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the objects that Weave Net creates on a node. The names come from Weave Net 2.8.1:
 * net/bridge.go, net/ipsec, npc/, prog/weave-npc and the script `weave`. */
#include "io/weave/private.h"

/* Weave Net's rule has no other mark than this comment. */
#define CONTROL_PORT_COMMENT "Block non-local access to Weave Net control port"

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

/* ---- iptables, for IPv4 */

const char *const weave_tables[] = { "filter", "nat", "mangle", NULL };

const char *const weave_chains[] = {
	"WEAVE",
	"WEAVE-CANARY",
	"WEAVE-EXPOSE",
	"WEAVE-KUBE-TEST",
	"WEAVE-IPSEC-IN",
	"WEAVE-IPSEC-IN-MARK",
	"WEAVE-IPSEC-OUT",
	"WEAVE-IPSEC-OUT-MARK",
	"WEAVE-NPC",
	"WEAVE-NPC-DEFAULT",
	"WEAVE-NPC-INGRESS",
	"WEAVE-NPC-EGRESS",
	"WEAVE-NPC-EGRESS-ACCEPT",
	"WEAVE-NPC-EGRESS-CUSTOM",
	"WEAVE-NPC-EGRESS-DEFAULT",
	NULL,
};

/* CNI-HOSTPORT-DNAT is left alone. After a migration, its rules for the network "weave" serve
 * Weft's pods. */
const char *const weave_builtin_chains[] = { "INPUT", "FORWARD", "OUTPUT", "POSTROUTING", NULL };

/* Weave's rules in table filter, as xt_rule.c formats them. `weave launch` also accepts port 53
 * from docker0; many operators have the same two rules, so they stay. */
static const struct {
	const char *chain, *conditions, *target;
} rules[] = {
	{ "FORWARD", " -o weave --ctstate NEW --nflog-group 86", "NFLOG" },
	{ "FORWARD", " -o weave", "DROP" },
	{ "FORWARD", " -i weave -o weave", "ACCEPT" },
	{ "FORWARD", " -i weave ! -o weave", "ACCEPT" },
	{ "FORWARD", " -o weave --ctstate RELATED,ESTABLISHED", "ACCEPT" },
	{ "FORWARD", " -i docker0 -o weave", "DROP" },
	{ "INPUT", " -d ADDRESS -i docker0 -p tcp --dport 6783", "DROP" },
	{ "INPUT", " -d ADDRESS -i docker0 -p udp --dport 6783", "DROP" },
	{ "INPUT", " -d ADDRESS -i docker0 -p udp --dport 6784", "DROP" },
	{ "OUTPUT", " ! -p esp --dir out --pol none --mark 0x20000/0x20000", "DROP" },
};

bool weave_list_has_rule(const char *table, const char *chain, const struct xt_rule *rule)
{
	if (weave_list_has(weave_chains, rule->target))
		return true;
	if (strcmp(table, "filter") != 0)
		return false;
	/* We match this rule by its comment, because its port depends on WEAVE_HTTP_ADDR. */
	if (strcmp(rule->comment, CONTROL_PORT_COMMENT) == 0)
		return strcmp(chain, "INPUT") == 0 && strcmp(rule->target, "DROP") == 0;
	for (size_t i = 0; i < ARRAY_SIZE(rules) && !rule->comment[0]; i++)
		if (strcmp(rules[i].chain, chain) == 0 &&
		    strcmp(rules[i].conditions, rule->conditions) == 0 &&
		    strcmp(rules[i].target, rule->target) == 0)
			return true;
	return false;
}

/* ---- ipsets */

/* weave-npc names a set by a SHA-1 in base 85. That has 25 digits, and less than 22 once in 10^7
 * sets. No digit is a hyphen. */
static bool is_hash(const char *text)
{
	size_t len = strlen(text);

	return len >= 22 && strcspn(text, "-,<>&\"'`\\ ") == len;
}

bool weave_list_has_set(const char *name)
{
	static const char *const named[] = { "weaver-no-masq-local", "weave-local-pods",
					     "weave-kube-test", NULL };

	return weave_list_has(named, name) ||
	       (fits("weave-*", name) && is_hash(name + strlen("weave-")));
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
