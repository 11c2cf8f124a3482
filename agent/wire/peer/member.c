/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/peer/member.h"

#include <errno.h>

#include "wire/peer/wg.h"
#include "wire/util/pb_fields.h"

#define FACT(name)                                                                 \
#name, offsetof(struct facts, name), sizeof(((struct facts *)NULL)->name), \
		offsetof(Weft__Peer__MemberBody, name)

const struct fact_field fact_fields[] = {
	{ FACT(agent_version) },
	{ FACT(kernel_version) },
};
const size_t n_fact_fields = sizeof(fact_fields) / sizeof(fact_fields[0]);

/* A fact that is too long stays empty. A later version may allow more. */
static void take_facts(const Weft__Peer__MemberBody *from, struct facts *ret)
{
	for (size_t i = 0; i < n_fact_fields; i++) {
		const struct fact_field *field = &fact_fields[i];
		const char *text;

		memcpy(&text, (const char *)from + field->wire_offset, sizeof(text));
		(void)take_text(text, field->name, (char *)ret + field->offset, field->size - 1,
				NULL);
	}
}

static void give_facts(const struct facts *facts, Weft__Peer__MemberBody *to, struct arena *arena)
{
	for (size_t i = 0; i < n_fact_fields; i++) {
		char *text = give_text((const char *)facts + fact_fields[i].offset, arena);

		memcpy((char *)to + fact_fields[i].wire_offset, &text, sizeof(text));
	}
}

/* The tunnel sends to this address. A multicast address would make it flood, a loopback address
 * would return its own packets. */
static bool take_host_ip(const ProtobufCBinaryData *from, const char *field, size_t len,
			 struct ip *ret, struct err *err)
{
	*ret = (struct ip){ .len = (uint8_t)from->len };
	if (!take_bytes_or_none(from, field, ret->b, len, err))
		return false;
	if (from->len == 0 || ip_is_host(ret))
		return true;
	err_refuse(err, EBADMSG, "%s is not a host's address", field);
	return false;
}

static bool take_addresses(const Weft__Peer__MemberBody *from, struct member_body *ret,
			   struct err *err)
{
	struct ip four, six, node;

	if (!take_host_ip(&from->vtep_ip4, "MemberBody.vtep_ip4", 4, &four, err) ||
	    !take_host_ip(&from->vtep_ip6, "MemberBody.vtep_ip6", 16, &six, err) ||
	    !take_host_ip(&from->node_ip4, "MemberBody.node_ip4", 4, &node, err))
		return false;
	ret->vtep_ip = four.len > 0 ? four : six;
	ret->node_ip = ip_to4(&node);
	return true;
}

/* A group address would make a switch flood the packets of its pods. */
static bool take_card(const ProtobufCBinaryData *from, struct mac *ret, struct err *err)
{
	if (!take_bytes_or_none(from, "MemberBody.card", ret->b, sizeof(ret->b), err))
		return false;
	if (ret->b[0] & 1)
		*ret = (struct mac){ 0 };
	return true;
}

static bool take_mtu(uint32_t mtu, struct err *err)
{
	if (mtu <= UINT16_MAX)
		return true;
	err_refuse(err, EBADMSG, "MemberBody.mtu is %u, at most 65535 is allowed", mtu);
	return false;
}

/* A fault of a kind that a later version adds is left out. */
static bool take_faults(const Weft__Peer__MemberBody *from, struct arena *arena,
			struct member_body *ret, struct err *err)
{
	struct path_fault *faults;

