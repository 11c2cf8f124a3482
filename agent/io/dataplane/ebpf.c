/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Attaches the eBPF fast path programs to the node's links as tc filters, and maps their tables
 * into the agent's memory. weft-fast loads the programs and passes us their descriptors.
 *
 * ebpf_tick() is called once a second. It restores missing filters and tells the programs that the
 * agent is still running.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if_ether.h>
#include <linux/magic.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/array.h"
#include "base/xalloc.h"
#include "weft/net.h"

enum {
	FILTER_HANDLE = RTNL_PROTOCOL_WEFT,
	REPAIR_S = 10,
	ABSENCE_S = 3, /* the programs stop forwarding this long after the last tick */
	/* The most pods whose filters we attach per tick. Adding a qdisc to a running pod's link
	 * waits for an RCU grace period, so doing all pods at once would stall the event loop. */
	PODS_PER_S = 64,
};

/* The protocol bits are zero, so this selects our filter by its priority alone. */
#define FILTER_INFO ((uint32_t)PRIORITY_EBPF << 16)

static const uint32_t filter_parents[] = { TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS),
					   TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_EGRESS) };

/* ---- adding, finding and removing tc filters */

/* Ensures that the link has a clsact qdisc. The older `ingress` qdisc occupies the same slot, and
 * would attach our egress filter at ingress. To detect it we send an empty change request, which
 * fails if the existing qdisc is of a different kind. */
static int require_clsact(struct netlink *route, uint32_t ifindex, struct err *err)
{
	struct netlink_batch batch = { .nl = route };
	struct nlmsghdr *change;

	rtnl_put_clsact(&batch, ifindex);
	change = netlink_batch_add(&batch, RTM_NEWQDISC, 0, sizeof(struct tcmsg), netlink_name_text,
				   "qdisc clsact");
	rtnl_tc_address(change, ifindex, TC_H_CLSACT, TC_H_MAKE(TC_H_CLSACT, 0), 0);
	mnl_attr_put_strz(change, TCA_KIND, "clsact");
	netlink_batch_explain(&batch, EINVAL,
			      "the device has the older qdisc ingress: replace it with clsact");
	return netlink_batch_finish(&batch, err);
}

/* Failures are ignored here. They are reported when we try to attach the filters. */
void ebpf_prepare_devices(struct dataplane *dp)
{
	const struct want_tunnel *tunnel = &dp->want.tunnel;
	uint32_t links[] = { dp->tunnel, dp->wg.device.ifindex,
			     dp->tunnel && tunnel->local_ip.len == 4 ? tunnel->dev_ifindex : 0 };

	_Static_assert(sizeof(links) == sizeof(dp->prepared), "one for each link");
	for (size_t i = 0; i < ARRAY_SIZE(links); i++) {
		if (links[i] && links[i] != dp->prepared[i])
			(void)require_clsact(&dp->route, links[i], &(struct err){ 0 });
		dp->prepared[i] = links[i];
	}
}

static int install_filter(struct ebpf *ebpf, uint32_t ifindex, enum ebpf_fd program,
			  struct err *err)
{
	struct netlink_batch batch = { .nl = &ebpf->dp->route };
	int result = require_clsact(batch.nl, ifindex, err);
	struct nlmsghdr *message;
	struct nlattr *options;

