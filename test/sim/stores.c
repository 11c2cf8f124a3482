/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger in the API server: the rows of protocol.md 3.11 that name it, and its first start. */
#include <stdio.h>

#include "api.h"
#include "api_faults.h"
#include "checker.h"
#include "core/private.h"
#include "inspect.h"
#include "network.h"
#include "random.h"
#include "script.h"
#include "traffic.h"

enum { NEXT_LEADER_MS = 30000, POLL_MS = 100 };

static void expect_that(struct world *world, bool holds, const char *otherwise)
{
	if (!holds)
		world_violation(world, "story", "%s", otherwise);
}

static const struct ledger *stored(const struct world *world)
{
	return &world->api->ledger.value;
}

static void await_ready(struct world *world, uint32_t first, uint32_t last, int64_t ms)
{
	for (uint32_t n = first; n <= last; n++)
		for (; !world->failed && !core_ready(nth(world, n)->core); ms -= POLL_MS) {
			if (ms <= 0)
				world_violation(world, "story", "n%u is not ready in time", n);
			pass(world, POLL_MS);
		}
}

static void create_nodes(struct world *world, uint32_t first, uint32_t last)
{
	for (uint32_t n = first; n <= last; n++) {
		world->api->nodes[n - 1].deleted = false;
		start(world, n);
	}
}

static void join_node(struct world *world, uint32_t n, int64_t within_ms)
{
	create_nodes(world, n, n);
	await_ready(world, n, n, within_ms);
	expect_joined(world, n);
}

static void remove_node(struct world *world, uint32_t n)
{
	node_crash(world, nth(world, n), false);
	world->api->nodes[n - 1].deleted = true;
}

/* n1 is the leader. The first 50 have a pod; the other nodes do not exist yet. */
static void begin_with(struct world *world, uint32_t nodes)
{
	world->climate.shared = true;
	for (uint32_t i = 0; i < world->n_nodes; i++)
		world->api->nodes[i].deleted = true;
	for (uint32_t n = 1; n <= nodes && n <= WORLD_SMALL; n++)
		join_node(world, n, 3000);
	create_nodes(world, WORLD_SMALL + 1, nodes);
	await_ready(world, WORLD_SMALL + 1, nodes, 30000);
}

static void cut_off(struct world *world, uint32_t n, bool cut)
{
	for (uint32_t i = 0; i < world->n_nodes; i++) {
		net_cut(world, n - 1, i, cut);
		net_cut(world, i, n - 1, cut);
	}
}

static void kill_agents(struct world *world)
{
	for (uint32_t n = 1; n <= world->n_nodes; n++)
		node_kill(world, nth(world, n), "killed with -9");
}

/* n1 is the leader. */
static void pass_two_terms(struct world *world)
{
	for (int i = 0; i < 2; i++) {
		node_stop(world, nth(world, 1));
		start(world, 1);
		pass(world, 15000);
	}
}

/* ---- the first start, and the next leader */

static void tell_first_start(struct world *world)
{
	const uint64_t *calls = world->api->n_calls;

	world->climate.shared = true;
	world->api->write_ms = 74;
	create_nodes(world, 1, world->n_nodes);
	await_ready(world, 1, world->n_nodes, 10000);
	pass(world, 30000);
	expect_agreement(world);
	memset(world->api->n_calls, 0, sizeof(world->api->n_calls));
	pass(world, 60000);
	world_say(world, 0, "reads in a minute: %u of the Lease, %u of the head",
		  (unsigned)calls[CALL_READ_LEASE], (unsigned)calls[CALL_READ_HEAD]);
	expect_that(world,
		    calls[CALL_READ_LEASE] + calls[CALL_READ_HEAD] < 60 * 8 &&
			    calls[CALL_READ_LEDGER] + calls[CALL_WRITE_LEDGER] == 0,
		    "an idle cluster loads the API server");
	expect_that(world, stored(world)->config.term == 1, "the leader has changed");
}

