/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* Creates the listening socket of a local server (unix_server.h), with its file's rights. */
#include "base/err.h"

struct local_place;

/* Returns a non-blocking descriptor. The place's path must fit a sockaddr_un. */
int local_socket_listen(const struct local_place *place, struct err *err);
