/* SPDX-License-Identifier: Apache-2.0 */
/* Answers Docker's calls, and compares the agent's pods with Docker's endpoints (docker.h). */
#include "plugin/docker.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#include "base/xalloc.h"
#include "cni-shim/host_veth.h"
#include "cni-shim/talk.h"
#include "io/netlink/netlink.h"
#include "plugin/client.h"
#include "weft/cni.h"
#include "wire/util/http.h"

#define OWN_NETNS "/proc/self/ns/net"

enum {
	MESSAGE_MAX = 4 << 20,
	READ_MS = 2000,
	UNLISTED_MS = 10000, /* Docker lists an endpoint only after our answer. */
};

/* ---- HTTP */

/* Returns the JSON body, or NULL. *ret_word is the target of a request, or the status. */
static cJSON *read_message(int fd, struct arena *arena, const char **ret_word)
{
	_cleanup_(freep) uint8_t *room = xmalloc(MESSAGE_MAX);
	struct bytes text = { room, 0 }, body, word;
	ssize_t n;

	while (!http_split(text, &body) && poll(&(struct pollfd){ fd, POLLIN }, 1, READ_MS) > 0 &&
	       (n = read(fd, room + text.len, MESSAGE_MAX - text.len)) > 0)
		text.len += (size_t)n;
	word = http_target(text);
	*ret_word = word.len ? arena_printf(arena, "%.*s", (int)word.len, word.data) : "";
	return body.len ? json_parse(body, &(struct err){ 0 }) : NULL;
}

/* Returns an empty object for "404 Not Found", and NULL without an answer. With HTTP/1.0 the body
 * does not come in chunks. */
static cJSON *ask_docker(const char *api, const char *before, const char *name, const char *after)
{
	int fd = talk_dial(api);
	const char *status = "";
	cJSON *json = NULL;
	SCOPED_ARENA(arena);

	if (fd < 0)
		return NULL;
	if (cni_is_name(name) &&
	    dprintf(fd, "GET %s%s%s HTTP/1.0\r\n\r\n", before, name, after) > 0)
		json = read_message(fd, &arena, &status);
	close(fd);
	if (strcmp(status, "200") == 0)
		return json;
	cJSON_Delete(json);
	return strcmp(status, "404") == 0 ? cJSON_CreateObject() : NULL;
}

/* Docker locks a container's details while it starts, but not the list of containers. Returns
 * -ENODATA if Docker does not tell. */
static int label_pod(struct client *client, const char *api, const struct docker_id *id,
		     const char *name, bool started)
{
	SCOPED_JSON(json,
		    started ? ask_docker(api, "/containers/", name, "/json")
			    : ask_docker(api, "/containers/json?all=1&filters={\"name\":[\"^/",
					 name, "$\"]}"));
	SCOPED_POD(pod, id->pod);

	pod.name = name;
	return docker_decode_container(json, id, &pod) ? client_update(client, &pod) : -ENODATA;
}

/* ---- calls */

static int move_link(const struct plugin_pod *pod, const char *name, int netns_fd, struct err *err)
{
	uint32_t ifindex = if_nametoindex(pod->ifname);
	struct netlink route;
	struct netlink_batch batch = { .nl = &route };
	int result = netlink_open(&route, NETLINK_ROUTE, err);

	if (result < 0)
		return result;
	rtnl_put_link(&batch, RTM_SETLINK, ifindex, NULL, 0, IFF_UP, name);
	mnl_attr_put_strz(rtnl_put_link(&batch, RTM_SETLINK, ifindex, NULL, 0, 0, name),
			  IFLA_IFNAME, name);
	mnl_attr_put_u32(rtnl_put_link(&batch, RTM_SETLINK, ifindex, NULL, 0, 0, name),
			 IFLA_NET_NS_FD, (uint32_t)netns_fd);
	result = netlink_batch_finish(&batch, err);
	netlink_close(&route);
	return result;
}

/* The container has no namespace yet, so the agent attaches one that ends with this process. */
static int create_endpoint(struct client *client, const cJSON *call, const struct docker_id *id,
			   cJSON *ret)
{
	int node_fd = open(OWN_NETNS, O_RDONLY | O_CLOEXEC);
	SCOPED_POD(pod, id->pod);

	pod.netns = OWN_NETNS;
	if (node_fd < 0 || unshare(CLONE_NEWNET) < 0)
		return err_set(&client->err, errno, "create a network namespace");
	if (docker_decode_endpoint(call, &pod, &client->err) < 0 || !client_add(client, &pod))
		return -EINVAL;
	/* Without an IPv4 gateway, Docker adds a bridge of its own and gives that the ports. */
	if (!*client->answer->pod->ip) {
		(void)client_del(client, &pod);
		return err_refuse(&client->err, EINVAL,
				  "Docker needs IPv4: set WEFT_FAMILIES=v6,v4 in place of v6");
	}
	docker_encode_endpoint(call, client->answer->pod, ret);
	return move_link(&pod, id->link, node_fd, &client->err);
}

