/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/tcp_socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>
#include <linux/in6.h> /* after the C library's */

#include "io/os/sockaddr.h"

/* Fits into 1280 bytes, also with IPv6. Links must pass a network that silently drops large
 * packets, or the agents behind it could not name that fault. */
static const int segment_max = 1220;

/* Binds to `at`, unless `do_bind` is false. */
static int open_socket(struct endpoint at, bool do_bind)
{
	bool six = at.ip_len == 16;
	int fd = socket(six ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int yes = 1, no = 0, stable = IPV6_PREFER_SRC_PUBLIC, result;
	struct sockaddr_storage address;

	if (fd < 0)
		return -errno;
	/* Connections of the previous agent may linger on the port. */
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
	(void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment_max, sizeof(segment_max));
	if (six) {
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof(no));
		/* Peers remember where we dial from: no temporary address (RFC 5014). */
		(void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &stable, sizeof(stable));
	}
	sockaddr_of_endpoint(&at, &address);
	if (!do_bind || bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0)
		return fd;
	result = -errno;
	close(fd);
	return result;
}

int tcp_socket_listener(struct ip only_ip, uint16_t port)
{
	int fd;

	if (only_ip.len > 0)
		return open_socket(endpoint_at(only_ip, port), true);
	fd = open_socket((struct endpoint){ .ip_len = 16, .port = port }, true);
	if (fd == -EAFNOSUPPORT || fd == -EADDRNOTAVAIL)
		fd = open_socket((struct endpoint){ .ip_len = 4, .port = port }, true);
	return fd;
}

int tcp_socket_dialler(struct ip only_ip, const struct endpoint *to)
{
	return only_ip.len > 0 ? open_socket(endpoint_at(only_ip, 0), true)
			       : open_socket(*to, false);
}
