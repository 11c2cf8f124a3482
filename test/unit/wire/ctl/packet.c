/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/ctl/ctl.h"

#include "lib/check.h"
#include "lib/packets.h"

TEST(ports_lie_behind_options)
{
	struct flow flow;

	REQUIRE(packet_flow((struct bytes){ packet4, sizeof(packet4) }, false, &flow));
	CHECK(ip_to4(&flow.from) == 0x0a200001 && ip_to4(&flow.to) == 0x0a200002);
	CHECK(flow.protocol == PROTOCOL_TCP && flow.port == 80);
	REQUIRE(packet_flow((struct bytes){ packet6, sizeof(packet6) }, false, &flow));
	CHECK(flow.from.len == 16 && flow.from.b[15] == 1 && flow.to.b[15] == 2);
	CHECK(flow.protocol == PROTOCOL_UDP && flow.port == 80);
}

TEST(an_answer_names_its_flow)
{
	struct flow flow;

	REQUIRE(packet_flow((struct bytes){ packet4, sizeof(packet4) }, true, &flow));
	CHECK(ip_to4(&flow.from) == 0x0a200002 && flow.port == 0x1234);
}

TEST(a_later_fragment_has_no_port)
{
	uint8_t four[sizeof(packet4)], six[sizeof(packet6)];
	struct flow flow;

	memcpy(four, packet4, sizeof(four));
	memcpy(six, packet6, sizeof(six));
	four[7] = six[50] = 1;
	CHECK(packet_flow((struct bytes){ four, sizeof(four) }, false, &flow) && flow.port == 0);
	CHECK(packet_flow((struct bytes){ six, sizeof(six) }, false, &flow) && flow.port == 0);
}

TEST(a_cut_header_is_refused)
{
	struct flow flow;

	CHECK(!packet_flow((struct bytes){ 0 }, false, &flow));
	CHECK(!packet_flow((struct bytes){ packet4, 19 }, false, &flow));
	CHECK(!packet_flow((struct bytes){ packet6, 39 }, false, &flow));
}
