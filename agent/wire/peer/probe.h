/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The datagrams that measure paths (protocol.md 2.13), big-endian:
 *
 *   key u64 | type u8 | via u8 | size u16 | stamp u32 | token u64 | sender 16 bytes | 0 u32 | zeros
 *
 * The key comes first, so that the socket's filter finds it. Only a probe has the zeros.
 */
#include "core/api/message.h"

enum { DATAGRAM_HEAD_LEN = 44 };

/* Returns the length of the whole UDP payload. */
size_t datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN]);
/* `head` is the beginning of a payload of `len` bytes. Leaves the addresses and rtt_us at 0. */
bool datagram_decode(struct bytes head, size_t len, struct datagram *ret);
