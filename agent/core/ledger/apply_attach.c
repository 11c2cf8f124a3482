/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ATTACH, for ledger_apply(): the second table of protocol.md 3.3. A new session gets the blocks of
 * the old one only on the same machine. Silence moves a name, but never a block.
 */
#include "core/ledger/private.h"

#include <sodium/crypto_generichash.h>

#include "base/text.h"
#include "core/api/mutants.h"

enum { UID_SHOWN = 4 };

#define ADVISE_FORGET "drain or recreate its pods, and run 'weftctl forget %.*s' on the leader"

enum attach_verdict {
	ATTACH_NEW,      /* no session has this name */
	ATTACH_INHERIT,  /* takes row and blocks */
	ATTACH_DISPLACE, /* takes the row; its blocks cool */
	ATTACH_DENY,
};

static bool machine_eq(const struct machine *a, const struct machine *b)
{
	return memcmp(a->b, b->b, sizeof(a->b)) == 0;
}

static struct machine machine_of(const struct ledger *ledger, const struct machine_proof *proof)
{
	static const struct machine_proof none;
	struct machine machine = { 0 };
	uint8_t input[sizeof(struct uuid) + sizeof(*proof)];

	if (memcmp(proof->b, none.b, sizeof(none.b)) == 0)
		return machine;
	memcpy(input, ledger->config.cluster.b, sizeof(struct uuid));
	memcpy(input + sizeof(struct uuid), proof->b, sizeof(*proof));
	(void)crypto_generichash(machine.b, sizeof(machine.b), input, sizeof(input), NULL, 0);
	return machine;
}

/* A value that two rows share comes from an image, not from a machine (protocol.md 2.1). */
static bool proves_machine(const struct ledger *ledger, const struct peer_row *row,
			   const struct machine_proof *proof)
{
	struct machine machine = machine_of(ledger, proof);
	size_t n_rows = 0;

	if (!GUARD(proof_given, !machine_eq(&machine, &(struct machine){ 0 })) ||
	    !GUARD(proof_matches, machine_eq(&machine, &row->machine)))
		return false;
	for (size_t i = 0; i < ledger->n_peers; i++)
		n_rows += machine_eq(&machine, &ledger->peers[i].machine);
	return GUARD(proof_unique, n_rows == 1);
}

static bool is_same_kernel(const struct peer_row *row, const struct command *command)
{
	return GUARD(kernel_uid, uid_eq(&row->uid, &command->uid)) &&
	       GUARD(kernel_boot, boot_eq(&row->boot, &command->attach.boot));
}

static bool has_claim(const struct ledger *ledger, const struct peer_row *row,
		      const struct command *command)
{
	return uid_eq(&row->uid, &command->uid) || command->observed.name_proven ||
	       GUARD(attach_claim, proves_machine(ledger, row, &command->attach.proof));
}

/* The row of a younger session may have gone, if `seen` is behind the horizon. */
bool ledger_attach_is_old(const struct ledger *ledger, const struct command *command)
{
	const struct peer_row *row = ledger_peer(ledger, command->attach.name);
	const struct peer_row *own = ledger_peer_by_uid(ledger, &command->uid);
	uint64_t seen = command->attach.seen;

	return (row && !GUARD(attach_seen, row->epoch <= seen)) ||
	       (own && own != row && !GUARD(attach_seen_uid, own->epoch <= seen)) ||
	       !GUARD(attach_seen_lately, seen >= ledger_horizon(ledger->version));
}

const struct peer_row *ledger_contested_row(const struct ledger *ledger,
					    const struct command *command)
{
	const struct peer_row *row = ledger_peer(ledger, command->attach.name);
	uint64_t seen = command->attach.seen;

	if (!row || row->status != PEER_ATTACHED || ledger_attach_is_old(ledger, command) ||
	    seen > ledger->version)
		return NULL;
	return !is_same_kernel(row, command) && has_claim(ledger, row, command) ? row : NULL;
}

static enum attach_verdict decide_attach(const struct ledger *ledger, const struct peer_row *row,
					 const struct command *command)
{
	const struct observed *observed = &command->observed;

	if (!row || row->status != PEER_ATTACHED)
		return ATTACH_NEW;
	if (is_same_kernel(row, command))
		return ATTACH_INHERIT;
	if (!has_claim(ledger, row, command))
		return ATTACH_DENY;
	if (observed->found == FOUND_ITSELF)
		return ATTACH_INHERIT;
	if (!GUARD(displace_away, observed->found == FOUND_AWAY))
		return ATTACH_DENY;
	/* Two machines of one image have one proof. */
	if (!observed->name_proven && !GUARD(displace_uid, uid_eq(&row->uid, &command->uid)))
		return ATTACH_DENY;
	return MUTANT(away_inherits) ? ATTACH_INHERIT : ATTACH_DISPLACE;
}

