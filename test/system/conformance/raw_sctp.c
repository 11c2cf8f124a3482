/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A fake for kernels without SCTP sockets. It stands at /agnhost, and passes everything else to the
 * real program. `connect` sends a true INIT from a raw socket, and `porter` answers with a true
 * INIT ACK (RFC 9260), so conntrack and the policies see what they would see of SCTP.
 */
#include <arpa/inet.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

enum { INIT = 1, INIT_ACK = 2, IP_HEADER = 20 };

struct packet {
	uint16_t from, to;
	uint32_t tag, checksum;
	uint8_t type, flags;
	uint16_t len;
	uint32_t own_tag, window, streams, tsn;
};

static void send_packet(int fd, struct packet packet, const struct sockaddr_in *to)
{
	uint32_t crc = UINT32_MAX;

	packet.len = htons(20);
	packet.own_tag = packet.window = packet.streams = 0x01010101;
	for (size_t i = 0; i < 8 * sizeof(packet); i++)
		crc = crc >> 1 ^
		      ((crc ^ ((uint8_t *)&packet)[i / 8] >> i % 8) & 1 ? 0x82f63b78 : 0);
	packet.checksum = htole32(~crc);
	sendto(fd, &packet, sizeof(packet), 0, (const struct sockaddr *)to, sizeof(*to));
}

static struct packet receive_packet(int fd, struct sockaddr_in *from)
{
	struct {
		char ip[IP_HEADER];
		struct packet sctp;
	} got = { 0 };

	recvfrom(fd, &got, sizeof(got), 0, (struct sockaddr *)from, &(socklen_t){ sizeof(*from) });
	return got.sctp;
}

static int ask(int fd, char *target, int seconds)
{
	struct sockaddr_in to = { AF_INET, .sin_addr.s_addr = inet_addr(strsep(&target, ":")) };
	struct packet init = { .to = htons(atoi(target)), .type = INIT };

	getrandom(&init.from, sizeof(init.from), 0);
	init.from |= htons(0x8000);
	send_packet(fd, init, &to);
	while (poll(&(struct pollfd){ fd, POLLIN }, 1, 1000 * seconds) == 1)
		if (receive_packet(fd, &to).to == init.from)
			return 0;
	fputs("TIMEOUT\n", stderr);
	return 1;
}

int main(int argc, char **argv, char **env)
{
	int fd = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_SCTP);
	struct sockaddr_in peer;
	unsigned port = 0;

	if (argc == 5 && strcmp(argv[3], "--protocol=sctp") == 0)
		return ask(fd, argv[4], atoi(argv[2] + strlen("--timeout=")));
	for (; *env; env++)
		sscanf(*env, "SERVE_SCTP_PORT_%u", &port);
	while (port && fd >= 0) {
		struct packet got = receive_packet(fd, &peer);

		if (got.type == INIT && got.to == htons(port))
			send_packet(fd,
				    (struct packet){ got.to, got.from, got.own_tag,
						     .type = INIT_ACK },
				    &peer);
	}
	return execv("/real/agnhost", argv); /* weft-tidy: this is no agent */
}
