/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the CNI request for a podman or Docker container. */
#include "wire/plugin/plugin.h"

#include <errno.h>

#include "base/siphash.h"
#include "base/text.h"
#include "weft/cni.h"
#include "wire/k8s/fields.h"
#include "wire/util/protobuf.h"

/* The CNI network name for Docker and podman containers. A runtime's garbage collection (CNI GC)
 * removes all pods of its network that it does not know. If we used the name in Weft's normal CNI
 * configuration, another runtime on this node would therefore detach these containers. */
#define NETWORK "weft-plugin"

struct plugin_pod plugin_pod_new(const char *id)
{
	struct plugin_pod pod = {
		.id = id, .ifname = "eth0", .netns = "", .config = cJSON_CreateObject()
	};

	json_add_string(pod.config, "cniVersion", CNI_VERSION_NEWEST);
	json_add_string(pod.config, "name", NETWORK);
	json_add(json_add_object(pod.config, "capabilities"), "portMappings", cJSON_CreateTrue());
	pod.runtime = json_add_object(pod.config, "runtimeConfig");
	pod.ports = json_add(pod.runtime, "portMappings", cJSON_CreateArray());
	pod.labels = json_add_object(pod.config, "labels");
	return pod;
}

void plugin_pod_done(struct plugin_pod *pod)
{
	cJSON_Delete(pod->config);
}

bool plugin_add_label(struct plugin_pod *pod, const char *key, const char *value)
{
	if (!key || !value || !field_has_syntax(key, SYNTAX_LABEL_KEY) ||
	    !field_has_syntax(value, SYNTAX_LABEL_VALUE))
		return false;
	cJSON_DeleteItemFromObjectCaseSensitive(pod->labels, key);
	json_add_string(pod->labels, key, value);
	return true;
}

int plugin_add_option(struct plugin_pod *pod, const cJSON *option, struct err *err)
{
	const char *name = option->string ?: "", *key;

	if (!begins_with(name, "label."))
		return plugin_refuse(err, name, "a label is written as label.KEY=VALUE");
	key = name + strlen("label.");
	if (strstr(key, LABEL_OWN))
		return plugin_refuse(err, name, "Weft sets this label itself");
	if (!plugin_add_label(pod, key, option->valuestring))
		return plugin_refuse(err, name, "use up to 63 letters, digits, '-', '_' and '.'");
	return 0;
}

int plugin_set_network(struct plugin_pod *pod, const char *name, bool internal, uint64_t order,
		       struct err *err)
{
	SCOPED_ARENA(arena);

	if (!*name || !plugin_add_label(pod, LABEL_NETWORK, name))
		return plugin_refuse(err, "this network's name",
				     "use up to 63 characters, and end with a letter or digit");
	plugin_add_label(pod, LABEL_ORDER, arena_printf(&arena, "%ju", (uintmax_t)order));
	if (internal)
		plugin_add_label(pod, LABEL_INTERNAL, "");
	return 0;
}

uint64_t plugin_holder(const char *network, const char *name)
{
	struct siphash hash;

	siphash_init(&hash, (uint8_t[16]){ 0 });
	siphash_update(&hash, network, strlen(network) + 1);
	siphash_update(&hash, name, strlen(name));
	return siphash_final(&hash) | 1;
}

/* Adds a DNS alias for the container, in the form of a label. Docker and podman also list the
 * container's 12-digit short ID as an alias. We skip it, because containers on other hosts would
 * not look it up. */
void plugin_add_alias(struct plugin_pod *pod, const char *alias, const char *container_id)
{
	SCOPED_ARENA(arena);

	if (*alias && !(strlen(alias) == 12 && begins_with(container_id, alias)))
		plugin_add_label(pod, arena_printf(&arena, LABEL_ALIAS "%s", alias), "");
}

void plugin_add_aliases(struct plugin_pod *pod, const cJSON *list, const char *container_id)
{
	JSON_FOR_EACH (item, list)
		plugin_add_alias(pod, cJSON_GetStringValue(item) ?: "", container_id);
}

int plugin_add_port(struct plugin_pod *pod, const char *protocol, const char *host_ip,
		    int host_port, int pod_port, struct err *err)
{
	cJSON *port = json_add_object(pod->ports, NULL);

	json_add_string(port, "protocol", protocol);
	json_add_string(port, "hostIP", host_ip);
	json_add(port, "hostPort", cJSON_CreateNumber(host_port));
	json_add(port, "containerPort", cJSON_CreateNumber(pod_port));
	return cJSON_GetArraySize(pod->ports) > POD_PORTS_MAX ? plugin_refuse_ports(err) : 0;
}

int plugin_refuse_ports(struct err *err)
{
	return err_refuse(err, E2BIG, "--publish: weft maps at most %d ports for a container",
			  POD_PORTS_MAX);
}

int plugin_refuse(struct err *err, const char *option, const char *why)
{
	return err_refuse(err, EINVAL, "weft does not support %.100s: %s", option, why);
}

Weft__Local__Cni plugin_encode(const struct plugin_pod *pod, const char *command,
			       struct arena *arena)
{
	cJSON *args = json_add_object(json_add_object(pod->config, "args"), "cni");
	cJSON *labels = json_add(args, "labels", cJSON_CreateArray());
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	const char *config;

	JSON_FOR_EACH (label, pod->labels) {
		cJSON *pair = json_add_object(labels, NULL);

		json_add_string(pair, "key", label->string);
		json_add_string(pair, "value", label->valuestring);
	}
	if (pod->name)
		cni.args = arena_printf(arena, "K8S_POD_NAME=%s", pod->name);
	config = json_print(cJSON_Duplicate(pod->config, true), arena);
	cni.config = protobuf_borrow_bytes(config, strlen(config));
	cni.command = protobuf_borrow_string(command);
	cni.container_id = protobuf_borrow_string(pod->id);
	cni.ifname = protobuf_borrow_string(pod->ifname);
	cni.netns = protobuf_borrow_string(pod->netns);
	cni.holder = pod->holder;
	cni.plain = cni.plugin = true;
	return cni;
}
