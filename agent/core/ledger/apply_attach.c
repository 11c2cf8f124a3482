/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Implements the ATTACH command (protocol.md 3.3). A node sends it to join, to report a new name or
 * address, and to regain blocks in which it still has pods. A node is identified by its key, from
 * which its uid is derived. Blocks belong to the key and not to the name, so ATTACH may take a name
 * from another node, but never a block.
 *
 * A joining node proves that it has a join token by presenting its ticket.
 */
#include "core/ledger/private.h"

#include <sodium/crypto_generichash.h>

#include "base/text.h"
#include "core/api/mutants.h"

bool ledger_may_regain(const struct ledger *ledger, uint32_t block, const struct uid *uid)
{
	const struct block_row *row;

	if (block >= ledger->n_blocks)
		return false;
	row = &ledger->blocks[block];
	if (row->state == BLOCK_FREE || row->evidence == EVIDENCE_RECOVERED)
		return true;
	return GUARD(hold_cooling, row->state == BLOCK_COOLING) &&
	       GUARD(hold_own, uid_eq(&row->owner, uid));
}

static uint32_t count_owned(const struct ledger *ledger, const struct uid *uid)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < ledger->n_blocks; i++)
		if (ledger_block_is_of(&ledger->blocks[i], uid))
			n++;
	return n;
}

/* Returns true if the reference identifies a Kubernetes Node. It is empty for a host outside
 * Kubernetes, and "?" for a Node whose UID is unknown. */
static bool names_one_node(const char *node_ref)
{
	return node_ref[0] != '\0' && node_ref[0] != '?';
}

uint32_t ledger_node_block_limit(const struct ledger *ledger, const struct uid *uid)
{
	const char *ref = ledger_peer_by_uid(ledger, uid)->node_ref;
	uint32_t n_others = 0, room;

	if (!names_one_node(ref))
		return OWN_BLOCKS_MAX;
	for (size_t i = 0; i < ledger->n_peers; i++) {
		const struct peer_row *row = &ledger->peers[i];
		bool same_node = row->status == PEER_ATTACHED && strcmp(row->node_ref, ref) == 0;

		if (same_node && !uid_eq(&row->uid, uid))
			n_others += count_owned(ledger, &row->uid);
	}
	room = n_others < NODE_BLOCKS_MAX ? NODE_BLOCKS_MAX - n_others : 0;
	return room < OWN_BLOCKS_MAX ? room : OWN_BLOCKS_MAX;
}

/* `holds` lists blocks in which the sender has running pods, but which it no longer owns according
 * to the ledger. It gets them back unless they have since gone to another node. */
static void regain_held_blocks(struct ledger *ledger, const struct command *command)
{
	const struct attach *attach = &command->attach;
	uint32_t n_own, most;

	if (attach->n_holds == 0)
		return;
	n_own = count_owned(ledger, &command->uid);
	most = ledger_node_block_limit(ledger, &command->uid);
	for (size_t i = 0; i < attach->n_holds && GUARD(hold_room, n_own < most); i++) {
		if (RULE(holds_are_regained,
			 ledger_may_regain(ledger, attach->holds[i], &command->uid))) {
			ledger_set_block(ledger, attach->holds[i], BLOCK_OWNED, &command->uid,
					 EVIDENCE_HELD);
			n_own++;
		}
	}
}

/* Returns the other member that has the sender's name, or NULL. */
static const struct peer_row *name_holder(const struct ledger *ledger,
					  const struct command *command)
{
	const struct peer_row *row = ledger_peer(ledger, command->attach.name);

	if (!row || row->status != PEER_ATTACHED || uid_eq(&row->uid, &command->uid))
		return NULL;
	return row;
}

/* A member that loses its name keeps its row and its blocks under a name like n2.old-3fa1b2c4,
 * because its pods may still run. */
static void rename_holder(struct ledger *ledger, struct peer_row row)
{
	char name[TEXT_LEN_MAX + 1];
	struct reader uid = reader_of((struct bytes){ row.uid.b, sizeof(row.uid.b) });
	uint32_t suffix = reader_be32(&uid);

	do {
		text_line(name, "%.*s" LEDGER_REPLACED_MARK "%08x", NAME_SHOWN, row.name, suffix++);
	} while (RULE(old_name_is_free, ledger_peer(ledger, name)));
	row.name = name;
	row.changed = ledger->version;
	ledger_put_peer(ledger, &row);
}

/* Frees the old name of a renamed node. Rows are keyed by name, and replication cannot express a
 * deletion, so the old row becomes a tombstone: it gets the status LEFT and a uid that no node
 * has. */
static void vacate_name(struct ledger *ledger, struct peer_row row)
{
	(void)crypto_generichash(row.uid.b, sizeof(row.uid.b), ledger->root.b,
				 sizeof(ledger->root.b), NULL, 0);
	row.status = PEER_LEFT;
	row.token = 0;
	row.changed = ledger->version;
	ledger_put_peer(ledger, &row);
}

