/* SPDX-License-Identifier: Apache-2.0 */
#include "io/os/tcp.h"

#include "lib/check.h"

/* The backlog only compares these. */
static struct tcp_conn {
	char unused;
} conns[4 * BACKLOG_MAX];

enum { MEMBER = 60000 };

/* Returns the number of the conn that is displaced, or -1. */
static long enter(struct tcp_backlog *backlog, size_t conn, size_t source, uint8_t ip_len)
{
	struct endpoint from = {
		.ip = { 10, 0, (uint8_t)(source >> 8), (uint8_t)source, [15] = (uint8_t)conn },
		.ip_len = ip_len,
		.port = (uint16_t)conn,
	};
	const struct tcp_conn *displaced =
		tcp_backlog_enter(backlog, &conns[conn], &from, source == MEMBER);

	return displaced ? displaced - conns : -1;
}

/* From an IPv4 address, and from the many addresses of one /64. */
TEST(a_flood_displaces_its_own_oldest)
{
	for (uint8_t ip_len = 4; ip_len <= 16; ip_len += 12) {
		struct tcp_backlog backlog = { 0 };

		for (size_t i = 0; i < BACKLOG_MAX; i++)
			CHECK_INT(enter(&backlog, i, i > 0, ip_len), -1);
		for (size_t i = 1; i < 2 * BACKLOG_MAX; i++)
			CHECK_INT(enter(&backlog, BACKLOG_MAX - 1 + i, 1, ip_len), (long)i);
		tcp_backlog_leave(&backlog, &conns[0]);
		tcp_backlog_leave(&backlog, &conns[0]);
		CHECK_UINT(backlog.n, BACKLOG_MAX - 1);
	}
}

TEST(a_crowd_displaces_nobody_who_has_shown_the_secret)
{
	struct tcp_backlog backlog = { 0 };

	(void)enter(&backlog, 1, 0, 4);
	(void)enter(&backlog, 0, 0, 4);
	tcp_backlog_leave(&backlog, &conns[1]);
	tcp_backlog_trust(&backlog, &conns[0]);
	for (size_t i = 1; i < 3 * BACKLOG_MAX; i++)
		CHECK_INT(enter(&backlog, i, i, 4),
			  i < BACKLOG_MAX ? -1 : (long)i - BACKLOG_MAX + 1);
}

/* The addresses differ in the last byte of their /64, and all have shown the secret. */
TEST(among_equals_the_oldest_goes)
{
	struct endpoint from = { .ip = { 0x20 }, .ip_len = 16 };
	struct tcp_backlog backlog = { 0 };

	for (size_t i = 0; i < BACKLOG_MAX; i++) {
		from.ip[7] = i > 0;
		CHECK(!tcp_backlog_enter(&backlog, &conns[i], &from, false));
		tcp_backlog_trust(&backlog, &conns[i]);
	}
	CHECK_INT(enter(&backlog, BACKLOG_MAX, 1, 4), 1);
}

TEST(a_flood_from_many_addresses_displaces_no_member)
{
	struct tcp_backlog backlog = { 0 };

	for (size_t i = 0; i < BACKLOG_RESERVED; i++)
		CHECK_INT(enter(&backlog, i, MEMBER, 4), -1);
	for (size_t i = BACKLOG_RESERVED; i < 4 * BACKLOG_MAX; i++) {
		long displaced = enter(&backlog, i, i, 4);

		CHECK(displaced < 0 || displaced >= BACKLOG_RESERVED);
	}
}

TEST(a_member_that_floods_displaces_only_itself)
{
	struct tcp_backlog backlog = { 0 };

	CHECK_INT(enter(&backlog, 0, 1, 4), -1);
	for (size_t i = 1; i < 4 * BACKLOG_MAX; i++)
		CHECK(enter(&backlog, i, MEMBER, 4) != 0);
}
