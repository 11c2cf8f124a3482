/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores each pod identity and each namespace once, with reference counts. Encoded identities come
 * from peers and from /run, so only the canonical form that identity_pack() produces is accepted.
 * Each string in it is NUL-terminated:
 *
 * namespace, be16 n, n * (key, value) by key, be16 m, m * (name, protocol, be16 number)
 *
 * Each pod of a StatefulSet has its own identity, although they differ in only a label or two. To
 * save memory, an identity borrows the strings that it has in common with a *pattern*, which is an
 * earlier identity in the same namespace.
 */
#include "core/acl/private.h"

#include "base/crc32c.h"
#include "base/text.h"
#include "base/xalloc.h"

enum { UNLABELLED = 0xffff }; /* a label count that means "labels unknown"; nothing follows it */

enum { BORROWED = 0x8000 };

/* An identity and its strings in one allocation. The pieces are the key and the value of each
 * label, and then the encoded ports. */
struct stored_identity {
	struct held_identity held;
	struct stored_identity *pattern; /* the identity whose strings we borrow, or NULL */
	uint32_t refs;
	/* The struct is freed when this reaches 0. It counts the identities that borrow our
	 * strings, plus 1 while refs > 0. */
	uint32_t users;
	/* The offset of each piece from the start of this struct, or from the start of the pattern
	 * if the BORROWED bit is set. */
	uint16_t pieces[];
};

void acl_sorted_insert(struct sorted *sorted, size_t i, void *item)
{
	*VEC_INSERT(sorted->at, sorted->n, sorted->cap, i) = item;
}

void acl_sorted_remove(struct sorted *sorted, size_t i)
{
	VEC_REMOVE(sorted->at, sorted->n, i);
}

void acl_sorted_free(struct sorted *sorted)
{
	for (size_t i = 0; i < sorted->n; i++)
		free(sorted->at[i]);
	free(sorted->at);
}

static size_t namespace_index(const struct policies *policies, const char *name)
{
	return SORTED_INDEX(&policies->spaces, struct ns_state, it, strcmp(it->name, name) < 0);
}

struct ns_state *acl_namespace_hold(struct policies *policies, const char *name)
{
	size_t i = namespace_index(policies, name), size = strlen(name) + 1;
	struct ns_state *space = sorted_at(&policies->spaces, i);

	if (!space || strcmp(space->name, name) != 0) {
		space = xcalloc(1, sizeof(*space) + size);
		memcpy(space->name, name, size);
		acl_sorted_insert(&policies->spaces, i, space);
	}
	space->refs++;
	return space;
}

static void namespace_free(struct ns_state *space)
{
	free(space->ns_pods);
	free(space);
}

void acl_namespace_release(struct policies *policies, struct ns_state *space)
{
	if (!space || --space->refs > 0)
		return;
	acl_sorted_remove(&policies->spaces, namespace_index(policies, space->name));
	namespace_free(space);
}

static void write_text(struct writer *w, const char *text)
{
	writer_put(w, text, strlen(text) + 1);
}

static void write_port(struct writer *w, struct named_port port)
{
	write_text(w, port.name);
	writer_u8(w, port.protocol);
	writer_be16(w, port.number);
}

struct bytes identity_pack(const struct pod_identity *identity, struct arena *arena)
{
	uint8_t buffer[IDENTITY_BYTES_MAX];
	struct writer w = writer_to(buffer, sizeof(buffer));
	size_t n = identity->labels.n;
	_cleanup_(freep) struct label *labels =
		xmemdup(identity->labels.items, n * sizeof(*labels));
	const uint8_t *copy;

	qsort(labels, n, sizeof(*labels), compare_labels);
	write_text(&w, identity->ns);
	writer_be16(&w, (uint16_t)n);
	for (size_t i = 0; i < n; i++) {
		write_text(&w, labels[i].key);
		write_text(&w, labels[i].value);
	}
	writer_be16(&w, (uint16_t)identity->n_ports);
	for (size_t i = 0; i < identity->n_ports; i++)
		write_port(&w, identity->ports[i]);
	copy = w.broken ? NULL : arena_memdup(arena, buffer, w.len);
	return (struct bytes){ copy, copy ? w.len : 0 };
}

/* Reads a NUL-terminated string of `min` to `max` characters. Only printable ASCII is accepted, so
 * that another node cannot put escape sequences into labels that we show on a terminal. */
