/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/disk/records.h"

#include <assert.h>
#include <errno.h>

#include "base/crc32c.h"
#include "wire/k8s/objects.h"
#include "wire/peer/codec.h"
#include "wire/peer/fields.h"

enum {
	FORMAT = 1,   /* the next one must still read this one (protocol.md 2.9) */
	HEAD_LEN = 5, /* length and type */
	CRC_LEN = 4,
	FRAME_LEN = HEAD_LEN + CRC_LEN,
	LEADER_WHOLE = 1,
	LEADER_LAST = 2,
	ARENA_MAX = 1 << 20,
	/* Limit of the search for a good record after a bad one, in bytes under a CRC. Garbage that
	 * needs more is no partial tail. */
	SEARCH_MAX = 64 << 20,
};

static const char file_letters[STORE_FILE_COUNT] = {
	[STORE_NODE] = 'n',   [STORE_LEADER] = 'k', [STORE_PODS] = 'p',
	[STORE_POLICY] = 'o', [STORE_WG] = 'w',
};

static bool belongs(enum store_file file, uint8_t type)
{
	switch (type) {
	case RECORD_NODE:
		return file == STORE_NODE;
	case RECORD_LEADER:
		return file == STORE_LEADER;
	case RECORD_ALLOC:
	case RECORD_FREE:
	case RECORD_VIEW:
	case RECORD_TOKEN:
	case RECORD_POLICY_MARK:
		return file == STORE_PODS;
	case RECORD_OBJECT:
	case RECORD_POLICY:
		return file == STORE_POLICY;
	case RECORD_WG:
		return file == STORE_WG;
	default: /* a byte of a file, not yet our enum */
		return false;
	}
}

/* ---- bodies, numbers big-endian */

static void put_string(struct writer *w, const char *text)
{
	size_t len = strlen(text);

	writer_be16(w, (uint16_t)len);
	writer_put(w, text, len);
}

/* Shorter than the room, and nothing in it that would end it early. */
static void get_string(struct reader *r, char *ret, size_t room)
{
	size_t len = reader_be16(r);
	struct bytes text = reader_bytes(r, len);

	if (text.len >= room || (text.len > 0 && memchr(text.data, '\0', text.len))) {
		r->broken = true;
		return;
	}
	if (text.len > 0)
		memcpy(ret, text.data, text.len);
	ret[text.len] = '\0';
}

static void put_node(struct writer *w, const struct record_node *node)
{
	assert(node->n_blocks <= OWN_BLOCKS_MAX);
	writer_put(w, node->cluster.b, sizeof(node->cluster.b));
	writer_put(w, node->term_pk.b, sizeof(node->term_pk.b));
	writer_be64(w, node->term);
	writer_put(w, node->leader_pk.b, sizeof(node->leader_pk.b));
	writer_be32(w, node->range.ip);
	writer_u8(w, node->range.len);
	writer_u8(w, node->block_len);
	writer_be64(w, node->epoch);
	writer_be64(w, node->seq);
	writer_be64(w, node->confirmed_in);
	writer_be16(w, (uint16_t)node->n_blocks);
	for (size_t i = 0; i < node->n_blocks; i++)
		writer_be32(w, node->blocks[i]);
}

static bool get_node(struct reader *r, struct record_node *ret)
{
	reader_copy(r, ret->cluster.b, sizeof(ret->cluster.b));
	reader_copy(r, ret->term_pk.b, sizeof(ret->term_pk.b));
	ret->term = reader_be64(r);
	reader_copy(r, ret->leader_pk.b, sizeof(ret->leader_pk.b));
	ret->range.ip = reader_be32(r);
	ret->range.len = reader_u8(r);
	ret->block_len = reader_u8(r);
	ret->epoch = reader_be64(r);
	ret->seq = reader_be64(r);
	ret->confirmed_in = reader_be64(r);
	ret->n_blocks = reader_be16(r);
	if (ret->n_blocks > OWN_BLOCKS_MAX || ret->range.len > 32 || ret->block_len > 32 ||
	    (ret->range.ip & ~prefix_mask(ret->range.len)) != 0)
		return false;
	for (size_t i = 0; i < ret->n_blocks; i++) {
		ret->blocks[i] = reader_be32(r);
		if (ret->blocks[i] >= BLOCKS_MAX)
			return false;
	}
	return true;
}

