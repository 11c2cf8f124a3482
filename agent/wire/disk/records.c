/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes and decodes the append-only log files in which the agent stores its state. Each record
 * consists of a length, a type, a body and a CRC. A bad record at the end of a file is treated as
 * an interrupted write, while one in the middle means that the file is corrupt.
 */
#include "wire/disk/disk.h"

#include <assert.h>
#include <errno.h>

#include "base/array.h"
#include "base/crc32c.h"
#include "wire/k8s/objects.h"
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"

enum {
	/* The file format version. A release that increments it must still read the previous
	 * version (protocol.md 2.9). */
	FORMAT = 1,
	HEAD_LEN = 5, /* the size of a record's length and type fields */
	CRC_LEN = 4,
	FRAME_LEN = HEAD_LEN + CRC_LEN,
	ARENA_MAX = 1 << 20,
	/* After a bad record, good_one_follows() looks for a valid record at every later offset,
	 * which could take very long in a file full of garbage. It gives up once it has checksummed
	 * this many bytes, and the file then counts as corrupt. */
	SEARCH_MAX = 64 << 20,
};

static const char file_letters[STORE_FILE_COUNT] = {
	[STORE_NODE] = 'n', [STORE_LEADER] = 'k',  [STORE_PODS] = 'p',   [STORE_POLICY] = 'o',
	[STORE_WG] = 'w',   [STORE_HOLDERS] = 'h', [STORE_AGREED] = 'a',
};

/* Returns true if records of this type belong in this file. `type` was read from disk, so it may
 * have any value. */
static bool belongs(enum store_file file, uint8_t type)
{
	static const enum store_file files[] = {
		[RECORD_NODE] = STORE_NODE,        [RECORD_LEADER] = STORE_LEADER,
		[RECORD_ALLOC] = STORE_PODS,       [RECORD_FREE] = STORE_PODS,
		[RECORD_CHECKPOINT] = STORE_PODS,  [RECORD_VIEW] = STORE_PODS,
		[RECORD_OBJECT] = STORE_POLICY,    [RECORD_POLICY] = STORE_POLICY,
		[RECORD_POLICY_MARK] = STORE_PODS, [RECORD_WG] = STORE_WG,
		[RECORD_HOLDERS] = STORE_HOLDERS,  [RECORD_AGREED] = STORE_AGREED,
	};

	return type >= RECORD_NODE && type < ARRAY_SIZE(files) && files[type] == file;
}

/* ---- encoding and decoding the individual fields of a record */

/* As with XDR's filters (xdr(3)), one function lists the fields of a record for both directions,
 * so the encoder and the decoder cannot disagree. Numbers are big-endian. */
struct codec {
	struct writer *w; /* set only for encoding */
	struct reader *r; /* set only for decoding */
	struct arena *arena;
	struct err *err;
};

/* Marks the record being decoded as corrupt if `valid` is false. Returns false if this or any
 * earlier check has failed. */
static bool require(struct codec *c, bool valid)
{
	if (c->r && !valid)
		c->r->broken = true;
	return !c->r || !c->r->broken;
}

/* When encoding, writes `value` in `width` bytes and returns it. When decoding, ignores `value` and
 * returns the number that it has read. */
static uint64_t code_number(struct codec *c, uint64_t value, size_t width)
{
	if (c->r)
		return reader_be(c->r, width);
	writer_be(c->w, value, width);
	return value;
}

static void code_bytes(struct codec *c, void *data, size_t len)
{
	if (c->r)
		reader_copy(c->r, data, len);
	else
		writer_put(c->w, data, len);
}

#define NUMBER(c, field, width) \
	((field) = (__typeof__(field))code_number(c, (uint64_t)(field), width))
#define BYTES(c, array) code_bytes(c, array, sizeof(array))

/* Encodes or decodes `n` booleans as the bits of one byte, with flags[0] in the lowest bit. */
static void code_flags(struct codec *c, size_t n, bool *const flags[])
{
	unsigned bits = 0;

	for (size_t i = 0; i < n; i++)
		bits |= (unsigned)*flags[i] << i;
	NUMBER(c, bits, 1);
	require(c, bits >> n == 0);
	for (size_t i = 0; i < n; i++)
		*flags[i] = bits >> i & 1;
}

/* Encodes or decodes bytes preceded by a 16-bit length. A decoded blob points into the file's
 * contents. */
