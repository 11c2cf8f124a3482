/* SPDX-License-Identifier: Apache-2.0 */
#include "lib/conn_pair.h"

static void end_keep_output(struct end *end)
{
	struct bytes output = framing_output(&end->conn);

	memcpy(end->sent + end->n_sent, output.data, output.len);
	end->n_sent += output.len;
}

void end_begin(struct end *end, uint8_t number, const char *secret, const char *cluster)
{
	struct identity identity;
	struct keyring keyring;
	struct handshake_settings settings = { number % 2, &keyring, &identity };

	if (keyring_decode(bytes_of(secret), cluster, &keyring, NULL) < 0)
		abort();
	identity_make(&identity, (uint8_t[32]){ 0, number });
	memset(&settings.random, number, sizeof(settings.random));
	*end = (struct end){ .uid = identity_uid(identity.public_key) };
	framing_init(&end->conn, &settings);
	end_keep_output(end);
}

void end_receive(struct end *end, const uint8_t *data, size_t len)
{
	for (size_t at = 0; at < len;) {
		enum framing_result result;
		struct message message;

		at += framing_feed(&end->conn, (struct bytes){ data + at, len - at });
		result = framing_next(&end->conn, &message);
		end_keep_output(end);
		end->secured |= result == FRAMING_SECURED;
		end->n_messages += result == FRAMING_MESSAGE;
	}
}

void end_send(struct end *end, const struct message *message)
{
	if (end->conn.state == WIRE_OPEN)
		end->n_sent += framing_encode(&end->conn, message, end->sent + end->n_sent,
					      sizeof(end->sent) - end->n_sent);
}

void end_carry(struct end *from, struct end *to)
{
	for (; from->n_carried < from->n_sent; from->n_carried++) {
		uint8_t byte = from->sent[from->n_carried];

		if (from->n_carried == from->flip_at)
			byte ^= from->flip;
		end_receive(to, &byte, 1);
	}
}

void ends_begin(struct end ends[2], const char *diallers, const char *listeners)
{
	end_begin(&ends[0], 1, diallers, "weft");
	end_begin(&ends[1], 2, listeners, "weft");
}

void ends_exchange(struct end ends[2])
{
	do {
		end_carry(&ends[0], &ends[1]);
		end_carry(&ends[1], &ends[0]);
	} while (ends[0].n_carried < ends[0].n_sent);
}

void ends_done(struct end ends[2])
{
	framing_done(&ends[0].conn);
	framing_done(&ends[1].conn);
}

void conn_begin(struct framing *conn, const char *cluster)
{
	static const struct identity nobody;
	struct keyring keyring;

	if (keyring_decode(bytes_of(KEY_A), cluster, &keyring, NULL) < 0)
		abort();
	framing_init(conn, &(struct handshake_settings){ true, &keyring, &nobody,
							 .random.preamble = { 1, 2, 3 } });
	(void)framing_output(conn);
}

struct bytes conn_preamble(const struct framing *conn)
{
	return (struct bytes){ conn->out, WIRE_PREAMBLE_LEN };
}

void conn_begin_open(struct framing *conn)
{
	static const uint8_t key[NOISE_KEY_LEN];

	conn_begin(conn, "weft");
	(void)crypto_secretstream_xchacha20poly1305_init_pull(&conn->send, key, key);
	conn->receive = conn->send;
	conn->state = WIRE_OPEN;
	conn->greeted = true; /* frames of any size may follow */
}

void conn_seal(struct framing *conn, struct bytes frame, struct writer *to)
{
	const uint8_t *length = to->data + to->len;
	uint8_t *sealed;

	writer_be32(to, (uint32_t)frame.len + WIRE_SEAL_LEN);
	sealed = writer_reserve(to, frame.len + WIRE_SEAL_LEN);
	if (!sealed)
		abort();
	(void)crypto_secretstream_xchacha20poly1305_push(&conn->send, sealed, NULL, frame.data,
							 frame.len, length, 4, 0);
}
