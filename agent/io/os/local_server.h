/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Serves local clients, with one request and one answer per connection. On a unix socket, both have
 * a length prefix (proto/local.proto). Over HTTP, a request ends with an empty line. This module
 * only transfers bytes and descriptors, and leaves their interpretation to its owner.
 *
 *   READING --whole request---> ASKED --answer--> ANSWERING --> (closed)
 *      |                          |
 *      +-- 5 s, too long, ... ----+-- the client leaves --> (closed)
 *
 * When the server is full, a new HTTP client evicts the one that has been silent
 * for longest; on a unix socket it waits.
 *
 * A unix socket is restricted to root and, optionally, one group. Both the file mode and the peer's
 * credentials enforce this. We use plain sockets with uv_poll, because libuv's pipes cannot receive
 * every kind of descriptor.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "core/api/types.h"
#include "io/os/loop.h"

enum {
	LOCAL_CLIENTS_MAX = 128, /* further clients wait in the listen queue */
	LOCAL_FDS_MAX = 2,
	LOCAL_IDS = 1 << 30, /* client IDs are below this, and never 0 */
	/* A client's time limit for sending its request, and for reading the answer. */
	LOCAL_TIMEOUT_MS = 5000,
};

/* Where to listen: at a path, or for HTTP at an address. */
struct local_address {
	const char *path; /* the unix socket, or NULL for HTTP */
	uint32_t group;   /* the group that may connect besides root, or 0 for none */
	struct endpoint http;
	/* We are not a member of `group`, so we cannot assign the socket file to it. The file is
	 * then open to everyone, and only the check of peer credentials keeps other users out. */
	bool foreign_group;
};

struct local_client;

struct local_owner {
	/* Delivers a complete request without its length prefix, or the headers of an HTTP request.
	 * The bytes are valid only during the call. The owner may answer now or later. If the
	 * client has already disconnected, local_server_fds() returns false and gone() follows
	 * shortly. */
	void (*asked)(void *arg, uint32_t client, struct bytes request);
	/* The client disconnected before it was answered. This is never called from inside a
	 * local_server_*() call. */
	void (*gone)(void *arg, uint32_t client);
	/* We closed a misbehaving or unauthorised client's connection; `why` is a short reason. */
	void (*refused)(void *arg, const char *why);
};

struct local_server {
	struct loop *loop;
	const struct local_owner *owner;
	void *arg;
	size_t request_max;
	uint32_t group; /* the group that may connect besides root, or 0 */
	bool http;
	uint32_t timeout_ms; /* the clients' time limit, LOCAL_TIMEOUT_MS by default */
	int fd;              /* the listening socket, or -1 */
	uv_poll_t listener;
	bool listening;     /* `listener` is open */
	bool watching;      /* we are polling the listener, because there is room for a client */
	uv_timer_t sweeper; /* enforces the timeouts while there are clients */
	uint32_t next_id, n_clients;
	/* The list of clients; each is freed once libuv has closed its handle. */
	struct local_client *clients;
	char path[108]; /* the unix socket's path; empty for HTTP */
};

/* Starts serving clients. An existing socket at the path is replaced, which is safe because the
 * caller holds the directory's lock, so no other agent can be listening there. */
int local_server_open(struct local_server *server, struct loop *loop,
		      const struct local_address *place, size_t request_max,
		      const struct local_owner *owner, void *arg, struct err *err);
/* Stops listening and removes the socket file. Clients that are connected are still served. */
void local_server_close_listener(struct local_server *server);
/* Removes the socket and starts closing all connections. Clients that are waiting for an answer see
 * the connection close, and can retry once the agent has restarted. The struct must remain valid
 * until loop_done() has returned. */
void local_server_done(struct local_server *server);

/* Gets the file descriptors that the client passed with its request, such as a pod's network
 * namespace. The server closes them together with the client's connection. Returns false if the
 * client has disconnected, even if gone() has not been called yet. */
bool local_server_fds(const struct local_server *server, uint32_t client, int fds[LOCAL_FDS_MAX],
		      size_t *ret_n);
/* Returns true if this HTTP client connected from a loopback address. */
bool local_server_is_loopback(const struct local_server *server, uint32_t client);
/* Returns how many clients are still reading their answer. Each holds a copy of it in memory. */
size_t local_server_answering(const struct local_server *server);
/* Sends a copy of the answer, which must include its length prefix, and then closes the connection.
 * An empty answer just closes it. Does nothing if the client is gone. */
void local_server_answer(struct local_server *server, uint32_t client, struct bytes answer);

/* ---- creating just the listening socket */

/* Creates a non-blocking listening socket, and returns its descriptor or a negative errno.
 * place->path, if set, must fit in a sockaddr_un. */
int local_server_listen(const struct local_address *place, struct err *err);
