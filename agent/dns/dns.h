/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * weft-dns answers the DNS queries of this node's containers, and the host's queries for .weft
 * (docs/internals/networks.md).
 *
 * It never talks to the agent. All its data is in one sorted text file, which the agent replaces on
 * each change (weft/containers.h) and table.c searches in place. answer.c decides how to answer a
 * query, and does no I/O. The C library's resolver parses the messages, and forwards queries for
 * external names (forward.c).
 *
 * A single process answers UDP queries from the table (server.c). It forks for anything that may
 * block: a TCP connection, or a query to another server.
 *
 * Each line of the table has a key, a scope and a value, such as the name, network and address in
 * "db shop 10.32.0.2". A client here is whoever sent a query.
 */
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
};

/* Returns true if the client is allowed to query: it is the host, or is in the pod range. */
bool answer_serves(struct bytes table, const struct ip *client);
/* Decides how to handle a query, and writes the reply. `reply` must be empty, with room for at
 * least 512 bytes. If the answers do not fit, the DNS truncation flag is set. */
enum answer_step answer_query(struct bytes table, const struct query *query, struct writer *reply);

/* ---- forward.c: passing queries for external names to another server */

/* Forwards the query to the host's or Docker's DNS server, as `step` says, and waits for the reply.
 * Returns the reply's length, or 0 if the query failed or the reply exceeds `size`. */
size_t forward_query(const struct query *query, enum answer_step step, uint8_t *reply, size_t size);

/* ---- server.c: the main loop */

/* Answers DNS queries on the two sockets, which must already be bound. Returns only after an
 * error. */
void server_run(int udp, int tcp, const char *table_path);
