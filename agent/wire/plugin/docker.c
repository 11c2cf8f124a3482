/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decodes and encodes the JSON of Docker's network driver protocol (libnetwork/docs/remote.md) and
 * Engine API.
 */
#include "wire/plugin/plugin.h"

#include <errno.h>
#include <stdio.h>
#include <strings.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/k8s_objects.h"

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

/* Docker's own options concern its bridges, and come along with other people's files, so we ignore
 * them. We must not ignore those that keep somebody out. */
static int check_option(const char *name, const char *value, struct err *err)
{
	static const struct {
		const char *name, *harmless, *instead;
	} restrictions[] = {
		{ OWN "bridge.enable_icc", "true", "use a policy" },
		{ OWN "bridge.enable_ip_masquerade", "true", "use --internal or a policy" },
		{ OWN "bridge.host_binding_ipv4", "0.0.0.0", "give the address with each port" },
	};

	if (!begins_with(name, OWN))
		return plugin_refuse(err, name, "its networks have no options");
	for (size_t i = 0; i < ARRAY_SIZE(restrictions); i++)
		if (strcmp(name, restrictions[i].name) == 0 &&
		    strcasecmp(value, restrictions[i].harmless) != 0)
			return plugin_refuse(err, name, restrictions[i].instead);
	return 0;
}

int docker_check_network(const cJSON *call, struct err *err)
{
	const cJSON *options = json_member(call, "Options");
	const cJSON *pool = cJSON_GetArrayItem(json_member(call, "IPv4Data"), 0);

	if (strcmp(json_text_of(pool, "AddressSpace"), "null") != 0)
		return err_refuse(err, EINVAL,
				  "weft assigns addresses itself: add --ipam-driver null");
	JSON_FOR_EACH (option, json_member(options, OWN "generic"))
		if (check_option(option->string ?: "", cJSON_GetStringValue(option) ?: "", err) < 0)
			return -err->code;
	return 0;
}

static int decode_options(const cJSON *options, struct plugin_pod *ret, struct err *err)
{
	JSON_FOR_EACH (option, cJSON_IsObject(options) ? options : NULL)
		if (!begins_with(option->string, OWN) && strcmp(option->string, "ip") != 0 &&
		    plugin_add_option(ret, option, err) < 0)
			return -err->code;
	return 0;
}

int docker_decode_endpoint(const cJSON *call, struct plugin_pod *ret, struct err *err)
{
	const cJSON *options = json_member(call, "Options");

	if (decode_options(options, ret, err) < 0)
		return -err->code;
	json_add_string(ret->runtime, "ips", json_text_of(options, "ip"));
	json_add_string(ret->runtime, "mac",
			json_text_of(json_member(call, "Interface"), "MacAddress"));
	return 0;
}

bool docker_has_own_dns(const cJSON *call)
{
	return !json_is_empty(json_member(json_member(call, "Options"), OWN "endpoint.dnsservers"));
}

const cJSON *docker_find_portmap(const cJSON *call)
{
	return json_member(json_member(call, "Options"), OWN "portmap");
}

int docker_decode_port(const cJSON *item, struct host_port *ret, uint16_t *ret_last,
		       struct err *err)
{
	const char *ip = json_text_of(item, "HostIP");

	*ret = (struct host_port){ .protocol = (uint8_t)json_u16_of(item, "Proto"),
				   .port = json_u16_of(item, "HostPort"),
				   .pod_port = json_u16_of(item, "Port") };
	*ret_last = json_u16_of(item, "HostPortEnd");
	if (!protocol_name(ret->protocol) ||
	    (*ip && !text_parse_ip(ip, ret->host_ip.b, &ret->host_ip.len)))
		return err_refuse(err, EINVAL, "--publish: invalid address or protocol");
	if (ret->protocol == PROTOCOL_SCTP && ret->port == 0)
		return plugin_refuse(err, "SCTP without a host port", "write -p 8080:80/sctp");
	return 0;
}

