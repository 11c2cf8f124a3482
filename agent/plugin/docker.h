/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-docker, the network driver for Docker. Docker asks for an address before it identifies the
 * container, and moves the link into the container itself. A start takes these steps:
 *
 *   CreateEndpoint          We work out who is asking (docker_asker.c). The agent assigns an
 *                           address and creates a veth, which stays down.
 *   Join                    We tell the agent the container's network and name, and map its host
 *                           ports (docker_ports.c). Its labels are still unknown, so any policy
 *                           that might select it isolates it.
 *   when the link is moved  We set up routes and DNS inside the container (sandbox.h).
 *   EndpointOperInfo        If the link has been moved, we answer only when that is done.
 *   after the start         Docker's API now shows the aliases and labels, so we pass them on.
 *
 * We never offer Docker a gateway. Of several networks that do, it gives the default route and the
 * ports to the first in the alphabet. This way a bridge always gets them, and we provide both for a
 * container that has none.
 *
 * A starting dockerd runs its containers before it serves its API, and any process may be killed
 * between two steps. A sweep therefore follows each call. It finishes setting up the pods that
 * Docker knows, and removes the others.
 */
#include "log/log.h"
#include "plugin/client.h"
#include "plugin/sandbox.h"

/* ---- docker_notes.c: what we save from one call for the next */

/* The endpoints' notes are in /run, which is emptied at boot. Docker may never delete an endpoint
 * from before a reboot, so they would otherwise accumulate. */
#define DOCKER_NETWORK_NOTES  "/var/lib/weft-docker"
#define DOCKER_ENDPOINT_NOTES "/run/weft-docker"

enum { NOTE_SIZE = 256 };

enum note_kind {
	NOTE_SANDBOX,   /* the path of the container's network namespace */
	NOTE_OWN_DNS,   /* exists if the container has DNS servers other than the host's */
	NOTE_PORTS,     /* a regular file with the host ports; locked while they are open */
	NOTE_PORTS_PID, /* the process group that holds them open */
	NOTE_KINDS,
};

struct docker_network {
	char name[NOTE_SIZE];
	bool is_internal;
};

const char *docker_notes_path(const struct docker_id *id, enum note_kind kind,
			      char ret[static NOTE_SIZE]);
/* Does not replace an existing note. */
void docker_notes_write(const struct docker_id *id, enum note_kind kind, const char *text);
/* Returns false, and stores "", if there is no such note. */
bool docker_notes_read(const struct docker_id *id, enum note_kind kind, char ret[static NOTE_SIZE]);
void docker_notes_remove(const struct docker_id *id, enum note_kind kind);
/* Returns how many endpoints have joined this network namespace. */
size_t docker_notes_count_endpoints(const char *sandbox);
/* The one lock by which the driver's processes take turns. Pass the result to the second. */
int docker_notes_lock(void);
void docker_notes_unlock(int lock);
/* Describes the endpoint's network. `json` is its description from Docker's API, or NULL if the API
 * is unavailable. We then use what an earlier call has saved, or else the network's ID as its name.
 * Networks on different hosts are matched by name, so the container cannot reach those on other
 * hosts until a sweep corrects it. */
struct docker_network docker_notes_network(const struct docker_id *id, const cJSON *json);
void docker_notes_remove_network(const struct docker_id *id);

/* ---- docker.c. docker_serve() and docker_set_up() may leave the process in another network
 * namespace, so call them in a child process. */

/* An endpoint that has joined a container. */
struct docker_endpoint {
	struct docker_id id;
	const Weft__Local__Status *status; /* borrowed, with the agent's pods */
	const Weft__Local__Pod *pod;       /* the endpoint's entry in `status` */
	struct sandbox sandbox;
};

/* Answers one driver call from Docker on the connection `fd`. It also wakes the sweep process
 * through the pipe `wake_fd`, and closes both descriptors. */
void docker_serve(int fd, int wake_fd, const char *api, struct log *log);
void docker_set_up(const struct sandbox *sandbox, int wait_ms, struct log *log);
/* Adds what we know of the container's networks to `pod`, which has its name and namespace, and
 * fills in endpoint->sandbox. `network` and `container` are from Docker's API, or NULL if that is
 * unavailable. */
int docker_describe(const char *api, const cJSON *network, const cJSON *container,
		    struct docker_endpoint *endpoint, struct plugin_pod *pod, struct err *err);
/* Ends all that the driver keeps for an endpoint. */
void docker_forget(const struct docker_id *id);

/* ---- docker_asker.c: recognising a container that comes back */

/* Returns the holder for which Docker makes this CreateEndpoint call, or 0 if that is unknown or
 * the agent remembers no address for it. */
uint64_t docker_asker_find(const char *api, const cJSON *call, const struct docker_id *id);
/* Call this when Docker's API has answered. */
void docker_asker_resume(void);

/* ---- docker_network.c: the network "weft" */

/* Creates the network if Docker lacks it, unless this node has left its cluster. Returns false if
 * this must be retried, because the agent or Docker does not answer. */
bool docker_network_keep(const char *api, struct log *log);

/* ---- docker_ports.c: host ports */

void docker_ports_save(const struct docker_id *id, const cJSON *portmap);
/* Maps or withdraws the saved ports, as the container's networks require. Idempotent. */
int docker_ports_follow(struct client *client, const struct docker_endpoint *endpoint,
			struct log *log);
/* Closes the ports' sockets, and returns when they are free. Needs the lock of the notes. */
void docker_ports_release(const struct docker_id *id);

/* ---- docker_sweep.c: reconciling the agent's pods with Docker's containers */

enum { WAKE_FOR_PODS, WAKE_FOR_NETWORK_TOO };

/* The main loop of the sweep process. `wake_fd` receives one of these bytes after each driver
 * call. Returns when all writers have closed this pipe, which means that the driver has exited. */
void docker_sweep(int wake_fd, const char *api, struct log *log);

/* ---- docker_mounts.c: whether we can see the containers' namespaces */

/* Whether the dockerd at the other end of `fd` keeps its mounts below this path to itself. */
bool docker_mounts_are_hidden(int fd, const char *sandbox);

/* ---- docker_api.c: HTTP exchanges with dockerd */

/* Reads an HTTP message and returns its parsed body, or NULL if the body is missing or is not valid
 * JSON. *ret_word is the path of a request, or the status code of a response. */
cJSON *docker_api_read(int fd, struct arena *arena, const char **ret_word);
/* Fetches a JSON object from Docker's API socket `api`. The URL path is `before`, `name` and
 * `after` joined together. Returns an empty object for "404 Not Found", and NULL for any other
 * failure. */
cJSON *docker_api_get(const char *api, const char *before, const char *name, const char *after);
/* Only sends that request. Returns the socket on which the answer will come, or -1. */
int docker_api_ask(const char *api, const char *before, const char *name, const char *after);
/* Sends JSON text, and returns Docker's answer whatever its status, or NULL if there is none. */
cJSON *docker_api_post(const char *api, const char *path, const char *body);
/* Subscribes to Docker's events for containers that start, are renamed, or join or leave a network.
 * Returns the socket to read them from, or -1 if we cannot connect to dockerd. */
int docker_api_watch(const char *api);
