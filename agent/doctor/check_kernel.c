/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of `weftctl doctor` for the kernel: forwarding, sysctls, modules, table sizes and
 * WireGuard support. Each check adds findings to the doctor's report, and returns the text to show
 * if it found nothing. */
#include <fnmatch.h>
#include <glob.h>
#include <linux/if.h>
#include <linux/neighbour.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/firewall_hint.h"
#include "doctor/private.h"
#include "doctor/watch.h"
#include "io/firewall/firewall.h"
#include "io/netlink/netlink.h"
#include "weft/net.h"

/* The line of a file that sets a sysctl at boot (sysctl.d(5)). */

struct sysctl_line {
	const char *path; /* the file, or NULL if no file sets the sysctl */
	unsigned number;
	const char *key; /* the sysctl's name in dotted form, such as net.ipv4.ip_forward */
	long value;
};

#define OWN_FILE "/etc/sysctl.d/99-weft.conf"

static void search_file(struct doctor_ctx *ctx, const char *path, const char *const *keys,
			struct sysctl_line *found)
{
	char *rest = doctor_read(ctx, path), *line;

	for (unsigned number = 1; (line = doctor_next_line(&rest)); number++) {
		const char *value = strchr(line, '=');

		if (!value)
			continue;
		line += *line == '-'; /* a leading '-' means "ignore errors" */
		line[strcspn(line, " \t=")] = '\0';
		for (char *c = line; *c; c++)
			*c = *c == '/' ? '.' : *c;
		for (const char *const *key = keys; *key; key++)
			if (fnmatch(line, *key, 0) == 0)
				*found = (struct sysctl_line){ .path = FMT("%s", path),
							       .number = number,
							       .key = *key,
							       .value = strtol(value + 1, NULL,
									       10) };
	}
}

static int compare_names(const void *a, const void *b)
{
	const char *left = *(char *const *)a, *right = *(char *const *)b;
	int order = strcmp(strrchr(left, '/'), strrchr(right, '/'));

	/* Among files with the same name, /etc wins over /run, and /run over /usr. */
	return order ? order : strcmp(left, right);
}

/* Finds the configuration line that sets one of these sysctls at boot. If there are several,
 * returns the one that is applied last. `keys` ends with NULL. */
static struct sysctl_line sysctls_find(struct doctor_ctx *ctx, const char *const *keys)
{
	struct sysctl_line found = { 0 };
	const char *previous = "";
	glob_t files = { 0 };

	if (ctx->in_container)
		return found;
	if (glob("/{etc,run,usr/local/lib,usr/lib}/sysctl.d/*.conf", GLOB_BRACE, NULL, &files) == 0)
		qsort(files.gl_pathv, files.gl_pathc, sizeof(char *), compare_names);
	for (size_t i = 0; i < files.gl_pathc; i++) {
		const char *name = strrchr(files.gl_pathv[i], '/');

		if (name && !streq(name, previous))
			search_file(ctx, files.gl_pathv[i], keys, &found);
		previous = name ? name : "";
	}
	globfree(&files);
	search_file(ctx, "/etc/sysctl.conf", keys, &found);
	return found;
}

/* Returns a command that sets the value now and at each boot. */
static const char *sysctls_set_command(struct doctor_ctx *ctx, const char *setting)
{
	return FMT("sysctl -w %s && echo %s >>" OWN_FILE, setting, setting);
}

enum { FULL_PERCENT = 80, GROWTH_MS = 500, REPAIRS_MANY = 10 };

/* ---- firewall chains that drop forwarded pod traffic */

const char *check_forward(struct doctor_ctx *ctx)
{
	const struct options *options = &ctx->options;
	struct firewall_want want = { .open = options->config.open_forward,
				      .tunnel = WEFT_TUNNEL_NAME,
				      .ranges = { ip_prefix_from4(ctx->range) } };
	struct hint found = { 0 };
	struct err err = { 0 };

	if (!prefix48_is_none(options->config.v6_prefix))
		want.ranges[FIREWALL_V6] =
			ip6_of_blocks(options->config.v6_prefix, ctx->range, ctx->range);
	if (!ctx->status && ctx->why_no_rules)
		return doctor_unseen(ctx, ctx->why_no_rules);
	if (!ctx->status && firewall_inspect(&ctx->netfilter, &want, &found, &err) < 0)
		return doctor_unseen(ctx, FMT_ERR(&err));
	if (!doctor_add_own(ctx, FAULT_FIREWALL) && *found.fact)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("%s", found.fact),
			.code = FAULT_FIREWALL,
			.command = *found.command ? FMT("%s", found.command) : NULL,
		};
	return "no nftables or iptables-legacy chain drops all pod traffic; to check conditional "
	       "rules, use 'weftctl trace'";
}

