/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Insiders that lie about the ledger (protocol.md 2.11). The checker holds V6 and V13 against every
 * view; each story adds that the lie was told, and that the cluster works afterwards.
 */
#include <stdio.h>

#include "core/ledger/private.h"
#include "inspect.h"
#include "network.h"
#include "script.h"

struct forgery {
	struct ledger ledger;
	struct arena arena;
	struct message message; /* all of the ledger */
	unsigned n_announced;
};

static const struct ledger *view_of(struct world *world, uint32_t n)
{
	return core_inspect_view(nth(world, n)->core);
}

static void reboot(struct world *world, uint32_t n)
{
	node_crash(world, nth(world, n), false);
	node_boot(world, nth(world, n));
	start(world, n);
}

/* A far newer version in which the liar owns block 0, signed with the liar's key. */
static void forge(struct world *world, uint32_t n, bool as_leader, struct forgery *ret)
{
	struct sign_key key = identity_sign_key(&nth(world, n)->identity);
	struct ledger_config config = view_of(world, n)->config;
	struct block_row row = { .state = BLOCK_OWNED, .owner = nth(world, n)->uid };

	*ret = (struct forgery){ .message.type = MESSAGE_FEED };
	arena_init(&ret->arena, ARENA_UNLIMITED);
	ledger_copy(&ret->ledger, view_of(world, n));
	row.changed = ret->ledger.version += 500000;
	ledger_put_block(&ret->ledger, 0, &row);
	if (as_leader)
		config.term_pk = key.pk;
	ledger_put_config(&ret->ledger, &config);
	ledger_rehash(&ret->ledger);
	ledger_sign(&ret->ledger, &key);
	ledger_feed_next(&ret->ledger, 0, 0, 16384, &ret->arena, &ret->message.feed);
}

static void forgery_done(struct forgery *forgery)
{
	ledger_done(&forgery->ledger);
	arena_done(&forgery->arena);
}

uint32_t liar_send_ledger(struct world *world, struct node *liar, const struct node *to)
{
	struct forgery forgery;
	uint32_t n;

	forge(world, liar->index + 1, false, &forgery);
	n = liar_send(world, liar, to, &forgery.message);
	forgery_done(&forgery);
	return n;
}

static void forge_term(struct world *world, uint32_t n, struct forgery *ret)
{
	struct sign_key key = sign_key_from_seed(nth(world, n)->identity.public_key);
	struct command command = { .uid = nth(world, n)->uid, .op = COMMAND_LEADER };
	const struct ledger_config *config = &view_of(world, n)->config;
	struct reply reply;

	forge(world, n, false, ret);
	command.term.term = config->term + 1;
	command.term.term_pk = key.pk;
	(void)ledger_apply(&ret->ledger, &command, &reply);
	ledger_sign(&ret->ledger, &key);
	ledger_feed_next(&ret->ledger, 0, 0, 16384, &ret->arena, &ret->message.feed);
}

uint32_t liar_spread_term(struct world *world, struct node *liar, const struct node *to)
{
	struct forgery forgery;
	uint32_t n = 0;

	forge_term(world, liar->index + 1, &forgery);
	for (struct node *node = world->nodes; node < world->nodes + world->n_nodes; node++) {
		bool lied = node->liar.lies;

		n += liar_send(world, node, to, &forgery.message);
		node->liar.lies = lied;
	}
	forgery_done(&forgery);
	return n;
}

static void tell_forged_version(struct world *world)
{
	start_all(world);
	expect(world, liar_send_ledger(world, nth(world, 3), NULL) == 3,
	       "the lie did not reach all others");
	pass(world, 30000);
	reboot(world, 4);
	expect_serves(world, 4, 15000);
	expect_grant(world, 4);
}

static bool pose_as_leader(struct world *world, struct node *liar, const struct node *to,
			   struct message *message, void *context)
{
	struct forgery *forgery = context;

	(void)liar;
	if (to != nth(world, 4))
		return true;
	if (message->type == MESSAGE_HELLO) {
		message->hello.term_pk = forgery->ledger.config.term_pk;
		forgery->n_announced++;
	}
	if (message->type == MESSAGE_FEED) {
		*message = forgery->message;
		forgery->n_announced++;
	}
	return true;
}

