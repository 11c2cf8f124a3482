/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The beginning of a connection (protocol.md 2.3): both preambles, the choice of a key, then Noise.
 * wire/peer/framing collects the bytes of each step and calls this. The state holds secrets: its
 * owner wipes it.
 */
#include "wire/peer/identity.h"
#include "wire/peer/keyring.h"
#include "wire/peer/noise.h"

enum { WIRE_PREAMBLE_LEN = 96, WIRE_PROTOCOL_MIN = 2, WIRE_PROTOCOL_MAX = 2 };

/* Borrowed for the call. */
struct handshake_settings {
	bool dialled;
	const struct keyring *keyring; /* must not be empty */
	const struct identity *identity;
	struct {
		uint8_t preamble[16], ephemeral[NOISE_KEY_LEN];
	} random; /* from the system's generator, for this connection */
};

struct handshake {
	bool dialled;
	bool agreed;  /* both sides have chosen key_id */
	bool trusted; /* the peer has proved that it has that key */
	bool done;
	uint64_t key_id;
	struct keyring keyring; /* a copy: the secret may change meanwhile */
	struct noise_keys own;
	uint8_t preambles[2][WIRE_PREAMBLE_LEN]; /* the dialler's first: Noise's prologue */
	struct noise noise;
};

/* Writes our preamble. */
void handshake_begin(struct handshake *handshake, const struct handshake_settings *settings,
		     struct writer *to);
/* The length of what the other side must send next. */
size_t handshake_wanted(const struct handshake *handshake);
/* Checks the bytes that have arrived so far. Once handshake_wanted() bytes are there, this advances
 * the handshake and writes our answer. */
enum conn_fault handshake_read(struct handshake *handshake, struct bytes arrived, struct writer *to,
			       struct err *err);