/* ---- sysctls for forwarding and reverse path filtering */

/* Detects that something turns IP forwarding off. A running agent turns it back on, so the only
 * evidence is then the agent's count of repaired sysctls. */
static void check_forwarding(struct doctor_ctx *ctx)
{
	const char *keys[] = { "net.ipv4.ip_forward", "net.ipv4.conf.all.forwarding",
			       FMT("net.ipv4.conf.%s.forwarding", ctx->underlay.dev), NULL };
	const struct rtnl_link *nic = rtnl_link_named(&ctx->links, ctx->underlay.dev);
	uintmax_t repairs = doctor_repairs(ctx, DRIFT_SYSCTL);
	struct sysctl_line line = sysctls_find(ctx, keys);

	if (!ctx->status && nic && rtnl_link_named(&ctx->links, WEFT_TUNNEL_NAME) &&
	    !nic->inet[IPV4_DEVCONF_FORWARDING])
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("forwarding is off on %s", nic->name),
			.effect = "pods receive no replies from outside the cluster",
			.advice = "the agent enables forwarding when it is running",
			.command = doctor_restart_command(ctx),
		};
	if (repairs > 0 && ctx->in_container)
		doctor_unseen(ctx, DOCTOR_NO_FILES);
	if (repairs > 0 && line.path && line.value == 0)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("line %u of %s sets %s to 0; the agent has repaired %ju "
				    "settings",
				    line.number, line.path, line.key, repairs),
			.effect = "pods lose packets whenever a program applies that file",
			.command = doctor_is_plain_path(line.path)
					   ? FMT("sed -i --follow-symlinks '%us/^/#/' %s",
						 line.number, line.path)
					   : NULL,
		};
	else if (repairs >= REPAIRS_MANY + ctx->links.n)
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = FMT("the agent has repaired %ju forwarding or rp_filter settings "
				    "since it started",
				    repairs),
			.advice = "compare the times in the agent's log with the runs of your "
				  "configuration management",
		};
}

/* Checks whether strict reverse-path filtering drops packets from peers. The kernel uses the larger
 * of the rp_filter values for `all` and for the device. Loopback and dummy devices are skipped,
 * because no packets from peers arrive on them. */
void check_rp_filter(struct doctor_ctx *ctx)
{
	const struct rtnl_link *nic = rtnl_link_named(&ctx->links, ctx->underlay.dev);
	long long all = host_read_number("/proc/sys/net/ipv4/conf/all/rp_filter", -1);
	struct rtnl_route route;

	if (!nic || (nic->flags & (IFF_LOOPBACK | IFF_NOARP)) ||
	    !firewall_hint_is_plain(nic->name) ||
	    (all > nic->inet[IPV4_DEVCONF_RP_FILTER] ? all : nic->inet[IPV4_DEVCONF_RP_FILTER]) !=
		    1)
		return;
	for (const struct doctor_node *node = ctx->nodes; node < ctx->nodes + ctx->n_nodes;
	     node++) {
		const char *keys[] = { "net.ipv4.conf.all.rp_filter",
				       FMT("net.ipv4.conf.%s.rp_filter", nic->name), NULL };
		bool path_works = node->peer && node->peer->path_mtu > 0 && !*node->peer->relay;
		struct sysctl_line line;

		/* Skip a peer whose probes get through, since rp_filter evidently accepts its
		 * packets. The route lookup below ignores source-based routing rules, so it could
		 * find the wrong interface and raise a false alarm. */
		if (node->ip.len != 4 || path_works)
			continue;
		/* A node in another home may have the same address as we do. */
		if (rtnl_find_route(&ctx->route, node->ip, &route, NULL) < 0 ||
		    route.type == RTN_LOCAL || route.oif == nic->ifindex)
			continue;
		line = sysctls_find(ctx, keys);
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("rp_filter is 1 on %s%s, but the route to %s uses another "
				    "interface",
				    nic->name,
				    line.path && line.value == 1
					    ? FMT(" (line %u of %s)", line.number, line.path)
					    : "",
				    FMT_IP(node->ip)),
			.code = FAULT_RP_FILTER,
			.command = sysctls_set_command(ctx, FMT("net/ipv4/conf/%s/rp_filter=2",
								nic->name)),
		};
		return;
	}
}

