/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Both tables of protocol.md 3.3, row by row. n1 is the leader, n2 stands by, n3 gives the cause
 * for a command; n4 is a spare machine. Each row runs in a world of its own for each manner of
 * delivery, and must leave the same ledger. Then all commands that were ever sent come again,
 * before and after a restart of the leader, and must change nothing.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/vec.h"
#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "leader_faults.h"
#include "script.h"

enum manner { ONCE, TWICE, LATE, KILLED_WRITING, KILLED_STORED, MANNER_COUNT };

struct row {
	const char *name;
	void (*cause)(struct world *world);
	const char *effect; /* as expect_effect() says it */
	bool typed;         /* at the leader: a repetition is typed again */
	bool shared;
	void (*prepare)(struct world *world);
	int64_t extra_ms;
};

struct tap {
	enum manner manner;
	int64_t late_until_ms;
	size_t n, cap;
	struct message *sent; /* owned; each command once */
	unsigned n_replies, n_sessions;
};

static const struct chosen *stored(const struct world *world)
{
	return checker_chosen(world->checker);
}

/* ---- causes */

static void add_pods(struct world *world)
{
	for (char pod[] = "p00"; pod[1] < '6'; pod[1]++)
		for (pod[2] = '0'; pod[2] <= '9'; pod[2]++)
			add(world, 3, pod);
}

static void del_pods(struct world *world)
{
	for (char pod[] = "p00"; pod[1] < '6'; pod[1]++)
		for (pod[2] = '0'; pod[2] <= '9'; pod[2]++)
			del(world, 3, pod);
}

static void ask_leave(struct world *world)
{
	work_ask(world, nth(world, 3), REQUEST_LEAVE);
}

static void restart_agent(struct world *world, struct node *node)
{
	node_kill(world, node, "killed with -9");
	node_start(world, node);
}

static void restart_n3(struct world *world)
{
	restart_agent(world, nth(world, 3));
}

static void power_off_n3(struct world *world)
{
	node_crash(world, nth(world, 3), false);
}

static void power_on_n3(struct world *world)
{
	node_boot(world, nth(world, 3));
	start(world, 3);
}

static void type_at_n1(struct world *world, struct request request)
{
	node_feed(world, nth(world, 1),
		  &(struct event){ .type = EVENT_REQUEST, .request = &request });
}

static void forget_n3(struct world *world)
{
	forget(world, 3);
}

static void revoke_n3(struct world *world)
{
	world->withholds_token = true;
	forget(world, 3);
}

static void move_ledger(struct world *world)
{
	struct leader_request move = { .successor = "n2" };

	type_at_n1(world, (struct request){ .type = REQUEST_LEADER, .leader = move });
}

static void grow_range(struct world *world)
{
	type_at_n1(world, (struct request){ .type = REQUEST_RANGE, .range = world->range });
}

static void limit_blocks(struct world *world)
{
	set_for_all(world, SETTING_MAX_BLOCKS, 3);
}

static void add_exact(struct world *world)
{
	work_add_exact(world, nth(world, 3), "exact", free_address(world));
}

static void lose_n3(struct world *world)
{
	power_off_n3(world);
	forget_n3(world);
}

static void steal_n3(struct world *world)
{
	power_off_n3(world);
	revoke_n3(world);
}

static void start_n4(struct world *world)
{
	start(world, 4);
}

static void rename_n3(struct world *world)
{
	nth(world, 3)->name[0] = 'm';
	restart_n3(world);
}

static void claim_name(struct world *world)
{
	memcpy(nth(world, 4)->name, "n3", 3);
	start(world, 4);
}

static void lose_disk(struct world *world)
{
	static const struct disk empty;

	node_new_identity(world, nth(world, 3));
	disk_copy(&nth(world, 3)->disk, &empty);
	power_on_n3(world);
}

static void replace_n3(struct world *world)
{
	node_move(world, nth(world, 3), nth(world, 3)->ip + 256);
	lose_disk(world);
}

static void boot_elsewhere(struct world *world)
{
	node_move(world, nth(world, 3), nth(world, 3)->ip + 256);
	power_on_n3(world);
}