static struct bytes code_blob(struct codec *c, struct bytes blob)
{
	NUMBER(c, blob.len, 2);
	if (c->r)
		return reader_bytes(c->r, blob.len);
	writer_put(c->w, blob.data, blob.len);
	return blob;
}

/* Encodes or decodes a string in a fixed-size buffer, which must be zeroed before decoding. */
static void code_string(struct codec *c, char *buf, size_t size)
{
	struct bytes text = code_blob(c, bytes_of(buf));

	if (c->r && text.len > 0 && require(c, text.len < size && !memchr(text.data, 0, text.len)))
		memcpy(buf, text.data, text.len);
}

/* Like code_string(), for a field that is a pointer and not an array. A decoded string is allocated
 * in the arena. */
static const char *code_name(struct codec *c, const char *name, size_t max)
{
	char *buf = c->r ? protobuf_encode_alloc(c->arena, max + 1, 1)
			 : protobuf_borrow_string(name ? name : "");

	code_string(c, buf, max + 1);
	return buf;
}

static void code_ip(struct codec *c, struct ip *ip)
{
	NUMBER(c, ip->len, 1);
	if (require(c, ip->len == 0 || ip->len == 4 || ip->len == 16))
		code_bytes(c, ip->b, ip->len);
}

/* ---- the bodies of records */

static void code_node(struct codec *c, struct record_node *node)
{
	assert(node->n_blocks <= OWN_BLOCKS_MAX);
	BYTES(c, node->cluster.b);
	BYTES(c, node->term_pk.b);
	NUMBER(c, node->term, 8);
	NUMBER(c, node->admission, 8);
	NUMBER(c, node->managers.version, 8);
	NUMBER(c, node->managers.n, 1);
	if (!require(c, node->managers.n <= MANAGERS_MAX))
		return;
	for (size_t i = 0; i < node->managers.n; i++)
		BYTES(c, node->managers.keys[i].b);
	code_flags(c, 3,
		   (bool *const[]){ &node->obeys_store, &node->nat_seen, &node->is_restored });
	NUMBER(c, node->state_stamp, 8);
	code_ip(c, &node->known_at.own);
	code_ip(c, &node->known_at.outer);
	NUMBER(c, node->tunnel_mtu, 4);
	NUMBER(c, node->floor.encrypt, 1);
	require(c, node->floor.encrypt <= ENCRYPT_ALL);
	NUMBER(c, node->floor.encrypt_in, 8);
	NUMBER(c, node->floor.policies_in, 8);
	NUMBER(c, node->range.ip, 4);
	NUMBER(c, node->range.len, 1);
	require(c, node->range.len <= 32 && (node->range.ip & ~prefix_mask(node->range.len)) == 0);
	NUMBER(c, node->block_len, 1);
	NUMBER(c, node->seq, 8);
	NUMBER(c, node->confirmed_in, 8);
	NUMBER(c, node->n_blocks, 2);
	if (!require(c, node->block_len <= 32 && node->n_blocks <= OWN_BLOCKS_MAX))
		return;
	for (size_t i = 0; i < node->n_blocks; i++) {
		NUMBER(c, node->blocks[i], 4);
		require(c, node->blocks[i] < BLOCKS_MAX);
	}
	/* This field comes last in the record, and a node without clients leaves it out. */
	if (c->r ? c->r->left > 0 : node->for_clients != 0)
		require(c, NUMBER(c, node->for_clients, 8) != 0);
}

static void code_leader(struct codec *c, struct record_leader *leader)
{
	struct bytes rows;

	NUMBER(c, leader->write, 8);
	code_flags(c, 2, (bool *[]){ &leader->whole, &leader->last });
	NUMBER(c, leader->base_version, 8);
	NUMBER(c, leader->version, 8);
	BYTES(c, leader->term_seed);
	if (!c->r) {
		rows = pb_encode(&rows_table, &leader->rows, c->arena);
		writer_put(c->w, rows.data, rows.len);
	} else if (!c->r->broken) {
		rows = reader_bytes(c->r, c->r->left);
		require(c, pb_decode(&rows_table, rows, c->arena, &leader->rows, c->err));
	}
}

static struct host_port code_port(struct codec *c, struct host_port port)
{
	NUMBER(c, port.protocol, 1);
	NUMBER(c, port.port, 2);
	NUMBER(c, port.pod_port, 2);
	NUMBER(c, port.host_ip.len, 1);
	if (require(c, port.host_ip.len == 0 || port.host_ip.len == 4 || port.host_ip.len == 16))
		code_bytes(c, port.host_ip.b, port.host_ip.len);
	require(c, port.port != 0 && port.pod_port != 0 && protocol_name(port.protocol));
	return port;
}

