/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The table of weftd's settings. Each row gives the flag, how its value is parsed and stored, its
 * help text and its default. Values are checked one by one, and check_whole() then checks
 * combinations.
 */
#include "config/config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/text.h"
#include "base/vec.h"
#include "core/api/message.h"

#define NAME_LETTERS TEXT_ALNUM "-_."

/* Continues a help text in the second column of --help. */
#define NEXT_LINE    "\n                            "

#define METRICS_PORT "6786"
#define AUTO_RANGE   "10.32.0.0/12"

/* ---- setters for values that need special parsing */

static int set_name(struct options *o, const char *text, struct err *err)
{
	if (!text_is_node_name(text, NAME_LEN_MAX))
		return text_refuse(err, TEXT_NODE_NAME, text);
	strcpy(o->config.name, text);
	return 0;
}

static int set_cluster(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->config.cluster_name, OPTIONS_CLUSTER_MAX, NAME_LETTERS,
			       "at most 63 letters, digits, '-', '_' and '.'", err);
}

/* Unlike other setters, this does not quote an invalid value in its error. The user may have given
 * the secret itself instead of its path, and it would then end up in the log. */
static int set_secret_file(struct options *o, const char *text, struct err *err)
{
	memset(o->secret_file, 0, sizeof(o->secret_file));
	if (text_parse_path(text, o->secret_file, OPTIONS_PATH_MAX, NULL) == 0)
		return 0;
	return err_refuse(err, EINVAL,
			  "expected an absolute path, like " SECRET_FILE ", of a file with a key "
			  "from 'weftctl secret'");
}

static int set_range(struct options *o, const char *text, struct err *err)
{
	bool is_auto = strcmp(text, "auto") == 0;
	struct prefix range;
	int result = text_parse_prefix(is_auto ? AUTO_RANGE : text, &range.ip, &range.len, err);

	if (result < 0)
		return result;
	if (range.len < RANGE_LEN_MIN || range.len > RANGE_LEN_MAX)
		return text_refuse(err, "a range between a /12 and a /24", text);
	if (range.ip >> 24 == 0 || range.ip >> 24 == 127 || range.ip >> 28 >= 14)
		return text_refuse(err, "addresses that pods can have", text);
	/* Copying the whole struct would also copy its uninitialised padding. On a reload,
	 * options_compare() compares raw bytes, and could then report an unchanged range as
	 * changed. Assign the fields one by one instead. */
	o->config.range.ip = range.ip;
	o->config.range.len = range.len;
	o->config.range_is_auto = is_auto;
	return 0;
}

static int set_families(struct options *o, const char *text, struct err *err)
{
	o->config.ipv6_only = strcmp(text, "v6") == 0;
	o->config.ipv6_first = o->config.ipv6_only || strcmp(text, "v6,v4") == 0;
	o->config.ipv6 = o->config.ipv6_first || strcmp(text, "v4,v6") == 0;
	if (o->config.ipv6 || strcmp(text, "v4") == 0)
		return 0;
	return text_refuse(err, "'v4', 'v6', 'v4,v6' or 'v6,v4'", text);
}

static int set_v6_prefix(struct options *o, const char *text, struct err *err)
{
	struct ip_prefix whole;
	struct ip ip;
	uint8_t len;

	if (!text_parse_network(text, ip.b, &ip.len, &len) || len != 48)
		return text_refuse(err, "an IPv6 /48 like fd12:3456:789a::/48", text);
	memcpy(o->config.v6_prefix.b, ip.b, sizeof(o->config.v6_prefix.b));
	whole = prefix48_whole(o->config.v6_prefix);
	if (!ip_eq(&whole.ip, &ip))
		return text_refuse(err, "a prefix with no bits set after the first 48", text);
	if (ip.b[0] >> 5 != 1 && ip.b[0] >> 1 != 0xfc >> 1)
		return text_refuse(err, "addresses that pods can have: 2000::/3 or fc00::/7", text);
	return 0;
}

