/* SPDX-License-Identifier: Apache-2.0 */
/* The entry point of weft-dns, the DNS server for container names (dns.h). It binds its port and
 * then drops privileges. */
#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <netinet/in.h>
#include <netinet/udp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "dns/dns.h"
#include "io/os/user.h"
#include "weft/containers.h"
#include "weft/paths.h"
#include "weft/version.h"

enum { NOBODY = 65534 };
/* All containers share the UDP socket's queue, which must outlast the moments in which we do not
 * run. One container's burst takes over 1 MiB, but without CAP_NET_ADMIN the kernel grants only
 * net.core.rmem_max, which is usually 208 KiB. */
enum { QUEUE_BYTES = 4 << 20 };

/* Queries arrive at the node's overlay address. That address may change, so we listen on all
 * addresses. Both the agent's nftables rules and answer_serves() reject queries from outside
 * hosts. */
static int open_socket(int type)
{
	struct sockaddr_in6 any6 = { AF_INET6, htons(WEFT_DNS_PORT) };
	struct sockaddr_in any4 = { AF_INET, htons(WEFT_DNS_PORT) };
	int fd = socket(AF_INET6, type | SOCK_NONBLOCK, 0), is_tcp = type == SOCK_STREAM, result;
	bool has_ipv6 = fd >= 0;

	if (!has_ipv6)
		fd = socket(AF_INET, type | SOCK_NONBLOCK, 0);
	(void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){ 0 }, sizeof(int));
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &is_tcp, sizeof(is_tcp));
	if (!is_tcp &&
	    setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &(int){ QUEUE_BYTES }, sizeof(int)) < 0)
		(void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){ QUEUE_BYTES }, sizeof(int));
	/* The agent's limit counts a batch of datagrams (UDP_SEGMENT) as one query. This keeps the
	 * kernel from splitting it into many. */
	(void)setsockopt(fd, IPPROTO_UDP, UDP_GRO, &(int){ 1 }, sizeof(int));
	result = has_ipv6 ? bind(fd, (struct sockaddr *)&any6, sizeof(any6))
			  : bind(fd, (struct sockaddr *)&any4, sizeof(any4));
	if (result < 0 || (is_tcp && listen(fd, SOMAXCONN) < 0)) {
		fprintf(stderr, "weft-dns: cannot listen on port %d: %m -> not started\n",
			WEFT_DNS_PORT);
		exit(EXIT_FAILURE);
	}
	return fd;
}

/* Under systemd we already run as a dedicated user. Otherwise, switch from root to nobody. */
static bool give_up_rights(void)
{
	if (geteuid() == 0 && (setgroups(0, NULL) < 0 || setgid(NOBODY) < 0 || setuid(NOBODY) < 0))
		return false;
	return user_keep_only(CAP_NET_BIND_SERVICE) == 0;
}

int main(int argc, char **argv)
{
	const char *table = argc > 1 ? argv[1] : "/run/weft/" WEFT_NAMES_DIR "/" WEFT_NAMES_FILE;
	int udp, tcp;

	if (strcmp(table, "--version") == 0)
		return printf("weft-dns %s\n", weft_version_text) < 0;
	if (argc > 2 || *table != '/') {
		puts("usage: weft-dns [TABLE]; see 'man weft-dns'");
		return strcmp(table, "--help") == 0 ? EXIT_SUCCESS : 2;
	}
	udp = open_socket(SOCK_DGRAM);
	tcp = open_socket(SOCK_STREAM);
	if (give_up_rights())
		server_run(udp, tcp, table);
	perror("weft-dns");
	return EXIT_FAILURE;
}