static void code_caps(struct codec *c, struct record_pod *pod)
{
	struct pod_caps *caps = &pod->caps;
	const char *network = code_name(c, caps->network, NAME_LEN_MAX);
	struct host_port *ports;

	caps->network = *network ? network : NULL;
	BYTES(c, caps->mac.b);
	code_flags(c, 2, (bool *[]){ &caps->no_default_route, &pod->ipv6_only });
	NUMBER(c, caps->ingress.bits_per_s, 8);
	NUMBER(c, caps->ingress.burst_bits, 8);
	NUMBER(c, caps->egress.bits_per_s, 8);
	NUMBER(c, caps->egress.burst_bits, 8);
	NUMBER(c, caps->n_ports, 2);
	if (!require(c, caps->n_ports <= POD_PORTS_MAX))
		return;
	ports = protobuf_encode_alloc(c->arena, caps->n_ports, sizeof(*ports));
	for (size_t i = 0; i < caps->n_ports; i++)
		ports[i] = code_port(c, c->r ? (struct host_port){ 0 } : caps->ports[i]);
	caps->ports = ports;
}

/* Encodes or decodes the multicast groups that a pod has joined. They come last in the record, so
 * their number is not stored: the decoder works it out from the bytes that remain. */
static void code_groups(struct codec *c, struct record_pod *pod)
{
	if (c->r)
		pod->n_groups = c->r->left / sizeof(pod->groups[0]);
	for (size_t i = 0; i < pod->n_groups && require(c, i < POD_GROUPS_MAX); i++)
		NUMBER(c, pod->groups[i], 4);
}

static void code_pod(struct codec *c, struct record_pod *pod, enum record_type type)
{
	code_string(c, pod->container_id, sizeof(pod->container_id));
	code_string(c, pod->ifname, sizeof(pod->ifname));
	NUMBER(c, pod->ip, 4);
	if (type == RECORD_FREE) {
		NUMBER(c, pod->freed_at.ms, 8);
		return;
	}
	NUMBER(c, pod->number, 8);
	code_string(c, pod->pod, sizeof(pod->pod));
	code_string(c, pod->netns, sizeof(pod->netns));
	NUMBER(c, pod->mtu, 4);
	NUMBER(c, pod->made_at_s, 8);
	code_string(c, pod->uid, sizeof(pod->uid));
	pod->identity = code_blob(c, pod->identity);
	BYTES(c, pod->prefix6.b);
	code_caps(c, pod);
	code_groups(c, pod);
}

static void code_checkpoint(struct codec *c, struct record_checkpoint *checkpoint)
{
	BYTES(c, checkpoint->boot.b);
	BYTES(c, checkpoint->uid.b);
	NUMBER(c, checkpoint->valid_until.ms, 8);
	code_node(c, &checkpoint->node);
}

static void code_wg(struct codec *c, struct record_wg *wg)
{
	BYTES(c, wg->boot.b);
	BYTES(c, wg->uid.b);
	BYTES(c, wg->seed);
}

static void code_holders(struct codec *c, struct record_holders *holders)
{
	struct held_address *items;

	NUMBER(c, holders->n, 2);
	if (!require(c, holders->n <= HOLDERS_MAX))
		return;
	items = protobuf_encode_alloc(c->arena, holders->n, sizeof(*items));
	for (size_t i = 0; i < holders->n; i++) {
		items[i] = c->r ? (struct held_address){ 0 } : holders->items[i];
		NUMBER(c, items[i].holder, 8);
		NUMBER(c, items[i].ip, 4);
	}
	holders->items = items;
}

_Static_assert(AGREED_MAX * sizeof(struct clause) + 4096 <= WIRE_RECORD_MAX, "all clauses fit");

static void code_agreed(struct codec *c, struct record_agreed *agreed)
{
	struct clause *clauses;

	BYTES(c, agreed->cluster.b);
	NUMBER(c, agreed->version, 8);
	code_string(c, agreed->exit_scopes, sizeof(agreed->exit_scopes));
	NUMBER(c, agreed->n, 2);
	if (!require(c, agreed->n <= AGREED_MAX))
		return;
	clauses = protobuf_encode_alloc(c->arena, agreed->n, sizeof(*clauses));
	for (size_t i = 0; i < agreed->n; i++) {
		clauses[i] = c->r ? (struct clause){ 0 } : agreed->clauses[i];
		BYTES(c, clauses[i].b);
	}
	agreed->clauses = clauses;
}

