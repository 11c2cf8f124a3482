/* SPDX-License-Identifier: Apache-2.0 */
/* Runs getaddrinfo() on a worker thread. */
#include "io/os/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/xalloc.h"
#include "io/os/sockaddr.h"

struct names {
	struct dns_query **query; /* the caller's */
	size_t n;
	void (*done)(void *arg);
	void *arg;
};

static void copy_addresses(struct dns_query *query, const struct addrinfo *found, uint8_t len)
{
	for (; found && query->n < NAMES_ADDRESSES_MAX; found = found->ai_next) {
		struct endpoint at = endpoint_of_sockaddr(found->ai_addr);

		if (at.ip_len == len)
			query->ip[query->n++] = endpoint_ip(&at);
	}
}

static void resolve_name(struct dns_query *query)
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

static void resolve_all(void *arg)
{
	struct names *names = arg;

	for (size_t i = 0; i < names->n; i++)
		resolve_name(names->query[i]);
}

static void names_resolved(void *arg)
{
	struct names *names = arg;

	names->done(names->arg);
	free(names);
}

void names_resolve(struct loop *loop, struct dns_query **query, size_t n, void (*done)(void *arg),
		   void *arg)
{
	struct names *names = xcalloc(1, sizeof(*names));

	*names = (struct names){ query, n, done, arg };
	loop_work(loop, resolve_all, names_resolved, names);
}

bool names_is_address(const char *host, struct ip *ret_ip)
{
	*ret_ip = (struct ip){ 0 };
	if (inet_pton(AF_INET, host, ret_ip->b) == 1)
		ret_ip->len = 4;
	else if (inet_pton(AF_INET6, host, ret_ip->b) == 1)
		ret_ip->len = 16;
	return ret_ip->len > 0;
}
