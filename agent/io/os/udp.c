/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and receives the datagrams that probe the paths between nodes. */
#include "io/os/udp.h"

#include <errno.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
	READS_PER_TURN = 256,
	UDP_HEADER = 8,
	/* This is a limit, not an allocation. Datagrams for a dead host wait 3 s for ARP, and count
	 * against it. */
	QUEUE_BYTES = 4 << 20,
	ZEROS = 1024,
};

union pktinfo_buffer {
	struct cmsghdr align;
	uint8_t b[CMSG_SPACE(sizeof(struct in_pktinfo))];
};

static bool receive_datagram(struct udp *udp)
{
	uint8_t head[UDP_HEAD_MAX];
	struct sockaddr_in from;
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
	if (message.msg_controllen < CMSG_LEN(sizeof(info)))
		return true;
	memcpy(&info, control.b + CMSG_LEN(0), sizeof(info));
	datagram = (struct udp_datagram){
		.from_ip = ntohl(from.sin_addr.s_addr),
		.to_ip = ntohl(info.ipi_addr.s_addr),
		.ifindex = (uint32_t)info.ipi_ifindex,
		.head = { head, got < UDP_HEAD_MAX ? (size_t)got : UDP_HEAD_MAX },
		.len = (size_t)got,
	};
	udp->received(udp->arg, &datagram);
	return true;
}

static void on_readable(void *arg)
{
	for (int i = 0; i < READS_PER_TURN && receive_datagram(arg); i++)
		continue;
}

static int set_option(int fd, int level, int name, int value)
{
	return setsockopt(fd, level, name, &value, sizeof(value));
}

static int filter_by_key(int fd, uint64_t key)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, UDP_HEADER),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)(key >> 32), 0, 3),
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, UDP_HEADER + 4),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, (uint32_t)key, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
		BPF_STMT(BPF_RET | BPF_K, 0),
	};
	struct sock_fprog program;

	memset(&program, 0, sizeof(program));
	program.len = sizeof(code) / sizeof(code[0]);
	program.filter = code;
	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof(program));
}

/* A socket that was once connected has a flow hash of its own, and udp_change_flow() needs one. */
static void make_flow_hash(int fd)
{
	struct sockaddr_in self = { AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };

	(void)connect(fd, (struct sockaddr *)&self, sizeof(self));
	(void)connect(fd, &(struct sockaddr){ AF_UNSPEC }, sizeof(self));
}

void udp_change_flow(struct udp *udp)
{
	(void)set_option(udp->fd, SOL_SOCKET, SO_CNX_ADVICE, 1);
}

int udp_open(struct udp *udp, struct loop *loop, uint64_t key, struct err *err)
{
	struct sockaddr_in any = { .sin_family = AF_INET, .sin_port = htons(udp->port) };
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), result;

	if (fd < 0)
		return err_set(err, errno, "open a UDP socket");
	make_flow_hash(fd);
	/* In a user namespace these fail, and the default sizes must do. */
	(void)set_option(fd, SOL_SOCKET, SO_RCVBUFFORCE, QUEUE_BYTES);
	(void)set_option(fd, SOL_SOCKET, SO_SNDBUFFORCE, QUEUE_BYTES);
	if (filter_by_key(fd, key) < 0 || set_option(fd, IPPROTO_IP, IP_PKTINFO, 1) < 0 ||
	    set_option(fd, IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE) < 0 ||
	    bind(fd, (const struct sockaddr *)&any, sizeof(any)) < 0)
		result = err_set(err, errno, "listen at UDP port %u", udp->port);
	else
		result = loop_watch_init(loop, &udp->watch, fd, on_readable, udp, err);
	if (result < 0)
		close(fd);
	udp->fd = result < 0 ? -1 : fd;
	return result;
}

void udp_send(struct udp *udp, const struct udp_datagram *datagram)
{
	struct sockaddr_in to = { .sin_family = AF_INET,
				  .sin_port = htons(udp->port),
				  .sin_addr.s_addr = htonl(datagram->to_ip) };
	struct in_pktinfo info = { .ipi_ifindex = (int)datagram->ifindex,
				   .ipi_spec_dst.s_addr = htonl(datagram->from_ip) };
	union pktinfo_buffer control = { .b = { 0 } };
	uint8_t zeros[ZEROS] = { 0 };
	struct iovec parts[1 + (UINT16_MAX + 1) / ZEROS] = {
		{ (void *)(uintptr_t)datagram->head.data, datagram->head.len }
	};
	struct msghdr message = { .msg_name = &to,
				  .msg_namelen = sizeof(to),
				  .msg_iov = parts,
				  .msg_iovlen = 1,
				  .msg_control = &control,
				  .msg_controllen = sizeof(control) };

	if (datagram->len > UINT16_MAX)
		return;
	for (size_t at = datagram->head.len; at < datagram->len; at += ZEROS) {
		size_t left = datagram->len - at;

		parts[message.msg_iovlen++] = (struct iovec){ zeros, left < ZEROS ? left : ZEROS };
	}
	control.align.cmsg_len = CMSG_LEN(sizeof(info));
	control.align.cmsg_level = IPPROTO_IP;
	control.align.cmsg_type = IP_PKTINFO;
	memcpy(control.b + CMSG_LEN(0), &info, sizeof(info));
	(void)sendmsg(udp->fd, &message, 0);
}

void udp_close(struct udp *udp)
{
	loop_watch_close(&udp->watch);
	close(udp->fd);
}
