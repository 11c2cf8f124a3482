/* SPDX-License-Identifier: Apache-2.0 */
/* Serves clients such as weftctl and the CNI plugin, on a unix socket or over HTTP. Each connection
 * carries one request and one answer. We read the request (CLIENT_READING), pass it to the owner
 * (CLIENT_ASKED), and send the answer (CLIENT_ANSWERING). The owner is the module that opened the
 * server and supplied its callbacks. */
#include "io/os/local_server.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "io/os/sockaddr.h"
#include "weft/fds.h"

/* ---- the listening socket */

enum { BACKLOG = 512 };

/* Removes a socket left by an earlier agent. Fails if any other type of file is at that path. */
static int remove_old_socket(const char *path, struct err *err)
{
	struct stat stat;

	if (lstat(path, &stat) < 0)
		return errno == ENOENT ? 0 : err_set(err, errno, "check '%s'", path);
	if (!S_ISSOCK(stat.st_mode))
		return err_set(err, EEXIST, "create the socket '%s': another file is there", path);
	return unlink(path) < 0 ? err_set(err, errno, "remove '%s'", path) : 0;
}

/* Sets mode 0600 before bind() creates the file, and grants the group access afterwards. Group
 * members may be refused for a moment, but there is no window in which other users can connect. */
static int bind_path(int fd, const struct local_address *place, struct err *err)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int result = remove_old_socket(place->path, err);

	if (result < 0)
		return result;
	memcpy(address.sun_path, place->path, strlen(place->path) + 1);
	if (fchmod(fd, 0600) < 0 ||
	    bind(fd, (const struct sockaddr *)&address, sizeof(address)) < 0)
		return err_set(err, errno, "create the socket '%s'", place->path);
	if (!place->group)
		return 0;
	if (!place->foreign_group && chown(place->path, (uid_t)-1, place->group) < 0)
		return err_set(err, errno,
			       "assign the socket '%s' to group %u (weftd must be a member)",
			       place->path, place->group);
	if (chmod(place->path, place->foreign_group ? 0666 : 0660) < 0)
		return err_set(err, errno, "open the socket '%s' to group %u", place->path,
			       place->group);
	return 0;
}

static int bind_http(int fd, const struct endpoint *at, struct err *err)
{
	struct sockaddr_storage address;
	socklen_t len = sockaddr_of_endpoint(at, &address);
	char text[TEXT_ENDPOINT_MAX];
	int on = 1;

	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, (const struct sockaddr *)&address, len) == 0)
		return 0;
	text_endpoint(text, at->ip, at->ip_len, at->port);
	return err_set(err, errno, "listen for HTTP at %s", text);
}

int local_server_listen(const struct local_address *place, struct err *err)
{
	int family = place->path ? AF_UNIX : place->http.ip_len == 16 ? AF_INET6 : AF_INET;
	int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int result;

	if (fd < 0)
		return err_set(err, errno, "create a socket");
	result = place->path ? bind_path(fd, place, err) : bind_http(fd, &place->http, err);
	if (result == 0 && listen(fd, BACKLOG) < 0)
		result = err_set(err, errno, "listen");
	if (result == 0)
		return fd;
	close(fd);
	return result;
}

/* ---- the state of a client's connection */

enum {
	LENGTH_SIZE = 4,
	FIRST_BUFFER_SIZE = 2048, /* most requests fit into this buffer */
	SWEEP_MS = 1000,
};

enum client_state { CLIENT_READING, CLIENT_ASKED, CLIENT_ANSWERING, CLIENT_CLOSING };

struct local_client {
	struct local_server *server;
	struct local_client *next, **link;
	uint32_t id;
	enum client_state state;
	int fd;
	uv_poll_t poll;
	int64_t until_ms; /* the deadline for receiving the request or sending the answer */
	int fds[LOCAL_FDS_MAX];
	size_t n_fds;
	uint8_t *data; /* an allocated buffer, first for the request and later for the answer */
	size_t len, cap;
	size_t sent; /* how many bytes of the answer have been sent */
};

static void on_client(uv_poll_t *handle, int status, int events);
static void on_connection(uv_poll_t *handle, int status, int events);

static int64_t now_ms(const struct local_server *server)
{
	return (int64_t)uv_now(&server->loop->uv);
}

/* ---- client lifecycle */

static void close_fds(struct local_client *client)
{
	for (size_t i = 0; i < client->n_fds; i++)
		close(client->fds[i]);
	client->n_fds = 0;
}

