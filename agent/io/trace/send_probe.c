/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the test packets of `weftctl trace` and `weftctl test --pods`. */
#include <netinet/in.h> /* must precede the kernel's headers */

#include "io/trace/trace.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "io/os/sockaddr.h"

static ssize_t send_from(int fd, const struct flow *flow, uint16_t len, bool is_abandoned)
{
	struct endpoint from = endpoint_at(flow->from, 0), to = endpoint_at(flow->to, flow->port);
	/* An ICMP echo request header with its checksum. For TCP and UDP it is just payload. */
	uint8_t data[UINT16_MAX] = { flow->to.len == 16 ? 128 : 8, 0, 0xf7, 0xff };
	struct sockaddr_storage address;

	if (flow->protocol == PROTOCOL_TCP && len > 0) {
		(void)setsockopt(fd, IPPROTO_TCP, TCP_FASTOPEN_NO_COOKIE, &(int){ 1 }, sizeof(int));
		(void)setsockopt(fd, IPPROTO_TCP, TCP_FASTOPEN_CONNECT, &(int){ 1 }, sizeof(int));
	}
	/* Without the handshake's last ACK, a server never hears of the connection. */
	if (flow->protocol == PROTOCOL_TCP && is_abandoned) {
		(void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &(int){ 0 }, sizeof(int));
		(void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){ .l_onoff = 1 },
				 sizeof(struct linger));
	}
	sockaddr_of_endpoint(&from, &address);
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -1;
	sockaddr_of_endpoint(&to, &address);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -1;
	return send(fd, data, len + (flow->protocol == PROTOCOL_ICMP ? 8u : 0), MSG_NOSIGNAL);
}

int send_probe(const struct flow *flow, uint16_t len, int *ret_fd)
{
	int family = flow->to.len == 16 ? AF_INET6 : AF_INET, flags = SOCK_NONBLOCK | SOCK_CLOEXEC;
	bool icmp = flow->protocol == PROTOCOL_ICMP;
	int protocol = !icmp ? 0 : family == AF_INET6 ? PROTOCOL_ICMP6 : PROTOCOL_ICMP, result;
	int fd = socket(family, (flow->protocol == PROTOCOL_TCP ? SOCK_STREAM : SOCK_DGRAM) | flags,
			protocol);

	if (fd < 0 && icmp)
		fd = socket(family, SOCK_RAW | flags, protocol);
	result = fd < 0 || send_from(fd, flow, len, !ret_fd) < 0 ? -errno : 0;
	if (ret_fd)
		*ret_fd = fd;
	else if (fd >= 0)
		close(fd);
	return result == -EINPROGRESS ? 0 : result;
}
