/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In Kubernetes, a joining agent proves its Node's name with the service account token of its pod
 * (protocol.md 2.1). The leader's weft-kube has the API server review that token. Meanwhile
 * commands.c answers BUSY, and the repeated ATTACH finds the result here. A token is kept only
 * until weft-kube has it, and is never printed.
 *
 * A review passes through these states:
 *
 *   WAITING --given to weft-kube--> ASKED --its answer--> PROVEN, REJECTED or FAILED
 */
#include "core/leader/private.h"

#include <sodium/crypto_generichash.h>

#include "base/vec.h"
#include "base/xalloc.h"

void jwt_review_done(struct jwt_reviews *reviews)
{
	for (size_t i = 0; i < reviews->n; i++)
		free(reviews->items[i].jwt);
	free(reviews->items);
	free(reviews->own_jwt);
	quota_done(&reviews->quota);
}

static struct hash hash_name(const char *name)
{
	struct hash hash;

	(void)crypto_generichash(hash.b, sizeof(hash.b), (const uint8_t *)name, strlen(name), NULL,
				 0);
	return hash;
}

static struct hash review_key(const struct command *command, struct bytes jwt)
{
	const char *name = command->attach.name;
	crypto_generichash_state state;
	struct hash key;

	(void)crypto_generichash_init(&state, command->uid.b, sizeof(command->uid.b),
				      sizeof(key.b));
	(void)crypto_generichash_update(&state, (const uint8_t *)name, strlen(name) + 1);
	(void)crypto_generichash_update(&state, jwt.data, jwt.len);
	(void)crypto_generichash_final(&state, key.b, sizeof(key.b));
	return key;
}

static void end_old_reviews(struct jwt_reviews *all, struct instant now)
{
	size_t n = 0;

	for (size_t i = 0; i < all->n; i++)
		if (GUARD(review_is_fresh, !instant_reached(now, all->items[i].until)))
			all->items[n++] = all->items[i];
		else
			free(all->items[i].jwt);
	all->n = n;
}

static size_t count_reviews(const struct jwt_reviews *all, enum jwt_review_state state)
{
	size_t n = 0;

	for (size_t i = 0; i < all->n; i++)
		n += all->items[i].state == state;
	return n;
}

/* ---- exchanging queries and results with weft-kube */

static void settle_review(struct jwt_review *review, const struct k8s_result *finding,
			  struct instant now)
{
	struct hash node = hash_name(finding->node);

	if (finding->result == FINDING_FAILED)
		review->state = REVIEW_FAILED;
	else if (GUARD(jwt_is_valid, finding->result == FINDING_YES) &&
		 GUARD(jwt_is_of_node, hash_eq(&node, &review->name)))
		review->state = REVIEW_PROVEN;
	else
		review->state = REVIEW_REJECTED;
	review->until = instant_add_ms(now, review->state == REVIEW_FAILED ? REVIEW_RETRY_MS
									   : REVIEW_VALID_MS);
	memcpy(review->ref, finding->ref, sizeof(review->ref));
}

void jwt_review_update(struct leader_ctx *ctx, const struct k8s_news *news)
{
	struct jwt_reviews *all = &ctx->reviews;

	if (news->jwt.len) {
		free(all->own_jwt);
		all->own_jwt = xmemdup(news->jwt.data, news->jwt.len);
		all->own_len = news->jwt.len;
	}
	end_old_reviews(all, ctx->out->now);
	for (size_t f = 0; f < news->n_findings; f++)
		for (size_t i = 0; i < all->n; i++)
			if (all->items[i].state == REVIEW_ASKED &&
			    all->items[i].question == news->findings[f].id)
				settle_review(&all->items[i], &news->findings[f], ctx->out->now);
}

size_t jwt_review_ask(struct leader_ctx *ctx, size_t room, Weft__Local__Question **ret)
{
	struct jwt_reviews *all = &ctx->reviews;
	size_t n = 0, n_asked = count_reviews(all, REVIEW_ASKED);

	for (size_t i = 0; i < all->n && n_asked + n < room; i++) {
		struct jwt_review *review = &all->items[i];

		if (review->state != REVIEW_WAITING)
			continue;
		review->state = REVIEW_ASKED;
		review->until = instant_add_ms(ctx->out->now, K8S_QUESTION_MS);
		review->question = k8s_question_id(ctx->node);
		ret[n] = OUT_NEW(ctx->out, question);
		ret[n]->id = review->question;
		ret[n++]->jwt = out_bytes(ctx->out, review->jwt, review->jwt_len);
		free(review->jwt);
		review->jwt = NULL;
	}
	return n;
}

