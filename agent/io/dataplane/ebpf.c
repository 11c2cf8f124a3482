/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Attaches the eBPF fast path programs to the node's links as tc filters, and describes the node
 * to them in shared memory. weft-fast loads the programs and passes us their descriptors.
 *
 * ebpf_tick() is called once a second, and restores missing filters.
 */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if_ether.h>
#include <linux/magic.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/array.h"
#include "base/xalloc.h"
#include "weft/net.h"
#include "weft/sysctl.h"

enum {
	FILTER_HANDLE = RTNL_PROTOCOL_WEFT,
	REPAIR_S = 10,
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

void ebpf_prepare_rules(struct dataplane *dp)
{
	bool is_tolerant = true;

	if (dataplane_due(dp) < DATAPLANE_DUE_AUDIT)
		return;
	for (size_t i = 0; i < EBPF_SYSCTLS; i++) {
		uint32_t value = 0;

		(void)sysctl_read(ebpf_sysctls[i].name, &value);
		is_tolerant = is_tolerant && value >= ebpf_sysctls[i].value;
	}
	ruleset_want_tolerant(dp->ruleset, is_tolerant);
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

struct filter_search {
	uint32_t last_own; /* our priorities run from PRIORITY_EBPF to this one */
	bool has_foreign;
};

static void note_filter(void *arg, const struct nlmsghdr *message)
{
	uint32_t priority = ((const struct tcmsg *)mnl_nlmsg_get_payload(message))->tcm_info >> 16;
	struct filter_search *search = arg;

	search->has_foreign |= priority < PRIORITY_EBPF || priority > search->last_own;
}

static bool has_foreign_filters(struct netlink *route, uint32_t ifindex, uint32_t last_own)
{
	struct filter_search search = { last_own };

	for (size_t i = 0; i < 2; i++) {
		char buffer[64];
		struct nlmsghdr *request =
			netlink_request(buffer, RTM_GETTFILTER, sizeof(struct tcmsg));

		rtnl_tc_address(request, ifindex, filter_parents[i], 0, 0);
		(void)netlink_dump(route, request, note_filter, NULL, &search, NULL);
	}
	return search.has_foreign;
}

bool ebpf_veth_has_foreign_filters(const char *name)
{
	struct netlink route;
	uint32_t ifindex;
	bool found;

	if (strncmp(name, "wf", 2) != 0 || netlink_open(&route, NETLINK_ROUTE, NULL) < 0)
		return false;
	ifindex = veth_link_index(&route, name);
	found = ifindex && has_foreign_filters(&route, ifindex, PRIORITY_EBPF);
	netlink_close(&route);
	return found;
}

/* ---- keeping the filters attached to each link */

struct link_kind {
	const char *name;
	enum ebpf_fd ingress, egress;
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
	if (install_filter(ebpf, ifindex, kind.egress, &err) == 0)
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

/* Returns true if the pod may use the fast path. That excludes pods with bandwidth limits, pods
 * that Weft has isolated by removing their route, and pods that are being traced. */
static bool wants_pod(const struct ebpf *ebpf, const struct want_pod *pod)
{
	return !pod->isolated && !pod->ingress.bits_per_s && !pod->egress.bits_per_s &&
	       pod->ip != ebpf->traced[0] && pod->ip != ebpf->traced[1];
}

/* Without filters on a pod's link, the programs learn nothing about either direction. */
static void release_unwanted_pods(struct ebpf *ebpf)
{
	for (size_t i = 0; i < ebpf->dp->pods.n; i++) {
		struct dataplane_pod *pod = ebpf->dp->pods.by[POD_TABLE_BY_LINK].items[i];

		if (!pod->filters.ifindex || wants_pod(ebpf, &pod->want))
			continue;
		(void)remove_filters(&ebpf->dp->route, pod->filters.ifindex, NULL);
		ebpf_doubt_address(ebpf, pod->want.ip);
		pod->filters = (struct ebpf_link){ 0 };
	}
}

static void follow_transports(struct ebpf *ebpf)
{
	struct dataplane *dp = ebpf->dp;

	follow_link(ebpf, &ebpf->tunnel, dp->tunnel,
		    (struct link_kind){ dp->want.tunnel.name, EBPF_FROM_LINK, EBPF_TO_LINK });
	follow_link(ebpf, &ebpf->wireguard, dp->wg.device.ifindex,
		    (struct link_kind){ WEFT_WG_NAME, EBPF_FROM_WIREGUARD, EBPF_TO_WIREGUARD });
}

/* Returns true if there are native routes, and their interface is no bridge. Our ingress filter
 * must see packets before conntrack does, and with br_netfilter, conntrack sees a bridge's
 * first. */
static bool may_use_native_routes(struct dataplane *dp)
{
	uint32_t nic = dataplane_native_nic(dp);
	struct rtnl_link link;

	return nic && rtnl_get_link_at(&dp->route, nic, &link) && strcmp(link.kind, "bridge") != 0;
}

static void follow_underlay(struct ebpf *ebpf, bool ethernet)
{
	struct dataplane *dp = ebpf->dp;
	bool usable = ethernet && dp->want.have_tunnel && dp->want.tunnel.local_ip.len == 4;
	uint32_t nic = usable ? dp->want.tunnel.dev_ifindex : 0;

	if (ebpf->underlay.ifindex != 0 && ebpf->underlay.ifindex != nic)
		(void)remove_filters(&dp->route, ebpf->underlay.ifindex, NULL);
	follow_link(ebpf, &ebpf->underlay, nic,
		    (struct link_kind){ "the underlay", EBPF_FROM_UNDERLAY, EBPF_TO_UNDERLAY });
	ebpf->has_native = may_use_native_routes(dp);
}

/* ---- bypassing the links that no other program uses */

/* Returns true if it had to ask the kernel. That lets a packet skip a veth only into another
 * namespace, which a WireGuard client does not have. */
static bool examine_link(struct netlink *route, struct ebpf_link *link)
{
	struct rtnl_link found;

	if (!link->attached || link->is_examined)
		return false;
	link->is_examined = true;
	link->may_bypass = rtnl_get_link_at(route, link->ifindex, &found) &&
			   strcmp(found.qdisc, "noqueue") == 0 &&
			   (strcmp(found.kind, "veth") != 0 || found.peer_nsid != RTNL_NO_NSID) &&
			   !has_foreign_filters(route, link->ifindex, PRIORITY_RELAY_OTHERS);
	return true;
}

/* Old kernels leave the packets that skip a veth out of the pod's counters, which monitoring
 * reads. */
static bool counts_skipping_packets(void)
{
	struct utsname host;

	return uname(&host) == 0 && strverscmp(host.release, "6.1") >= 0;
}

static void publish_veth(struct ebpf *ebpf, const struct dataplane_pod *pod)
{
	uint32_t ifindex = pod->filters.ifindex;
	bool may_skip = pod->filters.may_bypass && counts_skipping_packets();

	ebpf->shared->skippable[ifindex % EBPF_VETHS] = may_skip ? ifindex : 0;
}

bool ebpf_follow_pod(struct ebpf *ebpf, struct dataplane_pod *pod)
{
	struct link_kind kind = { pod->want.host_if, EBPF_FROM_LINK, EBPF_TO_LINK };
	bool has_tried;

	if (!ebpf || !ebpf->tunnel.attached || !wants_pod(ebpf, &pod->want))
		return false;
	has_tried = follow_link(ebpf, &pod->filters, pod->ifindex, kind);
	if (examine_link(&ebpf->dp->route, &pod->filters))
		publish_veth(ebpf, pod);
	return has_tried;
}

/* Packets pass through the link from now on, and the next tick looks whether they must. */
void ebpf_note_tc(struct ebpf *ebpf, uint32_t ifindex)
{
	for (size_t i = 0; ebpf && i < ebpf->dp->pods.n; i++) {
		struct dataplane_pod *pod = ebpf->dp->pods.by[POD_TABLE_BY_LINK].items[i];

		if (ifindex && ifindex != pod->filters.ifindex)
			continue;
		pod->filters.is_examined = pod->filters.may_bypass = false;
		publish_veth(ebpf, pod);
	}
	if (ebpf && (!ifindex || ifindex == ebpf->tunnel.ifindex)) {
		ebpf->tunnel.is_examined = ebpf->tunnel.may_bypass = false;
		ebpf_sync(ebpf);
	}
}

/* ---- describing the node to the programs */

static bool is_attached(const struct ebpf_link *link, uint32_t ifindex)
{
	return link->attached && link->ifindex == ifindex;
}

static struct ebpf_node wanted_node(const struct ebpf *ebpf)
{
	const struct forward *want = &ebpf->dp->want;
	struct ebpf_node node = { 0 };

	if (!want->have_tunnel || !ruleset_is_ready_for_ebpf(ebpf->dp->ruleset))
		return node;
	node.range = want->range.ip;
	node.range_size = UINT32_C(1) << (32 - want->range.len);
	node.tunnel = ebpf->tunnel.ifindex;
	node.vni = htobe32(want->tunnel.vni << 8);
	node.port = htobe16(want->tunnel.port);
	memcpy(node.prefix6, &want->prefix6, sizeof(node.prefix6));
	memcpy(node.mac, &want->tunnel.mac, sizeof(node.mac));
	node.has_native = ebpf->has_native;
	node.may_wrap = is_attached(&ebpf->underlay, want->tunnel.dev_ifindex) &&
			is_attached(&ebpf->tunnel, ebpf->dp->tunnel) && ebpf->tunnel.may_bypass;
	return node;
}

void ebpf_sync(struct ebpf *ebpf)
{
	struct ebpf_node node;

	if (!ebpf)
		return;
	follow_transports(ebpf);
	node = wanted_node(ebpf);
	if (memcmp(&node, &ebpf->shared->node, sizeof(node)) != 0) {
		ebpf->shared->node = node;
		ebpf_doubt_all(ebpf);
	}
	ebpf_doubt_rules(ebpf);
	release_unwanted_pods(ebpf);
}

bool ebpf_tick(struct ebpf *ebpf, bool ethernet)
{
	struct dataplane *dp = ebpf->dp;

	ebpf->ticks++;
	follow_transports(ebpf);
	follow_underlay(ebpf, ethernet && ebpf->tunnel.attached);
	examine_link(&dp->route, &ebpf->tunnel);
	ebpf_sync(ebpf);
	for (size_t i = 0, n = 0; i < dp->pods.n && n < PODS_PER_S; i++)
		n += ebpf_follow_pod(ebpf, dp->pods.by[POD_TABLE_BY_LINK].items[i]);
	ruleset_want_ebpf(dp->ruleset, ebpf->tunnel.attached);
	return ebpf->tunnel.attached;
}

/* ---- queries and counters */

void ebpf_test_begin(struct ebpf *ebpf)
{
	ebpf->shared->test_device = 0;
}

bool ebpf_test_is_ready(const struct ebpf *ebpf)
{
	return ebpf->shared->test_device != 0;
}

uint64_t ebpf_count(const struct ebpf *ebpf, enum ebpf_counter counter)
{
	uint64_t sum = 0;

	for (size_t cpu = 0; ebpf && cpu < EBPF_CPUS; cpu++)
		sum += ebpf->shared->counts[cpu][counter];
	return sum;
}

bool ebpf_is_refused(const struct ebpf *ebpf)
{
	return (ebpf->tunnel.error != 0 && ebpf->tunnel.error != ENODEV) ||
	       ruleset_refuses_ebpf(ebpf->dp->ruleset);
}

/* ---- setup and teardown */

/* Maps an eBPF map into memory. Ordinary files are rejected: the kernel checks that an eBPF map is
 * large enough for the mapping, but a file that is too short would cause SIGBUS later. */
static struct ebpf_shared *map_shared(int fd)
{
	struct statfs system;
	void *memory;

	if (fstatfs(fd, &system) < 0 || system.f_type != ANON_INODE_FS_MAGIC) {
		errno = EBADF;
		return NULL;
	}
	memory = mmap(NULL, sizeof(struct ebpf_shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	return memory == MAP_FAILED ? NULL : memory;
}

/* The coarse clock advances once per jiffy. */
static uint32_t kernel_hertz(void)
{
	struct timespec jiffy = { 0 };

	clock_getres(CLOCK_MONOTONIC_COARSE, &jiffy);
	return jiffy.tv_nsec ? (uint32_t)((1000000000 + jiffy.tv_nsec / 2) / jiffy.tv_nsec) : 0;
}

int ebpf_new(struct dataplane *dp, const int fds[static EBPF_FDS], const uint32_t traced[static 2],
	     struct ebpf **ret, struct err *err)
{
	struct ebpf ebpf = { .dp = dp, .traced = traced };
	uint64_t secret;

	if (getrandom(&secret, sizeof(secret), 0) != sizeof(secret))
		return err_set(err, errno, "draw a secret for weft-fast");
	ebpf.shared = map_shared(fds[EBPF_SHARED]);
	if (!ebpf.shared)
		return err_set(err, errno, "map the memory of weft-fast");
	memcpy(ebpf.fds, fds, sizeof(ebpf.fds));
	/* The cache may hold entries from the time of another agent. A new secret voids them. */
	memset(ebpf.shared, 0, sizeof(*ebpf.shared));
	ebpf.shared->secret = secret | 1;
	ebpf.shared->hertz = kernel_hertz();
	for (size_t i = 0; i < dp->pods.n; i++)
		dp->pods.by[POD_TABLE_BY_LINK].items[i]->filters = (struct ebpf_link){ 0 };
	*ret = dp->ebpf = xmemdup(&ebpf, sizeof(ebpf));
	return 0;
}

void ebpf_free(struct ebpf *ebpf)
{
	ebpf->dp->ebpf = NULL;
	(void)ebpf_sweep(&ebpf->dp->route, NULL);
	ruleset_want_ebpf(ebpf->dp->ruleset, false);
	munmap(ebpf->shared, sizeof(*ebpf->shared));
	for (int i = 0; i < EBPF_FDS; i++)
		close(ebpf->fds[i]);
	free(ebpf);
}
