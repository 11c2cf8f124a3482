/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the cluster secret's keys (protocol.md 2.3). This code sees only the keys' public ids. It
 * closes the connections that use a removed key, and counts for `weftctl status` how many nodes
 * have each key. Nodes announce their key ids in their member records.
 */
#include "core/member/private.h"

#include "base/text.h"

enum { KEYS_SHOWN_MAX = 2 * KEY_IDS_MAX };

/* Logs each key that is in `these` but not in `those`. Returns true if there are any. */
static bool log_difference(struct member_ctx *ctx, const struct key_ids *these,
			   const struct key_ids *those, const char *what)
{
	bool any = false;

	for (size_t i = 0; i < these->n; i++) {
		if (key_ids_have(those, these->id[i]))
			continue;
		out_log(ctx->out, TRACE_INFO, "key %s %s",
			text_key_id(TEXT_BUF(KEY_ID), these->id[i]), what);
		any = true;
	}
	return any;
}

static void retire_conns(struct member_ctx *ctx)
{
	FOR_EACH_CONN (conn, &ctx->conns) {
		if (conn->state != CONN_HELLO && conn->state != CONN_UP)
			continue;
		if (key_ids_have(&ctx->keys.ids, conn->key_id))
			conn->retire_at = instant_never();
		else if (instant_is_never(conn->retire_at))
			conn->retire_at =
				instant_add_ms(ctx->out->now, (int64_t)prng_below(&ctx->node->prng,
										  KEYS_RETIRE_MS));
	}
}

void keys_changed(struct member_ctx *ctx, const struct key_ids *ids, const char *trouble)
{
	struct keys *keys = &ctx->keys;
	bool added = log_difference(ctx, ids, &keys->ids, "is new in the secret -> accepted");
	bool removed =
		log_difference(ctx, &keys->ids, ids,
			       "was removed from the secret -> its connections close within 10 s");

	keys->ids = *ids;
	for (size_t i = 0; i < ctx->members.n; i++)
		ctx->members.slots[i]->has_our_keys = false;
	text_line(keys->trouble, "%s", trouble);
	if (trouble[0])
		out_log(ctx->out, TRACE_ERR, "%s", trouble);
	if (added)
		dial_at_once(ctx);
	if (added || removed)
		gossip_self_changed(ctx);
	retire_conns(ctx);
}

bool keys_admit(struct member_ctx *ctx, struct conn *conn, uint64_t key_id)
{
	conn->key_id = key_id;
	if (key_ids_have(&ctx->keys.ids, key_id))
		return true;
	conn_close(conn, "its key was removed from the secret", ctx->out);
	return false;
}

/* ---- counting which nodes have each key, for the status */

static size_t add_keys_shown(struct status_key *shown, size_t n, const struct key_ids *ids)
{
	for (size_t i = 0; i < ids->n && n < KEYS_SHOWN_MAX; i++) {
		size_t at = 0;

		while (at < n && shown[at].id != ids->id[i])
			at++;
		if (at == n)
			shown[n++].id = ids->id[i];
	}
	return n;
}

static void count_holder(const struct member_ctx *ctx, struct status_key *key,
			 const struct key_ids *ids, const struct uid *uid)
{
	bool has = key_ids_have(ids, key->id);

	key->nodes_with += has;
	key->nodes_without += !has;
	if (has != key->here)
		key->differs_on = node_name_of(ctx->node, uid);
}

/* Returns the member's key ids. If they equal ours, as they usually do, that fact is cached,
 * because the status is built every few seconds and should not have to decode every record. */
static struct key_ids keys_of(struct member_ctx *ctx, struct member *member)
{
	const struct key_ids *ours = &ctx->keys.ids;
	struct member_body body;

	if (member->has_our_keys || uid_eq(&member->uid, &ctx->settings->uid))
		return *ours;
	gossip_body(ctx, member, &body);
	member->has_our_keys = body.keys.n == ours->n &&
			       memcmp(body.keys.id, ours->id, ours->n * sizeof(*ours->id)) == 0;
	return body.keys;
}

/* We do not know the keys of a member whose record we lack, so count it as having none. Otherwise
 * the status could show a new key as present on all nodes, and the operator might remove the old
 * key while that member still depends on it. */
static void count_unheard(const struct member_ctx *ctx, struct status_key *shown, size_t n)
{
	for (size_t i = 0; i < ctx->view->n_peers; i++) {
		const struct peer_row *row = &ctx->view->peers[i];

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &ctx->settings->uid) ||
		    members_by_uid(&ctx->members, &row->uid))
			continue;
		for (size_t k = 0; k < n; k++)
			count_holder(ctx, &shown[k], &(struct key_ids){ 0 }, &row->uid);
	}
}

size_t keys_report(struct member_ctx *ctx, const struct status_key **ret)
{
	struct status_key *shown = out_alloc(ctx->out, KEYS_SHOWN_MAX * sizeof(*shown));
	size_t n = add_keys_shown(shown, 0, &ctx->keys.ids);

	for (size_t i = 0; i < ctx->members.n; i++) {
		struct key_ids ids = keys_of(ctx, ctx->members.slots[i]);

		n = add_keys_shown(shown, n, &ids);
	}
	for (size_t k = 0; k < n; k++) {
		shown[k].here = key_ids_have(&ctx->keys.ids, shown[k].id);
		count_holder(ctx, &shown[k], &ctx->keys.ids, &ctx->settings->uid);
	}
	for (size_t i = 0; i < ctx->members.n; i++) {
		struct member *member = ctx->members.slots[i];
		struct key_ids ids = keys_of(ctx, member);

		if (uid_eq(&member->uid, &ctx->settings->uid))
			continue;
		for (size_t k = 0; k < n; k++)
			count_holder(ctx, &shown[k], &ids, &member->uid);
	}
	count_unheard(ctx, shown, n);
	*ret = shown;
	return n;
}
