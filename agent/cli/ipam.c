/* SPDX-License-Identifier: Apache-2.0 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/client.h"
#include "cli/json.h"
#include "cli/print.h"

enum { BAR_CELLS = 64, OWNERS_SHOWN = 10 };

/* A cell of the bar stands for many blocks, and shows the last of these kinds among them. */
enum kind { KIND_FREE, KIND_OTHERS, KIND_COOLING, KIND_OWN, KIND_COUNT };

static const char marks[KIND_COUNT] = { '.', '=', '~', '#' };

struct survey {
	uint32_t blocks[KIND_COUNT];
	enum kind cells[BAR_CELLS];
	uint32_t used, unconfirmed; /* addresses and blocks of this node */
	uint32_t down;              /* blocks */
	uint32_t lost;              /* addresses of pods here, in blocks that this node has lost */
};

static enum kind kind_of(const Weft__Local__Block *block)
{
	if (block->own)
		return KIND_OWN;
	if (block->state == BLOCK_FREE)
		return KIND_FREE;
	return block->state == BLOCK_COOLING ? KIND_COOLING : KIND_OTHERS;
}

static bool is_down(const Weft__Local__Peer *peer)
{
	return peer->state == LIVENESS_DOWN;
}

/* The agent lists the range in order and without gaps. */
static struct survey survey_range(const Weft__Local__Status *status)
{
	uint64_t at = 0, total = status->blocks_total;
	struct survey survey = { 0 };

	for (size_t i = 0; i < status->n_blocks; i++) {
		const Weft__Local__Block *block = status->blocks[i];
		enum kind kind = kind_of(block);
		uint64_t cell = total ? at * BAR_CELLS / total : BAR_CELLS;

		at += block->count;
		for (; cell < BAR_CELLS && cell * total < at * BAR_CELLS; cell++)
			if (kind > survey.cells[cell])
				survey.cells[cell] = kind;
		survey.blocks[kind] += block->count;
		survey.used += block->used;
		survey.unconfirmed += block->own && !block->confirmed;
	}
	for (size_t i = 0; i < status->n_peers; i++)
		if (is_down(status->peers[i]))
			survey.down += status->peers[i]->blocks;
	for (size_t i = 0; i < status->n_pods; i++)
		survey.lost += status->pods[i]->state == POD_IS_FOREIGN;
	return survey;
}

static const char *plural(size_t n)
{
	return n == 1 ? "" : "s";
}

static int owner_rank(const Weft__Local__Peer *peer)
{
	return peer->link == PEER_CONN_SELF ? 0 : is_down(peer) ? 1 : 2;
}

static int owner_cmp(const void *a, const void *b)
{
	const Weft__Local__Peer *left = a, *right = b;

	if (owner_rank(left) != owner_rank(right))
		return owner_rank(left) - owner_rank(right);
	if (left->blocks != right->blocks)
		return left->blocks > right->blocks ? -1 : 1;
	return strcmp(left->name, right->name);
}

static void print_owners(const Weft__Local__Status *status)
{
	Weft__Local__Peer *owners = xcalloc(status->n_peers + 1, sizeof(*owners));
	struct table table = { 0 };
	size_t n = 0, rest = 0;

	for (size_t i = 0; i < status->n_peers; i++)
		if (status->peers[i]->blocks)
			owners[n++] = *status->peers[i];
	qsort(owners, n, sizeof(*owners), owner_cmp);
	table_column(&table, "OWNER", 48, TABLE_LEFT);
	table_column(&table, "STATE", 0, TABLE_LEFT);
	table_column(&table, "BLOCKS", 0, TABLE_RIGHT);
	table_column(&table, "SHARE", 0, TABLE_RIGHT);
	for (size_t i = 0; i < n && i < OWNERS_SHOWN; i++) {
		table_cell(&table, "%s", owners[i].name);
		table_cell(&table, "%s", liveness_name(owners[i].state));
		table_cell(&table, "%u", owners[i].blocks);
		table_cell(&table, "%.2f%%", 100.0 * owners[i].blocks / status->blocks_total);
	}
	table_end(&table);
	for (size_t i = OWNERS_SHOWN; i < n; i++)
		rest += owners[i].blocks;
	if (rest)
		show_line("and %zu more with %zu block%s: weftctl ipam -o json lists them",
			  n - OWNERS_SHOWN, rest, plural(rest));
	free(owners);
}

