/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the inexpensive checks of `weftctl doctor` periodically inside weftd, so that its status can
 * report faults on the host. It also defines two checks that only weftd uses. */
#include "doctor/watch.h"

#include <assert.h>
#include <errno.h>
#include <linux/neighbour.h>
#include <stdlib.h>
#include <time.h>

#include "base/array.h"
#include "base/vec.h"
#include "doctor/private.h"
#include "weft/net.h"

enum {
	/* After each run, a check pauses for a multiple of the CPU time that it took, which limits
	 * the load on hosts with huge routing tables or firewalls. The pause is shorter if the
	 * check found a fault, so that a repair is noticed sooner. */
	PAUSE_PASSED = 500,
	PAUSE_FAILED = 50,
	NEIGHBOURS_MAX = 1024,
	MAC_CHANGE_MS = 60000,
	/* How long a duplicate address is still reported after the path to that node recovers. The
	 * real owner regains our ARP entry from time to time, and the path then works for a few
	 * seconds. Without this delay, the fault would keep disappearing from the status. */
	RESPITE_MS = 10000,
};

/* ---- a second machine with a peer's address */

struct watched_neighbour {
	struct ip ip;
	struct mac mac, old_mac;
	struct instant suspect_until, named_until;
	struct uid uid; /* the node with this address; set when the duplicate is reported */
};

static struct watched_neighbour *find_neighbour(const struct watch *watch, struct ip ip)
{
	for (size_t i = 0; i < watch->n_neighbours; i++)
		if (ip_eq(&watch->neighbours[i].ip, &ip))
			return &watch->neighbours[i];
	return NULL;
}

static void note_neighbour(void *arg, const struct nlmsghdr *message)
{
	struct watched_neighbour *known;
	struct watch *watch = arg;
	struct rtnl_neigh now;

	if (!rtnl_read_neigh(message, &now) || now.ifindex != watch->underlay.ifindex ||
	    !(now.state & (NUD_REACHABLE | NUD_STALE | NUD_DELAY | NUD_PROBE)))
		return;
	known = find_neighbour(watch, now.ip);
	if (known && !mac_eq(&known->mac, &now.mac)) {
		known->old_mac = known->mac;
		known->mac = now.mac;
		known->suspect_until = instant_add_ms(watch->now, MAC_CHANGE_MS);
	} else if (!known && watch->n_neighbours < NEIGHBOURS_MAX) {
		*VEC_PUSH(watch->neighbours, watch->n_neighbours, watch->cap_neighbours) =
			(struct watched_neighbour){ .ip = now.ip, .mac = now.mac };
	}
}

/* Detects that a second machine is using another node's address. weftd lacks the privilege to send
 * ARP requests, so it watches for a change of MAC in the neighbour table. A legitimate failover
 * also changes the MAC, so we report a duplicate only if probes to that node fail too. */
static const char *check_macs(struct doctor_ctx *ctx)
{
	struct watch *watch = ctx->watch;

	rtnl_dump(&ctx->route, RTM_GETNEIGH, watch->underlay.ip.len == 4 ? AF_INET : AF_INET6, 0,
		  note_neighbour, NULL, watch, &(struct err){ 0 });
	for (size_t i = 0; i < watch->view.n_peers; i++) {
		const struct host_peer *peer = &watch->view.peers[i];
		struct watched_neighbour *known = find_neighbour(watch, peer->ip);

		if (!peer->path_fails || !known ||
		    instant_reached(watch->now, known->suspect_until))
			continue;
		known->suspect_until = instant_add_ms(watch->now, MAC_CHANGE_MS);
		known->named_until = instant_add_ms(watch->now, RESPITE_MS);
		known->uid = peer->uid;
	}
	for (size_t i = 0; i < watch->n_neighbours; i++) {
		const struct watched_neighbour *known = &watch->neighbours[i];

		if (instant_reached(watch->now, known->named_until))
			continue;
		ctx->result.peer = known->uid;
		*doctor_add(ctx) = (struct finding){
			.code = FAULT_DUPLICATE_ADDRESS,
			.fact = FMT("%s and %s have both answered for %s",
				    text_mac(TEXT_BUF(MAC), known->old_mac.b),
				    text_mac(TEXT_BUF(MAC), known->mac.b), FMT_IP(known->ip)),
		};
		break;
	}
	return NULL;
}

/* Looks for traffic shaping on the tunnel. Probes are too infrequent to reveal a rate limit. */
static const char *check_qdisc(struct doctor_ctx *ctx)
{
	_Alignas(struct nlmsghdr) char buffer[64];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETLINK, sizeof(struct ifinfomsg));
	char kind[IFNAME_LEN_MAX + 1] = "";

	mnl_attr_put_strz(request, IFLA_IFNAME, WEFT_TUNNEL_NAME);
	netlink_ask_attr(&ctx->route, request, sizeof(struct ifinfomsg), IFLA_QDISC, kind,
			 IFNAME_LEN_MAX, &(struct err){ 0 });
	if (streq(kind, "tbf") || streq(kind, "netem"))
		*doctor_add(ctx) = (struct finding){
			.code = FAULT_QDISC,
			.fact = FMT(WEFT_TUNNEL_NAME " has the qdisc %s", kind),
			.command = "tc qdisc del dev " WEFT_TUNNEL_NAME " root",
		};
	return NULL;
}

