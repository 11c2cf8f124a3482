/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of `weftctl ipam`. */
#include "core/api/status.h"
#include "core/node/node.h"
#include "core/status/report.h"

static bool same_run(const struct core *core, uint32_t a, uint32_t b)
{
	const struct block_row *left = &core->view.blocks[a], *right = &core->view.blocks[b];

	return left->state == right->state && uid_eq(&left->owner, &right->owner);
}

/* The largest aligned piece that starts here and does not pass `end`. */
static uint32_t aligned_piece(uint32_t block, uint32_t end)
{
	uint32_t piece = 1;

	while (block % (piece * 2) == 0 && block + piece * 2 <= end)
		piece *= 2;
	return piece;
}

static void fill_own(const struct own_block *own, struct status_block *ret)
{
	ret->own = true;
	ret->confirmed = own->confirmed;
	ret->used = (uint32_t)__builtin_popcountll(own->used);
	ret->resting = (uint32_t)__builtin_popcountll(own->resting);
	ret->free = (uint32_t)__builtin_popcountll(~(own->used | own->resting | own->reserved));
}

static void add_block(struct core *core, struct status_report *report, struct status_block *blocks,
		      uint32_t block, uint32_t piece)
{
	const struct block_row *row = &core->view.blocks[block];
	const struct own_block *own = blocks_find(&core->blocks, block);
	struct status_block *ret = &blocks[report->n_blocks++];

	*ret = (struct status_block){
		.prefix = { .ip = core->view.config.range.ip + block * BLOCK_SIZE,
			    .len = (uint8_t)(BLOCK_LEN - __builtin_ctz(piece)) },
		.state = row->state,
		.owner = row->state == BLOCK_OWNED || row->state == BLOCK_HELD
				 ? core_name_of(core, &row->owner)
				 : "",
		.count = piece,
	};
	if (own)
		fill_own(own, ret);
}

/* The piece that starts here: a block of ours, or the largest aligned part of a run of blocks
 * alike. */
static uint32_t piece_at(const struct core *core, uint32_t block)
{
	uint32_t end = block + 1;

	if (blocks_find(&core->blocks, block))
		return 1;
	while (end < core->view.n_blocks && same_run(core, block, end))
		end++;
	return aligned_piece(block, end);
}

void report_blocks(struct core *core, struct status_report *report)
{
	struct status_block *blocks;
	size_t n = core->blocks.n;

	for (uint32_t block = 0; block < core->view.n_blocks; block += piece_at(core, block))
		n++;
	blocks = out_alloc(&core->out, n * sizeof(*blocks));
	for (uint32_t block = 0; block < core->view.n_blocks;) {
		uint32_t piece = piece_at(core, block);

		add_block(core, report, blocks, block, piece);
		block += piece;
	}
	for (size_t i = 0; core->view.n_blocks == 0 && i < core->blocks.n;
	     i++) { /* continuity: the ledger comes later */
		struct status_block *ret = &blocks[report->n_blocks++];

		*ret = (struct status_block){ .prefix = { core->blocks.own[i]->base, BLOCK_LEN },
					      .state = BLOCK_OWNED,
					      .owner = core->settings.name,
					      .count = 1 };
		fill_own(core->blocks.own[i], ret);
	}
	report->blocks = blocks;
}
