/* SPDX-License-Identifier: Apache-2.0 */
/* Forwards a query without blocking. The C library reads /etc/resolv.conf for each query, so
 * containers always use the host's current servers, in their order. Each try has a socket of its
 * own, and so a random source port. */
#include "dns/dns.h"

#include <errno.h>
#include <poll.h>
#include <resolv.h>
#include <sys/param.h>
#include <unistd.h>

#include "weft/containers.h"

enum {
	/* Docker knows its own names at once, and takes longer only if it asks other servers. */
	BRIDGE_MS = 1000,
	/* As in Docker's resolver. musl gives up after 5 s, so the next server must come sooner. */
	HOST_SERVER_MS = 4000,
	SILENT_SERVER_MS = 200,
};

/* The host's servers that have stopped answering, by their position in resolv.conf. Such a server
 * is still asked in its turn, because it may know names that the others do not, but we wait for it
 * only briefly. We keep the socket of an unanswered query, so that a late reply counts too. */
static struct silence {
	bool is_on;
	union forward_server server;
	int fd;
	struct instant kept_until; /* after this, the socket of a newer query replaces `fd` */
} silences[FORWARD_SERVERS_MAX];

static void end_silence(struct silence *silence)
{
	if (silence->is_on)
		close(silence->fd);
	silence->is_on = false;
}

/* Returns NULL for Docker's resolver. */
static struct silence *silence_of(const struct forward *forward, size_t turn)
{
	size_t index = turn % forward->n_servers;
	struct silence *silence;

	if (index < forward->first_of_host)
		return NULL;
	silence = &silences[index - forward->first_of_host];
	if (silence->is_on &&
	    (memcmp(&silence->server, &forward->servers[index], sizeof(silence->server)) != 0 ||
	     poll(&(struct pollfd){ silence->fd, POLLIN }, 1, 0) > 0))
		end_silence(silence);
	silence->server = forward->servers[index];
	return silence;
}

/* Records how the present try has ended. */
static void note_outcome(struct forward *forward, bool is_silent, struct instant now)
{
	struct silence *silence = silence_of(forward, forward->next - 1);

	if (!silence || forward->by_tcp ||
	    (is_silent && silence->is_on && !instant_reached(now, silence->kept_until)))
		return;
	end_silence(silence);
	if (!is_silent)
		return;
	silence->is_on = true;
	silence->fd = forward->socket.fd;
	silence->kept_until = instant_add_ms(now, HOST_SERVER_MS);
	forward->socket.fd = -1;
}

/* Returns how long to wait for the next server. A silent one gets little time only if a better one
 * is still to be asked, and that try is not counted. */
static int plan_try(struct forward *forward)
{
	const struct silence *silence = silence_of(forward, forward->next);

	if (!silence)
		return forward->timeout_ms;
	for (size_t turn = forward->next + 1; silence->is_on && turn < forward->round_end; turn++)
		if (!silence_of(forward, turn)->is_on) {
			forward->tries_left++;
			return SILENT_SERVER_MS;
		}
	return MIN(forward->timeout_ms, HOST_SERVER_MS);
}

static void read_settings(struct forward *forward, const struct query *query)
{
	struct __res_state resolver = { 0 };

	if (res_ninit(&resolver) < 0)
		return;
	for (int i = 0; i < resolver.nscount && i < FORWARD_SERVERS_MAX; i++) {
		/* glibc keeps the address of an IPv6 server in a second list. */
		if (resolver.nsaddr_list[i].sin_family == AF_INET)
			forward->servers[forward->n_servers++].v4 = resolver.nsaddr_list[i];
		else if (resolver._u._ext.nsaddrs[i])
			forward->servers[forward->n_servers++].v6 = *resolver._u._ext.nsaddrs[i];
	}
	forward->next = resolver.options & RES_ROTATE ? query->turn : 0;
	forward->tries_left =
		forward->n_servers * (size_t)(resolver.retry > 0 ? resolver.retry : 1);
	forward->timeout_ms = 1000 * (resolver.retrans > 0 ? resolver.retrans : 1);
	forward->by_tcp |= (resolver.options & RES_USEVC) != 0;
	res_nclose(&resolver);
}

/* Directs the query first to the resolver that Docker runs inside the asking container.
 * plugin/sandbox_dns.c makes that resolver reachable at the container's address, on
 * WEFT_DNS_DOCKER_PORT. */
static void use_docker(struct forward *forward, const struct ip *container)
{
	memmove(forward->servers + 1, forward->servers,
		forward->n_servers * sizeof(*forward->servers));
	forward->servers[0].v4 = (struct sockaddr_in){ AF_INET,
						       htons(WEFT_DNS_DOCKER_PORT),
						       { htonl(ip_last4(container)) } };
	forward->next = 0;
	forward->first_of_host = 1;
	forward->n_servers++;
	forward->tries_left++;
}