static void refuse_name(const struct peer_row *holder, struct reply *reply)
{
	char at[TEXT_ENDPOINT_MAX];

	text_endpoint(at, holder->endpoint.ip, holder->endpoint.ip_len, holder->endpoint.port);
	ledger_reply(reply, OUTCOME_DENIED,
		     "the name %.*s is in use by the running node at %s -> give this node another "
		     "host name, or set WEFT_NAME",
		     NAME_SHOWN, holder->name, at);
	reply->name_in_use = true;
}

/* Returns true if this ATTACH needs a valid join token. In Kubernetes, where there are no managers,
 * the leader has already authenticated the sender (leader/jwt_review.c). A sender that is not a
 * Kubernetes Node passes that check only with a ticket, whose token must then be valid. */
static bool needs_token(const struct ledger *ledger, const struct command *command)
{
	if (command->observed.is_node || ledger_member(ledger, &command->uid))
		return false;
	if (managers_count(&ledger->config) == 0)
		return !sign_pk_is_zero(&command->observed.token);
	return !ledger_has_admitted(ledger, &command->uid);
}

static const struct token *token_of(const struct ledger *ledger, const struct command *command)
{
	return tokens_find_valid(ledger, &command->observed.token, &command->uid,
				 command->observed.wall_s);
}

/* Returns true if the sender may take the name of a member that no longer responds. A newcomer may,
 * because a reinstalled machine returns with its old name and a new key. An existing member must be
 * a manager, or any compromised member could rename nodes that are down. */
static bool may_take_name(const struct ledger *ledger, const struct command *command)
{
	return !ledger_has_admitted(ledger, &command->uid) ||
	       managers_allow(&ledger->config, &command->uid);
}

static void use_token(struct ledger *ledger, const struct command *command, struct token token,
		      struct peer_row *row)
{
	row->token = token_id(&token.key);
	tokens_count_use(ledger, token);
	if (token.makes_manager && !managers_include(&ledger->config, &row->uid) &&
	    managers_can_take(ledger, row))
		managers_add(ledger, row, command->observed.leader_key);
}

static bool may_attach(const struct ledger *ledger, const struct command *command,
		       struct reply *reply)
{
	const struct peer_row *own = ledger_peer_by_uid(ledger, &command->uid);
	const struct peer_row *holder = name_holder(ledger, command);
	bool adds_row = holder || !ledger_peer(ledger, command->attach.name);

	if (RULE(attach_name, command->attach.name[0] == '\0') ||
	    RULE(attach_uid, uid_is_zero(&command->uid)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "a node without a name or an identity -> not attached");
	else if (own && RULE(attach_sign_key, !sign_pk_eq(&own->sign_pk, &command->attach.sign_pk)))
		ledger_reply(
			reply, OUTCOME_DENIED,
			"the ledger has a different signing key for this identity -> not attached");
	else if (needs_token(ledger, command) &&
		 RULE(attach_with_token, !token_of(ledger, command)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "this node has no valid token -> run 'weftctl join' with a new one");
	else if (holder && RULE(name_is_for_newcomer, !may_take_name(ledger, command)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "another node has the name %.*s -> forget that node first", NAME_SHOWN,
			     holder->name);
	else if (RULE(attach_mac, ledger_mac_rival(ledger, &command->uid)))
		ledger_reply(
			reply, OUTCOME_DENIED,
			"another node has the same tunnel MAC -> this node needs a new identity");
	else if (holder && RULE(name_is_silent, !uid_eq(&holder->uid, &command->observed.silent)))
		refuse_name(holder, reply);
	else if (adds_row && RULE(attach_room, ledger->n_peers >= MEMBERS_MAX))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has %d names, which is the limit -> not attached",
			     MEMBERS_MAX);
	else
		return true;
	reply->retry_ms = LEDGER_DENIED_RETRY_MS;
	return false;
}

bool apply_attach(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct peer_row *own = ledger_peer_by_uid(ledger, &command->uid), *holder;
	struct peer_row next = {
		.uid = command->uid,
		.name = command->attach.name,
		.node_ref = command->attach.node_ref,
		.status = PEER_ATTACHED,
		.sign_pk = command->attach.sign_pk,
		.last_seq = command->seq,
		.endpoint = command->observed.endpoint,
		.token = own ? own->token : 0,
	};
	const struct token *token = token_of(ledger, command);

	if (!may_attach(ledger, command, reply))
		return false;
	next.changed = ++ledger->version;
	next.epoch = own && own->status == PEER_ATTACHED ? own->epoch : next.changed;
	/* Record the token that the node presented, even if it was admitted earlier with another.
	 * `weftctl forget` revokes only the recorded token, so the node could otherwise use its
	 * newer token to rejoin after being removed. */
	if (token && (needs_token(ledger, command) || token_id(&token->key) != next.token)) {
		use_token(ledger, command, *token, &next);
		reply->token = next.token;
	}
	if (own && strcmp(own->name, next.name) != 0)
		vacate_name(ledger, *own);
	holder = name_holder(ledger, command);
	if (holder)
		rename_holder(ledger, *holder);
	ledger_put_peer(ledger, &next);
	regain_held_blocks(ledger, command);
	reply->outcome = OUTCOME_OK;
	return true;
}
