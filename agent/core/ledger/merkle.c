/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the ledger's root hash, and signs it (protocol.md 2.11). The rows are spread over the
 * 4,096 leaves of a Merkle tree with three levels of 16 children. ledger.c marks the leaf of each
 * row that changes, and ledger_rehash() recomputes only the marked paths.
 *
 * All agents must compute the same root, so the order and encoding of the hashed fields are part of
 * the protocol.
 */
#include "core/ledger/private.h"

#include <assert.h>
#include <sodium/crypto_generichash.h>
#include <stdlib.h>

#include "base/vec.h"
#include "base/xalloc.h"
#include "core/api/sign.h"

enum { FAN = 16, INNER = 1 + FAN + FAN * FAN, LEAVES = FAN * FAN * FAN };
enum row_kind { ROW_CONFIG = 1, ROW_PEER, ROW_BLOCK };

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

/* ---- hashing the fields of each kind of row */

struct hasher {
	crypto_generichash_state state;
	bool used;
};

static void hash_bytes(struct hasher *hash, const void *data, size_t len)
{
	hash->used = true;
	(void)crypto_generichash_update(&hash->state, data, len);
}

static void hash_u64(struct hasher *hash, uint64_t number)
{
	uint8_t bytes[8];
	struct writer writer = writer_to(bytes, sizeof(bytes));

	writer_be64(&writer, number);
	hash_bytes(hash, bytes, sizeof(bytes));
}

static void hash_text(struct hasher *hash, const char *text)
{
	size_t len = strlen(text);

	hash_u64(hash, len);
	hash_bytes(hash, text, len);
}

static void hash_promotion(struct hasher *hash, const struct promotion *promotion)
{
	hash_bytes(hash, promotion->uid.b, sizeof(promotion->uid.b));
	hash_bytes(hash, promotion->key.b, sizeof(promotion->key.b));
	hash_u64(hash, promotion->since);
	hash_u64(hash, promotion->until);
	hash_bytes(hash, &promotion->sponsor, sizeof(promotion->sponsor));
}

static void hash_token(struct hasher *hash, const struct token *token)
{
	hash_bytes(hash, token->key.b, sizeof(token->key.b));
	hash_u64(hash, token->made_in);
	hash_u64(hash, token->expires_s);
	hash_u64(hash, token->max_uses);
	hash_u64(hash, token->n_uses);
	hash_u64(hash, token->makes_manager);
	hash_bytes(hash, token->maker.b, sizeof(token->maker.b));
	hash_bytes(hash, token->terms.b, sizeof(token->terms.b));
}

static void hash_entry(struct hasher *hash, const struct access_entry *entry)
{
	hash_u64(hash, (uint64_t)entry->kind << 32 | entry->vni);
	hash_text(hash, entry->scopes);
	hash_u64(hash, entry->n_nodes);
	hash_bytes(hash, entry->nodes, entry->n_nodes * sizeof(entry->nodes[0]));
	hash_text(hash, entry->name);
	hash_bytes(hash, &entry->key, sizeof(entry->key));
	hash_u64(hash, entry->address);
	hash_bytes(hash, &entry->prefix, sizeof(entry->prefix));
}

static void hash_config(struct hasher *hash, const struct ledger_config *config)
{
	hash_u64(hash, ROW_CONFIG);
	hash_u64(hash, config->changed);
	hash_u64(hash, config->number);
	hash_bytes(hash, config->cluster.b, sizeof(config->cluster.b));
	hash_bytes(hash, config->leader.b, sizeof(config->leader.b));
	hash_u64(hash, config->term);
	hash_bytes(hash, config->term_pk.b, sizeof(config->term_pk.b));
	hash_u64(hash, (uint64_t)config->shared << 1 | config->ended);
	hash_u64(hash, (uint64_t)config->flows << 32 | config->range.ip);
	hash_u64(hash, (uint64_t)config->reclaim_after_s << 32 | config->range.len);
	hash_u64(hash, (uint64_t)config->max_blocks << 32 | config->block_len);
	hash_bytes(hash, config->ula48, sizeof(config->ula48));
	hash_u64(hash, (uint64_t)config->reclaim_manual << 32 | config->encrypt);
	hash_u64(hash, config->encrypt_in);
	hash_u64(hash, config->policies_in);
	hash_u64(hash, config->policies.len);
	hash_bytes(hash, config->policies.data, config->policies.len);
	hash_bytes(hash, &config->term_sponsor, sizeof(config->term_sponsor));
	hash_u64(hash, config->n_promotions);
	for (size_t i = 0; i < config->n_promotions; i++)
		hash_promotion(hash, &config->promotions[i]);
	hash_u64(hash, config->n_tokens);
	for (size_t i = 0; i < config->n_tokens; i++)
		hash_token(hash, &config->tokens[i]);
	FOR_EACH_ENTRY (entry, config)
		hash_entry(hash, entry);
	if (config->flows_in)
		hash_u64(hash, config->flows_in);
}

static void hash_peer(struct hasher *hash, const struct peer_row *row)
{
	hash_u64(hash, ROW_PEER);
	hash_u64(hash, row->changed);
	hash_bytes(hash, row->uid.b, sizeof(row->uid.b));
	hash_text(hash, row->name);
	hash_u64(hash, row->epoch);
	hash_u64(hash, row->status);
	hash_u64(hash, row->token);
	hash_bytes(hash, row->sign_pk.b, sizeof(row->sign_pk.b));
	hash_text(hash, row->node_ref);
	hash_u64(hash, row->last_seq);
	hash_u64(hash, row->endpoint.ip_len);
	hash_bytes(hash, row->endpoint.ip, row->endpoint.ip_len);
	hash_u64(hash, row->endpoint.port);
}

static void hash_block(struct hasher *hash, uint32_t block, const struct block_row *row)
{
	hash_u64(hash, ROW_BLOCK);
	hash_u64(hash, row->changed);
	hash_u64(hash, block);
	hash_u64(hash, row->state);
	hash_bytes(hash, row->owner.b, sizeof(row->owner.b));
	hash_u64(hash, row->weak);
	hash_u64(hash, row->evidence);
	hash_u64(hash, row->minute);
}

/* ---- recomputing the marked leaves and the hashes above them */

static struct hash hash_leaf(const struct ledger *ledger, uint32_t leaf)
{
	const struct merkle *tree = ledger->tree;
	struct hasher hash = { .used = false };
	struct hash result = { 0 };

	(void)crypto_generichash_init(&hash.state, NULL, 0, sizeof(result.b));
	if (leaf == 0)
		hash_config(&hash, &ledger->config);
	for (uint32_t block = leaf; block < ledger->n_blocks; block += LEAVES)
		if (ledger->blocks[block].changed > 0)
			hash_block(&hash, block, &ledger->blocks[block]);
	for (size_t i = find_entry(ledger, leaf, ""); i < tree->n && tree->peers[i].leaf == leaf;
	     i++)
		hash_peer(&hash, &ledger->peers[tree->peers[i].position]);
	if (hash.used)
		(void)crypto_generichash_final(&hash.state, result.b, sizeof(result.b));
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
