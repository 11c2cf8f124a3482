/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/peer.h"

#include "lib/check.h"

static const struct member_wg whole = {
	.rule = ENCRYPT_ALL,
	.key = { { { 1 } }, { { 2 } }, 6786 },
};

TEST(a_node_that_takes_no_part_says_nothing)
{
	struct member_wg part = peer_wg_part_decode((struct bytes){ 0 });
	uint8_t room[WG_PART_MAX];

	CHECK(part.rule == ENCRYPT_AUTO && !part.trouble && !part.key.port);
	CHECK_UINT(peer_wg_part_encode(&part, room), 0);
}

TEST(a_key_comes_back_whole_or_not_at_all)
{
	uint8_t room[WG_PART_MAX + 1] = { 0 };
	struct member_wg back;

	CHECK_UINT(peer_wg_part_encode(&whole, room), WG_PART_MAX);
	back = peer_wg_part_decode((struct bytes){ room, sizeof(room) });
	CHECK(back.rule == whole.rule);
	CHECK(memcmp(&back.key, &whole.key, sizeof(back.key)) == 0);
	for (size_t len = 1; len < WG_PART_MAX; len++) {
		back = peer_wg_part_decode((struct bytes){ room, len });
		CHECK(back.rule == whole.rule && !back.key.port);
	}
}

TEST(an_unknown_rule_is_the_strictest)
{
	struct member_wg part = peer_wg_part_decode(bytes_of("\x09\x09\xfe"));

	CHECK(part.rule == ENCRYPT_ALL && part.trouble == WG_REFUSED && !part.key.port);
}
