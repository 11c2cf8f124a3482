/* SPDX-License-Identifier: Apache-2.0 */
/* Attaches the eBPF programs of weft-fast as tc filters. */
#include "io/dataplane/dataplane.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_ether.h>
#include <linux/magic.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/xalloc.h"

enum {
	FILTER_PRIORITY = 65087, /* tc gives a filter without one the place before the first */
	FILTER_HANDLE = RTNL_PROTOCOL_WEFT,
	REPAIR_S = 60,
	ENDS_PER_S = 64, /* each new qdisc waits for RCU */
};

#define FILTER_INFO TC_H_MAKE((uint32_t)FILTER_PRIORITY << 16, htobe16(ETH_P_IP))

static const uint32_t filter_parents[] = { TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_INGRESS),
					   TC_H_MAKE(TC_H_CLSACT, TC_H_MIN_EGRESS) };

struct filtered_link {
	uint32_t ifindex;
	uint32_t due_in_s; /* its filters are installed then, if they are missing */
};

struct shortcuts {
	struct netlink *route;
	int fds[SHORTCUT_FDS];
	volatile struct shortcut_table *table;
	struct filtered_link underlay;
	size_t n_ends;
	struct filtered_link *ends; /* owned; ascending */
};

/* ---- filters */

/* `ingress` is followed by the program for egress. */
static int install_filters(struct shortcuts *shortcuts, struct filtered_link *link,
			   enum shortcut_fd ingress, struct err *err)
{
	struct netlink_batch batch = { .nl = shortcuts->route };
	int result;

	tc_put_clsact(&batch, link->ifindex);
	for (size_t i = 0; i < 2; i++) {
		struct nlmsghdr *message =
			netlink_batch_add(&batch, RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL,
					  sizeof(struct tcmsg), netlink_name_text, "filter bpf");
		struct nlattr *options;

		tc_address(message, link->ifindex, filter_parents[i], FILTER_HANDLE, FILTER_INFO);
		mnl_attr_put_strz(message, TCA_KIND, "bpf");
		options = mnl_attr_nest_start(message, TCA_OPTIONS);
		mnl_attr_put_u32(message, TCA_BPF_FD, (uint32_t)shortcuts->fds[ingress + i]);
		mnl_attr_put_strz(message, TCA_BPF_NAME, "weft-fast");
		mnl_attr_put_u32(message, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
		mnl_attr_put_u32(message, TCA_BPF_FLAGS_GEN, TCA_CLS_FLAGS_SKIP_HW);
		mnl_attr_nest_end(message, options);
		netlink_batch_tolerate(&batch, EEXIST);
		netlink_batch_explain(&batch, ENOENT,
				      "the kernel lacks it: run 'modprobe cls_bpf' on this node");
	}
	result = netlink_batch_finish(&batch, err);
	link->due_in_s = REPAIR_S;
	return result;
}

static int remove_filters(struct netlink *route, uint32_t ifindex, struct err *err)
{
	int removed = 0;

	for (size_t i = 0; i < 2; i++) {
		char buffer[64];
		struct nlmsghdr *request =
			netlink_request(buffer, RTM_DELTFILTER, sizeof(struct tcmsg));
		int result;

		tc_address(request, ifindex, filter_parents[i], FILTER_HANDLE, FILTER_INFO);
		mnl_attr_put_strz(request, TCA_KIND, "bpf");
		result = netlink_ask(route, request, NULL, NULL, NULL);
		/* All other errors mean that there is no such filter. */
		if (result == -EPERM || result == -ENOMEM || result == -ENOBUFS)
			return err_set(err, -result, "remove a tc filter of weft-fast");
		removed += result == 0;
	}
	return removed;
}

int shortcuts_sweep(struct netlink *route, struct err *err)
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

static bool is_due(struct filtered_link *link)
{
	link->due_in_s -= link->due_in_s > 0;
	return link->due_in_s == 0;
}

/* The qdisc `ingress` would take our filter for egress as one for ingress. A change that changes
 * nothing fails if the kind is another. */
static int require_clsact(struct netlink *route, uint32_t ifindex, struct err *err)
{
	struct netlink_batch batch = { .nl = route };
	struct nlmsghdr *change;

	tc_put_clsact(&batch, ifindex);
	change = netlink_batch_add(&batch, RTM_NEWQDISC, 0, sizeof(struct tcmsg), netlink_name_text,
				   "qdisc clsact");
	tc_address(change, ifindex, TC_H_CLSACT, TC_H_MAKE(TC_H_CLSACT, 0), 0);
	mnl_attr_put_strz(change, TCA_KIND, "clsact");
	netlink_batch_explain(&batch, EINVAL, "the qdisc ingress is in its place: replace that");
	return netlink_batch_finish(&batch, err);
}

int shortcuts_follow_tunnel(struct shortcuts *shortcuts, const struct want_tunnel *tunnel,
			    struct prefix range, struct err *err)
{
	volatile struct shortcut_table *table = shortcuts->table;
	struct filtered_link *underlay = &shortcuts->underlay;
	uint32_t ifindex = tunnel ? tunnel->dev_ifindex : 0;
	int result;

