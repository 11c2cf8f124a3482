/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Field tables (see pb.h) for the ledger's rows and for the commands that change the ledger. Only
 * the bounds of each field are checked here; core/ledger checks that the rows are consistent. A row
 * with an unknown status or state is rejected, because an agent cannot verify or use a ledger that
 * it does not fully understand.
 */
#include <assert.h>

#include "base/array.h"
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"

/* ---- managers and tokens */

static bool is_empty_endorsement(const void *ours)
{
	return memcmp(ours, &(struct endorsement){ 0 }, sizeof(struct endorsement)) == 0;
}

#define ENDORSEMENT Weft__Peer__Endorsement, struct endorsement
static const struct pb_field endorsement_fields[] = {
	{ FIELD(ENDORSEMENT, by, by), PB_BYTES_OR_NONE },
	{ FIELD(ENDORSEMENT, signature, signature), PB_BYTES_OR_NONE },
};
const struct pb_table endorsement_table = { &weft__peer__endorsement__descriptor,
					    FIELDS(endorsement_fields),
					    .is_empty = is_empty_endorsement };

#define PROMOTION Weft__Peer__Promotion, struct promotion
static const struct pb_field promotion_fields[] = {
	{ FIELD(PROMOTION, uid, uid), PB_BYTES_OR_NONE },
	{ FIELD(PROMOTION, key, key), PB_BYTES_OR_NONE },
	{ FIELD(PROMOTION, since, since), PB_NUMBER },
	{ FIELD(PROMOTION, until, until), PB_NUMBER },
	{ FIELD(PROMOTION, sponsor, sponsor), PB_MESSAGE, .table = &endorsement_table },
};
static const struct pb_table promotion_table = { &weft__peer__promotion__descriptor,
						 FIELDS(promotion_fields) };

#define TOKEN Weft__Peer__Token, struct token
static const struct pb_field token_fields[] = {
	{ FIELD(TOKEN, key, key), PB_BYTES_OR_NONE },
	{ FIELD(TOKEN, made_in, made_in), PB_NUMBER },
	{ FIELD(TOKEN, expires_s, expires_s), PB_NUMBER },
	{ FIELD(TOKEN, max_uses, max_uses), PB_NUMBER },
	{ FIELD(TOKEN, uses, n_uses), PB_NUMBER },
	{ FIELD(TOKEN, makes_manager, makes_manager), PB_BOOL },
	{ FIELD(TOKEN, maker, maker), PB_BYTES_OR_NONE },
	{ FIELD(TOKEN, terms, terms), PB_BYTES_OR_NONE },
};
const struct pb_table token_table = { &weft__peer__token__descriptor, FIELDS(token_fields) };

/* ---- access entries */

static const struct pb_table bare_table = { &weft__peer__bare_entry__descriptor };

#define CLIENT Weft__Peer__ClientEntry, struct access_entry
static const struct pb_field client_fields[] = {
	{ FIELD(CLIENT, name, client.name), PB_TEXT },
	{ FIELD(CLIENT, key, client.key), PB_BYTES_OR_NONE },
	{ FIELD(CLIENT, address, client.address), PB_NUMBER },
	{ FIELD(CLIENT, has_exit, client.has_exit), PB_BOOL },
};
static const struct pb_table client_table = { &weft__peer__client_entry__descriptor,
					      FIELDS(client_fields) };

#define ROUTE Weft__Peer__RouteEntry, struct access_entry
static const struct pb_field route_fields[] = {
	{ FIELD(ROUTE, prefix, route.prefix.ip), PB_IP },
	{ FIELD(ROUTE, prefix_len, route.prefix.len), PB_NUMBER, .max = 128 },
};
static const struct pb_table route_table = { &weft__peer__route_entry__descriptor,
					     FIELDS(route_fields) };

#define HOST Weft__Peer__HostEntry, struct access_entry
static const struct pb_field host_fields[] = {
	{ ARRAY(HOST, guests, host.guests, host.n_guests), PB_UID },
};
static const struct pb_table host_table = { &weft__peer__host_entry__descriptor,
					    FIELDS(host_fields) };

#define MULTICAST Weft__Peer__MulticastEntry, struct access_entry
static const struct pb_field multicast_fields[] = {
	{ FIELD(MULTICAST, vni, multicast.vni), PB_NUMBER },
};
static const struct pb_table multicast_table = { &weft__peer__multicast_entry__descriptor,
						 FIELDS(multicast_fields) };

