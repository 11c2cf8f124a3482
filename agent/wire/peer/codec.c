/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Field tables for encoding and decoding the messages between agents. pb.h explains the table
 * format. The messages that concern the ledger are in ledger.c.
 */
#include "wire/peer/peer.h"

#include <assert.h>

#include "base/array.h"
#include "base/text.h"
#include "core/api/config.h"
#include "wire/peer/pb.h"

/* ---- messages that open, monitor, relay and close connections */

#define HELLO Weft__Peer__Hello, struct hello
static const struct pb_field hello_fields[] = {
	{ FIELD(HELLO, cluster_uuid, cluster), PB_BYTES_OR_NONE },
	{ FIELD(HELLO, term_pk, term_pk), PB_BYTES_OR_NONE },
	{ FIELD(HELLO, uid, uid), PB_UID },
	{ FIELD(HELLO, name, name), PB_NAME },
	{ FIELD(HELLO, incarnation, incarnation), PB_NUMBER },
	{ FIELD(HELLO, nonce, nonce), PB_NUMBER },
	{ FIELD(HELLO, listen, listen), PB_ENDPOINT },
	{ FIELD(HELLO, seen, seen), PB_IP },
	{ FIELD(HELLO, behind_nat, behind_nat), PB_BOOL },
	{ FIELD(HELLO, tunnel_port, tunnel_port), PB_NUMBER },
	{ FIELD(HELLO, range_v4, range.ip), PB_NUMBER },
	{ FIELD(HELLO, range_len, range.len), PB_NUMBER },
	{ FIELD(HELLO, block_len, block_len), PB_NUMBER, .max = 32 },
	{ FIELD(HELLO, want, want), PB_LENIENT, .max = CONN_WANT_COMMAND },
	{ FIELD(HELLO, agent_version, agent_version), PB_TEXT },
	{ FIELD(HELLO, ledger_version, ledger_version), PB_NUMBER },
	{ FIELD(HELLO, ticket, ticket), PB_MESSAGE, .table = &endorsement_table },
};

static bool decode_hello(struct pb_decoder *d, const void *pb, void *ours)
{
	struct hello *ret = ours;

	(void)pb;
	return pb_check_range(d, "Hello.range", ret->range);
}

static const struct pb_table hello_table = { &weft__peer__hello__descriptor, FIELDS(hello_fields),
					     decode_hello };

#define BYE Weft__Peer__Bye, struct bye
static const struct pb_field bye_fields[] = {
	{ FIELD(BYE, reason, reason), PB_LENIENT, .max = BYE_REASON_COUNT - 1 },
	{ FIELD(BYE, text, text), PB_TEXT },
	{ ARRAY(BYE, try_instead, try_instead, n_try_instead), PB_ENDPOINT },
};
static const struct pb_table bye_table = { &weft__peer__bye__descriptor, FIELDS(bye_fields) };

#define PING Weft__Peer__Ping, struct ping
static const struct pb_field ping_fields[] = {
	{ FIELD(PING, seq, seq), PB_NUMBER },
	{ FIELD(PING, members, members_digest), PB_NUMBER },
	{ FIELD(PING, slices, slices_digest), PB_NUMBER },
	{ FIELD(PING, slices_demand_ms, slices_demand_ms), PB_NUMBER },
	{ FIELD(PING, root, tree.root), PB_NUMBER },
	{ FIELD(PING, rank, tree.rank), PB_NUMBER },
	{ FIELD(PING, lazy, tree.lazy), PB_BOOL },
	{ FIELD(PING, ledger_version, ledger_version), PB_NUMBER },
	{ FIELD(PING, ledger_digest, ledger_digest), PB_NUMBER },
	{ FIELD(PING, want_low, want_low), PB_BOOL },
	{ FIELD(PING, wall_s, wall_s), PB_NUMBER },
};
static const struct pb_table ping_table = { &weft__peer__ping__descriptor, FIELDS(ping_fields) };

#define HELPER Weft__Peer__Helper, struct helper
static const struct pb_field helper_fields[] = {
	{ FIELD(HELPER, target, target), PB_UID },
	{ FIELD(HELPER, answer, answer), PB_BOOL },
	{ FIELD(HELPER, reachable, reachable), PB_BOOL },
};
static const struct pb_table helper_table = { &weft__peer__helper__descriptor,
					      FIELDS(helper_fields) };

#define STREAM Weft__Peer__Stream, struct stream
static const struct pb_field stream_fields[] = {
	{ FIELD(STREAM, peer, peer), PB_UID },
	{ FIELD(STREAM, number, number), PB_NUMBER },
	{ FIELD(STREAM, answer, answer), PB_BOOL },
	{ FIELD(STREAM, first, first), PB_BOOL },
	{ FIELD(STREAM, passed, passed), PB_BOOL },
	{ FIELD(STREAM, data, data), PB_BLOB, .max = STREAM_DATA_MAX },
};
static const struct pb_table stream_table = { &weft__peer__stream__descriptor,
					      FIELDS(stream_fields) };

#define DIRECTION_TEST Weft__Peer__DirectionTest, struct direction_test_message
static const struct pb_field direction_test_fields[] = {
	{ FIELD(DIRECTION_TEST, number, number), PB_NUMBER },
	{ FIELD(DIRECTION_TEST, answer, answer), PB_BOOL },
	{ FIELD(DIRECTION_TEST, result, result), PB_LENIENT, .max = DIRECTION_TEST_NOT_HEARD },
	{ FIELD(DIRECTION_TEST, ends, ends), PB_NUMBER },
};
static const struct pb_table direction_test_table = { &weft__peer__direction_test__descriptor,
						      FIELDS(direction_test_fields) };

/* ---- member records, and the messages that synchronise them */

