/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Holds each kind and each namespace once, and counts references. A kind's bytes come from peers
 * and from /run, so only the one form that kind_pack() makes is accepted. Each text ends in a zero:
 *
 *	namespace, be16 n, n * (key, value) by key, be16 m, m * (name, protocol, be16 number)
 */
#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "core/policy_state.h"

enum { UNLABELLED = 0xffff }; /* as n; nothing follows */

/* One allocation: behind it are the labels, the ports, and the bytes into which both point. */
struct stored_kind {
	struct held_kind held;
	struct space *space;
	size_t refs;
	uint64_t sketch;
};

void sorted_insert(struct sorted *sorted, size_t i, void *item)
{
	sorted->at = vec_open_gap(sorted->at, &sorted->cap, sorted->n++, i, sizeof(void *));
	sorted->at[i] = item;
}

void sorted_remove(struct sorted *sorted, size_t i)
{
	vec_close_gap(sorted->at, sorted->n--, i, sizeof(void *));
}

void sorted_free(struct sorted *sorted)
{
	for (size_t i = 0; i < sorted->n; i++)
		free(sorted->at[i]);
	free(sorted->at);
}

static size_t space_index(const struct policies *policies, const char *name)
{
	return SORTED_INDEX(&policies->spaces, struct space, it, strcmp(it->name, name) < 0);
}

struct space *space_hold(struct policies *policies, const char *name)
{
	size_t i = space_index(policies, name), size = strlen(name) + 1;
	struct space *space = sorted_at(&policies->spaces, i);

	if (!space || strcmp(space->name, name) != 0) {
		space = xcalloc(1, sizeof(*space) + size);
		memcpy(space->name, name, size);
		sorted_insert(&policies->spaces, i, space);
	}
	space->refs++;
	return space;
}

static void space_free(struct space *space)
{
	free(space->residents);
	free(space);
}

void space_release(struct policies *policies, struct space *space)
{
	if (!space || --space->refs > 0)
		return;
	sorted_remove(&policies->spaces, space_index(policies, space->name));
	space_free(space);
}

static void write_text(struct writer *w, const char *text)
{
	writer_put(w, text, strlen(text) + 1);
}

static int compare_labels(const void *a, const void *b)
{
	return strcmp(((const struct label *)a)->key, ((const struct label *)b)->key);
}

struct bytes kind_pack(const struct kind *kind, struct arena *arena)
{
	uint8_t buffer[KIND_BYTES_MAX];
	struct writer w = writer_to(buffer, sizeof(buffer));
	size_t n = kind->labels.n;
	_cleanup_(freep) struct label *labels = xcalloc(n + 1, sizeof(*labels));
	const uint8_t *copy;

	for (size_t i = 0; i < n; i++)
		labels[i] = kind->labels.items[i];
	qsort(labels, n, sizeof(*labels), compare_labels);
	write_text(&w, kind->ns);
	writer_be16(&w, (uint16_t)n);
	for (size_t i = 0; i < n; i++) {
		write_text(&w, labels[i].key);
		write_text(&w, labels[i].value);
	}
	writer_be16(&w, (uint16_t)kind->n_ports);
	for (size_t i = 0; i < kind->n_ports; i++) {
		write_text(&w, kind->ports[i].name);
		writer_u8(&w, kind->ports[i].protocol);
		writer_be16(&w, kind->ports[i].number);
	}
	copy = w.broken ? NULL : arena_memdup(arena, buffer, w.len);
	return (struct bytes){ copy, copy ? w.len : 0 };
}

/* Printable ASCII, since it may reach a terminal. */
static const char *read_text(struct reader *r, size_t min, size_t max)
{
	size_t left = r->left;
	struct bytes text = reader_until(r, '\0');
	bool good = text.len < left && text.len >= min && text.len <= max;

	for (size_t i = 0; i < text.len; i++)
		good &= text.data[i] >= ' ' && text.data[i] <= '~';
	r->broken |= !good;
	return good ? (const char *)text.data : "";
}

/* Without arrays it only checks and counts. */
static bool read_kind(struct bytes bytes, struct label *labels, struct named_port *ports,
		      struct held_kind *held)
{
	struct kind *ret = &held->kind;
	struct reader r = reader_of(bytes);
	const char *last = "";

