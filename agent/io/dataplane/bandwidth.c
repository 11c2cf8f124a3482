/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Installs and checks the token bucket (tbf) qdiscs that limit one pod's bandwidth. A qdisc can
 * only shape the traffic that leaves a device. Traffic to the pod is therefore limited on its host
 * veth, while traffic from the pod is redirected through a helper device, an ifb, and limited
 * there. dataplane.h has a diagram.
 */
#include "io/dataplane/dataplane.h"

#include <errno.h>
#include <linux/if.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/tc_act/tc_mirred.h>
#include <string.h>

#include "weft/host_veth.h"
#include "weft/net.h"

enum {
	BURST_MS = 100,   /* the default burst, if the container runtime specifies none */
	BURST_FRAMES = 4, /* the minimum burst, as tbf drops frames larger than its bucket */
	BURST_MAX = 1 << 28,
	QUEUE_MS = 25,
	QUEUE_GSO = 80 << 10, /* space for one GSO packet of 64 KiB and its segments' headers */
	QUEUE_MAX = 32 << 20,
	TICK_NS = 64, /* the kernel's packet scheduler tick, 1 << PSCHED_SHIFT */
	/* An ifb ignores its MTU, and this value keeps the kernel from enabling IPv6 on it. */
	IFB_MTU = IP6_MTU_MIN - 1,
	FILTER_PRIORITY = 1, /* run first, so that no other filter can bypass the limit */
};

#define TBF_HANDLE     TC_H_MAKE(1u << 16, 0)
#define FILTER_INFO    TC_H_MAKE((uint32_t)FILTER_PRIORITY << 16, htobe16(ETH_P_ALL))

#define LACKS(modules) "a kernel module is missing: run 'modprobe " modules "' on this node"

/* The parameters of a token bucket filter. All sizes are in bytes. */
struct bucket {
	uint64_t per_s;
	uint32_t burst, queue;
};

static uint32_t at_most(uint64_t value, uint32_t most)
{
	return value < most ? (uint32_t)value : most;
}

static struct bucket bucket_of(const struct rate_limit *limit, uint32_t mtu)
{
	uint64_t per_s = limit->bits_per_s / 8;
	uint64_t burst = limit->burst_bits ? limit->burst_bits / 8 : per_s / (1000 / BURST_MS);
	uint64_t least =
		BURST_FRAMES * (uint64_t)((mtu > ETH_DATA_LEN ? mtu : ETH_DATA_LEN) + ETH_HLEN);

	return (struct bucket){
		.per_s = per_s,
		.burst = at_most(burst > least ? burst : least, BURST_MAX),
		.queue = at_most(per_s / (1000 / QUEUE_MS) + QUEUE_GSO, QUEUE_MAX),
	};
}

/* ---- finding a pod's ifb device */

bool bandwidth_is_ifb(const struct rtnl_link *link, char ret_host_if[static IFNAME_LEN_MAX + 1])
{
	if (strcmp(link->kind, "ifb") != 0 || link->name[1] != IFB_LETTER)
		return false;
	memcpy(ret_host_if, link->name, sizeof(link->name));
	ret_host_if[1] = 'f';
	return rtnl_is_host_veth(ret_host_if);
}

/* Returns a link with index 0 if the pod has no ifb. */
static struct rtnl_link read_ifb(struct netlink *route, const char *host_if)
{
	char name[HOST_VETH_SIZE];
	struct rtnl_link link;

	host_veth_ifb_name(host_if, name);
	(void)rtnl_get_link(route, name, &link, NULL);
	return strcmp(link.kind, "ifb") == 0 ? link : (struct rtnl_link){ 0 };
}

uint32_t bandwidth_find_ifb(struct netlink *route, const char *host_if)
{
	return read_ifb(route, host_if).ifindex;
}

/* ---- creating the ifb device and the qdiscs */

static int run_batch(struct netlink_batch *batch, struct err *err)
{
	int result = netlink_batch_finish(batch, err);

	if (result == -ENOENT || result == -EOPNOTSUPP)
		err->whole = true; /* the error text already says which module is missing */
	return result;
}

/* Creates the pod's ifb, or reuses an existing one, and brings it up. */
static int make_ifb(struct netlink *route, const char *host_if, uint32_t *ret_ifindex,
		    struct err *err)
{
	/* We set a fixed MAC, because udev replaces one that the kernel has chosen at random. */
	static const uint8_t mac[] = { WEFT_HOST_MAC };
	char name[HOST_VETH_SIZE];
	struct netlink_batch batch = { .nl = route };
	struct nlmsghdr *message;
	struct nlattr *info;
	int result;

