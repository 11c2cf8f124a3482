/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the ledger's root hash, and signs it (protocol.md 2.11). The rows are spread over the
 * 4,096 leaves of a Merkle tree with three levels of 16 children. ledger.c marks the leaf of each
 * row that changes, and ledger_rehash() recomputes only the marked paths.
 *
 * A row is hashed in the encoding in which it travels. No field can therefore reach another node
 * without being signed, and a new field leaves the root as it is until somebody sets it.
 */
#include "core/ledger/private.h"

#include <assert.h>
#include <sodium/crypto_generichash.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/sign.h"

enum { FAN = 16, INNER = 1 + FAN + FAN * FAN, LEAVES = FAN * FAN * FAN };

struct leaf_entry {
	uint16_t leaf, position;
};

struct merkle {
	size_t n, cap;
	/* A heap array with the leaf of each node's row, sorted by leaf and then by node name. */
	struct leaf_entry *peers;
	bool marked[INNER + LEAVES];
	/* The hashes of the tree's nodes. The children of node i begin at index FAN * i + 1. The
	 * hash of an empty subtree is zero. */
	struct hash nodes[INNER + LEAVES];
};

struct merkle *merkle_new(void)
{
	return xcalloc(1, sizeof(struct merkle));
}

void merkle_free(struct merkle *tree)
{
	if (tree)
		free(tree->peers);
	free(tree);
}

static struct hash hash_of(const void *data, size_t len)
{
	struct hash hash;

	(void)crypto_generichash(hash.b, sizeof(hash.b), data, len, NULL, 0);
	return hash;
}

/* ---- marking the leaves that need rehashing */

static void mark_leaf(struct merkle *tree, size_t leaf)
{
	for (size_t node = INNER + leaf; node > 0; node = (node - 1) / FAN)
		tree->marked[node] = true;
	tree->marked[0] = true;
}

void merkle_mark_block(struct ledger *ledger, uint32_t block)
{
	mark_leaf(ledger->tree, block % LEAVES);
}

/* A peer's leaf is given by the first 12 bits of the hash of its name. */
static uint16_t leaf_of(const char *name)
{
	struct hash hash = hash_of(name, strlen(name));

	return (uint16_t)(hash.b[0] << 4 | hash.b[1] >> 4);
}

static size_t find_entry(const struct ledger *ledger, uint32_t leaf, const char *name)
{
	const struct leaf_entry *index = ledger->tree->peers;

	return VEC_LOWER_BOUND(ledger->tree->n, i,
			       index[i].leaf == leaf
				       ? strcmp(ledger->peers[index[i].position].name, name) < 0
				       : index[i].leaf < leaf);
}

void merkle_mark_peer(struct ledger *ledger, uint16_t position)
{
	struct merkle *tree = ledger->tree;
	const char *name = ledger->peers[position].name;
	uint16_t leaf = leaf_of(name);

	mark_leaf(tree, leaf);
	/* If the ledger has more node rows than the tree, this row has just been added, and must be
	 * entered in the tree's index too. */
	if (tree->n < ledger->n_peers) {
		size_t at = find_entry(ledger, leaf, name);

		*VEC_INSERT(tree->peers, tree->n, tree->cap, at) =
			(struct leaf_entry){ .leaf = leaf, .position = position };
	}
}

void merkle_drop_peer(struct ledger *ledger, uint16_t position)
{
	struct merkle *tree = ledger->tree;
	const char *name = ledger->peers[position].name;
	size_t at = find_entry(ledger, leaf_of(name), name);

	assert(at < tree->n && tree->peers[at].position == position);
	mark_leaf(tree, tree->peers[at].leaf);
	VEC_REMOVE(tree->peers, tree->n, at);
}

/* ---- recomputing the marked leaves and the hashes above them */

struct hasher {
	const struct rows_codec *codec;
	struct arena arena;
	crypto_generichash_state state;
	bool used;
};

/* `row` has a single row. Its length comes first, so that one row cannot pose as two. */
static void hash_row(struct hasher *hash, struct rows row)
{
	struct bytes encoded = hash->codec->encode(&row, &hash->arena);
	uint8_t len[8];
	struct writer writer = writer_to(len, sizeof(len));

	writer_be64(&writer, encoded.len);
	(void)crypto_generichash_update(&hash->state, len, sizeof(len));
	(void)crypto_generichash_update(&hash->state, encoded.data, encoded.len);
	hash->used = true;
	arena_reset(&hash->arena);
}

static struct hash hash_leaf(const struct ledger *ledger, uint32_t leaf)
{
	const struct merkle *tree = ledger->tree;
	struct hasher hash = { ledger->codec, .arena.limit = ARENA_UNLIMITED };
	struct hash result = { 0 };

	(void)crypto_generichash_init(&hash.state, NULL, 0, sizeof(result.b));
	if (leaf == 0)
		hash_row(&hash, (struct rows){ .config = &ledger->config });
	for (uint32_t block = leaf; block < ledger->n_blocks; block += LEAVES) {
		struct block_change change = { block, ledger->blocks[block] };

		if (change.row.changed > 0)
			hash_row(&hash, (struct rows){ .n_blocks = 1, .blocks = &change });
	}
	for (size_t i = find_entry(ledger, leaf, ""); i < tree->n && tree->peers[i].leaf == leaf;
	     i++) {
		const struct peer_row *peer = &ledger->peers[tree->peers[i].position];

		hash_row(&hash, (struct rows){ .n_peers = 1, .peers = peer });
	}
	if (hash.used)
		(void)crypto_generichash_final(&hash.state, result.b, sizeof(result.b));
	arena_done(&hash.arena);
	return result;
}

static void rehash_node(struct ledger *ledger, uint32_t node)
{
	static const struct hash empty[FAN];
	struct merkle *tree = ledger->tree;
	uint32_t first = FAN * node + 1;

	tree->marked[node] = false;
	if (node >= INNER) {
		tree->nodes[node] = hash_leaf(ledger, node - INNER);
		return;
	}
	for (uint32_t child = first; child < first + FAN; child++)
		if (tree->marked[child])
			rehash_node(ledger, child);
	if (memcmp(&tree->nodes[first], empty, sizeof(empty)) == 0)
		tree->nodes[node] = empty[0];
	else
		tree->nodes[node] = hash_of(&tree->nodes[first], sizeof(empty));
}

void ledger_rehash(struct ledger *ledger)
{
	if (!ledger->tree || !ledger->tree->marked[0])
		return;
	assert(ledger->codec);
	rehash_node(ledger, 0);
	ledger->root = ledger->tree->nodes[0];
	for (size_t i = 0; i < sizeof(ledger->digest); i++)
		ledger->digest = ledger->digest << 8 | ledger->root.b[i];
}

/* ---- signing and verifying the root hash */

static void state_version(const struct ledger_config *config, uint64_t version,
			  const struct hash *root, struct statement *ret)
{
	sign_statement_begin(ret, "weft ledger 1", &config->cluster);
	sign_statement_add_u64(ret, config->term);
	sign_statement_add_u64(ret, version);
	sign_statement_add_bytes(ret, root->b, sizeof(root->b));
}

void ledger_sign(struct ledger *ledger, const struct sign_key *term_key)
{
	struct statement statement;

	state_version(&ledger->config, ledger->version, &ledger->root, &statement);
	ledger->signature = sign_statement(term_key, &statement);
}

bool ledger_verify(const struct ledger_config *config, const struct feed *feed)
{
	struct statement statement;

	state_version(config, feed->up_to, &feed->root, &statement);
	return sign_verify(&config->term_pk, &statement, &feed->signature);
}