static void deny_attach(const struct peer_row *row, const struct command *command,
			struct reply *reply)
{
	char at[TEXT_ENDPOINT_MAX], uid[2 * UID_SHOWN + 1];
	bool same_uid = uid_eq(&row->uid, &command->uid);
	bool same_machine = row->node_ref[0] &&
			    strcmp(row->node_ref, command->attach.node_ref) == 0;

	text_endpoint(at, row->endpoint.ip, row->endpoint.ip_len, row->endpoint.port);
	text_hex(uid, row->uid.b, UID_SHOWN);
	reply->name_in_use = command->observed.found == FOUND_ALIVE || !(same_uid || same_machine);
	if (command->observed.found == FOUND_ALIVE)
		ledger_reply(reply, OUTCOME_DENIED,
			     "the name %.*s is in use by a running agent that joined from %s -> "
			     "on a copied "
			     "machine run 'weftd --reset' and start with another --name",
			     NAME_SHOWN, row->name, at);
	else if (same_uid)
		ledger_reply(
			reply, OUTCOME_DENIED,
			"this identity is known at %s -> if no machine runs there, " ADVISE_FORGET,
			at, NAME_SHOWN, row->name);
	else if (same_machine)
		ledger_reply(reply, OUTCOME_DENIED,
			     "the node at %s is this machine with an earlier "
			     "identity (%s) -> " ADVISE_FORGET,
			     at, uid, NAME_SHOWN, row->name);
	else
		ledger_reply(reply, OUTCOME_DENIED,
			     "this name is in use by the node at %s (identity %s) -> use another "
			     "--name; if it is gone, " ADVISE_FORGET,
			     at, uid, NAME_SHOWN, row->name);
	reply->retry_ms = LEDGER_DENIED_RETRY_MS;
}

static void pass_blocks(struct ledger *ledger, const struct uid *from, const struct uid *to,
			enum attach_verdict verdict)
{
	for (uint32_t i = 0; i < ledger->n_blocks; i++) {
		if (!GUARD(inherit_own, ledger_block_is_of(&ledger->blocks[i], from)))
			continue;
		if (verdict == ATTACH_DISPLACE)
			ledger_reclaim_block(ledger, i, EVIDENCE_DISPLACED);
		else if (!uid_eq(from, to))
			ledger_set_block(ledger, i, BLOCK_OWNED, to, EVIDENCE_INHERITED);
	}
}

static bool may_hold(const struct block_row *row, const struct command *command)
{
	return row->state == BLOCK_FREE || (GUARD(hold_cooling, row->state == BLOCK_COOLING) &&
					    GUARD(hold_own, uid_eq(&row->owner, &command->uid)));
}

/* The session that ends may have got a block after the sender looked, and have pods there. */
static void drop_stale_holds(const struct ledger *ledger, struct attach *attach)
{
	size_t n = 0;

	for (size_t i = 0; i < attach->n_holds; i++) {
		uint32_t block = attach->holds[i];

		if (block < ledger->n_blocks &&
		    (ledger->blocks[block].state != BLOCK_OWNED ||
		     GUARD(hold_seen, ledger->blocks[block].changed <= attach->seen)))
			attach->holds[n++] = block;
	}
	attach->n_holds = n;
}

/* A reply names as many of the sender's blocks as it has room for; the ledger shows all. */
static void name_block(struct reply *reply, uint32_t block)
{
	if (reply->n_blocks < GRANT_BLOCKS_MAX)
		reply->blocks[reply->n_blocks++] = block;
}

static void return_holds(struct ledger *ledger, const struct command *command, uint32_t n_own,
			 struct reply *reply)
{
	const struct attach *attach = &command->attach;

	for (size_t i = 0; i < attach->n_holds && GUARD(hold_room, n_own < OWN_BLOCKS_MAX); i++) {
		uint32_t block = attach->holds[i];

		if (!may_hold(&ledger->blocks[block], command) || MUTANT(no_holds))
			continue;
		ledger_set_block(ledger, block, BLOCK_OWNED, &command->uid, EVIDENCE_HELD);
		name_block(reply, block);
		n_own++;
	}
}

/* Returns how many the uid owns. */
static uint32_t name_own_blocks(const struct ledger *ledger, const struct uid *uid,
				struct reply *reply)
{
	uint32_t n_own = 0;

	for (uint32_t i = 0; i < ledger->n_blocks; i++) {
		if (!ledger_block_is_of(&ledger->blocks[i], uid))
			continue;
		name_block(reply, i);
		n_own++;
	}
	return n_own;
}

static void begin_session(struct ledger *ledger, const struct command *command,
			  enum attach_verdict verdict, struct reply *reply)
{
	const struct attach *attach = &command->attach;
	const struct peer_row *own = ledger_peer_by_uid(ledger, &command->uid);
	struct command checked = *command;
	uint64_t version = ++ledger->version;
	struct peer_row next = {
		.uid = command->uid,
		.name = attach->name,
		.node_ref = attach->node_ref,
		.epoch = version,
		.status = PEER_ATTACHED,
		.boot = attach->boot,
		.machine = machine_of(ledger, &attach->proof),
		.sign_pk = attach->sign_pk,
		.last_reply.outcome = OUTCOME_OK,
		.nonce = attach->nonce,
		.changed = version,
		.endpoint = command->observed.endpoint,
	};

