/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Times the kernel side of io/ with many peers, for test/bench/netlink, in a network namespace that
 * has a device eth0 and nothing of Weft's.
 *
 *   passes weft|floor PEERS
 *
 * Prints "NAME WALL_NS CPU_NS" for each figure. A pass is timed with the reading of the
 * notifications that it causes. The floor sends prepared messages for the same routes, neighbours
 * and forwarding entries while nobody listens, and dumps them without looking.
 */
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/prng.h"
#include "core/route/private.h"
#include "io/dataplane/dataplane.h"
#include "io/netlink/netlink.h"
#include "log/log.h"

enum { RANGE = 0x0a200000, UNDERLAY = 0x64400000, MOVES = 101 };

struct stage {
	struct log log;
	struct dataplane *kernel;
	struct nexthops nexthops;
	struct forward forward;
	struct uid last; /* peer */
	int64_t wall_ns, cpu_ns;
};

static int64_t read_ns(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static void begin_figure(struct stage *stage)
{
	stage->wall_ns = read_ns(CLOCK_MONOTONIC);
	stage->cpu_ns = read_ns(CLOCK_THREAD_CPUTIME_ID);
}

static void end_figure(const struct stage *stage, const char *name)
{
	int64_t cpu_ns = read_ns(CLOCK_THREAD_CPUTIME_ID) - stage->cpu_ns;

	printf("%s %jd %jd\n", name, (intmax_t)(read_ns(CLOCK_MONOTONIC) - stage->wall_ns),
	       (intmax_t)cpu_ns);
}

static void must_succeed(int result, const char *text)
{
	if (result == 0)
		return;
	fprintf(stderr, "passes: %s\n", text);
	exit(EXIT_FAILURE);
}

/* ---- Weft */

/* Runs passes until none is due. Returns the number of audits. */
static unsigned settle_kernel(struct stage *stage)
{
	struct pollfd ready = { .fd = dataplane_events_fd(stage->kernel), .events = POLLIN };
	struct kernel_report report;
	struct dataplane_notices news;
	unsigned audits = 0;

	for (;;) {
		while (poll(&ready, 1, 0) > 0)
			dataplane_events(stage->kernel, &news);
		if (dataplane_due(stage->kernel) == DATAPLANE_DUE_NOTHING)
			return audits;
		audits += dataplane_pass(stage->kernel, &report);
		must_succeed((int)report.failed, report.text);
	}
}

static unsigned want_nexthops(struct stage *stage)
{
	nexthops_export(&stage->nexthops, &stage->forward);
	dataplane_want(stage->kernel, &stage->forward);
	stage->forward.peers_only = true;
	return settle_kernel(stage);
}

/* As an agent starts: the tunnel and the table come before the ledger. */
static void start_stage(struct stage *stage, uint32_t n)
{
	static const struct config config;
	struct err err = { 0 };
	struct prng prng;

	stage->forward = (struct forward){
		.config = &config,
		.peers_known = true,
		.relays.known = true,
		.have_tunnel = true,
		.tunnel = { .name = "weft-vx",
			    .vni = 6785,
			    .port = 6785,
			    .mac = { { 2 } },
			    .mtu = 1450,
			    .local_ip = ip_from4(UNDERLAY),
			    .dev_ifindex = if_nametoindex("eth0") },
		.overlay_ip = RANGE + 1,
		.range = { RANGE, 12 },
		.port = 6785,
	};
	log_init(&stage->log, STDERR_FILENO, LOG_ERR, LOG_PLAIN);
	must_succeed(dataplane_new(&stage->log, &stage->kernel, &err), err.text);
	nexthops_init(&stage->nexthops, &(struct uid){ 0 }, stage->forward.range);
	(void)want_nexthops(stage);
	prng_seed(&prng, n);
	for (uint32_t i = 1; i <= n; i++) {
		for (size_t k = 0; k < sizeof(stage->last.b); k++)
			stage->last.b[k] = (uint8_t)prng_below(&prng, 256);
		nexthops_set_peer(&stage->nexthops, &stage->last, ip_from4(UNDERLAY + i));
		nexthops_set_block(&stage->nexthops, i, &stage->last);
	}
}

static void take_tunnel_down(void)
{
	struct netlink nl;
	struct netlink_batch batch = { .nl = &nl };
	struct err err = { 0 };

	must_succeed(netlink_open(&nl, NETLINK_ROUTE, &err), err.text);
	rtnl_put_link(&batch, RTM_SETLINK, 0, "weft-vx", 0, IFF_UP, "weft-vx");
	must_succeed(netlink_batch_run(&batch, &err), err.text);
	netlink_batch_done(&batch);
	netlink_close(&nl);
}

static void time_slices(struct stage *stage)
{
	dataplane_audit(stage->kernel);
	for (bool more = true; more;) {
		begin_figure(stage);
		more = dataplane_read_ahead(stage->kernel);
		end_figure(stage, "audit_slice");
	}
	begin_figure(stage);
	(void)settle_kernel(stage);
	end_figure(stage, "audit_last_slice");
	must_succeed((int)dataplane_sent(stage->kernel),
		     "an audit in slices has found a difference");
}

static void time_weft(struct stage *stage)
{
	begin_figure(stage);
	must_succeed(want_nexthops(stage) != 1, "our own changes have caused an audit");
	end_figure(stage, "from_nothing");
	begin_figure(stage);
	dataplane_audit(stage->kernel);
	(void)settle_kernel(stage);
	end_figure(stage, "audit");
	must_succeed((int)dataplane_sent(stage->kernel), "an audit has found a difference");
	time_slices(stage);
	for (uint32_t i = 1; i <= MOVES; i++) {
		begin_figure(stage);
		nexthops_set_peer(&stage->nexthops, &stage->last, ip_from4(UNDERLAY - i));
		must_succeed((int)want_nexthops(stage), "a peer's move has caused an audit");
		end_figure(stage, "one_peer");
	}
	take_tunnel_down();
	begin_figure(stage);
	(void)settle_kernel(stage);
	end_figure(stage, "tunnel_down");
	dataplane_free(stage->kernel);
}

/* ---- the floor */

static void put_entry(struct netlink_batch *batch, const struct want_nexthop *nexthop,
		      uint32_t tunnel)
{
	struct rtnl_neigh entry = { .family = AF_BRIDGE,
				    .state = NUD_PERMANENT,
				    .flags = NTF_SELF,
				    .ifindex = tunnel,
				    .dst = nexthop->dst,
				    .mac = nexthop->mac };

	rtnl_put_neigh(batch, RTM_NEWNEIGH, &entry, netlink_name_text, "a forwarding entry");
}

static void put_way(struct netlink_batch *batch, const struct want_nexthop *nexthop,
		    uint32_t tunnel)
{
	struct rtnl_neigh neigh = { .family = AF_INET,
				    .state = NUD_PERMANENT,
				    .ifindex = tunnel,
				    .ip = ip_from4(nexthop->hop),
				    .mac = nexthop->mac };
	struct rtnl_route route = { .dst = ip_prefix_from4(nexthop->run),
				    .metric = nexthop->metric,
				    .type = RTN_UNICAST,
				    .protocol = RTNL_PROTOCOL_WEFT,
				    .oif = tunnel,
				    .via = neigh.ip,
				    .src = ip_from4(RANGE + 1),
				    .onlink = true };

	if (nexthop->run.len) {
		rtnl_put_route(batch, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_EXCL, &route,
			       netlink_name_text, "a route");
		return;
	}
	put_entry(batch, nexthop, tunnel);
	rtnl_put_neigh(batch, RTM_NEWNEIGH, &neigh, netlink_name_text, "a neighbour");
}

static void time_batch(struct stage *stage, struct netlink_batch *batch, const char *name)
{
	struct err err = { 0 };

	begin_figure(stage);
	must_succeed(netlink_batch_run(batch, &err), err.text);
	end_figure(stage, name);
}

static void ignore_message(void *arg, const struct nlmsghdr *message)
{
	(void)arg;
	(void)message;
}

static void time_floor(struct stage *stage)
{
	uint32_t tunnel = if_nametoindex("weft-vx");
	struct want_nexthop nexthop, first = { 0 };
	struct netlink nl;
	struct netlink_batch batch = { .nl = &nl };
	struct err err = { 0 };

	dataplane_free(stage->kernel);
	must_succeed(netlink_open(&nl, NETLINK_ROUTE, &err), err.text);
	for (size_t cursor = 0;
	     stage->forward.nexthops.next(&stage->nexthops, &cursor, &nexthop);) {
		first = batch.n ? first : nexthop;
		put_way(&batch, &nexthop, tunnel);
	}
	time_batch(stage, &batch, "from_nothing");
	begin_figure(stage);
	must_succeed(rtnl_dump(&nl, RTM_GETROUTE, AF_INET, RTNL_PROTOCOL_WEFT, ignore_message, NULL,
			       NULL, &err) ||
			     rtnl_dump(&nl, RTM_GETNEIGH, AF_INET, 0, ignore_message, NULL, NULL,
				       &err) ||
			     rtnl_dump(&nl, RTM_GETNEIGH, AF_BRIDGE, tunnel, ignore_message, NULL,
				       NULL, &err),
		     err.text);
	end_figure(stage, "audit");
	for (uint32_t i = 1; i <= MOVES; i++) {
		first.dst = ip_from4(UNDERLAY - i);
		put_entry(&batch, &first, tunnel);
		time_batch(stage, &batch, "one_peer");
	}
	netlink_batch_done(&batch);
	netlink_close(&nl);
}

int main(int argc, char **argv)
{
	struct stage stage = { 0 };

	must_succeed(argc != 3, "usage: passes weft|floor PEERS");
	start_stage(&stage, (uint32_t)strtoul(argv[2], NULL, 10));
	if (strcmp(argv[1], "floor") == 0)
		time_floor(&stage);
	else
		time_weft(&stage);
	nexthops_done(&stage.nexthops);
	return EXIT_SUCCESS;
}
