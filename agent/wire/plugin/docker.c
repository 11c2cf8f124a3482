/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON of Docker's network drivers (libnetwork/docs/remote.md), and of its Engine API. */
#include "wire/plugin/plugin.h"

#include <errno.h>
#include <stdio.h>

#include "base/text.h"
#include "core/api/k8s_objects.h"
#include "weft/net.h"

#define OWN "com.docker.network."

bool docker_parse_id(const char *pod_id, struct docker_id *ret)
{
	if (sscanf(pod_id, "docker-%12[0-9a-f]-%12[0-9a-f]", ret->network, ret->endpoint) != 2)
		return false;
	snprintf(ret->pod, sizeof(ret->pod), "docker-%12s-%12s", ret->network, ret->endpoint);
	snprintf(ret->link, sizeof(ret->link), "wd%s", ret->endpoint);
	return strcmp(ret->pod, pod_id) == 0;
}

bool docker_decode_id(const cJSON *call, struct docker_id *ret)
{
	char id[sizeof(ret->pod)];

	snprintf(id, sizeof(id), "docker-%.12s-%.12s", json_text_of(call, "NetworkID"),
		 json_text_of(call, "EndpointID"));
	return docker_parse_id(id, ret);
}

int docker_check_network(const cJSON *call, struct err *err)
{
	const cJSON *options = json_member(call, "Options");
	const cJSON *pool = cJSON_GetArrayItem(json_member(call, "IPv4Data"), 0);
	const cJSON *option = cJSON_GetArrayItem(json_member(options, OWN "generic"), 0);

	if (strcmp(json_text_of(pool, "AddressSpace"), "null") != 0)
		return err_refuse(err, EINVAL,
				  "weft assigns addresses itself: add --ipam-driver null");
	if (cJSON_IsTrue(json_member(options, OWN "internal")))
		return plugin_refuse(err, "--internal", "isolate containers with a network policy");
	if (cJSON_IsTrue(json_member(options, OWN "enable_ipv6")))
		return plugin_refuse(err, "--ipv6", "WEFT_FAMILIES decides for all containers");
	if (option && option->string)
		return plugin_refuse(err, option->string, "its networks have no options");
	return 0;
}

int docker_decode_endpoint(const cJSON *call, struct plugin_pod *ret, struct err *err)
{
	const cJSON *options = json_member(call, "Options");

	JSON_FOR_EACH (option, cJSON_IsObject(options) ? options : NULL)
		if (!begins_with(option->string, OWN) && strcmp(option->string, "ip") != 0)
			return plugin_refuse(err, option->string, "its only driver option is ip");
	json_add_string(ret->runtime, "ips", json_text_of(options, "ip"));
	json_add_string(ret->runtime, "mac",
			json_text_of(json_member(call, "Interface"), "MacAddress"));
	return 0;
}

/* Docker would not show a port that a remote driver has chosen. */
int docker_decode_ports(const cJSON *call, struct plugin_pod *ret, struct err *err)
{
	JSON_FOR_EACH (binding, json_member(json_member(call, "Options"), OWN "portmap")) {
		const char *protocol = protocol_name((uint8_t)json_u16_of(binding, "Proto"));
		int port = json_u16_of(binding, "HostPort");

		if (port == 0 || json_u16_of(binding, "HostPortEnd") > port)
			return plugin_refuse(err, "-P, or -p without one host port",
					     "name the port, as in -p 8080:80");
		if (plugin_add_port(ret, protocol ? protocol : "?", json_text_of(binding, "HostIP"),
				    port, json_u16_of(binding, "Port"), err) < 0)
			return -err->code;
	}
	return 0;
}

static const cJSON *find_endpoint(const cJSON *all, const struct docker_id *id)
{
	JSON_FOR_EACH (endpoint, all)
		if (begins_with(json_text_of(endpoint, "EndpointID"), id->endpoint))
			return endpoint;
	return NULL;
}

const char *docker_find_name(const cJSON *network, const struct docker_id *id)
{
	const cJSON *endpoint = find_endpoint(json_member(network, "Containers"), id);

	return endpoint ? json_text_of(endpoint, "Name") : NULL;
}

static const cJSON *find_container(const cJSON *list, const char *name)
{
	JSON_FOR_EACH (container, list)
		JSON_FOR_EACH (path, json_member(container, "Names"))
			if (cJSON_IsString(path) && *path->valuestring &&
			    strcmp(path->valuestring + 1, name) == 0)
				return container;
	return NULL;
}

/* Images and Compose add labels with paths and sentences, which are left out. */
bool docker_decode_container(const cJSON *json, const struct docker_id *id, struct plugin_pod *ret)
{
	const cJSON *settings = json_member(json, "NetworkSettings");
	const cJSON *endpoint = find_endpoint(json_member(settings, "Networks"), id);
	const cJSON *config = endpoint ? json_member(json, "Config")
				       : find_container(json, ret->name);
	const cJSON *labels = json_member(config, "Labels");

	JSON_FOR_EACH (label, labels)
		plugin_add_label(ret, label->string, label->valuestring);
	plugin_add_aliases(ret, json_member(endpoint, "Aliases"), json_text_of(json, "Id"));
	ret->ns = cJSON_GetStringValue(json_member(labels, "weft.namespace"));
	ret->netns = json_text_of(settings, "SandboxKey");
	return config;
}

/* Docker rejects an answer that repeats its own MAC. */
void docker_encode_endpoint(const cJSON *call, const Weft__Local__Pod *pod, cJSON *ret)
{
	cJSON *interface = json_add_object(ret, "Interface");
	SCOPED_ARENA(arena);

	json_add_string(interface, "Address", arena_printf(&arena, "%s/32", pod->ip));
	if (*pod->ip6)
		json_add_string(interface, "AddressIPv6", arena_printf(&arena, "%s/128", pod->ip6));
	if (!*json_text_of(json_member(call, "Interface"), "MacAddress"))
		json_add_string(interface, "MacAddress", pod->mac);
}

static void add_route(cJSON *routes, const char *to, const char *via)
{
	cJSON *route = json_add_object(routes, NULL);

	json_add_string(route, "Destination", to);
	json_add_string(route, "NextHop", via);
	json_add(route, "RouteType", cJSON_CreateNumber(!*via)); /* 1: on the link */
}

/* The routes to the ranges serve a container whose default route is another network's. */
void docker_encode_join(const struct docker_id *id, const char *range, const char *range6,
			cJSON *ret)
{
	cJSON *name = json_add_object(ret, "InterfaceName");
	cJSON *routes = json_add(ret, "StaticRoutes", cJSON_CreateArray());

	json_add_string(name, "SrcName", id->link);
	json_add_string(name, "DstPrefix", "eth");
	json_add_string(ret, "Gateway", WEFT_POD_GATEWAY_TEXT);
	add_route(routes, WEFT_POD_GATEWAY_TEXT "/32", "");
	add_route(routes, range, WEFT_POD_GATEWAY_TEXT);
	if (!*range6)
		return;
	json_add_string(ret, "GatewayIPv6", "fe80::" WEFT_POD_GATEWAY_TEXT);
	add_route(routes, "fe80::" WEFT_POD_GATEWAY_TEXT "/128", "");
	add_route(routes, range6, "fe80::" WEFT_POD_GATEWAY_TEXT);
}