static void on_closed(uv_handle_t *handle)
{
	struct local_client *client = handle->data;

	*client->link = client->next;
	if (client->next)
		client->next->link = client->link;
	free(client->data);
	free(client);
}

/* Chooses the client to evict when the server is full: the one that has been connected longest
 * without a complete request. Returns NULL if there is none. Clients of a unix socket are never
 * evicted: they are trusted, and on a busy host the CNI plugin may be slow to send its request. */
static struct local_client *slowest(const struct local_server *server)
{
	struct local_client *found = NULL;

	if (!server->http)
		return NULL;
	for (struct local_client *client = server->clients; client; client = client->next)
		if (client->state == CLIENT_READING) /* the last match in the list is the oldest */
			found = client;
	return found;
}

static void watch_listener(struct local_server *server)
{
	bool space = server->listening &&
		     (server->n_clients < LOCAL_CLIENTS_MAX || slowest(server));

	if (space && !server->watching)
		uv_poll_start(&server->listener, UV_READABLE, on_connection);
	else if (!space && server->watching)
		uv_poll_stop(&server->listener);
	server->watching = space;
}

static void client_close(struct local_client *client)
{
	struct local_server *server = client->server;

	if (client->state == CLIENT_CLOSING)
		return;
	client->state = CLIENT_CLOSING;
	uv_close((uv_handle_t *)&client->poll, on_closed);
	close(client->fd);
	close_fds(client);
	server->n_clients--;
	watch_listener(server);
}

static void client_refuse(struct local_client *client, const char *why)
{
	struct local_server *server = client->server;

	client_close(client);
	server->owner->refused(server->arg, why);
}

static void on_sweep(uv_timer_t *timer)
{
	struct local_server *server = timer->data;
	int64_t at_ms = now_ms(server);

	loop_begin_task(server->loop, "closing slow local clients");
	for (struct local_client *client = server->clients; client; client = client->next) {
		if (client->state == CLIENT_READING && at_ms >= client->until_ms)
			client_refuse(client, "no complete request in time");
		else if (client->state == CLIENT_ANSWERING && at_ms >= client->until_ms)
			client_refuse(client, "it did not read the answer in time");
	}
	watch_listener(server);
	if (server->n_clients == 0 && server->watching)
		uv_timer_stop(timer);
}

static void start_sweeping(struct local_server *server)
{
	if (!uv_is_active((uv_handle_t *)&server->sweeper))
		uv_timer_start(&server->sweeper, on_sweep, SWEEP_MS, SWEEP_MS);
}

static struct local_client *find_client(const struct local_server *server, uint32_t id)
{
	for (struct local_client *client = server->clients; client; client = client->next)
		if (client->id == id && client->state != CLIENT_CLOSING)
			return client;
	return NULL;
}

static bool is_ready(const struct local_client *client, short events)
{
	struct pollfd pollfd = { .fd = client->fd, .events = events };

	return poll(&pollfd, 1, 0) == 1;
}

/* ---- accepting connections */

static bool may_ask(const struct local_server *server, int fd)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	if (server->http)
		return true;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) < 0)
		return false;
	return peer.uid == 0 || peer.uid == geteuid() ||
	       (server->group != 0 && peer.gid == server->group);
}

bool local_server_is_loopback(const struct local_server *server, uint32_t id)
{
	const struct local_client *client = find_client(server, id);
	struct sockaddr_storage address = { 0 };
	socklen_t len = sizeof(address);
	struct endpoint peer;

	if (!client || getpeername(client->fd, (struct sockaddr *)&address, &len) < 0)
		return false;
	peer = sockaddr_to_endpoint((struct sockaddr *)&address);
	return peer.ip_len == 4 ? peer.ip[0] == IN_LOOPBACKNET
				: memcmp(peer.ip, &in6addr_loopback, sizeof(peer.ip)) == 0;
}

static uint32_t new_id(struct local_server *server)
{
	do
		server->next_id = (server->next_id + 1) % LOCAL_IDS;
	while (server->next_id == 0 || find_client(server, server->next_id));
	return server->next_id;
}

static void read_request(struct local_client *client);