static void tell_leader_dies(struct world *world)
{
	begin_with(world, world->n_nodes - 1);
	node_crash(world, nth(world, 1), false);
	pass(world, 10000);
	expect_that(world, stored(world)->config.term == 1, "the Lease was taken early");
	join_node(world, world->n_nodes, NEXT_LEADER_MS - 10000);
	node_boot(world, nth(world, 1));
	join_node(world, 1, 5000);
	expect_agreement(world);
}

/* The worst moment: the Lease has just been renewed. */
static void crash_leader(struct world *world)
{
	uint64_t revision = world->api->lease.revision;

	while (!world->failed && world->api->lease.revision == revision)
		pass(world, POLL_MS);
	node_crash(world, nth(world, 1), false);
}

static void expect_term_between(struct world *world, int64_t least_ms, int64_t most_ms)
{
	pass(world, least_ms);
	expect_that(world, stored(world)->config.term == 1, "the members were not heard");
	pass(world, most_ms - least_ms);
	expect_that(world, stored(world)->config.term == 2, "the next leader is late");
}

static void tell_survivors(struct world *world)
{
	begin_with(world, 3);
	crash_leader(world);
	expect_term_between(world, LEASE_DURATION_MS, 20000);
}

static void tell_lone_survivor(struct world *world)
{
	begin_with(world, 2);
	crash_leader(world);
	expect_term_between(world, LEASE_DURATION_MS, 20000);
}

/* The Lease of a deleted Node is taken at once, so n2 has not listened for n3 yet. */
static void tell_survivor_takes_early(struct world *world)
{
	begin_with(world, 3);
	crash_leader(world);
	node_crash(world, nth(world, 3), false);
	api_deletes_node(world, nth(world, 1), &(struct step){ 0 });
	expect_term_between(world, CATCH_UP_LINKED_MS - 1000, 20000);
}

/* n2 sees that the store went back, so it waits in full for n3, which knows still more. */
static void tell_survivor_of_restore(struct world *world)
{
	begin_with(world, 1);
	api_backup(world);
	join_node(world, 2, 3000);
	cut_off(world, 2, true);
	join_node(world, 3, 5000);
	crash_leader(world);
	api_restore(world);
	world->api->nodes[2].cut = true;
	pass(world, NEXT_LEADER_MS);
	cut_off(world, 2, false);
	expect_term_between(world, 0, NEXT_LEADER_MS);
	expect_that(world, stored(world)->n_attached == 3, "rows are lost");
}

static void tell_leader_restarts(struct world *world)
{
	begin_with(world, 3);
	node_stop(world, nth(world, 1));
	start(world, 1);
	join_node(world, 4, 6000);
}

static void tell_leader_leaves(struct world *world)
{
	begin_with(world, 0);
	for (uint32_t n = 1; n <= 3; n++) {
		create_nodes(world, n, n);
		pass(world, 2000);
	}
	work_ask(world, nth(world, 1), REQUEST_LEAVE);
	pass(world, NEXT_LEADER_MS);
	expect_that(world, nth(world, 1)->left && stored(world)->config.term == 2, "n1 has stayed");
	join_node(world, 4, 3000);
}

static void tell_leader_cut_off(struct world *world)
{
	begin_with(world, 3);
	cut_off(world, 1, true);
	join_node(world, 4, CONN_DEAD_MS + LEASE_HIDDEN_MS + NEXT_LEADER_MS);
	pass(world, 120000);
	cut_off(world, 1, false);
	expect_agreement(world);
	expect_that(world, stored(world)->config.term == 2, "the Lease went back and forth");
}

static void tell_disk_fails(struct world *world)
{
	begin_with(world, 2);
	nth(world, 1)->disk.full_until_ms = world->now_ms + 4000;
	join_node(world, 3, 3000);
	nth(world, 1)->disk.stalled_until_ms = world->now_ms + 600000;
	pass(world, 4000);
	join_node(world, 4, LEASE_DURATION_MS + NEXT_LEADER_MS);
}

