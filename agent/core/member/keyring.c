/* SPDX-License-Identifier: Apache-2.0 */
#include "core/member/keyring.h"

#include "base/text.h"
#include "core/member/gossip.h"
#include "core/node/node.h"

enum { KEYS_SHOWN_MAX = 2 * KEY_IDS_MAX };

/* Logs each key of `these` that `those` lack. Returns true if there is one. */
static bool log_difference(struct core *core, const struct key_ids *these,
			   const struct key_ids *those, const char *what)
{
	bool any = false;

	for (size_t i = 0; i < these->n; i++) {
		if (key_ids_have(those, these->id[i]))
			continue;
		out_trace(&core->out, TRACE_INFO, "key %s %s",
			  text_key_id(TEXT_BUF(KEY_ID), these->id[i]), what);
		any = true;
	}
	return any;
}

static void retire_links(struct core *core)
{
	for (size_t i = 0; i < core->links.n; i++) {
		struct link *link = core->links.items[i];

		if (link->state != LINK_HELLO && link->state != LINK_UP)
			continue;
		if (key_ids_have(&core->keys.ids, link->key_id))
			link->retire_at = instant_never();
		else if (instant_is_never(link->retire_at))
			link->retire_at = instant_add_ms(
				core->out.now, (int64_t)prng_below(&core->prng, KEYS_RETIRE_MS));
	}
}

void keys_changed(struct core *core, const struct key_ids *ids, const char *trouble)
{
	struct keys *keys = &core->keys;
	bool added = log_difference(core, ids, &keys->ids, "is new in the secret -> accepted");
	bool removed = log_difference(core, &keys->ids, ids,
				      "was removed from the secret -> its links end within 10 s");

	keys->ids = *ids;
	text_line(keys->trouble, "%s", trouble);
	if (trouble[0])
		out_trace(&core->out, TRACE_ERR, "%s", trouble);
	if (added)
		dial_at_once(core);
	if (added || removed)
		gossip_self_changed(core);
	retire_links(core);
}

bool keys_admit(struct core *core, struct link *link, uint64_t key_id)
{
	link->key_id = key_id;
	if (key_ids_have(&core->keys.ids, key_id))
		return true;
	link_close(link, "its key was removed from the secret", &core->out);
	return false;
}

/* ---- status */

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

static void count_holder(struct status_key *key, const struct key_ids *ids, const char *name)
{
	bool has = key_ids_have(ids, key->id);

	key->nodes_with += has;
	key->nodes_without += !has;
	if (has != key->here)
		key->differs_on = name;
}

/* Status must not call a rotation complete while a node may lack the new key. */
static void count_unheard(const struct core *core, struct status_key *shown, size_t n)
{
	for (size_t i = 0; i < core->view.n_peers; i++) {
		const struct peer_row *row = &core->view.peers[i];

		if (row->status != PEER_ATTACHED || uid_eq(&row->uid, &core->settings.uid) ||
		    members_by_uid(&core->members, &row->uid))
			continue;
		for (size_t k = 0; k < n; k++)
			count_holder(&shown[k], &(struct key_ids){ 0 }, row->name);
	}
}

size_t keys_report(struct core *core, const struct status_key **ret)
{
	struct status_key *shown = out_alloc(&core->out, KEYS_SHOWN_MAX * sizeof(*shown));
	size_t n = add_keys_shown(shown, 0, &core->keys.ids);
	struct member_body body;

	for (size_t i = 0; i < core->members.n; i++) {
		if (uid_eq(&core->members.slots[i]->uid, &core->settings.uid))
			continue;
		gossip_body(core, core->members.slots[i], &body);
		n = add_keys_shown(shown, n, &body.keys);
	}
	for (size_t k = 0; k < n; k++) {
		shown[k].here = key_ids_have(&core->keys.ids, shown[k].id);
		count_holder(&shown[k], &core->keys.ids, core->settings.name);
	}
	for (size_t i = 0; i < core->members.n; i++) {
		const struct member *member = core->members.slots[i];

		if (uid_eq(&member->uid, &core->settings.uid))
			continue;
		gossip_body(core, member, &body);
		for (size_t k = 0; k < n; k++)
			count_holder(&shown[k], &body.keys, gossip_row(core, &member->uid)->name);
	}
	count_unheard(core, shown, n);
	*ret = shown;
	return n;
}
