/* SPDX-License-Identifier: Apache-2.0 */
/* The table of weftd's flags, and a setter for each. A setter sees one value: config.c checks
 * several flags together. */
#include "config/table.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"

enum { RANGE_LEN_MAX = 24 };

/* Continues a help text in the second column of --help. */
#define NEXT_LINE "\n                           "

/* ---- values */

static int parse_u32(const char *text, uint64_t min, uint64_t max, uint32_t *ret, struct err *err)
{
	uint64_t value;
	int result = text_parse_number(text, min, max, &value, err);

	if (result == 0)
		*ret = (uint32_t)value;
	return result;
}

static int parse_port(const char *text, uint16_t *ret, struct err *err)
{
	uint32_t port;
	int result = parse_u32(text, 1, 65535, &port, err);

	if (result == 0)
		*ret = (uint16_t)port;
	return result;
}

/* ---- one function per flag */

int options_set_name(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->name, NAME_LEN_MAX, NAME_LETTERS,
			       "a node name of letters, digits, '-', '_' and '.'", err);
}

static int set_cluster(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->cluster, OPTIONS_CLUSTER_MAX, NAME_LETTERS,
			       "at most 63 letters, digits, '-', '_' and '.'", err);
}

static int set_init(struct options *o, const char *text, struct err *err)
{
	o->init_alone = strcmp(text, "alone") == 0;
	o->init = true;
	if (o->init_alone || text_parse_switch(text, &o->init, NULL) == 0)
		return 0;
	return text_refuse(err, "nothing, or 'alone'", text);
}

static int set_auth(struct options *o, const char *text, struct err *err)
{
	o->auth_none = strcmp(text, "none") == 0;
	if (o->auth_none || strcmp(text, "secret") == 0)
		return 0;
	return text_refuse(err, "'secret' or 'none'", text);
}

/* The error does not quote the value: it may be the secret itself. */
static int set_secret_file(struct options *o, const char *text, struct err *err)
{
	if (text_parse_path(text, o->secret_file, OPTIONS_PATH_MAX, NULL) == 0)
		return 0;
	return err_refuse(err, EINVAL, "expected an absolute path, like " SECRET_FILE);
}

static int set_peers_file(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->peers_file, OPTIONS_PATH_MAX, err);
}

static int set_range(struct options *o, const char *text, struct err *err)
{
	struct prefix range;
	int result = text_parse_prefix(text, &range.ip, &range.len, err);

	if (result < 0)
		return result;
	if (range.len < RANGE_LEN_MIN || range.len > RANGE_LEN_MAX)
		return text_refuse(err, "a range between a /12 and a /24", text);
	if (range.ip >> 24 == 0 || range.ip >> 24 == 127 || range.ip >> 28 >= 14)
		return text_refuse(err, "addresses that pods can have", text);
	o->range.ip = range.ip; /* without padding, which options_compare() would see */
	o->range.len = range.len;
	return 0;
}

static int set_families(struct options *o, const char *text, struct err *err)
{
	o->ipv6 = strcmp(text, "v4,v6") == 0;
	if (o->ipv6 || strcmp(text, "v4") == 0)
		return 0;
	return text_refuse(err, "'v4' or 'v4,v6' (pods always have IPv4, and have it first)", text);
}

static int set_direct(struct options *o, const char *text, struct err *err)
{
	o->direct = strcmp(text, "auto") == 0;
	if (o->direct || strcmp(text, "never") == 0)
		return 0;
	return text_refuse(err, "'auto' or 'never'", text);
}

static int set_v6_prefix(struct options *o, const char *text, struct err *err)
{
	size_t len = strcspn(text, "/");
	struct ip ip = { .len = 16 };
	struct ip_prefix whole;
	char address[64];

	snprintf(address, sizeof(address), "%.*s", (int)len, text);
	if (strcmp(text + len, "/48") != 0 || text_parse_ip6(address, ip.b, NULL) < 0)
		return text_refuse(err, "an IPv6 /48 like fd12:3456:789a::/48", text);
	memcpy(o->v6_prefix.b, ip.b, sizeof(o->v6_prefix.b));
	whole = prefix48_whole(o->v6_prefix);
	if (!ip_eq(&whole.ip, &ip))
		return text_refuse(err, "a prefix with no bits set behind the first 48", text);
	if (ip.b[0] >> 5 != 1 && ip.b[0] >> 1 != 0xfc >> 1)
		return text_refuse(err, "addresses that pods can have: 2000::/3 or fc00::/7", text);
	return 0;
}

