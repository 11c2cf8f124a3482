/* SPDX-License-Identifier: Apache-2.0 */
/* Makes join tokens, and encodes the two messages of a join. */
#include "wire/peer/peer.h"

#include <sodium.h>

#include "base/text.h"

static const uint8_t magic[8] = { 0x8b, 'j', 'o', 'i', 'n', '\r', '\n', 1 };

/* ---- tokens */

/* The magic is no text, so this hash differs from the public ones in keyring.c. */
static struct join_token token_of_key(const struct keyring_key *key, const struct uuid *cluster,
				      uint32_t expires_s)
{
	struct join_token token = { .expires_s = expires_s };
	uint8_t input[sizeof(magic) + sizeof(expires_s) + sizeof(cluster->b)];
	struct writer w = writer_to(input, sizeof(input));

	writer_put(&w, magic, sizeof(magic));
	writer_be32(&w, expires_s);
	if (expires_s) {
		writer_put(&w, cluster->b, sizeof(cluster->b));
		memcpy(token.cluster, cluster->b, sizeof(token.cluster));
	}
	(void)crypto_generichash(token.proof, sizeof(token.proof), input, w.len, key->psk,
				 sizeof(key->psk));
	return token;
}

struct join_token join_token_make(const struct keyring *ring, const struct uuid *cluster,
				  uint32_t expires_s)
{
	size_t newest = ring->ids.n - 1;

	if (newest > 0 && ring->ids.id[newest] == KEY_ID_NONE)
		newest--;
	return token_of_key(&ring->keys[newest], cluster, expires_s);
}

const char *join_token_text(char buf[static TEXT_TOKEN_MAX], const struct join_token *token)
{
	uint8_t raw[JOIN_TOKEN_LEN];
	struct writer w = writer_to(raw, sizeof(raw));

	writer_put(&w, token->cluster, sizeof(token->cluster));
	writer_be32(&w, token->expires_s);
	writer_put(&w, token->proof, sizeof(token->proof));
	return text_hex(buf, raw, sizeof(raw));
}

bool join_token_parse(const char *text, struct join_token *ret)
{
	uint8_t raw[JOIN_TOKEN_LEN] = { 0 };
	struct reader r = reader_of((struct bytes){ raw, sizeof(raw) });

	if (text_parse_hex(text, raw, sizeof(raw), NULL) < 0)
		return false;
	reader_copy(&r, ret->cluster, sizeof(ret->cluster));
	ret->expires_s = reader_be32(&r);
	reader_copy(&r, ret->proof, sizeof(ret->proof));
	return ret->expires_s != 0;
}

bool join_token_fits(const struct join_token *token, const struct uuid *cluster)
{
	return !token->expires_s || memcmp(token->cluster, cluster->b, sizeof(token->cluster)) == 0;
}

/* ---- messages */

static void begin_noise(struct join *join, bool initiator, const struct join_token *token)
{
	struct noise_keys keys = { 0 };

	memcpy(keys.psk, token->proof, sizeof(token->proof));
	memcpy(keys.ephemeral, join->random[0], NOISE_KEY_LEN);
	memcpy(keys.secret, join->random[1], NOISE_KEY_LEN);
	noise_init(&join->noise, initiator, &keys,
		   (struct bytes){ join->preamble, sizeof(join->preamble) });
	sodium_memzero(&keys, sizeof(keys));
}

bool join_begins_request(struct bytes first)
{
	return first.len >= sizeof(magic) && memcmp(first.data, magic, sizeof(magic)) == 0;
}

void join_write_request(struct join *join, const struct join_token *token, const char *name,
			struct writer *to)
{
	uint8_t padded[sizeof(join->name)] = { 0 };

	memcpy(padded, name, strnlen(name, NAME_LEN_MAX));
	writer_put(to, magic, sizeof(magic));
	writer_be32(to, token->expires_s);
	begin_noise(join, true, token);
	(void)noise_write(&join->noise, (struct bytes){ padded, sizeof(padded) }, to);
}

bool join_read_request(struct join *join, const struct keyring *ring, const struct uuid *cluster,
		       struct bytes request)
{
	struct reader r = reader_of(request);
	struct bytes message;

	if (request.len != JOIN_REQUEST_LEN)
		return false;
	reader_bytes(&r, sizeof(magic));
	join->expires_s = reader_be32(&r);
	message = reader_bytes(&r, r.left);
	for (join->key = 0; join->key < ring->ids.n; join->key++) {
		struct join_token token =
			token_of_key(&ring->keys[join->key], cluster, join->expires_s);
		struct writer name = writer_to(join->name, sizeof(join->name));

		begin_noise(join, false, &token);
		if (noise_read(&join->noise, message, &name))
			return !join->name[NAME_LEN_MAX] &&
			       text_is_node_name(join->name, NAME_LEN_MAX);
	}
	return false;
}

/* The public key is derived only now, so that a stranger costs no curve operation. */
bool join_write_offer(struct join *join, const struct join_offer *offer, struct writer *to)
{
	return crypto_scalarmult_base(join->noise.own.public, join->noise.own.secret) == 0 &&
	       noise_write(&join->noise, (struct bytes){ (const uint8_t *)offer, sizeof(*offer) },
			   to);
}

bool join_read_offer(struct join *join, struct bytes answer, struct join_offer *ret)
{
	struct writer w = writer_to(ret, sizeof(*ret));

	return answer.len == JOIN_ANSWER_LEN && noise_read(&join->noise, answer, &w) &&
	       ret->code <= JOIN_NOT_READY && !ret->secret[sizeof(ret->secret) - 1] &&
	       !ret->settings[sizeof(ret->settings) - 1];
}
