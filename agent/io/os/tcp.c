/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Manages the TCP connections between agents. tcp.h has a diagram of their states.
 *
 * Until a peer has sent its HELLO, its connection is in the backlog, a limited list from which new
 * connections can evict it. A draining connection is sending its remaining data before it closes.
 *
 * Accepting, and reading from each connection, get a short time slice in each turn, so that no peer
 * can monopolise the agent.
 */
#include "io/os/tcp.h"

#include <assert.h>
#include <errno.h>
#include <linux/in6.h> /* must follow the C library's headers */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <malloc.h>

#include "base/fsm.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/types.h"
#include "io/os/sockaddr.h"

/* ---- creating sockets */

/*
 * These functions create the sockets for listening and connecting. Each returns a non-blocking
 * socket or a negative errno.
 */

/* This MSS keeps packets within 1280 bytes, even with IPv6. Connections must work in a network that
 * silently drops large packets, so that the agents can report that fault. */
static const int segment_max = 1220;

/* Creates a socket for the address family of `at`, and binds it to `at` if `do_bind` is set. */
static int open_socket(struct endpoint at, bool do_bind)
{
	bool six = at.ip_len == 16;
	int fd = socket(six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int yes = 1, no = 0, stable = IPV6_PREFER_SRC_PUBLIC, result;
	struct sockaddr_storage address;

	if (fd < 0)
		return -errno;
	/* After a restart, the old process's connections may still be in TIME_WAIT on our port,
	 * which would make bind() fail. */
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment_max, sizeof(segment_max));
	if (six) {
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof(no));
		/* Peers remember our source address in order to connect to us later, so avoid
		 * temporary privacy addresses, which expire (RFC 5014). */
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &stable, sizeof(stable));
	}
	sockaddr_of_endpoint(&at, &address);
	if (!do_bind || bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0)
		return fd;
	result = -errno;
	close(fd);
	return result;
}

/* Without `only_ip`, binds to all addresses, of both families if the host has IPv6. */
static int tcp_socket_listener(struct ip only_ip, uint16_t port)
{
	int fd;

	if (only_ip.len > 0)
		return open_socket(endpoint_at(only_ip, port), true);
	fd = open_socket((struct endpoint){ .ip_len = 16, .port = port }, true);
	if (fd == -EAFNOSUPPORT || fd == -EADDRNOTAVAIL)
		fd = open_socket((struct endpoint){ .ip_len = 4, .port = port }, true);
	return fd;
}

/* ---- connections that have not sent HELLO yet */

static size_t position_of(const struct tcp_backlog *backlog, const struct tcp_conn *conn)
{
	size_t i = 0;

	while (i < backlog->n && backlog->entries[i].conn != conn)
		i++;
	return i;
}

static bool has_reserved_place(const struct backlog_entry *entry)
{
	return entry->is_of_member && entry->n_alike < BACKLOG_RESERVED;
}

static bool goes_before(const struct backlog_entry *younger, const struct backlog_entry *older)
{
	if (has_reserved_place(younger) != has_reserved_place(older))
		return has_reserved_place(older);
	if (younger->n_alike != older->n_alike)
		return younger->n_alike > older->n_alike;
	return older->trusted && !younger->trusted;
}

struct tcp_conn *tcp_backlog_enter(struct tcp_backlog *backlog, struct tcp_conn *conn,
				   const struct endpoint *from, bool is_of_member)
{
	struct reader r = reader_of((struct bytes){ from->ip, from->ip_len });
	struct backlog_entry entry = { conn, reader_be(&r, from->ip_len == 4 ? 4 : 8),
				       .is_of_member = is_of_member };
	const struct backlog_entry *victim = backlog->entries;

	for (size_t i = 0; i < backlog->n; i++)
		if (backlog->entries[i].source == entry.source)
			entry.n_alike = ++backlog->entries[i].n_alike;
	backlog->entries[backlog->n++] = entry;
	if (backlog->n <= BACKLOG_MAX)
		return NULL;
	for (size_t i = 1; i < backlog->n; i++)
		if (goes_before(&backlog->entries[i], victim))
			victim = &backlog->entries[i];
	conn = victim->conn;
	tcp_backlog_leave(backlog, conn);
	return conn;
}

