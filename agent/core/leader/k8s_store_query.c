/* SPDX-License-Identifier: Apache-2.0 */
/* The questions that other modules ask about the shared store. Nothing changes here. */
#include "core/node/node.h"

bool shared_may_keep(const struct core *core)
{
	return core->platform.head_read && core->platform.whole.has_self && core->underlay.have &&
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
	return core->platform.head.term > 0 &&
	       instant_diff_ms(core->out.now, core->shared.head_since) >= ms;
}

bool shared_is_behind(const struct core *core)
{
	return core->platform.head_read && core->platform.head.term <= core->trust.term &&
	       !sign_pk_eq(&core->platform.head.term_pk, &core->trust.term_pk);
}

/* A node without a ledger can restore nothing. It only needs a later term than its own. */
bool shared_is_stranded(const struct core *core)
{
	struct instant since = instant_max(core->shared.behind_since, core->lease.holder_since);

	if (!shared_is_behind(core))
		return false;
	if (core->view.version == 0)
		return strcmp(core->platform.head.node, core->lease.holder) == 0 &&
		       head_has_stood(core, TERMS_RIVAL_MS);
	return links_count(&core->links, LINK_UP, true) +
			       links_count(&core->links, LINK_UP, false) >
		       0 &&
	       GUARD(stranded_waits, instant_diff_ms(core->out.now, since) >= SHARED_STRANDED_MS);
}

/* Of a node that misses the keeper, between two reads of the Lease. */
static int64_t longest_rest_ms(const struct core *core)
{
	return shared_rest_span_ms(core) < LEASE_MISSED_MS ? shared_rest_span_ms(core)
							   : LEASE_MISSED_MS;
}

bool shared_hears_of_term_after(const struct core *core, uint64_t term)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (ledger_term_of(core->links.items[i]->has_version) > term)
			return true;
	return false;
}

/* Stranded nodes take the Lease from each other, so their wait must not begin with it. */
static int64_t waited_ms(const struct core *core)
{
	const struct shared *shared = &core->shared;
	struct instant since = shared_is_behind(core) && !MUTANT(stranded_wait_anew)
				       ? shared->behind_since
				       : shared->since;

	return instant_diff_ms(core->out.now, since);
}

/* A node without a ledger searches only while it holds the Lease. */
bool shared_search_is_over(const struct core *core)
{
	return instant_diff_ms(core->out.now, core->shared.since) >= SHARED_MISSING_MS ||
	       (core->view.version > 0 && waited_ms(core) >= SHARED_MISSING_MS);
}

bool shared_awaits_stranded(const struct core *core, uint64_t term)
{
	int64_t wait_ms = SHARED_MISSING_MS + 2 * longest_rest_ms(core);

	return GUARD(claim_wait_ends, waited_ms(core) < wait_ms) &&
	       shared_hears_of_term_after(core, term);
}

bool shared_defers(const struct core *core, const struct command *command)
{
	return command->op == COMMAND_ACQUIRE &&
	       !GUARD(holds_come_first, instant_reached(core->out.now, core->shared.grants_at));
}

const char *shared_node_to_dial(const struct core *core)
{
	const struct ledger_head *head = &core->platform.head;

	if (head->version <= core->view.version || platform_is_another(core) ||
	    !head_has_stood(core, core->view.version ? SHARED_GOSSIP_MS : SHARED_RETRY_MS))
		return NULL;
	return head->node;
}

/* A descendant has each row as it is stored, or has changed it after the stored version. */
static bool block_has_forked(const struct core *core, uint32_t at)
{
	const struct ledger *stored = &core->shared.value, *view = &core->view;
	const struct block_row *theirs = &stored->blocks[at], *ours = &view->blocks[at];
	const struct peer_row *owner, *known;

	if (ours->changed <= stored->version)
		return ours->changed != theirs->changed || !uid_eq(&ours->owner, &theirs->owner);
	owner = ledger_member(stored, &theirs->owner);
	if (!owner)
		return false;
	known = ledger_peer_by_uid(view, &owner->uid);
	if (known)
		return !MUTANT(fork_by_owner) && known->changed <= stored->version &&
		       known->changed != owner->changed;
	/* That owner has come since the restore, or had gone before it. Clocks can be wrong. */
	return !MUTANT(fork_by_time) && theirs->minute > ours->minute &&
	       GUARD(fork_owner_lives, links_up_with(&core->links, &owner->uid));
}

bool shared_has_forked(const struct core *core)
{
	const struct ledger *stored = &core->shared.value;

	for (uint32_t i = 0; i < stored->n_blocks; i++)
		if (i >= core->view.n_blocks || block_has_forked(core, i))
			return true;
	return false;
}

int64_t shared_rest_span_ms(const struct core *core)
{
	return (int64_t)(platform_nodes(core) / LEASE_WATCHERS) * 2 * LEASE_RENEW_MS;
}