/* Only the store stands between them. */
static void tell_two_leaders(struct world *world)
{
	begin_with(world, 2);
	for (uint32_t i = 0; i < 4; i++)
		for (uint32_t j = 0; j < 4; j++)
			net_cut(world, i, j, i % 2 != j % 2);
	world->api->nodes[1].fooled = true;
	pass(world, 20000);
	create_nodes(world, 3, 4);
	await_ready(world, 3, 4, 180000);
	expect_joined(world, 3);
	expect_joined(world, 4);
	world->api->nodes[1].fooled = false;
	net_mend_all(world);
	pass(world, NEXT_LEADER_MS);
	expect_agreement(world);
}

/* The commands fall at different times between two renewals of the Lease. */
static void tell_command_takes_lease(struct world *world)
{
	begin_with(world, 3);
	for (uint32_t turn = 1; turn <= 6; turn++) {
		struct command set = { .op = COMMAND_SET, .set = { SETTING_MAX_BLOCKS, 8 + turn } };
		struct request request = { .type = REQUEST_COMMAND,
					   .client = TRAFFIC_CLIENT,
					   .command = &set };
		uint64_t term = stored(world)->config.term;

		node_feed(world, nth(world, 1 + turn % 3),
			  &(struct event){ .type = EVENT_REQUEST, .request = &request });
		for (int64_t ms = 0; ms < 10000 && stored(world)->config.term == term;
		     ms += POLL_MS)
			pass(world, POLL_MS);
		pass(world, 1000);
		for (uint32_t n = 1; n <= 3; n++)
			expect_that(world,
				    core_inspect_view(nth(world, n)->core)->config.term > term,
				    "a node does not follow the new leader");
		pass(world, 20000 + 700 * turn);
		expect_that(world, stored(world)->config.term == term + 1,
			    "the leaders take turns");
	}
}

static void tell_one_by_one(struct world *world)
{
	begin_with(world, 3);
	for (uint32_t n = 1; n <= 3; n++) {
		remove_node(world, n);
		join_node(world, n + 3, 10000);
	}
}

static void tell_all_at_once(struct world *world)
{
	begin_with(world, 2);
	remove_node(world, 1);
	remove_node(world, 2);
	pass(world, 3600000);
	create_nodes(world, 3, 4);
	await_ready(world, 3, 4, 4000);
	expect_that(world, stored(world)->n_attached == 4, "the old rows are lost");
}

/* ---- a store that fails */

static void tell_api_away(struct world *world)
{
	begin_with(world, 3);
	world->api->away = true;
	node_crash(world, nth(world, 3), false);
	node_boot(world, nth(world, 3));
	start(world, 3);
	pass(world, 600000);
	expect_joined(world, 1);
	expect_joined(world, 2);
	expect_that(world, !core_ready(nth(world, 3)->core), "n3 has attached without the store");
	world->api->away = false;
	world->api->nodes[0].cut = true; /* the leader is the last to get through */
	pass(world, 5000);
	world->api->nodes[0].cut = false;
	await_ready(world, 3, 3, 15000);
	expect_that(world, stored(world)->config.term == 1, "the outage has ended the term");
}

static void tell_writes_refused(struct world *world)
{
	begin_with(world, 3);
	pass(world, 5000);
	world->api->refuses_writes = true;
	for (uint32_t n = 1; n <= 3; n++)
		host_off(world, n);
	for (uint32_t n = 1; n <= 3; n++)
		host_on(world, n);
	await_ready(world, 1, 3, 15000);
	for (uint32_t n = 1; n <= 3; n++) {
		expect_joined(world, n);
		expect_route(world, n, n % 3 + 1);
	}
}

/* Only the store has the last version when the power fails. */
static void tell_store_alone_knows(struct world *world)
{
	begin_with(world, 2);
	pass(world, 5000);
	host_off(world, 2);
	expect_grant(world, 1);
	host_off(world, 1);
	world->api->refuses_writes = true;
	host_on(world, 2);
	expect_serves(world, 2, 15000);
}