static int set_blocks(struct options *o, const char *text, struct err *err)
{
	return parse_u32(text, 1, GRANT_BLOCKS_MAX, &o->blocks, err);
}

static int set_max_blocks(struct options *o, const char *text, struct err *err)
{
	return parse_u32(text, 1, OWN_BLOCKS_MAX, &o->max_blocks, err);
}

static int set_port(struct options *o, const char *text, struct err *err)
{
	return parse_port(text, &o->port, err);
}

static int set_vxlan_port(struct options *o, const char *text, struct err *err)
{
	return parse_port(text, &o->vxlan_port, err);
}

static int set_vni(struct options *o, const char *text, struct err *err)
{
	return parse_u32(text, 1, (1U << 24) - 1, &o->vni, err);
}

static int parse_host_ip(const char *text, struct ip *ret, struct err *err)
{
	struct ip ip = { .len = 16 };
	uint32_t four;

	if (text_parse_ip4(text, &four, NULL) == 0)
		ip = ip_from4(four);
	else if (text_parse_ip6(text, ip.b, NULL) < 0)
		return text_refuse(err, "an address like 192.0.2.7 or 2001:db8::7", text);
	if (!ip_is_host(&ip))
		return text_refuse(err, "an address that other hosts can send to", text);
	*ret = ip;
	return 0;
}

static int set_node_ip(struct options *o, const char *text, struct err *err)
{
	return parse_host_ip(text, &o->node_ip, err);
}

static int set_advertise(struct options *o, const char *text, struct err *err)
{
	return parse_host_ip(text, &o->advertise, err);
}

static int set_iface(struct options *o, const char *text, struct err *err)
{
	size_t len = strlen(text);

	if (len == 0 || len > IFNAME_LEN_MAX || strpbrk(text, "/ \t\n"))
		return text_refuse(err, "a network interface like eth0", text);
	memcpy(o->iface, text, len + 1);
	return 0;
}

static int set_masquerade(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->masquerade, err);
}

static int set_no_masquerade_nodes(struct options *o, const char *text, struct err *err)
{
	bool no = false;
	int result = text_parse_switch(text, &no, err);

	if (result == 0)
		o->masquerade_nodes = !no;
	return result;
}

static int set_open_forward(struct options *o, const char *text, struct err *err)
{
	o->open_forward = strcmp(text, "auto") == 0;
	if (o->open_forward || strcmp(text, "never") == 0)
		return 0;
	return err_refuse(err, EINVAL, "'%.40s' is neither 'auto' nor 'never'", text);
}

static int set_fast_path(struct options *o, const char *text, struct err *err)
{
	o->ebpf = strcmp(text, "ebpf") == 0;
	o->fast_path = o->ebpf || strcmp(text, "auto") == 0;
	if (o->fast_path || strcmp(text, "off") == 0)
		return 0;
	return err_refuse(err, EINVAL, "'%.40s' is not 'auto', 'ebpf' or 'off'", text);
}

static int set_policy(struct options *o, const char *text, struct err *err)
{
	o->policy_off = strcmp(text, "off") == 0;
	if (o->policy_off || strcmp(text, "on") == 0)
		return 0;
	return err_refuse(err, EINVAL, "'%.40s' is neither 'on' nor 'off'", text);
}

static int set_allow_overlap(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->allow_overlap, err);
}

static int set_on_lost(struct options *o, const char *text, struct err *err)
{
	o->keep_lost = strcmp(text, "keep") == 0;
	if (o->keep_lost || strcmp(text, "isolate") == 0)
		return 0;
	return err_refuse(err, EINVAL, "'%.40s' is neither 'isolate' nor 'keep'", text);
}

