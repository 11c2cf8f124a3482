/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the HTTP calls that dockerd makes to its network driver, such as CreateEndpoint and Join
 * (see docker.h). The agent treats each of Docker's endpoints, a container's interface on one
 * network, as a pod. After each call, a separate process runs a sweep. */
#include "plugin/docker.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "io/netlink/netlink.h"
#include "plugin/subnet.h"
#include "weft/paths.h"

#define OWN_NETNS "/proc/self/ns/net"

/* How long we wait after Join for Docker to move the veth into the container. */
enum { START_MS = 60000 };

/* ---- what calls and sweeps have in common */

int docker_describe(const char *api, const cJSON *network, const cJSON *container,
		    struct docker_endpoint *endpoint, struct plugin_pod *pod, struct err *err)
{
	struct docker_network own = docker_notes_network(&endpoint->id, network);
	struct sandbox *sandbox = &endpoint->sandbox;
	SCOPED_JSON(networks, NULL);

	*sandbox = sandbox_of(endpoint->status, endpoint->pod, pod->netns, own.is_internal);
	if (container && !docker_is_on_others(container, network))
		sandbox->default_route = DEFAULT_ROUTE_WEFT;
	else if (container && (networks = docker_api_get(api, "/", "networks", "")))
		sandbox->default_route = docker_decode_bridges(container, networks, pod);
	if (docker_notes_read(&endpoint->id, NOTE_OWN_DNS, (char[NOTE_SIZE]){ 0 }))
		plugin_add_label(pod, LABEL_RESOLVER, RESOLVER_CUSTOM);
	if (network) {
		docker_asker_resume();
		pod->holder = plugin_holder(own.name, pod->name);
	}
	return plugin_set_network(pod, own.name, own.is_internal, sandbox_order(sandbox), err);
}

void docker_forget(const struct docker_id *id)
{
	int lock = docker_notes_lock();

	docker_ports_release(id);
	for (enum note_kind kind = 0; kind < NOTE_KINDS; kind++)
		docker_notes_remove(id, kind);
	docker_notes_unlock(lock);
}

/* The subnet appears only when Docker has added the addresses of all endpoints that have joined,
 * and hide_subnet() removes it for each further one. */
void docker_set_up(const struct sandbox *sandbox, int wait_ms, struct log *log)
{
	struct err err = { 0 };
	int result = sandbox_set_up(sandbox, wait_ms, &err), lock;

	if (result == 0) {
		lock = docker_notes_lock();
		result = subnet_show(sandbox->ranges[0],
				     docker_notes_count_endpoints(sandbox->path), &err);
		docker_notes_unlock(lock);
	}
	/* A timeout means that the container's namespace or interface did not appear. The container
	 * has then exited or never started, so there is nothing to report. */
	if (result < 0 && result != -ETIMEDOUT)
		log_line(log, LOG_ERR, "%s: %s -> the container may lack routes or DNS",
			 sandbox->path, ERR_TEXT(&err));
}