static void tell_restored(struct world *world)
{
	begin_with(world, 2);
	api_backup(world);
	join_node(world, 3, 3000);
	api_restore(world);
	join_node(world, 4, 15000);
	expect_errors(world);
}

/* The next leader knows no more than the backup. */
static void tell_restored_under_newcomer(struct world *world)
{
	begin_with(world, 1);
	api_backup(world);
	join_node(world, 2, 3000);
	join_node(world, 3, 3000);
	remove_node(world, 1);
	world->api->nodes[1].cut = world->api->nodes[2].cut = true;
	api_restore(world);
	cut_off(world, 4, true);
	create_nodes(world, 4, 4);
	pass(world, 3000);
	cut_off(world, 4, false);
	await_ready(world, 4, 4, NEXT_LEADER_MS);
	expect_that(world, stored(world)->n_attached == 4, "rows are lost");
}

static void tell_deleted(struct world *world)
{
	begin_with(world, 3);
	api_delete_ledger(world);
	pass(world, 10000);
	expect_that(world, stored(world)->n_attached == 3, "the object is not back");
	expect_errors(world);
	join_node(world, 4, 3000);
}

/* As `kubectl delete -f` and `apply -f` do. Only the disk of n1 has the newest version. */
static void lose_store_and_agents(struct world *world)
{
	join_node(world, 3, 3000);
	kill_agents(world);
	api_restore(world);
	create_nodes(world, 2, 3);
	pass(world, 55000);
	start(world, 1);
	join_node(world, 4, NEXT_LEADER_MS);
	expect_agreement(world);
}

static void tell_deleted_with_agents(struct world *world)
{
	begin_with(world, 2);
	lose_store_and_agents(world);
}

static void tell_restored_with_agents(struct world *world)
{
	begin_with(world, 2);
	api_backup(world);
	lose_store_and_agents(world);
}

/* n2 sleeps with term 3 on its disk. The store goes back to term 1, and n3 continues with 2. */
static void tell_lost_terms(struct world *world)
{
	begin_with(world, 2);
	api_backup(world);
	pass_two_terms(world);
	remove_node(world, 1);
	node_kill(world, nth(world, 2), "killed with -9");
	api_restore(world);
	price_may_fork(world);
	join_node(world, 3, 2 * NEXT_LEADER_MS);
	start(world, 2);
	pass(world, ELECTION_RIVAL_MS + SHARED_STORE_MISSING_MS + 10000);
	expect_that(world,
		    stored(world)->n_attached == 3 &&
			    core_inspect_view(nth(world, 2)->core)->version ==
				    stored(world)->version,
		    "n2 stays behind, or n3 is lost");
}

/* n1 sleeps with a ledger of term 3. The store goes back to term 1, and n2 continues with 2. */
static void sleep_through_restore(struct world *world)
{
	begin_with(world, 1);
	api_backup(world);
	pass_two_terms(world);
	node_kill(world, nth(world, 1), "killed with -9");
	api_restore(world);
	price_may_fork(world);
	join_node(world, 2, 2 * NEXT_LEADER_MS);
}

static void expect_store_prevails(struct world *world)
{
	start(world, 1);
	pass(world, NEXT_LEADER_MS + SHARED_STORE_MISSING_MS + 10000);
	expect_errors(world); /* none says that the lost ledger is restored */
	expect_that(world, stored(world)->config.term == 4, "n1 has no term to follow");
	expect_joined(world, 1);
}

static void tell_sleeper_votes(struct world *world)
{
	sleep_through_restore(world);
	expect_store_prevails(world);
}

static void tell_sleeper_keeps(struct world *world)
{
	sleep_through_restore(world);
	join_node(world, 3, 15000);
	world->api->nodes[1].cut = world->api->nodes[2].cut = true;
	expect_store_prevails(world);
}

