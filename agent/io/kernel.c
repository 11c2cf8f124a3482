/* SPDX-License-Identifier: Apache-2.0 */
#include "io/kernel.h"

#include <errno.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_compat.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "io/kernel_state.h"

/* ---- making and ending */

static int open_monitors(struct kernel *kernel, struct err *err)
{
	static const int route[] = { RTNLGRP_LINK,      RTNLGRP_IPV4_IFADDR,  RTNLGRP_IPV4_ROUTE,
				     RTNLGRP_NEIGH,     RTNLGRP_IPV4_NETCONF, RTNLGRP_IPV6_IFADDR,
				     RTNLGRP_IPV6_ROUTE };
	static const int filter[] = { NFNLGRP_NFTABLES };
	int result = netlink_open(&kernel->route_monitor, NETLINK_ROUTE, err);

	if (result == 0)
		result = netlink_subscribe(&kernel->route_monitor, sizeof(route) / sizeof(*route),
					   route, err);
	if (result == 0)
		result = netlink_open(&kernel->filter_monitor, NETLINK_NETFILTER, err);
	if (result == 0)
		result = netlink_subscribe(&kernel->filter_monitor, 1, filter, err);
	return result;
}

static int poll_monitors(struct kernel *kernel, struct err *err)
{
	struct epoll_event route = { .events = EPOLLIN }, filter = { .events = EPOLLIN };

	kernel->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (kernel->epoll < 0 ||
	    epoll_ctl(kernel->epoll, EPOLL_CTL_ADD, kernel->route_monitor.fd, &route) < 0 ||
	    epoll_ctl(kernel->epoll, EPOLL_CTL_ADD, kernel->filter_monitor.fd, &filter) < 0)
		return err_set(err, errno, "watch netlink sockets");
	return 0;
}

int kernel_new(struct log *log, struct kernel **ret, struct err *err)
{
	struct kernel *kernel = xcalloc(1, sizeof(*kernel));
	int result;

	kernel->log = log;
	kernel->epoll = -1;
	kernel->have.expected = &kernel->wanted.peers;
	kernel->route = kernel->filter = NETLINK_CLOSED;
	kernel->route_monitor = kernel->filter_monitor = NETLINK_CLOSED;
	kernel->nft = nft_new(log, &kernel->filter, &kernel->filter_monitor);
	result = netlink_open(&kernel->route, NETLINK_ROUTE, err);
	if (result == 0)
		result = netlink_open(&kernel->filter, NETLINK_NETFILTER, err);
	if (result == 0)
		result = open_monitors(kernel, err);
	if (result == 0)
		result = poll_monitors(kernel, err);
	if (result < 0) {
		kernel_free(kernel);
		return result;
	}
	*ret = kernel;
	return 0;
}

void kernel_free(struct kernel *kernel)
{
	if (!kernel)
		return;
	if (kernel->epoll >= 0)
		close(kernel->epoll);
	netlink_close(&kernel->route);
	netlink_close(&kernel->filter);
	netlink_close(&kernel->route_monitor);
	netlink_close(&kernel->filter_monitor);
	nft_free(kernel->nft);
	free(kernel->want_pods.items);
	kernel_have_done(&kernel->have);
	kernel_wanted_done(&kernel->wanted);
	kernel_wanted_done(&kernel->settled);
	free(kernel->opened);
	free(kernel->mute);
	free(kernel->pods);
	free(kernel->gone);
	free(kernel->gone_ifindex);
	free(kernel->suspects);
	free(kernel);
}

/* ---- the want */

void kernel_want(struct kernel *kernel, const struct forward *forward)
{
	struct kernel_array *pods = &kernel->want_pods;

	if (!forward->peers_only) {
		pods->n = forward->n_pods;
		pods->items = vec_reserve(pods->items, &pods->cap, pods->n, sizeof(*forward->pods));
		if (pods->n > 0)
			memcpy(pods->items, forward->pods, pods->n * sizeof(*forward->pods));
	}
	if (!forward->pods_only) {
		kernel->want = *forward;
		kernel->wanting = true;
	}
	kernel->want.pods = pods->items;
	kernel->want.n_pods = pods->n;
}

/* ---- a pass */

static void renew_peers(struct kernel *kernel)
{
	struct kernel_wanted *wanted = &kernel->wanted;

	if (kernel->wanted_is_settled) {
		kernel_state_append(&kernel->settled.others, &wanted->others);
		free(wanted->peers.list.members); /* nft.c has its own */
		wanted->peers.list.members = NULL;
		wanted->peers.list.n_members = 0;
		kernel->settled.peers = wanted->peers;
	} else {
		want_peers_done(&wanted->peers.list);
	}
	kernel->wanted_is_settled = false;
	wanted->peers.list = kernel->want.list_peers(kernel->want.ways);
}

static int dump_state(struct kernel *kernel, struct err *err)
{
	kernel->wanted.peers.tunnel = kernel->have.tunnel;
	return kernel_dump_state(&kernel->route, &kernel->have, err);
}

