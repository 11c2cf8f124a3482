/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Encodes and decodes the ledger as it is stored in a Kubernetes ConfigMap or in etcd.
 *
 * Besides the head, there is the "value", which holds the ledger's rows: the settings, a row for
 * each node, and the rows of the address blocks.
 */
#include "wire/disk/disk.h"

#include <errno.h>
#include <inttypes.h>
#include <endian.h>
#include <stdio.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "wire/peer/pb.h"
#include "wire/peer/peer.h"

enum {
	FORMAT = 1,
	/* The maximum number of node rows in one piece of the encoded ledger. A node's ID appears
	 * both in its own row and in the rows of its blocks. weft-kube compresses the ledger with
	 * gzip, which finds a repetition only within 32 KiB, so we interleave the two kinds of rows
	 * in small pieces instead of writing all nodes first. */
	PIECE_PEERS_MAX = 64,
};

/* ---- the head: a one-line summary of the ledger */

#define ADDRESS    " address="
#define HEX(field) text_hex((char[2 *sizeof(field) + 1]){ 0 }, &(field), sizeof(field))

char *configmap_head_encode(const struct ledger_head *head, struct arena *arena)
{
	return arena_printf(
		arena,
		"format=%d node=%s term=%" PRIu64 " version=%" PRIu64
		" cluster=%s leader=%s key=%s root=%s range=%s%s%s",
		FORMAT, head->node, head->term, head->version, HEX(head->cluster),
		HEX(head->leader), HEX(head->term_pk), HEX(head->root),
		text_prefix(TEXT_BUF(PREFIX), head->range.ip, head->range.len),
		head->address.len ? ADDRESS : "",
		head->address.len ? text_ip(TEXT_BUF(IP), head->address.b, head->address.len) : "");
}

/* Reads the value that follows `label` at the start of *text, and advances *text past it. */
static bool decode_word(const char **text, const char *label, char ret[static NAME_LEN_MAX + 1])
{
	size_t len;

	if (strncmp(*text, label, strlen(label)) != 0)
		return false;
	*text += strlen(label);
	len = strcspn(*text, " ");
	if (len > NAME_LEN_MAX)
		return false;
	memcpy(ret, *text, len);
	ret[len] = '\0';
	*text += len;
	return text_is_node_name(ret, NAME_LEN_MAX);
}

static bool decode_number(const char **text, const char *label, uint64_t *ret)
{
	char word[NAME_LEN_MAX + 1];

	return decode_word(text, label, word) &&
	       text_parse_number(word, 0, UINT64_MAX, ret, NULL) == 0;
}

static bool decode_hex(const char **text, const char *label, void *ret, size_t len)
{
	char word[NAME_LEN_MAX + 1];

	return decode_word(text, label, word) && text_parse_hex(word, ret, len, NULL) == 0;
}

/* Returns the leader's address, or an empty address if the head has none. */
static struct ip decode_address(const char *text)
{
	char word[64];
	struct ip ip = { 0 };

	if (sscanf(strstr(text, ADDRESS) ?: "", ADDRESS "%63s", word) != 1 ||
	    !text_parse_ip(word, ip.b, &ip.len))
		return (struct ip){ 0 };
	return ip;
}

int configmap_head_decode(const char *text, struct ledger_head *ret, struct err *err)
{
	uint64_t format = 0;

	*ret = (struct ledger_head){ .address = decode_address(text) };
	if (decode_number(&text, "format=", &format) && format != FORMAT)
		return err_refuse(err, EPROTONOSUPPORT,
				  "the stored ledger has format %" PRIu64 ", this agent reads %d",
				  format, FORMAT);
	if (format == FORMAT && decode_word(&text, " node=", ret->node) &&
	    decode_number(&text, " term=", &ret->term) &&
	    decode_number(&text, " version=", &ret->version) &&
	    decode_hex(&text, " cluster=", &ret->cluster, sizeof(ret->cluster)) &&
	    decode_hex(&text, " leader=", &ret->leader, sizeof(ret->leader)) &&
	    decode_hex(&text, " key=", &ret->term_pk, sizeof(ret->term_pk)) &&
	    decode_hex(&text, " root=", &ret->root, sizeof(ret->root)))
		return 0;
	return err_refuse(err, EBADMSG, "the head of the stored ledger is damaged");
}