static const char *read_text(struct reader *r, size_t min, size_t max)
{
	size_t left = r->left;
	struct bytes text = reader_until(r, '\0');
	bool good = text.len < left && text.len >= min && text.len <= max;

	for (size_t i = 0; i < text.len; i++)
		if (text.data[i] < ' ' || text.data[i] > '~')
			good = false;
	if (!good)
		r->broken = true;
	return good ? (const char *)text.data : "";
}

/* Decodes an identity, and returns false if it is malformed. With NULL for `labels` and `ports`,
 * this only validates and counts them, so that the caller can allocate the two arrays. */
static bool read_identity(struct bytes bytes, struct label *labels, struct named_port *ports,
			  struct pod_identity *ret, bool *ret_unlabelled)
{
	struct reader r = reader_of(bytes);
	const char *last = "";

	*ret = (struct pod_identity){ .labels.items = labels, .ports = ports };
	ret->ns = read_text(&r, 1, NAMESPACE_LEN_MAX);
	ret->labels.n = reader_be16(&r);
	*ret_unlabelled = ret->labels.n == UNLABELLED;
	if (*ret_unlabelled)
		ret->labels.n = 0;
	for (size_t i = 0; i < ret->labels.n && !r.broken; i++) {
		struct label label = { .key = read_text(&r, 1, IDENTITY_BYTES_MAX) };

		label.value = read_text(&r, 0, IDENTITY_BYTES_MAX);
		if (strcmp(last, label.key) >= 0)
			r.broken = true;
		last = label.key;
		if (labels)
			labels[i] = label;
	}
	ret->n_ports = *ret_unlabelled ? 0 : reader_be16(&r);
	for (size_t i = 0; i < ret->n_ports && !r.broken; i++) {
		struct named_port port = { .name = read_text(&r, 1, PORT_NAME_MAX) };

		port.protocol = reader_u8(&r);
		port.number = reader_be16(&r);
		if (ports)
			ports[i] = port;
	}
	return reader_done(&r) && text_is_name(ret->ns, NAMESPACE_LEN_MAX);
}

uint64_t identity_label_bloom(const char *key, const char *value)
{
	uint32_t sum = crc32c(crc32c(0, key, strlen(key) + 1), value, strlen(value));

	return UINT64_C(1) << sum % 64 | UINT64_C(1) << sum / 64 % 64;
}

static struct stored_identity *stored_identity_of(const struct held_identity *identity)
{
	return (struct stored_identity *)(uintptr_t)identity;
}

/* ---- reading and storing an identity's "pieces": its label keys, label values and ports */

static const char *piece_at(const struct stored_identity *stored, size_t i)
{
	uint16_t at = stored->pieces[i];

	return (const char *)(at & BORROWED ? stored->pattern : stored) + at % BORROWED;
}

/* Returns the index of the piece with this key, or SIZE_MAX if there is none. */
static size_t find_key(const struct stored_identity *stored, const char *key)
{
	size_t n = stored->held.n_labels;
	size_t at = VEC_LOWER_BOUND(n, i, strcmp(piece_at(stored, 2 * i), key) < 0);

	return at < n && strcmp(piece_at(stored, 2 * at), key) == 0 ? 2 * at : SIZE_MAX;
}

const char *identity_label(const struct held_identity *identity, const char *key)
{
	size_t i = find_key(stored_identity_of(identity), key);

	return i == SIZE_MAX ? NULL : piece_at(stored_identity_of(identity), i + 1);
}

struct named_port identity_port_at(const struct held_identity *identity, size_t i)
{
	const char *name =
		piece_at(stored_identity_of(identity), 2 * (size_t)identity->n_labels + i);
	const uint8_t *rest = (const uint8_t *)name + strlen(name) + 1;

	return (struct named_port){ .name = name,
				    .protocol = rest[0],
				    .number = (uint16_t)(rest[1] << 8 | rest[2]) };
}

const struct pod_identity *identity_unpack(const struct held_identity *identity,
					   struct arena *arena)
{
	struct label *labels = arena_array(arena, identity->n_labels, sizeof(*labels));
	struct named_port *ports = arena_array(arena, identity->n_ports, sizeof(*ports));
	struct pod_identity whole = { .ns = identity->ns,
				      .labels = { identity->n_labels, labels },
				      .n_ports = identity->n_ports,
				      .ports = ports };

