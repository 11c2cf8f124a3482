/* SPDX-License-Identifier: Apache-2.0 */
/* Sends one test packet for `weftctl trace`. */
#include "io/trace/trace.h"

#include <errno.h>
#include <unistd.h>

#include "io/os/sockaddr.h"

static int send_from(int fd, const struct flow *flow)
{
	struct endpoint from = endpoint_at(flow->from, 0), to = endpoint_at(flow->to, flow->port);
	struct sockaddr_storage address;

	sockaddr_of_endpoint(&from, &address);
	if (bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -1;
	sockaddr_of_endpoint(&to, &address);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0)
		return -1;
	return flow->protocol == PROTOCOL_UDP ? (int)send(fd, "", 0, 0) : 0;
}

int send_probe(const struct flow *flow)
{
	int type = flow->protocol == PROTOCOL_UDP ? SOCK_DGRAM : SOCK_STREAM;
	int fd = socket(flow->to.len == 16 ? AF_INET6 : AF_INET,
			type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int code = fd < 0 || send_from(fd, flow) < 0 ? errno : 0;

	if (fd >= 0)
		close(fd);
	return -code;
}
