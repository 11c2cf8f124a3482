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