#define FACT(name)                                                        \
#name, offsetof(struct facts, name), PB_SIZE(struct facts, name), \
		offsetof(Weft__Peer__MemberBody, name)

const struct fact_field fact_fields[] = {
	{ FACT(agent_version) },
	{ FACT(kernel_version) },
};
const size_t n_fact_fields = ARRAY_SIZE(fact_fields);

/* Decodes a member's informational strings, such as its kernel version. An overlong string is left
 * empty instead of being rejected, because a later release may allow longer ones. */
static void decode_facts(const Weft__Peer__MemberBody *from, struct facts *ret)
{
	for (size_t i = 0; i < n_fact_fields; i++) {
		const struct fact_field *field = &fact_fields[i];
		const char *text;

		memcpy(&text, (const char *)from + field->wire_offset, sizeof(text));
		(void)protobuf_decode_text(text, field->name, (char *)ret + field->offset,
					   field->size - 1, NULL);
	}
}

static void encode_facts(const struct facts *facts, Weft__Peer__MemberBody *to, struct arena *arena)
{
	for (size_t i = 0; i < n_fact_fields; i++) {
		char *text =
			protobuf_encode_text((const char *)facts + fact_fields[i].offset, arena);

		memcpy((char *)to + fact_fields[i].wire_offset, &text, sizeof(text));
	}
}

/* Decodes an optional IP address of `len` bytes in a member record. We will send packets to this
 * address, so it must be that of a single host. A multicast address would flood the network, and a
 * loopback address would send the packets back to us. */
static bool decode_host_ip(struct pb_decoder *d, const ProtobufCBinaryData *from, const char *field,
			   uint8_t len, struct ip *ret)
{
	if (from->len == 0)
		return true;
	if (from->len != len)
		return pb_refuse(d, "%s has %zu bytes, expected %u", field, from->len, len);
	*ret = (struct ip){ .len = len };
	memcpy(ret->b, from->data, len);
	return ip_is_host(ret) || pb_refuse(d, "%s is not a host's address", field);
}

size_t peer_wg_part_encode(const struct member_wg *part, uint8_t ret[static WG_PART_MAX])
{
	struct writer w = writer_to(ret, WG_PART_MAX);

	if (!part->rule && !part->trouble && !part->key.port)
		return 0;
	writer_u8(&w, (uint8_t)part->rule);
	writer_u8(&w, (uint8_t)part->trouble);
	if (part->key.port) {
		writer_put(&w, part->key.pk.b, sizeof(part->key.pk.b));
		writer_put(&w, part->key.proof.b, sizeof(part->key.proof.b));
		writer_be16(&w, part->key.port);
	}
	return w.len;
}

/* An unknown rule, which a later release might send, is treated as the strictest one. Rules are a
 * scale, which the core compares with < and >, so a new one must be listed by its strictness. */
static enum encrypt_rule decode_rule(enum encrypt_rule rule)
{
	switch (rule) {
	case ENCRYPT_AUTO:
	case ENCRYPT_ALL:
		return rule;
	}
	return ENCRYPT_ALL;
}

struct member_wg peer_wg_part_decode(struct bytes bytes)
{
	struct reader r = reader_of(bytes);
	uint8_t rule = reader_u8(&r), trouble = reader_u8(&r);
	struct member_wg part = {
		.rule = decode_rule((enum encrypt_rule)rule),
		.trouble = trouble < WG_REFUSED ? (enum wg_trouble)trouble : WG_REFUSED,
	};

	reader_copy(&r, part.key.pk.b, sizeof(part.key.pk.b));
	reader_copy(&r, part.key.proof.b, sizeof(part.key.proof.b));
	part.key.port = reader_be16(&r);
	if (r.broken || !part.key.port)
		part.key = (struct wg_claim){ 0 };
	return part.rule || part.trouble || part.key.port ? part : (struct member_wg){ 0 };
}

#define PATH_FAULT Weft__Peer__PathFault, struct path_fault
static const struct pb_field path_fault_fields[] = {
	{ FIELD(PATH_FAULT, peer, peer), PB_BYTES_OR_NONE },
	{ FIELD(PATH_FAULT, minute, minute), PB_NUMBER },
	{ FIELD(PATH_FAULT, unreachable, unreachable), PB_LENIENT, .max = UINT8_MAX },
	{ FIELD(PATH_FAULT, loss_percent, loss_percent), PB_LENIENT, .max = 100 },
	{ FIELD(PATH_FAULT, no_tcp, no_tcp), PB_BOOL },
	{ FIELD(PATH_FAULT, mtu, mtu), PB_LENIENT, .max = UINT16_MAX },
	{ FIELD(PATH_FAULT, cause, cause), PB_LENIENT, .max = UINT8_MAX },
};
static const struct pb_table path_fault_table = { &weft__peer__path_fault__descriptor,
						  FIELDS(path_fault_fields) };

/* A member's record lists the faults on its paths to other nodes. If a fault has none of the
 * symptoms that we know, it must be of a kind that a later release has added. We could not describe
 * such a fault, so this removes it from the list. */
static void drop_unknown_faults(const Weft__Peer__MemberBody *from, struct member_body *body)
{
	struct path_fault *faults = (struct path_fault *)(uintptr_t)body->faults;

	body->n_faults = 0;
	for (size_t i = 0; i < from->n_faults; i++) {
		faults[i].unreachable = from->faults[i]->unreachable & UNREACHABLE_BOTH;
		if (faults[i].unreachable || faults[i].mtu || faults[i].loss_percent ||
		    faults[i].no_tcp || faults[i].cause)
			faults[body->n_faults++] = faults[i];
	}
}

/* We could not explain an obstacle that a later release has added. Its entry stays zero, and so
 * identifies no Node. */
