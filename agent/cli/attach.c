/* SPDX-License-Identifier: Apache-2.0 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/pod_netns.h"
#include "cli/policy.h"
#include "cli/print.h"
#include "cni-shim/netns.h"
#include "cni-shim/talk.h"

/* Opens the namespace and a route socket inside it. From then on this process is in the namespace;
 * it still reaches the agent's socket, which is a file. Both close when the process ends. */
static bool open_place(const char *path, int *fds)
{
	char why[NETNS_WHY_SIZE];
	int error;

	if (netns_is_own(path)) {
		fprintf(stderr,
			"weftctl: '%s' is this node's own namespace, which needs no attaching\n",
			path);
		return false;
	}
	error = netns_open(path, &fds[0], why);
	if (error == 0)
		error = netns_route_socket(fds[0], &fds[1], why);
	if (error == 0)
		return true;
	fprintf(stderr, "weftctl: %s\n", why);
	if (error == -ENOENT)
		fprintf(stderr, "  next: run 'ip netns list' for a list, 'ip netns add NAME' for a "
				"new one\n");
	else if (error == -EPERM || error == -EACCES)
		fprintf(stderr, "  next: use sudo\n");
	return false;
}

/* Appends an object that has the text before '=' under `key`. NULL: there is no '='. */
static cJSON *add_pair(cJSON *list, const char *key, const char *pair, const char **ret_value)
{
	_cleanup_(freep) char *name = xstrdup(pair);
	char *equals = strchr(name, '=');
	cJSON *item;

	if (!equals)
		return NULL;
	*equals = '\0';
	*ret_value = pair + strlen(name) + 1;
	item = json_with(key, name);
	cJSON_AddItemToArray(list, item);
	return item;
}

static bool add_label(cJSON *labels, const char *pair)
{
	const char *value;
	cJSON *label = add_pair(labels, "key", pair, &value);

	if (label)
		json_text(label, "value", value);
	else
		fprintf(stderr, "weftctl: --label %s: expected KEY=VALUE, like app=web\n", pair);
	return label;
}

static bool add_port(cJSON *ports, const char *pair)
{
	const char *value;
	cJSON *item = add_pair(ports, "name", pair, &value);
	struct port port;

	if (!item || !policy_parse_port(value, &port) || !port.number) {
		fprintf(stderr, "weftctl: --port %s: expected NAME=PORT, like dns=53/udp\n", pair);
		return false;
	}
	json_u64(item, "containerPort", port.number);
	json_text(item, "protocol", port.protocol_name);
	return true;
}

/* What policies select by, as CNI's conventions pass it; the agent checks the texts. For free().
 * NULL: an option is wrong, and that has been printed. */
static char *config_with_labels(const struct call *call)
{
	cJSON *config = cJSON_CreateObject();
	cJSON *cni = cJSON_AddObjectToObject(cJSON_AddObjectToObject(config, "args"), "cni");
	cJSON *labels = cJSON_AddArrayToObject(cni, "labels");
	cJSON *ports = cJSON_AddArrayToObject(cni, "ports");
	bool good = true;
	char *text;

	if (call->ns)
		json_text(cni, "namespace", call->ns);
	for (size_t i = 0; good && i < call->labels.n; i++)
		good = add_label(labels, call->labels.items[i]);
	for (size_t i = 0; good && i < call->ports.n; i++)
		good = add_port(ports, call->ports.items[i]);
	text = good ? cJSON_PrintUnformatted(config) : NULL;
	cJSON_Delete(config);
	return text;
}

static Weft__Local__Answer *request_attach(const struct call *call, const char *path,
					   const char *id, char *config, const int *fds)
{
	Weft__Local__Cni cni = WEFT__LOCAL__CNI__INIT;
	char args[64] = "";

	if (call->ip)
		snprintf(args, sizeof(args), "IP=%s", call->ip);
	cni.args = args;
	if (call->ns || call->labels.n > 0 || call->ports.n > 0)
		cni.config = (ProtobufCBinaryData){ strlen(config), (uint8_t *)config };
	/* protobuf-c's generated structs are not const, but packing does not write. */
	cni.container_id = (char *)(uintptr_t)id;
	cni.netns = (char *)(uintptr_t)path;
	cni.ifname = (char *)(uintptr_t)(call->ifname ? call->ifname : "eth0");
	return client_ask_cni(call, &cni, fds);
}

static enum exit_status run_attach(const struct call *call)
{
	_cleanup_(freep) char *path = place_path(call->arg);
	_cleanup_(freep) char *id = NULL, *config = config_with_labels(call);
	_cleanup_(client_answer_freep) Weft__Local__Answer *answer = NULL;
	int fds[TALK_FDS_MAX];

	if (!config)
		return EXIT_USAGE;
	if (!open_place(path, fds))
		return EXIT_FAILED;
	id = call->id ? xstrdup(call->id) : place_id(path);
	if (!id) {
		fprintf(stderr, "weftctl: '%s' no longer exists\n", path);
		return EXIT_FAILED;
	}
	answer = request_attach(call, path, id, config, fds);
	if (!answer)
		return EXIT_FAILED;
	if (!answer->pod) {
		fprintf(stderr,
			"weftctl: the namespace is attached, but the agent's answer lacks the "
			"address\n  next: weftctl pods\n");
		return EXIT_FAILED;
	}
	if (call->json)
		json_end(json_of(&answer->pod->base));
	else
		show_line("%s has %s%s%s on %s (host end %s)", path, answer->pod->ip,
			  *answer->pod->ip6 ? " and " : "", answer->pod->ip6, answer->pod->ifname,
			  answer->pod->host_if);
	return EXIT_OK;
}

const struct verb verb_attach = {
	.name = "attach",
	.arg = "NETNS",
	.options = VERB_ID | VERB_IP | VERB_IFNAME | VERB_NAMESPACE | VERB_LABEL | VERB_PORT,
	.summary = "connect a network namespace to the pods' network",
	.help = "Does for any network namespace what a container runtime does for a pod. NETNS\n"
		"is a name that 'ip netns' lists, or a path (/proc/4711/ns/net). The namespace\n"
		"gets an interface with an address, and routes to all pods and to the outside.\n\n"
		"  --id ID        its id in 'weftctl pods' (\"plain-\" and its name)\n"
		"  --ip ADDR      this address; its block must be free or this node's\n"
		"  --ifname NAME  the interface inside the namespace (eth0)\n\n"
		"For network policies ('weftctl help policy load'), fixed until it is detached:\n"
		"  --namespace NS     the namespace of policies that it belongs to (default)\n"
		"  --label KEY=VALUE  a label; may be given several times\n"
		"  --port NAME=PORT   a port's name, like http=80 or dns=53/udp; the same\n"
		"A further interface without any of these gets those of the first.\n\n"
		"A namespace may have several interfaces of Weft, each with its own --ifname,\n"
		"and interfaces of other networks. An existing default route stays in use; the\n"
		"new interface then carries only what is sent from its own address.\n\n"
		"'weftctl detach NETNS' removes the interface and frees the address.\n",
	.run = run_attach,
};
