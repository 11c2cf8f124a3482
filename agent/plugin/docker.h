/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-docker, the network driver for Docker. Docker asks for an address before it identifies the
 * container, and moves the link into the container itself. A start takes these steps:
 *
 *   CreateEndpoint               The agent assigns an address and creates a veth, which stays down.
 *   Join                         We tell the agent the container's network and name. Its labels are
 *                                still unknown, so any policy that might select it isolates it.
 *   ProgramExternalConnectivity  We publish its ports, if Weft provides its default route.
 *   when the link is moved       We set up routes and DNS inside the container (sandbox.h).
 *   EndpointOperInfo             If the link has been moved, we answer only when that is done.
 *   after the start              Docker's API now shows the aliases and labels, so we pass them on.
 *
 * A starting dockerd runs its containers before it serves its API, and any process may be killed
 * between two steps. A sweep therefore follows each call. It finishes setting up the pods that
 * Docker knows, and removes the others.
 */
#include "log/log.h"
#include "plugin/sandbox.h"
#include "wire/plugin/plugin.h"

/* Docker's later calls omit a network's name and the path of an endpoint's namespace, so we save
 * them in these directories. The endpoints' files are in /run, which is emptied at boot. Docker may
 * never delete an endpoint from before a reboot, so they would otherwise accumulate. */
#define DOCKER_NETWORK_NOTES  "/var/lib/weft-docker"
#define DOCKER_ENDPOINT_NOTES "/run/weft-docker"

/* ---- docker.c. docker_serve() and docker_set_up() may leave the process in another network
 * namespace, so call them in a child process. */

/* Answers one driver call from Docker on the connection `fd`. It also wakes the sweep process
 * through the pipe `wake_fd`, and closes both descriptors. */
void docker_serve(int fd, int wake_fd, const char *api, struct log *log);
void docker_set_up(const struct sandbox *sandbox, int wait_ms, struct log *log);
/* Labels the pod with the name of its Docker network. `network` is the network's description from
 * Docker's API. Pass NULL if the API is unavailable, to use the name that an earlier call saved on
 * disk. */
int docker_set_network(struct plugin_pod *pod, const struct docker_id *id, const cJSON *network,
		       uint32_t host_ifindex, struct err *err);

/* ---- docker_sweep.c: reconciling the agent's pods with Docker's containers */

/* The main loop of the sweep process. `wake_fd` is a pipe that receives a byte after each driver
 * call. Returns when all writers have closed that pipe, which means that the driver has exited. */
void docker_sweep(int wake_fd, const char *api, struct log *log);

/* ---- docker_api.c: HTTP exchanges with dockerd */

/* Reads an HTTP message and returns its parsed body, or NULL if the body is missing or is not valid
 * JSON. *ret_word is the path of a request, or the status code of a response. */
cJSON *docker_api_read(int fd, struct arena *arena, const char **ret_word);
/* Fetches a JSON object from Docker's API socket `api`. The URL path is `before`, `name` and
 * `after` joined together. Returns an empty object for "404 Not Found", and NULL for any other
 * failure. */
cJSON *docker_api_get(const char *api, const char *before, const char *name, const char *after);
/* Subscribes to Docker's events for containers that start, are renamed, or join or leave a network.
 * Returns the socket to read them from, or -1 if we cannot connect to dockerd. */
int docker_api_watch(const char *api);