/* ---- sending our own token with an ATTACH, and checking those of other nodes */

bool jwt_review_own_jwt(struct leader_ctx *ctx, const struct uid *to, struct bytes *ret)
{
	const struct peer_row *own = ledger_member(ctx->view, &ctx->settings->uid);
	const struct jwt_reviews *all = &ctx->reviews;

	*ret = (struct bytes){ 0 };
	if (!ctx->settings->k8s ||
	    RULE(jwt_if_needed, own && strcmp(own->name, ctx->settings->name) == 0) ||
	    RULE(jwt_for_leader, !ledger_is_leader(ctx->view, to)))
		return true;
	if (all->own_len)
		*ret = (struct bytes){ out_bytes(ctx->out, all->own_jwt, all->own_len).data,
				       all->own_len };
	return ret->len > 0;
}

/* Makes room for another review, or returns false if too many are unfinished. If the table is full,
 * the oldest finished review is dropped, because its node has had the most time to collect the
 * result by repeating its ATTACH. */
static bool make_room(struct jwt_reviews *all)
{
	size_t at = 0;

	if (count_reviews(all, REVIEW_WAITING) + count_reviews(all, REVIEW_ASKED) ==
	    JWT_REVIEW_OPEN_MAX)
		return false;
	if (all->n < JWT_REVIEW_MAX)
		return true;
	while (all->items[at].state == REVIEW_WAITING || all->items[at].state == REVIEW_ASKED)
		at++;
	VEC_REMOVE(all->items, all->n, at);
	return true;
}

/* Returns the review of this sender's token, and starts one if necessary. Returns NULL if too many
 * reviews are unfinished, or the sender's address has exceeded its rate limit. */
static const struct jwt_review *review_of(struct leader_ctx *ctx, const struct uid *source,
					  const struct command *command, struct bytes jwt)
{
	struct jwt_reviews *all = &ctx->reviews;
	struct hash key = review_key(command, jwt);

	end_old_reviews(all, ctx->out->now);
	for (size_t i = 0; i < all->n; i++)
		if (hash_eq(&all->items[i].key, &key))
			return &all->items[i];
	if (!make_room(all) ||
	    RULE(reviews_are_paced,
		 !quota_admit(&all->quota, source, REVIEW_INTERVAL_MS, ctx->out->now)))
		return NULL;
	VEC_RESERVE(all->items, all->cap, all->n + 1);
	all->items[all->n] = (struct jwt_review){
		.key = key,
		.name = hash_name(command->attach.name),
		.until = instant_add_ms(ctx->out->now, REVIEW_VALID_MS),
		.jwt = xmemdup(jwt.data, jwt.len),
		.jwt_len = jwt.len,
	};
	return &all->items[all->n++];
}

static void stamp_ref(struct command *command, const char *ref)
{
	memcpy(command->attach.node_ref, ref, strlen(ref) + 1);
}

/* Records the UID of the sender's Kubernetes Node, or "?" if we do not know it. The field must not
 * be empty, because node_gc.c would then treat the node as a host outside Kubernetes, and never
 * reclaim its blocks. */
static void stamp_proven(struct command *command, const char *ref)
{
	stamp_ref(command, ref[0] ? ref : "?");
	command->observed.is_node = true;
}

void jwt_review_stamp_own(const struct leader_ctx *ctx, struct command *command)
{
	if (ctx->settings->k8s)
		stamp_proven(command, k8s_node_ref(ctx->node));
}

/* Returns true if a host outside Kubernetes, which has no service account token, may join under the
 * name that it requests. */
