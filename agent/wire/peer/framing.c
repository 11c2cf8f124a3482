/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits a connection's byte stream into frames, each with one message (protocol.md 2.4):
 *
 * u32 length of the rest, big-endian | u8 type | u8 flags | protobuf
 *
 * The only flag is FLAG_CRITICAL; other bits are sent as 0 and ignored on receipt. Everything after
 * the length is one libsodium secretstream message, and the length is authenticated as its
 * associated data.
 */
#include "wire/peer/peer.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/vec.h"

enum {
	LENGTH_LEN = 4,
	FRAME_HEAD_LEN = 2, /* the size of the type and flags fields */
	FLAG_CRITICAL = 1,
	IN_KEPT = 8192, /* an input buffer above this size is freed rather than reused */
};

static_assert((int)NOISE_OVERHEAD_MAX <= (int)WIRE_PREAMBLE_LEN, "`out` holds one step");

void framing_init(struct framing *conn, const struct handshake_settings *settings)
{
	struct writer w = writer_to(conn->out, sizeof(conn->out));

	*conn = (struct framing){ .state = WIRE_HANDSHAKE };
	arena_init(&conn->arena, WIRE_FRAME_ARENA_MAX);
	handshake_begin(&conn->handshake, settings, &w);
	conn->out_len = w.len;
}

void framing_done(struct framing *conn)
{
	free(conn->in);
	arena_done(&conn->arena);
	sodium_memzero(conn, sizeof(*conn));
}

struct bytes framing_output(struct framing *conn)
{
	struct bytes output = { conn->out, conn->out_len };

	conn->out_len = 0;
	return output;
}

enum conn_fault framing_fault(const struct framing *conn)
{
	return conn->in_len > 0 ? CONN_FAULT_TRUNCATED : conn->fault;
}

/* ---- buffering received bytes */

static size_t frame_len(const struct framing *conn)
{
	struct reader r = reader_of((struct bytes){ conn->in, LENGTH_LEN });

	return reader_be32(&r);
}

static size_t frame_len_max(const struct framing *conn)
{
	return (size_t)(conn->greeted ? WIRE_FRAME_MAX : WIRE_GREETING_MAX) + WIRE_SEAL_LEN;
}

static bool frame_len_is_good(const struct framing *conn)
{
	return frame_len(conn) >= FRAME_HEAD_LEN + WIRE_SEAL_LEN &&
	       frame_len(conn) <= frame_len_max(conn);
}

/* Returns how many bytes `in` needs for the next step: a message of the handshake, the length of a
 * frame, or the whole frame. */
static size_t in_wanted(const struct framing *conn)
{
	if (conn->state == WIRE_HANDSHAKE)
		return handshake_wanted(&conn->handshake);
	if (conn->in_len < LENGTH_LEN || !frame_len_is_good(conn))
		return LENGTH_LEN;
	return LENGTH_LEN + frame_len(conn);
}

size_t framing_feed(struct framing *conn, struct bytes bytes)
{
	size_t taken = 0;

	if (conn->state == WIRE_FAILED)
		return bytes.len;
	while (taken < bytes.len) {
		size_t room = in_wanted(conn) - conn->in_len;
		size_t n = bytes.len - taken < room ? bytes.len - taken : room;

		if (n == 0)
			break;
		/* Grow the buffer only as data arrives. If we allocated the announced length at
		 * once, a peer could tie up memory by announcing frames that it never sends. */
		conn->in =
			vec_append(conn->in, &conn->in_len, &conn->in_cap, bytes.data + taken, n);
		taken += n;
	}
	return taken;
}

void framing_drop_input(struct framing *conn)
{
	conn->in_len = 0;
	if (conn->in_cap <= IN_KEPT)
		return;
	free(conn->in);
	conn->in = NULL;
	conn->in_cap = 0;
}

static enum framing_result fail_conn(struct framing *conn, enum conn_fault fault)
{
	assert(conn->err.code);
	conn->state = WIRE_FAILED;
	conn->fault = fault;
	framing_drop_input(conn);
	arena_reset(&conn->arena);
	return FRAMING_BROKEN;
}

/* ---- the handshake */

/* Sets up a libsodium secretstream for each direction after the handshake. Normally the sender
 * transmits a random header, which serves as the nonce. Each of our keys is used for only one
 * stream, so both sides can safely use the handshake hash as the header, and need not send one.
 * init_push() always generates its own header, so we call init_pull() for the sending stream too;
 * the resulting state works in either direction. */
static void begin_streams(struct framing *conn)
{
	const struct noise *noise = &conn->handshake.noise;
	uint8_t keys[2][NOISE_KEY_LEN];

	noise_split(noise, keys[0], keys[1]);
	(void)crypto_secretstream_xchacha20poly1305_init_pull(&conn->send, noise->hash, keys[0]);
	(void)crypto_secretstream_xchacha20poly1305_init_pull(&conn->receive, noise->hash, keys[1]);
	sodium_memzero(keys, sizeof(keys));
	conn->proven = identity_uid(noise->their_static);
}

static enum framing_result next_handshake(struct framing *conn)
{
	struct writer w = writer_to(conn->out, sizeof(conn->out));
	bool whole = conn->in_len == in_wanted(conn);
	enum conn_fault fault;

	assert(conn->out_len == 0);
	fault = handshake_read(&conn->handshake, (struct bytes){ conn->in, conn->in_len }, &w,
			       &conn->err);
	if (fault)
		return fail_conn(conn, fault);
	conn->out_len = w.len;
	if (whole)
		framing_drop_input(conn);
	if (!conn->handshake.done)
		return FRAMING_MORE;
	conn->key_id = conn->handshake.key_id;
	begin_streams(conn);
	sodium_memzero(&conn->handshake, sizeof(conn->handshake));
	conn->state = WIRE_OPEN;
	return FRAMING_SECURED;
}