void tcp_backlog_trust(struct tcp_backlog *backlog, const struct tcp_conn *conn)
{
	size_t at = position_of(backlog, conn);

	if (at < backlog->n)
		backlog->entries[at].trusted = true;
}

void tcp_backlog_leave(struct tcp_backlog *backlog, const struct tcp_conn *conn)
{
	size_t at = position_of(backlog, conn);
	uint64_t source;

	if (at == backlog->n)
		return;
	source = backlog->entries[at].source;
	VEC_REMOVE(backlog->entries, backlog->n, at);
	for (size_t i = 0; i < backlog->n; i++)
		if (backlog->entries[i].source == source)
			backlog->entries[i].n_alike--;
}

/* ---- the state of a connection */

enum { BACKLOG = 1024, REASON_MAX = 160 };

enum conn_state { CONN_DIALLING, CONN_OPEN, CONN_DRAINING, CONN_CLOSING, CONN_STATE_COUNT };

static const unsigned may_become[CONN_STATE_COUNT] = {
	[CONN_DIALLING] = MAY(CONN_OPEN) | MAY(CONN_CLOSING),
	[CONN_OPEN] = MAY(CONN_DRAINING) | MAY(CONN_CLOSING),
	[CONN_DRAINING] = MAY(CONN_CLOSING),
	[CONN_CLOSING] = 0,
};

struct queue {
	uint8_t *data; /* the queued bytes, which this struct owns */
	size_t len, cap;
};

struct tcp_conn {
	struct tcp *tcp;
	LIST_ENTRY(tcp_conn) list; /* links this connection into tcp->conns */
	void *user;
	enum conn_state state;
	bool accepted;
	bool reported;      /* the owner knows about this connection, and must get closed() */
	bool owes_writable; /* call the owner's writable() once all queued data is sent */
	bool paused;        /* reading has used up its time slice in this loop iteration */
	bool flagged;       /* tcp_turn() must check `owes_writable` and `paused` */
	struct tcp_share reading;
	struct queue waiting; /* data to send after libuv has finished its current write */
	size_t queued;        /* the number of unsent bytes, in `waiting` and in libuv */
	uint8_t handles;      /* the number of libuv handles that are still open */
	uv_tcp_t tcp_handle;
	uv_timer_t drain;
	uv_connect_t connect;
	uv_shutdown_t shutdown;
	char reason[REASON_MAX];
};

struct sending {
	uv_write_t request;
	struct queue bytes;
};

/* Returns true when a time slice is used up. The first call in each turn starts the slice. */
static bool share_is_spent(struct tcp_share *share, const struct loop *loop, int64_t length_ms)
{
	struct instant now = loop_now();

	if (share->turn != loop->turns || share->until.ms == 0)
		*share = (struct tcp_share){ loop->turns, instant_add_ms(now, length_ms) };
	return instant_reached(now, share->until);
}

/* ---- connection lifecycle */

static void note_reason(struct tcp_conn *conn, const char *reason)
{
	if (!conn->reason[0]) /* keep the first reason, which is the root cause */
		snprintf(conn->reason, sizeof(conn->reason), "%s", reason);
}

static void set_flag(struct tcp_conn *conn)
{
	if (!conn->flagged)
		conn->tcp->n_flagged++;
	conn->flagged = true;
	loop_soon(conn->tcp->loop);
}

static void clear_flag(struct tcp_conn *conn)
{
	if (conn->flagged)
		conn->tcp->n_flagged--;
	conn->flagged = false;
}

static void on_closed(uv_handle_t *handle)
{
	struct tcp_conn *conn = handle->data;
	struct tcp *tcp = conn->tcp;

	if (--conn->handles > 0)
		return;
	loop_begin_task(tcp->loop, "closing a connection to a peer");
	if (!tcp->done && conn->reported)
		tcp->owner->closed(tcp->arg, conn, conn->reason);
	LIST_REMOVE(conn, list);
	free(conn);
}