static bool is_unknown_obstacle(const void *pb)
{
	switch ((enum node_obstacle)((const Weft__Peer__Unreached *)pb)->obstacle) {
	case NODE_IS_TWIN:
	case NODE_IN_ROUTE:
	case NODE_IN_OWN_LAN:
		return false;
	}
	return true;
}

#define UNREACHED Weft__Peer__Unreached, struct unreached
static const struct pb_field unreached_fields[] = {
	{ FIELD(UNREACHED, overlay_ip, overlay_ip), PB_NUMBER },
	{ FIELD(UNREACHED, obstacle, obstacle), PB_NUMBER },
};
static const struct pb_table unreached_table = { &weft__peer__unreached__descriptor,
						 FIELDS(unreached_fields),
						 .is_unknown = is_unknown_obstacle };

/* The relays are sent as parallel arrays, in half the space of one message for each. */
static bool decode_relays(struct pb_decoder *d, const Weft__Peer__MemberBody *from,
			  struct member_body *ret)
{
	struct relay_entry *relays = pb_alloc(d, from->n_relay_to, sizeof(*relays));

	if (!relays)
		return false;
	if (from->n_relay_via != from->n_relay_to || from->n_relay_reason != from->n_relay_to)
		return pb_refuse(d, "MemberBody has columns of different lengths");
	for (size_t i = 0; i < from->n_relay_to; i++) {
		uint32_t reason = from->relay_reason[i];

		relays[i].peer = from->relay_to[i] % BLOCKS_MAX;
		relays[i].relay = from->relay_via[i] % BLOCKS_MAX;
		relays[i].reason = reason < RELAY_REASONS ? (enum relay_reason)reason
							  : RELAY_REASON_CUT;
	}
	ret->n_relays = from->n_relay_to;
	ret->relays = relays;
	return true;
}

/* A number below BLOCKS_MAX takes at most two bytes, on which MEMBER_BODY_MAX relies. */
static void encode_relays(const struct member_body *from, Weft__Peer__MemberBody *to,
			  struct arena *arena)
{
	size_t n = from->n_relays;

	to->n_relay_to = to->n_relay_via = to->n_relay_reason = n;
	to->relay_to = protobuf_encode_alloc(arena, n, sizeof(*to->relay_to));
	to->relay_via = protobuf_encode_alloc(arena, n, sizeof(*to->relay_via));
	to->relay_reason = protobuf_encode_alloc(arena, n, sizeof(*to->relay_reason));
	for (size_t i = 0; i < n; i++) {
		to->relay_to[i] = from->relays[i].peer % BLOCKS_MAX;
		to->relay_via[i] = from->relays[i].relay % BLOCKS_MAX;
		to->relay_reason[i] = from->relays[i].reason;
	}
}

#define MEMBER_BODY Weft__Peer__MemberBody, struct member_body
static const struct pb_field member_body_fields[] = {
	{ FIELD(MEMBER_BODY, epoch, epoch), PB_NUMBER },
	{ FIELD(MEMBER_BODY, nonce, nonce), PB_NUMBER },
	{ FIELD(MEMBER_BODY, control, control), PB_ENDPOINT },
	{ FIELD(MEMBER_BODY, mtu, mtu), PB_NUMBER, .max = UINT16_MAX },
	{ ARRAY(MEMBER_BODY, key_ids, keys.id, keys.n), PB_NUMBER },
	{ FIELD(MEMBER_BODY, oldest_pod_s, oldest_pod_s), PB_NUMBER },
	{ FIELD(MEMBER_BODY, nic, nic), PB_BYTES_OR_NONE },
	{ FIELD(MEMBER_BODY, ipv6, ipv6), PB_BOOL },
	{ FIELD(MEMBER_BODY, lacks_mirror, lacks_mirror), PB_BOOL },
	{ FIELD(MEMBER_BODY, answers_probes, answers_probes), PB_BOOL },
	{ FIELD(MEMBER_BODY, no_pods_yet, no_pods_yet), PB_BOOL },
	{ FIELD(MEMBER_BODY, reads_etcd, reads_etcd), PB_BOOL },
	{ FIELD(MEMBER_BODY, uses_relays, uses_relays), PB_BOOL },
	{ FIELD(MEMBER_BODY, is_relay, is_relay), PB_BOOL },
	{ FIELD(MEMBER_BODY, behind_nat, behind_nat), PB_BOOL },
	{ FIELD(MEMBER_BODY, outer, outer), PB_ENDPOINT },
	{ FIELD(MEMBER_BODY, other_ip, other_ip), PB_IP },
	{ FIELD(MEMBER_BODY, node_ip4, node_ip), PB_IP },
	{ LIST(MEMBER_BODY, unreached, unreached, n_unreached), PB_MESSAGE,
	  .table = &unreached_table },
	{ LIST(MEMBER_BODY, waiting, waiting, n_waiting), PB_NUMBER },
	{ LIST(MEMBER_BODY, faults, faults, n_faults), PB_MESSAGE, .table = &path_fault_table },
};

static bool decode_member_body(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__MemberBody *from = pb;
	struct member_body *ret = ours;
	struct ip overlay_ip = { 0 };

	/* Both tunnel addresses are decoded into vtep_ip. IPv4 comes second, so that it takes
	 * precedence if a member announces both. */
	if (!decode_host_ip(d, &from->vtep_ip6, "MemberBody.vtep_ip6", 16, &ret->vtep_ip) ||
	    !decode_host_ip(d, &from->vtep_ip4, "MemberBody.vtep_ip4", 4, &ret->vtep_ip) ||
	    !decode_host_ip(d, &from->overlay_ip4, "MemberBody.overlay_ip4", 4, &overlay_ip))
		return false;
	ret->overlay_ip = ip_to4(&overlay_ip);
	if (ret->other_ip.len == ret->vtep_ip.len || !ip_is_public(&ret->other_ip))
		ret->other_ip = (struct ip){ 0 };
	/* `nic` is the MAC address to which we send the member's pod traffic when no tunnel is
	 * needed. Ignore a multicast address, because the switch would flood that traffic to every
	 * host on the link. */
	if (ret->nic.b[0] & 1)
		ret->nic = (struct mac){ 0 };
	ret->wg = peer_wg_part_decode(pb_bytes_of(&from->wg));
	decode_facts(from, &ret->facts);
	drop_unknown_faults(from, ret);
	return decode_relays(d, from, ret);
}