#define RANGE_OF_PORTS Weft__Peer__PortRange, struct port_range
static const struct pb_field port_range_fields[] = {
	{ FIELD(RANGE_OF_PORTS, protocol, protocol), PB_NUMBER },
	{ FIELD(RANGE_OF_PORTS, first, first), PB_NUMBER },
	{ FIELD(RANGE_OF_PORTS, last, last), PB_NUMBER },
	{ FIELD(RANGE_OF_PORTS, to, to), PB_NUMBER },
};
static const struct pb_table port_range_table = { &weft__peer__port_range__descriptor,
						  FIELDS(port_range_fields) };

#define PORTS Weft__Peer__PortsEntry, struct access_entry
static const struct pb_field ports_fields[] = {
	{ FIELD(PORTS, target, ports.target), PB_TEXT },
	{ ARRAY(PORTS, ranges, ports.ranges, ports.n), PB_MESSAGE, .table = &port_range_table },
};
static const struct pb_table ports_table = { &weft__peer__ports_entry__descriptor,
					     FIELDS(ports_fields) };

/* The `oneof` case in which a kind of entry travels, and the field table of that case. */
struct entry_form {
	Weft__Peer__AccessEntry__KindCase kind_case;
	const struct pb_table *table;
};

/* Returns no table for a number after the last kind. */
static struct entry_form form_of(enum access_kind kind)
{
	switch (kind) {
	case ACCESS_CLIENT:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_CLIENT, &client_table };
	case ACCESS_ROUTE:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_ROUTE, &route_table };
	case ACCESS_MULTICAST:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_MULTICAST,
					    &multicast_table };
	case ACCESS_HOST:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_HOST, &host_table };
	case ACCESS_EXIT:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_EXIT, &bare_table };
	case ACCESS_PORTS:
		return (struct entry_form){ WEFT__PEER__ACCESS_ENTRY__KIND_PORTS, &ports_table };
	}
	return (struct entry_form){ 0 };
}

/* The case decides both the kind and which member of our union is filled, so no sender can make the
 * two disagree. All cases share one pointer in the generated struct, which we reach as `client`. */
static bool decode_entry(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__AccessEntry *from = pb;
	struct access_entry *ret = ours;

	for (ret->kind = 0; form_of(ret->kind).table; ret->kind++)
		if (form_of(ret->kind).kind_case == from->kind_case)
			return pb_read(d, form_of(ret->kind).table, from->client, ret);
	return pb_refuse(d, "AccessEntry is of an unknown kind");
}

static void encode_entry(const void *ours, void *pb, struct arena *arena)
{
	const struct access_entry *from = ours;
	struct entry_form form = form_of(from->kind);
	Weft__Peer__AccessEntry *to = pb;

	assert(form.table);
	to->kind_case = form.kind_case;
	to->client = pb_build(form.table, from, arena);
}

#define ENTRY Weft__Peer__AccessEntry, struct access_entry
static const struct pb_field entry_fields[] = {
	{ FIELD(ENTRY, scopes, scopes), PB_TEXT },
	{ ARRAY(ENTRY, nodes, nodes, n_nodes), PB_UID },
};
static const struct pb_table entry_table = { &weft__peer__access_entry__descriptor,
					     FIELDS(entry_fields), decode_entry, encode_entry };

/* ---- commands to the leader, and its replies */

#define ATTACH Weft__Peer__Attach, struct attach
static const struct pb_field attach_fields[] = {
	{ FIELD(ATTACH, name, name), PB_NAME },
	{ FIELD(ATTACH, node_ref, node_ref), PB_TEXT_BYTES },
	{ FIELD(ATTACH, sign_pk, sign_pk), PB_BYTES_OR_NONE },
	{ ARRAY(ATTACH, holds, holds, n_holds), PB_NUMBER, .max = BLOCKS_MAX - 1 },
	{ FIELD(ATTACH, jwt, jwt), PB_BLOB, .max = JWT_MAX },
};
static const struct pb_table attach_table = { &weft__peer__attach__descriptor,
					      FIELDS(attach_fields) };

#define ACQUIRE Weft__Peer__Acquire, struct acquire
static const struct pb_field acquire_fields[] = {
	{ FIELD(ACQUIRE, count, count), PB_NUMBER },
	{ FIELD(ACQUIRE, use_exact, exact), PB_BOOL },
	{ FIELD(ACQUIRE, exact, block), PB_NUMBER },
};
static const struct pb_table acquire_table = { &weft__peer__acquire__descriptor,
					       FIELDS(acquire_fields) };

