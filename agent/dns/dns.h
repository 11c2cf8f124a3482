/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-dns answers the DNS queries of this node's containers, and the host's queries for .weft
 * (docs/internals/networks.md).
 *
 * It never talks to the agent. All its data is in one sorted text file, which the agent replaces on
 * each change (weft/containers.h) and table.c searches in place. answer.c decides how to answer a
 * query, and does no I/O. The C library's resolver parses the messages. forward.c passes queries
 * for external names on to another server.
 *
 * A single process serves all clients, and never blocks (server.c). No client can keep it from the
 * others: each gets only a share of the queries that may wait at once, and the agent's nftables
 * rules limit the rate at which a container's queries reach the socket.
 *
 * Each line of the table has a key, a scope and a value, such as the name, network and address in
 * "db shop 10.32.0.2". A client here is whoever sent a query.
 */
#include <netinet/in.h>
#include <poll.h>

#include "base/bytes.h"
#include "core/api/types.h"

/* ---- table.c: searching the table of names */

enum { TABLE_WORD_SIZE = 512 };

struct table_row {
	char scope[TABLE_WORD_SIZE], value[TABLE_WORD_SIZE];
};

/* Returns the lines with this key, and with this scope unless it is NULL. */
struct reader table_find(struct bytes table, const char *key, const char *scope);
/* Reads the next line from a result of table_find(). Returns false at the end. */
bool table_next(struct reader *lines, struct table_row *ret);

/* ---- answer.c: deciding how to answer a query */

struct query {
	struct ip client;
	struct bytes message;
	bool by_tcp;
	uint32_t turn; /* offset for the round-robin order of a name's addresses */
};

enum answer_step {
	ANSWER_IGNORE,
	ANSWER_REPLY,
	/* With the following results, `reply` holds a SERVFAIL to send if the next step fails. */
	ANSWER_LATER, /* retry shortly: the agent has not added this client to the table yet */
	ANSWER_ASK_HOST,
	ANSWER_ASK_DOCKER,
	ANSWER_ASK_BOTH, /* Docker, and then the host's servers */
	/* `reply` holds our answer, which yields to Docker's if answer_is_from_bridge(). */
	ANSWER_ASK_BRIDGE,
};

/* Returns true if the client is allowed to query: it is the host, or is in the pod range. */
bool answer_serves(struct bytes table, const struct ip *client);
/* Decides how to handle a query, and writes the reply. `reply` must be empty, with room for at
 * least 512 bytes. If the answers do not fit, the DNS truncation flag is set. */
enum answer_step answer_query(struct bytes table, const struct query *query, struct writer *reply);
/* Returns true if this reply of Docker's resolver is about a container on a bridge. */
bool answer_is_from_bridge(struct bytes table, struct bytes reply);

/* ---- frame.c: DNS messages over TCP */

enum progress { PROGRESS_WAITS, PROGRESS_DONE, PROGRESS_FAILED };

/* A message with its length before it. A zeroed frame is empty. */
struct frame {
	uint8_t *data; /* owned */
	size_t len;
	size_t done; /* the number of bytes read or written so far */
};

void frame_clear(struct frame *frame);
void frame_fill(struct frame *frame, struct bytes message);
struct bytes frame_message(const struct frame *frame);
/* Call these whenever the socket is ready, for as long as they return PROGRESS_WAITS. Reading
 * begins with an empty frame, and fails if the message has more than `max` bytes. */
enum progress frame_read(struct frame *frame, int fd, size_t max);
enum progress frame_write(struct frame *frame, int fd);

/* ---- forward.c: passing queries for external names to another server */

enum { FORWARD_SERVERS_MAX = 3 };

struct forward {
	struct pollfd socket; /* what the present try waits for; `fd` is -1 if there is none */
	struct instant until; /* when the present try ends */
	struct frame frame;   /* after PROGRESS_DONE, the reply */
	union forward_server {
		struct sockaddr any;
		struct sockaddr_in v4;
		struct sockaddr_in6 v6;
	} servers[1 + FORWARD_SERVERS_MAX];
	size_t n_servers, tries_left;
	size_t first_of_host; /* 1 if servers[0] is Docker's resolver, or else 0 */
	size_t next;          /* the server for the next try, modulo n_servers */
	size_t round_end;     /* the value of `next` when each server has been asked once */
	int timeout_ms;
	bool by_tcp;
};

/* Sends the query to the host's or Docker's DNS server, as `step` says. While the result is
 * PROGRESS_WAITS, call forward_continue() when `socket` is ready or `until` has come. In any case,
 * call forward_end() afterwards. */
enum progress forward_begin(struct forward *forward, const struct query *query,
			    enum answer_step step, struct instant now);
enum progress forward_continue(struct forward *forward, const struct query *query, bool is_ready,
			       struct instant now);
void forward_end(struct forward *forward);

/* ---- server.c: the main loop */

/* Answers DNS queries on the two sockets, which must already be bound. Returns only after an
 * error. */
void server_run(int udp, int tcp, const char *table_path);