const char *check_sysctl(struct doctor_ctx *ctx)
{
	struct hint found = { 0 };

	check_forwarding(ctx);
	check_rp_filter(ctx);
	if (!ctx->status && ctx->options.config.ipv6)
		host_check_ipv6(&ctx->route, "", &found);
	if (!doctor_add_own(ctx, FAULT_NO_IPV6) && *found.fact)
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("IPv6: %s", found.fact),
			.code = FAULT_NO_IPV6,
			.command = *found.command ? FMT("%s", found.command) : NULL,
		};
	return "forwarding and rp_filter allow pod traffic";
}

/* ---- kernel modules */

static const char *install_modules_command(struct doctor_ctx *ctx)
{
	const char *system = doctor_read(ctx, "/etc/os-release");

	if (!system || !firewall_hint_is_plain(ctx->host.release))
		return NULL;
	if (strstr(system, "ubuntu"))
		return FMT("apt-get install linux-modules-extra-%s", ctx->host.release);
	if (strstr(system, "debian"))
		return FMT("apt-get install --reinstall linux-image-%s", ctx->host.release);
	return strstr(system, "fedora") ? FMT("dnf install kernel-modules-%s", ctx->host.release)
					: NULL;
}

/* Returns the names of the required modules that are not installed, as a string such as " vxlan
 * nf_tables", or NULL if the host's module lists cannot be read. `extra` is one more module to look
 * for, or NULL. */
static const char *find_missing_modules(struct doctor_ctx *ctx, const char *extra)
{
	const char *const needed[] = { "vxlan", "nf_tables", "nf_conntrack", extra, NULL };
	const char *loadable =
		doctor_read(ctx, FMT("/lib/modules/%s/modules.dep", ctx->host.release));
	const char *built_in =
		doctor_read(ctx, FMT("/lib/modules/%s/modules.builtin", ctx->host.release));
	const char *missing = "";

	if (ctx->in_container || !loadable || !built_in)
		return NULL;
	for (size_t i = 0; needed[i]; i++) {
		const char *file = FMT("/%s.ko", needed[i]);

		if (!strstr(loadable, file) && !strstr(built_in, file) &&
		    !strstr(missing, needed[i]) &&
		    access(FMT("/sys/module/%s", needed[i]), F_OK) < 0)
			missing = FMT("%s %s", missing, needed[i]);
	}
	return missing;
}

static void add_missing_modules(struct doctor_ctx *ctx, const char *missing, const char *effect)
{
	const char *install = install_modules_command(ctx);

	*doctor_add(ctx) = (struct finding){
		.fact = FMT("Linux %s lacks%s", ctx->host.release, missing),
		.effect = effect,
		.advice = install ? NULL : "install this kernel's modules",
		.command = install,
	};
}

/* Checks that the required modules are installed. They need not be loaded, because the kernel loads
 * them on demand. */
static const char *check_module_files(struct doctor_ctx *ctx)
{
	const char *missing = find_missing_modules(ctx, NULL);

	if (ctx->in_container)
		return doctor_unseen(ctx, DOCTOR_NO_FILES);
	if (!missing)
		return doctor_unseen(ctx,
				     FMT("/lib/modules/%s lists no modules", ctx->host.release));
	if (*missing)
		add_missing_modules(ctx, missing, "the agent cannot set up the pods' network");
	return "vxlan, nf_tables and nf_conntrack are available";
}

static bool forbids_module(struct doctor_ctx *ctx, const char *path, const char *name)
{
	char *rest = doctor_read(ctx, path), *line, verb[16], module[16];

	while ((line = doctor_next_line(&rest)))
		if (sscanf(line, "%15s %15s", verb, module) == 2 && streq(module, name) &&
		    (streq(verb, "blacklist") || streq(verb, "install")))
			return true;
	return false;
}

/* Returns the paths of the files in modprobe.d that prevent the module from loading. They form one
 * string with a space before each path, ready to be appended to a command. */
static const char *find_files_against(struct doctor_ctx *ctx, const char *module)
{
	const char *found = "";
	glob_t files = { 0 };

	if (glob("/{etc,run,usr/local/lib,usr/lib}/modprobe.d/*.conf", GLOB_BRACE, NULL, &files))
		return found;
	for (size_t i = 0; i < files.gl_pathc; i++)
		if (doctor_is_plain_path(files.gl_pathv[i]) &&
		    forbids_module(ctx, files.gl_pathv[i], module))
			found = FMT("%s %s", found, files.gl_pathv[i]);
	globfree(&files);
	return found;
}

/* Reports a module that the kernel has failed to load, normally with `modprobe` as the repair. That
 * command fails if the module is not installed, so we then suggest installing it. For a blacklisted
 * module it helps only until the next boot, so we also suggest editing the blacklist. */