static void encode_member_body(const void *ours, void *pb, struct arena *arena)
{
	const struct member_body *from = ours;
	Weft__Peer__MemberBody *to = pb;
	struct ip overlay_ip = ip_from4(from->overlay_ip);
	uint8_t *wg = protobuf_encode_alloc(arena, WG_PART_MAX, 1);

	if (from->vtep_ip.len == 16)
		to->vtep_ip6 = protobuf_borrow_bytes(from->vtep_ip.b, 16);
	else
		to->vtep_ip4 = protobuf_encode_bytes_or_none(from->vtep_ip.b, 4);
	to->overlay_ip4 = protobuf_encode_bytes_or_none(arena_memdup(arena, overlay_ip.b, 4), 4);
	to->wg = protobuf_borrow_bytes(wg, peer_wg_part_encode(&from->wg, wg));
	encode_facts(&from->facts, to, arena);
	encode_relays(from, to, arena);
}

static const struct pb_table member_body_table = { &weft__peer__member_body__descriptor,
						   FIELDS(member_body_fields), decode_member_body,
						   encode_member_body };

static struct bytes pack_member_body(const struct member_body *body, struct arena *arena)
{
	return pb_encode(&member_body_table, body, arena);
}

static bool unpack_member_body(struct bytes raw, struct arena *arena, struct member_body *ret,
			       struct err *err)
{
	memset(ret, 0, sizeof(*ret));
	return pb_decode(&member_body_table, raw, arena, ret, err);
}

const struct member_codec member_codec = { pack_member_body, unpack_member_body };

#define SUSPICION Weft__Peer__Suspicion, struct suspicion
static const struct pb_field suspicion_fields[] = {
	{ FIELD(SUSPICION, reporter, reporter), PB_UID },
	{ FIELD(SUSPICION, minute, minute), PB_NUMBER },
	{ FIELD(SUSPICION, key, key), PB_BYTES },
	{ FIELD(SUSPICION, signature, signature), PB_BYTES },
};
static const struct pb_table suspicion_table = { &weft__peer__suspicion__descriptor,
						 FIELDS(suspicion_fields) };

#define MEMBER Weft__Peer__Member, struct member_update
static const struct pb_field member_fields[] = {
	{ FIELD(MEMBER, uid, uid), PB_UID },
	{ FIELD(MEMBER, incarnation, incarnation), PB_NUMBER },
	{ FIELD(MEMBER, version, version), PB_NUMBER },
	{ FIELD(MEMBER, body, raw), PB_BLOB, .max = MEMBER_BODY_MAX },
	{ FIELD(MEMBER, signature, signature), PB_BYTES_OR_NONE },
	{ POINTER(MEMBER, suspicion, suspicion), PB_MESSAGE, .table = &suspicion_table },
};

/* An invalid member record does not close the connection, because the sender may only be forwarding
 * it, and may run a release that considers it valid. We zero the body instead. The core then
 * ignores the record, since its epoch is 0. */
static bool decode_member(struct pb_decoder *d, const void *pb, void *ours)
{
	struct member_update *ret = ours;

	(void)pb;
	if (!unpack_member_body(ret->raw, d->arena, &ret->body, NULL))
		ret->body = (struct member_body){ 0 };
	return true;
}

static const struct pb_table member_table = { &weft__peer__member__descriptor,
					      FIELDS(member_fields), decode_member };

#define DELTA Weft__Peer__Delta, struct delta
static const struct pb_field delta_fields[] = {
	{ LIST(DELTA, members, members, n_members), PB_MESSAGE, .table = &member_table },
	{ FIELD(DELTA, page, page), PB_BOOL },
	{ FIELD(DELTA, cursor, cursor), PB_BYTES_OR_NONE },
};
static const struct pb_table delta_table = { &weft__peer__delta__descriptor, FIELDS(delta_fields) };

#define DIGEST Weft__Peer__Digest, struct digest
static const struct pb_field digest_fields[] = {
	{ LIST(DIGEST, sums, sums, n), PB_NUMBER },
};
static const struct pb_table digest_table = { &weft__peer__digest__descriptor,
					      FIELDS(digest_fields) };

#define WANT_MEMBERS Weft__Peer__WantMembers, struct want_members
static const struct pb_field want_members_fields[] = {
	{ LIST(WANT_MEMBERS, leaves, leaves, n_leaves), PB_NUMBER },
	{ FIELD(WANT_MEMBERS, buckets, buckets), PB_BYTES_OR_NONE },
	{ FIELD(WANT_MEMBERS, after, after), PB_BYTES_OR_NONE },
	{ FIELD(WANT_MEMBERS, up_to, up_to), PB_BYTES_OR_NONE },
};
static const struct pb_table want_members_table = { &weft__peer__want_members__descriptor,
						    FIELDS(want_members_fields) };

/* ---- endpoint slices (protocol.md 2.14) */

/* Unlike other text, an invalid pod name is rejected instead of being sanitised, because changing
 * it would invalidate the slice's signature. */