/* Both ask at once: an agent that sees its rival in the ledger sends no ATTACH. */
static void start_with_one_mac(struct world *world)
{
	lose_disk(world);
	nth(world, 4)->uid = nth(world, 3)->uid;
	nth(world, 4)->uid.b[15]++;
	nth(world, 4)->has_made_up_uid = true;
	start(world, 4);
}

static const struct row command_rows[] = {
	{ "ACQUIRE", add_pods, "owned+1 " },
	{ "ACQUIRE, shared store", add_pods, "owned+1 ", .shared = true },
	{ "ACQUIRE of one block", add_exact, "owned+1 " },
	{ "RANGE", grow_range, "blocks+8 ", true },
	{ "SET", limit_blocks, "limit+3 " },
	{ "RELEASE, EXPIRE", del_pods, "owned-1 ", .prepare = add_pods, .extra_ms = 720000 },
	{ "LEAVE, EXPIRE", ask_leave, "attached-1 owned-1 " },
	{ "RECLAIM", forget_n3, "attached-1 owned-1 cooling+1 ", true, .prepare = power_off_n3 },
	{ "RECLAIM, and no new token", revoke_n3, "attached-1 owned-1 cooling+1 tokens-1 ", true,
	  .prepare = power_off_n3 },
	{ "LEADER", move_ledger, "leader+1 ", true },
	{ 0 },
};

static const struct row attach_rows[] = {
	{ "its token is revoked", power_on_n3, "", .prepare = steal_n3 },
	{ "MAC is another row's", start_with_one_mac, "sessions+1 attached+1 owned+1 ",
	  .prepare = lose_n3 },
	{ "no row", start_n4, "sessions+1 attached+1 owned+1 " },
	{ "no row, token", start_n4, "sessions+1 attached+1 owned+1 ", .shared = true },
	{ "LEFT", restart_n3, "sessions+1 attached+1 owned+1 cooling-1 ", .prepare = ask_leave },
	{ "FENCED", power_on_n3, "sessions+1 attached+1 owned+1 ", .prepare = lose_n3 },
	{ "a new name", rename_n3, "" },
	{ "a new address", boot_elsewhere, "", .prepare = power_off_n3 },
	{ "the name's holder runs", claim_name, "" },
	{ "the name's holder is silent", claim_name, "sessions+1 attached+1 owned+1 ",
	  .prepare = power_off_n3 },
	{ "at the holder's address", lose_disk, "sessions+1 attached+1 owned+1 ",
	  .prepare = power_off_n3 },
	{ "token, elsewhere", replace_n3, "sessions+1 attached+1 owned+1 ", .shared = true,
	  .prepare = power_off_n3 },
	{ 0 },
};

/* ---- delivery */

static bool is_same_command(const struct command *a, const struct command *b)
{
	return uid_eq(&a->uid, &b->uid) && a->op == b->op && a->seq == b->seq;
}

static bool tap_message(struct world *world, struct node *from, const struct node *to,
			struct message *message, void *context)
{
	struct tap *tap = context;
	size_t at = 0;

	tap->n_replies += message->type == MESSAGE_REPLY && message->reply.outcome != OUTCOME_BUSY;
	if (message->type != MESSAGE_COMMAND)
		return true;
	while (at < tap->n && !is_same_command(&tap->sent[at].command, &message->command))
		at++;
	if (at == tap->n) {
		tap->sent = vec_reserve(tap->sent, &tap->cap, tap->n + 1, sizeof(*message));
		tap->sent[tap->n++] = *message;
		tap->late_until_ms = world->now_ms + 2500;
	}
	if (tap->manner == TWICE)
		liar_send(world, from, to, message);
	from->liar.lies = false; /* the checker still judges it */
	return tap->manner != LATE || world->now_ms >= tap->late_until_ms;
}

static void replay_commands(struct world *world, struct tap *tap)
{
	uint64_t version = stored(world)->value.version;
	unsigned n_replies = tap->n_replies;

	for (size_t i = 0; i < tap->n; i++) {
		struct node *from = node_by_uid(world, &tap->sent[i].command.uid);

		if (from && from != leader_of(world))
			liar_send(world, from, leader_of(world), &tap->sent[i]);
		pass(world, 1100); /* the leader's rate */
	}
	if (stored(world)->value.version != version || tap->n_replies == n_replies)
		world_violation(world, "story", "old commands act again, or none was judged");
}

