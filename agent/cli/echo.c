/* SPDX-License-Identifier: Apache-2.0 */
/* Sends pings, TCP segments and one UDP datagram to each target of `weftctl test --pods`, and
 * counts the replies. */
#include "cli/echo.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/param.h>
#include <unistd.h>

#include "cni-shim/talk.h"
#include "io/trace/trace.h"

/* We pause for PAUSE_MS after each packet, or until its reply arrives. A burst could overflow a
 * queue along the path, and the test would report packet loss that it had caused itself. */
enum { FLIGHTS = 512, PAUSE_MS = 2, WAIT_MS = 2000 };

/* A packet that is awaiting its reply. Each has its own socket. */
struct flight {
	struct echo *echo; /* the packet's target, or NULL if this slot is free */
	uint8_t protocol;
	struct pollfd socket;
	int error;
	int64_t until_ms;
};

/* Waits for the reply to a packet. A raw ICMP socket also receives the target's other ICMP
 * messages, which we recognise and skip because they are shorter than our ping. */
static bool await_answer(struct flight *flight)
{
	char data[UINT16_MAX];

	for (int i = 0; i < FLIGHTS &&
			poll(&flight->socket, 1, (int)MAX(flight->until_ms - talk_now_ms(), 0)) > 0;
	     i++)
		if (flight->protocol != PROTOCOL_ICMP ||
		    recv(flight->socket.fd, data, sizeof(data), 0) > flight->echo->len)
			return true;
	return false;
}

static void count_answer(struct flight *flight)
{
	struct echo *echo = flight->echo;
	int fd = flight->socket.fd, error = flight->error;
	struct tcp_info tcp = { 0 };

	if (!echo)
		return;
	if (!error && !await_answer(flight))
		error = ETIMEDOUT;
	if (!error)
		(void)getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){ sizeof(error) });
	(void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &tcp, &(socklen_t){ sizeof(tcp) });
	/* If the port is closed, the target answers our SYN with a reset, so a retransmission means
	 * that a packet was lost. If a server is listening, we ignore retransmissions: without TCP
	 * Fast Open it discards the data in our SYN, which is then always sent again. */
	if (flight->protocol == PROTOCOL_TCP)
		echo->segments += error == ECONNREFUSED
					  ? !tcp.tcpi_total_retrans
					  : !error || error == ECONNRESET || error == EPIPE;
	else if (flight->protocol == PROTOCOL_UDP)
		echo->datagrams += error == ECONNREFUSED;
	else
		echo->pings += !error;
	close(fd);
}

/* Each target gets its pings first. If the path has a smaller MTU than the pod, the kernel learns
 * that from the pings, and does not send oversized TCP segments that we would count as lost. */
int echo_all(struct echo *echoes, size_t n)
{
	enum { EACH = ECHO_PINGS + ECHO_SEGMENTS + 1 };
	struct flight flights[FLIGHTS] = { 0 };

	for (size_t i = 0; i < n * EACH; i++) {
		struct flight *flight = &flights[i % FLIGHTS];
		struct echo *echo = &echoes[i / EACH];
		struct flow flow = { .from = echo->from,
				     .to = echo->to,
				     .protocol = PROTOCOL_ICMP,
				     .port = DISCARD_PORT };
		int fd, result;

		if (i % EACH >= ECHO_PINGS && echo->only_pings)
			continue;
		if (i % EACH >= ECHO_PINGS)
			flow.protocol = i % EACH < EACH - 1 ? PROTOCOL_TCP : PROTOCOL_UDP;
		count_answer(flight);
		result = send_probe(&flow, flow.protocol == PROTOCOL_UDP ? 0 : echo->len, &fd);
		if (fd < 0)
			return result;
		*flight = (struct flight){ .echo = echo,
					   .protocol = flow.protocol,
					   .socket = { fd, flow.protocol == PROTOCOL_TCP ? POLLOUT
											 : POLLIN },
					   .error = -result,
					   .until_ms = talk_now_ms() + WAIT_MS };
		(void)poll(&flight->socket, 1, PAUSE_MS);
	}
	for (size_t i = 0; i < FLIGHTS; i++)
		count_answer(&flights[i]);
	return 0;
}
