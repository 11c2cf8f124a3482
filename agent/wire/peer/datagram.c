/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes probes and the other UDP datagrams of core/api/datagram.h. peer.h shows the
 * layout. */
#include "wire/peer/peer.h"

#include "base/crc32c.h"
#include "base/siphash.h"
#include "core/api/config.h"
#include "weft/net.h"

enum { UDP_HEADER = 8, IP_AND_UDP = DATAGRAM_SIZE_MIN - DATAGRAM_HEAD_LEN };
enum { IS_CHOSEN = 1, IN_DOUBT = 2, NEEDS_DIRECT = 4, DOUBTS_TCP = 8, ROUSES = 16, PUNCHES = 32 };

static size_t overhead_of(const struct datagram *datagram)
{
	return datagram->via == VIA_BARE ? WEFT_WG_OVERHEAD : 0;
}

static void write_path(struct writer *w, struct path_name path)
{
	writer_u8(w, (uint8_t)path.kind);
	writer_be16(w, path.relay);
}

static void write_body(struct writer *w, const struct datagram *d)
{
	switch (d->type) {
	case DATAGRAM_PROBE:
		writer_be32(w, d->probe.number);
		writer_be32(w, d->probe.stamp_us);
		write_path(w, d->probe.path);
		writer_u8(w, d->probe.loss_percent);
		writer_u8(w, (d->probe.is_chosen ? IS_CHOSEN : 0) |
				     (d->probe.in_doubt ? IN_DOUBT : 0) |
				     (d->probe.needs_direct ? NEEDS_DIRECT : 0) |
				     (d->probe.doubts_tcp ? DOUBTS_TCP : 0) |
				     (d->probe.rouses ? ROUSES : 0) |
				     (d->probe.punches ? PUNCHES : 0));
		break;
	case DATAGRAM_ANSWER:
		writer_be32(w, d->answer.number);
		writer_be32(w, d->answer.stamp_us);
		writer_be32(w, d->answer.missing);
		write_path(w, d->answer.in_use);
		break;
	case DATAGRAM_RELAY:
		writer_u8(w, (uint8_t)d->relay.step);
		writer_u8(w, d->relay.is_passed);
		writer_be16(w, d->relay.far_end);
		writer_be32(w, d->relay.number);
		writer_u8(w, d->relay.loss_percent);
		writer_be16(w, d->relay.mtu);
		writer_be64(w, d->relay.proof);
		break;
	case DATAGRAM_TRANSPORT_ASK:
	case DATAGRAM_TRANSPORT_ANSWER:
		writer_be64(w, d->transport.attempt_id);
		writer_u8(w, (uint8_t)d->transport.asked);
		writer_u8(w, (uint8_t)d->transport.routed);
		break;
	/* The answer reports the address and port from which the request arrived. The request
	 * carries the same fields as padding, so that both have the same length. */
	case DATAGRAM_ENDPOINT_ASK:
	case DATAGRAM_ENDPOINT_ANSWER:
		writer_put(w, d->seen_at.ip_len == 4 ? d->seen_at.ip : (uint8_t[4]){ 0 }, 4);
		writer_be16(w, d->seen_at.port);
		break;
	case DATAGRAM_BEACON:
		break;
	}
}

size_t peer_datagram_encode(const struct datagram *datagram, uint8_t ret[static DATAGRAM_HEAD_LEN])
{
	struct writer w = writer_to(memset(ret, 0, DATAGRAM_HEAD_LEN), DATAGRAM_HEAD_LEN);
	uint32_t mark = datagram->via == VIA_BARE ? DATAGRAM_BARE_MARK : 0;

	writer_be32(&w, mark << 24 | datagram->cookie);
	writer_u8(&w, (uint8_t)datagram->type);
	writer_be16(&w, datagram->sender);
	write_body(&w, datagram);
	writer_be64(&w, siphash24(datagram->mac_key, ret, w.len));
	return datagram->size > DATAGRAM_SIZE_MIN
		       ? datagram->size + overhead_of(datagram) - IP_AND_UDP
		       : w.len;
}

static uint8_t read_below(struct reader *r, unsigned limit)
{
	uint8_t value = reader_u8(r);

	r->broken |= value >= limit;
	return r->broken ? 0 : value;
}

static struct path_name read_path(struct reader *r)
{
	enum path_kind kind = read_below(r, PATH_KINDS);

	return (struct path_name){ kind, reader_be16(r) };
}

