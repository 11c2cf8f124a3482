/* SPDX-License-Identifier: Apache-2.0 */
/* Two ends of a connection between agents, and a cable between them that can flip one bit. */
#pragma once

#include "wire/peer/peer.h"

#define KEY_OF(digits) digits digits digits digits "\n"
#define KEY_A          KEY_OF("aaaaaaaaaaaaaaaa")
#define KEY_B          KEY_OF("bbbbbbbbbbbbbbbb")
#define KEY_C          KEY_OF("cccccccccccccccc")

struct end {
	struct framing conn;
	struct uid uid;
	uint8_t sent[2048];
	size_t n_sent, n_carried;
	size_t flip_at; /* in what it sends */
	uint8_t flip;
	bool secured;
	size_t n_messages;
};

/* `number` stands for all that is random. Odd ones dial. */
void end_begin(struct end *end, uint8_t number, const char *secret, const char *cluster);
void end_receive(struct end *end, const uint8_t *data, size_t len);
void end_send(struct end *end, const struct message *message);
void end_carry(struct end *from, struct end *to);
void ends_begin(struct end ends[2], const char *diallers, const char *listeners);

/* Until both have nothing more to send. */
void ends_exchange(struct end ends[2]);
void ends_done(struct end ends[2]);

/* A dialler with KEY_A, which has sent its preamble. */
void conn_begin(struct framing *conn, const char *cluster);
struct bytes conn_preamble(const struct framing *conn);
/* Skips the handshake and the greeting. All such connections use one key for both directions, so
 * each can read what it or another one has encoded. */
void conn_begin_open(struct framing *conn);
/* Appends any bytes as the connection's next frame, with their length. */
void conn_seal(struct framing *conn, struct bytes frame, struct writer *to);
