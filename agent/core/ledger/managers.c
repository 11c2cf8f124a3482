/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maintains the ledger's list of managers (protocol.md 2.11). Each entry is a "promotion", signed
 * by the manager that was leader at the time. A manager also signs the start of its term. By
 * following these signatures, a node can verify that a new leader is a manager.
 * test/model/managers.pml is a model of these rules.
 */
#include "core/ledger/private.h"

#include <assert.h>

#include "core/api/mutants.h"
#include "core/api/sign.h"

static bool was_manager_in(const struct promotion *promotion, uint64_t version)
{
	bool is_demoted = promotion->until > 0 && promotion->until <= version;

	return promotion->since <= version && !is_demoted && !sign_pk_is_zero(&promotion->key);
}

struct manager_keys managers_in_version(const struct ledger_config *config, uint64_t version)
{
	struct manager_keys found = { .version = version };

	for (size_t i = 0; i < config->n_promotions && found.n < MANAGERS_MAX; i++)
		if (was_manager_in(&config->promotions[i], version))
			found.keys[found.n++] = config->promotions[i].key;
	return found;
}

size_t managers_count(const struct ledger_config *config)
{
	return managers_in_version(config, UINT64_MAX).n;
}

bool managers_include(const struct ledger_config *config, const struct uid *uid)
{
	for (size_t i = 0; i < config->n_promotions; i++)
		if (was_manager_in(&config->promotions[i], UINT64_MAX) &&
		    uid_eq(&config->promotions[i].uid, uid))
			return true;
	return false;
}

bool managers_allow(const struct ledger_config *config, const struct uid *uid)
{
	return managers_count(config) == 0 || managers_include(config, uid);
}

/* ---- signing and verifying promotions and terms */

static void state_promotion(const struct ledger_config *config, const struct promotion *promotion,
			    struct statement *ret)
{
	sign_statement_begin(ret, "weft manager 1", &config->cluster);
	sign_statement_add_bytes(ret, promotion->key.b, sizeof(promotion->key.b));
	sign_statement_add_u64(ret, promotion->since);
}

static void state_term(const struct ledger_config *config, struct statement *ret)
{
	sign_statement_begin(ret, "weft term 1", &config->cluster);
	sign_statement_add_u64(ret, config->term);
	sign_statement_add_bytes(ret, config->term_pk.b, sizeof(config->term_pk.b));
}

void managers_sign_term(struct ledger_config *config, const struct sign_key *leader)
{
	struct statement statement;

	if (managers_count(config) == 0)
		return;
	state_term(config, &statement);
	config->term_sponsor =
		(struct endorsement){ leader->pk, sign_statement(leader, &statement) };
}

struct trusted_keys {
	size_t n;
	const struct sign_pk *keys[MANAGERS_MAX + PROMOTIONS_MAX];
};

static bool is_signed_by(const struct trusted_keys *trusted, const struct endorsement *sponsor,
			 const struct statement *statement)
{
	for (size_t i = 0; i < trusted->n; i++)
		if (sign_pk_eq(trusted->keys[i], &sponsor->by))
			return sign_verify(&sponsor->by, statement, &sponsor->signature);
	return false;
}

/* The config comes from a leader that we do not trust yet, so we believe only those promotions that
 * a trusted key has signed. Promotions older than our own list of managers (`known`) are ignored.
 * If such a key is not in our list it has since been demoted, and its old promotion must not let it
 * lead again. */
bool managers_endorse_term(const struct manager_keys *known, const struct ledger_config *config)
{
	struct trusted_keys trusted = { 0 };
	struct statement statement;

	assert(config->n_promotions <= PROMOTIONS_MAX);
	for (size_t i = 0; i < known->n; i++)
		trusted.keys[trusted.n++] = &known->keys[i];
	for (size_t i = 0; RULE(promotions_count, i < config->n_promotions); i++) {
		const struct promotion *promotion = &config->promotions[i];

		state_promotion(config, promotion, &statement);
		if (RULE(promotion_is_news, promotion->since <= known->version) ||
		    RULE(promotion_by_manager,
			 !is_signed_by(&trusted, &promotion->sponsor, &statement)))
			continue;
		if (sign_pk_is_zero(&promotion->key))
			return true;
		trusted.keys[trusted.n++] = &promotion->key;
	}
	state_term(config, &statement);
	return is_signed_by(&trusted, &config->term_sponsor, &statement);
}

