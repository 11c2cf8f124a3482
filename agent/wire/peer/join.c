/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes join tokens, the request and reply of `weftctl join`, and the admission file in which
 * weftctl passes the result to the agent. */
#include "wire/peer/peer.h"

#include <sodium.h>

#include "base/text.h"
#include "core/api/sign.h"
#include "wire/peer/pb.h"

static const uint8_t magic[8] = { 0x8b, 'j', 'o', 'i', 'n', '\r', '\n', 1 };

/* ---- join tokens */

struct sign_key join_token_key(const struct join_token *token)
{
	uint8_t seed[32];

	(void)crypto_generichash(seed, sizeof(seed), token->seed, sizeof(token->seed), NULL, 0);
	return sign_key_from_seed(seed);
}

struct join_managers join_managers_encode(const struct manager_keys *managers)
{
	struct join_managers encoded = { .n = (uint8_t)managers->n };
	struct writer version = writer_to(encoded.version, sizeof(encoded.version));

	writer_be64(&version, managers->version);
	memcpy(encoded.keys, managers->keys, managers->n * sizeof(*managers->keys));
	return encoded;
}

struct manager_keys join_managers_decode(const struct join_managers *managers)
{
	struct reader version =
		reader_of((struct bytes){ managers->version, sizeof(managers->version) });
	struct manager_keys decoded = { .version = reader_be64(&version), .n = managers->n };

	assert(managers->n <= MANAGERS_MAX);
	memcpy(decoded.keys, managers->keys, managers->n * sizeof(*managers->keys));
	return decoded;
}

struct hash join_terms(const char *settings, const struct keyring_key *secret)
{
	struct hash terms;

	(void)crypto_generichash(terms.b, sizeof(terms.b), (const uint8_t *)settings,
				 strlen(settings), secret->psk, sizeof(secret->psk));
	return terms;
}

void join_token_pin(struct join_token *token, const struct uuid *cluster,
		    const struct manager_keys *managers, const struct hash *terms)
{
	struct {
		struct join_managers managers;
		struct hash terms;
	} pinned = { join_managers_encode(managers), *terms };
	struct hash hash;

	(void)crypto_generichash(hash.b, sizeof(hash.b), (const uint8_t *)&pinned, sizeof(pinned),
				 cluster->b, sizeof(cluster->b));
	memcpy(token->cluster, cluster->b, sizeof(token->cluster));
	memcpy(token->pin, hash.b, sizeof(token->pin));
}

const char *join_token_text(char buf[static TEXT_TOKEN_MAX], const struct join_token *token)
{
	return text_hex(buf, (const uint8_t *)token, sizeof(*token));
}

bool join_token_parse(const char *text, struct join_token *ret)
{
	return text_parse_hex(text, (uint8_t *)ret, sizeof(*ret), NULL) == 0;
}

bool join_token_fits(const struct join_token *token, const struct uuid *cluster)
{
	return memcmp(token->cluster, cluster->b, sizeof(token->cluster)) == 0;
}

bool join_token_trusts(const struct join_token *token, const struct join_offer *offer)
{
	struct manager_keys managers = join_managers_decode(&offer->managers);
	struct join_token expected = *token;
	struct keyring secret;
	struct hash terms;

	if (keyring_decode(bytes_of(offer->secret), "", &secret, &(struct err){ 0 }) < 0)
		return false;
	terms = join_terms(offer->settings, &secret.keys[0]);
	sodium_memzero(&secret, sizeof(secret));
	join_token_pin(&expected, &offer->cluster, &managers, &terms);
	return memcmp(token, &expected, sizeof(expected)) == 0;
}

/* ---- the admission file */

#define ADMISSION Weft__Peer__Admission, struct admission
static const struct pb_field admission_fields[] = {
	{ FIELD(ADMISSION, id, id), PB_NUMBER },
	{ FIELD(ADMISSION, cluster_uuid, cluster), PB_BYTES_OR_NONE },
	{ FIELD(ADMISSION, ticket, ticket), PB_MESSAGE, .table = &endorsement_table },
	{ FIELD(ADMISSION, managers_version, managers.version), PB_NUMBER },
	{ ARRAY(ADMISSION, managers, managers.keys, managers.n), PB_BYTES },
	{ FIELD(ADMISSION, first_token, first_token), PB_MESSAGE, .table = &token_table },
	{ FIELD(ADMISSION, predecessor, predecessor), PB_BLOB, .max = WEFT_LEDGER_MAX },
};
static const struct pb_table admission_table = { &weft__peer__admission__descriptor,
						 FIELDS(admission_fields) };

struct bytes join_admission_encode(const struct admission *admission, struct arena *arena)
{
	return pb_encode(&admission_table, admission, arena);
}

bool join_admission_decode(struct bytes file, struct arena *arena, struct admission *ret)
{
	return pb_decode(&admission_table, file, arena, ret, &(struct err){ 0 });
}

/* ---- the joining machine's request, and the member's reply (the "offer") */

static void begin_noise(struct join *join, bool initiator, const struct sign_pk *token)
{
	struct noise_keys keys = { 0 };

	memcpy(keys.psk, token->b, sizeof(token->b));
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

uint32_t join_request_token_id(struct bytes request)
{
	struct reader r = reader_of(request);

	reader_bytes(&r, sizeof(magic));
	return reader_be32(&r);
}

void join_write_request(struct join *join, const struct join_request *request, struct writer *to)
{
	writer_put(to, magic, sizeof(magic));
	writer_be32(to, token_id(&request->ticket.by));
	begin_noise(join, true, &request->ticket.by);
	(void)noise_write(&join->noise,
			  (struct bytes){ (const uint8_t *)request, sizeof(*request) }, to);
}

bool join_read_request(struct join *join, const struct sign_pk *token, struct bytes request,
		       struct join_request *ret)
{
	struct writer w = writer_to(ret, sizeof(*ret));
	struct reader r = reader_of(request);

	if (request.len != JOIN_REQUEST_LEN)
		return false;
	reader_bytes(&r, sizeof(magic) + sizeof(uint32_t));
	begin_noise(join, false, token);
	if (!noise_read(&join->noise, reader_bytes(&r, r.left), &w) ||
	    !sign_pk_eq(&ret->ticket.by, token))
		return false;
	return !ret->name[NAME_LEN_MAX] && text_is_node_name(ret->name, NAME_LEN_MAX);
}

/* Encrypts the reply to a join request. The public key for our side of the Noise handshake is
 * computed only now, after the request has been authenticated. The computation is expensive, so
 * doing it earlier would let anyone waste our CPU time with bogus requests. */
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
	       ret->code <= JOIN_HAS_LEFT && ret->managers.n <= MANAGERS_MAX &&
	       !ret->secret[sizeof(ret->secret) - 1] && !ret->settings[sizeof(ret->settings) - 1];
}
