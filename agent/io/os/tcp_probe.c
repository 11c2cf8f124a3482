/* SPDX-License-Identifier: Apache-2.0 */
/* The sockets with which core/route/path_tcp.c tests whether a path carries TCP. */
#include "io/os/tcp_probe.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* Two segments in one write pass the NIC's segmentation offload. Jumbo ones would cost too much. */
enum { SEGMENTS = 2, SEGMENT_MAX = 1460, SWEEP_MS = 3000 };

static struct sockaddr_in address_of(uint32_t ip, uint16_t port)
{
	return (struct sockaddr_in){ AF_INET, htons(port), { htonl(ip) } };
}

/* Such a socket closes with a reset, so that nothing stays in the kernel. */
static int bind_socket(int fd, uint32_t ip, uint16_t port)
{
	struct sockaddr_in own = address_of(ip, port);

	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &(int){ port != 0 }, sizeof(int));
	(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){ 1 }, sizeof(struct linger));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &(int){ SEGMENT_MAX }, sizeof(int));
	return bind(fd, (struct sockaddr *)&own, sizeof(own));
}

static void close_idle(void *arg)
{
	struct tcp_probes *probes = arg;

	for (size_t i = probes->n; i-- > 0;) {
		if (probes->items[i].idle) {
			close(probes->items[i].fd);
			probes->items[i] = probes->items[--probes->n];
		}
		probes->items[i].idle = true;
	}
	if (probes->n)
		loop_timer_start(&probes->sweep, SWEEP_MS);
}

/* The listener drops everything. Without it, the first of the two SYNs would get a reset. */
int tcp_probes_open(struct tcp_probes *probes, struct loop *loop, uint16_t port, struct err *err)
{
	struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
	struct sock_fprog program = { 1, &drop };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), result;

	if (fd < 0)
		return err_set(err, errno, "open a TCP socket");
	if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program)) < 0 ||
	    bind_socket(fd, INADDR_ANY, port) < 0 || listen(fd, 1) < 0) {
		result = err_set(err, errno, "listen at TCP port %u", port);
		close(fd);
		return result;
	}
	probes->fd = fd;
	loop_timer_init(loop, &probes->sweep, close_idle, probes);
	return 0;
}

void tcp_probes_close(struct tcp_probes *probes)
{
	while (probes->n)
		close(probes->items[--probes->n].fd);
	close(probes->fd);
}

struct tcp_probe *tcp_probe_find(struct tcp_probes *probes, struct tcp_probe want)
{
	for (struct tcp_probe *probe = probes->items; probe < probes->items + probes->n; probe++)
		if (probe->peer_ip == want.peer_ip && probe->peer_port == want.peer_port &&
		    probe->number == want.number) {
			probe->idle = false;
			return probe;
		}
	return NULL;
}

struct tcp_probe *tcp_probe_connect(struct tcp_probes *probes, struct tcp_probe want)
{
	struct sockaddr_in peer = address_of(want.peer_ip, want.peer_port), own = { 0 };
	struct tcp_probe *known = tcp_probe_find(probes, want);

	/* Peers' requests get only half of the places, so they cannot stop our own tests. */
	if (known || probes->n >= (want.own_port ? TCP_PROBES_MAX / 2 : TCP_PROBES_MAX))
		return known;
	want.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (want.fd < 0)
		return NULL;
	if (bind_socket(want.fd, want.own_ip, want.own_port) < 0 ||
	    getsockname(want.fd, (struct sockaddr *)&own, &(socklen_t){ sizeof(own) }) < 0 ||
	    (connect(want.fd, (struct sockaddr *)&peer, sizeof(peer)) && errno != EINPROGRESS)) {
		close(want.fd);
		return NULL;
	}
	want.own_port = ntohs(own.sin_port);
	loop_timer_start_if_idle(&probes->sweep, SWEEP_MS);
	probes->items[probes->n] = want;
	return &probes->items[probes->n++];
}

/* A firewall's rejection counts as an answer: it shows that our segment has arrived. */
bool tcp_probe_advance(struct tcp_probe *probe)
{
	static const uint8_t zeros[SEGMENTS * SEGMENT_MAX];
	int size = 0, unacked = 0;

	if (!probe->written) {
		(void)getsockopt(probe->fd, IPPROTO_TCP, TCP_MAXSEG, &size,
				 &(socklen_t){ sizeof(size) });
		size = size < SEGMENT_MAX ? size : SEGMENT_MAX;
		if (send(probe->fd, zeros, SEGMENTS * (size_t)size, MSG_NOSIGNAL) < 0)
			return errno != EAGAIN;
		probe->written = true;
	}
	return ioctl(probe->fd, SIOCOUTQ, &unacked) < 0 || unacked == 0;
}