static int parse_host_ip(const char *text, struct ip *ret, struct err *err)
{
	struct ip ip;

	if (!text_parse_ip(text, ip.b, &ip.len))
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

static int set_namespace(struct options *o, const char *text, struct err *err)
{
	return text_parse_word(text, o->config.k8s_namespace, sizeof(o->config.k8s_namespace) - 1,
			       TEXT_SMALL "-", "at most 63 lower-case letters, digits and '-'",
			       err);
}

static int set_store(struct options *o, const char *text, struct err *err)
{
	o->config.etcd = true;
	return url_list_parse(text, &o->store, err);
}

static int set_metrics_address(struct options *o, const char *text, struct err *err)
{
	struct endpoint *at = &o->metrics;

	*at = (struct endpoint){ 0 };
	if (strcmp(text, "off") == 0)
		return 0;
	if (text_parse_endpoint(text, (uint16_t)atoi(METRICS_PORT), at->ip, &at->ip_len, &at->port,
				NULL) == 0)
		return 0;
	return text_refuse(err, "off, or an address with or without a port, like 127.0.0.1:6786",
			   text);
}

static int set_cni_bin_dirs(struct options *o, const char *text, struct err *err)
{
	size_t len = strcspn(text, ",");
	const char *second = text[len] ? text + len + 1 : NULL;
	/* One byte longer than the limit, so that an overlong path is rejected rather than
	 * truncated. */
	char first[OPTIONS_PATH_MAX + 2];

	if (second && strchr(second, ','))
		return text_refuse(err, "one directory or two", text);
	snprintf(first, sizeof(first), "%.*s", (int)len, text);
	memset(o->cni_bin_also, 0, sizeof(o->cni_bin_also));
	if (text_parse_path(first, o->cni_bin_dir, OPTIONS_PATH_MAX, err) < 0)
		return -EINVAL;
	return second ? text_parse_path(second, o->cni_bin_also, OPTIONS_PATH_MAX, err) : 0;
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

static int set_log_level(struct options *o, const char *text, struct err *err)
{
	return log_parse_level(text, &o->log_level, err);
}

/* ---- parsing --peer; host names are resolved later, by the agent */

/* Parses NAME or NAME:PORT. The caller has already checked that the text is not an IP address. */
static bool split_name(char *text, struct peer_name *ret)
{
	char *colon = strchr(text, ':');
	uint64_t port;

	if (colon) {
		*colon = '\0';
		if (text_parse_number(colon + 1, 1, UINT16_MAX, &port, NULL) < 0)
			return false;
		ret->port = (uint16_t)port;
	}
	return text_parse_word(text, ret->host, NAME_LEN_MAX, NAME_LETTERS, "", NULL) == 0;
}

/* Returns false if the text is not an IP address. ret->host stays empty if it is an address that we
 * cannot connect to, such as a link-local one. */
static bool split_address(const char *text, struct peer_name *ret)
{
	struct ip ip;

	if (text_parse_endpoint(text, 0, ip.b, &ip.len, &ret->port, NULL) < 0)
		return false;
	if (ip.len == 4 || ip_is_host(&ip))
		text_ip(ret->host, ip.b, ip.len);
	return true;
}

static int add_peer(struct options *o, const char *text, size_t len, struct err *err)
{
	struct peer_name peer = { 0 };
	char one[NAME_LEN_MAX + sizeof(":65535")], shown[sizeof(one)];

	if (o->n_peers == OPTIONS_PEERS_MAX)
		return err_refuse(err, EINVAL,
				  "at most %d peers: a few are enough to find the others",
				  OPTIONS_PEERS_MAX);
	snprintf(one, sizeof(one), "%.*s", (int)len, text);
	memcpy(shown, one, sizeof(shown));
	if (len >= sizeof(one) || (!split_address(one, &peer) && !split_name(one, &peer)))
		return text_refuse(
			err,
			"an address or a name, with or without a port, like 192.0.2.7 or "
			"node1:6785",
			shown);
	if (!peer.host[0])
		return text_refuse(err, "an IPv6 address that is global or unique local", shown);
	*VEC_PUSH(o->peers, o->n_peers, o->cap_peers) = peer;
	return 0;
}

/* `text` is a comma-separated list of addresses or names, each with an optional port. */
static int add_peers(struct options *o, const char *text, struct err *err)
{
	int result = 0;

	while (result == 0 && *text) {
		size_t len = strcspn(text, ",");

		if (len > 0)
			result = add_peer(o, text, len, err);
		text += len + strspn(text + len, ",");
	}
	return result;
}

/* ---- parsing and checking the encryption settings and lists of networks */

static int set_encrypt(struct options *o, const char *text, struct err *err)
{
	for (enum encrypt_rule rule = ENCRYPT_AUTO; rule <= ENCRYPT_ALL; rule++)
		if (strcmp(text, encrypt_rule_name(rule)) == 0) {
			o->config.encrypt = rule;
			return 0;
		}
	return text_refuse(err, "'auto' or 'all'", text);
}

static int add_network(struct networks *list, const char *text, struct err *err)
{
	struct ip_prefix network;
	struct ip first;

	if (!text_parse_network(text, network.ip.b, &network.ip.len, &network.len))
		return text_refuse(err, "a network like 192.0.2.0/24 or 2001:db8::/64", text);
	first = ip_prefix_first(network);
	if (!ip_eq(&first, &network.ip))
		return text_refuse(err, "a network with no host bits set", text);
	if (list->n == NETWORKS_MAX)
		return err_refuse(err, EINVAL, "at most %d networks", NETWORKS_MAX);
	list->items[list->n++] = network;
	return 0;
}

/* `text` is a comma-separated list of prefixes. */
static int add_networks(struct networks *list, const char *text, struct err *err)
{
	int result = 0;

	while (result == 0 && *(text += strspn(text, ","))) {
		size_t len = strcspn(text, ",");
		char one[64];

		snprintf(one, sizeof(one), "%.*s", (int)len, text);
		result = add_network(list, one, err);
		text += len;
	}
	return result;
}

static int add_trusted(struct options *o, const char *text, struct err *err)
{
	return add_networks(&o->config.trusted, text, err);
}

static int add_allowed(struct options *o, const char *text, struct err *err)
{
	return add_networks(&o->config.allowed, text, err);
}

static int add_unmasqueraded(struct options *o, const char *text, struct err *err)
{
	return add_networks(&o->config.unmasqueraded, text, err);
}

/* Checks that WireGuard's UDP port differs from those of the VXLAN tunnel and its probes. The
 * default is the port next to VXLAN's. A fixed default could clash with a VXLAN port that the user
 * has chosen. */
static int check_ports(struct options *o, struct err *err)
{
	uint16_t tunnel = o->config.vxlan_port, probes = probe_port_beside(tunnel);

	if (!o->config.wg_port)
		o->config.wg_port = (uint16_t)(tunnel < UINT16_MAX ? tunnel + 1 : tunnel - 1);
	if (o->config.wg_port == tunnel || o->config.wg_port == probes)
		return err_refuse(err, EINVAL,
				  "--wireguard-port: the tunnel and its probes use UDP %u and %u; "
				  "choose another port",
				  tunnel, probes);
	return 0;
}

/* Checks that --encrypt is consistent with the other settings, and fills in WireGuard's default
 * port. */
static int check_encrypt(struct options *o, struct err *err)
{
	if (o->config.encrypt && o->config.gossip_only)
		return err_refuse(err, EINVAL,
				  "--encrypt and --data-plane=off: there are no packets to "
				  "encrypt; remove one of the two");
	return check_ports(o, err);
}

/* ---- the table of all flags, in the order of --help */

static const struct flag all_flags[] = {
	{ "name", "NAME", set_name,
	  "This node's name, which must be unique in the" NEXT_LINE "cluster. (the host name)" },
	{ "cluster", "NAME", set_cluster,
	  "The cluster's name. Agents with different cluster" NEXT_LINE
	  "names refuse to connect to each other.",
	  .by_default = "weft" },
	{ "peer", "ADDR[:PORT]", add_peers,
	  "The address or host name of another node to connect" NEXT_LINE
	  "to. A few are enough to discover the rest. Separate" NEXT_LINE "several with commas." },
	{ "secret-file", "FILE", set_secret_file,
	  "The file that holds the cluster's secret; see" NEXT_LINE
	  "'weftctl help secret'." NEXT_LINE "(" SECRET_FILE
	  ", or in Kubernetes the Secret weft)" },
	{ "encrypt", "RULE", set_encrypt,
	  "Which pod traffic between nodes to encrypt with" NEXT_LINE
	  "WireGuard. 'auto' encrypts only if either node has a" NEXT_LINE
	  "public address or is behind NAT. 'all' encrypts" NEXT_LINE "between all nodes.",
	  .by_default = "auto" },
	{ "trusted-network", "PREFIX", add_trusted,
	  "A network of public addresses that the encryption" NEXT_LINE
	  "rule 'auto' treats as private. Separate several with" NEXT_LINE "commas." },
	{ "range", "PREFIX", set_range,
	  "The IPv4 range for all pod addresses, from a /12 to" NEXT_LINE
	  "a /24. 'auto' uses kube-proxy's clusterCIDR if" NEXT_LINE
	  "possible, and otherwise " AUTO_RANGE ".",
	  .by_default = "auto" },
	{ "native-routing", "auto|off", FLAG_EITHER(config.native_routing, "off", "auto"),
	  "With 'auto', pod traffic to nodes on the same" NEXT_LINE
	  "Ethernet segment bypasses the tunnel wherever probes" NEXT_LINE "show that this works.",
	  .by_default = "off" },
	{ "relay", "auto|off", FLAG_EITHER(config.uses_relays, "off", "auto"),
	  "With 'auto', pod traffic is relayed through a third" NEXT_LINE
	  "node when the direct path fails.",
	  .by_default = "auto" },
	{ "be-relay", "on|off", FLAG_SWITCH(config.is_relay),
	  "Whether this node relays traffic for nodes that" NEXT_LINE
	  "cannot reach each other directly.",
	  .by_default = "on" },
	{ "families", "LIST", set_families,
	  "The IP versions that pods get: 'v4', 'v6', or for" NEXT_LINE
	  "dual stack 'v4,v6' or 'v6,v4', with the primary one" NEXT_LINE "first.",
	  .by_default = "v4" },
	{ "v6-prefix", "PREFIX", set_v6_prefix,
	  "The /48 prefix for pod IPv6 addresses. (a random" NEXT_LINE
	  "unique local prefix for the cluster)" },
	{ "blocks", "N", FLAG_NUMBER(config.first_blocks, 1, GRANT_BLOCKS_MAX),
	  "How many blocks of 64 pod addresses this node" NEXT_LINE
	  "requests when it joins. It requests more as needed." NEXT_LINE
	  "(4, or 2 if the range is a /16 or smaller)" },
	{ "port", "PORT", FLAG_PORT(config.port),
	  "The TCP port on which agents talk to each" NEXT_LINE "other.", .by_default = "6785" },
	{ "vxlan-port", "PORT", FLAG_PORT(config.vxlan_port),
	  "The UDP port of the VXLAN tunnel, which must be the" NEXT_LINE
	  "same on all nodes. Probes inside the tunnel use this" NEXT_LINE "port plus 2.",
	  .by_default = "6785" },
	{ "wireguard-port", "PORT", FLAG_PORT(config.wg_port),
	  "The UDP port for encrypted traffic between nodes." NEXT_LINE "(the VXLAN port plus 1)" },
	{ "node-ip", "ADDR", set_node_ip,
	  "The local address at which other nodes reach this" NEXT_LINE
	  "node. Set it if Weft picks the wrong one. (detected" NEXT_LINE "automatically)" },
	{ "iface", "NAME", set_iface,
	  "Take this node's address from this network" NEXT_LINE
	  "interface. Ignored if --node-ip is set." },
	{ "advertise", "ADDR", set_advertise,
	  "This node's external address, if it is behind" NEXT_LINE "one-to-one NAT." },
	{ "allow-from", "CIDR", add_allowed,
	  "An external network whose hosts may connect directly" NEXT_LINE
	  "to pod addresses. Separate several with commas." },
	{ "no-masquerade-to", "CIDR", add_unmasqueraded,
	  "An external network that should see pods' own source" NEXT_LINE
	  "addresses instead of the node's. It needs a route" NEXT_LINE
	  "back to the pod range. Separate several with commas." },
	{ "open-forward", "auto|off", FLAG_EITHER(config.open_forward, "off", "auto"),
	  "With 'auto', Weft adds rules that accept pod traffic" NEXT_LINE
	  "if the host's FORWARD chain drops packets by" NEXT_LINE
	  "default, as it does with Docker or ufw.",
	  .by_default = "auto" },
	{ "lock-table", "auto|off", FLAG_EITHER(config.lock_table, "off", "auto"),
	  "With 'auto', Weft locks its nftables table once it" NEXT_LINE
	  "enforces a policy or an exit, so that 'nft flush" NEXT_LINE
	  "ruleset' cannot remove it. This needs Linux 6.9" NEXT_LINE "or later.",
	  .by_default = "auto" },
	{ "fast-path", "auto|off", FLAG_EITHER(ebpf, "off", "auto"),
	  "With 'auto', eBPF speeds up pods' established" NEXT_LINE
	  "connections where it can. They then bypass the" NEXT_LINE
	  "host's firewall rules. 'off' sends every packet" NEXT_LINE "through the firewall.",
	  .by_default = "auto" },
	{ "policy", "on|off", FLAG_EITHER(config.policy_off, "on", "off"),
	  "Whether to enforce network policies for the pods on" NEXT_LINE "this node.",
	  .by_default = "on" },
	{ "names", "on|off", FLAG_SWITCH(config.names),
	  "Whether containers can resolve each other by name." NEXT_LINE
	  "This needs weft-dns. The weftd.conf that is" NEXT_LINE
	  "installed with Weft turns it on.",
	  .by_default = "off" },
	{ "allow-overlap", "on|off", FLAG_SWITCH(config.allow_overlap),
	  "Whether to accept other networks within the pod" NEXT_LINE
	  "range. If not, a new node refuses to start, and a" NEXT_LINE "member warns.",
	  .by_default = "off" },
	{ "data-plane", "on|off", FLAG_INVERTED(config.gossip_only),
	  "For testing only. With 'off', the agent joins the" NEXT_LINE
	  "cluster but serves no pods, so that one host can run" NEXT_LINE
	  "several agents, each with its own --node-ip.",
	  .by_default = "on" },
	{ "store", "URLS", set_store,
	  "The client URLs of an etcd cluster, separated by" NEXT_LINE
	  "commas. To keep the ledger there, set this on all" NEXT_LINE
	  "managers and run 'weftctl leader move store:etcd'." },
	{ "kube", "on|off", FLAG_SWITCH(config.k8s),
	  "Whether the agent runs in Kubernetes, together with" NEXT_LINE
	  "weft-kube. The manifest sets this.",
	  .by_default = "off" },
	{ "kube-group", "GID", FLAG_NUMBER(kube_group, 0, INT32_MAX),
	  "The numeric id of the group that may use the agent's" NEXT_LINE
	  "socket for weft-kube or weft-etcd. (root for" NEXT_LINE
	  "weft-kube; the group weft-etcd for weft-etcd)" },
	{ "namespace", "NAME", set_namespace,
	  "The Kubernetes namespace that Weft runs in, for use" NEXT_LINE
	  "in the kubectl commands that it suggests.",
	  .by_default = "weft" },
	{ "plain-nodes", "on|off", FLAG_SWITCH(config.plain_nodes),
	  "In Kubernetes, whether Linux machines that are not" NEXT_LINE
	  "Kubernetes nodes may also join.",
	  .by_default = "off" },
	{ "metrics-address", "ADDR", set_metrics_address,
	  "The address and port on which to serve /metrics, the" NEXT_LINE
	  "health checks and the web page, or" NEXT_LINE "'off'.",
	  .by_default = "127.0.0.1:" METRICS_PORT },
	{ "path-metrics", "on|off", FLAG_SWITCH(path_metrics),
	  "Whether /metrics includes the path state, round-trip" NEXT_LINE
	  "time and loss for each probed peer.",
	  .by_default = "off" },
	{ "cni-bin-dir", "DIR[,DIR]", set_cni_bin_dirs,
	  "The directory in which to install the CNI plugin," NEXT_LINE
	  "under the name 'weft'. A second directory gets a" NEXT_LINE
	  "copy only if it already exists." },
	{ "cni-shim", "FILE", FLAG_PATH(cni_shim),
	  "The CNI plugin binary to copy into" NEXT_LINE "--cni-bin-dir.",
	  .by_default = SHIM_PATH },
	{ "cni-conf-dir", "DIR", FLAG_PATH(cni_conf_dir),
	  "The directory in which to write the CNI" NEXT_LINE
	  "configuration, 10-weft.conflist, once the node is" NEXT_LINE "ready for pods." },
	{ "cni-status", "on|off", FLAG_SWITCH(cni_status),
	  "Whether the CNI configuration offers CNI 1.1.0." NEXT_LINE
	  "Runtimes then send STATUS and GC requests, and a" NEXT_LINE
	  "Kubernetes node becomes NotReady while its agent is" NEXT_LINE "not running.",
	  .by_default = "off" },
	{ "pod-annotations", "on|off", FLAG_SWITCH(config.pod_annotations),
	  "Whether pods may choose their own addresses with the" NEXT_LINE
	  "annotations weft/ip and weft/mac. If this is on, any" NEXT_LINE "pod can do so.",
	  .by_default = "off" },
	{ "reset", "[force|watch]", set_reset,
	  "Leave the cluster, remove everything that Weft has" NEXT_LINE
	  "created on this machine, and exit. 'force' does so" NEXT_LINE
	  "without leaving first, even on the leader. 'watch'" NEXT_LINE
	  "removes nothing, but keeps running and fails if Weft" NEXT_LINE
	  "is set up here again." },
	{ "conf", "FILE", FLAG_PATH(conf),
	  "A file of settings, which 'weftctl reload' rereads." NEXT_LINE
	  "It overrides the environment. The systemd unit and" NEXT_LINE "--reset use " OPTIONS_CONF
	  "." },
	{ "state", "DIR", FLAG_PATH(state),
	  "The directory for state that must survive a reboot," NEXT_LINE
	  "such as the node's identity and the" NEXT_LINE "ledger.",
	  .by_default = "/var/lib/weft" },
	{ "run", "DIR", FLAG_PATH(run),
	  "The directory for sockets and the record of running" NEXT_LINE
	  "pods. It must be on an in-memory file" NEXT_LINE "system.",
	  .by_default = "/run/weft" },
	{ "log-level", "LEVEL", set_log_level, "How much to log: err, warn, info or debug.",
	  .by_default = "info" },
	{ "help", "[]", FLAG_FINAL(help), "Print this help and exit.", "" },
	{ "version", "[]", FLAG_FINAL(version), "Print the version and exit.", "" },
};

const struct flags options_flags = {
	.help_command = "weftd --help",
	.all = all_flags,
	.n = ARRAY_SIZE(all_flags),
	.usage_width = 25,
};

/* ---- checks of flag combinations */

static int check_advertise(const struct options *o, struct err *err)
{
	if (o->advertise.len && o->node_ip.len && o->advertise.len != o->node_ip.len)
		return err_refuse(
			err, EINVAL,
			"--advertise is an %s address and --node-ip is %s: use the same IP "
			"version for both",
			ip_family_name(o->advertise.len), ip_family_name(o->node_ip.len));
	if (prefix_has(o->config.range, ip_to4(&o->advertise)))
		return err_refuse(err, EINVAL,
				  "--advertise is inside the pods' range %s: give the NAT's "
				  "external address, or choose another --range",
				  text_prefix(TEXT_BUF(PREFIX), o->config.range.ip,
					      o->config.range.len));
	return 0;
}

/* Rejects any other configured path that lies inside `own`, a directory that the unprivileged agent
 * can write. A compromised agent could otherwise gain root by replacing a file such as the CNI
 * plugin, which the container runtime runs as root. */
static int check_outside(const struct options *o, const char *own, struct err *err)
{
	const char *paths[] = { o->conf,        o->secret_file,  o->cni_shim,
				o->cni_bin_dir, o->cni_bin_also, o->cni_conf_dir,
				o->state,       o->run,          NULL };

	for (const char **path = paths; *path; path++)
		if (*path != own && begins_with(*path, own) && strchr("/", (*path)[strlen(own)]))
			return err_refuse(err, EINVAL, "%s is writable by weftd: move %s out of it",
					  own, *path);
	return 0;
}

static int check_whole(struct options *o, const char *hostname, struct err *err)
{
	int result;

	o->config.range_is_open = o->config.k8s;
	if (!o->config.k8s)
		o->config.range_is_auto = false;
	if (o->reset)
		return 0;
	if (!o->config.ipv6 && !prefix48_is_none(o->config.v6_prefix))
		return err_refuse(
			err, EINVAL,
			"--v6-prefix without IPv6: add --families v4,v6, or remove the prefix");
	if (o->config.native_routing && o->config.allow_overlap)
		return err_refuse(
			err, EINVAL,
			"--native-routing=auto and --allow-overlap=on: other hosts' packets would "
			"look like forged ones; remove one of the two");
	if (o->config.etcd && o->config.k8s)
		return err_refuse(
			err, EINVAL,
			"--store and --kube=on: Kubernetes keeps the ledger; remove --store");
	if (!o->config.k8s && !o->secret_file[0])
		strcpy(o->secret_file, SECRET_FILE);
	if (!o->config.name[0] && set_name(o, hostname, NULL) < 0)
		return err_refuse(
			err, EINVAL,
			"--name: the host name '%.80s' is not a valid node name: choose one",
			hostname);
	if (check_outside(o, o->state, err) < 0 || check_outside(o, o->run, err) < 0)
		return -EINVAL;
	result = check_encrypt(o, err);
	return result < 0 ? result : check_advertise(o, err);
}

int options_parse(struct options *ret, char *const *argv, char *const *environment,
		  const char *hostname, struct err *err)
{
	struct options o = { 0 };
	int result = flags_parse(&options_flags, &o, argv, environment, err);

	if (result == 0)
		result = check_whole(&o, hostname, err);
	if (result < 0) {
		free(o.peers);
		return result;
	}
	*ret = o;
	return 0;
}

void options_done(struct options *options)
{
	free(options->peers);
	options->peers = NULL;
	options->n_peers = options->cap_peers = 0;
}
