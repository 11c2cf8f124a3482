/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes and encodes the JSON of netavark, podman's network backend. This follows version 1.0.0 of
 * its plugin API (plugin-API.md in the netavark source).
 */
#include "wire/plugin/plugin.h"

#include "base/array.h"
#include "base/text.h"

static int decode_options(const cJSON *options, struct plugin_pod *ret, struct err *err)
{
	JSON_FOR_EACH (option, options)
		if (plugin_add_option(ret, option, err) < 0)
			return -err->code;
	return 0;
}

static int decode_network(const cJSON *network, uint64_t order, struct plugin_pod *ret,
			  struct err *err)
{
	bool internal = cJSON_IsTrue(json_member(network, "internal"));

	if (plugin_set_network(ret, json_text_of(network, "name"), internal, order, err) < 0)
		return -err->code;
	return decode_options(json_member(network, "options"), ret, err);
}

int netavark_create(cJSON *network, struct err *err)
{
	static const struct {
		const char *key, *flag, *why;
	} refused[] = {
		{ "subnets", "--subnet", "the cluster has one range, WEFT_RANGE" },
		{ "routes", "--route", "a container gets a default route" },
		{ "ipv6_enabled", "--ipv6",
		  "WEFT_FAMILIES sets the address families for all "
		  "containers" },
		{ "network_interface", "--interface-name", "it has no bridge" },
		{ "network_dns_servers", "--dns", "pass it to 'podman run' instead" },
	};
	const char *ipam = json_text_of(json_member(network, "ipam_options"), "driver");
	SCOPED_POD(pod, "");

	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		const cJSON *value = json_member(network, refused[i].key);

		if (!json_is_empty(value) && !cJSON_IsFalse(value))
			return plugin_refuse(err, refused[i].flag, refused[i].why);
	}
	if (*ipam && strcmp(ipam, "none") != 0)
		return plugin_refuse(err, "--ipam-driver", "it assigns addresses itself");
	cJSON_DeleteItemFromObject(network, "ipam_options");
	json_add_string(json_add_object(network, "ipam_options"), "driver", "none");
	/* Disable podman's DNS server, aardvark-dns. It needs a bridge, and Weft has none. */
	cJSON_DeleteItemFromObject(network, "dns_enabled");
	json_add(network, "dns_enabled", cJSON_CreateFalse());
	return decode_network(network, 0, &pod, err);
}

/* Expands one of podman's port mappings, which covers a range of ports and a comma-separated list
 * of protocols, into a CNI mapping for each port and protocol. */
static int decode_mapping(const cJSON *mapping, struct plugin_pod *ret, struct err *err)
{
	SCOPED_ARENA(arena);
	char *rest = arena_strdup(&arena, json_text_of(mapping, "protocol"));

	for (const char *protocol; (protocol = strsep(&rest, ","));)
		for (int i = 0; i == 0 || i < json_u16_of(mapping, "range"); i++)
			if (plugin_add_port(ret, protocol, json_text_of(mapping, "host_ip"),
					    json_u16_of(mapping, "host_port") + i,
					    json_u16_of(mapping, "container_port") + i, err) < 0)
				return -err->code;
	return 0;
}

int netavark_decode(const cJSON *call, bool setup, uint64_t order, struct plugin_pod *ret,
		    struct err *err)
{
	const cJSON *own = json_member(call, "network_options");
	const cJSON *ips = json_member(own, "static_ips");

	ret->id = json_text_of(call, "container_id");
	ret->ifname = json_text_of(own, "interface_name");
	if (!setup)
		return 0;
	ret->name = json_text_of(call, "container_name");
	ret->holder = plugin_holder(json_text_of(json_member(call, "network"), "name"), ret->name);
	/* If the container is also on a bridge network, replies from its host ports there must
	 * leave through that bridge. Its default route has metric 100, so we give ours a higher
	 * metric, which means a lower priority. */
	json_add(ret->config, "routeMetric", cJSON_CreateNumber(200));
	plugin_add_aliases(ret, json_member(own, "aliases"), ret->id);
	json_add_string(ret->runtime, "mac", json_text_of(own, "static_mac"));
	if (ips)
		json_add(ret->runtime, "ips", cJSON_Duplicate(ips, true));
	JSON_FOR_EACH (mapping, json_member(call, "port_mappings"))
		if (decode_mapping(mapping, ret, err) < 0)
			return -err->code;
	if (decode_network(json_member(call, "network"), order, ret, err) < 0)
		return -err->code;
	return decode_options(json_member(own, "options"), ret, err);
}

void netavark_encode(const Weft__Local__Pod *pod, cJSON *ret)
{
	cJSON *interface = json_add_object(json_add_object(ret, "interfaces"), pod->ifname);
	cJSON *subnets = json_add(interface, "subnets", cJSON_CreateArray());
	SCOPED_ARENA(arena);

	json_add_string(interface, "mac_address", pod->mac);
	if (*pod->ip)
		json_add_string(json_add_object(subnets, NULL), "ipnet",
				arena_printf(&arena, "%s/32", pod->ip));
	if (*pod->ip6)
		json_add_string(json_add_object(subnets, NULL), "ipnet",
				arena_printf(&arena, "%s/128", pod->ip6));
}
