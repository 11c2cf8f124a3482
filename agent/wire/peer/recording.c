/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The disk and wire format of a node's recorded flows. agent/page/recording.js reads it too.
 * Numbers are big-endian, and each string is preceded by a 16-bit length. The whole recording is
 * compressed with zlib:
 *
 *   head      u8 format, u64 begun_in, u64 missed, u32 watched_s, trouble, u16 workloads, u16 edges
 *   workload  u8 type, scope, name, identity, ip, underlay
 *   edge      u16 from, u16 to, u8 protocol, u16 port, u8 state, u8 is_from_own_node, policy,
 *             u32 first_s, u32 last_s
 */
#include "wire/peer/peer.h"

#include <stdio.h>

#include "base/text.h"
#include "base/xalloc.h"
#include "wire/util/compress.h"

enum { FORMAT = 1 };

static void write_string(struct writer *w, struct bytes bytes)
{
	writer_be(w, bytes.len, 2);
	writer_put(w, bytes.data, bytes.len);
}

static void write_workload(struct writer *w, const struct workload *workload)
{
	writer_be(w, workload->type, 1);
	write_string(w, bytes_of(workload->scope));
	write_string(w, bytes_of(workload->name));
	write_string(w, workload->identity);
	write_string(w, (struct bytes){ workload->ip.b, workload->ip.len });
	write_string(w, (struct bytes){ workload->underlay.b, workload->underlay.len });
}

static void write_edge(struct writer *w, const struct edge *edge)
{
	writer_be(w, edge->from->number, 2);
	writer_be(w, edge->to->number, 2);
	writer_u8(w, edge->protocol);
	writer_be16(w, edge->port);
	writer_be(w, edge->state, 1);
	writer_u8(w, edge->is_from_own_node);
	write_string(w, bytes_of(edge->policy));
	writer_be32(w, edge->first_s);
	writer_be32(w, edge->last_s);
}

struct bytes recording_encode(const struct recording *recording, struct arena *arena)
{
	/* Allocate enough for the largest possible recording. This is cheap, because the pages that
	 * we never write to use no physical memory. */
	_cleanup_(freep) uint8_t *plain = xmalloc(RECORDING_BYTES_MAX);
	struct writer w = writer_to(plain, RECORDING_BYTES_MAX);

	writer_u8(&w, FORMAT);
	writer_be64(&w, recording->begun_in);
	writer_be64(&w, recording->missed);
	writer_be32(&w, recording->watched_s);
	write_string(&w, bytes_of(recording->trouble));
	writer_be(&w, recording->n_workloads, 2);
	writer_be(&w, recording->n_edges, 2);
	for (size_t i = 0; i < recording->n_workloads; i++)
		write_workload(&w, recording->workloads[i]);
	for (size_t i = 0; i < recording->n_edges; i++)
		write_edge(&w, &recording->edges[i]);
	return compress_bytes(writer_bytes(&w), arena);
}

/* ---- decoding a recording, which may come from an untrusted node */

static struct bytes read_string(struct reader *r)
{
	return reader_bytes(r, reader_be16(r));
}

/* Replaces unprintable characters. These strings end up in comments in generated policies, where a
 * line break would let a malicious node inject a rule. */
static char *read_text(struct reader *r, struct arena *arena)
{
	struct bytes bytes = read_string(r);
	char *text = arena_alloc(arena, bytes.len + 1);

	text_copy_printable(text, (const char *)bytes.data, bytes.len);
	return text;
}

static struct ip read_ip(struct reader *r)
{
	size_t len = reader_be16(r);
	struct ip ip = { 0 };

	if (len == 4 || len == 16) {
		ip.len = (uint8_t)len;
		reader_copy(r, ip.b, len);
	}
	r->broken |= ip.len != len;
	return ip;
}

static struct workload *read_workload(struct reader *r, uint32_t number, struct arena *arena)
{
	struct workload *workload = arena_alloc(arena, sizeof(*workload));

	workload->number = number;
	workload->type = reader_u8(r);
	workload->scope = read_text(r, arena);
	workload->name = read_text(r, arena);
	workload->identity = read_string(r);
	workload->ip = read_ip(r);
	workload->underlay = read_ip(r);
	r->broken |= workload->type > END_UNKNOWN || workload->ip.len == 0;
	return workload;
}

static struct workload *read_end(struct reader *r, const struct recording *recording)
{
	size_t number = reader_be16(r);

	r->broken |= number >= recording->n_workloads;
	return r->broken ? NULL : recording->workloads[number];
}

static struct edge read_edge(struct reader *r, const struct recording *recording,
			     struct arena *arena)
{
	struct edge edge = { .from = read_end(r, recording) };

	edge.to = read_end(r, recording);
	edge.protocol = reader_u8(r);
	edge.port = reader_be16(r);
	edge.state = reader_u8(r);
	edge.is_from_own_node = reader_u8(r);
	edge.policy = read_text(r, arena);
	edge.first_s = reader_be32(r);
	edge.last_s = reader_be32(r);
	r->broken |= edge.state >= EDGE_STATES || !protocol_name(edge.protocol);
	return edge;
}

bool recording_decode(struct bytes bytes, struct arena *arena, struct recording *ret)
{
	struct reader r = compress_undo(bytes, RECORDING_BYTES_MAX, arena);

	if (reader_u8(&r) != FORMAT)
		return false;
	ret->begun_in = reader_be64(&r);
	ret->missed = reader_be64(&r);
	ret->watched_s = reader_be32(&r);
	snprintf(ret->trouble, sizeof(ret->trouble), "%s", read_text(&r, arena));
	ret->n_workloads = reader_be16(&r);
	ret->n_edges = reader_be16(&r);
	ret->workloads = arena_array(arena, ret->n_workloads, sizeof(void *));
	ret->edges = arena_array(arena, ret->n_edges, sizeof(*ret->edges));
	for (uint32_t i = 0; i < ret->n_workloads && !r.broken; i++)
		ret->workloads[i] = read_workload(&r, i, arena);
	for (size_t i = 0; i < ret->n_edges && !r.broken; i++)
		ret->edges[i] = read_edge(&r, ret, arena);
	return reader_done(&r) && ret->n_edges <= EDGES_MAX;
}
