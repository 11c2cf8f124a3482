/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the HTTP calls that dockerd makes to its network driver, such as CreateEndpoint and Join
 * (see docker.h). The agent treats each of Docker's endpoints, a container's interface on one
 * network, as a pod. After each call, a separate process runs a sweep. */
#include "plugin/docker.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "io/netlink/netlink.h"
#include "plugin/client.h"

#define OWN_NETNS "/proc/self/ns/net"

enum {
	/* How long we wait after Join for Docker to move the veth into the container. */
	START_MS = 60000,
	NOTE_SIZE = 256,
};

/* ---- notes: short strings that we save for later calls, such as a network's name */

/* Each note is stored as the target of a symbolic link, because creating a link is atomic. */

static void write_note(const char *directory, const char *id, const char *text)
{
	int dir = open(directory, O_DIRECTORY | O_CLOEXEC);

	if (symlinkat(text, dir, id) == 0)
		(void)fsync(dir);
	close(dir);
}

/* Reads the note for a network or endpoint ID into `ret`, or stores "" if there is none. */
static void read_note(const char *directory, const char *id, char ret[static NOTE_SIZE])
{
	int dir = open(directory, O_DIRECTORY | O_CLOEXEC);
	ssize_t len = readlinkat(dir, id, ret, NOTE_SIZE - 1);

	ret[len > 0 ? len : 0] = '\0';
	close(dir);
}

static void remove_note(const char *directory, const char *id)
{
	int dir = open(directory, O_DIRECTORY | O_CLOEXEC);

	(void)unlinkat(dir, id, 0);
	close(dir);
}

/* A network's name is available only from Docker's API, but a starting dockerd runs its containers
 * before it serves the API. We therefore save the name when we first see it. If there is no saved
 * name either, we use the network's ID. Networks on different hosts are matched by name, so the
 * container cannot reach those on other hosts until a sweep corrects it. */
int docker_set_network(struct plugin_pod *pod, const struct docker_id *id, const cJSON *network,
		       uint32_t host_ifindex, struct err *err)
{
	bool internal = cJSON_IsTrue(json_member(network, "Internal"));
	char note[NOTE_SIZE], *name;

	if (network) {
		snprintf(note, sizeof(note), "%s %s", internal ? "internal" : "open",
			 json_text_of(network, "Name"));
		write_note(DOCKER_NETWORK_NOTES, id->network, note);
	} else {
		read_note(DOCKER_NETWORK_NOTES, id->network, note);
	}
	name = strchr(note, ' ');
	return plugin_set_network(pod, name ? name + 1 : id->network, !begins_with(note, "open "),
				  host_ifindex, err);
}

/* ---- handlers for Docker's network driver calls */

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

/* Docker wants the address before the container has a network namespace, but the agent needs a
 * namespace to attach. We therefore give the agent a temporary one, and then move the new interface
 * to the host's namespace. Docker later moves it from there into the container. */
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
	/* Reject an IPv6-only endpoint. If we supplied no IPv4 gateway, Docker would also connect
	 * the container to its own bridge, and publish the ports there instead of through Weft. */
	if (!*client->answer->pod->ip) {
		(void)client_del(client, &pod);
		return err_refuse(&client->err, EINVAL,
				  "Docker needs IPv4: set WEFT_FAMILIES=v6,v4 in place of v6");
	}
	docker_encode_endpoint(call, client->answer->pod, ret);
	return move_link(&pod, id->link, node_fd, &client->err);
}

static struct sandbox find_sandbox(const Weft__Local__Status *status, const struct docker_id *id,
				   const char *path)
{
	for (size_t i = 0; i < status->n_pods; i++)
		if (strcmp(status->pods[i]->container_id, id->pod) == 0)
			return sandbox_of(status, status->pods[i], path);
	return (struct sandbox){ 0 };
}

static int join_endpoint(struct client *client, const char *api, const cJSON *call,
			 const struct docker_id *id, struct sandbox *ret)
{
	SCOPED_JSON(network, docker_api_get(api, "/networks/", id->network, ""));
	const char *name = docker_find_name(network, id);
	const Weft__Local__Status *status;
	SCOPED_POD(pod, id->pod);

	if (access(api, F_OK) < 0 || (network && !name))
		return err_refuse(&client->err, ENOENT,
				  "this dockerd does not listen at %s: see 'man weft-docker'", api);
	if (!(status = client_status(client)))
		return -EIO;
	pod.name = name ?: id->pod;
	pod.netns = json_text_of(call, "SandboxKey");
	*ret = find_sandbox(status, id, pod.netns);
	plugin_add_label(&pod, LABEL_INCOMPLETE, "");
	if (docker_set_network(&pod, id, network, ret->host_ifindex, &client->err) < 0)
		return -EINVAL;
	write_note(DOCKER_ENDPOINT_NOTES, id->endpoint, pod.netns);
	return client_update(client, &pod);
}

