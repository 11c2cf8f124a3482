/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between the pods that the core has listed for each entry, and the set in which the next
 * agent finds them (core/access/listed.c). */
#include "io/ruleset/private.h"

#include <arpa/inet.h>

#include "base/vec.h"

/* nft prints the entry as a mark, which is in the host's byte order. */
void ruleset_listed_want(struct elements *set, struct listed_pods listed)
{
	elements_want_none(set);
	for (size_t i = 0; i < listed.n; i++)
		elements_want(set, (uint32_t[]){ listed.items[i].entry, htonl(listed.items[i].ip) },
			      true);
}

static void decode_pod(void *arg, const uint8_t *key)
{
	struct listed_pods *list = arg;
	uint32_t fields[2];

	if (!key)
		return;
	memcpy(fields, key, sizeof(fields));
	*VEC_PUSH(list->items, list->n, list->cap) =
		(struct listed_pod){ fields[0], ntohl(fields[1]) };
}

int ruleset_listed_read(struct netlink *nl, struct listed_pods *ret, struct err *err)
{
	return ruleset_read_elements(nl, &nft_sets[NFT_LISTED_PODS], decode_pod, ret, err);
}