static void put_leader(struct writer *w, const struct record_leader *leader)
{
	struct arena arena;
	struct bytes rows;

	writer_be64(w, leader->write);
	writer_u8(w,
		  (uint8_t)((leader->whole ? LEADER_WHOLE : 0) | (leader->last ? LEADER_LAST : 0)));
	writer_be64(w, leader->base_version);
	writer_be64(w, leader->version);
	writer_put(w, leader->term_seed, sizeof(leader->term_seed));
	arena_init(&arena, ARENA_UNLIMITED);
	rows = pb_encode(&rows_table, &leader->rows, &arena);
	writer_put(w, rows.data, rows.len);
	arena_done(&arena);
}

static bool get_leader(struct reader *r, struct arena *arena, struct record_leader *ret,
		       struct err *err)
{
	uint8_t flags;

	ret->write = reader_be64(r);
	flags = reader_u8(r);
	ret->whole = flags & LEADER_WHOLE;
	ret->last = flags & LEADER_LAST;
	ret->base_version = reader_be64(r);
	ret->version = reader_be64(r);
	reader_copy(r, ret->term_seed, sizeof(ret->term_seed));
	if (r->broken || flags > (LEADER_WHOLE | LEADER_LAST))
		return false;
	return pb_decode(&rows_table, reader_bytes(r, r->left), arena, &ret->rows, err);
}

static void put_rate(struct writer *w, const struct rate_limit *rate)
{
	writer_be64(w, rate->bits_per_s);
	writer_be64(w, rate->burst_bits);
}

static void get_rate(struct reader *r, struct rate_limit *ret)
{
	ret->bits_per_s = reader_be64(r);
	ret->burst_bits = reader_be64(r);
}

static void put_port(struct writer *w, const struct host_port *port)
{
	writer_u8(w, port->protocol);
	writer_be16(w, port->port);
	writer_be16(w, port->pod_port);
	writer_u8(w, port->host_ip.len);
	writer_put(w, port->host_ip.b, port->host_ip.len);
}

static bool get_port(struct reader *r, struct host_port *ret)
{
	ret->protocol = reader_u8(r);
	ret->port = reader_be16(r);
	ret->pod_port = reader_be16(r);
	ret->host_ip.len = reader_u8(r);
	if (ret->host_ip.len != 0 && ret->host_ip.len != 4 && ret->host_ip.len != 16)
		return false;
	reader_copy(r, ret->host_ip.b, ret->host_ip.len);
	return ret->port != 0 && ret->pod_port != 0 && protocol_name(ret->protocol);
}

static void put_caps(struct writer *w, const struct pod_caps *caps)
{
	put_string(w, caps->network ? caps->network : "");
	writer_put(w, caps->mac.b, sizeof(caps->mac.b));
	writer_u8(w, caps->no_default_route);
	put_rate(w, &caps->ingress);
	put_rate(w, &caps->egress);
	writer_be16(w, (uint16_t)caps->n_ports);
	for (size_t i = 0; i < caps->n_ports; i++)
		put_port(w, &caps->ports[i]);
}

static bool get_caps(struct reader *r, struct arena *arena, struct pod_caps *ret)
{
	struct host_port *ports;
	char *network = encode_room(arena, NAME_LEN_MAX + 1, 1);

	get_string(r, network, NAME_LEN_MAX + 1);
	ret->network = network[0] ? network : NULL;
	reader_copy(r, ret->mac.b, sizeof(ret->mac.b));
	ret->no_default_route = reader_u8(r) != 0;
	get_rate(r, &ret->ingress);
	get_rate(r, &ret->egress);
	ret->n_ports = reader_be16(r);
	if (ret->n_ports > POD_PORTS_MAX)
		return false;
	ret->ports = ports = encode_room(arena, ret->n_ports, sizeof(*ports));
	for (size_t i = 0; i < ret->n_ports; i++)
		if (!get_port(r, &ports[i]))
			return false;
	return true;
}

static void put_pod(struct writer *w, const struct record_pod *pod, bool whole)
{
	put_string(w, pod->container_id);
	put_string(w, pod->ifname);
	writer_be32(w, pod->ip);
	if (!whole) {
		writer_be64(w, (uint64_t)pod->freed_at.ms);
		return;
	}
	writer_be64(w, pod->number);
	put_string(w, pod->pod);
	put_string(w, pod->netns);
	writer_be32(w, pod->mtu);
	writer_be64(w, pod->made_at_s);
	put_string(w, pod->uid);
	writer_be16(w, (uint16_t)pod->kind.len);
	writer_put(w, pod->kind.data, pod->kind.len);
	writer_put(w, pod->prefix6.b, sizeof(pod->prefix6.b));
	put_caps(w, &pod->caps);
}