static bool decode_pod_name(struct pb_decoder *d, const ProtobufCBinaryData *from, const char **ret)
{
	char *name = pb_alloc(d, from->len + 1, 1);

	if (!name)
		return false;
	if (from->len > 0)
		memcpy(name, from->data, from->len);
	*ret = name;
	return (strlen(name) == from->len && text_is_name(name, POD_NAME_MAX)) ||
	       pb_refuse(d, "Slice.names contains a name that is empty, too long or not printable");
}

#define SLICE Weft__Peer__Slice, struct slice_update
static const struct pb_field slice_fields[] = {
	{ FIELD(SLICE, block, head.block), PB_NUMBER, .max = BLOCKS_MAX - 1 },
	{ FIELD(SLICE, owner, head.owner), PB_UID },
	{ FIELD(SLICE, granted, head.granted), PB_NUMBER },
	{ FIELD(SLICE, incarnation, head.incarnation), PB_NUMBER },
	{ FIELD(SLICE, version, head.version), PB_NUMBER },
	{ FIELD(SLICE, used, head.used), PB_NUMBER },
	{ FIELD(SLICE, pending, head.pending), PB_NUMBER },
	{ FIELD(SLICE, hash, head.hash), PB_BYTES },
	{ FIELD(SLICE, signature, head.signature), PB_BYTES },
	{ FIELD(SLICE, given, given), PB_NUMBER },
};

static bool decode_slice(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__Slice *from = pb;
	struct slice_update *ret = ours;
	size_t n = (size_t)__builtin_popcountll(from->given);
	struct slice_entry *entries;

	if (from->n_names != n || from->identities.len != n * sizeof(struct identity_id))
		return pb_refuse(d, "Slice has columns of different lengths");
	if ((from->pending | from->given) & ~from->used)
		return pb_refuse(d, "Slice.used lacks an address that is set in pending or given");
	ret->entries = entries = pb_alloc(d, n, sizeof(*entries));
	for (size_t i = 0; entries && i < n; i++) {
		if (!decode_pod_name(d, &from->names[i], &entries[i].name))
			return false;
		entries[i].identity = ((const struct identity_id *)from->identities.data)[i];
	}
	return entries != NULL;
}

static void encode_slice(const void *ours, void *pb, struct arena *arena)
{
	const struct slice_update *from = ours;
	Weft__Peer__Slice *to = pb;
	size_t n = (size_t)__builtin_popcountll(from->given);
	struct identity_id *identities = protobuf_encode_alloc(arena, n, sizeof(*identities));

	to->n_names = n;
	to->names = protobuf_encode_alloc(arena, n, sizeof(*to->names));
	for (size_t i = 0; i < n; i++) {
		to->names[i] =
			protobuf_borrow_bytes(from->entries[i].name, strlen(from->entries[i].name));
		identities[i] = from->entries[i].identity;
	}
	to->identities = protobuf_borrow_bytes(identities, n * sizeof(*identities));
}

static const struct pb_table slice_table = { &weft__peer__slice__descriptor, FIELDS(slice_fields),
					     decode_slice, encode_slice };

#define SLICES Weft__Peer__Slices, struct slice_batch
static const struct pb_field slices_fields[] = {
	{ LIST(SLICES, slices, slices, n_slices), PB_MESSAGE, .table = &slice_table },
	/* No size limit is needed here, because the core checks each pod identity's size when it
	 * parses the identity. */
	{ LIST(SLICES, identities, identities, n_identities), PB_BLOB, .max = SIZE_MAX },
	{ FIELD(SLICES, page, page), PB_BOOL },
	{ FIELD(SLICES, done, n_done), PB_NUMBER },
};
static const struct pb_table slices_table = { &weft__peer__slices__descriptor,
					      FIELDS(slices_fields) };

#define WANT_SLICES Weft__Peer__WantSlices, struct want_slices
static const struct pb_field want_slices_fields[] = {
	{ ARRAY(WANT_SLICES, blocks, blocks, n_blocks), PB_NUMBER, .max = BLOCKS_MAX - 1 },
	{ ARRAY(WANT_SLICES, leaves, leaves, n_blocks), PB_NUMBER },
	{ ARRAY(WANT_SLICES, identities, identities, n_identities), PB_BYTES },
};

static bool decode_want_slices(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__WantSlices *from = pb;

	(void)ours;
	return from->n_leaves == from->n_blocks ||
	       pb_refuse(d, "WantSlices has columns of different lengths");
}

static const struct pb_table want_slices_table = { &weft__peer__want_slices__descriptor,
						   FIELDS(want_slices_fields), decode_want_slices };

/* ---- packet captures for `weftctl trace` */

#define FLOW Weft__Peer__Flow, struct flow
static const struct pb_field flow_fields[] = {
	{ FIELD(FLOW, from, from), PB_IP },
	{ FIELD(FLOW, to, to), PB_IP },
	{ FIELD(FLOW, protocol, protocol), PB_NUMBER },
	{ FIELD(FLOW, port, port), PB_NUMBER },
};

static bool decode_flow(struct pb_decoder *d, const void *pb, void *ours)
{
	struct flow *ret = ours;

	(void)pb;
	return (ret->from.len > 0 && ret->from.len == ret->to.len) ||
	       pb_refuse(d, "Flow needs two addresses of one family");
}

static bool is_empty_flow(const void *ours)
{
	const struct flow *flow = ours;

	return flow->from.len == 0;
}

static const struct pb_table flow_table = { &weft__peer__flow__descriptor, FIELDS(flow_fields),
					    decode_flow, .is_empty = is_empty_flow };

