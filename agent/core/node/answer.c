/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the answers to weftctl and the CNI program. Each request gets exactly one. */
#include "core/node/node.h"

#include <stdarg.h>
#include <stdio.h>

struct answer *answer_new(struct node_ctx *ctx, uint32_t client, enum answer_type type)
{
	struct answer *answer = out_alloc(&ctx->out, sizeof(*answer));

	answer->type = type;
	answer->client = client;
	out_add(&ctx->out, ACTION_ANSWER)->answer = answer;
	return answer;
}

Weft__Local__Answer *answer_message(struct node_ctx *ctx, uint32_t client)
{
	Weft__Local__Answer *message = OUT_NEW(&ctx->out, answer);

	answer_new(ctx, client, ANSWER_WITH_MESSAGE)->message = message;
	return message;
}

void answer_done(struct node_ctx *ctx, uint32_t client)
{
	if (client)
		(void)answer_new(ctx, client, ANSWER_WITH_NOTHING);
}

__attribute__((format(printf, 4, 0))) static void fill_answer(struct answer *ret,
							      enum answer_code code,
							      const char *details, const char *fmt,
							      va_list args)
{
	*ret = (struct answer){ .code = code };
	(void)vsnprintf(ret->text, sizeof(ret->text), fmt, args);
	text_line(ret->details, "%s", details);
}

void answer_set(struct answer *ret, enum answer_code code, const char *details, const char *fmt,
		...)
{
	va_list args;

	va_start(args, fmt);
	fill_answer(ret, code, details, fmt, args);
	va_end(args);
}

void answer_refuse_as(struct node_ctx *ctx, uint32_t client, const struct answer *why)
{
	struct answer *no;

	if (!client)
		return;
	no = answer_new(ctx, client, ANSWER_WITH_NOTHING);
	*no = *why;
	no->client = client;
	ctx->out.counters[METRIC_REQUESTS_REFUSED]++;
}

void answer_refuse(struct node_ctx *ctx, uint32_t client, enum answer_code code,
		   const char *details, const char *fmt, ...)
{
	struct answer why;
	va_list args;

	va_start(args, fmt);
	fill_answer(&why, code, details, fmt, args);
	va_end(args);
	answer_refuse_as(ctx, client, &why);
}

const char *answer_format_block_limit(const struct node_ctx *ctx,
				      char text[static TEXT_LEN_MAX + 1])
{
	uint32_t limit = ledger_max_blocks(&ctx->view);

	if (limit < OWN_BLOCKS_MAX)
		text_line(text, "a node may own %u; run 'weftctl set max-blocks N' for up to %d",
			  limit, OWN_BLOCKS_MAX);
	else
		text_line(text,
			  "a node may own %u, the highest max-blocks "
			  "allowed; run further pods on another node",
			  limit);
	return text;
}
