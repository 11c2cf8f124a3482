/* SPDX-License-Identifier: Apache-2.0 */
/* The addresses that dial.c knows, and the outcome of the last dial of each. */
#include "core/member/dial.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/vec.h"
#include "base/xalloc.h"
#include "core/node/node.h"

void dial_init(struct dial *dial)
{
	*dial = (struct dial){ 0 };
}

void dial_done(struct dial *dial)
{
	for (size_t i = 0; i < dial->n; i++)
		free(dial->targets[i].why);
	dial_missing(dial, 0, NULL);
	free(dial->targets);
	free(dial->by_endpoint);
	*dial = (struct dial){ 0 };
}

/* Where this endpoint is or belongs in the index: while links are wanted every member is looked up.
 */
static size_t position(const struct dial *dial, const struct endpoint *endpoint)
{
	return VEC_LOWER_BOUND(dial->n, i,
			       endpoint_cmp(&dial->targets[dial->by_endpoint[i]].endpoint,
					    endpoint) < 0);
}

struct dial_target *dial_find(const struct dial *dial, const struct endpoint *endpoint)
{
	size_t at = position(dial, endpoint);
	struct dial_target *target;

	if (at == dial->n)
		return NULL;
	target = &dial->targets[dial->by_endpoint[at]];
	return endpoint_eq(&target->endpoint, endpoint) ? target : NULL;
}

static struct dial_target *insert(struct dial *dial, const struct dial_target *target)
{
	size_t at = position(dial, &target->endpoint);

	dial->by_endpoint = vec_open_gap(dial->by_endpoint, &dial->cap_by_endpoint, dial->n, at,
					 sizeof(*dial->by_endpoint));
	dial->by_endpoint[at] = (uint32_t)dial->n;
	dial->targets = vec_reserve(dial->targets, &dial->cap, dial->n + 1, sizeof(*dial->targets));
	dial->targets[dial->n] = *target;
	return &dial->targets[dial->n++];
}

/* Peers name addresses, and members move: what is learnt is bounded. */
static void make_room(struct dial *dial)
{
	size_t n_learnt = 0, n = dial->n, longest = 0;

	for (size_t i = 0; i < n; i++) {
		if (dial->targets[i].configured)
			continue;
		if (n_learnt++ == 0 ||
		    instant_after(dial->targets[longest].next_at, dial->targets[i].next_at))
			longest = i;
	}
	if (n_learnt < DIAL_LEARNT_MAX)
		return;
	dial->evicted_until = dial->targets[longest].next_at;
	dial->n = 0;
	for (size_t i = 0; i < n; i++) {
		struct dial_target target = dial->targets[i];

		if (i != longest)
			(void)insert(dial, &target);
		else
			free(target.why);
	}
}

struct dial_target *dial_target(struct dial *dial, const struct endpoint *endpoint)
{
	struct dial_target *known = dial_find(dial, endpoint);
	struct dial_target target = {
		.endpoint = *endpoint,
		.next_at = { .ms = INT64_MIN },
		.backoff_ms = DIAL_BACKOFF_FIRST_MS,
	};

	dial->changed = true;
	if (known)
		return known;
	make_room(dial);
	return insert(dial, &target);
}

void dial_configured(struct dial *dial, size_t n, const struct endpoint *peers)
{
	for (size_t i = 0; i < dial->n; i++)
		dial->targets[i].configured = false;
	/* Known ones first: a new one may displace any target that is not configured. */
	for (size_t i = 0; i < n; i++)
		if (dial_find(dial, &peers[i]))
			dial_target(dial, &peers[i])->configured = true;
	for (size_t i = 0; i < n; i++)
		dial_target(dial, &peers[i])->configured = true;
}

void dial_missing(struct dial *dial, size_t n, const char *const *names)
{
	for (size_t i = 0; i < dial->n_missing; i++)
		free(dial->missing[i]);
	free(dial->missing);
	dial->missing = n ? xcalloc(n, sizeof(*dial->missing)) : NULL;
	dial->n_missing = n;
	for (size_t i = 0; i < n; i++)
		dial->missing[i] = xstrdup(names[i]);
}

void dial_failed(struct core *core, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&core->dial, endpoint);
	int64_t pause_ms = prng_jitter_ms(&core->prng, target->backoff_ms, 50);

	if (pause_ms > DIAL_BACKOFF_MAX_MS)
		pause_ms = DIAL_BACKOFF_MAX_MS;
	target->next_at = instant_add_ms(core->out.now, pause_ms);
	target->backoff_ms += target->backoff_ms / 2;
	if (target->backoff_ms > DIAL_BACKOFF_MAX_MS)
		target->backoff_ms = DIAL_BACKOFF_MAX_MS;
}

/* What keeps us from a link there. It goes on for as long as no link comes, whatever the reason. */
static void note(struct core *core, struct dial_target *target, bool refused, const char *why)
{
	if (!target->why)
		target->since = core->out.now;
	free(target->why);
	target->why = xstrdup(why);
	target->refused = refused;
	target->full = target->is_self = false;
}

static void cache_endpoint(struct peer_cache *cache, const struct endpoint *endpoint)
{
	size_t at = 0;

	while (at < cache->n && at < PEER_CACHE_MAX - 1 && !endpoint_eq(&cache->at[at], endpoint))
		at++;
	cache->n += at == cache->n;
	memmove(&cache->at[1], &cache->at[0], at * sizeof(*cache->at));
	cache->at[0] = *endpoint;
}