static void conn_close(struct tcp_conn *conn, const char *reason)
{
	if (conn->state == CONN_CLOSING)
		return;
	note_reason(conn, reason);
	STATE_MOVE(may_become, conn->state, CONN_CLOSING);
	clear_flag(conn);
	tcp_identified(conn);
	conn->tcp->queued -= conn->queued;
	conn->queued = 0;
	free(conn->waiting.data);
	conn->waiting = (struct queue){ 0 };
	if (conn->accepted)
		conn->tcp->n_accepted--;
	uv_close((uv_handle_t *)&conn->tcp_handle, on_closed);
	uv_close((uv_handle_t *)&conn->drain, on_closed);
}

static struct tcp_conn *conn_new(struct tcp *tcp, enum conn_state state)
{
	struct tcp_conn *conn = xcalloc(1, sizeof(*conn));

	conn->tcp = tcp;
	conn->state = state;
	LIST_INSERT_HEAD(&tcp->conns, conn, list);
	uv_tcp_init(&tcp->loop->uv, &conn->tcp_handle);
	uv_timer_init(&tcp->loop->uv, &conn->drain);
	conn->tcp_handle.data = conn->drain.data = conn;
	conn->handles = 2;
	return conn;
}

static void set_options(struct tcp_conn *conn)
{
	unsigned timeout_ms = TCP_USER_TIMEOUT_MS, unsent = TCP_UNSENT_MAX;
	uv_os_fd_t fd;

	uv_tcp_nodelay(&conn->tcp_handle, 1);
	if (uv_fileno((uv_handle_t *)&conn->tcp_handle, &fd) != 0)
		return;
	/* Have the kernel close the connection if data that we send stays unacknowledged for too
	 * long. We can ignore a failure to set this option, because the agent's protocol also
	 * detects a dead peer by its silence, only later. */
	(void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof(timeout_ms));
	/* Without this limit, the kernel buffers megabytes for a peer that does not read, and
	 * charges them to our memory. */
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof(unsent));
}

/* ---- receiving data */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
	struct tcp_conn *conn = handle->data;

	/* Connections can share a buffer, because libuv calls on_read() right after each read. */
	(void)suggested;
	*ret = uv_buf_init((char *)conn->tcp->buffer, TCP_READ_MAX);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
	struct tcp_conn *conn = stream->data;
	struct tcp *tcp = conn->tcp;

	loop_begin_task(tcp->loop, "handling messages from a peer");
	if (n < 0) {
		conn_close(conn, n == UV_EOF ? "closed by the other side" : uv_strerror((int)n));
		return;
	}
	if (conn->state != CONN_OPEN || n == 0)
		return;
	(void)share_is_spent(&conn->reading, tcp->loop, TCP_TURN_MS);
	tcp->owner->received(tcp->arg, conn,
			     (struct bytes){ .data = (const uint8_t *)buf->base,
					     .len = (size_t)n });
	if (conn->state == CONN_OPEN && share_is_spent(&conn->reading, tcp->loop, TCP_TURN_MS)) {
		uv_read_stop(stream);
		conn->paused = true;
		set_flag(conn);
	}
}

static void conn_read(struct tcp_conn *conn)
{
	int result = uv_read_start((uv_stream_t *)&conn->tcp_handle, on_alloc, on_read);

	if (result < 0)
		conn_close(conn, uv_strerror(result));
}

/* ---- sending and queueing data */

static void write_waiting(struct tcp_conn *conn);

static void on_written(uv_write_t *request, int status)
{
	struct sending *sending = request->data;
	struct tcp_conn *conn = request->handle->data;
	size_t len = sending->bytes.len;

	loop_begin_task(conn->tcp->loop, "sending to a peer");
	free(sending->bytes.data);
	free(sending);
	if (status < 0)
		conn_close(conn, uv_strerror(status));
	if (conn->state == CONN_CLOSING)
		return;
	conn->queued -= len;
	conn->tcp->queued -= len;
	if (conn->queued == 0)
		set_flag(conn);
	write_waiting(conn);
}

/* Passes all waiting bytes to libuv in one write request. A request per message would use more
 * memory than small messages themselves. */