	assert(labels && ports);
	for (size_t i = 0; i < identity->n_labels; i++)
		labels[i] = (struct label){ piece_at(stored_identity_of(identity), 2 * i),
					    piece_at(stored_identity_of(identity), 2 * i + 1) };
	for (size_t i = 0; i < identity->n_ports; i++)
		ports[i] = identity_port_at(identity, i);
	return arena_memdup(arena, &whole, sizeof(whole));
}

struct bytes identity_bytes(const struct held_identity *identity, struct arena *arena)
{
	uint8_t *buffer = arena_alloc(arena, identity->len);
	struct writer w = writer_to(buffer, identity->len);

	assert(buffer);
	write_text(&w, identity->ns);
	writer_be16(&w, identity->unlabelled ? UNLABELLED : identity->n_labels);
	for (size_t i = 0; i < 2 * (size_t)identity->n_labels; i++)
		write_text(&w, piece_at(stored_identity_of(identity), i));
	if (!identity->unlabelled)
		writer_be16(&w, identity->n_ports);
	for (size_t i = 0; i < identity->n_ports; i++)
		write_port(&w, identity_port_at(identity, i));
	return writer_bytes(&w);
}

size_t identity_weight(const struct held_identity *identity)
{
	enum { ITEM_WEIGHT = 16 };

	return identity->len + ITEM_WEIGHT * ((size_t)identity->n_labels + identity->n_ports);
}

/* An identity is laid out twice: first to measure its size, then to fill the allocation. */
struct identity_layout {
	struct stored_identity *stored; /* NULL in the first pass */
	const struct stored_identity *pattern;
	size_t n_pieces, size;
};

/* Stores one piece of an identity: a string followed by `extra` bytes, which hold a port's protocol
 * and number. If the pattern has the same bytes in its piece number `like`, we point to those
 * instead of copying. `like` is SIZE_MAX if the pattern has no corresponding piece. */
static void add_piece(struct identity_layout *layout, const char *text, size_t extra, size_t like)
{
	const char *other = like == SIZE_MAX ? NULL : piece_at(layout->pattern, like);
	size_t len = strlen(text) + 1 + extra, at = layout->size;

	if (other && strcmp(other, text) == 0 && memcmp(other, text, len) == 0) {
		at = BORROWED | layout->pattern->pieces[like];
	} else {
		if (layout->stored)
			memcpy((char *)layout->stored + at, text, len);
		layout->size += len;
	}
	if (layout->stored)
		layout->stored->pieces[layout->n_pieces++] = (uint16_t)at;
}

/* Writes the labels and ports into `stored` unless it is NULL, and returns the size of the
 * allocation. `identity` must come from read_identity(), because each port's protocol and number
 * are copied from the 3 encoded bytes that follow its name. */
static size_t lay_out_identity(const struct pod_identity *identity,
			       const struct stored_identity *pattern,
			       struct stored_identity *stored)
{
	size_t n_pieces = 2 * identity->labels.n + identity->n_ports;
	struct identity_layout layout = { .stored = stored,
					  .pattern = pattern,
					  .n_pieces = 0,
					  .size = sizeof(*stored) +
						  n_pieces * sizeof(*stored->pieces) };

	for (size_t i = 0; i < identity->labels.n; i++) {
		const struct label *label = &identity->labels.items[i];
		size_t like = pattern ? find_key(pattern, label->key) : SIZE_MAX;

		add_piece(&layout, label->key, 0, like);
		add_piece(&layout, label->value, 0, like == SIZE_MAX ? like : like + 1);
	}
	for (size_t i = 0; i < identity->n_ports; i++)
		add_piece(&layout, identity->ports[i].name, 3,
			  pattern && i < pattern->held.n_ports
				  ? 2 * (size_t)pattern->held.n_labels + i
				  : SIZE_MAX);
	return layout.size;
}

/*
 * Whether a new identity should share strings with the pattern. Sharing must save at least half of
 * its size.
 *
 * The second condition stops a malicious node from evading the limit on its identities' memory,
 * which counts each as identity_weight(). A borrower keeps its pattern in memory even after the
 * pattern's own pods have gone, so both together must fit into the borrower's weight.
 */
static bool should_borrow(const struct held_identity *held, const struct pod_identity *identity,
			  const struct stored_identity *pattern)
{
	size_t own = lay_out_identity(identity, pattern, NULL) - sizeof(*pattern);

	return own <= held->len / 2U && own + pattern->held.len <= identity_weight(held);
}

static struct stored_identity *store_identity(struct held_identity held,
					      const struct pod_identity *identity,
					      struct ns_state *space)
{
	struct stored_identity *pattern = space->pattern, *stored;