static void get_pod(struct reader *r, struct record_pod *ret, bool whole)
{
	get_string(r, ret->container_id, sizeof(ret->container_id));
	get_string(r, ret->ifname, sizeof(ret->ifname));
	ret->ip = reader_be32(r);
	if (!whole) {
		ret->freed_at.ms = (int64_t)reader_be64(r);
		return;
	}
	ret->number = reader_be64(r);
	get_string(r, ret->pod, sizeof(ret->pod));
	get_string(r, ret->netns, sizeof(ret->netns));
	ret->mtu = reader_be32(r);
	ret->made_at_s = reader_be64(r);
	get_string(r, ret->uid, sizeof(ret->uid));
	ret->kind = reader_bytes(r, reader_be16(r));
	reader_copy(r, ret->prefix6.b, sizeof(ret->prefix6.b));
}

static void put_token(struct writer *w, const struct record_token *token)
{
	writer_put(w, token->boot.b, sizeof(token->boot.b));
	writer_put(w, token->uid.b, sizeof(token->uid.b));
	writer_be64(w, token->epoch);
	writer_be64(w, token->seq);
	writer_be64(w, token->confirmed_in);
	writer_be64(w, (uint64_t)token->marked_at.ms);
	writer_be64(w, (uint64_t)token->wall_offset_ms);
	writer_u8(w, token->displaced);
}

static void get_token(struct reader *r, struct record_token *ret)
{
	reader_copy(r, ret->boot.b, sizeof(ret->boot.b));
	reader_copy(r, ret->uid.b, sizeof(ret->uid.b));
	ret->epoch = reader_be64(r);
	ret->seq = reader_be64(r);
	ret->confirmed_in = reader_be64(r);
	ret->marked_at.ms = (int64_t)reader_be64(r);
	ret->wall_offset_ms = (int64_t)reader_be64(r);
	ret->displaced = reader_u8(r) != 0;
}

enum { LOG_LEAVING = 1, LOG_FORCE = 2, LOG_RETURNING = 4, LOG_FLAGS = 7 };

static void put_wg(struct writer *w, const struct record_wg *record)
{
	writer_put(w, record->boot.b, sizeof(record->boot.b));
	writer_put(w, record->uid.b, sizeof(record->uid.b));
	writer_put(w, record->seeds, sizeof(record->seeds));
	writer_u8(w,
		  (uint8_t)((record->leaving ? LOG_LEAVING : 0) | (record->force ? LOG_FORCE : 0) |
			    (record->returning ? LOG_RETURNING : 0)));
}

static bool get_wg(struct reader *r, struct record_wg *ret)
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

_Static_assert(OBJECT_BYTES_MAX + 4096 <= WIRE_RECORD_MAX, "each object fits into a record");

/* The names, then the JSON, of which an object that is gone has none. */
static void put_object(struct writer *w, const struct object *object)
{
	writer_u8(w, (uint8_t)object->type);
	put_string(w, object->ns);
	put_string(w, object->name);
	if (!object->gone)
		writer_put(w, object->source.data, object->source.len);
}

static bool get_object(struct reader *r, struct arena *arena, const struct object **ret,
		       struct err *err)
{
	struct object *object = encode_room(arena, 1, sizeof(*object));
	char *ns = encode_room(arena, NAMESPACE_LEN_MAX + 1, 1);
	char *name = encode_room(arena, NAME_LEN_MAX + 1, 1);
	uint8_t type = reader_u8(r);

	get_string(r, ns, NAMESPACE_LEN_MAX + 1);
	get_string(r, name, NAME_LEN_MAX + 1);
	if (r->broken || type > OBJECT_POLICY)
		return false;
	*object = (struct object){ (enum object_type)type, ns, name, .gone = true, .trouble = "" };
	*ret = object;
	return r->left == 0 ||
	       (objects_decode(reader_bytes(r, r->left), false, arena, object, err) &&
		object->type == type);
}

static void put_body(struct writer *w, const struct record *record)
{
	switch (record->type) {
	case RECORD_NODE:
		put_node(w, &record->node);
		break;
	case RECORD_LEADER:
		put_leader(w, &record->leader);
		break;
	case RECORD_ALLOC:
		put_pod(w, &record->pod, true);
		break;
	case RECORD_FREE:
		put_pod(w, &record->pod, false);
		break;
	case RECORD_VIEW:
		writer_be64(w, record->view_version);
		writer_put(w, record->view_prefix6.b, sizeof(record->view_prefix6.b));
		break;
	case RECORD_TOKEN:
		put_token(w, &record->token);
		break;
	case RECORD_WG:
		put_wg(w, &record->wg);
		break;
	case RECORD_OBJECT:
		put_object(w, record->object);
		break;
	case RECORD_POLICY:
	case RECORD_POLICY_MARK:
		writer_u8(w, record->policy.enforces);
		writer_u8(w, record->policy.complete);
		break;
	}
}

