/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/wg.h"

enum { PART_DETOUR = 1 };
enum { LOG_LEAVING = 1, LOG_FORCE = 2, LOG_RETURNING = 4, LOG_FLAGS = 7 };

size_t wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX])
{
	struct writer w = writer_to(ret, WG_PART_MAX);

	if (!part->rule && !part->trouble && !part->keys[0].port)
		return 0;
	writer_u8(&w, (uint8_t)part->rule);
	writer_u8(&w, part->trusted_len);
	writer_u8(&w, (uint8_t)part->trouble);
	writer_u8(&w, part->detour ? PART_DETOUR : 0);
	for (size_t i = 0; part->keys[0].port && i < WG_DEVICES; i++) {
		writer_put(&w, part->keys[i].pk.b, sizeof(part->keys[i].pk.b));
		writer_put(&w, part->keys[i].proof.b, sizeof(part->keys[i].proof.b));
		writer_be16(&w, part->keys[i].port);
	}
	return w.len;
}

/* A rule of a later version counts as the strictest. */
struct member_wg wg_part_decode(struct bytes bytes)
{
	struct reader r = reader_of(bytes);
	uint8_t rule = reader_u8(&r), trusted_len = reader_u8(&r), trouble = reader_u8(&r);
	struct member_wg part = {
		.rule = rule < ENCRYPT_ALL ? (enum encrypt_rule)rule : ENCRYPT_ALL,
		.trusted_len = trusted_len < 128 ? trusted_len : 128,
		.trouble = trouble < WG_REFUSED ? (enum wg_trouble)trouble : WG_REFUSED,
		.detour = reader_u8(&r) & PART_DETOUR,
	};

	for (size_t i = 0; i < WG_DEVICES; i++) {
		reader_copy(&r, part.keys[i].pk.b, sizeof(part.keys[i].pk.b));
		reader_copy(&r, part.keys[i].proof.b, sizeof(part.keys[i].proof.b));
		part.keys[i].port = reader_be16(&r);
	}
	if (r.broken || !part.keys[0].port || !part.keys[1].port)
		memset(part.keys, 0, sizeof(part.keys));
	return part.rule || part.trouble || part.keys[0].port ? part : (struct member_wg){ 0 };
}

void wg_record_encode(struct writer *w, const struct record_wg *record)
{
	writer_put(w, record->boot.b, sizeof(record->boot.b));
	writer_put(w, record->uid.b, sizeof(record->uid.b));
	writer_put(w, record->seeds, sizeof(record->seeds));
	writer_u8(w,
		  (uint8_t)((record->leaving ? LOG_LEAVING : 0) | (record->force ? LOG_FORCE : 0) |
			    (record->returning ? LOG_RETURNING : 0)));
}

bool wg_record_decode(struct reader *r, struct record_wg *ret)
{
	uint8_t flags;

	reader_copy(r, ret->boot.b, sizeof(ret->boot.b));
	reader_copy(r, ret->uid.b, sizeof(ret->uid.b));
	reader_copy(r, ret->seeds, sizeof(ret->seeds));
	flags = reader_u8(r);
	ret->leaving = flags & LOG_LEAVING;
	ret->force = flags & LOG_FORCE;
	ret->returning = flags & LOG_RETURNING;
	return flags <= LOG_FLAGS;
}
