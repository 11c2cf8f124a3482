/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * Resolves names to addresses of one family with the system's resolver, on a worker: DNS may be
 * slow, or missing while a machine boots.
 */
#include "core/api/types.h"
#include "io/os/loop.h"

enum { NAMES_ADDRESSES_MAX = 16 }; /* further addresses of a name are ignored */

struct dns_query {
	const char *host; /* the caller's, until done() is called */
	bool prefer_ipv6; /* if the name has addresses of both families */
	size_t n;
	struct ip ip[NAMES_ADDRESSES_MAX];
	const char *why; /* a static text that says why n is 0 */
};

/* Resolves all names, then calls done() on the loop's thread. Array and entries stay the
 * caller's. */
void names_resolve(struct loop *loop, struct dns_query **query, size_t n, void (*done)(void *arg),
		   void *arg);

/* Is the text an address? */
bool names_is_address(const char *host, struct ip *ret_ip);
