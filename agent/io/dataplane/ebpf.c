/* SPDX-License-Identifier: Apache-2.0 */
/* Attaches the eBPF programs of weft-fast as tc filters. */
#include "io/dataplane/private.h"

#include <errno.h>
#include <linux/if_ether.h>
#include <linux/magic.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/xalloc.h"

enum {
	FILTER_PRIORITY = 65087, /* tc gives a filter without one the place before the first */
	FILTER_HANDLE = RTNL_PROTOCOL_WEFT,
	REPAIR_S = 10,
	PODS_PER_S = 64, /* each new qdisc waits for RCU */
};

/* Without a protocol, it matches our filter for any. */
#define FILTER_INFO ((uint32_t)FILTER_PRIORITY << 16)

static const uint32_t filter_parents[] = { TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS),
					   TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_EGRESS) };

/* ---- filters */

/* The qdisc `ingress` would take our filter for egress as one for ingress. A change that changes
 * nothing fails if the kind is another. */
static int require_clsact(struct netlink *route, uint32_t ifindex, struct err *err)
{
	struct netlink_batch batch = { .nl = route };
	struct nlmsghdr *change;

	rtnl_put_clsact(&batch, ifindex);
	change = netlink_batch_add(&batch, RTM_NEWQDISC, 0, sizeof(struct tcmsg), netlink_name_text,
				   "qdisc clsact");
	rtnl_tc_address(change, ifindex, TC_H_CLSACT, TC_H_MAKE(TC_H_CLSACT, 0), 0);
	mnl_attr_put_strz(change, TCA_KIND, "clsact");
	netlink_batch_explain(&batch, EINVAL, "the qdisc ingress is in its place: replace that");
	return netlink_batch_finish(&batch, err);
}

