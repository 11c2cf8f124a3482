/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts between the published ports that the core has opened or spared, and the elements of the
 * two sets that record them. The sets outlive the agent, and so tell the next one who had a port
 * first (core/access/claims.c).
 */
#include "io/ruleset/private.h"

#include "base/vec.h"

/* A key is the protocol and the first port. In NFT_OPEN_PORTS the last port follows. Each field is
 * padded to 4 bytes. */
static void want_ports(struct elements *set, struct port_range ports)
{
	uint8_t key[12];
	struct writer w = writer_to(key, sizeof(key));

	writer_be32(&w, (uint32_t)ports.protocol << 24);
	writer_be32(&w, (uint32_t)ports.first << 16);
	writer_be32(&w, (uint32_t)ports.last << 16);
	elements_want(set, key, true);
}

void ruleset_claims_want(struct elements sets[static NFT_SETS], const struct want_front *front)
{
	elements_want_none(&sets[NFT_OPEN_PORTS]);
	elements_want_none(&sets[NFT_SPARED_PORTS]);
	for (size_t i = 0; i < front->n_open; i++)
		want_ports(&sets[NFT_OPEN_PORTS], front->open[i].ports);
	for (size_t i = 0; i < front->spared.n; i++)
		want_ports(&sets[NFT_SPARED_PORTS], front->spared.items[i]);
}

static void decode_ports(void *arg, const uint8_t *key)
{
	struct reader r = reader_of((struct bytes){ key, key ? 12 : 0 });
	struct ruleset_claims *list = arg;
	struct port_range ports = { .protocol = (uint8_t)(reader_be32(&r) >> 24) };

	ports.first = (uint16_t)(reader_be32(&r) >> 16);
	ports.last = (uint16_t)(reader_be32(&r) >> 16) ?: ports.first;
	*VEC_PUSH(list->items, list->n, list->cap) = ports;
}

int ruleset_claims_read(struct netlink *nl, enum ruleset_set set, struct ruleset_claims *ret,
			struct err *err)
{
	return ruleset_read_elements(nl, &nft_sets[set], decode_ports, ret, err);
}
