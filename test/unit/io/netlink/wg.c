/* SPDX-License-Identifier: Apache-2.0 */
/* The size of a message. The kernel refuses each, because it names no family; guests test more. */
#include "io/netlink/netlink.h"

#include "lib/check.h"

enum { ENTRIES = 2000, LONE_PREFIX6_BYTES = 84 };

/* As when IPv6 is switched on: each peer gets one prefix more. */
TEST(prefixes_of_many_peers_fit_the_buffer)
{
	static struct wg_entry entries[ENTRIES];
	struct wg_socket wg = { NETLINK_CLOSED, UINT16_MAX };
	struct err err = { 0 };
	size_t n;

	for (size_t i = 0; i < ENTRIES; i++) {
		memcpy(entries[i].pk.b, &i, sizeof(i));
		entries[i].allowed = (struct ip_prefix){ { .len = 16 }, 64 };
	}
	REQUIRE(netlink_open(&wg.nl, NETLINK_GENERIC, &err) == 0);
	CHECK(wg_write_peers(&wg, 1, ENTRIES, entries, &n, &err) < 0);
	CHECK(n > 0 && n * LONE_PREFIX6_BYTES < NETLINK_MESSAGE_MAX);
	netlink_close(&wg.nl);
}