	if (result < 0)
		return result;
	message = netlink_batch_add(&batch, RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL,
				    sizeof(struct tcmsg), netlink_name_text, "filter bpf");
	rtnl_tc_address(message, ifindex, filter_parents[program >= EBPF_TO_LINK], FILTER_HANDLE,
			FILTER_INFO | htobe16(ETH_P_ALL));
	mnl_attr_put_strz(message, TCA_KIND, "bpf");
	options = mnl_attr_nest_start(message, TCA_OPTIONS);
	mnl_attr_put_u32(message, TCA_BPF_FD, (uint32_t)ebpf->fds[program]);
	mnl_attr_put_strz(message, TCA_BPF_NAME, "weft-fast");
	mnl_attr_put_u32(message, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
	mnl_attr_put_u32(message, TCA_BPF_FLAGS_GEN, TCA_CLS_FLAGS_SKIP_HW);
	mnl_attr_nest_end(message, options);
	netlink_batch_explain(&batch, ENOENT,
			      "a kernel module is missing: run 'modprobe cls_bpf' on this node");
	netlink_batch_tolerate(&batch, EEXIST);
	return netlink_batch_finish(&batch, err);
}

static int remove_filters(struct netlink *route, uint32_t ifindex, struct err *err)
{
	int removed = 0;

	for (size_t i = 0; i < 2; i++) {
		char buffer[64];
		struct nlmsghdr *request =
			netlink_request(buffer, RTM_DELTFILTER, sizeof(struct tcmsg));
		int result;

		rtnl_tc_address(request, ifindex, filter_parents[i], FILTER_HANDLE, FILTER_INFO);
		mnl_attr_put_strz(request, TCA_KIND, "bpf");
		result = netlink_ask(route, request, NULL, NULL, NULL);
		/* All other errors mean that there is no such filter. */
		if (result == -EPERM || result == -ENOMEM || result == -ENOBUFS)
			return err_set(err, -result, "remove a tc filter of weft-fast");
		removed += result == 0;
	}
	return removed;
}

int ebpf_sweep(struct netlink *route, struct err *err)
{
	struct rtnl_links links = { 0 };
	int result = rtnl_list_links(route, &links, err);

	for (size_t i = 0; result >= 0 && i < links.n; i++) {
		int removed = remove_filters(route, links.items[i].ifindex, err);

		result = removed < 0 ? removed : result + removed;
	}
	free(links.items);
	return result;
}

struct filters_found {
	bool ours, foreign;
};

static void note_filter(void *arg, const struct nlmsghdr *message)
{
	uint32_t priority = ((const struct tcmsg *)mnl_nlmsg_get_payload(message))->tcm_info >> 16;
	struct filters_found *found = arg;

	if (priority == PRIORITY_EBPF)
		found->ours = true;
	else if (priority != PRIORITY_RELAY_OWN && priority != PRIORITY_RELAY_OTHERS)
		found->foreign = true;
}

static struct filters_found find_filters(struct netlink *route, uint32_t ifindex)
{
	struct filters_found found = { 0 };

	for (size_t i = 0; i < 2; i++) {
		char buffer[64];
		struct nlmsghdr *request =
			netlink_request(buffer, RTM_GETTFILTER, sizeof(struct tcmsg));

		rtnl_tc_address(request, ifindex, filter_parents[i], 0, 0);
		(void)netlink_dump(route, request, note_filter, NULL, &found, NULL);
	}
	return found;
}

/* Removes the filters that a killed agent left behind. Conntrack has missed packets of the
 * connections that they forwarded, and would find later ones invalid. We cannot tell which
 * connections those are, because the old flow table may be inaccessible, so we relax the TCP window
 * check for all of them. A second scan catches connections that started during the first. */
bool ebpf_take_over(struct dataplane *dp)
{
	const struct forward *want = &dp->want;
	struct err err = { 0 };

	if (!dp->wanting)
		return false;
	if (find_filters(&dp->route, veth_link_index(&dp->route, want->tunnel.name)).ours)
		(void)conntrack_loosen_all(&dp->filter, want->range, want->prefix6, &err);
	if (ebpf_sweep(&dp->route, &err) > 0)
		(void)conntrack_loosen_all(&dp->filter, want->range, want->prefix6, &err);
	if (err.code)
		log_line(dp->log, LOG_WARN,
			 "%s -> connections opened just before the previous agent stopped may hang",
			 ERR_TEXT(&err));
	return true;
}

/* ---- keeping the filters attached to each link */

enum { NO_PROGRAM = EBPF_TABLES };

struct link_kind {
	const char *name;
	/* The program for each direction: an enum ebpf_fd, or NO_PROGRAM. */
	unsigned ingress, egress;
};

/* Attaches the filters to a link, and periodically restores them. An ifindex of 0 means that there
 * is no link to attach to. Returns true if it made an attempt. */
static bool follow_link(struct ebpf *ebpf, struct ebpf_link *link, uint32_t ifindex,
			struct link_kind kind)
{
	struct err err = { 0 };