/* Returns 1 if the filter was missing. */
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
	rtnl_tc_address(message, ifindex, filter_parents[program == EBPF_FROM_KERNEL],
			FILTER_HANDLE, FILTER_INFO | htobe16(ETH_P_ALL));
	mnl_attr_put_strz(message, TCA_KIND, "bpf");
	options = mnl_attr_nest_start(message, TCA_OPTIONS);
	mnl_attr_put_u32(message, TCA_BPF_FD, (uint32_t)ebpf->fds[program]);
	mnl_attr_put_strz(message, TCA_BPF_NAME, "weft-fast");
	mnl_attr_put_u32(message, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
	mnl_attr_put_u32(message, TCA_BPF_FLAGS_GEN, TCA_CLS_FLAGS_SKIP_HW);
	mnl_attr_nest_end(message, options);
	netlink_batch_explain(&batch, ENOENT,
			      "the kernel lacks it: run 'modprobe cls_bpf' on this node");
	result = netlink_batch_finish(&batch, err);
	return result == -EEXIST ? 0 : result < 0 ? result : 1;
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

/* ---- links */

/* Returns false after a failure. Ifindex 0 means that no such link is wanted. */
static bool follow_link(struct ebpf *ebpf, struct ebpf_link *link, uint32_t ifindex,
			enum ebpf_fd program, struct err *err)
{
	int result = ifindex ? install_filter(ebpf, ifindex, program, err) : 0;

	if (result > 0 && link->attached)
		ebpf_doubt(ebpf);
	*link = (struct ebpf_link){ ifindex, .attached = ifindex && result >= 0 };
	return result >= 0;
}

/* A new host veth waits for the next call: a CNI plugin after Weft cannot add its qdisc `ingress`
 * beside our clsact. A pod whose filters fail takes the kernel's path. Returns false if it was not
 * the pod's turn. */
static bool follow_pod(struct ebpf *ebpf, struct dataplane_pod *pod)
{
	struct ebpf_link *link = &pod->filters, egress = *link;
	struct rtnl_link veth;
	struct err err = { 0 };

	if (link->ifindex != pod->ifindex || !ebpf_wants_pod(ebpf, pod)) {
		*link = (struct ebpf_link){ pod->ifindex };
		return false;
	}
	if (link->due > ebpf->ticks)
		return false;
	/* Packets would bypass a queue that another program has given the host veth. */
	link->attached = rtnl_get_link_at(&ebpf->dp->route, pod->ifindex, &veth) &&
			 strcmp(veth.qdisc, "noqueue") == 0 &&
			 follow_link(ebpf, &egress, pod->ifindex, EBPF_FROM_KERNEL, &err) &&
			 follow_link(ebpf, link, pod->ifindex, EBPF_FROM_POD, &err);
	link->due = ebpf->ticks + REPAIR_S + (uint32_t)ebpf->dp->pods.n / PODS_PER_S;
	return true;
}

enum fast_path ebpf_tick(struct ebpf *ebpf, bool ethernet, struct err *err)
{
	struct dataplane *dp = ebpf->dp;
	const struct want_tunnel *tunnel = &dp->want.tunnel;
	bool usable = dp->tunnel && dp->want.have_tunnel && tunnel->local_ip.len == 4;
	uint32_t nic = usable && ethernet ? tunnel->dev_ifindex : 0, old = ebpf->underlay.ifindex;
	bool fine =
		follow_link(ebpf, &ebpf->underlay, nic, EBPF_FROM_UNDERLAY, err) && nic &&
		follow_link(ebpf, &ebpf->tunnel, dp->tunnel, EBPF_FROM_KERNEL, err) &&
		follow_link(ebpf, &ebpf->native, dataplane_native_nic(dp), EBPF_FROM_KERNEL, err);

	ebpf->ticks++;
	for (size_t i = 0, n = 0; fine && i < dp->pods.n && n < PODS_PER_S; i++)
		n += follow_pod(ebpf, dp->pods.by[POD_TABLE_BY_LINK].items[i]);
	ebpf_sync(ebpf);
	ebpf_find_neighbours(ebpf);
	if (old != 0 && old != nic)
		(void)remove_filters(&dp->route, old, NULL);
	return fine ? FAST_PATH_EBPF : nic ? FAST_PATH_EBPF_REFUSED : FAST_PATH_EBPF_UNDERLAY;
}

/* ---- making and ending */

/* Like mmap(). The kernel checks the size of an eBPF map, but a short file would bring SIGBUS. */
static void *map_table(int fd)
{
	struct statfs system;

	if (fstatfs(fd, &system) < 0 || system.f_type != ANON_INODE_FS_MAGIC) {
		errno = EBADF;
		return MAP_FAILED;
	}
	return mmap(NULL, sizeof(struct ebpf_tables), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
}

int ebpf_new(struct dataplane *dp, const int fds[static EBPF_FDS], const uint32_t traced[static 2],
	     struct ebpf **ret, struct err *err)
{
	struct ebpf ebpf = { dp, map_table(fds[EBPF_TABLES]), traced };

	if (ebpf.tables == MAP_FAILED)
		return err_set(err, errno, "map the table of weft-fast");
	memcpy(ebpf.fds, fds, sizeof(ebpf.fds));
	memset(ebpf.tables->counts, 0, sizeof(ebpf.tables->counts));
	ebpf_clear(&ebpf);
	for (size_t i = 0; i < dp->pods.n; i++)
		dp->pods.by[POD_TABLE_BY_LINK].items[i]->filters = (struct ebpf_link){ 0 };
	*ret = xmemdup(&ebpf, sizeof(ebpf));
	return 0;
}

void ebpf_free(struct ebpf *ebpf)
{
	ebpf_clear(ebpf);
	(void)ebpf_sweep(&ebpf->dp->route, NULL);
	munmap(ebpf->tables, sizeof(*ebpf->tables));
	for (int i = 0; i < EBPF_FDS; i++)
		close(ebpf->fds[i]);
	free(ebpf);
}
