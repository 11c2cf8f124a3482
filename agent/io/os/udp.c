/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives the datagrams that probe the paths between nodes. */
#include "io/os/udp.h"

#include <errno.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/array.h"
#include "core/api/datagram.h"
#include "io/os/sockaddr.h"

enum {
	READS_PER_TURN = 256,
	/* If READS_PER_TURN reads take longer than this, the agent is short of CPU time. We then
	 * flag the following datagrams as `backlog`, so that their delay is not blamed on the
	 * network. */
	SLOW_TURN_NS = 100 * 1000 * 1000,
	UDP_HEADER = 8,
	/* The size of the socket's buffers, which is a limit and not an allocation. Datagrams for a
	 * dead host occupy the send buffer for 3 s while they wait for ARP. A small buffer would
	 * fill up, and probes to healthy nodes would be lost. */
	QUEUE_BYTES = 4 << 20,
	ZEROS = 1024,
	/* The SO_PRIORITY of our sockets. To stop local users from forging VXLAN packets, Weft's
	 * nftables rules drop packets to the tunnel's port unless they have a priority that takes
	 * privileges to set. */
	PRIVILEGED = 0x10,
};

union pktinfo_buffer {
	struct cmsghdr align;
	uint8_t b[CMSG_SPACE(sizeof(struct in6_pktinfo))];
};

static bool receive_datagram(struct udp *udp)
{
	uint8_t head[UDP_HEAD_MAX];
	struct sockaddr_storage from;
	union pktinfo_buffer control;
	struct msghdr message = { .msg_name = &from,
				  .msg_namelen = sizeof(from),
				  .msg_iov = &(struct iovec){ head, sizeof(head) },
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = sizeof(control) };
	ssize_t got = recvmsg(udp->fd, &message, MSG_TRUNC);
	struct udp_datagram datagram;
	struct in_pktinfo info;

	if (got < 0)
		return false;
	datagram = (struct udp_datagram){
		.remote = sockaddr_to_endpoint((struct sockaddr *)&from),
		.head = { head, got < UDP_HEAD_MAX ? (size_t)got : UDP_HEAD_MAX },
		.len = (size_t)got,
		.backlog = udp->backlog,
	};
	if (message.msg_controllen >= CMSG_LEN(sizeof(info))) {
		memcpy(&info, control.b + CMSG_LEN(0), sizeof(info));
		datagram.ifindex = (uint32_t)info.ipi_ifindex;
	}
	udp->received(udp->arg, &datagram);
	return true;
}

static void on_readable(void *arg)
{
	struct udp *udp = arg;
	uint64_t begun = uv_hrtime();
	int n = 0;

	while (n < READS_PER_TURN && receive_datagram(udp))
		n++;
	udp->backlog = n == READS_PER_TURN && uv_hrtime() - begun > SLOW_TURN_NS;
}

static int set_option(int fd, int level, int name, int value)
{
	return setsockopt(fd, level, name, &value, sizeof(value));
}

static int filter_by_cookie(int fd, uint32_t cookie)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, UDP_HEADER),
		BPF_STMT(BPF_ALU | BPF_AND | BPF_K, DATAGRAM_COOKIE_MASK),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, cookie, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	struct sock_fprog program;

	memset(&program, 0, sizeof(program));
	program.len = ARRAY_SIZE(code);
	program.filter = code;
	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program));
}

/* udp_send() changes the socket's flow hash to spread probes over parallel links. The kernel gives
 * a socket such a hash only when it connects, so we connect and disconnect once. */
static void make_flow_hash(int fd)
{
	struct sockaddr_in self = { AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };

	(void)connect(fd, (struct sockaddr *)&self, sizeof(self));
	(void)connect(fd, &(struct sockaddr){ AF_UNSPEC }, sizeof(self));
}

