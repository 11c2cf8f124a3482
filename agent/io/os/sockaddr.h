/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Conversion between struct endpoint and the socket calls' addresses. */
#include <sys/socket.h>

#include "core/api/types.h"

/* An IPv4 address that came through a socket of both families becomes IPv4 again; ip_len is 0 for
 * other families. */
struct endpoint sockaddr_to_endpoint(const struct sockaddr *address);
/* Returns the length of the address. */
socklen_t sockaddr_of_endpoint(const struct endpoint *endpoint, struct sockaddr_storage *ret);