static int set_data_plane(struct options *o, const char *text, struct err *err)
{
	bool on = true;
	int result = text_parse_switch(text, &on, err);

	o->gossip_only = !on;
	return result;
}

static int set_node_ref(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->node_ref, NODE_REF_MAX, NAME_LETTERS ":/",
			       "at most 64 letters, digits and '-', '_', '.', ':', '/'", err);
}

static int set_kube(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->kube, err);
}

static int set_plain_nodes(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->plain_nodes, err);
}

static int set_reclaim(struct options *o, const char *text, struct err *err)
{
	o->reclaim_manual = strcmp(text, "manual") == 0;
	if (o->reclaim_manual || strcmp(text, "orchestrator") == 0)
		return 0;
	return err_refuse(err, EINVAL, "expected 'orchestrator' or 'manual'");
}

static int set_kube_group(struct options *o, const char *text, struct err *err)
{
	return parse_u32(text, 0, INT32_MAX, &o->kube_group, err);
}

static int set_metrics_address(struct options *o, const char *text, struct err *err)
{
	struct endpoint *at = &o->metrics;

	*at = (struct endpoint){ 0 };
	if (strcmp(text, "off") == 0)
		return 0;
	if (text_parse_endpoint(text, OPTIONS_METRICS_PORT, at->ip, &at->ip_len, &at->port, NULL) ==
	    0)
		return 0;
	return text_refuse(err, "off, or an address with or without a port, like 127.0.0.1:6786",
			   text);
}

static int set_path_metrics(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->path_metrics, err);
}

static int set_cni_bin_dir(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->cni_bin_dir, OPTIONS_PATH_MAX, err);
}

static int set_cni_bin_also(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->cni_bin_also, OPTIONS_PATH_MAX, err);
}

static int set_cni_conf_dir(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->cni_conf_dir, OPTIONS_PATH_MAX, err);
}

static int set_cni_status(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->cni_status, err);
}

static int set_pod_annotations(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->pod_annotations, err);
}

static int set_cni_shim(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->cni_shim, OPTIONS_PATH_MAX, err);
}

static int set_bandwidth(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->bandwidth, err);
}

static int set_host_ports(struct options *o, const char *text, struct err *err)
{
	o->portmap = strcmp(text, "portmap") == 0;
	if (o->portmap || strcmp(text, "weft") == 0)
		return 0;
	return text_refuse(err, "'weft' or 'portmap'", text);
}

static int set_reset(struct options *o, const char *text, struct err *err)
{
	bool yes;

	if (strcmp(text, "watch") == 0)
		o->reset = RESET_WATCH;
	else if (strcmp(text, "force") == 0)
		o->reset = RESET_FORCE;
	else if (text_parse_switch(text, &yes, NULL) == 0)
		o->reset = yes ? RESET_ALL : RESET_NO;
	else
		return text_refuse(err, "nothing, 'force' or 'watch'", text);
	return 0;
}

static int set_clean(struct options *o, const char *text, struct err *err)
{
	if (strcmp(text, "weave") == 0)
		o->clean = CLEAN_WEAVE;
	else if (strcmp(text, "weave,force") == 0)
		o->clean = CLEAN_FORCE;
	else if (strcmp(text, "weave,watch") == 0)
		o->clean = CLEAN_WATCH;
	else
		return text_refuse(err, "'weave', 'weave,force' or 'weave,watch'", text);
	return 0;
}

static int set_host_root(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->host_root, OPTIONS_PATH_MAX, err);
}

static int set_conf(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->conf, OPTIONS_PATH_MAX, err);
}

static int set_state(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->state, OPTIONS_PATH_MAX, err);
}

static int set_run(struct options *o, const char *text, struct err *err)
{
	return text_parse_path(text, o->run, OPTIONS_PATH_MAX, err);
}

static int set_log_level(struct options *o, const char *text, struct err *err)
{
	return log_parse_level(text, &o->log_level, err);
}

