/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parses the cluster's secret file, which has one key per line. From each line it derives a
 * pre-shared key for the handshake, and a public ID by which agents refer to that key.
 */
#include "wire/peer/peer.h"

#include <errno.h>
#include <sodium.h>

/* A key must have exactly this many bytes, so that two keys accidentally joined on one line cause
 * an error. */
enum { RANDOM_LEN = KEYRING_LINE_LEN / 2 };

static int psk_of_line(struct bytes line, struct keyring_key *key, struct err *err)
{
	uint8_t random[RANDOM_LEN];
	size_t len = 0;
	bool good;

	good = sodium_hex2bin(random, sizeof(random), (const char *)line.data, line.len, NULL, &len,
			      NULL) == 0 &&
	       len == RANDOM_LEN;
	if (good)
		(void)crypto_generichash(key->psk, sizeof(key->psk), random, len, NULL, 0);
	sodium_memzero(random, sizeof(random));
	return good ? 0 : err_refuse(err, EINVAL, "expected 64 hex digits from 'weftctl secret'");
}

static uint64_t hash_under_key(const struct keyring_key *key, const char *text)
{
	uint8_t hash[8];
	struct reader r;

	(void)crypto_generichash(hash, sizeof(hash), (const uint8_t *)text, strlen(text), key->psk,
				 sizeof(key->psk));
	r = reader_of((struct bytes){ hash, sizeof(hash) });
	return reader_be64(&r);
}

static int add_key(struct keyring *ring, struct bytes line, const char *cluster_name,
		   struct err *err)
{
	struct keyring_key *key = &ring->keys[ring->ids.n];
	int result = psk_of_line(line, key, err);
	uint64_t id;

	if (result < 0)
		return result;
	id = hash_under_key(key, "kid");
	key->cluster_tag = hash_under_key(key, cluster_name);
	/* A key that is listed twice is stored once. This is not an error, because it happens
	 * easily when a script that appends a key to the file is run again. */
	if (!key_ids_have(&ring->ids, id))
		ring->ids.id[ring->ids.n++] = id;
	return 0;
}

static int add_keys(struct keyring *ring, struct bytes file, const char *cluster_name,
		    struct err *err)
{
	struct reader r = reader_of(file);
	unsigned n_keys = 0;

	for (unsigned number = 1; r.left > 0; number++) {
		struct bytes line = reader_trimmed(&r, '\n');

		if (line.len == 0 || line.data[0] == '#')
			continue;
		if (++n_keys > KEY_IDS_MAX)
			return err_refuse(err, EINVAL, "it has more than %d keys: remove old ones",
					  KEY_IDS_MAX);
		ring->keys[ring->ids.n] =
			(struct keyring_key){ .line_at = (uint32_t)(line.data - file.data) };
		if (add_key(ring, line, cluster_name, err) < 0)
			return err_wrap(err, "line %u", number);
	}
	return n_keys ? 0
		      : err_refuse(err, EINVAL,
				   "it contains no key: generate one with 'weftctl secret'");
}

int keyring_decode(struct bytes file, const char *cluster_name, struct keyring *ret,
		   struct err *err)
{
	struct keyring ring = { 0 };
	int result = add_keys(&ring, file, cluster_name, err);

	if (result == 0)
		*ret = ring;
	sodium_memzero(&ring, sizeof(ring));
	return result;
}