/* ---- running the checks */

/* When to run a check. Some could raise false alarms on a working host, so they run only to explain
 * a failure that has been measured. */
enum condition { ALWAYS, HAS_RANGE, IN_KUBERNETES, PATH_FAILS, TCP_FAILS };

static const char *check_tables(struct doctor_ctx *ctx)
{
	check_rp_filter(ctx);
	return check_neighbours(ctx);
}

static const struct {
	const char *(*run)(struct doctor_ctx *ctx);
	enum condition when;
} checks[] = {
	{ check_routing, HAS_RANGE }, { check_conntrack, ALWAYS },
	{ check_disk, ALWAYS },       { check_macs, ALWAYS },
	{ check_veths, ALWAYS },      { check_kube_proxy, IN_KUBERNETES },
	{ check_tunnel, PATH_FAILS }, { check_tables, PATH_FAILS },
	{ check_tcp, TCP_FAILS },     { check_banned_pods, ALWAYS },
	{ check_qdisc, ALWAYS },
};

_Static_assert(ARRAY_SIZE(checks) == WATCH_CHECKS, "watch.h has room for each check's result");

static bool any_path_fails(const struct watch *watch)
{
	for (size_t i = 0; i < watch->view.n_peers; i++)
		if (watch->view.peers[i].path_fails)
			return true;
	return false;
}

static bool condition_holds(const struct watch *watch, enum condition condition)
{
	switch (condition) {
	case HAS_RANGE:
		return watch->view.range.len > 0;
	case IN_KUBERNETES:
		return watch->config.k8s && watch->view.range.len > 0;
	case PATH_FAILS:
		return any_path_fails(watch);
	case TCP_FAILS:
		return watch->view.tcp_fails;
	case ALWAYS:
		break;
	}
	return true;
}

static int64_t cpu_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void run_check(struct doctor_ctx *ctx, size_t i)
{
	struct host_fault *result = &ctx->result;
	int64_t began_us = cpu_us();

	*result = (struct host_fault){ 0 };
	ctx->report.n_findings = 0;
	checks[i].run(ctx);
	for (size_t k = 0; k < ctx->report.n_findings && !result->code; k++) {
		const struct finding *finding = &ctx->report.findings[k];
		const char *command = finding->command ?: "";

		result->code = finding->code;
		snprintf(result->fact, HOST_TEXT_SIZE, "%s", finding->fact);
		/* Omit a command that does not fit, because a truncated one could do harm. */
		strcpy(result->command, strlen(command) < HOST_TEXT_SIZE ? command : "");
	}
	ctx->watch->found[i] = *result;
	ctx->watch->due[i] = instant_add_ms(
		ctx->watch->now,
		(cpu_us() - began_us) * (result->code ? PAUSE_FAILED : PAUSE_PASSED) / 1000);
}

static void list_peers(struct doctor_ctx *ctx)
{
	const struct host_view *view = &ctx->watch->view;

	assert(view->n_peers <= ARRAY_SIZE(ctx->nodes));
	for (size_t i = 0; i < view->n_peers; i++)
		ctx->nodes[i] = (struct doctor_node){
			.ip = view->peers[i].ip,
			.pair = view->peers[i].encrypted ? PAIR_IS_ENCRYPTED : PAIR_IS_PLAIN,
		};
	ctx->n_nodes = view->n_peers;
}

static bool open_netfilter_once(struct doctor_ctx *ctx, struct err *err)
{
	return ctx->netfilter.fd >= 0 || netlink_open(&ctx->netfilter, NETLINK_NETFILTER, err) == 0;
}

void watch_run(struct watch *watch, struct instant now)
{
	SCOPED_ARENA(arena);
	struct doctor_ctx ctx = {
		.report.arena = &arena,
		.watch = watch,
		.options.config = watch->config,
		.range = watch->view.range,
		.underlay = watch->underlay,
		.in_container = watch->config.k8s,
		.route = NETLINK_CLOSED,
		.netfilter = NETLINK_CLOSED,
	};
	struct err err = { 0 };

	watch->now = now;
	snprintf(ctx.options.state, sizeof(ctx.options.state), "%s", watch->state_dir);
	ctx.options.config.v6_prefix = watch->view.prefix6;
	/* Test whichever port each peer really uses. With ENCRYPT_ALL, the firewall check would
	 * skip the VXLAN port. */
	ctx.options.config.encrypt = ENCRYPT_AUTO;
	list_peers(&ctx);
	if (netlink_open(&ctx.route, NETLINK_ROUTE, &err) == 0 && any_path_fails(watch))
		rtnl_list_links(&ctx.route, &ctx.links, &err);
	for (size_t i = 0; i < WATCH_CHECKS && !err.code; i++) {
		if (!condition_holds(watch, checks[i].when))
			watch->found[i].code = FAULT_NONE;
		else if (instant_reached(now, watch->due[i]) && open_netfilter_once(&ctx, &err))
			run_check(&ctx, i);
	}
	/* With no file descriptors left, weftd cannot accept weftctl's connection either, so this
	 * fault is visible only in the status of other nodes. */
	if (err.code == EMFILE)
		watch->found[0] = (struct host_fault){ .code = FAULT_NO_FILES };
	free(ctx.report.findings);
	collect_done(&ctx);
}