static void write_waiting(struct tcp_conn *conn)
{
	uv_buf_t buf = uv_buf_init((char *)conn->waiting.data, (unsigned)conn->waiting.len);
	struct sending *sending;
	int result;

	if (buf.len == 0)
		return;
	sending = xmalloc(sizeof(*sending));
	sending->bytes = conn->waiting;
	sending->request.data = sending;
	result = uv_write(&sending->request, (uv_stream_t *)&conn->tcp_handle, &buf, 1, on_written);
	if (result < 0) {
		free(sending);
		conn_close(conn, uv_strerror(result));
	}
	conn->waiting = (struct queue){ 0 };
}

static void close_slowest(struct tcp *tcp)
{
	struct tcp_conn *slowest = LIST_FIRST(&tcp->conns);

	for (struct tcp_conn *conn = slowest; conn; conn = LIST_NEXT(conn, list))
		if (conn->queued > slowest->queued)
			slowest = conn;
	conn_close(slowest, "it does not read what we send");
	/* Return the freed queue to the operating system. The remaining queues are growing and will
	 * not fit into the gap that it leaves in the heap, so it would stay resident but unused. */
	malloc_trim(0);
}

static void queue_bytes(struct tcp_conn *conn, struct bytes rest)
{
	struct queue *waiting = &conn->waiting;

	waiting->data =
		vec_append(waiting->data, &waiting->len, &waiting->cap, rest.data, rest.len);
	conn->queued += rest.len;
	conn->tcp->queued += rest.len;
	if (conn->queued == rest.len)
		write_waiting(conn);
	while (conn->tcp->queued > TCP_QUEUES_MAX)
		close_slowest(conn->tcp);
}

void tcp_send(struct tcp_conn *conn, struct bytes bytes)
{
	uv_buf_t buf = uv_buf_init((char *)(uintptr_t)bytes.data, (unsigned)bytes.len);
	int sent;

	if (conn->state != CONN_OPEN || bytes.len == 0)
		return;
	sent = conn->queued ? 0 : uv_try_write((uv_stream_t *)&conn->tcp_handle, &buf, 1);
	if (sent < 0 && sent != UV_EAGAIN) {
		conn_close(conn, uv_strerror(sent));
		return;
	}
	if (sent < 0)
		sent = 0;
	if ((size_t)sent < bytes.len)
		queue_bytes(conn, (struct bytes){ .data = bytes.data + sent,
						  .len = bytes.len - (size_t)sent });
	if (conn->state != CONN_OPEN)
		return;
	conn->owes_writable = true;
	if (conn->queued == 0)
		set_flag(conn);
}

/* ---- closing connections */

static void on_drained(uv_timer_t *timer)
{
	conn_close(timer->data, "");
}

static void on_shut(uv_shutdown_t *request, int status)
{
	struct tcp_conn *conn = request->handle->data;

	/* Our side of the connection is now shut down. Unless that failed, keep the socket open
	 * until the peer closes it or the drain timer fires, so that the peer can read our last
	 * message. */
	if (status < 0 && status != UV_ECANCELED)
		conn_close(conn, uv_strerror(status));
}

void tcp_hangup(struct tcp_conn *conn, uint32_t drain_ms, const char *reason)
{
	note_reason(conn, reason);
	if (drain_ms == 0 || conn->state == CONN_DIALLING) {
		conn_close(conn, reason);
		return;
	}
	if (conn->state != CONN_OPEN)
		return;
	STATE_MOVE(may_become, conn->state, CONN_DRAINING);
	uv_update_time(&conn->tcp->loop->uv);
	uv_timer_start(&conn->drain, on_drained, drain_ms, 0);
	if (conn->paused)
		conn_read(conn);
	conn->paused = conn->owes_writable = false;
	write_waiting(conn);
	if (conn->state == CONN_DRAINING &&
	    uv_shutdown(&conn->shutdown, (uv_stream_t *)&conn->tcp_handle, on_shut) < 0)
		conn_close(conn, reason);
}

/* ---- outgoing connections */

