/* SPDX-License-Identifier: Apache-2.0 */
/* The sweep reconciles the agent's pods with Docker's endpoints after each driver call and each
 * Docker event. It gives the agent each container's labels and aliases, which Docker reveals only
 * after the start, and removes the pods that Docker no longer has. It also makes sure that each new
 * dockerd has the network "weft". */
#include "plugin/docker.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cni-shim/host_veth.h"
#include "plugin/subnet.h"

#define DOCKERD_PID_FILE "/run/docker.pid"

enum {
	GATHER_MS = 20,
	RETRY_MS = 1000,
	/* Docker lists an endpoint only after the driver has finished creating it, so a new pod can
	 * look as if Docker had deleted it. Pods younger than this are never removed. */
	UNLISTED_MS = 10000,
};

struct sweep {
	const char *api;
	struct log *log;
	int events_fd;
	/* The modification time of dockerd's pid file, which changes when dockerd restarts. */
	struct timespec dockerd_since;
	cJSON *complete; /* for each pod that is up to date, the id of its container */
	bool may_lack_network;
};

/* Returns true if dockerd has restarted, judging by its pid file. With Docker's live-restore
 * option, containers keep running and the new dockerd may not call the driver. We must still
 * notice, because their DNS rules point to the ports of the old dockerd's resolver. */
static bool notice_new_dockerd(struct sweep *sweep)
{
	struct stat file;

	if (stat(DOCKERD_PID_FILE, &file) < 0 ||
	    memcmp(&file.st_mtim, &sweep->dockerd_since, sizeof(file.st_mtim)) == 0)
		return false;
	sweep->dockerd_since = file.st_mtim;
	sweep->may_lack_network = true;
	return true;
}

/* Sends a container's name, labels and aliases to the agent, and returns false if this must be
 * retried. It also sets up the container's ports, routes and DNS rules again: the process that
 * should have done so at the start may have been killed, and a restarted dockerd runs its DNS
 * resolver on different ports. */
static bool complete_pod(struct sweep *sweep, const Weft__Local__Status *status,
			 const Weft__Local__Pod *known, const struct docker_id *id,
			 const cJSON *network)
{
	const char *name = docker_find_name(network, id);
	SCOPED_JSON(container, docker_api_get(sweep->api, "/containers/", name, "/json"));
	SCOPED_POD(pod, id->pod);
	SCOPED_CLIENT(client);
	struct docker_endpoint endpoint = { *id, status, known };
	int result;

	pod.name = name;
	if (!docker_decode_container(container, id, &pod))
		return false;
	result = docker_describe(sweep->api, network, container, &endpoint, &pod, &client.err);
	if (endpoint.sandbox.default_route == DEFAULT_ROUTE_UNKNOWN)
		return false;
	result = result ?: client_update(&client, &pod);
	if (result == -EINVAL)
		log_line(sweep->log, LOG_ERR, "%s: %s -> not labelled", name, client.err.text);
	else if (result < 0)
		return false;
	if (fork() == 0) {
		if (docker_ports_follow(&client, &endpoint, sweep->log) < 0)
			log_line(sweep->log, LOG_ERR, "%s: %s -> its ports may be closed", name,
				 client.err.text);
		docker_set_up(&endpoint.sandbox, 0, sweep->log);
		_exit(EXIT_SUCCESS);
	}
	json_add_string(sweep->complete, id->pod, json_text_of(container, "Id"));
	return true;
}

/* Removes a pod that Docker no longer lists, and returns true on success. If the pod's veth is up,
 * a container is still using it whatever the API says, so we keep the pod. */
static bool remove_pod(struct sweep *sweep, const Weft__Local__Pod *known,
		       const struct docker_id *id)
{
	SCOPED_POD(gone, known->container_id);
	SCOPED_CLIENT(client);

	if (known->since_ms < UNLISTED_MS || host_veth_is_up(gone.id, known->ifname) ||
	    client_del(&client, &gone) < 0)
		return false;
	docker_forget(id);
	log_line(sweep->log, LOG_INFO, "Docker no longer has %s -> removed", gone.id);
	return true;
}

/* Completes or removes each Docker pod that is not up to date, and returns false if the sweep must
 * be repeated. We connect to Docker only if there is such a pod, because connecting makes systemd
 * start a dockerd that the operator has stopped. */
