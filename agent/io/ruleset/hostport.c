/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between host port mappings and the elements of their nftables maps. */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/ruleset.h"

#include "base/vec.h"

/* An element maps the node's address, the protocol and the port to the pod's address and port. Each
 * field is padded to a multiple of 4 bytes. */

static void put_port(uint8_t *at, uint16_t port)
{
	at[0] = (uint8_t)(port >> 8);
	at[1] = (uint8_t)port;
}

static uint16_t get_port(const uint8_t *at)
{
	return (uint16_t)(at[0] << 8 | at[1]);
}

void ruleset_ports_want(struct elements *maps, const struct port_mappings *mappings)
{
	elements_want_none(&maps[0]);
	elements_want_none(&maps[1]);
	for (size_t i = 0; i < mappings->n; i++) {
		const struct port_mapping *mapping = &mappings->items[i];
		uint8_t key[NFT_KEY_MAX] = { 0 };
		size_t len = mapping->ip.len;

		memcpy(key, mapping->ip.b, len);
		key[len] = mapping->protocol;
		put_port(key + len + 4, mapping->port);
		memcpy(key + len + 8, mapping->pod_ip.b, len);
		put_port(key + 2 * len + 8, mapping->pod_port);
		elements_want(&maps[len == 16], key, true);
	}
}

static void want_own(struct elements *set, uint8_t protocol, uint16_t port)
{
	uint8_t key[8] = { protocol };

	put_port(key + 4, port);
	elements_want(set, key, true);
}

void ruleset_ports_want_own(struct elements *set, const struct ruleset_settings *settings)
{
	elements_want_none(set);
	want_own(set, IPPROTO_TCP, settings->peer_port);
	want_own(set, IPPROTO_UDP, settings->port);
	if (settings->wg_port != 0)
		want_own(set, IPPROTO_UDP, settings->wg_port);
}

struct reading {
	struct port_mappings *mappings;
	uint8_t len;
};

static void decode_element(void *arg, const uint8_t *key)
{
	const struct reading *reading = arg;
	struct port_mappings *list = reading->mappings;
	struct port_mapping mapping = { .ip.len = reading->len, .pod_ip.len = reading->len };
	size_t len = reading->len;

	if (!key)
		return;
	memcpy(mapping.ip.b, key, len);
	mapping.protocol = key[len];
	mapping.port = get_port(key + len + 4);
	memcpy(mapping.pod_ip.b, key + len + 8, len);
	mapping.pod_port = get_port(key + 2 * len + 8);
	*VEC_PUSH(list->items, list->n, list->cap) = mapping;
}

int ruleset_ports_read(struct netlink *nl, struct port_mappings *ret, struct err *err)
{
	int result = ruleset_read_elements(nl, &nft_sets[NFT_HOST_PORTS], decode_element,
					   &(struct reading){ ret, 4 }, err);

	if (result == 0)
		result = ruleset_read_elements(nl, &nft_sets[NFT_HOST_PORTS6], decode_element,
					       &(struct reading){ ret, 16 }, err);
	port_mappings_sort(ret);
	return result;
}
