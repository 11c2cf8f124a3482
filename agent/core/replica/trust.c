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
