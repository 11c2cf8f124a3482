/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the table `netdev weft`, whose rules forward and copy frames between links for WireGuard
 * clients and multicast. It exists only while it has such rules.
 *
 * Its chains are bound to links, and the kernel removes a chain with its link without a word. We
 * therefore remember nothing, and read the table before each change. It has its own transaction, so
 * that a link which has just gone cannot hold up table inet weft.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/private.h"

#include <linux/netfilter.h>

/* Returns the number of changes, or a negative errno. */
static int write_items(struct netlink *nl, const struct ruleset_items *have,
		       const struct ruleset_items *want, const struct ruleset_settings *settings,
		       bool recreate, struct err *err)
{
	static const struct ruleset_items nothing;
	const struct ruleset_item *table = ruleset_items_find(have, NFT_ITEM_TABLE, NFT_TABLE);
	struct netlink_batch batch = nft_begin(nl, NFT_ANY_GENERATION);
	int n;

	recreate = recreate || !ruleset_items_agree(have, want, NFT_ITEM_TABLE, NFT_TABLE);
	if (table && recreate)
		nft_put_in(&batch, NFT_MSG_DELTABLE, 0, NFPROTO_NETDEV, NULL);
	else if (table && table->object_type == TABLE_PERSISTS) /* take over the previous lock */
		attr_put_be32(nft_put_in(&batch, NFT_MSG_NEWTABLE, 0, NFPROTO_NETDEV, NULL),
			      NFTA_TABLE_FLAGS, TABLE_LOCKED);
	if (want->n > 0 && (recreate || !ruleset_items_equal(have, want)))
		ruleset_items_put(&batch, recreate ? &nothing : have, want, settings, NULL);
	n = (int)batch.n - 1;
	return nft_commit(&batch, err) ?: n;
}

int wiring_write(struct netlink *nl, const struct ruleset_settings *settings, bool recreate,
		 struct err *err)
{
	struct ruleset_items have = { 0 }, want = { 0 };
	int result = ruleset_read_items(nl, NFPROTO_NETDEV, &have, err);

	ruleset_items_want(&want, settings);
	if (result == 0)
		result = write_items(nl, &have, &want, settings, recreate, err);
	ruleset_items_done(&have);
	ruleset_items_done(&want);
	return result;
}
