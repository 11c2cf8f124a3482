/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Serves local clients: one connection carries one request and one answer. On a unix socket both
 * start with their length (proto/local.proto). Over HTTP, for probes, a request ends with an empty
 * line. This module moves bytes and descriptors; their meaning is the owner's business.
 *
 *   READING --whole request---> ASKED --answer--> ANSWERING --> (closed)
 *      |                          |
 *      +-- 5 s, too long, ... ----+-- the client leaves --> (closed)
 *
 * When the server is full, a new HTTP client evicts the one that has been silent
 * for longest; on a unix socket it waits.
 *
 * On a unix socket only root may ask, or root and one group. The socket's mode and the peer's
 * credentials are both checked. Raw sockets under uv_poll, because libuv's pipes cannot receive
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
	LOCAL_IDS = 1 << 30,     /* clients' numbers are below this; 0 is none */
	LOCAL_TIMEOUT_MS = 5000, /* to send the request, and again to read the answer */
};

/* Where to listen: at a path, or for HTTP at an address. */
struct local_address {
	const char *path; /* NULL: over HTTP */
	uint32_t group;   /* this group may connect too; 0: only root */
	struct endpoint http;
	/* We are not in the group, and so cannot give it the file. Anybody can then connect, and
	 * the check of the peer's credentials alone keeps other users out. */
	bool foreign_group;
};

struct local_client;

struct local_owner {
	/* A complete request without its length, or the head of an HTTP request; valid during the
	 * call. The owner answers or closes it, now or later. The client may have hung up already:
	 * local_server_fds() knows at once, gone() is called soon. */
	void (*asked)(void *arg, uint32_t client, struct bytes request);
	/* The client left before it was answered. Never called from within a call of the owner. */
	void (*gone)(void *arg, uint32_t client);
	/* A client broke a rule, and its connection was closed; `why` is one clause. */
	void (*refused)(void *arg, const char *why);
};

struct local_server {
	struct loop *loop;
	const struct local_owner *owner;
	void *arg;
	size_t request_max;
	uint32_t group; /* as in struct local_address */
	bool http;
	uint32_t timeout_ms; /* LOCAL_TIMEOUT_MS */
	int fd;              /* -1: not open */
	uv_poll_t listener;
	bool listening;     /* the handle is not closed */
	bool watching;      /* we poll the listener, because another client fits */
	uv_timer_t sweeper; /* runs while there are clients */
	uint32_t next_id, n_clients;
	struct local_client *clients; /* owned, each until its handle is closed */
	char path[108];               /* empty: HTTP */
};

/* Replaces a socket at the path: the caller holds the lock of its directory, so no agent listens
 * there. Clients are served as soon as this returns. */
int local_server_open(struct local_server *server, struct loop *loop,
		      const struct local_address *place, size_t request_max,
		      const struct local_owner *owner, void *arg, struct err *err);
/* Removes the socket; connected clients are still served. */
void local_server_close_listener(struct local_server *server);
/* The same, and begins to close everything. Waiting clients see the connection close and ask the
 * next agent. The struct must live until loop_done() has returned. */
void local_server_done(struct local_server *server);

/* The descriptors that came with the request, in order; they belong to the client and are closed
 * with it. Returns false if the client is gone, or has hung up and gone() follows. */
bool local_server_fds(const struct local_server *server, uint32_t client, int fds[LOCAL_FDS_MAX],
		      size_t *ret_n);
/* Over HTTP: did this client connect from a loopback address? */
bool local_server_is_loopback(const struct local_server *server, uint32_t client);
/* The clients that have not taken their whole answer yet; the server holds a copy of each. */
size_t local_server_answering(const struct local_server *server);
/* Sends a complete answer, which starts with its length; copied. Then closes the client. Does
 * nothing if the client is gone. An empty answer closes it at once. */
void local_server_answer(struct local_server *server, uint32_t client, struct bytes answer);

/* ---- the listening socket alone, with the rights of its file */

/* Returns a non-blocking descriptor. The place's path must fit a sockaddr_un. */
int local_server_listen(const struct local_address *place, struct err *err);