static void isolate(struct world *world, uint32_t first, uint32_t last, bool cut)
{
	for (uint32_t n = first; n <= last; n++) {
		cut_off(world, n, cut);
		world->api->nodes[n - 1].cut = cut;
	}
}

/* n1 and n2 have term 3, and n3 continues the restored store alone. */
static void sleep_in_pairs(struct world *world, bool barred)
{
	begin_with(world, 2);
	api_backup(world);
	pass_two_terms(world);
	isolate(world, 1, 2, true);
	api_restore(world);
	price_may_fork(world);
	join_node(world, 3, 2 * NEXT_LEADER_MS);
	world->api->nodes[0].barred = world->api->nodes[1].barred = barred;
	isolate(world, 1, 2, false);
	cut_off(world, 3, !barred);
	pass(world, 120000);
	cut_off(world, 3, false);
	expect_errors(world); /* none says that the lost ledger is restored */
	expect_that(world, stored(world)->config.term > 3, "the sleepers have no term to follow");
	pass(world, NEXT_LEADER_MS);
	expect_agreement(world);
}

static void tell_sleepers_vote(struct world *world)
{
	sleep_in_pairs(world, true);
}

static void tell_sleepers_keep(struct world *world)
{
	sleep_in_pairs(world, false);
}

/* n2 and n3 have term 3. The store goes back to term 1, and the new n4 gets the Lease. */
static void restore_under_stranger(struct world *world)
{
	begin_with(world, 2);
	api_backup(world);
	pass_two_terms(world);
	join_node(world, 3, 3000);
	remove_node(world, 1);
	world->api->nodes[1].barred = world->api->nodes[2].barred = true;
	api_restore(world);
	create_nodes(world, 4, 4);
	pass(world, 15000);
	expect_that(world, nth(world, 4)->core->leader.lease.held, "n4 does not have the Lease");
}

static void tell_stranger_waits(struct world *world)
{
	restore_under_stranger(world);
	world->api->nodes[1].barred = false;
	await_ready(world, 4, 4, NEXT_LEADER_MS);
	expect_joined(world, 4);
	expect_errors(world);
}

static void tell_only_strangers(struct world *world)
{
	restore_under_stranger(world);
	add(world, 3, "old");
	price_may_fork(world);
	pass(world, SHARED_STORE_MISSING_MS);
	expect_that(world, !core_ready(nth(world, 4)->core), "n4 has a block too early");
	expect_that(world, stored(world)->n_attached == 4, "n3 has not attached again");
	price_end(world);
	await_ready(world, 2, 4, SHARED_STORE_HOLDS_MS);
	expect_up(world, 3, "old", true);
	expect_joined(world, 4);
	expect_errors(world);
}

/* ---- liars; the checker objects to any view of an invented term */

static void lie_to(struct world *world, uint32_t n, int64_t ms)
{
	uint32_t n_announced = 0;

	for (; ms > 0; ms -= 1000) {
		n_announced += liar_spread_term(world, nth(world, 4), nth(world, n));
		pass(world, 1000);
	}
	expect_that(world, n_announced > 0, "no lie was told");
}

static void tell_invented_term(struct world *world)
{
	begin_with(world, 4);
	lie_to(world, 1, 10000);
	lie_to(world, 2, 10000);
	world->api->away = true;
	node_crash(world, nth(world, 2), false);
	node_boot(world, nth(world, 2));
	start(world, 2);
	lie_to(world, 2, 10000);
}

static bool boast_of_term(struct world *world, struct node *liar, const struct node *to,
			  struct message *message, void *context)
{
	(void)world, (void)liar, (void)to, (void)context;
	if (message->type == MESSAGE_PING)
		message->ping.ledger_version = UINT64_MAX;
	return true;
}

static void tell_liar_at_restore(struct world *world)
{
	begin_with(world, 4);
	world->api->nodes[3].barred = true;
	liar_rewrite(nth(world, 4), boast_of_term, NULL);
	pass(world, 10000);
	api_delete_ledger(world);
	pass(world, SHARED_STORE_MISSING_MS + NEXT_LEADER_MS);
	expect_that(world, stored(world)->n_attached == 4, "the object is not back");
}