	if (from->n_faults == 0)
		return true;
	if (!take_room(arena, from->n_faults, sizeof(*faults), &faults, err))
		return false;
	ret->faults = faults;
	for (size_t i = 0; i < from->n_faults; i++) {
		const Weft__Peer__PathFault *fault = from->faults[i];
		struct path_fault *to = &faults[ret->n_faults];

		if (!take_bytes_or_none(&fault->peer, "PathFault.peer", to->peer.b,
					sizeof(to->peer.b), err))
			return false;
		to->minute = fault->minute;
		to->torn = fault->torn & TORN_BOTH;
		to->mtu = fault->mtu <= UINT16_MAX ? (uint16_t)fault->mtu : 0;
		to->kernel = fault->kernel < KERNEL_TROUBLE_COUNT ? (uint8_t)fault->kernel : 0;
		ret->n_faults += to->torn || to->mtu || to->kernel;
	}
	return true;
}

static void give_faults(const struct member_body *body, Weft__Peer__MemberBody *to,
			struct arena *arena)
{
	to->n_faults = body->n_faults;
	to->faults = give_room(arena, body->n_faults, sizeof(Weft__Peer__PathFault *));
	for (size_t i = 0; i < body->n_faults; i++) {
		const struct path_fault *from = &body->faults[i];
		Weft__Peer__PathFault *fault = to->faults[i] = give_room(arena, 1, sizeof(*fault));

		weft__peer__path_fault__init(fault);
		fault->peer = give_bytes_or_none(from->peer.b, sizeof(from->peer.b));
		fault->torn = from->torn;
		fault->mtu = from->mtu;
		fault->minute = from->minute;
		fault->kernel = from->kernel;
	}
}

static bool decode_body(struct bytes raw, struct arena *arena, struct member_body *ret,
			struct err *err)
{
	const Weft__Peer__MemberBody *from;

	from = unpack(&weft__peer__member_body__descriptor, &peer_limits, raw, arena, err);
	if (!from)
		return false;
	memset(ret, 0, sizeof(*ret));
	ret->epoch = from->epoch;
	ret->nonce = from->nonce;
	ret->mtu = from->mtu;
	ret->takes = from->takes;
	ret->answers_probes = from->answers_probes;
	ret->ipv6 = from->ipv6;
	ret->keys.n = from->n_key_ids;
	for (size_t i = 0; i < from->n_key_ids; i++)
		ret->keys.id[i] = from->key_ids[i];
	take_facts(from, &ret->facts);
	ret->wg = wg_part_decode((struct bytes){ from->wg.data, from->wg.len });
	return take_endpoint(from->control, "MemberBody.control", &ret->control, err) &&
	       take_addresses(from, ret, err) && take_mtu(from->mtu, err) &&
	       take_card(&from->card, &ret->card, err) && take_faults(from, arena, ret, err);
}

static struct bytes encode_body(const struct member_body *body, struct arena *arena)
{
	Weft__Peer__MemberBody to = WEFT__PEER__MEMBER_BODY__INIT;
	Weft__Peer__Endpoint control;
	struct key_ids keys = body->keys;
	struct ip node_ip = ip_from4(body->node_ip);
	uint8_t wg[WG_PART_MAX], *packed;

	to.epoch = body->epoch;
	to.nonce = body->nonce;
	to.control = give_endpoint(&body->control, &control);
	if (body->vtep_ip.len == 16)
		to.vtep_ip6 = give_bytes(body->vtep_ip.b, 16);
	else
		to.vtep_ip4 = give_bytes_or_none(body->vtep_ip.b, 4);
	to.node_ip4 = give_bytes_or_none(node_ip.b, node_ip.len);
	to.mtu = body->mtu;
	to.card = give_bytes_or_none(body->card.b, sizeof(body->card.b));
	to.wg = give_bytes(wg, wg_part_encode(&body->wg, wg));
	to.takes = body->takes;
	to.answers_probes = body->answers_probes;
	to.ipv6 = body->ipv6;
	to.n_key_ids = keys.n;
	to.key_ids = keys.id;
	give_facts(&body->facts, &to, arena);
	give_faults(body, &to, arena);
	packed = give_room(arena, protobuf_c_message_get_packed_size(&to.base), 1);
	return (struct bytes){ packed, protobuf_c_message_pack(&to.base, packed) };
}

const struct member_codec member_codec = { encode_body, decode_body };