	host_veth_ifb_name(host_if, name);
	*ret_ifindex = bandwidth_find_ifb(route, host_if);
	message = rtnl_put_link(&batch, RTM_NEWLINK, *ret_ifindex, name, IFF_UP, IFF_UP, "ifb");
	if (*ret_ifindex == 0) {
		mnl_attr_put(message, IFLA_ADDRESS, sizeof(mac), mac);
		mnl_attr_put_u32(message, IFLA_MTU, IFB_MTU);
		info = mnl_attr_nest_start(message, IFLA_LINKINFO);
		mnl_attr_put_strz(message, IFLA_INFO_KIND, "ifb");
		mnl_attr_nest_end(message, info);
		netlink_batch_explain(&batch, EOPNOTSUPP, LACKS("ifb"));
	}
	result = run_batch(&batch, err);
	if (result == -EEXIST)
		return err_refuse(err, EEXIST,
				  "%s exists but is not an ifb device: run 'ip link del %s'", name,
				  name);
	if (result == 0 && (*ret_ifindex = bandwidth_find_ifb(route, host_if)) == 0)
		return err_set(err, ENODEV, "%s vanished from the node", name);
	return result;
}

static void put_tbf(struct netlink_batch *batch, uint32_t ifindex, struct bucket bucket)
{
	struct nlmsghdr *message =
		netlink_batch_add(batch, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_REPLACE,
				  sizeof(struct tcmsg), netlink_name_text, "qdisc tbf");
	struct tc_tbf_qopt parameters = {
		.rate = { .rate = at_most(bucket.per_s, UINT32_MAX),
			  .linklayer = TC_LINKLAYER_ETHERNET },
		.limit = bucket.queue,
	};
	struct nlattr *options;

	rtnl_tc_address(message, ifindex, TC_H_ROOT, TBF_HANDLE, 0);
	mnl_attr_put_strz(message, TCA_KIND, "tbf");
	options = mnl_attr_nest_start(message, TCA_OPTIONS);
	mnl_attr_put(message, TCA_TBF_PARMS, sizeof(parameters), &parameters);
	mnl_attr_put_u64(message, TCA_TBF_RATE64, bucket.per_s);
	mnl_attr_put_u32(message, TCA_TBF_BURST, bucket.burst);
	mnl_attr_nest_end(message, options);
	netlink_batch_explain(batch, ENOENT, LACKS("sch_tbf"));
}

/* ---- comparing the installed qdiscs and filters with the desired limits */

struct filters {
	uint32_t ifb;
	bool any; /* some filter exists at our priority */
	bool redirects;
};

static void decode_filter(void *arg, const struct nlmsghdr *message)
{
	const struct tcmsg *header = mnl_nlmsg_get_payload(message);
	const struct nlattr *u32 = netlink_attr_find(message, sizeof(*header), TCA_OPTIONS);
	const struct nlattr *action = netlink_attr_in(netlink_attr_in(u32, TCA_U32_ACT), 1);
	const struct nlattr *options = netlink_attr_in(action, TCA_ACT_OPTIONS);
	struct filters *filters = arg;
	struct tc_mirred mirred;
	struct tc_u32_sel all;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(*header) ||
	    header->tcm_info >> 16 != FILTER_PRIORITY)
		return;
	filters->any = true;
	if (header->tcm_info == FILTER_INFO &&
	    attr_copy(netlink_attr_in(u32, TCA_U32_SEL), &all, sizeof(all)) &&
	    attr_copy(netlink_attr_in(options, TCA_MIRRED_PARMS), &mirred, sizeof(mirred)) &&
	    mirred.eaction == TCA_EGRESS_REDIR && mirred.ifindex == filters->ifb)
		filters->redirects = true;
}

struct comparison {
	struct bucket wanted;
	bool same;
};

/* The kernel reports the burst as a transmission time in ticks, rounded and truncated to 32 bits,
 * so the comparison needs some tolerance. */
static bool is_burst_of(const struct bucket *bucket, uint32_t ticks)
{
	uint64_t exact = bucket->burst * UINT64_C(1000000000) / bucket->per_s / TICK_NS;
	uint64_t slack = (exact >> 20) + 2;

	return (uint32_t)(ticks - exact + slack) <= 2 * slack;
}