/* ---- decrypting and decoding received frames */

/* Handles a message of an unknown type, as a later release may send. We skip it, unless the sender
 * has marked it as critical, meaning that the connection must not continue without it. */
static enum framing_result skip_message(struct framing *conn, uint8_t type, uint8_t flags)
{
	if (flags & FLAG_CRITICAL) {
		err_refuse(&conn->err, EPROTO, "received a critical message of unknown type %u",
			   type);
		return fail_conn(conn, CONN_FAULT_MALFORMED);
	}
	framing_drop_input(conn);
	return FRAMING_MORE;
}

static bool open_frame(struct framing *conn, struct bytes *frame)
{
	struct bytes sealed = *frame;
	uint8_t *plain = arena_alloc(&conn->arena, sealed.len - WIRE_SEAL_LEN);

	assert(plain);
	*frame = (struct bytes){ plain, sealed.len - WIRE_SEAL_LEN };
	return crypto_secretstream_xchacha20poly1305_pull(&conn->receive, plain, NULL, NULL,
							  sealed.data, sealed.len, conn->in,
							  LENGTH_LEN) == 0;
}

static enum framing_result decode_frame(struct framing *conn, struct bytes frame,
					struct message *ret)
{
	struct reader r = reader_of(frame);
	uint8_t type = reader_u8(&r), flags = reader_u8(&r);

	if (!peer_knows(type))
		return skip_message(conn, type, flags);
	if (!peer_decode((enum message_type)type, reader_bytes(&r, r.left), &conn->arena, ret,
			 &conn->err))
		return fail_conn(conn, CONN_FAULT_MALFORMED);
	if (type == MESSAGE_HELLO && !uid_eq(&ret->hello.uid, &conn->proven)) {
		err_refuse(&conn->err, EACCES,
			   "the peer claims an identity that does not match its key");
		return fail_conn(conn, CONN_FAULT_FORGED);
	}
	if (type == MESSAGE_HELLO)
		conn->greeted = true;
	framing_drop_input(conn);
	return FRAMING_MESSAGE;
}

static enum framing_result next_frame(struct framing *conn, struct message *ret)
{
	struct bytes frame;

	if (conn->in_len < LENGTH_LEN)
		return FRAMING_MORE;
	if (!frame_len_is_good(conn)) {
		err_refuse(&conn->err, EMSGSIZE,
			   "received a frame of %zu bytes, expected %zu to %zu", frame_len(conn),
			   (size_t)FRAME_HEAD_LEN + WIRE_SEAL_LEN, frame_len_max(conn));
		return fail_conn(conn, CONN_FAULT_LENGTH);
	}
	if (conn->in_len < LENGTH_LEN + frame_len(conn))
		return FRAMING_MORE;
	frame = (struct bytes){ conn->in + LENGTH_LEN, frame_len(conn) };
	if (!open_frame(conn, &frame)) {
		err_refuse(&conn->err, EBADMSG,
			   "a frame failed authentication: it was replayed or altered in transit");
		return fail_conn(conn, CONN_FAULT_FORGED);
	}
	return decode_frame(conn, frame, ret);
}

enum framing_result framing_next(struct framing *conn, struct message *ret)
{
	arena_reset(&conn->arena);
	switch (conn->state) {
	case WIRE_HANDSHAKE:
		return next_handshake(conn);
	case WIRE_OPEN:
		return next_frame(conn, ret);
	case WIRE_FAILED:
		break;
	}
	return FRAMING_BROKEN;
}

/* ---- encoding and encrypting frames to send */

/* Encrypts `frame` and appends it to `w`, which already holds the length prefix. The prefix stays
 * unencrypted, but is authenticated as associated data. */
static void seal_frame(struct framing *conn, struct bytes frame, struct writer *w)
{
	uint8_t *sealed = writer_reserve(w, frame.len + WIRE_SEAL_LEN);
	uint8_t tag = ++conn->n_sent % WIRE_REKEY_FRAMES
			      ? crypto_secretstream_xchacha20poly1305_TAG_MESSAGE
			      : crypto_secretstream_xchacha20poly1305_TAG_REKEY;

	assert(sealed);
	(void)crypto_secretstream_xchacha20poly1305_push(&conn->send, sealed, NULL, frame.data,
							 frame.len, w->data, LENGTH_LEN, tag);
}

size_t framing_encode(struct framing *conn, const struct message *message, uint8_t *buf, size_t cap)
{
	struct writer w = writer_to(buf, cap), frame;
	SCOPED_ARENA(arena);
	struct bytes body;

	assert(conn->state == WIRE_OPEN);
	body = peer_encode(message, &arena);
	assert(body.len <= WIRE_FRAME_MAX - FRAME_HEAD_LEN);
	frame = writer_to(arena_alloc(&arena, FRAME_HEAD_LEN + body.len),
			  FRAME_HEAD_LEN + body.len);
	writer_u8(&frame, (uint8_t)message->type);
	writer_u8(&frame, peer_is_critical(message->type) ? FLAG_CRITICAL : 0);
	writer_put(&frame, body.data, body.len);
	writer_be32(&w, (uint32_t)(frame.len + WIRE_SEAL_LEN));
	seal_frame(conn, writer_bytes(&frame), &w);
	assert(!w.broken);
	return w.len;
}