static void accept_client(struct local_server *server, int fd)
{
	struct local_client *client = xcalloc(1, sizeof(*client));

	client->server = server;
	client->id = new_id(server);
	client->fd = fd;
	client->state = CLIENT_READING;
	client->until_ms = now_ms(server) + server->timeout_ms;
	if (uv_poll_init(&server->loop->uv, &client->poll, fd) < 0) {
		close(fd);
		free(client);
		return;
	}
	client->poll.data = client;
	client->next = server->clients;
	client->link = &server->clients;
	if (client->next)
		client->next->link = &client->next;
	server->clients = client;
	server->n_clients++;
	start_sweeping(server);
	watch_listener(server);
	uv_poll_start(&client->poll, UV_READABLE, on_client);
	if (!server->http)
		read_request(client); /* the request has usually arrived already */
}

/* If the server is full, evicts a client that has not sent its request; legitimate clients send
 * theirs immediately. Returns false if there is still no room. */
static bool evict_if_full(struct local_server *server)
{
	struct local_client *client;

	if (server->n_clients < LOCAL_CLIENTS_MAX)
		return true;
	client = slowest(server);
	if (!client || is_ready(client, POLLIN)) /* its request has just arrived */
		return false;
	client_refuse(client, "it has sent no request, and other clients are waiting");
	return true;
}

static void on_connection(uv_poll_t *handle, int status, int events)
{
	struct local_server *server = handle->data;
	int fd;

	loop_begin_task(server->loop, "accepting local clients");
	(void)status;
	(void)events;
	if (!evict_if_full(server)) {
		watch_listener(server);
		return;
	}
	fd = accept4(server->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fd < 0 && (errno == EAGAIN || errno == EINTR || errno == ECONNABORTED))
		return;
	if (fd < 0) { /* probably out of descriptors; pause until the timer fires */
		uv_poll_stop(&server->listener);
		server->watching = false;
		start_sweeping(server);
		return;
	}
	if (may_ask(server, fd)) {
		accept_client(server, fd);
		return;
	}
	close(fd);
	server->owner->refused(server->arg, server->group ? "neither root nor in the socket's group"
							  : "not root");
}

/* ---- reading a client's request */

/* Returns the number of bytes read, 0 at the end of the stream, or -errno. */
static ssize_t read_client(struct local_client *client, uint8_t *data, size_t size)
{
	bool lost;
	ssize_t n = fds_receive(client->fd, (struct iovec){ data, size }, client->fds,
				&client->n_fds, LOCAL_FDS_MAX, &lost);

	return n < 0 ? -errno : lost ? -E2BIG : n;
}

static void asked(struct local_client *client)
{
	struct local_server *server = client->server;
	/* Take the request out of client->data. The owner may answer from within the callback,
	 * which stores the answer in that field. */
	uint8_t *data = client->data;
	size_t skip = server->http ? 0 : LENGTH_SIZE;
	struct bytes request = { .data = data + skip, .len = client->len - skip };

	client->data = NULL;
	client->len = client->cap = 0;
	client->state = CLIENT_ASKED;
	/* From now on, more data or a hang-up means that the client has given up waiting. */
	uv_poll_start(&client->poll, UV_READABLE | UV_DISCONNECT, on_client);
	server->owner->asked(server->arg, client->id, request);
	free(data);
}

static void check_http_head(struct local_client *client)
{
	if (client->len > client->server->request_max)
		client_refuse(client, "an HTTP request of invalid length");
	else if (memmem(client->data, client->len, "\r\n\r\n", 4))
		asked(client);
}

static void check_request(struct local_client *client)
{
	struct reader body = reader_of((struct bytes){ client->data, client->len });
	size_t len = reader_be32(&body);

	if (body.broken) /* the length field is not complete yet */
		return;
	if (len == 0 || len > client->server->request_max)
		client_refuse(client, "a request of invalid length");
	else if (body.left > len)
		client_refuse(client, "more than one request");
	else if (body.left == len)
		asked(client);
}

static void read_request(struct local_client *client)
{
	ssize_t n;

	/* Grow the buffer only as data arrives, so that a false length prefix wastes no memory. */
	if (client->len == client->cap) {
		client->cap = client->cap ? 2 * client->cap : FIRST_BUFFER_SIZE;
		client->data = xrealloc(client->data, client->cap, 1);
	}
	n = read_client(client, client->data + client->len, client->cap - client->len);
	if (n == -EAGAIN || n == -EINTR)
		return;
	if (n == -E2BIG) {
		client_refuse(client, "more than two file descriptors");
		return;
	}
	if (n <= 0) {
		client_close(client); /* the client left without completing a request */
		return;
	}
	client->len += (size_t)n;
	if (client->server->http)
		check_http_head(client);
	else
		check_request(client);
}

