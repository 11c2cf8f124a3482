/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Connections between agents, as bytes. Accepts within limits, dials, queues data that the socket
 * cannot take yet, and reports to its owner, who interprets the bytes.
 *
 *   DIALLING --connected--> OPEN --hangup, to be flushed--> DRAINING
 *      |                     |                                 |
 *      +---------------------+------------ (any end) ----------+--> CLOSING --> (freed)
 *
 * DRAINING: queued data is sent, then our side is shut down. Incoming data is discarded, because
 * closing with unread bytes makes the kernel send a reset, which could overtake our last message.
 *
 * A conn belongs to this module and lives until owner->closed() has returned. closed() is called
 * exactly once for each, and never from within another call.
 */
#include <sys/queue.h>

#include "base/bytes.h"
#include "base/err.h"
#include "core/api/types.h"
#include "io/os/loop.h"

/*
 * Holds the accepted connections that have not sent HELLO yet (protocol.md 2.3). When it is full,
 * we close a connection of the address that has the most, so a flood only hurts its sender. If that
 * is a tie, we keep connections that have proved the secret, and then the younger ones.
 */

enum { BACKLOG_MAX = 256 };

struct tcp_conn;

struct tcp_backlog {
	size_t n;
	struct backlog_entry {
		struct tcp_conn *conn;
		uint64_t source;  /* an IPv4 address, or the /64 of an IPv6 address */
		uint16_t n_alike; /* the number of other entries with this source */
		bool trusted;
	} entries[BACKLOG_MAX + 1]; /* the oldest first */
};

/* Returns the conn that must be closed, which may be the new one, or NULL. */
struct tcp_conn *tcp_backlog_enter(struct tcp_backlog *backlog, struct tcp_conn *conn,
				   const struct endpoint *from);
/* These two ignore a conn that is not in the backlog. */
void tcp_backlog_trust(struct tcp_backlog *backlog, const struct tcp_conn *conn);
void tcp_backlog_leave(struct tcp_backlog *backlog, const struct tcp_conn *conn);

enum {
	/* 448: the core's connections, and some that drain */
	TCP_ACCEPTED_MAX = BACKLOG_MAX + 448,
	TCP_USER_TIMEOUT_MS = 10000,
	TCP_UNSENT_MAX = 64 << 10,  /* in the kernel, for one conn; the rest is queued here */
	TCP_QUEUES_MAX = 640 << 10, /* for all conns; above it, the fullest one is closed */
	TCP_TURN_MS = 5,            /* the time slice for one conn in each turn */
	TCP_ACCEPT_MS = 2,          /* the time slice for accepting */
	/* Reads are small, because the time slice is only checked between them. This size holds 64
	 * of the shortest encrypted frames. */
	TCP_READ_MAX = 64 * 23,
};

struct tcp_owner {
	void (*accepted)(void *arg, struct tcp_conn *conn, const struct endpoint *from);
	void (*connected)(void *arg, struct tcp_conn *conn);
	/* Valid during the call. */
	void (*received)(void *arg, struct tcp_conn *conn, struct bytes bytes);
	/* Called once after one or more tcp_send(), when the kernel has taken all bytes. */
	void (*writable)(void *arg, struct tcp_conn *conn);
	/* reason: one clause, never NULL. */
	void (*closed)(void *arg, struct tcp_conn *conn, const char *reason);
	/* An accepted conn is evicted because there are too many; closed() follows. */
	void (*displaced)(void *arg, struct tcp_conn *conn);
};

/* A time slice within one turn of the loop. */
struct tcp_share {
	uint32_t turn;
	struct instant until;
};

struct tcp {
	struct loop *loop;
	const struct tcp_owner *owner;
	void *arg;
	uv_poll_t listener;
	int fd;
	struct ip only_ip;
	LIST_HEAD(, tcp_conn) conns; /* owned, each until it is closed */
	uint8_t *buffer;             /* owned; the bytes just read, of any conn */
	uint32_t n_flagged;          /* conns for which tcp_turn() has something to do */
	uint32_t n_accepted;
	size_t queued; /* bytes, of all conns */
	struct tcp_backlog backlog;
	struct tcp_share accepting;
	uint64_t resume_ms; /* when to accept again after EMFILE, by uv_now(); or 0 */
	bool listening;     /* the listener's handle is not closed */
	bool done;
};

/* Listens on and dials from `only_ip`; none: all addresses. */
void tcp_init(struct tcp *tcp, struct loop *loop, struct ip only_ip, const struct tcp_owner *owner,
	      void *arg);
/* Does nothing if it listens already. Dialling works without it. */
int tcp_listen(struct tcp *tcp, uint16_t port, struct err *err);
/* Accepts no more connections; existing ones stay. */
void tcp_close_listener(struct tcp *tcp);
/* Begins to close everything; owner->closed() is not called any more. The struct must live until
 * loop_done() has returned, then tcp_free(). */
void tcp_done(struct tcp *tcp);
void tcp_free(struct tcp *tcp);

/* Once per turn of the loop. */
void tcp_turn(struct tcp *tcp);

/* Never returns NULL: an immediate failure calls closed(), like a later one. */
struct tcp_conn *tcp_dial(struct tcp *tcp, const struct endpoint *to, void *user);

/* A pointer for the owner's use. */
void tcp_set_user(struct tcp_conn *conn, void *user);
void *tcp_user(const struct tcp_conn *conn);
struct ip tcp_local_ip(const struct tcp_conn *conn);
/* The peer has proved the secret, so the backlog prefers to evict other conns. */
void tcp_trust(struct tcp_conn *conn);
/* The peer is identified: the conn leaves the backlog. */
void tcp_identified(struct tcp_conn *conn);
/* Neither draining nor closing. */
bool tcp_is_open(const struct tcp_conn *conn);

/* Copies the data that the socket cannot take at once. Does nothing on a conn that is not open. */
void tcp_send(struct tcp_conn *conn, struct bytes bytes);
/* Sends queued data for at most drain_ms, then closes; 0: closes at once. May be called again with
 * a shorter time. closed() gets a copy of the reason. */
void tcp_hangup(struct tcp_conn *conn, uint32_t drain_ms, const char *reason);
