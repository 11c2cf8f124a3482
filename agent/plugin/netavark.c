/* SPDX-License-Identifier: Apache-2.0 */
/* Weft's network plugin for podman. netavark, podman's network backend, executes it with a
 * subcommand such as "setup", and passes the details as JSON on stdin. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "cni-shim/talk.h"
#include "plugin/client.h"
#include "plugin/subnet.h"
#include "weft/limits.h"
#include "weft/net.h"
#include "weft/version.h"

/* Rootless podman appears as root in its own user namespace, and puts the real uid in this
 * variable. */
static bool is_rootless(void)
{
	const char *uid = getenv("_CONTAINERS_ROOTLESS_UID");

	return geteuid() != 0 || (uid && strcmp(uid, "0") != 0);
}

/* Returns true if another Weft interface of this container already has host ports. podman passes
 * the same ports for each of a container's networks, but a host port can be mapped only once, so
 * later interfaces must omit them. */
static bool has_host_ports(struct client *client, const struct plugin_pod *pod)
{
	const Weft__Local__Status *status = client_status(client);

	for (size_t i = 0; status && i < status->n_pods; i++)
		if (strcmp(status->pods[i]->netns, pod->netns) == 0 && status->pods[i]->n_ports > 0)
			return true;
	return false;
}

/* Attaches the container, and tells podman which DNS server it should use. In an IPv6-only cluster
 * that is the node's overlay address, which we take from the agent's status. We read the status
 * after attaching, because a node that has just started may not have that address any earlier. */
static int attach_container(struct client *client, const struct plugin_pod *pod, cJSON *ret)
{
	const Weft__Local__Status *status;
	struct ip_prefix range;

	if (pod->ports->child && has_host_ports(client, pod))
		cJSON_DeleteItemFromObject(pod->runtime, "portMappings");
	if (!client_add(client, pod))
		return -EIO;
	netavark_encode(client->answer->pod, ret);
	status = client_status(client);
	if (status && status->names) {
		json_add_string(json_add(ret, "dns_search_domains", cJSON_CreateArray()), NULL,
				"weft");
		json_add_string(json_add(ret, "dns_server_ips", cJSON_CreateArray()), NULL,
				status->ipv6_only ? status->overlay_ip6 : WEFT_POD_GATEWAY_TEXT);
	}
	if (!status || !text_parse_network(status->range, range.ip.b, &range.ip.len, &range.len))
		return -EIO;
	return subnet_show(range, 0, &client->err);
}

static int run_verb(struct client *client, const char *verb, const char *netns, cJSON **ret)
{
	SCOPED_ARENA(arena);
	uint8_t *text = arena_alloc(&arena, WEFT_CONFIG_MAX);
	struct bytes input = { text, fread(text, 1, WEFT_CONFIG_MAX, stdin) };
	SCOPED_JSON(call, json_parse(input, &client->err));
	bool setup = strcmp(verb, "setup") == 0;
	SCOPED_POD(pod, "");

	if (is_rootless())
		return plugin_refuse(&client->err, "rootless podman", "run podman as root");
	if (!cJSON_IsObject(call))
		return err_refuse(&client->err, EINVAL, "expected a JSON object on stdin");
	*ret = netns ? cJSON_CreateObject() : cJSON_Duplicate(call, true);
	if (!netns)
		return netavark_create(*ret, &client->err);
	if (netavark_decode(call, setup, (uint64_t)talk_now_ms(), &pod, &client->err) < 0)
		return -EINVAL;
	pod.netns = netns;
	return setup ? attach_container(client, &pod, *ret) : client_del(client, &pod);
}

int main(int argc, char **argv)
{
	const char *verb = argc > 1 ? argv[1] : "";
	bool has_netns = strcmp(verb, "setup") == 0 || strcmp(verb, "teardown") == 0;
	cJSON *answer = NULL;
	SCOPED_CLIENT(client);
	SCOPED_ARENA(arena);
	int result;

	if (strcmp(verb, "info") == 0)
		return puts("{\"version\":\"" WEFT_VERSION "\",\"api_version\":\"1.0.0\"}") < 0;
	if (argc != 2 + has_netns || (!has_netns && strcmp(verb, "create") != 0)) {
		fputs("podman executes this plugin after 'podman network create -d weft weft'\n",
		      stderr);
		return 2;
	}
	result = run_verb(&client, verb, argv[2], &answer);
	if (result < 0) {
		cJSON_Delete(answer);
		answer = cJSON_CreateObject();
		json_add_string(answer, "error", client.err.text);
	}
	puts(json_print(answer, &arena));
	return result < 0;
}