	if (own && machine_eq(&next.machine, &(struct machine){ 0 }))
		next.machine = own->machine;
	drop_stale_holds(ledger, &checked.attach);
	if (verdict != ATTACH_NEW)
		pass_blocks(ledger, &ledger_peer(ledger, attach->name)->uid, &command->uid,
			    verdict);
	ledger_put_peer(ledger, &next);
	reply->outcome = OUTCOME_OK;
	reply->epoch = next.epoch;
	return_holds(ledger, &checked, name_own_blocks(ledger, &command->uid, reply), reply);
}

/* The reply was lost and the ATTACH came again: its session is the current one. */
static bool is_attached_already(const struct peer_row *row, const struct command *command)
{
	return row && GUARD(repeat_uid, uid_eq(&row->uid, &command->uid)) &&
	       GUARD(repeat_attached, row->status == PEER_ATTACHED) &&
	       GUARD(repeat_nonce, row->nonce == command->attach.nonce) &&
	       GUARD(repeat_unseen, row->epoch > command->attach.seen);
}

/* A ledger in a file has no leader any more if that node removes its identity. */
static void refuse_second_name(const struct ledger *ledger, const struct peer_row *own,
			       struct reply *reply)
{
	if (GUARD(advice_fits_leader,
		  ledger_is_leader(ledger, &own->uid) && !ledger->config.shared))
		ledger_reply(reply, OUTCOME_DENIED,
			     "this node's identity belongs to the name %.*s, the leader -> start "
			     "with that --name, and run 'weftctl leader move' before you rename it",
			     NAME_SHOWN, own->name);
	else
		ledger_reply(reply, OUTCOME_DENIED,
			     "this node's identity belongs to the name %.*s -> start with that "
			     "--name, or remove its identity file and run 'weftctl forget %.*s'",
			     NAME_SHOWN, own->name, NAME_SHOWN, own->name);
}

/* What refuses an ATTACH whatever the table says. */
static bool may_not_attach(const struct ledger *ledger, const struct peer_row *row,
			   const struct command *command, struct reply *reply)
{
	const struct peer_row *other = ledger_peer_by_uid(ledger, &command->uid);

	if (!GUARD(attach_name, command->attach.name[0] != '\0') ||
	    !GUARD(attach_uid, !uid_is_zero(&command->uid)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "a node without a name or an identity -> not attached");
	else if (other && !GUARD(attach_one_name, other == row))
		refuse_second_name(ledger, other, reply);
	else if (other &&
		 !GUARD(attach_sign_key, sign_pk_eq(&other->sign_pk, &command->attach.sign_pk)))
		ledger_reply(
			reply, OUTCOME_DENIED,
			"the ledger has another signing key for this identity -> not attached");
	else if (!GUARD(attach_not_banned, !ledger_bans(ledger, &command->uid)))
		ledger_reply(reply, OUTCOME_DENIED,
			     "this identity was reported stolen -> run 'weftd --reset'");
	else if (!GUARD(attach_mac, !ledger_mac_rival(ledger, &command->uid)))
		ledger_reply(
			reply, OUTCOME_DENIED,
			"another node has the same tunnel MAC -> this node needs a new identity");
	else if (!row && !GUARD(attach_room, ledger->n_peers < MEMBERS_MAX))
		ledger_reply(reply, OUTCOME_DENIED,
			     "the cluster has %d names, which is the limit -> not attached",
			     MEMBERS_MAX);
	else
		return false;
	reply->retry_ms = LEDGER_DENIED_RETRY_MS;
	return true;
}

bool ledger_attach(struct ledger *ledger, const struct command *command, struct reply *reply)
{
	const struct peer_row *row = ledger_peer(ledger, command->attach.name);
	uint64_t seen = command->attach.seen;
	enum attach_verdict verdict;

	reply->epoch = row ? row->epoch : 0;
	if (!GUARD(attach_once, !is_attached_already(row, command))) {
		reply->outcome = OUTCOME_OK;
		(void)name_own_blocks(ledger, &command->uid, reply);
		return false;
	}
	if (ledger_attach_is_old(ledger, command) ||
	    !GUARD(attach_not_ahead, seen <= ledger->version)) {
		ledger_reply(reply, OUTCOME_OLD,
			     "ledger version %llu does not show the current session -> read again",
			     (unsigned long long)seen);
		return false;
	}
	if (may_not_attach(ledger, row, command, reply))
		return false;
	verdict = decide_attach(ledger, row, command);
	if (verdict == ATTACH_DENY)
		deny_attach(row, command, reply);
	else
		begin_session(ledger, command, verdict, reply);
	return verdict != ATTACH_DENY;
}