_Static_assert(OBJECT_BYTES_MAX + 4096 <= WIRE_RECORD_MAX, "each object fits into a record");

/* Encodes or decodes a network policy or a Namespace. Its JSON fills the rest of the record, and is
 * absent if the record marks a deletion. */
static void code_object(struct codec *c, const struct object **field)
{
	struct object *object = protobuf_encode_alloc(c->arena, 1, sizeof(*object));
	enum object_type type;

	*object = c->r ? (struct object){ .gone = true, .trouble = "" } : **field;
	*field = object;
	type = NUMBER(c, object->type, 1);
	object->ns = code_name(c, object->ns, NAMESPACE_LEN_MAX);
	object->name = code_name(c, object->name, NAME_LEN_MAX);
	if (!c->r) {
		writer_put(c->w, object->source.data, object->gone ? 0 : object->source.len);
	} else if (require(c, type <= OBJECT_POLICY) && c->r->left > 0) {
		struct bytes json = reader_bytes(c->r, c->r->left);

		require(c, objects_decode(json, false, c->arena, object, c->err));
		require(c, object->type == type);
	}
}

static void code_body(struct codec *c, struct record *record)
{
	switch (record->type) {
	case RECORD_NODE:
		code_node(c, &record->node);
		break;
	case RECORD_LEADER:
		code_leader(c, &record->leader);
		break;
	case RECORD_ALLOC:
	case RECORD_FREE:
		code_pod(c, &record->pod, record->type);
		break;
	case RECORD_VIEW:
		NUMBER(c, record->view_version, 8);
		BYTES(c, record->view_prefix6.b);
		break;
	case RECORD_CHECKPOINT:
		code_checkpoint(c, &record->checkpoint);
		break;
	case RECORD_WG:
		code_wg(c, &record->wg);
		break;
	case RECORD_HOLDERS:
		code_holders(c, &record->holders);
		break;
	case RECORD_AGREED:
		code_agreed(c, &record->agreed);
		break;
	case RECORD_OBJECT:
		code_object(c, &record->object);
		break;
	case RECORD_POLICY:
	case RECORD_POLICY_MARK:
		NUMBER(c, record->policy.enforces, 1);
		NUMBER(c, record->policy.complete, 1);
		break;
	}
}

/* ---- writing a log's header and records */

size_t wire_records_header(enum store_file file, uint8_t *buf, size_t cap)
{
	struct writer w = writer_to(buf, cap);

	writer_put(&w, "weft", 4);
	writer_u8(&w, (uint8_t)file_letters[file]);
	writer_put(&w, "lg", 2);
	writer_u8(&w, FORMAT);
	assert(!w.broken && w.len == WIRE_RECORDS_HEADER_LEN);
	return w.len;
}

size_t wire_record_encode(const struct record *record, uint8_t *buf, size_t cap)
{
	struct writer w = writer_to(buf, cap), head = writer_to(buf, HEAD_LEN);
	/* code_body() assigns to every field even when it is encoding, so it needs a writable
	 * copy. */
	struct record copy = *record;
	SCOPED_ARENA(arena);

	writer_reserve(&w, HEAD_LEN);
	code_body(&(struct codec){ .w = &w, .arena = &arena }, &copy);
	assert(!w.broken);
	writer_be32(&head, (uint32_t)(w.len - HEAD_LEN));
	writer_u8(&head, (uint8_t)record->type);
	writer_be32(&w, crc32c(0, buf, w.len));
	assert(!w.broken && w.len <= WIRE_RECORD_MAX);
	return w.len;
}

/* ---- reading a log, and detecting damage */

void wire_records_init(struct wire_records *reader, enum store_file file, struct bytes content)
{
	*reader = (struct wire_records){ .file = file, .rest = content };
	arena_init(&reader->arena, file == STORE_POLICY ? ARENA_UNLIMITED : ARENA_MAX);
}

void wire_records_done(struct wire_records *reader)
{
	arena_done(&reader->arena);
}

static void advance(struct wire_records *reader, size_t len)
{
	reader->good_len += len;
	reader->rest.data += len;
	reader->rest.len -= len;
}

