/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/tcp.h"

#include "check.h"

/* The lobby only compares these. */
static struct tcp_conn {
	char unused;
} conns[4 * LOBBY_PLACES];

/* Returns the number of the conn that is displaced, or -1. */
static long enter(struct lobby *lobby, size_t conn, size_t source, uint8_t ip_len)
{
	struct endpoint from = {
		.ip = { 10, 0, (uint8_t)(source >> 8), (uint8_t)source, [15] = (uint8_t)conn },
		.ip_len = ip_len,
		.port = (uint16_t)conn,
	};
	const struct tcp_conn *displaced = lobby_enter(lobby, &conns[conn], &from);

	return displaced ? displaced - conns : -1;
}

/* From an IPv4 address, and from the many addresses of one /64. */
static void a_flood_displaces_its_own_oldest(void)
{
	for (uint8_t ip_len = 4; ip_len <= 16; ip_len += 12) {
		struct lobby lobby = { 0 };

		for (size_t i = 0; i < LOBBY_PLACES; i++)
			CHECK_INT(enter(&lobby, i, i > 0, ip_len), -1);
		for (size_t i = 1; i < 2 * LOBBY_PLACES; i++)
			CHECK_INT(enter(&lobby, LOBBY_PLACES - 1 + i, 1, ip_len), (long)i);
		lobby_leave(&lobby, &conns[0]);
		lobby_leave(&lobby, &conns[0]);
		CHECK_UINT(lobby.n, LOBBY_PLACES - 1);
	}
}

static void a_crowd_displaces_nobody_who_has_shown_the_secret(void)
{
	struct lobby lobby = { 0 };

	(void)enter(&lobby, 1, 0, 4);
	(void)enter(&lobby, 0, 0, 4);
	lobby_leave(&lobby, &conns[1]);
	lobby_trust(&lobby, &conns[0]);
	for (size_t i = 1; i < 3 * LOBBY_PLACES; i++)
		CHECK_INT(enter(&lobby, i, i, 4),
			  i < LOBBY_PLACES ? -1 : (long)i - LOBBY_PLACES + 1);
}

/* The addresses differ in the last byte of their /64, and all have shown the secret. */
static void among_equals_the_oldest_goes(void)
{
	struct endpoint from = { .ip = { 0x20 }, .ip_len = 16 };
	struct lobby lobby = { 0 };

	for (size_t i = 0; i < LOBBY_PLACES; i++) {
		from.ip[7] = i > 0;
		CHECK(!lobby_enter(&lobby, &conns[i], &from));
		lobby_trust(&lobby, &conns[i]);
	}
	CHECK_INT(enter(&lobby, LOBBY_PLACES, 1, 4), 1);
}

int main(void)
{
	RUN(a_flood_displaces_its_own_oldest);
	RUN(a_crowd_displaces_nobody_who_has_shown_the_secret);
	RUN(among_equals_the_oldest_goes);
	return check_report();
}
