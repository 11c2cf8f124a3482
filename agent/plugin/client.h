/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * This folder has the plugins for podman (netavark.c) and Docker (docker*.c). wire/plugin turns
 * their input into CNI requests, and this module sends those to the agent, as the CNI program does.
 */
#include "wire/plugin/plugin.h"

/* The state for one call from a runtime. When a function returns NULL or a negative value, `err`
 * has the reason. */
struct client {
	struct err err;
	/* The agent's last answer. The functions below return pointers into it, which are valid
	 * until the next request or client_done() frees it. */
	Weft__Local__Answer *answer;
};

void client_done(struct client *client);
#define SCOPED_CLIENT(name) __attribute__((cleanup(client_done))) struct client name = { 0 }

const Weft__Local__Status *client_status(struct client *client);
/* Unlike client_status(), this does not wait for an agent to start. */
const Weft__Local__Status *client_status_if_running(struct client *client);
/* Like client_status_if_running(), with the holders of addresses instead of the pods. */
const Weft__Local__Status *client_holders(struct client *client);
/* Asks the agent to attach a container. As a side effect, the calling process enters the network
 * namespace pod->netns, and stays there. */
const Weft__Local__Pod *client_add(struct client *client, const struct plugin_pod *pod);
/* Replaces the name and labels of an attached pod. If pod->name is NULL, replaces its ports
 * instead. */
int client_update(struct client *client, const struct plugin_pod *pod);
/* Detaches a container. If the agent is not running, this removes the container's veth itself. */
int client_del(struct client *client, const struct plugin_pod *pod);
