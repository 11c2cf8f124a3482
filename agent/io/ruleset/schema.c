/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Derives the settings of Weft's nftables table from the desired state, and formats the names of
 * its objects and the keys of its sets.
 */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/ruleset/ruleset.h"

#include <inttypes.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

void ruleset_settings_fill(struct ruleset_settings *settings, const struct forward *forward)
{
	memcpy(settings->tunnel, forward->tunnel.name, sizeof(settings->tunnel));
	settings->port = forward->tunnel.port;
	settings->peer_port = forward->port;
	settings->local_ip = forward->tunnel.local_ip;
	settings->underlay = forward->tunnel.dev_ifindex;
	settings->overlay_ip = forward->overlay_ip;
	settings->range = ip_prefix_from4(forward->range);
	settings->range6 =
		prefix48_is_none(forward->prefix6)
			? (struct ip_prefix){ 0 }
			: ip6_of_blocks(forward->prefix6, forward->range, forward->range);
	settings->prefix6 = forward->prefix6;
	settings->config = forward->config;
	settings->peers_known = forward->peers_known;
	settings->nic = forward->accepts_native ? forward->tunnel.dev_ifindex : 0;
	settings->transports = forward->wg.wanted;
	settings->wg_port = forward->wg.wanted ? forward->wg.port : 0;
	settings->records_flows = forward->records_flows;
}

struct ip ruleset_ip6_of(const struct ruleset_settings *settings, uint32_t ip)
{
	struct prefix range = { ip_to4(&settings->range.ip), settings->range.len };

	return ip6_of(settings->prefix6, range, ip);
}

struct ip ruleset_ip_of(const struct ruleset_settings *settings, uint32_t ip, uint8_t len)
{
	return len == 4 ? ip_from4(ip) : ruleset_ip6_of(settings, ip);
}

struct ip_prefix ruleset_range_of(const struct ruleset_settings *settings, uint8_t len)
{
	return len == 4 ? settings->range : settings->range6;
}

uint8_t ruleset_family_of(const struct ruleset_settings *settings)
{
	return settings->links ? NFPROTO_NETDEV : NFPROTO_INET;
}

/* ---- names of policy objects, and keys of set elements */

static const char *const role_names[NFT_ROLES] = {
	[NFT_ROLE_INGRESS] = "ingress",
	[NFT_ROLE_EGRESS] = "egress",
	[NFT_ROLE_INGRESS_REPLY] = "ingress_reply",
	[NFT_ROLE_EGRESS_REPLY] = "egress_reply",
	[NFT_ROLE_AFTER_PASS + NFT_ROLE_INGRESS] = "ingress_after_pass",
	[NFT_ROLE_AFTER_PASS + NFT_ROLE_EGRESS] = "egress_after_pass",
	[NFT_ROLE_AFTER_PASS + NFT_ROLE_INGRESS_REPLY] = "ingress_reply_after_pass",
	[NFT_ROLE_AFTER_PASS + NFT_ROLE_EGRESS_REPLY] = "egress_reply_after_pass",
	[NFT_ROLE_BOUNDARY + NFT_ROLE_INGRESS] = "ingress_boundary",
	[NFT_ROLE_BOUNDARY + NFT_ROLE_EGRESS] = "egress_boundary",
	[NFT_ROLE_BOUNDARY + NFT_ROLE_INGRESS_REPLY] = "ingress_reply_boundary",
	[NFT_ROLE_BOUNDARY + NFT_ROLE_EGRESS_REPLY] = "egress_reply_boundary",
	[NFT_ROLE_SELECTED_PODS] = "selected_pods",
	[NFT_ROLE_SELECTED_PODS6] = "selected_pods6",
	[NFT_ROLE_NAMED_PORTS] = "named_ports",
	[NFT_ROLE_NAMED_PORTS6] = "named_ports6",
	[NFT_ROLE_IP_BLOCKS] = "ip_blocks",
	[NFT_ROLE_IP_BLOCKS6] = "ip_blocks6",
	[NFT_ROLE_ALLOWED] = "allowed",
	[NFT_ROLE_REFUSED] = "refused",
};

const char *ruleset_name_text(char text[static NFT_NAME_SIZE], struct ruleset_name name)
{
	snprintf(text, NFT_NAME_SIZE, "%.30s_%016" PRIx64, role_names[name.role], name.id);
	return text;
}

bool ruleset_name_parse(const char *text, struct ruleset_name *ret)
{
	const char *mark = strrchr(text, '_');
	size_t len = mark ? (size_t)(mark - text) : 0;

	if (!mark || strspn(mark + 1, "0123456789abcdef") != 16 || mark[17] != '\0')
		return false;
	for (enum ruleset_role role = 0; role < NFT_ROLES; role++)
		if (strlen(role_names[role]) == len && memcmp(role_names[role], text, len) == 0) {
			*ret = (struct ruleset_name){ role, strtoull(mark + 1, NULL, 16) };
			return true;
		}
	return false;
}

bool ruleset_name_less(struct ruleset_name a, struct ruleset_name b)
{
	return a.role != b.role ? a.role < b.role : a.id < b.id;
}

unsigned ruleset_role_rank(enum ruleset_role role)
{
	return role < NFT_ROLE_AFTER_PASS ? 0 : role < NFT_ROLE_SELECTED_PODS ? 1 : 2;
}

enum ruleset_role ruleset_role_of_map(const struct ruleset_set_kind *map)
{
	return (enum ruleset_role)(map - &nft_sets[NFT_INGRESS_POLICY]);
}

struct ruleset_set_kind ruleset_set_of_role(enum ruleset_role role)
{
	bool six = (role - NFT_ROLE_SELECTED_PODS) % 2;
	struct ruleset_set_kind set = { .key_type = six ? TYPE_IP6ADDR : TYPE_IPADDR,
					.key_len = six ? 16 : 4,
					.key_order = ORDER_NETWORK };

	if (role == NFT_ROLE_NAMED_PORTS || role == NFT_ROLE_NAMED_PORTS6) {
		set.key_type = set.key_type << TYPE_BITS | TYPE_PORT;
		set.key_len += 4;
	}
	if (role == NFT_ROLE_IP_BLOCKS || role == NFT_ROLE_IP_BLOCKS6)
		set.flags = NFT_SET_INTERVAL;
	return set;
}

size_t ruleset_key_len(const struct ruleset_set_kind *set)
{
	if (set->data_len > 0)
		return set->key_len + set->data_len;
	return set->key_len + (set->flags & NFT_SET_MAP ? sizeof(uint64_t) : 0) +
	       (set->flags & NFT_SET_INTERVAL ? 1 : 0);
}

void ruleset_key_of_pod(uint8_t key[static NFT_KEY_MAX], const char *host_if, struct ip ip)
{
	memset(key, 0, NFT_KEY_MAX);
	memcpy(key, host_if, strnlen(host_if, IFNAME_LEN_MAX));
	memcpy(key + IFNAME_LEN_MAX + 1, ip.b, ip.len);
}
