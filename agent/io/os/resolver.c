/* SPDX-License-Identifier: Apache-2.0 */
/* Calls getaddrinfo(), and keeps the addresses of the preferred family. */
#include "io/os/resolver.h"

#include <netdb.h>
#include <sys/socket.h>

#include "io/os/sockaddr.h"

static void copy_addresses(struct resolver_query *query, const struct addrinfo *found, uint8_t len)
{
	for (; found && query->n < NAMES_ADDRESSES_MAX; found = found->ai_next) {
		struct endpoint at = sockaddr_to_endpoint(found->ai_addr);

		if (at.ip_len == len)
			query->ip[query->n++] = endpoint_ip(&at);
	}
}

void resolver_lookup(struct resolver_query *query)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM };
	struct addrinfo *found = NULL;
	int result = getaddrinfo(query->host, NULL, &hints, &found);

	query->n = 0;
	if (result != 0) {
		query->why = gai_strerror(result);
		return;
	}
	copy_addresses(query, found, query->prefer_ipv6 ? 16 : 4);
	if (query->n == 0)
		copy_addresses(query, found, query->prefer_ipv6 ? 4 : 16);
	query->why = "it has no address";
	freeaddrinfo(found);
}