static int join_endpoint(struct client *client, const char *api, const struct docker_id *id,
			 cJSON *ret)
{
	SCOPED_JSON(network, ask_docker(api, "/networks/", id->network, ""));
	const char *name = docker_find_name(network, id), *range6 = "";
	int result = name ? label_pod(client, api, id, name, false) : 0;
	const Weft__Local__Status *status;

	if (access(api, F_OK) < 0 || (network && !name))
		return err_refuse(&client->err, ENOENT,
				  "this dockerd does not listen at %s: see 'man weft-docker'", api);
	if ((result < 0 && result != -ENODATA) || !(status = client_status(client)))
		return -EIO;
	for (size_t i = 0; i < status->n_pods; i++)
		if (strcmp(status->pods[i]->container_id, id->pod) == 0 && *status->pods[i]->ip6)
			range6 = status->range6;
	docker_encode_join(id, status->range, range6, ret);
	return 0;
}

/* A mapping would take the clients of a server on the node, such as sshd. Docker leaves this check
 * to the driver. */
static int publish_ports(struct client *client, const struct plugin_pod *pod)
{
	JSON_FOR_EACH (mapping, pod->ports) {
		const char *protocol = json_text_of(mapping, "protocol");
		struct sockaddr_in at = { AF_INET, htons(json_u16_of(mapping, "hostPort")) };
		int tcp = strcmp(protocol, "tcp") == 0;
		int fd = socket(AF_INET, tcp ? SOCK_STREAM : SOCK_DGRAM, 0);

		inet_pton(AF_INET, json_text_of(mapping, "hostIP"), &at.sin_addr);
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &tcp, sizeof(tcp));
		if (strcmp(protocol, "sctp") != 0 &&
		    bind(fd, (struct sockaddr *)&at, sizeof(at)) < 0 && errno == EADDRINUSE)
			host_port_taken(protocol, ntohs(at.sin_port), &client->err);
		close(fd);
	}
	return client->err.code ? -client->err.code : client_update(client, pod);
}

/* The calls that are not named here need no work. */
static int run_call(struct client *client, const char *api, const char *path, const cJSON *call,
		    cJSON *ret)
{
	const char *verb = path + strcspn(path, ".");
	bool revoke = strcmp(verb, ".RevokeExternalConnectivity") == 0;
	struct docker_id id = { 0 };
	SCOPED_POD(pod, id.pod);

	if (strcmp(verb, ".Activate") == 0)
		json_add(ret, "Implements", cJSON_CreateRaw("[\"NetworkDriver\"]"));
	else if (strcmp(verb, ".GetCapabilities") == 0)
		json_add_string(ret, "Scope", "local");
	else if (!call) /* Docker repeats an interrupted call without its body. */
		return err_refuse(&client->err, EINVAL,
				  "weft-docker got half a request: try again");
	else if (strcmp(verb, ".CreateNetwork") == 0)
		return docker_check_network(call, &client->err);
	if (!docker_decode_id(call, &id))
		return 0;
	if (strcmp(verb, ".CreateEndpoint") == 0)
		return create_endpoint(client, call, &id, ret);
	if (strcmp(verb, ".Join") == 0)
		return join_endpoint(client, api, &id, ret);
	if (strcmp(verb, ".DeleteEndpoint") == 0)
		return client_del(client, &pod);
	if (strcmp(verb, ".ProgramExternalConnectivity") == 0 &&
	    docker_decode_ports(call, &pod, &client->err) < 0)
		return -EINVAL;
	return revoke || pod.ports->child ? publish_ports(client, &pod) : 0;
}

void docker_serve(int fd, const char *api_socket)
{
	cJSON *answer = cJSON_CreateObject();
	const char *path, *text;
	SCOPED_CLIENT(client);
	SCOPED_ARENA(arena);
	SCOPED_JSON(call, read_message(fd, &arena, &path));

	if (run_call(&client, api_socket, path, call, answer) < 0)
		json_add_string(answer, "Err", ERR_TEXT(&client.err));
	text = json_print(answer, &arena);
	dprintf(fd, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(text), text);
}

/* ---- the sweep */

/* Only the last step records the container's namespace, so that marks a complete pod. A link that
 * is up is in a container, whatever the API says. */
static bool sweep_pod(const char *api, const Weft__Local__Pod *pod, const struct docker_id *id,
		      const char *name, struct log *log)
{
	SCOPED_POD(gone, id->pod);
	SCOPED_CLIENT(client);
	int result;

	if (!name) {
		if (pod->since_ms < UNLISTED_MS || host_veth_is_up(id->pod, pod->ifname) ||
		    client_del(&client, &gone) < 0)
			return false;
		log_line(log, LOG_INFO, "Docker no longer has %s -> removed", id->pod);
	}
	if (!name || (*pod->pod && *pod->netns))
		return true;
	result = label_pod(&client, api, id, name, true);
	if (result == -EINVAL)
		log_line(log, LOG_ERR, "%s: %s -> not labelled", name, client.err.text);
	return result == 0 || result == -EINVAL;
}

/* Without pods this does not connect to Docker, because systemd would start a stopped dockerd. */
bool docker_sweep(const char *api_socket, struct log *log)
{
	SCOPED_JSON(networks, cJSON_CreateObject());
	SCOPED_CLIENT(client);
	const Weft__Local__Status *status = client_status(&client);
	bool done = status;

	for (size_t i = 0; status && i < status->n_pods; i++) {
		struct docker_id id;
		const char *name;

		if (!docker_parse_id(status->pods[i]->container_id, &id))
			continue;
		if (!json_member(networks, id.network) &&
		    !cJSON_AddItemToObject(networks, id.network,
					   ask_docker(api_socket, "/networks/", id.network, "")))
			return false;
		name = docker_find_name(json_member(networks, id.network), &id);
		if (!sweep_pod(api_socket, status->pods[i], &id, name, log))
			done = false;
	}
	return done;
}
