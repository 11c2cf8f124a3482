/* SPDX-License-Identifier: Apache-2.0 */
#include "io/weave/weave.h"

#include <string.h>
#include <sys/socket.h>

#include "io/netlink/host.h"
#include "io/netlink/rtnl.h"
#include "io/os/cni_install.h"
#include "io/weave/private.h"

struct bridge {
	uint32_t ifindex;
	struct migration *found;
};

/* Weave's own ports lead to its router, or to other nodes. */
static void count_pod(void *arg, const struct nlmsghdr *message)
{
	struct bridge *bridge = arg;
	struct rtnl_link link;

	if (rtnl_read_link(message, &link) && link.master == bridge->ifindex &&
	    weave_list_link(&link) != WEAVE_LINK_OWN)
		bridge->found->pods++;
}

static void forget_pods(void *arg)
{
	((struct bridge *)arg)->found->pods = 0;
}

static void take_range(void *arg, const struct nlmsghdr *message)
{
	struct bridge *bridge = arg;
	struct rtnl_address address;

	if (rtnl_read_address(message, &address) && address.ifindex == bridge->ifindex &&
	    !bridge->found->range.len)
		bridge->found->range =
			(struct prefix){ ip_to4(&address.ip) & prefix_mask(address.len),
					 address.len };
}

static void forget_range(void *arg)
{
	((struct bridge *)arg)->found->range = (struct prefix){ 0 };
}

bool migration_is_wefts(const char *file)
{
	return strcmp(file, MIGRATION_CONF_NAME) == 0 || strcmp(file, CNI_CONF_NAME) == 0;
}

static enum migration_stage read_stage(const char *conf_dir, bool bridge)
{
	char first[CNI_NAME_MAX + 1];

	if (!cni_host_first(conf_dir, first))
		return MIGRATION_UNKNOWN;
	if (strstr(first, "weave") && strcmp(first, CNI_CONF_NAME) < 0)
		return MIGRATION_WEAVE;
	if (!bridge)
		return MIGRATION_NONE;
	return migration_is_wefts(first) ? MIGRATION_SWITCHED : MIGRATION_BLOCKED;
}

int migration_read(struct netlink *nl, const char *conf_dir, struct migration *ret, struct err *err)
{
	struct bridge bridge = { .found = ret };
	int result = rtnl_find_link(nl, WEAVE_BRIDGE, &bridge.ifindex, err);

	*ret = (struct migration){ MIGRATION_UNKNOWN };
	if (result < 0)
		return result;
	ret->stage = read_stage(conf_dir, bridge.ifindex != 0);
	if (!bridge.ifindex)
		return 0;
	result = rtnl_dump_links(nl, count_pod, forget_pods, &bridge, err);
	if (result < 0)
		return result;
	return rtnl_dump_addresses(nl, AF_INET, take_range, forget_range, &bridge, err);
}

struct prefix migration_range_beside(struct netlink *nl, struct prefix weave)
{
	struct prefix beside = weave;

	if (weave.len < RANGE_LEN_MIN || weave.len > 24)
		return (struct prefix){ 0 };
	beside.ip ^= UINT32_C(1) << (32 - weave.len);
	if (host_range_overlap(nl, ip_prefix_from4(beside), &(struct err){ 0 }) < 0)
		return (struct prefix){ 0 };
	return beside;
}
