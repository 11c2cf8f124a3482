/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Makes the sockets that tcp.c listens and dials with, in the right family and at the right
 * address. Each function returns a socket that does not block, or a negative errno. `only_ip` may
 * be none.
 */
#include "core/api/types.h"

/* Without `only_ip`: at all addresses, of both families where there is IPv6. */
int tcp_socket_listener(struct ip only_ip, uint16_t port);
int tcp_socket_dialler(struct ip only_ip, const struct endpoint *to);