static void on_connected(uv_connect_t *request, int status)
{
	struct tcp_conn *conn = request->handle->data;

	loop_begin_task(conn->tcp->loop, "connecting to a peer");
	if (conn->state != CONN_DIALLING)
		return;
	if (status < 0) {
		conn_close(conn, uv_strerror(status));
		return;
	}
	STATE_MOVE(may_become, conn->state, CONN_OPEN);
	set_options(conn);
	conn_read(conn);
	if (conn->state == CONN_OPEN)
		conn->tcp->owner->connected(conn->tcp->arg, conn);
}

struct tcp_conn *tcp_dial(struct tcp *tcp, const struct endpoint *to, void *user)
{
	struct tcp_conn *conn = conn_new(tcp, CONN_DIALLING);
	struct sockaddr_storage address;
	bool bound = tcp->only_ip.len > 0;
	int result = open_socket(bound ? endpoint_at(tcp->only_ip, 0) : *to, bound);

	conn->user = user;
	conn->reported = true;
	sockaddr_of_endpoint(to, &address);
	if (result >= 0)
		result = uv_tcp_open(&conn->tcp_handle, result);
	if (result == 0)
		result = uv_tcp_connect(&conn->connect, &conn->tcp_handle,
					(const struct sockaddr *)&address, on_connected);
	if (result < 0)
		conn_close(conn, uv_strerror(result));
	return conn;
}

/* ---- incoming connections */

/* Makes room for a new connection by closing the oldest incoming one that is draining. A peer that
 * we reject after its HELLO has already left the backlog, and cannot be evicted from there. By
 * keeping such connections open, it could otherwise use up all slots for incoming connections and
 * lock other peers out. */
static void close_oldest_draining(struct tcp *tcp)
{
	struct tcp_conn *oldest = NULL;

	for (struct tcp_conn *conn = LIST_FIRST(&tcp->conns); conn; conn = LIST_NEXT(conn, list))
		if (conn->accepted && conn->state == CONN_DRAINING)
			oldest = conn;
	if (oldest)
		conn_close(oldest, "");
}

static void accept_conn(struct tcp *tcp, int fd)
{
	struct tcp_conn *conn = conn_new(tcp, CONN_OPEN), *displaced;
	struct sockaddr_storage address = { 0 };
	int len = sizeof(address);
	struct endpoint from = { 0 };

	conn->accepted = true;
	tcp->n_accepted++;
	if (uv_tcp_open(&conn->tcp_handle, fd) == 0 &&
	    uv_tcp_getpeername(&conn->tcp_handle, (struct sockaddr *)&address, &len) == 0)
		from = sockaddr_to_endpoint((struct sockaddr *)&address);
	if (from.ip_len == 0) {
		conn_close(conn, "");
		return;
	}
	set_options(conn);
	conn->reported = true;
	tcp->owner->accepted(tcp->arg, conn, &from);
	if (conn->state != CONN_OPEN)
		return;
	if (tcp->n_accepted > TCP_ACCEPTED_MAX)
		close_oldest_draining(tcp);
	displaced = tcp->n_accepted > TCP_ACCEPTED_MAX
			    ? conn
			    : tcp_backlog_enter(&tcp->backlog, conn, &from,
						tcp->owner->is_member(tcp->arg, &from));
	if (displaced) {
		tcp->owner->displaced(tcp->arg, displaced);
		conn_close(displaced, "too many connections");
	}
	if (conn->state == CONN_OPEN)
		conn_read(conn);
}

/* Accepts connections until this turn's time slice is used up. We avoid uv_listen(), which keeps
 * accepting for as long as connections arrive, so that a flood would starve the rest of the agent.
 * It can also loop for ever when we run out of descriptors. */
