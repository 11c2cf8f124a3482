/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/tcp_pending.h"

#include "base/vec.h"

static size_t place_of(const struct lobby *lobby, const struct tcp_conn *conn)
{
	size_t i = 0;

	while (i < lobby->n && lobby->places[i].conn != conn)
		i++;
	return i;
}

static bool goes_before(const struct lobby_place *younger, const struct lobby_place *older)
{
	if (younger->n_alike != older->n_alike)
		return younger->n_alike > older->n_alike;
	return older->trusted && !younger->trusted;
}

static struct tcp_conn *displace_one(struct lobby *lobby)
{
	const struct lobby_place *first = lobby->places;
	struct tcp_conn *conn;

	for (size_t i = 1; i < lobby->n; i++)
		if (goes_before(&lobby->places[i], first))
			first = &lobby->places[i];
	conn = first->conn;
	lobby_leave(lobby, conn);
	return conn;
}

struct tcp_conn *lobby_enter(struct lobby *lobby, struct tcp_conn *conn,
			     const struct endpoint *from)
{
	struct reader r = reader_of((struct bytes){ from->ip, from->ip_len });
	struct lobby_place place = { conn, reader_be(&r, from->ip_len == 4 ? 4 : 8) };

	for (size_t i = 0; i < lobby->n; i++)
		if (lobby->places[i].source == place.source)
			place.n_alike = ++lobby->places[i].n_alike;
	lobby->places[lobby->n++] = place;
	return lobby->n > LOBBY_PLACES ? displace_one(lobby) : NULL;
}

void lobby_trust(struct lobby *lobby, const struct tcp_conn *conn)
{
	size_t at = place_of(lobby, conn);

	if (at < lobby->n)
		lobby->places[at].trusted = true;
}

void lobby_leave(struct lobby *lobby, const struct tcp_conn *conn)
{
	size_t at = place_of(lobby, conn);
	uint64_t source;

	if (at == lobby->n)
		return;
	source = lobby->places[at].source;
	vec_close_gap(lobby->places, lobby->n--, at, sizeof(lobby->places[0]));
	for (size_t i = 0; i < lobby->n; i++)
		if (lobby->places[i].source == source)
			lobby->places[i].n_alike--;
}