static bool may_be_plain(const struct leader_ctx *ctx, const struct command *command)
{
	const char *name = command->attach.name;
	const struct peer_row *row = ledger_peer(ctx->view, name);
	bool is_unlisted = ctx->node->k8s.whole.number && !k8s_lists(ctx->node, name);
	bool was_node = row && row->status == PEER_ATTACHED && row->node_ref[0];

	if (!ledger_member(ctx->view, &command->uid) &&
	    RULE(plain_has_ticket, sign_pk_is_zero(&command->observed.token)))
		return false;
	return GUARD(plain_nodes_allowed, ctx->settings->plain_nodes) &&
	       GUARD(plain_is_unlisted, is_unlisted) && GUARD(plain_has_no_node, !was_node);
}

/* Limits the number of identities per Kubernetes Node. Each key gets its own ledger row, so a
 * broken Node that kept generating keys could otherwise fill the ledger. */
static bool has_room_for_identity(const struct leader_ctx *ctx, const char *ref)
{
	size_t n = 0;

	for (size_t i = 0; ref[0] && i < ctx->view->n_peers; i++)
		n += ctx->view->peers[i].status == PEER_ATTACHED &&
		     strcmp(ctx->view->peers[i].node_ref, ref) == 0;
	return GUARD(identities_are_few, n < JWT_REVIEW_IDENTITIES_MAX);
}

enum outcome jwt_review_stamp(struct leader_ctx *ctx, const struct uid *source,
			      struct command *command, const char **ret_why)
{
	const struct peer_row *own = ledger_member(ctx->view, &command->uid);
	struct bytes jwt = command->attach.jwt;
	const struct jwt_review *review;

	command->attach.jwt = (struct bytes){ 0 };
	if (!ctx->settings->k8s)
		return OUTCOME_OK;
	stamp_ref(command, own ? own->node_ref : "");
	if (own && GUARD(row_proves_its_name, strcmp(own->name, command->attach.name) == 0))
		return OUTCOME_OK;
	/* If the token is missing, answer BUSY rather than DENIED, so that the sender retries soon.
	 * Existing members send no token, and this sender may not yet know that it was removed from
	 * the ledger. Once it finds out, it will include the token. */
	*ret_why = "in Kubernetes a node joins with the token of Weft's pod; "
		   "a host outside Kubernetes needs a join token, a name of "
		   "its own, and WEFT_PLAIN_NODES=on in Weft's DaemonSet";
	if (jwt.len == 0)
		return may_be_plain(ctx, command) ? OUTCOME_OK : OUTCOME_BUSY;
	review = review_of(ctx, source, command, jwt);
	if (review && review->state == REVIEW_PROVEN) {
		stamp_proven(command, review->ref);
		*ret_why = "this Node has too many old identities: wait until they are reclaimed, "
			   "or run 'weftctl forget' for them";
		return own || has_room_for_identity(ctx, review->ref) ? OUTCOME_OK : OUTCOME_DENIED;
	}
	if (review && review->state == REVIEW_REJECTED) {
		*ret_why =
			"the API server does not confirm that this agent's pod runs on the Node of "
			"this name: check --name, and recreate Weft's pod on this node";
		return OUTCOME_DENIED;
	}
	*ret_why = "the leader is waiting for the API server to "
		   "review this node's token; if this persists, "
		   "read the log of weft-kube on the leader's node";
	return OUTCOME_BUSY;
}

/* Rate-limits the commands that give blocks back. A released block cannot be reused for a while, so
 * a Node that rapidly acquired and released blocks could exhaust the range. The limit applies per
 * Kubernetes Node, because a faulty Node can generate new keys. */
bool jwt_review_admit_return(struct leader_ctx *ctx, const struct command *command)
{
	const struct peer_row *row = ledger_member(ctx->view, &command->uid);
	const char *name = "";
	struct uid node;

	if ((command->op != COMMAND_RELEASE && command->op != COMMAND_LEAVE) || !ctx->settings->k8s)
		return true;
	if (row)
		name = row->node_ref[0] ? row->node_ref : row->name;
	memcpy(node.b, hash_name(name).b, sizeof(node.b));
	/* The sender repeats its command until it sees its ledger row change. We identify the
	 * request by the row's version, so that those repetitions count only once against the
	 * limit. */
	return quota_admit_once(&ctx->reviews.quota, &node, row ? row->changed : 0, LEDGER_COOL_MS,
				ctx->out->now);
}