#define BLOCKS Weft__Peer__Blocks, struct block_list
static const struct pb_field blocks_fields[] = {
	{ ARRAY(BLOCKS, block, block, n), PB_NUMBER, .max = BLOCKS_MAX - 1 },
};
static const struct pb_table blocks_table = { &weft__peer__blocks__descriptor,
					      FIELDS(blocks_fields) };

#define RANGE Weft__Peer__Range, struct prefix
static const struct pb_field range_fields[] = {
	{ FIELD(RANGE, ip, ip), PB_NUMBER },
	{ FIELD(RANGE, len, len), PB_NUMBER, .max = 32 },
};
static const struct pb_table range_table = { &weft__peer__range__descriptor, FIELDS(range_fields) };

#define RECLAIM Weft__Peer__Reclaim, struct reclaim
static const struct pb_field reclaim_fields[] = {
	{ FIELD(RECLAIM, name, name), PB_NAME },
	{ FIELD(RECLAIM, epoch, epoch), PB_NUMBER },
	{ FIELD(RECLAIM, uid, uid), PB_BYTES_OR_NONE },
};
static const struct pb_table reclaim_table = { &weft__peer__reclaim__descriptor,
					       FIELDS(reclaim_fields) };

#define SET Weft__Peer__Set, struct set_setting
static const struct pb_field set_fields[] = {
	{ FIELD(SET, setting, setting), PB_NUMBER },
	{ FIELD(SET, value, value), PB_NUMBER },
	{ FIELD(SET, raise, raise), PB_BOOL },
	{ FIELD(SET, seen, seen), PB_NUMBER },
};
static const struct pb_table set_table = { &weft__peer__set__descriptor, FIELDS(set_fields) };

#define POLICIES Weft__Peer__Policies, struct set_policies
static const struct pb_field policies_fields[] = {
	{ FIELD(POLICIES, packed, packed), PB_BLOB, .max = PACKED_POLICIES_MAX },
	{ FIELD(POLICIES, merges, merges), PB_BOOL },
	{ FIELD(POLICIES, based_on, based_on), PB_NUMBER },
};
static const struct pb_table policies_table = { &weft__peer__policies__descriptor,
						FIELDS(policies_fields) };

#define ROLE Weft__Peer__Role, struct role_change
static const struct pb_field role_fields[] = {
	{ FIELD(ROLE, name, name), PB_NAME },
	{ FIELD(ROLE, manager, manager), PB_BOOL },
};
static const struct pb_table role_table = { &weft__peer__role__descriptor, FIELDS(role_fields) };

#define REVOKE Weft__Peer__Revoke, struct revoke
static const struct pb_field revoke_fields[] = {
	{ FIELD(REVOKE, token, token), PB_NUMBER },
};
static const struct pb_table revoke_table = { &weft__peer__revoke__descriptor,
					      FIELDS(revoke_fields) };

#define ACCESS Weft__Peer__AccessChange, struct access_change
static const struct pb_field access_fields[] = {
	{ FIELD(ACCESS, entry, entry), PB_MESSAGE, .table = &entry_table },
	{ FIELD(ACCESS, removes, removes), PB_BOOL },
};
static const struct pb_table access_table = { &weft__peer__access_change__descriptor,
					      FIELDS(access_fields) };

#define MOVE Weft__Peer__Move, struct move_leader
static const struct pb_field move_fields[] = {
	/* The name of the new leader, or a new location for the ledger, such as "store:etcd". */
	{ FIELD(MOVE, name, name), PB_TEXT },
};
static const struct pb_table move_table = { &weft__peer__move__descriptor, FIELDS(move_fields) };

#define OBSERVED Weft__Peer__Observed, struct observed
static const struct pb_field observed_fields[] = {
	{ FIELD(OBSERVED, endpoint, endpoint), PB_ENDPOINT },
	{ FIELD(OBSERVED, members, members), PB_NUMBER },
	{ FIELD(OBSERVED, cooled, cooled), PB_NUMBER },
};

static bool is_empty_observed(const void *ours)
{
	const struct observed *observed = ours;

	return !observed->endpoint.ip_len && !observed->members && !observed->cooled;
}

