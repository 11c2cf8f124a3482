/* SPDX-License-Identifier: Apache-2.0 */
/* The questions that lease.c and dial.c ask about the shared store. Nothing changes here. */
#include "core/state.h"

bool shared_may_keep(const struct core *core)
{
	return core->shared.head_read && core->platform.whole.has_self && core->underlay.have &&
	       core->keys.ids.n > 0 && core->session.state != SESSION_LEFT && !clone_alarm(core) &&
	       GUARD(keep_own_cluster, !platform_is_another(core));
}

bool shared_is_failing(const struct core *core)
{
	return core->shared.n_failures >= SHARED_FAILURES_MAX ||
	       (keeper_is_writing(core->keeper) &&
		instant_diff_ms(core->out.now, core->shared.answered_at) > LEASE_DURATION_MS);
}

bool shared_searches(const struct core *core)
{
	return core->shared.state == SHARED_ASKING && core->view.version == 0;
}

static bool head_has_stood(const struct core *core, int64_t ms)
{
	return core->shared.head.term > 0 &&
	       instant_diff_ms(core->out.now, core->shared.head_since) >= ms;
}

/* A node with a view shows its term to the keeper, which then begins a later one (terms.c). */
bool shared_is_stranded(const struct core *core)
{
	const struct ledger_head *head = &core->shared.head;

	return core->view.version == 0 && head->term <= core->trust.term &&
	       !sign_pk_eq(&head->term_pk, &core->trust.term_pk) &&
	       strcmp(head->node, core->lease.holder) == 0 && head_has_stood(core, TERMS_RIVAL_MS);
}

const char *shared_node_to_dial(const struct core *core)
{
	const struct ledger_head *head = &core->shared.head;

	if (head->version <= core->view.version || platform_is_another(core) ||
	    !head_has_stood(core, core->view.version ? SHARED_GOSSIP_MS : SHARED_RETRY_MS))
		return NULL;
	return head->node;
}

bool shared_term_is_shown(const struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->has_version > 0 &&
		    sign_pk_eq(&core->links.items[i]->feed.shows, &core->trust.store_pk))
			return true;
	return false;
}