static void compare_tbf(void *arg, const struct nlmsghdr *message)
{
	const struct nlattr *at[TCA_OPTIONS + 1], *options[TCA_TBF_RATE64 + 1];
	struct comparison *c = arg;
	struct tc_tbf_qopt have;
	char kind[IFNAMSIZ];

	attr_table(message, sizeof(struct tcmsg), at, TCA_OPTIONS + 1);
	attr_text(at[TCA_KIND], kind, sizeof(kind));
	attr_nested(at[TCA_OPTIONS], options, TCA_TBF_RATE64 + 1);
	c->same = strcmp(kind, "tbf") == 0 &&
		  attr_copy(options[TCA_TBF_PARMS], &have, sizeof(have)) &&
		  attr_u64(options[TCA_TBF_RATE64], have.rate.rate) == c->wanted.per_s &&
		  have.limit == c->wanted.queue && is_burst_of(&c->wanted, have.buffer);
}

/* Queries a single qdisc, because a dump would return the qdiscs of every link. */
static int check_tbf(struct netlink *route, uint32_t ifindex, const char *name,
		     struct bucket wanted, struct err *err)
{
	char buffer[64];
	struct nlmsghdr *request = netlink_request(buffer, RTM_GETQDISC, sizeof(struct tcmsg));
	struct comparison c = { .wanted = wanted };
	int result;

	/* Without NLM_F_ECHO, the kernel sends the reply only to the tc multicast group. */
	request->nlmsg_flags |= NLM_F_ECHO;
	result = netlink_ask(route, rtnl_tc_address(request, ifindex, TC_H_ROOT, 0, 0), compare_tbf,
			     &c, NULL);
	if (result < 0 && result != -ENOENT && result != -EINVAL) /* both mean there is no qdisc */
		return err_set(err, -result, "read the qdisc of %s", name);
	return c.same ? 0 : err_refuse(err, ESTALE, "qdisc tbf of %s is missing or changed", name);
}

static int check_egress(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
			struct err *err)
{
	struct rtnl_link ifb = read_ifb(route, pod->host_if);
	struct filters filters = { .ifb = ifb.ifindex };
	int result;

	if (!(ifb.flags & IFF_UP))
		return err_refuse(err, ESTALE, "the ifb of %s is missing or down", pod->host_if);
	result = tc_read_filters(route, host_ifindex, decode_filter, &filters, err);
	if (result < 0)
		return result;
	if (!filters.redirects)
		return err_refuse(err, ESTALE, "the filter from %s to %s is missing or changed",
				  pod->host_if, ifb.name);
	return check_tbf(route, ifb.ifindex, ifb.name, bucket_of(&pod->egress, pod->mtu), err);
}

/* ---- checking and installing a pod's ingress and egress limits */

int bandwidth_check(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		    struct err *err)
{
	int result = 0;

	if (pod->ingress.bits_per_s > 0)
		result = check_tbf(route, host_ifindex, pod->host_if,
				   bucket_of(&pod->ingress, pod->mtu), err);
	if (result == 0 && pod->egress.bits_per_s > 0)
		result = check_egress(route, pod, host_ifindex, err);
	return result;
}

static int limit_egress(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
			struct err *err)
{
	struct filters filters = { 0 };
	struct netlink_batch batch = { .nl = route };
	int result = make_ifb(route, pod->host_if, &filters.ifb, err);

	if (result == 0)
		result = tc_read_filters(route, host_ifindex, decode_filter, &filters, err);
	if (result < 0)
		return result;
	put_tbf(&batch, filters.ifb, bucket_of(&pod->egress, pod->mtu));
	rtnl_put_clsact(&batch, host_ifindex);
	if (filters.any && !filters.redirects)
		tc_put_removal(&batch, host_ifindex, FILTER_PRIORITY);
	if (!filters.redirects)
		tc_put_redirect(&batch, host_ifindex, FILTER_PRIORITY, filters.ifb);
	return run_batch(&batch, err);
}

int bandwidth_install(struct netlink *route, const struct want_pod *pod, uint32_t host_ifindex,
		      struct err *err)
{
	int result = 0;

	if (pod->ingress.bits_per_s > 0) {
		struct netlink_batch batch = { .nl = route };

		put_tbf(&batch, host_ifindex, bucket_of(&pod->ingress, pod->mtu));
		result = run_batch(&batch, err);
	}
	if (result == 0 && pod->egress.bits_per_s > 0)
		result = limit_egress(route, pod, host_ifindex, err);
	return result < 0 ? err_wrap(err, "limit the bandwidth of %s", pod->host_if) : 0;
}