/* `r` holds the body, whose CRC was good. False: its content is invalid, err may say why. */
static bool get_body(struct reader *r, struct arena *arena, struct record *ret, struct err *err)
{
	switch (ret->type) {
	case RECORD_NODE:
		return get_node(r, &ret->node);
	case RECORD_LEADER:
		return get_leader(r, arena, &ret->leader, err);
	case RECORD_ALLOC:
		get_pod(r, &ret->pod, true);
		return get_caps(r, arena, &ret->pod.caps);
	case RECORD_FREE:
		get_pod(r, &ret->pod, false);
		return true;
	case RECORD_VIEW:
		ret->view_version = reader_be64(r);
		reader_copy(r, ret->view_prefix6.b, sizeof(ret->view_prefix6.b));
		return true;
	case RECORD_TOKEN:
		get_token(r, &ret->token);
		return true;
	case RECORD_WG:
		return get_wg(r, &ret->wg);
	case RECORD_OBJECT:
		return get_object(r, arena, &ret->object, err);
	case RECORD_POLICY:
	case RECORD_POLICY_MARK:
		ret->policy.enforces = reader_u8(r) != 0;
		ret->policy.complete = reader_u8(r) != 0;
		return true;
	}
	return false;
}

/* ---- writing */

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

	writer_reserve(&w, HEAD_LEN);
	put_body(&w, record);
	assert(!w.broken);
	writer_be32(&head, (uint32_t)(w.len - HEAD_LEN));
	writer_u8(&head, (uint8_t)record->type);
	writer_be32(&w, crc32c(0, buf, w.len));
	assert(!w.broken && w.len <= WIRE_RECORD_MAX);
	return w.len;
}

/* ---- reading */

void wire_records_init(struct wire_records *reader, enum store_file file, struct bytes content)
{
	*reader = (struct wire_records){ .file = file, .rest = content };
	arena_init(&reader->arena, file == STORE_POLICY ? ARENA_UNLIMITED : ARENA_MAX);
}

void wire_records_done(struct wire_records *reader)
{
	arena_done(&reader->arena);
}

static enum wire_records_result lose_file(struct wire_records *reader)
{
	assert(reader->err.code);
	reader->rest.len = 0;
	return WIRE_RECORDS_LOST;
}

static void advance(struct wire_records *reader, size_t len)
{
	reader->good_len += len;
	reader->rest.data += len;
	reader->rest.len -= len;
}

/* False with err, or with nothing left when even the header is partial. */
static bool read_header(struct wire_records *reader)
{
	uint8_t header[WIRE_RECORDS_HEADER_LEN];
	size_t len = wire_records_header(reader->file, header, sizeof(header));
	size_t same = reader->rest.len < len ? reader->rest.len : len;
	bool is_ours;

	is_ours = same == 0 || memcmp(reader->rest.data, header, same) == 0;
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
		err_refuse(&reader->err, EBADMSG, "%s does not begin with its header",
			   store_name(reader->file));
	return false;
}

/* The length of the record that these bytes begin with, if it is whole and its CRC good; else 0. */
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

/* Is there a good record anywhere after the first byte? The length of the bad one may be wrong, so
 * try every position. */
static bool good_one_follows(const struct wire_records *reader)
{
	size_t cost = 0;

	for (size_t at = 1; at + FRAME_LEN <= reader->rest.len; at++) {
		struct bytes here = { reader->rest.data + at, reader->rest.len - at };
		struct reader r = reader_of(here);
		uint32_t len = reader_be32(&r);

		if (!belongs(reader->file, reader_u8(&r)) || len + CRC_LEN > r.left)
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
		return lose_file(reader);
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
		return lose_file(reader);
	}
	ret->type = (enum record_type)type;
	if (!get_body(&r, &reader->arena, ret, &why) || !reader_done(&r)) {
		err_refuse(&reader->err, EBADMSG, "%s has an invalid record at byte %zu%s%s",
			   store_name(reader->file), reader->good_len, why.code ? ": " : "",
			   why.text);
		return lose_file(reader);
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
		return reader->err.code ? lose_file(reader) : WIRE_RECORDS_END;
	len = whole_record(reader->rest);
	return len > 0 ? read_record(reader, len, ret) : end_file(reader);
}
