/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the handshake of a connection. Each side first sends this preamble, with
 * big-endian numbers:
 *
 *	magic 8 | lowest version 4 | highest version 4 | 4 x (key id 8 | cluster tag 8) | random 16
 *
 * The numbers are sizes in bytes. There are four slots for the IDs of the shared keys that the
 * sender accepts, and a sender with fewer keys repeats them. A cluster tag is a keyed hash of the
 * cluster's name. The Noise handshake follows. Its messages have no payload, so their lengths are
 * fixed and need no prefix. */
#include "wire/peer/peer.h"

#include <errno.h>

#include "base/text.h"

enum { MAGIC_LEN = 8 };

/* The first bytes of every connection. No text protocol or TLS record begins with 0x8b, so a client
 * of another protocol is recognised by its first byte. The CR LF makes the check fail if something
 * on the path converts line endings. */
static const uint8_t magic[MAGIC_LEN] = { 0x8b, 'w', 'e', 'f', 't', '\r', '\n', '\0' };

void handshake_begin(struct handshake *handshake, const struct handshake_settings *settings,
		     struct writer *to)
{
	struct writer w = writer_to(handshake->preambles[!settings->dialled], WIRE_PREAMBLE_LEN);
	const struct keyring *ring = settings->keyring;

	assert(ring->ids.n > 0);
	*handshake = (struct handshake){ .dialled = settings->dialled, .keyring = *ring };
	memcpy(handshake->own.secret, settings->identity->secret_key, NOISE_KEY_LEN);
	memcpy(handshake->own.public, settings->identity->public_key, NOISE_KEY_LEN);
	memcpy(handshake->own.ephemeral, settings->random.ephemeral, NOISE_KEY_LEN);
	writer_put(&w, magic, sizeof(magic));
	writer_be32(&w, WIRE_PROTOCOL_MIN);
	writer_be32(&w, WIRE_PROTOCOL_MAX);
	for (size_t i = 0; i < KEY_IDS_MAX; i++) {
		writer_be64(&w, ring->ids.id[i % ring->ids.n]);
		writer_be64(&w, ring->keys[i % ring->ids.n].cluster_tag);
	}
	writer_put(&w, settings->random.preamble, sizeof(settings->random.preamble));
	assert(!w.broken && w.len == WIRE_PREAMBLE_LEN);
	writer_put(to, w.data, w.len);
}

size_t handshake_wanted(const struct handshake *handshake)
{
	return handshake->agreed ? noise_overhead(&handshake->noise) : WIRE_PREAMBLE_LEN;
}

/* ---- checking the peer's preamble, and choosing a key */

/* Checks the magic bytes and protocol versions in as much of the preamble as has arrived. A peer
 * that speaks another protocol or version may never send a full preamble, so waiting for one would
 * end in a timeout instead of a useful error. */
static int check_protocol(struct reader *r, struct err *err)
{
	struct bytes first = reader_bytes(r, r->left < MAGIC_LEN ? r->left : MAGIC_LEN);
	uint32_t lowest = reader_be32(r), highest = reader_be32(r);
	char hex[2 * MAGIC_LEN + 1];

	if (!bytes_equal(first, (struct bytes){ magic, first.len }))
		return err_refuse(err, EPROTO, "not a Weft peer: its data begins with 0x%s",
				  text_hex(hex, first.data, first.len));
	if (r->broken ||
	    (lowest <= highest && lowest <= WIRE_PROTOCOL_MAX && highest >= WIRE_PROTOCOL_MIN))
		return 0;
	return err_refuse(
		err, EPROTO,
		"the peer supports protocol %u to %u, this node %d to %d: upgrade the older node",
		lowest, highest, WIRE_PROTOCOL_MIN, WIRE_PROTOCOL_MAX);
}

/* Chooses the shared key for this connection. Both sides pick the first key in the connecting
 * side's list that the listening side also has. */
static bool choose_key(const struct key_ids *dialler, const struct key_ids *listener, uint64_t *ret)
{
	for (size_t i = 0; i < dialler->n; i++) {
		*ret = dialler->id[i];
		if (key_ids_have(listener, *ret))
			return true;
	}
	return false;
}

static enum conn_fault agree_on_key(struct handshake *handshake, struct reader *r, struct err *err)
{
	const struct key_ids *ours = &handshake->keyring.ids;
	struct key_ids theirs = { .n = KEY_IDS_MAX };
	const struct keyring_key *key;
	uint64_t tags[KEY_IDS_MAX];

	for (size_t i = 0; i < KEY_IDS_MAX; i++) {
		theirs.id[i] = reader_be64(r);
		tags[i] = reader_be64(r);
	}
	if (!choose_key(handshake->dialled ? ours : &theirs, handshake->dialled ? &theirs : ours,
			&handshake->key_id)) {
		err_refuse(err, EACCES,
			   "its secret differs (key %s, here %s): give all nodes the same secret",
			   text_key_id(TEXT_BUF(KEY_ID), theirs.id[0]),
			   text_key_id(TEXT_BUF(KEY_ID), ours->id[0]));
		return CONN_FAULT_WRONG_KEY;
	}
	key = &handshake->keyring.keys[key_ids_find(ours, handshake->key_id)];
	if (key->cluster_tag != tags[key_ids_find(&theirs, handshake->key_id)]) {
		err_refuse(err, EPROTO, "its --cluster differs from this node's");
		return CONN_FAULT_FOREIGN;
	}
	memcpy(handshake->own.psk, key->psk, NOISE_KEY_LEN);
	handshake->agreed = true;
	return CONN_FAULT_NONE;
}

/* ---- exchanging the Noise handshake messages */

static enum conn_fault fail_noise(struct err *err)
{
	err_refuse(err, EACCES,
		   "the handshake failed authentication: it was replayed or altered in transit");
	return CONN_FAULT_HANDSHAKE;
}

static enum conn_fault write_noise(struct handshake *handshake, struct writer *to, struct err *err)
{
	struct noise *noise = &handshake->noise;

	if (noise->n_messages < NOISE_MESSAGES && !noise_write(noise, (struct bytes){ 0 }, to))
		return fail_noise(err);
	handshake->done = noise->n_messages == NOISE_MESSAGES;
	return CONN_FAULT_NONE;
}

static enum conn_fault read_preamble(struct handshake *handshake, struct bytes arrived,
				     struct writer *to, struct err *err)
{
	struct reader r = reader_of(arrived);
	enum conn_fault fault;

	if (check_protocol(&r, err) < 0)
		return CONN_FAULT_FOREIGN;
	if (arrived.len < WIRE_PREAMBLE_LEN)
		return CONN_FAULT_NONE;
	fault = agree_on_key(handshake, &r, err);
	if (fault)
		return fault;
	memcpy(handshake->preambles[handshake->dialled], arrived.data, WIRE_PREAMBLE_LEN);
	noise_init(&handshake->noise, handshake->dialled, &handshake->own,
		   (struct bytes){ (const uint8_t *)handshake->preambles,
				   sizeof(handshake->preambles) });
	return handshake->dialled ? write_noise(handshake, to, err) : CONN_FAULT_NONE;
}

enum conn_fault handshake_read(struct handshake *handshake, struct bytes arrived, struct writer *to,
			       struct err *err)
{
	if (!handshake->agreed)
		return read_preamble(handshake, arrived, to, err);
	if (arrived.len < handshake_wanted(handshake))
		return CONN_FAULT_NONE;
	if (!noise_read(&handshake->noise, arrived, &(struct writer){ 0 }))
		return fail_noise(err);
	handshake->trusted = true;
	return write_noise(handshake, to, err);
}