	if (link->ifindex != ifindex)
		*link = (struct ebpf_link){ ifindex };
	if (ifindex == 0 || link->due > ebpf->ticks)
		return false;
	if (kind.egress != NO_PROGRAM)
		(void)install_filter(ebpf, ifindex, kind.egress, &err);
	if (kind.ingress != NO_PROGRAM && err.code == 0)
		(void)install_filter(ebpf, ifindex, kind.ingress, &err);
	if (err.code && err.code != link->error && err.code != ENODEV)
		log_line(ebpf->dp->log, LOG_INFO,
			 "eBPF on %s: %s -> using the kernel's normal path there", kind.name,
			 ERR_TEXT(&err));
	link->error = err.code;
	link->attached = err.code == 0;
	link->due = ebpf->ticks + REPAIR_S + (uint32_t)ebpf->dp->pods.n / PODS_PER_S;
	return true;
}

static bool follow_pod(struct ebpf *ebpf, struct dataplane_pod *pod)
{
	if (!ebpf_wants_pod(ebpf, pod)) {
		pod->filters = (struct ebpf_link){ pod->ifindex };
		return false;
	}
	return follow_link(ebpf, &pod->filters, pod->ifindex,
			   (struct link_kind){ pod->want.host_if, EBPF_FROM_LINK, EBPF_TO_LINK });
}

void ebpf_follow_transports(struct ebpf *ebpf)
{
	struct dataplane *dp = ebpf->dp;

	follow_link(ebpf, &ebpf->tunnel, dp->tunnel,
		    (struct link_kind){ dp->want.tunnel.name, EBPF_FROM_LINK, EBPF_TO_LINK });
	follow_link(ebpf, &ebpf->wireguard, dp->wg.device.ifindex,
		    (struct link_kind){ WEFT_WG_NAME, EBPF_FROM_WIREGUARD, EBPF_TO_WIREGUARD });
}

/* Returns the ifindex of the interface for native routes, or 0 if the fast path cannot be used on
 * it because it is a bridge. Our ingress filter must see packets before conntrack does, and with
 * br_netfilter, conntrack sees a bridge's packets first. */
static uint32_t find_native_nic(struct dataplane *dp)
{
	uint32_t nic = dataplane_native_nic(dp);
	struct rtnl_link link;

	return nic && rtnl_get_link_at(&dp->route, nic, &link) && strcmp(link.kind, "bridge") != 0
		       ? nic
		       : 0;
}

static void follow_underlay(struct ebpf *ebpf, bool ethernet)
{
	struct dataplane *dp = ebpf->dp;
	bool usable = ethernet && dp->want.have_tunnel && dp->want.tunnel.local_ip.len == 4;
	uint32_t nic = usable ? dp->want.tunnel.dev_ifindex : 0;

	if (ebpf->underlay.ifindex != 0 && ebpf->underlay.ifindex != nic)
		(void)remove_filters(&dp->route, ebpf->underlay.ifindex, NULL);
	follow_link(ebpf, &ebpf->underlay, nic,
		    (struct link_kind){ "the underlay", EBPF_FROM_UNDERLAY, NO_PROGRAM });
	follow_link(ebpf, &ebpf->native, nic ? find_native_nic(dp) : 0,
		    (struct link_kind){ "native routes", NO_PROGRAM, EBPF_TO_LINK });
}

static bool is_shared(struct netlink *route, uint32_t tunnel)
{
	struct rtnl_link link;

	return !tunnel || !rtnl_get_link_at(route, tunnel, &link) ||
	       strcmp(link.qdisc, "noqueue") != 0 || find_filters(route, tunnel).foreign;
}

uint32_t ebpf_now_s(const struct ebpf *ebpf)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
	return (uint32_t)(now.tv_sec - ebpf->clock_offset_s);
}

bool ebpf_tick(struct ebpf *ebpf, bool ethernet)
{
	struct dataplane *dp = ebpf->dp;

	if (++ebpf->ticks % REPAIR_S == 0)
		ebpf_leases_read_timeouts(ebpf);
	ebpf_leases_settle_young(ebpf);
	ebpf->tables->agent_until_s = ebpf_now_s(ebpf) + ABSENCE_S;
	ebpf_follow_transports(ebpf);
	follow_underlay(ebpf, ethernet && ebpf->tunnel.attached);
	for (size_t i = 0, n = 0; ebpf->tunnel.attached && i < dp->pods.n && n < PODS_PER_S; i++)
		n += follow_pod(ebpf, dp->pods.by[POD_TABLE_BY_LINK].items[i]);
	ebpf->is_tunnel_shared = is_shared(&dp->route, dp->tunnel);
	ebpf_sync(ebpf);
	ebpf_find_neighbours(ebpf);
	ruleset_want_ebpf(dp->ruleset, ebpf->tunnel.attached);
	return ebpf->tunnel.attached;
}