/* Docker waits for EndpointOperInfo before it starts the container's program, but not for the work
 * that follows our answer to Join. It also makes this call for running containers, one after
 * another when dockerd restarts, so we must not wait for an agent that is away. */
static void finish_endpoint(struct client *client, const struct docker_id *id, struct log *log)
{
	const Weft__Local__Status *status;
	struct sandbox sandbox;
	char path[NOTE_SIZE];

	read_note(DOCKER_ENDPOINT_NOTES, id->endpoint, path);
	if (access(path, F_OK) < 0 || !(status = client_status_if_running(client)))
		return;
	sandbox = find_sandbox(status, id, path);
	docker_set_up(&sandbox, 0, log);
}

static int delete_endpoint(struct client *client, const struct docker_id *id,
			   const struct plugin_pod *pod)
{
	int result = client_del(client, pod);
	char sandbox[NOTE_SIZE];

	read_note(DOCKER_ENDPOINT_NOTES, id->endpoint, sandbox);
	remove_note(DOCKER_ENDPOINT_NOTES, id->endpoint);
	sandbox_release(sandbox);
	return result;
}

static void delete_network(const cJSON *call)
{
	struct docker_id id;

	if (sscanf(json_text_of(call, "NetworkID"), "%12[0-9a-f]", id.network) == 1)
		remove_note(DOCKER_NETWORK_NOTES, id.network);
}

/* Rejects ports that are in use on the node, because a mapping would divert the clients of a server
 * such as sshd. Docker leaves this check to the driver. */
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

/* Dispatches a driver call by its URL path, such as /NetworkDriver.Join. Calls that are not handled
 * here, such as Leave, need no action and succeed with an empty response. */
static int run_call(struct client *client, const char *api, const char *path, const cJSON *call,
		    struct log *log, cJSON *ret, struct sandbox *ret_joined)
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
				  "weft-docker received an incomplete request: try again");
	else if (strcmp(verb, ".CreateNetwork") == 0)
		return docker_check_network(call, &client->err);
	else if (strcmp(verb, ".DeleteNetwork") == 0)
		delete_network(call);
	if (!docker_decode_id(call, &id))
		return 0;
	if (strcmp(verb, ".CreateEndpoint") == 0)
		return create_endpoint(client, call, &id, ret);
	if (strcmp(verb, ".Join") == 0) {
		if (join_endpoint(client, api, call, &id, ret_joined) < 0)
			return -EINVAL;
		docker_encode_join(&id, sandbox_gateway(ret_joined),
				   ret_joined->addresses[1].len > 0, ret);
	}
	if (strcmp(verb, ".EndpointOperInfo") == 0)
		finish_endpoint(client, &id, log);
	if (strcmp(verb, ".DeleteEndpoint") == 0)
		return delete_endpoint(client, &id, &pod);
	if (strcmp(verb, ".ProgramExternalConnectivity") == 0 &&
	    docker_decode_ports(call, &pod, &client->err) < 0)
		return -EINVAL;
	return revoke || pod.ports->child ? publish_ports(client, &pod) : 0;
}

void docker_serve(int fd, int wake_fd, const char *api, struct log *log)
{
	cJSON *answer = cJSON_CreateObject();
	struct sandbox joined = { 0 };
	const char *path, *text;
	SCOPED_CLIENT(client);
	SCOPED_ARENA(arena);
	SCOPED_JSON(call, docker_api_read(fd, &arena, &path));
	int result = run_call(&client, api, path, call, log, answer, &joined);

	if (result < 0)
		json_add_string(answer, "Err", ERR_TEXT(&client.err));
	text = json_print(answer, &arena);
	dprintf(fd, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(text), text);
	close(fd);
	if (write(wake_fd, "", 1) < 0 && errno != EAGAIN)
		log_line(log, LOG_WARN, "the sweep process cannot be notified -> continuing");
	close(wake_fd);
	if (result == 0 && *joined.path)
		docker_set_up(&joined, START_MS, log);
}

void docker_set_up(const struct sandbox *sandbox, int wait_ms, struct log *log)
{
	struct err err = { 0 };
	int result = sandbox_set_up(sandbox, wait_ms, &err);

	/* A timeout means that the container's namespace or interface did not appear. The container
	 * has then exited or never started, so there is nothing to report. */
	if (result < 0 && result != -ETIMEDOUT)
		log_line(log, LOG_ERR, "%s: %s -> the container may lack routes or DNS",
			 sandbox->path, ERR_TEXT(&err));
}
