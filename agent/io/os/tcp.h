/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Manages the TCP connections between agents. It accepts a limited number of connections, opens
 * outgoing ones, and queues data that a socket cannot take yet. Received bytes are passed to the
 * owner, which interprets them.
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
 * we close a connection from the address that has the most, so a flood hurts only its sender. In a
 * tie, we prefer to keep peers that have proved they know the cluster secret, and then newer
 * connections.
 *
 * A flood from hundreds of addresses would still push out a distant peer before its first message
 * arrives. A member's address therefore has a few places that only other members can take.
 */

enum { BACKLOG_MAX = 256, BACKLOG_RESERVED = 4 };

struct tcp_conn;

struct tcp_backlog {
	size_t n;
	struct backlog_entry {
		struct tcp_conn *conn;
		uint64_t source;  /* an IPv4 address, or the /64 of an IPv6 address */
		uint16_t n_alike; /* the number of other entries with this source */
		bool trusted;
		bool is_of_member;  /* the source is the address of a member */
	} entries[BACKLOG_MAX + 1]; /* the connections, oldest first */
};

/* Adds a connection. If the backlog is full, returns the connection to close, which may be the new
 * one. Otherwise returns NULL. */
struct tcp_conn *tcp_backlog_enter(struct tcp_backlog *backlog, struct tcp_conn *conn,
				   const struct endpoint *from, bool is_of_member);
/* tcp_backlog_trust() records that the peer knows the cluster secret. tcp_backlog_leave() removes a
 * connection from the backlog. Both ignore a connection that is not in the backlog. */
void tcp_backlog_trust(struct tcp_backlog *backlog, const struct tcp_conn *conn);
void tcp_backlog_leave(struct tcp_backlog *backlog, const struct tcp_conn *conn);

enum {
	/* The most incoming connections that may be open at once: BACKLOG_MAX whose peers have not
	 * identified themselves yet, plus 448 that are established or draining. */
	TCP_ACCEPTED_MAX = BACKLOG_MAX + 448,
	TCP_USER_TIMEOUT_MS = 10000,
	/* The most unsent bytes that the kernel buffers per connection. We queue the rest. */
	TCP_UNSENT_MAX = 64 << 10,
	/* If the send queues of all connections together exceed this many bytes, we close the
	 * connection with the longest queue. */
	TCP_QUEUES_MAX = 640 << 10,
	TCP_TURN_MS = 5,   /* the time for reading from one connection in each loop iteration */
	TCP_ACCEPT_MS = 2, /* the time for accepting connections in each loop iteration */
	/* The size of one read. We check TCP_TURN_MS only between reads, so a large read full of
	 * tiny messages could keep us busy far beyond that limit. The shortest encrypted frame has
	 * 23 bytes, so this size yields at most 64 frames. */
	TCP_READ_MAX = 64 * 23,
};

struct tcp_owner {
	void (*accepted)(void *arg, struct tcp_conn *conn, const struct endpoint *from);
	void (*connected)(void *arg, struct tcp_conn *conn);
	/* Data has arrived. The bytes are valid only during the call. */
	void (*received)(void *arg, struct tcp_conn *conn, struct bytes bytes);
	/* Called once after one or more tcp_send(), when the kernel has taken all bytes. */
	void (*writable)(void *arg, struct tcp_conn *conn);
	/* The connection has closed. `reason` is a short explanation, never NULL. */
	void (*closed)(void *arg, struct tcp_conn *conn, const char *reason);
	/* An incoming connection was evicted because there are too many. closed() follows. */
	void (*displaced)(void *arg, struct tcp_conn *conn);
	/* Whether a member of the cluster has this address. */
	bool (*is_member)(void *arg, const struct endpoint *from);
};

/* Limits the time that an activity may take in one iteration (turn) of the event loop. */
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
	LIST_HEAD(, tcp_conn) conns; /* all connections; each is freed once it has closed */
	uint8_t *buffer;             /* the read buffer that all connections share */
	uint32_t n_flagged;          /* the number of connections for which tcp_turn() has work */
	uint32_t n_accepted;
	size_t queued; /* the bytes queued on all connections together */
	struct tcp_backlog backlog;
	struct tcp_share accepting;
	uint64_t resume_ms; /* the uv_now() time at which to resume accepting after EMFILE, or 0 */
	bool listening;     /* `listener` is open */
	bool done;
};

/* If `only_ip` is set, we listen on and connect from that address only. */
void tcp_init(struct tcp *tcp, struct loop *loop, struct ip only_ip, const struct tcp_owner *owner,
	      void *arg);
/* Starts listening, unless we already are. Outgoing connections work without a listener. */
int tcp_listen(struct tcp *tcp, uint16_t port, struct err *err);
/* Stops accepting connections. Existing connections stay open. */
void tcp_close_listener(struct tcp *tcp);
/* Starts closing all connections, without calling owner->closed(). The struct must remain valid
 * until loop_done() has returned; call tcp_free() after that. */
void tcp_done(struct tcp *tcp);
void tcp_free(struct tcp *tcp);

/* Does the work that was deferred for each connection, and resumes accepting connections after a
 * shortage of file descriptors. Call this once per iteration of the event loop. */
void tcp_turn(struct tcp *tcp);

/* Opens a connection. Never returns NULL: even an immediate failure is reported by closed(). */
struct tcp_conn *tcp_dial(struct tcp *tcp, const struct endpoint *to, void *user);

/* These store and retrieve an opaque pointer that the owner associates with a connection. */
void tcp_set_user(struct tcp_conn *conn, void *user);
void *tcp_user(const struct tcp_conn *conn);
struct ip tcp_local_ip(const struct tcp_conn *conn);
/* Records that the peer knows the cluster secret, so the backlog prefers to evict others. */
void tcp_trust(struct tcp_conn *conn);
/* Records that the peer has identified itself, which removes the connection from the backlog. */
void tcp_identified(struct tcp_conn *conn);
/* Returns true if the connection is established, and neither draining nor closing. */
bool tcp_is_open(const struct tcp_conn *conn);

/* Sends the bytes, and queues a copy of whatever the socket cannot take yet. Does nothing unless
 * the connection is open. */
void tcp_send(struct tcp_conn *conn, struct bytes bytes);
/* Sends queued data for at most drain_ms, and then closes the connection. A drain_ms of 0 closes it
 * immediately, even if it is already draining. closed() gets a copy of `reason`. */
void tcp_hangup(struct tcp_conn *conn, uint32_t drain_ms, const char *reason);