#define PACKET_TRACE Weft__Peer__PacketTrace, struct packet_trace
static const struct pb_field packet_trace_fields[] = {
	{ FIELD(PACKET_TRACE, verdict, verdict), PB_LENIENT, .max = PACKET_VERDICT_COUNT - 1,
	  .fallback = PACKET_IS_SEEN },
	{ FIELD(PACKET_TRACE, first, first), PB_MESSAGE, .table = &flow_table },
	{ FIELD(PACKET_TRACE, last, last), PB_MESSAGE, .table = &flow_table },
	{ FIELD(PACKET_TRACE, in, in), PB_TEXT },
	{ FIELD(PACKET_TRACE, out, out), PB_TEXT },
	{ FIELD(PACKET_TRACE, family, family), PB_TEXT },
	{ FIELD(PACKET_TRACE, table, table), PB_TEXT },
	{ FIELD(PACKET_TRACE, chain, chain), PB_TEXT },
	{ FIELD(PACKET_TRACE, handle, handle), PB_NUMBER },
	{ FIELD(PACKET_TRACE, comment, comment), PB_TEXT },
	{ FIELD(PACKET_TRACE, by_policy, by_policy), PB_BOOL },
	{ FIELD(PACKET_TRACE, rule, rule), PB_TEXT },
	{ FIELD(PACKET_TRACE, base_chain, base_chain), PB_TEXT },
	{ FIELD(PACKET_TRACE, met_ufw, met_ufw), PB_BOOL },
	{ FIELD(PACKET_TRACE, rule_is_partial, rule_is_partial), PB_BOOL },
	{ FIELD(PACKET_TRACE, tests_port, tests_port), PB_BOOL },
	{ FIELD(PACKET_TRACE, excludes_port, excludes_port), PB_BOOL },
	{ FIELD(PACKET_TRACE, tests_source, tests_source), PB_BOOL },
	{ FIELD(PACKET_TRACE, is_reset, is_reset), PB_BOOL },
};
static const struct pb_table packet_trace_table = { &weft__peer__packet_trace__descriptor,
						    FIELDS(packet_trace_fields) };

#define ROUTE_LOOKUP Weft__Peer__RouteLookup, struct route_lookup
static const struct pb_field route_lookup_fields[] = {
	{ FIELD(ROUTE_LOOKUP, state, state), PB_NUMBER },
	{ FIELD(ROUTE_LOOKUP, device, device), PB_TEXT },
	{ FIELD(ROUTE_LOOKUP, neighbour, neighbour), PB_IP },
	{ FIELD(ROUTE_LOOKUP, remote, remote), PB_IP },
	{ FIELD(ROUTE_LOOKUP, mtu, mtu), PB_NUMBER },
	{ FIELD(ROUTE_LOOKUP, has_filter, has_filter), PB_BOOL },
};

static bool is_empty_route_lookup(const void *ours)
{
	const struct route_lookup *route_lookup = ours;

	return route_lookup->state == ROUTE_LOOKUP_NONE;
}

static bool is_unknown_route_lookup(const void *pb)
{
	uint32_t state = ((const Weft__Peer__RouteLookup *)pb)->state;

	return state == ROUTE_LOOKUP_NONE || state >= ROUTE_LOOKUP_STATE_COUNT;
}

static const struct pb_table route_lookup_table = { &weft__peer__route_lookup__descriptor,
						    FIELDS(route_lookup_fields),
						    .is_empty = is_empty_route_lookup,
						    .is_unknown = is_unknown_route_lookup };

#define RULING Weft__Peer__Ruling, struct peer_ruling
static const struct pb_field ruling_fields[] = {
	{ FIELD(RULING, verdict, verdict), PB_LENIENT, VERDICT_REFUSED, VERDICT_UNKNOWN },
	{ FIELD(RULING, reason, reason), PB_LENIENT, RULING_UNKNOWN, RULING_UNKNOWN },
	{ FIELD(RULING, text, text), PB_TEXT },
	{ FIELD(RULING, pod, pod), PB_TEXT },
};

static const struct pb_table ruling_table = { &weft__peer__ruling__descriptor,
					      FIELDS(ruling_fields) };

#define CAPTURE Weft__Peer__Capture, struct capture_message
static const struct pb_field capture_fields[] = {
	{ FIELD(CAPTURE, number, number), PB_NUMBER },
	{ FIELD(CAPTURE, step, step), PB_LENIENT, .max = CAPTURE_STEP_COUNT - 1 },
	{ FIELD(CAPTURE, flow, flow), PB_MESSAGE, .table = &flow_table },
	{ FIELD(CAPTURE, packet, packet), PB_MESSAGE, .table = &packet_trace_table },
	{ FIELD(CAPTURE, tunnel, tunnel), PB_MESSAGE, .table = &packet_trace_table },
	{ FIELD(CAPTURE, legacy, legacy), PB_BOOL },
	{ FIELD(CAPTURE, lossy, lossy), PB_BOOL },
	{ FIELD(CAPTURE, text, text), PB_TEXT },
	{ FIELD(CAPTURE, onward, onward), PB_MESSAGE, .table = &route_lookup_table },
	{ FIELD(CAPTURE, back, back), PB_MESSAGE, .table = &route_lookup_table },
	{ FIELD(CAPTURE, yields, yields), PB_BOOL },
	{ FIELD(CAPTURE, send, send), PB_BOOL },
	{ FIELD(CAPTURE, answer, answer), PB_BOOL },
	{ FIELD(CAPTURE, ingress, rulings[INGRESS]), PB_MESSAGE, .table = &ruling_table },
	{ FIELD(CAPTURE, egress, rulings[EGRESS]), PB_MESSAGE, .table = &ruling_table },
};

static bool decode_capture(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__Capture *from = pb;
	struct capture_message *ret = ours;

	return (ret->step != CAPTURE_ASK && ret->step != CAPTURE_JUDGE) || from->flow ||
	       pb_refuse(d, "Capture request has no flow");
}

static const struct pb_table capture_table = { &weft__peer__capture__descriptor,
					       FIELDS(capture_fields), decode_capture };