static void notice_leaving(struct local_client *client)
{
	struct local_server *server = client->server;
	uint32_t id = client->id;
	uint8_t byte;
	ssize_t n = read_client(client, &byte, 1);

	if (n == -EAGAIN || n == -EINTR)
		return;
	client_close(client);
	server->owner->gone(server->arg, id);
}

/* ---- sending the answer */

static void send_answer(struct local_client *client)
{
	while (client->sent < client->len) {
		ssize_t n = send(client->fd, client->data + client->sent,
				 client->len - client->sent, MSG_DONTWAIT | MSG_NOSIGNAL);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && errno == EAGAIN) {
			close_fds(client); /* release the request's descriptors before we wait */
			uv_poll_start(&client->poll, UV_WRITABLE, on_client);
			return;
		}
		if (n < 0)
			break; /* the client has disconnected */
		client->sent += (size_t)n;
		client->until_ms = now_ms(client->server) + client->server->timeout_ms;
	}
	client_close(client);
}

void local_server_answer(struct local_server *server, uint32_t id, struct bytes answer)
{
	struct local_client *client = find_client(server, id);

	if (!client)
		return;
	assert(client->state == CLIENT_ASKED);
	client->state = CLIENT_ANSWERING;
	client->until_ms = now_ms(server) + server->timeout_ms;
	if (answer.len > 0)
		client->data = xmemdup(answer.data, answer.len);
	client->len = client->cap = answer.len;
	send_answer(client);
}

size_t local_server_answering(const struct local_server *server)
{
	size_t n = 0;

	for (const struct local_client *client = server->clients; client; client = client->next)
		n += client->state == CLIENT_ANSWERING;
	return n;
}

bool local_server_fds(const struct local_server *server, uint32_t id, int fds[LOCAL_FDS_MAX],
		      size_t *ret_n)
{
	const struct local_client *client = find_client(server, id);

	/* Check for a disconnect that the event loop has not seen yet. poll() reports one even with
	 * an empty event mask. */
	if (!client || is_ready(client, 0))
		return false;
	memcpy(fds, client->fds, sizeof(client->fds));
	*ret_n = client->n_fds;
	return true;
}

static void on_client(uv_poll_t *handle, int status, int events)
{
	struct local_client *client = handle->data;

	(void)status; /* the next read or write reports any error */
	(void)events;
	loop_begin_task(client->server->loop, "serving a local client");
	if (client->state == CLIENT_READING)
		read_request(client);
	else if (client->state == CLIENT_ASKED)
		notice_leaving(client);
	else if (client->state == CLIENT_ANSWERING)
		send_answer(client);
}

/* ---- opening and closing the server */

int local_server_open(struct local_server *server, struct loop *loop,
		      const struct local_address *place, size_t request_max,
		      const struct local_owner *owner, void *arg, struct err *err)
{
	*server = (struct local_server){
		.loop = loop,
		.owner = owner,
		.arg = arg,
		.fd = -1,
		.group = place->group,
		.http = !place->path,
		.request_max = request_max,
		.timeout_ms = LOCAL_TIMEOUT_MS,
	};
	if (place->path && strlen(place->path) >= sizeof(server->path))
		return err_set(err, ENAMETOOLONG, "create the socket '%s'", place->path);
	if (place->path)
		strcpy(server->path, place->path);
	server->fd = local_server_listen(place, err);
	if (server->fd < 0)
		return server->fd;
	if (uv_poll_init(&loop->uv, &server->listener, server->fd) < 0) {
		close(server->fd);
		server->fd = -1;
		return err_set(err, EBADF, "watch the socket");
	}
	uv_timer_init(&loop->uv, &server->sweeper);
	server->listener.data = server->sweeper.data = server;
	server->listening = true;
	watch_listener(server);
	return 0;
}

void local_server_close_listener(struct local_server *server)
{
	if (!server->listening)
		return;
	if (server->path[0])
		unlink(server->path);
	server->listening = server->watching = false;
	uv_close((uv_handle_t *)&server->listener, NULL);
	close(server->fd);
	server->fd = -1;
}

void local_server_done(struct local_server *server)
{
	local_server_close_listener(server);
	for (struct local_client *client = server->clients; client; client = client->next)
		client_close(client);
	uv_close((uv_handle_t *)&server->sweeper, NULL);
}