/* Pods, members, and the addresses of peers whose routes we keep. */
static void want_elements(const struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;
	const struct want_peers *peers = &kernel->wanted.peers.list;
	const struct kernel_array *spared = &pass->spared.arrays[KERNEL_FDB];

	nft_forget_members(kernel->nft);
	for (size_t i = 0; i < peers->n_members; i++)
		nft_want_member(kernel->nft, ip_from4(peers->members[i]), true);
	for (size_t i = 0; i < spared->n; i++)
		nft_want_member(kernel->nft, ((const struct rtnl_neigh *)spared->items)[i].dst,
				true);
	nft_forget_pods(kernel->nft);
	for (size_t i = 0; i < kernel->want.n_pods; i++)
		nft_want_pod(kernel->nft, kernel->want.pods[i].host_if, kernel->want.pods[i].ip,
			     true);
}

static void pass_nft(struct kernel_pass *pass, struct nft_report *nft)
{
	struct kernel *kernel = pass->kernel;

	nft_want(kernel->nft, &kernel->want);
	want_elements(pass);
	nft_audit(kernel->nft);
	if (nft_pass(kernel->nft, nft, &pass->table) < 0)
		kernel_fail(pass, &pass->table);
	kernel->sent += nft->sent;
	pass->wanted += nft->wanted;
	pass->repaired += nft->repaired;
	pass->added += nft->added;
}

/* Links come first, because everything else needs their numbers. The table must list a device
 * before we switch its forwarding on. */
static int pass_links(struct kernel_pass *pass, struct nft_report *nft, struct err *err)
{
	struct kernel *kernel = pass->kernel;
	const char *tunnel = kernel->want.tunnel.name;
	bool another;
	int result = kernel_dump_links(&kernel->route, tunnel, &kernel->have, err);

	if (result == 0 && kernel->wanted.peers.list.n_keep > 0)
		result = dump_state(kernel, err);
	if (result < 0)
		return result;
	kernel_spare(pass);
	another = kernel_repair_tunnel(pass);
	pass->judging = kernel->is_settled && !another;
	kernel_repair_ends(pass);
	kernel_repair_devices(pass);
	pass_nft(pass, nft);
	kernel_send(pass);
	return another ? kernel_dump_links(&kernel->route, tunnel, &kernel->have, err) : 0;
}

/* With its last address the tunnel loses all routes and neighbours. So the address goes first, and
 * the rest of the pass installs them again. */
static int remove_node_address(struct kernel_pass *pass, struct err *err)
{
	const struct kernel_have *have = &pass->kernel->have;

	for (size_t i = 0; i < have->state.arrays[KERNEL_ADDRESSES].n; i++) {
		const struct rtnl_address *address =
			kernel_state_at(&have->state, KERNEL_ADDRESSES, i);

		if (address->ifindex == have->tunnel)
			kernel_traits[KERNEL_ADDRESSES].put(&pass->batch, KERNEL_REMOVE, address);
	}
	if (pass->batch.n == 0)
		return 0;
	log_line(pass->kernel->log, LOG_INFO,
		 "this node owns no block -> its node address is removed");
	pass->judging = false;
	kernel_send(pass);
	return dump_state(pass->kernel, err);
}

static void settle_pass(struct kernel_pass *pass)
{
	struct kernel *kernel = pass->kernel;

	if (pass->failed > 0)
		return;
	kernel_wanted_done(&kernel->settled);
	kernel->wanted_is_settled = true;
	kernel_state_append(&kernel->settled.others, &pass->kept);
	if (!kernel->is_settled)
		log_line(kernel->log, LOG_INFO,
			 "%u kernel objects managed -> %u added, %u changed, %u old ones removed",
			 pass->wanted, pass->added, pass->changed, pass->removed);
	kernel->is_settled = true;
	if (kernel->want.have_tunnel)
		kernel->settled_tunnel = kernel->want.tunnel;
}

static void put_words(char text[TEXT_LEN_MAX + 1], const struct err *err)
{
	char words[LOG_WORDS_MAX];

	snprintf(text, TEXT_LEN_MAX + 1, "%.*s", TEXT_LEN_MAX, log_words(words, err));
}

/* Logs a failure when it begins, when it changes and when it is over, not at each pass. */
static void say_trouble(struct kernel_pass *pass, struct kernel_report *ret)
{
	struct kernel *kernel = pass->kernel;

	if (pass->failed > 0)
		put_words(ret->text, &pass->first);
	if (pass->table.code != 0)
		put_words(ret->no_table, &pass->table);
	if (strcmp(ret->text, kernel->trouble) == 0)
		return;
	memcpy(kernel->trouble, ret->text, sizeof(kernel->trouble));
	if (pass->failed > 0)
		log_line(kernel->log, LOG_ERR,
			 "%u of %u kernel objects failed: %s -> retrying at each check",
			 pass->failed, pass->wanted, ret->text);
	else
		log_line(
			kernel->log, LOG_INFO,
			"the kernel accepts everything again -> all %u kernel objects are in place",
			pass->wanted);
}

