/* SPDX-License-Identifier: Apache-2.0 */
#include "core/replica/trust.h"

#include "core/node/node.h"

void trust_shown(struct core *core, struct link *link, const struct sign_pk *term_pk)
{
	core->dial.changed |= !core_in_cluster(core);
	link->feed.shows = *term_pk;
	for (size_t i = 0; i < core->dial.n && !core_in_cluster(core); i++)
		if (uid_eq(&core->dial.targets[i].witness, &link->uid))
			core->dial.targets[i].shows = *term_pk;
}

void trust_greeted(struct core *core, struct link *link, const struct hello *hello)
{
	const struct link *twin = links_up_with(&core->links, &link->uid);

	if (link->dialled)
		dial_target(&core->dial, &link->remote)->witness = link->uid;
	/* A ledger on the other link may have overtaken this HELLO. */
	trust_shown(core, link,
		    twin && sign_pk_is_zero(&hello->term_pk) ? &twin->feed.shows : &hello->term_pk);
}

struct poll { /* of the sources, about one key */
	const struct sign_pk *key;
	const struct uid *witness; /* the last that shows it */
	bool confirmed, contradicted;
	size_t n_sources, n_heard;
};

static void poll_source(struct poll *poll, const struct dial_target *target)
{
	if (target && target->is_self)
		return;
	poll->n_sources++;
	poll->n_heard += target && target->ended;
	if (!target || sign_pk_is_zero(&target->shows))
		return;
	if (!sign_pk_eq(&target->shows, poll->key)) {
		poll->contradicted = true;
		return;
	}
	poll->confirmed |= poll->witness && !uid_eq(poll->witness, &target->witness);
	poll->witness = &target->witness;
}

static struct poll poll_sources(const struct core *core, const struct sign_pk *key)
{
	struct poll poll = { .key = key };

	for (size_t i = 0; i < core->dial.n; i++)
		if (core->dial.targets[i].configured)
			poll_source(&poll, &core->dial.targets[i]);
	for (size_t i = 0; i < platform_nodes(core); i++)
		if (platform_node_ip(core, i).len > 0)
			poll_source(&poll, dial_platform_target(core, i));
	return poll;
}

bool trust_admits(struct core *core, const struct link *link)
{
	struct trust *trust = &core->trust;
	struct poll poll;

	if (core_in_cluster(core))
		return !trust_differs(core, link) || trust_follows_term(core, link);
	if (core->founding || sign_pk_is_zero(&link->feed.shows))
		return false;
	if (sign_pk_eq(&trust->store_pk, &link->feed.shows))
		return true;
	if (core->platform.has_store &&
	    !GUARD(newcomer_obeys_store, core->platform.head_read && core->platform.head.term == 0))
		return false;
	poll = poll_sources(core, &link->feed.shows);
	/* A node without any source can only wait to be dialled. */
	if (poll.n_sources == 0)
		return !core->settings.platform && core->dial.n_missing == 0;
	if (poll.confirmed || poll.contradicted || !poll.witness)
		return poll.confirmed;
	if (!trust->witnessed)
		trust->alone_at = instant_add_ms(core->out.now, TRUST_SILENCE_MS);
	trust->witnessed = true;
	return poll.n_heard == poll.n_sources || instant_reached(core->out.now, trust->alone_at);
}

void trust_start(struct core *core, const struct record_node *node)
{
	core->trust.term_pk = node->term_pk;
	core->trust.term = node->term;
	core->trust.agreed_at = core->out.now;
	core->trust.keeper_pk = node->keeper_pk;
	core->trust.missing_since = instant_never();
}

bool trust_differs(const struct core *core, const struct link *link)
{
	return !sign_pk_is_zero(&core->trust.term_pk) && !sign_pk_is_zero(&link->feed.shows) &&
	       !sign_pk_eq(&link->feed.shows, &core->trust.term_pk);
}

bool trust_obeys_store(const struct core *core)
{
	return core->settings.platform && core->trust.term > 0 &&
	       sign_pk_is_zero(&core->trust.keeper_pk);
}

/* Else a former keeper could sign a later term with the key that we still follow. */
static bool key_fits_term(const struct core *core, const struct ledger_config *config)
{
	if (sign_pk_eq(&config->term_pk, &core->trust.term_pk))
		return config->term == core->trust.term;
	return !sign_pk_eq(&config->term_pk, &core->trust.store_pk) ||
	       config->term == core->platform.head.term;
}

static void check_voucher(const struct core *core, struct link_term *term)
{
	term->vouched = term->number > core->trust.term &&
			(sign_pk_eq(&term->proof.node_pk, &core->trust.keeper_pk) ||
			 GUARD(term_mandate, ledger_verify_mandate(&core->cluster, &term->proof,
								   &core->trust.term_pk)));
}

