/* SPDX-License-Identifier: Apache-2.0 */
/* Sends and matches ICMP echoes, over a ping socket if possible and otherwise over a raw socket. */
#include "cli/echo.h"

#include <errno.h>
#include <netinet/icmp6.h>
#include <netinet/in.h>
#include <netinet/ip_icmp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cni-shim/talk.h"

enum { ROUND_MS = 500 };

/* The echo header of ICMP and ICMPv6, followed by our payload. A ping socket overwrites `id`. */
struct head {
	uint8_t type, code;
	uint16_t checksum, id, sequence;
	uint64_t token, index;
};

struct run {
	struct echo *echoes;
	size_t n, n_waiting;
	uint64_t token;
	struct pollfd sockets[2]; /* IPv4, IPv6 */
	bool raw[2];
	uint8_t packet[UINT16_MAX + 1];
};

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

static int open_socket(struct run *run, bool six)
{
	int family = six ? AF_INET6 : AF_INET, protocol = six ? (int)IPPROTO_ICMPV6 : IPPROTO_ICMP;
	int fd = socket(family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);

	run->raw[six] = fd < 0;
	if (fd < 0)
		fd = socket(family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);
	run->sockets[six].fd = fd;
	return fd < 0 ? -errno : 0;
}

static size_t icmp_len(const struct echo *echo)
{
	return echo->size - (echo->six ? 40u : 20u);
}

/* A failed send counts as a lost packet. For ICMPv6 the kernel sets the checksum. */
static void send_echo(struct run *run, size_t index)
{
	const struct echo *echo = &run->echoes[index];
	struct head head = { echo->six ? ICMP6_ECHO_REQUEST : ICMP_ECHO, .id = (uint16_t)run->token,
			     .sequence = (uint16_t)index, .token = run->token, .index = index };
	union address to = { .v6 = { .sin6_family = echo->six ? AF_INET6 : AF_INET } };
	uint16_t words[sizeof(head) / 2];
	uint32_t sum = 0;

	memcpy(words, &head, sizeof(head));
	for (size_t i = 0; i < sizeof(head) / 2; i++)
		sum += words[i];
	head.checksum = (uint16_t)(UINT16_MAX - sum % UINT16_MAX); /* RFC 1071; the rest is zero */
	memset(run->packet, 0, icmp_len(echo));
	memcpy(run->packet, &head, sizeof(head));
	if (echo->six)
		memcpy(&to.v6.sin6_addr, echo->ip, 16);
	else
		memcpy(&to.v4.sin_addr, echo->ip, 4);
	(void)sendto(run->sockets[echo->six].fd, run->packet, icmp_len(echo), 0, &to.any,
		     sizeof(to));
}

/* Returns false if no packet is queued. */
static bool receive_answer(struct run *run, bool six)
{
	union address from = { 0 };
	ssize_t got = recvfrom(run->sockets[six].fd, run->packet, sizeof(run->packet), 0, &from.any,
			       &(socklen_t){ sizeof(from) });
	size_t skip = !six && run->raw[six] ? (run->packet[0] & 15u) * 4 : 0;
	struct echo *echo;
	struct head head;

	if (got < (ssize_t)(skip + sizeof(head)))
		return got >= 0;
	memcpy(&head, run->packet + skip, sizeof(head));
	if (head.type != (six ? ICMP6_ECHO_REPLY : ICMP_ECHOREPLY) || head.token != run->token ||
	    head.index >= run->n)
		return true;
	echo = &run->echoes[head.index];
	if (!echo->answered && echo->six == six && (size_t)got - skip == icmp_len(echo) &&
	    memcmp(echo->ip, six ? (void *)&from.v6.sin6_addr : &from.v4.sin_addr, six ? 16 : 4) ==
		    0) {
		echo->answered = true;
		run->n_waiting--;
	}
	return true;
}

/* Reads a limited number of packets, because any host can flood a raw socket. */
static void receive_answers(struct run *run, int wait_ms)
{
	if (poll(run->sockets, 2, wait_ms) <= 0)
		return;
	for (size_t six = 0; six < 2; six++)
		for (int i = 0; i < 256 && run->sockets[six].revents && receive_answer(run, six);)
			i++;
}

static void run_round(struct run *run)
{
	int64_t end_ms, left_ms;

	for (size_t i = 0; i < run->n; i++) {
		if (run->echoes[i].answered)
			continue;
		send_echo(run, i);
		receive_answers(run, 0);
	}
	end_ms = talk_now_ms() + ROUND_MS;
	while (run->n_waiting > 0 && (left_ms = end_ms - talk_now_ms()) > 0)
		receive_answers(run, (int)left_ms);
}

int echo_all(struct echo *echoes, size_t n, int rounds)
{
	struct run run = { echoes, n, n, talk_number(), { { -1, POLLIN }, { -1, POLLIN } } };
	int result = 0;

	for (size_t i = 0; result == 0 && i < n; i++)
		if (run.sockets[echoes[i].six].fd < 0)
			result = open_socket(&run, echoes[i].six);
	for (int i = 0; result == 0 && run.n_waiting > 0 && i < rounds; i++)
		run_round(&run);
	for (size_t six = 0; six < 2; six++)
		if (run.sockets[six].fd >= 0)
			close(run.sockets[six].fd);
	return result;
}