	if (underlay->ifindex != ifindex) {
		if (underlay->ifindex != 0)
			(void)remove_filters(shortcuts->route, underlay->ifindex, NULL);
		*underlay = (struct filtered_link){ ifindex };
	}
	if (!tunnel)
		return 0;
	table->range = htobe32(range.ip);
	table->range_mask = htobe32(UINT32_MAX << (32 - range.len));
	table->local_ip = htobe32(ip_to4(&tunnel->local_ip));
	table->vni = htobe32(tunnel->vni << 8);
	table->port = htobe16(tunnel->port);
	if (!is_due(underlay))
		return 0;
	result = require_clsact(shortcuts->route, ifindex, err);
	if (result >= 0)
		result = install_filters(shortcuts, underlay, SHORTCUT_FD_FROM_UNDERLAY, err);
	if (result < 0)
		underlay->due_in_s = 0;
	return result;
}

/* A new host veth waits for the next call: a CNI plugin after Weft cannot add its qdisc `ingress`
 * beside our clsact. */
int shortcuts_follow_ends(struct shortcuts *shortcuts, size_t n, const uint32_t *ifindexes,
			  struct err *err)
{
	struct filtered_link *ends = xcalloc(n + 1, sizeof(*ends));
	size_t at = 0, installed = 0;
	int result = 0;

	for (size_t i = 0; i < n; i++) {
		struct err failure = { 0 };

		while (at < shortcuts->n_ends && shortcuts->ends[at].ifindex < ifindexes[i])
			at++;
		ends[i].ifindex = ifindexes[i];
		if (at == shortcuts->n_ends || shortcuts->ends[at].ifindex != ifindexes[i])
			continue;
		ends[i] = shortcuts->ends[at];
		if (!is_due(&ends[i]) || installed++ >= ENDS_PER_S)
			continue;
		if (install_filters(shortcuts, &ends[i], SHORTCUT_FD_FROM_POD, &failure) < 0 &&
		    failure.code != ENODEV) { /* ENODEV: the pod has just gone */
			*err = failure;
			result = -failure.code;
		}
	}
	free(shortcuts->ends);
	shortcuts->ends = ends;
	shortcuts->n_ends = n;
	return result;
}

/* ---- the table */

/* Like mmap(). The kernel checks the size of an eBPF map, but a short file would bring SIGBUS. */
static void *map_table(int fd)
{
	struct statfs system;

	if (fstatfs(fd, &system) < 0 || system.f_type != ANON_INODE_FS_MAGIC) {
		errno = EBADF;
		return MAP_FAILED;
	}
	return mmap(NULL, sizeof(struct shortcut_table), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
}

int shortcuts_new(struct netlink *route, const int fds[static SHORTCUT_FDS], struct shortcuts **ret,
		  struct err *err)
{
	void *table = map_table(fds[SHORTCUT_FD_TABLE]);

	if (table == MAP_FAILED) {
		int result = err_set(err, errno, "map the table of weft-fast");

		for (int i = 0; i < SHORTCUT_FDS; i++)
			close(fds[i]);
		return result;
	}
	*ret = xcalloc(1, sizeof(**ret));
	**ret = (struct shortcuts){ .route = route, .table = table };
	memcpy((*ret)->fds, fds, sizeof((*ret)->fds));
	return 0;
}

void shortcuts_free(struct shortcuts *shortcuts)
{
	shortcuts_hold(shortcuts);
	(void)shortcuts_sweep(shortcuts->route, NULL);
	munmap((void *)shortcuts->table, sizeof(*shortcuts->table));
	for (int i = 0; i < SHORTCUT_FDS; i++)
		close(shortcuts->fds[i]);
	free(shortcuts->ends);
	free(shortcuts);
}

/* The generation rises at the end of a hold: a packet that was tagged before or during it has the
 * old one. */
void shortcuts_allow(struct shortcuts *shortcuts)
{
	struct timespec now;

	if (shortcuts->table->lease_ns == 0)
		shortcuts->table->generation++;
	atomic_thread_fence(memory_order_seq_cst);
	clock_gettime(CLOCK_MONOTONIC, &now);
	shortcuts->table->lease_ns =
		((uint64_t)now.tv_sec + SHORTCUT_LEASE_S) * 1000000000 + (uint64_t)now.tv_nsec;
}

void shortcuts_hold(struct shortcuts *shortcuts)
{
	shortcuts->table->lease_ns = 0;
	atomic_thread_fence(memory_order_seq_cst);
}

void shortcuts_add_counts(const struct shortcuts *shortcuts, struct shortcut_counts *sum)
{
	for (size_t cpu = 0; cpu < SHORTCUT_CPUS; cpu++)
		for (size_t i = 0; i < SHORTCUT_DIRECTIONS; i++) {
			sum->packets[i] += shortcuts->table->counts[cpu].packets[i];
			sum->bytes[i] += shortcuts->table->counts[cpu].bytes[i];
		}
}

bool shortcuts_host_fits(void)
{
	int fd = open("/proc/sys/net/ipv4/ip_forward_update_priority", O_RDONLY | O_CLOEXEC);
	char value = 0;
	bool fits = fd >= 0 && read(fd, &value, 1) == 1 && value == '1';

	if (fd >= 0)
		close(fd);
	return fits;
}