bool ebpf_is_refused(const struct ebpf *ebpf)
{
	return ebpf->tunnel.error != 0 && ebpf->tunnel.error != ENODEV;
}

/* ---- setup and teardown */

/* Maps an eBPF map into memory. Ordinary files are rejected: the kernel checks that an eBPF map is
 * large enough for the mapping, but a file that is too short would cause SIGBUS later. */
static void *map_memory(int fd, size_t size, int protection, size_t offset)
{
	struct statfs system;
	void *memory;

	if (fstatfs(fd, &system) < 0 || system.f_type != ANON_INODE_FS_MAGIC) {
		errno = EBADF;
		return NULL;
	}
	memory = mmap(NULL, size, protection, MAP_SHARED, fd, (off_t)offset);
	return memory == MAP_FAILED ? NULL : memory;
}

static void unmap_all(const struct ebpf *ebpf)
{
	size_t page = (size_t)getpagesize();

	if (ebpf->tables)
		munmap(ebpf->tables, sizeof(*ebpf->tables));
	if (ebpf->requests.consumed)
		munmap(ebpf->requests.consumed, page);
	if (ebpf->requests.produced)
		munmap(ebpf->requests.produced, page + EBPF_RING_SIZE);
}

static int map_all(struct ebpf *ebpf, struct err *err)
{
	struct ebpf_ring *ring = &ebpf->requests;
	size_t page = (size_t)getpagesize();
	int both = PROT_READ | PROT_WRITE;

	ebpf->tables = map_memory(ebpf->fds[EBPF_TABLES], sizeof(*ebpf->tables), both, 0);
	ring->consumed = map_memory(ebpf->fds[EBPF_REQUESTS], page, both, 0);
	ring->produced =
		map_memory(ebpf->fds[EBPF_REQUESTS], page + EBPF_RING_SIZE, PROT_READ, page);
	if (!ebpf->tables || !ring->consumed || !ring->produced) {
		err_set(err, errno, "map the table of weft-fast");
		unmap_all(ebpf);
		return -err->code;
	}
	ring->data = (const char *)ring->produced + page;
	return 0;
}

int ebpf_new(struct dataplane *dp, const int fds[static EBPF_FDS], const uint32_t traced[static 2],
	     struct ebpf **ret, struct err *err)
{
	struct conntrack_tuple none = { ip_from4(0), ip_from4(0), .protocol = PROTOCOL_TCP };
	struct ebpf ebpf = { .dp = dp, .traced = traced };

	if (conntrack_find(&dp->filter, &none, &(struct conntrack_entry){ 0 }) != -ENOENT)
		return err_refuse(err, EINVAL, "eBPF needs the module nf_conntrack_netlink");
	memcpy(ebpf.fds, fds, sizeof(ebpf.fds));
	if (map_all(&ebpf, err) < 0)
		return -err->code;
	memset(ebpf.tables, 0, sizeof(*ebpf.tables));
	ebpf.clock_offset_s = host_read_number("/proc/self/timens_offsets", 0);
	ebpf_leases_read_timeouts(&ebpf);
	for (size_t i = 0; i < dp->pods.n; i++)
		dp->pods.by[POD_TABLE_BY_LINK].items[i]->filters = (struct ebpf_link){ 0 };
	*ret = xmemdup(&ebpf, sizeof(ebpf));
	return 0;
}

void ebpf_free(struct ebpf *ebpf)
{
	ebpf_clear(ebpf);
	(void)ebpf_sweep(&ebpf->dp->route, NULL);
	/* A new connection that has bypassed conntrack stalls without the filters, unless we relax
	 * its TCP window check. ebpf_clear() has done that once. Repeat it for connections that
	 * changed state between that call and the removal of the filters. */
	ebpf_leases_settle_young(ebpf);
	ruleset_want_ebpf(ebpf->dp->ruleset, false);
	unmap_all(ebpf);
	for (int i = 0; i < EBPF_FDS; i++)
		close(ebpf->fds[i]);
	free(ebpf);
}