static const struct pb_table observed_table = { &weft__peer__observed__descriptor,
						FIELDS(observed_fields),
						.is_empty = is_empty_observed };

#define COMMAND Weft__Peer__Command, struct command
static const struct pb_field command_fields[] = {
	{ FIELD(COMMAND, uid, uid), PB_UID },
	{ FIELD(COMMAND, seq, seq), PB_NUMBER },
	{ FIELD(COMMAND, observed, observed), PB_MESSAGE, .table = &observed_table },
};

/* Maps each ledger command to its protobuf `oneof` case and the field table of its argument. Both
 * our struct and the generated one keep the argument in a union, whose members all have the same
 * address. The code below therefore uses the member `attach` to access any message argument, and
 * `leave` to access any boolean one. */
static const struct {
	enum command_op op;
	Weft__Peer__Command__OpCase op_case;
	/* NULL if the command has no argument. Such a command is sent as a boolean set to true. */
	const struct pb_table *argument;
} operations[] = {
	{ COMMAND_ATTACH, WEFT__PEER__COMMAND__OP_ATTACH, &attach_table },
	{ COMMAND_ACQUIRE, WEFT__PEER__COMMAND__OP_ACQUIRE, &acquire_table },
	{ COMMAND_RELEASE, WEFT__PEER__COMMAND__OP_RELEASE, &blocks_table },
	{ COMMAND_EXPIRE, WEFT__PEER__COMMAND__OP_EXPIRE, &blocks_table },
	{ COMMAND_RANGE, WEFT__PEER__COMMAND__OP_RANGE, &range_table },
	{ COMMAND_RECLAIM, WEFT__PEER__COMMAND__OP_RECLAIM, &reclaim_table },
	{ COMMAND_SET, WEFT__PEER__COMMAND__OP_SET, &set_table },
	{ COMMAND_POLICIES, WEFT__PEER__COMMAND__OP_POLICIES, &policies_table },
	{ COMMAND_ROLE, WEFT__PEER__COMMAND__OP_ROLE, &role_table },
	{ COMMAND_TOKEN, WEFT__PEER__COMMAND__OP_TOKEN, &token_table },
	{ COMMAND_REVOKE, WEFT__PEER__COMMAND__OP_REVOKE, &revoke_table },
	{ COMMAND_ACCESS, WEFT__PEER__COMMAND__OP_ACCESS, &access_table },
	{ COMMAND_MOVE, WEFT__PEER__COMMAND__OP_MOVE, &move_table },
	{ COMMAND_LEADER, WEFT__PEER__COMMAND__OP_LEADER },
	{ COMMAND_LEAVE, WEFT__PEER__COMMAND__OP_LEAVE },
};

/* A command from a later release is decoded as COMMAND_UNKNOWN, so that the leader can reply with
 * an error instead of closing the connection. */
static bool decode_command(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__Command *from = pb;
	struct command *ret = ours;

	ret->op = COMMAND_UNKNOWN;
	for (size_t i = 0; i < ARRAY_SIZE(operations); i++) {
		const struct pb_table *argument = operations[i].argument;

		if (operations[i].op_case == from->op_case && (argument || from->leave)) {
			ret->op = operations[i].op;
			return !argument || pb_read(d, argument, from->attach, &ret->attach);
		}
	}
	return true;
}

static void encode_command(const void *ours, void *pb, struct arena *arena)
{
	const struct command *from = ours;
	Weft__Peer__Command *to = pb;

	for (size_t i = 0; i < ARRAY_SIZE(operations); i++) {
		if (operations[i].op != from->op)
			continue;
		to->op_case = operations[i].op_case;
		if (operations[i].argument)
			to->attach = pb_build(operations[i].argument, &from->attach, arena);
		else
			to->leave = true;
	}
}

const struct pb_table command_table = { &weft__peer__command__descriptor, FIELDS(command_fields),
					decode_command, encode_command };

struct bytes peer_command_encode(const struct command *command, struct arena *arena)
{
	return pb_encode(&command_table, command, arena);
}