static bool sweep_pods(struct sweep *sweep)
{
	SCOPED_JSON(networks, cJSON_CreateObject());
	SCOPED_CLIENT(client);
	const Weft__Local__Status *status = client_status_if_running(&client);
	bool done = status;

	for (size_t i = 0; status && i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];
		const cJSON *network;
		struct docker_id id;

		if (!docker_parse_id(pod->container_id, &id) ||
		    (*pod->pod && json_member(sweep->complete, id.pod)))
			continue;
		if (sweep->events_fd < 0) {
			(void)notice_new_dockerd(sweep);
			sweep->events_fd = docker_api_watch(sweep->api);
		}
		if (!json_member(networks, id.network) &&
		    !cJSON_AddItemToObject(networks, id.network,
					   docker_api_get(sweep->api, "/networks/", id.network,
							  "")))
			return false;
		network = json_member(networks, id.network);
		if (!(docker_find_name(network, &id)
			      ? complete_pod(sweep, status, pod, &id, network)
			      : remove_pod(sweep, pod, &id)))
			done = false;
	}
	return done;
}

/* Returns false if this must be retried. Like sweep_pods(), it leaves a stopped dockerd alone. */
static bool sweep_network(struct sweep *sweep)
{
	if (sweep->may_lack_network)
		sweep->may_lack_network = access(DOCKERD_PID_FILE, F_OK) == 0 &&
					  !docker_network_keep(sweep->api, sweep->log);
	return !sweep->may_lack_network;
}

/* With live-restore, containers outlive dockerd. The next one must find their interfaces, or it
 * cannot connect them to another network. */
static void prepare_for_restore(void)
{
	SCOPED_CLIENT(client);
	const Weft__Local__Status *status = client_status_if_running(&client);

	if (!status || fork() != 0)
		return;
	for (size_t i = 0; i < status->n_pods; i++) {
		const Weft__Local__Pod *pod = status->pods[i];

		if (docker_parse_id(pod->container_id, &(struct docker_id){ 0 }) &&
		    sandbox_enter(pod->netns))
			subnet_add_narrow(sandbox_of(status, pod, pod->netns, false).ranges[0]);
	}
	_exit(EXIT_SUCCESS);
}

/* Reads Docker's events, and removes each container that they mention from sweep->complete, so that
 * the next sweep fetches its details again. Returns false if dockerd has exited. */
static bool read_events(struct sweep *sweep)
{
	static char text[1 << 18];
	ssize_t len = read(sweep->events_fd, text, sizeof(text) - 1);

	text[len > 0 ? len : 0] = '\0';
	for (cJSON *pod = sweep->complete->child, *next; pod; pod = next) {
		next = pod->next;
		if (len <= 0 || strstr(text, pod->valuestring))
			cJSON_Delete(cJSON_DetachItemViaPointer(sweep->complete, pod));
	}
	if (len > 0)
		return true;
	close(sweep->events_fd);
	sweep->events_fd = -1;
	prepare_for_restore();
	return false;
}

void docker_sweep(int wake_fd, const char *api, struct log *log)
{
	SCOPED_JSON(complete, cJSON_CreateObject());
	struct sweep sweep = { api, log, -1, .complete = complete, .may_lack_network = true };
	char calls[4096];
	ssize_t n_calls;
	bool is_due = true;

	do {
		struct pollfd fds[] = { { wake_fd, POLLIN }, { -1, POLLIN } };

		is_due = is_due && !sweep_pods(&sweep);
		is_due |= !sweep_network(&sweep);
		fds[1].fd = sweep.events_fd;
		poll(fds, 2, is_due || sweep.events_fd < 0 ? RETRY_MS : -1);
		poll(NULL, 0, GATHER_MS);
		if (fds[1].revents)
			is_due = read_events(&sweep);
		n_calls = read(wake_fd, calls, sizeof(calls));
		if (n_calls > 0 || notice_new_dockerd(&sweep))
			is_due = true;
		if (n_calls > 0 && memchr(calls, WAKE_FOR_NETWORK_TOO, (size_t)n_calls))
			sweep.may_lack_network = true;
	} while (n_calls != 0);
}
