/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/peer.h"

#include "lib/check.h"

static const struct datagram probe = { .type = DATAGRAM_PROBE,
				       .sender = { { 1, 2, 3 } },
				       .key = 0x1122334455667788,
				       .token = 77,
				       .size = 1450,
				       .stamp_us = 99 };

TEST(a_probe_has_its_size)
{
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct bytes bytes = { head, sizeof(head) };
	struct datagram back;

	CHECK_UINT(peer_datagram_encode(&probe, head), 1450 - 28);
	CHECK(memcmp(head, "\x11\x22\x33\x44\x55\x66\x77\x88", 8) == 0);
	REQUIRE(peer_datagram_decode(bytes, 1450 - 28, &back));
	CHECK(back.type == probe.type && uid_eq(&back.sender, &probe.sender) &&
	      back.key == probe.key && back.token == 77 && back.size == 1450 &&
	      back.stamp_us == 99);
	CHECK(!peer_datagram_decode(bytes, 1450 - 29, &back));
}

TEST(an_answer_is_small)
{
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct datagram answer = probe, back;

	answer.type = DATAGRAM_ANSWER;
	CHECK_UINT(peer_datagram_encode(&answer, head), sizeof(head));
	CHECK(peer_datagram_decode((struct bytes){ head, sizeof(head) }, sizeof(head), &back));
	CHECK(!peer_datagram_decode((struct bytes){ head, sizeof(head) - 1 }, sizeof(head) - 1,
				    &back));
	answer.size = DATAGRAM_SIZE_MIN - 1;
	(void)peer_datagram_encode(&answer, head);
	CHECK(!peer_datagram_decode((struct bytes){ head, sizeof(head) }, sizeof(head), &back));
	(void)peer_datagram_encode(&probe, head);
	head[8] = DATAGRAM_ECHO_REPLY + 1;
	CHECK(!peer_datagram_decode((struct bytes){ head, sizeof(head) }, sizeof(head), &back));
}

TEST(a_beacon_is_tiny)
{
	uint8_t head[DATAGRAM_HEAD_LEN];
	struct datagram beacon = { DATAGRAM_BEACON, .token = 77, .stamp_us = 99 }, back;
	size_t len = peer_datagram_encode(&beacon, head);

	CHECK_UINT(len, DATAGRAM_BEACON_LEN);
	REQUIRE(peer_datagram_decode((struct bytes){ head, len }, len, &back));
	CHECK(back.type == DATAGRAM_BEACON && back.token == 77 && back.stamp_us == 99);
	CHECK(!peer_datagram_decode((struct bytes){ head, len - 1 }, len - 1, &back));
}

TEST(a_report_has_heard_a_beacon)
{
	for (uint16_t lost = 9; lost <= 11; lost++) {
		uint8_t head[DATAGRAM_HEAD_LEN];
		struct datagram report = { DATAGRAM_REPORT, .size = 10, .lost = lost }, back;
		size_t len = peer_datagram_encode(&report, head);

		CHECK(peer_datagram_decode((struct bytes){ head, len }, len, &back) == (lost == 9));
		CHECK_UINT(back.lost, lost);
	}
}
