/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How slices spread, also past an insider (protocol.md 2.14). The stories write pods straight into
 * a core's slice, at addresses that no ADD reaches here.
 */
#include <stdio.h>

#include "core/private.h"
#include "network.h"
#include "script.h"

enum { WITNESS = 1, VICTIM = 2, RELAY = 3, LIAR = 4, FIRST = 10 };

static uint32_t block_of(struct world *world, uint32_t n)
{
	const struct core *core = nth(world, n)->core;

	return nexthops_first_of(&core->route.forwarding.nexthops, &core->node.settings.uid);
}

/* app NULL: the pod goes. */
static void set_pod(struct world *world, uint32_t n, uint32_t offset, const char *app)
{
	struct core *core = nth(world, n)->core;
	const struct held_identity *kind = NULL;
	struct arena arena;

	arena_init(&arena, ARENA_UNLIMITED);
	if (app)
		kind = identity_hold(core->policy.policies,
				     identity_pack(
					     &(struct pod_identity){
						     "shop", { 1, &(struct label){ "app", app } } },
					     &arena));
	slices_set_own(&core->policy, slices_base(&core->policy, block_of(world, n)) + offset, app,
		       kind);
	identity_release(core->policy.policies, kind);
	arena_done(&arena);
	node_feed(world, nth(world, n), &(struct event){ .type = EVENT_TIME });
}

/* "-": no pod, or no labels. */
static const char *app_seen_by(struct world *world, uint32_t n, uint32_t owner, uint32_t offset)
{
	const struct slice *slice = slices_at(&nth(world, n)->core->policy, block_of(world, owner));
	const struct slice_pod *pod = slice_pod_at(slice, offset);

	return pod && pod->identity ? identity_label(pod->identity, "app") : "-";
}

static void expect_app(struct world *world, uint32_t owner, uint32_t offset, const char *app)
{
	for (uint32_t n = 1; n <= world->n_nodes && !world->failed; n++)
		if (nth(world, n)->core && strcmp(app_seen_by(world, n, owner, offset), app) != 0)
			world_violation(world, "slices", "n%u takes pod %u of n%u for %s, not %s",
					n, offset, owner, app_seen_by(world, n, owner, offset),
					app);
}

static void begin_story(struct world *world)
{
	world->climate.pod_slices = 1;
	start_all(world);
	pass(world, 10000);
	set_pod(world, VICTIM, FIRST, "web");
	pass(world, 100);
	expect_app(world, VICTIM, FIRST, "web");
}

/* ---- among honest nodes */

/* Each pod has a kind of its own. No pace and no tick may hold one up. */
static void tell_burst(struct world *world)
{
	char app[32];

	begin_story(world);
	for (uint32_t i = 1; i <= 40; i++) {
		snprintf(app, sizeof(app), "job-%u", i);
		set_pod(world, VICTIM, FIRST + i, app);
		pass(world, 5);
	}
	pass(world, 25);
	for (uint32_t i = 1; i <= 40; i++) {
		snprintf(app, sizeof(app), "job-%u", i);
		expect_app(world, VICTIM, FIRST + i, app);
	}
}

static void tell_partition(struct world *world)
{
	begin_story(world);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		if (n != VICTIM)
			cut_pair(world, VICTIM, n);
	pass(world, 40000);
	expect_app(world, VICTIM, FIRST, "web");
	set_pod(world, VICTIM, FIRST, NULL);
	set_pod(world, VICTIM, FIRST + 1, "db");
	set_pod(world, RELAY, FIRST, "job");
	net_mend_all(world);
	pass(world, 15000);
	expect_app(world, VICTIM, FIRST, "-");
	expect_app(world, VICTIM, FIRST + 1, "db");
	expect_app(world, RELAY, FIRST, "job");
}

static bool count_entries(struct world *world, struct node *from, const struct node *to,
			  struct message *message, void *context)
{
	const struct slice_batch *batch = &message->slices;
	size_t *counts = context;

	(void)from;
	if (message->type != MESSAGE_SLICES || to != nth(world, RELAY))
		return true;
	for (size_t i = 0; i < batch->n_slices; i++)
		counts[0] += (size_t)__builtin_popcountll(batch->slices[i].given);
	counts[1] += batch->n_identities;
	return true;
}

static void tell_restart(struct world *world)
{
	enum { PODS = 20 };
	static size_t counts[2];
	char app[32];

	world->climate.pod_slices = 1;
	start_all(world);
	pass(world, 10000);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		for (uint32_t i = 0; n != RELAY && i < PODS; i++) {
			snprintf(app, sizeof(app), "app-%u", i);
			set_pod(world, n, FIRST + i, app);
		}
	pass(world, 1000);
	counts[0] = counts[1] = 0;
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		liar_rewrite(nth(world, n), count_entries, counts);
	node_kill(world, nth(world, RELAY), "the story");
	start(world, RELAY);
	expect(world, slices_missing(&nth(world, RELAY)->core->policy),
	       "nothing is missing at the start");
	pass(world, 1000);
	expect(world, !slices_missing(&nth(world, RELAY)->core->policy),
	       "a slice is missing after 1 s");
	pass(world, 20000);
	expect_app(world, VICTIM, FIRST, "app-0");
	if (counts[0] != PODS * (world->n_nodes - 1) || counts[1] != PODS)
		world_violation(world, "quiet", "the restarted agent got %zu pods and %zu kinds",
				counts[0], counts[1]);
}

