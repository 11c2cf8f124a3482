/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/probe.h"

enum { IP_AND_UDP = DATAGRAM_SIZE_MIN - DATAGRAM_HEAD_LEN };

size_t datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN])
{
	struct writer w = writer_to(ret, DATAGRAM_HEAD_LEN);

	writer_be64(&w, datagram->key);
	writer_u8(&w, (uint8_t)datagram->type);
	writer_u8(&w, (uint8_t)datagram->via);
	writer_be16(&w, datagram->size);
	writer_be32(&w, datagram->stamp_us);
	writer_be64(&w, datagram->token);
	writer_put(&w, datagram->sender.b, sizeof(datagram->sender.b));
	writer_be32(&w, datagram->lane);
	return datagram->type == DATAGRAM_PROBE ? (size_t)datagram->size - IP_AND_UDP
						: DATAGRAM_HEAD_LEN;
}

bool datagram_decode(struct bytes head, size_t len, struct datagram *ret)
{
	struct reader r = reader_of(head);
	uint8_t type, via;
	uint32_t lane;

	if (head.len < DATAGRAM_HEAD_LEN)
		return false;
	*ret = (struct datagram){ .key = reader_be64(&r) };
	type = reader_u8(&r);
	via = reader_u8(&r);
	ret->size = reader_be16(&r);
	ret->stamp_us = reader_be32(&r);
	ret->token = reader_be64(&r);
	reader_copy(&r, ret->sender.b, sizeof(ret->sender.b));
	lane = reader_be32(&r);
	ret->lane = lane < LANE_NONE ? (enum lane)lane : LANE_NONE;
	if (type < DATAGRAM_PROBE || type > DATAGRAM_BEACON || via >= DATAGRAM_VIAS)
		return false;
	ret->type = (enum datagram_type)type;
	ret->via = (enum datagram_via)via;
	if (type == DATAGRAM_PROBE)
		return ret->size == len + IP_AND_UDP;
	return type == DATAGRAM_BEACON || ret->size >= DATAGRAM_SIZE_MIN;
}
