/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-docker, the network driver for Docker. Docker asks for an address before it names the
 * container, and moves the link into the container itself. So one start takes these steps:
 *
 *   CreateEndpoint               ADD, with unknown labels: every policy isolates the pod
 *   Join                         the name and the labels, from Docker's API
 *   ProgramExternalConnectivity  the ports, if Weft has the container's default route
 *   after the start              the aliases, which the API shows only then
 *
 * A starting dockerd runs its containers before it serves its API, and any process may be killed
 * between two steps. So a sweep follows each call: it completes the pods that Docker has, and
 * removes the others.
 */
#include "log/log.h"

/* Answers one call on this connection. The process may end up in another network namespace. */
void docker_serve(int fd, const char *api_socket);
/* Returns false if it must be repeated. */
bool docker_sweep(const char *api_socket, struct log *log);