static void check_report_module(struct doctor_ctx *ctx, const char *module, const char *fact,
				const char *effect)
{
	struct finding finding = { .fact = fact,
				   .effect = effect,
				   .command = FMT("modprobe %s", module) };
	const char *missing = find_missing_modules(ctx, module);
	const char *files = ctx->in_container ? "" : find_files_against(ctx, module);

	if (missing && *missing) {
		add_missing_modules(ctx, missing, finding.effect);
		return;
	}
	if (*files) {
		finding.fact = FMT("%s: the module is disabled in%s", finding.fact, files);
		finding.command =
			FMT("sed -i -E 's/^\\s*(blacklist|install)\\s+%s(\\s|$)/#&/'%s && %s",
			    module, files, finding.command);
	}
	*doctor_add(ctx) = finding;
}

const char *check_modules(struct doctor_ctx *ctx)
{
	const Weft__Local__Kernel *kernel = ctx->status ? ctx->status->kernel : NULL;

	doctor_add_own(ctx, FAULT_NO_MODULE);
	if (kernel && doctor_claim(ctx, FAULT_NO_VXLAN)) {
		check_report_module(ctx, "vxlan", "the kernel has no VXLAN support",
				    "pods on this node cannot reach other nodes");
	} else if (!kernel || kernel->wanted == 0 || kernel->failed > 0) {
		return check_module_files(ctx);
	}
	return "the kernel supports everything that the agent needs";
}

/* ---- the size limits of the conntrack and neighbour tables */

/* Reads one column of a file in /proc/net/stat, or returns -1 if there is no such column. These
 * files have a line of names, and then one line of hexadecimal numbers per CPU. */
static long long read_statistic(struct doctor_ctx *ctx, const char *file, const char *name,
				bool summed)
{
	char *rest = doctor_read(ctx, FMT("/proc/net/stat/%s", file));
	char *line = doctor_next_line(&rest), *word, *state;
	long long sum = -1;
	size_t column = 0;

	for (word = line ? strtok_r(line, " ", &state) : NULL; word && !streq(word, name); column++)
		word = strtok_r(NULL, " ", &state);
	while (word && (summed || sum < 0) && (line = doctor_next_line(&rest)) && *line) {
		unsigned long value = 0;

		for (size_t i = 0; i <= column; i++)
			value = strtoul(line, &line, 16);
		sum = (sum < 0 ? 0 : sum) + (uint32_t)value;
	}
	return sum;
}

/* A visitor that holds more than this part of a nearly full table is shut out. */
enum { FLOOD_SHARE = 4 };

static bool is_nearly_full(long long used, long long max)
{
	return max > 0 && used * 100 > max * FULL_PERCENT;
}

/* The size of an overflowing table fluctuates around its limit, so 95% counts as full. */
static bool is_full(long long used, long long max)
{
	return max > 0 && used >= max - max / 20;
}

const char *check_conntrack(struct doctor_ctx *ctx)
{
	long long used = host_read_number("/proc/sys/net/netfilter/nf_conntrack_count", -1);
	long long max = host_read_number("/proc/sys/net/netfilter/nf_conntrack_max", -1);
	long long failed = ctx->watch ? 0
				      : read_statistic(ctx, "nf_conntrack", "insert_failed", true);

	if (used < 0 || max < 0)
		return doctor_unseen(ctx, "connection tracking is not active yet");
	if (ctx->watch && (ctx->watch->view.has_visitors ? is_nearly_full : is_full)(used, max))
		conntrack_top_users(ctx->range, ctx->watch->view.prefix6, ctx->result.users,
				    &ctx->result.visitor);
	if (ctx->result.visitor.entries > max / FLOOD_SHARE)
		*doctor_add(ctx) = (struct finding){ .code = FAULT_FLOOD, .fact = "" };
	if (is_nearly_full(used, max) && !doctor_add_own(ctx, FAULT_CONNTRACK))
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("conntrack holds %lld of %lld connections", used, max),
			.code = is_full(used, max) ? FAULT_CONNTRACK : FAULT_NONE,
			.effect = "once the table is full, the kernel drops new connections",
			.advice = ctx->options.config.k8s ? "raise kube-proxy's conntrack.min too: "
							    "it sets this value when it starts"
							  : NULL,
			.command = sysctls_set_command(
				ctx, FMT("net.netfilter.nf_conntrack_max=%lld", 2 * max)),
		};
	if (failed > 0 && poll(NULL, 0, GROWTH_MS) == 0 &&
	    read_statistic(ctx, "nf_conntrack", "insert_failed", true) > failed)
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = "conntrack's counter insert_failed is growing",
			.effect = "some connections lose their first packet, which can delay DNS "
				  "lookups by 5 s",
			.advice = "pods are competing for the same NAT ports; run a DNS cache on "
				  "each node, or reuse connections",
		};
	return FMT("the table holds %lld of %lld connections", used, max);
}

