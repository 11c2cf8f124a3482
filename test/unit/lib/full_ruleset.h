/* SPDX-License-Identifier: Apache-2.0 */
/* Settings for Weft's nftables tables in which everything is switched on, so that no rule is left
 * out. */
#pragma once

#include "io/ruleset/ruleset.h"

static inline const struct want_access *full_access(void)
{
	static const uint32_t pods[] = { 0x0a200005, 0x0a200006 };
	static const struct ip_prefix lan = { { { 192, 168, 1 }, 4 }, 24 };
	static const struct want_client client = { "wf0", 0x0a200002, .n_routes = 1, .routes = &lan,
						   .has_exit = true };
	static const struct want_publication web = {
		1, 1, { { PROTOCOL_TCP, 80, 81, 8080 } }, { 2, pods }, { 2, pods }
	};
	static const struct want_open_ports open = { { PROTOCOL_TCP, 80, 81, 8080 }, &web };
	static const struct want_access_route routes[] = {
		{ { { { { 192, 168, 1 }, 4 }, 24 }, GATEWAY_HERE } },
		{ { { { { 192, 168, 2 }, 4 }, 24 }, GATEWAY_ELSEWHERE, 0x0a200041 } },
	};
	static const struct want_listener listener = { "wf1", 0x0a200005, 1450, { 1, pods } };
	static const struct want_multicast scope = { 7, 1400, 1, .pods = &listener };
	static const struct want_access want = {
		.serial = 1,
		.multicast_port = 6789,
		.api_port = 6443,
		.n_clients = 1,
		.clients = &client,
		.n_routes = 2,
		.routes = routes,
		.n_multicasts = 1,
		.multicasts = &scope,
		.is_host_open = true,
		.exit = { true, { 2, pods } },
		.front = { true, true, true, true, .inside = { 1, &lan }, .hosts = { 1, &lan },
			   .flooders = { 1, &lan }, .n_publications = 1, .publications = &web,
			   .n_open = 1, .open = &open },
	};

	return &want;
}

static inline struct ruleset_settings full_settings(uint8_t underlay_len, bool is_node)
{
	static const uint32_t node = 0xc0a80305;
	static struct config config;
	const struct ip_prefix range = { ip_from4(0x0a200000), 12 };
	const struct ip local = { { 192, 0, 2, 1 }, underlay_len };

	config = (struct config){ .names = true, .allow_overlap = true, .wg_port = 6786 };
	config.k8s = is_node;
	config.unmasqueraded.n = config.allowed.n = 1;
	config.unmasqueraded.items[0] = config.allowed.items[0] = ip_prefix_of_host(local);
	return (struct ruleset_settings){
		.port = 6785,
		.wg_port = 6786,
		.local_ip = local,
		.underlay = 2,
		.nic = 2,
		.overlay_ip = 0x0a200001,
		.range = range,
		.range6 = { { { 0xfd, 1 }, 16 }, 48 },
		.prefix6 = { { 0xfd, 1 } },
		.services = { { ip_from4(0x0a600000), 12 }, { { { 0xfd, 2 }, 16 }, 108 } },
		.config = &config,
		.relaying = true,
		.transports = true,
		.filtering = true,
		.host_ports = true,
		.records_flows = true,
		.access = full_access(),
		.nodes = { 1, &node },
	};
}
