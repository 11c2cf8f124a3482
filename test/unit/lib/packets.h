/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/* The heads of two packets from port 4660 to port 80. */
#include <stdint.h>

/* TCP from 10.32.0.1 to 10.32.0.2, behind four bytes of options. */
static const uint8_t packet4[28] = { 0x46, [9] = 6, [12] = 10, 32,          0,    1, 10,
				     32,   0,       2,         [24] = 0x12, 0x34, 0, 80 };
/* UDP from fd00::1 to fd00::2, behind destination options and a fragment header. */
static const uint8_t packet6[60] = { 0x60, [6] = 60,  [8] = 0xfd,  [23] = 1, 0xfd, [39] = 2,
				     44,   [48] = 17, [56] = 0x12, 0x34,     0,    80 };

/* clang-format off */
/* 10.32.0.2 joins 239.0.0.1, wants one source of 239.0.0.2, and leaves 239.0.0.3. */
static const uint8_t igmp_report[] = {
	0x46, 0, 0, 60, 0, 0, 0x40, 0, 1, 2, 0, 0, 10, 32, 0, 2, 224, 0, 0, 22, 0x94, 4, 0, 0,
	0x22, 0, 0, 0, 0, 0, 0, 3,
	4, 0, 0, 0, 239, 0, 0, 1,
	3, 0, 0, 1, 239, 0, 0, 2, 10, 32, 0, 9,
	3, 0, 0, 0, 239, 0, 0, 3,
};
static const uint8_t group_datagram[200] = {
	0x45, 0, 0, 200, 0, 7, 0x40, 0, 1, 17, 0, 0, 10, 32, 0, 2, 239, 0, 0, 1,
};
/* clang-format on */