bool trust_offered(struct core *core, struct link *link, const struct ledger_config *config)
{
	const struct sign_pk *key = core_in_cluster(core) ? &core->trust.term_pk
							  : &link->feed.shows;
	bool expected = sign_pk_is_zero(key) || sign_pk_eq(key, &config->term_pk);

	if (!GUARD(one_term_a_key, key_fits_term(core, config)))
		return false;
	if (link->term.number > 0 && config->term == link->term.number &&
	    sign_pk_eq(&link->feed.shows, &config->term_pk))
		return true;
	/* A cluster is founded once. */
	if (config->term <= 1 && !GUARD(one_first_term, expected || core->trust.term > 1))
		return false;
	if (config->term > 1 && !GUARD(term_claim, ledger_verify_claim(config)))
		return false;
	link->term = (struct link_term){ config->term, config->keeper, config->proof, core->out.now,
					 false };
	if (core_in_cluster(core))
		check_voucher(core, &link->term);
	return true;
}

/* A liar that is followed once vouches for each next term, so a bound on one jump is too little. */
static bool can_afford_term(const struct core *core, const struct link_term *term)
{
	struct instant from = instant_max(core->trust.paid_at, term->since);
	int64_t credit = TRUST_TERMS_BURST + instant_diff_ms(core->out.now, from) / TRUST_TERM_MS;

	return credit > 0 && term->number - core->trust.term <= (uint64_t)credit;
}

static void pay_for_terms(struct core *core, uint64_t n)
{
	core->trust.paid_at = instant_add_ms(
		instant_max(core->trust.paid_at, core->out.now),
		TRUST_TERM_MS * (n < TRUST_TERMS_BURST ? (int64_t)n : TRUST_TERMS_BURST));
}

void trust_view_changed(struct core *core)
{
	const struct ledger_config *config = &core->view.config;
	struct trust *trust = &core->trust;
	bool newcomer = sign_pk_is_zero(&trust->term_pk);

	trust->least_version = core->view.version;
	if (!uid_eq(&trust->keeper, &config->keeper)) {
		trust->keeper = config->keeper;
		trust->missing_since = instant_never();
	}
	/* For good: no ledger moves out of the shared store, whatever a former keeper signs. */
	if (trust_obeys_store(core) || (core->settings.platform && config->shared))
		trust->keeper_pk = (struct sign_pk){ 0 };
	else
		trust->keeper_pk = config->proof.node_pk;
	if (sign_pk_eq(&trust->term_pk, &config->term_pk))
		return;
	if (!newcomer)
		pay_for_terms(core, config->term - trust->term);
	trust->term_pk = config->term_pk;
	trust->term = config->term;
	trust->agreed_at = core->out.now;
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		link->feed.offer |= !newcomer || trust_differs(core, link);
		check_voucher(core, &link->term);
	}
}

/* ---- the neighbours' word */

struct tally {
	size_t n_for, n_against; /* addresses: one insider has many names */
};

static bool is_left_alone(const struct core *core)
{
	return instant_diff_ms(core->out.now, core->trust.agreed_at) >= TRUST_LOST_MS;
}

/* Our rows may be so old that they name no living node. Then the agents that we dial count. */
static bool may_vote(const struct core *core, const struct link *link)
{
	if (core->view.version == 0 || ledger_member(&core->view, &link->uid))
		return true;
	return link->dialled && GUARD(dialled_guests_wait, is_left_alone(core));
}

static bool has_vote(const struct core *core, const struct link *link)
{
	return link->state == LINK_UP && link->has_ledger &&
	       GUARD(guests_do_not_vote, may_vote(core, link));
}

void trust_ping(struct core *core, struct link *link, const struct ping *ping)
{
	link->has_ledger = ping->ledger_version > 0;
	if (link->has_ledger && !trust_differs(core, link))
		core->trust.agreed_at = core->out.now;
}

static bool has_voted(const struct core *core, size_t at)
{
	const struct link *link = core->links.items[at];

	for (size_t i = 0; i < at; i++)
		if (endpoint_eq(&core->links.items[i]->listens, &link->listens) &&
		    has_vote(core, core->links.items[i]))
			return true;
	return false;
}

static struct tally count_votes(const struct core *core, const struct sign_pk *key)
{
	struct tally tally = { 0 };

	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (!has_vote(core, link) || !GUARD(one_vote_an_address, !has_voted(core, i)))
			continue;
		tally.n_for += sign_pk_eq(&link->feed.shows, key);
		tally.n_against += !trust_differs(core, link);
	}
	return tally;
}

bool trust_outnumbers(const struct core *core, const struct link *link)
{
	struct tally tally = count_votes(core, &link->feed.shows);

	if (trust_obeys_store(core) && !MUTANT(store_has_no_vote))
		return true;
	return tally.n_against > 0 && tally.n_against >= tally.n_for;
}

bool trust_is_outvoted(const struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (trust_is_rival(core, link) && has_vote(core, link) &&
		    !trust_outnumbers(core, link))
			return true;
	}
	return false;
}

