/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A round's way through the shared store, for core/leader/k8s_store.c. The value then goes into
 * keeper.log like any other. That copy decides nothing: it survives the loss of the object and of
 * all agents.
 */
#include <assert.h>

#include "core/ledger/writer_private.h"

bool keeper_is_writing(const struct keeper *keeper)
{
	return keeper->state == KEEPER_FOUNDING || keeper->state == KEEPER_STORING;
}

const struct ledger *keeper_unshared(const struct keeper *keeper)
{
	return keeper_is_writing(keeper) && keeper->unshared ? &keeper->next : NULL;
}

/* A write costs the same for one command as for all. In a crowd each answer brings another
 * command, which would just miss a write that began at once. */
static void expect_commands(struct keeper *keeper, struct instant now)
{
	size_t n = keeper->round.n + keeper->waiting.n;

	if (n < KEEPER_GATHER_MIN)
		return;
	keeper->n_expected = n < KEEPER_WAITING_MAX ? n : KEEPER_WAITING_MAX;
	keeper->gather_until = instant_add_ms(now, KEEPER_GATHER_MS);
}

void keeper_unshared_rows(struct keeper *keeper, struct arena *arena, struct rows *ret)
{
	ledger_all_rows(keeper_log_preview(&keeper->log, &keeper->next), arena, ret);
	keeper_log_end_preview(&keeper->log);
}

void keeper_shared(struct keeper *keeper, struct out *out)
{
	assert(keeper_unshared(keeper));
	keeper->unshared = false;
	expect_commands(keeper, out->now);
	keeper_log_write(&keeper->log, &keeper->next, KEEPER_TAG | keeper->n_stores, out);
}

void keeper_suspend(struct keeper *keeper, struct out *out)
{
	keeper->suspended = true;
	keeper_refuse_suspended(keeper, &keeper->waiting);
	if (!keeper_unshared(keeper))
		return;
	keeper_refuse_suspended(keeper, &keeper->round);
	ledger_done(&keeper->next);
	if (keeper->state == KEEPER_FOUNDING)
		keeper_stop(keeper, out);
	else
		keeper_become(keeper, KEEPER_IDLE);
}

void keeper_resume(struct keeper *keeper)
{
	keeper->suspended = false;
}
