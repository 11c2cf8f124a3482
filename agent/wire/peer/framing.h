/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * One connection between two agents as bytes: the handshake, then frames, which are encrypted
 * unless both sides chose `none`. This module does no I/O: bytes go in, messages and bytes to send
 * come out. The agent feeds it from a socket, the simulator from its network, the fuzzers from
 * random data.
 *
 * Life: wire_conn_init -> (feed, next)* -> wire_conn_done. After an error every further next()
 * returns it again.
 */
#include <sodium.h>

#include "base/arena.h"
#include "base/err.h"
#include "core/api/message.h"
#include "wire/peer/handshake.h"

enum {
	WIRE_FRAME_MAX = 65536,
	/* The limit before HELLO is low, because one host may open many connections. */
	WIRE_GREETING_MAX = 4096,
	WIRE_SEAL_LEN = crypto_secretstream_xchacha20poly1305_ABYTES,
	WIRE_ENCODED_MAX = 4 + WIRE_FRAME_MAX + WIRE_SEAL_LEN,
	WIRE_FRAME_ARENA_MAX = 1 << 20, /* a frame's decoded form never takes more */
	/* A key then encrypts at most 64 MiB. With a PING every 3 s, it lasts less than an hour. */
	WIRE_REKEY_FRAMES = 1024,
};

enum wire_conn_result {
	WIRE_CONN_MORE,    /* more input is needed */
	WIRE_CONN_SECURED, /* once: the handshake is done; messages may be sent */
	WIRE_CONN_MESSAGE,
	WIRE_CONN_BROKEN, /* a protocol error, described by `fault` and `err`; hang up */
};

struct wire_conn {
	enum { WIRE_HANDSHAKE, WIRE_OPEN, WIRE_FAILED } state;
	struct handshake handshake;     /* wiped when it is done */
	uint8_t out[WIRE_PREAMBLE_LEN]; /* of the handshake, to be sent */
	size_t out_len;
	uint64_t key_id;   /* from SECURED on */
	struct uid proven; /* the peer's authenticated uid; not set without a key */
	bool greeted;      /* the peer's HELLO has arrived */
	crypto_secretstream_xchacha20poly1305_state send, receive;
	uint32_t n_sent;
	uint8_t *in; /* owned; holds at most one frame, and grows as its bytes arrive */
	size_t in_len, in_cap;
	struct arena arena; /* of the message last returned */
	enum conn_fault fault;
	struct err err;
};

void wire_conn_init(struct wire_conn *conn, const struct handshake_settings *settings);
void wire_conn_done(struct wire_conn *conn);

/* Bytes of the handshake, often none. The caller must fetch and send them as soon as TCP is
 * connected, and after each next() before it acts on the result. Valid until the next call of
 * next(). */
struct bytes wire_conn_output(struct wire_conn *conn);

/* Returns the fault to report if the connection closes now. */
enum conn_fault wire_conn_fault(const struct wire_conn *conn);

/* Takes as many of these bytes as fit, at most one frame, and returns how many. Call next() until
 * MORE, then feed again. A broken connection discards all bytes. */
size_t wire_conn_feed(struct wire_conn *conn, struct bytes bytes);

/* Forgets an unfinished frame, for a caller that hangs up. The last message stays valid. */
void wire_conn_drop_input(struct wire_conn *conn);

/* On MESSAGE *ret is valid until the next call of next(). On BROKEN conn->err says why, in one
 * clause for a log line. */
enum wire_conn_result wire_conn_next(struct wire_conn *conn, struct message *ret);

/* Encode one message as one frame into buf (WIRE_ENCODED_MAX bytes are always enough). Returns its
 * length. The core keeps messages below the frame limit; a larger one is a bug, and fails an
 * assertion. */
size_t wire_conn_encode(struct wire_conn *conn, const struct message *message, uint8_t *buf,
			size_t cap);