/* ---- the value: all rows of the ledger */

/* Takes as many rows from `rest` as fit into one piece of the encoded ledger. The settings go into
 * the first piece. Node rows and block rows are taken in the order of their last change, which
 * tends to put a node and its blocks into the same piece, where they compress better. */
static struct rows cut_piece(struct rows *rest)
{
	struct rows piece = { .config = rest->config,
			      .peers = rest->peers,
			      .blocks = rest->blocks };

	rest->config = NULL;
	while (rest->n_peers + rest->n_blocks > 0 && piece.n_peers < PIECE_PEERS_MAX &&
	       piece.n_blocks < FEED_BLOCKS_MAX) {
		if (rest->n_blocks == 0 ||
		    (rest->n_peers > 0 && rest->peers->changed < rest->blocks->row.changed)) {
			piece.n_peers++;
			rest->n_peers--;
			rest->peers++;
		} else {
			piece.n_blocks++;
			rest->n_blocks--;
			rest->blocks++;
		}
	}
	return piece;
}

struct bytes configmap_value_encode(const struct rows *rows, struct arena *arena)
{
	uint32_t counts[] = { htobe32((uint32_t)rows->n_peers), htobe32((uint32_t)rows->n_blocks) };
	size_t len = 0, cap = 0;
	_cleanup_(freep) uint8_t *data = vec_append(NULL, &len, &cap, counts, sizeof(counts));
	struct rows rest = *rows;

	while (rest.config || rest.n_peers + rest.n_blocks > 0) {
		SCOPED_ARENA(scratch);
		struct rows piece = cut_piece(&rest);
		struct bytes packed = pb_encode(&rows_table, &piece, &scratch);
		uint32_t size = htobe32((uint32_t)packed.len);

		data = vec_append(data, &len, &cap, &size, sizeof(size));
		data = vec_append(data, &len, &cap, packed.data, packed.len);
	}
	return (struct bytes){ arena_memdup(arena, data, len), len };
}

int configmap_value_decode(struct bytes value, struct arena *arena, struct rows *ret,
			   struct err *err)
{
	struct reader r = reader_of(value);
	uint32_t n_peers = reader_be32(&r), n_blocks = reader_be32(&r);
	struct block_change *blocks;
	struct peer_row *peers;

	if (n_peers > MEMBERS_MAX || n_blocks > BLOCKS_MAX)
		return err_refuse(err, EBADMSG, "the stored ledger has too many rows");
	peers = arena_array(arena, n_peers, sizeof(*peers));
	blocks = arena_array(arena, n_blocks, sizeof(*blocks));
	if (!peers || !blocks)
		return err_refuse(err, EBADMSG, "the stored ledger does not fit into memory");
	*ret = (struct rows){ .peers = peers, .blocks = blocks };
	while (r.left > 0 && !r.broken) {
		struct rows piece = { 0 };

		if (!pb_decode(&rows_table, reader_bytes(&r, reader_be32(&r)), arena, &piece, err))
			return -EBADMSG;
		if (piece.n_peers > n_peers - ret->n_peers ||
		    piece.n_blocks > n_blocks - ret->n_blocks || (piece.config && ret->config))
			return err_refuse(err, EBADMSG, "the stored ledger has surplus rows");
		if (piece.config)
			ret->config = piece.config;
		for (size_t i = 0; i < piece.n_peers; i++)
			peers[ret->n_peers++] = piece.peers[i];
		for (size_t i = 0; i < piece.n_blocks; i++)
			blocks[ret->n_blocks++] = piece.blocks[i];
	}
	if (r.broken || !ret->config || ret->n_peers < n_peers || ret->n_blocks < n_blocks)
		return err_refuse(err, EBADMSG, "the stored ledger is incomplete");
	return 0;
}
