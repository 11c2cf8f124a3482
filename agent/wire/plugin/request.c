/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the CNI request for a container of podman or Docker (plugin.h). */
#include "wire/plugin/plugin.h"

#include <errno.h>

#include "base/text.h"
#include "weft/cni.h"
#include "wire/k8s/fields.h"
#include "wire/util/protobuf.h"

/* CNI's GC removes pods by their network's name, so this differs from the CNI network's. */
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

/* Both runtimes add the short id as an alias. It would give each replica an identity of its own. */
void plugin_add_aliases(struct plugin_pod *pod, const cJSON *list, const char *container_id)
{
	SCOPED_ARENA(arena);

	JSON_FOR_EACH (item, list) {
		const char *alias = cJSON_GetStringValue(item);

		if (alias && !(strlen(alias) == 12 && begins_with(container_id, alias)))
			plugin_add_label(pod, arena_printf(&arena, ALIAS_LABEL "%s", alias), "");
	}
}

int plugin_add_port(struct plugin_pod *pod, const char *protocol, const char *host_ip,
		    int host_port, int pod_port, struct err *err)
{
	cJSON *port = json_add_object(pod->ports, NULL);

	json_add_string(port, "protocol", protocol);
	json_add_string(port, "hostIP", host_ip);
	json_add(port, "hostPort", cJSON_CreateNumber(host_port));
	json_add(port, "containerPort", cJSON_CreateNumber(pod_port));
	if (cJSON_GetArraySize(pod->ports) > POD_PORTS_MAX)
		return err_refuse(err, E2BIG,
				  "--publish: weft maps at most %d ports for a container",
				  POD_PORTS_MAX);
	return 0;
}

int plugin_refuse(struct err *err, const char *option, const char *why)
{
	return err_refuse(err, EINVAL, "weft cannot honour %.100s: %s", option, why);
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
	if (pod->ns)
		json_add_string(args, "namespace", pod->ns);
	if (pod->name)
		cni.args = arena_printf(arena, "K8S_POD_NAMESPACE=%s;K8S_POD_NAME=%s",
					pod->ns ? pod->ns : "", pod->name);
	config = json_print(cJSON_Duplicate(pod->config, true), arena);
	cni.config = protobuf_borrow_bytes(config, strlen(config));
	cni.command = protobuf_borrow_string(command);
	cni.container_id = protobuf_borrow_string(pod->id);
	cni.ifname = protobuf_borrow_string(pod->ifname);
	cni.netns = protobuf_borrow_string(pod->netns);
	cni.plain = cni.plugin = true;
	return cni;
}