static void read_body(struct reader *r, struct datagram *d)
{
	uint8_t flags;

	switch (d->type) {
	case DATAGRAM_PROBE:
		d->probe.number = reader_be32(r);
		d->probe.stamp_us = reader_be32(r);
		d->probe.path = read_path(r);
		d->probe.loss_percent = read_below(r, 101);
		flags = reader_u8(r);
		d->probe.is_chosen = flags & IS_CHOSEN;
		d->probe.doubts_tcp = flags & DOUBTS_TCP;
		d->probe.in_doubt = flags & IN_DOUBT;
		d->probe.needs_direct = flags & NEEDS_DIRECT;
		d->probe.rouses = flags & ROUSES;
		d->probe.punches = flags & PUNCHES;
		break;
	case DATAGRAM_ANSWER:
		d->answer.number = reader_be32(r);
		d->answer.stamp_us = reader_be32(r);
		d->answer.missing = reader_be32(r);
		d->answer.in_use = read_path(r);
		break;
	case DATAGRAM_RELAY:
		d->relay.step = read_below(r, RELAY_STEPS);
		d->relay.is_passed = reader_u8(r);
		d->relay.far_end = reader_be16(r);
		d->relay.number = reader_be32(r);
		d->relay.loss_percent = read_below(r, 101);
		d->relay.mtu = reader_be16(r);
		d->relay.proof = reader_be64(r);
		break;
	case DATAGRAM_TRANSPORT_ASK:
	case DATAGRAM_TRANSPORT_ANSWER:
		d->transport.attempt_id = reader_be64(r);
		d->transport.asked = read_below(r, TRANSPORT_NONE);
		d->transport.routed = read_below(r, TRANSPORT_NONE);
		break;
	case DATAGRAM_ENDPOINT_ASK:
	case DATAGRAM_ENDPOINT_ANSWER:
		d->seen_at = endpoint_at(ip_from4(reader_be32(r)), 0);
		d->seen_at.port = reader_be16(r);
		break;
	case DATAGRAM_BEACON:
		break;
	}
}

bool peer_datagram_decode(struct bytes head, size_t len, struct datagram *ret)
{
	struct reader r = reader_of(head);
	uint32_t first = reader_be32(&r);

	*ret = (struct datagram){ .cookie = first & DATAGRAM_COOKIE_MASK,
				  .via = first >> 24 == DATAGRAM_BARE_MARK ? VIA_BARE
									   : VIA_TUNNEL };
	ret->type = read_below(&r, DATAGRAM_ENDPOINT_ANSWER + 1);
	ret->sender = reader_be16(&r);
	read_body(&r, ret);
	ret->covered = (struct bytes){ head.data, head.len - r.left };
	ret->mac = reader_be64(&r);
	if (len > DATAGRAM_HEAD_LEN + overhead_of(ret) && len + IP_AND_UDP <= UINT16_MAX)
		ret->size = (uint16_t)(len + IP_AND_UDP - overhead_of(ret));
	return ret->type && !r.broken;
}

size_t peer_datagram_wrap(const struct datagram *datagram, const struct config *config,
			  uint8_t ret[static DATAGRAM_WRAPPED_LEN])
{
	enum { VXLAN_HAS_VNI = 0x08000000, IPV4 = 0x0800, IP_FIRST = 0x4500, TTL_UDP = 0x4011 };
	enum { DYNAMIC_PORTS = 0xc000 };
	struct writer w = writer_to(ret, DATAGRAM_WRAPPED_LEN - DATAGRAM_HEAD_LEN);
	size_t len = peer_datagram_encode(datagram, ret + w.room);
	uint16_t size = (uint16_t)(len + IP_AND_UDP);
	uint64_t sum = (uint64_t)datagram->from_ip + datagram->to_ip + IP_FIRST + size + TTL_UDP;

	writer_be32(&w, VXLAN_HAS_VNI);
	writer_be32(&w, TUNNEL_VNI << 8);
	writer_put(&w, datagram->to_mac.b, sizeof(struct mac));
	writer_put(&w, config->vtep_mac.b, sizeof(struct mac));
	writer_be16(&w, IPV4);

	writer_be16(&w, IP_FIRST);
	writer_be16(&w, size);
	writer_be32(&w, 0);
	writer_be16(&w, TTL_UDP);
	writer_be16(&w, (uint16_t) ~(sum % UINT16_MAX)); /* the IP header checksum (RFC 1071) */
	writer_be32(&w, datagram->from_ip);
	writer_be32(&w, datagram->to_ip);

	/* Vary the inner source port. A relay derives its outer source port from the inner ports,
	 * so with constant ports all relayed probes would take the same link of a bond or ECMP
	 * group. The receiver's nftables rules restore the usual port. */
	writer_be16(&w, (uint16_t)(DYNAMIC_PORTS | crc32c(0, ret + w.room, DATAGRAM_HEAD_LEN)));
	writer_be16(&w, config->probe_port);
	writer_be16(&w, (uint16_t)(len + UDP_HEADER));
	writer_be16(&w, 0);
	return w.len + len;
}
