/* SPDX-License-Identifier: Apache-2.0 */
#include "core/leader/election.h"

#include <sodium/crypto_generichash.h>

#include "core/node/node.h"

static uint64_t max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

void terms_went_back(struct core *core, const char *who, uint64_t version)
{
	core->terms.proven = version;
	keeper_stop(core->keeper, &core->out);
	out_trace(&core->out, TRACE_ERR,
		  "%s has seen ledger version %llu, the keeper's store ends at %llu: it was "
		  "rolled back -> nothing is written until the newest version is here",
		  who, (unsigned long long)version,
		  (unsigned long long)keeper_value(core->keeper)->version);
}

bool terms_start(struct core *core, bool log_lost)
{
	const struct ledger *logged = keeper_value(core->keeper);
	uint64_t seen = max_u64(core->trust.least_version, core->durable.node.confirmed_in);

	core->terms.proven = seen;
	core->terms.shown = core->trust.term;
	if (logged->version > 0 && core_in_cluster(core) &&
	    !GUARD(log_not_behind, logged->version >= seen)) {
		if (logged->config.term >= core->trust.term && !logged->config.ended &&
		    !logged->config.shared)
			terms_went_back(core, "this node", seen);
		return false;
	}
	if (!keeper_start(core->keeper, &core->settings.uid, log_lost, &core->out))
		return false;
	if (!MUTANT(no_witness_at_start))
		witness_ask(core);
	return true;
}

void terms_begin(struct core *core, const struct ledger *base, uint64_t above)
{
	struct keeper_term term = { .base = base,
				    .uid = &core->settings.uid,
				    .node_key = &core->settings.sign_key };
	struct statement input;

	above = max_u64(above, max_u64(base->config.term, keeper_value(core->keeper)->config.term));
	term.number = max_u64(above, max_u64(core->trust.term, core->terms.begun)) + 1;
	core->terms.begun = term.number;
	/* Time and root tell two lives of one memory snapshot apart. */
	statement_begin(&input, "weft term key 1", &base->config.cluster);
	statement_add_u64(&input, term.number);
	statement_add_u64(&input, (uint64_t)core->out.now.ms);
	statement_add_bytes(&input, base->root.b, sizeof(base->root.b));
	(void)crypto_generichash(term.seed, sizeof(term.seed), input.b, input.len,
				 core->settings.term_seed, sizeof(core->settings.term_seed));
	keeper_begin(core->keeper, &term, &core->out);
}

static const char *name_of(const struct core *core, const struct uid *uid)
{
	const struct peer_row *row = ledger_peer_by_uid(&core->view, uid);

	return row ? row->name : "a new node";
}

bool terms_view_changed(struct core *core)
{
	const struct ledger_config *config = &core->view.config;
	uint64_t before = core->terms.shown;

	core->terms.shown = config->term;
	core->terms.changed_at = core->out.now;
	if (before == 0 || before == config->term)
		return false;
	out_event(&core->out, TRACE_INFO, "term %llu has begun -> %s keeps the ledger",
		  (unsigned long long)config->term,
		  keeper_is_active(core->keeper) ? "this node" : name_of(core, &config->keeper));
	return true;
}

/* A copy of the keeper's machine must not take the ledger from its original. */
static bool is_original(const struct core *core)
{
	const struct peer_row *row = ledger_member(&core->view, &core->settings.uid);
	struct endpoint here = core_listen(core);

	return !clone_alarm(core) && (!row || boot_eq(&row->boot, &core->settings.boot) ||
				      endpoint_eq(&row->endpoint, &here));
}

static void resume_keeping(struct core *core)
{
	struct terms *terms = &core->terms;
	bool heir = core->view.config.ended && terms->begun <= core->view.config.term;

	if (!GUARD(resume_on_proven, core->view.version >= terms->proven))
		return;
	/* Nothing follows the last version of a term. But a late heir may have been replaced. */
	if (!terms->named &&
	    !(heir && GUARD(heir_in_time, instant_after(terms->heir_until, core->out.now))))
		witness_ask(core);
	terms->named = true;
	if (!GUARD(resume_witnessed, witness_heard(core)))
		return;
	if (heir) {
		terms_begin(core, &core->view, 0);
		return;
	}
	if (!GUARD(resume_original, is_original(core)) ||
	    !GUARD(resume_after_backups, !core_backups_may_follow(core)) ||
	    !GUARD(resume_paced, instant_reached(core->out.now, terms->again_at)))
		return;
	terms->again_at = instant_add_ms(core->out.now, TERMS_AGAIN_MS);
	out_trace(&core->out, TRACE_ERR,
		  "keeper.log lacks ledger version %llu, the newest that the other nodes "
		  "show -> restored from their copy",
		  (unsigned long long)core->view.version);
	terms_begin(core, &core->view, 0);
}

static const struct link *rival_to_outbid(const struct core *core)
{
	const struct link *rival = NULL;

	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (trust_is_rival(core, link) &&
		    instant_diff_ms(core->out.now, link->term.since) >= TERMS_RIVAL_MS &&
		    GUARD(outbid_bounded,
			  link->term.number - core->trust.term <= TERMS_RIVAL_AHEAD) &&
		    (!rival || link->term.number > rival->term.number))
			rival = link;
	}
	return rival;
}

/* No agent goes back to an earlier term, so the larger side must move ahead of the smaller. */
static void outbid_rival(struct core *core)
{
	const struct link *rival = rival_to_outbid(core);

	if (!rival || !GUARD(outbid_paced, instant_reached(core->out.now, core->terms.again_at)) ||
	    !witness_heard(core) || !GUARD(outbid_between_writes, !keeper_unshared(core->keeper)) ||
	    (core->view.config.shared && core->shared.state != SHARED_KEEPING) ||
	    !GUARD(outbid_by_larger_side,
		   trust_outnumbers(core, rival) && !trust_is_outvoted(core)))
		return;
	core->terms.again_at = instant_add_ms(core->out.now, TERMS_AGAIN_MS);
	out_trace(&core->out, TRACE_WARN,
		  "%s follows a second keeper, which this node refuses -> beginning a "
		  "later term, which it can follow",
		  rival->name);
	terms_begin(core, &core->view, rival->term.number);
}

void terms_run(struct core *core)
{
	bool named = ledger_is_keeper(&core->view, &core->settings.uid);

	trust_run(core);
	moved_run(core);
	witness_run(core);
	if (named && keeper_is_silent(core->keeper) && !core->view.config.shared) {
		resume_keeping(core);
		return;
	}
	core->terms.named = false;
	if (keeper_is_active(core->keeper))
		outbid_rival(core);
	else if (!named && core->view.version > 0)
		keeper_erase(core->keeper, &core->trust.term_pk, &core->out);
}