/* ---- cluster-wide diagnostic queries (protocol.md 2.16) */

#define AGE_MAX_MS (UINT64_C(3650) * 86400 * 1000)

#define QUERY      Weft__Peer__Query, struct query_question
static const struct pb_field query_fields[] = {
	{ FIELD(QUERY, asker, id.asker), PB_UID },
	{ FIELD(QUERY, nonce, id.nonce), PB_NUMBER },
	{ FIELD(QUERY, number, id.number), PB_NUMBER },
	{ FIELD(QUERY, epoch, epoch), PB_NUMBER },
	{ FIELD(QUERY, topic, topic), PB_NUMBER },
	{ FIELD(QUERY, offset, offset), PB_NUMBER },
	{ FIELD(QUERY, routine, routine), PB_BOOL },
	{ FIELD(QUERY, unicast, unicast), PB_BOOL },
	{ FIELD(QUERY, signature, signature), PB_BYTES_OR_NONE },
};
static const struct pb_table query_table = { &weft__peer__query__descriptor, FIELDS(query_fields) };

#define QUERY_ANSWER Weft__Peer__QueryAnswer, struct query_answer
static const struct pb_field query_answer_fields[] = {
	{ FIELD(QUERY_ANSWER, uid, uid), PB_UID },
	{ FIELD(QUERY_ANSWER, epoch, epoch), PB_NUMBER },
	{ FIELD(QUERY_ANSWER, body, body), PB_BLOB, .max = QUERY_BODY_MAX },
	{ FIELD(QUERY_ANSWER, signature, signature), PB_BYTES },
};
static const struct pb_table query_answer_table = { &weft__peer__query_answer__descriptor,
						    FIELDS(query_answer_fields) };

#define QUERY_ANSWERS Weft__Peer__QueryAnswers, struct query_answers
static const struct pb_field query_answers_fields[] = {
	{ FIELD(QUERY_ANSWERS, asker, id.asker), PB_UID },
	{ FIELD(QUERY_ANSWERS, nonce, id.nonce), PB_NUMBER },
	{ FIELD(QUERY_ANSWERS, number, id.number), PB_NUMBER },
	{ LIST(QUERY_ANSWERS, answers, items, n), PB_MESSAGE, .table = &query_answer_table },
};
static const struct pb_table query_answers_table = { &weft__peer__query_answers__descriptor,
						     FIELDS(query_answers_fields) };

#define QUERY_EVENT Weft__Peer__QueryEvent, struct query_event
static const struct pb_field query_event_fields[] = {
	{ FIELD(QUERY_EVENT, age_ms, age_ms), PB_LENIENT, .max = AGE_MAX_MS,
	  .fallback = AGE_MAX_MS },
	{ FIELD(QUERY_EVENT, count, count), PB_NUMBER },
	{ FIELD(QUERY_EVENT, level, level), PB_LENIENT, .max = EVENT_RING_ERR,
	  .fallback = EVENT_RING_INFO },
	{ POINTER(QUERY_EVENT, text, text), PB_TEXT, .max = EVENT_RING_TEXT_MAX },
};
static const struct pb_table query_event_table = { &weft__peer__query_event__descriptor,
						   FIELDS(query_event_fields) };

#define HANDSHAKE Weft__Peer__Handshake, struct client_handshake
static const struct pb_field handshake_fields[] = {
	{ FIELD(HANDSHAKE, ip, ip), PB_NUMBER },
	{ FIELD(HANDSHAKE, at_s, at_s), PB_NUMBER },
};
static const struct pb_table handshake_table = { &weft__peer__handshake__descriptor,
						 FIELDS(handshake_fields) };

#define QUERY_BODY Weft__Peer__QueryBody, struct query_facts
static const struct pb_field query_body_fields[] = {
	{ FIELD(QUERY_BODY, state, state), PB_NUMBER },
	{ POINTER(QUERY_BODY, fault, fault), PB_TEXT, .max = QUERY_TEXT_MAX },
	{ POINTER(QUERY_BODY, detail, detail), PB_TEXT, .max = QUERY_TEXT_MAX },
	{ POINTER(QUERY_BODY, warning, warning), PB_TEXT, .max = QUERY_TEXT_MAX },
	{ FIELD(QUERY_BODY, warnings, n_warnings), PB_NUMBER },
	{ FIELD(QUERY_BODY, pods, pods), PB_NUMBER },
	{ FIELD(QUERY_BODY, blocks, blocks), PB_NUMBER },
	{ FIELD(QUERY_BODY, addresses_free, addresses_free), PB_NUMBER },
	{ FIELD(QUERY_BODY, flows, flows.bytes), PB_BLOB, .max = QUERY_BODY_MAX },
	{ FIELD(QUERY_BODY, flows_total, flows.total), PB_NUMBER, .max = RECORDING_BYTES_MAX },
	{ FIELD(QUERY_BODY, flows_checksum, flows.checksum), PB_NUMBER },
	{ FIELD(QUERY_BODY, hub_key, hub_key), PB_BYTES_OR_NONE },
	{ FIELD(QUERY_BODY, has_names, has_names), PB_BOOL },
	{ FIELD(QUERY_BODY, hub, hub), PB_ENDPOINT },
	{ FIELD(QUERY_BODY, ports_version, ports.version), PB_NUMBER },
	{ FIELD(QUERY_BODY, taken_protocol, ports.taken_protocol), PB_NUMBER },
	{ FIELD(QUERY_BODY, taken_port, ports.taken_port), PB_NUMBER },
	{ LIST(QUERY_BODY, clients, clients, n_clients), PB_MESSAGE, .table = &handshake_table },
	{ LIST(QUERY_BODY, events, events, n_events), PB_MESSAGE, .table = &query_event_table },
	{ FIELD(QUERY_BODY, more_events_age_ms, more_events_age_ms), PB_LENIENT, .max = AGE_MAX_MS,
	  .fallback = AGE_MAX_MS },
};