/* Checks and skips the log's header. Returns false if it is wrong or incomplete. An incomplete
 * header only means that the file's first write was interrupted, so the log counts as empty and
 * reader->err is not set. */
static bool read_header(struct wire_records *reader)
{
	uint8_t header[WIRE_RECORDS_HEADER_LEN];
	size_t len = wire_records_header(reader->file, header, sizeof(header));
	size_t same = reader->rest.len < len ? reader->rest.len : len;
	bool is_ours = same == 0 || memcmp(reader->rest.data, header, same) == 0;

	if (is_ours && same < len) {
		reader->rest.len = 0;
		return false;
	}
	if (is_ours) {
		advance(reader, len);
		return true;
	}
	if (same == len && memcmp(reader->rest.data, header, len - 1) == 0)
		err_refuse(&reader->err, EPROTONOSUPPORT, "%s has format %u, this agent reads %d",
			   store_name(reader->file), reader->rest.data[len - 1], FORMAT);
	else
		err_refuse(&reader->err, EBADMSG, "%s has an invalid header",
			   store_name(reader->file));
	return false;
}

/* Returns the length of the first record, or 0 if it is incomplete or its CRC is wrong. */
static size_t whole_record(struct bytes bytes)
{
	struct reader r = reader_of(bytes);
	uint32_t len = reader_be32(&r);

	reader_u8(&r);
	if (r.broken || len > WIRE_RECORD_MAX - FRAME_LEN || len + CRC_LEN > r.left)
		return 0;
	reader_bytes(&r, len);
	return reader_be32(&r) == crc32c(0, bytes.data, HEAD_LEN + len) ? FRAME_LEN + len : 0;
}

/* Returns true if a valid record follows the bad one at the current position, which indicates
 * damage and not an interrupted write. The bad record's length may be wrong, so every offset is
 * tried. */
static bool good_one_follows(const struct wire_records *reader)
{
	size_t cost = 0;

	for (size_t at = 1; at + FRAME_LEN <= reader->rest.len; at++) {
		struct bytes here = { reader->rest.data + at, reader->rest.len - at };
		struct reader r = reader_of(here);
		uint32_t len = reader_be32(&r);

		if (!belongs(reader->file, reader_u8(&r)) || (uint64_t)len + CRC_LEN > r.left)
			continue;
		cost += len;
		if (cost > SEARCH_MAX || whole_record(here) > 0)
			return true;
	}
	return false;
}

static enum wire_records_result end_file(struct wire_records *reader)
{
	if (reader->rest.len > 0 && good_one_follows(reader)) {
		err_refuse(&reader->err, EBADMSG,
			   "%s is damaged at byte %zu, with records after it",
			   store_name(reader->file), reader->good_len);
		return WIRE_RECORDS_LOST;
	}
	reader->rest.len = 0;
	return WIRE_RECORDS_END;
}

static enum wire_records_result read_record(struct wire_records *reader, size_t len,
					    struct record *ret)
{
	struct bytes body = { reader->rest.data + HEAD_LEN, len - FRAME_LEN };
	uint8_t type = reader->rest.data[HEAD_LEN - 1];
	struct reader r = reader_of(body);
	struct err why = { 0 };

	memset(ret, 0, sizeof(*ret));
	if (!belongs(reader->file, type)) {
		err_refuse(&reader->err, EBADMSG, "%s has a record of type %u at byte %zu",
			   store_name(reader->file), type, reader->good_len);
		return WIRE_RECORDS_LOST;
	}
	ret->type = (enum record_type)type;
	code_body(&(struct codec){ .r = &r, .arena = &reader->arena, .err = &why }, ret);
	if (!reader_done(&r)) {
		err_refuse(&reader->err, EBADMSG, "%s has an invalid record at byte %zu%s%s",
			   store_name(reader->file), reader->good_len, why.code ? ": " : "",
			   why.text);
		return WIRE_RECORDS_LOST;
	}
	advance(reader, len);
	return WIRE_RECORDS_ONE;
}

enum wire_records_result wire_records_next(struct wire_records *reader, struct record *ret)
{
	size_t len;

	if (reader->err.code)
		return WIRE_RECORDS_LOST;
	arena_reset(&reader->arena);
	if (reader->good_len == 0 && !read_header(reader))
		return reader->err.code ? WIRE_RECORDS_LOST : WIRE_RECORDS_END;
	len = whole_record(reader->rest);
	return len > 0 ? read_record(reader, len, ret) : end_file(reader);
}