static void print_own(const Weft__Local__Status *status, const struct survey *survey)
{
	uint32_t n = survey->blocks[KIND_OWN];

	show_paragraph("# here", "%u block%s; addresses: %u in use, %u resting, %u free", n,
		       plural(n), survey->used, status->addresses_resting, status->addresses_free);
	if (survey->unconfirmed)
		show_paragraph("", "%u block%s unconfirmed: no new addresses from there",
			       survey->unconfirmed, plural(survey->unconfirmed));
	if (survey->lost)
		show_paragraph("  lost",
			       "%u pod%s in blocks that this node no longer owns: weftctl pods",
			       survey->lost, plural(survey->lost));
}

static void print_blocks(const Weft__Local__Status *status)
{
	struct survey survey = survey_range(status);
	const uint32_t *n = survey.blocks;
	char bar[BAR_CELLS + 1] = "";

	if (status->blocks_total == 0) {
		show_line("%s: this node has no ledger yet; run 'weftctl status'", status->range);
		print_own(status, &survey);
		return;
	}
	for (size_t i = 0; i < BAR_CELLS; i++)
		bar[i] = marks[survey.cells[i]];
	show_line("%s in %u blocks of /%u, at ledger version %ju", status->range,
		  status->blocks_total, status->block_len, (uintmax_t)status->ledger_version);
	printf("\n  [%s]\n", bar);
	print_own(status, &survey);
	show_paragraph("= others", "%u block%s, %u at nodes that are down", n[KIND_OTHERS],
		       plural(n[KIND_OTHERS]), survey.down);
	show_paragraph("~ cooling", "%u block%s", n[KIND_COOLING], plural(n[KIND_COOLING]));
	show_paragraph(". free", "%u block%s, %.2f%% of the range", n[KIND_FREE],
		       plural(n[KIND_FREE]), 100.0 * n[KIND_FREE] / status->blocks_total);
	if (n[KIND_FREE] == 0)
		show_paragraph("",
			       "nodes return unused blocks at once; see 'weftctl range --help'");
	puts("");
	print_owners(status);
}

static void add_owners(cJSON *json, const Weft__Local__Status *status)
{
	cJSON *owners = cJSON_AddArrayToObject(json, "owners");

	for (size_t i = 0; i < status->n_peers; i++) {
		const Weft__Local__Peer *peer = status->peers[i];
		cJSON *item;

		if (peer->blocks == 0)
			continue;
		item = json_with("name", peer->name);
		json_text(item, "state", liveness_name(peer->state));
		json_u64(item, "blocks", peer->blocks);
		cJSON_AddItemToArray(owners, item);
	}
}

static void print_blocks_json(const Weft__Local__Status *status)
{
	cJSON *json = cJSON_CreateObject();
	struct survey survey = survey_range(status);

	json_text(json, "node", status->name);
	json_text(json, "range", status->range);
	json_u64(json, "block_len", status->block_len);
	json_u64(json, "blocks_own", status->blocks_own);
	json_u64(json, "blocks_free", status->blocks_free);
	json_u64(json, "blocks_total", status->blocks_total);
	json_u64(json, "blocks_cooling", survey.blocks[KIND_COOLING]);
	json_u64(json, "blocks_down", survey.down);
	json_u64(json, "addresses_used", survey.used);
	json_u64(json, "addresses_free", status->addresses_free);
	json_u64(json, "addresses_resting", status->addresses_resting);
	json_u64(json, "addresses_lost", survey.lost);
	add_owners(json, status);
	json_field(json, &status->base, &status->blocks);
	json_end(json);
}

static enum exit_status run_ipam(const struct call *call)
{
	return client_show_status(call, WITH_BLOCKS | WITH_PEERS | WITH_PODS, print_blocks,
				  print_blocks_json);
}

const struct verb verb_ipam = {
	.name = "ipam",
	.summary = "which node owns how much of the range",
	.help = "The range is divided into blocks; a node gives its pods addresses from\n"
		"blocks that it owns. A released address rests, and a released block cools,\n"
		"before it is given again. The bar shows where the blocks lie: one block is\n"
		"enough to mark a cell. The table has ten owners: this node, nodes that are\n"
		"down, then the largest. -o json has all owners and all blocks.\n"
		"\"unconfirmed\": the agent has started and the ledger has not yet shown that\n"
		"the block is still this node's; until then it gives out no new address.\n",
	.run = run_ipam,
};