void dial_greeted(struct core *core, const struct link *link, const struct hello *hello,
		  bool says_none)
{
	bool of_cluster = !uuid_is_zero(&hello->cluster);

	core->dial.changed = true;
	if (link->listens.ip_len == core->underlay_len)
		cache_endpoint(&core->dial.cache, &link->listens);
	/* Nobody founds a second cluster because the one who knows of the first was not asked. */
	if (of_cluster && !core_in_cluster(core))
		(void)dial_target(&core->dial, &link->listens);
	for (size_t i = 0; i < core->dial.n; i++) {
		struct dial_target *target = &core->dial.targets[i];
		bool answers = link->dialled && endpoint_eq(&target->endpoint, &link->remote);
		bool is_there = answers || endpoint_eq(&target->endpoint, &link->listens);

		if (!is_there && !endpoint_eq(&target->endpoint, &hello->listen))
			continue;
		target->answered |= answers;
		target->ended |= answers;
		target->is_self &= !answers;
		/* HELLO may name any address: a liar would end our dials of the agent there. */
		if (is_there) {
			target->known = true;
			target->uid = hello->uid;
			target->of_cluster = of_cluster;
			free(target->why);
			target->why = NULL;
		}
		/* Over another link it may take its word back, never give it. */
		target->says_none = says_none && (answers || target->says_none);
		if (!answers)
			target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
		/* It has just come up: whoever waits for its word asks now. */
		if (!target->answered && !core_in_cluster(core) &&
		    endpoint_eq(&target->endpoint, &link->listens))
			target->next_at = core->out.now;
	}
}

void dial_ended(struct core *core, const struct link *link, const char *reason)
{
	struct dial_target *target = dial_target(&core->dial, &link->remote);

	target->ended = true;
	/* A greeting is not enough: BYE(FULL) comes after it. */
	if (link->placed)
		target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
	/* Who was greeted has said more: that it is welcome, or why not. */
	if (link->greeted || link->refused)
		return;
	/* An older dial may end late. The long pause must end with the belief that it is for. */
	if (target->is_self)
		dial_failed(core, &link->remote);
	note(core, target, link->state == LINK_HANDSHAKE || link->state == LINK_HELLO, reason);
}

void dial_mismatched(struct core *core, const struct endpoint *endpoint, bool of_cluster,
		     const char *why)
{
	struct dial_target *target = dial_target(&core->dial, endpoint);

	target->next_at = instant_add_ms(core->out.now, DIAL_MISMATCH_MS);
	target->says_none = false;
	target->of_cluster = of_cluster;
	note(core, target, true, why);
}

void dial_full(struct core *core, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&core->dial, endpoint);

	target->full = true;
	target->dialled_since = false;
	target->full_at = core->out.now;
}

void dial_taken_over(struct core *core, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&core->dial, endpoint);

	target->taken_over = true;
	target->taken_over_until = instant_add_ms(core->out.now, DIAL_SKIP_MS);
}

void dial_offered(struct core *core, const struct endpoint *endpoint)
{
	struct endpoint own = core_listen(core);
	struct dial_target *target;

	if (endpoint->ip_len == 0 || endpoint_eq(endpoint, &own) ||
	    dial_find(&core->dial, endpoint))
		return;
	target = dial_target(&core->dial, endpoint);
	target->offered = true;
	target->next_at = core->out.now;
}

void dial_at_once(struct core *core)
{
	core->dial.changed = true;
	for (size_t i = 0; i < core->dial.n; i++) {
		struct dial_target *target = &core->dial.targets[i];

		target->backoff_ms = DIAL_BACKOFF_FIRST_MS;
		if (!target->is_self)
			target->next_at = core->out.now;
	}
}

void dial_is_self(struct core *core, const struct endpoint *endpoint)
{
	struct dial_target *target = dial_target(&core->dial, endpoint);

	target->is_self = true;
	/* Not for ever: a relay can lead any dial back to our own listener. */
	target->next_at = instant_add_ms(core->out.now, DIAL_MISMATCH_MS);
}

static bool is_forgotten(const struct core *core, const struct dial_target *target)
{
	return !target->configured && !links_to(&core->links, &target->endpoint) &&
	       !(target->known && links_with(&core->links, &target->uid)) &&
	       instant_reached(core->out.now, instant_add_ms(target->next_at, DIAL_FORGET_MS));
}

void dial_forget(struct core *core)
{
	struct dial *dial = &core->dial;
	size_t n = dial->n, first = 0;

	while (first < n && !is_forgotten(core, &dial->targets[first]))
		first++;
	if (first == n)
		return;
	dial->n = 0;
	for (size_t i = 0; i < n; i++) {
		struct dial_target target = dial->targets[i];

		if (!is_forgotten(core, &target))
			(void)insert(dial, &target);
		else
			free(target.why);
	}
}

bool core_is_offered_cluster(const struct core *core)
{
	for (size_t i = 0; i < core->links.n && !core_in_cluster(core); i++)
		if (!sign_pk_is_zero(&core->links.items[i]->feed.shows))
			return true;
	return false;
}
