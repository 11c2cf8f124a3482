/* SPDX-License-Identifier: Apache-2.0 */
#include <netinet/in.h> /* before the kernel's own */

#include "io/ruleset/commit.h"

#include <errno.h>
#include <linux/netfilter.h>
#include <sys/socket.h>

#include "io/nft/batch.h"
#include "io/nft/dump.h"

enum { LARGE_BYTES = 8192 }; /* 500 members */

/* A commit raises the generation before it sends its notifications. This transaction changes
 * nothing, but waits for the kernel's lock until they are out. */
static int await_commits(struct netlink *nl, struct err *err)
{
	const char *set = nft_sets[NFT_MEMBERS].name;
	struct netlink_batch batch;
	struct nlmsghdr *message;

	nft_begin(&batch, nl);
	message = nft_put_message(&batch, NFT_MSG_NEWSETELEM, 0, NFPROTO_INET, set);
	mnl_attr_put_strz(message, NFTA_SET_ELEM_LIST_TABLE, NFT_TABLE);
	mnl_attr_put_strz(message, NFTA_SET_ELEM_LIST_SET, set);
	mnl_attr_nest_end(message, mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS));
	netlink_batch_forgive(&batch, ENOENT); /* without a table it waits just the same */
	return nft_commit(&batch, err);
}

int nft_quiet_commit(struct netlink_batch *batch, struct netlink *monitor, bool *missed,
		     struct err *err)
{
	static const int group = NFNLGRP_NFTABLES;
	struct netlink *nl = batch->nl;
	struct err ignored = { 0 };
	uint32_t before, after;
	int result, listening;

	if (!monitor || netlink_batch_bytes(batch) < LARGE_BYTES ||
	    nft_read_generation(nl, &before, &ignored) < 0 || await_commits(nl, &ignored) < 0)
		return nft_commit(batch, err);
	(void)setsockopt(monitor->fd, SOL_NETLINK, NETLINK_DROP_MEMBERSHIP, &group, sizeof(group));
	result = nft_commit(batch, err);
	listening = netlink_subscribe(monitor, 1, &group, result < 0 ? &ignored : err);
	*missed |= nft_read_generation(nl, &after, &ignored) < 0 || after != before + (result == 0);
	return result < 0 ? result : listening;
}