	if (pattern && !should_borrow(&held, identity, pattern))
		pattern = NULL;
	stored = xmalloc(lay_out_identity(identity, pattern, NULL));
	*stored =
		(struct stored_identity){ .held = held, .pattern = pattern, .refs = 1, .users = 1 };
	stored->held.ns = space->name;
	stored->held.space = space;
	(void)lay_out_identity(identity, pattern, stored);
	for (size_t i = 0; i < identity->labels.n; i++)
		stored->held.bloom |= identity_label_bloom(identity->labels.items[i].key,
							   identity->labels.items[i].value);
	if (pattern)
		pattern->users++;
	else
		space->pattern = stored;
	return stored;
}

static void free_identity(struct stored_identity *stored)
{
	if (stored->pattern && --stored->pattern->users == 0)
		free(stored->pattern);
	if (--stored->users == 0)
		free(stored);
}

/* ---- the table of identities, sorted by the hash of their encoding */

static size_t identity_index(const struct policies *policies, const struct identity_id *id)
{
	return SORTED_INDEX(&policies->identities, struct held_identity, it,
			    memcmp(&it->id, id, sizeof(*id)) < 0);
}

const struct held_identity *identity_share(const struct held_identity *identity)
{
	if (identity)
		stored_identity_of(identity)->refs++;
	return identity;
}

const struct held_identity *identity_hold_id(struct policies *policies,
					     const struct identity_id *id)
{
	const struct held_identity *identity =
		sorted_at(&policies->identities, identity_index(policies, id));

	return identity && memcmp(&identity->id, id, sizeof(*id)) == 0 ? identity_share(identity)
								       : NULL;
}

const struct held_identity *identity_hold(struct policies *policies, struct bytes bytes)
{
	_cleanup_(freep) struct named_port *ports = NULL;
	_cleanup_(freep) struct label *labels = NULL;
	struct held_identity held = { .len = (uint16_t)bytes.len };
	const struct held_identity *known;
	struct stored_identity *stored;
	struct pod_identity identity;

	if (bytes.len > IDENTITY_BYTES_MAX ||
	    !read_identity(bytes, NULL, NULL, &identity, &held.unlabelled))
		return NULL;
	(void)crypto_generichash(held.id.b, sizeof(held.id.b), bytes.data, bytes.len, NULL, 0);
	known = identity_hold_id(policies, &held.id);
	if (known)
		return known;
	held.n_labels = (uint16_t)identity.labels.n;
	held.n_ports = (uint16_t)identity.n_ports;
	labels = xcalloc(identity.labels.n + 1, sizeof(*labels));
	ports = xcalloc(identity.n_ports + 1, sizeof(*ports));
	(void)read_identity(bytes, labels, ports, &identity, &held.unlabelled);
	stored = store_identity(held, &identity, acl_namespace_hold(policies, identity.ns));
	stored->held.incomplete = identity_label(&stored->held, LABEL_INCOMPLETE) != NULL;
	if (stored->held.unlabelled || stored->held.incomplete)
		stored->held.bloom = UINT64_MAX; /* the pod might have any label */
	acl_sorted_insert(&policies->identities, identity_index(policies, &held.id), stored);
	return &stored->held;
}

const struct held_identity *identity_hold_unlabelled(struct policies *policies, const char *ns)
{
	uint8_t buffer[NAMESPACE_LEN_MAX + 3];
	struct writer w = writer_to(buffer, sizeof(buffer));

	write_text(&w, ns);
	writer_be16(&w, UNLABELLED);
	return w.broken ? NULL : identity_hold(policies, writer_bytes(&w));
}

void identity_release(struct policies *policies, const struct held_identity *identity)
{
	struct stored_identity *stored = stored_identity_of(identity);

	if (!stored || --stored->refs > 0)
		return;
	acl_sorted_remove(&policies->identities, identity_index(policies, &identity->id));
	if (identity->space->pattern == stored)
		identity->space->pattern = NULL;
	acl_namespace_release(policies, identity->space);
	free_identity(stored);
}

void identities_done(struct policies *policies)
{
	for (size_t i = 0; i < policies->identities.n; i++)
		free_identity(policies->identities.at[i]);
	free(policies->identities.at);
	for (size_t i = 0; i < policies->spaces.n; i++)
		namespace_free(policies->spaces.at[i]);
	free(policies->spaces.at);
}