void kernel_pass(struct kernel *kernel, struct kernel_report *ret)
{
	struct kernel_pass pass = { .kernel = kernel };
	struct nft_report nft = { 0 };
	struct err err = { 0 };
	int result;

	*ret = (struct kernel_report){ 0 };
	kernel->sent = 0;
	if (!kernel->wanting)
		return;
	renew_peers(kernel);
	netlink_batch_init(&pass.batch, &kernel->route);
	result = pass_links(&pass, &nft, &err);
	if (result == 0)
		result = dump_state(kernel, &err);
	if (result == 0 && kernel->want.node_ip_lost)
		result = remove_node_address(&pass, &err);
	if (result == 0) {
		kernel_flatten(kernel);
		kernel_repair_state(&pass);
		kernel->n_mute = 0;
		kernel_send(&pass);
	} else {
		kernel_fail(&pass, &err);
	}
	if (pass.told > KERNEL_REPAIRS_LOGGED)
		log_line(kernel->log, LOG_WARN, "%u more changes like these -> repaired",
			 pass.told - KERNEL_REPAIRS_LOGGED);
	netlink_batch_done(&pass.batch);
	ret->wanted = pass.wanted;
	ret->repaired = pass.repaired;
	ret->failed = pass.failed;
	ret->no_tunnel = pass.failed > 0 && kernel->want.have_tunnel && kernel->have.tunnel == 0;
	memcpy(ret->dropped, nft.dropped, sizeof(ret->dropped));
	settle_pass(&pass);
	kernel_state_done(&kernel->have.state);
	kernel_state_done(&pass.spared);
	kernel_state_done(&pass.kept);
	say_trouble(&pass, ret);
}

uint32_t kernel_sent(const struct kernel *kernel)
{
	return kernel->sent;
}

/* ---- pods */

/* Splits "container id/ifname"; leaves both empty if the alias looks different. */
static void split_alias(const char *alias, struct host_end *pod)
{
	const char *slash = strrchr(alias, '/');
	size_t id_len = slash ? (size_t)(slash - alias) : 0;

	if (id_len == 0 || id_len > CONTAINER_ID_MAX || strlen(slash + 1) == 0 ||
	    strlen(slash + 1) > IFNAME_LEN_MAX)
		return;
	memcpy(pod->container_id, alias, id_len);
	snprintf(pod->ifname, sizeof(pod->ifname), "%s", slash + 1);
}

/* Pods' addresses by link number, sorted. */
struct behind {
	uint32_t ifindex, ip;
};

static int compare_behind(const void *a, const void *b)
{
	const struct behind *x = a, *y = b;

	return x->ifindex < y->ifindex ? -1 : x->ifindex > y->ifindex;
}

/* The caller frees the array. */
static struct behind *list_behind(const struct kernel_have *have, size_t *ret_n)
{
	const struct kernel_array *array = &have->state.arrays[KERNEL_ROUTES];
	const struct rtnl_route *routes = array->items;
	struct behind *list = xcalloc(array->n + 1, sizeof(*list));
	size_t n = 0;

	for (size_t i = 0; i < array->n; i++)
		if (routes[i].oif != 0 && routes[i].dst.len == 32)
			list[n++] = (struct behind){ routes[i].oif, ip_to4(&routes[i].dst.ip) };
	qsort(list, n, sizeof(*list), compare_behind);
	*ret_n = n;
	return list;
}

static void fill_pod(struct host_end *pod, const struct rtnl_link *link,
		     const struct behind *behind, size_t n_behind)
{
	struct behind key = { .ifindex = link->ifindex };
	const struct behind *found = bsearch(&key, behind, n_behind, sizeof(key), compare_behind);

	*pod = (struct host_end){ .ip = found ? found->ip : 0, .mtu = link->mtu };
	memcpy(pod->host_if, link->name, sizeof(pod->host_if));
	split_alias(link->alias, pod);
}

int kernel_pods(struct kernel *kernel, struct host_ends *ret, struct err *err)
{
	struct kernel_have *have = &kernel->have;
	const char *tunnel = kernel->want.tunnel.name;
	struct behind *behind;
	size_t n = 0, n_behind;
	int result = kernel_dump_links(&kernel->route, tunnel, have, err);

	if (result == 0)
		result = kernel_dump_state(&kernel->route, have, err);
	if (result < 0)
		return err_wrap(err, "read the pods' interfaces");
	behind = list_behind(have, &n_behind);
	kernel_state_done(&have->state);
	kernel->pods =
		vec_reserve(kernel->pods, &kernel->cap_pods, have->n + 1, sizeof(*kernel->pods));
	for (size_t i = 0; i < have->n; i++)
		if (rtnl_is_host_end(have->links[i].name))
			fill_pod(&kernel->pods[n++], &have->links[i], behind, n_behind);
	free(behind);
	*ret = (struct host_ends){ .n = n, .ends = kernel->pods };
	return 0;
}

struct netlink *kernel_route_socket(struct kernel *kernel)
{
	return &kernel->route;
}

struct nft *kernel_nft(struct kernel *kernel)
{
	return kernel->nft;
}
