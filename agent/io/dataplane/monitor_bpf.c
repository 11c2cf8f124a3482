/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Has the kernel drop notifications that would only cost time: those of our own changes, and those
 * of a pod that floods ARP or neighbour discovery. Each such packet can change a neighbour. We need
 * a pod's MAC only to repair its own neighbours, so a pod that is ignored harms no other. If the
 * kernel refuses the filter, monitor.c ignores the same notifications.
 */
#include "io/dataplane/private.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <sys/socket.h>

enum {
	ARP_MAX = 64, /* notifications of one pod between two timed audits */
	IGNORED_MAX =
		256, /* pods; the filter must fit net.core.optmem_max, 20 KiB on old kernels */
	NOT_BY_PACKETS = NUD_FAILED | NUD_PERMANENT | NUD_NOARP,
};

/* A filter loads numbers in network order. Each test skips the next instruction, or not. */
#define LOAD(size, at)  BPF_STMT(BPF_LD | (size) | BPF_ABS, at)
#define IF(test, k)     BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 0, 1)
#define UNLESS(test, k) BPF_JUMP(BPF_JMP | (test) | BPF_K, k, 1, 0)
#define DROP            BPF_STMT(BPF_RET | BPF_K, 0)
#define PASS            BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)
#define IN_NEIGH(field) (sizeof(struct nlmsghdr) + offsetof(struct ndmsg, field))

void kernel_filter_install(struct kernel *kernel)
{
	enum { HEAD = 13 };
	struct sock_filter code[HEAD + 2 * IGNORED_MAX + 1] = {
		LOAD(BPF_W, offsetof(struct nlmsghdr, nlmsg_pid)),
		IF(BPF_JEQ, htonl(kernel->route.portid)),
		DROP,
		UNLESS(BPF_JEQ, 0),
		PASS,
		LOAD(BPF_H, offsetof(struct nlmsghdr, nlmsg_type)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, htons(RTM_DELNEIGH), 2, 0),
		UNLESS(BPF_JEQ, htons(RTM_NEWNEIGH)),
		PASS,
		LOAD(BPF_H, IN_NEIGH(ndm_state)),
		IF(BPF_JSET, htons(NOT_BY_PACKETS)),
		PASS,
		[HEAD - 1] = LOAD(BPF_W, IN_NEIGH(ndm_ifindex)),
	};
	struct sock_fprog filter = { HEAD, code };

	for (size_t i = 0; i < kernel->pods.n && filter.len < HEAD + 2 * IGNORED_MAX; i++) {
		const struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_LINK].items[i];

		if (pod->n_arp < ARP_MAX)
			continue;
		code[filter.len++] = (struct sock_filter)IF(BPF_JEQ, htonl(pod->ifindex));
		code[filter.len++] = (struct sock_filter)DROP;
	}
	code[filter.len++] = (struct sock_filter)PASS;
	(void)setsockopt(kernel->route_monitor.fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter,
			 sizeof(filter));
}

bool kernel_filter_drops(struct kernel *kernel, const struct rtnl_neigh *neigh)
{
	struct kernel_pod *pod = kernel_pod_on(&kernel->pods, neigh->ifindex);

	if (!pod || (neigh->state & NOT_BY_PACKETS))
		return false;
	if (pod->n_arp == ARP_MAX)
		return true;
	if (++pod->n_arp < ARP_MAX)
		return false;
	if (!pod->flooded)
		log_line(kernel->log, LOG_WARN,
			 "the pod on %s changes its MAC again and again -> followed once a minute",
			 pod->want.host_if);
	pod->flooded = true;
	kernel_filter_install(kernel);
	return true;
}

void kernel_filter_relent(struct kernel *kernel)
{
	for (size_t i = 0; i < kernel->pods.n; i++) {
		struct kernel_pod *pod = kernel->pods.by[KERNEL_BY_LINK].items[i];

		if (pod->n_arp == ARP_MAX && pod->want.ipv6)
			kernel_note_mac(kernel, pod);
		pod->n_arp = 0;
	}
	kernel_filter_install(kernel);
}