static bool count_copies(struct world *world, struct node *from, const struct node *to,
			 struct message *message, void *context)
{
	(void)world, (void)from, (void)to;
	if (message->type == MESSAGE_SLICES)
		*(size_t *)context += message->slices.n_slices;
	return true;
}

/* Each node starts a pod. Returns the number of slices that this sends. */
static size_t start_pods(struct world *world, uint32_t offset)
{
	size_t copies = 0;

	for (uint32_t n = 1; n <= world->n_nodes; n++)
		liar_rewrite(nth(world, n), count_copies, &copies);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		set_pod(world, n, offset, "web");
	pass(world, 100);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		liar_rewrite(nth(world, n), NULL, NULL);
	return copies;
}

static void expect_no_slices(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect(world, nth(world, n)->core->policy.slices->n == 0, "a node keeps a slice");
}

static void tell_demand(struct world *world)
{
	start_all(world);
	pass(world, 10000);
	for (uint32_t round = 0; round < 2; round++) {
		expect(world, start_pods(world, FIRST + round) == 0, "a slice spreads unasked");
		nth(world, WITNESS)->core->node.settings.names = true;
		node_feed(world, nth(world, WITNESS), &(struct event){ .type = EVENT_TIME });
		pass(world, 200);
		expect_app(world, VICTIM, FIRST + round, "web");
		pass(world, 2 * SLICES_DEMAND_MS);
		expect_app(world, VICTIM, FIRST + round, "web");
		nth(world, WITNESS)->core->node.settings.names = false;
		pass(world, SLICES_DEMAND_MS + 5000);
		expect_no_slices(world);
	}
}

static void expect_one_copy(struct world *world, uint32_t offset)
{
	size_t copies = start_pods(world, offset), least = world->n_nodes * (world->n_nodes - 1);

	if (copies > least + least / 10)
		world_violation(world, "quiet", "%zu copies, where %zu would do", copies, least);
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		expect_app(world, n, offset, "web");
}

/* The root is among the nodes that are killed. */
static void tell_tree(struct world *world)
{
	world->climate.pod_slices = 1;
	start_all(world);
	pass(world, 15000);
	expect_no_slices(world);
	expect(world, !slices_missing(&nth(world, 1)->core->policy),
	       "a joiner's record is not enough");
	for (uint32_t n = 1; n <= world->n_nodes && !world->failed; n++) {
		uint32_t owner = n % world->n_nodes + 1;

		expect_one_copy(world, FIRST + n);
		node_kill(world, nth(world, n), "the story");
		pass(world, 300);
		set_pod(world, owner, FIRST, "db");
		pass(world, 100);
		expect_app(world, owner, FIRST, "db");
		start(world, n);
		pass(world, 30000);
	}
}

/* ---- with a liar */

static bool drop_kinds(struct world *world, struct node *liar, const struct node *to,
		       struct message *message, void *context)
{
	(void)world, (void)liar, (void)to, (void)context;
	if (message->type == MESSAGE_SLICES)
		message->slices.n_identities = 0;
	return message->type != MESSAGE_SLICES || !message->slices.page;
}

static void tell_withheld_kinds(struct world *world)
{
	begin_story(world);
	liar_rewrite(nth(world, LIAR), drop_kinds, NULL);
	cut_pair(world, VICTIM, WITNESS);
	pass(world, CONN_DEAD_MS);
	set_pod(world, VICTIM, FIRST, "db");
	pass(world, CONN_PING_MS + 500);
	expect_app(world, VICTIM, FIRST, "db");
}

/* The liar signs; `head` says as whom. Returns the number of links that carried it. */
static uint32_t send_slice(struct world *world, uint32_t to, struct slice_head head,
			   const char *name)
{
	struct sign_key key = identity_sign_key(&nth(world, LIAR)->identity);
	struct slice_draft draft = { .at[FIRST].name = name };
	struct statement statement;
	struct slice_update update;

	head.version++;
	head.used = offset_bit(FIRST);
	head.hash = slice_hash(head.used, &draft);
	slice_statement(&head, &nth(world, LIAR)->core->node.cluster, &statement);
	head.signature = sign_statement(&key, &statement);
	update = (struct slice_update){ head, head.used, &draft.at[FIRST] };
	return liar_send(world, nth(world, LIAR), nth(world, to),
			 &(struct message){ .type = MESSAGE_SLICES, .slices = { 1, 0, &update } });
}

static struct slice_head head_at(struct world *world, uint32_t n, uint32_t owner)
{
	const struct slice *slice = slices_at(&nth(world, n)->core->policy, block_of(world, owner));