static int set_log_time(struct options *o, const char *text, struct err *err)
{
	bool on = false;
	int result = text_parse_switch(text, &on, err);

	if (result == 0)
		o->log_time = on ? LOG_TIME_ON : LOG_TIME_OFF;
	return result;
}

static int set_help(struct options *o, const char *text, struct err *err)
{
	o->help_weave = strcmp(text, "weave") == 0;
	if (o->help_weave)
		return 1;
	return text_parse_switch(text, &o->help, err) < 0 ? -EINVAL : o->help;
}

static int set_version(struct options *o, const char *text, struct err *err)
{
	return text_parse_switch(text, &o->version, err) < 0 ? -EINVAL : o->version;
}

/* ---- the flags */

static const struct flag all_flags[] = {
	{ "name", "NAME", options_set_name, "this node's name in the cluster (the host name)" },
	{ "cluster", "NAME", set_cluster, "agents of other clusters are rejected (weft)" },
	{ "peer", "ADDR[:PORT]", options_add_peers,
	  "another agent; repeat it or use commas for more" },
	{ "peers-file", "FILE", set_peers_file, "more of them, one address a line; may change" },
	{ "init", "[alone]", set_init,
	  "found a new cluster, on one node only, as soon as" NEXT_LINE
	  "every --peer says there is none; 'alone': ask nobody" },
	{ "secret-file", "FILE", set_secret_file,
	  "the cluster's secret, see 'weftctl help secret'" NEXT_LINE "(" SECRET_FILE
	  "; with --kube the Secret weft)" },
	{ "auth", "secret|none", set_auth, "'none', for labs: any host can join (secret)" },
	{ "encrypt", "RULE", options_set_encrypt,
	  "pods' traffic to other nodes, by WireGuard: 'all';" NEXT_LINE
	  "'untrusted': outside --trusted-network; 'prefer':" NEXT_LINE
	  "where it works, and in clear elsewhere; 'off':" NEXT_LINE
	  "only if the other node asks for it (off)" },
	{ "trusted-network", "PREFIX", options_add_trusted,
	  "two nodes inside it need no encryption; repeat it" NEXT_LINE "or use commas for more" },
	{ "range", "PREFIX", set_range, "addresses of all pods (10.32.0.0/12)" },
	{ "direct", "auto|never", set_direct, "skip the tunnel to nodes on the same link (never)" },
	{ "families", "v4|v4,v6", set_families, "the addresses that each pod gets (v4)" },
	{ "v6-prefix", "PREFIX", set_v6_prefix,
	  "the /48 of pods' IPv6 (the cluster's, a random ULA)" },
	{ "blocks", "N", set_blocks, "blocks of 64 addresses that this node starts with (1)" },
	{ "max-blocks", "N", set_max_blocks, "as the keeper, allow a node 1 to 64 blocks (16)" },
	{ "port", "PORT", set_port, "TCP port of peers (6785)" },
	{ "vxlan-port", "PORT", set_vxlan_port, "UDP port of the tunnel (6785); probes: + 2" },
	{ "wireguard-port", "PORT", options_set_wireguard_port,
	  "UDP port of WireGuard; while keys change: + 2" NEXT_LINE
	  "(the tunnel's + 1, which is 6786)" },
	{ "vni", "N", set_vni, "the tunnel's network identifier (6785)" },
	{ "node-ip", "ADDR", set_node_ip, "this node's address, as other nodes reach it" },
	{ "iface", "NAME", set_iface, "use the address of this interface instead" },
	{ "advertise", "ADDR", set_advertise, "behind one-to-one NAT: this node's outer address" },
	{ "masquerade", "on|off", set_masquerade,
	  "pods reach the outside with the node's address (on)" },
	{ "no-masquerade-nodes", "[]", set_no_masquerade_nodes,
	  "but reach other nodes with their own address" },
	{ "open-forward", "WHEN", set_open_forward,
	  "'auto' or 'never' open FORWARD for pods (auto)" },
	{ "fast-path", "MODE", set_fast_path,
	  "auto: pods' established connections bypass all" NEXT_LINE
	  "firewall rules of the host, if the kernel can do it;" NEXT_LINE
	  "ebpf: with weft-fast too; or off (auto)" },
	{ "policy", "on|off", set_policy, "enforce network policies for this node's pods (on)" },
	{ "allow-overlap", "[]", set_allow_overlap,
	  "start even if the host has routes in the range" },
	{ "on-lost", "WHAT", set_on_lost, "'isolate' or 'keep' pods of a lost block (isolate)" },
	{ "data-plane", "on|off", set_data_plane,
	  "'off', for tests: gossip and ledger only, no pods;" NEXT_LINE
	  "one host can run an agent for each --node-ip (on)" },
	{ "node-ref", "TEXT", set_node_ref, "the platform's name for this node" },
	{ "kube", "[]", set_kube, "in Kubernetes: weft-kube brings nodes and ledger" },
	{ "kube-group", "GID", set_kube_group,
	  "weft-kube's group, which may report them (root's)" },
	{ "plain-nodes", "[]", set_plain_nodes, "with --kube: hosts that are no Nodes may join" },
	{ "reclaim", "MODE", set_reclaim,
	  "with --kube: 'manual' leaves a deleted Node its" NEXT_LINE
	  "blocks until 'weftctl forget' (orchestrator)" },
	{ "metrics-address", "ADDR", set_metrics_address,
	  "HTTP probes and /metrics, or 'off' (127.0.0.1:6786)" },
	{ "path-metrics", "[]", set_path_metrics, "/metrics also has series for each probed peer" },
	{ "cni-bin-dir", "DIR", set_cni_bin_dir, "install the CNI program there, as 'weft'" },
	{ "cni-bin-also", "DIR", set_cni_bin_also, "and there too, if that directory exists" },
	{ "cni-shim", "FILE", set_cni_shim, "the CNI program (" SHIM_PATH ")" },
	{ "cni-conf-dir", "DIR", set_cni_conf_dir,
	  "write 10-weft.conflist there when pods can attach" },
	{ "cni-status", "[]", set_cni_status,
	  "offer CNI 1.1.0 there: runtimes send STATUS and GC," NEXT_LINE
	  "and a node without its agent becomes NotReady" },
	{ "pod-annotations", "[]", set_pod_annotations,
	  "any pod may choose by weft/ip and weft/mac" },
	{ "bandwidth", "on|off", set_bandwidth, "runtimes pass on pods' bandwidth limits (on)" },
	{ "host-ports", "PLUGIN", set_host_ports, "who maps hostPorts: weft (default) or portmap" },
	{ "reset", "[force|watch]", set_reset,
	  "remove everything that Weft made on this node;" NEXT_LINE
	  "'force': even the ledger that other nodes need;" NEXT_LINE
	  "'watch': remove nothing, fail when Weft is back" },
	{ "clean", "weave", set_clean,
	  "remove what Weave Net has left on this node;" NEXT_LINE
	  "'weave,force': even if pods still use it;" NEXT_LINE
	  "'weave,watch': remove nothing, fail when it is back",
	  "" },
	{ "host-root", "DIR", set_host_root, "for --clean in a container: the host's / is there",
	  "" },
	{ "conf", "FILE", set_conf,
	  "variables in a file, for 'weftctl reload'; they" NEXT_LINE
	  "win over the environment (none; for the systemd" NEXT_LINE
	  "unit and --reset: " OPTIONS_CONF ")" },
	{ "state", "DIR", set_state, "on disk: identity and logs (/var/lib/weft)" },
	{ "run", "DIR", set_run, "in memory: socket and pods' records (/run/weft)" },
	{ "log-level", "LEVEL", set_log_level, "err, warn, info or debug (info)" },
	{ "log-time", "on|off", set_log_time, "time in each line (on, unless journald reads it)" },
	{ "help", "[weave]", set_help, "print this help, or Weave Net's variables", "" },
	{ "version", "[]", set_version, "print the version", "" },
};

const struct flags options_flags = {
	.program = "weftd",
	.all = all_flags,
	.n = sizeof(all_flags) / sizeof(all_flags[0]),
	.usage_width = 24,
};
