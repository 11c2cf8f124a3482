/* SPDX-License-Identifier: Apache-2.0 */
/* Removes Weave Net's ipsets. A set is never flushed: if another program's rule uses it, it stays
 * whole. */
#include <netinet/in.h> /* before the kernel's own */

#include <errno.h>
#include <linux/netfilter.h>
#include <linux/netfilter/ipset/ip_set.h>
#include <linux/netfilter/nfnetlink.h>
#include <stdlib.h>

#include "base/vec.h"
#include "io/nft/nft.h"
#include "io/weave/private.h"

struct sets {
	size_t n, cap; /* `n` comes first, for netlink_clear_list() */
	char (*names)[IPSET_MAXNAMELEN];
};

#define SET_TYPE(command) ((uint16_t)(NFNL_SUBSYS_IPSET << 8 | (command)))

static struct nlmsghdr *begin_request(struct nlmsghdr *request)
{
	((struct nfgenmsg *)mnl_nlmsg_get_payload(request))->nfgen_family = NFPROTO_IPV4;
	mnl_attr_put_u8(request, IPSET_ATTR_PROTOCOL, IPSET_PROTOCOL_MIN);
	return request;
}

static void decode_set(void *arg, const struct nlmsghdr *message)
{
	struct sets *sets = arg;

	VEC_RESERVE(sets->names, sets->cap, sets->n + 1);
	attr_text(nft_attr(message, IPSET_ATTR_SETNAME), sets->names[sets->n],
		  sizeof(*sets->names));
	sets->n += weave_list_has_set(sets->names[sets->n]);
}

static int read_sets(struct netlink *nl, struct sets *sets, struct err *err)
{
	char buffer[64];
	struct nlmsghdr *request = begin_request(
		netlink_request(buffer, SET_TYPE(IPSET_CMD_LIST), sizeof(struct nfgenmsg)));
	int result;

	attr_put_be32(request, IPSET_ATTR_FLAGS | NLA_F_NET_BYTEORDER, IPSET_FLAG_LIST_SETNAME);
	result = netlink_dump(nl, request, decode_set, netlink_clear_list, sets, err);
	return result == -EINVAL ? 0 : result; /* this kernel has no ipsets */
}

/* NLM_F_EXCL makes the kernel report ENOENT if another process has removed the set first. */
static int destroy_set(struct netlink *nl, const char *name)
{
	struct netlink_batch batch = { .nl = nl };

	mnl_attr_put_strz(begin_request(netlink_batch_add(&batch, SET_TYPE(IPSET_CMD_DESTROY),
							  NLM_F_EXCL, sizeof(struct nfgenmsg),
							  netlink_name_text, name)),
			  IPSET_ATTR_SETNAME, name);
	return netlink_batch_finish(&batch, NULL);
}

/* Leaves the sets that the kernel refuses in the list. We do not print the error, because ipset has
 * its own error numbers. */
static void destroy_sets(struct weave_sweep *sweep, struct netlink *nl, struct sets *sets)
{
	size_t n_left = 0;

	for (size_t i = 0; i < sets->n; i++) {
		int result = destroy_set(nl, sets->names[i]);

		if (result == 0)
			weave_sweep_note(sweep, "ipset %s", sets->names[i]);
		else if (result != -ENOENT)
			memmove(sets->names[n_left++], sets->names[i], sizeof(*sets->names));
	}
	sets->n = n_left;
}

/* Retries for a while, because a removed rule or list releases its sets only after an RCU grace
 * period. */
void weave_sweep_sets(struct weave_sweep *sweep)
{
	struct sets sets = { 0 };
	struct err err = { 0 };
	struct netlink nl;

	if (netlink_open(&nl, NETLINK_NETFILTER, &err) < 0 || read_sets(&nl, &sets, &err) < 0) {
		err_wrap(&err, "list ipsets");
		weave_sweep_fail(sweep, &err, NULL);
		sets.n = 0;
	}
	for (int tries = 0; tries < WEAVE_TRIES && sets.n > 0; tries++) {
		if (tries > 0)
			weave_sweep_pause();
		destroy_sets(sweep, &nl, &sets);
	}
	for (size_t i = 0; i < sets.n; i++) {
		err_refuse(&err, EBUSY, "ipset %s is in use by a rule or a set that is not Weave's",
			   sets.names[i]);
		weave_sweep_fail(sweep, &err,
				 "find that with iptables-save and 'ipset list', remove it");
	}
	free(sets.names);
	netlink_close(&nl);
}