static void on_connection(uv_poll_t *handle, int status, int events)
{
	struct tcp *tcp = handle->data;
	int fd = 0;

	(void)status, (void)events;
	loop_begin_task(tcp->loop, "accepting connections from peers");
	while (tcp->listening && !share_is_spent(&tcp->accepting, tcp->loop, TCP_ACCEPT_MS) &&
	       (fd = accept4(tcp->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0)
		accept_conn(tcp, fd);
	if (fd < 0 && (errno == EMFILE || errno == ENFILE)) {
		uv_poll_stop(handle);
		tcp->resume_ms = uv_now(handle->loop) + 100;
	}
}

void tcp_init(struct tcp *tcp, struct loop *loop, struct ip only_ip, const struct tcp_owner *owner,
	      void *arg)
{
	*tcp = (struct tcp){ .loop = loop, .owner = owner, .arg = arg, .only_ip = only_ip };
	tcp->buffer = xmalloc(TCP_READ_MAX);
	tcp->listener.data = tcp;
}

int tcp_listen(struct tcp *tcp, uint16_t port, struct err *err)
{
	int error;

	if (tcp->listening)
		return 0;
	tcp->fd = tcp_socket_listener(tcp->only_ip, port);
	error = tcp->fd < 0 ? -tcp->fd : listen(tcp->fd, BACKLOG) < 0 ? errno : 0;
	if (error && tcp->fd >= 0)
		close(tcp->fd);
	if (error)
		return err_set(err, error, "listen on TCP port %u for peers", port);
	if (uv_poll_init(&tcp->loop->uv, &tcp->listener, tcp->fd) < 0)
		abort(); /* cannot fail with a new socket and a new handle */
	tcp->listening = true;
	return uv_poll_start(&tcp->listener, UV_READABLE, on_connection);
}

void tcp_close_listener(struct tcp *tcp)
{
	if (!tcp->listening)
		return;
	uv_close((uv_handle_t *)&tcp->listener, NULL);
	close(tcp->fd);
	tcp->listening = false;
}

void tcp_done(struct tcp *tcp)
{
	tcp->done = true;
	tcp_close_listener(tcp);
	for (struct tcp_conn *conn = LIST_FIRST(&tcp->conns); conn; conn = LIST_NEXT(conn, list))
		conn_close(conn, "the agent stops");
}

void tcp_free(struct tcp *tcp)
{
	assert(LIST_EMPTY(&tcp->conns));
	free(tcp->buffer);
	tcp->buffer = NULL;
}

/* ---- work deferred to the end of each event loop iteration */

static void settle_conn(struct tcp_conn *conn)
{
	struct tcp *tcp = conn->tcp;

	clear_flag(conn);
	if (conn->paused) {
		conn->paused = false;
		conn_read(conn);
	}
	if (conn->state == CONN_OPEN && conn->owes_writable && conn->queued == 0) {
		conn->owes_writable = false;
		tcp->owner->writable(tcp->arg, conn);
	}
}

void tcp_turn(struct tcp *tcp)
{
	if (tcp->listening && tcp->resume_ms && uv_now(&tcp->loop->uv) >= tcp->resume_ms) {
		tcp->resume_ms = 0;
		uv_poll_start(&tcp->listener, UV_READABLE, on_connection);
	}
	/* The callbacks may open and close connections during this loop. That is safe, because new
	 * connections are inserted at the head, and closed ones are freed later by libuv's
	 * callbacks. */
	for (struct tcp_conn *conn = LIST_FIRST(&tcp->conns); conn && tcp->n_flagged > 0;
	     conn = LIST_NEXT(conn, list))
		if (conn->flagged)
			settle_conn(conn);
}

/* ---- accessors */

void tcp_set_user(struct tcp_conn *conn, void *user)
{
	conn->user = user;
}

void *tcp_user(const struct tcp_conn *conn)
{
	return conn->user;
}

void tcp_trust(struct tcp_conn *conn)
{
	tcp_backlog_trust(&conn->tcp->backlog, conn);
}

void tcp_identified(struct tcp_conn *conn)
{
	tcp_backlog_leave(&conn->tcp->backlog, conn);
}

bool tcp_is_open(const struct tcp_conn *conn)
{
	return conn->state == CONN_OPEN;
}

struct ip tcp_local_ip(const struct tcp_conn *conn)
{
	struct sockaddr_storage address = { 0 };
	struct endpoint local;

	(void)uv_tcp_getsockname(&conn->tcp_handle, (struct sockaddr *)&address,
				 &(int){ sizeof(address) });
	local = sockaddr_to_endpoint((struct sockaddr *)&address);
	return endpoint_ip(&local);
}
