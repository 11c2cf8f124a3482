/* SPDX-License-Identifier: Apache-2.0 */
/*
 * KEEPER, for ledger_apply(): a term ends, or another begins (protocol.md 3.2). Any node can begin
 * one on its own copy. Whether the members follow it is not the law's question, but
 * replica/trust.c's.
 */
#include "core/api/mutants.h"
#include "core/api/sign.h"
#include "core/ledger/apply_common.h"
#include "core/ledger/rows.h"

static void state_claim(const struct uuid *cluster, uint64_t term, const struct sign_pk *term_pk,
			struct statement *ret)
{
	statement_begin(ret, "weft term 1", cluster);
	statement_add_u64(ret, term);
	statement_add_bytes(ret, term_pk->b, sizeof(term_pk->b));
}

struct signature ledger_sign_claim(const struct uuid *cluster, uint64_t term,
				   const struct sign_pk *term_pk, const struct sign_key *node_key)
{
	struct statement statement;

	state_claim(cluster, term, term_pk, &statement);
	return sign_statement(node_key, &statement);
}

bool ledger_verify_claim(const struct ledger_config *config)
{
	struct statement statement;

	state_claim(&config->cluster, config->term, &config->term_pk, &statement);
	return sign_verify(&config->proof.node_pk, &statement, &config->proof.claim);
}

static void state_mandate(const struct uuid *cluster, const struct sign_pk *heir,
			  struct statement *ret)
{
	statement_begin(ret, "weft heir 1", cluster);
	statement_add_bytes(ret, heir->b, sizeof(heir->b));
}

struct signature ledger_sign_mandate(const struct uuid *cluster, const struct sign_pk *heir,
				     const struct sign_key *term_key)
{
	struct statement statement;

	state_mandate(cluster, heir, &statement);
	return sign_statement(term_key, &statement);
}

bool ledger_verify_mandate(const struct uuid *cluster, const struct term_proof *proof,
			   const struct sign_pk *term_pk)
{
	struct statement statement;

	state_mandate(cluster, &proof->node_pk, &statement);
	return sign_verify(term_pk, &statement, &proof->mandate);
}

bool ledger_term_admits(const struct ledger *ledger, const struct command *command,
			struct reply *reply)
{
	if (command->op == COMMAND_KEEPER && command->term.term > 0)
		return true;
	if (GUARD(term_open, !ledger->config.ended))
		return true;
	ledger_say(reply, OUTCOME_BUSY, "the ledger must move to its next keeper first");
	reply->retry_ms = 1000;
	return false;
}

static bool end_term(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct peer_row *heir = ledger_peer_by_uid(ledger, &command->term.keeper);
	struct ledger_config config = ledger->config;

	if (!GUARD(end_by_keeper, ledger_is_keeper(ledger, &command->uid))) {
		ledger_say(reply, OUTCOME_DENIED, "only the keeper may hand the ledger over");
		return false;
	}
	if (!heir || !GUARD(heir_attached, heir->status == PEER_ATTACHED)) {
		ledger_say(reply, OUTCOME_DENIED, "the next keeper is not in the cluster");
		return false;
	}
	config.keeper = heir->uid;
	config.proof.mandate = command->term.proof.mandate;
	config.ended = true;
	config.shared = command->term.shared;
	config.changed = ++ledger->version;
	ledger_put_config(ledger, &config);
	return true;
}

static bool begin_term(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct term_change *change = &command->term;
	struct ledger_config config = ledger->config;
	uint64_t first = ((change->term - 1) << 32) + 1;

	if (!GUARD(term_bounded, change->term <= LEDGER_TERM_MAX) ||
	    !GUARD(term_later, first > ledger->version)) {
		ledger_say(reply, OUTCOME_OLD, "term %llu cannot follow ledger version %llu",
			   (unsigned long long)change->term, (unsigned long long)ledger->version);
		return false;
	}
	config.keeper = command->uid;
	config.term = change->term;
	config.term_pk = change->term_pk;
	config.proof.node_pk = change->proof.node_pk;
	config.proof.claim = change->proof.claim;
	config.ended = false;
	config.changed = ledger->version = first;
	ledger_put_config(ledger, &config);
	return true;
}

bool ledger_change_term(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	reply->outcome = OUTCOME_OK;
	return (command->term.term ? begin_term : end_term)(ledger, command, reply);
}