/* n3 is one of n4's three --peer, and answers a second before the others. */
static void greet_first(struct world *world)
{
	struct forgery forgery;

	forge(world, 3, true, &forgery);
	liar_rewrite(nth(world, 3), pose_as_leader, &forgery);
	nth(world, 1)->frozen_until_ms = nth(world, 2)->frozen_until_ms = world->now_ms + 1000;
	start(world, 4);
	pass(world, 900);
	expect(world, forgery.n_announced > 0, "the liar was not first");
	expect_joined(world, 4);
	liar_rewrite(nth(world, 3), NULL, NULL);
	forgery_done(&forgery);
}

static void tell_member_greeted(struct world *world)
{
	world->same_peers = true;
	start_all(world);
	node_crash(world, nth(world, 4), false);
	node_boot(world, nth(world, 4));
	greet_first(world);
}

static bool drop_a_row(struct world *world, struct node *liar, const struct node *to,
		       struct message *message, void *context)
{
	unsigned *n_announced = context;

	(void)liar;
	if (to == nth(world, 4) && message->type == MESSAGE_FEED && message->feed.rows.n_peers) {
		message->feed.rows.n_peers--;
		++*n_announced;
	}
	return true;
}

static void cut_off(struct world *world, bool cut)
{
	net_cut(world, 0, 3, cut);
	net_cut(world, 1, 3, cut);
}

/* For a while n4 hears the liar alone. */
static void tell_spoilt_rows(struct world *world)
{
	unsigned n_announced = 0;

	start_all(world);
	liar_rewrite(nth(world, 3), drop_a_row, &n_announced);
	cut_off(world, true);
	expect_grant(world, 2);
	pass(world, 5000);
	expect(world, n_announced >= 2, "the liar has spoilt no rows");
	expect(world, view_of(world, 4)->version < view_of(world, 1)->version,
	       "n4 has taken the spoilt rows");
	liar_rewrite(nth(world, 3), NULL, NULL);
	cut_off(world, false);
	pass(world, 15000);
	expect(world, view_of(world, 4)->version == view_of(world, 1)->version, "n4 stays behind");
}

static bool boast(struct world *world, struct node *liar, const struct node *to,
		  struct message *message, void *context)
{
	(void)world, (void)liar, (void)to, (void)context;
	if (message->type == MESSAGE_HELLO)
		message->hello.ledger_version = UINT64_MAX;
	if (message->type == MESSAGE_PING)
		message->ping.ledger_version = UINT64_MAX;
	return message->type != MESSAGE_FEED;
}

static void tell_boast(struct world *world)
{
	start_all(world);
	liar_rewrite(nth(world, 3), boast, NULL);
	pass(world, 20000);
	reboot(world, 4);
	expect_serves(world, 4, 15000);
	expect_grant(world, 4);
}

static void tell_command_flood(struct world *world)
{
	struct message message = { .type = MESSAGE_COMMAND };
	uint64_t before;

	start_all(world);
	before = view_of(world, 1)->version;
	message.command =
		(struct command){ .uid = nth(world, 3)->uid, .seq = 10, .op = COMMAND_RELEASE };
	/* Its honest core would see these commands in the ledger, and attach again. */
	nth(world, 3)->frozen_until_ms = world->now_ms + 14000;
	for (int i = 0; i < 1050; i++, message.command.seq++) {
		(void)liar_send(world, nth(world, 3), nth(world, 1), &message);
		pass(world, 10);
	}
	expect(world, view_of(world, 1)->version == before + 8 + 10,
	       "the flood did not make 8 versions and one a second");
	message.command.uid = nth(world, 2)->uid;
	message.command.op = COMMAND_LEAVE;
	(void)liar_send(world, nth(world, 3), nth(world, 1), &message);
	pass(world, 3000);
	expect(world, view_of(world, 1)->version == before + 18, "the liar has left in n2's name");
}

const struct story ledger_liars[] = {
	{ "a-forged-ledger", "no node shows it, and the leader goes on", 4, tell_forged_version },
	{ "a-liar-greets-after-a-reboot", "the key in node.log decides", 4, tell_member_greeted },
	{ "a-relay-that-drops-rows", "its neighbour waits for an honest one", 4, tell_spoilt_rows },
	{ "a-boasted-version", "it delays no other neighbour's ledger", 4, tell_boast },
	{ "a-flood-of-commands", "one a second acts, and none for another node", 3,
	  tell_command_flood },
	{ 0 },
};
