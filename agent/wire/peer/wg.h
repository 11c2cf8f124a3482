/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The bytes of encryption: its part of a member's record (protocol.md 3.13), and the record of
 * wg.log. member.c and disk/records.c call it. The part is never refused, because the record's
 * rule would be lost with it. A later version may append bytes.
 */
#include "base/bytes.h"
#include "core/api/record.h"

enum { WG_PART_MAX = 4 + WG_DEVICES * (32 + 64 + 2) };

/* Returns the length; 0 if all is zero. */
size_t wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX]);
struct member_wg wg_part_decode(struct bytes bytes);

void wg_record_encode(struct writer *w, const struct record_wg *record);
bool wg_record_decode(struct reader *r, struct record_wg *ret);