#define REPLY Weft__Peer__Reply, struct reply
static const struct pb_field reply_fields[] = {
	{ FIELD(REPLY, seq, seq), PB_NUMBER },
	{ FIELD(REPLY, outcome, outcome), PB_LENIENT, .max = OUTCOME_COUNT - 1 },
	{ ARRAY(REPLY, block, blocks, n_blocks), PB_NUMBER, .max = BLOCKS_MAX - 1 },
	{ FIELD(REPLY, ledger_version, ledger_version), PB_NUMBER },
	{ FIELD(REPLY, redirect, redirect), PB_BYTES_OR_NONE },
	{ FIELD(REPLY, text, text), PB_TEXT },
	{ FIELD(REPLY, retry_ms, retry_ms), PB_NUMBER },
	{ FIELD(REPLY, name_in_use, name_in_use), PB_BOOL },
};

static bool decode_reply(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__Reply *from = pb;
	struct reply *ret = ours;

	ret->has_redirect = from->redirect.len > 0;
	return !ret->has_redirect || !uid_is_zero(&ret->redirect) ||
	       pb_refuse(d, "Reply.redirect is all zeroes");
}

static void encode_reply(const void *ours, void *pb, struct arena *arena)
{
	const struct reply *from = ours;
	Weft__Peer__Reply *to = pb;

	(void)arena;
	to->redirect.len = from->has_redirect ? sizeof(from->redirect) : 0;
}

const struct pb_table reply_table = { &weft__peer__reply__descriptor, FIELDS(reply_fields),
				      decode_reply, encode_reply };

/* ---- the ledger's cluster settings and node rows */

#define CONFIG Weft__Peer__Config, struct ledger_config
static const struct pb_field config_fields[] = {
	{ FIELD(CONFIG, number, number), PB_NUMBER },
	{ FIELD(CONFIG, cluster_uuid, cluster), PB_BYTES },
	{ FIELD(CONFIG, leader, leader), PB_UID },
	{ FIELD(CONFIG, term, term), PB_NUMBER },
	{ FIELD(CONFIG, term_pk, term_pk), PB_BYTES_OR_NONE },
	{ FIELD(CONFIG, shared, shared), PB_BOOL },
	{ FIELD(CONFIG, ended, ended), PB_BOOL },
	{ FIELD(CONFIG, range_v4, range.ip), PB_NUMBER },
	{ FIELD(CONFIG, range_len, range.len), PB_NUMBER },
	{ FIELD(CONFIG, block_len, block_len), PB_NUMBER, .max = 32 },
	{ FIELD(CONFIG, ula48, ula48), PB_BYTES_OR_NONE },
	{ FIELD(CONFIG, flows, flows), PB_NUMBER, .max = 1 },
	{ FIELD(CONFIG, flows_in, flows_in), PB_NUMBER },
	{ FIELD(CONFIG, max_blocks, max_blocks), PB_NUMBER },
	{ FIELD(CONFIG, reclaim_after_s, reclaim_after_s), PB_NUMBER },
	{ FIELD(CONFIG, reclaim_manual, reclaim_manual), PB_NUMBER, .max = 1 },
	{ FIELD(CONFIG, encrypt, encrypt), PB_NUMBER, .max = ENCRYPT_ALL },
	{ FIELD(CONFIG, encrypt_in, encrypt_in), PB_NUMBER },
	{ FIELD(CONFIG, policies, policies), PB_BLOB, .max = PACKED_POLICIES_MAX },
	{ FIELD(CONFIG, policies_in, policies_in), PB_NUMBER },
	{ FIELD(CONFIG, term_sponsor, term_sponsor), PB_MESSAGE, .table = &endorsement_table },
	{ LIST(CONFIG, promotions, promotions, n_promotions), PB_MESSAGE,
	  .table = &promotion_table },
	{ LIST(CONFIG, tokens, tokens, n_tokens), PB_MESSAGE, .table = &token_table },
	{ LIST(CONFIG, access, access, n_access), PB_MESSAGE, .table = &entry_table },
	{ FIELD(CONFIG, changed, changed), PB_NUMBER },
};

static bool decode_config(struct pb_decoder *d, const void *pb, void *ours)
{
	struct ledger_config *ret = ours;

	(void)pb;
	return pb_check_range(d, "Config.range", ret->range);
}

static const struct pb_table config_table = { &weft__peer__config__descriptor,
					      FIELDS(config_fields), decode_config };

