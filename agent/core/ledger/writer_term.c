/* SPDX-License-Identifier: Apache-2.0 */
/* How this agent becomes the keeper: by its log, by founding, or with a new term. And how it
 * ends. */
#include <assert.h>

#include "core/api/mutants.h"
#include "core/api/sign.h"
#include "core/ledger/writer_private.h"

bool keeper_saved(struct keeper *keeper, const struct record_keeper *record)
{
	assert(keeper->state == KEEPER_SILENT);
	return keeper_log_read(&keeper->log, record);
}

static bool distrust_log(struct keeper *keeper, struct out *out, const char *why)
{
	keeper->log.contradictory = true;
	out_trace(
		out, TRACE_ERR,
		"%s -> not used; owned blocks keep serving, the ledger must come from another node",
		why);
	return false;
}

bool keeper_start(struct keeper *keeper, const struct uid *uid, bool log_lost, struct out *out)
{
	const struct ledger *value = keeper_value(keeper);

	keeper->uid = *uid;
	if (!GUARD(start_not_lost, !log_lost))
		return distrust_log(keeper, out, "keeper.log is lost");
	if (!GUARD(start_consistent, !keeper->log.contradictory))
		return distrust_log(keeper, out, "keeper.log contradicts itself");
	if (keeper->log.last_write == 0)
		return false;
	if (!GUARD(start_complete, value->version > 0))
		return distrust_log(keeper, out, "keeper.log holds no complete ledger");
	if (!value->config.ended && !GUARD(start_own_log, ledger_is_keeper(value, uid)))
		return distrust_log(keeper, out, "keeper.log belongs to another node");
	if (!GUARD(start_block_len, value->config.block_len == BLOCK_LEN))
		return distrust_log(keeper, out, "keeper.log has blocks of another size");
	keeper->term_key = sign_key_from_seed(keeper->log.term_seed);
	if (!GUARD(start_term_key, sign_pk_eq(&keeper->term_key.pk, &value->config.term_pk)))
		return distrust_log(keeper, out, "keeper.log lacks the key of its term");
	ledger_sign(keeper->log.value, &keeper->term_key);
	if (value->config.ended || value->config.shared)
		return true;
	keeper_review_cooling(keeper, out->now);
	keeper_become(keeper, KEEPER_IDLE);
	out_trace(out, TRACE_INFO,
		  "keeper.log ends at ledger version %llu -> this node is the keeper",
		  (unsigned long long)value->version);
	return true;
}

static void use_seed(struct keeper *keeper, const uint8_t term_seed[32])
{
	memcpy(keeper->log.term_seed, term_seed, sizeof(keeper->log.term_seed));
	keeper->term_key = sign_key_from_seed(term_seed);
}

void keeper_found(struct keeper *keeper, const struct ledger_config *config, const struct uid *uid,
		  const uint8_t term_seed[32], struct out *out)
{
	struct ledger_config first = *config;

	if (keeper->log.contradictory) {
		out_trace(out, TRACE_ERR,
			  "keeper.log exists, but cannot be trusted -> no cluster founded; move "
			  "it away if its cluster is not needed");
		return;
	}
	assert(uid_eq(&config->keeper, uid));
	assert(keeper_value(keeper)->version == 0);
	keeper->uid = *uid;
	use_seed(keeper, term_seed);
	first.term = 1;
	first.term_pk = keeper->term_key.pk;
	ledger_found(&keeper->next, &first);
	keeper_become(keeper, KEEPER_FOUNDING);
	keeper_store_next(keeper, out);
}

void keeper_begin(struct keeper *keeper, const struct keeper_term *term, struct out *out)
{
	struct command command = { .uid = *term->uid, .op = COMMAND_KEEPER };
	struct reply reply;

	keeper_stop(keeper, out);
	if (keeper->state == KEEPER_DEAD)
		return;
	keeper->uid = *term->uid;
	use_seed(keeper, term->seed);
	command.term = (struct term_change){
		.term = term->number,
		.term_pk = keeper->term_key.pk,
		.proof.node_pk = term->node_key->pk,
		.proof.claim = ledger_sign_claim(&term->base->config.cluster, term->number,
						 &keeper->term_key.pk, term->node_key),
	};
	ledger_copy(&keeper->next, term->base);
	if (!ledger_apply(&keeper->next, &command, &reply)) {
		out_trace(out, TRACE_ERR, "%s -> this node does not keep the ledger", reply.text);
		return;
	}
	keeper_become(keeper, KEEPER_FOUNDING);
	keeper_store_next(keeper, out);
}

bool keeper_hand_over(struct keeper *keeper, const struct peer_row *heir, struct out *out)
{
	struct command command = { .uid = keeper->uid,
				   .op = COMMAND_KEEPER,
				   .term.keeper = heir->uid };

	command.term.shared = uid_eq(&heir->uid, &keeper->uid);
	command.term.proof.mandate = ledger_sign_mandate(&keeper_value(keeper)->config.cluster,
							 &heir->sign_pk, &keeper->term_key);
	return keeper_submit(keeper, 0, &command, out);
}

void keeper_erase(struct keeper *keeper, const struct sign_pk *current, struct out *out)
{
	if (keeper->state == KEEPER_SILENT &&
	    GUARD(erase_other_term, !sign_pk_eq(&keeper->log.term_pk, current)))
		keeper_log_erase(&keeper->log, KEEPER_TAG, out);
}
