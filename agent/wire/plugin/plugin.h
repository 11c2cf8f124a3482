/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Translates requests from Docker and from podman's network backend, netavark, into CNI requests,
 * and translates the agent's answers back. Only the programs in agent/plugin link this code. The
 * agent validates the values as it does for any CNI request, so this code rejects only what CNI
 * cannot express.
 */
#include "core/api/types.h"
#include "proto/local.pb-c.h"
#include "weft/containers.h"
#include "wire/util/json.h"

/* ---- request.c: building the CNI request */

/* One interface of a container. Each string points into the decoded JSON, or is NULL. */
struct plugin_pod {
	const char *id, *ifname, *netns, *name;
	uint64_t holder; /* from plugin_holder(), or 0 if it is not known who the container is */
	cJSON *config;   /* the CNI configuration being built; plugin_pod_done() frees it */
	cJSON *runtime, *ports, *labels; /* these point into `config` */
};

struct plugin_pod plugin_pod_new(const char *id);
void plugin_pod_done(struct plugin_pod *pod);
#define SCOPED_POD(name, id) \
	__attribute__((cleanup(plugin_pod_done))) struct plugin_pod name = plugin_pod_new(id)

/* Sets a label on the pod. Returns false, and changes nothing, if the key or the value does not
 * follow the syntax of Kubernetes labels. */
bool plugin_add_label(struct plugin_pod *pod, const char *key, const char *value);
/* Adds a label from a driver option of the form label.KEY=VALUE. Any other option is rejected. */
int plugin_add_option(struct plugin_pod *pod, const cJSON *option, struct err *err);
/* Adds the labels that tell the agent which network this interface is on. `order` must increase
 * with each interface of the container, because the agent treats the interface with the lowest
 * value as the primary one. */
int plugin_set_network(struct plugin_pod *pod, const char *name, bool internal, uint64_t order,
		       struct err *err);
/* Returns the number by which the agent recognises a container that comes back for its address. */
uint64_t plugin_holder(const char *network, const char *name);
void plugin_add_alias(struct plugin_pod *pod, const char *alias, const char *container_id);
void plugin_add_aliases(struct plugin_pod *pod, const cJSON *list, const char *container_id);
int plugin_add_port(struct plugin_pod *pod, const char *protocol, const char *host_ip,
		    int host_port, int pod_port, struct err *err);
int plugin_refuse_ports(struct err *err); /* there are too many */
int plugin_refuse(struct err *err, const char *option, const char *why);
/* Builds the CNI request, which points into `pod` and the arena. Call this only once per pod,
 * because each call adds an "args" member to pod->config. */
Weft__Local__Cni plugin_encode(const struct plugin_pod *pod, const char *command,
			       struct arena *arena);

/* ---- netavark.c: podman's plugin protocol */

/* Handles `podman network create`. Rejects the options that Weft does not support, and edits
 * `network`, which podman then stores, to turn off podman's own address management and DNS. */
int netavark_create(cJSON *network, struct err *err);
int netavark_decode(const cJSON *call, bool setup, uint64_t order, struct plugin_pod *ret,
		    struct err *err);
void netavark_encode(const Weft__Local__Pod *pod, cJSON *ret);

/* ---- docker.c: Docker's network driver protocol */

/* Identifies a Docker endpoint, which is one container's attachment to one network. CNI needs a
 * container ID, but Docker does not tell a driver which container an endpoint belongs to. We use
 * "docker-NETWORK-ENDPOINT" instead, with the first 12 digits of each ID. Docker repeats both IDs
 * in its calls, so the driver need not remember them. */
struct docker_id {
	char network[13], endpoint[13];
	char pod[sizeof("docker--") + 24];
	/* The name of the container's end of the veth pair, until Docker moves it into the
	 * container. */
	char link[sizeof("wd") + 12];
};

bool docker_parse_id(const char *pod_id, struct docker_id *ret);
bool docker_decode_id(const cJSON *call, struct docker_id *ret);
int docker_check_network(const cJSON *call, struct err *err);
int docker_decode_endpoint(const cJSON *call, struct plugin_pod *ret, struct err *err);
bool docker_has_own_dns(const cJSON *call);
/* Returns the list of the container's host ports, or NULL. */
const cJSON *docker_find_portmap(const cJSON *call);
/* Reads an item of that list. Any host port from ret->port to *ret_last will do, and if they are 0,
 * any at all. docker_encode_port() narrows the item down to the port that was chosen. */
int docker_decode_port(const cJSON *item, struct host_port *ret, uint16_t *ret_last,
		       struct err *err);
void docker_encode_port(const struct host_port *port, cJSON *item);
/* Returns the name of the endpoint's container, or NULL if the network has no such endpoint. */
const char *docker_find_name(const cJSON *network, const struct docker_id *id);
/* Reads Docker's description of a container, as `docker inspect` shows it. Returns false if the
 * description does not list the endpoint `id` yet. */
bool docker_decode_container(const cJSON *json, const struct docker_id *id, struct plugin_pod *ret);
void docker_encode_endpoint(const cJSON *call, const Weft__Local__Pod *pod, cJSON *ret);
void docker_encode_join(const struct docker_id *id, cJSON *ret);

/* Who provides a container's default route and its host ports. */
enum docker_default_route {
	DEFAULT_ROUTE_UNKNOWN, /* Docker's API has not answered */
	DEFAULT_ROUTE_BRIDGE,
	DEFAULT_ROUTE_WEFT,
	DEFAULT_ROUTE_WEFT_BESIDE_BRIDGE, /* the container has bridges, but only internal ones */
};

/* In the following, `container` is an entry of `docker ps`, unless the comment says otherwise. */

/* These two also take the output of `docker inspect`. The second needs the list of all networks,
 * and labels the pod with each of the container's that has another driver. */
bool docker_is_on_others(const cJSON *container, const cJSON *network);
enum docker_default_route docker_decode_bridges(const cJSON *container, const cJSON *networks,
						struct plugin_pod *ret);
const char *docker_listed_name(const cJSON *container);
/* Whether Docker could now be asking for an address on `network` for this container. */
bool docker_may_ask(const cJSON *container, const cJSON *network);
/* Whether a CreateEndpoint call could be for a container of this image. */
bool docker_fits_image(const cJSON *call, const cJSON *image);