int udp_open(struct udp *udp, struct loop *loop, uint32_t cookie, struct err *err)
{
	struct endpoint at = { .ip_len = udp->six ? 16 : 4, .port = udp->port };
	struct sockaddr_storage any;
	socklen_t len = sockaddr_of_endpoint(&at, &any);
	int fd = socket(any.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), result;

	if (fd < 0)
		return err_set(err, errno, "open a UDP socket");
	if (udp->six)
		(void)set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
	else
		make_flow_hash(fd);
	(void)set_option(fd, SOL_SOCKET, SO_PRIORITY, PRIVILEGED);
	/* These fail in a user namespace, in which case we keep the default buffer sizes. */
	(void)set_option(fd, SOL_SOCKET, SO_RCVBUFFORCE, QUEUE_BYTES);
	(void)set_option(fd, SOL_SOCKET, SO_SNDBUFFORCE, QUEUE_BYTES);
	if (filter_by_cookie(fd, cookie) < 0 || set_option(fd, IPPROTO_IP, IP_PKTINFO, 1) < 0 ||
	    set_option(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE) < 0 ||
	    bind(fd, (const struct sockaddr *)&any, len) < 0)
		result = err_set(err, errno, "listen on UDP port %u", udp->port);
	else
		result = loop_watch_init(loop, &udp->watch, fd, on_readable, udp, err);
	if (result < 0)
		close(fd);
	udp->fd = result < 0 ? -1 : fd;
	return result;
}

static size_t put_source(union pktinfo_buffer *control, const struct udp_datagram *datagram)
{
	struct in_pktinfo four = { .ipi_ifindex = (int)datagram->ifindex,
				   .ipi_spec_dst.s_addr = htonl(ip_to4(&datagram->local)) };

	if (datagram->local.len == 16) {
		control->align.cmsg_len = CMSG_LEN(sizeof(struct in6_pktinfo));
		control->align.cmsg_level = IPPROTO_IPV6;
		control->align.cmsg_type = IPV6_PKTINFO;
		memcpy(control->b + CMSG_LEN(0), datagram->local.b, 16);
	} else {
		control->align.cmsg_len = CMSG_LEN(sizeof(four));
		control->align.cmsg_level = IPPROTO_IP;
		control->align.cmsg_type = IP_PKTINFO;
		memcpy(control->b + CMSG_LEN(0), &four, sizeof(four));
	}
	return control->align.cmsg_len;
}

static void send_datagram(int fd, const struct udp_datagram *datagram)
{
	struct sockaddr_storage to;
	union pktinfo_buffer control = { .b = { 0 } };
	uint8_t zeros[ZEROS] = { 0 };
	struct iovec parts[1 + (UINT16_MAX + 1) / ZEROS] = {
		{ (void *)(uintptr_t)datagram->head.data,
		  datagram->head.len < datagram->len ? datagram->head.len : datagram->len }
	};
	struct msghdr message = { .msg_name = &to,
				  .msg_namelen = sockaddr_of_endpoint(&datagram->remote, &to),
				  .msg_iov = parts,
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = put_source(&control, datagram) };

	if (datagram->len > UINT16_MAX)
		return;
	for (size_t at = datagram->head.len; at < datagram->len; at += ZEROS) {
		size_t left = datagram->len - at;

		parts[message.msg_iovlen++] = (struct iovec){ zeros, left < ZEROS ? left : ZEROS };
	}
	(void)sendmsg(fd, &message, 0);
}

/* SO_CNX_ADVICE picks a new flow hash, from which VXLAN derives its outer source port. Successive
 * probes can thus take different links of a bond or ECMP group, while the hosts' firewalls still
 * see a single flow. */
void udp_send(struct udp *udp, const struct udp_datagram *datagram)
{
	(void)set_option(udp->fd, SOL_SOCKET, SO_CNX_ADVICE, 1);
	send_datagram(udp->fd, datagram);
}

void udp_send_like_wireguard(struct udp *udp, const struct udp_datagram *datagram)
{
	(void)set_option(udp->fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DONT);
	if (datagram->ttl)
		(void)set_option(udp->fd, IPPROTO_IP, IP_TTL, datagram->ttl);
	send_datagram(udp->fd, datagram);
	if (datagram->ttl)
		(void)set_option(udp->fd, IPPROTO_IP, IP_TTL, -1);
	(void)set_option(udp->fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE);
}

void udp_send_like_vxlan(const struct udp_datagram *datagram)
{
	int family = datagram->remote.ip_len == 16 ? AF_INET6 : AF_INET;
	int fd = socket(family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return;
	(void)set_option(fd, SOL_SOCKET, SO_PRIORITY, PRIVILEGED);
	(void)set_option(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_DONT);
	send_datagram(fd, datagram);
	close(fd);
}

void udp_close(struct udp *udp)
{
	loop_watch_close(&udp->watch);
	close(udp->fd);
}
