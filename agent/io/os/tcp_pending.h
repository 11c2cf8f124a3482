/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The accepted connections that have not greeted yet (protocol.md 2.3); io/os/tcp owns one. When it
 * is full, the address that holds most places loses one, so a flood displaces only itself. Among
 * equals a connection that has shown the secret stays, and then the younger one.
 */
#include "core/api/types.h"

enum { LOBBY_PLACES = 256 };

struct tcp_conn;

struct lobby {
	size_t n;
	struct lobby_place {
		struct tcp_conn *conn;
		uint64_t source;  /* an IPv4 address, or the /64 of an IPv6 address */
		uint16_t n_alike; /* other places of that source */
		bool trusted;
	} places[LOBBY_PLACES + 1]; /* the oldest first */
};

/* Returns the conn that lost its place, which may be the new one; NULL if there was room. */
struct tcp_conn *lobby_enter(struct lobby *lobby, struct tcp_conn *conn,
			     const struct endpoint *from);
/* These two ignore a conn that has no place. */
void lobby_trust(struct lobby *lobby, const struct tcp_conn *conn);
void lobby_leave(struct lobby *lobby, const struct tcp_conn *conn);