static void count_permanent(void *arg, const struct nlmsghdr *message)
{
	struct rtnl_neigh neigh;

	*(long long *)arg += rtnl_read_neigh(message, &neigh) && (neigh.state & NUD_PERMANENT);
}

static void reset_count(void *arg)
{
	*(long long *)arg = 0;
}

/*
 * Reports a neighbour table that is nearly full. All network namespaces share the table, but only
 * the initial namespace shows its size; elsewhere this returns false.
 *
 * Permanent entries do not count against the limit, so we subtract them. Our dump finds only the
 * host's. Each pod has one more in its own namespace, for its gateway.
 */
static bool check_table(struct doctor_ctx *ctx, uint8_t family, const char *file, const char *ip)
{
	long long used = read_statistic(ctx, file, "entries", false), permanent = 0;
	long long max = host_read_number(FMT("/proc/sys/net/%s/neigh/default/gc_thresh3", ip), -1);

	if (used < 0 || max < 0 ||
	    rtnl_dump(&ctx->route, RTM_GETNEIGH, family, 0, count_permanent, reset_count,
		      &permanent, &(struct err){ 0 }) < 0)
		return false;
	for (size_t i = 0; i < ctx->links.n; i++)
		permanent += rtnl_is_host_veth(ctx->links.items[i].name);
	if (is_nearly_full(used - permanent, max))
		*doctor_add(ctx) = (struct finding){
			.fact = FMT("the %s neighbour table holds %lld of %lld entries",
				    family == AF_INET ? "IPv4" : "IPv6", used - permanent, max),
			.code = is_full(used - permanent, max) ? FAULT_NEIGHBOURS : FAULT_NONE,
			.effect = "once the table is full, packets to new hosts are dropped",
			.command = sysctls_set_command(
				ctx, FMT("net.%s.neigh.default.gc_thresh3=%lld", ip, 4 * max)),
		};
	return true;
}

const char *check_neighbours(struct doctor_ctx *ctx)
{
	if (!check_table(ctx, AF_INET, "arp_cache", "ipv4"))
		return doctor_unseen(ctx, "the neighbour table's size is visible only in the "
					  "initial network namespace");
	check_table(ctx, AF_INET6, "ndisc_cache", "ipv6");
	return "the neighbour tables have enough room";
}

/* ---- encryption */

#define WG_THREADED "/sys/class/net/" WEFT_WG_NAME "/threaded"

/* Checks only that this node can set up WireGuard. check_tunnel() covers WireGuard's port, and
 * check_status() covers faults between pairs of nodes. */
const char *check_encryption(struct doctor_ctx *ctx)
{
	static const char effect[] = "traffic that must be encrypted is blocked";
	const Weft__Local__Encryption *encryption = ctx->status ? ctx->status->encryption : NULL;

	if (!doctor_encrypts(ctx))
		return "neither this node nor its peers request encryption";
	if (!encryption) {
		const char *missing = find_missing_modules(ctx, "wireguard");

		if (missing && strstr(missing, "wireguard"))
			add_missing_modules(ctx, missing, "this node cannot encrypt");
		return doctor_unseen(ctx, DOCTOR_NO_AGENT);
	}
	if (host_read_number(WG_THREADED, -1) == 0)
		*doctor_add(ctx) = (struct finding){
			.level = FINDING_NOTE,
			.fact = WEFT_WG_NAME " receives without threaded NAPI",
			.effect = "at high packet rates, one busy core may drop packets",
			.command = "echo 1 >" WG_THREADED
		};
	if (encryption->trouble == WG_NO_TROUBLE)
		return "this node can set up WireGuard";
	doctor_claim(ctx, FAULT_NO_WIREGUARD);
	doctor_claim(ctx, FAULT_NO_ENCRYPTION);
	doctor_claim(ctx, FAULT_IN_CLEAR);
	if (encryption->trouble == WG_NO_MODULE)
		check_report_module(ctx, "wireguard", "the kernel has no WireGuard support",
				    effect);
	else
		*doctor_add(ctx) = (struct finding){
			.fact = encryption->trouble_text,
			.effect = effect,
			.of_agent = encryption->trouble_command,
			.command = *encryption->trouble_command ? encryption->trouble_command : NULL
		};
	return NULL;
}