/* ---- promoting and demoting managers */

/* In this section, only managers_apply() increments the ledger's version. Callers of the other
 * functions must do that themselves. */

void managers_add(struct ledger *ledger, const struct peer_row *row, const struct sign_key *leader)
{
	struct promotion all[PROMOTIONS_MAX];
	struct promotion added = { .uid = row->uid, .key = row->sign_pk, .since = ledger->version };
	struct ledger_config config = ledger->config;
	bool needs_room = config.n_promotions == PROMOTIONS_MAX;
	struct statement statement;
	size_t n = 0;

	for (size_t i = 0; i < config.n_promotions; i++) {
		if (needs_room && !was_manager_in(&config.promotions[i], UINT64_MAX))
			needs_room = false;
		else
			all[n++] = config.promotions[i];
	}
	assert(n < PROMOTIONS_MAX);
	state_promotion(&config, &added, &statement);
	added.sponsor = (struct endorsement){ leader->pk, sign_statement(leader, &statement) };
	all[n++] = added;
	config.promotions = all;
	config.n_promotions = n;
	config.changed = ledger->version;
	ledger_put_config(ledger, &config);
}

/* Demotes one manager, or all of them if `uid` is NULL. */
static void demote(struct ledger *ledger, const struct uid *uid)
{
	struct promotion all[PROMOTIONS_MAX];
	struct ledger_config config = ledger->config;

	for (size_t i = 0; i < config.n_promotions; i++) {
		all[i] = config.promotions[i];
		if (all[i].until == 0 && (!uid || uid_eq(&all[i].uid, uid)))
			all[i].until = ledger->version;
	}
	config.promotions = all;
	config.changed = ledger->version;
	ledger_put_config(ledger, &config);
	tokens_revoke_made_by(ledger, uid);
}

void managers_remove(struct ledger *ledger, const struct uid *uid)
{
	/* Never remove the last manager, because an empty list would let any node lead. */
	if (!managers_include(&ledger->config, uid) || managers_count(&ledger->config) == 1)
		return;
	demote(ledger, uid);
}

void managers_resign(struct ledger *ledger, const struct sign_key *leader)
{
	if (managers_count(&ledger->config) == 0)
		return;
	demote(ledger, NULL);
	managers_add(ledger, &(struct peer_row){ 0 }, leader);
}

bool managers_can_take(const struct ledger *ledger, const struct peer_row *row)
{
	size_t n = managers_count(&ledger->config);

	return n > 0 && n < MANAGERS_MAX && !sign_pk_is_zero(&row->sign_pk);
}

bool managers_apply(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct role_change *change = &command->role;
	const struct peer_row *row = ledger_peer(ledger, change->name);

	reply->outcome = OUTCOME_OK;
	if (RULE(role_needs_managers, managers_count(&ledger->config) == 0))
		ledger_reply(reply, OUTCOME_DENIED,
			     "in Kubernetes the API server decides which nodes may lead");
	else if (!row || RULE(role_of_member, row->status != PEER_ATTACHED))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has no node '%.*s'; run 'weftctl peers'", NAME_SHOWN,
			     change->name);
	else if (managers_include(&ledger->config, &row->uid) == change->manager)
		return false;
	else if (RULE(leader_keeps_role, ledger_is_leader(ledger, &row->uid)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the leader must stay a manager; first run 'weftctl leader move' on "
			     "another manager");
	else if (change->manager && RULE(managers_are_few, !managers_can_take(ledger, row)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "a cluster can have %d managers; demote one first", MANAGERS_MAX);
	if (reply->outcome != OUTCOME_OK)
		return false;
	ledger->version++;
	if (change->manager)
		managers_add(ledger, row, command->observed.leader_key);
	else
		managers_remove(ledger, &row->uid);
	return true;
}