#define PEER_ROW Weft__Peer__PeerRow, struct peer_row
static const struct pb_field peer_row_fields[] = {
	{ FIELD(PEER_ROW, uid, uid), PB_UID },
	{ POINTER(PEER_ROW, name, name), PB_NAME, .max = NAME_LEN_MAX },
	{ FIELD(PEER_ROW, epoch, epoch), PB_NUMBER },
	{ FIELD(PEER_ROW, status, status), PB_LENIENT, .max = PEER_FENCED },
	{ FIELD(PEER_ROW, sign_pk, sign_pk), PB_BYTES_OR_NONE },
	{ POINTER(PEER_ROW, node_ref, node_ref), PB_TEXT_BYTES, .max = NODE_REF_MAX },
	{ FIELD(PEER_ROW, last_seq, last_seq), PB_NUMBER },
	{ FIELD(PEER_ROW, token, token), PB_NUMBER },
	{ FIELD(PEER_ROW, changed, changed), PB_NUMBER },
	{ FIELD(PEER_ROW, endpoint, endpoint), PB_ENDPOINT },
};

static bool decode_peer_row(struct pb_decoder *d, const void *pb, void *ours)
{
	const struct peer_row *ret = ours;

	(void)pb;
	return ret->status != PEER_STATUS_UNKNOWN ||
	       pb_refuse(d, "PeerRow.status has an unknown value");
}

static const struct pb_table peer_row_table = { &weft__peer__peer_row__descriptor,
						FIELDS(peer_row_fields), decode_peer_row };

/* ---- block rows, which are sent as parallel arrays with each owner's uid listed only once */

static bool columns_agree(const Weft__Peer__BlockRows *from)
{
	return from->n_owner_ref == from->n_block && from->n_state == from->n_block &&
	       from->n_weak == from->n_block && from->n_changed == from->n_block &&
	       from->n_evidence == from->n_block && from->n_minute == from->n_block;
}

static bool decode_block(struct pb_decoder *d, const Weft__Peer__BlockRows *from, size_t i,
			 struct block_change *ret)
{
	uint32_t ref = from->owner_ref[i];

	if (ref > from->n_owner)
		return pb_refuse(d, "BlockRows.owner_ref is out of range");
	if (from->state[i] > BLOCK_HELD)
		return pb_refuse(d, "BlockRows.state has an unknown value");
	if (from->evidence[i] >= EVIDENCE_COUNT)
		return pb_refuse(d, "BlockRows.evidence has an unknown value");
	if (ref > 0)
		memcpy(&ret->row.owner, from->owner[ref - 1].data, sizeof(struct uid));
	ret->row.state = (enum block_state)from->state[i];
	ret->row.weak = from->weak[i];
	ret->row.evidence = (enum evidence)from->evidence[i];
	ret->row.minute = from->minute[i];
	ret->row.changed = from->changed[i];
	ret->block = from->block[i];
	return ret->block < BLOCKS_MAX ||
	       pb_refuse(d, "BlockRows.block is %u, expected below %d", ret->block, BLOCKS_MAX);
}

static bool decode_rows(struct pb_decoder *d, const void *pb, void *ours)
{
	const Weft__Peer__BlockRows *from = ((const Weft__Peer__Rows *)pb)->blocks;
	struct rows *ret = ours;
	struct block_change *blocks;

	if (!from)
		return true;
	blocks = pb_alloc(d, from->n_block, sizeof(*blocks));
	if (!blocks)
		return false;
	if (!columns_agree(from))
		return pb_refuse(d, "BlockRows has columns of different length");
	for (size_t i = 0; i < from->n_owner; i++)
		if (from->owner[i].len != sizeof(struct uid) ||
		    uid_is_zero((const struct uid *)from->owner[i].data))
			return pb_refuse(d, "BlockRows.owner is not a uid");
	for (size_t i = 0; i < from->n_block; i++)
		if (!decode_block(d, from, i, &blocks[i]))
			return false;
	ret->n_blocks = from->n_block;
	ret->blocks = blocks;
	return true;
}

struct owners { /* A hash table of the owners listed so far, indexed by the start of the uid. */
	uint32_t *slots; /* a position in `list` plus 1, or 0 if unused */
	size_t n_slots, n;
	ProtobufCBinaryData *list;
};

/* Returns the owner's position in the list, counted from 1, and adds the owner if necessary.
 * Returns 0 for a block without an owner. */