void docker_encode_port(const struct host_port *port, cJSON *item)
{
	cJSON_DeleteItemFromObject(item, "HostPortEnd");
	cJSON_DeleteItemFromObject(item, "HostPort");
	json_add(item, "HostPort", cJSON_CreateNumber(port->port));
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

static const cJSON *networks_of(const cJSON *container)
{
	return json_member(json_member(container, "NetworkSettings"), "Networks");
}

/* Returns the container's settings for this network, or NULL if it is not on it. Until its first
 * start, they are listed under whatever the user called the network, which may be its short ID. */
static const cJSON *find_settings(const cJSON *container, const cJSON *network)
{
	enum { SHORT_ID_LEN = 12 };
	const char *id = json_text_of(network, "Id");

	JSON_FOR_EACH (settings, networks_of(container)) {
		const char *key = settings->string ?: "";

		if (strcmp(key, json_text_of(network, "Name")) == 0 ||
		    (strlen(key) >= SHORT_ID_LEN && begins_with(id, key)))
			return settings;
	}
	return NULL;
}

bool docker_is_on_others(const cJSON *container, const cJSON *network)
{
	return cJSON_GetArraySize(networks_of(container)) >
	       (find_settings(container, network) ? 1 : 0);
}

enum docker_default_route docker_decode_bridges(const cJSON *container, const cJSON *networks,
						struct plugin_pod *ret)
{
	enum docker_default_route default_route = DEFAULT_ROUTE_WEFT;
	bool has_other_gateway = false;
	SCOPED_ARENA(arena);

	JSON_FOR_EACH (network, networks) {
		const char *driver = json_text_of(network, "Driver");
		const cJSON *settings = find_settings(container, network);

		if (!settings || strcmp(driver, "weft") == 0)
			continue;
		plugin_add_label(ret,
				 arena_printf(&arena, LABEL_BRIDGE "%.12s",
					      json_text_of(network, "Id")),
				 json_text_of(settings, "IPAddress"));
		has_other_gateway |= !cJSON_IsTrue(json_member(network, "Internal"));
		if (strcmp(driver, "bridge") != 0 && strcmp(driver, "overlay") != 0)
			continue; /* such as macvlan, which has no host ports */
		if (!cJSON_IsTrue(json_member(network, "Internal")))
			default_route = DEFAULT_ROUTE_BRIDGE;
		else if (default_route == DEFAULT_ROUTE_WEFT)
			default_route = DEFAULT_ROUTE_WEFT_BESIDE_BRIDGE;
	}
	if (has_other_gateway)
		plugin_add_label(ret, LABEL_GATEWAY, "");
	return default_route;
}

/* The other names, such as /web/db, come from --link. */
const char *docker_listed_name(const cJSON *container)
{
	JSON_FOR_EACH (item, json_member(container, "Names")) {
		const char *name = cJSON_GetStringValue(item) ?: "";

		if (strrchr(name, '/') == name)
			return name + 1;
	}
	return "";
}

/* A running container may be in `docker network connect`, and does not list the network yet. */
bool docker_may_ask(const cJSON *container, const cJSON *network)
{
	const char *dockers_word = json_text_of(container, "State");

	if (json_member(json_member(network, "Containers"), json_text_of(container, "Id")))
		return false;
	return find_settings(container, network) || strcmp(dockers_word, "running") == 0 ||
	       strcmp(dockers_word, "paused") == 0;
}

static bool lists_port(const cJSON *ports, const char *text)
{
	JSON_FOR_EACH (port, ports) {
		char listed[sizeof("65535/sctp")];

		snprintf(listed, sizeof(listed), "%u/%s", json_u16_of(port, "Port"),
			 protocol_name((uint8_t)json_u16_of(port, "Proto")) ?: "");
		if (strcmp(listed, text) == 0)
			return true;
	}
	return false;
}

/* A container exposes at least the ports of its image. The call has no list if the network is
 * internal, or if a bridge has the ports already. */
bool docker_fits_image(const cJSON *call, const cJSON *image)
{
	const cJSON *ports = json_member(json_member(call, "Options"), OWN "endpoint.exposedports");

	JSON_FOR_EACH (port, json_member(json_member(image, "Config"), "ExposedPorts"))
		if (ports && port->string && strchr(port->string, '/') &&
		    !lists_port(ports, port->string))
			return false;
	return true;
}

/* Reads a container's driver options, aliases and DNS settings from Docker's description of it.
 * Labels for network policy come only from the driver options. We ignore the container's own
 * labels, because Docker merges the image's labels into them, which would let an image's author
 * influence which policies apply. */
bool docker_decode_container(const cJSON *json, const struct docker_id *id, struct plugin_pod *ret)
{
	const cJSON *settings = json_member(json, "NetworkSettings");
	const cJSON *endpoint = find_endpoint(networks_of(json), id);
	const cJSON *servers = json_member(json_member(json, "HostConfig"), "Dns");

	(void)decode_options(json_member(endpoint, "DriverOpts"), ret, &(struct err){ 0 });
	plugin_add_aliases(ret, json_member(endpoint, "Aliases"), json_text_of(json, "Id"));
	/* Make the host name a DNS alias too. An image cannot set the host name, so its author
	 * cannot use this to take over another container's name. */
	plugin_add_alias(ret, json_text_of(json_member(json, "Config"), "Hostname"),
			 json_text_of(json, "Id"));
	if (!json_is_empty(servers))
		plugin_add_label(ret, LABEL_RESOLVER, RESOLVER_CUSTOM);
	else if (!json_is_empty(json_member(endpoint, "Links")))
		plugin_add_label(ret, LABEL_RESOLVER, RESOLVER_LINKS);
	ret->netns = json_text_of(settings, "SandboxKey");
	return endpoint;
}

/* Encodes the reply to CreateEndpoint, which tells Docker the pod's addresses. We include the MAC
 * address only if the request had none, because Docker would otherwise reject the reply. */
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

/* Encodes the reply to Join. It has neither a gateway nor routes, which plugin/sandbox.c adds
 * later. Docker would then connect the container to a bridge of its own, unless we decline. */
void docker_encode_join(const struct docker_id *id, cJSON *ret)
{
	cJSON *name = json_add_object(ret, "InterfaceName");

	json_add_string(name, "SrcName", id->link);
	json_add_string(name, "DstPrefix", "eth");
	json_add(ret, "DisableGatewayService", cJSON_CreateTrue());
}