void forward_end(struct forward *forward)
{
	if (forward->socket.fd >= 0)
		close(forward->socket.fd);
	forward->socket.fd = -1;
	frame_clear(&forward->frame);
}

static bool ask_server(struct forward *forward, const struct query *query)
{
	const union forward_server *server =
		&forward->servers[forward->next++ % forward->n_servers];
	int type = forward->by_tcp ? SOCK_STREAM : SOCK_DGRAM;
	int fd = socket(server->any.sa_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	/* In TIME_WAIT, one container's connections would use up the host's ports. */
	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){ .l_onoff = 1 },
			 sizeof(struct linger));
	(void)setsockopt(fd, SOL_SOCKET, SO_PRIORITY, &(int){ WEFT_DNS_PRIORITY }, sizeof(int));
	forward->socket = (struct pollfd){ fd, forward->by_tcp ? POLLOUT : POLLIN };
	if (connect(fd, &server->any, sizeof(*server)) < 0 && errno != EINPROGRESS)
		return false;
	if (!forward->by_tcp)
		return send(fd, query->message.data, query->message.len, 0) > 0;
	frame_fill(&forward->frame, query->message);
	return true;
}

static enum progress try_next(struct forward *forward, const struct query *query,
			      struct instant now)
{
	while (forward->tries_left > 0) {
		forward->tries_left--;
		forward_end(forward);
		forward->until = instant_add_ms(now, plan_try(forward));
		if (ask_server(forward, query))
			return PROGRESS_WAITS;
	}
	return PROGRESS_FAILED;
}

enum progress forward_begin(struct forward *forward, const struct query *query,
			    enum answer_step step, struct instant now)
{
	*forward = (struct forward){ .socket.fd = -1, .by_tcp = query->by_tcp };
	read_settings(forward, query);
	if (step == ANSWER_ASK_DOCKER || step == ANSWER_ASK_BRIDGE)
		forward->n_servers = forward->tries_left = 0;
	if (step == ANSWER_ASK_BRIDGE)
		forward->timeout_ms = BRIDGE_MS;
	if (step != ANSWER_ASK_HOST)
		use_docker(forward, &query->client);
	forward->round_end = forward->next + forward->n_servers;
	return try_next(forward, query, now);
}

static bool is_reply_to(struct bytes message, const struct query *query)
{
	return message.len >= NS_HFIXEDSZ && (message.data[2] & 0x80) &&
	       memcmp(message.data, query->message.data, NS_INT16SZ) == 0;
}

static enum progress receive_datagram(struct forward *forward, const struct query *query)
{
	uint8_t data[NS_MAXMSG];
	ssize_t len = recv(forward->socket.fd, data, sizeof(data), 0);

	if (len < 0)
		return errno == EAGAIN ? PROGRESS_WAITS : PROGRESS_FAILED;
	if (!is_reply_to((struct bytes){ data, (size_t)len }, query))
		return PROGRESS_WAITS;
	frame_fill(&forward->frame, (struct bytes){ data, (size_t)len });
	return PROGRESS_DONE;
}

static enum progress talk_by_tcp(struct forward *forward)
{
	enum progress progress;

	if (forward->socket.events == POLLIN)
		return frame_read(&forward->frame, forward->socket.fd, NS_MAXMSG);
	progress = frame_write(&forward->frame, forward->socket.fd);
	if (progress != PROGRESS_DONE)
		return progress;
	frame_clear(&forward->frame);
	forward->socket.events = POLLIN;
	return PROGRESS_WAITS;
}

/* As in the C library, these codes mean that another server might know better. */
static bool is_final(struct bytes reply, const struct query *query)
{
	unsigned code = is_reply_to(reply, query) ? reply.data[3] & 0xf : ns_r_servfail;

	return code != ns_r_servfail && code != ns_r_notimpl && code != ns_r_refused;
}

enum progress forward_continue(struct forward *forward, const struct query *query, bool is_ready,
			       struct instant now)
{
	enum progress progress = PROGRESS_WAITS;

	if (is_ready)
		progress = forward->by_tcp ? talk_by_tcp(forward)
					   : receive_datagram(forward, query);
	if (progress == PROGRESS_WAITS && !instant_reached(now, forward->until))
		return PROGRESS_WAITS;
	note_outcome(forward, progress == PROGRESS_WAITS, now);
	if (progress == PROGRESS_DONE && is_final(frame_message(&forward->frame), query))
		return PROGRESS_DONE;
	return try_next(forward, query, now);
}