bool trust_keeper_is_lost(const struct core *core)
{
	return !core->view.config.shared &&
	       instant_reached(core->out.now,
			       instant_add_ms(core->trust.missing_since, TRUST_LOST_MS));
}

static bool is_only_other(const struct core *core, const struct link *link)
{
	return core->view.n_attached == 2 && ledger_member(&core->view, &link->uid) &&
	       ledger_member(&core->view, &core->settings.uid);
}

/* A restarted neighbour counts here without a ledger: we may be its only way to one. */
static bool is_seconded(const struct core *core, const struct link *link)
{
	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *other = core->links.items[i];

		if (other->state == LINK_UP && may_vote(core, other) &&
		    !endpoint_eq(&other->listens, &link->listens) &&
		    sign_pk_eq(&other->feed.shows, &link->feed.shows))
			return true;
	}
	return false;
}

bool trust_follows_term(const struct core *core, const struct link *link)
{
	int64_t age_ms = instant_diff_ms(core->out.now, link->term.since);
	struct tally tally;

	if (!GUARD(follow_later_term, link->term.number > core->trust.term))
		return false;
	if (sign_pk_eq(&core->trust.store_pk, &link->feed.shows))
		return true;
	if (!GUARD(member_obeys_store, !trust_obeys_store(core)) ||
	    !GUARD(terms_paced, can_afford_term(core, &link->term)))
		return false;
	if (link->term.vouched || ledger_is_keeper(&core->view, &link->uid))
		return true;
	if (!GUARD(term_settles, age_ms >= TRUST_SETTLE_MS) || !has_vote(core, link))
		return false;
	if (GUARD(follow_if_lost, trust_keeper_is_lost(core)))
		return true;
	tally = count_votes(core, &link->feed.shows);
	return GUARD(term_majority, tally.n_for > tally.n_against) &&
	       GUARD(term_two_votes,
		     is_seconded(core, link) || is_only_other(core, link) || is_left_alone(core));
}

bool trust_is_rival(const struct core *core, const struct link *link)
{
	return link->term.number >= core->trust.term && link->state == LINK_UP &&
	       trust_differs(core, link);
}

const struct link *trust_rival(const struct core *core)
{
	const struct link *rival = NULL;

	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];

		if (trust_is_rival(core, link) &&
		    (!rival || link->term.number > rival->term.number))
			rival = link;
	}
	return rival;
}

/* ---- over time */

/* In a large cluster such a node accuses nobody (member/failure_detector.c), so its records prove
 * no life. */
static bool is_isolated(const struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++)
		if (core->links.items[i]->state == LINK_UP &&
		    ledger_member(&core->view, &core->links.items[i]->uid))
			return false;
	return core->view.n_attached > DETECTOR_ALONE_MAX;
}

bool trust_is_alive(const struct core *core, const struct uid *uid)
{
	const struct member *member = members_by_uid(&core->members, uid);

	return (member && !member->accusation && GUARD(alive_by_hearsay, !is_isolated(core))) ||
	       uid_eq(uid, &core->settings.uid) || links_up_with(&core->links, uid);
}

static void probe_row(struct core *core, const struct peer_row *row)
{
	const struct member *member;

	if (!row || row->status != PEER_ATTACHED || uid_eq(&row->uid, &core->settings.uid) ||
	    links_with(&core->links, &row->uid))
		return;
	member = members_by_uid(&core->members, &row->uid);
	if (member)
		(void)dial_probe(core, member);
	else
		(void)dial_probe_at(core, &row->endpoint);
}

void trust_run(struct core *core)
{
	struct trust *trust = &core->trust;
	const struct link *rival;

	if (trust_is_alive(core, ledger_keeper(&core->view)))
		trust->missing_since = instant_never();
	else
		trust->missing_since = instant_min(trust->missing_since, core->out.now);
	if (core->view.n_peers == 0 || !instant_reached(core->out.now, trust->probe_at))
		return;
	rival = trust_rival(core);
	if (!rival || trust_obeys_store(core) || trust_follows_term(core, rival))
		return;
	/* After a partition all our neighbours may be of the smaller side. */
	trust->probe_at = instant_add_ms(core->out.now, TRUST_PROBE_MS);
	probe_row(core, &core->view.peers[prng_below(&core->prng, core->view.n_peers)]);
	if (trust_keeper_is_lost(core))
		probe_row(core, ledger_member(&core->view, &trust->keeper));
}

/* The longer waits need no deadline: the rival's PINGs wake us. */
struct instant trust_deadline(const struct core *core)
{
	struct instant at = instant_never();

	for (size_t i = 0; i < core->links.n; i++) {
		const struct link *link = core->links.items[i];
		struct instant settled = instant_add_ms(link->term.since, TRUST_SETTLE_MS);

		if (instant_after(settled, core->out.now) && trust_is_rival(core, link))
			at = instant_min(at, settled);
	}
	return at;
}