static void hide_subnet(const struct sandbox *sandbox)
{
	int lock = docker_notes_lock();

	if (sandbox_enter(sandbox->path))
		subnet_hide(sandbox->ranges[0]);
	docker_notes_unlock(lock);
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
static int create_endpoint(struct client *client, const char *api, const cJSON *call,
			   const struct docker_id *id, cJSON *ret)
{
	int node_fd = open(OWN_NETNS, O_RDONLY | O_CLOEXEC);
	SCOPED_POD(pod, id->pod);

	pod.netns = OWN_NETNS;
	pod.holder = docker_asker_find(api, call, id);
	if (node_fd < 0 || unshare(CLONE_NEWNET) < 0)
		return err_set(&client->err, errno, "create a network namespace");
	if (docker_decode_endpoint(call, &pod, &client->err) < 0 || !client_add(client, &pod))
		return -EINVAL;
	if (!*client->answer->pod->ip) {
		(void)client_del(client, &pod);
		return err_refuse(&client->err, EINVAL,
				  "Docker needs IPv4: set WEFT_FAMILIES=v6,v4 in place of v6");
	}
	if (docker_has_own_dns(call))
		docker_notes_write(id, NOTE_OWN_DNS, "yes");
	docker_encode_endpoint(call, client->answer->pod, ret);
	return move_link(&pod, id->link, node_fd, &client->err);
}

static bool find_pod(struct docker_endpoint *endpoint)
{
	for (size_t i = 0; endpoint->status && i < endpoint->status->n_pods; i++)
		if (strcmp(endpoint->status->pods[i]->container_id, endpoint->id.pod) == 0)
			endpoint->pod = endpoint->status->pods[i];
	return endpoint->pod;
}

/* The container is locked, so we cannot inspect it. Docker's list shows its networks too. */
static int describe_joining(const char *api, const cJSON *network, struct docker_endpoint *endpoint,
			    struct plugin_pod *pod, struct err *err)
{
	SCOPED_JSON(similar, NULL);
	const cJSON *container = NULL;

	if (network)
		similar = docker_api_get(api, "/containers/json?all=1&filters={\"name\":[\"",
					 pod->name, "\"]}");
	JSON_FOR_EACH (listed, similar)
		if (strcmp(docker_listed_name(listed), pod->name) == 0)
			container = listed;
	return docker_describe(api, network, container, endpoint, pod, err);
}

static int join_endpoint(struct client *client, const char *api, const cJSON *call,
			 const struct docker_id *id, struct log *log, struct sandbox *ret)
{
	SCOPED_JSON(network, docker_api_get(api, "/networks/", id->network, ""));
	const char *name = docker_find_name(network, id);
	SCOPED_CLIENT(asking);
	struct docker_endpoint endpoint = { *id, client_status(&asking) };
	SCOPED_POD(pod, id->pod);

	if (access(api, F_OK) < 0 || (network && !name))
		return err_refuse(&client->err, ENOENT,
				  "this dockerd does not listen at %s: see 'man weft-docker'", api);
	if (!find_pod(&endpoint))
		return err_refuse(&client->err, EIO, "%s",
				  endpoint.status ? "the agent has lost this address: try again"
						  : asking.err.text);
	pod.name = name ?: id->pod;
	pod.netns = json_text_of(call, "SandboxKey");
	plugin_add_label(&pod, LABEL_INCOMPLETE, "");
	docker_notes_write(id, NOTE_SANDBOX, pod.netns);
	docker_ports_save(id, docker_find_portmap(call));
	if (describe_joining(api, network, &endpoint, &pod, &client->err) < 0 ||
	    client_update(client, &pod) < 0)
		return -EINVAL;
	/* For all we know, the ports are in use because the container's own bridge has them. */
	if (docker_ports_follow(client, &endpoint, log) < 0 &&
	    endpoint.sandbox.default_route != DEFAULT_ROUTE_UNKNOWN)
		return -EINVAL;
	*ret = endpoint.sandbox;
	hide_subnet(ret);
	return 0;
}

/* Docker waits for EndpointOperInfo before it starts the container's program, but not for the work
 * that follows our answer to Join. It also makes this call for running containers, one after
 * another when dockerd restarts, so we must not wait for an agent that is away. */
static void finish_endpoint(struct client *client, const struct docker_id *id, struct log *log)
{
	struct docker_endpoint endpoint = { *id };
	char path[NOTE_SIZE];

	if (!docker_notes_read(id, NOTE_SANDBOX, path) || access(path, F_OK) < 0)
		return;
	endpoint.status = client_status_if_running(client);
	if (!find_pod(&endpoint))
		return;
	endpoint.sandbox = sandbox_of(endpoint.status, endpoint.pod, path,
				      docker_notes_network(id, NULL).is_internal);
	docker_set_up(&endpoint.sandbox, 0, log);
}

static int delete_endpoint(struct client *client, const struct docker_id *id)
{
	SCOPED_POD(pod, id->pod);
	int result = client_del(client, &pod);
	char sandbox[NOTE_SIZE];

	(void)docker_notes_read(id, NOTE_SANDBOX, sandbox);
	docker_forget(id);
	sandbox_release(sandbox);
	return result;
}

static void delete_network(const cJSON *call)
{
	struct docker_id id;

	if (sscanf(json_text_of(call, "NetworkID"), "%12[0-9a-f]", id.network) == 1)
		docker_notes_remove_network(&id);
}

/* Dispatches a driver call by its URL path, such as /NetworkDriver.Join. Calls that are not handled
 * here, such as Leave, need no action and succeed with an empty response. */
static int run_call(struct client *client, const char *api, const char *path, const cJSON *call,
		    struct log *log, cJSON *ret, struct sandbox *ret_joined)
{
	const char *verb = path + strcspn(path, ".");
	struct docker_id id = { 0 };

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
		return create_endpoint(client, api, call, &id, ret);
	if (strcmp(verb, ".Join") == 0) {
		if (join_endpoint(client, api, call, &id, log, ret_joined) < 0)
			return -EINVAL;
		docker_encode_join(&id, ret);
	}
	if (strcmp(verb, ".EndpointOperInfo") == 0)
		finish_endpoint(client, &id, log);
	return strcmp(verb, ".DeleteEndpoint") == 0 ? delete_endpoint(client, &id) : 0;
}

static bool may_lack_network(const char *path)
{
	return strcmp(path, "/NetworkDriver.DeleteNetwork") == 0 ||
	       strcmp(path, WEFT_DOCKER_JOINED) == 0;
}

void docker_serve(int fd, int wake_fd, const char *api, struct log *log)
{
	cJSON *answer = cJSON_CreateObject();
	struct sandbox joined = { 0 };
	const char *path, *text;
	SCOPED_CLIENT(client);
	SCOPED_ARENA(arena);
	SCOPED_JSON(call, docker_api_read(fd, &arena, &path));
	const char *sandbox = json_text_of(call, "SandboxKey");
	int result =
		*sandbox && docker_mounts_are_hidden(fd, sandbox)
			? err_refuse(&client.err, EOPNOTSUPP,
				     "this Docker hides its containers from the host, as the "
				     "snap does, so install docker.io or docker-ce in its place")
			: run_call(&client, api, path, call, log, answer, &joined);
	char wake = WAKE_FOR_PODS;

	if (may_lack_network(path) && !docker_network_keep(api, log))
		wake = WAKE_FOR_NETWORK_TOO;
	if (result < 0)
		json_add_string(answer, "Err", ERR_TEXT(&client.err));
	text = json_print(answer, &arena);
	dprintf(fd, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(text), text);
	close(fd);
	if (write(wake_fd, &wake, 1) < 0 && errno != EAGAIN)
		log_line(log, LOG_WARN, "the sweep process cannot be notified -> continuing");
	close(wake_fd);
	if (result == 0 && *joined.path)
		docker_set_up(&joined, START_MS, log);
}