/* Decodes a node's answer to a query. Its probe results for each peer (`paths`) are sent as
 * parallel arrays, which take much less space than one message per peer. */
static bool decode_query_body(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__QueryBody *from = pb;
	struct query_facts *ret = ours;
	size_t n = from->n_path_peer;

	if (from->n_path_state != n || from->n_path_size != n || from->n_path_rtt_us != n ||
	    from->n_path_loss != n || from->n_path_unsettled != n)
		return pb_refuse(d, "QueryBody has columns of different lengths");
	ret->paths = pb_alloc(d, n, sizeof(*ret->paths));
	if (!ret->paths)
		return false;
	for (size_t i = 0; i < n; i++) {
		uint32_t state = from->path_state[i];
		uint32_t size = from->path_size[i], rtt_us = from->path_rtt_us[i];
		struct query_path *path = &ret->paths[ret->n_paths++];

		path->peer = from->path_peer[i];
		path->unsettled = from->path_unsettled[i];
		path->state = state < QUERY_PATH_STATES ? (enum query_path_state)state
							: QUERY_PATH_UNKNOWN;
		if (path->state <= QUERY_PATH_SILENT)
			continue;
		path->loss_percent = (uint8_t)(from->path_loss[i] < 100 ? from->path_loss[i] : 100);
		path->size = size < UINT16_MAX ? (uint16_t)size : UINT16_MAX;
		path->rtt_us = rtt_us < QUERY_RTT_MAX_US ? rtt_us : QUERY_RTT_MAX_US;
	}
	return true;
}

static void encode_query_body(const void *ours, void *pb, struct arena *arena)
{
	const struct query_facts *from = ours;
	Weft__Peer__QueryBody *to = pb;
	size_t n = from->n_paths;

	to->n_path_peer = to->n_path_state = to->n_path_unsettled = n;
	to->n_path_size = to->n_path_rtt_us = to->n_path_loss = n;
	to->path_peer = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	to->path_state = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	to->path_unsettled = protobuf_encode_alloc(arena, n, sizeof(protobuf_c_boolean));
	to->path_size = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	to->path_rtt_us = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	to->path_loss = protobuf_encode_alloc(arena, n, sizeof(uint32_t));
	for (size_t i = 0; i < n; i++) {
		const struct query_path *path = &from->paths[i];

		to->path_peer[i] = path->peer;
		to->path_state[i] = path->state;
		to->path_unsettled[i] = path->unsettled;
		to->path_size[i] = path->size;
		to->path_rtt_us[i] = path->rtt_us;
		to->path_loss[i] = path->loss_percent;
	}
}

static const struct pb_table query_body_table = { &weft__peer__query_body__descriptor,
						  FIELDS(query_body_fields), decode_query_body,
						  encode_query_body };

static struct bytes pack_query_body(const struct query_facts *body, struct arena *arena)
{
	return pb_encode(&query_body_table, body, arena);
}

static bool unpack_query_body(struct bytes raw, struct arena *arena, struct query_facts *ret,
			      struct err *err)
{
	memset(ret, 0, sizeof(*ret));
	return pb_decode(&query_body_table, raw, arena, ret, err);
}

const struct query_codec query_codec = { pack_query_body, unpack_query_body, recording_encode };

/* ---- dispatching by message type */

static const struct {
	const struct pb_table *table; /* NULL: this agent does not know the type */
	bool critical;
} types[] = {
	[MESSAGE_HELLO] = { &hello_table, .critical = true },
	[MESSAGE_BYE] = { &bye_table },
	[MESSAGE_PING] = { &ping_table },
	[MESSAGE_HELPER] = { &helper_table },
	[MESSAGE_DELTA] = { &delta_table },
	[MESSAGE_DIGEST] = { &digest_table },
	[MESSAGE_WANT_MEMBERS] = { &want_members_table },
	[MESSAGE_FEED] = { &feed_table, .critical = true },
	[MESSAGE_COMMAND] = { &command_table, .critical = true },
	[MESSAGE_REPLY] = { &reply_table, .critical = true },
	[MESSAGE_DIRECTION_TEST] = { &direction_test_table },
	[MESSAGE_SLICES] = { &slices_table },
	[MESSAGE_SLICE_DIGEST] = { &digest_table },
	[MESSAGE_WANT_SLICES] = { &want_slices_table },
	[MESSAGE_CAPTURE] = { &capture_table },
	[MESSAGE_QUERY] = { &query_table },
	[MESSAGE_QUERY_ANSWERS] = { &query_answers_table },
	[MESSAGE_STREAM] = { &stream_table },
};

bool peer_knows(uint8_t type)
{
	return type < ARRAY_SIZE(types) && types[type].table;
}

bool peer_is_critical(enum message_type type)
{
	return types[type].critical;
}

/* The offset of the body in a struct message. The bodies of all message types share one union, so
 * the offset of `hello` is valid for every type. */
enum { BODY_OFFSET = offsetof(struct message, hello) };

bool peer_decode(enum message_type type, struct bytes body, struct arena *arena,
		 struct message *ret, struct err *err)
{
	assert(peer_knows((uint8_t)type));
	memset(ret, 0, sizeof(*ret));
	ret->type = type;
	return pb_decode(types[type].table, body, arena, (char *)ret + BODY_OFFSET, err);
}

struct bytes peer_encode(const struct message *message, struct arena *arena)
{
	assert(peer_knows((uint8_t)message->type));
	assert(message->type != MESSAGE_DELTA || message->delta.n_members <= DELTA_MEMBERS_MAX);
	return pb_encode(types[message->type].table, (const char *)message + BODY_OFFSET, arena);
}
