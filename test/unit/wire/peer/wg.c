/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/peer.h"

#include "lib/check.h"

static const struct member_wg whole = {
	.rule = ENCRYPT_UNTRUSTED,
	.trusted_len = 24,
	.detour = true,
	.keys = { { { { 1 } }, { { 2 } }, 6786 }, { { { 3 } }, { { 4 } }, 6788 } },
};

TEST(a_node_that_takes_no_part_says_nothing)
{
	struct member_wg part = peer_wg_part_decode((struct bytes){ 0 });
	uint8_t room[WG_PART_MAX];

	CHECK(part.rule == ENCRYPT_OFF && !part.trouble && !part.keys[0].port);
	CHECK_UINT(peer_wg_part_encode(&part, room), 0);
}

TEST(keys_come_back_whole_or_not_at_all)
{
	uint8_t room[WG_PART_MAX + 1] = { 0 };
	struct member_wg back;

	CHECK_UINT(peer_wg_part_encode(&whole, room), WG_PART_MAX);
	back = peer_wg_part_decode((struct bytes){ room, sizeof(room) });
	CHECK(back.rule == whole.rule && back.trusted_len == 24 && back.detour);
	CHECK(memcmp(back.keys, whole.keys, sizeof(back.keys)) == 0);
	for (size_t len = 1; len < WG_PART_MAX; len++) {
		back = peer_wg_part_decode((struct bytes){ room, len });
		CHECK(back.rule == whole.rule && !back.keys[0].port && !back.keys[1].port);
	}
}

TEST(an_unknown_rule_is_the_strictest)
{
	struct member_wg part = peer_wg_part_decode(bytes_of("\x09\xff\x09\xfe"));

	CHECK(part.rule == ENCRYPT_ALL && part.trouble == WG_REFUSED && !part.detour);
	CHECK_UINT(part.trusted_len, 128);
}