static void tell_damaged(struct world *world)
{
	begin_with(world, 2);
	world->api->ledger.head.root.b[0]++;
	world->api->ledger.revision = ++world->api->revision;
	pass(world, 60000);
	expect_errors(world);
	expect_that(world, stored(world)->config.term == 1, "the object was overwritten");
	api_delete_ledger(world);
	join_node(world, 3, SHARED_STORE_UNFIT_MS);
}

const struct story stores[] = {
	{ "shared-first-start", "all start at once: one creates, and few read", 30,
	  tell_first_start },
	{ "shared-crowd", "the same with many", 200, tell_first_start },
	{ "shared-leader-dies", "the next one serves within 30 s", 4, tell_leader_dies },
	{ "shared-leader-of-many-dies", "the same when few watch", 24, tell_leader_dies },
	{ "shared-leader-of-hundreds-dies", "the same", 200, tell_leader_dies },
	{ "shared-survivors", "they hear each other while the Lease runs out", 3, tell_survivors },
	{ "shared-survivor-alone", "it leads within 20 s", 2, tell_lone_survivor },
	{ "shared-survivor-early", "it listens first", 3, tell_survivor_takes_early },
	{ "shared-survivor-restore", "an old store does", 3, tell_survivor_of_restore },
	{ "shared-leader-restarts", "it takes its own Lease at once", 4, tell_leader_restarts },
	{ "shared-leader-leaves", "it lets the Lease run out", 4, tell_leader_leaves },
	{ "shared-leader-cut-off", "it reaches only the API server", 4, tell_leader_cut_off },
	{ "shared-disk-fails", "the leader's disk is full, then hangs", 4, tell_disk_fails },
	{ "shared-two-leaders", "each serves one half of a partition", 4, tell_two_leaders },
	{ "shared-command", "the old leader follows within a second", 3, tell_command_takes_lease },
	{ "shared-one-by-one", "all nodes are replaced, the creator first", 6, tell_one_by_one },
	{ "shared-all-at-once", "all nodes go, new ones come an hour later", 4, tell_all_at_once },
	{ "shared-api-away", "owned blocks serve, and the term goes on", 3, tell_api_away },
	{ "shared-writes-refused", "after a power cut pods start all the same", 3,
	  tell_writes_refused },
	{ "shared-store-knows-more", "... also on a node that has missed a version", 2,
	  tell_store_alone_knows },
	{ "shared-restored", "etcd goes back under the leader", 4, tell_restored },
	{ "shared-restored-newcomer", "... under a new node", 4, tell_restored_under_newcomer },
	{ "shared-restored-no-agent", "... while no agent runs", 4, tell_restored_with_agents },
	{ "shared-lost-terms", "... and a node sleeps through it", 3, tell_lost_terms },
	{ "shared-sleeper-votes", "... and shows its ledger to the leader", 2, tell_sleeper_votes },
	{ "shared-sleeper-keeps", "... and wins the Lease", 3, tell_sleeper_keeps },
	{ "shared-sleepers-vote", "two of them do not outvote the store", 3, tell_sleepers_vote },
	{ "shared-sleepers-keep", "... nor overwrite it", 3, tell_sleepers_keep },
	{ "shared-stranger-waits", "a node with the lost term takes over", 4, tell_stranger_waits },
	{ "shared-only-strangers", "... or none may, and the store wins", 4, tell_only_strangers },
	{ "shared-invented-term", "all neighbours show it in vain", 4, tell_invented_term },
	{ "shared-liar-at-restore", "it costs a minute", 4, tell_liar_at_restore },
	{ "shared-deleted", "an idle leader restores the object", 4, tell_deleted },
	{ "shared-deleted-no-agent", "the last leader's disk has it", 4, tell_deleted_with_agents },
	{ "shared-damaged", "it stays until the operator deletes it", 3, tell_damaged },
	{ 0 },
};