static void watch_leader(struct world *world, const struct row *row, struct tap *tap)
{
	const struct chosen_value *value = &stored(world)->value;
	uint64_t version = value->version;
	bool kills = tap->manner >= KILLED_WRITING;

	for (int64_t ms = 0; ms < 80000 + row->extra_ms && !world->failed; ms++) {
		if (row->typed && (ms == 20000 || (ms == 0 && tap->manner == TWICE)))
			row->cause(world);
		if (kills &&
		    (tap->manner == KILLED_STORED
			     ? value->version != version
			     : ledger_writer_is_writing(leader_of(world)->core->node.writer))) {
			restart_agent(world, row->shared ? leader_of(world) : nth(world, 1));
			kills = false;
		}
		for (size_t i = 0; i < value->n_peers; i++)
			tap->n_sessions += value->peers[i].epoch > version;
		version = value->version;
		pass(world, 1);
	}
	if (kills && row->effect[0])
		world_violation(world, "story", "the leader was never killed");
}

/* ---- judging */

static const char *const figure_names[] = { "sessions", "attached", "owned",  "cooling",
					    "tokens",   "leader",   "blocks", "limit" };

struct figures {
	int64_t of[ARRAY_SIZE(figure_names)];
};

static struct figures take_figures(struct world *world, const struct tap *tap)
{
	const struct chosen_value *value = &stored(world)->value;
	int64_t n_attached = 0;

	for (size_t i = 0; i < value->n_peers; i++)
		n_attached += value->peers[i].status == PEER_ATTACHED;
	return (struct figures){
		{ tap->n_sessions, n_attached, chosen_count(stored(world), BLOCK_OWNED),
		  chosen_count(stored(world), BLOCK_COOLING), (int64_t)value->config.n_tokens,
		  world->climate.shared ? 0 : leader_of(world)->index, value->n_blocks,
		  value->config.max_blocks }
	};
}

static void expect_effect(struct world *world, struct figures before, struct figures after,
			  const char *expected)
{
	char found[256] = "";

	for (size_t i = 0; i < ARRAY_SIZE(after.of); i++)
		if (after.of[i] != before.of[i])
			snprintf(found + strlen(found), 32, "%.10s%+d ", figure_names[i],
				 (int)(after.of[i] - before.of[i]));
	if (strcmp(found, expected) != 0)
		world_violation(world, "story", "the effect is '%s', not '%s'", found, expected);
}

static void play_command(struct world *world, const struct row *row, enum manner manner)
{
	struct tap tap = { 0 };
	struct figures before;

	world->same_peers = true;
	world->climate.doublings = 1;
	world->climate.shared = row->shared;
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		nth(world, n)->liar = (struct liar){ .rewrite = tap_message, .context = &tap };
	for (uint32_t n = 1; n <= 3; n++) {
		start(world, n);
		pass(world, row->shared && n == 1 ? 45000 : 3000);
	}
	if (row->prepare)
		row->prepare(world);
	pass(world, 15000);
	before = take_figures(world, &tap);
	tap.manner = manner;
	row->cause(world);
	watch_leader(world, row, &tap);
	expect_effect(world, before, take_figures(world, &tap), row->effect);
	tap.manner = ONCE;
	replay_commands(world, &tap);
	restart_agent(world, leader_of(world));
	pass(world, 25000);
	replay_commands(world, &tap);
	free(tap.sent);
}

static void play_table(struct world *outer, const struct row *row)
{
	for (; row->name; row++)
		for (enum manner manner = ONCE; manner < MANNER_COUNT; manner++) {
			struct world *world = world_new(&outer->options);

			play_command(world, row, manner);
			if (world->failed) {
				printf("%s, manner %d: %s\n", row->name, manner, world->violation);
				world_violation(outer, world->broken_rule, "row '%s'", row->name);
			}
			world_free(world);
		}
}

static void tell_commands(struct world *world)
{
	play_table(world, command_rows);
}

static void tell_attaches(struct world *world)
{
	play_table(world, attach_rows);
}

const struct story commands[] = {
	{ "each-command", "it acts once, however it arrives", 4, tell_commands },
	{ "each-attach", "the same for each row of the second table", 4, tell_attaches },
	{ 0 },
};