	expect(world, slice != NULL, "a slice is missing");
	return slice ? slice->head : (struct slice_head){ .owner = nth(world, owner)->uid };
}

uint32_t claim_block(struct world *world, uint32_t to, uint32_t owner)
{
	struct slice_head head = head_at(world, to, owner);

	head.owner = nth(world, LIAR)->uid;
	return send_slice(world, to, head, "admin");
}

static void tell_foreign_block(struct world *world)
{
	struct slice_head head;

	begin_story(world);
	expect(world, claim_block(world, RELAY, VICTIM) == 1, "the liar has no connection");
	pass(world, 1000);
	expect_app(world, VICTIM, FIRST, "web");
	head = head_at(world, RELAY, VICTIM);
	expect(world, send_slice(world, RELAY, head, "admin") == 1, "the liar has no connection");
	pass(world, 30000);
	expect_app(world, VICTIM, FIRST, "web");
	expect(world, send_slice(world, RELAY, head, "admin") == 0,
	       "the forger has a connection again");
}

static void tell_replay(struct world *world)
{
	struct slice_entry entry = { .name = "web" };
	struct slice_update old = { .given = offset_bit(FIRST), .entries = &entry };
	const struct slice_pod *pod;

	begin_story(world);
	pod = slice_pod_at(slices_at(&nth(world, LIAR)->core->policy, block_of(world, VICTIM)),
			   FIRST);
	if (!pod)
		return;
	old.head = head_at(world, LIAR, VICTIM);
	entry.identity = pod->entry.identity;
	set_pod(world, VICTIM, FIRST + 1, "web");
	set_pod(world, VICTIM, FIRST, NULL);
	pass(world, SLICES_END_MS + 100);
	for (int i = 0; i < 100; i++) {
		liar_send(world, nth(world, LIAR), NULL,
			  &(struct message){ .type = MESSAGE_SLICES, .slices = { 1, 0, &old } });
		pass(world, 3);
		expect_app(world, VICTIM, FIRST, "-");
	}
}

static bool drop_slices(struct world *world, struct node *liar, const struct node *to,
			struct message *message, void *context)
{
	(void)world, (void)liar, (void)to, (void)context;
	return message->type < MESSAGE_SLICES;
}

static void tell_mute_relay(struct world *world)
{
	begin_story(world);
	for (uint32_t n = 1; n <= world->n_nodes; n++) {
		uint32_t owner = n % world->n_nodes + 1;

		liar_rewrite(nth(world, n), drop_slices, NULL);
		set_pod(world, owner, FIRST + n, "db");
		pass(world, CONN_PING_MS + 500);
		expect_app(world, owner, FIRST + n, "db");
		liar_rewrite(nth(world, n), NULL, NULL);
		pass(world, 10000);
	}
}

static void tell_flood(struct world *world)
{
	unsigned n_changes = 0;
	char name[32];

	begin_story(world);
	set_pod(world, LIAR, FIRST, "job");
	pass(world, 100);
	liar_rewrite(nth(world, LIAR), drop_slices, NULL);
	cut_pair(world, LIAR, WITNESS);
	cut_pair(world, LIAR, VICTIM);
	pass(world, CONN_DEAD_MS); /* The tree now avoids the cuts. */
	for (int i = 0; i < 500 && !world->failed; i++) {
		uint64_t version = head_at(world, WITNESS, LIAR).version;

		snprintf(name, sizeof(name), "pod-%d", i);
		send_slice(world, RELAY, head_at(world, RELAY, LIAR), name);
		pass(world, 10);
		n_changes += head_at(world, WITNESS, LIAR).version != version;
	}
	if (n_changes < 100 || n_changes > SLICES_BURST + 100 + 4)
		world_violation(world, "quiet", "%u of 500 slices in 5 s are passed on", n_changes);
}

const struct story slice_stories[] = {
	{ "forty-new-pods", "all nodes know each within 30 ms", 12, tell_burst },
	{ "slices-across-a-cut", "a node that is down keeps its slice; healing brings the changes",
	  4, tell_partition },
	{ "slices-after-a-kill", "the agent gets each pod and each kind once", 12, tell_restart },
	{ "slices-on-demand", "they spread while one node needs them, and only then", 8,
	  tell_demand },
	{ "one-copy-of-a-slice", "a join sends none, and the tree survives each death", 9,
	  tell_tree },
	{ "a-mute-relay", "lazy connections bring the slice with their next PING", 8,
	  tell_mute_relay },
	{ "withheld-kinds", "another neighbour brings them", 4, tell_withheld_kinds },
	{ "a-slice-of-a-foreign-block", "no node keeps it, and a forger loses its connection", 4,
	  tell_foreign_block },
	{ "a-replayed-slice", "a pod that has gone does not return", 4, tell_replay },
	{ "a-flood-of-slices", "about 20 a second are passed on", 4, tell_flood },
	{ 0 },
};