	*ret = (struct kind){ .labels.items = labels, .ports = ports };
	ret->ns = read_text(&r, 1, NAMESPACE_LEN_MAX);
	ret->labels.n = reader_be16(&r);
	held->unlabelled = ret->labels.n == UNLABELLED;
	if (held->unlabelled)
		ret->labels.n = 0;
	for (size_t i = 0; i < ret->labels.n && !r.broken; i++) {
		struct label label = { .key = read_text(&r, 1, KIND_BYTES_MAX) };

		label.value = read_text(&r, 0, KIND_BYTES_MAX);
		r.broken |= strcmp(last, label.key) >= 0;
		last = label.key;
		if (labels)
			labels[i] = label;
	}
	ret->n_ports = held->unlabelled ? 0 : reader_be16(&r);
	for (size_t i = 0; i < ret->n_ports && !r.broken; i++) {
		struct named_port port = { .name = read_text(&r, 1, PORT_NAME_MAX) };

		port.protocol = reader_u8(&r);
		port.number = reader_be16(&r);
		if (ports)
			ports[i] = port;
	}
	return reader_done(&r) && text_is_name(ret->ns, NAMESPACE_LEN_MAX);
}

uint64_t label_sketch(const char *key, const char *value)
{
	uint32_t sum = crc32c(crc32c(0, key, strlen(key) + 1), value, strlen(value));

	return UINT64_C(1) << sum % 64 | UINT64_C(1) << sum / 64 % 64;
}

static struct stored_kind *stored_kind_of(const struct held_kind *kind)
{
	return (struct stored_kind *)(uintptr_t)kind;
}

static size_t kind_index(const struct policies *policies, const struct kind_id *id)
{
	return SORTED_INDEX(&policies->kinds, struct held_kind, it,
			    memcmp(&it->id, id, sizeof(*id)) < 0);
}

const struct held_kind *kind_share(const struct held_kind *kind)
{
	if (kind)
		stored_kind_of(kind)->refs++;
	return kind;
}

const struct held_kind *kind_hold_id(struct policies *policies, const struct kind_id *id)
{
	const struct held_kind *kind = sorted_at(&policies->kinds, kind_index(policies, id));

	return kind && memcmp(&kind->id, id, sizeof(*id)) == 0 ? kind_share(kind) : NULL;
}

const struct held_kind *kind_hold(struct policies *policies, struct bytes bytes)
{
	const struct held_kind *known;
	struct stored_kind *stored;
	struct named_port *ports;
	struct label *labels;
	struct held_kind read;
	struct kind_id id;
	uint8_t *copy;

	if (bytes.len > KIND_BYTES_MAX || !read_kind(bytes, NULL, NULL, &read))
		return NULL;
	(void)crypto_generichash(id.b, sizeof(id.b), bytes.data, bytes.len, NULL, 0);
	known = kind_hold_id(policies, &id);
	if (known)
		return known;
	stored = xmalloc(sizeof(*stored) + read.kind.labels.n * sizeof(*labels) +
			 read.kind.n_ports * sizeof(*ports) + bytes.len);
	labels = (void *)(stored + 1);
	ports = (void *)(labels + read.kind.labels.n);
	copy = memcpy(ports + read.kind.n_ports, bytes.data, bytes.len);
	*stored = (struct stored_kind){ .held = { .id = id, .bytes = { copy, bytes.len } },
					.space = space_hold(policies, read.kind.ns),
					.refs = 1 };
	(void)read_kind(stored->held.bytes, labels, ports, &stored->held);
	for (size_t i = 0; i < read.kind.labels.n; i++)
		stored->sketch |= label_sketch(labels[i].key, labels[i].value);
	sorted_insert(&policies->kinds, kind_index(policies, &id), stored);
	return &stored->held;
}

const struct held_kind *kind_hold_unlabelled(struct policies *policies, const char *ns)
{
	uint8_t buffer[NAMESPACE_LEN_MAX + 3];
	struct writer w = writer_to(buffer, sizeof(buffer));

	write_text(&w, ns);
	writer_be16(&w, UNLABELLED);
	return w.broken ? NULL : kind_hold(policies, writer_bytes(&w));
}

void kind_release(struct policies *policies, const struct held_kind *kind)
{
	struct stored_kind *stored = stored_kind_of(kind);

	if (!stored || --stored->refs > 0)
		return;
	sorted_remove(&policies->kinds, kind_index(policies, &kind->id));
	space_release(policies, stored->space);
	free(stored);
}

struct space *kind_space(const struct held_kind *kind)
{
	return stored_kind_of(kind)->space;
}

uint64_t kind_sketch(const struct held_kind *kind)
{
	return kind ? stored_kind_of(kind)->sketch : 0;
}

void kinds_done(struct policies *policies)
{
	sorted_free(&policies->kinds);
	for (size_t i = 0; i < policies->spaces.n; i++)
		space_free(policies->spaces.at[i]);
	free(policies->spaces.at);
}
