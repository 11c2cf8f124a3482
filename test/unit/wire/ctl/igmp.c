/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/ctl.h"

#include "lib/check.h"
#include "lib/packets.h"

TEST(a_report_of_version_3_has_several_groups)
{
	struct membership got[IGMP_RECORDS_MAX];

	REQUIRE(igmp_read_report((struct bytes){ igmp_report, sizeof(igmp_report) }, got) == 3);
	for (uint32_t i = 0; i < 3; i++)
		CHECK(got[i].pod == 0x0a200002 && got[i].group == 0xef000001 + i &&
		      got[i].has_left == (i == 2));
}

TEST(version_2_joins_and_leaves)
{
	uint8_t packet[28] = { 0x45, [3] = 28, [9] = 2, [20] = 0x16, [24] = 239 };
	struct bytes bytes = { packet, sizeof(packet) };
	struct membership got[IGMP_RECORDS_MAX];

	CHECK(igmp_read_report(bytes, got) == 1 && got->group == 0xef000000 && !got->has_left);
	packet[20] = 0x17;
	CHECK(igmp_read_report(bytes, got) == 1 && got->has_left);
	packet[20] = 0x11;
	CHECK(igmp_read_report(bytes, got) == 0);
}

TEST(a_cut_report_is_ignored)
{
	struct membership got[IGMP_RECORDS_MAX];

	for (size_t len = 0; len < sizeof(igmp_report); len++)
		CHECK(igmp_read_report((struct bytes){ igmp_report, len }, got) == 0);
}