static uint32_t owner_ref(struct owners *owners, const struct uid *uid)
{
	size_t n_slots = owners->n_slots, at;
	uint32_t hash;

	if (uid_is_zero(uid))
		return 0;
	memcpy(&hash, uid->b, sizeof(hash));
	for (at = hash % n_slots; owners->slots[at]; at = (at + 1) % n_slots)
		if (memcmp(owners->list[owners->slots[at] - 1].data, uid->b, sizeof(uid->b)) == 0)
			return owners->slots[at];
	owners->list[owners->n++] = protobuf_borrow_bytes(uid->b, sizeof(uid->b));
	return owners->slots[at] = (uint32_t)owners->n;
}

static Weft__Peer__BlockRows *encode_block_rows(const struct rows *rows, struct arena *arena)
{
	Weft__Peer__BlockRows *to = protobuf_encode_alloc(arena, 1, sizeof(*to));
	size_t n = rows->n_blocks;
	struct owners owners = { .n_slots = 2 * n };

	weft__peer__block_rows__init(to);
	owners.slots = protobuf_encode_alloc(arena, owners.n_slots, sizeof(*owners.slots));
	owners.list = protobuf_encode_alloc(arena, n, sizeof(*owners.list));
	to->n_block = to->n_owner_ref = to->n_state = to->n_weak = to->n_changed = n;
	to->n_evidence = to->n_minute = n;
	to->block = protobuf_encode_alloc(arena, n, sizeof(*to->block));
	to->owner_ref = protobuf_encode_alloc(arena, n, sizeof(*to->owner_ref));
	to->state = protobuf_encode_alloc(arena, n, sizeof(*to->state));
	to->weak = protobuf_encode_alloc(arena, n, sizeof(*to->weak));
	to->evidence = protobuf_encode_alloc(arena, n, sizeof(*to->evidence));
	to->minute = protobuf_encode_alloc(arena, n, sizeof(*to->minute));
	to->changed = protobuf_encode_alloc(arena, n, sizeof(*to->changed));
	for (size_t i = 0; i < n; i++) {
		const struct block_change *change = &rows->blocks[i];

		to->block[i] = change->block;
		to->owner_ref[i] = owner_ref(&owners, &change->row.owner);
		to->state[i] = change->row.state;
		to->weak[i] = change->row.weak;
		to->evidence[i] = change->row.evidence;
		to->minute[i] = change->row.minute;
		to->changed[i] = change->row.changed;
	}
	to->n_owner = owners.n;
	to->owner = owners.list;
	return to;
}

/* ---- sets of ledger rows, and the Feed message that carries them between agents */

#define ROWS Weft__Peer__Rows, struct rows
static const struct pb_field rows_fields[] = {
	{ POINTER(ROWS, config, config), PB_MESSAGE, .table = &config_table },
	{ LIST(ROWS, peers, peers, n_peers), PB_MESSAGE, .table = &peer_row_table },
};

static void encode_rows(const void *ours, void *pb, struct arena *arena)
{
	const struct rows *from = ours;
	Weft__Peer__Rows *to = pb;

	assert(from->n_peers <= FEED_PEERS_MAX && from->n_blocks <= FEED_BLOCKS_MAX);
	if (from->n_blocks > 0)
		to->blocks = encode_block_rows(from, arena);
}

static bool is_empty_rows(const void *ours)
{
	const struct rows *rows = ours;

	return !rows->config && rows->n_peers == 0 && rows->n_blocks == 0;
}

const struct pb_table rows_table = { &weft__peer__rows__descriptor, FIELDS(rows_fields),
				     decode_rows, encode_rows, .is_empty = is_empty_rows };

static struct bytes pack_rows(const struct rows *rows, struct arena *arena)
{
	return pb_encode(&rows_table, rows, arena);
}

const struct rows_codec rows_codec = { pack_rows };

#define FEED Weft__Peer__Feed, struct feed
static const struct pb_field feed_fields[] = {
	{ FIELD(FEED, after, after), PB_NUMBER },
	{ FIELD(FEED, up_to, up_to), PB_NUMBER },
	{ FIELD(FEED, cursor, cursor), PB_NUMBER },
	{ FIELD(FEED, complete, complete), PB_BOOL },
	{ FIELD(FEED, want, want), PB_BOOL },
	{ FIELD(FEED, root, root), PB_BYTES_OR_NONE },
	{ FIELD(FEED, signature, signature), PB_BYTES_OR_NONE },
	{ FIELD(FEED, rows, rows), PB_MESSAGE, .table = &rows_table },
};
const struct pb_table feed_table = { &weft__peer__feed__descriptor, FIELDS(feed_fields) };
